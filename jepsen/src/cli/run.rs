//! `jepsen run`: makes one or more test runs with load and faults, and prints the verdict of each.

use std::ffi::OsString;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser as _;
use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::load::Workload;
use holdfast_jepsen::nemesis::FaultKind;
use holdfast_jepsen::network::{self, NetworkKind};
use holdfast_jepsen::report;
use holdfast_jepsen::run::{
    ChildCommand, FaultSchedule, FinishedTestRun, Options, Requirement, conduct_in,
};
use holdfast_jepsen::sink::SinkMode;
use holdfast_jepsen::store::RunStore;
use tokio::sync::watch;

use super::player::{Player, ProfileLine};
use super::summary::{JudgedRun, Summary};
use super::verdict::{TestRunVerdict, print_verdict};
use super::{
    BAD_ARGUMENTS, HARNESS_FAILED, VALID, VIOLATED, parse_named_json, parse_time, print_error,
    print_line, profiles,
};

/// Each test run needs one of 30 blocks of ports, and other tests may need some as well.
const JOBS_MAX: i64 = 16;

/// Run real processes under load and faults, and judge the results
#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Run {
    /// Number of nodes
    #[arg(long, default_value_t = 3)]
    nodes: u16,
    /// Number of partitions
    #[arg(long, default_value_t = 1)]
    partitions: u32,
    /// Number of worker processes
    #[arg(long, default_value_t = 4)]
    workers: u16,
    /// Number of attempts that each worker executes at the same time; by default the workers have no capacity
    #[arg(long, conflicts_with = "worker_cmd", value_parser = clap::value_parser!(u16).range(1..))]
    capacity: Option<u16>,
    /// Number of clients
    #[arg(long, default_value_t = 10)]
    clients: u32,
    /// Workload of the clients; see `jepsen list`
    #[arg(long, default_value = "mix")]
    workload: String,
    /// Faults, separated by commas, or none, chaos or all; see `jepsen list`
    #[arg(long, default_value = "none")]
    nemesis: String,
    /// Network between the processes: proxy, or netns (packet rules in network namespaces; needs root)
    #[arg(long, default_value = "proxy")]
    net: NetworkKind,
    /// Inject one fault at a time: the kinds take turns, and the cluster recovers in between
    #[arg(long)]
    sparse: bool,
    /// Average time between two faults of the same kind; with --sparse, the time without faults between two of them
    #[arg(long, default_value = "10s", value_parser = parse_time)]
    nemesis_interval: Duration,
    /// Time from the start of the load to the end of the faults
    #[arg(long, default_value = "60s", value_parser = parse_time)]
    duration: Duration,
    /// Requests per second, over all clients
    #[arg(long, default_value_t = 50)]
    rate: u32,
    /// Seed of all random choices
    #[arg(long, default_value_t = 42)]
    seed: u64,
    /// Calls that the sink refuses: idempotent (old fences and repeated keys), fenced (old fences) or naive (none)
    #[arg(long, default_value = "idempotent")]
    sink: SinkMode,
    /// Number of times that a fault must occur or an invariant must be judged, e.g. kill-leader>=5, L1>=2 or liveness
    /// (L1 to L6); with fewer the result is unknown (repeatable)
    #[arg(long, value_delimiter = ',')]
    require: Vec<Requirement>,
    /// Number of test runs; each uses the next seed
    #[arg(long, default_value_t = 1)]
    test_count: u64,
    /// Stop at the first run that is not valid
    #[arg(long)]
    until_fail: bool,
    /// Keep all processes running until Ctrl-C
    #[arg(long)]
    leave_running: bool,
    /// Do not write a report
    #[arg(long)]
    no_report: bool,
    /// The `holdfast` binary; by default the one next to this program
    #[arg(long)]
    bin: Option<PathBuf>,
    /// Folder for the results of all runs
    #[arg(long, default_value = "store")]
    store: PathBuf,
    /// Command that starts your own worker; HOLDFAST_ENDPOINTS has the addresses of the nodes
    #[arg(long, requires = "start")]
    worker_cmd: Option<String>,
    /// With --worker-cmd: the workflow to start and its input, as NAME=JSON
    #[arg(long)]
    start: Option<String>,
    /// Setting of every node, as an environment variable NAME=VALUE (repeatable)
    #[arg(long)]
    node_env: Vec<String>,
    /// Make a list of runs: ci, night (every workload, every fault and every pair of faults), failpoints (the faults that need
    /// the feature chaos), rest (the pairs that are missing from the valid runs in --store) or release
    #[arg(long)]
    profile: Option<String>,
    /// Only these lines of the profile, counted from 0: FIRST.. or FIRST..END
    #[arg(long, requires = "profile", value_parser = parse_range)]
    lines: Option<Range<usize>>,
    /// Number of lines of the profile that run at the same time
    #[arg(long, requires = "profile", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=JOBS_MAX))]
    jobs: u8,
    /// File for the summary as JSON, which is then not printed. A profile reads the results of each line from it.
    #[arg(long, hide = true, conflicts_with = "profile")]
    summary_to: Option<PathBuf>,
}

