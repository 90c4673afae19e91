//! `Wait`: a signal that the workflow function waits for, or an approval by a person.

use std::{
    marker::PhantomData,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
    time::Duration,
};

use holdfast_proto::{
    shape::{Kind, Shape},
    v1::{self, intent, outcome},
};

use super::{
    operation::{Op, Operation, Readable},
    state::WorkflowState,
};
use crate::{
    codec,
    debug::show_fields,
    error::{Cancelled, WaitFailed},
    names::Data,
    shape,
    time::millis,
};

/// A wait for a signal. Await it to get the payload.
///
/// A payload that is not of type `T` is recorded as ignored, and the wait continues.
///
/// ```
/// # use std::time::Duration;
/// # use holdfast::{Cx, Fail, Signal};
/// # const PAID: Signal<u64> = Signal::new("paid");
/// async fn delivery(cx: Cx, order: String) -> Result<u64, Fail> {
///     let week = Duration::from_secs(7 * 86_400);
///     match cx.wait(PAID).timeout(week).await? {
///         Some(cents) => Ok(cents),
///         None => Err(Fail::new("NOT_PAID", format!("order {order} was not paid within a week"))),
///     }
/// }
/// ```
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct Wait<T> {
    operation: Operation,
    types: PhantomData<fn() -> T>,
}

show_fields!(Wait<T>, |wait| signal: wait.operation.key.name);

impl<T: Data> Wait<T> {
    pub(super) fn new(state: Rc<WorkflowState>, signal: &str) -> Self {
        let key = state.next_key(signal);
        state.note_signal_shape(signal, || shape_of_payload::<T>().text());
        let is_recorded = state.is_recorded(&key);
        let shape = if is_recorded {
            String::new()
        } else {
            shape_of_payload::<T>().text()
        };
        let wait = v1::WaitIntent {
            signal: signal.to_owned(),
            shape,
            ..Default::default()
        };
        Self {
            operation: Operation::with_key(state, key, intent::Kind::Wait(wait)),
            types: PhantomData,
        }
    }

    fn change(mut self, change: impl FnOnce(&mut v1::WaitIntent)) -> Self {
        if let Some(intent::Kind::Wait(wait)) = &mut self.operation.kind {
            change(wait);
        }
        self
    }

    /// Turns the wait into an approval: people see this question in the console and in `holdfast wait list`, and one of
    /// them answers it.
    ///
    /// People can answer with a plain yes or no if `T` is a `bool`, or a type that reads
    /// `{"approved": true, "by": "…", "reason": "…"}`.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Signal};
    /// # const APPROVED: Signal<bool> = Signal::new("approved");
    /// async fn refund(cx: Cx, order: String) -> Result<bool, Fail> {
    ///     Ok(cx.wait(APPROVED).ask(format!("Refund order {order}?")).await?)
    /// }
    /// ```
    pub fn ask(self, question: impl Into<String>) -> Self {
        self.change(|wait| {
            wait.ask = question.into();
            wait.token = new_token();
            wait.yes_or_no = read_payload::<T>(VERDICT).is_ok();
            // Without a shape, nodes accept only yes or no, since most types that read a verdict read no numbers or
            // texts.
            if wait.yes_or_no && wait.shape.is_empty() && reads_anything::<T>() {
                wait.shape = Shape::of(Kind::ALL).text();
            }
        })
    }

    /// Creates a one-time token for this wait, to be used in a mail or a callback URL. Anyone with the token can answer
    /// the wait with [`Client::resolve`](crate::Client::resolve). The wait is open from this call on.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Signal, Step};
    /// # const APPROVED: Signal<bool> = Signal::new("approved");
    /// # const MAIL: Step<String, ()> = Step::new("mail");
    /// async fn order(cx: Cx, id: String) -> Result<bool, Fail> {
    ///     let (token, answer) = cx.wait(APPROVED).ask(format!("Ship order {id}?")).token();
    ///     cx.step(MAIL, format!("https://shop.example/approve/{token}")).await?;
    ///     Ok(answer.await?)
    /// }
    /// ```
    pub fn token(mut self) -> (String, Op<Result<T, Cancelled>>) {
        let token = take_token(&mut self.operation);
        let (operation, read) = (self.operation, read_signal);
        (token, Op { operation, read })
    }

    /// Lets the wait end with a failure: an answer [with a code](crate::Client::reject_with_code), a timeout, or a missing
    /// heartbeat. Use this if another system does the work and reports back.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Signal, Step};
    /// # const RENDERED: Signal<String> = Signal::new("rendered");
    /// # const SUBMIT: Step<String, ()> = Step::new("submit");
    /// async fn video(cx: Cx, (): ()) -> Result<String, Fail> {
    ///     let wait = cx.wait(RENDERED).fallible().heartbeat(Duration::from_secs(600));
    ///     let (token, link) = wait.token();
    ///     cx.step(SUBMIT, token).await?;
    ///     Ok(link.await?)
    /// }
    /// ```
    pub fn fallible(self) -> FallibleWait<T> {
        let mut wait = self.change(|wait| wait.fallible = true);
        wait.operation.digests = FALLIBLE.into();
        FallibleWait(wait)
    }

