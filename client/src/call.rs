//! `Caller`: calls a cluster through any of its nodes, follows the leader and repeats calls safely.
//!
//! Invariant: a repeated call is unchanged, and every loop ends. How long a node may take is decided in `connections`.

mod authorization;
mod connections;
mod encryption;
mod failure;
#[cfg(feature = "testing")]
mod in_process;
mod known_nodes;
mod nodes_to_try;
mod own_run;
mod reach;
mod topology;
mod waits;
mod window;

use std::{
    any::Any,
    pin::Pin,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt, future::BoxFuture};
use holdfast_proto::{LARGE_MESSAGE_BYTES_MAX, address, v1};
use parking_lot::Mutex;
use tonic::{Request, Response, Status, transport::Channel};
use uuid::Uuid;

use crate::{
    backoff::{Backoff, wait_at_least},
    codec::Payloads,
    digest::VALUE_BYTES_MAX,
    endpoints,
    error::ClientError,
    folder::Folder,
};
use connections::{Connection, Connections};
use failure::{CallError, classify, is_host_silent};
use known_nodes::KnownNodes;
use nodes_to_try::NodesToTry;
use topology::Topology;
use waits::Waits;
use window::Windows;

pub(crate) use authorization::{Authorization, parse_key};
pub(crate) use encryption::Encryption;
pub(crate) use failure::last_cause;
#[cfg(feature = "testing")]
pub(crate) use in_process::{InProcess, as_attempt, attempt_of};
pub(crate) use known_nodes::is_same_address;
pub(crate) use own_run::{in_step_of, is_own_run, warn_of_random_id_in_step};
pub(crate) use waits::WaitSlot;
pub(crate) use window::{CallKind, CallPermit};

/// The time for a call, including all repetitions. An election takes a fraction of it.
const CALL_WITHIN: Duration = Duration::from_secs(15);
/// If the disk of the leader is full, a node with space becomes the leader within this time.
const SPACE_WITHIN: Duration = Duration::from_secs(5);
/// The time for one attempt at one node.
pub(crate) const TRY_WITHIN: Duration = Duration::from_secs(5);
/// A test cluster replays a run before it answers with its result, which takes long on a busy machine. A repeated attempt would
/// begin these replays again.
const TEST_CLUSTER_WITHIN: Duration = Duration::from_mins(2);
/// The time for the rest of an answer, once it has begun to arrive: a second for each MiB that it can have.
const TRANSFER_WITHIN: Duration = Duration::from_secs((LARGE_MESSAGE_BYTES_MAX >> 20) as u64);
/// An administrator waits no longer than this for an attempt that is refused again and again.
const REFUSED_WITHIN: Duration = Duration::from_secs(10);
/// An attempt that ends within this time was refused. Without a quorum, a node takes a second to refuse one.
const REFUSAL_MAX: Duration = TRY_WITHIN;

/// The future of a call that can be awaited directly.
pub(crate) type CallFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The answer to a call, of a type that only this call knows.
type Answer = Box<dyn Any + Send>;
/// Sends the request of a call over a connection.
type Attempt<'a> =
    dyn Fn(Channel, Option<WaitSlot>) -> BoxFuture<'a, Result<Answer, Status>> + Sync + 'a;

/// Creates an id by which the cluster recognizes the repetitions of a call.
pub(crate) fn new_request_id() -> String {
    Uuid::now_v7().to_string()
}

/// The error that a status stands for, if the call was made without a [`Caller`].
pub(crate) fn error_of(address: &str, status: &Status) -> ClientError {
    classify(address, status).into_error()
}

/// Clones share their connections.
#[derive(Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "a call can have any of these together"
)]
pub(crate) struct Caller {
    shared: Arc<Shared>,
    /// Whether calls fail at once if the cluster is not formed.
    fails_unformed: bool,
    /// Whether each attempt gets a connection of its own.
    is_for_uploads: bool,
    /// Whether nodes hold the calls until they have news.
    is_for_waits: bool,
    /// Whether every node can answer from its own data, so that calls need not go to the leader.
    is_for_any_node: bool,
}

