//! Plays many seeds on several threads, until one of them fails.
//!
//! The threads finish the seeds that they have begun, so the smallest seed that fails is found
//! whatever the number of threads.

use std::{
    ops::Range,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::{Coverage, Violation, play_seed};

/// The number of seeds that a thread takes at a time.
const SEEDS_PER_PART: u64 = 16;

#[derive(Debug, Clone)]
pub struct Campaign {
    pub seeds: Range<u64>,
    /// No part begins after this time, even if seeds are left.
    pub time_limit: Option<Duration>,
    pub threads: usize,
}

#[derive(Debug, Default)]
pub struct CampaignResult {
    /// The number of seeds that were played.
    pub seeds: u64,
    /// The number of commands that were applied.
    pub commands: u64,
    pub elapsed: Duration,
    pub coverage: Coverage,
    /// The seeds that failed, the smallest first.
    pub failed: Vec<(u64, Violation)>,
}

/// The number of processors, which is the default number of threads.
pub fn processor_count() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Runs a campaign. `progress` is called after each part with the result so far.
pub fn run_campaign(
    campaign: &Campaign,
    progress: &(dyn Fn(&CampaignResult) + Sync),
) -> CampaignResult {
    let begun = Instant::now();
    let (next, stop) = (AtomicU64::new(campaign.seeds.start), AtomicBool::new(false));
    let result = Mutex::new(CampaignResult::default());
    let is_over = || {
        campaign
            .time_limit
            .is_some_and(|limit| begun.elapsed() >= limit)
    };
    thread::scope(|scope| {
        for _ in 0..campaign.threads.max(1) {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) && !is_over() {
                    let from = next.fetch_add(SEEDS_PER_PART, Ordering::Relaxed);
                    let to = campaign.seeds.end.min(from.saturating_add(SEEDS_PER_PART));
                    if from >= to {
                        break;
                    }
                    let part = play_part(from..to);
                    if !part.failed.is_empty() {
                        stop.store(true, Ordering::Relaxed);
                    }
                    let mut result = result.lock();
                    result.add(part);
                    result.elapsed = begun.elapsed();
                    progress(&result);
                }
            });
        }
    });
    let mut result = result.into_inner();
    result.failed.sort_by_key(|(seed, _)| *seed);
    result.elapsed = begun.elapsed();
    result
}

/// Plays seeds until one of them fails.
fn play_part(seeds: Range<u64>) -> CampaignResult {
    let mut result = CampaignResult::default();
    for seed in seeds {
        let played = play_seed(seed);
        result.seeds += 1;
        result.commands += played.commands;
        result.coverage.add(&played.coverage);
        if let Some(violation) = played.violation {
            result.failed.push((seed, violation));
            break;
        }
    }
    result
}

impl CampaignResult {
    fn add(&mut self, part: Self) {
        self.seeds += part.seeds;
        self.commands += part.commands;
        self.coverage.add(&part.coverage);
        self.failed.extend(part.failed);
    }

    pub fn seeds_per_second(&self) -> u64 {
        let ms = u64::try_from(self.elapsed.as_millis())
            .unwrap_or(u64::MAX)
            .max(1);
        self.seeds * 1_000 / ms
    }
}
