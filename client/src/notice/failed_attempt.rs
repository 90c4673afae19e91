//! `FailedAttempt`: announces a failed attempt at a step, unless there are too many of them.

use std::{fmt, time::Duration};

use holdfast_proto::v1::attempt_outcome::Kind;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{has_subscriber, print, warning};
use crate::cx::StepBody;

/// The failed attempts that are announced in each period. During an outage, a worker may have thousands of them.
const FAILURES_MAX: u32 = 100;
const FAILURES_PERIOD: Duration = Duration::from_secs(10);

static FAILURES: Mutex<FailureCount> = Mutex::new(FailureCount {
    since: None,
    number: 0,
});

/// A failed attempt. It is announced when it is dropped. Until then, a node can say whether and when there is another
/// one.
pub(crate) struct FailedAttempt {
    run: String,
    step: String,
    /// For an item of a map: its position, from 0.
    item: Option<u32>,
    attempt: u32,
    error: String,
    /// What happens next, as far as it is known.
    next: String,
}

impl FailedAttempt {
    /// `None` if the attempt has not failed, or if there are too many failures to announce each.
    pub(crate) fn new(run: &str, body: &StepBody, attempt: u32, outcome: &Kind) -> Option<Self> {
        let (error, next) = failure_of(outcome)?;
        let is_announced = FAILURES.lock().is_next_announced();
        is_announced.then(|| Self {
            run: run.to_owned(),
            step: body.step.to_string(),
            item: body.item,
            attempt,
            error,
            next,
        })
    }

    /// Announces the attempt with what the node says about the next one. An empty text says nothing.
    pub(crate) fn announce(mut self, next: String) {
        if !next.is_empty() {
            self.next = next;
        }
    }
}

/// Announces why a step fails, if its error does not say it. This counts as another failed attempt.
pub(crate) fn cause_of_failure(text: &str) {
    let is_announced = FAILURES.lock().is_next_announced();
    if is_announced {
        warning(text);
    }
}

impl fmt::Display for FailedAttempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (run, step, attempt) = (&self.run, &self.step, self.attempt);
        let item = self.item.map(|item| format!(" for item {item}"));
        let item = item.unwrap_or_default();
        let failed = format!("step {step}{item} of run {run} failed, attempt {attempt}");
        write!(f, "{}; {}", with_error(&failed, &self.error), self.next)
    }
}

impl Drop for FailedAttempt {
    fn drop(&mut self) {
        if has_subscriber() {
            let (run, step, item) = (&self.run, &self.step, self.item);
            let (attempt, error, next) = (self.attempt, &self.error, &self.next);
            tracing::warn!(run, step, item, attempt, error, next, "step failed");
        } else {
            print(format_args!("{self}"));
        }
    }
}

fn with_error(text: &str, error: &str) -> String {
    if error.trim().is_empty() {
        text.to_owned()
    } else {
        format!("{text}: {error}")
    }
}

/// Counts the failed attempts of a period.
struct FailureCount {
    since: Option<Instant>,
    number: u32,
}

impl FailureCount {
    /// Counts a failed attempt. Returns whether to announce it. If not, one notice says so for the rest of the period.
    fn is_next_announced(&mut self) -> bool {
        let is_over = |since: Instant| since.elapsed() >= FAILURES_PERIOD;
        if self.since.is_none_or(is_over) {
            self.since = Some(Instant::now());
            self.number = 0;
        }
        self.number = self.number.saturating_add(1);
        if self.number == FAILURES_MAX + 1 {
            warning(
                "many steps fail, so for a few seconds no more failures are listed here; see `holdfast step list --retrying`",
            );
        }
        self.number <= FAILURES_MAX
    }
}

/// The error of a failed attempt, and what happens next. The node applies the retry policy, so it is not known here
/// whether there is another attempt.
fn failure_of(outcome: &Kind) -> Option<(String, String)> {
    let by_policy =
        || "retrying if its policy allows it; `holdfast run explain` shows when".to_owned();
    Some(match outcome {
        Kind::Retryable(attempt) if attempt.not_yet => return None,
        Kind::Retryable(error) if error.after_ms > 0 => {
            let after = Duration::from_millis(error.after_ms);
            let next = format!("retrying in {after:?} if its policy allows it");
            (error.message.clone(), next)
        }
        Kind::Retryable(error) => (error.message.clone(), by_policy()),
        Kind::Panicked(panic) => (with_error("panicked", &panic.message), by_policy()),
        Kind::Terminal(error) => {
            let text = format!("[{}] {}", error.code, error.message);
            (text, "not retrying".to_owned())
        }
        Kind::Unsure(doubt) => {
            let next = "the run is paused until a person decides".to_owned();
            (doubt.message.clone(), next)
        }
        Kind::Done(_) | Kind::Throttled(_) | Kind::Stopped(_) | Kind::Absent(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use holdfast_proto::v1;

    use super::*;
    use crate::notice::tests::events_of;

    #[test]
    fn a_failed_attempt_is_announced_with_its_error_unless_that_is_empty_and_with_the_next_try() {
        let line_of = |item: Option<u32>, error: &str| {
            let mut line = String::new();
            let events = events_of(|| {
                let failed = FailedAttempt {
                    run: "order-7".to_owned(),
                    step: "charge".to_owned(),
                    item,
                    attempt: 2,
                    error: error.to_owned(),
                    next: "next try in 12 s".to_owned(),
                };
                line = failed.to_string();
            });
            assert!(events[0].contains("next try in 12 s"), "{}", events[0]);
            line
        };
        let failed = "step charge of run order-7 failed, attempt 2";
        assert_eq!(line_of(None, ""), format!("{failed}; next try in 12 s"));
        let with_colon = format!("{failed}: fields: ;; next try in 12 s");
        assert_eq!(line_of(None, "fields: ;"), with_colon);
        let of_item = line_of(Some(999), "503");
        assert!(
            of_item.starts_with("step charge for item 999 of run order-7 failed"),
            "{of_item}"
        );
    }

    #[test]
    fn a_failed_attempt_is_announced_without_a_promise_that_its_retry_policy_may_break() {
        let retryable = |after_ms| {
            let message = "connection refused".to_owned();
            failure_of(&Kind::Retryable(v1::Retryable {
                message,
                after_ms,
                not_yet: false,
            }))
            .unwrap()
        };
        let (error, next) = retryable(30_000);
        assert_eq!(error, "connection refused");
        assert_eq!(next, "retrying in 30s if its policy allows it");
        let (_, next) = retryable(0);
        assert!(next.ends_with("`holdfast run explain` shows when"));
        assert_eq!(failure_of(&Kind::Done("1".into())), None);
        assert_eq!(failure_of(&Kind::Stopped(v1::Empty {})), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_does_not_fill_the_log_with_failed_attempts() {
        let mut failures = FailureCount {
            since: None,
            number: 0,
        };
        let mut announced = 0;
        let events = events_of(|| {
            let attempts = (0..5_000).filter(|_| failures.is_next_announced());
            announced = attempts.count();
        });
        assert_eq!((announced, events.len()), (100, 1));
        assert!(events[0].contains("step list --retrying"), "{}", events[0]);
        tokio::time::advance(FAILURES_PERIOD).await;
        assert!(failures.is_next_announced());
    }
}
