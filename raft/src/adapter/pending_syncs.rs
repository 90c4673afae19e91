//! Notices that the disk of the log hangs.
//!
//! openraft answers heartbeats without the disk. A leader would count such a follower towards its quorum, although it can
//! commit nothing with it. So `service` refuses the requests of leaders while the disk hangs.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::log::Completion;
use crate::types::GroupId;

/// The votes and appends of one group that wait for the disk.
#[derive(Clone)]
pub(crate) struct PendingSyncs {
    group: GroupId,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    count: usize,
    /// Since when writes have waited without any of them completing.
    since: Option<Instant>,
    is_reported: bool,
}

impl PendingSyncs {
    pub(super) fn new(group: GroupId) -> Self {
        Self {
            group,
            state: Arc::default(),
        }
    }

    /// Counts a write until the returned completion is called.
    pub(super) fn track(&self, done: Completion) -> Completion {
        let mut state = self.state.lock();
        state.count += 1;
        state.since.get_or_insert_with(Instant::now);
        let this = self.clone();
        Box::new(move |result| {
            this.complete_one();
            done(result);
        })
    }

    fn complete_one(&self) {
        let mut state = self.state.lock();
        state.count -= 1;
        state.since = (state.count > 0).then(Instant::now);
        if std::mem::take(&mut state.is_reported) {
            tracing::info!(group = self.group.0, "the disk of the log responds again");
        }
    }

    /// Whether writes wait, and none has completed for `limit`. Each hang is logged once.
    pub(super) fn is_hanging(&self, limit: Duration) -> bool {
        let mut state = self.state.lock();
        let is_hanging = state.since.is_some_and(|since| since.elapsed() >= limit);
        if is_hanging && !std::mem::replace(&mut state.is_reported, true) {
            tracing::warn!(
                group = self.group.0,
                "the log has not been synced for {limit:?}, so this node does not count towards the quorum; check its disk"
            );
        }
        is_hanging
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_disk_hangs_only_while_writes_wait_and_none_completes() {
        const LIMIT: Duration = Duration::from_millis(400);
        let syncs = PendingSyncs::new(GroupId(1));
        let first = syncs.track(Box::new(drop));
        advance(LIMIT / 2).await;
        assert!(!syncs.is_hanging(LIMIT), "it is slow");
        let second = syncs.track(Box::new(drop));
        advance(LIMIT / 2).await;
        assert!(syncs.is_hanging(LIMIT));
        first(Ok(()));
        assert!(!syncs.is_hanging(LIMIT), "it makes progress");
        advance(LIMIT).await;
        assert!(syncs.is_hanging(LIMIT));
        second(Ok(()));
        advance(LIMIT).await;
        assert!(!syncs.is_hanging(LIMIT), "it is idle");
    }
}
