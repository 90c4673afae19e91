//! Nodes of the last release work in one cluster with the current build.
//!
//! `scripts/test/releases --last` runs these tests, because they need a build of that release.

#![expect(clippy::unwrap_used, reason = "tests")]

#[path = "../support/mod.rs"]
mod support;
mod upgrade;
