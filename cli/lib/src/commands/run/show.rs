//! `holdfast run show`: prints the details of a run, and its journal if requested.

use std::{iter, num::NonZeroU32};

use holdfast::{Attribute, Client, Status, wire};
use holdfast_proto::resources::{journal::JournalRow, runs::Run};
use serde::Serialize;

use super::{EXPLAIN_TIMEOUT, children, journal, streams};
use crate::{
    commands::{
        leftovers,
        run_id::{AnyRun, Generation},
    },
    json,
    output::{self, Failure, Format, escaped, one_line, shell_operand, shell_word},
    terminal, time, words,
};

/// Nodes list no more changes of a run.
const CHANGES_MAX: usize = 20;

/// How many stuck steps get a command of their own. `run show` lists all.
const STUCK_SHOWN_MAX: usize = 5;

/// The stored reasons for which a step is held although it has had its effect.
const DONE_WITHOUT_OUTPUT: [&str; 2] = [
    "the step is done, but",
    "it has completed in an earlier try",
];

/// Begins the leftover that stands for a try of which nothing is known. No call can be the same as it.
const FORGOTTEN_TRY: &str = "what an earlier try has done";

#[derive(clap::Args)]
pub struct Include {
    /// Include the journal
    #[arg(long)]
    journal: bool,
    /// Include inputs and outputs
    #[arg(long)]
    payloads: bool,
    /// Include only the newest rows of the journal
    #[arg(long, value_name = "ROWS")]
    tail: Option<NonZeroU32>,
    #[command(flatten)]
    generation: Generation,
}

#[derive(Serialize)]
struct RunWithJournal {
    #[serde(flatten)]
    run: Run,
    #[serde(skip_serializing_if = "Option::is_none")]
    journal: Option<Vec<JournalRow>>,
}

pub(crate) async fn show(
    client: &Client,
    run: &AnyRun,
    format: Format,
    include: &Include,
) -> Result<(), Failure> {
    let history = include.generation.of(run);
    let options = wire::GetRequest {
        input: include.payloads,
        // A large output would fill the terminal.
        without_large: !include.payloads && matches!(format, Format::Table | Format::Id),
        ..Default::default()
    };
    let description = history.describe(options).await?;
    let has_journal = include.journal || include.tail.is_some();
    let rows = if has_journal {
        let tail = include.tail.map_or(u32::MAX, NonZeroU32::get);
        let from = description.journal_rows.saturating_sub(tail);
        history.journal_from(from, include.payloads).await?
    } else {
        Vec::new()
    };
    if format == Format::Table {
        let lines = lines(&description, include.payloads);
        lines.iter().for_each(output::print);
        let generation = include.generation.number;
        if generation.is_none() {
            stream_lines(run).await.iter().for_each(output::print);
        }
        history_lines(run.id(), &description, generation).for_each(output::print);
        if description.has_failed_attempts && status_of(&description) != Status::Completed {
            let attempts = history.failed_attempts().await?;
            traceback_lines(&attempts).iter().for_each(output::print);
        }
        // The children are those of the ID, and not of a generation.
        if generation.is_none() {
            let children = children::lines(client, run.id()).await?;
            if !children.is_empty() {
                output::print("children");
                children.iter().for_each(output::print);
            }
        }
        journal::lines(&rows).iter().for_each(output::print);
        return Ok(());
    }
    let rows = rows.into_iter().map(JournalRow::from);
    let value = RunWithJournal {
        run: description.into(),
        journal: has_journal.then(|| rows.collect()),
    };
    output::print_item(format, run.id(), &json::Sorted(value));
    Ok(())
}

fn status_of(run: &wire::RunDescription) -> Status {
    Status::of(run.summary.clone().unwrap_or_default().status())
}

/// The details of a run are also printed if its streams cannot be read in time.
async fn stream_lines(run: &AnyRun) -> Vec<String> {
    let listed = tokio::time::timeout(EXPLAIN_TIMEOUT, run.streams()).await;
    let listed = listed.ok().and_then(Result::ok).unwrap_or_default();
    listed.iter().map(streams::line).collect()
}

