//! Implements `Work.Attach`, the stream between a node and a worker.
//!
//! Commands of a worker are proposed in the order in which they arrive. A reply says so if the
//! outcome of a command is unknown, and the worker then sends the command again. No task waits for
//! the log: replies are queued on the thread that applied the entry.

mod children;
mod forward;
mod inbox;
mod made_work;
mod protocol;
mod save;
mod warnings;

use std::{
    mem,
    pin::pin,
    slice,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use futures::stream::{self, BoxStream};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};
use tonic::{Request, Response, Status, Streaming};

use holdfast_codec::wire::{self, BadRequest, offers::HeldLeases, payloads::StepOutputs};
use holdfast_proto::{
    codes, names,
    parts::{PartReceiver, PartSender},
    v1::{self, from_worker::Message as FromWorker, to_worker::Message as ToWorker},
};
use holdfast_raft::{GroupId, Position, ProposeError};
use holdfast_scheduler::{
    bounds::NAME_BYTES_MAX,
    entry::{Advance, ClientCommand, SetShare},
    ids::{Fence, SessionId},
    large_payload,
    reply::{Rejected, Reply},
};

pub use self::protocol::PROTOCOL;
use self::{forward::ForwardedStream, inbox::Inbox, protocol::verify_protocol};
use super::{Api, access::Caller, memory::MessageMemory, outbound::outbound, position, status};
use crate::{
    leader::{Heartbeat, ToLeader},
    machine::Proposal,
    partitions::Partition,
    time::clock::millis,
    workers::{
        promised_terms,
        streams::{AdvanceResult, AttachedWorker, Outgoing, Stream},
    },
};

/// How long a new stream may stay without its first message.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// When a worker sends a command again that was refused because the disk is full.
const DISK_RETRY: Duration = Duration::from_secs(1);
/// Commands of one stream that have not been applied yet: four full log entries. At this limit, the
/// stream is no longer read.
const IN_FLIGHT_MAX: usize = 2_048;

pub struct WorkApi(pub Arc<Api>);

type AttachStream = BoxStream<'static, Result<v1::ToWorker, Status>>;

grpc_service! {
    work_server::Work for WorkApi with AttachStream {
        attach(Streaming<v1::FromWorker>) -> AttachStream;
    }
}

impl WorkApi {
    async fn attach(
        &self,
        request: Request<Streaming<v1::FromWorker>>,
    ) -> Result<Response<AttachStream>, Status> {
        let (metadata, _, mut inbound) = request.into_parts();
        let mut hello = receive_hello(&mut inbound).await?;
        if let Err(refusal) = verify_protocol(&hello) {
            let message = Some(ToWorker::Refused(refusal));
            let only = stream::iter([Ok(v1::ToWorker { message })]);
            return Ok(Response::new(Box::pin(only)));
        }
        hello.queue = names::normalize(&hello.queue).into_owned();
        verify_limits(&hello)?;
        let partition = self
            .0
            .numbered_partition("hello.partition", hello.partition)?;
        forward::verify_cluster(&self.0, &hello)?;
        if let Some(forwarded) = ForwardedStream::if_needed(&self.0, &partition, &hello) {
            return Ok(Response::new(forwarded.start(&metadata, hello, inbound)));
        }
        let caller = Caller::current();
        self.0
            .verify_workflows_of_worker(&partition, &caller, &hello)
            .await?;
        let mut held = held_leases(&hello).map_err(status::bad_request)?;
        held.limited_to = caller.workflow_limits();
        let (stream, queue) = Stream::open(held);
        let parts = hello.accepts_parts.then(PartSender::default);
        let is_delayed = Arc::<AtomicBool>::default();
        let reader = StreamReader {
            api: Arc::clone(&self.0),
            partition: Arc::clone(&partition),
            caller,
            stream,
            in_flight: Arc::new(Semaphore::new(IN_FLIGHT_MAX)),
            is_delayed: Arc::clone(&is_delayed),
            commit_seconds: metrics::histogram!("holdfast_step_commit_seconds"),
        };
        // The task ends with the stream: when the worker disconnects, or after the last message.
        tokio::spawn(reader.run(hello, inbound));
        let messages = outbound(partition, parts, is_delayed, queue);
        Ok(Response::new(messages))
    }
}

