//! Checks an Advance before it writes anything.

use std::collections::BTreeSet;

use super::open_operations;
use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{calls::store_part, entities},
    entry::{
        Advance, AttemptOutcome, Certainty, Commit, HandledRequest, MapSpec, Operation,
        OperationKind, RequestReply, StepSpec, Withdrawal,
    },
    ids::{FeatureLevel, Name, OperationNo, PayloadId, Seq},
    large_payload, levels,
    reply::Rejected,
    rows::{Fault, Rows, TypedRows},
    values::run::{DriverLease, Run},
};

/// After this row, a run accepts only its end. Some numbers are left for what happens meanwhile.
const LAST_ROW: Seq = Seq(u32::MAX - 1_000_000);

/// Returns why an Advance is refused, if it is.
pub(super) fn find_problem<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    drive: &DriverLease,
    advance: &Advance,
) -> Result<Option<Rejected>, Fault> {
    if let Err(rejected) = check(run, drive, advance, context.level) {
        return Ok(Some(rejected));
    }
    if let Some(rejected) = find_reused_token(context, advance)? {
        return Ok(Some(rejected));
    }
    store_part::find_incomplete(context, &run.id, large_payload::sent_with(advance))
}

fn check(
    run: &Run,
    drive: &DriverLease,
    advance: &Advance,
    level: FeatureLevel,
) -> Result<(), Rejected> {
    let last = run.driver.last_advance.as_ref();
    let last = last.filter(|last| last.fence == advance.fence);
    let expected = last.map_or(1, |last| last.number.0 + 1);
    if advance.number.0 != expected {
        return Err(Rejected::Invalid(format!(
            "Advance {} of run {} is out of turn, {expected} comes next",
            advance.number, run.id
        )));
    }
    let seen = advance.seen;
    if seen > drive.delivery {
        return Err(Rejected::Invalid(format!(
            "delivery {seen} of run {} was never made, the last one is {}",
            run.id, drive.delivery
        )));
    }
    if seen < drive.seen {
        return Err(Rejected::Invalid(format!(
            "run {} had seen delivery {}, and now names {seen}",
            run.id, drive.seen
        )));
    }
    check_counts(run, advance, level)?;
    entities::commit::check(run, advance)?;
    check_outputs(run, advance, level)?;
    if level >= levels::RECEIVES_FOLLOW_CODE {
        for (_, names) in &advance.receives {
            check_receive(names)?;
        }
    }
    let mut next = run.journal.next_operation;
    for operation in &advance.operations {
        if operation.number != next {
            let number = operation.number;
            return Err(Rejected::Invalid(format!(
                "intent {next} comes next, not {number}"
            )));
        }
        check_operation(operation)?;
        if matches!(operation.kind, OperationKind::Fold(_)) {
            check_fold(run)?;
        }
        next = operation.next_number();
    }
    let has_numbers = next < OperationNo(u32::MAX) && run.journal.next_seq < LAST_ROW;
    let continues = advance
        .operations
        .iter()
        .any(|operation| !operation.is_ending());
    if continues && !has_numbers {
        let why = "the run has used the numbers of all operations; continue in another run";
        return Err(Rejected::Invalid(why.to_owned()));
    }
    if level < levels::RUN_WARNINGS {
        check_attributes(run, advance)?;
    }
    let mut from_ending = advance.operations.iter().skip_while(|i| !i.is_ending());
    if from_ending.any(|operation| !operation.is_ending()) {
        let why = "nothing may come after an ending".to_owned();
        return Err(Rejected::Invalid(why));
    }
    Ok(())
}

fn check_counts(run: &Run, advance: &Advance, level: FeatureLevel) -> Result<(), Rejected> {
    let count = advance.operations.len();
    if count > bounds::OPERATIONS_PER_ADVANCE_MAX {
        let max = bounds::OPERATIONS_PER_ADVANCE_MAX;
        return Err(too_large("intents in one Advance", count, max));
    }
    // Children are not stored in the row of the run, and have a maximum of their own.
    let is_in_row = |i: &&Operation| i.opens() && !matches!(i.kind, OperationKind::Child(_));
    let opened = advance.operations.iter().filter(is_in_row).count();
    let results = advance.results.iter();
    let ended = results
        .filter(|result| !run.is_item(result.operation))
        .count();
    let open = run.open.len() - run.items_in_flight() + run.maps.len();
    let open = open.saturating_sub(ended) + opened;
    if opened == 0 || open <= bounds::OPEN_OPERATIONS_MAX {
        return Ok(());
    }
    let max = if level >= levels::OPEN_OPERATIONS_BY_KIND {
        open_operations::check_each_kind(run, advance, ended)?;
        bounds::OPERATIONS_IN_ROW_MAX
    } else {
        bounds::OPEN_OPERATIONS_MAX
    };
    if open > max {
        return Err(too_large("open operations", open, max));
    }
    Ok(())
}

