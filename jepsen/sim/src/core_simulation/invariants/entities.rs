//! The invariants of entities: a request changes the state once and wholly or not at all, and no money is made or lost.
//!
//! `entities` follows what drivers have committed. `money` does not look at commits, but only at what callers read.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{
        ClientCommand, Commit, EntityRepair, HandledRequest, Operation, OperationKind,
        RepairEntity, RequestReply, StateChange,
    },
    ids::{RequestId, RunId, Version},
    reply::{AdvanceOutcome, End, JournalRow, Outcome, Reply, Status},
    rows::{Key, Row},
    time::Timestamp,
    values::{
        dead_letter::DeadLetter,
        note::Note,
        outgoing::FailureOrigin,
        request::RequestOutcome,
        run::{FinishedRun, Run},
    },
};

use super::{
    super::{
        accounts,
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, Observation, ObservedRun,
};

/// One entity, through all of its generations.
#[derive(Debug, Default)]
pub(super) struct ObservedEntity {
    /// The whole state and its patches.
    state: Vec<Bytes>,
    /// The sum of all replies and corrections.
    booked_cents: i64,
    pub(super) in_progress: Option<RequestId>,
    /// Whether its handler has begun a step without an undo.
    has_lasting_step: bool,
    /// Whether a request or a child of that handler has failed for a mistake.
    has_met_mistake: bool,
    /// The requests for which a driver has had no handler. Only these may be overtaken.
    postponed: BTreeSet<RequestId>,
    /// Whether the last commit has deleted the state.
    is_closed: bool,
    last_commit: Timestamp,
}

impl Observation<'_> {
    /// The commit that a driver has sent for this operation of the journal. `None` for a refusal by the core.
    pub(super) fn sent_commit(&self, row: &JournalRow, operation: &Operation) -> Option<&Commit> {
        let ClientCommand::Advance(advance) = self.command_of(row)? else {
            return None;
        };
        let sent = advance.operations.last()?;
        match &sent.kind {
            OperationKind::Commit(commit) if sent.key == operation.key => Some(commit),
            _ => None,
        }
    }

    /// The entity that had completed, and has begun again for the retry of a dead letter.
    pub(super) fn entity_begun_by_retry(&self) -> Option<&Run> {
        let id = match self.client_commands().next()? {
            (ClientCommand::ChangeDeadLetters(change), _) => &change.run,
            (ClientCommand::SendRequest(repeat), Reply::Done) => &repeat.run,
            _ => return None,
        };
        let (mut had_completed, mut had_letter, mut begun) = (false, false, None);
        for write in self.writes {
            match (&write.key, &write.before, &write.after) {
                (Key::Finished(of), Some(Row::Finished(run)), None) if of == id => {
                    had_completed = run.end.status() == Status::Completed;
                }
                (Key::DeadLetter(of, _), Some(_), None) if of == id => had_letter = true,
                (Key::Run(of), None, Some(Row::Run(run))) if of == id => begun = Some(&**run),
                _ => {}
            }
        }
        begun.filter(|_| had_completed && had_letter)
    }

    /// The dead letter that the entry has stored for what this entity has sent.
    pub(super) fn undelivered_letter(&self, id: &RunId) -> Option<&DeadLetter> {
        self.writes
            .iter()
            .find_map(|write| match (&write.key, &write.after) {
                (Key::DeadLetter(run, _), Some(Row::DeadLetter(letter)))
                    if run == id && letter.outgoing.is_some() =>
                {
                    Some(&**letter)
                }
                _ => None,
            })
    }

    /// The repair that the entry has accepted, unless it is a repeat.
    pub(super) fn repair(&self) -> Option<&RepairEntity> {
        match self.client_commands().next()? {
            (ClientCommand::RepairEntity(repair), Reply::Changed(_)) if self.has_new_call() => {
                Some(repair)
            }
            _ => None,
        }
    }
}

/// Only a note shows that the request in progress is queued again.
pub(super) fn begins_request_again(row: &JournalRow) -> bool {
    matches!(row.note.as_deref(), Some(Note::RequestBeginsAgain { .. }))
}

impl ObservedRun {
    pub(super) fn is_entity(&self) -> bool {
        self.workflow.as_str() == accounts::WORKFLOW
    }
}

