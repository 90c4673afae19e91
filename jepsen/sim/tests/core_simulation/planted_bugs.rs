//! Checks that the simulation has the invariants and the seeds that the table of planted bugs needs.

use std::{fs, path::Path};

use holdfast_sim::core_simulation::{INVARIANTS, kept_seeds, seeds_in};
use serde::Deserialize;

/// The page that explains the invariants of the core simulation.
const PAGE: &str = "docs/internals/core-simulation.md";

/// What these tests need of a file in `jepsen/planted/`.
#[derive(Deserialize)]
struct TableFile {
    bug: Vec<Bug>,
}

#[derive(Deserialize)]
struct Bug {
    name: String,
    #[serde(default)]
    invariants: Vec<String>,
}

fn workspace() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

fn read(file: impl AsRef<Path>) -> String {
    fs::read_to_string(workspace().join(file)).unwrap()
}

/// The bugs that the simulation of the core has to find.
fn bugs_in_core() -> Vec<Bug> {
    let bugs: Vec<Bug> = fs::read_dir(workspace().join("jepsen/planted"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|ending| ending == "toml"))
        .flat_map(|path| toml::from_str::<TableFile>(&read(path)).unwrap().bug)
        .filter(|bug| !bug.invariants.is_empty())
        .collect();
    assert!(bugs.len() > 50, "only {} bugs were found", bugs.len());
    bugs
}

#[test]
fn every_invariant_that_has_to_find_a_bug_is_documented() {
    let page = read(PAGE);
    let rows = page.lines().filter_map(|line| line.strip_prefix("| "));
    let names = rows.filter_map(|row| row.split(" |").next());
    let documented: Vec<&str> = names.flat_map(|names| names.split(", ")).collect();
    for name in INVARIANTS {
        assert!(documented.contains(name), "{name} is not in {PAGE}");
    }
    for bug in bugs_in_core() {
        let is_unknown = |name: &&String| !INVARIANTS.contains(&name.as_str());
        let unknown: Vec<&String> = bug.invariants.iter().filter(is_unknown).collect();
        assert!(unknown.is_empty(), "{}: {unknown:?}", bug.name);
    }
}

#[test]
fn every_campaign_plays_a_seed_for_each_bug_in_the_core() {
    let (text, played) = (read("jepsen/seeds/planted.txt"), kept_seeds());
    for bug in bugs_in_core() {
        let seed = seeds_in(&text).find(|(_, name)| *name == bug.name);
        let is_played = seed.is_some_and(|(seed, _)| played.contains(&seed));
        assert!(is_played, "run `jepsen selftest --bug {}`", bug.name);
    }
}
