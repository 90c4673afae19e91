//! Retry policies: decide after each failed attempt whether and when a step is retried.
//!
//! The jitter is a hash of run, operation and failure count, so that every replica computes the same
//! delay.

use twox_hash::XxHash3_64;

use crate::{
    ids::{FeatureLevel, OperationNo, RunId},
    levels,
    time::Millis,
};

/// However short `give_up_after` is, a step gets at least this many attempts.
const ATTEMPTS_BEFORE_GIVING_UP_MIN: u32 = 3;

/// How often and how long a step is retried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetryPolicy {
    /// The delay before the second attempt.
    pub initial: Millis,
    /// 200 doubles the delay after each failure.
    pub factor_percent: u32,
    /// The longest delay.
    pub cap: Millis,
    /// `None` allows any number.
    pub max_attempts: Option<u32>,
    /// Counts the time in attempts and in backoff, but not the time in queues or while paused.
    pub give_up_after: Millis,
    pub give_up: GiveUp,
    /// Whether the delays are exactly the computed ones.
    pub without_jitter: bool,
}

/// What happens to a step once its retry policy is exhausted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GiveUp {
    /// The run is paused until a person decides.
    Pause,
    /// The workflow receives the failure.
    Fail,
    /// The run fails, and its completed steps are undone.
    Compensate,
}

/// How far a delay may differ from the one that the policy computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Jitter {
    /// The delay is between 1 ms and the computed one. The first release does this.
    Full,
    /// A constant delay is extended by up to a tenth. A growing one is shortened by up to a half.
    Bounded,
}

impl Jitter {
    pub fn at(level: FeatureLevel) -> Self {
        if level >= levels::BOUNDED_JITTER {
            Self::Bounded
        } else {
            Self::Full
        }
    }
}

/// What a retry delay depends on besides the policy.
#[derive(Debug, Clone, Copy)]
pub struct DelayInputs<'a> {
    pub run: &'a RunId,
    pub operation: OperationNo,
    /// The delay that the called service requested. It replaces the computed one.
    pub requested: Option<Millis>,
    pub jitter: Jitter,
}

/// What follows a failed attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryDecision {
    RetryAfter(Millis),
    /// The policy is exhausted.
    GiveUp(GiveUp),
}

impl Default for RetryPolicy {
    /// 200 ms, doubled up to 60 s. Any number of attempts for 24 hours, then the run is paused.
    fn default() -> Self {
        Self {
            initial: Millis(200),
            factor_percent: 200,
            cap: Millis::from_secs(60),
            max_attempts: None,
            give_up_after: Millis::from_secs(24 * 3600),
            give_up: GiveUp::Pause,
            without_jitter: false,
        }
    }
}

impl RetryPolicy {
    /// Whether it differs from the default in how often or when a step is repeated.
    pub fn decides_on_retries(&self) -> bool {
        let undecided = Self {
            give_up: self.give_up,
            without_jitter: self.without_jitter,
            ..Self::default()
        };
        *self != undecided
    }

    /// Decides whether a step is retried that has failed `failures` times. `spent` is the time in
    /// its attempts and backoffs so far.
    pub fn decide_retry(
        &self,
        failures: u32,
        spent: Millis,
        inputs: DelayInputs<'_>,
    ) -> RetryDecision {
        let attempts_exhausted = self.max_attempts.is_some_and(|max| failures >= max);
        let time_exhausted =
            spent >= self.give_up_after && failures >= ATTEMPTS_BEFORE_GIVING_UP_MIN;
        if attempts_exhausted || time_exhausted {
            return RetryDecision::GiveUp(self.give_up);
        }
        let delay = inputs
            .requested
            .unwrap_or_else(|| self.jittered_delay(failures, inputs));
        RetryDecision::RetryAfter(delay)
    }

    fn base_delay(&self, failures: u32) -> Millis {
        let mut delay = self.initial.0;
        for _ in 1..failures.min(64) {
            delay = delay.saturating_mul(u64::from(self.factor_percent)) / 100;
            if delay >= self.cap.0 {
                break;
            }
        }
        Millis(delay.min(self.cap.0))
    }

