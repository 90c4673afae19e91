//! A `holdfast batch` command is killed halfway and then repeated with the same id.
//!
//! The batch selects its runs by their workflow, which no other runs have. Every request that the command may have made
//! is recorded like one of the load. The checkers therefore notice a run that was changed twice, or one that does not
//! belong to the batch.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use holdfast::wire as v1;
use tokio::time::Instant;

use super::fault_client::FaultClient;
use crate::checker::log::is_final;
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::{
    ASIDE, Action, CALL_TIMEOUT, Clients, SIGNALS, first_serial, status_name, with_timeout,
};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped};
use crate::records::{Answer, Call};
use crate::run::{Injection, Testbed};
use holdfast_local::cluster::{Process, ProcessSpec};

const FAULT: &str = "interrupted-batch";
/// The command changes 32 runs at the same time, so most of them are still unchanged after its first answers.
const RUNS: usize = 128;
/// How long each run waits for the signal of the batch, in milliseconds.
const WAIT_MS: u64 = 15_000;
/// A second wait would receive the signal if it was sent twice.
const SECOND_WAIT_MS: u64 = 300;
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const REPEAT_DELAY: Duration = Duration::from_secs(1);
const REPEATS_MAX: u32 = 8;
const RUN_TIMEOUT: Duration = Duration::from_secs(30);

struct Batch {
    id: String,
    change: Change,
    runs: Vec<String>,
    /// The client number under which its requests are recorded.
    client: u32,
}

/// What the batch does to each run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Cancel,
    Signal { serial: u64 },
}

impl Batch {
    fn args(&self) -> Vec<String> {
        let change = match self.change {
            Change::Cancel => "cancel".to_owned(),
            Change::Signal { serial } => format!("signal {} {serial}", SIGNALS[0]),
        };
        let (workflow, id) = (ASIDE.name(), &self.id);
        let args = format!("batch {change} --workflow {workflow} --id {id} --yes");
        args.split(' ').map(str::to_owned).collect()
    }

    /// The request that the command makes for one run.
    fn call(&self, run: &str) -> Call {
        let (run, id) = (run.to_owned(), &self.id);
        match self.change {
            Change::Cancel => Call::Cancel {
                run,
                request: format!("cancel-{id}"),
            },
            Change::Signal { serial } => Call::Signal {
                run,
                name: SIGNALS[0].to_owned(),
                signal_id: format!("signal-{}-{id}", SIGNALS[0]),
                serial,
            },
        }
    }

    /// The runs that the command has changed. It prints a line with the id and the status of each.
    fn changed_runs(&self, output: &str) -> BTreeSet<&str> {
        let lines = output.lines().filter_map(|line| line.split_once(' '));
        let printed: BTreeSet<&str> = lines
            .filter(|(_, status)| !status.contains(' '))
            .map(|(run, _)| run)
            .collect();
        let runs = self.runs.iter().map(String::as_str);
        runs.filter(|run| printed.contains(run)).collect()
    }

    /// Starts the command. Each attempt has its own log.
    fn start(&self, testbed: &Testbed, attempt: u32) -> Result<Process, String> {
        let nodes = testbed.members();
        let endpoints: Vec<String> = nodes.iter().map(|node| node.api()).collect();
        let log = testbed.store.path(&format!("{}.{attempt}.log", self.id));
        let spec = ProcessSpec::new(FAULT, &testbed.options.holdfast, log)
            .args(self.args())
            .args(["--endpoints", &endpoints.join(",")]);
        Process::start(spec).map_err(|cause| cause.to_string())
    }
}

fn output_of(command: &Process) -> String {
    std::fs::read_to_string(command.log_path()).unwrap_or_default()
}

pub(super) async fn interrupt(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    clients: &Arc<Clients>,
    dice: &mut Dice,
) {
    if has_open_runs(testbed).await != Some(false) {
        let reason = "runs of the previous batch may still be open";
        fault.record(&[], Skipped, reason);
        return;
    }
    let mut run_clients = start_runs(clients).await;
    let client = clients.new_client();
    let change = if dice.chance(50) {
        Change::Cancel
    } else {
        Change::Signal {
            serial: first_serial(client),
        }
    };
    let batch = Batch {
        id: format!("batch-{client}"),
        change,
        runs: run_clients.iter().map(|c| c.run.clone()).collect(),
        client,
    };
    if let Err(error) = kill_halfway(testbed, fault, clients, &batch).await {
        fault.record(&[], Indeterminate, &error);
    }
    match repeat(testbed, clients, &batch).await {
        Ok(note) => fault.record(&[], Healed, &note),
        Err(error) => fault.record(&[], Indeterminate, &error),
    }
    let ends = run_clients.iter_mut().map(|c| c.wait_for_end(RUN_TIMEOUT));
    join_all(ends).await;
}

