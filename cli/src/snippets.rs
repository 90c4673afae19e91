//! Tests that this binary accepts every `holdfast …` command line in README.md and docs/.
//!
//! Command lines in blocks have to be complete. In running text arguments may be missing or be placeholders (`ID`), but
//! the names of commands and flags have to exist.

use std::path::{Path, PathBuf};

use clap::{Parser, error::ErrorKind};

use crate::Cli;

fn collect_pages(folder: &Path, pages: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_pages(&path, pages);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            pages.push(path);
        }
    }
}

/// Splits a line without variables as a shell does. A comment, `&`, `>` or `2>file` ends the command.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    for c in line.chars() {
        match (c, quote) {
            (c, Some(q)) if c == q => quote = None,
            ('\'' | '"', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            ('#' | '&' | '>', None) if word.is_none() => break,
            ('>', None) if word.as_deref() == Some("2") => return words,
            (c, None) if c.is_whitespace() => words.extend(word.take()),
            (c, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// Whether a line is output or a manifest: `holdfast demo: 3 nodes`, `holdfast = { path … }`.
fn is_not_a_command(line: &str) -> bool {
    let second_word = line.split(' ').nth(1).unwrap_or_default();
    second_word == "=" || second_word.ends_with(':')
}

struct Snippet {
    line: usize,
    command: String,
    is_in_block: bool,
}

fn snippets(text: &str) -> Vec<Snippet> {
    let mut found = Vec::new();
    let mut is_in_block = false;
    for (line, text) in (1..).zip(text.lines()) {
        let snippet = |command: &str| Snippet {
            line,
            command: command.to_owned(),
            is_in_block,
        };
        if text.trim_start().starts_with("```") {
            is_in_block = !is_in_block;
        } else if is_in_block {
            let command = text.trim().trim_start_matches("$ ");
            if command.starts_with("holdfast ") && !is_not_a_command(command) {
                found.push(snippet(command));
            }
        } else {
            let code = text.split('`').skip(1).step_by(2);
            let commands = code.filter(|code| code.starts_with("holdfast "));
            found.extend(commands.map(snippet));
        }
    }
    found
}

/// Whether an error only says that arguments are missing or are placeholders.
fn is_about_arguments(kind: ErrorKind) -> bool {
    use ErrorKind::{
        DisplayHelp, DisplayHelpOnMissingArgumentOrSubcommand, InvalidValue,
        MissingRequiredArgument, MissingSubcommand, ValueValidation,
    };
    matches!(
        kind,
        DisplayHelp
            | DisplayHelpOnMissingArgumentOrSubcommand
            | InvalidValue
            | MissingRequiredArgument
            | MissingSubcommand
            | ValueValidation
    )
}

#[test]
fn every_command_line_in_the_docs_is_valid() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut pages = vec![root.join("README.md")];
    collect_pages(&root.join("docs"), &mut pages);
    let (mut in_blocks, mut in_text) = (0, 0);
    for page in pages {
        for snippet in snippets(&std::fs::read_to_string(&page).unwrap()) {
            let Snippet {
                line,
                command,
                is_in_block,
            } = snippet;
            in_blocks += usize::from(is_in_block);
            in_text += usize::from(!is_in_block);
            if let Err(error) = Cli::try_parse_from(words(&command.replace('…', ""))) {
                let is_allowed = error.kind() == ErrorKind::DisplayVersion
                    || (!is_in_block && is_about_arguments(error.kind()));
                assert!(is_allowed, "{}:{line}: {command}\n{error}", page.display());
            }
        }
    }
    assert!(in_blocks > 0 && in_text > 3, "{in_blocks}, {in_text}");
}

#[test]
fn a_command_line_with_an_unknown_command_or_flag_is_found() {
    assert!(Cli::try_parse_from(words("holdfast run signl order-1 go")).is_err());
    let unknown = Cli::try_parse_from(words("holdfast run explain ID --lound")).err();
    assert!(!is_about_arguments(unknown.unwrap().kind()));
    let quoted = words("holdfast run signal order-17 approval '{\"by\":\"you\"}' # comment");
    assert_eq!(quoted[5..], [r#"{"by":"you"}"#]);
    assert!(Cli::try_parse_from(quoted).is_ok());
    assert_eq!(words("holdfast dev 2>dev.log &"), ["holdfast", "dev"]);
    assert_eq!(words("holdfast dev > dev.log"), ["holdfast", "dev"]);
}
