//! The invariant of the requests that workflows send: exactly the accepted ones leave, and each gets its real outcome.

mod outcomes;

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::Peekable,
    sync::Arc,
};

use holdfast_scheduler::{
    effect::Effect,
    entry::{ClientCommand, LetterAction, Operation, OperationKind, StepSpec},
    ids::{Generation, OperationNo, RequestId, RunId, Ticket},
    reply::Outcome,
    rows::{Key, Row, TypedRows},
    values::{
        dead_letter::DeadLetter,
        outgoing::{OutgoingKey, OutgoingRequest},
    },
};

use super::{
    super::{
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
    keys::Call,
    leases::{check_order_of_undos, run_in},
};

type NewRow<'a> = (OutgoingKey, &'a Arc<OutgoingRequest>);

#[derive(Debug, Default)]
pub(super) struct ObservedOutgoing {
    in_flight: BTreeMap<OutgoingKey, Sent>,
    newest_ticket: Ticket,
    /// The requests whose outcome or withdrawal the receiver cannot remember, because it was deleted or did not exist.
    /// The guarantees make these two exceptions.
    forgotten: BTreeSet<(RunId, RequestId)>,
    /// The requests whose ID the receiver knows with another content.
    conflicting: BTreeSet<(RunId, RequestId)>,
}

#[derive(Debug)]
pub(super) struct Sent {
    /// What its row has to be.
    request: OutgoingRequest,
    /// The operation that waits for the outcome, or that the request undoes.
    operation: Option<(Generation, OperationNo)>,
}

impl Observation<'_> {
    /// The dead letters that a person retries, and that their entity had sent itself.
    fn letters_sent_again(&self) -> impl Iterator<Item = &DeadLetter> {
        let is_retry = matches!(
            self.client_commands().next(),
            Some((ClientCommand::ChangeDeadLetters(change), _)) if change.action == LetterAction::Retry
        );
        self.writes
            .iter()
            .filter_map(move |write| match (&write.before, &write.after) {
                (Some(Row::DeadLetter(letter)), None) if is_retry && letter.outgoing.is_some() => {
                    Some(&**letter)
                }
                _ => None,
            })
    }
}

impl InvariantChecker {
    /// Compares the new rows with the operations of the entry, and checks the keys of these operations.
    pub(super) fn check_outgoing(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        let (undos, rows): (Vec<_>, Vec<_>) = self
            .new_rows(entry)?
            .into_iter()
            .partition(|(_, request)| request.undo_attempt.is_some());
        let mut rows = rows.into_iter().peekable();
        for letter in entry.letters_sent_again() {
            self.check_letter_sent_again(letter, rows.next())?;
        }
        for (id, generation, row) in entry.new_journal_rows() {
            self.follow_outcomes_of_calls(id, generation, row);
            for operation in &row.operations {
                if let OperationKind::Handle(request) = &operation.kind {
                    self.tries
                        .begin_handler(id, generation, operation.number, &request.id);
                }
                if let OperationKind::Step(step) = &operation.kind {
                    let at_once = entry.outcome_at_once(id, row, operation.number);
                    self.check_step((id, generation), (operation, step), at_once, &mut rows)?;
                }
                let commit = entry.sent_commit(row, operation);
                for request in commit.iter().flat_map(|commit| &commit.requests) {
                    for (position, step) in request.sends.iter().enumerate() {
                        let sent = self.check_sent(id, step, rows.next())?;
                        let key = sent.request.source.clone();
                        let earlier = request.sends[..position].iter();
                        let count = earlier.filter(|earlier| earlier.step == step.step).count();
                        let call = Call::named(step)
                            .unwrap_or_else(|| Call::Send(request.id.clone(), count));
                        self.note_withdrawn_keys(id, &call, step);
                        self.check_key(id, step, call, &key)?;
                        self.reached.push(Milestone::HandlerSent);
                    }
                }
            }
        }
        let extra = rows.next();
        require!(
            extra.is_none(),
            "outgoing",
            "no accepted operation has sent {extra:?}"
        );
        for undo in undos {
            self.check_sent_undo(undo, entry)?;
        }
        self.check_in_flight(entry)
    }

