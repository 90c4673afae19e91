//! openraft's network: the calls of this node to the other nodes of a group.
//!
//! No call opens a connection: all use the ones in `peer::connections`. The append stream has timeouts of its own.
//! openraft's timeout is as short as a heartbeat interval, and would close the stream whenever a disk is slow.
//! Heartbeats have a whole lease and votes even more, because openraft still counts answers that come after its timeouts.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use openraft::base::BoxFuture;
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory};
use tokio::sync::watch;
use tonic::metadata::{Binary, MetadataValue};
use tonic::{Code, Status};

use holdfast_proto::peer as wire;

use crate::adapter::acks::Acks;
use crate::adapter::codec;
use crate::adapter::pacing::pace;
use crate::adapter::pulse::Pulses;
use crate::adapter::slow_votes::VOTE_WITHIN;
use crate::adapter::snapshot_transfer;
use crate::adapter::types::{CoreSnapshot, CoreVote, Types};
use crate::fitness::verdict::log_delay;
use crate::log::LogBackend;
use crate::peer::append_stream::{StreamError, in_flight, pair_in_order};
use crate::peer::connections::{Peer, Peers};
use crate::peer::identity::{Member, addressed};
use crate::state::SnapshotData;
use crate::types::{GroupId, NodeId};

const OPEN_STREAM_TIMEOUT: Duration = Duration::from_secs(1);

type Rpc<T> = Result<T, RPCError<Types>>;
type Appends<'s> = BoxStream<'s, Rpc<AppendResult<Types>>>;

/// Creates the clients of one group.
pub(crate) struct Network {
    pub(crate) group: GroupId,
    pub(crate) lease: Duration,
    pub(crate) peers: Arc<Peers>,
    pub(crate) pulses: Arc<Pulses>,
    pub(crate) acks: Arc<Acks>,
    pub(crate) log: Arc<dyn LogBackend>,
    pub(crate) follower_reads: watch::Sender<()>,
    pub(crate) transfers: Arc<snapshot_transfer::Transfers>,
}

