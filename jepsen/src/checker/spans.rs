//! Sets of time spans, and the rule by which all checkers judge a time limit.

use crate::records::Setup;

/// Time limits are this many times as long while faults slow the cluster down.
const SLOWDOWN: u64 = 3;

/// Time spans that do not overlap, in order. Each includes its first and its last moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Spans(Vec<(u64, u64)>);

/// Something that had to happen within a time limit.
#[derive(Debug, Clone, Copy)]
pub struct Wait {
    pub from: u64,
    /// When it happened, or when the records end.
    pub until: u64,
    pub limit_ns: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    InTime,
    /// The wait could have been late without being a violation.
    Excused,
    /// From this time on, the limit passed without any excuse.
    Late {
        since: u64,
    },
}

impl FromIterator<(u64, u64)> for Spans {
    fn from_iter<I: IntoIterator<Item = (u64, u64)>>(spans: I) -> Self {
        let mut spans: Vec<(u64, u64)> = spans.into_iter().collect();
        spans.sort_unstable();
        let mut merged: Vec<(u64, u64)> = Vec::new();
        for (from, to) in spans {
            match merged.last_mut() {
                Some(last) if from <= last.1 => last.1 = last.1.max(to),
                _ => merged.push((from, to)),
            }
        }
        Self(merged)
    }
}

impl Spans {
    /// The times at which at least `count` of these sets have a span.
    pub fn shared_by(sets: impl IntoIterator<Item = Self>, count: usize) -> Self {
        let spans = sets.into_iter().flat_map(|set| set.0);
        // At the same time, a beginning comes before an end.
        let edges = spans.flat_map(|(from, to)| [(from, false), (to, true)]);
        let mut edges: Vec<(u64, bool)> = edges.collect();
        edges.sort_unstable();
        let (mut shared, mut active, mut since) = (Vec::new(), 0, 0);
        for (t, is_end) in edges {
            if is_end {
                shared.extend((active == count).then_some((since, t)));
                active -= 1;
            } else {
                active += 1;
                since = if active == count { t } else { since };
            }
        }
        shared.into_iter().collect()
    }

    pub fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        self.0.iter().copied()
    }

    pub fn overlaps(&self, from: u64, to: u64) -> bool {
        self.between(from, to).next().is_some()
    }

    fn between(&self, from: u64, to: u64) -> impl Iterator<Item = &(u64, u64)> {
        let first = self.0.partition_point(|span| span.1 < from);
        self.0[first..].iter().take_while(move |span| span.0 <= to)
    }

    fn length_between(&self, from: u64, to: u64) -> u64 {
        let spans = self.between(from, to);
        spans
            .map(|span| to.min(span.1).saturating_sub(from.max(span.0)))
            .sum()
    }

    /// Judges a wait for which these spans are excuses.
    ///
    /// An excuse does not last for the rest of the wait: the limit begins again when the excuse ends. The time in which
    /// the machine did not even run the harness does not count, and the `slow` time counts only in part.
    pub fn judge(&self, wait: Wait, setup: &Setup, slow: &Self) -> Timing {
        let counted_ns = |from: u64, to: u64| {
            let slow_ns = slow.length_between(from, to);
            to.saturating_sub(from) - slow_ns + slow_ns / SLOWDOWN
        };
        let is_late = |from: u64, to: u64| {
            let waited_ns = counted_ns(from, to);
            waited_ns > wait.limit_ns && waited_ns > wait.limit_ns + setup.stalled_ns(from, to)
        };
        let mut since = wait.from;
        for &(from, to) in self.between(wait.from, wait.until) {
            if is_late(since, from) {
                return Timing::Late { since };
            }
            since = to;
        }
        if is_late(since, wait.until) {
            return Timing::Late { since };
        }
        let took_long = counted_ns(wait.from, wait.until) > wait.limit_ns;
        if took_long || self.overlaps(wait.from, wait.until) {
            return Timing::Excused;
        }
        Timing::InTime
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spans(spans: &[(u64, u64)]) -> Spans {
        spans.iter().copied().collect()
    }

    fn wait(from: u64, until: u64) -> Wait {
        Wait {
            from,
            until,
            limit_ns: 5,
        }
    }

    #[test]
    fn the_limit_begins_again_when_an_excuse_ends() {
        let judge = |from, until| {
            spans(&[(10, 20)]).judge(wait(from, until), &Setup::default(), &spans(&[]))
        };
        assert_eq!(judge(0, 5), Timing::InTime);
        assert_eq!(judge(0, 6), Timing::Late { since: 0 });
        assert_eq!(judge(0, 22), Timing::Late { since: 0 });
        assert_eq!(judge(9, 11), Timing::Excused);
        assert_eq!(judge(9, 25), Timing::Excused);
        assert_eq!(judge(9, 26), Timing::Late { since: 20 });
        assert_eq!(judge(21, 22), Timing::InTime);
    }

    #[test]
    fn a_stalled_machine_excuses_only_as_much_as_it_has_stalled() {
        let setup = Setup {
            stalls: vec![(1, 3)],
            ..Setup::default()
        };
        let judge = |until| Spans::default().judge(wait(0, until), &setup, &spans(&[]));
        assert_eq!(judge(5), Timing::InTime);
        assert_eq!(judge(7), Timing::Excused);
        assert_eq!(judge(8), Timing::Late { since: 0 });
    }

    #[test]
    fn spans_are_shared_only_while_enough_sets_have_one() {
        let sets = [
            spans(&[(0, 10), (5, 12)]),
            spans(&[(8, 20)]),
            spans(&[(9, 11), (18, 30)]),
        ];
        assert_eq!(Spans::shared_by(sets, 2), spans(&[(8, 12), (18, 20)]));
    }
}
