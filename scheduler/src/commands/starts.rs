//! How runs begin: by a call, merged with other starts, or by a schedule.

pub mod change_schedule;
pub mod merged_starts;
pub mod open_input;
pub mod run_schedule;
pub mod start;
pub mod start_overlap;