impl Network {
    fn client(&self, target: u64, member: &Member, kind: Kind) -> Client {
        let peer = self.peers.connect(NodeId(target), member).map_err(|cause| {
            format!(
                "{:?} is not a valid address of node {target}: {cause}",
                member.peer_address
            )
        });
        Client {
            group: self.group,
            target: NodeId(target),
            lease: self.lease,
            peer,
            peers: Arc::clone(&self.peers),
            pulses: Arc::clone(&self.pulses),
            acks: Arc::clone(&self.acks),
            log: Arc::clone(&self.log),
            follower_reads: self.follower_reads.clone(),
            transfers: Arc::clone(&self.transfers),
            kind,
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, node: &Member) -> Client {
        self.client(target, node, Kind::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> Client {
        self.client(target, node, Kind::Heartbeats)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Member) -> Client {
        self.client(target, node, Kind::Entries)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Entries,
    /// openraft sends each heartbeat as a stream with one request. These become ordinary calls.
    Heartbeats,
}

/// openraft's client for one other node.
pub(crate) struct Client {
    group: GroupId,
    target: NodeId,
    lease: Duration,
    /// The connection when this client was created, or why there was none.
    peer: Result<Arc<Peer>, String>,
    peers: Arc<Peers>,
    pulses: Arc<Pulses>,
    acks: Arc<Acks>,
    log: Arc<dyn LogBackend>,
    follower_reads: watch::Sender<()>,
    transfers: Arc<snapshot_transfer::Transfers>,
    kind: Kind,
}

impl Client {
    /// The current connection. openraft keeps its clients when a node gets another address.
    fn connection(&self) -> Rpc<(Arc<Peer>, MetadataValue<Binary>)> {
        let peer = match (self.peers.find(self.target), &self.peer) {
            (Some(newest), _) => newest,
            (None, Ok(peer)) => Arc::clone(peer),
            (None, Err(why)) => return Err(unreachable(why)),
        };
        let address = peer
            .address(self.group)
            .map_err(|status| status_error(&status))?;
        Ok((peer, address))
    }

    /// The connection for a request of a vote.
    fn voter(&self) -> Rpc<(Arc<Peer>, MetadataValue<Binary>)> {
        let verified = self.peers.verify_may_vote_with(self.target);
        verified.map_err(|why| unreachable(&why))?;
        self.connection()
    }

    async fn heartbeat(&self, request: AppendEntriesRequest<Types>) -> Rpc<AppendResult<Types>> {
        let (peer, address) = self.connection()?;
        let sent = self.acks.now(request.vote.leader_id.term);
        let beat = codec::append_to_wire(request, self.pulses.own_with_digests());
        let mut grpc = peer.consensus();
        let reply = grpc
            .heartbeat(addressed(beat, address))
            .within(self.lease)
            .await?;
        self.pulses.receive(&peer, reply.pulse.as_ref());
        let result = codec::appended_from_wire(reply).map_err(|cause| network_error(&cause))?;
        if is_acknowledgement(&result) {
            self.acks.add(peer.node.id, sent);
        }
        Ok(result)
    }

    async fn open_stream<S>(&self, requests: S) -> Rpc<Appends<'static>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let (peer, address) = self.connection()?;
        let (requests, mut pacing) = pace(requests, self.follower_reads.subscribe());
        let (requests, in_flight) = in_flight(requests);
        let (pulses, acks) = (Arc::clone(&self.pulses), Arc::clone(&self.acks));
        // When each request in flight was sent, in order.
        let (sent_times, mut next_sent) = futures::channel::mpsc::unbounded();
        let frames = requests.enumerate().map(move |(nth, request)| {
            drop(sent_times.unbounded_send(acks.now(request.vote.leader_id.term)));
            let pulse = if nth == 0 {
                pulses.own_with_notice()
            } else {
                pulses.own()
            };
            codec::append_to_wire(request, pulse)
        });
        let mut grpc = peer.consensus();
        let call = grpc
            .append_stream(addressed(frames, address))
            .within(OPEN_STREAM_TIMEOUT);
        metrics::counter!("holdfast_raft_stream_reconnects_total",
            "node" => peer.node.id.0.to_string())
        .increment(1);
        let replies = call.await?; // an error drops `in_flight`, and with it the requests
        let (pulses, acks) = (Arc::clone(&self.pulses), Arc::clone(&self.acks));
        let (log, group) = (Arc::clone(&self.log), self.group);
        let (peers, target) = (Arc::clone(&self.peers), self.target);
        let extra_time = move || time_for_slow_log(&peers, target).unwrap_or_default();
        let results = pair_in_order(in_flight, replies, extra_time).map(move |reply| {
            let reply: wire::AppendReply = reply.map_err(|error| stream_error(&error))?;
            pulses.receive(&peer, reply.pulse.as_ref());
            let sent = next_sent.try_recv();
            let result = codec::appended_from_wire(reply).map_err(|cause| network_error(&cause))?;
            if let (true, Ok(sent)) = (is_acknowledgement(&result), sent) {
                acks.add(peer.node.id, sent);
            }
            if let Ok(matching) = &result {
                let committed = log.state(group).committed;
                pacing.acknowledged(matching.map(|id| id.index), committed.map(|id| id.index));
            }
            Ok(result)
        });
        Ok(results.boxed())
    }
}

/// A reply waits for the sync that runs, and for its own. The leader does not wait for a follower that it can do without.
fn time_for_slow_log(peers: &Peers, follower: NodeId) -> Option<Duration> {
    let delay = log_delay(&peers.find(follower)?.delays()?, follower);
    peers.fitness.unfit(follower).is_none().then_some(delay * 2)
}

/// Whether the node that sent this result follows this leader.
fn is_acknowledgement(result: &AppendResult<Types>) -> bool {
    matches!(result, Ok(_) | Err(AppendError::Conflict { .. }))
}

impl RaftNetworkV2<Types> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Rpc<AppendResult<Types>> {
        self.heartbeat(request).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Rpc<Appends<'s>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        match self.kind {
            // Opens the stream only once there is a request, so that an idle leader does not call a dead node.
            Kind::Entries => async move {
                let Some(first) = requests.next().await else {
                    return Ok(futures::stream::empty().boxed());
                };
                let requests = futures::stream::iter([first]).chain(requests);
                let results: Appends<'s> = self.open_stream(requests).await?;
                Ok(results)
            }
            .boxed(),
            // openraft counts a heartbeat only when the stream of results has ended.
            Kind::Heartbeats => async move {
                let Some(request) = requests.next().await else {
                    return Ok(futures::stream::empty().boxed());
                };
                // openraft sends no other heartbeat until this one ends.
                let result = self.heartbeat(request).await?;
                Ok(futures::stream::iter([Ok(result)]).boxed())
            }
            .boxed(),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        let (peer, address) = self.voter()?;
        let request = codec::vote_request_to_wire(&request, self.pulses.own());
        let mut grpc = peer.consensus();
        let reply = grpc
            .vote(addressed(request, address))
            .within(VOTE_WITHIN)
            .await?;
        self.pulses.receive(&peer, reply.pulse.as_ref());
        codec::vote_reply_from_wire(reply).map_err(|cause| network_error(&cause))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        let (peer, address) = self.voter()?;
        let request = codec::vote_request_to_wire(&request, self.pulses.own());
        let mut grpc = peer.consensus();
        let call = grpc.pre_vote(addressed(request, address));
        let reply = call.within(self.lease).await?;
        self.pulses.receive(&peer, reply.pulse.as_ref());
        codec::vote_reply_from_wire(reply).map_err(|cause| network_error(&cause))
    }

    async fn full_snapshot(
        &mut self,
        vote: CoreVote,
        snapshot: CoreSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let (peer, address) = self.connection()?;
        let (group, install_timeout) = (self.group, option.hard_ttl());
        let sending = self
            .transfers
            .send(group, &peer, address, vote, snapshot, install_timeout);
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<Types>> {
        let (peer, address) = self.connection()?;
        let request = codec::transfer_to_wire(&request);
        let mut grpc = peer.consensus();
        let call = grpc.transfer(addressed(request, address));
        let reply = call.within(option.hard_ttl()).await?;
        codec::transfer_reply_from_wire(reply).map_err(|cause| network_error(&cause))
    }
}

/// Waits for a reply, and converts errors to those of openraft.
trait Call<T> {
    async fn within(self, timeout: Duration) -> Rpc<T>;
}

impl<T, F> Call<T> for F
where
    F: Future<Output = Result<tonic::Response<T>, Status>>,
{
    async fn within(self, timeout: Duration) -> Rpc<T> {
        match tokio::time::timeout(timeout, self).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => Err(status_error(&status)),
            Err(_) => Err(unreachable(&format!("no response within {timeout:?}"))),
        }
    }
}

/// `Unreachable` makes openraft back off. After other errors it tries again at once.
fn status_error(status: &Status) -> RPCError<Types> {
    match status.code() {
        Code::Unavailable
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::ResourceExhausted
        | Code::Unimplemented => RPCError::Unreachable(Unreachable::from_string(status)),
        _ => RPCError::Network(NetworkError::from_string(status)),
    }
}

fn stream_error(error: &StreamError) -> RPCError<Types> {
    match error {
        StreamError::Call(status) => status_error(status),
        StreamError::NoReply(_) | StreamError::UnexpectedReply => network_error(error),
    }
}

fn network_error<E: std::error::Error>(cause: &E) -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string(cause))
}

fn unreachable(why: &str) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(why))
}
