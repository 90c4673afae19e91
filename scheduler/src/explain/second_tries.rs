//! Says what a second try still inherits, and how a person lets it continue.

use crate::{
    commands::second_tries,
    rows::{Fault, ReadRows},
    shell,
    values::{
        ended_operations::EffectState,
        leftover::{Continuation, Inheritance, Leftover},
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
    if run.tries.unmatched.is_some() {
        lines.push(format!(
            "to compare their inputs: holdfast run show {id} --payloads"
        ));
        let mut known = leftovers
            .iter()
            .filter(|(_, leftover)| leftover.inheritance != Inheritance::Unknown);
        let first = known.next().map(|(number, _)| number);
        lines.extend(first.map(|number| format!("if it is the same effect as one of them: holdfast run resume {id} --same-as {number}")));
        lines.push(format!(
            "if it is a new effect: holdfast run resume {id} --as-new"
        ));
    }
    if run.tries.passed_mistake.is_some() && !run.is_ending() {
        lines.push(format!("once the other run is fixed, the request gets a second try with: holdfast run resume {id}"));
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
