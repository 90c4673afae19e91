//! `holdfast run start`: starts a run, and waits for its result if requested.

use std::time::{Duration, SystemTime};

use clap::{ValueEnum, builder::NonEmptyStringValueParser};
use holdfast::{Client, Ended, StartOverlap, Status, wire::StartReply};
use holdfast_proto::{forms, names, resources::runs::Warning};
use serde_json::Value;

use super::{explanation, overlap::Overlap, print_result, watch::watch};
use crate::{
    commands::{run_id::AnyRun, run_order::RunOrder},
    json,
    output::{self, Exit, Failure, Format},
    parse::{self, NamedAttribute},
    terminal, time, words,
};

#[derive(clap::Args)]
pub struct Start {
    /// Name of the workflow
    workflow: String,
    /// Input: JSON, @FILE, or - for stdin
    #[arg(allow_negative_numbers = true)]
    input: Option<String>,
    /// Run id; generated if omitted
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Start no earlier than this time, e.g. 2026-03-01T09:30, or 2h from now
    #[arg(long, value_parser = parse::time)]
    at: Option<SystemTime>,
    /// Timeout of the whole run, e.g. 3d; 0 for none
    #[arg(long, value_parser = forms::duration)]
    timeout: Option<Duration>,
    /// Attribute, e.g. customer=ada (repeatable)
    #[arg(long, value_parser = parse::attribute_of_new_run)]
    attr: Vec<NamedAttribute>,
    #[command(flatten)]
    order: RunOrder,
    #[command(flatten)]
    overlap: Overlap,
    /// What to do if a run with this id has ended
    #[arg(long, value_enum, ignore_case = true)]
    if_ended: Option<IfEnded>,
    /// Wait for the result, for at most this time (30s)
    #[arg(long, num_args = 0..=1, default_missing_value = "30s", value_parser = forms::duration)]
    wait: Option<Duration>,
    /// Follow the run until it ends, like `run watch`
    #[arg(long, conflicts_with = "wait")]
    follow: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum IfEnded {
    // The aliases are the names in the HTTP API.
    /// Return its result
    #[value(alias = "return_result")]
    ReturnResult,
    /// Refuse to start
    Reject,
    /// Start it again, as a new generation
    #[value(alias = "new_generation")]
    NewGeneration,
    /// Start it again if it failed or timed out, else return its result
    #[value(alias = "retry_failed")]
    RetryFailed,
}

impl From<IfEnded> for Ended {
    fn from(typed: IfEnded) -> Self {
        match typed {
            IfEnded::ReturnResult => Self::ReturnResult,
            IfEnded::Reject => Self::Reject,
            IfEnded::NewGeneration => Self::NewGeneration,
            IfEnded::RetryFailed => Self::RetryFailed,
        }
    }
}

impl Start {
    /// Prints the run's id, or its result.
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        if !self.confirm_past_time()? {
            return Ok(());
        }
        let id = self.run_id(client).await?;
        let sent = self.request(client, &id)?.send().await;
        let (run, mut reply) = sent.map_err(|error| {
            let failure = parse::with_quotes_hint(error, self.input.as_deref());
            match self.id {
                Some(_) => failure,
                None => failure.with_repeat_option(
                    "starting a second run",
                    format!("--id {}", output::shell_word(&id)),
                ),
            }
        })?;
        let is_merged = run.id() != id;
        reply.created = !is_merged && self.has_started(&reply);
        let status = Status::of(reply.status());
        let version = format!("{}@v{}", self.workflow, reply.version);
        let message = match (reply.created, status) {
            _ if is_merged => format!("{version}: run {} has taken this start", run.id()),
            (true, Status::Scheduled) => format!("{version} scheduled{}", self.delay()),
            (true, _) => match self.passed_for() {
                Some(age) => format!("{version} started, because its time was {age} ago"),
                None => format!("{version} started"),
            },
            (false, status) => {
                let state = self.describe_existing(&run, status).await;
                format!("{version} already exists with the same input: {state}")
            }
        };
        if self.wait.is_some() || self.follow {
            // The id is printed first, because the wait may end without a result.
            output::eprint(format!("{id}: {message}"));
        } else {
            output::eprint(message);
            print_started(&run, &reply, status, format);
        }
        if !reply.created && status.is_final() && status != Status::Completed {
            let has_rule = is_merged || self.overlap.rule()? != StartOverlap::Wait;
            let advice = match status {
                _ if has_rule => "use `holdfast run restart`",
                Status::Failed | Status::TimedOut => "add --if-ended retry-failed",
                _ => "add --if-ended new-generation",
            };
            return Err(already_ended(&run, status, advice).await);
        }
        match self.wait {
            Some(wait) => print_result(&run, wait, format).await,
            None if self.follow => watch(&run, format).await,
            None => Ok(()),
        }
    }

