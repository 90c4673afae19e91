//! Room at workers with a capacity: how many more attempts a session may get.
//!
//! An attempt takes a place from its lease until it has stopped. A driver without a step keeps one for the step that it may
//! request. No attempt is leased beyond the share of this partition, so a step that finds no room has not begun.
//!
//! A step that ends passes its place to the next one of its run, in the same command. But if other work may come first, the
//! place stays free, and `leader::matching` decides who gets it.

use std::sync::Arc;

use super::lost_lease::lose_driver_lease;
use crate::{
    apply_context::ApplyContext,
    commands::limits::limit_queue::check_limits_again,
    effect::Effect,
    entry::{Operation, OperationKind, SetShare, Work},
    ids::SessionId,
    memory_indexes::{MemoryIndexes, UsedSlots},
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::{
        capacity::Capacity,
        limit_waiter::WorkerPool,
        ready_work::{Stage, WorkClass},
        run::{Run, Session},
    },
};

/// How many local steps one command may lease to a driver.
#[derive(Debug, Clone, Copy)]
pub enum Room {
    /// The worker has no capacity. The items of maps need no slots, and the leader grants the steps that find none.
    Slots(u32),
    UsedSlots(u32),
}

pub fn set_share<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &SetShare,
) -> Result<Reply, Fault> {
    change_capacity(context, command.session, |capacity| {
        *capacity = capacity.with_newest(command.share);
    })?;
    Ok(Reply::Done)
}

/// Does nothing if the session has ended, or has no capacity.
pub fn change_capacity<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: SessionId,
    change: impl FnOnce(&mut Capacity),
) -> Result<(), Fault> {
    let Some(mut session) = context.session(id)? else {
        return Ok(());
    };
    let Some(mut capacity) = session.capacity else {
        return Ok(());
    };
    change(&mut capacity);
    Arc::make_mut(&mut session).capacity = Some(capacity);
    context.put(Key::Session(id), Row::Session(session));
    context.emit(Effect::CapacityChanged(id, capacity));
    Ok(())
}

pub fn has_capacity<R: Rows>(
    context: &ApplyContext<'_, R>,
    session: SessionId,
) -> Result<bool, Fault> {
    let session = context.session(session)?;
    Ok(session.is_some_and(|session| session.capacity.is_some()))
}

/// The free places of a pool. A worker without a capacity has any number of them.
pub fn in_pool(indexes: &MemoryIndexes, pool: &WorkerPool) -> u32 {
    let free = |session: &Session| {
        let places = places_of(indexes, session.id);
        let used = places.attempts + places.idle_drivers;
        session
            .capacity
            .map_or(u32::MAX, |capacity| capacity.free(used))
    };
    let members = pool.members(&indexes.registry);
    members.map(free).fold(0, u32::saturating_add)
}

/// Whether the leader may give a session one more attempt, or a run.
pub fn has_room(indexes: &MemoryIndexes, session: &Session) -> bool {
    let attempts = places_of(indexes, session.id).attempts;
    session
        .capacity
        .is_none_or(|capacity| capacity.free(attempts) > 0)
}

pub fn places_of(indexes: &MemoryIndexes, session: SessionId) -> UsedSlots {
    indexes.places.get(&session).copied().unwrap_or_default()
}

/// Whether the driver of a run executes nothing, because its steps have found no room.
pub fn waits_for_room<R: Rows>(context: &ApplyContext<'_, R>, run: &Run) -> Result<bool, Fault> {
    match run.driver.lease {
        Some(drive) if run.driver_waits_for_grant() => has_capacity(context, drive.session),
        Some(_) | None => Ok(false),
    }
}

/// Takes a paused run from a worker at which it waits for room. The driver has nothing to report, so it would stay.
pub fn release_paused_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    if let Some(drive) = run.driver.lease
        && run.is_paused_or_quarantined()
        && waits_for_room(context, run)?
    {
        let why = "the run was paused";
        context.emit(Effect::Stop {
            work: Work::Run(run.id.clone()),
            session: drive.session,
            fence: drive.fence,
            why,
        });
        lose_driver_lease(context, run, why)?;
    }
    Ok(())
}

/// The room for the local steps of a run that the current command has changed, and not stored yet.
pub fn for_driver<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    session: SessionId,
    free_slots: u32,
) -> Result<Room, Fault> {
    let session = context.session(session)?;
    let capacity = session.as_ref().and_then(|session| session.capacity);
    let Some((session, capacity)) = session.zip(capacity) else {
        return Ok(Room::Slots(free_slots));
    };
    // The indexes have the run as it was before this command.
    let stored = context
        .run(&run.id)?
        .filter(|stored| stored.driver.lease.is_some());
    let was_in_flight = stored
        .as_ref()
        .map_or(0, |stored| stored.local_steps_in_flight());
    let was_idle = stored
        .as_ref()
        .is_some_and(|stored| stored.idle_driver().is_some());
    let places = places_of(context.indexes(), session.id);
    let free = capacity.free(places.attempts - was_in_flight + run.local_steps_in_flight());

    let unreserved = free.saturating_sub(places.idle_drivers - u32::from(was_idle));
    let uncontested = unreserved - contenders(context.indexes(), &session, run, unreserved);
    let has_own_place = was_idle || stored.is_none();
    Ok(Room::UsedSlots(
        uncontested.max(u32::from(has_own_place)).min(free),
    ))
}

/// Counts the ready work that this session could take before the next step of a run, up to `max`.
fn contenders(indexes: &MemoryIndexes, session: &Session, run: &Run, max: u32) -> u32 {
    let order = &run.order;
    let is_urgent_enough = |class: &WorkClass| class.is_undo || class.priority >= order.priority;
    let may_come_first = |class: &WorkClass| {
        class.stage == Stage::Begun
            || class.priority > order.priority
            || class.tenant != order.tenant
    };
    let queues = indexes.ready.classes().iter();
    let mut found = 0;
    for (_, classes) in queues.filter(|(needs, _)| session.can_take(needs)) {
        let classes = classes.iter().rev();
        for (class, count) in classes.take_while(|(class, _)| is_urgent_enough(class)) {
            if may_come_first(class) && !class.is_held_by(indexes.registry.paused_workflows()) {
                found += count;
            }
            if found >= max {
                return max;
            }
        }
    }
    found
}

/// Gives the movable steps among these operations to all workers of the run's queue, unless the driver has got them.
pub fn move_waiting_steps<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operations: &[Operation],
) {
    let mut has_moved = false;
    for operation in operations {
        if !matches!(&operation.kind, OperationKind::Step(spec) if spec.movable && !spec.inline) {
            continue;
        }
        let queue = run.queue.clone();
        if let Some(step) = run.step_mut(operation.number)
            && step.is_local()
            && step.attempts.lease().is_none()
        {
            step.queue = Some(queue);
            has_moved = true;
        }
    }
    if has_moved {
        check_limits_again(context, run); // they need other workers now
    }
}
