//! Implements the `Steps` service: workers in any language make single calls instead of opening a stream.
//!
//! The leader task treats these workers like those with a stream, so there is one way to grant, extend and lose leases.
//! Every call may be repeated, at any node.

mod heartbeat;
mod lease;
pub(super) mod routes;
mod sessions;

use std::{slice, sync::Arc, time::Instant};

use prost::Message;
use tonic::{Request, Response, Status};
use uuid::Uuid;

use holdfast_codec::wire::{
    self,
    steps::{self, LeaseName, SessionName},
};
use holdfast_proto::{names, v1};
use holdfast_raft::{Freshness, Position, ProposeError};
use holdfast_scheduler::{
    entry::{ClientCommand, Report},
    ids::{PartitionId, ProcessId, SessionId},
    large_payload,
    reply::Reply,
};

use super::{
    Api,
    access::Caller,
    forward::{Call, Hop},
    position, status,
};
use crate::{
    machine::Proposal, partitions::Partition, time::clock::millis, workers::promised_terms,
};

pub struct StepsApi(pub Arc<Api>);

grpc_service! {
    steps_server::Steps for StepsApi {
        register(v1::RegisterRequest) -> v1::RegisterReply;
        lease(v1::LeaseRequest) -> v1::LeaseReply;
        heartbeat(v1::HeartbeatRequest) -> v1::HeartbeatReply;
        report(v1::ReportRequest) -> v1::ReportReply;
    }
}

impl StepsApi {
    /// Each call begins a session. If its answer is lost, the session expires without having got any step.
    async fn register(
        &self,
        request: Request<v1::RegisterRequest>,
    ) -> Result<Response<v1::RegisterReply>, Status> {
        let mut call = Call::new(request);
        call.message.queue = names::normalize(&call.message.queue).into_owned();
        let caller = Caller::current();
        caller.verify_queue(&call.message.queue)?;
        caller.verify_steps_alone(Some(&call.message.queue))?;
        let number = call.message.partition;
        let partition = self.0.numbered_partition("partition", number)?;
        let term_ms = partition.offered_term_ms();
        let lease_ms = term_ms.saturating_sub(millis(self.0.stop_margin));
        let process = promised_terms::process_id(&Uuid::new_v4().simple().to_string(), lease_ms);
        let attach = steps::register(&call.message, &process).map_err(status::bad_request)?;
        let process = attach.process.clone();
        let convert = |reply, at| match reply {
            Reply::Attached { session, .. } => {
                Ok(self.registered(&partition, session, process, lease_ms, at))
            }
            _ => Err(status::unexpected_reply("register")),
        };
        let attach = ClientCommand::Attach(attach);
        self.0.propose(&partition, attach, &call, convert).await
    }

    fn registered(
        &self,
        partition: &Partition,
        session: SessionId,
        process: ProcessId,
        lease_ms: u64,
        at: v1::Position,
    ) -> v1::RegisterReply {
        let session = SessionName {
            partition: PartitionId(partition.number),
            id: session,
            process,
        };
        let beat_ms = millis(self.0.lease.beat);
        let partitions = self.0.partitions.all().len();
        v1::RegisterReply {
            session: session.to_string(),
            heartbeat_ms: beat_ms,
            lease_ms,
            partitions: u32::try_from(partitions).unwrap_or(u32::MAX),
            position: Some(at),
        }
    }

    async fn lease(
        &self,
        request: Request<v1::LeaseRequest>,
    ) -> Result<Response<v1::LeaseReply>, Status> {
        let call = Call::new(request);
        if call.hop != Hop::First {
            return self.lease_steps(call).await; // the node that forwarded the call watches the API key
        }
        let key = Caller::current().key().cloned();
        tokio::select! {
            biased;
            refusal = self.0.access.keyring.refusal(key.as_deref()) => Err(refusal),
            leased = self.lease_steps(call) => leased,
        }
    }

    async fn lease_steps(
        &self,
        call: Call<v1::LeaseRequest>,
    ) -> Result<Response<v1::LeaseReply>, Status> {
        let (partition, session) = self.session_of(&call.message.session).await?;
        let Some(leader) = self.leader_of(&partition, &call)? else {
            let reply = self.wait_for_steps(&partition, &session, &call.message);
            return reply.await.map(Response::new);
        };
        self.forward(&partition, &leader, call).await
    }

