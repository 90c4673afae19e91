//! Implements the `Workers` and `Queues` services: workers, their leases, and the work that waits for them.
//!
//! Sessions and queues come from rows. Leases come from the indexes in memory, and heartbeats and waiting work from
//! the leader task.

pub(super) mod queues;
pub(super) mod routes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use holdfast_proto::{
    codes,
    v1::{self, to_worker, workers_server::Workers},
};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::leases::room::places_of,
    entry::Work,
    ids::{Fence, Name},
    leader::Overview,
    time::Timestamp,
    values::run::Session,
    views,
};

use super::{
    Api, Call, Hop,
    access::{Caller, teams::visible_worker},
    audit,
    change_once::{NodeChange, Outcome},
    requested_freshness, status,
};
use crate::{
    leader::ToLeader,
    partitions::{FIRST_PARTITION, Partition},
    workers::streams::{AttachedWorker, Outgoing, Stream},
};

/// A list names this many leases of each session, and counts the others.
const LEASES_NAMED_MAX: usize = 100;

pub struct WorkersApi(pub Arc<Api>);
pub struct QueuesApi(pub Arc<Api>);

grpc_service! {
    workers_server::Workers for WorkersApi {
        list(v1::ListWorkersRequest) -> v1::ListWorkersReply;
        drain(v1::DrainWorkerRequest) -> v1::DrainWorkerReply;
    }
}

impl WorkersApi {
    async fn list(
        &self,
        request: Request<v1::ListWorkersRequest>,
    ) -> Result<Response<v1::ListWorkersReply>, Status> {
        let freshness = requested_freshness(&request);
        let call = Call::new(request);
        let mut reply = v1::ListWorkersReply::default();
        for partition in self.0.partitions_for(call.hop)? {
            let part = match self.0.forward_address(&partition, call.hop, freshness)? {
                Some(leader) => {
                    let (group, call) = (partition.number, call.clone());
                    let forwarded = self.0.forwarder.call(&leader, group, call);
                    forwarded.await?.into_inner()
                }
                None => self.0.workers(&partition, freshness).await?,
            };
            reply.positions.extend(part.positions);
            reply.workers.extend(part.workers);
        }
        let caller = Caller::current();
        reply
            .workers
            .retain(|worker| caller.permits_queue(&worker.queue));
        if let Some(queues) = self.0.queues_of_caller().await? {
            let workers = reply.workers.into_iter();
            reply.workers = workers
                .filter_map(|worker| visible_worker(&caller, &queues, worker))
                .collect();
        }
        Ok(Response::new(reply))
    }

    async fn drain(
        &self,
        request: Request<v1::DrainWorkerRequest>,
    ) -> Result<Response<v1::DrainWorkerReply>, Status> {
        let call = Call::new(request);
        let what = format!("the shutdown of worker {}", call.message.worker);
        let node_change = NodeChange::new(&call, &call.message.request_id, &what)?;
        let draining = Box::pin(self.drain_process(call));
        self.0.change_once(node_change, draining).await
    }
}

impl WorkersApi {
    /// Requests in each partition that the process finishes and stops.
    async fn drain_process(
        &self,
        mut call: Call<v1::DrainWorkerRequest>,
    ) -> Result<Outcome<v1::DrainWorkerReply>, Status> {
        let hop = call.hop;
        if hop == Hop::First {
            call.message.worker = self.connected_process(&call.message.worker).await?;
        }
        let mut processes = BTreeSet::new();
        for partition in self.0.partitions_for(hop)? {
            let forward_address = self.0.forward_address(&partition, hop, Freshness::Linear)?;
            let drained = match forward_address {
                Some(leader) => {
                    let (group, call) = (partition.number, call.clone());
                    let forwarded = self.0.forwarder.call(&leader, group, call);
                    let reply: v1::DrainWorkerReply = forwarded.await?.into_inner();
                    reply.processes
                }
                None => self.0.drain(&partition, &call.message).await?,
            };
            processes.extend(drained);
        }
        if hop == Hop::First && processes.is_empty() {
            return Err(not_connected(&call.message.worker));
        }
        let processes = processes.into_iter().collect();
        let reply = v1::DrainWorkerReply { processes };
        Ok(Outcome {
            reply,
            is_complete: true,
        })
    }

