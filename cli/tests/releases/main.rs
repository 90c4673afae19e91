//! Nodes of a release work in one cluster with the current build, and their backups are restored.
//!
//! `scripts/test/releases` runs these tests. Those of `dead_letters`, `overlaps` and `requests_and_streams`, and those with
//! `lower_level` in their names, may need a build of an older release, so it runs them only with `--night`.

#![expect(clippy::unwrap_used, reason = "tests")]

mod dead_letters;
mod overlaps;
mod requests_and_streams;
mod second_tries;
#[path = "../support/mod.rs"]
mod support;
mod upgrade;
