//! `RunAction::Delete`: deletes a finished run with its children, so that no row has anything of their data or their IDs.
//!
//! The digest of each ID stays as long as the ID would have, and a start with this ID is refused. So a program that repeats
//! its start does not charge a card again.

use std::{collections::BTreeSet, fmt::Write, sync::Arc};

use sha2::{Digest, Sha256};

use crate::{
    apply_context::ApplyContext,
    audit_log, bounds,
    commands::{
        calls::store_part,
        runs::{
            collect_expired_runs::{ROWS_MAX, collect, rows_of},
            completed_children::refuse_if_undoable,
        },
        starts::merged_starts,
    },
    ids::{FeatureLevel, RunId},
    levels,
    reply::{Rejected, Reply, Status},
    rows::{
        Fault, Key, KeyRange, NewestFirst, PrefixDepth, ReadRows, RetentionClass, Row, Rows,
        TypedRows,
    },
    shell, trouble,
    values::run::{FinishedRun, Run},
    views,
};

/// A run with many children or generations needs several commands. They reply `Processed`, and the last one `Changed`.
pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    if context.level < levels::DELETION_BY_HAND {
        return Ok(Rejected::Invalid("not all nodes can delete runs".to_owned()).into());
    }
    if let Some(open) = context.run(id)? {
        return Ok(still_open(&open).into());
    }
    let Some(run) = context.finished(id)? else {
        let no_run = || Rejected::NoSuchRun(id.clone()).into();
        return Ok(status_of_deleted(context, id)?.map_or_else(no_run, Reply::Changed));
    };
    if let Some(rejected) = refuse_if_undoable(context, &run)? {
        return Ok(rejected.into());
    }
    let runs = match next_runs(context, &run)? {
        Ok(runs) => runs,
        Err(rejected) => return Ok(rejected.into()),
    };
    let mut deleted = BTreeSet::new();
    for next in &runs {
        if !delete(context, next)? {
            break;
        }
        deleted.insert(next.id.as_str());
    }
    audit_log::hide_runs(context, &deleted)?;
    if deleted.contains(id.as_str()) {
        return Ok(Reply::Changed(run.end.status()));
    }
    let (count, has_more) = (u32::try_from(deleted.len()).unwrap_or(u32::MAX), true);
    Ok(Reply::Processed { count, has_more })
}

/// What stands for the ID of a deleted run.
pub fn digest_of(id: &str) -> RunId {
    let mut text = "sha256 ".to_owned();
    for byte in Sha256::digest(id) {
        write!(text, "{byte:02x}").expect("a text can grow");
    }
    RunId::from_stored(&text)
}

/// How the run with this ID had ended, if it was deleted.
pub fn status_of_deleted<R: Rows>(
    context: &ApplyContext<'_, R>,
    id: &RunId,
) -> Result<Option<Status>, Fault> {
    context.deleted(&digest_of(id.as_str()))
}

fn still_open(run: &Run) -> Rejected {
    let why = if run.entity.is_some() {
        let id = shell::operand(run.id.as_str());
        format!(
            "an entity can be deleted only when it has ended; end it with `holdfast run terminate --reason deleted {id}`"
        )
    } else {
        "a run can be deleted only when it and its children have ended; wait for its end, or cancel it".to_owned()
    };
    Rejected::NotNow {
        run: run.id.clone(),
        status: run.status(),
        why,
    }
}

/// As many runs as one command deletes. Children come before their parents, through which the next command finds the rest.
fn next_runs<R: Rows>(
    context: &ApplyContext<'_, R>,
    root: &Arc<FinishedRun>,
) -> Result<Result<Vec<Arc<FinishedRun>>, Rejected>, Fault> {
    let mut path = vec![Arc::clone(root)];
    let mut seen = BTreeSet::from([root.id.clone()]);
    let (mut runs, mut rows) = (Vec::new(), 0);
    while let Some(parent) = path.last()
        && runs.len() < bounds::RUNS_PER_COMMAND_MAX
        && rows < ROWS_MAX
    {
        let Some(child) = next_child(context, &parent.id, &seen, context.level)? else {
            rows += rows_of(context, parent)?;
            runs.extend(path.pop());
            continue;
        };
        if let Some(open) = context.run(&child)? {
            return Ok(Err(still_open(&open)));
        }
        path.extend(context.finished(&child)?);
        seen.insert(child);
    }
    Ok(Ok(runs))
}

/// A child that is not among these runs. One whose data has expired is in no index, and is found only by its default ID.
fn next_child<R: ReadRows>(
    rows: &R,
    parent: &RunId,
    seen: &BTreeSet<RunId>,
    level: FeatureLevel,
) -> Result<Option<RunId>, Fault> {
    let prefix = format!("{parent}~");
    let first = Key::ByParent(
        parent.clone(),
        NewestFirst::from_number(0),
        RunId::from_stored(""),
    );
    let mut found = None;
    for range in [
        KeyRange::starting_at(first, PrefixDepth::One),
        KeyRange::starting_at(
            Key::Finished(RunId::from_stored(&prefix)),
            PrefixDepth::Kind,
        ),
    ] {
        rows.scan(&range, &mut |key, row| {
            let child = match key {
                Key::ByParent(.., child) => child,
                Key::Finished(child) if child.as_str().starts_with(&prefix) => child,
                _ => return false,
            };
            // Clients also choose IDs with `~`, so that runs share a partition.
            let has_no_parent = |run: &FinishedRun| !run.forgotten && run.parent_run.is_none();
            if matches!(&row, Row::Finished(run) if has_no_parent(run))
                && level >= levels::IDS_LIKE_CHILDREN
            {
                return true;
            }
            found = found
                .take()
                .or(Some(child).filter(|child| !seen.contains(child)));
            found.is_none()
        })?;
    }
    Ok(found)
}

/// Returns false if the run has too many rows, so that the next command has to continue.
fn delete<R: Rows>(context: &mut ApplyContext<'_, R>, run: &FinishedRun) -> Result<bool, Fault> {
    let starts = merged_starts::forget_some(context, run)?;
    for id in &starts.ids {
        // A child run may have got the same ID.
        if views::run(context, id)?.is_some() {
            continue;
        }
        keep_digest(context, id, run)?;
        if !store_part::payloads_of(context, id)?.is_empty() {
            store_part::delete_early_parts(context, id)?;
        }
    }
    if starts.has_more {
        return Ok(false);
    }
    trouble::delete_notices(context, run)?;
    // As by retention: first its data, and then its ID.
    while context.finished(&run.id)?.is_some() {
        if collect(context, &run.id)? != Reply::Done {
            return Ok(false);
        }
    }
    store_part::delete_early_parts(context, &run.id)?;
    keep_digest(context, &run.id, run)?;
    Ok(true)
}

/// `id` is that of the run, or of a start that it has taken.
fn keep_digest<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    run: &FinishedRun,
) -> Result<(), Fault> {
    let digest = digest_of(id.as_str());
    if *id != run.id && context.deleted(&digest)?.is_some() {
        return Ok(());
    }
    context.put(Key::Deleted(digest.clone()), Row::Deleted(run.end.status()));
    let (workflow, ended) = (run.workflow.clone(), run.ended_steadily());
    context.put(
        Key::ByWorkflowEnd(RetentionClass::Id, workflow, ended, digest),
        Row::Mark,
    );
    Ok(())
}