    fn jittered_delay(&self, failures: u32, inputs: DelayInputs<'_>) -> Millis {
        let base = self.base_delay(failures).0;
        if base == 0 || self.without_jitter {
            return Millis(base);
        }
        let (min, max) = match inputs.jitter {
            Jitter::Full => (1, base),
            Jitter::Bounded if self.factor_percent == 100 => (base, base.saturating_add(base / 10)),
            Jitter::Bounded => (base.div_ceil(2), base),
        };
        let seed = u64::from(inputs.operation.0) << 32 | u64::from(failures);
        let hash = XxHash3_64::oneshot_with_seed(seed, inputs.run.as_str().as_bytes());
        let choices = max.saturating_sub(min).saturating_add(1);
        Millis(min + hash % choices)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run() -> RunId {
        RunId::from_stored("order-1")
    }

    fn inputs(run: &RunId, jitter: Jitter) -> DelayInputs<'_> {
        DelayInputs {
            run,
            operation: OperationNo(0),
            requested: None,
            jitter,
        }
    }

    #[test]
    fn delays_double_up_to_the_cap() {
        let policy = RetryPolicy::default();
        let delays: Vec<u64> = (1..=10).map(|n| policy.base_delay(n).0).collect();
        assert_eq!(
            delays,
            [200, 400, 800, 1600, 3200, 6400, 12800, 25600, 51200, 60000]
        );
    }

    #[test]
    fn a_constant_delay_is_never_shortened_and_a_growing_one_by_at_most_a_half() {
        let constant = RetryPolicy {
            factor_percent: 100,
            initial: Millis(10_000),
            cap: Millis(10_000),
            ..RetryPolicy::default()
        };
        let delay = |policy: &RetryPolicy, id: u32, jitter| {
            let run = RunId::from_stored(&format!("order-{id}"));
            policy.jittered_delay(8, inputs(&run, jitter)).0
        };
        let growing = RetryPolicy::default();
        for id in 0..1_000 {
            assert!((10_000..=11_000).contains(&delay(&constant, id, Jitter::Bounded)));
            assert!((12_800..=25_600).contains(&delay(&growing, id, Jitter::Bounded)));
            assert!((1..=25_600).contains(&delay(&growing, id, Jitter::Full)));
        }
        assert_ne!(
            delay(&growing, 1, Jitter::Bounded),
            delay(&growing, 2, Jitter::Bounded)
        );
    }

    #[test]
    fn all_releases_compute_the_same_delays() {
        let run = run();
        let delays = |policy: &RetryPolicy, jitter| {
            [1, 2, 3].map(|failures| {
                let inputs = DelayInputs {
                    operation: OperationNo(3),
                    ..inputs(&run, jitter)
                };
                policy.jittered_delay(failures, inputs).0
            })
        };
        let growing = RetryPolicy::default();
        let [first_release, later] = [levels::RELEASE_0_1_0, levels::RELEASE_0_1_1].map(Jitter::at);
        assert_eq!(delays(&growing, first_release), [164, 195, 133]);
        assert_eq!(delays(&growing, later), [138, 296, 556]);
        let constant = RetryPolicy {
            factor_percent: 100,
            initial: Millis(10_000),
            ..growing
        };
        let expected = [10_261, 10_831, 10_348];
        assert_eq!(delays(&constant, later), expected);
    }

    #[test]
    fn a_policy_gives_up_after_its_attempts_or_its_time_but_never_before_three_attempts() {
        let day = Millis::from_secs(24 * 3600);
        let policy = RetryPolicy::default();
        let run = run();
        let decide = |policy: &RetryPolicy, failures, spent| {
            policy.decide_retry(failures, spent, inputs(&run, Jitter::Bounded))
        };
        let is_retried = |decision| matches!(decision, RetryDecision::RetryAfter(_));
        assert!(is_retried(decide(&policy, 2, day)));
        assert_eq!(
            decide(&policy, 3, day),
            RetryDecision::GiveUp(GiveUp::Pause)
        );
        assert!(is_retried(decide(&policy, 1000, Millis(1))));
        let two_attempts = RetryPolicy {
            max_attempts: Some(2),
            ..policy
        };
        assert_eq!(
            decide(&two_attempts, 2, Millis(1)),
            RetryDecision::GiveUp(GiveUp::Pause)
        );
    }

    #[test]
    fn a_requested_delay_replaces_the_delay_of_the_policy() {
        let run = run();
        let inputs = DelayInputs {
            requested: Some(Millis(7777)),
            ..inputs(&run, Jitter::Bounded)
        };
        let decision = RetryPolicy::default().decide_retry(1, Millis(0), inputs);
        assert_eq!(decision, RetryDecision::RetryAfter(Millis(7777)));
    }

    #[test]
    fn no_policy_makes_the_arithmetic_overflow() {
        let policy = RetryPolicy {
            initial: Millis(u64::MAX),
            factor_percent: u32::MAX,
            cap: Millis(u64::MAX),
            ..RetryPolicy::default()
        };
        assert!(policy.base_delay(u32::MAX).0 > 0);
    }
}
