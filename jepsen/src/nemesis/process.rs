//! Faults on processes: killed, stopped, paused, or restarted with another clock.
//!
//! A fault counts as installed only once the process was seen dead or stopped.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::targets::{random_leader, reserve, reserve_follower, reserve_leader, reserve_node};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Member, Testbed};
use holdfast_local::cluster::{Process, ProcessError};
use holdfast_local::procfs::Stat;

/// A killed process stays down for at most this time, and for at most half of the interval between faults.
const DOWN_TIME_MAX: Duration = Duration::from_secs(10);
/// A graceful stop takes some time, because a leader hands over first.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const STORM_TIME: Duration = Duration::from_secs(30);
/// The time between two kills of a storm.
const STORM_INTERVAL: Duration = Duration::from_secs(2);
/// Fractions and multiples of the longest election timeout and of a session's term, in milliseconds.
const PAUSES_MS: [u64; 6] = [200, 400, 1200, 2500, 5000, 15_000];
/// A signal takes effect when the process next returns from the kernel, so soon but not at once.
const PAUSE_TIMEOUT: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How long a node runs with another clock, in milliseconds.
const CLOCK_TIME_MS: (u64, u64) = (3000, 10_000);
const CLOCK: &str = "HOLDFAST_TESTING__CLOCK_AHEAD";
/// The settings for how long a node keeps completed and failed runs.
pub(super) const RETENTION: [&str; 2] = [
    "HOLDFAST_RETENTION__COMPLETED",
    "HOLDFAST_RETENTION__FAILED",
];

const STILL_EXISTS: &str = "its process still exists";
pub(super) const ENDED_BEFORE: &str = "the process had already ended";

/// How long a killed process stays down. Sometimes it returns at once, before an election begins.
pub(super) fn random_down_time(testbed: &Testbed, dice: &mut Dice) -> Duration {
    if dice.chance(20) {
        return Duration::ZERO;
    }
    let longest = DOWN_TIME_MAX.min(testbed.options.fault_interval / 2);
    let longest_ms = u64::try_from(longest.as_millis()).unwrap_or_default();
    Duration::from_millis(dice.between(0, longest_ms))
}

pub(super) async fn kill_leader(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let down_time = random_down_time(testbed, dice);
    let Some((leader, _reservation)) = reserve_leader(testbed, dice, fault).await else {
        return;
    };
    let member = &leader.member;
    let pid = member.process.pid();
    let t = monotonic_ns();
    if member.process.kill9().is_err() {
        fault.record(&[&member.name], Skipped, ENDED_BEFORE);
        return;
    }
    let (group, term) = (leader.group, leader.term);
    let note = format!("kill -9 (leader of group {group}, term {term})");
    let status = if is_gone(pid) {
        Installed
    } else {
        Indeterminate
    };
    fault.record_at(t, &[&member.name], status, &note);
    testbed.sleep_in_fault_phase(down_time).await;
    restart(testbed, fault, member).await;
}

/// Restarts the leader before the others can elect a new one, while its old connections are still being reset.
pub(super) async fn kill_leader_briefly(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
) {
    let Some((leader, _reservation)) = reserve_leader(testbed, dice, fault).await else {
        return;
    };
    let member = &leader.member;
    let targets = [member.name.as_str()];
    let pid = member.process.pid();
    let t = monotonic_ns();
    if member.process.kill9().is_err() {
        fault.record(&targets, Skipped, ENDED_BEFORE);
        return;
    }
    let is_gone = is_gone(pid);
    let restarted = member.restart();
    let down_ms = monotonic_ns().saturating_sub(t) / 1_000_000;
    let (status, note) = match restarted {
        Ok(()) if is_gone => (Installed, format!("kill -9, restarted {down_ms} ms later")),
        Ok(()) => (Indeterminate, STILL_EXISTS.to_string()),
        Err(cause) => (Indeterminate, cause.to_string()),
    };
    fault.record_at(t, &targets, status, &note);
    restart(testbed, fault, member).await;
}

