//! `Registry`: the workflows and steps that a worker has registered, and how it introduces itself to nodes.

use std::{
    collections::{BTreeSet, HashMap},
    rc::Rc,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use bytes::Bytes;
use holdfast_proto::v1;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep_until},
};
use uuid::Uuid;

use super::{
    driver::WorkflowFuture, missing_steps::MissingSteps, signal_shapes::SignalShapes,
    undeclared_limits::UndeclaredLimits,
};
use crate::{
    client::Client,
    cx::{Clock, StepBody, WorkflowState, builtin_steps},
};

const SDK: &str = concat!("rust/", env!("CARGO_PKG_VERSION"));
/// The version of the protocol between workers and nodes. A node that does not speak it refuses the worker with HF5003.
const PROTOCOL: u32 = 9;

/// The longest name of a worker. Nodes have the same limit.
const NAME_BYTES_MAX: usize = 120;

/// The size of all descriptions of step outputs. A `Hello` message has a limit, and the descriptions only help users.
const STEP_OUTPUTS_BYTES_MAX: usize = 512 * 1024;

/// Creates the body of a step for an input.
pub(crate) type CreateStepBody = Arc<dyn Fn(Bytes) -> StepBody + Send + Sync>;
/// Lets a test change how the step with this name is executed.
pub(crate) type WrapStep = Box<dyn Fn(&str, &CreateStepBody) -> CreateStepBody + Send + Sync>;
const DEFAULT_SLOTS: u32 = 64;

/// Calls a workflow function with its state and input.
pub(crate) type CallWorkflow =
    Arc<dyn Fn(Rc<WorkflowState>, Bytes) -> WorkflowFuture + Send + Sync>;

#[derive(Clone)]
pub(super) struct RegisteredWorkflow {
    pub(super) call: CallWorkflow,
    /// The shape of the input (`holdfast_proto::shape`). Nodes refuse a start whose input does not have it.
    pub(super) input_shape: String,
    pub(super) entity: Option<v1::EntityRegistration>,
}

pub(super) struct Registry {
    pub(super) queue: String,
    pub(super) slots: Option<u32>,
    pub(super) capacity: Option<u32>,
    /// Workflows by name and version.
    pub(super) workflows: HashMap<(String, u32), RegisteredWorkflow>,
    pub(super) steps: HashMap<String, CreateStepBody>,
    /// The shapes of the outputs of steps. Nodes refuse an output that a person states and that does not have it.
    pub(super) step_outputs: HashMap<String, String>,
    /// The number of runs that the worker accepts from each partition at once. Without it, `Intake` decides.
    pub(super) fixed_credit: Option<u64>,
    wrap_inline: Option<WrapStep>,
    pub(super) limits: Vec<v1::NamedLimit>,
    pub(super) name: String,
    pub(super) build: Option<String>,
    /// The SDK of the program in another language that executes the functions, such as `python/0.2.0`.
    pub(super) guest: Option<String>,
    /// The loop of a host takes the place of the driver thread. A codec would block it.
    pub(super) drives_on_loop: bool,
    /// The clock that workflow functions read. None: that of this machine.
    pub(super) clock: Option<Clock>,
    /// Identifies this process. With it, nodes distinguish a worker that reconnects from one that was restarted.
    process: String,
    /// When a drain stops the steps that are left. None: it waits for all of them.
    drain_end: watch::Sender<Option<Instant>>,
    /// Sends the signals of workflows. A registry that only replays has none.
    pub(super) client: Option<Client>,
    /// The partitions whose leaders have not accepted this worker yet. `None` until the worker knows the partitions.
    pub(super) unattached: watch::Sender<Option<BTreeSet<u32>>>,
    pub(super) missing_steps: MissingSteps,
    pub(super) undeclared_limits: UndeclaredLimits,
    /// Notified when a workflow function has failed, or does not fit its journal.
    pub(super) function_failed: Notify,
    /// Set while the steps of a guest cannot run.
    pub(super) is_stalled: Arc<AtomicBool>,
    pub(super) signal_shapes: SignalShapes,
}

