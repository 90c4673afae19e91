//! Sessions and leases of workers that crash, reconnect, leave, or run other code than before.

use holdfast_scheduler::values::ready_work::ReadyWork;

use super::*;

#[test]
fn recovery_grants_the_run_and_its_open_steps_in_one_commit_under_larger_fences() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut first = story.drive(&id, a);
    story.advance(&mut first, vec![], vec![charge()]);
    story.lose_worker(a);
    let second = story.drive(&id, b);
    assert_eq!(second.grants.len(), 1);
    assert_eq!(second.grants[0].attempt, 2);
    assert!(second.grants[0].fence > first.grants[0].fence);
}

#[test]
fn a_worker_that_kept_the_function_is_preferred_and_needs_only_newer_rows_while_any_other_needs_all()
 {
    let mut story = Story::new();
    let (one, two) = (story.worker("w1"), story.worker("w2"));
    let id = story.start("order-1");
    let shown_from = |story: &Story| story.live_run(&id).driver.lease.unwrap().shown_from;
    let mut driver = story.drive(&id, one);
    assert_eq!(shown_from(&story), Seq(0), "no worker has seen the run");
    story.advance(&mut driver, vec![], vec![wait_for("approval", None)]);
    let next_seq = story.live_run(&id).journal.next_seq;
    story.signal(&id, "approval", "s1");
    let preferred = |story: &Story| {
        let ready = story.live_run(&id).ready_work();
        ready[0].1.class.preferred_session
    };
    assert_eq!(preferred(&story), Some(one));
    let mut other = story.clone();

    let mut driver = story.drive(&id, one);
    assert_eq!(
        shown_from(&story),
        next_seq,
        "only the row of the signal is new"
    );
    assert!(story.journal(&id).len() > next_seq.0 as usize);
    story.advance(&mut driver, vec![], vec![wait_for("approval", None)]);
    story.lose_worker(one);
    story.signal(&id, "approval", "s2");
    story.drive(&id, two);
    assert_eq!(
        shown_from(&story),
        Seq(0),
        "the session that had the earlier rows is lost"
    );

    // After another worker has driven the run, the first one needs all rows, too.
    other.drive(&id, two);
    assert_eq!(shown_from(&other), Seq(0));
    other.lose_worker(two);
    assert_eq!(preferred(&other), None);
    other.drive(&id, one);
    assert_eq!(shown_from(&other), Seq(0));
}

#[test]
fn a_run_that_crashes_three_workers_is_quarantined_but_a_reconnect_is_no_crash() {
    let mut story = Story::new();
    story.worker("w0");
    let id = story.start("order-2");
    for process in ["p1", "p2", "p3"] {
        let worker = story.worker(process);
        let mut driver = story.drive(&id, worker);
        if driver.next_operation == 0 {
            story.advance(&mut driver, vec![], vec![charge()]);
        }
        let exclusive = |story: &Story| story.live_run(&id).worker_failures.is_exclusive();
        assert_eq!(exclusive(&story), process == "p3", "after two deaths");
        story.lose_worker(worker);
    }
    let why = "quarantined: 3 workers died or sent no heartbeats while they had it";
    assert_eq!(story.explain(&id), why);
    let id = story.start("order-3");
    let worker = story.worker("p9");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.lose_worker(worker);
    assert_eq!(story.live_run(&id).worker_failures.suspects.len(), 1);
    story.worker("p9");
    assert_eq!(story.live_run(&id).worker_failures.suspects.len(), 0);
}

#[test]
fn a_step_that_has_crashed_two_workers_gets_one_without_other_work() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let elsewhere = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    story.advance(&mut driver, vec![], vec![elsewhere]);
    for (process, is_exclusive) in [("p1", false), ("p2", false), ("p3", true)] {
        let ready = story.live_run(&id).ready_work();
        assert_eq!(ready[0].1.class.exclusive, is_exclusive, "before {process}");
        let other = story.worker(process);
        story.grant(Work::Step(id.clone(), OperationNo(0)), other);
        story.lose_worker(other);
    }
}

