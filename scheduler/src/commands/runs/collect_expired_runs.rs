//! `CollectExpiredRuns`: deletes what is left of finished runs once their retention period is over.
//!
//! First everything but the id and the status goes, later these as well. Large payloads whose run never
//! started go, too. Rows are deleted one by one. Compaction frees the space, and no scan passes the
//! deleted rows (`rows::KeyRange`).
//!
//! All runs that end get into one index, `Key::ByEnd`. If workflows have different retention periods, a run leaves it
//! after the shortest one: it is deleted, or it moves to the index of its workflow, `Key::ByWorkflowEnd`.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    audit_log, bounds,
    commands::second_tries,
    commands::{
        calls::{idempotency, store_part},
        entities,
        requests::{dead_letters, settled_requests},
        restarts::earlier_generation,
        runs::{completed_children, fold_journal::delete_payloads},
        starts::merged_starts,
        steps::{emit, failed_attempts, named_keys},
        waits::{answer_wait::delete_folded_tokens, received_signals},
    },
    entry::{CollectExpiredRuns, Operation},
    ids::{BatchPlace, Generation, Name, OperationNo, RequestId, RunId, Seq},
    index_rows, levels, losses,
    reply::{End, Reply},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, RetentionClass, Row, Rows, TypedRows},
    time::{Millis, Timestamp},
    values::{
        attribute::Attributes,
        entity::StoredState,
        run::{FinishedRun, Run},
        run_order::RunOrder,
    },
};

/// About how many rows one command deletes. A run with more rows is deleted by a command of its
/// own, because all rows of a run are deleted together.
pub const ROWS_MAX: u64 = 4_096;

/// How many earlier generations the end of a run deletes. More than one, so that their number falls: the first
/// release has kept all of them.
const GENERATIONS_PER_END: usize = 2;

/// How often an entity that is kept for its dead letters is checked again.
const LETTERS_CHECKED_EVERY: Millis = Millis::from_secs(86_400);

/// Deletes the runs that ended first. Each has a savepoint of its own.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &CollectExpiredRuns,
) -> Result<Reply, Fault> {
    let max_runs = usize::try_from(command.max_runs).unwrap_or(usize::MAX);
    let max_runs = max_runs.clamp(1, bounds::RUNS_PER_COMMAND_MAX);
    // One more than allowed, to learn whether there are more.
    let mut expired = due_keys(context, command, context.steady_now, max_runs + 1)?;
    let mut has_more = expired.len() > max_runs;
    expired.truncate(max_runs);
    let (mut count, mut rows) = (0, 0);
    for key in &expired {
        let (Key::ByEnd(.., id)
        | Key::ByWorkflowEnd(.., id)
        | Key::LetterExpiry(_, id, _)
        | Key::LossExpiry(_, id)) = key
        else {
            continue;
        };
        if rows >= ROWS_MAX {
            has_more = true;
            break;
        }
        rows += match context.finished(id)? {
            Some(run) => rows_of(context, &run)?,
            None => 1,
        };
        let reply =
            context.with_run_savepoint(id, |context| collect_or_move(context, command, key, id))?;
        let is_continued = matches!(reply, Reply::Processed { .. });
        count += u32::from(is_continued || reply == Reply::Done);
        if is_continued {
            has_more = true;
            break;
        }
    }
    context.with_savepoint(|context| {
        store_part::delete_abandoned(context)?;
        Ok(Reply::Done)
    })?;
    // If nothing could be deleted, the same command would fail again.
    let has_more = has_more && count > 0;
    Ok(Reply::Processed { count, has_more })
}

/// About how many rows a run has.
pub fn rows_of<R: ReadRows>(rows: &R, run: &FinishedRun) -> Result<u64, Fault> {
    let requests = settled_requests::rows_of(rows, &run.id)?;
    let starts = run.merged_starts * merged_starts::ROWS_PER_START;
    Ok(rows_of_generation(run) + requests + starts + emit::rows_of(rows, &run.id)?)
}

fn rows_of_generation(run: &FinishedRun) -> u64 {
    let failures = run.failure_rows.min(bounds::FAILED_ATTEMPTS_PER_RUN_MAX);
    u64::from(run.journal_rows.0) + u64::from(failures) + 8
}

