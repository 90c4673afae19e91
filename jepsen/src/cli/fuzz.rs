//! `jepsen fuzz`: builds the fuzz targets in `tests/fuzz/` and runs each of them for a given CPU time.
//!
//! The canary target, which must fail, runs first: a fuzzer that does not find its bug proves nothing. Inputs that
//! crash a target are kept in `tests/fuzz/artifacts/TARGET`, its corpus in `tests/fuzz/corpus/TARGET`.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use holdfast_local::procfs::Stat;

use super::{UNKNOWN, parse_time, print_line};

/// The target that must fail.
const CANARY: &str = "canary";
const CANARY_TIME: Duration = Duration::from_secs(60);
/// One target for each decoder.
const TARGETS: [&str; 10] = [
    "log_entry",
    "command",
    "row",
    "row_key",
    "peer_message",
    "stored_record",
    "client_message",
    "journal_replay",
    "snapshot_stream",
    "settings",
];
/// The compiler flags that libFuzzer needs, as `cargo fuzz` sets them.
const FLAGS: &str = "--cfg fuzzing -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
                     -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
                     -Cllvm-args=-sanitizer-coverage-trace-compares";
/// Limits of a target: memory in total and per allocation, seconds per input, and bytes per input.
const LIMITS: [&str; 4] = [
    "-rss_limit_mb=1024",
    "-malloc_limit_mb=256",
    "-timeout=20",
    "-max_len=65536",
];
/// A target runs for at most this long before its CPU time is checked.
const SLICE: Duration = Duration::from_secs(60);
/// On a busy machine a target may take this many times its CPU time before it counts as stuck.
const WALL_TIME_FACTOR: u32 = 8;

/// Fuzz every decoder with random input
#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  jepsen fuzz --for 30s\n  jepsen fuzz --target log_entry --for 10m"
)]
pub struct Fuzz {
    /// Run only this target (repeatable)
    #[arg(long = "target")]
    targets: Vec<String>,
    /// CPU time for each target, e.g. 30s, 10m or 24h
    #[arg(long = "for", default_value = "1m", value_parser = parse_time)]
    cpu_time: Duration,
    /// The seed of the fuzzer; by default it chooses one
    #[arg(long)]
    seed: Option<u64>,
    /// The folder of the fuzz targets
    #[arg(long, default_value = "tests/fuzz")]
    folder: PathBuf,
    /// A folder with targets that are already built; by default they are built now
    #[arg(long)]
    built: Option<PathBuf>,
}

struct TargetResult {
    cpu_time: Duration,
    /// The number of inputs that were tried.
    inputs: u64,
    corpus_files: usize,
    has_failed: bool,
}

impl Fuzz {
    /// Exit codes: 0 nothing found, 1 a target failed, 2 the canary was not found or nothing could be run.
    pub fn run(self) -> ExitCode {
        match self.run_targets() {
            Ok(code) => ExitCode::from(code),
            Err(cause) => {
                print_line(&format!("UNKNOWN: {cause}"));
                ExitCode::from(UNKNOWN)
            }
        }
    }

    fn run_targets(&self) -> io::Result<u8> {
        let targets: Vec<&str> = if self.targets.is_empty() {
            TARGETS.to_vec()
        } else {
            self.targets.iter().map(String::as_str).collect()
        };
        if let Some(unknown) = targets.iter().find(|name| !TARGETS.contains(name)) {
            let expected = TARGETS.join(", ");
            let message = format!("unknown target {unknown}; expected one of: {expected}");
            return Err(io::Error::other(message));
        }
        let built = match &self.built {
            Some(built) => built.clone(),
            None => self.build()?,
        };
        if !Command::new(built.join("seeds")).status()?.success() {
            return Err(io::Error::other("the seed inputs could not be written"));
        }
        let canary = self.fuzz(&built, CANARY, CANARY_TIME)?;
        if !canary.has_failed {
            print_line("UNKNOWN: the fuzzer did not find the canary's bug within a minute");
            return Ok(UNKNOWN);
        }
        print_line(&format!(
            "canary           bug found after {} inputs, as expected",
            canary.inputs
        ));
        let mut failures = 0;
        for target in targets {
            let result = self.fuzz(&built, target, self.cpu_time)?;
            let verdict = if result.has_failed {
                "FAILED"
            } else {
                "nothing found"
            };
            print_line(&format!(
                "{target:<16} {:>6.1} CPU-s · {} inputs · corpus {} · {verdict}",
                result.cpu_time.as_secs_f64(),
                result.inputs,
                result.corpus_files
            ));
            if result.has_failed {
                failures += 1;
                print_line(&self.failure_text(target));
            }
        }
        Ok(u8::from(failures > 0))
    }

