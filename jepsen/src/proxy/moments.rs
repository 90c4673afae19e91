//! The moments of a run at which a process can be killed: right before and right after each commit.
//!
//! A moment is named after what the commit records. The number of the message would not do: after a run has lost a
//! worker, some of its messages are repeated.

use std::collections::BTreeMap;

use holdfast_proto::v1::{
    self, attempt_outcome, from_worker::Message as FromWorker, to_worker::Message as ToWorker,
};
use prost::Message;

/// Where a message goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// It requests a commit.
    ToNode,
    /// It tells a worker about a commit.
    ToWorker,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moment {
    direction: Direction,
    /// What the id of a child has after that of the run. Empty for the run itself.
    child: String,
    record: Record,
}

/// What a commit records. Entries are the numbers of operations in the workflow.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Record {
    /// The lease on a run in which nothing has happened yet.
    Start,
    /// The operations that the workflow requests, from this entry on.
    Request(u32),
    /// The lease on an attempt at a step, a probe or an undo.
    Lease(v1::Purpose, u32),
    /// The result of an attempt.
    Result {
        purpose: v1::Purpose,
        entry: u32,
        is_done: bool,
    },
    /// A value that an attempt saves, with its number.
    Save(u32, u32),
    /// What has come of an operation without its worker, such as a signal or a timer.
    Outcome(u32),
    /// An Advance with this number that has neither results nor operations.
    Advance(u32),
    /// A message of another protocol than that of the SDK. Such messages are only counted.
    Other(usize),
}

/// The moments that a run has come to.
#[derive(Debug, Default)]
pub(super) struct RunMoments {
    /// One for each message, unless it is a repeat.
    seen: Vec<Moment>,
    /// What workers have asked to record, by the fence of their lease. The replies do not repeat it.
    requests: BTreeMap<u64, Vec<Record>>,
    /// What leases are for, by their fence. Reports do not repeat it.
    purposes: BTreeMap<u64, v1::Purpose>,
    others: usize,
}

impl RunMoments {
    pub(super) fn seen(&self) -> &[Moment] {
        &self.seen
    }

