//! Warnings about nodes, partitions and workers that are up, but do not work as they should.

use super::{in_two_units, replicas};
use crate::v1::{self, Stage};

// The alerts in `deploy/monitoring/alerts.yml` have the same limits.
const LAG_MAX: u64 = 10_000;
const LEADER_CHANGES_MAX: u32 = 3;
const SYNC_P99_MAX_MS: u32 = 50;
const OUTSIDE_SITE_MAX_MS: u64 = 20 * 60_000;

/// What is slow on a node, what follows from that, and what to do.
pub fn slow_node(node: u64, slowness: &v1::Slowness) -> String {
    let (work, check) = match slowness.stage() {
        Stage::Log => ("a sync of its log", "its disk"),
        Stage::State => ("work in its state database", "its disk and its processors"),
        Stage::Network => ("an answer to other nodes", "its network and its processors"),
        Stage::Scheduling => ("the scheduling of work", "its processors and its disk"),
        Stage::Api => (
            "an answer at its API address",
            "its firewall, its load and advertise.api",
        ),
        Stage::Unspecified => ("its work", "its log"),
    };
    let consequence = if slowness.unfit {
        "it leaves the leadership to quicker nodes"
    } else {
        "there is no quicker majority to take its place"
    };
    let delay = match slowness.delay_ms {
        ms @ ..2_000 => format!("{ms} ms"),
        ms => in_two_units(ms),
    };
    format!("node {node} is slow: {work} takes {delay} or more; {consequence}; check {check}")
}

pub(super) fn slowness(node: &v1::NodeInfo) -> Option<String> {
    Some(slow_node(node.node, node.slowness.as_ref()?))
}

pub(super) fn slow_syncs(node: &v1::NodeInfo) -> Option<String> {
    let id = node.node;
    (node.recent_fsync_p99_ms > SYNC_P99_MAX_MS && node.slowness.is_none()).then(|| {
        format!(
            "more than 1 % of the recent syncs of node {id} took longer than {SYNC_P99_MAX_MS} ms, which slows down commits; \
             check what else writes to its disk"
        )
    })
}

pub(super) fn dropped_lines(node: &v1::NodeInfo) -> Option<String> {
    let id = node.node;
    node.drops_log_lines.then(|| format!("node {id} has dropped log lines; check the program or the file that takes its standard error"))
}

pub(super) fn no_leader(group: &v1::GroupStatus) -> Option<String> {
    let partition = group.group;
    (group.leader == 0 && group.has_quorum == Some(true)).then(|| {
        format!("partition {partition} has no leader at the moment; if that lasts, check the network between the nodes, and their logs")
    })
}

pub(super) fn dispute(group: &v1::GroupStatus) -> Option<String> {
    let partition = group.group;
    group.disputed.then(|| {
        format!("the replicas of partition {partition} have different data and no majority agrees, so workers get no work; see the error HF6002")
    })
}

pub(super) fn leader_changes(group: &v1::GroupStatus) -> Option<String> {
    let (partition, changes) = (group.group, group.recent_leader_changes);
    (changes > LEADER_CHANGES_MAX).then(|| {
        format!(
            "partition {partition} has changed its leader {changes} times in 10 minutes; unless you have restarted nodes, check \
             their logs, their load and their network"
        )
    })
}

pub(super) fn lagging_followers(status: &v1::ClusterStatusReply) -> Vec<String> {
    let lagging =
        replicas(status).filter(|(_, replica)| replica.lag > LAG_MAX && replica.up == Some(true));
    let messages = lagging.map(|(partition, replica)| {
        let (node, lag) = (replica.node, replica.lag);
        format!("node {node} is {lag} entries behind in partition {partition}; unless it is catching up, check its disk and its network")
    });
    messages.collect()
}

pub(super) fn leader_outside_site(status: &v1::ClusterStatusReply) -> Option<String> {
    let site = Some(&status.preferred_site).filter(|site| !site.is_empty())?;
    let is_outside = |leader| {
        status
            .nodes
            .iter()
            .any(|node| node.node == leader && node.site != *site)
    };
    let mut groups = status.groups.iter();
    let group = groups
        .find(|group| is_outside(group.leader) && group.leader_age_ms > OUTSIDE_SITE_MAX_MS)?;
    Some(format!(
        "partition {} has been led outside the preferred site {site} for {}; check the nodes there, and leaders.spread_after",
        group.group,
        in_two_units(group.leader_age_ms)
    ))
}

pub(super) fn troubled_workers(status: &v1::ClusterStatusReply) -> Option<String> {
    let workers = match status
        .groups
        .iter()
        .map(|group| group.troubled_workers)
        .max()?
    {
        0 => return None,
        1 => "a worker is".to_owned(),
        count => format!("{count} workers are"),
    };
    Some(format!(
        "{workers} failing or stalled; `holdfast worker list` shows which, and the log of each says why"
    ))
}
