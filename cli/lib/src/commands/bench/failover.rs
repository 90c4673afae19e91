//! `bench failover`: the time from the loss of the leader until a step completes again, under load.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use holdfast::{Client, wire};
use holdfast_local::cluster::{Hindrance, Strace};
use tokio::task::JoinHandle;

use super::local::{Local, leader};
use super::results::{histogram, micros_since, to_ms};
use super::workload::Workload;
use crate::output::{self, Failure};

/// How long there is load before the leader is lost, and after a step completes again.
const LOAD_BEFORE: Duration = Duration::from_millis(500);
const LOAD_AFTER: Duration = Duration::from_secs(2);
/// A hang goes on for this time, so that the longest run shows whether any caller has waited for its end.
const HANG_AFTER: Duration = Duration::from_secs(5);
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);
/// Probes are repeated for this long.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum How {
    /// SIGKILL: its connections are reset
    Kill,
    /// SIGSTOP: it stops responding, like a host that is lost
    Pause,
    /// SIGTERM: it shuts down, as for an upgrade
    Stop,
    /// It hands leadership over and keeps running
    Transfer,
    /// The sync of its log does not return (needs strace)
    HangingDisk,
    /// It stops applying entries, while its log works (needs strace)
    HangingState,
    /// It answers other nodes, but no clients (needs strace)
    HangingApi,
}

pub(crate) struct Failover {
    pub node: u16,
    /// The time until a client of the other nodes has completed a step.
    pub first_step_us: u64,
    hang: Option<Strace>,
}

/// Makes the leader fail `times` times, while `conc` runs of ten steps are in progress.
pub(crate) async fn measure(
    local: &Local,
    client: &Client,
    how: How,
    times: u32,
    conc: usize,
    json: bool,
) -> Result<(), Failure> {
    let (mut first_step, mut longest_run) = (histogram(), histogram());
    for number in 1..=times {
        let load = Load::start(client, conc);
        tokio::time::sleep(LOAD_BEFORE).await;
        let failover = fail_leader(local, client, how).await?;
        let (node, recovery) = (failover.node, failover.first_step_us);
        first_step.saturating_record(recovery);
        restore(local, failover, how).await?;
        let longest = load.stop().await?;
        longest_run.saturating_record(longest);
        output::eprint(format!(
            "{number:3}  n{node}  first step {:.1} ms  longest run {:.1} ms",
            to_ms(recovery),
            to_ms(longest)
        ));
    }
    let how = clap::ValueEnum::to_possible_value(&how).unwrap_or_default();
    let how = how.get_name();
    if json {
        output::print(serde_json::json!({
            "bench": "failover", "how": how, "times": times, "conc": conc,
            "first_step_ms": quantiles_json(&first_step), "longest_run_ms": quantiles_json(&longest_run),
        }));
    } else {
        output::print(format!(
            "failover {how}, {times} times under {conc} runs   to the first completed step: {}   longest run: {}",
            quantiles_text(&first_step),
            quantiles_text(&longest_run),
        ));
    }
    Ok(())
}

