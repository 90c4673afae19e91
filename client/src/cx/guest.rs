//! A workflow function that a guest executes: it gets one event in each turn, and answers with its requests.
//!
//! To the driver this is a function like any other. It turns each request into the operation that a function in Rust
//! would await, so both write the same journal.
//!
//! Invariant: the guest gets events one by one, in the order of the journal, as the branches of a race do. So it cannot
//! tell how many of them have arrived together.

mod entity;
mod look_ahead;
mod messages;
mod operations;
mod receive;
mod remote;
mod reread;
mod wait;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    pin::pin,
    rc::Rc,
    sync::{Arc, mpsc},
    task::{Context, Poll, Wake, Waker},
};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use super::{
    changed_input::ChangedInput,
    race::{self, Branch},
    receive::OpenReceive,
    state::{GuestState, WorkflowState},
};
use crate::{
    cx::entity::HandlerEnd,
    error::{Fail, details, panic_text},
    host::{
        Feature, Host,
        values::{Payload, Raw},
    },
    time::unix_ms,
    worker::{CallWorkflow, encode_run_output, unreadable_input},
};
pub(crate) use entity::handlers;
use look_ahead::{LookAhead, WrongGuess};
#[cfg(test)]
pub(crate) use messages::add_schemas;
use messages::{Action, Event, Guess, LookedAhead, Outcome, Request, ToGuest};
pub(crate) use remote::Functions;
use remote::Remote;
use wait::GuestWait;

/// An operation in progress. A wait returns itself as well, because it continues if the guest cannot read its payload.
type Open = Branch<'static, (Outcome, Option<Unread>)>;

/// A wait or a receive whose payload the guest has got, and may be unable to read.
enum Unread {
    Signal(GuestWait),
    Request(OpenReceive),
}

impl Unread {
    fn continue_without_payload(self, why: String) -> Open {
        match self {
            Self::Signal(wait) => wait.continue_without_payload(why),
            Self::Request(receive) => receive::continue_without_request(receive, why),
        }
    }
}

struct Function {
    state: Rc<WorkflowState>,
    remote: Arc<Remote>,
    /// The operations in progress, by the numbers that the guest has given them.
    open: HashMap<u64, (Open, Waker)>,
    /// Those that may have an outcome.
    woken: Arc<Mutex<BTreeSet<u64>>>,
    /// The outcomes of operations that have ended as soon as they were requested.
    immediate: VecDeque<Event>,
    /// The wait whose payload the guest has got last.
    last_wait: Option<Unread>,
    knows_cancel: bool,
    /// The number of operations in the journal when the guest got their values.
    known_operations: usize,
    /// None: the replay is over, or it does not look ahead.
    look_ahead: Option<LookAhead>,
    /// The inputs that differ from the journal, with the numbers of their operations, until the guest was asked.
    changed_inputs: VecDeque<(u64, ChangedInput)>,
}

struct WakeOperation(u64, Arc<Mutex<BTreeSet<u64>>>);

/// The driver polls the function after each event anyway.
impl Wake for WakeOperation {
    fn wake(self: Arc<Self>) {
        self.1.lock().insert(self.0);
    }
}

/// How a function has ended.
enum End {
    Returned(Result<Bytes, Fail>),
    Folded,
    Handler(HandlerEnd),
}

/// Lets the guest execute the runs of a workflow that its worker with this number has registered.
pub(crate) fn workflow(host: &Arc<Host>, worker: u64, name: &str, version: u32) -> CallWorkflow {
    let (host, name) = (Arc::clone(host), name.to_owned());
    Arc::new(move |state, input| {
        state.inner.borrow_mut().guest = Some(GuestState::default());
        let (host, workflow) = (Arc::clone(&host), name.clone());
        Box::pin(async move {
            let input = state.convert(|| serde_json::from_slice(&input));
            let input: Raw = input.map_err(|cause| unreadable_input(&state, cause.to_string()))?;
            let zone = state.inner.borrow().settings.schedule_zone.clone();
            let start = || Event::Start {
                worker,
                workflow: workflow.clone(),
                version,
                run: state.run.clone(),
                input: Payload(input.clone()),
                folded: state
                    .read_folded(|json| serde_json::from_slice(json))
                    .map(Payload),
                is_check: state.wake_driver.is_none(),
                checks_input: state.checks_value(),
                schedule_zone: Some(zone.clone()).filter(|zone| !zone.is_empty()),
                entity: None,
            };
            unless_broken(&state, execute(&state, &host, start)).await
        })
    })
}

