//! Restores the recorded items of a map, of which the journal has only the first one and the digest of all.
//!
//! What the first item has gained or lost is taken back in all items. That is a guess, which the digest confirms.

use bytes::Bytes;

use super::{
    ChangedInput,
    json::{Fields, Json, UNSET},
};
use crate::{digest, journal::Digests};

/// The names of the fields that lead to an object. All items of a list have the same path.
type JsonPath = Vec<String>;
type IsSamePath = fn(&JsonPath, &JsonPath) -> bool;

/// How an object of the first item differs from the recorded one.
struct Change<'a> {
    path: JsonPath,
    gained: Fields<'a>,
    lost: Fields<'a>,
    gained_unset: Vec<Json<'a>>,
    lost_unset: Vec<Json<'a>>,
}

/// Returns `None` unless the result has the recorded digest.
pub(super) fn restore(changed: &ChangedInput, requested: &[Bytes]) -> Option<Vec<Bytes>> {
    let widen = changed.input_type.widen;
    let widened: Vec<Bytes> = requested
        .iter()
        .map(|item| widen(item))
        .collect::<Option<_>>()?;
    // The objects in a dictionary have other names above them in each item.
    let guesses: [IsSamePath; 2] = [JsonPath::eq, |one, other| one.len() == other.len()];
    guesses.into_iter().find_map(|is_same_place| {
        let take_back = |items| take_back(&changed.inputs.recorded, items, is_same_place);
        let (_, digests) = take_back(&widened)?;
        if !digests.0.contains(&changed.recorded_digest) {
            return None;
        }
        take_back(requested).map(|(items, _)| items)
    })
}

fn take_back(
    recorded: &[u8],
    items: &[Bytes],
    is_same_place: IsSamePath,
) -> Option<(Vec<Bytes>, Digests)> {
    let (recorded, first) = (Json::parse(recorded)?, Json::parse(items.first()?)?);
    let mut changes = Vec::new();
    find_changes(&recorded, &first, &mut JsonPath::new(), &mut changes);
    let (mut texts, mut digests) = (Vec::new(), Vec::new());
    for item in items {
        let mut item = Json::parse(item)?;
        for_each_object(&mut item, &mut JsonPath::new(), &mut |fields, path| {
            let here = changes.iter();
            for change in here.filter(|change| is_same_place(&change.path, path)) {
                change.take_back(fields);
            }
        });
        let encoded = digest::encode_argument(&item).ok()?;
        digests.push(Digests::from(&encoded));
        texts.push(encoded.json);
    }
    Some((texts, Digests::joined(&digests)))
}

fn find_changes<'a>(
    recorded: &Json<'a>,
    requested: &Json<'a>,
    path: &mut JsonPath,
    changes: &mut Vec<Change<'a>>,
) {
    match (recorded, requested) {
        (Json::Object(recorded), Json::Object(requested)) => {
            let change = Change::between(recorded, requested, path);
            let is_known = |known: &Change<'a>| known.repeats(&change);
            if !change.is_empty() && !changes.iter().any(is_known) {
                changes.push(change);
            }
            for (name, value) in recorded {
                if let Some(requested) = requested.get(name) {
                    path.push(name.clone());
                    find_changes(value, requested, path, changes);
                    path.pop();
                }
            }
        }
        (Json::Array(recorded), Json::Array(requested)) => {
            for (recorded, requested) in recorded.iter().zip(requested) {
                find_changes(recorded, requested, path, changes);
            }
        }
        _ => {}
    }
}

fn for_each_object<'a>(
    json: &mut Json<'a>,
    path: &mut JsonPath,
    visit: &mut impl FnMut(&mut Fields<'a>, &JsonPath),
) {
    match json {
        Json::Object(fields) => {
            visit(fields, path);
            for (name, value) in fields {
                path.push(name.clone());
                for_each_object(value, path, visit);
                path.pop();
            }
        }
        Json::Array(items) => {
            for item in items {
                for_each_object(item, path, visit);
            }
        }
        Json::Scalar(_) => {}
    }
}

impl<'a> Change<'a> {
    fn between(recorded: &Fields<'a>, requested: &Fields<'a>, path: &JsonPath) -> Self {
        let only_in = |one: &Fields<'a>, other: &Fields<'a>| {
            let mut fields = one.clone();
            fields.retain(|name, _| name != UNSET && !other.contains_key(name));
            let mut unset = unset_of(one).to_vec();
            unset.retain(|name| !unset_of(other).contains(name));
            (fields, unset)
        };
        let (gained, gained_unset) = only_in(requested, recorded);
        let (lost, lost_unset) = only_in(recorded, requested);
        Self {
            path: path.clone(),
            gained,
            lost,
            gained_unset,
            lost_unset,
        }
    }

    fn is_empty(&self) -> bool {
        self.gained.is_empty() && self.lost.is_empty()
    }

    fn repeats(&self, other: &Self) -> bool {
        self.path == other.path && self.gained == other.gained && self.lost == other.lost
    }

    /// A field with another value than in the first item stays, so that the digest differs.
    fn take_back(&self, fields: &mut Fields<'a>) {
        fields.retain(|name, value| self.gained.get(name) != Some(value));
        for (name, value) in &self.lost {
            fields.entry(name.clone()).or_insert_with(|| value.clone());
        }
        let mut unset = unset_of(fields).to_vec();
        unset.retain(|name| !self.gained_unset.contains(name) && !self.lost_unset.contains(name));
        unset.extend_from_slice(&self.lost_unset);
        if unset.is_empty() {
            fields.remove(UNSET);
        } else {
            fields.insert(UNSET.to_owned(), Json::Array(unset));
        }
    }
}

fn unset_of<'f, 'a>(fields: &'f Fields<'a>) -> &'f [Json<'a>] {
    match fields.get(UNSET) {
        Some(Json::Array(names)) => names,
        _ => &[],
    }
}
