//! `holdfast completions`: prints a script with which the shell asks this program for completions.

use clap::CommandFactory;
use clap_complete::{CompleteEnv, Shell, env::Shells};
use holdfast_cli_lib::output::{self, Failure};

use crate::Cli;

/// A shell sets this variable to ask for completions.
const VARIABLE: &str = "HOLDFAST_COMPLETE";

/// Answers a shell that asks for completions, and exits. Does nothing otherwise.
pub fn answer_shell() {
    CompleteEnv::with_factory(Cli::command)
        .var(VARIABLE)
        .complete();
}

/// Prints the script that the shell has to source.
pub fn print_script(shell: Shell) -> Result<(), Failure> {
    let name = shell.to_string();
    let shells = Shells::builtins();
    let unsupported = || Failure::usage(format!("completions for {name} are not supported"));
    let completer = shells.completer(&name).ok_or_else(unsupported)?;
    let mut script = Vec::new();
    completer.write_registration(VARIABLE, "holdfast", "holdfast", "holdfast", &mut script)?;
    output::print(String::from_utf8_lossy(&script).trim_end());
    Ok(())
}
