//! What stays of the generation that a restart replaces.

use holdfast_scheduler::{commands::restarts::earlier_generation, levels, views::AnyRun};

use super::{
    failed_attempts::{attempt, count_rows, declined, described, remote, request},
    payloads::{self, collect, large, whole},
    restarts::restart,
    *,
};

/// Lets the current generation fail with this code, after a failed attempt.
fn fail_with(story: &mut Story, id: &RunId, worker: SessionId, code: &str) {
    request(
        story,
        id,
        worker,
        vec![OperationKind::Step(remote("charge"))],
    );
    attempt(story, (id, 0), worker, declined());
    request(story, id, worker, vec![fail(code)]);
}

/// Begins with a run that has failed, was restarted, and has failed again.
fn failed_twice(level: FeatureLevel) -> (Story, RunId, SessionId) {
    let mut story = Story::with_level(level);
    let (worker, id) = (story.worker("w1"), story.start("order-1"));
    fail_with(&mut story, &id, worker, "FIRST");
    restart(&mut story, &id, None, "r1");
    fail_with(&mut story, &id, worker, "SECOND");
    (story, id, worker)
}

fn earlier(story: &Story, id: &RunId) -> Option<AnyRun> {
    let earlier = earlier_generation::before(&story.rows, id, story.run(id).generation());
    earlier.unwrap().map(|earlier| AnyRun::Final(earlier.run))
}

/// The generations that have an input, a journal or failed attempts.
fn stored_generations(story: &Story) -> Vec<u32> {
    let generations = story.rows.iter().filter_map(|(key, _)| match key {
        Key::Input(_, of) | Key::Journal(_, of, _) | Key::FailedAttempt(_, of, _) => Some(of.0),
        _ => None,
    });
    Vec::from_iter(generations.collect::<std::collections::BTreeSet<u32>>())
}

#[test]
fn the_generation_before_a_restart_stays_whole_until_the_next_restart() {
    let (mut story, id, _) = failed_twice(levels::RELEASE_0_2_0);
    let first = earlier(&story, &id).unwrap();
    let AnyRun::Final(run) = &first else {
        panic!("{first:?}")
    };
    assert!(matches!(&run.end, End::Failed { code, .. } if code == "FIRST"));
    assert_eq!(described(&story, &first), ["charge 1 DECLINED"]);
    let journal = views::journal(&story.rows, &id, Generation(1), Seq(0), 100).unwrap();
    assert_eq!(journal.len(), run.journal_rows.0 as usize);
    assert_eq!(
        story.rows.input(&id, Generation(1)).unwrap(),
        Some(bytes("1"))
    );
    restart(&mut story, &id, None, "r2");
    assert_eq!(earlier(&story, &id).unwrap().generation(), Generation(2));
    assert_eq!(stored_generations(&story), [2, 3]);
}

#[test]
fn a_partition_below_the_third_level_keeps_no_earlier_generation() {
    let (story, id, _) = failed_twice(levels::RELEASE_0_1_1);
    assert!(earlier(&story, &id).is_none());
    assert_eq!(stored_generations(&story), [2]);
}

#[test]
fn one_command_deletes_a_run_with_its_earlier_generation_and_all_failed_attempts() {
    for is_by_hand in [false, true] {
        let (mut story, id, _) = failed_twice(levels::RELEASE_0_2_0);
        if is_by_hand {
            story.send(RunAction::Delete.command(story.change(&id, "forget")));
        } else {
            collect(&mut story);
        }
        assert_eq!(stored_generations(&story), [0; 0]);
        assert_eq!(story.rows.earlier_generation(&id).unwrap(), None);
    }
}

#[test]
fn a_start_keeps_the_earlier_generation_only_if_it_tries_the_same_work_again() {
    for (workflow, input, is_kept) in [
        ("order", "1", true),
        ("order", "2", true),
        ("other", "1", false),
    ] {
        let (mut story, id, _) = failed_twice(levels::RELEASE_0_2_0);
        let worker = story.worker_for("w2", &[(workflow, 1)]);
        story.send(ClientCommand::Start(Start {
            workflow: name(workflow),
            if_ended: IfEnded::NewGeneration,
            ..start("order-1", input)
        }));
        assert_eq!(
            earlier(&story, &id).is_some(),
            is_kept,
            "{workflow} {input}"
        );
        assert_eq!(count_rows(&story), usize::from(is_kept));
        request(&mut story, &id, worker, vec![complete()]);
        let expected: &[u32] = if is_kept { &[2, 3] } else { &[3] };
        assert_eq!(stored_generations(&story), expected);
    }
}

#[test]
fn a_start_under_the_id_of_a_completed_run_keeps_nothing_of_it() {
    let mut story = Story::new();
    let (worker, id) = (story.worker("w1"), run_id("report"));
    for _ in 0..2 {
        story.send(ClientCommand::Start(Start {
            if_ended: IfEnded::NewGeneration,
            ..start("report", "1")
        }));
        request(&mut story, &id, worker, vec![complete()]);
    }
    assert!(earlier(&story, &id).is_none());
    assert_eq!(stored_generations(&story), [2]);
}

#[test]
fn a_child_that_its_restarted_parent_starts_again_keeps_its_earlier_generation() {
    let mut story = Story::new();
    let (worker, parent) = (story.worker("w1"), story.start("order-1"));
    let id = run_id("order-1~ship");
    request(&mut story, &parent, worker, vec![child("order-1~ship")]);
    fail_with(&mut story, &id, worker, "FIRST");
    request(&mut story, &parent, worker, vec![fail("NO")]);
    restart(&mut story, &parent, None, "r1");
    request(&mut story, &parent, worker, vec![child("order-1~ship")]);
    let first = earlier(&story, &id).unwrap();
    assert_eq!(described(&story, &first), ["charge 1 DECLINED"]);
}

#[test]
fn a_large_payload_of_the_earlier_generation_survives_folds_and_ends_and_goes_with_it() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(Protocol(3), "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![OperationKind::Step(step("ship"))]);
    let result = driver.result(0, AttemptOutcome::Done(large("7")));
    let advance = driver.next_advance(vec![result], vec![fail("NO")]);
    payloads::send(&mut story, ClientCommand::Advance(advance));
    let mut outcomes = story.journal(&id).into_iter().flat_map(|row| row.outcomes);
    let Some((_, Outcome::Done(reference))) = outcomes.next() else {
        panic!("the step has no output")
    };
    restart(&mut story, &id, None, "r1");
    request(&mut story, &id, worker, vec![fold("1")]);
    request(&mut story, &id, worker, vec![complete()]);
    assert_eq!(whole(&story, &id, &reference), large("7"));
    restart(&mut story, &id, None, "r2");
    assert_eq!(payloads::count_rows(&story), 0);
}
