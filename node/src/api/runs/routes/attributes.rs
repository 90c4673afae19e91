//! Reads the attributes of a new run, and leaves out those that cannot be stored.

use std::{collections::BTreeMap, fmt};

use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, SeqAccess, Unexpected, Visitor},
};
use serde_json::value::RawValue;

use holdfast_proto::{
    resources::attributes::{Attribute, Attributes},
    v1::{self, attribute::Value},
};

/// Why an attribute with another value is left out.
const NOT_STORED: &str =
    "only a text, a number, true or false can be stored, and no list or object";

/// The attributes of a new run. People only search by them, so a bad one never prevents the start.
#[derive(Debug, Default)]
pub struct GivenAttributes {
    valid: Attributes,
    /// The names of the others.
    invalid: Vec<String>,
}

impl<'de> Deserialize<'de> for GivenAttributes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(GivenVisitor)
    }
}

struct GivenVisitor;

impl<'de> Visitor<'de> for GivenVisitor {
    type Value = GivenAttributes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    /// Ignores attributes that are `null`, as those of optional fields are in many programs.
    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<GivenAttributes, A::Error> {
        let mut values = BTreeMap::new();
        while let Some((name, value)) = object.next_entry::<String, Box<RawValue>>()? {
            values.insert(name, value);
        }
        let mut given = GivenAttributes::default();
        let values = values.into_iter();
        for (name, value) in values.filter(|(_, value)| value.get() != "null") {
            match parse(value.get()) {
                Some(attribute) => {
                    given.valid.insert(name, attribute);
                }
                None => given.invalid.push(name),
            }
        }
        Ok(given)
    }

    /// PHP writes an object without fields as `[]`. If this were refused, only starts without attributes would fail.
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<GivenAttributes, A::Error> {
        match list.next_element::<Box<RawValue>>()? {
            None => Ok(GivenAttributes::default()),
            Some(_) => Err(A::Error::invalid_type(Unexpected::Seq, &self)),
        }
    }

    fn visit_unit<E: Error>(self) -> Result<GivenAttributes, E> {
        Ok(GivenAttributes::default())
    }
}

impl GivenAttributes {
    /// The attributes, and warnings about those that are left out.
    pub fn into_wire(self) -> (Vec<v1::Attribute>, Vec<v1::Warning>) {
        let invalid = self.invalid.into_iter();
        let warnings = invalid.map(|name| v1::Warning {
            left_out: format!("attribute {name}"),
            reason: NOT_STORED.to_owned(),
        });
        (to_wire(self.valid), warnings.collect())
    }
}

/// A number such as `12.5` becomes the text that it was written as, just as on the command line and in filters.
fn parse(json: &str) -> Option<Attribute> {
    let is_number = json.starts_with(|c: char| c.is_ascii_digit() || c == '-');
    let parsed = serde_json::from_str(json).ok();
    let parsed = parsed.or_else(|| parse_whole_float(json).map(Attribute::Number));
    parsed.or_else(|| is_number.then(|| Attribute::Text(json.to_owned())))
}

/// Parses `4200.0`, as some languages write the number 4200.
fn parse_whole_float(json: &str) -> Option<i64> {
    let (whole, fraction) = json.split_once('.')?;
    let is_whole = fraction.bytes().all(|digit| digit == b'0');
    whole.parse().ok().filter(|_| is_whole)
}

fn to_wire(attributes: Attributes) -> Vec<v1::Attribute> {
    let convert = |(name, value)| v1::Attribute {
        name,
        value: Some(match value {
            Attribute::Flag(flag) => Value::Flag(flag),
            Attribute::Number(number) => Value::Number(number),
            Attribute::Text(text) => Value::Text(text),
        }),
    };
    attributes.into_iter().map(convert).collect()
}

#[cfg(test)]
mod tests {
    use holdfast_proto::resources::attributes::from_wire;

    use super::*;

    #[test]
    fn an_attribute_may_be_null_and_a_value_of_another_type_is_left_out() {
        let given = |json: &str| {
            let given: GivenAttributes = serde_json::from_str(json).unwrap();
            let (valid, warnings) = given.into_wire();
            let left_out = warnings.into_iter().map(|warning| warning.left_out);
            (from_wire(valid), left_out.collect::<Vec<_>>())
        };
        let (valid, left_out) = given(
            r#"{"coupon":null,"express":true,"cents":4200.0,"sku":"4200.0","price":19.95,"id":1e3,"tags":[]}"#,
        );
        let expected = Attributes::from([
            ("express".to_owned(), Attribute::Flag(true)),
            ("cents".to_owned(), Attribute::Number(4200)),
            ("sku".to_owned(), Attribute::Text("4200.0".into())),
            ("price".to_owned(), Attribute::Text("19.95".into())),
            ("id".to_owned(), Attribute::Text("1e3".into())),
        ]);
        assert_eq!(valid, expected);
        assert_eq!(left_out, ["attribute tags"]);
        for none in ["null", "{}", "[]"] {
            assert_eq!(given(none), (Attributes::new(), Vec::new()), "{none}");
        }
        assert!(serde_json::from_str::<GivenAttributes>(r#"["express"]"#).is_err());
    }

    #[test]
    fn attributes_are_unchanged_after_a_round_trip() {
        let attributes = Attributes::from([
            ("customer".to_owned(), Attribute::Text("ada".into())),
            ("cents".to_owned(), Attribute::Number(-42)),
            ("express".to_owned(), Attribute::Flag(true)),
        ]);
        assert_eq!(from_wire(to_wire(attributes.clone())), attributes);
    }
}
