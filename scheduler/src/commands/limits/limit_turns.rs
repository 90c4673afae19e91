//! The turns of tenants at limits.
//!
//! A step gets a number for each of its limits when it joins their queues, and within a priority the smallest one is next.
//! So a queue has one fixed order, however many tenants there are, and every replica has it from the rows.
//!
//! The turns of one tenant are a round apart. A tenant that begins to wait gets the next odd turn behind the head of the
//! queue. It never gets that of the head itself, so the head moves on even if new tenants keep arriving. If the queue may
//! have moved past its head, the tenant begins behind the highest turn that was admitted.

use std::ops::Bound;

use crate::{
    apply_context::ApplyContext,
    ids::{LimitName, OperationNo, Priority, Ticket},
    levels,
    memory_indexes::LimitQueue,
    rows::{Fault, Rows, TypedRows},
    values::{
        limit::{Limit, ServedTurn},
        limit_waiter::{LimitWaiter, WorkerPool},
        run::Run,
        run_order::{Lane, QueuePlace},
        step::Step,
    },
};

/// This leaves a turn between the first two steps of a backlog.
const ROUND: u64 = 2;
/// Cancelled steps leave a gap in the turns of their tenant. New steps fill a larger one than this, and so pass the steps
/// behind it.
const GAP_MAX: u64 = 256 * ROUND;
const FIRST_TICKET: Ticket = (0, 0);
const LAST_TICKET: Ticket = (u64::MAX, u32::MAX);

/// Gives a step that waits for its limits a turn at each of them.
pub fn assign<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    if context.level < levels::TENANTS {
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

/// Remembers how far the queue has got. Before release 0.4.0 all turns are 0, so nothing is stored.
pub fn record_admission(limit: &mut Limit, place: QueuePlace) {
    limit.has_served_undo_last = place.lane == Lane::Undos;
    let (priority, turn) = (place.priority.0, place.turn);
    if limit.waiting > 0 && turn > served_turn(limit, priority) {
        limit.served.retain(|served| served.priority != priority);
        limit.served.push(ServedTurn { priority, turn });
    }
}

fn served_turn(limit: &Limit, priority: Priority) -> u64 {
    let served = limit
        .served
        .iter()
        .find(|served| served.priority == priority);
    served.map_or(0, |served| served.turn)
}

fn odd_turn_behind(turn: u64) -> u64 {
    (turn + 1) | 1
}

/// The steps of one tenant stay in the order of their tickets, except for those behind a gap (`GAP_MAX`).
fn choose_turn<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    step: &Step,
    limit: &LimitName,
    ticket: Ticket,
) -> Result<u64, Fault> {
    let next_round = |place: QueuePlace| place.turn + ROUND;
    let own = run.places_at(limit).map(|(place, _)| place);
    let own: Vec<_> = own.filter(|place| place.ticket < ticket).collect();
    let own_previous = own.iter().copied().max_by_key(|place| place.ticket);
    let Some(queue) = context.indexes().limit_queues.get(limit) else {
        return Ok(own_previous.map_or(0, next_round));
    };
    // The memory indexes do not know yet what this command has changed in the run.
    let is_other_run = |place: &QueuePlace| {
        let waiter = queue.waiters().get(place);
        waiter.is_some_and(|waiter| waiter.work.run() != &run.id)
    };
    let mut earlier = queue.places_of_tenant(&run.order, FIRST_TICKET..=ticket);
    let previous = earlier.rfind(is_other_run).into_iter().chain(own_previous);
    let mut turn = previous
        .max_by_key(|place| place.ticket)
        .map_or(0, next_round);
    let row = context.limit(limit)?;
    let served = row.map_or(0, |row| served_turn(&row, run.order.priority));
    if (run.order.tenant.is_some() || queue.has_tenants())
        && let Some(head) = find_head(context, run, step, queue)
    {
        let front = odd_turn_behind(head.turn.max(served));
        let of_tenant = queue.count_of_tenant(&run.order);
        let without_gaps = front + ROUND * (of_tenant + own.len()) as u64;
        if turn > without_gaps + GAP_MAX && of_tenant < queue.len_of(Lane::Steps) {
            turn = without_gaps;
        }
        let first_turn = if may_pass(run, step, &queue.waiters()[&head]) {
            front
        } else {
            odd_turn_behind(head.turn)
        };
        turn = turn.max(first_turn);
    } else {
        turn = turn.max(served);
    }
    let mut later = queue.places_of_tenant(&run.order, ticket..=LAST_TICKET);
    let next = later.find(is_other_run);
    Ok(next.map_or(turn, |next| turn.min(next.turn)))
}

/// Whether a waiter may be held by a limit or by full workers that a step does not need.
fn may_pass(run: &Run, step: &Step, waiter: &LimitWaiter) -> bool {
    let needs = run.worker_needs(step);
    let pool = waiter.pool.as_ref();
    let mut limits = waiter.other_limits.iter();
    pool.is_none_or(|pool| pool.driver.is_some() || pool.needs != needs)
        || limits.any(|limit| !step.limits.contains(limit))
}

/// The first waiter with the priority of a run. Those without a worker do not count, because the queue moves past them.
fn find_head<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    step: &Step,
    queue: &LimitQueue,
) -> Option<QueuePlace> {
    let start = QueuePlace::new(run.order.priority, 0, FIRST_TICKET);
    let first = queue.waiters().range(start..).next();
    let (place, first) = first.filter(|(place, _)| place.priority == start.priority)?;
    let needs = run.worker_needs(step);
    if first.pool.as_ref().is_some_and(|pool| pool.needs == needs) {
        return Some(*place);
    }
    let registry = &context.indexes().registry;
    let has_worker =
        |pool: &WorkerPool| !pool.is_paused(registry) && context.has_worker_for(&pool.needs);
    let pools = queue
        .pools()
        .filter(|pool| pool.needs == needs || has_worker(pool));
    let heads = pools.filter_map(|pool| queue.first_in_pool(pool, Bound::Included(start)));
    let head = heads.min().filter(|head| head.priority == start.priority);
    head.or(Some(*place))
}
