//! The shapes of types as users write them: what each accepts and refuses.

#![expect(dead_code, reason = "the fields are only deserialized")]

use std::{
    collections::{BTreeMap, HashMap},
    fmt::Debug,
    net::IpAddr,
    num::{NonZeroU32, Saturating},
};

use holdfast_proto::shape::Kind;
use serde::{Deserialize, Deserializer, de::Error};
use serde_json::{Value, value::RawValue};

use super::*;

/// Checks that the type reads all of these texts, and that its shape accepts them.
fn accepts<T: DeserializeOwned + Debug>(payloads: &[&str]) {
    let shape = of::<T>();
    for payload in payloads {
        serde_json::from_str::<T>(payload).expect(payload);
        assert_eq!(shape.check(payload.as_bytes()), Ok(()), "{payload}");
    }
}

/// Checks that the type reads none of these texts, and that its shape refuses them.
fn refuses<T: DeserializeOwned + Debug>(payloads: &[&str]) {
    let shape = of::<T>();
    for payload in payloads {
        serde_json::from_str::<T>(payload).expect_err(payload);
        assert!(shape.check(payload.as_bytes()).is_err(), "{payload}");
    }
}

#[derive(Debug, Deserialize)]
struct Verdict {
    approved: bool,
    #[serde(alias = "who")]
    by: String,
    reason: Option<String>,
    #[serde(default)]
    stars: u8,
}

#[test]
fn a_struct_requires_its_fields_under_any_of_their_names() {
    accepts::<Verdict>(&[
        r#"{"approved":true,"by":"ada"}"#,
        r#"{"approved":true,"who":"ada","stars":3,"other":[]}"#,
        r#"{"approved":true,"by":"ada","reason":null}"#,
        r#"[true,"ada",null,3]"#,
    ]);
    refuses::<Verdict>(&[
        r#"{"approved":true}"#,
        r#"{"approved":true,"reason":"none"}"#,
        r#"{"approved":"yes","by":"ada"}"#,
        r#"{"approved":true,"by":"ada","reason":7}"#,
        r#"{"approved":true,"by":"ada","stars":1.5}"#,
        r#"{"approved":true,"by":"ada","approved":true}"#,
        "[]",
        "[true]",
        "null",
        "\"ada\"",
        "true",
    ]);
    let shape = of::<Verdict>();
    assert_eq!(shape.required, ["approved", "by"]);
    assert_eq!(shape.aliases, ["who"]);
    assert_eq!(
        shape.properties["reason"],
        Shape::of([Kind::String, Kind::Null])
    );
}

