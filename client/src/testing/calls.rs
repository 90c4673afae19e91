//! Answers the calls of clients: they start, change and read the runs of a test cluster.
//!
//! Lists come in one page, because a test has few runs.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use holdfast_codec::wire::{
    self, BadRequest, describe, history, large, payloads::UnreadablePayload, spellings, waits,
};
use holdfast_proto::{
    codes::{self, Code},
    v1,
};
use holdfast_scheduler::{
    commands::restarts::restart_run::plan::preview_restart,
    entry::{ClientCommand, Command, LetterAction, RunAction, Start},
    explain,
    ids::{Fence, RunId},
    leader::Input,
    reply::{Rejected, Reply},
    rows::Fault,
    views::{self, AnyRun},
};
use prost::Message;
use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt};

use super::{
    node::Node,
    state::{GROUP, READABLE, State},
};

impl Node {
    /// Answers the call of this path, such as `Runs/Start`. If a step makes it, `attempt` is its fence.
    pub(super) async fn answer(
        self: &Arc<Self>,
        call: &str,
        request: Bytes,
        attempt: Option<Fence>,
    ) -> Result<Bytes, Status> {
        self.with(|state| state.meter.count_call(call));
        Ok(match call {
            "Runs/Start" | "Runs/StartWithOverlap" => {
                encode(&self.start(decode(request)?, attempt).await?)
            }
            "Runs/Result" => {
                let v1::ResultRequest {
                    run_id, wait_ms, ..
                } = decode(request)?;
                let wait = Duration::from_millis(wait_ms);
                encode(
                    &self
                        .wait_for_end(&run_id_of(&run_id)?, wait, attempt)
                        .await?,
                )
            }
            "Runs/GetView" => encode(&self.get_view(decode(request)?, attempt).await?),
            "Requests/Send" => encode(&self.send_request(decode(request)?, attempt).await?),
            "Requests/GetReply" => encode(&self.get_reply(decode(request)?, attempt).await?),
            "Streams/Read" => encode(&self.read_stream(decode(request)?, attempt).await?),
            _ => self.with(|state| state.answer(call, request))?,
        })
    }

    async fn start(
        self: &Arc<Self>,
        request: v1::StartRequest,
        attempt: Option<Fence>,
    ) -> Result<v1::StartReply, Status> {
        let wait = Duration::from_millis(request.wait_ms);
        let start = wire::start(&request).map_err(bad_request)?;
        let mut reply = self.with(|state| state.start(start))?;
        let id = run_id_of(&reply.run_id)?;
        if !wait.is_zero() {
            let run = self.wait_for_end(&id, wait, attempt).await?.run;
            if let Some(summary) = run.as_ref().and_then(|run| run.summary.as_ref()) {
                // A later generation may have begun since the first call with this key.
                reply.generation = summary.generation;
                reply.version = summary.version;
                reply.status = summary.status;
            }
            reply.run = run.filter(|_| self.with(|state| state.has_ended(&id)));
        }
        Ok(reply)
    }

    /// Waits until the run has ended, and moves time whenever nothing else can move. Returns the run in its state then.
    async fn wait_for_end(
        self: &Arc<Self>,
        id: &RunId,
        wait: Duration,
        attempt: Option<Fence>,
    ) -> Result<v1::GetReply, Status> {
        if let Some(fence) = attempt {
            let run = id.clone();
            let has_ended = Arc::new(move |state: &State| !state.is_open(&run));
            self.wait_in_step(fence, wait, has_ended).await;
            return self.with(|state| state.describe(id, &v1::GetRequest::default()));
        }
        // Clients repeat this call until the run has ended.
        let asked = |state: &mut State| *state.awaited.entry(id.clone()).or_insert(Instant::now());
        let (begin, until) = (self.with(asked), Instant::now() + wait);
        let ended = self.wait_since(begin, |state| {
            let run = state.describe(id, &v1::GetRequest::default());
            if run.is_err() || state.has_ended(id) {
                state.awaited.remove(id);
            } else if Instant::now() < until {
                state.skip_to_next_event();
                return None;
            }
            Some(run)
        });
        // A precondition that is not met: the client does not repeat the call.
        let run = ended.await.map_err(Status::failed_precondition)?;
        let checked = self.check_completed(id).await;
        checked.map_err(Status::failed_precondition)?;
        run
    }
}