pub(super) async fn kill_follower(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let down_time = random_down_time(testbed, dice);
    let Some((member, _reservation)) = reserve_follower(testbed, dice, fault).await else {
        return;
    };
    kill(fault, &member.process);
    testbed.sleep_in_fault_phase(down_time).await;
    restart(testbed, fault, &member).await;
}

/// Kills a process and records whether it has ended.
fn kill(fault: &Injection, process: &Process) {
    let targets = [process.name()];
    let pid = process.pid();
    let t = monotonic_ns();
    match process.kill9() {
        Ok(()) if is_gone(pid) => fault.record_at(t, &targets, Installed, "kill -9"),
        Ok(()) => fault.record_at(t, &targets, Indeterminate, STILL_EXISTS),
        Err(cause) => fault.record(&targets, Skipped, &cause.to_string()),
    }
}

pub(super) fn is_gone(pid: Option<u32>) -> bool {
    pid.is_some_and(|pid| Stat::of(pid).is_none())
}

/// Starts a node if it is not running, waits until it is live, and records that the fault is repaired.
pub(super) async fn restart(testbed: &Testbed, fault: &Injection, member: &Member) {
    match testbed.restart_member(member).await {
        Ok(()) => fault.record(&[&member.name], Healed, "restarted"),
        Err(cause) => fault.record(&[&member.name], Unrepaired, &cause.to_string()),
    }
}

pub(super) async fn kill_all(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let down_time = random_down_time(testbed, dice);
    kill_several(testbed, fault, testbed.members(), down_time).await;
}

pub(super) async fn kill_majority(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let down_time = random_down_time(testbed, dice);
    let leader = random_leader(testbed, dice).await;
    let mut members = testbed.members();
    let leader_id = leader.as_ref().map(|leader| leader.member.id);
    members.sort_by_key(|member| (Some(member.id) != leader_id, member.id));
    members.truncate(members.len() / 2 + 1);
    kill_several(testbed, fault, members, down_time).await;
}

async fn kill_several(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    members: Vec<Arc<Member>>,
    down_time: Duration,
) {
    let ids: Vec<u16> = members.iter().map(|member| member.id).collect();
    let Some(_reservation) = testbed.reserve_alone(&ids) else {
        fault.record(&[], Skipped, "another fault is active");
        return;
    };
    kill_together(fault, &members);
    testbed.sleep_in_fault_phase(down_time).await;
    restart_together(testbed, fault, &members).await;
}

fn names_of(members: &[Arc<Member>]) -> Vec<&str> {
    members.iter().map(|member| member.name.as_str()).collect()
}

fn kill_together(fault: &Injection, members: &[Arc<Member>]) {
    let t = monotonic_ns();
    let mut killed = 0;
    for member in members {
        let pid = member.process.pid();
        killed += usize::from(member.process.kill9().is_ok() && is_gone(pid));
    }
    let status = if killed == members.len() {
        Installed
    } else {
        Indeterminate
    };
    let note = format!("kill -9, {killed} of {}", members.len());
    fault.record_at(t, &names_of(members), status, &note);
}

async fn restart_together(testbed: &Testbed, fault: &Injection, members: &[Arc<Member>]) {
    for member in members {
        // All are started before any is waited for, since they need each other. An error shows below.
        let _ = member.restart();
    }
    let mut status = Healed;
    let mut note = "restarted".to_string();
    for member in members {
        if let Err(cause) = testbed.restart_member(member).await {
            (status, note) = (Unrepaired, cause.to_string());
        }
    }
    fault.record(&names_of(members), status, &note);
}

