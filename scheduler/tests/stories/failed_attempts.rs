//! Which errors of its attempts a run keeps, and for how long.

use std::cell::RefCell;

use holdfast_scheduler::{
    apply::apply,
    commands::steps::failed_attempts,
    levels,
    values::failed_attempt::{AttemptKind, FailedAttempt},
};

use super::{causes::retryable, maps::map, payloads::collect, restarts::restart_from, *};

pub fn declined() -> AttemptOutcome {
    AttemptOutcome::Terminal {
        code: "DECLINED".into(),
        message: "no money".into(),
    }
}

pub fn done() -> AttemptOutcome {
    AttemptOutcome::Done(bytes("1"))
}

/// A step that is executed outside of a drive.
pub fn remote(step_name: &str) -> StepSpec {
    StepSpec {
        queue: Some(name("q")),
        ..step(step_name)
    }
}

/// Lets a ready run request operations.
pub fn request(story: &mut Story, id: &RunId, worker: SessionId, operations: Vec<OperationKind>) {
    let mut driver = story.drive(id, worker);
    let reply = story.advance(&mut driver, vec![], operations);
    assert!(matches!(reply, Reply::Advanced(_)), "{reply:?}");
}

fn begin(step: StepSpec) -> (Story, RunId, SessionId) {
    let mut story = Story::new();
    let (worker, id) = (story.worker("w1"), story.start("order-1"));
    request(&mut story, &id, worker, vec![OperationKind::Step(step)]);
    (story, id, worker)
}

fn lease(story: &mut Story, work: Work, worker: SessionId) -> Fence {
    story.wait(10_000).fire_timers();
    assert_eq!(story.grant(work, worker), Reply::Done);
    story.granted_fence()
}

fn step_of(id: &RunId, operation: u32) -> Work {
    Work::Step(id.clone(), OperationNo(operation))
}

/// Executes an attempt that takes 30 ms.
pub fn attempt(
    story: &mut Story,
    (id, operation): (&RunId, u32),
    worker: SessionId,
    outcome: AttemptOutcome,
) {
    let fence = lease(story, step_of(id, operation), worker);
    let reply = story.wait(30).report(id, operation, fence, outcome);
    assert_eq!(reply, Reply::Reported(Reported::Accepted));
}

fn attempts(story: &Story, id: &RunId) -> Vec<Arc<FailedAttempt>> {
    failed_attempts::list(&story.rows, &story.run(id)).unwrap()
}

/// The name, the number and the code of each failed attempt of a generation.
pub fn described(story: &Story, run: &views::AnyRun) -> Vec<String> {
    let attempts = failed_attempts::list(&story.rows, run).unwrap();
    let describe = |attempt: &Arc<FailedAttempt>| {
        format!("{} {} {}", attempt.name, attempt.number, attempt.code)
    };
    attempts.iter().map(describe).collect()
}

fn listed(story: &Story, id: &RunId) -> Vec<String> {
    described(story, &story.run(id))
}

pub fn count_rows(story: &Story) -> usize {
    let keys = story.rows.iter().map(|(key, _)| key);
    keys.filter(|key| matches!(key, Key::FailedAttempt(..)))
        .count()
}

#[test]
fn an_error_outlives_its_worker_the_success_of_its_step_and_the_end_of_its_run() {
    let (mut story, id, worker) = begin(remote("charge"));
    attempt(&mut story, (&id, 0), worker, retryable("refused"));
    let ended = story.now;
    attempt(&mut story, (&id, 0), worker, done());
    request(&mut story, &id, worker, vec![complete()]);
    story.lose_worker(worker);
    assert_eq!(story.status(&id), Status::Completed);
    let expected = FailedAttempt {
        operation: OperationNo(0),
        kind: AttemptKind::Step,
        name: name("charge"),
        number: 1,
        started: Timestamp(ended.0 - 30),
        ended,
        wait: Some(Millis(100)),
        worker: Some(name("w1")),
        code: "RETRYABLE".into(),
        message: "refused".into(),
        traceback: String::new(),
        build: None,
    };
    assert_eq!(attempts(&story, &id), [Arc::new(expected)]);
    collect(&mut story);
    assert_eq!(count_rows(&story), 0);
}

#[test]
fn a_failed_attempt_keeps_the_beginning_of_its_traceback_from_the_fourth_level_on() {
    for (level, kept_bytes) in [(levels::RELEASE_0_2_0, 0), (levels::RELEASE_0_3_0, 4_096)] {
        let mut story = Story::with_level(level);
        let (worker, id) = (story.worker("w1"), story.start("order-1"));
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        let mut failed = driver.failed(0);
        failed.traceback = "x".repeat(5_000);
        story.advance(&mut driver, vec![failed], vec![]);
        assert_eq!(attempts(&story, &id)[0].traceback.len(), kept_bytes);
    }
}

