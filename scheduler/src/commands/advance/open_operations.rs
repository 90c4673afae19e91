//! Checks the bounds of the open steps, timers and waits of a run.
//!
//! Each kind has its own, so that a timeout or an `UndoTo` never has to wait for the steps that it is meant to end.

use crate::{
    bounds,
    entry::{Advance, OperationKind, RequestSpec},
    reply::Rejected,
    values::run::{OpenKind, Run},
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Steps,
    Timers,
    Waits,
}

impl Kind {
    fn of_new(operation: &OperationKind) -> Option<Self> {
        let is_sent = |request: &RequestSpec| request.send_after.is_some();
        match operation {
            OperationKind::Step(step) if step.request.as_deref().is_some_and(is_sent) => None,
            OperationKind::Step(_) | OperationKind::Map(_) => Some(Self::Steps),
            OperationKind::Timer(_) => Some(Self::Timers),
            OperationKind::Wait { .. } | OperationKind::Receive { .. } => Some(Self::Waits),
            _ => None,
        }
    }

    fn of_open(operation: &OpenKind) -> Option<Self> {
        match operation {
            OpenKind::Step(step) => (!step.withdrawn).then_some(Self::Steps),
            OpenKind::Timer { .. } => Some(Self::Timers),
            OpenKind::Wait { .. } | OpenKind::Receive { .. } => Some(Self::Waits),
            OpenKind::UndoTo(_) => None,
        }
    }

    fn refusal(self, open: usize) -> Rejected {
        let upgrade = "use `branches` with a bound, or upgrade the worker, which then holds further ones back";
        let (what, advice) = match self {
            Self::Steps => ("open steps", upgrade),
            Self::Timers => ("open timers", upgrade),
            Self::Waits => (
                "open waits for signals and requests",
                "wait for them in a loop, or give each wait a child run",
            ),
        };
        Rejected::TooLarge {
            what: what.to_owned(),
            size: open as u64,
            max: bounds::OPEN_OPERATIONS_MAX as u64,
            advice: advice.to_owned(),
        }
    }
}

/// `ended` is the number of steps whose results the Advance has.
pub(super) fn check_each_kind(run: &Run, advance: &Advance, ended: usize) -> Result<(), Rejected> {
    let requested = || advance.operations.iter().map(|operation| &operation.kind);
    if requested().any(|kind| matches!(kind, OperationKind::Withdraw(_) | OperationKind::UndoTo(_)))
    {
        return Ok(()); // it makes room, and the next Advance is checked against what is left
    }
    for kind in [Kind::Steps, Kind::Timers, Kind::Waits] {
        let opened = requested()
            .filter(|new| Kind::of_new(new) == Some(kind))
            .count();
        let of_kind = run.open.iter().filter(|(operation, open)| {
            Kind::of_open(&open.kind) == Some(kind) && !run.is_item(**operation)
        });
        let mut open = of_kind.count() + opened;
        if kind == Kind::Steps {
            open = (open + run.maps.len()).saturating_sub(ended);
        }
        if opened > 0 && open > bounds::OPEN_OPERATIONS_MAX {
            return Err(kind.refusal(open));
        }
    }
    Ok(())
}
