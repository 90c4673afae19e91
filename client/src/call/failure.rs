//! Why an attempt of a call has failed, and whether another node or a later attempt can succeed.

use std::{error::Error, io, time::Duration};

use holdfast_proto::codes;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use super::{CALL_WITHIN, SPACE_WITHIN};
use crate::error::ClientError;

/// Parts of the messages with which tonic reports an answer that is not gRPC: one without gRPC headers, one whose text
/// was read as a message, and one in HTTP/1.1.
const NOT_GRPC: [&str; 3] = [
    "grpc-status header missing",
    "invalid compression flag",
    "frame with invalid size",
];

/// What precedes the HTTP status in these messages, for an answer with a body and for one without.
const BEFORE_HTTP_STATUS: [&str; 2] = ["response with status: ", "HTTP status code "];

/// The least time between two attempts at an overloaded node, also if it has requested none.
const OVERLOADED_DELAY_MIN: Duration = Duration::from_millis(50);

/// Why an attempt has failed.
pub(super) enum CallError {
    /// Every node would give the same answer.
    Final(ClientError),
    /// The node has named the leader, which can answer at once.
    Moved { leader: String, error: ClientError },
    /// Another node may answer, or the same one later.
    Temporary(ClientError),
    /// The same, but the node has said why it cannot answer now.
    Explained(ClientError),
    /// The node has too much to do, and asks for another attempt after this delay.
    Overloaded { delay: Duration, error: ClientError },
    /// The same, but the limit is that of one node, so another one may answer at once.
    NodeFull { delay: Duration, error: ClientError },
    /// The disk of the node is full. If another one has space, it soon becomes the leader.
    NoSpace(ClientError),
    /// The server at this address is not a node, or this program and the node cannot agree on TLS. Another node may
    /// answer.
    Unusable(ClientError),
}

impl CallError {
    pub(super) fn into_error(self) -> ClientError {
        let (Self::Final(error)
        | Self::Moved { error, .. }
        | Self::Temporary(error)
        | Self::Explained(error)
        | Self::Overloaded { error, .. }
        | Self::NodeFull { error, .. }
        | Self::NoSpace(error)
        | Self::Unusable(error)) = self;
        error
    }
}

/// Decides from the answer of a node whether another attempt can succeed.
pub(super) fn classify(address: &str, status: &Status) -> CallError {
    if let Some(error) = error_of_proxy(address, status) {
        return error;
    }
    if is_not_grpc(status) {
        let http = http_status(status)
            .map_or_default(|http| format!(" (it has sent the HTTP status {http})"));
        let message = format!(
            "{address} answers HTTP, but not gRPC; if it is the metrics port of a node, use the API port, which is 7100 by default{http}"
        );
        let code = "HF3002".to_owned();
        return CallError::Unusable(ClientError::Refused { code, message });
    }
    let code = code_of(status);
    if status.code() == Code::Unimplemented && code.is_none() {
        let message = format!(
            "{address} does not know this call: it is the port for other nodes, or a node of an older release; the API port is 7100 by default"
        );
        let code = "HF3002".to_owned();
        return CallError::Unusable(ClientError::Refused { code, message });
    }
    // For example, a run accepts a limited number of changes within a day.
    if let Some(code) = code.clone().filter(|_| is_refused_for_long(status)) {
        let message = status.message().to_owned();
        return CallError::Final(ClientError::Refused { code, message });
    }
    let error = client_error(status);
    if code.as_deref() == Some(codes::TLS_MISMATCH.id) {
        return CallError::Unusable(error);
    }
    if let Some(leader) = leader_named_by(status) {
        return CallError::Moved { leader, error };
    }
    match status.code() {
        Code::Unavailable if code_of(status).is_some() => CallError::Explained(error),
        Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded | Code::Unknown => {
            CallError::Temporary(error)
        }
        // Without a Holdfast code, the connection has reported this error, and not the node. A node that stops may
        // close it in the middle of a call.
        Code::Internal | Code::ResourceExhausted if code.is_none() => CallError::Temporary(error),
        Code::ResourceExhausted if code.as_deref() == Some(codes::OVERLOADED.id) => {
            let requested = retry_delay(status).unwrap_or_default();
            let delay = requested.max(OVERLOADED_DELAY_MIN);
            if is_about_one_node(status) {
                CallError::NodeFull { delay, error }
            } else {
                CallError::Overloaded { delay, error }
            }
        }
        // With a longer delay, the leader refuses only new runs, and stays the leader.
        Code::ResourceExhausted
            if code.as_deref() == Some(codes::DISK_WATERMARK.id)
                && retry_delay(status).is_some_and(|delay| delay < SPACE_WITHIN) =>
        {
            CallError::NoSpace(error)
        }
        _ => CallError::Final(error),
    }
}

/// Whether the network has timed out, as opposed to a node that is slow to answer a call.
pub(super) fn is_host_silent(status: &Status) -> bool {
    let causes = std::iter::successors(status.source(), |cause| (*cause).source());
    causes
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| cause.kind() == io::ErrorKind::TimedOut)
}

/// The HTTP status if something else than a node has answered. tonic has it only in its message.
fn http_status(status: &Status) -> Option<&str> {
    let (_, rest) = BEFORE_HTTP_STATUS
        .iter()
        .find_map(|text| status.message().split_once(text))?;
    rest.get(..3).filter(|_| code_of(status).is_none())
}