struct Shared {
    /// The addresses that the program has configured.
    endpoints: Vec<String>,
    connections: Connections,
    waits: Waits,
    windows: Windows,
    payloads: Payloads,
    topology: Mutex<Option<(Instant, Arc<v1::TopologyReply>)>>,
    nodes: Mutex<KnownNodes>,
    /// When a node has last failed to answer a call that could have gone to the leader instead.
    reader_failed_at: Mutex<Option<Instant>>,
    /// The last request for the topology, with the time at which it started. Callers that wait for the next one share
    /// its answer.
    topology_request: tokio::sync::Mutex<Option<(Instant, Topology)>>,
}

impl Caller {
    /// Without `encryption`, all connections are without TLS.
    pub(crate) fn new<S: AsRef<str>>(
        endpoints: &[S],
        encryption: Option<Encryption>,
        authorization: Authorization,
        payloads: Payloads,
    ) -> Result<Self, ClientError> {
        if endpoints.is_empty() {
            let why = "no endpoint is given; set HOLDFAST_ENDPOINTS, for example to 127.0.0.1:7100";
            return Err(ClientError::Unavailable(why.to_owned()));
        }
        let addresses = endpoints
            .iter()
            .map(|endpoint| -> Result<String, ClientError> {
                let address = address::parse_endpoint(endpoint.as_ref());
                let address = address.map_err(endpoints::malformed)?;
                connections::check(&address)?;
                Ok(address)
            });
        let addresses = addresses.collect::<Result<_, _>>()?;
        let connections = Connections::new(encryption, authorization);
        Ok(Self::with(addresses, connections, payloads))
    }

    /// A caller of the node that runs on a folder.
    pub(crate) fn of_folder(
        folder: Arc<Folder>,
        encryption: Option<Encryption>,
        authorization: Authorization,
        payloads: Payloads,
    ) -> Self {
        let endpoints = vec![folder.endpoint()];
        let mut connections = Connections::new(encryption, authorization);
        connections.folder = Some(folder);
        Self::with(endpoints, connections, payloads)
    }

    /// A caller of a test cluster.
    #[cfg(feature = "testing")]
    pub(crate) fn in_process(cluster: InProcess) -> Self {
        let connections = Connections::in_process(cluster);
        Self::with(
            vec!["test-cluster".to_owned()],
            connections,
            Payloads::default(),
        )
    }

    fn with(endpoints: Vec<String>, connections: Connections, payloads: Payloads) -> Self {
        Self {
            shared: Arc::new(Shared {
                nodes: Mutex::new(KnownNodes::new(endpoints.clone())),
                endpoints,
                connections,
                payloads,
                waits: Waits::default(),
                windows: Windows::default(),
                topology: Mutex::default(),
                reader_failed_at: Mutex::default(),
                topology_request: tokio::sync::Mutex::default(),
            }),
            fails_unformed: false,
            is_for_uploads: false,
            is_for_waits: false,
            is_for_any_node: false,
        }
    }

    /// A caller that does not wait until the cluster is formed.
    pub(crate) fn failing_unformed(self) -> Self {
        Self {
            fails_unformed: true,
            ..self
        }
    }

    /// A caller for a request with payloads of this size.
    pub(crate) fn sending(&self, bytes: usize) -> Self {
        Self {
            is_for_uploads: bytes > VALUE_BYTES_MAX,
            ..self.clone()
        }
    }

    /// A caller that spreads runs over all nodes.
    pub(crate) fn at_any_node(&self) -> Self {
        Self {
            is_for_any_node: true,
            ..self.clone()
        }
    }

    /// Whether it calls a test cluster.
    pub(crate) fn is_in_process(&self) -> bool {
        self.shared.connections.is_in_process
    }

