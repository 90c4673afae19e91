//! What the commands do, by subject.
//!
//! A command loads rows, decides, and only then writes.
//!
//! A file whose first line begins with the name of a command applies this command. The other files have the rules that
//! several commands share.

pub mod advance;
pub mod calls;
pub mod cluster;
pub mod deploys;
pub mod entities;
pub mod history;
pub mod leases;
pub mod limits;
pub mod requests;
pub mod restarts;
pub mod runs;
pub mod second_tries;
pub mod starts;
pub mod steps;
pub mod waits;
