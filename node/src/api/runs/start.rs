//! Implements `Runs.Start`: starts a run or finds the one that has its id, and can wait for its end.

use prost::Message;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::{
        calls::idempotency::CallIdentity,
        starts::start::{begins_generation, digest_of},
    },
    entry::{ClientCommand, Start},
    ids::{Generation, Name, RunId},
    reply::{Rejected, Reply},
    rows::TypedRows,
    values::{cluster_call::CallTarget, run::Mode},
};

use super::{RunsApi, end::is_final, traceparent};
use crate::{
    api::{
        Call, Hop, access::Caller, blocking, freshness, memory::Memory, status, waiting::deadline,
    },
    partitions::Partition,
};

/// Marks a request whose start time does not depend on the time of the call, so that a repeat has the same one.
#[derive(Debug, Clone, Copy)]
pub struct ExactStartTime;

/// What is known of a run before the command that starts it.
pub(super) struct NewRun {
    pub(super) id: RunId,
    pub(super) workflow: Name,
    /// Whether it is ready as soon as it has started, and never waits for its time or for its turn.
    pub(super) is_ready: bool,
}

impl RunsApi {
    pub(super) async fn start(
        &self,
        request: Request<v1::StartRequest>,
    ) -> Result<Response<v1::StartReply>, Status> {
        if request.get_ref().overlap.is_some() {
            let why = "send it with Runs.StartWithOverlap";
            return Err(status::invalid("overlap", why));
        }
        self.start_with_overlap(request).await
    }

    pub(super) async fn start_with_overlap(
        &self,
        request: Request<v1::StartRequest>,
    ) -> Result<Response<v1::StartReply>, Status> {
        let traceparent = traceparent(request.metadata().as_ref());
        let has_exact_time = request.extensions().get::<ExactStartTime>().is_some();
        let mut call = Call::new(request);
        if call.message.traceparent.is_empty() {
            call.message.traceparent = traceparent;
        }
        let start = blocking::process(call.message.encoded_len(), || wire::start(&call.message));
        let mut start = start.map_err(status::bad_request)?;
        if call.hop == Hop::First && !start.warnings.is_empty() {
            let run = start.run.as_str();
            tracing::info!(run, "left out attributes that cannot be stored");
        }
        Caller::current().verify_workflow(start.workflow.as_str())?;
        let deadline = deadline(std::mem::take(&mut call.message.wait_ms));
        let partition = self.0.partition_of(&start.run)?;
        if Caller::current().has_workflow_limits() {
            Box::pin(self.verify_earlier_run(&partition, &start)).await?;
        }
        // The rows of a follower may be old, so the leader checks a forwarded call again.
        self.0.verify_start(&partition, &start).await?;
        self.0.use_first_spelling_in(&partition, &mut start)?;
        if has_exact_time {
            self.verify_start_time(&partition, &start).await?;
        }
        match deadline {
            Some(deadline) => self.start_and_wait(&partition, start, call, deadline).await,
            None => self.propose_start(&partition, start, &call).await,
        }
    }

