//! `Children`: how many attached children a run has, and how far it has come with ending them.

use super::part;
use crate::{time::Timestamp, values::child::ChildrenToEnd};

part!(Children(ChildrenFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChildrenFields {
    /// The number of attached children that have not ended. An index has their ids
    /// (`Key::ByParent`), so that the row stays small.
    pub open: u32,
    /// The number of those that the workflow does not await any more. Requested undos begin after them.
    pub withdrawn: u32,
    /// Whether attached children have completed whose steps can be undone (`Key::UndoableChild`).
    pub has_undoable: bool,
    /// Set while the run is ending, until the end of each attached child has been requested. The same applies to the
    /// children that an undo concerns although the run has folded since.
    pub to_end: Option<ChildrenToEnd>,
}

impl Children {
    pub fn add_open(&mut self) {
        self.0.open += 1;
    }

    pub fn withdraw_one(&mut self) {
        debug_assert!(self.withdrawn < self.open, "no child is awaited");
        self.0.withdrawn += 1;
    }

    pub fn end_one(&mut self, was_withdrawn: bool) {
        debug_assert!(self.open > 0, "a child ends that is not counted");
        self.0.open = self.open.saturating_sub(1);
        self.0.withdrawn = self.withdrawn.saturating_sub(u32::from(was_withdrawn));
        debug_assert!(self.withdrawn <= self.open, "a withdrawn child is not open");
        if self.open == 0 {
            self.0.to_end = None;
        }
    }

    pub fn set_undoable(&mut self, has_undoable: bool) {
        self.0.has_undoable = has_undoable;
    }

    /// Lets `FireDue` end the open children, from the first one on.
    pub fn end_all(&mut self, since: Timestamp) {
        self.0.to_end = (self.open > 0).then_some(ChildrenToEnd { since, after: None });
    }

    /// Returns where the ending continues. It stops, unless `continue_ending` follows.
    pub fn take_to_end(&mut self) -> Option<ChildrenToEnd> {
        self.0.to_end.take()
    }

    pub fn continue_ending(&mut self, next: Option<ChildrenToEnd>) {
        self.0.to_end = next;
    }
}
