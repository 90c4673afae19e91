//! Examines stopped nodes after a majority was lost, and lets one of them continue alone, for `holdfast recover`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::Duration,
};

use futures::future::join_all;
use tokio::{net::TcpStream, time::timeout};

use holdfast_raft::{Clock, StoppedGroup, StoppedNode, StorageFault};
pub use holdfast_scheduler::recovery::keys_at_risk::{IfAtRisk, Risk, RunAtRisk};
use holdfast_scheduler::{recovery::Loss, steps::StepView};

use crate::{
    machine::{
        Engine,
        stopped::{self, written_at},
    },
    storage::{
        data_folder::KeptOwner,
        release::{self, NewerData},
    },
    time::clock::SystemClock,
};

/// How many entries are searched for the time of the last one. The newest ones may belong to an election, and have
/// none.
const ENTRIES_SEARCHED: u64 = 32;
/// A host that works accepts or refuses a connection much sooner, even if the first packet is lost.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How far the clock of a cluster may be ahead of the right time, because most of its nodes had wrong clocks. It never
/// goes back, so it stays ahead for a long time after they are corrected.
const CLOCK_AHEAD_MAX: Duration = Duration::from_hours(7 * 24);

#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error(transparent)]
    NewerData(#[from] NewerData),
    #[error(transparent)]
    Storage(#[from] StorageFault),
    #[error(
        "node {node} is the only voter of its cluster, so there is nothing to recover; start it as usual"
    )]
    IsAlone { node: u64 },
}

/// What a stopped node still has of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survivor {
    pub folder: PathBuf,
    pub node: u64,
    pub cluster: String,
    /// Distinguishes clusters of the same name.
    pub genesis: String,
    pub partitions: Vec<Partition>,
    /// If the node has stopped because it was recovered although the others worked: these others.
    pub other_side: Vec<(u64, String)>,
}

/// The replica of a partition on a stopped node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    pub partition: u32,
    pub last: LastEntry,
    /// When the last entry was written, by the clock of the cluster. 0 if the partition never had a leader.
    pub written_unix_ms: u64,
    /// The sets of voters: two while the members change, otherwise one.
    pub voters: Vec<BTreeSet<u64>>,
    /// The other members, with the addresses for other nodes.
    pub others: Vec<(u64, String)>,
}

/// The last entry that a node has. The node with the greatest one has everything that the others have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastEntry {
    pub term: u64,
    pub index: u64,
}

impl Survivor {
    /// Whether the node needs no other one.
    pub fn is_alone(&self) -> bool {
        let this = BTreeSet::from([self.node]);
        let mut voters = self.partitions.iter().flat_map(|found| &found.voters);
        self.other_side.is_empty() && voters.all(|set| *set == this)
    }

    /// The other nodes, with the addresses for other nodes.
    pub fn others(&self) -> BTreeMap<u64, String> {
        let members = self.partitions.iter().flat_map(|found| &found.others);
        members.chain(&self.other_side).cloned().collect()
    }

    /// The other nodes that accept a connection. Their cluster may work, and only this one may be cut off.
    pub async fn others_that_listen(&self) -> Vec<(u64, String)> {
        let connecting = self.others().into_iter().map(|(node, address)| async move {
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await;
            matches!(connected, Ok(Ok(_))).then_some((node, address))
        });
        join_all(connecting).await.into_iter().flatten().collect()
    }
}

/// A node that continues alone.
#[derive(Debug)]
pub struct Recovered {
    /// The node as it was before.
    pub survivor: Survivor,
    /// The steps and undos that were running when the last entry was written.
    pub interrupted: Vec<StepView>,
    pub at_risk: Vec<RunAtRisk>,
}

/// Examines the data folder of a stopped node. It changes no more than a start would. Blocking.
pub fn examine(folder: &Path) -> Result<Survivor, RecoveryError> {
    let _owner = KeptOwner::of_node(folder);
    release::verify(folder)?;
    let node = StoppedNode::open(folder)?;
    survivor(folder, &node)
}

