//! Implements the `Waits` service: the questions that runs ask people, and the answers.
//!
//! An answer that the workflow function cannot deserialize is refused before anything is proposed.
//! Its token stays valid.

pub(super) mod routes;

use std::sync::Arc;

use tonic::{Request, Response, Status};

use holdfast_codec::wire::{self, waits::find_question};
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::ClientCommand,
    reply::{Rejected, Reply},
    views,
};

use super::{
    Api, Call, Hop,
    access::Caller,
    describe, freshness,
    pages::{self, MergedPage},
    run_id, status,
};

pub struct WaitsApi(pub Arc<Api>);

grpc_service! {
    waits_server::Waits for WaitsApi {
        list(v1::ListWaitsRequest) -> v1::ListWaitsReply;
        resolve(v1::ResolveRequest) -> v1::ResolveReply;
    }
}

impl WaitsApi {
    async fn list(
        &self,
        request: Request<v1::ListWaitsRequest>,
    ) -> Result<Response<v1::ListWaitsReply>, Status> {
        let request = request.into_inner();
        let limit = pages::page_size(request.page_size);
        let tokens = self.0.page_tokens();
        let after = tokens.waits_start(&request.page_token)?;
        let run = (!request.run_id.is_empty()).then(|| run_id(&request.run_id));
        let run = run.transpose()?;
        let caller = Caller::current();
        let partitions = match &run {
            Some(run) => vec![self.0.partition_of(run)?],
            None => self.0.partitions_for(Hop::First)?,
        };
        let (mut page, mut positions) = (MergedPage::new(), Vec::new());
        for partition in &partitions {
            let freshness = freshness(partition.number, request.stale, None);
            let (run, after) = (run.clone(), after.clone());
            let read = self.0.scan(partition, freshness, move |rows| match &run {
                Some(run) => views::questions_of(rows, run, &after, limit),
                None => views::questions(rows, &after, limit),
            });
            let ((mut waits, end), position) = read.await?;
            positions.push(position);
            waits.retain(|wait| caller.permits_workflow(wait.workflow.as_str()));
            page.add(
                waits
                    .into_iter()
                    .map(|wait| ((wait.since, wait.run.clone(), wait.operation), wait)),
                end,
            );
        }
        let (waits, end) = page.finish(limit);
        let mut reply = v1::ListWaitsReply {
            positions,
            waits: waits.into_iter().map(describe::question).collect(),
            next_page_token: end.map_or_default(|end| tokens.of_waits(&end)),
        };
        for wait in &mut reply.waits {
            if !caller.for_workflow(&wait.workflow).sees_tokens() {
                wait.token.clear();
            }
        }
        Ok(Response::new(reply))
    }

    async fn resolve(
        &self,
        request: Request<v1::ResolveRequest>,
    ) -> Result<Response<v1::ResolveReply>, Status> {
        let mut call = Call::new(request);
        let caller = Caller::current();
        caller.sign(&mut call.message.by);
        if let Some(v1::resolve_request::Answer::Payload(payload)) = &mut call.message.answer {
            caller.sign_verdict(payload);
        }
        let token = wire::token("token", &call.message.token).map_err(status::bad_request)?;
        // The token is looked up before anything is proposed,
        // so that guessed tokens do not fill the log.
        for partition in self.0.partitions_for(call.hop)? {
            let read = self.0.read(&partition, Freshness::Linear, move |rows| {
                find_question(rows, token)
            });
            let (Some(found), _) = read.await? else {
                continue;
            };
            let run = &found.question.run;
            self.0.verify_run_as(&partition, run, "this token").await?;
            let answer = found.interpret(&call.message);
            // If the call is forwarded, the leader gets the answer as it was interpreted here.
            call.message.answer = Some(answer.map_err(status::unreadable)?);
            let run = run.clone();
            let run_id = run.to_string();
            let answer = wire::answer_wait(run, token, call.message.clone());
            let answer = answer.map_err(status::bad_request)?;
            let command = ClientCommand::AnswerWait(answer);
            let convert = move |reply, position| match reply {
                Reply::Changed(status) => Ok(v1::ResolveReply {
                    position: Some(position),
                    run_id,
                    status: wire::status_to_wire(status).into(),
                }),
                _ => Err(status::unexpected_reply("an answer to a wait")),
            };
            let proposed = self.0.propose(&partition, command, &call, convert);
            return proposed.await;
        }
        Err(status::rejected(&Rejected::NoSuchToken))
    }
}