impl InvariantChecker {
    /// This needs the requests as they were before the entry.
    pub(super) fn check_entities(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        self.follow_correction(entry)?;
        for (id, _, row) in entry.new_journal_rows() {
            self.follow_passed_mistakes(id, row)?;
            for operation in &row.operations {
                match (&operation.kind, entry.sent_commit(row, operation)) {
                    (OperationKind::Handle(request), _) => {
                        self.check_next_requests(id, std::slice::from_ref(request))?;
                        self.entity(id).in_progress = Some(request.id.clone());
                        self.entity(id).has_lasting_step = false;
                        self.entity(id).has_met_mistake = false;
                    }
                    (OperationKind::Step(step), _)
                        if step.undo.is_none() && step.request.is_none() =>
                    {
                        self.entities
                            .entry(id.clone())
                            .and_modify(|entity| entity.has_lasting_step = true);
                    }
                    (OperationKind::Fail { code, .. }, _) if code == accounts::LATE_MISTAKE => {
                        require!(
                            !(self.entity(id).has_lasting_step && self.inbox(id).keeps_letters),
                            "dead letters",
                            "entity {id} refuses a request for a mistake after a step that stays done"
                        );
                    }
                    (OperationKind::Commit(stored), Some(sent)) => {
                        self.check_next_requests(id, &sent.requests)?;
                        self.follow_commit(id, sent, stored)?;
                    }
                    (OperationKind::Commit(stored), None) => {
                        self.follow_refusal(id, stored, entry)?;
                    }
                    _ => {}
                }
            }
        }
        self.count_outdated_commits(entry);
        self.book_replies(entry);
        for write in entry.writes {
            match (&write.key, &write.before, &write.after) {
                (_, None, Some(Row::Finished(run)))
                    if run.workflow.as_str() == accounts::WORKFLOW =>
                {
                    self.follow_end_of_entity(run)?;
                }
                (Key::Finished(id), ..) if entry.deletes_data_of(id) => {
                    self.entities
                        .entry(id.clone())
                        .and_modify(|entity| *entity = ObservedEntity::default());
                }
                _ => {}
            }
        }
        self.entities
            .iter()
            .try_for_each(|(id, entity)| entity.check_state(id, entry))
    }

    /// Only a handler that has met the mistake of another run begins again without an outcome.
    fn follow_passed_mistakes(&mut self, id: &RunId, row: &JournalRow) -> Result<(), Violation> {
        let Some(entity) = self.entities.get_mut(id) else {
            return Ok(());
        };
        entity.has_met_mistake |= row.outcomes.iter().any(|(_, outcome)| {
            matches!(
                outcome,
                Outcome::Failed {
                    origin: FailureOrigin::Mistake,
                    ..
                }
            )
        });
        if begins_request_again(row) {
            require!(
                entity.in_progress.take().is_some() && entity.has_met_mistake,
                "tries",
                "entity {id} begins a request again whose handler has met no mistake"
            );
            self.reached.push(Milestone::HandlerResumed);
        }
        Ok(())
    }

    fn entity(&mut self, id: &RunId) -> &mut ObservedEntity {
        self.entities.entry(id.clone()).or_default()
    }

    /// An entity handles only open requests, one at a time, and in the order of their arrival.
    fn check_next_requests(
        &mut self,
        id: &RunId,
        requests: &[HandledRequest],
    ) -> Result<(), Violation> {
        let before = self.open_runs.get(id).and_then(|run| run.entity.as_ref());
        let is_retrying = before.is_some_and(|entity| entity.is_retrying_letters());
        let inbox = self.inbox(id);
        let mut open = inbox.open_ids();
        open.retain(|open| !(is_retrying && inbox.waits_for_retries(open)));
        let mut open = open.into_iter();
        let entity = self.entity(id);
        for HandledRequest { id: request, .. } in requests {
            let oldest = open.find(|open| open == request || !entity.postponed.contains(open));
            let next = entity.in_progress.as_ref().or(oldest.as_ref());
            require!(
                next == Some(request),
                "entities",
                "entity {id} has handled request {request}, but its next one is {next:?}"
            );
        }
        Ok(())
    }

    /// The model of requests takes the outcomes from `stored`, and compares them with what callers read.
    fn follow_commit(
        &mut self,
        id: &RunId,
        sent: &Commit,
        stored: &Commit,
    ) -> Result<(), Violation> {
        let entity = self.entities.entry(id.clone()).or_default();
        for request in &sent.requests {
            let found = stored.requests.iter().find(|found| found.id == request.id);
            match (&request.reply, found.and_then(|found| found.reply.as_ref())) {
                (None, None) => {
                    entity.postponed.insert(request.id.clone());
                    self.reached.push(Milestone::RequestPostponed);
                }
                (None, Some(RequestReply::Refusal { code, .. })) if code == "NO_HANDLER" => {
                    self.reached.push(Milestone::NoHandler);
                }
                (sent, stored) => {
                    require!(
                        sent.as_ref() == stored,
                        "entities",
                        "request {} to {id} was committed with {stored:?} instead of {sent:?}",
                        request.id
                    );
                    entity.last_commit = self.now;
                }
            }
        }
        match &sent.state {
            None => {}
            Some(StateChange::Whole(state)) => entity.state = vec![state.clone()],
            Some(StateChange::Patch(patch)) => {
                entity.state.push(patch.clone());
                self.reached.push(Milestone::StatePatched);
            }
            Some(StateChange::Delete) => entity.state.clear(),
        }
        entity.is_closed = sent.state == Some(StateChange::Delete);
        if entity.in_progress.take().is_some() {
            self.reached.push(Milestone::HandlerCommitted);
        } else if stored.requests.len() > 1 {
            self.reached.push(Milestone::BatchCommitted);
        }
        Ok(())
    }