/// Ends a function of which the guest reports between two turns that it is broken.
async fn unless_broken<T>(state: &WorkflowState, function: impl Future<Output = T>) -> T {
    let mut function = pin!(function);
    poll_fn(|cx| match state.broken_between_turns() {
        Some(why) => break_with(why),
        None => function.as_mut().poll(cx),
    })
    .await
}

/// Lets the guest execute the function. After a wrong guess it does so once more, without guesses.
async fn execute(
    state: &Rc<WorkflowState>,
    host: &Arc<Host>,
    start: impl Fn() -> Event,
) -> Result<Bytes, Fail> {
    let may_look_ahead = host.has_feature(Feature::LookAhead);
    let look_ahead = may_look_ahead.then(|| LookAhead::of(&state.inner.borrow().journal));
    let mut look_ahead = look_ahead.flatten();
    loop {
        let function = Function::new(Rc::clone(state), host, look_ahead.take());
        match function.run(start()).await {
            Ok(End::Returned(result)) => return result,
            Ok(End::Folded | End::Handler(_)) => {
                break_with("the function is no handler of an entity".to_owned())
            }
            Err(WrongGuess(journal)) => state.begin_again(*journal),
        }
    }
}

/// Ends the function as a panic does: the node retries the run, and then quarantines it with this text.
fn break_with(why: String) -> ! {
    resume_unwind(Box::new(why))
}

impl Function {
    fn new(state: Rc<WorkflowState>, host: &Arc<Host>, look_ahead: Option<LookAhead>) -> Self {
        Self {
            remote: Arc::new(Remote::new(Arc::clone(host), &state)),
            state,
            open: HashMap::new(),
            woken: Arc::default(),
            immediate: VecDeque::new(),
            last_wait: None,
            knows_cancel: false,
            known_operations: 0,
            look_ahead,
            changed_inputs: VecDeque::new(),
        }
    }

    async fn run(mut self, mut event: Event) -> Result<End, WrongGuess> {
        loop {
            for Request { op, at, action } in self.turn(event).await? {
                self.state.note_event(); // the guest measures the time of its code itself
                let performed = catch_unwind(AssertUnwindSafe(|| self.perform(op, &action)));
                match performed {
                    Ok(None) => {
                        self.note_changed_inputs(op);
                        self.settle_changed_inputs().await;
                        self.note_misfit(at);
                    }
                    Ok(Some(End::Folded)) => std::future::pending().await,
                    Ok(Some(end)) => return Ok(end),
                    Err(panic) => break_with(format!("{} ({at})", panic_text(&*panic))),
                }
            }
            event = self.next_event().await?;
        }
    }

    async fn next_event(&mut self) -> Result<Event, WrongGuess> {
        loop {
            let event = poll_fn(|_| self.poll_event_or_end_replay()).await?;
            self.settle_changed_inputs().await;
            if let Some(event) = event {
                return Ok(event);
            }
        }
    }

    /// Returns `None` if an operation has gone on by itself, and the guest has to be asked about an input.
    fn poll_event_or_end_replay(&mut self) -> Poll<Result<Option<Event>, WrongGuess>> {
        let event = self.poll_event();
        if event.is_pending() && !self.changed_inputs.is_empty() {
            return Poll::Ready(Ok(None));
        }
        if event.is_pending() && self.state.inner.borrow().journal.events.is_empty() {
            self.look_ahead.take().map_or(Ok(()), LookAhead::end)?;
        }
        event.map(|event| Ok(Some(event)))
    }

    /// Shows the guest an event, unless it has played that turn already, and returns what the function requests then.
    async fn turn(&mut self, event: Event) -> Result<Vec<Request>, WrongGuess> {
        let Some(mut look_ahead) = self.look_ahead.take() else {
            return Ok(self.ask(event, &[]).await);
        };
        let requests = if look_ahead.has_played() {
            look_ahead.take_played(&event, self.recorded())
        } else if self.immediate.is_empty() && look_ahead.guess(&self.state) {
            let answer: Option<LookedAhead> = self.ask(event, look_ahead.guesses()).await;
            answer.map(|answer| look_ahead.keep_played(answer))
        } else {
            Some(self.ask(event, &[]).await)
        };
        let Some(requests) = requests else {
            return Err(look_ahead.into());
        };
        self.look_ahead = Some(look_ahead);
        Ok(requests)
    }

    /// Sends a turn, and returns the answer of the guest.
    async fn ask<T: DeserializeOwned>(&mut self, event: Event, ahead: &[Guess]) -> T {
        let blamed = self.remote.host.blamed.get();
        if let Some(blamed) = blamed.filter(|blamed| blamed.run == self.state.run) {
            break_with(blamed.message.clone());
        }
        let turn = self.turn_with(event, ahead);
        self.call(&turn).await
    }

