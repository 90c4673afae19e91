//! Gauges about schedules that start no runs, and about workflows whose runs all fail or have losses.

use std::collections::BTreeMap;

use holdfast_raft::Freshness;
use holdfast_scheduler::{
    rows::{Fault, ReadRows},
    schedules,
    time::Timestamp,
    views,
};

use super::NamedGauges;
use crate::{
    machine::SnapshotRows, metrics::labels::gauge_label, partitions::Partition,
    time::schedule_times::Overdue,
};

/// Only the schedules that have been overdue for the longest time get a series.
const OVERDUE_SERIES_MAX: usize = 1_000;

/// The values by label. Of names that share a label, the worst one counts, and their losses add up.
#[derive(Default)]
struct Values {
    overdue_secs: BTreeMap<String, f64>,
    failures: BTreeMap<String, f64>,
    dead_letters: BTreeMap<String, f64>,
    dropped: BTreeMap<String, f64>,
}

pub(super) async fn update(partition: &Partition, labels: &NamedGauges) {
    let mut values = Values::default();
    if let Some(now) = partition.clock.now() {
        let replica = &partition.replica;
        let read = replica.read(Freshness::Stale, move |rows| read(&SnapshotRows(rows), now));
        let Ok((Ok(found), _)) = read.await else {
            return; // The leader task needs the same rows, and logs the error.
        };
        values = found;
    }
    let group = partition.number;
    labels.set(
        ("holdfast_schedule_overdue_seconds", "schedule"),
        group,
        values.overdue_secs,
    );
    labels.set(
        ("holdfast_workflow_failures_in_a_row", "workflow"),
        group,
        values.failures,
    );
    labels.set(
        ("holdfast_dead_letters", "workflow"),
        group,
        values.dead_letters,
    );
    labels.set(
        ("holdfast_dropped_recently", "workflow"),
        group,
        values.dropped,
    );
}

#[expect(clippy::cast_precision_loss, reason = "a gauge")]
fn read<R: ReadRows + ?Sized>(rows: &R, now: Timestamp) -> Result<Values, Fault> {
    let mut values = Values::default();
    let mut overdue = Vec::new();
    schedules::visit(rows, "", |schedule| {
        let found = Overdue::find(rows, &schedule, now)?;
        overdue.extend(found.map(|found| (found.since, schedule.name())));
        Ok(true)
    })?;
    overdue.sort_unstable();
    for (since, name) in overdue.into_iter().take(OVERDUE_SERIES_MAX) {
        let seconds = now.since(since).0 as f64 / 1000.0;
        values.overdue_secs.insert(name.to_string(), seconds);
    }
    for workflow in views::workflows(rows)? {
        let losses = &workflow.losses;
        let letters: u64 = losses.letters.iter().map(|letters| letters.count).sum();
        let dropped: u64 = losses
            .dropped
            .iter()
            .map(|by| losses.recently_dropped(by.version, now))
            .sum();
        let activity = letters + dropped + u64::from(workflow.failures_in_a_row(now));
        let label = gauge_label("workflow", workflow.name.as_str(), activity);
        *values.dead_letters.entry(label.clone()).or_default() += letters as f64;
        *values.dropped.entry(label.clone()).or_default() += dropped as f64;
        let worst = values.failures.entry(label).or_default();
        *worst = worst.max(f64::from(workflow.failures_in_a_row(now)));
    }
    Ok(values)
}
