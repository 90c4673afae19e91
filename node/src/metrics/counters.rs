//! Counts attempts, undos, timers and throttles from events.
//!
//! Each event is counted once, by the node that was leader when it was applied, so a sum over the nodes is right.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use metrics::{Counter, Histogram, counter, histogram};
use tokio::sync::watch;

use holdfast_scheduler::{ids::Name, time::Timestamp};

use crate::{
    events::{
        Change, Event, EventPosition, Events, Ring,
        changes::{Ending, PreviousState, Purpose},
    },
    metrics::labels::{MetricHandles, limit_family, name_label},
    partitions::{Partition, Partitions},
    stop::continues_after,
};

/// The ring of events holds far more than arrive in this time.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// Counts events until `stop` is set.
pub(crate) async fn follow(
    partitions: Arc<Partitions>,
    events: Arc<Events>,
    mut stop: watch::Receiver<bool>,
) {
    let counters = EventCounters::default();
    let mut readers: BTreeMap<u32, LeaderEvents> = BTreeMap::new();
    while continues_after(COUNT_INTERVAL, &mut stop).await {
        for partition in partitions.all() {
            let reader = readers.entry(partition.number).or_default();
            reader.read(&partition, &events, |event| counters.count(event));
        }
    }
}

/// Reads the events of the entries that were applied while this node was leader.
#[derive(Debug, Default)]
pub struct LeaderEvents {
    epoch: u64,
    /// The last event that was read, or nothing after another node has become leader.
    position: Option<EventPosition>,
}

impl LeaderEvents {
    fn start_epoch(&mut self, epoch: u64) {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.position = Some(EventPosition::after_entry(epoch));
        }
    }

    /// Passes each new event to `handle`, once. `handle` must be fast, as in `Ring::visit`.
    pub fn read(&mut self, partition: &Partition, events: &Events, handle: impl FnMut(&Event)) {
        if let Some(epoch) = partition.clock.epoch() {
            self.start_epoch(epoch);
        }
        self.read_ring(&events.ring(partition.number), handle);
    }

    fn read_ring(&mut self, ring: &Ring, mut handle: impl FnMut(&Event)) {
        let end = ring.latest();
        while let Some(position) = self.position.filter(|position| *position < end) {
            let mut is_leader = true;
            let read_to = ring.visit(position, |event| {
                is_leader &= !matches!(event.change, Change::LeaderChanged { .. });
                if is_leader {
                    handle(event);
                }
            });
            // If more events have arrived than the ring holds, some are lost.
            self.position = is_leader.then(|| read_to.unwrap_or(end));
        }
    }
}

/// The outcome of an attempt, as the metrics name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Completed,
    Failed,
    Withdrawn,
    Retried,
    Held,
    Returned,
    NotYet,
}

/// The labels of the outcomes, in the order of [`Outcome`].
const OUTCOMES: [&str; 7] = [
    "completed",
    "failed",
    "withdrawn",
    "retried",
    "held",
    "returned",
    "not_yet",
];

impl Outcome {
    pub(super) fn of(state: &str, ending: Option<Ending>) -> Self {
        match (ending, state) {
            (Some(Ending::Done), _) => Self::Completed,
            (Some(Ending::Failed), _) => Self::Failed,
            (Some(Ending::Withdrawn), _) => Self::Withdrawn,
            (None, "backoff") => Self::Retried,
            (None, "polling") => Self::NotYet,
            (None, "held") => Self::Held,
            (None, _) => Self::Returned,
        }
    }
}

struct EventCounters {
    steps: MetricHandles<Name, Arc<StepMetrics>>,
    queue_waits: MetricHandles<Name, Histogram>,
    undos: [Counter; OUTCOMES.len()],
    timer_lateness: Histogram,
}

struct StepMetrics {
    attempts: [Counter; OUTCOMES.len()],
    duration: Histogram,
}

impl StepMetrics {
    fn new(step: String) -> Self {
        Self {
            attempts: OUTCOMES.map(|outcome| {
                counter!("holdfast_step_attempts_total", "step" => step.clone(), "outcome" => outcome)
            }),
            duration: histogram!("holdfast_step_duration_seconds", "step" => step),
        }
    }
}

impl Default for EventCounters {
    fn default() -> Self {
        Self {
            steps: MetricHandles::default(),
            queue_waits: MetricHandles::default(),
            undos: OUTCOMES.map(|outcome| counter!("holdfast_undo_total", "outcome" => outcome)),
            timer_lateness: histogram!("holdfast_timer_lateness_seconds"),
        }
    }
}

