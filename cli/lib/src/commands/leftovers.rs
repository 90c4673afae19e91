//! Says what a second try takes over from earlier tries, for runs, restarts and dead letters.

use holdfast::wire::{EffectState, Inheritance, Leftover};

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
