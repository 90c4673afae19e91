//! Builds the status of the cluster from the replicas of this node and the answers of other nodes.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::future::join_all;
use prost::Message;
use tonic::{Response, Status};

use holdfast_proto::v1::{self, cluster_server};
use holdfast_raft::{Freshness, NodeId, StateCopy, Status as ReplicaStatus, Verdict};
use holdfast_scheduler::{
    levels,
    rows::{Fault, TypedRows},
    views::{self, WorkflowView},
};

use super::{
    ClusterApi,
    members::{Members, lag, slowness_to_wire},
    sites,
};
use crate::{
    api::{Call, access::Caller, forward::Method, status},
    backup::schedule::LastBackup,
    diagnostics::recent_trouble,
    machine::SnapshotRows,
    metrics::{gauges, sync_times},
    partitions::{
        Partition,
        gate::{Source, WorkName},
    },
    serve::tls,
    storage::{disk::Disk, release},
};

/// A node that does not answer within this time counts as unreachable.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How long `init` waits for the newest feature level, and how often it looks.
const LEVEL_WAIT_MAX: Duration = Duration::from_secs(5);
const LEVEL_POLL_EVERY: Duration = Duration::from_millis(10);

/// The status of each node as reported by itself. `None` if the node did not answer.
pub type NodeStatuses = BTreeMap<u64, Option<v1::ClusterStatusReply>>;

impl ClusterApi {
    /// The members of the cluster, as far as this node knows.
    pub fn nodes(&self) -> Vec<v1::NodeInfo> {
        let mut nodes: BTreeMap<u64, v1::NodeInfo> = BTreeMap::new();
        for partition in self.0.partitions.all() {
            let status = partition.replica.status();
            for (id, member) in &status.members {
                nodes.insert(
                    id.0,
                    v1::NodeInfo {
                        node: id.0,
                        api: member.api_address.clone(),
                        peer: member.peer_address.clone(),
                        voter: status.voters.iter().any(|set| set.contains(id)),
                        incarnation: member.incarnation.to_string(),
                        slowness: self.0.groups.slowness(*id).map(slowness_to_wire),
                        ..v1::NodeInfo::default()
                    },
                );
            }
        }
        nodes.into_values().collect()
    }

    pub(super) fn leaders(&self) -> Vec<v1::PartitionLeader> {
        let leader = |partition: &Arc<Partition>| v1::PartitionLeader {
            partition: partition.number,
            node: partition.known_leader().map_or(0, |node| node.0),
            api: partition.leader_address().unwrap_or_default(),
            term: partition.replica.status().term,
        };
        self.0.partitions.all().iter().map(leader).collect()
    }

    /// The status of the cluster as this node knows it, without the answers of other nodes.
    pub async fn own_status(&self) -> Result<v1::ClusterStatusReply, Status> {
        let reservation = self.0.groups.reservation().ok_or_else(status::not_formed)?;
        let mut groups = Vec::new();
        for partition in self.0.partitions.all() {
            groups.push(self.group_status(&partition).await?);
        }
        let this = self.0.groups.this().id.0;
        let last_backup = LastBackup::of_cluster(&self.0).await;
        let level_holders = self.0.groups.level_holders().into_iter();
        let mut reply = v1::ClusterStatusReply {
            cluster: reservation.cluster_id.clone(),
            cluster_id: reservation.cluster_id,
            genesis: reservation.genesis.to_string(),
            partitions: reservation.partitions,
            nodes: self.nodes_with_sites(),
            preferred_site: sites::preferred(&self.0).unwrap_or_default(),
            groups,
            answering_node: this,
            version: release::name(),
            newest_level: levels::NEWEST.0,
            level_held_by: level_holders.map(|node| node.0).collect(),
            disk_free_percent: self.0.disk.free_percent(),
            disk_mark: disk_mark(&self.0.disk).into(),
            fsync_p99_ms: sync_times::fsync_p99_ms(),
            problem: self.problem().unwrap_or_default(),
            last_backup_unix_ms: last_backup
                .map(|last| last.map_or(0, |backup| backup.made_unix_ms)),
            wall_clock_unix_ms: self.0.clock.wall_ms(),
            wrong_clock_rate_permille: self.0.clock_rate.lock().wrong_permille(),
            expiring_keys: gauges::expiring_keys(&self.0),
            ..v1::ClusterStatusReply::default()
        };
        let own = reply.nodes.iter_mut().find(|node| node.node == this);
        if let Some(own) = own {
            own.version.clone_from(&reply.version);
            own.newest_level = reply.newest_level;
            own.disk_free_percent = Some(reply.disk_free_percent);
            own.disk_mark = reply.disk_mark;
            own.timing_problem = self.0.timing_problem().unwrap_or_default();
            own.backup_problem = self.0.backups.problem().unwrap_or_default();
            let held = self.0.groups.held_log();
            own.held_log = Some(v1::HeldLog {
                archive_bytes: held.archive_bytes,
                snapshot_bytes: held.snapshot_bytes,
                follower_bytes: held.follower_bytes,
            });
            let certificate = self.0.forwarder.tls.as_ref();
            let expiry = certificate.and_then(|own| tls::near_expiry_unix_ms(own, &*self.0.clock));
            own.certificate_expires_unix_ms = expiry.unwrap_or_default();
            recent_trouble::add_to(own);
            own.list_overload = self.0.scans.overload();
            own.wall_clock_unix_ms = reply.wall_clock_unix_ms;
            own.wrong_clock_rate_permille = reply.wrong_clock_rate_permille;
        }
        summarize_quorums(&mut reply);
        Ok(reply)
    }

