//! Guesses whether two inputs differ only because their type has changed.
//!
//! Only a worker has the type and can be sure. So this guess may pause a run, but never gives a call a key.

use std::collections::BTreeSet;

/// Python lists here which fields of a model were not set.
const UNSET: &[u8] = br#""$unset""#;

/// The names and values in a JSON text, without their order and nesting.
#[derive(Default)]
struct Fields<'a> {
    names: BTreeSet<&'a [u8]>,
    /// Each has the name of its field. `null` and `""` are left out.
    values: BTreeSet<(&'a [u8], &'a [u8])>,
}

/// Whether the inputs have the same values, apart from fields that were added, dropped or renamed.
pub fn may_differ_by_type(earlier: &[u8], later: &[u8]) -> bool {
    let (earlier, later) = (Fields::of(earlier), Fields::of(later));
    if earlier.names == later.names {
        return earlier.values == later.values;
    }
    // A nested field can have the name of another one, so only one of the inputs may have further values under a name.
    earlier.is_kept_in(&later) || later.is_kept_in(&earlier)
}

impl<'a> Fields<'a> {
    /// Whether the other input has all of these values, as far as it has their fields.
    fn is_kept_in(&self, other: &Self) -> bool {
        let mut missing = self.values.difference(&other.values);
        missing.all(|(name, _)| !other.names.contains(name))
    }

    fn of(mut json: &'a [u8]) -> Self {
        let mut fields = Self::default();
        let (mut name, mut outer_names): (&[u8], _) = (b"", Vec::new());
        while !json.is_empty() {
            let token;
            (token, json) = json.split_at(token_length(json));
            match token {
                b"{" | b"[" => outer_names.push(name),
                b"}" | b"]" => name = outer_names.pop().unwrap_or_default(),
                _ if token.trim_ascii().is_empty() => {}
                _ if json.trim_ascii_start().starts_with(b":") => {
                    name = token;
                    fields.names.insert(name);
                }
                b"," | b":" | b"null" | br#""""# => {}
                _ if name == UNSET => {}
                _ => {
                    let value = token.strip_suffix(b".0").unwrap_or(token);
                    fields.values.insert((name, value));
                }
            }
        }
        fields
    }
}

/// It is at least 1, whatever the bytes are.
fn token_length(json: &[u8]) -> usize {
    if json.first() != Some(&b'"') {
        let is_end = |byte: &u8| b"{}[],:".contains(byte) || byte.is_ascii_whitespace();
        return json.iter().position(is_end).unwrap_or(json.len()).max(1);
    }
    let mut end = 1;
    while let Some(byte) = json.get(end) {
        match byte {
            b'"' => return end + 1,
            b'\\' => end += 2,
            _ => end += 1,
        }
    }
    json.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_dropped_and_renamed_fields_may_be_a_change_of_the_type_and_other_values_are_not() {
        for (earlier, later, expected) in [
            (r#"{"cents":5}"#, r#"{"note":"\"","cents":5.0}"#, true),
            (r#"{"cents": 5, "a": null}"#, r#"{"cents":5,"b":1}"#, true),
            (r#"[{"a":1},2]"#, r#"[{"a":1,"b":0},2]"#, true),
            (r#"{"a":"","$unset":["a"]}"#, "{}", true),
            (r#"{"cents":5}"#, r#"{"cents":50,"note":""}"#, false),
            (r#"{"amount":5}"#, r#"{"cents":5}"#, true),
            (r#"{"cents":5,"note":"gift"}"#, r#"{"cents":5}"#, true),
            (r#"{"cents":5}"#, r#"{"cents":5,"fee":{"cents":0}}"#, true),
            (r#"{"cart":[1]}"#, r#"{"cart":[1,2]}"#, false),
            ("\"\\", "5", false),
        ] {
            let found = may_differ_by_type(earlier.as_bytes(), later.as_bytes());
            assert_eq!(found, expected, "{earlier} {later}");
        }
    }
}
