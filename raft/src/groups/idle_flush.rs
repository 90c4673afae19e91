//! Frees memory after a load: the write buffers of a group are flushed once little is written.
//!
//! Buffers are freed a while after that, and leave holes in the heap. So the heap returns its free pages at the next
//! check.

use std::sync::Arc;

use super::Groups;
use crate::log::LogBackend;
use crate::machine::Machine;
use crate::platform;
use crate::replica::Replica;

/// A group is quiet if it adds less log than this between two checks.
const QUIET_BYTES_MAX: u64 = 256 << 10;
/// With less new log than this, nothing is flushed, because each flush creates a file.
const FLUSH_BYTES_MIN: u64 = 4 << 20;

/// What has to be done after a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Task {
    FlushBuffers,
    TrimHeap,
}

/// Watches how much log a group writes.
pub(super) struct QuietWatch {
    /// How much log was written until the last check.
    at_last_check: u64,
    /// How much log was written until the last flush.
    at_last_flush: u64,
    /// Whether the heap still has to return the memory of these buffers.
    must_trim: bool,
}

impl QuietWatch {
    /// Begins when this much log was written.
    pub(super) fn new(appended: u64) -> Self {
        Self {
            at_last_check: appended,
            at_last_flush: appended,
            must_trim: false,
        }
    }

    /// Writes the buffers of the state and of the log to disk if a load has just ended. Otherwise the rows of the last
    /// runs would take memory until the next load, even if these runs only wait for years.
    pub(super) async fn check<M: Machine>(&mut self, groups: &Groups<M>, replica: &Replica<M>) {
        let appended = groups.log.appended_bytes(replica.group());
        match self.next_task(appended) {
            Some(Task::FlushBuffers) => flush_buffers(groups, replica).await,
            Some(Task::TrimHeap) => platform::trim_heap().await,
            None => {}
        }
    }

    fn next_task(&mut self, appended: u64) -> Option<Task> {
        let is_quiet = appended.saturating_sub(self.at_last_check) < QUIET_BYTES_MAX;
        self.at_last_check = appended;
        if !is_quiet {
            return None;
        }
        if appended.saturating_sub(self.at_last_flush) >= FLUSH_BYTES_MIN {
            self.at_last_flush = appended;
            self.must_trim = true;
            return Some(Task::FlushBuffers);
        }
        std::mem::take(&mut self.must_trim).then_some(Task::TrimHeap)
    }
}

async fn flush_buffers<M: Machine>(groups: &Groups<M>, replica: &Replica<M>) {
    replica.consensus.trigger_snapshot().await;
    let log = Arc::clone(&groups.log);
    if let Ok(Err(fault)) = platform::blocking(move || log.free_memory()).await {
        let group = replica.group().0;
        tracing::warn!(group, %fault, "the memory of the log could not be freed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_freed_once_after_each_load() {
        let mut watch = QuietWatch::new(0);
        let load = 10 << 20;
        assert_eq!(watch.next_task(load), None, "the load may go on");
        assert_eq!(watch.next_task(load + 10), Some(Task::FlushBuffers));
        assert_eq!(watch.next_task(load + 20), Some(Task::TrimHeap));
        assert_eq!(watch.next_task(load + 30), None, "nothing is left");
        assert_eq!(watch.next_task(2 * load), None);
        assert_eq!(watch.next_task(2 * load), Some(Task::FlushBuffers));
        assert_eq!(watch.next_task(3 * load), None, "the next load has begun");
        assert_eq!(watch.next_task(3 * load), Some(Task::FlushBuffers));
        assert_eq!(watch.next_task(3 * load), Some(Task::TrimHeap));
    }
}
