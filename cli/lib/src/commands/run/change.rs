//! `holdfast run signal`, `cancel`, `pause` and the other commands that change a run, given by its full id.

use std::num::NonZeroU32;

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Choice, Client, Status, wire};

use super::{EXPLAIN_TIMEOUT, explanation, restart::RestartOptions};
use crate::{
    commands::run_id::{AnyRun, FullRunId, with_hint},
    output::{self, Exit, Failure, shell_operand},
    parse, terminal, words,
};

#[derive(clap::Subcommand)]
pub enum Change {
    /// Send a signal to a run
    #[command(
        after_help = "Examples:\n  holdfast run signal order-17 approval '{\"by\":\"you\",\"approved\":true}'\n  holdfast run signal order-17 approval @yes.json --signal-id s1"
    )]
    Signal {
        #[command(flatten)]
        run: FullRunId,
        /// Name of the signal
        name: String,
        /// Payload: JSON, @FILE, or - for stdin
        #[arg(allow_negative_numbers = true)]
        payload: Option<String>,
        /// Signals with the same id are delivered once
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        signal_id: Option<String>,
    },
    /// Cancel a run, or the current request of an entity, and undo its steps
    #[command(
        after_help = "Examples:\n  holdfast run cancel order-17\n  holdfast run cancel order-17 --reason 'customer called'"
    )]
    Cancel(WithReason),
    /// End a run immediately, without undoing its steps
    #[command(
        after_help = "Examples:\n  holdfast run terminate order-17 --reason 'wrong data' --yes\n  holdfast run explain order-17"
    )]
    Terminate {
        #[command(flatten)]
        change: WithReason,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Pause a run; steps that are running finish
    #[command(
        after_help = "Examples:\n  holdfast run pause order-17 --reason 'ERP is down'\n  holdfast run resume order-17"
    )]
    Pause(WithReason),
    /// Resume a paused or quarantined run
    #[command(
        after_help = "Examples:\n  holdfast run resume order-17\n  holdfast run resume order-17 --reason fixed\n  holdfast run resume account-ada --same-as 1"
    )]
    Resume {
        #[command(flatten)]
        change: WithReason,
        /// The call for which it is paused repeats this leftover, and gets its key or its result
        #[arg(long, value_name = "NUMBER", conflicts_with = "as_new")]
        same_as: Option<NonZeroU32>,
        /// The call for which it is paused is a new effect, and gets a new key
        #[arg(long)]
        as_new: bool,
    },
    /// Delete a finished run and its child runs, with all of their data and their ids
    #[command(
        after_help = "Examples:\n  holdfast run delete order-17\n  holdfast run delete order-17 --reason 'ticket 4711' --yes"
    )]
    Delete {
        #[command(flatten)]
        run: FullRunId,
        /// Stored in the audit log
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Restart a finished run, from what has failed or else from the beginning
    #[command(
        after_help = "Examples:\n  holdfast run restart order-17\n  holdfast run restart order-17 --from ship\n  holdfast run restart order-17 --from-beginning --yes"
    )]
    Restart {
        #[command(flatten)]
        run: FullRunId,
        #[command(flatten)]
        restart: RestartOptions,
    },
    /// Retry failed steps now
    #[command(
        after_help = "Examples:\n  holdfast run retry order-17\n  holdfast run retry order-17 --step charge-payment"
    )]
    Retry {
        #[command(flatten)]
        run: FullRunId,
        /// Retry only this step: its name, or its number in the journal, e.g. '#3'
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        step: Option<String>,
    },
}

#[derive(clap::Args)]
pub struct WithReason {
    #[command(flatten)]
    run: FullRunId,
    /// Stored with the run
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

impl Change {
    fn id(&self) -> &str {
        let run = match self {
            Self::Signal { run, .. }
            | Self::Delete { run, .. }
            | Self::Retry { run, .. }
            | Self::Restart { run, .. } => run,
            Self::Terminate { change, .. }
            | Self::Cancel(change)
            | Self::Pause(change)
            | Self::Resume { change, .. } => &change.run,
        };
        &run.id
    }

    pub async fn call(self, client: &Client) -> Result<(), Failure> {
        let run = client.run_json(self.id());
        self.verify_effect(&run).await?;
        match self.apply(client, &run).await {
            Ok(()) => Ok(()),
            Err(failure) => Err(with_hint(client, run.id(), failure).await),
        }
    }

