//! Plays a recording in a new cluster.
//!
//! Steps do not run there: they get their recorded results, one at a time.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use holdfast_scheduler::{
    entry::{AnswerWait, ClientCommand, Work},
    ids::Fence,
    time::Timestamp,
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::recording::{Event, Recording, StepCall};
use crate::{
    error::{StepError, StepResult},
    step_cx::{App, StepCx},
    testing::{TestCluster, node::Node, state::State},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// Each message arrives when nothing else can happen, and the oldest step ends first.
    Recorded,
    NewestStepFirst,
    MessagesBeforeSteps,
    MessagesReversed,
    /// From this message on, each two change places. A run that the last message ends does nothing in reverse order.
    MessagesSwapped {
        from: usize,
    },
}

impl Order {
    /// The orders that can make a difference for a recording.
    pub(super) fn others(recording: &Recording) -> Vec<Self> {
        let mut orders = vec![Self::NewestStepFirst];
        let messages = messages_of(recording).len();
        if messages > 1 {
            orders.extend([Self::MessagesReversed, Self::MessagesBeforeSteps]);
        }
        if messages > 2 {
            orders.extend([0, 1].map(|from| Self::MessagesSwapped { from }));
        }
        orders
    }

    /// The indexes of all events in this order. Only messages change their places.
    fn arrange(self, recording: &Recording) -> Vec<usize> {
        let places = messages_of(recording);
        let mut messages = places.clone();
        match self {
            Self::Recorded | Self::NewestStepFirst | Self::MessagesBeforeSteps => {}
            Self::MessagesReversed => messages.reverse(),
            Self::MessagesSwapped { from } => {
                messages[from..].chunks_mut(2).for_each(<[_]>::reverse);
            }
        }
        let mut events: Vec<usize> = (0..recording.events.len()).collect();
        for (place, message) in places.into_iter().zip(messages) {
            events[place] = message;
        }
        events
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Recorded => "everything has the order of the test",
            Self::NewestStepFirst => "parallel steps end in another order",
            Self::MessagesBeforeSteps => "requests and signals arrive while steps run",
            Self::MessagesReversed | Self::MessagesSwapped { .. } => {
                "requests and signals arrive in another order"
            }
        })
    }
}

fn messages_of(recording: &Recording) -> Vec<usize> {
    let events = 0..recording.events.len();
    events
        .filter(|index| recording.events[*index].1.is_message())
        .collect()
}

/// A step that has begun in a playback.
pub(super) struct KeyedStep {
    pub(super) call: StepCall,
    pub(super) key: String,
    /// The index of the last event before it. `None` if events do not wait for the steps of earlier ones.
    pub(super) cause: Option<usize>,
}

impl KeyedStep {
    /// Whether the key follows from the number of the operation, and not from a name.
    pub(super) fn has_numbered_key(&self) -> bool {
        let numbers = format!("{}:{}", self.call.generation, self.call.operation);
        self.key.ends_with(&numbers)
    }
}

/// The steps of a playback. Its lock is taken after that of the cluster.
#[derive(Default)]
struct Steps {
    /// Each result is used once, so a playback ends even if a workflow loops.
    unused: Vec<(StepCall, StepResult<Bytes>)>,
    running: BTreeMap<Fence, (StepCall, oneshot::Sender<StepResult<Bytes>>)>,
    begun: Vec<KeyedStep>,
    cause: Option<usize>,
}

impl Steps {
    /// Ends one step, and returns its fence. A step without a recorded result keeps running, as it did in the test.
    fn end_next(&mut self, order: Order) -> Option<Fence> {
        let with_result = |is_same: fn(&StepCall, &StepCall) -> bool| {
            let mut found = self.running.iter().filter_map(|(fence, (call, _))| {
                let result = self
                    .unused
                    .iter()
                    .position(|(other, _)| is_same(call, other))?;
                Some((*fence, result))
            });
            if order == Order::NewestStepFirst {
                found.next_back()
            } else {
                found.next()
            }
        };
        // An input can be new, because it has a random value or depends on the order.
        let (fence, result) = with_result(StepCall::has_same_input)
            .or_else(|| with_result(StepCall::has_same_name))?;
        let (_, attempt) = self.running.remove(&fence)?;
        let (_, result) = self.unused.remove(result);
        drop(attempt.send(result)); // the attempt may have been stopped
        Some(fence)
    }
}

/// The app of the workers in a playback, by which their attempts find it.
#[derive(Clone)]
struct PlaybackApp {
    node: Weak<Node>,
    steps: Arc<Mutex<Steps>>,
}

/// Returns what replaces the body of a step, if its worker belongs to a playback.
pub(crate) fn replay_attempt(cx: &StepCx) -> Option<BoxFuture<'static, StepResult<Bytes>>> {
    let app: &PlaybackApp = cx.0.app.as_ref()?.downcast()?;
    Some(app.clone().attempt(cx.clone()).boxed())
}

