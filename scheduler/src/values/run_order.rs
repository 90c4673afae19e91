//! The order of runs among others: serial keys, priorities, tenants, and places in queues.

use std::cmp::Reverse;

use crate::ids::{Priority, SerialKey, Tenant, Ticket};

/// What a start says about the order of its run among others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunOrder {
    /// Runs of one key run one after the other, in the order of their starts.
    pub serial_key: Option<SerialKey>,
    /// Work of a higher priority gets workers, and places at limits, before all other work.
    pub priority: Priority,
    /// Within a priority, tenants take turns. All runs without one count as one tenant.
    pub tenant: Option<Tenant>,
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
    pub ticket: Ticket,
}

impl QueuePlace {
    pub fn new(priority: Priority, ticket: Ticket) -> Self {
        Self {
            priority: Reverse(priority),
            ticket,
        }
    }

    /// The place after all steps of this priority, and before those of lower ones.
    #[must_use]
    pub fn after_its_priority(self) -> Self {
        Self {
            ticket: (u64::MAX, u32::MAX),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the search for the longest wait would look at each of the thousands of steps in a queue.
    #[test]
    fn all_steps_of_a_priority_can_be_skipped_at_once() {
        let place = |priority, index| QueuePlace::new(Priority(priority), (index, 0));
        let after = place(5, 1).after_its_priority();
        assert!(place(5, u64::MAX) < after && after < place(4, 0));
    }
}
