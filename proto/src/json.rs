//! Checks payloads that are JSON and computes their digests, without changing their text.
//!
//! Numbers are never converted. A workflow reads exactly the text that the sender wrote.

use std::{borrow::Cow, fmt, hash::Hasher, io, path::Path};

use encoding_rs::UTF_8;
use serde::{
    Deserializer as _,
    de::{Error, Visitor},
};
use serde_json::value::RawValue;
use twox_hash::XxHash3_64;

use crate::blanks;

/// How deep arrays and objects may be nested. JSON parsers stop at 128 levels, and payloads are
/// embedded in other values.
pub const DEPTH_MAX: usize = 100;

/// Reads an ID that is a string or an integer as its text, for `deserialize_with`.
pub fn id<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    optional_id(deserializer)?.ok_or_else(|| D::Error::custom("an ID must not be null"))
}

/// Works like [`id`], and also accepts `null`.
pub fn optional_id<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    // The raw text keeps all digits of an integer of any size.
    let raw: Box<RawValue> = serde::Deserialize::deserialize(deserializer)?;
    let text = raw.get();
    if text
        .trim_start_matches('-')
        .bytes()
        .all(|byte| byte.is_ascii_digit())
    {
        return Ok(Some(text.to_owned()));
    }
    serde_json::from_str(text).map_err(|_| D::Error::custom("an ID must be a string or an integer"))
}

/// Decodes the text of a file or a request body: UTF-8 with or without a byte order mark, or UTF-16
/// with one.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if is_malformed {
        let valid = text
            .chars()
            .take_while(|c| *c != char::REPLACEMENT_CHARACTER);
        let line = valid.filter(|c| *c == '\n').count() + 1;
        let encoding = encoding.name();
        return Err(format!(
            "it is not valid {encoding} in line {line}; save it as UTF-8"
        ));
    }
    Ok(text)
}

/// Reads a text file in any of the encodings that [`decode`] knows. Some shells write UTF-16.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    let text = decode(&bytes).map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, cause))?;
    Ok(text.into_owned())
}

/// Checks that a text is one JSON value, and returns it without the spaces around it. Errors name
/// the line and the column.
pub fn value(text: &str) -> Result<&RawValue, String> {
    // The parser has a limit of its own, and its error would not name ours.
    check_depth(text.as_bytes())?;
    serde_json::from_str(text).map_err(|cause| format!("it is not JSON: {}", explain(text, &cause)))
}

/// How messages name a comma that no value follows. The command line looks for it, and leaves out its advice on quotes.
pub const TRAILING_COMMA: &str = "trailing comma";

/// Describes an error in a JSON text. Many languages have numbers, quotes and commas that JSON does not have.
pub fn explain(text: &str, cause: &serde_json::Error) -> String {
    let (line, column) = (cause.line(), cause.column());
    let lines_before = text.split_inclusive('\n').take(line.saturating_sub(1));
    let offset = lines_before.map(str::len).sum::<usize>() + column.saturating_sub(1);
    let (before, rest) = text.split_at_checked(offset).unwrap_or_default();
    let found = rest.chars().next().filter(|_| cause.is_syntax());
    let position = format!("at line {line} column {column}");
    if let Some(blank) = found.and_then(blanks::name) {
        return format!("{blank} {position}; delete it, or type a plain space instead");
    }
    let hint = match found {
        Some(bracket @ (']' | '}')) if before.trim_end().ends_with(',') => {
            return format!("{TRAILING_COMMA} {position}; JSON has no comma before {bracket}");
        }
        Some(',') if rest.trim_end() == "," && cause.to_string().starts_with("trailing") => {
            return format!("{TRAILING_COMMA} {position}; JSON has no comma after the value");
        }
        Some('\0') => "a zero byte suggests UTF-16 without a byte order mark, so save it as UTF-8",
        Some(quote) if "'‘’‚“”„«»".contains(quote) => {
            "JSON has only straight double quotes (\")"
        }
        _ if rest.starts_with("NaN") || rest.starts_with("Infinity") => {
            "JSON has neither NaN nor Infinity"
        }
        _ => return cause.to_string(),
    };
    format!("{cause}; {hint}")
}

/// Refuses a payload whose arrays and objects are nested too deeply. Bytes that are no array and no
/// object, such as the output of a codec, are accepted.
pub fn check_depth(payload: &[u8]) -> Result<(), String> {
    let first = payload.iter().find(|byte| !byte.is_ascii_whitespace());
    if !matches!(first, Some(b'[' | b'{')) {
        return Ok(());
    }
    let depth = depth(payload);
    if depth > DEPTH_MAX {
        return Err(format!(
            "its arrays and objects are nested {depth} levels deep, and at most {DEPTH_MAX} levels are allowed"
        ));
    }
    Ok(())
}

