//! Faults of processes, links, slow disks, members and clocks.
//!
//! The plan of a seed says which kinds of faults it has; their times and targets are random. Every
//! fault ends by itself or when the cluster is healed.

use std::sync::Arc;

use holdfast_raft::NodeId;
use holdfast_raft::platform::sim::disk::End;
use holdfast_raft::platform::sim::net::{self, Link};
use holdfast_raft::platform::sim::{self, Dice, DiskBehaviour};

use super::checks::members;
use super::node::{Node, peer_address};
use super::plan::Plan;

/// The end of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Repair {
    /// Repairs the link from one node to another.
    Link(u64, u64),
    /// Gives a node its normal disk again.
    Disk(u64),
}

pub struct Nemesis {
    rng: Dice,
    next_at_ms: u64,
    /// The repairs to come, with the time of each.
    repairs: Vec<(u64, Repair)>,
    /// Processes that were ended.
    pub ends: u64,
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Kill,
    PowerCut,
    /// A node is down for so long that the log it needs may be purged.
    LongOutage,
    AllNodesAtOnce,
    /// A node cannot reach the others.
    Cut,
    /// A single link is cut in one direction.
    OneWayCut,
    /// Short cuts of a node that follow each other quickly.
    Flapping,
    SlowLink,
    SlowDisk,
    Transfer,
    MembershipChange,
    /// A process stops and continues later.
    Pause,
    /// A wall clock jumps.
    Clock,
}

/// How far a wall clock jumps: a small error, daylight saving time, a wrong day, and 11 days.
const CLOCK_JUMPS_MS: [i64; 4] = [200, 3_600_000, 86_400_000, 1_000_000_000];

const CUT: Link = Link {
    is_cut: true,
    ..Link::GOOD
};

impl Nemesis {
    pub fn new(seed: u64) -> Self {
        Self {
            rng: Dice::new(seed),
            next_at_ms: 0,
            repairs: Vec::new(),
            ends: 0,
        }
    }

    /// Ends the faults that are over, and injects the next one if it is time.
    pub fn step(&mut self, nodes: &mut [Node], plan: &Plan) {
        self.repair(nodes, plan);
        if sim::now_ms() < self.next_at_ms {
            return;
        }
        let interval = plan.fault_interval_ms;
        let wait = self.rng.between(interval / 2, interval + interval / 2);
        self.next_at_ms = sim::now_ms() + wait;
        let faults = faults_of(plan);
        if faults.is_empty() {
            return;
        }
        let fault = faults[self.random_index(faults.len())];
        sim::trace(&format!("nemesis {fault:?}"));
        self.inject(fault, nodes, plan);
    }

    fn repair(&mut self, nodes: &[Node], plan: &Plan) {
        let now_ms = sim::now_ms();
        let all = std::mem::take(&mut self.repairs);
        let (due, later): (Vec<_>, Vec<_>) = all.into_iter().partition(|(at, _)| *at <= now_ms);
        self.repairs = later;
        for (_, repair) in due {
            match repair {
                Repair::Link(from, to) => net::set_link(from, to, None),
                Repair::Disk(id) => {
                    let node = nodes.iter().find(|node| node.id == id);
                    if let Some(process) = node.and_then(|node| node.process.as_ref()) {
                        process.platform.set_disk(plan.disk_behaviour);
                    }
                }
            }
        }
    }

    fn random_index(&mut self, len: usize) -> usize {
        usize::try_from(self.rng.below(len as u64)).unwrap_or(0)
    }

    /// A time until which a fault lasts.
    fn random_end(&mut self, min_ms: u64, max_ms: u64) -> u64 {
        sim::now_ms() + self.rng.between(min_ms, max_ms)
    }

    fn stop(&mut self, node: &mut Node, end: End, for_ms: u64) {
        if node.process.is_some() {
            self.ends += 1;
            node.end(end, &mut self.rng);
            node.back_at_ms = Some(sim::now_ms() + for_ms);
        }
    }

