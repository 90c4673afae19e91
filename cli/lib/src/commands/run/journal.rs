//! Describes the journal of a run in words, such as `#2 charge-payment started`.

use std::{borrow::Cow, collections::BTreeMap};

use holdfast::wire::{
    self, intent::Kind as Request, outcome::Kind as Outcome, reply_intent::Kind as Reply,
};

use crate::{json::payload_text, output::one_line, time, words};

/// Journal entries by number. Outcomes and notes refer to an entry by its number only.
type Entries<'a> = BTreeMap<u32, &'a wire::Intent>;

/// One line for each row: the outcomes of earlier entries, then what the workflow requested, then notes. Rows without
/// any of these are left out.
pub fn lines(rows: &[wire::JournalRow]) -> Vec<String> {
    let mut entries = Entries::new();
    let mut lines = Vec::new();
    for row in rows {
        entries.extend(row.intents.iter().map(|intent| (intent.entry, intent)));
        lines.extend(line(row, &entries));
    }
    lines
}

/// The step, signal, requests or value that an entry is about.
pub fn name(intent: &wire::Intent) -> Cow<'_, str> {
    Cow::Borrowed(match &intent.kind {
        Some(Request::Receive(receive)) => return Cow::Owned(receive.names.join(", ")),
        Some(Request::Handle(request)) => return Cow::Owned(format!("request {}", request.name)),
        Some(Request::Step(step)) => match &step.request {
            Some(target) => return Cow::Owned(describe_target(target)),
            None => &step.step,
        },
        Some(Request::Child(child)) => &child.run_id,
        Some(Request::Map(map)) => map.step.as_ref().map_or("", |step| step.step.as_str()),
        Some(Request::Wait(wait)) => &wait.signal,
        Some(Request::Timer(_)) => "sleep",
        Some(Request::UndoTo(_)) => "undo",
        _ => intent.key.as_ref().map_or("", |key| key.name.as_str()),
    })
}

fn line(row: &wire::JournalRow, entries: &Entries<'_>) -> Option<String> {
    let mut parts = Vec::new();
    if let Some(items) = &row.items {
        let name = entries.get(&items.entry).copied().map(name);
        let name = name.unwrap_or_default();
        parts.push(format!(
            "#{} {name}: {}",
            items.entry,
            describe_items(items)
        ));
    }
    for outcome in &row.outcomes {
        let entry = entries.get(&outcome.entry).copied();
        if entry.is_some_and(is_send) {
            continue; // it completes at once, whatever becomes of the request
        }
        let text = describe_outcome(outcome, entry);
        parts.push(format!("#{} {text}", outcome.entry));
    }
    for intent in &row.intents {
        parts.push(format!("#{} {}", intent.entry, describe_operation(intent)));
    }
    if !row.note.is_empty() {
        parts.push(describe_note(&row.note, entries));
    } else if let Some(cancel) = &row.cancel {
        // The row of a timeout cancels the function, too, and its note says why.
        parts.push(format!("cancellation requested: {}", cancel.message));
    }
    let parts: Vec<String> = parts.iter().map(one_line).collect();
    (!parts.is_empty()).then(|| format!("{:>4}  {}", row.seq, parts.join(" · ")))
}

fn describe_items(items: &wire::ItemOutcomes) -> String {
    let is_done = |outcome: &&wire::Outcome| matches!(outcome.kind, Some(Outcome::Done(_)));
    let shown = items.outcomes.iter().filter(is_done).count();
    let failed = items.outcomes.len() - shown;
    let completed = shown + items.done as usize;
    match failed {
        0 => format!("{} completed", words::count(completed, "item")),
        failed => format!(
            "{} completed, {failed} failed",
            words::count(completed, "item")
        ),
    }
}

