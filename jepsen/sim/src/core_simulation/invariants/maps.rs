//! Invariants of maps: each item ends once, and the map ends after its items.

use holdfast_scheduler::{
    ids::{OperationNo, RunId},
    reply::{ItemOutcomes, JournalRow, Outcome},
};

use super::{
    super::violation::{Violation, require},
    ObservedOperation, ObservedRun, OperationRequest,
};

/// Returns how many items a map has that has not ended yet.
fn items_of(run: &ObservedRun, map: OperationNo) -> Option<u32> {
    let operation = run.operations.get(&map)?;
    match operation.request {
        OperationRequest::Map(items, _) if operation.outcome.is_none() => Some(items),
        _ => None,
    }
}

/// Returns the first number after the map that has this item. `None` if it is no item.
pub(super) fn end_of_map_with(run: &ObservedRun, item: OperationNo) -> Option<OperationNo> {
    let mut earlier = run.operations.range(..item).rev();
    let (map, items) = earlier.find_map(|(map, operation)| match operation.request {
        OperationRequest::Map(items, _) => Some((map.0, items)),
        _ => None,
    })?;
    (item.0 - map <= items).then_some(OperationNo(map + items + 1))
}

/// Checks the outcomes of items that a row of the journal has.
pub(super) fn check_items(
    run: &mut ObservedRun,
    id: &RunId,
    items: &ItemOutcomes,
    row: &JournalRow,
) -> Result<(), Violation> {
    let map = items.map;
    let Some(count) = items_of(run, map) else {
        require!(
            false,
            "S4",
            "run {id} got outcomes of the items of {map}, which is not an open map"
        );
        return Ok(());
    };
    let numbers = map.0 + 1..map.0 + 1 + count;
    for (item, outcome) in &items.outcomes {
        require!(
            numbers.contains(&item.0),
            "S4",
            "map {map} of run {id} has no item {item}"
        );
        if let Outcome::Done(output) = outcome {
            require!(
                run.has_returned(*item, output),
                "S4",
                "run {id} got an output of item {item} that was never returned"
            );
        }
        let observed = run.operations.entry(*item);
        let observed = observed.or_insert_with(|| ObservedOperation::new(OperationRequest::Other));
        require!(
            observed.outcome.is_none(),
            "S32",
            "item {item} of run {id} has two outcomes"
        );
        observed.outcome = Some(row.position);
        observed.is_done |= matches!(outcome, Outcome::Done(_));
    }
    Ok(())
}

/// A map ends when all of its items have outcomes, when enough of them are done, or when it has been stopped.
pub(super) fn check_end_of_map(
    run: &ObservedRun,
    id: &RunId,
    (map, outcome): (OperationNo, &Outcome),
) -> Result<(), Violation> {
    let Some(count) = items_of(run, map) else {
        return Ok(());
    };
    let numbers = OperationNo(map.0 + 1)..OperationNo(map.0 + 1 + count);
    let items = run.operations.range(numbers).map(|(_, item)| item);
    let (mut ended, mut done, mut leased) = (0, 0, 0);
    for item in items {
        done += u32::from(item.is_done);
        ended += u32::from(item.outcome.is_some());
        leased += u32::from(item.lease.is_some());
    }
    let is_stopped = matches!(outcome, Outcome::Failed { .. } | Outcome::Cancelled(_));
    let request = run.operations.get(&map).map(|map| &map.request);
    let has_enough =
        matches!(request, Some(OperationRequest::Map(_, Some(enough))) if done >= *enough);
    let is_over = ended == count || has_enough || is_stopped;
    require!(
        is_over && leased == 0,
        "S32",
        "map {map} of run {id} ended after {ended} of {count} items, with {leased} in progress"
    );
    Ok(())
}
