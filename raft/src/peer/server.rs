//! The service on the peer port: verifies each call and passes it to its group.
//!
//! Only the calls that form a cluster are not verified, since the nodes belong to no cluster yet.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Response, Status, Streaming, async_trait};

use holdfast_proto::peer as wire;
use holdfast_proto::peer::peer_server::{self, PeerServer};
use holdfast_proto::tls::NodeTls;

use crate::environment::Clock;
use crate::peer::connections::{MESSAGE_BYTES_MAX, Peers, server};
use crate::peer::credentials::{self, Credentials};
use crate::peer::identity::{Identity, NodeRef};
use crate::peer::inbound::{ConnectionHandle, InboundConnection};
use crate::peer::watch::PULSE_EVERY;
use crate::platform;
use crate::types::{GroupId, NodeId};

type Frames<T> = BoxStream<'static, T>;
type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send + 'static>>;

/// The sender of a call, and the connection that the call came on.
#[derive(Debug, Clone)]
pub(crate) struct Sender {
    pub(crate) node: NodeId,
    pub(crate) connection: ConnectionHandle,
}

/// The calls that a group receives from its peers.
#[async_trait]
pub(crate) trait GroupService: Send + Sync {
    fn append_stream(
        &self,
        from: Sender,
        frames: Frames<wire::AppendRequest>,
    ) -> Replies<wire::AppendReply>;
    async fn heartbeat(
        &self,
        from: Sender,
        beat: wire::AppendRequest,
    ) -> Result<wire::AppendReply, Status>;
    async fn vote(&self, request: wire::VoteRequest) -> Result<wire::VoteReply, Status>;
    async fn pre_vote(&self, request: wire::VoteRequest) -> Result<wire::VoteReply, Status>;
    async fn transfer(&self, request: wire::TransferRequest)
    -> Result<wire::TransferReply, Status>;
    async fn read_index(&self) -> Result<wire::ReadIndexReply, Status>;
    async fn install(
        &self,
        frames: Streaming<wire::SnapshotFrame>,
    ) -> Result<wire::SnapshotReply, Status>;
    async fn kept_parts(&self, offer: wire::SnapshotOffer) -> Result<wire::KeptParts, Status>;
}

/// The calls that form a cluster.
#[async_trait]
pub(crate) trait FormingService: Send + Sync {
    async fn probe(&self, request: wire::ProbeRequest) -> Result<wire::ProbeReply, Status>;
    async fn reserve(&self, request: wire::Reservation) -> Result<wire::ReserveReply, Status>;
    async fn abandon(&self, request: wire::AbandonRequest) -> Result<wire::AbandonReply, Status>;
    async fn initialize(
        &self,
        request: wire::InitializeRequest,
    ) -> Result<wire::InitializeReply, Status>;
}

/// The groups that are open on this node.
#[derive(Default)]
pub(crate) struct Registry {
    groups: RwLock<BTreeMap<GroupId, Arc<dyn GroupService>>>,
}

impl Registry {
    pub(crate) fn add(&self, id: GroupId, group: Arc<dyn GroupService>) {
        self.groups.write().insert(id, group);
    }

    pub(crate) fn clear(&self) {
        self.groups.write().clear();
    }

    fn find(&self, id: GroupId) -> Result<Arc<dyn GroupService>, Status> {
        // This is not `NotFound`, after which the caller would give up: the groups of a starting node open one by one.
        self.groups.read().get(&id).cloned().ok_or_else(|| {
            Status::unavailable(format!(
                "group {} is not open on this node yet; retry",
                id.0
            ))
        })
    }
}

/// What every call passes through before it reaches the service.
type Admit = fn(Request<()>) -> Result<Request<()>, Status>;

pub(crate) struct Service {
    pub(crate) identity: Arc<Identity>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) tls: Option<Arc<NodeTls>>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) forming: Arc<dyn FormingService>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) leaving: CancellationToken,
    /// The newest feature level that this build can apply.
    pub(crate) level: u32,
    /// How often this node has started.
    pub(crate) starts: watch::Receiver<u64>,
}