fn describe_outcome(outcome: &wire::Outcome, entry: Option<&wire::Intent>) -> String {
    let completed = match entry.and_then(|entry| entry.kind.as_ref()) {
        Some(Request::Wait(_)) => "received",
        Some(Request::Child(child)) if child.detached => "started",
        _ => "completed",
    };
    let name = entry.map_or_default(name);
    if entry.is_some_and(|entry| matches!(entry.kind, Some(Request::UndoTo(_)))) {
        return "steps undone".to_owned();
    }
    match &outcome.kind {
        Some(Outcome::Done(value)) => with_payload(format!("{name} {completed}"), value),
        Some(Outcome::Failed(failure)) => {
            format!("{name} failed [{}]: {}", failure.code, failure.message)
        }
        Some(Outcome::Request(request)) => {
            let (name, id) = (&request.name, &request.request_id);
            with_payload(format!("request {name} received ({id})"), &request.input)
        }
        Some(Outcome::Fired(_)) => format!("{name} ended"),
        Some(Outcome::TimedOut(_)) => format!("{name} timed out"),
        Some(Outcome::Cancelled(cancelled)) => format!("{name} cancelled: {}", cancelled.message),
        None => format!("{name} has an unknown outcome"),
    }
}

/// Payloads are empty unless they were requested.
fn with_payload(text: String, payload: &[u8]) -> String {
    match payload {
        [] => text,
        payload => format!("{text}: {}", payload_text(payload)),
    }
}

/// Why the workflow does not await some operations any more.
pub fn withdrawal_reason(withdrawal: &wire::Intent) -> &'static str {
    match &*name(withdrawal) {
        "cx.withdraw" => "cancelled by an undo",
        "cx.fold" => "closed by the fold",
        "cx.drop" => "not awaited any more",
        _ => "lost the race",
    }
}

fn describe_operation(intent: &wire::Intent) -> String {
    let name = name(intent);
    match &intent.kind {
        Some(Request::Step(step)) => step
            .request
            .as_ref()
            .map_or_else(|| format!("{name} started"), describe_sent),
        Some(Request::Child(child)) if child.detached => format!("detached child run {name}"),
        Some(Request::Child(_)) => format!("child run {name}"),
        Some(Request::Map(map)) => {
            format!(
                "{name} started for {}",
                words::count(map.items as usize, "item")
            )
        }
        Some(Request::Timer(timer)) => match time::rfc3339(timer.at_unix_ms) {
            Some(until) => format!("sleeping until {until}"),
            None => format!("sleeping for {}", time::exact(timer.delay_ms)),
        },
        Some(Request::Wait(_)) => format!("waiting for {name}"),
        Some(Request::Receive(_)) => format!("waiting for request {name}"),
        Some(Request::Reply(reply)) => describe_reply(reply),
        Some(Request::Emit(emit)) => {
            with_payload(format!("emitted to {}", emit.stream), &emit.pieces)
        }
        Some(Request::Record(_)) => match name.split_once('.') {
            Some((kind @ ("view" | "attribute"), label)) => format!("{kind} {label} left out"),
            _ => format!("{name} recorded"),
        },
        Some(Request::Publish(view)) => format!("view {} published", view.view),
        Some(Request::SetAttribute(attribute)) => format!("attribute {} set", attribute.name),
        Some(Request::Withdraw(lost)) => {
            let lost = lost.operations.iter().chain(&lost.waits);
            let lost: Vec<String> = lost.map(|entry| format!("#{entry}")).collect();
            format!("{}: {}", withdrawal_reason(intent), lost.join(", "))
        }
        Some(Request::UndoTo(mark)) => format!("undoing the steps since #{mark}"),
        Some(Request::Fold(_)) => "journal folded".to_owned(),
        Some(Request::Handle(request)) => format!("handling {}", describe_request(request)),
        Some(Request::Commit(commit)) => describe_commit(commit),
        Some(Request::Complete(_)) => "workflow completed".to_owned(),
        Some(Request::Fail(failure)) => {
            let in_handler = intent
                .key
                .as_ref()
                .is_some_and(|key| key.scope.starts_with('@'));
            let function = if in_handler { "handler" } else { "workflow" };
            format!("{function} failed [{}]: {}", failure.code, failure.message)
        }
        None => "unknown operation".to_owned(),
    }
}