impl Registry {
    pub(super) fn new(queue: &str) -> Self {
        Self {
            queue: queue.to_owned(),
            slots: None,
            capacity: None,
            workflows: HashMap::new(),
            steps: HashMap::new(),
            step_outputs: HashMap::new(),
            fixed_credit: None,
            wrap_inline: None,
            limits: Vec::new(),
            name: name_of_process(queue, std::process::id()),
            build: None,
            guest: None,
            drives_on_loop: false,
            clock: None,
            process: Uuid::new_v4().to_string(),
            client: None,
            missing_steps: MissingSteps::default(),
            undeclared_limits: UndeclaredLimits::default(),
            function_failed: Notify::new(),
            is_stalled: Arc::default(),
            signal_shapes: SignalShapes::default(),
            unattached: watch::Sender::new(None),
            drain_end: watch::Sender::new(None),
        }
    }

    /// Gives an inline step the faults of a test, which registered steps have already.
    pub(super) fn with_faults(&self, body: StepBody) -> StepBody {
        let is_inline = |_: &&WrapStep| !self.steps.contains_key(&*body.step);
        let Some(wrap) = self.wrap_inline.as_ref().filter(is_inline) else {
            return body;
        };
        let original = body.clone();
        let create: CreateStepBody = Arc::new(move |_| original.clone());
        let mut wrapped = wrap(&body.step, &create)(Bytes::new());
        wrapped.caller = body.caller;
        wrapped.pauses_if_unanswered = body.pauses_if_unanswered;
        wrapped.limits = body.limits;
        wrapped
    }

    /// The same registrations for another process. `wrap` may change how it executes its steps.
    #[cfg(feature = "testing")]
    pub(super) fn for_process(&self, process: String, clock: Clock, wrap: WrapStep) -> Self {
        let steps = self.steps.iter();
        Self {
            queue: self.queue.clone(),
            slots: self.slots,
            capacity: self.capacity,
            workflows: self.workflows.clone(),
            steps: steps
                .map(|(name, create)| (name.clone(), wrap(name, create)))
                .collect(),
            step_outputs: self.step_outputs.clone(),
            wrap_inline: Some(wrap),
            // Virtual time would pass while runs wait for a gradual intake.
            fixed_credit: self.fixed_credit.or(Some(super::intake::RUNS_MAX)),
            limits: self.limits.clone(),
            name: self.name.clone(),
            build: self.build.clone(),
            guest: self.guest.clone(),
            drives_on_loop: false, // the process has a runtime of its own, which a kill ends
            clock: Some(clock),
            client: self.client.as_ref().map(Client::with_new_connections),
            unattached: watch::Sender::new(None),
            process,
            missing_steps: MissingSteps::default(),
            undeclared_limits: UndeclaredLimits::default(),
            function_failed: Notify::new(),
            is_stalled: Arc::default(),
            signal_shapes: SignalShapes::default(),
            drain_end: watch::Sender::new(None),
        }
    }

    /// Nodes count the places of a capacity themselves. Credit would come back a round trip later than its place.
    pub(super) fn step_credit(&self) -> u64 {
        let is_unlimited = self.capacity.is_some() && self.slots.is_none();
        u64::from(if is_unlimited { u32::MAX } else { self.slots() })
    }

    pub(super) fn slots(&self) -> u32 {
        self.slots.or(self.capacity).unwrap_or(DEFAULT_SLOTS)
    }

    /// Creates the body of a step. None: the step is not registered.
    pub(super) fn step_body(&self, step: &str, input: Bytes) -> Option<StepBody> {
        match self.steps.get(step) {
            Some(create) => Some(create(input)),
            None if step == builtin_steps::SIGNAL => {
                Some(builtin_steps::signal_body(self.client.clone()?, input))
            }
            None => None,
        }
    }

    pub(super) fn note_attached(&self, partition: u32) {
        self.unattached.send_modify(|unattached| {
            if let Some(unattached) = unattached {
                unattached.remove(&partition);
            }
        });
    }