impl State {
    fn answer(&mut self, call: &str, request: Bytes) -> Result<Bytes, Status> {
        let method = call
            .strip_prefix("Runs/")
            .unwrap_or_default()
            .to_lowercase();
        if let Some(action) = RunAction::ALL.iter().find(|action| action.name() == method) {
            let change = wire::change(decode(request)?).map_err(bad_request)?;
            return Ok(encode(&self.change(action.command(change))?));
        }
        Ok(match call {
            "Cluster/Topology" => encode(&topology()),
            "Runs/Get" => {
                let request: v1::GetRequest = decode(request)?;
                encode(&self.describe(&run_id_of(&request.run_id)?, &request)?)
            }
            "Runs/List" => encode(&self.list(decode(request)?)?),
            "Runs/Journal" => encode(&self.journal(&decode(request)?)?),
            "Runs/ListAttempts" => encode(&self.attempts(&decode(request)?)?),
            "Runs/Explain" => encode(&self.explain(&decode(request)?)?),
            "Runs/ListViews" => encode(&self.views(&decode(request)?)?),
            "Runs/Signal" => encode(&self.signal(decode(request)?)?),
            "Runs/Retry" => {
                let retry = wire::retry(decode(request)?).map_err(bad_request)?;
                encode(&self.change(ClientCommand::RetryNow(retry))?)
            }
            "Runs/Restart" => {
                let restart = wire::restart(decode(request)?).map_err(bad_request)?;
                let (id, command) = (restart.run.clone(), ClientCommand::RestartRun(restart));
                encode(&self.begin(&id, command, v1::RunStatus::Ready)?)
            }
            "Runs/PreviewRestart" => encode(&self.preview_restart(&decode(request)?)?),
            "Runs/SettleStep" => {
                let mut completion = wire::complete_step(decode(request)?).map_err(bad_request)?;
                self.check_output(&completion)?;
                spellings::use_first_output(&self.rows, &mut completion).expect(READABLE);
                encode(&self.change(ClientCommand::CompleteStep(completion))?)
            }
            "Requests/Withdraw" => encode(&self.withdraw_request(&decode(request)?)?),
            "Entities/GetState" => encode(&self.get_state(&decode(request)?)?),
            "Entities/ListDeadLetters" => encode(&self.list_dead_letters(&decode(request)?)?),
            "Entities/RetryDeadLetters" => {
                encode(&self.change_dead_letters(&decode(request)?, LetterAction::Retry)?)
            }
            "Entities/DiscardDeadLetters" => {
                encode(&self.change_dead_letters(&decode(request)?, LetterAction::Discard)?)
            }
            "Entities/ReplaceState" => {
                let repair =
                    wire::entities::replace_state(&decode(request)?).map_err(bad_request)?;
                encode(&self.change(ClientCommand::RepairEntity(repair))?)
            }
            "Entities/RefuseRequest" => {
                let repair =
                    wire::entities::refuse_request(&decode(request)?).map_err(bad_request)?;
                encode(&self.change(ClientCommand::RepairEntity(repair))?)
            }
            "Streams/List" => encode(&self.list_streams(&decode(request)?)?),
            "Streams/CreateToken" => encode(&self.create_token(&decode(request)?)?),
            "Limits/Get" => encode(&self.get_limit(&decode(request)?)?),
            "Workers/List" => encode(&self.list_workers()),
            "Waits/List" => encode(&self.questions(&decode(request)?)?),
            "Waits/Resolve" => encode(&self.resolve(&decode(request)?)?),
            _ => {
                let why = format!("a test cluster does not support the call {call}");
                return Err(refused(codes::INVALID_INPUT, why));
            }
        })
    }

