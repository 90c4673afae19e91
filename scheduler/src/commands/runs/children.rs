//! Child runs: a run starts them, gets their results, and ends those that are open together with itself.
//!
//! The start of a child and the journal entry of its parent are one command. So are the end of a
//! child and its result in the parent's journal. A run that ends tells its attached children to end,
//! a bounded number with each command, and waits for them before it undoes its own steps. A child that
//! its parent does not await any more is cancelled by `FireDue`.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::second_tries::{self, children::Continued},
    commands::{
        calls::store_part,
        entities,
        restarts::earlier_generation,
        runs::{
            change_run::{cancel_run, delete::status_of_deleted, terminate_run},
            completed_children::keep_repaired,
            ending::store_or_finish,
        },
        starts::start::{delete_earlier_generation, version_for},
    },
    entry::{ChildSpec, Operation, OperationKind},
    ids::{Generation, OperationNo, RunId},
    journal::Delivery,
    levels,
    reply::{End, Outcome, Reply},
    rows::{Fault, Key, KeyRange, NewestFirst, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        child::{
            ChildRefusal, ChildStart, ChildrenToEnd, IdUse, ParentRun, decide_start, is_repaired,
            reason_for_children, reason_for_withdrawn, refuse_for_attached, result_for_parent,
        },
        run::{FinishedRun, OpenKind, Run, TimeLimit, VersionRow},
        run_order::RunOrder,
        step::truncated,
        warning::Warning,
    },
    values::{leftover::Leftover, outgoing::FailureOrigin},
    views,
};

/// Starts a child. Returns its outcome if the parent has nothing to wait for, because the child is
/// detached or was refused.
pub fn start_child<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
    operation: &Operation,
    spec: &ChildSpec,
    leftover: Option<&Leftover>,
) -> Result<Option<Outcome>, Fault> {
    let continued =
        leftover.map(|leftover| second_tries::children::continued(context, parent, spec, leftover));
    let start = match continued.transpose()?.flatten() {
        Some(Continued::Takes(outcome)) => return Ok(Some(outcome)),
        Some(Continued::Adopted) => ChildStart::Repaired,
        Some(Continued::Begins(generation)) => refuse_for_attached(parent, spec)
            .map_or(ChildStart::Begins(generation), ChildStart::Refused),
        None => plan_start(context, parent, operation, spec)?,
    };
    let generation = match start {
        ChildStart::Begins(generation) => generation,
        ChildStart::AlreadyStarted => return Ok(Some(started())),
        ChildStart::Repaired => return adopt(context, parent, operation, &spec.run),
        ChildStart::Refused(refusal) => return Ok(Some(refusal.into_outcome())),
    };
    let version = match version_for(context, &spec.workflow, &spec.run)? {
        Some(version) => version,
        // The child waits until a worker registers its workflow.
        None if context.level >= levels::CHILDREN_WAIT_FOR_WORKFLOW => {
            Arc::new(VersionRow::pending(&spec.workflow, &parent.queue))
        }
        None => {
            let why = views::unknown_workflow(context, &spec.workflow)?.to_string();
            let refusal = ChildRefusal::new("UNKNOWN_WORKFLOW", truncated(&why));
            return Ok(Some(refusal.into_outcome()));
        }
    };
    if version.entity.is_some() && !spec.detached {
        let why = format!(
            "{} is an entity, which has no result; send it a request",
            spec.workflow
        );
        return Ok(Some(ChildRefusal::new("REFUSED", why).into_outcome()));
    }
    let mut earlier = None;
    if generation > Generation(1) {
        earlier = context.finished(&spec.run)?;
    }
    let mut child = Run {
        digest: operation.digest,
        parent_span: spec.parent,
        time_limit: TimeLimit::new(spec.timeout, context.now),
        parent_run: Some(ParentRun::new(parent, operation.number, spec.detached)),
        order: RunOrder {
            serial_key: None, // with that of its parent, both would wait for each other
            overlap: None,
            ..parent.order.clone()
        },
        ..Run::new(spec.run.clone(), generation, &version, context.now)
    };
    let input = Key::Input(child.id.clone(), generation);
    context.put(input, Row::Bytes(spec.input.clone()));
    store_part::copy(context, (&parent.id, &child.id), &spec.input)?;
    store_part::require_protocol(&mut child, &spec.input, context.level);
    second_tries::children::begin(
        context,
        (parent, operation),
        &mut child,
        earlier.as_deref(),
        leftover,
    )?;
    if let Some(earlier) = earlier {
        replace_earlier(context, parent, &mut child, &earlier)?;
    }
    context.store_run(child);
    if spec.detached {
        return Ok(Some(started()));
    }
    parent.children.add_open();
    Ok(None)
}

fn replace_earlier<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
    child: &mut Run,
    earlier: &FinishedRun,
) -> Result<(), Fault> {
    let is_detached = child.parent_run.as_ref().is_some_and(|link| link.detached);
    if is_detached && parent.entity.is_some() && context.level >= levels::REPEATED_CHILD_WARNING {
        parent.add_warnings(&[Warning::of_repeated_child(&child.id)]);
    }
    delete_earlier_generation(context, earlier)?;
    child.merged_starts = earlier.merged_starts;
    entities::state::inherit(context, child, earlier);
    let is_restart = earlier_generation::is_tried_again(child, earlier);
    earlier_generation::replace(context, child, earlier, is_restart)
}