impl Service {
    /// Serves the peers that connect to `listener`, until `stop` is cancelled.
    ///
    /// The future is boxed for the same reason as that of `Consensus::build`.
    pub(crate) fn serve(
        self,
        listener: platform::Listener,
        users: platform::Users,
        stop: CancellationToken,
    ) -> io::Result<BoxFuture<'static, ()>> {
        let incoming = platform::incoming(listener, self.tls.clone(), users)?;
        let incoming = incoming.map_ok(InboundConnection::new);
        let router = server().add_service(self.into_server());
        Ok(Box::pin(async move {
            let serving = router.serve_with_incoming(incoming);
            tokio::select! {
                served = serving => if let Err(cause) = served {
                    tracing::error!(%cause, "the peer port failed, so that other nodes cannot reach this one; restart it");
                },
                () = stop.cancelled() => {}
            }
        }))
    }

    fn into_server(self) -> InterceptedService<PeerServer<Self>, Admit> {
        let server = PeerServer::new(self)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let admit: Admit = credentials::admit;
        InterceptedService::new(server, admit)
    }

    /// Returns the sender of a call and the group that it is for.
    fn verify<T>(&self, call: &Request<T>) -> Result<(Sender, Arc<dyn GroupService>), Status> {
        let (sender, group) = self.verify_sender(call)?;
        Ok((sender, self.registry.find(group)?))
    }

    fn verify_sender<T>(&self, call: &Request<T>) -> Result<(Sender, GroupId), Status> {
        let verified = self.identity.verify_call(call.metadata())?;
        let connection = call.extensions().get::<ConnectionHandle>().cloned();
        let connection = connection.ok_or_else(|| Status::internal("no connection"))?;
        self.verify_name(verified.from, connection.credentials())?;
        if let Some(peer) = self.peers.find(verified.from.id) {
            peer.verify_release().map_err(Status::permission_denied)?;
        }
        let sender = Sender {
            node: verified.from.id,
            connection,
        };
        Ok((sender, verified.group))
    }

    /// Checks that a certificate is that of the member in whose name the call was made. This node may not know a new
    /// member yet; it then relies on the CA, because it could otherwise not follow a new leader.
    fn verify_name(&self, from: NodeRef, credentials: &Credentials) -> Result<(), Status> {
        let (Credentials::Certificate(certificate), Some(peer)) =
            (credentials, self.peers.find(from.id))
        else {
            return Ok(());
        };
        let address = &peer.member.peer_address;
        certificate.verify_address(address).map_err(|problem| {
            let node = from.id.0;
            let problem =
                format!("refused a call of node {node}, whose address is {address}: {problem}");
            if let Some(tls) = &self.tls {
                tls.warn(&problem);
            }
            Status::permission_denied(problem)
        })
    }
}

#[async_trait]
impl peer_server::Peer for Service {
    type AppendStreamStream = Replies<wire::AppendReply>;
    type WatchStream = Replies<wire::NodePulse>;

    async fn append_stream(
        &self,
        call: Request<Streaming<wire::AppendRequest>>,
    ) -> Result<Response<Self::AppendStreamStream>, Status> {
        let (from, group) = self.verify(&call)?;
        // The stream ends at a frame that cannot be decoded, since the frames after it could leave a gap.
        let frames = call
            .into_inner()
            .take_while(|frame| std::future::ready(frame.is_ok()))
            .filter_map(|frame| std::future::ready(frame.ok()));
        Ok(Response::new(group.append_stream(from, frames.boxed())))
    }

    async fn heartbeat(
        &self,
        call: Request<wire::AppendRequest>,
    ) -> Result<Response<wire::AppendReply>, Status> {
        let (from, group) = self.verify(&call)?;
        group
            .heartbeat(from, call.into_inner())
            .await
            .map(Response::new)
    }

    async fn vote(
        &self,
        call: Request<wire::VoteRequest>,
    ) -> Result<Response<wire::VoteReply>, Status> {
        let (_, group) = self.verify(&call)?;
        group.vote(call.into_inner()).await.map(Response::new)
    }

    async fn pre_vote(
        &self,
        call: Request<wire::VoteRequest>,
    ) -> Result<Response<wire::VoteReply>, Status> {
        let (_, group) = self.verify(&call)?;
        group.pre_vote(call.into_inner()).await.map(Response::new)
    }

