//! Checks that the table of planted bugs fits the sources, tests and invariants that it names.
//!
//! `jepsen selftest` checks that the bugs are found.

use holdfast_jepsen::{
    selftest::{
        BUG_VARIABLE,
        clusters::CLUSTER_BUGS,
        processes::PROCESS_BUGS,
        table::{FOLDER, Table, Test},
    },
    sim::core_simulation::{INVARIANTS, PLANTED_SEEDS_FILE, kept_seeds, seeds_in},
};

use crate::workspace;

/// The page that explains the invariants of the core simulation.
const PAGE: &str = "docs/internals/core-simulation.md";

fn read(file: &str) -> String {
    std::fs::read_to_string(workspace().join(file)).unwrap()
}

fn table() -> Table {
    Table::read(workspace()).unwrap()
}

#[test]
fn all_bugs_can_be_planted_together() {
    let table = table();
    for file in table.files() {
        if let Err(why) = table.plant(file, &read(file)) {
            panic!("{why}");
        }
    }
}

#[test]
fn planted_code_reads_the_variable_that_the_harness_sets() {
    let module = read(&format!("{FOLDER}/planted.rs"));
    assert!(module.contains(&format!("\"{BUG_VARIABLE}\"")));
}

#[test]
fn every_test_that_has_to_find_a_bug_exists() {
    for bug in table().bugs() {
        let Some(Test { file, name, .. }) = &bug.test else {
            continue;
        };
        // The tests of a target with several files are in the file of their module.
        let source = match name.rsplit_once("::") {
            Some((module, _)) if file.ends_with("/main.rs") => {
                file.replace("main.rs", &format!("{}.rs", module.replace("::", "/")))
            }
            _ => file.clone(),
        };
        let function = name.rsplit("::").next().unwrap();
        let exists = read(&source).contains(&format!("fn {function}()"));
        assert!(exists, "{}: {file} has no test {name}", bug.name);
    }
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
    for bug in table().bugs() {
        let is_unknown = |name: &&String| !INVARIANTS.contains(&name.as_str());
        let unknown: Vec<&String> = bug.invariants.iter().filter(is_unknown).collect();
        assert!(unknown.is_empty(), "{}: {unknown:?}", bug.name);
    }
}

#[test]
fn clusters_and_processes_have_to_find_only_bugs_of_the_table() {
    let table = table();
    let of_processes = PROCESS_BUGS.iter().map(|bug| bug.name);
    let of_clusters = CLUSTER_BUGS.iter().map(|bug| bug.name);
    for name in of_processes.chain(of_clusters) {
        assert!(table.has(name), "{name} is not in the table");
    }
    assert!(PROCESS_BUGS.iter().all(|bug| !bug.invariants.is_empty()));
}

#[test]
fn every_campaign_plays_a_seed_for_each_bug_in_the_core() {
    let (text, played) = (read(PLANTED_SEEDS_FILE), kept_seeds());
    for bug in table().bugs().iter().filter(|bug| bug.test.is_none()) {
        let seed = seeds_in(&text).find(|(_, name)| *name == bug.name);
        let is_played = seed.is_some_and(|(seed, _)| played.contains(&seed));
        assert!(is_played, "run `jepsen selftest --bug {}`", bug.name);
    }
}
