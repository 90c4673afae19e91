//! `Run`: a handle for a run, with which it is changed and inspected.
//!
//! Waiting for the end of the run is in `result`. Requests, streams and watches have files of their own, too.

use std::marker::PhantomData;

use bytes::Bytes;
use holdfast_proto::v1::{self, settle_step_request::Outcome};
use serde::Serialize;

use super::{
    payload::{check_large_text, encode_large, refused},
    runs_service,
    settle::Settle,
    signal::Outgoing,
};
use crate::{
    call::{Caller, new_request_id},
    codec::explain,
    debug::show_fields,
    digest::Encoded,
    error::ClientError,
    marks,
    names::{Data, Signal, View},
    status::Status,
};

/// A handle for a run. [`Client::start`](crate::Client::start) and [`Client::run`](crate::Client::run) return one.
/// Cloning it is cheap.
///
/// ```no_run
/// # use holdfast::{Client, ClientError, Workflow};
/// # const ORDER: Workflow<String, String> = Workflow::new("order");
/// # async fn demo(client: Client) -> Result<(), ClientError> {
/// let run = client.run(ORDER, "order-1001");
/// println!("{}", run.explain().await?); // "waiting for approval …"
/// run.cancel("the customer called").await?;
/// # Ok(()) }
/// ```
pub struct Run<O> {
    pub(super) caller: Caller,
    pub(super) id: String,
    /// Where this handle has started the run. Its result is read from a state that is at least as new.
    pub(super) started: Option<v1::Position>,
    /// The id of all changes that are made with this handle. None: each change has an id of its own.
    pub(super) request_id: Option<String>,
    output: PhantomData<fn() -> O>,
}

show_fields!(Run<O>, |run| id: run.id);

// A derived `Clone` would require that the output is `Clone` as well.
impl<O> Clone for Run<O> {
    fn clone(&self) -> Self {
        Self {
            caller: self.caller.clone(),
            id: self.id.clone(),
            started: self.started,
            request_id: self.request_id.clone(),
            output: PhantomData,
        }
    }
}

/// Where a restarted run begins, for [`Run::preview_restart`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestartFrom<'a> {
    /// As [`Run::restart`].
    Beginning,
    /// As [`Run::restart_from`].
    Step(&'a str),
    /// As [`Run::restart_from_failure`].
    Failure,
    /// As [`Run::restart_earlier`].
    Earlier,
}

/// What a person says about the call for which a second try is paused. See [`Run::resume_with`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// It is the effect of the leftover with this number, and gets its idempotency key or its result.
    SameAs(u32),
    /// It is another effect, and gets a new key.
    New,
}

