//! Gauges that are read when `/metrics` is requested: about consensus, the databases, runs, limits and workers.
//!
//! They slow down no command. Only the leader of a partition shows numbers that come from its rows. The other nodes
//! show zero, so a sum over the nodes is right.

mod named;
mod queues;
mod schedules;

use std::{collections::BTreeMap, time::Duration};

use holdfast_raft::{Freshness, Groups, NodeId, Progress, Verdict};
use holdfast_scheduler::{
    reply::Status,
    rows::{Fault, ReadRows},
    time::{Millis, Timestamp},
    values::{api_keys::ApiKey, run::VersionRow},
    views::{self, LimitView, MissingWorkflow},
};
use metrics::{counter, gauge};

pub(crate) use self::named::NAMED_GAUGES;
use self::named::{Labels, NamedGauges};
use crate::{
    api::{
        Api,
        cluster::{
            members::{Members, lag},
            sites,
        },
    },
    backup::schedule::LastBackup,
    machine::{Engine, SnapshotRows},
    metrics::labels::{gauge_label, limit_family},
    partitions::{FIRST_PARTITION, Partition},
};

/// A gauge that cannot be read in this time keeps its last value, so that `/metrics` answers although the node is in
/// trouble.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The most paused runs that are counted. An exact number does not help if there are more.
const PAUSED_MAX: usize = 1_000;
/// How long before its end an API key is reported.
const KEY_NOTICE: Millis = Millis::from_secs(7 * 86_400);
/// A program that has not used its key for longer has another one by now.
const KEY_USED_WITHIN: Millis = Millis::from_secs(2 * 86_400);
/// The statuses of runs that have not ended.
const OPEN_STATUSES: [Status; 7] = [
    Status::Scheduled,
    Status::Ready,
    Status::Running,
    Status::Waiting,
    Status::Paused,
    Status::Quarantined,
    Status::Undoing,
];

pub(crate) async fn refresh(api: &Api) {
    let labels = &NAMED_GAUGES;
    update_databases(&api.groups);
    drop(tokio::time::timeout(READ_TIMEOUT, update_backup_age(api)).await);
    update_api_keys(api);
    for partition in api.partitions.all() {
        update_consensus(&partition, labels);
        update_site(api, &partition);
        // Together, because one of them can take all of the time, such as a limit with very many keys.
        let rows = async {
            tokio::join!(
                queues::update(api, &partition, labels),
                update_runs(&partition, labels),
                schedules::update(&partition, labels),
                update_limits(api, &partition, labels),
            )
        };
        drop(tokio::time::timeout(READ_TIMEOUT, rows).await);
    }
}

#[expect(clippy::cast_precision_loss, reason = "gauges")]
fn update_databases(groups: &Groups<Engine>) {
    for stats in groups.db_stats() {
        let db = stats.db;
        gauge!("holdfast_rocksdb_live_bytes", "db" => db).set(stats.live_bytes as f64);
        gauge!("holdfast_rocksdb_file_bytes", "db" => db).set(stats.file_bytes as f64);
        gauge!("holdfast_rocksdb_l0_files", "db" => db).set(stats.l0_files as f64);
        let stalled = Duration::try_from_secs_f64(stats.stall_seconds).unwrap_or_default();
        counter!("holdfast_rocksdb_stall_seconds_total", "db" => db).absolute(stalled.as_secs());
        gauge!("holdfast_rocksdb_compaction_pending_bytes", "db" => db)
            .set(stats.compaction_pending_bytes as f64);
    }
}

fn update_site(api: &Api, partition: &Partition) {
    let is_outside =
        sites::preferred(api).is_some() && !sites::is_preferred(api, api.groups.this().id);
    gauge!("holdfast_raft_leader_outside_site", "group" => partition.number.to_string())
        .set(f64::from(is_outside && partition.is_led_here()));
}

/// All nodes show the same age. Without a backup it is infinite, so that an alert needs no other condition.
async fn update_backup_age(api: &Api) {
    let partitions = api.partitions.all();
    let Some(first) = partitions.first() else {
        return gauge!("holdfast_backup_age_seconds").set(f64::INFINITY);
    };
    if let Some(last) = LastBackup::of_cluster(api).await {
        let now = first.approximate_now();
        let age = last.map_or(f64::INFINITY, |last| last.age(now).as_secs_f64());
        gauge!("holdfast_backup_age_seconds").set(age);
    }
}

/// The metrics have no names of keys, because everyone who reaches the admin port can read them.
fn update_api_keys(api: &Api) {
    let first = api.partitions.get(FIRST_PARTITION);
    let is_leader = first.is_some_and(|partition| partition.is_led_here());
    gauge!("holdfast_api_keys_expiring").set(if is_leader { expiring_keys(api) } else { 0 });
}

