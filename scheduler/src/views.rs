//! Read-only views of runs, questions, workflows, limits and sessions, for clients and operators.
//!
//! `explain` says why a run does not move, `error_report` groups failures, and `steps` lists steps
//! in progress across all runs.

mod children;
mod dead_letters;
mod durations;
mod ended_runs;
mod limits;
mod open_operations;
mod open_runs;
mod questions;
mod requests;
mod run_counts;
mod run_errors;
mod run_filter;
mod run_indexes;
mod run_lists;
mod streams;
mod upcoming;
mod workflows;

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    effect::Needs,
    ids::{Generation, Name, RunId, Seq, SessionId, Version},
    reply::{JournalRow, Status},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    time::Timestamp,
    values::{
        attribute::Attributes,
        child::ParentRun,
        run::{FinishedRun, Run, Session},
        run_order::RunOrder,
    },
};

pub use self::{
    children::newest_open_child,
    dead_letters::{
        LetterFilter, LetterStart, LetterView, dead_letters, dead_letters_of, delayed_requests,
    },
    durations::{History, Series, Slowdown},
    ended_runs::ended_runs,
    limits::{LimitView, leave_out_keys, limit, limits, limits_after, limits_of_open_steps},
    open_operations::{ItemCounts, OpenView, attempt_state, open_operations, undo_state},
    open_runs::{open_runs, open_runs_after},
    questions::{QuestionStart, QuestionView, question, questions, questions_of},
    requests::{RequestCounts, RequestView, awaited_runs, request, request_counts, scan_outgoing},
    run_counts::{Counter, Counts, EndedCounts, VersionCounts},
    run_errors::{RunError, errors, first_failed_build, losses},
    run_filter::{ErrorFilter, Filter, Reader, TimeRange},
    run_lists::{PageStart, count_paused, list, list_any},
    streams::{Gone, StreamPage, read_stream},
    upcoming::{Upcoming, UpcomingPage, UpcomingStart, upcoming_runs, upcoming_schedules},
    workflows::{MissingWorkflow, WorkflowView, missing_workflows, unknown_workflow, workflows},
};
pub(crate) use self::{
    open_operations::{open_step, open_undo},
    run_lists::newest_of_class,
};

/// A run can have a thousand unread signals.
const UNREAD_SIGNALS_SHOWN_MAX: usize = 8;

#[derive(Debug, Clone)]
pub enum AnyRun {
    /// An open run, including one that is paused or undoing.
    Live(Arc<Run>),
    Final(Arc<FinishedRun>),
}

impl AnyRun {
    /// The first row of the journal that a replay needs. Earlier rows only have data for undos.
    pub fn first_row(&self) -> Seq {
        match self {
            Self::Live(run) => run.journal.folded.first_row,
            Self::Final(_) => Seq(0),
        }
    }

    pub fn id(&self) -> &RunId {
        match self {
            Self::Live(run) => &run.id,
            Self::Final(run) => &run.id,
        }
    }

    pub fn is_entity(&self) -> bool {
        match self {
            Self::Live(run) => run.entity.is_some(),
            Self::Final(run) => run.entity_state.is_some(),
        }
    }

    pub fn status(&self) -> Status {
        match self {
            Self::Live(run) => run.status(),
            Self::Final(run) => run.end.status(),
        }
    }

    pub fn workflow(&self) -> &Name {
        match self {
            Self::Live(run) => &run.workflow,
            Self::Final(run) => &run.workflow,
        }
    }

    pub fn generation(&self) -> Generation {
        match self {
            Self::Live(run) => run.generation,
            Self::Final(run) => run.generation,
        }
    }

    pub fn summary(&self) -> Summary {
        match self {
            Self::Live(run) => Summary {
                id: run.id.clone(),
                generation: run.generation,
                workflow: run.workflow.clone(),
                version: run.version,
                status: run.status(),
                is_retrying: run.is_retrying(),
                has_diverged: run.has_diverged(),
                has_full_queue: run.has_full_queue(),
                error: None,
                started: run.started,
                starts: run.starts_at(),
                ended: None,
                attributes: run.attributes.clone(),
                parent: run.parent_run.clone(),
                order: run.order.clone(),
                merged_starts: run.merged_starts,
            },
            Self::Final(run) => Summary {
                id: run.id.clone(),
                generation: run.generation,
                workflow: run.workflow.clone(),
                version: run.version,
                status: run.end.status(),
                is_retrying: false,
                has_diverged: false,
                has_full_queue: false,
                error: None,
                started: run.started,
                starts: None,
                ended: Some(run.ended),
                attributes: run.attributes.clone(),
                parent: run.parent_run.clone(),
                order: run.order.clone(),
                merged_starts: run.merged_starts,
            },
        }
    }
}

