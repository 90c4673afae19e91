//! The outcomes of operations: how they arrive, and which of them the workflow function sees.

use std::{fmt, task::Waker};

use holdfast_proto::v1;
use serde::de::DeserializeOwned;

use super::{Inner, WorkflowState};
use crate::{
    codec,
    cx::withdrawal::Dropped,
    error,
    journal::{self, EventBatch},
    marks,
};

impl WorkflowState {
    /// Takes the outcome of an entry. If there is none yet, `waker` is woken when it arrives.
    pub(crate) fn take_outcome(&self, entry: u32, waker: &Waker) -> Option<v1::outcome::Kind> {
        let mut inner = self.inner.borrow_mut();
        let outcome = inner.visible_outcome(entry);
        inner.kept_waits.note_poll(entry);
        if outcome.is_some() {
            inner.operations.note_read(entry);
            inner.wait_reports.note_ready(waker);
        } else {
            inner.operations.set_waker(entry, waker.clone());
            inner.kept_waits.note_waiting(entry);
        }
        outcome
    }

    /// Reads the recorded output of a step or a child run. `of` names it.
    ///
    /// # Panics
    /// The output is of another type. The node then quarantines the run with this text, and undoes nothing: other code
    /// can continue it.
    pub(in crate::cx) fn read_output<O: DeserializeOwned>(
        &self,
        of: fmt::Arguments<'_>,
        output: &[u8],
    ) -> Result<O, String> {
        let read = self.convert(|| marks::read(output));
        read.map_err(|cause| {
            let is_encoded = codec::is_encoded(output);
            let mut cause = codec::explain(output, &cause);
            if !is_encoded {
                let what = format_args!("{of}: its recorded output is of another type");
                cause = self.hide_cause(what, cause);
            }
            let why = format!("its recorded output is of another type: {cause}");
            // An earlier release, which had no codecs, has let the function continue with a failure. A replay has to do
            // the same.
            let has_passed = !is_encoded && self.inner.borrow().journal.has_passed();
            assert!(
                has_passed,
                "{of}: {why}; register code that can read it, then resume the run"
            );
            let mut unreadable = format!("{of}: {why}");
            error::cut(&mut unreadable);
            self.inner.borrow_mut().findings.unreadable_output = Some(unreadable);
            why
        })
    }

    /// Describes what the function requests instead of a recorded operation. If it could not read an output before,
    /// that is the cause.
    pub(crate) fn explain_request(&self, request: String) -> String {
        let inner = self.inner.borrow();
        let guest = inner.guest.as_ref();
        let place = guest.and_then(|guest| guest.first_misfit.as_ref());
        match place.or(inner.findings.unreadable_output.as_ref()) {
            Some(detail) => format!("{request} ({detail})"),
            None => request,
        }
    }

    /// Passes events to the function. Poll it afterwards.
    pub(crate) fn add_events(&self, events: EventBatch) {
        let mut inner = self.inner.borrow_mut();
        // Combinators such as `FuturesUnordered` poll only the futures that were woken.
        let mut wakers = Vec::new();
        for outcome in events.outcomes {
            wakers.extend(inner.add_outcome(outcome));
        }
        if let Some(reason) = events.cancel.filter(|_| !inner.events.is_cancelled()) {
            let next_entry = inner.journal.next_entry;
            inner.events.cancel(reason, next_entry);
            wakers.extend(inner.operations.take_wakers());
            wakers.extend(inner.all_wakers().cloned()); // those of held operations
        }
        drop(inner);
        for waker in wakers {
            waker.wake();
        }
    }

    /// Notes that an operation was dropped, so that nothing awaits its entry any more.
    pub(in crate::cx) fn forget(&self, dropped: Dropped, is_over: bool) {
        // If the function panics in the middle of an operation, the state is still borrowed.
        if let Ok(mut inner) = self.inner.try_borrow_mut() {
            inner.operations.take_waker(dropped.entry);
            inner.wait_reports.forget_unreadable(dropped.entry);
            inner.kept_waits.note_drop(dropped.entry);
            if !is_over {
                inner.plan_cleanup(dropped);
            }
        }
    }

    pub(crate) fn awaits_operation(&self) -> bool {
        let inner = self.inner.borrow();
        inner.operations.is_any_awaited() || inner.held.count() > 0
    }

    /// The steps and child runs among these intents that do not begin, because the function has requested them after its
    /// run was cancelled.
    pub(crate) fn lost_to_cancel(&self, intents: &[v1::Intent]) -> Vec<String> {
        use v1::intent::Kind;
        let inner = self.inner.borrow();
        let is_late = |intent: &&v1::Intent| inner.events.is_after_cancel(intent.entry);
        let late = intents.iter().filter(is_late);
        let late = late.filter_map(|intent| match intent.kind.as_ref()? {
            kind @ (Kind::Step(_) | Kind::Map(_) | Kind::Child(_)) => Some(format!(
                "{} {}",
                journal::kind_name(kind),
                intent.key.as_ref()?.name
            )),
            _ => None,
        });
        late.collect()
    }

    /// Whether the run was cancelled, and its function continues to start operations. Those do not get an outcome any
    /// more.
    pub(crate) fn ignores_cancel(&self) -> bool {
        self.inner.borrow().events.is_cancel_ignored()
    }
}

impl Inner {
    /// Returns the waker of what awaits the outcome.
    fn add_outcome(&mut self, outcome: v1::Outcome) -> Option<Waker> {
        let entry = outcome.entry;
        let operation = self.operations.operation_of(entry);
        let is_needed = !self.operations.is_withdrawn(operation);
        let Some(value) = outcome.kind.filter(|_| is_needed) else {
            self.operations.end_unseen(entry);
            return None;
        };
        if self.operations.waker(entry).is_some() {
            self.kept_waits.note_outcome(entry, &value);
        }
        self.wait_reports.forget_unreadable(entry);
        self.operations.end(entry, self.events.add(value))
    }

    /// Takes the outcome of an entry, unless a race hides it.
    fn visible_outcome(&mut self, entry: u32) -> Option<v1::outcome::Kind> {
        if self.operations.is_withdrawn(entry) {
            return Some(undone());
        }
        if let Some(outcome) = self.operations.outcome(entry)
            && self.events.horizon.shows(outcome.event, Some(entry))
        {
            return self.operations.take_outcome(entry);
        }
        self.events.cancelled_outcome(entry)
    }
}

/// The outcome of an operation that its function has undone before it had a result. The run itself continues.
pub(super) fn undone() -> v1::outcome::Kind {
    v1::outcome::Kind::Cancelled(v1::Failure {
        code: "UNDONE".to_owned(),
        message: "the workflow function has undone this operation".to_owned(),
    })
}
