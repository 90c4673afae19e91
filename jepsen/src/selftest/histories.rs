//! Bugs in the core, which random histories have to find, and the seeds that do.
//!
//! Every campaign plays these seeds, so the rarest bug is found as surely as the most common one. A change of the core or
//! of the simulation can change what a seed finds. Then another one is searched, and has to be committed.

use std::{collections::BTreeMap, fmt::Write as _, fs, ops::Range, path::Path, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Deserialize;
use tokio::process::Command;

use super::{
    BUG_VARIABLE, run,
    table::{Bug, Table},
};
use crate::terminal::print_progress;

/// The file with a seed for each planted bug, in the workspace. Each line has the letter `a`, a seed and a bug.
pub const PLANTED_SEEDS_FILE: &str = "jepsen/seeds/planted.txt";
/// Each bug has to be found within this many seeds.
const SEEDS_MAX: u64 = 50_000;
/// The rarest bug takes minutes. A hunt that takes this long is stuck.
const HUNT_TIME_LIMIT: Duration = Duration::from_mins(120);
const FIRST_LINES: &str = "\
# For each bug that is planted in the core, a seed that finds it. Every test and every campaign begins with them.
# `jepsen selftest` writes this file.
";

/// The seed that finds each bug, by the name of the bug.
pub type Seeds = BTreeMap<String, u64>;

/// What `jepsen-sim core --hunt` prints.
#[derive(Deserialize)]
struct HuntResult {
    #[serde(rename = "broken")]
    violated: Option<String>,
    /// The number of seeds that were played.
    seeds: u64,
}

/// The result for one bug.
#[derive(Debug)]
pub struct Verdict<'a> {
    pub bug: &'a Bug,
    /// The seed that has found the bug, and the invariant that it has violated.
    found: Option<(u64, String)>,
}

impl Verdict<'_> {
    pub fn is_found(&self) -> bool {
        self.found.is_some()
    }
}

pub fn read_seeds(workspace: &Path) -> Result<Seeds, String> {
    let text = fs::read_to_string(workspace.join(PLANTED_SEEDS_FILE))
        .map_err(|cause| format!("cannot read {PLANTED_SEEDS_FILE}: {cause}"))?;
    let seeds = text.lines().filter_map(|line| {
        let (seed, bug) = line.strip_prefix("a ")?.split_once(' ')?;
        Some((bug.to_owned(), seed.parse().ok()?))
    });
    Ok(seeds.collect())
}

/// Writes the seeds that have found the bugs, if any of them is new. Returns whether it did.
pub fn update_seeds(
    workspace: &Path,
    known: &Seeds,
    verdicts: &[Verdict<'_>],
) -> Result<bool, String> {
    let mut seeds = known.clone();
    for Verdict { bug, found } in verdicts {
        seeds.extend(found.iter().map(|(seed, _)| (bug.name.clone(), *seed)));
    }
    if seeds == *known {
        return Ok(false);
    }
    let mut text = FIRST_LINES.to_owned();
    for (bug, seed) in seeds {
        let _ = writeln!(text, "a {seed} {bug}");
    }
    fs::write(workspace.join(PLANTED_SEEDS_FILE), text)
        .map_err(|cause| format!("cannot write {PLANTED_SEEDS_FILE}: {cause}"))?;
    Ok(true)
}

/// Plays random histories with each of these bugs, beginning with its known seed. The verdicts have the order of the bugs.
pub async fn hunt<'a>(
    simulator: &Path,
    bugs: &[&'a Bug],
    known: &Seeds,
    jobs: usize,
) -> Result<Vec<Verdict<'a>>, String> {
    let hunt = |bug: &&'a Bug| hunt_bug(simulator, bug, known.get(&bug.name).copied());
    // Some bugs take a thousand times as long as others, which go on meanwhile.
    let verdicts = stream::iter(bugs.iter().map(hunt)).buffer_unordered(jobs.max(1));
    let mut verdicts: Vec<Verdict<'_>> = verdicts.try_collect().await?;
    verdicts.sort_by_key(|verdict| bugs.iter().position(|bug| bug.name == verdict.bug.name));
    Ok(verdicts)
}

async fn hunt_bug<'a>(
    simulator: &Path,
    bug: &'a Bug,
    known: Option<u64>,
) -> Result<Verdict<'a>, String> {
    let mut found = None;
    if let Some(seed) = known {
        found = play(simulator, bug, seed..seed + 1).await?;
    }
    if found.is_none() {
        found = play(simulator, bug, 0..SEEDS_MAX).await?;
    }
    let name = &bug.name;
    print_progress(&match &found {
        Some((seed, _)) => format!("{name}: found with seed {seed}\n"),
        None => format!("{name}: NOT FOUND with {SEEDS_MAX} seeds\n"),
    });
    Ok(Verdict { bug, found })
}

/// Returns the first of these seeds that finds the bug, and the invariant that it violates.
async fn play(
    simulator: &Path,
    bug: &Bug,
    seeds: Range<u64>,
) -> Result<Option<(u64, String)>, String> {
    let mut program = Command::new(simulator);
    program
        .args(["core", "--hunt", &bug.invariants.join(",")])
        .args(["--seeds", &format!("{seeds:?}")])
        .env(BUG_VARIABLE, &bug.name);
    let finished = run(program, HUNT_TIME_LIMIT).await?;
    let (name, code) = (&bug.name, finished.code);
    let result: HuntResult = serde_json::from_str(&finished.output)
        .map_err(|_| format!("{name}: the simulation ended with {code:?} and has no result"))?;
    let last_seed = seeds.start + result.seeds - 1;
    Ok(result.violated.map(|invariant| (last_seed, invariant)))
}

/// The verdicts as a Markdown table.
pub fn table(bugs: &Table, verdicts: &[Verdict<'_>]) -> String {
    let mut text = String::from("| Bug | File | Violated | Seed |\n|---|---|---|---|\n");
    for Verdict { bug, found } in verdicts {
        let (name, file) = (&bug.name, bugs.file_of(bug).unwrap_or_default());
        let result = match found {
            Some((seed, invariant)) => format!("{invariant} | {seed}"),
            None => format!("**not found**: {} |", bug.invariants.join(" or ")),
        };
        let _ = writeln!(text, "| {name} | `{file}` | {result} |");
    }
    text
}
