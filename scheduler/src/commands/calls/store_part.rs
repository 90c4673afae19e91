//! `StorePart`: stores a part of a payload that is too large for one command.
//!
//! The command of a client comes after its parts. Until then, nothing refers to them, and there may be no run. So they
//! are kept for a while all the same.

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    bounds,
    entry::StorePart,
    ids::{FeatureLevel, PayloadId, RunId},
    large_payload, levels,
    reply::{Rejected, Reply},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::{Millis, Timestamp},
    values::run::Run,
};

/// Much longer than a node takes to store a payload and to send the command that refers to it.
const EARLY_PARTS_KEPT_FOR: Millis = Millis::from_secs(600);

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &StorePart,
) -> Result<Reply, Fault> {
    let StorePart {
        run,
        payload,
        number,
        bytes,
        of_client,
    } = command;
    if !payload.is_allowed() || *number >= payload.parts() || bytes.len() > bounds::PART_BYTES {
        let size = payload.bytes;
        let why = format!("a payload of {size} bytes has no part {number} of this size");
        return Ok(Rejected::Invalid(why).into());
    }
    if !of_client && context.run(run)?.is_none() {
        return Ok(Reply::NothingToDo); // the command that follows comes too late as well
    }
    if let Some(before) = number.checked_sub(1)
        && context.part(run, *payload, before)?.is_none()
    {
        let why = format!("part {before} of a payload has to be stored before part {number}");
        return Ok(Rejected::Invalid(why).into());
    }
    if *of_client && *number == 0 {
        let key = Key::EarlyParts(context.steady_now, run.clone());
        context.put(key, Row::Mark);
    }
    context.put(Key::LargePayload(run.clone(), *payload), Row::Mark);
    let key = Key::Part(run.clone(), *payload, *number);
    context.put(key, Row::Bytes(bytes.clone()));
    Ok(Reply::Done)
}

/// Refuses a command that refers to a payload whose last part is not stored. Until the partition has large
/// payloads, nothing is a reference.
pub fn find_incomplete<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &RunId,
    payloads: impl IntoIterator<Item = PayloadId>,
) -> Result<Option<Rejected>, Fault> {
    if context.level < levels::LARGE_PAYLOADS {
        return Ok(None);
    }
    for payload in payloads {
        let last = payload.parts().saturating_sub(1);
        if context.part(run, payload, last)?.is_none() {
            return Ok(Some(Rejected::PayloadMissing(payload)));
        }
    }
    Ok(None)
}

/// Gives a run the parts of a large payload that another run has. Each run deletes its own parts, so that neither
/// has to know how long the other one exists.
pub fn copy<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    (from, to): (&RunId, &RunId),
    payload: &[u8],
) -> Result<(), Fault> {
    let Some(payload) = PayloadId::parse(payload) else {
        return Ok(());
    };
    if find_incomplete(context, to, [payload])?.is_none() {
        return Ok(()); // a child often returns what it got from its parent
    }
    context.put(Key::LargePayload(to.clone(), payload), Row::Mark);
    for number in 0..payload.parts() {
        if let Some(part) = context.part(from, payload, number)? {
            context.put(Key::Part(to.clone(), payload, number), Row::Bytes(part));
        }
    }
    Ok(())
}

/// Stores the parts of a payload that the core has built, if it needs any. Returns what a row has in its place.
pub fn store_whole<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    mut payload: Bytes,
) -> Bytes {
    let mut parts = Vec::new();
    large_payload::take(run, &mut payload, &mut parts);
    for part in parts {
        context.put(Key::LargePayload(run.clone(), part.payload), Row::Mark);
        context.put(
            Key::Part(part.run, part.payload, part.number),
            Row::Bytes(part.bytes),
        );
    }
    payload
}

/// Reserves the run for workers that can receive this payload.
pub fn require_protocol(run: &mut Run, payload: &[u8], level: FeatureLevel) {
    if level >= levels::LARGE_PAYLOADS && PayloadId::parse(payload).is_some() {
        run.journal.require(large_payload::PROTOCOL);
    }
}

/// The large payloads of a run, also those that nothing refers to.
pub fn payloads_of<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &RunId,
) -> Result<Vec<PayloadId>, Fault> {
    let mut payloads = Vec::new();
    let first = Key::LargePayload(run.clone(), PayloadId::default());
    context.scan(
        &KeyRange::starting_at(first, PrefixDepth::One),
        &mut |key, _| {
            let Key::LargePayload(_, payload) = key else {
                return false;
            };
            payloads.push(payload);
            true
        },
    )?;
    Ok(payloads)
}

pub fn delete<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId, payload: PayloadId) {
    for number in 0..payload.parts() {
        context.delete(Key::Part(run.clone(), payload, number));
    }
    context.delete(Key::LargePayload(run.clone(), payload));
}

/// Whether a client has stored parts for this run a short while ago, so that its command may still follow.
pub fn awaits_command<R: Rows>(context: &ApplyContext<'_, R>, run: &RunId) -> Result<bool, Fault> {
    let mut is_found = false;
    context.scan(&all_early_parts(), &mut |key, _| {
        is_found = matches!(&key, Key::EarlyParts(_, found) if found == run);
        !is_found
    })?;
    Ok(is_found)
}

/// Whether `delete_abandoned` has something to do at this time of the steady clock.
pub fn has_abandoned<R: ReadRows + ?Sized>(rows: &R, steady_now: Timestamp) -> Result<bool, Fault> {
    Ok(!early_parts(rows, steady_now, 1)?.is_empty())
}

/// Deletes payloads whose start has never come. Those of a run that did start are deleted with its data, or by a fold.
pub fn delete_abandoned<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<(), Fault> {
    let early = early_parts(context, context.steady_now, bounds::RUNS_PER_COMMAND_MAX)?;
    for (stored, run) in early {
        let is_open = context.run(&run)?.is_some();
        let finished = context.finished(&run)?;
        let has_data = is_open || finished.is_some_and(|run| !run.forgotten);
        if !has_data {
            for payload in payloads_of(context, &run)? {
                delete(context, &run, payload);
            }
        }
        context.delete(Key::EarlyParts(stored, run));
    }
    Ok(())
}

/// Deletes what clients have stored for commands that would be refused, because their run is deleted.
pub fn delete_early_parts<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
) -> Result<(), Fault> {
    for (stored, of) in early_parts(context, Timestamp(u64::MAX), usize::MAX)? {
        if of == *run {
            context.delete(Key::EarlyParts(stored, of));
        }
    }
    for payload in payloads_of(context, run)? {
        delete(context, run, payload);
    }
    Ok(())
}

fn all_early_parts() -> KeyRange {
    let first = Key::EarlyParts(Timestamp(0), RunId::from_stored(""));
    KeyRange::starting_at(first, PrefixDepth::Kind)
}

/// The runs whose parts came early, and long enough ago.
fn early_parts<R: ReadRows + ?Sized>(
    rows: &R,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<(Timestamp, RunId)>, Fault> {
    let mut found = Vec::new();
    rows.scan(&all_early_parts(), &mut |key, _| {
        let Key::EarlyParts(stored, run) = key else {
            return false;
        };
        let is_over = stored.after(EARLY_PARTS_KEPT_FOR) <= now;
        if is_over {
            found.push((stored, run));
        }
        is_over && found.len() < limit
    })?;
    Ok(found)
}
