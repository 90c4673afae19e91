//! Checks that the pages about tests name every fault, and only tests that exist.

use std::{collections::HashSet, path::Path};

use holdfast_jepsen::nemesis::FAULTS;

use crate::{CRATES, workspace};

/// Pages that list mistakes together with the tests that find them.
const PAGES_OF_MISTAKES: [&str; 2] = ["docs/internals/pitfalls.md", "docs/internals/catalogue.md"];
/// The page with all faults.
const PAGE_OF_FAULTS: &str = "docs/internals/fault-tests.md";

/// Appends the text of all Rust files in a folder.
fn append_sources(folder: &Path, sources: &mut String) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            append_sources(&path, sources);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            sources.push_str(&std::fs::read_to_string(&path).unwrap());
        }
    }
}

#[test]
fn every_test_that_a_page_names_exists() {
    let mut sources = String::new();
    for name in CRATES {
        append_sources(&workspace().join(name), &mut sources);
    }
    let functions: HashSet<&str> = sources
        .split("fn ")
        .filter_map(|rest| rest.split('(').next())
        .collect();
    for page in PAGES_OF_MISTAKES {
        let text = std::fs::read_to_string(workspace().join(page)).unwrap();
        let code = text.split('`').skip(1).step_by(2);
        let names: Vec<&str> = code.filter(|code| code.contains('_')).collect();
        assert!(names.len() > 50, "{page} names only {} tests", names.len());
        for name in names {
            assert!(functions.contains(name), "{page}: no test is named {name}");
        }
    }
}

#[test]
fn every_fault_is_documented() {
    let text = std::fs::read_to_string(workspace().join(PAGE_OF_FAULTS)).unwrap();
    for (_, name, _) in FAULTS {
        assert!(
            text.contains(&format!("`{name}`")),
            "{PAGE_OF_FAULTS} lacks the fault {name}"
        );
    }
}
