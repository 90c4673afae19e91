//! The list of open steps of all runs that users see.

use holdfast_scheduler::steps::{self, PageStart, StepFilter};

use super::{maps::map, *};

fn list(
    story: &Story,
    which: StepFilter,
    after: &PageStart,
    limit: usize,
) -> (Vec<String>, PageStart) {
    let (page, next) = steps::list(&story.rows, which, story.now, after, limit).unwrap();
    let lines = page.iter().map(|row| {
        let undoes = row.undoes.as_ref().map(|step| format!(" undoes {step}"));
        let worker = row.worker.as_ref().map(|worker| format!(" by {worker}"));
        let (run, open) = (&row.run, &row.open);
        let (undoes, worker) = (undoes.unwrap_or_default(), worker.unwrap_or_default());
        format!("{run} {} {}{undoes}{worker}", open.name, open.state)
    });
    (lines.collect(), next)
}

fn all(story: &Story, which: StepFilter) -> Vec<String> {
    let (steps, next) = list(story, which, &None, 100);
    assert_eq!(next, None);
    steps
}

/// Starts a run with two running steps, one with a failed step, and one that is undoing a step.
fn story_with_three_runs() -> Story {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("a-works");
    let mut driver = story.drive(&id, worker);
    let two = vec![charge(), OperationKind::Step(step("ship"))];
    story.advance(&mut driver, vec![], two);
    let id = story.start("b-failed");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    let id = story.start("c-undoes");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("REJECTED")]);
    story
}

#[test]
fn an_item_of_a_map_is_listed_with_its_position() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let operations = vec![charge(), OperationKind::Map(Box::new(map(2, 2)))];
    story.advance(&mut driver, vec![], operations);
    let (page, _) = steps::list(&story.rows, StepFilter::All, story.now, &None, 9).unwrap();
    let listed = page.iter().map(|step| (step.open.operation.0, step.item));
    let listed: Vec<_> = listed.collect();
    assert_eq!(listed, [(0, None), (2, Some(0)), (3, Some(1))]);
}

#[test]
fn steps_can_be_filtered_by_running_and_retrying() {
    let story = story_with_three_runs();
    let running = ["a-works charge leased by w1", "a-works ship leased by w1"];
    assert_eq!(all(&story, StepFilter::Running), running);
    assert_eq!(
        all(&story, StepFilter::Retrying),
        ["b-failed charge backoff"]
    );
    let others = [
        "b-failed charge backoff",
        "c-undoes refund scheduled undoes charge",
    ];
    assert_eq!(
        all(&story, StepFilter::All),
        [&running[..], &others].concat()
    );
}

#[test]
fn a_waiting_step_is_overdue_after_one_minute_and_a_running_one_after_ten() {
    let mut story = story_with_three_runs();
    assert!(all(&story, StepFilter::Overdue).is_empty());
    story.wait(60_000);
    let waiting = [
        "b-failed charge backoff",
        "c-undoes refund scheduled undoes charge",
    ];
    assert_eq!(all(&story, StepFilter::Overdue), waiting);
    story.wait(540_000);
    assert_eq!(all(&story, StepFilter::Overdue).len(), 4);
}

#[test]
fn a_step_that_is_executed_again_after_a_failure_is_overdue_after_one_minute() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    story.wait(100).fire_timers();
    story.drive(&id, worker);
    assert!(all(&story, StepFilter::Overdue).is_empty());
    story.wait(60_000);
    let overdue = ["order-1 charge leased by w1"];
    assert_eq!(all(&story, StepFilter::Overdue), overdue);
}

#[test]
fn a_page_of_steps_ends_after_thousands_of_runs_even_if_none_has_a_step() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-0");
    let row = Row::Run(story.live_run(&id));
    for number in 1..=5_000 {
        let id = run_id(&format!("order-{number}"));
        story.rows.put(Key::Run(id), row.clone());
    }
    let (steps, next) = list(&story, StepFilter::All, &None, 9);
    assert!(steps.is_empty() && next.is_some(), "{steps:?} {next:?}");
}

#[test]
fn a_page_of_steps_can_end_within_a_run() {
    let story = story_with_three_runs();
    let (mut steps, mut after) = (Vec::new(), None);
    loop {
        let (page, next) = list(&story, StepFilter::All, &after, 1);
        steps.extend(page);
        if next.is_none() {
            break;
        }
        after = next;
    }
    assert_eq!(steps, all(&story, StepFilter::All));
}

#[test]
fn an_attempt_that_runs_past_its_timeout_is_listed_and_explained_as_overdue() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let charge = StepSpec {
        timeout: Some(Millis(3_000)),
        ..step("charge")
    };
    story.advance(&mut driver, vec![], vec![OperationKind::Step(charge)]);
    assert!(all(&story, StepFilter::Overdue).is_empty());
    assert!(!story.explain(&id).contains("overdue"));
    story.now = story.now.after(Millis(15_000));
    assert_eq!(
        all(&story, StepFilter::Overdue),
        ["order-1 charge leased by w1"]
    );
    let why = story.explanation(&id);
    assert!(
        why.sentence.contains("(attempt 1), overdue for 12 s: "),
        "{why:?}"
    );
    assert_eq!(why.evidence, ["charge: attempt 1 overdue for 12 s"]);
}
