//! The protocol between a test cluster and its workers: sessions, leases, and the answers to what workers send.

use std::{collections::BTreeSet, slice};

use holdfast_codec::wire::{
    self, BadRequest, large,
    offers::{HeldLeases, Offer},
    payloads::{StepOutputs, mark_unsure_if_unreadable},
};
use holdfast_proto::{
    shape::Shape,
    v1::{self, from_worker::Message as FromWorker, to_worker::Message as ToWorker},
};
use holdfast_scheduler::{
    effect::Effect,
    entry::{ClientCommand, Command, Work},
    ids::{Fence, Generation, Name, Protocol, RunId, SessionId},
    leader::{Input, Output},
    reply::{Rejected, Reply},
    rows::TypedRows,
    time::Millis,
};
use tokio::sync::mpsc::UnboundedSender;
use uuid::Uuid;

use super::{
    commits::{Moment, describe_commit},
    link::Link,
    state::{GROUP, LEASE_TIMES, NAMESPACE, ProcessState, READABLE, State},
};

/// How often a worker sends a heartbeat, which nothing but its own watchdogs need.
const BEAT_MS: u64 = 1_000;
/// How long a worker relies on its leases without a heartbeat, in real time. It is longer than a debugger holds a test.
const TERM_MS: u64 = 24 * 3_600_000;
const STOP_MARGIN_MS: u64 = 1_000;

impl State {
    /// Attaches a worker. Returns its session and the number of its stream, unless it was refused.
    pub(super) fn attach(
        &mut self,
        hello: &v1::Hello,
        queue: UnboundedSender<v1::ToWorker>,
    ) -> Option<(SessionId, u64)> {
        if let Some(ProcessState::Killed) = self.processes.get(&hello.process) {
            return None; // its last threads are about to end
        }
        let stream = self.version;
        let mut link = Link {
            process: hello.process.clone(),
            stream,
            held: HeldLeases::default(),
            outputs: StepOutputs::of(hello),
            stopping_functions: BTreeSet::new(),
            queue,
            meter: self.meter.clone(),
        };
        match self.register(hello, &mut link) {
            Ok((session, effects)) => {
                self.lead(Input::Effects(effects));
                self.silent.remove(&session);
                self.links.insert(session, link);
                self.lead(Input::StreamOpened(session));
                Some((session, stream))
            }
            Err(refusal) => {
                if let ToWorker::Refused(refused) = &*refusal {
                    let why = refused.message.clone();
                    self.start_ended(&hello.process, ProcessState::Refused(why));
                }
                link.send(*refusal);
                None
            }
        }
    }

    /// Opens a session, and welcomes the worker. An error is the last message that it gets.
    fn register(
        &mut self,
        hello: &v1::Hello,
        link: &mut Link,
    ) -> Result<(SessionId, Vec<Effect>), Box<ToWorker>> {
        let protocol = Protocol(hello.protocol_max); // the worker and this cluster are of the same release
        let refuse = |error| Box::new(wire::refusal(&error));
        let attach = wire::attach(hello, protocol).map_err(refuse)?;
        link.held = HeldLeases::of(hello).map_err(refuse)?;
        let (reply, effects) = self.append(Command::Client(ClientCommand::Attach(attach)));
        match reply {
            Reply::Attached { session, warnings } => {
                link.send(ToWorker::Welcome(v1::Welcome {
                    session: session.0,
                    protocol: protocol.0,
                    beat_ms: BEAT_MS,
                    term_ms: TERM_MS,
                    stop_margin_ms: STOP_MARGIN_MS,
                    position: Some(self.position()),
                    warnings,
                    accepts_parts: false,
                    forwarded_by: None,
                }));
                Ok((session, effects))
            }
            Reply::Rejected(rejected @ Rejected::SessionEnded(_)) => {
                let ended = v1::SessionEnded {
                    session: hello.session,
                    why: rejected.to_string(),
                };
                Err(Box::new(ToWorker::SessionEnded(ended)))
            }
            Reply::Rejected(rejected) => {
                let refused = v1::Refused {
                    code: wire::error_code(&rejected).id.to_owned(),
                    message: rejected.to_string(),
                };
                Err(Box::new(ToWorker::Refused(refused)))
            }
            other => unreachable!("{other:?} is not a reply to an attach"),
        }
    }

