//! The work stream to the leader of a partition: heartbeats, assignments, Advances and reports.
//!
//! A stream reconnects by itself. All streams share a thread of their own, so that a step that blocks its thread cannot
//! delay heartbeats. For the same reason, the codec of the program is never called on this thread, and no stream waits
//! for the driver thread as long as it has a session.
//!
//! Invariants: messages that the node has not answered are sent again unchanged. When a session ends, all of its fences
//! are dropped before a new session starts.

mod attach;
mod cuts;
mod held_runs;
mod in_flight;
mod open_stream;
mod pending_saves;
mod route;
mod run_credit;
mod search;

use std::{collections::HashMap, ops::ControlFlow, pin::pin, sync::Arc, time::Duration};

use futures::future::{Fuse, FusedFuture, FutureExt};
use holdfast_proto::{
    codes,
    v1::{self, from_worker::Message as FromWorker, to_worker::Message as ToWorker},
};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until, timeout, timeout_at},
};
use tokio_stream::StreamExt;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::{
    assignment::{self, Assignment},
    executor::Executor,
    intake::Intake,
    lease::LeaseTimes,
    messages::{DriverSender, ToDriver, ToNode},
    registry::Registry,
    replay_requests::{IncompleteReplays, Replayer},
    shares::Shares,
    stream_message::StreamMessage,
};
use crate::{
    call::{Caller, is_same_address},
    error::ClientError,
    notice,
};
use attach::Attached;
use cuts::{Cut, Cuts};
use open_stream::{Disconnected, OpenStream};
use search::Search;

pub(super) use held_runs::HeldRuns;
pub(super) use pending_saves::PendingSaves;

/// The number of further messages in one direction that are handled before those in the other one.
const BATCH: usize = 256;
/// If the node does not know the outcome of a message yet, the message is sent again after this time.
const RESEND_AFTER: Duration = Duration::from_millis(100);
/// The worker updates its list of nodes each time it has sent this number of heartbeats.
const UPDATE_EVERY_HEARTBEATS: u64 = 10;
/// On an indirect stream it also tries the address of the leader, for the first time after this number of heartbeats.
const FIRST_TRY_AFTER_HEARTBEATS: u64 = 2;
/// Before the worker gives a stream up, it waits this long for a message that is on its way.
const LATE_MESSAGE_WITHIN: Duration = Duration::from_millis(100);
/// How long the end of the stream waits until the node has read the last message.
const GOODBYE_WITHIN: Duration = Duration::from_secs(1);

pub(super) struct PartitionStream {
    pub(super) partition: u32,
    pub(super) caller: Caller,
    pub(super) registry: Arc<Registry>,
    pub(super) drivers: DriverSender,
    pub(super) executor: Executor,
    pub(super) inbox: mpsc::UnboundedReceiver<ToNode>,
    pub(super) lease_times: LeaseTimes,
    /// Cancelled when the worker stops taking new work.
    pub(super) shutting_down: CancellationToken,
    /// Cancelled when nodes have recorded everything that the worker has begun. It begins nothing more.
    pub(super) all_recorded: CancellationToken,
    /// Cancelled when the worker has finished its work.
    pub(super) closed: CancellationToken,
    /// Ends the worker with an error.
    pub(super) failure: mpsc::UnboundedSender<ClientError>,
    /// `None` without a capacity, or with only one partition.
    pub(super) shares: Option<Arc<Mutex<Shares>>>,
    /// The session at the node. 0: none.
    pub(super) session: u64,
    pub(super) held_runs: HeldRuns,
    /// The streams of all partitions share it.
    pub(super) intake: Arc<Mutex<Intake>>,
    /// Reports that the node has not answered, by fence.
    pub(super) reports: HashMap<u64, v1::Report>,
    pub(super) saves: PendingSaves,
    pub(super) batches: PendingSaves,
    /// The newest progress of attempts, by fence. Nodes do not answer it, so it is kept as long as its attempt.
    pub(super) progress: HashMap<u64, v1::Progress>,
    pub(super) replays: IncompleteReplays,
    /// The worker drops suspended functions if it has too many. Those that it drove last under this fence or an older
    /// one may be gone.
    pub(super) forgotten: u64,
}

