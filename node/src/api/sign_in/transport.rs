//! The HTTP client for the identity provider, which follows no redirects.

use std::{
    error::Error,
    io, iter,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use axum::{
    body::{Body, to_bytes},
    http::{Request, Response, StatusCode, Uri, header},
};
use futures::future::BoxFuture;
use oauth2::{AccessToken, AsyncHttpClient, HttpRequest, HttpResponse, basic::BasicErrorResponse};
use serde::de::DeserializeOwned;
use tokio_rustls::rustls;

use holdfast_proto::tls::{self, ClientTls, TlsError};

use super::Failure;
use crate::{
    http_client::{self, proxy_for},
    settings::sign_in::{Url, is_protected},
};

const RESPONSE_BYTES_MAX: usize = 1 << 20;

#[derive(Clone)]
pub struct Transport {
    ca: Option<PathBuf>,
}

impl Transport {
    pub fn new(ca: Option<PathBuf>) -> Self {
        Self { ca }
    }

    pub async fn get<T: DeserializeOwned>(
        &self,
        url: &str,
        token: Option<&AccessToken>,
    ) -> Result<T, Failure> {
        let unusable = |why: String| Failure::Unusable(format!("{url}: {why}"));
        let mut request = Request::get(url).header(header::ACCEPT, "application/json");
        if let Some(token) = token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.secret()));
        }
        let request = request
            .body(Vec::new())
            .map_err(|why| unusable(why.to_string()))?;
        let response = self.call(request).await?;
        if !response.status().is_success() {
            return Err(unusable(response.status().to_string()));
        }
        serde_json::from_slice(response.body()).map_err(|why| unusable(why.to_string()))
    }

    async fn send(self, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let url = request.uri().to_string();
        verify_protected(&url)?;
        let client = self.client_for(request.uri())?;
        let failed = |error: reqwest::Error| no_answer(&url, &error);
        let response = client.execute(request.try_into().map_err(failed)?).await;
        let (head, body) = Response::from(response.map_err(failed)?).into_parts();
        if head.status.is_server_error() || head.status == StatusCode::TOO_MANY_REQUESTS {
            return Err(Failure::Unreachable(format!("{url}: {}", head.status)));
        }
        let body = to_bytes(Body::new(body), RESPONSE_BYTES_MAX).await;
        let body = body.map_err(|error| no_answer(&url, &error))?;
        if !head.status.is_success() && serde_json::from_slice::<BasicErrorResponse>(&body).is_err()
        {
            let answer = format!("{url}: {}", head.status);
            return Err(match head.status {
                StatusCode::FORBIDDEN | StatusCode::PROXY_AUTHENTICATION_REQUIRED => {
                    Failure::Blocked(answer)
                }
                _ => Failure::Unusable(answer),
            });
        }
        Ok(HttpResponse::from_parts(head, body.to_vec()))
    }

    /// The endpoints of a provider may be on several hosts, and `sign_in.ca` may change, so each request has its own client.
    fn client_for(&self, url: &Uri) -> Result<reqwest::Client, Failure> {
        let tls = if url.scheme_str() == Some("http") {
            tls::without_roots()
        } else {
            trust(self.ca.as_deref())
                .map_err(|cause| Failure::Settings(format!("sign_in.ca: {cause}")))?
                .for_http()
        };
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let proxy = proxy_for(url, variable).map_err(Failure::Settings)?;
        // No proxy reaches the loopback addresses of this machine.
        let is_local = matches!(url.host(), Some("localhost" | "127.0.0.1" | "[::1]"));
        http_client::builder(tls, proxy.as_ref().filter(|_| !is_local))
            .and_then(reqwest::ClientBuilder::build)
            .map_err(|cause| Failure::Settings(cause.to_string()))
    }
}

impl<'c> AsyncHttpClient<'c> for Transport {
    type Error = Failure;
    type Future = BoxFuture<'static, Result<HttpResponse, Failure>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}

pub fn verify_protected(url: &str) -> Result<(), Failure> {
    match Url::parse(url) {
        Ok(url) if is_protected(&url) => Ok(()),
        _ => Err(Failure::Unusable(format!("{url} does not use https"))),
    }
}

/// The many certificates of the machine are read only once.
fn trust(ca: Option<&Path>) -> Result<ClientTls, TlsError> {
    static OF_MACHINE: OnceLock<ClientTls> = OnceLock::new();
    match (ca, OF_MACHINE.get()) {
        (Some(_), _) => ClientTls::new(ca, None),
        (None, Some(tls)) => Ok(tls.clone()),
        (None, None) => {
            ClientTls::new(None, None).map(|tls| OF_MACHINE.get_or_init(|| tls).clone())
        }
    }
}

fn no_answer(url: &str, error: &(dyn Error + 'static)) -> Failure {
    // `source` skips the error that an `io::Error` wraps.
    let causes = iter::successors(Some(error), |&error| {
        match error.downcast_ref::<io::Error>() {
            Some(error) => error
                .get_ref()
                .map(|wrapped| wrapped as &(dyn Error + 'static)),
            None => error.source(),
        }
    });
    let cause = causes.last().unwrap_or(error);
    if let Some(rustls::Error::InvalidCertificate(why)) = cause.downcast_ref() {
        return Failure::Settings(format!(
            "this node does not accept the certificate of {url} ({why}); the CA of a company belongs in sign_in.ca"
        ));
    }
    Failure::Unreachable(format!("{url}: {cause}"))
}
