//! `Retry`: how often and how long a step is retried, and what happens afterwards.

use std::time::Duration;

use holdfast_proto::v1;
use twox_hash::XxHash3_64;

use super::WorkflowState;
use crate::time::millis;

/// The age limit of a policy that only the number of attempts ends.
const NEVER_MS: u64 = u64::MAX / 2;

/// When a failed step is retried, and when to give up.
///
/// By default the first delay is 200 ms, each further delay is twice as long, and none is longer than 60 s. After 24 h
/// the step gives up, and the run pauses.
///
/// Delays vary, so that runs which fail together are not retried together. [`Retry::fixed`] waits at least as long as
/// stated, and up to 10 % longer. [`Retry::exponential`] waits between half and all of the delay.
/// [`Retry::without_jitter`] turns this off.
///
/// If the policy limits the number of attempts, the 24 h do not apply: `Retry::fixed(a_day).max_attempts(7)` tries for
/// a week. With [`Retry::give_up_after`] both limits apply.
///
/// ```
/// use std::time::Duration;
/// use holdfast::{GiveUp, Retry};
/// let patient = Retry::exponential(Duration::from_secs(1)).cap(Duration::from_secs(300));
/// let strict = Retry::fixed(Duration::from_secs(5)).max_attempts(3).then(GiveUp::Fail);
/// # drop((patient, strict));
/// ```
#[derive(Debug, Clone, Default)]
pub struct Retry(v1::RetryPolicy);

/// What happens when a step has exhausted its retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum GiveUp {
    /// The run pauses until a person acts, so that no work is lost. This is the default.
    Pause,
    /// The workflow function gets [`StepFailed`](crate::StepFailed).
    Fail,
    /// The run fails, and its completed steps are undone.
    Compensate,
}

impl Retry {
    /// Waits this long before the second attempt, and then twice as long each time, up to a minute or to this time if
    /// it is longer. [`cap`](Retry::cap) changes that limit.
    pub fn exponential(initial: Duration) -> Self {
        Self(v1::RetryPolicy {
            initial_ms: millis(initial).max(1),
            ..Default::default()
        })
    }

    /// Waits this long before each further attempt.
    pub fn fixed(every: Duration) -> Self {
        let initial_ms = millis(every).max(1);
        Self(v1::RetryPolicy {
            initial_ms,
            factor_percent: 100,
            cap_ms: initial_ms,
            ..Default::default()
        })
    }

    /// Does not retry: after the first failure the workflow function gets [`StepFailed`](crate::StepFailed).
    pub fn never() -> Self {
        Self(v1::RetryPolicy {
            never: true,
            ..Default::default()
        })
        .then(GiveUp::Fail)
    }

