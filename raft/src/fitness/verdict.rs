//! Decides from the reports of all nodes which ones are slow, and which of these are unfit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_proto::{peer::Delay, v1::Stage};

use crate::types::NodeId;

/// A slow node is unfit if a majority without it is this many times as quick.
const QUICKER_FACTOR: u64 = 4;
/// For the log it suffices if one of that majority is, and the others have this factor. A leader waits for its own disk.
const LOG_QUICKER_FACTOR: u64 = 2;
const STALLED_AFTER: Duration = Duration::from_secs(10);

/// Why a node is slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Slowness {
    pub stage: Stage,
    pub delay: Duration,
    /// How long the current operation has been waiting.
    pub unfinished: Duration,
    /// Whether a majority without this node is much quicker, so that it should neither lead nor serve clients.
    pub is_unfit: bool,
}

impl Slowness {
    /// Whether the node has stood still for so long that it is of no use, however slow the others are.
    pub fn is_stalled(self) -> bool {
        self.unfinished >= STALLED_AFTER
            && matches!(self.stage, Stage::Log | Stage::State | Stage::Scheduling)
    }
}

/// What the working nodes have measured. A node with an empty report counts as quick in the stages
/// that only it could measure.
pub(crate) struct Reports(pub(crate) BTreeMap<NodeId, Vec<Delay>>);

impl Reports {
    pub(crate) fn has_slow_stage(&self) -> bool {
        self.0.values().flatten().any(|delay| delay.is_slow)
    }

    /// `voters` has several sets while the members change. Each needs its own majority.
    pub(crate) fn judge(&self, node: NodeId, voters: &[BTreeSet<NodeId>]) -> Option<Slowness> {
        let slow = Stage::ALL.map(|stage| self.judge_stage(node, stage, voters));
        slow.into_iter()
            .flatten()
            .min_by_key(|slowness| !slowness.is_unfit)
    }

    fn judge_stage(
        &self,
        node: NodeId,
        stage: Stage,
        voters: &[BTreeSet<NodeId>],
    ) -> Option<Slowness> {
        let (slow, quick): (Vec<_>, Vec<_>) = self
            .about(node, stage)
            .partition(|(_, delay)| delay.is_slow);
        let (_, least) = slow.into_iter().min_by_key(|(_, delay)| delay.delay_ms)?;
        if self.is_explained_by_load(node, stage, least) {
            return None;
        }
        let is_better = |other: NodeId, factor: u64| {
            let is_working = other != node && self.0.contains_key(&other);
            let disagrees = quick.iter().any(|(reporter, _)| *reporter == other);
            let delays = self.about(other, stage).map(|(_, delay)| delay.delay_ms);
            let is_quicker = delays.min().unwrap_or(0) <= least.delay_ms / factor;
            is_working && !disagrees && is_quicker
        };
        let factor_of_all = if stage == Stage::Log {
            LOG_QUICKER_FACTOR
        } else {
            QUICKER_FACTOR
        };
        let has_majority = |set: &BTreeSet<NodeId>| {
            let count = |factor| {
                set.iter()
                    .filter(|other| is_better(**other, factor))
                    .count()
            };
            count(factor_of_all) > set.len() / 2 && count(QUICKER_FACTOR) > 0
        };
        if stage == Stage::Api && !self.is_any_api_reached() {
            return None;
        }
        let is_unfit = !voters.is_empty() && voters.iter().all(has_majority);
        debug_assert!(
            !is_unfit
                || voters
                    .iter()
                    .flatten()
                    .any(|other| *other != node && self.0.contains_key(other)),
            "{node:?} is unfit, but no other node can take over"
        );
        // If some nodes find it quick, the fault may as well be with the others.
        (is_unfit || quick.is_empty()).then(|| Slowness {
            stage,
            delay: Duration::from_millis(least.delay_ms),
            unfinished: Duration::from_millis(least.unfinished_ms),
            is_unfit,
        })
    }

    /// These stages only need processors, so they would be as slow on any other leader.
    fn is_explained_by_load(&self, node: NodeId, stage: Stage, delay: &Delay) -> bool {
        let mut own_report = self.0.get(&node).into_iter().flatten();
        matches!(stage, Stage::Scheduling | Stage::Api)
            && Duration::from_millis(delay.unfinished_ms) < STALLED_AFTER
            && own_report.any(|delay| delay.is_overloaded)
    }

    /// If none is, a firewall keeps the nodes from the addresses that are meant for clients.
    fn is_any_api_reached(&self) -> bool {
        let mut delays = self.0.values().flatten();
        delays.any(|delay| delay.stage == i32::from(Stage::Api) && !delay.is_slow)
    }

    /// The delays of one stage of a node, with the nodes that have measured them.
    fn about(&self, node: NodeId, stage: Stage) -> impl Iterator<Item = (NodeId, &Delay)> {
        let reports = self.0.iter();
        reports.filter_map(move |(reporter, delays)| Some((*reporter, find(delays, node, stage)?)))
    }

