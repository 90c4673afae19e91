//! Checks that work of a higher priority gets workers first.
//!
//! A leader may not know yet what the log says. So work counts as overtaken only if its leader has certainly looked for
//! a worker for it when it gave one to work of a lower priority with the same needs. These waits do not count:
//!
//! - The time before the leader was elected.
//! - The time before a grant in vain, whose worker had left. Other work may have got a worker before the leader learned
//!   of that.
//! - The first `KNOWN_WITHIN_MS`, both on the group clock and in real time. The clock does not include the time until
//!   the entries of a dead leader are applied, and real time does not include the time until the wait was committed.
//! - Waits during a fault that may stall the leader. The leader may then decide by what it knew before.
//! - Waits for a worker without other work, or for another one than those that have refused the run.
//! - Waits of steps behind an undo, because undos get every second lease whatever their priority is.
//!
//! The order at limits is not checked, nor is that between the API keys of workers, which test runs do not have.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::evidence::{self, describe_work};
use crate::checker::excuses;
use crate::checker::findings::Findings;
use crate::checker::log::{LogEntry, new_leader, run_of};
use crate::checker::spans::Spans;
use crate::checker::test_run::{MS, TestRun};
use crate::records::{TapEvent, Verdict, Work};

/// The longest time until a leader knows that work waits, and until a lease that it has proposed before is granted.
/// Usually both take some milliseconds.
const KNOWN_WITHIN_MS: u64 = 2_000;

/// Work that waits for a worker.
#[derive(Clone, Copy)]
struct Waiting<'a> {
    work: &'a Work,
    needs: &'a str,
    priority: i32,
    /// Whether only some of the workers that serve its needs may get it.
    is_restricted: bool,
    /// The entry from which on its wait counts.
    since: LogEntry<'a>,
}

/// The waiting work of a group at some point of its log.
#[derive(Default)]
struct WaitingWork<'a>(BTreeMap<&'a Work, Waiting<'a>>);

pub fn priorities(test: &TestRun<'_>) -> Verdict {
    if !test.log.is_complete() {
        return Verdict::NotExercised;
    }
    let mut findings = Findings::default();
    for (group, log) in &test.log.groups {
        let stalls = excuses::of_stalled_leader(test, *group);
        let mut waiting = WaitingWork::default();
        for entry in log.values() {
            waiting.restart_waits(*entry);
            for event in &entry.record.events {
                if let Some(granted) = waiting.apply(event, *entry) {
                    waiting.check_grant(test, &stalls, granted, *entry, &mut findings);
                }
            }
        }
    }
    findings.verdict()
}

impl<'a> WaitingWork<'a> {
    /// Lets waits count from this entry on if it has a new leader, or a grant in vain.
    fn restart_waits(&mut self, entry: LogEntry<'a>) {
        let commands = entry.record.commands.iter();
        let in_vain = commands.filter(|command| command.kind == "grant" && command.answer != "ok");
        let in_vain = in_vain.filter_map(|command| command.run.as_deref());
        let in_vain: BTreeSet<&str> = in_vain.collect();
        let is_new_epoch = new_leader(entry.record).is_some();
        if !is_new_epoch && in_vain.is_empty() {
            return;
        }
        for waiting in self.0.values_mut() {
            if is_new_epoch || in_vain.contains(run_of(waiting.work)) {
                waiting.since = entry;
            }
        }
    }

