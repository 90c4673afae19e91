//! Starts the runs of a plan, several at the same time, and counts what became of them.

use std::pin::pin;

use futures::{StreamExt, stream};
use holdfast::{Client, ClientError, Status, wire};
use serde_json::{Value, json};

use super::{
    AT_ONCE, Start,
    plan::{Refusal, Row},
};
use crate::{
    commands::batch::{is_refused_by_run, print_json},
    json,
    output::{self, Failure, Format},
    progress::Progress,
    signals, words,
};

#[derive(Default)]
pub(super) struct Outcome {
    pub started: usize,
    pub existing: usize,
    pub refused: Vec<Refusal>,
    /// Why the other rows were not sent.
    stopped_by: Option<Failure>,
}

impl Outcome {
    /// Fails if some of these rows are left.
    pub(super) fn verify_complete(self, rows: usize) -> Result<(), Failure> {
        let Some(Failure { exit, message }) = self.stopped_by else {
            return Ok(());
        };
        let left = rows - self.started - self.existing - self.refused.len();
        let left = words::count(left, "row");
        let advice = "to continue, repeat the command: no run starts twice";
        Err(Failure::new(
            exit,
            format!("{message}; {left} left, of which a few may have started; {advice}"),
        ))
    }
}

/// Prints each run, until all have started, the user interrupts the command, or an error concerns all rows. It continues
/// if stdout is closed, as behind `| head`.
pub(super) async fn start_all(
    client: &Client,
    command: &Start,
    rows: &[Row],
    format: Format,
) -> Outcome {
    let progress = Progress::bar("start", rows.len() as u64);
    let starts =
        stream::iter(rows).map(|row| async move { (row, start(client, command, row).await) });
    let mut starts = starts.buffered(AT_ONCE);
    let mut interrupted = pin!(signals::interrupted());
    let (mut outcome, mut listed) = (Outcome::default(), Vec::new());
    while outcome.stopped_by.is_none() {
        let next = tokio::select! {
            biased;
            () = &mut interrupted => {
                outcome.stopped_by = Some(Failure::error("interrupted"));
                break;
            }
            next = starts.next() => next,
        };
        let Some((row, result)) = next else { break };
        progress.advance();
        match result {
            Ok(reply) => {
                outcome.started += usize::from(reply.created);
                outcome.existing += usize::from(!reply.created);
                match line(row, &reply, format) {
                    Some(line) => progress.suspend(|| drop(output::try_print(line))),
                    None => listed.push(to_json(row, &reply)),
                }
            }
            Err(error) if is_refused_for_row(&error) => {
                let why = output::one_line(error);
                outcome
                    .refused
                    .push(Refusal::new(row.line, row.id.clone(), why));
            }
            Err(error) => outcome.stopped_by = Some(error.into()),
        }
    }
    drop(progress);
    print_json(format, listed);
    outcome
}

async fn start(
    client: &Client,
    command: &Start,
    row: &Row,
) -> Result<wire::StartReply, ClientError> {
    let options = &command.options;
    let start = client.start_text(&command.workflow, &row.id, &row.input);
    let mut start = start.priority(options.priority);
    if let Some(tenant) = row.tenant.as_ref().or(options.tenant.as_ref()) {
        start = start.tenant(tenant);
    }
    if let Some(timeout) = options.timeout.filter(|timeout| !timeout.is_zero()) {
        start = start.timeout(timeout);
    }
    let common = options
        .attr
        .iter()
        .map(|common| (&common.name, &common.value));
    for (name, value) in common.chain(&row.attributes) {
        start = start.attribute(name, value.clone());
    }
    let (_, reply) = start.send().await?;
    Ok(reply)
}

fn is_refused_for_row(error: &ClientError) -> bool {
    match error {
        ClientError::IdConflict { .. } => true,
        // What a start does not find is its workflow.
        ClientError::NotFound(_) => false,
        other => is_refused_by_run(other),
    }
}

/// Returns `None` if the output is one JSON value.
fn line(row: &Row, reply: &wire::StartReply, format: Format) -> Option<String> {
    let id = &row.id;
    Some(match format {
        Format::Table if reply.created => format!("{id} started"),
        Format::Table => format!("{id} exists already"),
        Format::Id => id.clone(),
        Format::Jsonl => to_json(row, reply).to_string(),
        Format::Json => return None,
    })
}

fn to_json(row: &Row, reply: &wire::StartReply) -> Value {
    let status = json::status(Status::of(reply.status()));
    json!({ "line": row.line, "id": row.id, "created": reply.created, "status": status })
}