    /// Why the cluster does not work with this node, and what to do.
    fn problem(&self) -> Option<String> {
        let partitions = self.0.partitions.all();
        let mut replicas = partitions.iter().map(|partition| &partition.replica);
        let failure = replicas.find_map(holdfast_raft::Replica::failure);
        failure.or_else(|| self.0.membership.problem())
    }

    /// The leaders of a new cluster raise it to the newest feature level once they have heard from every member. It stays
    /// at the oldest served one if a member has the previous release, or holds the level.
    pub(super) async fn wait_for_newest_level(&self) {
        let is_settled = |status: v1::ClusterStatusReply| {
            let level = if status.level_held_by.is_empty() {
                levels::NEWEST
            } else {
                levels::OLDEST_SERVED
            };
            let risen = status.groups.iter().filter(|group| group.level >= level.0);
            risen.count() == status.partitions as usize
        };
        let waiting = async {
            while !self.own_status().await.is_ok_and(is_settled) {
                tokio::time::sleep(LEVEL_POLL_EVERY).await;
            }
        };
        if tokio::time::timeout(LEVEL_WAIT_MAX, waiting).await.is_err() {
            tracing::info!("the new cluster has not reached the newest feature level yet");
        }
    }

    async fn group_status(&self, partition: &Partition) -> Result<v1::GroupStatus, Status> {
        let read = self.0.read(partition, Freshness::Stale, |rows| {
            let workers = views::sessions(rows)?.len();
            Ok((
                count_open_runs(rows)?,
                u32::try_from(workers).ok(),
                rows.partition()?.unwrap_or_default(),
            ))
        });
        let read = read.await;
        let status = partition.replica.status();
        let members = Members::of(&partition.replica);
        let this = self.0.groups.this().id;
        let own = members.all.get(&this);
        let has_stopped = own.is_some_and(|own| own.failure.is_some());
        let (open_runs, workers, group) = match read {
            Ok((found, _)) => found,
            // A replica with damaged rows answers no reads, but its node can say that it has stopped.
            Err(_) if has_stopped => <_>::default(),
            Err(refusal) => return Err(refusal),
        };
        let leader = partition.known_leader();
        let (_, digest) = partition.replica.digest();
        let quorum_ack_age_ms = status.quorum_ack_age.map_or(0, |age| age.as_millis());
        let copies = partition.replica.state_copies();
        let (now, gap_ms) = (partition.approximate_now(), partition.clock.gap_ms());
        let joining = self.0.groups.joining();
        let joining = joining.filter(|joining| joining.group.0 == partition.number);
        let silent_for = joining.map_or(Duration::ZERO, |joining| joining.silent_for());
        let replicas = status.members.keys().map(|id| v1::ReplicaStatus {
            copy: state_copy(*id, &copies),
            ..replica_status(*id, &status, &members, partition.clock.epoch())
        });
        Ok(v1::GroupStatus {
            group: partition.number,
            leader: leader.map_or(0, |node| node.0),
            term: status.term,
            epoch: group.epoch,
            last_log: status.last_log.unwrap_or(0),
            committed: status.committed.unwrap_or(0),
            applied: status.applied.unwrap_or(0),
            snapshot: status.snapshot.unwrap_or(0),
            purged: status.purged.unwrap_or(0),
            replicas: replicas.collect(),
            open_runs,
            workers,
            runs_without_wake_source: partition.without_wake_source.load(Ordering::Relaxed) as u64,
            quorum_ack_age_ms: u64::try_from(quorum_ack_age_ms).unwrap_or(u64::MAX),
            digest: format!("{digest:032x}"),
            told_by: this.0,
            has_quorum: Some(members.has_quorum()),
            may_fail: members.may_fail.unwrap_or_default(),
            level: group.level.0,
            ignored_clock_unix_ms: gap_ms.map_or(0, |gap_ms| now.0.saturating_add(gap_ms)),
            clock_unix_ms: now.0,
            joining_node: joining.map_or(0, |joining| joining.node.0),
            joining_silent_ms: u64::try_from(silent_for.as_millis()).unwrap_or(u64::MAX),
            recent_leader_changes: self.0.diagnostics.recent_leader_changes(partition.number),
            leader_age_ms: self.0.diagnostics.leader_age_ms(partition.number),
            troubled_workers: partition.troubled_workers.load(Ordering::Relaxed),
            overload: partition.gate.overload().map(overload),
            multiplying_workflows: (partition.growth.multiplying().iter())
                .map(ToString::to_string)
                .collect(),
            disputed: matches!(partition.replica.verdict(), Verdict::Disputed(_)),
        })
    }

