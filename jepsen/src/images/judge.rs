//! Decides whether a disk has everything that it must have after a power cut.
//!
//! The disk has to open. Every entry that was synced or acknowledged before the cut has to be there
//! as it was written, the vote must not be older than the last synced one, and there must be no
//! entry that was never written. A power cut takes nothing that was synced, so a node has no reason
//! to refuse the disk.

use std::collections::BTreeMap;

use super::opener::{DiskContent, Group, OpenResult};

/// What one group must have.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Expected {
    /// Term and index of the last synced entry.
    pub synced: Option<(u64, u64)>,
    /// The index of the last acknowledged entry.
    pub acknowledged: Option<u64>,
    /// Term of the last synced vote, and whether a quorum granted it.
    pub vote: Option<(u64, bool)>,
}

impl Expected {
    /// What a disk with this group has.
    pub fn from_group(group: &Group) -> Self {
        Self {
            synced: group.term.zip(group.last),
            acknowledged: group.last,
            vote: group.vote.map(|(term, _, is_granted)| (term, is_granted)),
        }
    }
}

/// The checksums of all entries that were written while the trace was recorded. An index may have
/// been written several times.
#[derive(Debug, Default)]
pub struct WrittenEntries {
    checksums: BTreeMap<(u32, u64), Vec<u32>>,
}

impl WrittenEntries {
    /// Adds the entries of an undamaged disk.
    pub fn add(&mut self, content: &DiskContent) {
        for group in &content.groups {
            for (index, checksum) in &group.entries {
                let known = self.checksums.entry((group.group, *index)).or_default();
                if !known.contains(checksum) {
                    known.push(*checksum);
                }
            }
        }
    }

    fn contains(&self, group: u32, index: u64, checksum: u32) -> bool {
        let known = self.checksums.get(&(group, index));
        known.is_some_and(|known| known.contains(&checksum))
    }

    /// The number of indexes that were written.
    pub fn count(&self) -> usize {
        self.checksums.len()
    }
}

/// Describes what is wrong with a disk after a power cut.
pub fn problem(
    result: &OpenResult,
    expected: &BTreeMap<u32, Expected>,
    written: &WrittenEntries,
) -> Option<String> {
    let content = match result {
        OpenResult::Opened(content) => content,
        OpenResult::Refused { at, why } => {
            return Some(format!(
                "the node refuses the disk while opening its {at}, although nothing synced was lost: {why}"
            ));
        }
        OpenResult::Crashed(status) => return Some(format!("the node crashed ({status})")),
        OpenResult::TimedOut => return Some("the disk did not open in time".into()),
    };
    for (number, expected) in expected {
        let group = content.groups.iter().find(|group| group.group == *number);
        let actual = group.map_or_default(Expected::from_group);
        if actual.synced < expected.synced {
            let (actual, expected) = (
                term_and_index(actual.synced),
                term_and_index(expected.synced),
            );
            return Some(format!(
                "the log of group {number} ends at {actual}, but it was synced up to {expected}"
            ));
        }
        if actual.acknowledged < expected.acknowledged {
            let (last, acknowledged) = (
                actual.acknowledged.unwrap_or_default(),
                expected.acknowledged.unwrap_or_default(),
            );
            return Some(format!(
                "the log of group {number} ends at index {last}, but index {acknowledged} was acknowledged"
            ));
        }
        if actual.vote < expected.vote {
            let (actual, expected) = (actual.vote, expected.vote);
            return Some(format!(
                "group {number} has the vote {actual:?}, but {expected:?} was synced"
            ));
        }
    }
    for group in &content.groups {
        let number = group.group;
        let mut entries = group.entries.iter();
        let unknown = entries.find(|(index, sum)| !written.contains(number, *index, *sum));
        if let Some((index, _)) = unknown {
            return Some(format!(
                "entry {index} of group {number} has a content that was never written"
            ));
        }
    }
    None
}

fn term_and_index(last: Option<(u64, u64)>) -> String {
    last.map_or("nothing".to_owned(), |(term, index)| {
        format!("term {term}, index {index}")
    })
}
