//! Follows the outcome of a request from its receiver through the relay to the journal of its sender.

use holdfast_codec::wire::relay;
use holdfast_scheduler::{
    entry::{ClientCommand, RequestReply, SettleOutgoing},
    ids::{OperationNo, RequestId, RunId},
    reply::{Outcome, Rejected, Reply},
    rows::{Key, TypedRows},
    values::{outgoing::OutgoingRequest, request::RequestOutcome},
};

use super::{
    InvariantChecker, Milestone, Observation, Sent, Violation, is_awaited, leaves, require,
};
use crate::core_simulation::{accounts::NAMESPACE, invariants::ObservedRun};

impl InvariantChecker {
    /// This needs the runs as they were before the entry.
    pub(in super::super) fn check_settled(
        &mut self,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        self.note_exceptions(entry);
        let Some((ClientCommand::SettleOutgoing(settle), Reply::Done)) =
            entry.client_commands().next()
        else {
            return self.check_no_outcomes(entry);
        };
        let Some(sent) = self.outgoing.in_flight.remove(&settle.key) else {
            self.reached.push(Milestone::SettledAgain);
            return self.check_no_outcomes(entry);
        };
        let (request, reply) = (&sent.request, &settle.reply);
        require!(
            matches!(entry.rows.outgoing(settle.key), Ok(None)),
            "outgoing",
            "{request:?} is settled, but still has its row"
        );
        self.check_receiver(request, &without_hint(reply))?;
        if request.undo_attempt.is_some() {
            self.follow_undo(&sent, reply, entry);
            return self.check_no_outcomes(entry);
        }
        if matches!(code_of(reply), Some("TIMED_OUT" | "RUN_ENDED")) {
            self.follow_withdrawn(&sent, entry);
        }
        if sent.operation.is_none() && request.spec.send_after.is_some() {
            self.follow_undelivered(request, settle, entry)?;
        }
        self.check_sender(&sent, reply, entry)
    }

    /// A request that no function has received needs another ID, unless a second try continues it.
    fn follow_withdrawn(&mut self, sent: &Sent, entry: &Observation<'_>) {
        let (id, key) = (&sent.request.sender, sent.request.source.named);
        let is_restarted = self.open_runs.get(id).is_some_and(|run| {
            run.tries.is_second
                && sent
                    .operation
                    .is_none_or(|(generation, _)| generation != run.generation)
        });
        if is_restarted {
            self.allow_new_key(id, key);
        } else if sent.request.spec.this_try.number == 0 {
            self.spend_key_of_request(id, key, entry);
        }
    }

    /// An entity keeps exactly those of its sends that neither were handled nor are dead letters of their receivers.
    fn follow_undelivered(
        &mut self,
        request: &OutgoingRequest,
        settle: &SettleOutgoing,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let id = &request.sender;
        let is_lost = code_of(&settle.reply).is_some() && !settle.is_dead_letter;
        let is_kept =
            is_lost && self.runs.get(id).is_some_and(ObservedRun::is_entity) && entry.has_data(id);
        let letter = entry.undelivered_letter(id);
        require!(
            letter.map(|letter| &letter.input) == is_kept.then_some(&request.input),
            "dead letters",
            "{request:?} was settled with {:?}, and its sender keeps {letter:?}",
            settle.reply
        );
        Ok(())
    }

    fn note_exceptions(&mut self, entry: &Observation<'_>) {
        let outgoing = &mut self.outgoing;
        match entry.client_commands().next() {
            Some((ClientCommand::WithdrawRequest(call), Reply::Rejected(_)))
                if !entry.has_data(&call.run) =>
            {
                outgoing
                    .forgotten
                    .insert((call.run.clone(), call.id.clone()));
            }
            Some((
                ClientCommand::SendRequest(call),
                Reply::Rejected(Rejected::KeyReused { .. }),
            )) => {
                outgoing
                    .conflicting
                    .insert((call.run.clone(), call.id.clone()));
            }
            _ => {}
        }
        for write in entry.writes {
            if let (Key::Request(run, id), None) = (&write.key, &write.after) {
                outgoing.forgotten.insert((run.clone(), id.clone()));
            }
        }
    }

    /// The relay reports what the model of the receiver has, and only once this is final.
    fn check_receiver(
        &mut self,
        request: &OutgoingRequest,
        reply: &RequestReply,
    ) -> Result<(), Violation> {
        let call = (request.spec.run.clone(), id_of(request));
        let code = code_of(reply);
        if self.outgoing.forgotten.contains(&call)
            || (code == Some("REFUSED") && self.outgoing.conflicting.contains(&call))
        {
            return Ok(());
        }
        let (run, id) = &call;
        let known = self.inbox(run).known.get(id);
        let this_try = request.spec.this_try.number;
        if known.is_some_and(|known| {
            known
                .outcomes_since(this_try)
                .any(|outcome| is_reported_as(outcome, reply))
        }) {
            return Ok(());
        }
        let known = known.filter(|known| !known.may_be_sent_again() || this_try < known.try_number);
        if known.is_some_and(|known| known.earlier_refusals.contains(reply)) {
            return Ok(());
        }
        let Some(outcome) = known.and_then(|known| known.outcome.clone()) else {
            let description =
                format!("request {id} was settled with {reply:?}, but {run} may still handle it");
            return Err(Violation::new("outgoing", description));
        };
        require!(
            is_reported_as(&outcome, reply),
            "outgoing",
            "request {id} was settled with {reply:?}, but has the outcome {outcome:?} at {run}"
        );
        self.reached.push(match outcome {
            RequestOutcome::Replied(_) => Milestone::SentReplied,
            RequestOutcome::Refused { .. } => Milestone::SentRefused,
            RequestOutcome::Withdrawn | RequestOutcome::NotReceived(_) => Milestone::SentWithdrawn,
            RequestOutcome::Unanswered(_) | RequestOutcome::UnansweredAtFold => {
                Milestone::SentUnanswered
            }
        });
        Ok(())
    }

