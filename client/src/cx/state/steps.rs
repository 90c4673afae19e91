//! The steps that a workflow function has requested, and the bodies of those that this worker can execute.

use super::{Inner, WorkflowState};
use crate::cx::step_body::StepBody;

impl WorkflowState {
    /// Creates the body of a step that the function has requested. None: it has not, or this worker has not registered
    /// the step.
    pub(crate) fn step_body(&self, entry: u32) -> Option<StepBody> {
        let inner = self.inner.borrow();
        if let Some(body) = inner.step_bodies.get(&entry) {
            return Some(body.clone());
        }
        let (map, items) = inner.maps.range(..entry).next_back()?;
        let (step, input) = items.find(*map, entry)?;
        let body = (self.find_step_body)(step, input.clone())?;
        Some(StepBody {
            item: Some(entry - map - 1),
            ..body
        })
    }

    /// Returns the entry of the map that has this item.
    pub(crate) fn map_of(&self, item: u32) -> Option<u32> {
        self.inner.borrow().map_of(item)
    }

    /// Whether the function does not need this step any more, or the map that has this item.
    pub(crate) fn is_withdrawn(&self, step: u32) -> bool {
        self.inner.borrow().is_withdrawn(step)
    }

    /// Whether the function awaits this step, or the map that has this item.
    pub(crate) fn awaits_step(&self, entry: u32) -> bool {
        let operation = self.map_of(entry).unwrap_or(entry);
        self.inner.borrow().awaited.contains_key(&operation)
    }

    /// Whether a step or a map that the function has started is not over, even if the function does not await it any
    /// more. Steps that it has withdrawn do not count.
    pub(crate) fn has_open_steps(&self) -> bool {
        !self.inner.borrow().open_steps.is_empty()
    }
}

impl Inner {
    fn map_of(&self, item: u32) -> Option<u32> {
        let (map, items) = self.maps.range(..item).next_back()?;
        items.find(*map, item).map(|_| *map)
    }

    pub(super) fn is_withdrawn(&self, step: u32) -> bool {
        let operation = self.map_of(step).unwrap_or(step);
        self.withdrawn.contains(&operation)
    }
}
