//! Builds the worker that a guest describes, and runs it for as long as the guest shows life.

use std::{
    collections::BTreeMap,
    os::unix::process::parent_id,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::FutureExt;
use holdfast_proto::shape::Shape;
use serde::Deserialize;
use tokio::sync::oneshot;

use super::{
    Host,
    error::{Answer, CallError, answer},
    messages::{HostCall, Pong},
    pipe::Channel,
    processes,
    steps::Body,
    values::{Ms, With},
};
use crate::{
    cx::{StepBody, encode_output, guest},
    time::millis,
    wire,
    worker::{CreateStepBody, LimitSpec, Stuck, Worker},
};

const PING_EVERY: Duration = Duration::from_millis(500);
const STALLED_AFTER: Duration = Duration::from_secs(5);
const EXITS_WITHIN: Duration = Duration::from_secs(1);
const FROZEN_AFTER: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = WorkerSpec))]
#[serde(deny_unknown_fields)]
pub(super) struct Spec {
    /// The number by which the guest knows this worker.
    worker: u64,
    sdk: String,
    queue: String,
    workflows: Vec<WorkflowSpec>,
    /// The shapes of the outputs, by the names of the steps.
    #[cfg_attr(test, schema(value_type = BTreeMap<String, Value>))]
    steps: BTreeMap<String, Shape>,
    #[serde(default)]
    limits: BTreeMap<String, Limit>,
    name: Option<String>,
    build: Option<String>,
    slots: Option<usize>,
    #[cfg_attr(test, schema(value_type = Option<usize>))]
    capacity: Option<std::num::NonZeroUsize>,
    grace_ms: Option<Ms>,
    frozen_after_ms: Option<Ms>,
    if_stuck: Option<IfStuck>,
}

