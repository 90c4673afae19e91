//! Shapes describe the JSON that a user's type accepts, so that nodes can refuse values that do not fit.
//!
//! The SDK derives shapes from the user's types, as far as it can. A shape never refuses a value
//! that its type accepts, and an empty shape accepts everything. The text of a shape is a JSON
//! Schema, from which the console builds forms.

mod declared;

use std::{collections::BTreeMap, fmt};

use serde::{
    Deserialize, Deserializer, Serialize,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;

pub use declared::{Format, Rule, of_new_runs};

/// The longest text of a shape that is sent. If the text of a type is longer, only its outermost
/// kind is sent.
pub const TEXT_BYTES_MAX: usize = 4 * 1024;

/// How messages name [`Kind::String`]. The command line looks for it, to add how to type a text.
pub const TEXT_IN_QUOTES: &str = "a text in quotes";

/// The kind of a JSON value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Null,
    Boolean,
    Integer,
    /// Any number, whole or not.
    Number,
    String,
    Array,
    Object,
}

impl Kind {
    /// A type with all of these kinds is known to accept everything. An empty shape may also belong to a
    /// type of which nothing is known.
    pub const ALL: [Self; 6] = [
        Self::Null,
        Self::Boolean,
        Self::Number,
        Self::String,
        Self::Array,
        Self::Object,
    ];
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Shape {
    /// The allowed kinds. If it is empty, all kinds are allowed.
    #[serde(rename = "type", default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<Kind>,
    /// The fields that an object must have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub required: Vec<String>,
    /// The shapes of an object's fields, as far as they are known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, Shape>,
    /// Other names for the fields of an object. It is not known for which of them, so an object
    /// that uses any of these names is not checked for required fields.
    #[serde(rename = "x-aliases", default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The shape of an array's items.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub items: Option<Box<Shape>>,
    /// The smallest and the largest whole number, if both are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maximum: Option<u64>,
    /// The variants of an enum that have no value, such as `"approve"`, and those that have one, such as `{"Ok": 7}`. If
    /// both are empty, all names are allowed.
    #[serde(rename = "x-words", default, skip_serializing_if = "Vec::is_empty")]
    pub words: Vec<String>,
    #[serde(rename = "x-variants", default, skip_serializing_if = "Vec::is_empty")]
    pub variants: Vec<String>,
    /// The field that names the variant of an enum, as in `{"kind": "card", "number": "1"}`. It is not among the
    /// `properties`, because a form with only this field could not hold the others.
    #[serde(rename = "x-tag", default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<Box<Tag>>,
    /// The input of a workflow as its type declares it. Nodes do not check it. Only this shape and its parts have the
    /// following fields.
    #[serde(
        rename = "x-declared",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub declared: Option<Box<Shape>>,
    /// The type reads each of these formats.
    #[serde(rename = "x-formats", default, skip_serializing_if = "Vec::is_empty")]
    pub formats: Vec<Format>,
    #[serde(rename = "x-rules", default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<Rule>,
    /// Whether the type may read other fields than its `properties`.
    #[serde(rename = "x-open", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_open: bool,
}

/// The field of an object that names the variant of an enum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tag {
    pub field: String,
    /// The names of the variants. If it is empty, all names are allowed.
    pub words: Vec<String>,
}

impl Tag {
    /// The shape of an object of which only this field is known.
    fn shape_of_object(&self) -> Shape {
        let word = Shape {
            words: self.words.clone(),
            // Serde reads the tag beside a separate content also from an object such as `{"card": null}`.
            ..Shape::of([Kind::String, Kind::Object])
        };
        Shape {
            required: vec![self.field.clone()],
            properties: BTreeMap::from([(self.field.clone(), word)]),
            ..Shape::default()
        }
    }
}

/// The reason why a value does not fit a shape.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mismatch {
    /// The path of the field, such as `customer.name`, or an empty text for the whole value.
    pub path: String,
    pub why: String,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() {
            f.write_str(&self.why)
        } else {
            write!(f, "{}: {}", self.path, self.why)
        }
    }
}

impl Shape {
    /// Returns a shape that checks the kind alone.
    pub fn of(kinds: impl Into<Vec<Kind>>) -> Self {
        Self {
            kinds: kinds.into(),
            ..Self::default()
        }
    }

    /// Parses the text of a shape. If it is not understood, the result accepts everything: a worker
    /// may be newer than this node.
    pub fn parse(text: &str) -> Self {
        serde_json::from_str(text).unwrap_or_default()
    }

    /// Returns the JSON Schema, or an empty text if the shape accepts everything.
    pub fn text(&self) -> String {
        let mut sent = self.clone();
        let declared = sent.declared.take();
        if sent.json().len() > TEXT_BYTES_MAX {
            sent.remove_details();
        }
        if sent.json().len() > TEXT_BYTES_MAX {
            sent = Self::of(sent.kinds);
        }
        let declared = declared.and_then(|declared| declared.shorten_declared());
        sent.declared = declared.filter(|declared| *declared != sent).map(Box::new);
        if sent == Self::default() {
            return String::new();
        }
        sent.json()
    }

    fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    fn remove_details(&mut self) {
        (self.minimum, self.maximum) = (None, None);
        (self.words, self.variants) = (Vec::new(), Vec::new());
        self.tag = None;
        self.rules.clear();
        self.properties.values_mut().for_each(Self::remove_details);
        if let Some(items) = &mut self.items {
            items.remove_details();
        }
    }

    /// Fails if the type cannot read the payload.
    pub fn check(&self, payload: &[u8]) -> Result<(), Mismatch> {
        if *self == Self::default() {
            return Ok(());
        }
        // A payload that a client has left out is `null`.
        let payload: &[u8] = if payload.is_empty() { b"null" } else { payload };
        let Ok(value) = serde_json::from_slice::<&RawValue>(payload) else {
            return Ok(()); // the worker uses a codec other than JSON
        };
        self.mismatch(value, "").map_or(Ok(()), Err)
    }

    /// Looks at the text of the value, because `4200` and `4200.0` are equal once they are parsed.
    /// A type that reads integers refuses the latter.
    fn mismatch(&self, value: &RawValue, path: &str) -> Option<Mismatch> {
        let found = kind_of(value);
        let fits =
            |kind: &Kind| *kind == found || (*kind == Kind::Number && found == Kind::Integer);
        let here = |why: String| Mismatch {
            path: path.to_owned(),
            why,
        };
        if !self.kinds.is_empty() && !self.kinds.iter().any(fits) {
            let found = match found {
                Kind::Number if self.kinds.contains(&Kind::Integer) => {
                    "a number with a decimal point or an exponent"
                }
                other => word(other),
            };
            return Some(here(format!("expected {}, found {found}", self.expected())));
        }
        if found == Kind::Integer
            && let Some(why) = self.why_out_of_range(value.get())
        {
            return Some(here(why));
        }
        if found != Kind::Null && self.is_enum() && !self.has_variant(value) {
            return Some(here(format!("expected {}", self.expected())));
        }
        if found == Kind::Object
            && let Some(tag) = &self.tag
        {
            return tag.shape_of_object().mismatch_of_fields(value, path);
        }
        match found {
            Kind::Integer | Kind::Number if self.is_float() && is_too_large(value.get()) => Some(
                here("this number is too large; at most 1.79e308 can be read".to_owned()),
            ),
            Kind::String if self.is_text() && is_cut(value.get()) => Some(here(
                "this text was cut within a character, such as an emoji; cut it between two characters"
                    .to_owned(),
            )),
            Kind::Object if !(self.required.is_empty() && self.properties.is_empty()) => {
                self.mismatch_of_fields(value, path)
            }
            Kind::Array if !self.required.is_empty() || self.items.is_some() => {
                let items: Vec<&RawValue> = serde_json::from_str(value.get()).ok()?;
                // Serde also reads a struct from a list, but only if no required field is missing.
                // PHP writes an empty object as `[]`.
                if items.len() < self.required.len() {
                    let (expected, found) = (self.expected(), word(found));
                    return Some(here(format!("expected {expected}, found {found}")));
                }
                let shape = self.items.as_ref()?;
                let mut items = items.into_iter().enumerate();
                items.find_map(|(index, item)| shape.mismatch(item, &part(path, &index.to_string())))
            }
            _ => None,
        }
    }

    fn is_enum(&self) -> bool {
        !(self.words.is_empty() && self.variants.is_empty())
    }

    fn has_variant(&self, value: &RawValue) -> bool {
        if let Ok(word) = serde_json::from_str::<String>(value.get()) {
            return self.words.contains(&word);
        }
        let is_known = |name| self.words.contains(name) || self.variants.contains(name);
        let fields = serde_json::from_str::<Fields<'_>>(value.get());
        fields
            .as_ref()
            .is_ok_and(|fields| fields.values.len() == 1 && fields.values.keys().all(is_known))
    }

    fn why_out_of_range(&self, number: &str) -> Option<String> {
        let (min, max) = (self.minimum?, self.maximum?);
        if number == "-0" {
            return Some("write 0 instead of -0, which is read as a decimal number".to_owned());
        }
        let range = i128::from(min)..=i128::from(max);
        let fits = number
            .parse::<i128>()
            .is_ok_and(|number| range.contains(&number));
        (!fits).then(|| format!("expected a whole number from {min} to {max}"))
    }

