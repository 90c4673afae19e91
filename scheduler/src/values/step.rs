//! Steps and their attempts: `Scheduled → Leased → done`, or `→ Backoff → Scheduled` after a failure.
//!
//! A step's body, its probe and its undo are all executed by such attempts. At most one lease is
//! live per step, and each lease has a larger fence than the one before.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    bounds,
    effect::Needs,
    entry::{AttemptOutcome, StepSpec},
    ids::{FeatureLevel, Fence, LimitName, Name, OperationNo, Seq, SessionId, Ticket},
    levels,
    time::{Millis, Timestamp},
    values::retry_policy::{DelayInputs, RetryDecision, RetryPolicy},
    values::{
        limit_waiter::{Arrival, UndoLimits},
        named_key::NamedKey,
        outgoing::OutgoingKey,
        run::KeySource,
    },
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptState {
    /// Waits for a place at its limits. `QueuePlace` has the order of their queues.
    WaitingForLimit { since: Timestamp, ticket: Ticket },
    /// Waits for a worker.
    Scheduled { since: Timestamp },
    /// A worker executes it.
    Leased(StepLease),
    /// The last attempt failed, and the next one is made at `until`.
    Backoff { until: Timestamp, since: Timestamp },
    /// A person has to decide. The run is paused.
    Held,
    /// It is a request to another run, which has no outcome yet.
    Sent(OutgoingKey),
}

impl AttemptState {
    /// When this state began. `None` for `Held`, which stores no time.
    pub fn since(&self) -> Option<Timestamp> {
        match self {
            Self::WaitingForLimit { since, .. }
            | Self::Scheduled { since }
            | Self::Backoff { since, .. } => Some(*since),
            Self::Leased(lease) => Some(lease.since),
            Self::Sent(key) => Some(key.due),
            Self::Held => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepLease {
    pub session: SessionId,
    pub fence: Fence,
    pub since: Timestamp,
}

/// All attempts at a step, a probe or an undo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempts {
    pub state: AttemptState,
    /// Leases granted so far.
    pub count: u32,
    /// Failures that count against the retry policy.
    pub failures: u32,
    /// The time in attempts and backoffs, which `RetryPolicy::give_up_after` limits.
    pub spent: Millis,
    pub last_error: String,
    /// When the first error occurred, whether a person has requested a retry since or not. `None` below level `RETRYING_INDEX`.
    pub failing_since: Option<Timestamp>,
    /// The newest progress that an attempt recorded.
    pub progress: Option<Bytes>,
    /// The newest value that an attempt saved.
    pub saved: Option<SavedValue>,
    /// The last lease, if it was lost and there was no other since.
    pub lost: Option<LostLease>,
    /// The numbers of the rows that have the newest failed attempts, the oldest first (`Key::FailedAttempt`).
    pub failure_rows: Vec<u32>,
}

/// A lease that has ended without a report. Its worker may only have been silent for a while, so a late report counts
/// until the next attempt begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostLease {
    pub fence: Fence,
    /// What the attempt executed.
    pub phase: Phase,
    /// Whether the loss counts as a failed attempt.
    pub is_failure: bool,
}

/// A value that an attempt has saved for later ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedValue {
    pub value: Bytes,
    /// The fence of the attempt that saved it.
    pub fence: Fence,
    /// As in `SaveValue`.
    pub number: u32,
}

impl Attempts {
    pub fn new(state: AttemptState) -> Self {
        Self {
            state,
            count: 0,
            failures: 0,
            spent: Millis(0),
            last_error: String::new(),
            failing_since: None,
            progress: None,
            saved: None,
            lost: None,
            failure_rows: Vec::new(),
        }
    }

    /// The live lease, if there is one.
    pub fn lease(&self) -> Option<&StepLease> {
        match &self.state {
            AttemptState::Leased(lease) => Some(lease),
            AttemptState::WaitingForLimit { .. }
            | AttemptState::Scheduled { .. }
            | AttemptState::Backoff { .. }
            | AttemptState::Sent(_)
            | AttemptState::Held => None,
        }
    }

    /// When the next attempt has joined the queues of its limits, if it is still in them.
    fn arrival(&self, called: Option<Arrival>) -> Option<Arrival> {
        match self.state {
            AttemptState::WaitingForLimit { since, ticket } => Some(Arrival { since, ticket }),
            AttemptState::Scheduled { .. } => called,
            AttemptState::Leased(_)
            | AttemptState::Backoff { .. }
            | AttemptState::Held
            | AttemptState::Sent(_) => None,
        }
    }

