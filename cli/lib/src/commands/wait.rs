//! `holdfast wait`: lists pending approvals and questions, and answers them.

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, ClientError, Resolve, Status, Waits, wire};
use holdfast_proto::{codes, resources::runs};

use super::{actor::Actor, completions::run_id_completer, listing::Limit};
use crate::{
    output::{self, Failure, Format},
    parse,
    settings::Globals,
    time, words,
};

#[derive(clap::Subcommand)]
pub enum Wait {
    /// List pending approvals and questions, oldest first
    #[command(
        after_help = "Examples:\n  holdfast wait list\n  holdfast wait list --run order-17 -o json"
    )]
    List {
        /// Only the waits of this run
        #[arg(long, value_name = "ID", add = run_id_completer(), value_parser = NonEmptyStringValueParser::new())]
        run: Option<String>,
        #[command(flatten)]
        limit: Limit,
    },
    /// Approve, or answer a question
    #[command(
        after_help = "Examples:\n  holdfast wait resolve 3f0c…\n  holdfast wait resolve 3f0c… '{\"cents\":4200}' --by ada"
    )]
    Resolve {
        /// Token from `wait list`
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        token: String,
        /// Answer: yes, no, JSON, @FILE, or - for stdin; yes if omitted
        #[arg(allow_negative_numbers = true)]
        answer: Option<String>,
        #[command(flatten)]
        actor: Actor,
    },
    /// Reject; the workflow decides what happens next
    #[command(
        after_help = "Examples:\n  holdfast wait reject 3f0c…\n  holdfast wait reject 3f0c… --reason 'out of stock'\n  holdfast wait reject 3f0c… --code OUT_OF_STOCK"
    )]
    Reject {
        /// Token from `wait list`
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        token: String,
        /// Passed to the workflow
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        /// Answer with a failure that has this code, if the wait accepts failures
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        code: Option<String>,
        #[command(flatten)]
        actor: Actor,
    },
    /// Send a heartbeat to a wait, to show that its answer is still being worked on
    #[command(
        after_help = "Examples:\n  holdfast wait heartbeat 3f0c…\n  holdfast wait heartbeat 3f0c… --endpoints n1:7100"
    )]
    Heartbeat {
        /// Token of the wait
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        token: String,
    },
}

impl Wait {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        match self {
            Self::List { run, limit } => {
                let waits = match run {
                    Some(run) => client.waits().run(&run),
                    None => client.waits(),
                };
                list(waits, globals.output, &limit).await
            }
            Self::Resolve {
                token,
                answer,
                actor,
            } => {
                let by = actor.name();
                match answer {
                    Some(answer) => resolve(&client, &token, &answer, &by).await,
                    None => send(client.approve(&token), &by).await,
                }
            }
            Self::Reject {
                token,
                reason,
                code,
                actor,
            } => {
                let rejection = match code {
                    Some(code) => client.reject_with_code(&token, &code, &reason),
                    None => client.reject(&token, &reason),
                };
                send(rejection, &actor.name()).await
            }
            Self::Heartbeat { token } => {
                let (run, _) = client.heartbeat(&token).send().await?;
                output::eprint(format!("Run {run} keeps waiting"));
                Ok(())
            }
        }
    }
}

/// "yes" and "no" approve and reject if the question takes such an answer. For other questions they are texts.
async fn resolve(client: &Client, token: &str, answer: &str, by: &str) -> Result<(), Failure> {
    let approval = match answer.trim().to_lowercase().as_str() {
        "yes" | "true" => Some(client.approve(token)),
        "no" | "false" => Some(client.reject(token, "")),
        _ => None,
    };
    if let Some(approval) = approval {
        // The question may take other answers only, or it was answered with the text before.
        let is_text = |code: &str| [codes::INVALID_INPUT.id, codes::TOKEN_SPENT.id].contains(&code);
        match approval.by(by).send().await {
            Err(ClientError::Refused { code, .. }) if is_text(&code) => {}
            result => return report(result),
        }
    }
    let value = parse::json(answer).map_err(Failure::usage)?;
    let sent = send(client.resolve_text(token, &value), by).await;
    sent.map_err(|failure| parse::with_quotes_hint(failure, Some(answer)))
}

async fn send(resolve: Resolve, by: &str) -> Result<(), Failure> {
    report(resolve.by(by).send().await)
}

fn report(result: Result<(String, Status), ClientError>) -> Result<(), Failure> {
    let (run, status) = result?;
    output::eprint(format!("Answered. Run {run} is {}", words::status(status)));
    Ok(())
}

async fn list(waits: Waits, format: Format, limit: &Limit) -> Result<(), Failure> {
    let mut pages = waits.page_size(limit.page_size());
    let mut waits = Vec::new();
    while !limit.is_exceeded_by(waits.len())
        && let Some(page) = pages.raw_page().await?
    {
        waits.extend(page);
    }
    let has_more = limit.truncate(&mut waits);
    let header = ["TOKEN", "RUN", "ASKED", "QUESTION"];
    output::print_resources::<runs::Wait, _>(format, &header, &waits, cells);
    if has_more {
        limit.report_more();
    }
    Ok(())
}

fn cells(wait: &wire::OpenWait) -> Vec<String> {
    vec![
        wait.token.clone(),
        wait.run_id.clone(),
        time::display(wait.since_unix_ms),
        wait.question.clone(),
    ]
}
