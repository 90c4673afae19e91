//! Checks that run after each millisecond of simulated time, and those at the end.
//!
//! The checks never change the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use holdfast_node::machine::{Engine, SnapshotRows};
use holdfast_raft::platform::sim::{self, StateChange};
use holdfast_raft::{GroupId, LeaderHint, LogId, Replica, Verdict};
use holdfast_scheduler::invariants;
use holdfast_scheduler::memory_indexes::MemoryIndexes;

use super::node::Node;

/// One bug causes many violations, and the first ones say most about it.
const VIOLATIONS_MAX: usize = 20;

/// Longer than the time between two heartbeats in any plan.
const QUORUM_ACK_AGE_MAX: Duration = Duration::from_secs(1);

/// A log entry as the first node has applied it.
#[derive(Debug, Clone, Copy)]
struct FirstApplied {
    id: LogId,
    /// The hash of its bytes; unknown if the node got the entry in a snapshot.
    hash: Option<u32>,
    /// The running digest of all rows.
    digest: u128,
}

#[derive(Debug, Clone, Copy, Default)]
struct ProcessProgress {
    boot: u64,
    applied: Option<u64>,
}

/// The keys of the maps are group and log index, group and term, or group and node.
#[derive(Default)]
pub struct Checks {
    pub violations: Vec<String>,
    /// Entries that were applied, on all replicas together.
    pub applied: u64,
    /// Snapshots that were installed.
    pub installed: u64,
    entries: BTreeMap<(u32, u64), FirstApplied>,
    leaders: BTreeMap<(u32, u64), u64>,
    /// The greatest term and leader that each node has accepted.
    votes: BTreeMap<(u32, u64), (u64, u64)>,
    /// What the trace says about the leader, as each node sees it.
    traced_leaders: BTreeMap<(u32, u64), Option<(LeaderHint, Option<u64>)>>,
    progress: BTreeMap<(u32, u64), ProcessProgress>,
    state_checks: u64,
    /// Whether the voters never change, so that a majority can be counted.
    has_fixed_voters: bool,
}

impl Checks {
    pub fn new(has_fixed_voters: bool) -> Self {
        Self {
            has_fixed_voters,
            ..Self::default()
        }
    }

    pub fn add_violation(&mut self, description: String) {
        sim::trace(&format!("VIOLATED {description}"));
        if self.violations.len() < VIOLATIONS_MAX {
            let now_ms = sim::now_ms();
            self.violations
                .push(format!("at {now_ms} ms: {description}"));
        }
    }

