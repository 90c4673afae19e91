//! The state of a workflow function: its requests, and the events that it gets.
//!
//! `Cx`, its operations and the driver share it on one thread.

mod changed_past;
mod folded;
mod handler;
mod hidden_causes;
mod mistakes;
mod outcomes;
#[cfg(feature = "host")]
mod prompts;
mod recorded_values;
mod replies;
mod steps;
mod value_check;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, OnceLock},
    task::Waker,
    time::{SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use holdfast_proto::v1;

use self::changed_past::PastRules;
#[cfg(feature = "testing")]
pub(crate) use self::hidden_causes::excerpts;
use super::{
    horizon::Horizon,
    map_items::MapItems,
    payloads::{has_hidden_token, payload_bytes},
    step_body::{FindStepBody, StepBody},
};
use crate::{
    codec::Payloads,
    journal::{self, Digests, Divergence, Journal, OperationKey},
    protocol,
    time::millis,
};

/// The number of operations that a function may start without waiting for any. A run can have 1,000 steps, timers and
/// waits open at the same time; the rest is for values that it records and publishes.
const UNSENT_MAX: usize = 100_000;
/// The size of the payloads of those operations. 1,000 steps with the largest possible inputs need half of it.
const UNSENT_BYTES_MAX: usize = 512 * 1024 * 1024;

/// The clock of a test cluster, which moves as the test wants.
pub(crate) type Clock = Arc<dyn Fn() -> SystemTime + Send + Sync>;

/// Controls the measurement of the time for which a function keeps its thread from other runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stopwatch {
    /// An event lets the function continue. What it does until it waits for the next one must not take long.
    Restart,
    /// The library encodes or decodes a value for the function. A large one takes long in a build without optimization.
    /// Each of many values begins with another `Pause`, and then has the whole time limit of a conversion.
    Pause,
    /// The function itself works again.
    Resume,
}

pub(crate) struct WorkflowState {
    pub(crate) run: String,
    pub(crate) queue: String,
    pub(crate) find_step_body: Box<FindStepBody>,
    /// None: the clock of this machine.
    clock: Option<Clock>,
    /// None: nothing measures the function.
    stopwatch: Option<Box<dyn Fn(Stopwatch)>>,
    /// The last `Pause` or `Resume`.
    last_switch: Cell<Stopwatch>,
    protocol: Cell<u32>,
    /// Decides which causes of errors the cluster gets.
    payloads: Payloads,
    /// Lets the driver know that a guest has answered. None: the thread of the function waits for the answer.
    pub(crate) wake_driver: Option<Arc<dyn Fn() + Send + Sync>>,
    /// Tells the node that a guest is still executing the function.
    pub(crate) keep_lease: Option<Arc<dyn Fn() + Send + Sync>>,
    /// Set while a node lets the worker check its code.
    pub(crate) value_check: RefCell<Option<Box<value_check::ValueCheck>>>,
    /// That of the newest state of an entity, as in `v1::CommitIntent`. Only guests have one.
    pub(crate) layout: RefCell<String>,
    pub(crate) inner: RefCell<Inner>,
}

/// What is known about a function that a program in another language executes.
#[derive(Default)]
pub(crate) struct GuestState {
    /// The guest has got an event, and has not answered yet.
    pub(crate) is_working: bool,
    /// Why the function is broken, if the guest has reported that between turns.
    pub(super) broken: Arc<OnceLock<String>>,
    /// The file and the line of the first operation in a replay that the journal does not have.
    pub(super) first_misfit: Option<String>,
    /// The stack of the error with which the guest has answered a turn.
    pub(super) traceback: String,
    /// Whether the function is broken because of I/O that the guest could not prevent.
    pub(crate) has_had_effect: bool,
}