/// What the node sends next. `None` and errors mean that the connection is lost.
type Reply = Option<Result<v1::ToWorker, Status>>;

/// Why an open stream has ended.
enum End {
    /// The worker connects again, to this address if there is one.
    Reconnect(Option<String>),
    Cut(Cut),
    ShutDown,
}

const RECONNECT: End = End::Reconnect(None);

impl PartitionStream {
    /// Runs until the worker has shut down.
    pub(super) async fn run(mut self) {
        let (mut search, mut cuts) = (Search::start(), Cuts::default());
        let mut heartbeats = 0;
        while !self.closed.is_cancelled() {
            let route = tokio::select! {
                route = self.next_route(&mut search) => route,
                () = self.closed.cancelled() => return, // the partition may never have a leader
            };
            match self.attach(&route).await {
                Ok(Attached::Open(mut stream)) => {
                    let address = route.address();
                    stream.first_patience = cuts.first_patience;
                    stream.earlier_heartbeats = heartbeats;
                    // It is announced once for each worker, and not for each partition.
                    let is_news = !cuts.are_repeated()
                        || search.backoff.elapsed() > notice::UNREACHABLE_AFTER;
                    if self.partition == 1 && is_news {
                        notice::connected(address, stream.forwarded_by, &self.registry.hello());
                    }
                    let end = match self.serve(&mut stream, address).await {
                        Ok(end) => end,
                        Err(Disconnected) => self.read_to_end(&mut stream).await,
                    };
                    heartbeats += stream.heartbeat;
                    search = Search::after(&stream);
                    match end {
                        End::ShutDown => return,
                        End::Cut(cut) => search.slow_down(cuts.note(address, &stream, &cut)),
                        End::Reconnect(next) => {
                            cuts = Cuts::default();
                            search.follow(next);
                        }
                    }
                }
                Ok(Attached::Moved(next)) => search.moved(&self.caller, &route, next),
                Ok(Attached::Unreachable(reason)) => {
                    search.unreachable(&self.caller, &route, &reason);
                }
                Ok(Attached::Refused(refusal)) => match final_error(&refusal) {
                    Some(error) => {
                        drop(self.failure.send(error)); // fails only if the worker ends anyway
                        return;
                    }
                    None => search.refused(&refusal),
                },
                Err(reason) => search.failed(&self.caller, &route, &reason),
            }
            let ready = async {
                search.pause().await;
                self.wait_for_end_of_session().await;
            };
            tokio::select! {
                () = ready => {}
                () = self.closed.cancelled() => return,
            }
        }
    }

    /// Waits until the driver thread has dropped the runs of a session that has ended. Until then, it may start steps
    /// that were granted in that session, and the leases of the next one would let them run.
    async fn wait_for_end_of_session(&self) {
        if self.session == 0 {
            let (answer, caught_up) = oneshot::channel();
            self.drivers.send(ToDriver::CatchUp(answer));
            drop(caught_up.await); // fails only after the worker has shut down
        }
    }