fn check_outputs(run: &Run, advance: &Advance, level: FeatureLevel) -> Result<(), Rejected> {
    for result in &advance.results {
        if let AttemptOutcome::Done(output) = &result.outcome {
            check_payload("a step's output", output.len())?;
        }
        let large = large_payload::output_of(&result.outcome);
        check_item(run, result.operation, large, level)?;
    }
    Ok(())
}

/// Below level `LARGE_ITEM_OUTPUTS`, the output of an item cannot be large.
pub fn check_item(
    run: &Run,
    operation: OperationNo,
    large_output: Option<PayloadId>,
    level: FeatureLevel,
) -> Result<(), Rejected> {
    match large_output {
        Some(large) if level < levels::LARGE_ITEM_OUTPUTS && run.is_item(operation) => {
            let max = bounds::INLINE_PAYLOAD_BYTES_MAX;
            Err(too_large("an item's output", large.bytes as usize, max))
        }
        Some(_) | None => Ok(()),
    }
}

fn check_operation(operation: &Operation) -> Result<(), Rejected> {
    match &operation.kind {
        OperationKind::Step(spec) => check_step(spec),
        OperationKind::Child(spec) => check_payload("a child's input", spec.input.len()),
        OperationKind::Map(spec) => check_map(spec),
        OperationKind::Record(value) => check_payload("a recorded value", value.len()),
        OperationKind::Publish { value, .. } => check_payload("a view's value", value.len()),
        OperationKind::Receive { names, .. } => check_receive(names),
        OperationKind::Reply { reply, .. } => match reply {
            RequestReply::Value(value) => check_payload("a reply", value.len()),
            RequestReply::Refusal { .. } => Ok(()),
        },
        OperationKind::Emit { pieces, .. } => check_payload("a batch of a stream", pieces.len()),
        OperationKind::Withdraw(withdrawal) => check_withdrawal(operation.number, withdrawal),
        OperationKind::UndoTo(mark) => check_reference(operation.number, *mark),
        OperationKind::Complete(output) => check_payload("the run's output", output.len()),
        OperationKind::Fold(state) => check_payload("the state of a fold", state.len()),
        OperationKind::Commit(commit) => {
            check_commit(commit, operation.payload().map_or(0, bytes::Bytes::len))
        }
        OperationKind::Handle(_)
        | OperationKind::Timer(_)
        | OperationKind::Wait { .. }
        | OperationKind::SetAttribute { .. }
        | OperationKind::Fail { .. } => Ok(()),
    }
}

fn check_commit(commit: &Commit, state_bytes: usize) -> Result<(), Rejected> {
    let (count, max) = (commit.requests.len(), bounds::REQUESTS_PER_COMMIT_MAX);
    if count > max {
        return Err(too_large("requests of one commit", count, max));
    }
    check_payload("the state", state_bytes)?;
    let mut payloads = commit.requests.iter().flat_map(HandledRequest::payloads);
    payloads.try_for_each(|payload| check_payload("a reply or a request", payload.len()))
}

fn check_receive(names: &[Name]) -> Result<(), Rejected> {
    let (count, max) = (names.len(), bounds::NAMES_PER_RECEIVE_MAX);
    if !(1..=max).contains(&count) {
        return Err(Rejected::Invalid(format!(
            "a receive has 1 to {max} names of requests, and not {count}"
        )));
    }
    Ok(())
}

fn check_withdrawal(operation: OperationNo, withdrawal: &Withdrawal) -> Result<(), Rejected> {
    let count = withdrawal.all().count().max(withdrawal.children.len());
    if count > bounds::OPEN_OPERATIONS_MAX {
        let max = bounds::OPEN_OPERATIONS_MAX;
        return Err(too_large("operations of one withdrawal", count, max));
    }
    let mut operations = withdrawal.all();
    operations.try_for_each(|named| check_reference(operation, named))
}

