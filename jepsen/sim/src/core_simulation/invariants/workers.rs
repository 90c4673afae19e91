//! The invariants of workers: each gets only work that it has registered, and no run waits for one that will not take it.

use holdfast_scheduler::{
    entry::Work,
    ids::{Fence, Name, SessionId},
    reply::Status,
    rows::Row,
    values::run::Run,
};

use super::{
    super::{
        recording_rows::Write,
        violation::{Violation, require},
    },
    InvariantChecker,
};

impl InvariantChecker {
    pub(super) fn update_session(&mut self, id: SessionId, write: &Write) {
        match &write.after {
            Some(Row::Session(session)) => drop(self.sessions.insert(id, session.clone())),
            _ => drop(self.sessions.remove(&id)),
        }
    }

    /// If workers serve a ready run, one of them can get it. Otherwise the run would only seem to wait for a free one.
    pub(super) fn check_ready_runs(&self) -> Result<(), Violation> {
        let runs = self.open_runs.values();
        for run in runs.filter(|run| run.status() == Status::Ready) {
            let version = (run.workflow.clone(), run.version);
            let mut serving = self.sessions.values().filter(|session| {
                let has_version = session.workflows.contains(&version);
                has_version && session.protocol >= run.journal.protocol && !session.leaving
            });
            let is_served = serving.clone().next().is_some();
            require!(
                !is_served
                    || serving.any(|session| !run.worker_failures.refused_by.contains(&session.id)),
                "W2",
                "run {} is ready, but all workers that serve it have refused it",
                run.id
            );
        }
        Ok(())
    }

    /// `run` has the new lease with this fence.
    pub(super) fn check_worker(
        &self,
        run: &Run,
        work: &Work,
        fence: Fence,
    ) -> Result<(), Violation> {
        let leases = run.leases();
        let lease = leases.iter().find(|(_, lease)| lease.fence == fence);
        let Some(session) = lease.and_then(|(_, lease)| self.sessions.get(&lease.session)) else {
            return Ok(()); // the core's own check finds leases without a session
        };
        let has_step =
            |queue: &Name, step: &Name| session.queue == *queue && session.steps.contains(step);
        let has_registered = match work {
            Work::Run(_) => {
                let version = (run.workflow.clone(), run.version);
                session.workflows.contains(&version) && session.protocol >= run.journal.protocol
            }
            Work::Step(_, operation) => run.step(*operation).is_none_or(|step| {
                if step.is_local() {
                    run.driver
                        .lease
                        .is_some_and(|drive| drive.session == session.id)
                } else {
                    let queue = step.queue.as_ref().unwrap_or(&run.queue);
                    has_step(queue, step.handler_name())
                }
            }),
            Work::Undo(_, operation) => {
                let undo = run.undo(*operation);
                undo.is_none_or(|undo| has_step(&undo.queue, &undo.undo))
            }
        };
        require!(
            has_registered,
            "workers",
            "{work:?} was granted to worker {}, which has not registered it",
            session.worker
        );
        Ok(())
    }
}