/// The traceback of the attempt that has failed last, if its worker has sent one.
fn traceback_lines(attempts: &[wire::FailedAttempt]) -> Vec<String> {
    let last = attempts.iter().max_by_key(|attempt| attempt.ended_unix_ms);
    let Some(last) = last.filter(|last| !last.traceback.is_empty()) else {
        return Vec::new();
    };
    let heading = format!("traceback  of attempt {} of {}", last.attempt, last.name);
    let indented = last.traceback.lines().map(|line| format!("  {line}"));
    let lines = iter::once(heading).chain(indented);
    lines.map(|line| escaped(&line)).collect()
}

fn lines(run: &wire::RunDescription, payloads: bool) -> Vec<String> {
    let summary = run.summary.clone().unwrap_or_default();
    let status = status_of(run);
    let (id, workflow) = (
        &summary.run_id,
        words::workflow(&summary.workflow, summary.version),
    );
    let starts = summary.starts_unix_ms;
    let began = if status == Status::Scheduled || starts > 0 {
        "created"
    } else {
        "started"
    };
    let mut lines = vec![
        format!("{id}  {workflow}  {}", terminal::status(status)),
        format!("{began} {}", time::display(summary.started_unix_ms)),
    ];
    if starts > 0 {
        lines.push(format!("starts {}", time::date(starts)));
    }
    if run.timeout_ms > 0 {
        lines.push(format!("timeout  {}", time::exact(run.timeout_ms)));
    }
    for (name, text) in [
        ("parent", summary.parent_run_id.as_str()),
        ("reason", words::reason(&run.reason)),
        ("worker", run.worker.as_str()),
    ] {
        if !text.is_empty() {
            lines.push(format!("{name}  {}", one_line(text)));
        }
    }
    if let Some(entity) = &run.entity {
        lines.extend(entity_lines(id, entity));
    } else if payloads {
        let text = format!("input  {}", json::payload_text(&run.input));
        lines.push(escaped(&text));
    }
    if status == Status::Completed {
        lines.push(output_line(id, run));
    }
    if let Some(failure) = run.failure.as_ref().filter(|_| status == Status::Failed) {
        let text = format!("error  [{}] {}", failure.code, failure.message);
        lines.push(one_line(text));
    }
    lines.extend(summary.attributes.iter().filter_map(attribute_line));
    lines.extend(run.warnings.iter().map(|left_out| warning(run, left_out)));
    lines.extend(words::run_order(
        &summary.serial_key,
        summary.priority,
        &summary.tenant,
    ));
    lines.extend(super::overlap::lines(&summary));
    lines.extend(run.open.iter().map(open_entry));
    lines.extend(run.undos.iter().map(undo));
    lines.extend(second_try_lines(run, payloads));
    lines.extend(choice_lines(id, run));
    if run.signals_buffered > 0 {
        let (unread, names) = (run.signals_buffered, run.unread_signals.join(", "));
        lines.push(one_line(format!("signals  {unread} unread: {names}")));
    }
    lines.extend(run.open_requests.iter().map(open_requests));
    lines.extend(run.delayed_requests.iter().map(delayed_request));
    lines.extend(dead_letter_line(id, run));
    lines.extend(run.answers.iter().map(answer));
    lines.extend(run.changes.iter().map(change));
    if run.changes.len() >= CHANGES_MAX {
        let cut = format!("only the first {CHANGES_MAX} changes; `holdfast audit` lists all");
        lines.push(cut);
    }
    lines
}

/// The call for which a second try is paused, and the leftovers that it has not claimed.
fn second_try_lines(run: &wire::RunDescription, payloads: bool) -> Vec<String> {
    let unmatched = run.unmatched.iter().map(|call| {
        let operation = &call.operation;
        let line = format!("unmatched  {operation}: it may repeat one of these leftovers");
        (line, &call.input)
    });
    let listed = run.leftovers.iter().map(|leftover| {
        let (number, text) = (leftover.number, leftovers::describe(leftover));
        (format!("leftover  {number} {text}"), &leftover.input)
    });
    let lines = unmatched.chain(listed).flat_map(|(line, input)| {
        let input = payloads.then(|| format!("  input  {}", leftovers::input(input)));
        iter::once(line).chain(input)
    });
    lines.map(|line| escaped(&line)).collect()
}