    async fn heartbeat(
        &self,
        request: Request<v1::HeartbeatRequest>,
    ) -> Result<Response<v1::HeartbeatReply>, Status> {
        let call = Call::new(request);
        let (partition, session) = self.session_of(&call.message.session).await?;
        let Some(leader) = self.leader_of(&partition, &call)? else {
            let reply = self.renew_attempts(&partition, &session, call.message);
            return reply.await.map(Response::new);
        };
        self.forward(&partition, &leader, call).await
    }

    async fn report(
        &self,
        request: Request<v1::ReportRequest>,
    ) -> Result<Response<v1::ReportReply>, Status> {
        let call = Call::new(request);
        let lease = LeaseName::parse(&call.message.lease).map_err(status::bad_request)?;
        let partition = self.0.partition_of(&lease.run)?;
        self.verify_lease(&partition, &lease).await?;
        let Some(leader) = self.leader_of(&partition, &call)? else {
            let report = steps::report(call.message).map_err(status::bad_request)?;
            // The worker then reports that the outcome is unsure, and the run waits for a person.
            if let Some(output) = self.0.unreadable_output(&partition, &report)? {
                return Err(status::unreadable(output));
            }
            return self
                .end_attempt(&partition, report)
                .await
                .map(Response::new);
        };
        self.forward(&partition, &leader, call).await
    }

    async fn end_attempt(
        &self,
        partition: &Partition,
        report: Report,
    ) -> Result<v1::ReportReply, Status> {
        self.0.disk.verify_proposals()?;
        let received = Instant::now();
        let run = report.run.clone();
        let mut failed = wire::failed_attempts(slice::from_ref(&report.result));
        let mut report = ClientCommand::Report(report);
        let parts = large_payload::take_parts(&mut report);
        let stored = partition.store_parts(&parts).await;
        stored.map_err(|error| refused(partition, &error))?;
        let (reply, at) = propose(partition, report).await?;
        metrics::histogram!("holdfast_step_commit_seconds").record(received.elapsed());
        match (&reply, wire::report_outcome(&reply)) {
            (Reply::Quarantined, _) => Err(status::quarantined()),
            (_, v1::ReportOutcome::Unknown) => Err(status::propose(&ProposeError::Unknown, None)),
            (Reply::Rejected(rejected), _) => Err(status::rejected(rejected)),
            (_, outcome) => {
                failed.retain(|_| outcome == v1::ReportOutcome::Accepted);
                let next = partition.next_tries(&run, failed).pop();
                Ok(v1::ReportReply {
                    outcome: outcome.into(),
                    position: Some(position(at)),
                    next_try: next.unwrap_or_default().text,
                })
            }
        }
    }

    /// The address of the node that has to answer. `None` if this node can.
    fn leader_of<M>(
        &self,
        partition: &Partition,
        call: &Call<M>,
    ) -> Result<Option<String>, Status> {
        self.0
            .forward_address(partition, call.hop, Freshness::Linear)
    }

    /// Lets the leader answer a call, however long that takes. When another node becomes the leader, the worker repeats
    /// the call.
    async fn forward<M, T>(
        &self,
        partition: &Partition,
        leader: &str,
        call: Call<M>,
    ) -> Result<Response<T>, Status>
    where
        M: Message + 'static,
        T: Message + Default + 'static,
    {
        let forwarded = self.0.forward(partition, leader, call, true);
        tokio::select! {
            answer = Box::pin(forwarded) => answer,
            () = partition.replica.stopped() => Err(status::propose(&ProposeError::Unknown, None)),
        }
    }
}

/// Proposes a command of a worker at the leader.
async fn propose(
    partition: &Partition,
    command: ClientCommand,
) -> Result<(Reply, Position), Status> {
    let proposed = partition.replica.propose(Proposal::from(command)).await;
    proposed.map_err(|error| refused(partition, &error))
}

fn refused(partition: &Partition, error: &ProposeError) -> Status {
    status::propose(error, partition.other_leader_address())
}
