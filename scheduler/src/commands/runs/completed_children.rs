//! Undoes the steps of child runs that have completed, because their parent does not complete.
//!
//! A child that completes gives its result to its parent, and is a finished run. But if it has undos, its row as an
//! open run is kept under its parent (`Key::UndoableChild`). If the parent fails later, the child is open again, and
//! undoes its steps in its turn: after the newer operations of its parent, and before the older ones.

use std::{cmp::Reverse, ops::Range, sync::Arc};

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::starts::start::version_for,
    ids::{Generation, OperationNo, RunId},
    index_rows,
    journal::Delivery,
    levels,
    reply::{End, Rejected},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{
        child::{ParentRun, reason_for_children, reason_for_withdrawn},
        run::{
            Driver, FinishedRun, Inherited, Journal, Mode, OpenKind, Recent, Run, StepFailures,
            Tries,
        },
        step::truncated,
    },
};

/// Reopens the child whose steps have to be undone next, if its turn has come. The caller stores its row.
pub fn reopen_next<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
) -> Result<Option<Run>, Fault> {
    if parent.running_undo().is_some() || parent.undos_wait_for_children() {
        return Ok(None);
    }
    let mut next = None;
    for undone in undone_operations(parent) {
        next = next.max(newest_child(context, parent, &undone)?);
    }
    let own = parent
        .undos
        .iter()
        .rev()
        .find(|undo| parent.must_undo(undo));
    match next.filter(|child| own.is_none_or(|own| own.operation < *child)) {
        Some(child) => reopen(context, parent, child),
        None => Ok(None),
    }
}

/// Reopens the child that this operation has started, if it has completed and can be undone.
pub fn reopen<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
    operation: OperationNo,
) -> Result<Option<Run>, Fault> {
    let Some(child) = find(context, parent, operation)? else {
        return Ok(None);
    };
    let mut child = Arc::unwrap_or_clone(child);
    if let Some(finished) = context.finished(&child.id)? {
        // If the child has completed in this command, the indexes still have it as an open run.
        if !context.was_open(&child.id)? {
            index_rows::remove_finished_run(context, &finished);
        }
        context.delete(Key::Finished(child.id.clone()));
    }
    let generation = parent.generation_of(operation);
    context.delete(Key::UndoableChild(
        parent.id.clone(),
        generation,
        Reverse(operation),
    ));
    let is_version_known = context.version(&child.workflow, child.version)?.is_some();
    if !is_version_known && let Some(current) = version_for(context, &child.workflow, &child.id)? {
        child.version = current.version;
    }
    let reason = match parent.planned_end() {
        Some(end) => truncated(&reason_for_children(&parent.id, end)),
        None => reason_for_withdrawn(&parent.id),
    };
    parent.children.add_open();
    if let Some(link) = &mut child.parent_run {
        link.generation = parent.generation; // a restart of the parent may have kept the child
        if parent.planned_end().is_none() {
            link.withdrawn = Some(context.now);
            parent.children.withdraw_one();
        }
    }
    let cancel = Delivery {
        cancel: Some(reason.clone()),
        ..Delivery::default()
    };
    context.deliver(&mut child, cancel);
    child.driver.stop_waiting();
    child.mode = Mode::Undoing {
        end: End::Cancelled(reason),
    };
    Ok(Some(child))
}

/// The operations of a run that are being undone.
fn undone_operations(run: &Run) -> Vec<Range<OperationNo>> {
    match run.planned_end() {
        Some(End::Failed { .. } | End::Cancelled(_) | End::TimedOut(_)) => {
            vec![OperationNo(0)..OperationNo(u32::MAX)]
        }
        Some(End::Completed(_) | End::Terminated { .. }) => Vec::new(),
        None => {
            let requests = run.open.iter();
            let requests = requests.filter_map(|(request, open)| match open.kind {
                OpenKind::UndoTo(mark) => Some(mark..*request),
                OpenKind::Step(_)
                | OpenKind::Timer { .. }
                | OpenKind::Wait { .. }
                | OpenKind::Receive { .. } => None,
            });
            requests.collect()
        }
    }
}

/// The newest of these operations that has started a child which can be undone.
pub fn newest_child<R: Rows>(
    context: &ApplyContext<'_, R>,
    parent: &Run,
    undone: &Range<OperationNo>,
) -> Result<Option<OperationNo>, Fault> {
    if !parent.children.has_undoable {
        return Ok(None);
    }
    let mut below = undone.end;
    while below > undone.start {
        // What a restart has kept is stored under the generation that executed it.
        let newest = OperationNo(below.0 - 1);
        let generation = parent.generation_of(newest);
        let first = Key::UndoableChild(parent.id.clone(), generation, Reverse(newest));
        let mut found = None;
        context.scan(
            &KeyRange::starting_at(first, PrefixDepth::Two),
            &mut |key, _| {
                if let Key::UndoableChild(_, _, Reverse(operation)) = key {
                    found = Some(operation);
                }
                false
            },
        )?;
        let kept = parent
            .inherited
            .kept
            .iter()
            .rev()
            .find(|kept| kept.below < below);
        let since = kept
            .map_or(OperationNo(0), |kept| kept.below)
            .max(undone.start);
        if found.is_some_and(|found| found >= since) {
            return Ok(found);
        }
        below = since;
    }
    Ok(None)
}

fn find<R: Rows>(
    context: &ApplyContext<'_, R>,
    parent: &Run,
    operation: OperationNo,
) -> Result<Option<Arc<Run>>, Fault> {
    context.undoable_child(&parent.id, parent.generation_of(operation), operation)
}

