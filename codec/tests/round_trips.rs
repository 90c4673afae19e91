//! Property tests: stored and sent values survive a round trip, and damaged bytes never cause a panic.

#![allow(
    clippy::unwrap_used,
    clippy::wildcard_imports,
    dead_code,
    unused_imports,
    reason = "tests"
)]

mod samples;

use std::{
    ops::{Bound, RangeBounds},
    sync::Arc,
};

use bytes::Bytes;
use holdfast_codec::{keys, log, rows, wire};
use holdfast_proto::{stored, v1};
use holdfast_scheduler::{
    apply::apply,
    entry::*,
    ids::*,
    levels,
    memory_indexes::MemoryIndexes,
    reply::JournalRow,
    rows::{Key, KeyRange, MemRows, PrefixDepth, Row},
    time::{Millis, Timestamp},
    values::outgoing::RequestTry,
};
use proptest::{prelude::*, sample::Index};
use prost::Message;
use samples::Choices;

fn choices() -> impl Strategy<Value = Choices> {
    let number = prop_oneof![0..16u64, any::<u64>()];
    proptest::collection::vec(number, 0..400).prop_map(Choices::new)
}

/// Changes, cuts or repeats parts of valid bytes.
fn damaged(bytes: &Bytes, damage: &[(usize, u8)]) -> Bytes {
    let mut bytes = bytes.to_vec();
    for (at, byte) in damage {
        if bytes.is_empty() {
            break;
        }
        let at = at % bytes.len();
        match byte % 4 {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, byte.wrapping_mul(37)),
            2 => bytes[at] ^= 1 << (byte / 4 % 8),
            _ => bytes.extend_from_within(at..),
        }
        bytes.truncate(1 << 16);
    }
    bytes.into()
}

fn damage() -> impl Strategy<Value = Vec<(usize, u8)>> {
    proptest::collection::vec(any::<(usize, u8)>(), 1..5)
}

fn random_bytes() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 0..200)
}

/// Decodes and translates the bytes as every message of `holdfast.v1` that has a translation.
fn read_as_requests(bytes: &[u8]) {
    macro_rules! read {
        ($($message:ty => $translate:expr;)*) => { $(
            if let Ok(message) = <$message>::decode(bytes) {
                drop($translate(message));
            }
        )* };
    }
    read! {
        v1::StartRequest => |start| wire::start(&start);
        v1::SignalRequest => wire::signal;
        v1::ChangeRequest => wire::change;
        v1::RetryRequest => wire::retry;
        v1::SetCurrentRequest => wire::deploy;
        v1::SetLimitRequest => wire::set_limit;
        v1::CreateScheduleRequest => wire::schedule;
        v1::Hello => |hello| wire::attach(&hello, Protocol::FIRST);
        v1::Advance => wire::advance;
        v1::Report => wire::report;
        v1::Progress => wire::progress;
        v1::Save => wire::save;
        v1::SendRequest => |request| wire::run_requests::send(&request);
        v1::WithdrawRequest => |request| wire::run_requests::withdraw(&request);
        v1::Emit => wire::streams::emit;
        v1::SetRampRequest => wire::ramp;
        v1::SetPausedRequest => wire::pause_workflow;
        v1::MarkCauseRequest => wire::lists::mark_cause;
        v1::RetireVersionRequest => wire::retire;
        v1::RestartRequest => wire::restart;
        v1::Return => |returned| wire::return_leases(returned, SessionId(1));
        v1::RegisterRequest => |request| wire::steps::register(&request, "p");
        v1::ReportRequest => wire::steps::report;
        v1::Execute => wire::steps::assignment;
    }
}

/// Removes what messages cannot express: 0 and the empty text mean "not given" in them, and replies
/// have no retry policy.
fn sendable(mut operation: Operation) -> Operation {
    match &mut operation.kind {
        OperationKind::Step(spec) => make_step_sendable(spec),
        OperationKind::Map(spec) => {
            spec.inherited_keys.clear(); // only the journal has them
            make_step_sendable(&mut spec.step);
        }
        OperationKind::Handle(request) => make_request_sendable(request),
        OperationKind::Commit(commit) => {
            commit.state = None; // the journal has none
            commit.layout.clear();
            commit.requests.iter_mut().for_each(make_request_sendable);
        }
        OperationKind::Child(spec) => {
            (spec.parent, spec.refusal) = (None, None);
            spec.timeout = nonzero(spec.timeout);
        }
        OperationKind::Timer(TimerSpec::At(at)) => *at = (*at).max(Timestamp(1)),
        OperationKind::Wait {
            timeout,
            ask,
            shape,
            fallible,
            ..
        } => {
            if let Some(fallible) = fallible {
                fallible.heartbeat = nonzero(fallible.heartbeat);
            }
            *shape = None; // the driver knows it from the workflow's code
            *timeout = nonzero(*timeout);
            *ask = ask.take().filter(|ask| !ask.is_empty());
        }
        OperationKind::Receive { timeout, .. } => *timeout = nonzero(*timeout),
        OperationKind::Timer(TimerSpec::After(_))
        | OperationKind::Reply { .. }
        | OperationKind::Emit { .. }
        | OperationKind::Record(_)
        | OperationKind::Publish { .. }
        | OperationKind::SetAttribute { .. }
        | OperationKind::Withdraw(_)
        | OperationKind::UndoTo(_)
        | OperationKind::Fold(_)
        | OperationKind::Complete(_)
        | OperationKind::Fail { .. } => {}
    }
    operation
}

