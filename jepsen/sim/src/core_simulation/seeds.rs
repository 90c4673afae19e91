//! Seeds that every campaign and test plays first: those that failed before, and those that find the planted bugs.
//!
//! Each line of the two files has the letter `a`, a seed, and what the seed found. No line of a seed that failed is ever
//! removed. `jepsen selftest` writes the other file.

use std::path::{Path, PathBuf};

/// The file with a seed for each planted bug, in the workspace.
pub const PLANTED_SEEDS_FILE: &str = "jepsen/seeds/planted.txt";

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
    Path::new(env!("CARGO_MANIFEST_DIR")).join("seeds/tier-a.txt")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_of_the_core_simulation_are_read() {
        let text = "# comment\na 17 S12: a signal was lost\nb 4 S1: x\na 99 W1: y\n";
        let seeds: Vec<(u64, &str)> = seeds_in(text).collect();
        assert_eq!(seeds, [(17, "S12: a signal was lost"), (99, "W1: y")]);
    }
}
