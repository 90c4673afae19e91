//! Kills a leader to which many workers are connected, all of which connect to the next leader at once.
//!
//! The fault counts as installed once all workers were seen connected and the leader was seen dead. The log of the next
//! leader and the network show how much work follows, second by second. More than the limits below is a violation.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::FaultKind;
use super::process::is_gone;
use super::targets::random_leader;
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Indeterminate, Installed, Skipped, Unrepaired};
use crate::records::{AppliedEntry, TapEvent};
use crate::run::{Injection, Leader, Member, Reservation, Testbed};
use crate::store::read_complete_lines;
use holdfast_local::cluster::Process;

const FAULT: &str = "herd";
const WORKERS: u16 = 500;
/// Long enough for a debug build on a busy machine.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(60);
/// Starting the workers is expensive, so the fault waits for other faults to end.
const RESERVE_TIMEOUT: Duration = Duration::from_secs(15);
/// The consequences of the leader's death are over after this time.
const OBSERVED_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
const SECOND: Duration = Duration::from_secs(1);
const SECOND_NS: u64 = 1_000_000_000;
/// Each worker connects to the next leader once. Its connection may break twice more while the nodes find each other.
const ATTACHES_PER_WORKER_MAX: u64 = 3;
/// Bytes per worker and partition in the busiest second: the first messages of a session, and those of some hundred
/// runs.
const BYTES_PER_WORKER_MAX: u64 = 32 * 1024;
/// Grants in the busiest second, for each call that the load makes per second: a run has several steps, and delayed
/// ones follow.
const GRANTS_PER_CALL_MAX: u64 = 40;

/// Events in the tap of a node, by the second in which they were applied.
#[derive(Debug, Default, PartialEq, Eq)]
struct EventCounts {
    attaches: BTreeMap<u64, u64>,
    grants: BTreeMap<u64, u64>,
}

impl EventCounts {
    /// Counts the events since `start_ns`. After a restart a node writes entries again, and these do not count.
    fn of(lines: impl Iterator<Item = AppliedEntry>, start_ns: u64) -> Self {
        let mut counts = Self::default();
        let mut newest: BTreeMap<u32, u64> = BTreeMap::new();
        for line in lines {
            let newest = newest.entry(line.group).or_default();
            if line.index <= *newest {
                continue;
            }
            *newest = line.index;
            let Some(elapsed_ns) = line.t.checked_sub(start_ns) else {
                continue;
            };
            for event in &line.events {
                let by_second = match event {
                    TapEvent::SessionAttached { .. } => &mut counts.attaches,
                    TapEvent::LeaseBegan { .. } => &mut counts.grants,
                    _ => continue,
                };
                *by_second.entry(elapsed_ns / SECOND_NS).or_default() += 1;
            }
        }
        counts
    }
}

fn busiest_second(by_second: &BTreeMap<u64, u64>) -> u64 {
    by_second.values().copied().max().unwrap_or_default()
}

/// A point in time, with the number of transfers so far and the length of each node's tap.
struct Checkpoint {
    t: u64,
    transfers: u32,
    tap_lengths: BTreeMap<u16, u64>,
}

impl Checkpoint {
    fn now(testbed: &Testbed) -> Self {
        let length = |tap: &Path| std::fs::metadata(tap).map_or(0, |metadata| metadata.len());
        let members = testbed.members();
        let lengths = members
            .iter()
            .map(|member| (member.id, length(member.tap())));
        Self {
            t: monotonic_ns(),
            transfers: testbed.times_installed(FaultKind::Transfer.name()),
            tap_lengths: lengths.collect(),
        }
    }

    /// The events that a node has applied since then.
    async fn events_of(&self, member: &Member) -> EventCounts {
        let offset = self.tap_lengths.get(&member.id).copied();
        let offset = offset.unwrap_or_default();
        let (tap, t) = (member.tap().to_owned(), self.t);
        let counts = tokio::task::spawn_blocking(move || {
            // A tap that cannot be read has no events.
            let (text, _) = read_complete_lines(&tap, offset).unwrap_or_default();
            let lines = text.lines();
            EventCounts::of(lines.filter_map(|line| serde_json::from_str(line).ok()), t)
        });
        counts.await.unwrap_or_default()
    }
}

pub(super) async fn kill_leader_of_herd(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
) {
    let start = Checkpoint::now(testbed);
    let herd = match testbed.start_herd(FAULT, WORKERS) {
        Ok(herd) => herd,
        Err(cause) => {
            fault.record(&[], Indeterminate, &cause.to_string());
            return;
        }
    };
    match wait_until_attached(testbed, &herd, &start).await {
        Ok(()) => kill_leader(testbed, fault, dice).await,
        Err(error) => fault.record_at(start.t, &[], Indeterminate, &error),
    }
    // Nothing depends on how the workers end. Their sessions are closed or expire.
    let _ = herd.stop(STOP_TIMEOUT).await;
}

/// Waits until every worker of the herd has a session in every partition.
async fn wait_until_attached(
    testbed: &Testbed,
    herd: &Process,
    start: &Checkpoint,
) -> Result<(), String> {
    let deadline = Instant::now() + ATTACH_TIMEOUT;
    let expected = u64::from(WORKERS) * u64::from(testbed.options.partitions);
    loop {
        let mut attached: u64 = 0;
        for member in testbed.members() {
            let events = start.events_of(&member).await;
            attached = attached.max(events.attaches.values().sum());
        }
        if attached >= expected {
            return Ok(());
        }
        if !herd.is_running() {
            return Err(format!("the herd has ended: {}", herd.log_tail(3)));
        }
        if Instant::now() > deadline || !testbed.is_fault_phase() {
            return Err(format!(
                "only {attached} of {expected} sessions were opened in time"
            ));
        }
        testbed.sleep_in_fault_phase(POLL_INTERVAL).await;
    }
}

