//! Code that several fuzz targets share: log entries around a command, and the messages of clients and workers.

pub mod seeds;

use bytes::Bytes;
use holdfast_codec::{log, wire};
use holdfast_proto::v1;
use holdfast_scheduler::{
    entry::{Body, ClientCommand, Command},
    ids::{Epoch, FeatureLevel, Protocol, SessionId},
    time::Timestamp,
};
use prost::Message;

/// Returns a log entry whose only command has these bytes.
pub fn batch_of(command: &[u8]) -> Bytes {
    let empty_batch = log::encode_batch(FeatureLevel(1), Epoch(1), Timestamp(1), &[]);
    let batch = field(3, &field(3, command));
    // The feature level takes two bytes.
    [&empty_batch[..2], &batch].concat().into()
}

/// Returns a length-delimited protobuf field.
fn field(number: u32, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::encode_varint(u64::from(number << 3 | 2), &mut out);
    prost::encoding::encode_varint(body.len() as u64, &mut out);
    out.extend_from_slice(body);
    out
}

/// Decodes a message of a client or a worker and translates it. If that succeeds, the command must
/// survive the log.
///
/// `kind` selects the type of the message.
pub fn check_message(kind: u8, bytes: &[u8]) {
    macro_rules! check {
        ($($message:ty => $translate:expr, $command:expr;)*) => {{
            const KINDS: usize = [$(stringify!($message)),*].len();
            let mut kind = usize::from(kind) % KINDS;
            $(
                if kind == 0 {
                    if let Ok(message) = <$message>::decode(bytes) && let Ok(command) = $translate(message) {
                        check_log($command(command));
                    }
                    return;
                }
                kind = kind.wrapping_sub(1);
            )*
            let _ = kind;
        }};
    }
    check! {
        v1::StartRequest => |start| wire::start(&start), ClientCommand::Start;
        v1::SignalRequest => wire::signal, ClientCommand::Signal;
        v1::ChangeRequest => wire::change, |change| holdfast_scheduler::entry::RunAction::Cancel.command(change);
        v1::RetryRequest => wire::retry, ClientCommand::RetryNow;
        v1::SetCurrentRequest => wire::deploy, ClientCommand::Deploy;
        v1::SetLimitRequest => wire::set_limit, ClientCommand::SetLimit;
        v1::Hello => |hello| wire::attach(&hello, Protocol::FIRST), ClientCommand::Attach;
        v1::Advance => wire::advance, ClientCommand::Advance;
        v1::Report => wire::report, ClientCommand::Report;
        v1::Progress => wire::progress, ClientCommand::Progress;
        v1::Return => |returned| wire::return_leases(returned, SessionId(1)), ClientCommand::ReturnLeases;
        v1::Save => wire::save, ClientCommand::SaveValue;
        v1::SendRequest => |request| wire::run_requests::send(&request), ClientCommand::SendRequest;
        v1::WithdrawRequest => |request| wire::run_requests::withdraw(&request), ClientCommand::WithdrawRequest;
        v1::Emit => wire::streams::emit, ClientCommand::Emit;
        v1::SetRampRequest => wire::ramp, ClientCommand::RampVersion;
        v1::SetPausedRequest => wire::pause_workflow, ClientCommand::PauseWorkflow;
        v1::MarkCauseRequest => wire::lists::mark_cause, ClientCommand::MarkCause;
        v1::RetireVersionRequest => wire::retire, ClientCommand::RetireVersion;
        v1::RestartRequest => wire::restart, ClientCommand::RestartRun;
    }
}

/// Writes a command to a log entry, and checks that it is the same when it is read again.
fn check_log(command: ClientCommand) {
    let commands = [Command::Client(command)];
    let encoded = [log::encode_command(&commands[0])];
    let bytes = log::encode_batch(FeatureLevel(1), Epoch(1), Timestamp(1), &encoded);
    let entry = log::decode(bytes).expect("an encoded entry can be decoded");
    let Body::Batch {
        commands: decoded, ..
    } = entry.body
    else {
        panic!("a batch was decoded as something else");
    };
    assert_eq!(decoded, commands);
}
