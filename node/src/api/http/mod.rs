//! What all routes of the HTTP/JSON API share: the router, its limits, and the forms of requests and responses.
//!
//! The routes of a resource are in `routes`, next to its gRPC service. A handler extracts its parameters, calls a service and formats
//! the reply. Routes and the OpenAPI document come from the same declarations, so every route is
//! documented. Every error is a problem with a code.

pub(super) mod cookie;
mod docs;
mod encryption;
pub(super) mod extract;
pub(super) mod format;
pub(super) mod invalid_value;
mod origin;
pub(super) mod payload;
pub(super) mod public_address;
mod query;
pub(super) mod response;

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Router,
    body::{Body, HttpBody},
    extract::{DefaultBodyLimit, MatchedPath, Request, State},
    http::{HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
};
use tokio::{
    net::TcpListener,
    sync::{Semaphore, SemaphorePermit, watch},
    time::Instant,
};
use utoipa_axum::router::OpenApiRouter;

use holdfast_proto::{
    codes,
    v1::{
        audit_server, cluster_server, entities_server, keys_server, limits_server, people_server,
        queues_server, requests_server, runs_server, schedules_server, steps_server,
        streams_server, waits_server, workers_server, workflows_server,
    },
};
use holdfast_scheduler::bounds::LARGE_PAYLOAD_BYTES_MAX;

use self::{
    extract::BodyMax, invalid_value::WAIT_HINT, public_address::PublicAddress, response::Problem,
};
use super::{
    Api,
    audit::AuditApi,
    cluster::{ClusterApi, NoopStream},
    entities::EntitiesApi,
    keys::KeysApi,
    limits::LimitsApi,
    people::PeopleApi,
    requests::RequestsApi,
    runs::{RunsApi, WatchStream},
    schedules::SchedulesApi,
    sign_in::SignIn,
    status,
    steps::StepsApi,
    streams::{FollowStream, StreamsApi, routes::READ_ROUTE},
    wait_permits::WaitPermit,
    waits::WaitsApi,
    workers::{QueuesApi, WorkersApi},
    workflows::WorkflowsApi,
};
use crate::settings::{Settings, sign_in::Url};

pub use docs::openapi;
pub use encryption::Encrypted;
pub(crate) use encryption::refuse_connection;
pub use origin::{Guard, is_grpc};

/// All routes of the API begin with this.
pub(super) const PREFIX: &str = "/api/v1";
/// The number of slashes in a path such as `/api/v1/runs/ID`.
const SLASHES_BEFORE_ID: usize = 4;
/// The header with the ID of the node that sent a response.
const NODE: HeaderName = HeaderName::from_static("x-holdfast-node");
/// The size of a request without a large payload. Whitespace and escapes can make the text of a small one larger.
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// The size of all headers of a request together.
const HEADER_BYTES_MAX: usize = 16 * 1024;
/// Concurrent calls at one node. Each may hold some MiB for its request and response.
const CALLS_MAX: usize = 1_024;
/// Workers in other languages that wait for steps at one node.
const LEASE_CALLS_MAX: usize = 4_096;
/// Open event streams at one node.
const EVENT_STREAMS_MAX: usize = 1_024;
/// The longest duration of a call.
const CALL_MAX: Duration = Duration::from_secs(30);
/// The longest duration of a call that waits for a run or a step, or sends large payloads. Each of them may take 30 seconds.
const WAITING_CALL_MAX: Duration = Duration::from_secs(60);
/// How long a read is repeated while there is no leader. Elections take less time, so clients
/// usually do not notice them.
pub(super) const LEADER_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a call waits for a reply, a batch or a view, unless it names a time. Many proxies give up after 30 seconds.
pub(super) const DEFAULT_WAIT: Duration = Duration::from_secs(20);

/// What all handlers share. They have only the interfaces of the services, so that each of their calls is checked and
/// forwarded like one over gRPC.
pub struct Http {
    pub(super) api: Arc<Api>,
    pub(super) runs: Box<dyn runs_server::Runs<WatchStream = WatchStream>>,
    pub(super) requests: Box<dyn requests_server::Requests>,
    pub(super) entities: Box<dyn entities_server::Entities>,
    pub(super) streams: Box<dyn streams_server::Streams<FollowStream = FollowStream>>,
    pub(super) workflows: Box<dyn workflows_server::Workflows>,
    pub(super) limits: Box<dyn limits_server::Limits>,
    pub(super) waits: Box<dyn waits_server::Waits>,
    pub(super) workers: Box<dyn workers_server::Workers>,
    pub(super) queues: Box<dyn queues_server::Queues>,
    pub(super) steps: Box<dyn steps_server::Steps>,
    pub(super) cluster: Box<dyn cluster_server::Cluster<NoopStream = NoopStream>>,
    pub(super) schedules: Box<dyn schedules_server::Schedules>,
    pub(super) keys: Box<dyn keys_server::Keys>,
    pub(super) people: Box<dyn people_server::People>,
    pub(super) audit: Box<dyn audit_server::Audit>,
    pub(super) node: u64,
    pub(super) is_insecure: bool,
    hosts: Vec<String>,
    console_url: Option<Url>,
    pub(super) sign_in: Option<SignIn>,
    pub(super) stop: watch::Receiver<bool>,
    calls: Semaphore,
    pub(super) lease_calls: Semaphore,
    pub(super) event_streams: Arc<Semaphore>,
}

