//! Reopens waits whose signal, answer or request the workflow cannot read, with the same token, question and deadline.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::{requests::open_requests, waits::signal::take_buffered},
    entry::{Advance, Operation, OperationKind},
    ids::{DeliveryNo, OperationNo, Protocol, Ticket, Token},
    journal::Delivery,
    levels,
    reply::Outcome,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        note::Note,
        run::{OpenKind, Question, Run},
        step::truncated,
        warning::Warning,
    },
};

/// From this protocol on, workers can replay a journal in which a wait has several outcomes.
const PROTOCOL: Protocol = Protocol(2);

pub fn reopen_waits<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
) -> Result<(), Fault> {
    if context.level < levels::WAITS_REOPEN {
        return Ok(());
    }
    for (operation, why) in &advance.unreadable {
        reopen_wait(context, run, *operation, why, advance)?;
    }
    Ok(())
}

fn reopen_wait<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: OperationNo,
    why: &str,
    advance: &Advance,
) -> Result<(), Fault> {
    // A replay reports the same wait again. By then it may be open or have another outcome.
    if run.open.contains_key(&number) {
        return Ok(());
    }
    let Some((mut operation, since)) = find_operation(context, run, number)? else {
        return Ok(());
    };
    if has_newer_outcome(context, run, number, advance.seen)? {
        return Ok(());
    }
    if let OperationKind::Receive { names, .. } = &mut operation.kind
        && let Some((_, in_code)) = advance.receives.iter().find(|(at, _)| *at == number)
        && context.level >= levels::RECEIVES_FOLLOW_CODE
    {
        names.clone_from(in_code);
    }
    let error = truncated(why);
    let (timeout, note) = match &operation.kind {
        OperationKind::Wait {
            signal, timeout, ..
        } => {
            run.add_warnings(&[Warning::of_unreadable_signal(signal, why)]);
            let signal = signal.clone();
            (*timeout, Note::UnreadableSignal { signal, error })
        }
        OperationKind::Receive { timeout, .. } => {
            open_requests::refuse_unreadable(context, run, number, why)?;
            (*timeout, Note::UnreadableRequest { error })
        }
        _ => return Ok(()),
    };
    run.journal.require(PROTOCOL);
    if let Some(token) = operation.token() {
        clear_answer(context, run, token)?;
    }
    let since = since.max(run.started); // a restart gives kept waits their whole timeout again
    let due = timeout.map(|timeout| since.after(timeout));
    let is_over = due.is_some_and(|due| due <= context.now);
    // A signal that came while the wait was closed counts, although its deadline may have passed since.
    let (received, signal_ticket) = take_waiting(context, run, &operation)?;
    let outcome = received.or(is_over.then_some(Outcome::TimedOut));
    if outcome.is_none()
        && let Some(mut wait) = OpenKind::wait(&operation.kind, since)
    {
        if let OpenKind::Wait {
            fallible: Some(_),
            last_heartbeat,
            ..
        } = &mut wait
        {
            *last_heartbeat = Some(context.now); // the side that has answered is alive
        }
        run.add_open_operation(number, operation.key, wait);
    }
    let delivery = Delivery {
        outcomes: outcome
            .map(|outcome| (number, outcome))
            .into_iter()
            .collect(),
        note: Some(note),
        signal_ticket,
        ..Delivery::default()
    };
    context.deliver(run, delivery);
    Ok(())
}

/// Takes the oldest signal or request that has arrived before this wait was open. A signal comes with its ticket.
pub fn take_waiting<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    wait: &Operation,
) -> Result<(Option<Outcome>, Option<Ticket>), Fault> {
    match &wait.kind {
        OperationKind::Wait { signal, .. } => {
            let (ticket, payload) = take_buffered(context, run, signal)?.unzip();
            Ok((payload.map(Outcome::Done), ticket))
        }
        OperationKind::Receive { names, .. } => {
            let request = open_requests::receive(context, run, wait.number, names)?;
            Ok((request, None))
        }
        _ => Ok((None, None)),
    }
}

/// Finds the operation of a wait in the journal, and the time at which it was recorded. `None` if the
/// workflow does not await it any more.
fn find_operation<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    number: OperationNo,
) -> Result<Option<(Operation, Timestamp)>, Fault> {
    let mut found = None;
    let first = Key::Journal(run.id.clone(), run.generation, run.journal.folded.first_row);
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    context.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        if let Some(operation) = row
            .operations
            .iter()
            .find(|operation| operation.number == number)
        {
            found = Some((operation.clone(), row.at));
        }
        let is_withdrawn = row
            .operations
            .iter()
            .any(|operation| match &operation.kind {
                OperationKind::Withdraw(withdrawal) => withdrawal.waits.contains(&number),
                _ => false,
            });
        if is_withdrawn {
            found = None;
        }
        !is_withdrawn
    })?;
    Ok(found)
}

/// Whether an operation has an outcome that the driver has not seen.
fn has_newer_outcome<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    operation: OperationNo,
    seen: DeliveryNo,
) -> Result<bool, Fault> {
    let Some(drive) = run.driver.lease else {
        return Ok(false);
    };
    let mut found = false;
    let first = Key::Journal(run.id.clone(), run.generation, drive.unseen_from);
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    context.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        let is_unseen = row.delivery.is_some_and(|number| number > seen);
        found = is_unseen && row.outcomes.iter().any(|(number, _)| *number == operation);
        !found
    })?;
    Ok(found)
}

/// Removes the answer that the workflow could not read, so that the token permits another one. If a restart has kept
/// the answer, the token still belongs to the earlier generation.
fn clear_answer<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    token: Token,
) -> Result<(), Fault> {
    let Some(question) = context.question(token)? else {
        return Ok(());
    };
    if let Some(answer) = &question.answer {
        run.recent.forget_answer(answer);
    }
    let question = Question {
        generation: run.generation,
        answer: None,
        ..Arc::unwrap_or_clone(question)
    };
    context.put(Key::Token(token), Row::Question(Arc::new(question)));
    Ok(())
}
