//! `HeldRuns`: the runs that this worker drives, as a node learns them when a stream opens or ends.

use std::collections::BTreeMap;

use holdfast_proto::v1;

/// The runs of one partition, by the fences of their leases.
///
/// The stream derives them from the messages that it passes on, because the driver thread may be busy for long. A run
/// is held from the moment at which the stream receives it until the stream handles the message about its end. Messages
/// that are still queued when a `Hello` is sent follow it on the new stream.
#[derive(Default)]
pub(in crate::worker) struct HeldRuns(BTreeMap<u64, v1::HeldRun>);

impl HeldRuns {
    /// Adds a run with the last part of its journal. If a part is lost, the node has to send all of them again.
    ///
    /// Later deliveries are not counted. The node knows which of them the driver has confirmed, and the driver ignores
    /// those that it gets twice.
    pub(super) fn add(&mut self, drive: &v1::Drive) {
        if drive.more {
            return;
        }
        // The driver ignores a repetition, also if it has more deliveries.
        self.0.entry(drive.fence).or_insert_with(|| v1::HeldRun {
            run: drive.run.clone(),
            fence: drive.fence,
            delivery: drive.delivery,
        });
    }

    /// Removes a run that is not driven any more, or whose journal is needed. The node then sends the journal even if
    /// the request for it is lost.
    pub(super) fn remove(&mut self, fence: u64) {
        self.0.remove(&fence);
    }

    pub(super) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Each run with its newest lease. The driver thread may not have dropped an older one yet.
    pub(super) fn list(&self) -> Vec<v1::HeldRun> {
        let mut newest = BTreeMap::new();
        for held in self.0.values() {
            newest.insert(&held.run, held);
        }
        newest.into_values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drive(fence: u64, more: bool) -> v1::Drive {
        v1::Drive {
            run: "order-7".to_owned(),
            fence,
            more,
            ..Default::default()
        }
    }

    fn fences(held: &HeldRuns) -> Vec<u64> {
        held.list().iter().map(|run| run.fence).collect()
    }

    #[test]
    fn a_run_is_held_once_its_whole_journal_has_arrived() {
        let mut held = HeldRuns::default();
        held.add(&drive(5, true));
        assert!(held.list().is_empty(), "a part may be lost");
        held.add(&drive(5, false));
        assert_eq!(fences(&held), [5]);
    }

    #[test]
    fn a_run_that_was_granted_again_is_held_only_under_its_newest_lease() {
        let mut held = HeldRuns::default();
        held.add(&drive(9, false));
        held.add(&drive(5, false));
        assert_eq!(fences(&held), [9]);
        held.remove(5); // its driver was dropped late
        assert_eq!(fences(&held), [9]);
    }

    #[test]
    fn a_repetition_adds_no_deliveries_because_the_driver_ignores_it() {
        let mut held = HeldRuns::default();
        held.add(&drive(5, false));
        held.add(&v1::Drive {
            delivery: 3,
            ..drive(5, false)
        });
        assert_eq!(held.list()[0].delivery, 0);
    }
}
