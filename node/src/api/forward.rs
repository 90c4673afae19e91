//! Forwards calls that only the leader of a partition can answer to the API address of that leader.
//!
//! A forwarded call is never forwarded again. It names the one partition that it was forwarded for.

mod shared_channels;

use std::{
    error::Error as _,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use axum::http::HeaderMap;
use holdfast_proto::tls::NodeTls;
use holdfast_raft::ProposeError;
use prost::Message;
use tonic::{
    Code, Request, Response, Status,
    metadata::MetadataMap,
    transport::{Channel, Endpoint},
};

use self::shared_channels::SharedChannels;
use super::{
    access::{Caller, forwarded_client, keyring::Keyring},
    status,
};

/// The metadata key of forwarded calls. Its value is the partition.
pub const FORWARDED_FOR: &str = "holdfast-forwarded";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// After this, the outcome of a forwarded call is unknown,
/// and the client has to repeat it with the same ids.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// A node that does not answer pings is not waited for, however long a call may take. The next call then opens another
/// connection. Without pings it would use the old one until the operating system gives that up, which takes up to a
/// quarter of an hour.
const PING_EVERY: Duration = Duration::from_secs(2);
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// How a call reached this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hop {
    /// A client sent it.
    First,
    /// Another node forwarded it for this partition.
    Forwarded(u32),
}

impl Hop {
    pub fn of(metadata: &MetadataMap) -> Self {
        let partition = metadata.get(FORWARDED_FOR);
        let partition = partition.and_then(|partition| partition.to_str().ok());
        partition.map_or(Self::First, |partition| {
            Self::Forwarded(partition.parse().unwrap_or_default())
        })
    }

    /// Whether the call has to be answered for this partition.
    pub fn includes(self, partition: u32) -> bool {
        match self {
            Self::First => true,
            Self::Forwarded(only) => only == partition,
        }
    }
}

/// A method of a gRPC service.
#[derive(Debug, Clone, Copy, Default)]
pub struct Method {
    service: &'static str,
    name: &'static str,
}

impl Method {
    /// `name` is that of the Rust function, such as `settle_step`.
    pub const fn new(service: &'static str, name: &'static str) -> Self {
        Self { service, name }
    }

    /// The path of a request, such as `/holdfast.v1.Runs/SettleStep`.
    fn path(self) -> String {
        let words = self.name.split('_').map(|word| {
            let (first, rest) = word.split_at(word.len().min(1));
            first.to_uppercase() + rest
        });
        format!("/{}/{}", self.service, words.collect::<String>())
    }
}

/// A call of a method. It has all that another node needs to answer it instead.
#[derive(Debug, Clone)]
pub struct Call<M> {
    pub hop: Hop,
    pub method: Method,
    pub message: M,
}

impl<M> Call<M> {
    /// The call that a service has received. `grpc_service!` adds the method to each request.
    pub fn new(request: Request<M>) -> Self {
        let method = request.extensions().get::<Method>().copied();
        debug_assert!(method.is_some(), "this request has not passed its service");
        Self {
            hop: Hop::of(request.metadata()),
            method: method.unwrap_or_default(),
            message: request.into_inner(),
        }
    }

    /// A call that this node makes itself.
    pub fn own(method: Method, message: M) -> Self {
        Self {
            hop: Hop::First,
            method,
            message,
        }
    }
}

/// Connections to the API ports of the other nodes.
pub struct Forwarder {
    channels: SharedChannels,
    /// The certificate of this node. Without it, connections are not encrypted.
    pub(super) tls: Option<Arc<NodeTls>>,
    /// With it, this node proves that it belongs to the cluster.
    keyring: Arc<Keyring>,
    /// The number of connections that forward work streams.
    pub stream_connections: Arc<AtomicUsize>,
}

/// The connection of one forwarded work stream. It is counted as long as this exists.
pub struct StreamConnection {
    pub channel: Channel,
    count: Arc<AtomicUsize>,
}

impl Drop for StreamConnection {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
        forwarded_streams().decrement(1);
    }
}

fn forwarded_streams() -> metrics::Gauge {
    metrics::gauge!("holdfast_forwarded_work_streams")
}

impl Forwarder {
    pub fn new(tls: Option<Arc<NodeTls>>, keyring: Arc<Keyring>) -> Self {
        forwarded_streams().increment(0); // the metric exists before the first stream
        Self {
            channels: SharedChannels::default(),
            stream_connections: Arc::default(),
            tls,
            keyring,
        }
    }

    fn connect(&self, endpoint: &Endpoint) -> Channel {
        match &self.tls {
            Some(tls) => endpoint.connect_with_connector_lazy(tls.connector()),
            None => endpoint.connect_lazy(),
        }
    }

    /// Opens a connection that nothing shares.
    pub(super) fn connect_to(&self, address: &str) -> Result<Channel, Status> {
        Ok(self.connect(&endpoint(address)?))
    }