    fn mismatch_of_fields(&self, value: &RawValue, path: &str) -> Option<Mismatch> {
        let fields: Fields<'_> = serde_json::from_str(value.get()).ok()?;
        let is_known =
            |name: &&String| self.properties.contains_key(*name) || self.required.contains(*name);
        if let Some(repeated) = fields.repeated.iter().find(is_known) {
            return Some(Mismatch {
                path: part(path, repeated),
                why: "this field is there twice; leave one of them out".to_owned(),
            });
        }
        let fields = fields.values;
        let has_alias = self.aliases.iter().any(|alias| fields.contains_key(alias));
        let mut required = self.required.iter().filter(|_| !has_alias);
        if let Some(missing) = required.find(|name| !fields.contains_key(*name)) {
            let shape = self.properties.get(missing).cloned().unwrap_or_default();
            let why = format!("this field is missing; expected {}", shape.expected());
            return Some(Mismatch {
                path: part(path, missing),
                why,
            });
        }
        let mut fields = fields.iter();
        fields.find_map(|(name, field)| {
            let shape = self.properties.get(name)?;
            shape.mismatch(field, &part(path, name))
        })
    }

    /// Whether the type reads each text as characters. One that also reads an array may want its bytes.
    fn is_text(&self) -> bool {
        self.kinds.contains(&Kind::String) && !self.kinds.contains(&Kind::Array)
    }

    /// Whether the type reads each number as an `f64`. One that also reads texts may keep all digits.
    fn is_float(&self) -> bool {
        let is_other = |kind: &Kind| !matches!(kind, Kind::Number | Kind::Null);
        self.kinds.contains(&Kind::Number) && !self.kinds.iter().any(is_other)
    }

    fn expected(&self) -> String {
        if self.is_enum() {
            let words = self.words.iter().map(|word| format!("\"{word}\""));
            let variants = self
                .variants
                .iter()
                .map(|name| format!("{{\"{name}\": …}}"));
            let null = self.kinds.contains(&Kind::Null).then(|| "null".to_owned());
            let allowed: Vec<String> = words.chain(variants).chain(null).collect();
            return allowed.join(" or ");
        }
        // Serde also reads a struct from an array, but the message names only the object.
        let has_object = self.kinds.contains(&Kind::Object);
        let kinds = self
            .kinds
            .iter()
            .filter(|kind| !(has_object && **kind == Kind::Array));
        let words: Vec<&str> = kinds.map(|kind| word(*kind)).collect();
        if words.is_empty() {
            "a value".to_owned()
        } else {
            words.join(" or ")
        }
    }
}

/// The path of a part of the value at `path`.
fn part(path: &str, name: &str) -> String {
    if path.is_empty() {
        name.to_owned()
    } else {
        format!("{path}.{name}")
    }
}

/// The fields of a JSON object.
struct Fields<'a> {
    values: BTreeMap<String, &'a RawValue>,
    /// The names that occur more than once. Derived code refuses them.
    repeated: Vec<String>,
}

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(FieldsVisitor)
    }
}

struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = Fields<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Fields<'de>, A::Error> {
        let (mut values, mut repeated) = (BTreeMap::new(), Vec::new());
        while let Some((name, value)) = object.next_entry::<String, &'de RawValue>()? {
            if values.contains_key(&name) {
                repeated.push(name.clone());
            }
            values.insert(name, value);
        }
        Ok(Fields { values, repeated })
    }
}

fn kind_of(value: &RawValue) -> Kind {
    let json = value.get();
    match json.as_bytes() {
        [b'{', ..] => Kind::Object,
        [b'[', ..] => Kind::Array,
        [b'"', ..] => Kind::String,
        [b't' | b'f', ..] => Kind::Boolean,
        [b'-' | b'0'..=b'9', ..] if json.contains(['.', 'e', 'E']) => Kind::Number,
        // The type may be an integer of more than 64 bits.
        [b'-' | b'0'..=b'9', ..] => Kind::Integer,
        _ => Kind::Null,
    }
}

/// Whether a number is beyond the range of an `f64`, such as `1e400`.
fn is_too_large(number: &str) -> bool {
    serde_json::from_str::<f64>(number).is_err()
}

/// Whether a JSON text contains half of a surrogate pair. JavaScript writes one if a program cuts a
/// text within a character, and Python for the name of a file that is not UTF-8.
fn is_cut(text: &str) -> bool {
    text.contains("\\u") && serde_json::from_str::<String>(text).is_err()
}

