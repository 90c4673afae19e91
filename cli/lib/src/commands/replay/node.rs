//! A node on a port of this machine that only lets workers replay journals.

use futures::stream::BoxStream;
use holdfast::wire::{
    self, cluster_server, from_worker::Message as FromWorker, to_worker::Message as ToWorker,
    work_server,
};
use tokio::{
    net::TcpListener,
    sync::mpsc::{self, UnboundedReceiver, UnboundedSender},
    task::JoinHandle,
};
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Request, Response, Status, Streaming, transport::Server};

use crate::output::Failure;

/// The version of the protocol between workers and nodes.
const PROTOCOL: u32 = 9;
/// Messages that wait for a worker. Its stream slows the sender down.
const QUEUED_MAX: usize = 16;
const BEAT_MS: u64 = 1_000;
/// There are no leases that could expire.
const TERM_MS: u64 = 3_600_000;

pub struct Node {
    pub address: String,
    new_workers: UnboundedReceiver<ConnectedWorker>,
    workers: Vec<ConnectedWorker>,
    server: JoinHandle<()>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Node {
    pub async fn start() -> std::io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let (connected, new_workers) = mpsc::unbounded_channel();
        let services = Services {
            address: address.clone(),
            connected,
        };
        let serving = Server::builder()
            .add_service(cluster_server::ClusterServer::new(services.clone()))
            .add_service(work_server::WorkServer::new(services))
            .serve_with_incoming(TcpListenerStream::new(listener));
        let server = tokio::spawn(async move {
            if let Err(cause) = serving.await {
                tracing::error!(%cause, "cannot serve workers");
            }
        });
        Ok(Self {
            address,
            new_workers,
            workers: Vec::new(),
            server,
        })
    }

    /// Waits for the next worker that connects.
    pub async fn next_worker(&mut self) -> Option<&mut ConnectedWorker> {
        let worker = self.new_workers.recv().await?;
        self.workers.push(worker);
        self.workers.last_mut()
    }

    /// Whether a worker has connected.
    pub fn has_worker(&self) -> bool {
        !self.workers.is_empty()
    }

    /// Requests that all workers stop, and waits until they have.
    pub async fn stop_workers(&mut self) {
        for mut worker in self.workers.drain(..) {
            let drain = wire::Drain::default();
            worker.send(ToWorker::Drain(drain)).await;
            while worker.answers.recv().await.is_some() {}
            drop(worker); // closes the stream, whose end the worker waits for
        }
    }
}

pub struct ConnectedWorker {
    hello: wire::Hello,
    to_worker: mpsc::Sender<Result<wire::ToWorker, Status>>,
    /// The results of replays. The channel closes when the worker disconnects.
    answers: UnboundedReceiver<wire::Replayed>,
}

impl ConnectedWorker {
    /// The registered workflows with their versions.
    pub fn versions(&self) -> impl Iterator<Item = String> {
        let workflows = self.hello.workflows.iter();
        workflows.map(|workflow| format!("{}@v{}", workflow.name, workflow.version))
    }

    pub fn can_replay(&self, run: &wire::Drive) -> bool {
        let mut workflows = self.hello.workflows.iter();
        workflows.any(|known| (&known.name, known.version) == (&run.workflow, run.version))
    }

    /// Lets the worker replay these runs, and returns those that its code does not fit.
    pub async fn replay(&mut self, runs: Vec<wire::Drive>) -> Result<Vec<wire::Misfit>, Failure> {
        if self.hello.protocol_max < PROTOCOL {
            let message = "the SDK of the worker is too old; build it with the SDK of this release";
            return Err(Failure::error(message));
        }
        let parts: Vec<wire::Drive> = runs.into_iter().flat_map(in_parts).collect();
        let mut left = parts.len();
        if left == 0 {
            return Ok(Vec::new());
        }
        for part in parts {
            left -= 1;
            let replay = wire::Replay {
                number: 1,
                runs: vec![part],
                more: left > 0,
            };
            self.send(ToWorker::Replay(replay)).await;
        }
        let replayed = self.answers.recv().await;
        let disconnected = || Failure::error("the worker disconnected while it replayed the runs");
        Ok(replayed.ok_or_else(disconnected)?.misfits)
    }

    /// Sends nothing if the worker has disconnected.
    async fn send(&self, message: ToWorker) {
        let message = wire::ToWorker {
            message: Some(message),
        };
        drop(self.to_worker.send(Ok(message)).await);
    }
}

/// Splits a run into messages with one row each, because a whole journal may be too large for one.
fn in_parts(mut run: wire::Drive) -> Vec<wire::Drive> {
    let (id, rows) = (run.run.clone(), std::mem::take(&mut run.rows));
    let mut left = rows.len();
    run.more = left > 0;
    let mut parts = vec![run];
    for row in rows {
        left -= 1;
        parts.push(wire::Drive {
            run: id.clone(),
            rows: vec![row],
            more: left > 0,
            ..Default::default()
        });
    }
    parts
}

#[derive(Clone)]
struct Services {
    address: String,
    connected: UnboundedSender<ConnectedWorker>,
}

