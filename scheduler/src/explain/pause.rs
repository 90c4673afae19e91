//! Says why a run or its workflow is paused, and names the steps and undos that wait for a person.

use super::{number_if, repeated, with_reason};
use crate::{
    ids::{Name, OperationNo},
    rows::{Fault, ReadRows, TypedRows},
    shell,
    time::{Timestamp, format_span},
    values::{
        reason::Reason,
        run::{Mode, Run},
        step::Attempts,
    },
};

/// `None` unless the run would get a worker if its workflow were not paused.
pub(super) fn of_workflow<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    now: Timestamp,
) -> Result<Option<String>, Fault> {
    let needs_worker = run.ready_work().iter().any(|(_, work)| !work.class.is_undo)
        || run.steps_at_limits().next().is_some();
    if !needs_worker || run.driver.lease.is_some() {
        return Ok(None);
    }
    let name = &run.workflow;
    let paused_since = rows.workflow(name)?.and_then(|row| row.paused_since);
    Ok(paused_since.map(|since| {
        let (span, operand) = (format_span(now.since(since)), shell::operand(name.as_str()));
        format!(
            "workflow {name} has been paused for {span}; `holdfast workflow resume {operand}` lets its runs continue"
        )
    }))
}

/// A step or an undo that continues only if a person decides about it.
struct Stuck<'r> {
    name: &'r Name,
    /// The name with what selects this step among others of the same name.
    label: String,
    attempts: &'r Attempts,
}

impl Stuck<'_> {
    fn is_named_by(&self, reason: &Reason) -> bool {
        let is_this = |(name, error): (&Name, &str)| {
            name == self.name && error.ends_with(&self.attempts.last_error)
        };
        reason.stuck_step().is_some_and(is_this)
    }
}

/// The reason for a pause as people read it. Several steps may have the same name, and people may have decided about
/// the one in the stored reason, so this names a step that is stuck now, with its number.
pub fn pause_reason(run: &Run) -> String {
    let Mode::Paused { reason: stored, .. } = &run.mode else {
        return String::new();
    };
    let of_system = run.reason_of_system();
    let reason = of_system.as_deref().unwrap_or(stored);
    let stuck = stuck(run);
    let words = if let Some(named) = stuck.iter().find(|stuck| stuck.is_named_by(reason)) {
        reason.with_label(&named.label)
    } else if reason.is_about_whole_run() {
        stored.for_people() // the advice of an old sentence fits its level
    } else if let Some(first) = stuck.first() {
        with_reason(
            format!("{} is stuck", first.label),
            &first.attempts.last_error,
        )
    } else {
        reason.for_people()
    };
    let words = words.trim_end_matches([':', ' ']); // the error at the end may be empty
    match stuck.len() {
        0 | 1 => words.to_owned(),
        2 => format!("{words} (1 more is stuck)"),
        all => format!("{words} ({} more are stuck)", all - 1),
    }
}

/// People often expect that a step fails after its last attempt.
pub(super) fn advice_on_policy(run: &Run) -> Option<String> {
    let has_given_up = match &*run.reason_of_system()? {
        Reason::PanickedBeside { pause, .. } => matches!(**pause, Reason::GaveUp { .. }),
        reason => matches!(reason, Reason::GaveUp { .. }),
    };
    let advice = "to let the workflow catch such a failure, give the step a retry policy that ends with \"fail\"";
    has_given_up.then(|| advice.to_owned())
}

fn stuck(run: &Run) -> Vec<Stuck<'_>> {
    let steps = run.steps();
    let steps = steps.map(|(operation, step)| (operation, &step.step, Some(&step.attempts)));
    let undos = run.undos.iter();
    let undos = undos.map(|undo| (undo.operation, &undo.undo, undo.attempts.as_ref()));
    let all: Vec<_> = steps.chain(undos).collect();
    let names = repeated(all.iter().map(|(_, name, _)| name.as_str()));
    let describe = |(operation, name, attempts): (OperationNo, _, Option<_>)| {
        let attempts: &Attempts = attempts?;
        let name: &Name = name;
        let number = match run.item_position(operation) {
            Some(item) => format!(" (#{operation}, item {item})"),
            None => number_if(names.contains(name.as_str()), operation),
        };
        attempts.is_held().then(|| Stuck {
            name,
            label: format!("{name}{number}"),
            attempts,
        })
    };
    all.into_iter().filter_map(describe).collect()
}
