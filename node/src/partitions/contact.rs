//! Finds out whether a replica still follows its cluster, with one linearizable read for all callers that wait there.

use std::time::Duration;

use tokio::{sync::Mutex, time::Instant};

use holdfast_raft::{Freshness, ReadError, Replica};

use crate::machine::Engine;

/// How long a successful read counts. The rows of the replica are at most this much out of date.
const CONFIRMED_FOR: Duration = Duration::from_secs(2);
/// How long a failed read counts, so that the callers that have waited for it do not repeat it one after the other.
const FAILED_FOR: Duration = Duration::from_millis(100);

/// The last read. The lock is held while the next one is under way.
#[derive(Default)]
pub struct Contact(Mutex<Option<LastRead>>);

struct LastRead {
    counts_until: Instant,
    result: Result<(), ReadError>,
}

impl Contact {
    /// Fails if the replica is cut off from a majority, or far behind it.
    pub async fn verify(&self, replica: &Replica<Engine>) -> Result<(), ReadError> {
        let mut last = self.0.lock().await;
        if let Some(last) = &*last
            && Instant::now() < last.counts_until
        {
            return last.result.clone();
        }
        let read = Box::pin(replica.read(Freshness::Linear, |_| ()));
        let result = read.await.map(drop);
        let counts_for = match result {
            Ok(()) => CONFIRMED_FOR,
            Err(_) => FAILED_FOR,
        };
        *last = Some(LastRead {
            counts_until: Instant::now() + counts_for,
            result: result.clone(),
        });
        result
    }
}
