//! `WorkerHealth`: which workers fail their attempts or stand still, so that work can go to the others.
//!
//! This is only in memory, and only changes which lease the leader proposes.

use std::{collections::BTreeMap, mem};

use crate::{
    effect::FailedLease,
    entry::Work,
    ids::{Fence, SessionId},
};

/// A worker counts as failing after this many failed attempts in a row.
const FAILURES_IN_A_ROW_MAX: u32 = 5;
/// A failing worker gets one run or step this often, so that it can show that it works again.
const TRIAL_EVERY_MS: u64 = 5_000;
/// At least this many retries are remembered, and at most twice as many.
const RETRIES_MIN: usize = 10_000;

#[derive(Debug, Clone, Default)]
pub(super) struct WorkerHealth {
    /// Workers without a failure have no record.
    records: BTreeMap<SessionId, Record>,
    /// The worker at which the last attempt of some work has failed.
    retries: BTreeMap<Work, SessionId>,
    older_retries: BTreeMap<Work, SessionId>,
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
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Trial {
    #[default]
    Unplanned,
    At(u64),
    Due,
}

impl Record {
    pub(super) fn keeps_failing(&self) -> bool {
        self.failures_in_a_row >= FAILURES_IN_A_ROW_MAX
    }
}

impl WorkerHealth {
    pub(super) fn note_failure(&mut self, failed: FailedLease) {
        let FailedLease {
            retry,
            session,
            fence,
        } = failed;
        let record = self.records.entry(session).or_default();
        record.failed_attempts += 1;
        record.failures_in_a_row = record.failures_in_a_row.saturating_add(1);
        record.ending.push(fence);
        if self.retries.len() >= RETRIES_MIN {
            self.older_retries = mem::take(&mut self.retries);
        }
        self.retries.insert(retry, session);
    }

    /// An attempt that ends without a failure shows that its worker works. Returns whether that is news.
    pub(super) fn note_end_of_attempt(&mut self, session: SessionId, fence: Fence) -> bool {
        let Some(record) = self.records.get_mut(&session) else {
            return false;
        };
        if let Some(failed) = record.ending.iter().position(|ending| *ending == fence) {
            record.ending.swap_remove(failed);
            return false;
        }
        record.trial = Trial::Unplanned;
        mem::take(&mut record.failures_in_a_row) > 0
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

    pub(super) fn last_failed_at(&self, work: &Work) -> Option<SessionId> {
        self.retries
            .get(work)
            .or_else(|| self.older_retries.get(work))
            .copied()
    }

    /// Whether work should rather wait for a sound worker than go to this one.
    pub(super) fn is_avoided(&self, session: SessionId) -> bool {
        let record = self.records.get(&session);
        record.is_some_and(|record| {
            record.is_stalled || (record.keeps_failing() && record.trial != Trial::Due)
        })
    }

    /// If a called service is down, no worker is sound, and so none is passed over.
    pub(super) fn is_sound(&self, session: SessionId) -> bool {
        let record = self.records.get(&session);
        record.is_none_or(|record| !record.is_stalled && record.failures_in_a_row == 0)
    }

    /// Lets time pass for the trials. Returns the workers for which work may have been held back.
    pub(super) fn advance(&mut self, mono: u64) -> Vec<SessionId> {
        let records = self.records.iter_mut();
        let troubled = records.filter(|(_, record)| record.is_stalled || record.keeps_failing());
        let advanced = troubled.map(|(session, record)| {
            record.trial = match record.trial {
                Trial::Unplanned => Trial::At(mono + TRIAL_EVERY_MS),
                Trial::At(at) if at <= mono => Trial::Due,
                unchanged @ (Trial::At(_) | Trial::Due) => unchanged,
            };
            *session
        });
        advanced.collect()
    }

    pub(super) fn next_trial(&self) -> Option<u64> {
        let failing = self
            .records
            .values()
            .filter(|record| record.keeps_failing());
        let times = failing.filter_map(|record| match record.trial {
            Trial::At(at) => Some(at),
            Trial::Unplanned | Trial::Due => None,
        });
        times.min()
    }

    pub(super) fn note_grant(&mut self, session: SessionId) {
        if let Some(record) = self
            .records
            .get_mut(&session)
            .filter(|record| record.trial == Trial::Due)
        {
            record.trial = Trial::Unplanned;
        }
    }
}