    /// The core itself only refuses requests: the one in progress, or the one that an operator names.
    fn follow_refusal(
        &mut self,
        id: &RunId,
        stored: &Commit,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let mut refused = self.entity(id).in_progress.take();
        if refused.is_some() {
            self.reached.push(Milestone::HandlerFailed);
        } else if let Some(EntityRepair::RefuseRequest(named)) =
            entry.repair().map(|repair| &repair.repair)
        {
            refused = Some(named.clone());
        }
        let is_refusal = matches!(
            &stored.requests[..],
            [HandledRequest { id, reply: Some(RequestReply::Refusal { .. }), .. }] if Some(id) == refused.as_ref()
        );
        require!(
            is_refusal,
            "entities",
            "entity {id} has {stored:?} instead of a refusal of {refused:?}"
        );
        Ok(())
    }

    fn follow_correction(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        if let Some(RepairEntity { run, repair, .. }) = entry.repair()
            && let EntityRepair::ReplaceState { state, .. } = repair
        {
            let entity = self.entity(run);
            require!(
                entity.in_progress.is_none(),
                "entities",
                "the state of {run} was replaced in the middle of a request"
            );
            entity.state = vec![state.clone()];
            entity.booked_cents += accounts::CORRECTION_CENTS;
            self.reached.push(Milestone::StateReplaced);
        }
        Ok(())
    }

    fn count_outdated_commits(&mut self, entry: &Observation<'_>) {
        if let Some((ClientCommand::Advance(advance), Reply::Advanced(reply))) =
            entry.client_commands().next()
            && matches!(
                advance.operations[..],
                [Operation {
                    kind: OperationKind::Commit(_),
                    ..
                }]
            )
            && reply.outcome == AdvanceOutcome::Superseded
            && advance.failure.is_none()
        {
            self.reached.push(Milestone::CommitOutdated);
        }
    }

    fn book_replies(&mut self, entry: &Observation<'_>) {
        for write in entry.writes {
            if let (Key::Request(id, _), Some(Row::Request(record))) = (&write.key, &write.after)
                && let Some(RequestOutcome::Replied(reply)) = &record.outcome
                && !matches!(&write.before, Some(Row::Request(before)) if before.outcome == record.outcome)
                && self.runs.get(id).is_some_and(ObservedRun::is_entity)
            {
                self.entity(id).booked_cents += accounts::cents(reply);
            }
        }
    }

    /// An entity ends only if it is terminated, a handler ends it, or it has been idle for long enough.
    fn follow_end_of_entity(&mut self, run: &FinishedRun) -> Result<(), Violation> {
        let (id, end) = (&run.id, &run.end);
        let has_requests = !self.inbox(id).open_ids().is_empty();
        let entity = self.entities.entry(id.clone()).or_default();
        let is_closed = std::mem::take(&mut entity.is_closed);
        entity.in_progress = None;
        let idle = run.ended.since(entity.last_commit.max(run.started));
        let is_idle = run.version == Version(2) && idle >= accounts::IDLE_TIMEOUT && !has_requests;
        self.reached.push(match end {
            End::Terminated { .. } => Milestone::EntityTerminated,
            End::Completed(_) if is_idle => {
                *entity = ObservedEntity::default();
                Milestone::EntityIdle
            }
            End::Completed(_) if is_closed => Milestone::EntityClosed,
            End::Completed(_) | End::Failed { .. } | End::Cancelled(_) | End::TimedOut(_) => {
                let description = format!("entity {id} ended without a cause as {end:?}");
                return Err(Violation::new("entities", description));
            }
        });
        Ok(())
    }

    /// An entity turns to its next request only after the undos of the last one. A commit keeps what its handler has awaited.
    pub(super) fn check_undos_of_entities(
        &mut self,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        for (id, generation, row) in entry.new_journal_rows() {
            if let Some(last) = row.operations.last()
                && entry.sent_commit(row, last).is_some()
                && let Some(run) = self.run_mut(id, generation)
            {
                for operation in run.operations.values_mut() {
                    operation.needs_undo &= operation.was_withdrawn(run.ending);
                }
            }
        }
        for id in self.entities.keys() {
            if self
                .open_runs
                .get(id)
                .is_some_and(|run| run.is_between_requests())
            {
                let mut operations = self.runs[id].operations.iter();
                let left = operations
                    .find_map(|(number, operation)| operation.needs_undo.then_some(number));
                require!(
                    left.is_none(),
                    "S23",
                    "entity {id} has ended its request, but {left:?} was not undone"
                );
            }
        }
        Ok(())
    }
}

impl ObservedEntity {
    fn check_state(&self, id: &RunId, entry: &Observation<'_>) -> Result<(), Violation> {
        let stored = accounts::stored_state(entry.rows, id);
        require!(
            stored == self.state,
            "entities",
            "entity {id} has the state {stored:?} instead of {:?}",
            self.state
        );
        let (balance, booked) = (accounts::balance(&stored), self.booked_cents);
        require!(
            balance == booked,
            "money",
            "account {id} has {balance} cents, but its replies and corrections add up to {booked}"
        );
        Ok(())
    }
}