fn nonzero(span: Option<Millis>) -> Option<Millis> {
    span.filter(|span| span.0 != 0)
}

fn make_step_sendable(spec: &mut StepSpec) {
    spec.retry = RetryPolicy::default();
    spec.timeout = nonzero(spec.timeout);
    spec.heartbeat = nonzero(spec.heartbeat);
    spec.inline &= spec.queue.is_none();
    spec.output_shape = None; // the driver knows it from the workflow's code
    spec.inherited_key = None; // only the journal has it
    spec.key_name.take_if(|name| name.is_empty());
    if let Some(request) = &mut spec.request {
        let request = Arc::make_mut(request);
        request.only_starts &= request.workflow.is_some() && request.send_after.is_some();
        request.permitted.clear(); // the node sets them
        request.this_try = RequestTry::default(); // `apply` sets it
        (spec.queue, spec.certainty) = (None, Certainty::AtLeastOnce);
        spec.limits.clear();
    }
}

fn make_request_sendable(request: &mut HandledRequest) {
    (request.input, request.arrived) = (Bytes::new(), Timestamp(0)); // only the journal has them
    let is_send = |step: &StepSpec| step.request.iter().any(|to| to.send_after.is_some());
    request.sends.retain(is_send);
    request.sends.iter_mut().for_each(make_step_sendable);
}

