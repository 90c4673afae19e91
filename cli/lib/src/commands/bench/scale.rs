//! `bench scale`: throughput and sizes while the store grows with finished and waiting runs.
//!
//! At the end the leader is killed and restarted, and the finished runs are deleted.

use std::{
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use holdfast::{Client, Status};
use holdfast_local::cluster::Process;
use serde_json::{Value, json};

use super::cost::with_cost;
use super::failover::{How, fail_leader};
use super::load::{self, Pace};
use super::local::{Local, NodeSize, STOP_TIMEOUT};
use super::results::{self, Measurement, micros_since, to_ms};
use super::workload::{Workload, finish_run, start_sleeper};
use crate::local_cluster::sum_metric;
use crate::output::{self, Failure};
use crate::progress::Progress;

const WORKLOAD: Workload = Workload::Steps(10);
const PACE: Pace = Pace::Callers(64);
/// Tasks that add runs at the same time.
const FILLERS: u64 = 512;
pub const COMPACTION_TIMEOUT: Duration = Duration::from_secs(60);
const PENDING_COMPACTION: &str = "holdfast_rocksdb_compaction_pending_bytes";
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const DELETION_TIMEOUT: Duration = Duration::from_secs(1800);

/// How far the store grows.
#[derive(Debug, Clone, Copy)]
pub struct Growth {
    pub finished: u64,
    pub waiting: u64,
    /// The runs are added in this many parts, with a measurement after each.
    pub parts: u64,
}

impl Growth {
    /// The number of finished and of waiting runs after this many parts.
    fn after(self, parts: u64) -> (u64, u64) {
        let share = |total: u64| total * parts / self.parts.max(1);
        (share(self.finished), share(self.waiting))
    }
}

pub(crate) async fn measure(
    local: &Local,
    client: &Client,
    worker: &Process,
    growth: Growth,
    duration: Duration,
    as_json: bool,
) -> Result<(), Failure> {
    for part in 0..=growth.parts {
        let (old_finished, old_waiting) = growth.after(part.saturating_sub(1));
        let (finished, waiting) = growth.after(part);
        let started = Instant::now();
        fill(client, old_finished..finished, Fill::Finished).await?;
        fill(client, old_waiting..waiting, Fill::Waiting).await?;
        let filled = started.elapsed();
        wait_compacted(local, COMPACTION_TIMEOUT, duration).await?;
        let load = load::run(client, WORKLOAD, PACE, duration);
        let measurement = with_cost(Some(local), Some(worker), load).await?;
        let name = format!("scale {finished} finished, {waiting} waiting");
        results::print(
            &[Measurement {
                name,
                ..measurement
            }],
            as_json,
        );
        print_sizes(local, "scale", ("filled_s", "filled"), filled, as_json);
    }
    restart_leader(local, client, as_json).await?;
    delete_finished(local, client, duration, as_json).await
}

#[derive(Clone, Copy)]
enum Fill {
    /// Runs that end at once.
    Finished,
    Waiting,
}

async fn fill(client: &Client, runs: Range<u64>, fill: Fill) -> Result<(), Failure> {
    let message = match fill {
        Fill::Finished => "finished runs",
        Fill::Waiting => "waiting runs",
    };
    let progress = Arc::new(Progress::bar(message, runs.end - runs.start));
    let fillers = (0..FILLERS).map(|filler| {
        let (client, progress) = (client.clone(), progress.clone());
        let mut number = runs.start + filler;
        let end = runs.end;
        tokio::spawn(async move {
            while number < end {
                match fill {
                    Fill::Finished => finish_run(&client, number, 0).await?,
                    Fill::Waiting => start_sleeper(&client, number).await?,
                }
                number += FILLERS;
                progress.advance();
            }
            Ok::<(), Failure>(())
        })
    });
    let fillers: Vec<_> = fillers.collect();
    for filler in fillers {
        filler.await.map_err(Failure::error)??;
    }
    Ok(())
}

/// The time between two looks at the nodes. Where measurements are short, so is this.
fn poll_interval(duration: Duration) -> Duration {
    duration.clamp(Duration::from_secs(1), Duration::from_secs(5))
}

/// Waits until the nodes have compacted what was added, so that this does not slow the next measurement of this
/// duration.
pub(crate) async fn wait_compacted(
    local: &Local,
    within: Duration,
    duration: Duration,
) -> Result<(), Failure> {
    let started = Instant::now();
    while started.elapsed() < within {
        tokio::time::sleep(poll_interval(duration)).await;
        let pages = local.metrics().await?;
        let pages = pages.iter();
        let pending: f64 = pages
            .map(|page| sum_metric(page, PENDING_COMPACTION, ""))
            .sum();
        if pending == 0.0 {
            return Ok(());
        }
    }
    output::eprint("The nodes are still compacting, which may slow the next measurement");
    Ok(())
}

/// The phase has a name in JSON and one in the text.
pub fn print_sizes(
    local: &Local,
    bench: &str,
    (key, phase): (&str, &str),
    took: Duration,
    as_json: bool,
) {
    let (sizes, secs) = (local.sizes().into_iter(), took.as_secs_f64());
    if as_json {
        let sizes: Vec<Value> = sizes.map(NodeSize::json).collect();
        output::print(json!({ "bench": bench, (key): secs, "nodes": sizes }));
        return;
    }
    output::print(format!("    {phase} in {secs:.0} s"));
    for (node, size) in (1..).zip(sizes) {
        output::print(format!("    n{node}  {}", size.text()));
    }
}

/// Prints the time until a step completes without the leader, and the time until the restarted node is ready.
async fn restart_leader(local: &Local, client: &Client, as_json: bool) -> Result<(), Failure> {
    let failover = fail_leader(local, client, How::Kill).await?;
    let (node, first_step) = (failover.node, failover.first_step_us);
    let restarted = Instant::now();
    let process = local.cluster.node(node);
    process.restart().map_err(Failure::error)?;
    let ready = local.cluster.wait_ready(READY_TIMEOUT).await;
    ready.map_err(Failure::error)?;
    let (first_step, ready) = (to_ms(first_step), to_ms(micros_since(restarted)));
    if as_json {
        output::print(
            json!({ "bench": "scale", "takeover_first_step_ms": first_step, "restart_ready_ms": ready }),
        );
    } else {
        output::print(format!(
            "leader n{node} killed: first step after {first_step:.0} ms; restarted: ready after {ready:.0} ms"
        ));
    }
    Ok(())
}

/// Lowers the retention to a second, and prints how long it takes to delete all finished runs and how large the nodes
/// are then.
async fn delete_finished(
    local: &Local,
    client: &Client,
    duration: Duration,
    as_json: bool,
) -> Result<(), Failure> {
    let interval = poll_interval(duration);
    for id in local.cluster.ids() {
        let node = local.cluster.node(id);
        for setting in ["COMPLETED", "FAILED", "IDS"] {
            node.set_env(&format!("HOLDFAST_RETENTION__{setting}"), Some("1s"));
        }
        node.stop(STOP_TIMEOUT).await.map_err(Failure::error)?;
        node.restart().map_err(Failure::error)?;
        let ready = local.cluster.wait_ready(READY_TIMEOUT).await;
        ready.map_err(Failure::error)?;
    }
    let started = Instant::now();
    loop {
        let mut completed = client.runs().status(Status::Completed).page_size(1);
        if completed.page().await?.is_none_or(|runs| runs.is_empty()) {
            break;
        }
        if started.elapsed() > DELETION_TIMEOUT {
            return Err(Failure::error(
                "finished runs were not deleted within half an hour",
            ));
        }
        tokio::time::sleep(interval).await;
    }
    let deleted = started.elapsed();
    wait_disks_stop_shrinking(local, interval).await;
    let phase = ("forgotten_s", "finished runs deleted");
    print_sizes(local, "scale", phase, deleted, as_json);
    Ok(())
}

async fn wait_disks_stop_shrinking(local: &Local, interval: Duration) {
    let on_disk_mib = || {
        let sizes = local.sizes().into_iter();
        sizes.map(|size| size.disk_bytes >> 20).sum::<u64>()
    };
    let mut before = u64::MAX;
    loop {
        let now = on_disk_mib();
        if now >= before {
            return;
        }
        before = now;
        tokio::time::sleep(interval).await;
    }
}
