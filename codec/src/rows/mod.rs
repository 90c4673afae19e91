//! Encodes and decodes rows of the replicated state.
//!
//! A row is one byte for its format, then a message of `stored/rows.proto`. Equal rows have equal
//! bytes on every node, because replicas compare digests of them. Decoding never panics: bytes that
//! are not such a row are a [`DecodeError`].

mod messages;
mod requests_and_streams;

use bytes::Bytes;

use holdfast_scheduler::{
    ids::FeatureLevel,
    levels,
    reply::Status,
    rows::{Key, Row},
};

use super::{
    DecodeError,
    fields::{Message, Numbered, Reader, Value, Writer},
    writer::encoded,
};
use messages::{read_partition, write_partition};

/// The first byte of every row but that of the group, which has its feature level there.
const FORMAT: u8 = 1;

pub fn encode(row: &Row) -> Bytes {
    if matches!(row, Row::Mark) {
        return Bytes::from_static(&[FORMAT]);
    }
    let format = match row {
        // No release knows levels that do not fit.
        Row::Partition(partition) => u8::try_from(partition.level.0).unwrap_or(u8::MAX),
        _ => FORMAT,
    };
    encoded(|out| {
        out.raw(&[format]);
        write_row(out, row);
    })
}

fn write_row(out: &mut Writer, row: &Row) {
    match row {
        Row::Partition(partition) => write_partition(out, partition),
        Row::Run(run) | Row::UndoableChild(run) => run.write_fields(out),
        Row::Finished(run) => run.write_fields(out),
        Row::Bytes(bytes) => out.raw(bytes),
        Row::Journal(row) => row.write_fields(out),
        Row::Signal(signal) => signal.write_fields(out),
        Row::Mark => {}
        Row::Session(session) => session.write_fields(out),
        Row::Limit(limit) => limit.write_fields(out),
        Row::Workflow(workflow) => workflow.write_fields(out),
        Row::Version(version) => version.write_fields(out),
        Row::Question(question) => question.write_fields(out),
        Row::Call(call) => call.write_fields(out),
        // An empty row would be read as a mark, which the first release writes.
        Row::SignalDigest(digest) => digest.write(1, out),
        Row::ApiKeys(keys) => keys.write_fields(out),
        Row::Audit(record) => record.write_fields(out),
        Row::Schedule(schedule) => schedule.write_fields(out),
        Row::ClusterCall(call) => call.write_fields(out),
        Row::Deleted(status) => out.field(1, status),
        Row::Count(count) => out.field(1, count),
        Row::CallNumbers(numbers) => numbers.write_fields(out),
        Row::NumberedCall(call) => call.write_fields(out),
        Row::FailedAttempt(attempt) => attempt.write_fields(out),
        Row::EarlierGeneration(earlier) => earlier.write_fields(out),
        Row::SignalNumbers(numbers) => numbers.write_fields(out),
        Row::NumberedSignal(signal) => signal.write_fields(out),
        Row::StoppingAttempt(attempt) => attempt.write_fields(out),
        Row::EndedRuns(runs) => runs.write_fields(out),
        Row::Request(record) => record.write_fields(out),
        Row::OpenRequest(input) => input.write_fields(out),
        Row::RequestNumbers(numbers) => numbers.write_fields(out),
        Row::SettledRequest(settled) => settled.write_fields(out),
        Row::Streams(streams) => streams.write_fields(out),
        Row::Batch(batch) => batch.write_fields(out),
        Row::Sweeps(sweeps) => out.field(1, sweeps),
        Row::Outgoing(request) => request.write_fields(out),
        Row::MergedStart(start) => start.write_fields(out),
        Row::NumberedStart(id) => out.field(1, id),
        Row::NoticePace(pace) => pace.write_fields(out),
        Row::DeadLetter(letter) => letter.write_fields(out),
        Row::LetterSender(sender) => sender.write_fields(out),
        Row::RetrySweep(sweep) => sweep.write_fields(out),
        Row::Losses(losses) => losses.write_fields(out),
        Row::LossCounts(counts) => counts.write_fields(out),
        Row::UnindexedFrom(key) => key.write_fields(out),
        Row::Leftover(leftover) => leftover.write_fields(out),
        Row::Build(build) => build.write_fields(out),
        Row::Rollouts(rollouts) => out.field(1, rollouts),
        Row::CauseMarks(marks) => out.field(1, marks),
        Row::Durations(durations) => durations.write_fields(out),
        Row::DurationsUpTo(index) => out.field(1, index),
    }
}

