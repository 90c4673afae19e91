//! Puts large payloads into messages, in the place of the references that rows have.
//!
//! This is the last step before a message is sent. Until then, large payloads are only on disk.

use bytes::Bytes;
use prost::Message;

use holdfast_proto::v1::{self, intent, outcome, to_worker::Message as ToWorker};
use holdfast_scheduler::{
    ids::{PayloadId, RunId},
    large_payload,
    rows::{Fault, ReadRows},
};

/// The size that a row of the journal has once its payloads are restored.
pub fn restored_size(row: &v1::JournalRow) -> usize {
    row.encoded_len() + missing_in_row(row)
}

/// The size that a part of a journal has once its payloads are restored.
pub fn restored_size_of_drive(drive: &v1::Drive) -> usize {
    drive.encoded_len() + missing_in_drive(drive)
}

/// The size that a payload has once it is restored.
pub fn restored_size_of_payload(payload: &Bytes) -> usize {
    large_payload::whole_size(payload)
}

/// The size of the large payloads that a message to a worker still lacks. 0 if it can be sent as it is.
pub fn missing_bytes(message: &ToWorker) -> usize {
    match message {
        ToWorker::Execute(execute) => missing(&execute.input) + missing(&execute.output),
        ToWorker::Replay(replay) => replay.runs.iter().map(missing_in_drive).sum(),
        ToWorker::Drive(drive) => missing_in_drive(drive),
        ToWorker::News(news) => news.deliveries.iter().map(missing_in_row).sum(),
        ToWorker::Advanced(answer) => answer.deliveries.iter().map(missing_in_row).sum(),
        _ => 0,
    }
}

/// Puts the large payloads into a message to a worker. Fails if they were deleted with their run.
pub fn restore_message<R: ReadRows + ?Sized>(
    rows: &R,
    message: &mut ToWorker,
) -> Result<(), Fault> {
    match message {
        ToWorker::Execute(execute) => {
            let run = RunId::from_stored(&execute.run);
            large_payload::restore(rows, &run, &mut execute.input)?;
            large_payload::restore(rows, &run, &mut execute.output)
        }
        ToWorker::Replay(replay) => {
            let mut runs = replay.runs.iter_mut();
            runs.try_for_each(|run| restore_drive(rows, run))
        }
        ToWorker::Drive(drive) => restore_drive(rows, drive),
        ToWorker::News(news) => restore_rows(rows, &news.run, &mut news.deliveries),
        ToWorker::Advanced(answer) => restore_rows(rows, &answer.run, &mut answer.deliveries),
        _ => Ok(()),
    }
}

pub fn restore_drive<R: ReadRows + ?Sized>(rows: &R, drive: &mut v1::Drive) -> Result<(), Fault> {
    let run = RunId::from_stored(&drive.run);
    large_payload::restore(rows, &run, &mut drive.input)?;
    if let Some(state) = drive
        .entity
        .as_mut()
        .and_then(|entity| entity.state.first_mut())
    {
        large_payload::restore(rows, &run, state)?;
    }
    restore_rows(rows, &drive.run, &mut drive.rows)
}

fn restore_rows<R: ReadRows + ?Sized>(
    rows: &R,
    run: &str,
    journal: &mut [v1::JournalRow],
) -> Result<(), Fault> {
    let run = RunId::from_stored(run);
    let mut journal = journal.iter_mut();
    journal.try_for_each(|row| restore_row(rows, &run, row))
}

/// Puts the large payloads into a row of the journal.
pub fn restore_row<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    row: &mut v1::JournalRow,
) -> Result<(), Fault> {
    let items = row.items.iter_mut().flat_map(|items| &mut items.outcomes);
    for outcome in row.outcomes.iter_mut().chain(items) {
        if let Some(outcome::Kind::Done(output)) = &mut outcome.kind {
            large_payload::restore(rows, run, output)?;
        }
    }
    for operation in &mut row.intents {
        let payload = match &mut operation.kind {
            Some(intent::Kind::Step(step)) => &mut step.input,
            Some(intent::Kind::Child(child)) => &mut child.input,
            Some(intent::Kind::Fold(payload) | intent::Kind::Complete(payload)) => payload,
            _ => continue,
        };
        large_payload::restore(rows, run, payload)?;
    }
    Ok(())
}

/// Puts the large payloads into the description of a run.
pub fn restore_run<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    run: &mut v1::RunDescription,
) -> Result<(), Fault> {
    large_payload::restore(rows, id, &mut run.input)?;
    large_payload::restore(rows, id, &mut run.output)
}

/// The size of the large payloads that a description still lacks.
pub fn missing_in_run(run: &v1::RunDescription) -> usize {
    missing(&run.input) + missing(&run.output)
}

fn missing_in_drive(drive: &v1::Drive) -> usize {
    let state = drive
        .entity
        .as_ref()
        .and_then(|entity| entity.state.first());
    state.map_or(0, missing)
        + missing(&drive.input)
        + drive.rows.iter().map(missing_in_row).sum::<usize>()
}

/// The size of the large payloads that a row of the journal still lacks.
pub fn missing_in_row(row: &v1::JournalRow) -> usize {
    let items = row.items.iter().flat_map(|items| &items.outcomes);
    let outcomes = row.outcomes.iter().chain(items);
    let outputs = outcomes.map(|outcome| match &outcome.kind {
        Some(outcome::Kind::Done(output)) => missing(output),
        _ => 0,
    });
    let operations = row.intents.iter().map(|operation| match &operation.kind {
        Some(intent::Kind::Step(step)) => missing(&step.input),
        Some(intent::Kind::Child(child)) => missing(&child.input),
        Some(intent::Kind::Fold(payload) | intent::Kind::Complete(payload)) => missing(payload),
        _ => 0,
    });
    outputs.chain(operations).sum()
}

fn missing(payload: &Bytes) -> usize {
    PayloadId::parse(payload).map_or(0, |payload| payload.bytes as usize)
}