/// Returns how deep the arrays and objects of a JSON text are nested.
pub fn depth(json: &[u8]) -> usize {
    let (mut depth, mut deepest, mut in_string, mut is_escaped) = (0_usize, 0, false, false);
    for byte in json {
        match (in_string, byte) {
            _ if is_escaped => is_escaped = false,
            (true, b'\\') => is_escaped = true,
            (_, b'"') => in_string = !in_string,
            (false, b'[' | b'{') => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            (false, b']' | b'}') => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    deepest
}

/// Returns the same digest for all texts with the same meaning, or nothing if the bytes are not
/// JSON.
///
/// The order of keys and the spelling of numbers and strings do not matter: `4200`, `4200.0` and
/// `4.2e3` are equal. Numbers are never rounded: 9007199254740993 and 9007199254740992 are
/// different.
///
/// Clusters store these digests, so they must stay the same.
pub fn exact_digest(json: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(json).ok()?;
    value(text).ok()?;
    let mut scan = Scan { text, at: 0 };
    scan.digest()
}

/// Computes the digest of a valid JSON text.
struct Scan<'a> {
    text: &'a str,
    at: usize,
}

impl Scan<'_> {
    /// Skips spaces and separators, and returns the next byte without consuming it.
    fn peek(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        while matches!(
            bytes.get(self.at)?,
            b' ' | b'\t' | b'\n' | b'\r' | b',' | b':'
        ) {
            self.at += 1;
        }
        bytes.get(self.at).copied()
    }

    fn digest(&mut self) -> Option<u64> {
        match self.peek()? {
            b'{' => {
                self.at += 1;
                let mut fields = Vec::new();
                while self.peek()? != b'}' {
                    let name = self.string()?;
                    fields.push((name, self.digest()?));
                }
                self.at += 1;
                // If a name occurs twice, the last value counts, as in JSON parsers.
                fields.reverse();
                fields.sort_by(|a, b| a.0.cmp(&b.0));
                fields.dedup_by(|a, b| a.0 == b.0);
                let parts = fields
                    .iter()
                    .flat_map(|(name, value)| [digest_of(b'k', name), *value]);
                Some(combined_digest(b'{', parts))
            }
            b'[' => {
                self.at += 1;
                let mut items = Vec::new();
                while self.peek()? != b']' {
                    items.push(self.digest()?);
                }
                self.at += 1;
                Some(combined_digest(b'[', items.into_iter()))
            }
            b'"' => Some(digest_of(b'"', &self.string()?)),
            first => {
                let rest = &self.text[self.at..];
                let end = rest
                    .find([',', ']', '}', ' ', '\t', '\n', '\r'])
                    .unwrap_or(rest.len());
                self.at += end;
                let literal = &rest[..end];
                Some(match first {
                    b't' | b'f' | b'n' => digest_of(b'w', literal.as_bytes()),
                    _ => digest_of(b'0', canonical_number(literal).as_bytes()),
                })
            }
        }
    }

    /// Returns a string without its escapes.
    fn string(&mut self) -> Option<Vec<u8>> {
        let (start, bytes) = (self.at, self.text.as_bytes());
        self.at += 1;
        while *bytes.get(self.at)? != b'"' {
            self.at += if bytes[self.at] == b'\\' { 2 } else { 1 };
        }
        self.at += 1;
        let mut string = serde_json::Deserializer::from_str(&self.text[start..self.at]);
        string.deserialize_bytes(Wtf8).ok()
    }
}

/// Reads a string as WTF-8, which is UTF-8 that may have half a surrogate pair. JavaScript writes
/// one if a program cuts a text within a character, and a `String` cannot hold it.
struct Wtf8;

impl Visitor<'_> for Wtf8 {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }
}

fn digest_of(kind: u8, bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot_with_seed(u64::from(kind), bytes)
}

fn combined_digest(kind: u8, parts: impl Iterator<Item = u64>) -> u64 {
    let mut hash = XxHash3_64::with_seed(u64::from(kind));
    parts.for_each(|part| hash.write(&part.to_le_bytes()));
    hash.finish()
}

