//! What needs the attention of an operator.
//!
//! `cluster status`, `doctor` and the console show this one list.

pub mod expiries;
mod load;
pub mod progress;
pub mod sites;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;
use utoipa::ToSchema;

use super::format::{self, in_two_units};
use crate::v1;

/// How long an operator may take to run the command that lets the clock of the cluster jump.
const ACCEPTED_WITHIN_MS: u64 = 3_600_000;
/// A new node that does not respond for longer is down, and does not just restart.
const RESTARTED_WITHIN_MS: u64 = 3_000;
/// The nodes report their clocks within a few seconds of each other.
const CLOCK_DIFFERENCE_MAX_MS: u64 = 60_000;

/// Something that needs the attention of an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct ClusterWarning {
    pub kind: WarningKind,
    /// What is wrong, and what to do. Commands stand between backticks.
    pub message: String,
}

/// What a warning is about. Later releases may add kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WarningKind {
    NoQuorum,
    NodeDown,
    ReplicaStopped,
    JoiningNodeSilent,
    DiskFull,
    BackupFailing,
    LogHeld,
    ClusterClock,
    NodeClock,
    Timings,
    SiteMajority,
    NoSite,
    PreferredSite,
    NoWorker,
    LevelHeld,
    NoBackup,
    NoLeader,
    NodeSlow,
    ReplicasDisagree,
    FollowerLags,
    LeaderChanges,
    SlowSync,
    LogLinesDropped,
    CertificateExpires,
    KeyExpires,
    BackupOld,
    LeaderOutsideSite,
    WorkerTrouble,
    Overloaded,
    WorkflowMultiplies,
}

/// The warnings about a cluster, the most urgent first.
pub fn of(status: &v1::ClusterStatusReply) -> Vec<ClusterWarning> {
    use WarningKind as Kind;
    let one = |check: fn(&v1::ClusterStatusReply) -> Option<String>| Vec::from_iter(check(status));
    let nodes = |check: fn(&v1::NodeInfo) -> Option<String>| {
        status.nodes.iter().filter_map(check).collect()
    };
    let groups = |check: fn(&v1::GroupStatus) -> Option<String>| {
        status.groups.iter().filter_map(check).collect()
    };
    let without_voter = sites::without_voter(&status.preferred_site, &status.nodes);
    let found = [
        (Kind::NoQuorum, one(no_quorum)),
        (Kind::NodeDown, nodes_down(status)),
        (Kind::ReplicaStopped, stopped_replicas(status)),
        (Kind::ReplicasDisagree, groups(progress::dispute)),
        (
            Kind::WorkflowMultiplies,
            load::multiplying_workflows(status),
        ),
        (Kind::Overloaded, groups(load::overload)),
        (Kind::Overloaded, nodes(load::too_many_lists)),
        (Kind::NodeSlow, nodes(progress::slowness)),
        (Kind::NoLeader, groups(progress::no_leader)),
        (Kind::JoiningNodeSilent, one(silent_new_node)),
        (Kind::DiskFull, nodes(low_space)),
        (Kind::CertificateExpires, nodes(expiries::of_node)),
        (Kind::CertificateExpires, nodes(expiries::of_clients)),
        (Kind::KeyExpires, one(expiries::of_keys)),
        (Kind::BackupFailing, nodes(failing_backups)),
        (
            Kind::LogHeld,
            status.nodes.iter().flat_map(held_log).collect(),
        ),
        (Kind::FollowerLags, progress::lagging_followers(status)),
        (Kind::LeaderChanges, groups(progress::leader_changes)),
        (Kind::SlowSync, nodes(progress::slow_syncs)),
        (Kind::LogLinesDropped, nodes(progress::dropped_lines)),
        (Kind::ClusterClock, one(cluster_clock)),
        (Kind::NodeClock, wrong_clocks(status)),
        (Kind::NodeClock, nodes(wrong_clock_rate)),
        (Kind::Timings, timing_problems(status)),
        (
            Kind::SiteMajority,
            sites::needed_for_majority(&status.nodes),
        ),
        (Kind::NoSite, Vec::from_iter(sites::unnamed(&status.nodes))),
        (Kind::PreferredSite, Vec::from_iter(without_voter)),
        (Kind::LeaderOutsideSite, one(progress::leader_outside_site)),
        (Kind::NoWorker, one(no_worker)),
        (Kind::WorkerTrouble, one(progress::troubled_workers)),
        (Kind::LevelHeld, one(level_hold)),
        (Kind::BackupOld, one(expiries::of_last_backup)),
        (Kind::NoBackup, one(no_backup)),
    ];
    let warnings = found.into_iter().flat_map(|(kind, messages)| {
        messages
            .into_iter()
            .map(move |message| ClusterWarning { kind, message })
    });
    warnings.collect()
}

