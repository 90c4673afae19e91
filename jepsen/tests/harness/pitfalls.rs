//! Checks that the pitfalls and the catalogue in docs/internals name an existing test, or a reason, for every mistake.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::{CRATES, workspace};

/// The number of rows in docs/internals/pitfalls.md.
const PITFALLS: usize = 55;
/// The number of rows in docs/internals/catalogue.md.
const CATALOGUE_BUGS: usize = 53;

/// Adds the names of all tests in a folder.
fn collect_tests(folder: &Path, tests: &mut BTreeSet<String>) {
    for file in fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        if path.is_dir() {
            collect_tests(&path, tests);
        } else if path.extension().is_some_and(|e| e == "rs") {
            tests.extend(tests_in(&fs::read_to_string(path).unwrap()));
        }
    }
}

/// The names of the functions that follow a test attribute.
fn tests_in(source: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut is_test = false;
    for line in source.lines().map(str::trim) {
        let function = line
            .strip_prefix("async ")
            .unwrap_or(line)
            .strip_prefix("fn ");
        if line.starts_with("#[test]") || line.starts_with("#[tokio::test") {
            is_test = true;
        } else if let Some(rest) = function
            && std::mem::take(&mut is_test)
        {
            names.extend(rest.split('(').next().map(str::to_owned));
        }
    }
    names
}

/// Describes every row that is not as it should be.
fn find_errors(table: &str, expected_rows: usize, tests: &BTreeSet<String>) -> Vec<String> {
    let mut errors = Vec::new();
    let mut number = 0;
    let lines = table.lines();
    for row in lines.filter(|line| line.starts_with("| ") && !line.starts_with("| # ")) {
        let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [found, mistake, caught_by] = cells[..] else {
            errors.push(format!("this row does not have three cells: {row}"));
            continue;
        };
        number += 1;
        if found != number.to_string() || mistake.is_empty() {
            errors.push(format!("row {number} has another number or no text: {row}"));
        }
        let names: Vec<&str> = caught_by.split('`').skip(1).step_by(2).collect();
        let reasons = ["no test: ", "cannot happen"];
        if names.is_empty() && !reasons.iter().any(|reason| caught_by.starts_with(reason)) {
            errors.push(format!("{found}: neither a test nor a reason"));
        }
        let missing = names.iter().filter(|name| !tests.contains(**name));
        errors.extend(missing.map(|name| format!("{found}: there is no test {name}")));
    }
    if number != expected_rows {
        errors.push(format!("{number} rows instead of {expected_rows}"));
    }
    errors
}

#[test]
fn every_pitfall_and_every_bug_of_the_catalogue_names_an_existing_test_or_a_reason() {
    let root = workspace();
    let mut tests = BTreeSet::new();
    for part in CRATES {
        collect_tests(&root.join(part), &mut tests);
    }
    for (file, rows) in [
        ("docs/internals/pitfalls.md", PITFALLS),
        ("docs/internals/catalogue.md", CATALOGUE_BUGS),
    ] {
        let table = fs::read_to_string(root.join(file)).unwrap();
        let errors = find_errors(&table, rows, &tests);
        assert!(errors.is_empty(), "{file}: {errors:#?}");
    }
}

#[test]
fn a_missing_test_a_missing_row_and_an_invalid_reason_are_errors() {
    let tests = BTreeSet::from(["a_test".to_owned()]);
    let errors = |rows: &[&str]| find_errors(&rows.join("\n"), PITFALLS, &tests);
    let rows: Vec<String> = (1..=PITFALLS)
        .map(|number| format!("| {number} | a mistake | `a_test` |"))
        .collect();
    let rows: Vec<&str> = rows.iter().map(String::as_str).collect();
    assert_eq!(errors(&rows), Vec::<String>::new());
    for wrong in [
        "| 1 | a mistake | `another_test` |",
        "| 2 | a mistake | no test: a reason |",
        "| 1 | a mistake | soon |",
    ] {
        let mut changed = rows.clone();
        changed[0] = wrong;
        assert_eq!(errors(&changed).len(), 1, "{wrong}");
    }
    // Without the first row, every other row has a wrong number, and the count is wrong too.
    assert_eq!(errors(&rows[1..]).len(), PITFALLS);
}

#[test]
fn only_functions_with_a_test_attribute_are_tests() {
    let source = "#[tokio::test(flavor = \"x\")]\n#[ignore = \"y\"]\nasync fn one() {}\nfn two() {}\n    #[test]\n    fn three() {}";
    assert_eq!(tests_in(source), ["one", "three"]);
}
