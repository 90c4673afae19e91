//! Patches of the state of an entity, so that a request which appends to a long list writes only the new items.
//!
//! Values stay the JSON text that they are, so no number changes. `EntityState` in `v1/entities.proto` has the format.

use std::collections::VecDeque;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The size of a state as JSON. A worker gets all of it for each request.
pub const BYTES_MAX: usize = 2 * 1024 * 1024;
/// How many places in the old list are tried as the beginning of the new one. A list may have many equal items.
const CUTS_TRIED_MAX: usize = 64;

type Fields<'a> = IndexMap<String, &'a RawValue>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change<'a> {
    Keep,
    Set(#[serde(borrow)] &'a RawValue),
    List {
        cut: usize,
        #[serde(borrow)]
        append: Vec<&'a RawValue>,
    },
}

#[derive(Serialize)]
#[serde(untagged)]
enum Field<'a> {
    Whole(&'a RawValue),
    List(VecDeque<&'a RawValue>),
}

/// The patch that turns one state into another. `None` unless both are objects.
pub fn patch(old: &[u8], new: &[u8]) -> Option<Vec<u8>> {
    let old: Fields<'_> = serde_json::from_slice(old).ok()?;
    let new: Fields<'_> = serde_json::from_slice(new).ok()?;
    let changes = new.iter().map(|(name, value)| {
        let change = old.get(name).and_then(|old| change_of(old, value));
        (name, change.unwrap_or(Change::Set(value)))
    });
    serde_json::to_vec(&changes.collect::<Vec<_>>()).ok()
}

fn change_of<'a>(old: &RawValue, new: &'a RawValue) -> Option<Change<'a>> {
    if old.get() == new.get() {
        return Some(Change::Keep);
    }
    let old: Vec<&RawValue> = serde_json::from_str(old.get()).ok()?;
    let mut new: Vec<&RawValue> = serde_json::from_str(new.get()).ok()?;
    let first = new.first()?.get();
    let cuts = old.len().saturating_sub(new.len())..old.len();
    let cuts = cuts.filter(|cut| old[*cut].get() == first);
    let is_kept = |cut: &usize| {
        old[*cut..]
            .iter()
            .zip(&new)
            .all(|(old, new)| old.get() == new.get())
    };
    let cut = cuts.take(CUTS_TRIED_MAX).find(is_kept)?;
    let append = new.split_off(old.len() - cut);
    Some(Change::List { cut, append })
}

/// Applies patches to a state, in their order. `None` if one of the parts is damaged, or still encoded by a codec.
pub fn assemble(whole: &[u8], patches: &[impl AsRef<[u8]>]) -> Option<Vec<u8>> {
    if patches.is_empty() {
        return Some(whole.to_vec());
    }
    let whole: Fields<'_> = serde_json::from_slice(whole).ok()?;
    let fields = whole
        .into_iter()
        .map(|(name, value)| (name, Field::Whole(value)));
    let mut fields: IndexMap<String, Field<'_>> = fields.collect();
    for patch in patches {
        let changes: Vec<(String, Change<'_>)> = serde_json::from_slice(patch.as_ref()).ok()?;
        let mut old = std::mem::take(&mut fields);
        for (name, change) in changes {
            let field = apply(old.swap_remove(&name), change)?;
            fields.insert(name, field);
        }
    }
    serde_json::to_vec(&fields).ok()
}

fn apply<'a>(old: Option<Field<'a>>, change: Change<'a>) -> Option<Field<'a>> {
    match change {
        Change::Keep => old,
        Change::Set(value) => Some(Field::Whole(value)),
        Change::List { cut, append } => {
            let mut items = match old? {
                Field::Whole(list) => serde_json::from_str(list.get()).ok()?,
                Field::List(items) => items,
            };
            for _ in 0..cut {
                items.pop_front()?;
            }
            items.extend(append);
            Some(Field::List(items))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patches_lead_from_each_state_to_each_other_one() {
        let states = [
            "{}",
            r#"{"log":[]}"#,
            r#"{"log":[1,1,1]}"#,
            r#"{"log":[1,1,2],"n":null}"#,
            r#"{"n":123456789012345678901234567890,"log":[1,2,{"a":0.10}]}"#,
            r#"{"log":[2]}"#,
            r#"{"log":"none","ü":[null]}"#,
        ];
        let states = states.map(str::as_bytes);
        for first in states {
            for second in states {
                for third in states {
                    let patches = [patch(first, second).unwrap(), patch(second, third).unwrap()];
                    assert_eq!(assemble(first, &patches).unwrap(), third);
                }
            }
        }
    }

    #[test]
    fn a_patch_has_only_the_new_items_of_a_list() {
        let patch = patch(
            br#"{"a":"long","log":[1,2,3]}"#,
            br#"{"a":"long","log":[2,3,4]}"#,
        );
        let expected = br#"[["a","keep"],["log",{"list":{"cut":1,"append":[4]}}]]"#;
        assert_eq!(patch.unwrap(), expected);
    }

    #[test]
    fn a_patch_for_another_state_gives_no_state() {
        for patch in [
            r#"[["b","keep"]]"#,
            r#"[["a",{"list":{"cut":2,"append":[]}}]]"#,
        ] {
            assert_eq!(assemble(br#"{"a":[1]}"#, &[patch]), None);
        }
    }
}