    /// A caller for the same cluster that does not share its connections.
    pub(crate) fn with_new_connections(&self) -> Self {
        let connections = self.shared.connections.with_none_open();
        let caller = Self::with(
            self.endpoints().to_vec(),
            connections,
            self.payloads().clone(),
        );
        *caller.shared.nodes.lock() = self.shared.nodes.lock().for_new_connections();
        caller
    }

    /// The addresses that the program has configured.
    pub(crate) fn endpoints(&self) -> &[String] {
        &self.shared.endpoints
    }

    /// The endpoint, if it is a folder.
    pub(crate) fn folder(&self) -> Option<&Folder> {
        self.shared.connections.folder.as_deref()
    }

    /// The payloads of this client, which a codec may encode.
    pub(crate) fn payloads(&self) -> &Payloads {
        &self.shared.payloads
    }

    /// A request with the API key of this client.
    pub(crate) fn request<M>(&self, message: M) -> Request<M> {
        self.shared.connections.request(message)
    }

    pub(crate) async fn channel(&self, address: &str) -> Result<Channel, ClientError> {
        let connection = self.shared.connections.get(address).await?;
        Ok(connection.channel.clone())
    }

    /// Opens a connection that nothing shares.
    pub(crate) async fn new_channel(&self, address: &str) -> Result<Channel, ClientError> {
        let connections = &self.shared.connections;
        let connection = if self.is_advertised(address) {
            connections.open_another(address).await?
        } else {
            connections.open_to_proxy(address).await?
        };
        Ok(connection.channel)
    }

    /// Calls the leader of a run first, and then the other nodes until one answers.
    pub(crate) async fn call<Q, A, F>(
        &self,
        run: Option<&str>,
        request: Q,
        send: impl Fn(Channel, Request<Q>) -> F + Sync,
    ) -> Result<A, ClientError>
    where
        Q: Clone + Sync,
        A: Send + 'static,
        F: Future<Output = Result<Response<A>, Status>> + Send,
    {
        self.call_within(run, request, TRY_WITHIN, send).await
    }

