//! The command line `holdfast`: parses the arguments, calls the command, and returns its exit code.

mod archive;
mod commands;
#[cfg(all(feature = "server", target_os = "linux"))]
mod crc32c;
#[cfg(feature = "server")]
mod demo;
mod json;
#[cfg(feature = "server")]
mod local_cluster;
mod output;
mod parse;
mod progress;
mod settings;
mod signals;
#[cfg(test)]
#[cfg(feature = "server")]
mod snippets;
#[cfg(test)]
#[cfg(feature = "server")]
mod surface;
mod terminal;
mod time;
mod words;

use std::{
    env,
    ffi::OsStr,
    panic::{self, AssertUnwindSafe},
    process::ExitCode,
};

use clap::{Arg, ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};

use output::{Exit, Failure, StdoutClosed};
use settings::{Flags, Settings};

/// Nodes allocate many small rows and messages, and often free them on another thread. The allocator has threads of its
/// own, so that an idle node returns what it has freed after a load.
#[cfg(all(feature = "server", target_os = "linux"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Between releases, the version itself ends with `-dev`.
const VERSION: &str = if cfg!(debug_assertions) {
    concat!(env!("CARGO_PKG_VERSION"), " (not optimized)")
} else {
    env!("CARGO_PKG_VERSION")
};

#[derive(Parser)]
#[command(
    name = "holdfast",
    version = VERSION,
    about,
    max_term_width = 120,
    disable_help_subcommand = true,
    help_template = commands::help::overview(),
    after_help = "Examples: holdfast dev · holdfast run start hello world --wait"
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    flags: Flags,
}

