//! The summary of several runs: exit codes, faults that occurred in pairs, failover times, and what went wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use holdfast_jepsen::checker::failover::{Distribution, Failover};
use holdfast_jepsen::checker::{InvariantResult, LIVENESS_CHECKS};
use holdfast_jepsen::nemesis::FAULTS;
use holdfast_jepsen::records::{Cases, Fault, FaultStatus, SUSPECTED};
use serde::{Deserialize, Serialize};

use super::verdict::TestRunVerdict;
use super::{VALID, VIOLATED};

/// Pairs that did not occur are listed by name if there are at most this many.
const LISTED_PAIRS_MAX: usize = 40;

#[derive(Default, Serialize, Deserialize)]
pub struct Summary {
    /// Exit code and command of each line of a profile, by its number.
    lines: BTreeMap<usize, (String, String)>,
    /// The cases of each liveness check, in all test runs together.
    cases: BTreeMap<String, Cases>,
    /// Pairs of faults that occurred in the same run, in both orders. Only runs that were judged valid count.
    pairs: BTreeSet<(String, String)>,
    installed: BTreeMap<String, u64>,
    false_suspicions: BTreeMap<String, u64>,
    failovers_us: BTreeMap<String, Vec<Option<u64>>>,
    judged: Vec<JudgedRun>,
}

/// A test run with its verdict.
#[derive(Serialize, Deserialize)]
pub struct JudgedRun {
    /// The number of its line in the profile.
    pub line: Option<usize>,
    /// The command line that repeats it.
    pub command: String,
    /// `None` if it could not be created.
    pub folder: Option<PathBuf>,
    pub verdict: TestRunVerdict,
}

impl Summary {
    pub fn write(&self, path: &Path) -> io::Result<()> {
        std::fs::write(path, serde_json::to_vec(self)?)
    }

    pub fn read(path: &Path) -> io::Result<Self> {
        Ok(serde_json::from_slice(&std::fs::read(path)?)?)
    }

    /// Adds a line of a profile with the summary of its test runs.
    pub fn add_line(&mut self, number: usize, code: u8, command: &str, of_line: Self) {
        self.lines
            .insert(number, (code.to_string(), command.to_owned()));
        self.pairs.extend(of_line.pairs);
        for (id, cases) in of_line.cases {
            self.add_cases_of(id, cases);
        }
        for (fault, count) in of_line.installed {
            *self.installed.entry(fault).or_default() += count;
        }
        for (fault, count) in of_line.false_suspicions {
            *self.false_suspicions.entry(fault).or_default() += count;
        }
        for (fault, times) in of_line.failovers_us {
            self.failovers_us.entry(fault).or_default().extend(times);
        }
        let line = Some(number);
        let runs = of_line.judged.into_iter();
        self.judged
            .extend(runs.map(|run| JudgedRun { line, ..run }));
        self.judged.sort_by_key(|run| run.line);
    }

    /// Adds a line that this machine cannot run.
    pub fn add_unsupported_line(&mut self, number: usize, command: &str) {
        self.lines
            .insert(number, ("-".to_owned(), command.to_owned()));
    }

    /// Whether some test run was not valid.
    pub fn has_failure(&self) -> bool {
        self.judged.iter().any(|run| run.verdict.code != VALID)
    }

    /// Adds the cases of the liveness checks of one test run.
    pub fn add_cases(&mut self, invariants: &[InvariantResult]) {
        for invariant in invariants {
            if let Some(cases) = invariant.verdict.cases()
                && LIVENESS_CHECKS.contains(&invariant.id.as_str())
            {
                self.add_cases_of(invariant.id.clone(), cases);
            }
        }
    }

    fn add_cases_of(&mut self, id: String, cases: Cases) {
        let total = self.cases.entry(id).or_default();
        total.judged += cases.judged;
        total.excused += cases.excused;
    }

