//! Prints data to stdout and messages to stderr, and maps errors to exit codes.

use std::{
    fmt::Display,
    io::{self, Write},
    panic::{self, AssertUnwindSafe},
    process::ExitCode,
};

use console::{Alignment, pad_str};
use holdfast::{ClientError, RunError, Status};
use holdfast_proto::codes;
use serde::Serialize;

use crate::{json, terminal};

pub use holdfast_proto::shell::{operand as shell_operand, word as shell_word};

// The help texts of these values are part of the released interface, as is the heading that they stand under in
// docs/reference/cli.md.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// For people.
    Table,
    /// One JSON value, with the fields of the HTTP API.
    Json,
    /// One JSON value per line.
    Jsonl,
    /// Only ids, one per line.
    Id,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    Done = 0,
    Error = 1,
    Usage = 2,
    NotFound = 3,
    RunFailed = 4,
    RunCancelled = 5,
    /// The result may still come.
    GaveUp = 6,
    /// The request may or may not have been processed.
    NoCluster = 7,
    /// Repeating the same request does not help.
    Conflict = 8,
    NotAllowed = 9,
}

/// All exit codes with their descriptions, in order.
pub const EXIT_CODES: [(Exit, &str); 10] = [
    (Exit::Done, "success"),
    (Exit::Error, "any other error"),
    (Exit::Usage, "invalid usage"),
    (Exit::NotFound, "not found"),
    (Exit::RunFailed, "the run failed, or refused the request"),
    (
        Exit::RunCancelled,
        "the run was cancelled, was terminated, timed out, or left the request unanswered",
    ),
    (Exit::GaveUp, "gave up waiting"),
    (
        Exit::NoCluster,
        "the cluster is unreachable or has no leader",
    ),
    (
        Exit::Conflict,
        "a conflict, or the run is in the wrong state: nothing was changed",
    ),
    (Exit::NotAllowed, "not allowed"),
];

impl Exit {
    /// The exit code for an `HF` error code.
    pub fn from_error_code(code: &str) -> Self {
        let number = codes::by_id(code).map(|code| code.exit);
        let mut exits = EXIT_CODES.into_iter().map(|(exit, _)| exit);
        let found = exits.find(|exit| number == Some(*exit as u8));
        found.unwrap_or(Self::Error)
    }

