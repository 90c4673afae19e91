//! `Withdraw`: closes operations that have lost a race, and keeps the signals and requests that they had received.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::Changes;
use crate::{
    apply_context::ApplyContext,
    commands::{
        requests::open_requests,
        runs::{children::withdraw_child, completed_children::reopen, ending::withdraw_step},
        steps::undos::undo_child,
        waits::signal::{put_back, serve_waits},
    },
    entry::{Operation, OperationKind, StepSpec, Warning, Withdrawal},
    ids::{Name, OperationNo, Ticket, Token},
    levels,
    reply::Outcome,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::run::{OpenKind, Run},
};

/// Asks workers to stop running steps and the items of maps, closes timers and waits, and cancels child
/// runs. The undo of a step stays pending, whether or not the step has stopped.
pub(super) fn withdraw<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    withdrawal: &Withdrawal,
    changes: &mut Changes,
) -> Result<(), Fault> {
    warn_of_unseen_replies(context, run, withdrawal, changes)?;
    for operation in &withdrawal.operations {
        if let Some(map) = run.map_mut(*operation) {
            map.withdraw();
            continue;
        }
        match run.open.get(operation).map(|open| &open.kind) {
            Some(OpenKind::Step(_)) if run.is_item(*operation) => {} // only whole maps are withdrawn
            Some(OpenKind::Step(_)) => withdraw_step(context, run, *operation)?,
            Some(OpenKind::Timer { .. }) => {
                run.open.remove(operation);
            }
            // Undos that have begun are finished.
            Some(OpenKind::Wait { .. } | OpenKind::Receive { .. } | OpenKind::UndoTo(_)) | None => {
            }
        }
        if let Some(undo) = run.undo_mut(*operation) {
            undo.withdrawn = true;
        }
        if run.children.has_undoable
            && let Some(child) = reopen(context, run, *operation)?
        {
            undo_child(context, child)?;
        }
    }
    for id in &withdrawal.children {
        // If the id was in use, the withdrawn operation has started no child, and the id may be that of another one.
        let child = context.run(id)?;
        let link = child.as_ref().and_then(|child| child.parent_run.as_ref());
        if link.is_some_and(|link| withdrawal.operations.contains(&link.operation)) {
            withdraw_child(context, run, id)?;
        }
    }
    let waits = withdrawal.waits.iter().copied();
    let (open, answered): (BTreeSet<OperationNo>, BTreeSet<OperationNo>) =
        waits.partition(|wait| is_open_wait(run, *wait));
    for wait in open {
        run.open.remove(&wait);
    }
    return_received(context, run, answered, changes)
}

/// A request can lose a race although its reply has arrived. `outgoing` reports the replies that come later.
fn warn_of_unseen_replies<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    withdrawal: &Withdrawal,
    changes: &Changes,
) -> Result<(), Fault> {
    // Waits and children are common losers, and must not cost a scan.
    let has_ended = |operation: &&OperationNo| {
        !run.open.contains_key(operation)
            && run.undo(**operation).is_none()
            && run.map(**operation).is_none()
    };
    let ended: BTreeSet<OperationNo> = withdrawal
        .operations
        .iter()
        .filter(has_ended)
        .copied()
        .collect();
    if ended.len() <= withdrawal.children.len()
        || context.level < levels::REPLIES_OF_LOSERS_REPORTED
    {
        return Ok(());
    }
    let (mut requests, mut warnings) = (BTreeMap::new(), Vec::new());
    let mut read = |operations: &[Operation], outcomes: &[(OperationNo, Outcome)]| {
        for operation in operations
            .iter()
            .filter(|operation| ended.contains(&operation.number))
        {
            if let OperationKind::Step(StepSpec {
                request: Some(request),
                ..
            }) = &operation.kind
            {
                let warning = Warning::of_unseen_reply(&request.run, &request.name);
                requests.insert(operation.number, warning);
            }
        }
        let replied = outcomes.iter().filter(|(_, outcome)| outcome.is_done());
        warnings.extend(replied.filter_map(|(operation, _)| requests.remove(operation)));
    };
    let first = Key::Journal(run.id.clone(), run.generation, run.first_replayed_row());
    context.scan(
        &KeyRange::starting_at(first, PrefixDepth::Two),
        &mut |_, row| {
            let Row::Journal(row) = row else { return false };
            read(&row.operations, &row.outcomes);
            true
        },
    )?;
    // A second try inherits a reply in the Advance that requests it.
    read(&changes.accepted_operations, &changes.undelivered_outcomes);
    run.add_warnings(&warnings);
    Ok(())
}

/// Closes all waits before the workflow function begins again. It has not read the signals and requests that
/// waits have received in the same Advance, so they stay for its next waits.
pub(super) fn close_waits<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    changes: &mut Changes,
) -> Result<(), Fault> {
    run.open.retain(|_, open| !open.kind.is_wait());
    let undelivered = changes.undelivered_outcomes.iter();
    let unread: BTreeSet<OperationNo> = undelivered.map(|(operation, _)| *operation).collect();
    return_received(context, run, unread, changes)?;
    open_requests::settle_at_fold(context, run)
}

