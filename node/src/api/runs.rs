//! Implements the `Runs` service, which starts, reads and changes runs.

mod end;
mod errors;
mod filters;
mod journal;
mod lists;
mod read;
mod restart;
pub(super) mod routes;
mod run_order;
mod shapes;
mod spellings;
mod start;
mod views;
mod watch;

use std::{sync::Arc, time::Instant};

use axum::http::HeaderMap;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{trace::TRACEPARENT, v1};
use holdfast_scheduler::{
    entry::{Choice, ClientCommand, RunAction},
    explain,
    reply::Reply,
    steps,
};

use self::{filters::step_filter, watch::RunWatch};
use super::{
    Api, Call, Hop,
    access::Caller,
    describe, freshness,
    pages::{self, MergedPage},
    requested_freshness, run_id, status,
    waiting::deadline,
};

pub(super) use self::read::latest_time;
pub use self::start::ExactStartTime;

pub struct RunsApi(pub Arc<Api>);

pub(super) fn change_reply(
    reply: Reply,
    position: v1::Position,
) -> Result<v1::ChangeReply, Status> {
    match reply {
        Reply::Changed(status) => Ok(v1::ChangeReply {
            position: Some(position),
            status: wire::status_to_wire(status).into(),
        }),
        _ => Err(status::unexpected_reply("a change of a run")),
    }
}

impl RunsApi {
    async fn change(
        &self,
        request: Request<v1::ChangeRequest>,
        action: RunAction,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        let call = Call::new(request);
        let change = wire::change(call.message.clone()).map_err(status::bad_request)?;
        if let Some(choice) = change.choice
            && action != RunAction::Resume
        {
            let field = match choice {
                Choice::SameAs(_) => "same_as",
                Choice::New => "as_new",
            };
            return Err(status::invalid(field, "only a resume takes this field"));
        }
        let partition = self.0.partition_of(&change.run)?;
        self.0.verify_run(&partition, &change.run).await?;
        // A large change takes several commands, and the reply has a status only after the last one.
        let convert = |reply, position| match reply {
            Reply::Processed { has_more: true, .. } => Ok(v1::ChangeReply::default()),
            reply => change_reply(reply, position),
        };
        loop {
            let command = action.command(change.clone());
            let reply = self.0.propose(&partition, command, &call, convert).await?;
            if reply.get_ref().status() != v1::RunStatus::Unspecified {
                return Ok(reply);
            }
        }
    }
}

pub(super) type WatchStream = BoxStream<'static, Result<v1::GetReply, Status>>;

grpc_service! {
    runs_server::Runs for RunsApi with WatchStream {
        start(v1::StartRequest) -> v1::StartReply;
        start_with_overlap(v1::StartRequest) -> v1::StartReply;
        get(v1::GetRequest) -> v1::GetReply;
        list(v1::ListRequest) -> v1::ListReply;
        count(v1::ListRequest) -> v1::CountReply;
        journal(v1::JournalRequest) -> v1::JournalReply;
        list_attempts(v1::ListAttemptsRequest) -> v1::ListAttemptsReply;
        explain(v1::ExplainRequest) -> v1::ExplainReply;
        result(v1::ResultRequest) -> v1::GetReply;
        signal(v1::SignalRequest) -> v1::ChangeReply;
        get_view(v1::GetViewRequest) -> v1::GetViewReply;
        list_views(v1::ListViewsRequest) -> v1::ListViewsReply;
        cancel(v1::ChangeRequest) -> v1::ChangeReply;
        terminate(v1::ChangeRequest) -> v1::ChangeReply;
        pause(v1::ChangeRequest) -> v1::ChangeReply;
        resume(v1::ChangeRequest) -> v1::ChangeReply;
        delete(v1::ChangeRequest) -> v1::ChangeReply;
        retry(v1::RetryRequest) -> v1::ChangeReply;
        settle_step(v1::SettleStepRequest) -> v1::ChangeReply;
        restart(v1::RestartRequest) -> v1::StartReply;
        preview_restart(v1::RestartRequest) -> v1::RestartPreview;
        list_errors(v1::ListErrorsRequest) -> v1::ListErrorsReply;
        mark_cause(v1::MarkCauseRequest) -> v1::MarkCauseReply;
        list_steps(v1::ListStepsRequest) -> v1::ListStepsReply;
        watch(v1::WatchRequest) -> WatchStream;
    }
}

impl RunsApi {
    async fn get(
        &self,
        request: Request<v1::GetRequest>,
    ) -> Result<Response<v1::GetReply>, Status> {
        let reply = self.describe_for(request.into_inner()).await?;
        Ok(Response::new(reply))
    }

    async fn explain(
        &self,
        request: Request<v1::ExplainRequest>,
    ) -> Result<Response<v1::ExplainReply>, Status> {
        let freshness = requested_freshness(&request);
        let id = run_id(&request.into_inner().run_id)?;
        let partition = self.0.partition_of(&id)?;
        let caller = Caller::current();
        let (reader, now) = (caller.reader(), partition.approximate_now());
        let queues = partition
            .queues()
            .across(&self.0.partitions, caller.reader());
        let read = self.read_run(&partition, &id, freshness, move |rows, run| {
            let explanation =
                explain::run_for(&reader, rows, &queues, run, latest_time(rows, now)?)?;
            Ok((explanation, explain::lacks_worker(rows, run)?))
        });
        let ((mut explanation, lacks_worker), position) = read.await?;
        if lacks_worker {
            let refused = self
                .0
                .access
                .refused_clients
                .describe_for(&caller, Instant::now());
            explanation.evidence.extend(refused);
        }
        caller.hide_quotes(&mut explanation.sentence);
        caller.hide_quotes(&mut explanation.evidence);
        Ok(Response::new(v1::ExplainReply {
            position: Some(position),
            sentence: explanation.sentence,
            evidence: explanation.evidence,
        }))
    }

