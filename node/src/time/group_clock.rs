//! `GroupClock`: the clock of a consensus group, which gives log entries their time.
//!
//! Within an epoch the group clock is an anchor plus monotonic time. It is slewed by at most 10 ms per second, so a
//! wall clock that jumps does not move it. It never goes back and never stops. Followers hear it from the leader, so
//! that the next leader continues it.
//!
//! If most nodes are far ahead of it, their clocks are wrong, or time has passed that no node has measured, for example
//! because all machines were off. The group clock jumps to them only if they are known to be right: see
//! [`GroupClock::confirmed_jump`].

use std::sync::Arc;

use parking_lot::Mutex;

use holdfast_raft::{Clock, EntryStamp, StampSource};
use holdfast_scheduler::{ids::FeatureLevel, levels, time::Timestamp};

const SLEW_PER_SECOND_MS: i64 = 10;
/// To slew away more than this would take a quarter of an hour or longer.
const SLEWED_MAX_MS: i64 = 10_000;
/// The clocks of other nodes may be out of date for a moment, for example after a suspend.
const FAR_BEHIND_FOR_MS: u64 = 5_000;
const SYNCHRONIZED_FOR_MS: u64 = 60_000;
/// How far a new leader follows the other nodes at once if no process has measured the time since the last one: as long
/// as all nodes usually need to restart.
const RESTART_MAX_MS: i64 = 600_000;

/// The clock of one group. It runs only while this node acts as its leader.
pub struct GroupClock {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    leading: Option<Leading>,
    /// What the group clock was when this node last knew it. `None` since its start.
    known: Option<Reading>,
}

/// The group clock at a moment of the clocks of this machine.
#[derive(Debug, Clone, Copy)]
struct Reading {
    group_ms: u64,
    mono_ms: u64,
    suspended_ms: u64,
}

impl Reading {
    fn now(self, mono_ms: u64) -> u64 {
        self.group_ms
            .saturating_add(mono_ms.saturating_sub(self.mono_ms))
    }
}

#[derive(Debug, Clone, Copy)]
struct Leading {
    epoch: u64,
    base_ms: u64,
    base_mono_ms: u64,
    /// The distance to the median that is still to be slewed. It is positive if the group clock is behind.
    behind_ms: i64,
    /// Set while the group clock is too far behind to be slewed.
    gap: Option<Gap>,
    /// How long this machine had been suspended when the group clock was right. `None` if that was before its process.
    suspended_ms: Option<u64>,
    level: FeatureLevel,
}

/// The distance to the clocks of most nodes, which are far ahead of the group clock.
#[derive(Debug, Clone, Copy)]
struct Gap {
    ms: i64,
    may_close_at_mono_ms: u64,
    /// Whether the group clock has gone on without the jump, because the other clocks are not known to be right.
    is_refused: bool,
}

impl Leading {
    fn now(&self, mono_ms: u64) -> u64 {
        let elapsed = mono_ms.saturating_sub(self.base_mono_ms);
        let elapsed_signed = i64::try_from(elapsed).unwrap_or(i64::MAX);
        let slew_max = elapsed_signed.saturating_mul(SLEW_PER_SECOND_MS) / 1000;
        let slew = self.behind_ms.clamp(-slew_max, slew_max);
        (self.base_ms.saturating_add(elapsed)).saturating_add_signed(slew)
    }

    /// Continues from this time.
    fn set(&mut self, group_ms: u64, mono_ms: u64) {
        (self.base_ms, self.base_mono_ms) = (group_ms, mono_ms);
        (self.behind_ms, self.gap) = (0, None);
    }
}