/// The commands with which a person decides about an unmatched call.
fn choice_lines(id: &str, run: &wire::RunDescription) -> Vec<String> {
    if run.unmatched.is_none() {
        return Vec::new();
    }
    let id = shell_operand(id);
    let all = run.leftovers.iter();
    let known: Vec<_> = all
        .filter(|leftover| !leftover.operation.starts_with(FORGOTTEN_TRY))
        .collect();
    let number = match known.as_slice() {
        [] => None,
        [only] => Some(only.number.to_string()),
        _ => Some("NUMBER".to_owned()),
    };
    // Options cannot follow the `--` that an id with a leading dash needs.
    let command = |verb: &str, option: &str| {
        if id.starts_with("-- ") {
            return format!("holdfast run {verb} {option} {id}");
        }
        format!("holdfast run {verb} {id} {option}")
    };
    let same = number.map(|number| command("resume", &format!("--same-as {number}")));
    let ways = [
        Some(format!(
            "to compare the inputs: {}",
            command("show", "--payloads")
        )),
        same.map(|same| format!("if it is the same effect: {same}")),
        Some(format!(
            "if it is a new effect: {}",
            command("resume", "--as-new")
        )),
    ];
    let ways = ways.iter().flatten();
    ways.map(|way| one_line(format!("choice  {way}"))).collect()
}

fn delayed_request(request: &wire::DelayedRequest) -> String {
    let (name, sender, target) = (
        &request.name,
        &request.sender_run_id,
        &request.target_run_id,
    );
    one_line(format!(
        "later  request {name} from {sender} to {target}, due {}",
        time::date(request.due_unix_ms)
    ))
}

/// The other losses are among the warnings.
fn dead_letter_line(id: &str, run: &wire::RunDescription) -> Option<String> {
    let count: u64 = run.losses.iter().map(|loss| loss.dead_letters).sum();
    (count > 0).then(|| {
        format!(
            "dead letters  {count}; `holdfast dead-letter list {}` lists them",
            shell_operand(id)
        )
    })
}

fn attribute_line(attribute: &wire::Attribute) -> Option<String> {
    let value = Attribute::of(attribute)?;
    Some(escaped(&format!("attribute  {}={value}", attribute.name)))
}

fn entity_lines(id: &str, entity: &wire::EntityDescription) -> Vec<String> {
    let (id, revision) = (shell_operand(id), entity.revision);
    let mut lines = vec![
        one_line(format!(
            "entity  with handlers: {}",
            entity.handlers.join(", ")
        )),
        format!("state  revision {revision}; `holdfast run state {id}` prints it"),
    ];
    if !entity.request_in_progress.is_empty() {
        lines.push(one_line(format!(
            "handling  request {}",
            entity.request_in_progress
        )));
    }
    lines
}

/// The commands that show more of what has happened. `generation` is the one that was requested.
fn history_lines(
    id: &str,
    run: &wire::RunDescription,
    generation: Option<NonZeroU32>,
) -> impl Iterator<Item = String> {
    let (id, earlier) = (shell_operand(id), run.earlier_generation);
    let flag = generation.map_or(String::new(), |number| format!(" --generation {number}"));
    let attempts = run.has_failed_attempts.then(|| {
        format!("attempts  `holdfast step attempts{flag} {id}` lists those that have failed")
    });
    let restart = (earlier > 0).then(|| {
        format!(
            "restarted  `holdfast run show --generation {earlier} {id}` shows the run before that"
        )
    });
    attempts.into_iter().chain(restart)
}

