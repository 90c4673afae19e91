//! `Signal`: delivers a message to the wait that expects it, or buffers it until there is one.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        calls::{run_status, store_part},
        runs::ending::store_or_finish,
        waits::received_signals::{self, SignalLookup},
    },
    entry::Signal,
    ids::{Name, OperationNo, PayloadId, RequestId, RunId, Ticket},
    journal::Delivery,
    levels,
    reply::{Outcome, Rejected, Reply},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::run::{BufferedSignal, OpenKind, Run},
};

/// A full buffer refuses signals, and never drops one.
pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, signal: &Signal) -> Result<Reply, Fault> {
    let bytes = signal.payload.len();
    if bytes > bounds::INLINE_PAYLOAD_BYTES_MAX {
        return Ok(Rejected::payload_too_large("the signal's payload", bytes).into());
    }
    match received_signals::look_up(context, signal)? {
        SignalLookup::New => {}
        SignalLookup::Repeat => return run_status::current(context, &signal.run),
        SignalLookup::Rejected(rejected) => return Ok(rejected.into()),
    }
    let Some(run) = context.run(&signal.run)? else {
        return run_status::not_open(context, &signal.run);
    };
    let wait = first_wait(&run, &signal.name);
    if wait.is_none()
        && let Some(rejected) = check_buffer(context, &run, &signal.payload)?
    {
        return Ok(rejected.into());
    }
    let large = PayloadId::parse(&signal.payload);
    if let Some(rejected) = store_part::find_incomplete(context, &signal.run, large)? {
        return Ok(rejected.into());
    }
    let mut run = Arc::unwrap_or_clone(run);
    store_part::require_protocol(&mut run, &signal.payload, context.level);
    if let Some(operation) = wait {
        run.open.remove(&operation);
        let outcome = Outcome::Done(signal.payload.clone());
        context.deliver(&mut run, Delivery::outcomes(vec![(operation, outcome)]));
    } else {
        buffer(context, &mut run, signal);
    }
    received_signals::remember(context, &mut run, signal)?;
    let status = run.status();
    store_or_finish(context, run)?;
    Ok(Reply::Changed(status))
}

/// Returns the wait that was opened first among those for this signal.
pub fn first_wait(run: &Run, name: &Name) -> Option<OperationNo> {
    run.open
        .iter()
        .find(|(_, open)| matches!(&open.kind, OpenKind::Wait { signal, .. } if signal == name))
        .map(|(operation, _)| *operation)
}

/// The buffer has only references to large payloads, so these have a maximum of their own.
fn check_buffer<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    payload: &Bytes,
) -> Result<Option<Rejected>, Fault> {
    let mut bytes = run.signals.buffered_bytes;
    let mut is_full = run.signals.buffered as usize >= bounds::SIGNALS_PER_RUN_MAX
        || bytes + payload.len() as u64 > bounds::SIGNAL_BYTES_PER_RUN_MAX as u64;
    if context.level >= levels::LARGE_PAYLOADS
        && let Some(large) = PayloadId::parse(payload)
    {
        let buffered = large_payloads(context, run)?;
        let buffered: u64 = buffered.iter().map(|large| u64::from(large.bytes)).sum();
        is_full |= buffered + u64::from(large.bytes) > bounds::LARGE_SIGNAL_BYTES_PER_RUN_MAX;
        bytes += buffered;
    }
    Ok(is_full.then(|| Rejected::SignalOverflow {
        run: run.id.clone(),
        signals: run.signals.buffered,
        bytes,
    }))
}

/// The large payloads of the signals that a run has not read.
pub fn large_payloads<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
) -> Result<Vec<PayloadId>, Fault> {
    let mut payloads = Vec::new();
    if run.signals.buffered == 0 {
        return Ok(payloads);
    }
    let first = Key::Signal(run.id.clone(), Name::from_stored(""), (0, 0));
    let signals = KeyRange::starting_at(first, PrefixDepth::One);
    context.scan(&signals, &mut |_, row| {
        let Row::Signal(signal) = row else {
            return false;
        };
        payloads.extend(PayloadId::parse(&signal.payload));
        true
    })?;
    Ok(payloads)
}