    /// Whether a node has not answered the request of a worker yet.
    pub(super) fn awaits_reply(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Adds a message that has the id of the run. Returns its moments: a message can record several things, which are
    /// recorded one after the other in another run.
    pub(super) fn add(&mut self, run: &str, direction: Direction, message: &[u8]) -> Vec<Moment> {
        let (subject, records) = self.read(direction, message).unwrap_or_else(|| {
            self.others += 1;
            (run.to_owned(), vec![Record::Other(self.others)])
        });
        // The id of a child begins with that of its parent.
        let Some(child) = subject.strip_prefix(run) else {
            return Vec::new();
        };
        let moment_of = |record| Moment {
            direction,
            child: child.to_owned(),
            record,
        };
        let moments: Vec<Moment> = records.into_iter().map(moment_of).collect();
        let new = moments.iter().find(|moment| !self.seen.contains(moment));
        self.seen.extend(new.cloned());
        moments
    }

    /// Returns the run that a message of a work stream is about, and what its commit records. `None`: it is another
    /// message.
    fn read(&mut self, direction: Direction, message: &[u8]) -> Option<(String, Vec<Record>)> {
        Some(match direction {
            Direction::ToNode => {
                let message = v1::FromWorker::decode(message).ok()?.message?;
                self.read_request(message)
            }
            Direction::ToWorker => {
                let message = v1::ToWorker::decode(message).ok()?.message?;
                self.read_reply(message)
            }
        })
    }

    fn read_request(&mut self, message: FromWorker) -> (String, Vec<Record>) {
        let (run, fence, records) = match message {
            FromWorker::Advance(advance) => {
                let records = records_of(&advance);
                (advance.run, advance.fence, records)
            }
            FromWorker::Report(report) => {
                let purpose = self.purposes.get(&report.fence).copied();
                let purpose = purpose.unwrap_or(v1::Purpose::Step);
                let result = result_of(purpose, report.entry, report.outcome.as_ref());
                (report.run, report.fence, vec![result])
            }
            FromWorker::Save(save) => {
                let record = Record::Save(save.entry, save.number);
                (save.run, save.fence, vec![record])
            }
            _ => return (String::new(), Vec::new()), // it moves no run forward
        };
        self.requests.insert(fence, records.clone());
        (run, records)
    }

    fn read_reply(&mut self, message: ToWorker) -> (String, Vec<Record>) {
        match message {
            ToWorker::Drive(drive) => {
                let mut records = news_of(&drive.rows, &drive.grants);
                if records.is_empty() {
                    records.push(Record::Start);
                }
                (drive.run, records)
            }
            ToWorker::News(news) => {
                let records = news_of(&news.deliveries, &news.grants);
                (news.run, records)
            }
            ToWorker::Execute(execute) => {
                let purpose = execute.purpose();
                self.purposes.insert(execute.fence, purpose);
                (execute.run, vec![Record::Lease(purpose, execute.entry)])
            }
            ToWorker::Advanced(reply) => {
                let mut records = self.take_request(reply.fence);
                records.extend(news_of(&reply.deliveries, &reply.grants));
                (reply.run, records)
            }
            ToWorker::Reported(reply) => (reply.run, self.take_request(reply.fence)),
            ToWorker::Saved(reply) => (reply.run, self.take_request(reply.fence)),
            _ => (String::new(), Vec::new()), // it is about no commit
        }
    }

    fn take_request(&mut self, fence: u64) -> Vec<Record> {
        self.requests.remove(&fence).unwrap_or_default()
    }
}

fn records_of(advance: &v1::Advance) -> Vec<Record> {
    let results = advance.results.iter();
    let results =
        results.map(|result| result_of(v1::Purpose::Step, result.entry, result.outcome.as_ref()));
    let request = advance.intents.first();
    let request = request.map(|intent| Record::Request(intent.entry));
    let mut records: Vec<Record> = results.chain(request).collect();
    if records.is_empty() {
        records.push(Record::Advance(advance.number));
    }
    records
}

fn result_of(purpose: v1::Purpose, entry: u32, outcome: Option<&v1::AttemptOutcome>) -> Record {
    let kind = outcome.and_then(|outcome| outcome.kind.as_ref());
    Record::Result {
        purpose,
        entry,
        is_done: matches!(kind, Some(attempt_outcome::Kind::Done(_))),
    }
}

/// What a worker learns about a run: the last outcome in its journal, and leases on steps.
fn news_of(rows: &[v1::JournalRow], grants: &[v1::Grant]) -> Vec<Record> {
    let outcome = rows.iter().rev().find_map(|row| row.outcomes.last());
    let outcome = outcome.map(|outcome| Record::Outcome(outcome.entry));
    let leases = grants.iter();
    let leases = leases.map(|grant| Record::Lease(v1::Purpose::Step, grant.entry));
    outcome.into_iter().chain(leases).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: &str = "run-7";

    fn to_node(message: FromWorker) -> (Direction, Vec<u8>) {
        let message = Some(message);
        let bytes = v1::FromWorker { message }.encode_to_vec();
        (Direction::ToNode, bytes)
    }

    fn to_worker(message: ToWorker) -> (Direction, Vec<u8>) {
        let message = Some(message);
        let bytes = v1::ToWorker { message }.encode_to_vec();
        (Direction::ToWorker, bytes)
    }

    /// Gives the run to a worker.
    fn drive(fence: u64) -> (Direction, Vec<u8>) {
        to_worker(ToWorker::Drive(v1::Drive {
            run: RUN.to_owned(),
            fence,
            ..Default::default()
        }))
    }

    /// Requests the operation with this number, and has the results of these steps.
    fn advance(fence: u64, entry: u32, done: &[u32]) -> (Direction, Vec<u8>) {
        let result_of = |entry: &u32| v1::StepResult {
            entry: *entry,
            outcome: Some(v1::AttemptOutcome {
                kind: Some(attempt_outcome::Kind::Done("7".into())),
                traceback: String::new(),
                read_key: false,
            }),
            ..Default::default()
        };
        to_node(FromWorker::Advance(v1::Advance {
            run: RUN.to_owned(),
            fence,
            results: done.iter().map(result_of).collect(),
            intents: vec![v1::Intent {
                entry,
                ..Default::default()
            }],
            ..Default::default()
        }))
    }

    fn advanced(fence: u64) -> (Direction, Vec<u8>) {
        to_worker(ToWorker::Advanced(v1::Advanced {
            run: RUN.to_owned(),
            fence,
            ..Default::default()
        }))
    }

    fn report(run: &str, fence: u64) -> (Direction, Vec<u8>) {
        to_node(FromWorker::Report(v1::Report {
            run: run.to_owned(),
            fence,
            ..Default::default()
        }))
    }

    /// The moments of each of these messages.
    fn moments_of(messages: &[(Direction, Vec<u8>)]) -> Vec<Vec<Moment>> {
        let mut run = RunMoments::default();
        let messages = messages.iter();
        let moments = messages.map(|(direction, message)| run.add(RUN, *direction, message));
        moments.collect()
    }

    #[test]
    fn a_run_that_has_lost_its_worker_comes_to_the_same_moments() {
        let undisturbed = [
            drive(1),
            advance(1, 0, &[]),
            advanced(1),
            advance(1, 1, &[0]),
            advanced(1),
        ];
        let mut run = RunMoments::default();
        for (direction, message) in &undisturbed {
            run.add(RUN, *direction, message);
        }
        assert!(!run.awaits_reply());
        let planned = run.seen();
        assert_eq!(planned.len(), undisturbed.len());

        let disturbed = moments_of(&[
            drive(1),
            advance(1, 0, &[]),
            drive(2),
            advance(2, 0, &[]),
            advanced(2),
            advance(2, 1, &[0]),
            advanced(2),
        ]);
        let first = |moment| {
            disturbed
                .iter()
                .position(|moments| moments.contains(moment))
        };
        let found: Vec<Option<usize>> = planned.iter().map(first).collect();
        assert_eq!(found, [Some(0), Some(1), Some(4), Some(5), Some(6)]);
    }

    #[test]
    fn a_commit_with_the_results_of_two_steps_is_a_moment_of_each_of_them() {
        let apart = moments_of(&[advance(1, 2, &[0]), advance(1, 2, &[1])]);
        let together = moments_of(&[advance(1, 2, &[0, 1])]);
        for moments in &apart {
            assert!(together[0].contains(&moments[0]));
        }
    }

    #[test]
    fn steps_undos_and_children_have_moments_of_their_own() {
        let undo = to_worker(ToWorker::Execute(v1::Execute {
            run: RUN.to_owned(),
            fence: 2,
            purpose: v1::Purpose::Undo.into(),
            ..Default::default()
        }));
        let moments = moments_of(&[
            report(RUN, 1),
            undo,
            report(RUN, 2),
            report("run-7~child", 3),
        ]);
        assert_ne!(moments[0], moments[2]);
        assert_ne!(moments[0], moments[3]);
    }

    #[test]
    fn messages_of_other_protocols_are_counted() {
        let request = (Direction::ToNode, b"POST run-7/0/9".to_vec());
        let moments = moments_of(&[request.clone(), request]);
        assert_ne!(moments[0], moments[1]);
    }
}
