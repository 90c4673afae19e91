//! Handles a `Drive`: joins the parts of its journal, and finds or creates the driver of its run.

use std::{rc::Rc, sync::Arc};

use holdfast_proto::v1;

use super::DriverThread;
use crate::{
    cx::WorkflowState,
    worker::{
        driver::{Driver, DriverState},
        function_watchdog::TrackedFunction,
        messages::{RunKey, ToDriver},
        undecodable,
    },
};

impl DriverThread {
    pub(super) fn drive(&mut self, partition: u32, mut drive: v1::Drive) {
        let key = RunKey::new(partition, drive.run.clone());
        let known = self.driven.get(&key);
        match known.filter(|driver| driver.fence() == drive.fence) {
            Some(driver) if driver.needs_journal() => {}
            Some(_) => return, // a repetition
            None => {
                self.drop_run(&key); // its older lease has ended, but the message about that was lost
                if self.return_again(&key, &drive) {
                    return;
                }
                if self.shared.shutting_down.is_cancelled() {
                    return self.refuse(&key, drive.fence);
                }
            }
        }
        let decoded = self.with_codec(&key, |payloads| payloads.decode_drive(&mut drive));
        if let Err(reason) = decoded {
            // The parts after this one must not be joined with those before it.
            self.shared.incomplete.lock().remove(&key);
            self.shared.end_drive(partition, drive.fence);
            let answer = undecodable::answer_to(drive, &reason);
            return self.send_encoded(partition, Arc::new(answer));
        }
        let Some(drive) = self.complete(&key, drive) else {
            return;
        };
        let suspended = self.suspended.remove(&key);
        let suspended =
            suspended.filter(|driver| drive.first_seq > 0 && driver.rows_seen() == drive.first_seq);
        if drive.first_seq > 0 && suspended.is_none() {
            return self.request_journal(&key, drive.fence);
        }
        let recovering = self.remove(&key);
        let Some(mut driver) = suspended.or_else(|| self.new_driver(&key, &drive)) else {
            return self.refuse(&key, drive.fence);
        };
        if let Some(recovering) = recovering {
            driver.take_over(*recovering);
        }
        driver.leave(*self.shared.left_steps.lock());
        driver.share_slots(&self.shared.free_slots);
        driver.is_traced = self.shared.spans.is_some();
        // The outbox has to be shared first, because the function may block this thread.
        let outbox = driver.outbox();
        self.shared.outboxes.lock().insert(key.clone(), outbox);
        let actions = driver.drive(drive);
        self.driven.insert(key.clone(), driver);
        self.perform(key, actions);
    }

    /// Joins the parts of a journal. None: more parts follow. If the stream was lost in between, the next drive
    /// replaces the first parts.
    fn complete(&self, key: &RunKey, drive: v1::Drive) -> Option<v1::Drive> {
        let mut incomplete = self.shared.incomplete.lock();
        let joined = match incomplete.remove(key) {
            Some(mut first) if first.fence == drive.fence && is_next_part(&first, &drive) => {
                first.rows.extend(drive.rows);
                first.more = drive.more;
                first
            }
            _ => drive,
        };
        if joined.more {
            incomplete.insert(key.clone(), joined);
            return None;
        }
        Some(joined)
    }

    /// Creates a driver that executes the function from its start. None: this worker has not registered the workflow.
    fn new_driver(&self, key: &RunKey, drive: &v1::Drive) -> Option<Box<Driver>> {
        let registry = Arc::clone(&self.shared.registry);
        let workflow = registry
            .workflows
            .get(&(drive.workflow.clone(), drive.version))?;
        let call = Arc::clone(&workflow.call);
        let (queue, clock) = (registry.queue.clone(), registry.clock.clone());
        let find_step_body = Box::new(move |step: &str, input| registry.step_body(step, input));
        let state = WorkflowState::new(drive.run.clone(), queue, find_step_body);
        let tracker = Arc::clone(&self.tracker);
        let payloads = self.shared.executor.payloads().clone();
        let mut state = state.with_clock(clock).with_payloads(payloads);
        if self.shared.registry.guest.is_some() {
            let (shared, run) = (Arc::clone(&self.shared), key.clone());
            state.keep_lease = Some(Arc::new(move || shared.keep_lease(&run)));
            let (executor, key) = (self.shared.executor.clone(), key.clone());
            let wake = move || executor.send_to_driver(ToDriver::Turned(key.clone()));
            state.wake_driver = Some(Arc::new(wake));
        }
        let state = Rc::new(state.with_stopwatch(move |change| tracker.control(change)));
        let future = call(Rc::clone(&state), drive.input.clone());
        let tracked = TrackedFunction::new(future, key.clone(), Arc::clone(&self.tracker));
        Some(Box::new(Driver::new(state, Box::pin(tracked))))
    }

    /// Returns a run that this worker has not begun to drive.
    fn refuse(&self, key: &RunKey, fence: u64) {
        self.shared.end_drive(key.partition, fence);
        self.return_run(key, fence, DriverState::Left);
    }

    /// Returns a run once more if the node sends it again under the same lease, because the first message was lost. This
    /// worker has dropped the results of its steps, and would execute them again.
    fn return_again(&self, key: &RunKey, drive: &v1::Drive) -> bool {
        let mut returned = self.shared.returned.lock();
        if returned.get(key) != Some(&drive.fence) {
            returned.remove(key); // the run has another lease
            return false;
        }
        drop(returned);
        if !drive.more {
            self.shared.end_drive(key.partition, drive.fence);
            self.return_run(key, drive.fence, DriverState::Returned);
        }
        true
    }
}

/// Whether a message continues a journal, and does not begin it again. If the first row is large, the first message has
/// only the input.
fn is_next_part(first: &v1::Drive, next: &v1::Drive) -> bool {
    next.first_seq > first.first_seq || (first.rows.is_empty() && next.input.is_empty())
}
