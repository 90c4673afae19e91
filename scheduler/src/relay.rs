//! Decides when the leader delivers which of the requests that workflows have sent.
//!
//! `Cursor` finds the requests that are due, and `Lanes` gives them their turns. `codec::wire::relay` decides the calls of
//! one delivery, which the node makes.
//!
//! # Why it is safe
//!
//! No request is lost, none is handled twice, and none overtakes an earlier one of its sender to the same run:
//!
//! 1. A request is a row of its sender's partition, which stays until its outcome is applied there. A new leader begins
//!    with the first row, so nothing that is kept in memory here has to survive.
//! 2. Every delivery of a row has the same request ID, and the receiver stores an ID once. So calls may be repeated, also
//!    by two leaders at a time.
//! 3. Rows are sorted by their time and then by their place in the log. No new row comes before the clock of the log, so the
//!    cursor can pass only rows up to that clock. It remembers the later ones that it has returned.
//! 4. A request gets its turn only when the receiver has stored or refused the one before, or that one was given up.

mod cursor;
mod lanes;

pub use cursor::{Cursor, Due, Page};
pub use lanes::{Lane, Lanes};
