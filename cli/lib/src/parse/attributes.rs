//! Parses the attributes of runs.

use std::fmt;

use holdfast::Attribute;
use holdfast_proto::{forms, v1::attribute::Value};

/// An attribute of a run, to set or to filter by.
#[derive(Debug, Clone, PartialEq)]
pub struct NamedAttribute {
    pub name: String,
    pub value: Attribute,
    /// What the value may also mean: the text `4711` for the number 4711.
    pub alternative: Option<Attribute>,
}

impl fmt::Display for NamedAttribute {
    /// Writes the attribute as it has to be typed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, value) = (&self.name, &self.value);
        let needs_quotes = |text: &str| {
            let read = forms::attribute(&format!("{name}={text}"));
            read.map(|read| read.typed.value) != Ok(Some(Value::Text(text.to_owned())))
        };
        match value {
            Attribute::Text(text) if needs_quotes(text) => write!(f, "{name}=\"{text}\""),
            _ => write!(f, "{name}={value}"),
        }
    }
}

/// Parses an attribute such as `customer=ada`, `cents=4200`, `express=true` or `sku="4711"`.
pub fn attribute(text: &str) -> Result<NamedAttribute, String> {
    let parsed = forms::attribute(text)?;
    let value = Attribute::of(&parsed.typed);
    Ok(NamedAttribute {
        value: value.ok_or_else(|| format!("{text:?} has no value"))?,
        name: parsed.typed.name,
        alternative: parsed.alternative.as_ref().and_then(Attribute::of),
    })
}

/// As [`attribute`], for a run that is about to start. Values often come from variables, and must not stop the run:
/// what no filter accepts is a text here. The client leaves an empty one out, and the run gets a warning.
pub fn attribute_of_new_run(text: &str) -> Result<NamedAttribute, String> {
    attribute(text).or_else(|refusal| match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => {
            let value = value.trim_matches(|c: char| c == '"' || c.is_whitespace());
            Ok(NamedAttribute {
                name: name.trim().to_owned(),
                value: Attribute::Text(value.to_owned()),
                alternative: None,
            })
        }
        _ => Err(refusal),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attribute_is_shown_as_it_has_to_be_typed() {
        for typed in [
            "customer=ada",
            "cents=4200",
            "sku=\"4711\"",
            "express=true",
            "postcode=01067",
            "note=\" spaced \"",
        ] {
            assert_eq!(attribute(typed).unwrap().to_string(), typed);
        }
        let number = attribute("customer=4711").unwrap();
        assert_eq!(number.alternative, Some("4711".into()));
        assert!(attribute("customer=").is_err());
    }

    #[test]
    fn a_new_run_may_have_an_attribute_that_no_filter_accepts() {
        for empty in ["coupon=", " coupon = ", "coupon=\"\""] {
            let parsed = attribute_of_new_run(empty).unwrap();
            assert_eq!((parsed.name.as_str(), parsed.value), ("coupon", "".into()));
            assert!(attribute(empty).is_err(), "{empty}");
        }
        let film = attribute_of_new_run("film=“Faust”").unwrap();
        assert_eq!(film.value, "“Faust”".into());
        assert!(attribute("film=“Faust”").is_err());
        assert_eq!(attribute_of_new_run("cents=4200"), attribute("cents=4200"));
        assert!(attribute_of_new_run("coupon").is_err());
        assert!(attribute_of_new_run("=tea").is_err());
    }
}
