//! Says what a second try takes over from earlier tries, for runs, restarts and dead letters.

use holdfast::wire::{EffectState, Inheritance, Leftover, RepeatedEffect, RestartPreview};

use crate::json;

/// Nodes list no more leftovers.
pub const LISTED_MAX: usize = 20;

/// Such as `step wire: completed; it takes that result, and does not run again`.
pub fn describe(leftover: &Leftover) -> String {
    let state = match leftover.state() {
        EffectState::Done => "completed",
        EffectState::Unclear | EffectState::Unspecified => "may have happened",
        EffectState::Failed => "failed",
        EffectState::Undone => "undone",
    };
    let inheritance = match leftover.inheritance() {
        Inheritance::Result => "it takes that result, and does not run again",
        Inheritance::SameKey => "it runs again with the same key",
        Inheritance::SecondTry => "it gets a second try, which inherits in turn",
        Inheritance::Pause | Inheritance::Unspecified => "it pauses the run until a person decides",
    };
    format!("{}: {state}; {inheritance}", leftover.operation)
}

/// The input of a leftover or of an unmatched call, which nodes keep only if it is small.
pub fn input(bytes: &[u8]) -> String {
    if bytes.is_empty() {
        return "not kept".to_owned();
    }
    json::payload_text(bytes)
}

/// The leftovers of a restart, without the child runs that the preview names as kept or as still open.
pub fn of_restart(preview: &RestartPreview) -> Vec<&Leftover> {
    let children = preview.kept_child_runs.iter();
    let not_started: Vec<String> = children
        .chain(&preview.open_child_runs)
        .flat_map(|id| [format!("child run {id}"), format!("detached run {id}")])
        .collect();
    let all = preview.leftovers.iter();
    all.filter(|leftover| !not_started.contains(&leftover.operation))
        .collect()
}

/// Calls that a restart repeats.
pub struct Repeated<'a> {
    pub effect: &'a RepeatedEffect,
    /// Whether some of them are leftovers, which have no second effect.
    pub has_exceptions: bool,
}

/// A preview lists all calls that the workflow makes again. This leaves out those whose leftovers prevent a second effect.
pub fn repeated(preview: &RestartPreview) -> Vec<Repeated<'_>> {
    let effects = preview.repeated.iter().filter_map(|effect| {
        let leftovers = preview.leftovers.iter();
        let prevented = leftovers
            .filter(|leftover| prevents_repeat(leftover) && is_among(leftover, effect))
            .count();
        (prevented < effect.count.max(1) as usize).then_some(Repeated {
            effect,
            has_exceptions: prevented > 0,
        })
    });
    effects.collect()
}

fn prevents_repeat(leftover: &Leftover) -> bool {
    leftover.state() == EffectState::Done
        || matches!(
            leftover.inheritance(),
            Inheritance::Result | Inheritance::Pause
        )
}

/// A preview links its two lists only by the name of the step and by its state.
fn is_among(leftover: &Leftover, effect: &RepeatedEffect) -> bool {
    let (operation, name) = (&leftover.operation, &effect.name);
    let is_request = name
        .strip_prefix("request.")
        .is_some_and(|name| operation.starts_with(&format!("request {name} to ")));
    let is_step = [format!("step {name}"), format!("the map over step {name}")].contains(operation);
    effect.child_run.is_empty() && leftover.state == effect.state && (is_step || is_request)
}
