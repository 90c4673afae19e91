//! A scripted node, which serves the calls of the SDK with answers that the test has chosen.
//!
//! Heartbeats are echoed automatically until the test calls `stop_echoing`.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::stream::BoxStream;
use holdfast::{
    Client, Codec,
    wire::{self, from_worker::Message as From, to_worker::Message as To},
};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::timeout,
};
use tokio_stream::{
    StreamExt,
    wrappers::{ReceiverStream, TcpListenerStream},
};
use tonic::{Code, Request, Response, Status, Streaming, transport::Server};
use tonic_types::{ErrorDetails, StatusExt};

/// How long tests wait for something that has to happen. It is enough for a slow machine.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// How long the leases of a scripted node last.
pub const TERM: Duration = Duration::from_secs(5);
/// How long before the end of its lease a step is stopped.
pub const MARGIN: Duration = Duration::from_secs(1);

pub struct Node {
    pub address: String,
    pub script: Arc<Script>,
    streams: mpsc::UnboundedReceiver<WorkStream>,
    alive: oneshot::Sender<()>,
    thread: std::thread::JoinHandle<()>,
}

pub type Pages = BoxStream<'static, Result<wire::ReadStreamReply, Status>>;

/// What a node answers, and what it was asked.
pub struct Script {
    pub topology: Mutex<wire::TopologyReply>,
    /// How often the node was asked for its topology.
    pub topology_requests: AtomicUsize,
    pub starts: Call<wire::StartRequest, wire::StartReply>,
    pub gets: Call<wire::GetRequest, wire::GetReply>,
    pub results: Call<wire::ResultRequest, wire::GetReply>,
    pub signals: Call<wire::SignalRequest, wire::ChangeReply>,
    pub views: Call<wire::GetViewRequest, wire::GetViewReply>,
    pub cancels: Call<wire::ChangeRequest, wire::ChangeReply>,
    pub lists: Call<wire::ListRequest, wire::ListReply>,
    pub settles: Call<wire::SettleStepRequest, wire::ChangeReply>,
    pub restarts: Call<wire::RestartRequest, wire::StartReply>,
    pub sends: Call<wire::SendRequest, wire::RequestStatus>,
    pub replies: Call<wire::GetReplyRequest, wire::RequestStatus>,
    pub reads: Call<wire::ReadStreamRequest, wire::ReadStreamReply>,
    pub follows: Call<wire::ReadStreamRequest, Pages>,
    pub waits: Call<wire::ListWaitsRequest, wire::ListWaitsReply>,
    pub schedule_updates: Call<wire::UpdateScheduleRequest, wire::ScheduleReply>,
    attached: mpsc::UnboundedSender<WorkStream>,
}

/// The answers to one kind of call, in their order, and its requests so far.
pub struct Call<Q, A> {
    answers: Mutex<VecDeque<Result<A, Status>>>,
    requests: Mutex<Vec<Q>>,
}

impl<Q: Clone, A> Call<Q, A> {
    fn new() -> Self {
        let (answers, requests) = (Mutex::default(), Mutex::default());
        Self { answers, requests }
    }

    /// Adds the answer to the next call that has none yet.
    pub fn then(&self, answer: Result<A, Status>) -> &Self {
        self.answers.lock().push_back(answer);
        self
    }

    pub fn requests(&self) -> Vec<Q> {
        self.requests.lock().clone()
    }

    fn answer(&self, request: Request<Q>) -> Result<Response<A>, Status> {
        self.requests.lock().push(request.into_inner());
        let next = self.answers.lock().pop_front();
        let no_answer = || {
            let message = "the test has no answer to this call";
            Err(coded(Code::Internal, "HF9001", message))
        };
        next.unwrap_or_else(no_answer).map(Response::new)
    }
}

/// An error with a Holdfast code, as nodes return it.
pub fn coded(code: Code, reason: &str, message: &str) -> Status {
    let details = ErrorDetails::with_error_info(reason, "holdfast", []);
    Status::with_error_details(code, message, details)
}

pub fn not_leader() -> Status {
    let message = "this node does not lead the partition";
    coded(Code::Unavailable, "HF1001", message)
}