async fn receive_hello(inbound: &mut Streaming<v1::FromWorker>) -> Result<v1::Hello, Status> {
    let first = timeout(HELLO_TIMEOUT, inbound.message()).await;
    let first = first.map_err(|_| status::invalid("hello", "not received within 10 s"))??;
    match first.and_then(|first| first.message) {
        Some(FromWorker::Hello(hello)) => Ok(hello),
        _ => Err(status::invalid(
            "hello",
            "must be the first message on a work stream",
        )),
    }
}

/// Refuses a worker of a queue or a workflow that its API key is not meant for.
fn verify_limits(hello: &v1::Hello) -> Result<(), Status> {
    let caller = Caller::current();
    caller.verify_queue(&hello.queue)?;
    if hello.workflows.is_empty() && !hello.steps.is_empty() {
        caller.verify_steps_alone(Some(&hello.queue))?;
    }
    let mut workflows = hello.workflows.iter();
    workflows.try_for_each(|workflow| caller.verify_workflow(&workflow.name))
}

fn refused(error: &Status) -> ToWorker {
    ToWorker::Refused(v1::Refused {
        code: codes::INVALID_INPUT.id.to_owned(),
        message: error.message().to_owned(),
    })
}

/// What a worker reports about itself, with the leases that it still holds when it attaches again.
fn held_leases(hello: &v1::Hello) -> Result<AttachedWorker, BadRequest> {
    let workflows = hello.workflows.iter();
    let workflows = workflows.map(|workflow| format!("{}@v{}", workflow.name, workflow.version));
    Ok(AttachedWorker {
        sdk: hello.sdk.chars().take(NAME_BYTES_MAX).collect(),
        queue: hello.queue.clone(),
        workflows: workflows.collect(),
        leases: HeldLeases::of(hello)?,
        outputs: StepOutputs::of(hello),
        forwarded_by: hello.forwarded_by.as_ref().map(|by| by.node),
        ..AttachedWorker::default()
    })
}

/// Reads what a worker sends on its stream. `outbound` writes the other half of the stream.
struct StreamReader {
    api: Arc<Api>,
    partition: Arc<Partition>,
    stream: Stream,
    /// The worker with its API key.
    caller: Caller,
    in_flight: Arc<Semaphore>,
    /// Whether messages to the worker wait for a large one.
    is_delayed: Arc<AtomicBool>,
    commit_seconds: metrics::Histogram,
}

/// A message that a worker sends in parts.
#[derive(Default)]
struct LargeMessage {
    parts: PartReceiver,
    memory: MessageMemory,
}

impl StreamReader {
    async fn run(self, hello: v1::Hello, inbound: Streaming<v1::FromWorker>) {
        let session = match self.greet(&hello).await {
            Ok((session, welcome)) => {
                self.stream
                    .send(Outgoing::Message(ToWorker::Welcome(welcome)));
                session
            }
            Err(refusal) => return self.stream.end(refusal),
        };
        let Partition {
            streams, leader, ..
        } = &*self.partition;
        streams.insert(session, self.stream.clone());
        if leader.send(ToLeader::Opened(session)).await.is_ok() {
            self.serve(session, inbound).await;
        }
        if streams.remove(session, self.stream.id()) {
            drop(leader.send(ToLeader::Closed(session)).await); // fails only if the node shuts down
        }
        self.stream.send(Outgoing::End(None));
    }

