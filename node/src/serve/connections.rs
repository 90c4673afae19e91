//! Accepts connections to the API and to the admin port, limits their number, and closes idle ones.
//!
//! A connection that has to close first finishes the calls that are under way on it. The deadline of a call is up to
//! its caller.

mod tracked_stream;

use std::{
    collections::HashMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use axum::{Router, http::Request};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto::Builder,
    service::TowerToHyperService,
};
use metrics::Gauge;
use tokio::{
    net::TcpListener,
    sync::watch,
    task::{self, JoinSet},
    time::{Instant, timeout_at},
};
use tonic::codegen::Service;

use holdfast_proto::tls::{Accepted, Begin, NodeTls, Port, Stream};
use holdfast_raft::{
    Clock,
    platform::{Users, is_from_this_user},
};

use self::tracked_stream::{Activity, TrackedStream};
use super::client_certificates;
use crate::api::{
    access::{Caller, refused_clients::RefusedClients},
    http::Encrypted,
};

/// The pause after a connection could not be accepted, for example because too many files are open.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// The log mentions too many connections at most this often.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);
/// How many connections may be open beyond the limit, while others close for them. If the limit is small, it is an
/// eighth of the limit.
const CLOSING_MAX: usize = 32;
/// How long a new connection waits for those that close. An idle one closes as soon as its task runs, but one with a
/// call may take minutes.
const CLOSING_WAIT: Duration = Duration::from_secs(1);
/// Enough for monitoring systems and load balancers.
const ADMIN_CONNECTIONS_MAX: usize = 256;
/// An HTTP/2 peer that has disappeared is noticed by a ping.
const PING_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// When a connection beyond this number arrives, the one that has been idle for longest is closed.
    pub connections_max: usize,
    /// How long an idle HTTP/1.1 connection stays open. Without a time it stays open until the client closes it.
    pub idle: Option<Duration>,
    pub users: Users,
}

/// The number of open connections of a port, for metrics and for the node itself.
pub struct OpenConnections {
    pub gauge: Gauge,
    pub count: watch::Sender<usize>,
    /// The connections that the node has opened for the clients of this port. They need files as well.
    pub outgoing: Arc<AtomicUsize>,
}

impl OpenConnections {
    /// For a port whose connections are not counted.
    pub fn ignored() -> Self {
        Self {
            gauge: Gauge::noop(),
            count: watch::Sender::default(),
            outgoing: Arc::default(),
        }
    }
}

impl Limits {
    /// The limits of the admin port. It uses a part of the files that the API leaves free.
    pub fn for_admin(self) -> Self {
        Self {
            connections_max: (self.connections_max / 8).min(ADMIN_CONNECTIONS_MAX),
            ..self
        }
    }
}

/// What a port needs to accept connections with TLS.
#[derive(Clone)]
pub struct TlsPort {
    pub tls: Arc<NodeTls>,
    pub refused_clients: Arc<RefusedClients>,
    pub clock: Arc<dyn Clock>,
}

/// The open connections of a listener.
struct Connections {
    port: u16,
    open: OpenConnections,
    listener_start: Instant,
    tasks: JoinSet<()>,
    /// The connections that are not closing.
    active: HashMap<task::Id, Arc<Activity>>,
    /// Since when too many connections are closing.
    full_since: Option<Instant>,
    last_warning: Option<Instant>,
}

impl Connections {
    /// Closes the longest idle connection if there are too many. Returns whether one more can be accepted.
    async fn make_room(&mut self, max: usize) -> bool {
        let max = max - self.open.outgoing.load(Ordering::Relaxed).min(max / 2);
        if self.active.len() < max {
            return true;
        }
        if self.is_warning_due() {
            tracing::warn!(
                connections = self.tasks.len(),
                "closing idle connections to port {}, because the limit of open files allows only {max}; raise it (`ulimit -n`), or let \
                 clients share connections",
                self.port
            );
        }
        let longest_idle = self
            .active
            .iter()
            .min_by_key(|(_, activity)| activity.idle_since_us())
            .map(|(id, _)| *id);
        if let Some(activity) = longest_idle.and_then(|id| self.active.remove(&id)) {
            activity.close.notify_one();
        }
        let open_max = max.saturating_add((max / 8).clamp(1, CLOSING_MAX));
        while self.tasks.len() > open_max {
            // All new connections share one deadline, so that they are refused quickly while calls keep the others open.
            let deadline = *self.full_since.get_or_insert_with(Instant::now) + CLOSING_WAIT;
            if timeout_at(deadline, self.remove_closed()).await.is_err() {
                return false;
            }
        }
        self.full_since = None;
        true
    }