/// Gives a run the output of a child of an earlier try, which a person may have repaired since.
fn adopt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
    operation: &Operation,
    id: &RunId,
) -> Result<Option<Outcome>, Fault> {
    let Some(child) = context.finished(id)? else {
        return Ok(None);
    };
    let outcome = result_for_parent(&child.end);
    if let Outcome::Done(output) = &outcome {
        store_part::copy(context, (id, &parent.id), output)?;
        store_part::require_protocol(parent, output, context.level);
    }
    let link = ParentRun::new(parent, operation.number, false);
    if keep_repaired(context, Arc::unwrap_or_clone(child), link)? {
        parent.children.set_undoable(true);
    }
    Ok(Some(outcome))
}

/// The outcome of a detached child, which has no output.
fn started() -> Outcome {
    Outcome::Done(Bytes::new())
}

fn plan_start<R: Rows>(
    context: &ApplyContext<'_, R>,
    parent: &Run,
    operation: &Operation,
    spec: &ChildSpec,
) -> Result<ChildStart, Fault> {
    let open = context.run(&spec.run)?;
    let finished = context.finished(&spec.run)?;
    let id_use = match (&open, &finished) {
        (Some(_), _) if is_self_or_ancestor(context, &spec.run, parent)? => IdUse::Ancestor,
        (Some(open), _) => IdUse::Open(open),
        (None, Some(finished))
            if context.level >= levels::REPAIRED_CHILDREN_ADOPTED
                && is_repaired(parent, operation, spec, finished) =>
        {
            return Ok(ChildStart::Repaired);
        }
        (None, Some(finished)) => IdUse::Finished(finished),
        (None, None) if status_of_deleted(context, &spec.run)?.is_some() => IdUse::Deleted,
        (None, None) => IdUse::Unused,
    };
    Ok(decide_start(parent, operation, spec, id_use))
}

/// Whether this id belongs to the run itself, or to a run that waits for it.
fn is_self_or_ancestor<R: Rows>(
    context: &ApplyContext<'_, R>,
    id: &RunId,
    run: &Run,
) -> Result<bool, Fault> {
    if *id == run.id {
        return Ok(true);
    }
    let mut next = run.parent_run.clone();
    while let Some(parent) = next.filter(|parent| !parent.detached) {
        if parent.run == *id {
            return Ok(true);
        }
        let above = context.run(&parent.run)?;
        next = above.and_then(|run| run.parent_run.clone());
    }
    Ok(false)
}

/// Gives the result of a child to the run that waits for it.
pub fn deliver_result_to_parent<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    (child, link): (&RunId, &ParentRun),
    end: &End,
) -> Result<(), Fault> {
    let parent = context.run(&link.run)?;
    let Some(parent) = parent.filter(|parent| link.is_attached_to(parent)) else {
        return Ok(()); // only for detached children
    };
    let mut parent = Arc::unwrap_or_clone(parent);
    parent.children.end_one(link.withdrawn.is_some());
    let ended = context.finished(child)?;
    if ended.as_ref().is_some_and(|ended| ended.kept_for_parent) {
        parent.children.set_undoable(true);
    }
    if link.withdrawn.is_some() {
        if parent.is_live() && parent.awaits_nothing() {
            parent.wake(context.now);
        }
        return store_or_finish(context, parent);
    }
    let mut result = result_for_parent(end);
    if let Some(ended) = &ended
        && entities::lasting::is_failed_by_mistake(context, ended)?
    {
        result = result.with_origin(FailureOrigin::Mistake);
    }
    if let Outcome::Done(output) = &result {
        store_part::copy(context, (child, &parent.id), output)?;
        store_part::require_protocol(&mut parent, output, context.level);
    }
    // As for steps, the journal of an ending run records only outputs.
    if !parent.is_ending() || matches!(result, Outcome::Done(_)) {
        context.deliver(
            &mut parent,
            Delivery::outcomes(vec![(link.operation, result)]),
        );
    }
    store_or_finish(context, parent)
}

/// Lets `FireDue` cancel an open child that the workflow does not await any more. The row of the
/// parent is in use, and a child that is cancelled can change it.
pub fn withdraw_child<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
    id: &RunId,
) -> Result<(), Fault> {
    let Some(child) = context.run(id)? else {
        return Ok(());
    };
    let mut child = Arc::unwrap_or_clone(child);
    let link = child.parent_run.as_mut();
    let link = link.filter(|link| link.is_attached_to(parent) && link.withdrawn.is_none());
    let Some(link) = link else {
        return Ok(());
    };
    link.withdrawn = Some(context.now);
    parent.children.withdraw_one();
    context.store_run(child);
    Ok(())
}

