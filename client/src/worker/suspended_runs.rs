//! `SuspendedRuns`: the functions that a worker keeps while their runs wait, so that they need no replay.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::{
    driver::Driver,
    memory,
    messages::{ByRun, RunKey},
};

const RUNS_MAX: usize = 1_000;
/// The size of their journals. A function and its guest take several times as much.
const BYTES_MAX: u64 = 32 << 20;
/// The journals also take no more than this part of the available memory.
const PART_OF_MEMORY: u64 = 32;
/// Up to this size, the memory is not worth reading.
const BYTES_MIN: u64 = 1 << 20;
const MEMORY_READ_EVERY: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct SuspendedRuns {
    drivers: ByRun<(u64, Box<Driver>)>,
    order: BTreeMap<u64, RunKey>,
    last: u64,
    bytes: u64,
    bytes_max: u64,
    memory_read: Option<Instant>,
}

impl SuspendedRuns {
    pub(super) fn len(&self) -> usize {
        self.drivers.len()
    }

    pub(super) fn insert(&mut self, key: RunKey, driver: Box<Driver>) {
        self.remove(&key);
        self.last += 1;
        self.bytes += driver.journal_bytes();
        self.order.insert(self.last, key.clone());
        self.drivers.insert(key, (self.last, driver));
    }

    /// Drops the function that was suspended first, if there are too many. Returns its run and its last fence.
    pub(super) fn make_room(&mut self) -> Option<(RunKey, u64)> {
        // A single large run stays, because it would be replayed for each of its results.
        let is_full = self.len() > RUNS_MAX || (self.len() > 1 && self.is_too_large());
        let (_, oldest) = self.order.first_key_value().filter(|_| is_full)?;
        let oldest = oldest.clone();
        let fence = self.remove(&oldest)?.fence();
        Some((oldest, fence))
    }

    fn is_too_large(&mut self) -> bool {
        if self.bytes <= BYTES_MIN {
            return false;
        }
        if self
            .memory_read
            .is_none_or(|read| read.elapsed() >= MEMORY_READ_EVERY)
        {
            self.memory_read = Some(Instant::now());
            self.bytes_max =
                BYTES_MAX.min(memory::available_bytes().unwrap_or(u64::MAX) / PART_OF_MEMORY);
        }
        self.bytes > self.bytes_max
    }

    /// Removes a run that was driven last under this fence.
    pub(super) fn remove_under(&mut self, key: &RunKey, fence: u64) -> Option<Box<Driver>> {
        let (_, driver) = self.drivers.get(key)?;
        (driver.fence() == fence).then(|| self.remove(key))?
    }

    pub(super) fn remove(&mut self, key: &RunKey) -> Option<Box<Driver>> {
        let (place, driver) = self.drivers.remove(key)?;
        self.order.remove(&place);
        self.bytes -= driver.journal_bytes();
        Some(driver)
    }
}
