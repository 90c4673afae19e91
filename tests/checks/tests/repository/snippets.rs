//! Checks that all code in README.md and docs/ is part of an example, and that guides show each language.

use std::path::{Path, PathBuf};

use super::{assert_none, root};

/// What begins the blocks of one example. `docs/tabs.js` shows them as tabs.
const LANGUAGE_BLOCKS: [&str; 3] = [
    "<details open><summary>Python</summary>",
    "<details><summary>TypeScript</summary>",
    "<details><summary>Rust</summary>",
];

/// The tag of the code blocks of each language, and its name in a heading.
const LANGUAGES: [(&str, &str); 3] = [("python", "python"), ("ts", "typescript"), ("rust", "rust")];

/// These pages are about libraries that exist in only some of the languages.
const PAGES_ABOUT_LIBRARIES: [&str; 7] = [
    "ai-sdk.md",
    "pydantic-ai.md",
    "mcp.md",
    "nextjs.md",
    "django.md",
    "databases.md",
    "webhooks.md",
];

/// Adds all files below a folder that have this extension, without installed packages and builds.
fn find_files(folder: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    if folder.ends_with("node_modules") || folder.ends_with(".next") {
        return;
    }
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
    // These pages are generated. `test_docstrings.py` and `reference.test.ts` check their examples.
    let generated = ["reference/python.md", "reference/typescript.md"];
    pages.retain(|page| !generated.iter().any(|name| page.ends_with(name)));
    let mut examples = Vec::new();
    for folder in [
        "client/examples",
        "python/examples",
        "python/http_worker",
        "typescript/examples",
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

/// Finds examples that lack a language, unless their heading names the one that they have.
fn missing_languages(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut heading = String::new();
    let (mut is_in_code, mut is_in_block, mut next_block) = (false, false, 0);
    for (number, line) in (1..).zip(page.lines()) {
        if let Some(language) = line.strip_prefix("```") {
            is_in_code = !is_in_code;
            let name = LANGUAGES.iter().find(|(tag, _)| *tag == language);
            if !is_in_block && name.is_some_and(|(_, name)| !heading.contains(name)) {
                found.push(format!("{number}: only {language} is shown"));
            }
        } else if line.starts_with("<details") {
            if line != LANGUAGE_BLOCKS[next_block] {
                found.push(format!(
                    "{number}: expected {}",
                    LANGUAGE_BLOCKS[next_block]
                ));
            }
            is_in_block = true;
            next_block = (next_block + 1) % LANGUAGE_BLOCKS.len();
        } else if line == "</details>" {
            is_in_block = false;
        } else if line.starts_with('#') && !is_in_code {
            heading = line.to_lowercase();
        }
    }
    if next_block != 0 {
        found.push(format!("end: expected {}", LANGUAGE_BLOCKS[next_block]));
    }
    found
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
fn every_typescript_snippet_is_a_part_of_an_example() {
    assert_snippets_are_in_examples("ts", "ts");
}

#[test]
fn readme_shows_the_whole_workflow_of_the_shop() {
    let example = super::read("python/examples/shop.py");
    let workflow = &example[example.find("@hf.workflow").unwrap()..];
    let workflow = &workflow[..workflow.find("\n\n\n").unwrap()];
    assert!(
        super::read("README.md").contains(&format!("```python\n{workflow}\n```")),
        "the workflow in README.md is not the one of python/examples/shop.py; copy it from there"
    );
}

#[test]
fn every_guide_shows_its_examples_in_each_language() {
    let mut pages = Vec::new();
    for part in ["docs/start", "docs/workflows", "docs/operate"] {
        find_files(&root().join(part), "md", &mut pages);
    }
    pages.retain(|page| {
        !PAGES_ABOUT_LIBRARIES
            .iter()
            .any(|name| page.ends_with(name))
    });
    let mut found = Vec::new();
    for page in pages {
        let missing = missing_languages(&std::fs::read_to_string(&page).unwrap());
        found.extend(
            missing
                .iter()
                .map(|what| format!("{}:{what}", page.display())),
        );
    }
    assert_none(&found);
}

#[test]
fn an_example_in_one_language_is_found_unless_its_heading_names_the_language() {
    let page = format!(
        "# In Rust\n```rust\n```\n# Undo\n```rust\n```\n{}\n```python\n```\n</details>\n",
        LANGUAGE_BLOCKS[0]
    );
    assert_eq!(
        missing_languages(&page),
        [
            "5: only rust is shown",
            "end: expected <details><summary>TypeScript</summary>"
        ]
    );
}
