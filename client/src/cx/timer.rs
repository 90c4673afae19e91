//! Makes `cx.sleep` durable: a timer is an entry of the journal, and fires even if no worker has the run.

use std::rc::Rc;

use holdfast_proto::v1::{TimerIntent, intent};

use super::{
    operation::{Op, Operation, read_end},
    state::WorkflowState,
};
use crate::error::Cancelled;

pub(super) type Timer = Op<Result<(), Cancelled>>;

const NAME: &str = "cx.sleep";

pub(super) fn after(state: Rc<WorkflowState>, delay_ms: u64) -> Timer {
    named(state, NAME, delay_ms)
}

/// A timer that is not counted together with those of `cx.sleep`.
pub(super) fn named(state: Rc<WorkflowState>, name: &str, delay_ms: u64) -> Timer {
    let timer = TimerIntent {
        delay_ms,
        ..Default::default()
    };
    create(state, name, timer, delay_ms)
}

pub(super) fn at(state: Rc<WorkflowState>, at_unix_ms: u64) -> Timer {
    let timer = TimerIntent {
        at_unix_ms,
        ..Default::default()
    };
    create(state, NAME, timer, at_unix_ms)
}

fn create(state: Rc<WorkflowState>, name: &str, timer: TimerIntent, digest: u64) -> Timer {
    let mut operation = Operation::new(state, name, intent::Kind::Timer(timer));
    operation.digests = digest.into();
    Op {
        operation,
        read: read_end,
    }
}
