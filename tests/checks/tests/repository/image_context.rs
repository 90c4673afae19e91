//! The context of the container image has the crates, and nothing that was created beside them.

use super::{CRATES, assert_none, read};

fn faults_of(dockerignore: &str) -> Vec<String> {
    let lines = dockerignore.lines();
    let patterns: Vec<&str> = lines.filter(|line| !line.starts_with('#')).collect();
    let mut found = Vec::new();
    if patterns.first() != Some(&"*") {
        found.push("it does not begin by leaving everything out".to_owned());
    }
    for folder in CRATES.into_iter().chain(["tests/released"]) {
        if !patterns.contains(&format!("!{folder}").as_str()) {
            found.push(format!("it leaves out the crate {folder}"));
        }
    }
    found
}

#[test]
fn the_context_of_the_image_has_all_crates_and_no_folder_that_is_not_named() {
    assert_none(&faults_of(&read(".dockerignore")));
}

#[test]
fn a_context_with_everything_or_without_a_crate_is_found() {
    let dockerignore = read(".dockerignore");
    assert_eq!(faults_of(&dockerignore.replace("\n*\n", "\n")).len(), 1);
    assert_eq!(faults_of(&dockerignore.replace("!raft\n", "")).len(), 1);
}
