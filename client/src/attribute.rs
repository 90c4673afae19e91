//! `Attribute`: a typed value by which runs are searched.

use std::{collections::BTreeMap, fmt};

use holdfast_proto::{
    names,
    v1::{self, attribute::Value},
};
use serde::{Deserialize, Serialize};

/// The number of attributes of a run. Nodes have the same limit.
pub(crate) const ATTRIBUTES_MAX: usize = 8;

/// A value by which runs are searched. A run has at most eight attributes.
///
/// Attributes are set by [`Start::attribute`](crate::Start::attribute) and
/// [`Cx::set_attribute`](crate::Cx::set_attribute), and searched with [`Runs::attribute`](crate::Runs::attribute).
///
/// ```
/// use holdfast::Attribute;
/// assert_eq!(Attribute::from("ada"), Attribute::Text("ada".to_owned()));
/// assert_eq!(Attribute::from(4_200), Attribute::Number(4_200)); // an `i64`
/// assert_eq!(Attribute::from(true), Attribute::Flag(true));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
pub enum Attribute {
    /// True or false.
    Flag(bool),
    /// A whole number.
    Number(i64),
    /// A text of 1 to 200 bytes. Spaces at its ends are removed.
    Text(String),
}

impl From<bool> for Attribute {
    fn from(flag: bool) -> Self {
        Self::Flag(flag)
    }
}
impl From<i64> for Attribute {
    fn from(number: i64) -> Self {
        Self::Number(number)
    }
}
impl From<&str> for Attribute {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}
impl From<String> for Attribute {
    fn from(text: String) -> Self {
        Self::Text(text)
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

impl Attribute {
    /// Converts an attribute of a raw reply, see [`wire`](crate::wire). Returns `None` for a type that a newer release
    /// has added.
    pub fn of(attribute: &v1::Attribute) -> Option<Self> {
        Some(match attribute.value.as_ref()? {
            Value::Flag(flag) => Self::Flag(*flag),
            Value::Number(number) => Self::Number(*number),
            Value::Text(text) => Self::Text(text.clone()),
        })
    }

    pub(crate) fn into_wire(self, name: &str) -> v1::Attribute {
        let value = match self {
            Self::Flag(flag) => Value::Flag(flag),
            Self::Number(number) => Value::Number(number),
            Self::Text(text) => Value::Text(text),
        };
        v1::Attribute {
            name: name.to_owned(),
            value: Some(value),
        }
    }

    /// Returns the name in its normal form, or explains why nodes would refuse the attribute.
    pub(crate) fn check(&self, name: &str) -> Result<String, String> {
        let name = names::attribute_name(name)?;
        if let Self::Text(text) = self {
            names::attribute_text(text)?;
        }
        Ok(name.into_owned())
    }
}

/// Explains why a run cannot have one more attribute.
pub(crate) fn too_many() -> String {
    format!("a run has at most {ATTRIBUTES_MAX} attributes")
}

/// The attributes of a run, by name.
pub(crate) fn by_name(attributes: &[v1::Attribute]) -> BTreeMap<String, Attribute> {
    attributes
        .iter()
        .filter_map(|attribute| Some((attribute.name.clone(), Attribute::of(attribute)?)))
        .collect()
}
