//! The open operations of a run and its pending undos, as clients see them.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    ids::{Fence, LimitName, Name, OperationNo, SessionId},
    time::Timestamp,
    values::{
        map::Map,
        run::{OpenKind, Run},
        step::{AttemptState, Attempts, PendingUndo, Step},
    },
};

/// An open operation of a run, or a pending undo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenView {
    pub operation: OperationNo,
    /// The name of the step or signal, the names of the requests, or `sleep`.
    pub name: String,
    /// One of `attempt_state`, or `timer`, `wait`, `receive` or `map`.
    pub state: &'static str,
    /// The number of attempts so far.
    pub attempt: u32,
    /// The time of the next attempt, the timer, or the timeout of the wait or of the running attempt.
    pub due: Option<Timestamp>,
    pub last_error: String,
    pub limits: Vec<LimitName>,
    /// `None` for steps that the driver executes.
    pub queue: Option<Name>,
    pub lease: Option<(SessionId, Fence)>,
    /// A description of the answer that a wait expects.
    pub shape: Option<Arc<str>>,
    /// The value that an attempt has saved for later ones.
    pub saved: Option<Bytes>,
    /// Set for a map.
    pub items: Option<ItemCounts>,
}

/// The progress of a map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ItemCounts {
    pub all: u32,
    pub done: u32,
    pub failed: u32,
    pub in_flight: u32,
    /// The first item that waits for a person.
    pub stuck: Option<OperationNo>,
}

/// The open steps, maps, timers and waits of a run, sorted by operation. A map stands for its items.
pub fn open_operations(run: &Run) -> Vec<OpenView> {
    let operations = run.open.iter().filter_map(|(operation, open)| {
        let view = match &open.kind {
            OpenKind::Step(_) if run.is_item(*operation) => return None,
            OpenKind::Step(step) => open_step(*operation, step),
            OpenKind::Timer { due } => OpenView {
                due: Some(*due),
                ..without_attempts(*operation, "sleep", "timer")
            },
            OpenKind::Wait {
                signal, due, shape, ..
            } => OpenView {
                due: *due,
                shape: shape.clone(),
                ..without_attempts(*operation, signal.as_str(), "wait")
            },
            OpenKind::Receive { names, due, .. } => {
                let names: Vec<&str> = names.iter().map(Name::as_str).collect();
                OpenView {
                    due: *due,
                    ..without_attempts(*operation, &names.join(", "), "receive")
                }
            }
            OpenKind::UndoTo(_) => return None, // its undos are listed
        };
        Some(view)
    });
    let maps = run.maps.iter().map(|map| open_map(run, map));
    let mut all: Vec<OpenView> = operations.chain(maps).collect();
    all.sort_by_key(|open| open.operation);
    all
}

/// A map has the last error of the first item that is retried or held.
fn open_map(run: &Run, map: &Map) -> OpenView {
    let step = &map.spec.step;
    let has_failed = |(_, item): &(OperationNo, &Step)| !item.attempts.last_error.is_empty();
    let last_error = run.items_of(map).find(has_failed).map(|(operation, item)| {
        let position = map.position_of(operation);
        format!("item {position}: {}", item.attempts.last_error)
    });
    let retries = run.items_of(map);
    let retries = retries.filter_map(|(_, item)| item.attempts.retry_at());
    let mut stuck = run.items_of(map);
    let stuck = stuck.find(|(_, item)| item.attempts.is_held());
    OpenView {
        due: retries.min(),
        last_error: last_error.unwrap_or_default(),
        limits: step.limits.clone(),
        items: Some(ItemCounts {
            all: map.spec.items,
            done: map.done,
            failed: map.failed,
            in_flight: u32::try_from(run.items_of(map).count()).unwrap_or(u32::MAX),
            stuck: stuck.map(|(operation, _)| operation),
        }),
        ..without_attempts(map.operation, step.step.as_str(), "map")
    }
}

fn without_attempts(operation: OperationNo, name: &str, state: &'static str) -> OpenView {
    OpenView {
        operation,
        name: name.to_owned(),
        state,
        attempt: 0,
        due: None,
        last_error: String::new(),
        limits: Vec::new(),
        queue: None,
        lease: None,
        shape: None,
        saved: None,
        items: None,
    }
}

pub(crate) fn open_step(operation: OperationNo, step: &Step) -> OpenView {
    OpenView {
        queue: step.queue.clone(),
        limits: step.limits.clone(),
        due: step.attempts.retry_at().or(step.times_out_at()),
        // Commands take this name, also while the probe has its turn.
        ..with_attempts(operation, &step.step, &step.attempts)
    }
}

pub(crate) fn open_undo(undo: &PendingUndo, attempts: &Attempts) -> OpenView {
    OpenView {
        queue: Some(undo.queue.clone()),
        ..with_attempts(undo.operation, &undo.undo, attempts)
    }
}

fn with_attempts(operation: OperationNo, name: &Name, attempts: &Attempts) -> OpenView {
    OpenView {
        attempt: attempts.count,
        due: attempts.retry_at(),
        last_error: attempts.last_error.clone(),
        lease: attempts.lease().map(|lease| (lease.session, lease.fence)),
        saved: attempts.saved_value().cloned(),
        ..without_attempts(operation, name.as_str(), attempt_state(attempts))
    }
}

/// The state of attempts as the API names it.
pub fn attempt_state(attempts: &Attempts) -> &'static str {
    match &attempts.state {
        AttemptState::WaitingForLimit { .. } => "waits-for-limit",
        AttemptState::Scheduled { .. } => "scheduled",
        AttemptState::Sent(_) => "sent",
        AttemptState::Leased(_) => "leased",
        AttemptState::Backoff { .. } if attempts.is_polling() => "polling",
        AttemptState::Backoff { .. } => "backoff",
        AttemptState::Held => "held",
    }
}

/// The state of an undo as the API names it.
pub fn undo_state(run: &Run, undo: &PendingUndo) -> &'static str {
    match &undo.attempts {
        Some(attempts) => attempt_state(attempts),
        None if run.step(undo.operation).is_some() => "waits-for-step",
        None if undo.requested => "scheduled",
        None if undo.withdrawn && !run.is_ending() => "withdrawn",
        None => "owed",
    }
}
