//! Runs real Holdfast processes on this machine, and a shop service that records every effect in a ledger.
//!
//! Nothing here knows how Holdfast works inside: a process is a pid, its ports and a log file; an effect is a call that
//! the shop received.

pub mod cgroup;
pub mod cluster;
pub mod http;
pub mod procfs;
pub mod proxy;
pub mod receiver;
pub mod shop;
