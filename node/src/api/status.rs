//! Converts refusals and failures into gRPC statuses with a stable code, a cause and a remedy.
//!
//! Each status has `ErrorInfo { reason: "HF…", domain: "holdfast" }`. Its metadata holds what
//! programs need, so that no program has to parse a message. `RetryInfo` is present if the same
//! call may succeed later.

use std::{collections::HashMap, fmt::Display, time::Duration};

use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt};

use holdfast_codec::wire::{self, BadRequest, payloads::UnreadablePayload};
use holdfast_proto::codes::{self, Code};
use holdfast_raft::{ProposeError, ReadError, StorageFault};
use holdfast_scheduler::{
    ids::RunId,
    reply::{Rejected, Status as RunStatus},
    rows::Fault,
    values::cluster_call::CallTarget,
};

use crate::{diagnostics::problem_log::ProblemLog, storage::disk::LowSpace};

const DOMAIN: &str = "holdfast";
/// The metadata key of the run that a refusal is about.
pub const RUN_ID: &str = "run_id";
pub const TAKEN_BY: &str = "taken_by";
/// The metadata key of the leader's API address.
const LEADER: &str = "leader";
/// This metadata key is present if a change may or may not have been made.
pub const OUTCOME: &str = "outcome";
/// This metadata key has the value `node` if a limit of one node was reached, so that another one may answer.
const SCOPE: &str = "scope";

/// An election takes at most about half a second after a node has died.
/// Clients retry a little earlier.
pub const ELECTION_RETRY: Duration = Duration::from_millis(100);
/// The time in which a workflow usually reads some of its buffered signals or requests.
const OVERFLOW_RETRY: Duration = Duration::from_secs(1);
/// The time in which a node usually handles a large payload.
const MEMORY_RETRY: Duration = Duration::from_millis(500);
/// An election takes less than a second, and a client repeats its requests for much longer.
const IF_THIS_LASTS: &str =
    "if this lasts, check with `holdfast cluster status` which nodes are up";

/// The cause is only in the log and in `/readyz`, because it can contain the IDs of runs.
const UNREADABLE: &str = "the data of this node cannot be read, and its log says why; use another node and replace this one, or restore a backup if the cluster has no other";

type Metadata = HashMap<String, String>;

pub fn with_code(code: Code, message: impl Into<String>) -> Status {
    build(code, message, Metadata::new(), None)
}

fn with_retry(code: Code, message: impl Into<String>, after: Duration) -> Status {
    build(code, message, Metadata::new(), Some(after))
}

fn build(
    code: Code,
    message: impl Into<String>,
    metadata: Metadata,
    retry_after: Option<Duration>,
) -> Status {
    let mut details = ErrorDetails::with_error_info(code.id, DOMAIN, metadata);
    if retry_after.is_some() {
        details.set_retry_info(retry_after);
    }
    Status::with_error_details(code.grpc, message, details)
}

/// The error code of a status. `None` if it comes from the connection to another node.
pub fn code(status: &Status) -> Option<&'static Code> {
    let details = status.get_error_details();
    codes::by_id(&details.error_info()?.reason)
}

fn metadata(key: &str, value: impl Into<String>) -> Metadata {
    Metadata::from([(key.to_owned(), value.into())])
}

/// A refusal that a retry cannot change, even if the code is retryable in other cases.
pub fn precondition(code: Code, message: impl Into<String>) -> Status {
    let grpc = tonic::Code::FailedPrecondition;
    with_code(Code { grpc, ..code }, message)
}

/// A command that the state machine rejected.
pub fn rejected(rejected: &Rejected) -> Status {
    let run = run_of(rejected);
    let metadata = run.map_or_else(Metadata::new, |run| metadata(RUN_ID, run.as_str()));
    let retry_after = match rejected {
        Rejected::SignalOverflow { .. } | Rejected::RequestOverflow { .. } => Some(OVERFLOW_RETRY),
        // The data of an earlier run with this id was deleted, and the new payload with it.
        Rejected::PayloadMissing(_) => Some(ELECTION_RETRY),
        Rejected::TooManyCalls { retry_after, .. } => Some(Duration::from_millis(retry_after.0)),
        _ => None,
    };
    build(
        wire::error_code(rejected),
        rejected.to_string(),
        metadata,
        retry_after,
    )
}