#[test]
fn plain_types_accept_values_of_their_own_kind_only() {
    accepts::<bool>(&["true"]);
    refuses::<bool>(&["null", "\"\"", "0", "\"no\""]);
    accepts::<u64>(&["7"]);
    refuses::<u64>(&["1.5", "4200.0", "4.2e3", "\"7\"", "null"]);
    accepts::<i128>(&["-7", "170141183460469231731687303715884105727"]);
    refuses::<i128>(&["\"7\""]);
    accepts::<f64>(&["7", "1.5", "1e300"]);
    refuses::<f64>(&["null", "\"1.5\"", "1e400"]);
    accepts::<String>(&["\"\""]);
    refuses::<String>(&["1001", "{}", "null", r#""half of \ud83d""#]);
    accepts::<char>(&["\"x\""]);
    refuses::<char>(&["1"]);
    accepts::<()>(&["null"]);
    refuses::<()>(&["{}", "0"]);
    accepts::<Option<u32>>(&["null", "7"]);
    refuses::<Option<u32>>(&["\"7\""]);
    accepts::<IpAddr>(&["\"::1\"", "\"10.0.0.1\""]);
    refuses::<IpAddr>(&["1"]);
}

#[test]
fn integers_accept_the_numbers_of_their_range_only() {
    accepts::<u64>(&["0", "18446744073709551615"]);
    refuses::<u64>(&["-1", "18446744073709551616", "-0"]);
    accepts::<i64>(&["-9223372036854775808", "9223372036854775807"]);
    refuses::<i64>(&["-9223372036854775809", "9223372036854775808"]);
    accepts::<Option<i8>>(&["-128", "127", "null"]);
    refuses::<Option<i8>>(&["-129", "128"]);
    accepts::<Vec<NonZeroU32>>(&["[4294967295]"]);
    refuses::<Vec<NonZeroU32>>(&["[-1]", "[4294967296]"]);
    accepts::<Saturating<u8>>(&["-1", "300"]);
    accepts::<u128>(&["18446744073709551616"]);
}

#[test]
fn lists_maps_and_tuples_are_distinguished() {
    accepts::<Vec<String>>(&["[]", r#"["a"]"#]);
    refuses::<Vec<String>>(&["{}", "[1]", "\"a\"", "null"]);
    accepts::<(u32, String)>(&[r#"[1,"a"]"#]);
    refuses::<(u32, String)>(&[r#"{"0":1,"1":"a"}"#]);
    accepts::<[u8; 2]>(&["[1,2]"]);
    accepts::<HashMap<String, u32>>(&["{}", r#"{"a":1}"#]);
    refuses::<HashMap<String, u32>>(&["[]", "1"]);
    accepts::<BTreeMap<u32, Verdict>>(&["{}"]);
    accepts::<Vec<Verdict>>(&[r#"[{"approved":true,"by":"ada"}]"#]);
    refuses::<Vec<Verdict>>(&[r#"[{"approved":true}]"#]);
}

#[test]
fn the_shape_of_a_type_that_reads_anything_accepts_everything() {
    for shape in [
        of::<Value>(),
        of::<Box<RawValue>>(),
        of::<Option<Value>>(),
        of::<Text>(),
    ] {
        assert_eq!(shape, Shape::default());
    }
    accepts::<Text>(&["1", "\"1\""]);
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Text {
    Number(u64),
    Text(String),
}

#[derive(Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
enum Tagged {
    Card {
        number: String,
    },
    #[serde(alias = "coins")]
    Cash,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "t", content = "c")]
enum Adjacent {
    Full(u32),
    Empty,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Payment {
    Card(Id),
    Transfer { iban: String },
    Pair(u32, u32),
    Cash,
}

#[derive(Debug, Deserialize)]
struct Id(u64);

#[test]
fn every_variant_of_an_enum_is_accepted_however_it_is_tagged() {
    accepts::<Payment>(&[
        r#"{"card":1}"#,
        r#"{"transfer":{"iban":"x"}}"#,
        r#"{"pair":[1,2]}"#,
        "\"cash\"",
    ]);
    refuses::<Payment>(&["1", "null", "[]"]);
    accepts::<Adjacent>(&[r#"{"t":"Full","c":1}"#, r#"{"t":"Empty"}"#]);
}

#[test]
fn a_tagged_enum_needs_its_tag_with_the_name_of_a_variant() {
    accepts::<Tagged>(&[
        r#"{"number":"1","kind":"card"}"#,
        r#"{"kind":"cash","other":1}"#,
        r#"{"kind":"coins"}"#,
        r#"["card","1"]"#,
    ]);
    refuses::<Tagged>(&[
        r#"{"kind":"crad","number":"1"}"#,
        r#"{"knid":"cash"}"#,
        r#"{"kind":null}"#,
        r#"{"kind":1}"#,
        "\"cash\"",
        "null",
    ]);
    accepts::<Adjacent>(&[r#"{"c":1,"t":"Full"}"#, r#"{"t":{"Empty":null}}"#]);
    refuses::<Adjacent>(&[r#"{"t":"full","c":1}"#, r#"{"c":1}"#, "\"Empty\""]);
    let why = of::<Adjacent>().check(br#"{"t":"Ful"}"#).unwrap_err();
    assert_eq!(why.to_string(), r#"t: expected "Full" or "Empty""#);
}

#[test]
fn a_tag_is_checked_in_fields_lists_and_options() {
    #[derive(Debug, Deserialize)]
    struct Line {
        #[serde(alias = "paid")]
        payment: Tagged,
        tip: Option<Tagged>,
        stock: Adjacent,
    }
    #[derive(Debug, Deserialize)]
    struct Bill {
        first: Line,
        others: Vec<Line>,
    }
    let line = r#"{"payment":{"kind":"cash"},"tip":{"kind":"coins"},"stock":{"t":"Empty"}}"#;
    let bill = |first: &str, other: &str| format!(r#"{{"first":{first},"others":[{other}]}}"#);
    let short = r#"{"paid":{"kind":"cash"},"tip":null,"stock":{"t":"Empty"}}"#;
    accepts::<Bill>(&[&bill(line, short), &bill(short, "")]);
    for word in ["cash", "coins", "Empty"] {
        let wrong = line.replace(word, "cheque");
        refuses::<Line>(&[&wrong]);
        refuses::<Bill>(&[&bill(&wrong, line), &bill(line, &wrong)]);
    }
    accepts::<Vec<Option<Tagged>>>(&["[]", r#"[null,{"kind":"cash"}]"#]);
    refuses::<Vec<Option<Tagged>>>(&[r#"[null,{"kind":"cheque"}]"#]);
}

#[test]
fn a_tag_may_have_any_word_if_the_type_reads_unknown_ones() {
    #[derive(Debug, Deserialize)]
    #[serde(tag = "kind")]
    enum Event {
        Paid,
        #[serde(other)]
        Other,
    }
    #[derive(Debug, Deserialize)]
    #[serde(tag = "kind")]
    enum Mixed {
        Paid,
        #[serde(untagged)]
        Other(Value),
    }
    #[derive(Debug, Deserialize)]
    struct Lenient {
        #[serde(deserialize_with = "or_none")]
        tip: Option<Tagged>,
        payment: Tagged,
    }
    fn or_none<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Tagged>, D::Error> {
        Tagged::deserialize(deserializer).map(Some).or(Ok(None))
    }
    accepts::<Event>(&[r#"{"kind":"Refunded"}"#]);
    refuses::<Event>(&["{}"]);
    accepts::<Mixed>(&[r#"{"kind":"Refunded"}"#, "7"]);
    let lenient = r#"{"tip":{"kind":"cheque"},"payment":{"kind":"cash"}}"#;
    accepts::<Lenient>(&[lenient]);
    accepts::<Vec<Lenient>>(&[&format!("[{lenient}]")]);
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Decision {
    #[serde(alias = "ok")]
    Approve,
    Reject,
}

#[derive(Debug, Deserialize)]
enum Country {
    Peru,
    #[serde(other)]
    Other,
}

#[test]
fn an_enum_accepts_only_the_names_of_its_variants_unless_it_reads_others() {
    accepts::<Decision>(&["\"approve\"", "\"ok\"", r#"{"reject":null}"#]);
    refuses::<Decision>(&[
        "\"aprove\"",
        "\"Approve\"",
        "{}",
        r#"{"ok":null,"reject":null}"#,
    ]);
    accepts::<Vec<Option<Decision>>>(&[r#"[null,"reject"]"#]);
    refuses::<Vec<Option<Decision>>>(&[r#"["ok","no"]"#]);
    accepts::<Result<u32, String>>(&[r#"{"Ok":7}"#, r#"{"Err":"no"}"#]);
    refuses::<Result<u32, String>>(&[r#"{"ok":7}"#, "\"Ok\""]);
    accepts::<Country>(&["\"Peru\"", "\"Chile\""]);
    let why = of::<Payment>().check(b"\"cheque\"").unwrap_err().why;
    assert_eq!(
        why,
        r#"expected "cash" or {"card": …} or {"transfer": …} or {"pair": …}"#
    );
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Order {
    order_id: Id,
    placed_at: Moment,
    #[serde(rename = "sum")]
    total: f64,
    items: Box<[Item]>,
    payment: Tagged,
    note: String,
}

#[derive(Debug, Deserialize)]
struct Item {
    sku: String,
    parts: Vec<Item>,
    next: Option<Box<Item>>,
}

/// Reads a date from a text, as libraries for dates do.
#[derive(Debug)]
struct Moment(String);

impl<'de> Deserialize<'de> for Moment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        if text.len() == 20 && text.ends_with('Z') {
            Ok(Self(text))
        } else {
            Err(D::Error::custom("not a date"))
        }
    }
}

#[test]
fn one_field_of_an_unclear_type_does_not_hide_the_others() {
    let good = r#"{"orderId":1,"placedAt":"2026-12-24T09:30:00Z","sum":1,"note":"",
        "items":[{"sku":"a","parts":[{"sku":"b","parts":[]}]}],"payment":{"kind":"cash"}}"#;
    accepts::<Order>(&[good]);
    refuses::<Order>(&[
        &good.replace("\"orderId\":1", "\"orderId\":\"1\""),
        &good.replace("\"orderId\":1,", ""),
        &good.replace("\"2026-12-24T09:30:00Z\"", "1"),
        &good.replace("\"sum\":1", "\"sum\":null"),
        &good.replace("\"sku\":\"a\"", "\"sku\":1"),
        &good.replace("\"note\":\"\"", "\"note\":1"),
        &good.replace(",\"payment\":{\"kind\":\"cash\"}", ""),
    ]);
}

#[derive(Debug, Deserialize)]
struct Flat {
    id: u32,
    #[serde(flatten)]
    rest: HashMap<String, Value>,
}

#[derive(Debug, Deserialize)]
#[serde(default)]
struct Settings {
    retries: u32,
    #[serde(deserialize_with = "or_zero")]
    lenient: u32,
}

impl Default for Settings {
    fn default() -> Self {
        let (retries, lenient) = (3, 0);
        Self { retries, lenient }
    }
}

#[expect(clippy::unnecessary_wraps, reason = "serde requires this signature")]
fn or_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    Ok(u32::deserialize(deserializer).unwrap_or_default())
}

#[test]
fn flattened_optional_and_lenient_fields_accept_what_the_type_accepts() {
    accepts::<Flat>(&[r#"{"id":1}"#, r#"{"id":1,"more":[]}"#]);
    refuses::<Flat>(&["1"]);
    accepts::<Settings>(&["{}", r#"{"lenient":"seven"}"#, r#"{"retries":1}"#]);
    refuses::<Settings>(&[r#"{"retries":"1"}"#]);
    assert_eq!(Settings::default().retries + Settings::default().lenient, 3);
}

#[derive(Debug, Deserialize)]
#[serde(try_from = "u32")]
struct Even(u32);

impl TryFrom<u32> for Even {
    type Error = String;
    fn try_from(number: u32) -> Result<Self, String> {
        assert!(number < 1_000, "this type panics");
        if number == 998 {
            Ok(Self(number))
        } else {
            Err(format!("{number} is not accepted"))
        }
    }
}

#[test]
fn the_shape_of_a_type_that_panics_or_refuses_all_samples_accepts_everything() {
    assert_eq!(of::<Even>(), Shape::default());
    assert_eq!(of::<Endless>(), Shape::default());
    accepts::<Even>(&["998"]);
}

/// A type without values.
#[derive(Debug, Deserialize)]
struct Endless(Box<Endless>);