#[test]
fn a_step_that_keeps_failing_has_its_first_three_and_last_ten_errors_and_displaces_no_others() {
    let (mut story, id, worker) = begin(remote("mail"));
    attempt(&mut story, (&id, 0), worker, declined());
    let charge = OperationKind::Step(remote("charge"));
    request(&mut story, &id, worker, vec![charge]);
    for _ in 0..1_010 {
        attempt(&mut story, (&id, 1), worker, retryable("refused"));
    }
    let mut expected = vec!["mail 1 DECLINED".to_owned()];
    let kept = (1..=3).chain(1_001..=1_010);
    expected.extend(kept.map(|number| format!("charge {number} RETRYABLE")));
    assert_eq!(listed(&story, &id), expected);
    assert_eq!(attempts(&story, &id)[0].wait, None);
}

#[test]
fn a_run_keeps_a_thousand_failed_attempts_of_all_its_steps() {
    let mut story = Story::new();
    let (worker, id) = (story.worker("w1"), story.start("order-1"));
    let mut driver = story.drive(&id, worker);
    let items = MapSpec {
        settle: true,
        ..map(1_020, 10)
    };
    story.advance(
        &mut driver,
        vec![],
        vec![OperationKind::Map(Box::new(items))],
    );
    for first in (1..=1_020).step_by(10) {
        let results = (first..first + 10).map(|item| driver.result(item, declined()));
        let results = results.collect();
        story.advance(&mut driver, results, vec![]);
    }
    let attempts = attempts(&story, &id);
    assert!(attempts.iter().map(|kept| kept.operation.0).eq(21..=1_020));
    assert_eq!(count_rows(&story), 1_000);
}

#[test]
fn lost_and_expired_attempts_count_and_polls_do_not() {
    let (mut story, id, worker) = begin(remote("charge"));
    let lost = story.worker("w2");
    lease(&mut story, step_of(&id, 0), lost);
    story.lose_worker(lost);
    let not_yet = AttemptOutcome::Retryable {
        message: String::new(),
        after: None,
        not_yet: true,
    };
    attempt(&mut story, (&id, 0), worker, not_yet);
    let (work, fence) = (step_of(&id, 0), lease(&mut story, step_of(&id, 0), worker));
    story.propose(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
        work,
        fence,
    }));
    attempt(
        &mut story,
        (&id, 0),
        worker,
        AttemptOutcome::Panicked("oh".into()),
    );
    let expected = ["charge 1 LOST", "charge 3 TIMED_OUT", "charge 4 PANICKED"];
    assert_eq!(listed(&story, &id), expected);
    let first = attempts(&story, &id).remove(0);
    assert_eq!(first.message, "its worker was lost");
    assert_eq!(
        (&first.worker, first.wait),
        (&Some(name("w2")), Some(Millis(0)))
    );
}

#[test]
fn a_late_report_replaces_the_loss_of_its_attempt() {
    for (outcome, expected) in [(done(), &[][..]), (declined(), &["charge 1 DECLINED"][..])] {
        let (mut story, id, worker) = begin(remote("charge"));
        let fence = lease(&mut story, step_of(&id, 0), worker);
        story.lose_worker(worker);
        story.report(&id, 0, fence, outcome);
        assert_eq!(listed(&story, &id), expected);
    }
}

#[test]
fn probes_and_undos_have_failed_attempts_as_well() {
    let (mut story, id, worker) = begin(StepSpec {
        certainty: Certainty::Reconcile(name("find")),
        undo: Some(name("refund")),
        ..remote("charge")
    });
    attempt(&mut story, (&id, 0), worker, AttemptOutcome::Stopped);
    attempt(&mut story, (&id, 0), worker, retryable("refused"));
    attempt(&mut story, (&id, 0), worker, done());
    request(&mut story, &id, worker, vec![fail("NO")]);
    let (undo, lost) = (Work::Undo(id.clone(), OperationNo(0)), story.worker("w2"));
    lease(&mut story, undo.clone(), lost);
    story.lose_worker(lost);
    let fence = lease(&mut story, undo, worker);
    story.report(&id, 0, fence, declined());
    let expected = [
        "charge 1 LOST",
        "find 2 RETRYABLE",
        "refund 1 LOST",
        "refund 2 DECLINED",
    ];
    assert_eq!(listed(&story, &id), expected);
    let kinds: Vec<AttemptKind> = attempts(&story, &id).iter().map(|kept| kept.kind).collect();
    assert_eq!(
        kinds[..3],
        [AttemptKind::Step, AttemptKind::Probe, AttemptKind::Undo]
    );
}

