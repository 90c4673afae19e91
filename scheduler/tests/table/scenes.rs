//! Scenes for every state of a run, and for every state of a step.

use super::*;

pub fn one_at_a_time(name: LimitName) -> SetLimit {
    let spec = LimitSpec {
        rate: None,
        burst: 1,
        concurrency: Some(1),
        share: None,
    };
    let request = request("l");
    SetLimit {
        name,
        spec,
        request,
    }
}

fn on_queue() -> StepSpec {
    StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    }
}

/// Returns a map over three items, of which two may be in progress.
fn map() -> OperationKind {
    OperationKind::Map(Box::new(MapSpec {
        step: step("mail"),
        items: 3,
        in_flight_max: 2,
        settle: false,
        enough: None,
        tolerated: None,
        inherited_keys: Vec::new(),
    }))
}

/// Allows only one attempt. When it fails, the run is paused.
fn single_attempt(spec: StepSpec) -> StepSpec {
    let retry = RetryPolicy {
        max_attempts: Some(1),
        ..RetryPolicy::default()
    };
    StepSpec { retry, ..spec }
}

/// Fails the run after one step, which has to be undone.
fn undoing() -> Scene {
    let scene = Scene::driving(vec![charge()]);
    let done = scene.done(0);
    scene.advanced(vec![done], vec![fail("NO")])
}

fn undo_leased() -> Scene {
    undoing().with(|s| grant_command(Work::Undo(id(), OperationNo(0)), s.worker))
}

fn undo_ended(outcome: AttemptOutcome) -> Scene {
    undo_leased().with(|s| report_command(s, outcome))
}

/// Lets the workflow undo one step and wait for that.
fn undoing_and_going_on() -> Scene {
    let scene = Scene::driving(vec![charge()]);
    let done = scene.done(0);
    scene.advanced(vec![done], vec![undo_to(0)])
}

fn withdrawn() -> Scene {
    let scene = leased(Executor::Driver, Certainty::AtMostOnce);
    scene.advanced(vec![], vec![withdraw(&[0], &[])])
}

fn grant_command(work: Work, session: SessionId) -> Command {
    leader(LeaderCommand::GrantLease(GrantLease {
        work,
        session,
        free_slots: 10,
    }))
}

fn report_command(scene: &Scene, outcome: AttemptOutcome) -> Command {
    let result = StepResult {
        operation: OperationNo(0),
        fence: scene.lease_fence(),
        outcome,
        traceback: String::new(),
        has_read_key: false,
    };
    client(ClientCommand::Report(Report { run: id(), result }))
}

fn terminal() -> AttemptOutcome {
    let (code, message) = ("NO".to_owned(), "no".to_owned());
    AttemptOutcome::Terminal { code, message }
}

fn retryable() -> AttemptOutcome {
    let (message, after) = ("503".to_owned(), Some(Millis(100)));
    AttemptOutcome::Retryable {
        message,
        after,
        not_yet: false,
    }
}

/// Crashes three workers, one after the other, after `grant` has given them work.
fn crash_three_workers(mut scene: Scene, grant: impl Fn(&mut Scene, SessionId)) -> Scene {
    for process in ["p1", "p2", "p3"] {
        let worker = scene.story.worker(process);
        grant(&mut scene, worker);
        scene.story.lose_worker(worker);
    }
    scene
}

