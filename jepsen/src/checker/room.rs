//! Checks that no work waits long while a worker that could do it has room.
//!
//! A busy worker always has some places whose next leases are not committed yet, and one without a capacity takes a
//! backlog gradually. So room counts only for as long as the worker gets no lease at all from the group of the work.

use std::collections::BTreeMap;

use crate::checker::evidence::{self, describe_work};
use crate::checker::findings::Findings;
use crate::checker::log::run_of;
use crate::checker::sessions::{self, Session};
use crate::checker::spans::{Spans, Timing, Wait};
use crate::checker::test_run::{MS, TestRun};
use crate::records::{TapEvent, Verdict, Work};

const WAIT_MAX_NS: u64 = 3_000 * MS;
/// A worker without a capacity drives at most this many runs.
const RUNS_MAX: u32 = 2_048;

struct WaitingWork<'a> {
    work: &'a Work,
    group: u32,
    takers: Takers<'a>,
    wait: Wait,
}

/// The sessions that may get some work.
#[derive(PartialEq)]
enum Takers<'a> {
    Driver(u64),
    Serving { needs: &'a str, except: &'a [u64] },
}

/// A session, and the times in which it did not have to take more work.
struct Candidate<'a> {
    session: &'a Session<'a>,
    without_contact: Spans,
    /// These include the times without contact.
    without_place: Spans,
    /// These include the times without a place.
    without_slot: Spans,
}

pub fn room(test: &TestRun<'_>) -> Verdict {
    if !test.log.is_complete() {
        return Verdict::NotExercised;
    }
    let processes = sessions::of_processes(test);
    let mut candidates = Vec::new();
    for process in &processes {
        candidates.extend(
            process
                .iter()
                .map(|session| Candidate::new(test, session, process)),
        );
    }
    let mut findings = Findings::default();
    for waiting in waiting_work(test) {
        check(test, &waiting, &candidates, &mut findings);
    }
    findings.verdict()
}

fn check(
    test: &TestRun<'_>,
    waiting: &WaitingWork<'_>,
    candidates: &[Candidate<'_>],
    findings: &mut Findings,
) {
    let Wait { from, until, .. } = waiting.wait;
    let mut is_judged = false;
    for candidate in candidates {
        let session = candidate.session;
        let was_there = session.attached_at <= until && from < session.lost_at(test);
        if !was_there || !waiting.suits(session) {
            continue;
        }
        let excuses = if waiting.needs_slot() {
            &candidate.without_slot
        } else {
            &candidate.without_place
        };
        if let Timing::Late { since } = test.judge(waiting.wait, excuses) {
            let headline = format!(
                "room: {} waited for {} ms, although {} had room and got nothing from group {} for more than {} ms from {} on",
                describe_work(waiting.work),
                (until - from) / MS,
                session.worker,
                waiting.group,
                WAIT_MAX_NS / MS,
                test.time(since)
            );
            return findings
                .violation(|| evidence::about_run(test, &headline, run_of(waiting.work)));
        }
        is_judged |= !candidate.without_contact.overlaps(from, until);
    }
    if is_judged {
        findings.checked();
    } else {
        findings.excused();
    }
}

impl WaitingWork<'_> {
    fn suits(&self, session: &Session<'_>) -> bool {
        session.group == self.group
            && match self.takers {
                Takers::Driver(driver) => session.id == driver,
                Takers::Serving { needs, except } => {
                    session.serves(needs) && !except.contains(&session.id)
                }
            }
    }

    fn needs_slot(&self) -> bool {
        !matches!(self.work, Work::Drive { .. }) && !matches!(self.takers, Takers::Driver(_))
    }
}

impl<'a> Candidate<'a> {
    fn new(test: &TestRun<'_>, session: &'a Session<'a>, process: &[Session<'_>]) -> Self {
        let without_contact = sessions::times_without_contact(test, session.worker);
        let mut spans = vec![(0, session.attached_at), (session.lost_at(test), u64::MAX)];
        spans.extend(without_contact.iter());
        spans.extend(session.leased_at.iter().map(|t| (*t, *t)));
        spans.extend(times_with_places(
            process,
            session.capacity.unwrap_or(RUNS_MAX),
        ));
        let without_place = spans.iter().copied().collect();
        // Each group can rely only on its part of the slots.
        let slots = session.slots / test.recorded.setup.partitions.max(1);
        spans.extend(times_with_places(process, slots.max(1)));
        Self {
            session,
            without_contact,
            without_place,
            without_slot: spans.into_iter().collect(),
        }
    }
}

/// The times in which a process used at least this many places.
fn times_with_places(process: &[Session<'_>], places: u32) -> Vec<(u64, u64)> {
    let loads = process.iter().flat_map(|session| &session.loads);
    let mut changes: Vec<u64> = loads.map(|(t, _)| *t).chain([u64::MAX]).collect();
    changes.sort_unstable();
    let used_at = |t| -> usize {
        process
            .iter()
            .map(|session| session.load_at(t).places)
            .sum()
    };
    let spans = changes.windows(2).map(|pair| (pair[0], pair[1]));
    spans
        .filter(|(from, _)| used_at(*from) >= places as usize)
        .collect()
}

/// All waits for a worker. One that never ends lasts until the test run is over.
fn waiting_work<'a>(test: &TestRun<'a>) -> Vec<WaitingWork<'a>> {
    let mut ended = Vec::new();
    let mut open: BTreeMap<&Work, WaitingWork<'a>> = BTreeMap::new();
    for entry in test.log.entries() {
        for (work, takers) in entry.record.events.iter().filter_map(takers_after) {
            if open.get(work).map(|waiting| &waiting.takers) == takers.as_ref() {
                continue;
            }
            if let Some(mut waiting) = open.remove(work) {
                waiting.wait.until = entry.applied_at;
                ended.push(waiting);
            }
            if let Some(takers) = takers {
                let wait = Wait {
                    from: entry.applied_at,
                    until: test.recorded.setup.phases[3],
                    limit_ns: WAIT_MAX_NS,
                };
                let group = entry.record.group;
                open.insert(
                    work,
                    WaitingWork {
                        work,
                        group,
                        takers,
                        wait,
                    },
                );
            }
        }
    }
    ended.extend(open.into_values());
    ended
}

/// The work whose wait an event changes, and for whom it waits then. Room is not enough for exclusive work.
fn takers_after(event: &TapEvent) -> Option<(&Work, Option<Takers<'_>>)> {
    match event {
        TapEvent::Ready {
            work,
            needs,
            exclusive,
            refused_by: except,
            ..
        } => Some((
            work,
            (!exclusive).then_some(Takers::Serving { needs, except }),
        )),
        TapEvent::WaitsForRoom { work, session } => Some((work, Some(Takers::Driver(*session)))),
        TapEvent::NotReady { work } | TapEvent::LeaseBegan { work, .. } => Some((work, None)),
        _ => None,
    }
}