pub(crate) fn expiring_keys(api: &Api) -> u32 {
    let (keys, now) = (api.access.keyring.keys(), api.access.keyring.now());
    let keys = keys.iter().flat_map(|keys| keys.by_name.values());
    keys.map(|key| u32::from(expires_soon(key, now))).sum()
}

/// Whether a program that uses this key needs another one soon, or at once. Keys that live for a day are replaced every
/// day, so the notice depends on the lifetime.
fn expires_soon(key: &ApiKey, now: Timestamp) -> bool {
    let (Some(expires), Some(used)) = (key.expires, key.last_used) else {
        return false;
    };
    let notice = (expires.since(key.created).0 / 4).min(KEY_NOTICE.0);
    let is_used = now.since(used) < KEY_USED_WITHIN;
    is_used && key.revoked.is_none() && expires.since(now).0 < notice
}

#[expect(clippy::cast_precision_loss, reason = "gauges")]
fn update_consensus(partition: &Partition, labels: &NamedGauges) {
    let replica = &partition.replica;
    let status = replica.status();
    let group = partition.number.to_string();
    let last_log = status.last_log.unwrap_or(0);
    let age = status.quorum_ack_age.unwrap_or_default();
    let members = Members::of(replica);
    let committed = status.committed.unwrap_or(0);
    let applied = status.applied.unwrap_or(0);
    let is_disputed = replica.verdict() != Verdict::Consistent;
    let has_failed = partition.failure().is_some();
    let gate = partition.gate.counts();
    metrics::counter!("holdfast_gate_refused_total", "group" => group.clone())
        .absolute(gate.refused);
    let copies = replica.state_copies().into_iter();
    let missing_bytes = copies.map(|copy| {
        let Progress { bytes, total_bytes } = copy.progress;
        total_bytes.saturating_sub(bytes)
    });
    for (name, value) in [
        ("holdfast_raft_is_leader", u64::from(status.is_leader)),
        ("holdfast_raft_has_leader", u64::from(members.has_leader)),
        ("holdfast_raft_has_quorum", u64::from(members.has_quorum())),
        ("holdfast_raft_term", status.term),
        ("holdfast_raft_last_log_index", last_log),
        ("holdfast_raft_committed_index", committed),
        ("holdfast_raft_applied_index", applied),
        (
            "holdfast_raft_proposals_pending",
            replica.proposals_pending() as u64,
        ),
        (
            "holdfast_raft_snapshot_size_bytes",
            replica.snapshot_bytes(),
        ),
        (
            "holdfast_raft_snapshot_pending_bytes",
            missing_bytes.sum::<u64>(),
        ),
        ("holdfast_gate_limit", gate.limit as u64),
        ("holdfast_gate_waiting", gate.waiting as u64),
        ("holdfast_replica_digest_disputed", u64::from(is_disputed)),
        ("holdfast_replica_failed", u64::from(has_failed)),
    ] {
        gauge!(name, "group" => group.clone()).set(value as f64);
    }
    gauge!("holdfast_raft_quorum_ack_age_seconds", "group" => group.clone()).set(age.as_secs_f64());
    for member in replica.member_health() {
        if let Some(ahead_ms) = member.clock_ahead_ms {
            gauge!("holdfast_node_clock_offset_seconds", "node" => member.node.0.to_string())
                .set(ahead_ms as f64 / 1000.0);
        }
    }
    let epoch = partition.clock.epoch();
    update_lags(
        partition.number,
        last_log,
        epoch,
        &status.replication,
        labels,
    );
}

/// `replication` has the last entry of each follower. It is empty on a node that does not lead.
#[expect(clippy::cast_precision_loss, reason = "a gauge")]
fn update_lags(
    group: u32,
    last_log: u64,
    epoch: Option<u64>,
    replication: &BTreeMap<NodeId, Option<u64>>,
    labels: &NamedGauges,
) {
    let lags = replication
        .iter()
        .map(|(node, matched)| (node.0.to_string(), lag(last_log, *matched, epoch) as f64));
    let metric = "holdfast_raft_replication_lag_entries";
    labels.set((metric, "node"), group, lags.collect());
}

/// What the rows say about runs.
#[derive(Default)]
struct RowCounts {
    /// Each workflow version, and whether a worker serves it.
    versions: Vec<(VersionRow, bool)>,
    missing: Vec<MissingWorkflow>,
    paused_by_system: u64,
    paused_by_person: u64,
}

fn count_rows<R: ReadRows + ?Sized>(rows: &R) -> Result<RowCounts, Fault> {
    let workflows = views::workflows(rows)?.into_iter();
    let (paused_by_system, paused_by_person) = views::count_paused(rows, PAUSED_MAX)?;
    Ok(RowCounts {
        versions: workflows.flat_map(|workflow| workflow.versions).collect(),
        missing: views::missing_workflows(rows)?,
        paused_by_system,
        paused_by_person,
    })
}

