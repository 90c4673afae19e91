//! The steps, timers and waits of a run that have no outcome yet.

use std::sync::Arc;

use litemap::LiteMap;

use super::Run;
use crate::{
    entry::{Fallible, OperationKind},
    ids::{Name, OperationNo, StepKey, Token},
    time::Timestamp,
    values::outgoing::OutgoingKey,
    values::step::{AttemptState, Step},
};

/// A sorted vector, because most runs have few open operations and every command looks through them.
pub type OpenOperations = LiteMap<OperationNo, OpenOperation>;

/// An operation of the workflow that has no outcome yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenOperation {
    pub key: StepKey,
    pub kind: OpenKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenKind {
    Step(Arc<Step>),
    Timer {
        due: Timestamp,
    },
    /// The fields are those of `OperationKind::Wait`.
    Wait {
        signal: Name,
        due: Option<Timestamp>,
        ask: Option<String>,
        token: Option<Token>,
        yes_or_no: bool,
        shape: Option<Arc<str>>,
        fallible: Option<Fallible>,
        since: Timestamp,
        last_heartbeat: Option<Timestamp>,
    },
    /// Waits for a request with one of these names.
    Receive {
        names: Vec<Name>,
        due: Option<Timestamp>,
        since: Timestamp,
    },
    /// The steps since this operation are being undone.
    UndoTo(OperationNo),
}

impl OpenKind {
    /// The wait that an operation has opened at this time. `None` for other operations.
    pub fn wait(operation: &OperationKind, since: Timestamp) -> Option<Self> {
        if let OperationKind::Receive { names, timeout } = operation {
            return Some(Self::Receive {
                names: names.clone(),
                due: timeout.map(|timeout| since.after(timeout)),
                since,
            });
        }
        let OperationKind::Wait {
            signal,
            timeout,
            ask,
            token,
            yes_or_no,
            shape,
            fallible,
        } = operation
        else {
            return None;
        };
        Some(Self::Wait {
            signal: signal.clone(),
            due: timeout.map(|timeout| since.after(timeout)),
            ask: ask.clone(),
            token: *token,
            yes_or_no: *yes_or_no,
            shape: shape.clone(),
            fallible: *fallible,
            since,
            last_heartbeat: None,
        })
    }

    /// Whether it waits for a signal, an answer or a request.
    pub fn is_wait(&self) -> bool {
        matches!(self, Self::Wait { .. } | Self::Receive { .. })
    }

    /// When a wait fails unless it gets a heartbeat.
    pub fn heartbeat_due(&self) -> Option<Timestamp> {
        let Self::Wait {
            fallible,
            since,
            last_heartbeat,
            ..
        } = self
        else {
            return None;
        };
        let longest = fallible.as_ref()?.heartbeat?;
        Some(last_heartbeat.unwrap_or(*since).after(longest))
    }
}

impl Run {
    pub fn add_open_operation(&mut self, operation: OperationNo, key: StepKey, kind: OpenKind) {
        let before = self.open.insert(operation, OpenOperation { key, kind });
        assert!(
            before.is_none(),
            "intent {operation} of run {} was opened twice",
            self.id
        );
    }

    pub fn step(&self, operation: OperationNo) -> Option<&Step> {
        match self.open.get(&operation).map(|open| &open.kind) {
            Some(OpenKind::Step(step)) => Some(step),
            Some(
                OpenKind::Timer { .. }
                | OpenKind::Wait { .. }
                | OpenKind::Receive { .. }
                | OpenKind::UndoTo(_),
            )
            | None => None,
        }
    }

    pub fn step_mut(&mut self, operation: OperationNo) -> Option<&mut Step> {
        match self.open.get_mut(&operation).map(|open| &mut open.kind) {
            Some(OpenKind::Step(step)) => Some(Arc::make_mut(step)),
            Some(
                OpenKind::Timer { .. }
                | OpenKind::Wait { .. }
                | OpenKind::Receive { .. }
                | OpenKind::UndoTo(_),
            )
            | None => None,
        }
    }

    pub fn steps(&self) -> impl Iterator<Item = (OperationNo, &Step)> {
        self.open
            .iter()
            .filter_map(|(operation, open)| match &open.kind {
                OpenKind::Step(step) => Some((*operation, &**step)),
                OpenKind::Timer { .. }
                | OpenKind::Wait { .. }
                | OpenKind::Receive { .. }
                | OpenKind::UndoTo(_) => None,
            })
    }

    /// All open waits that people are expected to answer, each with the time when it began.
    pub fn questions(&self) -> impl Iterator<Item = (OperationNo, Timestamp)> {
        self.open
            .iter()
            .filter_map(|(operation, open)| match &open.kind {
                OpenKind::Wait {
                    ask: Some(_),
                    since,
                    ..
                } => Some((*operation, *since)),
                OpenKind::Wait { .. }
                | OpenKind::Receive { .. }
                | OpenKind::Step(_)
                | OpenKind::Timer { .. }
                | OpenKind::UndoTo(_) => None,
            })
    }

    /// The open operations that wait for requests, with the names that they accept.
    pub fn receives(&self) -> impl Iterator<Item = (OperationNo, &[Name])> {
        self.open.iter().filter_map(|(operation, open)| {
            let OpenKind::Receive { names, .. } = &open.kind else {
                return None;
            };
            Some((*operation, &names[..]))
        })
    }

    pub fn awaits_request(&self, name: &Name) -> bool {
        self.receives().any(|(_, names)| names.contains(name))
    }

    /// Whether the result of an open step is not needed any more, so that it is not retried.
    pub fn is_withdrawn(&self, operation: OperationNo) -> bool {
        self.is_ending() || self.step(operation).is_some_and(|step| step.withdrawn)
    }

    /// Whether no operation of the workflow is open.
    pub fn awaits_nothing(&self) -> bool {
        self.open.is_empty() && self.maps.is_empty() && self.children.open == 0
    }

    /// The steps and undos that are requests to other runs, and wait for their outcomes.
    pub fn sent_requests(&self) -> impl Iterator<Item = (OperationNo, OutgoingKey)> {
        let steps = self
            .steps()
            .filter_map(|(operation, step)| Some((operation, step.attempts.sent()?)));
        let undos = self.undos.iter();
        steps
            .chain(undos.filter_map(|undo| Some((undo.operation, undo.attempts.as_ref()?.sent()?))))
    }

    pub fn has_leased_step(&self) -> bool {
        self.steps()
            .any(|(_, step)| step.attempts.lease().is_some())
    }

    /// Whether the driver executes a local step, or will be able to as soon as it has a free slot.
    pub fn has_local_work(&self) -> bool {
        self.steps().any(|(_, step)| {
            step.is_local()
                && matches!(
                    step.attempts.state,
                    AttemptState::Leased(_) | AttemptState::Scheduled { .. }
                )
        })
    }

    /// The number of local steps that the driver executes now.
    pub fn local_steps_in_flight(&self) -> u32 {
        let leased = self
            .steps()
            .filter(|(_, step)| step.is_local() && step.attempts.lease().is_some());
        u32::try_from(leased.count()).unwrap_or(u32::MAX)
    }
}
