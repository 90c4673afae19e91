//! The formats and rules that the core shares with clients.
//!
//! `scheduler` and `proto` do not depend on each other, and both re-export what they need from here. `apply` executes
//! this code, so the rules and the lints of the core hold here too: no clocks, no random numbers and no IO.

pub mod collected;
pub mod details;
pub mod once;
pub mod partition;
pub mod shell;
