//! Checks that the rows of requests fit together, and fit the rows of their runs.

use std::{collections::BTreeSet, sync::Arc};

use super::compare;
use crate::{
    ids::{RequestId, RunId},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    values::run::Run,
    views::{self, AnyRun},
};

pub(super) fn check<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut listed = BTreeSet::new();
    for run in runs {
        check_run(rows, run, violations)?;
        let open = run.open_requests.list.iter();
        listed.extend(open.map(|open| Key::OpenRequest(run.id.clone(), open.number)));
    }
    let first_run = RunId::from_stored("");
    let inputs = rows_from(rows, Key::OpenRequest(first_run.clone(), 0))?;
    let inputs = inputs.into_iter().map(|(key, _)| key).collect();
    compare("the open requests", &inputs, &listed, violations);

    let mut numbered = BTreeSet::new();
    for (key, row) in rows_from(rows, Key::RequestNumbers(first_run.clone()))? {
        if let (Key::RequestNumbers(run), Row::RequestNumbers(numbers)) = (key, row) {
            if !has_data(rows, &run)? {
                violations.push(format!("run {run} has requests, but no data"));
            }
            let numbers = numbers.oldest..numbers.next;
            numbered.extend(numbers.map(|number| Key::SettledRequest(run.clone(), number)));
        }
    }
    let settled = rows_from(rows, Key::SettledRequest(first_run.clone(), 0))?;
    let settled = settled.into_iter().map(|(key, _)| key).collect();
    compare("the settled requests", &settled, &numbered, violations);

    for (key, row) in rows_from(rows, Key::Request(first_run, RequestId::from_stored("")))? {
        let (Key::Request(run, id), Row::Request(record)) = (key, row) else {
            continue;
        };
        let numbered = match record.outcome {
            None => rows.open_request(&run, record.number)?.map(|open| open.id),
            Some(_) if record.is_dead_letter => rows
                .dead_letter(&run, record.place)?
                .map(|letter| letter.id.clone()),
            Some(_) => rows.settled_request(&run, record.number)?.map(|row| row.id),
        };
        if numbered.as_ref() != Some(&id) {
            violations.push(format!("no number leads to request {id} of run {run}"));
        }
    }
    Ok(())
}

/// A run counts the bytes of its open requests, and none is queued while the function waits for it.
fn check_run<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let (id, mut bytes) = (&run.id, 0);
    for open in &run.open_requests.list {
        if open.is_queued() && run.awaits_request(&open.name) {
            violations.push(format!("run {id} waits for a request that is queued"));
        }
        let Some(input) = rows.open_request(id, open.number)? else {
            continue;
        };
        bytes += input.input.len() as u64;
        let record = rows.request(id, &input.id)?;
        if !record.is_some_and(|record| record.outcome.is_none() && record.number == open.number) {
            violations.push(format!(
                "run {id} lists request {}, which is not open",
                input.id
            ));
        }
    }
    if bytes != run.open_requests.bytes {
        violations.push(format!("run {id} miscounts the bytes of its requests"));
    }
    Ok(())
}

pub(super) fn has_data<R: ReadRows + ?Sized>(rows: &R, run: &RunId) -> Result<bool, Fault> {
    Ok(match views::run(rows, run)? {
        Some(AnyRun::Live(_)) => true,
        Some(AnyRun::Final(run)) => !run.forgotten,
        None => false,
    })
}

/// All rows of the kind of this key.
pub(super) fn rows_from<R: ReadRows + ?Sized>(
    rows: &R,
    first: Key,
) -> Result<Vec<(Key, Row)>, Fault> {
    let mut found = Vec::new();
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::Kind),
        &mut |key, row| {
            found.push((key, row));
            true
        },
    )?;
    Ok(found)
}
