//! Counts the sends and the children of an Advance, and holds it back if its run is far ahead.

use holdfast_scheduler::{
    entry::{Advance, ChildSpec, OperationKind},
    rows::TypedRows,
};

use super::{StreamReader, children::children_of};
use crate::machine::SnapshotRows;

impl StreamReader {
    /// Whether an Advance may be proposed now. Otherwise its worker sends it again in a moment.
    pub(super) fn admits_made_work(&self, advance: &Advance) -> bool {
        let children = || children_of(advance).map(|(_, child)| child);
        let sends = count_sends(advance);
        if sends == 0 && children().next().is_none() {
            return true;
        }
        let partition = &self.partition;
        let run = || {
            let found = partition
                .replica
                .look(|rows| SnapshotRows(rows).run(&advance.run));
            found.ok().flatten() // `apply` reports a run that cannot be read
        };
        let workflows = children().map(|child| &child.workflow);
        if !partition.pace.admits(&advance.run, sends, workflows)
            && run().is_some_and(|run| run.can_wait_for_results())
        {
            return false;
        }
        let is_detached = |child: &&ChildSpec| child.detached;
        if children().any(|child| child.detached)
            && let Some(parent) = run()
        {
            for child in children().filter(is_detached) {
                partition
                    .growth
                    .note_detached(&parent.workflow, &child.workflow);
            }
        }
        true
    }
}

fn count_sends(advance: &Advance) -> usize {
    let counts = advance.operations.iter().map(|operation| {
        if let OperationKind::Commit(commit) = &operation.kind {
            return commit
                .requests
                .iter()
                .map(|request| request.sends.len())
                .sum();
        }
        let OperationKind::Step(step) = &operation.kind else {
            return 0;
        };
        let request = step.request.as_ref();
        usize::from(request.is_some_and(|request| request.send_after.is_some()))
    });
    counts.sum()
}