#[expect(clippy::cast_precision_loss, reason = "gauges")]
async fn update_runs(partition: &Partition, labels: &NamedGauges) {
    let mut counts = RowCounts::default();
    if partition.is_led_here() {
        let replica = &partition.replica;
        let read = replica.read(Freshness::Stale, |rows| count_rows(&SnapshotRows(rows)));
        let Ok((Ok(found), _)) = read.await else {
            return; // The leader task needs the same rows, and logs the error.
        };
        counts = found;
    }
    let group = || partition.number.to_string();
    for status in OPEN_STATUSES {
        let versions = counts.versions.iter().map(|(version, _)| &version.open);
        let missing = counts.missing.iter().map(|workflow| &workflow.open);
        let open = versions.chain(missing).filter_map(|open| open.get(&status));
        let open: u64 = open.sum();
        let state = format!("{status:?}").to_lowercase();
        gauge!("holdfast_runs_open", "group" => group(), "state" => state).set(open as f64);
        if status == Status::Quarantined {
            gauge!("holdfast_runs_quarantined", "group" => group()).set(open as f64);
        }
    }
    for (reason, count) in [
        ("system", counts.paused_by_system),
        ("person", counts.paused_by_person),
    ] {
        gauge!("holdfast_runs_paused", "group" => group(), "reason" => reason).set(count as f64);
    }
    update_stranded(partition.number, &counts.versions, labels);
    update_missing(partition.number, &counts.missing, labels);
}

/// Updates the numbers of child runs that wait for a workflow which no worker has registered.
#[expect(clippy::cast_precision_loss, reason = "a gauge")]
fn update_missing(group: u32, missing: &[MissingWorkflow], labels: &NamedGauges) {
    let mut waiting: BTreeMap<Labels, f64> = BTreeMap::new();
    for workflow in missing {
        let nearest = workflow.nearest.as_deref().unwrap_or_default();
        let of_workflow = vec![
            ("workflow", workflow.name.to_string()),
            ("nearest", nearest.to_owned()),
        ];
        let open: u64 = workflow.open.values().sum();
        *waiting.entry(of_workflow).or_default() += open as f64;
    }
    labels.set_all("holdfast_runs_without_workflow", group, &waiting);
}

/// Updates the numbers of open runs without a worker. `versions` says of each one whether a worker serves it.
#[expect(clippy::cast_precision_loss, reason = "a gauge")]
fn update_stranded(group: u32, versions: &[(VersionRow, bool)], labels: &NamedGauges) {
    let mut stranded: BTreeMap<Labels, f64> = BTreeMap::new();
    for (version, is_served) in versions {
        let open = if *is_served {
            0
        } else {
            views::WorkflowView::open_runs(version)
        };
        let of_version = vec![
            (
                "workflow",
                gauge_label("workflow", version.name.as_str(), open),
            ),
            ("version", version.version.0.to_string()),
        ];
        *stranded.entry(of_version).or_default() += open as f64;
    }
    labels.set_all("holdfast_runs_stranded", group, &stranded);
}

