//! `Deadlines`: when something falls due next in each run, packed because most open runs only sleep.

use std::{cmp::Ordering, collections::VecDeque, fmt};

use crate::{ids::RunId, time::Timestamp};

/// A chunk with more bytes is split. A search reads half of a chunk on average.
const CHUNK_BYTES_MAX: usize = 2_048;
/// The size of a deadline without the run id: its time, and the length of the id.
const HEADER_BYTES: usize = 10;

/// A time, and the bytes of a run id.
type Deadline<'a> = (Timestamp, &'a [u8]);

/// A sorted set of times, each with a run. The earliest time comes first.
///
/// A deadline takes about 10 bytes more than its run id. In a `BTreeSet`, it would take several
/// times as much: the nodes are often half empty, and each id is an allocation of its own.
#[derive(Clone, Default)]
pub struct Deadlines {
    /// In order, and none is empty.
    chunks: VecDeque<Chunk>,
    count: usize,
}

impl Deadlines {
    pub fn count(&self) -> usize {
        self.count
    }

    /// All times in order.
    pub fn times(&self) -> impl Iterator<Item = Timestamp> {
        self.all().map(|(due, _)| due)
    }

    /// The runs in which something is due at this time or earlier, in order.
    pub fn due_by(&self, time: Timestamp) -> impl Iterator<Item = RunId> {
        let due = self.all().take_while(move |(due, _)| *due <= time);
        due.map(|(_, run)| RunId::from_stored(&String::from_utf8_lossy(run)))
    }

    /// The deadlines after this one, in order.
    pub fn after(&self, time: Timestamp, run: &RunId) -> impl Iterator<Item = (Timestamp, RunId)> {
        let last = (time, run.as_str().as_bytes());
        let later = self
            .chunks
            .range(self.chunk_of(last)..)
            .flat_map(Chunk::all);
        later
            .skip_while(move |deadline| *deadline <= last)
            .map(|(due, run)| (due, RunId::from_stored(&String::from_utf8_lossy(run))))
    }

    /// Does nothing if the deadline is there already.
    pub fn insert(&mut self, due: Timestamp, run: &RunId) {
        let deadline = (due, run.as_str().as_bytes());
        let at = self.chunk_of(deadline);
        if self.chunks.is_empty() {
            self.chunks.push_back(Chunk::default());
        }
        let chunk = &mut self.chunks[at];
        if chunk.insert(deadline) {
            self.count += 1;
        }
        if chunk.0.len() > CHUNK_BYTES_MAX {
            let end = chunk.split_off_half();
            self.chunks.insert(at + 1, end);
        }
    }

    /// Does nothing if there is no such deadline.
    pub fn remove(&mut self, due: Timestamp, run: &RunId) {
        let deadline = (due, run.as_str().as_bytes());
        let at = self.chunk_of(deadline);
        let chunk = self.chunks.get_mut(at);
        if chunk.is_some_and(|chunk| chunk.remove(deadline)) {
            self.count -= 1;
            self.join(at);
        }
    }

    fn all(&self) -> impl Iterator<Item = Deadline<'_>> {
        self.chunks.iter().flat_map(Chunk::all)
    }

    /// The chunk in which this deadline is, or would be.
    fn chunk_of(&self, deadline: Deadline<'_>) -> usize {
        let begins_before = |chunk: &Chunk| chunk.all().next() <= Some(deadline);
        let next = self.chunks.partition_point(begins_before);
        next.saturating_sub(1)
    }

    /// Removes a chunk that has become empty, or joins it with a neighbour if both are small.
    fn join(&mut self, at: usize) {
        if self.chunks[at].0.is_empty() {
            self.chunks.remove(at);
            return;
        }
        for first in [at, at.saturating_sub(1)] {
            let both = self.chunks.iter().skip(first).take(2);
            let bytes: usize = both.map(|chunk| chunk.0.len()).sum();
            if bytes <= CHUNK_BYTES_MAX / 2
                && let Some(next) = self.chunks.remove(first + 1)
            {
                let joined = &mut self.chunks[first].0;
                joined.reserve_exact(next.0.len());
                joined.extend_from_slice(&next.0);
                return;
            }
        }
    }
}

/// Ignores how the deadlines are distributed over chunks.
impl PartialEq for Deadlines {
    fn eq(&self, other: &Self) -> bool {
        self.all().eq(other.all())
    }
}
impl Eq for Deadlines {}

impl fmt::Debug for Deadlines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.all();
        let all = all.map(|(due, run)| (due, String::from_utf8_lossy(run)));
        f.debug_set().entries(all).finish()
    }
}

impl FromIterator<(Timestamp, RunId)> for Deadlines {
    fn from_iter<I: IntoIterator<Item = (Timestamp, RunId)>>(all: I) -> Self {
        let mut deadlines = Self::default();
        for (due, run) in all {
            deadlines.insert(due, &run);
        }
        deadlines
    }
}

/// Some deadlines in order. Each consists of its time, the length of the run id, and the id. Has no
/// unused memory.
#[derive(Clone, Default)]
struct Chunk(Vec<u8>);

