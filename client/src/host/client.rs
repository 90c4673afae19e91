//! The calls of a guest's client: they start, read and change runs, and answer waits.
//!
//! Answers have the JSON form of the HTTP API.

use std::{collections::BTreeMap, time::Duration};

use futures::StreamExt;
use holdfast_proto::resources::{
    dead_letters::DeadLetter, journal::JournalRow, requests::RequestStatus,
    restarts::RestartPreview, runs as resource, streams::StreamInfo,
};
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};

use super::{
    error::{Answer, CallError, answer, answer_list},
    requests::{self, NewRequest},
    schedules,
    values::{Ms, Payload, With},
};
use crate::{
    Attribute, Batch, Choice, Client, ClientError, Each, Ended, Resolve, RestartFrom, Run, Runs,
    Schedule, Settle, Start, StartOverlap, Status, Waits, codec, wire as v1,
};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ClientCall))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Call {
    Start(NewRun),
    Execute(NewRun),
    Request(NewRequest),
    Run {
        id: String,
        /// The id of the request, under which it may be repeated.
        #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
        request: Option<String>,
        call: RunCall,
    },
    Runs(Filter),
    Batch {
        id: String,
        call: RunCall,
        filter: Filter,
        /// Only says which runs the call would change.
        #[serde(default)]
        is_preview: bool,
    },
    Waits {
        run: Option<String>,
    },
    Answer {
        token: String,
        by: Option<String>,
        answer: WaitAnswer,
    },
    Schedule {
        name: String,
        request: Option<String>,
        call: schedules::Call,
    },
    Schedules {},
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct NewRun {
    workflow: String,
    id: String,
    input: Payload,
    at_ms: Option<Ms>,
    timeout_ms: Option<Ms>,
    #[serde(default)]
    attributes: BTreeMap<String, Attribute>,
    serial_key: Option<String>,
    priority: Option<i32>,
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    tenant: Option<String>,
    overlap: Option<Overlap>,
    traceparent: Option<String>,
    if_ended: Ended,
    request: Option<String>,
    signal: Option<Signal>,
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    signal_id: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = StartOverlap))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Overlap {
    Wait,
    Skip,
    Latest,
    Cancel,
    Debounce { quiet_ms: Ms, max_wait_ms: Ms },
    Collect { max_items: u32, max_wait_ms: Ms },
}

impl From<Overlap> for StartOverlap {
    fn from(overlap: Overlap) -> Self {
        match overlap {
            Overlap::Wait => Self::Wait,
            Overlap::Skip => Self::Skip,
            Overlap::Latest => Self::Latest,
            Overlap::Cancel => Self::Cancel,
            Overlap::Debounce {
                quiet_ms,
                max_wait_ms,
            } => Self::Debounce {
                quiet: quiet_ms.into(),
                max_wait: max_wait_ms.into(),
            },
            Overlap::Collect {
                max_items,
                max_wait_ms,
            } => Self::Collect {
                max_items,
                max_wait: max_wait_ms.into(),
            },
        }
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Signal {
    name: String,
    value: Payload,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = GivenFailure))]
#[serde(deny_unknown_fields)]
pub(super) struct Failure {
    code: String,
    message: String,
}

/// Where a run begins again. Without a step and without `from_failure`, that is its start.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Restart {
    step: Option<String>,
    from_failure: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum ResumeChoice {
    SameAs { leftover: u32 },
    New {},
}

