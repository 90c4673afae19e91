//! `holdfast help`: help for a command, or for the options that all commands share.

use std::{error::Error, num::ParseIntError};

use clap::{
    Args, Command, CommandFactory,
    error::{ContextKind, ContextValue, ErrorKind},
};
use holdfast_cli_lib::{
    output::{self, EXIT_CODES, Failure},
    overview::overview_of,
    settings::Flags,
};
use holdfast_proto::forms;

use crate::Cli;

#[derive(clap::Args)]
#[command(after_help = "Examples:\n  holdfast help globals\n  holdfast help run start")]
pub struct Help {
    /// A command, or `globals` for common options and exit codes
    command: Vec<String>,
}

impl Help {
    pub fn call(self) -> Result<(), Failure> {
        if self.command == ["globals"] {
            output::print(globals());
            return Ok(());
        }
        let mut command = Cli::command();
        command.build();
        for name in &self.command {
            let unknown =
                || Failure::usage(format!("unknown command {name:?}; see: holdfast help"));
            command = command.find_subcommand(name).ok_or_else(unknown)?.clone();
        }
        output::print(command.render_long_help().to_string().trim_end());
        Ok(())
    }
}

/// How many commands a tip names.
const COMMANDS_IN_TIP_MAX: usize = 3;

/// Adds a tip for mistakes that clap does not recognize, such as `--json`, a subcommand without its command, or the input of a
/// run behind `--wait`.
pub fn with_tip(mut error: clap::Error) -> clap::Error {
    if is_change_of_schedule(&error) {
        // The letters of some of these words are close to those of other commands.
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = "to change a schedule, use 'holdfast schedule update'";
        return with_suggestion(error, tip.to_owned());
    }
    let typed = |kind| match error.get(kind) {
        Some(ContextValue::String(typed)) => typed.clone(),
        _ => String::new(),
    };
    let tip = match error.kind() {
        ErrorKind::UnknownArgument if typed(ContextKind::InvalidArg) == "--json" => {
            "for JSON, use '-o json'".to_owned()
        }
        ErrorKind::UnknownArgument if is_negative(&typed(ContextKind::InvalidArg)) => {
            tip_for_negative(&typed(ContextKind::InvalidArg))
        }
        ErrorKind::UnknownArgument if is_separate_value(&error) => {
            "type KEY=VALUE without spaces".to_owned()
        }
        ErrorKind::UnknownArgument => match dashed_value(&typed(ContextKind::InvalidArg)) {
            Some(value) if error.get(ContextKind::Suggested).is_some() => format!(
                "to pass '{value}' as a value, use '-- {value}', or '--OPTION={value}' for an option"
            ),
            _ => return error,
        },
        ErrorKind::InvalidSubcommand => {
            let commands = commands_with(&typed(ContextKind::InvalidSubcommand));
            if commands.is_empty() {
                return error;
            }
            format!("did you mean {}?", commands.join(", "))
        }
        ErrorKind::ValueValidation if typed(ContextKind::InvalidArg).starts_with("--wait ") => {
            "type the input of the run before --wait, and a time as in --wait=30s".to_owned()
        }
        ErrorKind::ValueValidation
            if error.source().is_some_and(<dyn Error>::is::<ParseIntError>) =>
        {
            "type a whole number, e.g. 3".to_owned()
        }
        _ => return error,
    };
    with_suggestion(error, tip)
}

/// Whether the command is meant to change a schedule.
fn is_change_of_schedule(error: &clap::Error) -> bool {
    let typed = context(error, ContextKind::InvalidSubcommand);
    ["edit", "change", "modify", "set"].contains(&typed.as_str())
        && context(error, ContextKind::Usage).contains("holdfast schedule ")
}

/// Whether the value of a cluster setting is a word of its own, as in `cluster set retention.completed 3d`.
fn is_separate_value(error: &clap::Error) -> bool {
    !context(error, ContextKind::InvalidArg).starts_with('-')
        && context(error, ContextKind::Usage).contains("holdfast cluster set ")
}

fn context(error: &clap::Error, kind: ContextKind) -> String {
    let value = error.get(kind).map(ToString::to_string);
    value.unwrap_or_default()
}

fn is_negative(argument: &str) -> bool {
    let number = argument.strip_prefix('-');
    number.is_some_and(|number| number.starts_with(|c: char| c.is_ascii_digit()))
}

/// No argument is a negative duration, so `-2h` stands for a time in the past.
fn tip_for_negative(option: &str) -> String {
    let value = dashed_value(option).unwrap_or_default();
    let age = value.trim_start_matches('-');
    if forms::duration(age).is_ok() && age.ends_with(char::is_alphabetic) {
        return format!("options need a positive value; for a time in the past, use \"{age} ago\"");
    }
    "options need a positive number; to pass a negative one as an argument, type '--' before it"
        .to_owned()
}

/// The typed argument of which clap has read only the first letter as an option, such as the id `-dash-7`.
fn dashed_value(option: &str) -> Option<String> {
    let typed = std::env::args_os().skip(1);
    let mut typed = typed.filter_map(|argument| argument.into_string().ok());
    typed.find(|argument| {
        let is_longer = argument.len() > option.len() && argument.starts_with(option);
        is_longer && !argument.starts_with("--")
    })
}

/// Names the variable with the wrong value, because its option was not typed.
pub fn with_variable(error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(option)) = error.get(ContextKind::InvalidArg) else {
        return error;
    };
    // `--key-file <FILE>` is HOLDFAST_KEY_FILE.
    let name = option.split(' ').next().unwrap_or_default();
    let name = name.trim_start_matches('-').replace('-', "_");
    let tip = format!("this is the variable HOLDFAST_{}", name.to_uppercase());
    with_suggestion(error, tip)
}

fn with_suggestion(mut error: clap::Error, tip: String) -> clap::Error {
    let tips = ContextValue::StyledStrs(vec![tip.into()]);
    error.insert(ContextKind::Suggested, tips);
    error
}

/// The first commands that have this subcommand.
fn commands_with(subcommand: &str) -> Vec<String> {
    let program = Cli::command();
    let commands = program.get_subcommands();
    let commands = commands.filter(|command| command.find_subcommand(subcommand).is_some());
    let names = commands.map(|command| format!("'holdfast {} {subcommand}'", command.get_name()));
    names.take(COMMANDS_IN_TIP_MAX).collect()
}

/// Commands that are rarely needed. The overview only names them, so that it fits on a screen.
const RARE: [&str; 13] = [
    "workflow",
    "replay",
    "conformance",
    "restore",
    "recover",
    "cert",
    "key",
    "people",
    "audit",
    "bench",
    "config",
    "debug",
    "completions",
];

/// The template for the help text of the program, with a list of its commands.
pub fn overview() -> String {
    overview_of::<crate::Command>(&RARE)
}

/// Options of every command, and exit codes.
pub fn globals() -> String {
    let command = Command::new("holdfast")
        .disable_help_flag(true)
        .term_width(100);
    let mut command = Flags::augment_args(command).help_template("{options}");
    let options = command.render_long_help().to_string();
    let exit_codes = EXIT_CODES.map(|(exit, meaning)| format!("  {}  {meaning}", exit as u8));
    format!(
        "Options of every command:\n{}\n\n\
         Precedence of settings: flag, HOLDFAST_* variable, profile, default. `holdfast config explain` shows where each value comes from.\n\
         On a terminal, commands that only read accept a unique prefix of a run id. Commands that change a run need the full id.\n\n\
         Exit codes:\n{}",
        options.trim_end(),
        exit_codes.join("\n")
    )
}