    /// The status of the cluster, with each partition as its leader sees it, and the release of each node.
    pub(super) async fn cluster_status(&self) -> Result<v1::ClusterStatusReply, Status> {
        let mut reply = self.own_status().await?;
        let this = reply.answering_node;
        let others = reply.nodes.iter();
        let others = others.filter(|node| node.node != this && may_answer(&reply, node.node));
        let statuses = self.node_statuses(others).await;
        // A node that was removed knows only the members of that time.
        let mut answers = statuses.values().flatten();
        if let Some(current) = answers.find(|status| has_removed(status, &reply)) {
            reply.nodes.clone_from(&current.nodes);
            reply.groups.clone_from(&current.groups);
        }
        for node in &mut reply.nodes {
            if let Some(status) = statuses.get(&node.node).and_then(Option::as_ref) {
                node.version.clone_from(&status.version);
                node.newest_level = status.newest_level;
                node.disk_free_percent = Some(status.disk_free_percent);
                node.disk_mark = status.disk_mark;
                let own = status.nodes.iter().find(|own| own.node == node.node);
                node.backup_problem = own.map_or_default(|own| own.backup_problem.clone());
                node.held_log = own.and_then(|own| own.held_log);
                if let Some(own) = own {
                    node.site.clone_from(&own.site);
                    node.timing_problem.clone_from(&own.timing_problem);
                    node.certificate_expires_unix_ms = own.certificate_expires_unix_ms;
                    node.has_expiring_client = own.has_expiring_client;
                    node.drops_log_lines = own.drops_log_lines;
                    node.recent_fsync_p99_ms = own.recent_fsync_p99_ms;
                    node.list_overload.clone_from(&own.list_overload);
                }
                node.wall_clock_unix_ms = status.wall_clock_unix_ms;
                node.wrong_clock_rate_permille = status.wrong_clock_rate_permille;
            }
        }
        for group in &mut reply.groups {
            if let Some(by_leader) = find_by_leader(group, &reply.genesis, &statuses) {
                *group = by_leader.clone();
            }
        }
        summarize_quorums(&mut reply);
        Ok(reply)
    }

    /// Requests the own status of several nodes at once.
    pub async fn node_statuses(&self, nodes: impl Iterator<Item = &v1::NodeInfo>) -> NodeStatuses {
        let message = v1::ClusterStatusRequest { own: true };
        let method = Method::new(cluster_server::SERVICE_NAME, "status");
        let call = Call::own(method, message);
        self.call_nodes(nodes, &call, ANSWER_MAX).await
    }