    /// Makes a call of which one attempt may take longer than `TRY_WITHIN`.
    pub(crate) async fn call_within<Q, A, F>(
        &self,
        run: Option<&str>,
        request: Q,
        try_within: Duration,
        send: impl Fn(Channel, Request<Q>) -> F + Sync,
    ) -> Result<A, ClientError>
    where
        Q: Clone + Sync,
        A: Send + 'static,
        F: Future<Output = Result<Response<A>, Status>> + Send,
    {
        let try_within = if self.is_in_process() {
            try_within.max(TEST_CLUSTER_WITHIN)
        } else {
            try_within
        };
        let attempt = |channel, slot: Option<WaitSlot>| -> BoxFuture<'_, Result<Answer, Status>> {
            // The copy has the request id of the original, by which the cluster recognizes a repetition.
            let mut request = self.request(request.clone());
            request.set_timeout(try_within);
            if let Some(slot) = slot {
                request.extensions_mut().insert(slot);
            }
            let answer = send(channel, request);
            let erase = |answer: Response<A>| Box::new(answer.into_inner()) as Answer;
            answer.map(move |answer| answer.map(erase)).boxed()
        };
        let answer = self.repeat(run, try_within, &attempt).await?;
        let answer = answer.downcast();
        Ok(*answer.expect("an attempt returns the answer to its call"))
    }

    /// Makes attempts until a node answers. This is compiled once, while the callers of `call_within` are compiled with
    /// the programs that use them.
    fn repeat<'a>(
        &'a self,
        run: Option<&'a str>,
        try_within: Duration,
        attempt: &'a Attempt<'a>,
    ) -> BoxFuture<'a, Result<Answer, ClientError>> {
        Box::pin(self.try_nodes(run, try_within, attempt))
    }

    async fn try_nodes(
        &self,
        run: Option<&str>,
        try_within: Duration,
        attempt: &Attempt<'_>,
    ) -> Result<Answer, ClientError> {
        let mut limit = match run {
            Some(_) => TimeLimit::new(Instant::now(), try_within, try_within),
            None => TimeLimit::new(Instant::now(), try_within, REFUSED_WITHIN),
        };
        let backoff = Backoff::start();
        loop {
            let mut last_error = None;
            let mut explanation = None;
            let mut may_succeed_later = false;
            let mut requested_delay = None;
            let mut nodes = NodesToTry::new(self, run).await;
            while let Some(address) = nodes.next() {
                let tried = self.try_while_overloaded(address, try_within, attempt, &mut limit);
                let failed = match tried.await {
                    Ok(answer) => return Ok(answer),
                    Err(failed) => failed,
                };
                match failed {
                    CallError::Final(error) | CallError::Overloaded { error, .. } => {
                        return Err(error);
                    }
                    CallError::Moved { leader, error } => {
                        tracing::debug!(address, leader, "following the leader");
                        Box::pin(nodes.follow(leader)).await; // few calls need this large future
                        may_succeed_later = true;
                        last_error = Some(error);
                    }
                    CallError::Temporary(error) => {
                        self.note_failure(address, error.to_string());
                        tracing::debug!(address, %error, "trying the next node");
                        may_succeed_later = true;
                        last_error = Some(error);
                    }
                    CallError::Explained(error) => {
                        tracing::debug!(address, %error, "trying the next node");
                        may_succeed_later = true;
                        explanation = Some(error);
                    }
                    CallError::NodeFull { delay, error } => {
                        tracing::debug!(address, %error, "trying the next node");
                        may_succeed_later = true;
                        requested_delay = Some(delay);
                        explanation = Some(error);
                        continue; // the leader has not changed
                    }
                    CallError::NoSpace(error) => {
                        tracing::debug!(address, %error, "trying the next node");
                        may_succeed_later |= backoff.elapsed() < SPACE_WITHIN;
                        explanation = Some(error);
                    }
                    CallError::Unusable(error) => last_error = Some(error),
                }
                self.forget_topology();
            }
            let is_over = !may_succeed_later || Instant::now() > limit.until;
            let may_be_unformed = self.fails_unformed && explanation.is_some();
            if is_over || (may_be_unformed && self.is_unformed().await) {
                // That other nodes are down is the lesser problem if one says what is wrong.
                let no_answer = || ClientError::Unavailable("no node answered".to_owned());
                return Err(explanation.or(last_error).unwrap_or_else(no_answer));
            }
            match requested_delay {
                Some(delay) => wait_at_least(delay).await,
                None => backoff.wait().await,
            }
        }
    }

    /// Repeats an attempt at one node as long as that is overloaded, and the call has time. Other nodes would only
    /// forward the call to the same leader.
    async fn try_while_overloaded(
        &self,
        address: &str,
        try_within: Duration,
        attempt: &Attempt<'_>,
        limit: &mut TimeLimit,
    ) -> Result<Answer, CallError> {
        loop {
            let started_at = Instant::now();
            let failed = match self.try_at(address, try_within, attempt).await {
                Ok(answer) => return Ok(answer),
                Err(failed) => failed,
            };
            limit.extend(started_at.elapsed());
            match failed {
                CallError::Overloaded { delay, .. } if Instant::now() + delay <= limit.until => {
                    tracing::debug!(address, ?delay, "waiting for an overloaded node");
                    wait_at_least(delay).await;
                }
                failed => return Err(failed),
            }
        }
    }

    async fn try_at(
        &self,
        address: &str,
        try_within: Duration,
        attempt: &Attempt<'_>,
    ) -> Result<Answer, CallError> {
        let connections = &self.shared.connections;
        let waits_at_proxy = self.waits_at_proxy(address);
        let connection = match connections.known(address) {
            Some(connection) if !self.is_for_uploads && !waits_at_proxy => connection,
            _ => Box::pin(self.connect(address, try_within)).await?, // few calls need this large future
        };
        let started_at = Instant::now();
        let slot = waits_at_proxy.then(|| WaitSlot(Arc::clone(&connection)));
        let answer = attempt(connection.channel.clone(), slot);
        let answer = connection.host_is_gone.run_until_cancelled(answer);
        // The channel itself ends an attempt whose answer has not begun to arrive within `try_within`.
        let within = try_within + connection.patience + TRANSFER_WITHIN;
        let answer = tokio::time::timeout(within, answer).await;
        let error = match answer {
            Ok(Some(Ok(answer))) => return Ok(answer),
            Ok(Some(Err(status))) => {
                if is_host_silent(&status) {
                    connection.host_is_gone.cancel();
                }
                self.classify(address, &status)
            }
            Ok(None) => CallError::Temporary(ClientError::no_answer(format_args!(
                "{address} has timed out"
            ))),
            Err(_) => CallError::Temporary(ClientError::TimedOut),
        };
        let has_answered = matches!(
            error,
            CallError::Final(_)
                | CallError::Moved { .. }
                | CallError::Overloaded { .. }
                | CallError::NodeFull { .. }
                | CallError::NoSpace(_)
        );
        if !has_answered {
            connections.discard(address, &connection, started_at.elapsed());
            if waits_at_proxy {
                self.shared
                    .waits
                    .note_cut(address, &connection, started_at.elapsed());
            }
        }
        Err(connection.refused().map_or(error, CallError::Unusable))
    }

    fn classify(&self, address: &str, status: &Status) -> CallError {
        let lapse = failure::lapse_of_proxy(address, status)
            .filter(|_| self.shared.nodes.lock().has_answered(address));
        lapse.unwrap_or_else(|| classify(address, status))
    }

    async fn connect(&self, address: &str, within: Duration) -> Result<Arc<Connection>, CallError> {
        let connections = &self.shared.connections;
        let connecting = async {
            if self.is_for_uploads {
                connections.open_for_upload(address).await
            } else if self.waits_at_proxy(address) {
                self.connection_for_wait(address).await
            } else {
                connections.get(address).await
            }
        };
        let connected = tokio::time::timeout(within, connecting).await;
        let connected = connected.unwrap_or(Err(ClientError::TimedOut));
        connected.map_err(|error| match error {
            ClientError::Refused { .. } => CallError::Unusable(error),
            error => CallError::Temporary(error),
        })
    }
}