impl From<ResumeChoice> for Choice {
    fn from(choice: ResumeChoice) -> Self {
        match choice {
            ResumeChoice::SameAs { leftover } => Self::SameAs(leftover),
            ResumeChoice::New {} => Self::New,
        }
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum RunCall {
    Result {
        timeout_ms: Option<Ms>,
    },
    ResultUnlessHeld {},
    Signal(Signal),
    View {
        name: String,
    },
    Watch {
        name: String,
        after: Option<String>,
    },
    Reply {
        #[serde(deserialize_with = "holdfast_proto::json::id")]
        id: String,
        timeout_ms: Option<Ms>,
    },
    RequestStatus {
        #[serde(deserialize_with = "holdfast_proto::json::id")]
        id: String,
    },
    Withdraw {
        #[serde(deserialize_with = "holdfast_proto::json::id")]
        id: String,
    },
    Read {
        stream: String,
        after: Option<String>,
        wait: Option<bool>,
    },
    State {
        entity: Option<String>,
    },
    DeadLetters {},
    RetryDeadLetters {
        ids: Vec<String>,
    },
    DiscardDeadLetters {
        ids: Vec<String>,
    },
    Streams {},
    StreamToken {
        stream: String,
        valid_for_ms: Option<Ms>,
    },
    Describe {
        generation: Option<u32>,
    },
    Journal {
        generation: Option<u32>,
    },
    FailedAttempts {
        generation: Option<u32>,
    },
    Explain {},
    ExplainWithEvidence {},
    Cancel {
        reason: String,
    },
    Terminate {
        reason: String,
    },
    Pause {
        reason: String,
    },
    Resume {
        reason: String,
    },
    ResumeWith {
        choice: ResumeChoice,
        reason: String,
    },
    Delete {
        reason: String,
    },
    Retry {
        step: Option<String>,
    },
    Restart(Restart),
    PreviewRestart(Restart),
    CompleteStep {
        step: String,
        output: Payload,
        by: String,
        reason: String,
    },
    FailStep {
        step: String,
        failure: Failure,
        by: String,
        reason: String,
    },
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Filter {
    limit: usize,
    status: Option<Vec<resource::Status>>,
    workflow: Option<String>,
    version: Option<u32>,
    parent: Option<String>,
    #[serde(default)]
    attributes: BTreeMap<String, Attribute>,
    #[serde(default)]
    retrying: bool,
    #[serde(default)]
    losses: bool,
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    tenant: Option<String>,
    step: Option<String>,
    code: Option<String>,
    cause: Option<String>,
    text: Option<String>,
    started_after: Option<Ms>,
    started_before: Option<Ms>,
    ended_after: Option<Ms>,
    ended_before: Option<Ms>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum WaitAnswer {
    Value { value: Payload },
    Approve {},
    Reject { reason: String },
    Fail(Failure),
    Heartbeat {},
}

impl Call {
    pub(super) async fn perform(self, client: &Client) -> Answer {
        match self {
            Self::Start(run) => answer(run.start(client).await?.id()),
            Self::Execute(run) => {
                let start = run.start(client).with_output::<Box<RawValue>>();
                answer(Payload(Box::pin(start.result()).await?))
            }
            Self::Request(request) => Box::pin(request.send(client)).await,
            Self::Run { id, request, call } => {
                let run = client.run_json(&id).with(request, Run::under);
                Box::pin(call.perform(&run)).await
            }
            Self::Runs(filter) => {
                let (mut runs, mut found) = (filter.runs(client), Vec::new());
                while found.len() < filter.limit
                    && let Some(page) = runs.raw_page().await?
                {
                    found.extend(page);
                }
                found.truncate(filter.limit);
                answer_list::<_, resource::RunSummary>(found)
            }
            Self::Batch {
                id,
                call,
                filter,
                is_preview,
            } => {
                let is_restart_preview = matches!(call, RunCall::PreviewRestart(_));
                let batch = call.into_batch(client, id)?;
                let runs = batch.find(filter.runs(client), filter.limit).await?;
                if is_restart_preview {
                    preview_restarts(&batch, runs).await
                } else if is_preview {
                    answer(runs)
                } else {
                    change_all(&batch, runs).await
                }
            }
            Self::Waits { run } => {
                let mut waits = client.waits().with(run.as_deref(), Waits::run);
                let mut found = Vec::new();
                while let Some(page) = waits.raw_page().await? {
                    found.extend(page);
                }
                answer_list::<_, resource::Wait>(found)
            }
            Self::Answer { token, by, answer } => answer.send(client, &token, by).await,
            Self::Schedule {
                name,
                request,
                call,
            } => {
                let schedule = client.schedule(name).with(request, Schedule::under);
                Box::pin(call.perform(client, schedule)).await
            }
            Self::Schedules {} => schedules::list(client).await,
        }
    }
}

/// Answers with the id of each run, and why it was not changed.
async fn change_all(batch: &Batch, runs: Vec<String>) -> Answer {
    let errors = batch
        .change(runs)
        .map(|(run, changed)| (run, changed.err().as_ref().map(ClientError::to_string)));
    answer(errors.collect::<BTreeMap<_, _>>().await)
}

/// Answers with the id of each run, and its preview or why it cannot be restarted.
async fn preview_restarts(batch: &Batch, runs: Vec<String>) -> Answer {
    let previews = batch
        .preview_restarts(runs)
        .map(|(run, preview)| match preview {
            Ok(preview) => (run, json!(RestartPreview::from(preview))),
            Err(error) => (run, json!(error.to_string())),
        });
    answer(previews.collect::<BTreeMap<_, _>>().await)
}

impl NewRun {
    pub(super) fn start(self, client: &Client) -> Start<Value> {
        let start = client.start_text(&self.workflow, self.id, self.input.text());
        start
            .if_ended(self.if_ended)
            .with_ms(self.at_ms, Start::at)
            .with_ms(self.timeout_ms, Start::timeout)
            .with(self.serial_key, Start::serial_key)
            .with(self.priority, Start::priority)
            .with(self.tenant, Start::tenant)
            .with(self.overlap.map(StartOverlap::from), Start::overlap)
            .with(self.traceparent.as_deref(), Start::traceparent)
            .with(self.request, Start::under)
            .with(self.signal_id, Start::signal_id)
            .with(self.signal, |start, signal| {
                start.with_named_signal(&signal.name, &signal.value.0)
            })
            .with_each(self.attributes, |start, (name, value)| {
                start.attribute(&name, value)
            })
    }
}

impl RunCall {
    async fn perform(self, run: &Run<Value>) -> Answer {
        match self {
            Self::Result { timeout_ms } => {
                answer(run.result_text(timeout_ms.map(Into::into)).await?)
            }
            Self::ResultUnlessHeld {} => {
                let run = run.with_output::<Box<RawValue>>();
                answer(Payload(run.result_unless_held().await?))
            }
            Self::View { name } => read_view(run.view_bytes(&name).await?.as_deref()),
            Self::Watch { name, after } => requests::watch(run, &name, after).await,
            Self::Reply { id, timeout_ms } => requests::reply(run, &id, timeout_ms).await,
            Self::RequestStatus { id } => {
                let sent = run.sent_request_text(&id);
                let status = sent.status_within(Duration::ZERO).await?;
                answer(RequestStatus::from(status))
            }
            Self::Withdraw { id } => answer(run.sent_request_text(&id).withdraw().await?),
            Self::Read {
                stream,
                after,
                wait,
            } => requests::read(run, &stream, after, wait).await,
            Self::State { entity } => requests::state(run, entity.as_deref()).await,
            Self::DeadLetters {} => answer_list::<_, DeadLetter>(run.raw_dead_letters().await?),
            Self::RetryDeadLetters { ids } => answer(run.retry_dead_letters(&ids).await?),
            Self::DiscardDeadLetters { ids } => answer(run.discard_dead_letters(&ids).await?),
            Self::Streams {} => answer_list::<_, StreamInfo>(run.streams().await?),
            Self::StreamToken {
                stream,
                valid_for_ms,
            } => requests::token(run, &stream, valid_for_ms).await,
            Self::Describe { generation } => describe(run, generation).await,
            Self::Journal { generation } => {
                let rows = run.history(generation).journal_from(0, true).await?;
                answer_list::<_, JournalRow>(rows)
            }
            Self::FailedAttempts { generation } => {
                let attempts = run.history(generation).failed_attempts().await?;
                answer_list::<_, resource::FailedAttempt>(attempts)
            }
            Self::Explain {} => answer(run.explain().await?),
            Self::ExplainWithEvidence {} => {
                let (sentence, evidence) = run.explain_with_evidence().await?;
                answer(json!({ "sentence": sentence, "evidence": evidence }))
            }
            Self::PreviewRestart(restart) => {
                let preview = run.preview_restart(restart.point()).await?;
                answer(RestartPreview::from(preview))
            }
            change => answer(resource::Status::from(change.change(run).await?.to_wire())),
        }
    }

    /// Changes a run, and returns its status afterwards.
    async fn change(self, run: &Run<Value>) -> Result<Status, CallError> {
        let settle = |settle: Settle, by: String, reason: String| settle.by(by).reason(reason);
        Ok(match self {
            Self::Signal(Signal { name, value }) => {
                run.signal_text(&name, value.text()).send().await?
            }
            Self::Cancel { reason } => run.cancel(&reason).await?,
            Self::Terminate { reason } => run.terminate(&reason).await?,
            Self::Pause { reason } => run.pause(&reason).await?,
            Self::Resume { reason } => run.resume_because(&reason).await?,
            Self::ResumeWith { choice, reason } => run.resume_with(choice.into(), &reason).await?,
            Self::Delete { reason } => run.delete(&reason).await?,
            Self::Retry { step } => run.retry(step.as_deref()).await?,
            Self::Restart(restart) => Status::of(run.restart_at(restart.point()).await?.1.status()),
            Self::CompleteStep {
                step,
                output,
                by,
                reason,
            } => settle(run.complete_step_text(&step, output.text()), by, reason).await?,
            Self::FailStep {
                step,
                failure,
                by,
                reason,
            } => {
                settle(
                    run.fail_step(&step, &failure.code, &failure.message),
                    by,
                    reason,
                )
                .await?
            }
            _ => return Err(CallError::malformed("this call changes no run")),
        })
    }

    fn into_batch(self, client: &Client, id: String) -> Result<Batch, CallError> {
        Ok(match self {
            Self::Cancel { reason } => client.batch(id, Each::Cancel(reason)),
            Self::Resume { reason } => client.batch(id, Each::Resume(reason)),
            Self::Retry { step } => client.batch(id, Each::Retry(step)),
            Self::Signal(Signal { name, value }) => {
                client.batch(id, Each::SignalText(name, value.text().to_owned()))
            }
            Self::Pause { reason } => client.pause_batch(id, &reason),
            Self::Delete { reason } => client.delete_batch(id, &reason),
            Self::Restart(restart) | Self::PreviewRestart(restart) => {
                client.restart_batch(id, restart.point())
            }
            _ => return Err(CallError::malformed("a batch cannot make this call")),
        })
    }
}

impl Restart {
    fn point(&self) -> RestartFrom<'_> {
        match &self.step {
            Some(step) => RestartFrom::Step(step),
            None if self.from_failure => RestartFrom::Failure,
            None => RestartFrom::Beginning,
        }
    }
}

async fn describe(run: &Run<Value>, generation: Option<u32>) -> Answer {
    let with_input = v1::GetRequest {
        input: true,
        ..Default::default()
    };
    let described = run.history(generation).describe(with_input).await?;
    answer(resource::Run::from(described))
}

fn read_view(view: Option<&[u8]>) -> Answer {
    let read = |json| serde_json::from_slice(json).map_err(|cause| codec::explain(json, &cause));
    let view = view.map(read).transpose().map_err(CallError::malformed)?;
    answer(view.map(Payload))
}

impl Filter {
    fn runs(&self, client: &Client) -> Runs {
        let status = |status: &resource::Status| Status::of((*status).into());
        let statuses = self.status.as_ref().map(|all| all.iter().map(status));
        let runs = client.runs().with(statuses, Runs::statuses);
        runs.with(self.workflow.as_deref(), Runs::workflow)
            .with(self.version, Runs::version)
            .with(self.parent.as_deref(), Runs::parent)
            .with(self.tenant.as_deref(), Runs::tenant)
            .with_if(self.retrying, Runs::retrying)
            .with_if(self.losses, Runs::with_losses)
            .with(self.step.as_deref(), Runs::step)
            .with(self.code.as_deref(), Runs::code)
            .with(self.cause.as_deref(), Runs::cause)
            .with(self.text.as_deref(), Runs::text)
            .with_ms(self.started_after, Runs::started_after)
            .with_ms(self.started_before, Runs::started_before)
            .with_ms(self.ended_after, Runs::ended_after)
            .with_ms(self.ended_before, Runs::ended_before)
            .with_each(&self.attributes, |runs, (name, value)| {
                runs.attribute(name, value.clone())
            })
    }
}

impl WaitAnswer {
    async fn send(self, client: &Client, token: &str, by: Option<String>) -> Answer {
        let resolve = match self {
            Self::Value { value } => client.resolve_text(token, value.text()),
            Self::Approve {} => client.approve(token),
            Self::Reject { reason } => client.reject(token, &reason),
            Self::Fail(Failure { code, message }) => {
                client.reject_with_code(token, &code, &message)
            }
            Self::Heartbeat {} => client.heartbeat(token),
        };
        answer(resolve.with(by, Resolve::by).send().await?.0)
    }
}
