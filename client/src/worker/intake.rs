//! `Intake`: decides how many runs a worker without a capacity accepts, so that it takes a backlog gradually.
//!
//! The *window* is the number of runs that the worker may drive, over all partitions. It grows by a little with each
//! tick, and by one with each sign of progress, as far as the memory allows. It shrinks while it is not used. Nodes get
//! only a part of it as credit in advance.
//!
//! Invariant: the intake never stops below `RUNS_MAX`, because steps may wait for runs that have not begun.

mod memory_use;

use std::{mem, time::Duration};

use tokio::time::Instant;

use memory_use::MemoryUse;

/// The number of runs of one partition that are driven at the same time. Suspended runs do not count.
pub(super) const RUNS_MAX: u64 = 2_048;
pub(super) const TICK: Duration = Duration::from_millis(100);
/// The number of runs that an idle worker accepts at once.
const FIRST_WINDOW: u64 = 64;
const GROWTH_PER_TICK: u64 = 5;
/// The most credit that a partition gets in advance.
const AHEAD_MAX: u64 = 512;
/// If no run has arrived for this long, none is on its way, and the credit of a partition can be corrected.
const QUIET_TICKS: u32 = 10;
/// If no run has ended for this long, new ones may use a part of the memory that is kept in reserve.
const STALLED_TICKS: u32 = 50;
/// If no run has ended for this long, a full window gets one more place, even without memory for it. Short runs, such as
/// those that handle a signal, then pass through this place.
const STUCK_TICKS: u32 = 300;
/// The same the first time, if one run still fits.
const FIRST_STUCK_TICKS: u32 = 20;
/// A partition that has had no credit for this long goes before the others.
const STARVED_TICKS: u32 = 10;
/// A partition that does not use new credit for this long has no backlog.
const FRESH_TICKS: u32 = 3;
/// A worker without runs reads its memory only this often.
const IDLE_TICKS: u32 = 10;

/// A change of the credit of one partition.
pub(super) struct Offer {
    /// What is added to the total.
    pub(super) more: u64,
    /// How much of the new total is unused, if the node has to correct its count.
    pub(super) unused: Option<u64>,
}

#[derive(Default, Clone)]
struct Partition {
    held: u64,
    unused: u64,
    /// The credit that it should have in advance, to hide round trips.
    ahead: u64,
    newest_fence: u64,
    /// The signs of progress since the last tick.
    progress: u64,
    quiet_ticks: u32,
    starved_ticks: u32,
    /// Counts down after the partition has got credit.
    fresh_ticks: u32,
}

pub(super) struct Intake {
    partitions: Vec<Partition>,
    window: u64,
    /// The window grows only up to this number of runs.
    fitting_in_memory: u64,
    memory: MemoryUse,
    /// The most runs that were held since the last tick.
    peak: u64,
    /// The runs that have ended or were suspended since the last tick.
    ended: u64,
    ticks_without_end: u32,
    idle_ticks: u32,
    next_tick: Option<Instant>,
}

impl Intake {
    pub(super) fn new(partitions: u32) -> Self {
        Self {
            partitions: vec![Partition::default(); partitions as usize],
            window: 0,
            fitting_in_memory: 0,
            memory: MemoryUse::default(),
            peak: 0,
            ended: 0,
            ticks_without_end: 0,
            idle_ticks: 0,
            next_tick: None,
        }
    }

    /// A new stream begins without credit.
    pub(super) fn open(&mut self, partition: u32) {
        let partition = self.partition(partition);
        partition.unused = 0;
        partition.newest_fence = 0;
    }

    /// A run that is sent again uses no further credit.
    pub(super) fn note_arrival(&mut self, partition: u32, fence: u64) {
        let partition = self.partition(partition);
        partition.quiet_ticks = 0;
        if fence > partition.newest_fence {
            partition.newest_fence = fence;
            partition.unused = partition.unused.saturating_sub(1);
        }
    }

    pub(super) fn note_end(&mut self, partition: u32) {
        self.ended += 1;
        self.ticks_without_end = 0;
        self.note_progress(partition);
    }

    pub(super) fn note_progress(&mut self, partition: u32) {
        let partition = self.partition(partition);
        partition.progress += 1;
        partition.ahead = partition.ahead.max(partition.progress.min(AHEAD_MAX));
        self.grow_to(self.window + 1);
    }

    /// Decides the credit of a partition of which the worker holds this number of runs.
    pub(super) fn offer(&mut self, partition: u32, held: u64) -> Offer {
        self.partition(partition).held = held;
        self.peak = self.peak.max(self.held());
        let all_ahead = self.ahead().max(1);
        let room = self.window.saturating_sub(self.held()).min(all_ahead);
        let more_max = self.places_for(partition, room);
        let partition = self.partition(partition);
        let share = (room * partition.ahead).div_ceil(all_ahead);
        let share = share.min(RUNS_MAX.saturating_sub(held));
        let more = share.saturating_sub(partition.unused).min(more_max);
        partition.unused += more;
        if more > 0 {
            partition.fresh_ticks = FRESH_TICKS;
        }
        if partition.unused > 0 || held >= RUNS_MAX {
            partition.starved_ticks = 0;
        }
        let is_quiet = partition.quiet_ticks >= QUIET_TICKS;
        if is_quiet {
            partition.quiet_ticks = 0;
            partition.unused = partition.unused.min(share);
        }
        Offer {
            more,
            unused: is_quiet.then_some(partition.unused),
        }
    }