fn is_send(intent: &wire::Intent) -> bool {
    let Some(Request::Step(step)) = &intent.kind else {
        return false;
    };
    step.request
        .as_ref()
        .is_some_and(|target| target.send_after_ms.is_some())
}

fn describe_target(target: &wire::RequestTarget) -> String {
    format!("request {} to {}", target.name, target.run_id)
}

fn describe_sent(target: &wire::RequestTarget) -> String {
    let request = describe_target(target);
    match target.send_after_ms {
        None => format!("{request} sent"),
        Some(0) => format!("{request} sent without waiting"),
        Some(delay_ms) => format!("{request} sent with a delay of {}", time::exact(delay_ms)),
    }
}

fn describe_request(request: &wire::HandledRequest) -> String {
    let (name, id) = (&request.name, &request.request_id);
    match &request.input[..] {
        [] => format!("request {name} ({id})"),
        input => format!("request {name} {} ({id})", payload_text(input)),
    }
}

fn describe_commit(commit: &wire::CommitIntent) -> String {
    use wire::handled_request::Outcome as Handled;
    if commit.requests.is_empty() {
        return "no request handled".to_owned();
    }
    let mut parts = Vec::new();
    for handled in &commit.requests {
        let request = describe_request(handled);
        parts.push(match &handled.outcome {
            Some(Handled::Reply(value)) => with_payload(format!("{request} replied"), value),
            Some(Handled::Refusal(refusal)) => {
                format!("{request} refused [{}]: {}", refusal.code, refusal.message)
            }
            None => request,
        });
        let targets = handled
            .sends
            .iter()
            .filter_map(|send| send.request.as_ref());
        parts.extend(targets.map(describe_sent));
    }
    parts.join(" · ")
}

fn describe_reply(reply: &wire::ReplyIntent) -> String {
    let id = &reply.request_id;
    match &reply.kind {
        Some(Reply::Refusal(refusal)) => {
            format!("refused {id} [{}]: {}", refusal.code, refusal.message)
        }
        Some(Reply::Value(value)) => with_payload(format!("replied to {id}"), value),
        None => format!("replied to {id}"),
    }
}

