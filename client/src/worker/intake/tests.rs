//! Tests of `Intake` with a model of a node that has a backlog in its first partition.

use super::*;

const MIB: u64 = 1 << 20;

struct Model {
    intake: Intake,
    now: Instant,
    waiting: u64,
    /// The unused credit, as the node counts it.
    credit: u64,
    held: u64,
    arrived: u64,
    ends_per_tick: u64,
    free_bytes: u64,
    bytes_per_run: u64,
}

impl Model {
    fn with_backlog(waiting: u64) -> Self {
        Self {
            intake: Intake::new(1),
            now: Instant::now(),
            waiting,
            credit: 0,
            held: 0,
            arrived: 0,
            ends_per_tick: 0,
            free_bytes: 16_000 * MIB,
            bytes_per_run: 0,
        }
    }

    fn pass_seconds(&mut self, seconds: u32) {
        for _ in 0..seconds * 10 {
            self.now += TICK;
            let available = self.free_bytes.checked_sub(self.held * self.bytes_per_run);
            assert!(available.is_some(), "{} runs do not fit", self.held);
            self.intake.tick(self.now, || available);
            for _ in 0..self.ends_per_tick.min(self.held) {
                self.held -= 1;
                self.intake.note_end(1);
            }
            (0..5).for_each(|_| self.round_trip());
        }
    }

    fn round_trip(&mut self) {
        let offer = self.intake.offer(1, self.held);
        self.credit = offer.unused.unwrap_or(self.credit + offer.more);
        for _ in 0..self.credit.min(self.waiting) {
            self.credit -= 1;
            self.waiting -= 1;
            self.held += 1;
            self.arrived += 1;
            self.intake.note_arrival(1, self.arrived);
        }
    }
}

#[test]
fn a_worker_whose_runs_finish_slowly_leaves_a_backlog_to_workers_that_join() {
    let mut model = Model::with_backlog(600);
    model.ends_per_tick = 1;
    model.pass_seconds(3);
    assert!(model.waiting > 300, "{}", model.waiting);
}

#[test]
fn a_thousand_steps_that_wait_for_each_other_all_begin_also_in_a_small_container() {
    for partitions in [1, 16] {
        let mut model = Model::with_backlog(1_000);
        model.intake = Intake::new(partitions);
        model.free_bytes = 200 * MIB;
        model.bytes_per_run = MIB / 10;
        model.pass_seconds(30);
        assert_eq!(model.held, 1_000, "{partitions} partitions");
    }
}

#[test]
fn runs_that_finish_quickly_speed_the_intake_up_and_leave_no_credit_behind() {
    let mut model = Model::with_backlog(20_000);
    model.ends_per_tick = u64::MAX;
    model.pass_seconds(2);
    assert_eq!(model.waiting, 0);
    model.pass_seconds(3);
    assert_eq!(model.credit, FIRST_WINDOW);
}

#[test]
fn a_worker_with_a_few_long_runs_saves_up_no_room_for_a_later_backlog() {
    let mut model = Model::with_backlog(3);
    model.pass_seconds(600);
    model.waiting = 600;
    model.pass_seconds(1);
    assert!(model.held < 2 * FIRST_WINDOW, "{}", model.held);
}

#[test]
fn credit_whose_runs_never_arrive_is_replaced() {
    let mut model = Model::with_backlog(0);
    model.pass_seconds(1);
    model.credit = 0;
    model.waiting = 1;
    model.pass_seconds(1);
    assert_eq!(model.held, 1);
}

#[test]
fn runs_that_need_much_memory_use_most_of_it_and_never_all() {
    for mib_per_run in [2, 20, 80] {
        let mut model = Model::with_backlog(100_000);
        model.free_bytes = 500 * MIB;
        model.bytes_per_run = mib_per_run * MIB;
        model.ends_per_tick = 1;
        model.pass_seconds(600);
        assert!(model.held * mib_per_run > 250, "{} runs", model.held);
    }
}

#[test]
fn the_intake_continues_slowly_without_any_memory() {
    let mut model = Model::with_backlog(100);
    model.free_bytes = 0;
    model.pass_seconds(100);
    assert_eq!(model.held, 4);
}

#[test]
fn the_runs_of_one_partition_have_a_limit() {
    let mut model = Model::with_backlog(5_000);
    model.pass_seconds(200);
    assert_eq!(model.held, RUNS_MAX);
}

#[test]
fn partitions_share_the_window_and_its_growth() {
    let (mut intake, now) = (Intake::new(4), Instant::now());
    intake.tick(now, || None);
    assert_eq!(intake.offer(1, 0).more, FIRST_WINDOW / 4);
    assert_eq!(intake.offer(2, FIRST_WINDOW).more, 0);
    assert_eq!(intake.offer(3, 0).more, 0);
    (0..4).for_each(|_| intake.tick(now + TICK, || None));
    assert_eq!(intake.offer(3, 0).more, GROWTH_PER_TICK.div_ceil(4));
}

#[test]
fn short_runs_pass_a_window_that_is_full_of_long_ones() {
    let mut model = Model::with_backlog(5);
    model.free_bytes = 500 * MIB;
    model.bytes_per_run = 80 * MIB;
    model.pass_seconds(3);
    model.waiting = 20;
    model.round_trip();
    model.ends_per_tick = 1;
    assert_eq!(model.held, 6);
    model.bytes_per_run = 66 * MIB; // the sixth run needs nothing
    model.pass_seconds(2);
    assert_eq!(model.waiting, 0);
}

#[test]
fn a_worker_takes_fewer_runs_when_they_begin_to_need_more_memory() {
    let mut model = Model::with_backlog(100_000);
    model.free_bytes = 500 * MIB;
    model.ends_per_tick = 5;
    for tenths in 20..80 {
        model.bytes_per_run = tenths * MIB / 10;
        model.pass_seconds(2); // which fails if the runs do not fit
    }
    assert!(model.held > 30, "{}", model.held);
}

#[test]
fn many_partitions_take_turns_at_a_few_places() {
    let (mut intake, now) = (Intake::new(16), Instant::now());
    let mut offer_all = |tick: u32| -> u64 {
        intake.tick(now + TICK * tick, || Some(256 * MIB));
        (1..=16)
            .map(|partition| intake.offer(partition, 0).more)
            .sum()
    };
    assert_eq!(offer_all(0), 3);
    assert_eq!(
        (1..30).map(offer_all).sum::<u64>(),
        13,
        "none has a backlog"
    );
}
