//! `holdfast run request`, `reply` and `withdraw`: send requests to the function of a run, and print their outcomes.

use std::{fmt::Display, time::Duration};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{
    Client, OutgoingRequest, RequestError, Status,
    wire::{self, RequestState as State},
};
use holdfast_proto::{
    codes::{self, Code},
    forms,
    resources::requests::RequestStatus,
};
use serde_json::value::RawValue;

use super::{print_payload, queue, start::IfEnded};
use crate::{
    commands::run_id::{AnyRun, FullRunId, RunIdOrPrefix, with_hint},
    json,
    output::{self, Exit, Failure, Format, one_line, shell_operand, shell_word},
    parse, signals, words,
};

#[derive(clap::Args)]
pub struct Request {
    #[command(flatten)]
    run: FullRunId,
    /// Name of the request
    name: String,
    /// Input: JSON, @FILE, or - for stdin
    #[arg(allow_negative_numbers = true)]
    input: Option<String>,
    /// Requests with the same id are handled once; generated if omitted
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    request_id: Option<String>,
    /// Maximum time to wait
    #[arg(long, default_value = "30s", value_parser = forms::duration)]
    within: Duration,
    /// Print the id of the request, and do not wait for the reply
    #[arg(long, conflicts_with = "within")]
    no_wait: bool,
    /// Start the run with this workflow, unless it is open
    #[arg(long, value_name = "WORKFLOW", value_parser = NonEmptyStringValueParser::new())]
    start: Option<String>,
    /// Input of that run: JSON, @FILE, or - for stdin
    #[arg(
        long,
        value_name = "INPUT",
        requires = "start",
        allow_negative_numbers = true
    )]
    start_input: Option<String>,
    /// What that start does if the run has ended, as for `run start`
    #[arg(long, value_enum, ignore_case = true, requires = "start")]
    if_ended: Option<IfEnded>,
    /// Tenant of the run, if the request starts it
    #[arg(long, requires = "start", hide_short_help = true, value_parser = NonEmptyStringValueParser::new())]
    tenant: Option<String>,
}

impl Request {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let id = self.request_id.clone().unwrap_or_else(Client::request_id);
        let wait = if self.no_wait {
            Duration::ZERO
        } else {
            self.within
        };
        let outgoing = self.outgoing(client)?.id(&id).timeout(wait);
        let sent = tokio::select! {
            sent = outgoing.status() => sent.map_err(Failure::from),
            // The request may have arrived, and only this process knows a generated id.
            () = signals::interrupted() => Err(Failure::new(Exit::GaveUp, "interrupted")),
        };
        match sent {
            Ok(status) if self.no_wait => print_sent(&status, format),
            Ok(status) => print_outcome(&status, format),
            Err(failure) => Err(self.with_advice(client, &id, failure).await),
        }
    }

    fn outgoing(&self, client: &Client) -> Result<OutgoingRequest<Box<RawValue>>, Failure> {
        if [&self.input, &self.start_input]
            .iter()
            .all(|typed| typed.as_deref() == Some("-"))
        {
            return Err(Failure::usage(
                "only one input can come from stdin; use @FILE for the other",
            ));
        }
        let input = parse::optional_json(self.input.as_deref())?;
        let Some(workflow) = &self.start else {
            let run = client.run_json(&self.run.id);
            return Ok(run.request_text(&self.name, &input));
        };
        let start_input = parse::optional_json(self.start_input.as_deref())?;
        let mut start = client.start_text(workflow, &self.run.id, &start_input);
        if let Some(if_ended) = self.if_ended {
            start = start.if_ended(if_ended.into());
        }
        if let Some(tenant) = &self.tenant {
            start = start.tenant(tenant);
        }
        Ok(start.request_text(&self.name, &input))
    }

    /// Adds what to do to an error that is no outcome of the request.
    async fn with_advice(&self, client: &Client, id: &str, failure: Failure) -> Failure {
        if failure.exit == Exit::NotFound && self.start.is_none() {
            let message = format!(
                "{}; to start the run with the request, add --start WORKFLOW",
                failure.message
            );
            return with_hint(client, &self.run.id, Failure::new(Exit::NotFound, message)).await;
        }
        let failure = parse::with_quotes_hint(failure, self.start_input.as_deref());
        match self.request_id {
            Some(_) => failure,
            None => failure
                .with_repeat_option("sending the request twice", format!("--request-id {id}")),
        }
    }
}

