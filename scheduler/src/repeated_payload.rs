//! Finds the first payload of a signal, an answer or a stated output that is sent again, perhaps with other bytes.
//!
//! Commands compare payloads byte by byte. Nodes know what JSON means. They send the first payload again if the new one
//! has the same meaning.

use bytes::Bytes;

use crate::{
    commands::{
        calls::idempotency::{self, CallIdentity},
        waits::received_signals,
    },
    entry::{CallKind, ClientCommand, CompleteStep, Signal, StatedOutcome},
    ids::{Digest, Generation, Name, PayloadId, RunId, Seq},
    large_payload,
    reply::Outcome,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    values::run::Question,
};

/// The first payload of a signal that was received before with other bytes. `None` if it is new, if
/// its bytes are the same, or if the payload is deleted.
pub fn of_signal<R: ReadRows + ?Sized>(rows: &R, signal: &Signal) -> Result<Option<Bytes>, Fault> {
    let stored = Signal {
        payload: large_payload::stored_form(&signal.payload),
        ..signal.clone()
    };
    let mut first = find_first(rows, &stored)?;
    if let Some(payload) = &mut first {
        large_payload::restore(rows, &signal.run, payload)?;
    }
    Ok(first)
}

/// As `of_signal`, but both payloads have the form in which rows store them.
fn find_first<R: ReadRows + ?Sized>(rows: &R, signal: &Signal) -> Result<Option<Bytes>, Fault> {
    let first = received_signals::first_digest(rows, signal)?;
    let Some(first) = first.filter(|first| *first != idempotency::digest(&[&signal.payload]))
    else {
        return Ok(None);
    };
    if let Some(payload) = find_buffered(rows, (&signal.run, &signal.name), first)? {
        return Ok(Some(payload));
    }
    let generation = match (rows.run(&signal.run)?, rows.finished(&signal.run)?) {
        (Some(run), _) => run.generation,
        (None, Some(run)) => run.generation,
        (None, None) => return Ok(None),
    };
    let is_first = |payload: &Bytes| idempotency::digest(&[payload]) == first;
    find_delivered(rows, (&signal.run, generation), is_first)
}

/// The output with which a person has settled a step first. `None` if the call is new, if it has the
/// same arguments, or if the output is deleted.
pub fn of_completed_step<R: ReadRows + ?Sized>(
    rows: &R,
    completion: &CompleteStep,
) -> Result<Option<Bytes>, Fault> {
    let run = &completion.run;
    let Some(earlier) = rows.call(run, &completion.request, CallKind::CompleteStep)? else {
        return Ok(None);
    };
    let mut stored = completion.clone();
    if let StatedOutcome::Done(output) = &mut stored.outcome {
        *output = large_payload::stored_form(output);
    }
    let is_repeat = |completion: CompleteStep| {
        let call = CallIdentity::of(&ClientCommand::CompleteStep(completion), run);
        call.is_repeat_of(&earlier)
    };
    if is_repeat(stored) {
        return Ok(None);
    }
    let is_first = |output: &Bytes| {
        is_repeat(CompleteStep {
            outcome: StatedOutcome::Done(output.clone()),
            ..completion.clone()
        })
    };
    find_whole(rows, (run, earlier.generation), is_first)
}

/// The payload of the answer to a question. `None` if it has none, or if the payload is deleted.
pub fn of_answer<R: ReadRows + ?Sized>(
    rows: &R,
    question: &Question,
) -> Result<Option<Bytes>, Fault> {
    match &question.answer {
        Some(answer) => {
            let is_first = |payload: &Bytes| idempotency::digest(&[payload]) == answer.digest;
            find_whole(rows, (&question.run, question.generation), is_first)
        }
        None => Ok(None),
    }
}

/// As `find_delivered`, but returns a large payload itself instead of its reference. `None` if a later generation of
/// the run has folded its journal: this deletes the parts that only earlier generations refer to.
fn find_whole<R: ReadRows + ?Sized>(
    rows: &R,
    (run, generation): (&RunId, Generation),
    is_first: impl Fn(&Bytes) -> bool,
) -> Result<Option<Bytes>, Fault> {
    let Some(mut first) = find_delivered(rows, (run, generation), is_first)? else {
        return Ok(None);
    };
    if let Some(large) = PayloadId::parse(&first)
        && rows.part(run, large, 0)?.is_none()
    {
        return Ok(None);
    }
    large_payload::restore(rows, run, &mut first)?;
    Ok(Some(first))
}

fn find_buffered<R: ReadRows + ?Sized>(
    rows: &R,
    (run, signal): (&RunId, &Name),
    digest: Digest,
) -> Result<Option<Bytes>, Fault> {
    let mut found = None;
    let first = Key::Signal(run.clone(), signal.clone(), (0, 0));
    let signals = KeyRange::starting_at(first, PrefixDepth::Two);
    rows.scan(&signals, &mut |_, row| {
        let Row::Signal(buffered) = row else {
            return false;
        };
        let is_first = idempotency::digest(&[&buffered.payload]) == digest;
        found = is_first.then_some(buffered.payload);
        !is_first
    })?;
    Ok(found)
}

/// Searches the journal of a run. Only a repeat with other bytes needs this, which is rare.
fn find_delivered<R: ReadRows + ?Sized>(
    rows: &R,
    (run, generation): (&RunId, Generation),
    is_first: impl Fn(&Bytes) -> bool,
) -> Result<Option<Bytes>, Fault> {
    let mut found = None;
    let first = Key::Journal(run.clone(), generation, Seq(0));
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    rows.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        let items = row.items.iter().flat_map(|items| &items.outcomes);
        let mut outcomes = row.outcomes.iter().chain(items);
        found = outcomes.find_map(|(_, outcome)| match outcome {
            Outcome::Done(payload) if is_first(payload) => Some(payload.clone()),
            _ => None,
        });
        found.is_none()
    })?;
    Ok(found)
}
