//! Counts the runs of a partition that start and end, their requests, and the batches that their steps emit.

use std::sync::OnceLock;

use metrics::{Counter, Histogram};

use holdfast_scheduler::{effect::EndedRun, ids::Name, reply::Status};

use crate::metrics::labels::{MetricHandles, name_label};

#[derive(Default)]
pub struct RunMetrics {
    started: MetricHandles<Name, Counter>,
    ended: MetricHandles<(Name, Status), EndedRuns>,
    requests: MetricHandles<&'static str, Counter>,
    batches: OnceLock<Batches>,
}

struct Batches {
    count: Counter,
    bytes: Counter,
}

/// The runs of a workflow that have ended with the same status.
#[derive(Clone)]
struct EndedRuns {
    count: Counter,
    duration: Histogram,
    journal_entries: Histogram,
}

impl EndedRuns {
    fn new(workflow: &Name, status: Status) -> Self {
        let workflow = name_label("workflow", workflow.as_str());
        let outcome = format!("{status:?}").to_lowercase();
        Self {
            count: metrics::counter!("holdfast_runs_finished_total", "workflow" => workflow.clone(), "outcome" => outcome),
            duration: metrics::histogram!("holdfast_run_duration_seconds", "workflow" => workflow),
            journal_entries: metrics::histogram!("holdfast_journal_entries"),
        }
    }
}

impl RunMetrics {
    /// Counts a run that did not exist before.
    pub fn count_started(&self, workflow: &Name) {
        let started = self.started.get(workflow, || {
            let workflow = name_label("workflow", workflow.as_str());
            metrics::counter!("holdfast_runs_started_total", "workflow" => workflow)
        });
        started.increment(1);
    }

    /// Counts a call that has sent a request.
    pub fn count_request(&self, outcome: &'static str) {
        let counter = || metrics::counter!("holdfast_run_requests_total", "outcome" => outcome);
        self.requests.get(&outcome, counter).increment(1);
    }

    pub fn count_batch(&self, bytes: usize) {
        let batches = self.batches.get_or_init(|| Batches {
            count: metrics::counter!("holdfast_stream_batches_total"),
            bytes: metrics::counter!("holdfast_stream_bytes_total"),
        });
        batches.count.increment(1);
        batches.bytes.increment(bytes as u64);
    }

    #[expect(clippy::cast_precision_loss, reason = "a histogram")]
    pub fn count_ended(&self, status: Status, run: &EndedRun) {
        let key = (run.workflow.clone(), status);
        let ended = self
            .ended
            .get(&key, || EndedRuns::new(&run.workflow, status));
        ended.count.increment(1);
        ended.duration.record(run.duration.0 as f64 / 1000.0);
        ended.journal_entries.record(f64::from(run.journal_rows));
    }
}
