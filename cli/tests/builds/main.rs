//! What users build themselves: a project of `holdfast new`, and the programs of the documentation.
//!
//! They are a program of their own, because most of them call a compiler. `scripts/test/run_tests.py` lets those run alone.

#![expect(clippy::unwrap_used, reason = "tests")]

mod book;
mod new;
#[path = "../support/mod.rs"]
mod support;