#[test]
fn a_worker_cannot_continue_an_expired_session() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.lose_worker(worker);
    let reply = story.send(attach_again(worker));
    assert_eq!(reply, Reply::Rejected(Rejected::SessionEnded(worker)));
}

#[test]
fn only_the_process_that_opened_a_session_can_continue_it() {
    let mut story = Story::new();
    let worker = story.worker("w2");
    let reply = story.send(attach_again(worker)); // from the process w1
    assert_eq!(reply, Reply::Rejected(Rejected::SessionEnded(worker)));
    let worker = story.worker("w1");
    let reply = story.send(attach_again(worker));
    assert!(matches!(reply, Reply::Attached { session, .. } if session == worker));
}

#[test]
fn a_worker_that_leaves_ends_its_leases_in_bounded_parts_and_takes_no_more() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let runs: Vec<RunId> = (0..356).map(|n| story.start(&format!("r{n}"))).collect();
    let waits = story.start("waits");
    for id in &runs {
        story.drive(id, worker);
    }
    let detach = || ClientCommand::Detach(worker);
    let part = |count, more| Reply::Processed {
        count,
        has_more: more,
    };
    assert_eq!(story.send(detach()), part(128, true));
    let ended = |effect: &Effect| *effect == Effect::SessionEnded(worker);
    assert!(
        story.effects.iter().any(ended),
        "the leader gets the effect at once"
    );
    let ready = |story: &Story| story.status(&runs[0]) == Status::Ready;
    assert!(ready(&story));
    assert_eq!(story.grant(Work::Run(waits), worker), Reply::NothingToDo);
    let again = story.send(attach_again(worker));
    assert_eq!(again, Reply::Rejected(Rejected::SessionEnded(worker)));
    // The leader ends the other leases. This does not count as a crash, because the worker has said
    // goodbye.
    assert_eq!(story.lose_worker(worker), part(100, true));
    assert_eq!(story.send(detach()), part(128, false));
    assert_eq!(story.send(detach()), Reply::NothingToDo);
    for id in &runs {
        assert_eq!(story.status(id), Status::Ready);
        assert!(story.live_run(id).worker_failures.suspects.is_empty());
    }
}

#[test]
fn a_run_that_diverges_is_quarantined_with_the_difference() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let mut advance = driver.next_advance(vec![], vec![]);
    advance.failure = Some(diverged());
    story.send(ClientCommand::Advance(advance));
    assert_eq!(story.status(&id), Status::Quarantined);
    assert_eq!(
        story.explain(&id),
        "quarantined: replay diverged at charge#0: the journal has step charge, the code asked for step ship"
    );
}

#[test]
fn a_quarantined_run_stays_quarantined_when_a_step_that_must_not_be_repeated_is_lost() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let once = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![once]);
    let mut advance = driver.next_advance(vec![], vec![]);
    advance.failure = Some(diverged());
    story.send(ClientCommand::Advance(advance));
    assert_eq!(story.status(&id), Status::Quarantined);
    assert!(story.explain(&id).contains("replay diverged"));
}

/// Lets this worker drive a run whose journal its code cannot replay.
pub fn refuse(story: &mut Story, id: &RunId, worker: SessionId) {
    let mut driver = story.drive(id, worker);
    let mut advance = driver.next_advance(vec![], vec![]);
    advance.failure = Some(diverged());
    story.send(ClientCommand::Advance(advance));
}

/// Whether the leader would grant the run to this worker.
pub fn may_get(story: &Story, id: &RunId, worker: SessionId) -> bool {
    let ready = story.live_run(id).ready_work();
    let is_refused = |(_, ready): &(_, ReadyWork)| ready.class.refused_by.contains(&worker);
    !ready.is_empty() && !ready.iter().any(is_refused)
}