impl PlaybackApp {
    async fn attempt(self, cx: StepCx) -> StepResult<Bytes> {
        let node = self.node.upgrade().ok_or(StepError::Stopped)?;
        let fence = Fence::from_wire(cx.fence());
        let (sender, result) = oneshot::channel();
        let is_step = node.with(|state| {
            let Some(call) = state.leased_step(fence) else {
                return false;
            };
            let mut steps = self.steps.lock();
            steps.running.insert(fence, (call.clone(), sender));
            if cx.attempt() == 1 {
                let (key, cause) = (cx.0.key.clone(), steps.cause);
                steps.begun.push(KeyedStep { call, key, cause });
            }
            state.waiting_steps.push((fence, Arc::new(|_| false)));
            state.note_change();
            true
        });
        if !is_step {
            return Ok(Bytes::from_static(b"null")); // an undo, whose key follows that of its step
        }
        let result = cx.0.stop.run_until_cancelled(result).await;
        self.steps.lock().running.remove(&fence);
        result
            .and_then(Result::ok)
            .unwrap_or(Err(StepError::Stopped))
    }
}

struct Playback {
    cluster: TestCluster,
    steps: Arc<Mutex<Steps>>,
    order: Order,
}

/// Returns the steps that have begun, with their keys.
pub(super) async fn play(recording: &Recording, order: Order) -> Result<Vec<KeyedStep>, String> {
    let steps = Steps {
        unused: recording.results.values().cloned().collect(),
        ..Steps::default()
    };
    let playback = Playback {
        cluster: TestCluster::new(),
        steps: Arc::new(Mutex::new(steps)),
        order,
    };
    let played = playback.play(recording).await;
    played.map_err(|why| format!("the test cannot be replayed if {order}: {why}"))?;
    Ok(std::mem::take(&mut playback.steps.lock().begun))
}

impl Playback {
    async fn play(&self, recording: &Recording) -> Result<(), String> {
        // The cluster refuses a message that comes too early, such as before its run. Its caller repeats it.
        let mut refused = Vec::new();
        for (place, next) in self.order.arrange(recording).into_iter().enumerate() {
            let (at, _) = recording.events[place];
            if !self.perform(recording, next, at).await? {
                refused.push(next);
                continue;
            }
            for earlier in std::mem::take(&mut refused) {
                if !self.perform(recording, earlier, at).await? {
                    refused.push(earlier);
                }
            }
        }
        self.run_until(recording.end).await?;
        self.add_sent_requests();
        Ok(())
    }

    /// Counts the new requests of workflows as steps of the last event.
    fn add_sent_requests(&self) {
        let sent = self
            .cluster
            .node
            .with(|state| std::mem::take(&mut state.recording.sent));
        let mut steps = self.steps.lock();
        let cause = steps.cause;
        for (key, call) in sent {
            if steps.begun.iter().all(|step| step.key != key) {
                steps.begun.push(KeyedStep { call, key, cause });
            }
        }
    }

    /// Returns whether the cluster has accepted the event.
    async fn perform(
        &self,
        recording: &Recording,
        index: usize,
        at: Timestamp,
    ) -> Result<bool, String> {
        let (node, (_, event)) = (&self.cluster.node, &recording.events[index]);
        let is_early = self.order == Order::MessagesBeforeSteps;
        if is_early && event.is_message() && node.with(|state| state.now == at) {
            node.wait_for(|state| state.has_settled().then_some(()))
                .await?;
        } else {
            self.run_until(at).await?;
        }
        self.add_sent_requests();
        self.steps.lock().cause = (!is_early).then_some(index);
        let call = match event {
            Event::Worker(blueprint) => {
                let app = App::new(PlaybackApp {
                    node: Arc::downgrade(node),
                    steps: Arc::clone(&self.steps),
                });
                self.cluster
                    .spawn_blueprint(Arc::new(blueprint.with_app(app)))
                    .await;
                return Ok(true);
            }
            Event::Call(call) => (**call).clone(),
            Event::Answer(key, answer) => {
                let wait =
                    node.with(|state| state.find_operation(&answer.run, |wait| wait.key == *key));
                let Some(token) = wait.and_then(|wait| wait.token()) else {
                    return Ok(false);
                };
                ClientCommand::AnswerWait(AnswerWait {
                    token,
                    ..(**answer).clone()
                })
            }
        };
        Ok(node.with(|state| state.apply_change(call).is_ok()))
    }

    /// Ends steps and fires timers until nothing is left to do at this time.
    async fn run_until(&self, end: Timestamp) -> Result<(), String> {
        let arrived = self.cluster.node.wait_for(|state| {
            if !state.has_settled() {
                return None;
            }
            if let Some(ended) = self.steps.lock().end_next(self.order) {
                state.waiting_steps.retain(|(fence, _)| *fence != ended);
                return None;
            }
            (state.is_at_rest() && !state.jump_toward(end)).then_some(())
        });
        arrived.await
    }
}

impl State {
    /// Whether all workers wait. This is known sooner than `is_at_rest`, and suffices to choose the next step.
    fn has_settled(&self) -> bool {
        self.is_at_rest() || (self.leader.view().ready_count() == 0 && !self.is_any_worker_busy())
    }

    fn leased_step(&self, fence: Fence) -> Option<StepCall> {
        let mut sessions = self.indexes.leases.values();
        match sessions.find_map(|leases| leases.get(&fence))? {
            (Work::Step(run, operation), _) => self.step_call(run, *operation),
            (Work::Run(_) | Work::Undo(..), _) => None,
        }
    }
}