#[expect(clippy::too_many_lines, reason = "a list")]
pub fn runs() -> Vec<(&'static str, Scene)> {
    let scheduled = || {
        let mut scene = Scene::new();
        let at = Some(scene.story.now.after(Millis(500)));
        scene.story.send(ClientCommand::Start(Start {
            at,
            ..start("r", "1")
        }));
        scene
    };
    let pause = |s: &Scene| client(RunAction::Pause.command(s.story.change(&id(), "pause")));
    let cancel = |s: &Scene| client(RunAction::Cancel.command(s.story.change(&id(), "cancel")));
    let with_timeout = || {
        let mut scene = Scene::new();
        let timeout = Some(Millis(50));
        scene.story.send(ClientCommand::Start(Start {
            timeout,
            ..start("r", "1")
        }));
        scene
    };
    vec![
        ("never started", Scene::new()),
        ("begins later", scheduled()),
        ("begins now", scheduled().after(500)),
        ("waits for its turn", {
            let mut scene = Scene::new();
            scene.story.start_with_key("first", "k");
            scene.story.start_with_key("r", "k");
            scene
        }),
        ("driven, nothing open", Scene::driving(vec![])),
        ("driven, step in flight", Scene::driving(vec![charge()])),
        ("sleeps", Scene::driving(vec![sleep(1_000)])),
        (
            "waits for a signal",
            Scene::driving(vec![wait_for("go", Some(1_000))]),
        ),
        (
            "waits for a person",
            Scene::driving(vec![question("go", 7, Some(1_000))]),
        ),
        (
            "waited for a person, in vain",
            Scene::driving(vec![question("go", 7, Some(50))]).after(50),
        ),
        (
            "waits for a step elsewhere",
            Scene::driving(vec![OperationKind::Step(on_queue())]),
        ),
        ("waits for a child", Scene::driving(vec![child("child")])),
        ("paused before it began", scheduled().with(pause)),
        ("paused while ready", Scene::started().with(pause)),
        (
            "paused while a step is in flight",
            Scene::driving(vec![charge()]).with(pause),
        ),
        (
            "paused while it sleeps",
            Scene::driving(vec![sleep(1_000)]).with(pause),
        ),
        ("paused by the system", {
            let scene = Scene::driving(vec![OperationKind::Step(single_attempt(step("charge")))]);
            let failed = scene.driver.as_ref().unwrap().failed(0);
            scene.advanced(vec![failed], vec![])
        }),
        ("undo stuck", undo_ended(terminal())),
        (
            "paused while a cancelled step is in flight",
            Scene::driving(vec![charge()]).with(cancel).with(pause),
        ),
        (
            "killed three workers",
            crash_three_workers(Scene::started(), |scene, worker| {
                scene.story.drive(&id(), worker);
            }),
        ),
        (
            "killed three workers by its undo",
            crash_three_workers(undoing(), |scene, worker| {
                let work = Work::Undo(id(), OperationNo(0));
                scene.story.grant(work, worker);
            }),
        ),
        (
            "cancelled, step in flight",
            Scene::driving(vec![charge()]).with(cancel),
        ),
        (
            "cancelled, child open",
            Scene::driving(vec![child("child")]).with(cancel),
        ),
        ("undoes a step and goes on", undoing_and_going_on()),
        (
            "undo stuck, would go on",
            undoing_and_going_on()
                .with(|s| grant_command(Work::Undo(id(), OperationNo(0)), s.worker))
                .with(|s| report_command(s, terminal())),
        ),
        ("lost a race, step in flight", withdrawn()),
        ("failed, undo owed", undoing()),
        ("failed, undo in flight", undo_leased()),
        ("its function completed", Scene::driving(vec![complete()])),
        ("its function failed", Scene::driving(vec![fail("NO")])),
        ("cancelled while ready", Scene::started().with(cancel)),
        (
            "was terminated",
            Scene::driving(vec![charge()])
                .with(|s| client(RunAction::Terminate.command(s.story.change(&id(), "before")))),
        ),
        ("ran out of time", with_timeout().after(50)),
        (
            "completed a while ago",
            Scene::driving(vec![complete()]).after(50),
        ),
        (
            "forgotten",
            Scene::driving(vec![complete()]).after(50).with(|s| {
                let completed = s.story.now;
                leader(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
                    completed_before: completed,
                    failed_before: completed,
                    ids_before: Timestamp(0),
                    max_runs: 9,
                    of_workflows: Vec::new(),
                }))
            }),
        ),
        ("driven, map in flight", Scene::driving(vec![map()])),
        (
            "paused while a map is in flight",
            Scene::driving(vec![map()]).with(pause),
        ),
    ]
}

