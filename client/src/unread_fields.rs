//! Reads a stored state, and finds the fields that its type leaves unread.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde_ignored::Path;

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
