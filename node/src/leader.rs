//! The leader task of a group: gives events to `scheduler::leader`, and carries out what that decides.
//!
//! For example, this task passes on the heartbeats of workers. `LeaderCore` decides that a worker is lost, and requests
//! the command `ExpireLeases`. This task proposes it.
//!
//! The task runs on every node, but acts on one. When `raft` reports that this node leads, the task proposes
//! `BecomeLeader`. It acts from the moment at which its own `BecomeLeader` is applied, until one of another node is
//! applied. What it reads from rows is a hint, because `apply` checks every command of the leader again.

mod awake_clock;
mod dispatch;
mod effects;
mod heartbeats;
mod leadership;
mod limit_waiters;
mod load;
mod messages;
mod missed_cancels;
mod open_run_check;
mod periodic;
mod requested_journals;
mod schedules;
mod stalled;
mod stopping_attempts;

use std::{collections::VecDeque, pin::pin, sync::Arc, time::Duration};

use futures::FutureExt;
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::{JoinSet, yield_now},
    time::{Instant, Interval, MissedTickBehavior, interval, sleep_until},
};

use holdfast_proto::v1::{self, to_worker::Message};
use holdfast_raft::{Clock, Effects, Freshness, LeaderHint, Position, ProposeError, ReadError};
use holdfast_scheduler::{
    entry::{Command, LeaderCommand},
    ids::{LimitName, Name, NodeId, SessionId},
    leader::{CommandOutcome, Input, LeaderCore, LeaseTimes, Output},
    reply::Reply,
    rows::Fault,
    time::Timestamp,
    values::run::Run,
};

pub use self::{
    awake_clock::ApiPulse,
    messages::{Heartbeat, Inbox, ToLeader},
};
use self::{
    awake_clock::AwakeClock, dispatch::Offer, limit_waiters::SearchResult,
    open_run_check::OpenRunCheck, requested_journals::RequestedJournals,
};
use crate::{
    diagnostics::problem_log::ProblemLog,
    machine::{Engine, Proposal, SnapshotRows},
    partitions::Partition,
    settings::at_start,
    stop::stopped,
    storage::disk::Disk,
    workers::{promised_terms::EarlierTerm, streams::Outgoing},
};

/// This often, a leader checks that it still has a quorum, and the task serves all of its queues, however busy the urgent
/// ones keep it.
const ROUND_INTERVAL: Duration = Duration::from_millis(100);
/// A follower takes effects this often, rather than once for each entry.
const FOLLOWER_PAUSE: Duration = Duration::from_millis(5);
const PERIODIC_TASKS_INTERVAL: Duration = Duration::from_secs(1);
/// The most batches of effects that are taken at a time.
const BATCHES_MAX: usize = 256;
/// The most messages that are handled before effects are taken again.
const MESSAGES_MAX: usize = 32;
/// The size of each queue of the `Inbox`. Each worker sends a heartbeat per second, and credit.
pub const INBOX_MAX: usize = 4_096;

pub type ProposalResult = Result<(Reply, Position), ProposeError>;

/// The end of a proposal of this task.
enum ProposalEnd {
    /// The end of a command of the leader, with its id.
    Command(u64, ProposalResult),
    /// The end of a `BecomeLeader`, with the term for which it was proposed.
    Claim(u64, ProposalResult),
}

/// What the leader tasks of a node share.
pub struct NodeContext {
    pub node: NodeId,
    pub incarnation: Name,
    /// Identifies this process. It is new at each start.
    pub boot: Name,
    pub lease_times: LeaseTimes,
    pub earlier_term: EarlierTerm,
    /// The values in effect on this node, of the settings that a cluster can decide.
    pub settings: at_start::Values,
    pub clock: Arc<dyn Clock>,
    /// Schedules start no runs while it is nearly full. `None` in simulations whose disks never become full.
    pub disk: Option<Arc<Disk>>,
    /// `None` in simulations, where the API has no threads of its own.
    pub api_pulse: Option<Arc<ApiPulse>>,
}