/// Parses a line of a profile.
#[derive(clap::Parser)]
struct Line {
    #[command(flatten)]
    run: Run,
}

impl Line {
    fn parse_run(text: &str) -> Result<Run, String> {
        let words = std::iter::once("run").chain(text.split_whitespace());
        let line = Self::try_parse_from(words).map_err(|cause| cause.to_string())?;
        Ok(line.run)
    }
}

/// Moves this program into the network namespace that an option needs. The error is the exit code.
pub(super) fn enter_namespace_for(option: &str) -> Result<(), u8> {
    if let Some(requirement) = network::missing_for_namespaces() {
        print_error(&format!("{option} is unavailable: it {requirement}"));
        return Err(BAD_ARGUMENTS);
    }
    network::enter_own_namespace().map_err(|cause| {
        print_error(&format!("cannot enter a network namespace: {cause}"));
        HARNESS_FAILED
    })
}

impl Run {
    /// Moves this program into a network namespace if its runs need one. Must be called before the program has threads.
    /// An error is the exit code; its reason has been printed.
    pub fn enter_network(&self) -> Result<(), u8> {
        if self.net != NetworkKind::Namespaces {
            return Ok(());
        }
        enter_namespace_for("--net netns")
    }

    /// Makes all runs. Returns the exit code.
    pub async fn run(self) -> u8 {
        let interrupted = match watch_interrupts(print_line) {
            Ok(interrupted) => interrupted,
            Err(cause) => {
                print_error(&format!("cannot handle signals: {cause}"));
                return HARNESS_FAILED;
            }
        };
        if let Some(profile) = &self.profile {
            return self.run_profile(profile, interrupted).await;
        }
        let mut summary = Summary::default();
        let code = self.run_all_seeds(&interrupted, &mut summary).await;
        if let Some(path) = &self.summary_to {
            if let Err(cause) = summary.write(path) {
                print_error(&format!("cannot write {}: {cause}", path.display()));
                return HARNESS_FAILED;
            }
        } else if self.test_count > 1 {
            print_line(&summary.text());
        }
        code
    }

    async fn run_profile(&self, profile: &str, interrupted: watch::Receiver<bool>) -> u8 {
        let Some(lines) = profiles::lines(profile, &self.store) else {
            print_error(&format!(
                "unknown profile {profile}; expected ci, night, failpoints, rest or release"
            ));
            return BAD_ARGUMENTS;
        };
        let program = match std::env::current_exe() {
            Ok(program) => program,
            Err(cause) => {
                print_error(&format!("cannot find this program: {cause}"));
                return HARNESS_FAILED;
            }
        };
        let selected = match select_lines(self.lines.clone(), lines.len()) {
            Ok(selected) => selected,
            Err(error) => {
                print_error(&error);
                return BAD_ARGUMENTS;
            }
        };
        let lines = lines.iter().enumerate();
        let lines = lines.filter(|(number, _)| selected.contains(number));
        let lines = lines.map(|(number, line)| ProfileLine {
            number,
            args: self.args_of_line(line),
        });
        let player = Player {
            profile: profile.to_owned(),
            child: ChildCommand {
                program,
                args: vec![OsString::from("run")],
            },
            store: self.store.clone(),
            jobs: usize::from(self.jobs),
            stops_at_failure: self.until_fail,
            interrupted,
        };
        let (code, summary) = player.play(lines.collect()).await;
        print_line(&summary.text());
        code
    }