    /// The connected process with this name or ID. Refuses a name that several processes share, as
    /// workers in containers may do.
    async fn connected_process(&self, worker: &str) -> Result<String, Status> {
        let all = Workers::list(self, Request::new(v1::ListWorkersRequest {})).await?;
        find_process(&all.into_inner().workers, worker)
    }
}

fn find_process(workers: &[v1::WorkerInfo], name: &str) -> Result<String, Status> {
    let found = workers
        .iter()
        .filter(|worker| worker.connected && (worker.name == name || worker.process == name));
    // A process has one session in each partition.
    let processes: BTreeSet<&str> = found.map(|worker| worker.process.as_str()).collect();
    let processes = Vec::from_iter(processes);
    match processes[..] {
        [only] => Ok(only.to_owned()),
        [] => Err(not_connected(name)),
        _ => {
            let (count, all) = (processes.len(), processes.join(", "));
            let problem =
                format!("{count} processes are named {name}; use one of their IDs: {all}");
            Err(status::invalid("worker", problem))
        }
    }
}

fn not_connected(worker: &str) -> Status {
    let message = format!("no worker {worker} is connected");
    status::with_code(codes::NOT_FOUND, message)
}

grpc_service! {
    queues_server::Queues for QueuesApi {
        list(v1::ListQueuesRequest) -> v1::ListQueuesReply;
    }
}

impl QueuesApi {
    async fn list(
        &self,
        request: Request<v1::ListQueuesRequest>,
    ) -> Result<Response<v1::ListQueuesReply>, Status> {
        let freshness = requested_freshness(&request);
        let call = Call::new(request);
        let mut reply = v1::ListQueuesReply::default();
        for partition in self.0.partitions_for(call.hop)? {
            let part = match self.0.forward_address(&partition, call.hop, freshness)? {
                Some(leader) => {
                    let (group, call) = (partition.number, call.clone());
                    let forwarded = self.0.forwarder.call(&leader, group, call);
                    forwarded.await?.into_inner()
                }
                None => {
                    self.0
                        .queues(&partition, freshness, queues::QueueDetail::LargestTenants)
                        .await?
                }
            };
            reply.positions.extend(part.positions);
            reply.queues.extend(part.queues);
        }
        let caller = Caller::current();
        reply
            .queues
            .retain(|queue| caller.permits_queue(&queue.name));
        if let Some(own) = self.0.queues_of_caller().await? {
            reply.queues.retain(|queue| own.contains(&queue.name));
        }
        Ok(Response::new(reply))
    }
}

impl Api {
    async fn workers(
        &self,
        partition: &Partition,
        freshness: Freshness,
    ) -> Result<v1::ListWorkersReply, Status> {
        let read = self.read(partition, freshness, |rows| views::sessions(rows));
        let (sessions, position) = read.await?;
        let leader_view = leader_view(partition).await?;
        let now = partition.clock.now().unwrap_or_default();
        let workers = sessions.iter().map(|session| {
            let stream = partition.streams.of(session.id);
            let attached = stream.as_ref().map(Stream::worker);
            worker_info(partition, session, &leader_view, attached, now)
        });
        Ok(v1::ListWorkersReply {
            positions: vec![position],
            workers: workers.collect(),
        })
    }

    /// Requests that the workers with this name or process ID finish and stop. Returns the IDs of the
    /// processes that were reached.
    async fn drain(
        &self,
        partition: &Partition,
        request: &v1::DrainWorkerRequest,
    ) -> Result<Vec<String>, Status> {
        let read = self.read(partition, Freshness::Linear, |rows| views::sessions(rows));
        let (mut sessions, _) = read.await?;
        let name = request.worker.as_str();
        sessions.retain(|s| s.worker.as_str() == name || s.process.as_str() == name);
        let connected = leader_view(partition).await?.silent_ms;
        sessions.retain(|session| connected.contains_key(&session.id));
        let drain = v1::Drain {
            grace_ms: request.grace_ms,
        };
        for session in &sessions {
            partition.drains.request(session.id, drain);
            // The leader task learns it first, because the worker refuses new work once it has the message.
            let draining = ToLeader::Draining(session.id);
            drop(partition.leader.send(draining).await); // fails only if the node shuts down
            let message = to_worker::Message::Drain(drain);
            partition
                .streams
                .send(session.id, Outgoing::Message(message));
        }
        // A worker has a session in each partition.
        if let Some(session) = sessions
            .first()
            .filter(|_| partition.number == FIRST_PARTITION.0)
        {
            let (worker, process) = (&session.worker, &session.process);
            let change = format!("worker {worker} is to drain (process {process})");
            audit::record_change(partition, change).await;
        }
        let processes = sessions.iter().map(|session| session.process.to_string());
        Ok(processes.collect())
    }
}