    /// The delay within which the quickest majority syncs its log.
    pub(crate) fn log_delay_of_majority(&self, voters: &BTreeSet<NodeId>) -> Duration {
        let reports = self.0.iter().filter(|(node, _)| voters.contains(node));
        let mut delays: Vec<Duration> = reports
            .map(|(node, delays)| log_delay(delays, *node))
            .collect();
        delays.sort_unstable();
        delays.get(voters.len() / 2).copied().unwrap_or_default()
    }
}

pub(crate) fn find(delays: &[Delay], node: NodeId, stage: Stage) -> Option<&Delay> {
    delays
        .iter()
        .find(|delay| delay.node == node.0 && delay.stage == i32::from(stage))
}

pub(crate) fn log_delay(delays: &[Delay], node: NodeId) -> Duration {
    Duration::from_millis(find(delays, node, Stage::Log).map_or(0, |delay| delay.delay_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delay(node: u64, stage: Stage, delay_ms: u64) -> Delay {
        Delay {
            node,
            stage: stage.into(),
            delay_ms,
            unfinished_ms: 0,
            is_slow: delay_ms >= 200,
            is_overloaded: false,
        }
    }

    fn syncs(delays_ms: &[u64]) -> Reports {
        let nodes = (1..).zip(delays_ms);
        Reports(
            nodes
                .map(|(node, ms)| (NodeId(node), vec![delay(node, Stage::Log, *ms)]))
                .collect(),
        )
    }

    /// Three nodes that probe the APIs of each other.
    fn probes(is_blocked: impl Fn(u64, u64) -> bool) -> Reports {
        let report = |from| {
            let others = (1..=3).filter(|to| *to != from);
            let probe = |to| delay(to, Stage::Api, if is_blocked(from, to) { 2_000 } else { 0 });
            (NodeId(from), others.map(probe).collect())
        };
        Reports((1..=3).map(report).collect())
    }

    fn verdicts(reports: &Reports) -> [&'static str; 3] {
        let voters = [(1..=3).map(NodeId).collect()];
        [1, 2, 3].map(|node| match reports.judge(NodeId(node), &voters) {
            None => "fit",
            Some(slowness) if slowness.is_unfit => "unfit",
            Some(_) => "slow",
        })
    }

    #[test]
    fn a_slow_disk_is_unfit_only_if_a_majority_without_it_is_twice_as_quick_and_one_four_times() {
        assert_eq!(verdicts(&syncs(&[300, 150, 75])), ["unfit", "fit", "fit"]);
        assert_eq!(verdicts(&syncs(&[300, 151, 0])), ["slow", "fit", "fit"]);
        assert_eq!(verdicts(&syncs(&[300, 76, 76])), ["slow", "fit", "fit"]);
        assert_eq!(verdicts(&syncs(&[2_000, 600, 0])), ["unfit", "slow", "fit"]);
        assert_eq!(verdicts(&syncs(&[600, 600, 600])), ["slow"; 3]);
        assert_eq!(
            verdicts(&syncs(&[9_000, 600, 600])),
            ["unfit", "slow", "slow"]
        );
    }

    #[test]
    fn load_excuses_a_slow_api_but_no_slow_disk() {
        let with_overloaded_first = |mut reports: Reports| {
            reports.0.get_mut(&NodeId(1)).unwrap()[0].is_overloaded = true;
            verdicts(&reports)[0]
        };
        assert_eq!(with_overloaded_first(probes(|_, to| to == 1)), "fit");
        assert_eq!(with_overloaded_first(syncs(&[900, 0, 0])), "unfit");
    }

    #[test]
    fn a_node_that_the_majority_needs_is_never_unfit() {
        assert_eq!(verdicts(&syncs(&[9_000, 0]))[0], "slow");
        let alone = syncs(&[9_000]).judge(NodeId(1), &[[NodeId(1)].into()]);
        assert!(!alone.unwrap().is_unfit);
    }

    #[test]
    fn an_api_counts_as_unreachable_only_if_a_majority_misses_it_and_reaches_others() {
        assert_eq!(verdicts(&probes(|_, to| to == 1)), ["unfit", "fit", "fit"]);
        assert_eq!(verdicts(&probes(|from, _| from == 1)), ["fit"; 3]);
        assert_eq!(verdicts(&probes(|_, _| true)), ["fit"; 3]);
    }

    #[test]
    fn nodes_with_an_empty_report_are_judged_by_the_probes_of_the_others() {
        let beside_old_nodes = |mut reports: Reports| {
            reports
                .0
                .extend([1, 2].map(|node| (NodeId(node), Vec::new())));
            verdicts(&reports)
        };
        assert_eq!(
            beside_old_nodes(probes(|_, to| to == 1)),
            ["unfit", "fit", "fit"]
        );
        assert_eq!(beside_old_nodes(probes(|_, _| true)), ["fit"; 3]);
        assert_eq!(
            beside_old_nodes(syncs(&[0, 0, 900])),
            ["fit", "fit", "unfit"]
        );
    }
}
