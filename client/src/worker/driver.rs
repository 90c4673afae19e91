//! `Driver`: executes the workflow function of one run against its journal, without I/O, threads or clocks.
//!
//! A node sends the journal (`drive`), the driver polls the function until it waits, and sends an Advance with
//! everything that is new. The node answers with grants for steps and with events (`handle_advanced`, `handle_news`),
//! and the function continues.
//!
//! Invariants: one Advance is in flight at a time. The function sees step results only when the Advance that carries
//! them is made, after all earlier deliveries, so that a replay has the same order. At most one attempt starts under
//! each fence. The driver stays until the result of each attempt was sent. What must survive the loss of the driver's
//! thread is in its `Outbox`.
//!
//! A function in another language answers an event later. Until then the driver *waits for its guest*: it only collects
//! grants, deliveries and results, and continues in `handle_turned`.

mod advance;
mod function;
mod grants;
mod outbox;
mod refusal;
mod replay;

use std::{
    collections::{BTreeSet, VecDeque},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
};

use bytes::Bytes;
use holdfast_proto::{
    spans::RunSpan,
    trace::TraceOrigin,
    v1::{self, attempt_outcome, intent},
};
use prost::Message;

pub(crate) use function::WorkflowFuture;
pub(crate) use outbox::Outbox;

use super::messages::LeftSteps;
use crate::{
    cx::{StepBody, WorkflowState},
    error::{self, Fail},
    journal::EventBatch,
    notice,
};
use function::{Polled, WorkflowFunction};

/// What the worker has to do after the driver has handled a message.
#[derive(Default)]
pub(crate) struct Actions {
    /// The Advance to send to the node, and to send again until the node answers.
    pub(crate) advance: Option<Arc<v1::Advance>>,
    /// Steps to start.
    pub(crate) start: Vec<(v1::Grant, StepBody)>,
    pub(crate) next: DriverState,
}

/// What happens to the driver.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DriverState {
    /// The driver keeps its lease.
    #[default]
    Active,
    /// The run waits. The driver is kept, and continues if this worker gets the run again.
    Suspended,
    /// The run is returned to the node, because another worker may succeed.
    Returned,
    /// The run is returned to the node, because this worker shuts down. The results of all steps that it has begun are
    /// recorded.
    Left,
    /// The function was lost with its thread. The whole journal is needed to replay it under the same lease.
    NeedsJournal,
    /// The run is over for this worker.
    Dropped,
}

impl Actions {
    fn change_to(next: DriverState) -> Self {
        Self {
            next,
            ..Self::default()
        }
    }
}

/// Why the workflow function cannot continue.
enum Failure {
    /// The second field says why only an input differs. None: the code has changed.
    Diverged(v1::Diverged, Option<String>),
    Panicked(String),
}

#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact of its own about the run"
)]
pub(crate) struct Driver {
    state: Rc<WorkflowState>,
    /// None: the function has returned, or cannot continue.
    function: Option<WorkflowFunction>,
    /// The intent that ends the run, once the function has returned.
    ending: Option<intent::Kind>,
    span: RunSpan,
    /// Whether the worker exports spans.
    pub(crate) is_traced: bool,
    fence: u64,
    /// The number of the last Advance.
    last_advance: u32,
    /// The number of the last delivery that the function has seen.
    last_seen_delivery: u32,
    /// The number of journal rows that the function has seen.
    rows_seen: u32,
    /// The size of all that the function has got and requested, which it may still have in memory.
    journal_bytes: usize,
    /// The same when the last Advance was made.
    rows_before_advance: u32,
    /// Whether the function is still getting the events of the journal.
    is_replaying: bool,
    /// The results for the next Advance, once the function has got their outputs.
    shown_results: Option<Vec<v1::StepResult>>,
    /// Deliveries that the function has not seen yet, by number.
    deliveries: VecDeque<(u32, EventBatch)>,
    unsent_intents: VecDeque<v1::Intent>,
    outbox: Outbox,
    /// Fences of all attempts that were started.
    started: BTreeSet<u64>,
    /// Fences of attempts that have no result yet.
    running: BTreeSet<u64>,
    /// Grants of steps that the function has not requested yet.
    waiting_grants: Vec<v1::Grant>,
    refusals: u32,
    failure: Option<Failure>,
    /// The run was paused, cancelled or ended, so that the node takes results but no intents.
    is_interrupted: bool,
    /// The next Advance is sent even if it is empty.
    must_report: bool,
    /// The driver replaces one that was lost with its thread, until the function has been replayed.
    is_recovering: bool,
    left_steps: LeftSteps,
    /// The free slots of the worker, which all of its runs share. Below 0 if it has more steps than slots.
    free_slots: Arc<AtomicI64>,
    /// Whether steps that were granted have been left.
    has_left_steps: bool,
}