impl Http {
    /// Event streams end when `stop` is set.
    pub fn new(api: Arc<Api>, is_insecure: bool, stop: watch::Receiver<bool>) -> Self {
        Self {
            runs: Box::new(RunsApi(Arc::clone(&api))),
            requests: Box::new(RequestsApi(Arc::clone(&api))),
            entities: Box::new(EntitiesApi(Arc::clone(&api))),
            streams: Box::new(StreamsApi(Arc::clone(&api))),
            workflows: Box::new(WorkflowsApi(Arc::clone(&api))),
            limits: Box::new(LimitsApi(Arc::clone(&api))),
            waits: Box::new(WaitsApi(Arc::clone(&api))),
            workers: Box::new(WorkersApi(Arc::clone(&api))),
            queues: Box::new(QueuesApi(Arc::clone(&api))),
            steps: Box::new(StepsApi(Arc::clone(&api))),
            cluster: Box::new(ClusterApi(Arc::clone(&api))),
            schedules: Box::new(SchedulesApi(Arc::clone(&api))),
            keys: Box::new(KeysApi(Arc::clone(&api))),
            people: Box::new(PeopleApi(Arc::clone(&api))),
            audit: Box::new(AuditApi(Arc::clone(&api))),
            node: api.groups.this().id.0,
            is_insecure,
            hosts: Vec::new(),
            console_url: None,
            sign_in: None,
            stop,
            calls: Semaphore::new(CALLS_MAX),
            lease_calls: Semaphore::new(LEASE_CALLS_MAX),
            event_streams: Arc::new(Semaphore::new(EVENT_STREAMS_MAX)),
            api,
        }
    }

    /// Adds how browsers and proxies reach this node, and how people sign in.
    #[must_use]
    pub fn with_settings(self, settings: &Settings) -> Self {
        Self {
            hosts: settings.hosts.clone(),
            console_url: settings.console_url.clone(),
            sign_in: SignIn::new(settings),
            ..self
        }
    }

    /// The guard for the requests of a listener.
    pub fn guard(&self, listener: &TcpListener) -> Guard {
        let cluster = ClusterApi(Arc::clone(&self.api));
        let address = listener.local_addr();
        Guard {
            nodes: Box::new(move || cluster.nodes().into_iter().map(|node| node.api).collect()),
            is_on_loopback: address.is_ok_and(|address| address.ip().is_loopback()),
            hosts: self.hosts.clone(),
            console_host: self
                .console_url
                .as_ref()
                .map(|url| url.authority().to_owned()),
        }
    }
}

/// Lets requests have this number of large payloads.
pub(super) fn with_large_payloads(
    routes: OpenApiRouter<Arc<Http>>,
    payloads: usize,
) -> OpenApiRouter<Arc<Http>> {
    let max = payloads * LARGE_PAYLOAD_BYTES_MAX + BODY_BYTES_MAX;
    routes
        .layer(DefaultBodyLimit::max(max))
        .layer(Extension(BodyMax(max)))
}

/// The routes below `/api/v1`, with their documentation.
fn documented_routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .merge(super::runs::routes::routes())
        .merge(super::requests::routes::routes())
        .merge(super::entities::routes::routes())
        .merge(super::streams::routes::routes())
        .merge(super::waits::routes::routes())
        .merge(super::workflows::routes::routes())
        .merge(super::limits::routes::routes())
        .merge(super::schedules::routes::routes())
        .merge(super::workers::routes::routes())
        .merge(super::steps::routes::routes())
        .merge(super::cluster::routes::routes())
        .merge(super::backups::routes::routes())
        .merge(super::keys::routes::routes())
        .merge(super::people::routes::routes())
        .merge(super::audit::routes::routes())
        .merge(super::access::routes::routes())
        .merge(super::events::routes())
}