/// A run in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    pub id: RunId,
    pub generation: Generation,
    pub workflow: Name,
    pub version: Version,
    pub status: Status,
    /// Whether a step or an undo has failed and is retried.
    pub is_retrying: bool,
    /// Whether it is quarantined because the code of its workers does not fit its journal.
    pub has_diverged: bool,
    pub has_full_queue: bool,
    /// Set only in lists, which know what their reader may see of it.
    pub error: Option<RunError>,
    /// For a run that has not begun, the time at which it was created.
    pub started: Timestamp,
    /// Set until the start time of a scheduled run.
    pub starts: Option<Timestamp>,
    pub ended: Option<Timestamp>,
    pub attributes: Attributes,
    /// Set for a child.
    pub parent: Option<ParentRun>,
    pub order: RunOrder,
    pub merged_starts: u64,
}

pub fn run<R: ReadRows + ?Sized>(rows: &R, id: &RunId) -> Result<Option<AnyRun>, Fault> {
    if let Some(run) = rows.run(id)? {
        return Ok(Some(AnyRun::Live(run)));
    }
    Ok(rows.finished(id)?.map(AnyRun::Final))
}

/// Returns at most `limit` journal rows, beginning with `from`.
pub fn journal<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    generation: Generation,
    from: Seq,
    limit: usize,
) -> Result<Vec<JournalRow>, Fault> {
    let mut found = Vec::new();
    if limit == 0 {
        return Ok(found);
    }
    let first = Key::Journal(id.clone(), generation, from);
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    rows.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        found.push(Arc::unwrap_or_clone(row));
        found.len() < limit
    })?;
    Ok(found)
}

pub fn sessions<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<Arc<Session>>, Fault> {
    let mut sessions = Vec::new();
    let all = KeyRange::starting_at(Key::Session(SessionId(0)), PrefixDepth::Kind);
    rows.scan(&all, &mut |_, row| {
        let Row::Session(session) = row else {
            return false;
        };
        sessions.push(session);
        true
    })?;
    Ok(sessions)
}

/// The oldest session that can take such work.
pub fn first_session_for<R: ReadRows + ?Sized>(
    rows: &R,
    needs: &Needs,
) -> Result<Option<Arc<Session>>, Fault> {
    let mut found = None;
    let all = KeyRange::starting_at(Key::Session(SessionId(0)), PrefixDepth::Kind);
    rows.scan(&all, &mut |_, row| {
        let Row::Session(session) = row else {
            return false;
        };
        found = session.can_take(needs).then_some(session);
        found.is_none()
    })?;
    Ok(found)
}

/// The newest value that a run published under a name.
pub fn view<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    name: &Name,
) -> Result<Option<Bytes>, Fault> {
    rows.view(id, name)
}

/// The newest values that a run published, at most `limit`.
pub fn published<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    limit: usize,
) -> Result<Vec<(Name, Bytes)>, Fault> {
    let mut values = Vec::new();
    let first = Key::View(id.clone(), Name::from_stored(""));
    let all = KeyRange::starting_at(first, PrefixDepth::One);
    rows.scan(&all, &mut |key, row| {
        let (Key::View(_, name), Row::Bytes(value)) = (key, row) else {
            return false;
        };
        values.push((name, value));
        values.len() < limit
    })?;
    Ok(values)
}

/// The names of the signals that a run has not read, at most `UNREAD_SIGNALS_SHOWN_MAX`.
pub fn unread_signals<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Vec<Name>, Fault> {
    let mut names: Vec<Name> = Vec::new();
    if run.signals.buffered == 0 {
        return Ok(names);
    }
    while names.len() < UNREAD_SIGNALS_SHOWN_MAX {
        // There may be a thousand signals of one name, so this continues after the last of them.
        let after = match names.last() {
            Some(last) => Key::Signal(run.id.clone(), last.clone(), (u64::MAX, u32::MAX)),
            None => Key::Signal(run.id.clone(), Name::from_stored(""), (0, 0)),
        };
        let mut next = None;
        rows.scan(&KeyRange::after(after, PrefixDepth::One), &mut |key, _| {
            if let Key::Signal(_, name, _) = key {
                next = Some(name);
            }
            false
        })?;
        let Some(name) = next else { break };
        names.push(name);
    }
    Ok(names)
}