    /// Builds all targets. Coverage flags must not reach build scripts, and an explicit `--target` keeps them apart.
    fn build(&self) -> io::Result<PathBuf> {
        let host = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
        let target_folder = std::env::var_os("CARGO_TARGET_DIR").map_or_else(
            || self.folder.join("../../target/fuzz"),
            |folder| PathBuf::from(folder).join("fuzz"),
        );
        let status = Command::new("cargo")
            .args(["build", "--profile", "fuzz", "--bins", "--target", &host])
            .current_dir(&self.folder)
            .env("RUSTFLAGS", FLAGS)
            .env("CARGO_TARGET_DIR", std::path::absolute(&target_folder)?)
            .status()?;
        if !status.success() {
            return Err(io::Error::other("the fuzz targets do not compile"));
        }
        Ok(target_folder.join(host).join("fuzz"))
    }

    /// Runs one target until it has used its CPU time or has failed.
    fn fuzz(&self, built: &Path, target: &str, cpu_time: Duration) -> io::Result<TargetResult> {
        let corpus = self.folder.join("corpus").join(target);
        let artifacts = self.artifacts(target);
        std::fs::create_dir_all(&corpus)?;
        std::fs::create_dir_all(&artifacts)?;
        let (began, cpu_before) = (Instant::now(), cpu_time_of_children()?);
        let mut result = TargetResult {
            cpu_time: Duration::ZERO,
            inputs: 0,
            corpus_files: 0,
            has_failed: false,
        };
        while result.cpu_time < cpu_time && !result.has_failed {
            if began.elapsed() > cpu_time * WALL_TIME_FACTOR {
                return Err(io::Error::other(format!(
                    "{target} got only {:?} of CPU time in {:?}",
                    result.cpu_time,
                    began.elapsed()
                )));
            }
            let rest = cpu_time.saturating_sub(result.cpu_time);
            let seconds = rest.min(SLICE).as_secs().max(1);
            let log = std::fs::File::create(artifacts.join("last.log"))?;
            let status = Command::new(built.join(target))
                .arg(&corpus)
                .args(LIMITS)
                .args([
                    format!("-max_total_time={seconds}"),
                    format!("-artifact_prefix={}/", artifacts.display()),
                ])
                .arg("-print_final_stats=1")
                .args(self.seed_option(result.inputs))
                .stderr(log)
                .status()?;
            result.has_failed = !status.success();
            result.cpu_time = cpu_time_of_children()?.saturating_sub(cpu_before);
            result.inputs += self.inputs_in_log(target);
        }
        result.corpus_files = std::fs::read_dir(&corpus)?.count();
        Ok(result)
    }

    /// The seed of a slice, after this many inputs in earlier ones. libFuzzer takes 32 bits, and chooses a seed for 0.
    fn seed_option(&self, inputs: u64) -> Option<String> {
        let seed = self.seed?.wrapping_add(inputs) % u64::from(u32::MAX) + 1;
        Some(format!("-seed={seed}"))
    }

    fn artifacts(&self, target: &str) -> PathBuf {
        self.folder.join("artifacts").join(target)
    }

    fn log(&self, target: &str) -> String {
        let bytes = std::fs::read(self.artifacts(target).join("last.log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// The number of inputs of the last slice: from its final statistics, or from its last progress line if it crashed.
    fn inputs_in_log(&self, target: &str) -> u64 {
        let log = self.log(target);
        let statistic = log
            .lines()
            .find_map(|line| line.strip_prefix("stat::number_of_executed_units:"));
        let progress = |line: &str| line.strip_prefix('#')?.split('\t').next()?.parse().ok();
        statistic
            .and_then(|number| number.trim().parse().ok())
            .or_else(|| log.lines().rev().find_map(progress))
            .unwrap_or(0)
    }

    fn failure_text(&self, target: &str) -> String {
        const LINES_MAX: usize = 6;
        let log = self.log(target);
        let explains = |line: &&str| {
            line.contains("panicked")
                || line.contains("ERROR")
                || line.contains("Test unit written")
        };
        let lines: Vec<&str> = log.lines().filter(explains).take(LINES_MAX).collect();
        format!(
            "  {}\n  details in {}",
            lines.join("\n  "),
            self.artifacts(target).display()
        )
    }
}

/// The CPU time of all child processes that have ended.
fn cpu_time_of_children() -> io::Result<Duration> {
    let stat = Stat::of(std::process::id());
    let stat = stat.ok_or_else(|| io::Error::other("/proc/self/stat cannot be read"))?;
    Ok(stat.cpu_time_of_children)
}
