//! `holdfast run`: starts, inspects and controls runs.

mod change;
mod children;
mod entity;
mod export;
mod follow;
mod journal;
mod list;
mod overlap;
mod queue;
mod redact;
mod request;
mod restart;
mod show;
mod start;
mod streams;
mod tree;
mod view;
mod watch;

use std::time::Duration;

use holdfast::Client;
use holdfast_proto::forms;

use super::run_id::{AnyRun, FullRunId, RunIdOrPrefix};
use crate::{
    json,
    output::{self, Exit, Failure, Format, one_line},
    settings::Globals,
};

/// How long an error message waits for an explanation.
const EXPLAIN_TIMEOUT: Duration = Duration::from_secs(2);
const QUESTIONS_SHOWN_MAX: u32 = 3;

/// Commands that the help only names, so that it fits on a screen.
pub const RARE: [&str; 10] = [
    "export",
    "reply",
    "requests",
    "withdraw",
    "streams",
    "token",
    "state",
    "replace-state",
    "refuse",
    "delete",
];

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
    /// Print a stream of a run while it is emitted
    #[command(
        after_help = "Examples:\n  holdfast run follow chat-7\n  holdfast run follow chat-7 tokens --no-wait -o json"
    )]
    Follow(follow::Follow),
    /// Wait for a run to end and print its output
    #[command(
        after_help = "Examples:\n  holdfast run result order-1001\n  holdfast run result order-1001 --within 5s"
    )]
    Result {
        #[command(flatten)]
        run: RunIdOrPrefix,
        /// Maximum time to wait
        #[arg(long, default_value = "30s", value_parser = forms::duration)]
        within: Duration,
    },
    /// Print a view that a run has published
    #[command(
        after_help = "Examples:\n  holdfast run view order-1001 stage\n  holdfast run view order-1001 stage --next --within 5m\n  holdfast run view order-1001 stage --follow"
    )]
    View(view::View),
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
    /// Send a request to a run and print the reply
    #[command(
        after_help = "Examples:\n  holdfast run request cart-7 checkout --request-id order-1001\n  holdfast run request cart-7 add '{\"sku\":\"tea\"}' --start cart --if-ended new-generation"
    )]
    Request(request::Request),
    /// Wait for the reply to an earlier request and print it
    #[command(
        after_help = "Examples:\n  holdfast run reply cart-7 order-1001\n  holdfast run reply cart-7 order-1001 --within 0 -o json"
    )]
    Reply(request::Reply),
    /// List the requests of a run that have no outcome yet
    #[command(
        after_help = "Examples:\n  holdfast run requests cart-7\n  holdfast run requests cart-7 -o json"
    )]
    Requests(RunIdOrPrefix),
    /// Take back a request that the workflow has not received yet
    #[command(
        after_help = "Examples:\n  holdfast run withdraw cart-7 order-1001\n  holdfast run withdraw cart-7 --name add"
    )]
    Withdraw(request::Withdraw),
    /// List the streams of a run
    #[command(
        after_help = "Examples:\n  holdfast run streams chat-7\n  holdfast run streams chat-7 -o json"
    )]
    Streams(RunIdOrPrefix),
    /// Print a token with which a web page can read one stream of a run
    #[command(
        after_help = "Examples:\n  holdfast run token chat-7 tokens\n  holdfast run token chat-7 tokens --valid-for 10m -o json"
    )]
    Token {
        #[command(flatten)]
        run: FullRunId,
        /// Name of the stream
        stream: String,
        /// Time after which the token expires
        #[arg(long, default_value = "1h", value_name = "DURATION", value_parser = forms::duration)]
        valid_for: Duration,
    },
    #[command(flatten)]
    Entity(entity::Entity),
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
            Self::Explain(run) => explain(&client, &run.find(&client).await?, format).await,
            Self::Watch(run) => watch::watch(&run.find(&client).await?, format).await,
            Self::Result { run, within } => {
                print_result(&run.find(&client).await?, within, format).await
            }
            Self::Follow(follow) => follow.call(&client, format).await,
            Self::View(view) => view.call(&client, format).await,
            Self::Export { run, redact } => {
                export::export(&run.find(&client).await?, redact, format).await
            }
            Self::Request(request) => request.call(&client, format).await,
            Self::Reply(reply) => reply.call(&client, format).await,
            Self::Requests(run) => {
                queue::list(&client, run.find(&client).await?.id(), format).await
            }
            Self::Withdraw(withdraw) => withdraw.call(&client, format).await,
            Self::Streams(run) => streams::list(&run.find(&client).await?, format).await,
            Self::Token {
                run,
                stream,
                valid_for,
            } => streams::print_token(&client.run_json(&run.id), &stream, valid_for, format).await,
            Self::Entity(entity) => entity.call(&client, format).await,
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

/// Prints JSON in one line for `-o jsonl`, and otherwise indented.
fn print_payload(payload: &str, format: Format) {
    output::print(match format {
        Format::Jsonl => json::without_white_space(payload),
        Format::Table | Format::Json | Format::Id => json::indented(payload),
    });
}

/// The commands that answer the open questions of a run. A key that may not answer sees no tokens.
async fn ways_to_answer(client: &Client, run: &str) -> Vec<String> {
    let waits = client
        .waits()
        .run(run)
        .page_size(QUESTIONS_SHOWN_MAX)
        .raw_page()
        .await;
    let mut ways = Vec::new();
    for wait in waits
        .into_iter()
        .flatten()
        .flatten()
        .filter(|wait| !wait.token.is_empty())
    {
        let (signal, token) = (&wait.signal, &wait.token);
        if wait.yes_or_no {
            ways.push(format!(
                "to approve {signal}: holdfast wait resolve {token}"
            ));
            ways.push(format!(
                "to reject it instead: holdfast wait reject {token}"
            ));
        } else {
            ways.push(format!(
                "to answer {signal}: holdfast wait resolve {token} JSON"
            ));
        }
    }
    ways
}

async fn explain(client: &Client, run: &AnyRun, format: Format) -> Result<(), Failure> {
    let (sentence, evidence) = run.explain_with_evidence().await?;
    if format == Format::Table {
        output::print(one_line(sentence));
        for fact in evidence {
            output::print(format!("  {}", one_line(fact)));
        }
        let description = run.describe_without_large().await.unwrap_or_default();
        let answers = ways_to_answer(client, run.id()).await;
        for way in show::ways_to_continue(&description)
            .into_iter()
            .chain(answers)
        {
            output::print(format!("  {}", one_line(way)));
        }
    } else {
        let value = serde_json::json!({ "sentence": sentence, "evidence": evidence });
        output::print_item(format, run.id(), &value);
    }
    Ok(())
}
