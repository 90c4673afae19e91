//! Shows the runs that a file asks for, and how many of them exist already.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, stream};
use holdfast::{Attribute, Client, ClientError, RunError, Status};
use serde::Serialize;
use serde_json::value::RawValue;

use super::{
    AT_ONCE,
    plan::{Plan, Row},
};
use crate::{
    commands::run_id::AnyRun,
    output::{self, Format},
    progress::Progress,
    words,
};

/// Rows that are shown before the confirmation.
const SHOWN_MAX: usize = 3;
/// A longer input is cut off there.
const INPUT_COLUMNS_MAX: usize = 200;

/// How many ids of a file belong to runs already.
#[derive(Default)]
pub(super) struct Existing {
    pub all: usize,
    /// A run that has failed before its first step gives up its id for a corrected input.
    pub failed: usize,
}

impl Existing {
    pub(super) async fn find(client: &Client, rows: &[Row]) -> Result<Self, ClientError> {
        let progress = Progress::bar("check", rows.len() as u64);
        // Nodes log each refusal, so only one call finds out whether the key may read runs.
        let may_read = match rows.first() {
            Some(row) => !matches!(
                client.run_json(&row.id).status().await,
                Err(ClientError::NotAllowed(_))
            ),
            None => true,
        };
        let status = async |row: &Row| {
            let run = client.run_json(&row.id);
            if may_read {
                return Ok(matches!(
                    run.status().await?,
                    Status::Failed | Status::TimedOut
                ));
            }
            has_failed_result(&run).await
        };
        let mut statuses = stream::iter(rows).map(status).buffer_unordered(AT_ONCE);
        let mut existing = Self::default();
        while let Some(status) = statuses.next().await {
            progress.advance();
            match status {
                Ok(has_failed) => {
                    existing.all += 1;
                    existing.failed += usize::from(has_failed);
                }
                // If the run cannot be read, its start shows whether it exists.
                Err(
                    ClientError::NotFound(_)
                    | ClientError::NotAllowed(_)
                    | ClientError::Refused { .. },
                ) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(existing)
    }
}

/// Every key may ask for the result of a run.
async fn has_failed_result(run: &AnyRun) -> Result<bool, ClientError> {
    match run.result_text(Some(Duration::ZERO)).await {
        Err(RunError::Failed(_) | RunError::TimedOut) => Ok(true),
        Err(RunError::Client(error)) if !matches!(error, ClientError::TimedOut) => Err(error),
        Ok(_) | Err(_) => Ok(false),
    }
}

pub(super) fn describe(plan: &Plan, existing: &Existing, workflow: &str) -> Vec<String> {
    let rows = words::count(plan.rows.len() + plan.refused.len(), "row");
    let mut lines = vec![format!(
        "start: {rows} for {workflow}: {} new, {} with a run already, {} refused",
        plan.rows.len() - existing.all,
        existing.all,
        plan.refused.len()
    )];
    lines.extend(plan.rows.iter().take(SHOWN_MAX).map(describe_row));
    if plan.rows.len() > SHOWN_MAX {
        lines.push("  … --dry-run -o jsonl lists all".to_owned());
    }
    lines.extend(plan.notes.iter().cloned());
    if existing.all > 0 {
        lines.push(
            "Runs that exist do not start again; their rows are refused if they have another input"
                .to_owned(),
        );
    }
    lines
}

fn describe_row(row: &Row) -> String {
    let input = console::truncate_str(&row.input, INPUT_COLUMNS_MAX, "…");
    let mut parts = vec![
        format!("  line {}: {}", row.line, row.id),
        input.into_owned(),
    ];
    let attributes = row.attributes.iter();
    parts.extend(attributes.map(|(name, value)| format!("{name}={value}")));
    parts.extend(row.tenant.iter().map(|tenant| format!("tenant {tenant}")));
    parts.join("  ")
}

#[derive(Serialize)]
struct PlannedRun<'a> {
    line: usize,
    id: &'a str,
    input: Option<&'a RawValue>,
    attributes: &'a BTreeMap<String, Attribute>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<&'a str>,
}

/// Prints all runs for programs. People have seen the first ones.
pub(super) fn print_rows(rows: &[Row], format: Format) {
    if format == Format::Table {
        return;
    }
    let runs = rows.iter().map(|row| PlannedRun {
        line: row.line,
        id: &row.id,
        input: serde_json::from_str(&row.input).ok(),
        attributes: &row.attributes,
        tenant: row.tenant.as_deref(),
    });
    let runs: Vec<PlannedRun<'_>> = runs.collect();
    output::print_rows(format, &["ID"], &runs, |run| vec![run.id.to_owned()]);
}