    /// Limits the time for which a drain waits for steps, also if it has begun. 0: no limit.
    pub(super) fn limit_drain(&self, grace_ms: u64) {
        let end = Instant::now().checked_add(Duration::from_millis(grace_ms));
        let Some(end) = end.filter(|_| grace_ms > 0) else {
            return;
        };
        // Each partition sends the request, and repeats it on a new connection. This must not prolong the time.
        self.drain_end.send_if_modified(|known| {
            let is_earlier = known.is_none_or(|known| end < known);
            if is_earlier {
                *known = Some(end);
            }
            is_earlier
        });
    }

    /// Waits until the time for a drain is over. Without a limit, it never is.
    pub(super) async fn drain_timed_out(&self) {
        let mut end = self.drain_end.subscribe();
        loop {
            let known = *end.borrow_and_update();
            let is_over = async {
                match known {
                    Some(end) => sleep_until(end).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = is_over => return,
                _ = end.changed() => {}
            }
        }
    }

    /// The part of a `Hello` message that is the same for all partitions.
    pub(super) fn hello(&self) -> v1::Hello {
        let mut workflows: Vec<_> = self
            .workflows
            .iter()
            .map(|((name, version), workflow)| v1::WorkflowRegistration {
                name: name.clone(),
                version: *version,
                input_shape: workflow.input_shape.clone(),
                entity: workflow.entity.clone(),
            })
            .collect();
        workflows.sort_by(|a, b| (&a.name, a.version).cmp(&(&b.name, b.version)));
        let mut steps: Vec<String> = self.steps.keys().cloned().collect();
        steps.sort();
        v1::Hello {
            protocol_min: PROTOCOL,
            protocol_max: PROTOCOL,
            queue: self.queue.clone(),
            name: self.name.clone(),
            build: self.build.clone().unwrap_or_default(),
            process: self.process.clone(),
            sdk: self.guest.as_deref().unwrap_or(SDK).to_owned(),
            workflows,
            step_outputs: self.outputs_of(&steps),
            steps,
            limits: self.limits.clone(),
            slots: self.slots(),
            capacity: self.capacity.unwrap_or(0),
            ..Default::default()
        }
    }

    /// The shapes of the outputs of these steps. An empty one accepts everything.
    fn outputs_of(&self, steps: &[String]) -> Vec<String> {
        let mut bytes_left = STEP_OUTPUTS_BYTES_MAX;
        let outputs = steps.iter().map(|step| {
            let shape = self.step_outputs.get(step).cloned().unwrap_or_default();
            match bytes_left.checked_sub(shape.len()) {
                Some(left) => {
                    bytes_left = left;
                    shape
                }
                None => String::new(),
            }
        });
        outputs.collect()
    }
}

pub(super) fn name_of_process(queue: &str, process: u32) -> String {
    let system = rustix::system::uname();
    default_name(queue, &system.nodename().to_string_lossy(), process)
}

/// The name that people see if the program sets none. The host is part of it because processes in containers often have
/// the same id.
fn default_name(queue: &str, host: &str, process: u32) -> String {
    let is_allowed = |c: &char| c.is_ascii_alphanumeric() || "._-".contains(*c);
    let host: String = host.chars().filter(is_allowed).collect();
    let queue = holdfast_proto::names::worker_prefix(queue);
    let name = if host.is_empty() {
        queue
    } else {
        format!("{queue}-{host}")
    };
    let process = format!("-{process}");
    let room = NAME_BYTES_MAX - process.len();
    name.chars().take(room).chain(process.chars()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_is_named_after_its_queue_host_and_process() {
        assert_eq!(default_name("orders", "3f2a91c0", 1), "orders-3f2a91c0-1");
        assert_eq!(default_name("orders", "a b_ü.c", 17), "orders-ab_.c-17");
        assert_eq!(default_name("orders", "", 17), "orders-17");
        assert_eq!(default_name("東京", "", 17), "worker-17");
        let long = default_name("orders", &"h".repeat(200), 4_711);
        assert_eq!(long.len(), NAME_BYTES_MAX);
        assert!(long.ends_with("h-4711"), "{long}");
    }
}