    /// Refuses a change that would leave the run as it is. If its status is unknown, the node decides about the change.
    async fn verify_effect(&self, run: &AnyRun) -> Result<(), Failure> {
        let unaffected = self.unaffected();
        if unaffected.is_empty() {
            return Ok(());
        }
        let status = tokio::time::timeout(EXPLAIN_TIMEOUT, run.status()).await;
        let status = status.ok().and_then(Result::ok);
        let Some(status) = status.filter(|status| unaffected.contains(status)) else {
            return Ok(());
        };
        let explanation = explanation(run).await;
        let explanation = explanation.unwrap_or_else(|| words::status(status));
        let message = format!("run {} was not changed: {explanation}", run.id());
        Err(Failure::new(Exit::Conflict, message))
    }

    /// The statuses in which a run accepts the change, although it has no effect.
    fn unaffected(&self) -> &'static [Status] {
        match self {
            Self::Pause(_) => &[Status::Paused, Status::Quarantined],
            Self::Cancel(_) => &[Status::Undoing],
            Self::Signal { .. }
            | Self::Terminate { .. }
            | Self::Resume { .. }
            | Self::Delete { .. }
            | Self::Restart { .. }
            | Self::Retry { .. } => &[],
        }
    }

    async fn apply(self, client: &Client, run: &AnyRun) -> Result<(), Failure> {
        let id = run.id();
        let message = match self {
            Self::Signal {
                name,
                payload,
                signal_id,
                ..
            } => {
                send_signal(run, &name, payload.as_deref(), signal_id.as_deref()).await?;
                match other_wait(run, &name).await {
                    Some(wait) => format!("Sent {name} to {id}, which is waiting for {wait}"),
                    None => format!("Sent {name} to {id}"),
                }
            }
            Self::Cancel(change) => {
                let status = run.cancel(&change.reason).await?;
                cancelled(run, status).await
            }
            Self::Terminate { change, yes } => {
                if change.reason.trim().is_empty() {
                    let missing = "terminate needs a reason, e.g. --reason 'wrong data'";
                    return Err(Failure::usage(missing));
                }
                if !yes && !confirm_terminate(run).await? {
                    return Ok(());
                }
                match run.terminate(&change.reason).await? {
                    status if status.is_final() => terminated(run).await,
                    _ => format!("Terminating {id} and its child runs"),
                }
            }
            Self::Pause(change) => {
                run.pause(&change.reason).await?;
                let operand = shell_operand(id);
                format!("Paused {id}. Resume with: holdfast run resume {operand}")
            }
            Self::Resume {
                change,
                same_as,
                as_new,
            } => {
                let same_as = same_as.map(|number| Choice::SameAs(number.get()));
                let status = match same_as.or(as_new.then_some(Choice::New)) {
                    Some(choice) => run.resume_with(choice, &change.reason).await?,
                    None => run.resume_because(&change.reason).await?,
                };
                format!("Resumed {id}: {}", words::status(status))
            }
            Self::Delete { reason, yes, .. } => {
                if !yes && !confirm_delete(id)? {
                    return Ok(());
                }
                run.delete(&reason).await?;
                format!("Deleted {id}. Backups keep it until they expire")
            }
            Self::Restart { restart, .. } => match restart.apply(client, run).await? {
                Some(message) => message,
                None => return Ok(()),
            },
            Self::Retry { step, .. } => retry(run, step).await?,
        };
        output::eprint(message);
        Ok(())
    }
}

async fn send_signal(
    run: &AnyRun,
    name: &str,
    payload: Option<&str>,
    typed_id: Option<&str>,
) -> Result<(), Failure> {
    let json = parse::optional_json(payload)?;
    let id = typed_id.map_or_else(Client::request_id, str::to_owned);
    let sent = run.signal_text(name, &json).id(&id).await;
    sent.map_err(|error| {
        let failure = parse::with_quotes_hint(error, payload);
        match typed_id {
            Some(_) => failure,
            None => {
                failure.with_repeat_option("sending the signal twice", format!("--signal-id {id}"))
            }
        }
    })
}

/// A signal that the run waits for instead of the sent one. If the name of the sent one is misspelt, the run never reads it.
async fn other_wait(run: &AnyRun, sent: &str) -> Option<String> {
    let described = tokio::time::timeout(EXPLAIN_TIMEOUT, run.describe_without_large()).await;
    let run = described.ok()?.ok()?;
    let waits = run.open.into_iter().filter(|open| open.state == "wait");
    let waits: Vec<String> = waits.map(|open| open.name).collect();
    let is_unread = run.signals_buffered > 0 && !waits.iter().any(|name| name == sent);
    waits.into_iter().next().filter(|_| is_unread)
}