impl Driver {
    pub(crate) fn new(state: Rc<WorkflowState>, future: WorkflowFuture) -> Self {
        Self {
            state,
            function: Some(WorkflowFunction::new(future)),
            ending: None,
            span: RunSpan::default(),
            is_traced: false,
            fence: 0,
            last_advance: 0,
            last_seen_delivery: 0,
            rows_seen: 0,
            journal_bytes: 0,
            rows_before_advance: 0,
            is_replaying: false,
            shown_results: None,
            deliveries: VecDeque::new(),
            unsent_intents: VecDeque::new(),
            outbox: Outbox::default(),
            started: BTreeSet::new(),
            running: BTreeSet::new(),
            waiting_grants: Vec::new(),
            refusals: 0,
            failure: None,
            is_interrupted: false,
            must_report: false,
            is_recovering: false,
            left_steps: LeftSteps::None,
            free_slots: Arc::default(),
            has_left_steps: false,
        }
    }

    /// Creates a driver without a function, for a run whose driver was lost with its thread. `blocked_thread` explains
    /// that this run itself blocked the thread, and is reported to the node.
    pub(crate) fn recovering(run: String, outbox: Outbox, blocked_thread: Option<String>) -> Self {
        let no_steps = |_: &str, _: Bytes| None;
        let state = WorkflowState::new(run, String::new(), Box::new(no_steps));
        Self {
            function: None,
            fence: outbox.fence(),
            outbox,
            failure: blocked_thread.map(Failure::Panicked),
            is_recovering: true,
            ..Self::new(Rc::new(state), Box::pin(std::future::pending()))
        }
    }

    /// Takes over what a recovering driver has to report. Call it before `drive`.
    pub(crate) fn take_over(&mut self, recovering: Self) {
        self.outbox = recovering.outbox;
        if let Some(failure) = recovering.failure {
            self.fail(failure);
        }
    }

    /// Whether the whole journal is needed. The answer to an Advance in flight comes first, because it may change the
    /// journal.
    pub(crate) fn needs_journal(&self) -> bool {
        self.is_recovering && self.outbox.is_answered()
    }

    pub(crate) fn outbox(&self) -> Outbox {
        self.outbox.clone()
    }

    /// Starts none of these steps any more. If one is granted, the run is returned once its running steps are over.
    pub(crate) fn leave(&mut self, steps: LeftSteps) {
        self.left_steps = self.left_steps.max(steps);
    }

    /// Gives the driver the number of free slots of its worker, which each Advance states.
    pub(crate) fn share_slots(&mut self, free_slots: &Arc<AtomicI64>) {
        self.free_slots = Arc::clone(free_slots);
    }

    /// The number of steps that this worker can start now.
    fn free_slots(&self) -> u32 {
        if self.left_steps != LeftSteps::None {
            return 0;
        }
        u32::try_from(self.free_slots.load(Ordering::Relaxed)).unwrap_or(0)
    }

