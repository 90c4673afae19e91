//! `holdfast batch`: starts many runs or applies one change to them, after it has counted them and asked for confirmation.

mod listed;
mod restarts;
mod start;

use std::{collections::HashSet, path::PathBuf, pin::pin};

use clap::builder::{NonEmptyStringValueParser, TypedValueParser};
use futures::{Stream, StreamExt};
use holdfast::{Client, ClientError, Each, RestartFrom, Status};
use serde_json::Value;

use super::{
    create_private,
    listing::Filter,
    run_id::{ids_in_file, without_repeats},
};
use crate::{
    json,
    output::{self, Exit, Failure, Format, shell_word},
    parse,
    progress::Progress,
    settings::Globals,
    signals, terminal, words,
};
use listed::Checked;

/// Runs listed before the confirmation.
const LISTED_MAX: usize = 3;
/// Refusals that are printed one by one.
const PRINTED_REFUSALS_MAX: usize = 10;

#[derive(clap::Subcommand)]
pub enum Batch {
    /// Start a run for each row of a CSV file or each object of a JSON file
    #[command(
        after_help = "Examples:\n  holdfast batch start invoices.csv --workflow invoice --dry-run\n  holdfast batch start orders.jsonl --workflow order --id-column number --id-prefix order- --yes"
    )]
    Start(Box<start::Start>),
    #[command(flatten)]
    Change(Box<Change>),
}

impl Batch {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        match self {
            Self::Start(start) => {
                let client = super::client(globals).await?;
                Box::pin(start.call(&client, globals.output)).await
            }
            Self::Change(change) => change.call(globals).await,
        }
    }
}

#[derive(clap::Subcommand)]
pub enum Change {
    /// Cancel runs and undo their completed steps
    #[command(
        after_help = "Examples:\n  holdfast batch cancel --workflow order --attr customer=ada --dry-run\n  holdfast batch cancel --status waiting --reason 'shop closed' --yes"
    )]
    Cancel {
        /// Stored with the runs
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        #[command(flatten)]
        selection: Selection,
    },
    /// Pause runs until they are resumed
    #[command(
        after_help = "Examples:\n  holdfast batch pause --activity retrying --step charge-payment --reason 'the bank is down'\n  holdfast batch pause --workflow order --dry-run"
    )]
    Pause {
        /// Stored with the runs
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        #[command(flatten)]
        selection: Selection,
    },
    /// Resume paused and quarantined runs
    #[command(
        after_help = "Examples:\n  holdfast batch resume --workflow order --dry-run\n  holdfast batch resume --status paused --reason 'ERP is back'"
    )]
    Resume {
        /// Stored with the runs
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        #[command(flatten)]
        selection: Selection,
    },
    /// Retry failed steps now
    #[command(
        after_help = "Examples:\n  holdfast batch retry --workflow order\n  holdfast batch retry --status paused --step charge-payment",
        mut_arg("step", |step| step.help("Retry only steps with this name"))
    )]
    Retry {
        #[command(flatten)]
        selection: Selection,
    },
    /// Restart finished runs; without --status, those that failed or timed out
    #[command(
        after_help = "Examples:\n  holdfast batch restart --attr customer=ada --dry-run\n  holdfast batch restart --step charge-payment --ended-after 2h"
    )]
    Restart {
        /// Repeat only what has failed or was undone [default]
        #[arg(long, conflicts_with_all = ["from", "from_beginning"])]
        from_failure: bool,
        /// Keep the results before the step with this name
        #[arg(long, value_name = "STEP", conflicts_with = "from_beginning", value_parser = NonEmptyStringValueParser::new().try_map(parse::step_name))]
        from: Option<String>,
        /// Keep no results
        #[arg(long)]
        from_beginning: bool,
        #[command(flatten)]
        selection: Selection,
    },
    /// Delete finished runs and their child runs, with all of their data and their ids
    #[command(
        after_help = "Examples:\n  holdfast batch delete --attr customer=ada --dry-run\n  holdfast batch delete --attr customer=ada --reason 'ticket 4711' --yes"
    )]
    Delete {
        /// Stored in the audit log
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        #[command(flatten)]
        selection: Selection,
    },
    /// Send a signal to runs
    #[command(
        after_help = "Examples:\n  holdfast batch signal reload --workflow order\n  holdfast batch signal price '{\"cents\":4200}' --attr sku=widget"
    )]
    Signal {
        /// Name of the signal
        name: String,
        /// Payload: JSON, @FILE, or - for stdin
        #[arg(allow_negative_numbers = true)]
        payload: Option<String>,
        #[command(flatten)]
        selection: Selection,
    },
}