    fn inject(&mut self, fault: Fault, nodes: &mut [Node], plan: &Plan) {
        let at = self.random_index(nodes.len());
        match fault {
            Fault::Kill => {
                let for_ms = self.rng.between(1, 1_500);
                self.stop(&mut nodes[at], End::Killed, for_ms);
            }
            Fault::PowerCut => {
                let for_ms = self.rng.between(100, 3_000);
                self.stop(&mut nodes[at], End::PowerLost, for_ms);
            }
            Fault::LongOutage => {
                let for_ms = self.rng.between(6_000, 16_000);
                self.stop(&mut nodes[at], End::Killed, for_ms);
            }
            Fault::AllNodesAtOnce => self.stop_all(nodes),
            Fault::Cut => {
                let until = self.random_end(200, 5_000);
                for other in other_nodes(nodes, at) {
                    self.cut_both_ways(nodes[at].id, other, until);
                }
            }
            Fault::OneWayCut => {
                let until = self.random_end(200, 5_000);
                let to = self.random_index(nodes.len());
                self.cut(nodes[at].id, nodes[to].id, until);
            }
            Fault::Flapping => {
                for other in other_nodes(nodes, at) {
                    let until = self.random_end(20, 400);
                    self.cut_both_ways(nodes[at].id, other, until);
                }
                self.next_at_ms = self.random_end(50, 600);
            }
            Fault::SlowLink => self.slow_link(nodes, at, plan),
            Fault::SlowDisk => self.slow_disk(&nodes[at], plan),
            Fault::Transfer => {
                let to = self.random_index(nodes.len());
                transfer_leadership(nodes, NodeId(nodes[to].id));
            }
            Fault::MembershipChange => change_membership(nodes, at),
            Fault::Pause => {
                let for_ms = self.rng.between(100, 6_000);
                nodes[at].pause(for_ms);
            }
            Fault::Clock => self.set_clock(&nodes[at]),
        }
    }

    fn stop_all(&mut self, nodes: &mut [Node]) {
        let end = if self.rng.chance(50) {
            End::PowerLost
        } else {
            End::Killed
        };
        for node in nodes {
            let for_ms = self.rng.between(1, 1_000);
            self.stop(node, end, for_ms);
        }
    }

    fn slow_link(&mut self, nodes: &[Node], at: usize, plan: &Plan) {
        let until = self.random_end(500, 5_000);
        let to = self.random_index(nodes.len());
        let (from, to) = (nodes[at].id, nodes[to].id);
        let slow = Link {
            delay_ms_max: self.rng.between(20, 400),
            lost_permille: self.rng.below(100),
            ..plan.link
        };
        net::set_link(from, to, Some(slow));
        self.repairs.push((until, Repair::Link(from, to)));
    }

    fn slow_disk(&mut self, node: &Node, plan: &Plan) {
        let slow = DiskBehaviour {
            sync_ms_max: self.rng.between(50, 600),
            ..plan.disk_behaviour
        };
        if let Some(process) = &node.process {
            process.platform.set_disk(slow);
            let until = self.random_end(500, 4_000);
            self.repairs.push((until, Repair::Disk(node.id)));
        }
    }

    /// Changes the wall clock of a node, whatever the others show. No leader follows clocks that may be wrong.
    fn set_clock(&mut self, node: &Node) {
        let jump = CLOCK_JUMPS_MS[usize::try_from(self.rng.below(4)).unwrap_or(0)];
        let jump = if self.rng.chance(50) { jump } else { -jump };
        node.set_clock_offset(if self.rng.chance(25) { 0 } else { jump });
    }

    fn cut_both_ways(&mut self, one: u64, other: u64, until: u64) {
        self.cut(one, other, until);
        self.cut(other, one, until);
    }

    fn cut(&mut self, from: u64, to: u64, until: u64) {
        if from != to {
            net::set_link(from, to, Some(CUT));
            self.repairs.push((until, Repair::Link(from, to)));
        }
    }