async fn kill_leader(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some((leader, _reservation)) = wait_for_leader(testbed, dice).await else {
        let reason = "there is no leader, or too few other nodes are healthy";
        fault.record(&[], Skipped, reason);
        return;
    };
    let member = &leader.member;
    let targets = [member.name.as_str()];
    let pid = member.process.pid();
    let killed_at = Checkpoint::now(testbed);
    if member.process.kill9().is_err() || !is_gone(pid) {
        fault.record(&targets, Indeterminate, "its process still exists");
        return;
    }
    let note = format!("kill -9 of the leader of {WORKERS} more workers");
    fault.record_at(killed_at.t, &targets, Installed, &note);
    let bytes = bytes_in_busiest_second(testbed).await;
    // The fault lasts until the herd has stopped.
    if let Err(cause) = testbed.restart_member(member).await {
        fault.record(&targets, Unrepaired, &cause.to_string());
    }
    check_limits(testbed, &killed_at, member.id, bytes).await;
}

/// Reserves a random leader, and waits for other faults if necessary.
async fn wait_for_leader(testbed: &Arc<Testbed>, dice: &mut Dice) -> Option<(Leader, Reservation)> {
    let deadline = Instant::now() + RESERVE_TIMEOUT;
    while testbed.is_fault_phase() && Instant::now() < deadline {
        if let Some(leader) = random_leader(testbed, dice).await
            && let Some(reservation) = testbed.reserve(&[leader.member.id])
        {
            return Some((leader, reservation));
        }
        testbed.sleep_in_fault_phase(POLL_INTERVAL).await;
    }
    None
}

async fn bytes_in_busiest_second(testbed: &Testbed) -> u64 {
    let end = Instant::now() + OBSERVED_TIME;
    let mut last = testbed.network.bytes_received().await;
    let mut most = 0;
    while Instant::now() < end {
        tokio::time::sleep(SECOND).await;
        let now = testbed.network.bytes_received().await;
        most = now.saturating_sub(last).max(most);
        last = now;
    }
    most
}

/// Each transfer that the harness requests sends all workers to another leader. An election without a cause does not
/// raise the limit.
fn attaches_max(sessions: u64, transfers: u32) -> u64 {
    sessions * (ATTACHES_PER_WORKER_MAX + u64::from(transfers))
}

async fn check_limits(testbed: &Testbed, killed_at: &Checkpoint, killed: u16, bytes: u64) {
    let mut events = EventCounts::default();
    for member in testbed.members() {
        if member.id == killed {
            continue;
        }
        let of_member = killed_at.events_of(&member).await;
        if of_member.attaches.len() >= events.attaches.len() {
            events = of_member;
        }
    }
    let attaches: u64 = events.attaches.values().sum();
    let grants = busiest_second(&events.grants);
    testbed.log(&format!(
        "{FAULT}: {attaches} sessions opened; in the busiest second {} sessions, {grants} grants, {} KiB",
        busiest_second(&events.attaches),
        bytes / 1024
    ));
    let workers = u64::from(WORKERS) + u64::from(testbed.options.workers);
    let sessions = workers * u64::from(testbed.options.partitions);
    let transfers = Checkpoint::now(testbed).transfers - killed_at.transfers;
    let attaches_max = attaches_max(sessions, transfers);
    let grants_max = u64::from(testbed.options.rate) * GRANTS_PER_CALL_MAX;
    for (what, count, limit) in [
        ("sessions opened", attaches, attaches_max),
        ("grants in a second", grants, grants_max),
        ("bytes in a second", bytes, sessions * BYTES_PER_WORKER_MAX),
    ] {
        if count > limit {
            testbed.report_violation(&format!(
                "{FAULT}: {count} {what} after the leader of {workers} workers died; the limit is {limit}"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Work;

    fn line(t: u64, index: u64, events: Vec<TapEvent>) -> AppliedEntry {
        AppliedEntry {
            t,
            group: 1,
            index,
            epoch: 1,
            in_force: 1,
            now: 0,
            commands: Vec::new(),
            events,
            digest: String::new(),
        }
    }

    fn attach(session: u64) -> TapEvent {
        TapEvent::SessionAttached {
            session,
            process: String::new(),
        }
    }

    fn grant() -> TapEvent {
        TapEvent::LeaseBegan {
            work: Work::Drive {
                run: "r".to_string(),
            },
            session: 1,
            fence: 1,
            attempt: None,
        }
    }

    #[test]
    fn each_transfer_allows_one_more_attach_for_each_session() {
        assert_eq!(attaches_max(504, 0), 1512);
        assert_eq!(attaches_max(504, 2), 2520);
    }

    #[test]
    fn events_are_counted_by_second_and_repeated_entries_only_once() {
        let lines = vec![
            line(5, 1, vec![attach(1)]),
            line(10 + SECOND_NS, 2, vec![attach(2), attach(3), grant()]),
            line(10 + 2 * SECOND_NS, 3, vec![attach(4)]),
            line(10 + 3 * SECOND_NS, 2, vec![attach(2), attach(3), grant()]),
        ];
        let events = EventCounts::of(lines.into_iter(), 10);
        assert_eq!(events.attaches, [(1, 2), (2, 1)].into());
        assert_eq!(events.grants, [(1, 1)].into());
        assert_eq!(busiest_second(&events.attaches), 2);
        assert_eq!(busiest_second(&BTreeMap::new()), 0);
    }
}
