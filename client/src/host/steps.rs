//! Lets the guest execute the attempts of steps, and answers what they ask.

use std::{
    collections::HashMap,
    panic::resume_unwind,
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{
    Host,
    error::{Answer, CallError, Kind, answer},
    messages::HostCall,
    usage::Role,
    values::{Payload, Raw},
};
use crate::{
    error::{StepError, StepResult},
    step_cx::StepCx,
    time::millis,
};

/// How often the guest learns how long an attempt may continue.
const RENEW_EVERY: Duration = Duration::from_millis(200);
/// The longest time that the guest is promised. It has to notice soon if this process is frozen.
const LEASE_MAX: Duration = Duration::from_secs(60);

/// The time that a guest has to end itself before the lease of an overdue attempt ends, if that is not kept.
const TIME_TO_EXIT: Duration = Duration::from_secs(1);
/// Nodes keep no more of a traceback.
const TRACEBACK_BYTES_MAX: usize = 4 * 1024;

/// The attempts that the guest is executing, by the ids of their calls.
#[derive(Default)]
pub(super) struct Attempts(Mutex<HashMap<u64, Executing>>);

struct Executing {
    cx: StepCx,
    renewed_at: Instant,
}

/// Where the guest finds the code of a step.
#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
pub(crate) enum Body {
    Registered { worker: u64 },
    Closure { function: u64, op: u64 },
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum ToGuest<'a> {
    Step {
        #[serde(flatten)]
        body: Body,
        name: &'a str,
        input: &'a str,
        run: &'a str,
        #[cfg_attr(test, schema(required))]
        item: Option<u32>,
        number: u32,
        key: &'a str,
        /// A string with the number, which may have more digits than a language reads.
        fence: String,
        lease_end_ms: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        #[cfg_attr(test, schema(nullable = false))]
        role: Option<Role>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        lacks: Vec<&'static str>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        undoes_step: bool,
    },
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = AttemptCall))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Call {
    Heartbeat {
        progress: Payload,
    },
    Save {
        value: Payload,
    },
    Emit {
        stream: String,
        pieces: Vec<Payload>,
    },
    Progress {},
    Saved {},
    SavedByStep {},
    OutputOfStep {},
    Traceparent {},
}

/// An attempt that the guest has not answered. If a test cluster kills its worker, this asks the guest to stop.
struct OpenAttempt<'a> {
    host: &'a Host,
    id: u64,
    is_answered: bool,
}

impl OpenAttempt<'_> {
    fn stop(&self) {
        let stop = HostCall::Stop { attempt: self.id };
        self.host.pipe.notify_both(&stop);
    }
}

impl Drop for OpenAttempt<'_> {
    fn drop(&mut self) {
        self.host.attempts.0.lock().remove(&self.id);
        self.host.processes.forget(self.id);
        if !self.is_answered {
            self.stop();
        }
    }
}

impl Host {
    /// Executes an attempt. It lasts until the guest answers, also after it was asked to stop.
    pub(crate) async fn execute(&self, body: Body, input: &str, cx: StepCx) -> StepResult<Raw> {
        cx.0.is_in_guest.store(true, Ordering::Relaxed);
        let id = self.pipe.new_id();
        let executing = Executing {
            cx: cx.clone(),
            renewed_at: Instant::now(),
        };
        self.attempts.0.lock().insert(id, executing);
        let mut open = OpenAttempt {
            host: self,
            id,
            is_answered: false,
        };
        let call = ToGuest::Step {
            body,
            name: &cx.0.step,
            input,
            run: cx.run_id(),
            item: cx.0.item,
            number: cx.attempt(),
            key: &cx.0.key,
            fence: cx.fence().to_string(),
            lease_end_ms: lease_end_ms(&cx),
            role: cx.0.usage.role(),
            lacks: cx.0.usage.lacks(),
            undoes_step: cx.0.usage.undoes_step,
        };
        let (answer, answered) = oneshot::channel();
        let on_answer = move |outcome| drop(answer.send(outcome));
        self.pipe.call(id, &call, on_answer);
        let stop = async {
            cx.cancelled().await;
            self.processes.look_before_stop(id).await;
            open.stop();
        };
        let shutdown = self.announce_shutdown(id, &cx);
        let answer = tokio::select! {
            biased;
            answer = answered => answer.expect("the pipe keeps a call until it is answered"),
            _ = async { tokio::join!(shutdown, stop, std::future::pending::<()>()) } => unreachable!(),
        };
        open.is_answered = true;
        self.read_outcome(answer, &cx)
    }

