//! Reads a stored state, and finds the fields that its type leaves unread.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde_ignored::Path;
use serde_json::{Value, json};

use crate::names::Data;

/// The name of a nested field has dots, and no positions in lists.
pub(crate) fn read<S: DeserializeOwned>(json: &[u8]) -> serde_json::Result<(S, BTreeSet<String>)> {
    let mut unread = BTreeSet::new();
    let mut json = serde_json::Deserializer::from_slice(json);
    let state = serde_ignored::deserialize(&mut json, |path| {
        // Python adds marks, such as `$unset`, to the fields of a value.
        if !matches!(&path, Path::Map { key, .. } if key.starts_with('$')) {
            unread.insert(names_in(&path).join("."));
        }
    })?;
    Ok((state, unread))
}

fn names_in<'a>(path: &'a Path<'_>) -> Vec<&'a str> {
    match path {
        Path::Root => Vec::new(),
        Path::Map { parent, key } => [names_in(parent), vec![key]].concat(),
        Path::Seq { parent, .. }
        | Path::Some { parent }
        | Path::NewtypeStruct { parent }
        | Path::NewtypeVariant { parent } => names_in(parent),
    }
}

/// The unread fields that serde does not report: those beside `flatten`, and in untagged and internally tagged enums.
///
/// They are missing when the state is written again. So is a field that is read under an alias, but another value in it
/// would change the state or make it unreadable.
pub(crate) fn unreported<S: Data>(json: &[u8], state: &S) -> serde_json::Result<Vec<String>> {
    let written = serde_json::to_vec(state)?;
    if written == json {
        return Ok(Vec::new());
    }
    let stored: Value = serde_json::from_slice(json)?;
    let has_no_effect = |field: &Field<'_>| {
        let mut changed = stored.clone();
        if let Some(value) = changed.pointer_mut(&field.pointer) {
            *value = json!([[{ "a value that no state has": null }]]);
        }
        let again =
            serde_json::from_value::<S>(changed).and_then(|state| serde_json::to_vec(&state));
        // Hash maps have another order each time.
        again.is_ok_and(|again| again.len() == written.len())
    };
    let mut missing = missing_fields(&stored, &serde_json::from_slice(&written)?);
    // One trial stands for all items of a list or a map.
    let mut trials = BTreeMap::new();
    missing.retain(|field| {
        let names = &field.names;
        let trial = trials.entry((names[0], names.len(), names[names.len() - 1]));
        *trial.or_insert_with(|| has_no_effect(field))
    });
    Ok(missing.iter().map(|field| field.names.join(".")).collect())
}

#[derive(Default)]
struct Field<'a> {
    names: Vec<&'a str>,
    /// Its JSON pointer, which also has the positions in lists.
    pointer: String,
}

fn missing_fields<'a>(stored: &'a Value, written: &Value) -> Vec<Field<'a>> {
    let mut missing = Vec::new();
    if let (Value::Object(stored), Value::Object(written)) = (stored, written) {
        for (name, value) in stored.iter().filter(|(name, _)| !name.starts_with('$')) {
            let inner = match written.get(name) {
                Some(written) => missing_fields(value, written),
                None => vec![Field::default()],
            };
            for mut field in inner {
                let escaped = name.replace('~', "~0").replace('/', "~1");
                field.pointer = format!("/{escaped}{}", field.pointer);
                field.names.insert(0, name);
                missing.push(field);
            }
        }
    } else if let (Value::Array(stored), Value::Array(written)) = (stored, written) {
        for (index, (item, written)) in stored.iter().zip(written).enumerate() {
            for mut field in missing_fields(item, written) {
                field.pointer = format!("/{index}{}", field.pointer);
                missing.push(field);
            }
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Account {
        #[serde(flatten)]
        money: Money,
        cards: Vec<Card>,
    }

    #[derive(Serialize, Deserialize)]
    struct Money {
        #[serde(default, alias = "amount")]
        cents: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Card {
        Gift { points: Option<u64> },
    }

    fn unreported_in(json: &str) -> Vec<String> {
        let (state, reported) = read::<Account>(json.as_bytes()).unwrap();
        assert!(reported.is_empty());
        unreported(json.as_bytes(), &state).unwrap()
    }

    #[test]
    fn a_renamed_field_is_found_beside_flatten_and_in_a_tagged_enum() {
        let json = r#"{"balance":300,"cards":[{"kind":"Gift"},{"kind":"Gift","a/b":5}]}"#;
        assert_eq!(unreported_in(json), ["balance", "cards.a/b"]);
    }

    #[test]
    fn a_field_with_an_alias_or_that_is_left_out_while_empty_counts_as_read() {
        let json = r#"{"amount":0,"note":null,"$unset":[],"cards":[]}"#;
        assert!(unreported_in(json).is_empty());
    }
}