    /// Follows an event. If waiting work got a worker by it, returns this work.
    fn apply(&mut self, event: &'a TapEvent, entry: LogEntry<'a>) -> Option<Waiting<'a>> {
        match event {
            TapEvent::Ready {
                work,
                needs,
                priority,
                exclusive,
                refused_by,
            } => {
                let ready = Waiting {
                    work,
                    needs,
                    priority: *priority,
                    is_restricted: *exclusive || !refused_by.is_empty(),
                    since: entry,
                };
                self.0.insert(work, ready);
                None
            }
            TapEvent::NotReady { work } | TapEvent::WaitsForRoom { work, .. } => {
                self.0.remove(work);
                None
            }
            // Most steps never wait, because the driver of their run gets them at once.
            TapEvent::LeaseBegan { work, .. } => self.0.remove(work),
            TapEvent::LeaseEnded { .. }
            | TapEvent::Run { .. }
            | TapEvent::SessionAttached { .. }
            | TapEvent::Serves { .. }
            | TapEvent::Capacity { .. }
            | TapEvent::SessionEnded { .. }
            | TapEvent::RequestSettled { .. }
            | TapEvent::Emitted { .. } => None,
        }
    }

    /// Compares work that got a worker in this entry with the work that still waits.
    fn check_grant(
        &self,
        test: &TestRun<'_>,
        stalls: &Spans,
        granted: Waiting<'_>,
        entry: LogEntry<'_>,
        findings: &mut Findings,
    ) {
        let others = self
            .0
            .values()
            .filter(|other| other.priority != granted.priority && other.needs == granted.needs);
        let others: Vec<&Waiting<'_>> = others.collect();
        if others.is_empty() {
            return;
        }
        let is_certain =
            |other: &&Waiting<'_>| !stalls.overlaps(other.since.applied_at, entry.applied_at);
        let others: Vec<&Waiting<'_>> = others.into_iter().filter(is_certain).collect();
        if others.is_empty() {
            return findings.excused();
        }
        findings.checked();
        let overtaken = others
            .into_iter()
            .filter(|other| other.priority > granted.priority && !other.is_restricted)
            .filter(|other| other.is_undo() || !granted.is_undo())
            .filter_map(|other| Some((other.certain_wait_ms(test, entry)?, other)));
        let Some((waited_ms, other)) = overtaken.max_by_key(|(waited_ms, _)| *waited_ms) else {
            return;
        };
        let headline = format!(
            "priorities: {} with priority {} had waited for a worker for {waited_ms} ms, but {} with priority {} got one at {} (log index {})",
            describe_work(other.work),
            other.priority,
            describe_work(granted.work),
            granted.priority,
            test.time(entry.applied_at),
            entry.record.index
        );
        findings.violation(|| evidence::about_run(test, &headline, run_of(other.work)));
    }
}

