//! The commands `jepsen sim` and `jepsen-sim core`, which play many seeds.

use std::{
    io::Write as _,
    ops::Range,
    process::ExitCode,
    time::{Duration, Instant},
};

use clap::builder::PossibleValuesParser;
use holdfast_proto::forms;
use parking_lot::Mutex;

use super::{
    Campaign, CampaignResult, INVARIANTS, MILESTONES, Violation, describe_history, describe_seed,
    hunt, kept_seeds, play_seed, processor_count, run_campaign, seeds_file, shrink,
};
use crate::terminal::{print_progress, print_results};

/// A campaign with this many seeds has to reach every milestone.
const SEEDS_FOR_FULL_COVERAGE: u64 = 2_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

const VIOLATED: u8 = 1;
const MILESTONES_MISSING: u8 = 2;
const INVALID: u8 = 254;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Tier {
    /// The core alone
    A,
    /// A whole cluster in one thread; needs `make sim`
    B,
}

#[derive(Debug, clap::Args)]
pub struct Args {
    /// What to simulate
    #[arg(long, value_enum, default_value = "a")]
    tier: Tier,
    /// Seeds to play, without the last one
    #[arg(long, value_parser = parse_range, default_value = "0..100000")]
    seeds: Range<u64>,
    /// Play a single seed
    #[arg(long, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Print everything that happens with the seed
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Stop after this time even if seeds are left, e.g. 90s, 10m or 2h
    #[arg(long = "for", value_parser = forms::duration)]
    at_most: Option<Duration>,
    /// Number of threads [default: the number of processors]
    #[arg(long)]
    jobs: Option<usize>,
    /// Do not add a failing seed to the file of seeds
    #[arg(long)]
    no_file: bool,
    /// Play seeds on one thread until one of these invariants is violated, e.g. S9,S25, and print
    /// the result as JSON
    ///
    /// This is for programs with a planted bug.
    #[arg(
        long,
        value_name = "INVARIANTS",
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(INVARIANTS.iter().copied()),
        hide_possible_values = true,
        conflicts_with_all = ["seed", "at_most", "jobs"]
    )]
    hunt: Vec<String>,
}

fn parse_range(text: &str) -> Result<Range<u64>, String> {
    let (from, to) = text
        .split_once("..")
        .ok_or("expected a range, e.g. 0..1000")?;
    let number = |text: &str| text.parse::<u64>().map_err(|cause| cause.to_string());
    Ok(number(from)?..number(to)?)
}

/// Exit codes: 0 valid, 1 violated, 2 a milestone was never reached, 254 invalid arguments.
pub fn run(args: &Args) -> ExitCode {
    if args.tier == Tier::B {
        print_results("this command simulates only the core; run `make sim` for whole clusters\n");
        return ExitCode::from(INVALID);
    }
    // The core catches its panics. A panic of the simulation is reported with its seed.
    std::panic::set_hook(Box::new(|_| {}));
    if let Some(seed) = args.seed {
        return run_single_seed(seed, args);
    }
    if !args.hunt.is_empty() {
        return run_hunt(args);
    }
    for seed in kept_seeds() {
        if let Some(violation) = play_seed(seed).violation {
            print_progress(&format!(
                "seed {seed}, one of those in jepsen/seeds, fails\n"
            ));
            return report_failure(seed, &violation);
        }
    }
    let campaign = Campaign {
        seeds: args.seeds.clone(),
        time_limit: args.at_most,
        threads: args.jobs.unwrap_or_else(processor_count),
    };
    let last_progress = Mutex::new(Instant::now());
    let result = run_campaign(&campaign, &|result| {
        let mut last_progress = last_progress.lock();
        if last_progress.elapsed() > PROGRESS_INTERVAL {
            *last_progress = Instant::now();
            print_progress(&format!("\r{}", describe_campaign(result)));
        }
    });
    print_progress(&format!("\r{}\n", describe_campaign(&result)));
    if let Some((seed, violation)) = result.failed.first() {
        let code = report_failure(*seed, violation);
        if !args.no_file {
            keep_seed(*seed, violation);
        }
        return code;
    }
    let missing = result.coverage.missing();
    if result.seeds >= SEEDS_FOR_FULL_COVERAGE && !missing.is_empty() {
        print_progress(&format!("never reached: {}\n", missing.join(", ")));
        return ExitCode::from(MILESTONES_MISSING);
    }
    ExitCode::SUCCESS
}

fn run_hunt(args: &Args) -> ExitCode {
    let result = hunt(&args.hunt, args.seeds.clone());
    print_results(&format!("{}\n", serde_json::json!(result)));
    if result.violated.is_some() {
        ExitCode::from(VIOLATED)
    } else {
        ExitCode::SUCCESS
    }
}

fn describe_campaign(result: &CampaignResult) -> String {
    let (seeds, commands) = (result.seeds, result.commands);
    let (seconds, rate) = (result.elapsed.as_secs(), result.seeds_per_second());
    let all = MILESTONES.len();
    let reached = all - result.coverage.missing().len();
    format!(
        "{seeds} seeds, {commands} commands in {seconds} s, {rate} seeds/s, {reached} of {all} states reached"
    )
}

fn run_single_seed(seed: u64, args: &Args) -> ExitCode {
    if args.trace {
        print_results(&describe_seed(seed));
    }
    let played = play_seed(seed);
    if let Some(violation) = &played.violation {
        return report_failure(seed, violation);
    }
    let commands = played.commands;
    print_progress(&format!("seed {seed}: valid, {commands} commands\n"));
    ExitCode::SUCCESS
}

/// Prints the shortest history that still fails.
fn report_failure(seed: u64, violation: &Violation) -> ExitCode {
    print_progress(&format!(
        "seed {seed} violates {violation}\nshortening its history …\n"
    ));
    let played = play_seed(seed);
    let events = shrink(&played);
    let (history, found) = describe_history(&events, played.replay_every);
    print_results(&history);
    if found.is_none() {
        print_results(&format!(
            "\n{violation}\n(only the complete history shows this)\n"
        ));
    }
    print_results(&format!("\nto repeat: jepsen sim --tier a --seed {seed}\n"));
    ExitCode::from(VIOLATED)
}

/// Adds the seed to the file of seeds, if the program runs where it was built.
fn keep_seed(seed: u64, violation: &Violation) {
    let path = seeds_file();
    let description = violation.description.lines().next().unwrap_or_default();
    let description: String = description.chars().take(120).collect();
    let line = format!("a {seed} {}: {description}\n", violation.invariant);
    let file = std::fs::OpenOptions::new().append(true).open(&path);
    let path = path.display();
    match file.and_then(|mut file| file.write_all(line.as_bytes())) {
        Ok(()) => print_progress(&format!("added to {path}\n")),
        Err(cause) => print_progress(&format!(
            "cannot write to {path}: {cause}; please add this line:\n{line}"
        )),
    }
}