/// Notes are stored in the words of the release that wrote them, and are reworded here.
fn describe_note(stored: &str, entries: &Entries<'_>) -> String {
    let name_of = |number: &str| {
        let number: u32 = number.parse().ok()?;
        entries.get(&number).map(|entry| name(entry).into_owned())
    };
    if let Some((undo, number)) = stored.split_once(" took back entry ")
        && let Some(undone) = name_of(number)
    {
        return format!("{undone} undone by {undo}");
    }
    if let Some(rest) = stored.strip_prefix("step ")
        && let Some((step, outcome)) = rest.split_once(" was ")
    {
        let name = step.strip_prefix('#').and_then(name_of);
        return format!("{} marked as {outcome}", name.as_deref().unwrap_or(step));
    }
    if let Some(rest) = stored.strip_prefix("restarted from entry ")
        && let Some((number, rest)) = rest.split_once(", ")
    {
        let step = name_of(number).unwrap_or_else(|| format!("#{number}"));
        return format!("restarted from {step}, {rest}");
    }
    if let Some((signal, by)) = stored.split_once(" was answered")
        && !signal.contains(' ')
    {
        return format!("answered{by}");
    }
    words::reason(stored).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn intent(entry: u32, kind: Request) -> wire::Intent {
        wire::Intent {
            entry,
            kind: Some(kind),
            ..Default::default()
        }
    }

    fn row(outcomes: Vec<wire::Outcome>, intents: Vec<wire::Intent>, note: &str) -> String {
        let charge = wire::StepIntent {
            step: "charge".to_owned(),
            ..Default::default()
        };
        let first = wire::JournalRow {
            intents: vec![intent(0, Request::Step(charge))],
            ..Default::default()
        };
        let second = wire::JournalRow {
            seq: 1,
            outcomes,
            intents,
            note: note.to_owned(),
            ..Default::default()
        };
        lines(&[first, second]).remove(1)
    }

    #[test]
    fn outcomes_are_described_with_the_name_of_their_entry() {
        let done = wire::Outcome {
            entry: 0,
            kind: Some(Outcome::Done(b"7".as_slice().into())),
        };
        let approval = wire::WaitIntent {
            signal: "approval".to_owned(),
            ..Default::default()
        };
        let line = row(vec![done], vec![intent(1, Request::Wait(approval))], "");
        assert_eq!(
            line,
            "   1  #0 charge completed: 7 · #1 waiting for approval"
        );
    }

    #[test]
    fn races_and_undos_name_their_entries() {
        let lost = wire::WithdrawIntent {
            operations: vec![0],
            waits: vec![2],
            ..Default::default()
        };
        let withdrawn = row(vec![], vec![intent(3, Request::Withdraw(lost))], "");
        assert_eq!(withdrawn, "   1  #3 lost the race: #0, #2");
        let undone = row(vec![], vec![intent(4, Request::UndoTo(0))], "");
        assert_eq!(undone, "   1  #4 undoing the steps since #0");
    }

    #[test]
    fn a_record_in_place_of_an_attribute_says_that_it_was_left_out() {
        let record = |name: &str| {
            let key = wire::StepKey {
                name: name.to_owned(),
                ..Default::default()
            };
            let record = wire::Intent {
                key: Some(key),
                ..intent(1, Request::Record(b"1".as_slice().into()))
            };
            row(vec![], vec![record], "")
        };
        assert_eq!(record("cx.now"), "   1  #1 cx.now recorded");
        let left_out = record("attribute.gift.wrap");
        assert_eq!(left_out, "   1  #1 attribute gift.wrap left out");
    }

    #[test]
    fn a_row_without_anything_to_say_has_no_line() {
        assert!(lines(&[wire::JournalRow::default()]).is_empty());
    }

    #[test]
    fn items_of_a_map_are_counted() {
        let resize = wire::StepIntent {
            step: "resize".to_owned(),
            ..Default::default()
        };
        let map = wire::MapIntent {
            step: Some(resize),
            items: 500,
            ..Default::default()
        };
        let started = row(Vec::new(), vec![intent(1, Request::Map(map))], "");
        assert_eq!(started, "   1  #1 resize started for 500 items");
        let failed = wire::Outcome {
            entry: 2,
            kind: Some(Outcome::Failed(wire::StepFailed::default())),
        };
        let items = wire::ItemOutcomes {
            entry: 1,
            outcomes: vec![failed],
            done: 255,
        };
        assert_eq!(describe_items(&items), "255 items completed, 1 failed");
    }

    #[test]
    fn stored_notes_are_reworded() {
        for (stored, shown) in [
            ("refund took back entry 0", "charge undone by refund"),
            (
                "step #0 was completed by ada",
                "charge marked as completed by ada",
            ),
            (
                "step charge was failed with LOST by ada: asked",
                "charge marked as failed with LOST by ada: asked",
            ),
            ("approval was answered by ada", "answered by ada"),
            (
                "restarted from entry 0, with the results before it",
                "restarted from charge, with the results before it",
            ),
            (
                "restarted from entry 2, with the results before it",
                "restarted from #2, with the results before it",
            ),
            (
                "paused: the call was answered late",
                "paused: the call was answered late",
            ),
            ("the run's own time ran out", "timed out (run timeout)"),
        ] {
            assert_eq!(
                row(Vec::new(), Vec::new(), stored),
                format!("   1  {shown}")
            );
        }
    }
}