/// How long a call is repeated.
///
/// A change of members may take minutes. But if all nodes refuse it, for example without a quorum, the caller has to
/// learn that soon. So most of the time for an attempt counts only when an attempt has taken it.
struct TimeLimit {
    until: Instant,
    latest: Instant,
}

impl TimeLimit {
    fn new(now: Instant, try_within: Duration, refused_within: Duration) -> Self {
        let until = now + CALL_WITHIN;
        Self {
            until: until + try_within.min(refused_within),
            latest: until + try_within,
        }
    }

    /// Adds the time that an attempt has taken, unless it was only refused.
    fn extend(&mut self, taken: Duration) {
        if taken > REFUSAL_MAX {
            self.until = (self.until + taken).min(self.latest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_change_that_all_nodes_refuse_is_given_up_soon() {
        let now = Instant::now();
        let mut limit = TimeLimit::new(now, Duration::from_mins(10), REFUSED_WITHIN);
        let soon = now + CALL_WITHIN + REFUSED_WITHIN;
        assert_eq!(limit.until, soon);
        for _ in 0..100 {
            limit.extend(Duration::from_secs(1)); // as long as a refusal without a quorum takes
        }
        assert_eq!(limit.until, soon);
        limit.extend(Duration::from_mins(2));
        assert_eq!(limit.until, soon + Duration::from_mins(2));
        limit.extend(Duration::from_hours(1));
        assert_eq!(limit.until, now + CALL_WITHIN + Duration::from_mins(10));
    }

    #[cfg(feature = "testing")]
    #[tokio::test]
    async fn a_large_request_does_not_delay_others_on_their_connection() {
        let (cluster, _connections) = InProcess::new();
        let caller = Caller::in_process(cluster);
        let answered = |_: Channel, _| -> BoxFuture<'static, Result<Answer, Status>> {
            Box::pin(async { Ok(Box::new(()) as Answer) })
        };
        for (bytes, is_shared) in [(VALUE_BYTES_MAX + 1, false), (VALUE_BYTES_MAX, true)] {
            let caller = caller.sending(bytes);
            let answer = caller.try_at("test-cluster", TRY_WITHIN, &answered).await;
            assert!(answer.is_ok());
            let shared = caller.shared.connections.known("test-cluster");
            assert_eq!(shared.is_some(), is_shared, "{bytes} bytes");
        }
    }

    #[cfg(feature = "testing")]
    #[tokio::test(start_paused = true)]
    async fn a_change_that_a_full_disk_refuses_is_repeated_until_a_node_with_space_leads() {
        use std::sync::atomic::{AtomicU32, Ordering};
        use tonic_types::{ErrorDetails, StatusExt};

        let (cluster, _connections) = InProcess::new();
        let caller = Caller::in_process(cluster);
        let refused = || {
            let mut details = ErrorDetails::with_error_info("HF1004", "holdfast", []);
            details.set_retry_info(Some(Duration::from_secs(1)));
            let code = tonic::Code::ResourceExhausted;
            Status::with_error_details(code, "the disk is full", details)
        };
        let refusals = AtomicU32::new(0);
        let accepts_third = move |_: Channel, _| -> BoxFuture<'static, Result<Answer, Status>> {
            let is_accepted = refusals.fetch_add(1, Ordering::Relaxed) == 2;
            let answer = is_accepted.then(|| Box::new(()) as Answer);
            Box::pin(async move { answer.ok_or_else(refused) })
        };
        let answer = caller.try_nodes(None, TRY_WITHIN, &accepts_third).await;
        assert!(answer.is_ok());
        let accepts_none = move |_: Channel, _| -> BoxFuture<'static, Result<Answer, Status>> {
            Box::pin(async move { Err(refused()) })
        };
        let answer = caller.try_nodes(None, TRY_WITHIN, &accepts_none).await;
        let error = answer.unwrap_err().to_string();
        assert_eq!(error, "[HF1004] the disk is full");
    }