/// Checks the first byte of a row. In the row of the partition, it is the feature level.
fn read_format(key: &Key, bytes: &[u8]) -> Result<FeatureLevel, DecodeError> {
    let format = bytes.first().copied().unwrap_or_default();
    let level = FeatureLevel(u32::from(format));
    let is_known = match key {
        Key::Partition => (levels::FIRST..=levels::NEWEST).contains(&level),
        _ => format == FORMAT,
    };
    if !is_known {
        let reason = format!("unknown format {format}; a newer release wrote it");
        return Err(DecodeError::new("row", reason));
    }
    Ok(level)
}

/// Decodes the row under this key. Fails if a newer release wrote it; the replica must stop then.
#[expect(clippy::too_many_lines, reason = "a line for each kind of key")]
pub fn decode(key: &Key, bytes: &Bytes) -> Result<Row, DecodeError> {
    let level = read_format(key, bytes)?;
    let reader = Reader::new(bytes, 1);
    Ok(match key {
        Key::Partition => Row::Partition(read_partition(level, reader)?),
        Key::Run(_) => Row::Run(Message::read_fields(reader)?),
        Key::UndoableChild(..) => Row::UndoableChild(Message::read_fields(reader)?),
        Key::Finished(_) => Row::Finished(Message::read_fields(reader)?),
        Key::Input(..)
        | Key::View(..)
        | Key::Setting(_)
        | Key::Part(..)
        | Key::State(..)
        | Key::Item(..)
        | Key::Notice(..) => Row::Bytes(bytes.slice(1..)),
        Key::Journal(..) => Row::Journal(Message::read_fields(reader)?),
        Key::Signal(..) => Row::Signal(Message::read_fields(reader)?),
        Key::ReceivedSignal(..) if bytes.len() > 1 => Row::SignalDigest(read_only_field(reader)?),
        Key::ReceivedSignal(..)
        | Key::ByClass(..)
        | Key::ByWorkflow(..)
        | Key::ByTime(..)
        | Key::ByEnd(..)
        | Key::ByWorkflowEnd(..)
        | Key::OpenQuestion(..)
        | Key::ByAttribute(..)
        | Key::ByParent(..)
        | Key::LargePayload(..)
        | Key::LetterExpiry(..)
        | Key::LossExpiry(..)
        | Key::Delayed(..)
        | Key::EarlyParts(..) => Row::Mark,
        Key::Session(_) => Row::Session(Message::read_fields(reader)?),
        Key::Limit(_) => Row::Limit(Message::read_fields(reader)?),
        Key::Workflow(_) => Row::Workflow(Message::read_fields(reader)?),
        Key::Version(..) => Row::Version(Message::read_fields(reader)?),
        Key::Token(_) => Row::Question(Message::read_fields(reader)?),
        Key::Call(..) => Row::Call(Message::read_fields(reader)?),
        Key::ApiKeys => Row::ApiKeys(Message::read_fields(reader)?),
        Key::Audit(..) | Key::AuditOfRun(..) => Row::Audit(Message::read_fields(reader)?),
        Key::Schedule(_) => Row::Schedule(Message::read_fields(reader)?),
        Key::ClusterCall(..) => Row::ClusterCall(Message::read_fields(reader)?),
        Key::ClusterCallCount(..) | Key::KeyRound(..) | Key::PartitionCount => {
            Row::Count(read_only_field(reader)?)
        }
        Key::Deleted(_) => Row::Deleted(read_only_field(reader)?),
        Key::CallNumbers(_) => Row::CallNumbers(Message::read_fields(reader)?),
        Key::NumberedCall(..) => Row::NumberedCall(Message::read_fields(reader)?),
        Key::FailedAttempt(..) => Row::FailedAttempt(Message::read_fields(reader)?),
        Key::EarlierGeneration(_) => Row::EarlierGeneration(Message::read_fields(reader)?),
        Key::RecentSignal(..) => Row::SignalDigest(read_only_field(reader)?),
        Key::SignalNumbers(_) => Row::SignalNumbers(Message::read_fields(reader)?),
        Key::NumberedSignal(..) => Row::NumberedSignal(Message::read_fields(reader)?),
        Key::StoppingAttempt(_) => Row::StoppingAttempt(Message::read_fields(reader)?),
        Key::EndedRuns(..) => Row::EndedRuns(Message::read_fields(reader)?),
        Key::Request(..) => Row::Request(Message::read_fields(reader)?),
        Key::OpenRequest(..) => Row::OpenRequest(Message::read_fields(reader)?),
        Key::RequestNumbers(_) => Row::RequestNumbers(Message::read_fields(reader)?),
        Key::SettledRequest(..) => Row::SettledRequest(Message::read_fields(reader)?),
        Key::Sweeps => Row::Sweeps(read_only_field(reader)?),
        Key::Outgoing(_) => Row::Outgoing(Message::read_fields(reader)?),
        Key::MergedStart(_) => Row::MergedStart(Message::read_fields(reader)?),
        Key::NumberedStart(..) => Row::NumberedStart(read_only_field(reader)?),
        Key::NoticePace(_) => Row::NoticePace(Message::read_fields(reader)?),
        Key::Streams(_) => Row::Streams(Message::read_fields(reader)?),
        Key::Batch(..) => Row::Batch(Message::read_fields(reader)?),
        Key::DeadLetter(..) => Row::DeadLetter(Message::read_fields(reader)?),
        Key::LetterSender(..) => Row::LetterSender(Message::read_fields(reader)?),
        Key::RetrySweep => Row::RetrySweep(Message::read_fields(reader)?),
        Key::Losses(_) => Row::Losses(Message::read_fields(reader)?),
        Key::LossCounts(_) => Row::LossCounts(Message::read_fields(reader)?),
        Key::UnindexedFrom => Row::UnindexedFrom(Message::read_fields(reader)?),
        Key::Leftover(..) => Row::Leftover(Message::read_fields(reader)?),
        Key::Build(..) => Row::Build(Message::read_fields(reader)?),
        Key::Rollouts(_) => Row::Rollouts(read_only_field(reader)?),
        Key::CauseMarks(_) => Row::CauseMarks(read_only_field(reader)?),
        Key::Durations(..) => Row::Durations(Message::read_fields(reader)?),
        Key::DurationsUpTo => Row::DurationsUpTo(read_only_field(reader)?),
    })
}

/// Reads a message that has nothing but field 1.
fn read_only_field<T: Value>(reader: Reader<'_>) -> Result<T, DecodeError> {
    read_fields!(reader, "row", { 1 => value });
    Ok(value)
}

numbered! {
    Status {
        1 => Scheduled,
        2 => Ready,
        3 => Running,
        4 => Waiting,
        5 => Paused,
        6 => Quarantined,
        7 => Undoing,
        8 => Completed,
        9 => Failed,
        10 => Cancelled,
        11 => Terminated,
        12 => TimedOut,
    }
}

/// Returns the number of a status in stored rows and in messages of `holdfast.v1`.
pub fn status_number(status: Status) -> u32 {
    status.number()
}

pub fn status_from_number(number: u32) -> Result<Status, DecodeError> {
    Status::from_number(number)
}
