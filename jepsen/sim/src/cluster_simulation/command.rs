//! The command `jepsen-sim`: simulates one seed in this process, or many seeds in a process each.

use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::ValueEnum;
use parking_lot::Mutex;

use super::{Bug, NOT_AVAILABLE, SIMULATOR, SeedOptions, SeedResult, Simulator};

/// A seed takes seconds. A process that takes this long will never end.
const SEED_TIME_LIMIT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const VALID: u8 = 0;
const VIOLATED: u8 = 1;
/// The arguments are wrong, or the program was not built for this.
const INVALID: u8 = 254;
/// The simulation itself failed.
const FAILED: u8 = 255;

/// Seeds that failed before. Every campaign begins with them.
const KEPT_SEEDS: &str = include_str!("../../../seeds/tier-b.txt");

#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Simulate a single seed in this process
    #[arg(long, conflicts_with = "seeds")]
    pub seed: Option<u64>,
    /// Simulate many seeds, without the last one; seeds that failed before come first
    #[arg(long, value_parser = parse_range)]
    pub seeds: Option<Range<u64>>,
    /// Play a scenario in place of random faults; `all` plays each scenario once
    #[arg(long)]
    pub scenario: Option<String>,
    /// Give the simulated world a bug, which the checks have to find
    #[arg(long)]
    pub bug: Option<Bug>,
    /// Write the trace of the seed to this file; `-` is standard output
    #[arg(long, requires = "seed")]
    pub trace: Option<PathBuf>,
    /// Number of processes
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64))]
    pub jobs: u64,
    /// Begin no more seeds after this number of seconds
    #[arg(long = "for")]
    pub seconds: Option<u64>,
    /// Stop at the first seed that is not valid
    #[arg(long)]
    pub until_fail: bool,
}

fn parse_range(text: &str) -> Result<Range<u64>, String> {
    let invalid = || format!("expected a range, e.g. 0..1000, but got {text:?}");
    let (from, to) = text.split_once("..").ok_or_else(invalid)?;
    let number = |text: &str| text.parse::<u64>().map_err(|_| invalid());
    let (from, to) = (number(from)?, number(to)?);
    if from >= to {
        return Err(invalid());
    }
    Ok(from..to)
}

/// What one process simulates.
#[derive(Debug, Clone)]
struct Job {
    seed: u64,
    scenario: Option<String>,
    bug: Option<Bug>,
}

/// Exit codes: 0 valid, 1 violated, 254 invalid arguments or not built for this, 255 the simulation
/// itself failed.
pub fn run(args: &Args) -> ExitCode {
    let code = simulate(args, SIMULATOR).unwrap_or_else(|why| {
        print_line(&why);
        INVALID
    });
    ExitCode::from(code)
}

/// Returns the exit code, or why nothing can be simulated.
pub fn simulate(args: &Args, simulator: Option<Simulator>) -> Result<u8, String> {
    let simulator = simulator.ok_or(NOT_AVAILABLE)?;
    let job = |seed, scenario: Option<&str>| Job {
        seed,
        scenario: scenario.map(str::to_owned),
        bug: args.bug,
    };
    let jobs: Vec<Job> = match (args.seed, &args.seeds, args.scenario.as_deref()) {
        (Some(seed), _, scenario) => {
            return run_here(simulator, &job(seed, scenario), args.trace.clone());
        }
        (None, None, Some("all")) => {
            let scenarios = simulator.scenarios.iter();
            scenarios.map(|name| job(1, Some(name))).collect()
        }
        (None, None, Some(scenario)) => {
            return run_here(simulator, &job(1, Some(scenario)), args.trace.clone());
        }
        (None, seeds, scenario) => {
            let seeds = seeds.clone().unwrap_or(0..100);
            let kept = match scenario {
                None => kept_seeds(KEPT_SEEDS),
                Some(_) => Vec::new(),
            };
            let seeds = kept.into_iter().chain(seeds);
            seeds.map(|seed| job(seed, scenario)).collect()
        }
    };
    Ok(run_in_processes(args, &jobs))
}

/// The seeds in the text of a file of seeds. Each line has the letter `b`, a seed, and what it
/// found.
pub fn kept_seeds(text: &str) -> Vec<u64> {
    let seed = |line: &str| line.strip_prefix("b ")?.split(' ').next()?.parse().ok();
    text.lines().filter_map(seed).collect()
}

/// Prints a line of results. A reader that has closed the pipe is no reason to stop.
fn print_line(line: &str) {
    drop(writeln!(io::stdout(), "{line}"));
}

fn run_here(simulator: Simulator, job: &Job, trace: Option<PathBuf>) -> Result<u8, String> {
    let options = SeedOptions {
        seed: job.seed,
        scenario: job.scenario.clone(),
        bug: job.bug,
        trace,
    };
    let began = Instant::now();
    let result = (simulator.run_seed)(&options)?;
    print_result(job, &result, began.elapsed());
    Ok(if result.violations.is_empty() {
        VALID
    } else {
        VIOLATED
    })
}

