//! Reads values from Python whose marks a Rust type refuses, such as a struct with `deny_unknown_fields`.
//!
//! Signals, answers and requests are not read in this way. Open runs have passed over those that they could not read,
//! and their replays have to do the same.

use std::any::type_name;

use serde::de::{DeserializeOwned, IgnoredAny};

use crate::notice;

/// The keys that only add details to the fields beside them. `$class` is none, because it decides what a value means.
const DETAILS: [&str; 3] = [r#""$unset":"#, r#""$zones":"#, r#""$fields":"#];

/// Reads JSON. If the type can read it only without its marks, they are left out with a warning.
pub(crate) fn read<T: DeserializeOwned>(json: &[u8]) -> Result<T, serde_json::Error> {
    serde_json::from_slice(json).or_else(|cause| {
        let Some(unmarked) = without_marks(json) else {
            return Err(cause);
        };
        let value = serde_json::from_slice(unmarked.as_bytes())?;
        notice::warning_once(&format!(
            "{} cannot read the marks in a value from Python, so they are left out; send times in UTC, and models with all fields set",
            type_name::<T>()
        ));
        Ok(value)
    })
}

/// Returns `None` if there are no marks. It edits the text, so that numbers keep their digits and keys their order.
fn without_marks(json: &[u8]) -> Option<String> {
    let mut rest = str::from_utf8(json).ok()?;
    let mut unmarked = String::new();
    while let Some(quote) = rest.find('"') {
        unmarked.push_str(&rest[..quote]);
        rest = &rest[quote..];
        if let Some(mark) = DETAILS.iter().find_map(|key| rest.strip_prefix(key)) {
            rest = split_value(mark)?.1;
            if unmarked.ends_with(',') {
                unmarked.pop();
            } else {
                rest = rest.strip_prefix(',').unwrap_or(rest);
            }
        } else {
            let (string, after) = split_value(rest)?;
            unmarked.push_str(without_zone(string.strip_suffix('"')?));
            unmarked.push('"');
            rest = after;
        }
    }
    unmarked.push_str(rest);
    (unmarked.len() < json.len()).then_some(unmarked)
}

/// Splits a text after the JSON value with which it begins.
fn split_value(json: &str) -> Option<(&str, &str)> {
    let mut values = serde_json::Deserializer::from_str(json).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    json.split_at_checked(values.byte_offset())
}

/// Removes the zone from a time such as `"2027-03-27T09:00:00+01:00[Europe/Berlin]`, which has its opening quote.
fn without_zone(string: &str) -> &str {
    let Some((time, _)) = string.strip_suffix(']').and_then(|s| s.split_once('[')) else {
        return string;
    };
    let separators = time.replace(|c: char| c.is_ascii_digit() || c == '.', "");
    match separators.strip_prefix("\"--T::") {
        Some("+:" | "-:" | "Z") => time,
        _ => string,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_and_zones_are_removed_and_everything_else_keeps_its_text() {
        for (marked, unmarked) in [
            (
                r#"{"b":1.10,"a":"é","$unset":["a"]}"#,
                r#"{"b":1.10,"a":"é"}"#,
            ),
            (r#"{"$unset":[],"$zones":{"/a":"}"},"a":1}"#, r#"{"a":1}"#),
            (r#"[1,{"$fields":{"a":[]}},2]"#, "[1,{},2]"),
            (
                r#""2027-03-27T09:00:00.5-05:00[America/Lima]""#,
                r#""2027-03-27T09:00:00.5-05:00""#,
            ),
        ] {
            assert_eq!(without_marks(marked.as_bytes()).unwrap(), unmarked);
        }
    }

    #[test]
    fn classes_ordinary_strings_and_broken_json_are_left_alone() {
        for json in [
            r#"{"$class":"Refunded","cents":5}"#,
            r#"["$unset","items[0]","\"$unset\":1",""]"#,
            r#"{"$unset":["#,
            "\"",
        ] {
            assert_eq!(without_marks(json.as_bytes()), None, "{json}");
        }
    }
}