    /// The exit code for a run that has ended with this status.
    pub fn from_status(status: Status) -> Self {
        match status {
            Status::Completed => Self::Done,
            Status::Failed => Self::RunFailed,
            _ => Self::RunCancelled,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

#[derive(Debug)]
pub struct Failure {
    pub exit: Exit,
    /// What happened and what to do. Nothing is printed if it is empty.
    pub message: String,
}

impl Failure {
    pub fn new(exit: Exit, message: impl Display) -> Self {
        Self {
            exit,
            message: message.to_string(),
        }
    }

    pub fn error(message: impl Display) -> Self {
        Self::new(Exit::Error, message)
    }

    pub fn usage(message: impl Display) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// If it is unknown whether the command took effect, says with which option it can be repeated without a second effect.
    #[must_use]
    pub fn with_repeat_option(self, second_effect: &str, option: impl Display) -> Self {
        if !matches!(self.exit, Exit::NoCluster | Exit::GaveUp) {
            return self;
        }
        let message = self.message;
        Self::new(
            self.exit,
            format!("{message}; to retry without {second_effect}, add {option}"),
        )
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let exit = match &error {
            ClientError::NotFound(_) | ClientError::PositionGone(_) => Exit::NotFound,
            ClientError::IdConflict { .. } => Exit::Conflict,
            ClientError::NotAllowed(_) => Exit::NotAllowed,
            ClientError::Unavailable(_) => Exit::NoCluster,
            ClientError::TimedOut => Exit::GaveUp,
            ClientError::Refused { code, .. } => Exit::from_error_code(code),
            _ => Exit::Error,
        };
        Self::new(exit, one_line(error))
    }
}

impl From<RunError> for Failure {
    fn from(error: RunError) -> Self {
        match error {
            RunError::Client(error) => error.into(),
            RunError::Failed(_) | RunError::BadOutput(_) => {
                Self::new(Exit::RunFailed, one_line(error))
            }
            // The run is paused or quarantined, and may still end.
            RunError::Held { .. } => Self::new(Exit::GaveUp, one_line(error)),
            other => Self::new(Exit::RunCancelled, one_line(other)),
        }
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::error(format!("{error:#}"))
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::error(error)
    }
}

/// Prints a line to stdout. If that is closed, as behind `| head`, the program unwinds with [`StdoutClosed`], so that
/// processes which it started are stopped.
pub fn print(text: impl Display) {
    end_unless_written(try_print(text));
}

/// Prints a part of a line at once, and otherwise works like [`print`].
pub fn print_part(text: &str) {
    let mut stdout = io::stdout().lock();
    end_unless_written(
        stdout
            .write_all(text.as_bytes())
            .and_then(|()| stdout.flush()),
    );
}

fn end_unless_written(written: io::Result<()>) {
    let Err(cause) = written else {
        return;
    };
    let exit = if cause.kind() == io::ErrorKind::BrokenPipe {
        Exit::Done
    } else {
        eprint(format_args!("holdfast: cannot write the output: {cause}"));
        Exit::Error
    };
    panic::resume_unwind(Box::new(StdoutClosed(exit)));
}

/// Prints a line to stdout, for commands that continue if that is closed.
pub fn try_print(text: impl Display) -> io::Result<()> {
    writeln!(io::stdout().lock(), "{text}")
}

/// Prints until stdout is closed, as behind `| head`. The command then continues, because it may still have to make a change,
/// or to exit with an error.
pub fn until_closed(print: impl FnOnce()) {
    let Err(payload) = panic::catch_unwind(AssertUnwindSafe(print)) else {
        return;
    };
    let closed = payload.downcast_ref::<StdoutClosed>();
    if closed.is_none_or(|closed| closed.0 != Exit::Done) {
        panic::resume_unwind(payload);
    }
}

/// The panic payload of [`print`], with the exit code of the program.
pub struct StdoutClosed(pub Exit);

/// Prints a line to stderr.
pub fn eprint(text: impl Display) {
    // Stderr may be closed, as behind `2>&1 | head`.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Prints a question to stderr. The answer is typed on the same line.
pub fn prompt(question: impl Display) {
    let _ = write!(io::stderr().lock(), "{question}");
}

/// Escapes control characters in a text from a program or a node, so that it cannot break a line or control the terminal.
/// The details of a failure are left out.
pub fn escaped(text: &str) -> String {
    let text = holdfast_proto::details::for_people(text);
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() || is_line_or_direction_mark(c) {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Like [`escaped`], for a text of several lines. Line ends and tabs stay.
pub fn escaped_lines(text: &str) -> String {
    let parts = text.split_inclusive(['\n', '\t']).map(|part| {
        let (inner, end) = part.split_at(part.trim_end_matches(['\n', '\t']).len());
        let inner = inner
            .strip_suffix('\r')
            .filter(|_| end == "\n")
            .unwrap_or(inner);
        escaped(inner) + end
    });
    parts.collect()
}

fn is_line_or_direction_mark(c: char) -> bool {
    matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A sentence or an error as one line, without a colon that nothing follows.
pub fn one_line(text: impl Display) -> String {
    let line = escaped(text.to_string().trim_end()).replace(": ;", ";");
    line.trim_end_matches([':', ' ']).to_owned()
}

/// Prints a list in the given format. `Format::Id` prints the first cell of each row.
pub fn print_rows<T: Serialize>(
    format: Format,
    header: &[&str],
    items: &[T],
    cells: impl Fn(&T) -> Vec<String>,
) {
    print_list(format, header, items, items, cells);
}

/// Prints messages like [`print_rows`], and as resources of the HTTP API in JSON.
pub fn print_resources<R: From<M> + Serialize, M: Clone>(
    format: Format,
    header: &[&str],
    messages: &[M],
    cells: impl Fn(&M) -> Vec<String>,
) {
    print_rows_as(format, header, messages, json::resource::<R, M>, cells);
}

/// Prints like [`print_rows`], but takes items that `to_json` converts to JSON.
pub fn print_rows_as<T, J: Serialize>(
    format: Format,
    header: &[&str],
    items: &[T],
    to_json: impl Fn(&T) -> J,
    cells: impl Fn(&T) -> Vec<String>,
) {
    let values: Vec<J> = items.iter().map(to_json).collect();
    print_list(format, header, items, &values, cells);
}

fn print_list<T, J: Serialize>(
    format: Format,
    header: &[&str],
    items: &[T],
    values: &[J],
    cells: impl Fn(&T) -> Vec<String>,
) {
    until_closed(|| match format {
        Format::Json => print_json(&values),
        Format::Jsonl => values.iter().for_each(|value| print(compact_json(value))),
        Format::Id => items
            .iter()
            .for_each(|item| print(cells(item).first().cloned().unwrap_or_default())),
        Format::Table => table(header, items, cells).iter().for_each(print),
    });
}

/// The lines of a table with a header.
pub fn table<T>(header: &[&str], items: &[T], cells: impl Fn(&T) -> Vec<String>) -> Vec<String> {
    let mut table = vec![header.iter().map(ToString::to_string).collect::<Vec<_>>()];
    let rows = items.iter().map(cells);
    table.extend(rows.map(|row| row.iter().map(|text| cell(text)).collect()));
    aligned(&table)
}

/// Escapes a cell, but keeps the colours of a status mark at its beginning.
fn cell(text: &str) -> String {
    let (mark, rest) = terminal::split_mark(text);
    format!("{mark}{}", escaped(rest))
}

fn aligned(table: &[Vec<String>]) -> Vec<String> {
    let columns = table.iter().map(Vec::len).max().unwrap_or_default();
    let width = |column: usize| {
        let cells = table.iter().filter_map(|row| row.get(column));
        let widths = cells.map(|cell| console::measure_text_width(cell));
        widths.max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths);
        let cells = cells.map(|(cell, width)| pad_str(cell, *width, Alignment::Left, None));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    table.iter().map(line).collect()
}

/// Prints a single item as JSON, or its id. Commands print the table format themselves.
pub fn print_item<T: Serialize>(format: Format, id: &str, item: &T) {
    until_closed(|| match format {
        Format::Id => print(id),
        Format::Jsonl => print(compact_json(item)),
        Format::Json | Format::Table => print_json(item),
    });
}

/// One line. Payloads may have the line breaks of the file from which they were sent.
pub fn compact_json<T: Serialize>(item: &T) -> String {
    match serde_json::to_string(item) {
        Ok(text) => json::without_white_space(&text),
        Err(cause) => format!("{{\"error\":\"{cause}\"}}"),
    }
}

/// Prints a value as indented JSON.
fn print_json<T: Serialize>(item: &T) {
    print(serde_json::to_string_pretty(item).unwrap_or_else(|cause| cause.to_string()));
}

#[cfg(test)]
mod tests {
    use holdfast_proto::resources::payload::Payload;

    use super::*;

    #[test]
    fn each_error_has_its_exit_code() {
        let refused = |code: &str| ClientError::Refused {
            code: code.into(),
            message: String::new(),
        };
        let exit = |error: ClientError| Failure::from(error).exit;
        assert_eq!(exit(ClientError::NotFound("x".into())), Exit::NotFound);
        assert_eq!(
            exit(ClientError::IdConflict { run: "x".into() }),
            Exit::Conflict
        );
        assert_eq!(exit(ClientError::Unavailable("x".into())), Exit::NoCluster);
        assert_eq!(exit(refused("HF3001")), Exit::Usage);
        assert_eq!(exit(refused("HF2002")), Exit::Conflict);
        assert_eq!(Failure::from(RunError::Cancelled).exit, Exit::RunCancelled);
        let ended = [Status::Completed, Status::Failed, Status::TimedOut];
        let exits = [Exit::Done, Exit::RunFailed, Exit::RunCancelled];
        assert_eq!(ended.map(Exit::from_status), exits);
    }

    #[test]
    fn a_command_whose_answer_was_lost_can_be_repeated_without_a_second_effect() {
        let message = |exit| {
            let failure = Failure::new(exit, "no answer");
            let failure = failure.with_repeat_option("sending the signal twice", "--signal-id s1");
            failure.message
        };
        let advice = "no answer; to retry without sending the signal twice, add --signal-id s1";
        assert_eq!(message(Exit::NoCluster), advice);
        assert_eq!(message(Exit::NotFound), "no answer");
    }

    #[test]
    fn control_characters_in_a_cell_are_escaped() {
        let error = "503\r\n<html>\t\u{1b}[31mred\u{1b}[0m \u{202e}x";
        let lines = table(&["ERROR"], &[error], |text| vec![(*text).to_owned()]);
        let escaped = "503\\r\\n<html>\\t\\u{1b}[31mred\\u{1b}[0m \\u{202e}x";
        assert_eq!(lines, ["ERROR", escaped]);
    }

    #[test]
    fn a_printed_command_names_the_same_run_after_it_is_copied_into_a_shell() {
        for (id, expected) in [
            ("order-17", "order-17"),
            ("signup/ada+shop@example.com", "signup/ada+shop@example.com"),
            ("order-1&7", "'order-1&7'"),
            ("order 17", "'order 17'"),
            ("customer=ada", "customer=ada"),
            ("=ls", "'=ls'"),
            ("$HOME", "'$HOME'"),
            ("it's", r"'it'\''s'"),
            ("-7", "-- -7"),
            ("", "''"),
        ] {
            assert_eq!(shell_operand(id), expected);
        }
        assert_eq!(shell_word("-7"), "-7");
    }

    #[test]
    fn a_value_has_one_line_in_jsonl_even_if_its_payload_came_from_a_file() {
        let payload = Payload::from_stored(b"[\r\n  \"a b\"\n]");
        assert_eq!(compact_json(&payload), r#"["a b"]"#);
    }

    #[test]
    fn a_colon_that_nothing_follows_is_removed() {
        assert_eq!(one_line("paused by a person: "), "paused by a person");
        assert_eq!(
            one_line("attempt 1 failed: ; next in 3 s"),
            "attempt 1 failed; next in 3 s"
        );
        assert_eq!(one_line("failed: a\nb\n"), "failed: a\\nb");
        let without_reason = RunError::Terminated(String::new());
        assert_eq!(Failure::from(without_reason).message, "terminated");
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let table = vec![
            vec!["id".to_owned(), "x".into()],
            vec!["order-1".into(), "y".into()],
        ];
        assert_eq!(aligned(&table), ["id       x", "order-1  y"]);
    }
}
