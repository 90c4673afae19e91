//! Limits the calls that wait for a long time, so that they leave places and connections for all others.

use std::sync::Arc;

use metrics::Gauge;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::status;

/// A reader that waits has only its position.
const READERS_MAX: usize = 16_384;
/// Each of these calls may hold the input of its request and that of its start.
const CALLS_MAX: usize = 4_096;

pub struct WaitingCalls {
    /// For the readers of streams, over gRPC and HTTP.
    pub readers: WaitPermits,
    /// For HTTP calls that wait for a reply or for the next value of a view.
    pub calls: WaitPermits,
}

impl WaitingCalls {
    /// Over HTTP/1.1 each call has a connection, which cannot be closed to make room for another. So a quarter of the
    /// connections stays free for workers and other clients.
    pub fn new(connections_max: usize) -> Self {
        let readers = READERS_MAX.min(connections_max / 2);
        let calls = CALLS_MAX.min(connections_max / 4);
        let open_readers = metrics::gauge!("holdfast_stream_readers");
        Self {
            readers: WaitPermits::new(readers, "readers of streams", open_readers),
            calls: WaitPermits::new(
                calls,
                "calls that wait for a reply or a view",
                Gauge::noop(),
            ),
        }
    }
}

pub struct WaitPermits {
    free: Arc<Semaphore>,
    max: usize,
    what: &'static str,
    taken: Gauge,
}

/// The place is free again when this is dropped.
pub struct WaitPermit {
    _permit: OwnedSemaphorePermit,
    taken: Gauge,
}

impl WaitPermits {
    fn new(max: usize, what: &'static str, taken: Gauge) -> Self {
        Self {
            free: Arc::new(Semaphore::new(max)),
            max,
            what,
            taken,
        }
    }

    /// Refuses at once if no place is free.
    pub fn take(&self) -> Result<WaitPermit, Status> {
        let permit = Arc::clone(&self.free).try_acquire_owned();
        let permit = permit.map_err(|_| status::no_place(self.max, self.what))?;
        self.taken.increment(1.0);
        Ok(WaitPermit {
            _permit: permit,
            taken: self.taken.clone(),
        })
    }

    /// The number of places that are taken.
    pub fn in_use(&self) -> usize {
        self.max - self.free.available_permits()
    }
}

impl Drop for WaitPermit {
    fn drop(&mut self) {
        self.taken.decrement(1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_few_open_files_waiting_calls_leave_a_quarter_of_the_connections() {
        let few = WaitingCalls::new(2_048);
        assert_eq!((few.readers.max, few.calls.max), (1_024, 512));
        let many = WaitingCalls::new(500_000);
        assert_eq!((many.readers.max, many.calls.max), (READERS_MAX, CALLS_MAX));
    }
}