/// Updates the gauges about limits. All keys of a limit such as `stripe:*` count together.
#[expect(clippy::cast_precision_loss, reason = "gauges")]
async fn update_limits(api: &Api, partition: &Partition, labels: &NamedGauges) {
    let mut waiting: BTreeMap<String, f64> = BTreeMap::new();
    let mut closed: BTreeMap<String, f64> = BTreeMap::new();
    if let Some(now) = partition.clock.now() {
        let count = |limits: Vec<LimitView>| {
            for limit in limits {
                let closed_until = limit.limit.closed_until;
                let is_closed = closed_until.is_some_and(|until| now < until);
                let activity = limit.waiting + u64::from(is_closed);
                let label = gauge_label("limit", limit_family(&limit.name), activity);
                *waiting.entry(label.clone()).or_default() += limit.waiting as f64;
                *closed.entry(label).or_default() += f64::from(u8::from(is_closed));
            }
        };
        let read = api.read_limits(partition, Freshness::Stale, count);
        if read.await.is_err() {
            return; // The leader task needs the same rows, and logs the error.
        }
    }
    let group = partition.number;
    labels.set(("holdfast_limit_waiting", "limit"), group, waiting);
    labels.set(("holdfast_limit_closed", "limit"), group, closed);
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        entry::Role,
        ids::{Name, Version},
    };
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;
    use crate::api::access::caller::tests::api_key;

    /// Updates gauges twice. Returns what `/metrics` has after each time.
    fn pages(first: impl FnOnce(&NamedGauges), second: impl FnOnce(&NamedGauges)) -> [String; 2] {
        let recorder = PrometheusBuilder::new().build_recorder();
        let labels = NamedGauges::default();
        metrics::with_local_recorder(&recorder, || first(&labels));
        let page = recorder.handle().render() + &labels.render();
        metrics::with_local_recorder(&recorder, || second(&labels));
        [page, recorder.handle().render() + &labels.render()]
    }

    #[test]
    fn a_node_that_was_down_before_this_leader_began_lacks_the_entries_of_this_leader() {
        let (down, epoch) = (BTreeMap::from([(NodeId(3), None)]), 13_430_000_000);
        let [claiming, leading] = pages(
            |labels| update_lags(1, epoch, None, &down, labels),
            |labels| update_lags(1, epoch + 70, Some(epoch), &down, labels),
        );
        let lag = r#"holdfast_raft_replication_lag_entries{group="1",node="3"}"#;
        assert!(claiming.contains(&format!("{lag} 0\n")), "{claiming}");
        assert!(leading.contains(&format!("{lag} 70\n")), "{leading}");
    }

    #[test]
    fn a_removed_node_does_not_lag_behind_for_ever() {
        let both = BTreeMap::from([(NodeId(2), Some(90_000)), (NodeId(3), Some(10_000))]);
        let one = BTreeMap::from([(NodeId(2), Some(90_000))]);
        let [before, after] = pages(
            |labels| update_lags(1, 90_000, Some(1), &both, labels),
            |labels| update_lags(1, 90_000, Some(1), &one, labels),
        );
        let lag = r#"holdfast_raft_replication_lag_entries{group="1",node="3"}"#;
        assert!(before.contains(&format!("{lag} 80000\n")), "{before}");
        assert!(after.contains(&format!("{lag} 0\n")), "{after}");
    }

    #[test]
    fn child_runs_without_a_workflow_are_counted_with_the_nearest_name_until_it_is_registered() {
        let missing = [MissingWorkflow {
            name: Name::from_stored("shipmnet"),
            open: BTreeMap::from([(Status::Ready, 2), (Status::Paused, 1)]),
            nearest: Some("shipment".to_owned()),
        }];
        let [before, after] = pages(
            |labels| update_missing(1, &missing, labels),
            |labels| update_missing(1, &[], labels),
        );
        let waiting =
            r#"holdfast_runs_without_workflow{group="1",workflow="shipmnet",nearest="shipment"}"#;
        assert!(before.contains(&format!("{waiting} 3\n")), "{before}");
        assert!(after.contains(&format!("{waiting} 0\n")), "{after}");
    }

    #[test]
    fn a_key_in_use_is_reported_before_it_expires_and_a_daily_key_only_in_its_last_hours() {
        const DAY: u64 = 86_400_000;
        let key = |days: u64| ApiKey {
            created: Timestamp(DAY),
            expires: Some(Timestamp(DAY + days * DAY)),
            last_used: Some(Timestamp(DAY + days * DAY)),
            ..api_key("shop", Role::Worker)
        };
        let reported_from = |key: &ApiKey| {
            let mut hours = (0..200 * 24).map(|hours| hours * DAY / 24);
            hours.find(|now| expires_soon(key, Timestamp(*now)))
        };
        assert_eq!(reported_from(&key(90)), Some(84 * DAY + DAY / 24));
        assert_eq!(reported_from(&key(1)), Some(DAY + 19 * DAY / 24));
        let is_reported = |key: &ApiKey, day: u64| expires_soon(key, Timestamp(day * DAY));
        assert!(is_reported(&key(90), 92) && !is_reported(&key(90), 94));
        let revoked = Some(Timestamp(DAY));
        assert!(!is_reported(&ApiKey { revoked, ..key(90) }, 91));
        let last_used = None;
        assert!(!is_reported(
            &ApiKey {
                last_used,
                ..key(90)
            },
            91
        ));
    }

    #[test]
    fn a_retired_version_has_no_stranded_runs() {
        let version = VersionRow {
            name: Name::from_stored("order"),
            version: Version(1),
            queue: Name::from_stored("orders"),
            open: BTreeMap::from([(Status::Ready, 2)]),
            shape: "".into(),
            entity: None,
        };
        let versions = [(version, false)];
        let [before, after] = pages(
            |labels| update_stranded(1, &versions, labels),
            |labels| update_stranded(1, &[], labels),
        );
        let stranded = r#"holdfast_runs_stranded{group="1",workflow="order",version="1"}"#;
        assert!(before.contains(&format!("{stranded} 2\n")), "{before}");
        assert!(after.contains(&format!("{stranded} 0\n")), "{after}");
    }
}