    /// Makes the same call at several nodes at once. The reply is `None` for a node that failed or
    /// did not answer in time.
    pub(super) async fn call_nodes<M, T>(
        &self,
        nodes: impl Iterator<Item = &v1::NodeInfo>,
        call: &Call<M>,
        timeout: Duration,
    ) -> BTreeMap<u64, Option<T>>
    where
        M: Message + Clone + 'static,
        T: Message + Default + 'static,
    {
        let calls = nodes.map(|node| async move {
            let called = self.0.forwarder.call(&node.api, 0, call.clone());
            let reply = tokio::time::timeout(timeout, called).await;
            let reply = reply.ok().and_then(Result::ok);
            (node.node, reply.map(Response::into_inner))
        });
        join_all(calls).await.into_iter().collect()
    }
}

fn overload(source: Source) -> v1::Overload {
    let mut overload = v1::Overload {
        caller: source.host.map_or_default(|host| host.to_string()),
        ..v1::Overload::default()
    };
    match source.name {
        WorkName::Workflow(name) => overload.workflow = name.to_string(),
        WorkName::Message(name) => overload.message = name.to_string(),
    }
    overload
}

/// Removes what a key that is limited to some workflows may not know about the work of others.
pub(super) fn hide_other_workflows(status: &mut v1::ClusterStatusReply, caller: &Caller) {
    if !caller.has_workflow_limits() {
        return;
    }
    for group in &mut status.groups {
        let workflows = &mut group.multiplying_workflows;
        workflows.retain(|workflow| caller.permits_workflow(workflow));
    }
    let of_groups = status.groups.iter_mut().map(|group| &mut group.overload);
    let of_nodes = status.nodes.iter_mut().map(|node| &mut node.list_overload);
    for overload in of_groups.chain(of_nodes).flatten() {
        if !caller.permits_workflow(&overload.workflow) {
            *overload = v1::Overload::default();
        }
    }
}

fn count_open_runs(rows: &SnapshotRows<'_, '_>) -> Result<u64, Fault> {
    let workflows = views::workflows(rows)?;
    let versions = workflows.iter().flat_map(|workflow| &workflow.versions);
    let open_runs: u64 = versions.map(|(row, _)| WorkflowView::open_runs(row)).sum();
    let missing = views::missing_workflows(rows)?;
    let waiting: u64 = missing
        .iter()
        .flat_map(|workflow| workflow.open.values())
        .sum();
    Ok(open_runs + waiting)
}

/// The status of a partition as its leader has described it. This node may not know the newest leader, and another node
/// may not know yet that it has lost its leadership.
fn find_by_leader<'a>(
    own: &v1::GroupStatus,
    genesis: &str,
    statuses: &'a NodeStatuses,
) -> Option<&'a v1::GroupStatus> {
    let nodes = statuses.values().flatten();
    let nodes = nodes.filter(|status| status.genesis == genesis);
    let groups = nodes.flat_map(|status| &status.groups);
    let by_leaders = groups.filter(|group| {
        group.group == own.group && group.leader == group.told_by && group.term >= own.term
    });
    by_leaders.max_by_key(|group| group.term)
}

/// Whether a node, which has the status `other`, knows that the one with the status `own` is not a member any more. It
/// has to lead a majority, or to know a committed entry that `own` lacks.
fn has_removed(other: &v1::ClusterStatusReply, own: &v1::ClusterStatusReply) -> bool {
    let this = other.answering_node;
    let is_leader = other.groups.iter().any(|group| group.leader == this);
    let is_ahead = other.groups.iter().any(|group| {
        let mut known = own.groups.iter();
        known.any(|known| known.group == group.group && known.last_log < group.committed)
    });
    let is_newer = is_ahead || (is_leader && other.has_quorum == Some(true));
    let mut members = other.nodes.iter();
    let is_member = members.any(|node| node.node == own.answering_node);
    is_newer && other.genesis == own.genesis && !is_member
}

