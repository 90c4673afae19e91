//! ARCHITECTURE.md names only files that exist.

use std::path::Path;

use super::{assert_none, read, root};

/// Finds names of Rust files on the page that do not exist. Paths begin at the root.
fn missing_files(page: &str, exists: impl Fn(&str) -> bool) -> Vec<String> {
    let words = page.split(|c: char| c.is_whitespace() || "`()[],;|".contains(c));
    let paths = words.map(|word| word.trim_end_matches(['.', ':']));
    let files = paths.filter(|path| {
        let ending = Path::new(path).extension();
        path.contains('/') && ending.is_some_and(|ending| ending == "rs")
    });
    let missing = files.filter(|path| !exists(path));
    missing
        .map(|path| format!("ARCHITECTURE.md names {path}, which does not exist"))
        .collect()
}

#[test]
fn the_architecture_page_names_only_files_that_exist() {
    let exists = |path: &str| root().join(path).is_file();
    assert_none(&missing_files(&read("ARCHITECTURE.md"), exists));
}

#[test]
fn a_file_that_does_not_exist_is_found_on_the_architecture_page() {
    let page =
        "see `raft/src/log.rs`, `gone/src/x.rs`: and `Type::method` in (raft/src/lost.rs).\n";
    let found = missing_files(page, |path| path == "raft/src/log.rs");
    assert_eq!(
        found,
        [
            "ARCHITECTURE.md names gone/src/x.rs, which does not exist",
            "ARCHITECTURE.md names raft/src/lost.rs, which does not exist",
        ]
    );
}