    /// Waits until a connection has closed. Returns `None` if none is open.
    async fn remove_closed(&mut self) -> Option<()> {
        let ended = self.tasks.join_next_with_id().await?;
        let id = ended.map_or_else(|error| error.id(), |(id, ())| id);
        self.active.remove(&id);
        self.report_count();
        Some(())
    }

    /// Returns whether the log may mention a problem with the number of connections again.
    fn is_warning_due(&mut self) -> bool {
        let is_due = |last: Instant| last.elapsed() >= WARNING_INTERVAL;
        let is_due = self.last_warning.is_none_or(is_due);
        if is_due {
            self.last_warning = Some(Instant::now());
        }
        is_due
    }

    #[expect(clippy::cast_precision_loss, reason = "a gauge")]
    fn report_count(&self) {
        self.open.gauge.set(self.tasks.len() as f64);
        self.open.count.send_replace(self.tasks.len());
    }
}

/// Serves until `stop` is set. Each connection then closes after the calls that are under way on it. With `tls`,
/// clients may use TLS; the router decides whether they have to.
pub(crate) async fn serve(
    listener: TcpListener,
    tls: Option<TlsPort>,
    router: Router,
    limits: Limits,
    open: OpenConnections,
    mut stop: watch::Receiver<bool>,
) {
    let mut connections = Connections {
        port: listener.local_addr().map_or(0, |address| address.port()),
        open,
        listener_start: Instant::now(),
        tasks: JoinSet::new(),
        active: HashMap::new(),
        full_since: None,
        last_warning: None,
    };
    connections.report_count();
    loop {
        let accepted = tokio::select! {
            () = stopped(&mut stop) => break,
            Some(()) = connections.remove_closed() => continue,
            accepted = listener.accept() => accepted,
        };
        if let Ok((stream, address)) = &accepted
            && limits.users == Users::Own
            && !is_from_this_user(stream).await
        {
            if connections.is_warning_due() {
                tracing::warn!(%address, "refusing a connection that is not from the user of this node (listen.private)");
            }
            continue;
        }
        let has_room = connections.make_room(limits.connections_max).await;
        let (stream, address) = match accepted {
            Ok(accepted) if has_room => accepted,
            Ok(_) => continue, // Dropping the connection closes it.
            Err(cause) => {
                if connections.is_warning_due() {
                    tracing::warn!(%cause, "cannot accept connections to port {}", connections.port);
                }
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            }
        };
        if stream.set_nodelay(true).is_err() {
            continue; // The client has already closed the connection.
        }
        let caller = Caller::at(address).connected_to(stream.local_addr().ok());
        let activity = Arc::new(Activity::new(connections.listener_start));
        let stream = TrackedStream {
            stream,
            activity: Arc::clone(&activity),
        };
        let client = Client {
            stream,
            tls: tls.clone(),
            router: router.clone(),
            caller,
        };
        let serving = serve_connection(client, limits.idle, stop.clone());
        let task = connections.tasks.spawn(serving);
        connections.active.insert(task.id(), activity);
        connections.report_count();
    }
    drop(listener); // New connections are refused, so clients try another node immediately.
    while connections.tasks.join_next().await.is_some() {}
}

async fn stopped(stop: &mut watch::Receiver<bool>) {
    drop(stop.wait_for(|stop| *stop).await);
}

/// A connection that was accepted.
struct Client {
    stream: TrackedStream,
    tls: Option<TlsPort>,
    router: Router,
    caller: Caller,
}