pub(super) async fn restart_in_turn(testbed: &Arc<Testbed>, fault: &Injection) {
    for member in testbed.members() {
        if !testbed.is_fault_phase() {
            return;
        }
        let Some(_reservation) = reserve(testbed, fault, &member) else {
            continue;
        };
        let targets = [member.name.as_str()];
        let t = monotonic_ns();
        match stop(&member.process).await {
            Ok(()) => fault.record_at(t, &targets, Installed, "stopped with SIGTERM"),
            Err(error) => fault.record_at(t, &targets, Indeterminate, &error),
        }
        restart(testbed, fault, &member).await;
        let ready = testbed.wait_until_ok(&member, "/readyz", STOP_TIMEOUT);
        if let Err(cause) = ready.await {
            testbed.log(&cause.to_string());
        }
    }
}

/// Stops a process with SIGTERM. One that does not end in time is killed, which is an error too.
pub(super) async fn stop(process: &Process) -> Result<(), String> {
    process.terminate().map_err(|cause| cause.to_string())?;
    match process.wait_exit(STOP_TIMEOUT).await {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("it ended with {status}")),
        Err(cause) => {
            let _ = process.kill9();
            Err(cause.to_string())
        }
    }
}

pub(super) async fn storm(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let members = testbed.members();
    let ids: Vec<u16> = members.iter().map(|member| member.id).collect();
    let Some(_reservation) = testbed.reserve_alone(&ids) else {
        fault.record(&[], Skipped, "another fault is active");
        return;
    };
    let end = Instant::now() + STORM_TIME;
    while Instant::now() < end && testbed.is_fault_phase() {
        kill_together(fault, &members);
        for member in &members {
            let _ = member.restart();
            // The nodes return at different times, and in different intervals each time.
            tokio::time::sleep(Duration::from_millis(dice.between(0, 100))).await;
        }
        testbed.sleep_in_fault_phase(STORM_INTERVAL).await;
    }
    restart_together(testbed, fault, &members).await;
}

pub(super) async fn pause_node(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = Duration::from_millis(*dice.pick(&PAUSES_MS));
    let Some((member, leader, _reservation)) = reserve_node(testbed, dice, fault, 70).await else {
        return;
    };
    let role = if leader.is_some() {
        "leader"
    } else {
        "follower"
    };
    let note = format!("SIGSTOP, {role} for {time:?}");
    if !pause(fault, &member.process, &note).await {
        return;
    }
    testbed.sleep_in_fault_phase(time).await;
    resume(fault, &member.process);
}

