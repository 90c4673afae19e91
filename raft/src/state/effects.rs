//! The queue of effects from the state thread to the leader: in log order, bounded, and never blocking.
//!
//! If the reader is slow, the queue replaces its effects by a set of what the reader has to read again. If that set is
//! full too, the reader has to read everything. Nothing is lost, since rows contain the same information.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::failpoints;
use crate::machine::Machine;

/// The effects of a few hundred entries of a busy group: a few MiB at most.
const EFFECTS_MAX: usize = 65_536;
const DIRTY_MAX: usize = 65_536;
/// This many effects wake the reader even if none is urgent.
const UNANNOUNCED_MAX: usize = 256;

/// A batch of effects, or what replaces lost ones. Each has the index of the last entry that it covers.
pub enum EffectBatch<M: Machine> {
    Effects(u64, Vec<M::Effect>),
    /// Effects were lost: read these again.
    Dirty(u64, BTreeSet<M::Dirty>),
    /// Too many effects were lost: read everything again.
    Everything(u64),
}

/// The reading end of the queue. A group has one reader.
pub struct Effects<M: Machine> {
    queue: Arc<EffectQueue<M>>,
}

impl<M: Machine> Effects<M> {
    pub(super) fn new(queue: &Arc<EffectQueue<M>>) -> Self {
        Self {
            queue: Arc::clone(queue),
        }
    }

    /// Waits for the next batch. `None`: the group is closed. A batch without urgent effects that arrives meanwhile does
    /// not end the wait, but the next call returns it at once.
    pub async fn next(&mut self) -> Option<EffectBatch<M>> {
        loop {
            let arrived = self.queue.arrived.notified();
            match self.queue.take() {
                Taken::Batch(batch) => return Some(batch),
                Taken::Closed => return None,
                Taken::Nothing => arrived.await,
            }
        }
    }

    pub fn try_next(&mut self) -> Option<EffectBatch<M>> {
        match self.queue.take() {
            Taken::Batch(batch) => Some(batch),
            Taken::Closed | Taken::Nothing => None,
        }
    }
}

enum Taken<M: Machine> {
    Batch(EffectBatch<M>),
    Nothing,
    Closed,
}

/// The writing end of the queue.
pub(super) struct EffectQueue<M: Machine> {
    waiting: Mutex<Waiting<M>>,
    arrived: Notify,
    effects_max: usize,
    dirty_max: usize,
}

struct Waiting<M: Machine> {
    batches: VecDeque<(u64, Vec<M::Effect>)>,
    /// How many effects are in `batches`.
    effects: usize,
    dirty: BTreeSet<M::Dirty>,
    is_everything_dirty: bool,
    /// The last entry with effects.
    index: u64,
    is_closed: bool,
}

impl<M: Machine> EffectQueue<M> {
    pub(super) fn new() -> Arc<Self> {
        Self::bounded(EFFECTS_MAX, DIRTY_MAX)
    }

    pub(super) fn bounded(effects_max: usize, dirty_max: usize) -> Arc<Self> {
        let waiting = Waiting {
            batches: VecDeque::new(),
            effects: 0,
            dirty: BTreeSet::new(),
            is_everything_dirty: false,
            index: 0,
            is_closed: false,
        };
        Arc::new(Self {
            waiting: Mutex::new(waiting),
            arrived: Notify::new(),
            effects_max,
            dirty_max,
        })
    }

    pub(super) fn push(&self, index: u64, effects: Vec<M::Effect>) {
        if effects.is_empty() {
            return;
        }
        // A test makes this point fail to let the queue overflow.
        let is_full = failpoints::reach_at("apply::before-effects", Path::new("")).is_err();
        let mut waiting = self.waiting.lock();
        waiting.index = index;
        let has_overflowed = is_full || waiting.is_everything_dirty || !waiting.dirty.is_empty();
        if !has_overflowed && waiting.effects + effects.len() <= self.effects_max {
            waiting.effects += effects.len();
            let can_wait = waiting.effects < UNANNOUNCED_MAX && !effects.iter().any(M::is_urgent);
            waiting.batches.push_back((index, effects));
            if can_wait {
                return;
            }
        } else {
            self.overflow(&mut waiting, &effects);
        }
        drop(waiting);
        self.arrived.notify_one();
    }

    /// Makes the reader read everything again, after a snapshot was installed.
    pub(super) fn push_everything(&self, index: u64) {
        let mut waiting = self.waiting.lock();
        waiting.batches.clear();
        waiting.effects = 0;
        waiting.dirty.clear();
        waiting.is_everything_dirty = true;
        waiting.index = index;
        drop(waiting);
        self.arrived.notify_one();
    }

    pub(super) fn close(&self) {
        self.waiting.lock().is_closed = true;
        self.arrived.notify_one();
    }

    /// Replaces all effects by what the reader has to read again.
    fn overflow(&self, waiting: &mut Waiting<M>, effects: &[M::Effect]) {
        let earlier = std::mem::take(&mut waiting.batches);
        waiting.effects = 0;
        if waiting.is_everything_dirty {
            return;
        }
        let earlier = earlier.iter().flat_map(|(_, effects)| effects);
        waiting.dirty.extend(earlier.chain(effects).map(M::dirty));
        if waiting.dirty.len() > self.dirty_max {
            waiting.dirty.clear();
            waiting.is_everything_dirty = true;
        }
    }

