//! Refuses `max_in_flight(0)`, with which a map or branches would never begin.

use super::state::WorkflowState;

/// Returns how many of `count` items or branches may be in progress.
///
/// 0 is right if there are none, as in `max_in_flight(items.len())`. Releases up to 0.2.0 have read it as 1, and so does a
/// run that has passed this place already.
///
/// # Panics
/// A run reaches this place for the first time with 0. The node then quarantines it with the text of the panic.
#[track_caller]
pub(super) fn checked(state: &WorkflowState, requested: u32, count: usize) -> u32 {
    let has_passed = state.inner.borrow().journal.has_passed();
    assert!(
        requested > 0 || count == 0 || has_passed,
        "max_in_flight is 0, so nothing could begin; use at least 1"
    );
    requested.max(1)
}
