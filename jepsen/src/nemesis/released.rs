//! Finds the program of the newest release, which some faults run beside the current one.

use std::path::PathBuf;

/// The number and the commit of the newest release.
fn newest_in_list() -> (&'static str, &'static str) {
    let newest = include_str!("../../../tests/released/list")
        .lines()
        .next_back();
    let fields = newest.and_then(|line| line.split_once(' '));
    fields.unwrap_or_default()
}

/// The number of the newest release, such as `0.2.0`.
pub(super) fn newest() -> &'static str {
    let (number, _) = newest_in_list();
    number
}

/// The program of the release, if `scripts/released` has built it.
pub(super) fn program() -> Option<PathBuf> {
    let folder = |name: &str| std::env::var_os(name).filter(|path| !path.is_empty());
    let cache = match folder("XDG_CACHE_HOME") {
        Some(cache) => PathBuf::from(cache),
        None => PathBuf::from(folder("HOME")?).join(".cache"),
    };
    let (_, commit) = newest_in_list();
    let program = cache.join("holdfast/released").join(commit);
    let program = program.join("holdfast");
    program.exists().then_some(program)
}

/// What this machine lacks for these faults, or `None`.
pub(super) fn missing_requirement() -> Option<&'static str> {
    let is_missing = program().is_none();
    is_missing.then_some("needs the released program, which `scripts/released` builds")
}
