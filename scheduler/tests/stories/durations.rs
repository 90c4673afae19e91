//! The durations that the leader records, over an hour, a day and a week.

use holdfast_scheduler::{
    ids::LogIndex,
    values::durations::{Span, WorkflowDurations},
    views::History,
};

use super::*;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 1_440 * MINUTE_MS;

fn record(story: &mut Story, took_ms: u64) {
    let mut measured = WorkflowDurations::starting_at(story.now);
    measured.of_step(&name("charge")).record(Millis(took_ms));
    story.propose(LeaderCommand::RecordDurations(RecordDurations {
        measured: vec![(name("order"), measured)],
        up_to: LogIndex(1),
    }));
}

fn counts(story: &Story) -> [u64; 3] {
    Span::ALL.map(|span| {
        let history = History::read(&story.rows, &name("order"), span, story.now).unwrap();
        history.of_step(&name("charge")).total().count()
    })
}

#[test]
fn an_attempt_counts_for_an_hour_a_day_and_a_week() {
    let mut story = Story::new();
    record(story.wait(30 * DAY_MS), 20);
    record(&mut story, 20);
    assert_eq!(counts(&story), [2, 2, 2]);
    assert_eq!(counts(story.wait(60 * MINUTE_MS)), [0, 2, 2]);
    record(&mut story, 20); // in the same slot of the hour
    assert_eq!(counts(&story), [1, 3, 3]);
    assert_eq!(counts(story.wait(DAY_MS)), [0, 0, 3]);
    assert_eq!(counts(story.wait(7 * DAY_MS)), [0, 0, 0]);
}

#[test]
fn the_durations_of_a_workflow_never_take_more_rows_than_the_spans_have_intervals() {
    let mut story = Story::new();
    for _ in 0..2_000 {
        record(story.wait(11 * MINUTE_MS), 20);
    }
    let rows = story.rows.iter();
    let rows = rows.filter(|(key, _)| matches!(key, Key::Durations(..)));
    assert_eq!(rows.count(), 60 + 48 + 56);
}