    fn take(&self) -> Taken<M> {
        let mut waiting = self.waiting.lock();
        let index = waiting.index;
        if std::mem::take(&mut waiting.is_everything_dirty) {
            return Taken::Batch(EffectBatch::Everything(index));
        }
        if !waiting.dirty.is_empty() {
            let dirty = std::mem::take(&mut waiting.dirty);
            return Taken::Batch(EffectBatch::Dirty(index, dirty));
        }
        match waiting.batches.pop_front() {
            Some((index, effects)) => {
                waiting.effects -= effects.len();
                Taken::Batch(EffectBatch::Effects(index, effects))
            }
            None if waiting.is_closed => Taken::Closed,
            None => Taken::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use std::{collections::BTreeMap, task::Poll};

    use super::*;
    use crate::dice::Dice;
    use crate::environment::EntryStamp;
    use crate::machine::{Applied, Encoded, Fault};
    use crate::state::{Overlay, RowSnapshot};

    /// A machine whose effects are ids.
    struct Ids;

    impl Machine for Ids {
        type Command = ();
        type Reply = ();
        type Effect = u64;
        type Dirty = u64;

        fn encode((): &()) -> Encoded {
            Encoded::Item(Bytes::new())
        }

        fn entry(_: EntryStamp, _: &[Bytes]) -> Bytes {
            Bytes::new()
        }

        fn apply(
            &mut self,
            _: &mut Overlay<'_>,
            _: u64,
            _: &Bytes,
        ) -> Result<Applied<(), u64>, Fault> {
            Err(Fault("nothing can be applied".to_owned()))
        }

        fn rebuild(&mut self, _: &RowSnapshot<'_>) {}

        fn is_urgent(effect: &u64) -> bool {
            *effect > 0
        }

        fn dirty(effect: &u64) -> u64 {
            *effect
        }

        const LEVEL_MIN: u32 = 1;
        const LEVEL_MAX: u32 = 1;
    }

    /// The ids that the reader still has to read, with the index of their last change.
    #[derive(Default)]
    struct Unread(BTreeMap<u64, u64>);

    impl Unread {
        /// Reading the rows as of `index` shows all changes up to it.
        fn read(&mut self, id: u64, index: u64) {
            if self.0.get(&id).is_some_and(|changed| *changed <= index) {
                self.0.remove(&id);
            }
        }

        fn receive(&mut self, batch: EffectBatch<Ids>) -> &'static str {
            match batch {
                EffectBatch::Effects(index, effects) => {
                    for id in effects {
                        self.read(id, index);
                    }
                    "effects"
                }
                EffectBatch::Dirty(index, all) => {
                    for id in all {
                        self.read(id, index);
                    }
                    "dirty"
                }
                EffectBatch::Everything(index) => {
                    self.0.retain(|_, changed| *changed > index);
                    "everything"
                }
            }
        }
    }

    #[tokio::test]
    async fn effects_that_are_not_urgent_wake_the_reader_only_when_there_are_many() {
        for last in [vec![7], vec![0; UNANNOUNCED_MAX - 1]] {
            let queue = EffectQueue::<Ids>::new();
            let mut reader = Effects::new(&queue);
            let mut next = std::pin::pin!(reader.next());
            assert!(futures::poll!(&mut next).is_pending());
            queue.push(1, vec![0]);
            assert!(futures::poll!(&mut next).is_pending());
            queue.push(2, last);
            let first = futures::poll!(&mut next);
            assert!(matches!(
                first,
                Poll::Ready(Some(EffectBatch::Effects(1, _)))
            ));
        }
    }

    #[test]
    fn a_full_queue_loses_no_change_and_stays_bounded() {
        let queue = EffectQueue::<Ids>::bounded(4, 16);
        let mut reader = Effects::new(&queue);
        let (mut unread, mut dice, mut seen) = (Unread::default(), Dice::new(1), BTreeMap::new());
        for index in 1..=10_000 {
            let effects: Vec<u64> = (0..dice.below(4)).map(|_| dice.below(60)).collect();
            unread.0.extend(effects.iter().map(|id| (*id, index)));
            queue.push(index, effects);
            {
                let waiting = queue.waiting.lock();
                let batches: usize = waiting.batches.iter().map(|(_, b)| b.len()).sum();
                assert_eq!(batches, waiting.effects);
                assert!(waiting.effects <= 4 && waiting.dirty.len() <= 16);
            }
            // The reader is fast for a while, and then slow.
            let reads = if (index / 100) % 3 == 0 {
                2
            } else {
                dice.below(12) / 11
            };
            for batch in (0..reads).filter_map(|_| reader.try_next()) {
                *seen.entry(unread.receive(batch)).or_insert(0) += 1;
            }
        }
        queue.close();
        while let Some(batch) = reader.try_next() {
            unread.receive(batch);
        }
        assert_eq!(unread.0, BTreeMap::new(), "changes that the reader missed");
        assert!(
            seen.len() == 3 && seen.values().all(|count| *count > 50),
            "{seen:?}"
        );
    }
}