#[derive(clap::Args)]
pub struct Reply {
    #[command(flatten)]
    run: RunIdOrPrefix,
    /// Id of the request
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    request_id: String,
    /// Maximum time to wait
    #[arg(long, default_value = "30s", value_parser = forms::duration)]
    within: Duration,
}

impl Reply {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let run = self.run.find(client).await?;
        let request = run.sent_request_text(&self.request_id);
        print_outcome(&request.status_within(self.within).await?, format)
    }
}

#[derive(clap::Args)]
pub struct Withdraw {
    #[command(flatten)]
    run: FullRunId,
    /// Id of the request
    #[arg(required_unless_present = "name", value_parser = NonEmptyStringValueParser::new())]
    request_id: Option<String>,
    /// Take back all queued requests with this name
    #[arg(long, conflicts_with = "request_id", value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,
}

impl Withdraw {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let run = client.run_json(&self.run.id);
        let withdrawn = match self.name {
            Some(name) => queue::withdraw(client, run.id(), &name, format).await,
            None => withdraw(&run, &self.request_id.unwrap_or_default(), format).await,
        };
        match withdrawn {
            Ok(()) => Ok(()),
            Err(failure) => Err(with_hint(client, run.id(), failure).await),
        }
    }
}

/// Succeeds if the request is not handled, and never will be.
async fn withdraw(run: &AnyRun, id: &str, format: Format) -> Result<(), Failure> {
    let status = run.sent_request_text(id).withdraw_with_status().await?;
    if format != Format::Table {
        print_resource(&status, format);
    }
    let (request, run) = (label(&status), run.id());
    output::eprint(match status.state() {
        // A misspelt id must not look like success.
        State::Withdrawn if status.name.is_empty() => {
            format!("Run {run} has not got a request {id}. If it still arrives, it is not handled")
        }
        State::Withdrawn => format!("Withdrew {request}"),
        State::NotReceived => format!("Run {run} has ended without receiving request {id}"),
        State::Unspecified
        | State::Queued
        | State::Received
        | State::Replied
        | State::Refused
        | State::Unanswered => {
            let reply = command("reply", &status);
            let message = format!(
                "{request} was not withdrawn, because the workflow has received it; to see its outcome: {reply}"
            );
            return Err(Failure::new(Exit::Conflict, message));
        }
    });
    Ok(())
}

/// Prints the id of a request whose caller does not wait, unless it has failed already.
fn print_sent(status: &wire::RequestStatus, format: Format) -> Result<(), Failure> {
    let is_open = matches!(status.state(), State::Queued | State::Received);
    if !is_open && status.state() != State::Replied {
        return print_outcome(status, format);
    }
    match format {
        Format::Table => output::print(&status.request_id),
        Format::Json | Format::Jsonl | Format::Id => print_resource(status, format),
    }
    let (name, run, reply) = (&status.name, &status.run_id, command("reply", status));
    output::eprint(format!("Sent {name} to {run}. Get the reply with: {reply}"));
    Ok(())
}

/// Prints the reply, or the resource in any state. Without a reply, the error says whether the request was handled.
fn print_outcome(status: &wire::RequestStatus, format: Format) -> Result<(), Failure> {
    if format != Format::Table {
        print_resource(status, format);
    }
    if let Some(failure) = failure_of(status) {
        return Err(failure);
    }
    if format == Format::Table {
        if status.reply.is_empty() {
            let request = label(status);
            let message = format!("{request} has a reply, but this API key may not see payloads");
            return Err(Failure::new(Exit::NotAllowed, message));
        }
        print_payload(&json::payload_text(&status.reply), format);
    }
    Ok(())
}

