//! Faults inside a node: it is killed at a named point in its code, or its clocks change while it runs.
//!
//! The node must have been built with feature `chaos`. The harness writes files that the node reads at short intervals,
//! and empties them when the fault is over.

use std::sync::Arc;
use std::time::Duration;

use super::process::{ExitPermission, restart};
use super::targets::{reserve, reserve_node};
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Member, Testbed};

/// A node that needs longer to reach a failpoint probably never reaches it.
const REACH_TIMEOUT: Duration = Duration::from_secs(8);
/// The fault strikes when the failpoint is reached for at most the n-th time. The first times are often right after a
/// start.
const HITS_MAX: u64 = 12;
/// Failpoints that can also return an error. It must end the node.
const WITH_ERROR: [&str; 2] = ["log::before-write", "log::after-write"];
const CLOCK_TIME_MS: (u64, u64) = (2000, 8000);
/// Longer than a leader waits before it follows clocks that are known to be right.
const MOST_CLOCKS_TIME_MS: (u64, u64) = (7_000, 15_000);
const CLOCK_CHANGES: [&str; 7] = [
    "wall_offset_ms=3600000",
    "wall_offset_ms=-3600000",
    "wall_offset_ms=86400000",
    "wall_offset_ms=-86400000",
    "wall_offset_ms=200",
    "mono_rate=1.5",
    "mono_rate=0.5",
];
/// The limits of what the guarantees tolerate. Only a fast clock ends leases early, so it is chosen more often.
const TOLERATED_RATES: [&str; 3] = ["mono_rate=1.1", "mono_rate=1.1", "mono_rate=0.91"];
/// Longer than a lease term.
const TOLERATED_RATE_TIME_MS: (u64, u64) = (6_000, 12_000);

pub(super) async fn kill_at_failpoint(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let failpoint = random_failpoint(&testbed.failpoints, dice);
    let hits = dice.between(1, HITS_MAX);
    let has_error = WITH_ERROR.contains(&failpoint) && dice.chance(50);
    let leader_percent = match module_of(failpoint) {
        "lead" | "grant" | "reply" => 100, // only leaders reach these
        "append" => 0,                     // only followers reach these
        _ => 60,
    };
    let node = reserve_node(testbed, dice, fault, leader_percent).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(&member);
    let effect = if has_error { "error" } else { "kill" };
    if let Err(cause) = member.set_failpoints(&format!("{failpoint}={effect}@{hits}")) {
        fault.record(&targets, Skipped, &cause.to_string());
        return;
    }
    let ended = member.process.wait_exit(REACH_TIMEOUT).await;
    if let Err(cause) = member.set_failpoints("") {
        testbed.log(&format!("{}: {cause}", member.name));
    }
    let note = format!("{effect} at {failpoint}, hit {hits}");
    if ended.is_ok() {
        fault.record(&targets, Installed, &note);
    } else {
        fault.record(&targets, Skipped, &format!("{note}: not reached"));
    }
    if !member.process.is_running() {
        restart(testbed, fault, &member).await;
    }
}

/// The first part of a failpoint's name, such as `log` in `log::before-write`.
fn module_of(failpoint: &str) -> &str {
    failpoint.split("::").next().unwrap_or_default()
}

/// A random failpoint, mostly one that every log entry passes.
fn random_failpoint<'a>(failpoints: &'a [String], dice: &mut Dice) -> &'a str {
    let common: Vec<&'a String> = failpoints
        .iter()
        .filter(|failpoint| {
            let module = module_of(failpoint);
            matches!(module, "log" | "append" | "apply" | "reply" | "grant")
        })
        .collect();
    if common.is_empty() || dice.chance(20) {
        return dice.pick(failpoints).as_str();
    }
    dice.pick(&common).as_str()
}

pub(super) async fn change_clock(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    if dice.chance(35) {
        return set_tolerated_rate(testbed, fault, dice).await;
    }
    let members = testbed.members();
    let member = dice.pick(&members);
    let Some(_reservation) = reserve(testbed, fault, member) else {
        return;
    };
    let change = *dice.pick(&CLOCK_CHANGES);
    let time = Duration::from_millis(dice.between(CLOCK_TIME_MS.0, CLOCK_TIME_MS.1));
    change_clocks(testbed, fault, &[Arc::clone(member)], change, time).await;
}

/// Changes the rate of a leader's clock, because leases and timers follow no other one.
async fn set_tolerated_rate(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some((member, _, _reservation)) = reserve_node(testbed, dice, fault, 100).await else {
        return;
    };
    let change = *dice.pick(&TOLERATED_RATES);
    let time_ms = dice.between(TOLERATED_RATE_TIME_MS.0, TOLERATED_RATE_TIME_MS.1);
    change_clocks(
        testbed,
        fault,
        &[member],
        change,
        Duration::from_millis(time_ms),
    )
    .await;
}

/// Sets the clocks of most nodes hours ahead, as after a power failure. The group clock has to ignore them, however long
/// that takes.
pub(super) async fn set_most_clocks_ahead(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
) {
    let mut members = testbed.members();
    members.truncate(members.len() / 2 + 1);
    let ids: Vec<u16> = members.iter().map(|member| member.id).collect();
    let Some(_reservation) = testbed.reserve_alone(&ids) else {
        fault.record(&[], Skipped, "another fault is active");
        return;
    };
    let time = Duration::from_millis(dice.between(MOST_CLOCKS_TIME_MS.0, MOST_CLOCKS_TIME_MS.1));
    change_clocks(testbed, fault, &members, "wall_offset_ms=32400000", time).await;
}

async fn change_clocks(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    members: &[Arc<Member>],
    change: &str,
    time: Duration,
) {
    let targets: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    let set_all = |text: &str| members.iter().try_for_each(|member| member.set_clock(text));
    match set_all(change) {
        Ok(()) => fault.record(&targets, Installed, change),
        Err(cause) => fault.record(&targets, Indeterminate, &cause.to_string()),
    }
    testbed.sleep_in_fault_phase(time).await;
    match set_all("") {
        Ok(()) => fault.record(&targets, Healed, ""),
        Err(cause) => fault.record(&targets, Unrepaired, &cause.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::clock_rates::is_tolerated;

    #[test]
    fn faults_set_rates_that_are_tolerated_and_rates_that_are_not() {
        let tolerated = |changes: &[&str]| -> Vec<bool> {
            let rates = changes
                .iter()
                .filter_map(|line| line.strip_prefix("mono_rate="));
            rates
                .map(|rate| is_tolerated(rate.parse().unwrap()))
                .collect()
        };
        assert_eq!(tolerated(&TOLERATED_RATES), [true; 3]);
        assert_eq!(tolerated(&CLOCK_CHANGES), [false; 2]);
    }

    #[test]
    fn rare_failpoints_are_chosen_less_often() {
        let failpoints = ["log::after-sync", "install::flushed"].map(ToString::to_string);
        let mut dice = Dice::new(3);
        let rare = (0..1000)
            .filter(|_| random_failpoint(&failpoints, &mut dice) == failpoints[1])
            .count();
        assert!((1..400).contains(&rare), "{rare}");
        let only_rare = &failpoints[1..];
        assert_eq!(random_failpoint(only_rare, &mut dice), failpoints[1]);
    }
}