/// The keys of the runs, dead letters and losses that have expired, and of the runs that have to move to the index of their workflow.
pub fn due_keys<R: ReadRows + ?Sized>(
    rows: &R,
    command: &CollectExpiredRuns,
    steady_now: Timestamp,
    max: usize,
) -> Result<Vec<Key>, Fault> {
    let (mut due, first_id) = (Vec::new(), RunId::from_stored(""));
    let mut add = |range: KeyRange, before: Timestamp| {
        rows.scan(&range, &mut |key, _| {
            let (Key::ByEnd(_, ended, _)
            | Key::ByWorkflowEnd(_, _, ended, _)
            | Key::LetterExpiry(ended, ..)
            | Key::LossExpiry(ended, _)) = &key
            else {
                return false;
            };
            let is_due = *ended < before.min(steady_now) && due.len() < max;
            due.extend(is_due.then_some(key));
            is_due
        })
    };
    for class in [
        RetentionClass::Completed,
        RetentionClass::Failed,
        RetentionClass::Id,
    ] {
        let first = Key::ByEnd(class, Timestamp(0), first_id.clone());
        add(
            KeyRange::starting_at(first, PrefixDepth::One),
            command.latest_cutoff(class),
        )?;
        for workflow in workflows_with_index(rows, class)? {
            let before = command.cutoff(class, &workflow);
            let first = Key::ByWorkflowEnd(class, workflow, Timestamp(0), first_id.clone());
            add(KeyRange::starting_at(first, PrefixDepth::Two), before)?;
        }
    }
    for first in [
        Key::LetterExpiry(Timestamp(0), first_id.clone(), BatchPlace(0)),
        Key::LossExpiry(Timestamp(0), first_id),
    ] {
        add(KeyRange::starting_at(first, PrefixDepth::Kind), steady_now)?;
    }
    Ok(due)
}

/// The workflows that have runs of this class in `Key::ByWorkflowEnd`. Reads one row for each.
pub(crate) fn workflows_with_index<R: ReadRows + ?Sized>(
    rows: &R,
    class: RetentionClass,
) -> Result<Vec<Name>, Fault> {
    let mut workflows: Vec<Name> = Vec::new();
    loop {
        let count = workflows.len();
        let (workflow, ended) = match workflows.last() {
            Some(last) => (last.clone(), Timestamp(u64::MAX)),
            None => (Name::from_stored(""), Timestamp(0)),
        };
        let first = Key::ByWorkflowEnd(class, workflow, ended, RunId::from_stored(""));
        rows.scan(
            &KeyRange::starting_at(first, PrefixDepth::One),
            &mut |key, _| {
                if let Key::ByWorkflowEnd(_, workflow, ..) = key {
                    workflows.push(workflow);
                }
                false
            },
        )?;
        if workflows.len() == count {
            return Ok(workflows);
        }
    }
}

fn collect_or_move<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &CollectExpiredRuns,
    key: &Key,
    id: &RunId,
) -> Result<Reply, Fault> {
    if let Key::LetterExpiry(.., place) = key {
        return dead_letters::expire(context, id, *place).map(|()| Reply::Done);
    }
    if let Key::LossExpiry(..) = key {
        // A letter that has expired in this command has moved the key.
        if context.get(key)?.is_some() {
            losses::forget_dropped(context, id)?;
        }
        return Ok(Reply::Done);
    }
    if context.deleted(id)?.is_some() {
        context.delete(Key::Deleted(id.clone()));
        context.delete(key.clone());
        return Ok(Reply::Done);
    }
    let Some(run) = context.finished(id)? else {
        return Ok(Reply::NothingToDo);
    };
    let cutoff = command.cutoff(run.retention_class(), &run.workflow);
    if run.ended_steadily() < cutoff {
        let Some(time) = time_still_needed(context, &run)? else {
            return collect(context, id);
        };
        keep_longer(
            context,
            &run,
            cutoff
                .min(context.steady_now)
                .after(time)
                .since(run.ended_steadily()),
        );
        return Ok(Reply::Done);
    }
    context.delete(index_rows::end_key(&run));
    context.put(index_rows::workflow_end_key(&run), Row::Mark);
    Ok(Reply::Done)
}

