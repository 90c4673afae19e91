//! `Child`: a run that the workflow function starts, attached or detached.

use std::{
    future::poll_fn,
    marker::PhantomData,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use holdfast_proto::{
    names::{self, BYTES_MAX as ID_BYTES_MAX},
    v1::{self, intent, outcome},
};
use twox_hash::XxHash3_64;

use super::{
    changed_input::InputType, operation::Operation, retry::Retry, state::WorkflowState, timer,
};
use crate::{
    debug::show_fields,
    digest,
    error::{Cancelled, ChildFailed},
    journal::{Digests, OperationKey},
    names::Data,
    time::millis,
};

/// A child run that is about to start. Await it to start the run and to get its output.
///
/// ```
/// # use holdfast::{Cx, Fail, Workflow};
/// const SHIPMENT: Workflow<u64, String> = Workflow::new("shipment");
/// async fn order(cx: Cx, parcels: u64) -> Result<Vec<String>, Fail> {
///     let shipments = (0..parcels).map(|parcel| cx.child(SHIPMENT, parcel));
///     Ok(cx.join_all(shipments).await?)
/// }
/// ```
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct Child<O> {
    run: NewRun,
    types: PhantomData<fn() -> O>,
}

/// A child run that continues without its parent. Await it to start the run and to get its id.
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct DetachedChild {
    run: NewRun,
}

show_fields!(Child<O>, |child| id: child.run.id);
show_fields!(DetachedChild, |child| id: child.run.id);

struct NewRun {
    operation: Operation,
    id: String,
    /// Whether the journal has the child, with its id.
    is_recorded: bool,
    /// Whether the function has got a failure, because no run can have the id.
    is_refused: bool,
    /// Whether all releases accept the characters of the id as the function has written it.
    is_plain: bool,
}

impl<O: Data> Child<O> {
    /// # Panics
    /// The input cannot be recorded. The node then quarantines the run with the text of the panic.
    pub(super) fn new<I: Data>(state: Rc<WorkflowState>, workflow: &str, input: &I) -> Self {
        let key = state.next_key(&format!("child.{workflow}"));
        let what = format_args!("the input of a child run of workflow {workflow}");
        let input = state
            .convert(|| digest::encode_argument(input))
            .unwrap_or_else(|cause| panic!("{}", state.explain_unrecordable(what, &cause)));
        let max = digest::LARGE_VALUE_BYTES_MAX;
        if let Err(why) = state.check_recordable(what, &input, max) {
            panic!("{why}");
        }
        let id = default_id(&state.run, workflow, &key);
        let digests = Digests::from(&input);
        let child = v1::ChildIntent {
            workflow: workflow.to_owned(),
            input: input.json,
            ..Default::default()
        };
        let mut operation = Operation::with_key(state, key, intent::Kind::Child(child));
        operation.digests = digests;
        operation.input_type = Some(InputType::of::<I>());
        let run = NewRun::new(operation, id);
        let types = PhantomData;
        Self { run, types }
    }

    /// Gives the child an id of your own, in place of one such as `order-1~shipment`.
    ///
    /// No other run may have it. In a cluster with several partitions it begins with the id of the parent and `~`,
    /// because a child is always in the partition of its parent. A child that a replay finds in the journal keeps its
    /// id.
    ///
    /// An id is any printable text of up to 200 bytes. With another one, the child fails with the code
    /// `CHILD_ID_INVALID`.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.run.set_id(id.into());
        self
    }

    /// Limits the time of the child. After it, the child undoes its steps, and fails with the code `CHILD_TIMED_OUT`.
    pub fn timeout(mut self, d: Duration) -> Self {
        self.run.change(|child| child.timeout_ms = millis(d).max(1));
        self
    }

    /// Starts the child again if it fails or times out. Returns its output, or its last failure.
    ///
    /// Each attempt is a run of its own, such as `order-1~shipment+try2`, and has the whole [timeout](Self::timeout). A
    /// child that a person has cancelled or terminated is not repeated, and neither is one that could not start. The
    /// time limit of the policy counts from the first failure.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Retry, Workflow};
    /// # const SHIPMENT: Workflow<String, String> = Workflow::new("shipment");
    /// async fn order(cx: Cx, address: String) -> Result<String, Fail> {
    ///     let hour = Duration::from_secs(3_600);
    ///     let shipment = cx.child(SHIPMENT, address).timeout(hour);
    ///     Ok(shipment.retry(Retry::fixed(hour).max_attempts(3)).await?)
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns the failure of the last attempt.
    ///
    /// # Panics
    /// The policy ends with `GiveUp::Pause` or `GiveUp::Compensate`, which only steps have, or it adds attempts or
    /// times to [`Retry::never`].
    pub async fn retry(self, policy: Retry) -> Result<O, ChildFailed> {
        assert!(
            !policy.pauses_or_compensates(),
            "the function gets the last failure of a child run; remove `then` from its retry policy"
        );
        policy.verify(&self.run.operation.state);
        let (mut run, mut first_failure_ms) = (self.run, None);
        let (kind, digests) = run.as_recorded();
        let (state, key) = (Rc::clone(&run.operation.state), &run.operation.key);
        // The further operations have names of their own, so that they do not depend on the order in which several
        // children fail.
        let (name, first_id) = (format!("{}#{}", key.name, key.occurrence), run.id.clone());
        let mut failures = 0;
        loop {
            let outcome = poll_fn(|cx| run.poll(cx.waker())).await;
            if !is_worth_a_retry(&outcome) {
                return read_output(&state, &run.id, outcome);
            }
            failures += 1;
            let now_ms = state.record_time(&format!("{name}.failed"));
            let elapsed_ms = now_ms.saturating_sub(*first_failure_ms.get_or_insert(now_ms));
            let Some(delay_ms) = policy.delay_ms(failures, elapsed_ms, &first_id) else {
                return Err(failure(&run.id, outcome));
            };
            let delay = timer::named(Rc::clone(&state), &format!("{name}.delay"), delay_ms);
            let cancelled = |Cancelled(reason)| ChildFailed::new(&run.id, "CANCELLED", reason);
            delay.await.map_err(cancelled)?;
            let mut operation = Operation::new(Rc::clone(&state), &name, kind.clone());
            operation.digests = digests;
            run = NewRun::new(
                operation,
                shorten(format!("{first_id}+try{}", failures + 1)),
            );
        }
    }

    /// Lets the child continue when its parent ends or is cancelled. The parent gets the id of the child, and not its
    /// output.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Workflow};
    /// # const SURVEY: Workflow<String, ()> = Workflow::new("survey");
    /// async fn order(cx: Cx, customer: String) -> Result<String, Fail> {
    ///     let survey = cx.child(SURVEY, customer).detached().await?;
    ///     Ok(format!("the survey is run {survey}"))
    /// }
    /// ```
    pub fn detached(mut self) -> DetachedChild {
        self.run.change(|child| child.detached = true);
        DetachedChild { run: self.run }
    }
}

