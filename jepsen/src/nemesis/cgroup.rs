//! Faults that take resources from a node: it gets little CPU time, or no more memory.
//!
//! The node is moved into a control group of its own. A fault counts as installed once the kernel reports that it has
//! throttled or killed the node.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use holdfast_local::cgroup::{Group, Limit};
pub(super) use holdfast_local::cgroup::{missing_for_cpu, missing_for_memory};

use super::network::fate_of_leader;
use super::process::{ExitPermission, restart};
use super::targets::{LEADER_PERCENT, reserve_node};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Member, Testbed};

/// 5 % of a processor.
const CPU: Limit = Limit::Cpu {
    time_us: 5_000,
    period_us: 100_000,
};
const CPU_LIMITED_MS: (u64, u64) = (2500, 8000);
/// A node has work in every period, so it is throttled soon.
const THROTTLED_WITHIN: Duration = Duration::from_secs(3);
/// The memory that a node may use in addition: less than one batch of the log.
const MEMORY: Limit = Limit::Memory { bytes: 512 * 1024 };
/// A node under load allocates memory many times a second, so it is killed soon.
const KILLED_WITHIN: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) async fn limit_cpu(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = Duration::from_millis(dice.between(CPU_LIMITED_MS.0, CPU_LIMITED_MS.1));
    if missing_for_cpu().is_some() {
        fault.record(&[], Skipped, "there are no control groups");
        return;
    }
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, leader, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let t = monotonic_ns();
    let group = match confine(&member, CPU) {
        Ok(group) => group,
        Err(cause) => {
            fault.record_at(t, &targets, Indeterminate, &cause.to_string());
            return;
        }
    };
    let deadline = tokio::time::Instant::now() + THROTTLED_WITHIN;
    while group.throttled() == 0 && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let (status, note) = if group.throttled() > 0 {
        (Installed, "5 % of a processor")
    } else {
        (Indeterminate, "it was never throttled")
    };
    fault.record_at(t, &targets, status, note);
    testbed.sleep_in_fault_phase(time).await;
    let throttled = group.throttled();
    match group.remove() {
        Ok(()) => {
            let mut note = format!("throttled {throttled} times");
            if leader.is_some() {
                let fate = fate_of_leader(testbed, leader.as_ref()).await;
                note = format!("{note}; {fate}");
            }
            fault.record(&targets, Healed, &note);
        }
        Err(cause) => fault.record(&targets, Unrepaired, &cause.to_string()),
    }
}

pub(super) async fn limit_memory(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    if missing_for_memory().is_some() {
        fault.record(&[], Skipped, "there are no control groups");
        return;
    }
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(&member);
    let began = monotonic_ns();
    let group = match confine(&member, MEMORY) {
        Ok(group) => group,
        Err(cause) => {
            fault.record(&targets, Indeterminate, &cause.to_string());
            return;
        }
    };
    let deadline = tokio::time::Instant::now() + KILLED_WITHIN;
    while member.process.is_running() && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let t = monotonic_ns();
    let has_ended = !member.process.is_running();
    let (status, note) = match (has_ended, group.killed()) {
        (true, 1..) => {
            let ms = (t - began) / 1_000_000;
            (Installed, format!("killed by the kernel after {ms} ms"))
        }
        (true, 0) => (Indeterminate, "it ended for another reason".to_string()),
        (false, _) => (Indeterminate, "it needed no more memory".to_string()),
    };
    fault.record_at(began, &targets, status, &note);
    drop(group);
    restart(testbed, fault, &member).await;
}

/// Moves a node into a new group with a limit.
fn confine(member: &Member, limit: Limit) -> io::Result<Group> {
    let pid = member.process.pid();
    let pid = pid.ok_or_else(|| io::Error::other("the process has ended"))?;
    Group::confine(&member.name, pid, limit)
}
