//! Writes the journal of a run as a text that is the same in every execution of a test.
//!
//! Each operation has one line, in the order of the code. So the text does not depend on which of several steps ends
//! first. It has no times, tokens, IDs of requests and random values.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_codec::wire;
use holdfast_scheduler::{
    entry::{HandledRequest, StepSpec},
    entry::{Operation, OperationKind, RequestReply, TimerSpec},
    ids::{Name, OperationNo, PayloadId, RunId},
    reply::{JournalRow, Outcome},
    time::{Timestamp, format_span},
    values::note::Note,
    views::{self, AnyRun},
};

use super::state::{READABLE, State};

impl State {
    /// None: there is no such run.
    pub(super) fn journal_text(&self, run: &str) -> Option<String> {
        let id = RunId::new(run).ok()?;
        let run = self.run(&id).ok()?;
        Some(text(self, &id, &run))
    }
}

fn text(state: &State, id: &RunId, run: &AnyRun) -> String {
    let (generation, from) = (run.generation(), run.first_row());
    let rows = views::journal(&state.rows, id, generation, from, usize::MAX).expect(READABLE);
    let summary = run.summary();
    let status = wire::status_to_wire(summary.status).as_str_name();
    let status = status.trim_start_matches("RUN_STATUS_").to_lowercase();
    let status = status.replace('_', " ");
    let mut lines = vec![format!(
        "{}@v{} {status}",
        summary.workflow, summary.version
    )];
    let outcomes = last_outcomes(&rows);
    let withdrawn = withdrawn_operations(&rows, &outcomes);
    for operation in rows.iter().flat_map(|row| &row.operations) {
        let named = describe_operation(operation, summary.started);
        let outcome = match outcomes.get(&operation.number) {
            _ if withdrawn.contains(&operation.number) => " -> withdrawn".to_owned(),
            Some(outcome) => format!(" -> {}", describe_outcome(outcome)),
            None if operation.opens() => " -> open".to_owned(),
            None => String::new(),
        };
        lines.push(format!("{} {named}{outcome}", operation.number));
    }
    for row in &rows {
        // The row of a timeout cancels the function, too, and its note says why.
        let cancelled = || Some(format!("cancelled: {}", row.cancel.as_ref()?));
        lines.extend(row.note.as_deref().map(describe_note).or_else(cancelled));
    }
    lines.join("\n") + "\n"
}

fn describe_note(note: &Note) -> String {
    match note {
        Note::Undone { undo, operation } => format!("{operation} undone by {undo}"),
        note => note.to_string(),
    }
}

/// A wait has several outcomes if the function could not read the earlier ones.
fn last_outcomes(rows: &[JournalRow]) -> BTreeMap<OperationNo, &Outcome> {
    let outcomes = rows.iter().flat_map(|row| &row.outcomes);
    outcomes
        .map(|(operation, outcome)| (*operation, outcome))
        .collect()
}

/// The operations that the function did not need any more. How far they had got by then differs between executions.
fn withdrawn_operations(
    rows: &[JournalRow],
    outcomes: &BTreeMap<OperationNo, &Outcome>,
) -> BTreeSet<OperationNo> {
    let operations = || rows.iter().flat_map(|row| &row.operations);
    let is_step = |operation: &&Operation| {
        matches!(
            operation.kind,
            OperationKind::Step(_) | OperationKind::Map(_)
        )
    };
    let has_ended = |step: &OperationNo| {
        let outcome = outcomes.get(step);
        matches!(outcome, Some(Outcome::Done(_) | Outcome::Failed { .. }))
    };
    let mut withdrawn = BTreeSet::new();
    for operation in operations() {
        if let OperationKind::Withdraw(withdrawal) = &operation.kind {
            withdrawn.extend(withdrawal.all());
        }
        if let OperationKind::UndoTo(mark) = &operation.kind {
            let undone = *mark..operation.number;
            let steps = operations().filter(is_step).map(|step| step.number);
            withdrawn.extend(steps.filter(|step| undone.contains(step) && !has_ended(step)));
        }
    }
    withdrawn
}

fn describe_step(step: &StepSpec) -> String {
    let input = json(&step.input);
    let Some(request) = &step.request else {
        return format!("step {} {input}", step.step);
    };
    let sent = format!("{} {input} to {}", request.name, request.run);
    match request.send_after {
        None => format!("request {sent}"),
        Some(delay) if delay.0 == 0 => format!("send {sent}"),
        Some(delay) => format!("send {sent} after {}", format_span(delay)),
    }
}

