//! Limits how often a problem is logged that a node notices again and again.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const INTERVAL: Duration = Duration::from_mins(1);

pub struct ProblemLog(Mutex<Option<Instant>>);

impl ProblemLog {
    pub const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Whether to log the problem now. It is logged at most once a minute.
    pub fn is_due(&self) -> bool {
        self.is_due_at(Instant::now())
    }

    fn is_due_at(&self, now: Instant) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| now.duration_since(last) >= INTERVAL);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_that_every_request_notices_is_logged_once_a_minute() {
        let (log, began) = (ProblemLog::new(), Instant::now());
        let is_logged = |second: &u64| log.is_due_at(began + Duration::from_secs(*second));
        let logged: Vec<u64> = (0..150).filter(is_logged).collect();
        assert_eq!(logged, [0, 60, 120]);
    }
}