impl DetachedChild {
    /// Gives the child an id of your own, as [`Child::id`] does.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.run.set_id(id.into());
        self
    }
}

impl NewRun {
    /// A child that the journal has keeps its id.
    fn new(operation: Operation, id: String) -> Self {
        let recorded = recorded_id(&operation.state, &operation.key);
        let mut run = Self {
            operation,
            id: String::new(),
            is_plain: true,
            is_recorded: false,
            is_refused: false,
        };
        run.set_id(recorded.clone().unwrap_or(id));
        run.is_recorded = recorded.is_some();
        run
    }

    /// The child with the input that the journal has. All attempts get this one, also if its type has changed since.
    fn as_recorded(&self) -> (intent::Kind, Digests) {
        let Operation { state, key, .. } = &self.operation;
        let kind = self.operation.kind.clone();
        let mut kind = kind.expect("set the retry policy of a child before you await it");
        match (&mut kind, state.inner.borrow().journal.intents.get(key)) {
            (intent::Kind::Child(child), Some(recorded)) => {
                child.input = recorded.input.clone();
                (kind, recorded.digest.into())
            }
            _ => (kind, self.operation.digests),
        }
    }

    fn change(&mut self, change: impl FnOnce(&mut v1::ChildIntent)) {
        if let Some(intent::Kind::Child(child)) = &mut self.operation.kind {
            change(child);
        }
    }

    fn set_id(&mut self, id: String) {
        if !self.is_recorded {
            self.is_plain = is_plain(&id);
            let id = names::normalize(&id).into_owned();
            self.change(|child| child.run_id.clone_from(&id));
            self.id = id;
        }
    }

    /// Why the child cannot have its id. Nodes would refuse the whole Advance of its parent.
    fn refusal(&self) -> Option<String> {
        // An earlier release has refused ids with spaces, or outside of ASCII. A replay gets the reason from the journal.
        let was_refused = !self.is_plain && self.operation.state.has_next_record("refused_child");
        let invalid = names::parse("a run id", &self.id).err();
        invalid.or_else(|| was_refused.then(String::new))
    }

    fn poll(&mut self, waker: &Waker) -> Poll<outcome::Kind> {
        if self.is_refused {
            return Poll::Pending; // no operation returns a second outcome
        }
        let is_new = !self.is_recorded && self.operation.entry.is_none();
        let Some(reason) = is_new.then(|| self.refusal()).flatten() else {
            return self.operation.poll(waker);
        };
        self.is_refused = true;
        // The journal gets the reason in place of the child. It also stops a function that tries this again and again.
        let message = self.operation.state.record("refused_child", || reason);
        Poll::Ready(outcome::Kind::Failed(v1::StepFailed {
            code: "CHILD_ID_INVALID".to_owned(),
            message,
            attempts: 0,
        }))
    }
}

