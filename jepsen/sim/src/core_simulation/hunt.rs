//! Plays seeds until one of the given invariants is violated.
//!
//! `jepsen selftest` runs this in a program with a planted bug, and reads the result as JSON.

use std::{ops::Range, time::Instant};

use serde::Serialize;

use super::play_seed;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HuntResult {
    /// The invariant that was violated, if a seed violated one of those given.
    #[serde(rename = "broken")]
    pub violated: Option<String>,
    /// The number of seeds that were played.
    pub seeds: u64,
    pub took_ms: u64,
}

/// Plays seeds until one of these invariants is violated.
pub fn hunt(invariants: &[String], seeds: Range<u64>) -> HuntResult {
    let began = Instant::now();
    let (mut violated, mut played) = (None, 0);
    for seed in seeds {
        played += 1;
        violated = play_seed(seed)
            .violation
            .map(|violation| violation.invariant.to_owned())
            .filter(|name| invariants.contains(name));
        if violated.is_some() {
            break;
        }
    }
    HuntResult {
        violated,
        seeds: played,
        took_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
    }
}