    fn follow_undo(&mut self, sent: &Sent, reply: &RequestReply, entry: &Observation<'_>) {
        let id = &sent.request.sender;
        if let Some((generation, number)) = sent.operation
            && !entry.is_terminated(id)
            && let Some(run) = self.run_mut(id, generation)
            && let Some(operation) = run.operations.get_mut(&number)
        {
            if code_of(reply).is_some() {
                operation.undo_attempts = 0;
                self.reached.push(Milestone::UndoRefused);
            } else {
                operation.needs_undo = false;
                let key = operation.key;
                self.spend_key(id, key, entry);
                self.reached.push(Milestone::RequestUndone);
            }
        }
    }

    /// The sender gets exactly this outcome. It may miss only the refusal of a request that it has given up.
    fn check_sender(
        &mut self,
        sent: &Sent,
        reply: &RequestReply,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let Some((generation, number)) = sent.operation else {
            return self.check_no_outcomes(entry);
        };
        let id = &sent.request.sender;
        let is_ending = self.open_runs.get(id).is_none_or(|run| run.is_ending());
        let run = self.run_mut(id, generation);
        let operation = run.and_then(|run| run.operations.get_mut(&number));
        let operation = operation.expect("the sender has this operation");
        let is_given_up = is_ending || operation.withdrawn_by.is_some();
        if let RequestReply::Value(value) = reply {
            operation.outputs.push(value.clone());
            operation.needs_undo = operation.has_undo();
            self.reached
                .extend(is_given_up.then_some(Milestone::RepliedAfterGivingUp));
        }
        let got = self.outcomes_of_requests(entry);
        let is_right = match (&got[..], reply) {
            ([], _) if entry.is_terminated(id) => true,
            ([], RequestReply::Refusal { .. }) if is_given_up => true,
            ([(run, operation, outcome)], _) if (*run, *operation) == (id, number) => match outcome
            {
                Outcome::Done(value) => *reply == RequestReply::Value(value.clone()),
                Outcome::Failed { code, .. } => code_of(reply) == Some(code),
                _ => is_given_up && code_of(reply).is_some(),
            },
            _ => false,
        };
        require!(
            is_right,
            "outgoing",
            "request {number} of run {id} was settled with {reply:?}, but the journals got {got:?}"
        );
        Ok(())
    }

    fn check_no_outcomes(&self, entry: &Observation<'_>) -> Result<(), Violation> {
        let got = self.outcomes_of_requests(entry);
        require!(
            got.is_empty(),
            "outgoing",
            "the outcomes {got:?} do not come from the receivers"
        );
        Ok(())
    }

    /// The outcomes that the entry has given to awaited requests.
    fn outcomes_of_requests<'a>(
        &self,
        entry: &'a Observation<'_>,
    ) -> Vec<(&'a RunId, OperationNo, &'a Outcome)> {
        let mut outcomes = Vec::new();
        for (id, generation, row) in entry.new_journal_rows() {
            let run = self.runs.get(id).filter(|run| run.generation == generation);
            for (number, outcome) in &row.outcomes {
                let step = run.and_then(|run| run.operations.get(number)?.step());
                if step.is_some_and(|step| is_awaited(step) && leaves(id, step)) {
                    outcomes.push((id, *number, outcome));
                }
            }
        }
        outcomes
    }
}

pub(super) fn id_of(request: &OutgoingRequest) -> RequestId {
    RequestId::from_stored(&relay::message(NAMESPACE, request).request_id)
}

fn is_reported_as(outcome: &RequestOutcome, reply: &RequestReply) -> bool {
    match outcome.clone() {
        RequestOutcome::Replied(value) => *reply == RequestReply::Value(value),
        RequestOutcome::Refused { code, message } => {
            *reply == RequestReply::Refusal { code, message }
        }
        RequestOutcome::Withdrawn | RequestOutcome::NotReceived(_) => {
            matches!(
                code_of(reply),
                Some("TIMED_OUT" | "RUN_ENDED" | "NOT_FOUND")
            )
        }
        RequestOutcome::Unanswered(_) | RequestOutcome::UnansweredAtFold => {
            code_of(reply) == Some("UNANSWERED")
        }
    }
}

/// Nodes add to the message of a dead letter.
fn without_hint(reply: &RequestReply) -> RequestReply {
    let mut reply = reply.clone();
    if let RequestReply::Refusal { message, .. } = &mut reply {
        *message = message.replace("; the request is kept as a dead letter", "");
    }
    reply
}

fn code_of(reply: &RequestReply) -> Option<&str> {
    match reply {
        RequestReply::Value(_) => None,
        RequestReply::Refusal { code, .. } => Some(code),
    }
}