fn print_result(job: &Job, result: &SeedResult, elapsed: Duration) {
    let scenario = job.scenario.as_ref().map(|name| format!("{name} "));
    let verdict = if result.violations.is_empty() {
        "valid"
    } else {
        "VIOLATED"
    };
    print_line(&format!(
        "seed {} {}{verdict} simulated_ms {} real_ms {} applied {} acknowledged {} unknown {} finished {} leaders {} ends {} installed {} out {} judged_l1 {} judged_l2 {} judged_l3 {} judged_l6 {}",
        job.seed,
        scenario.unwrap_or_default(),
        result.simulated_ms,
        elapsed.as_millis(),
        result.applied,
        result.acknowledged,
        result.unknown,
        result.finished,
        result.leaders,
        result.ends,
        result.installed,
        result.out,
        result.judged.leaders,
        result.judged.runs,
        result.judged.starts,
        result.judged.requests
    ));
    if !result.violations.is_empty() {
        print_line(&format!("  {}", result.plan));
    }
    // `jepsen selftest` looks for these lines.
    for violation in &result.violations {
        print_line(&format!("  {violation}"));
    }
}

/// Runs each job in its own process, because the simulation keeps its state in thread-local
/// variables. Returns the greatest exit code.
fn run_in_processes(args: &Args, jobs: &[Job]) -> u8 {
    let began = Instant::now();
    let (next, finished) = (AtomicU64::new(0), AtomicU64::new(0));
    let (worst_code, failed_seeds) = (Mutex::new(VALID), Mutex::new(Vec::new()));
    let is_over = || {
        let worst_code = *worst_code.lock();
        args.seconds
            .is_some_and(|seconds| began.elapsed().as_secs() >= seconds)
            || (args.until_fail && worst_code != VALID)
            || worst_code == INVALID
    };
    std::thread::scope(|scope| {
        for _ in 0..args.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let job = usize::try_from(number).ok().and_then(|at| jobs.get(at));
                    let Some(job) = job else { return };
                    if is_over() {
                        return;
                    }
                    let FinishedProcess { code, printed } = run_in_process(job);
                    print_line(printed.trim_end());
                    finished.fetch_add(1, Ordering::Relaxed);
                    if code != VALID {
                        failed_seeds.lock().push(job.seed);
                        let mut worst_code = worst_code.lock();
                        *worst_code = code.max(*worst_code);
                    }
                }
            });
        }
    });
    let mut failed_seeds = failed_seeds.into_inner();
    failed_seeds.sort_unstable();
    let list = if failed_seeds.is_empty() {
        String::new()
    } else {
        format!(": {failed_seeds:?}")
    };
    print_line(&format!(
        "{} seeds in {} s, {} not valid{list}",
        finished.into_inner(),
        began.elapsed().as_secs(),
        failed_seeds.len()
    ));
    worst_code.into_inner()
}

struct FinishedProcess {
    code: u8,
    printed: String,
}

fn run_in_process(job: &Job) -> FinishedProcess {
    let failed = |cause: io::Error| FinishedProcess {
        code: FAILED,
        printed: format!("seed {} cannot be started: {cause}\n", job.seed),
    };
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(cause) => return failed(cause),
    };
    let mut command = Command::new(program);
    command.args(["--seed", &job.seed.to_string()]);
    if let Some(scenario) = &job.scenario {
        command.args(["--scenario", scenario]);
    }
    if let Some(bug) = job.bug.and_then(|bug| bug.to_possible_value()) {
        command.args(["--bug", bug.get_name()]);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    match command.spawn() {
        Ok(child) => wait_for(job.seed, child),
        Err(cause) => failed(cause),
    }
}

/// The time in which a process has waited for a processor does not count, so that a simulation can
/// run at a low priority. Only Linux reports this time.
fn has_time_left(child: &Child, began: Instant) -> bool {
    let waited = || {
        let threads = std::fs::read_dir(format!("/proc/{}/task", child.id())).ok()?;
        let nanos = threads.filter_map(|thread| {
            let counters = std::fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
            counters.split(' ').nth(1)?.parse().ok()
        });
        nanos.max().map(Duration::from_nanos)
    };
    let elapsed = began.elapsed();
    elapsed < SEED_TIME_LIMIT || waited().is_some_and(|waited| elapsed < SEED_TIME_LIMIT + waited)
}

/// Waits for a process and reads its output afterwards. The output is short enough for the buffer
/// of the pipe.
fn wait_for(seed: u64, mut child: Child) -> FinishedProcess {
    let began = Instant::now();
    let violated = |what: String| FinishedProcess {
        code: VIOLATED,
        printed: format!("seed {seed} VIOLATED: {what}\n"),
    };
    loop {
        match child.try_wait() {
            Ok(Some(status)) => {
                let code = status.code().and_then(|code| u8::try_from(code).ok());
                let mut printed = String::new();
                let stdout = child.stdout.as_mut();
                let result = stdout.map(|stdout| stdout.read_to_string(&mut printed));
                return match (code, result) {
                    (Some(code), Some(Ok(_))) => FinishedProcess { code, printed },
                    _ => violated(format!("the process died: {status}")),
                };
            }
            Ok(None) if has_time_left(&child, began) => std::thread::sleep(POLL_INTERVAL),
            Ok(None) | Err(_) => {
                drop(child.kill()); // the process may have ended just now
                drop(child.wait());
                return violated(format!(
                    "the process did not end within {SEED_TIME_LIMIT:?}"
                ));
            }
        }
    }
}