/// Keeps a signal until a wait takes it.
pub fn buffer<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run, signal: &Signal) {
    let ticket = context.next_ticket();
    run.signals.add_buffered(&signal.payload);
    let buffered = BufferedSignal {
        id: signal.id.clone(),
        payload: signal.payload.clone(),
    };
    let key = Key::Signal(signal.run.clone(), signal.name.clone(), ticket);
    context.put(key, Row::Signal(buffered));
}

/// Deletes the buffered signals of a run that ends. They were acknowledged, so the run gets warnings about them.
pub fn delete_unread<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    if run.signals.buffered == 0 {
        return Ok(());
    }
    let first = Key::Signal(run.id.clone(), Name::from_stored(""), (0, 0));
    let signals = KeyRange::starting_at(first, PrefixDepth::One);
    if context.level >= levels::UNREAD_SIGNAL_WARNINGS {
        let mut counts: BTreeMap<Name, u32> = BTreeMap::new();
        context.scan(&signals, &mut |key, _| {
            if let Key::Signal(_, name, _) = key {
                *counts.entry(name).or_default() += 1;
            }
            true
        })?;
        run.add_unread_signals(&counts);
    }
    context.delete_range(&signals)
}

/// Takes the oldest buffered signal of this name, and returns it with its place in the buffer.
pub fn take_buffered<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    name: &Name,
) -> Result<Option<(Ticket, Bytes)>, Fault> {
    if run.signals.buffered == 0 {
        return Ok(None);
    }
    let Some((ticket, payload)) = first_buffered(context, &run.id, name)? else {
        return Ok(None);
    };
    context.delete(Key::Signal(run.id.clone(), name.clone(), ticket));
    run.signals.remove_buffered(&payload);
    Ok(Some((ticket, payload)))
}

/// Keeps a signal that a wait had received before the workflow stopped to await it. It comes before
/// all others of its name, and before all that have arrived after it. A full buffer keeps it too.
pub fn put_back<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    name: &Name,
    payload: Bytes,
    arrival: Ticket,
) -> Result<(), Fault> {
    let first = first_buffered(context, &run.id, name)?;
    let mut ticket = if let Some((first, _)) = first {
        ticket_before(first)
    } else {
        context.next_ticket()
    };
    if context.level >= levels::ORDER_OF_ARRIVAL {
        ticket = ticket.min(arrival);
    }
    run.signals.add_buffered(&payload);
    let id = RequestId::from_stored("returned"); // its own id is remembered elsewhere
    let key = Key::Signal(run.id.clone(), name.clone(), ticket);
    context.put(key, Row::Signal(BufferedSignal { id, payload }));
    Ok(())
}

fn ticket_before((index, number): Ticket) -> Ticket {
    match number {
        0 => (index - 1, u32::MAX),
        _ => (index, number - 1),
    }
}

/// Lets open waits take buffered signals of this name. Returns each wait with what it has taken.
pub fn serve_waits<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    name: &Name,
) -> Result<Vec<(OperationNo, Ticket, Bytes)>, Fault> {
    let mut taken = Vec::new();
    while let Some(operation) = first_wait(run, name) {
        let Some((ticket, payload)) = take_buffered(context, run, name)? else {
            break;
        };
        run.open.remove(&operation);
        taken.push((operation, ticket, payload));
    }
    Ok(taken)
}

fn first_buffered<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &RunId,
    name: &Name,
) -> Result<Option<(Ticket, Bytes)>, Fault> {
    let mut first = None;
    let start = Key::Signal(run.clone(), name.clone(), (0, 0));
    let signals = KeyRange::starting_at(start, PrefixDepth::Two);
    context.scan(&signals, &mut |key, row| {
        if let (Key::Signal(_, _, ticket), Row::Signal(buffered)) = (key, row) {
            first = Some((ticket, buffered.payload));
        }
        false
    })?;
    Ok(first)
}