/// The refusal of a node that knows the address of the leader.
pub fn led_at(leader: &str) -> Status {
    let metadata = [("leader".to_owned(), leader.to_owned())];
    let details = ErrorDetails::with_error_info("HF1002", "holdfast", metadata);
    let message = "this node does not lead the partition";
    Status::with_error_details(Code::Unavailable, message, details)
}

/// A codec that inverts all bits.
pub struct Inverted;

impl Codec for Inverted {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        payload.iter().map(|byte| !byte).collect()
    }
    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.encode(encoded))
    }
}

/// A payload as a program with this codec sends it. The first byte marks it as encoded.
pub fn inverted(json: &str) -> Bytes {
    [vec![0], Inverted.encode(json.as_bytes())].concat().into()
}

impl Node {
    /// Starts a node that leads the only partition.
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (attached, streams) = mpsc::unbounded_channel();
        let script = Arc::new(Script {
            topology: Mutex::new(led_by(1, &[&address])),
            topology_requests: AtomicUsize::new(0),
            starts: Call::new(),
            gets: Call::new(),
            results: Call::new(),
            signals: Call::new(),
            views: Call::new(),
            cancels: Call::new(),
            lists: Call::new(),
            settles: Call::new(),
            restarts: Call::new(),
            sends: Call::new(),
            replies: Call::new(),
            reads: Call::new(),
            follows: Call::new(),
            waits: Call::new(),
            schedule_updates: Call::new(),
            attached,
        });
        let services = Services(Arc::clone(&script));
        // The node has a runtime of its own. When that ends, all of its connections end.
        let listener = listener.into_std().unwrap();
        let (alive, dead) = oneshot::channel::<()>();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.unwrap().block_on(async {
                let incoming =
                    TcpListenerStream::new(tokio::net::TcpListener::from_std(listener).unwrap());
                let serving = Server::builder()
                    .add_service(wire::cluster_server::ClusterServer::new(services.clone()))
                    .add_service(wire::runs_server::RunsServer::new(services.clone()))
                    .add_service(wire::requests_server::RequestsServer::new(services.clone()))
                    .add_service(wire::streams_server::StreamsServer::new(services.clone()))
                    .add_service(wire::waits_server::WaitsServer::new(services.clone()))
                    .add_service(wire::schedules_server::SchedulesServer::new(
                        services.clone(),
                    ))
                    .add_service(wire::work_server::WorkServer::new(services))
                    .serve_with_incoming(incoming);
                tokio::select! {
                    served = serving => served.unwrap(),
                    _ = dead => {}
                }
            });
        });
        Self {
            address,
            script,
            streams,
            alive,
            thread,
        }
    }

    pub async fn client(&self) -> Client {
        Client::connect(&[&self.address]).await.unwrap()
    }

    /// Waits for the next worker that sends a `Hello`.
    pub async fn attached(&mut self) -> WorkStream {
        let next = timeout(PATIENCE, self.streams.recv()).await;
        next.expect("a worker attaches").expect("the node lives")
    }

    /// Waits for the next worker, and accepts it under this session.
    pub async fn welcomed(&mut self, session: u64) -> WorkStream {
        let stream = self.attached().await;
        stream.welcome(session);
        stream
    }

    /// Closes all connections of the node. Nothing listens at its address afterwards.
    pub fn die(self) {
        drop(self.alive);
        self.thread.join().unwrap();
    }
}

/// The topology of a cluster with these nodes and one partition. `leader` is the place of its leader in the list, from
/// 1.
pub fn led_by(leader: usize, addresses: &[&str]) -> wire::TopologyReply {
    let nodes = (1..).zip(addresses).map(|(node, api)| wire::NodeInfo {
        node,
        api: (*api).to_owned(),
        voter: true,
        ..Default::default()
    });
    let leader = wire::PartitionLeader {
        partition: 1,
        node: leader as u64,
        api: addresses[leader - 1].to_owned(),
        term: 1,
    };
    wire::TopologyReply {
        formed: true,
        cluster: "scripted".to_owned(),
        partitions: 1,
        nodes: nodes.collect(),
        leaders: vec![leader],
        answering_node: None,
    }
}

