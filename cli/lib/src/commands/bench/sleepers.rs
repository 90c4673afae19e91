//! `bench sleepers`: the memory that waiting runs take, and how late many timers fire that are due at one instant.

use std::cell::Cell;
use std::time::{Duration, Instant, SystemTime};

use holdfast::{Client, wire};
use serde_json::{Value, json};

use super::idle::SETTLE;
use super::local::{Local, NodeSize};
use super::workload::{WAKERS, start_sleeper, start_waker, wake_times};
use crate::output::{self, Failure};
use crate::progress::Progress;
use crate::time::to_unix_ms;

const CALLERS: u32 = 64;
const SETTLED_WITHIN: Duration = Duration::from_secs(120);
/// The least time that one start is expected to take. A few fast starts say little about many.
const START_TIME_MIN: Duration = Duration::from_micros(500);
/// Between the start of the last run and the instant at which all timers are due.
const PAUSE_BEFORE_BURST: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
pub struct Sleepers {
    /// Runs that only wait.
    pub runs: u32,
    /// Further runs, whose timers are all due at one instant.
    pub due: u32,
    /// The memory of the nodes counts once it has not fallen for this long.
    pub settled_after: Duration,
}

/// How late the timers of a burst were, in milliseconds after they were due.
#[derive(Debug, Default)]
struct Burst {
    early: Cell<u32>,
    last_fired_ms: Cell<u64>,
    last_ended_ms: Cell<u64>,
}

impl Sleepers {
    /// Prints the memory and disk space of each node with the waiting runs, and then the delays of the burst.
    pub async fn measure(
        self,
        local: &Local,
        client: &Client,
        as_json: bool,
    ) -> Result<(), Failure> {
        tokio::time::sleep(SETTLE).await;
        let empty = local.sizes();
        let began = Instant::now();
        let start = async |number| start_sleeper(client, number).await;
        for_each("waiting runs", self.runs, start).await?;
        let time_per_start = (began.elapsed() / self.runs.max(1)).max(START_TIME_MIN);
        let sizes = self.settled_sizes(local).await;
        print_sizes(self.runs, &empty, &sizes, as_json);
        if self.due == 0 {
            return Ok(());
        }
        let burst = measure_burst(client, self.due, time_per_start).await?;
        burst.print(self.due, as_json);
        Ok(())
    }

    /// Waits until the memory of the nodes does not fall any more. They free some of it a few seconds after a load.
    async fn settled_sizes(self, local: &Local) -> Vec<NodeSize> {
        let _progress = Progress::spinner("waiting until the nodes have freed memory");
        let began = Instant::now();
        let (mut lowest, mut fell) = (u64::MAX, began);
        while fell.elapsed() < self.settled_after && began.elapsed() < SETTLED_WITHIN {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let used: u64 = local.sizes().iter().map(|size| size.rss_mib).sum();
            if used < lowest {
                (lowest, fell) = (used, Instant::now());
            }
        }
        local.sizes()
    }
}

/// Calls this for the numbers of all runs, with several calls at a time.
pub(super) async fn for_each(
    message: &str,
    runs: u32,
    call: impl AsyncFn(u64) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let progress = Progress::bar(message, u64::from(runs));
    let caller = async |first| {
        for number in (first..runs).step_by(CALLERS as usize) {
            call(u64::from(number)).await?;
            progress.advance();
        }
        Ok::<(), Failure>(())
    };
    futures::future::try_join_all((0..CALLERS).map(caller)).await?;
    Ok(())
}

fn print_sizes(runs: u32, before: &[NodeSize], after: &[NodeSize], as_json: bool) {
    let nodes = before.iter().zip(after).map(|(before, after)| {
        let added = after.rss_mib.saturating_sub(before.rss_mib);
        (*after, added)
    });
    if as_json {
        let node = |(size, added): (NodeSize, u64)| {
            let mut node = size.json();
            node["added_rss_mib"] = added.into();
            node
        };
        let nodes: Vec<Value> = nodes.map(node).collect();
        output::print(json!({ "bench": "sleepers", "runs": runs, "nodes": nodes }));
        return;
    }
    for (id, (size, added)) in (1..).zip(nodes) {
        let size = size.text();
        output::print(format!(
            "sleepers {runs}    n{id}  {size}  {added} MiB more than without runs"
        ));
    }
}

async fn measure_burst(
    client: &Client,
    runs: u32,
    time_per_start: Duration,
) -> Result<Burst, Failure> {
    // Twice the time that the starts should take, because all of them have to come before the instant.
    let starts = time_per_start * runs * 2;
    let due = to_unix_ms(SystemTime::now() + starts + PAUSE_BEFORE_BURST);
    let start = async |number| start_waker(client, number, due).await;
    for_each("runs that wake at once", runs, start).await?;
    let left = due.saturating_sub(to_unix_ms(SystemTime::now()));
    if left == 0 {
        return Err(Failure::error(
            "the timers were due before all runs had started; use fewer runs with --due",
        ));
    }
    tokio::time::sleep(Duration::from_millis(left)).await;
    wait_for_wakers(client).await?;
    let burst = Burst::default();
    let read = async |number| {
        let (fired, ended) = wake_times(client, number).await?;
        burst.add(due, fired, ended);
        Ok::<(), Failure>(())
    };
    for_each("journals", runs, read).await?;
    Ok(burst)
}

/// Waits until all runs have ended. Asking for each of them would be a load of its own.
async fn wait_for_wakers(client: &Client) -> Result<(), Failure> {
    let _progress = Progress::spinner("waiting until all runs have ended");
    loop {
        let request = wire::ListWorkflowsRequest {};
        let workflows = client.list_workflows(request).await?.workflows;
        let wakers = workflows.iter().filter(|known| known.name == WAKERS);
        let mut versions = wakers.flat_map(|workflow| &workflow.versions);
        if versions.all(|version| version.open_runs == 0) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

impl Burst {
    /// Adds a run. All times are Unix milliseconds.
    fn add(&self, due: u64, fired: u64, ended: u64) {
        self.early.set(self.early.get() + u32::from(fired < due));
        let last = |cell: &Cell<u64>, at: u64| cell.set(cell.get().max(at.saturating_sub(due)));
        last(&self.last_fired_ms, fired);
        last(&self.last_ended_ms, ended);
    }

    fn print(&self, runs: u32, as_json: bool) {
        let (early, fired, ended) = (
            self.early.get(),
            self.last_fired_ms.get(),
            self.last_ended_ms.get(),
        );
        output::print(if as_json {
            let burst = json!({
                "bench": "due at once", "runs": runs, "early": early,
                "last_fired_ms": fired, "last_ended_ms": ended,
            });
            burst.to_string()
        } else {
            format!(
                "due at once {runs}    {early} early  all fired after {fired} ms  all runs ended after {ended} ms"
            )
        });
    }
}
