//! openraft's log storage, implemented with a [`LogBackend`].
//!
//! `append` and `save_committed` only queue their data, because openraft stops until they return. `save_vote` returns
//! after the sync. Disk reads run on threads of their own.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use tokio::sync::oneshot;

use crate::adapter::slow_votes::StoredVotes;
use crate::adapter::stages::Stages;
use crate::adapter::types::{
    CoreEntry, CoreLogId, CoreVote, Types, core_entry, core_log_id, core_vote, our_log_id,
    our_vote, stored_entry,
};
use crate::failpoints;
use crate::log::{LogBackend, LogOp};
use crate::types::{GroupId, StoredEntry};

/// The size of one read, and so of one message to a follower.
const READ_BYTES: usize = 1 << 20;

/// openraft holds up to 2,048 entries that wait to be applied, whatever their size. With this limit they take 32 MiB.
const READ_AHEAD_ENTRY_BYTES_MAX: usize = 16 << 10;

#[derive(Clone)]
pub struct LogStorage {
    group: GroupId,
    backend: Arc<dyn LogBackend>,
    stages: Stages,
    pub(super) votes: Arc<StoredVotes>,
}

impl LogStorage {
    pub(crate) fn new(group: GroupId, backend: Arc<dyn LogBackend>, stages: Stages) -> Self {
        Self {
            group,
            backend,
            stages,
            votes: Arc::default(),
        }
    }

    /// Reads [`READ_BYTES`] at most, and at least one entry if there is any.
    async fn read(&self, range: Range<u64>) -> io::Result<Vec<StoredEntry>> {
        if self.backend.is_cached(self.group, &range) {
            return self.backend.read(self.group, range, READ_BYTES);
        }
        let (backend, group) = (Arc::clone(&self.backend), self.group);
        crate::platform::blocking(move || backend.read(group, range, READ_BYTES))
            .await
            .map_err(io::Error::other)?
    }

    /// Reads an entry again if `entries_stream` has left out its payload.
    pub(super) async fn with_payload(&self, entry: CoreEntry) -> io::Result<CoreEntry> {
        if !matches!(&entry.payload, EntryPayload::Normal(batch) if batch.0.is_empty()) {
            return Ok(entry);
        }
        let id = our_log_id(&entry.log_id);
        let range = id.index..id.index + 1;
        let stored = self.read(range.clone()).await?.pop();
        let stored = stored.filter(|stored| stored.id == id);
        core_entry(stored.ok_or_else(|| missing(&range))?)
    }

    /// The part of a range that exists. openraft accepts a result without purged entries
    /// and without entries that do not exist yet.
    fn existing(&self, range: &impl RangeBounds<u64>) -> Range<u64> {
        let start = match range.start_bound() {
            Bound::Included(at) => *at,
            Bound::Excluded(at) => at + 1,
            Bound::Unbounded => 0,
        };
        let state = self.backend.state(self.group);
        let after_last = state.last.map_or(0, |id| id.index + 1);
        let end = match range.end_bound() {
            Bound::Included(at) => at + 1,
            Bound::Excluded(at) => *at,
            Bound::Unbounded => u64::MAX,
        };
        start.max(state.first)..end.min(after_last)
    }
}

fn without_large_payload(mut entry: CoreEntry) -> CoreEntry {
    if let EntryPayload::Normal(batch) = &mut entry.payload
        && batch.0.len() > READ_AHEAD_ENTRY_BYTES_MAX
    {
        batch.0 = Bytes::new();
    }
    entry
}

/// Checks that the entries begin at `from` and follow each other.
fn verify_contiguous(from: u64, entries: &[StoredEntry]) -> io::Result<()> {
    for (entry, expected) in entries.iter().zip(from..) {
        if entry.id.index != expected {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "the log has a hole: entry {expected} was read as {}",
                    entry.id.index
                ),
            ));
        }
    }
    Ok(())
}

fn missing(range: &Range<u64>) -> io::Error {
    let what = format!("entries {range:?} of the log are missing");
    io::Error::new(io::ErrorKind::InvalidData, what)
}