/// A race that the function has begun.
pub(super) struct Race {
    pub(super) is_over: bool,
    /// The race that has this one in a branch.
    pub(super) around: Option<usize>,
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Inner {
    pub(crate) journal: Journal,
    pub(crate) guest: Option<GuestState>,
    /// Whether the code is that of an entity.
    pub(crate) has_handlers: bool,
    /// Its state and its requests, until its function has taken them.
    pub(super) entity: Option<v1::EntityDrive>,
    pub(crate) handler: Option<handler::HandlerState>,
    /// What the function of an entity has ended with.
    pub(crate) commit: Option<v1::CommitIntent>,
    /// The number of the last operation with each name. The first one is 0.
    occurrences: BTreeMap<String, u32>,
    /// Operations that are not in the journal yet.
    pub(crate) new_intents: Vec<v1::Intent>,
    new_intents_bytes: usize,
    /// Outcomes that the function has not read yet, by entry.
    pub(super) outcomes: BTreeMap<u32, Arrived<v1::outcome::Kind>>,
    /// The reason, if the run was cancelled.
    pub(crate) cancel: Option<Arrived<String>>,
    /// The number of events that the function has got.
    last_event: u64,
    /// The events that operations can see.
    pub(super) horizon: Horizon,
    /// The first entry that was requested after the cancellation.
    first_entry_after_cancel: u32,
    operations_after_cancel: u32,
    /// The older entries that have got the outcome `Cancelled`.
    cancelled: BTreeSet<u32>,
    pub(crate) divergence: Option<Divergence>,
    /// The entries that the function awaits. They are woken in this order.
    pub(crate) awaited: BTreeMap<u32, Waker>,
    /// The waker of the operation that was polled last and had an outcome.
    last_ready: Option<Waker>,
    /// Waits whose payload the function cannot read, with the reason.
    unreadable: BTreeMap<u32, String>,
    /// The last recorded output that the function could not read, with the reason. It went on with a failure.
    unreadable_output: Option<String>,
    /// The last error whose cause a codec hides from the cluster, with this cause.
    hidden_cause: Option<String>,
    pub(crate) step_bodies: BTreeMap<u32, StepBody>,
    /// The inputs of maps that have no outcome, by entry.
    pub(super) maps: BTreeMap<u32, MapItems>,
    /// Steps and maps without an outcome. A withdrawn map stays here until all of its items have stopped.
    pub(super) open_steps: BTreeSet<u32>,
    /// Waits and receives whose signals or requests the function has not read.
    pub(super) unread_waits: BTreeSet<u32>,
    /// All receives that the function has started.
    pub(super) receives: BTreeSet<u32>,
    /// The ids of the attached child runs whose outcomes the function has not read, by entry.
    pub(super) children: BTreeMap<u32, String>,
    /// Operations that the function does not need any more. Their outcomes are ignored.
    pub(crate) withdrawn: BTreeSet<u32>,
    /// Collects the operations that a race drops.
    pub(super) dropped: Option<Vec<Dropped>>,
    /// The waits that the function has dropped without a race, and that are not closed yet.
    pub(super) dropped_waits: BTreeSet<u32>,
    /// The same for a replayed part of the journal. An earlier driver may have closed them.
    pub(super) waits_dropped_in_replay: BTreeSet<u32>,
    /// The races that the function has begun, and the number of the innermost one that is being polled.
    pub(super) races: Vec<Race>,
    pub(super) race: Option<usize>,
    /// Whether the run withdraws what its function drops after a race.
    pub(crate) withdraws_dropped: bool,
    /// The time zone that the schedule of the run has now. It may change, so a function records it before it uses it.
    pub(crate) schedule_zone: String,
    /// The operations that the function has dropped after a race, and that are not withdrawn yet.
    pub(super) dropped_after_race: BTreeSet<u32>,
    /// Whether the run has certain changes of the code, by their names.
    pub(super) patches: BTreeMap<String, bool>,
    /// The state with which the function begins again.
    fold: Option<Bytes>,
    /// Whether the run takes the current version with that fold.
    pub(crate) upgrades: bool,
    /// The fields of the folded state that no call has read. None: the function has not asked for the state.
    unread_fields: Option<BTreeSet<String>>,
    past_rules: PastRules,
    /// The first reply or view that has another value than in the journal.
    pub(crate) changed_value: Option<Divergence>,
    #[cfg(feature = "host")]
    prompts: prompts::Prompts,
    /// Whether a call of a model has got the recorded answer to another prompt than it has now.
    pub(crate) has_changed_prompt: bool,
    /// Warnings about the code, until an Advance takes them.
    pub(crate) warnings: Vec<v1::Warning>,
    /// The first mistake of the function for which a test fails.
    pub(crate) mistake: Option<String>,
    kept_waits: mistakes::KeptWaits,
    /// The receives that the function has found in the journal, with their names in its code.
    replayed_receives: Vec<v1::ReplayedReceive>,
    /// The names of the attributes that the function has set.
    attributes: BTreeSet<String>,
    /// The views and attributes of which a value was left out. The log mentions each once.
    left_out: BTreeSet<String>,
    /// The name and the number of the operation that the function has started last.
    last_operation: String,
    last_occurrence: u32,
}

/// A part of an event, with the number of the event.
pub(crate) struct Arrived<T> {
    pub(crate) value: T,
    pub(super) event: u64,
}

/// An operation that was started and has no outcome that the function has read.
#[derive(Clone, Copy)]
pub(super) struct Dropped {
    pub(super) entry: u32,
    pub(super) is_wait: bool,
    /// The race in which the function has awaited it last.
    pub(super) race: Option<usize>,
}

impl Dropped {
    /// An operation that is no wait.
    pub(super) fn operation(entry: u32) -> Self {
        Self {
            entry,
            is_wait: false,
            race: None,
        }
    }
}

impl WorkflowState {
    pub(crate) fn new(run: String, queue: String, find_step_body: Box<FindStepBody>) -> Self {
        Self {
            run,
            queue,
            find_step_body,
            clock: None,
            stopwatch: None,
            last_switch: Cell::new(Stopwatch::Resume),
            protocol: Cell::new(protocol::FIRST),
            payloads: Payloads::default(),
            wake_driver: None,
            keep_lease: None,
            layout: RefCell::default(),
            value_check: RefCell::default(),
            inner: RefCell::default(),
        }
    }

