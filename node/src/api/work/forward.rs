//! Forwards the work stream of a worker that does not reach the leader.
//!
//! This node answers nothing in place of the leader, least of all a heartbeat. So leases do not depend on it: if it
//! freezes or dies, the worker and the leader see what they would see after a fault of the network.

use std::{error::Error, future::ready, sync::Arc};

use futures::{Stream, StreamExt, stream};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming, metadata::MetadataMap};

use holdfast_proto::{
    LARGE_MESSAGE_BYTES_MAX,
    v1::{
        self, from_worker::Message as FromWorker, to_worker::Message as ToWorker,
        work_client::WorkClient,
    },
};
use holdfast_raft::NodeId;

use super::AttachStream;
use crate::{
    api::{Api, forward::Hop, status},
    partitions::Partition,
};

/// Messages of the leader that wait for the worker. Beyond them, and in the other direction, the flow control of HTTP/2
/// makes the sender wait.
const QUEUED_MAX: usize = 16;

type Replies = mpsc::Sender<Result<v1::ToWorker, Status>>;

pub(super) struct ForwardedStream {
    api: Arc<Api>,
    partition: Arc<Partition>,
    leader: NodeId,
    address: String,
}

impl ForwardedStream {
    /// Returns `None` if this node answers the worker itself, as the leader or with `Moved`.
    pub(super) fn if_needed(
        api: &Arc<Api>,
        partition: &Arc<Partition>,
        hello: &v1::Hello,
    ) -> Option<Self> {
        let forwarding = hello.forwarding.as_ref()?;
        let leader = partition.known_leader()?;
        let address = api.other_leader(partition, Hop::First)?;
        (!forwarding.except_to.contains(&address)).then(|| Self {
            api: Arc::clone(api),
            partition: Arc::clone(partition),
            leader,
            address,
        })
    }

    /// Returns at once, because the headers of the response show the worker that this node is alive.
    pub(super) fn start(
        self,
        metadata: &MetadataMap,
        mut hello: v1::Hello,
        inbound: Streaming<v1::FromWorker>,
    ) -> AttachStream {
        hello.forwarding = None; // the next node must not forward the stream again
        hello.forwarded_by = Some(v1::ForwardingNode {
            node: self.node(),
            genesis: genesis(&self.api),
        });
        let message = Some(FromWorker::Hello(hello));
        let (is_open, closed) = oneshot::channel::<()>();
        let rest = tokio_stream::StreamExt::map_while(inbound, Result::ok).take_until(closed);
        let mut request = Request::new(stream::once(ready(v1::FromWorker { message })).chain(rest));
        // With the signature of a forwarded call, the leader would not apply the limits of the key.
        if let Some(key) = metadata.get("authorization") {
            let mut key = key.clone();
            key.set_sensitive(true);
            request.metadata_mut().insert("authorization", key);
        }
        let (replies, queue) = mpsc::channel(QUEUED_MAX);
        tokio::spawn(async move {
            let last = tokio::select! {
                ended = self.pass_on(request, &replies) => ended.err().map(|error| Err(self.explain(error))),
                () = self.must_end() => Some(Ok(v1::ToWorker { message: Some(self.partition.moved_message()) })),
                () = replies.closed() => None,
            };
            drop(is_open);
            if let Some(last) = last {
                drop(replies.send(last).await); // the worker may be gone
            }
        });
        Box::pin(ReceiverStream::new(queue))
    }

    fn node(&self) -> u64 {
        self.api.groups.this().id.0
    }

    /// Runs until the leader ends the stream.
    async fn pass_on(
        &self,
        request: Request<impl Stream<Item = v1::FromWorker> + Send + 'static>,
        replies: &Replies,
    ) -> Result<(), Status> {
        let connection = self.api.forwarder.connect_stream(&self.address)?;
        let mut leader = WorkClient::new(connection.channel.clone())
            .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX);
        let mut from_leader = leader.attach(request).await?.into_inner();
        while let Some(mut reply) = from_leader.message().await? {
            if let Some(ToWorker::Welcome(welcome)) = &mut reply.message {
                welcome.forwarded_by = Some(self.node());
            }
            if replies.send(Ok(reply)).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Waits until this node shuts down, or the leader changes. A frozen leader would not end the stream.
    async fn must_end(&self) {
        let mut hints = self.partition.replica.watch_leader();
        let mut closing = self.api.closing.subscribe();
        tokio::select! {
            _ = hints.wait_for(|hint| hint.leader != Some(self.leader)) => {}
            _ = closing.wait_for(|is_closing| *is_closing) => {}
        }
    }

    /// Leaves a refusal of the leader as it is. Other errors say which of the two connections has failed.
    fn explain(&self, error: Status) -> Status {
        if status::code(&error).is_some() {
            return error;
        }
        let causes = std::iter::successors(error.source(), |&cause| cause.source());
        let cause = causes
            .last()
            .map_or_else(|| error.message().to_owned(), ToString::to_string);
        let (node, address) = (self.node(), &self.address);
        status::retry_soon(format!(
            "node {node} does not reach the leader at {address}: {cause}"
        ))
    }
}

/// Refuses a stream that a node of another cluster has forwarded, because the address of its leader leads here.
pub(super) fn verify_cluster(api: &Api, hello: &v1::Hello) -> Result<(), Status> {
    match &hello.forwarded_by {
        Some(by) if by.genesis != genesis(api) => Err(status::retry_soon(format!(
            "node {} reaches another cluster at the address of its leader; correct `advertise.api` on that leader",
            by.node
        ))),
        Some(_) | None => Ok(()),
    }
}

fn genesis(api: &Api) -> String {
    let reservation = api.groups.reservation();
    reservation.map_or_default(|cluster| cluster.genesis.to_string())
}
