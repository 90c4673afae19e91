//! `holdfast step`: lists unfinished steps and failed attempts, and sets the outcome of steps in place of their workers.

use std::collections::{BTreeMap, BTreeSet};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, ClientError, Status, wire};
use holdfast_proto::resources::runs::{FailedAttempt, StepInFlight};

use super::{
    actor::Actor,
    listing::Limit,
    run_id::{FullRunId, Generation, RunIdOrPrefix, with_hint},
};
use crate::{
    output::{self, Failure, Format},
    parse,
    settings::Globals,
    time, words,
};

/// The steps that a hint names.
const NAMED_MAX: usize = 5;

#[derive(clap::Subcommand)]
pub enum Step {
    /// List unfinished steps and undos, by run id
    #[command(
        after_help = "Examples:\n  holdfast step list --retrying\n  holdfast step list --overdue -o json"
    )]
    List {
        #[command(flatten)]
        filter: StateFilter,
        #[command(flatten)]
        limit: Limit,
    },
    /// List the failed attempts of a run, the first three and the last ten of each step
    #[command(
        after_help = "Examples:\n  holdfast step attempts order-17\n  holdfast step attempts order-17 charge-payment --generation 1 -o json"
    )]
    Attempts {
        #[command(flatten)]
        run: RunIdOrPrefix,
        /// Name of a step, a probe or an undo, or the number of a step in the journal, e.g. '#3'
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        step: Option<String>,
        #[command(flatten)]
        generation: Generation,
    },
    /// Mark a step or an undo as completed
    #[command(
        after_help = "Examples:\n  holdfast step complete order-17 charge-payment '{\"charge\":\"ch_1\"}' --reason 'seen at the bank'\n  holdfast step complete order-17 refund-payment"
    )]
    Complete {
        #[command(flatten)]
        run: FullRunId,
        #[command(flatten)]
        step: StepName,
        /// Output of the step: JSON, @FILE, or - for stdin [default: null]
        #[arg(value_name = "OUTPUT", allow_negative_numbers = true)]
        json: Option<String>,
        #[command(flatten)]
        statement: Statement,
    },
    /// Mark a step as failed, without further retries
    #[command(
        after_help = "Examples:\n  holdfast step fail order-17 charge-payment CARD_DECLINED --reason 'seen at the bank'\n  holdfast step fail order-17 '#3' NOT_SENT --message 'never arrived'"
    )]
    Fail {
        #[command(flatten)]
        run: FullRunId,
        #[command(flatten)]
        step: StepName,
        /// Error code passed to the workflow
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        code: String,
        /// Error message passed to the workflow
        #[arg(long, default_value = "", hide_default_value = true)]
        message: String,
        #[command(flatten)]
        statement: Statement,
    },
}

#[derive(clap::Args)]
pub struct StepName {
    /// Name of the step, or its number in the journal, e.g. '#3'
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    step: String,
}

/// Who sets an outcome, and why.
#[derive(clap::Args)]
pub struct Statement {
    #[command(flatten)]
    actor: Actor,
    /// Stored with the run
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

#[derive(clap::Args)]
#[group(multiple = false)]
pub struct StateFilter {
    /// Only steps that are running
    #[arg(long)]
    running: bool,
    /// Only steps that failed and will be retried
    #[arg(long)]
    retrying: bool,
    /// Only steps past their timeout, without progress for 1 minute, or running for 10 minutes
    #[arg(long)]
    overdue: bool,
}

impl From<StateFilter> for wire::StepFilter {
    fn from(filter: StateFilter) -> Self {
        match filter {
            StateFilter { running: true, .. } => Self::Running,
            StateFilter { retrying: true, .. } => Self::Retrying,
            StateFilter { overdue: true, .. } => Self::Overdue,
            _ => Self::Unspecified,
        }
    }
}

impl Step {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        match self {
            Self::List { filter, limit } => {
                list(&client, globals.output, filter.into(), &limit).await
            }
            Self::Attempts {
                run,
                step,
                generation,
            } => {
                let history = generation.of(&run.find(&client).await?);
                let attempts = history.failed_attempts().await?;
                if globals.output == Format::Table && !attempts.is_empty() {
                    let rows = history.journal_from(0, false).await?;
                    failed_items(&rows, step.as_deref())
                        .iter()
                        .for_each(output::print);
                }
                print_attempts(globals.output, attempts, step.as_deref());
                Ok(())
            }
            Self::Complete {
                run,
                step: StepName { step },
                json,
                statement,
            } => {
                let output = match json.as_deref() {
                    None => String::new(), // it may be an undo
                    typed => parse::optional_json(typed)?,
                };
                let settle = client.run_json(&run.id).complete_step_text(&step, &output);
                let settle = settle.by(statement.actor.name()).reason(statement.reason);
                let outcome = format!("{step} as completed");
                let settled = report(&client, &run.id, &outcome, settle.await).await;
                settled.map_err(|failure| parse::with_quotes_hint(failure, json.as_deref()))
            }
            Self::Fail {
                run,
                step: StepName { step },
                code,
                message,
                statement,
            } => {
                let settle = client.run_json(&run.id).fail_step(&step, &code, &message);
                let settle = settle.by(statement.actor.name()).reason(statement.reason);
                report(&client, &run.id, &format!("{step} as failed"), settle.await).await
            }
        }
    }
}

async fn report(
    client: &Client,
    run: &str,
    outcome: &str,
    settled: Result<Status, ClientError>,
) -> Result<(), Failure> {
    match settled {
        Ok(status) => {
            let status = words::status(status);
            output::eprint(format!("Marked {outcome}. Run {run} is {status}"));
            Ok(())
        }
        Err(error) => Err(with_hint(client, run, error.into()).await),
    }
}