    /// `at_once` is the outcome that the step has got together with its row in the journal.
    fn check_step<'a>(
        &mut self,
        (id, generation): (&RunId, Generation),
        (operation, step): (&Operation, &StepSpec),
        at_once: Option<&Outcome>,
        rows: &mut Peekable<impl Iterator<Item = NewRow<'a>>>,
    ) -> Result<(), Violation> {
        let number = operation.number;
        let is_sent_by_step = |(_, request): &NewRow<'_>| {
            is_of_step(request, id, step)
                && step
                    .inherited_key
                    .as_deref()
                    .is_none_or(|key| *key == request.source)
        };
        let taken = at_once.filter(|_| match &step.request {
            None => true,
            Some(_) if is_awaited(step) => leaves(id, step),
            Some(_) => !rows.peek().is_some_and(is_sent_by_step),
        });
        let key = if leaves(id, step) && taken.is_none() {
            let sent = self.check_sent(id, step, rows.next())?;
            sent.operation = is_awaited(step).then_some((generation, number));
            Some(sent.request.source.clone())
        } else {
            let run = self
                .open_runs
                .get(id)
                .filter(|run| run.generation == generation)
                .filter(|run| run.step(number).is_some() || run.undo(number).is_some());
            run.map(|run| run.key_source(number))
        };
        self.check_call((id, generation), (operation, step), key.as_ref(), taken)?;
        self.check_key_of_step(id, operation, step, key.as_ref())
    }

    /// The retry of a send that no run has taken is the next try of the same request.
    fn check_letter_sent_again(
        &mut self,
        letter: &DeadLetter,
        row: Option<NewRow<'_>>,
    ) -> Result<(), Violation> {
        let row = row.filter(|(_, request)| {
            letter.outgoing.as_ref().is_some_and(|first| {
                (&request.spec.run, &request.source, &request.input)
                    == (&first.spec.run, &first.source, &letter.input)
                    && request.spec.this_try.number > first.spec.this_try.number
            })
        });
        let Some((key, request)) = row else {
            return Err(Violation::new(
                "outgoing",
                format!("{letter:?} was not sent again"),
            ));
        };
        let sent = Sent {
            request: OutgoingRequest::clone(request),
            operation: None,
        };
        self.outgoing.in_flight.insert(key, sent);
        Ok(())
    }

    /// The rows that the entry has added, in the order in which they are delivered if they are due together.
    fn new_rows<'a>(&mut self, entry: &Observation<'a>) -> Result<Vec<NewRow<'a>>, Violation> {
        let mut rows = Vec::new();
        for write in entry.writes {
            if let (Key::Outgoing(key), Some(Row::Outgoing(request))) = (&write.key, &write.after) {
                require!(
                    entry.applied.effects.contains(&Effect::Outgoing(*key)),
                    "outgoing",
                    "the relay is not notified of {request:?}"
                );
                rows.extend(write.before.is_none().then_some((*key, request)));
            }
        }
        rows.sort_by_key(|(key, _)| key.ticket);
        for (key, request) in &rows {
            require!(
                key.ticket > self.outgoing.newest_ticket,
                "outgoing",
                "{request:?} overtakes an earlier request"
            );
            self.outgoing.newest_ticket = key.ticket;
        }
        Ok(rows)
    }

    fn check_sent(
        &mut self,
        sender: &RunId,
        step: &StepSpec,
        row: Option<NewRow<'_>>,
    ) -> Result<&mut Sent, Violation> {
        let Some((key, request)) = row.filter(|(_, request)| is_of_step(request, sender, step))
        else {
            let description = format!(
                "run {sender} has sent {:?} with {:?}, but the next row is {row:?}",
                step.request, step.input
            );
            return Err(Violation::new("outgoing", description));
        };
        let due = self.now.after(request.spec.send_after.unwrap_or_default());
        require!(
            key.due == due,
            "outgoing",
            "a request of {sender} is due at {} instead of {due}",
            key.due
        );
        self.reached
            .extend((due > self.now).then_some(Milestone::SentForLater));
        let request = OutgoingRequest {
            withdraw_at: step.timeout.map(|timeout| due.after(timeout)),
            ..OutgoingRequest::clone(request)
        };
        Ok(self.outgoing.in_flight.entry(key).or_insert(Sent {
            request,
            operation: None,
        }))
    }

    /// An undo goes to the same run with the same input, and only for a request that has a reply and is not undone.
    fn check_sent_undo(
        &mut self,
        (key, request): NewRow<'_>,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let id = &request.sender;
        let mut written = entry
            .writes
            .iter()
            .filter_map(|write| run_in(write.after.as_ref()));
        let waiting = written.find_map(|run| {
            let (number, _) = run.sent_requests().find(|(_, sent)| *sent == key)?;
            Some((run, number))
        });
        let (Some((run, number)), Some(observed)) = (waiting, self.runs.get_mut(id)) else {
            return Err(Violation::new(
                "outgoing",
                format!("no run waits for the undo {request:?}"),
            ));
        };
        check_order_of_undos(observed, run, number)?;
        let is_undone = |step: &StepSpec| {
            step.undo.as_ref() == Some(&request.spec.name)
                && step.input == request.input
                && step
                    .request
                    .as_ref()
                    .is_some_and(|spec| spec.run == request.spec.run)
        };
        let operation = observed.operations.get_mut(&number);
        let Some(operation) = operation.filter(|operation| {
            operation.needs_undo
                && operation.undo_attempts == 0
                && operation.step().is_some_and(is_undone)
        }) else {
            let description =
                format!("operation {number} of run {id} does not need the undo {request:?}");
            return Err(Violation::new("outgoing", description));
        };
        operation.undo_attempts = 1;
        let sent = Sent {
            request: OutgoingRequest {
                withdraw_at: None,
                ..OutgoingRequest::clone(request)
            },
            operation: Some((run.generation, number)),
        };
        self.outgoing.in_flight.insert(key, sent);
        Ok(())
    }

    /// A row stays until it is settled, and is withdrawn early exactly if its sender gives it up. Only a termination
    /// ends the sender before that.
    fn check_in_flight(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for (key, sent) in &mut self.outgoing.in_flight {
            let id = &sent.request.sender;
            if let Some((generation, number)) = sent.operation {
                let open = self
                    .open_runs
                    .get(id)
                    .filter(|run| run.generation == generation);
                let run = self.runs.get(id).filter(|run| run.generation == generation);
                let operation = run.and_then(|run| run.operations.get(&number));
                let is_given_up = open.is_none_or(|run| run.is_ending())
                    || operation.is_some_and(|operation| operation.withdrawn_by.is_some());
                if is_given_up && sent.request.undo_attempt.is_none() {
                    sent.request.withdraw_at = Some(key.due);
                }
                require!(
                    open.is_some_and(|run| !run.is_between_requests())
                        || run.is_none()
                        || entry.is_terminated(id),
                    "outgoing",
                    "run {id} has ended before the outcome of its request {number}"
                );
                if run.is_none() {
                    sent.operation = None; // the ID may get this generation again once it has expired
                }
            }
            let stored = entry.rows.outgoing(*key).ok().flatten();
            require!(
                stored.as_deref() == Some(&sent.request),
                "outgoing",
                "the row of {:?} is {stored:?}",
                sent.request
            );
        }
        Ok(())
    }
}

fn is_of_step(request: &OutgoingRequest, sender: &RunId, step: &StepSpec) -> bool {
    request.sender == *sender
        && Some(&request.spec) == step.request.as_ref()
        && request.input == step.input
}

fn is_awaited(step: &StepSpec) -> bool {
    step.request
        .as_ref()
        .is_some_and(|spec| spec.send_after.is_none())
}

/// Whether the step is a request that has to be delivered. A run cannot wait for one to itself.
fn leaves(sender: &RunId, step: &StepSpec) -> bool {
    step.request
        .as_ref()
        .is_some_and(|spec| spec.run != *sender || !is_awaited(step))
}
