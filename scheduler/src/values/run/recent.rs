//! `Recent`: the newest changes, reports and answers of a run, by which it recognizes repeats.

use super::{FinishedRun, part};
use crate::{
    bounds,
    ids::{Digest, Fence, Name, RequestId, Token},
    time::Timestamp,
};

/// More changes than a user makes to one run at the same time.
const CHANGES_REMEMBERED_MAX: usize = 8;

part!(Recent(RecentFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecentFields {
    /// The keys of the calls that have changed the run below level `CALLS_IN_OWN_ROWS`.
    pub changes: Vec<RequestId>,
    /// The fences of the reports that were accepted.
    pub reports: Vec<Fence>,
    /// The answers of people.
    pub answers: Vec<Answer>,
}

/// An answer that was given with a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    pub signal: Name,
    /// The name that the caller gave. May be empty.
    pub by: String,
    pub at: Timestamp,
    /// The digest of the payload, to recognize a repeat.
    pub digest: Digest,
    /// The token, if a fold has dropped the wait from the journal. It is deleted together with this answer.
    pub folded_token: Option<Token>,
}

impl Recent {
    /// For a finished run that opens again in the same generation.
    pub fn reopened(run: &FinishedRun) -> Self {
        Self(RecentFields {
            changes: Vec::new(),
            reports: run.reports.clone(),
            answers: run.answers.clone(),
        })
    }

    pub fn into_fields(self) -> RecentFields {
        self.0
    }

    pub fn add_change(&mut self, key: &RequestId) {
        push_bounded(&mut self.0.changes, key.clone(), CHANGES_REMEMBERED_MAX);
    }

    pub fn add_report(&mut self, fence: Fence) {
        debug_assert!(!self.reports.contains(&fence), "a report counts twice");
        push_bounded(&mut self.0.reports, fence, bounds::REPORTS_REMEMBERED_MAX);
    }

    /// Returns the oldest answer if it has to make room.
    pub fn add_answer(&mut self, answer: Answer) -> Option<Answer> {
        push_bounded(&mut self.0.answers, answer, bounds::ANSWERS_SHOWN_MAX)
    }

    pub fn forget_answer(&mut self, answer: &Answer) {
        self.0.answers.retain(|given| given != answer);
    }

    pub fn inherit_answers(&mut self, earlier: &FinishedRun) {
        self.0.answers.clone_from(&earlier.answers);
    }

    /// Lets an answer keep its token beyond a fold. Returns whether the run still has this answer.
    pub fn keep_token(&mut self, given: &Answer, token: Token) -> bool {
        let Some(answer) = self.0.answers.iter_mut().find(|answer| *answer == given) else {
            return false;
        };
        answer.folded_token = Some(token);
        true
    }

    pub fn forget_tokens(&mut self) {
        for answer in &mut self.0.answers {
            answer.folded_token = None;
        }
    }
}

/// Returns the oldest item if the list was full.
fn push_bounded<T>(list: &mut Vec<T>, item: T, max: usize) -> Option<T> {
    let oldest = (list.len() >= max).then(|| list.remove(0));
    list.push(item);
    oldest
}