/// What the guest does if an attempt outlasts its lease.
#[derive(Clone, Copy, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum IfStuck {
    Exit,
    GoOn,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct WorkflowSpec {
    name: String,
    version: u32,
    #[cfg_attr(test, schema(value_type = Value))]
    input: Shape,
    entity: Option<EntitySpec>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct EntitySpec {
    handlers: Vec<String>,
    idle_timeout_ms: Option<Ms>,
    remember_ids_ms: Option<Ms>,
}

impl EntitySpec {
    fn registration(self) -> wire::EntityRegistration {
        let ms = |time: Option<Ms>| time.map_or(0, |time| millis(time.into()).max(1));
        wire::EntityRegistration {
            handlers: self.handlers,
            idle_timeout_ms: ms(self.idle_timeout_ms),
            remember_ids_ms: ms(self.remember_ids_ms),
        }
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct Limit {
    rate: Option<u32>,
    per_ms: Ms,
    burst: Option<u32>,
    concurrency: Option<u32>,
    #[serde(default)]
    whole_cluster: bool,
}

impl Limit {
    fn spec(&self) -> LimitSpec {
        let spec = match self.rate {
            Some(count) => LimitSpec::rate(count, self.per_ms.into()),
            None => LimitSpec::with_concurrency(1),
        };
        let spec = if self.whole_cluster {
            spec.whole_cluster()
        } else {
            spec
        };
        spec.with(self.burst, LimitSpec::burst)
            .with(self.concurrency, LimitSpec::concurrency)
    }
}

impl Host {
    /// Returns when the worker has shut down.
    pub(super) async fn serve(self: &Arc<Self>, spec: Spec) -> Answer {
        let frozen_after = spec.frozen_after_ms.map_or(FROZEN_AFTER, Duration::from);
        let notice = HostCall::Registered {
            worker: spec.worker,
        };
        let exits_if_stuck = matches!(spec.if_stuck, Some(IfStuck::Exit));
        let worker = self.worker(spec)?;
        let (registered, is_stalled) = (worker.registered(), worker.stalled_flag());
        let announce = async {
            registered.await;
            self.pipe.notify(&notice);
            std::future::pending().await
        };
        let served = tokio::select! {
            never = announce => never,
            served = worker.run_until(self.leaving.cancelled()) => served,
            // The heartbeats of this process would keep leases on work that does not continue.
            () = self.guest_frozen(frozen_after, &is_stalled) => std::process::exit(1),
        };
        if served.is_err() && exits_if_stuck {
            self.end_guest_if_stuck().await;
        }
        answer(served?)
    }

    /// The leases have ended, so a guest with an attempt is about to end itself. One whose interpreter is held by a call
    /// into C cannot.
    async fn end_guest_if_stuck(&self) {
        if self.attempts.is_empty() {
            return;
        }
        tokio::time::sleep(EXITS_WITHIN).await;
        if !self.attempts.is_empty() {
            let why = "holdfast: this worker is killed, because a step has outlasted its lease, and keeps it from exiting\n";
            holdfast_proto::stderr::write(why.as_bytes());
            holdfast_proto::stderr::flush();
            processes::end_guest(self.processes.guest);
        }
    }

    pub(super) fn worker(self: &Arc<Self>, spec: Spec) -> Result<Worker, CallError> {
        let number = spec.worker;
        let stuck = match spec.if_stuck {
            Some(IfStuck::Exit) => Stuck::Exit,
            // The worker of a test does not say it, because it never ends its program.
            Some(IfStuck::GoOn) | None => Stuck::GoOn,
        };
        let worker = Worker::new(self.client()?, &spec.queue)
            .of_guest(spec.sdk)
            .if_stuck(stuck)
            .with(spec.name.as_deref(), Worker::name)
            .with(spec.build.as_deref(), Worker::build)
            .with(spec.slots, Worker::slots)
            .with(spec.capacity.map(usize::from), Worker::capacity)
            .with_ms(spec.grace_ms, Worker::grace)
            .with_each(&spec.limits, |worker, (name, limit)| {
                worker.limit(name, limit.spec())
            })
            .with_each(&spec.steps, |worker, (name, output)| {
                worker.with_step(name, self.step(number, name), output.text())
            });
        Ok(worker.with_each(spec.workflows, |worker, workflow| {
            if let Some(entity) = workflow.entity {
                let call = guest::handlers(self, number, &workflow.name, workflow.version);
                return worker.with_entity(
                    &workflow.name,
                    workflow.version,
                    entity.registration(),
                    call,
                );
            }
            let call = guest::workflow(self, number, &workflow.name, workflow.version);
            let input = workflow.input.text();
            worker.with_workflow(&workflow.name, workflow.version, call, input)
        }))
    }

    fn step(self: &Arc<Self>, worker: u64, name: &str) -> CreateStepBody {
        let (host, name) = (Arc::clone(self), Arc::<str>::from(name));
        Arc::new(move |input: Bytes| {
            let host = Arc::clone(&host);
            StepBody::new(Arc::clone(&name), move |cx| {
                let (host, input) = (Arc::clone(&host), input.clone());
                let attempt = async move {
                    let (body, input) = (Body::Registered { worker }, str::from_utf8(&input)?);
                    encode_output(&host.execute(body, input, cx).await?)
                };
                attempt.boxed()
            })
        })
    }

    /// Returns when the guest has neither answered nor used a processor for this long. One that computes may be unable
    /// to answer. Pings are counted instead of time, because this process may have been frozen as well.
    ///
    /// Meanwhile, this sets `is_stalled` while the guest does not answer, or says that its event loop stands still.
    async fn guest_frozen(&self, after: Duration, is_stalled: &AtomicBool) {
        loop {
            let (pong, mut answered) = oneshot::channel();
            let (ping, on_answer) = (HostCall::Ping {}, move |answer| drop(pong.send(answer)));
            self.pipe
                .call_on(Channel::Watchdog, self.pipe.new_id(), &ping, on_answer);
            let (mut used, mut silent) = (None, Duration::ZERO);
            for waits in 1_u32.. {
                tokio::time::sleep(PING_EVERY).await;
                if let Ok(pong) = answered.try_recv() {
                    is_stalled.store(blocked_for(pong) >= STALLED_AFTER, Ordering::Relaxed);
                    break;
                }
                is_stalled.fetch_or(PING_EVERY * waits >= STALLED_AFTER, Ordering::Relaxed);
                let before = std::mem::replace(&mut used, processor_time_of_guest());
                let is_idle = used.is_some() && used == before;
                silent = if is_idle {
                    silent + PING_EVERY
                } else {
                    Duration::ZERO
                };
                if silent >= after {
                    return;
                }
            }
        }
    }
}

/// How long the event loop of the steps has stood still. A guest may answer without saying it.
fn blocked_for(pong: Answer) -> Duration {
    let pong = pong
        .ok()
        .and_then(|pong| serde_json::from_str::<Pong>(pong.get()).ok());
    Duration::from_millis(pong.map_or(0, |pong| pong.blocked_ms))
}

/// Only a change of this value has a meaning. macOS has no `/proc`, but its `ps` prints hundredths of a second.
#[cfg(not(target_os = "linux"))]
fn processor_time_of_guest() -> Option<Vec<u8>> {
    let mut ps = std::process::Command::new("/bin/ps");
    let printed = ps.args(["-o", "time=", "-p", &parent_id().to_string()]);
    let printed = printed.output().ok()?;
    printed.status.success().then_some(printed.stdout)
}

/// In clock ticks. None: the system does not tell it.
#[cfg(target_os = "linux")]
fn processor_time_of_guest() -> Option<u64> {
    let stat = std::fs::read(format!("/proc/{}/stat", parent_id())).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    let (_, after_name) = stat.rsplit_once(") ")?;
    let user_and_system = after_name.split(' ').skip(11).take(2);
    user_and_system.map(|ticks| ticks.parse::<u64>().ok()).sum()
}