/// Why a node that is shut out has no quorum. The others may work, so the missing nodes must not be started.
pub fn shut_out(status: &v1::ClusterStatusReply) -> Option<&str> {
    if !status.problem.is_empty() {
        return Some(&status.problem);
    }
    status.nodes.is_empty().then_some(
        "this node does not know the other nodes of its cluster, which may work without it; ask them with \
         --endpoints, and read the log of this one",
    )
}

fn no_quorum(status: &v1::ClusterStatusReply) -> Option<String> {
    let lost = "no quorum: nothing can be changed until a majority of the nodes is up";
    (status.has_quorum == Some(false)).then(|| shut_out(status).unwrap_or(lost).to_owned())
}

fn replicas(status: &v1::ClusterStatusReply) -> impl Iterator<Item = (u32, &v1::ReplicaStatus)> {
    let groups = status.groups.iter();
    groups.flat_map(|group| group.replicas.iter().map(|replica| (group.group, replica)))
}

fn nodes_down(status: &v1::ClusterStatusReply) -> Vec<String> {
    // A node that the cluster goes on without knows nothing about the others.
    if !status.problem.is_empty() && status.has_quorum == Some(false) {
        return Vec::new();
    }
    let is_down = |node: &&v1::NodeInfo| {
        replicas(status).any(|(_, replica)| {
            replica.node == node.node && replica.up == Some(false) && replica.failure.is_empty()
        })
    };
    let consequence = match (status.has_quorum, status.may_fail) {
        (Some(true), 0) => ", and the cluster stops if another one fails",
        _ => "",
    };
    let down = status.nodes.iter().filter(is_down);
    down.map(|node| {
        format!(
            "node {} is down{consequence}; start it, or check its network",
            node.node
        )
    })
    .collect()
}

/// Why each replica has stopped whose node works, and what to do. This is the message of that node.
fn stopped_replicas(status: &v1::ClusterStatusReply) -> Vec<String> {
    let stopped = replicas(status).filter(|(_, replica)| !replica.failure.is_empty());
    let messages = stopped.map(|(partition, replica)| {
        let (node, failure) = (replica.node, &replica.failure);
        format!("the replica of partition {partition} on node {node} has stopped, and node {node} reports: {failure}")
    });
    messages.collect()
}

/// The new node that all changes of the members wait for although it does not respond, and what to do.
pub fn silent_new_node(status: &v1::ClusterStatusReply) -> Option<String> {
    let mut groups = status.groups.iter();
    let group = groups.find(|group| group.joining_silent_ms > RESTARTED_WITHIN_MS)?;
    let (node, silent) = (group.joining_node, in_two_units(group.joining_silent_ms));
    Some(format!(
        "node {node} is joining the cluster, but has not responded for {silent}: start it, or run `holdfast cluster remove --abort`; \
         no other member can change before, or until the change is given up after 30 s"
    ))
}

