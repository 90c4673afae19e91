//! Workflows count their runs that fail in a row, so that people hear of one that fails every time.

use holdfast_scheduler::levels;

use super::{deploys::deploy, *};

fn end_with(story: &mut Story, worker: SessionId, id: &str, end: OperationKind) {
    let id = story.start(id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![end]);
}

fn failures(story: &Story) -> u32 {
    views::workflows(&story.rows).unwrap()[0].failures_in_a_row(story.now)
}

#[test]
fn failures_are_counted_until_a_run_completes_or_none_has_failed_for_two_days() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    end_with(&mut story, worker, "order-1", fail("DOWN"));
    let cancelled = story.start("order-2");
    story.cancel(&cancelled);
    deploy(&mut story, 1);
    end_with(&mut story, worker, "order-3", fail("DOWN"));
    assert_eq!(failures(&story), 2);
    end_with(&mut story, worker, "order-4", complete());
    assert_eq!(failures(&story), 0);
    end_with(&mut story, worker, "order-5", fail("DOWN"));
    assert_eq!(failures(story.wait(2 * 86_400_000)), 1);
    assert_eq!(failures(story.wait(1)), 0);
}

#[test]
fn failures_are_not_counted_while_members_of_the_last_release_may_apply_the_log() {
    let mut story = Story::with_level(levels::RELEASE_0_1_1);
    let worker = story.worker("w1");
    end_with(&mut story, worker, "order-1", fail("DOWN"));
    assert_eq!(failures(&story), 0);
}