    /// Applies a command of a client, and returns what it has changed.
    pub(super) fn apply_change(
        &mut self,
        command: ClientCommand,
    ) -> Result<(Reply, v1::Position), Status> {
        let (reply, effects) = self.append(Command::Client(command.clone()));
        if !matches!(reply, Reply::Rejected(_)) {
            self.record_call(command);
        }
        let position = self.position();
        self.lead(Input::Effects(effects));
        match reply {
            Reply::Rejected(rejected) => Err(refused_by_core(&rejected)),
            Reply::Quarantined => {
                let why = "the request violated an invariant of Holdfast; please report this bug";
                Err(refused(codes::INVARIANT_BROKEN, why))
            }
            reply => Ok((reply, position)),
        }
    }

    /// Changes a run, and returns its status afterwards.
    fn change(&mut self, command: ClientCommand) -> Result<v1::ChangeReply, Status> {
        match self.apply_change(command.clone())? {
            (Reply::Processed { has_more: true, .. }, _) => self.change(command),
            (Reply::Changed(status), position) => Ok(v1::ChangeReply {
                position: Some(position),
                status: wire::status_to_wire(status).into(),
            }),
            (other, _) => unreachable!("{other:?} is not a reply to a change of a run"),
        }
    }

    fn start(&mut self, mut start: Start) -> Result<v1::StartReply, Status> {
        self.check_start(&start)?;
        spellings::use_first_spelling_in(&self.rows, &mut start).expect(READABLE);
        let id = start.run.clone();
        let first_status = match start.at {
            Some(_) => v1::RunStatus::Scheduled,
            None => v1::RunStatus::Ready,
        };
        self.begin(&id, ClientCommand::Start(start), first_status)
    }

    fn preview_restart(&self, request: &v1::RestartRequest) -> Result<v1::RestartPreview, Status> {
        let id = run_id_of(&request.run_id)?;
        let from = wire::restart_point(request).map_err(bad_request)?;
        let preview = preview_restart(&self.rows, &id, &from).expect(READABLE);
        let preview = preview.map_err(|rejected| refused_by_core(&rejected))?;
        Ok(v1::RestartPreview {
            position: Some(self.position()),
            ..wire::restart_preview_to_wire(preview)
        })
    }

    /// Applies a command that begins a generation of a run, which then has the given status.
    fn begin(
        &mut self,
        id: &RunId,
        command: ClientCommand,
        first_status: v1::RunStatus,
    ) -> Result<v1::StartReply, Status> {
        let (reply, position) = self.apply_change(command)?;
        let (id, generation, version, created) = match reply {
            Reply::Started {
                generation,
                version,
                created,
            } => (id.clone(), generation, version, created),
            Reply::Merged {
                run,
                generation,
                version,
                ..
            } => (run, generation, version, false),
            other => unreachable!("{other:?} is not a reply to a start or restart"),
        };
        let run = views::run(&self.rows, &id).expect(READABLE);
        let waits = matches!(&run, Some(AnyRun::Live(run)) if run.waits_for_turn() || run.starts_at().is_some());
        let status = match run {
            // A later generation has begun since the first call with this key.
            Some(run) if run.generation() != generation => v1::RunStatus::Unspecified,
            Some(run) if !created || waits => wire::status_to_wire(run.status()),
            Some(_) | None => first_status,
        };
        Ok(v1::StartReply {
            position: Some(position),
            run_id: id.to_string(),
            generation: generation.0,
            version: version.0,
            created,
            run: None,
            status: status.into(),
            warnings: Vec::new(),
        })
    }

    fn signal(&mut self, request: v1::SignalRequest) -> Result<v1::ChangeReply, Status> {
        let mut signal = wire::signal(request).map_err(bad_request)?;
        self.check_signal(&signal)?;
        spellings::use_first_spelling(&self.rows, &mut signal).expect(READABLE);
        self.change(ClientCommand::Signal(signal))
    }

    fn resolve(&mut self, request: &v1::ResolveRequest) -> Result<v1::ResolveReply, Status> {
        let token = wire::token("token", &request.token).map_err(bad_request)?;
        let found = waits::find_question(&self.rows, token).expect(READABLE);
        let found = found.ok_or_else(|| refused_by_core(&Rejected::NoSuchToken))?;
        let answer = found.interpret(request);
        let answer = Some(answer.map_err(|error| unreadable(&error))?);
        let run = found.question.run.clone();
        let run_id = run.to_string();
        let answer = wire::answer_wait(
            run,
            token,
            v1::ResolveRequest {
                answer,
                ..request.clone()
            },
        );
        let command = ClientCommand::AnswerWait(answer.map_err(bad_request)?);
        let v1::ChangeReply { position, status } = self.change(command)?;
        Ok(v1::ResolveReply {
            position,
            run_id,
            status,
        })
    }

