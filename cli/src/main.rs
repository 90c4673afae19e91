//! The command line `holdfast`: parses the arguments, calls the command, and returns its exit code.

mod commands;
#[cfg(all(feature = "server", target_os = "linux"))]
mod crc32c;
#[cfg(feature = "server")]
mod demo;
#[cfg(test)]
#[cfg(feature = "server")]
mod snippets;
#[cfg(test)]
#[cfg(feature = "server")]
mod surface;

use std::{
    ffi::OsStr,
    panic::{self, AssertUnwindSafe},
    process::ExitCode,
};

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
#[cfg(feature = "server")]
use holdfast_cli_lib::commands::{bench::Bench, conformance::Conformance};
use holdfast_cli_lib::{
    ClientCommand,
    commands::{cert::Cert, config::Config, new::New},
    output::{self, Exit, Failure, StdoutClosed},
    parse,
    runtime::block_on,
    settings::{Flags, Settings},
    terminal, time,
};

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
    #[command(flatten)]
    Client(ClientCommand),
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
    Cert(Cert),
    /// Create a project with a workflow, a step and a worker
    New(New),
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
    Bench(Bench),
    /// Check whether a worker in another language follows the rules for steps
    #[cfg(feature = "server")]
    Conformance(Conformance),
    /// Show settings and manage profiles
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast config explain\n  holdfast config use production"
    )]
    Config(Config),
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

/// The definition of the command line, without the variables whose values are ignored.
fn command_line(is_ignored: fn(&OsStr) -> bool) -> clap::Command {
    parse::without_variables(parse::with_paths(Cli::command()), is_ignored)
}

/// The error to print for wrong arguments. clap treats variables like typed options: it adds them to the usage, and does not
/// show the help of a command that lacks its subcommand. So the error is that of the typed arguments alone, if they have one.
fn usage_error(error: clap::Error) -> clap::Error {
    if !error.use_stderr() {
        return error; // It is a help text or the version.
    }
    match command_line(|_| true).try_get_matches() {
        Err(error) => commands::help::with_tip(error),
        Ok(_) => commands::help::with_variable(error),
    }
}

fn main() -> ExitCode {
    holdfast_proto::name_lookup::restrict_if_static();
    commands::completions::answer_shell();
    // A variable that is empty counts as not set, because container files and scripts often leave one so.
    let matches = command_line(OsStr::is_empty).try_get_matches();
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
        Command::Client(command) => command.call(&globals()?),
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
        Command::Bench(bench) => bench.call(&globals()?, commands::bench::STORAGE),
        #[cfg(feature = "server")]
        Command::Conformance(conformance) => conformance.call(globals()?.output),
        Command::Config(config) => config.call(&flags, settings),
        Command::Doctor(doctor) => block_on(doctor.call(&globals()?)),
        Command::Completions { shell } => commands::completions::print_script(shell),
        Command::Cert(cert) => cert.call(),
        Command::New(new) => new.call(),
        Command::Man(man) => man.call(),
        Command::Help(help) => help.call(),
    }
}