/// Returns the same text for all spellings of a number: its digits without leading and trailing
/// zeros, and a power of ten.
fn canonical_number(number: &str) -> String {
    let (sign, number) = number
        .strip_prefix('-')
        .map_or(("", number), |rest| ("-", rest));
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{fraction}");
    let digits = digits.trim_start_matches('0');
    let significant = digits.trim_end_matches('0');
    if significant.is_empty() {
        return "0".to_owned();
    }
    let trailing_zeros = digits.len() - significant.len();
    // All exponents that do not fit are equal, because every parser reads such numbers as infinite
    // or zero.
    let exponent = exponent
        .parse::<i128>()
        .unwrap_or(if exponent.starts_with('-') {
            i128::MIN / 2
        } else {
            i128::MAX / 2
        });
    let places = |count: usize| i128::try_from(count).unwrap_or(0);
    let exponent = exponent + places(trailing_zeros) - places(fraction.len());
    format!("{sign}{significant}e{exponent}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_have_the_same_digest_and_different_ones_never() {
        let digest = |json: &str| exact_digest(json.as_bytes()).unwrap();
        for (one, other) in [
            ("4200", "4200.0"),
            ("4200", "4.2e3"),
            ("-0.0", "0"),
            ("0.10", "1e-1"),
            (
                r#"{"a":1,"b":[10,"x"]}"#,
                r#" { "b" : [ 10.0 , "\u0078" ] , "a" : 1 } "#,
            ),
            ("10e9223372036854775807", "1e9223372036854775808"),
            (r#"{"a":1,"a":2}"#, r#"{"a":2}"#),
            (r#"[1,"\ud83d"]"#, r#"[1.0,"\uD83D"]"#),
            (r#"{"\ude00":1,"a":2}"#, r#"{"a":2,"\uDE00":1.0}"#),
        ] {
            assert_eq!(digest(one), digest(other), "{one} and {other}");
        }
        for (one, other) in [
            ("9007199254740993", "9007199254740992"),
            ("117.63331139400017", "117.63331139400018"),
            ("1e9223372036854775807", "10e9223372036854775807"),
            ("1", "\"1\""),
            ("1", "-1"),
            ("[1,2]", "[2,1]"),
            ("[[1],2]", "[[1,2]]"),
            ("null", "{}"),
            (r#""\ud83d""#, r#""\ud83e""#),
            (r#""\ud83d""#, r#""\ufffd""#),
            (r#""\ud83d\ude00""#, r#""\ude00\ud83d""#),
        ] {
            assert_ne!(digest(one), digest(other), "{one} and {other}");
        }
        assert_eq!(exact_digest(b"{oops"), None);
    }

    #[test]
    fn digests_equal_those_that_clusters_have_stored() {
        let json = r#"{"name":"Zo\u00eb \ud83d\ude00\n","cents":[4200.0,true]}"#;
        assert_eq!(exact_digest(json.as_bytes()), Some(0x3259_c211_cfba_3e09));
    }

    #[test]
    fn texts_are_decoded_from_utf8_and_utf16() {
        assert_eq!(decode(b"\xef\xbb\xbf{}").unwrap(), "{}");
        assert_eq!(decode(b"\xff\xfe{\0}\0").unwrap(), "{}");
        assert_eq!(decode(b"\xfe\xff\0{\0}").unwrap(), "{}");
        assert_eq!(decode("ä".as_bytes()).unwrap(), "ä");
        let latin1 = decode(b"a\nb\xff").unwrap_err();
        assert_eq!(latin1, "it is not valid UTF-8 in line 2; save it as UTF-8");
        assert!(decode(b"\xff\xfe{\0}").unwrap_err().contains("UTF-16"));
    }

    #[test]
    fn the_refusal_of_utf16_without_a_byte_order_mark_names_the_cause() {
        for without_mark in [b"{\0}\0", b"\0{\0}", b"1\x002\0"] {
            let refused = value(&decode(without_mark).unwrap()).unwrap_err();
            assert!(
                refused.contains("UTF-16 without a byte order mark"),
                "{refused}"
            );
        }
    }

    #[test]
    fn a_trailing_comma_and_a_no_break_space_are_named_instead_of_what_the_parser_expected() {
        for (json, expected) in [
            (
                "{\"id\":1001,}",
                "trailing comma at line 1 column 12; JSON has no comma before }",
            ),
            (
                "{\r\n\"a\": [1,\r\n]}",
                "trailing comma at line 3 column 1; JSON has no comma before ]",
            ),
            (
                "{\"id\":1},\n",
                "trailing comma at line 1 column 9; JSON has no comma after the value",
            ),
            (
                "{\"id\":\u{a0}1}",
                "a no-break space (U+00A0) at line 1 column 7; delete it, or type a plain space instead",
            ),
            ("{\"id\":]", "expected value at line 1 column 7"),
        ] {
            let refused = value(json).unwrap_err();
            assert_eq!(refused, format!("it is not JSON: {expected}"));
        }
    }

    #[test]
    fn errors_name_the_line_and_column_or_the_depth() {
        assert_eq!(value(" [1, 1.50]\n").unwrap().get(), "[1, 1.50]");
        assert!(
            value("{\"id\":1001,}")
                .unwrap_err()
                .contains("line 1 column 12")
        );
        for json in ["NaN", "{\n\"price\":-Infinity}", "[1, NaN]"] {
            let refused = value(json).unwrap_err();
            assert!(refused.ends_with("neither NaN nor Infinity"), "{refused}");
        }
        for (json, hint) in [
            ("'Zoe'", "straight double quotes (\")"),
            ("{\"name\": “Zoe”}", "straight double quotes (\")"),
            ("{'name': 1}", "straight double quotes (\")"),
            ("[\n1,\n]", "no comma before ]"),
        ] {
            let refused = value(json).unwrap_err();
            assert!(refused.ends_with(hint), "{refused}");
        }
        let nested = |levels: usize| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
        assert!(value(&nested(DEPTH_MAX)).is_ok());
        let too_deep = value(&nested(DEPTH_MAX + 1)).unwrap_err();
        assert!(too_deep.contains("101 levels"), "{too_deep}");
        let encoded = [&b"\0"[..], nested(DEPTH_MAX + 1).as_bytes()].concat();
        assert!(check_depth(&encoded).is_ok(), "only its codec can read it");
        assert_eq!(depth(br#"["[[\"[", {}]"#), 2);
    }
}
