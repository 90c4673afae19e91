//! Causes of errors that people have dismissed, or marked as expected.

use holdfast_scheduler::{
    bounds,
    error_report::ErrorReport,
    values::{cause::Cause, cause_mark::Mark},
    views::Filter,
};

use super::{causes::failure, failed_attempts::request, *};

fn cause(code: &str) -> Cause {
    Cause::new(&name("order"), None, Some(code), "")
}

fn mark(story: &mut Story, cause: Cause, mark: Option<Mark>) -> Reply {
    story.send(ClientCommand::MarkCause(MarkCause {
        workflow: name("order"),
        cause,
        mark,
        request: None,
    }))
}

fn fail(story: &mut Story, worker: SessionId, id: &str, code: &str) {
    let id = story.wait(1).start(id);
    request(story, &id, worker, vec![failure(code, "no")]);
}

fn mark_of(story: &Story, code: &str) -> Option<Mark> {
    let report = ErrorReport::read(&story.rows, &Filter::default()).unwrap();
    let mut groups = report.groups.into_values();
    groups
        .find(|group| group.code.as_deref() == Some(code))
        .unwrap()
        .mark
}

#[test]
fn a_dismissed_cause_returns_with_its_next_error_and_an_expected_one_does_not() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    for (code, given) in [("BUG", Mark::Dismissed), ("DECLINED", Mark::Expected)] {
        fail(&mut story, worker, code, code);
        assert_eq!(mark_of(&story, code), None);
        // This is the key that a person without payloads has.
        mark(&mut story, cause(code).up_to_quote(), Some(given));
        assert_eq!(mark_of(&story, code), Some(given));
        fail(&mut story, worker, &format!("{code}-2"), code);
    }
    assert_eq!(mark_of(&story, "BUG"), None);
    assert_eq!(mark_of(&story, "DECLINED"), Some(Mark::Expected));
    mark(&mut story, cause("DECLINED"), None);
    assert_eq!(mark_of(&story, "DECLINED"), None);
}

#[test]
fn a_thousand_expected_failures_do_not_hide_an_older_cause() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    fail(&mut story, worker, "broken", "BUG");
    mark(&mut story, cause("DECLINED"), Some(Mark::Expected));
    for number in 0..1_001 {
        fail(
            &mut story,
            worker,
            &format!("declined-{number}"),
            "DECLINED",
        );
    }
    assert_eq!(mark_of(&story, "BUG"), None);
}

#[test]
fn a_new_mark_replaces_the_oldest_dismissal_and_never_an_expected_cause() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    fail(&mut story, worker, "broken", "BUG");
    mark(&mut story, cause("BUG"), Some(Mark::Dismissed));
    for number in 0..bounds::CAUSE_MARKS_MAX {
        let expected = mark(
            &mut story,
            cause(&format!("C{number}")),
            Some(Mark::Expected),
        );
        assert_eq!(expected, Reply::Done);
    }
    assert_eq!(mark_of(&story, "BUG"), None);
    let refused = mark(&mut story, cause("BUG"), Some(Mark::Dismissed));
    assert!(matches!(
        refused,
        Reply::Rejected(Rejected::TooLarge { .. })
    ));
}
