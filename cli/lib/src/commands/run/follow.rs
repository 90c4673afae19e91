//! `holdfast run follow`: prints the pieces of a stream as they are emitted, until the stream ends.

use std::{io::IsTerminal, time::Duration};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, Status, wire};
use holdfast_proto::resources::streams::Batch;
use serde_json::value::RawValue;

use super::{EXPLAIN_TIMEOUT, explanation};
use crate::{
    commands::run_id::{AnyRun, RunIdOrPrefix},
    json,
    output::{self, Exit, Failure, Format, shell_operand},
    terminal::Outage,
    words,
};

/// How long one call waits for the next batch.
const PAGE_WAIT: Duration = Duration::from_secs(20);
/// The time between two looks for the first stream of a run.
const LIST_EVERY: Duration = Duration::from_millis(100);

#[derive(clap::Args)]
pub struct Follow {
    #[command(flatten)]
    run: RunIdOrPrefix,
    /// Name of the stream; needed only if the run has several
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    stream: Option<String>,
    /// Begin after this position: that of a batch, or the stream_position of a request
    #[arg(long, value_name = "POSITION", value_parser = NonEmptyStringValueParser::new())]
    after: Option<String>,
    /// Print what the stream has now, and do not wait for more
    #[arg(long)]
    no_wait: bool,
}

impl Follow {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let run = self.run.find(client).await?;
        let name = match self.stream {
            Some(name) => name,
            None if self.no_wait => only_stream(&run, &names(&run).await?)?,
            None => only_stream(&run, &first_names(&run).await?)?,
        };
        let wait = if self.no_wait {
            Duration::ZERO
        } else {
            PAGE_WAIT
        };
        let mut printer = Printer::new(format);
        let after = self.after.unwrap_or_default();
        let printed = print_stream(&run, &name, &after, wait, &mut printer).await;
        printer.end_line_on_terminal();
        printed
    }
}

async fn names(run: &AnyRun) -> Result<Vec<String>, Failure> {
    let streams = run.streams().await?;
    Ok(streams.into_iter().map(|stream| stream.name).collect())
}

/// Waits until a run has emitted something, or has ended.
async fn first_names(run: &AnyRun) -> Result<Vec<String>, Failure> {
    loop {
        // The status is read first, so that a run cannot emit and end unnoticed between the two calls.
        let has_ended = run.status().await?.is_final();
        let names = names(run).await?;
        if has_ended || !names.is_empty() {
            return Ok(names);
        }
        tokio::time::sleep(LIST_EVERY).await;
    }
}

fn only_stream(run: &AnyRun, names: &[String]) -> Result<String, Failure> {
    let id = run.id();
    match names {
        [] => Err(Failure::new(
            Exit::NotFound,
            format!("run {id} has not emitted to any stream"),
        )),
        [only] => Ok(only.clone()),
        [first, ..] => Err(Failure::usage(format!(
            "run {id} has several streams: {}; name one, as in: holdfast run follow {} {}",
            names.join(", "),
            shell_operand(id),
            output::shell_word(first),
        ))),
    }
}

/// Once a node has answered, this waits while the cluster does not answer. Without a `wait`, it ends with the newest batch.
async fn print_stream(
    run: &AnyRun,
    name: &str,
    after: &str,
    wait: Duration,
    printer: &mut Printer,
) -> Result<(), Failure> {
    let mut reader = run.read_text(name).after(after);
    let mut page = reader.raw_page(Duration::ZERO).await?;
    if page.truncated {
        printer.notice(&format!(
            "The beginning of stream {name} is deleted, because a run keeps only its newest batches"
        ));
    }
    if page.batches.is_empty() {
        verify_name(run, name, page.ended || wait.is_zero()).await?;
    }
    loop {
        page.batches
            .into_iter()
            .try_for_each(|batch| printer.print(batch))?;
        if page.ended {
            return verify_completed(run).await;
        }
        if page.up_to_date && wait.is_zero() {
            return Ok(());
        }
        let mut outage = Outage::default();
        page = loop {
            match reader.raw_page(wait).await {
                Ok(page) => break page,
                Err(error) if wait.is_zero() => return Err(error.into()),
                Err(error) => {
                    outage
                        .wait(error.into(), |text| printer.notice(text))
                        .await?;
                }
            }
        };
    }
}