#[test]
fn a_step_that_stops_because_its_run_is_cancelled_has_not_failed() {
    let (mut story, id, worker) = begin(remote("charge"));
    let fence = lease(&mut story, step_of(&id, 0), worker);
    story.cancel(&id);
    story.report(&id, 0, fence, AttemptOutcome::Stopped);
    assert_eq!(
        (story.status(&id), count_rows(&story)),
        (Status::Cancelled, 0)
    );
}

#[test]
fn a_fold_keeps_the_failed_attempts() {
    let (mut story, id, worker) = begin(remote("charge"));
    attempt(&mut story, (&id, 0), worker, declined());
    request(&mut story, &id, worker, vec![fold("1")]);
    assert!(story.run(&id).first_row() > Seq(0));
    assert_eq!(listed(&story, &id), ["charge 1 DECLINED"]);
}

#[test]
fn a_restart_keeps_the_failed_attempts_of_the_steps_that_do_not_run_again() {
    let (mut story, id, worker) = begin(remote("charge"));
    attempt(&mut story, (&id, 0), worker, retryable("refused"));
    attempt(&mut story, (&id, 0), worker, done());
    request(
        &mut story,
        &id,
        worker,
        vec![OperationKind::Step(remote("ship"))],
    );
    attempt(&mut story, (&id, 1), worker, declined());
    request(&mut story, &id, worker, vec![fail("NO")]);
    restart_from(&mut story, &id, "ship");
    assert_eq!(listed(&story, &id), ["charge 1 RETRYABLE"]);
}

#[test]
fn a_partition_below_the_third_level_keeps_no_failed_attempts() {
    let mut story = Story::with_level(levels::RELEASE_0_1_1);
    let (worker, id) = (story.worker("w1"), story.start("order-1"));
    request(
        &mut story,
        &id,
        worker,
        vec![OperationKind::Step(remote("charge"))],
    );
    attempt(&mut story, (&id, 0), worker, retryable("refused"));
    assert_eq!(
        (count_rows(&story), story.live_run(&id).step_failures.rows),
        (0, 0)
    );
}

/// Notes each access to the rows.
struct Watched(MemRows, RefCell<Vec<String>>);

impl ReadRows for Watched {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        self.1.borrow_mut().push(format!("get {key}"));
        self.0.get(key)
    }
    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.1
            .borrow_mut()
            .push(format!("scan {}", range.prefix().0));
        self.0.scan(range, each)
    }
}

impl Rows for Watched {
    fn put(&mut self, key: Key, row: Row) {
        self.1.get_mut().push(format!("put {key}"));
        self.0.put(key, row);
    }
    fn delete(&mut self, key: Key) {
        self.1.get_mut().push(format!("delete {key}"));
        self.0.delete(key);
    }
}

/// The accesses that a command would need.
fn accesses(story: &Story, command: Command) -> Vec<String> {
    let body = Body::Batch {
        epoch: story.epoch,
        proposed_at: story.now,
        commands: vec![command],
    };
    let (level, index) = (story.level, LogIndex(story.last_index + 1));
    let mut rows = Watched(story.rows.clone(), RefCell::default());
    apply(
        &mut rows,
        &mut story.indexes.clone(),
        index,
        &Entry { level, body },
    )
    .unwrap();
    rows.1.into_inner()
}

#[test]
fn a_healthy_run_reads_writes_and_deletes_nothing_for_its_history() {
    let (mut all, mut of_step) = (Vec::new(), Vec::new());
    for level in [levels::RELEASE_0_1_1, levels::RELEASE_0_2_0] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let started = ClientCommand::Start(start("order-1", "1"));
        all.extend(accesses(&story, Command::Client(started)));
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        let watch = |story: &Story, driver: &Driver, result, next| {
            let advance = driver.clone().next_advance(vec![result], vec![next]);
            accesses(story, Command::Client(ClientCommand::Advance(advance)))
        };
        of_step.push(watch(&story, &driver, driver.done(0), charge()));
        all.extend(watch(&story, &driver, driver.done(0), complete()));
        let failed = watch(&story, &driver, driver.failed(0), sleep(1));
        let rows = failed
            .iter()
            .filter(|access| access.contains("FailedAttempt"));
        assert_eq!(
            rows.count(),
            usize::from(level == levels::RELEASE_0_2_0),
            "one put"
        );
        let result = driver.done(0);
        story.advance(&mut driver, vec![result], vec![complete()]);
        let now = story.wait(10).now;
        let collect = LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
            completed_before: now,
            failed_before: now,
            ids_before: now,
            max_runs: 10,
            of_workflows: Vec::new(),
        });
        all.extend(accesses(&story, Command::Leader(collect)));
    }
    assert_eq!(of_step[0], of_step[1]);
    assert!(
        all.iter()
            .any(|access| access.starts_with("delete Journal"))
    );
    all.retain(|access| access.contains("FailedAttempt") || access.contains("EarlierGeneration"));
    assert_eq!(all, [""; 0]);
}
