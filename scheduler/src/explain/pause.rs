//! Says why a run or its workflow is paused, and names the steps and undos that wait for a person.

use std::borrow::Cow;

use super::{number_if, repeated, with_reason};
use crate::{
    ids::{Name, OperationNo},
    rows::{Fault, ReadRows, TypedRows},
    shell,
    time::{Timestamp, format_span},
    values::{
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
    /// The stored reason with the number of the step, if the reason is about this one.
    fn numbered(&self, stored: &str) -> Option<String> {
        let (undo, of_step) = match stored.strip_prefix("undo stuck: ") {
            Some(rest) => ("undo stuck: ", rest),
            None => ("", stored),
        };
        let rest = of_step.strip_prefix(self.name.as_str())?;
        let is_name = rest.is_empty() || rest.starts_with([':', ' ']);
        let is_about_this = is_name && rest.ends_with(&self.attempts.last_error);
        is_about_this.then(|| format!("{undo}{}{rest}", self.label))
    }
}

/// The reason for a pause as people read it. Several steps may have the same name, and people may have decided about
/// the one in the stored reason, so this names a step that is stuck now, with its number.
pub fn pause_reason(run: &Run, stored: &str) -> String {
    let is_about_run = stored.starts_with("its "); // "its journal has …": no step has such a name
    let stuck = stuck(run);
    let reason = match stuck.first().filter(|_| !is_about_run) {
        None => stored.to_owned(),
        Some(first) => match stuck.iter().find_map(|stuck| stuck.numbered(stored)) {
            Some(reason) => reason,
            None => with_reason(
                format!("{} is stuck", first.label),
                &first.attempts.last_error,
            ),
        },
    };
    // Below level `ONE_ATTEMPT_IN_SINGULAR`, "1 attempts" is stored. The error at the end may be empty.
    let reason = reason.replacen(
        " gave up after 1 attempts: ",
        " gave up after 1 attempt: ",
        1,
    );
    let reason = without_panic(reason.trim_end_matches([':', ' ']));
    match stuck.len() {
        0 | 1 => reason.into_owned(),
        2 => format!("{reason} (1 more is stuck)"),
        all => format!("{reason} ({} more are stuck)", all - 1),
    }
}

/// People often expect that a step fails after its last attempt.
pub(super) fn advice_on_policy(run: &Run) -> Option<String> {
    let Mode::Paused {
        reason,
        by_system: true,
        ..
    } = &run.mode
    else {
        return None;
    };
    let advice = "to let the workflow catch such a failure, give the step a retry policy that ends with \"fail\"";
    let (cause, _) = reason.split_once(':')?;
    cause.contains(" gave up after ").then(|| advice.to_owned())
}

/// Every failure of a workflow function is stored as a panic, which Python and TypeScript do not have. The workers of
/// these languages write "failed after" where those of Rust write "panicked after".
pub fn without_panic(stored: &str) -> Cow<'_, str> {
    let is_of_guest = stored.starts_with("its function ")
        && stored.contains(" failed after ")
        && !stored.contains(" panicked after ");
    if !is_of_guest {
        return Cow::Borrowed(stored);
    }
    let reworded = stored
        .replacen("its function panicked ", "its function failed ", 1)
        .replacen(
            "its function has panicked, ",
            "its function has failed, ",
            1,
        )
        .replacen("; the panic: ", "; the error: ", 1);
    Cow::Owned(reworded)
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
