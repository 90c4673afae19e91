//! Prints the verdict on one test run, and condenses it to a line for each problem.

use std::io;

use holdfast_jepsen::checker::Report;
use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::records::Outcome;
use holdfast_jepsen::report;
use holdfast_jepsen::run::FinishedTestRun;
use serde::{Deserialize, Serialize};

use super::{UNKNOWN, VALID, VIOLATED, print_error, print_line};

/// The exit code of a test run, and why it is not `VALID`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestRunVerdict {
    pub code: u8,
    /// A line for each violated or unknown invariant, with the first line of its evidence.
    pub problems: Vec<String>,
}

impl TestRunVerdict {
    /// The verdict on a test run that proves nothing.
    pub fn unknown(reason: &str) -> Self {
        Self {
            code: UNKNOWN,
            problems: vec![format!("UNKNOWN {}", first_line(reason))],
        }
    }

    /// Adds a problem that the harness has seen, unless the report names it already.
    fn add(&mut self, kind: &str, problem: &str) {
        let problem = first_line(problem);
        if !self.problems.iter().any(|known| known.contains(problem)) {
            self.problems.push(format!("{kind} {problem}"));
        }
    }
}

/// Prints the report of the checkers, and what the harness itself has seen.
pub fn print_verdict(
    finished: &FinishedTestRun,
    recorded: &Records,
    report: &io::Result<Report>,
) -> TestRunVerdict {
    let folder = finished.store.folder();
    let mut verdict = match report {
        Ok(report) => {
            print_line(report::summary(recorded, report).trim_end());
            TestRunVerdict {
                code: report.overall.exit_code(),
                problems: problems_in(report),
            }
        }
        Err(cause) => {
            let reason = format!("the run cannot be judged: {cause}");
            print_error(&reason);
            TestRunVerdict::unknown(&reason)
        }
    };
    if finished.open_runs > 0 {
        let problem = format!(
            "VIOLATED L2: {} runs have not ended after the faults were repaired",
            finished.open_runs
        );
        print_line(&problem);
        verdict.code = VIOLATED;
        verdict.problems.push(problem);
    }
    for violation in &finished.violations {
        print_line(&format!("VIOLATED {violation}"));
        verdict.code = VIOLATED;
        verdict.add("VIOLATED", violation);
    }
    let outcomes: Vec<Outcome> = recorded.operations_of_load().map(|op| op.outcome).collect();
    let too_few = too_few_succeeded(&outcomes);
    for reason in finished.harness_errors.iter().chain(&too_few) {
        print_line(&format!("UNKNOWN {reason}"));
        // A violation stays one, whatever else could not be observed.
        if verdict.code == VALID {
            verdict.code = UNKNOWN;
        }
        verdict.add("UNKNOWN", reason);
    }
    print_line(&folder.display().to_string());
    verdict
}

/// The checkers accept a refusal as an answer. The load of a test run also has to succeed in half of its operations.
fn too_few_succeeded(outcomes: &[Outcome]) -> Option<String> {
    let succeeded = outcomes.iter().filter(|outcome| **outcome == Outcome::Ok);
    let (ok, ops) = (succeeded.count(), outcomes.len());
    (ok * 2 < ops).then(|| format!("only {ok} of {ops} operations succeeded"))
}

/// A line for each violated invariant, and for each reason why others are unknown.
fn problems_in(report: &Report) -> Vec<String> {
    let violated = report.invariants.iter().filter_map(|invariant| {
        let evidence = invariant.first_evidence()?;
        let (id, meaning) = (&invariant.id, &invariant.meaning);
        Some(format!("VIOLATED {id} ({meaning}): {evidence}"))
    });
    let reasons = report.reasons.iter();
    let unknown = reasons.map(|reason| format!("UNKNOWN {}", first_line(reason)));
    violated.chain(unknown).collect()
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use holdfast_jepsen::checker::check;
    use holdfast_jepsen::records::Setup;

    use super::*;

    #[test]
    fn each_problem_has_one_line_with_its_first_evidence() {
        let recorded = Records {
            setup: Setup {
                observed_violations: vec!["n1 ended by itself:\nits log".to_owned()],
                harness_errors: vec!["n2: no answer\nits log".to_owned()],
                ..Setup::default()
            },
            ..Records::default()
        };
        let problems = problems_in(&check(&recorded));
        let h1 = "VIOLATED H1 (no node does anything that the harness knows to be forbidden): n1 ended by itself:";
        assert_eq!(problems[0], h1);
        assert_eq!(problems[1], "UNKNOWN harness: n2: no answer");
        assert!(problems.iter().all(|problem| !problem.contains('\n')));
    }

    #[test]
    fn half_of_the_operations_have_to_succeed() {
        let (ok, fail, info) = (Outcome::Ok, Outcome::Fail, Outcome::Info);
        assert_eq!(too_few_succeeded(&[ok, ok, fail, info]), None);
        assert!(too_few_succeeded(&[ok, fail, info]).is_some());
    }

    #[test]
    fn a_problem_that_the_report_names_is_not_repeated() {
        let mut verdict = TestRunVerdict::unknown("harness: n2: no answer\nits log");
        verdict.add("UNKNOWN", "n2: no answer\nits log");
        assert_eq!(verdict.problems, ["UNKNOWN harness: n2: no answer"]);
        verdict.add("UNKNOWN", "n3: no answer");
        assert_eq!(verdict.problems.len(), 2);
    }
}
