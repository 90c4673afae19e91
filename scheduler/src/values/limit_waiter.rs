//! What a step or an undo has while it is in the queues of its limits.

use std::sync::Arc;

use crate::{
    effect::Needs,
    entry::Work,
    ids::{LimitName, Name, SessionId, Tenant, Ticket},
    memory_indexes::Registry,
    time::Timestamp,
    values::{run::Session, run_order::Lane},
};

/// When a step has joined the queues of its limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arrival {
    pub since: Timestamp,
    pub ticket: Ticket,
}

/// The limits that an undo has inherited. The other fields are those of `Step`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UndoLimits {
    pub names: Vec<LimitName>,
    pub admitted: bool,
    pub called: Option<Arrival>,
    pub missed_calls: u32,
}

/// A step or an undo in the queue of a limit, with what it needs besides a place at this limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimitWaiter {
    pub work: Work,
    pub tenant: Option<Tenant>,
    pub since: Timestamp,
    /// Since when it waits for room at a worker (`commands::limits::limit_calls`).
    pub called_at: Option<Timestamp>,
    /// `None` while the step has to wait for the next driver.
    pub pool: Option<Arc<WorkerPool>>,
    pub other_limits: Vec<LimitName>,
}

/// The workers that can get a step. If one step finds no room in a pool, no other does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WorkerPool {
    /// Which sessions can execute the step, or drive its run if the driver executes it.
    pub needs: Needs,
    /// Set for a local step of a run that has a driver.
    pub driver: Option<SessionId>,
    /// This field and the next ones restrict the workers as those of `WorkClass` do.
    pub workflow: Name,
    pub exclusive: bool,
    pub refused_by: Vec<SessionId>,
    pub lane: Lane,
}

impl WorkerPool {
    /// The steps of a paused workflow count as having none, so that they keep no places from others.
    pub fn has_worker(&self, registry: &Registry) -> bool {
        !self.is_paused(registry) && registry.serving(&self.needs).next().is_some()
    }

    pub fn is_paused(&self, registry: &Registry) -> bool {
        self.lane == Lane::Steps && registry.is_paused(&self.workflow)
    }

    pub fn has_capacities(&self, registry: &Registry) -> bool {
        registry.has_capacities()
            && self
                .members(registry)
                .any(|session| session.capacity.is_some())
    }

    pub fn members<'a>(&'a self, registry: &'a Registry) -> impl Iterator<Item = &'a Session> {
        let driver = self.driver.and_then(|driver| registry.session(driver));
        let others = self.driver.is_none().then(|| registry.serving(&self.needs));
        driver.into_iter().chain(others.into_iter().flatten())
    }
}