    /// Notes that an attempt is being executed, so that no other thread starts it again.
    pub(crate) fn mark_executing(&self, fence: u64) {
        self.outbox.mark_executing(fence);
    }

    /// Whether this worker executes steps of the run.
    pub(crate) fn is_executing(&self) -> bool {
        self.outbox.is_executing()
    }

    pub(crate) fn fence(&self) -> u64 {
        self.fence
    }

    /// The number of the last delivery that has arrived.
    fn last_delivery(&self) -> u32 {
        self.deliveries
            .back()
            .map_or(self.last_seen_delivery, |(number, _)| *number)
    }

    pub(crate) fn span(&self) -> &RunSpan {
        &self.span
    }

    /// The status of a run that its function has ended. None: the function has not returned, or the run was cancelled
    /// before.
    pub(crate) fn final_status(&self) -> Option<&'static str> {
        let goes_on = self.is_folding() || self.state.has_handlers();
        let ending = self.ending.as_ref().filter(|_| !goes_on)?;
        let mut unseen = self.deliveries.iter();
        let is_cancelled = self.state.inner.borrow().events.is_cancelled()
            || unseen.any(|(_, events)| events.cancel.is_some());
        (!is_cancelled).then_some(match ending {
            intent::Kind::Complete(_) => "completed",
            _ => "failed",
        })
    }

    /// The number of journal rows that the function has seen. A drive whose rows begin there continues it.
    pub(crate) fn rows_seen(&self) -> u32 {
        self.rows_seen
    }

    pub(crate) fn journal_bytes(&self) -> u64 {
        self.journal_bytes as u64
    }

    /// Of the attempts and child runs that begin now.
    pub(crate) fn trace_origin(&self) -> TraceOrigin {
        let of_run = self.span.origin;
        self.state.origin_in_handler(of_run).unwrap_or(of_run)
    }

    pub(crate) fn has_recorded_results(&self) -> bool {
        self.outbox.has_recorded_results()
    }

    /// The Advance that the node has not answered. It has to be sent again unchanged.
    pub(crate) fn unanswered(&self) -> Option<v1::Advance> {
        self.outbox.unanswered()
    }

    /// Starts or continues the run under a new lease.
    pub(crate) fn drive(&mut self, mut drive: v1::Drive) -> Actions {
        let grants = std::mem::take(&mut drive.grants);
        self.journal_bytes += drive.encoded_len();
        self.replay(drive);
        self.continue_with(grants)
    }

    /// Whether a guest is executing the function, and has not said yet what it requests.
    pub(crate) fn waits_for_guest(&self) -> bool {
        self.function.is_some() && self.state.waits_for_guest()
    }

    /// Continues after the guest has answered.
    pub(crate) fn handle_turned(&mut self) -> Actions {
        if !self.waits_for_guest() {
            return Actions::default(); // the answer is for an earlier function of the run
        }
        self.poll();
        self.show_recorded();
        self.continue_with(Vec::new())
    }

    /// Drops the function. The next driver of the run replays it.
    fn fail(&mut self, failure: Failure) {
        self.state.announce_hidden_cause();
        (self.function, self.ending) = (None, None);
        self.failure = Some(failure);
        self.must_report = true;
    }

    /// Adds the result of a step. It is sent with the next Advance, together with what the function requests next.
    pub(crate) fn add_result(&mut self, result: v1::StepResult) {
        self.running.remove(&result.fence);
        self.outbox.add_result(result);
    }

    /// Handles events and grants that a node sends between two Advances.
    pub(crate) fn handle_news(&mut self, news: v1::News) -> Actions {
        if news.fence != self.fence || self.is_recovering {
            return Actions::default(); // a recovering driver gets them with the journal
        }
        self.add_deliveries(news.deliveries);
        self.continue_with(news.grants)
    }

    /// Adds deliveries in the order of their numbers. If one is missing, its message was lost, and those behind it are
    /// ignored: the next Advance names the last one that has arrived, and the node answers with all later ones.
    fn add_deliveries(&mut self, rows: Vec<v1::JournalRow>) {
        for row in rows {
            let expected = self.last_delivery().saturating_add(1);
            if row.delivery < expected {
                continue; // a repetition
            }
            if row.delivery > expected {
                self.must_report = true;
                return;
            }
            self.journal_bytes += row.encoded_len();
            self.rows_seen = self.rows_seen.max(row.seq.saturating_add(1));
            let events = EventBatch::new(row.outcomes, row.items, row.cancel);
            self.deliveries.push_back((row.delivery, events));
        }
    }

    /// Handles the answer to the Advance in flight.
    pub(crate) fn handle_advanced(&mut self, answer: v1::Advanced) -> Actions {
        if answer.fence != self.fence {
            return Actions::default();
        }
        let Some(sent) = self.outbox.take_answered(answer.number) else {
            return Actions::default();
        };
        match answer.outcome() {
            v1::AdvanceOutcome::Unknown => return self.resend(Arc::unwrap_or_clone(sent)),
            v1::AdvanceOutcome::StaleFence => return Actions::change_to(DriverState::Dropped),
            // The run cannot become final before the results of its steps were sent, and only its driver can send them.
            v1::AdvanceOutcome::Finished if self.has_unsent_work() && !self.is_recovering => {
                self.is_interrupted = true;
            }
            v1::AdvanceOutcome::Finished => return Actions::change_to(DriverState::Dropped),
            v1::AdvanceOutcome::Interrupted => self.is_interrupted = true,
            v1::AdvanceOutcome::Refused | v1::AdvanceOutcome::Unspecified => {
                return self.handle_refusal(Arc::unwrap_or_clone(sent), &answer);
            }
            v1::AdvanceOutcome::Suspended => {
                self.count_rows(&sent, 0);
                return Actions::change_to(if self.is_recovering {
                    DriverState::Dropped
                } else {
                    DriverState::Suspended
                });
            }
            v1::AdvanceOutcome::Deliveries => self.must_report = true,
            v1::AdvanceOutcome::GoesOn => {}
        }
        if self.is_recovering {
            return Actions::change_to(DriverState::NeedsJournal);
        }
        self.refusals = 0;
        self.count_rows(&sent, answer.deliveries.len());
        self.add_deliveries(answer.deliveries);
        self.continue_with(answer.grants)
    }

    fn resend(&self, advance: v1::Advance) -> Actions {
        let free_slots = self.free_slots();
        let advance = Arc::new(v1::Advance {
            free_slots,
            ..advance
        });
        self.outbox.resend(Arc::clone(&advance));
        Actions {
            advance: Some(advance),
            ..Actions::default()
        }
    }

    fn has_unsent_work(&self) -> bool {
        !(self.running.is_empty() && self.waiting_grants.is_empty()) || self.outbox.has_results()
    }

    /// Whether the function requests nothing any more.
    fn is_over(&self) -> bool {
        (self.function.is_none() && !self.is_folding()) || self.is_interrupted
    }

    /// Whether the function begins again. The steps that it has given up have to end before.
    fn is_folding(&self) -> bool {
        matches!(self.ending, Some(intent::Kind::Fold(_)))
    }

    /// Counts the journal rows up to the answer to an Advance: the deliveries that it had not seen, and a row of its
    /// own if it had results or intents.
    fn count_rows(&mut self, sent: &v1::Advance, deliveries: usize) {
        self.journal_bytes += sent.encoded_len();
        let mut results = sent.results.iter();
        let has_output = results.any(|result| output_of(result).is_some() && !self.is_item(result));
        let has_ending = sent
            .intents
            .last()
            .is_some_and(|intent| is_ending(intent.kind.as_ref()));
        let intents = sent.intents.len() - usize::from(has_ending && deliveries > 0);
        let own_row = u32::from(intents > 0 || has_output);
        let deliveries = u32::try_from(deliveries).unwrap_or(u32::MAX);
        let rows = self.rows_before_advance.saturating_add(deliveries);
        self.rows_seen = self.rows_seen.max(rows.saturating_add(own_row));
    }

    fn continue_with(&mut self, grants: Vec<v1::Grant>) -> Actions {
        let start = self.start_steps(grants);
        let advance = self.next_advance();
        let is_busy = advance.is_some() || self.has_unsent_work() || self.waits_for_guest();
        let is_idle = !is_busy && self.outbox.is_answered();
        let next = if self.has_left_steps && is_idle {
            DriverState::Left
        } else {
            DriverState::Active
        };
        Actions {
            advance,
            start,
            next,
        }
    }

    /// Polls the function until it waits.
    fn poll(&mut self) {
        if self.failure.is_some() {
            return;
        }
        let Some(function) = &mut self.function else {
            return;
        };
        let polled = function.poll(&self.state);
        self.state.withdraw_dropped(); // before a fold drops what the function still has
        match polled {
            Polled::Waiting => self.state.warn_of_kept_waits(),
            Polled::Folds(folded) => {
                self.state.keep_held_steps();
                self.function = None;
                self.state.close_waits();
                self.ending = Some(intent::Kind::Fold(folded));
            }
            Polled::Returned(result) => {
                if result.is_err() {
                    self.state.announce_hidden_cause();
                }
                self.function = None;
                self.state.check_kept_waits();
                self.state.close_receives();
                let commit = self.state.take_commit();
                self.ending = Some(commit.map_or_else(|| ending_of(result), intent::Kind::Commit));
            }
            Polled::IgnoresCancel => {
                let run = &self.state.run;
                let text = format!(
                    "the workflow function of run {run} ignores that the run was cancelled, so the run ends without it"
                );
                notice::rule_broken(run, &text);
                self.function = None;
                self.is_interrupted = true;
                self.must_report = true;
            }
            Polled::Broken(why) => self.fail(Failure::Panicked(why)),
        }
        self.state.report_unread_fields();
        self.take_divergence();
    }

    fn take_divergence(&mut self) {
        let divergence = self.state.inner.borrow_mut().findings.take_divergence();
        if let Some(divergence) = divergence {
            self.diverge(divergence);
        }
    }
}

