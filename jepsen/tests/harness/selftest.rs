//! Checks that the table of planted bugs fits the sources and tests that it names.
//!
//! `jepsen selftest` checks that the bugs are found.

use holdfast_jepsen::selftest::{
    BUG_VARIABLE,
    clusters::CLUSTER_BUGS,
    histories::read_seeds,
    processes::PROCESS_BUGS,
    table::{FOLDER, Table, Test},
};

use crate::workspace;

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
fn each_bug_in_the_core_has_a_seed() {
    let seeds = read_seeds(workspace()).unwrap();
    for bug in table().bugs().iter().filter(|bug| bug.test.is_none()) {
        let has_seed = seeds.contains_key(&bug.name);
        assert!(has_seed, "run `jepsen selftest --bug {}`", bug.name);
    }
}