    /// A run that exists, and whose data was not deleted.
    pub(super) fn run(&self, id: &RunId) -> Result<AnyRun, Status> {
        let run = views::run(&self.rows, id).expect(READABLE);
        run.ok_or_else(
            || match history::taking_run(&self.rows, id).expect(READABLE) {
                Some(taking) => refused(codes::NOT_FOUND, history::taken_by(id, &taking.id)),
                None => refused_by_core(&Rejected::NoSuchRun(id.clone())),
            },
        )
    }

    fn is_open(&self, id: &RunId) -> bool {
        self.run(id).is_ok_and(|run| !run.status().is_final())
    }

    fn has_ended(&self, id: &RunId) -> bool {
        self.run(id).is_ok_and(|run| run.status().is_final())
    }

    fn describe(&self, id: &RunId, request: &v1::GetRequest) -> Result<v1::GetReply, Status> {
        let run = self.requested_run(id, request.generation)?;
        let description = describe::requested_run(&self.rows, id, &run, request);
        let mut description = description.expect(READABLE);
        wire::run_details::add(
            &self.rows,
            id,
            &run,
            &views::Reader::default(),
            &mut description,
        )
        .expect(READABLE);
        large::restore_run(&self.rows, id, &mut description).expect(READABLE);
        Ok(v1::GetReply {
            position: Some(self.position()),
            run: Some(description),
        })
    }

    fn list(&self, request: v1::ListRequest) -> Result<v1::ListReply, Status> {
        let filter = wire::lists::filter(&request).map_err(bad_request)?;
        let (runs, _) = views::list(&self.rows, &filter, &None, usize::MAX).expect(READABLE);
        Ok(v1::ListReply {
            positions: vec![self.position()],
            runs: runs.iter().map(describe::summary).collect(),
            filter: request.filter,
            ..v1::ListReply::default()
        })
    }

    /// The generation of a run that a request names.
    fn requested_run(&self, id: &RunId, generation: u32) -> Result<AnyRun, Status> {
        let found = history::generation(&self.rows, id, self.run(id)?, generation);
        found
            .expect(READABLE)
            .map_err(|why| refused(codes::NOT_FOUND, why))
    }

    fn journal(&self, request: &v1::JournalRequest) -> Result<v1::JournalReply, Status> {
        let id = run_id_of(&request.run_id)?;
        let part = history::JournalPart::new(request).map_err(bad_request)?;
        let run = self.requested_run(&id, request.generation)?;
        let reply = part.read(&self.rows, &id, &run, |row| {
            let mut row = wire::journal_row_for_users(GROUP, row, request.payloads);
            large::restore_row(&self.rows, &id, &mut row).expect(READABLE);
            Some(row)
        });
        Ok(v1::JournalReply {
            position: Some(self.position()),
            ..reply.expect(READABLE)
        })
    }

    fn attempts(&self, request: &v1::ListAttemptsRequest) -> Result<v1::ListAttemptsReply, Status> {
        let run = self.requested_run(&run_id_of(&request.run_id)?, request.generation)?;
        Ok(v1::ListAttemptsReply {
            position: Some(self.position()),
            attempts: history::attempts(&self.rows, &run, request.entry).expect(READABLE),
        })
    }

    fn get_limit(&self, request: &v1::GetLimitRequest) -> Result<v1::ListLimitsReply, Status> {
        let name = wire::limit_name("name", &request.name).map_err(bad_request)?;
        let Some(limit) = views::limit(&self.rows, &name, self.now).expect(READABLE) else {
            let why = format!("limit {name} is neither declared nor in use");
            return Err(refused(codes::NOT_FOUND, why));
        };
        Ok(v1::ListLimitsReply {
            positions: vec![self.position()],
            limits: vec![describe::limit(GROUP, &limit, self.now)],
            left_out: 0,
        })
    }

