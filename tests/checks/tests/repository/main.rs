//! Checks of the whole repository that rustfmt and clippy do not have.
//!
//! Each rule is a function that returns what it finds, and each has a test with a planted violation.

mod architecture;
mod dependencies;
mod examples;
mod features;
mod files;
mod image_context;
mod links;
mod recipes;
mod registries;
mod released;
#[cfg(target_os = "linux")]
mod requirements;
mod snippets;

use std::path::{Path, PathBuf};

/// The folders of all crates.
const CRATES: [&str; 13] = [
    "scheduler",
    "proto",
    "codec",
    "raft",
    "node",
    "client",
    "local",
    "cli",
    "jepsen",
    "tests/fuzz",
    "tests/benches",
    "tests/budgets",
    "tests/checks",
];

struct Source {
    /// The path from the root of the repository, with `/`.
    path: String,
    text: String,
}

impl Source {
    fn new(path: &str, text: &str) -> Self {
        Self {
            path: path.to_string(),
            text: text.to_string(),
        }
    }

    /// Returns the lines that are not comments, with their numbers.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = (1..).zip(self.text.lines());
        lines.filter(|(_, line)| !line.trim_start().starts_with("//"))
    }

    /// Returns the first line without its `//! `, or nothing if the file begins with something
    /// else.
    fn summary(&self) -> Option<&str> {
        self.text.lines().next()?.strip_prefix("//! ")
    }
}

fn assert_none(found: &[String]) {
    assert!(
        found.is_empty(),
        "{} violations:\n  {}",
        found.len(),
        found.join("\n  ")
    );
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap()
        .to_path_buf()
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// Returns all Rust files of the repository that are not generated, sorted by their paths.
fn sources() -> Vec<Source> {
    let mut sources = Vec::new();
    for folder in CRATES {
        collect_sources(&root().join(folder), &mut sources);
    }
    assert!(sources.len() > 50, "only {} files found", sources.len());
    sources.sort_by(|one, other| one.path.cmp(&other.path));
    sources
}

fn collect_sources(folder: &Path, sources: &mut Vec<Source>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let is_built = path.ends_with("target") || path.ends_with("proto/generated");
        if path.is_dir() && !is_built {
            collect_sources(&path, sources);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            let name = path.strip_prefix(root()).unwrap().to_string_lossy();
            sources.push(Source {
                path: name.into_owned(),
                text: std::fs::read_to_string(&path).unwrap(),
            });
        }
    }
}
