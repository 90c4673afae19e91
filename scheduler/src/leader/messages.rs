//! What `LeaderCore` receives and what it requests in return.

use std::{collections::BTreeSet, sync::Arc};

use super::{Demand, LeaderView};
use crate::{
    commands::waits::signal::first_wait,
    effect::Effect,
    entry::{AnswerKind, ClientCommand, CollectExpiredRuns, LeaderCommand, Work},
    ids::{Epoch, Fence, Name, RunId, SessionId},
    reply::{JournalRow, Reply, Status, StepGrant},
    values::run::{Run, Session},
};

#[derive(Debug)]
pub enum Input {
    /// Replaces everything that is known: at start, after a snapshot, or if too many effects were
    /// lost.
    Rebuild {
        view: Box<LeaderView>,
        sessions: Vec<Arc<Session>>,
    },
    /// Replaces what is known of one run. `None` if it has ended.
    ReloadRun(RunId, Option<Arc<Run>>),
    /// The effects of an applied entry.
    Effects(Vec<Effect>),
    /// This node has applied its own `BecomeLeader`.
    BecameLeader(Epoch),
    LostLeadership,
    Tick,
    /// A worker opened its stream. The effects of its `Attach` arrived before.
    StreamOpened(SessionId),
    /// The API key of a worker is limited to these workflows. This follows its `StreamOpened`.
    KeyLimited {
        session: SessionId,
        workflows: BTreeSet<Name>,
    },
    StreamClosed(SessionId),
    /// A worker is asked to shut down.
    Draining(SessionId),
    /// A heartbeat of a worker arrived on its stream.
    Heartbeat {
        session: SessionId,
        number: u64,
        /// The age of the newest acknowledgement by a quorum.
        ack_age_ms: u64,
    },
    /// How much work the worker accepts on this stream, counted from its opening.
    Credit {
        session: SessionId,
        drives: u64,
        /// Steps outside of drives.
        steps: u64,
    },
    /// The worker accepts exactly this many more runs, whatever was counted before.
    UnusedDrives(SessionId, u64),
    /// A worker without a stream asks for this many steps, besides those that it has. Each request
    /// replaces the one before, and 0 withdraws it.
    Polled {
        session: SessionId,
        /// The leases that the worker has.
        held: Vec<Fence>,
        steps: u64,
    },
    /// An attempt sent a heartbeat without progress.
    AttemptAlive(Fence),
    /// A worker wants the lease of an overdue attempt to end, although the attempt goes on.
    AttemptGivenUp(SessionId, Fence),
    /// Messages to or from a worker wait for a large one. Its next heartbeat follows.
    Delayed(SessionId),
    /// Whether the steps of a worker cannot run, for example because its event loop is blocked.
    Stalled {
        session: SessionId,
        is_stalled: bool,
    },
    /// A start is being proposed. Commands that are proposed from now on are applied after it.
    RunStarting {
        run: RunId,
        workflow: Name,
    },
    /// The same for a signal or an answer that this run waits for.
    RunWaking(Arc<Run>),
    /// There are runs to delete.
    ExpiredRuns(CollectExpiredRuns),
    /// The outcome of a command that `Output::Propose` requested.
    CommandDone {
        id: u64,
        outcome: CommandOutcome,
    },
}

