//! Receives snapshots, and only the missing parts after an interruption.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_stream::StreamExt;
use tonic::{Status, Streaming};

use holdfast_proto::peer as wire;
use holdfast_proto::peer::snapshot_frame::Part;

use super::frames::{
    self, IN_PARTS, block_from_wire, kept_to_wire, part_end_from_wire, trailer_from_wire,
};
use super::{PROGRESS_TIMEOUT, Transfers};
use crate::adapter::codec;
use crate::adapter::state_machine::{AnyState, core_meta, our_meta};
use crate::adapter::types::{CoreSnapshot, CoreVote};
use crate::error::StorageFault;
use crate::state::{PartStaging, SnapshotData, SnapshotId, SnapshotMeta, Staged};
use crate::types::GroupId;

/// The parts of the snapshots that a group receives.
#[derive(Clone, Default)]
pub(super) struct Inbox {
    /// Held by the transfer that runs.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// Remains when a transfer is interrupted. It can still be locked then, for example for minutes while kept parts are
    /// checked. So only threads that may wait for the disk wait for it.
    staging: Arc<Mutex<Option<PartStaging>>>,
}

impl Inbox {
    /// Does something with the parts on a thread that may wait for the disk.
    async fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Option<PartStaging>) -> Result<T, StorageFault> + Send + 'static,
    ) -> Result<T, Status> {
        let staging = Arc::clone(&self.staging);
        let changing = crate::platform::blocking(move || change(&mut staging.lock()));
        let changed = changing.await.map_err(|panic| invalid(&panic))?;
        changed.map_err(|fault| cannot_store(&fault))
    }
}

/// The inbox of each group.
pub(super) type Inboxes = Mutex<BTreeMap<GroupId, Inbox>>;

impl Transfers {
    fn inbox(&self, group: GroupId) -> Inbox {
        self.inboxes.lock().entry(group).or_default().clone()
    }

    /// Returns the parts that this node has kept, of this snapshot or of earlier ones.
    pub(crate) async fn kept_parts(
        &self,
        group: GroupId,
        state: &Arc<dyn AnyState>,
        offer: wire::SnapshotOffer,
    ) -> Result<wire::KeptParts, Status> {
        let (id, state) = (frames::offer_from_wire(offer)?, Arc::clone(state));
        let inbox = self.inbox(group);
        let _turn = inbox.turn.lock().await;
        let (applied, _) = state.applied();
        if applied.is_some_and(|applied| applied.index >= id.last.index) {
            return Ok(wire::KeptParts {
                parts: Vec::new(),
                is_installed: true,
            });
        }
        let kept = inbox
            .change(move |staging| Ok(open_parts(staging, id, state.as_ref())?.kept()))
            .await?;
        Ok(wire::KeptParts {
            parts: kept.iter().map(kept_to_wire).collect(),
            is_installed: false,
        })
    }

    /// Deletes kept parts that the group does not need any more, because it has applied entry `applied`.
    pub(crate) async fn discard_outdated_parts(&self, group: GroupId, applied: u64) {
        let inbox = self.inbox(group);
        let Ok(_turn) = inbox.turn.try_lock() else {
            return;
        };
        let is_outdated = |staging: &mut PartStaging| staging.id().last.index <= applied;
        let staging = &inbox.staging;
        let outdated = staging
            .try_lock()
            .and_then(|mut staging| staging.take_if(is_outdated));
        if let Some(outdated) = outdated {
            drop(crate::platform::blocking(move || outdated.discard()).await);
        }
    }

    /// Receives a snapshot, which can then be installed.
    pub(crate) async fn receive(
        &self,
        group: GroupId,
        state: &Arc<dyn AnyState>,
        mut frames: Streaming<wire::SnapshotFrame>,
    ) -> Result<(CoreVote, CoreSnapshot), Status> {
        let _permit = self.receiving.try_acquire().map_err(|_| {
            Status::resource_exhausted("this node is already receiving two snapshots")
        })?;
        let Some(Part::Header(header)) = next_part(&mut frames).await? else {
            return Err(Status::invalid_argument("a snapshot without a header"));
        };
        let vote = codec::vote_from_wire(header.vote).map_err(|cause| invalid(&cause))?;
        let meta = codec::meta_from_wire(header.meta).map_err(|cause| invalid(&cause))?;
        let meta: SnapshotMeta = our_meta(&meta);
        if header.format != IN_PARTS {
            return Err(Status::failed_precondition(format!(
                "the snapshot has format {}, this build supports only {IN_PARTS}",
                header.format
            )));
        }
        let id = SnapshotId {
            last: meta.last.ok_or_else(frames::no_last_entry)?,
            running_digest: frames::digest_from_wire(&header.running_digest)?,
        };
        let staged = self.receive_parts(group, state, id, frames).await?;
        let meta = core_meta(meta).map_err(|cause| invalid(&cause))?;
        let snapshot = SnapshotData::Staged(staged);
        Ok((vote, openraft::Snapshot { meta, snapshot }))
    }

