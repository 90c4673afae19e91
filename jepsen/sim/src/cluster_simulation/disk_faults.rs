//! Faults of disks: file names that are lost with the power, damaged log entries, and full disks.
//!
//! They have their own stream of random numbers, so they do not change the other faults of a seed.
//! Only one node of a seed has damaged entries. Once it has found the damage, it never starts
//! again.

use holdfast_raft::platform::sim::disk::{self, End};
use holdfast_raft::platform::sim::{self, Dice};

use super::node::Node;

/// Makes the stream of these faults different from all other random numbers of the seed.
const STREAM: u64 = 0x7370_6f69_6c65_6402;
/// How much space a fault leaves: below the soft mark, below the hard mark, or nothing.
const FREE_PERCENT: [u64; 4] = [10, 3, 0, 0];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// A power cut removes files whose names were not synced. Some power cuts happen while the
    /// cluster is formed.
    pub loses_names: bool,
    /// Log entries of one node are damaged.
    pub damages_log: bool,
    pub fills_disks: bool,
    /// The average time between two faults.
    pub interval_ms: u64,
    seed: u64,
}

impl DiskFaults {
    /// Draws the faults of a seed. Damage takes a node away for good, so it needs a cluster that
    /// can lose one.
    pub fn draw(seed: u64, can_lose_a_node: bool) -> Self {
        let mut rng = Dice::new(seed ^ STREAM);
        let has_faults = rng.chance(40);
        let (loses_names, damages_log, fills_disks) =
            (rng.chance(50), rng.chance(50), rng.chance(50));
        Self {
            loses_names: has_faults && loses_names,
            damages_log: has_faults && damages_log && can_lose_a_node,
            fills_disks: has_faults && fills_disks,
            interval_ms: rng.between(600, 4_000),
            seed: rng.next_u64(),
        }
    }
}

pub struct DiskNemesis {
    rng: Dice,
    next_at_ms: u64,
    /// When a full disk has space again, with the id of its node.
    full_until: Vec<(u64, u64)>,
    /// The node with damaged log entries.
    damaged: Option<u64>,
    /// Nodes that have found damage and never start again.
    pub out: u64,
}

impl DiskNemesis {
    pub fn new(faults: DiskFaults) -> Self {
        let mut rng = Dice::new(faults.seed);
        if faults.loses_names {
            disk::lose_names(rng.next_u64());
        }
        Self {
            rng,
            next_at_ms: 0,
            full_until: Vec::new(),
            damaged: None,
            out: 0,
        }
    }

    /// Injects the next fault if it is time. Returns how many processes this ended.
    pub fn step(&mut self, nodes: &mut [Node], faults: DiskFaults) -> u64 {
        let now_ms = sim::now_ms();
        for (_, id) in self
            .full_until
            .extract_if(.., |(until, _)| *until <= now_ms)
        {
            set_free_percent(nodes, id, 100);
        }
        if !(faults.damages_log || faults.fills_disks) || now_ms < self.next_at_ms {
            return 0;
        }
        let interval = faults.interval_ms;
        self.next_at_ms = now_ms + self.rng.between(interval / 2, interval + interval / 2);
        if faults.damages_log && (!faults.fills_disks || self.rng.chance(50)) {
            return self.damage_log(nodes);
        }
        self.fill_disks(nodes);
        0
    }

    fn random_node(&mut self, nodes: &[Node]) -> usize {
        usize::try_from(self.rng.below(nodes.len() as u64)).unwrap_or(0)
    }

    fn damage_log(&mut self, nodes: &mut [Node]) -> u64 {
        let at = self.random_node(nodes);
        let damaged = *self.damaged.get_or_insert(nodes[at].id);
        let node = nodes.iter_mut().find(|node| node.id == damaged);
        let Some(node) = node.filter(|node| !node.is_out) else {
            return 0;
        };
        for _ in 0..self.rng.between(1, 3) {
            disk::rot_log(&node.folder, &mut self.rng);
        }
        // A process has most entries in memory, so usually only the next one finds the damage.
        if node.process.is_none() || !self.rng.chance(70) {
            return 0;
        }
        node.end(End::Killed, &mut self.rng);
        node.back_at_ms = Some(sim::now_ms() + self.rng.between(1, 1_000));
        1
    }

    /// Fills the disk of one node, or of all.
    fn fill_disks(&mut self, nodes: &[Node]) {
        let percent = FREE_PERCENT[usize::try_from(self.rng.below(4)).unwrap_or(0)];
        let chosen = self.random_node(nodes);
        let all = self.rng.chance(20);
        for (at, node) in nodes.iter().enumerate() {
            if all || at == chosen {
                disk::set_free_percent(&node.folder, percent);
                let until = sim::now_ms() + self.rng.between(500, 6_000);
                self.full_until.push((until, node.id));
            }
        }
    }

    /// Cuts the power of some nodes. Returns how many processes this ended.
    pub fn cut_power(&mut self, nodes: &mut [Node]) -> u64 {
        let mut ends = 0;
        for node in nodes {
            if node.process.is_some() && self.rng.chance(60) {
                ends += 1;
                node.end(End::PowerLost, &mut self.rng);
                node.back_at_ms = Some(sim::now_ms() + self.rng.between(1, 300));
            }
        }
        ends
    }

    /// Whether there is another power cut while the cluster is formed.
    pub fn cuts_power_again(&mut self) -> bool {
        self.rng.chance(60)
    }

    /// The time until the next power cut while the cluster is formed.
    pub fn time_to_power_cut_ms(&mut self) -> u64 {
        self.rng.between(1, 80)
    }

    /// How a process ends if it dies in the middle of a sync.
    pub fn end_during_sync(&mut self, faults: DiskFaults) -> End {
        if faults.loses_names && self.rng.chance(50) {
            End::PowerLost
        } else {
            End::Killed
        }
    }

    /// Called for a process that has ended or cannot start. Returns whether it has found damage, so
    /// that its node never starts again.
    pub fn remove_if_damaged(&mut self, node: &mut Node) -> bool {
        if self.damaged == Some(node.id) && !node.is_out && disk::is_rot_seen(&node.folder) {
            sim::trace(&format!("n{} is out: its disk is damaged", node.id));
            node.is_out = true;
            node.back_at_ms = None;
            self.out += 1;
        }
        node.is_out
    }

    /// Gives every disk space again.
    pub fn heal(&mut self, nodes: &[Node]) {
        for (_, id) in self.full_until.drain(..) {
            set_free_percent(nodes, id, 100);
        }
    }

    /// The node with damaged log entries, whether it has found them or not.
    pub fn damaged_node(&self) -> Option<u64> {
        self.damaged
    }
}

fn set_free_percent(nodes: &[Node], id: u64, percent: u64) {
    if let Some(node) = nodes.iter().find(|node| node.id == id) {
        disk::set_free_percent(&node.folder, percent);
    }
}

/// Whether a disk fault explains why a node cannot start. An error about damage has to say so.
pub fn explains(cause: &str, faults: DiskFaults, has_found_damage: bool) -> bool {
    let is_full = faults.fills_disks && cause.contains("No space left on device");
    let names_damage = ["is damaged", "Corruption", "checksum"]
        .iter()
        .any(|text| cause.contains(text));
    is_full || (has_found_damage && names_damage)
}
