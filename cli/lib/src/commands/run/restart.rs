//! `holdfast run restart`: says which effects happen again, and restarts a finished run.

use std::time::Duration;

use clap::builder::{NonEmptyStringValueParser, TypedValueParser};
use holdfast::{Attribute, Client, ClientError, Ended, RestartFrom, Status, wire};
use holdfast_proto::{
    codes::{self, Code},
    forms,
};

use crate::{
    commands::leftovers,
    commands::run_id::AnyRun,
    output::{self, Exit, Failure},
    parse, terminal, words,
};

/// How to restart a run.
#[derive(clap::Args)]
pub struct RestartOptions {
    /// Keep the results before this step: its name, or its number in the journal, e.g. '#3'
    #[arg(long, value_name = "STEP", conflicts_with_all = ["input", "from_beginning"], value_parser = NonEmptyStringValueParser::new())]
    from: Option<String>,
    /// Keep no results
    #[arg(long)]
    from_beginning: bool,
    /// Go back to the folded state that a new start has left behind
    #[arg(long, conflicts_with_all = ["from", "from_beginning", "input", "timeout"])]
    earlier: bool,
    /// Use another input, from the beginning: JSON, @FILE, or - for stdin
    #[arg(long, value_name = "JSON", allow_negative_numbers = true)]
    input: Option<String>,
    /// Use another timeout, from the beginning, e.g. 3d; 0 for none
    #[arg(long, conflicts_with = "from", value_parser = forms::duration)]
    timeout: Option<Duration>,
    /// Restarts with the same id take effect once
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new().try_map(parse::id))]
    request_id: Option<String>,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl RestartOptions {
    /// Returns `None` if the person does not confirm the restart.
    pub async fn apply(&self, client: &Client, run: &AnyRun) -> Result<Option<String>, Failure> {
        let json = self.input.as_deref().map(parse::json).transpose();
        let json = json.map_err(Failure::usage)?;
        let typed_id = self.request_id.clone();
        let request_id = typed_id.unwrap_or_else(Client::request_id);
        let run = run.clone().under(&request_id);
        let is_entity = run
            .describe_without_large()
            .await
            .is_ok_and(|run| run.entity.is_some());
        if is_entity && (json.is_some() || self.from_beginning) {
            let message = "an entity continues with its state; restart it without options, and change the state with `holdfast run replace-state`";
            return Err(Failure::usage(message));
        }
        let from = match self.restart_point(&run).await? {
            RestartFrom::Failure if is_entity => RestartFrom::Beginning,
            from => from,
        };
        // If the restart is refused, its own answer says why.
        if let Ok(preview) = run.preview_restart(from).await
            && !self.confirm(&run, from, &preview)?
        {
            return Ok(None);
        }
        let has_changes = json.is_some() || self.timeout.is_some();
        let restarted = if from == RestartFrom::Beginning && has_changes {
            let json = json.as_deref();
            start_again(client, &run, &request_id, json, self.timeout).await
        } else {
            self.restart(&run, from).await.map_err(Failure::from)
        };
        let restarted = restarted.map_err(|error| {
            let failure = parse::with_quotes_hint(error, self.input.as_deref());
            let option = format!("--request-id {request_id}");
            match self.request_id {
                Some(_) => failure,
                None => failure.with_repeat_option("restarting the run twice", option),
            }
        });
        let message = restarted?;
        Ok(Some(if is_entity {
            format!("{message}. The entity continues with its state")
        } else {
            message
        }))
    }

    /// Unless the options say where the run begins, a failed one repeats only what has failed.
    async fn restart_point(&self, run: &AnyRun) -> Result<RestartFrom<'_>, Failure> {
        if self.earlier {
            return Ok(RestartFrom::Earlier);
        }
        if let Some(step) = &self.from {
            return Ok(RestartFrom::Step(step));
        }
        let is_whole = self.from_beginning || self.input.is_some() || self.timeout.is_some();
        if is_whole || run.status().await? == Status::Completed {
            return Ok(RestartFrom::Beginning);
        }
        Ok(RestartFrom::Failure)
    }

    async fn restart(&self, run: &AnyRun, from: RestartFrom<'_>) -> Result<String, ClientError> {
        let restarted = restart_from(run, from).await;
        let has_default = self.from.is_none() && !self.from_beginning && !self.earlier;
        match restarted {
            // The run had another status when it was restarted under this id.
            Err(error) if has_default && is_refused(&error, codes::KEY_REUSED) => {
                let first = match from {
                    RestartFrom::Failure => RestartFrom::Beginning,
                    _ => RestartFrom::Failure,
                };
                restart_from(run, first).await
            }
            restarted => restarted,
        }
    }

    /// Names the effects that happen again. Asks only a person, so that scripts go on.
    fn confirm(
        &self,
        run: &AnyRun,
        from: RestartFrom<'_>,
        preview: &wire::RestartPreview,
    ) -> Result<bool, Failure> {
        for line in describe(from, preview) {
            output::eprint(line);
        }
        let is_harmless = preview.repeated.is_empty()
            && preview.leftovers.is_empty()
            && preview.open_child_runs.is_empty();
        if self.yes || is_harmless || !terminal::is_interactive() {
            return Ok(true);
        }
        terminal::confirm(&format!("Restart {}?", run.id()))
    }
}

