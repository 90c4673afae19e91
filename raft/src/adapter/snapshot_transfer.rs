//! Transfers snapshots between nodes, on a connection of their own.
//!
//! At most two transfers run in each direction, and outgoing ones share a rate limit. A
//! transfer may take any time as long as it makes progress. If the receiver refuses a snapshot,
//! the sender backs off. The log after a snapshot is kept while the snapshot is sent.
//!
//! The receiver keeps the parts that are complete. After an interruption, the sender asks which
//! ones it has, and sends the others. If another node has become the leader in the meantime, it
//! compares them with its own rows, and sends those that have changed.
//!
//! The thread of the group then installs the snapshot: `state/group/applier/install_snapshot.rs`.

mod frames;
mod offers;
mod rate;
mod receive;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use openraft::error::{NetworkError, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{Binary, MetadataValue};
use tonic::{Code, Status};

use holdfast_proto::peer as wire;
use holdfast_proto::peer::snapshot_frame::Part;

use self::offers::{Offers, Transfer};
use self::rate::RateLimit;
use self::receive::Inboxes;
use crate::adapter::codec;
use crate::adapter::types::{CoreSnapshot, CoreSnapshotMeta, CoreVote, Types, our_log_id};
use crate::peer::connections::Peer;
use crate::peer::identity::addressed;
use crate::state::{Blocks, PartReader, Progress, SnapshotData, SnapshotId};
use crate::types::{GroupId, NodeId};

#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use self::frames::{block_from_wire, trailer_from_wire};
pub use self::offers::StateCopy;

/// More at once would only slow each other down.
const TRANSFERS_MAX: usize = 2;
/// Limits all outgoing transfers together, unless a setting changes it.
const BYTES_PER_SECOND: u64 = 64_000_000;
/// The size of the rows in a part. An interruption costs one part at most.
const PART_BYTES: usize = 64 << 20;
/// A transfer fails if it makes no progress for this long, on either side.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the receiver may take to check the parts that it has kept over a restart.
const CHECK_PARTS_TIMEOUT: Duration = Duration::from_mins(10);
/// How many blocks are read ahead. Nearly all have half a MiB.
const BLOCKS_AHEAD: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Sending {
        progress: Progress,
        /// The number of complete parts that were sent.
        parts: u32,
    },
    /// Everything is sent, and the receiver installs it.
    Installing,
}

const BEGINNING: Phase = Phase::Sending {
    progress: Progress {
        bytes: 0,
        total_bytes: 0,
    },
    parts: 0,
};

pub(crate) struct Transfers {
    sending: Semaphore,
    receiving: Semaphore,
    rate: RateLimit,
    /// The size of a part. Only tests change it.
    part_bytes: AtomicUsize,
    offers: Arc<Offers>,
    inboxes: Inboxes,
}