/// Names the children that a terminated run does not undo.
pub fn describe<R: Rows>(
    context: &ApplyContext<'_, R>,
    parent: &Run,
) -> Result<Vec<String>, Fault> {
    let mut children = Vec::new();
    let mut below = OperationNo(u32::MAX);
    while children.len() < bounds::RUNS_PER_COMMAND_MAX
        && let Some(operation) = newest_child(context, parent, &(OperationNo(0)..below))?
    {
        if let Some(child) = find(context, parent, operation)? {
            children.push(format!("child run {} (entry {operation})", child.id));
        }
        below = operation;
    }
    Ok(children)
}

/// Lets a run that a person has repaired undo its steps if its new parent fails. Returns whether it has undos.
pub fn keep_repaired<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut finished: FinishedRun,
    link: ParentRun,
) -> Result<bool, Fault> {
    let is_second_try = context.level >= levels::SECOND_TRIES;
    let has_undoable_children = is_second_try && has_undoable_children(context, &finished.id)?;
    let restart = finished.restart.clone();
    let Some(restart) =
        restart.filter(|restart| !restart.undos.is_empty() || has_undoable_children)
    else {
        if is_second_try {
            finished.parent_run = Some(link); // so that no other child of this try takes its ID
            context.put(
                Key::Finished(finished.id.clone()),
                Row::Finished(Arc::new(finished)),
            );
        }
        return Ok(false);
    };
    let Some(version) = version_for(context, &finished.workflow, &finished.id)? else {
        return Ok(false);
    };
    index_rows::delete_end_key(context, &finished);
    finished.kept_for_parent = true;
    finished.parent_run = Some(link);
    context.put(index_rows::end_key(&finished), Row::Mark);
    let mut child = Run {
        digest: finished.digest,
        value_digest: finished.value_digest,
        driver: Driver::default(),
        journal: Journal::reopened(finished.journal_rows, restart.protocol),
        step_failures: StepFailures::reopened(finished.failure_rows),
        undos: restart.undos,
        inherited: Inherited::new(restart.kept, restart.unanswered),
        tries: Tries::of_ended_run(restart.keyed_steps, finished.key_owner.clone()),
        recent: Recent::reopened(&finished),
        attributes: finished.attributes.clone(),
        warnings: finished.warnings.clone(),
        parent_span: finished.parent_span,
        parent_run: finished.parent_run.clone(),
        order: finished.order.clone(),
        version: finished.version,
        ..Run::new(
            finished.id.clone(),
            finished.generation,
            &version,
            finished.started,
        )
    };
    child.time_limit.set_timeout(finished.timeout);
    child.children.set_undoable(has_undoable_children);
    context.keep_for_parent(&child);
    let key = Key::Finished(finished.id.clone());
    context.put(key, Row::Finished(Arc::new(finished)));
    Ok(true)
}

fn undoable_children_of(parent: &RunId) -> KeyRange {
    let newest = Reverse(OperationNo(u32::MAX));
    let first = Key::UndoableChild(parent.clone(), Generation(0), newest);
    KeyRange::starting_at(first, PrefixDepth::One)
}

fn has_undoable_children(rows: &impl ReadRows, parent: &RunId) -> Result<bool, Fault> {
    let mut has_any = false;
    rows.scan(&undoable_children_of(parent), &mut |_, _| {
        has_any = true;
        false
    })?;
    Ok(has_any)
}

/// Refuses a new generation of a run whose steps its parent may still have to undo. They would be forgotten.
pub fn refuse_if_undoable<R: ReadRows>(
    rows: &R,
    run: &FinishedRun,
) -> Result<Option<Rejected>, Fault> {
    let Some(link) = run.parent_run.as_ref().filter(|_| run.kept_for_parent) else {
        return Ok(None);
    };
    let parent = &link.run;
    let is_open = rows.run(parent)?.is_some();
    let finished = rows.finished(parent)?;
    let is_undoable = is_open || finished.is_some_and(|parent| parent.kept_for_parent);
    Ok(is_undoable.then(|| Rejected::NotNow {
        run: run.id.clone(),
        status: run.end.status(),
        why: format!("it has to undo its steps if its parent {parent} fails; repeat this after the end of {parent}"),
    }))
}

/// Lets the retention period of completed children begin, because the data of their parent is deleted. Returns whether
/// there may be more.
pub fn release<R: Rows>(context: &mut ApplyContext<'_, R>, parent: &RunId) -> Result<bool, Fault> {
    let mut children = Vec::new();
    context.scan(&undoable_children_of(parent), &mut |key, row| {
        if let Row::UndoableChild(child) = row {
            children.push((key, child));
        }
        children.len() < bounds::RUNS_PER_COMMAND_MAX
    })?;
    for (key, child) in &children {
        context.delete(key.clone());
        let finished = context.finished(&child.id)?;
        if let Some(finished) = finished.filter(|finished| finished.kept_for_parent) {
            let mut finished = Arc::unwrap_or_clone(finished);
            index_rows::delete_end_key(context, &finished);
            finished.kept_for_parent = false;
            context.put(index_rows::end_key(&finished), Row::Mark);
            let key = Key::Finished(finished.id.clone());
            context.put(key, Row::Finished(Arc::new(finished)));
        }
    }
    Ok(children.len() == bounds::RUNS_PER_COMMAND_MAX)
}
