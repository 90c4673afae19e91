//! Derives from the outcomes of requests what the state of the entity has to be, what it has sent, and what is undone.

use std::collections::BTreeMap;

use super::*;

/// The state that an operator writes.
pub const REPLACED: &str = "replaced";
/// The reply of a handler that deletes the state.
pub const ENDED: &str = "ended";
/// What the histories have to reach.
pub const MILESTONES: [&str; 11] = [
    "deleted",
    "ended",
    "idle",
    "not received",
    "refused",
    "replaced",
    "replied",
    "restarted",
    "unanswered",
    "undone",
    "withdrawn",
];

#[derive(Default)]
pub struct Ledger {
    state: String,
    outcomes: BTreeMap<RequestId, Option<RequestOutcome>>,
    /// The steps and awaited requests of the request in progress that are done, and not undone.
    effects: BTreeSet<OperationNo>,
    in_progress: Option<RequestId>,
    /// The number of sends that have no outcome yet.
    sends: usize,
    /// Whether the last command may have deleted an entity that had ended.
    may_be_deleted: bool,
    /// Whether the last command may have ended an idle entity.
    may_be_idle: bool,
    pub reached: BTreeSet<&'static str>,
}

impl Ledger {
    /// Records what a command does apart from giving requests their outcomes.
    pub fn record(&mut self, before: &MemRows, command: &Command, reply: &Reply) {
        let run = before.run(&ada()).unwrap();
        (self.may_be_deleted, self.may_be_idle) = (false, false);
        match command {
            _ if matches!(reply, Reply::Rejected(_)) => {}
            Command::Leader(LeaderCommand::FireDue { .. }) => {
                self.may_be_idle = run.is_some_and(|run| {
                    run.is_between_requests() && run.open_requests.list.is_empty()
                });
            }
            Command::Leader(LeaderCommand::CollectExpiredRuns(_))
            | Command::Client(ClientCommand::ChangeRun(RunAction::Delete, _)) => {
                self.may_be_deleted = run.is_none();
            }
            Command::Client(ClientCommand::RestartRun(_)) => self.reach("restarted"),
            Command::Client(ClientCommand::RepairEntity(command)) => {
                if let EntityRepair::ReplaceState { .. } = command.repair {
                    self.state = REPLACED.to_owned();
                    self.reach("replaced");
                }
            }
            Command::Client(ClientCommand::SettleOutgoing(settled)) => {
                self.record_settled(before, settled);
            }
            Command::Client(ClientCommand::Advance(advance)) if advance.run == ada() => {
                let done = advance.results.iter().filter(|result| is_done(result));
                self.effects.extend(done.map(|result| result.operation));
            }
            Command::Client(ClientCommand::Report(report))
                if report.run == ada() && is_done(&report.result) =>
            {
                self.effects.remove(&report.result.operation);
                self.reach("undone");
            }
            _ => {}
        }
    }

    fn record_settled(&mut self, before: &MemRows, settled: &SettleOutgoing) {
        let Some(request) = before.outgoing(settled.key).unwrap() else {
            return;
        };
        self.sends -= usize::from(request.spec.send_after.is_some());
        let run = before.run(&ada()).unwrap();
        let awaited = run.and_then(|run| run.sent_requests().find(|(_, key)| *key == settled.key));
        if let (Some((operation, _)), RequestReply::Value(_)) = (awaited, &settled.reply) {
            if request.undo_attempt.is_some() {
                self.effects.remove(&operation);
            } else {
                self.effects.insert(operation);
            }
        }
    }

    fn reach(&mut self, milestone: &'static str) {
        self.reached.insert(milestone);
    }

    pub fn check(&mut self, story: &Story) {
        let ended = story.rows.finished(&ada()).unwrap();
        if self.may_be_deleted && ended.as_ref().is_none_or(|run| run.forgotten) {
            self.state.clear();
            self.outcomes.clear();
            self.reach("deleted");
        }
        // Only version 1 has an idle timeout.
        if self.may_be_idle && ended.is_some_and(|run| run.version == Version(1)) {
            self.state.clear();
            self.reach("idle");
        }
        self.check_outcomes(story);
        assert_eq!(stored_state(story), self.state);
        let outgoing = story.outgoing().into_iter();
        let sends = outgoing.filter(|(_, request)| request.spec.send_after.is_some());
        assert_eq!(sends.count(), self.sends, "each reply comes with one send");

        let run = story.rows.run(&ada()).unwrap();
        let number = run.and_then(|run| Some(run.request_in_progress()?.number));
        let input = number.and_then(|number| story.rows.open_request(&ada(), number).unwrap());
        self.in_progress = input.map(|input| input.id);
        if self.in_progress.is_none() {
            self.effects.clear();
        }
    }

    fn check_outcomes(&mut self, story: &Story) {
        let records = story.rows.iter().filter_map(|found| match found {
            (Key::Request(_, id), Row::Request(record)) => Some((id, record)),
            _ => None,
        });
        let mut records: Vec<_> = records.collect();
        records.sort_by_key(|(_, record)| record.number);
        for (id, record) in &records {
            let known = self.outcomes.insert((*id).clone(), record.outcome.clone());
            match (known.flatten(), &record.outcome) {
                (None, Some(outcome)) => self.add_outcome(id, outcome),
                // A request that was never received may be sent again, or withdrawn.
                (Some(RequestOutcome::NotReceived(_)), None | Some(RequestOutcome::Withdrawn)) => {}
                (known, outcome) => assert_eq!(known, *outcome, "{id} has a second outcome"),
            }
        }
        assert_eq!(records.len(), self.outcomes.len(), "a request is forgotten");
    }

    fn add_outcome(&mut self, id: &RequestId, outcome: &RequestOutcome) {
        let was_in_progress = self.in_progress.as_ref() == Some(id);
        self.sends += usize::from(matches!(outcome, RequestOutcome::Replied(_)));
        match outcome {
            RequestOutcome::Replied(reply) if reply == ENDED => {
                self.state.clear();
                self.reach("ended");
            }
            RequestOutcome::Replied(_) => {
                self.state += id.as_str();
                self.reach("replied");
            }
            RequestOutcome::Refused { .. } => {
                assert!(
                    !was_in_progress || self.effects.is_empty(),
                    "{id} is refused before its undos"
                );
                self.reach("refused");
            }
            RequestOutcome::Withdrawn if !was_in_progress => self.reach("withdrawn"),
            RequestOutcome::NotReceived(Status::Terminated) if !was_in_progress => {
                self.reach("not received");
            }
            RequestOutcome::Unanswered(Status::Terminated) if was_in_progress => {
                self.reach("unanswered");
            }
            wrong => panic!("{id} has the outcome {wrong:?}"),
        }
    }

    pub fn check_all_settled(&self) {
        assert!(
            self.outcomes.values().all(Option::is_some),
            "{:?}",
            self.outcomes
        );
    }
}

fn is_done(result: &StepResult) -> bool {
    matches!(result.outcome, AttemptOutcome::Done(_))
}
