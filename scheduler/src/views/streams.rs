//! Reads the batches of a stream that come after a position.

use super::AnyRun;
use crate::{
    commands::steps::emit::batches_after,
    ids::{BatchPlace, Name, RunId, StreamPosition},
    rows::{Fault, Key, ReadRows, Row, TypedRows},
    values::streams::{Batch, Stream},
};

/// A page ends after the batch with which it has this size, or this many batches.
const PAGE_BYTES: usize = 256 * 1024;
const PAGE_BATCHES: usize = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamPage {
    pub batches: Vec<(StreamPosition, Batch)>,
    /// Where the next read continues.
    pub next: StreamPosition,
    /// Whether the stream has no further batch at the moment.
    pub is_up_to_date: bool,
    /// Whether it will never have one, because its generation has ended.
    pub has_ended: bool,
    /// Whether the read had no position, and the first batches of the stream are deleted.
    pub is_truncated: bool,
}

/// Batches that come after the position of a reader are deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gone;

/// Without a position, this reads the current generation from its oldest batch. The rows must be at least as new as the
/// position.
pub fn read_stream<R: ReadRows + ?Sized>(
    rows: &R,
    (id, run): (&RunId, &AnyRun),
    name: &Name,
    after: Option<StreamPosition>,
) -> Result<Result<StreamPage, Gone>, Fault> {
    let generation = after.map_or(run.generation(), |after| after.generation);
    let streams = rows.streams(id)?.unwrap_or_default();
    let stream = streams.get(generation, name);
    let deleted_up_to = stream.map_or(BatchPlace(0), |stream| stream.deleted_up_to);
    let place = after.map_or(deleted_up_to, |after| after.place);
    let has_no_data = matches!(run, AnyRun::Final(run) if run.forgotten);
    let is_forgotten = has_no_data || (stream.is_none() && generation <= streams.forgotten);
    // A restore can take a generation back.
    if place < deleted_up_to || is_forgotten || generation > run.generation() {
        return Ok(Err(Gone));
    }
    let batches = match stream.filter(|stream| place < stream.last) {
        Some(stream) => read_batches(rows, id, stream, place)?,
        None => Vec::new(),
    };
    let last = batches.last().map(|(position, _)| *position);
    let next = last.unwrap_or(StreamPosition { generation, place });
    let is_up_to_date = stream.is_none_or(|stream| next.place >= stream.last);
    let is_over = generation < run.generation() || matches!(run, AnyRun::Final(_));
    Ok(Ok(StreamPage {
        batches,
        next,
        is_up_to_date,
        has_ended: is_up_to_date && is_over,
        is_truncated: after.is_none() && deleted_up_to > BatchPlace(0),
    }))
}

fn read_batches<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    stream: &Stream,
    after: BatchPlace,
) -> Result<Vec<(StreamPosition, Batch)>, Fault> {
    let (mut batches, mut bytes) = (Vec::new(), 0);
    rows.scan(&batches_after(id, stream, after), &mut |key, row| {
        let (Key::Batch(_, generation, _, place), Row::Batch(batch)) = (key, row) else {
            return false;
        };
        bytes += batch.pieces.len();
        batches.push((StreamPosition { generation, place }, batch));
        place < stream.last && bytes < PAGE_BYTES && batches.len() < PAGE_BATCHES
    })?;
    Ok(batches)
}