    /// Exchanges messages until the stream ends.
    async fn serve(&mut self, stream: &mut OpenStream, address: &str) -> Result<End, Disconnected> {
        self.send_unanswered(stream).await?;
        let mut newest_leader = pin!(Fuse::terminated());
        let mut reached_leader = pin!(Fuse::terminated());
        let mut silent_at = None;
        let mut better_way = pin!(Fuse::terminated());
        let mut intake_ticks = run_credit::ticks();
        loop {
            self.send_credit(stream).await?;
            stream.send_waiting().await?;
            let resend_at = stream.to_resend.front().map(|(at, _)| *at);
            if silent_at != stream.silent_at() {
                silent_at = stream.silent_at();
                better_way.set(self.wait_for_better_way(stream, address).fuse());
            }
            tokio::select! {
                reply = stream.replies.next() => {
                    if let ControlFlow::Break(end) = self.handle_replies(stream, reply) {
                        return Ok(end);
                    }
                }
                message = self.inbox.recv() => match message {
                    Some(message) => self.send_queued(stream, message).await?,
                    None => return Ok(End::ShutDown),
                },
                _ = stream.heartbeats.tick() => {
                    // A leader that has lost its quorum does not echo heartbeats, and may not know that there is a new
                    // leader. The same question updates the list of nodes, because a stream may last longer than all
                    // nodes that the worker knew at first.
                    let since_update = stream.heartbeat % UPDATE_EVERY_HEARTBEATS;
                    let is_due = stream.has_unanswered_heartbeat() || since_update == 0;
                    if stream.is_direct && is_due && newest_leader.is_terminated() {
                        newest_leader.set(find_newest_leader(self.caller.clone(), self.partition).fuse());
                    }
                    if !stream.is_direct && since_update == FIRST_TRY_AFTER_HEARTBEATS && reached_leader.is_terminated() {
                        reached_leader.set(find_reached_leader(self.caller.clone(), self.partition).fuse());
                    }
                    self.forget_old_progress();
                    stream.send_heartbeat(&self.registry.is_stalled).await?;
                }
                _ = intake_ticks.tick(), if stream.is_gradual => self.tick_intake(),
                leader = &mut newest_leader => {
                    let other = leader.filter(|leader| !is_same_address(leader, address));
                    let must_leave = other.is_some() || stream.has_expired();
                    if stream.has_unanswered_heartbeat() && must_leave {
                        return Ok(End::Reconnect(other));
                    }
                }
                leader = &mut reached_leader => {
                    if leader.is_some() && !stream.is_leaving {
                        return Ok(End::Reconnect(leader));
                    }
                }
                end = &mut better_way => return Ok(end),
                () = wait_until(resend_at) => {
                    if let Some((_, answer)) = stream.to_resend.pop_front() {
                        self.resend(answer);
                    }
                }
                () = self.shutting_down.cancelled(), if !stream.is_leaving => {} // the node learns it now
                () = self.closed.cancelled() => {
                    self.say_goodbye(stream).await;
                    return Ok(End::ShutDown);
                }
            }
        }
    }

