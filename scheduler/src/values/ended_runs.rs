//! `EndedRuns`: how many runs of a workflow have ended in one minute, by their status.
//!
//! There is a row for each minute of the day, which is overwritten a day later. So nothing has to delete these rows, and
//! they outlast the runs themselves.

use crate::{reply::End, time::Timestamp};

pub const MINUTES_PER_DAY: u32 = 1_440;
const MINUTE_MS: u64 = 60_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EndedRuns {
    /// The beginning of the minute.
    pub minute: Timestamp,
    pub completed: u64,
    pub failed: u64,
    pub cancelled: u64,
    pub terminated: u64,
    pub timed_out: u64,
}

impl EndedRuns {
    /// The row after one more run has ended. `stored` is the one for the same minute of the day.
    pub fn with_end(stored: Option<Self>, end: &End, now: Timestamp) -> Self {
        let minute = Timestamp(now.0 - now.0 % MINUTE_MS);
        let empty = Self {
            minute,
            ..Self::default()
        };
        let mut runs = stored.filter(|runs| runs.minute == minute).unwrap_or(empty);
        let count = match end {
            End::Completed(_) => &mut runs.completed,
            End::Failed { .. } => &mut runs.failed,
            End::Cancelled(_) => &mut runs.cancelled,
            End::Terminated { .. } => &mut runs.terminated,
            End::TimedOut(_) => &mut runs.timed_out,
        };
        *count += 1;
        runs
    }
}

/// The minute of the day in UTC, from 0.
pub fn minute_of_day(time: Timestamp) -> u32 {
    let minute = time.0 / MINUTE_MS % u64::from(MINUTES_PER_DAY);
    u32::try_from(minute).expect("a remainder of a u32")
}