impl RaftLogReader<Types> for LogStorage {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<CoreEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let mut remaining = self.existing(&range);
        let mut all = Vec::new();
        while remaining.start < remaining.end {
            let part = self.read(remaining.clone()).await?;
            if part.is_empty() {
                return Err(missing(&remaining));
            }
            verify_contiguous(remaining.start, &part)?;
            remaining.start += part.len() as u64;
            for entry in part {
                all.push(core_entry(entry)?);
            }
        }
        Ok(all)
    }

    async fn read_vote(&mut self) -> io::Result<Option<CoreVote>> {
        Ok(self.backend.state(self.group).vote.map(core_vote))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<CoreEntry>> {
        let range = self.existing(&(start..end));
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let entries = self.read(range.clone()).await?;
        verify_contiguous(range.start, &entries)?;
        entries.into_iter().map(core_entry).collect()
    }

    /// Reads entries to be applied. A follower that lags far behind must not fill the memory, so this reads in parts, and
    /// leaves out large payloads. The state machine gets them from [`LogStorage::with_payload`].
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<CoreEntry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let remaining = self.existing(&range);
        let storage = self.clone();
        let parts = futures::stream::unfold(
            (storage, remaining),
            |(mut storage, mut range)| async move {
                if range.start >= range.end {
                    return None;
                }
                let part = storage
                    .limited_get_log_entries(range.start, range.end)
                    .await;
                let items: Vec<io::Result<CoreEntry>> = match part {
                    Ok(entries) if !entries.is_empty() => {
                        range.start += entries.len() as u64;
                        entries
                            .into_iter()
                            .map(without_large_payload)
                            .map(Ok)
                            .collect()
                    }
                    failed => {
                        let error = failed.err().unwrap_or_else(|| missing(&range));
                        range.start = range.end; // an error ends the stream
                        vec![Err(error)]
                    }
                };
                Some((futures::stream::iter(items), (storage, range)))
            },
        );
        parts.flatten().boxed()
    }
}

impl RaftLogStorage<Types> for LogStorage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let state = self.backend.state(self.group);
        Ok(LogState {
            last_purged_log_id: state.purged.map(core_log_id),
            last_log_id: state.last.map(core_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &CoreVote) -> io::Result<()> {
        let (tx, rx) = oneshot::channel();
        let done = Box::new(move |result| drop(tx.send(result)));
        let saving = async {
            self.backend
                .submit(self.group, LogOp::Vote(our_vote(vote)), done)
                .await;
            rx.await
        };
        let saved = self.votes.track(saving).await;
        saved.map_err(|_| io::Error::other("the log ended before a vote was durable"))??;
        failpoints::reach("vote::after-write");
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<CoreLogId>) -> io::Result<()> {
        if let Some(committed) = committed {
            self.backend
                .hint_committed(self.group, our_log_id(&committed));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<CoreLogId>> {
        Ok(self.backend.state(self.group).committed.map(core_log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = CoreEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<StoredEntry> = entries.into_iter().map(stored_entry).collect();
        let last = entries.last().map(|entry| entry.id.index);
        let since = last.map(|last| self.stages.appended(last));
        let stages = self.stages.clone();
        let done = Box::new(move |result: io::Result<()>| {
            if let Some(since) = since.filter(|_| result.is_ok()) {
                stages.synced(since);
            }
            callback.io_completed(result);
        });
        self.backend
            .submit(self.group, LogOp::Append(entries), done)
            .await;
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<CoreLogId>) -> io::Result<()> {
        let op = LogOp::Truncate(last.as_ref().map(our_log_id));
        self.backend.submit(self.group, op, Box::new(drop)).await;
        Ok(())
    }

    async fn purge(&mut self, upto: CoreLogId) -> io::Result<()> {
        self.backend
            .submit(self.group, LogOp::Purge(our_log_id(&upto)), Box::new(drop))
            .await;
        Ok(())
    }
}