impl Services {
    /// This node leads the only partition.
    fn topology(&self) -> wire::TopologyReply {
        let node = wire::NodeInfo {
            node: 1,
            api: self.address.clone(),
            voter: true,
            ..Default::default()
        };
        let leader = wire::PartitionLeader {
            partition: 1,
            node: 1,
            api: self.address.clone(),
            term: 1,
        };
        wire::TopologyReply {
            formed: true,
            cluster: "replay".to_owned(),
            partitions: 1,
            nodes: vec![node],
            leaders: vec![leader],
            answering_node: Some(1),
        }
    }
}

#[tonic::async_trait]
impl work_server::Work for Services {
    type AttachStream = BoxStream<'static, Result<wire::ToWorker, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<wire::FromWorker>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let mut inbound = request.into_inner();
        let first = inbound.message().await?.and_then(|first| first.message);
        let Some(FromWorker::Hello(hello)) = first else {
            return Err(Status::invalid_argument("the first message is not a Hello"));
        };
        let (to_worker, outbound) = mpsc::channel(QUEUED_MAX);
        let (forward, answers) = mpsc::unbounded_channel();
        tokio::spawn(read(inbound, to_worker.clone(), forward));
        let welcome = wire::Welcome {
            session: 1,
            protocol: PROTOCOL.min(hello.protocol_max),
            beat_ms: BEAT_MS,
            term_ms: TERM_MS,
            ..Default::default()
        };
        let worker = ConnectedWorker {
            hello,
            to_worker,
            answers,
        };
        worker.send(ToWorker::Welcome(welcome)).await;
        drop(self.connected.send(worker)); // fails only if the program ends
        Ok(Response::new(Box::pin(ReceiverStream::new(outbound))))
    }
}

/// Echoes heartbeats and passes on answers, until the worker has stopped or disconnected.
async fn read(
    mut inbound: Streaming<wire::FromWorker>,
    to_worker: mpsc::Sender<Result<wire::ToWorker, Status>>,
    forward: UnboundedSender<wire::Replayed>,
) {
    while let Ok(Some(message)) = inbound.message().await {
        match message.message {
            Some(FromWorker::Beat(beat)) => {
                let message = Some(ToWorker::Beat(beat));
                drop(to_worker.send(Ok(wire::ToWorker { message })).await);
            }
            Some(FromWorker::Replayed(replayed)) => drop(forward.send(replayed)),
            Some(FromWorker::Goodbye(_)) => return,
            _ => {}
        }
    }
}

macro_rules! cluster {
    ($($unsupported:ident($request:ty) -> $reply:ty;)*) => {
        #[tonic::async_trait]
        impl cluster_server::Cluster for Services {
            type NoopStream = BoxStream<'static, Result<wire::NoopReply, Status>>;

            async fn topology(
                &self,
                _: Request<wire::TopologyRequest>,
            ) -> Result<Response<wire::TopologyReply>, Status> {
                Ok(Response::new(Services::topology(self)))
            }

            $(async fn $unsupported(&self, _: Request<$request>) -> Result<Response<$reply>, Status> {
                Err(Status::unimplemented("`holdfast replay` only replays journals"))
            })*
        }
    };
}

cluster! {
    init(wire::InitRequest) -> wire::InitReply;
    status(wire::ClusterStatusRequest) -> wire::ClusterStatusReply;
    add(wire::AddNodeRequest) -> wire::ClusterChangeReply;
    replace(wire::ReplaceNodeRequest) -> wire::ClusterChangeReply;
    remove(wire::RemoveNodeRequest) -> wire::ClusterChangeReply;
    set_address(wire::SetAddressRequest) -> wire::ClusterChangeReply;
    abort_change(wire::AbortChangeRequest) -> wire::ClusterChangeReply;
    transfer_leader(wire::TransferLeaderRequest) -> wire::ClusterChangeReply;
    set(wire::SetSettingRequest) -> wire::SetSettingReply;
    settings(wire::SettingsRequest) -> wire::SettingsReply;
    snapshot(wire::SnapshotRequest) -> wire::SnapshotReply;
    diagnose(wire::DiagnoseRequest) -> wire::DiagnoseReply;
    crash_leader(wire::CrashRequest) -> wire::CrashReply;
    noop(Streaming<wire::NoopRequest>) -> Self::NoopStream;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_worker_with_an_older_protocol_is_refused() {
        let replay = async |protocol_max| {
            let mut worker = ConnectedWorker {
                hello: wire::Hello {
                    protocol_max,
                    ..Default::default()
                },
                to_worker: mpsc::channel(1).0,
                answers: mpsc::unbounded_channel().1,
            };
            worker.replay(Vec::new()).await
        };
        assert!(replay(9).await.is_ok());
        let refusal = replay(8).await.unwrap_err().message;
        assert!(refusal.contains("the SDK of this release"), "{refusal}");
    }

    #[test]
    fn a_journal_is_sent_one_row_at_a_time() {
        let run = |rows: usize| wire::Drive {
            run: "order-1".to_owned(),
            version: 3,
            rows: vec![wire::JournalRow::default(); rows],
            ..Default::default()
        };
        let parts = in_parts(run(2));
        let parts: Vec<_> = parts
            .iter()
            .map(|part| (part.rows.len(), part.more))
            .collect();
        assert_eq!(parts, [(0, true), (1, true), (1, false)]);
        assert_eq!(in_parts(run(0)), [run(0)]);
    }
}