impl GroupClock {
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            state: Mutex::default(),
        }
    }

    fn reading(&self, group_ms: u64) -> Reading {
        Reading {
            group_ms,
            mono_ms: self.clock.mono_ms(),
            suspended_ms: self.clock.suspended_ms(),
        }
    }

    /// Starts the group clock, after the `BecomeLeader` of this node was applied at `epoch`.
    ///
    /// `stored` is the time in the rows. It is as old as the last entry, and the claim takes a while to commit, too. So
    /// the clock continues from what the last leader has sent, and starts at the median of the wall clocks if that is a
    /// little later. Otherwise entries would have times in the past until this is slewed away.
    pub fn start_leading(
        &self,
        epoch: u64,
        stored: Timestamp,
        median_ms: Option<u64>,
        level: FeatureLevel,
    ) {
        let mono_ms = self.clock.mono_ms();
        let mut state = self.state.lock();
        let measured_ms = state.known.map_or(0, |known| known.now(mono_ms));
        let measured_ms = measured_ms.max(stored.0);
        let median_ms = median_ms.unwrap_or_default();
        let behind_ms = difference(median_ms, measured_ms);
        let followed_max_ms = match state.known {
            _ if stored == Timestamp::default() => i64::MAX,
            Some(_) => SLEWED_MAX_MS,
            None => RESTART_MAX_MS,
        };
        let is_followed = behind_ms <= followed_max_ms;
        let gap = Gap {
            ms: behind_ms,
            may_close_at_mono_ms: mono_ms,
            is_refused: false,
        };
        state.leading = Some(Leading {
            epoch,
            base_ms: if is_followed {
                median_ms.max(measured_ms)
            } else {
                measured_ms
            },
            base_mono_ms: mono_ms,
            behind_ms: 0,
            gap: (!is_followed).then_some(gap),
            suspended_ms: state.known.map(|known| known.suspended_ms),
            level,
        });
    }

    /// Stops the clock. From now on entries of this node carry client commands only, and no time.
    pub fn stop_leading(&self) {
        let mut state = self.state.lock();
        if let Some(leading) = state.leading.take() {
            state.known = Some(self.reading(leading.now(self.clock.mono_ms())));
        }
    }

    /// Writes this feature level on the entries of this node from now on. Does nothing on a follower.
    pub fn raise_level(&self, level: FeatureLevel) {
        if let Some(leading) = self.state.lock().leading.as_mut() {
            leading.level = leading.level.max(level);
        }
    }

    /// The epoch under which this node acts as leader.
    pub fn epoch(&self) -> Option<u64> {
        self.state.lock().leading.map(|leading| leading.epoch)
    }

    /// The group clock, if this node acts as leader.
    pub fn now(&self) -> Option<Timestamp> {
        let leading = self.state.lock().leading;
        leading.map(|leading| Timestamp(leading.now(self.clock.mono_ms())))
    }

    /// The group clock. A follower knows it from the leader. If it has heard none since its start, it takes the median
    /// of the wall clocks, so that no keys expire early if only its own one is wrong. `offsets_ms` are the other wall
    /// clocks minus the monotonic clock of this node. Rows may have a later time.
    pub fn approximate_now(&self, offsets_ms: impl FnOnce() -> Vec<i64>) -> Timestamp {
        let mono_ms = self.clock.mono_ms();
        let known = self.state.lock().known;
        let known = known.map(|known| Timestamp(known.now(mono_ms)));
        self.now().or(known).unwrap_or_else(|| {
            let others = offsets_ms().into_iter();
            let others = others.map(|offset| mono_ms.saturating_add_signed(offset));
            Timestamp(median_wall_ms(self.clock.wall_ms(), others))
        })
    }

    /// Starts to slew toward the median of the wall clocks of a quorum, unless it is too far ahead. Returns how far the
    /// group clock is ahead of the median, in milliseconds.
    pub fn slew_toward(&self, median_ms: u64) -> i64 {
        let mut state = self.state.lock();
        let Some(leading) = state.leading.as_mut() else {
            return 0;
        };
        let mono_ms = self.clock.mono_ms();
        let gap = leading.gap;
        leading.set(leading.now(mono_ms), mono_ms);
        let behind_ms = difference(median_ms, leading.base_ms);
        if behind_ms <= SLEWED_MAX_MS {
            leading.behind_ms = behind_ms;
            leading.suspended_ms = Some(self.clock.suspended_ms());
        } else {
            let new = Gap {
                ms: behind_ms,
                may_close_at_mono_ms: mono_ms.saturating_add(FAR_BEHIND_FOR_MS),
                is_refused: false,
            };
            leading.gap = Some(Gap {
                ms: behind_ms,
                ..gap.unwrap_or(new)
            });
        }
        -behind_ms
    }

    /// Whether a time service has kept the clock of this machine right for long enough. Call this regularly, because
    /// breaks are noticed only then.
    pub fn is_synchronized(&self) -> bool {
        self.clock.synchronized_for_ms() >= SYNCHRONIZED_FOR_MS
    }

    /// How far most nodes are ahead of the group clock, if it does not follow them.
    pub fn gap_ms(&self) -> Option<u64> {
        let gap = self.state.lock().leading?.gap?;
        u64::try_from(gap.ms).ok()
    }

    /// Whether a jump is being decided or recorded, so that the time of the next entry may be far too early.
    pub fn is_about_to_jump(&self) -> bool {
        let gap = self.state.lock().leading.and_then(|leading| leading.gap);
        gap.is_some_and(|gap| !gap.is_refused && gap.may_close_at_mono_ms <= self.clock.mono_ms())
    }

    /// The time to which the group clock has to jump: the median of the wall clocks, if it is known to be right. A
    /// suspend of this machine explains it, or a time service keeps the clock of this machine right, which shows the
    /// same, or a person has accepted all times until `accepted`.
    pub fn confirmed_jump(&self, accepted: Timestamp) -> Option<Timestamp> {
        let mono_ms = self.clock.mono_ms();
        let mut state = self.state.lock();
        let leading = state.leading.as_mut()?;
        let median_ms = leading.now(mono_ms).saturating_add_signed(leading.gap?.ms);
        let gap = leading.gap.as_mut()?;
        if mono_ms < gap.may_close_at_mono_ms {
            return None;
        }
        let was_suspended = leading.suspended_ms.is_some_and(|before_ms| {
            let suspended_ms = difference(self.clock.suspended_ms(), before_ms);
            gap.ms <= suspended_ms.saturating_add(SLEWED_MAX_MS)
        });
        let own_error_ms = difference(self.clock.wall_ms(), median_ms);
        let is_synchronized = self.is_synchronized() && own_error_ms.abs() <= SLEWED_MAX_MS;
        let is_accepted = median_ms <= accepted.0;
        if was_suspended || is_synchronized || is_accepted {
            return Some(Timestamp(median_ms));
        }
        if !std::mem::replace(&mut gap.is_refused, true) {
            tracing::warn!(
                epoch = leading.epoch,
                behind_ms = gap.ms,
                "most nodes are far ahead of the group clock, and it does not follow them until their clocks are synchronized; `holdfast cluster status` says what to do"
            );
        }
        None
    }

    /// Continues from this time, after the jump was recorded in the rows.
    pub fn jump_to(&self, time: Timestamp) {
        let mono_ms = self.clock.mono_ms();
        if let Some(leading) = self.state.lock().leading.as_mut() {
            leading.set(leading.now(mono_ms).max(time.0), mono_ms);
            leading.suspended_ms = Some(self.clock.suspended_ms());
        }
    }
}

