//! `jepsen prove`: kills a user's own workers at every commit, and judges whether anything was lost or happened twice.

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use clap::builder::RangedU64ValueParser;
use holdfast_jepsen::checker::proof::{Proof, judge};
use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::load::PROVE;
use holdfast_jepsen::report::{self, proof_summary};
use holdfast_jepsen::run::{ChildCommand, Options, ProgressFn, ProofOptions, prove};
use holdfast_jepsen::terminal::print_progress;
use parking_lot::Mutex;
use serde::Serialize;

use super::run::{holdfast_beside, quote, watch_interrupts, with_causes};
use super::{
    BAD_ARGUMENTS, HARNESS_FAILED, UNKNOWN, parse_named_json, parse_time, print_error, print_line,
};

/// Between two lines of progress, if they are not written to a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Returns to the beginning of a line on a terminal, and clears it.
const CLEAR_LINE: &str = "\r\x1b[2K";

/// Kill your own workers at every commit of your workflow, and judge whether anything is lost or happens twice
///
/// Starts a cluster on this machine and many runs of the workflow. In each run, a worker or the leader is killed right
/// before or right after another commit. The exit code is 0 if every run ends and no recorded step runs again. Effects
/// are judged as well if the worker reports them to the address in JEPSEN_SINK. A worker in another language loses its
/// host and its guest in turn.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Prove {
    /// Command that starts your worker; HOLDFAST_ENDPOINTS has the addresses of the nodes
    #[arg(long, value_name = "COMMAND")]
    worker: String,
    /// Workflow to start and its input; {run} in the input stands for the ID of the run
    #[arg(long, value_name = "NAME=JSON", value_parser = parse_named_json)]
    start: (String, String),
    /// Signal that each run gets after its start (repeatable)
    #[arg(long, value_name = "NAME=JSON", value_parser = parse_named_json)]
    signal: Vec<(String, String)>,
    /// Number of processes to kill; every tenth is a leader, the others are workers
    #[arg(long, default_value_t = 100, value_parser = RangedU64ValueParser::<usize>::new().range(1..=1_000_000))]
    kills: usize,
    /// Number of worker processes, and of runs at the same time
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=64))]
    workers: u16,
    /// How long to wait for the end of each run, kills included
    #[arg(long, default_value = "60s", value_parser = parse_time)]
    run_timeout: Duration,
    /// How each run has to end
    #[arg(long, value_enum, ignore_case = true, default_value = "completed")]
    expect: Expected,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// The `holdfast` binary; by default the one next to this program
    #[arg(long)]
    bin: Option<PathBuf>,
    /// Folder for the results
    #[arg(long, default_value = "store")]
    store: PathBuf,
}

const EXAMPLES: &str = r#"Examples:
  jepsen prove --worker ./shop --start 'order={"id":"{run}"}'
  jepsen prove --worker ./shop --start 'order={"id":"{run}"}' --signal 'approval={"approved":true}' --kills 1000 --json"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Expected {
    Completed,
    Failed,
}

impl Expected {
    fn status(self) -> &'static str {
        match self {
            Self::Completed => "COMPLETED",
            Self::Failed => "FAILED",
        }
    }
}

/// The output of `--json`.
#[derive(Serialize)]
struct Output<'a> {
    #[serde(flatten)]
    proof: &'a Proof,
    /// The folder with all records.
    folder: &'a Path,
}

impl Prove {
    /// Makes the proof and prints its result. Returns the exit code.
    pub async fn run(self) -> u8 {
        if !Path::new("/proc/net/tcp").exists() {
            print_error("jepsen prove needs /proc, to recognize the connections of workers");
            return BAD_ARGUMENTS;
        }
        let interrupted = match watch_interrupts(print_error) {
            Ok(interrupted) => interrupted,
            Err(cause) => {
                print_error(&format!("cannot handle signals: {cause}"));
                return HARNESS_FAILED;
            }
        };
        let options = match self.options() {
            Ok(options) => options,
            Err(cause) => {
                print_error(&format!("cannot find this program: {cause}"));
                return HARNESS_FAILED;
            }
        };
        let finished = prove(options, interrupted).await;
        if std::io::stderr().is_terminal() {
            print_progress(CLEAR_LINE);
        }
        match finished {
            Ok(finished) => self.print_result(finished.store.folder()),
            Err(cause) => {
                print_error(&format!("nothing was judged: {}", with_causes(&cause)));
                UNKNOWN
            }
        }
    }