    /// The arguments of `jepsen run` for a line of a profile, with the seed, binary and folder of this command line.
    fn args_of_line(&self, line: &str) -> Vec<String> {
        let mut args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let mut add = |name: &str, value: String| args.extend([name.to_owned(), value]);
        if self.net == NetworkKind::Namespaces && !line.contains("--net ") {
            add("--net", self.net.name().to_owned());
        }
        if let Some(bin) = &self.bin {
            add("--bin", bin.display().to_string());
        }
        add("--store", self.store.display().to_string());
        add("--seed", self.seed.to_string());
        args.extend(self.no_report.then(|| "--no-report".to_owned()));
        args
    }

    /// The options of a test run that is written as arguments of `jepsen run`.
    pub(super) fn options_of_line(
        line: &str,
        bin: PathBuf,
        store: PathBuf,
    ) -> Result<Options, String> {
        let run = Self {
            bin: Some(bin),
            store,
            ..Line::parse_run(line)?
        };
        let mut options = run.options(run.seed)?;
        options.command = format!("jepsen run {line}");
        Ok(options)
    }

    /// Makes `--test-count` runs, each with the next seed.
    async fn run_all_seeds(
        &self,
        interrupted: &watch::Receiver<bool>,
        summary: &mut Summary,
    ) -> u8 {
        let mut worst = VALID;
        for seed in self.seed..self.seed + self.test_count {
            let options = match self.options(seed) {
                Ok(options) => options,
                Err(message) => {
                    print_error(&message);
                    return BAD_ARGUMENTS;
                }
            };
            let code = self.run_once(options, interrupted.clone(), summary).await;
            worst = worse(worst, code);
            if *interrupted.borrow() || code == HARNESS_FAILED || (self.until_fail && code != VALID)
            {
                break;
            }
        }
        worst
    }

    async fn run_once(
        &self,
        options: Options,
        interrupted: watch::Receiver<bool>,
        summary: &mut Summary,
    ) -> u8 {
        print_line(&headline(&options));
        let mut until_interrupt = interrupted.clone();
        let command = options.command.clone();
        let (folder, result) = conduct_in_new_folder(options, interrupted).await;
        let verdict = match &result {
            Ok(finished) => self.judge(finished, summary),
            Err(cause) => {
                let reason = format!("the test run could not be set up: {cause}");
                print_error(&reason);
                TestRunVerdict::unknown(&reason)
            }
        };
        let code = verdict.code;
        summary.add_verdict(JudgedRun {
            line: None,
            command,
            folder,
            verdict,
        });
        let Ok(finished) = result else {
            return code;
        };
        if let Some(testbed) = finished.still_running {
            print_line("all processes are still running; press Ctrl-C to stop them");
            if testbed.network.kind() == NetworkKind::Namespaces {
                let pid = std::process::id();
                print_line(&format!("to reach them, use: nsenter --net --target {pid}"));
            }
            // The wait also ends if the sender was dropped.
            let _ = until_interrupt
                .wait_for(|is_interrupted| *is_interrupted)
                .await;
            testbed.tear_down().await;
        }
        let is_line_of_profile = self.summary_to.is_some();
        if is_line_of_profile && code == 0 {
            // The nodes of one night leave more than 40 GB, and no checker reads their data.
            if let Err(cause) = std::fs::remove_dir_all(finished.store.path("data")) {
                print_error(&format!("the data of the nodes cannot be deleted: {cause}"));
            }
        }
        code
    }