/// The node's end of a work stream.
pub struct WorkStream {
    pub hello: wire::Hello,
    pub heartbeats: Arc<AtomicUsize>,
    /// Whether messages of the worker waited for a large one at its last heartbeat.
    pub is_delayed: Arc<AtomicBool>,
    /// The last credit of the worker.
    pub credit: Arc<Mutex<wire::Credit>>,
    is_silent: Arc<AtomicBool>,
    to_worker: mpsc::Sender<Result<wire::ToWorker, Status>>,
    from_worker: mpsc::UnboundedReceiver<From>,
    reader: JoinHandle<()>,
}

impl Drop for WorkStream {
    /// Ends the connection when the test drops its end.
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl WorkStream {
    fn open(
        hello: wire::Hello,
        inbound: Streaming<wire::FromWorker>,
    ) -> (Self, mpsc::Receiver<Result<wire::ToWorker, Status>>) {
        let (to_worker, outbound) = mpsc::channel(1_024);
        let (forward, from_worker) = mpsc::unbounded_channel();
        let (heartbeats, is_delayed, is_silent) = (Arc::default(), Arc::default(), Arc::default());
        let credit = Arc::<Mutex<wire::Credit>>::default();
        let reader = tokio::spawn(read(
            inbound,
            to_worker.clone(),
            forward,
            Arc::clone(&heartbeats),
            Arc::clone(&is_delayed),
            Arc::clone(&credit),
            Arc::clone(&is_silent),
        ));
        let stream = Self {
            hello,
            heartbeats,
            is_delayed,
            credit,
            is_silent,
            to_worker,
            from_worker,
            reader,
        };
        (stream, outbound)
    }

    pub fn send(&self, message: To) {
        assert!(self.try_send(message), "the stream is closed or full");
    }

    /// For a stream that the worker may have left. Returns whether the message was sent.
    pub fn try_send(&self, message: To) -> bool {
        let message = wire::ToWorker {
            message: Some(message),
        };
        self.to_worker.try_send(Ok(message)).is_ok()
    }

    pub fn welcome(&self, session: u64) {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap();
        self.send(To::Welcome(wire::Welcome {
            session,
            protocol: self.hello.protocol_max,
            beat_ms: 50,
            term_ms: ms(TERM),
            stop_margin_ms: ms(MARGIN),
            ..Default::default()
        }));
    }

    /// Echoes no heartbeats from now on.
    pub fn stop_echoing(&self) {
        self.is_silent.store(true, Ordering::Relaxed);
    }

    /// The next message of the worker, other than heartbeats and credit. None: the worker has closed the stream.
    pub async fn next(&mut self) -> Option<From> {
        let next = timeout(PATIENCE, self.from_worker.recv()).await;
        next.expect("the worker sends a message")
    }

    pub async fn advance(&mut self) -> wire::Advance {
        match self.next().await {
            Some(From::Advance(advance)) => advance,
            other => panic!("{other:?} is not an Advance"),
        }
    }

    pub async fn report(&mut self) -> wire::Report {
        match self.next().await {
            Some(From::Report(report)) => report,
            other => panic!("{other:?} is not a Report"),
        }
    }

    pub async fn returned(&mut self) -> wire::Return {
        match self.next().await {
            Some(From::Return(returned)) => returned,
            other => panic!("{other:?} is not a Return"),
        }
    }

    pub fn answer_report(&self, report: &wire::Report, outcome: wire::ReportOutcome) {
        self.send(To::Reported(wire::Reported {
            run: report.run.clone(),
            entry: report.entry,
            fence: report.fence,
            outcome: outcome.into(),
            ..Default::default()
        }));
    }

    pub fn answer_advance(
        &self,
        advance: &wire::Advance,
        outcome: wire::AdvanceOutcome,
        grants: Vec<wire::Grant>,
    ) {
        self.send(To::Advanced(wire::Advanced {
            run: advance.run.clone(),
            fence: advance.fence,
            number: advance.number,
            outcome: outcome.into(),
            grants,
            ..Default::default()
        }));
    }
}

/// Echoes heartbeats, and forwards all other messages except credit to the test.
async fn read(
    mut inbound: Streaming<wire::FromWorker>,
    to_worker: mpsc::Sender<Result<wire::ToWorker, Status>>,
    forward: mpsc::UnboundedSender<From>,
    heartbeats: Arc<AtomicUsize>,
    is_delayed: Arc<AtomicBool>,
    credit: Arc<Mutex<wire::Credit>>,
    is_silent: Arc<AtomicBool>,
) {
    while let Some(Ok(message)) = inbound.next().await {
        match message.message {
            Some(From::Beat(heartbeat)) => {
                is_delayed.store(heartbeat.delayed, Ordering::Relaxed);
                heartbeats.fetch_add(1, Ordering::Relaxed);
                if !is_silent.load(Ordering::Relaxed) {
                    let echo = wire::ToWorker {
                        message: Some(To::Beat(heartbeat)),
                    };
                    drop(to_worker.send(Ok(echo)).await);
                }
            }
            Some(From::Credit(newer)) => *credit.lock() = newer,
            None => {}
            Some(message) => drop(forward.send(message)),
        }
    }
}

#[derive(Clone)]
struct Services(Arc<Script>);

#[tonic::async_trait]
impl wire::work_server::Work for Services {
    type AttachStream = BoxStream<'static, Result<wire::ToWorker, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<wire::FromWorker>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let mut inbound = request.into_inner();
        let first = inbound.message().await?.and_then(|first| first.message);
        let Some(From::Hello(hello)) = first else {
            return Err(Status::invalid_argument("the first message is not a Hello"));
        };
        let (stream, outbound) = WorkStream::open(hello, inbound);
        drop(self.0.attached.send(stream));
        Ok(Response::new(Box::pin(ReceiverStream::new(outbound))))
    }
}

