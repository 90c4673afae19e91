//! Gauges about queues, workers and leases, as the leader of a partition sees them.

#![expect(clippy::cast_precision_loss, reason = "gauges")]

use std::collections::BTreeMap;

use holdfast_proto::v1::QueueInfo;
use holdfast_raft::Freshness;
use holdfast_scheduler::time::Timestamp;
use metrics::gauge;

use super::KnownLabels;
use crate::{
    api::{Api, QueueDetail},
    labels::name_label,
    partitions::{FIRST_PARTITION, Partition},
};

pub(super) async fn update(api: &Api, partition: &Partition, labels: &KnownLabels) {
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

fn update_counts(group: u32, queues: &[QueueInfo], labels: &KnownLabels) {
    let set = |metric: &'static str, count: fn(&QueueInfo) -> u64| {
        // Very many queues share a label.
        let mut sums: BTreeMap<String, f64> = BTreeMap::new();
        for queue in queues {
            *sums.entry(name_label("queue", &queue.name)).or_default() += count(queue) as f64;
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

fn update_ages(partition: &Partition, queues: &[QueueInfo], labels: &KnownLabels) {
    let now = partition.clock.now().unwrap_or_default();
    let mut ages: BTreeMap<String, f64> = BTreeMap::new();
    for queue in queues {
        let age = match queue.oldest_ready_unix_ms {
            0 => 0.0,
            since => now.since(Timestamp(since)).0 as f64 / 1000.0,
        };
        let oldest = ages.entry(name_label("queue", &queue.name)).or_default();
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
