//! How many calls a run remembers, for how long, and what a new call costs.

use std::{cell::RefCell, ops::Range};

use holdfast_scheduler::{apply::apply, bounds, values::cluster_call::CallTarget};

use super::{repeats::started, *};

const DAY: u64 = 24 * 3600 * 1000;

fn pause(story: &Story, id: &RunId, key: &str) -> ClientCommand {
    RunAction::Pause.command(story.change(id, key))
}

/// Pauses a run under each of the keys `c0`, `c1` and so on. Only the first pause changes it.
fn pause_often(story: &mut Story, id: &RunId, numbers: Range<u32>) {
    let numbered = |number: u32| Command::Client(pause(story, id, &format!("c{number}")));
    let commands: Vec<Command> = numbers.map(numbered).collect();
    for entry in commands.chunks(bounds::COMMANDS_PER_ENTRY_MAX) {
        for reply in story.apply_commands(story.epoch, entry.to_vec()) {
            assert_eq!(reply, Reply::Changed(Status::Paused));
        }
    }
}

fn is_about_calls(key: &Key) -> bool {
    matches!(
        key,
        Key::Call(..) | Key::CallNumbers(_) | Key::NumberedCall(..)
    )
}

fn remembered_calls(story: &Story) -> usize {
    let keys = story.rows.iter().map(|(key, _)| key);
    keys.filter(|key| matches!(key, Key::Call(..))).count()
}

#[test]
fn a_run_with_too_many_changes_within_a_day_refuses_more_and_says_when_to_retry() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    let refused = |hours: u64| {
        let target = CallTarget::Run(run_id("order-1"));
        let retry_after = Millis(hours * 3_600_000);
        Reply::Rejected(Rejected::TooManyCalls {
            target,
            retry_after,
        })
    };
    pause_often(&mut story, &id, 0..1);
    story.wait(DAY / 4);
    pause_often(&mut story, &id, 1..bounds::CALLS_PER_RUN_MAX);
    let more = pause(&story, &id, "more");
    assert_eq!(story.send(more.clone()), refused(18));
    let same_start = Start {
        request: Some(request_id("more")),
        ..start("order-1", "1")
    };
    let again = Start {
        if_ended: IfEnded::NewGeneration,
        ..same_start.clone()
    };
    let reply = story.send(ClientCommand::Start(same_start));
    assert_eq!(started(&reply), (1, false));
    assert_eq!(story.send(ClientCommand::Start(again)), refused(18));

    story.wait(3 * DAY / 4);
    assert_eq!(story.send(more), Reply::Changed(Status::Paused));
    let another = pause(&story, &id, "another");
    assert_eq!(story.send(another), refused(6));
}

#[test]
fn a_change_is_recognized_until_the_last_moment_of_its_day_even_if_many_follow() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    pause_often(&mut story, &id, 0..1);
    let resume = RunAction::Resume.command(story.change(&id, "resume-1"));
    assert_eq!(story.send(resume.clone()), Reply::Changed(Status::Ready));
    story.wait(DAY - 1);
    pause_often(&mut story, &id, 1..20);
    let repeated = story.send(resume.clone());
    assert_eq!(repeated, Reply::Changed(Status::Paused), "no effect");
    story.wait(1);
    assert_eq!(story.send(resume), Reply::Changed(Status::Ready));
}

#[test]
fn each_new_call_deletes_some_that_are_no_longer_remembered() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    pause_often(&mut story, &id, 0..20);
    story.wait(DAY);
    pause_often(&mut story, &id, 20..21);
    let left = remembered_calls(&story);
    assert!((2..20).contains(&left), "{left}");
    pause_often(&mut story, &id, 21..30);
    assert_eq!(remembered_calls(&story), 10);
}

#[test]
fn a_key_that_is_used_again_after_a_day_is_remembered_for_another_day() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    pause_often(&mut story, &id, 0..20);
    story.wait(DAY);
    pause_often(&mut story, &id, 19..40); // the first one leaves the old call of `c19`
    let other = RunAction::Pause.command(ChangeRun {
        reason: "stock-taking".into(),
        ..story.change(&id, "c19")
    });
    let reply = story.send(other);
    let is_refused = matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }));
    assert!(is_refused, "{reply:?}");
}

/// Rows that record which keys are read and written.
pub struct RecordedRows {
    rows: MemRows,
    read: RefCell<Vec<Key>>,
    pub written: Vec<Key>,
}

impl ReadRows for RecordedRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        self.read.borrow_mut().push(key.clone());
        self.rows.get(key)
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.read.borrow_mut().push(range.prefix().0.clone());
        self.rows.scan(range, &mut |key, row| {
            self.read.borrow_mut().push(key.clone());
            each(key, row)
        })
    }
}

impl Rows for RecordedRows {
    fn put(&mut self, key: Key, row: Row) {
        self.written.push(key.clone());
        self.rows.put(key, row);
    }

    fn delete(&mut self, key: Key) {
        self.rows.delete(key);
    }
}

/// Applies a command to a copy of the rows.
pub fn record(story: &Story, command: ClientCommand) -> RecordedRows {
    let mut rows = RecordedRows {
        rows: story.rows.clone(),
        read: RefCell::default(),
        written: Vec::new(),
    };
    let body = Body::Batch {
        epoch: story.epoch,
        proposed_at: story.now,
        commands: vec![Command::Client(command)],
    };
    let (level, index) = (story.level, LogIndex(story.last_index + 1));
    let mut indexes = story.indexes.clone();
    let applied = apply(&mut rows, &mut indexes, index, &Entry { level, body }).unwrap();
    let reply = &applied.replies[0];
    assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
    rows
}

fn keys_read(story: &Story, command: ClientCommand) -> Vec<Key> {
    record(story, command).read.into_inner()
}

#[test]
fn the_five_thousandth_call_reads_as_many_rows_as_the_fifth() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    let next_reads = |story: &Story| keys_read(story, pause(story, &id, "next")).len();
    pause_often(&mut story, &id, 0..4);
    let fifth = next_reads(&story);
    pause_often(&mut story, &id, 4..4_999);
    assert_eq!(next_reads(&story), fifth);
}

#[test]
fn a_start_of_a_new_run_reads_nothing_about_calls() {
    let mut story = Story::new();
    story.worker("w1");
    let with_key = |id: &str| {
        ClientCommand::Start(Start {
            request: Some(request_id("click-7")),
            ..start(id, "1")
        })
    };
    let reads_calls = |story: &Story, id| keys_read(story, with_key(id)).iter().any(is_about_calls);
    assert!(!reads_calls(&story, "order-1"));
    story.send(with_key("order-1"));
    assert!(
        reads_calls(&story, "order-1"),
        "a repeat looks for the call"
    );
    assert!(!reads_calls(&story, "order-2"));
}