    /// Attaches the worker to a session.
    /// An error is the last message that the worker gets on this stream.
    #[expect(clippy::result_large_err, reason = "it is returned once for a stream")]
    async fn greet(&self, hello: &v1::Hello) -> Result<(SessionId, v1::Welcome), ToWorker> {
        // Otherwise one worker could choose how long leaders wait for all of them.
        if promised_terms::lease_of(&hello.process).is_some() {
            let problem = "only nodes create IDs of this form; use a UUID";
            return Err(refused(&status::invalid("process", problem)));
        }
        let mut attach = wire::attach(hello, PROTOCOL).map_err(|error| wire::refusal(&error))?;
        for ((name, spec), declared) in attach.limits.iter_mut().zip(&hello.limits) {
            let declared = declared.spec.unwrap_or_default();
            *spec = self
                .api
                .share_of(&self.partition, name, *spec, &declared)
                .map_err(|error| refused(&error))?;
        }
        let (requested, entities) = (attach.session, attach.entities.clone());
        let replica = &self.partition.replica;
        if replica.is_cut_off() {
            return Err(self.partition.moved_message());
        }
        // A worker that has attached can begin timers and steps.
        self.partition.end_of_claim().await;
        let attached = replica
            .propose(Proposal::from(ClientCommand::Attach(attach)))
            .await;
        match attached {
            Ok((Reply::Attached { session, warnings }, at)) => {
                if self.has_lost_workflow(hello).await {
                    return Err(self.partition.moved_message()); // it is refused when it attaches again
                }
                let mut welcome = self.welcome(session, warnings, at);
                if requested.is_none() {
                    welcome.warnings.extend(self.warn_of_shared_versions());
                    welcome
                        .warnings
                        .extend(self.warn_of_long_memories(&entities).await);
                }
                Ok((session, welcome))
            }
            Ok((Reply::Rejected(rejected @ Rejected::SessionEnded(_)), _)) => {
                Err(ToWorker::SessionEnded(v1::SessionEnded {
                    session: requested.unwrap_or_default().0,
                    why: rejected.to_string(),
                }))
            }
            Ok((Reply::Rejected(rejected), _)) => Err(ToWorker::Refused(v1::Refused {
                code: wire::error_code(&rejected).id.to_owned(),
                message: rejected.to_string(),
            })),
            Ok(_) => Err(ToWorker::Refused(v1::Refused {
                code: codes::INVARIANT_BROKEN.id.to_owned(),
                message: "internal error: wrong type of reply to an attach; please report this"
                    .to_owned(),
            })),
            // Every other node would refuse it, too.
            Err(error @ ProposeError::TooLarge { .. }) => Err(ToWorker::Refused(v1::Refused {
                code: codes::TOO_LARGE.id.to_owned(),
                message: format!("this worker registers too much at once: {error}"),
            })),
            // The worker attaches at the new leader, with the same session.
            Err(_) => Err(self.partition.moved_message()),
        }
    }

    /// Whether a worker of another queue may have registered one of the workflows since this worker was checked.
    async fn has_lost_workflow(&self, hello: &v1::Hello) -> bool {
        let verified = self
            .api
            .verify_workflows_of_worker(&self.partition, &self.caller, hello);
        verified.await.is_err()
    }

    fn welcome(&self, session: SessionId, warnings: Vec<String>, at: Position) -> v1::Welcome {
        v1::Welcome {
            session: session.0,
            protocol: PROTOCOL.0,
            beat_ms: millis(self.api.lease.beat),
            term_ms: self.partition.offered_term_ms(),
            stop_margin_ms: millis(self.api.stop_margin),
            position: Some(position(at)),
            warnings,
            accepts_parts: true,
            forwarded_by: None,
        }
    }