    /// Limits the time of the wait. The result is `None` if no signal arrives in this time.
    pub fn timeout(self, d: Duration) -> Op<Result<Option<T>, Cancelled>> {
        let mut wait = self.change(|wait| wait.timeout_ms = millis(d).max(1));
        wait.operation.digests = millis(d).into();
        Op {
            operation: wait.operation,
            read: read_signal_or_timeout,
        }
    }
}

impl<T: Data> Future for Wait<T> {
    type Output = Result<T, Cancelled>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.operation.poll_readable(cx.waker(), read_signal)
    }
}

impl<T: Data> Op<Result<Option<T>, Cancelled>> {
    /// Creates a one-time token for a wait with a timeout, as [`Wait::token`] does for one without.
    ///
    /// # Panics
    /// The operation has been awaited before.
    pub fn token(mut self) -> (String, Self) {
        (take_token(&mut self.operation), self)
    }
}

/// A [`Wait`] that can end with a failure. Await it to get the payload.
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct FallibleWait<T>(Wait<T>);

show_fields!(FallibleWait<T>, |wait| signal: wait.0.operation.key.name);

/// Marks the digest of a fallible wait, so that a replay with code that cannot read its failure is noticed.
const FALLIBLE: u64 = 1 << 63;

impl<T: Data> FallibleWait<T> {
    /// Fails with the code `TIMED_OUT` if there is no answer in this time.
    pub fn timeout(self, d: Duration) -> Self {
        let mut wait = self.0.change(|wait| wait.timeout_ms = millis(d).max(1));
        wait.operation.digests = (FALLIBLE | millis(d).max(1)).into();
        Self(wait)
    }

    /// Fails with the code `HEARTBEAT_MISSED` if no [heartbeat](crate::Client::heartbeat) arrives for this long. The first
    /// one is due this long after the wait has begun.
    pub fn heartbeat(self, d: Duration) -> Self {
        Self(self.0.change(|wait| wait.heartbeat_ms = millis(d).max(1)))
    }

    /// Creates a one-time token for this wait, as [`Wait::token`] does. Failures and heartbeats need it.
    pub fn token(mut self) -> (String, Op<Result<T, WaitFailed>>) {
        let token = take_token(&mut self.0.operation);
        let (operation, read) = (self.0.operation, read_signal_or_failure);
        (token, Op { operation, read })
    }
}

impl<T: Data> Future for FallibleWait<T> {
    type Output = Result<T, WaitFailed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0
            .operation
            .poll_readable(cx.waker(), read_signal_or_failure)
    }
}

/// Starts the wait at once, so that it is open before its token is sent.
fn take_token(operation: &mut Operation) -> String {
    let Some(intent::Kind::Wait(wait)) = &mut operation.kind else {
        panic!("take the token of a wait before you await it");
    };
    if wait.token.is_empty() {
        wait.token = new_token();
    }
    let token = wait.token.clone();
    operation.entry();
    // A replay returns the token of the original execution.
    operation
        .state
        .recorded_token(&operation.key)
        .unwrap_or(token)
}

/// 128 bits of a cryptographically secure generator, since a token is a secret.
pub(super) fn new_token() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// The payload that a plain yes or no becomes.
pub(super) const VERDICT: &[u8] = br#"{"approved":false,"by":"","reason":""}"#;

/// Reads a payload as JSON. A `bool` is also read from the field `approved` of a verdict.
pub(super) fn read_payload<T: Data>(payload: &[u8]) -> Result<T, serde_json::Error> {
    #[derive(serde::Deserialize)]
    struct Verdict {
        approved: bool,
    }
    serde_json::from_slice(payload).or_else(|cause| {
        let verdict: Option<Verdict> = serde_json::from_slice(payload).ok();
        let approved = verdict.and_then(|v| serde_json::from_value(v.approved.into()).ok());
        approved.ok_or(cause)
    })
}

/// Whether this is a type such as `serde_json::Value`.
fn reads_anything<T: Data>() -> bool {
    let samples: [&[u8]; 5] = [b"null", b"0.5", b"\"?\"", b"[0]", b"{\"?\":0}"];
    samples
        .iter()
        .all(|sample| read_payload::<T>(sample).is_ok())
}

/// The shape of payloads that `read_payload` can read. It accepts verdicts where the type is a `bool`.
fn shape_of_payload<T: Data>() -> Shape {
    let mut shape = shape::of::<T>();
    let is_plain = !shape.kinds.is_empty() && !shape.kinds.contains(&Kind::Object);
    if is_plain && read_payload::<T>(VERDICT).is_ok() {
        accept_verdicts(&mut shape);
    }
    shape
}

pub(super) fn accept_verdicts(shape: &mut Shape) {
    let (approved, flag) = ("approved".to_owned(), Shape::of([Kind::Boolean]));
    shape.kinds.push(Kind::Object);
    shape.required.push(approved.clone());
    shape.properties.insert(approved, flag);
}