impl EventCounters {
    fn count(&self, event: &Event) {
        match &event.change {
            Change::Attempt {
                step,
                queue,
                purpose,
                state,
                previous,
                ending,
                ..
            } => {
                if let Some(leased) = previous.filter(|before| before.state == "leased") {
                    let outcome = Outcome::of(state, *ending);
                    let duration = seconds_between(leased.since, event.at);
                    self.attempt_ended(step, *purpose, outcome, duration);
                }
                if *state == "leased" {
                    self.attempt_started(queue, *previous, event.at);
                }
            }
            Change::TimerFired { due, .. } => {
                let lateness = due.map_or(0.0, |due| seconds_between(due, event.at));
                self.timer_lateness.record(lateness);
            }
            Change::LimitClosed { limit, .. } => {
                counter!("holdfast_limit_throttled_total", "limit" => name_label("limit", limit_family(limit)))
                    .increment(1);
            }
            Change::Status { .. }
            | Change::View { .. }
            | Change::Wait { .. }
            | Change::LeaderChanged { .. }
            | Change::Worker { .. } => {}
        }
    }

    fn attempt_ended(&self, step: &Name, purpose: Purpose, outcome: Outcome, seconds: f64) {
        let step = self.steps.get(step, || {
            Arc::new(StepMetrics::new(name_label("step", step.as_str())))
        });
        step.duration.record(seconds);
        match purpose {
            Purpose::Step => step.attempts[outcome as usize].increment(1),
            Purpose::Undo => self.undos[outcome as usize].increment(1),
        }
    }

    fn attempt_started(&self, queue: &Name, before: Option<PreviousState>, now: Timestamp) {
        // A step that its driver executes immediately has not waited.
        let waiting = before.filter(|before| before.state == "scheduled");
        let waited = waiting.map_or(0.0, |waiting| seconds_between(waiting.since, now));
        let histogram = self.queue_waits.get(queue, || {
            let queue = name_label("queue", queue.as_str());
            histogram!("holdfast_step_queue_wait_seconds", "queue" => queue)
        });
        histogram.record(waited);
    }
}

#[expect(clippy::cast_precision_loss, reason = "a histogram")]
fn seconds_between(from: Timestamp, to: Timestamp) -> f64 {
    to.since(from).0 as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::ids::{NodeId, OperationNo, RunId};
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;
    use crate::events::{RunRef, changes::OVER};

    #[test]
    fn an_attempt_that_has_ended_has_one_outcome() {
        assert_eq!(Outcome::of(OVER, Some(Ending::Done)), Outcome::Completed);
        assert_eq!(Outcome::of(OVER, Some(Ending::Failed)), Outcome::Failed);
        assert_eq!(Outcome::of("backoff", None), Outcome::Retried);
        // The worker was lost, and the step waits for another one.
        assert_eq!(Outcome::of("scheduled", None), Outcome::Returned);
        assert_eq!(OUTCOMES[Outcome::Returned as usize], "returned");
    }

    /// A step that was leased at 1 s, and is done at the time of its entry.
    fn step_done() -> Change {
        Change::Attempt {
            run: RunRef {
                id: RunId::from_stored("order-1"),
                workflow: Name::from_stored("order"),
            },
            operation: OperationNo(0),
            step: Name::from_stored("pay"),
            queue: Name::from_stored("orders"),
            purpose: Purpose::Step,
            attempt: 1,
            state: OVER,
            previous: Some(PreviousState {
                state: "leased",
                since: Timestamp(1_000),
            }),
            ending: Some(Ending::Done),
        }
    }

    #[test]
    fn a_node_counts_only_what_was_applied_while_it_was_leader() {
        let ring = Events::default().ring(1);
        let changes = [
            step_done(), // before this node was leader
            Change::LeaderChanged { node: NodeId(1) },
            step_done(),
            Change::LeaderChanged { node: NodeId(2) },
            step_done(),
        ];
        for (index, change) in (1..).zip(changes) {
            ring.append(index, Timestamp(3_000), [change].into_iter());
        }
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            let mut reader = LeaderEvents::default();
            let counters = EventCounters::default();
            reader.start_epoch(2);
            reader.read_ring(&ring, |event| counters.count(event));
            reader.start_epoch(2); // This node does not know yet that it has lost the leadership.
            reader.read_ring(&ring, |event| counters.count(event));
        });
        let text = recorder.handle().render();
        let count = "holdfast_step_attempts_total{step=\"pay\",outcome=\"completed\"} 1\n";
        assert!(text.contains(count), "{text}");
        let duration = "holdfast_step_duration_seconds_sum{step=\"pay\"} 2\n";
        assert!(text.contains(duration), "{text}");
    }
}