/// The routes below `/api`.
pub fn router(http: Http) -> Router {
    let http = Arc::new(http);
    let (routes, _) = documented_routes().split_for_parts();
    let routes = routes
        // Before the fallbacks, so that an unknown path or method is named instead of its query.
        .route_layer(middleware::map_request(verify_query))
        .fallback(unknown_path)
        .method_not_allowed_fallback(unknown_method)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX));
    Router::new()
        .nest(PREFIX, routes)
        .merge(docs::routes())
        .merge(super::sign_in::routes())
        .layer(middleware::from_fn_with_state(Arc::clone(&http), handle))
        .with_state(http)
}

/// The response of a request that a gRPC service or the check of API keys has refused.
pub fn problem(status: tonic::Status) -> Response {
    Problem::from(status).into_response()
}

/// The router has removed the prefix from the path. A message without it would hide that a client sends it twice.
async fn unknown_path(request: Request) -> Problem {
    not_found(&format!("{PREFIX}{}", request.uri().path()))
}

fn not_found(path: &str) -> Problem {
    let is_root = ["/api/", "/api/v1/"].contains(&path);
    let advice = if path.ends_with('/') && !is_root {
        // A variable with the ID may not be set, so a list would be a wrong answer.
        "remove the last slash, or add the ID that is missing behind it"
    } else if path.matches('/').count() > SLASHES_BEFORE_ID {
        "see /api/docs, and write %2F for a / in an ID"
    } else {
        "see /api/docs"
    };
    let message = format!("this API has no path {path}; {advice}");
    Problem::new(codes::NOT_FOUND, message)
}

/// The response to an unknown path that programs use.
/// `None` for other paths, which may be pages of the console.
pub fn not_a_page(path: &str) -> Option<Response> {
    if let Some(rest) = path.strip_prefix("//") {
        let proper = format!("/{}", rest.trim_start_matches('/'));
        not_a_page(&proper)?;
        let message = format!(
            "this API has no path {path}; use {proper}, with a base URL that does not end in a slash"
        );
        return Some(Problem::new(codes::NOT_FOUND, message).into_response());
    }
    let lowercase = path.to_ascii_lowercase();
    let problem = match lowercase.as_str() {
        "/healthz" | "/health" | "/livez" | "/live" | "/readyz" | "/ready" | "/metrics" => {
            let message = "/livez, /readyz and /metrics are on the admin port (setting listen.admin, 7102 by default)";
            Problem::new(codes::NOT_FOUND, message)
        }
        "/api" => not_found(path),
        _ if lowercase.starts_with("/api/") => not_found(path),
        _ => return None,
    };
    Some(problem.into_response())
}

async fn unknown_method(request: Request) -> Problem {
    let (path, method) = (request.uri().path(), request.method());
    let message = format!("{PREFIX}{path} does not support {method}; see /api/docs");
    Problem::new(codes::INVALID_INPUT, message).with_status(StatusCode::METHOD_NOT_ALLOWED)
}

/// The middleware of all routes: limits, metrics and common headers.
async fn handle(State(http): State<Arc<Http>>, mut request: Request, next: Next) -> Response {
    let started = Instant::now();
    let address = PublicAddress::of(&request, http.console_url.as_ref());
    request.extensions_mut().insert(address.clone());
    let route = request.extensions().get::<MatchedPath>();
    let route = route.map_or("other", MatchedPath::as_str).to_owned();
    let mut response = match verify_headers(&request) {
        // Before a page of another node sends a change, the browser asks whether it may. The headers
        // that `Sender` adds are the answer.
        Ok(()) if *request.method() == Method::OPTIONS => StatusCode::NO_CONTENT.into_response(),
        Ok(()) => call_with_limits(&http, request, next).await,
        Err(problem) => problem.into_response(),
    };
    address.complete_location(response.headers_mut());
    let status = response.status().as_u16().to_string();
    metrics::histogram!("holdfast_http_request_duration_seconds", "route" => route, "status" => status)
        .record(started.elapsed());
    let headers = response.headers_mut();
    headers.insert(NODE, HeaderValue::from(http.node));
    // The console sends no `Authorization`, so a proxy could otherwise give its responses to other clients.
    headers
        .entry("cache-control")
        .or_insert(HeaderValue::from_static("no-store"));
    response
}

fn verify_headers(request: &Request) -> Result<(), Problem> {
    let headers = request.headers();
    let size = |(name, value): (&HeaderName, &HeaderValue)| name.as_str().len() + value.len();
    if headers.iter().map(size).sum::<usize>() > HEADER_BYTES_MAX {
        let message = format!("the headers have more than {HEADER_BYTES_MAX} bytes");
        return Err(Problem::new(codes::TOO_LARGE, message));
    }
    Ok(())
}

