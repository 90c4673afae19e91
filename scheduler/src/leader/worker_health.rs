//! `WorkerHealth`: which workers fail their attempts or stand still, so that work can go to the others.
//!
//! This is only in memory, and only changes which lease the leader proposes.

use std::{collections::BTreeMap, mem};

use crate::{
    effect::FailedLease,
    entry::Work,
    ids::{Fence, Name, SessionId},
};

/// A worker counts as failing after this many failed attempts in a row. So does one of its steps, among the recent attempts
/// at it.
const FAILURES_MAX: u32 = 5;
/// A failing worker gets one run or step this often, so that it can show that it works again.
const TRIAL_EVERY_MS: u64 = 5_000;
/// At least this many retries are remembered, and at most twice as many.
const RETRIES_MIN: usize = 10_000;

#[derive(Debug, Clone, Default)]
pub(super) struct WorkerHealth {
    /// Workers without a failure have no record.
    records: BTreeMap<SessionId, Record>,
    /// The last attempt of some work that has failed.
    retries: BTreeMap<Work, FailedAt>,
    older_retries: BTreeMap<Work, FailedAt>,
}

#[derive(Debug, Clone)]
pub(super) struct FailedAt {
    pub(super) session: SessionId,
    pub(super) step: Name,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Record {
    pub(super) failed_attempts: u64,
    /// Whether the worker has reported that its steps cannot run.
    pub(super) is_stalled: bool,
    failures_in_a_row: u32,
    /// The failed attempts whose leases are about to end.
    ending: Vec<Fence>,
    trial: Trial,
    /// The steps with a recent failure. The other steps of the worker may work, and then end each series of failures.
    steps: BTreeMap<Name, StepRecord>,
}

#[derive(Debug, Clone, Default)]
struct StepRecord {
    /// A bit for each of the last eight attempts, which is set for a failure. The lowest one is the newest.
    failures: u8,
    trial: Trial,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Trial {
    #[default]
    Unplanned,
    At(u64),
    Due,
}

impl Trial {
    fn advance(&mut self, mono: u64) {
        *self = match *self {
            Self::Unplanned => Self::At(mono + TRIAL_EVERY_MS),
            Self::At(at) if at <= mono => Self::Due,
            unchanged @ (Self::At(_) | Self::Due) => unchanged,
        };
    }

    fn planned_at(self) -> Option<u64> {
        match self {
            Self::At(at) => Some(at),
            Self::Unplanned | Self::Due => None,
        }
    }

    fn begin_if_due(&mut self) {
        if *self == Self::Due {
            *self = Self::Unplanned;
        }
    }
}

impl StepRecord {
    /// A trial that succeeds lets the worker have the step again, until its next failure.
    fn keeps_failing(&self) -> bool {
        self.has_failed_last() && self.failures.count_ones() >= FAILURES_MAX
    }

    fn has_failed_last(&self) -> bool {
        self.failures & 1 == 1
    }
}

impl Record {
    pub(super) fn keeps_failing(&self) -> bool {
        self.failures_in_a_row >= FAILURES_MAX
    }

    pub(super) fn failing_steps(&self) -> impl Iterator<Item = &Name> {
        let failing = self.steps.iter().filter(|(_, step)| step.keeps_failing());
        failing.map(|(name, _)| name)
    }

    /// The trials of what keeps failing.
    fn trials(&self) -> impl Iterator<Item = Trial> {
        let steps = self.steps.values().filter(|step| step.keeps_failing());
        let own = self.keeps_failing().then_some(self.trial);
        steps.map(|step| step.trial).chain(own)
    }

    /// Returns whether the step has kept failing so far.
    fn note_success(&mut self, name: &Name) -> bool {
        let Some(step) = self.steps.get_mut(name) else {
            return false;
        };
        let has_kept_failing = step.keeps_failing();
        (step.failures, step.trial) = (step.failures << 1, Trial::Unplanned);
        if step.failures == 0 {
            self.steps.remove(name);
        }
        has_kept_failing
    }
}

impl WorkerHealth {
    pub(super) fn note_failure(&mut self, failed: FailedLease) {
        let FailedLease {
            retry,
            step,
            session,
            fence,
        } = failed;
        let record = self.records.entry(session).or_default();
        record.failed_attempts += 1;
        record.failures_in_a_row = record.failures_in_a_row.saturating_add(1);
        record.ending.push(fence);
        let of_step = record.steps.entry(step.clone()).or_default();
        of_step.failures = of_step.failures << 1 | 1;
        if self.retries.len() >= RETRIES_MIN {
            self.older_retries = mem::take(&mut self.retries);
        }
        self.retries.insert(retry, FailedAt { session, step });
    }

