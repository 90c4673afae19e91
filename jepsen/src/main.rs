//! The `jepsen` binary: parses the command line, runs one command and returns its exit code.

mod cli;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Tests Holdfast: real processes under faults, simulations and checkers
#[derive(Parser)]
#[command(name = "jepsen", version, about, max_term_width = 120)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Run(Box<cli::Run>),
    Prove(Box<cli::Prove>),
    Bank(Box<cli::Bank>),
    #[command(hide = true)]
    BankWorker(cli::BankWorker),
    List(cli::List),
    Doctor(cli::Doctor),
    #[command(hide = true)]
    Part(cli::PartArgs),
    Sink(cli::SinkArgs),
    /// Run the checkers again on a stored test run
    Check(cli::check::CheckArgs),
    /// Run the checkers again on a stored test run, and write its report
    Report(cli::check::CheckArgs),
    Fuzz(cli::fuzz::Fuzz),
    Images(cli::images::Images),
    Sim(cli::Sim),
    Selftest(cli::selftest::Selftest),
}

/// Exit codes: 0 valid, 1 violated, 2 unknown, 254 invalid arguments, 255 the harness itself failed.
fn main() -> ExitCode {
    let command = match Cli::try_parse() {
        Ok(cli) => cli.command,
        Err(error) => {
            let code = if error.use_stderr() { 254 } else { 0 };
            drop(error.print()); // there is no other place to report an error
            return ExitCode::from(code);
        }
    };
    // A network namespace can only be entered while the program has a single thread.
    let entered = if let Command::Run(run) = &command {
        run.enter_network()
    } else if let Command::Bank(bank) = &command {
        bank.enter_network()
    } else {
        Ok(())
    };
    if let Err(code) = entered {
        return ExitCode::from(code);
    }
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(cause) => {
            cli::print_error(&format!("cannot start the async runtime: {cause}"));
            return ExitCode::from(cli::HARNESS_FAILED);
        }
    };
    let code = match command {
        Command::Check(args) => return cli::check::check(&args),
        Command::Report(args) => return cli::check::report(&args),
        Command::Fuzz(fuzz) => return fuzz.run(),
        Command::Images(images) => return images.run(),
        Command::Sim(sim) => sim.run(),
        Command::Selftest(args) => return cli::selftest::run(&args, &runtime),
        Command::Run(run) => runtime.block_on(run.run()),
        Command::Prove(prove) => runtime.block_on(prove.run()),
        Command::Bank(bank) => runtime.block_on(bank.run()),
        Command::BankWorker(worker) => runtime.block_on(worker.run()),
        Command::List(list) => list.run(),
        Command::Doctor(doctor) => doctor.run(),
        Command::Part(part) => runtime.block_on(part.run()),
        Command::Sink(sink) => runtime.block_on(sink.run()),
    };
    ExitCode::from(code)
}