pub struct LeaderTask {
    partition: Arc<Partition>,
    node: Arc<NodeContext>,
    /// The start of this process, by its wall clock.
    started_unix_ms: u64,
    lease_times: LeaseTimes,
    core: LeaderCore,
    awake_clock: AwakeClock,
    inbox: Inbox,
    /// Heartbeats of sessions that `core` does not know.
    early_heartbeats: Vec<Heartbeat>,
    hints: watch::Receiver<LeaderHint>,
    stop: watch::Receiver<bool>,
    /// The results of this task's proposals. There cannot be more of them than commands under way, and `core` limits
    /// those.
    results: mpsc::UnboundedReceiver<ProposalEnd>,
    results_sender: mpsc::UnboundedSender<ProposalEnd>,
    /// The results of the commands that fire timers, with their ids. They are handled before the effects of these
    /// commands, so that the next timers of a burst do not wait until thousands of woken runs have a worker.
    fired: mpsc::UnboundedReceiver<(u64, ProposalResult)>,
    fired_sender: mpsc::UnboundedSender<(u64, ProposalResult)>,
    /// Searches for steps that may pass a limit, at most one for each limit.
    searches: JoinSet<SearchResult>,
    requested_journals: RequestedJournals,
    missed_cancels: VecDeque<Arc<Run>>,
    /// `core` knows the effects of all entries up to this index.
    effects_index: u64,
    /// Whether `core` lacks something, because rows could not be read. They are read again within a second.
    must_reload: bool,
    hint: LeaderHint,
    /// The term for which this node has proposed `BecomeLeader`.
    claimed_term: Option<u64>,
    claimed_at: Instant,
    claim_again_at: Option<Instant>,
    next_tick: Instant,
    next_round: Instant,
    /// Whether the replicas differ and no majority agrees. The leader decides nothing in that time.
    is_disputed: bool,
    open_run_check: OpenRunCheck,
    /// The last limit that was checked in this round over all of them.
    tidied_limit: Option<LimitName>,
    load_rounds: u32,
    expired_leases: metrics::Counter,
}

impl LeaderTask {
    pub fn new(
        partition: Arc<Partition>,
        node: Arc<NodeContext>,
        inbox: Inbox,
        stop: watch::Receiver<bool>,
    ) -> Self {
        let hints = partition.replica.watch_leader();
        let (results_sender, results) = mpsc::unbounded_channel();
        let (fired_sender, fired) = mpsc::unbounded_channel();
        let lease_times = node.lease_times;
        let started_unix_ms = node.clock.wall_ms();
        let group = partition.number.to_string();
        let expired_leases = metrics::counter!("holdfast_leases_expired_total", "group" => group);
        Self {
            partition,
            node,
            started_unix_ms,
            lease_times,
            core: LeaderCore::new(lease_times),
            awake_clock: AwakeClock::default(),
            inbox,
            early_heartbeats: Vec::new(),
            hints,
            stop,
            results,
            results_sender,
            fired,
            fired_sender,
            searches: JoinSet::new(),
            requested_journals: RequestedJournals::default(),
            missed_cancels: VecDeque::new(),
            effects_index: 0,
            must_reload: false,
            hint: LeaderHint::default(),
            claimed_term: None,
            claimed_at: Instant::now(),
            claim_again_at: None,
            next_tick: Instant::now(),
            next_round: Instant::now(),
            is_disputed: false,
            open_run_check: OpenRunCheck::default(),
            tidied_limit: None,
            load_rounds: 0,
            expired_leases,
        }
    }