    /// Handles messages until the worker disconnects or violates the protocol.
    async fn serve(&self, session: SessionId, inbound: Streaming<v1::FromWorker>) {
        let mut inbox = Inbox::new(inbound);
        let mut large = LargeMessage::default();
        let mut broken = pin!(self.stream.broken());
        loop {
            let message = tokio::select! {
                message = inbox.next() => message,
                () = &mut broken => return,
            };
            let Some(message) = message else { return };
            let mut handling = pin!(self.receive(session, message, &mut large));
            let handled = loop {
                tokio::select! {
                    biased;
                    handled = &mut handling => break handled,
                    // To store a large payload can take longer than a lease term, and other messages wait for that.
                    beat = inbox.next_beat() => {
                        let beat = v1::Beat { delayed: true, ..beat };
                        self.beat(session, &beat).await;
                    }
                }
            };
            if let Err(error) = handled {
                return self.stream.end(wire::refusal(&error));
            }
        }
    }

    async fn beat(&self, session: SessionId, beat: &v1::Beat) {
        let heartbeat = Heartbeat::Stream {
            session,
            number: beat.number,
            is_stalled: beat.stalled,
            is_delayed: beat.delayed || self.is_delayed.load(Ordering::Relaxed),
        };
        drop(self.partition.heartbeats.send(heartbeat).await); // fails only if the node shuts down
    }

    /// Handles a message. Of a large one that comes in parts, this is called with each of them.
    async fn receive(
        &self,
        session: SessionId,
        message: FromWorker,
        large: &mut LargeMessage,
    ) -> Result<(), BadRequest> {
        // The memory is free again when the message has been handled.
        let (whole, _memory) = match message {
            FromWorker::Part(part) => match self.add_part(&part, large).await? {
                Some(whole) => (whole, mem::take(&mut large.memory)),
                None => return Ok(()),
            },
            message => (message, MessageMemory::default()),
        };
        self.handle(session, whole).await
    }

    /// Returns the message once it is complete.
    async fn add_part(
        &self,
        part: &v1::Part,
        large: &mut LargeMessage,
    ) -> Result<Option<FromWorker>, BadRequest> {
        let received_bytes = large.parts.received_bytes() + part.data.len();
        let memory = &self.api.worker_memory;
        memory.grow(&mut large.memory, received_bytes).await;
        let received = ToWorker::PartReceived(v1::PartReceived {});
        self.stream.send(Outgoing::Message(received));
        let field = "part";
        let added = large.parts.add::<v1::FromWorker>(part);
        let whole = added.map_err(|why| BadRequest::Invalid { field, why })?;
        Ok(whole.and_then(|whole| whole.message))
    }

    async fn handle(&self, session: SessionId, message: FromWorker) -> Result<(), BadRequest> {
        match message {
            FromWorker::Advance(advance) => self.advance(advance).await,
            FromWorker::Beat(beat) => self.beat(session, &beat).await,
            FromWorker::Credit(credit) => self.credit(session, credit).await,
            FromWorker::Report(report) => self.report(report).await?,
            FromWorker::Progress(progress) => self.progress(progress).await,
            FromWorker::Abandon(attempt) => {
                let given_up = Heartbeat::GivenUp(session, Fence::from_wire(attempt.fence));
                drop(self.partition.heartbeats.send(given_up).await); // fails only if the node shuts down
            }
            FromWorker::Save(save) => self.save(save).await,
            FromWorker::Emit(emit) => self.emit(emit).await,
            FromWorker::Replayed(replayed) => self.partition.replays.complete(replayed),
            FromWorker::Return(leases) => {
                let returned = wire::return_leases(leases, session)?;
                self.propose_unanswered(ClientCommand::ReturnLeases(returned))
                    .await;
            }
            FromWorker::Share(share) => self.set_share(session, share).await,
            FromWorker::NeedJournal(drive) => {
                let (run, fence) = (wire::run_id(&drive.run)?, Fence::from_wire(drive.fence));
                self.notify_leader(ToLeader::NeedJournal(session, run, fence))
                    .await;
            }
            FromWorker::Goodbye(_) => {
                let stream = self.stream.clone();
                self.propose(ClientCommand::Detach(session), move |_| {
                    stream.send(Outgoing::End(None));
                })
                .await;
            }
            FromWorker::PartReceived(_) => self.stream.send(Outgoing::PartConfirmed),
            FromWorker::Part(_) => {
                return Err(BadRequest::Invalid {
                    field: "part",
                    why: "must not contain another part".to_owned(),
                });
            }
            FromWorker::Hello(_) => {
                return Err(BadRequest::Invalid {
                    field: "hello",
                    why: "may be sent only once on a stream".to_owned(),
                });
            }
        }
        Ok(())
    }

