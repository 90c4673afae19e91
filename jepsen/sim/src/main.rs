//! The binary `jepsen-sim`, which simulates whole clusters or the core alone.
//!
//! `jepsen sim` builds it and runs its command `core`. Clusters need the build of `make sim`.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use holdfast_sim::{cluster_simulation, core_simulation};

/// Simulate whole clusters: production code on simulated disks, networks and clocks
#[derive(Parser)]
#[command(
    name = "jepsen-sim",
    version,
    about,
    max_term_width = 120,
    args_conflicts_with_subcommands = true
)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    clusters: cluster_simulation::command::Args,
}

#[derive(Subcommand)]
enum Command {
    /// Simulate random histories from seeds, and check the core after each log entry
    Core(core_simulation::command::Args),
}

/// Exit codes: 0 valid, 1 violated, 2 a state was never reached (only `core`), 254 invalid
/// arguments or not built for this, 255 the simulation itself failed.
fn main() -> ExitCode {
    match Cli::try_parse() {
        Ok(Cli {
            command: Some(Command::Core(args)),
            ..
        }) => core_simulation::command::run(&args),
        Ok(cli) => cluster_simulation::command::run(&cli.clusters),
        Err(error) => {
            let code = if error.use_stderr() { 254 } else { 0 };
            drop(error.print()); // there is no other place to report an error
            ExitCode::from(code)
        }
    }
}
