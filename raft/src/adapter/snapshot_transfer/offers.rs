//! Keeps the snapshots that are being sent, and for a while those whose transfer was interrupted.
//!
//! A transfer can go on where it was only with the same snapshot. openraft asks for a snapshot before each attempt, and
//! gets the kept one. The log after a kept snapshot must not be purged, because the receiver needs it next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::adapter::types::{CoreSnapshot, CoreSnapshotMeta};
use crate::state::{Blocks, Progress, ReadParts, SnapshotData};
use crate::types::{GroupId, NodeId};

/// How long after its last progress an interrupted transfer can continue. Long enough for a restart of the receiver,
/// and short enough that the log does not grow much for a receiver that does not come back.
const KEEP_INTERRUPTED: Duration = Duration::from_mins(5);

/// A node that copies the state of a group from this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateCopy {
    pub node: NodeId,
    pub progress: Progress,
}

#[derive(Default)]
pub(super) struct Offers {
    /// The snapshots by group and last entry.
    kept: Mutex<BTreeMap<(GroupId, u64), Offer>>,
    /// The last entry of the newest snapshot that each receiver has installed.
    installed: Mutex<BTreeMap<(GroupId, NodeId), u64>>,
}

struct Offer {
    meta: CoreSnapshotMeta,
    blocks: Blocks,
    parts: ReadParts,
    receivers: BTreeMap<NodeId, Receiver>,
}

#[derive(Default)]
struct Receiver {
    /// The transfers that run: one, and for a moment also the one before it.
    transfers: u32,
    progress: Progress,
    /// When it last got something that it keeps.
    kept_at: Option<Instant>,
}

impl Receiver {
    fn can_continue(&self) -> bool {
        let is_recent = |kept_at: Instant| kept_at.elapsed() < KEEP_INTERRUPTED;
        self.transfers > 0 || self.kept_at.is_some_and(is_recent)
    }
}

impl Offers {
    /// Registers a transfer. The snapshot is kept until the result is dropped, and longer if the transfer was
    /// interrupted.
    pub(super) fn begin(
        self: &Arc<Self>,
        group: GroupId,
        node: NodeId,
        meta: &CoreSnapshotMeta,
        blocks: &Blocks,
    ) -> Transfer {
        let last = meta.last_log_id.as_ref().map_or(0, |id| id.index);
        let key = (group, last);
        let mut offers = self.kept.lock();
        let offer = offers.entry(key).or_insert_with(|| Offer {
            meta: meta.clone(),
            blocks: blocks.restart(),
            parts: ReadParts::default(),
            receivers: BTreeMap::new(),
        });
        offer.receivers.entry(node).or_default().transfers += 1;
        Transfer {
            parts: offer.parts.clone(),
            offers: Arc::clone(self),
            key,
            node,
            is_complete: false,
        }
    }

    /// The newest snapshot of a group with which a transfer can continue.
    pub(super) fn newest(&self, group: GroupId) -> Option<CoreSnapshot> {
        let offers = self.without_outdated();
        let (_, offer) = offers.range((group, 0)..=(group, u64::MAX)).next_back()?;
        Some(openraft::Snapshot {
            meta: offer.meta.clone(),
            snapshot: SnapshotData::Local(Box::new(offer.blocks.restart())),
        })
    }

    /// The last entry of the oldest snapshot of a group.
    pub(super) fn oldest_entry(&self, group: GroupId) -> Option<u64> {
        let offers = self.without_outdated();
        let mut entries = offers.range((group, 0)..=(group, u64::MAX));
        entries.next().map(|((_, last), _)| *last)
    }

    pub(super) fn last_installed(&self, group: GroupId, node: NodeId) -> Option<u64> {
        self.installed.lock().get(&(group, node)).copied()
    }

    /// The nodes that copy the state of a group, including those whose transfer is interrupted.
    pub(super) fn copies(&self, group: GroupId) -> Vec<StateCopy> {
        let offers = self.without_outdated();
        let of_group = offers.range((group, 0)..=(group, u64::MAX));
        let receivers = of_group.flat_map(|(_, offer)| &offer.receivers);
        let copy = |(node, receiver): (&NodeId, &Receiver)| StateCopy {
            node: *node,
            progress: receiver.progress,
        };
        receivers.map(copy).collect()
    }

    pub(super) fn clear(&self) {
        self.kept.lock().clear();
    }

    fn without_outdated(&self) -> parking_lot::MutexGuard<'_, BTreeMap<(GroupId, u64), Offer>> {
        let mut offers = self.kept.lock();
        offers.retain(|_, offer| {
            offer
                .receivers
                .retain(|_, receiver| receiver.can_continue());
            !offer.receivers.is_empty()
        });
        offers
    }
}

/// One attempt to send a snapshot to a node.
pub(super) struct Transfer {
    /// What this attempt and the others have read of the snapshot.
    pub(super) parts: ReadParts,
    offers: Arc<Offers>,
    key: (GroupId, u64),
    node: NodeId,
    is_complete: bool,
}

impl Transfer {
    /// The receiver has got something. If `keeps`, it need not get that again.
    pub(super) fn record(&self, progress: Progress, keeps: bool) {
        self.change_receiver(|receiver| {
            receiver.progress = progress;
            if keeps {
                receiver.kept_at = Some(Instant::now());
            }
        });
    }

    /// The receiver has the whole snapshot, so no other attempt has to continue this one.
    pub(super) fn complete(mut self) {
        let (group, last) = self.key;
        let receiver = (group, self.node);
        self.offers.installed.lock().insert(receiver, last);
        self.is_complete = true;
    }

    fn change_receiver(&self, change: impl FnOnce(&mut Receiver)) {
        let mut offers = self.offers.kept.lock();
        let offer = offers.get_mut(&self.key);
        if let Some(receiver) = offer.and_then(|offer| offer.receivers.get_mut(&self.node)) {
            change(receiver);
        }
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        let is_complete = self.is_complete;
        self.change_receiver(|receiver| {
            receiver.transfers -= 1;
            if is_complete {
                receiver.kept_at = None;
            }
        });
        drop(self.offers.without_outdated());
    }
}
