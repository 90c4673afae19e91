//! The gRPC services of one node.

use std::time::Duration;

use holdfast::wire as v1;
use holdfast_proto::LARGE_MESSAGE_BYTES_MAX;
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};
use v1::cluster_client::ClusterClient;
use v1::limits_client::LimitsClient;
use v1::requests_client::RequestsClient;
use v1::runs_client::RunsClient;
use v1::schedules_client::SchedulesClient;
use v1::streams_client::StreamsClient;
use v1::waits_client::WaitsClient;
use v1::workers_client::WorkersClient;
use v1::workflows_client::WorkflowsClient;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(1000);

/// Clones share one connection.
#[derive(Debug, Clone)]
pub struct NodeClient(Channel);

impl NodeClient {
    /// Fails only if `address` is not `host:port`, because it connects at the first call.
    pub fn new(address: &str) -> Result<Self, String> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|cause| format!("{address}: {cause}"))?
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true);
        Ok(Self(endpoint.connect_lazy()))
    }

    /// What the node knows about the cluster.
    pub async fn status(&self, timeout: Duration) -> Result<v1::ClusterStatusReply, Status> {
        let request = v1::ClusterStatusRequest { own: true };
        with_timeout(timeout, self.cluster().status(request)).await
    }

    pub fn runs(&self) -> RunsClient<Channel> {
        let client = RunsClient::new(self.0.clone());
        client.max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX) // for journals
    }

    pub fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.0.clone())
    }

    pub fn limits(&self) -> LimitsClient<Channel> {
        LimitsClient::new(self.0.clone())
    }

    pub fn schedules(&self) -> SchedulesClient<Channel> {
        SchedulesClient::new(self.0.clone())
    }

    pub fn requests(&self) -> RequestsClient<Channel> {
        RequestsClient::new(self.0.clone())
    }

    pub fn streams(&self) -> StreamsClient<Channel> {
        StreamsClient::new(self.0.clone())
    }

    pub fn waits(&self) -> WaitsClient<Channel> {
        WaitsClient::new(self.0.clone())
    }

    pub fn workers(&self) -> WorkersClient<Channel> {
        WorkersClient::new(self.0.clone())
    }

    pub fn workflows(&self) -> WorkflowsClient<Channel> {
        WorkflowsClient::new(self.0.clone())
    }
}

/// Limits the time of a call, and returns the message of its response.
pub(crate) async fn with_timeout<T>(
    timeout: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    tokio::time::timeout(timeout, call)
        .await
        .map_err(|_| Status::deadline_exceeded("no answer in time"))?
        .map(Response::into_inner)
}
