//! Says what a second try still inherits, and how a person lets it continue.

use crate::{
    commands::second_tries::{self, handlers},
    rows::{Fault, ReadRows},
    shell,
    values::{
        ended_operations::EffectState,
        leftover::{Continuation, Inheritance, Leftover, SignatureKind},
        run::Run,
    },
};

pub(super) fn evidence<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Vec<String>, Fault> {
    let leftovers = second_tries::shown_of(rows, run)?;
    let described = leftovers
        .iter()
        .map(|(number, leftover)| format!("leftover {number}: {}", describe(leftover)));
    let mut lines: Vec<String> = described.collect();
    let id = shell::operand(run.id.as_str());
    // Options cannot follow the `--` that an ID with a leading dash needs.
    let command = |verb: &str, option: &str| {
        if id.starts_with("-- ") {
            return format!("holdfast run {verb} {option} {id}");
        }
        format!("holdfast run {verb} {id} {option}")
    };
    if let Some(call) = &run.tries.unmatched {
        lines.push(format!(
            "to compare their inputs: {}",
            command("show", "--payloads")
        ));
        let mut known = leftovers
            .iter()
            .filter(|(_, leftover)| leftover.can_be_same_as(call));
        let first = known.next().map(|(number, _)| number);
        let same = first.map(|number| command("resume", &format!("--same-as {number}")));
        lines.extend(same.map(|same| format!("if it is the same effect as one of them: {same}")));
        if call.kind == SignatureKind::Map {
            lines.push("only the first items are shown, and the same map gives each item the key of its position".to_owned());
        }
        lines.push(format!(
            "if it is a new effect: {}",
            command("resume", "--as-new")
        ));
    }
    if let Some(request) = handlers::request_in_progress(rows, run)?
        .filter(|_| run.tries.passed_mistake.is_some() && !run.is_ending())
    {
        lines.push(format!("once the other run is fixed, the request gets a second try with: holdfast run resume {id}"));
        let request = shell::operand(request.as_str());
        lines.push(format!(
            "if the cause is the input of the request: holdfast run refuse {id} {request}"
        ));
    }
    Ok(lines)
}

fn describe(leftover: &Leftover) -> String {
    if leftover.inheritance == Inheritance::Unknown {
        return leftover.describe();
    }
    let state = match leftover.state {
        EffectState::Done => "has completed",
        EffectState::Unclear => "may have happened",
        EffectState::Failed => "has failed",
        EffectState::Undone => "was undone",
    };
    let continuation = match leftover.continuation() {
        Continuation::TakesResult => "takes that result",
        Continuation::KeepsKey => "runs with the same key",
        Continuation::IsTriedAgain => "gives it a second try",
        Continuation::Pauses => "pauses the run",
    };
    format!(
        "{} {state} in an earlier try; the same call {continuation}",
        leftover.describe()
    )
}
