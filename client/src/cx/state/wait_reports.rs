//! What an Advance reports about open waits: payloads that the function cannot read, and the names of its receives.

use std::{collections::BTreeMap, task::Waker};

use holdfast_proto::v1;

use super::{WaitKind, WorkflowState};
use crate::{error, notice};

#[derive(Default)]
pub(super) struct WaitReports {
    /// Waits whose payload the function cannot read, with the reason.
    unreadable: BTreeMap<u32, String>,
    /// The waker of the operation that was polled last and had an outcome. A wait that continues needs it again.
    last_ready: Option<Waker>,
    /// The receives that the function has found in the journal, with their names in its code.
    replayed_receives: Vec<v1::ReplayedReceive>,
}

impl WaitReports {
    pub(super) fn note_ready(&mut self, waker: &Waker) {
        self.last_ready = Some(waker.clone());
    }

    pub(super) fn note_replayed(&mut self, entry: u32, receive: &v1::ReceiveIntent) {
        let names = receive.names.clone();
        self.replayed_receives
            .push(v1::ReplayedReceive { entry, names });
    }

    /// A wait that is dropped or has got another outcome must not be opened again.
    pub(super) fn forget_unreadable(&mut self, entry: u32) {
        self.unreadable.remove(&entry);
    }
}

impl WorkflowState {
    /// Notes that the function cannot read the payload that a wait has just received. The wait continues, and the node
    /// is informed.
    pub(in crate::cx) fn add_unreadable(
        &self,
        entry: u32,
        kind: WaitKind,
        subject: &str,
        mut why: String,
    ) {
        error::cut(&mut why); // it may quote the whole payload
        // A replay finds again what the original execution has announced.
        if !self.inner.borrow().journal.is_replaying() {
            let run = &self.run;
            notice::warning(&format!(
                "run {run} ignores {subject}, because its function cannot read it: {why}"
            ));
        }
        let why = self.payloads.hide_cause(why, drop); // the log has it already
        let mut inner = self.inner.borrow_mut();
        inner.wait_reports.unreadable.insert(entry, why);
        inner.operations.open_wait(entry, kind);
        if let Some(waker) = inner.wait_reports.last_ready.take() {
            inner.operations.set_waker(entry, waker);
        }
    }

    pub(crate) fn take_unreadable(&self) -> Vec<v1::Unreadable> {
        let unreadable = std::mem::take(&mut self.inner.borrow_mut().wait_reports.unreadable);
        unreadable
            .into_iter()
            .map(|(entry, why)| v1::Unreadable { entry, why })
            .collect()
    }

    /// The receives from the journal that still wait. The node may know them by the names of other code.
    pub(crate) fn replayed_receives(&self) -> Vec<v1::ReplayedReceive> {
        let inner = &mut *self.inner.borrow_mut();
        let receives = &mut inner.wait_reports.replayed_receives;
        receives.retain(|receive| inner.operations.is_unread_wait(receive.entry));
        receives.clone()
    }
}
