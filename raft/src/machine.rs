//! The interface of a replicated state machine: how to encode commands, and how to apply them.
//!
//! `apply` sees nothing but rows, an index and bytes, and must give the same result on every replica.

use bytes::Bytes;

use crate::environment::EntryStamp;
use crate::state::{Overlay, RowSnapshot};

/// An entry that this replica cannot apply. The replica stops and the others continue. A
/// refused command is a reply, not a fault.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Fault(pub String);

/// The result of applying one entry.
#[derive(Debug, Clone)]
pub struct Applied<R, E> {
    /// One reply per command, in the order of the commands.
    pub replies: Vec<R>,
    /// What the leader can do next.
    pub effects: Vec<E>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Encoded {
    /// A command that shares an entry with others.
    Item(Bytes),
    /// A command that needs an entry of its own.
    Entry(Bytes),
}

impl Encoded {
    pub(crate) fn len(&self) -> usize {
        let (Self::Item(bytes) | Self::Entry(bytes)) = self;
        bytes.len()
    }
}

/// Changes of the index rows of a replica.
#[derive(Debug, Clone, Default)]
pub struct IndexChanges {
    /// Whether all earlier index rows are deleted.
    pub replaces_all: bool,
    /// Keys, and whether each is set or deleted. The first byte is the kind. Index rows have no values.
    pub rows: Vec<(Bytes, bool)>,
}

/// The state machine of a Raft group. That of Holdfast is `Engine` in the crate `node`.
pub trait Machine: Send + Sized + 'static {
    type Command: Send + 'static;
    type Reply: Send + 'static;
    /// A hint for the leader. Rows contain the same information, so hints may be lost.
    type Effect: Send + 'static;
    /// What the leader has to read again after it lost an effect.
    type Dirty: Ord + Send + 'static;

    /// The feature level that another node has to support. Nodes of older releases are refused.
    const LEVEL_MIN: u32;
    /// The newest feature level that this build can apply. It can apply all earlier levels too.
    const LEVEL_MAX: u32;

    fn encode(command: &Self::Command) -> Encoded;

    /// Encodes one entry with several commands.
    fn entry(stamp: EntryStamp, items: &[Bytes]) -> Bytes;

    /// Applies the entry at log index `at`. A `Fault` stops this replica.
    fn apply(
        &mut self,
        rows: &mut Overlay<'_>,
        at: u64,
        entry: &Bytes,
    ) -> Result<Applied<Self::Reply, Self::Effect>, Fault>;

    /// Called after each entry, even after one without commands, before any reply is
    /// sent. `digest` is the running digest after the entry.
    fn applied(&mut self, _at: u64, _digest: u128) {}

    /// Fails if this release cannot read the rows. Called at a start, before [`Machine::rebuild`].
    fn verify(_rows: &RowSnapshot) -> Result<(), Fault> {
        Ok(())
    }

    /// Rebuilds what the machine keeps in memory: at a start, and after a snapshot was installed.
    fn rebuild(&mut self, rows: &RowSnapshot);

    /// The index rows that have changed since the last call.
    ///
    /// With them, [`Machine::rebuild`] need not read all rows at a start. They are stored in one batch with the rows of
    /// the same entries. They belong to this replica alone: they are neither compared nor sent, so a release may change
    /// them.
    fn take_index_changes(&mut self) -> IndexChanges {
        IndexChanges::default()
    }

    /// Whether the leader has to be woken for `effect`. It takes the others when it is awake anyway.
    fn is_urgent(_effect: &Self::Effect) -> bool {
        true
    }

    /// What the leader has to read again if it loses `effect`.
    fn dirty(effect: &Self::Effect) -> Self::Dirty;
}