    /// The output of a step as each connected worker that has registered the step describes it.
    pub(super) fn outputs_of(&self, step: &Name) -> Vec<Shape> {
        let links = self.links.values();
        links.filter_map(|link| link.outputs.shape(step)).collect()
    }

    /// Notes whether a process could start. Only those that the test has started are remembered.
    fn start_ended(&mut self, process: &str, state: ProcessState) {
        if let Some(known) = self.processes.get_mut(process)
            && matches!(known, ProcessState::Starting)
        {
            *known = state;
            self.note_change();
        }
    }

    /// Sends what an output of the leader means for a worker.
    pub(super) fn send_output(&mut self, output: &Output) {
        let session = output.session();
        let link = session.and_then(|session| Some((session, self.links.get(&session)?)));
        if let Some((session, link)) = link {
            let offers = self.offers().of_output(output, &link.held);
            self.send_offers(session, offers.expect(READABLE));
        }
        if let Output::Stop { work, fence, .. } = output
            && matches!(work, Work::Run(_))
            && let Some(link) = session.and_then(|session| self.links.get_mut(&session))
        {
            link.await_end_of_function(fence.number());
        }
    }

    fn send_offers(&mut self, session: SessionId, offers: Vec<Offer>) {
        for offer in offers {
            match offer {
                Offer::Drive(_, drive) => self.send(session, ToWorker::Drive(*drive)),
                Offer::News(_, news) if news.deliveries.is_empty() && news.grants.is_empty() => {}
                Offer::News(_, news) => self.send(session, ToWorker::News(news)),
                Offer::Message(message) => self.send(session, message),
                Offer::Last(message) => {
                    self.send(session, message);
                    self.links.remove(&session);
                }
            }
        }
    }

    fn send(&self, session: SessionId, mut message: ToWorker) {
        if let Some(link) = self.links.get(&session) {
            large::restore_message(&self.rows, &mut message).expect(READABLE);
            link.send(message);
        }
    }

    /// Handles a message of a worker. Returns whether its stream stays open.
    pub(super) fn receive(&mut self, session: SessionId, stream: u64, message: FromWorker) -> bool {
        if !self.has_stream(session, stream) {
            return false;
        }
        self.meter.count_from_worker(&message);
        if let Err(error) = self.handle(session, message) {
            self.send(session, wire::refusal(&error));
            self.close(session, stream);
        }
        self.has_stream(session, stream)
    }

    fn has_stream(&self, session: SessionId, stream: u64) -> bool {
        let link = self.links.get(&session);
        link.is_some_and(|link| link.stream == stream)
    }

    fn handle(&mut self, session: SessionId, message: FromWorker) -> Result<(), BadRequest> {
        match message {
            FromWorker::Advance(advance) => self.advance(session, advance),
            FromWorker::Report(report) => self.report(session, report)?,
            FromWorker::Save(save) => self.save(session, save),
            FromWorker::Emit(emit) => self.emit(session, emit),
            FromWorker::Beat(v1::Beat { number, .. }) => self.lead(Input::Heartbeat {
                session,
                number,
                ack_age_ms: 0,
            }),
            FromWorker::Credit(v1::Credit {
                drives,
                steps,
                forgotten_fence,
                leaving,
                unused_drives: _, // its workers have a fixed credit
            }) => {
                if let Some(link) = self.links.get(&session) {
                    link.held
                        .forget_functions(Fence::from_wire(forgotten_fence));
                }
                if leaving {
                    self.lead(Input::Draining(session));
                }
                self.lead(Input::Credit {
                    session,
                    drives,
                    steps,
                });
                if let Some(link) = self.links.get(&session) {
                    let process = link.process.clone();
                    self.start_ended(&process, ProcessState::Started);
                }
            }
            FromWorker::Progress(progress) => {
                let progress = wire::progress(progress)?;
                if progress.progress.is_empty() {
                    self.note_change(); // only a heartbeat
                } else {
                    self.change_quietly(ClientCommand::Progress(progress));
                }
            }
            FromWorker::Abandon(attempt) => {
                let fence = Fence::from_wire(attempt.fence);
                self.lead(Input::AttemptGivenUp(session, fence));
            }
            FromWorker::Return(leases) => self.take_back(session, leases)?,
            FromWorker::NeedJournal(drive) => {
                let (run, fence) = (wire::run_id(&drive.run)?, Fence::from_wire(drive.fence));
                let offers = self.offers().drive(&run, fence, None);
                self.send_offers(session, offers.expect(READABLE));
            }
            FromWorker::Goodbye(_) => {
                self.change_quietly(ClientCommand::Detach(session));
                self.links.remove(&session);
                self.lead(Input::StreamClosed(session));
            }
            // A test cluster uses neither replays nor parts, and has one partition.
            FromWorker::Share(_)
            | FromWorker::Replayed(_)
            | FromWorker::Part(_)
            | FromWorker::PartReceived(_) => {}
            FromWorker::Hello(_) => {
                return Err(BadRequest::Invalid {
                    field: "hello",
                    why: "may be sent only once on a stream".to_owned(),
                });
            }
        }
        Ok(())
    }