    /// Runs the checkers, prints their verdict, and adds the test run to the summary.
    fn judge(&self, finished: &FinishedTestRun, summary: &mut Summary) -> TestRunVerdict {
        let folder = finished.store.folder();
        let report = if self.no_report {
            report::check(folder)
        } else {
            report::write(folder)
        };
        let recorded = Records::read(folder);
        let verdict = print_verdict(finished, &recorded, &report);
        if let Ok(report) = &report {
            summary.add_run(verdict.code, &recorded.faults, &report.failovers);
            summary.add_cases(&report.invariants);
        }
        verdict
    }

    fn options(&self, seed: u64) -> Result<Options, String> {
        let workload = Workload::by_name(&self.workload)
            .ok_or_else(|| format!("unknown workload {}; see `jepsen list`", self.workload))?;
        let child = ChildCommand {
            program: std::env::current_exe().map_err(|cause| cause.to_string())?,
            args: vec![OsString::from("part")],
        };
        let holdfast = self.bin.clone().unwrap_or_else(holdfast_beside);
        // Faults start this program again, in the folder of a node.
        let holdfast = std::path::absolute(holdfast).map_err(|cause| cause.to_string())?;
        let mut options = Options::new(holdfast, child, workload);
        options.store.clone_from(&self.store);
        options.nodes = self.nodes.max(1);
        options.partitions = self.partitions.max(1);
        options.workers = self.workers;
        options.capacity = self.capacity;
        options.clients = self.clients.max(1);
        options.rate = self.rate.max(1);
        options.faults = FaultKind::parse_list(&self.nemesis)?;
        options.network = self.net;
        if self.sparse {
            options.fault_schedule = FaultSchedule::Sparse;
        }
        options.fault_interval = self.nemesis_interval;
        options.duration = self.duration;
        options.lead_in = options.lead_in.min(self.duration);
        options.seed = seed;
        options.sink = self.sink;
        options.requirements.clone_from(&self.require);
        options.worker_command.clone_from(&self.worker_cmd);
        let start = self.start.as_deref().map(parse_named_json).transpose();
        options.user_workflow = start.map_err(|cause| format!("invalid --start: {cause}"))?;
        for pair in &self.node_env {
            let (name, value) = pair
                .split_once('=')
                .ok_or_else(|| format!("invalid --node-env {pair}; expected NAME=VALUE"))?;
            options.node_env.push((name.to_string(), value.to_string()));
        }
        options.leave_running = self.leave_running;
        options.command = Self::command(seed);
        options.on_progress = Arc::new(print_line);
        Ok(options)
    }

    /// The command line that repeats this test run.
    fn command(seed: u64) -> String {
        let mut words = vec!["jepsen".to_string()];
        let mut args = std::env::args().skip(1);
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--seed" | "--test-count" | "--summary-to" => drop(args.next()),
                arg if arg.starts_with("--seed=") || arg.starts_with("--test-count=") => {}
                arg => words.push(quote(arg)),
            }
        }
        words.push(format!("--seed {seed}"));
        words.join(" ")
    }
}

/// Makes a test run. Returns its folder, unless that could not be created, and its result or why it could not be set up.
async fn conduct_in_new_folder(
    options: Options,
    interrupted: watch::Receiver<bool>,
) -> (Option<PathBuf>, Result<FinishedTestRun, String>) {
    let store = match RunStore::create(&options.store, options.workload.name) {
        Ok(store) => store,
        Err(cause) => return (None, Err(format!("its folder cannot be created: {cause}"))),
    };
    let folder = store.folder().to_owned();
    let result = conduct_in(store, options, interrupted).await;
    (Some(folder), result.map_err(|cause| with_causes(&cause)))
}

fn headline(options: &Options) -> String {
    let faults: Vec<&str> = options.faults.iter().map(|kind| kind.name()).collect();
    let faults = if faults.is_empty() {
        "none".to_string()
    } else {
        faults.join(",")
    };
    format!(
        "seed {} · {} nodes · {} workers · {} clients · {} · {faults} · {:?} · {}",
        options.seed,
        options.nodes,
        options.workers,
        options.clients,
        options.workload.name,
        options.duration,
        options.network.name()
    )
}

