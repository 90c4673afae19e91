//! Index rows and counters, derived from the runs that a command changed.
//!
//! They are written in the same savepoint as the runs, and so match them at every log index.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    apply_context::{ApplyContext, RunChange},
    effect::{Effect, EndedRun},
    ids::{Generation, LimitName, Name, RunId, Ticket, Version},
    levels, limit_families, losses,
    memory_indexes::LimitQueue,
    reply::Status,
    rows::{Fault, Key, NewestFirst, Row, Rows, StatusClass, TypedRows},
    schedules,
    time::Timestamp,
    values::{
        attribute::{Attribute, Attributes},
        child::ParentRun,
        limit::Limit,
        run::{Failures, FinishedRun, Run, VersionRow},
    },
};

/// Updates all index rows and counters after a command, and returns the runs that it changed.
pub fn derive<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<Vec<RunChange>, Fault> {
    let changes = context.changed_runs()?;
    count_limit_waiters(context, &changes)?;
    for change in &changes {
        let finished = match change.after {
            Some(_) => None,
            None => context.finished(&change.id)?,
        };
        index_run(context, change, finished.as_deref())?;
        if change.before.is_none() || change.after.is_none() {
            schedules::follow_run(context, &change.id)?;
        }
    }
    Ok(changes)
}

/// Updates what concerns one run. `finished` is its row if it has ended.
fn index_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    change: &RunChange,
    finished: Option<&FinishedRun>,
) -> Result<(), Fault> {
    let (before, after) = (change.before.as_deref(), change.after.as_deref());
    let Some(run) = after.or(before) else {
        return Ok(());
    };
    count_versions(context, before, after)?;
    let old_status = before.map(Run::status);
    let end_status = finished.map(|finished| finished.end.status());
    let new_status = after.map(Run::status).or(end_status);
    index_status(context, run, old_status, new_status);
    if before.is_none() {
        index_new_run(context, run);
    }
    index_questions(context, change);
    index_retrying(context, before, after);
    record_losses(context, run, change, finished)?;
    let attributes = after.map(|run| &run.attributes);
    let attributes = attributes.or(finished.map(|finished| &finished.attributes));
    if let (Some(before), Some(attributes)) = (before, attributes) {
        index_changed_attributes(context, before, attributes);
    }
    if let Some(finished) = finished {
        // An entity may take the current version and end in one command.
        if finished.version != run.version && context.level >= levels::LAST_VERSION_INDEXED {
            context.delete(workflow_key(run, run.version));
            context.put(workflow_key(run, finished.version), Row::Mark);
        }
        context.put(end_key(finished), Row::Mark);
        count_failures(context, finished)?;
    }
    if let Some(status) = new_status.filter(|status| old_status != Some(*status)) {
        context.emit(Effect::RunChanged {
            run: change.id.clone(),
            status,
            ended: finished.map(|finished| EndedRun {
                workflow: finished.workflow.clone(),
                duration: finished.ended.since(finished.started),
                journal_rows: finished.journal_rows.0,
            }),
        });
    }
    Ok(())
}

/// Makes losses of the new warnings of a run.
fn record_losses<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    change: &RunChange,
    finished: Option<&FinishedRun>,
) -> Result<(), Fault> {
    if change.before.is_none() && run.generation > Generation(1) {
        losses::follow_generation(context, run)?;
    }
    let known = change
        .before
        .as_ref()
        .map_or(&[][..], |before| &before.warnings);
    let warnings = finished.map_or(&run.warnings, |finished| &finished.warnings);
    losses::add_warnings(context, run.into(), known, warnings)
}

/// Counts the runs of a workflow that fail in a row. Its row is not written as long as they complete.
fn count_failures<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<(), Fault> {
    if context.level < levels::WORKFLOW_FAILURES_COUNTED {
        return Ok(());
    }
    let Some(mut workflow) = context.workflow(&run.workflow)? else {
        return Ok(()); // a child has waited for it in vain
    };
    let failures = Failures::after(workflow.failures, run.end.status(), context.now);
    if failures != workflow.failures {
        workflow.failures = failures;
        context.put(Key::Workflow(run.workflow.clone()), Row::Workflow(workflow));
    }
    Ok(())
}

/// Counts a run for the version of its workflow. It may have moved to another one.
fn count_versions<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    before: Option<&Run>,
    after: Option<&Run>,
) -> Result<(), Fault> {
    let (old_status, new_status) = (before.map(Run::status), after.map(Run::status));
    match (before, after) {
        (Some(before), Some(after)) if before.version != after.version => {
            count_open_runs(context, before, old_status, None)?;
            count_open_runs(context, after, None, new_status)?;
            context.delete(workflow_key(before, before.version));
            context.put(workflow_key(after, after.version), Row::Mark);
            Ok(())
        }
        (_, Some(run)) | (Some(run), None) => count_open_runs(context, run, old_status, new_status),
        (None, None) => Ok(()),
    }
}

