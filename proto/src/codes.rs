//! The table of error codes, with the HTTP status, gRPC status and exit code of each.
//!
//! `docs/reference/errors` has a page for each code. Workflows have failure codes of their own, which never
//! begin with `HF`. HF6001, HF6003, HF6004 and HF6005 are missing here, because a node or replica that
//! fails with one of them answers no request.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Code {
    /// `HF` and four digits. An id is never reused.
    pub id: &'static str,
    pub name: &'static str,
    pub http: u16,
    pub grpc: tonic::Code,
    /// The exit code of the command line.
    pub exit: u8,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $constant:ident = $id:ident $name:ident $http:literal $grpc:ident $exit:literal;)*) => {
        $(
            $(#[$doc])*
            pub const $constant: Code = Code {
                id: stringify!($id),
                name: stringify!($name),
                http: $http,
                grpc: tonic::Code::$grpc,
                exit: $exit,
            };
        )*
        pub const ALL: &[Code] = &[$($constant),*];
    };
}
codes! {
    /// The node knows no leader of the partition.
    NO_LEADER = HF1001 NoLeader 503 Unavailable 7;
    /// Another node leads the partition. The error contains its address.
    NOT_LEADER = HF1002 NotLeader 503 Unavailable 7;
    /// The node did not apply the requested log position in time.
    POSITION_NOT_REACHED = HF1003 PositionNotReached 504 DeadlineExceeded 6;
    /// The leader's disk is nearly full, or a disk is too full for a backup.
    DISK_WATERMARK = HF1004 DiskWatermark 507 ResourceExhausted 1;
    /// The partition has too many pending requests.
    OVERLOADED = HF1005 Overloaded 429 ResourceExhausted 1;
    /// A backup could not be made, although the request was valid.
    BACKUP_FAILED = HF1006 BackupFailed 502 FailedPrecondition 1;
    /// A run with this id exists and has another input.
    ID_CONFLICT = HF2001 IdConflict 409 AlreadyExists 8;
    /// The run has ended, or its state does not allow the change.
    RUN_ENDED = HF2002 RunEnded 409 FailedPrecondition 8;
    /// The run has too many unread signals, or too many requests without a reply.
    SIGNAL_OVERFLOW = HF2003 SignalOverflow 429 ResourceExhausted 8;
    /// The run's journal does not match the code of the requested workflow version.
    WOULD_DIVERGE = HF2004 WouldDiverge 409 FailedPrecondition 8;
    /// The retention period of the run has passed. Only its status is left.
    RUN_FORGOTTEN = HF2005 RunForgotten 410 NotFound 3;
    /// The wait has already ended or has another answer.
    TOKEN_SPENT = HF2006 TokenSpent 409 FailedPrecondition 8;
    /// The idempotency key was used for another request.
    KEY_REUSED = HF2007 KeyReused 409 AlreadyExists 8;
    /// The workflow function has refused the request.
    REQUEST_REFUSED = HF2008 RequestRefused 422 FailedPrecondition 4;
    /// The request was withdrawn before the workflow function received it.
    REQUEST_WITHDRAWN = HF2009 RequestWithdrawn 409 Aborted 8;
    /// The run has ended before its function received the request.
    REQUEST_NOT_RECEIVED = HF2010 RequestNotReceived 409 FailedPrecondition 8;
    /// The workflow function has received the request, and has ended or folded without a reply.
    REQUEST_UNANSWERED = HF2011 RequestUnanswered 409 FailedPrecondition 5;
    /// Batches after this position of a stream are deleted.
    POSITION_GONE = HF2012 PositionGone 410 OutOfRange 3;
    /// A schedule with this name exists and has another definition.
    SCHEDULE_CONFLICT = HF2100 ScheduleConflict 409 AlreadyExists 8;
    /// A value exceeds its limit.
    TOO_LARGE = HF3001 TooLarge 413 InvalidArgument 2;
    /// A value is malformed.
    INVALID_INPUT = HF3002 InvalidInput 422 InvalidArgument 2;
    /// The requested object does not exist.
    NOT_FOUND = HF3003 NotFound 404 NotFound 3;
    /// The cluster needs an API key, and the request has none.
    KEY_MISSING = HF4001 KeyMissing 401 Unauthenticated 9;
    /// The caller may not do this.
    FORBIDDEN = HF4002 Forbidden 403 PermissionDenied 9;
    /// The cluster does not know the API key.
    KEY_UNKNOWN = HF4003 KeyUnknown 401 Unauthenticated 9;
    /// The API key has expired.
    KEY_EXPIRED = HF4004 KeyExpired 401 Unauthenticated 9;
    /// The API key was revoked.
    KEY_REVOKED = HF4005 KeyRevoked 401 Unauthenticated 9;
    /// The role of the API key does not permit the request.
    ROLE_INSUFFICIENT = HF4006 RoleInsufficient 403 PermissionDenied 9;
    /// The API key is limited to other workflows or queues.
    OUTSIDE_LIMITS = HF4007 OutsideLimits 403 PermissionDenied 9;
    /// The client and the node cannot agree on TLS.
    TLS_MISMATCH = HF4100 TlsMismatch 426 FailedPrecondition 9;
    /// The worker has lost the lease.
    STALE_FENCE = HF5001 StaleFence 409 Aborted 8;
    /// The workflow's code does not match the run's journal.
    DIVERGED = HF5002 Diverged 409 FailedPrecondition 8;
    /// Worker and node have no protocol version in common.
    PROTOCOL_UNSUPPORTED = HF5003 ProtocolUnsupported 426 FailedPrecondition 1;
    /// The worker's session has expired.
    SESSION_ENDED = HF5004 SessionEnded 409 FailedPrecondition 8;
    /// This replica's data differs from that of a majority.
    REPLICAS_DIFFER = HF6002 ReplicasDiffer 503 Unavailable 1;
    /// Holdfast has a bug.
    INVARIANT_BROKEN = HF9001 InvariantBroken 500 Internal 1;
}

pub fn by_id(id: &str) -> Option<&'static Code> {
    ALL.iter().find(|code| code.id == id)
}
