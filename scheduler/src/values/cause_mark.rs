//! `CauseMark`: what a person has said about a cause of errors.

use crate::{time::Timestamp, values::cause::Cause};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// The errors until now need no repair.
    Dismissed,
    /// Later errors need none either, as with declined cards.
    Expected,
}

impl Mark {
    /// Its word in the audit log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Dismissed => "dismissed",
            Self::Expected => "expected",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CauseMark {
    pub cause: Cause,
    pub mark: Mark,
    pub at: Timestamp,
}

/// The mark that applies to an error of this time.
pub fn mark_of(marks: &[CauseMark], cause: Cause, at: Timestamp) -> Option<Mark> {
    let found = marks.iter().find(|marked| marked.cause.matches(cause))?;
    (found.mark == Mark::Expected || at <= found.at).then_some(found.mark)
}
