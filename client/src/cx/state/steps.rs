//! The steps that a workflow function has requested, and the bodies of those that this worker can execute.

use super::WorkflowState;
use crate::cx::step_body::StepBody;

impl WorkflowState {
    /// Creates the body of a step that the function has requested. None: it has not, or this worker has not registered
    /// the step.
    pub(crate) fn step_body(&self, entry: u32) -> Option<StepBody> {
        let inner = self.inner.borrow();
        if let Some(body) = inner.operations.body(entry) {
            return Some(body.clone());
        }
        let (map, items) = inner.operations.map_of(entry)?;
        let position = entry - map - 1;
        let input = items.inputs[position as usize].clone();
        let body = (self.find_step_body)(&items.step, input)?;
        Some(StepBody {
            item: Some(position),
            limits: Some(items.limits.clone()),
            ..body
        })
    }

    /// Whether this entry is an item of a map that has not ended.
    pub(crate) fn is_item(&self, entry: u32) -> bool {
        self.inner.borrow().operations.map_of(entry).is_some()
    }

    /// Whether the function does not need this step any more, or the map that has this item.
    pub(crate) fn is_withdrawn(&self, step: u32) -> bool {
        let operations = &self.inner.borrow().operations;
        operations.is_withdrawn(operations.operation_of(step))
    }

    /// Whether the function awaits this step, or the map that has this item.
    pub(crate) fn awaits_step(&self, entry: u32) -> bool {
        let operations = &self.inner.borrow().operations;
        operations.waker(operations.operation_of(entry)).is_some()
    }

    /// Whether a step or a map that the function has started is not over, even if the function does not await it any
    /// more. Steps that it has withdrawn do not count.
    pub(crate) fn has_open_steps(&self) -> bool {
        let inner = self.inner.borrow();
        inner.operations.open_steps().next().is_some() || inner.held.has_steps()
    }
}