    async fn run_id(&self, client: &Client) -> Result<String, Failure> {
        if let Some(id) = &self.id {
            return Ok(id.clone());
        }
        let generated = uuid::Uuid::now_v7().to_string();
        let Some(key) = &self.order.serial_key else {
            return Ok(generated);
        };
        let partitions = client.topology().await?.partitions as usize;
        Ok(names::id_for_serial_key(generated, key, partitions))
    }

    /// How long ago the run should have started.
    fn passed_for(&self) -> Option<String> {
        let age = self.at.and_then(parse::passed_for)?;
        Some(time::rounded(time::to_ms(age)))
    }

    /// Asks on a terminal before a run starts at once because its time has passed, which is often a wrong year. Scripts may
    /// start a run late, or repeat a start.
    fn confirm_past_time(&self) -> Result<bool, Failure> {
        match self.passed_for() {
            Some(age) if terminal::is_interactive() => terminal::confirm(&format!(
                "The time of this run was {age} ago, so it starts at once. Continue?"
            )),
            _ => Ok(true),
        }
    }

    /// Whether this call has started the run. If its first answer was lost, for example on a slow connection, the answer to its
    /// repetition says that the run exists. Only this call knows a generated id.
    fn has_started(&self, reply: &StartReply) -> bool {
        reply.created || self.id.is_none()
    }

    fn request(&self, client: &Client, id: &str) -> Result<holdfast::Start<Value>, Failure> {
        let input = parse::optional_json(self.input.as_deref())?;
        let start = client.start_text(&self.workflow, id, &input);
        let mut start = start
            .priority(self.order.priority)
            .overlap(self.overlap.rule()?);
        if let Some(tenant) = &self.order.tenant {
            start = start.tenant(tenant);
        }
        if let Some(key) = &self.order.serial_key {
            start = start.serial_key(key);
        }
        if let Some(at) = self.at {
            start = start.at(at);
        }
        if let Some(timeout) = self.timeout.filter(|timeout| !timeout.is_zero()) {
            start = start.timeout(timeout);
        }
        if let Some(if_ended) = self.if_ended {
            start = start.if_ended(if_ended.into());
        }
        let attributes = self.attr.iter();
        Ok(attributes.fold(start, |start, attribute| {
            start.attribute(&attribute.name, attribute.value.clone())
        }))
    }

    /// When a scheduled run starts, so that people notice if `--at` was not read as they meant it.
    fn delay(&self) -> String {
        let delay = self.at.and_then(|at| {
            let left = at.duration_since(SystemTime::now()).ok()?;
            let left = time::in_two_units(time::to_ms(left));
            let date = time::date(time::to_unix_ms(at));
            Some(format!(", starts in {left}, at {date}"))
        });
        delay.unwrap_or_default()
    }

    /// The state of a run that existed before, and the typed options that have no effect on it.
    async fn describe_existing(&self, run: &AnyRun, status: Status) -> String {
        let options = self.options_of_new_run();
        if options.is_empty() || status.is_final() {
            return words::status(status);
        }
        let state = explanation(run).await;
        let state = state.unwrap_or_else(|| words::status(status));
        let options = options.join(", ");
        format!("{state}; a repeated start does not change {options}")
    }

    /// The typed options that only a new run takes.
    fn options_of_new_run(&self) -> Vec<&'static str> {
        let options = [
            ("--at", self.at.is_some()),
            ("--timeout", self.timeout.is_some()),
            ("--attr", !self.attr.is_empty()),
            ("--serial-key", self.order.serial_key.is_some()),
            ("--priority", self.order.priority != 0),
            ("--tenant", self.order.tenant.is_some()),
        ];
        let typed = options.into_iter().filter(|(_, is_typed)| *is_typed);
        typed.map(|(option, _)| option).collect()
    }
}

fn print_started(run: &AnyRun, reply: &StartReply, status: Status, format: Format) {
    let warnings = reply.warnings.iter().cloned();
    let warnings: Vec<Warning> = warnings.map(Warning::from).collect();
    match format {
        Format::Json | Format::Jsonl => output::print(serde_json::json!({
            "id": run.id(), "generation": reply.generation, "version": reply.version,
            "created": reply.created, "status": json::status(status), "run": null, "warnings": warnings,
        })),
        Format::Table | Format::Id => output::print(run.id()),
    }
}

/// The error for a run that ended earlier, which must not look like a run that was just started.
async fn already_ended(run: &AnyRun, status: Status, advice: &str) -> Failure {
    let id = run.id();
    let explanation = explanation(run).await;
    let explanation = explanation.unwrap_or_else(|| words::status(status));
    let message = format!("run {id} was not started: {explanation}; to start it again, {advice}");
    Failure::new(Exit::from_status(status), message)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Typed {
        #[command(flatten)]
        start: Start,
    }

    #[test]
    fn a_run_with_a_generated_id_was_started_by_this_call_even_if_an_answer_was_lost() {
        let repeated = StartReply::default();
        let has_started = |arguments: &str| {
            let typed = Typed::try_parse_from(arguments.split(' ')).unwrap();
            typed.start.has_started(&repeated)
        };
        assert!(has_started("start order"));
        assert!(!has_started("start order --id order-7"));
    }
}