fn print_resource(status: &wire::RequestStatus, format: Format) {
    let resource = RequestStatus::from(status.clone());
    output::print_item(format, &status.request_id, &json::Sorted(resource));
}

/// `None` if the workflow has replied.
fn failure_of(status: &wire::RequestStatus) -> Option<Failure> {
    let request = label(status);
    let end = words::status(Status::of(status.run_status()));
    Some(match status.state() {
        State::Replied => return None,
        State::Unspecified | State::Queued | State::Received => pending(status),
        State::Refused => {
            let wire::Failure { code, message } = status.refusal.clone().unwrap_or_default();
            let refusal = format!("{request} was refused [{code}]: {message}");
            with_code(codes::REQUEST_REFUSED, refusal)
        }
        State::Withdrawn => with_code(
            codes::REQUEST_WITHDRAWN,
            format!("{request} was withdrawn and not handled; to send it again, use another id"),
        ),
        State::NotReceived => with_code(
            codes::REQUEST_NOT_RECEIVED,
            format!(
                "{request} was not handled, because the run has ended first: {end}; to start the run again, \
                 send the request with --start WORKFLOW --if-ended new-generation"
            ),
        ),
        State::Unanswered => {
            let how = match status.run_status() {
                wire::RunStatus::Unspecified => "has folded without a reply".to_owned(),
                _ => format!("the run has ended without a reply: {end}"),
            };
            let message = format!(
                "{request} may have been handled in part: the workflow has received it, and {how}"
            );
            with_code(codes::REQUEST_UNANSWERED, message)
        }
    })
}

fn pending(status: &wire::RequestStatus) -> Failure {
    let (request, explanation) = (label(status), one_line(&status.explanation));
    let wait = format!("to wait for it: {}", command("reply", status));
    let message = if status.state() == State::Received {
        format!("{request} was received, and has no reply yet: {explanation}\n  {wait}")
    } else {
        let withdraw = command("withdraw", status);
        format!(
            "{request} is queued, and may still be handled: {explanation}\n  {wait}\n  to take it back: {withdraw}"
        )
    };
    Failure::new(Exit::GaveUp, message)
}

fn with_code(code: Code, message: impl Display) -> Failure {
    let message = one_line(format!("[{}] {message}", code.id));
    Failure::new(Exit::from_error_code(code.id), message)
}

fn label(status: &wire::RequestStatus) -> String {
    format!("request {} of run {}", status.request_id, status.run_id)
}

/// The command with this verb for a request, as it can be copied into a shell.
fn command(verb: &str, status: &wire::RequestStatus) -> String {
    let (run, id) = (&status.run_id, &status.request_id);
    // Only one `--` ends the options.
    let id = if run.starts_with('-') {
        shell_word(id)
    } else {
        shell_operand(id)
    };
    format!("holdfast run {verb} {} {id}", shell_operand(run))
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Client(error) => error.into(),
            // Otherwise a node would have answered with the state of the request.
            RequestError::Pending { explanation, .. } => {
                Self::new(Exit::NoCluster, one_line(explanation))
            }
            RequestError::NotFound(message) => with_code(codes::NOT_FOUND, message),
            RequestError::KeyReused(message) => with_code(codes::KEY_REUSED, message),
            RequestError::Overflow(message) => with_code(codes::SIGNAL_OVERFLOW, message),
            other => match other.code().and_then(codes::by_id) {
                Some(code) => with_code(*code, other),
                None => Self::error(one_line(other)),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_command_names_the_same_request_after_it_is_copied_into_a_shell() {
        let printed = |run: &str, id: &str| {
            let status = wire::RequestStatus {
                run_id: run.to_owned(),
                request_id: id.to_owned(),
                ..Default::default()
            };
            command("reply", &status)
        };
        assert_eq!(
            printed("cart 7", "a&b"),
            "holdfast run reply 'cart 7' 'a&b'"
        );
        assert_eq!(printed("cart-7", "-1"), "holdfast run reply cart-7 -- -1");
        assert_eq!(printed("-7", "-1"), "holdfast run reply -- -7 -1");
    }
}
