//! The clocks of a node and of its groups, and the times of schedules.

pub mod clock;
#[cfg(not(holdfast_sim))]
pub mod clock_rate;
pub mod group_clock;
pub mod schedule_times;
