//! Decides in which run, and at which moment of it, a process is killed next.

use crate::nemesis::Half;

/// Every tenth process that is killed is a leader, the others are workers.
const LEADER_INTERVAL: usize = 10;
/// After so many runs that did not end as expected, more of them would show nothing else.
const FAILURES_MAX: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Victim {
    /// A worker with a host loses only this half.
    Worker(Half),
    Leader,
}

/// A process to kill, and the run in which that happens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PlannedKill {
    pub(super) run: String,
    /// The number of the moment at which the process is killed, counted from 1.
    pub(super) moment: usize,
    pub(super) victim: Victim,
}

#[derive(Debug)]
pub(super) struct Plan {
    /// How many processes are to be killed.
    kills: usize,
    killed: usize,
    /// Planned kills whose runs have not ended.
    open: usize,
    planned_workers: usize,
    planned_leaders: usize,
    /// Runs in a row that ended before their moment came.
    misses: usize,
    /// Runs that did not end as expected.
    failures: usize,
    /// How often a process was killed at each moment.
    moments: Vec<u32>,
}

/// The ids have the same length, so that none contains another.
pub(super) fn run_id(number: usize) -> String {
    format!("prove-{number:07}")
}

impl Plan {
    /// `moments` is the number of moments in a run that nothing disturbs.
    pub(super) fn new(kills: usize, moments: usize) -> Self {
        Self {
            kills,
            killed: 0,
            open: 0,
            planned_workers: 0,
            planned_leaders: 0,
            misses: 0,
            failures: 0,
            moments: vec![0; moments.max(1)],
        }
    }

    /// The next process to kill, or `None` if enough processes were killed or are about to be.
    ///
    /// Each kill has the moment after that of the last one. If things happen in another order than in the first run, a
    /// run may not come to its moment, and then ends without a kill.
    pub(super) fn next_kill(&mut self) -> Option<PlannedKill> {
        let has_enough = self.killed + self.open >= self.kills;
        let is_pointless =
            self.failures >= FAILURES_MAX || self.misses > 2 * self.moments.len() + 10;
        if has_enough || is_pointless {
            return None;
        }
        self.open += 1;
        let number = self.planned_workers + self.planned_leaders + 1;
        let (victim, planned) = if number.is_multiple_of(LEADER_INTERVAL) {
            (Victim::Leader, &mut self.planned_leaders)
        } else {
            (Victim::Worker(self.next_half()), &mut self.planned_workers)
        };
        let moment = *planned % self.moments.len() + 1;
        *planned += 1;
        Some(PlannedKill {
            run: run_id(number),
            moment,
            victim,
        })
    }

    /// Hosts and guests take turns, and each moment gets the other one in the next round.
    fn next_half(&self) -> Half {
        let (planned, moments) = (self.planned_workers, self.moments.len());
        if (planned / moments + planned % moments).is_multiple_of(2) {
            Half::Host
        } else {
            Half::Guest
        }
    }

    pub(super) fn count_kill(&mut self, kill: &PlannedKill) {
        self.open -= 1;
        self.killed += 1;
        self.misses = 0;
        self.moments[kill.moment - 1] += 1;
    }

    /// Counts a run that ended before its moment came.
    pub(super) fn count_miss(&mut self) {
        self.open -= 1;
        self.misses += 1;
    }

    /// Counts a run that did not end as expected.
    pub(super) fn count_failure(&mut self) {
        self.failures += 1;
    }

    pub(super) fn progress(&self) -> String {
        let (killed, kills) = (self.killed, self.kills);
        match self.failures {
            0 => format!("{killed} of {kills} processes killed"),
            1 => format!("{killed} of {kills} processes killed, 1 run did not end as expected"),
            failures => format!(
                "{killed} of {kills} processes killed, {failures} runs did not end as expected"
            ),
        }
    }

    /// How often a process was killed at each moment.
    pub(super) fn into_moments(self) -> Vec<u32> {
        self.moments
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_and_leaders_are_killed_at_one_moment_after_the_other() {
        let mut plan = Plan::new(100, 4);
        let mut moments = [Vec::new(), Vec::new()];
        while let Some(kill) = plan.next_kill() {
            let of_victim = usize::from(kill.victim == Victim::Leader);
            moments[of_victim].push(kill.moment);
            plan.count_kill(&kill);
        }
        let [of_workers, of_leaders] = moments;
        assert_eq!((of_workers.len(), of_leaders.len()), (90, 10));
        assert_eq!(of_workers[..5], [1, 2, 3, 4, 1]);
        assert_eq!(of_leaders[..5], [1, 2, 3, 4, 1]);
        assert_eq!(plan.into_moments(), [26, 26, 24, 24]);
    }

    #[test]
    fn two_rounds_kill_a_host_and_a_guest_at_every_moment() {
        for moments in [3, 4] {
            let mut plan = Plan::new(2 * moments, moments);
            let kills: Vec<PlannedKill> = std::iter::from_fn(|| plan.next_kill()).collect();
            for half in [Half::Host, Half::Guest] {
                let of_half = kills
                    .iter()
                    .filter(|kill| kill.victim == Victim::Worker(half));
                let mut hit: Vec<usize> = of_half.map(|kill| kill.moment).collect();
                hit.sort_unstable();
                assert_eq!(hit, (1..=moments).collect::<Vec<_>>(), "{half:?}");
            }
        }
    }

    #[test]
    fn a_run_that_ended_before_its_moment_is_replaced_by_another_one() {
        let mut plan = Plan::new(1, 3);
        let first = plan.next_kill().unwrap();
        assert_eq!(plan.next_kill(), None);
        plan.count_miss();
        let second = plan.next_kill().unwrap();
        assert_ne!(first.run, second.run);
        plan.count_kill(&second);
        assert_eq!(plan.next_kill(), None);
    }

    #[test]
    fn the_plan_ends_if_no_moment_ever_comes_or_too_many_runs_fail() {
        let mut plan = Plan::new(1000, 3);
        let mut runs = 0;
        while plan.next_kill().is_some() {
            plan.count_miss();
            runs += 1;
        }
        assert!(runs < 50, "{runs}");
        let mut plan = Plan::new(1000, 3);
        for _ in 0..FAILURES_MAX {
            plan.count_failure();
        }
        assert_eq!(plan.next_kill(), None);
    }
}
