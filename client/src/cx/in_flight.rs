//! Reads `max_in_flight(0)` as 1, because a map or branches would never begin with it.

use std::panic::Location;

use crate::notice;

/// Returns how many of `count` items or branches may be in progress.
///
/// 0 gets no warning if there are none, as in `max_in_flight(items.len())`.
#[track_caller]
pub(super) fn at_least_one(requested: u32, count: usize) -> u32 {
    if requested == 0 && count > 0 {
        let place = Location::caller();
        notice::warning_once(&format!(
            "max_in_flight is 0 at {place}, which counts as 1; use at least 1"
        ));
    }
    requested.max(1)
}