    /// Says only which steps each worker has, which is what other workers ask for.
    fn list_workers(&self) -> v1::ListWorkersReply {
        let sessions = views::sessions(&self.rows).expect(READABLE);
        let workers = sessions.iter().map(|session| v1::WorkerInfo {
            queue: session.queue.to_string(),
            steps: session.steps.iter().map(ToString::to_string).collect(),
            ..Default::default()
        });
        v1::ListWorkersReply {
            positions: vec![self.position()],
            workers: workers.collect(),
        }
    }

    fn explain(&self, request: &v1::ExplainRequest) -> Result<v1::ExplainReply, Status> {
        let run = self.run(&run_id_of(&request.run_id)?)?;
        let explanation = self.explain_run(&run).expect(READABLE);
        Ok(v1::ExplainReply {
            position: Some(self.position()),
            sentence: explanation.sentence,
            evidence: explanation.evidence,
        })
    }

    pub(super) fn explain_run(&self, run: &AnyRun) -> Result<explain::Explanation, Fault> {
        explain::run(&self.rows, &self.indexes, run, self.now)
    }

    fn views(&self, request: &v1::ListViewsRequest) -> Result<v1::ListViewsReply, Status> {
        let id = run_id_of(&request.run_id)?;
        self.run(&id)?;
        let published = views::published(&self.rows, &id, usize::MAX).expect(READABLE);
        let views = published.into_iter().map(|(name, value)| v1::View {
            name: name.to_string(),
            value,
        });
        Ok(v1::ListViewsReply {
            position: Some(self.position()),
            views: views.collect(),
        })
    }

    fn questions(&self, request: &v1::ListWaitsRequest) -> Result<v1::ListWaitsReply, Status> {
        let page = match request.run_id.as_str() {
            "" => views::questions(&self.rows, &None, usize::MAX),
            id => views::questions_of(&self.rows, &run_id_of(id)?, &None, usize::MAX),
        };
        let (questions, _) = page.expect(READABLE);
        Ok(v1::ListWaitsReply {
            positions: vec![self.position()],
            waits: questions.into_iter().map(describe::question).collect(),
            ..v1::ListWaitsReply::default()
        })
    }
}

/// One node, which leads the only partition.
fn topology() -> v1::TopologyReply {
    let leader = v1::PartitionLeader {
        partition: GROUP,
        node: 1,
        api: "test-cluster".to_owned(),
        term: 1,
    };
    v1::TopologyReply {
        formed: true,
        cluster: "test".to_owned(),
        partitions: GROUP,
        nodes: Vec::new(),
        leaders: vec![leader],
        answering_node: Some(1),
    }
}

fn encode(reply: &impl Message) -> Bytes {
    reply.encode_to_vec().into()
}

fn decode<M: Message + Default>(request: Bytes) -> Result<M, Status> {
    M::decode(request).map_err(|cause| Status::invalid_argument(cause.to_string()))
}

pub(super) fn run_id_of(text: &str) -> Result<RunId, Status> {
    wire::run_id(text).map_err(bad_request)
}

/// An error with a code, as nodes return it.
pub(super) fn refused(code: Code, why: impl Into<String>) -> Status {
    let details = ErrorDetails::with_error_info(code.id, "holdfast", []);
    Status::with_error_details(code.grpc, why, details)
}

pub(super) fn refused_by_core(rejected: &Rejected) -> Status {
    let code = wire::error_code(rejected);
    let mut metadata = HashMap::new();
    if let Rejected::IdConflict(run) = rejected {
        metadata.insert("run_id".to_owned(), run.to_string());
    }
    let details = ErrorDetails::with_error_info(code.id, "holdfast", metadata);
    Status::with_error_details(code.grpc, rejected.to_string(), details)
}

pub(super) fn bad_request(error: BadRequest) -> Status {
    refused(error.code(), error.to_string())
}

pub(super) fn unreadable(payload: &UnreadablePayload) -> Status {
    refused(codes::INVALID_INPUT, payload.to_string())
}