macro_rules! change {
    ($($(#[$doc:meta])* $name:ident($call:ident);)*) => { $(
        $(#[$doc])*
        ///
        /// # Errors
        /// Returns `Refused` with the code HF2002 if the status of the run does not allow this, `NotFound` if there is
        /// no such run, and `Unavailable` if no node answers: repeat the call then.
        pub async fn $name(&self, reason: &str) -> Result<Status, ClientError> {
            use runs_service::{Reply, calls, runs};
            calls! { $call(ChangeRequest) -> ChangeReply; }
            let request = v1::ChangeRequest {
                run_id: self.id.clone(),
                reason: reason.to_owned(),
                request_id: self.request_id(),
                ..Default::default()
            };
            let reply = $call(&self.caller, request).await?;
            Ok(Status::of(reply.status()))
        }
    )* };
}

impl<O> Run<O> {
    pub(super) fn new(caller: Caller, id: String, started: Option<v1::Position>) -> Self {
        Self {
            caller,
            id: holdfast_proto::names::normalize(&id).into_owned(),
            started,
            request_id: None,
            output: PhantomData,
        }
    }

    /// The id of the run.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Sets an id for the next change. A change that is repeated under the same id takes effect once. By default each
    /// call has an id of its own.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run};
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// run.under("complaint-4711").cancel("the customer called").await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn under(mut self, request: impl Into<String>) -> Self {
        self.request_id = Some(request.into());
        self
    }

    /// The same run with another type for its output.
    #[cfg(feature = "host")]
    pub(crate) fn with_output<T>(&self) -> Run<T> {
        Run::new(self.caller.clone(), self.id.clone(), self.started)
    }

    pub(super) fn request_id(&self) -> String {
        self.request_id.clone().unwrap_or_else(new_request_id)
    }

    change! {
        /// Cancels the run: it starts nothing new, and its completed steps are undone.
        cancel(cancel);
        /// Ends the run at once, without undoing anything. The reason is required.
        terminate(terminate);
        /// Pauses the run. Steps that are running finish.
        pause(pause);
        /// Resumes a run that is paused or quarantined, and stores the reason.
        resume_because(resume);
        /// Deletes a finished run and its children, with their IDs. A start with such an ID is refused until the ID would
        /// have expired. Returns the status with which the run had ended. The audit log keeps the reason.
        delete(delete);
    }

    /// Resumes a run that is paused or quarantined.
    ///
    /// # Errors
    /// Returns the errors of [`Run::pause`].
    pub async fn resume(&self) -> Result<Status, ClientError> {
        self.resume_because("").await
    }

    /// Resumes a second try that is paused, because a call has the name of a leftover but another input.
    /// [`describe`](Self::describe) has both inputs, in `unmatched` and `leftovers`.
    ///
    /// ```no_run
    /// # use holdfast::{Choice, ClientError, Run};
    /// # async fn demo(account: Run<()>) -> Result<(), ClientError> {
    /// account.resume_with(Choice::SameAs(1), "only the timestamp differs").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Refused` if the run is not paused for such a call, or if the call cannot repeat this leftover.
    pub async fn resume_with(&self, choice: Choice, reason: &str) -> Result<Status, ClientError> {
        use runs_service::{Reply, calls, runs};
        calls! { resume(ChangeRequest) -> ChangeReply; }
        let request = v1::ChangeRequest {
            run_id: self.id.clone(),
            reason: reason.to_owned(),
            request_id: self.request_id(),
            same_as: match choice {
                Choice::SameAs(leftover) => leftover,
                Choice::New => 0,
            },
            as_new: choice == Choice::New,
        };
        let reply = resume(&self.caller, request).await?;
        Ok(Status::of(reply.status()))
    }

    /// Retries a step now instead of at its next scheduled attempt. Without a name, all steps that wait for a retry are
    /// retried.
    ///
    /// # Errors
    /// Returns `Refused` with the code HF2002 if no step waits for a retry, or with HF3002 if the name is empty,
    /// `NotFound` if there is no such run, and `Unavailable` if no node answers: repeat the call then.
    pub async fn retry(&self, step: Option<&str>) -> Result<Status, ClientError> {
        if step == Some("") {
            let message = "step: a name must not be empty; `None` retries all steps";
            return Err(refused("HF3002", message.to_owned()));
        }
        let request = v1::RetryRequest {
            run_id: self.id.clone(),
            step: step.unwrap_or_default().to_owned(),
            request_id: self.request_id(),
        };
        let reply = runs_service::retry(&self.caller, request).await?;
        Ok(Status::of(reply.status()))
    }

    /// Starts a new generation of the run after it has ended, from the beginning. It has the same input and timeout,
    /// and the current version of the workflow.
    ///
    /// Returns a handle that waits for the result of the new generation.
    ///
    /// ```no_run
    /// # use holdfast::{Run, RunError};
    /// # async fn demo(run: Run<String>) -> Result<(), RunError> {
    /// let (run, _) = run.restart().await?;
    /// println!("{}", run.result().await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Refused` with the code HF2002 if the run has not ended, or if its input is deleted, `NotFound` if there
    /// is no such run, and `Unavailable` if no node answers: repeat the call then.
    pub async fn restart(&self) -> Result<(Self, v1::StartReply), ClientError> {
        self.restart_at(RestartFrom::Beginning).await
    }

    /// Starts a new generation of the run after it has ended. It keeps the results before a step, and continues there
    /// with the current version of the workflow. The step is named by its name, or by its journal entry, such as `#3`.
    ///
    /// Returns a handle that waits for the result of the new generation.
    ///
    /// ```no_run
    /// # use holdfast::{Run, RunError};
    /// # async fn demo(run: Run<String>) -> Result<(), RunError> {
    /// let (run, _) = run.restart_from("ship").await?;
    /// println!("{}", run.result().await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Refused` with the code HF2002 if the run has not ended, or if a step before this one has no result or
    /// is undone already, `NotFound` if there is no such run, and `Unavailable` if no node answers: repeat the call
    /// then.
    pub async fn restart_from(&self, step: &str) -> Result<(Self, v1::StartReply), ClientError> {
        self.restart_at(RestartFrom::Step(step)).await
    }

    /// Starts a new generation of the run after it has ended. It repeats only what has failed or was undone, and what the
    /// workflow function requested after it had seen one of these results. It keeps all other results.
    ///
    /// A step without a clear answer keeps its idempotency key. One that was refused for good gets a new one.
    ///
    /// # Errors
    /// Returns `Refused` with the code HF2002 if the run has not ended, if nothing of it has failed, or if its results
    /// cannot be kept, `NotFound` if there is no such run, and `Unavailable` if no node answers: repeat the call then.
    pub async fn restart_from_failure(&self) -> Result<(Self, v1::StartReply), ClientError> {
        self.restart_at(RestartFrom::Failure).await
    }

    /// Goes back to the folded state that a new start has left behind: restarts the earlier generation from its failure.
    /// What the run has done since is neither kept nor undone.
    ///
    /// # Errors
    /// Returns `Refused` with the code HF2002 if the run has not ended or no state was left behind, `NotFound` if there is
    /// no such run, and `Unavailable` if no node answers: repeat the call then.
    pub async fn restart_earlier(&self) -> Result<(Self, v1::StartReply), ClientError> {
        self.restart_at(RestartFrom::Earlier).await
    }

    /// Says which effects would happen again if the run was restarted, and changes nothing.
    ///
    /// # Errors
    /// Returns the errors of the restart.
    pub async fn preview_restart(
        &self,
        from: RestartFrom<'_>,
    ) -> Result<v1::RestartPreview, ClientError> {
        let request = self.restart_request(from);
        runs_service::preview_restart(&self.caller, request).await
    }

    fn restart_request(&self, from: RestartFrom<'_>) -> v1::RestartRequest {
        v1::RestartRequest {
            run_id: self.id.clone(),
            from: match from {
                RestartFrom::Step(step) => Some(step.to_owned()),
                RestartFrom::Beginning | RestartFrom::Failure | RestartFrom::Earlier => None,
            },
            request_id: self.request_id(),
            from_failure: matches!(from, RestartFrom::Failure | RestartFrom::Earlier),
            earlier: from == RestartFrom::Earlier,
        }
    }

    pub(crate) async fn restart_at(
        &self,
        from: RestartFrom<'_>,
    ) -> Result<(Self, v1::StartReply), ClientError> {
        let request = self.restart_request(from);
        let reply = runs_service::restart(&self.caller, request).await?;
        let run = Self::new(self.caller.clone(), self.id.clone(), reply.position);
        Ok((run, reply))
    }

    /// Completes a step by hand, with this output. A run that was paused because of the step continues.
    ///
    /// Use this if only a person can find out whether the step took effect, or if its work was done by hand. The step
    /// is named as in `holdfast run show`: by its name, or by its journal entry, such as `#3`. An undo is completed in
    /// the same way, by its name and with the output `&()`.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run};
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// let done = run.complete_step("bank-transfer", &"transfer 4711");
    /// done.by("ada").reason("the bank statement shows it").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Refused` with the code HF2002 if the step has ended, or if a worker executes it at the moment,
    /// `NotFound` if there is no such run, and `Unavailable` if no node answers: repeat the call then.
    pub fn complete_step<T: Serialize>(&self, step: &str, output: &T) -> Settle {
        let output = encode_large("the output", output).map(Encoded::into_sorted_json);
        self.settle(step, output.map(Outcome::Output))
    }

    /// Completes a step by hand, with JSON text as its output. Use this in tools. See
    /// [`complete_step`](Run::complete_step).
    ///
    /// With an empty text, a journal entry such as `#3` also names the undo of a step that has ended.
    pub fn complete_step_text(&self, step: &str, output: &str) -> Settle {
        let output = if output.is_empty() {
            Ok(Bytes::new())
        } else {
            check_large_text("the output", output)
        };
        self.settle(step, output.map(Outcome::Output))
    }

    /// Fails a step by hand. The workflow function gets [`StepFailed`](crate::StepFailed) with this code.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run};
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// let failed = run.fail_step("bank-transfer", "ACCOUNT_CLOSED", "the bank has returned the money");
    /// failed.by("ada").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns the errors of [`complete_step`](Run::complete_step), and `Refused` for an undo, which cannot fail for
    /// good.
    pub fn fail_step(&self, step: &str, code: &str, message: &str) -> Settle {
        let failure = v1::Failure {
            code: code.to_owned(),
            message: message.to_owned(),
        };
        self.settle(step, Ok(Outcome::Failure(failure)))
    }

    fn settle(&self, step: &str, outcome: Result<Outcome, ClientError>) -> Settle {
        let request = v1::SettleStepRequest {
            run_id: self.id.clone(),
            step: step.to_owned(),
            request_id: self.request_id(),
            ..Default::default()
        };
        Settle::new(&self.caller, request, outcome)
    }

    /// Sends the run a signal. The signal is stored durably, and buffered until the workflow function waits for it.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run, Signal};
    /// # const APPROVED: Signal<bool> = Signal::new("approved");
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// run.signal(APPROVED, true).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run. If the signal may come before the run, use
    /// [`Start::with_signal`](crate::Start::with_signal). Returns `Refused` with the code HF2002 if the run has ended,
    /// and with HF2003 if too many signals are buffered. Returns `Unavailable` if no node answers: repeat the call with
    /// the same signal id then.
    pub fn signal<T: Data>(&self, signal: Signal<T>, value: T) -> Outgoing {
        let payload = encode_large("the signal", &value).map(Encoded::into_sorted_json);
        self.outgoing(signal.name(), payload)
    }

    /// Sends a signal by its name, with a JSON value as payload. Use this in tools that do not know the type.
    pub fn signal_json(&self, signal: &str, value: &serde_json::Value) -> Outgoing {
        let payload = encode_large("the signal", value).map(Encoded::into_sorted_json);
        self.outgoing(signal, payload)
    }

    /// Sends a signal by its name, with JSON text as payload. The workflow function reads exactly this text, so numbers
    /// keep all of their digits.
    pub fn signal_text(&self, signal: &str, value: &str) -> Outgoing {
        self.outgoing(signal, check_large_text("the signal", value))
    }

    fn outgoing(&self, signal: &str, payload: Result<Bytes, ClientError>) -> Outgoing {
        let request = v1::SignalRequest {
            run_id: self.id.clone(),
            name: signal.to_owned(),
            signal_id: self.request_id(),
            payload: Bytes::new(),
        };
        Outgoing::new(&self.caller, request, payload, self.request_id.is_none())
    }

    /// Reads the value that the run has published last with [`Cx::publish`](crate::Cx::publish). `None` if it has
    /// published none.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run, View};
    /// # const STAGE: View<String> = View::new("stage");
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// let stage = run.view(STAGE).await?.unwrap_or_default();
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run, `Refused` if the value is of another type, and `Unavailable` if no
    /// node answers.
    pub async fn view<T: Data>(&self, view: View<T>) -> Result<Option<T>, ClientError> {
        let json = self.view_bytes(view.name()).await?;
        json.map(|json| read_view(view.name(), &json)).transpose()
    }

    /// Reads a published value by its name, as JSON. Use this in tools that do not know the type.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run, and `Unavailable` if no node answers.
    pub async fn view_bytes(&self, name: &str) -> Result<Option<Bytes>, ClientError> {
        let request = v1::GetViewRequest {
            run_id: self.id.clone(),
            name: name.to_owned(),
            ..Default::default()
        };
        let mut reply = runs_service::get_view(&self.caller, request).await?;
        self.caller.payloads().decode(&mut reply.value);
        Ok(reply.found.then_some(reply.value))
    }

    /// Returns the status of the run.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run, and `Unavailable` if no node answers.
    pub async fn status(&self) -> Result<Status, ClientError> {
        let run = self.describe_without_large().await?;
        Ok(Status::of(run.summary.unwrap_or_default().status()))
    }

    /// Returns everything that the cluster knows about the run, except its input and its journal.
    ///
    /// # Errors
    /// Returns the errors of [`status`](Run::status).
    pub async fn describe(&self) -> Result<v1::RunDescription, ClientError> {
        self.get(v1::GetRequest::default()).await
    }

    /// Returns the same as [`describe`](Run::describe), but leaves out an output of more than 256 KiB. The field
    /// `output_bytes` still has its size. Use this in tools that follow a run or show its state.
    ///
    /// # Errors
    /// Returns the errors of [`status`](Run::status).
    pub async fn describe_without_large(&self) -> Result<v1::RunDescription, ClientError> {
        self.get(v1::GetRequest {
            without_large: true,
            ..Default::default()
        })
        .await
    }

    /// Returns the same as [`describe`](Run::describe), and the input.
    ///
    /// # Errors
    /// Returns the errors of [`status`](Run::status).
    pub async fn describe_with_input(&self) -> Result<v1::RunDescription, ClientError> {
        self.get(v1::GetRequest {
            input: true,
            ..Default::default()
        })
        .await
    }

    async fn get(&self, options: v1::GetRequest) -> Result<v1::RunDescription, ClientError> {
        let request = v1::GetRequest {
            run_id: self.id.clone(),
            ..options
        };
        let reply = runs_service::get(&self.caller, request).await?;
        let mut run = reply.run.unwrap_or_default();
        self.caller.payloads().decode_run(&mut run);
        Ok(run)
    }

    /// Explains in one sentence what the run is doing, or why it does not continue.
    ///
    /// # Errors
    /// Returns the errors of [`status`](Run::status).
    pub async fn explain(&self) -> Result<String, ClientError> {
        Ok(self.explain_with_evidence().await?.0)
    }

    /// Explains the state of the run in one sentence, followed by lines of evidence.
    ///
    /// # Errors
    /// Returns the errors of [`status`](Run::status).
    pub async fn explain_with_evidence(&self) -> Result<(String, Vec<String>), ClientError> {
        let request = v1::ExplainRequest {
            run_id: self.id.clone(),
        };
        let reply = runs_service::explain(&self.caller, request).await?;
        Ok((reply.sentence, reply.evidence))
    }

    /// Returns the journal of the run, optionally with inputs and outputs.
    ///
    /// # Errors
    /// Returns the errors of [`status`](Run::status).
    pub async fn journal(&self, payloads: bool) -> Result<Vec<v1::JournalRow>, ClientError> {
        self.journal_from(0, payloads).await
    }

    /// Returns the journal of the run from this row on. Use this in tools that follow a run.
    ///
    /// # Errors
    /// Returns the errors of [`status`](Run::status).
    pub async fn journal_from(
        &self,
        from_seq: u32,
        payloads: bool,
    ) -> Result<Vec<v1::JournalRow>, ClientError> {
        self.history(None).journal_from(from_seq, payloads).await
    }
}

pub(super) fn read_view<T: Data>(name: &str, json: &[u8]) -> Result<T, ClientError> {
    marks::read(json).map_err(|cause| {
        let message = format!("view {name} is of another type: {}", explain(json, &cause));
        refused("HF3002", message)
    })
}
