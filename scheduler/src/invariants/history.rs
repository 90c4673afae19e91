//! Checks that failed attempts and earlier generations belong to runs that have data, and stay within their bounds.

use std::collections::BTreeMap;

use crate::{
    bounds,
    commands::{restarts::earlier_generation, steps::failed_attempts::first_row},
    ids::{Generation, RunId},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    values::run::EarlierGeneration,
    views::{self, AnyRun},
};

pub fn check<R: ReadRows + ?Sized>(rows: &R, violations: &mut Vec<String>) -> Result<(), Fault> {
    let no_id = RunId::from_stored("");
    let mut after = Key::EarlierGeneration(no_id.clone());
    while let Some((key, Row::EarlierGeneration(earlier))) = next_row(rows, after)? {
        check_earlier_generation(rows, &earlier, violations)?;
        after = key;
    }
    let mut after = Key::FailedAttempt(no_id, Generation(0), 0);
    while let Some((Key::FailedAttempt(id, generation, _), _)) = next_row(rows, after)? {
        check_failed_attempts(rows, &id, generation, violations)?;
        after = Key::FailedAttempt(id, generation, u32::MAX);
    }
    Ok(())
}

/// The next row of the same kind.
fn next_row<R: ReadRows + ?Sized>(rows: &R, after: Key) -> Result<Option<(Key, Row)>, Fault> {
    let mut next = None;
    let range = KeyRange::after(after, PrefixDepth::Kind);
    rows.scan(&range, &mut |key, row| {
        next = Some((key, row));
        false
    })?;
    Ok(next)
}

/// The current generation of a run that has data, and how many numbers it has used for failed attempts.
fn current<R: ReadRows + ?Sized>(rows: &R, id: &RunId) -> Result<Option<(Generation, u32)>, Fault> {
    Ok(match views::run(rows, id)? {
        Some(AnyRun::Live(run)) => Some((run.generation, run.step_failures.rows)),
        Some(AnyRun::Final(run)) if !run.forgotten => Some((run.generation, run.failure_rows)),
        Some(AnyRun::Final(_)) | None => None,
    })
}

fn check_earlier_generation<R: ReadRows + ?Sized>(
    rows: &R,
    earlier: &EarlierGeneration,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let (id, generation) = (&earlier.run.id, earlier.run.generation);
    let has_state = earlier.run.last_fold().is_some();
    let follows = |next: Generation| next.0 == generation.0 + 1 || (has_state && next > generation);
    if !current(rows, id)?.is_some_and(|(next, _)| follows(next)) {
        violations.push(format!("no run follows the earlier generation of {id}"));
    }
    let mut is_whole = rows.input(id, generation)?.is_some();
    for payload in &earlier.payloads {
        let key = Key::LargePayload(id.clone(), *payload);
        is_whole &= rows.get(&key)?.is_some();
    }
    if !is_whole {
        violations.push(format!("the earlier generation of {id} has lost a payload"));
    }
    Ok(())
}

fn check_failed_attempts<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    generation: Generation,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut owner = current(rows, id)?;
    if let Some((newer, _)) = owner.filter(|(current, _)| *current != generation) {
        let earlier = earlier_generation::before(rows, id, newer)?;
        owner = earlier.map(|earlier| (earlier.run.generation, earlier.run.failure_rows));
    }
    let owner = owner.filter(|(owner, _)| *owner == generation);
    let known = owner.map_or(0..0, |(_, used)| first_row(used)..used);
    let (mut are_known, mut by_series) = (true, BTreeMap::<_, Vec<u32>>::new());
    let first = Key::FailedAttempt(id.clone(), generation, 0);
    let range = KeyRange::starting_at(first, PrefixDepth::Two);
    rows.scan(&range, &mut |key, row| {
        let (Key::FailedAttempt(.., row), Row::FailedAttempt(attempt)) = (key, row) else {
            return false;
        };
        are_known &= known.contains(&row);
        let numbers = by_series.entry(attempt.series()).or_default();
        numbers.push(attempt.number);
        true
    })?;
    if !are_known {
        violations.push(format!("nothing will delete a failed attempt of {id}"));
    }
    for ((operation, _), mut numbers) in by_series {
        numbers.sort_unstable();
        let has_repeats = numbers.windows(2).any(|pair| pair[0] == pair[1]);
        if has_repeats || numbers.len() > bounds::FAILED_ATTEMPTS_PER_STEP_MAX {
            violations.push(format!(
                "step {operation} of {id} has the failed attempts {numbers:?}"
            ));
        }
    }
    Ok(())
}
