//! The Rust programs of the last release, with today's client. `RELEASED_PROGRAM=order` chooses the one to run.

#![allow(
    dead_code,
    unfulfilled_lint_expectations,
    clippy::all,
    clippy::pedantic,
    reason = "programs of releases never change, and those without `main` are only compiled"
)]

use std::process::ExitCode;

include!(concat!(env!("OUT_DIR"), "/programs.rs"));

fn main() -> ExitCode {
    let chosen = std::env::var("RELEASED_PROGRAM").unwrap_or_default();
    if let Some((_, run)) = PROGRAMS.iter().find(|(name, _)| *name == chosen) {
        return run();
    }
    eprintln!("set RELEASED_PROGRAM to one of these:");
    for (name, _) in PROGRAMS {
        eprintln!("{name}");
    }
    ExitCode::from(2)
}
