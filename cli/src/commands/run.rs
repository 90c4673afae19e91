//! `holdfast run`: starts, inspects and controls runs.

mod change;
mod children;
mod export;
mod journal;
mod list;
mod redact;
mod restart;
mod show;
mod start;
mod tree;
mod watch;

use std::time::Duration;

use holdfast_proto::forms;

use super::run_id::{AnyRun, RunIdOrPrefix};
use crate::{
    json,
    output::{self, Exit, Failure, Format, one_line},
    settings::Globals,
};

/// How long an error message waits for an explanation.
const EXPLAIN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(clap::Subcommand)]
pub enum Run {
    /// Start a run, or return the existing one with the same id and input
    #[command(
        after_help = "Examples:\n  holdfast run start order '\"1001\"' --id order-1001 --wait=30s\n  holdfast run start order @order.json"
    )]
    Start(start::Start),
    /// List runs, newest first
    #[command(
        after_help = "Examples:\n  holdfast run list --status paused\n  holdfast run list --workflow order -o jsonl"
    )]
    List(Box<list::List>),
    /// Show the details of a run
    #[command(
        after_help = "Examples:\n  holdfast run show order-1001\n  holdfast run show order-1001 --journal --payloads\n  holdfast run show order-1001 --generation 1 --tail 20"
    )]
    Show {
        #[command(flatten)]
        run: RunIdOrPrefix,
        #[command(flatten)]
        include: show::Include,
    },
    /// Explain why a run is in its current state
    #[command(
        after_help = "Examples:\n  holdfast run explain order-1001\n  holdfast run explain order-1001 -o json"
    )]
    Explain(RunIdOrPrefix),
    /// Follow a run until it ends
    #[command(
        after_help = "Examples:\n  holdfast run watch order-1001\n  holdfast run watch order-1001 -o jsonl"
    )]
    Watch(RunIdOrPrefix),
    /// Wait for a run to end and print its output
    #[command(
        after_help = "Examples:\n  holdfast run result order-1001\n  holdfast run result order-1001 --within 5s"
    )]
    Result {
        #[command(flatten)]
        run: RunIdOrPrefix,
        /// Maximum time to wait
        #[arg(long, default_value = "30s", value_parser = forms::duration_or_seconds)]
        within: Duration,
    },
    /// Print a view that a run has published
    #[command(
        after_help = "Examples:\n  holdfast run view order-1001 stage\n  holdfast run view order-1001 stage -o json"
    )]
    View {
        #[command(flatten)]
        run: RunIdOrPrefix,
        /// Name of the view
        name: String,
    },
    /// Export a run and its journal as one JSON document
    #[command(
        after_help = "Examples:\n  holdfast run export order-17 > order-17.json\n  holdfast run export order-17 --redact"
    )]
    Export {
        #[command(flatten)]
        run: RunIdOrPrefix,
        /// Omit payloads, and replace ids, limits, queues, attributes, messages and names of people
        #[arg(long)]
        redact: bool,
    },
    #[command(flatten)]
    Change(change::Change),
}

impl Run {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let format = globals.output;
        match self {
            Self::Start(start) => start.call(&client, format).await,
            Self::List(list) => list.call(&client, format).await,
            Self::Show { run, include } => {
                let run = run.find(&client).await?;
                show::show(&client, &run, format, &include).await
            }
            Self::Explain(run) => explain(&run.find(&client).await?, format).await,
            Self::Watch(run) => watch::watch(&run.find(&client).await?, format).await,
            Self::Result { run, within } => {
                print_result(&run.find(&client).await?, within, format).await
            }
            Self::View { run, name } => print_view(&run.find(&client).await?, &name, format).await,
            Self::Export { run, redact } => {
                export::export(&run.find(&client).await?, redact, format).await
            }
            Self::Change(change) => change.call(&client).await,
        }
    }
}

/// Waits for a run to end and prints its output. If there is none, the error explains the state of the run.
async fn print_result(run: &AnyRun, within: Duration, format: Format) -> Result<(), Failure> {
    let failure = match run.result_text(Some(within)).await {
        Ok(output) => {
            print_payload(&output, format);
            return Ok(());
        }
        Err(error) => Failure::from(error),
    };
    if !matches!(failure.exit, Exit::GaveUp | Exit::RunCancelled) {
        return Err(failure);
    }
    let Some(explanation) = explanation(run).await else {
        return Err(failure);
    };
    let id = run.id();
    let message = if failure.exit == Exit::GaveUp {
        format!("gave up waiting for run {id}: {explanation}")
    } else {
        format!("run {id}: {explanation}")
    };
    Err(Failure::new(failure.exit, message))
}

/// Why a run is in its current state, for error messages; `None` if no node answers soon.
async fn explanation(run: &AnyRun) -> Option<String> {
    let explained = tokio::time::timeout(EXPLAIN_TIMEOUT, run.explain()).await;
    Some(one_line(explained.ok()?.ok()?))
}

async fn print_view(run: &AnyRun, name: &str, format: Format) -> Result<(), Failure> {
    let Some(payload) = run.view_bytes(name).await? else {
        let message = format!("run {} has not published a view {name:?}", run.id());
        return Err(Failure::new(Exit::NotFound, message));
    };
    print_payload(&json::payload_text(&payload), format);
    Ok(())
}

/// Prints JSON in one line for `-o jsonl`, and otherwise indented.
fn print_payload(payload: &str, format: Format) {
    output::print(match format {
        Format::Jsonl => json::without_white_space(payload),
        Format::Table | Format::Json | Format::Id => json::indented(payload),
    });
}

async fn explain(run: &AnyRun, format: Format) -> Result<(), Failure> {
    let (sentence, evidence) = run.explain_with_evidence().await?;
    if format == Format::Table {
        output::print(one_line(sentence));
        for fact in evidence {
            output::print(format!("  {}", one_line(fact)));
        }
        let description = run.describe_without_large().await.unwrap_or_default();
        for way in show::ways_to_continue(&description) {
            output::print(format!("  {}", one_line(way)));
        }
    } else {
        let value = serde_json::json!({ "sentence": sentence, "evidence": evidence });
        output::print_item(format, run.id(), &value);
    }
    Ok(())
}