fn describe_reply(name: &str, reply: &RequestReply) -> String {
    match reply {
        RequestReply::Value(value) => format!("reply {name} {}", json(value)),
        RequestReply::Refusal { code, message } => format!("refuse {name} [{code}] {message}"),
    }
}

fn describe_request(request: &HandledRequest) -> String {
    let name = request.name.as_str();
    let mut parts = vec![format!("handle {name} {}", json(&request.input))];
    parts.extend(request.sends.iter().map(describe_step));
    parts.extend(
        request
            .reply
            .iter()
            .map(|reply| describe_reply(name, reply)),
    );
    parts.join(", ")
}

fn describe_operation(operation: &Operation, started: Timestamp) -> String {
    match &operation.kind {
        OperationKind::Step(step) => describe_step(step),
        OperationKind::Handle(request) => describe_request(request),
        OperationKind::Commit(commit) => {
            let requests: Vec<String> = commit.requests.iter().map(describe_request).collect();
            format!("commit {}", requests.join("; "))
        }
        OperationKind::Child(child) => {
            let detached = if child.detached { "detached " } else { "" };
            format!("{detached}child {} {}", child.run, json(&child.input))
        }
        OperationKind::Map(map) => format!("map {} over {} items", map.step.step, map.items),
        OperationKind::Timer(TimerSpec::After(span)) => format!("sleep {}", format_span(*span)),
        OperationKind::Timer(TimerSpec::At(at)) => {
            let span = format_span(at.since(started));
            format!("sleep until {span} after the start")
        }
        OperationKind::Wait {
            signal, timeout, ..
        } => match timeout {
            Some(timeout) => format!("wait {signal} for at most {}", format_span(*timeout)),
            None => format!("wait {signal}"),
        },
        OperationKind::Receive { names, timeout } => {
            let names: Vec<&str> = names.iter().map(Name::as_str).collect();
            let timeout = timeout.map(|timeout| format!(" for at most {}", format_span(timeout)));
            format!(
                "receive {}{}",
                names.join(", "),
                timeout.unwrap_or_default()
            )
        }
        OperationKind::Reply { reply, .. } => {
            let name = &*operation.key.name;
            describe_reply(name.strip_prefix("reply.").unwrap_or(name), reply)
        }
        OperationKind::Emit { stream, pieces } => format!("emit {stream} {}", json(pieces)),
        OperationKind::Record(_) => format!("record {}", operation.key.name),
        OperationKind::Publish { view, value } => format!("publish {view} {}", json(value)),
        OperationKind::SetAttribute { name, value } => format!("attribute {name} {value}"),
        OperationKind::Withdraw(withdrawal) => {
            let lost: Vec<String> = withdrawal.all().map(|entry| entry.to_string()).collect();
            let reason = match &*operation.key.name {
                "cx.withdraw" => "cancelled by an undo",
                "cx.fold" => "closed by the fold",
                "cx.drop" => "not awaited any more",
                _ => "lost the race",
            };
            format!("{reason}: {}", lost.join(", "))
        }
        OperationKind::UndoTo(mark) => format!("undo to {mark}"),
        OperationKind::Fold(state) => format!("fold {}", json(state)),
        OperationKind::Complete(output) => format!("complete {}", json(output)),
        OperationKind::Fail { code, message } => format!("fail [{code}] {message}"),
    }
}

fn describe_outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Done(output) if output.is_empty() => "started".to_owned(), // a detached child
        Outcome::Done(output) => json(output),
        Outcome::Request { name, input, .. } => format!("{name} {}", json(input)),
        Outcome::Failed {
            code,
            message,
            attempts,
            ..
        } => format!("failed [{code}] {message} (attempt {attempts})"),
        Outcome::Fired => "done".to_owned(),
        Outcome::TimedOut => "timed out".to_owned(),
        Outcome::Cancelled(_) => "cancelled".to_owned(),
    }
}

fn json(payload: &[u8]) -> String {
    match PayloadId::parse(payload) {
        Some(large) => format!("({} bytes)", large.bytes),
        None => String::from_utf8_lossy(payload).into_owned(),
    }
}
