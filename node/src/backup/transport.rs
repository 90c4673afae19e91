//! The HTTP client for S3, with rustls and ring.
//!
//! That of the library `object_store` would bring a second crypto provider.

use std::{
    error::Error,
    fmt, io, iter,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::http::Uri;
use bytes::Bytes;
use holdfast_proto::tls;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::{
    client::{
        legacy::{
            Client,
            connect::{Connect, HttpConnector as TcpConnector, proxy::Tunnel},
        },
        proxy::matcher::Intercept,
    },
    rt::TokioExecutor,
};
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
        HttpResponse, HttpResponseBody, HttpService,
    },
};
use tokio::{sync::Notify, time::timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A request fails if no more of it is sent for this long, and no response begins. The whole of it may take any time,
/// because it can carry some MiB over a slow line.
const STANDSTILL_MAX: Duration = Duration::from_secs(60);
/// The progress of a request is measured in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;
/// A response fails if nothing arrives for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A client that sends requests to one endpoint. Its clones share their connections.
#[derive(Debug, Clone)]
pub(super) struct Transport(HttpClient);

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.0.clone())
    }
}

impl Transport {
    /// For an endpoint without encryption. No certificates are needed on this machine.
    pub(super) fn plain(endpoint: &Uri) -> Self {
        Self::new(tcp_connector(), endpoint, None)
    }

    /// The connection is encrypted up to the endpoint, even if it passes through a proxy.
    pub(super) fn encrypted(endpoint: &Uri, proxy: Option<&Intercept>) -> io::Result<Self> {
        let builder = HttpsConnectorBuilder::new().with_provider_and_native_roots(tls::provider());
        let builder = builder.map_err(|cause| {
            io::Error::new(
                cause.kind(),
                format!("the certificates of this machine cannot be read ({cause}); install ca-certificates"),
            )
        })?;
        let builder = builder.https_only().enable_http1();
        let mut tcp = tcp_connector();
        tcp.enforce_http(false);
        let Some(proxy) = proxy else {
            return Ok(Self::new(builder.wrap_connector(tcp), endpoint, None));
        };
        let mut tunnel = Tunnel::new(proxy.uri().clone(), tcp);
        if let Some(password) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(password.clone());
        }
        let connector = builder.wrap_connector(tunnel);
        Ok(Self::new(connector, endpoint, Some(proxy.uri().clone())))
    }

    fn new<C>(connector: C, endpoint: &Uri, proxy: Option<Uri>) -> Self
    where
        C: Connect + Clone + fmt::Debug + Send + Sync + 'static,
    {
        Self(HttpClient::new(Service {
            client: Client::builder(TokioExecutor::new()).build(connector),
            host: endpoint.host().unwrap_or_default().to_owned(),
            proxy,
        }))
    }
}

fn tcp_connector() -> TcpConnector {
    let mut tcp = TcpConnector::new();
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    tcp.set_nodelay(true);
    tcp
}

#[derive(Debug)]
struct Service<C> {
    client: Client<C, WatchedBody>,
    /// The host of the endpoint. No other one gets requests, such as a service of a cloud that hands out credentials.
    host: String,
    /// The address of the proxy, without its user and password.
    proxy: Option<Uri>,
}

impl<C> Service<C> {
    fn failed(&self, cause: hyper_util::client::legacy::Error) -> HttpError {
        if !cause.is_connect() {
            return HttpError::new(HttpErrorKind::Request, cause);
        }
        let Some(proxy) = &self.proxy else {
            return HttpError::new(HttpErrorKind::Connect, cause);
        };
        let causes = iter::successors(cause.source(), |&cause| cause.source());
        let cause = causes.last().map_or_default(ToString::to_string);
        let why = format!(
            "no connection through the proxy {proxy} ({cause}); correct HTTPS_PROXY, or add {} to NO_PROXY",
            self.host
        );
        HttpError::new(HttpErrorKind::Connect, io::Error::other(why))
    }
}