    /// Runs until the group or the node stops.
    pub async fn run(mut self) {
        let mut effects = self.partition.replica.effects();
        let mut stop = self.stop.clone();
        let mut stopped = pin!(stopped(&mut stop));
        self.announce();
        self.rebuild().await;
        self.follow_hint();
        let mut periodic = interval(PERIODIC_TASKS_INTERVAL);
        periodic.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut paused_until = Instant::now();
        loop {
            let claim_again_at = self.claim_again_at;
            let is_paused = !self.hint.is_self && paused_until > Instant::now();
            tokio::select! {
                biased;
                () = &mut stopped => break,
                changed = self.hints.changed() => match changed {
                    Ok(()) => self.follow_hint(),
                    Err(_) => break,
                },
                Some((id, result)) = self.fired.recv() => {
                    self.handle_input(command_done(id, &result)).await;
                }
                () = sleep_until(paused_until), if is_paused => {}
                batch = effects.next(), if !is_paused => {
                    let Some(batch) = batch else { break };
                    let mut batches = vec![batch];
                    while batches.len() < BATCHES_MAX && let Some(batch) = effects.try_next() {
                        batches.push(batch);
                    }
                    self.take_batches(batches).await;
                    paused_until = Instant::now() + FOLLOWER_PAUSE;
                }
                Some(end) = self.results.recv() => self.proposals_ended(end, &mut effects).await,
                Some(Ok(result)) = self.searches.join_next() => self.search_ended(result).await,
                Some(message) = self.inbox.messages.recv() => {
                    self.receive(message, &mut effects).await;
                    self.receive_waiting(MESSAGES_MAX - 1, &mut effects).await;
                }
                Some(heartbeat) = self.inbox.heartbeats.recv() => self.receive_heartbeat(heartbeat),
                () = sleep_until_some(claim_again_at) => self.claim(),
                () = sleep_until(self.next_tick.min(self.next_round)), if self.core.epoch().is_some() => {
                    self.tick().await;
                }
                _ = periodic.tick() => self.run_periodic_tasks().await,
            }
            self.answer_early_heartbeats(&mut effects).await;
            if self.is_round_due() {
                self.serve_all(&mut effects, &mut periodic).await;
            }
        }
        self.step_down();
        // The node may continue without this replica, whose gauges would keep their last values.
        self.publish_gauges();
    }

    fn is_round_due(&self) -> bool {
        Instant::now() >= self.next_round
    }

    /// Serves everything that waits. `run` prefers what is urgent, and under a steady load there always is some of that.
    async fn serve_all(&mut self, effects: &mut Effects<Engine>, periodic: &mut Interval) {
        yield_now().await; // The streams of the workers may need this thread.
        self.next_round = Instant::now() + ROUND_INTERVAL;
        self.answer_heartbeats();
        let is_periodic_due = periodic.tick().now_or_never().is_some();
        self.take_waiting_effects(effects).await;
        if self.core.epoch().is_some() {
            self.tick().await;
        }
        if self.claim_again_at.is_some_and(|at| at <= Instant::now()) {
            self.claim();
        }
        if let Ok(end) = self.results.try_recv() {
            self.proposals_ended(end, effects).await;
        }
        for _ in 0..self.searches.len() {
            if let Some(Ok(result)) = self.searches.try_join_next() {
                self.search_ended(result).await;
            }
        }
        self.receive_waiting(self.inbox.messages.len(), effects)
            .await;
        if is_periodic_due {
            self.run_periodic_tasks().await;
        }
    }

    async fn tick(&mut self) {
        self.check_quorum();
        self.handle_input(Input::Tick).await;
    }

    /// Takes the effects that have arrived.
    async fn take_waiting_effects(&mut self, effects: &mut Effects<Engine>) {
        let batches = std::iter::from_fn(|| effects.try_next()).collect();
        self.take_batches(batches).await;
    }

    async fn receive_waiting(&mut self, count_max: usize, effects: &mut Effects<Engine>) {
        for _ in 0..count_max {
            let Ok(message) = self.inbox.messages.try_recv() else {
                break;
            };
            self.receive(message, effects).await;
        }
    }

    async fn receive(&mut self, message: ToLeader, effects: &mut Effects<Engine>) {
        if message.needs_effects() {
            self.take_waiting_effects(effects).await;
        }
        self.handle_message(message).await;
        let has_more = !self.inbox.messages.is_empty();
        let journals = self.requested_journals.take_due(has_more);
        self.dispatch(journals).await;
    }

    /// Gives one input to `core`, and carries out what follows from it.
    async fn handle_input(&mut self, input: Input) {
        let outputs = self.decide(input);
        if !outputs.is_empty() {
            self.perform(outputs).await;
        }
    }

    fn decide(&mut self, input: Input) -> Vec<Output> {
        self.answer_heartbeats();
        let (awake_ms, now) = (self.awake_ms(), self.now());
        let outputs = self.core.handle_input(input, awake_ms, now);
        let idle_ms = self.core.next_tick_in(awake_ms, now).unwrap_or(u64::MAX);
        let idle = Duration::from_millis(idle_ms.max(1));
        self.next_tick = Instant::now() + idle.min(ROUND_INTERVAL);
        outputs
    }