    /// An attempt that ends without a failure shows that its worker works. Returns whether that is news.
    pub(super) fn note_end_of_attempt(
        &mut self,
        session: SessionId,
        fence: Fence,
        step: &Name,
    ) -> bool {
        let Some(record) = self.records.get_mut(&session) else {
            return false;
        };
        if let Some(failed) = record.ending.iter().position(|ending| *ending == fence) {
            record.ending.swap_remove(failed);
            return false;
        }
        record.trial = Trial::Unplanned;
        let has_kept_failing = record.note_success(step);
        mem::take(&mut record.failures_in_a_row) > 0 || has_kept_failing
    }

    pub(super) fn note_lease(&mut self, work: &Work) {
        self.retries.remove(work);
        self.older_retries.remove(work);
    }

    /// Returns whether this is a change.
    pub(super) fn set_stalled(&mut self, session: SessionId, is_stalled: bool) -> bool {
        let was_stalled = self
            .records
            .get(&session)
            .is_some_and(|record| record.is_stalled);
        if is_stalled != was_stalled {
            self.records.entry(session).or_default().is_stalled = is_stalled;
        }
        is_stalled != was_stalled
    }

    pub(super) fn forget(&mut self, session: SessionId) {
        self.records.remove(&session);
    }

    pub(super) fn records(&self) -> impl Iterator<Item = (SessionId, &Record)> {
        self.records
            .iter()
            .map(|(session, record)| (*session, record))
    }

    pub(super) fn last_failure(&self, work: &Work) -> Option<&FailedAt> {
        self.retries
            .get(work)
            .or_else(|| self.older_retries.get(work))
    }

    /// Whether work should rather wait for a sound worker than go to this one.
    pub(super) fn is_avoided(&self, session: SessionId) -> bool {
        let record = self.records.get(&session);
        record.is_some_and(|record| {
            record.is_stalled || (record.keeps_failing() && record.trial != Trial::Due)
        })
    }

    /// The same for one step.
    pub(super) fn is_avoided_for(&self, session: SessionId, step: &Name) -> bool {
        let step = self.of_step(session, step);
        step.is_some_and(|step| step.keeps_failing() && step.trial != Trial::Due)
    }

    /// If a called service is down, no worker is sound, and so none is passed over.
    pub(super) fn is_sound(&self, session: SessionId) -> bool {
        let record = self.records.get(&session);
        record.is_none_or(|record| !record.is_stalled && record.failures_in_a_row == 0)
    }

    /// Whether the last attempt of a worker at a step has failed.
    pub(super) fn has_failed_last(&self, session: SessionId, step: &Name) -> bool {
        self.of_step(session, step)
            .is_some_and(StepRecord::has_failed_last)
    }

    fn of_step(&self, session: SessionId, step: &Name) -> Option<&StepRecord> {
        self.records.get(&session)?.steps.get(step)
    }

    /// Lets time pass for the trials. Returns the workers for which work may have been held back.
    pub(super) fn advance(&mut self, mono: u64) -> Vec<SessionId> {
        let mut troubled = Vec::new();
        for (session, record) in &mut self.records {
            if !record.is_stalled && record.trials().next().is_none() {
                continue;
            }
            if record.is_stalled || record.keeps_failing() {
                record.trial.advance(mono);
            }
            for step in record
                .steps
                .values_mut()
                .filter(|step| step.keeps_failing())
            {
                step.trial.advance(mono);
            }
            troubled.push(*session);
        }
        troubled
    }

    pub(super) fn next_trial(&self) -> Option<u64> {
        let trials = self.records.values().flat_map(Record::trials);
        trials.filter_map(Trial::planned_at).min()
    }

    /// `step` is `None` for a run.
    pub(super) fn note_grant(&mut self, session: SessionId, step: Option<&Name>) {
        let Some(record) = self.records.get_mut(&session) else {
            return;
        };
        record.trial.begin_if_due();
        if let Some(step) = step.and_then(|step| record.steps.get_mut(step)) {
            step.trial.begin_if_due();
        }
    }
}