async fn list(
    client: &Client,
    format: Format,
    filter: wire::StepFilter,
    limit: &Limit,
) -> Result<(), Failure> {
    let mut request = wire::ListStepsRequest {
        page_size: limit.page_size(),
        ..Default::default()
    };
    request.set_filter(filter);
    let mut steps = Vec::new();
    loop {
        let page = client.list_steps(request.clone()).await?;
        steps.extend(page.steps);
        if limit.is_exceeded_by(steps.len()) || page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    let has_more = limit.truncate(&mut steps);
    print(format, &steps);
    if has_more {
        limit.report_more();
    }
    Ok(())
}

pub fn print(format: Format, steps: &[wire::StepInfo]) {
    let header = [
        "RUN",
        "STEP",
        "NUMBER",
        "STATE",
        "SINCE",
        "ATTEMPT",
        "WORKER",
        "LAST ERROR",
    ];
    output::print_resources::<StepInFlight, _>(format, &header, steps, cells);
}

fn cells(info: &wire::StepInfo) -> Vec<String> {
    let step = info.step.clone().unwrap_or_default();
    let state = words::state(words::state_of(&step)).to_owned();
    let name = match (info.undoes.as_str(), info.item) {
        ("", None) => step.name,
        ("", Some(item)) => format!("{}, item {item}", step.name),
        (undone, _) => format!("{} (undoes {undone})", step.name),
    };
    vec![
        info.run_id.clone(),
        name,
        format!("#{}", step.entry),
        state,
        time::display_or_dash(info.since_unix_ms),
        step.attempt.to_string(),
        info.worker.clone(),
        output::one_line(step.last_error),
    ]
}

/// A line for each item of a map that has failed for good. Retries of other items may have pushed its attempts out.
fn failed_items(rows: &[wire::JournalRow], step: Option<&str>) -> Vec<String> {
    let intents = rows.iter().flat_map(|row| &row.intents);
    let maps: BTreeMap<u32, &str> = intents
        .filter_map(|intent| match &intent.kind {
            Some(wire::intent::Kind::Map(map)) => {
                Some((intent.entry, map.step.as_ref()?.step.as_str()))
            }
            _ => None,
        })
        .collect();
    let mut lines = Vec::new();
    for items in rows.iter().filter_map(|row| row.items.as_ref()) {
        let name = maps.get(&items.entry).copied().unwrap_or_default();
        for outcome in &items.outcomes {
            let is_wanted =
                step.is_none_or(|step| step == name || step == format!("#{}", outcome.entry));
            if is_wanted && let Some(wire::outcome::Kind::Failed(failure)) = &outcome.kind {
                let item = outcome.entry.saturating_sub(items.entry + 1);
                let error = words::short_error(name, &failure.code, &failure.message);
                lines.push(output::escaped(&format!("item {item} failed  {error}")));
            }
        }
    }
    lines
}

/// Prints all failed attempts, or those of a step that is named by its name or its number.
fn print_attempts(format: Format, mut attempts: Vec<wire::FailedAttempt>, step: Option<&str>) {
    if let Some(step) = step {
        let names: BTreeSet<String> = attempts.iter().map(label).collect();
        attempts.retain(|attempt| attempt.name == step || format!("#{}", attempt.entry) == step);
        if attempts.is_empty() && !names.is_empty() {
            let names: Vec<String> = names.into_iter().collect();
            let names = words::first_names(&names, NAMED_MAX);
            output::eprint(format!(
                "No attempt of {step} has failed, only attempts of {names}"
            ));
        }
    }
    let header = [
        "STEP", "NUMBER", "ATTEMPT", "STARTED", "TOOK", "WAIT", "WORKER", "BUILD", "CODE", "ERROR",
    ];
    output::print_resources::<FailedAttempt, _>(format, &header, &attempts, attempt_cells);
    let last = attempts.iter().max_by_key(|attempt| attempt.ended_unix_ms);
    if let Some(last) = last.filter(|last| format == Format::Table && !last.logs_link.is_empty()) {
        let link = output::escaped(&last.logs_link);
        output::eprint(format!("Logs of the last attempt: {link}"));
    }
}

fn label(attempt: &wire::FailedAttempt) -> String {
    match attempt.kind.as_str() {
        "step" => attempt.name.clone(),
        kind => format!("{} ({kind})", attempt.name),
    }
}

fn attempt_cells(attempt: &wire::FailedAttempt) -> Vec<String> {
    let (started, ended) = (attempt.started_unix_ms, attempt.ended_unix_ms);
    vec![
        label(attempt),
        format!("#{}", attempt.entry),
        attempt.attempt.to_string(),
        time::display(started),
        time::exact(ended.saturating_sub(started)),
        attempt.wait_ms.map_or("-".to_owned(), time::exact),
        attempt.worker.clone(),
        words::or_dash(&attempt.build),
        output::one_line(&attempt.code),
        output::one_line(&attempt.message),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_of_a_map_is_listed_with_its_position_and_the_number_that_selects_it() {
        let step = wire::OpenStep {
            name: "resize".to_owned(),
            entry: 4088,
            ..Default::default()
        };
        let item = wire::StepInfo {
            step: Some(step),
            item: Some(999),
            ..Default::default()
        };
        assert_eq!(cells(&item)[1..3], ["resize, item 999", "#4088"]);
    }

    #[test]
    fn the_last_error_ends_without_a_colon_if_nothing_follows_it() {
        let failed = |last_error: &str| wire::StepInfo {
            step: Some(wire::OpenStep {
                last_error: last_error.to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        for (last_error, expected) in [
            ("Exception: ", "Exception"),
            ("503: try later", "503: try later"),
            ("", ""),
        ] {
            assert_eq!(cells(&failed(last_error)).last().unwrap(), expected);
        }
    }
}
