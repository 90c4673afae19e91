//! Reports mistakes of a function, and finds signals that a function in Rust overlooks.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use holdfast_proto::v1::{self, intent, outcome};

use super::WorkflowState;
use crate::notice;

const OVERLOOKED: &str = "an earlier wait has taken it, which the function keeps and does not await; drop that wait, or await it again";

/// A wait that has lost a `select` stays open until it is dropped, and takes what is meant for the next one.
#[derive(Default)]
pub(super) struct KeptWaits {
    /// What each wait takes, such as `signal paid`.
    subjects: BTreeMap<u32, Vec<String>>,
    /// The waits that have got something, and were polled before but not since.
    unpolled: BTreeMap<u32, String>,
    /// Those of them for whose subject the function has waited elsewhere in its present poll.
    overtaken: BTreeSet<u32>,
    reported: BTreeSet<u32>,
}

impl KeptWaits {
    pub(super) fn begin(&mut self, entry: u32, kind: &intent::Kind) {
        let subjects = match kind {
            intent::Kind::Wait(wait) => vec![format!("signal {}", wait.signal)],
            intent::Kind::Receive(receive) => receive
                .names
                .iter()
                .map(|name| format!("request {name}"))
                .collect(),
            _ => return,
        };
        self.subjects.insert(entry, subjects);
    }

    pub(super) fn note_outcome(&mut self, entry: u32, outcome: &outcome::Kind) {
        let subject = match (self.subjects.remove(&entry), outcome) {
            (Some(mut subjects), outcome::Kind::Done(_)) => subjects.pop(),
            (Some(_), outcome::Kind::Request(request)) => Some(format!("request {}", request.name)),
            _ => None,
        };
        self.unpolled
            .extend(subject.map(|subject| (entry, subject)));
    }

    pub(super) fn note_drop(&mut self, entry: u32) {
        self.subjects.remove(&entry);
    }

    pub(super) fn note_poll(&mut self, entry: u32) {
        self.unpolled.remove(&entry);
    }

    pub(super) fn note_waiting(&mut self, entry: u32) {
        let Some(subjects) = self.subjects.get(&entry) else {
            return;
        };
        let earlier = self.unpolled.range(..entry);
        let same = earlier.filter(|(_, subject)| subjects.contains(subject));
        self.overtaken.extend(same.map(|(wait, _)| *wait));
    }
}

impl WorkflowState {
    /// Gives the run a warning, and writes it to the log. The original execution has done so for a replayed part.
    pub(crate) fn warn(&self, left_out: String, reason: String) {
        let mut inner = self.inner.borrow_mut();
        if inner.journal.has_passed() {
            return;
        }
        let run = &self.run;
        notice::rule_broken(run, &format!("run {run}: {left_out}: {reason}"));
        inner.findings.warn(v1::Warning { left_out, reason });
    }

    /// Refuses an option that cannot have its effect. Earlier releases have only warned, so a replay goes on as they did.
    ///
    /// # Panics
    /// The function is past the recorded part of its journal. The node then quarantines the run with this text.
    pub(in crate::cx) fn refuse_option(&self, why: fmt::Arguments<'_>) {
        let has_passed = self.inner.borrow().journal.has_passed();
        assert!(has_passed, "{why}");
    }

    pub(crate) fn fail_tests(&self, why: String) {
        self.inner.borrow_mut().findings.note_mistake(why);
    }

    /// Warns if the function waits for something that an earlier wait holds. Call it when the function waits.
    pub(crate) fn warn_of_kept_waits(&self) {
        let mut subjects = Vec::new();
        {
            let inner = &mut *self.inner.borrow_mut();
            let kept = &mut inner.kept_waits;
            // One that is dropped gives back what it has got.
            kept.unpolled.retain(|wait, _| {
                inner.operations.is_unread_wait(*wait) && !inner.cleanups.contains(*wait)
            });
            for wait in std::mem::take(&mut kept.overtaken) {
                if let Some(subject) = kept.unpolled.get(&wait)
                    && kept.reported.insert(wait)
                {
                    subjects.push(format!("unread {subject}"));
                }
            }
        }
        for subject in subjects {
            self.warn(subject, OVERLOOKED.to_owned());
        }
    }

    /// Only at the end of the function is it certain that it never reads such a wait.
    pub(crate) fn check_kept_waits(&self) {
        let kept = std::mem::take(&mut self.inner.borrow_mut().kept_waits);
        if let Some(subject) = kept
            .reported
            .iter()
            .find_map(|wait| kept.unpolled.get(wait))
        {
            self.fail_tests(format!("unread {subject}: {OVERLOOKED}"));
        }
    }
}
