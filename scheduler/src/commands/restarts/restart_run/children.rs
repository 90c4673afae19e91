//! Says which child runs a restarted run does not start again, without writing anything.
//!
//! The new generation requests its children later, and `commands::runs::children` decides then. This asks the same functions.

use std::collections::BTreeSet;

use super::plan::scan_journal;
use crate::{
    entry::{ChildSpec, Operation, OperationKind},
    ids::{Generation, OperationNo, RunId},
    levels,
    rows::{Fault, ReadRows, TypedRows},
    values::{
        child::{ChildStart, IdUse, decide_start, is_repaired},
        run::{FinishedRun, Run, VersionRow},
    },
};

/// A preview names this many children of each kind.
const NAMED_MAX: usize = 10;

/// The children that do not run again, although the new generation requests them.
#[derive(Debug, Default)]
pub(super) struct ChildrenNotStarted {
    pub operations: BTreeSet<OperationNo>,
    /// The first of those that were repaired, or that are detached and still open.
    pub kept: Vec<RunId>,
    /// The first of those whose start is refused, because they are still open.
    pub open: Vec<RunId>,
}

pub(super) fn find_not_started<R: ReadRows>(
    rows: &R,
    earlier: &FinishedRun,
    version: &VersionRow,
    is_requested_again: impl Fn(OperationNo) -> bool,
) -> Result<ChildrenNotStarted, Fault> {
    let mut requested = Vec::new();
    scan_journal(rows, earlier, &mut |row| {
        let children = row.operations.iter().filter(|operation| {
            matches!(operation.kind, OperationKind::Child(_))
                && is_requested_again(operation.number)
        });
        requested.extend(children.cloned());
        true
    })?;
    let generation = Generation(earlier.generation.0 + 1);
    let parent = Run::new(earlier.id.clone(), generation, version, earlier.started);
    let mut children = ChildrenNotStarted::default();
    for operation in &requested {
        let OperationKind::Child(spec) = &operation.kind else {
            continue;
        };
        let named = match start_of_existing(rows, &parent, operation, spec)? {
            None | Some(ChildStart::Begins(_)) => continue,
            Some(ChildStart::Repaired | ChildStart::AlreadyStarted) => &mut children.kept,
            Some(ChildStart::Refused(_)) => &mut children.open,
        };
        if named.len() < NAMED_MAX {
            named.push(spec.run.clone());
        }
        children.operations.insert(operation.number);
    }
    Ok(children)
}

/// What happens to a child of this parent that is open or was repaired. Returns `None` for any other child.
fn start_of_existing<R: ReadRows>(
    rows: &R,
    parent: &Run,
    operation: &Operation,
    spec: &ChildSpec,
) -> Result<Option<ChildStart>, Fault> {
    if let Some(open) = rows.run(&spec.run)? {
        let link = open.parent_run.as_ref();
        let is_child = link.is_some_and(|link| link.run == parent.id);
        return Ok(is_child.then(|| decide_start(parent, operation, spec, IdUse::Open(&open))));
    }
    let Some(finished) = rows.finished(&spec.run)? else {
        return Ok(None);
    };
    let level = rows.partition()?.unwrap_or_default().level;
    let is_adopted = level >= levels::REPAIRED_CHILDREN_ADOPTED
        && is_repaired(parent, operation, spec, &finished);
    Ok(is_adopted.then_some(ChildStart::Repaired))
}