    /// Makes each delay this many times as long as the one before it, instead of twice as long. A factor below 1 counts
    /// as 1. Delays grow only up to the [`cap`](Retry::cap), so set that too if the first delay is long or fixed.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast saturates"
    )]
    pub fn factor(mut self, factor: f64) -> Self {
        self.0.factor_percent = ((factor * 100.0).round() as u32).max(100);
        self
    }

    /// Waits exactly as long as the policy says. Runs that fail together are then retried together.
    #[must_use]
    pub fn without_jitter(mut self) -> Self {
        self.0.without_jitter = true;
        self
    }

    /// Limits the delay between two attempts.
    #[must_use]
    pub fn cap(mut self, d: Duration) -> Self {
        self.0.cap_ms = millis(d).max(1);
        self
    }

    /// Limits the number of attempts. 0 stands for no limit.
    #[must_use]
    pub fn max_attempts(mut self, n: u32) -> Self {
        self.0.max_attempts = n;
        self
    }

    /// Limits the time since the first attempt. The time in which the run is paused, or the step waits for a limit or a
    /// worker, does not count.
    #[must_use]
    pub fn give_up_after(mut self, elapsed: Duration) -> Self {
        self.0.give_up_after_ms = millis(elapsed).max(1);
        self
    }

    /// Chooses what happens when the retries are exhausted.
    #[must_use]
    pub fn then(mut self, give_up: GiveUp) -> Self {
        self.0.give_up = match give_up {
            GiveUp::Pause => v1::GiveUp::Pause,
            GiveUp::Fail => v1::GiveUp::Fail,
            GiveUp::Compensate => v1::GiveUp::Compensate,
        }
        .into();
        self
    }

    /// The delay after a child run has failed this often, `elapsed_ms` after its first failure. `None` if the policy is
    /// exhausted. Nodes compute the delays of steps by the same rules.
    ///
    /// The result must not change, so that a replay requests the same timer.
    pub(super) fn delay_ms(&self, failures: u32, elapsed_ms: u64, child: &str) -> Option<u64> {
        let policy = self.clone().into_policy();
        let or = |value: u64, default: u64| if value == 0 { default } else { value };
        let has_no_attempts = policy.never || (1..=failures).contains(&policy.max_attempts);
        if has_no_attempts
            || (elapsed_ms >= or(policy.give_up_after_ms, 86_400_000) && failures >= 3)
        {
            return None;
        }
        let (first, percent) = (
            or(policy.initial_ms, 200),
            or(policy.factor_percent.into(), 200),
        );
        let cap = or(policy.cap_ms, first.max(60_000));
        let grow = |delay: u64, _| (delay.saturating_mul(percent) / 100).min(cap);
        let delay = (1..failures.min(64)).fold(first.min(cap), grow);
        let random = XxHash3_64::oneshot_with_seed(failures.into(), child.as_bytes());
        Some(match percent {
            _ if policy.without_jitter => delay,
            100 => delay.saturating_add(random % (delay / 10 + 1)),
            _ => delay - random % (delay / 2 + 1),
        })
    }

    /// Whether the policy says that something else than a failure follows the last attempt.
    pub(super) fn pauses_or_compensates(&self) -> bool {
        matches!(self.0.give_up(), v1::GiveUp::Pause | v1::GiveUp::Compensate)
    }

    /// Refuses attempts and times that are added to `Retry::never()`.
    pub(super) fn verify(&self, state: &WorkflowState) {
        let policy = self.0;
        let has_times =
            policy.factor_percent > 0 || policy.cap_ms > 0 || policy.give_up_after_ms > 0;
        if policy.never && (policy.max_attempts > 1 || has_times) {
            state.refuse_option(format_args!(
                "Retry::never() makes one attempt, so it takes no attempts and no times; begin with Retry::default() to retry"
            ));
        }
    }

    pub(super) fn into_policy(self) -> v1::RetryPolicy {
        let mut policy = self.0;
        if policy.max_attempts > 0 && policy.give_up_after_ms == 0 {
            policy.give_up_after_ms = NEVER_MS;
        }
        policy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fixed_delay_does_not_grow_and_has_no_lower_limit() {
        let hourly = Retry::fixed(Duration::from_secs(3_600)).into_policy();
        assert_eq!(hourly.factor_percent, 100, "nodes never shorten it then");
        assert_eq!((hourly.initial_ms, hourly.cap_ms), (3_600_000, 3_600_000));
    }

    #[test]
    fn the_delays_between_the_attempts_of_a_child_follow_the_policy() {
        let delays =
            |policy: Retry| [1, 2, 3, 4].map(|failures| policy.delay_ms(failures, 0, "a~b"));
        let tripled = Retry::exponential(Duration::from_secs(10)).factor(3.0);
        let exact = tripled.clone().without_jitter().max_attempts(4);
        assert_eq!(
            delays(exact),
            [Some(10_000), Some(30_000), Some(60_000), None]
        );
        let varied = tripled.delay_ms(2, 0, "a~b").unwrap();
        assert!((15_000..30_000).contains(&varied), "{varied}");
        assert_eq!(delays(Retry::never()), [None; 4]);
        assert_eq!(Retry::default().delay_ms(3, 86_400_000, "a~b"), None);
    }

    #[test]
    fn the_default_time_limit_does_not_apply_to_a_policy_with_a_number_of_attempts() {
        let day = Duration::from_secs(86_400);
        let week = Retry::fixed(day).max_attempts(7);
        assert_eq!(week.clone().into_policy().give_up_after_ms, NEVER_MS);
        let both = week.give_up_after(day).into_policy();
        assert_eq!(both.give_up_after_ms, 86_400_000);
        let neither = Retry::fixed(day).into_policy();
        assert_eq!(neither.give_up_after_ms, 0, "the node's default applies");
    }
}