    /// Opens a connection for one work stream. On a shared one, a few workers that do not read their streams would hold
    /// up the heartbeats of all others.
    pub fn connect_stream(&self, address: &str) -> Result<StreamConnection, Status> {
        let channel = self.connect_to(address)?;
        let count = Arc::clone(&self.stream_connections);
        count.fetch_add(1, Ordering::Relaxed);
        forwarded_streams().increment(1);
        Ok(StreamConnection { channel, count })
    }

    /// What the other node needs to know: the partition, the client, and that a node sends this.
    fn metadata(&self, partition: u32) -> MetadataMap {
        let mut headers = HeaderMap::new();
        headers.insert(FORWARDED_FOR, partition.into());
        let keys = self.keyring.keys();
        let secret = keys.as_ref().map(|keys| &keys.node_secret);
        forwarded_client::add(&mut headers, &Caller::current(), secret, self.keyring.now());
        MetadataMap::from_headers(headers)
    }

    /// Makes the call at another node, and returns its answer.
    ///
    /// If the node did not answer, the status says that the outcome is unknown. The client then
    /// repeats the call with the same ids.
    pub async fn call<M, T>(
        &self,
        address: &str,
        partition: u32,
        call: Call<M>,
    ) -> Result<Response<T>, Status>
    where
        M: Message + 'static,
        T: Message + Default + 'static,
    {
        self.forward(address, Some(CALL_TIMEOUT), partition, call)
            .await
    }

    /// Like `call`, but waits as long as the client does: a new member may have to copy a large state.
    pub async fn call_long<M, T>(
        &self,
        address: &str,
        partition: u32,
        call: Call<M>,
    ) -> Result<Response<T>, Status>
    where
        M: Message + 'static,
        T: Message + Default + 'static,
    {
        self.forward(address, None, partition, call).await
    }

    async fn forward<M, T>(
        &self,
        address: &str,
        timeout: Option<Duration>,
        partition: u32,
        call: Call<M>,
    ) -> Result<Response<T>, Status>
    where
        M: Message + 'static,
        T: Message + Default + 'static,
    {
        let connect = |endpoint: &Endpoint| self.connect(endpoint);
        let channel = self.channels.get(address, timeout, connect)?;
        let mut request = Request::new(call.message);
        let has_proof = self.keyring.has_any_key();
        *request.metadata_mut() = self.metadata(partition);
        let called = channel.call(call.method, request).await;
        // A status that came over the wire has no source. A status with one was created on this
        // side of the connection.
        called.map_err(|status| match status.source() {
            Some(_) => status::propose(&ProposeError::Unknown, None),
            // The client may have sent a valid key, which this node did not check.
            None if !has_proof && status.code() == Code::Unauthenticated => status::keys_not_read(),
            None => status,
        })
    }
}

fn endpoint(address: &str) -> Result<Endpoint, Status> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|cause| {
        Status::internal(format!("invalid API address of a node, {address}: {cause}"))
    })?;
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true))
}

#[cfg(test)]
mod tests {
    use holdfast_proto::{
        DESCRIPTORS,
        v1::{self, cluster_client::ClusterClient, runs_server},
    };
    use prost_types::FileDescriptorSet;
    use tokio::{io, net::TcpListener};

    use super::*;

    #[tokio::test]
    async fn a_connection_to_a_node_that_has_vanished_is_given_up() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let channel = endpoint(&address).unwrap().connect_lazy();
        let vanished = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            io::copy(&mut stream, &mut io::sink()).await // until the other side closes the connection
        };
        let mut cluster = ClusterClient::new(channel);
        let call = cluster.topology(v1::TopologyRequest {});
        let both = async { tokio::join!(call, vanished) };
        let ended = tokio::time::timeout(Duration::from_secs(60), both).await;
        assert!(ended.unwrap().0.is_err());
    }

    /// The name of the Rust function that is generated for a method.
    fn function_of(method: &str) -> String {
        let mut name = String::new();
        for letter in method.chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push('_');
            }
            name.extend(letter.to_lowercase());
        }
        name
    }

    #[test]
    fn a_call_is_forwarded_to_the_method_that_was_called() {
        let settle_step = Method::new(runs_server::SERVICE_NAME, "settle_step");
        assert_eq!(settle_step.path(), "/holdfast.v1.Runs/SettleStep");
        let files = FileDescriptorSet::decode(DESCRIPTORS).unwrap().file;
        for service in files.iter().flat_map(|file| &file.service) {
            for method in &service.method {
                let function = function_of(method.name()).leak();
                let path = Method::new("", function).path();
                assert_eq!(path, format!("//{}", method.name()), "{}", service.name());
            }
        }
    }

    #[test]
    fn a_forwarded_call_is_answered_for_one_partition_only() {
        let mut metadata = MetadataMap::new();
        assert!(Hop::of(&metadata).includes(2));
        metadata.insert(FORWARDED_FOR, 2u32.into());
        let hop = Hop::of(&metadata);
        assert_eq!(hop, Hop::Forwarded(2));
        assert!(hop.includes(2) && !hop.includes(1));
    }
}