impl Client {
    /// Begins TLS if the client does. Returns `None` if that fails, or if the client has closed the connection.
    async fn open(self) -> Option<(Stream<TrackedStream>, CallerService)> {
        let begin = match &self.tls {
            Some(_) => Begin::of(&self.stream.stream).await,
            None => Begin::Plain,
        };
        let (stream, encrypted) = match (begin, self.tls) {
            (Begin::Tls, Some(port)) => match port.tls.accept(Port::Api, self.stream).await {
                Ok(Accepted {
                    stream,
                    certificate,
                }) => (stream, Some(Encrypted::new(certificate, &port.tls))),
                Err(problem) => {
                    tracing::debug!(%problem, "a client could not begin TLS");
                    if let Some(address) = self.caller.address() {
                        let now = Instant::now().into_std();
                        port.refused_clients
                            .note(address, &problem.to_string(), now);
                    }
                    return None;
                }
            },
            (Begin::Closed, _) => return None,
            (Begin::Plain | Begin::Tls, _) => (Stream::plain(self.stream), None),
        };
        let certificate = encrypted
            .as_ref()
            .and_then(|encrypted| encrypted.certificate.as_ref());
        let caller = match certificate {
            Some(certificate) => self.caller.with_certificate(&certificate.subject()),
            None => self.caller,
        };
        let service = CallerService {
            router: self.router,
            caller,
            encrypted,
        };
        Some((stream, service))
    }
}

/// Adds the caller to each request of a connection, and how the caller is connected.
#[derive(Clone)]
struct CallerService {
    router: Router,
    caller: Caller,
    encrypted: Option<Encrypted>,
}

impl<B> Service<Request<B>> for CallerService
where
    Router: Service<Request<B>>,
{
    type Response = <Router as Service<Request<B>>>::Response;
    type Error = <Router as Service<Request<B>>>::Error;
    type Future = <Router as Service<Request<B>>>::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        <Router as Service<Request<B>>>::poll_ready(&mut self.router, cx)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        request.extensions_mut().insert(self.caller.clone());
        if let Some(encrypted) = &self.encrypted {
            request.extensions_mut().insert(encrypted.clone());
        }
        <Router as Service<Request<B>>>::call(&mut self.router, request)
    }
}

async fn serve_connection(client: Client, idle: Option<Duration>, mut stop: watch::Receiver<bool>) {
    let (activity, port) = (Arc::clone(&client.stream.activity), client.tls.clone());
    let opened = tokio::select! {
        opened = client.open() => opened,
        () = activity.close.notified() => None,
        () = activity.never_used(idle) => None,
        () = stopped(&mut stop) => None,
    };
    let Some((stream, service)) = opened else {
        return;
    };
    activity.reset();
    let new_calls_for = port
        .zip(service.encrypted.as_ref())
        .and_then(|(port, encrypted)| {
            // Each node reports its own certificate.
            let certificate = encrypted
                .certificate
                .as_ref()
                .filter(|_| !encrypted.may_be_node)?;
            client_certificates::check(certificate, &port.tls, port.clock.wall_ms())
        });
    let builder = builder(idle);
    let service = TowerToHyperService::new(service);
    let serving = builder.serve_connection(TokioIo::new(stream), service);
    let mut serving = pin!(serving.into_owned());
    tokio::select! {
        served = serving.as_mut() => return log_end(served),
        () = tokio::time::sleep(new_calls_for.unwrap_or_default()), if new_calls_for.is_some() => {}
        () = activity.close.notified() => {}
        () = activity.never_used(idle) => {}
        () = stopped(&mut stop) => {}
    }
    serving.as_mut().graceful_shutdown();
    log_end(serving.await);
}

/// A client that disconnects during a call is not a problem of this node.
fn log_end(served: Result<(), Box<dyn std::error::Error + Send + Sync>>) {
    if let Err(cause) = served {
        tracing::debug!(%cause, "a connection ended early");
    }
}