/// The worker that executes a step: the one that drives the run, or one of the step's queue.
#[derive(Clone, Copy)]
enum Executor {
    Driver,
    Queue,
}

/// Begins the first attempt at a step with an undo.
fn leased(executor: Executor, certainty: Certainty) -> Scene {
    executor.execute(StepSpec {
        certainty,
        undo: Some(name("refund")),
        ..executor.spec()
    })
}

impl Executor {
    fn spec(self) -> StepSpec {
        match self {
            Self::Driver => step("charge"),
            Self::Queue => on_queue(),
        }
    }

    fn execute(self, spec: StepSpec) -> Scene {
        let scene = Scene::driving(vec![OperationKind::Step(spec)]);
        match self {
            Self::Driver => scene,
            Self::Queue => scene.with(|s| grant_command(work(), s.worker)),
        }
    }

    /// Executes one attempt with this outcome.
    fn execute_until(self, spec: StepSpec, outcome: AttemptOutcome) -> Scene {
        let scene = self.execute(spec);
        match self {
            Self::Driver => {
                let result = scene.driver.as_ref().unwrap().result(0, outcome);
                scene.advanced(vec![result], vec![])
            }
            Self::Queue => scene.with(|s| report_command(s, outcome)),
        }
    }

    /// Returns a step that waits for a limit. The limit is free again, but the leader has not
    /// admitted the step yet.
    fn at_limit(self) -> Scene {
        let mut scene = Scene::new();
        scene
            .story
            .send(ClientCommand::SetLimit(one_at_a_time(erp())));
        let other = scene.story.start("other");
        let mut driver = scene.story.drive(&other, scene.worker);
        let first = OperationKind::Step(limited(step("charge")));
        scene.story.advance(&mut driver, vec![], vec![first]);
        scene.story.start("r");
        scene.drive();
        let waiting = OperationKind::Step(limited(self.spec()));
        let mut scene = scene.advanced(vec![], vec![waiting]);
        let done = driver.done(0);
        scene.story.advance(&mut driver, vec![done], vec![]);
        scene
    }
}

