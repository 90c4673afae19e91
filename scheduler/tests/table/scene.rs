//! `Scene`: a story in which one run is in a certain state.

use std::sync::Arc;

use super::*;

/// A story in which the run `r` is in a certain state. The worker `w1` may drive it.
#[derive(Clone)]
pub struct Scene {
    pub story: Story,
    pub worker: SessionId,
    pub driver: Option<Driver>,
}

impl Scene {
    pub fn new() -> Self {
        let mut story = Story::new();
        let worker = story.worker("w1");
        Self {
            story,
            worker,
            driver: None,
        }
    }

    pub fn started() -> Self {
        let mut scene = Self::new();
        scene.story.start("r");
        scene
    }

    /// Starts the run and lets its worker send these operations.
    pub fn driving(operations: Vec<OperationKind>) -> Self {
        let mut scene = Self::started();
        scene.drive();
        scene.advanced(vec![], operations)
    }

    pub fn drive(&mut self) {
        self.driver = Some(self.story.drive(&id(), self.worker));
    }

    /// Lets the worker send an Advance, unless it would be empty.
    pub fn advanced(mut self, results: Vec<StepResult>, operations: Vec<OperationKind>) -> Self {
        let driver = self.driver.as_mut().unwrap();
        if !(results.is_empty() && operations.is_empty()) {
            self.story.advance(driver, results, operations);
        }
        self
    }

    pub fn done(&self, operation: u32) -> StepResult {
        self.driver.as_ref().unwrap().done(operation)
    }

    pub fn with(mut self, command: impl FnOnce(&Self) -> Command) -> Self {
        let command = command(&self);
        self.apply(command);
        self
    }

    pub fn apply(&mut self, command: Command) -> Reply {
        self.story
            .apply_commands(self.story.epoch, vec![command])
            .remove(0)
    }

    /// Waits, then fires the timers that are due.
    pub fn after(mut self, ms: u64) -> Self {
        self.story.wait(ms).fire_timers();
        self
    }

    pub fn run(&self) -> Option<AnyRun> {
        views::run(&self.story.rows, &id()).unwrap()
    }

    pub fn live_run(&self) -> Option<Arc<Run>> {
        self.story.rows.run(&id()).unwrap()
    }

    pub fn state(&self) -> &'static str {
        match self.run() {
            Some(AnyRun::Live(run)) => run_state(&(Some(&run.mode), Some(run.status()))),
            run => run_state(&(None, run.map(|run| run.status()))),
        }
    }

    /// Returns the fence of the first step or undo with a lease, or an old fence if there is none.
    pub fn lease_fence(&self) -> Fence {
        let run = self.live_run();
        let steps = run.iter().flat_map(|run| run.steps());
        let steps = steps.map(|(_, step)| &step.attempts);
        let undos = run.iter().flat_map(|run| &run.undos);
        let mut attempts = steps.chain(undos.filter_map(|undo| undo.attempts.as_ref()));
        let fence = attempts.find_map(|attempts| Some(attempts.lease()?.fence));
        fence.unwrap_or(OLD_FENCE)
    }

    /// Returns the fence of the run's driver, or an old fence if it has none.
    pub fn driver_fence(&self) -> Fence {
        let drive = self.live_run().and_then(|run| run.driver.lease);
        drive.map_or(OLD_FENCE, |drive| drive.fence)
    }

    /// Returns the next Advance of the run's driver.
    pub fn next_advance(
        &self,
        results: Vec<StepResult>,
        operations: Vec<OperationKind>,
    ) -> Advance {
        let run = self.live_run();
        let last = run
            .as_ref()
            .and_then(|run| run.driver.last_advance.as_ref());
        let fence = self.driver_fence();
        let last = last.filter(|last| last.fence == fence);
        let mut driver = Driver {
            run: id(),
            fence,
            number: last.map_or(0, |last| last.number.0),
            next_operation: run.as_ref().map_or(0, |run| run.journal.next_operation.0),
            seen: run
                .as_ref()
                .and_then(|run| run.driver.lease)
                .map_or(0, |drive| drive.delivery.0),
            grants: Vec::new(),
        };
        driver.next_advance(results, operations)
    }

    /// Describes the run in one line.
    pub fn describe(&self) -> String {
        let mut line = self.state().to_owned();
        match self.run() {
            None => {}
            Some(AnyRun::Final(run)) => match &run.end {
                End::Failed { code, .. } => write!(line, " [{code}]").unwrap(),
                End::Terminated { not_undone, .. } if !not_undone.is_empty() => {
                    write!(line, ", not undone: {}", not_undone.join(", ")).unwrap();
                }
                End::Completed(_)
                | End::Cancelled(_)
                | End::Terminated { .. }
                | End::TimedOut(_) => {}
            },
            Some(AnyRun::Live(run)) => {
                if run.driver.lease.is_some() && run.status() != Status::Running {
                    line += ", driven";
                }
                for open in views::open_operations(&run) {
                    let step = run.step(open.operation);
                    let counts = step.map_or(String::new(), |step| attempts_of(&step.attempts));
                    let held = step.is_some_and(|step| step.admitted);
                    let place = if held { ", holds its limit" } else { "" };
                    // This tells a step from its probe.
                    let name = step.map_or(open.name.as_str(), |step| step.handler_name().as_str());
                    write!(line, "; {name} {}{counts}{place}", open.state).unwrap();
                }
                for undo in &run.undos {
                    let counts = undo.attempts.as_ref().map_or(String::new(), attempts_of);
                    let word = views::undo_state(&run, undo);
                    write!(line, "; {} {word}{counts}", undo.undo).unwrap();
                }
                if !run.worker_failures.suspects.is_empty() {
                    write!(line, "; {} died", run.worker_failures.suspects.len()).unwrap();
                }
                if run.children.open > 0 {
                    write!(line, "; {} children", run.children.open).unwrap();
                }
                if run.signals.buffered > 0 {
                    write!(line, "; {} buffered", run.signals.buffered).unwrap();
                }
                line += &entities::describe(&run);
                line += &overlaps::describe(&run);
            }
        }
        line
    }
}

/// Returns the number of attempts and of failures.
pub fn attempts_of(attempts: &Attempts) -> String {
    format!(" ({}/{})", attempts.count, attempts.failures)
}

/// A fence that is older than all grants of a scene.
const OLD_FENCE: Fence = Fence::from_wire(1);

pub fn id() -> RunId {
    run_id("r")
}

pub fn client(command: ClientCommand) -> Command {
    Command::Client(command)
}

pub fn leader(command: LeaderCommand) -> Command {
    Command::Leader(command)
}

pub fn work() -> Work {
    Work::Step(id(), OperationNo(0))
}

pub fn erp() -> LimitName {
    LimitName::new("erp").unwrap()
}

pub fn request(text: &str) -> RequestId {
    RequestId::new(text).unwrap()
}

pub fn change(scene: &Scene) -> ChangeRun {
    scene.story.change(&id(), "event")
}