/// What a node refuses because its disk is nearly full, and what to do.
fn low_space(node: &v1::NodeInfo) -> Option<String> {
    let (mark, effect) = match node.disk_mark() {
        v1::DiskMark::Unspecified => return None,
        v1::DiskMark::Soft => (
            "soft",
            "another node with enough space leads, and if there is none, the cluster refuses new runs; free space there, or \
             keep finished runs for a shorter time, for example with `holdfast cluster set retention.completed=3d`",
        ),
        v1::DiskMark::Hard => (
            "hard",
            "if no other node can lead, the cluster refuses all changes that free no space; free space there at once, or keep \
             finished runs for a shorter time, for example with `holdfast cluster set retention.completed=1d`",
        ),
    };
    let (node, free) = (node.node, node.disk_free_percent.unwrap_or_default());
    Some(format!(
        "the disk of node {node} is nearly full: {free} % is free, which is below the {mark} mark (disk.{mark}): {effect}"
    ))
}

fn failing_backups(node: &v1::NodeInfo) -> Option<String> {
    let (id, problem) = (node.node, &node.backup_problem);
    (!problem.is_empty()).then(|| format!("node {id} cannot make backups: {problem}"))
}

/// What keeps a node from purging its log, and what to do.
fn held_log(node: &v1::NodeInfo) -> Vec<String> {
    let (id, held) = (node.node, node.held_log.unwrap_or_default());
    let archive = "the archive of backups lacks these entries; check that the node can write to the place in backup.to";
    let snapshot = "another node is copying its state and needs these entries next; wait for the copy, or raise raft.snapshot_rate";
    let follower = "a follower is catching up and lacks these entries; check its disk and its network, or stop it";
    let holds = [
        (held.archive_bytes, archive),
        (held.snapshot_bytes, snapshot),
        (held.follower_bytes, follower),
    ];
    let holds = holds.into_iter().filter(|(bytes, _)| *bytes > 0);
    let messages = holds.map(|(bytes, reason)| {
        let megabytes = bytes.div_ceil(1_000_000);
        format!("node {id} cannot free {megabytes} MB of log on its disk, because {reason}")
    });
    messages.collect()
}

/// Why timers do not follow the clocks of the nodes, and what to do. It has dates, because an age would be computed with
/// one of the clocks in question.
fn cluster_clock(status: &v1::ClusterStatusReply) -> Option<String> {
    let mut groups = status.groups.iter();
    let group = groups.find(|group| group.ignored_clock_unix_ms > 0)?;
    let (ignored_ms, own_ms) = (group.ignored_clock_unix_ms, group.clock_unix_ms);
    let behind = in_two_units(ignored_ms.saturating_sub(own_ms));
    let (ignored, own) = (date(ignored_ms), date(own_ms));
    let accepted = format::time(ignored_ms + ACCEPTED_WITHIN_MS);
    Some(format!(
        "the clock of the cluster is {behind} behind the clocks of most nodes, and timers follow it: it shows {own}, and they show \
         {ignored}. If they are wrong, correct them. The cluster follows them by itself when a time service has kept them right for \
         a minute. Only if it really is {ignored} now, you can also run `holdfast cluster set clock.jump_to={accepted}`, which \
         fires all timers up to then and cannot be taken back"
    ))
}

/// Nodes whose clocks differ from that of the cluster, unless most of them do.
fn wrong_clocks(status: &v1::ClusterStatusReply) -> Vec<String> {
    let is_known =
        |group: &&v1::GroupStatus| group.clock_unix_ms > 0 && group.leader == group.told_by;
    let group = status.groups.iter().find(is_known);
    let Some(group) = group.filter(|_| cluster_clock(status).is_none()) else {
        return Vec::new();
    };
    let cluster_ms = group.clock_unix_ms;
    let nodes = status
        .nodes
        .iter()
        .filter(|node| node.wall_clock_unix_ms > 0);
    let wrong =
        nodes.filter(|node| node.wall_clock_unix_ms.abs_diff(cluster_ms) > CLOCK_DIFFERENCE_MAX_MS);
    let messages = wrong.map(|node| {
        let (id, own, cluster) = (node.node, date(node.wall_clock_unix_ms), date(cluster_ms));
        format!("the clock of node {id} shows {own}, and that of the cluster, which timers follow, shows {cluster}; check the time service of the node")
    });
    messages.collect()
}

