//! The order of runs among others: serial keys, priorities, tenants, and places in queues.

use std::cmp::Reverse;

use crate::{
    ids::{Priority, SerialKey, Tenant, Ticket},
    values::start_overlap::StartOverlap,
};

/// What a start says about the order of its run among others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunOrder {
    /// Runs of one key run one after the other, in the order of their starts.
    pub serial_key: Option<SerialKey>,
    /// Work of a higher priority gets workers, and places at limits, before all other work.
    pub priority: Priority,
    /// Within a priority, tenants take turns. All runs without one count as one tenant.
    pub tenant: Option<Tenant>,
    /// Needs a serial key.
    pub overlap: Option<StartOverlap>,
    /// Whether the run, or one of its ancestors, was started for notices of trouble. No notice reports it.
    pub handles_trouble: bool,
}

impl RunOrder {
    /// Whether the input of the start is one item of a list.
    pub fn collects(&self) -> bool {
        matches!(self.overlap, Some(StartOverlap::Collect { .. }))
    }
}

/// The place of an open run in the queue of its serial key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SerialPlace {
    pub ticket: Ticket,
    /// Whether all earlier runs of the key have ended. Only then does the run get a worker.
    pub is_first: bool,
}

/// The two parts of the queue of a limit. They take turns, so that neither waits behind a backlog of the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Undos,
    Steps,
}

impl Lane {
    #[must_use]
    pub fn other(self) -> Self {
        match self {
            Self::Undos => Self::Steps,
            Self::Steps => Self::Undos,
        }
    }
}

/// The place of a step or an undo in the queue of a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuePlace {
    pub lane: Lane,
    pub priority: Reverse<Priority>,
    /// See `commands::limits::limit_turns`.
    pub turn: u64,
    pub ticket: Ticket,
}

impl QueuePlace {
    pub fn new(priority: Priority, turn: u64, ticket: Ticket) -> Self {
        Self {
            lane: Lane::Steps,
            priority: Reverse(priority),
            turn,
            ticket,
        }
    }

    /// Undos have no turns, so within a priority they pass in the order of their arrival.
    pub fn of_undo(priority: Priority, ticket: Ticket) -> Self {
        Self {
            lane: Lane::Undos,
            ..Self::new(priority, 0, ticket)
        }
    }

    /// No place of this lane comes before it.
    pub fn start_of(lane: Lane) -> Self {
        Self {
            lane,
            ..Self::new(Priority(i32::MAX), 0, (0, 0))
        }
    }
}
