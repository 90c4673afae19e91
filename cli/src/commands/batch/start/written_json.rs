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
    let mut parts: Vec<(&str, &Shape)> = Vec::new();
    if let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(json) {
        let known = fields
            .into_iter()
            .filter_map(|(name, field)| Some((field.get(), shape.properties.get(&name)?)));
        parts.extend(known);
    } else if let (Ok(items), Some(shape)) = (
        serde_json::from_str::<Vec<&RawValue>>(json),
        shape.items.as_deref(),
    ) {
        parts.extend(items.into_iter().map(|item| (item.get(), shape)));
    } else if shape.kinds.contains(&Kind::Integer) && !shape.kinds.contains(&Kind::Number) {
        return numbers::integer(json, Some(DecimalMark::Point))
            .unwrap_or_else(|_| json.to_owned());
    }
    // The parts are slices of `json`, so all other bytes and the order of the fields stay.
    parts.sort_by_key(|(part, _)| part.as_ptr());
    let (mut written, mut end) = (String::new(), 0);
    for (part, shape) in parts {
        let start = part.as_ptr().addr() - json.as_ptr().addr();
        written += &json[end..start];
        written += &with_integers(part, shape);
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
                "is ambiguous, and --decimal does not change JSON; write it like 1234.5".to_owned(),
            );
        }
    }
    rules::verify(json, &shape.rules)
}