/// A misspelt name is an empty stream, so this names those that the run has. That is an error if nothing more is read.
async fn verify_name(run: &AnyRun, name: &str, is_last_read: bool) -> Result<(), Failure> {
    let names = names(run).await?;
    let normal = holdfast_proto::names::normalize(name);
    if names.is_empty() || names.iter().any(|known| *known == normal) {
        return Ok(());
    }
    let (id, names) = (run.id(), names.join(", "));
    if is_last_read {
        let message = format!("run {id} has not emitted to stream {name}, but to {names}");
        return Err(Failure::new(Exit::NotFound, message));
    }
    output::eprint(format!(
        "Waiting for stream {name}. So far, run {id} has emitted to {names}"
    ));
    Ok(())
}

/// A stream also ends if its run fails, and half of an answer must not look like all of it.
async fn verify_completed(run: &AnyRun) -> Result<(), Failure> {
    let status = tokio::time::timeout(EXPLAIN_TIMEOUT, run.status()).await;
    let status = status.ok().and_then(Result::ok);
    // An open run is a later generation.
    let Some(status) = status.filter(|status| status.is_final() && *status != Status::Completed)
    else {
        return Ok(());
    };
    let explanation = explanation(run).await;
    let explanation = explanation.unwrap_or_else(|| words::status(status));
    let message = format!("run {}: {explanation}", run.id());
    Err(Failure::new(Exit::from_status(status), message))
}

struct Printer {
    format: Format,
    /// A pipe gets the texts exactly as they were emitted.
    is_terminal: bool,
    /// Whether the last text has not ended its line.
    is_in_line: bool,
}

impl Printer {
    fn new(format: Format) -> Self {
        Self {
            format,
            is_terminal: std::io::stdout().is_terminal(),
            is_in_line: false,
        }
    }

    fn print(&mut self, batch: wire::Batch) -> Result<(), Failure> {
        if batch.retry {
            self.end_line();
            let step = output::escaped(&batch.step);
            self.notice(&format!(
                "Step {step} begins again, so what it has emitted so far is void"
            ));
        }
        match self.format {
            Format::Table if batch.pieces.is_empty() => {
                let message = "this API key may not see payloads, such as the pieces of a stream";
                return Err(Failure::new(Exit::NotAllowed, message));
            }
            Format::Table => output::print_part(&self.text(&batch.pieces)),
            Format::Id => output::print(batch.position),
            Format::Json | Format::Jsonl => {
                output::print(output::compact_json(&json::Sorted(Batch::from(batch))));
            }
        }
        Ok(())
    }

    /// Strings are running text, and any other piece is a line of JSON. So is a whole batch that a codec has encoded.
    fn text(&mut self, pieces: &[u8]) -> String {
        let batch = json::payload_text(pieces);
        let pieces = match serde_json::from_str::<Vec<&RawValue>>(&batch) {
            Ok(pieces) => pieces.into_iter().map(RawValue::get).collect(),
            Err(_) => vec![batch.as_str()],
        };
        let mut text = String::new();
        for piece in pieces {
            let part = match serde_json::from_str::<String>(piece) {
                Ok(part) => part,
                Err(_) if self.is_in_line => format!("\n{piece}\n"),
                Err(_) => format!("{piece}\n"),
            };
            if !part.is_empty() {
                self.is_in_line = !part.ends_with('\n');
            }
            text.push_str(&part);
        }
        if self.is_terminal {
            return output::escaped_lines(&text);
        }
        text
    }

    fn notice(&mut self, text: &str) {
        self.end_line_on_terminal();
        output::eprint(text);
    }

    fn end_line_on_terminal(&mut self) {
        if self.is_terminal {
            self.end_line();
        }
    }

    fn end_line(&mut self) {
        if std::mem::take(&mut self.is_in_line) {
            output::print_part("\n");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printer(is_terminal: bool) -> Printer {
        Printer {
            is_terminal,
            ..Printer::new(Format::Table)
        }
    }

    #[test]
    fn strings_are_running_text_and_other_pieces_have_a_line_each() {
        let mut printer = printer(false);
        assert_eq!(printer.text(br#"["Hel", "lo", ""]"#), "Hello");
        let others = printer.text(br#"[{"a": 1.50}, 7, "end\n", null]"#);
        assert_eq!(others, "\n{\"a\":1.50}\n7\nend\nnull\n");
        assert_eq!(printer.text(b"\xff"), "{\"$base64\":\"/w==\"}\n");
    }

    #[test]
    fn pieces_cannot_control_a_terminal_and_reach_a_pipe_unchanged() {
        let pieces = br#"["a\tb\r\n", "\u001b", "[2J\r\u202e\u009b"]"#;
        let escaped = "a\tb\n\\u{1b}[2J\\r\\u{202e}\\u{9b}";
        assert_eq!(printer(true).text(pieces), escaped);
        let exact = "a\tb\r\n\u{1b}[2J\r\u{202e}\u{9b}";
        assert_eq!(printer(false).text(pieces), exact);
    }
}
