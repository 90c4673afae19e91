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

/// The place of a step in the queue of a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuePlace {
    pub priority: Reverse<Priority>,
    /// See `commands::limits::limit_turns`.
    pub turn: u64,
    pub ticket: Ticket,
}

impl QueuePlace {
    pub fn new(priority: Priority, turn: u64, ticket: Ticket) -> Self {
        Self {
            priority: Reverse(priority),
            turn,
            ticket,
        }
    }
}