/// The commands that continue a paused or quarantined run.
pub(super) fn ways_to_continue(run: &wire::RunDescription) -> Vec<String> {
    let summary = run.summary.clone().unwrap_or_default();
    let status = Status::of(summary.status());
    let continues_by_itself = run.reason.starts_with("its end waits for step ");
    if continues_by_itself || !matches!(status, Status::Paused | Status::Quarantined) {
        return Vec::new();
    }
    let id = shell_operand(&summary.run_id);
    let resume = format!("holdfast run resume {id}");
    let complete = |stuck: &Stuck| format!("holdfast step complete {id} {}", stuck.arguments);
    let mut ways = match stuck(run).as_slice() {
        // A plain resume would pause again. The explanation has the commands for the choice.
        [] if run.unmatched.is_some() => Vec::new(),
        [] if status == Status::Quarantined => vec![format!("once the cause is fixed: {resume}")],
        [] => vec![format!("to continue it: {resume}")],
        all if all.iter().any(|stuck| stuck.is_done) => {
            let done = all
                .iter()
                .filter(|stuck| stuck.is_done)
                .take(STUCK_SHOWN_MAX);
            done.map(|stuck| {
                format!(
                    "{} has had its effect, which a resume would repeat; to record its result: {}",
                    stuck.label,
                    complete(stuck)
                )
            })
            .collect()
        }
        [only] => vec![
            format!("to repeat {} once the cause is fixed: {resume}", only.label),
            format!("to record its result instead: {}", complete(only)),
        ],
        several => {
            let all = several.len();
            let repeat = format!("to repeat all {all} once the cause is fixed: {resume}");
            let record = several.iter().take(STUCK_SHOWN_MAX).map(|stuck| {
                let label = &stuck.label;
                format!(
                    "to record the result of {label} instead: {}",
                    complete(stuck)
                )
            });
            iter::once(repeat).chain(record).collect()
        }
    };
    if status == Status::Quarantined && ![0, summary.version].contains(&run.current_version) {
        let current = words::workflow(&summary.workflow, run.current_version);
        let own = summary.version;
        ways.insert(0, format!("it keeps v{own}; to continue with the current version: holdfast deploy move {id} {current} && {resume}"));
    }
    ways.extend(way_of_entity(run, &summary));
    ways
}

/// How a paused or quarantined entity can continue without a resume.
fn way_of_entity(run: &wire::RunDescription, summary: &wire::RunSummary) -> Option<String> {
    let id = shell_operand(&summary.run_id);
    match run.entity.as_ref()?.request_in_progress.as_str() {
        "" => summary.diverged.then(|| format!(
            "to repair its state instead: holdfast run state {id}, then holdfast run replace-state"
        )),
        // A request that is being undone is refused already.
        _ if run.undos.iter().any(|undo| undo.state == "held") => None,
        request => {
            let lasting = lasting_steps(run).map_or(String::new(), |steps| {
                format!(", which does not undo {steps}")
            });
            Some(format!(
                "to refuse its request instead{lasting}: holdfast run refuse {id} {}",
                shell_word(request)
            ))
        }
    }
}

/// What the request in progress has done that no undo takes back.
pub(super) fn lasting_steps(run: &wire::RunDescription) -> Option<String> {
    let steps = &run.entity.as_ref()?.lasting_steps;
    (!steps.is_empty()).then(|| steps.join(", "))
}

/// A step or an undo that waits for a person.
struct Stuck {
    label: String,
    /// The arguments of `holdfast step complete` after the run.
    arguments: String,
    /// Whether only its output is missing.
    is_done: bool,
}