/// Pauses a process. Returns whether it was seen stopped.
async fn pause(fault: &Injection, process: &Process, note: &str) -> bool {
    let targets = [process.name()];
    let t = monotonic_ns();
    if let Err(cause) = process.pause() {
        fault.record(&targets, Skipped, &cause.to_string());
        return false;
    }
    let deadline = Instant::now() + PAUSE_TIMEOUT;
    while Instant::now() < deadline {
        let stat = process.pid().and_then(Stat::of);
        if stat.is_some_and(|stat| stat.state == 'T') {
            fault.record_at(t, &targets, Installed, note);
            return true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    fault.record_at(t, &targets, Indeterminate, "it was not seen stopped");
    resume(fault, process);
    false
}

fn resume(fault: &Injection, process: &Process) {
    let targets = [process.name()];
    match process.resume() {
        Ok(()) => fault.record(&targets, Healed, "SIGCONT"),
        // A process that has ended is not paused any more.
        Err(_) if !process.is_running() => fault.record(&targets, Healed, ENDED_BEFORE),
        Err(cause) => fault.record(&targets, Unrepaired, &cause.to_string()),
    }
}

/// A random worker. Without workers the fault is skipped.
pub(super) fn random_worker(
    testbed: &Testbed,
    dice: &mut Dice,
    fault: &Injection,
) -> Option<Arc<Process>> {
    let workers = testbed.workers();
    if workers.is_empty() {
        fault.record(&[], Skipped, "there are no workers");
        return None;
    }
    Some(Arc::clone(dice.pick(&workers)))
}

pub(super) async fn kill_worker(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let down_time = random_down_time(testbed, dice);
    let Some(worker) = random_worker(testbed, dice, fault) else {
        return;
    };
    // The worker may have ended: it does so itself if a step runs longer than its lease.
    kill(fault, &worker);
    testbed.sleep_in_fault_phase(down_time).await;
    let targets = [worker.name()];
    match worker.restart() {
        // Another fault on this worker may have started it.
        Ok(()) | Err(ProcessError::StillRunning { .. }) => {
            fault.record(&targets, Healed, "restarted");
        }
        Err(cause) => fault.record(&targets, Unrepaired, &cause.to_string()),
    }
}

pub(super) async fn pause_worker(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = Duration::from_millis(*dice.pick(&PAUSES_MS));
    let Some(worker) = random_worker(testbed, dice, fault) else {
        return;
    };
    if pause(fault, &worker, &format!("SIGSTOP for {time:?}")).await {
        testbed.sleep_in_fault_phase(time).await;
        resume(fault, &worker);
    }
}

pub(super) async fn restart_with_clock_ahead(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
) {
    let ahead = *dice.pick(&["200ms", "1h", "24h"]);
    let time = Duration::from_millis(dice.between(CLOCK_TIME_MS.0, CLOCK_TIME_MS.1));
    let members = testbed.members();
    let member = dice.pick(&members);
    let Some(_reservation) = reserve(testbed, fault, member) else {
        return;
    };
    let targets = [member.name.as_str()];
    let t = monotonic_ns();
    if member.process.kill9().is_err() {
        fault.record(&targets, Skipped, ENDED_BEFORE);
        return;
    }
    member.process.set_env(CLOCK, Some(ahead));
    let restarted = testbed.restart_member(member).await;
    let has_setting = has_env(&member.process, CLOCK, ahead);
    let (status, note) = match restarted {
        Ok(()) if has_setting => (Installed, format!("restarted with its clock {ahead} ahead")),
        Ok(()) => (Indeterminate, "the process lacks the setting".to_string()),
        Err(cause) => (Indeterminate, cause.to_string()),
    };
    fault.record_at(t, &targets, status, &note);
    testbed.sleep_in_fault_phase(time).await;
    restart_with_original_settings(testbed, fault, member).await;
}

pub(super) async fn restart_with_original_settings(
    testbed: &Testbed,
    fault: &Injection,
    member: &Member,
) {
    restore_settings(testbed, member);
    if let Err(error) = stop(&member.process).await {
        testbed.log(&format!("{}: {error}", member.name));
    }
    restart(testbed, fault, member).await;
}

/// Whether a running process has this variable in its environment.
pub(super) fn has_env(process: &Process, name: &str, value: &str) -> bool {
    let environment = process
        .pid()
        .and_then(|pid| std::fs::read(format!("/proc/{pid}/environ")).ok())
        .unwrap_or_default();
    let expected = format!("{name}={value}");
    let mut variables = environment.split(|byte| *byte == 0);
    variables.any(|variable| variable == expected.as_bytes())
}

/// Undoes all changes of settings for the next start of a node.
pub(crate) fn restore_settings(testbed: &Testbed, member: &Member) {
    for name in [CLOCK].iter().chain(&RETENTION) {
        let settings = &testbed.options.node_env;
        let original = settings.iter().rfind(|(key, _)| key == name);
        let original = original.map(|(_, value)| value.as_str());
        member.process.set_env(name, original);
    }
}

/// Allows a node to end by itself, until it is dropped.
pub(super) struct ExitPermission(Arc<Member>);

impl ExitPermission {
    pub(super) fn grant(member: &Arc<Member>) -> Self {
        member.may_exit.store(true, Ordering::Release);
        Self(Arc::clone(member))
    }
}

impl Drop for ExitPermission {
    fn drop(&mut self) {
        self.0.may_exit.store(false, Ordering::Release);
    }
}
