//! The last phase of a seed: all faults end, and the cluster has to make progress again.
//!
//! Each check counts the cases that it has judged. A seed in which one has judged none is not valid.

use holdfast_raft::platform::sim::disk::End;
use holdfast_raft::platform::sim::{self, Work, net};

use super::Bug;
use super::checks::{compare_rows, have_active_leaders, have_converged};
use super::scenarios::{CUT, set_links};
use super::world::World;

/// L2: After the faults, all nodes have the same log and all runs have ended within this time.
const HEAL_TIME_LIMIT_MS: u64 = 30_000;
/// L1: After the faults, and again without a damaged node, each group has a leader within this time.
const LEADER_TIME_LIMIT_MS: u64 = 10_000;
/// L3: At the end, this many runs are started one after the other.
const LAST_RUNS: u64 = 70;
/// L3: Each of them is acknowledged within this time.
const LAST_RUN_TIME_LIMIT_MS: u64 = 1_000;

impl World {
    /// Ends all faults, and makes the checks at the end.
    pub fn heal(&mut self) {
        if !self.is_valid() {
            return;
        }
        sim::trace("heal");
        self.plan.disk_behaviour = sim::DiskBehaviour::GOOD;
        self.plan.link = net::Link::GOOD;
        self.nemesis.heal(&mut self.nodes);
        self.disk_nemesis.heal(&self.nodes);
        self.cut_links_for_bug();
        self.run_for(3_000);
        self.has_load = false;
        self.wait_for_leaders("after the faults");
        self.wait_until_all_runs_end();
        self.remove_damaged_node();
        self.start_last_runs();
        if self.has_random_faults {
            self.demand_progress_of_majority();
        }
        self.wait_until_all_runs_end();
        self.judged.requests = self.clients.answered;
        let mut problems = self.clients.find_lost_runs(&self.nodes);
        problems.extend(self.clients.find_unanswered(&self.nodes));
        problems.extend(compare_rows(&self.nodes));
        for problem in problems {
            self.checks.add_violation(problem);
        }
        self.verify_judged();
    }

    fn cut_links_for_bug(&self) {
        let mut nodes = 0..self.nodes.len();
        if self.bug == Some(Bug::NoMajority) {
            nodes.for_each(|at| set_links(self, at, Some(CUT)));
        } else if self.bug == Some(Bug::FollowerStaysBehind)
            && let Some(follower) = nodes.find(|at| Some(*at) != self.leader())
        {
            set_links(self, follower, Some(CUT));
        }
    }

    fn verify_judged(&mut self) {
        let judged = self.judged;
        let counts = [
            ("L1", judged.leaders),
            ("L2", judged.runs),
            ("L3", judged.starts),
            ("L6", judged.requests),
        ];
        for (invariant, count) in counts {
            if count == 0 && self.is_valid() {
                self.checks
                    .add_violation(format!("{invariant}: no case was judged"));
            }
        }
    }

    /// L1: Each group has a leader that accepts commands, and that a majority follows.
    fn wait_for_leaders(&mut self, when: &str) {
        let have_leaders = |world: &Self| have_active_leaders(&world.nodes, world.plan.partitions);
        if !self.run_until(LEADER_TIME_LIMIT_MS, have_leaders) && self.is_valid() {
            self.checks
                .add_violation(format!("L1: a group has no leader {when}"));
        }
        self.judged.leaders += u64::from(self.plan.partitions);
    }

    /// L2: All runs end, all requests get an answer, and all nodes have the same log.
    fn wait_until_all_runs_end(&mut self) {
        let end_ms = sim::now_ms() + HEAL_TIME_LIMIT_MS;
        while sim::now_ms() < end_ms && self.is_valid() {
            for _ in 0..50 {
                self.tick();
            }
            self.clients.handle_answers(&mut self.checks);
            self.clients.resume_quarantined_runs(&self.nodes);
            let runs = self.clients.find_runs(&self.nodes);
            // A run that cannot be found or read has not ended.
            let have_ended = runs.open.is_empty() && runs.finished >= self.clients.started() as u64;
            if have_ended
                && !self.clients.has_open_requests()
                && have_converged(&self.nodes).is_ok()
            {
                self.judged.runs = runs.finished;
                return;
            }
        }
        if self.is_valid() {
            let open = self.clients.find_runs(&self.nodes).open;
            let (count, difference) = (open.len(), have_converged(&self.nodes).err());
            let first = open.first().map(|run| (&run.id, &run.mode));
            self.checks.add_violation(format!(
                "L2: {HEAL_TIME_LIMIT_MS} ms after the faults, {count} runs have not ended; nodes: {difference:?}, first run: {first:?}"
            ));
        }
    }

    /// Ends the node with a damaged log for good, because it may find the damage at any time. The
    /// other nodes need a leader.
    fn remove_damaged_node(&mut self) {
        let damaged = self.disk_nemesis.damaged_node();
        let mut nodes = self.nodes.iter_mut();
        let Some(node) = nodes.find(|node| Some(node.id) == damaged) else {
            return;
        };
        node.end(End::Killed, &mut self.rng);
        node.is_out = true;
        node.back_at_ms = None;
        self.wait_for_leaders("without the damaged node");
    }

    /// L3: Without faults, each start is acknowledged quickly, although no further request follows.
    fn start_last_runs(&mut self) {
        if self.bug == Some(Bug::SlowLog) {
            for process in self.nodes.iter().filter_map(|node| node.process.as_ref()) {
                process
                    .platform
                    .hang(Work::WritingLog, LAST_RUN_TIME_LIMIT_MS + 100);
            }
        }
        self.start_runs_in_turn(LAST_RUNS, "L3", "there are no faults");
    }

    pub(super) fn start_runs_in_turn(&mut self, count: u64, invariant: &str, situation: &str) {
        for _ in 0..count {
            if !self.is_valid() {
                return;
            }
            let Some(run) = self.clients.start_run(&self.nodes) else {
                let description = "L1: a group has no leader";
                self.checks.add_violation(description.to_owned());
                return;
            };
            let end_ms = sim::now_ms() + LAST_RUN_TIME_LIMIT_MS;
            while !self.clients.is_acknowledged(run) && self.is_valid() {
                if sim::now_ms() >= end_ms {
                    self.checks.add_violation(format!(
                        "{invariant}: the start of run r{run} is not acknowledged within {LAST_RUN_TIME_LIMIT_MS} ms, although {situation}"
                    ));
                    return;
                }
                self.tick();
                self.clients.handle_answers(&mut self.checks);
            }
            self.judged.starts += 1;
        }
    }
}