    #[cfg(feature = "testing")]
    #[tokio::test(start_paused = true)]
    async fn the_connection_to_an_overloaded_node_is_kept() {
        use tonic_types::{ErrorDetails, StatusExt};

        let (cluster, _connections) = InProcess::new();
        let caller = Caller::in_process(cluster);
        let overloaded = |_: Channel, _| -> BoxFuture<'static, Result<Answer, Status>> {
            let details = ErrorDetails::with_error_info("HF1005", "holdfast", []);
            let code = tonic::Code::ResourceExhausted;
            Box::pin(async move { Err(Status::with_error_details(code, "too many", details)) })
        };
        let answer = caller.try_at("test-cluster", TRY_WITHIN, &overloaded).await;
        assert!(matches!(answer, Err(CallError::Overloaded { .. })));
        assert!(caller.shared.connections.known("test-cluster").is_some());
    }

    #[cfg(feature = "testing")]
    #[tokio::test(start_paused = true)]
    async fn a_large_answer_has_time_to_arrive() {
        let (cluster, _connections) = InProcess::new();
        let caller = Caller::in_process(cluster);
        let slow = |_: Channel, _| -> BoxFuture<'static, Result<Answer, Status>> {
            Box::pin(async {
                tokio::time::sleep(Duration::from_mins(1)).await;
                Ok(Box::new(()) as Answer)
            })
        };
        let answer = caller.try_at("test-cluster", TRY_WITHIN, &slow).await;
        assert!(answer.is_ok(), "it has begun to arrive at once");
    }
}