    /// Waits until the stream is silent although a node answers quickly, or for a whole term. If a proxy or all nodes are only
    /// busy, the echo arrives sooner than a new stream would be open.
    ///
    /// A direct stream ends only when its node has been replaced as unfit. Such a node may still answer keep-alives.
    fn wait_for_better_way<'a>(
        &self,
        stream: &OpenStream,
        address: &'a str,
    ) -> impl Future<Output = End> + use<'a> {
        let (silent_at, patience, term) = (stream.silent_at(), stream.patience(), stream.term);
        let (caller, partition, is_direct) =
            (self.caller.clone(), self.partition, stream.is_direct);
        async move {
            wait_until(silent_at).await;
            if is_direct {
                return End::Reconnect(Some(
                    Box::pin(caller.successor_of_unfit(partition, address)).await,
                ));
            }
            drop(timeout(term, Box::pin(caller.wait_for_quick_node(patience))).await);
            tokio::time::sleep(LATE_MESSAGE_WITHIN).await; // the end of a stall releases both answers
            End::Cut(Cut::Silent)
        }
    }

    /// Finds out why a stream accepts no more messages.
    async fn read_to_end(&mut self, stream: &mut OpenStream) -> End {
        let until = Instant::now() + LATE_MESSAGE_WITHIN;
        while let Ok(reply) = timeout_at(until, stream.replies.next()).await {
            if let ControlFlow::Break(end) = self.handle_reply(stream, reply) {
                return end;
            }
        }
        End::Cut(Cut::Closed)
    }

    /// Sends again what the last node has not answered. The report of an attempt ends its lease, so the progress, the
    /// values and the batches of attempts come first.
    async fn send_unanswered(&mut self, stream: &mut OpenStream) -> Result<(), Disconnected> {
        self.forget_old_progress();
        for progress in self.progress.values() {
            stream.send(FromWorker::Progress(progress.clone())).await?;
        }
        for message in [self.saves.messages(), self.batches.messages()].concat() {
            stream.send(message).await?;
        }
        for report in self.reports.values() {
            stream.send(FromWorker::Report(report.clone())).await?;
        }
        Ok(())
    }

    fn forget_old_progress(&mut self) {
        let (executor, partition) = (&self.executor, self.partition);
        self.progress
            .retain(|fence, _| executor.has_started(partition, *fence));
    }

    async fn send_credit(&self, stream: &mut OpenStream) -> Result<(), Disconnected> {
        if self.shutting_down.is_cancelled() {
            return stream.leave().await;
        }
        if stream.in_flight.is_full() {
            return Ok(()); // the worker takes no new work while it cannot report what it has done
        }
        self.update_run_credit(stream);
        if !stream.is_credit_due {
            return Ok(());
        }
        stream.is_credit_due = false;
        let credit = stream.credit;
        stream.credit.unused_drives = None; // it is true only now
        stream.send(FromWorker::Credit(credit)).await
    }

    /// Sends this message and those that are queued behind it, up to a limit.
    async fn send_queued(
        &mut self,
        stream: &mut OpenStream,
        first: ToNode,
    ) -> Result<(), Disconnected> {
        self.send(stream, first).await?;
        for _ in 0..BATCH {
            let Ok(next) = self.inbox.try_recv() else {
                break;
            };
            self.send(stream, next).await?;
        }
        Ok(())
    }

    async fn send_all_queued(&mut self, stream: &mut OpenStream) -> Result<(), Disconnected> {
        while let Ok(message) = self.inbox.try_recv() {
            self.send(stream, message).await?;
        }
        Ok(())
    }

    async fn send(&mut self, stream: &mut OpenStream, message: ToNode) -> Result<(), Disconnected> {
        match message {
            ToNode::Message(message) => {
                if let StreamMessage::Advance(advance) = &message {
                    notice::advance_sent(advance);
                    self.registry.missing_steps.check(&self.registry, advance);
                    self.registry
                        .undeclared_limits
                        .check(&self.registry, advance);
                    if advance.diverged.is_some() || advance.panicked.is_some() {
                        self.registry.function_failed.notify_one();
                    }
                }
                stream.send(message).await
            }
            ToNode::Report(report) => {
                self.reports.insert(report.fence, report.clone());
                stream.send(FromWorker::Report(report)).await
            }
            ToNode::Progress(progress) => {
                if !progress.progress.is_empty() {
                    self.progress.insert(progress.fence, progress.clone());
                }
                stream.send(FromWorker::Progress(progress)).await
            }
            ToNode::Save(save, answer) => {
                let (fence, number, save) = (save.fence, save.number, FromWorker::Save(save));
                stream
                    .send(self.saves.add(fence, number, save, answer))
                    .await
            }
            ToNode::Emit(emit, answer) => {
                self.note_batch(&emit);
                let (fence, number, emit) = (emit.fence, emit.number, FromWorker::Emit(emit));
                stream
                    .send(self.batches.add(fence, number, emit, answer))
                    .await
            }
            ToNode::NeedJournal(request) => {
                self.held_runs.remove(request.fence);
                stream.send(FromWorker::NeedJournal(request)).await
            }
            ToNode::DriveEnded(fence) => {
                self.held_runs.remove(fence);
                self.note_end_of_drive(stream);
                Ok(())
            }
            ToNode::Forgotten(fence) => {
                self.forgotten = self.forgotten.max(fence);
                stream.credit.forgotten_fence = self.forgotten;
                Ok(()) // sent with the next credit
            }
        }
    }

    /// Handles this reply and those that have arrived behind it, up to a limit. `Break`: the stream has to end.
    fn handle_replies(&mut self, stream: &mut OpenStream, first: Reply) -> ControlFlow<End> {
        stream.heard_at = Instant::now();
        self.handle_reply(stream, first)?;
        for _ in 0..BATCH {
            let Some(next) = stream.replies.next().now_or_never() else {
                break;
            };
            self.handle_reply(stream, next)?;
        }
        ControlFlow::Continue(())
    }

    fn handle_reply(&mut self, stream: &mut OpenStream, reply: Reply) -> ControlFlow<End> {
        let reply = match reply {
            Some(Ok(reply)) => reply,
            Some(Err(status)) => return ControlFlow::Break(End::Cut(Cut::Failed(status))),
            None => return ControlFlow::Break(End::Cut(Cut::Closed)),
        };
        match reply.message {
            Some(message) => self.handle(stream, message),
            None => ControlFlow::Continue(()), // a message of a newer release is ignored
        }
    }

    /// Handles a message of the node. `Break`: the stream has to end.
    fn handle(&mut self, stream: &mut OpenStream, message: ToWorker) -> ControlFlow<End> {
        let partition = self.partition;
        stream.in_flight.note_received(&message);
        match message {
            ToWorker::Drive(drive) => {
                self.held_runs.add(&drive);
                self.note_drive(&drive);
                self.drivers.send(ToDriver::Drive(partition, drive));
            }
            ToWorker::News(news) => self.drivers.send(ToDriver::News(partition, news)),
            message if has_unknown_outcome(&message) => {
                let resend_at = Instant::now() + RESEND_AFTER;
                stream.to_resend.push_back((resend_at, message));
            }
            ToWorker::Advanced(mut answer) => {
                let failures = self.executor.failures();
                for next in answer.next_tries.drain(..) {
                    failures.announce(partition, next.fence, next.text);
                }
                self.drivers.send(ToDriver::Advanced(partition, answer));
            }
            ToWorker::Execute(execute) => self.execute(stream, execute),
            ToWorker::Reported(answer) => {
                let next = answer.next_try.unwrap_or_default();
                let failures = self.executor.failures();
                failures.announce(partition, answer.fence, next.text);
                if self.reports.remove(&answer.fence).is_some() {
                    self.executor.forget_reported(partition, answer.fence);
                    stream.add_step_credit();
                }
            }
            ToWorker::Saved(answer) => {
                self.stop_if_stale(&answer);
                self.saves.complete(answer);
            }
            ToWorker::Emitted(answer) => {
                self.stop_if_stale(&answer);
                self.batches.complete(answer);
            }
            ToWorker::Beat(echo) => {
                stream.take_echo(echo.number);
                self.renew_leases(stream);
                self.divide_capacity(None); // the leases of another partition may have ended
            }
            ToWorker::Demand(demand) => self.divide_capacity(Some(demand)),
            ToWorker::Stop(stop) => {
                self.executor.stop(partition, stop.fence);
                self.drivers.send(ToDriver::Stop(partition, stop));
            }
            ToWorker::ConfirmStop(request) => {
                self.drivers
                    .send(ToDriver::ConfirmStop(partition, request.fence));
            }
            ToWorker::Moved(moved) => return ControlFlow::Break(End::Reconnect(address_of(moved))),
            ToWorker::SessionEnded(ended) => {
                self.end_session(&ended.why);
                return ControlFlow::Break(RECONNECT);
            }
            ToWorker::Refused(refusal) => notice::refused(&refusal),
            ToWorker::Quarantined(held) => notice::quarantined(&held.run, &held.reason),
            ToWorker::Paused(held) => notice::paused(&held.run, &held.reason),
            ToWorker::Replay(replay) => self.replay(replay),
            ToWorker::Drain(drain) => {
                self.registry.limit_drain(drain.grace_ms);
                self.shutting_down.cancel();
            }
            ToWorker::Part(part) => return self.handle_part(stream, &part),
            ToWorker::PartReceived(_) => stream.confirm_part(),
            ToWorker::Welcome(_) => {}
        }
        ControlFlow::Continue(())
    }

    /// Notes the demand of this partition, and sends new shares to all that get one.
    fn divide_capacity(&self, demand: Option<v1::Demand>) {
        let Some(shares) = &self.shares else { return };
        let mut shares = shares.lock();
        if let Some(demand) = demand {
            shares.note_demand(self.partition, demand);
        }
        let is_lost = |partition| self.lease_times.watch(partition).has_ended();
        for (partition, share) in shares.divide(is_lost) {
            let message = ToNode::Message(FromWorker::Share(share).into());
            self.executor.send_to_node(partition, message);
        }
    }

    fn stop_if_stale(&self, answer: &v1::Saved) {
        if answer.outcome() == v1::SaveOutcome::Stale {
            self.executor.stop(self.partition, answer.fence);
        }
    }

    /// Handles a large message once all of its parts have arrived.
    fn handle_part(&mut self, stream: &mut OpenStream, part: &v1::Part) -> ControlFlow<End> {
        match stream.add_part(part) {
            Ok(Some(message)) => self.handle(stream, message),
            Ok(None) => ControlFlow::Continue(()),
            Err(problem) => {
                tracing::warn!(problem, "a node has sent a part that is invalid");
                ControlFlow::Break(RECONNECT)
            }
        }
    }

    /// Replays runs of which the node wants to know whether they fit the code of this worker.
    fn replay(&mut self, replay: v1::Replay) {
        let number = replay.number;
        let Some(runs) = self.replays.add(replay) else {
            return;
        };
        let (partition, executor) = (self.partition, self.executor.clone());
        let warnings = executor.clone();
        let replayer = Replayer {
            registry: Arc::clone(&self.registry),
            payloads: self.caller.payloads().clone(),
            warn: Box::new(move |advance| {
                let message = StreamMessage::Advance(advance);
                warnings.send_to_node(partition, ToNode::Message(message));
            }),
        };
        replayer.start(runs, move |replayed| {
            let replayed = FromWorker::Replayed(v1::Replayed { number, ..replayed });
            executor.send_to_node(partition, ToNode::Message(replayed.into()));
        });
    }

    /// Sends a message again, because the node did not know its outcome.
    fn resend(&self, answer: ToWorker) {
        match answer {
            // The driver has the Advance, and sends it again after this answer.
            ToWorker::Advanced(answer) => self
                .drivers
                .send(ToDriver::Advanced(self.partition, answer)),
            ToWorker::Reported(answer) => {
                if let Some(report) = self.reports.get(&answer.fence) {
                    self.queue(FromWorker::Report(report.clone()));
                }
            }
            ToWorker::Saved(answer) => {
                if let Some(save) = self.saves.message_of(&answer) {
                    self.queue(save);
                }
            }
            ToWorker::Emitted(answer) => {
                if let Some(batch) = self.batches.message_of(&answer) {
                    self.queue(batch);
                }
            }
            _ => {}
        }
    }

    /// Starts a step, a probe or an undo. The worker returns it if it has not registered the step, or if it is shutting
    /// down.
    fn execute(&self, stream: &mut OpenStream, execute: v1::Execute) {
        let registered = self.registry.steps.get(&execute.step);
        if let Some(create) = registered.filter(|_| !self.shutting_down.is_cancelled()) {
            let body = assignment::body_of(&execute, create, self.caller.payloads());
            let assignment = Assignment::by_node(self.partition, execute, body);
            return self.executor.start(assignment);
        }
        if self.executor.has_started(self.partition, execute.fence) {
            return; // a repetition of work that goes on
        }
        let step = v1::HeldStep {
            run: execute.run,
            entry: execute.entry,
            fence: execute.fence,
        };
        self.queue(FromWorker::Return(v1::Return {
            steps: vec![step],
            unbegun: true,
            ..v1::Return::default()
        }));
        stream.add_step_credit();
    }

    /// Sends a message behind those that wait for the connection, without waiting itself. Nothing is lost if the
    /// connection is slow.
    fn queue(&self, message: FromWorker) {
        self.executor
            .send_to_node(self.partition, ToNode::Message(message.into()));
    }

    fn renew_leases(&self, stream: &OpenStream) {
        let OpenStream {
            echoed_at,
            term,
            margin,
            ..
        } = *stream;
        self.lease_times
            .renew(self.partition, echoed_at, term, margin);
    }

    /// Drops all fences of the session, before anything is sent under a new one. Only batches are sent again, because the
    /// late result of their attempt may still count.
    fn end_session(&mut self, reason: &str) {
        notice::warning(&format!(
            "the session of this worker has ended, and its work was given to other workers: {reason}"
        ));
        self.session = 0;
        self.held_runs = HeldRuns::default();
        self.reports.clear();
        self.saves.clear();
        self.progress.clear();
        self.executor.end_session(self.partition);
        self.drivers.send(ToDriver::SessionEnded(self.partition));
    }

    /// Sends what is queued, returns all leases, and ends the session. If that fails, the leases expire.
    async fn say_goodbye(&mut self, stream: &mut OpenStream) {
        if stream.flush().await.is_err() || self.send_all_queued(stream).await.is_err() {
            return;
        }
        if !self.executor.running_attempts(self.partition).is_empty() {
            return; // a step that cannot be stopped must not start elsewhere before its lease ends
        }
        let all_recorded = self.all_recorded.is_cancelled();
        let returned = v1::Return {
            runs: self.held_runs.list(),
            steps: Vec::new(), // each of them was reported
            unbegun: all_recorded,
            rest: all_recorded,
            stopped: Vec::new(),
        };
        let goodbye = FromWorker::Goodbye(v1::Goodbye {});
        for message in [FromWorker::Return(returned), goodbye] {
            if stream.send(message).await.is_err() {
                return;
            }
        }
        // The node closes the stream once it has read the last message.
        let closed = async { while let Some(Ok(_)) = stream.replies.next().await {} };
        drop(timeout(GOODBYE_WITHIN, closed).await);
    }
}

