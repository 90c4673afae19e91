//! Prints open runs that do not fit the code of a workflow version.

use holdfast::wire;
use holdfast_proto::resources::workflows::DivergingRun;

use crate::output::{self, Format};

const HEADER: [&str; 5] = ["RUN", "VERSION", "STEP", "JOURNAL HAS", "CODE REQUESTS"];

/// An empty table is not printed.
pub fn print(format: Format, runs: &[wire::DivergingRun]) {
    if format != Format::Table || !runs.is_empty() {
        output::print_resources::<DivergingRun, _>(format, &HEADER, runs, cells);
    }
}

fn cells(run: &wire::DivergingRun) -> Vec<String> {
    let version = format!("v{}", run.version);
    let reason = run.reason.clone().unwrap_or_default();
    let (step, expected, got) = match (reason.diverged, reason.failure) {
        (Some(diverged), _) => {
            let key = diverged.key;
            let step = key.map(|key| format!("{}#{}", key.name, key.occurrence));
            (step.unwrap_or_default(), diverged.expected, diverged.got)
        }
        (None, failure) => {
            let message = failure.unwrap_or_default().message;
            (String::new(), String::new(), message)
        }
    };
    vec![run.run_id.clone(), version, step, expected, got]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_listed_with_the_step_or_with_the_error_of_the_code() {
        let run = |reason: wire::Misfit| wire::DivergingRun {
            run_id: "order-1".to_owned(),
            version: 1,
            reason: Some(reason),
        };
        let diverged = wire::Diverged {
            key: Some(wire::StepKey {
                name: "ship".to_owned(),
                ..Default::default()
            }),
            expected: "step ship".to_owned(),
            got: "step pack".to_owned(),
        };
        let diverged = run(wire::Misfit {
            diverged: Some(diverged),
            ..Default::default()
        });
        let expected = ["order-1", "v1", "ship#0", "step ship", "step pack"];
        assert_eq!(cells(&diverged), expected);
        let failed = run(wire::Misfit {
            failure: Some(wire::Failure {
                message: "it panicked".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        });
        assert_eq!(cells(&failed), ["order-1", "v1", "", "", "it panicked"]);
    }
}
