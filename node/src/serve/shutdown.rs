//! Shuts a node down: hands leadership over, and ends the calls and tasks that are under way.
//!
//! SIGTERM and SIGINT start a shutdown (`Node::stop`). It moves leadership to other nodes, which redirects the workers.
//! Then it ends the calls that are under way, and closes consensus. It takes at most ten seconds, so that a supervisor
//! need not kill the process.

use std::time::Duration;

use futures::future::join_all;
use tokio::task::JoinSet;

use super::{Node, spread_leaders};

/// The longest time for a whole shutdown. The next two times are parts of it.
const SHUTDOWN_MAX: Duration = Duration::from_secs(10);
/// How long other nodes may take to become leader, before calls are ended without that.
const HAND_OVER_MAX: Duration = Duration::from_secs(1);
/// How long the calls that are under way may take, after leadership has moved.
const DRAIN_MAX: Duration = Duration::from_secs(2);
/// How long the threads may take to end after the shutdown.
pub(super) const THREADS_END_MAX: Duration = Duration::from_secs(2);

impl Node {
    /// Shuts the node down in order, within ten seconds.
    pub async fn stop(mut self) {
        if tokio::time::timeout(SHUTDOWN_MAX, self.shut_down())
            .await
            .is_err()
        {
            tracing::warn!(
                node = self.id,
                "the shutdown took too long and was aborted; no data is lost"
            );
        }
        let runtimes = [self.consensus.take(), self.leaders.take()];
        let ended = runtimes.into_iter().flatten().map(|runtime| {
            tokio::task::spawn_blocking(|| runtime.shutdown_timeout(THREADS_END_MAX))
        });
        join_all(ended).await;
    }

    /// Moves leadership away, ends the calls that are under way, closes consensus with its databases, redirects the
    /// workers that are left, and stops all other tasks.
    async fn shut_down(&self) {
        let mut calls = std::mem::take(&mut *self.calls.lock());
        // Leadership moves first, and work continues meanwhile. Callers that wait for runs get their results from this
        // node while it follows the new leader. If consensus closed first, all of them would call again when the other
        // nodes are busiest.
        if self.hand_over_leadership().await {
            self.api.closing.send_replace(true);
            drain(&mut calls).await;
        }
        self.groups.shutdown().await; // Callers that still wait are sent to another node.
        self.api.closing.send_replace(true);
        self.stop.send_replace(true);
        for partition in self.partitions.all() {
            partition.redirect_workers();
        }
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        if !drain(&mut tasks).await || !drain(&mut calls).await {
            tasks.shutdown().await;
            calls.shutdown().await; // Some workers have kept their streams open.
        }
    }

    /// Moves the leadership of all partitions to other nodes. Returns whether this node leads nothing any more.
    async fn hand_over_leadership(&self) -> bool {
        let partitions = self.partitions.all();
        let transfers = partitions.iter().map(|partition| async move {
            let replica = &partition.replica;
            // Without a quorum no other node can become leader.
            if replica.status().is_leader && !replica.is_cut_off() {
                let to = spread_leaders::successor_in_site(&self.api, partition).await;
                let result = self.groups.transfer(replica.group(), to).await;
                drop(result); // After an error, consensus tries again when it shuts down.
            }
            !replica.status().is_leader
        });
        let moved = tokio::time::timeout(HAND_OVER_MAX, join_all(transfers)).await;
        moved.is_ok_and(|moved| moved.into_iter().all(|has_moved| has_moved))
    }

    /// Ends the node immediately, as if its process had died. This is for tests.
    pub fn kill(mut self) {
        self.calls.lock().abort_all();
        self.tasks.lock().abort_all();
        if let Some(consensus) = self.consensus.take() {
            consensus.shutdown_background();
        }
    }
}

impl Drop for Node {
    /// An async task must not drop a runtime, because that blocks.
    fn drop(&mut self) {
        for runtime in [
            self.consensus.take(),
            self.leaders.take(),
            self.admin.take(),
        ]
        .into_iter()
        .flatten()
        {
            runtime.shutdown_background();
        }
    }
}

/// Waits until all tasks have ended, at most for [`DRAIN_MAX`]. Returns whether they have.
async fn drain(tasks: &mut JoinSet<()>) -> bool {
    let ended = async { while tasks.join_next().await.is_some() {} };
    tokio::time::timeout(DRAIN_MAX, ended).await.is_ok()
}