fn is_refused(error: &ClientError, with: Code) -> bool {
    matches!(error, ClientError::Refused { code, .. } if code == with.id)
}

fn describe(from: RestartFrom<'_>, preview: &wire::RestartPreview) -> Vec<String> {
    let repeated = &preview.repeated;
    let mut lines = vec![match repeated.as_slice() {
        [] => "No effect happens again.".to_owned(),
        _ => "These steps run again:".to_owned(),
    }];
    lines.extend(repeated.iter().map(describe_effect));
    lines.extend(describe_leftovers(from, preview));
    lines.extend(preview.kept_child_runs.iter().map(|child| {
        format!("Child run {child} is kept and does not run again, unless it gets another input.")
    }));
    lines.extend(preview.open_child_runs.iter().map(|child| {
        format!("Child run {child} is still open, so it cannot start again; first wait for its end, or cancel it.")
    }));
    if preview.incomplete {
        lines.push(
            "Others may run again as well, because a part of the journal is deleted.".to_owned(),
        );
    }
    let (earlier, version) = (preview.earlier_version, preview.version);
    if from != RestartFrom::Beginning && earlier != version {
        lines.push(format!(
            "The kept results are from v{earlier}, and the run continues with v{version}."
        ));
    }
    lines
}

fn describe_leftovers(from: RestartFrom<'_>, preview: &wire::RestartPreview) -> Vec<String> {
    let listed = &preview.leftovers;
    if listed.is_empty() {
        return Vec::new();
    }
    let (recognized_by, other) = match from {
        RestartFrom::Failure | RestartFrom::Earlier => (
            "input or key name",
            "Without a key name, a call with another input",
        ),
        _ => ("key name", "A call with another key name"),
    };
    let mut lines = vec![format!(
        "The restart takes over these leftovers, if a call has the same {recognized_by}:"
    )];
    let described = listed.iter().map(leftovers::describe);
    lines.extend(described.map(|text| format!("  {}", output::one_line(text))));
    if preview.leftovers.len() >= leftovers::LISTED_MAX {
        lines.push("  There may be more.".to_owned());
    }
    if listed
        .iter()
        .any(|leftover| leftover.state() != wire::EffectState::Undone)
    {
        lines.push(format!(
            "{other} gets a new key, although the old effect may stand."
        ));
    }
    lines
}

fn describe_effect(effect: &wire::RepeatedEffect) -> String {
    use wire::EffectState;
    let (name, entry) = (&effect.name, effect.entry);
    let calls = match effect.count {
        1 => format!("{name} (#{entry})"),
        count => format!("{name}, {count} times (from #{entry})"),
    };
    let what = match effect.child_run.as_str() {
        "" => calls,
        child => format!("child run {child}: {calls}"),
    };
    let state = match effect.state() {
        EffectState::Done => "completed, so its effect happens a second time",
        EffectState::Unclear | EffectState::Unspecified => {
            "without a clear answer, so it may have happened"
        }
        EffectState::Failed => "failed",
        EffectState::Undone => "undone, or not begun",
    };
    format!("  {what}{}: {state}", describe_items(effect))
}

/// Names the failed items of a map, as in `, items 3, 17`.
fn describe_items(effect: &wire::RepeatedEffect) -> String {
    let items = effect.failed_items.iter().map(ToString::to_string);
    let mut items: Vec<String> = items.collect();
    let noun = match items.len() {
        0 => return String::new(),
        1 => "item",
        _ => "items",
    };
    if items.len() < effect.count as usize {
        items.push("…".to_owned());
    }
    format!(", {noun} {}", items.join(", "))
}