fn difference(left: u64, right: u64) -> i64 {
    let difference = i128::from(left) - i128::from(right);
    i64::try_from(difference).unwrap_or(if difference > 0 { i64::MAX } else { i64::MIN })
}

impl StampSource for GroupClock {
    fn stamp(&self) -> EntryStamp {
        let leading = self.state.lock().leading;
        let (epoch, at_ms, level) = leading.map_or((0, 0, levels::FIRST), |leading| {
            let now = leading.now(self.clock.mono_ms());
            (leading.epoch, now, leading.level)
        });
        // No command of this node is applied by older rules, not even one that it proposes before its epoch begins.
        let level = level.max(levels::OLDEST_SERVED).0;
        EntryStamp {
            epoch,
            at_ms,
            level,
        }
    }

    fn hear(&self, at_ms: u64) {
        let reading = self.reading(at_ms);
        self.state.lock().known = Some(reading);
    }
}

/// The median of the wall clock of this node and the known wall clocks of others. Of an even number it is the lower
/// middle one, so that half of the nodes alone cannot move time ahead.
pub fn median_wall_ms(own_ms: u64, others_ms: impl IntoIterator<Item = u64>) -> u64 {
    let mut clocks: Vec<u64> = others_ms.into_iter().collect();
    clocks.push(own_ms);
    clocks.sort_unstable();
    clocks[(clocks.len() - 1) / 2]
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const START_MS: u64 = 1_000_000;

    /// The clocks of a machine, which the test sets.
    #[derive(Default)]
    struct ManualClock {
        mono_ms: AtomicU64,
        /// How far the wall clock is ahead of the time that has really passed since `START_MS`.
        wrong_ms: AtomicU64,
        suspended_ms: AtomicU64,
        synchronized_for_ms: AtomicU64,
    }

    impl ManualClock {
        fn pass(&self, ms: u64) {
            self.mono_ms.fetch_add(ms, Ordering::Relaxed);
        }
    }

    impl Clock for ManualClock {
        fn wall_ms(&self) -> u64 {
            let wrong_ms = self.wrong_ms.load(Ordering::Relaxed);
            START_MS + self.mono_ms() + self.suspended_ms() + wrong_ms
        }
        fn mono_ms(&self) -> u64 {
            self.mono_ms.load(Ordering::Relaxed)
        }
        fn suspended_ms(&self) -> u64 {
            self.suspended_ms.load(Ordering::Relaxed)
        }
        fn synchronized_for_ms(&self) -> u64 {
            self.synchronized_for_ms.load(Ordering::Relaxed)
        }
    }

    const NOTHING: Timestamp = Timestamp(0);

    /// A machine whose group clock shows the right time, in a cluster whose other clocks show the same as its own.
    fn leader() -> (Arc<ManualClock>, GroupClock) {
        let machine = Arc::new(ManualClock::default());
        let clock = GroupClock::new(Arc::clone(&machine) as Arc<dyn Clock>);
        clock.start_leading(1, Timestamp(START_MS), None, levels::NEWEST);
        clock.slew_toward(machine.wall_ms());
        (machine, clock)
    }

    /// Lets a leader check its clock each second. Returns how far it is ahead of the measured time in the end.
    fn ahead_after(
        seconds: u64,
        (machine, clock): &(Arc<ManualClock>, GroupClock),
        accepted: Timestamp,
    ) -> u64 {
        for _ in 0..seconds {
            machine.pass(1_000);
            clock.slew_toward(machine.wall_ms());
            if let Some(to) = clock.confirmed_jump(accepted) {
                clock.jump_to(to);
            }
        }
        clock.now().unwrap().0 - START_MS - machine.mono_ms()
    }

    fn stamp_of(clock: &GroupClock) -> (u64, u64, u32) {
        let EntryStamp {
            epoch,
            at_ms,
            level,
        } = clock.stamp();
        (epoch, at_ms, level)
    }

    #[test]
    fn a_follower_stamps_no_time_and_knows_that_of_the_leader() {
        let machine = Arc::new(ManualClock::default());
        let clock = GroupClock::new(Arc::clone(&machine) as Arc<dyn Clock>);
        assert_eq!(stamp_of(&clock), (0, 0, 9));
        assert_eq!(clock.approximate_now(Vec::new), Timestamp(START_MS));
        clock.hear(400);
        machine.pass(100);
        assert_eq!(clock.approximate_now(Vec::new), Timestamp(500));
        clock.start_leading(9, Timestamp(400), None, levels::RELEASE_0_1_0);
        assert_eq!(stamp_of(&clock), (9, 500, 9), "old data rises at once");
        clock.raise_level(FeatureLevel(10));
        assert_eq!(stamp_of(&clock), (9, 500, 10));
        clock.stop_leading();
        machine.pass(100);
        assert_eq!(stamp_of(&clock), (0, 0, 9));
        assert_eq!(clock.approximate_now(Vec::new), Timestamp(600));
    }

    #[test]
    fn a_follower_with_a_wrong_clock_takes_the_time_of_the_other_nodes() {
        let machine = Arc::new(ManualClock::default());
        machine.pass(100);
        let clock = GroupClock::new(machine);
        let now = clock.approximate_now(|| vec![500_000, 500_001]);
        assert_eq!(now, Timestamp(500_101));
    }

    #[test]
    fn the_clock_of_a_new_leader_is_not_behind_by_the_time_that_its_claim_took() {
        let started_at = |stored_ms, median_ms| {
            let clock = GroupClock::new(Arc::new(ManualClock::default()));
            clock.start_leading(1, Timestamp(stored_ms), median_ms, levels::NEWEST);
            clock.stamp().at_ms
        };
        assert_eq!(started_at(1_000, Some(1_500)), 1_500);
        assert_eq!(started_at(1_000, Some(900)), 1_000, "it never goes back");
        assert_eq!(started_at(1_000, None), 1_000);
        assert_eq!(
            started_at(0, Some(9 * HOUR_MS)),
            9 * HOUR_MS,
            "a new cluster"
        );
    }

    #[test]
    fn the_group_clock_is_slewed_by_ten_milliseconds_a_second_and_never_goes_back() {
        let (machine, clock) = leader();
        assert_eq!(clock.slew_toward(START_MS + 9_000), -9_000);
        machine.pass(1_000);
        assert_eq!(clock.now(), Some(Timestamp(START_MS + 1_010)));
        clock.slew_toward(0);
        let mut last = clock.now().unwrap();
        for _ in 1_001..3_000 {
            machine.pass(1);
            let now = clock.now().unwrap();
            assert!(now >= last);
            last = now;
        }
        assert_eq!(last, Timestamp(START_MS + 1_010 + 1_999 - 19));
    }

    #[test]
    fn slewing_ends_at_the_median() {
        let (machine, clock) = leader();
        clock.slew_toward(START_MS + 5);
        machine.pass(10_000);
        assert_eq!(clock.now(), Some(Timestamp(START_MS + 10_005)));
    }

    #[test]
    fn wrong_clocks_of_most_nodes_do_not_move_the_group_clock_before_a_person_accepts_them() {
        let leader = leader();
        leader.0.wrong_ms.store(9 * HOUR_MS, Ordering::Relaxed);
        assert_eq!(ahead_after(600, &leader, NOTHING), 0);
        assert_eq!(leader.1.gap_ms(), Some(9 * HOUR_MS));
        let too_early = Timestamp(START_MS + 8 * HOUR_MS);
        assert_eq!(ahead_after(10, &leader, too_early), 0);
        let accepted = Timestamp(START_MS + 10 * HOUR_MS);
        assert_eq!(ahead_after(10, &leader, accepted), 9 * HOUR_MS);
        assert_eq!(leader.1.gap_ms(), None);
    }

    #[test]
    fn the_group_clock_follows_clocks_that_were_synchronized_for_a_minute_within_seconds() {
        let leader = leader();
        let (machine, _) = &leader;
        machine.wrong_ms.store(9 * HOUR_MS, Ordering::Relaxed);
        machine.synchronized_for_ms.store(59_999, Ordering::Relaxed);
        assert_eq!(ahead_after(60, &leader, NOTHING), 0);
        machine.synchronized_for_ms.store(60_000, Ordering::Relaxed);
        assert_eq!(ahead_after(1, &leader, NOTHING), 9 * HOUR_MS);
    }

    #[test]
    fn a_leader_whose_own_clock_is_right_does_not_follow_the_wrong_clocks_of_the_others() {
        let (machine, clock) = leader();
        machine
            .synchronized_for_ms
            .store(HOUR_MS, Ordering::Relaxed);
        for _ in 0..60 {
            machine.pass(1_000);
            clock.slew_toward(machine.wall_ms() + 9 * HOUR_MS);
            assert_eq!(clock.confirmed_jump(NOTHING), None);
        }
    }

    #[test]
    fn after_a_suspend_the_group_clock_follows_the_others_within_seconds() {
        let leader = leader();
        leader.0.suspended_ms.store(8 * HOUR_MS, Ordering::Relaxed);
        assert_eq!(ahead_after(5, &leader, NOTHING), 0);
        assert_eq!(ahead_after(1, &leader, NOTHING), 8 * HOUR_MS);
        // It does not explain another jump.
        leader.0.wrong_ms.store(HOUR_MS, Ordering::Relaxed);
        assert_eq!(ahead_after(60, &leader, NOTHING), 8 * HOUR_MS);
    }

    #[test]
    fn a_new_leader_continues_the_clock_of_the_last_one_whatever_the_wall_clocks_show() {
        let machine = Arc::new(ManualClock::default());
        let clock = GroupClock::new(Arc::clone(&machine) as Arc<dyn Clock>);
        clock.hear(START_MS);
        machine.pass(HOUR_MS); // The cluster is idle, so the rows are old.
        let median_ms = START_MS + 10 * HOUR_MS;
        clock.start_leading(1, Timestamp(START_MS), Some(median_ms), levels::NEWEST);
        assert_eq!(clock.now(), Some(Timestamp(START_MS + HOUR_MS)));
    }

    #[test]
    fn after_all_nodes_were_off_a_leader_follows_minutes_at_once_and_more_if_clocks_are_right() {
        let started_at = |off_ms: u64, synchronized_for_ms: u64| {
            let machine = ManualClock::default();
            machine.wrong_ms.store(off_ms, Ordering::Relaxed);
            let synchronized = &machine.synchronized_for_ms;
            synchronized.store(synchronized_for_ms, Ordering::Relaxed);
            let clock = GroupClock::new(Arc::new(machine));
            let median_ms = Some(START_MS + off_ms);
            clock.start_leading(1, Timestamp(START_MS), median_ms, levels::NEWEST);
            clock.slew_toward(START_MS + off_ms);
            if let Some(to) = clock.confirmed_jump(NOTHING) {
                clock.jump_to(to);
            }
            clock.now().unwrap().0 - START_MS
        };
        assert_eq!(started_at(300_000, 0), 300_000);
        assert_eq!(started_at(60 * HOUR_MS, 0), 0);
        assert_eq!(started_at(60 * HOUR_MS, 60_000), 60 * HOUR_MS);
    }

    #[test]
    fn one_wrong_clock_of_three_moves_no_median() {
        assert_eq!(median_wall_ms(1_000, [3 * 86_400_000, 1_002]), 1_002);
        assert_eq!(median_wall_ms(1_000, [100, 1_002]), 1_000);
        assert_eq!(median_wall_ms(1_000, []), 1_000);
    }
}