    fn read_outcome(&self, answer: Answer, cx: &StepCx) -> StepResult<Raw> {
        let mut error = match answer.map(|output| serde_json::from_str(output.get())) {
            Ok(Ok(Payload(output))) => return Ok(output),
            Ok(Err(cause)) => CallError::new(Kind::Unrecorded, cause),
            Err(error) => error,
        };
        let mut traceback = std::mem::take(&mut error.traceback);
        traceback.truncate(traceback.floor_char_boundary(TRACEBACK_BYTES_MAX));
        cx.0.traceback.get_or_init(|| traceback);
        Err(match error.kind {
            Kind::Crashed => resume_unwind(Box::new(error.message)),
            Kind::Unknown => {
                let why = format!(
                    "the guest has sent an unknown kind of error: {}",
                    error.message
                );
                resume_unwind(Box::new(why))
            }
            Kind::Unreadable => {
                let cause = cx.hide_cause("its input cannot be read", error.message);
                StepError::terminal("INPUT_TYPE", cause)
            }
            _ => error.into_step_error(),
        })
    }

    async fn announce_shutdown(&self, attempt: u64, cx: &StepCx) {
        cx.wait_for_shutdown().await;
        self.pipe.notify_both(&HostCall::ShuttingDown { attempt });
    }

    /// Sends the new ends of the leases that are due. It does not need the loop.
    pub(super) fn renew_leases(&self) {
        let now = Instant::now();
        for (attempt, executing) in &mut *self.attempts.0.lock() {
            if executing.renewed_at + RENEW_EVERY <= now {
                executing.renewed_at = now;
                self.pipe.notify_watchdog(&HostCall::Renew {
                    attempt: *attempt,
                    lease_end_ms: lease_end_ms(&executing.cx),
                });
            }
        }
        self.pipe.flush();
    }
}

/// The clock that all processes of this machine share.
pub(super) fn shared_clock() -> Duration {
    let clock = Duration::try_from(clock_gettime(ClockId::Monotonic));
    clock.expect("this clock is never negative")
}

/// When the attempt has to be over, by the shared clock. A duration would be wrong after the frame has waited for a
/// guest that was frozen.
fn lease_end_ms(cx: &StepCx) -> u64 {
    let clock = shared_clock();
    let now = Instant::now();
    let left = |ends: Instant| ends.saturating_duration_since(now + TIME_TO_EXIT);
    let by_timeout = cx.0.lease_ends_at.map_or(LEASE_MAX, left);
    millis(clock + cx.0.lease.remaining(now).min(by_timeout).min(LEASE_MAX))
}

/// The step of a guest has not waited for this call, and may end without learning of its failure. So the attempt fails.
async fn emit(cx: &StepCx, stream: &str, pieces: &[Payload]) -> StepResult<()> {
    for piece in pieces {
        let emitted = cx.emit_json(stream, piece.text().as_bytes()).await;
        emitted.inspect_err(|error| cx.emitter().fail(error.clone()))?;
    }
    Ok(())
}

impl Attempts {
    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub(super) fn cx_of(&self, attempt: u64) -> Option<StepCx> {
        Some(self.0.lock().get(&attempt)?.cx.clone())
    }

    pub(super) fn note_read_key(&self, attempt: u64) {
        if let Some(cx) = self.cx_of(attempt) {
            cx.0.has_read_key.store(true, Ordering::Relaxed);
        }
    }

    pub(super) async fn perform(&self, attempt: u64, call: Call) -> Answer {
        let cx = self.cx_of(attempt).ok_or(StepError::Stopped)?;
        match call {
            Call::Heartbeat { progress } => answer(cx.heartbeat(progress.0).await?),
            Call::Save { value } => answer(cx.save(&value.0).await?),
            Call::Emit { stream, pieces } => answer(emit(&cx, &stream, &pieces).await?),
            Call::Progress {} => answer(cx.progress().map(Payload)),
            Call::Saved {} => answer(cx.saved()?.map(Payload)),
            Call::SavedByStep {} => answer(cx.saved_by_step()?.map(Payload)),
            Call::OutputOfStep {} => answer(cx.output_of_step()?.map(Payload)),
            Call::Traceparent {} => answer(cx.traceparent()),
        }
    }
}
