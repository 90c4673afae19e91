//! The state of a workflow function: its requests, and the events that it gets.
//!
//! `Cx`, its operations and the driver share it on one thread.

mod changed_past;
mod events;
mod findings;
mod folded;
mod handler;
mod held;
mod hidden_causes;
mod keys;
mod mistakes;
mod new_intents;
mod operations;
mod outcomes;
#[cfg(feature = "host")]
mod prompts;
mod recorded_values;
mod replies;
mod steps;
mod value_check;
mod wait_reports;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque},
    sync::{Arc, OnceLock},
    time::SystemTime,
};

use holdfast_proto::v1;

#[cfg(feature = "testing")]
pub(crate) use self::hidden_causes::excerpts;
pub(super) use self::{
    held::{Released, Requested, Ticket},
    operations::WaitKind,
};
use super::{
    changed_input::ChangedInput, payloads::has_hidden_token, race::Races, step_body::FindStepBody,
    withdrawal::Cleanups,
};
use crate::{
    codec::Payloads,
    journal::{self, Digests, Divergence, Journal, OperationKey},
    time::unix_ms,
};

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
    /// The inputs about which the guest has to be asked before its function continues.
    pub(super) changed_inputs: Vec<ChangedInput>,
}

/// What the node has said about the run in its last drive.
#[derive(Default)]
pub(super) struct RunSettings {
    /// Whether the run withdraws what its function drops after a race.
    pub(super) withdraws_dropped: bool,
    /// The time zone that the schedule of the run has now. It may change, so a function records it before it uses it.
    #[cfg(feature = "host")]
    pub(super) schedule_zone: String,
    past_rules: changed_past::PastRules,
}

/// All that changes while the function runs. A handler gets a new one for each request.
#[derive(Default)]
pub(crate) struct Inner {
    pub(crate) journal: Journal,
    pub(super) settings: RunSettings,
    keys: keys::Keys,
    pub(crate) new_intents: new_intents::NewIntents,
    pub(super) operations: operations::Operations,
    held: held::Held,
    pub(crate) events: events::Events,
    pub(super) races: Races,
    pub(super) cleanups: Cleanups,
    wait_reports: wait_reports::WaitReports,
    kept_waits: mistakes::KeptWaits,
    labels: recorded_values::Labels,
    /// Whether the run has certain changes of the code, by their names.
    pub(super) patches: BTreeMap<String, bool>,
    fold: folded::Fold,
    /// Set if the code is that of an entity.
    entity: Option<handler::EntityState>,
    pub(crate) guest: Option<GuestState>,
    #[cfg(feature = "host")]
    prompts: prompts::Prompts,
    pub(crate) findings: findings::Findings,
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
            settings: earlier.settings,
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
        self.record(name, || unix_ms(self.now()))
    }

    pub(crate) fn set_settings(&self, drive: &v1::Drive) {
        self.inner.borrow_mut().settings = RunSettings {
            withdraws_dropped: drive.withdraws_dropped,
            #[cfg(feature = "host")]
            schedule_zone: drive.schedule_zone.clone(),
            past_rules: changed_past::PastRules::new(drive),
        };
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
        if let Err(why) = inner.new_intents.check_room(&kind) {
            drop(inner);
            panic!("{why}");
        }
        self.add_intent(&mut inner, key, digests, kind)
    }

    fn add_intent(
        &self,
        inner: &mut Inner,
        key: &OperationKey,
        digests: Digests,
        kind: v1::intent::Kind,
    ) -> u32 {
        self.close_newly_dropped_waits(inner);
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
        inner.keys.note_start(key);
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
            inner.wait_reports.note_replayed(entry, receive);
        }
        inner.add_open(entry, kind);
        if let Some(mut divergence) = divergence.filter(|_| !inner.findings.has_diverged()) {
            if has_other_input {
                let is_other_call = inner.journal.has_other_call(key, digests);
                drop(inner);
                let inputs = [&input, &journal::input_of(kind)];
                divergence.cause = Some(self.explain_other_input(is_other_call, inputs));
                inner = self.inner.borrow_mut();
            }
            inner.findings.diverge(divergence);
        }
        Some(entry)
    }

    /// Moves all new intents to the end of this queue.
    pub(crate) fn take_new_intents(&self, unsent: &mut VecDeque<v1::Intent>) {
        unsent.extend(self.inner.borrow_mut().new_intents.drain());
    }

    /// The token that the journal has for a wait. None: the wait is not in the journal yet.
    pub(crate) fn recorded_token(&self, key: &OperationKey) -> Option<String> {
        let mut inner = self.inner.borrow_mut();
        let recorded = inner.journal.intents.get(key)?;
        let token = recorded
            .value
            .as_ref()
            .map(|token| String::from_utf8_lossy(token).into_owned());
        if token.is_none() {
            inner.findings.diverge(Divergence {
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
        inner.findings.diverge(Divergence {
            key: key.clone(),
            expected: format!("a wait for {subject} that has timed out"),
            got: "one without a timeout".to_owned(),
            cause: None,
        });
        true
    }
}

impl Inner {
    /// Notes an operation that the function has started.
    fn add_open(&mut self, entry: u32, kind: &v1::intent::Kind) {
        if self.guest.is_none() {
            self.kept_waits.begin(entry, kind);
        }
        self.operations.start(entry, kind);
    }
}