/// Which runs to change.
#[derive(Clone, clap::Args)]
pub struct Selection {
    #[command(flatten)]
    filter: Filter,
    /// All runs, instead of a filter
    #[arg(long)]
    all: bool,
    /// File with run ids, one per line, or - for stdin; replaces the filters
    #[arg(long, value_name = "FILE", conflicts_with = "all")]
    runs: Option<PathBuf>,
    /// Maximum number of runs
    #[arg(long, default_value_t = 100_000)]
    limit: usize,
    /// Continue the batch with this id; no run is changed twice
    #[arg(long, value_parser = NonEmptyStringValueParser::new().try_map(parse::id))]
    id: Option<String>,
    /// Show how many runs match, without changing them
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl Selection {
    /// Refuses a selection that matches nothing, and one without a filter, so that a forgotten flag does not change
    /// every run.
    fn check(&self, verb: &str) -> Result<(), Failure> {
        if self.limit == 0 {
            return Err(Failure::usage("--limit must be at least 1"));
        }
        let mut filter = self.filter.clone();
        if verb == "retry" {
            filter.step = None; // it also says what is retried in the runs
        }
        let instead = if self.all { "--all" } else { "--runs" };
        match (self.all || self.runs.is_some(), filter.is_empty()) {
            (true, false) => Err(Failure::usage(format!(
                "{instead} cannot be used with a filter; leave out {instead} or {filter}"
            ))),
            (false, _) if self.filter.is_empty() => Err(Failure::usage(format!(
                "batch {verb} needs a filter, such as --workflow, --status, --attr or --parent; or --all for every run"
            ))),
            _ => Ok(()),
        }
    }

    /// The filter as it has to be typed.
    fn flags(&self) -> String {
        match &self.runs {
            Some(file) => format!("--runs {}", shell_word(&file.to_string_lossy())),
            None if self.filter.is_empty() => "--all".to_owned(),
            None => self.filter.to_string(),
        }
    }

    /// The selected runs, and at least one more if there are more than the limit.
    async fn find(
        &mut self,
        client: &Client,
        batch: &holdfast::Batch,
        verb: &str,
    ) -> Result<Vec<String>, Failure> {
        if let Some(file) = &self.runs {
            return Ok(without_repeats(ids_in_file(file)?));
        }
        if verb == "retry" {
            // Its step selects runs only if nothing else does, so that a misspelled one ends with "no run was changed".
            let step = self.filter.step.take();
            self.filter.step = step.filter(|_| !self.all && self.filter.is_empty());
        }
        self.filter.resolve_types(client).await?;
        let at_most = self.limit.saturating_add(1);
        Ok(batch.find(self.filter.runs(client), at_most).await?)
    }
}

impl Change {
    async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let id = self.selection().id.clone();
        let id = id.unwrap_or_else(Client::request_id);
        let (verb, batch) = match &self {
            Self::Cancel { reason, .. } => {
                ("cancel", client.batch(&id, Each::Cancel(reason.clone())))
            }
            Self::Resume { reason, .. } => {
                ("resume", client.batch(&id, Each::Resume(reason.clone())))
            }
            Self::Pause { reason, .. } => ("pause", client.pause_batch(&id, reason)),
            Self::Delete { reason, .. } => ("delete", client.delete_batch(&id, reason)),
            Self::Retry { selection } => {
                let step = selection.filter.step.clone();
                ("retry", client.batch(&id, Each::Retry(step)))
            }
            Self::Restart {
                from,
                from_beginning,
                ..
            } => {
                let from = match from {
                    Some(step) => RestartFrom::Step(step),
                    None if *from_beginning => RestartFrom::Beginning,
                    None => RestartFrom::Failure,
                };
                ("restart", client.restart_batch(&id, from))
            }
            Self::Signal { name, payload, .. } => {
                let payload = parse::optional_json(payload.as_deref())?;
                (
                    "signal",
                    client.batch(&id, Each::SignalText(name.clone(), payload)),
                )
            }
        };
        let selection = self.selection().clone();
        apply(&client, verb, batch, id, selection, globals.output).await
    }

