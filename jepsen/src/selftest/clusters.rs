//! Bugs that the simulation of clusters has to find.

use std::{fmt::Write as _, path::Path, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::process::Command;

use super::{BUG_VARIABLE, run};
use crate::terminal::print_progress;

/// The exit code of `jepsen-sim` if all invariants held.
const VALID: u8 = 0;
/// The exit code of `jepsen-sim` if an invariant was violated.
const VIOLATED: u8 = 1;
/// A seed takes seconds. One that takes this long is stuck, which counts as a violation.
const SEED_TIME_LIMIT: Duration = Duration::from_mins(5);

/// A planted bug, and where the simulation has to find it.
#[derive(Debug, Clone, Copy)]
pub struct ClusterBug {
    pub name: &'static str,
    found_in: FoundIn,
}

#[derive(Debug, Clone, Copy)]
enum FoundIn {
    /// One of the seeds below this number.
    Seeds(u64),
    Scenario(&'static str),
}

const fn found_in_seeds(name: &'static str) -> ClusterBug {
    ClusterBug {
        name,
        found_in: FoundIn::Seeds(100),
    }
}

pub const CLUSTER_BUGS: &[ClusterBug] = &[
    found_in_seeds("ack-before-commit"),
    found_in_seeds("ack-before-fsync"),
    found_in_seeds("vote-not-persisted"),
    found_in_seeds("snapshot-of-two-moments"),
    ClusterBug {
        name: "prevote-always-grants",
        found_in: FoundIn::Scenario("a-node-comes-back"),
    },
    found_in_seeds("responder-forgotten"),
    found_in_seeds("completion-lost"),
    found_in_seeds("follower-read-no-barrier"),
];

/// The result for one bug.
#[derive(Debug)]
pub struct Verdict {
    pub name: &'static str,
    finding: Option<Finding>,
}

#[derive(Debug)]
struct Finding {
    /// The seed or the scenario.
    found_by: String,
    violation: String,
}

impl Verdict {
    pub fn is_found(&self) -> bool {
        self.finding.is_some()
    }
}

/// Simulates clusters with each of these bugs. The verdicts have the order of the bugs.
pub async fn simulate(
    simulator: &Path,
    bugs: &[ClusterBug],
    jobs: usize,
) -> Result<Vec<Verdict>, String> {
    let simulations = bugs.iter().map(|bug| simulate_bug(simulator, *bug));
    let verdicts = stream::iter(simulations).buffer_unordered(jobs.max(1));
    let mut verdicts: Vec<Verdict> = verdicts.try_collect().await?;
    verdicts.sort_by_key(|verdict| bugs.iter().position(|bug| bug.name == verdict.name));
    Ok(verdicts)
}

async fn simulate_bug(simulator: &Path, bug: ClusterBug) -> Result<Verdict, String> {
    let name = bug.name;
    let (seeds, scenario) = match bug.found_in {
        FoundIn::Seeds(end) => (0..end, None),
        FoundIn::Scenario(scenario) => (1..2, Some(scenario)),
    };
    let mut finding = None;
    for seed in seeds {
        let mut program = Command::new(simulator);
        program.args(["--seed", &seed.to_string()]);
        program.args(scenario.map(|scenario| format!("--scenario={scenario}")));
        program.env(BUG_VARIABLE, name);
        let finished = run(program, SEED_TIME_LIMIT).await?;
        match finished.code.map(u8::try_from) {
            Some(Ok(VALID)) => {}
            Some(Ok(VIOLATED)) | None => {
                let found_by = scenario.map_or_else(|| format!("seed {seed}"), str::to_owned);
                let violation = first_violation(&finished.output).to_owned();
                finding = Some(Finding {
                    found_by,
                    violation,
                });
                break;
            }
            Some(_) => return Err(format!("{name}: {}", finished.output.trim_end())),
        }
    }
    let verdict = if finding.is_some() {
        "found"
    } else {
        "NOT FOUND"
    };
    print_progress(&format!("{name}: {verdict} by simulated clusters\n"));
    Ok(Verdict { name, finding })
}

/// The first violation in the output of a simulation.
fn first_violation(output: &str) -> &str {
    let violation = output.lines().find(|line| line.starts_with("  at "));
    let violation = violation.or_else(|| output.lines().next());
    violation.map_or("the process died or did not end", str::trim)
}

/// The verdicts as a Markdown table.
pub fn table(verdicts: &[Verdict]) -> String {
    let mut text = String::from("| Bug | Found by | Violation |\n|---|---|---|\n");
    for Verdict { name, finding } in verdicts {
        let _ = match finding {
            Some(Finding {
                found_by,
                violation,
            }) => writeln!(text, "| {name} | {found_by} | {violation} |"),
            None => writeln!(text, "| {name} | **not found** | |"),
        };
    }
    text
}