fn ending_of(result: Result<Bytes, Fail>) -> intent::Kind {
    match result {
        Ok(output) => intent::Kind::Complete(output),
        Err(mut fail) => {
            error::cut(&mut fail.code);
            error::cut(&mut fail.message);
            intent::Kind::Fail(v1::Failure {
                code: fail.code,
                message: fail.message,
            })
        }
    }
}

fn is_ending(kind: Option<&intent::Kind>) -> bool {
    matches!(
        kind,
        Some(
            intent::Kind::Fold(_)
                | intent::Kind::Commit(_)
                | intent::Kind::Complete(_)
                | intent::Kind::Fail(_)
        )
    )
}

/// The output of a step that has completed.
fn output_of(result: &v1::StepResult) -> Option<&Bytes> {
    match result.outcome.as_ref()?.kind.as_ref()? {
        attempt_outcome::Kind::Done(output) => Some(output),
        _ => None,
    }
}

fn result_of(grant: &v1::Grant, kind: attempt_outcome::Kind) -> v1::StepResult {
    v1::StepResult {
        entry: grant.entry,
        fence: grant.fence,
        outcome: Some(v1::AttemptOutcome {
            kind: Some(kind),
            traceback: String::new(),
            read_key: false,
        }),
    }
}

/// The result of a step that was not started.
fn handed_back(grant: &v1::Grant) -> v1::StepResult {
    result_of(grant, attempt_outcome::Kind::Stopped(v1::Empty {}))
}

#[cfg(test)]
mod tests;