/// The number selects a step if another open one has the same name.
fn stuck(run: &wire::RunDescription) -> Vec<Stuck> {
    let steps = run.open.iter().map(|open| (&open.name, open.entry));
    let undos = run.undos.iter().map(|undo| (&undo.undo, undo.entry));
    let all: Vec<(&String, u32)> = steps.chain(undos).collect();
    let describe = |name: &String, entry: u32, output: &str| {
        let is_unique = all.iter().filter(|(other, _)| *other == name).count() == 1;
        if is_unique && all.contains(&(name, entry)) {
            return Stuck {
                label: name.clone(),
                arguments: format!("{}{output}", shell_word(name)),
                is_done: false,
            };
        }
        Stuck {
            label: format!("{name} (#{entry})"),
            arguments: format!("'#{entry}'{output}"),
            is_done: false,
        }
    };
    let steps = run.open.iter().filter_map(|open| {
        let item = open.items.as_ref().map(|items| items.stuck_entry);
        let entry = item.unwrap_or(open.entry);
        let is_stuck = open.state == "held" || item.is_some_and(|item| item > 0);
        is_stuck.then(|| Stuck {
            is_done: DONE_WITHOUT_OUTPUT
                .iter()
                .any(|reason| open.last_error.contains(reason)),
            ..describe(&open.name, entry, " JSON")
        })
    });
    let undos = run.undos.iter().filter(|undo| undo.state == "held");
    let undos = undos.map(|undo| describe(&undo.undo, undo.entry, ""));
    steps.chain(undos).collect()
}

/// The output, or its size if the node has left it out.
fn output_line(id: &str, run: &wire::RunDescription) -> String {
    if run.output.is_empty() && run.output_bytes > 0 {
        let size = words::size(run.output_bytes.into());
        let id = shell_operand(id);
        return format!("output  {size}; `holdfast run result {id}` prints it");
    }
    let text = format!("output  {}", json::payload_text(&run.output));
    escaped(&text)
}

fn warning(run: &wire::RunDescription, warning: &wire::Warning) -> String {
    let (left_out, reason) = (&warning.left_out, &warning.reason);
    let not_left_out = ["sent request ", "earlier run ", "order of step "];
    if not_left_out
        .iter()
        .any(|beginning| left_out.starts_with(beginning))
        || (run.entity.is_some() && left_out.starts_with("request "))
    {
        return one_line(format!("warning  {left_out}: {reason}"));
    }
    one_line(format!("warning  {left_out} was left out: {reason}"))
}

fn open_entry(open: &wire::OpenStep) -> String {
    let kind = match open.state.as_str() {
        "timer" => "timer",
        "wait" => "wait",
        "receive" => "receive",
        "map" => "map",
        _ => "step",
    };
    let state = words::open(open);
    let saved = words::saved(open.saved_bytes, &open.saved);
    format!("{kind}  #{} {}: {state}{saved}", open.entry, open.name)
}

fn open_requests(open: &wire::OpenRequests) -> String {
    let (name, queued, received) = (&open.name, open.queued, open.received);
    one_line(format!(
        "requests  {name}: {queued} queued, {received} received without a reply"
    ))
}

fn undo(undo: &wire::OwedUndo) -> String {
    let state = words::undo(undo);
    let saved = words::saved(undo.saved_bytes, &undo.saved);
    format!(
        "undo  {} undoes {} (#{}): {state}{saved}",
        undo.undo, undo.step, undo.entry
    )
}

fn answer(answer: &wire::Answer) -> String {
    let by = match answer.by.as_str() {
        "" => "a token holder",
        name => name,
    };
    let when = time::display(answer.at_unix_ms);
    one_line(format!("answer  {} by {by} {when}", answer.signal))
}

