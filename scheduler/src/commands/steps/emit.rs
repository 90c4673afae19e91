//! `Emit`: adds a batch to a stream of a run, and deletes the oldest batches if the run has too many.
//!
//! The row of the run is not written. Batches survive folds, and go with the data of their run.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::steps::{attempt_outcome::work_under_fence, late_report::work_that_may_report},
    effect::Effect,
    entry::{Emit, Work},
    ids::{BatchPlace, Generation, Name, RunId},
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{
        run::{FinishedRun, Run},
        streams::{Batch, Stream, Streams, Writer},
        warning::Warning,
    },
};

/// How many batches of outdated generations a new batch deletes. More than one, so that their number falls.
const OUTDATED_MAX: usize = 8;

pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, emit: &Emit) -> Result<Reply, Fault> {
    if context.level < levels::REQUESTS_AND_STREAMS {
        return Ok(Rejected::needs_requests_and_streams().into());
    }
    if emit.pieces.len() > bounds::INLINE_PAYLOAD_BYTES_MAX {
        return Ok(Rejected::payload_too_large("a batch of a stream", emit.pieces.len()).into());
    }
    let (operation, fence) = (emit.operation, emit.fence);
    let run = context.run(&emit.run)?;
    let work = run.as_ref();
    let work = work.and_then(|run| work_under_fence(run, operation, fence));
    // The result of an attempt must not count without its last pieces.
    let late = run
        .as_ref()
        .filter(|_| context.level >= levels::LATE_BATCHES);
    let work = work.or_else(|| work_that_may_report(context, late?, operation, fence));
    let (Some(run), Some(work)) = (run, work) else {
        return Ok(Rejected::StaleFence(fence).into());
    };
    let mut streams = streams_of(context, &run)?;
    if !streams.accepts(run.generation, &emit.stream) {
        return Ok(too_many_streams().into());
    }
    let writer = Writer {
        operation,
        is_undo: matches!(work, Work::Undo(..)),
        stream: emit.stream.clone(),
        fence,
        number: emit.number,
    };
    let last = streams.writers.iter().find(|last| last.is_same(&writer));
    if last.is_some_and(|last| last.fence == fence && last.number >= emit.number) {
        return Ok(Reply::Done);
    }
    let batch = Batch {
        at: context.now,
        operation: Some(operation),
        step: name_of(&run, &writer).cloned(),
        is_retry: last.is_some_and(|last| last.fence != fence),
        pieces: emit.pieces.clone(),
    };
    let stays = |other: &Writer| !other.is_same(&writer) && name_of(&run, other).is_some();
    streams.writers.retain(stays);
    streams.writers.push(writer);
    append(context, &run, streams, &emit.stream, batch)?;
    context.emit(Effect::Progressed { work, fence });
    Ok(Reply::Done)
}

/// Adds a batch of the workflow function. The run gets a warning if it has no room for another stream.
pub fn from_function<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    stream: &Name,
    pieces: &Bytes,
) -> Result<(), Fault> {
    let streams = streams_of(context, run)?;
    if !streams.accepts(run.generation, stream) {
        run.add_warnings(&[Warning::too_many_streams(stream)]);
        return Ok(());
    }
    let batch = Batch {
        at: context.now,
        operation: None,
        step: None,
        is_retry: false,
        pieces: pieces.clone(),
    };
    append(context, run, streams, stream, batch)
}

fn streams_of<R: Rows>(context: &ApplyContext<'_, R>, run: &Run) -> Result<Streams, Fault> {
    let mut streams = Arc::unwrap_or_clone(context.streams(&run.id)?.unwrap_or_default());
    streams.begin_generation(run.generation);
    Ok(streams)
}

fn too_many_streams() -> Rejected {
    let max = bounds::STREAMS_PER_RUN_MAX as u64;
    Rejected::TooLarge {
        what: "streams of the run".to_owned(),
        size: max + 1,
        max,
        advice: "use one stream for several steps, whose batches name their step".to_owned(),
    }
}

/// The name of the step or undo. `None` if it is not open any more.
fn name_of<'a>(run: &'a Run, writer: &Writer) -> Option<&'a Name> {
    if writer.is_undo {
        run.undo(writer.operation).map(|undo| &undo.undo)
    } else {
        run.step(writer.operation).map(|step| &step.step)
    }
}

fn append<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    mut streams: Streams,
    name: &Name,
    batch: Batch,
) -> Result<(), Fault> {
    let (id, generation, place) = (&run.id, run.generation, context.next_place());
    streams.add(generation, name, place, batch.pieces.len());
    let key = Key::Batch(id.clone(), generation, name.clone(), place);
    context.put(key, Row::Batch(batch));
    for _ in 0..OUTDATED_MAX {
        if !streams.has_outdated(generation) {
            break;
        }
        delete_oldest(context, id, &mut streams.list[0])?;
        streams.forget_empty(generation);
    }
    while let Some(index) = streams.overflowing(generation) {
        delete_oldest(context, id, &mut streams.list[index])?;
        streams.forget_empty(generation);
    }
    context.put(Key::Streams(id.clone()), Row::Streams(Arc::new(streams)));
    context.emit(Effect::Emitted(id.clone()));
    Ok(())
}

/// The scan begins after the batches that were deleted before, so that it does not pass their rows.
fn delete_oldest<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    stream: &mut Stream,
) -> Result<(), Fault> {
    let mut oldest = None;
    let batches = batches_after(run, stream, stream.deleted_up_to);
    context.scan(&batches, &mut |key, row| {
        oldest = Some((key, row));
        false
    })?;
    let Some((key @ Key::Batch(.., place), Row::Batch(batch))) = oldest else {
        let name = &stream.name;
        return Err(Fault(format!("stream {name} of run {run} lacks a batch")));
    };
    stream.batches -= 1;
    stream.bytes -= batch.pieces.len() as u64;
    stream.deleted_up_to = place;
    context.delete(key);
    Ok(())
}

/// The range goes on with other streams of the generation, so a scan has to stop at `Stream::last`.
pub fn batches_after(run: &RunId, stream: &Stream, place: BatchPlace) -> KeyRange {
    let key = Key::Batch(run.clone(), stream.generation, stream.name.clone(), place);
    KeyRange::after(key, PrefixDepth::Two)
}

/// The number of rows that the streams of a run have.
pub fn rows_of<R: ReadRows>(rows: &R, run: &RunId) -> Result<u64, Fault> {
    let streams = rows.streams(run)?;
    Ok(streams.map_or(0, |streams| streams.batches().into()))
}

/// Lets readers of a generation whose data is deleted learn this after the next generation has begun.
pub fn remember_as_deleted<R: Rows>(context: &mut ApplyContext<'_, R>, run: &FinishedRun) {
    if run.forgotten && context.level >= levels::REQUESTS_AND_STREAMS {
        let streams = Streams {
            forgotten: run.generation,
            ..Streams::default()
        };
        let key = Key::Streams(run.id.clone());
        context.put(key, Row::Streams(Arc::new(streams)));
    }
}

/// Deletes the streams of a run whose data is deleted. They have at most as many rows as one command may delete.
pub fn delete_all<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId) -> Result<(), Fault> {
    if context.streams(run)?.is_none() {
        return Ok(());
    }
    context.delete(Key::Streams(run.clone()));
    let name = Name::from_stored("");
    let first = Key::Batch(run.clone(), Generation(0), name, BatchPlace(0));
    context.delete_range(&KeyRange::starting_at(first, PrefixDepth::One))
}