    async fn credit(&self, session: SessionId, credit: v1::Credit) {
        let v1::Credit {
            drives,
            steps,
            forgotten_fence,
            leaving,
            unused_drives,
        } = credit;
        let held = &self.stream.worker().leases;
        held.forget_functions(Fence::from_wire(forgotten_fence));
        if leaving {
            self.notify_leader(ToLeader::Draining(session)).await;
        }
        self.notify_leader(ToLeader::Credit {
            session,
            stream: self.stream.id(),
            drives,
            steps,
        })
        .await;
        if let Some(unused) = unused_drives {
            let stream = self.stream.id();
            let message = ToLeader::UnusedDrives {
                session,
                stream,
                unused,
            };
            self.notify_leader(message).await;
        }
    }

    async fn set_share(&self, session: SessionId, share: v1::Share) {
        let share = wire::share(share);
        self.propose_unanswered(ClientCommand::SetShare(SetShare { session, share }))
            .await;
    }

    /// Proposes a command that the worker does not send again. If it fails, the worker has to attach again. It then states
    /// its share, and gets the leases that it has returned once more.
    async fn propose_unanswered(&self, command: ClientCommand) {
        let (stream, partition) = (self.stream.clone(), Arc::clone(&self.partition));
        self.propose(command, move |result| {
            if result.is_err() {
                stream.end(partition.moved_message());
            }
        })
        .await;
    }

    async fn notify_leader(&self, message: ToLeader) {
        drop(self.partition.leader.send(message).await); // fails only if the node shuts down
    }

    async fn permit(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.in_flight).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Proposes a command without waiting for its result.
    /// `done` runs on the thread that applied the entry.
    async fn propose(
        &self,
        mut command: ClientCommand,
        done: impl FnOnce(Result<(Reply, Position), ProposeError>) + Send + 'static,
    ) {
        if self.api.disk.verify_command(&command).is_err() {
            // The worker keeps the command and sends it again.
            return done(Err(ProposeError::Overloaded {
                group: GroupId(self.partition.number),
                queued_bytes: 0,
                retry_after: DISK_RETRY,
            }));
        }
        let (received, commit_seconds) = (Instant::now(), self.commit_seconds.clone());
        let permit = self.permit().await;
        // Meanwhile, only heartbeats are read, so that the commands of the worker keep their order.
        let parts = large_payload::take_parts(&mut command);
        if let Err(error) = self.partition.store_parts(&parts).await {
            return done(Err(error));
        }
        self.partition
            .replica
            .propose_with(Proposal::from(command), move |result| {
                if result.is_ok() {
                    commit_seconds.record(received.elapsed());
                }
                done(result);
                drop(permit);
            });
    }