#[tonic::async_trait]
impl<C> HttpService for Service<C>
where
    C: Connect + Clone + fmt::Debug + Send + Sync + 'static,
{
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request.uri().host().unwrap_or_default();
        if !host.eq_ignore_ascii_case(&self.host) {
            let why = format!("{host} is not the endpoint of the storage");
            return Err(HttpError::new(
                HttpErrorKind::Unknown,
                io::Error::other(why),
            ));
        }
        let progress = Arc::new(Notify::new());
        let request = request.map(|body| WatchedBody {
            body,
            rest: Bytes::new(),
            progress: Arc::clone(&progress),
        });
        let response = tokio::select! {
            biased;
            response = self.client.request(request) => response.map_err(|cause| self.failed(cause))?,
            error = standstill(&progress) => return Err(error),
        };
        Ok(response.map(|body| {
            let body = body.map_err(|cause| HttpError::new(HttpErrorKind::Interrupted, cause));
            HttpResponseBody::new(TimedBody::new(body, SILENCE_MAX))
        }))
    }
}

/// Returns when a request has made no progress for a long time.
async fn standstill(progress: &Notify) -> HttpError {
    while timeout(STANDSTILL_MAX, progress.notified()).await.is_ok() {}
    let cause = format!("the storage has neither taken data nor answered for {STANDSTILL_MAX:?}");
    let cause = io::Error::new(io::ErrorKind::TimedOut, cause);
    HttpError::new(HttpErrorKind::Timeout, cause)
}

/// The body of a request, which reports each piece that the connection takes.
struct WatchedBody {
    body: HttpRequestBody,
    /// What the connection has not yet taken of the last frame.
    rest: Bytes,
    progress: Arc<Notify>,
}

impl Body for WatchedBody {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        if self.rest.is_empty() {
            let frame = ready!(Pin::new(&mut self.body).poll_frame(cx)?);
            match frame.map(Frame::into_data) {
                Some(Ok(data)) => self.rest = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        self.progress.notify_one();
        let bytes = self.rest.len().min(PIECE_BYTES);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(bytes)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.body.size_hint().lower() + self.rest.len() as u64)
    }
}

/// The body of a response, which fails after a long silence. Otherwise a dead connection could stop the archiving of
/// the log without an error.
struct TimedBody<B> {
    body: B,
    silence_max: Duration,
    /// Runs while the reader waits.
    timer: Option<Pin<Box<tokio::time::Sleep>>>,
}

impl<B> TimedBody<B> {
    fn new(body: B, silence_max: Duration) -> Self {
        Self {
            body,
            silence_max,
            timer: None,
        }
    }
}

impl<B: Body<Data = Bytes, Error = HttpError> + Unpin> Body for TimedBody<B> {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        let this = &mut *self;
        let frame = Pin::new(&mut this.body).poll_frame(cx);
        if frame.is_ready() {
            this.timer = None;
            return frame;
        }
        let silence_max = this.silence_max;
        let start_timer = || Box::pin(tokio::time::sleep(silence_max));
        ready!(this.timer.get_or_insert_with(start_timer).as_mut().poll(cx));
        let cause = format!("nothing arrived for {silence_max:?}");
        let cause = io::Error::new(io::ErrorKind::TimedOut, cause);
        Poll::Ready(Some(Err(HttpError::new(HttpErrorKind::Timeout, cause))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::StreamBody;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn no_server_but_the_endpoint_of_the_storage_gets_a_request() {
        let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let transport = Transport::plain(&Uri::from_static("http://localhost"));
        let client = transport.connect(&ClientOptions::default()).unwrap();
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        let url = format!("http://{}/credentials", other.local_addr().unwrap());
        *request.uri_mut() = url.parse().unwrap();
        let refused = client.execute(request).await.err().unwrap();
        assert_eq!(refused.kind(), HttpErrorKind::Unknown);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_fails_a_minute_after_its_last_progress() {
        let (progress, began) = (Notify::new(), tokio::time::Instant::now());
        let sending = async {
            tokio::time::sleep(Duration::from_secs(50)).await;
            progress.notify_one();
        };
        let (error, ()) = tokio::join!(standstill(&progress), sending);
        assert_eq!(error.kind(), HttpErrorKind::Timeout);
        assert_eq!(began.elapsed().as_secs(), 110);
    }

    #[tokio::test]
    async fn a_response_that_stops_in_the_middle_fails() {
        let frames = futures::stream::pending::<Result<Frame<Bytes>, HttpError>>();
        let body = TimedBody::new(StreamBody::new(frames), Duration::from_millis(10));
        let error = HttpResponseBody::new(body).bytes().await.unwrap_err();
        assert_eq!(error.kind(), HttpErrorKind::Timeout);
    }
}
