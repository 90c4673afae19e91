//! Tells the operator of a restore or a recovery which runs may get other idempotency keys.

use std::collections::BTreeMap;

use holdfast_cli_lib::{output, words};
use holdfast_node::storage::recovery::{IfAtRisk, Risk, RunAtRisk};
use serde_json::{Value, json};

/// More runs of a version than this are only counted. `-o json` lists all of them.
const RUNS_LISTED: usize = 20;

pub(crate) fn json(runs: &[RunAtRisk]) -> Vec<Value> {
    let runs = runs.iter().map(|run| {
        let risk = match run.risk { Risk::Loop => "loop", Risk::Parallel => "parallel", Risk::OpenInput => "open_input", Risk::Unknown => "unknown" };
        json!({
            "run_id": run.run.to_string(), "workflow": run.workflow.to_string(), "version": run.version.0,
            "risk": risk, "paused": run.was_paused,
        })
    });
    runs.collect()
}

pub(crate) fn print(runs: &[RunAtRisk]) {
    let mut versions = BTreeMap::<_, Vec<&RunAtRisk>>::new();
    for run in runs {
        let why = match run.risk {
            Risk::Loop => "has a loop over requests or signals, or folds",
            Risk::Parallel => "has parallel operations",
            Risk::OpenInput => {
                "has runs that may have taken further starts, and begun with another input"
            }
            Risk::Unknown => "has no completed run that shows a plain sequence",
        };
        versions
            .entry((&run.workflow, run.version, why))
            .or_default()
            .push(run);
    }
    for ((workflow, version, why), runs) in versions {
        let count = words::count(runs.len(), "open run");
        output::print(format_args!(
            "at risk: {count} of {workflow}@v{version}, which {why}"
        ));
        for run in runs.iter().take(RUNS_LISTED) {
            output::print(format_args!("  {}", run.run));
        }
        if runs.len() > RUNS_LISTED {
            output::print(format_args!("  and {} more", runs.len() - RUNS_LISTED));
        }
    }
}

/// Also warns if no run is listed, because runs whose start was lost have the same risk.
pub(crate) fn warn(runs: &[RunAtRisk], if_at_risk: IfAtRisk, how_to_pause: &str) {
    output::eprint(
        "Idempotency keys can move when lost work is done again in another order, in loops over requests or signals and \
         in parallel branches. A service then skips one effect and repeats another. This also holds for runs whose start \
         was lost. See \"Reconcile after a loss\" in the manual.",
    );
    if runs.is_empty() {
        return;
    }
    output::eprint(match if_at_risk {
        IfAtRisk::Pause => "The runs at risk are paused. Reconcile each, and continue it with `holdfast run resume ID`.".to_owned(),
        IfAtRisk::Continue => format!("The runs at risk are not paused. To pause them, {how_to_pause}."),
    });
}