impl Transfers {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            sending: Semaphore::new(TRANSFERS_MAX),
            receiving: Semaphore::new(TRANSFERS_MAX),
            rate: RateLimit::new(BYTES_PER_SECOND),
            part_bytes: AtomicUsize::new(PART_BYTES),
            offers: Arc::default(),
            inboxes: Inboxes::default(),
        })
    }

    /// The last entry of `group` that may be purged, because the receiver of a snapshot needs the entries after it.
    pub(crate) fn purge_max(&self, group: GroupId) -> Option<u64> {
        self.offers.oldest_entry(group)
    }

    /// The last entry of the newest snapshot that `node` has got from this node. It is known before the snapshot leaves
    /// `purge_max`, whereas openraft learns it only afterwards.
    pub(crate) fn last_installed(&self, group: GroupId, node: NodeId) -> Option<u64> {
        self.offers.last_installed(group, node)
    }

    /// The snapshot with which an interrupted transfer of this group can continue.
    pub(crate) fn interrupted(&self, group: GroupId) -> Option<CoreSnapshot> {
        self.offers.newest(group)
    }

    /// The nodes that copy the state of this group from this node.
    pub(crate) fn copies(&self, group: GroupId) -> Vec<StateCopy> {
        self.offers.copies(group)
    }

    /// Limits all outgoing transfers together, including those that have begun.
    pub(crate) fn limit(&self, bytes_per_second: u64) {
        self.rate.set(bytes_per_second);
    }

    /// Ends the use of the database by kept snapshots.
    pub(crate) fn close(&self) {
        self.offers.clear();
    }

    #[cfg(feature = "testing")]
    pub(crate) fn set_part_bytes(&self, part_bytes: usize) {
        self.part_bytes.store(part_bytes, Ordering::Relaxed);
    }

    /// Sends a snapshot and waits until it is installed. `install_timeout` limits the time after the last block.
    pub(crate) async fn send(
        self: &Arc<Self>,
        group: GroupId,
        peer: &Peer,
        address: MetadataValue<Binary>,
        vote: CoreVote,
        snapshot: CoreSnapshot,
        install_timeout: Duration,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let (meta, SnapshotData::Local(blocks)) = (snapshot.meta, snapshot.snapshot) else {
            return Err(unreachable("a received snapshot cannot be sent"));
        };
        let node = peer.node.id;
        let transfer = self.offers.begin(group, node, &meta, &blocks);
        let permit = self
            .sending
            .acquire()
            .await
            .map_err(|_| unreachable("shutting down"))?;
        let running_digest = blocks.trailer().running_digest;
        let source = self.open_source(peer, &address, &meta, blocks, &transfer);
        let source = source.await?;
        let Some(source) = source else {
            // What the receiver has applied is committed, so it matches the log of every leader.
            transfer.complete();
            return Ok(SnapshotResponse::new(vote));
        };
        let header = wire::SnapshotHeader {
            vote: Some(codec::vote_to_wire(&vote)),
            meta: Some(codec::meta_to_wire(&meta)),
            format: frames::IN_PARTS,
            level: 0,
            running_digest: frames::digest_to_wire(running_digest),
        };
        let (tx, rx) = mpsc::channel(BLOCKS_AHEAD);
        let (report, phase) = watch::channel(BEGINNING);
        let sent_bytes = metrics::counter!("holdfast_raft_snapshot_sent_bytes_total", "group" => group.0.to_string());
        let reading = Arc::clone(self).read_frames(header, source, tx, report, sent_bytes);
        let reading = tokio::spawn(reading);
        let mut grpc = peer.bulk();
        let call = grpc.snapshot(addressed(ReceiverStream::new(rx), address));
        let record = |progress, keeps| transfer.record(progress, keeps);
        let reply = tokio::select! {
            reply = call => reply.map_err(|status| status_error(&status)),
            // This is not a `Timeout`, because openraft would then start again at once.
            timeout = stalled(phase, install_timeout, record) => {
                Err(unreachable(&format!("the snapshot made no progress for {timeout:?}")))
            }
        };
        reading.abort();
        drop(permit);
        let vote = codec::vote_from_wire(reply?.into_inner().vote);
        let vote = vote.map_err(|cause| unreachable(&cause.to_string()))?;
        transfer.complete();
        Ok(SnapshotResponse::new(vote))
    }

    /// Asks the receiver which parts it has kept. Returns `None` if it has installed the snapshot, and only its reply
    /// was lost.
    async fn open_source(
        &self,
        peer: &Peer,
        address: &MetadataValue<Binary>,
        meta: &CoreSnapshotMeta,
        blocks: Box<Blocks>,
        transfer: &Transfer,
    ) -> Result<Option<Box<PartReader>>, StreamingError<Types>> {
        let Some(last) = &meta.last_log_id else {
            return Err(unreachable("a snapshot without entries cannot be sent"));
        };
        let offer = frames::offer_to_wire(SnapshotId {
            last: our_log_id(last),
            running_digest: blocks.trailer().running_digest,
        });
        let mut grpc = peer.bulk();
        let asking = grpc.list_kept_parts(addressed(offer, address.clone()));
        let kept = match tokio::time::timeout(CHECK_PARTS_TIMEOUT, asking).await {
            Ok(Ok(reply)) => reply.into_inner(),
            Ok(Err(status)) => return Err(status_error(&status)),
            Err(_) => {
                let why = "the receiver did not finish to check the parts that it has kept";
                return Err(unreachable(why));
            }
        };
        if kept.is_installed {
            return Ok(None);
        }
        let kept = kept.parts.iter().map(frames::kept_from_wire);
        let kept = kept.collect::<Result<Vec<_>, Status>>();
        let kept = kept.map_err(|status| status_error(&status))?;
        let part_bytes = self.part_bytes.load(Ordering::Relaxed);
        let reader = PartReader::new(*blocks, part_bytes, transfer.parts.clone(), kept);
        Ok(Some(Box::new(reader)))
    }

    /// Reads the frames and queues them for the connection, at the shared rate.
    async fn read_frames(
        self: Arc<Self>,
        header: wire::SnapshotHeader,
        mut source: Box<PartReader>,
        out: mpsc::Sender<wire::SnapshotFrame>,
        phase: watch::Sender<Phase>,
        sent_bytes: metrics::Counter,
    ) {
        let frame = |part| wire::SnapshotFrame { part: Some(part) };
        if out.send(frame(Part::Header(header))).await.is_err() {
            return;
        }
        let mut parts = 0;
        loop {
            let began = tokio::time::Instant::now();
            let read = crate::platform::blocking(move || {
                let part = frames::next_part(&mut source);
                let progress = source.progress();
                (source, part, progress)
            });
            let Ok((back, part, progress)) = read.await else {
                return;
            };
            source = back;
            let part = match part {
                Ok(Some(part)) => part,
                Ok(None) => {
                    phase.send_replace(Phase::Sending { progress, parts });
                    // Comparing is much faster than sending, and must not slow down runs either.
                    tokio::time::sleep(began.elapsed()).await;
                    continue;
                }
                // Without a trailer the receiver rejects the snapshot.
                Err(fault) => {
                    tracing::error!(%fault, "a snapshot cannot be read");
                    return;
                }
            };
            if let Part::Block(block) = &part {
                self.rate.wait(block.rows.len()).await;
                sent_bytes.increment(block.rows.len() as u64);
            }
            parts += u32::from(ends_new_part(&part));
            let is_last = matches!(part, Part::Trailer(_));
            if out.send(frame(part)).await.is_err() {
                return; // the connection is closed
            }
            if is_last {
                phase.send_replace(Phase::Installing);
                return;
            }
            phase.send_replace(Phase::Sending { progress, parts });
        }
    }
}

