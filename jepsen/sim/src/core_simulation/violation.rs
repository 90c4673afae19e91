//! A violated invariant, and the names of all invariants.

use std::fmt;

use holdfast_scheduler::ids::LogIndex;

/// The names of all invariants. `docs/internals/core-simulation.md` explains them.
/// To find the code that checks one of them, search for its name in quotes.
pub const INVARIANTS: &[&str] = &[
    "W1",
    "W2",
    "S1",
    "S2",
    "S3",
    "S4",
    "S5a",
    "S6",
    "S7",
    "S9",
    "S12",
    "S13",
    "S14",
    "S15",
    "S16",
    "S17",
    "S19",
    "S20",
    "S23",
    "S24",
    "S25",
    "S26",
    "S28",
    "S30",
    "S32",
    "S33",
    "S50",
    "workers",
    "claims",
    "capacity",
    "room",
    "turns",
    "order",
    "requests",
    "streams",
    "overlaps",
    "trouble",
    "entities",
    "money",
    "dead letters",
    "outgoing",
    "relay",
    "keys",
    "tries",
    "savepoint",
    "codec",
    "whole",
    "L2",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// One of [`INVARIANTS`], or `fault` or `harness` for an error that belongs to none of them.
    pub invariant: &'static str,
    pub description: String,
    /// The log index of the last entry before the violation was found; 0 if it is unknown.
    pub log_index: u64,
}

impl Violation {
    pub fn new(invariant: &'static str, description: impl Into<String>) -> Self {
        Self {
            invariant,
            description: description.into(),
            log_index: 0,
        }
    }

    /// The same violation, found after this entry.
    #[must_use]
    pub fn after(self, index: LogIndex) -> Self {
        Self {
            log_index: index.0,
            ..self
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} after entry {}: {}",
            self.invariant, self.log_index, self.description
        )
    }
}

/// Returns a violation of the invariant unless the condition holds.
macro_rules! require {
    ($holds:expr, $invariant:literal, $($description:tt)+) => {
        if !$holds {
            return Err($crate::core_simulation::violation::Violation::new(
                $invariant,
                format!($($description)+),
            ));
        }
    };
}
pub(super) use require;
