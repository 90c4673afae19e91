//! `holdfast batch start`: starts a run for each row of a CSV file or of a file of JSON Lines.
//!
//! The whole file becomes a plan before anything starts. The preview shows this plan, and the command sends it. Each run
//! has the id of its row, so the command can be repeated, and stores nothing.

mod cells;
mod columns;
mod dates;
mod doubts;
mod encoding;
mod formats;
mod input;
mod json_lines;
mod json_strings;
mod numbers;
mod plan;
mod preview;
mod refusals;
mod rules;
mod send;
mod table;
#[cfg(test)]
mod tests;
mod written_json;

use std::{
    io::Read,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::builder::NonEmptyStringValueParser;
use encoding_rs::Encoding;
use holdfast::Client;
use holdfast_proto::{forms, names};

use crate::{
    output::{self, Failure, Format},
    parse::{self, NamedAttribute},
    terminal,
};
use cells::ColumnType;
use dates::DateOrder;
use input::Input;
use numbers::DecimalMark;
use plan::Plan;
use preview::Existing;
use refusals::Report;

/// Calls that are made at the same time: enough to fill a commit, and too few to slow down other clients.
const AT_ONCE: usize = 32;

#[derive(clap::Args)]
pub struct Start {
    /// CSV, JSON Lines or a JSON array, or - for stdin
    file: PathBuf,
    /// Workflow of the runs
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    workflow: String,
    #[command(flatten)]
    layout: Layout,
    #[command(flatten)]
    options: RunOptions,
    /// Write all refused rows to this CSV file
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Show the runs, without starting them
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// How the rows of a file become runs.
#[derive(clap::Args)]
struct Layout {
    /// Column with the run ids
    #[arg(long, value_name = "COLUMN", default_value = "id")]
    id_column: String,
    /// Text before each id, e.g. order-
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    id_prefix: String,
    /// Column with the whole input
    #[arg(long, value_name = "COLUMN", hide_short_help = true)]
    input_column: Option<String>,
    /// Column that becomes an attribute (repeatable)
    #[arg(long, value_name = "COLUMN")]
    attr_column: Vec<String>,
    /// Column with the tenant of each run
    #[arg(long, value_name = "COLUMN", hide_short_help = true)]
    tenant_column: Option<String>,
    /// Column to leave out of the input (repeatable)
    #[arg(long, value_name = "COLUMN")]
    ignore_column: Vec<String>,
    /// Type of a column: text, integer, number, decimal, boolean, date or json (repeatable)
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = cells::column_type, hide_short_help = true)]
    types: Vec<ColumnType>,
    /// Decimal mark, for numbers such as 1,234
    #[arg(
        long,
        value_name = "MARK",
        value_enum,
        ignore_case = true,
        hide_short_help = true
    )]
    decimal: Option<DecimalMark>,
    /// Order of day and month, for dates such as 01/02/2026
    #[arg(
        long,
        value_name = "ORDER",
        value_enum,
        ignore_case = true,
        hide_short_help = true
    )]
    date_order: Option<DateOrder>,
    /// Encoding of a file that is not UTF-8 and has no byte order mark, e.g. windows-1252
    #[arg(long, value_name = "NAME", value_parser = encoding::by_name, hide_short_help = true)]
    encoding: Option<&'static Encoding>,
}

/// What all runs of a file have in common.
#[derive(clap::Args)]
struct RunOptions {
    /// Attribute of all runs, e.g. import=march (repeatable)
    #[arg(long, value_parser = parse::attribute_of_new_run, hide_short_help = true)]
    attr: Vec<NamedAttribute>,
    /// Timeout of each run, e.g. 3d; 0 for none
    #[arg(long, value_parser = forms::duration, hide_short_help = true)]
    timeout: Option<Duration>,
    /// From -100 to 100; the highest gets workers first
    #[arg(long, allow_negative_numbers = true, default_value_t = 0, value_parser = clap::value_parser!(i32).range(-100..=100), hide_short_help = true)]
    priority: i32,
    /// Tenant of the runs that have none in --tenant-column
    #[arg(long, value_parser = tenant, hide_short_help = true)]
    tenant: Option<String>,
}

impl Start {
    pub(super) async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let report = Report::new(self.report.as_deref(), &self.file)?;
        let in_file = |why: String| Failure::usage(format!("{}: {why}", self.file_name()));
        let bytes = read(&self.file).map_err(|cause| in_file(cause.to_string()))?;
        let text = encoding::decode(&bytes, self.layout.encoding).map_err(in_file)?;
        let input = Input::read(client, &self.workflow).await?;
        let mut plan = input.plan(&text, &self.layout).map_err(in_file)?;
        let existing = Existing::find(client, &plan.rows).await?;
        for line in preview::describe(&plan, &existing, &self.workflow) {
            output::eprint(output::escaped(&line));
        }
        report.print(&plan.refused);
        report.save(&plan.refused)?;
        if self.dry_run {
            preview::print_rows(&plan.rows, format);
            return refusals::verdict(&plan.refused);
        }
        if !self.confirm(&plan, &existing)? {
            preview::print_rows(&[], format);
            return Ok(());
        }
        let outcome = send::start_all(client, &self, &plan.rows, format).await;
        report.print(&outcome.refused);
        plan.refused.extend(outcome.refused.iter().cloned());
        output::eprint(format!(
            "start: {} started, {} existed already, {} refused",
            outcome.started,
            outcome.existing,
            plan.refused.len()
        ));
        report.save(&plan.refused)?;
        outcome.verify_complete(plan.rows.len())?;
        refusals::verdict(&plan.refused)
    }

    fn file_name(&self) -> String {
        if self.file == Path::new("-") {
            return "stdin".to_owned();
        }
        self.file.display().to_string()
    }

    fn confirm(&self, plan: &Plan, existing: &Existing) -> Result<bool, Failure> {
        let at_most = plan.rows.len() - existing.all + existing.failed;
        if self.yes || at_most == 0 {
            return Ok(true);
        }
        let action = match existing.failed {
            0 => "start",
            _ => "start up to",
        };
        terminal::confirm_runs(action, at_most, "--dry-run")
    }
}

fn tenant(text: &str) -> Result<String, String> {
    names::parse("a tenant", text).map(String::from)
}

fn read(file: &Path) -> std::io::Result<Vec<u8>> {
    if file != Path::new("-") {
        return std::fs::read(file);
    }
    let mut bytes = Vec::new();
    std::io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}
