//! `Events`: numbers the events that a workflow function gets, and keeps the cancellation of its run.

use std::collections::BTreeSet;

use holdfast_proto::v1;

use crate::cx::horizon::Horizon;

/// The number of operations that the function of a cancelled run may start, or await again, before it is dropped. They
/// allow it to clean up.
const AFTER_CANCEL_MAX: u32 = 100;

#[derive(Default)]
pub(crate) struct Events {
    count: u64,
    pub(in crate::cx) horizon: Horizon,
    cancellation: Option<Cancellation>,
}

/// A part of an event, with the number of the event.
pub(in crate::cx) struct Arrived<T> {
    pub(in crate::cx) value: T,
    pub(super) event: u64,
}

struct Cancellation {
    reason: Arrived<String>,
    /// The first entry that was requested after the cancellation.
    first_late_entry: u32,
    /// The older entries that have got the outcome `Cancelled`.
    notified: BTreeSet<u32>,
    late_operations: u32,
}

impl Events {
    pub(super) fn add<T>(&mut self, value: T) -> Arrived<T> {
        self.count += 1;
        let event = self.count;
        Arrived { value, event }
    }

    pub(super) fn cancel(&mut self, reason: String, next_entry: u32) {
        debug_assert!(!self.is_cancelled(), "only the first cancellation counts");
        self.cancellation = Some(Cancellation {
            reason: self.add(reason),
            first_late_entry: next_entry,
            notified: BTreeSet::new(),
            late_operations: 0,
        });
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.cancellation.is_some()
    }

    pub(super) fn is_after_cancel(&self, entry: u32) -> bool {
        let cancellation = self.cancellation.as_ref();
        cancellation.is_some_and(|cancellation| entry >= cancellation.first_late_entry)
    }

    pub(super) fn is_cancel_ignored(&self) -> bool {
        let cancellation = self.cancellation.as_ref();
        cancellation.is_some_and(|cancellation| cancellation.late_operations > AFTER_CANCEL_MAX)
    }

    /// The reason of the cancellation, unless a race hides it.
    pub(in crate::cx) fn visible_cancel(&mut self) -> Option<String> {
        let reason = &self.cancellation.as_ref()?.reason;
        let is_visible = self.horizon.shows(reason.event, None);
        is_visible.then(|| reason.value.clone())
    }

    /// The outcome of every operation of a cancelled run. Returns `None` if no cancellation is visible, or if the
    /// function has started or repeated too many operations since.
    pub(super) fn cancelled_outcome(&mut self, entry: u32) -> Option<v1::outcome::Kind> {
        let message = self.visible_cancel()?;
        let cancellation = self.cancellation.as_mut()?;
        if entry >= cancellation.first_late_entry || !cancellation.notified.insert(entry) {
            cancellation.late_operations += 1;
            if self.is_cancel_ignored() {
                return None;
            }
        }
        let code = "CANCELLED".to_owned();
        Some(v1::outcome::Kind::Cancelled(v1::Failure { code, message }))
    }
}