    /// The number of terms that had a leader, in all groups together.
    pub fn leaders(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// The entry with this index, once a node has applied it.
    pub fn applied_entry(&self, group: u32, index: u64) -> Option<LogId> {
        self.entries.get(&(group, index)).map(|first| first.id)
    }

    /// The checks after each millisecond.
    pub fn check(&mut self, nodes: &[Node]) {
        for applied in sim::take_state_changes() {
            self.check_applied(&applied, nodes);
        }
        for node in nodes {
            self.check_leaders(node);
        }
    }

    /// A process applies entries in order, and all nodes apply the same entries with the same
    /// result.
    fn check_applied(&mut self, applied: &StateChange, nodes: &[Node]) {
        let (node, group, index) = (applied.node, applied.group, applied.id.index);
        match applied.hash {
            Some(_) => self.applied += 1,
            None => self.installed += 1,
        }
        let boot = nodes.iter().find(|other| other.id == node);
        let boot = boot.map_or(0, |node| node.boots);
        let progress = self.progress.entry((group, node)).or_default();
        if progress.boot != boot {
            *progress = ProcessProgress {
                boot,
                applied: None,
            };
        }
        let before = progress.applied.replace(index);
        if before >= Some(index) {
            self.add_violation(format!(
                "S19: n{node} g{group} applied entry {index} after {before:?}"
            ));
        }
        let Some(first) = self.entries.get_mut(&(group, index)) else {
            let first = FirstApplied {
                id: applied.id,
                hash: applied.hash,
                digest: applied.digest,
            };
            self.entries.insert((group, index), first);
            self.check_durable(applied, nodes);
            return;
        };
        let known = *first;
        first.hash = first.hash.or(applied.hash);
        let has_same_bytes =
            known.hash.is_none() || applied.hash.is_none() || known.hash == applied.hash;
        if known.id != applied.id || !has_same_bytes {
            self.add_violation(format!(
                "S19: n{node} g{group} applied {:?} as entry {index}, another node applied {:?}",
                applied.id, known.id
            ));
        }
        if known.digest != applied.digest {
            self.add_violation(format!(
                "S15: n{node} g{group} has other rows than another node after entry {index}"
            ));
        }
    }

    /// An entry is on the disks of a majority before any node applies it.
    fn check_durable(&mut self, applied: &StateChange, nodes: &[Node]) {
        if !self.has_fixed_voters {
            return;
        }
        let has_entry = |node: &&Node| sim::is_durable(&node.folder, applied.group, applied.id);
        let durable = nodes.iter().filter(has_entry).count();
        if durable * 2 <= nodes.len() {
            self.add_violation(format!(
                "S19: n{} g{} applied entry {} when it was on the disks of {durable} of {} nodes",
                applied.node,
                applied.group,
                applied.id.index,
                nodes.len()
            ));
        }
    }

    /// Writes to the trace when a node sees another leader or acts in another epoch.
    fn trace_leader(&mut self, node: &Node, group: u32, hint: LeaderHint) {
        let process = node.process.as_ref();
        let partitions = process.map(|process| process.parts.partitions.all());
        let partitions = partitions.unwrap_or_default();
        let partition = partitions
            .iter()
            .find(|partition| partition.number == group);
        let epoch = partition.and_then(|partition| partition.clock.epoch());
        let now = Some((hint, epoch));
        let before = self.traced_leaders.entry((group, node.id)).or_default();
        if *before != now {
            *before = now;
            let (term, leader) = (hint.term, hint.leader.map_or(0, |leader| leader.0));
            let is_self = hint.is_self;
            sim::trace(&format!(
                "n{} g{group} hint t{term} leader n{leader} self {is_self} epoch {epoch:?}",
                node.id
            ));
        }
    }

    /// No replica finds other rows than a majority, and no node accepts an older leader again.
    fn check_leaders(&mut self, node: &Node) {
        let Some(groups) = node.groups() else { return };
        for replica in groups.replicas().borrow().iter() {
            let group = replica.group().0;
            let hint = *replica.watch_leader().borrow();
            self.trace_leader(node, group, hint);
            if let Some(leader) = hint.leader
                && !self.leaders.contains_key(&(group, hint.term))
            {
                sim::trace(&format!("g{group} t{} led by n{}", hint.term, leader.0));
                self.leaders.insert((group, hint.term), leader.0);
            }
            let verdict = replica.verdict();
            if verdict != Verdict::Consistent {
                self.add_violation(format!("S15: n{} g{group} finds {verdict:?}", node.id));
            }
            // Leaders are ordered by term and node. This also holds over restarts.
            let vote = (hint.term, hint.leader.map_or(0, |leader| leader.0));
            let last = self.votes.entry((group, node.id)).or_default();
            if vote.0 < last.0 || (vote.0 == last.0 && vote.1 != 0 && vote.1 < last.1) {
                let last = *last;
                self.add_violation(format!(
                    "S19: n{} g{group} accepted leader {vote:?} (term, node) after {last:?}",
                    node.id
                ));
            } else if vote > *last {
                *last = vote;
            }
        }
    }

    /// Runs the core's own consistency check on the next node. One node is enough at a time,
    /// because all have the same rows.
    pub fn check_state(&mut self, nodes: &[Node]) {
        self.state_checks += 1;
        let next = usize::try_from(self.state_checks).unwrap_or(0) % nodes.len();
        let node = &nodes[next];
        let Some(groups) = node.groups() else { return };
        for replica in groups.replicas().borrow().iter() {
            self.check_state_of(node, replica);
        }
    }

    fn check_state_of(&mut self, node: &Node, replica: &Replica<Engine>) {
        let group = replica.group().0;
        let problems = replica.look(|rows| {
            let rows = SnapshotRows(rows);
            MemoryIndexes::rebuild(&rows).and_then(|indexes| invariants::check(&rows, &indexes))
        });
        match problems {
            Ok(problems) => {
                for problem in problems {
                    self.add_violation(format!("n{} g{group}: {problem}", node.id));
                }
            }
            Err(fault) => self.add_violation(format!("n{} g{group}: {fault:?}", node.id)),
        }
    }
}

/// Whether all members of each group have applied the whole log with the same result. The error
/// says which do not.
pub fn have_converged(nodes: &[Node]) -> Result<(), String> {
    let mut first_members: BTreeMap<u32, (u64, u64, u128)> = BTreeMap::new();
    for node in nodes.iter().filter(|node| !node.is_out) {
        let groups = node.groups().ok_or(format!("n{} is not open", node.id))?;
        let replicas = groups.replicas().borrow().clone();
        if replicas.is_empty() {
            return Err(format!("n{} has no group", node.id));
        }
        for replica in replicas {
            let group = replica.group().0;
            let members = members(nodes, replica.group());
            if members.is_empty() {
                return Err(format!("g{group} has no leader"));
            }
            if !members.contains(&node.id) {
                continue;
            }
            let (applied, digest) = replica.digest();
            let last = replica.status().last_log.unwrap_or(0);
            if applied != last {
                return Err(format!("n{} g{group} applied {applied} of {last}", node.id));
            }
            let member = (node.id, applied, digest);
            let first = *first_members.entry(group).or_insert(member);
            if (first.1, first.2) != (applied, digest) {
                return Err(format!(
                    "g{group}: n{} is at {applied} ({digest:032x}), n{} at {} ({:032x})",
                    node.id, first.0, first.1, first.2
                ));
            }
        }
    }
    if first_members.is_empty() {
        return Err("no node has a group".to_owned());
    }
    Ok(())
}

/// Compares all rows of replicas that have applied the same entries. [`have_converged`] compares
/// only their digests.
pub fn compare_rows(nodes: &[Node]) -> Vec<String> {
    let mut known: BTreeMap<(u32, u64), (u64, Vec<(Bytes, Bytes)>)> = BTreeMap::new();
    let mut problems = Vec::new();
    for node in nodes {
        let Some(groups) = node.groups() else {
            continue;
        };
        for replica in groups.replicas().borrow().iter() {
            let group = replica.group().0;
            let rows = replica.look(|rows| {
                rows.scan(&[], &[0xff; 64], usize::MAX)
                    .map(|found| (rows.applied(), found))
            });
            let (applied, rows) = match rows {
                Ok(found) => found,
                Err(fault) => {
                    problems.push(format!("n{} g{group}: {fault}", node.id));
                    continue;
                }
            };
            match known.get(&(group, applied)) {
                None => drop(known.insert((group, applied), (node.id, rows))),
                Some((other, other_rows)) if *other_rows != rows => problems.push(format!(
                    "S20: g{group}: n{} and n{other} have other rows after entry {applied}",
                    node.id
                )),
                Some(_) => {}
            }
        }
    }
    problems
}

/// Whether the node believes that it leads the group.
pub fn is_leader(node: &Node, group: u32) -> bool {
    let process = node.process.as_ref();
    let partitions = process.map(|process| process.parts.partitions.all());
    let partitions = partitions.unwrap_or_default();
    partitions.iter().any(|partition| {
        partition.number == group && partition.replica.watch_leader().borrow().is_self
    })
}

/// Whether each group has a leader that accepts commands. A leader that was just elected still
/// refuses them, and one that is cut off cannot commit them.
pub fn have_active_leaders(nodes: &[Node], partitions: u32) -> bool {
    let is_active = |node: &Node, group: u32| {
        let Some(process) = &node.process else {
            return false;
        };
        // Outside of its runtime, a node would measure ages with the real clock.
        let _clock = process.runtime.enter();
        process.parts.partitions.all().iter().any(|partition| {
            let leads = partition.replica.watch_leader().borrow().is_self;
            let ack_age = partition.replica.status().quorum_ack_age;
            let is_followed = ack_age.is_some_and(|age| age < QUORUM_ACK_AGE_MAX);
            partition.number == group && leads && is_followed && partition.clock.epoch().is_some()
        })
    };
    (1..=partitions).all(|group| nodes.iter().any(|node| is_active(node, group)))
}

/// The voters of a group as its leader knows them; empty if there is no leader.
pub fn members(nodes: &[Node], group: GroupId) -> BTreeSet<u64> {
    for node in nodes {
        let Some(groups) = node.groups() else {
            continue;
        };
        for replica in groups.replicas().borrow().iter() {
            if replica.group() == group && replica.watch_leader().borrow().is_self {
                let voters = replica.status().voters;
                return voters.iter().flatten().map(|id| id.0).collect();
            }
        }
    }
    BTreeSet::new()
}