/// How one command changed the queue of a limit.
#[derive(Default)]
struct QueueChange {
    left: BTreeSet<Ticket>,
    /// The new tickets, each with the time since which its step waits.
    joined: BTreeMap<Ticket, Timestamp>,
    /// Whether a waiter has another pool now. A search in progress may miss it there.
    has_pool_changed: bool,
}

/// Keeps `Limit::waiting` and `Limit::oldest` up to date.
fn count_limit_waiters<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    changes: &[RunChange],
) -> Result<(), Fault> {
    let mut queues: BTreeMap<LimitName, QueueChange> = BTreeMap::new();
    for change in changes {
        if let Some(run) = &change.before {
            for (limit, place, _) in run.limit_waits() {
                let queue = queues.entry(limit.clone()).or_default();
                queue.left.insert(place.ticket);
            }
        }
        if let Some(run) = &change.after {
            for (limit, place, since) in run.limit_waits() {
                let queue = queues.entry(limit.clone()).or_default();
                queue.joined.insert(place.ticket, since);
            }
        }
        if let (Some(before), Some(after)) = (&change.before, &change.after) {
            let steps = after.steps_at_limits().map(|(_, step, _)| step);
            let moved = steps.filter(|step| before.worker_pool(step) != after.worker_pool(step));
            for limit in moved.flat_map(|step| &step.limits) {
                queues.entry(limit.clone()).or_default().has_pool_changed = true;
            }
        }
    }
    for (name, queue) in queues {
        let before = context.indexes().limit_queues.get(&name);
        let may_end_call = before.is_some_and(LimitQueue::has_calls);
        if (may_end_call || queue.has_pool_changed) && !queue.left.is_empty() {
            let (limit, at) = (name.clone(), context.now);
            context.emit(Effect::LimitWaits { limit, at });
        }
        if queue.left.iter().eq(queue.joined.keys()) {
            continue;
        }
        let (waiting, oldest) = queue_after(context, &name, &queue);
        let now = context.now;
        let limit = limit_families::current(context, &name, now)?;
        let mut limit = limit.unwrap_or_else(|| Limit::undeclared(now));
        (limit.waiting, limit.oldest) = (waiting, oldest);
        if waiting == 0 {
            limit.served.clear();
            limit.has_served_undo_last = false;
        }
        context.store_limit(name, limit);
    }
    Ok(())
}

/// The length of a limit's queue after the command, and since when the longest waiting step waits.
/// The memory indexes still have the queue as it was before.
fn queue_after<R: Rows>(
    context: &ApplyContext<'_, R>,
    name: &LimitName,
    change: &QueueChange,
) -> (u32, Option<Timestamp>) {
    let queue = context
        .indexes()
        .limit_queues
        .get(name)
        .map(LimitQueue::by_age);
    let stayed = queue.map_or(0, BTreeMap::len) - change.left.len();
    let waiting = u32::try_from(stayed + change.joined.len()).unwrap_or(u32::MAX);
    let mut before = queue.into_iter().flatten();
    let stayed = before.find(|(ticket, _)| !change.left.contains(*ticket));
    let oldest = stayed
        .into_iter()
        .chain(change.joined.first_key_value())
        .min();
    (waiting, oldest.map(|(_, since)| *since))
}

/// Counts the open runs of each workflow version by status.
fn count_open_runs<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    old_status: Option<Status>,
    new_status: Option<Status>,
) -> Result<(), Fault> {
    if old_status == new_status {
        return Ok(());
    }
    let (name, version) = (&run.workflow, run.version);
    let mut row = match context.version(name, version)? {
        Some(row) => Arc::unwrap_or_clone(row),
        None if version == Version::PENDING => VersionRow::pending(name, &run.queue),
        None => {
            return Err(Fault(format!(
                "run {} is pinned to {name}@v{version}, unknown",
                run.id
            )));
        }
    };
    if let Some(status) = old_status {
        let count = row.open.get(&status).copied().unwrap_or_default();
        assert!(count > 0, "{name}@v{version} counts no run as {status:?}");
        if count == 1 {
            row.open.remove(&status);
        } else {
            row.open.insert(status, count - 1);
        }
    }
    if let Some(status) = new_status {
        *row.open.entry(status).or_default() += 1;
    }
    let key = Key::Version(name.clone(), version);
    if version == Version::PENDING && row.open.is_empty() {
        context.delete(key);
    } else {
        context.put(key, Row::Version(Arc::new(row)));
    }
    Ok(())
}

fn index_status<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    old_status: Option<Status>,
    new_status: Option<Status>,
) {
    let old_class = old_status.map(StatusClass::from);
    let new_class = new_status.map(StatusClass::from);
    if old_class == new_class {
        return;
    }
    let started = NewestFirst::from_time(run.started);
    if let Some(class) = old_class {
        context.delete(Key::ByClass(class, started, run.id.clone()));
    }
    if let Some(class) = new_class {
        context.put(Key::ByClass(class, started, run.id.clone()), Row::Mark);
    }
}

