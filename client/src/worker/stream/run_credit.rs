//! Tells `Intake` what happens on a work stream, and turns its decisions into credit for runs.

use holdfast_proto::v1;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::{PartitionStream, open_stream::OpenStream};
use crate::worker::{intake::TICK, memory};

pub(super) fn ticks() -> Interval {
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

impl PartitionStream {
    pub(super) fn begin_intake(&self, stream: &mut OpenStream) {
        if self.registry.fixed_credit.is_none() {
            stream.is_gradual = true;
            stream.credit.drives = 0;
            self.intake.lock().open(self.partition);
            self.tick_intake();
        }
    }

    pub(super) fn tick_intake(&self) {
        self.intake
            .lock()
            .tick(Instant::now(), memory::available_bytes);
    }

    pub(super) fn note_drive(&self, drive: &v1::Drive) {
        let mut intake = self.intake.lock();
        if !drive.more {
            intake.note_arrival(self.partition, drive.fence);
        }
        if !drive.grants.is_empty() {
            intake.note_progress(self.partition); // it continues steps, such as those of a dead worker
        }
    }

    /// A step that emits is at work, and does not wait for a pool of its process.
    pub(super) fn note_batch(&self, batch: &v1::Emit) {
        if batch.number == 1 {
            self.intake.lock().note_progress(self.partition);
        }
    }

    pub(super) fn note_end_of_drive(&self, stream: &mut OpenStream) {
        if stream.is_gradual {
            self.intake.lock().note_end(self.partition);
        } else {
            stream.credit.drives += 1;
            stream.is_credit_due = true;
        }
    }

    pub(super) fn update_run_credit(&self, stream: &mut OpenStream) {
        if !stream.is_gradual {
            return;
        }
        let offer = self
            .intake
            .lock()
            .offer(self.partition, self.held_runs.count());
        stream.credit.drives += offer.more;
        stream.credit.unused_drives = offer.unused;
        stream.is_credit_due |= offer.more > 0 || offer.unused.is_some();
    }
}