    fn selection(&self) -> &Selection {
        match self {
            Self::Cancel { selection, .. }
            | Self::Pause { selection, .. }
            | Self::Resume { selection, .. }
            | Self::Retry { selection }
            | Self::Restart { selection, .. }
            | Self::Delete { selection, .. }
            | Self::Signal { selection, .. } => selection,
        }
    }
}

#[derive(Default)]
struct Outcome {
    changed: usize,
    /// The changed runs, if the output is one JSON value.
    listed: Vec<Value>,
    refused: usize,
    /// The runs that were changed or have refused the change.
    settled: HashSet<String>,
    /// The last error after which a run is left: it may have been changed, or was not changed for a reason that may pass.
    error: Option<ClientError>,
    is_interrupted: bool,
}

impl Outcome {
    /// Those of the selected runs that may not have been changed.
    fn left(&self, mut runs: Vec<String>) -> Vec<String> {
        runs.retain(|run| !self.settled.contains(run));
        runs
    }
}

async fn apply(
    client: &Client,
    verb: &str,
    batch: holdfast::Batch,
    id: String,
    mut selection: Selection,
    format: Format,
) -> Result<(), Failure> {
    selection.check(verb)?;
    let typed_id = selection.id.take();
    let statuses = &selection.filter.status;
    if !statuses.is_empty() && !statuses.iter().any(|status| batch.fits(*status)) {
        let statuses: Vec<String> = statuses.iter().copied().map(words::status).collect();
        let status = statuses.join(" or ");
        output::eprint(format!("{verb}: not possible for runs that are {status}"));
        print_json(format, Vec::new());
        return Ok(());
    }
    let mut runs = selection.find(client, &batch, verb).await?;
    let flags = selection.flags();
    let has_more = runs.len() > selection.limit;
    runs.truncate(selection.limit);
    // Listed runs that do not match get the change as well, because this batch may have changed them before it was cut off.
    let checked = match selection.runs {
        Some(_) => Checked::of_list(client, &batch, &runs).await?,
        None => Checked::of_filter(runs.clone()),
    };
    let count = runs.len();
    output::eprint(format!("{verb}: {}", describe(&checked.matching, &flags)));
    checked.describe_others().iter().for_each(output::eprint);
    if has_more {
        output::eprint(format!(
            "More runs match; --limit selects the first {count}"
        ));
    }
    if count == 0 {
        selection.filter.report_unknown_workflow(client).await;
    }
    for line in restarts::describe(batch.preview_restarts(checked.matching.clone())).await? {
        output::eprint(line);
    }
    if count == 0 || selection.dry_run {
        print_json(format, Vec::new());
        return Ok(());
    }
    if !selection.yes && !terminal::confirm_runs(verb, checked.matching.len(), "--dry-run")? {
        print_json(format, Vec::new());
        return Ok(());
    }
    if typed_id.is_none() {
        output::eprint(format!(
            "If this command is cut off, repeat it with --id {id}: no run is changed twice"
        ));
    }
    let progress = Progress::bar(verb, count as u64);
    let changes = batch.change(runs.clone());
    let outcome = record(changes, &progress, signals::interrupted(), format).await;
    drop(progress);
    let left = outcome.left(runs);
    print_json(format, outcome.listed);
    let (changed, refused) = (outcome.changed, outcome.refused);
    output::eprint(format!("{verb}: {changed} changed, {refused} not changed"));
    let count = words::count(left.len(), "run");
    match outcome.error {
        _ if outcome.is_interrupted => Err(Failure::error(format!(
            "interrupted with {count} left; {}",
            how_to_continue(&left, &id)
        ))),
        Some(error) => {
            let advice = how_to_continue(&left, &id);
            output::eprint(format!("{verb}: {count} left; {advice}"));
            Err(error.into())
        }
        None => check_refusals(verb, changed, refused),
    }
}

/// Saves the ids of the runs that are left, and says how to continue with them. The filter may match other runs by now: new
/// ones have started, and changed ones may no longer match.
fn how_to_continue(left: &[String], id: &str) -> String {
    let name = format!("holdfast-batch-{}.txt", Client::request_id());
    let file = std::env::temp_dir().join(name);
    let saved = create_private(&file, (left.join("\n") + "\n").as_bytes());
    let (file, id) = (file.display().to_string(), shell_word(id));
    match saved {
        Ok(()) => format!(
            "to continue, repeat the command with --runs {} --id {id} instead of its filter: no run is changed twice",
            shell_word(&file)
        ),
        Err(cause) => format!(
            "their ids could not be saved in {file}: {cause}; to continue, repeat the command with --id {id}, first with --dry-run, \
             because the filter may match other runs by now"
        ),
    }
}

