//! When builds have come and gone, and with which one an error has begun.

use holdfast_scheduler::{
    bounds,
    error_report::{ErrorGroup, ErrorReport},
    levels,
    rows::TypedRows,
    views::Filter,
};

use super::{
    causes::{failure, retryable},
    failed_attempts::{attempt, remote, request},
    *,
};

fn worker(story: &mut Story, build: &str) -> SessionId {
    let ClientCommand::Attach(again) = attach_again(SessionId(0)) else {
        panic!("it is an attach")
    };
    let reply = story.wait(1_000).send(ClientCommand::Attach(Attach {
        session: None,
        workflows: vec![(name("order"), Version(1)), (name("order"), Version(2))],
        steps: vec![name("charge")],
        build: Some(name(build)),
        ..again
    }));
    let Reply::Attached { session, .. } = reply else {
        panic!("{reply:?}")
    };
    session
}

/// Those that have left are in brackets.
fn builds(story: &Story) -> String {
    let builds = story
        .indexes
        .registry
        .builds()
        .map(|build| match build.left {
            Some(_) => format!("({})", build.name),
            None => build.name.to_string(),
        });
    builds.collect::<Vec<_>>().join(" ")
}

fn only_cause(story: &Story) -> ErrorGroup {
    let report = ErrorReport::read(&story.rows, &Filter::default()).unwrap();
    let groups: Vec<_> = report.groups.into_values().collect();
    assert_eq!(groups.len(), 1, "{groups:?}");
    groups[0].clone()
}

#[test]
fn a_build_comes_with_its_first_worker_and_goes_with_its_last() {
    let mut story = Story::new();
    let (first, second) = (worker(&mut story, "a"), worker(&mut story, "a"));
    worker(&mut story, "b");
    story.send(ClientCommand::Detach(first));
    assert_eq!(builds(&story), "a b");
    story.lose_worker(second);
    assert_eq!(builds(&story), "(a) b");
}

#[test]
fn a_restart_is_no_deploy_and_a_rollback_is_one() {
    let mut story = Story::new();
    for build in ["a", "a", "b"] {
        let session = worker(&mut story, build);
        story.lose_worker(session);
    }
    worker(&mut story, "a");
    assert_eq!(builds(&story), "(a) (b) a");
}

#[test]
fn a_build_for_each_process_pushes_out_only_those_that_have_left() {
    let mut story = Story::new();
    worker(&mut story, "lasting");
    for number in 0..bounds::BUILDS_MAX + 2 {
        let session = worker(&mut story, &format!("b{number}"));
        story.send(ClientCommand::Detach(session));
    }
    assert_eq!(story.indexes.registry.builds().len(), bounds::BUILDS_MAX);
    assert!(builds(&story).starts_with("lasting (b3) (b4)"));
}

#[test]
fn a_cluster_with_older_nodes_stores_no_builds() {
    let mut story = Story::with_level(levels::RELEASE_0_5_0);
    let session = worker(&mut story, "a");
    assert_eq!(builds(&story), "");
    assert_eq!(story.rows.session(session).unwrap().unwrap().build, None);
    assert_eq!(story.rows.rollouts(&name("order")).unwrap(), None);
}

#[test]
fn an_error_names_the_build_with_which_it_began_and_not_that_of_an_earlier_error() {
    let mut story = Story::new();
    let (old, id) = (worker(&mut story, "old"), story.start("order-1"));
    request(
        &mut story,
        &id,
        old,
        vec![OperationKind::Step(remote("charge"))],
    );
    attempt(&mut story, (&id, 0), old, retryable("the bank is slow"));
    let bad = worker(&mut story, "bad");
    let arrived = story.now;
    attempt(&mut story, (&id, 0), bad, retryable("no key for attempt 2"));
    let next = worker(&mut story, "next");
    attempt(
        &mut story,
        (&id, 0),
        next,
        retryable("no key for attempt 3"),
    );
    let failed = only_cause(&story).build.unwrap();
    assert_eq!(failed.name, name("bad"));
    assert_eq!(story.indexes.registry.arrival_of(&failed), Some(arrived));
}

#[test]
fn a_failure_of_the_workflow_function_names_the_build_of_the_first_run() {
    let mut story = Story::new();
    for build in ["bad", "next"] {
        let (session, id) = (worker(&mut story, build), story.start(build));
        request(
            &mut story,
            &id,
            session,
            vec![failure("BROKEN", "no such field")],
        );
    }
    let cause = only_cause(&story);
    assert_eq!((cause.failed, cause.build.unwrap().name), (2, name("bad")));
}

#[test]
fn a_workflow_remembers_each_change_of_its_version_once() {
    let mut story = Story::new();
    worker(&mut story, "a");
    for version in [2, 1, 1] {
        let request = story.next_request();
        let (workflow, version) = (name("order"), Version(version));
        story.send(ClientCommand::Deploy(Deploy {
            workflow,
            version,
            request,
        }));
    }
    let rollouts = story.rows.rollouts(&name("order")).unwrap().unwrap();
    let versions: Vec<u32> = rollouts.iter().map(|rollout| rollout.version.0).collect();
    assert_eq!(versions, [2, 1]);
}