async fn restart_from(run: &AnyRun, from: RestartFrom<'_>) -> Result<String, ClientError> {
    let ((_, reply), from) = match from {
        RestartFrom::Beginning => return Ok(restarted(run, &run.restart().await?.1)),
        RestartFrom::Step(step) => (run.restart_from(step).await?, step),
        RestartFrom::Earlier => (run.restart_earlier().await?, "the earlier state"),
        _ => (run.restart_from_failure().await?, "what had failed"),
    };
    let (id, generation, version) = (run.id(), reply.generation, reply.version);
    Ok(format!(
        "Restarted {id} from {from} with v{version} (generation {generation})"
    ))
}

/// Says that a run has begun at its beginning.
fn restarted(run: &AnyRun, reply: &wire::StartReply) -> String {
    format!("Restarted {} (generation {})", run.id(), reply.generation)
}

/// Starts a finished run again, with everything that it was started with, except for another input or timeout.
async fn start_again(
    client: &Client,
    run: &AnyRun,
    request_id: &str,
    other_input: Option<&str>,
    other_timeout: Option<Duration>,
) -> Result<String, Failure> {
    let (id, description) = (run.id(), run.describe_with_input().await?);
    let summary = description.summary.unwrap_or_default();
    let is_open = summary.ended_unix_ms == 0;
    let current = (summary.workflow.as_str(), id, &description.input[..]);
    if is_open && !was_started_under(client, request_id, current).await {
        let status = words::status(Status::of(summary.status()));
        let message = format!("run {id} is {status}; only a finished run can be restarted");
        return Err(Failure::new(Exit::Conflict, message));
    }
    if id.contains('~') && !summary.parent_run_id.is_empty() {
        let message = format!(
            "run {id} is a child run, which keeps the input and timeout that its parent has chosen; restart it without --input and --timeout"
        );
        return Err(Failure::new(Exit::Conflict, message));
    }
    let input = other_input.or_else(|| std::str::from_utf8(&description.input).ok());
    let input = input.filter(|input| holdfast_proto::json::value(input).is_ok());
    let input = input.ok_or_else(|| {
        Failure::error(format!(
            "the input of run {id} is not JSON; restart it without --timeout, or with the program that started it"
        ))
    })?;
    let start = client.start_text(&summary.workflow, id, input);
    let attributes = summary.attributes.iter();
    let attributes =
        attributes.filter_map(|attribute| Some((&attribute.name, Attribute::of(attribute)?)));
    let start = attributes.fold(start, |start, (name, value)| start.attribute(name, value));
    let mut start = start.priority(summary.priority);
    if !summary.tenant.is_empty() {
        start = start.tenant(summary.tenant);
    }
    if !summary.serial_key.is_empty() {
        start = start.serial_key(summary.serial_key);
    }
    let timeout = other_timeout.unwrap_or(Duration::from_millis(description.timeout_ms));
    if !timeout.is_zero() {
        start = start.timeout(timeout);
    }
    let start = start.if_ended(Ended::NewGeneration).under(request_id);
    let (_, reply) = start.send().await?;
    Ok(restarted(run, &reply))
}

/// Whether an open run was started again under this key before. Then the key cannot be used for another start, not even
/// for this one, which changes nothing.
async fn was_started_under(
    client: &Client,
    request_id: &str,
    (workflow, id, input): (&str, &str, &[u8]),
) -> bool {
    let Ok(input) = std::str::from_utf8(input) else {
        return false;
    };
    let start = client.start_text(workflow, id, input).under(request_id);
    let started = start.send().await;
    matches!(started, Err(ClientError::Refused { code, .. }) if code == codes::KEY_REUSED.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_names_failed_items_and_the_children_that_do_not_run_again() {
        let mails = wire::RepeatedEffect {
            name: "mail".to_owned(),
            state: wire::EffectState::Failed.into(),
            count: 2,
            failed_items: vec![3, 17],
            ..Default::default()
        };
        let preview = wire::RestartPreview {
            repeated: vec![mails],
            kept_child_runs: vec!["fly".to_owned()],
            open_child_runs: vec!["book".to_owned()],
            ..Default::default()
        };
        let lines = describe(RestartFrom::Failure, &preview);
        assert_eq!(lines[1], "  mail, 2 times (from #0), items 3, 17: failed");
        assert!(lines[2].starts_with("Child run fly is kept"), "{lines:?}");
        assert!(
            lines[3].starts_with("Child run book is still open"),
            "{lines:?}"
        );
    }
}
