//! Long loops: how they take another version at a fold, and restart from their last one.

use holdfast_scheduler::{levels, values::run::Run};

use super::{
    restarts::{assert_refused, restart_from},
    *,
};

struct Loop {
    story: Story,
    id: RunId,
    worker: SessionId,
    driver: Driver,
}

impl Loop {
    fn at(level: FeatureLevel) -> Self {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        story.worker_for("w2", &[("order", 2)]);
        let driver = story.drive(&id, worker);
        Self {
            story,
            id,
            worker,
            driver,
        }
    }

    fn advance(&mut self, operation: OperationKind) {
        if self.story.status(&self.id) == Status::Ready {
            self.driver = self.story.drive(&self.id, self.worker);
        }
        self.story
            .advance(&mut self.driver, vec![], vec![operation]);
    }

    /// Waits for a signal, and gets it.
    fn round(&mut self) {
        self.advance(wait_for("go", None));
        let id = self.story.next_request();
        self.story.signal(&self.id, "go", id.as_str());
    }

    /// Executes a step with an undo, and returns its number.
    fn charge_and(&mut self, next: OperationKind) -> u32 {
        self.advance(charge());
        let step = self.driver.next_operation - 1;
        let done = self.driver.done(step);
        self.story.advance(&mut self.driver, vec![done], vec![next]);
        step
    }

    fn terminate(&mut self) {
        let change = self
            .story
            .change(&self.id, self.story.next_request().as_str());
        self.story
            .send(ClientCommand::ChangeRun(RunAction::Terminate, change));
    }

    fn restart(&mut self, from: RestartPoint) -> Reply {
        let (run, request) = (self.id.clone(), self.story.next_request());
        self.story
            .send(ClientCommand::RestartRun(RestartRun { run, from, request }))
    }

    fn move_at_fold(&mut self, version: u32) {
        let reply = self.story.send(ClientCommand::MoveRun(MoveRun {
            run: self.id.clone(),
            version: Version(version),
            generation: Generation(1),
            journal_rows: Seq(0),
            request: None,
            option: Some(MoveOption::AtFold),
        }));
        assert!(matches!(reply, Reply::Changed(_)), "{reply:?}");
    }

    fn run(&self) -> Arc<Run> {
        self.story.live_run(&self.id)
    }
}

#[test]
fn a_move_at_a_fold_can_be_taken_back_and_needs_a_worker_that_checks_the_state() {
    let mut looping = Loop::at(levels::NEWEST);
    looping.move_at_fold(2);
    looping.move_at_fold(1);
    looping.advance(fold("1"));
    assert_eq!(looping.run().version, Version(1));
    looping.move_at_fold(2);
    looping.advance(fold("2"));
    let run = looping.run();
    assert_eq!(
        (run.version, run.journal.protocol),
        (Version(2), Protocol::ENTITIES)
    );
}

#[test]
fn a_loop_whose_next_version_was_retired_stays_with_a_warning() {
    let mut looping = Loop::at(levels::NEWEST);
    looping.move_at_fold(2);
    let retire = RetireVersion {
        workflow: name("order"),
        version: Version(2),
        request: None,
    };
    looping.story.send(ClientCommand::RetireVersion(retire));
    looping.advance(fold("1"));
    assert_eq!(looping.run().version, Version(1));
    assert_eq!(looping.run().warnings[0].left_out, "move to v2");
}

#[test]
fn a_restart_keeps_the_views_and_the_undos_from_before_the_fold() {
    let mut looping = Loop::at(levels::NEWEST);
    let publish = OperationKind::Publish {
        view: name("sum"),
        value: bytes("4"),
    };
    looping.story.advance(
        &mut looping.driver,
        vec![],
        vec![publish, wait_for("go", None)],
    );
    looping.story.signal(&looping.id, "go", "first");
    let step = looping.charge_and(fold("4"));
    looping.round();
    looping.terminate();
    assert_refused(
        &restart_from(&mut looping.story, &looping.id, "charge"),
        "has no step",
    );
    looping.restart(RestartPoint::Failure);
    let view = Key::View(looping.id.clone(), name("sum"));
    assert!(looping.story.rows.iter().any(|(key, _)| *key == view));
    assert_eq!(looping.run().warnings, []);

    looping.advance(fail("NO"));
    assert_eq!(looping.story.status(&looping.id), Status::Undoing);
    looping.story.undo(&looping.id, step, looping.worker);
    looping.restart(RestartPoint::Failure);
    assert_eq!(looping.run().warnings[0].left_out, "undos of generation 2");
}

#[test]
fn a_restart_does_not_drop_the_rounds_after_an_undone_step_unless_it_names_the_step() {
    let mut looping = Loop::at(levels::NEWEST);
    looping.round();
    looping.advance(fold("1"));
    let step = looping.charge_and(wait_for("go", None));
    looping.story.signal(&looping.id, "go", "later");
    looping.advance(fail("NO"));
    looping.story.undo(&looping.id, step, looping.worker);
    assert_refused(
        &looping.restart(RestartPoint::Failure),
        "drops the requests and signals",
    );
    restart_from(&mut looping.story, &looping.id, "charge");
    assert_eq!(looping.run().journal.next_operation, OperationNo(step));
}

#[test]
fn the_state_that_a_restart_from_the_beginning_leaves_behind_outlives_terminated_generations() {
    let mut looping = Loop::at(levels::NEWEST);
    looping.round();
    looping.advance(fold("400"));
    let folded = looping.story.journal(&looping.id).remove(0);
    for token in 1..3 {
        looping.terminate();
        looping.restart(RestartPoint::Beginning);
        looping.advance(question("ok", token, None));
    }
    looping.terminate();
    looping.restart(RestartPoint::EarlierFailure);
    assert_eq!(looping.run().generation, Generation(4));
    assert_eq!(looping.story.journal(&looping.id)[0], folded);
    assert!(
        !looping
            .story
            .rows
            .iter()
            .any(|(key, _)| matches!(key, Key::Token(_)))
    );
}

#[test]
fn a_cluster_with_older_nodes_keeps_no_fold_for_a_restart() {
    let mut looping = Loop::at(levels::RELEASE_0_3_0);
    looping.round();
    looping.advance(fold("1"));
    looping.terminate();
    assert_refused(&looping.restart(RestartPoint::Failure), "journal is folded");
}
