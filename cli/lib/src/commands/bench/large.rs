//! `bench large`: what a large store costs: the latencies of runs, the restart of a node, and its replacement.

use std::time::{Duration, Instant};

use holdfast::{Client, wire};
use holdfast_local::cluster::Process;
use serde_json::json;

use super::failover::Load;
use super::fill::{Runs, fill};
use super::load::{self, Pace};
use super::local::{self, Local, STOP_TIMEOUT};
use super::results::{self, Measurement, micros_since, to_ms};
use super::scale;
use super::workload::{Serving, Workload, with_worker};
use super::{Bench, Storage};
use crate::commands::cluster::with_progress;
use crate::local_cluster::sum_metric;
use crate::output::{self, Failure, Format};

/// Callers that execute runs one after the other while a node is restarted or replaced.
const CALLERS: usize = 8;
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const COMPACTION_TIMEOUT: Duration = Duration::from_mins(30);
const CATCH_UP_MS: u64 = 6 * 3_600_000;
const SENT_BYTES: &str = "holdfast_raft_snapshot_sent_bytes_total";

#[derive(Debug, clap::Args)]
pub struct Large {
    /// Number of finished runs
    #[arg(long, default_value_t = 5_000_000)]
    finished: u64,
    /// Number of waiting runs
    #[arg(long, default_value_t = 1_000_000)]
    waiting: u64,
    /// Size of the input of each finished run in bytes
    #[arg(long, default_value_t = 1_000)]
    bytes: usize,
    /// Runs of ten steps per second while latencies are measured
    #[arg(long, default_value_t = 100)]
    rate: u32,
}

impl Large {
    /// Measures on its own cluster, of three nodes unless `bench` names another number.
    pub async fn measure(
        &self,
        bench: &Bench,
        storage: Storage,
        output: Format,
    ) -> Result<(), Failure> {
        let nodes = bench.local.unwrap_or(3);
        if nodes < 2 {
            let why =
                "this benchmark replaces a node; start at least two, for example with --local 3";
            return Err(Failure::usage(why));
        }
        let empty = Local::start(nodes, bench.partitions).await?;
        let cluster = empty.globals(output);
        let client = Client::connect(&cluster.endpoints).await?;
        let measuring = with_worker(&client, &cluster, Serving::Workflows, async |worker| {
            self.p99_ms(bench, &empty, &client, worker, (0, 0)).await
        });
        let empty_ms = measuring.await?;
        let started = Instant::now();
        let runs = Runs {
            finished: self.finished,
            waiting: self.waiting,
            bytes: self.bytes,
        };
        let mut local = fill(empty, storage, runs, output).await?;
        let filled = started.elapsed();
        let cluster = local.globals(output);
        let client = Client::connect(&cluster.endpoints).await?;
        let measuring = with_worker(&client, &cluster, Serving::Workflows, async |worker| {
            scale::wait_compacted(&local, COMPACTION_TIMEOUT, bench.duration()).await?;
            scale::print_sizes(&local, "large", ("filled_s", "filled"), filled, bench.json);
            self.measure_full(bench, &mut local, &client, worker, empty_ms)
                .await
        });
        measuring.await
    }

    async fn measure_full(
        &self,
        bench: &Bench,
        local: &mut Local,
        client: &Client,
        worker: &Process,
        empty_ms: f64,
    ) -> Result<(), Failure> {
        let as_json = bench.json;
        let runs = (self.finished, self.waiting);
        let full_ms = self.p99_ms(bench, local, client, worker, runs).await?;
        let ratio = full_ms / empty_ms;
        if as_json {
            output::print(json!({ "bench": "large", "p99_ratio": ratio }));
        } else {
            output::print(format!(
                "p99 with the full store: {ratio:.2} times that with the empty store"
            ));
        }
        restart(local, client, as_json).await?;
        replace(local, client, as_json).await
    }

