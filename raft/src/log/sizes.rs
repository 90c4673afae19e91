//! How many bytes the entries of a group's log have.
//!
//! New entries are counted when they are appended. Those of an earlier process are measured only if that matters, from
//! the newest to the oldest.

use std::collections::VecDeque;

/// Small entries are counted together, so all results are only this exact.
pub(super) const SPAN_BYTES: u64 = 64 << 10;

/// Consecutive entries.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) bytes: u64,
}

/// The sizes of the newest entries, without a gap up to the end of the log.
#[derive(Debug, Default)]
pub(super) struct Sizes(VecDeque<Span>);

impl Sizes {
    pub(super) fn append(&mut self, index: u64, bytes: u64) {
        match self.0.back_mut() {
            Some(span) if span.bytes + bytes <= SPAN_BYTES => {
                span.last = index;
                span.bytes += bytes;
            }
            Some(_) | None => self.0.push_back(Span {
                first: index,
                last: index,
                bytes,
            }),
        }
    }

    #[cfg(not(holdfast_sim))]
    pub(super) fn prepend(&mut self, span: Span) {
        self.0.push_front(span);
    }

    /// The oldest entry whose size is known.
    #[cfg(not(holdfast_sim))]
    pub(super) fn first(&self) -> Option<u64> {
        self.0.front().map(|span| span.first)
    }

    /// Forgets the entry `from` and all later ones.
    pub(super) fn truncate(&mut self, from: u64) {
        while self.0.pop_back_if(|span| span.first >= from).is_some() {}
        if let Some(span) = self.0.back_mut() {
            span.last = span.last.min(from - 1);
        }
    }

    pub(super) fn purge(&mut self, up_to: u64) {
        while self.0.pop_front_if(|span| span.last <= up_to).is_some() {}
    }

    pub(super) fn bytes_after(&self, index: u64) -> u64 {
        let later = self.0.iter().rev().take_while(|span| span.last > index);
        later.map(|span| span.bytes).sum()
    }

    /// The newest entry that has to be purged so that at most `bytes_max` are left.
    pub(super) fn last_beyond(&self, bytes_max: u64) -> Option<u64> {
        let mut bytes = 0;
        let beyond = self.0.iter().rev().find(|span| {
            bytes += span.bytes;
            bytes > bytes_max
        });
        beyond.map(|span| span.last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_and_purged_entries_do_not_count() {
        let mut sizes = Sizes::default();
        for index in 1..=10 {
            sizes.append(index, SPAN_BYTES);
        }
        assert_eq!(sizes.last_beyond(3 * SPAN_BYTES), Some(7));
        sizes.truncate(9);
        assert_eq!(sizes.last_beyond(3 * SPAN_BYTES), Some(5));
        sizes.purge(5);
        assert_eq!(sizes.last_beyond(3 * SPAN_BYTES), None);
        assert_eq!(sizes.bytes_after(6), 2 * SPAN_BYTES);
    }
}
