//! Attributes: typed values by which runs can be searched.

use std::{collections::BTreeMap, fmt, sync::Arc};

use crate::{
    bounds,
    ids::{BadName, Name},
};

/// The order of the variants is the order in index keys.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Attribute {
    Flag(bool),
    Number(i64),
    /// Part of keys: never empty, and without a zero byte. Made by `Attribute::text`.
    Text(Arc<str>),
}

/// The attributes of one run, at most `ATTRIBUTES_PER_RUN_MAX`.
pub type Attributes = BTreeMap<Name, Attribute>;

impl Attribute {
    /// Checks length and characters.
    pub fn text(text: &str) -> Result<Self, BadName> {
        let (what, max) = ("text attribute", bounds::ATTRIBUTE_TEXT_BYTES_MAX);
        let len = text.len();
        match text.find('\0') {
            Some(_) => Err(BadName::ControlCharacter { what, found: '\0' }),
            None if len == 0 => Err(BadName::Empty { what }),
            None if len > max => Err(BadName::TooLong { what, len, max }),
            None => Ok(Self::Text(text.into())),
        }
    }
}

impl fmt::Display for Attribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(flag) => flag.fmt(f),
            Self::Number(number) => number.fmt(f),
            Self::Text(text) => text.fmt(f),
        }
    }
}