    /// Prints the latencies of ten-step runs with this many finished and waiting runs, and returns the p99.
    async fn p99_ms(
        &self,
        bench: &Bench,
        local: &Local,
        client: &Client,
        worker: &Process,
        (finished, waiting): (u64, u64),
    ) -> Result<f64, Failure> {
        let measure = async |duration| {
            let pace = Pace::Rate(self.rate);
            let measurement = load::run(client, Workload::Steps(10), pace, duration).await?;
            let name = format!("large {finished} finished, {waiting} waiting");
            Ok(Measurement {
                name,
                ..measurement
            })
        };
        let measuring = bench.measure_repeatedly(Some(local), Some(worker), measure);
        let measurements = measuring.await?;
        results::print(&measurements, bench.json);
        Ok(results::median_p99_ms(&measurements))
    }
}

/// Restarts a node after a regular stop and after a kill, and prints how soon it is ready. Other runs continue.
async fn restart(local: &Local, client: &Client, as_json: bool) -> Result<(), Failure> {
    let node = follower(local, client).await?;
    let process = local.cluster.node(node);
    let load = Load::start(client, CALLERS);
    process.stop(STOP_TIMEOUT).await.map_err(Failure::error)?;
    let stopped = restart_ms(local, process).await?;
    process.kill9().map_err(Failure::error)?;
    let killed = restart_ms(local, process).await?;
    load.stop().await?;
    if as_json {
        output::print(json!({
            "bench": "large", "stopped_ready_ms": stopped, "killed_ready_ms": killed,
        }));
    } else {
        output::print(format!(
            "n{node} restarted: ready after {stopped:.0} ms, and after {killed:.0} ms if it was killed"
        ));
    }
    Ok(())
}

/// Starts a node again, and returns the milliseconds until it is ready.
async fn restart_ms(local: &Local, process: &Process) -> Result<f64, Failure> {
    let started = Instant::now();
    process.restart().map_err(Failure::error)?;
    let ready = local.cluster.wait_ready(READY_TIMEOUT).await;
    ready.map_err(Failure::error)?;
    Ok(to_ms(micros_since(started)))
}

/// Replaces a node by an empty one, and prints how long that takes. Other runs continue.
async fn replace(local: &mut Local, client: &Client, as_json: bool) -> Result<(), Failure> {
    let old = follower(local, client).await?;
    let new = local.cluster.start_another().map_err(Failure::error)?;
    let live = local.cluster.wait_live(READY_TIMEOUT).await;
    live.map_err(Failure::error)?;
    let request = wire::ReplaceNodeRequest {
        old: u64::from(old),
        peer: local.cluster.peers().pop().unwrap_or_default(),
        api: String::new(),
        within_ms: CATCH_UP_MS,
        request_id: Client::request_id(),
    };
    let load = Load::start(client, CALLERS);
    let started = Instant::now();
    let replaced = with_progress(client, client.cluster_replace(request)).await;
    let took = started.elapsed().as_secs_f64();
    let longest_run = to_ms(load.stop().await?);
    replaced?;
    let pages = local.metrics().await?;
    let sent = pages.iter().map(|page| sum_metric(page, SENT_BYTES, ""));
    let sent_bytes: f64 = sent.sum();
    if as_json {
        output::print(json!({
            "bench": "large", "replaced_s": took, "sent_bytes": sent_bytes, "longest_run_ms": longest_run,
        }));
    } else {
        let sent_mb = sent_bytes / 1e6;
        output::print(format!(
            "n{old} replaced by n{new} in {took:.1} s: {sent_mb:.0} MB sent, longest run meanwhile {longest_run:.1} ms"
        ));
    }
    Ok(())
}

/// A node that leads no partition.
async fn follower(local: &Local, client: &Client) -> Result<u16, Failure> {
    local::leader(client).await?;
    let leaders = client.topology().await?.leaders;
    let leads = |id: u16| leaders.iter().any(|leader| leader.node == u64::from(id));
    let follower = local.cluster.ids().find(|id| !leads(*id));
    follower.ok_or_else(|| {
        Failure::error("each node leads a partition; repeat with fewer --partitions or more nodes")
    })
}
