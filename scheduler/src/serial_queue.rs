//! The queue of a serial key: its runs work one after the other, in the order of their starts.
//!
//! A run joins the queue when it starts, or when its start time comes. It is the first once all earlier
//! runs have ended, and stays so until it has ended itself: also while it undoes its steps, and while
//! it is paused or quarantined. `memory_indexes` has the queues.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    ids::SerialKey,
    rows::{Fault, Rows, TypedRows},
    values::{run::Run, run_order::SerialPlace},
};

/// Gives a run that begins the last place in the queue of its serial key. One that has waited for further starts has
/// its place already.
pub fn join<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    let (Some(key), None) = (&run.order.serial_key, run.serial_place) else {
        return Ok(());
    };
    let is_first = first_open_run(context, key)?.is_none();
    let ticket = context.next_ticket();
    run.serial_place = Some(SerialPlace { ticket, is_first });
    if !is_first {
        run.driver.stop_waiting();
    }
    Ok(())
}

/// Lets the next run of the serial key begin. The row of the ended run is deleted already.
pub fn begin_next<R: Rows>(context: &mut ApplyContext<'_, R>, ended: &Run) -> Result<(), Fault> {
    let Some(key) = &ended.order.serial_key else {
        return Ok(());
    };
    if !ended.serial_place.is_some_and(|place| place.is_first) {
        return Ok(());
    }
    let Some(next) = first_open_run(context, key)? else {
        return Ok(());
    };
    let mut next = Arc::unwrap_or_clone(next);
    if let Some(place) = &mut next.serial_place {
        place.is_first = true;
    }
    if next.is_live() {
        next.wake(context.now);
    }
    context.store_run(next);
    Ok(())
}

/// The first run in the queue of a serial key.
fn first_open_run<R: Rows>(
    context: &ApplyContext<'_, R>,
    key: &SerialKey,
) -> Result<Option<Arc<Run>>, Fault> {
    // The memory indexes do not know yet what this command has changed.
    let queue = context.indexes().serial_queues.get(key);
    for (ticket, id) in queue.into_iter().flatten() {
        let run = context.run(id)?;
        let is_in_queue = |run: &Arc<Run>| {
            run.serial_place
                .is_some_and(|place| place.ticket == *ticket)
        };
        if let Some(run) = run.filter(is_in_queue) {
            return Ok(Some(run));
        }
    }
    Ok(None) // no command lets two runs join a queue
}