async fn cancelled(run: &AnyRun, status: Status) -> String {
    let id = run.id();
    if status.is_final() {
        return format!("Cancelled {id}");
    }
    // The run is cancelled even if this request fails.
    let description = run.describe_without_large().await.unwrap_or_default();
    if description.entity.is_some() {
        return format!(
            "{id} refuses its request in progress, after any undos. The entity goes on"
        );
    }
    match pending_undos(&description).len() {
        0 => format!("Cancelling {id}"),
        steps => format!("Cancelling {id}: undoing {}", words::count(steps, "step")),
    }
}

async fn terminated(run: &AnyRun) -> String {
    let (id, operand) = (run.id(), shell_operand(run.id()));
    let description = run.describe_without_large().await.unwrap_or_default();
    if description.entity.is_none() {
        return format!("Terminated {id}");
    }
    format!(
        "Terminated {id}. Until the run expires, continue with its state: holdfast run restart {operand}"
    )
}

fn pending_undos(run: &wire::RunDescription) -> Vec<&str> {
    let pending = run.undos.iter().filter(|undo| undo.state != "done");
    pending.map(|undo| undo.undo.as_str()).collect()
}

async fn retry(run: &AnyRun, step: Option<String>) -> Result<String, Failure> {
    let step = match step {
        Some(step) => Some(failed_step(run, step).await?),
        None => None,
    };
    run.retry(step.as_deref()).await?;
    let step = step.unwrap_or_else(|| "failed steps".to_owned());
    Ok(format!("Retrying {step} of {}", run.id()))
}

/// The name of a failed step or undo that is given by its name, or by its number in the journal. Nodes retry all of one
/// name, so a number is refused if it would retry others, too.
async fn failed_step(run: &AnyRun, typed: String) -> Result<String, Failure> {
    let Some(Ok(entry)) = typed.strip_prefix('#').map(str::parse::<u32>) else {
        return Ok(typed);
    };
    let description = run.describe_without_large().await?;
    let steps = description.open.into_iter();
    let steps = steps.map(|step| (step.entry, step.name, step.state));
    let undos = description.undos.into_iter();
    let undos = undos.map(|undo| (undo.entry, undo.undo, undo.state));
    let mut failed: Vec<(u32, String, String)> = steps.chain(undos).collect();
    failed.retain(|(_, _, state)| ["backoff", "polling", "held", "map"].contains(&state.as_str()));
    let selected = failed.iter().find(|(number, ..)| *number == entry);
    let why = match selected {
        None => format!("it has no failed step {typed} to retry"),
        Some((_, name, _)) if failed.iter().filter(|(_, other, _)| other == name).count() > 1 => {
            format!("{name} has failed several times; --step {name} retries all of them")
        }
        Some((_, name, _)) => return Ok(name.clone()),
    };
    let message = format!("run {} was not changed: {why}", run.id());
    Err(Failure::new(Exit::Conflict, message))
}

/// Asks for confirmation, and lists the undos that would not run.
async fn confirm_terminate(run: &AnyRun) -> Result<bool, Failure> {
    if !terminal::is_interactive() {
        return Err(Failure::usage(
            "terminate does not undo anything and cannot be reverted; confirm with --yes",
        ));
    }
    let description = run.describe_without_large().await?;
    let lost = match pending_undos(&description).as_slice() {
        [] => "No undos are pending".to_owned(),
        undos => format!("Pending undos will not run: {}", undos.join(", ")),
    };
    let question = format!("Terminate {}? {lost}. This cannot be reverted", run.id());
    terminal::confirm(&question)
}

fn confirm_delete(id: &str) -> Result<bool, Failure> {
    if !terminal::is_interactive() {
        return Err(Failure::usage(
            "delete cannot be reverted; confirm with --yes",
        ));
    }
    terminal::confirm(&format!(
        "Delete {id} and its child runs? This cannot be reverted"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_ends_already_is_not_cancelled_again() {
        let change = WithReason {
            run: FullRunId {
                id: "order-17".to_owned(),
            },
            reason: String::new(),
        };
        assert_eq!(Change::Cancel(change).unaffected(), [Status::Undoing]);
    }
}
