//! Serves the API port: gRPC, HTTP/JSON and the console, behind the same access checks.

use std::sync::Arc;

use axum::{
    Extension,
    extract::{Request, State},
    http::{HeaderMap, Method, StatusCode, Uri},
    middleware::{self, Next},
    response::{IntoResponse, Response},
};
use tokio::{
    net::TcpListener,
    sync::{Semaphore, watch},
};
use tonic::{codegen::Service, service::Routes};

use holdfast_proto::{
    DESCRIPTORS, LARGE_MESSAGE_BYTES_MAX,
    tls::NodeTls,
    v1::{
        audit_server::AuditServer, backups_server::BackupsServer, cluster_server::ClusterServer,
        entities_server::EntitiesServer, keys_server::KeysServer, limits_server::LimitsServer,
        people_server::PeopleServer, queues_server::QueuesServer, requests_server::RequestsServer,
        runs_server::RunsServer, schedules_server::SchedulesServer, steps_server::StepsServer,
        streams_server::StreamsServer, waits_server::WaitsServer, work_server::WorkServer,
        workers_server::WorkersServer, workflows_server::WorkflowsServer,
    },
};

use super::connections::{self, Limits, OpenConnections, TlsPort};
use crate::{
    api::{
        Api,
        access::stream_token::SentToken,
        audit::AuditApi,
        backups::BackupsApi,
        call_counters::{self, CallCounters},
        cluster::ClusterApi,
        entities::EntitiesApi,
        http::{self, Encrypted, Guard, Http},
        keys::KeysApi,
        limits::LimitsApi,
        memory,
        people::PeopleApi,
        probe,
        requests::RequestsApi,
        runs::RunsApi,
        schedules::SchedulesApi,
        steps::StepsApi,
        streams::{self, StreamsApi},
        upgrade_gate,
        waits::WaitsApi,
        work::WorkApi,
        workers::{QueuesApi, WorkersApi},
        workflows::WorkflowsApi,
    },
    serve::console,
    settings::TlsSettings,
};

/// The size of a request can be this, and that of an answer twice as much.
const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Part of the requests that came over TLS.
type MaybeEncrypted = Option<Extension<Encrypted>>;

/// The certificate of the node, and what it requires from clients.
pub struct Encryption {
    pub tls: Arc<NodeTls>,
    pub settings: Arc<TlsSettings>,
    pub clock: Arc<dyn holdfast_raft::Clock>,
}

/// What decides about a request before it reaches its route.
struct Checks {
    api: Arc<Api>,
    /// `None` without TLS.
    tls: Option<Arc<TlsSettings>>,
    guard: Guard,
    memory: Arc<Semaphore>,
    calls: CallCounters,
}

/// The middleware of all routes. It is a single one, because axum copies all middlewares of a route for each request.
/// The checks return before the next one begins, so that they need no room in the future that each request allocates.
async fn check(State(checks): State<Arc<Checks>>, mut request: Request, next: Next) -> Response {
    let tls = checks.tls.as_ref();
    if let Some(refusal) = tls.and_then(|tls| http::refuse_connection(tls, &request)) {
        return refusal;
    }
    if request.uri().path() == probe::PATH {
        return probe::answer(checks.api.groups.this().id);
    }
    let token = SentToken::of(&mut request);
    let has_token = || {
        token
            .as_ref()
            .is_some_and(|token| checks.api.access.is_valid(token))
    };
    let sender = match checks.guard.admitted_sender(&request, has_token) {
        Ok(sender) => sender,
        Err(problem) => return problem.into_response(),
    };
    let is_grpc = http::is_grpc(request.uri());
    let is_event_source = streams::is_from_event_source(&request);
    let mut permission = checks
        .api
        .access
        .permit(&mut request, token.as_ref(), is_grpc)
        .await;
    if permission.is_ok()
        && upgrade_gate::is_held_back(&checks.api, &request, is_grpc)
        && let Err(refusal) = Box::pin(upgrade_gate::wait_until_served(&checks.api)).await
    {
        permission = Err(if is_grpc {
            refusal.into_http()
        } else {
            http::problem(refusal)
        });
    }
    let mut response = match permission {
        Ok(permission) => {
            let next = |request| answer(&checks.calls, request, is_grpc, next);
            let limited = memory::limit(&checks.memory, request, is_grpc, next);
            let response = permission.caller.clone().scope(limited).await;
            checks.api.access.guard(permission, response, is_grpc)
        }
        Err(refusal) => refusal,
    };
    if is_event_source && response.status() == StatusCode::SERVICE_UNAVAILABLE {
        response = streams::reconnect();
    }
    if !is_grpc {
        sender.add_headers(response.headers_mut());
    }
    response
}

/// Passes a request on to its route, and counts it if it is a gRPC call.
fn answer(
    calls: &CallCounters,
    request: Request,
    is_grpc: bool,
    mut next: Next,
) -> impl Future<Output = Response> {
    let path = if is_grpc {
        call_counters::path(&request)
    } else {
        None
    };
    let response = next.call(request);
    async move {
        let Ok(response) = response.await;
        if let Some(path) = path {
            calls.count(&path, &response);
        }
        response
    }
}