    /// Refuses to replace a finished run of a workflow that the caller's API key is not meant for.
    async fn verify_earlier_run(&self, partition: &Partition, start: &Start) -> Result<(), Status> {
        let new = start.clone();
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            let level = rows.partition()?.unwrap_or_default().level;
            let earlier = rows.finished(&new.run)?;
            let replaced = earlier.filter(|earlier| begins_generation(&new, earlier, level));
            Ok(replaced.map(|run| run.workflow.clone()))
        });
        let (workflow, _) = read.await?;
        let caller = Caller::current();
        if workflow.is_none_or(|workflow| caller.permits_workflow(workflow.as_str())) {
            return Ok(());
        }
        let message = format!(
            "run {} belongs to a workflow for which the API key is not meant; choose another ID",
            start.run
        );
        Err(status::with_code(codes::OUTSIDE_LIMITS, message))
    }

    /// Refuses another start time for a run that the same call has scheduled. The core does not compare start times,
    /// because they may be relative to the call.
    async fn verify_start_time(&self, partition: &Partition, start: &Start) -> Result<(), Status> {
        let Some(request) = start.request.clone() else {
            return Ok(());
        };
        let (id, digest) = (start.run.clone(), digest_of(start, &start.order));
        let call = CallIdentity::of_start(&id, &request, digest);
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            let is_repeat = call.is_remembered(rows)?;
            let run = rows.run(&id)?;
            let scheduled = run.and_then(|run| match run.mode {
                Mode::Scheduled { at } => Some(at),
                _ => None,
            });
            Ok(scheduled.filter(|_| is_repeat))
        });
        let (scheduled, _) = read.await?;
        if scheduled.is_none() || scheduled == start.at {
            return Ok(());
        }
        let target = CallTarget::Run(start.run.clone());
        Err(status::rejected(&Rejected::KeyReused { target, request }))
    }

    /// Starts a run and waits for its end. The waiting happens on this node, because the leader may change before then.
    async fn start_and_wait(
        &self,
        partition: &Partition,
        start: Start,
        call: Call<v1::StartRequest>,
        deadline: Instant,
    ) -> Result<Response<v1::StartReply>, Status> {
        let mut id = start.run.clone();
        let mut watch = partition.end_watchers.watch(&id);
        let mut next_change = watch.subscribe();
        let mut response = self.propose_start(partition, start, &call).await?;
        drop(call); // its input is stored, and the run may take long
        Memory::current().release();
        let reply = response.get_mut();
        if reply.run_id != id.as_str() {
            id = RunId::from_stored(&reply.run_id); // this run has taken the start
            watch = partition.end_watchers.watch(&id);
            next_change = watch.subscribe();
        }
        let last_read = if reply.created {
            if !catches_up(partition, reply.position, deadline).await {
                return Ok(response);
            }
            None // the run has just started, so its end is still to come
        } else {
            let freshness = freshness(partition.number, false, reply.position);
            Some(self.describe(partition, &id, freshness).await?)
        };
        let last_read = self
            .wait_for_end(partition, &id, &watch, next_change, last_read, deadline)
            .await?;
        let last_run = last_read.as_ref().and_then(|last| last.run.as_ref());
        if let Some(summary) = last_run.and_then(|run| run.summary.as_ref()) {
            // A later generation may have begun since the first call with this key.
            reply.generation = summary.generation;
            reply.version = summary.version;
            reply.status = summary.status;
        }
        reply.run = last_read.filter(is_final).and_then(|last| last.run);
        Ok(response)
    }

    /// Starts a run, or finds the run that already has its ID.
    fn propose_start(
        &self,
        partition: &Partition,
        start: Start,
        call: &Call<v1::StartRequest>,
    ) -> impl Future<Output = Result<Response<v1::StartReply>, Status>> {
        let run = NewRun {
            id: start.run.clone(),
            workflow: start.workflow.clone(),
            // A time may have passed already, which only the clock of the cluster decides.
            is_ready: start.at.is_none() && start.order.serial_key.is_none(),
        };
        let command = ClientCommand::Start(start);
        async move {
            let warnings = warnings_of(&command);
            let mut response = self.propose_run(partition, run, command, call).await?;
            response.get_mut().warnings = warnings;
            Ok(response)
        }
    }

    /// Proposes a command that starts a run, and describes the run that it has started or found.
    pub(super) async fn propose_run<M: Message + Clone + 'static>(
        &self,
        partition: &Partition,
        run: NewRun,
        command: ClientCommand,
        call: &Call<M>,
    ) -> Result<Response<v1::StartReply>, Status> {
        let NewRun {
            id,
            workflow,
            is_ready,
        } = run;
        let convert = |reply, position| {
            let reply = start_reply(reply, &id, position);
            if reply.as_ref().is_ok_and(|reply| reply.created) {
                partition.run_metrics.count_started(&workflow);
            }
            reply
        };
        let proposed = self.0.propose(partition, command, call, convert);
        let mut response = proposed.await?;
        let reply = response.get_mut();
        let has_status = reply.run_id != id.as_str() || (reply.created && is_ready);
        if !has_status {
            let freshness = freshness(partition.number, false, reply.position);
            let generation = Generation(reply.generation);
            let status = self.status_of_generation(partition, &id, generation, freshness);
            reply.status = status.await?.into();
        }
        Ok(response)
    }
}

/// Names the attributes that a start leaves out.
fn warnings_of(command: &ClientCommand) -> Vec<v1::Warning> {
    let ClientCommand::Start(start) = command else {
        return Vec::new();
    };
    let warnings = start.warnings.iter().map(|warning| v1::Warning {
        left_out: warning.left_out.clone(),
        reason: warning.reason.clone(),
    });
    warnings.collect()
}

/// Waits until this replica has the run that the leader has started. Before that, it may have an earlier one with the
/// same ID, or none. Returns whether it has caught up by the deadline.
async fn catches_up(
    partition: &Partition,
    started: Option<v1::Position>,
    deadline: Instant,
) -> bool {
    let started = started.unwrap_or_default().index;
    let mut applied = partition.replica.applied();
    let caught_up = timeout_at(deadline, applied.wait_for(|applied| *applied >= started)).await;
    matches!(caught_up, Ok(Ok(_)))
}

/// The answer to a start. It lacks the status of a run that existed before under this ID.
fn start_reply(
    reply: Reply,
    run: &RunId,
    position: v1::Position,
) -> Result<v1::StartReply, Status> {
    let status = match &reply {
        Reply::Started { created: true, .. } => v1::RunStatus::Ready,
        Reply::Merged { status, .. } => wire::status_to_wire(*status),
        _ => v1::RunStatus::Unspecified,
    };
    let (run, generation, version, created) = match reply {
        Reply::Started {
            generation,
            version,
            created,
        } => (run.clone(), generation, version, created),
        Reply::Merged {
            run,
            generation,
            version,
            ..
        } => (run, generation, version, false),
        _ => return Err(status::unexpected_reply("a start")),
    };
    Ok(v1::StartReply {
        position: Some(position),
        run_id: run.as_str().to_owned(),
        generation: generation.0,
        version: version.0,
        created,
        run: None,
        status: status.into(),
        warnings: Vec::new(),
    })
}
