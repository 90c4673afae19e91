//! Calls that a node holds until it has news, if they pass a proxy.
//!
//! A proxy limits how long a call may take, and how many calls share a connection. Nodes do neither.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rand::RngExt;

use super::{Caller, connections::Connection};
use crate::{error::ClientError, time::millis};

/// HAProxy and many others allow 100 streams on a connection.
const WAITS_PER_CONNECTION: usize = 64;
/// A call that ends sooner has not met the time limit of a proxy.
const CUT_AFTER_MIN: Duration = Duration::from_millis(900);
/// The call may also have ended with its node, so waits become longer again.
const CUT_COUNTS_FOR: Duration = Duration::from_mins(10);
/// A wait of this length is one of a series.
const LONG_WAIT_MS: u64 = 20_000;

#[derive(Default)]
pub(super) struct Waits {
    /// The connections that only waits use. Each wait holds a reference to its own.
    connections: Mutex<HashMap<String, Vec<Arc<Connection>>>>,
    /// Held while one is opened, so that waits which begin together share it.
    connecting: tokio::sync::Mutex<()>,
    last_cut: Mutex<Option<Cut>>,
}

#[derive(Clone, Copy)]
struct Cut {
    at: Instant,
    after: Duration,
}

/// Part of the request of a wait. Its connection counts one more wait as long as this exists.
#[derive(Clone)]
pub(crate) struct WaitSlot(
    #[expect(dead_code, reason = "its references are counted")] pub(super) Arc<Connection>,
);

impl Waits {
    fn connection_with_room(&self, address: &str) -> Option<Arc<Connection>> {
        let mut connections = self.connections.lock();
        let open = connections.get_mut(address)?;
        let found = open
            .iter()
            .find(|open| Arc::strong_count(open) <= WAITS_PER_CONNECTION)
            .cloned();
        open.retain(|open| Arc::strong_count(open) > 1);
        found
    }

    /// A wait has ended without the answer of a node.
    pub(super) fn note_cut(&self, address: &str, connection: &Arc<Connection>, after: Duration) {
        if let Some(open) = self.connections.lock().get_mut(address) {
            open.retain(|open| !Arc::ptr_eq(open, connection));
        }
        if after >= CUT_AFTER_MIN {
            *self.last_cut.lock() = Some(Cut {
                at: Instant::now(),
                after,
            });
        }
    }
}

impl Caller {
    /// A caller for a request that a node may hold for this long.
    pub(crate) fn waiting(&self, wait_ms: u64) -> Self {
        Self {
            is_for_waits: wait_ms > 0,
            ..self.clone()
        }
    }

    /// Shortens the wait of an attempt, so that the node answers before a proxy ends the call. Long waits that have begun
    /// together get different ends, or they would all be renewed at the same moment.
    pub(crate) fn shorten_wait(&self, wait_ms: &mut u64) {
        if *wait_ms >= LONG_WAIT_MS && !self.is_in_process() {
            *wait_ms -= rand::rng().random_range(0..*wait_ms / 4);
        }
        let last_cut = *self.shared.waits.last_cut.lock();
        if let Some(cut) = last_cut.filter(|cut| cut.at.elapsed() < CUT_COUNTS_FOR) {
            *wait_ms = millis(cut.after / 2).min(*wait_ms);
        }
    }

    pub(super) fn waits_at_proxy(&self, address: &str) -> bool {
        self.is_for_waits && !self.is_local() && !self.is_advertised(address)
    }

    pub(super) async fn connection_for_wait(
        &self,
        address: &str,
    ) -> Result<Arc<Connection>, ClientError> {
        let waits = &self.shared.waits;
        if let Some(connection) = waits.connection_with_room(address) {
            return Ok(connection);
        }
        self.shared.connections.get(address).await?; // No wait queues for a proxy that is down.
        let _connecting = waits.connecting.lock().await;
        if let Some(connection) = waits.connection_with_room(address) {
            return Ok(connection);
        }
        let connection = Arc::new(self.shared.connections.open_another(address).await?);
        let mut connections = waits.connections.lock();
        connections
            .entry(address.to_owned())
            .or_default()
            .push(Arc::clone(&connection));
        Ok(connection)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{call::Authorization, codec::Payloads};

    #[tokio::test]
    async fn long_waits_that_begin_together_end_at_different_times_and_short_ones_keep_their_length()
     {
        let (key, payloads) = (Authorization::default(), Payloads::default());
        let caller = Caller::new(&["127.0.0.1:1"], None, key, payloads).unwrap();
        let shortened = |mut wait_ms| {
            caller.shorten_wait(&mut wait_ms);
            wait_ms
        };
        let lengths: BTreeSet<u64> = (0..100).map(|_| shortened(40_000)).collect();
        assert!(lengths.len() > 50);
        assert!(lengths.iter().all(|ms| (30_000..=40_000).contains(ms)));
        assert_eq!(shortened(5_000), 5_000);
    }
}
