//! `Json`: an input as a tree, in which numbers and strings keep their text.

use std::collections::BTreeMap;

use holdfast_proto::json::{check_depth, exact_digest};
use serde::Serialize;
use serde_json::value::RawValue;

/// Python lists here which fields of a model have their defaults without being set. That is no value of the program.
pub(super) const UNSET: &str = "$unset";

#[derive(Clone, Serialize)]
#[serde(untagged)]
pub(super) enum Json<'a> {
    Object(Fields<'a>),
    Array(Vec<Json<'a>>),
    Scalar(&'a RawValue),
}

pub(super) type Fields<'a> = BTreeMap<String, Json<'a>>;

impl<'a> Json<'a> {
    pub(super) fn parse(text: &'a [u8]) -> Option<Self> {
        check_depth(text).ok()?;
        Self::of(serde_json::from_slice(text).ok()?)
    }

    fn of(raw: &'a RawValue) -> Option<Self> {
        let text = raw.get();
        Some(match text.as_bytes() {
            [b'{', ..] => {
                let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
                let fields = fields
                    .into_iter()
                    .map(|(name, value)| Some((name, Self::of(value)?)));
                Self::Object(fields.collect::<Option<_>>()?)
            }
            [b'[', ..] => {
                let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
                Self::Array(items.into_iter().map(Self::of).collect::<Option<_>>()?)
            }
            _ => Self::Scalar(raw),
        })
    }

    /// Whether each of its values, except `null` and `""`, is at the same place in one of the two others.
    pub(super) fn is_kept(&self, one: Option<&Self>, other: Option<&Self>) -> bool {
        match self {
            Self::Object(fields) => values(fields).all(|(name, value)| {
                let [one, other] = [one, other].map(|json| json?.field(name));
                value.is_kept(one, other)
            }),
            Self::Array(items) => items.iter().enumerate().all(|(position, item)| {
                let [one, other] = [one, other].map(|json| json?.item(position));
                item.is_kept(one, other)
            }),
            Self::Scalar(raw) => {
                matches!(raw.get(), "null" | r#""""#) || [one, other].contains(&Some(self))
            }
        }
    }

    fn field(&self, name: &str) -> Option<&Self> {
        match self {
            Self::Object(fields) => fields.get(name),
            Self::Array(_) | Self::Scalar(_) => None,
        }
    }

    fn item(&self, position: usize) -> Option<&Self> {
        match self {
            Self::Array(items) => items.get(position),
            Self::Object(_) | Self::Scalar(_) => None,
        }
    }
}

/// The spelling of numbers and strings does not count, so `1` equals `1.0`.
impl PartialEq for Json<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Object(one), Self::Object(other)) => values(one).eq(values(other)),
            (Self::Array(one), Self::Array(other)) => one == other,
            (Self::Scalar(one), Self::Scalar(other)) => {
                let [one, other] = [one, other].map(|raw| raw.get().as_bytes());
                one == other
                    || exact_digest(one).is_some_and(|one| Some(one) == exact_digest(other))
            }
            _ => false,
        }
    }
}

fn values<'f, 'a>(fields: &'f Fields<'a>) -> impl Iterator<Item = (&'f String, &'f Json<'a>)> {
    fields.iter().filter(|(name, _)| *name != UNSET)
}

/// A field that only one of two inputs has. Its path has dots, and no positions in lists.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::cx) enum ChangedField {
    Dropped(String),
    New(String),
}

/// The field that most likely keeps two inputs from fitting: the first of those that have a value.
pub(in crate::cx) fn changed_field(recorded: &[u8], requested: &[u8]) -> Option<ChangedField> {
    let (recorded, requested) = (Json::parse(recorded)?, Json::parse(requested)?);
    let dropped = missing_fields(&recorded, &requested).into_iter();
    let new = missing_fields(&requested, &recorded).into_iter();
    let dropped = dropped.map(|(path, value)| (ChangedField::Dropped(path), value));
    let new = new.map(|(path, value)| (ChangedField::New(path), value));
    let (field, is_empty) = dropped
        .chain(new)
        .map(|(field, value)| (field, value.is_kept(None, None)))
        .min_by_key(|(_, is_empty)| *is_empty)?;
    // An empty field is not to blame if another one has changed its value.
    (!is_empty || recorded.is_kept(Some(&requested), None)).then_some(field)
}

/// The fields that the second lacks, with their paths.
fn missing_fields<'j, 'a>(one: &'j Json<'a>, other: &Json<'_>) -> Vec<(String, &'j Json<'a>)> {
    match (one, other) {
        (Json::Object(one), Json::Object(other)) => values(one)
            .flat_map(|(name, value)| match other.get(name) {
                None => vec![(name.clone(), value)],
                Some(other) => missing_fields(value, other)
                    .into_iter()
                    .map(|(path, value)| (format!("{name}.{path}"), value))
                    .collect(),
            })
            .collect(),
        (Json::Array(one), Json::Array(other)) => one
            .iter()
            .zip(other)
            .flat_map(|(one, other)| missing_fields(one, other))
            .collect(),
        _ => Vec::new(),
    }
}
