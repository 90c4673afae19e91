//! `InProcess`: connections to a test cluster in the same process, without any port.

use std::{
    future::{Ready, ready},
    io,
    task::{Context, Poll},
};

use hyper_util::rt::TokioIo;
use tokio::{
    io::{DuplexStream, duplex},
    sync::mpsc,
};
use tonic::{
    Request,
    codegen::Service,
    transport::{self, Channel, Endpoint, Uri},
};

/// The number of bytes that a connection holds before its writer has to wait.
const BUFFER_BYTES: usize = 256 * 1024;

/// The metadata with which a call names the attempt that makes it.
const ATTEMPT_KEY: &str = "holdfast-test-fence";

tokio::task_local! {
    static FENCE: u64;
}

/// Lets a test cluster know that the calls of this future come from the attempt with this fence.
pub(crate) fn as_attempt<F: Future>(fence: u64, body: F) -> impl Future<Output = F::Output> {
    FENCE.scope(fence, body)
}

/// The fence of the attempt that has made a call. `None` if the test itself has made it.
pub(crate) fn attempt_of<M>(request: &Request<M>) -> Option<u64> {
    let fence = request.metadata().get(ATTEMPT_KEY)?;
    fence.to_str().ok()?.parse().ok()
}

pub(super) fn with_attempt<M>(mut request: Request<M>) -> Request<M> {
    if let Ok(fence) = FENCE.try_with(|fence| *fence) {
        request.metadata_mut().insert(ATTEMPT_KEY, fence.into());
    }
    request
}

/// Sends the other end of each connection to the test cluster.
#[derive(Clone)]
pub(crate) struct InProcess(mpsc::UnboundedSender<DuplexStream>);

impl InProcess {
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<DuplexStream>) {
        let (sender, connections) = mpsc::unbounded_channel();
        (Self(sender), connections)
    }

    pub(crate) fn open(&self) -> io::Result<DuplexStream> {
        let (client, cluster) = duplex(BUFFER_BYTES);
        self.0.send(cluster).map(|()| client).map_err(|_| {
            let why = "the test cluster was dropped";
            io::Error::new(io::ErrorKind::ConnectionRefused, why)
        })
    }

    pub(super) async fn connect(&self) -> Result<Channel, transport::Error> {
        // The connector ignores this address.
        let endpoint = Endpoint::from_static("http://test-cluster");
        endpoint.connect_with_connector(self.clone()).await
    }
}

impl Service<Uri> for InProcess {
    type Response = TokioIo<DuplexStream>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(self.open().map(TokioIo::new))
    }
}