/// Prints the changed runs if the output is one JSON value.
fn print_json(format: Format, changed: Vec<Value>) {
    if format == Format::Json {
        // The summary follows even if stdout is closed.
        let _ = output::try_print(format_args!("{:#}", Value::Array(changed)));
    }
}

/// Fails if runs have refused the change. The harness `jepsen` looks for these texts.
fn check_refusals(verb: &str, changed: usize, refused: usize) -> Result<(), Failure> {
    if changed == 0 {
        let message = format!("{verb}: no run was changed");
        return Err(Failure::new(Exit::Conflict, message));
    }
    // Most runs have no failed step, and a retry is not meant for them.
    if refused == 0 || verb == "retry" {
        return Ok(());
    }
    let runs = words::count(refused, "run");
    Err(Failure::error(format!(
        "{verb}: {runs} could not be changed"
    )))
}

/// Prints each run that is changed with its new status, until all are or the user interrupts the batch. It continues if
/// stdout is closed, as behind `| head`.
async fn record(
    mut changes: impl Stream<Item = (String, Result<Status, ClientError>)> + Unpin,
    progress: &Progress,
    interrupted: impl Future<Output = ()>,
    format: Format,
) -> Outcome {
    let mut outcome = Outcome::default();
    let mut interrupted = pin!(interrupted);
    let mut is_stdout_open = true;
    loop {
        let change = tokio::select! {
            biased;
            change = changes.next() => change,
            () = &mut interrupted => {
                outcome.is_interrupted = true;
                return outcome;
            }
        };
        let Some((run, result)) = change else {
            return outcome;
        };
        progress.advance();
        match result {
            Ok(status) => {
                outcome.changed += 1;
                outcome.settled.insert(run.clone());
                let change = serde_json::json!({ "id": run, "status": json::status(status) });
                let line = match format {
                    Format::Table => format!("{run} {}", words::status(status)),
                    Format::Id => run,
                    Format::Jsonl => change.to_string(),
                    Format::Json => {
                        outcome.listed.push(change);
                        continue;
                    }
                };
                progress.suspend(|| {
                    is_stdout_open = is_stdout_open && output::try_print(line).is_ok();
                });
            }
            Err(error) if is_refused_by_run(&error) => {
                outcome.refused += 1;
                if outcome.refused <= PRINTED_REFUSALS_MAX {
                    let error = output::one_line(error);
                    progress.suspend(|| output::eprint(format!("{run}: not changed: {error}")));
                }
                outcome.settled.insert(run);
            }
            Err(error) => outcome.error = Some(error),
        }
    }
}

/// Whether only this run has refused the change. Any other reason, such as a full disk, concerns all runs and may pass.
fn is_refused_by_run(error: &ClientError) -> bool {
    match error {
        ClientError::NotFound(_) => true,
        ClientError::Refused { code, .. } => Exit::from_error_code(code) != Exit::Error,
        _ => false,
    }
}