fn wrong_clock_rate(node: &v1::NodeInfo) -> Option<String> {
    let (id, permille) = (node.node, node.wrong_clock_rate_permille?);
    Some(format!(
        "the monotonic clock of node {id} counts {permille} ms in a second of the other nodes, so timers may be wrong and \
         attempts of a step may overlap; check the clock source and the time service of its machine"
    ))
}

/// Nodes with the same settings share a warning. A single node has no elections to wait for.
fn timing_problems(status: &v1::ClusterStatusReply) -> Vec<String> {
    if status.nodes.len() < 2 {
        return Vec::new();
    }
    let mut by_problem: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for node in status
        .nodes
        .iter()
        .filter(|node| !node.timing_problem.is_empty())
    {
        by_problem
            .entry(&node.timing_problem)
            .or_default()
            .push(node.node);
    }
    let messages = by_problem
        .iter()
        .map(|(problem, nodes)| format!("on {}, {problem}", node_list(nodes)));
    messages.collect()
}

/// As in `node 1` or `nodes 1, 2`.
fn node_list(nodes: &[u64]) -> String {
    let word = if nodes.len() == 1 { "node" } else { "nodes" };
    let ids: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    format!("{word} {}", ids.join(", "))
}

fn no_worker(status: &v1::ClusterStatusReply) -> Option<String> {
    let groups = &status.groups;
    if groups.is_empty() || groups.iter().any(|group| group.workers != Some(0)) {
        return None;
    }
    let waiting = match groups.iter().map(|group| group.open_runs).sum() {
        0_u64 => "no run can make progress".to_owned(),
        1 => "the 1 open run cannot make progress".to_owned(),
        open => format!("the {open} open runs cannot make progress"),
    };
    let mut slow = status.nodes.iter().filter(|node| node.slowness.is_some());
    let advice = if slow.any(|node| groups.iter().any(|group| group.leader == node.node)) {
        "workers may be unable to connect to the slow leader"
    } else {
        "start a worker"
    };
    Some(format!("no worker is connected, so {waiting}; {advice}"))
}

/// Which nodes hold the feature level after an upgrade, and how to continue.
fn level_hold(status: &v1::ClusterStatusReply) -> Option<String> {
    let holders = status.level_held_by.iter();
    let holders: Vec<String> = holders.map(|node| format!("node {node}")).collect();
    (!holders.is_empty()).then(|| {
        format!(
            "feature level held by {}: it does not rise, so nodes can return to the older release; to complete the upgrade, run \
             `holdfast cluster set upgrade.hold=false`",
            holders.join(", ")
        )
    })
}

fn no_backup(status: &v1::ClusterStatusReply) -> Option<String> {
    (status.last_backup_unix_ms == Some(0)).then(|| {
        "no backup: if the disks of a majority are lost, so are all runs; `holdfast cluster set backup.to=PLACE` lets the cluster \
         make backups"
            .to_owned()
    })
}

