//! Lists the steps and undos that are in progress, across all runs.
//!
//! This is for people. `values::step` decides what happens to a step.

use crate::{
    ids::{Name, OperationNo, RunId, Version},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    time::{Millis, Timestamp},
    values::{
        run::Run,
        step::{AttemptState, Attempts},
    },
    views::{self, OpenView},
};

/// A step without progress for this long is overdue.
pub const OVERDUE: Millis = Millis::from_secs(60);
/// An attempt may take this much longer if the step has never failed.
const FIRST_ATTEMPT_EXTRA: Millis = Millis::from_secs(540);
/// Runs that are checked for one page. If few of them have matching steps, the page is short and
/// the list goes on.
const RUNS_MAX: usize = 5_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepFilter {
    All,
    /// A worker executes them.
    Running,
    /// Their last attempt failed, and they are retried.
    Retrying,
    /// They run past their timeout, or made no progress for a minute, or for ten minutes in their first attempt.
    Overdue,
}

impl StepFilter {
    fn matches(self, attempts: &Attempts, times_out_at: Option<Timestamp>, now: Timestamp) -> bool {
        match self {
            Self::All => true,
            Self::Running => attempts.lease().is_some(),
            Self::Retrying => !attempts.last_error.is_empty() && !attempts.is_held(),
            Self::Overdue => {
                times_out_at.is_some_and(|at| at < now)
                    || time_without_progress(attempts, now).is_some_and(|t| t >= OVERDUE)
            }
        }
    }
}

/// How long a step has made no progress. `None` if a person has to decide, because its run is
/// paused.
pub fn time_without_progress(attempts: &Attempts, now: Timestamp) -> Option<Millis> {
    let with_earlier_attempts = |since| Millis(now.since(since).0.saturating_add(attempts.spent.0));
    match &attempts.state {
        AttemptState::WaitingForLimit { since, .. } | AttemptState::Scheduled { since } => {
            Some(now.since(*since))
        }
        AttemptState::Backoff { .. } if attempts.is_polling() => Some(Millis(0)),
        AttemptState::Backoff { since, .. } => Some(with_earlier_attempts(*since)),
        AttemptState::Leased(lease) if attempts.failures > 0 => {
            Some(with_earlier_attempts(lease.since))
        }
        AttemptState::Leased(lease) => {
            let running = now.since(lease.since).0;
            Some(Millis(running.saturating_sub(FIRST_ATTEMPT_EXTRA.0)))
        }
        AttemptState::Sent(key) => Some(now.since(key.due)),
        AttemptState::Held => None,
    }
}

/// A step or an undo in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepView {
    pub run: RunId,
    pub workflow: Name,
    pub version: Version,
    pub open: OpenView,
    /// The name of the step that this undo undoes. `None` for a step.
    pub undoes: Option<Name>,
    /// For an item of a map: its position, from 0.
    pub item: Option<u32>,
    /// When the current state began. `None` if a person has to decide.
    pub since: Option<Timestamp>,
    /// The name of the worker that executes it.
    pub worker: Option<Name>,
    /// The build of that worker.
    pub build: Option<Name>,
}

/// A page begins after this step.
pub type PageStart = Option<(RunId, OperationNo)>;

/// A page of steps, sorted by run id, and the start of the next page.
pub fn list<R: ReadRows + ?Sized>(
    rows: &R,
    filter: StepFilter,
    now: Timestamp,
    after: &PageStart,
    limit: usize,
) -> Result<(Vec<StepView>, PageStart), Fault> {
    let first = after.as_ref().map(|(run, _)| run.clone());
    let first = Key::Run(first.unwrap_or_else(|| RunId::from_stored("")));
    let runs = KeyRange::starting_at(first, PrefixDepth::Kind);
    let (mut page, mut next, mut checked) = (Vec::new(), None, 0);
    rows.scan(&runs, &mut |_, row| {
        let Row::Run(run) = row else { return false };
        checked += 1;
        let listed_before = after.as_ref().filter(|(id, _)| *id == run.id);
        for step in steps_of(&run, filter, now) {
            if listed_before.is_some_and(|(_, last)| step.open.operation <= *last) {
                continue;
            }
            let position = (step.run.clone(), step.open.operation);
            page.push(step);
            if page.len() >= limit {
                next = Some(position);
                return false;
            }
        }
        if checked >= RUNS_MAX {
            next = Some((run.id.clone(), OperationNo(u32::MAX)));
        }
        next.is_none()
    })?;
    for step in &mut page {
        if let Some((session, _)) = step.open.lease {
            let session = rows.session(session)?;
            step.worker = session.as_ref().map(|session| session.worker.clone());
            step.build = session.and_then(|session| session.build.clone());
        }
    }
    Ok((page, next))
}

/// The matching steps and undos of a run, sorted by operation.
fn steps_of(run: &Run, filter: StepFilter, now: Timestamp) -> Vec<StepView> {
    let view = |attempts: &Attempts, open: OpenView, undoes| StepView {
        run: run.id.clone(),
        workflow: run.workflow.clone(),
        version: run.version,
        since: attempts.state.since(),
        worker: None,
        build: None,
        item: run.item_position(open.operation),
        open,
        undoes,
    };
    let steps = run
        .steps()
        .filter(|(_, step)| filter.matches(&step.attempts, step.times_out_at(), now))
        .map(|(operation, step)| view(&step.attempts, views::open_step(operation, step), None));
    let undos = run.undos.iter().filter_map(|undo| {
        let attempts = undo
            .attempts
            .as_ref()
            .filter(|attempts| filter.matches(attempts, None, now))?;
        let open = views::open_undo(undo, attempts);
        Some(view(attempts, open, Some(undo.step.clone())))
    });
    let mut all: Vec<StepView> = steps.chain(undos).collect();
    all.sort_by_key(|step| step.open.operation);
    all
}
