//! Checks that all Rust and Python code in README.md and docs/ is part of an example.

use std::path::{Path, PathBuf};

use super::root;

/// Adds all files below a folder that have this extension.
fn find_files(folder: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            find_files(&path, extension, found);
        } else if path.extension().is_some_and(|other| other == extension) {
            found.push(path);
        }
    }
}

/// The code blocks of a page in this language, with the number of the line on which each begins.
fn code_blocks(page: &str, language: &str) -> Vec<(usize, Vec<String>)> {
    let mut found = Vec::new();
    let mut open: Option<(bool, usize, Vec<String>)> = None;
    for (number, line) in (1..).zip(page.lines()) {
        match (line.trim().strip_prefix("```"), &mut open) {
            (Some(tag), None) => {
                let is_wanted = tag.split(',').next() == Some(language);
                open = Some((is_wanted, number, Vec::new()));
            }
            (Some(_), Some(_)) => {
                if let Some((true, number, lines)) = open.take() {
                    found.push((number, lines));
                }
            }
            (None, Some((_, _, lines))) => lines.push(line.to_owned()),
            (None, None) => {}
        }
    }
    found
}

fn is_part_of(block: &[String], example: &str) -> bool {
    let lines: Vec<&str> = example.lines().collect();
    lines.windows(block.len()).any(|window| window == block)
}

fn assert_snippets_are_in_examples(language: &str, extension: &str) {
    let mut pages = vec![root().join("README.md")];
    find_files(&root().join("docs"), "md", &mut pages);
    let mut examples = Vec::new();
    for folder in [
        "client/examples",
        "python/examples",
        "python/http_worker",
        "cli/templates",
    ] {
        find_files(&root().join(folder), extension, &mut examples);
    }
    let examples: Vec<String> = examples
        .iter()
        .map(|path| std::fs::read_to_string(path).unwrap())
        .collect();
    let mut count = 0;
    for page in pages {
        let text = std::fs::read_to_string(&page).unwrap();
        for (number, block) in code_blocks(&text, language) {
            count += 1;
            assert!(
                examples.iter().any(|example| is_part_of(&block, example)),
                "{}:{number}: no example has this snippet; copy it from there",
                page.display()
            );
        }
    }
    assert!(count > 0, "README.md shows a workflow");
}

/// The workflow is the text of the example from `start` to the first `end` after it.
fn assert_readme_shows_workflow(language: &str, path: &str, start: &str, end: &str) {
    let example = std::fs::read_to_string(root().join(path)).unwrap();
    let readme = std::fs::read_to_string(root().join("README.md")).unwrap();
    let rest = &example[example.find(start).unwrap()..];
    let workflow = rest[..rest.find(end).unwrap() + end.len()].trim_end();
    let blocks = code_blocks(&readme, language);
    assert!(
        blocks.iter().any(|(_, block)| block.join("\n") == workflow),
        "the workflow in README.md is not the one of {path}; copy it from there"
    );
}

#[test]
fn every_rust_snippet_is_a_part_of_an_example() {
    assert_snippets_are_in_examples("rust", "rs");
}

#[test]
fn every_python_snippet_is_a_part_of_an_example() {
    assert_snippets_are_in_examples("python", "py");
}

#[test]
fn readme_shows_the_whole_workflow_of_the_order_example() {
    let path = "client/examples/order.rs";
    assert_readme_shows_workflow("rust", path, "async fn order(", "\n}\n");
}

#[test]
fn readme_shows_the_whole_workflow_of_the_shop_in_python() {
    let path = "python/examples/shop.py";
    assert_readme_shows_workflow("python", path, "@hf.workflow", "\n\n\n");
}