    fn options(&self) -> std::io::Result<ProofOptions> {
        let child = ChildCommand {
            program: std::env::current_exe()?,
            args: vec![OsString::from("part")],
        };
        let holdfast = self.bin.clone().unwrap_or_else(holdfast_beside);
        let mut test = Options::new(holdfast, child, PROVE);
        test.store.clone_from(&self.store);
        test.workers = self.workers;
        test.worker_command = Some(self.worker.clone());
        test.user_workflow = Some(self.start.clone());
        let words: Vec<String> = std::env::args().skip(1).map(|word| quote(&word)).collect();
        test.command = format!("jepsen {}", words.join(" "));
        Ok(ProofOptions {
            test,
            kills: self.kills,
            signals: self.signal.clone(),
            expected: self.expect.status().to_string(),
            run_timeout: self.run_timeout,
            on_progress: progress_line(),
        })
    }

    /// Judges the records in a folder, and prints the result.
    fn print_result(&self, folder: &Path) -> u8 {
        let report = match report::write(folder) {
            Ok(report) => report,
            Err(cause) => {
                print_error(&format!("{} cannot be judged: {cause}", folder.display()));
                return UNKNOWN;
            }
        };
        let proof = judge(&Records::read(folder), &report);
        if self.json {
            let output = Output {
                proof: &proof,
                folder,
            };
            print_line(&serde_json::to_string_pretty(&output).unwrap_or_default());
        } else {
            print_line(&proof_summary(&proof));
            print_line(&format!("report: {}", folder.join(report::PAGE).display()));
        }
        proof.verdict.exit_code()
    }
}

/// Shows the progress in one line on a terminal, and otherwise in a new line from time to time.
fn progress_line() -> ProgressFn {
    let is_terminal = std::io::stderr().is_terminal();
    let last_line: Mutex<Option<Instant>> = Mutex::default();
    Arc::new(move |text: &str| {
        if is_terminal {
            print_progress(&format!("{CLEAR_LINE}{text}"));
            return;
        }
        let mut last_line = last_line.lock();
        if last_line.is_none_or(|at| at.elapsed() >= PROGRESS_INTERVAL) {
            *last_line = Some(Instant::now());
            print_progress(&format!("{text}\n"));
        }
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        prove: Prove,
    }

    fn parse(args: &[&str]) -> Result<Prove, clap::Error> {
        let args = ["prove", "--worker", "./shop"].iter().chain(args);
        Cli::try_parse_from(args).map(|cli| cli.prove)
    }

    #[test]
    fn a_proof_needs_only_a_worker_and_a_workflow() {
        let prove = parse(&["--start", r#"order={"id":"{run}"}"#]).unwrap();
        let options = prove.options().unwrap();
        let workflow = ("order".to_string(), r#"{"id":"{run}"}"#.to_string());
        assert_eq!(options.test.user_workflow, Some(workflow));
        assert_eq!(options.test.worker_command.as_deref(), Some("./shop"));
        assert_eq!(
            (options.kills, options.expected.as_str()),
            (100, "COMPLETED")
        );
        let failed = parse(&["--start", "order=1", "--expect", "Failed"]).unwrap();
        assert_eq!(failed.expect, Expected::Failed);
    }

    #[test]
    fn arguments_that_make_no_sense_are_refused() {
        let start = ["--start", "order=1"];
        for extra in [
            &["--kills", "0"],
            &["--workers", "0"],
            &["--signal", "approval"],
            &["--run-timeout", "soon"],
            &["--expect", "lost"],
        ] {
            assert!(parse(&[&start[..], extra].concat()).is_err(), "{extra:?}");
        }
        assert!(parse(&["--start", "order"]).is_err());
        assert!(parse(&[]).is_err());
    }
}
