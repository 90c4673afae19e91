//! Faults on one half of a worker that has two: its host, which has the connections and leases, or its guest.
//!
//! The guest is a program in another language, and starts the host as its child. If either dies, the other has to react.

use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_local::cluster::{Process, ProcessError};
use holdfast_local::procfs::{Stat, pids, program_of};
use rustix::process::{Pid, Signal, kill_process};

use super::process::{random_down_time, random_worker};
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Testbed};

const HOST_PROGRAM: &str = "holdfast-host";
/// How long one half may take to react to the death of the other. It is longer than any pause of a worker.
const REACTION_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Half {
    Host,
    Guest,
}

impl Half {
    /// The name of the fault that kills it.
    pub(crate) fn fault(self) -> &'static str {
        match self {
            Self::Host => "kill-host",
            Self::Guest => "kill-guest",
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Pair {
    host: u32,
    guest: u32,
}

/// The hosts in the process group of a worker, with their guests. A program has one for each of its workers and clients.
fn pairs_of(worker: &Process) -> Vec<Pair> {
    let group = worker.pid();
    let member = |pid| living(pid).filter(|stat| Some(stat.group) == group);
    let pairs = pids().filter_map(|host| {
        let guest = member(host)?.parent;
        let is_host = program_of(host)? == HOST_PROGRAM;
        // The parent of an orphan is no process of the worker.
        (is_host && member(guest).is_some()).then_some(Pair { host, guest })
    });
    pairs.collect()
}

/// `None` for a process that has ended, even if its parent has not reaped it yet.
fn living(pid: u32) -> Option<Stat> {
    Stat::of(pid).filter(|stat| stat.state != 'Z')
}

fn signal(pid: u32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(pid.cast_signed()) {
        let _ = kill_process(pid, signal); // an error means that it has ended
    }
}

/// A fault may pause a worker before its guest is killed, or while it dies. That fault cannot resume the host any more.
fn has_ended_or_resume(host: u32) -> bool {
    let Some(stat) = living(host) else {
        return true;
    };
    if stat.state == 'T' {
        signal(host, Signal::CONT);
    }
    false
}

/// Returns whether the condition came true in time.
async fn wait_until(condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + REACTION_TIMEOUT;
    while !condition() {
        if Instant::now() > deadline {
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    true
}

/// Kills this half of a worker, and waits until its hosts have ended. Returns false if the worker has no host.
pub(crate) async fn kill_half(
    testbed: &Testbed,
    fault: &Injection,
    worker: &Process,
    half: Half,
    note: &str,
) -> bool {
    let pairs = pairs_of(worker);
    if pairs.is_empty() {
        return false;
    }
    if half == Half::Guest {
        worker.expect_exit();
    }
    for pair in &pairs {
        match half {
            Half::Host => signal(pair.host, Signal::KILL),
            Half::Guest => signal(pair.guest, Signal::KILL),
        }
    }
    let name = worker.name();
    fault.record(&[name], Installed, note);
    if !wait_until(|| pairs.iter().all(|pair| has_ended_or_resume(pair.host))).await {
        testbed.report_violation(&format!("a host of {name} outlived {}", half.fault()));
    }
    true
}

/// Waits until a worker has a host again after `kill_half`. Starts the worker if it has ended, as a supervisor does.
pub(crate) async fn repair_half(testbed: &Testbed, fault: &Injection, worker: &Process) {
    let name = worker.name();
    let has_host = || !pairs_of(worker).is_empty();
    if !wait_until(|| has_host() || !worker.is_running()).await {
        testbed.report_violation(&format!(
            "{name} neither ended nor started another host after {}",
            fault.name()
        ));
    }
    match worker.restart() {
        Ok(()) => fault.record(&[name], Healed, "restarted"),
        Err(ProcessError::StillRunning { .. }) => {
            fault.record(&[name], Healed, "it has another host");
        }
        Err(cause) => fault.record(&[name], Unrepaired, &cause.to_string()),
    }
}

pub(super) async fn kill_random_half(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
    half: Half,
) {
    let down_time = random_down_time(testbed, dice);
    let Some(worker) = random_worker(testbed, dice, fault) else {
        return;
    };
    if !kill_half(testbed, fault, &worker, half, "kill -9").await {
        let reason = format!("it has no process {HOST_PROGRAM}");
        fault.record(&[worker.name()], Skipped, &reason);
        return;
    }
    if half == Half::Guest {
        testbed.sleep_in_fault_phase(down_time).await;
    }
    repair_half(testbed, fault, &worker).await;
}
