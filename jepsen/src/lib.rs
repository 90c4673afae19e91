//! The test harness: real processes under faults, checkers that judge the recorded files, and simulations.
//!
//! Outside of `sim`, this crate treats the cluster as a black box: a process is a pid, a port and a log file, an effect
//! is a call that the sink received, and checkers read files without asking the cluster. A bug in the server therefore
//! cannot hide itself from the harness.

#[cfg(feature = "run")]
pub mod bank;
#[cfg(feature = "run")]
pub mod checker;
pub mod clock;
// The simulated machine of `raft` makes its choices with the same code. Most builds of this crate leave out `raft`.
#[path = "../../raft/src/dice.rs"]
pub mod dice;
#[cfg(feature = "run")]
pub mod images;
#[cfg(feature = "run")]
pub mod load;
#[cfg(feature = "run")]
pub mod nemesis;
#[cfg(feature = "run")]
pub mod network;
#[cfg(feature = "run")]
pub mod proxy;
pub mod records;
#[cfg(feature = "run")]
pub mod report;
#[cfg(feature = "run")]
pub mod run;
#[cfg(all(feature = "run", feature = "sim"))]
pub mod selftest;
#[cfg(feature = "sim")]
#[path = "../sim/src/lib.rs"]
pub mod sim;
#[cfg(feature = "run")]
pub mod sink;
pub mod store;
pub mod terminal;
