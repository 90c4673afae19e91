//! Builds the next Advance of a driver: step results, and everything that the function requests.

use std::sync::Arc;

use holdfast_proto::v1::{self, intent};
use prost::Message;

use super::{Driver, Failure, handed_back, output_of, replay::with_explanation};
use crate::{
    journal::{self, EventBatch, PATCHED},
    notice,
};

/// The number of intents in one Advance. The others go into the next one.
pub(super) const INTENTS_MAX: usize = 128;
/// The size of the intents in one Advance. A single larger intent is sent alone, so that the node can refuse it by
/// name.
const INTENT_BYTES_MAX: usize = 512 * 1024;
/// The size of the results in one Advance. Together with the intents they fit into one command.
const RESULT_BYTES_MAX: usize = 384 * 1024;

impl Driver {
    /// Returns all grants that have not started a step, once the node knows that the function requests nothing any
    /// more. Before that, it would treat such a step as one that may have happened, and pause the run if the step must
    /// not be repeated.
    fn return_grants(&mut self) {
        let is_end_known = self.ending.is_none() || self.is_interrupted;
        if !self.is_over() || !is_end_known {
            return;
        }
        for grant in std::mem::take(&mut self.waiting_grants) {
            self.started.insert(grant.fence);
            self.outbox.add_result(handed_back(&grant));
        }
    }

    /// Creates the next Advance. None: one is in flight, the driver waits for its guest, or there is nothing to report.
    pub(crate) fn next_advance(&mut self) -> Option<Arc<v1::Advance>> {
        if self.is_recovering || !self.outbox.is_answered() {
            return None;
        }
        let results = self.show_news()?;
        if !self.is_over() {
            self.state.start_held();
        }
        // A step that was open at the end of the replay may have moved the function on to something new.
        self.check_all_matched();
        if self.function.is_some() {
            self.state.close_dropped_waits();
        }
        let failure = self.take_failure();
        let mut intents = self.next_intents(failure.is_some());
        let has_more =
            defer_large_commit(&results, &mut intents) || !self.unsent_intents.is_empty();
        self.trace_children(&mut intents);
        self.announce_lost_to_cancel(&intents);
        let unreadable = self.take_unreadable();
        let is_empty =
            results.is_empty() && intents.is_empty() && unreadable.is_empty() && failure.is_none();
        if is_empty && !self.must_report {
            return None;
        }
        self.must_report = has_more;
        self.last_advance = self.last_advance.saturating_add(1);
        let advance = Arc::new(self.advance_with(results, intents, unreadable, failure));
        self.outbox.send(Arc::clone(&advance));
        Some(advance)
    }

    /// Shows the function all deliveries, and then the results that the next Advance carries. Returns these results once
    /// the function has seen them. What arrives in between is left for a later Advance.
    fn show_news(&mut self) -> Option<Vec<v1::StepResult>> {
        if self.shown_results.is_none() {
            self.show_deliveries();
            if self.waits_for_guest() {
                return None;
            }
            self.return_grants();
            let results = self.outbox.next_results(RESULT_BYTES_MAX);
            self.rows_before_advance = self.rows_seen;
            self.show_outputs(&results);
            self.shown_results = Some(results);
        }
        let has_seen = !self.waits_for_guest();
        self.shown_results.take_if(|_| has_seen)
    }

    fn advance_with(
        &self,
        results: Vec<v1::StepResult>,
        intents: Vec<v1::Intent>,
        unreadable: Vec<v1::Unreadable>,
        failure: Option<Failure>,
    ) -> v1::Advance {
        let (diverged, panicked) = Self::report_failure(failure);
        let has_had_effect = self
            .state
            .inner
            .borrow()
            .guest
            .as_ref()
            .is_some_and(|guest| guest.has_had_effect);
        v1::Advance {
            run: self.state.run.clone(),
            fence: self.fence,
            number: self.last_advance,
            delivery: self.last_seen_delivery,
            results,
            free_slots: self.free_slots(),
            diverged,
            panicked,
            has_had_effect,
            protocol: 0, // every worker can replay every journal
            warnings: self.warnings_of(&intents),
            intents,
            unreadable,
            more: self.must_report,
            receives: self.state.replayed_receives(),
            upgrades: self.state.upgrades_at_fold(),
        }
    }