    pub fn add_run(&mut self, code: u8, faults: &[Fault], failovers: &[Failover]) {
        let mut installed = BTreeSet::new();
        for fault in faults {
            let name = fault.fault.clone();
            if fault.status == FaultStatus::Installed {
                installed.insert(&fault.fault);
                *self.installed.entry(name).or_default() += 1;
            } else if fault.status == FaultStatus::Healed && fault.note.contains(SUSPECTED) {
                *self.false_suspicions.entry(name).or_default() += 1;
            }
        }
        if code == VALID {
            for &one in &installed {
                let pairs = installed.iter().map(|&other| (one.clone(), other.clone()));
                self.pairs.extend(pairs);
            }
        }
        for failover in failovers {
            let times = self.failovers_us.entry(failover.fault.clone());
            times.or_default().push(failover.first_step_us);
        }
    }

    /// Adds the verdict on a test run, even on one that could not be set up.
    pub fn add_verdict(&mut self, run: JudgedRun) {
        self.judged.push(run);
    }

    /// The text that is printed at the end. It ends with the runs that were not valid, because some logs keep only the
    /// last lines.
    pub fn text(&self) -> String {
        let mut text = Vec::new();
        if !self.lines.is_empty() {
            text.push(
                "EXIT CODES (0 valid, 1 violated, 2 unknown, - not supported here)".to_owned(),
            );
        }
        let lines = self.lines.iter();
        text.extend(
            lines.map(|(number, (code, command))| format!("{code}  line {number}: {command}")),
        );
        text.push("FAULTS INSTALLED".to_owned());
        text.extend(count_rows(&self.installed));

        let possible = possible_pairs();
        let missing: Vec<String> = possible
            .iter()
            .filter(|(one, other)| !self.has_pair(one, other))
            .map(|(one, other)| format!("{one}+{other}"))
            .collect();
        let seen = possible.len() - missing.len();
        text.push(format!(
            "PAIRS OF FAULTS in a valid run: {seen} of {}",
            possible.len()
        ));
        if !missing.is_empty() && missing.len() <= LISTED_PAIRS_MAX {
            text.push(format!("  missing: {}", missing.join(" ")));
        }
        if !self.false_suspicions.is_empty() {
            text.push("LEADERS SUSPECTED WRONGLY".to_owned());
            text.extend(count_rows(&self.false_suspicions));
        }
        text.push("TIME TO THE FIRST COMPLETED STEP".to_owned());
        let failovers = self.failovers_us.iter();
        text.extend(
            failovers.map(|(fault, times)| format!("  {fault:<13} {}", percentiles(times))),
        );
        text.push("CASES OF THE LIVENESS CHECKS".to_owned());
        let cases = self.cases.iter();
        text.extend(cases.map(|(id, cases)| format!("  {id:<13} {cases}")));
        text.extend(self.invalid_runs());
        text.join("\n")
    }

    /// Each test run that was not valid, with its problems.
    fn invalid_runs(&self) -> Vec<String> {
        let total = self.judged.len();
        let runs = self.judged.iter();
        let invalid: Vec<&JudgedRun> = runs.filter(|run| run.verdict.code != VALID).collect();
        if invalid.is_empty() {
            return vec![format!("VALID: {total} of {total} test runs")];
        }
        let mut text = vec![format!("NOT VALID: {} of {total} test runs", invalid.len())];
        for run in invalid {
            let line = run.line.map(|number| format!("line {number}, "));
            let verdict = if run.verdict.code == VIOLATED {
                "violated"
            } else {
                "unknown"
            };
            text.push(format!(
                "{}{verdict}: {}",
                line.unwrap_or_default(),
                run.command
            ));
            let folder = run.folder.as_ref();
            text.extend(folder.map(|folder| format!("  folder {}", folder.display())));
            let problems = run.verdict.problems.iter();
            text.extend(problems.map(|problem| format!("  {problem}")));
        }
        text
    }

    fn has_pair(&self, one: &str, other: &str) -> bool {
        self.pairs.contains(&(one.to_owned(), other.to_owned()))
    }
}

fn count_rows(counts: &BTreeMap<String, u64>) -> impl Iterator<Item = String> {
    counts
        .iter()
        .map(|(fault, count)| format!("  {fault:<13} {count}"))
}

