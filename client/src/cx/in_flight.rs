//! Refuses `max_in_flight(0)`, with which a map or branches would never begin.

use std::panic::Location;

use super::WorkflowState;

/// Returns how many of `count` items or branches may be in progress.
///
/// 0 counts as 1 in a replay, and if there are none, as in `max_in_flight(items.len())`.
#[track_caller]
pub(super) fn at_least_one(state: &WorkflowState, requested: u32, count: usize) -> u32 {
    if requested == 0 && count > 0 {
        let place = Location::caller();
        state.refuse_option(format_args!(
            "max_in_flight is 0 at {place}, so nothing could begin; use at least 1"
        ));
    }
    requested.max(1)
}
