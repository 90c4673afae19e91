//! Checks that runs count the batches of their streams, and keep no more than they may.

use std::collections::BTreeMap;

use super::requests::{has_data, rows_from};
use crate::{
    bounds,
    ids::{BatchPlace, Generation, Name, RunId},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row},
};

/// The batches that a stream has.
#[derive(Default)]
struct Found {
    batches: u32,
    bytes: u64,
    first: Option<BatchPlace>,
    last: Option<BatchPlace>,
}

pub(super) fn check<R: ReadRows + ?Sized>(
    rows: &R,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut by_stream = count_batches(rows)?;
    for (key, row) in rows_from(rows, Key::Streams(RunId::from_stored("")))? {
        let (Key::Streams(run), Row::Streams(streams)) = (key, row) else {
            continue;
        };
        if !has_data(rows, &run)? {
            violations.push(format!("run {run} has streams, but no data"));
        }
        if streams.batches() > bounds::BATCHES_PER_RUN_MAX
            || streams.bytes() > bounds::BATCH_BYTES_PER_RUN_MAX
        {
            violations.push(format!("the streams of run {run} are too large"));
        }
        for stream in &streams.list {
            let found = by_stream.remove(&(run.clone(), stream.generation, stream.name.clone()));
            let found = found.unwrap_or_default();
            let fits = (found.batches, found.bytes) == (stream.batches, stream.bytes)
                && found.first.is_none_or(|first| first > stream.deleted_up_to)
                && found.last.unwrap_or(stream.deleted_up_to) == stream.last;
            if !fits {
                let name = &stream.name;
                violations.push(format!("run {run} miscounts the batches of stream {name}"));
            }
        }
    }
    for (run, _, name) in by_stream.keys() {
        violations.push(format!("run {run} does not list its stream {name}"));
    }
    Ok(())
}

fn count_batches<R: ReadRows + ?Sized>(
    rows: &R,
) -> Result<BTreeMap<(RunId, Generation, Name), Found>, Fault> {
    let mut by_stream: BTreeMap<_, Found> = BTreeMap::new();
    let (run, name) = (RunId::from_stored(""), Name::from_stored(""));
    let first = Key::Batch(run, Generation(0), name, BatchPlace(0));
    let batches = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&batches, &mut |key, row| {
        let (Key::Batch(run, generation, name, place), Row::Batch(batch)) = (key, row) else {
            return false;
        };
        let found = by_stream.entry((run, generation, name)).or_default();
        found.batches += 1;
        found.bytes += batch.pieces.len() as u64;
        found.first.get_or_insert(place);
        found.last = Some(place);
        true
    })?;
    Ok(by_stream)
}
