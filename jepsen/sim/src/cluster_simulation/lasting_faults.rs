//! Faults that stay on a minority of the nodes, while the cluster has to make progress (L4).

use holdfast_raft::platform::sim::{self, DiskBehaviour, Work};

use super::scenarios::{CUT, set_links};
use super::world::World;

/// With the default profile, the healthy majority works again within this time.
pub const WORKED_AROUND_WITHIN_MS: u64 = 5_000;
/// Afterwards, this many runs are started one after the other.
const RUNS: u64 = 10;
/// Longer than any simulation.
const LASTING_MS: u64 = 3_600_000;

#[derive(Debug, Clone, Copy)]
pub enum LastingFault {
    Hang(Work),
    SlowSyncs { ms: u64 },
    Cut,
}

const FAULTS: [LastingFault; 4] = [
    LastingFault::Hang(Work::WritingLog),
    LastingFault::Hang(Work::Applying),
    LastingFault::SlowSyncs { ms: 2_000 },
    LastingFault::Cut,
];

impl World {
    pub fn begin_lasting(&self, at: usize, fault: LastingFault) {
        sim::trace(&format!("n{} keeps the fault {fault:?}", self.nodes[at].id));
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        match fault {
            LastingFault::Hang(work) => process.platform.hang(work, LASTING_MS),
            LastingFault::SlowSyncs { ms } => process.platform.set_disk(DiskBehaviour {
                sync_extra_ms: ms,
                ..DiskBehaviour::GOOD
            }),
            LastingFault::Cut => set_links(self, at, Some(CUT)),
        }
    }

    pub fn end_lasting(&self, at: usize) {
        set_links(self, at, None);
        if let Some(process) = &self.nodes[at].process {
            process.platform.hang(Work::WritingLog, 0);
            process.platform.hang(Work::Applying, 0);
            process.platform.set_disk(DiskBehaviour::GOOD);
        }
    }

    /// L4: Gives each node of a minority a random fault, which ends only after the others have served requests.
    pub(super) fn demand_progress_of_majority(&mut self) {
        // Otherwise the remaining nodes may be no majority.
        let is_whole =
            !self.plan.faults.membership_change && self.disk_nemesis.damaged_node().is_none();
        let count = self.nodes.len();
        let Some(leader) = self.leader().filter(|_| is_whole && count >= 3) else {
            return;
        };
        let first = leader + usize::from(self.rng.chance(30));
        let minority: Vec<usize> = (0..(count - 1) / 2)
            .map(|next| (first + next) % count)
            .collect();
        for at in &minority {
            let choice = usize::try_from(self.rng.below(FAULTS.len() as u64)).unwrap_or(0);
            self.begin_lasting(*at, FAULTS[choice]);
        }
        let slowness = self.plan.profile.timings().quorum_probe.as_secs().max(1);
        self.has_load = true;
        self.run_for(WORKED_AROUND_WITHIN_MS * slowness);
        self.has_load = false;
        self.start_runs_in_turn(RUNS, "L4", "a majority has no fault");
        minority.into_iter().for_each(|at| self.end_lasting(at));
    }
}