/// An entity stays while it has dead letters. One that would begin again also has to recognize repeats.
fn time_still_needed<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<Option<Millis>, Fault> {
    if context.level < levels::ENDED_ENTITIES_KEPT || run.forgotten {
        return Ok(None);
    }
    if dead_letters::count(context, &run.id)? > 0 {
        return Ok(Some(LETTERS_CHECKED_EVERY));
    }
    if run.entity_state.is_none() || !matches!(run.end, End::Completed(_)) {
        return Ok(None);
    }
    let until = settled_requests::remembered_until(context, &run.id)?;
    Ok(until
        .filter(|until| *until > context.steady_now)
        .map(|until| until.since(context.steady_now)))
}

fn keep_longer<R: Rows>(context: &mut ApplyContext<'_, R>, run: &FinishedRun, time: Millis) {
    index_rows::delete_end_key(context, run);
    let kept = FinishedRun {
        kept_longer: Millis(run.kept_longer.0.saturating_add(time.0)),
        ..run.clone()
    };
    context.put(index_rows::end_key(&kept), Row::Mark);
    context.put(Key::Finished(run.id.clone()), Row::Finished(Arc::new(kept)));
}

/// Deletes the data of a run, or its ID if the data is gone. `Processed` means that the next command has to continue.
pub fn collect<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    let Some(run) = context.finished(id)? else {
        return Ok(Reply::NothingToDo);
    };
    if context.level >= levels::OLD_GENERATIONS_DELETED
        && collect_earlier_generations(context, &run)?
    {
        let (count, has_more) = (1, true);
        return Ok(Reply::Processed { count, has_more });
    }
    if !run.forgotten && completed_children::release(context, id)? {
        let (count, has_more) = (1, true);
        return Ok(Reply::Processed { count, has_more });
    }
    let has_batches = !run.forgotten && context.level >= levels::RETENTION_IN_BATCHES;
    if has_batches
        && (received_signals::delete_batch(context, id)?
            || dead_letters::delete_some(context, id)?
            || settled_requests::delete_some(context, id)?)
    {
        let (count, has_more) = (1, true);
        return Ok(Reply::Processed { count, has_more });
    }
    if run.forgotten && merged_starts::forget_some(context, &run)?.has_more {
        let (count, has_more) = (1, true);
        return Ok(Reply::Processed { count, has_more });
    }
    index_rows::remove_finished_run(context, &run);
    if run.forgotten {
        context.delete(Key::Finished(id.clone()));
        // Calls may have been recorded after the data was deleted.
        audit_log::delete_records_of(context, id)?;
        idempotency::forget_calls_of_run(context, id)?;
        return Ok(Reply::Done);
    }
    delete_data(context, id)?;
    entities::state::delete(context, id, run.entity_state.unwrap_or_default());
    failed_attempts::delete(context, &run);
    delete_folded_tokens(context, &run.answers);
    let run = without_data(Arc::unwrap_or_clone(run));
    context.put(index_rows::end_key(&run), Row::Mark);
    context.put(Key::Finished(id.clone()), Row::Finished(Arc::new(run)));
    Ok(Reply::Done)
}

fn without_data(run: FinishedRun) -> FinishedRun {
    let end = match run.end {
        End::Completed(_) => End::Completed(Bytes::new()),
        other => other,
    };
    FinishedRun {
        end,
        failed_step: None,
        failed_function: None,
        timeout: None,
        failure_rows: 0,
        last_advance: None,
        reports: Vec::new(),
        answers: Vec::new(),
        attributes: Attributes::new(),
        warnings: Vec::new(),
        parent_span: None,
        restart: None,
        order: RunOrder::default(),
        kept_for_parent: false,
        forgotten: true,
        entity_state: run.entity_state.map(|_| StoredState::default()),
        ..run
    }
}

