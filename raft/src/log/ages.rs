//! How old the entries of a group's log are.
//!
//! Ages follow the wall clock, so that they last over a restart. If it jumps ahead, entries are purged early, which at
//! worst costs a follower a snapshot.

use std::time::Duration;

use bytes::{Buf, BufMut};

/// An entry expires late by at most this fraction of the maximum age.
pub(crate) const MARKS_PER_AGE: u32 = 8;

/// All entries up to `index` were applied at this time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    index: u64,
    at_ms: u64,
}

/// A few marks, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Ages(Vec<Mark>);

impl Ages {
    /// Notes what is applied now. Returns the newest entry that is known to be older than `age_max`.
    pub(crate) fn advance(&mut self, applied: u64, now_ms: u64, age_max: Duration) -> Option<u64> {
        for mark in &mut self.0 {
            mark.at_ms = mark.at_ms.min(now_ms); // the clock may have been set back
        }
        let age = |mark: &Mark| Duration::from_millis(now_ms - mark.at_ms);
        let is_outdated =
            |last: &Mark| applied > last.index && age(last) >= age_max / MARKS_PER_AGE;
        if self.0.last().is_none_or(is_outdated) {
            self.0.push(Mark {
                index: applied,
                at_ms: now_ms,
            });
        }
        let expired = self.0.iter().rposition(|mark| age(mark) >= age_max)?;
        self.0.drain(..expired);
        Some(self.0[0].index)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for mark in &self.0 {
            bytes.put_u64(mark.index);
            bytes.put_u64(mark.at_ms);
        }
        bytes
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Self {
        let mut marks = Vec::new();
        while let (Ok(index), Ok(at_ms)) = (bytes.try_get_u64(), bytes.try_get_u64()) {
            marks.push(Mark { index, at_ms });
        }
        Self(marks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGE: Duration = Duration::from_millis(800);

    #[test]
    fn entries_never_expire_early_and_few_marks_are_kept() {
        let mut ages = Ages::default();
        for now_ms in 0..5_000_u64 {
            let expected = now_ms.checked_sub(800).map(|index| index / 100 * 100);
            assert_eq!(ages.advance(now_ms, now_ms, AGE), expected);
            assert!(ages.0.len() <= 9);
        }
    }

    #[test]
    fn a_clock_that_was_far_ahead_keeps_no_entry_for_ever() {
        let mut ages = Ages::default();
        assert_eq!(ages.advance(7, 1_000_000, AGE), None);
        assert_eq!(ages.advance(7, 100, AGE), None);
        assert_eq!(ages.advance(7, 900, AGE), Some(7));
    }
}