/// All pairs of faults that can occur in the same run.
fn possible_pairs() -> Vec<(&'static str, &'static str)> {
    let mut pairs = Vec::new();
    // No profile has workers with a host.
    let faults = FAULTS.iter().filter(|(kind, _, _)| !kind.needs_hosts());
    for (index, (kind, name, _)) in faults.clone().enumerate() {
        let others = faults.clone().skip(index + 1);
        let others = others.filter(|(other, _, _)| kind.is_compatible_with(*other));
        pairs.extend(others.map(|(_, other, _)| (*name, *other)));
    }
    pairs
}

/// `None` is a failover after which no step completed.
fn percentiles(times_us: &[Option<u64>]) -> String {
    let seconds = |us: u64| format!("{}.{:03} s", us / 1_000_000, us % 1_000_000 / 1000);
    let known = Distribution::of(times_us.iter().flatten().copied().collect());
    let known = known.map_or("none".to_owned(), |times| times.describe(seconds));
    let without_step = times_us.iter().filter(|time| time.is_none()).count();
    format!("{known} · {without_step} without a step")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_the_nearest_rank_and_name_missing_times() {
        let mut times: Vec<Option<u64>> = (1..=1000).map(|ms| Some(ms * 1000)).collect();
        times.push(None);
        let expected = "p50 0.500 s · p99 0.990 s · max 1.000 s (n=1000) · 1 without a step";
        assert_eq!(percentiles(&times), expected);
    }

    #[test]
    fn the_last_lines_name_each_run_that_was_not_valid_with_its_problems() {
        let run = |line, code, problems: &[&str]| JudgedRun {
            line: Some(line),
            command: format!("jepsen run --nemesis kill --seed {line}"),
            folder: Some(PathBuf::from(format!("store/mix/{line}"))),
            verdict: TestRunVerdict {
                code,
                problems: problems.iter().map(ToString::to_string).collect(),
            },
        };
        let mut summary = Summary::default();
        summary.add_verdict(run(0, VALID, &[]));
        assert!(summary.text().ends_with("\nVALID: 1 of 1 test runs"));
        let s8 = "VIOLATED S8 (each step takes effect once): two effects";
        summary.add_verdict(run(1, VIOLATED, &[s8, "UNKNOWN n2 hardly answered"]));
        let expected = "\nNOT VALID: 1 of 2 test runs
line 1, violated: jepsen run --nemesis kill --seed 1
  folder store/mix/1
  VIOLATED S8 (each step takes effect once): two effects
  UNKNOWN n2 hardly answered";
        assert!(summary.text().ends_with(expected), "{}", summary.text());
    }

    fn fault(name: &str, status: FaultStatus, note: &str) -> Fault {
        Fault {
            id: None,
            t: 0,
            fault: name.to_owned(),
            targets: Vec::new(),
            status,
            note: note.to_owned(),
        }
    }

    #[test]
    fn a_false_suspicion_counts_once_when_its_fault_is_healed() {
        let suspected = format!("{SUSPECTED}: n1 was alive, n2 leads now");
        let faults = [
            fault("deaf", FaultStatus::Installed, &suspected),
            fault("deaf", FaultStatus::Healed, &suspected),
            fault("deaf", FaultStatus::Healed, "n1 is still the leader"),
        ];
        let mut summary = Summary::default();
        summary.add_run(VALID, &faults, &[]);
        assert_eq!(summary.false_suspicions, [("deaf".to_owned(), 1)].into());
    }

    #[test]
    fn a_pair_of_faults_counts_in_either_order() {
        let mut summary = Summary::default();
        let faults = [
            fault("kill", FaultStatus::Installed, ""),
            fault("pause", FaultStatus::Installed, ""),
            fault("wipe", FaultStatus::Skipped, ""),
        ];
        summary.add_run(VALID, &faults, &[]);
        assert!(summary.has_pair("pause", "kill"));
        assert!(!summary.has_pair("pause", "wipe"));
        let possible = possible_pairs().len();
        assert!(summary.text().contains(&format!("1 of {possible}")));
    }
}
