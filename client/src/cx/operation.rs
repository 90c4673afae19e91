//! `Op`, and what all durable operations share.
//!
//! Each becomes a journal entry at its first poll, unless it has to wait for room.

use std::{
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker, ready},
};

use holdfast_proto::v1::{intent, outcome};

use super::{
    changed_input::InputType,
    map_items::MapItems,
    state::{Released, Requested, Ticket, WaitKind, WorkflowState},
    step_body::StepBody,
    withdrawal::Dropped,
};
use crate::{
    codec,
    debug::show_fields,
    error::Cancelled,
    journal::{Digests, OperationKey, RECEIVE},
};

/// A durable operation, such as a timer. Await it to start it and to get its result.
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct Op<T> {
    pub(super) operation: Operation,
    pub(super) read: fn(&str, outcome::Kind) -> Readable<T>,
}

show_fields!(Op<T>, |op| name: op.operation.key.name);

/// An outcome as the function gets it, or the reason why the function cannot read it.
pub(super) type Readable<T> = Result<T, String>;

pub(super) struct Operation {
    pub(super) state: Rc<WorkflowState>,
    pub(super) key: OperationKey,
    pub(super) digests: Digests,
    /// With it, a replay accepts a harmless change of the input.
    pub(super) input_type: Option<InputType>,
    /// The options of the operation, until it has a journal entry.
    pub(super) kind: Option<intent::Kind>,
    pub(super) entry: Option<u32>,
    /// Set while the operation waits for room, and has no entry.
    ticket: Option<Ticket>,
    /// The body of a step that can run on this worker.
    pub(super) step_body: Option<StepBody>,
    /// Set when a wait or a receive starts.
    wait: Option<WaitKind>,
    /// Whether the code has no timeout for this wait.
    waits_forever: bool,
    /// Whether the function has got the outcome.
    is_over: bool,
    /// The race in which the function has awaited the operation last.
    race: Option<usize>,
}

impl Operation {
    pub(super) fn new(state: Rc<WorkflowState>, name: &str, kind: intent::Kind) -> Self {
        let key = state.next_key(name);
        Self::with_key(state, key, kind)
    }

    pub(super) fn with_key(
        state: Rc<WorkflowState>,
        key: OperationKey,
        kind: intent::Kind,
    ) -> Self {
        Self {
            state,
            key,
            digests: Digests::default(),
            input_type: None,
            kind: Some(kind),
            entry: None,
            ticket: None,
            step_body: None,
            wait: None,
            waits_forever: false,
            is_over: false,
            race: None,
        }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.entry.is_some() || self.ticket.is_some()
    }

    /// Starts the operation, or lets it wait for room. Only a map has items.
    pub(super) fn begin(&mut self, items: Option<MapItems>) {
        let changed = self.take_changed_input(items.as_ref());
        let kind = self.kind.take().expect("an operation starts only once");
        (self.wait, self.waits_forever) = match &kind {
            intent::Kind::Wait(wait) => (Some(WaitKind::Signal), wait.timeout_ms == 0),
            intent::Kind::Receive(receive) => (Some(WaitKind::Request), receive.timeout_ms == 0),
            _ => (None, false),
        };
        let mut body = self.step_body.take();
        if let (intent::Kind::Step(step), Some(body)) = (&kind, &mut body)
            && step.inline
        {
            body.caller = tracing::Span::current();
        }
        let requested = Requested {
            digests: self.digests,
            kind,
            body,
            items,
        };
        match self.state.start_or_hold(&self.key, requested) {
            Ok(entry) => self.entry = Some(entry),
            Err(ticket) => self.ticket = Some(ticket),
        }
        if let Some(changed) = changed {
            self.state.check_input(changed);
        }
    }

    /// Returns the journal entry of an operation that never waits for room. The first call starts it.
    pub(super) fn entry(&mut self) -> u32 {
        if !self.has_begun() {
            self.begin(None);
        }
        self.entry.expect("only steps and timers are held")
    }

    pub(super) fn poll(&mut self, waker: &Waker) -> Poll<outcome::Kind> {
        if self.kind.is_some() {
            self.begin(None);
        }
        self.race = self.state.inner.borrow().races.current();
        if let Some(ticket) = self.ticket {
            let released = ready!(self.state.poll_held(ticket, waker));
            self.ticket = None;
            match released {
                Released::Started(entry) => self.entry = Some(entry),
                Released::Ended(outcome) => return Poll::Ready(outcome),
            }
        }
        let Some(entry) = self.entry else {
            return Poll::Pending; // no operation returns a second outcome
        };
        let outcome = self.state.take_outcome(entry, waker);
        self.is_over = outcome.is_some();
        outcome.map_or(Poll::Pending, Poll::Ready)
    }

    /// Polls a wait. If the function cannot read a payload, the wait continues as if the payload had not arrived.
    pub(super) fn poll_readable<T>(
        &mut self,
        waker: &Waker,
        read: impl FnOnce(&str, outcome::Kind) -> Readable<T>,
    ) -> Poll<T> {
        let kind = ready!(self.poll(waker));
        let has_lost_timeout = self.waits_forever && matches!(kind, outcome::Kind::TimedOut(_));
        if has_lost_timeout && self.state.stops_at_timeout(&self.key, &self.subject()) {
            return Poll::Pending;
        }
        let signal = &self.key.name;
        let is_encoded = match &kind {
            outcome::Kind::Done(payload) => codec::is_encoded(payload),
            outcome::Kind::Request(request) => codec::is_encoded(&request.input),
            _ => false,
        };
        match self.state.convert(|| read(signal, kind)) {
            Ok(value) => Poll::Ready(value),
            // A worker with the right codec can read it, so it must not be ignored.
            Err(why) if is_encoded => panic!("{} cannot be read: {why}", self.subject()),
            Err(why) => {
                self.ignore_payload(why);
                Poll::Pending
            }
        }
    }

    /// Lets a wait continue, because the function cannot read the payload that it has just received.
    pub(super) fn ignore_payload(&mut self, why: String) {
        let (entry, subject) = (self.entry(), self.subject());
        self.is_over = false;
        let kind = self.wait.expect("only waits get payloads");
        self.state.add_unreadable(entry, kind, &subject, why);
    }

    /// Names what a wait or a receive waits for.
    fn subject(&self) -> String {
        match self.key.name.as_str() {
            RECEIVE => "a request".to_owned(),
            signal => format!("signal {signal}"),
        }
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        let started = self
            .ticket
            .and_then(|ticket| self.state.forget_held(ticket));
        if let Some(entry) = self.entry.or(started) {
            let dropped = Dropped {
                entry,
                is_wait: self.wait.is_some(),
                race: self.race,
            };
            self.state.forget(dropped, self.is_over);
        }
    }
}

impl<T> Future for Op<T> {
    type Output = T;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let read = self.read;
        self.operation.poll_readable(cx.waker(), read)
    }
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "all readers of outcomes have this signature"
)]
pub(super) fn read_end(_: &str, kind: outcome::Kind) -> Readable<Result<(), Cancelled>> {
    Ok(match kind {
        outcome::Kind::Cancelled(reason) => Err(Cancelled(reason.message)),
        _ => Ok(()),
    })
}