fn read_signal<T: Data>(signal: &str, kind: outcome::Kind) -> Readable<Result<T, Cancelled>> {
    let timed_out = || {
        Cancelled(format!(
            "the wait for signal {signal} timed out without a timeout"
        ))
    };
    let payload = read_signal_or_timeout(signal, kind)?;
    Ok(payload.and_then(|payload| payload.ok_or_else(timed_out)))
}

fn read_signal_or_timeout<T: Data>(
    _: &str,
    kind: outcome::Kind,
) -> Readable<Result<Option<T>, Cancelled>> {
    Ok(match kind {
        outcome::Kind::Done(payload) => {
            let payload =
                read_payload(&payload).map_err(|cause| codec::explain(&payload, &cause))?;
            Ok(Some(payload))
        }
        outcome::Kind::Cancelled(reason) => Err(Cancelled(reason.message)),
        outcome::Kind::TimedOut(_)
        | outcome::Kind::Request(_)
        | outcome::Kind::Failed(_)
        | outcome::Kind::Fired(_) => Ok(None),
    })
}

pub(super) fn read_signal_or_failure<T: Data>(
    signal: &str,
    kind: outcome::Kind,
) -> Readable<Result<T, WaitFailed>> {
    let (code, message) = match kind {
        outcome::Kind::Failed(failed) => (failed.code, failed.message),
        other => match read_signal_or_timeout(signal, other)? {
            Ok(Some(payload)) => return Ok(Ok(payload)),
            Ok(None) => (
                "TIMED_OUT".to_owned(),
                "no answer has come in time".to_owned(),
            ),
            Err(Cancelled(reason)) => ("CANCELLED".to_owned(), reason),
        },
    };
    let signal = signal.to_owned();
    Ok(Err(WaitFailed {
        signal,
        code,
        message,
    }))
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use bytes::Bytes;
    use futures::FutureExt;

    use super::*;
    use crate::journal::EventBatch;

    #[test]
    fn a_bool_is_read_from_a_json_bool_or_a_verdict_and_from_nothing_else() {
        let shape = shape_of_payload::<bool>();
        for payload in ["true", "false", r#"{"approved":false,"by":"ada"}"#] {
            assert!(
                read_payload::<bool>(payload.as_bytes()).is_ok(),
                "{payload}"
            );
            assert_eq!(shape.check(payload.as_bytes()), Ok(()), "{payload}");
        }
        for payload in ["null", "\"\"", "0", "\"no\"", "{}", r#"{"approved":1}"#] {
            assert!(
                read_payload::<bool>(payload.as_bytes()).is_err(),
                "{payload}"
            );
            assert!(shape.check(payload.as_bytes()).is_err(), "{payload}");
        }
        let text = shape_of_payload::<String>();
        assert_eq!(text, Shape::of([Kind::String]), "a text is not a verdict");
    }

    #[test]
    fn a_question_without_a_fixed_type_accepts_numbers_and_texts_beside_yes_and_no() {
        let find_step_body = Box::new(|_: &str, _: Bytes| None);
        let state = WorkflowState::new("order-7".to_owned(), "orders".to_owned(), find_step_body);
        let wait = Wait::<serde_json::Value>::new(Rc::new(state), "count").ask("How many?");
        let Some(intent::Kind::Wait(wait)) = wait.operation.kind.clone() else {
            panic!("the intent is not a wait");
        };
        assert!(wait.yes_or_no);
        assert_eq!(Shape::parse(&wait.shape), Shape::of(Kind::ALL));
        assert!(!reads_anything::<bool>() && !reads_anything::<Option<f64>>());
    }

    #[test]
    fn a_wait_ignores_a_payload_that_cannot_be_read_and_takes_the_next_one() {
        let find_step_body = Box::new(|_: &str, _: Bytes| None);
        let state = WorkflowState::new("order-7".to_owned(), "orders".to_owned(), find_step_body);
        let state = Rc::new(state);
        let mut wait = Wait::<u32>::new(Rc::clone(&state), "go");
        let mut poll = || wait.poll_unpin(&mut Context::from_waker(Waker::noop()));
        let signal = |json: &'static str| {
            let kind = Some(outcome::Kind::Done(json.into()));
            let outcomes = vec![v1::Outcome { entry: 0, kind }];
            let cancel = None;
            state.add_events(EventBatch { outcomes, cancel });
        };
        assert!(poll().is_pending());
        let intent = state.inner.borrow().new_intents.as_slice()[0].kind.clone();
        let Some(intent::Kind::Wait(intent)) = intent else {
            panic!("the intent is not a wait");
        };
        let expected = Shape {
            minimum: Some(0),
            maximum: Some(u32::MAX.into()),
            ..Shape::of([Kind::Integer])
        };
        assert_eq!(Shape::parse(&intent.shape), expected);
        signal("\"seven\"");
        assert!(poll().is_pending(), "the wait continues");
        assert_eq!(state.take_unreadable().len(), 1, "the node is informed");
        signal("7");
        assert!(matches!(poll(), Poll::Ready(Ok(7))));
    }
}