proptest! {
    #[test]
    fn entries_survive_a_round_trip_and_have_the_bytes_of_prost(mut choices in choices()) {
        let entry = choices.entry();
        let bytes = log::encode(&entry);
        prop_assert_eq!(log::decode(bytes.clone()).unwrap(), entry.clone());
        if let Body::Batch { epoch, proposed_at, commands } = &entry.body {
            let commands: Vec<Bytes> = commands.iter().map(log::encode_command).collect();
            let batch = log::encode_batch(entry.level, *epoch, *proposed_at, &commands);
            prop_assert_eq!(&batch, &bytes, "both ways to encode a batch");
        }
        let by_prost = stored::Entry::decode(bytes.clone()).unwrap().encode_to_vec();
        prop_assert_eq!(by_prost, bytes, "encoded by prost");
    }

    #[test]
    fn rows_have_the_bytes_of_prost(mut choices in choices()) {
        let key = choices.key();
        let bytes = rows::encode(&choices.row(&key));
        macro_rules! as_prost {
            ($($kind:pat => $message:ident),*) => {
                match &key {
                    $($kind => {
                        let message = stored::$message::decode(&bytes[1..]).unwrap();
                        prop_assert_eq!(&message.encode_to_vec()[..], &bytes[1..]);
                    })*
                    _ => {}
                }
            };
        }
        as_prost! {
            Key::Partition => PartitionRow, Key::Run(_) => RunRow, Key::Finished(_) => FinishedRow,
            Key::Journal(..) => JournalRow, Key::Signal(..) => SignalRow, Key::Session(_) => SessionRow,
            Key::Limit(_) => LimitRow, Key::Workflow(_) => WorkflowRow, Key::Version(..) => VersionRow,
            Key::Token(_) => QuestionRow, Key::Call(..) => CallRow,
            Key::SignalNumbers(_) => SignalNumbersRow, Key::NumberedSignal(..) => NumberedSignalRow,
            Key::StoppingAttempt(_) => StoppingAttemptRow, Key::RecentSignal(..) => ReceivedSignalRow,
            Key::EndedRuns(..) => EndedRunsRow, Key::Request(..) => RequestRow, Key::OpenRequest(..) => OpenRequestRow,
            Key::RequestNumbers(_) => RequestNumbersRow, Key::SettledRequest(..) => SettledRequestRow,
            Key::Streams(_) => StreamsRow, Key::Batch(..) => BatchRow,
            Key::ReceivedSignal(..) => ReceivedSignalRow, Key::ApiKeys => ApiKeysRow,
            Key::Audit(..) | Key::AuditOfRun(..) => AuditRow, Key::Schedule(_) => ScheduleRow,
            Key::ClusterCall(..) => ClusterCallRow, Key::ClusterCallCount(..) => ClusterCallCountRow,
            Key::CallNumbers(_) => CallNumbersRow, Key::NumberedCall(..) => NumberedCallRow,
            Key::FailedAttempt(..) => FailedAttemptRow, Key::EarlierGeneration(_) => EarlierGenerationRow,
            Key::Deleted(_) => DeletedRow, Key::Sweeps => SweepsRow, Key::Outgoing(_) => OutgoingRow,
            Key::MergedStart(_) => MergedStartRow, Key::NumberedStart(..) => NumberedStartRow,
            Key::NoticePace(_) => NoticePaceRow, Key::DeadLetter(..) => DeadLetterRow, Key::LetterSender(..) => LetterSenderRow,
            Key::RetrySweep => RetrySweepRow, Key::Losses(_) => LossesRow, Key::LossCounts(_) => LossCountsRow,
            Key::UnindexedFrom => OutgoingKey, Key::Leftover(..) => LeftoverRow, Key::Build(..) => BuildRow,
            Key::Rollouts(_) => RolloutsRow, Key::CauseMarks(_) => CauseMarksRow,
            Key::Durations(..) => WorkflowDurations, Key::DurationsUpTo => DurationsUpToRow
        }
    }

    #[test]
    fn keys_survive_a_round_trip_and_sort_like_their_bytes(
        mut one in choices(), mut other in choices()
    ) {
        let (one, other) = (one.key(), other.key());
        let (a, b) = (keys::encode(&one), keys::encode(&other));
        prop_assert_eq!(&keys::decode(&a).unwrap(), &one);
        prop_assert_eq!(a.cmp(&b), one.cmp(&other));
    }

    #[test]
    fn a_range_of_bytes_contains_exactly_the_keys_of_its_key_range(
        mut one in choices(), mut other in choices(), place in any::<Index>(), byte in any::<u8>()
    ) {
        let (one, other) = (one.key(), other.key());
        let mut near = keys::encode(&one).to_vec();
        let place = place.index(near.len());
        near[place] = byte;
        let near = keys::decode(&near).unwrap_or_else(|_| one.clone());
        for depth in [PrefixDepth::Kind, PrefixDepth::One, PrefixDepth::Two] {
            for range in [KeyRange::starting_at(one.clone(), depth), KeyRange::after(one.clone(), depth)] {
                let (from, to) = keys::range(&range);
                for key in [&one, &other, &near] {
                    let bytes = keys::encode(key);
                    let is_inside = from[..] <= bytes[..] && bytes[..] < to[..];
                    let has_begun = (range.start(), Bound::Unbounded).contains(key);
                    let is_expected = has_begun && range.reaches(key);
                    prop_assert_eq!(is_inside, is_expected, "{:?} {:?}", range, key);
                }
            }
        }
    }

    #[test]
    fn rows_survive_a_round_trip(mut choices in choices()) {
        let key = choices.key();
        let row = choices.row(&key);
        prop_assert_eq!(rows::decode(&key, &rows::encode(&row)).unwrap(), row);
    }

    #[test]
    fn operations_survive_the_way_to_a_driver_and_back(mut choices in choices()) {
        let operations = vec![sendable(choices.operation()), sendable(choices.operation())];
        let row = JournalRow { operations: operations.clone(), ..choices.journal() };
        let sent = wire::journal_row_to_wire(1, &row, true).encode_to_vec();
        let read = v1::JournalRow::decode(&sent[..]).unwrap();
        let run = "order-1".to_owned();
        let operations_read = read.intents;
        let protocol = 3; // for child runs
        let again = v1::Advance { run, intents: operations_read, protocol, ..v1::Advance::default() };
        prop_assert_eq!(wire::advance(again).unwrap().operations, operations);
    }

    #[test]
    fn damaged_entries_give_an_entry_or_an_error(mut choices in choices(), damage in damage()) {
        let bytes = damaged(&log::encode(&choices.entry()), &damage);
        if let Ok(entry) = log::decode(bytes) {
            let again = log::decode(log::encode(&entry)).unwrap();
            prop_assert_eq!(again, entry);
        }
    }

    #[test]
    fn damaged_rows_and_keys_never_panic(mut choices in choices(), damage in damage()) {
        let key = choices.key();
        let row = choices.row(&key);
        if let Ok(row) = rows::decode(&key, &damaged(&rows::encode(&row), &damage)) {
            prop_assert_eq!(rows::decode(&key, &rows::encode(&row)).unwrap(), row);
        }
        drop(keys::decode(&damaged(&keys::encode(&key), &damage)));
    }

    #[test]
    fn damaged_requests_never_panic(mut choices in choices(), damage in damage()) {
        let row = wire::journal_row_to_wire(1, &choices.journal(), true);
        let (run, operations) = ("order-1".to_owned(), row.intents);
        let sent = v1::Advance { run, intents: operations, ..v1::Advance::default() }.encode_to_vec();
        read_as_requests(&damaged(&sent.into(), &damage));
    }

    #[test]
    fn random_bytes_never_panic(bytes in random_bytes(), mut choices in choices()) {
        let key = choices.key();
        drop(keys::decode(&bytes));
        read_as_requests(&bytes);
        let bytes = Bytes::from(bytes);
        drop(rows::decode(&key, &bytes));
        let formatted: Bytes = [&[1], &bytes[..]].concat().into();
        drop(rows::decode(&key, &formatted));
        drop(log::decode(bytes));
    }
}

