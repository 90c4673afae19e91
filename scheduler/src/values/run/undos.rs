//! Which undos of a run have to be executed, and in which order.

use super::{Mode, Run};
use crate::{
    ids::OperationNo,
    reply::End,
    values::step::{Attempts, PendingUndo},
};

impl Run {
    pub fn undo(&self, operation: OperationNo) -> Option<&PendingUndo> {
        self.undos.iter().find(|undo| undo.operation == operation)
    }

    pub fn undo_mut(&mut self, operation: OperationNo) -> Option<&mut PendingUndo> {
        self.undos
            .iter_mut()
            .find(|undo| undo.operation == operation)
    }

    pub fn remove_undo(&mut self, operation: OperationNo) {
        self.undos.retain(|undo| undo.operation != operation);
    }

    /// The undo that is executed now or next: the newest one that must run. `None` while its step is
    /// still open, or a child that has to end before.
    pub fn next_undo(&self) -> Option<&PendingUndo> {
        if self.undos.is_empty() {
            return None;
        }
        // One undo after the other: newer steps may have to be undone since this one began.
        if let Some(undo) = self.running_undo() {
            return Some(undo);
        }
        if self.undos_wait_for_children() {
            return None;
        }
        let undo = self.undos.iter().rev().find(|undo| self.must_undo(undo))?;
        let step_is_over = self.step(undo.operation).is_none();
        step_is_over.then_some(undo)
    }

    /// The next undo, unless the run is paused or quarantined.
    pub fn due_undo(&self) -> Option<&PendingUndo> {
        let goes_on = matches!(self.mode, Mode::Live | Mode::Undoing { .. });
        self.next_undo().filter(|_| goes_on)
    }

    pub fn running_undo(&self) -> Option<&PendingUndo> {
        let is_running =
            |attempts: &Attempts| attempts.lease().is_some() || attempts.sent().is_some();
        let mut undos = self.undos.iter();
        undos.find(|undo| undo.attempts.as_ref().is_some_and(is_running))
    }

    /// Whether children have to end before the next undo begins.
    pub fn undos_wait_for_children(&self) -> bool {
        let children = if self.is_ending() {
            self.children.open
        } else {
            self.children.withdrawn
        };
        children > 0 || self.children.to_end.is_some()
    }

    /// Whether the steps of this child are undone if its parent fails after this end.
    pub fn is_undone_with_parent(&self, end: &End) -> bool {
        let link = self.parent_run.as_ref();
        let is_needed = link.is_some_and(|link| !link.detached && link.withdrawn.is_none());
        matches!(end, End::Completed(_)) && is_needed && self.can_be_undone()
    }

    /// Whether its steps or its completed children have undos.
    pub fn can_be_undone(&self) -> bool {
        !self.undos.is_empty() || self.children.has_undoable
    }

    /// Whether this undo has to run now: the workflow has requested it, or the run can end only
    /// after it.
    pub fn must_undo(&self, undo: &PendingUndo) -> bool {
        let precedes_end = match self.planned_end() {
            None => false,
            // A terminated run is open only until its children have ended.
            Some(End::Terminated { .. }) => return false,
            Some(End::Completed(_)) => undo.withdrawn,
            Some(End::Failed { .. } | End::Cancelled(_) | End::TimedOut(_)) => true,
        };
        undo.requested || precedes_end
    }
}