    /// The row of the request that this attempt is.
    pub fn sent(&self) -> Option<OutgoingKey> {
        let AttemptState::Sent(key) = self.state else {
            return None;
        };
        Some(key)
    }

    pub fn send(&mut self, key: OutgoingKey) {
        debug_assert!(self.lease().is_none(), "a worker executes a request");
        self.count = self.count.saturating_add(1);
        self.state = AttemptState::Sent(key);
    }

    /// Whether a lease is live and has this fence.
    pub fn is_leased_under(&self, fence: Fence) -> bool {
        self.lease().is_some_and(|lease| lease.fence == fence)
    }

    /// Whether a person has to decide about the next attempt.
    pub fn is_held(&self) -> bool {
        self.state == AttemptState::Held
    }

    /// When the next attempt is made after a failure.
    pub fn retry_at(&self) -> Option<Timestamp> {
        match &self.state {
            AttemptState::Backoff { until, .. } => Some(*until),
            AttemptState::WaitingForLimit { .. }
            | AttemptState::Scheduled { .. }
            | AttemptState::Leased(_)
            | AttemptState::Sent(_)
            | AttemptState::Held => None,
        }
    }

    pub fn grant_lease(&mut self, session: SessionId, fence: Fence, now: Timestamp) {
        debug_assert!(self.lease().is_none(), "a step gets a second lease");
        debug_assert!(
            self.lost.is_none_or(|lost| lost.fence < fence),
            "an attempt gets an old fence"
        );
        debug_assert!(
            !self.is_held(),
            "an attempt begins although a person has to decide"
        );
        self.count = self.count.saturating_add(1);
        self.lost = None;
        self.state = AttemptState::Leased(StepLease {
            session,
            fence,
            since: now,
        });
    }

    /// Remembers that the live lease ends without a report.
    pub fn lose_lease(&mut self, phase: Phase, is_failure: bool) {
        self.lost = self.lease().map(|lease| LostLease {
            fence: lease.fence,
            phase,
            is_failure,
        });
    }

    /// Whether the last lease had this fence, and was lost.
    pub fn has_lost(&self, fence: Fence) -> bool {
        self.lost.is_some_and(|lost| lost.fence == fence)
    }

    /// Waits for a worker from now on.
    pub fn schedule(&mut self, now: Timestamp) {
        self.count_time_spent(now);
        self.state = AttemptState::Scheduled { since: now };
    }

    /// Waits for a place at the step's limits from now on.
    pub fn wait_for_limit(&mut self, ticket: Ticket, now: Timestamp) {
        self.count_time_spent(now);
        self.state = AttemptState::WaitingForLimit { since: now, ticket };
    }

    /// Counts a failed attempt. The policy decides whether the step is retried or held.
    pub fn record_failure(
        &mut self,
        policy: &RetryPolicy,
        delay: DelayInputs<'_>,
        error: &str,
        now: Timestamp,
    ) -> RetryDecision {
        self.count_time_spent(now);
        self.failures = self.failures.saturating_add(1);
        self.set_error(error);
        let decision = policy.decide_retry(self.failures, self.spent, delay);
        self.state = match decision {
            RetryDecision::RetryAfter(delay) => AttemptState::Backoff {
                until: now.after(delay),
                since: now,
            },
            RetryDecision::GiveUp(_) => AttemptState::Held,
        };
        decision
    }

    /// Waits for the next attempt of a step whose condition is not met yet. It has got an answer, so its earlier failures
    /// do not count any more.
    pub fn poll_again(&mut self, after: Millis, now: Timestamp) {
        self.reset_retries();
        self.last_error.clear();
        self.state = AttemptState::Backoff {
            until: now.after(after),
            since: now,
        };
    }

    /// Whether the next attempt is awaited although nothing has failed.
    pub fn is_polling(&self) -> bool {
        self.retry_at().is_some() && self.failures == 0 && self.last_error.is_empty()
    }

    /// Leaves the decision about the next attempt to a person.
    pub fn hold(&mut self, error: &str, now: Timestamp) {
        self.count_time_spent(now);
        self.set_error(error);
        self.state = AttemptState::Held;
    }

    /// Replaces the saved value. A repeat that arrives after a newer value changes nothing.
    pub fn save(&mut self, new: SavedValue) {
        let newest = self.saved.as_ref().map(|saved| (saved.fence, saved.number));
        if newest < Some((new.fence, new.number)) {
            self.saved = Some(new);
        }
    }

    pub fn saved_value(&self) -> Option<&Bytes> {
        self.saved.as_ref().map(|saved| &saved.value)
    }

