//! `Process`: a worker of a test cluster, which can be killed and started again like a process of its own.

use std::{sync::Arc, time::Duration};

use holdfast_proto::v1;
use tokio::runtime::{Builder, Runtime};

use super::{
    CreateStepBody, Stuck, Worker,
    registry::Registry,
    running::{RunningWorker, Settings},
    test_replay::{NotReplayed, Replayed},
};
use crate::{call::Caller, cx::Clock, step_cx::App};

/// The threads that execute the steps of a worker. A step that blocks one of them delays only itself.
const STEP_THREADS: usize = 2;

/// What a worker consists of. Any number of processes can be started from it.
pub(crate) struct Blueprint {
    registry: Arc<Registry>,
    app: Option<App>,
}

impl Blueprint {
    /// Fails with the reason why the worker cannot run.
    pub(crate) fn of(worker: Worker) -> Result<Self, String> {
        match worker.first_mistake() {
            Some(why) => Err(why),
            None => Ok(Self {
                registry: Arc::new(worker.registry),
                app: worker.app,
            }),
        }
    }

    /// The same registrations, with another value for their steps.
    pub(crate) fn with_app(&self, app: App) -> Self {
        Self {
            registry: Arc::clone(&self.registry),
            app: Some(app),
        }
    }

    /// The names of the registered steps.
    pub(crate) fn steps(&self) -> impl Iterator<Item = &str> {
        self.registry.steps.keys().map(String::as_str)
    }

    pub(crate) fn replay(&self, drive: v1::Drive) -> Result<Replayed, NotReplayed> {
        self.registry.replay(drive)
    }

    /// Starts a process with this id. `wrap` may change how it executes its steps.
    pub(crate) fn start(
        &self,
        process: String,
        caller: Caller,
        clock: Clock,
        wrap: impl Fn(&str, &CreateStepBody) -> CreateStepBody + Send + Sync + 'static,
    ) -> Process {
        let runtime = Builder::new_multi_thread()
            .worker_threads(STEP_THREADS)
            .thread_name("holdfast-steps")
            .enable_all()
            .build()
            .expect("a runtime can be built");
        let settings = Settings {
            caller,
            registry: self.registry.for_process(process, clock, Box::new(wrap)),
            app: self.app.clone(),
            grace: Duration::ZERO,
            stuck: Stuck::Exit,
            may_end_process: false, // it is that of the test
        };
        let worker = {
            let _guard = runtime.enter(); // the steps run on this runtime
            RunningWorker::start(settings, 1)
        };
        Process { worker, runtime }
    }
}

pub(crate) struct Process {
    worker: RunningWorker,
    runtime: Runtime,
}

impl Process {
    /// Ends the process at once. Steps end at their next await, for which this waits up to `patience`.
    pub(crate) fn kill(self, patience: Duration) {
        self.worker.kill();
        self.runtime.shutdown_timeout(patience);
    }
}