    async fn receive_parts(
        &self,
        group: GroupId,
        state: &Arc<dyn AnyState>,
        id: SnapshotId,
        mut frames: Streaming<wire::SnapshotFrame>,
    ) -> Result<Staged, Status> {
        let (inbox, state) = (self.inbox(group), Arc::clone(state));
        let _turn = inbox.turn.lock().await;
        let begin = move |staging: &mut Option<PartStaging>| {
            open_parts(staging, id, state.as_ref())?;
            Ok(())
        };
        inbox.change(begin).await?;
        loop {
            match next_part(&mut frames).await? {
                Some(Part::Block(block)) => {
                    let write = move |staging: &mut Option<PartStaging>| {
                        opened(staging)?.write(&block_from_wire(block))
                    };
                    inbox.change(write).await?;
                }
                Some(Part::PartEnd(part)) => {
                    let part = part_end_from_wire(&part)?;
                    let end =
                        move |staging: &mut Option<PartStaging>| opened(staging)?.end_part(&part);
                    inbox.change(end).await?;
                }
                Some(Part::Trailer(trailer)) => {
                    let trailer = trailer_from_wire(&trailer)?;
                    let finish = move |staging: &mut Option<PartStaging>| match staging.take() {
                        Some(staging) => staging.finish(&trailer),
                        None => Err(no_parts()),
                    };
                    return inbox.change(finish).await;
                }
                Some(Part::Header(_)) => return Err(Status::invalid_argument("a second header")),
                None => return Err(Status::aborted("the snapshot ended without its trailer")),
            }
        }
    }
}

/// Begins a transfer of this snapshot, with the parts that earlier transfers have left.
fn open_parts<'s>(
    staging: &'s mut Option<PartStaging>,
    id: SnapshotId,
    state: &dyn AnyState,
) -> Result<&'s mut PartStaging, StorageFault> {
    match staging {
        Some(staging) => staging.begin(id)?,
        None => *staging = Some(state.stage_parts(id)?),
    }
    opened(staging)
}

fn opened(staging: &mut Option<PartStaging>) -> Result<&mut PartStaging, StorageFault> {
    staging.as_mut().ok_or_else(no_parts)
}

fn no_parts() -> StorageFault {
    StorageFault::io("receiving a snapshot", "its parts are closed")
}

async fn next_part(frames: &mut Streaming<wire::SnapshotFrame>) -> Result<Option<Part>, Status> {
    match tokio::time::timeout(PROGRESS_TIMEOUT, frames.next()).await {
        Err(_) => Err(Status::deadline_exceeded("the snapshot made no progress")),
        Ok(None) => Ok(None),
        Ok(Some(frame)) => match frame?.part {
            Some(part) => Ok(Some(part)),
            None => Err(Status::invalid_argument("an empty frame")),
        },
    }
}

fn invalid(cause: &dyn std::fmt::Display) -> Status {
    Status::invalid_argument(cause.to_string())
}

fn cannot_store(fault: &StorageFault) -> Status {
    Status::failed_precondition(format!("the snapshot cannot be stored: {fault}"))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use futures::FutureExt;

    use super::*;

    #[test]
    fn nothing_waits_for_a_check_of_parts_that_an_interrupted_transfer_has_begun() {
        let (transfers, group) = (Transfers::new(), GroupId(1));
        let staging = transfers.inbox(group).staging;
        let checking = staging.lock();
        let (done, discarded) = mpsc::channel();
        let discarding = std::thread::spawn(move || {
            let discarding = transfers.discard_outdated_parts(group, 7);
            done.send(discarding.now_or_never()).unwrap();
        });
        let discarded = discarded.recv_timeout(Duration::from_secs(10));
        drop(checking);
        discarding.join().unwrap();
        assert_eq!(discarded, Ok(Some(())));
    }
}