    async fn result(
        &self,
        request: Request<v1::ResultRequest>,
    ) -> Result<Response<v1::GetReply>, Status> {
        let request = request.into_inner();
        let id = run_id(&request.run_id)?;
        let partition = self.0.partition_of(&id)?;
        let freshness = freshness(partition.number, false, request.at_least);
        let watch = partition.end_watchers.watch(&id);
        let next_change = watch.subscribe();
        let run = self.describe(&partition, &id, freshness).await?;
        let Some(deadline) = deadline(request.wait_ms) else {
            return Ok(Response::new(run));
        };
        let run = self
            .wait_for_end(&partition, &id, &watch, next_change, Some(run), deadline)
            .await?;
        let run = run.ok_or_else(|| describe::no_such_run(&id))?;
        Ok(Response::new(run))
    }

    async fn signal(
        &self,
        request: Request<v1::SignalRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        let mut call = Call::new(request);
        Caller::current().sign_verdict(&mut call.message.payload);
        let mut signal = wire::signal(call.message.clone()).map_err(status::bad_request)?;
        let partition = self.0.partition_of(&signal.run)?;
        self.0.verify_run(&partition, &signal.run).await?;
        self.0.verify_signal(&partition, &signal).await?;
        self.0.use_first_spelling(&partition, &mut signal)?;
        let command = ClientCommand::Signal(signal);
        self.0
            .propose(&partition, command, &call, change_reply)
            .await
    }

    async fn cancel(
        &self,
        request: Request<v1::ChangeRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        self.change(request, RunAction::Cancel).await
    }

    async fn terminate(
        &self,
        request: Request<v1::ChangeRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        self.change(request, RunAction::Terminate).await
    }

    async fn pause(
        &self,
        request: Request<v1::ChangeRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        self.change(request, RunAction::Pause).await
    }

    async fn resume(
        &self,
        request: Request<v1::ChangeRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        self.change(request, RunAction::Resume).await
    }

    async fn delete(
        &self,
        request: Request<v1::ChangeRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        self.change(request, RunAction::Delete).await
    }

    async fn retry(
        &self,
        request: Request<v1::RetryRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        let call = Call::new(request);
        let retry = wire::retry(call.message.clone()).map_err(status::bad_request)?;
        let partition = self.0.partition_of(&retry.run)?;
        self.0.verify_run(&partition, &retry.run).await?;
        let command = ClientCommand::RetryNow(retry);
        self.0
            .propose(&partition, command, &call, change_reply)
            .await
    }

    async fn settle_step(
        &self,
        request: Request<v1::SettleStepRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        let mut call = Call::new(request);
        Caller::current().sign(&mut call.message.by);
        let mut completion =
            wire::complete_step(call.message.clone()).map_err(status::bad_request)?;
        let partition = self.0.partition_of(&completion.run)?;
        self.0.verify_run(&partition, &completion.run).await?;
        self.0.verify_output(&partition, &completion)?;
        self.0.use_first_output(&partition, &mut completion)?;
        let command = ClientCommand::CompleteStep(completion);
        self.0
            .propose(&partition, command, &call, change_reply)
            .await
    }

    async fn list_steps(
        &self,
        request: Request<v1::ListStepsRequest>,
    ) -> Result<Response<v1::ListStepsReply>, Status> {
        let freshness = requested_freshness(&request);
        let request = request.into_inner();
        let (filter, caller) = (step_filter(request.filter)?, Caller::current());
        let limit = pages::page_size(request.page_size);
        let tokens = self.0.page_tokens();
        let after = tokens.steps_start(&request.page_token)?;
        let (mut page, mut positions) = (MergedPage::new(), Vec::new());
        for partition in self.0.partitions_for(Hop::First)? {
            let (after, now) = (after.clone(), partition.approximate_now());
            let read = self.0.scan(&partition, freshness, move |rows| {
                steps::list(rows, filter, latest_time(rows, now)?, &after, limit)
            });
            let ((mut steps, end), position) = read.await?;
            positions.push(position);
            steps.retain(|step| caller.permits_workflow(step.workflow.as_str()));
            page.add(
                steps
                    .into_iter()
                    .map(|step| ((step.run.clone(), step.open.operation), step)),
                end,
            );
        }
        let (steps, end) = page.finish(limit);
        let mut reply = v1::ListStepsReply {
            positions,
            steps: steps.into_iter().map(describe::step).collect(),
            next_page_token: end.map_or_default(|end| tokens.of_steps(&end)),
        };
        caller.hide_quotes(&mut reply.steps);
        Ok(Response::new(reply))
    }

    #[expect(clippy::unused_async, reason = "the service awaits all methods")]
    async fn watch(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Response<WatchStream>, Status> {
        let id = run_id(&request.into_inner().run_id)?;
        let partition = self.0.partition_of(&id)?;
        let watch = RunWatch::new(Self(Arc::clone(&self.0)), partition, id);
        Ok(Response::new(watch.into_stream()))
    }
}

/// The span of the caller from the `traceparent` header,
/// or an empty text if there is not exactly one.
pub(super) fn traceparent(headers: &HeaderMap) -> String {
    let mut values = headers.get_all(TRACEPARENT).iter();
    let only = values.next().filter(|_| values.next().is_none());
    let only = only.and_then(|value| value.to_str().ok());
    only.unwrap_or_default().to_owned()
}
