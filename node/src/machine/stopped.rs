//! The rows and log entries of a group that does not run: reads them, and ends what belongs to a lost cluster.

use std::cell::RefCell;

use bytes::Bytes;

use holdfast_codec::{DecodeError, keys, log, rows as stored};
use holdfast_raft::{EntryKind, Fault, Overlay, StoredEntry};
use holdfast_scheduler::{
    entry::Body,
    ids::{FeatureLevel, LogIndex},
    levels,
    memory_indexes::MemoryIndexes,
    recovery::{
        self, Loss,
        keys_at_risk::{self, IfAtRisk, RunAtRisk},
    },
    rows::{self, ReadRows, TypedRows},
    steps::StepView,
    time::Timestamp,
};

use super::rows::{OverlayRows, RewrittenRows};

/// Why this release cannot apply a log entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnusableEntry {
    #[error("it has feature level {0}; start the newer release that wrote it")]
    NewerRelease(FeatureLevel),
    #[error(transparent)]
    Damaged(#[from] DecodeError),
}

/// Gives `visit` typed access to the rows.
fn with_typed_rows<T>(
    overlay: &mut Overlay<'_>,
    visit: impl FnOnce(&mut OverlayRows<'_, '_>) -> Result<T, rows::Fault>,
) -> Result<T, Fault> {
    let cache = RefCell::default();
    let mut rows = OverlayRows {
        log_index: 0, // there is no entry, and nothing records events
        overlay,
        cache: &cache,
        admitted: None,
        changes: None,
        indexed: Vec::new(),
        rewritten: RewrittenRows::default(),
        changes_inputs: false,
    };
    visit(&mut rows).map_err(|fault| Fault(fault.0))
}

/// Gives `query` typed access to the rows.
pub fn read<T>(
    overlay: &mut Overlay<'_>,
    query: impl FnOnce(&dyn ReadRows) -> Result<T, rows::Fault>,
) -> Result<T, Fault> {
    with_typed_rows(overlay, |rows| query(rows))
}

/// The work that a loss of log entries concerns.
#[derive(Debug, Default)]
pub struct Affected {
    /// The steps and undos that were running.
    pub interrupted: Vec<StepView>,
    pub at_risk: Vec<RunAtRisk>,
}

/// Ends all leases in the rows of a group that has lost the log entries after `last_kept`, as an entry at `at` would.
pub fn begin_incarnation(
    overlay: &mut Overlay<'_>,
    last_kept: u64,
    at: u64,
    loss: Loss,
    if_at_risk: IfAtRisk,
) -> Result<Affected, Fault> {
    with_typed_rows(overlay, |rows| {
        let mut indexes = MemoryIndexes::rebuild(rows)?;
        let interrupted = recovery::begin_incarnation(rows, &mut indexes, LogIndex(at), loss)?;
        recovery::record_loss(rows, LogIndex(last_kept))?;
        let mut at_risk = keys_at_risk::find(rows)?;
        if if_at_risk == IfAtRisk::Pause {
            keys_at_risk::pause(rows, &mut indexes, LogIndex(at), loss, &mut at_risk)?;
        }
        Ok(Affected {
            interrupted,
            at_risk,
        })
    })
}

/// Removes settings of the old cluster from the rows of a backup.
pub fn remove_settings(overlay: &mut Overlay<'_>, names: &[&str]) -> Result<(), Fault> {
    with_typed_rows(overlay, |rows| {
        recovery::remove_settings(rows, names);
        Ok(())
    })
}

/// The clock of a group, as of the rows that are on disk.
pub fn stored_clock(overlay: &mut Overlay<'_>) -> Result<Timestamp, Fault> {
    read(overlay, |rows| {
        Ok(rows.partition()?.unwrap_or_default().clock)
    })
}

/// The group clock when an entry was written, or 0 if the entry has no time. Fails if this release cannot apply the
/// entry.
pub fn written_at(entry: &StoredEntry) -> Result<u64, UnusableEntry> {
    if entry.kind != EntryKind::Normal {
        return Ok(0);
    }
    let decoded = log::decode(entry.payload.clone())?;
    if decoded.level > levels::NEWEST {
        return Err(UnusableEntry::NewerRelease(decoded.level));
    }
    Ok(match decoded.body {
        Body::BecomeLeader(_) => 0, // it has the time of the machines, which may be wrong
        Body::Batch { proposed_at, .. } => proposed_at.0,
    })
}

/// Checks that this release can read every row of a group. Returns their number.
pub fn verify_rows(overlay: &Overlay<'_>) -> Result<u64, Fault> {
    const PAGE_ROWS: usize = 4_096;
    /// This sorts after all keys, because their first byte is a small number.
    const END: [u8; 1] = [0xff];
    let (mut next, mut count) = (Vec::new(), 0);
    loop {
        let page = overlay.scan(&next, &END, PAGE_ROWS);
        let page = page.map_err(|fault| Fault(fault.to_string()))?;
        for (key, value) in &page {
            verify_row(key, value).map_err(|cause| Fault(format!("row {key:?}: {cause}")))?;
        }
        count += page.len() as u64;
        match page.last() {
            Some((last, _)) if page.len() == PAGE_ROWS => next = keys::successor(last),
            Some(_) | None => return Ok(count),
        }
    }
}

/// Checks that this release can read a row.
pub fn verify_row(key: &[u8], value: &Bytes) -> Result<(), DecodeError> {
    let key = keys::decode(key)?;
    stored::decode(&key, value).map(drop)
}