/// Deletes some of the earlier generations of a run, and the next command continues. Returns whether there were any.
fn collect_earlier_generations<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<bool, Fault> {
    if let Some(kept) = earlier_generation::before(context, &run.id, run.generation)? {
        earlier_generation::forget(context, &kept);
        // Otherwise each run that was restarted would need a command of its own.
        if rows_of_generation(&kept.run) <= 2 * rows_of_generation(run) {
            delete_generation(context, &run.id, kept.run.generation, |_| false)?;
        }
    }
    let max = bounds::RUNS_PER_COMMAND_MAX;
    let earlier = earlier_generations(context, &run.id, run.generation, max)?;
    let mut rows = 0;
    for generation in &earlier {
        if rows >= ROWS_MAX {
            break;
        }
        rows += delete_generation(context, &run.id, *generation, |_| false)?;
    }
    Ok(!earlier.is_empty())
}

/// Deletes the rows of all generations of this id.
fn delete_data<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<(), Fault> {
    let first = Key::Journal(id.clone(), Generation(0), Seq(0));
    let journals = KeyRange::starting_at(first, PrefixDepth::One);
    delete_journal(context, &journals, |_| false)?;
    audit_log::delete_records_of(context, id)?;
    emit::delete_all(context, id)?;
    named_keys::delete_all(context, id)?;
    second_tries::delete_all(context, id)?;
    losses::forget_dropped(context, id)?;
    for payload in store_part::payloads_of(context, id)? {
        store_part::delete(context, id, payload);
    }
    for first in [
        Key::Input(id.clone(), Generation(0)),
        Key::ReceivedSignal(id.clone(), RequestId::from_stored("")),
        Key::View(id.clone(), Name::from_stored("")),
    ] {
        context.delete_range(&KeyRange::starting_at(first, PrefixDepth::One))?;
    }
    Ok(())
}

/// Deletes the journals and inputs of the oldest generations before this one, which is ending, but not those that a
/// restart has kept. If the ID is started again and again, its data never expires.
pub fn delete_earlier_generations<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
) -> Result<(), Fault> {
    let kept = earlier_generation::before(context, &run.id, run.generation)?;
    let end = kept.map_or(run.generation, |kept| kept.run.generation);
    let earlier = earlier_generations(context, &run.id, end, GENERATIONS_PER_END)?;
    for generation in earlier {
        // A wait that a restart has kept has the same token in both journals.
        let is_kept = |wait| run.generation_of(wait) <= generation;
        delete_generation(context, &run.id, generation, is_kept)?;
    }
    let payloads = store_part::payloads_of(context, &run.id)?;
    delete_payloads(context, run, &payloads.into_iter().collect())
}

/// The oldest generations of a run before this one. Each of them has an input.
fn earlier_generations<R: Rows>(
    context: &ApplyContext<'_, R>,
    id: &RunId,
    end: Generation,
    max: usize,
) -> Result<Vec<Generation>, Fault> {
    let mut earlier = Vec::new();
    let first = Key::Input(id.clone(), Generation(0));
    let inputs = KeyRange::starting_at(first, PrefixDepth::One);
    context.scan(&inputs, &mut |key, _| {
        let Key::Input(_, generation) = key else {
            return false;
        };
        let is_earlier = generation < end;
        earlier.extend(is_earlier.then_some(generation));
        is_earlier && earlier.len() < max
    })?;
    Ok(earlier)
}

/// Deletes the journal and the input of a generation. Returns the number of rows.
pub fn delete_generation<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    generation: Generation,
    is_kept: impl Fn(OperationNo) -> bool,
) -> Result<u64, Fault> {
    context.delete(Key::Input(id.clone(), generation));
    let first = Key::Journal(id.clone(), generation, Seq(0));
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    Ok(1 + delete_journal(context, &journal, is_kept)?)
}

/// Deletes rows of journals, and the tokens of their waits unless these are kept. Returns the number of rows.
fn delete_journal<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    journal: &KeyRange,
    is_kept: impl Fn(OperationNo) -> bool,
) -> Result<u64, Fault> {
    let mut keys = Vec::new();
    context.scan(journal, &mut |key, row| {
        if let Row::Journal(row) = &row {
            let operations = row.operations.iter();
            let operations = operations.filter(|operation| !is_kept(operation.number));
            keys.extend(operations.filter_map(Operation::token).map(Key::Token));
        }
        keys.push(key);
        true
    })?;
    let count = keys.len() as u64;
    for key in keys {
        context.delete(key);
    }
    Ok(count)
}
