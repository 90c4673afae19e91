//! Translates between the core's types and Holdfast's wire and stored forms.
//!
//! No other crate does that. The rules of the product are in the core: nothing here decides what a
//! command may do.

#[macro_use]
mod fields;

pub mod access;
mod dead_letters;
mod entities;
mod history;
pub mod keys;
pub mod log;
mod reader;
mod reasons;
pub mod rows;
mod schedules;
mod second_tries;
mod triggers;
mod values;
pub mod wire;
mod writer;

/// Stored bytes that this release cannot read. They are never repaired and never skipped: a replica
/// that finds such bytes on its disk stops.
///
/// It is behind a pointer, because each of the many functions that read a field returns room for it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode {}: {}", .0.what, .0.reason)]
pub struct DecodeError(Box<Unreadable>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Unreadable {
    what: &'static str,
    reason: String,
}

impl DecodeError {
    pub(crate) fn new(what: &'static str, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self(Box::new(Unreadable { what, reason }))
    }
}

#[inline]
pub(crate) fn required<T>(field: Option<T>, what: &'static str) -> Result<T, DecodeError> {
    field.ok_or_else(|| missing_field(what))
}

#[cold]
fn missing_field(what: &'static str) -> DecodeError {
    DecodeError::new(what, "a required field is missing")
}
