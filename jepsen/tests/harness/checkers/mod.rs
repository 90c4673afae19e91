//! Tests that the checkers accept correct test runs and find every violation.

mod builders;
mod clock_rates;
mod completeness;
mod events;
mod excuses;
mod fault_windows;
mod folders;
mod generated_runs;
mod generator;
mod health;
mod linearize;
mod mutations;
mod mutations_of_cluster;
mod mutations_of_runs;
mod mutations_of_work;
mod overload;
mod proof;
mod requests;
mod restores;
mod steady_cluster;
mod streams;

use holdfast_jepsen::checker::{InvariantResult, Overall, check};

#[test]
fn a_correct_test_run_is_valid_with_every_seed_and_sink() {
    for sink in ["idempotent", "fenced", "naive"] {
        for seed in 0..40 {
            let report = check(&generator::correct_test_run(seed, sink));
            let is_bad = |invariant: &&InvariantResult| {
                let verdict = &invariant.verdict;
                verdict.cases().is_none()
            };
            let bad: Vec<_> = report.invariants.iter().filter(is_bad).collect();
            assert_eq!(
                report.overall,
                Overall::Valid,
                "seed {seed}, {sink} sink: {bad:#?}, {:#?}",
                report.reasons
            );
        }
    }
}