    async fn transfer(
        &self,
        call: Request<wire::TransferRequest>,
    ) -> Result<Response<wire::TransferReply>, Status> {
        let (_, group) = self.verify(&call)?;
        group.transfer(call.into_inner()).await.map(Response::new)
    }

    async fn read_index(
        &self,
        call: Request<wire::ReadIndexRequest>,
    ) -> Result<Response<wire::ReadIndexReply>, Status> {
        let (_, group) = self.verify(&call)?;
        group.read_index().await.map(Response::new)
    }

    async fn watch(
        &self,
        call: Request<wire::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.verify_sender(&call)?;
        let pulses = pulses(
            Arc::clone(&self.clock),
            self.level,
            self.starts.clone(),
            &self.peers,
            self.leaving.clone(),
        );
        Ok(Response::new(pulses.boxed()))
    }

    async fn snapshot(
        &self,
        call: Request<Streaming<wire::SnapshotFrame>>,
    ) -> Result<Response<wire::SnapshotReply>, Status> {
        let (_, group) = self.verify(&call)?;
        group.install(call.into_inner()).await.map(Response::new)
    }

    async fn list_kept_parts(
        &self,
        call: Request<wire::SnapshotOffer>,
    ) -> Result<Response<wire::KeptParts>, Status> {
        let (_, group) = self.verify(&call)?;
        group.kept_parts(call.into_inner()).await.map(Response::new)
    }

    async fn probe(
        &self,
        call: Request<wire::ProbeRequest>,
    ) -> Result<Response<wire::ProbeReply>, Status> {
        self.forming
            .probe(call.into_inner())
            .await
            .map(Response::new)
    }

    async fn reserve(
        &self,
        call: Request<wire::Reservation>,
    ) -> Result<Response<wire::ReserveReply>, Status> {
        self.forming
            .reserve(call.into_inner())
            .await
            .map(Response::new)
    }

    async fn abandon(
        &self,
        call: Request<wire::AbandonRequest>,
    ) -> Result<Response<wire::AbandonReply>, Status> {
        self.forming
            .abandon(call.into_inner())
            .await
            .map(Response::new)
    }

    async fn initialize(
        &self,
        call: Request<wire::InitializeRequest>,
    ) -> Result<Response<wire::InitializeReply>, Status> {
        self.forming
            .initialize(call.into_inner())
            .await
            .map(Response::new)
    }
}

/// Sends the state of this node regularly, at once when a part of it changes, and a last time when it shuts down.
fn pulses(
    clock: Arc<dyn Clock>,
    level: u32,
    starts: watch::Receiver<u64>,
    peers: &Peers,
    leaving: CancellationToken,
) -> impl Stream<Item = Result<wire::NodePulse, Status>> + Send + use<> {
    let interval = tokio::time::interval(PULSE_EVERY);
    let reported = (
        peers.level_hold(),
        peers.stopped(),
        peers.disk_space(),
        peers.fitness.measured.subscribe(),
    );
    let start = Some((clock, starts, reported, leaving, interval));
    futures::stream::unfold(start, move |state| async move {
        let (clock, mut starts, reported, leaving, mut interval) = state?;
        let (mut level_hold, mut stopped, mut disk_space, mut delays) = reported;
        let is_leaving = tokio::select! {
            biased;
            () = leaving.cancelled() => true,
            _ = interval.tick() => false,
            Ok(()) = starts.changed() => false,
            Ok(()) = level_hold.changed() => false,
            Ok(()) = stopped.changed() => false,
            Ok(()) = disk_space.changed() => false,
            Ok(()) = delays.changed() => false,
        };
        let stopped_groups = stopped
            .borrow_and_update()
            .iter()
            .map(|(group, reason)| wire::StoppedGroup {
                group: group.0,
                reason: reason.clone(),
            })
            .collect();
        let pulse = wire::NodePulse {
            wall_ms: clock.wall_ms(),
            leaving: is_leaving,
            level,
            starts: *starts.borrow_and_update(),
            holds_level: *level_hold.borrow_and_update(),
            stopped_groups,
            disk_space: (*disk_space.borrow_and_update()).into(),
            delays: delays.borrow_and_update().clone(),
        };
        let reported = (level_hold, stopped, disk_space, delays);
        let next = (!is_leaving).then_some((clock, starts, reported, leaving, interval));
        Some((Ok(pulse), next))
    })
}
