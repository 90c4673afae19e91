//! Invariants of child runs: a run ends only after the children that it waits for.

use std::sync::Arc;

use holdfast_scheduler::{
    ids::{Generation, RunId},
    reply::Status,
    rows::{Key, Row},
    values::{child::ParentRun, run::Run},
};

use super::{
    super::violation::{Violation, require},
    InvariantChecker, Observation, ObservedRun,
};

impl Observation<'_> {
    /// The children that the entry has started, each with the number of the command that did so.
    pub(super) fn started_children(&self) -> impl Iterator<Item = (u32, &Arc<Run>)> {
        self.writes.iter().filter_map(move |write| {
            let (None, Some(Row::Run(child))) = (&write.before, &write.after) else {
                return None;
            };
            let command = self.command_that_started(child.parent_run.as_ref()?)?;
            Some((command, child))
        })
    }

    /// The command whose journal row has the operation of the child.
    fn command_that_started(&self, parent: &ParentRun) -> Option<u32> {
        self.writes.iter().find_map(|write| {
            let (Key::Journal(id, generation, _), Some(Row::Journal(row))) =
                (&write.key, &write.after)
            else {
                return None;
            };
            let is_of_parent = (id, *generation) == (&parent.run, parent.generation);
            let mut operations = row.operations.iter();
            let has_operation =
                is_of_parent && operations.any(|operation| operation.number == parent.operation);
            has_operation.then_some(row.position.1)
        })
    }

    /// The completed children that are open again, because they have to undo their steps.
    pub(super) fn reopened_children(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.writes.iter().filter_map(|write| {
            let (Key::Run(_), None, Some(Row::Run(run))) =
                (&write.key, &write.before, &write.after)
            else {
                return None;
            };
            let link = run.parent_run.as_ref().filter(|link| !link.detached);
            link.filter(|_| run.is_ending()).map(|_| run)
        })
    }

    /// The id may have further generations by the end of the entry.
    pub(super) fn deletes_id(&self, id: &RunId) -> bool {
        self.writes.iter().any(|write| {
            let is_collected = matches!(&write.before, Some(Row::Finished(earlier)) if self.may_collect_id(earlier));
            matches!(&write.key, Key::Finished(of) if of == id) && (is_collected || self.deletes_run_id(write))
        })
    }
}

impl InvariantChecker {
    /// Follows the children that a command has started.
    pub(super) fn observe_children(
        &mut self,
        entry: &Observation<'_>,
        command: usize,
    ) -> Result<(), Violation> {
        for (by, child) in entry.started_children() {
            if by as usize != command {
                continue;
            }
            let (id, generation) = (&child.id, child.generation);
            let last = self.runs.get(id);
            let last = last.map_or(Generation(0), |run| run.generation);
            let is_next = generation.0 == last.0 + 1;
            require!(
                is_next || (generation == Generation(1) && entry.deletes_id(id)),
                "S3",
                "child {id} began as generation {generation} after generation {last}"
            );
            let parent = child.parent_run.as_ref().filter(|link| !link.detached);
            let observed = ObservedRun {
                parent: parent.map(|link| (link.run.clone(), link.generation)),
                ..ObservedRun::new(child.digest, child.workflow.clone(), generation)
            };
            self.runs.insert(id.clone(), observed);
        }
        Ok(())
    }

    /// Only a child that has completed ends a second time.
    pub(super) fn observe_reopened_children(
        &mut self,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        for child in entry.reopened_children() {
            let Some(run) = self.run_mut(&child.id, child.generation) else {
                continue;
            };
            let ended = run.ended.take();
            require!(
                matches!(ended, None | Some(Status::Completed)),
                "S2",
                "run {} was open again after it had ended as {ended:?}",
                child.id
            );
        }
        Ok(())
    }

    pub(super) fn check_ends_of_parents(&self, entry: &Observation<'_>) -> Result<(), Violation> {
        for write in entry.writes {
            let (None, Some(Row::Finished(parent))) = (&write.before, &write.after) else {
                continue;
            };
            let is_open_child = |child: &ObservedRun| {
                let link = child.parent.as_ref();
                child.ended.is_none()
                    && link.is_some_and(|(run, generation)| {
                        (run, *generation) == (&parent.id, parent.generation)
                    })
            };
            let mut runs = self.runs.iter();
            if let Some((child, _)) = runs.find(|(_, run)| is_open_child(run)) {
                require!(
                    false,
                    "S50",
                    "run {} has ended before its child {child}",
                    parent.id
                );
            }
        }
        Ok(())
    }
}