/// Starts the runs that the batch will change. Each has a client of its own.
async fn start_runs(clients: &Arc<Clients>) -> Vec<FaultClient> {
    let waits = [WAIT_MS, SECOND_WAIT_MS].map(|timeout_ms| Action::Wait {
        signal: 0,
        timeout_ms,
    });
    FaultClient::start_programs(clients, ASIDE.name(), RUNS, |_| waits.to_vec()).await
}

/// Whether runs of the batch's workflow are open. `None`: no node answers.
async fn has_open_runs(testbed: &Testbed) -> Option<bool> {
    let leader = testbed.leader(1).await?;
    let mut client = leader.member.client.runs();
    let mut request = v1::ListRequest {
        workflow: ASIDE.name().to_owned(),
        page_size: 500,
        ..Default::default()
    };
    loop {
        let page = with_timeout(CALL_TIMEOUT, client.list(request.clone()));
        let page = page.await.ok()?;
        let mut runs = page.runs.iter();
        if runs.any(|run| !is_final(&status_name(run.status()))) {
            return Some(true);
        }
        if page.next_page_token.is_empty() {
            return Some(false);
        }
        request.page_token = page.next_page_token;
    }
}

/// Starts the command, and kills it once it has changed a run.
async fn kill_halfway(
    testbed: &Testbed,
    fault: &Injection,
    clients: &Clients,
    batch: &Batch,
) -> Result<(), String> {
    let t = monotonic_ns();
    let command = batch.start(testbed, 0)?;
    let deadline = Instant::now() + CALL_TIMEOUT;
    while command.is_running()
        && Instant::now() < deadline
        && batch.changed_runs(&output_of(&command)).is_empty()
    {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let was_killed = command.kill9().is_ok();
    let span = (t, monotonic_ns());
    let output = output_of(&command);
    let changed = batch.changed_runs(&output);
    for run in &batch.runs {
        // The command may have changed a run without printing it, so all others are recorded as unknown.
        let is_changed = changed.contains(run.as_str());
        let answer = is_changed.then_some(Answer::Done { already: false });
        clients.record_call(batch.client, batch.call(run), span, answer);
    }
    let (done, all) = (changed.len(), batch.runs.len());
    if !was_killed || done == 0 || done == all {
        return Err(format!("the command ended after {done} of {all} runs"));
    }
    let note = format!("{:?}: killed after {done} of {all} runs", batch.change);
    fault.record_at(t, &[], Installed, &note);
    Ok(())
}

/// Repeats the command with the same id until it succeeds. Returns what it did.
async fn repeat(testbed: &Testbed, clients: &Clients, batch: &Batch) -> Result<String, String> {
    let mut last_output = String::new();
    for attempt in 1..=REPEATS_MAX {
        let t = monotonic_ns();
        let command = batch.start(testbed, attempt)?;
        let ended = command.wait_exit(CALL_TIMEOUT).await;
        if ended.is_err() {
            let _ = command.kill9();
        }
        let span = (t, monotonic_ns());
        let output = output_of(&command);
        let changed = batch.changed_runs(&output);
        for run in &changed {
            // The command does not say whether the first attempt had changed the run already.
            let answer = Some(Answer::Done { already: true });
            clients.record_call(batch.client, batch.call(run), span, answer);
        }
        last_output = command.log_tail(2);
        // Runs may have ended, and refuse the change. The command reports that as an error.
        let has_succeeded = ended.is_ok_and(|status| status.success());
        let refusals = ["no run was changed", "could not be changed"];
        if has_succeeded || refusals.iter().any(|text| last_output.contains(text)) {
            let count = changed.len();
            return Ok(format!("repeated {attempt} times: {count} runs changed"));
        }
        tokio::time::sleep(REPEAT_DELAY).await;
    }
    Err(format!("the command never succeeded: {last_output}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(change: Change) -> Batch {
        Batch {
            id: "batch-7".to_owned(),
            change,
            runs: ["aside-1", "aside-2", "aside-12"]
                .map(str::to_owned)
                .to_vec(),
            client: 7,
        }
    }

    #[test]
    fn only_runs_that_are_printed_with_a_status_count_as_changed() {
        let output = "signal: 3 runs match --workflow aside: aside-1, aside-2, aside-12\n\
            aside-12 Waiting\naside-2: left as it is: run aside-2 has ended\naside-9 Waiting\nasid";
        let batch = batch(Change::Cancel);
        assert_eq!(batch.changed_runs(output), BTreeSet::from(["aside-12"]));
    }

    #[test]
    fn a_repeated_batch_makes_the_same_requests() {
        let batch = batch(Change::Signal { serial: 5 });
        assert_eq!(batch.call("aside-1"), batch.call("aside-1"));
        assert_eq!(
            batch.args().join(" "),
            "batch signal s0 5 --workflow aside --id batch-7 --yes"
        );
        let Call::Signal { signal_id, .. } = batch.call("aside-1") else {
            unreachable!()
        };
        assert_eq!(signal_id, "signal-s0-batch-7");
    }
}
