//! Replays the journal of a run with its workflow function, and notices code that does not fit the journal.
//!
//! If the function requests another operation than the journal has under the same key, `WorkflowState::entry_of` notices
//! it at once. If the function does not request a recorded operation at all, the checks in this file notice it after the
//! replay.

use std::sync::Arc;

use holdfast_proto::{
    spans::RunSpan,
    trace::TraceOrigin,
    v1::{self, intent},
};

use super::{Driver, Failure};
use crate::{
    journal::{self, Divergence, OperationKey, RecordedIntent},
    notice,
};

/// What the end of a function is called in a divergence.
const END: &str = "the end of the function";

impl Driver {
    /// Starts a lease, and replays the journal that came with it. A driver that was suspended gets only the new rows.
    pub(super) fn replay(&mut self, drive: v1::Drive) {
        self.state.set_settings(&drive);
        self.fence = drive.fence;
        self.span = RunSpan {
            run: drive.run,
            origin: TraceOrigin::new(drive.generation, &drive.traceparent),
            workflow: drive.workflow,
            version: drive.version,
            started_unix_ms: drive.started_unix_ms,
        };
        self.last_advance = drive.advance;
        self.outbox.start_lease(drive.fence);
        self.running = self.outbox.executing();
        self.started.extend(&self.running);
        self.started.extend(self.outbox.finished());
        self.waiting_grants.clear();
        self.is_interrupted = false;
        let rows = u32::try_from(drive.rows.len()).unwrap_or(u32::MAX);
        // The journal of a run that has folded begins with a later row.
        let next = drive.rows.last().map_or(0, |row| row.seq.saturating_add(1));
        let first_seq = drive
            .entity
            .as_ref()
            .map_or(drive.first_seq, |entity| entity.first_seq);
        self.rows_seen = first_seq.saturating_add(rows).max(next);
        if drive.first_seq == 0 {
            self.state.set_entity(drive.entity);
            self.take_divergence();
        }
        self.state.inner.borrow_mut().journal.add_rows(drive.rows);
        self.last_seen_delivery = drive.delivery;
        self.must_report = true;
        self.is_replaying = true;
        self.poll();
        self.show_recorded();
    }

    /// Shows the function the recorded events. It has to request everything that the journal has.
    pub(super) fn show_recorded(&mut self) {
        while self.is_replaying && !self.waits_for_guest() {
            let next = self.state.inner.borrow_mut().journal.events.pop_front();
            if let Some(batch) = next {
                self.state.add_events(batch);
                self.poll();
            } else {
                self.is_replaying = false;
                self.check_all_matched();
                self.announce_changed_prompt();
            }
        }
    }

    fn announce_changed_prompt(&self) {
        if self.fence != 0
            && self.failure.is_none()
            && self.state.inner.borrow().findings.has_changed_prompt
        {
            notice::warning_once(&format!(
                "workflow {} has another prompt in a replay; its runs keep the answers that they have recorded",
                self.span.workflow
            ));
        }
    }

    /// Checks that the function has requested all recorded operations before it requests new ones or returns.
    pub(super) fn check_all_matched(&mut self) {
        let inner = self.state.inner.borrow();
        if self.failure.is_some() || !inner.journal.is_replaying() {
            return;
        }
        let first_new = inner.new_intents.as_slice().first();
        let got = match (&self.ending, first_new.and_then(journal::describe_intent)) {
            (_, Some(operation)) => operation,
            (Some(intent::Kind::Fold(_)), None) => "a fold".to_owned(),
            (Some(intent::Kind::Fail(failure)), None) if failure.code == "INPUT_TYPE" => {
                format!("{END}, which cannot read its input: {}", failure.message)
            }
            (Some(_), None) => END.to_owned(),
            (None, None) => return,
        };
        let Some((key, expected)) = inner.journal.first_unmatched().map(describe) else {
            return;
        };
        drop(inner);
        self.diverge(Divergence {
            key,
            expected,
            got,
            cause: None,
        });
    }

    /// The run waits until a worker has code that fits its journal.
    pub(super) fn diverge(&mut self, divergence: Divergence) {
        let diverged = v1::Diverged {
            key: Some(divergence.key.into()),
            expected: divergence.expected,
            got: self.state.explain_request(divergence.got),
        };
        self.fail(Failure::Diverged(diverged, divergence.cause));
    }

    /// Replays a whole journal without a lease, and returns why the function does not fit it. Nothing is sent.
    pub(crate) fn find_misfit(mut self, drive: v1::Drive) -> Option<v1::Misfit> {
        let run = drive.run.clone();
        self.replay(drive);
        self.check_nothing_is_left();
        let changed = self.state.inner.borrow_mut().findings.take_changed_value();
        if let Some(changed) = changed.filter(|_| self.failure.is_none()) {
            self.diverge(changed);
        }
        let (diverged, failure) = match self.failure.take()? {
            Failure::Diverged(diverged, None) => (Some(diverged), None),
            Failure::Diverged(diverged, Some(cause)) => {
                (Some(with_explanation(diverged, &cause)), None)
            }
            Failure::Panicked(message) => {
                let code = "PANICKED".to_owned();
                (None, Some(v1::Failure { code, message }))
            }
        };
        Some(v1::Misfit {
            run,
            diverged,
            failure,
            value: 0,
        })
    }

    /// Replays a whole journal that ends with a cancellation. Returns warnings about what the function requests then.
    pub(crate) fn replay_cancelled(mut self, drive: v1::Drive) -> Option<Arc<v1::Advance>> {
        self.replay(drive);
        self.late_warnings()
    }

    /// Checks that the function has requested all recorded operations, and that it has returned if it did so before.
    ///
    /// A drive cannot be this strict, because the next event may still let the function catch up. The code that wrote
    /// the journal needs no further event.
    fn check_nothing_is_left(&mut self) {
        let inner = self.state.inner.borrow();
        if self.failure.is_some() || inner.events.is_cancelled() {
            return;
        }
        let (key, expected) = match (inner.journal.first_unmatched(), &inner.journal.end) {
            (Some(unmatched), _) => describe(unmatched),
            (None, Some(key)) if self.ending.is_none() => (key.clone(), END.to_owned()),
            (None, _) => return,
        };
        let first_new = inner.new_intents.as_slice().first();
        let got = first_new.and_then(journal::describe_intent);
        let got = got.unwrap_or_else(|| "nothing more".to_owned());
        drop(inner);
        self.diverge(Divergence {
            key,
            expected,
            got,
            cause: None,
        });
    }
}

/// Appends a likely cause or an advice to what the code requests.
pub(super) fn with_explanation(diverged: v1::Diverged, why: &str) -> v1::Diverged {
    let got = format!("{}; {why}", diverged.got);
    v1::Diverged { got, ..diverged }
}

fn describe((key, recorded): (&OperationKey, &RecordedIntent)) -> (OperationKey, String) {
    let operation = journal::describe_operation(recorded.kind, &key.name, key.occurrence);
    (key.clone(), operation)
}