/// Whether a node leads a partition, or is not known to be down. Other nodes would only delay a reply. A node whose
/// replica has stopped still answers.
fn may_answer(reply: &v1::ClusterStatusReply, node: u64) -> bool {
    let is_leader = reply.groups.iter().any(|group| group.leader == node);
    let mut replicas = reply.groups.iter().flat_map(|group| &group.replicas);
    let is_down =
        |replica: &v1::ReplicaStatus| replica.up == Some(false) && replica.failure.is_empty();
    is_leader || !replicas.any(|replica| replica.node == node && is_down(replica))
}

fn replica_status(
    id: NodeId,
    status: &ReplicaStatus,
    members: &Members,
    epoch: Option<u64>,
) -> v1::ReplicaStatus {
    let last_log = status.last_log.unwrap_or(0);
    let replicated = status.replication.get(&id).copied().flatten();
    // The leader has its whole log.
    let own = (status.is_leader && status.leader == Some(id)).then_some(last_log);
    let matched = replicated.or(own);
    let lag = if status.is_leader {
        lag(last_log, matched, epoch)
    } else {
        0 // only the leader knows
    };
    let member = members.all.get(&id);
    v1::ReplicaStatus {
        node: id.0,
        matched: matched.unwrap_or(0),
        lag,
        voter: status.voters.iter().any(|set| set.contains(&id)),
        up: member.map(|member| member.is_up),
        since_unix_ms: member.map_or(0, |member| member.since_unix_ms),
        copy: None,
        failure: member
            .and_then(|member| member.failure.clone())
            .unwrap_or_default(),
    }
}

fn disk_mark(disk: &Disk) -> v1::DiskMark {
    if disk.is_below_hard() {
        v1::DiskMark::Hard
    } else if disk.is_below_soft() {
        v1::DiskMark::Soft
    } else {
        v1::DiskMark::Unspecified
    }
}

fn state_copy(id: NodeId, copies: &[StateCopy]) -> Option<v1::StateCopy> {
    let copy = copies.iter().find(|copy| copy.node == id)?;
    Some(v1::StateCopy {
        copied_bytes: copy.progress.bytes,
        total_bytes: copy.progress.total_bytes,
    })
}

/// Summarizes over all partitions whether there is a quorum, and how many more nodes may fail.
fn summarize_quorums(reply: &mut v1::ClusterStatusReply) {
    let groups = || reply.groups.iter();
    let has_quorum = groups().all(v1::GroupStatus::has_quorum);
    let may_fail = groups().map(|group| group.may_fail).min();
    reply.has_quorum = Some(has_quorum);
    reply.may_fail = may_fail.unwrap_or_default();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::DiskMarks;

    fn group(told_by: u64, leader: u64, term: u64) -> v1::GroupStatus {
        v1::GroupStatus {
            group: 1,
            told_by,
            leader,
            term,
            ..v1::GroupStatus::default()
        }
    }

    #[test]
    fn the_status_has_the_lowest_mark_that_the_free_space_is_below() {
        let marks = DiskMarks {
            soft_percent: 15,
            hard_percent: 5,
        };
        let mark = |free: u64| {
            let disk = Disk::with_space(Box::new(move || Some((free, 100))), marks);
            disk_mark(&disk)
        };
        let (none, soft) = (v1::DiskMark::Unspecified, v1::DiskMark::Soft);
        let hard = v1::DiskMark::Hard;
        assert_eq!([15, 14, 5, 4].map(mark), [none, soft, soft, hard]);
    }

    #[test]
    fn a_node_that_knows_only_an_earlier_leader_shows_the_partition_as_the_newest_one_sees_it() {
        let groups = [group(1, 1, 5), group(2, 2, 6), group(3, 2, 6)];
        let statuses = groups.map(|group| {
            let node = group.told_by;
            let status = v1::ClusterStatusReply {
                genesis: "g1".to_owned(),
                groups: vec![group],
                ..v1::ClusterStatusReply::default()
            };
            (node, Some(status))
        });
        let statuses = NodeStatuses::from(statuses);
        let find = |own: &v1::GroupStatus, genesis: &str| {
            find_by_leader(own, genesis, &statuses).map(|group| group.told_by)
        };
        assert_eq!(find(&group(4, 1, 5), "g1"), Some(2));
        assert_eq!(find(&group(4, 4, 7), "g1"), None, "this node leads");
        assert_eq!(find(&group(4, 1, 5), "g2"), None, "another cluster");
    }
}