/// Makes the leader fail.
pub(crate) async fn fail_leader(
    local: &Local,
    client: &Client,
    how: How,
) -> Result<Failover, Failure> {
    let node = u16::try_from(leader(client).await?).map_err(Failure::error)?;
    let mut endpoints = local.cluster.endpoints();
    if how != How::Transfer {
        endpoints.remove(usize::from(node) - 1);
    }
    let prober = Client::connect(&endpoints).await?;
    prober.topology().await?;
    let process = local.cluster.node(node);
    let failed = Instant::now();
    let hinder = async |part| Strace::attach(process, part).await.map_err(Failure::error);
    let mut hang = None;
    match how {
        How::HangingDisk => hang = Some(hinder(Hindrance::HangingDisk).await?),
        How::HangingState => hang = Some(hinder(Hindrance::HangingState).await?),
        How::HangingApi => hang = Some(hinder(Hindrance::HangingApi).await?),
        How::Kill => process.kill9().map_err(Failure::error)?,
        How::Pause => process.pause().map_err(Failure::error)?,
        How::Stop => process.terminate().map_err(Failure::error)?,
        How::Transfer => {
            let request = wire::TransferLeaderRequest {
                partition: 1,
                ..Default::default()
            };
            client.transfer_leader(request).await?;
        }
    }
    loop {
        let probe = Workload::Steps(1).execute(&prober);
        if let Ok(Ok(_)) = tokio::time::timeout(PROBE_TIMEOUT, probe).await {
            return Ok(Failover {
                node,
                first_step_us: micros_since(failed),
                hang,
            });
        }
        if failed.elapsed() > RECOVERY_TIMEOUT {
            return Err(Failure::error("no step completed within 60 s"));
        }
    }
}

/// Brings the node back, so that the next failure does not cost the quorum.
async fn restore(local: &Local, failover: Failover, how: How) -> Result<(), Failure> {
    if let Some(hang) = failover.hang {
        tokio::time::sleep(HANG_AFTER).await;
        hang.detach().await.map_err(Failure::error)?;
    }
    let process = local.cluster.node(failover.node);
    let restored = match how {
        How::Transfer | How::HangingDisk | How::HangingState | How::HangingApi => Ok(()),
        How::Pause => process.resume(),
        How::Kill => process.restart(),
        How::Stop => {
            let exited = process.wait_exit(READY_TIMEOUT).await;
            exited.map_err(Failure::error)?;
            process.restart()
        }
    };
    tokio::time::sleep(LOAD_AFTER).await;
    restored.map_err(Failure::error)?;
    if how != How::Transfer {
        let ready = local.cluster.wait_ready(READY_TIMEOUT).await;
        ready.map_err(Failure::error)?;
    }
    Ok(())
}

/// Callers that execute runs of ten steps one after the other, until they are stopped.
pub struct Load {
    stop: tokio::sync::watch::Sender<bool>,
    callers: Vec<JoinHandle<u64>>,
}

impl Load {
    pub fn start(client: &Client, callers: usize) -> Self {
        let (stop, stopped) = tokio::sync::watch::channel(false);
        let callers = (0..callers).map(|_| {
            let (client, stopped) = (client.clone(), stopped.clone());
            tokio::spawn(async move {
                let mut longest = 0;
                while !*stopped.borrow() {
                    let started = Instant::now();
                    if Workload::Steps(10).execute(&client).await.is_err() {
                        tokio::time::sleep(Duration::from_millis(20)).await;
                    }
                    longest = longest.max(micros_since(started));
                }
                longest
            })
        });
        let callers = callers.collect();
        Self { stop, callers }
    }

    /// Stops the callers, and returns the duration of the longest run in microseconds.
    pub async fn stop(self) -> Result<u64, Failure> {
        self.stop.send_replace(true);
        let mut longest = 0;
        for caller in self.callers {
            longest = longest.max(caller.await.map_err(Failure::error)?);
        }
        Ok(longest)
    }
}

fn quantiles_text(micros: &Histogram<u64>) -> String {
    let ms = |quantile: f64| to_ms(micros.value_at_quantile(quantile));
    format!(
        "min {:.1} ms  p50 {:.1} ms  p90 {:.1} ms  p99 {:.1} ms  max {:.1} ms",
        to_ms(micros.min()),
        ms(0.5),
        ms(0.9),
        ms(0.99),
        to_ms(micros.max())
    )
}

fn quantiles_json(micros: &Histogram<u64>) -> serde_json::Value {
    let ms = |quantile: f64| to_ms(micros.value_at_quantile(quantile));
    serde_json::json!({
        "min": to_ms(micros.min()), "p50": ms(0.5), "p90": ms(0.9), "p99": ms(0.99), "max": to_ms(micros.max()),
    })
}
