//! Undos of steps that a function requests before its run ends.

use std::{rc::Rc, task::Waker};

use bytes::Bytes;
use holdfast_proto::v1::intent;
use serde::{Deserialize, Serialize};

use super::{
    operation::{Op, Operation, read_end},
    state::WorkflowState,
    withdrawal::Dropped,
};
use crate::{error::Cancelled, journal::Digests};

/// A place in a workflow function, to which [`Cx::undo_to`](crate::Cx::undo_to) goes back.
///
/// It can be a part of the state of a [`Cx::fold`](crate::Cx::fold), and stays valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Mark(u32);

pub(super) fn mark(state: &WorkflowState) -> Mark {
    let key = state.next_key("cx.mark");
    // A mark is a place in the journal, and held steps would get theirs behind it.
    assert!(
        !state.holds_steps() || state.is_recorded(&key),
        "cx.mark cannot be set while more than 1,000 steps wait for their outcomes; set it before them, or await them first"
    );
    let nothing = intent::Kind::Record(Bytes::from_static(b"null"));
    Mark(state.entry_of(&key, Digests::default(), nothing))
}

/// Undoes the steps since a mark. Operations that have no outcome yet do not get one.
pub(super) async fn undo_to(state: &Rc<WorkflowState>, mark: Mark) -> Result<(), Cancelled> {
    withdraw_children(state, mark);
    let kind = intent::Kind::UndoTo(mark.0);
    let mut operation = Operation::new(Rc::clone(state), "cx.undo_to", kind);
    operation.digests = u64::from(mark.0).into();
    let since_mark = mark.0..operation.entry();
    let wakers: Vec<Waker> = {
        let operations = &mut state.inner.borrow_mut().operations;
        let steps = operations.open_steps();
        let steps: Vec<u32> = steps.filter(|step| since_mark.contains(step)).collect();
        let awaited = steps
            .into_iter()
            .filter_map(|step| operations.withdraw(step));
        awaited.collect()
    };
    for waker in wakers.into_iter().chain(state.undo_held_steps()) {
        waker.wake();
    }
    let undone = Op {
        operation,
        read: read_end,
    };
    undone.await
}

/// Cancels the child runs since a mark whose outcomes the function has not read. Which ones have ended in the meantime
/// does not matter, because a replay may see that earlier.
fn withdraw_children(state: &WorkflowState, mark: Mark) {
    let children: Vec<Dropped> = {
        let inner = state.inner.borrow();
        let since_mark = inner.operations.unread_children_since(mark.0);
        since_mark.map(Dropped::operation).collect()
    };
    if !children.is_empty() {
        state.withdraw(state.next_key("cx.withdraw"), &children);
    }
}