    async fn advance(&self, message: v1::Advance) {
        let refusal = v1::Advanced {
            run: message.run.clone(),
            fence: message.fence,
            number: message.number,
            outcome: v1::AdvanceOutcome::Refused.into(),
            ..v1::Advanced::default()
        };
        let advance = match self.decode_advance(message) {
            Ok(advance) => advance,
            Err(error) => {
                let refusal = v1::Advanced {
                    code: error.code().id.to_owned(),
                    detail: error.to_string(),
                    ..refusal
                };
                return self
                    .stream
                    .send(Outgoing::Message(ToWorker::Advanced(refusal)));
            }
        };
        let (run, fence, number) = (advance.run.clone(), advance.fence, advance.number.0);
        if !self.admits_made_work(&advance) {
            return self.stream.send(Outgoing::Advanced(AdvanceResult {
                run,
                fence,
                number,
                result: Err(ProposeError::Unknown),
                failed: Vec::new(),
            }));
        }
        let stream = self.stream.clone();
        let partition = Arc::clone(&self.partition);
        let (children, starting) = (children::requested(&advance), children::starting(&advance));
        let mut failed = wire::failed_attempts(&advance.results);
        let command = ClientCommand::Advance(advance);
        self.propose(command, move |result| {
            if let Ok((Reply::Advanced(advanced), _)) = &result {
                children::count_started(&partition.run_metrics, &children, advanced);
            } else {
                failed.clear(); // no result was recorded
            }
            match result {
                // The command was not appended here. The worker sends it to the new leader.
                Err(ProposeError::NotLeader { .. } | ProposeError::Stopped) => {
                    stream.end(partition.moved_message());
                }
                result => stream.send(Outgoing::Advanced(AdvanceResult {
                    run,
                    fence,
                    number,
                    result,
                    failed,
                })),
            }
        })
        .await;
        if !starting.is_empty() {
            // If the inbox is full, the leader grants the children once they have started.
            let starting = ToLeader::ChildrenStarting(starting);
            drop(self.partition.leader.try_send(starting));
        }
    }

    fn decode_advance(&self, message: v1::Advance) -> Result<Advance, BadRequest> {
        let mut advance = wire::advance(message)?;
        if advance.protocol > PROTOCOL {
            return Err(BadRequest::Invalid {
                field: "protocol",
                why: "newer than the protocol in Welcome".to_owned(),
            });
        }
        self.refuse_children(&mut advance);
        self.limit_requests(&mut advance);
        Ok(advance)
    }

    async fn report(&self, message: v1::Report) -> Result<(), BadRequest> {
        let (run, entry, fence) = (message.run.clone(), message.entry, message.fence);
        let mut report = wire::report(message)?;
        let api = &self.api;
        let marked = api.mark_unsure_if_unreadable(&self.partition, &mut report);
        drop(marked); // if the rows cannot be decoded, this is logged, and the output counts
        let failed = wire::failed_attempts(slice::from_ref(&report.result)).pop();
        let stream = self.stream.clone();
        let partition = Arc::clone(&self.partition);
        let command = ClientCommand::Report(report);
        self.propose(command, move |result| {
            let (outcome, at) = match result {
                Ok((reply, at)) => (wire::report_outcome(&reply), Some(at)),
                Err(ProposeError::NotLeader { .. } | ProposeError::Stopped) => {
                    return stream.end(partition.moved_message());
                }
                Err(_) => (v1::ReportOutcome::Unknown, None),
            };
            let reported = v1::Reported {
                run,
                entry,
                fence,
                outcome: outcome.into(),
                position: at.map(position),
                next_try: failed.filter(|_| outcome == v1::ReportOutcome::Accepted),
            };
            stream.send(Outgoing::Reported(reported));
        })
        .await;
        Ok(())
    }

    /// Records the progress of a step.
    /// A message without progress is only a heartbeat of the attempt.
    async fn progress(&self, message: v1::Progress) {
        // The attempt is alive even if its progress is invalid, or if a full disk keeps it from being recorded.
        let alive = Heartbeat::Attempt(Fence::from_wire(message.fence));
        drop(self.partition.heartbeats.send(alive).await); // fails only if the node shuts down
        match wire::progress(message) {
            // If the stream ended, all steps of the worker would stop.
            Err(error) => self.stream.send(Outgoing::Message(wire::refusal(&error))),
            Ok(progress) if progress.progress.is_empty() => {}
            // The result does not matter: the next message contains newer progress.
            Ok(progress) => {
                self.propose(ClientCommand::Progress(progress), |_| {})
                    .await;
            }
        }
    }
}
