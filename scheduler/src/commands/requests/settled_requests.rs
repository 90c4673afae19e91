//! Remembers the outcomes of requests for a day, or as long as an entity says, so that a repeat gets the same one.
//!
//! A request is numbered when it gets its outcome. So open requests hold up nothing, and the oldest outcomes are found
//! without a scan, which would pass all rows that were deleted before.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::runs::collect_expired_runs::ROWS_MAX,
    commands::second_tries::Tried,
    effect::Effect,
    ids::{RequestId, RunId},
    levels,
    rows::{Fault, Key, ReadRows, Row, Rows, TypedRows},
    time::{Millis, Timestamp},
    values::request::{RequestNumbers, RequestOutcome, RequestRecord, SettledRequest},
};

const REMEMBERED_FOR: Millis = Millis::from_secs(24 * 3600);
/// How many old outcomes a new one deletes. More than one, so that their number falls again.
const FORGOTTEN_MAX: u64 = 4;
/// The record and its number.
const ROWS_PER_REQUEST: u64 = 2;

/// Stores the outcome of a request, wakes its callers, and forgets some old outcomes.
pub fn store<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    (run, id): (&RunId, &RequestId),
    record: RequestRecord,
    outcome: RequestOutcome,
) -> Result<(), Fault> {
    let mut numbers = context.request_numbers(run)?.unwrap_or_default();
    let now = context.steady_now;
    let period = numbers.remembered_for.unwrap_or(REMEMBERED_FOR);
    let has_expired = |old: &SettledRequest| old.at.after(period) <= now;
    forget_oldest(context, run, &mut numbers, FORGOTTEN_MAX, has_expired)?;
    let has_failed = matches!(
        outcome,
        RequestOutcome::Refused { .. } | RequestOutcome::Unanswered(_)
    );
    let record = RequestRecord {
        knows_leftovers: record.knows_leftovers
            || has_failed && context.level >= levels::SECOND_TRIES,
        number: numbers.next,
        outcome: Some(outcome),
        ..record
    };
    let (run, id) = (run.clone(), id.clone());
    let key = Key::Request(run.clone(), id.clone());
    context.put(key, Row::Request(Arc::new(record)));
    let settled = SettledRequest {
        at: now,
        id: id.clone(),
    };
    let key = Key::SettledRequest(run.clone(), numbers.next);
    context.put(key, Row::SettledRequest(settled));
    numbers.next += 1;
    let key = Key::RequestNumbers(run.clone());
    context.put(key, Row::RequestNumbers(numbers));
    context.emit(Effect::RequestSettled { run, id });
    Ok(())
}

/// The record that makes a request a repeat. An entity ignores an expired one that is still stored. Otherwise a quiet account
/// would take its half of a transfer for a repeat, while a busy one carries out the other half.
pub fn remembered<'r, R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &RunId,
    stored: Option<&'r RequestRecord>,
) -> Result<Option<&'r RequestRecord>, Fault> {
    if let Some(record) = stored.filter(|record| record.is_settled())
        && let Some(period) = context
            .request_numbers(run)?
            .unwrap_or_default()
            .remembered_for
        && let Some(settled) = context.settled_request(run, record.number)?
        && settled.at.after(period) <= context.steady_now
    {
        return Ok(None);
    }
    Ok(stored)
}

/// When an entity forgets its newest outcome, on the steady clock.
pub fn remembered_until<R: ReadRows>(rows: &R, run: &RunId) -> Result<Option<Timestamp>, Fault> {
    let numbers = rows.request_numbers(run)?.unwrap_or_default();
    let newest = rows.settled_request(run, numbers.next.saturating_sub(1))?;
    Ok(newest
        .zip(numbers.remembered_for)
        .map(|(newest, period)| newest.at.after(period)))
}

/// Sets how long a run remembers outcomes, also after its end.
pub fn remember_for<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    period: Millis,
) -> Result<(), Fault> {
    let mut numbers = context.request_numbers(run)?.unwrap_or_default();
    if numbers.remembered_for.replace(period) != Some(period) {
        context.put(
            Key::RequestNumbers(run.clone()),
            Row::RequestNumbers(numbers),
        );
    }
    Ok(())
}

/// Forgets at most `count_max` outcomes, the oldest first and as long as `has_expired` says so.
fn forget_oldest<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    numbers: &mut RequestNumbers,
    count_max: u64,
    has_expired: impl Fn(&SettledRequest) -> bool,
) -> Result<(), Fault> {
    let mut leftovers = 0;
    for number in numbers.oldest..numbers.next.min(numbers.oldest + count_max) {
        let Some(old) = context.settled_request(run, number)? else {
            return Err(Fault(format!(
                "run {run} lacks its request number {number}"
            )));
        };
        if !has_expired(&old) || leftovers >= ROWS_MAX {
            break;
        }
        // The request may have been sent to another generation since.
        let record = context.request(run, &old.id)?;
        if let Some(record) = record.filter(|record| record.is_settled() && record.number == number)
        {
            if record.has_leftovers {
                leftovers += Tried::request(run, &old.id).delete(context)?;
            }
            context.delete(Key::Request(run.clone(), old.id));
        }
        context.delete(Key::SettledRequest(run.clone(), number));
        numbers.oldest = number + 1;
    }
    Ok(())
}

/// The number of rows that the settled requests of a run have.
pub fn rows_of<R: ReadRows>(rows: &R, run: &RunId) -> Result<u64, Fault> {
    let numbers = rows.request_numbers(run)?.unwrap_or_default();
    Ok((numbers.next - numbers.oldest) * ROWS_PER_REQUEST)
}

/// Deletes as many requests of a run whose data is deleted as one command may. Returns whether some are left.
pub fn delete_some<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId) -> Result<bool, Fault> {
    let Some(mut numbers) = context.request_numbers(run)? else {
        return Ok(false);
    };
    let count_max = ROWS_MAX / ROWS_PER_REQUEST;
    forget_oldest(context, run, &mut numbers, count_max, |_| true)?;
    let key = Key::RequestNumbers(run.clone());
    let are_left = numbers.oldest < numbers.next;
    if are_left {
        context.put(key, Row::RequestNumbers(numbers));
    } else {
        context.delete(key);
    }
    Ok(are_left)
}
