//! `Receive`: waits for the oldest request of one or several kinds.

use std::{
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use holdfast_proto::v1::{self, intent, outcome};

use super::{
    operation::{Operation, Readable},
    received::{AnyReceived, Received},
    state::WorkflowState,
};
use crate::{
    debug::show_fields,
    error::Cancelled,
    journal::{Divergence, RECEIVE},
    names::{Data, Request},
    time::millis,
};

/// What [`Cx::receive`](crate::Cx::receive) can wait for: a [`Request`], or a tuple of up to 16 of them.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is neither a `Request` nor a tuple of 2 to 16 of them",
    note = "a `Signal` has no reply: wait for it with `cx.wait`"
)]
pub trait Requests: Unpin {
    /// What the function gets: [`Received`] for one kind of request, and [`AnyReceived`] for several.
    type Received;

    #[doc(hidden)]
    fn names(&self) -> Vec<&'static str>;

    /// # Errors
    /// The input is of another type.
    #[doc(hidden)]
    fn read(&self, request: AnyReceived) -> Result<Self::Received, String>;
}

impl<I: Data, O: Data> Requests for Request<I, O> {
    type Received = Received<I, O>;

    fn names(&self) -> Vec<&'static str> {
        vec![self.name()]
    }

    fn read(&self, request: AnyReceived) -> Result<Self::Received, String> {
        request.read()
    }
}

/// Implements `Requests` for the tuple of all given kinds, and for the shorter ones down to a pair.
macro_rules! tuples {
    ($last:ident($input:ident, $output:ident)) => {};
    ($first:ident($input:ident, $output:ident) $($rest:tt)+) => {
        tuples!(@one $first($input, $output) $($rest)+);
        tuples!($($rest)+);
    };
    (@one $($kind:ident($input:ident, $output:ident))+) => {
        impl<$($input: Data, $output: Data),+> Requests for ($(Request<$input, $output>,)+) {
            type Received = AnyReceived;

            fn names(&self) -> Vec<&'static str> {
                let ($($kind,)+) = self;
                vec![$($kind.name()),+]
            }

            fn read(&self, request: AnyReceived) -> Result<AnyReceived, String> {
                let ($($kind,)+) = self;
                $(if $kind.name() == request.name() {
                    request.read::<$input, $output>().map(drop)?;
                })+
                Ok(request)
            }
        }
    };
}
tuples! {
    k1(I1, O1) k2(I2, O2) k3(I3, O3) k4(I4, O4) k5(I5, O5) k6(I6, O6) k7(I7, O7) k8(I8, O8) k9(I9, O9) k10(I10, O10)
    k11(I11, O11) k12(I12, O12) k13(I13, O13) k14(I14, O14) k15(I15, O15) k16(I16, O16)
}

/// A wait for a request. Await it to get the request. See [`Cx::receive`](crate::Cx::receive).
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct Receive<R> {
    open: OpenReceive,
    requests: R,
}

show_fields!(Receive<R>, |receive| requests: receive.open.names);

impl<R: Requests> Receive<R> {
    pub(super) fn new(state: Rc<WorkflowState>, requests: R) -> Self {
        let names = requests.names().into_iter().map(str::to_owned);
        let open = OpenReceive::new(state, names.collect());
        Self { open, requests }
    }

    /// Limits the time of the wait. The result is `None` if no request arrives in this time.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Request};
    /// # const PING: Request<(), ()> = Request::new("ping");
    /// async fn session(cx: Cx, (): ()) -> Result<(), Fail> {
    ///     while let Some(ping) = cx.receive(PING).timeout(Duration::from_secs(600)).await? {
    ///         ping.reply(());
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub fn timeout(mut self, d: Duration) -> TimedReceive<R> {
        self.open = self.open.timeout(d);
        TimedReceive(self)
    }

    fn poll_request(&mut self, waker: &Waker) -> Poll<Result<Option<R::Received>, Cancelled>> {
        let (state, requests) = (Rc::clone(&self.open.operation.state), &self.requests);
        let read = |request| requests.read(AnyReceived::new(state, request));
        self.open.poll(waker, read)
    }
}

impl<R: Requests> Future for Receive<R> {
    type Output = Result<R::Received, Cancelled>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let request = ready!(self.poll_request(cx.waker()))?;
        let timed_out = || Cancelled("a receive timed out without a timeout".to_owned());
        Poll::Ready(request.ok_or_else(timed_out))
    }
}

/// A [`Receive`] with a timeout. Await it to get the request, or `None` if the time is over.
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct TimedReceive<R>(Receive<R>);

show_fields!(TimedReceive<R>, |receive| requests: receive.0.open.names);

impl<R: Requests> Future for TimedReceive<R> {
    type Output = Result<Option<R::Received>, Cancelled>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_request(cx.waker())
    }
}

/// A receive without the types of its requests, as guests have it too.
pub(super) struct OpenReceive {
    pub(super) operation: Operation,
    names: Vec<String>,
}

impl OpenReceive {
    /// The names are no part of the key, so that code which knows another kind of request can continue a run.
    pub(super) fn new(state: Rc<WorkflowState>, names: Vec<String>) -> Self {
        state.verify_no_handler("receive");
        let receive = v1::ReceiveIntent {
            names: names.clone(),
            timeout_ms: 0,
        };
        let operation = Operation::new(state, RECEIVE, intent::Kind::Receive(receive));
        Self { operation, names }
    }

    pub(super) fn timeout(mut self, d: Duration) -> Self {
        if let Some(intent::Kind::Receive(receive)) = &mut self.operation.kind {
            receive.timeout_ms = millis(d).max(1);
        }
        self
    }

    /// Returns `None` after the timeout. If `read` fails, the request is refused, and the receive continues.
    pub(super) fn poll<T>(
        &mut self,
        waker: &Waker,
        read: impl FnOnce(v1::ReceivedRequest) -> Readable<T>,
    ) -> Poll<Result<Option<T>, Cancelled>> {
        let (names, mut unknown) = (&self.names, None);
        let outcome = ready!(self.operation.poll_readable(waker, |_, kind| match kind {
            outcome::Kind::Request(request) if names.contains(&request.name) => {
                read(request).map(|request| Ok(Some(request)))
            }
            outcome::Kind::Request(request) => {
                unknown = Some(request.name);
                Ok(Ok(None))
            }
            outcome::Kind::Cancelled(reason) => Ok(Err(Cancelled(reason.message))),
            outcome::Kind::TimedOut(_)
            | outcome::Kind::Done(_)
            | outcome::Kind::Failed(_)
            | outcome::Kind::Fired(_) => Ok(Ok(None)),
        }));
        let Some(name) = unknown else {
            return Poll::Ready(outcome);
        };
        let mut inner = self.operation.state.inner.borrow_mut();
        inner.findings.diverge(Divergence {
            key: self.operation.key.clone(),
            expected: format!("a receive that has got request {name}"),
            got: format!("one for {}", names.join(", ")),
            cause: None,
        });
        Poll::Pending
    }
}
