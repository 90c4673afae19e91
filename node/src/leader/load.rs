//! Watches the work that workflows make: which of them have a backlog, and which keep multiplying.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_proto::shell;
use holdfast_scheduler::views::{self, WorkflowView};

use super::LeaderTask;
use crate::partitions::pace::BACKLOG_MIN;

/// The growth of workflows is judged after this many rounds of the periodic tasks.
const ROUNDS_PER_PERIOD: u32 = 3;

impl LeaderTask {
    pub(super) async fn watch_load(&mut self) {
        let behind = match self.core.epoch() {
            Some(_) => self.core.workflows_with_backlog(BACKLOG_MIN),
            None => BTreeSet::new(),
        };
        self.partition.pace.set_workflows_behind(behind);
        self.load_rounds = (self.load_rounds + 1) % ROUNDS_PER_PERIOD;
        if self.load_rounds == 0 {
            self.judge_growth().await;
        }
    }

    async fn judge_growth(&self) {
        let (growth, group) = (&self.partition.growth, self.partition.number);
        let (recursive, known) = (growth.take_recursive(), growth.multiplying());
        let mut open_runs = BTreeMap::new();
        if !recursive.is_empty() {
            let workflows = self.read_rows(|rows| views::workflows(rows)).await;
            for workflow in workflows.unwrap_or_default() {
                let versions = workflow.versions.iter();
                let open = versions.map(|(version, _)| WorkflowView::open_runs(version));
                open_runs.insert(workflow.name.clone(), open.sum());
            }
        }
        growth.judge(recursive, &open_runs);
        let multiplying = growth.multiplying();
        for workflow in multiplying.iter().filter(|name| !known.contains(name)) {
            tracing::warn!(
                group,
                "the open runs of {workflow} keep multiplying; `holdfast workflow pause {}` stops them",
                shell::operand(workflow.as_str())
            );
        }
        let count = u32::try_from(multiplying.len()).unwrap_or(u32::MAX);
        metrics::gauge!("holdfast_workflows_multiplying", "group" => group.to_string()).set(count);
    }
}
