//! Detects at once when the process of a peer has died, and receives the clocks of the peers.
//!
//! This node holds a `Watch` call to every peer. When a process dies, its host resets the connection within a
//! millisecond, long before any timeout. If the host then refuses a new connection, the process is dead. A timeout, an
//! unreachable host or a planned shutdown never counts as a death.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};
use tracing::{debug, info, warn};

use holdfast_proto::peer as wire;

use crate::environment::Clock;
use crate::peer::connections::{Peer, Peers};
use crate::peer::identity::addressed;
use crate::platform;
use crate::types::NodeId;

/// How often a node sends its clock to the nodes that watch it.
pub(crate) const PULSE_EVERY: Duration = Duration::from_millis(500);

/// When this node tries to connect after a connection has broken. Until the listener of a dying process is closed, an
/// attempt can succeed, be reset, or get no answer. So none of these ends the attempts, or delays the next one.
const CONNECT_AFTER_MS: [u64; 8] = [0, 4, 8, 16, 32, 64, 128, 256];
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The time between two `Watch` calls to a peer that does not respond.
const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_millis(500);

/// A peer that refuses calls for longer has other settings or another disk. While a cluster is formed, its nodes refuse
/// some calls.
const REFUSAL_MAX: Duration = Duration::from_secs(5);
const LOG_REFUSAL_EVERY: Duration = Duration::from_mins(1);

/// The process of a peer has died.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PeerDied {
    pub(crate) node: NodeId,
    /// When the connection broke.
    pub(crate) at: Instant,
}

/// Watches all peers, even those that are added later, until `stop` is cancelled.
pub(crate) async fn watch_all(
    peers: Arc<Peers>,
    clock: Arc<dyn Clock>,
    deaths: mpsc::Sender<PeerDied>,
    stop: CancellationToken,
) {
    let watching =
        peers.for_each(|peer| Box::pin(watch_one(peer, Arc::clone(&clock), deaths.clone())));
    stop.run_until_cancelled(watching).await;
}

async fn watch_one(peer: Arc<Peer>, clock: Arc<dyn Clock>, deaths: mpsc::Sender<PeerDied>) {
    let node = peer.node.id;
    let mut retry_after = RETRY_MIN;
    let mut refusals = Refusals::default();
    // They run beside this task, so that a peer which is alive is soon watched again.
    let mut checks = JoinSet::new();
    loop {
        match watch_until_end(&peer, clock.as_ref()).await {
            WatchEnd::NotConnected(status) => {
                retry_after = (retry_after * 2).min(RETRY_MAX);
                if let Some(status) =
                    status.filter(|status| status.code() == Code::PermissionDenied)
                    && refusals.is_due(Instant::now())
                {
                    let why = status.message();
                    warn!(
                        "node {} refuses the calls of this node; its answer: {why}",
                        node.0
                    );
                }
            }
            WatchEnd::ShutDown => {
                debug!(node = node.0, "a peer shuts down");
                refusals = Refusals::default();
                retry_after = RETRY_MIN;
            }
            WatchEnd::Broken(at) => {
                refusals = Refusals::default();
                retry_after = RETRY_MIN;
                while checks.try_join_next().is_some() {} // forgets the ones that have ended
                checks.spawn(report_if_dead(Arc::clone(&peer), at, deaths.clone()));
            }
        }
        tokio::time::sleep(retry_after).await;
    }
}

/// When a peer has refused the calls of this node.
#[derive(Debug, Default)]
struct Refusals {
    first: Option<Instant>,
    logged: Option<Instant>,
}

impl Refusals {
    /// Whether to log the refusal at this time.
    fn is_due(&mut self, now: Instant) -> bool {
        let first = *self.first.get_or_insert(now);
        let was_logged = self.logged.is_some_and(|at| now - at < LOG_REFUSAL_EVERY);
        if was_logged || now - first < REFUSAL_MAX {
            return false;
        }
        self.logged = Some(now);
        true
    }
}

/// How a `Watch` call ended.
enum WatchEnd {
    /// With the answer of the peer, if the call was sent.
    NotConnected(Option<Status>),
    /// The peer has announced that it shuts down.
    ShutDown,
    Broken(Instant),
}

async fn watch_until_end(peer: &Peer, clock: &dyn Clock) -> WatchEnd {
    let Ok(address) = peer.watch_address() else {
        return WatchEnd::NotConnected(None);
    };
    let call = peer
        .consensus()
        .watch(addressed(wire::WatchRequest {}, address))
        .await;
    let mut pulses = match call {
        Ok(reply) => reply.into_inner(),
        Err(status) => {
            debug!(node = peer.node.id.0, %status, "a peer cannot be watched");
            return WatchEnd::NotConnected(Some(status));
        }
    };
    let mut is_leaving = false;
    while let Ok(Some(pulse)) = pulses.message().await {
        is_leaving = pulse.leaving;
        peer.record_pulse(&pulse, clock);
    }
    let at = Instant::now();
    peer.disconnected();
    if is_leaving {
        WatchEnd::ShutDown
    } else {
        WatchEnd::Broken(at)
    }
}

async fn report_if_dead(peer: Arc<Peer>, at: Instant, deaths: mpsc::Sender<PeerDied>) {
    if is_refused(|| platform::connect(&peer.member.peer_address)).await {
        let node = peer.node.id;
        info!(node = node.0, "the process of a peer has died");
        // Fails only while this node shuts down.
        let _ = deaths.send(PeerDied { node, at }).await;
    }
}

/// Whether the host responds to `connect`, but no process listens there.
async fn is_refused<F: Future<Output = io::Result<()>>>(connect: impl Fn() -> F) -> bool {
    let attempt = |after_ms: u64| {
        let connecting = connect();
        async move {
            // Even a sleep without a duration waits for the next tick of the timer.
            if after_ms > 0 {
                tokio::time::sleep(Duration::from_millis(after_ms)).await;
            }
            tokio::time::timeout(CONNECT_TIMEOUT, connecting).await
        }
    };
    let mut attempts: FuturesUnordered<_> = CONNECT_AFTER_MS.into_iter().map(attempt).collect();
    while let Some(outcome) = attempts.next().await {
        if matches!(outcome, Ok(Err(cause)) if cause.kind() == io::ErrorKind::ConnectionRefused) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_that_lasts_is_logged_once_a_minute() {
        let (mut refusals, began) = (Refusals::default(), Instant::now());
        let is_logged = |second: &u64| refusals.is_due(began + Duration::from_secs(*second));
        let logged: Vec<u64> = (0..130).filter(is_logged).collect();
        assert_eq!(logged, [5, 65, 125]);
    }

    #[tokio::test]
    async fn a_connection_is_refused_only_where_no_process_listens() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        assert!(!is_refused(|| platform::connect(&address)).await);
        drop(listener);
        assert!(is_refused(|| platform::connect(&address)).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_death_is_noticed_whether_the_closing_listener_accepts_resets_or_ignores_a_connection()
     {
        for while_closing in [
            Some(Ok(())),
            Some(Err(io::ErrorKind::ConnectionReset)),
            None,
        ] {
            let closed_at = Instant::now() + Duration::from_millis(100);
            let connect = || async move {
                match while_closing {
                    _ if Instant::now() >= closed_at => {
                        Err(io::ErrorKind::ConnectionRefused.into())
                    }
                    Some(outcome) => outcome.map_err(io::Error::from),
                    None => std::future::pending().await,
                }
            };
            assert!(is_refused(connect).await, "{while_closing:?}");
            assert!(
                closed_at.elapsed() < CONNECT_TIMEOUT / 10,
                "{while_closing:?}"
            );
        }
    }
}
