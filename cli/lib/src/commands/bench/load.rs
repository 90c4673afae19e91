//! Executes a workload repeatedly: in a closed loop with a number of callers, or in an open loop at a rate.
//!
//! In a closed loop a caller waits for an execution to end before it begins the next, so a slow cluster gets less load.
//! In an open loop executions begin at fixed times, and their latencies count from these times. A stall then shows in
//! all executions that were due during it, and not only in the one that met it (coordinated omission).

use std::time::{Duration, Instant};

use holdfast::Client;
use tokio::{sync::mpsc, task::JoinSet};

use super::results::{Latencies, Measurement, gather, histogram, micros_since};
use super::workload::Workload;
use crate::output::{self, Failure};

/// Executions of an open loop that are in progress at once. Others wait, and their latencies include the wait.
const IN_PROGRESS_MAX: usize = 20_000;
/// Start times that are due but were not handled yet.
const DUE_MAX: usize = 1024;

/// How a load is made.
#[derive(Debug, Clone, Copy)]
pub enum Pace {
    /// A closed loop with this many callers.
    Callers(usize),
    /// An open loop with this many executions per second.
    Rate(u32),
}

pub(crate) async fn run(
    client: &Client,
    workload: Workload,
    pace: Pace,
    duration: Duration,
) -> Result<Measurement, Failure> {
    let started = Instant::now();
    let (latency, errors) = match pace {
        Pace::Callers(callers) => closed_loop(client, workload, callers, duration).await?,
        Pace::Rate(per_second) => open_loop(client, workload, per_second, duration).await?,
    };
    let runs = latency.len();
    Ok(Measurement {
        name: String::new(),
        unit: "run",
        runs,
        steps: runs * workload.steps(),
        duration: started.elapsed(),
        latency,
        errors,
        cost: None,
    })
}

async fn closed_loop(
    client: &Client,
    workload: Workload,
    callers: usize,
    duration: Duration,
) -> Result<Latencies, Failure> {
    let end = Instant::now() + duration;
    let callers = (0..callers).map(|_| {
        let client = client.clone();
        tokio::spawn(async move {
            let (mut latencies, mut errors) = (histogram(), 0);
            while Instant::now() < end {
                let started = Instant::now();
                match workload.execute(&client).await {
                    Ok(since) => {
                        latencies.saturating_record(micros_since(since.unwrap_or(started)));
                    }
                    Err(error) => {
                        if errors == 0 {
                            output::eprint(format!("an execution failed: {}", error.message));
                        }
                        errors += 1;
                    }
                }
            }
            Ok((latencies, errors))
        })
    });
    gather(callers.collect()).await
}

async fn open_loop(
    client: &Client,
    workload: Workload,
    per_second: u32,
    duration: Duration,
) -> Result<Latencies, Failure> {
    let (send, mut due_times) = mpsc::channel(DUE_MAX);
    let started = Instant::now();
    let interval = Duration::from_secs(1) / per_second.max(1);
    // A thread can sleep for microseconds. Timers of the runtime have a resolution of a millisecond, which would add to
    // the latencies.
    std::thread::Builder::new()
        .name("pace".into())
        .spawn(move || {
            for number in 0.. {
                let due = started + interval * number;
                if due >= started + duration || send.blocking_send(due).is_err() {
                    return;
                }
                std::thread::sleep((due + interval).saturating_duration_since(Instant::now()));
            }
        })?;
    let (mut latencies, mut errors) = (histogram(), 0);
    let mut in_progress = JoinSet::new();
    loop {
        tokio::select! {
            Some(due) = due_times.recv(), if in_progress.len() < IN_PROGRESS_MAX => {
                let client = client.clone();
                in_progress.spawn(async move {
                    let since = workload.execute(&client).await?;
                    Ok::<u64, Failure>(micros_since(since.unwrap_or(due)))
                });
            }
            Some(ended) = in_progress.join_next() => match ended.map_err(Failure::error)? {
                Ok(latency) => latencies.saturating_record(latency),
                Err(_) => errors += 1,
            },
            else => break,
        }
    }
    Ok((latencies, errors))
}
