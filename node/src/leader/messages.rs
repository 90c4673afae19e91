//! `ToLeader` and `Heartbeat`: what the work streams and the API send to the leader task.

use tokio::sync::{mpsc, oneshot};

use holdfast_scheduler::{
    entry::Command,
    ids::{Fence, Name, RunId, SessionId},
    leader::{Input, Overview},
};

use super::ProposalResult;
use crate::workers::streams::Streams;

/// The queues of a leader task.
pub struct Inbox {
    pub messages: mpsc::Receiver<ToLeader>,
    pub heartbeats: mpsc::Receiver<Heartbeat>,
}

#[derive(Debug)]
pub enum Heartbeat {
    /// A heartbeat of a worker on its stream.
    Stream {
        session: SessionId,
        number: u64,
        /// Whether messages to or from the worker wait for a large one.
        is_delayed: bool,
        /// Whether its steps cannot run.
        is_stalled: bool,
    },
    /// A heartbeat of a worker without a stream. It may keep its leases only if the reply says so.
    Call(SessionId, oneshot::Sender<bool>),
    /// A heartbeat of an attempt, without progress to record.
    Attempt(Fence),
    /// A worker gives up an attempt that goes on after its timeout.
    GivenUp(SessionId, Fence),
    /// Measures how long heartbeats wait. The task drops the sender.
    Probe(oneshot::Sender<()>),
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each is moved once")]
pub enum ToLeader {
    /// The worker was welcomed, and its stream is in `Streams`.
    Opened(SessionId),
    Closed(SessionId),
    /// The worker is asked to shut down.
    Draining(SessionId),
    /// How many drives and steps the worker accepts in total on this stream.
    Credit {
        session: SessionId,
        /// The number of the stream.
        stream: u64,
        drives: u64,
        steps: u64,
    },
    /// How many more runs the worker accepts on this stream, whatever was counted before.
    UnusedDrives {
        session: SessionId,
        stream: u64,
        unused: u64,
    },
    /// A worker without a stream waits for this many steps, besides those that it has. With 0, it waits no more.
    Poll {
        session: SessionId,
        /// The leases that the worker has.
        held: Vec<Fence>,
        steps: u64,
    },
    /// The worker does not have the workflow function in memory, and needs the whole journal.
    NeedJournal(SessionId, RunId, Fence),
    /// Returns which work waits, and which worker holds which leases.
    Inspect(oneshot::Sender<Overview>),
    /// An Advance was proposed that starts these child runs, each with its workflow. If a worker has room, they are
    /// granted to it right behind that.
    ChildrenStarting(Vec<(RunId, Name)>),
    /// Proposes a command that starts or wakes a run. If a worker has room, the run is granted to it in the same log
    /// entry.
    Propose {
        command: Command,
        /// What the command is expected to do.
        expected: Input,
        reply: oneshot::Sender<ProposalResult>,
    },
}

impl ToLeader {
    /// Whether the message needs the effects that are in the queue: it is about a session that may just have been
    /// attached, or it asks for leases, whose effects do not wake the leader.
    pub(super) fn needs_effects(&self) -> bool {
        matches!(self, Self::Opened(_) | Self::Poll { .. } | Self::Inspect(_))
    }

    /// Whether the message was valid only for a stream that its worker has replaced since.
    pub(super) fn is_outdated(&self, streams: &Streams) -> bool {
        match self {
            Self::Credit {
                session, stream, ..
            }
            | Self::UnusedDrives {
                session, stream, ..
            } => streams.of(*session).is_none_or(|open| open.id() != *stream),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workers::streams::{AttachedWorker, Stream};

    #[test]
    fn credit_does_not_count_once_its_worker_has_opened_another_stream() {
        let (streams, session) = (Streams::default(), SessionId(7));
        let is_outdated = |stream: &Stream| {
            let credit = ToLeader::Credit {
                session,
                stream: stream.id(),
                drives: 8,
                steps: 105,
            };
            credit.is_outdated(&streams)
        };
        let (older, _older_queue) = Stream::open(AttachedWorker::default());
        streams.insert(session, older.clone());
        assert!(!is_outdated(&older));
        let (newer, _newer_queue) = Stream::open(AttachedWorker::default());
        streams.insert(session, newer.clone());
        assert!(is_outdated(&older) && !is_outdated(&newer));
    }
}