macro_rules! calls {
    ($service:path { $($types:item)* } $($name:ident: $request:ty => $reply:ty = $answer:expr;)*) => {
        #[tonic::async_trait]
        impl $service for Services {
            $($types)*
            $(async fn $name(&self, request: Request<$request>) -> Result<Response<$reply>, Status> {
                let answer: fn(&Script, Request<$request>) -> Result<Response<$reply>, Status> = $answer;
                answer(&self.0, request)
            })*
        }
    };
}

fn not_scripted<Q, A>(_: &Script, _: Request<Q>) -> Result<Response<A>, Status> {
    let message = "no test makes this call";
    Err(coded(Code::Internal, "HF9001", message))
}

calls! {
    wire::runs_server::Runs { type WatchStream = BoxStream<'static, Result<wire::GetReply, Status>>; }
    start: wire::StartRequest => wire::StartReply = |script, request| script.starts.answer(request);
    start_with_overlap: wire::StartRequest => wire::StartReply = |script, request| script.starts.answer(request);
    get: wire::GetRequest => wire::GetReply = |script, request| script.gets.answer(request);
    list: wire::ListRequest => wire::ListReply = |script, request| script.lists.answer(request);
    count: wire::ListRequest => wire::CountReply = not_scripted;
    journal: wire::JournalRequest => wire::JournalReply = not_scripted;
    list_attempts: wire::ListAttemptsRequest => wire::ListAttemptsReply = not_scripted;
    explain: wire::ExplainRequest => wire::ExplainReply = not_scripted;
    result: wire::ResultRequest => wire::GetReply = |script, request| script.results.answer(request);
    signal: wire::SignalRequest => wire::ChangeReply = |script, request| script.signals.answer(request);
    get_view: wire::GetViewRequest => wire::GetViewReply = |script, request| script.views.answer(request);
    list_views: wire::ListViewsRequest => wire::ListViewsReply = not_scripted;
    list_errors: wire::ListErrorsRequest => wire::ListErrorsReply = not_scripted;
    mark_cause: wire::MarkCauseRequest => wire::MarkCauseReply = not_scripted;
    list_steps: wire::ListStepsRequest => wire::ListStepsReply = not_scripted;
    cancel: wire::ChangeRequest => wire::ChangeReply = |script, request| script.cancels.answer(request);
    terminate: wire::ChangeRequest => wire::ChangeReply = not_scripted;
    pause: wire::ChangeRequest => wire::ChangeReply = not_scripted;
    delete: wire::ChangeRequest => wire::ChangeReply = not_scripted;
    resume: wire::ChangeRequest => wire::ChangeReply = not_scripted;
    retry: wire::RetryRequest => wire::ChangeReply = not_scripted;
    settle_step: wire::SettleStepRequest => wire::ChangeReply = |script, request| script.settles.answer(request);
    restart: wire::RestartRequest => wire::StartReply = |script, request| script.restarts.answer(request);
    preview_restart: wire::RestartRequest => wire::RestartPreview = not_scripted;
    watch: wire::WatchRequest => Self::WatchStream = not_scripted;
}

calls! {
    wire::requests_server::Requests {}
    send: wire::SendRequest => wire::RequestStatus = |script, request| script.sends.answer(request);
    get_reply: wire::GetReplyRequest => wire::RequestStatus = |script, request| script.replies.answer(request);
    withdraw: wire::WithdrawRequest => wire::RequestStatus = not_scripted;
    list: wire::ListRequestsRequest => wire::ListRequestsReply = not_scripted;
    withdraw_queued: wire::WithdrawQueuedRequest => wire::WithdrawQueuedReply = not_scripted;
}

calls! {
    wire::streams_server::Streams { type FollowStream = Pages; }
    follow: wire::ReadStreamRequest => Pages = |script, request| script.follows.answer(request);
    read: wire::ReadStreamRequest => wire::ReadStreamReply = |script, request| script.reads.answer(request);
    list: wire::ListStreamsRequest => wire::ListStreamsReply = not_scripted;
    create_token: wire::CreateStreamTokenRequest => wire::StreamToken = not_scripted;
}

calls! {
    wire::waits_server::Waits {}
    list: wire::ListWaitsRequest => wire::ListWaitsReply = |script, request| script.waits.answer(request);
    resolve: wire::ResolveRequest => wire::ResolveReply = not_scripted;
}

calls! {
    wire::schedules_server::Schedules {}
    create: wire::CreateScheduleRequest => wire::ScheduleReply = not_scripted;
    update: wire::UpdateScheduleRequest => wire::ScheduleReply = |script, request| script.schedule_updates.answer(request);
    list: wire::ListSchedulesRequest => wire::ListSchedulesReply = not_scripted;
    get: wire::GetScheduleRequest => wire::ScheduleReply = not_scripted;
    pause: wire::PauseScheduleRequest => wire::ScheduleReply = not_scripted;
    resume: wire::ResumeScheduleRequest => wire::ScheduleReply = not_scripted;
    trigger: wire::TriggerScheduleRequest => wire::RequestedRunsReply = not_scripted;
    list_upcoming: wire::ListUpcomingRequest => wire::ListUpcomingReply = not_scripted;
    backfill: wire::BackfillScheduleRequest => wire::RequestedRunsReply = not_scripted;
    delete: wire::DeleteScheduleRequest => wire::DeleteScheduleReply = not_scripted;
}

calls! {
    wire::cluster_server::Cluster { type NoopStream = BoxStream<'static, Result<wire::NoopReply, Status>>; }
    topology: wire::TopologyRequest => wire::TopologyReply = |script, _| {
        script.topology_requests.fetch_add(1, Ordering::Relaxed);
        Ok(Response::new(script.topology.lock().clone()))
    };
    init: wire::InitRequest => wire::InitReply = not_scripted;
    status: wire::ClusterStatusRequest => wire::ClusterStatusReply = not_scripted;
    add: wire::AddNodeRequest => wire::ClusterChangeReply = not_scripted;
    replace: wire::ReplaceNodeRequest => wire::ClusterChangeReply = not_scripted;
    remove: wire::RemoveNodeRequest => wire::ClusterChangeReply = not_scripted;
    set_address: wire::SetAddressRequest => wire::ClusterChangeReply = not_scripted;
    abort_change: wire::AbortChangeRequest => wire::ClusterChangeReply = not_scripted;
    set: wire::SetSettingRequest => wire::SetSettingReply = not_scripted;
    settings: wire::SettingsRequest => wire::SettingsReply = not_scripted;
    transfer_leader: wire::TransferLeaderRequest => wire::ClusterChangeReply = not_scripted;
    snapshot: wire::SnapshotRequest => wire::SnapshotReply = not_scripted;
    diagnose: wire::DiagnoseRequest => wire::DiagnoseReply = not_scripted;
    crash_leader: wire::CrashRequest => wire::CrashReply = not_scripted;
    noop: Streaming<wire::NoopRequest> => Self::NoopStream = not_scripted;
}
