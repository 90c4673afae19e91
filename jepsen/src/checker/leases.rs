//! Checks that completed work is never granted again (S5a), and leases (S6) and fences (S7).

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::clock_rates::{elapsed_on_leader_ms, was_leader_too_fast};
use crate::checker::evidence::{self, describe_fence, describe_work};
use crate::checker::findings::Findings;
use crate::checker::impact::Reach;
use crate::checker::log::{EventKind, LogEntry, Timeline, index_of_grant, new_leader};
use crate::checker::test_run::{MS, TestRun};
use crate::records::{SinkResponse, TapEvent, Verdict, Work};

/// Work that was recorded as completed, and then granted or completed again.
pub struct RepeatedWork<'a> {
    pub work: &'a Work,
    /// The log index at which it was completed.
    completed_at: u64,
    /// `granted` or `completed`.
    again: &'static str,
    repeated_at: u64,
}

impl RepeatedWork<'_> {
    pub fn describe(&self) -> String {
        format!(
            "{} was recorded as completed at log index {}, but it was {} again at index {}",
            describe_work(self.work),
            self.completed_at,
            self.again,
            self.repeated_at
        )
    }
}

/// Finds completed work that was repeated. Also returns how often work was completed.
pub fn repeated_work<'a>(timeline: &Timeline<'a>) -> (usize, Vec<RepeatedWork<'a>>) {
    let mut completed: BTreeMap<&Work, u64> = BTreeMap::new();
    let (mut completions, mut repeated) = (0, Vec::new());
    for event in &timeline.events {
        let (work, again, before) = match event.kind {
            EventKind::Result(result) if result.outcome == "done" => {
                completions += 1;
                let before = completed.insert(&result.work, event.index());
                (&result.work, "completed", before)
            }
            EventKind::Change(TapEvent::LeaseBegan { work, .. }) => {
                (work, "granted", completed.get(work).copied())
            }
            EventKind::Command(_) | EventKind::Change(_) | EventKind::Result(_) => continue,
        };
        repeated.extend(before.map(|completed_at| RepeatedWork {
            work,
            completed_at,
            again,
            repeated_at: event.index(),
        }));
    }
    (completions, repeated)
}

