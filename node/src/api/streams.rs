//! Implements the `Streams` service, which reads and lists the streams of runs, and gives tokens for them.
//!
//! Any node answers from its own rows, so readers cost the leader nothing.

mod event_source;
mod reader;
pub(super) mod routes;

use std::sync::Arc;

use futures::stream::{self, BoxStream, StreamExt};
use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::time::Millis;

use self::reader::{Offset, Reader};
use super::{
    Api,
    access::{Caller, stream_token::StreamName},
    requested_freshness, run_id,
    runs::RunsApi,
    status,
    waiting::deadline,
};
use crate::stop::stopped;

pub(crate) use self::event_source::{is_from_event_source, reconnect};

const TOKEN_LIFETIME: Millis = Millis::from_secs(3_600);
/// A token is part of URLs, which reach the logs of proxies.
const TOKEN_LIFETIME_MAX: Millis = Millis::from_secs(24 * 3_600);

pub struct StreamsApi(pub Arc<Api>);

pub(super) type FollowStream = BoxStream<'static, Result<v1::ReadStreamReply, Status>>;

grpc_service! {
    streams_server::Streams for StreamsApi with FollowStream {
        read(v1::ReadStreamRequest) -> v1::ReadStreamReply;
        follow(v1::ReadStreamRequest) -> FollowStream;
        list(v1::ListStreamsRequest) -> v1::ListStreamsReply;
        create_token(v1::CreateStreamTokenRequest) -> v1::StreamToken;
    }
}

impl StreamsApi {
    async fn read(
        &self,
        request: Request<v1::ReadStreamRequest>,
    ) -> Result<Response<v1::ReadStreamReply>, Status> {
        let request = request.into_inner();
        let mut reader = self.open(&request).await?;
        Ok(Response::new(reader.next(deadline(request.wait_ms)).await?))
    }

    async fn follow(
        &self,
        request: Request<v1::ReadStreamRequest>,
    ) -> Result<Response<FollowStream>, Status> {
        let request = request.into_inner();
        let mut reader = self.open(&request).await?;
        let first = reader.next(None).await?;
        let (caller, wait_ms) = (Caller::current(), request.wait_ms);
        let rest = stream::try_unfold((!first.ended).then_some(reader), move |reader| {
            caller.clone().scope(async move {
                let Some(mut reader) = reader else {
                    return Ok(None);
                };
                reader.verify_contact().await?;
                let page = reader.next(deadline(wait_ms)).await?;
                let continues = !page.ended && !page.batches.is_empty();
                Ok::<_, Status>(Some((page, continues.then_some(reader))))
            })
        });
        let mut closing = self.0.closing.subscribe();
        let rest = rest.take_until(async move { stopped(&mut closing).await });
        Ok(Response::new(stream::iter([Ok(first)]).chain(rest).boxed()))
    }

    async fn open(&self, request: &v1::ReadStreamRequest) -> Result<Reader, Status> {
        let stream = StreamName::parse(&request.run_id, &request.stream)?;
        let after = wire::streams::position("after", &request.after);
        let after = after.map_err(status::bad_request)?;
        let offset = after.map_or(Offset::Oldest, Offset::After);
        Reader::open(&self.0, stream, offset).await
    }

    async fn list(
        &self,
        request: Request<v1::ListStreamsRequest>,
    ) -> Result<Response<v1::ListStreamsReply>, Status> {
        let freshness = requested_freshness(&request);
        let id = run_id(&request.into_inner().run_id)?;
        let (partition, runs) = (self.0.partition_of(&id)?, RunsApi(Arc::clone(&self.0)));
        let run_id = id.clone();
        let read = runs.read_run(&partition, &id, freshness, move |rows, run| {
            wire::streams::list(rows, &run_id, run.generation())
        });
        let (streams, position) = read.await?;
        let position = Some(position);
        Ok(Response::new(v1::ListStreamsReply { position, streams }))
    }

    async fn create_token(
        &self,
        request: Request<v1::CreateStreamTokenRequest>,
    ) -> Result<Response<v1::StreamToken>, Status> {
        let request = request.into_inner();
        let stream = StreamName::parse(&request.run_id, &request.stream)?;
        let lifetime = match Millis(request.valid_for_ms) {
            Millis(0) => TOKEN_LIFETIME,
            lifetime if lifetime <= TOKEN_LIFETIME_MAX => lifetime,
            _ => {
                let problem =
                    "a token is valid for at most 24 hours; get a new one when it expires";
                return Err(status::invalid("valid_for_ms", problem));
            }
        };
        let partition = self.0.partition_of(&stream.run)?;
        // Each read checks the run again. But a page cannot say why its `EventSource` fails, and this caller can.
        let runs = RunsApi(Arc::clone(&self.0));
        let read = runs.read_run(&partition, &stream.run, Freshness::Linear, |_, _| Ok(()));
        read.await?;
        let token = self.0.access.stream_token(&stream, lifetime).await?;
        Ok(Response::new(token))
    }
}