    /// The time by which `core` ends leases.
    fn awake_ms(&mut self) -> u64 {
        let mono_ms = self.node.clock.mono_ms();
        let api_pulse = self.node.api_pulse.as_ref();
        self.awake_clock
            .read(mono_ms, api_pulse.map_or(mono_ms, |pulse| pulse.last_ms()))
    }

    fn now(&self) -> Timestamp {
        self.partition.clock.now().unwrap_or_default()
    }

    /// Reads rows on the read pool. Returns nothing if they cannot be read, and logs why.
    async fn read_rows<T: Send + 'static>(
        &self,
        read: impl FnOnce(&SnapshotRows<'_, '_>) -> Result<T, Fault> + Send + 'static,
    ) -> Option<T> {
        let replica = &self.partition.replica;
        let result = replica.read(Freshness::Stale, |rows| read(&SnapshotRows(rows)));
        match result.await {
            Ok((Ok(found), _)) => Some(found),
            Ok((Err(fault), _)) => {
                self.log_fault(&fault);
                None
            }
            Err(error) => {
                self.log_read_error(&error);
                None
            }
        }
    }

    fn log_read_error(&self, error: &ReadError) {
        static LOG: ProblemLog = ProblemLog::new();
        if !matches!(error, ReadError::Stopped) && LOG.is_due() {
            tracing::warn!(group = self.partition.number, %error, "cannot read rows");
        }
    }

    fn log_fault(&self, fault: &Fault) {
        static LOG: ProblemLog = ProblemLog::new();
        if LOG.is_due() {
            tracing::error!(group = self.partition.number, %fault, "cannot decode the rows of this replica");
        }
    }

    /// The commands of an entry end together, right after its effects.
    async fn proposals_ended(&mut self, first: ProposalEnd, effects: &mut Effects<Engine>) {
        let mut ends = vec![first];
        while let Ok(end) = self.results.try_recv() {
            ends.push(end);
        }
        self.take_waiting_effects(effects).await;
        for end in ends {
            self.proposal_ended(end).await;
        }
    }

    async fn proposal_ended(&mut self, end: ProposalEnd) {
        match end {
            ProposalEnd::Command(id, result) => self.handle_input(command_done(id, &result)).await,
            ProposalEnd::Claim(term, result) => self.claim_ended(term, result),
        }
    }

    async fn handle_message(&mut self, message: ToLeader) {
        let input = match message {
            message if message.is_outdated(&self.partition.streams) => return,
            ToLeader::Opened(session) => return self.open_stream(session).await,
            // The worker may have opened another stream, whose message has overtaken this one.
            ToLeader::Closed(session) if self.partition.streams.of(session).is_some() => return,
            ToLeader::Closed(session) => Input::StreamClosed(session),
            ToLeader::Draining(session) => Input::Draining(session),
            ToLeader::Poll {
                session,
                held,
                steps,
            } => Input::Polled {
                session,
                held,
                steps,
            },
            ToLeader::Credit {
                session,
                drives,
                steps,
                ..
            } => Input::Credit {
                session,
                drives,
                steps,
            },
            ToLeader::UnusedDrives {
                session, unused, ..
            } => Input::UnusedDrives(session, unused),
            ToLeader::Inspect(reply) => {
                let awake_ms = self.awake_ms();
                let overview = self.core.overview(awake_ms);
                drop(reply.send(overview)); // The caller may have gone.
                return;
            }
            ToLeader::Propose {
                command,
                expected,
                reply,
            } => return self.propose_with_grant(command, expected, reply).await,
            ToLeader::ChildrenStarting(children) => {
                for (run, workflow) in children {
                    self.handle_input(Input::RunStarting { run, workflow })
                        .await;
                }
                return;
            }
            ToLeader::NeedJournal(session, run, fence) => {
                return self.requested_journals.add(session, run, fence);
            }
        };
        self.handle_input(input).await;
    }

    /// Proposes the command of a client, and in the same entry what `core` decides when it expects the command.
    async fn propose_with_grant(
        &mut self,
        command: Command,
        expected: Input,
        reply: oneshot::Sender<ProposalResult>,
    ) {
        let outputs = self.decide(expected);
        let partition = Arc::clone(&self.partition);
        let replica = &partition.replica;
        let offers = replica.propose_together(|| {
            let reply = |result| drop(reply.send(result)); // The caller may have gone.
            replica.propose_with(Proposal::Command(command), reply);
            self.perform_at_once(outputs)
        });
        self.dispatch(offers).await;
    }

    async fn open_stream(&mut self, session: SessionId) {
        if !self.hint.is_self {
            // This node has lost the leadership since it welcomed the worker.
            self.partition.redirect_workers();
        }
        self.begin_stream(session);
        let ended = self.ended_leases(session);
        self.handle_input(Input::StreamOpened(session)).await;
        let stream = self.partition.streams.of(session);
        if let Some(workflows) = stream.and_then(|stream| stream.worker().limited_to.clone()) {
            self.handle_input(Input::KeyLimited { session, workflows })
                .await;
        }
        self.dispatch(ended).await;
    }

    fn begin_stream(&self, session: SessionId) {
        let Partition {
            streams, drains, ..
        } = &*self.partition;
        streams.serve_drivers(session);
        if let Some(drain) = drains.of(session) {
            // The first message may have been lost with the last stream.
            streams.send(session, Outgoing::Message(Message::Drain(drain)));
        }
    }

    async fn perform(&mut self, outputs: Vec<Output>) {
        let offers = self.perform_at_once(outputs);
        self.dispatch(offers).await;
    }

    /// Performs everything but the offers to workers. Returns those, because their messages are made from rows.
    fn perform_at_once(&mut self, outputs: Vec<Output>) -> Vec<Offer> {
        let mut offers = Vec::new();
        for output in outputs {
            match output {
                Output::Propose {
                    id,
                    command: LeaderCommand::AdmitWaiters(admit),
                } => self.search_waiters(id, admit.limit),
                Output::Propose {
                    id,
                    command: LeaderCommand::RunSchedule(run),
                } => self.run_schedule(id, run.schedule),
                Output::Propose { id, command } => self.propose(id, command),
                Output::Echo { session, number } => self.echo(session, number),
                Output::Reoffer { session, leases } => {
                    let leases = leases.into_iter().map(|lease| vec![lease]);
                    let single = leases.map(|leases| Output::Reoffer { session, leases });
                    offers.extend(single.map(Offer::Output));
                }
                // A stop is sent after the offers before it. Otherwise it could overtake the work that it stops.
                Output::Drive { .. }
                | Output::Execute { .. }
                | Output::News { .. }
                | Output::Stop { .. }
                | Output::Demand { .. }
                | Output::ConfirmStop { .. } => offers.push(Offer::Output(output)),
                Output::SessionEnded(session) => {
                    self.partition.drains.forget(session);
                    self.partition.claims.lock().forget(session);
                    offers.push(Offer::Output(output));
                }
            }
        }
        offers
    }

    fn echo(&self, session: SessionId, number: u64) {
        let beat = Message::Beat(v1::Beat {
            number,
            ..v1::Beat::default()
        });
        self.partition
            .streams
            .send(session, Outgoing::Message(beat));
    }

    fn propose(&self, id: u64, command: LeaderCommand) {
        let (results, fired) = (self.results_sender.clone(), self.fired_sender.clone());
        let fires_timers = matches!(command, LeaderCommand::FireDue { .. });
        let expired_leases =
            matches!(command, LeaderCommand::ExpireLeases(_)).then(|| self.expired_leases.clone());
        let replica = &self.partition.replica;
        replica.propose_with(command.into(), move |result| {
            if let (Some(expired_leases), Ok((reply, _))) = (expired_leases, &result) {
                expired_leases.increment(expired_by(reply));
            }
            // The task may have ended.
            if fires_timers {
                drop(fired.send((id, result)));
            } else {
                drop(results.send(ProposalEnd::Command(id, result)));
            }
        });
    }
}

/// What `core` gets when a command has ended.
fn command_done(id: u64, result: &ProposalResult) -> Input {
    let outcome = match result {
        Ok((reply, _)) => CommandOutcome::of(reply),
        Err(ProposeError::Unknown) => CommandOutcome::Unknown,
        Err(_) => CommandOutcome::Refused,
    };
    Input::CommandDone { id, outcome }
}

/// Never completes if there is no deadline.
async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// The number of runs that lost a lease by an expiry.
fn expired_by(reply: &Reply) -> u64 {
    match reply {
        // The session of a worker expired.
        Reply::Processed { count, .. } => u64::from(*count),
        // A single attempt or drive expired.
        Reply::Done => 1,
        _ => 0,
    }
}