/// Whether the receiver keeps rows from now on that it did not have before.
fn ends_new_part(part: &Part) -> bool {
    matches!(part, Part::PartEnd(end) if end.table.is_none())
}

/// Returns after a time without progress, with that time. Until then it calls `on_progress` with the progress, and
/// whether the receiver has got something that it keeps.
async fn stalled(
    mut phase: watch::Receiver<Phase>,
    install_timeout: Duration,
    mut on_progress: impl FnMut(Progress, bool),
) -> Duration {
    let mut parts_before = 0;
    loop {
        let current = *phase.borrow_and_update();
        let timeout = match current {
            Phase::Sending { progress, parts } => {
                on_progress(progress, parts > parts_before);
                parts_before = parts;
                PROGRESS_TIMEOUT
            }
            Phase::Installing => install_timeout,
        };
        match tokio::time::timeout(timeout, phase.changed()).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => {
                // Everything is sent.
                tokio::time::sleep(timeout).await;
                return timeout;
            }
            Err(_) => return timeout,
        }
    }
}

fn unreachable(why: &str) -> StreamingError<Types> {
    StreamingError::Unreachable(Unreachable::from_string(why))
}

/// After a broken connection openraft tries again at once. After a refusal by the receiver it backs off.
fn status_error(status: &Status) -> StreamingError<Types> {
    match status.code() {
        Code::Unknown | Code::Cancelled => {
            StreamingError::Network(NetworkError::from_string(status))
        }
        _ => unreachable(&status.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::timeout;

    use super::*;

    const INSTALL_TIMEOUT: Duration = Duration::from_secs(100);

    #[tokio::test(start_paused = true)]
    async fn a_transfer_fails_without_progress_and_never_for_its_total_time() {
        let (report, phase) = watch::channel(BEGINNING);
        let mut stalled = pin!(stalled(phase, INSTALL_TIMEOUT, |_, _| {}));
        for _ in 0..1_000 {
            let running = timeout(PROGRESS_TIMEOUT / 2, stalled.as_mut()).await;
            assert!(running.is_err());
            report.send_replace(BEGINNING);
        }
        assert_eq!(stalled.await, PROGRESS_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn an_install_may_take_longer_than_the_next_block() {
        let (report, phase) = watch::channel(BEGINNING);
        report.send_replace(Phase::Installing);
        drop(report);
        let stalled = stalled(phase, INSTALL_TIMEOUT, |_, _| {});
        assert_eq!(stalled.await, INSTALL_TIMEOUT);
    }

    #[test]
    fn a_part_that_the_receiver_had_before_is_no_progress() {
        for (table, is_new) in [(None, true), (Some(0), false)] {
            let end = wire::SnapshotPart {
                table,
                ..wire::SnapshotPart::default()
            };
            assert_eq!(ends_new_part(&Part::PartEnd(end)), is_new);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_complete_part_extends_the_time_in_which_the_transfer_can_go_on() {
        let (report, phase) = watch::channel(BEGINNING);
        let mut kept = Vec::new();
        {
            let mut stalled = pin!(stalled(phase, INSTALL_TIMEOUT, |_, keeps| kept.push(keeps)));
            for parts in [0, 1, 1, 3] {
                let progress = Progress::default();
                report.send_replace(Phase::Sending { progress, parts });
                drop(timeout(Duration::from_secs(1), stalled.as_mut()).await);
            }
        }
        assert_eq!(kept, [false, true, false, true]);
    }
}
