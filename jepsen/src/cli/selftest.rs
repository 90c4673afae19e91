//! The command `jepsen selftest`, which plants bugs and checks that the tests find them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread;
use std::time::Instant;

use clap::Args;
use holdfast_jepsen::report;
use holdfast_jepsen::run::conduct;
use holdfast_jepsen::selftest::clusters::{self, CLUSTER_BUGS, ClusterBug};
use holdfast_jepsen::selftest::copy::PlantedCopy;
use holdfast_jepsen::selftest::histories::{self, PLANTED_SEEDS_FILE};
use holdfast_jepsen::selftest::processes::{self, JudgedRun, PROCESS_BUGS, ProcessBug};
use holdfast_jepsen::selftest::table::{Bug, Table};
use holdfast_jepsen::selftest::{BUG_VARIABLE, cargo_tests};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::{BAD_ARGUMENTS, HARNESS_FAILED, Run, VALID, VIOLATED, print_progress, print_results};

/// Test the tests: plant bugs in a copy of the workspace, and check that each is found
///
/// Random histories have to find the bugs in the core. Tests have to find those in consensus,
/// storage and nodes (`--tests`). Simulated clusters (`--clusters`) and real processes (`--real`)
/// have to find some of these as well. The copy and its build stay in `target/selftest`.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  jepsen selftest\n  jepsen selftest --bug vote-not-persisted --tests\n  \
                  jepsen selftest --tests --clusters --real"
)]
pub struct Selftest {
    /// Only this bug (repeatable)
    #[arg(long = "bug")]
    bugs: Vec<String>,
    /// Simulations at the same time [default: the number of processors]
    #[arg(long)]
    jobs: Option<usize>,
    /// Also run the tests that have to find the bugs in consensus, storage and nodes
    #[arg(long)]
    tests: bool,
    /// Also simulate clusters
    #[arg(long)]
    clusters: bool,
    /// Also make short test runs with real processes
    #[arg(long)]
    real: bool,
    /// The workspace to copy
    #[arg(long, default_value = ".")]
    workspace: PathBuf,
    /// Folder for the test runs
    #[arg(long, default_value = "store")]
    store: PathBuf,
}

/// Exit codes: 0 all bugs were found, 1 a bug was not found or needs another seed, 254 invalid arguments, 255 the harness
/// itself failed.
pub fn run(args: &Selftest, runtime: &Runtime) -> ExitCode {
    match find_bugs(args, runtime) {
        Ok(code) => ExitCode::from(code),
        Err(message) => {
            super::print_error(&message);
            ExitCode::from(HARNESS_FAILED)
        }
    }
}

/// The chosen bugs, by what has to find them. A bug can be in several lists.
struct Selection<'a> {
    histories: Vec<&'a Bug>,
    tests: Vec<&'a Bug>,
    clusters: Vec<ClusterBug>,
    processes: Vec<ProcessBug>,
}

impl<'a> Selection<'a> {
    fn new(args: &Selftest, table: &'a Table) -> Self {
        let is_chosen = |name: &str| args.bugs.is_empty() || args.bugs.iter().any(|b| b == name);
        let bugs = table.bugs().iter().filter(|bug| is_chosen(&bug.name));
        let (mut tests, histories): (Vec<&Bug>, Vec<&Bug>) =
            bugs.partition(|bug| bug.test.is_some());
        if !args.tests && !tests.is_empty() {
            let count = tests.len();
            print_progress(&format!(
                "{count} bugs are skipped, because tests have to find them; add --tests\n"
            ));
            tests.clear();
        }
        let clusters = CLUSTER_BUGS.iter().copied();
        let processes = PROCESS_BUGS.iter().copied();
        Self {
            histories,
            tests,
            clusters: clusters
                .filter(|bug| args.clusters && is_chosen(bug.name))
                .collect(),
            processes: processes
                .filter(|bug| args.real && is_chosen(bug.name))
                .collect(),
        }
    }

    fn needs_simulator(&self) -> bool {
        !self.histories.is_empty() || !self.clusters.is_empty()
    }

    fn is_empty(&self) -> bool {
        !self.needs_simulator() && self.tests.is_empty() && self.processes.is_empty()
    }
}

#[derive(Default)]
struct Summary<'a> {
    /// Whether a bug was found by everything that has to find it.
    bugs: BTreeMap<&'a str, bool>,
    /// Whether a test run without any bug was not valid.
    has_invalid_control: bool,
    /// Whether the seeds that CI plays have missed a bug that another one finds.
    has_new_seeds: bool,
}

impl<'a> Summary<'a> {
    fn add(&mut self, bug: &'a str, is_found: bool) {
        *self.bugs.entry(bug).or_insert(true) &= is_found;
    }