/// Refuses parameters of a change, whose values are in the body. If `?payload=false` were ignored, a
/// no would count as a yes.
async fn verify_query(request: Request) -> Result<Request, Problem> {
    let query = request.uri().query().unwrap_or_default();
    if query.is_empty() || request.method().is_safe() {
        return Ok(request);
    }
    let name = query.split(['=', '&']).next().unwrap_or_default();
    Err(Problem::field(
        name,
        match name {
            "wait" => WAIT_HINT,
            _ => "this request has no parameters; send the values as JSON in its body",
        },
    ))
}

/// The kinds of calls that have limits of their own, so that those which wait leave room for the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallKind {
    Ordinary,
    /// A worker waits for steps.
    Lease,
    /// A client waits for a reply, or for the next value of a view.
    Waiting,
    /// A client reads a stream.
    Reading,
}

impl CallKind {
    fn of(request: &Request) -> Self {
        let route = request.extensions().get::<MatchedPath>();
        let query = request.uri().query().unwrap_or_default();
        match route.map_or("", MatchedPath::as_str) {
            "/api/v1/steps/lease" => Self::Lease,
            "/api/v1/runs/{id}/requests/{name}" => Self::Waiting,
            "/api/v1/runs/{id}/replies/{key}" if query.contains("wait=") => Self::Waiting,
            "/api/v1/runs/{id}/views/{name}" if query.contains("after=") => Self::Waiting,
            READ_ROUTE => Self::Reading,
            _ => Self::Ordinary,
        }
    }
}

/// What a call holds until its response begins.
#[derive(Default)]
struct Admission<'a> {
    _permit: Option<SemaphorePermit<'a>>,
    _place: Option<WaitPermit>,
}

impl Http {
    /// Refuses a call if this node has too many of its kind.
    fn admit(&self, kind: CallKind) -> Result<Admission<'_>, Problem> {
        let (calls, max) = match kind {
            CallKind::Ordinary => (&self.calls, CALLS_MAX),
            CallKind::Lease => (&self.lease_calls, LEASE_CALLS_MAX),
            CallKind::Waiting => {
                return Ok(Admission {
                    _permit: None,
                    _place: Some(self.api.places.calls.take()?),
                });
            }
            // A reader takes its place itself, because it keeps it while the response is sent.
            CallKind::Reading => return Ok(Admission::default()),
        };
        let permit = calls.try_acquire().map_err(|_| {
            let message =
                format!("this node already handles {max} calls; retry, or use another node");
            Problem::new(codes::OVERLOADED, message).with_retry(status::ELECTION_RETRY)
        })?;
        Ok(Admission {
            _permit: Some(permit),
            _place: None,
        })
    }
}

fn time_limit(request: &Request) -> Duration {
    let query = request.uri().query().unwrap_or_default();
    let may_wait = CallKind::of(request) != CallKind::Ordinary
        || request.headers().contains_key("prefer")
        || query.contains("wait=");
    let is_large = request.body().size_hint().lower() > BODY_BYTES_MAX as u64;
    if may_wait || is_large {
        WAITING_CALL_MAX
    } else {
        CALL_MAX
    }
}

async fn call_with_limits(http: &Http, request: Request, next: Next) -> Response {
    let _admission = match http.admit(CallKind::of(&request)) {
        Ok(admission) => admission,
        Err(problem) => return problem.into_response(),
    };
    let timeout = time_limit(&request);
    let response = async {
        if *request.method() == Method::GET {
            read(http, request, next).await
        } else {
            next.run(request).await
        }
    };
    match tokio::time::timeout(timeout, response).await {
        Ok(response) => response,
        Err(_) => {
            let message =
                format!("no response within {timeout:?}; repeat the call with the same ID or key");
            let problem = Problem::new(codes::NO_LEADER, message).with_unknown_outcome();
            problem.with_retry(status::ELECTION_RETRY).into_response()
        }
    }
}

/// Repeats a read while there is no leader. Reads change nothing, so repeating them is safe.
async fn read(http: &Http, request: Request, next: Next) -> Response {
    let deadline = Instant::now() + LEADER_WAIT_MAX;
    let (parts, _) = request.into_parts(); // reads have no body
    loop {
        let request = Request::from_parts(parts.clone(), Body::empty());
        let response = next.clone().run(request).await;
        let lacks_leader = response.status() == StatusCode::SERVICE_UNAVAILABLE
            && response.headers().contains_key(header::RETRY_AFTER);
        if !lacks_leader || Instant::now() >= deadline || *http.stop.borrow() {
            return response;
        }
        tokio::time::sleep(status::ELECTION_RETRY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_has_more_time_if_it_sends_large_payloads() {
        let limit = |bytes| time_limit(&Request::new(Body::from(vec![b'1'; bytes])));
        assert_eq!(limit(1), CALL_MAX);
        assert_eq!(limit(BODY_BYTES_MAX + 1), WAITING_CALL_MAX);
    }
}
