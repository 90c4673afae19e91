//! Damages single files of a disk and decides whether a node notices.
//!
//! Damage is harmless if the log is unchanged (all entries, the vote and the purged index) and the
//! state is unchanged or an earlier one that this log can bring up to date. Anything else that
//! opens without an error is damage that went unnoticed.

use super::opener::{DiskContent, Group, OpenResult};
use crate::dice::Dice;

/// Damage to one file. The names of the variants are in the names of stored images.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileDamage {
    /// The file ends at this length.
    CutAt(usize),
    Flip {
        byte: usize,
        bit: u8,
    },
    Gone,
}

impl FileDamage {
    /// The content after the damage; `None` if the file is deleted.
    pub fn apply(&self, content: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::CutAt(len) => Some(content[..*len].to_vec()),
            Self::Flip { byte, bit } => {
                let mut content = content.to_vec();
                content[*byte] ^= 1 << bit;
                Some(content)
            }
            Self::Gone => None,
        }
    }
}

/// Chooses damage for a file of this length: deletion, truncations and flipped bits. The places are
/// spread over the whole file, and if the file has no more bytes than that, each byte gets its
/// turn.
pub fn choose(len: usize, truncations: usize, flips: usize, seed: u64) -> Vec<FileDamage> {
    let mut dice = Dice::new(seed);
    let mut chosen = vec![FileDamage::Gone];
    let lengths = spread(len, truncations, &mut dice);
    chosen.extend(lengths.into_iter().map(FileDamage::CutAt));
    let bytes = spread(len, flips, &mut dice);
    chosen.extend(bytes.into_iter().map(|byte| {
        let bit = u8::try_from(dice.below(8)).expect("the number is below 8");
        FileDamage::Flip { byte, bit }
    }));
    chosen
}

/// Random numbers below `len`, one from each of `count` equal parts; all numbers if there are no
/// more.
fn spread(len: usize, count: usize, dice: &mut Dice) -> Vec<usize> {
    let parts = count.min(len);
    (0..parts)
        .map(|part| {
            let (from, to) = (part * len / parts, (part + 1) * len / parts);
            from + dice.index(to - from)
        })
        .collect()
}

/// What a node does with a damaged disk. The names of the variants are keys in the JSON output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DamageOutcome {
    /// The node refuses to start and says why.
    Refused,
    /// The node starts and finds the damage when it reads the data.
    ShownByReading,
    /// Log and state are unchanged.
    Harmless,
    /// The log is unchanged, and the node rebuilds the state from an earlier one.
    Replayed,
    /// The node did not notice the damage, or it crashed, or it never finished starting.
    Unnoticed,
}

/// Compares a damaged disk with the undamaged one. The text says what went wrong; it is empty if
/// the damage was harmless.
pub fn outcome(undamaged: &DiskContent, result: &OpenResult) -> (DamageOutcome, String) {
    match result {
        OpenResult::Refused { at, why } if at == "reading" => {
            (DamageOutcome::ShownByReading, why.clone())
        }
        OpenResult::Refused { why, .. } => (DamageOutcome::Refused, why.clone()),
        OpenResult::Crashed(status) => {
            let problem = format!("the node crashed ({status})");
            (DamageOutcome::Unnoticed, problem)
        }
        OpenResult::TimedOut => (
            DamageOutcome::Unnoticed,
            "the disk did not open in time".into(),
        ),
        OpenResult::Opened(content) => match compare(undamaged, content) {
            Ok(Change::None) => (DamageOutcome::Harmless, String::new()),
            Ok(Change::EarlierState) => (DamageOutcome::Replayed, String::new()),
            Err(problem) => (DamageOutcome::Unnoticed, problem),
        },
    }
}

enum Change {
    None,
    EarlierState,
}

/// Returns an error if the damage changed something that a node cannot restore.
fn compare(undamaged: &DiskContent, damaged: &DiskContent) -> Result<Change, String> {
    if damaged.cluster != undamaged.cluster {
        let (before, after) = (&undamaged.cluster, &damaged.cluster);
        return Err(format!("the cluster changed from {before:?} to {after:?}"));
    }
    let (before, after) = (undamaged.groups.len(), damaged.groups.len());
    if before != after {
        return Err(format!("the disk had {before} groups and now has {after}"));
    }
    let mut change = Change::None;
    for (before, after) in undamaged.groups.iter().zip(&damaged.groups) {
        let number = before.group;
        let log = |group: &Group| (group.group, group.purged, group.last, group.vote);
        if log(before) != log(after) {
            return Err(format!(
                "group, purged index, last index and vote changed from {:?} to {:?}",
                log(before),
                log(after)
            ));
        }
        if before.entries != after.entries {
            return Err(format!("entries of group {number} changed"));
        }
        if after.committed > before.committed {
            return Err(format!(
                "group {number} has the committed index {:?}, but it was {:?}",
                after.committed, before.committed
            ));
        }
        let has_same_rows =
            before.digest == after.digest && before.rows_digest == after.rows_digest;
        if after.applied == before.applied && !has_same_rows {
            return Err(format!("rows of group {number} changed"));
        }
        if after.applied > before.applied {
            return Err(format!(
                "group {number} has the applied index {:?}, but it was {:?}",
                after.applied, before.applied
            ));
        }
        if after.applied != before.applied || after.committed != before.committed {
            change = Change::EarlierState;
        }
    }
    Ok(change)
}