#[derive(Subcommand)]
enum Command {
    /// Start, inspect and control runs
    #[command(
        subcommand,
        help_template = commands::help::overview_of::<commands::run::Run>(&commands::run::RARE),
        after_help = "Examples:\n  holdfast run start order '\"1001\"' --id order-1001\n  holdfast run explain order-1001"
    )]
    Run(commands::run::Run),
    /// Start or change many runs at once
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast batch cancel --workflow order --dry-run\n  holdfast batch resume --status paused"
    )]
    Batch(Box<commands::batch::Batch>),
    /// List unfinished steps, and set their outcome
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast step list --retrying\n  holdfast step list --overdue"
    )]
    Step(commands::step::Step),
    /// Approvals and questions waiting for an answer
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast wait list\n  holdfast wait resolve 3f0c… --by ada"
    )]
    Wait(commands::wait::Wait),
    /// List, retry and discard the requests that entities have refused
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast dead-letter list\n  holdfast dead-letter retry account-ada salary-3"
    )]
    DeadLetter(commands::dead_letter::DeadLetter),
    /// See the errors and durations of a workflow, or pause it
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast workflow errors\n  holdfast workflow pause import"
    )]
    Workflow(commands::workflow::Workflow),
    /// Manage workflow versions
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast deploy check order@v2\n  holdfast deploy set order@v2 --ramp 10%"
    )]
    Deploy(commands::deploy::Deploy),
    /// Manage rate and concurrency limits
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast limit list\n  holdfast limit set erp --concurrency 2"
    )]
    Limit(commands::limit::Limit),
    /// Manage schedules, which start runs at certain times
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast schedule create daily --workflow report --cron '0 9 * * MON-FRI'\n  holdfast schedule show daily"
    )]
    Schedule(commands::schedule::Schedule),
    /// List and drain workers
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast worker list\n  holdfast worker show orders-web1-4711"
    )]
    Worker(commands::worker::Worker),
    /// List queues with their depth and workers
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast queue list\n  holdfast queue list -o json"
    )]
    Queue(commands::queue::Queue),
    /// Form, inspect and change a cluster
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast cluster status\n  holdfast cluster init --peers 10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101"
    )]
    Cluster(commands::cluster::Cluster),
    /// Make, list and verify backups
    #[cfg(feature = "server")]
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast backup create --to /mnt/backups\n  holdfast backup list --from s3://backups/orders"
    )]
    Backup(commands::backup::Backup),
    /// Restore the data of a node from a backup
    #[cfg(feature = "server")]
    Restore(commands::restore::Restore),
    /// Create certificates for nodes and clients
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast cert ca\n  holdfast cert issue 10.0.0.1 10.0.0.2 10.0.0.3"
    )]
    Cert(commands::cert::Cert),
    /// Manage API keys
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast key create ada --role admin\n  holdfast key list"
    )]
    Key(commands::key::Key),
    /// Give roles to people who sign in, and end their sessions
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast people grant platform --role admin\n  holdfast people list"
    )]
    People(commands::people::People),
    /// List who has changed what, newest first
    Audit(commands::audit::Audit),
    /// Create a project with a workflow, a step and a worker
    New(commands::new::New),
    /// Start a local single-node server for development
    #[cfg(feature = "server")]
    Dev(commands::dev::Dev),
    /// Run 30 orders on three nodes, kill the leader, audit the result
    #[cfg(feature = "server")]
    Demo(demo::Demo),
    /// Start a node
    #[cfg(feature = "server")]
    Serve(commands::serve::Serve),
    /// Start the node of a folder for a client
    #[cfg(feature = "server")]
    #[command(name = holdfast_proto::folder::COMMAND, hide = true)]
    ServeFolder(commands::serve_folder::ServeFolder),
    /// Continue with one node after a majority of the nodes was lost permanently
    #[cfg(feature = "server")]
    Recover(commands::recover::Recover),
    /// Benchmark a cluster
    #[cfg(feature = "server")]
    Bench(commands::bench::Bench),
    /// Check whether the code of a worker fits exported runs
    Replay(commands::replay::Replay),
    /// Check whether a worker in another language follows the rules for steps
    #[cfg(feature = "server")]
    Conformance(commands::conformance::Conformance),
    /// Show settings and manage profiles
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast config explain\n  holdfast config use production"
    )]
    Config(commands::config::Config),
    /// Collect information about a cluster for troubleshooting
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast debug bundle\n  holdfast debug bundle --to holdfast-debug.tar.gz"
    )]
    Debug(commands::debug::Debug),
    /// Check this machine for problems
    Doctor(commands::doctor::Doctor),
    /// Generate shell completions, which include run ids
    #[command(
        after_help = "Examples:\n  source <(holdfast completions bash)\n  holdfast completions zsh"
    )]
    Completions {
        /// Shell
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
    /// Generate manual pages
    #[command(hide = true)]
    Man(commands::man::Man),
    /// Show help for a command; `help globals` shows common options and exit codes
    Help(commands::help::Help),
}

/// The definition of the command line. A variable that is empty counts as not set, because container files and scripts
/// often leave one so.
fn command_line() -> clap::Command {
    command_line_without_variables(OsStr::is_empty)
}

