//! The harness itself: its load, proxies and checkers, and the tables of bugs and tests.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails here")]

mod campaigns;
mod checkers;
mod images;
mod load;
mod pages;
mod pitfalls;
mod proxy;
mod selftest;
mod sink;

use std::path::Path;

/// The folders with the tests that the pages name.
const CRATES: [&str; 9] = [
    "scheduler",
    "proto",
    "codec",
    "raft",
    "node",
    "client",
    "local",
    "cli",
    "jepsen",
];

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}
