//! The log of a node, all groups together, behind one interface: on disk or in memory.
//!
//! An operation changes what readers see as soon as it is submitted. Operations reach the disk in the order in which
//! they were submitted, and complete once they and all earlier ones are durable.

#[cfg(not(holdfast_sim))]
pub(crate) mod ages;
#[cfg(feature = "testing")]
pub mod memory;
pub(crate) mod owner;
pub(crate) mod records;
pub mod rocks;
#[cfg(not(holdfast_sim))]
pub mod segment;
mod sizes;
mod tail;
pub mod watermark;
mod writer;

use std::io;
use std::ops::Range;

use futures::future::BoxFuture;
use uuid::Uuid;

use crate::error::StorageFault;
use crate::types::{GroupId, LogId, NodeId, StoredEntry, Vote};

/// The number of an operation in the order of submission, over all groups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub u64);

/// Called once, when the operation and all earlier ones are durable or have failed. It
/// may run on the thread that writes the log and must not block.
pub type Completion = Box<dyn FnOnce(io::Result<()>) + Send>;

#[derive(Debug)]
pub enum LogOp {
    /// Adds entries that follow the last one.
    Append(Vec<StoredEntry>),
    /// Deletes all entries after this one, or all entries for `None`.
    Truncate(Option<LogId>),
    /// Deletes all entries up to this one, and this one too.
    Purge(LogId),
    Vote(Vote),
    /// Changes nothing, and completes when all earlier operations are durable.
    Barrier,
}

/// The state of a group's log, with everything that was submitted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogState {
    pub purged: Option<LogId>,
    /// The index of the first entry: the one after `purged`, or 0. An empty log may begin with a later entry.
    pub first: u64,
    /// The last entry, or `purged` if there is none.
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
    /// An entry that is known to be committed. There may be later ones.
    pub committed: Option<LogId>,
}

pub trait LogBackend: Send + Sync + 'static {
    fn state(&self, group: GroupId) -> LogState;

    /// Submits an operation, after waiting for room in the queue. Readers see it on
    /// return. `done` is called when it is durable.
    fn submit(&self, group: GroupId, op: LogOp, done: Completion) -> BoxFuture<'_, Ticket>;

    /// Remembers the committed entry. It is stored with a later batch, and never before the entry itself.
    fn hint_committed(&self, group: GroupId, committed: LogId);

    /// Reads entries of `range` in order, from the first one that exists. Returns about `bytes_max` bytes at most, and
    /// at least one entry if there is any. Blocking, unless [`LogBackend::is_cached`] says that the range is in memory.
    fn read(
        &self,
        group: GroupId,
        range: Range<u64>,
        bytes_max: usize,
    ) -> io::Result<Vec<StoredEntry>>;

    fn is_cached(&self, group: GroupId, range: &Range<u64>) -> bool;

    /// Waits until the entry that is at `index` now is durable. If it replaced another
    /// entry, the durable old one does not count.
    fn wait_durable(&self, group: GroupId, index: u64) -> BoxFuture<'_, io::Result<()>>;

    fn ident(&self) -> Ident;

    /// The cluster that this node belongs to, as `groups` encoded it.
    fn reservation(&self) -> Option<Vec<u8>>;

    /// Stores or deletes the reservation, durable on return. Blocking. After an error the process should end.
    fn set_reservation(&self, reservation: Option<Vec<u8>>) -> Result<(), StorageFault>;

    /// How many bytes were appended to the group since the process started.
    fn appended_bytes(&self, group: GroupId) -> u64;

    /// Writes and syncs the queue, and ends the thread that writes the log. Blocking.
    /// Nothing may be submitted afterwards.
    fn close(&self);
}

/// Waits until all operations that were submitted before are durable.
pub(crate) async fn wait_for_sync(log: &dyn LogBackend, group: GroupId) -> io::Result<()> {
    let (sender, synced) = tokio::sync::oneshot::channel();
    let done = Box::new(move |result| drop(sender.send(result)));
    log.submit(group, LogOp::Barrier, done).await;
    let synced = synced.await;
    synced.map_err(|_| io::Error::other("the log ended before its barrier"))?
}

/// Whether an operation completes only after a sync.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Durability {
    #[default]
    Synced,
    /// Completed operations survive the end of the process, but not a loss of power. For data that is thrown away.
    Unsynced,
}

/// The node that a data folder belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ident {
    pub node: NodeId,
    /// Created with the folder, so that a wiped disk shows.
    pub incarnation: Uuid,
}
