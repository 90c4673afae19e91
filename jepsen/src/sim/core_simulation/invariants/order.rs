//! The invariant of queues at limits: the highest priority comes first, and then the step that waits longest.

use std::cmp::Reverse;

use holdfast_scheduler::{
    ids::Ticket,
    rows::Key,
    values::{
        run::Run,
        step::{AttemptState, Step},
    },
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
        for (_, before, after) in changes.clone() {
            let Some(run) = after else { continue };
            for (operation, step) in run.steps().filter(|(_, step)| step.admitted) {
                let earlier = before.and_then(|run| run.step(operation));
                if earlier.is_some_and(|step| step.admitted) {
                    continue;
                }
                let ticket = match earlier.map(|step| &step.attempts.state) {
                    Some(AttemptState::WaitingForLimit { ticket, .. }) => *ticket,
                    _ => (entry.index, 0), // it was admitted without having to wait
                };
                self.check_admission_order(run, step, ticket)?;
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

    /// Compares an admitted step only with those that need the same worker and the same limits. Any other step may have
    /// to wait for something else.
    fn check_admission_order(
        &self,
        run: &Run,
        step: &Step,
        ticket: Ticket,
    ) -> Result<(), Violation> {
        let needs = run.worker_needs(step);
        let place = (Reverse(run.order.priority), ticket);
        for other in self.open_runs.values() {
            let is_interrupted = other.is_drive_interrupted();
            for (_, waiting, queued) in other.steps_at_limits() {
                if is_interrupted && waiting.is_local() {
                    continue; // it waits for the next driver
                }
                let comes_first = (Reverse(other.order.priority), queued.ticket) < place;
                let is_alike =
                    waiting.limits == step.limits && other.worker_needs(waiting) == needs;
                require!(
                    !(comes_first && is_alike),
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