/// Returns a length-delimited protobuf field.
fn field(number: u32, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::encode_varint(u64::from(number << 3 | 2), &mut out);
    prost::encoding::encode_varint(body.len() as u64, &mut out);
    out.extend_from_slice(body);
    out
}

#[test]
fn a_command_of_a_newer_release_is_an_error_and_never_skipped() {
    let known = log::encode_batch(FeatureLevel(1), Epoch(1), Timestamp(1), &[]);
    for unknown in [20, 99, 4_711] {
        let batch = field(3, &field(3, &field(unknown, b"?")));
        // The feature level takes two bytes. A batch of one command follows.
        let bytes: Bytes = [&known[..2], &batch].concat().into();
        let error = log::decode(bytes).unwrap_err().to_string();
        assert!(error.starts_with("cannot decode command: "), "{error}");
        assert!(error.contains("newer release"), "{error}");
    }
    let unknown_body: Bytes = field(9, b"?").into();
    let error = log::decode(unknown_body).unwrap_err().to_string();
    assert!(error.contains("log entry body"), "{error}");
}

/// Protobuf leaves out empty texts, so an entry with an empty name could not be read again after it
/// was encoded.
#[test]
fn an_empty_name_is_an_error() {
    let known = log::encode_batch(FeatureLevel(1), Epoch(1), Timestamp(1), &[]);
    let repair_without_run = field(38, b"");
    let signal_without_run = field(2, &field(1, b""));
    for command in [repair_without_run, signal_without_run] {
        let batch = field(3, &field(3, &command));
        let bytes: Bytes = [&known[..2], &batch].concat().into();
        assert!(log::decode(bytes).is_err());
    }
    let row: Bytes = [&[1][..], &field(1, b"")].concat().into();
    assert!(rows::decode(&Key::Workflow(Name::new("order").unwrap()), &row).is_err());
}

#[test]
fn an_entry_of_a_newer_level_is_an_error_that_changes_nothing() {
    let level = FeatureLevel(levels::NEWEST.0 + 1);
    let noop = log::encode_command(&Command::Client(ClientCommand::Noop(Bytes::new())));
    let bytes = log::encode_batch(level, Epoch(0), Timestamp(5), &[noop]);
    let entry = log::decode(bytes).unwrap();
    let (mut rows, mut indexes) = (MemRows::default(), MemoryIndexes::default());
    let error = apply(&mut rows, &mut indexes, LogIndex(9), &entry).unwrap_err();
    let needed = format!("entry 9 needs feature level {level}");
    assert!(error.to_string().contains(&needed), "{error}");
    assert_eq!(rows, MemRows::default());
}

#[test]
fn an_unknown_format_or_status_is_an_error() {
    for (key, row) in samples::rows() {
        let mut bytes = rows::encode(&row).to_vec();
        bytes[0] = 99;
        let error = rows::decode(&key, &bytes.into()).unwrap_err();
        assert!(error.to_string().contains("newer release"), "{error}");
    }
    assert!(rows::status_from_number(0).is_err() && rows::status_from_number(13).is_err());
    let empty_run: Bytes = vec![1].into();
    assert!(rows::decode(&Key::Run(samples::run()), &empty_run).is_err());
}

#[test]
fn unknown_fields_of_a_row_are_ignored() {
    let key = Key::Run(samples::run());
    let (_, row) = samples::rows()
        .into_iter()
        .find(|(other, _)| *other == key)
        .unwrap();
    let mut bytes = rows::encode(&row).to_vec();
    bytes.extend(field(900, b"?"));
    assert_eq!(rows::decode(&key, &bytes.into()).unwrap(), row);
}

#[test]
fn a_signal_keeps_its_digest_even_if_it_is_0() {
    let key = Key::ReceivedSignal(RunId::from_stored("order-1"), RequestId::from_stored("s1"));
    let row = Row::SignalDigest(Digest(0));
    assert_eq!(rows::decode(&key, &rows::encode(&row)).unwrap(), row);
}
