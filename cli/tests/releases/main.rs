//! What users have from a release works with the current build: programs, data, and nodes in the same cluster.
//!
//! `make test-releases` runs these tests.

#![expect(clippy::unwrap_used, reason = "tests")]

mod released;
mod requests_and_streams;
#[path = "../support/mod.rs"]
mod support;
mod upgrade;