    /// Prints how many bugs were found, and returns the exit code.
    fn print(&self) -> u8 {
        let all = self.bugs.len();
        let found = self.bugs.values().filter(|is_found| **is_found).count();
        print_results(&format!("{found} of {all} bugs found\n"));
        if self.has_new_seeds {
            print_results(&format!(
                "some bugs need other seeds now; commit {PLANTED_SEEDS_FILE}\n"
            ));
        }
        if found == all && !self.has_invalid_control && !self.has_new_seeds {
            VALID
        } else {
            VIOLATED
        }
    }
}

fn find_bugs(args: &Selftest, runtime: &Runtime) -> Result<u8, String> {
    let table = Table::read(&args.workspace)?;
    if let Some(unknown) = args.bugs.iter().find(|name| !table.has(name)) {
        let names: Vec<&str> = table.bugs().iter().map(|bug| bug.name.as_str()).collect();
        let names = names.join(", ");
        super::print_error(&format!("unknown bug {unknown}; expected one of {names}"));
        return Ok(BAD_ARGUMENTS);
    }
    let selection = Selection::new(args, &table);
    if selection.is_empty() {
        return Ok(BAD_ARGUMENTS); // the reason was printed above
    }
    let copy = PlantedCopy::create(&args.workspace, &table)?;
    let mut summary = Summary::default();
    if selection.needs_simulator() {
        let simulator = copy.build_simulator()?;
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let jobs = args.jobs.unwrap_or(processors);
        let seeds = histories::read_seeds(&args.workspace)?;
        let hunts = histories::hunt(&simulator, &selection.histories, &seeds, jobs);
        let verdicts = runtime.block_on(hunts)?;
        summary.has_new_seeds = histories::update_seeds(&args.workspace, &seeds, &verdicts)?;
        print_table(&verdicts, |verdicts| histories::table(&table, verdicts));
        for verdict in &verdicts {
            summary.add(&verdict.bug.name, verdict.is_found());
        }
        let simulations = clusters::simulate(&simulator, &selection.clusters, jobs);
        let verdicts = runtime.block_on(simulations)?;
        print_table(&verdicts, clusters::table);
        for verdict in &verdicts {
            summary.add(verdict.name, verdict.is_found());
        }
    }
    let verdicts = runtime.block_on(cargo_tests::run_tests(&copy, &selection.tests))?;
    print_table(&verdicts, |verdicts| cargo_tests::table(&table, verdicts));
    for verdict in &verdicts {
        summary.add(&verdict.bug.name, verdict.is_found());
    }
    if !selection.processes.is_empty() {
        let holdfast = copy.build_holdfast()?;
        let runs = runtime.block_on(make_test_runs(args, &holdfast, &selection.processes))?;
        print_table(&runs, processes::table);
        for run in &runs {
            match run.bug {
                Some(bug) => summary.add(bug.name, run.is_as_expected()),
                None => summary.has_invalid_control |= !run.is_as_expected(),
            }
        }
    }
    Ok(summary.print())
}

/// Prints a table unless it would be empty.
fn print_table<T>(verdicts: &[T], table: impl FnOnce(&[T]) -> String) {
    if !verdicts.is_empty() {
        print_results(&format!("{}\n", table(verdicts)));
    }
}

/// Makes each test run once without a bug, and then with each bug that it has to find.
async fn make_test_runs(
    args: &Selftest,
    holdfast: &Path,
    bugs: &[ProcessBug],
) -> Result<Vec<JudgedRun>, String> {
    let mut runs: Vec<JudgedRun> = Vec::new();
    for bug in bugs {
        if runs.iter().all(|run| run.arguments != bug.arguments) {
            runs.push(make_test_run(args, holdfast, None, bug.arguments).await?);
        }
        runs.push(make_test_run(args, holdfast, Some(*bug), bug.arguments).await?);
    }
    Ok(runs)
}

async fn make_test_run(
    args: &Selftest,
    holdfast: &Path,
    bug: Option<ProcessBug>,
    arguments: &'static str,
) -> Result<JudgedRun, String> {
    let mut options = Run::options_of_line(arguments, holdfast.to_owned(), args.store.clone())?;
    if let Some(bug) = bug {
        let variable = (BUG_VARIABLE.to_owned(), bug.name.to_owned());
        options.node_env.push(variable);
    }
    let began = Instant::now();
    let (_stop, stopped) = watch::channel(false);
    let finished = conduct(options, stopped)
        .await
        .map_err(|cause| cause.to_string())?;
    let folder = finished.store.folder();
    let report = report::check(folder).map_err(|cause| cause.to_string())?;
    let run = JudgedRun::new(bug, arguments, &report, began.elapsed());
    let name = bug.map_or("without a bug", |bug| bug.name);
    let expected = if run.is_as_expected() {
        "as expected"
    } else {
        "UNEXPECTED"
    };
    let (violated, folder) = (run.violated.join(" "), folder.display());
    print_progress(&format!(
        "{name}: {expected}, violated: [{violated}], {folder}\n"
    ));
    Ok(run)
}
