//! Tests of the simulation of the core, and of the command line, which need no simulated disks and networks.
//!
//! `make sim-ci` runs them, and `make test-long` runs the ignored ones.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails here")]

mod campaigns;
mod command_line;
mod histories;
mod parts;
mod planted_bugs;
