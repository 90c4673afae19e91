//! The list of errors that users see, grouped by step and code.

use holdfast_scheduler::{error_report::ErrorReport, views::Filter};

use super::*;

#[test]
fn errors_are_grouped_by_step_and_code_with_the_latest_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    for id in ["order-1", "order-2"] {
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        let failed = driver.failed(0);
        story.advance(&mut driver, vec![failed], vec![]);
        story.wait(1_000);
    }
    let id = story.start("order-3");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("REJECTED")]);
    let errors = ErrorReport::read(&story.rows, &Filter::default()).unwrap();
    assert_eq!((errors.checked_runs, errors.has_more), (3, false));
    let groups = errors.groups.iter().map(|(kind, errors)| {
        let step = kind.step.as_ref().map(Name::as_str);
        let (code, example) = (errors.code.as_deref(), errors.example.as_str());
        (step, code, errors.count, errors.open, example)
    });
    assert_eq!(
        groups.collect::<Vec<_>>(),
        [
            (None, Some("REJECTED"), 1, 0, "order-3"),
            (Some("charge"), None, 2, 2, "order-2"),
        ]
    );
    let other_workflow = Filter {
        workflow: Some(name("invoice")),
        ..Filter::default()
    };
    let errors = ErrorReport::read(&story.rows, &other_workflow).unwrap();
    assert!(errors.groups.is_empty());
}

#[test]
fn the_reports_of_partitions_are_added_up_with_the_newest_error_as_example() {
    let mut all = ErrorReport::default();
    for (id, failed_after) in [("order-1", 2_000), ("order-2", 3_000), ("order-3", 1_000)] {
        let mut partition = Story::new();
        let worker = partition.worker("w1");
        let id = partition.start(id);
        let mut driver = partition.drive(&id, worker);
        partition.wait(failed_after);
        partition.advance(&mut driver, vec![], vec![fail("REJECTED")]);
        all.merge(ErrorReport::read(&partition.rows, &Filter::default()).unwrap());
    }
    assert_eq!((all.checked_runs, all.has_more), (3, false));
    let (_, errors) = all.groups.pop_first().unwrap();
    assert_eq!((errors.count, errors.example), (3, run_id("order-2")));
}

#[test]
fn a_report_says_that_there_are_more_runs_than_it_has_checked() {
    let mut story = Story::new();
    story.worker("w1");
    let commands = (0..5_001).flat_map(|number| {
        let id = format!("order-{number}");
        let pause = RunAction::Pause.command(story.change(&run_id(&id), "pause"));
        [ClientCommand::Start(start(&id, "1")), pause].map(Command::Client)
    });
    story.apply_commands(story.epoch, commands.collect());
    let mut all = ErrorReport::default();
    all.merge(ErrorReport::read(&story.rows, &Filter::default()).unwrap());
    assert_eq!((all.checked_runs, all.has_more), (5_000, true));
}

#[test]
fn the_first_failure_of_a_restarted_run_stays_in_the_list_also_after_it_has_completed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("REJECTED")]);
    let listed = |story: &Story| {
        let groups = ErrorReport::read(&story.rows, &Filter::default())
            .unwrap()
            .groups
            .into_iter();
        let groups =
            groups.map(|(_, errors)| (errors.code, errors.message, errors.count, errors.open));
        groups.collect::<Vec<_>>()
    };
    let before = listed(&story);
    assert_eq!(before.len(), 1);
    super::restarts::restart(&mut story, &id, None, "again");
    assert_eq!(listed(&story), before);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(
        (story.status(&id), listed(&story)),
        (Status::Completed, before)
    );
}