impl Chunk {
    fn all(&self) -> impl Iterator<Item = Deadline<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (deadline, after) = split_first(rest)?;
            rest = after;
            Some(deadline)
        })
    }

    /// Returns where the deadline begins. The error is the place where it would begin.
    fn find(&self, deadline: Deadline<'_>) -> Result<usize, usize> {
        let mut rest = &self.0[..];
        while let Some((found, after)) = split_first(rest) {
            match found.cmp(&deadline) {
                Ordering::Less => rest = after,
                Ordering::Equal => return Ok(self.0.len() - rest.len()),
                Ordering::Greater => break,
            }
        }
        Err(self.0.len() - rest.len())
    }

    /// Returns whether the deadline is new.
    fn insert(&mut self, deadline: Deadline<'_>) -> bool {
        let Err(at) = self.find(deadline) else {
            return false;
        };
        let (Timestamp(due), run) = deadline;
        let length = u16::try_from(run.len()).expect("a run id has a few hundred bytes at most");
        let bytes = HEADER_BYTES + run.len();
        self.0.reserve_exact(bytes);
        self.0.extend_from_slice(&due.to_be_bytes());
        self.0.extend_from_slice(&length.to_be_bytes());
        self.0.extend_from_slice(run);
        self.0[at..].rotate_right(bytes);
        true
    }

    /// Returns whether the deadline was there.
    fn remove(&mut self, deadline: Deadline<'_>) -> bool {
        let Ok(at) = self.find(deadline) else {
            return false;
        };
        self.0.drain(at..at + HEADER_BYTES + deadline.1.len());
        self.0.shrink_to_fit();
        true
    }

    /// Takes the second half of the deadlines.
    fn split_off_half(&mut self) -> Self {
        let mut kept = 0;
        for (_, run) in self.all() {
            if kept >= self.0.len() / 2 {
                break;
            }
            kept += HEADER_BYTES + run.len();
        }
        let end = Self(self.0.split_off(kept));
        self.0.shrink_to_fit();
        end
    }
}

/// Returns the first deadline, and the bytes behind it.
fn split_first(packed: &[u8]) -> Option<(Deadline<'_>, &[u8])> {
    let (due, rest) = packed.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (run, rest) = rest.split_at(usize::from(u16::from_be_bytes(*length)));
    Some(((Timestamp(u64::from_be_bytes(*due)), run), rest))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The memory that all chunks take.
    fn chunk_bytes(deadlines: &Deadlines) -> usize {
        let chunks = deadlines.chunks.iter();
        chunks
            .map(|chunk| size_of::<Chunk>() + chunk.0.capacity())
            .sum()
    }

    #[test]
    fn deadlines_stay_a_sorted_set_whatever_is_inserted_and_removed() {
        let (mut deadlines, mut expected) = (Deadlines::default(), BTreeSet::new());
        let mut random = 1_u64;
        let mut below = |end: u64| {
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(11);
            (random >> 33) % end
        };
        for round in 0..20_000 {
            let number = below(3_000);
            let length = usize::try_from(number % 60).unwrap();
            let run = RunId::from_stored(&format!("{number:0length$}"));
            let due = Timestamp(below(300));
            // The set grows for a while, and shrinks after that.
            let inserts = below(10) < if round < 10_000 { 8 } else { 1 };
            if inserts {
                deadlines.insert(due, &run);
                expected.insert((due, run));
            } else if let Some((due, run)) = expected.range((due, run)..).next().cloned() {
                deadlines.remove(due, &run);
                expected.remove(&(due, run));
            }
            if round % 500 == 0 {
                let found = deadlines.times().zip(deadlines.due_by(Timestamp(u64::MAX)));
                assert!(found.eq(expected.iter().cloned()), "round {round}");
                assert_eq!(deadlines.count(), expected.len());
                let mut chunks = deadlines.chunks.iter();
                assert!(chunks.all(|chunk| chunk.0.len() <= CHUNK_BYTES_MAX));
            }
        }
        assert!(expected.len() < 3_000, "most were removed again");
        let rebuilt: Deadlines = expected.into_iter().collect();
        assert_eq!(deadlines, rebuilt);
    }

    #[test]
    fn only_runs_with_an_earlier_deadline_or_the_same_one_are_due() {
        let run = RunId::from_stored;
        let all = [(7, "b"), (9, "a"), (7, "a"), (8, "c")];
        let all = all.map(|(due, id)| (Timestamp(due), run(id)));
        let deadlines: Deadlines = all.into_iter().collect();
        let due_by = |time| deadlines.due_by(Timestamp(time)).collect::<Vec<_>>();
        assert_eq!(due_by(6), []);
        assert_eq!(due_by(8), ["a", "b", "c"].map(run));
        assert_ne!(deadlines, Deadlines::default());
    }

    #[test]
    fn a_sleeping_run_takes_few_bytes_more_than_its_id_and_none_after_it_has_ended() {
        const RUNS: u64 = 20_000;
        let run = |number: u64| RunId::from_stored(&format!("sleeper-{number:05}"));
        // Eight runs wake up at a time, but they fall asleep in another order.
        let due = |number: u64| Timestamp(number / 8);
        let mut deadlines = Deadlines::default();
        for number in (0..RUNS).map(|number| number * 7_919 % RUNS) {
            deadlines.insert(due(number), &run(number));
        }
        let bytes = chunk_bytes(&deadlines);
        assert!(bytes < 20_000 * 25, "{bytes} bytes");

        for number in (0..RUNS).filter(|number| number % 100 > 0) {
            deadlines.remove(due(number), &run(number));
        }
        let bytes = chunk_bytes(&deadlines);
        assert!(bytes < 200 * 30, "{bytes} bytes for the 200 that are left");
    }
}