    async fn call<T: DeserializeOwned>(&self, call: &ToGuest<'_>) -> T {
        let (state, pipe) = (&self.state, &self.remote.host.pipe);
        let (answer, answered) = mpsc::channel();
        let wake_driver = state.wake_driver.clone();
        let on_answer = move |requests| {
            drop(answer.send(requests)); // the driver may have dropped the function
            wake_driver.inspect(|wake| wake());
        };
        state.convert(|| pipe.call(pipe.new_id(), call, on_answer));
        let poll_answer = |_: &mut Context<'_>| {
            let answer = match state.wake_driver {
                Some(_) => answered.try_recv().ok(),
                None => answered.recv().ok(),
            };
            let mut inner = state.inner.borrow_mut();
            inner.guest.get_or_insert_default().is_working = answer.is_none();
            answer.map_or(Poll::Pending, Poll::Ready)
        };
        let answer = poll_fn(poll_answer).await;
        let requests = answer.unwrap_or_else(|broken| {
            let mut inner = state.inner.borrow_mut();
            let guest = inner.guest.get_or_insert_default();
            guest.traceback = broken.traceback;
            guest.has_had_effect = broken.has_had_effect;
            drop(inner);
            break_with(broken.message)
        });
        let requests = state.convert(|| serde_json::from_str(requests.get()));
        requests.unwrap_or_else(|cause| {
            break_with(format!("the guest has sent no list of requests: {cause}"))
        })
    }

    fn turn_with<'a>(&mut self, event: Event, ahead: &'a [Guess]) -> ToGuest<'a> {
        let now_ms = unix_ms(self.state.now());
        let journal = &self.state.inner.borrow().journal;
        let mut values: BTreeMap<String, Vec<Option<String>>> = BTreeMap::new();
        let known = std::mem::replace(&mut self.known_operations, journal.intents.len());
        if known != journal.intents.len() {
            for (name, value) in journal.unmatched_values() {
                let value = value.map(|value| String::from_utf8_lossy(value).into_owned());
                values.entry(name.to_owned()).or_default().push(value);
            }
        }
        ToGuest::Turn {
            function: self.remote.id,
            event,
            now_ms,
            recorded: self.recorded(),
            values,
            ahead,
        }
    }

    /// The number of entries in the journal that the function has not requested yet.
    fn recorded(&self) -> usize {
        let journal = &self.state.inner.borrow().journal;
        journal.unmatched() + usize::from(journal.end.is_some())
    }

    #[expect(
        clippy::too_many_lines,
        reason = "a table with a short arm for each action"
    )]
    fn perform(&mut self, op: u64, action: &Raw) -> Option<End> {
        let state = Rc::clone(&self.state);
        let action = state.convert(|| serde_json::from_str(action.get()));
        match action.unwrap_or_else(|cause| break_with(format!("an option is wrong: {cause}"))) {
            Action::Complete { output } => {
                let encode = || encode_run_output(&state, &output.0);
                return Some(End::Returned(Ok(state.convert(encode))));
            }
            Action::Fail {
                code,
                message,
                details,
            } => {
                let message = details::join(&message, details.as_deref());
                return Some(End::Returned(Err(Fail { code, message })));
            }
            Action::Handled {
                reply,
                state: new,
                layout,
            } => {
                state.layout.replace(layout);
                return Some(entity::handled(reply, new));
            }
            Action::UnreadableState { why } => {
                return Some(End::Handler(HandlerEnd::UnreadableState(why)));
            }
            Action::UnreadableInput { why } if state.has_handlers() => {
                return Some(End::Returned(Err(state.refuse_input(why))));
            }
            Action::UnreadableInput { why } => {
                return Some(End::Returned(Err(unreadable_input(&state, why))));
            }
            Action::UnreadFields { fields } => {
                state.note_unread_fields(BTreeSet::from_iter(fields));
            }
            Action::Fold {
                state: folded,
                upgrade,
            } => {
                if upgrade == Some(true) {
                    state.upgrade_at_fold();
                }
                state.fold(&folded.0);
                return Some(End::Folded);
            }
            Action::Record { name, value } => drop(state.record(&name, || value.0)),
            Action::Publish { view, value } => state.publish(&view, &value.0),
            Action::Reply { name, id, value } => state.reply(&name, &id, &value.0),
            Action::Refuse(refusal) => {
                let message = details::join(&refusal.message, refusal.details.as_deref());
                state.refuse(&refusal.name, &refusal.id, refusal.code, message);
            }
            Action::Emit { stream, pieces } => {
                let pieces: Vec<Raw> = pieces.into_iter().map(|piece| piece.0).collect();
                state.emit(&stream, &pieces);
            }
            Action::Attribute { name, value } => state.set_attribute(&name, value),
            Action::LeaveOut { label, why } => state.leave_out(&state.next_key(&label), &why),
            Action::Warn { left_out, reason } => state.warn(left_out, reason),
            Action::FailTests { why } => state.fail_tests(why),
            Action::Withdraw { ops } => {
                let open = ops.iter().filter_map(|op| self.open.remove(op));
                let open = open.map(|(operation, _)| operation).collect();
                state.withdraw_losers(state.next_key(race::NAME), open);
            }
            Action::Unreadable { why } => {
                let wait = self.last_wait.take().expect("a wait has had a payload");
                self.begin(op, wait.continue_without_payload(why));
            }
            Action::EndEntity {} => crate::Cx(state).end_entity(),
            Action::Start {
                workflow,
                id,
                input,
            } => crate::Cx(state).start_by_name(&workflow, &id, &input.0),
            Action::UnreadInputFields { fields } => state.note_unread_input(fields),
            Action::Send(request) => request.send(&state),
            Action::Request(request) => self.begin(op, request.open(&state)),
            Action::Wait(wait) => self.begin(op, wait.open(&state)),
            Action::Receive(receive) => self.begin(op, receive.open(&state)),
            Action::Step(step) => self.begin(op, step.open(&state, &self.remote, op)),
            Action::Map(map) => self.begin(op, map.open(&state)),
            Action::Child(child) => self.begin(op, child.open(&state)),
            Action::Signal { run, name, value } => {
                self.begin(op, operations::signal(&state, run, name, value));
            }
            Action::AddUndo { undo, input } => {
                self.begin(op, operations::add_undo(&state, &undo, &input));
            }
            Action::Sleep { duration_ms } => self.begin(op, operations::sleep(&state, duration_ms)),
            Action::SleepUntil { time_ms } => {
                self.begin(op, operations::sleep_until(&state, time_ms));
            }
            Action::Mark {} => self.begin(op, operations::mark(&state)),
            Action::UndoTo { mark } => self.begin(op, operations::undo_to(&state, mark)),
        }
        None
    }

    /// Gives an operation its journal entry. It sees no event yet, because those of other operations may come first.
    fn begin(&mut self, op: u64, operation: Open) {
        let waker = Waker::from(Arc::new(WakeOperation(op, Arc::clone(&self.woken))));
        self.open.insert(op, (operation, waker));
        let state = Rc::clone(&self.state);
        if let Poll::Ready(Some(event)) = state.poll_in_order(|| Poll::Ready(self.poll(op))) {
            self.immediate.push_back(event);
        }
    }

    fn poll(&mut self, op: u64) -> Option<Event> {
        let (operation, waker) = self.open.get_mut(&op)?;
        let polled = operation.as_mut().poll(&mut Context::from_waker(waker));
        self.note_changed_inputs(op);
        let Poll::Ready((outcome, wait)) = polled else {
            return None;
        };
        self.open.remove(&op);
        self.last_wait = wait;
        Some(Event::Ended { op, outcome })
    }

    fn poll_event(&mut self) -> Poll<Event> {
        if let Some(event) = self.immediate.pop_front() {
            return Poll::Ready(event);
        }
        let state = Rc::clone(&self.state);
        state.poll_in_order(|| {
            if let Some(cancelled) = state.visible_cancel().filter(|_| !self.knows_cancel) {
                self.knows_cancel = true;
                self.open.clear(); // this event ends all of them
                let reason = cancelled.0;
                return Poll::Ready(Event::Cancel { reason });
            }
            loop {
                let Some(op) = self.woken.lock().pop_first() else {
                    return Poll::Pending;
                };
                if let Some(event) = self.poll(op) {
                    return Poll::Ready(event);
                }
            }
        })
    }

    /// Remembers where the code has left the journal, if it has done so with its last request.
    fn note_misfit(&self, at: String) {
        let inner = &mut *self.state.inner.borrow_mut();
        let is_new = inner.journal.has_passed() && !inner.new_intents.is_empty();
        if is_new || inner.findings.has_diverged() {
            let guest = inner.guest.get_or_insert_default();
            guest.first_misfit.get_or_insert(at);
        }
    }
}
