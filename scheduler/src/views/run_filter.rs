//! Which runs a list or a count contains.

use std::collections::BTreeSet;

use super::{RunError, Summary, errors, losses, run};
use crate::{
    ids::{Name, RunId, Tenant, Version},
    reply::Status,
    rows::{Fault, ReadRows},
    time::Timestamp,
    values::{attribute::Attribute, cause::Cause},
};

/// All conditions have to match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Any of these. Empty for all.
    pub statuses: Vec<Status>,
    pub workflow: Option<Name>,
    pub version: Option<Version>,
    pub attributes: Vec<(Name, Attribute)>,
    /// Only the children of this run.
    pub parent: Option<RunId>,
    pub tenant: Option<Tenant>,
    pub started: TimeRange,
    pub ended: TimeRange,
    pub error: ErrorFilter,
    /// Only runs that are quarantined because the code of their workers does not fit their journals.
    pub has_diverged: bool,
    /// Only runs whose queue is full of requests that their function does not receive.
    pub has_full_queue: bool,
    /// A part of the ID or of an error message, in lower case.
    pub text: Option<String>,
    /// The same, or a part of the tenant or of the value of an attribute.
    pub search: Option<String>,
    pub reader: Reader,
}

/// Conditions that one error of the run has to match together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErrorFilter {
    pub is_retried: bool,
    /// Losses match only with this condition, or by their cause. So a filter for failures selects no healthy run.
    pub is_loss: bool,
    pub step: Option<Name>,
    pub code: Option<String>,
    pub cause: Option<Cause>,
}

/// What the caller may see. Nothing else decides whether a run matches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reader {
    /// `None` permits all.
    pub workflows: Option<BTreeSet<Name>>,
    /// Whether error messages end at their first quotation mark.
    pub hides_quotes: bool,
}

impl Reader {
    pub fn sees(&self, workflow: &Name) -> bool {
        let permitted = self.workflows.as_ref();
        permitted.is_none_or(|permitted| permitted.contains(workflow))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeRange {
    /// The first time in the range.
    pub from: Option<Timestamp>,
    /// The first time after the range.
    pub until: Option<Timestamp>,
}

impl TimeRange {
    pub(super) fn is_set(self) -> bool {
        self != Self::default()
    }

    pub(super) fn contains(self, time: Timestamp) -> bool {
        self.from.is_none_or(|from| from <= time) && self.until.is_none_or(|until| time < until)
    }
}

impl ErrorFilter {
    pub(super) fn is_set(&self) -> bool {
        *self != Self::default()
    }

    pub(super) fn may_match_loss(&self) -> bool {
        self.is_loss || self.cause.is_some()
    }

    fn matches(&self, error: &RunError) -> bool {
        (error.is_retried || !self.is_retried)
            && (error.dead_letters + error.dropped > 0 || !self.is_loss)
            && (self.step.is_none() || self.step == error.step)
            && (self.code.is_none() || self.code == error.code)
            && self.cause.is_none_or(|cause| cause.matches(error.cause))
    }
}

impl Filter {
    /// The run as a list shows it, if it matches. Its error is the first one that the filter selects.
    pub(super) fn select<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        id: &RunId,
    ) -> Result<Option<Summary>, Fault> {
        let Some(run) = run(rows, id)? else {
            return Ok(None);
        };
        let mut summary = run.summary();
        if !self.matches_summary(&summary) {
            return Ok(None);
        }
        let has_text_in_id = self.has_text(id.as_str());
        let is_found_without_error = self.finds_without_error(&summary);
        let mut errors = errors(&run, self.reader.hides_quotes);
        if self.error.may_match_loss() {
            errors.extend(losses(rows, id, &self.reader)?);
        }
        summary.error = errors.into_iter().find(|error| {
            self.error.matches(error)
                && (has_text_in_id || self.has_text(&error.message))
                && (is_found_without_error || self.finds(&error.message))
        });
        let needs_error = self.error.is_set() || !has_text_in_id || !is_found_without_error;
        Ok((summary.error.is_some() || !needs_error).then_some(summary))
    }

    fn finds_without_error(&self, run: &Summary) -> bool {
        let mut values = run.attributes.values();
        self.finds(run.id.as_str())
            || run
                .order
                .tenant
                .iter()
                .any(|tenant| self.finds(tenant.as_str()))
            || values.any(|value| self.finds(&value.to_string()))
    }

    fn finds(&self, searched: &str) -> bool {
        let search = self.search.as_ref();
        search.is_none_or(|search| searched.to_lowercase().contains(search))
    }

    fn matches_summary(&self, run: &Summary) -> bool {
        let has_attribute =
            |(name, value): &(Name, Attribute)| run.attributes.get(name) == Some(value);
        let parent = run.parent.as_ref().map(|parent| &parent.run);
        self.has_status(run.status)
            && self.has_version(&run.workflow, run.version)
            && (run.has_diverged || !self.has_diverged)
            && (run.has_full_queue || !self.has_full_queue)
            && self.attributes.iter().all(has_attribute)
            && (self.parent.is_none() || self.parent.as_ref() == parent)
            && (self.tenant.is_none() || self.tenant == run.order.tenant)
            && self.started.contains(run.started)
            && (!self.ended.is_set() || run.ended.is_some_and(|at| self.ended.contains(at)))
    }

    pub fn has_status(&self, status: Status) -> bool {
        self.statuses.is_empty() || self.statuses.contains(&status)
    }

    pub(crate) fn has_workflow(&self, workflow: &Name) -> bool {
        self.workflow.as_ref().is_none_or(|own| own == workflow) && self.reader.sees(workflow)
    }

    pub(super) fn has_version(&self, workflow: &Name, version: Version) -> bool {
        self.has_workflow(workflow) && self.version.is_none_or(|own| own == version)
    }

    pub(super) fn has_text(&self, searched: &str) -> bool {
        let text = self.text.as_ref();
        text.is_none_or(|text| searched.to_lowercase().contains(text))
    }
}