fn word(kind: Kind) -> &'static str {
    match kind {
        Kind::Null => "null",
        Kind::Boolean => "true or false",
        Kind::Integer => "a whole number",
        Kind::Number => "a number",
        Kind::String => TEXT_IN_QUOTES,
        Kind::Array => "a list",
        Kind::Object => "an object",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn approval() -> Shape {
        Shape {
            kinds: vec![Kind::Object, Kind::Array],
            required: vec!["approved".into(), "by".into()],
            properties: BTreeMap::from([
                ("approved".into(), Shape::of([Kind::Boolean])),
                ("by".into(), Shape::of([Kind::String])),
                ("reason".into(), Shape::of([Kind::String, Kind::Null])),
            ]),
            aliases: vec!["who".into()],
            ..Shape::default()
        }
    }

    #[test]
    fn a_value_that_does_not_fit_is_refused_with_the_name_of_the_field() {
        let refused = |json: &str| approval().check(json.as_bytes()).unwrap_err().to_string();
        assert_eq!(
            refused(r#"{"approved":true}"#),
            "by: this field is missing; expected a text in quotes"
        );
        assert_eq!(
            refused(r#"{"approved":"no","by":"ada"}"#),
            "approved: expected true or false, found a text in quotes"
        );
        assert_eq!(refused("null"), "expected an object, found null");
        assert_eq!(refused(""), "expected an object, found null");
        assert_eq!(refused("[]"), "expected an object, found a list");
    }

    #[test]
    fn aliases_optional_fields_extra_fields_and_arrays_are_accepted() {
        for json in [
            r#"{"approved":true,"who":"ada"}"#,
            r#"{"approved":true,"by":"ada","extra":1}"#,
            r#"[true,"ada",null]"#,
        ] {
            assert_eq!(approval().check(json.as_bytes()), Ok(()), "{json}");
        }
        assert_eq!(Shape::default().check(b"17"), Ok(()));
        assert_eq!(Shape::of([Kind::Number]).check(b"17"), Ok(()));
        assert!(Shape::of([Kind::Integer]).check(b"1.5").is_err());
        assert_eq!(approval().check(b"\xff\x00"), Ok(()), "bytes of a codec");
    }

    #[test]
    fn a_whole_number_is_one_without_a_decimal_point_however_long_it_is() {
        let integer = Shape::of([Kind::Integer]);
        for json in ["4200", "-7", "1500000000000000000001", " 9007199254740993 "] {
            assert_eq!(integer.check(json.as_bytes()), Ok(()), "{json}");
        }
        for json in ["4200.0", "4.2e3", "1E400"] {
            let refused = integer.check(json.as_bytes()).unwrap_err().to_string();
            let expected =
                "expected a whole number, found a number with a decimal point or an exponent";
            assert_eq!(refused, expected, "{json}");
        }
    }

    #[test]
    fn a_long_shape_leaves_out_the_ranges_of_numbers_before_its_fields() {
        let number = Shape {
            minimum: Some(0),
            maximum: Some(u64::MAX),
            ..Shape::of([Kind::Integer])
        };
        let fields = (0..80).map(|field| (format!("field{field}"), number.clone()));
        let shape = Shape {
            properties: fields.collect(),
            ..Shape::of([Kind::Object])
        };
        let sent = Shape::parse(&shape.text());
        assert_eq!(sent.properties["field7"], Shape::of([Kind::Integer]));
    }

    #[test]
    fn a_number_beyond_the_range_of_floats_is_refused_where_nothing_else_is_read() {
        let digits = "9".repeat(400);
        for json in ["1e400", "-1E400", digits.as_str()] {
            for float in [
                Shape::of([Kind::Number]),
                Shape::of([Kind::Number, Kind::Null]),
            ] {
                let refused = float.check(json.as_bytes()).unwrap_err().to_string();
                assert!(refused.contains("too large"), "{refused}");
            }
            let decimal = Shape::of([Kind::Number, Kind::String]);
            assert_eq!(decimal.check(json.as_bytes()), Ok(()), "{json}");
            assert_eq!(Shape::of(Kind::ALL).check(json.as_bytes()), Ok(()));
        }
        let large = Shape::of([Kind::Number]).check(b"-1.5e308");
        assert_eq!(large, Ok(()));
    }

    #[test]
    fn a_text_that_was_cut_within_a_character_is_refused_where_a_text_is_read() {
        let refused = approval().check(br#"{"approved":true,"by":"ada \ud83d"}"#);
        assert_eq!(refused.unwrap_err().path, "by");
        for json in [
            r#"{"approved":true,"by":"ada \ud83d\ude00"}"#,
            r#"{"approved":true,"by":"ada","extra":"\ud83d"}"#,
        ] {
            assert_eq!(approval().check(json.as_bytes()), Ok(()), "{json}");
        }
        // One value that cannot be read does not hide another.
        let refused = approval().check(br#"{"approved":"no","by":"ada","extra":["\ud83d",1e400]}"#);
        assert_eq!(refused.unwrap_err().path, "approved");
    }

    #[test]
    fn a_shape_is_parsed_from_its_text_and_an_unknown_text_accepts_everything() {
        assert_eq!(Shape::parse(&approval().text()), approval());
        assert_eq!(Shape::default().text(), "");
        assert_eq!(Shape::parse("from a newer release"), Shape::default());
    }
}