    /// The fields of an Advance that report why the function cannot continue.
    fn report_failure(failure: Option<Failure>) -> (Option<v1::Diverged>, Option<v1::Failure>) {
        match failure {
            Some(Failure::Diverged(diverged, cause)) => {
                let advice = if diverged.expected.starts_with(PATCHED) {
                    "stop the workers with this older code, then resume the run"
                } else {
                    "register this code as a new version"
                };
                let why = cause.as_deref().unwrap_or(advice);
                (Some(with_explanation(diverged, why)), None)
            }
            Some(Failure::Panicked(message)) => {
                let code = "PANICKED".to_owned();
                (None, Some(v1::Failure { code, message }))
            }
            None => (None, None),
        }
    }

    /// The warnings about views, attributes and operations that are left out. Since they follow from the intents, a replay
    /// does not repeat them. Those about what the code changes in the past of the run follow once.
    pub(super) fn warnings_of(&self, intents: &[v1::Intent]) -> Vec<v1::Warning> {
        let lost = self.state.lost_to_cancel(intents).into_iter();
        let lost = lost.map(|left_out| v1::Warning {
            left_out,
            reason: "its function requested it after the run was cancelled or had timed out"
                .to_owned(),
        });
        let left_out = intents.iter().filter_map(journal::warning_of);
        let mut warnings: Vec<v1::Warning> = left_out.chain(lost).collect();
        warnings.extend(self.state.inner.borrow_mut().findings.take_warnings());
        warnings.dedup_by(|one, other| one.left_out == other.left_out);
        warnings
    }

    fn announce_lost_to_cancel(&self, intents: &[v1::Intent]) {
        let (run, lost) = (&self.state.run, self.state.lost_to_cancel(intents));
        if !lost.is_empty() {
            let lost = lost.join(", ");
            let text = format!(
                "run {run} was cancelled or has timed out, so this does not happen any more: {lost}; use an undo or a detached child run"
            );
            notice::rule_broken(run, &text);
        }
    }

    /// Lets a function continue that was suspended when its run was cancelled. Returns warnings about what it requests.
    pub(crate) fn end_cancelled(&mut self, reason: String) -> Option<Arc<v1::Advance>> {
        self.state.add_events(EventBatch {
            outcomes: Vec::new(),
            cancel: Some(reason),
        });
        self.continue_cancelled()
    }

    /// Continues `end_cancelled`, for example after the guest has answered.
    pub(crate) fn continue_cancelled(&mut self) -> Option<Arc<v1::Advance>> {
        self.poll();
        self.late_warnings()
    }

    /// An Advance with nothing but warnings about what the function has requested after its run was cancelled.
    pub(super) fn late_warnings(&mut self) -> Option<Arc<v1::Advance>> {
        let mut advance = self.next_advance()?;
        Arc::make_mut(&mut advance).intents.clear();
        Some(advance).filter(|advance| !advance.warnings.is_empty())
    }

    fn show_deliveries(&mut self) {
        while !self.waits_for_guest()
            && let Some((number, events)) = self.deliveries.pop_front()
        {
            self.last_seen_delivery = number;
            self.must_report = true; // the Advance fixes the place of the delivery in the journal
            self.state.add_events(events);
            self.poll();
        }
    }

    /// Shows the function the outputs of completed steps. It sees a failure only after the node has decided whether to
    /// retry, and the items of a map when the map is over.
    fn show_outputs(&mut self, results: &[v1::StepResult]) {
        let steps = results.iter().filter(|result| !self.is_item(result));
        let outcomes: Vec<v1::Outcome> = steps
            .filter_map(|result| {
                Some(v1::Outcome {
                    entry: result.entry,
                    kind: Some(v1::outcome::Kind::Done(output_of(result)?.clone())),
                })
            })
            .collect();
        if !outcomes.is_empty() && !self.is_interrupted {
            self.state.add_events(EventBatch {
                outcomes,
                cancel: None,
            });
            self.poll();
        }
    }

