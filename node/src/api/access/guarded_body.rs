//! The body of a response, which ends as soon as its request would be refused.
//!
//! Streams, such as those of workers, watches and events, may stay open for days. Meanwhile their
//! key may be revoked, or the cluster may get its first key. While a part of the body is made, the
//! caller is the current one, as it was for the request.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use axum::{
    body::{Body, HttpBody},
    http::HeaderMap,
};
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use tokio::time::Instant;
use tonic::Status;

use super::Caller;

/// How often the permission is checked while the body is always ready. This happens if the client reads more slowly
/// than the body is made.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Waits until the caller loses its permission.
pub type Refusal = Pin<Box<dyn Future<Output = Status> + Send>>;

pub struct GuardedBody<F> {
    /// `None` after the caller has lost its permission.
    body: Option<Body>,
    caller: Caller,
    await_refusal: F,
    /// Most responses are complete before it is needed.
    refusal: Option<Refusal>,
    checked_at: Instant,
    is_grpc: bool,
}

impl<F: Fn() -> Refusal> GuardedBody<F> {
    pub fn new(body: Body, caller: Caller, await_refusal: F, is_grpc: bool) -> Self {
        Self {
            body: Some(body),
            caller,
            await_refusal,
            refusal: None,
            checked_at: Instant::now(),
            is_grpc,
        }
    }

    /// Waits for a refusal. Then this drops the body, which ends whatever fills it.
    fn poll_refusal(&mut self, cx: &mut Context<'_>) -> Poll<Option<Frame<Bytes>>> {
        self.checked_at = Instant::now();
        let refusal = self.refusal.get_or_insert_with(&self.await_refusal);
        let Poll::Ready(refusal) = refusal.as_mut().poll(cx) else {
            return Poll::Pending;
        };
        (self.body, self.refusal) = (None, None);
        let mut trailers = HeaderMap::new();
        let has_trailers = self.is_grpc && refusal.add_header(&mut trailers).is_ok();
        Poll::Ready(has_trailers.then(|| Frame::trailers(trailers)))
    }
}

impl<F: Fn() -> Refusal + Unpin> HttpBody for GuardedBody<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = &mut *self;
        if this.body.is_some()
            && this.checked_at.elapsed() >= CHECK_INTERVAL
            && let Poll::Ready(last) = this.poll_refusal(cx)
        {
            return Poll::Ready(last.map(Ok));
        }
        let Some(body) = &mut this.body else {
            return Poll::Ready(None);
        };
        let polled = this.caller.in_scope(|| Pin::new(body).poll_frame(cx));
        if polled.is_pending() {
            return this.poll_refusal(cx).map(|last| last.map(Ok));
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_default(Body::size_hint)
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn a_response_that_its_client_reads_slowly_ends_soon_after_the_key_is_revoked() {
        let parts = futures::stream::repeat_with(|| Ok::<_, axum::Error>(Bytes::from_static(b"x")));
        let revoked = || -> Refusal { Box::pin(std::future::ready(Status::unauthenticated(""))) };
        let body = Body::from_stream(parts);
        let mut body = GuardedBody::new(body, Caller::default(), revoked, false);
        let began = Instant::now();
        while let Some(part) = body.frame().await {
            assert!(part.is_ok() && began.elapsed() < 100 * CHECK_INTERVAL);
        }
    }
}
