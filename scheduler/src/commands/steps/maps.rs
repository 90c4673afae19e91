//! Moves maps forward: begins and stops their items, records their outcomes, and ends them.
//!
//! This happens in the same command that has changed the items. `values::map` decides.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        limits::limit_queue::schedule_step,
        runs::ending::withdraw_step,
        steps::named_keys::{self, Occurrence},
    },
    ids::{OperationNo, Seq},
    journal::Delivery,
    reply::{ItemOutcomes, Outcome},
    rows::{Fault, Rows},
    values::{
        map::{Map, MapAction},
        run::{OpenKind, Run},
        step::{AttemptState, Step},
    },
};

/// In a run that is not live, no item begins and no map ends. Outcomes are still recorded.
pub fn advance_maps<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    if run.maps.is_empty() {
        return Ok(());
    }
    let maps: Vec<OperationNo> = run.maps.iter().map(|map| map.operation).collect();
    for operation in maps {
        if run.is_live() {
            advance_map(context, run, operation)?;
        }
        let items = run.map_mut(operation).and_then(Map::take_full_row);
        record_items(context, run, items);
    }
    limit_outcomes(context, run);
    Ok(())
}

fn advance_map<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    if decide_next(run, operation) == Some(MapAction::Stop) {
        stop_items(context, run, operation)?;
    }
    match decide_next(run, operation) {
        Some(MapAction::Begin(count)) => begin_items(context, run, operation, count),
        Some(MapAction::End(outcome)) => {
            end_map(context, run, operation, outcome);
            Ok(())
        }
        Some(MapAction::Stop | MapAction::Wait) | None => Ok(()),
    }
}

fn decide_next(run: &Run, operation: OperationNo) -> Option<MapAction> {
    let map = run.map(operation)?;
    let count = |items: usize| u32::try_from(items).unwrap_or(u32::MAX);
    let in_flight = count(run.items_of(map).count());
    let room = bounds::ITEMS_IN_FLIGHT_MAX.saturating_sub(count(run.items_in_flight()));
    Some(map.decide_next(in_flight, room))
}

/// If the items have limits, only one item at a time waits for admission. The next one begins once it
/// is admitted.
fn begin_items<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    count: u32,
) -> Result<(), Fault> {
    let Some(map) = run.map(operation) else {
        return Ok(());
    };
    if run.items_of(map).any(|(_, item)| waits_for_limit(item)) {
        return Ok(());
    }
    for _ in 0..count {
        let Some(map) = run.map_mut(operation) else {
            return Ok(());
        };
        let (item, key) = (map.begin_item(), map.key.clone());
        // Only the driver executes the item, and it knows the input.
        let mut step = Step::new(&map.spec.step, Seq(0), context.now);
        if let Some(map) = run.map(operation) {
            let position = map.position_of(item);
            // A restart has given the item a new key if its generation is not that of the map.
            let is_renewed = || run.generation_of(item) != run.generation_of(operation);
            if let Some(keys) = map.spec.keys_of_item(position).filter(|_| !is_renewed()) {
                let inherited =
                    named_keys::of_inherited_item(context, run, &map.spec.step, keys, position)?;
                step.key = inherited.named;
                step.inherited_key = Some(Arc::new(inherited));
            } else {
                let occurrence = Occurrence::Item {
                    map: key.occurrence,
                    position,
                };
                step.key = named_keys::of_step(context, run, &map.spec.step, occurrence)?;
            }
        }
        run.add_open_operation(item, key, OpenKind::Step(Arc::new(step)));
        schedule_step(context, run, item)?;
        if run.step(item).is_some_and(waits_for_limit) {
            break;
        }
    }
    Ok(())
}

fn waits_for_limit(step: &Step) -> bool {
    matches!(step.attempts.state, AttemptState::WaitingForLimit { .. })
}

/// Withdraws the items, so that none of them is tried again. Those that a worker executes stay open
/// until it has reported them.
fn stop_items<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    let Some(map) = run.map(operation) else {
        return Ok(());
    };
    let items = run.items_of(map).filter(|(_, item)| !item.withdrawn);
    let items: Vec<OperationNo> = items.map(|(item, _)| item).collect();
    for item in items {
        withdraw_step(context, run, item)?;
    }
    Ok(())
}

/// The workflow gets the outcome together with those of the last items.
fn end_map<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    outcome: Outcome,
) {
    let items = run.map_mut(operation).and_then(Map::take_outcomes);
    run.maps.retain(|map| map.operation != operation);
    let delivery = Delivery {
        outcomes: vec![(operation, outcome)],
        items,
        ..Delivery::default()
    };
    context.deliver(run, delivery);
}

/// Records outcomes early if those of all maps together take too much space in the row of the run. Begins
/// with the map that takes the most.
fn limit_outcomes<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) {
    loop {
        let sizes = run
            .maps
            .iter()
            .map(|map| (map.outcome_bytes(), map.operation));
        let sizes: Vec<(usize, OperationNo)> = sizes.collect();
        let all: usize = sizes.iter().map(|(bytes, _)| bytes).sum();
        let largest = sizes.into_iter().max();
        let Some((_, largest)) = largest.filter(|_| all > bounds::ITEM_BYTES_PER_RUN) else {
            return;
        };
        let items = run.map_mut(largest).and_then(Map::take_outcomes);
        record_items(context, run, items);
    }
}

/// Writes a row of the journal with these outcomes, if there are any. No driver has to be woken for that.
fn record_items<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    items: Option<ItemOutcomes>,
) {
    if items.is_none() {
        return;
    }
    if run.driver.lease.is_none() {
        context.append_journal(run, |row| row.items = items);
        return;
    }
    let delivery = Delivery {
        items,
        ..Delivery::default()
    };
    context.deliver(run, delivery);
}
