//! Converts between durations or times and the milliseconds that messages carry.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Whole milliseconds. A duration that does not fit, which is some hundred million years, becomes the largest number.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Milliseconds since 1970. An earlier time becomes 0.
pub(crate) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, millis)
}

pub(crate) fn from_unix_ms(unix_ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(unix_ms)
}
