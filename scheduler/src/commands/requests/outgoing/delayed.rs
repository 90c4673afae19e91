//! The index with which the requests for later are found by their senders and their targets.

use crate::{
    apply_context::ApplyContext,
    levels,
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
    time::Millis,
    values::outgoing::{OutgoingKey, OutgoingRequest},
    views,
};

const INDEXED_PER_COMMAND: usize = 1_000;

fn keys_of<R: Rows>(
    context: &ApplyContext<'_, R>,
    key: OutgoingKey,
    request: &OutgoingRequest,
) -> Vec<Key> {
    if context.level < levels::DELAYED_REQUEST_INDEX || request.spec.send_after <= Some(Millis(0)) {
        return Vec::new();
    }
    [&request.sender, &request.spec.run]
        .map(|run| Key::Delayed(run.clone(), key))
        .into()
}

pub(super) fn add<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    key: OutgoingKey,
    request: &OutgoingRequest,
) {
    for key in keys_of(context, key, request) {
        context.put(key, Row::Mark);
    }
}

pub(super) fn remove<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    key: OutgoingKey,
    request: &OutgoingRequest,
) {
    for key in keys_of(context, key, request) {
        context.delete(key);
    }
}

/// Begins to add the requests that were sent below level `DELAYED_REQUEST_INDEX`.
pub fn begin_to_index<R: Rows>(rows: &mut R) -> Result<(), Fault> {
    let mut first = None;
    views::scan_outgoing(rows, OutgoingKey::default(), |key, _| {
        first = Some(key);
        false
    })?;
    if let Some(first) = first {
        rows.put(Key::UnindexedFrom, Row::UnindexedFrom(first));
    }
    Ok(())
}

/// Continues with them. Returns whether some are left.
pub fn index_next<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<bool, Fault> {
    let mut requests = Vec::new();
    context.with_savepoint(|context| {
        let Some(first) = context.unindexed_from()? else {
            return Ok(Reply::NothingToDo);
        };
        views::scan_outgoing(context, first, |key, request| {
            requests.push((key, request));
            requests.len() < INDEXED_PER_COMMAND
        })?;
        for (key, request) in &requests {
            add(context, *key, request);
        }
        if let Some((last, _)) = requests.get(INDEXED_PER_COMMAND - 1) {
            context.put(Key::UnindexedFrom, Row::UnindexedFrom(*last));
        } else {
            context.delete(Key::UnindexedFrom);
        }
        Ok(Reply::Done)
    })?;
    Ok(requests.len() == INDEXED_PER_COMMAND)
}