    /// With fewer places than partitions, those take turns. Credit that stays unused does not count for long, so that an
    /// idle worker can get a run from each partition at once.
    fn places_for(&self, partition: u32, room: u64) -> u64 {
        if room >= self.partitions.len() as u64 {
            return room;
        }
        let starved_ticks = self.partitions[partition as usize - 1].starved_ticks;
        let claims = self.partitions.iter().filter(|other| {
            let has_stream = other.quiet_ticks <= QUIET_TICKS; // `offer` resets it
            let goes_first = has_stream && other.starved_ticks > starved_ticks.max(STARVED_TICKS);
            goes_first || (other.fresh_ticks > 0 && other.unused > 0)
        });
        room.saturating_sub(claims.count() as u64)
    }

    /// Does nothing if the stream of another partition has just called it. Ticks that were missed are not caught up.
    pub(super) fn tick(&mut self, now: Instant, available_bytes: impl FnOnce() -> Option<u64>) {
        let due = self.next_tick.unwrap_or(now);
        if now < due {
            return;
        }
        self.next_tick = Some((due + TICK).max(now + TICK / 2));
        let ahead_min = FIRST_WINDOW.div_ceil(self.partitions.len() as u64);
        for partition in &mut self.partitions {
            let progress = mem::take(&mut partition.progress);
            partition.ahead = progress
                .max(partition.ahead * 3 / 4)
                .clamp(ahead_min, AHEAD_MAX);
            partition.quiet_ticks = partition.quiet_ticks.saturating_add(1);
            partition.starved_ticks = partition.starved_ticks.saturating_add(1);
            partition.fresh_ticks = partition.fresh_ticks.saturating_sub(1);
        }
        self.memory.note_runs(self.peak, mem::take(&mut self.ended));
        if self.memory.is_idle() {
            self.rest(available_bytes);
        } else {
            self.adapt(available_bytes());
        }
        self.peak = self.held();
    }

    /// The next runs may be of another kind, so the worker begins as a new one does.
    fn rest(&mut self, available_bytes: impl FnOnce() -> Option<u64>) {
        if self.idle_ticks == 0 {
            self.fitting_in_memory = self.memory.count_fitting(available_bytes());
        }
        self.idle_ticks = (self.idle_ticks + 1) % IDLE_TICKS;
        self.ticks_without_end = 0;
        self.window = self.fitting_in_memory.clamp(1, FIRST_WINDOW);
    }

    fn adapt(&mut self, available_bytes: Option<u64>) {
        self.idle_ticks = 0;
        self.fitting_in_memory = self.memory.count_fitting(available_bytes);
        self.window -= self.window.saturating_sub(self.needed()).div_ceil(8);
        self.grow_to(FIRST_WINDOW.max(self.window + GROWTH_PER_TICK));
        if available_bytes.is_some_and(|bytes| self.memory.has_become_scarcer(bytes)) {
            self.shrink();
        }
        self.ticks_without_end = self.ticks_without_end.wrapping_add(1);
        if self.window <= self.held() {
            self.widen_if_stalled();
        }
    }

    /// Gives up at most a quarter of the places in use, because something else than runs may have taken the memory.
    fn shrink(&mut self) {
        let kept = self.fitting_in_memory.max(self.peak * 3 / 4).max(1);
        self.window = self.window.min(kept);
        for partition in &mut self.partitions {
            partition.quiet_ticks = partition.quiet_ticks.max(QUIET_TICKS); // takes its credit back
        }
    }

    fn widen_if_stalled(&mut self) {
        let fitting = self.memory.count_fitting_in_reserve();
        let more = match self.ticks_without_end {
            FIRST_STUCK_TICKS => u64::from(fitting > 0),
            ticks if ticks.is_multiple_of(STUCK_TICKS) => (fitting / 2).max(1),
            ticks if ticks.is_multiple_of(STALLED_TICKS) => fitting / 2,
            _ => 0,
        };
        if more > 0 {
            self.window = self.held() + more.min(FIRST_WINDOW);
        }
    }

    fn grow_to(&mut self, wanted: u64) {
        let allowed = wanted.min(self.needed()).min(self.fitting_in_memory);
        self.window = self.window.max(allowed);
    }

    /// A larger window would not be used.
    fn needed(&self) -> u64 {
        self.peak + self.ahead()
    }

    fn held(&self) -> u64 {
        self.partitions.iter().map(|partition| partition.held).sum()
    }

    fn ahead(&self) -> u64 {
        self.partitions
            .iter()
            .map(|partition| partition.ahead)
            .sum()
    }

    fn partition(&mut self, number: u32) -> &mut Partition {
        &mut self.partitions[number as usize - 1]
    }
}

#[cfg(test)]
mod tests;
