//! `JumpClock`: the group clock jumps to the time of the machines, for example after all of them were suspended.
//!
//! Timers that are due by then fire. Nothing becomes older, because the time that was left out may never have passed.

use crate::{
    apply_context::ApplyContext,
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
    time::Timestamp,
};

/// The other commands of the entry keep its time. A repeat only moves the clock by the time since the first command.
pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, to: Timestamp) -> Result<Reply, Fault> {
    let partition = context.partition()?.unwrap_or_default();
    if to <= partition.clock {
        return Ok(Reply::NothingToDo);
    }
    context.put(Key::Partition, Row::Partition(partition.after_jump(to)));
    Ok(Reply::Done)
}
