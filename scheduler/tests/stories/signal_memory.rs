//! How long a run remembers the ids of its signals, and how they are deleted.

use std::ops::Range;

use holdfast_scheduler::{
    bounds::LASTING_SIGNALS_MAX, commands::runs::collect_expired_runs::ROWS_MAX, levels,
};

use super::*;
use crate::{
    restarts::restart,
    retention::{collect, keys_of},
};

const WEEK_MS: u64 = 7 * 24 * 3_600_000;

/// A run that reads signals, and folds its journal after each hundred.
struct Inbox {
    story: Story,
    worker: SessionId,
    id: RunId,
}

impl Inbox {
    /// Returns a run that has read as many signals as it remembers for good.
    fn full(level: FeatureLevel) -> Self {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut inbox = Self { story, worker, id };
        inbox.receive(0..LASTING_SIGNALS_MAX);
        inbox
    }

    fn signal(&self, number: u32, payload: &str) -> ClientCommand {
        ClientCommand::Signal(Signal {
            run: self.id.clone(),
            name: name("go"),
            id: RequestId::new(&format!("s{number}")).unwrap(),
            payload: bytes(payload),
        })
    }

    fn receive(&mut self, numbers: Range<u32>) {
        let numbers: Vec<u32> = numbers.collect();
        for round in numbers.chunks(100) {
            let signals = round.iter().map(|number| self.signal(*number, "true"));
            let signals = signals.map(Command::Client).collect();
            self.story.apply_commands(self.story.epoch, signals);
            let mut driver = self.story.drive(&self.id, self.worker);
            let waits = round.iter().map(|_| wait_for("go", None)).collect();
            self.story.advance(&mut driver, vec![], waits);
            self.story.advance(&mut driver, vec![], vec![fold("0")]);
        }
    }

    fn remembers(&self, number: u32) -> bool {
        let reply = self.story.clone().send(self.signal(number, "false"));
        matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }))
    }

    fn complete(&mut self) {
        let mut driver = self.story.drive(&self.id, self.worker);
        self.story.advance(&mut driver, vec![], vec![complete()]);
    }

    fn row_count(&self) -> usize {
        self.story.rows.iter().count()
    }

    /// Deletes the run, and returns the most rows that one command has deleted.
    fn expire(&mut self) -> usize {
        let mut deleted_max = 0;
        for _ in 0..20 {
            let before = self.row_count();
            collect(self.story.wait(10), [0, 0, 0], 100);
            deleted_max = deleted_max.max(before - self.row_count());
        }
        assert_eq!(keys_of(&self.story, &self.id), []);
        deleted_max
    }
}

#[test]
fn a_loop_remembers_its_first_signals_for_good_and_the_later_ones_for_a_week() {
    let mut inbox = Inbox::full(levels::NEWEST);
    let late = LASTING_SIGNALS_MAX;
    inbox.receive(late..late + 300);
    let rows = inbox.row_count();
    inbox.story.wait(WEEK_MS - 1);
    inbox.receive(late + 300..late + 301);
    assert!(inbox.remembers(late) && inbox.remembers(late + 299));
    let repeat = inbox.signal(late, "true");
    inbox.story.send(repeat);
    assert_eq!(inbox.story.live_run(&inbox.id).signals.buffered, 0);
    inbox.story.wait(1);
    inbox.receive(late + 301..late + 500);
    assert!(!inbox.remembers(late) && !inbox.remembers(late + 299));
    assert!(inbox.remembers(0) && inbox.remembers(late - 1) && inbox.remembers(late + 300));
    assert!(inbox.row_count() < rows);
}

#[test]
fn the_signals_of_a_run_are_deleted_in_batches() {
    let mut inbox = Inbox::full(levels::NEWEST);
    inbox.receive(LASTING_SIGNALS_MAX..LASTING_SIGNALS_MAX + 2_500);
    inbox.complete();
    assert!(inbox.remembers(LASTING_SIGNALS_MAX));
    assert!(inbox.expire() as u64 <= ROWS_MAX);
}

#[test]
fn the_signals_that_release_0_2_0_has_received_do_not_expire_and_are_deleted_in_batches() {
    let mut inbox = Inbox::full(levels::RELEASE_0_2_0);
    let late = LASTING_SIGNALS_MAX;
    inbox.receive(late..late + 1);
    inbox.story.wait(2 * WEEK_MS).level = levels::RELEASE_0_3_0;
    inbox.receive(late + 1..late + 2);
    assert!(inbox.remembers(late));
    inbox.complete();
    assert!(inbox.expire() as u64 <= ROWS_MAX);
}

#[test]
fn a_new_generation_does_not_take_a_recent_signal_of_the_last_one_for_a_repeat() {
    let mut inbox = Inbox::full(levels::NEWEST);
    let late = LASTING_SIGNALS_MAX;
    inbox.receive(late..late + 1);
    inbox.complete();
    restart(&mut inbox.story, &inbox.id, None, "again");
    inbox.receive(0..late);
    assert!(!inbox.remembers(late));
    inbox.complete();
    inbox.expire();
}