fn command_line_without_variables(is_ignored: fn(&OsStr) -> bool) -> clap::Command {
    let has_ignored_variable = |argument: &Arg| {
        let value = argument.get_env().and_then(env::var_os);
        value.is_some_and(|value| is_ignored(&value))
    };
    parse::with_paths(Cli::command()).mut_args(|argument| {
        if has_ignored_variable(&argument) {
            argument.env(None::<&'static str>)
        } else {
            argument
        }
    })
}

/// The error to print for wrong arguments. clap treats variables like typed options: it adds them to the usage, and does not
/// show the help of a command that lacks its subcommand. So the error is that of the typed arguments alone, if they have one.
fn usage_error(error: clap::Error) -> clap::Error {
    if !error.use_stderr() {
        return error; // It is a help text or the version.
    }
    match command_line_without_variables(|_| true).try_get_matches() {
        Err(error) => commands::help::with_tip(error),
        Ok(_) => commands::help::with_variable(error),
    }
}

/// How long a command that is done waits for its threads. One may still look up the name of a node that it has not needed.
const THREADS_END_MAX: std::time::Duration = std::time::Duration::from_millis(200);

fn main() -> ExitCode {
    holdfast_proto::name_lookup::restrict_if_static();
    commands::completions::answer_shell();
    let matches = command_line().try_get_matches();
    let matches = matches.unwrap_or_else(|error| usage_error(error).exit());
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let ended = panic::catch_unwind(AssertUnwindSafe(|| call(cli, &matches)));
    holdfast_proto::stderr::flush();
    match ended {
        Ok(Ok(())) => Exit::Done.into(),
        Ok(Err(failure)) => {
            if !failure.message.is_empty() {
                output::eprint(format_args!("holdfast: {}", failure.message));
            }
            failure.exit.into()
        }
        Err(payload) => match payload.downcast::<StdoutClosed>() {
            Ok(closed) => closed.0.into(),
            Err(payload) => panic::resume_unwind(payload),
        },
    }
}

fn call(cli: Cli, matches: &ArgMatches) -> Result<(), Failure> {
    let flags = cli.flags;
    // Settings are loaded only by commands that use them, so that an invalid profile does not stop the others.
    let settings = || -> Result<Settings, Failure> {
        let settings = Settings::load(&flags, matches)?;
        time::set_format(settings.time.value);
        terminal::set_color(settings.color.value);
        Ok(settings)
    };
    let globals = || settings().map(Settings::globals);
    match cli.command {
        Command::Run(run) => block_on(run.call(&globals()?)),
        Command::Batch(batch) => block_on(batch.call(&globals()?)),
        Command::Step(step) => block_on(step.call(&globals()?)),
        Command::Wait(wait) => block_on(wait.call(&globals()?)),
        Command::DeadLetter(letter) => block_on(letter.call(&globals()?)),
        Command::Workflow(workflow) => block_on(workflow.call(&globals()?)),
        Command::Deploy(deploy) => block_on(deploy.call(&globals()?)),
        Command::Limit(limit) => block_on(limit.call(&globals()?)),
        Command::Schedule(schedule) => block_on(schedule.call(&globals()?)),
        Command::Worker(worker) => block_on(worker.call(&globals()?)),
        Command::Queue(queue) => block_on(queue.call(&globals()?)),
        Command::Cluster(cluster) => block_on(cluster.call(&globals()?)),
        Command::Key(key) => block_on(key.call(&globals()?)),
        Command::People(people) => block_on(people.call(&globals()?)),
        Command::Audit(audit) => block_on(audit.call(&globals()?)),
        #[cfg(feature = "server")]
        Command::Backup(backup) => block_on(backup.call(&globals()?)),
        #[cfg(feature = "server")]
        Command::Restore(restore) => block_on(restore.call(&globals()?)),
        #[cfg(feature = "server")]
        Command::Serve(serve) => serve.call(),
        #[cfg(feature = "server")]
        Command::ServeFolder(serve) => serve.call(),
        #[cfg(feature = "server")]
        Command::Dev(dev) => dev.call(),
        #[cfg(feature = "server")]
        Command::Demo(demo) => demo.call(globals),
        #[cfg(feature = "server")]
        Command::Recover(recover) => {
            let format = globals()?.output;
            block_on(recover.call(format))
        }
        #[cfg(feature = "server")]
        Command::Bench(bench) => bench.call(&globals()?),
        Command::Replay(replay) => {
            let format = globals()?.output;
            block_on(replay.call(format))
        }
        #[cfg(feature = "server")]
        Command::Conformance(conformance) => {
            let format = globals()?.output;
            block_on(conformance.call(format))
        }
        Command::Config(config) => config.call(&flags, settings),
        Command::Debug(debug) => block_on(debug.call(&globals()?)),
        Command::Doctor(doctor) => block_on(doctor.call(&globals()?)),
        Command::Completions { shell } => commands::completions::print_script(shell),
        Command::Cert(cert) => cert.call(),
        Command::New(new) => new.call(),
        Command::Man(man) => man.call(),
        Command::Help(help) => help.call(),
    }
}

fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = new_runtime()?;
    signals::end_first_process(&runtime)?;
    let outcome = runtime.block_on(work);
    runtime.shutdown_timeout(THREADS_END_MAX);
    outcome
}

/// Like [`block_on`], for work that handles signals itself.
#[cfg(feature = "server")]
fn block_on_until_stopped<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    new_runtime()?.block_on(work)
}

fn new_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
}