    pub fn set_error(&mut self, error: &str) {
        self.last_error = truncated(error);
    }

    /// A person requested a retry, so the policy starts from the beginning.
    pub fn reset_retries(&mut self) {
        self.failures = 0;
        self.spent = Millis(0);
    }

    /// Adds the time in the current state, which the caller is about to leave.
    fn count_time_spent(&mut self, now: Timestamp) {
        let since = match &self.state {
            AttemptState::Leased(lease) => lease.since,
            AttemptState::Backoff { since, .. } => *since,
            AttemptState::WaitingForLimit { .. }
            | AttemptState::Scheduled { .. }
            | AttemptState::Sent(_)
            | AttemptState::Held => return,
        };
        self.spent = Millis(self.spent.0.saturating_add(now.since(since).0));
    }
}

/// Cuts a text to `ERROR_TEXT_BYTES_MAX` at the end of a character.
pub fn truncated(text: &str) -> String {
    truncated_to(text, bounds::ERROR_TEXT_BYTES_MAX)
}

pub fn truncated_to(text: &str, bytes_max: usize) -> String {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text[..end].to_owned()
}

/// What the next attempt at a step executes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Body,
    /// The probe finds out whether the body happened.
    Probe,
}

/// An open step of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The name under which workers register the step.
    pub step: Name,
    /// `None` executes the step on the worker that drives the run.
    pub queue: Option<Name>,
    /// The journal row of the operation, which contains the input.
    pub input_seq: Seq,
    pub retry: RetryPolicy,
    /// The most time that one attempt may take.
    pub timeout: Option<Millis>,
    /// The longest time between two heartbeats.
    pub heartbeat: Option<Millis>,
    /// Each attempt needs a place at all of them.
    pub limits: Vec<LimitName>,
    pub certainty: Certainty,
    /// The step that undoes this one.
    pub undo: Option<Name>,
    pub phase: Phase,
    /// Whether the step holds a place at its limits.
    pub admitted: bool,
    /// Its turn at each of its limits, while it waits for them. Empty below level `TENANTS`.
    pub turns: Vec<u64>,
    /// Set if it is scheduled, but still in the queues of its limits (`commands::limits::limit_calls`).
    pub called: Option<Arrival>,
    /// How often it has found room as the first of its pool, but a closed limit.
    pub missed_calls: u32,
    /// The workflow does not need the result any more. The step is open until its attempt has
    /// ended, and there is no other.
    pub withdrawn: bool,
    pub attempts: Attempts,
    pub key: Option<NamedKey>,
    /// As in `StepSpec`.
    pub inherited_key: Option<Arc<KeySource>>,
}

/// What happens to a step that may have begun when its lease was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Certainty {
    /// Retried with the same idempotency key and a larger fence.
    AtLeastOnce,
    /// Not retried. The run is paused until a person decides, unless the retry policy lets the step fail.
    AtMostOnce,
    /// This probe finds out whether the step happened.
    Reconcile(Name),
}

/// What to do with a step whose lease was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AfterLostLease {
    Retry,
    /// The step may have happened and must not be repeated. A person has to decide, unless its policy lets it fail.
    PauseRun,
    /// Find out whether the step happened.
    Probe,
}

impl Step {
    /// A step that waits for its first attempt.
    pub fn new(spec: &StepSpec, input_seq: Seq, now: Timestamp) -> Self {
        let mut limits = spec.limits.clone();
        limits.sort();
        limits.dedup();
        Self {
            step: spec.step.clone(),
            queue: spec.queue.clone(),
            input_seq,
            retry: spec.retry.clone(),
            timeout: spec.timeout,
            heartbeat: spec.heartbeat,
            limits,
            certainty: spec.certainty.clone(),
            undo: spec.undo.clone(),
            phase: Phase::Body,
            admitted: false,
            turns: Vec::new(),
            called: None,
            missed_calls: 0,
            withdrawn: false,
            attempts: Attempts::new(AttemptState::Scheduled { since: now }),
            key: None,
            inherited_key: spec.inherited_key.clone(),
        }
    }

    /// Whether only the run's driver can execute the next attempt.
    pub fn is_local(&self) -> bool {
        self.queue.is_none() && self.phase == Phase::Body && self.attempts.sent().is_none()
    }

    /// Since when the next attempt waits for a worker, if it does.
    pub fn scheduled_since(&self) -> Option<Timestamp> {
        let AttemptState::Scheduled { since } = self.attempts.state else {
            return None;
        };
        Some(since)
    }

    /// `None` if the step is not in the queues of its limits.
    pub fn arrival(&self) -> Option<Arrival> {
        self.attempts.arrival(self.called)
    }