/// The error that ends the worker, if all nodes would refuse it each time: its API key does not permit its work, or it
/// registers something invalid.
fn final_error(refusal: &v1::Refused) -> Option<ClientError> {
    let v1::Refused { code, message } = refusal;
    let is_any = |codes: [codes::Code; 2]| codes.iter().any(|known| known.id == code);
    if is_any([codes::ROLE_INSUFFICIENT, codes::OUTSIDE_LIMITS]) {
        return Some(ClientError::NotAllowed(format!("[{code}] {message}")));
    }
    is_any([codes::INVALID_INPUT, codes::TOO_LARGE]).then(|| ClientError::Refused {
        code: code.clone(),
        message: message.clone(),
    })
}

/// Whether the node does not know yet what has become of a message.
fn has_unknown_outcome(answer: &ToWorker) -> bool {
    match answer {
        ToWorker::Advanced(answer) => answer.outcome() == v1::AdvanceOutcome::Unknown,
        ToWorker::Reported(answer) => answer.outcome() == v1::ReportOutcome::Unknown,
        ToWorker::Saved(answer) | ToWorker::Emitted(answer) => {
            answer.outcome() == v1::SaveOutcome::Unknown
        }
        _ => false,
    }
}

fn address_of(moved: v1::Moved) -> Option<String> {
    Some(moved.address).filter(|address| !address.is_empty())
}

/// Owns the caller, so that the question can continue while the stream handles other messages.
async fn find_newest_leader(caller: Caller, partition: u32) -> Option<String> {
    caller.newest_leader(partition).await
}

async fn find_reached_leader(caller: Caller, partition: u32) -> Option<String> {
    caller.reached_leader(partition).await
}

/// Never returns if there is no time.
async fn wait_until(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}