    /// Handles returned leases, or the confirmation that an attempt or a function has stopped.
    fn take_back(&mut self, session: SessionId, leases: v1::Return) -> Result<(), BadRequest> {
        if let [fence] = leases.stopped.as_slice()
            && let Some(link) = self.links.get_mut(&session)
            && link.stopping_functions.remove(fence)
        {
            self.note_change();
            return Ok(());
        }
        let returned = wire::return_leases(leases, session)?;
        self.change_quietly(ClientCommand::ReturnLeases(returned));
        Ok(())
    }

    /// Applies a command whose reply the worker does not need.
    fn change_quietly(&mut self, command: ClientCommand) {
        let (_, effects) = self.append(Command::Client(command));
        self.lead(Input::Effects(effects));
    }

    fn advance(&mut self, session: SessionId, message: v1::Advance) {
        let answer = v1::Advanced {
            run: message.run.clone(),
            fence: message.fence,
            number: message.number,
            ..v1::Advanced::default()
        };
        let advance = match wire::advance(message) {
            Ok(advance) => advance,
            Err(error) => {
                let refusal = v1::Advanced {
                    outcome: v1::AdvanceOutcome::Refused.into(),
                    detail: error.to_string(),
                    code: error.code().id.to_owned(),
                    ..answer
                };
                return self.send(session, ToWorker::Advanced(refusal));
            }
        };
        let run = advance.run.clone();
        let mut failed = wire::failed_attempts(&advance.results);
        let Some((reply, effects)) = self.commit(session, ClientCommand::Advance(advance)) else {
            return;
        };
        if !matches!(reply, Reply::Advanced(_)) {
            failed.clear(); // no result was recorded
        }
        let generation = self.generation(&run);
        let applied = wire::answer_to_advance(GROUP, reply, |grant| {
            wire::grant_to_wire(NAMESPACE, &run, generation, grant)
        });
        let answer = v1::Advanced {
            run: answer.run,
            fence: answer.fence,
            number: answer.number,
            position: Some(self.position()),
            next_tries: wire::next_tries(&self.rows, &run, failed),
            ..applied
        };
        for message in wire::split_answer(answer) {
            self.send(session, message);
        }
        self.lead(Input::Effects(effects));
    }

    /// The generation of an open run, which is a part of idempotency keys. A run that has ended has no grants.
    fn generation(&self, run: &RunId) -> Generation {
        let run = self.rows.run(run).expect(READABLE);
        run.map_or(Generation(1), |run| run.generation)
    }

    fn report(&mut self, session: SessionId, message: v1::Report) -> Result<(), BadRequest> {
        let (run, entry, fence) = (message.run.clone(), message.entry, message.fence);
        let mut report = wire::report(message)?;
        mark_unsure_if_unreadable(&self.rows, &mut report).expect(READABLE);
        let id = report.run.clone();
        let failed = wire::failed_attempts(slice::from_ref(&report.result));
        if let Some((reply, effects)) = self.commit(session, ClientCommand::Report(report)) {
            let reported = v1::Reported {
                run,
                entry,
                fence,
                outcome: wire::report_outcome(&reply).into(),
                position: Some(self.position()),
                next_try: wire::next_tries(&self.rows, &id, failed).pop(),
            };
            self.send(session, ToWorker::Reported(reported));
            self.lead(Input::Effects(effects));
        }
        Ok(())
    }

    fn save(&mut self, session: SessionId, message: v1::Save) {
        let named = v1::Saved {
            run: message.run.clone(),
            entry: message.entry,
            fence: message.fence,
            number: message.number,
            ..v1::Saved::default()
        };
        let save = wire::save(message).map(ClientCommand::SaveValue);
        self.store(session, save, named, ToWorker::Saved);
    }