/// Begins to withdraw the open children since a mark from before the last fold. The worker cannot name them in
/// a `Withdraw`, because a fold drops the entries of children.
pub fn withdraw_children_before_fold<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
    mark: OperationNo,
) -> Result<(), Fault> {
    let first_row = parent.journal.folded.first_row;
    let first_row = context.journal_row(&parent.id, parent.generation, first_row)?;
    let is_later_fold = |operation: &Operation| {
        matches!(operation.kind, OperationKind::Fold(_)) && operation.number > mark
    };
    if !first_row.is_some_and(|row| row.operations.iter().any(is_later_fold)) {
        return Ok(());
    }
    parent.children.continue_ending(Some(ChildrenToEnd {
        since: context.now,
        after: None,
    }));
    withdraw_next_children(context, parent)?;
    Ok(())
}

/// Withdraws the next children of a run that undoes its steps since a mark, and returns how many it has looked
/// at. `FireDue` continues with the others.
pub fn withdraw_next_children<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
) -> Result<u32, Fault> {
    let Some(next) = parent.children.take_to_end() else {
        return Ok(0);
    };
    let children = next_children(context, parent, &next)?;
    for (_, id) in &children {
        let child = context.run(id)?;
        let link = child.as_ref().and_then(|child| child.parent_run.as_ref());
        if link.is_some_and(|link| is_undone(parent, link.operation)) {
            withdraw_child(context, parent, id)?;
        }
    }
    let has_more = children.len() == bounds::RUNS_PER_COMMAND_MAX
        && parent.children.open > parent.children.withdrawn;
    let last = children.last().filter(|_| has_more);
    let next = last.map(|last| ChildrenToEnd {
        since: context.now, // other runs that are due come first
        after: Some(last.clone()),
    });
    parent.children.continue_ending(next);
    Ok(u32::try_from(children.len()).unwrap_or(u32::MAX))
}

/// Whether the workflow has requested to undo what it did in this operation, and waits for that.
fn is_undone(run: &Run, operation: OperationNo) -> bool {
    run.open.iter().any(|(request, open)| match open.kind {
        OpenKind::UndoTo(mark) => (mark..*request).contains(&operation),
        OpenKind::Step(_)
        | OpenKind::Timer { .. }
        | OpenKind::Wait { .. }
        | OpenKind::Receive { .. } => false,
    })
}

/// Cancels a child that its parent does not need any more.
pub fn cancel_withdrawn<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    child: Run,
) -> Result<(), Fault> {
    let parent = child.parent_run.as_ref();
    let reason = parent.map_or(String::new(), |parent| reason_for_withdrawn(&parent.run));
    cancel_run(context, child, reason)
}

/// Ends the next children of a run that is ending.
pub fn end_children<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut parent: Run,
    to_end: &ChildrenToEnd,
) -> Result<Reply, Fault> {
    let children = next_children(context, &parent, to_end)?;
    let has_more = children.len() == bounds::RUNS_PER_COMMAND_MAX;
    let next = children
        .last()
        .filter(|_| has_more)
        .map(|last| ChildrenToEnd {
            since: to_end.since,
            after: Some(last.clone()),
        });
    parent.children.continue_ending(next);
    // Each child that ends at once changes the stored row of its parent.
    context.store_run(parent.clone());
    for (_, child) in &children {
        end_child(context, &parent, child)?;
    }
    Ok(Reply::Processed {
        count: u32::try_from(children.len()).unwrap_or(u32::MAX),
        has_more,
    })
}

/// Children of this generation, the newest first, with the times at which they started. Some may
/// have ended.
fn next_children<R: Rows>(
    context: &ApplyContext<'_, R>,
    parent: &Run,
    to_end: &ChildrenToEnd,
) -> Result<Vec<(Timestamp, RunId)>, Fault> {
    let (started, child) = match &to_end.after {
        Some((started, child)) => (NewestFirst::from_time(*started), child.clone()),
        None => (NewestFirst::from_number(0), RunId::from_stored("")),
    };
    let start = Key::ByParent(parent.id.clone(), started, child);
    let mut children = Vec::new();
    context.scan(&KeyRange::after(start, PrefixDepth::One), &mut |key, _| {
        let Key::ByParent(_, started, child) = key else {
            return false;
        };
        let is_of_generation = started.time() >= parent.started;
        if is_of_generation {
            children.push((started.time(), child));
        }
        is_of_generation && children.len() < bounds::RUNS_PER_COMMAND_MAX
    })?;
    Ok(children)
}

fn end_child<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &Run,
    child: &RunId,
) -> Result<(), Fault> {
    let child = context.run(child)?.filter(|child| {
        let link = child.parent_run.as_ref();
        link.is_some_and(|link| link.is_attached_to(parent))
    });
    let (Some(child), Some(end)) = (child, parent.planned_end()) else {
        return Ok(());
    };
    let reason = truncated(&reason_for_children(&parent.id, end));
    if matches!(end, End::Terminated { .. }) {
        return terminate_run(context, Arc::unwrap_or_clone(child), reason);
    }
    if child.is_ending() {
        return Ok(());
    }
    cancel_run(context, Arc::unwrap_or_clone(child), reason)
}