    pub fn is_called(&self) -> bool {
        self.called.is_some() && self.scheduled_since().is_some()
    }

    /// Whether it is admitted or called by its limits, and waits for a worker.
    pub fn has_unused_place(&self) -> bool {
        (self.admitted || self.called.is_some()) && self.scheduled_since().is_some()
    }

    pub fn begin_call(&mut self, now: Timestamp) {
        self.called = self.arrival();
        self.attempts.state = AttemptState::Scheduled { since: now };
    }

    pub fn end_call(&mut self) {
        if let Some(Arrival { since, ticket }) = self.called.take() {
            self.attempts.state = AttemptState::WaitingForLimit { since, ticket };
        }
    }

    pub fn leave_queues(&mut self) {
        self.turns = Vec::new();
        self.called = None;
        self.missed_calls = 0;
    }

    pub fn after_lost_lease(&self) -> AfterLostLease {
        match (self.phase, &self.certainty) {
            (Phase::Probe, _) | (Phase::Body, Certainty::AtLeastOnce) => AfterLostLease::Retry,
            (Phase::Body, Certainty::AtMostOnce) => AfterLostLease::PauseRun,
            (Phase::Body, Certainty::Reconcile(_)) => AfterLostLease::Probe,
        }
    }

    /// The registered name of what the next attempt executes: the step, or its probe.
    pub fn handler_name(&self) -> &Name {
        match (self.phase, &self.certainty) {
            (Phase::Probe, Certainty::Reconcile(probe)) => probe,
            (Phase::Probe | Phase::Body, _) => &self.step,
        }
    }

    /// When the attempt that a worker executes reaches its timeout. From then on, it is overdue.
    pub fn times_out_at(&self) -> Option<Timestamp> {
        Some(self.attempts.lease()?.since.after(self.timeout?))
    }

    /// Whether the next attempt needs a place at the step's limits.
    pub fn is_limited(&self, level: FeatureLevel) -> bool {
        let needs_place = self.phase == Phase::Body || level >= levels::PROBES_AFTER_FAILURES;
        needs_place && !self.limits.is_empty()
    }

    /// Lets the probe run next if the last attempt has failed, because an error may only mean that a response was lost.
    /// Call it when the wait for the retry ends, so that people see the step and its error until then.
    pub fn probe_after_failure(&mut self) {
        let is_retry = self.attempts.retry_at().is_some() && !self.attempts.is_polling();
        let has_probe = matches!(self.certainty, Certainty::Reconcile(_));
        if has_probe && (is_retry || self.attempts.is_held()) {
            self.phase = Phase::Probe;
        }
    }
}

/// The undo of a step that was leased at least once. It runs if the run fails or is cancelled, or if
/// the workflow requests it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "it can have any of these together"
)]
pub struct PendingUndo {
    /// The number of the step that it undoes.
    pub operation: OperationNo,
    /// The name of that step.
    pub step: Name,
    /// The name under which workers register the undo.
    pub undo: Name,
    pub queue: Name,
    /// The journal row that contains the step's input.
    pub input_seq: Seq,
    /// The journal row that contains the step's output, once it has one.
    pub output_seq: Option<Seq>,
    /// The step has lost a race, or the workflow completed without waiting for it. It is undone
    /// although the run completes.
    pub withdrawn: bool,
    /// The workflow has requested the undo. It runs although the run goes on.
    pub requested: bool,
    /// `None` until the undo begins.
    pub attempts: Option<Attempts>,
    /// The value that the step had saved, if it ended without an output. With it, the undo finds
    /// what the step has left elsewhere.
    pub saved_by_step: Option<Bytes>,
    /// That of the step, like the next field.
    pub key: Option<NamedKey>,
    pub inherited_key: Option<Arc<KeySource>>,
    /// Whether the step has failed without a clear answer, and that is not reported yet.
    pub is_unclear: bool,
    /// Whether the step and its undo are requests to another run.
    pub is_request: bool,
    /// `None` if its step has no limits, or has begun below level `UNDOS_PASS_LIMITS`.
    pub limits: Option<Box<UndoLimits>>,
}

impl PendingUndo {
    pub fn limit_names(&self) -> &[LimitName] {
        self.limits.as_ref().map_or(&[], |limits| &limits.names)
    }

    /// Whether it holds a place at its limits.
    pub fn is_admitted(&self) -> bool {
        self.limits.as_ref().is_some_and(|limits| limits.admitted)
    }

    pub fn is_called(&self) -> bool {
        self.limits
            .as_ref()
            .is_some_and(|limits| limits.called.is_some())
    }

