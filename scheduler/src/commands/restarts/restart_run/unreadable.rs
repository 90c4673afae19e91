//! Keeps the requests that a function could not read out of a restart.
//!
//! Their callers know them as refused, but the code of the new generation may be able to read them.

use std::{borrow::Cow, collections::BTreeSet};

use super::plan::scan_journal;
use crate::{
    entry::OperationKind,
    ids::RequestId,
    levels,
    reply::{JournalRow, Outcome},
    rows::{Fault, ReadRows, TypedRows},
    values::{request::RequestOutcome, run::FinishedRun},
};

pub(super) struct UnreadableRequests(BTreeSet<RequestId>);

impl UnreadableRequests {
    /// Finds the requests that are refused although the function has not answered them.
    pub(super) fn find<R: ReadRows>(rows: &R, run: &FinishedRun) -> Result<Self, Fault> {
        let (mut unanswered, mut refused) = (BTreeSet::new(), BTreeSet::new());
        if rows.partition()?.unwrap_or_default().level < levels::RESTART_SKIPS_UNREADABLE {
            return Ok(Self(refused));
        }
        scan_journal(rows, run, &mut |row| {
            for (_, outcome) in &row.outcomes {
                if let Outcome::Request { id, .. } = outcome {
                    unanswered.insert(id.clone());
                }
            }
            for operation in &row.operations {
                if let OperationKind::Reply { id, .. } = &operation.kind {
                    unanswered.remove(id);
                }
            }
            true
        })?;
        for id in unanswered {
            if let Some(record) = rows.request(&run.id, &id)?
                && matches!(&record.outcome, Some(RequestOutcome::Refused { code, .. }) if code == "INPUT_TYPE")
            {
                refused.insert(id);
            }
        }
        Ok(Self(refused))
    }

    pub(super) fn leave_out<'a>(&self, row: &'a JournalRow) -> Cow<'a, JournalRow> {
        let is_refused = |outcome: &Outcome| matches!(outcome, Outcome::Request { id, .. } if self.0.contains(id));
        let mut row = Cow::Borrowed(row);
        if row.outcomes.iter().any(|(_, outcome)| is_refused(outcome)) {
            row.to_mut()
                .outcomes
                .retain(|(_, outcome)| !is_refused(outcome));
        }
        row
    }
}