fn builder(idle: Option<Duration>) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(idle);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_frame_size(64 << 10) // each frame takes a system call
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(4 << 20)
        .max_concurrent_streams(None::<u32>)
        .keep_alive_interval(PING_INTERVAL);
    builder
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpStream,
    };

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(20);

    /// Starts a server. It stops when `true` is sent to the returned channel.
    async fn start_server(limits: Limits) -> (std::net::SocketAddr, watch::Sender<bool>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().route("/", get(|| async { "hello" }));
        let (stop, stopped) = watch::channel(false);
        tokio::spawn(serve(
            listener,
            None,
            router,
            limits,
            OpenConnections::ignored(),
            stopped,
        ));
        (address, stop)
    }

    /// Sends a request and reads the response. The connection stays open.
    async fn request(stream: &mut TcpStream) -> String {
        let request = b"GET / HTTP/1.1\r\nhost: here\r\n\r\n";
        stream.write_all(request).await.unwrap();
        let mut response = String::new();
        while !response.ends_with("hello") {
            let mut byte = [0];
            stream.read_exact(&mut byte).await.unwrap();
            response.push(byte[0].into());
        }
        response
    }

    /// Starts a server with as many connections as it accepts. All are idle, the first one for the longest time.
    async fn start_full_server() -> (std::net::SocketAddr, watch::Sender<bool>, Vec<TcpStream>) {
        let limits = Limits {
            connections_max: 4,
            idle: None,
            users: Users::All,
        };
        let (address, stop) = start_server(limits).await;
        let mut idle = Vec::new();
        for _ in 0..limits.connections_max {
            let mut stream = TcpStream::connect(address).await.unwrap();
            request(&mut stream).await;
            idle.push(stream);
        }
        (address, stop, idle)
    }

    /// Waits until the server closes the connection. Returns whether it does.
    async fn is_closed(stream: &mut TcpStream) -> bool {
        let read = tokio::time::timeout(PATIENCE, stream.read(&mut [0])).await;
        matches!(read, Ok(Ok(0)))
    }

    #[tokio::test]
    async fn a_new_connection_replaces_the_longest_idle_one_at_the_limit() {
        let (address, _stop, mut idle) = start_full_server().await;
        let mut new = TcpStream::connect(address).await.unwrap();
        assert!(request(&mut new).await.starts_with("HTTP/1.1 200"));
        assert!(
            is_closed(&mut idle[0]).await,
            "it was idle for the longest time"
        );
        assert!(request(&mut idle[3]).await.starts_with("HTTP/1.1 200"));
    }

    #[tokio::test]
    async fn new_connections_at_the_limit_do_not_replace_each_other() {
        let (address, _stop, mut idle) = start_full_server().await;
        // None of them has sent anything when the next one arrives.
        let mut new = Vec::new();
        for closed in &mut idle[..3] {
            new.push(TcpStream::connect(address).await.unwrap());
            assert!(is_closed(closed).await);
        }
        for stream in &mut new {
            assert!(request(stream).await.starts_with("HTTP/1.1 200"));
        }
    }

    #[tokio::test]
    async fn the_last_connections_of_a_burst_are_served_although_it_outruns_those_that_close() {
        let (address, _stop, idle) = start_full_server().await;
        // These calls block the only thread, so the server finds the whole burst waiting.
        let connect = |_| std::net::TcpStream::connect(address).unwrap();
        let burst: Vec<_> = (0..20).map(connect).collect();
        for stream in &burst[burst.len() - idle.len()..] {
            stream.set_nonblocking(true).unwrap();
            let mut stream = TcpStream::from_std(stream.try_clone().unwrap()).unwrap();
            assert!(request(&mut stream).await.starts_with("HTTP/1.1 200"));
        }
    }

    #[tokio::test]
    async fn an_idle_connection_is_closed_after_its_time() {
        let limits = Limits {
            connections_max: 4,
            idle: Some(Duration::from_secs(1)),
            users: Users::All,
        };
        let (address, _stop) = start_server(limits).await;
        let mut never_used = TcpStream::connect(address).await.unwrap();
        let mut used = TcpStream::connect(address).await.unwrap();
        request(&mut used).await;
        assert!(is_closed(&mut used).await && is_closed(&mut never_used).await);
    }

    #[tokio::test]
    async fn a_node_that_stops_closes_idle_connections_immediately() {
        let limits = Limits {
            connections_max: 4,
            idle: None,
            users: Users::All,
        };
        let (address, stop) = start_server(limits).await;
        let mut idle = TcpStream::connect(address).await.unwrap();
        request(&mut idle).await;
        stop.send_replace(true);
        assert!(is_closed(&mut idle).await);
    }
}