impl<O: Data> Future for Child<O> {
    type Output = Result<O, ChildFailed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let ready = self.run.poll(cx.waker());
        let NewRun { operation, id, .. } = &self.run;
        ready.map(|kind| read_output(&operation.state, id, kind))
    }
}

impl Future for DetachedChild {
    type Output = Result<String, ChildFailed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let ready = self.run.poll(cx.waker());
        ready.map(|kind| match kind {
            outcome::Kind::Done(_) => Ok(self.run.id.clone()),
            other => Err(failure(&self.run.id, other)),
        })
    }
}

/// Whether a child has started and has failed by itself. One that could not start has no attempt.
fn is_worth_a_retry(outcome: &outcome::Kind) -> bool {
    let is_stopped = |code: &str| ["CHILD_CANCELLED", "CHILD_TERMINATED"].contains(&code);
    matches!(outcome, outcome::Kind::Failed(failed) if failed.attempts > 0 && !is_stopped(&failed.code))
}

fn is_plain(id: &str) -> bool {
    id.bytes().all(|byte| byte.is_ascii_graphic())
}

fn recorded_id(state: &WorkflowState, key: &OperationKey) -> Option<String> {
    let inner = state.inner.borrow();
    let id = inner.journal.intents.get(key)?.value.as_ref()?;
    Some(String::from_utf8_lossy(id).into_owned())
}

/// The id of a child without one of its own. The names of workflows have no `+`, so no two children of a run get the
/// same one.
fn default_id(parent: &str, workflow: &str, key: &OperationKey) -> String {
    let call = key.occurrence.saturating_add(1);
    shorten(match (key.scope.as_str(), call) {
        ("0", 1) => format!("{parent}~{workflow}"),
        ("0", _) => format!("{parent}~{workflow}+{call}"),
        (scope, _) => format!("{parent}~{workflow}+{scope}.{call}"),
    })
}

/// Replaces the end of an id that nodes would refuse by a digest of the whole id. Each level of children makes the ids
/// longer.
fn shorten(mut id: String) -> String {
    if id.len() <= ID_BYTES_MAX {
        return id;
    }
    let digest = format!("-{:016x}", XxHash3_64::oneshot(id.as_bytes()));
    let kept = id.floor_char_boundary(ID_BYTES_MAX - digest.len());
    // The part before the first `~` decides the partition. If it is too long, the function has to choose an id.
    let keeps_partition = id.find('~').is_some_and(|end| end < kept);
    if keeps_partition {
        id.truncate(kept);
        id.push_str(&digest);
    }
    id
}

fn read_output<O: Data>(
    state: &WorkflowState,
    run: &str,
    kind: outcome::Kind,
) -> Result<O, ChildFailed> {
    match kind {
        outcome::Kind::Done(output) => {
            let read = state.read_output(format_args!("child run {run}"), &output);
            read.map_err(|message| ChildFailed::new(run, "OUTPUT_TYPE", message))
        }
        other => Err(failure(run, other)),
    }
}

fn failure(run: &str, kind: outcome::Kind) -> ChildFailed {
    match kind {
        outcome::Kind::Failed(failed) => ChildFailed::new(run, &failed.code, failed.message),
        outcome::Kind::Cancelled(reason) => ChildFailed::new(run, &reason.code, reason.message),
        outcome::Kind::Done(_)
        | outcome::Kind::Request(_)
        | outcome::Kind::Fired(_)
        | outcome::Kind::TimedOut(_) => {
            let message = "the journal has no outcome of a child run here";
            ChildFailed::new(run, "INTERNAL", message.to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_has_a_default_id_of_its_own() {
        let id = |scope: &str, occurrence| {
            let key = OperationKey {
                scope: scope.to_owned(),
                name: "child.ship".to_owned(),
                occurrence,
            };
            default_id("order-1", "ship", &key)
        };
        assert_eq!(id("0", 0), "order-1~ship");
        assert_eq!(id("0", 1), "order-1~ship+2");
        assert_eq!(id("0/left", 0), "order-1~ship+0/left.1");
    }

    #[test]
    fn however_many_runs_are_above_a_child_its_id_is_short_enough_and_its_own() {
        let key = |occurrence| OperationKey {
            scope: "0".to_owned(),
            name: "child.ship".to_owned(),
            occurrence,
        };
        let mut ids = vec!["order-1".to_owned()];
        while ids.len() < 100 {
            let parent = ids.last().unwrap();
            let children = [0, 1].map(|call| default_id(parent, "ship", &key(call)));
            ids.extend(children);
        }
        assert!(ids.iter().all(|id| id.len() <= ID_BYTES_MAX));
        assert!(ids[1..].iter().all(|id| id.starts_with("order-1~ship")));
        let count = ids.len();
        ids.sort();
        ids.dedup();
        assert_eq!(ids.len(), count, "no two children have the same id");
        let long_root = default_id(&"x".repeat(199), "ship", &key(0));
        assert!(
            long_root.ends_with("~ship"),
            "an id that cannot be shortened stays, and is refused"
        );
    }
}
