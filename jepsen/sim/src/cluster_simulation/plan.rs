//! The configuration of a seed: the cluster, its disks and links, the load, and the faults.
//!
//! The order of the random numbers is part of the meaning of a seed.

use holdfast_raft::platform::sim::net::Link;
use holdfast_raft::platform::sim::{Dice, DiskBehaviour};
use holdfast_raft::{LogRetention, Profile};

use super::disk_faults::DiskFaults;

/// The kinds of faults that a seed has. Each seed leaves out some of them, so rare combinations
/// also occur without the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults {
    pub kill: bool,
    pub power_cut: bool,
    pub long_outage: bool,
    pub cut: bool,
    pub one_way_cut: bool,
    pub flapping: bool,
    pub slow_link: bool,
    pub slow_disk: bool,
    pub transfer: bool,
    pub membership_change: bool,
    pub all_nodes_at_once: bool,
    pub pause: bool,
    pub clock: bool,
}

#[derive(Debug, Clone)]
pub struct Plan {
    /// The number of nodes.
    pub voters: u64,
    pub partitions: u32,
    pub profile: Profile,
    pub takeover: bool,
    pub keep: LogRetention,
    /// How the disks behave without a fault.
    pub disk_behaviour: DiskBehaviour,
    /// How the links behave without a fault.
    pub link: Link,
    pub faults: Faults,
    pub disk_faults: DiskFaults,
    /// The average time between two faults.
    pub fault_interval_ms: u64,
    /// The average time between two bursts of requests.
    pub request_interval_ms: u64,
    /// The maximum number of requests in a burst.
    pub burst_max: u64,
    /// How long there are faults.
    pub fault_phase_ms: u64,
    /// The greatest error of the wall clocks.
    pub clock_offset_ms_max: u64,
    /// The number of workers for each group.
    pub workers: u64,
}

impl Faults {
    fn draw(rng: &mut Dice) -> Self {
        Self {
            kill: rng.chance(60),
            power_cut: rng.chance(40),
            long_outage: rng.chance(30),
            cut: rng.chance(50),
            one_way_cut: rng.chance(40),
            flapping: rng.chance(20),
            slow_link: rng.chance(30),
            slow_disk: rng.chance(40),
            transfer: rng.chance(30),
            membership_change: rng.chance(25),
            all_nodes_at_once: rng.chance(20),
            pause: rng.chance(30),
            clock: rng.chance(25),
        }
    }
}

/// Returns a number between `min` and `max` with this probability, otherwise 0.
fn sometimes(rng: &mut Dice, percent: u64, min: u64, max: u64) -> u64 {
    if rng.chance(percent) {
        rng.between(min, max)
    } else {
        0
    }
}

fn draw_profile(rng: &mut Dice) -> Profile {
    match rng.below(4) {
        0 => Profile::Wan,
        1 => {
            let heartbeat_ms = rng.between(20, 120);
            let election_min_ms = heartbeat_ms * rng.between(3, 6);
            Profile::Custom {
                heartbeat_ms,
                election_min_ms,
                election_max_ms: election_min_ms * 2,
            }
        }
        _ => Profile::Lan,
    }
}

fn draw_disk_behaviour(rng: &mut Dice, faults: Faults) -> DiskBehaviour {
    DiskBehaviour {
        sync_ms_max: rng.between(0, 12),
        sync_extra_ms: 0,
        stall_permille: if faults.slow_disk {
            rng.between(1, 20)
        } else {
            0
        },
        stall_ms_max: rng.between(50, 900),
        apply_ms_max: sometimes(rng, 30, 1, 20),
        sync_fails_ppm: sometimes(rng, 20, 20, 300),
        dies_at_sync_ppm: sometimes(rng, 30, 50, 600),
    }
}

fn draw_link(rng: &mut Dice) -> Link {
    let delay_ms_min = rng.between(1, 3);
    Link {
        delay_ms_min,
        delay_ms_max: delay_ms_min + rng.below(12),
        lost_permille: sometimes(rng, 30, 1, 20),
        is_cut: false,
    }
}

impl Plan {
    pub fn draw(seed: u64, rng: &mut Dice) -> Self {
        let voters = [1, 2, 3, 3, 3, 3, 4, 5][usize::try_from(rng.below(8)).unwrap_or(2)];
        let faults = Faults::draw(rng);
        let profile = draw_profile(rng);
        let has_bursts = rng.chance(30);
        Self {
            voters,
            partitions: if rng.chance(25) { 2 } else { 1 },
            profile,
            takeover: rng.chance(70),
            keep: LogRetention {
                snapshot_entries: rng.between(1, 100),
                entries: if rng.chance(70) {
                    0
                } else {
                    rng.between(1, 60)
                },
                ..LogRetention::default()
            },
            disk_behaviour: draw_disk_behaviour(rng, faults),
            link: draw_link(rng),
            faults,
            disk_faults: DiskFaults::draw(seed, voters >= 3 && !faults.membership_change),
            fault_interval_ms: rng.between(500, 4_000),
            request_interval_ms: if has_bursts {
                rng.between(400, 1_500)
            } else {
                rng.between(15, 150)
            },
            burst_max: if has_bursts { 40 } else { 2 },
            fault_phase_ms: if faults.long_outage {
                rng.between(14_000, 24_000)
            } else {
                rng.between(8_000, 16_000)
            },
            clock_offset_ms_max: if rng.chance(30) {
                rng.between(100, 600_000)
            } else {
                rng.below(20)
            },
            workers: rng.between(0, 2),
        }
    }

    pub fn without_faults() -> Self {
        Self {
            voters: 3,
            partitions: 1,
            profile: Profile::Lan,
            takeover: true,
            keep: LogRetention {
                snapshot_entries: 50,
                entries: 0,
                ..LogRetention::default()
            },
            disk_behaviour: DiskBehaviour::GOOD,
            link: Link::GOOD,
            faults: Faults::default(),
            disk_faults: DiskFaults::default(),
            fault_interval_ms: 1_000,
            request_interval_ms: 25,
            burst_max: 2,
            fault_phase_ms: 10_000,
            clock_offset_ms_max: 0,
            workers: 1,
        }
    }

    pub fn describe(&self) -> String {
        format!(
            "voters {} partitions {} {:?} takeover {} keep {}/{} disk {:?} link {:?} {:?} {:?} faults for {} ms",
            self.voters,
            self.partitions,
            self.profile,
            self.takeover,
            self.keep.snapshot_entries,
            self.keep.entries,
            self.disk_behaviour,
            self.link,
            self.faults,
            self.disk_faults,
            self.fault_phase_ms
        )
    }
}
