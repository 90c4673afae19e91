//! Gauges about queues, workers and leases, as the leader of a partition sees them.

#![expect(clippy::cast_precision_loss, reason = "gauges")]

use std::collections::BTreeMap;

use holdfast_proto::v1::QueueInfo;
use holdfast_raft::Freshness;
use holdfast_scheduler::time::Timestamp;
use metrics::gauge;

use super::NamedGauges;
use crate::{
    api::{Api, QueueDetail},
    metrics::labels::gauge_label,
    partitions::{FIRST_PARTITION, Partition},
};

pub(super) async fn update(api: &Api, partition: &Partition, labels: &NamedGauges) {
    let (mut queues, mut leases) = (Vec::new(), LeaseCounts::default());
    let is_leader = partition.is_led_here();
    if is_leader {
        let Ok(reply) = api
            .queues(partition, Freshness::Stale, QueueDetail::Totals)
            .await
        else {
            return; // This node has lost the leadership. The next refresh shows zero.
        };
        (queues, leases) = (reply.queues, LeaseCounts::of(partition));
    }
    update_counts(partition.number, &queues, labels);
    update_ages(partition, &queues, labels);
    let group = || partition.number.to_string();
    gauge!("holdfast_queues_reported", "group" => group()).set(f64::from(u8::from(is_leader)));
    for (kind, count) in [("drive", leases.drives), ("step", leases.steps)] {
        gauge!("holdfast_leases_live", "group" => group(), "kind" => kind).set(count as f64);
    }
    let slots: u64 = queues.iter().map(|queue| queue.slots).sum();
    let free = slots.saturating_sub(leases.steps);
    for (state, count) in [("busy", leases.steps), ("free", free)] {
        gauge!("holdfast_worker_slots", "group" => group(), "state" => state).set(count as f64);
    }
}

/// All gauges of a queue have the same label, because autoscalers add them up.
fn label_of(queue: &QueueInfo) -> String {
    let activity = queue.depth + queue.steps_at_limits + u64::from(queue.workers);
    gauge_label("queue", &queue.name, activity)
}

fn update_counts(group: u32, queues: &[QueueInfo], labels: &NamedGauges) {
    let set = |metric: &'static str, count: fn(&QueueInfo) -> u64| {
        // Very many queues share a label.
        let mut sums: BTreeMap<String, f64> = BTreeMap::new();
        for queue in queues {
            *sums.entry(label_of(queue)).or_default() += count(queue) as f64;
        }
        labels.set((metric, "queue"), group, sums);
    };
    set("holdfast_queue_depth", |queue| queue.depth);
    set("holdfast_queue_local_steps", |queue| queue.local_steps);
    set("holdfast_queue_steps_at_limits", |queue| {
        queue.steps_at_limits
    });
    set("holdfast_queue_places_in_use", QueueInfo::places_in_use);
    set("holdfast_workers_connected", |queue| queue.workers.into());
    // A worker has a session in each partition, and its capacity must count once.
    if group == FIRST_PARTITION.0 {
        set("holdfast_queue_capacity", |queue| queue.capacity);
    }
}

fn update_ages(partition: &Partition, queues: &[QueueInfo], labels: &NamedGauges) {
    let now = partition.clock.now().unwrap_or_default();
    let mut ages: BTreeMap<String, f64> = BTreeMap::new();
    for queue in queues {
        let age = match queue.oldest_ready_unix_ms {
            0 => 0.0,
            since => now.since(Timestamp(since)).0 as f64 / 1000.0,
        };
        let oldest = ages.entry(label_of(queue)).or_default();
        *oldest = oldest.max(age);
    }
    labels.set(
        ("holdfast_oldest_ready_age_seconds", "queue"),
        partition.number,
        ages,
    );
}

/// The number of live leases.
#[derive(Default)]
struct LeaseCounts {
    /// Leases to drive a run.
    drives: u64,
    /// Leases to execute a step, a probe or an undo.
    steps: u64,
}

impl LeaseCounts {
    fn of(partition: &Partition) -> Self {
        let indexes = partition.indexes.read();
        let all: usize = indexes.leases.values().map(BTreeMap::len).sum();
        let places = indexes.places.values();
        let steps: u64 = places.map(|places| u64::from(places.attempts)).sum();
        Self {
            drives: all as u64 - steps,
            steps,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_queue_shows_its_demand_after_hundreds_of_others_have_had_theirs() {
        let (gauges, mut queues) = (NamedGauges::default(), Vec::new());
        for number in 0..300 {
            queues.push(QueueInfo {
                name: format!("q{number}"),
                depth: 7,
                ..QueueInfo::default()
            });
            update_counts(1, &queues, &gauges);
            queues[number].depth = 0;
        }
        let page = gauges.render();
        assert!(page.contains(r#"holdfast_queue_depth{group="1",queue="q299"} 7"#));
        assert!(page.contains(r#"holdfast_queue_places_in_use{group="1",queue="q299"} 0"#));
        assert!(!page.contains("q298"), "the number of series is bounded");
    }
}