/// S5a: once a step or an undo was recorded as completed, it is neither granted nor completed
/// again.
pub fn s5a(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for ((run, _), timeline) in &test.timelines {
        let (completions, repeated) = repeated_work(timeline);
        findings.checked_many(completions);
        for work in repeated {
            let headline = format!("S5a: {}", work.describe());
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
    }
    findings.verdict()
}

/// S6: work is granted only after its previous lease ended, and a session expires only if its
/// worker was silent for a whole lease term.
pub fn s6(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let log_is_complete = test.log.is_complete();
    for ((run, _), timeline) in &test.timelines {
        let mut live_leases: BTreeMap<&Work, u64> = BTreeMap::new();
        for event in &timeline.events {
            match event.kind {
                EventKind::Change(TapEvent::LeaseBegan { work, fence, .. }) => {
                    findings.checked();
                    if let Some(live) = live_leases.insert(work, *fence) {
                        let headline = format!(
                            "S6: {} was granted under fence {} while its lease under fence {} was still live",
                            describe_work(work),
                            describe_fence(*fence),
                            describe_fence(live)
                        );
                        findings.violation(|| evidence::about_run(test, &headline, run));
                    }
                }
                EventKind::Change(TapEvent::LeaseEnded { work, fence, .. }) => {
                    let live = live_leases.remove(work);
                    if live != Some(*fence) && (live.is_some() || log_is_complete) {
                        let headline = format!(
                            "S6: the lease of {} under fence {} ended, but it was not live",
                            describe_work(work),
                            describe_fence(*fence)
                        );
                        findings.violation(|| evidence::about_run(test, &headline, run));
                    }
                }
                EventKind::Command(_) | EventKind::Change(_) | EventKind::Result(_) => {}
            }
        }
    }
    check_session_expiries(test, &mut findings);
    findings.verdict()
}

/// Whether a fault may have silenced a worker whose session expired in this entry.
fn may_have_silenced_worker(test: &TestRun<'_>, entry: &LogEntry<'_>) -> bool {
    let setup = &test.recorded.setup;
    // A session expires within two terms, unless a new leader begins to count again.
    let expiry_ns = 2 * setup.term_ms * MS;
    let mut silent_since = entry.applied_at.saturating_sub(expiry_ns);
    let leaders = test.log.leaders[&entry.record.group].iter().rev();
    for leader in leaders.filter(|leader| leader.began_at <= entry.applied_at) {
        if leader.began_at >= silent_since {
            silent_since = leader.began_at.saturating_sub(expiry_ns);
        }
    }
    let mut windows = test.fault_windows.iter();
    setup.stalled_ns(silent_since, entry.applied_at) > setup.term_ms * MS / 2
        || windows.any(|window| {
            !matches!(
                window.impact.reach,
                Reach::Nothing | Reach::Speed | Reach::Clients
            ) && window.from <= entry.applied_at
                && silent_since <= window.recovered_at
        })
}

/// Whether a session never had a lease, and its process has opened another one before this entry. That happens when a
/// worker stops waiting for the answer to its first `Hello`, which is committed nevertheless.
fn was_replaced_unused(test: &TestRun<'_>, expired: u64, entry: &LogEntry<'_>) -> bool {
    let earlier = test.log.groups[&entry.record.group].range(..=entry.record.index);
    let (mut owner, mut is_replaced) = (None, false);
    for event in earlier.flat_map(|(_, entry)| &entry.record.events) {
        match event {
            TapEvent::LeaseBegan { session, .. } if *session == expired => return false,
            TapEvent::SessionAttached { session, process } if *session == expired => {
                (owner, is_replaced) = (Some(process), false);
            }
            TapEvent::SessionAttached { process, .. } => is_replaced |= owner == Some(process),
            _ => {}
        }
    }
    is_replaced
}

/// A new leader has to give every worker a full lease term, and no worker falls silent without a fault.
fn check_session_expiries(test: &TestRun<'_>, findings: &mut Findings) {
    let term_ms = test.recorded.setup.term_ms;
    let commands = test.log.commands();
    let detached: BTreeSet<u64> = commands
        .filter(|(_, command)| command.kind == "detach")
        .filter_map(|(_, command)| command.session)
        .collect();
    for (entry, command) in test.log.commands() {
        let expires_session = command.kind == "expire"
            && command.run.is_none()
            && command.fence.is_none()
            && command.answer == "ok";
        let Some(session) = command.session.filter(|_| expires_session) else {
            continue;
        };
        if detached.contains(&session) {
            continue;
        }
        let term_began_at = entry.applied_at.saturating_sub(term_ms * MS);
        if was_leader_too_fast(test, entry.record.group, term_began_at, entry.applied_at) {
            findings.excused();
        } else {
            findings.checked();
        }
        let expired = || {
            let (time, index) = (test.time(entry.applied_at), entry.record.index);
            format!("S6: session {session} expired at {time} (log index {index})")
        };
        let group = &test.log.groups[&entry.record.group];
        let leader = group.get(&entry.record.epoch);
        let leader = leader.filter(|leader| new_leader(leader.record).is_some());
        if let Some(leader) = leader
            && entry.applied_at < leader.applied_at + term_ms * MS
            // A fast clock explains only the time that it has gained, whether its rate is tolerated or not.
            && elapsed_on_leader_ms(test, entry.record.group, leader.applied_at, entry.applied_at) < term_ms
        {
            let elapsed_ms = entry.applied_at.saturating_sub(leader.applied_at) / MS;
            findings.violation(|| {
                format!(
                    "{}, only {elapsed_ms} ms after its leader was elected; it should have had a full lease term of {term_ms} ms",
                    expired()
                )
            });
        }
        if entry.applied_at < test.healed_at()
            && !may_have_silenced_worker(test, entry)
            && !was_replaced_unused(test, session, entry)
        {
            findings.violation(|| format!("{}, and no fault explains that", expired()));
        }
    }
}

/// S7: for each piece of work, every grant has a larger fence than the one before, and the fence
/// holds the log index of the grant. A sink that checks fences never accepts an older one.
pub fn s7(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for ((run, _), timeline) in &test.timelines {
        let mut newest_fences: BTreeMap<&Work, u64> = BTreeMap::new();
        for event in &timeline.events {
            let EventKind::Change(TapEvent::LeaseBegan { work, fence, .. }) = event.kind else {
                continue;
            };
            findings.checked();
            let previous = newest_fences.insert(work, *fence);
            if let Some(previous) = previous.filter(|previous| *previous >= *fence) {
                let headline = format!(
                    "S7: {} was granted under fence {} after fence {}, but fences must grow",
                    describe_work(work),
                    describe_fence(*fence),
                    describe_fence(previous)
                );
                findings.violation(|| evidence::about_run(test, &headline, run));
            }
            if index_of_grant(*fence) != event.index() {
                let headline = format!(
                    "S7: {} was granted at log index {}, but its fence {} holds another index",
                    describe_work(work),
                    event.index(),
                    describe_fence(*fence)
                );
                findings.violation(|| evidence::about_run(test, &headline, run));
            }
        }
    }
    if test.recorded.setup.sink == "fenced" {
        check_fences_at_sink(test, &mut findings);
    }
    findings.verdict()
}

fn check_fences_at_sink(test: &TestRun<'_>, findings: &mut Findings) {
    let mut newest_fences: BTreeMap<(&str, u32, &str, bool), u64> = BTreeMap::new();
    let effects = test.recorded.effects.iter();
    for effect in effects.filter(|effect| effect.response == SinkResponse::Acted) {
        findings.checked();
        let newest = newest_fences
            .entry((&effect.run, effect.generation, &effect.step, effect.undo))
            .or_default();
        if effect.fence < *newest {
            let headline = format!(
                "S7: the sink accepted fence {} for step {} of {} after fence {}",
                describe_fence(effect.fence),
                effect.step,
                effect.run,
                describe_fence(*newest)
            );
            findings.violation(|| evidence::about_run(test, &headline, &effect.run));
        }
        *newest = (*newest).max(effect.fence);
    }
}
