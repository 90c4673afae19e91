//! The test harness: real processes under faults, and checkers that judge the recorded files.
//!
//! This crate treats the cluster as a black box: a process is a pid, a port and a log file, an effect is a call that
//! the sink received, and checkers read files without asking the cluster. A bug in the server therefore cannot hide
//! itself from the harness. The simulations, which look inside, are the crate in `jepsen/sim`.

pub mod bank;
pub mod checker;
pub mod clock;
// The simulations make their choices with the same code. This crate must not depend on `raft`.
#[path = "../../raft/src/dice.rs"]
pub mod dice;
pub mod images;
pub mod load;
pub mod nemesis;
pub mod network;
pub mod proxy;
pub mod records;
pub mod report;
pub mod run;
pub mod selftest;
pub mod sink;
pub mod store;
pub mod terminal;