impl Waiting<'_> {
    fn is_undo(&self) -> bool {
        matches!(self.work, Work::Undo { .. })
    }

    /// How long the work had waited at this entry. `None` if the leader may not have known of it all that time.
    fn certain_wait_ms(&self, test: &TestRun<'_>, entry: LogEntry<'_>) -> Option<u64> {
        let (from, to) = (self.since.applied_at, entry.applied_at);
        let real_ms = to.saturating_sub(from) / MS;
        let clock_ms = entry.record.now.saturating_sub(self.since.record.now);
        let waited_ms = real_ms.min(clock_ms);
        let stalled_ms = test.recorded.setup.stalled_ns(from, to) / MS;
        (waited_ms > KNOWN_WITHIN_MS + stalled_ms).then_some(waited_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::recorded::Records;
    use crate::records::{AppliedCommand, AppliedEntry, Fault, FaultStatus};

    fn step(run: &str) -> Work {
        Work::Step {
            run: run.to_owned(),
            entry: 0,
        }
    }

    fn ready(run: &str, priority: i32) -> TapEvent {
        TapEvent::Ready {
            work: step(run),
            needs: "act on load".to_owned(),
            priority,
            exclusive: false,
            refused_by: Vec::new(),
        }
    }

    /// An entry in which the steps of these runs get workers.
    fn grants(ms: u64, runs: &[&str]) -> AppliedEntry {
        let leases = runs.iter().map(|run| TapEvent::LeaseBegan {
            work: step(run),
            session: 1,
            fence: 1,
            attempt: Some(1),
        });
        entry(ms, leases.collect())
    }

    fn entry(ms: u64, events: Vec<TapEvent>) -> AppliedEntry {
        AppliedEntry {
            t: ms * MS,
            group: 1,
            index: 0,
            epoch: 1,
            in_force: 1,
            now: ms,
            commands: Vec::new(),
            events,
            digest: String::new(),
        }
    }

    fn urgent_and_other() -> AppliedEntry {
        entry(0, vec![ready("urgent", 50), ready("other", 0)])
    }

    fn records(entries: impl IntoIterator<Item = AppliedEntry>) -> Records {
        let entries = (1..).zip(entries);
        let entries = entries.map(|(index, entry)| AppliedEntry { index, ..entry });
        let mut recorded = Records::default();
        recorded.taps.insert("n1".to_owned(), entries.collect());
        recorded
    }

    fn verdict(entries: impl IntoIterator<Item = AppliedEntry>) -> Verdict {
        priorities(&TestRun::new(&records(entries)))
    }

    const VALID: Verdict = Verdict::Valid {
        judged: 1,
        excused: 0,
    };

    #[test]
    fn the_higher_priority_comes_first_unless_its_wait_may_be_news_to_the_leader() {
        let in_order = grants(3_000, &["urgent", "other"]);
        assert_eq!(verdict([urgent_and_other(), in_order]), VALID);
        let overtaken = |ms| verdict([urgent_and_other(), grants(ms, &["other", "urgent"])]);
        assert_eq!(overtaken(2_000), VALID);
        assert!(matches!(overtaken(2_001), Verdict::Violated { .. }));
    }

    #[test]
    fn a_wait_counts_again_from_the_start_after_an_election_and_after_a_grant_in_vain() {
        for (kind, answer) in [("become-leader", "ok"), ("grant", "unchanged")] {
            let command = AppliedCommand {
                kind: kind.to_owned(),
                answer: answer.to_owned(),
                run: Some("urgent".to_owned()),
                ..AppliedCommand::default()
            };
            let between = AppliedEntry {
                commands: vec![command],
                ..entry(2_000, Vec::new())
            };
            let entries = [urgent_and_other(), between, grants(3_000, &["other"])];
            assert_eq!(verdict(entries), VALID, "{kind}");
        }
    }

    #[test]
    fn an_undo_may_come_before_a_step_of_a_higher_priority() {
        let mut entries = [urgent_and_other(), grants(3_000, &["other"])];
        for event in entries.iter_mut().flat_map(|entry| &mut entry.events) {
            if let TapEvent::Ready { work, .. } | TapEvent::LeaseBegan { work, .. } = event
                && *work == step("other")
            {
                let run = "other".to_owned();
                *work = Work::Undo { run, entry: 0 };
            }
        }
        assert_eq!(verdict(entries), VALID);
    }

    #[test]
    fn entries_that_are_applied_late_prove_nothing() {
        let by_dead_leader = AppliedEntry {
            now: 10,
            ..grants(3_000, &["other"])
        };
        assert_eq!(verdict([urgent_and_other(), by_dead_leader]), VALID);
        let committed_late = AppliedEntry {
            t: 2_900 * MS,
            ..urgent_and_other()
        };
        assert_eq!(verdict([committed_late, grants(3_000, &["other"])]), VALID);
    }

    #[test]
    fn only_a_fault_that_may_stall_the_leader_explains_a_wrong_order() {
        let election = AppliedEntry {
            commands: vec![AppliedCommand {
                kind: "become-leader".to_owned(),
                number: Some(1),
                ..AppliedCommand::default()
            }],
            ..entry(0, Vec::new())
        };
        let mut recorded = records([election, urgent_and_other(), grants(3_000, &["other"])]);
        recorded.setup.nodes = 3;
        for (fault, node, is_violated) in [
            ("kill-leader", "n1", true),
            ("slow-disk", "n2", true),
            ("slow-disk", "n1", false),
        ] {
            recorded.faults = vec![Fault {
                id: Some(1),
                t: 1_000 * MS,
                fault: fault.to_owned(),
                targets: vec![node.to_owned()],
                status: FaultStatus::Installed,
                note: String::new(),
            }];
            let verdict = priorities(&TestRun::new(&recorded));
            let was_violated = matches!(verdict, Verdict::Violated { .. });
            assert_eq!(was_violated, is_violated, "{fault} on {node}: {verdict:?}");
        }
    }
}
