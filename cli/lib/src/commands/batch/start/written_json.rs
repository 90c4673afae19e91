//! Checks JSON that is sent as it is written against what the type of the input declares.

use std::collections::BTreeMap;

use holdfast_proto::{
    flag::flag,
    shape::{Format, Kind, Shape},
};
use serde_json::value::RawValue;

use super::{
    formats,
    numbers::{self, DecimalMark},
    plan::shortened,
    rules,
};

/// Checks the values that are there. `mark` is what `--decimal` says.
pub(super) fn verify(json: &str, shape: &Shape, mark: Option<DecimalMark>) -> Result<(), String> {
    let unknown = Shape::default();
    verify_kind(json, shape)?;
    if let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(json) {
        return fields.iter().try_for_each(|(name, field)| {
            let shape = shape.properties.get(name).unwrap_or(&unknown);
            verify(field.get(), shape, mark).map_err(|why| format!("{name}: {why}"))
        });
    }
    if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) {
        let shape = shape.items.as_deref().unwrap_or(&unknown);
        return items
            .iter()
            .try_for_each(|item| verify(item.get(), shape, mark));
    }
    verify_scalar(json, shape, mark).map_err(|why| format!("{} {why}", shortened(json)))
}

/// Turns `3.0` into `3` where only an integer fits. pandas writes all numbers of a column with gaps in this way.
pub(super) fn with_integers(json: &str, shape: &Shape) -> String {
    map_values(json, shape, &mut |_, shape, value| {
        let needs_integer =
            shape.kinds.contains(&Kind::Integer) && !shape.kinds.contains(&Kind::Number);
        needs_integer
            .then(|| numbers::integer(value, Some(DecimalMark::Point)).ok())
            .flatten()
    })
}

/// Gets the path of a value, such as `address.zip`, its shape and its JSON. Returns other JSON to replace it.
type Replace<'a> = dyn FnMut(&str, &Shape, &str) -> Option<String> + 'a;

/// Replaces values that are neither objects nor arrays. All other bytes and the order of the fields stay.
pub(super) fn map_values(json: &str, shape: &Shape, replace: &mut Replace<'_>) -> String {
    map_values_at("", json, shape, replace)
}

fn map_values_at(path: &str, json: &str, shape: &Shape, replace: &mut Replace<'_>) -> String {
    let unknown = Shape::default();
    let mut parts: Vec<(String, &str, &Shape)> = Vec::new();
    if let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(json) {
        let separator = if path.is_empty() { "" } else { "." };
        parts.extend(fields.into_iter().map(|(name, field)| {
            let shape = shape.properties.get(&name).unwrap_or(&unknown);
            (format!("{path}{separator}{name}"), field.get(), shape)
        }));
    } else if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) {
        let shape = shape.items.as_deref().unwrap_or(&unknown);
        let items = items.into_iter();
        parts.extend(items.map(|item| (path.to_owned(), item.get(), shape)));
    } else {
        return replace(path, shape, json).unwrap_or_else(|| json.to_owned());
    }
    // The parts are slices of `json`.
    parts.sort_by_key(|(_, part, _)| part.as_ptr());
    let (mut written, mut end) = (String::new(), 0);
    for (path, part, shape) in parts {
        let start = part.as_ptr().addr() - json.as_ptr().addr();
        written += &json[end..start];
        written += &map_values_at(&path, part, shape, replace);
        end = start + part.len();
    }
    written + &json[end..]
}

/// A shape that only misses the required fields of this one.
pub(super) fn required_fields(shape: &Shape) -> Shape {
    let properties = shape.properties.iter();
    Shape {
        required: shape.required.clone(),
        aliases: shape.aliases.clone(),
        properties: properties
            .map(|(name, field)| (name.clone(), required_fields(field)))
            .collect(),
        items: shape.items.as_deref().map(required_fields).map(Box::new),
        ..Shape::default()
    }
}

/// Some types read `"7"` as a number, and `1` as true. For the others, the shape that nodes check refuses that.
fn verify_kind(json: &str, shape: &Shape) -> Result<(), String> {
    let bare = json.trim_matches('"');
    let number = bare.parse::<f64>().ok().filter(|number| number.is_finite());
    let converts = |kind: &Kind| match kind {
        Kind::Boolean => flag(bare).is_ok(),
        Kind::Integer => number.is_some_and(|number| number.fract() == 0.0),
        Kind::Number => number.is_some(),
        Kind::Null | Kind::String | Kind::Array | Kind::Object => false,
    };
    if shape.formats.is_empty() && shape.kinds.iter().any(converts) {
        return Ok(());
    }
    let outermost = Shape {
        words: shape.words.clone(),
        variants: shape.variants.clone(),
        ..Shape::of(shape.kinds.clone())
    };
    outermost
        .check(json.as_bytes())
        .map_err(|mismatch| mismatch.why)
}

fn verify_scalar(json: &str, shape: &Shape, mark: Option<DecimalMark>) -> Result<(), String> {
    if let Ok(text) = serde_json::from_str::<String>(json) {
        if !formats::is_lenient_date(&text, shape) {
            formats::verify(&text, &shape.formats)?;
        }
        let may_be_number =
            shape.formats.contains(&Format::Decimal) || !shape.kinds.contains(&Kind::String);
        if may_be_number && mark == Some(DecimalMark::Comma) && numbers::is_ambiguous(&text) {
            return Err(
                "is ambiguous, and --decimal does not change JSON in a cell; write it like 1234.5"
                    .to_owned(),
            );
        }
    }
    rules::verify(json, &shape.rules)
}