fn run_of(rejected: &Rejected) -> Option<&RunId> {
    match rejected {
        Rejected::IdConflict(run)
        | Rejected::NoSuchRun(run)
        | Rejected::RunDeleted(run)
        | Rejected::RunEnded { run, .. }
        | Rejected::NotNow { run, .. }
        | Rejected::SignalOverflow { run, .. }
        | Rejected::RequestOverflow { run, .. }
        | Rejected::TokenSpent { run, .. }
        | Rejected::KeyReused {
            target: CallTarget::Run(run),
            ..
        }
        | Rejected::TooManyCalls {
            target: CallTarget::Run(run),
            ..
        } => Some(run),
        Rejected::UnknownWorkflow { .. }
        | Rejected::UnknownVersion { .. }
        | Rejected::VersionInUse { .. }
        | Rejected::StaleFence(_)
        | Rejected::SessionEnded(_)
        | Rejected::NoSuchToken
        | Rejected::NoSuchKey(_)
        | Rejected::NoSuchSchedule(_)
        | Rejected::ScheduleExists(_)
        | Rejected::KeyReused { .. }
        | Rejected::TooManyCalls { .. }
        | Rejected::TooLarge { .. }
        | Rejected::PayloadMissing(_)
        | Rejected::Invalid(_) => None,
    }
}

/// The run has ended, and its retention period has passed. Only its status is left.
pub fn forgotten(id: &RunId, status: RunStatus) -> Status {
    let message = format!(
        "run {id} ended as {status}, and its result was deleted after the retention period"
    );
    let metadata = metadata(RUN_ID, id.as_str());
    build(codes::RUN_FORGOTTEN, message, metadata, None)
}

/// There is no run with this ID, because another one has taken its start.
pub fn start_was_taken(id: &RunId, run: &RunId) -> Status {
    let mut ids = metadata(RUN_ID, id.as_str());
    ids.extend(metadata(TAKEN_BY, run.as_str()));
    build(
        codes::NOT_FOUND,
        wire::history::taken_by(id, run),
        ids,
        None,
    )
}

/// A request that is refused before anything is proposed.
pub fn bad_request(error: BadRequest) -> Status {
    with_code(error.code(), error.to_string())
}

fn node_is_full(message: impl Into<String>, retry_after: Duration) -> Status {
    let scope = metadata(SCOPE, "node");
    build(codes::OVERLOADED, message, scope, Some(retry_after))
}

/// The large payloads of other calls take all the memory that this node has for them.
pub fn no_memory() -> Status {
    let message =
        "this node is busy with the large payloads of other calls; retry, or use another node";
    node_is_full(message, MEMORY_RETRY)
}

/// This node has as many calls of a kind as it allows. `what` names them, as in `readers of streams`.
pub fn no_place(max: usize, what: &str) -> Status {
    let message = format!("this node already has {max} {what}; retry, or use another node");
    node_is_full(message, OVERFLOW_RETRY)
}

/// New work has found no room at the gate of a partition.
pub fn too_much_work(partition: u32) -> Status {
    let message = format!(
        "partition {partition} gets more starts, signals and requests than it can commit; retry, and send fewer at once"
    );
    with_retry(codes::OVERLOADED, message, OVERFLOW_RETRY)
}

/// A field with an invalid value.
pub fn invalid(field: &str, problem: impl std::fmt::Display) -> Status {
    with_code(codes::INVALID_INPUT, format!("{field}: {problem}"))
}

/// A payload that its workflow function cannot deserialize.
pub fn unreadable(payload: UnreadablePayload) -> Status {
    invalid(&payload.field, payload.why)
}

/// A command that was not applied, or whose outcome is unknown.
/// `leader` is the API address of the leader.
pub fn propose(error: &ProposeError, leader: Option<String>) -> Status {
    match error {
        ProposeError::NotLeader { group, .. } => not_leader(group.0, leader),
        ProposeError::Overloaded { retry_after, .. } => {
            with_retry(codes::OVERLOADED, error.to_string(), *retry_after)
        }
        ProposeError::TooLarge { .. } => with_code(codes::TOO_LARGE, error.to_string()),
        ProposeError::Unknown => unknown_outcome(error.to_string()),
        ProposeError::Stopped => with_retry(codes::NO_LEADER, error.to_string(), ELECTION_RETRY),
    }
}