fn survivor(folder: &Path, node: &StoppedNode) -> Result<Survivor, RecoveryError> {
    let cluster = node.cluster();
    let recovery = cluster.recovery.as_ref();
    let stopped = recovery.filter(|recovery| recovery.continued_by.is_some());
    let other_side = stopped.into_iter().flat_map(|recovery| &recovery.lost);
    let groups = node.groups()?.into_iter();
    let partitions = groups.map(|group| partition(node, group));
    Ok(Survivor {
        folder: folder.to_owned(),
        node: node.node().0,
        cluster: cluster.cluster_id.clone(),
        genesis: cluster.genesis.to_string(),
        partitions: partitions.collect::<Result<_, _>>()?,
        other_side: other_side
            .map(|(member, known)| (member.0, known.peer_address.clone()))
            .collect(),
    })
}

fn partition(node: &StoppedNode, group: StoppedGroup) -> Result<Partition, StorageFault> {
    let id = group.group;
    // All of them are read, so that an entry of a newer release is found before anything is changed.
    node.visit_unapplied(id, &mut |entry| {
        let time = written_at(entry);
        time.map(drop).map_err(|cause| cause.to_string())
    })?;
    let clock = node.with_rows(id, stopped::stored_clock)?;
    let clock = clock.map_err(|fault| StorageFault::NotOurs {
        cause: format!("partition {}: {}", id.0, fault.0),
    })?;
    let mut written_unix_ms = clock.0;
    for entry in node.newest_entries(id, ENTRIES_SEARCHED)? {
        written_unix_ms = written_unix_ms.max(written_at(&entry).unwrap_or_default());
    }
    let last = group.last.map(|last| LastEntry {
        term: last.term,
        index: last.index,
    });
    let others = group.members.into_iter();
    let others = others.filter(|(member, _)| *member != node.node());
    let voters = group.voters.into_iter();
    Ok(Partition {
        partition: id.0,
        last: last.unwrap_or_default(),
        written_unix_ms,
        voters: voters
            .map(|set| set.into_iter().map(|voter| voter.0).collect())
            .collect(),
        others: others
            .map(|(member, known)| (member.0, known.peer_address))
            .collect(),
    })
}

/// Makes a stopped node the only member of its cluster, with everything that it has. All leases end, and the other
/// members are refused from then on. After an interruption the same call continues.
pub async fn recover(folder: &Path, if_at_risk: IfAtRisk) -> Result<Recovered, RecoveryError> {
    let _owner = KeptOwner::of_node(folder);
    release::verify(folder)?;
    let mut node = StoppedNode::open(folder)?;
    let survivor = survivor(folder, &node)?;
    if survivor.is_alone() {
        return Err(RecoveryError::IsAlone {
            node: survivor.node,
        });
    }
    let written = survivor
        .partitions
        .iter()
        .map(|found| found.written_unix_ms);
    let skipped_indexes = skipped_indexes(written.max().unwrap_or_default());
    let recovering = node.recover(
        wall_ms(),
        skipped_indexes,
        Engine::default,
        |_, at, rows| {
            stopped::begin_incarnation(rows, at - skipped_indexes, at, Loss::Majority, if_at_risk)
        },
    );
    let (mut interrupted, mut at_risk) = (Vec::new(), Vec::new());
    for affected in recovering.await? {
        interrupted.extend(affected.interrupted);
        at_risk.extend(affected.at_risk);
    }
    Ok(Recovered {
        survivor,
        interrupted,
        at_risk,
    })
}

fn wall_ms() -> u64 {
    SystemClock::new(Duration::ZERO).wall_ms()
}

/// How many log indexes a cluster leaves out if it continues now from a state of the past, so that all of its fences
/// are new.
pub fn skipped_indexes(written_unix_ms: u64) -> u64 {
    let now_unix_ms = wall_ms();
    // Even if the state seems to come from the future, a later call has to return more.
    let latest = Duration::from_millis(now_unix_ms) + CLOCK_AHEAD_MAX;
    let since = latest.saturating_sub(Duration::from_millis(written_unix_ms));
    holdfast_raft::skipped_indexes(since)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_whose_clock_was_days_ahead_continues_behind_the_first_cluster_that_used_it() {
        let now_unix_ms = wall_ms();
        let days = |days: u64| days * 24 * 3_600_000;
        // The state is three days ahead at the first time. Two days later, it is one day ahead.
        let first = skipped_indexes(now_unix_ms + days(3));
        assert!(skipped_indexes(now_unix_ms + days(1)) >= first + days(2));
    }
}