    pub(crate) fn with_clock(self, clock: Option<Clock>) -> Self {
        Self { clock, ..self }
    }

    pub(crate) fn with_payloads(self, payloads: Payloads) -> Self {
        Self { payloads, ..self }
    }

    pub(crate) fn with_stopwatch(self, stopwatch: impl Fn(Stopwatch) + 'static) -> Self {
        Self {
            stopwatch: Some(Box::new(stopwatch)),
            ..self
        }
    }

    /// Encodes or decodes a value, which does not count as time in which the function blocks its thread. A call around
    /// the conversions of many values also leaves out what the library does in between.
    pub(crate) fn convert<T>(&self, convert: impl FnOnce() -> T) -> T {
        self.switch_during(Stopwatch::Pause, convert)
    }

    /// Calls code of the function in the middle of `convert`, and counts its time.
    pub(crate) fn call_function<T>(&self, call: impl FnOnce() -> T) -> T {
        self.switch_during(Stopwatch::Resume, call)
    }

    fn switch_during<T>(&self, switch: Stopwatch, call: impl FnOnce() -> T) -> T {
        /// Switches back, also if the type of a value panics.
        struct SwitchBack<'a>(&'a WorkflowState, Stopwatch);
        impl Drop for SwitchBack<'_> {
            fn drop(&mut self) {
                self.0.switch(self.1);
            }
        }
        let _switch_back = SwitchBack(self, self.last_switch.get());
        self.switch(switch);
        call()
    }

    fn switch(&self, switch: Stopwatch) {
        self.last_switch.set(switch);
        self.control(switch);
    }

    /// Whether the guest is executing a turn, or has reported a broken function that the driver has to poll once more.
    pub(crate) fn waits_for_guest(&self) -> bool {
        let inner = self.inner.borrow();
        let has_more = |guest: &GuestState| guest.is_working || guest.broken.get().is_some();
        inner.guest.as_ref().is_some_and(has_more)
    }

    /// Why the function is broken, if its guest has reported that between turns.
    #[cfg(feature = "host")]
    pub(crate) fn broken_between_turns(&self) -> Option<String> {
        self.inner.borrow().guest.as_ref()?.broken.get().cloned()
    }

    /// Forgets all that the function has done in a replay, so that another one can replay this journal from its start.
    #[cfg(feature = "host")]
    pub(super) fn begin_again(&self, journal: Journal) {
        let earlier = self.inner.take();
        self.inner.replace(Inner {
            journal,
            guest: Some(GuestState::default()),
            withdraws_dropped: earlier.withdraws_dropped,
            schedule_zone: earlier.schedule_zone,
            past_rules: earlier.past_rules,
            ..Inner::default()
        });
    }

    /// Notes that an event lets the function continue.
    pub(crate) fn note_event(&self) {
        self.control(Stopwatch::Restart);
    }

    fn control(&self, change: Stopwatch) {
        if let Some(stopwatch) = &self.stopwatch {
            stopwatch(change);
        }
    }

    pub(crate) fn now(&self) -> SystemTime {
        self.clock
            .as_ref()
            .map_or_else(SystemTime::now, |clock| clock())
    }

    /// Records the current time under this name, in milliseconds since 1970.
    pub(super) fn record_time(&self, name: &str) -> u64 {
        self.record(name, || {
            self.now().duration_since(UNIX_EPOCH).map_or(0, millis)
        })
    }

    /// The protocol version of the partition that the run belongs to.
    pub(crate) fn protocol(&self) -> u32 {
        self.protocol.get()
    }

    pub(crate) fn set_protocol(&self, protocol: u32) {
        self.protocol.set(protocol);
    }

    /// Creates the key of the next operation with this name. Call it when the operation is built, not when it is
    /// polled.
    pub(crate) fn next_key(&self, name: &str) -> OperationKey {
        let mut inner = self.inner.borrow_mut();
        let occurrence = if let Some(last) = inner.occurrences.get_mut(name) {
            *last += 1;
            *last
        } else {
            inner.occurrences.insert(name.to_owned(), 0);
            0
        };
        OperationKey {
            scope: inner.journal.scope(),
            name: name.to_owned(),
            occurrence,
        }
    }

    /// Returns the journal entry of an operation. If the journal has none, the operation becomes a new intent.
    ///
    /// # Panics
    /// The function has started far too many operations without waiting for any.
    pub(crate) fn entry_of(
        &self,
        key: &OperationKey,
        digests: impl Into<Digests>,
        kind: v1::intent::Kind,
    ) -> u32 {
        let digests = digests.into();
        if let Some(entry) = self.match_recorded(key, digests, &kind) {
            return entry;
        }
        let mut inner = self.inner.borrow_mut();
        inner.new_intents_bytes += payload_bytes(&kind);
        if inner.new_intents.len() >= UNSENT_MAX || inner.new_intents_bytes > UNSENT_BYTES_MAX {
            let (count, bytes) = (inner.new_intents.len(), inner.new_intents_bytes);
            drop(inner);
            panic!(
                "the function has started {count} operations with {bytes} bytes without awaiting any; await one in each round of its loop"
            );
        }
        self.close_newly_dropped_waits(&mut inner);
        let entry = inner.journal.next_entry;
        let items = journal::items_of(&kind);
        inner.journal.next_entry = entry.saturating_add(1).saturating_add(items);
        inner.add_open(entry, &kind);
        inner.new_intents.push(v1::Intent {
            entry,
            key: Some(key.clone().into()),
            digest: digests.0[0],
            kind: Some(kind),
        });
        entry
    }

    /// Returns the entry that the journal has for an operation, and notes whether it is another operation there.
    fn match_recorded(
        &self,
        key: &OperationKey,
        digests: Digests,
        kind: &v1::intent::Kind,
    ) -> Option<u32> {
        let mut inner = self.inner.borrow_mut();
        inner.last_operation.clone_from(&key.name);
        inner.last_occurrence = key.occurrence;
        let may_hide_token = inner.journal.hides_tokens && has_hidden_token(kind);
        let recorded = inner.journal.match_intent(key)?;
        let entry = recorded.entry;
        let digests = if may_hide_token {
            Digests::from(recorded.digest) // that of the input is not known
        } else {
            digests
        };
        let name = journal::kind_name(kind);
        let has_other_input = recorded.kind == name && name != "reply";
        let divergence = recorded.find_divergence(key, name, digests);
        let input = std::mem::take(&mut recorded.input);
        if let Some(shown) = recorded.shown.take().filter(|_| divergence.is_none()) {
            inner.compare_shown(key, entry, &shown, kind);
        }
        if let v1::intent::Kind::Receive(receive) = kind {
            let names = receive.names.clone();
            inner
                .replayed_receives
                .push(v1::ReplayedReceive { entry, names });
        }
        inner.add_open(entry, kind);
        if let Some(mut divergence) = divergence.filter(|_| inner.divergence.is_none()) {
            if has_other_input {
                let is_other_call = inner.journal.has_other_call(key, digests);
                drop(inner);
                let inputs = [&input, &journal::input_of(kind)];
                divergence.cause = Some(self.explain_other_input(is_other_call, inputs));
                inner = self.inner.borrow_mut();
            }
            inner.divergence = Some(divergence);
        }
        Some(entry)
    }

    /// The receives from the journal that still wait. The node may know them by the names of other code.
    pub(crate) fn replayed_receives(&self) -> Vec<v1::ReplayedReceive> {
        if self.protocol() < protocol::ENTITIES {
            return Vec::new();
        }
        let inner = &mut *self.inner.borrow_mut();
        let waits = &inner.unread_waits;
        inner
            .replayed_receives
            .retain(|receive| waits.contains(&receive.entry));
        inner.replayed_receives.clone()
    }

    /// Names the operation that the function has started last.
    pub(crate) fn last_operation(&self) -> String {
        let inner = self.inner.borrow();
        if inner.last_operation.is_empty() {
            return "its start".to_owned();
        }
        format!("{}#{}", inner.last_operation, inner.last_occurrence)
    }

    /// Moves all new intents to the end of this queue.
    pub(crate) fn take_new_intents(&self, unsent: &mut VecDeque<v1::Intent>) {
        let mut inner = self.inner.borrow_mut();
        inner.new_intents_bytes = 0;
        unsent.extend(inner.new_intents.drain(..));
    }

    /// The token that the journal has for a wait. None: the wait is not in the journal yet.
    pub(crate) fn recorded_token(&self, key: &OperationKey) -> Option<String> {
        let mut inner = self.inner.borrow_mut();
        let recorded = inner.journal.intents.get(key)?;
        let token = recorded
            .value
            .as_ref()
            .map(|token| String::from_utf8_lossy(token).into_owned());
        if token.is_none() && inner.divergence.is_none() {
            inner.divergence = Some(Divergence {
                key: key.clone(),
                expected: "a wait without a token".to_owned(),
                got: "one with a token".to_owned(),
                cause: None,
            });
        }
        token
    }

    /// Handles that a wait has timed out, although the code has no timeout for it any more. Returns whether the run
    /// stops because of that. Otherwise the function would fail, and the steps of the run would be undone.
    ///
    /// Earlier releases have let functions go on with an error. A replay has to do the same.
    pub(crate) fn stops_at_timeout(&self, key: &OperationKey, subject: &str) -> bool {
        let mut inner = self.inner.borrow_mut();
        if inner.journal.has_passed() {
            return false;
        }
        if inner.divergence.is_none() {
            inner.divergence = Some(Divergence {
                key: key.clone(),
                expected: format!("a wait for {subject} that has timed out"),
                got: "one without a timeout".to_owned(),
                cause: None,
            });
        }
        true
    }
}

impl Inner {
    /// Notes an operation that the function has started.
    fn add_open(&mut self, entry: u32, kind: &v1::intent::Kind) {
        use v1::intent::Kind;
        if self.guest.is_none() {
            self.kept_waits.begin(entry, kind);
        }
        match kind {
            Kind::Step(_) | Kind::Map(_) if !self.outcomes.contains_key(&entry) => {
                self.open_steps.insert(entry);
            }
            Kind::Child(child) if !child.detached => {
                self.children.insert(entry, child.run_id.clone());
            }
            Kind::Wait(_) => {
                self.unread_waits.insert(entry);
            }
            Kind::Receive(_) => {
                self.unread_waits.insert(entry);
                self.receives.insert(entry);
            }
            _ => {}
        }
    }
}