/// A change that may or may not have been made.
pub fn unknown_outcome(message: impl Into<String>) -> Status {
    let outcome = metadata(OUTCOME, "unknown");
    build(codes::NO_LEADER, message, outcome, Some(ELECTION_RETRY))
}

/// The error of a change that is made in every partition, and that `changed` partitions have made already. The caller
/// must not conclude that nothing was changed. The change is complete once the call was repeated with the same ID.
pub fn partly_changed(changed: usize, error: Status) -> Status {
    if changed == 0 {
        return error;
    }
    let same_code = code(&error).filter(|code| code.id != codes::NOT_LEADER.id);
    let message = format!(
        "the change is made in some partitions, but not yet in all; repeat it: {}",
        error.message()
    );
    build(
        *same_code.unwrap_or(&codes::NO_LEADER),
        message,
        metadata(OUTCOME, "unknown"),
        Some(ELECTION_RETRY),
    )
}

/// This node does not lead the partition.
/// `leader` is the API address of the leader, if this node knows it.
pub fn not_leader(partition: u32, leader: Option<String>) -> Status {
    let Some(leader) = leader.filter(|address| !address.is_empty()) else {
        // Test harnesses recognize the beginning of this message.
        let message = format!(
            "partition {partition} has no leader that this node knows of; retry shortly, and {IF_THIS_LASTS}"
        );
        return with_retry(codes::NO_LEADER, message, ELECTION_RETRY);
    };
    let message =
        format!("this node does not lead partition {partition}; send the request to {leader}");
    let metadata = metadata(LEADER, leader);
    build(codes::NOT_LEADER, message, metadata, Some(Duration::ZERO))
}

/// A node without a quorum does not know which API keys were revoked.
pub fn keys_not_confirmed() -> Status {
    let message = format!(
        "this node has heard from no majority of the cluster for a second, and cannot tell whether an API key is still valid; retry, or use another node; {IF_THIS_LASTS}"
    );
    with_retry(codes::NO_LEADER, message, ELECTION_RETRY)
}

/// A node with damaged data cannot answer any request, but other nodes can.
pub fn keys_unreadable() -> Status {
    let code = Code {
        grpc: tonic::Code::Unavailable,
        ..codes::INVARIANT_BROKEN
    };
    with_retry(code, UNREADABLE, ELECTION_RETRY)
}

/// A node that has just joined or was down does not know yet whether the cluster has API keys.
pub fn keys_unknown() -> Status {
    let message = "this node is catching up with its cluster, and does not know yet whether a request needs an API key; retry, use another node, or run `holdfast cluster status` on the machine of this node";
    with_retry(codes::NO_LEADER, message, ELECTION_RETRY)
}

/// The leader needs an API key, and this node does not know yet that the cluster has any.
pub fn keys_not_read() -> Status {
    let message = "the cluster has just got its first API key, which this node has not read yet; retry, or use another node";
    with_retry(codes::NO_LEADER, message, ELECTION_RETRY)
}

/// A read that failed.
pub fn read(error: &ReadError) -> Status {
    match error {
        ReadError::NoLeader { .. } => {
            let message = format!("{error}; {IF_THIS_LASTS}");
            with_retry(codes::NO_LEADER, message, ELECTION_RETRY)
        }
        ReadError::Stopped => with_retry(codes::NO_LEADER, error.to_string(), ELECTION_RETRY),
        ReadError::Behind { .. } | ReadError::Unfit => with_retry(
            codes::POSITION_NOT_REACHED,
            error.to_string(),
            ELECTION_RETRY,
        ),
        ReadError::Storage(fault @ StorageFault::Diverged { .. }) => {
            with_code(codes::REPLICAS_DIFFER, fault.to_string())
        }
        // The other nodes continue the cluster, and clients try them after this code.
        ReadError::Storage(fault @ StorageFault::MajorityWorked { .. }) => {
            with_retry(codes::NO_LEADER, fault.to_string(), ELECTION_RETRY)
        }
        ReadError::Storage(fault) => {
            log_unreadable(fault);
            with_code(codes::INVARIANT_BROKEN, UNREADABLE)
        }
    }
}

/// A stored row that cannot be decoded.
pub fn fault(fault: &Fault) -> Status {
    log_unreadable(fault);
    with_code(codes::INVARIANT_BROKEN, UNREADABLE)
}