#[expect(clippy::too_many_lines, reason = "a list")]
pub fn steps() -> Vec<(&'static str, Scene)> {
    let probe = || Certainty::Reconcile(name("find"));
    let probing = |executor: Executor| {
        let scene = leased(executor, probe());
        let fence = scene.lease_fence();
        scene.with(move |_| {
            leader(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
                work: work(),
                fence,
            }))
        })
    };
    let probed = move || probing(Executor::Queue).with(|s| grant_command(work(), s.worker));
    let no_slot = {
        let mut scene = Scene::started();
        scene.drive();
        let advance = scene.next_advance(vec![], vec![charge()]);
        scene.story.send(ClientCommand::Advance(Advance {
            free_slots: 0,
            ..advance
        }));
        scene
    };
    let lost = leased(Executor::Driver, Certainty::AtLeastOnce).with(|s| {
        client(ClientCommand::ReturnLeases(ReturnLeases {
            runs: vec![(id(), s.driver_fence())],
            ..ReturnLeases::default()
        }))
    });
    let throttled = {
        let outcome = AttemptOutcome::Throttled {
            limit: erp(),
            after: Millis(300),
            message: "429".into(),
        };
        Executor::Driver.execute_until(limited(step("charge")), outcome)
    };
    vec![
        (
            "local, waits for a place that is free",
            Executor::Driver.at_limit(),
        ),
        ("local, throttled", throttled),
        ("local, its driver has no slot", no_slot),
        ("local, its driver is gone", lost),
        (
            "local, at least once",
            leased(Executor::Driver, Certainty::AtLeastOnce),
        ),
        (
            "local, at most once",
            leased(Executor::Driver, Certainty::AtMostOnce),
        ),
        ("local, with a probe", leased(Executor::Driver, probe())),
        (
            "local, last attempt then fail",
            Executor::Driver.execute(give_up(step("charge"), GiveUp::Fail)),
        ),
        (
            "local, last attempt then compensate",
            Executor::Driver.execute(give_up(charged(), GiveUp::Compensate)),
        ),
        (
            "local, names the limit that throttles",
            Executor::Driver.execute(limited(step("charge"))),
        ),
        (
            "local, last attempt, paused by a person",
            Executor::Driver
                .execute(single_attempt(step("charge")))
                .with(|s| client(RunAction::Pause.command(s.story.change(&id(), "pause")))),
        ),
        (
            "local, failed once",
            Executor::Driver.execute_until(step("charge"), retryable()),
        ),
        (
            "local, gave up",
            Executor::Driver.execute_until(single_attempt(step("charge")), retryable()),
        ),
        ("local, at most once, withdrawn", withdrawn()),
        (
            "of a queue, waits for a place that is free",
            Executor::Queue.at_limit(),
        ),
        (
            "of a queue, waits for a worker",
            Scene::driving(vec![OperationKind::Step(on_queue())]),
        ),
        (
            "of a queue, at least once",
            leased(Executor::Queue, Certainty::AtLeastOnce),
        ),
        (
            "of a queue, at most once",
            leased(Executor::Queue, Certainty::AtMostOnce),
        ),
        ("of a queue, with a probe", leased(Executor::Queue, probe())),
        (
            "of a queue, last attempt then pause",
            Executor::Queue.execute(single_attempt(on_queue())),
        ),
        (
            "of a queue, names the limit that throttles",
            Executor::Queue
                .at_limit()
                .with(admit)
                .with(|s| grant_command(work(), s.worker)),
        ),
        (
            "of a queue, last attempt, quarantined meanwhile",
            quarantined_meanwhile(),
        ),
        (
            "of a queue, failed once",
            Executor::Queue.execute_until(on_queue(), retryable()),
        ),
        (
            "of a queue, gave up",
            Executor::Queue.execute_until(single_attempt(on_queue()), retryable()),
        ),
        ("probe waits for a worker", probing(Executor::Driver)),
        ("probe in flight", probed()),
        (
            "probe failed once",
            probed().with(|s| report_command(s, retryable())),
        ),
        (
            "probe unsure",
            probed().with(|s| report_command(s, AttemptOutcome::Unsure("?".into()))),
        ),
        ("undo waits for a worker", undoing()),
        ("undo in flight", undo_leased()),
        ("undo failed once", undo_ended(retryable())),
        ("undo stuck", undo_ended(terminal())),
    ]
}

/// Quarantines the run while a worker of the queue executes the last attempt at a step with an
/// undo.
fn quarantined_meanwhile() -> Scene {
    let spec = StepSpec {
        undo: Some(name("refund")),
        ..on_queue()
    };
    let scene = Executor::Queue.execute(give_up(spec, GiveUp::Compensate));
    let mut scene = scene
        .with(|s| client(RunAction::Pause.command(s.story.change(&id(), "pause"))))
        .with(|s| client(RunAction::Resume.command(s.story.change(&id(), "resume"))));
    scene.drive();
    let key = StepKey {
        scope: "0".into(),
        name: "op0".into(),
        occurrence: 0,
    };
    let (expected, got) = ("a".to_owned(), "b".to_owned());
    scene.with(|s| {
        let advance = s.next_advance(vec![], vec![]);
        let failure = Some(WorkflowFailure::Diverged { key, expected, got });
        client(ClientCommand::Advance(Advance { failure, ..advance }))
    })
}

fn limited(spec: StepSpec) -> StepSpec {
    let limits = vec![erp()];
    StepSpec { limits, ..spec }
}

pub fn admit(_: &Scene) -> Command {
    let (limit, waiters) = (erp(), vec![]);
    leader(LeaderCommand::AdmitWaiters(AdmitWaiters { limit, waiters }))
}

fn give_up(spec: StepSpec, give_up: GiveUp) -> StepSpec {
    let spec = single_attempt(spec);
    let retry = RetryPolicy {
        give_up,
        ..spec.retry
    };
    StepSpec { retry, ..spec }
}

fn charged() -> StepSpec {
    let undo = Some(name("refund"));
    StepSpec {
        undo,
        ..step("charge")
    }
}
