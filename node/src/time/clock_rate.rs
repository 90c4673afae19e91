//! Measures how fast the monotonic clock of this node runs, and warns if that is not tolerated.
//!
//! It is compared with the wall clocks of the other nodes, which run like their monotonic clocks unless they jump. If
//! the readings allow a range of rates, the one closest to the right rate counts. So delays never cause a warning.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use tokio::sync::watch;

use holdfast_raft::{ClockReading, NodeId};
use holdfast_scheduler::leader::clock_rate::RATE_MAX_PERMILLE;

use crate::{
    api::Api,
    stop::{continues_after, stopped},
};

const READ_EVERY: Duration = Duration::from_secs(2);
/// The rate follows from this many intervals between readings.
const INTERVALS: usize = 8;
/// A deviation counts if all intervals show it but this many. A jump of a wall clock or a suspend spoils only one.
const OUTLIERS_MAX: usize = 2;
/// Clocks are read in whole milliseconds.
const ROUNDING_MS: u64 = 1;

/// The milliseconds that pass on this node in a second of other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rate(u64);

impl Rate {
    const RIGHT: Self = Self(1_000);
    const FASTEST: Self = Self(RATE_MAX_PERMILLE);
    /// At this rate, the other nodes are as much faster as is tolerated.
    const SLOWEST: Self = Self(1_000_000 / RATE_MAX_PERMILLE);

    fn between(first: &ClockReading, second: &ClockReading) -> Self {
        let other_ms = second.wall_ms.saturating_sub(first.wall_ms);
        let other_ms_min = other_ms.saturating_sub(ROUNDING_MS).max(1);
        let other_ms_max = other_ms.saturating_add(ROUNDING_MS);
        let own_ms_min = second
            .asked_at_ms
            .saturating_sub(first.answered_at_ms + ROUNDING_MS);
        let own_ms_max = second.answered_at_ms.saturating_sub(first.asked_at_ms) + ROUNDING_MS;
        let lowest = Self(own_ms_min * 1_000 / other_ms_max);
        let highest = Self((own_ms_max * 1_000).div_ceil(other_ms_min));
        Self::RIGHT.max(lowest).min(highest)
    }

    /// The deviation that all rates show, except for this number of outliers.
    fn agreed(mut rates: Vec<Self>, outliers: usize) -> Self {
        rates.sort_unstable();
        match (rates.get(outliers), rates.iter().nth_back(outliers)) {
            (Some(lowest), Some(highest)) => Self::RIGHT.max(*lowest).min(*highest),
            _ => Self::RIGHT,
        }
    }

    fn is_tolerated(self) -> bool {
        (Self::SLOWEST..=Self::FASTEST).contains(&self)
    }

    #[expect(clippy::cast_precision_loss, reason = "a gauge")]
    fn ratio(self) -> f64 {
        self.0 as f64 / 1_000.0
    }
}

/// The last readings of the clocks of the nodes that answer.
#[derive(Debug, Default)]
pub struct ClockRate(BTreeMap<NodeId, VecDeque<ClockReading>>);

impl ClockRate {
    /// The rate in thousandths, if it is not tolerated.
    pub fn wrong_permille(&self) -> Option<u64> {
        let rate = self.rate();
        (!rate.is_tolerated()).then_some(rate.0)
    }

    fn record(&mut self, readings: BTreeMap<NodeId, ClockReading>) {
        self.0.retain(|node, _| readings.contains_key(node));
        for (node, reading) in readings {
            let of_node = self.0.entry(node).or_default();
            if of_node.len() > INTERVALS {
                of_node.pop_front();
            }
            of_node.push_back(reading);
        }
    }

    /// The deviation from more than half of the other nodes, so that their wrong clocks are not blamed on this one.
    fn rate(&self) -> Rate {
        let rates = self.0.values().map(rate_against).collect();
        Rate::agreed(rates, self.0.len().saturating_sub(1) / 2)
    }
}

/// Intervals that are not measured yet show no deviation.
fn rate_against(readings: &VecDeque<ClockReading>) -> Rate {
    let intervals = readings.iter().zip(readings.iter().skip(1));
    let mut rates: Vec<Rate> = intervals
        .map(|(first, second)| Rate::between(first, second))
        .collect();
    rates.resize(INTERVALS, Rate::RIGHT);
    Rate::agreed(rates, OUTLIERS_MAX)
}

pub(crate) async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    let gauge = metrics::gauge!("holdfast_node_clock_rate_ratio");
    gauge.set(Rate::RIGHT.ratio());
    while continues_after(READ_EVERY, &mut stop).await {
        let readings = tokio::select! {
            readings = api.groups.read_clocks() => readings,
            () = stopped(&mut stop) => return,
        };
        let before = api.clock_rate.lock().rate();
        api.clock_rate.lock().record(readings);
        let rate = api.clock_rate.lock().rate();
        gauge.set(rate.ratio());
        log_change(before, rate);
    }
}

fn log_change(before: Rate, rate: Rate) {
    match (before.is_tolerated(), rate.is_tolerated()) {
        (true, false) => tracing::warn!(
            rate = rate.ratio(),
            "the monotonic clock of this node runs at another rate than the clocks of the other nodes, so timers may be wrong and attempts of a step may overlap; check the clock source and the time service of this machine"
        ),
        (false, true) => {
            tracing::info!("this node no longer measures a wrong rate of its monotonic clock");
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests;