    /// Whether its limits, if it has any, let it wait for a worker.
    pub fn has_had_turn(&self) -> bool {
        self.limits.is_none() || self.is_admitted() || self.is_called()
    }

    /// `None` if the undo is not in the queues of its limits.
    pub fn arrival(&self) -> Option<Arrival> {
        let called = self.limits.as_ref()?.called;
        self.attempts.as_ref()?.arrival(called)
    }

    /// Which sessions can execute it.
    pub fn needs(&self) -> Needs {
        Needs::Step {
            queue: self.queue.clone(),
            step: self.undo.clone(),
        }
    }
}

/// The delay after an attempt that has found its condition not met yet. `None` for other outcomes.
pub fn poll_delay(outcome: &AttemptOutcome, level: FeatureLevel) -> Option<Millis> {
    let AttemptOutcome::Retryable { after, not_yet, .. } = outcome else {
        return None;
    };
    (*not_yet && level >= levels::NOT_YET_IS_NO_FAILURE)
        .then(|| after.unwrap_or(Millis::from_secs(1)))
}

/// The code and the message that the workflow sees for a failed attempt.
pub fn failure_of(outcome: &AttemptOutcome) -> (String, String) {
    match outcome {
        AttemptOutcome::Terminal { code, message } => (code.clone(), truncated(message)),
        AttemptOutcome::Panicked(message) => ("PANICKED".to_owned(), truncated(message)),
        AttemptOutcome::Retryable { message, .. } | AttemptOutcome::Throttled { message, .. } => {
            ("GAVE_UP".to_owned(), truncated(message))
        }
        AttemptOutcome::Unsure(message) => ("UNSURE".to_owned(), truncated(message)),
        AttemptOutcome::Done(_) | AttemptOutcome::Stopped | AttemptOutcome::Absent => (
            "INTERNAL".to_owned(),
            format!("an outcome that is no failure: {}", outcome.name()),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ids::RunId, values::retry_policy::Jitter};

    fn leased_at_100_ms() -> Attempts {
        let mut attempts = Attempts::new(AttemptState::Scheduled {
            since: Timestamp(0),
        });
        attempts.grant_lease(SessionId(1), Fence::from_wire(7), Timestamp(100));
        attempts
    }

    #[test]
    fn only_the_time_in_attempts_and_backoffs_counts_toward_giving_up() {
        let mut attempts = leased_at_100_ms();
        let delay = DelayInputs {
            run: &RunId::from_stored("r"),
            operation: OperationNo(0),
            requested: Some(Millis(50)),
            jitter: Jitter::Bounded,
        };
        let decision =
            attempts.record_failure(&RetryPolicy::default(), delay, "503", Timestamp(400));
        assert_eq!(decision, RetryDecision::RetryAfter(Millis(50)));
        assert_eq!(attempts.spent, Millis(300));
        attempts.schedule(Timestamp(450));
        assert_eq!(attempts.spent, Millis(350));
        attempts.grant_lease(SessionId(1), Fence::from_wire(8), Timestamp(9_000));
        attempts.hold("stop", Timestamp(9_010));
        assert_eq!(attempts.spent, Millis(360));
    }

    #[test]
    fn a_fence_is_valid_only_while_its_lease_is_live() {
        let mut attempts = leased_at_100_ms();
        assert!(attempts.is_leased_under(Fence::from_wire(7)));
        assert!(!attempts.is_leased_under(Fence::from_wire(6)));
        attempts.hold("gone", Timestamp(200));
        assert!(!attempts.is_leased_under(Fence::from_wire(7)));
    }

    #[test]
    fn a_late_repeat_does_not_replace_a_newer_value() {
        let mut attempts = leased_at_100_ms();
        let mut save = |value: &'static str, fence, number| {
            attempts.save(SavedValue {
                value: Bytes::from_static(value.as_bytes()),
                fence: Fence::from_wire(fence),
                number,
            });
            attempts.saved_value().cloned()
        };
        assert_eq!(save("a", 7, 1), Some("a".into()));
        assert_eq!(save("b", 7, 2), Some("b".into()));
        assert_eq!(save("a", 7, 1), Some("b".into()));
        assert_eq!(save("c", 8, 1), Some("c".into()), "a new attempt");
    }

    #[test]
    fn a_long_error_text_is_cut_at_the_end_of_a_character() {
        let text = "ä".repeat(bounds::ERROR_TEXT_BYTES_MAX);
        assert!(truncated(&text).len() <= bounds::ERROR_TEXT_BYTES_MAX);
    }
}
