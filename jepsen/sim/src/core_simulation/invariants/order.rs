//! The invariant of queues at limits: the highest priority comes first, tenants take turns, and each keeps its order.

use holdfast_scheduler::{
    rows::{Key, TypedRows},
    values::{limit_waiter::WorkerPool, run::Run, step::Step},
};

use super::{
    super::violation::{Violation, require},
    InvariantChecker, Observation,
    leases::run_in,
};

impl InvariantChecker {
    /// No command of the simulation names the steps to admit. So `apply` always chooses them from the whole queue.
    pub(super) fn check_order(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        // An entry may have several commands. So a run that it changes may have waited only before or after an admission,
        // and only the others count.
        let changes = entry.writes.iter().filter_map(|write| match &write.key {
            Key::Run(id) => Some((
                id,
                run_in(write.before.as_ref()),
                run_in(write.after.as_ref()),
            )),
            _ => None,
        });
        for (id, _, _) in changes.clone() {
            self.open_runs.remove(id);
        }
        let changed = changes
            .clone()
            .flat_map(|(_, before, after)| [before, after]);
        let has_calls = changed.flatten().any(|run| has_call(run))
            || self.open_runs.values().any(|run| has_call(run));
        for (_, before, after) in changes.clone() {
            let Some(run) = after else { continue };
            for (operation, step) in run.steps().filter(|(_, step)| has_had_turn(step)) {
                let earlier = before.and_then(|run| run.step(operation));
                if earlier.is_some_and(has_had_turn) {
                    continue;
                }
                // Steps that wait for room in other pools may be passed.
                let pool = has_calls.then(|| run.worker_pool(step));
                let queued = earlier.filter(|step| step.arrival().is_some());
                self.check_admission_order(entry, run, queued.unwrap_or(step), pool.as_ref())?;
            }
        }
        // An entry may write a run several times. Only the last write says whether the run is still open.
        for (id, _, after) in changes {
            match after {
                Some(run) => self.open_runs.insert(id.clone(), run.clone()),
                None => self.open_runs.remove(id),
            };
        }
        Ok(())
    }

    /// Compares an admitted or called step only with those that need the same worker and the same limits. Any other step may have
    /// to wait for something else.
    fn check_admission_order(
        &self,
        entry: &Observation<'_>,
        run: &Run,
        step: &Step,
        pool: Option<&WorkerPool>,
    ) -> Result<(), Violation> {
        let needs = run.worker_needs(step);
        for other in self.open_runs.values() {
            if may_be_paused(entry, other) {
                continue; // its steps leave their places to other workflows
            }
            let is_interrupted = other.is_drive_interrupted();
            for (_, waiting, _) in other.steps_at_limits() {
                if is_interrupted && waiting.is_local() {
                    continue; // it waits for the next driver
                }
                if waiting.is_called()
                    || pool.is_some_and(|pool| *pool != other.worker_pool(waiting))
                {
                    continue;
                }
                let is_alike =
                    waiting.limits == step.limits && other.worker_needs(waiting) == needs;
                require!(
                    !(is_alike && comes_first(other, waiting, run, step)),
                    "order",
                    "step {} of run {} was admitted before step {} of run {}, which comes first",
                    step.step,
                    run.id,
                    waiting.step,
                    other.id
                );
            }
        }
        Ok(())
    }
}

/// Whether the workflow of a run is paused after the entry, or may have been during it.
fn may_be_paused(entry: &Observation<'_>, run: &Run) -> bool {
    let key = Key::Workflow(run.workflow.clone());
    let workflow = entry.rows.workflow(&run.workflow).ok().flatten();
    workflow.is_some_and(|workflow| workflow.paused_since.is_some())
        || entry.writes.iter().any(|write| write.key == key)
}

fn has_call(run: &Run) -> bool {
    run.steps().any(|(_, step)| step.is_called())
}

fn has_had_turn(step: &Step) -> bool {
    step.admitted || step.is_called()
}

/// Whether `waiting` comes before `step`, which has no arrival if it was admitted without having to wait.
fn comes_first(other: &Run, waiting: &Step, run: &Run, step: &Step) -> bool {
    if other.order.priority != run.order.priority {
        return other.order.priority > run.order.priority;
    }
    let is_same_tenant = other.order.tenant == run.order.tenant;
    let Some((theirs, own)) = waiting.arrival().zip(step.arrival()) else {
        return is_same_tenant;
    };
    if is_same_tenant {
        return theirs.ticket < own.ticket;
    }
    // Each of its limits may admit a step.
    let mut limits = step.limits.iter();
    limits.all(|limit| other.queue_place(waiting, limit) < run.queue_place(step, limit))
}