    /// Takes the failure of the function. A cancelled run ends without its function, so its failure is only announced.
    fn take_failure(&mut self) -> Option<Failure> {
        let failure = self.failure.take()?;
        if !self.state.inner.borrow().events.is_cancelled() {
            return Some(failure);
        }
        let reason = match &failure {
            Failure::Diverged(diverged, _) => &diverged.got,
            Failure::Panicked(text) => text,
        };
        let run = &self.state.run;
        let text = format!("the workflow function of cancelled run {run} has failed: {reason}");
        notice::rule_broken(run, &text);
        self.is_interrupted = true;
        None
    }

    /// Takes the waits whose payload the function cannot read. A function that has returned awaits none any more.
    fn take_unreadable(&self) -> Vec<v1::Unreadable> {
        let unreadable = self.state.take_unreadable();
        if self.is_over() {
            return Vec::new();
        }
        unreadable
    }

    fn next_intents(&mut self, has_failed: bool) -> Vec<v1::Intent> {
        self.state.take_new_intents(&mut self.unsent_intents);
        if self.is_interrupted || has_failed {
            self.unsent_intents.clear(); // the node would refuse them, and the replayed function requests them again
            return Vec::new();
        }
        let room_for_ending = usize::from(self.ending.is_some());
        let count_max = INTENTS_MAX - room_for_ending;
        let room = self.unsent_intents.len().min(count_max) + room_for_ending;
        let mut intents = Vec::with_capacity(room);
        let mut bytes = 0;
        while let Some(next) = self.unsent_intents.front() {
            bytes += next.encoded_len();
            if intents.len() >= count_max || (bytes > INTENT_BYTES_MAX && !intents.is_empty()) {
                return intents;
            }
            intents.extend(self.unsent_intents.pop_front());
        }
        // A fold would drop the results of steps that the function has given up, and end those that this worker
        // executes.
        let has_steps = || self.state.has_open_steps() || !self.running.is_empty();
        let must_wait = self.is_folding() && has_steps();
        if let Some(ending) = self.ending.clone().filter(|_| !must_wait) {
            intents.push(self.ending_intent(ending));
        }
        intents
    }

    /// Makes the spans of new children part of the span of this run.
    fn trace_children(&self, intents: &mut [v1::Intent]) {
        for intent in intents {
            if let Some(intent::Kind::Child(child)) = &mut intent.kind {
                let trace = self.trace_origin().trace(&self.state.run);
                child.traceparent = trace.traceparent(trace.enclosing_span, self.is_traced);
            }
        }
    }

    fn ending_intent(&self, kind: intent::Kind) -> v1::Intent {
        let name = if self.is_folding() { "fold" } else { "end" };
        let inner = self.state.inner.borrow();
        let key = v1::StepKey {
            scope: inner.journal.scope(),
            name: name.to_owned(),
            occurrence: 0,
        };
        let entry = inner.journal.next_entry;
        v1::Intent {
            entry,
            key: Some(key),
            digest: 0,
            kind: Some(kind),
        }
    }
}

/// Leaves a commit for the next Advance if it may not fit into one command with the rest. Returns whether it has done so.
/// A batch is never that large.
fn defer_large_commit(results: &[v1::StepResult], intents: &mut Vec<v1::Intent>) -> bool {
    let Some((
        v1::Intent {
            kind: Some(intent::Kind::Commit(commit)),
            ..
        },
        others,
    )) = intents.split_last()
    else {
        return false;
    };
    let requests = commit.requests.iter().map(Message::encoded_len);
    let bytes: usize = requests
        .chain(others.iter().map(Message::encoded_len))
        .sum();
    let is_alone = results.is_empty() && others.is_empty();
    let result_bytes: usize = results.iter().map(Message::encoded_len).sum();
    !is_alone && bytes + result_bytes > RESULT_BYTES_MAX && intents.pop().is_some()
}