/// An operation can name only earlier ones.
fn check_reference(operation: OperationNo, named: OperationNo) -> Result<(), Rejected> {
    if named >= operation {
        return Err(Rejected::Invalid(format!(
            "intent {operation} names {named}, which is not an earlier one"
        )));
    }
    Ok(())
}

fn check_step(spec: &StepSpec) -> Result<(), Rejected> {
    let limits = spec.limits.len();
    if limits > bounds::LIMITS_PER_STEP_MAX {
        let max = bounds::LIMITS_PER_STEP_MAX;
        return Err(too_large("limits of one step", limits, max));
    }
    check_payload("a step's input", spec.input.len())
}

fn check_map(spec: &MapSpec) -> Result<(), Rejected> {
    let step = &spec.step;
    check_step(step)?;
    let too_many = |what: &str, count: u32, max: u32, advice: &str| Rejected::TooLarge {
        what: format!("{what} of the map over step {}", step.step),
        size: count.into(),
        max: max.into(),
        advice: advice.to_owned(),
    };
    if spec.items > bounds::MAP_ITEMS_MAX {
        let advice = "split them over several maps, one after the other";
        let max = bounds::MAP_ITEMS_MAX;
        return Err(too_many("items", spec.items, max, advice));
    }
    if spec.in_flight_max > bounds::ITEMS_IN_FLIGHT_MAX {
        let advice = "allow fewer at the same time";
        let max = bounds::ITEMS_IN_FLIGHT_MAX;
        return Err(too_many("items in flight", spec.in_flight_max, max, advice));
    }
    let is_plain = step.queue.is_none()
        && step.undo.is_none()
        && step.certainty == Certainty::AtLeastOnce
        && !step.inline
        && step.key_name.is_none()
        && step.request.is_none();
    if spec.in_flight_max == 0 || !is_plain {
        let why =
            "a map needs at least one item in flight, and its step has no queue, undo or probe";
        return Err(Rejected::Invalid(why.to_owned()));
    }
    Ok(())
}

/// The undos of a run stay after a fold, and are in its row.
fn check_fold(run: &Run) -> Result<(), Rejected> {
    let (undos, max) = (run.undos.len(), bounds::UNDOS_AFTER_FOLD_MAX);
    if undos <= max {
        return Ok(());
    }
    Err(Rejected::TooLarge {
        what: "steps to undo after a fold".to_owned(),
        size: undos as u64,
        max: max as u64,
        advice: "use undos only in runs that end".to_owned(),
    })
}

/// Later levels leave out the attributes for which the run has no room.
fn check_attributes(run: &Run, advance: &Advance) -> Result<(), Rejected> {
    let names = advance.operations.iter().filter_map(|operation| {
        let OperationKind::SetAttribute { name, .. } = &operation.kind else {
            return None;
        };
        Some(name)
    });
    let new: BTreeSet<&Name> = names
        .filter(|name| !run.attributes.contains_key(*name))
        .collect();
    let count = run.attributes.len() + new.len();
    if !new.is_empty() && count > bounds::ATTRIBUTES_PER_RUN_MAX {
        return Err(Rejected::too_many_attributes(count));
    }
    Ok(())
}

fn check_payload(what: &str, bytes: usize) -> Result<(), Rejected> {
    if bytes > bounds::INLINE_PAYLOAD_BYTES_MAX {
        return Err(too_large(what, bytes, bounds::INLINE_PAYLOAD_BYTES_MAX));
    }
    Ok(())
}

fn too_large(what: &str, size: usize, max: usize) -> Rejected {
    Rejected::TooLarge {
        what: what.to_owned(),
        size: size as u64,
        max: max as u64,
        advice: "make it smaller, or split the work into several runs".to_owned(),
    }
}

/// Refuses an Advance that uses a token again. With one token for two waits, an answer could reach
/// the wrong one.
fn find_reused_token<R: Rows>(
    context: &ApplyContext<'_, R>,
    advance: &Advance,
) -> Result<Option<Rejected>, Fault> {
    if advance.operations.iter().all(|i| i.token().is_none()) {
        return Ok(None);
    }
    let mut tokens = BTreeSet::new();
    for operation in &advance.operations {
        let Some(token) = operation.token() else {
            continue;
        };
        if !tokens.insert(token) || context.question(token)?.is_some() {
            return Ok(Some(Rejected::Invalid(format!(
                "the token of intent {} has been used before; mint one of 128 random bits",
                operation.number
            ))));
        }
    }
    Ok(None)
}
