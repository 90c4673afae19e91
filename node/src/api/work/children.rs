//! Keeps the children and the requests of a run within what its partition and the worker's API key permit.

use std::{collections::BTreeSet, sync::Arc};

use holdfast_scheduler::{
    entry::StepSpec,
    entry::{Advance, ChildRefusal, ChildSpec, OperationKind},
    ids::{Name, OperationNo, RunId},
    reply::{AdvanceOutcome, Advanced, Outcome},
};

use super::StreamReader;
use crate::metrics::run_metrics::RunMetrics;

impl StreamReader {
    /// Marks the children that may not start. Their parent sees a failure.
    pub(super) fn refuse_children(&self, advance: &mut Advance) {
        for operation in &mut advance.operations {
            if let OperationKind::Child(child) = &mut operation.kind {
                child.refusal = self.refusal(&advance.run, child);
            }
        }
    }

    /// Stores the limits of the key with each request. The node that delivers it checks them.
    pub(super) fn limit_requests(&self, advance: &mut Advance) {
        let Some(key) = self.caller.key() else {
            return;
        };
        let limit = |step: &mut StepSpec| {
            if let Some(request) = &mut step.request {
                Arc::make_mut(request).permitted.clone_from(&key.workflows);
            }
        };
        for operation in &mut advance.operations {
            if let OperationKind::Step(step) = &mut operation.kind {
                limit(step);
            } else if let OperationKind::Commit(commit) = &mut operation.kind {
                commit
                    .requests
                    .iter_mut()
                    .flat_map(|request| &mut request.sends)
                    .for_each(limit);
            }
        }
    }

    fn refusal(&self, parent: &RunId, child: &ChildSpec) -> Option<ChildRefusal> {
        let (id, workflow) = (&child.run, child.workflow.as_str());
        let owner = self.api.partitions.of(id);
        if owner.is_some_and(|owner| owner.number != self.partition.number) {
            let root = parent.as_str().split('~').next().unwrap_or_default();
            let message = format!(
                "run {id} would be in another partition than its parent; leave out the id, or let it begin with `{root}~`"
            );
            return Some(ChildRefusal::new("CHILD_OTHER_PARTITION", message));
        }
        (!self.caller.permits_workflow(workflow)).then(|| {
            let message = format!(
                "the worker's API key is not meant for the workflow {workflow}; give the worker a key that also has `--workflow {workflow}`"
            );
            ChildRefusal::new("CHILD_NOT_ALLOWED", message)
        })
    }
}

/// The children that an Advance wants to start.
pub(super) fn children_of(advance: &Advance) -> impl Iterator<Item = (OperationNo, &ChildSpec)> {
    advance.operations.iter().filter_map(|operation| {
        let OperationKind::Child(child) = &operation.kind else {
            return None;
        };
        Some((operation.number, child))
    })
}

/// The children that an Advance wants to start, with their workflows.
pub(super) fn requested(advance: &Advance) -> Vec<(OperationNo, Name)> {
    let children = children_of(advance);
    children
        .map(|(operation, child)| (operation, child.workflow.clone()))
        .collect()
}

/// The children that most likely start, with their workflows.
pub(super) fn starting(advance: &Advance) -> Vec<(RunId, Name)> {
    let children = children_of(advance).filter(|(_, child)| child.refusal.is_none());
    children
        .map(|(_, child)| (child.run.clone(), child.workflow.clone()))
        .collect()
}

/// Counts the requested children that have started.
pub(super) fn count_started(
    runs: &RunMetrics,
    requested: &[(OperationNo, Name)],
    advanced: &Advanced,
) {
    if let AdvanceOutcome::Interrupted | AdvanceOutcome::Superseded = advanced.outcome {
        return;
    }
    if requested.is_empty() {
        return;
    }
    let outcomes = advanced.deliveries.iter().flat_map(|row| &row.outcomes);
    let failed = outcomes.filter(|(_, outcome)| matches!(outcome, Outcome::Failed { .. }));
    let refused: BTreeSet<OperationNo> = failed.map(|(operation, _)| *operation).collect();
    for (operation, workflow) in requested {
        if !refused.contains(operation) {
            runs.count_started(workflow);
        }
    }
}