/// Where nodes have answered before, these answers come from a proxy that is starting, and not from a wrong address.
pub(super) fn lapse_of_proxy(address: &str, status: &Status) -> Option<CallError> {
    let http = http_status(status).filter(|http| !matches!(*http, "401" | "403" | "413"))?;
    Some(in_place_of_node(address, http))
}

fn in_place_of_node(address: &str, http: &str) -> CallError {
    CallError::Temporary(ClientError::no_answer(format_args!(
        "a proxy at {address} answers with HTTP status {http} in place of a node"
    )))
}

/// The error if a proxy has answered in place of a node.
fn error_of_proxy(address: &str, status: &Status) -> Option<CallError> {
    match http_status(status)? {
        "413" => Some(CallError::Unusable(ClientError::Refused {
            code: codes::TOO_LARGE.id.to_owned(),
            message: format!(
                "a proxy at {address} refuses the request as too large (HTTP status 413); remove its limit for the size of requests (in nginx: `client_max_body_size 0`)"
            ),
        })),
        http @ ("408" | "429" | "502" | "503" | "504") => Some(in_place_of_node(address, http)),
        _ => None,
    }
}

/// Whether the node asks for a retry only after the time that a call may take.
fn is_refused_for_long(status: &Status) -> bool {
    retry_delay(status).is_some_and(|delay| delay > CALL_WITHIN)
}

fn is_about_one_node(status: &Status) -> bool {
    let info = status.get_details_error_info();
    let scope = info.and_then(|mut info| info.metadata.remove("scope"));
    scope.as_deref() == Some("node")
}

fn retry_delay(status: &Status) -> Option<Duration> {
    status.get_details_retry_info()?.retry_delay
}

/// An answer with `Unavailable` comes from a proxy whose node is down, so it does not count.
fn is_not_grpc(status: &Status) -> bool {
    let is_known = |text: &str| NOT_GRPC.iter().any(|known| text.contains(known));
    let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
    status.code() != Code::Unavailable
        && code_of(status).is_none()
        && (is_known(status.message()) || causes.any(|cause| is_known(&cause.to_string())))
}

/// The `HF…` code of a status.
fn code_of(status: &Status) -> Option<String> {
    status.get_details_error_info().map(|info| info.reason)
}

fn run_named_by(status: &Status) -> Option<String> {
    status.get_details_error_info()?.metadata.remove("run_id")
}

/// The address of the leader, if the node has refused the call because it does not lead the partition.
fn leader_named_by(status: &Status) -> Option<String> {
    let mut info = status.get_details_error_info()?;
    let leader = info.metadata.remove("leader")?;
    (info.reason == codes::NOT_LEADER.id && !leader.is_empty()).then_some(leader)
}

fn client_error(status: &Status) -> ClientError {
    let message = status.message().to_owned();
    let code = code_of(status).unwrap_or_default();
    match (code.as_str(), status.code()) {
        ("HF2001", _) => ClientError::IdConflict {
            run: run_named_by(status).unwrap_or_default(),
        },
        ("HF2012", _) => ClientError::PositionGone(message),
        ("HF3003" | "HF2005", _) => ClientError::NotFound(message),
        ("HF1001" | "HF1002" | "HF1005", _) => {
            ClientError::Unavailable(format!("[{code}] {message}"))
        }
        ("HF1003", _) => ClientError::TimedOut,
        // The connection has reported this, and not the node.
        ("", Code::Unavailable | Code::Unknown | Code::Cancelled) => {
            ClientError::no_answer(last_cause(status))
        }
        ("", Code::DeadlineExceeded) => ClientError::TimedOut,
        ("", Code::PermissionDenied | Code::Unauthenticated) => ClientError::NotAllowed(message),
        (_, Code::PermissionDenied | Code::Unauthenticated) => {
            ClientError::NotAllowed(format!("[{code}] {message}"))
        }
        ("", other) => ClientError::Refused {
            code: format!("{other:?}"),
            message,
        },
        _ => ClientError::Refused { code, message },
    }
}

/// The last cause says most: "Connection refused" rather than "tcp connect error".
pub(crate) fn last_cause(status: &Status) -> String {
    let causes = std::iter::successors(status.source(), |&cause| cause.source());
    let last = causes.last();
    last.map_or_else(|| status.message().to_owned(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use tonic_types::ErrorDetails;

    use super::*;

    #[test]
    fn only_a_silent_node_is_reported_as_one_that_does_not_answer() {
        let text = |status: &Status| classify("n1:7100", status).into_error().to_string();
        let details = ErrorDetails::with_error_info(codes::NO_LEADER.id, "holdfast", []);
        let why = "this node belongs to no cluster yet";
        let refused = Status::with_error_details(Code::Unavailable, why, details);
        assert_eq!(text(&refused), format!("[HF1001] {why}"));
        let silent = Status::unavailable("connection closed");
        let expected = "no answer from any endpoint: connection closed";
        assert_eq!(text(&silent), expected);
    }

    #[test]
    fn a_broken_connection_is_reported_with_its_last_cause() {
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let failed = anyhow::Error::new(refused).context("tcp connect error");
        let status = Status::from_error(failed.into());
        let error = classify("n1:7100", &status).into_error();
        let expected = "no answer from any endpoint: connection refused";
        assert_eq!(error.to_string(), expected);
    }
}