/// As in `2027-02-14 19:30 UTC`.
fn date(unix_ms: u64) -> String {
    let ms = i64::try_from(unix_ms).unwrap_or(i64::MAX);
    let time = Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX);
    time.strftime("%Y-%m-%d %H:%M UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-03-01 09:30 UTC
    const NOW_MS: u64 = 1_772_357_400_000;
    const DAY_MS: u64 = 86_400_000;

    fn healthy() -> v1::ClusterStatusReply {
        let nodes = (1..4).map(|node| v1::NodeInfo {
            node,
            wall_clock_unix_ms: NOW_MS + node,
            ..Default::default()
        });
        let replicas = (1..4).map(|node| v1::ReplicaStatus {
            node,
            up: Some(true),
            ..Default::default()
        });
        let group = v1::GroupStatus {
            replicas: replicas.collect(),
            clock_unix_ms: NOW_MS,
            workers: Some(1),
            ..Default::default()
        };
        v1::ClusterStatusReply {
            nodes: nodes.collect(),
            groups: vec![group],
            has_quorum: Some(true),
            last_backup_unix_ms: Some(NOW_MS),
            ..Default::default()
        }
    }

    type Cause = fn(&mut v1::ClusterStatusReply);

    /// The alerts about the cluster and its disks, each with a change of the status that it stands for.
    #[rustfmt::skip]
    const ALERTS: [(&str, Cause, WarningKind); 24] = [
        ("NodeDown", |s| s.groups[0].replicas[0].up = Some(false), WarningKind::NodeDown),
        ("NoQuorum", |s| s.has_quorum = Some(false), WarningKind::NoQuorum),
        ("NoLeader", |s| s.groups[0].has_quorum = Some(true), WarningKind::NoLeader),
        ("NodeSlow", |s| s.nodes[0].slowness = Some(v1::Slowness::default()), WarningKind::NodeSlow),
        ("Overloaded", |s| s.groups[0].overload = Some(v1::Overload::default()), WarningKind::Overloaded),
        ("WorkflowMultiplies", |s| s.groups[0].multiplying_workflows = vec!["x".into()], WarningKind::WorkflowMultiplies),
        ("LogLinesDropped", |s| s.nodes[0].drops_log_lines = true, WarningKind::LogLinesDropped),
        ("LeaderChangesOften", |s| s.groups[0].recent_leader_changes = 4, WarningKind::LeaderChanges),
        ("ClockWrong", |s| s.groups[0].ignored_clock_unix_ms = NOW_MS + DAY_MS, WarningKind::ClusterClock),
        ("ClockRateWrong", |s| s.nodes[0].wrong_clock_rate_permille = Some(1_200), WarningKind::NodeClock),
        ("LeaderOutsideSite", lead_outside_site, WarningKind::LeaderOutsideSite),
        ("FollowerLags", |s| s.groups[0].replicas[0].lag = 10_001, WarningKind::FollowerLags),
        ("ReplicasDisagree", |s| s.groups[0].disputed = true, WarningKind::ReplicasDisagree),
        ("ReplicaFailed", |s| s.groups[0].replicas[0].failure = "x".into(), WarningKind::ReplicaStopped),
        ("CertificateExpires", |s| s.nodes[0].certificate_expires_unix_ms = NOW_MS, WarningKind::CertificateExpires),
        ("ClientCertificateExpires", |s| s.nodes[0].has_expiring_client = true, WarningKind::CertificateExpires),
        ("KeyExpires", |s| s.expiring_keys = 1, WarningKind::KeyExpires),
        ("SlowSync", |s| s.nodes[0].recent_fsync_p99_ms = 100, WarningKind::SlowSync),
        ("DiskFillsUp", |s| s.nodes[0].set_disk_mark(v1::DiskMark::Soft), WarningKind::DiskFull),
        ("DiskFull", |s| s.nodes[0].set_disk_mark(v1::DiskMark::Hard), WarningKind::DiskFull),
        ("BackupOld", |s| s.last_backup_unix_ms = Some(NOW_MS - 2 * DAY_MS), WarningKind::BackupOld),
        ("NoBackup", |s| s.last_backup_unix_ms = Some(0), WarningKind::NoBackup),
        ("BackupPlace", |s| s.nodes[0].backup_problem = "x".into(), WarningKind::BackupFailing),
        ("BackupFails", |s| s.nodes[0].backup_problem = "x".into(), WarningKind::BackupFailing),
    ];

    fn lead_outside_site(status: &mut v1::ClusterStatusReply) {
        status.preferred_site = "east".to_owned();
        status.groups[0].leader = 1;
        status.groups[0].leader_age_ms = DAY_MS;
    }

    #[test]
    fn each_alert_about_the_cluster_has_a_warning() {
        let rules = include_str!("../../../deploy/monitoring/alerts.yml");
        let (about_cluster, _) = rules.split_once("name: holdfast-runs").unwrap();
        let alerts = about_cluster
            .lines()
            .filter_map(|line| line.trim().strip_prefix("- alert: Holdfast"));
        // Without any node, there is no status.
        let alerts: Vec<&str> = alerts.filter(|alert| *alert != "AllNodesDown").collect();
        assert_eq!(alerts, ALERTS.map(|(alert, ..)| alert));
        assert_eq!(of(&healthy()), []);
        for (alert, cause, kind) in ALERTS {
            let mut status = healthy();
            cause(&mut status);
            assert!(
                of(&status).iter().any(|warning| warning.kind == kind),
                "{alert}"
            );
        }
    }

    #[test]
    fn an_overload_is_reported_with_the_workflow_and_the_caller() {
        let mut status = healthy();
        status.groups[0].overload = Some(v1::Overload {
            workflow: "import".to_owned(),
            message: String::new(),
            caller: "10.0.0.7".to_owned(),
        });
        let expected = "more work for import than it can commit from 10.0.0.7;";
        assert!(
            of(&status)[0].message.contains(expected),
            "{:?}",
            of(&status)
        );
    }

    #[test]
    fn a_log_that_is_held_back_is_reported_with_its_size_and_the_reason() {
        let mut status = healthy();
        status.nodes[1].held_log = Some(v1::HeldLog {
            follower_bytes: 0,
            archive_bytes: 70_000_000,
            snapshot_bytes: 0,
        });
        let warnings = of(&status);
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert_eq!(warnings[0].kind, WarningKind::LogHeld);
        let expected = "node 2 cannot free 70 MB of log on its disk, because the archive";
        assert!(warnings[0].message.starts_with(expected), "{warnings:?}");
    }

    #[test]
    fn a_dead_node_a_wrong_clock_no_worker_and_no_backup_are_one_list() {
        let mut status = healthy();
        assert_eq!(of(&status), []);
        status.groups[0].replicas[2].up = Some(false);
        status.nodes[1].wall_clock_unix_ms += DAY_MS;
        (status.groups[0].workers, status.groups[0].open_runs) = (Some(0), 13);
        status.last_backup_unix_ms = Some(0);
        let beginnings = [
            "node 3 is down, and the cluster stops if another one fails",
            "the clock of node 2 shows 2026-03-02 09:30 UTC",
            "no worker is connected, so the 13 open runs",
            "no backup: ",
        ];
        let warnings = of(&status);
        assert_eq!(warnings.len(), beginnings.len(), "{warnings:?}");
        for (warning, beginning) in warnings.iter().zip(beginnings) {
            assert!(warning.message.starts_with(beginning), "{warning:?}");
        }
    }

    #[test]
    fn the_advice_about_most_clocks_has_the_date_that_the_operator_has_to_check() {
        let mut status = healthy();
        status.groups[0].ignored_clock_unix_ms = NOW_MS + 50 * DAY_MS;
        status.nodes[0].wall_clock_unix_ms += 50 * DAY_MS;
        let [warning] = &of(&status)[..] else {
            panic!("{:?}", of(&status));
        };
        for part in [
            "is 50 d behind the clocks of most nodes",
            "Only if it really is 2026-04-20 09:30 UTC now",
            "`holdfast cluster set clock.jump_to=2026-04-20T10:30:00",
            "cannot be taken back",
        ] {
            assert!(warning.message.contains(part), "{part}: {warning:?}");
        }
    }

    #[test]
    fn a_node_of_an_older_release_gives_no_warning_about_what_it_does_not_report() {
        let mut status = healthy();
        (status.last_backup_unix_ms, status.groups[0].workers) = (None, None);
        status.nodes[0].wall_clock_unix_ms = 0;
        assert_eq!(of(&status), []);
    }
}
