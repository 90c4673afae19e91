//! The HTTP client for S3: whom it may call, and how long it waits.

use std::{error::Error, io, iter, time::Duration};

use axum::http::Uri;
use holdfast_proto::tls::{self, ClientTls};
use hyper_util::client::proxy::matcher::Intercept;
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    },
};

use crate::http_client;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A request fails if the storage is silent for this long, or takes no data.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// `reqwest` counts the time for sending a request as silence, so larger ones have a limit of their own.
const SMALL_REQUEST_BYTES_MAX: usize = 1 << 20;
/// Enough for all the parts that are sent at once, at 20 kB per second.
const UPLOAD_MAX: Duration = Duration::from_mins(30);

/// A client that sends requests to one endpoint. Its clones share their connections.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    for_small_requests: reqwest::Client,
    for_uploads: reqwest::Client,
    /// The host of the endpoint. No other one gets requests, such as a service of a cloud that hands out credentials.
    host: String,
    /// The address of the proxy, without its user and password.
    proxy: Option<Uri>,
}

impl Transport {
    /// An endpoint without encryption needs no certificates on this machine.
    pub(super) fn new(endpoint: &Uri, proxy: Option<&Intercept>) -> io::Result<Self> {
        let tls = if endpoint.scheme_str() == Some("http") {
            tls::without_roots()
        } else {
            let why = "this machine has no CA certificates; install ca-certificates";
            let tls = ClientTls::new(None, None).map_err(|_| io::Error::other(why))?;
            tls.for_http()
        };
        let client = |silence_max| {
            let builder = http_client::builder(tls.clone(), proxy)?
                .connect_timeout(CONNECT_TIMEOUT)
                .read_timeout(silence_max);
            #[cfg(target_os = "linux")]
            let builder = builder.tcp_user_timeout(SILENCE_MAX);
            builder.build()
        };
        Ok(Self {
            for_small_requests: client(SILENCE_MAX).map_err(io::Error::other)?,
            for_uploads: client(UPLOAD_MAX).map_err(io::Error::other)?,
            host: endpoint.host().unwrap_or_default().to_owned(),
            proxy: proxy.map(|proxy| proxy.uri().clone()),
        })
    }

    fn naming_the_proxy(&self, error: HttpError) -> HttpError {
        let (Some(proxy), HttpErrorKind::Connect) = (&self.proxy, error.kind()) else {
            return error;
        };
        let causes = iter::successors(error.source(), |&cause| cause.source());
        let cause = causes.last().map_or_default(ToString::to_string);
        let why = format!(
            "no connection through the proxy {proxy} ({cause}); correct HTTPS_PROXY, or add {} to NO_PROXY",
            self.host
        );
        HttpError::new(HttpErrorKind::Connect, io::Error::other(why))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[tonic::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request.uri().host().unwrap_or_default();
        if !host.eq_ignore_ascii_case(&self.host) {
            let why = io::Error::other(format!("{host} is not the endpoint of the storage"));
            return Err(HttpError::new(HttpErrorKind::Unknown, why));
        }
        let client = if request.body().content_length() > SMALL_REQUEST_BYTES_MAX {
            &self.for_uploads
        } else {
            &self.for_small_requests
        };
        let response = client.call(request).await;
        response.map_err(|error| self.naming_the_proxy(error))
    }
}

#[cfg(test)]
mod tests {
    use object_store::client::HttpRequestBody;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        time::{Instant, pause},
    };

    use super::*;

    fn request_to(server: &TcpListener, body: HttpRequestBody) -> HttpRequest {
        let mut request = HttpRequest::new(body);
        let url = format!("http://{}/file", server.local_addr().unwrap());
        *request.uri_mut() = url.parse().unwrap();
        request
    }

    /// Sends a request to a server that falls silent after the beginning of a response. Returns when that has failed.
    async fn seconds_until_failure(request_bytes: usize, beginning: &'static str) -> u64 {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let request = request_to(&server, vec![0; request_bytes].into());
        let transport = Transport::new(request.uri(), None).unwrap();
        let began = Instant::now();
        let serving = async {
            let (mut connection, _) = server.accept().await.unwrap();
            connection.read_u8().await.unwrap();
            connection.write_all(beginning.as_bytes()).await.unwrap();
            if beginning.is_empty() {
                pause();
            }
            connection
        };
        let reading = async {
            let response = transport.call(request).await?;
            pause();
            response.into_body().bytes().await
        };
        let (_connection, outcome) = tokio::join!(serving, reading);
        assert_eq!(outcome.unwrap_err().kind(), HttpErrorKind::Timeout);
        began.elapsed().as_secs()
    }

    #[tokio::test]
    async fn no_server_but_the_endpoint_of_the_storage_gets_a_request() {
        let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let transport = Transport::new(&Uri::from_static("http://localhost"), None).unwrap();
        let request = request_to(&other, HttpRequestBody::empty());
        let refused = transport.call(request).await.err().unwrap();
        assert_eq!(refused.kind(), HttpErrorKind::Unknown);
    }

    #[tokio::test]
    async fn a_small_request_without_an_answer_fails_after_a_minute() {
        assert_eq!(seconds_until_failure(100, "").await / 60, 1);
    }

    #[tokio::test]
    async fn an_upload_without_an_answer_fails_after_half_an_hour() {
        assert_eq!(seconds_until_failure(2 << 20, "").await / 60, 30);
    }

    #[tokio::test]
    async fn a_response_that_stops_in_the_middle_fails_after_a_minute() {
        let beginning = "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nhalf";
        assert_eq!(seconds_until_failure(0, beginning).await / 60, 1);
    }
}