/// Writes a line such as `2 runs match --workflow order: order-2, order-1`.
fn describe(runs: &[String], flags: &str) -> String {
    match runs.len() {
        0 => format!("no runs match {flags}"),
        1 => format!("1 run matches {flags}: {}", runs[0]),
        count => {
            let first = words::first_names(runs, LISTED_MAX);
            format!("{count} runs match {flags}: {first}")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::Parser;
    use futures::stream;

    use super::*;
    use crate::ClientCommand;

    #[derive(Parser)]
    struct Cli {
        #[command(subcommand)]
        command: ClientCommand,
    }

    #[test]
    fn a_batch_fails_if_runs_refuse_the_change() {
        let exit = |verb, changed, refused| match check_refusals(verb, changed, refused) {
            Ok(()) => Exit::Done,
            Err(failure) => failure.exit,
        };
        assert_eq!(exit("cancel", 3, 0), Exit::Done);
        assert_eq!(exit("cancel", 2, 1), Exit::Error);
        assert_eq!(exit("cancel", 0, 3), Exit::Conflict, "nothing was changed");
        assert_eq!(exit("retry", 2, 1), Exit::Done);
        assert_eq!(exit("retry", 0, 3), Exit::Conflict);
    }

    #[tokio::test]
    async fn an_interrupted_batch_reports_what_it_has_changed() {
        let first = ("order-1".to_owned(), Ok(Status::Cancelled));
        let changes = stream::iter([first]).chain(stream::pending());
        let progress = Progress::bar("cancel", 2);
        let interrupted = std::future::ready(());
        let outcome = record(changes, &progress, interrupted, Format::Table).await;
        assert_eq!((outcome.changed, outcome.is_interrupted), (1, true));
    }

    #[tokio::test]
    async fn an_interrupted_batch_continues_with_exactly_the_runs_that_are_left() {
        let runs = ["order-4", "order-3", "order-2", "order-1"].map(str::to_owned);
        let results = [
            Ok(Status::Waiting), // It still matches the filter.
            Err(ClientError::Unavailable("no leader".to_owned())),
            Err(ClientError::NotFound("no run order-2".to_owned())),
        ];
        let changes = stream::iter(runs.clone().into_iter().zip(results));
        let changes = changes.chain(stream::pending());
        let (progress, interrupted) = (Progress::bar("signal", 4), std::future::ready(()));
        let outcome = record(changes, &progress, interrupted, Format::Table).await;
        let left = outcome.left(runs.to_vec());
        assert_eq!(left, ["order-3", "order-1"]);

        let advice = how_to_continue(&left, "b1");
        let (_, flags) = advice.split_once("with --runs ").unwrap();
        let (file, _) = flags.split_once(" --id b1 ").unwrap();
        let line = format!("holdfast batch signal reload --limit 4 --id b1 --runs {file}");
        assert!(Cli::try_parse_from(line.split(' ')).is_ok());
        let saved = ids_in_file(Path::new(file)).unwrap();
        std::fs::remove_file(file).unwrap();
        assert_eq!(saved, left);
    }

    #[tokio::test]
    async fn a_batch_continues_with_the_runs_that_a_full_disk_has_refused() {
        let runs = ["order-2", "order-1"].map(str::to_owned);
        let refused = |code: &str| {
            Err(ClientError::Refused {
                code: code.to_owned(),
                message: String::new(),
            })
        };
        let results = [refused("HF1004"), refused("HF2002")];
        let changes = stream::iter(runs.clone().into_iter().zip(results));
        let (progress, interrupted) = (Progress::bar("signal", 2), std::future::pending());
        let outcome = record(changes, &progress, interrupted, Format::Table).await;
        assert_eq!(outcome.left(runs.to_vec()), ["order-2"]);
        assert_eq!((outcome.refused, outcome.error.is_some()), (1, true));
    }

    #[test]
    fn a_batch_needs_either_a_filter_or_all_runs_or_a_file() {
        #[derive(Parser)]
        struct Flags {
            #[command(flatten)]
            selection: Selection,
        }
        let is_accepted = |verb, flags: &str| {
            let flags = Flags::try_parse_from([verb].into_iter().chain(flags.split(' ')));
            flags.is_ok_and(|flags| flags.selection.check(verb).is_ok())
        };
        for filter in [
            "--workflow order",
            "--ended-after 1h",
            "--text ada",
            "--step charge",
        ] {
            assert!(is_accepted("cancel", filter), "{filter}");
            assert!(
                !is_accepted("cancel", &format!("--all {filter}")),
                "{filter}"
            );
            assert!(
                !is_accepted("cancel", &format!("--runs ids {filter}")),
                "{filter}"
            );
        }
        assert!(!is_accepted("cancel", "--yes"));
        assert!(is_accepted("retry", "--all --step charge"));
        assert!(is_accepted("retry", "--runs ids --step charge"));
    }

    #[test]
    fn a_batch_retries_steps_by_their_names_because_numbers_differ_between_runs() {
        let command = |step| {
            let typed = ["holdfast", "batch", "retry", "--all", "--step", step];
            Cli::try_parse_from(typed).map(drop)
        };
        assert!(command("charge-payment").is_ok());
        let refused = command("#3").unwrap_err().to_string();
        assert!(refused.contains("use the name of the step"), "{refused}");
    }

    #[tokio::test]
    async fn changed_runs_are_one_json_value_with_their_statuses() {
        let changes = stream::iter([("order-1".to_owned(), Ok(Status::TimedOut))]);
        let progress = Progress::bar("cancel", 1);
        let outcome = record(changes, &progress, std::future::pending(), Format::Json).await;
        let expected = serde_json::json!({ "id": "order-1", "status": "timed_out" });
        assert_eq!(outcome.listed, [expected]);
    }
}
