//! Which inputs fit, for types as Python and TypeScript have them too.

use serde::{Deserialize, Serialize};

use super::*;

#[derive(Serialize, Deserialize)]
struct Order {
    #[serde(default)]
    cents: f64,
    #[serde(default)]
    cart: std::collections::BTreeMap<String, String>,
    #[serde(default)]
    discount: u32,
}

fn fits(recorded: &'static str, requested: &'static str) -> bool {
    let inputs = Inputs {
        recorded: recorded.into(),
        requested: requested.into(),
    };
    let reread = inputs.reread(InputType::of::<Order>());
    reread.is_some_and(|reread| inputs.fit(&reread))
}

#[test]
fn a_default_a_dropped_empty_field_and_another_spelling_fit() {
    for (recorded, requested) in [
        (r#"{"cents":5}"#, r#"{"cents":5.0,"discount":0}"#),
        (r#"{"a":null,"b":"","c":[],"d":{}}"#, "{}"),
        (r#"{"$unset":["a"]}"#, r#"{"discount":0,"$unset":["b"]}"#),
        (r#"{"unread":1}"#, r#"{"unread":1,"discount":0}"#),
    ] {
        assert!(fits(recorded, requested), "{recorded} {requested}");
    }
}

#[test]
fn a_value_that_is_new_changed_or_dropped_does_not_fit() {
    for (recorded, requested) in [
        (r#"{"cents":5}"#, r#"{"cents":5,"discount":10}"#),
        (r#"{"cart":{"a":""}}"#, r#"{"cart":{"a":"","b":""}}"#),
        (r#"{"amount":5}"#, r#"{"cents":0}"#),
        (r#"{"amount":0}"#, "{}"),
        (r#"{"gift":false}"#, "{}"),
        (r#"{"unread":1}"#, r#"{"unread":2}"#),
        ("{}", r#"{"unread":1}"#),
        (
            r#"{"cents":9007199254740993}"#,
            r#"{"cents":9007199254740992}"#,
        ),
        (r#"{"discount":"none"}"#, "{}"),
    ] {
        assert!(!fits(recorded, requested), "{recorded} {requested}");
    }
}

#[test]
fn the_field_that_is_named_has_a_value_if_any_has_one() {
    let named =
        |recorded: &str, requested: &str| changed_field(recorded.as_bytes(), requested.as_bytes());
    let new = |path: &str| Some(ChangedField::New(path.to_owned()));
    assert_eq!(
        named(r#"[{"a":{}}]"#, r#"[{"a":{"b":"","c":1}}]"#),
        new("a.c")
    );
    assert_eq!(named(r#"{"a":1}"#, r#"{"a":1,"b":""}"#), new("b"));
    assert_eq!(named(r#"{"a":1}"#, r#"{"a":2,"b":""}"#), None);
    let dropped = ChangedField::Dropped("amount".to_owned());
    assert_eq!(named(r#"{"amount":5}"#, r#"{"cents":0}"#), Some(dropped));
}