    fn emit(&mut self, session: SessionId, message: v1::Emit) {
        let named = v1::Saved {
            run: message.run.clone(),
            entry: message.entry,
            fence: message.fence,
            number: message.number,
            ..v1::Saved::default()
        };
        let emit = wire::streams::emit(message).map(ClientCommand::Emit);
        self.store(session, emit, named, ToWorker::Emitted);
    }

    /// Stores a value or a batch of an attempt. `named` has the fields by which the worker recognizes the answer.
    fn store(
        &mut self,
        session: SessionId,
        command: Result<ClientCommand, BadRequest>,
        named: v1::Saved,
        message_of: fn(v1::Saved) -> ToWorker,
    ) {
        let command = match command {
            Ok(command) => command,
            Err(error) => {
                let refusal = v1::Saved {
                    outcome: v1::SaveOutcome::Refused.into(),
                    detail: error.to_string(),
                    code: error.code().id.to_owned(),
                    ..named
                };
                return self.send(session, message_of(refusal));
            }
        };
        if let Some((reply, effects)) = self.commit(session, command) {
            let answer = v1::Saved {
                run: named.run,
                entry: named.entry,
                fence: named.fence,
                number: named.number,
                position: Some(self.position()),
                ..wire::answer_to_save(&reply)
            };
            self.send(session, message_of(answer));
            self.lead(Input::Effects(effects));
        }
    }

    /// Applies a command with which a worker records what it has done. `None` if the worker is killed at this commit.
    fn commit(
        &mut self,
        session: SessionId,
        command: ClientCommand,
    ) -> Option<(Reply, Vec<Effect>)> {
        let process = self.links.get(&session)?.process.clone();
        let is_killed = if self.processes.contains_key(&process) {
            let describe = || describe_commit(&self.rows, &command);
            self.commits.next(describe)
        } else {
            None // the test runs this worker itself, so nothing would start it again
        };
        if is_killed == Some(Moment::Before) {
            self.kill(&process);
            return None;
        }
        let (reply, effects) = self.append_and_record(command);
        if is_killed == Some(Moment::After) {
            self.kill(&process);
            self.lead(Input::Effects(effects));
            return None;
        }
        Some((reply, effects))
    }

    /// Notes that a connection has ended.
    pub(super) fn close(&mut self, session: SessionId, stream: u64) {
        if !self.has_stream(session, stream) {
            return;
        }
        let process = self.links.remove(&session).map(|link| link.process);
        self.lead(Input::StreamClosed(session));
        match process.filter(|process| self.outside.contains(process)) {
            // Such a worker cuts its connection if a commit delays a keep-alive, and the test must not depend on that.
            Some(process) => drop(self.processes.insert(process, ProcessState::Starting)),
            None => self.let_leases_expire(session),
        }
        self.note_change();
    }

    /// Unless the worker connects again, its leases end after a while.
    pub(super) fn let_leases_expire(&mut self, session: SessionId) {
        let known = self.rows.session(session).expect(READABLE);
        if known.is_some_and(|session| !session.leaving) {
            let ends = self.now.after(Millis(LEASE_TIMES.term_ms + 1));
            self.silent.insert(session, ends);
        }
    }

    /// Ends a worker process as if it had crashed. Another one takes its place.
    pub(super) fn kill(&mut self, process: &str) {
        if self.outside.contains(process) {
            return self.end_session_of(process);
        }
        match self.processes.get_mut(process) {
            Some(state) if !matches!(state, ProcessState::Killed) => *state = ProcessState::Killed,
            _ => return,
        }
        let streams = self
            .links
            .iter()
            .filter(|(_, link)| link.process == process);
        let streams: Vec<(SessionId, u64)> = streams
            .map(|(session, link)| (*session, link.stream))
            .collect();
        for (session, stream) in streams {
            self.close(session, stream);
        }
        let next = self.expect_process();
        self.killed.push((process.to_owned(), next));
    }

    /// Creates the id of a process that is about to start.
    pub(super) fn expect_process(&mut self) -> String {
        let process = Uuid::new_v4().to_string();
        self.processes
            .insert(process.clone(), ProcessState::Starting);
        self.note_change();
        process
    }
}
