//! Serves the gRPC calls of clients and workers over connections within the process.
//!
//! All calls go through one codec that leaves messages as bytes. The services that are generated for real nodes would
//! take much longer to compile, and every test of a user would have to wait for that.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::{Buf, BufMut, Bytes};
use futures::StreamExt;
use holdfast_proto::{
    LARGE_MESSAGE_BYTES_MAX,
    v1::{self, from_worker::Message as FromWorker},
};
use holdfast_scheduler::ids::{Fence, SessionId};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
    service::TowerToHyperService,
};
use prost::Message;
use tokio::{io::DuplexStream, sync::mpsc};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{
    Request, Response, Status, Streaming, body,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    codegen::{Body, BoxFuture, BoxStream, Service, StdError, http},
    server::{Grpc, StreamingService, UnaryService},
};

use super::node::Node;
use crate::call::attempt_of;

const PACKAGE: &str = "/holdfast.v1.";
/// The only call that is a stream.
const ATTACH: &str = "Work/Attach";

/// Serves all connections that clients and workers open.
pub(super) async fn serve(node: Arc<Node>, mut connections: mpsc::UnboundedReceiver<DuplexStream>) {
    let mut builder = Builder::new(TokioExecutor::new()).http2_only();
    // As on real nodes: calls that wait for results must not keep back the signals that their runs need.
    builder.http2().max_concurrent_streams(None::<u32>);
    while let Some(connection) = connections.recv().await {
        let service = TowerToHyperService::new(Server(Arc::clone(&node)));
        let served = builder.serve_connection(TokioIo::new(connection), service);
        let served = served.into_owned();
        tokio::spawn(async move { drop(served.await) }); // an error means that the client has disconnected
    }
}

#[derive(Clone)]
struct Server(Arc<Node>);

impl<B> Service<http::Request<B>> for Server
where
    B: Body + Send + 'static,
    B::Error: Into<StdError> + Send,
{
    type Response = http::Response<body::Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let node = Arc::clone(&self.0);
        Box::pin(async move {
            let path = request.uri().path();
            let call = path.strip_prefix(PACKAGE).unwrap_or(path).to_owned();
            let mut grpc = Grpc::new(Raw).max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX);
            Ok(if call == ATTACH {
                grpc.streaming(Attach(node), request).await
            } else {
                grpc.unary(Call { node, call }, request).await
            })
        })
    }
}

/// One call with one answer.
struct Call {
    node: Arc<Node>,
    call: String,
}

impl UnaryService<Bytes> for Call {
    type Response = Bytes;
    type Future = BoxFuture<Response<Bytes>, Status>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let (node, call) = (Arc::clone(&self.node), std::mem::take(&mut self.call));
        Box::pin(async move {
            let attempt = attempt_of(&request).map(Fence::from_wire);
            let answer = node.answer(&call, request.into_inner(), attempt).await?;
            Ok(Response::new(answer))
        })
    }
}

/// The stream of a worker.
struct Attach(Arc<Node>);

impl StreamingService<Bytes> for Attach {
    type Response = Bytes;
    type ResponseStream = BoxStream<Bytes>;
    type Future = BoxFuture<Response<Self::ResponseStream>, Status>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let (node, mut inbound) = (Arc::clone(&self.0), request.into_inner());
        Box::pin(async move {
            let Some(FromWorker::Hello(hello)) = next_message(&mut inbound).await else {
                let why = "the first message on a work stream must be a Hello";
                return Err(Status::invalid_argument(why));
            };
            let (queue, messages) = mpsc::unbounded_channel();
            if let Some((session, stream)) = node.with(|state| state.attach(&hello, queue)) {
                tokio::spawn(read(node, session, stream, inbound));
            }
            let messages = UnboundedReceiverStream::new(messages);
            let messages = messages.map(|message: v1::ToWorker| -> Result<Bytes, Status> {
                Ok(message.encode_to_vec().into())
            });
            let messages: BoxStream<Bytes> = Box::pin(messages);
            Ok(Response::new(messages))
        })
    }
}

/// Handles the messages of a worker until its stream ends.
async fn read(node: Arc<Node>, session: SessionId, stream: u64, mut inbound: Streaming<Bytes>) {
    while let Some(message) = next_message(&mut inbound).await {
        if !node.with(|state| state.receive(session, stream, message)) {
            return;
        }
    }
    node.with(|state| state.close(session, stream));
}

/// The next message of a worker. None: the worker has disconnected.
async fn next_message(inbound: &mut Streaming<Bytes>) -> Option<FromWorker> {
    let message = inbound.message().await.ok().flatten()?;
    v1::FromWorker::decode(message).ok()?.message
}

/// Leaves messages as they are.
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }
    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