/// Asks the leader task of this node for the heartbeats and the waiting work of a partition.
async fn leader_view(partition: &Partition) -> Result<Overview, Status> {
    let (reply, replied) = oneshot::channel();
    let sent = partition.leader.send(ToLeader::Inspect(reply)).await;
    // The task ends only when the node shuts down.
    let has_ended = || status::not_leader(partition.number, None);
    sent.map_err(|_| has_ended())?;
    replied.await.map_err(|_| has_ended())
}

fn worker_info(
    partition: &Partition,
    session: &Session,
    overview: &Overview,
    attached: Option<&AttachedWorker>,
    now: Timestamp,
) -> v1::WorkerInfo {
    let workflows = session.workflows.iter();
    let workflows = workflows.map(|(name, version)| v1::WorkflowRegistration {
        name: name.to_string(),
        version: version.0,
        input_shape: String::new(), // part of the version in the list of workflows
        entity: None,
    });
    let silent_ms = overview.silent_ms.get(&session.id).copied();
    let trouble = overview
        .trouble
        .get(&session.id)
        .cloned()
        .unwrap_or_default();
    let indexes = partition.indexes.read();
    let leases = indexes.leases.get(&session.id);
    let holding = u32::try_from(leases.map_or(0, BTreeMap::len)).unwrap_or(u32::MAX);
    let named = leases.into_iter().flatten().take(LEASES_NAMED_MAX);
    let attempts = places_of(&indexes, session.id).attempts;
    let stopping = session.capacity.map_or(0, |capacity| capacity.stopping);
    v1::WorkerInfo {
        partition: partition.number,
        session: session.id.0,
        name: session.worker.to_string(),
        process: session.process.to_string(),
        queue: session.queue.to_string(),
        sdk: attached.map_or_default(|worker| worker.sdk.clone()),
        forwarded_by: attached.and_then(|worker| worker.forwarded_by),
        workflows: workflows.collect(),
        steps: session.steps.iter().map(Name::to_string).collect(),
        slots: session.slots,
        since_unix_ms: session.since.0,
        connected: silent_ms.is_some(),
        last_beat_unix_ms: silent_ms.map_or(0, |silent_ms| now.0.saturating_sub(silent_ms)),
        leaving: session.leaving,
        holding,
        holds: named
            .map(|(fence, (work, _))| held_lease(work, *fence))
            .collect(),
        capacity: session.capacity.map(|capacity| capacity.total),
        attempts: Some(attempts + stopping),
        runs: Some(holding - attempts),
        failed_attempts: Some(trouble.failed_attempts),
        failing: trouble.is_failing,
        failing_steps: trouble.failing_steps.iter().map(Name::to_string).collect(),
        stalled: trouble.is_stalled,
        build: session.build.as_ref().map_or_default(Name::to_string),
    }
}

fn held_lease(work: &Work, fence: Fence) -> v1::HeldLease {
    let (kind, entry) = match work {
        Work::Run(_) => (v1::HeldKind::Run, 0),
        Work::Step(_, intent) => (v1::HeldKind::Step, intent.0),
        Work::Undo(_, intent) => (v1::HeldKind::Undo, intent.0),
    };
    v1::HeldLease {
        run_id: work.run().to_string(),
        kind: kind.into(),
        entry,
        fence: fence.number(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_several_processes_share_is_refused_with_their_ids() {
        let worker = |name: &str, process: &str, connected| v1::WorkerInfo {
            name: name.to_owned(),
            process: process.to_owned(),
            connected,
            ..v1::WorkerInfo::default()
        };
        let workers = [
            worker("orders-1", "p1", true),
            worker("orders-1", "p2", true),
            worker("orders-2", "p3", true),
            worker("orders-2", "p3", true), // in another partition
            worker("orders-2", "p4", false),
        ];
        let refused = find_process(&workers, "orders-1").unwrap_err();
        assert!(refused.message().contains("p1, p2"), "{refused:?}");
        assert_eq!(find_process(&workers, "p2").unwrap(), "p2");
        assert_eq!(find_process(&workers, "orders-2").unwrap(), "p3");
        assert!(find_process(&workers, "unknown").is_err());
    }
}
