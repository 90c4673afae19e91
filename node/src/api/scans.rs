//! `Scans`: lets the calls that read many rows take turns, so that they leave the processors to commits.

use std::{net::IpAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout},
};
use tonic::Status;

use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::rows::Fault;

use super::{Api, access::Caller, status};
use crate::{machine::SnapshotRows, partitions::Partition};

/// A scan that waits this long for its turn shows that there are too many.
const LATE_AFTER: Duration = Duration::from_secs(1);
const REPORTED_FOR: Duration = Duration::from_secs(10);

pub struct Scans {
    places: Arc<Semaphore>,
    /// When a scan was last late, and where it came from.
    last_late: Mutex<Option<(Instant, Option<IpAddr>)>>,
}

impl Default for Scans {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
        Self {
            places: Arc::new(Semaphore::new((cores / 2).max(1))),
            last_late: Mutex::default(),
        }
    }
}

impl Scans {
    async fn take_place(&self) -> OwnedSemaphorePermit {
        let mut place = std::pin::pin!(Arc::clone(&self.places).acquire_owned());
        let place = if let Ok(place) = timeout(LATE_AFTER, &mut place).await {
            place
        } else {
            let host = Caller::current().address().map(|address| address.ip());
            *self.last_late.lock() = Some((Instant::now(), host));
            place.await
        };
        place.expect("the semaphore is never closed")
    }

    /// `None` unless scans have lately waited for long.
    pub(super) fn overload(&self) -> Option<v1::Overload> {
        let (at, host) = (*self.last_late.lock())?;
        (at.elapsed() < REPORTED_FOR).then(|| v1::Overload {
            caller: host.map_or_default(|host| host.to_string()),
            ..v1::Overload::default()
        })
    }
}

impl Api {
    /// Works like `read`, for a list or a count.
    pub(super) async fn scan<T: Send + 'static>(
        &self,
        partition: &Partition,
        freshness: Freshness,
        scan: impl FnOnce(&SnapshotRows<'_, '_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<(T, v1::Position), Status> {
        let fresh = partition.replica.wait_until_fresh(freshness).await;
        fresh.map_err(|error| status::read(&error))?;
        let place = self.scans.take_place().await;
        self.read(partition, Freshness::Stale, move |rows| {
            let _place = place; // The scan goes on if its caller leaves.
            scan(rows)
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn scans_take_turns_and_one_that_waits_for_long_is_reported_for_a_while() {
        let scans = Scans {
            places: Arc::new(Semaphore::new(1)),
            ..Scans::default()
        };
        let first = scans.take_place().await;
        assert_eq!(scans.overload(), None);
        assert!(timeout(2 * LATE_AFTER, scans.take_place()).await.is_err());
        drop(first);
        drop(scans.take_place().await);
        assert!(scans.overload().is_some());
        tokio::time::advance(REPORTED_FOR).await;
        assert_eq!(scans.overload(), None);
    }
}
