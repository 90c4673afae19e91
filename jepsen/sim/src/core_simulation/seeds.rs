//! Seeds that every campaign and test plays first: those that failed before, and those that find the planted bugs.
//!
//! Each line of the two files has the letter `a`, a seed, and what the seed found. No line of a seed that failed is ever
//! removed. `jepsen selftest` writes the other file.

use std::path::{Path, PathBuf};

/// The seeds of both files, which are part of the program.
pub fn kept_seeds() -> Vec<u64> {
    let files = [
        include_str!("../../../seeds/tier-a.txt"),
        include_str!("../../../seeds/planted.txt"),
    ];
    let lines = files.into_iter().flat_map(seeds_in);
    let mut seeds: Vec<u64> = lines.map(|(seed, _)| seed).collect();
    seeds.sort_unstable();
    seeds.dedup();
    seeds
}

/// The seeds of the core simulation in the text of such a file, each with what it found.
pub fn seeds_in(text: &str) -> impl Iterator<Item = (u64, &str)> {
    text.lines().filter_map(|line| {
        let (seed, found) = line.strip_prefix("a ")?.split_once(' ')?;
        Some((seed.parse().ok()?, found))
    })
}

/// The file of the seeds that failed before, in the repository.
pub fn seeds_file() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../seeds/tier-a.txt")
}
