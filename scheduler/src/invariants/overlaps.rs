//! Checks that items and notices belong to runs that have not begun, and that runs count the starts that they have taken.

use std::{collections::BTreeMap, sync::Arc};

use super::requests::rows_from;
use crate::{
    bounds,
    ids::RunId,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    values::{run::Run, start_overlap::OpenInput},
};

/// The rows of one list.
#[derive(Default)]
struct Found {
    items: u32,
    bytes: u64,
}

pub(super) fn check<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut lists = count_items(rows)?;
    for run in runs {
        if let Some(input) = &run.open_input {
            let found = lists.remove(&run.id).unwrap_or_default();
            check_input(run, input, &found, violations);
        }
    }
    for run in lists.keys() {
        violations.push(format!("items are stored for {run}, which collects none"));
    }
    check_merged_starts(rows, runs, violations)
}

fn count_items<R: ReadRows + ?Sized>(rows: &R) -> Result<BTreeMap<RunId, Found>, Fault> {
    let mut lists: BTreeMap<RunId, Found> = BTreeMap::new();
    let smallest = || RunId::from_stored("");
    for first in [
        Key::Item(smallest(), 0),
        Key::Notice(smallest(), smallest(), 0),
    ] {
        let items = KeyRange::starting_at(first, PrefixDepth::Kind);
        rows.scan(&items, &mut |key, row| {
            let (Key::Item(run, _) | Key::Notice(run, ..), Row::Bytes(item)) = (key, row) else {
                return false;
            };
            let found = lists.entry(run).or_default();
            found.items += 1;
            found.bytes += item.len() as u64;
            true
        })?;
    }
    Ok(lists)
}

fn check_input(run: &Run, input: &OpenInput, found: &Found, violations: &mut Vec<String>) {
    let id = &run.id;
    if run.driver.newest_fence.is_some() {
        violations.push(format!("run {id} has begun, but its input can change"));
    }
    let is_counted = if run.collects_notices() {
        // The notices about deleted runs still count.
        (1..=input.items).contains(&found.items) && found.bytes <= input.item_bytes
    } else {
        (found.items, found.bytes) == (input.items, input.item_bytes)
            && run.order.collects() == (found.items > 0)
    };
    if !is_counted {
        violations.push(format!("run {id} miscounts its items"));
    }
    if input.items > bounds::COLLECTED_ITEMS_MAX || input.item_bytes > bounds::COLLECTED_BYTES_MAX {
        violations.push(format!("the list of run {id} is too large"));
    }
}

/// Each merged start has a number, and the numbers of a run end at its count without a gap. Otherwise some of these rows
/// would never be deleted.
fn check_merged_starts<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut taken_by = BTreeMap::new();
    for row in rows_from(rows, Key::MergedStart(RunId::from_stored("")))? {
        if let (Key::MergedStart(id), Row::MergedStart(start)) = row {
            taken_by.insert(id, start.run);
        }
    }
    let mut numbers_of: BTreeMap<RunId, Vec<u64>> = BTreeMap::new();
    for row in rows_from(rows, Key::NumberedStart(RunId::from_stored(""), 0))? {
        let (Key::NumberedStart(run, number), Row::NumberedStart(id)) = row else {
            continue;
        };
        if taken_by.remove(&id).as_ref() != Some(&run) {
            violations.push(format!("start {id} does not lead to run {run}"));
        }
        numbers_of.entry(run).or_default().push(number);
    }
    for (id, run) in taken_by {
        violations.push(format!("run {run} does not list start {id}"));
    }
    for run in runs {
        if run.merged_starts > 0 && !numbers_of.contains_key(&run.id) {
            violations.push(format!("run {} remembers none of its starts", run.id));
        }
    }
    for (id, numbers) in numbers_of {
        let count = match rows.run(&id)? {
            Some(run) => run.merged_starts,
            None => rows.finished(&id)?.map_or(0, |run| run.merged_starts),
        };
        let oldest = count.saturating_sub(numbers.len() as u64);
        if !numbers.into_iter().eq(oldest..count) {
            violations.push(format!("run {id} miscounts its starts"));
        }
    }
    Ok(())
}