/// Serves until `stop` is set, and the last call has ended. `count` gets the number of open connections.
pub(crate) async fn serve(
    api: Arc<Api>,
    http: Http,
    listener: TcpListener,
    encryption: Option<Encryption>,
    limits: Limits,
    count: watch::Sender<usize>,
    stop: watch::Receiver<bool>,
) {
    let Some(services) = grpc_services(&api).await else {
        return;
    };
    let (tls, tls_settings) = match encryption {
        Some(Encryption {
            tls,
            settings,
            clock,
        }) => {
            super::client_certificates::expiring().increment(0); // so that the first increase is seen
            let refused_clients = Arc::clone(&api.access.refused_clients);
            let port = TlsPort {
                tls,
                refused_clients,
                clock,
            };
            (Some(port), Some(settings))
        }
        None => (None, None),
    };
    let checks = Checks {
        api: Arc::clone(&api),
        tls: tls_settings,
        guard: http.guard(&listener),
        memory: memory::pool(),
        calls: CallCounters::default(),
    };
    let outgoing = Arc::clone(&api.forwarder.stream_connections);
    let page = move |method: Method, uri: Uri, encrypted: MaybeEncrypted, headers: HeaderMap| {
        let scheme = if encrypted.is_some() { "https" } else { "http" };
        let nodes = ClusterApi(Arc::clone(&api)).nodes().into_iter();
        let origins = nodes.map(|node| format!("{scheme}://{}", node.api));
        let origins: Vec<String> = origins.collect();
        let decoder = api.decoder.as_deref();
        let response = console::serve(&origins, decoder, &method, &uri, &headers);
        std::future::ready(response)
    };
    let router = services
        .into_axum_router()
        .reset_fallback()
        .merge(http::router(http))
        .fallback(page)
        .layer(middleware::from_fn_with_state(Arc::new(checks), check));
    let gauge = metrics::gauge!("holdfast_api_connections");
    let open = OpenConnections {
        gauge,
        count,
        outgoing,
    };
    connections::serve(listener, tls, router, limits, open, stop).await;
}

/// The gRPC services. `None` if their descriptors are damaged.
async fn grpc_services(api: &Arc<Api>) -> Option<Routes> {
    let (health, health_service) = tonic_health::server::health_reporter();
    health.set_serving::<RunsServer<RunsApi>>().await;
    health.set_serving::<WorkServer<WorkApi>>().await;
    health.set_serving::<StepsServer<StepsApi>>().await;
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS)
        .build_v1();
    let reflection = match reflection {
        Ok(reflection) => reflection,
        Err(cause) => {
            tracing::error!(%cause, "the gRPC descriptors are damaged; please report this bug");
            return None;
        }
    };
    macro_rules! limited {
        ($server:ident, $service:expr) => {
            $server::new($service)
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX * 2)
        };
    }
    // These services transfer large payloads.
    let runs = RunsServer::new(RunsApi(Arc::clone(api)))
        .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(LARGE_MESSAGE_BYTES_MAX);
    let entities = EntitiesServer::new(EntitiesApi(Arc::clone(api)))
        .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(LARGE_MESSAGE_BYTES_MAX);
    let work = WorkServer::new(WorkApi(Arc::clone(api)))
        .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(LARGE_MESSAGE_BYTES_MAX);
    let steps = StepsServer::new(StepsApi(Arc::clone(api)))
        .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(LARGE_MESSAGE_BYTES_MAX);
    let waits = WaitsServer::new(WaitsApi(Arc::clone(api)))
        .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX * 2);
    let routes = Routes::new(health_service)
        .add_service(reflection)
        .add_service(runs)
        .add_service(entities)
        .add_service(waits)
        .add_service(work)
        .add_service(steps)
        .add_service(limited!(RequestsServer, RequestsApi(Arc::clone(api))))
        .add_service(limited!(StreamsServer, StreamsApi(Arc::clone(api))))
        .add_service(limited!(WorkflowsServer, WorkflowsApi(Arc::clone(api))))
        .add_service(limited!(LimitsServer, LimitsApi(Arc::clone(api))))
        .add_service(limited!(WorkersServer, WorkersApi(Arc::clone(api))))
        .add_service(limited!(QueuesServer, QueuesApi(Arc::clone(api))))
        .add_service(limited!(ClusterServer, ClusterApi(Arc::clone(api))))
        .add_service(limited!(BackupsServer, BackupsApi(Arc::clone(api))))
        .add_service(limited!(SchedulesServer, SchedulesApi(Arc::clone(api))))
        .add_service(limited!(KeysServer, KeysApi(Arc::clone(api))))
        .add_service(limited!(PeopleServer, PeopleApi(Arc::clone(api))))
        .add_service(limited!(AuditServer, AuditApi(Arc::clone(api))));
    Some(routes)
}