#[test]
fn a_run_that_one_worker_cannot_replay_goes_to_another_one() {
    let mut story = Story::new();
    let (old, new) = (story.worker("old"), story.worker("new"));
    let id = story.start("order-1");
    refuse(&mut story, &id, old);
    assert_eq!(story.status(&id), Status::Ready);
    assert!(!may_get(&story, &id, old) && may_get(&story, &id, new));
    let mut driver = story.drive(&id, new);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![charge()]);
    assert_eq!(story.live_run(&id).worker_failures.refused_by, []);
}

#[test]
fn a_run_that_no_worker_can_replay_is_quarantined_until_another_one_connects() {
    let mut story = Story::new();
    let (one, two) = (story.worker("one"), story.worker("two"));
    let id = story.start("order-1");
    refuse(&mut story, &id, one);
    refuse(&mut story, &id, two);
    assert_eq!(story.status(&id), Status::Quarantined);
    story.send(attach_again(two));
    assert_eq!(
        story.status(&id),
        Status::Quarantined,
        "it has refused before"
    );
    let three = story.worker("three");
    assert_eq!(story.status(&id), Status::Ready);
    assert!(!may_get(&story, &id, one) && may_get(&story, &id, three));
}

#[test]
fn all_runs_of_a_workflow_continue_when_a_worker_connects_that_can_replay_them() {
    let mut story = Story::new();
    let old = story.worker("old");
    let runs = (0..130).map(|number| story.start(&format!("order-{number}")));
    let runs: Vec<RunId> = runs.collect();
    for id in &runs {
        refuse(&mut story, id, old);
    }
    story.worker("new");
    for id in &runs {
        assert_eq!(story.status(id), Status::Ready, "{id}");
    }
}

#[test]
fn a_worker_that_restarts_again_and_again_tries_a_run_only_a_few_times() {
    let mut story = Story::new();
    let worker = story.worker("w0");
    let id = story.start("order-1");
    refuse(&mut story, &id, worker);
    for restart in 1..8 {
        assert_eq!(story.status(&id), Status::Quarantined);
        let worker = story.worker(&format!("w{restart}"));
        refuse(&mut story, &id, worker);
    }
    story.worker("w8");
    assert_eq!(story.status(&id), Status::Quarantined);
    let change = story.change(&id, "resume");
    story.send(RunAction::Resume.command(change));
    assert_eq!(story.status(&id), Status::Ready);
}

#[test]
fn a_run_that_has_killed_its_workers_does_not_resume_by_itself() {
    let mut story = Story::new();
    let (old, new) = (story.worker("old"), story.worker("new"));
    let id = story.start("order-1");
    refuse(&mut story, &id, old);
    story.drive(&id, new);
    story.lose_worker(new);
    for process in ["p2", "p3"] {
        let worker = story.worker(process);
        story.drive(&id, worker);
        story.lose_worker(worker);
    }
    assert_eq!(story.status(&id), Status::Quarantined);
    story.worker("another");
    assert_eq!(story.status(&id), Status::Quarantined);
}

pub fn diverged() -> WorkflowFailure {
    WorkflowFailure::Diverged {
        key: StepKey {
            scope: "0".into(),
            name: "charge".into(),
            occurrence: 0,
        },
        expected: "step charge".into(),
        got: "step ship".into(),
    }
}

#[test]
fn a_completed_step_ends_the_suspicion_that_a_run_kills_its_workers() {
    let mut story = Story::new();
    story.worker("w0");
    let id = story.start("order-1");
    for process in ["p1", "p2"] {
        let worker = story.worker(process);
        story.drive(&id, worker);
        story.lose_worker(worker);
    }
    assert!(story.live_run(&id).worker_failures.is_exclusive());
    let worker = story.worker("p3");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![charge()]);
    story.lose_worker(worker);
    assert_eq!(story.status(&id), Status::Ready);
    assert_eq!(story.live_run(&id).worker_failures.suspects.len(), 1);
}
