//! Turns the batches that steps emit into commands, and describes streams for their readers.

use holdfast_proto::v1;
use holdfast_scheduler::{
    entry::Emit,
    ids::{BatchPlace, Fence, Generation, Name, OperationNo, RunId, StreamPosition},
    rows::{Fault, ReadRows, TypedRows},
    values::streams::Batch,
    views::StreamPage,
};

use super::{
    name,
    requests::{Checked, invalid, payload},
    run_id,
};

pub fn emit(emit: v1::Emit) -> Checked<Emit> {
    Ok(Emit {
        run: run_id(&emit.run)?,
        operation: OperationNo(emit.entry),
        fence: Fence::from_wire(emit.fence),
        number: emit.number,
        stream: name("stream", &emit.stream)?,
        pieces: payload("a batch of a stream", emit.pieces)?,
    })
}

/// `None` stands for the beginning of the stream.
pub fn position(field: &'static str, text: &str) -> Checked<Option<StreamPosition>> {
    if text.is_empty() {
        return Ok(None);
    }
    let why = "this is no position of a stream; use that of a batch or of a request";
    let position = StreamPosition::parse(text).ok_or_else(|| invalid(field, why))?;
    Ok(Some(position))
}

/// The message of the error `POSITION_GONE`.
pub fn gone(run: &RunId, stream: &Name) -> String {
    format!(
        "stream {stream} of run {run} does not have the batches after this position any more; read it without a position to get those that are kept"
    )
}

/// The caller adds the position in the log.
pub fn page(page: StreamPage) -> v1::ReadStreamReply {
    v1::ReadStreamReply {
        position: None,
        batches: page.batches.into_iter().map(batch).collect(),
        next: page.next.to_string(),
        up_to_date: page.is_up_to_date,
        ended: page.has_ended,
        truncated: page.is_truncated,
        can_follow: false,
    }
}

fn batch((position, batch): (StreamPosition, Batch)) -> v1::Batch {
    v1::Batch {
        position: position.to_string(),
        at_unix_ms: batch.at.0,
        pieces: batch.pieces,
        entry: batch.operation.map(|operation| operation.0),
        step: batch.step.as_ref().map_or_default(Name::to_string),
        retry: batch.is_retry,
    }
}

/// The streams of one generation of a run, sorted by name.
pub fn list<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    generation: Generation,
) -> Result<Vec<v1::StreamInfo>, Fault> {
    let streams = rows.streams(run)?.unwrap_or_default();
    let streams = streams.of_generation(generation).map(|stream| {
        let place = stream.last;
        v1::StreamInfo {
            name: stream.name.to_string(),
            batches: stream.batches,
            bytes: stream.bytes,
            last: StreamPosition { generation, place }.to_string(),
            truncated: stream.deleted_up_to > BatchPlace(0),
        }
    });
    let mut streams: Vec<v1::StreamInfo> = streams.collect();
    streams.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(streams)
}