fn index_retrying<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    before: Option<&Run>,
    after: Option<&Run>,
) {
    let (before, after) = (before.and_then(retrying_key), after.and_then(retrying_key));
    if before == after {
        return;
    }
    if let Some(key) = before {
        context.delete(key);
    }
    if let Some(key) = after {
        context.put(key, Row::Mark);
    }
}

/// The key under which a run is found while it is retrying.
pub fn retrying_key(run: &Run) -> Option<Key> {
    let started = NewestFirst::from_time(run.started);
    run.is_indexed_as_retrying()
        .then(|| Key::ByClass(StatusClass::Retrying, started, run.id.clone()))
}

fn index_new_run<R: Rows>(context: &mut ApplyContext<'_, R>, run: &Run) {
    let started = NewestFirst::from_time(run.started);
    context.put(workflow_key(run, run.version), Row::Mark);
    context.put(Key::ByTime(started, run.id.clone()), Row::Mark);
    if let Some(parent) = &run.parent_run {
        context.put(parent_key(parent, started, &run.id), Row::Mark);
    }
    for (name, value) in &run.attributes {
        let by_attribute = attribute_key(name, value, run.started, &run.id);
        context.put(by_attribute, Row::Mark);
    }
}

fn parent_key(parent: &ParentRun, started: NewestFirst, child: &RunId) -> Key {
    Key::ByParent(parent.run.clone(), started, child.clone())
}

fn workflow_key(run: &Run, version: Version) -> Key {
    let started = NewestFirst::from_time(run.started);
    Key::ByWorkflow(run.workflow.clone(), version, started, run.id.clone())
}

/// Keeps the list of open waits that people are expected to answer.
fn index_questions<R: Rows>(context: &mut ApplyContext<'_, R>, change: &RunChange) {
    let (before, after) = (change.before.as_deref(), change.after.as_deref());
    let questions = |run| Option::into_iter(run).flat_map(Run::questions);
    // A generation never uses the number of an operation again.
    let has =
        |run: Option<&Run>, operation| run.is_some_and(|run| run.open.contains_key(&operation));
    let key = |since, operation| Key::OpenQuestion(since, change.id.clone(), operation);
    for (operation, since) in questions(before).filter(|(operation, _)| !has(after, *operation)) {
        context.delete(key(since, operation));
    }
    for (operation, since) in questions(after).filter(|(operation, _)| !has(before, *operation)) {
        context.put(key(since, operation), Row::Mark);
    }
}

fn index_changed_attributes<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    before: &Run,
    after: &Attributes,
) {
    if before.attributes == *after {
        return;
    }
    let key =
        |name: &Name, value: &Attribute| attribute_key(name, value, before.started, &before.id);
    for (name, value) in &before.attributes {
        if after.get(name) != Some(value) {
            context.delete(key(name, value));
        }
    }
    for (name, value) in after {
        if before.attributes.get(name) != Some(value) {
            context.put(key(name, value), Row::Mark);
        }
    }
}

fn attribute_key(name: &Name, value: &Attribute, started: Timestamp, id: &RunId) -> Key {
    let started = NewestFirst::from_time(started);
    Key::ByAttribute(name.clone(), value.clone(), started, id.clone())
}

/// The key under which an ended run is found once its retention period is over.
pub fn end_key(run: &FinishedRun) -> Key {
    Key::ByEnd(run.retention_class(), run.ended_steadily(), run.id.clone())
}

/// The key that takes the place of `end_key` if the runs of another workflow expire earlier.
pub fn workflow_end_key(run: &FinishedRun) -> Key {
    let (class, ended) = (run.retention_class(), run.ended_steadily());
    Key::ByWorkflowEnd(class, run.workflow.clone(), ended, run.id.clone())
}

/// Deletes whichever of these two keys a run has.
pub fn delete_end_key<R: Rows>(context: &mut ApplyContext<'_, R>, run: &FinishedRun) {
    context.delete(end_key(run));
    if context.level >= levels::RETENTION_PER_WORKFLOW {
        context.delete(workflow_end_key(run));
    }
}

/// Removes a finished run from all indexes, because its id starts again or its retention period is
/// over.
pub fn remove_finished_run<R: Rows>(context: &mut ApplyContext<'_, R>, run: &FinishedRun) {
    delete_end_key(context, run);
    if let Some(parent) = run.parent_run.as_ref().filter(|_| run.kept_for_parent) {
        let operation = Reverse(parent.operation);
        context.delete(Key::UndoableChild(
            parent.run.clone(),
            parent.generation,
            operation,
        ));
    }
    if run.forgotten {
        return; // no other index has it
    }
    let started = NewestFirst::from_time(run.started);
    let class = StatusClass::from(run.end.status());
    context.delete(Key::ByClass(class, started, run.id.clone()));
    context.delete(Key::ByWorkflow(
        run.workflow.clone(),
        run.version,
        started,
        run.id.clone(),
    ));
    context.delete(Key::ByTime(started, run.id.clone()));
    if let Some(parent) = &run.parent_run {
        context.delete(parent_key(parent, started, &run.id));
    }
    for (name, value) in &run.attributes {
        context.delete(attribute_key(name, value, run.started, &run.id));
    }
}