/// Every request may notice the problem.
fn log_unreadable(fault: &dyn Display) {
    static LOG: ProblemLog = ProblemLog::new();
    if LOG.is_due() {
        tracing::error!(%fault, "cannot read the rows of this replica");
    }
}

/// The state machine returned a reply that does not belong to the command.
pub fn unexpected_reply(command: &str) -> Status {
    tracing::error!(command, "a command got a reply of the wrong type");
    with_code(
        codes::INVARIANT_BROKEN,
        format!("internal error: wrong type of reply to {command}; please report this"),
    )
}

/// The command violated an invariant, and its run is now quarantined.
pub fn quarantined() -> Status {
    with_code(
        codes::INVARIANT_BROKEN,
        "internal error: the request violated an invariant, and its run is quarantined; run `holdfast run explain` for details, and please report this",
    )
}

/// The same call may succeed in a moment. Workers in other languages repeat a call only if its answer says that they
/// may, and clients report an answer without a code as silence.
pub fn retry_soon(message: impl Into<String>) -> Status {
    with_retry(codes::NO_LEADER, message, Duration::from_secs(1))
}

pub fn not_formed() -> Status {
    retry_soon("this node belongs to no cluster yet; run `holdfast cluster init`")
}

impl From<LowSpace> for Status {
    fn from(low: LowSpace) -> Self {
        let LowSpace {
            free_percent,
            threshold_percent,
            refused,
            retry_after,
        } = low;
        with_retry(
            codes::DISK_WATERMARK,
            format!(
                "{free_percent} % of the disk is free, less than the threshold of {threshold_percent} %: {refused} refused; free space on the nodes, or delete finished runs earlier, for example with `holdfast cluster set retention.completed=1d`"
            ),
            retry_after,
        )
    }
}

#[cfg(test)]
mod tests {
    use holdfast_raft::GroupId;
    use holdfast_scheduler::ids::PayloadId;

    use super::*;

    #[test]
    fn a_status_contains_its_code_the_leader_and_the_time_to_retry() {
        let not_leader = ProposeError::NotLeader {
            group: GroupId(1),
            leader: None,
        };
        let status = propose(&not_leader, Some("n2:7100".into()));
        let details = status.get_error_details();
        let info = details.error_info().unwrap();
        assert_eq!(
            (info.reason.as_str(), info.domain.as_str()),
            ("HF1002", "holdfast")
        );
        assert_eq!(info.metadata[LEADER], "n2:7100");
        let without_leader = propose(&not_leader, None).get_error_details();
        assert_eq!(without_leader.error_info().unwrap().reason, "HF1001");
        let missing = rejected(&Rejected::PayloadMissing(PayloadId::default()));
        for details in [without_leader, missing.get_error_details()] {
            let retry = details.retry_info().unwrap();
            assert!(retry.retry_delay.is_some());
        }
    }

    #[test]
    fn a_change_of_some_partitions_is_never_reported_as_refused() {
        let refused = || not_leader(2, Some("n2:7100".to_owned()));
        assert_eq!(code(&partly_changed(0, refused())).unwrap().id, "HF1002");
        let status = partly_changed(1, refused());
        let info = status.get_error_details().error_info().unwrap().clone();
        assert_eq!(info.reason, "HF1001");
        assert_eq!(info.metadata[OUTCOME], "unknown");
    }

    #[test]
    fn a_refusal_has_the_grpc_code_of_its_meaning() {
        let run = RunId::new("order-1").unwrap();
        let conflict = rejected(&Rejected::IdConflict(run.clone()));
        assert_eq!(conflict.code(), tonic::Code::AlreadyExists);
        let unknown = rejected(&Rejected::NoSuchRun(run));
        assert_eq!(unknown.code(), tonic::Code::NotFound);
    }

    #[test]
    fn a_conflict_names_its_run_in_a_field_and_in_the_second_word_of_the_message() {
        let conflict = rejected(&Rejected::IdConflict(RunId::new("order-1").unwrap()));
        let details = conflict.get_error_details();
        assert_eq!(details.error_info().unwrap().metadata[RUN_ID], "order-1");
        // Released clients read the run ID from the message.
        let second_word = conflict.message().split_whitespace().nth(1);
        assert_eq!(second_word, Some("order-1"));
    }
}