impl Input {
    /// What the leader should know while this command is being proposed. `None` if no run will need a worker after it.
    pub fn before(
        command: &ClientCommand,
        read_run: impl FnOnce(&RunId) -> Option<Arc<Run>>,
    ) -> Option<Self> {
        let run = match command {
            ClientCommand::Start(start) => {
                let (run, workflow) = (start.run.clone(), start.workflow.clone());
                return Some(Self::RunStarting { run, workflow });
            }
            ClientCommand::Signal(signal) => {
                read_run(&signal.run).filter(|run| first_wait(run, &signal.name).is_some())?
            }
            ClientCommand::SendRequest(send) => match read_run(&send.run) {
                Some(run) => Some(run)
                    .filter(|run| run.awaits_request(&send.name) || run.is_between_requests())?,
                None => {
                    let (run, workflow) = (send.run.clone(), send.start.as_ref()?.workflow.clone());
                    return Some(Self::RunStarting { run, workflow });
                }
            },
            ClientCommand::SettleOutgoing(settled) => read_run(&settled.sender)
                .filter(|run| run.sent_requests().any(|(_, key)| key == settled.key))?,
            ClientCommand::AnswerWait(answer) if answer.kind != Some(AnswerKind::Heartbeat) => {
                read_run(&answer.run)?
            }
            _ => return None,
        };
        (run.status() == Status::Waiting).then_some(Self::RunWaking(run))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandOutcome {
    Done,
    /// Done, and the same command would find more to do.
    More,
    /// Applied without a change.
    NothingToDo,
    /// Not applied, or applied under another epoch. Nothing changed, and the work remains.
    Refused,
    /// It may have been applied or not.
    Unknown,
}

impl CommandOutcome {
    /// The outcome of a command that was applied.
    pub fn of(reply: &Reply) -> Self {
        match reply {
            Reply::Processed { has_more: true, .. } => Self::More,
            Reply::NothingToDo => Self::NothingToDo,
            Reply::WrongEpoch => Self::Refused,
            _ => Self::Done,
        }
    }

    /// Whether the command may have had no effect although its work remains.
    pub(super) fn has_failed(self) -> bool {
        matches!(self, Self::Refused | Self::Unknown)
    }

    pub(super) fn leaves_work(self) -> bool {
        matches!(self, Self::More) || self.has_failed()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Propose a command under the current epoch, and report its outcome as `Input::CommandDone`.
    Propose { id: u64, command: LeaderCommand },
    /// Confirm a heartbeat.
    Echo { session: SessionId, number: u64 },
    /// Send a run to its driver, with the journal rows that it lacks.
    Drive {
        session: SessionId,
        run: RunId,
        fence: Fence,
    },
    /// Send a step, a probe or an undo to a worker.
    Execute {
        session: SessionId,
        work: Work,
        fence: Fence,
    },
    /// Send a driver what happened outside of its run, and local steps that it may begin.
    News {
        session: SessionId,
        run: RunId,
        fence: Fence,
        rows: Vec<JournalRow>,
        grants: Vec<StepGrant>,
    },
    /// Send again everything of these leases that the worker does not have.
    Reoffer {
        session: SessionId,
        leases: Vec<(Work, Fence)>,
    },
    /// Tell a worker to stop a drive or an attempt.
    Stop {
        session: SessionId,
        work: Work,
        fence: Fence,
        why: &'static str,
    },
    /// Ask a worker to say when an attempt has stopped.
    ConfirmStop { session: SessionId, fence: Fence },
    /// Tell a worker that its session has ended, and close its stream.
    SessionEnded(SessionId),
    /// Says how many places of a worker this partition needs.
    Demand { session: SessionId, demand: Demand },
}

impl Output {
    /// The session whose worker gets something. `None` for a proposal.
    pub fn session(&self) -> Option<SessionId> {
        match self {
            Self::Propose { .. } => None,
            Self::Echo { session, .. }
            | Self::Drive { session, .. }
            | Self::Execute { session, .. }
            | Self::News { session, .. }
            | Self::Reoffer { session, .. }
            | Self::Stop { session, .. }
            | Self::ConfirmStop { session, .. }
            | Self::Demand { session, .. }
            | Self::SessionEnded(session) => Some(*session),
        }
    }
}

/// Sends a row of the journal to the driver of a run. Rows that follow each other share one output,
/// because many children of a run may end at once.
pub(super) fn add_news(
    outputs: &mut Vec<Output>,
    session: SessionId,
    run: RunId,
    fence: Fence,
    row: Arc<JournalRow>,
) {
    let row = Arc::unwrap_or_clone(row);
    if let Some(Output::News {
        fence: last, rows, ..
    }) = outputs.last_mut()
        && *last == fence
    {
        rows.push(row);
        return;
    }
    outputs.push(Output::News {
        session,
        run,
        fence,
        rows: vec![row],
        grants: Vec::new(),
    });
}
