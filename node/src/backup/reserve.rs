//! Keeps the newest log on every node of a cluster with backups, so that any of them can continue the archive.
//!
//! Only the node that archives knows how far it is. A node starts with its whole log reserved.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use holdfast_raft::{Freshness, Groups};

use crate::{
    machine::{Engine, SnapshotRows},
    settings::backups,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The log of this many checks is kept. That covers the lag of the archive, and the time until another node takes over.
const CHECKS_KEPT: usize = 60;

/// Never returns.
pub(super) async fn follow(groups: &Groups<Engine>) {
    let mut positions = VecDeque::from(vec![BTreeMap::new(); CHECKS_KEPT]);
    loop {
        let replicas = groups.replicas().borrow().clone();
        if let Some(first) = replicas.first() {
            let read = first.read(Freshness::Stale, |rows| {
                backups::schedule(&SnapshotRows(rows))
            });
            let may_have_backups = !matches!(read.await, Ok((Ok(None), _)));
            let applied = replicas.iter().map(|replica| {
                let applied = *replica.applied().borrow();
                (replica.group(), applied)
            });
            positions.push_back(applied.collect());
            groups.reserve_log_after(positions.pop_front().filter(|_| may_have_backups));
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