fn is_open_wait(run: &Run, operation: OperationNo) -> bool {
    let open = run.open.get(&operation);
    open.is_some_and(|open| open.kind.is_wait())
}

/// Gives back the requests and the signals that these waits have received. Other open waits receive them at once.
fn return_received<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    waits: BTreeSet<OperationNo>,
    changes: &mut Changes,
) -> Result<(), Fault> {
    let (with_request, others): (BTreeSet<OperationNo>, BTreeSet<OperationNo>) = waits
        .into_iter()
        .partition(|wait| run.open_requests.put_back(*wait));
    if !with_request.is_empty() {
        let outcomes = &mut changes.undelivered_outcomes;
        outcomes.retain(|(operation, _)| !with_request.contains(operation));
        outcomes.extend(open_requests::serve_receives(context, run)?);
    }
    if !others.is_empty() {
        return_signals(context, run, others, changes)?;
    }
    Ok(())
}

/// Puts the signals that these waits have received back into the buffer, where other open waits receive
/// them at once.
fn return_signals<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    waits: BTreeSet<OperationNo>,
    changes: &mut Changes,
) -> Result<(), Fault> {
    let mut received = ReceivedSignals::of(waits);
    let first = Key::Journal(run.id.clone(), run.generation, run.journal.folded.first_row);
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    context.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        let was_buffered = row.signal_ticket != (0, 0);
        let arrival = if was_buffered {
            row.signal_ticket
        } else {
            row.position
        };
        received.add(&row.operations, &row.outcomes, |_| arrival);
        true
    })?;
    if let Some((_, earlier)) = changes.accepted_operations.split_last() {
        let arrival = |wait| changes.signal_tickets[&wait];
        received.add(earlier, &changes.undelivered_outcomes, arrival);
    }
    let is_received =
        |operation: &OperationNo| received.signals.iter().any(|(wait, ..)| wait == operation);
    changes
        .undelivered_outcomes
        .retain(|(operation, _)| !is_received(operation));

    let mut signals = Vec::new();
    for (_, signal, payload, arrival) in received.signals {
        if !is_answered(context, signal.token)? {
            signals.push((signal.name, payload, arrival));
        }
    }
    for (name, payload, arrival) in signals.iter().rev() {
        put_back(context, run, name, payload.clone(), *arrival)?;
    }
    for (name, ..) in &signals {
        for (wait, ticket, payload) in serve_waits(context, run, name)? {
            changes.signal_tickets.insert(wait, ticket);
            changes
                .undelivered_outcomes
                .push((wait, Outcome::Done(payload)));
        }
    }
    Ok(())
}

/// Whether a question was answered with its token. Such an answer is for no other wait.
fn is_answered<R: Rows>(
    context: &ApplyContext<'_, R>,
    token: Option<Token>,
) -> Result<bool, Fault> {
    let Some(token) = token else {
        return Ok(false);
    };
    let question = context.question(token)?;
    Ok(question.is_some_and(|question| question.answer.is_some()))
}

/// Finds the signals that some waits have received, in the order of their arrival.
struct ReceivedSignals {
    /// The waits whose signals are returned. An earlier `Withdraw` has returned those of all others.
    waits: BTreeSet<OperationNo>,
    expected: BTreeMap<OperationNo, ExpectedSignal>,
    signals: Vec<(OperationNo, ExpectedSignal, Bytes, Ticket)>,
}

#[derive(Clone)]
struct ExpectedSignal {
    name: Name,
    token: Option<Token>,
}

impl ReceivedSignals {
    fn of(waits: BTreeSet<OperationNo>) -> Self {
        Self {
            waits,
            expected: BTreeMap::new(),
            signals: Vec::new(),
        }
    }

    fn add(
        &mut self,
        operations: &[Operation],
        outcomes: &[(OperationNo, Outcome)],
        arrival: impl Fn(OperationNo) -> Ticket,
    ) {
        for operation in operations {
            if let OperationKind::Fold(_) = &operation.kind {
                // The workflow function had given up all earlier waits.
                self.expected.clear();
                self.signals.clear();
            }
            if let OperationKind::Withdraw(earlier) = &operation.kind {
                self.signals
                    .retain(|(wait, ..)| !earlier.waits.contains(wait));
                self.waits.retain(|wait| !earlier.waits.contains(wait));
            }
            if let OperationKind::Wait { signal, token, .. } = &operation.kind
                && self.waits.contains(&operation.number)
            {
                let (name, token) = (signal.clone(), *token);
                let expected = ExpectedSignal { name, token };
                self.expected.insert(operation.number, expected);
            }
        }
        for (operation, outcome) in outcomes {
            let Some(expected) = self.expected.get(operation) else {
                continue;
            };
            self.signals.retain(|(wait, ..)| wait != operation); // the workflow could not read it
            if let Outcome::Done(payload) = outcome {
                let signal = (
                    *operation,
                    expected.clone(),
                    payload.clone(),
                    arrival(*operation),
                );
                self.signals.push(signal);
            }
        }
    }
}
