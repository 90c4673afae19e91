//! The turns of tenants at limits.
//!
//! A step gets a number for each of its limits when it joins their queues, and within a priority the smallest one is next.
//! So a queue has one fixed order, however many tenants there are, and every replica has it from the rows.
//!
//! The turns of one tenant are a round apart. A tenant that begins to wait gets the next odd turn behind the head of the
//! queue. It never gets that of the head itself, so the head moves on even if new tenants keep arriving.

use std::ops::Bound;

use crate::{
    apply_context::ApplyContext,
    ids::{LimitName, OperationNo, Ticket},
    levels,
    memory_indexes::LimitQueue,
    rows::{Fault, Rows},
    values::{run::Run, run_order::QueuePlace, step::Step},
    views,
};

/// This leaves a turn between the first two steps of a backlog.
const ROUND: u64 = 2;
const FIRST_TICKET: Ticket = (0, 0);
const LAST_TICKET: Ticket = (u64::MAX, u32::MAX);

/// Gives a step that waits for its limits a turn at each of them.
pub fn assign<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    if context.level < levels::RELEASE_0_4_0 {
        return Ok(());
    }
    let step = run.step(operation);
    let Some((step, arrival)) = step.zip(step.and_then(Step::arrival)) else {
        return Ok(());
    };
    let turn_at = |limit| choose_turn(context, run, step, limit, arrival.ticket);
    let turns = step.limits.iter().map(turn_at).collect::<Result<_, _>>()?;
    if let Some(step) = run.step_mut(operation) {
        step.turns = turns;
    }
    Ok(())
}

/// Gives the steps of a resumed run new turns, because the queues have moved on without them.
pub fn assign_again<R: Rows>(context: &ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    let steps = run.steps_at_limits();
    let mut steps: Vec<_> = steps
        .map(|(operation, _, arrival)| (arrival.ticket, operation))
        .collect();
    steps.sort_unstable();
    for (_, operation) in steps {
        assign(context, run, operation)?;
    }
    Ok(())
}

/// The steps of one tenant always stay in the order of their tickets.
fn choose_turn<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    step: &Step,
    limit: &LimitName,
    ticket: Ticket,
) -> Result<u64, Fault> {
    let next_round = |place: QueuePlace| place.turn + ROUND;
    let own = run.places_at(limit).map(|(place, _)| place);
    let own_previous = own.filter(|place| place.ticket < ticket).max();
    let mut turn = own_previous.map_or(0, next_round);
    let Some(queue) = context.indexes().limit_queues.get(limit) else {
        return Ok(turn);
    };
    // The memory indexes do not know yet what this command has changed in the run.
    let is_other_run = |place: &QueuePlace| {
        let waiter = queue.waiters().get(place);
        waiter.is_some_and(|waiter| waiter.work.run() != &run.id)
    };
    let mut earlier = queue.places_of_tenant(&run.order, FIRST_TICKET..=ticket);
    turn = turn.max(earlier.rfind(is_other_run).map_or(0, next_round));
    if (run.order.tenant.is_some() || queue.has_tenants())
        && let Some(head) = find_head(context, run, step, queue)?
    {
        turn = turn.max((head.turn + 1) | 1);
    }
    let mut later = queue.places_of_tenant(&run.order, ticket..=LAST_TICKET);
    let next = later.find(is_other_run);
    Ok(next.map_or(turn, |next| turn.min(next.turn)))
}

/// The first waiter with the priority of a run. Those without a worker do not count, because the queue moves past them.
fn find_head<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    step: &Step,
    queue: &LimitQueue,
) -> Result<Option<QueuePlace>, Fault> {
    let start = QueuePlace::new(run.order.priority, 0, FIRST_TICKET);
    let first = queue.waiters().range(start..).next();
    let Some((place, first)) = first.filter(|(place, _)| place.priority == start.priority) else {
        return Ok(None);
    };
    let needs = run.worker_needs(step);
    if first.pool.as_ref().is_some_and(|pool| pool.needs == needs) {
        return Ok(Some(*place));
    }
    let sessions = views::sessions(context)?;
    let pools = queue.pools();
    let pools = pools.filter(|pool| pool.needs == needs || pool.has_worker(&sessions));
    let heads = pools.filter_map(|pool| queue.first_in_pool(pool, Bound::Included(start)));
    let head = heads.min().filter(|head| head.priority == start.priority);
    Ok(head.or(Some(*place)))
}