fn change(record: &wire::AuditRecord) -> String {
    let (action, by, detail) = (&record.action, &record.by, &record.detail);
    let when = time::display(record.at_unix_ms);
    one_line(format!("change  {action} by {by} {when}: {detail}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_has_one_line_and_a_list_that_is_cut_says_so() {
        let run = wire::RunDescription {
            input: "{\n  \"note\": \"a b\u{202e}\"\n}".into(),
            changes: vec![wire::AuditRecord::default(); CHANGES_MAX],
            ..Default::default()
        };
        let lines = lines(&run, true);
        let input = r#"input  {"note":"a b\u{202e}"}"#;
        assert!(lines.iter().any(|line| line == input), "{lines:?}");
        let last = lines.last().unwrap();
        assert!(last.starts_with("only the first 20 changes"), "{last}");
    }

    #[test]
    fn a_run_that_has_not_started_shows_its_start_time_its_timeout_and_its_unread_signals() {
        let summary = wire::RunSummary {
            status: wire::RunStatus::Scheduled.into(),
            starts_unix_ms: 1_798_000_000_000,
            ..Default::default()
        };
        let run = wire::RunDescription {
            summary: Some(summary),
            signals_buffered: 2,
            unread_signals: vec!["aproval".to_owned(), "go".to_owned()],
            timeout_ms: 7_200_000,
            ..Default::default()
        };
        let lines = lines(&run, false);
        assert!(lines[1].starts_with("created "), "{lines:?}");
        assert!(lines[2].starts_with("starts 20"), "{lines:?}");
        assert_eq!(
            lines[3..],
            ["timeout  2h", "signals  2 unread: aproval, go"]
        );
    }

    #[test]
    fn a_stuck_run_says_how_to_continue_it() {
        let ways = |status: wire::RunStatus, step_state: &str| {
            let summary = wire::RunSummary {
                run_id: "die-1".to_owned(),
                status: status.into(),
                ..Default::default()
            };
            let step = wire::OpenStep {
                name: "pay".to_owned(),
                state: step_state.to_owned(),
                ..Default::default()
            };
            ways_to_continue(&wire::RunDescription {
                summary: Some(summary),
                open: vec![step],
                ..Default::default()
            })
        };
        let resume = "holdfast run resume die-1";
        assert_eq!(
            ways(wire::RunStatus::Paused, "held"),
            [
                format!("to repeat pay once the cause is fixed: {resume}"),
                "to record its result instead: holdfast step complete die-1 pay JSON".to_owned(),
            ]
        );
        assert_eq!(
            ways(wire::RunStatus::Quarantined, "scheduled"),
            [format!("once the cause is fixed: {resume}")]
        );
        assert_eq!(
            ways(wire::RunStatus::Paused, "scheduled"),
            [format!("to continue it: {resume}")]
        );
        assert!(ways(wire::RunStatus::Waiting, "scheduled").is_empty());
    }

    #[test]
    fn stuck_steps_with_the_same_name_are_told_apart_by_their_numbers() {
        let summary = wire::RunSummary {
            run_id: "pay-4".to_owned(),
            status: wire::RunStatus::Paused.into(),
            ..Default::default()
        };
        let step = |entry, state: &str| wire::OpenStep {
            entry,
            name: "pay-one".to_owned(),
            state: state.to_owned(),
            ..Default::default()
        };
        let map = wire::OpenStep {
            items: Some(wire::ItemCounts {
                stuck_entry: 18,
                ..Default::default()
            }),
            name: "mail".to_owned(),
            entry: 7,
            ..Default::default()
        };
        let undo = |entry, state: &str| wire::OwedUndo {
            entry,
            undo: "refund".to_owned(),
            state: state.to_owned(),
            ..Default::default()
        };
        let ways = |open, undos| {
            ways_to_continue(&wire::RunDescription {
                summary: Some(summary.clone()),
                open,
                undos,
                ..Default::default()
            })
        };
        let several = ways(vec![step(1, "held"), step(3, "held"), map], vec![]);
        assert_eq!(
            several,
            [
                "to repeat all 3 once the cause is fixed: holdfast run resume pay-4",
                "to record the result of pay-one (#1) instead: holdfast step complete pay-4 '#1' JSON",
                "to record the result of pay-one (#3) instead: holdfast step complete pay-4 '#3' JSON",
                "to record the result of mail (#18) instead: holdfast step complete pay-4 '#18' JSON",
            ]
        );
        let undos = ways(vec![], vec![undo(1, "owed"), undo(3, "held")]);
        let complete = "to record its result instead: holdfast step complete pay-4 '#3'";
        assert_eq!(undos[1], complete);
    }

    #[test]
    fn an_output_that_the_node_has_left_out_is_shown_as_its_size() {
        let line = |output: &'static str| {
            let run = wire::RunDescription {
                output: output.into(),
                output_bytes: 5_000_000,
                ..Default::default()
            };
            output_line("report-1", &run)
        };
        let size = "output  5 MB; `holdfast run result report-1` prints it";
        assert_eq!(line(""), size);
        assert_eq!(line("[1, 2]"), "output  [1,2]");
    }
}
