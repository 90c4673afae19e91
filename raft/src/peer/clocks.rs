//! Reads the clocks of the other nodes, with bounds on the moment of each reading.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

use holdfast_proto::peer as wire;

use crate::environment::Clock;
use crate::peer::connections::{Peer, Peers};
use crate::peer::identity::addressed;
use crate::types::{GroupId, NodeId};

const ANSWER_MAX: Duration = Duration::from_secs(3);

/// What the wall clock of another node showed at some moment between two times of this node's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    pub wall_ms: u64,
    pub asked_at_ms: u64,
    pub answered_at_ms: u64,
}

pub(crate) async fn read_all(peers: &Peers, own: &dyn Clock) -> BTreeMap<NodeId, ClockReading> {
    let calls = peers.all().into_iter().map(|peer| async move {
        let reading = tokio::time::timeout(ANSWER_MAX, read(&peer, own)).await;
        Some((peer.node.id, reading.ok()??))
    });
    join_all(calls).await.into_iter().flatten().collect()
}

/// A node answers a new `Watch` call with a pulse at once. Later pulses have an unknown delay.
pub(crate) async fn read(peer: &Peer, own: &dyn Clock) -> Option<ClockReading> {
    let request = addressed(wire::WatchRequest {}, peer.address(GroupId(0)).ok()?);
    let asked_at_ms = own.mono_ms();
    let mut pulses = peer.consensus().watch(request).await.ok()?.into_inner();
    let pulse = pulses.message().await.ok()??;
    Some(ClockReading {
        wall_ms: pulse.wall_ms,
        asked_at_ms,
        answered_at_ms: own.mono_ms(),
    })
}