    /// Ends all faults and starts all nodes again.
    pub fn heal(&mut self, nodes: &mut [Node]) {
        self.repairs.clear();
        for from in nodes.iter().map(|node| node.id) {
            for to in nodes.iter().map(|node| node.id) {
                net::set_link(from, to, None);
            }
        }
        net::set_default_link(Link::GOOD);
        for node in nodes {
            node.resume();
            match &node.process {
                Some(process) => process.platform.set_disk(DiskBehaviour::GOOD),
                None if node.is_out => {}
                None => node.back_at_ms = Some(sim::now_ms()),
            }
        }
    }
}

/// The ids of all nodes except one.
fn other_nodes(nodes: &[Node], at: usize) -> Vec<u64> {
    let others = nodes.iter().enumerate().filter(|(other, _)| *other != at);
    others.map(|(_, node)| node.id).collect()
}

/// Lets the leaders remove a node from their groups, or add it if it is not a member.
pub fn change_membership(nodes: &[Node], at: usize) {
    let target = nodes[at].id;
    for node in nodes.iter().filter(|node| node.id != target) {
        let (Some(process), Some(groups)) = (node.process.as_ref(), node.groups()) else {
            continue;
        };
        for replica in groups.replicas().borrow().iter() {
            if !replica.watch_leader().borrow().is_self {
                continue;
            }
            let voters = replica.status().voters;
            let is_member = voters.iter().flatten().any(|id| id.0 == target);
            let (group, groups) = (replica.group(), Arc::clone(&groups));
            process.runtime.spawn(async move {
                let result = if is_member {
                    groups.remove(group, NodeId(target)).await.map(drop)
                } else {
                    let address = peer_address(target);
                    groups.add(group, &address, None, None).await.map(drop)
                };
                sim::trace(&format!("membership g{} n{target}: {result:?}", group.0));
            });
        }
    }
}

/// Adds all nodes again that were removed.
pub fn restore_membership(nodes: &[Node]) {
    for (at, node) in nodes.iter().enumerate() {
        let Some(groups) = nodes.iter().find_map(Node::groups) else {
            return;
        };
        let replicas = groups.replicas().borrow().clone();
        let Some(replica) = replicas.first() else {
            return;
        };
        let members = members(nodes, replica.group());
        if !members.is_empty() && !members.contains(&node.id) {
            change_membership(nodes, at);
        }
    }
}

/// Lets the leaders of all groups transfer their leadership to a node.
pub fn transfer_leadership(nodes: &[Node], to: NodeId) {
    for node in nodes {
        let (Some(process), Some(groups)) = (node.process.as_ref(), node.groups()) else {
            continue;
        };
        for replica in groups.replicas().borrow().iter() {
            if !replica.watch_leader().borrow().is_self {
                continue;
            }
            let (group, groups) = (replica.group(), Arc::clone(&groups));
            process.runtime.spawn(async move {
                let result = groups.transfer(group, Some(to)).await;
                sim::trace(&format!("transfer g{} to n{}: {result:?}", group.0, to.0));
            });
        }
    }
}

/// The kinds of faults that a seed has.
fn faults_of(plan: &Plan) -> Vec<Fault> {
    let faults = plan.faults;
    let all = [
        (faults.kill, Fault::Kill),
        (faults.power_cut, Fault::PowerCut),
        (faults.long_outage, Fault::LongOutage),
        (faults.all_nodes_at_once, Fault::AllNodesAtOnce),
        (faults.cut, Fault::Cut),
        (faults.one_way_cut, Fault::OneWayCut),
        (faults.flapping, Fault::Flapping),
        (faults.slow_link, Fault::SlowLink),
        (faults.slow_disk, Fault::SlowDisk),
        (faults.transfer, Fault::Transfer),
        (faults.membership_change, Fault::MembershipChange),
        (faults.pause, Fault::Pause),
        (faults.clock, Fault::Clock),
    ];
    let enabled = all.iter().filter(|(is_enabled, _)| *is_enabled);
    enabled.map(|(_, fault)| *fault).collect()
}
