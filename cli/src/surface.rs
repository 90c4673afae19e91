//! Tests of the definition of the command line, which keep every help text in `docs/reference/cli.md` for review.
//!
//! `UPDATE=1 cargo test -p holdfast-cli --bin holdfast surface` writes the page. Read every changed line before you commit it.

use std::{fmt::Write, path::Path};

use clap::{Arg, Command, CommandFactory, Parser};
use holdfast_cli_lib::output::EXIT_CODES;

use crate::{Cli, commands::help};

/// Commands whose subcommands need no examples.
const WITHOUT_EXAMPLES: [&str; 2] = ["holdfast demo", "holdfast bench"];

/// All visible commands, with what has to be typed to call them.
fn commands() -> Vec<(String, Command)> {
    fn collect(command: &Command, path: &str, commands: &mut Vec<(String, Command)>) {
        commands.push((path.to_owned(), command.clone().term_width(100)));
        for subcommand in command.get_subcommands() {
            if !subcommand.is_hide_set() {
                let path = format!("{path} {}", subcommand.get_name());
                collect(subcommand, &path, commands);
            }
        }
    }
    let mut root = Cli::command();
    root.build();
    let mut commands = Vec::new();
    collect(&root, "holdfast", &mut commands);
    commands
}

/// Compares the reference with what the code generates, or writes it.
fn check_reference(generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/cli.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, generated).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    let mut lines = committed.lines().zip(generated.lines());
    let difference = lines.position(|(committed, generated)| committed != generated);
    assert!(
        committed == generated,
        "{}:{} differs from the code. To write it: UPDATE=1 cargo test -p holdfast-cli --bin holdfast surface",
        path.display(),
        difference.unwrap_or_default() + 1,
    );
}

#[test]
fn every_help_text_fits_on_a_screen_and_has_two_examples() {
    let commands = commands();
    assert!(commands.len() > 40);
    for (path, mut command) in commands {
        let help = command.render_help().to_string();
        let lines = help.lines().count();
        assert!(lines <= 25, "{path} -h has {lines} lines");
        if !WITHOUT_EXAMPLES
            .iter()
            .any(|prefix| path.starts_with(prefix))
        {
            let (_, examples) = help.split_once("Examples:").unwrap_or_default();
            let examples = examples.matches("holdfast ").count();
            assert!(examples >= 2, "{path} -h has {examples} examples");
        }
    }
}

#[test]
fn the_definition_of_the_command_line_is_valid() {
    Cli::command().debug_assert();
}

#[test]
fn choices_are_accepted_in_any_letter_case() {
    for (path, command) in commands() {
        for argument in command.get_arguments() {
            let has_choices = !argument.get_possible_values().is_empty();
            let is_accepted = !has_choices || argument.is_ignore_case_set();
            assert!(is_accepted, "{path}: {argument} has no ignore_case");
        }
    }
    for line in [
        "holdfast schedule create daily --workflow report --cron @daily --overlap Queue -o JSON",
        "holdfast run start order --if-ended Retry-Failed --time ISO --color Never",
        "holdfast run start order --if-ended new_generation",
    ] {
        if let Err(error) = Cli::try_parse_from(line.split(' ')) {
            panic!("{line}: {error}");
        }
    }
}

#[test]
fn exit_codes_are_listed_in_order() {
    let codes = EXIT_CODES.map(|(exit, _)| exit as u8);
    assert_eq!(codes, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    assert!(help::globals().contains("  3  not found"));
}

// ---- docs/reference/cli.md

#[test]
fn the_reference_matches_the_code() {
    // The heading of the first section is part of the released interface.
    let mut page = format!(
        "# The command line\n\n\
         Generated from the code by `UPDATE=1 cargo test -p holdfast-cli --bin holdfast surface`. `holdfast help COMMAND` shows the same, and \
         `holdfast man DIR` writes it as manual pages.\n\n\
         ## What holds for every command\n\n```text\n{}\n```\n",
        help::globals()
    );
    for (path, command) in commands().iter().skip(1) {
        page.push_str(&section(path, command));
    }
    check_reference(&page);
}

fn section(path: &str, command: &Command) -> String {
    let heading = "#".repeat(path.split(' ').count());
    let about = command.get_about().map(ToString::to_string);
    let about = about.unwrap_or_default();
    let mut text = format!("\n{heading} {path}\n\n{}.\n", about.trim_end_matches('.'));
    if !command.has_subcommands() {
        let arguments = command.get_arguments();
        let rows = arguments.filter(|argument| is_listed(argument)).map(row);
        let rows: String = rows.collect();
        if !rows.is_empty() {
            write!(text, "\n| Argument | Meaning |\n|---|---|\n{rows}").unwrap();
        }
    }
    let examples = command.get_after_help().map(ToString::to_string);
    let examples = examples.unwrap_or_default();
    let examples = examples.lines().filter(|line| line.starts_with("  "));
    let examples: Vec<&str> = examples.map(str::trim).collect();
    if !examples.is_empty() {
        write!(text, "\n```console\n{}\n```\n", examples.join("\n")).unwrap();
    }
    text
}

fn is_listed(argument: &Arg) -> bool {
    !argument.is_hide_set() && !argument.is_global_set() && argument.get_id() != "help"
}

fn row(argument: &Arg) -> String {
    let name = argument.to_string().replace('|', "\\|");
    let meaning = argument.get_help().map(ToString::to_string);
    let mut meaning = meaning.unwrap_or_default();
    if argument.get_action().takes_values() {
        let choices = argument.get_possible_values();
        let choices: Vec<&str> = choices
            .iter()
            .map(clap::builder::PossibleValue::get_name)
            .collect();
        if !choices.is_empty() {
            write!(meaning, ": {}", choices.join(", ")).unwrap();
        }
        let defaults = argument.get_default_values().iter();
        let defaults: Vec<_> = defaults.map(|value| value.to_string_lossy()).collect();
        if defaults.iter().any(|value| !value.is_empty()) {
            write!(meaning, " (default {})", defaults.join(",")).unwrap();
        }
    }
    format!("| `{name}` | {} |\n", meaning.replace('|', "\\|"))
}
