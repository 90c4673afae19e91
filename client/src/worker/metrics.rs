//! Metrics of a worker, for the recorder that the program has installed for the `metrics` crate.
//!
//! Without a recorder they cost nothing.
//!
//! Invariant: no label contains a run id, an input or an output.

use std::{collections::HashMap, sync::Arc, time::Duration};

use ::metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use foldhash::fast::RandomState;
use holdfast_proto::v1::attempt_outcome::Kind;
use parking_lot::Mutex;

/// The name of an outcome in metrics and traces.
pub(crate) fn outcome_name(kind: &Kind) -> &'static str {
    match kind {
        Kind::Done(_) => "done",
        Kind::Retryable(attempt) if attempt.not_yet => "not_yet",
        Kind::Retryable(_) => "retryable",
        Kind::Terminal(_) => "terminal",
        Kind::Throttled(_) => "throttled",
        Kind::Panicked(_) => "panicked",
        Kind::Stopped(_) => "stopped",
        Kind::Absent(_) => "absent",
        Kind::Unsure(_) => "unsure",
    }
}

pub(crate) struct AttemptMetrics {
    by_step: Mutex<HashMap<Arc<str>, StepMetrics, RandomState>>,
    running: Gauge,
}

struct StepMetrics {
    duration: Histogram,
    by_outcome: HashMap<&'static str, Counter, RandomState>,
}

impl Default for AttemptMetrics {
    fn default() -> Self {
        Self {
            by_step: Mutex::default(),
            running: gauge!("holdfast_worker_attempts_running"),
        }
    }
}

impl AttemptMetrics {
    pub(crate) fn started(&self) {
        self.running.increment(1.0);
    }

    pub(crate) fn ended(&self, step: &Arc<str>, duration: Duration, kind: &Kind) {
        self.running.decrement(1.0);
        let mut by_step = self.by_step.lock();
        let metrics = by_step
            .entry(Arc::clone(step))
            .or_insert_with(|| StepMetrics {
                duration: histogram!("holdfast_worker_attempt_duration_seconds", "step" => step.to_string()),
                by_outcome: HashMap::default(),
            });
        metrics.duration.record(duration.as_secs_f64());
        let outcome = outcome_name(kind);
        let attempts = metrics.by_outcome.entry(outcome).or_insert_with(
            || counter!("holdfast_worker_attempts_total", "step" => step.to_string(), "outcome" => outcome),
        );
        attempts.increment(1);
    }
}

pub(crate) struct RunMetrics {
    driven: Gauge,
    suspended: Gauge,
}

impl Default for RunMetrics {
    fn default() -> Self {
        Self {
            driven: gauge!("holdfast_worker_runs_driven"),
            suspended: gauge!("holdfast_worker_cached_functions"),
        }
    }
}

impl RunMetrics {
    #[expect(
        clippy::cast_precision_loss,
        reason = "these numbers are far below 2^52"
    )]
    pub(crate) fn set(&self, driven: usize, suspended: usize) {
        self.driven.set(driven as f64);
        self.suspended.set(suspended as f64);
    }
}