/// The worse of two exit codes: a violation is worse than an unknown result, in whichever order they come.
pub(super) fn worse(one: u8, other: u8) -> u8 {
    if one == VALID || other == VIOLATED {
        other
    } else {
        one
    }
}

/// Quotes a word for a shell where that is necessary.
pub(super) fn quote(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./,=:".contains(letter);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_string();
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}

pub(super) fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}

/// Becomes true after Ctrl-C or SIGTERM. `notify` tells the user what happens then.
pub(super) fn watch_interrupts(notify: fn(&str)) -> io::Result<watch::Receiver<bool>> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (sender, receiver) = watch::channel(false);
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        notify("interrupted: repairing the cluster, then judging the run so far");
        sender.send_replace(true);
        // Keeps the sender alive, because receivers also wake up when it is dropped.
        std::future::pending::<()>().await;
    });
    Ok(receiver)
}

/// The `holdfast` binary next to this program, or the one in the search path.
pub fn holdfast_beside() -> PathBuf {
    std::env::current_exe()
        .ok()
        .map(|program| program.with_file_name("holdfast"))
        .filter(|program| program.exists())
        .unwrap_or_else(|| PathBuf::from("holdfast"))
}

/// Reads `3..` or `3..9`.
fn parse_range(text: &str) -> Result<Range<usize>, String> {
    let invalid = || format!("invalid range {text}; expected for example 3.. or 3..9");
    let number = |text: &str| text.parse::<usize>().map_err(|_| invalid());
    let (first, end) = text.split_once("..").ok_or_else(invalid)?;
    let end = if end.is_empty() {
        usize::MAX
    } else {
        number(end)?
    };
    Ok(number(first)?..end)
}

/// The lines to play of a profile that has `count`. A range without any is refused, because it would always be valid.
fn select_lines(range: Option<Range<usize>>, count: usize) -> Result<Range<usize>, String> {
    match range {
        None => Ok(0..count),
        Some(range) if range.start < range.end.min(count) => Ok(range),
        Some(_) => Err(format!(
            "--lines selects nothing; the profile has {count} lines, counted from 0"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::UNKNOWN, *};

    #[test]
    fn lines_of_a_profile_are_selected_by_a_range() {
        assert_eq!(parse_range("3.."), Ok(3..usize::MAX));
        assert_eq!(parse_range("3..9"), Ok(3..9));
        for invalid in ["", "3", "..9", "a..b"] {
            assert!(parse_range(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_range_that_selects_no_line_is_refused() {
        assert_eq!(select_lines(None, 6), Ok(0..6));
        assert_eq!(select_lines(Some(5..9), 6), Ok(5..9));
        for empty in [6..usize::MAX, 3..3] {
            let error = select_lines(Some(empty), 6).unwrap_err();
            assert!(error.contains("has 6 lines"), "{error}");
        }
    }

    #[test]
    fn every_line_of_every_profile_is_a_valid_command_line() {
        let run = Line::parse_run("--seed 7").unwrap();
        let store = tempfile::tempdir().unwrap();
        for profile in ["ci", "night", "failpoints", "rest", "release"] {
            for line in profiles::lines(profile, store.path()).unwrap() {
                let run = Line::parse_run(&run.args_of_line(&line).join(" ")).unwrap();
                assert_eq!(run.options(run.seed).unwrap().seed, 7);
            }
        }
        assert!(profiles::lines("noon", store.path()).is_none());
    }

    #[test]
    fn a_violation_is_worse_than_an_unknown_result() {
        assert_eq!(worse(VALID, UNKNOWN), UNKNOWN);
        assert_eq!(worse(UNKNOWN, VALID), UNKNOWN);
        assert_eq!(worse(UNKNOWN, VIOLATED), VIOLATED);
        assert_eq!(worse(VIOLATED, UNKNOWN), VIOLATED);
    }

    #[test]
    fn words_with_special_characters_are_quoted() {
        assert_eq!(quote("--nodes"), "--nodes");
        assert_eq!(quote("kill-leader>=5"), "'kill-leader>=5'");
        assert_eq!(quote("it's"), "'it'\\''s'");
    }
}
