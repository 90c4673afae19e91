//! Finds the open runs whose steps may get other idempotency keys when lost work is done again, and pauses them.
//!
//! A key contains the number of its operation. In a plain sequence, these numbers are the same in every execution. In
//! loops and parallel branches, they depend on the order of events. The journal of a run does not show what it did in the
//! lost entries, so all runs of a version are judged together, by everything that is known about this version.

use std::collections::{BTreeMap, BTreeSet};

use super::Loss;
use crate::{
    apply_context::ApplyContext,
    commands::runs::ending::store_or_finish,
    entry::OperationKind,
    ids::{LogIndex, Name, RunId, Seq, Version},
    journal::Delivery,
    memory_indexes::MemoryIndexes,
    reply::{JournalRow, Reply, Status},
    rows::{Fault, ReadRows, Rows, TypedRows},
    values::note::Note,
    views::{self, Filter},
};

const RUNS_PER_PAGE: usize = 1_000;
/// How many of the newest completed runs of a version are examined.
const COMPLETED_RUNS_MAX: usize = 100;

/// Why the keys of a version may move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Risk {
    /// It receives requests, waits for a signal more than once, or folds its journal.
    Loop,
    /// It has several operations open at the same time.
    Parallel,
    /// It has runs that were still taking starts, and may have begun with another input.
    OpenInput,
    /// No completed run shows that it is a plain sequence.
    Unknown,
}

/// What a restore or a recovery does with the runs whose keys may move.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum IfAtRisk {
    #[default]
    Continue,
    Pause,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunAtRisk {
    pub run: RunId,
    pub workflow: Name,
    pub version: Version,
    pub risk: Risk,
    /// Whether it was paused for this risk. A run that waits for a person anyway keeps its own reason.
    pub was_paused: bool,
}

#[derive(Default)]
struct OpenRuns {
    ids: Vec<RunId>,
    risk: Option<Risk>,
    are_entities: bool,
}

/// The open runs whose keys may move, sorted by workflow, version and ID.
pub fn find<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<RunAtRisk>, Fault> {
    let mut found = Vec::new();
    for ((workflow, version), open) in open_runs_by_version(rows)? {
        let risk = match open.risk {
            Some(risk) => Some(risk),
            None if open.are_entities => None,
            None => risk_of_completed_runs(rows, &workflow, version)?,
        };
        let Some(risk) = risk else { continue };
        found.extend(open.ids.into_iter().map(|run| RunAtRisk {
            run,
            workflow: workflow.clone(),
            version,
            risk,
            was_paused: false,
        }));
    }
    Ok(found)
}

/// Pauses runs as a person would. Call it after `begin_incarnation`, which has ended their leases.
pub fn pause<R: Rows>(
    rows: &mut R,
    indexes: &mut MemoryIndexes,
    log_index: LogIndex,
    loss: Loss,
    runs: &mut [RunAtRisk],
) -> Result<(), Fault> {
    let reason = format!(
        "{}, and steps may get other idempotency keys than before; reconcile their effects before you resume the run",
        loss.reason()
    );
    let partition = rows.partition()?.unwrap_or_default();
    let mut context = ApplyContext::begin_entry(rows, indexes, log_index, &partition);
    for listed in runs {
        let run = context.run(&listed.run)?;
        let Some(run) = run.filter(|run| !run.is_paused_or_quarantined()) else {
            continue;
        };
        context.with_run_savepoint(&listed.run, |context| {
            let mut run = (*run).clone();
            let note = Note::Paused {
                reason: reason.clone(),
            };
            context.deliver(&mut run, Delivery::note(note));
            run.pause_by_person(reason.clone());
            store_or_finish(context, run)?;
            Ok(Reply::Done)
        })?;
        listed.was_paused = true;
    }
    context.finish_entry();
    Ok(())
}

/// Leaves out the runs that are ending, because the keys of their undos are fixed, and those that report trouble.
fn open_runs_by_version<R: ReadRows + ?Sized>(
    rows: &R,
) -> Result<BTreeMap<(Name, Version), OpenRuns>, Fault> {
    let mut versions = BTreeMap::<_, OpenRuns>::new();
    let mut page = views::open_runs_after(rows, None, RUNS_PER_PAGE)?;
    while let Some(last) = page.last() {
        for run in page
            .iter()
            .filter(|run| !run.is_ending() && !run.order.handles_trouble)
        {
            let open = versions
                .entry((run.workflow.clone(), run.version))
                .or_default();
            open.ids.push(run.id.clone());
            open.are_entities = run.entity.is_some();
            if run.open_input.is_some() {
                open.risk = open.risk.or(Some(Risk::OpenInput));
            }
            if open.risk.is_none() {
                let journal = views::journal(rows, &run.id, run.generation, Seq(0), usize::MAX)?;
                open.risk = if open.are_entities {
                    risk_in_handlers(&journal)
                } else {
                    risk_in_journal(&journal)
                };
            }
        }
        page = views::open_runs_after(rows, Some(&last.id), RUNS_PER_PAGE)?;
    }
    Ok(versions)
}

fn risk_of_completed_runs<R: ReadRows + ?Sized>(
    rows: &R,
    workflow: &Name,
    version: Version,
) -> Result<Option<Risk>, Fault> {
    let filter = Filter {
        statuses: vec![Status::Completed],
        workflow: Some(workflow.clone()),
        version: Some(version),
        ..Filter::default()
    };
    let (completed, _) = views::list(rows, &filter, &None, COMPLETED_RUNS_MAX)?;
    let mut risk = Some(Risk::Unknown);
    for summary in completed {
        let Some(run) = rows.finished(&summary.id)?.filter(|run| !run.forgotten) else {
            continue;
        };
        risk = risk_in_journal(&views::journal(
            rows,
            &summary.id,
            run.generation,
            Seq(0),
            usize::MAX,
        )?);
        if risk.is_some() {
            break;
        }
    }
    Ok(risk)
}

/// The keys in a handler follow from its request, so only the order within one request counts. Earlier rows may be those
/// of a loop that has become this entity.
fn risk_in_handlers(journal: &[JournalRow]) -> Option<Risk> {
    let first = journal.iter().position(|row| {
        let mut operations = row.operations.iter();
        operations.any(|operation| matches!(operation.kind, OperationKind::Handle(_)))
    })?;
    risk_in_journal(&journal[first..])
}

fn risk_in_journal(journal: &[JournalRow]) -> Option<Risk> {
    let (mut open, mut signals) = (BTreeSet::new(), BTreeSet::new());
    for row in journal {
        for (ended, _) in &row.outcomes {
            open.remove(ended);
        }
        for operation in &row.operations {
            let kind = &operation.kind;
            if matches!(kind, OperationKind::Commit(_)) {
                open.clear();
                signals.clear();
            }
            let waits_again = matches!(kind, OperationKind::Wait { signal, .. } if !signals.insert(signal.clone()));
            if waits_again || matches!(kind, OperationKind::Receive { .. } | OperationKind::Fold(_))
            {
                return Some(Risk::Loop);
            }
            if !open.is_empty() && !operation.is_ending() {
                return Some(Risk::Parallel);
            }
            if operation.opens() {
                open.insert(operation.number);
            }
        }
    }
    None
}
