//! Encodes values as JSON, computes their digests, and detects what JSON cannot represent.
//!
//! Invariant: the text is exactly what the value writes, digit by digit. `digest` equals what released workers compute,
//! whatever features of `serde_json` the program has enabled.

mod floats;

use std::{collections::BTreeMap, fmt::Display, io};

use bytes::Bytes;
use holdfast_proto::json;
use serde::{Serialize, Serializer};
use serde_json::{
    Value,
    ser::{CompactFormatter, Formatter},
    value::RawValue,
};
use twox_hash::XxHash3_64;

/// The largest JSON text of the input of an item of a map, or of a view. Nodes have the same limit.
pub(crate) const VALUE_BYTES_MAX: usize = 256 * 1024;
/// The largest JSON text of any other value, such as the input or output of a run or a step. Nodes have the same limit.
pub(crate) const LARGE_VALUE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The largest JSON text of the progress of an attempt. Nodes have the same limit.
pub(crate) const PROGRESS_BYTES_MAX: usize = 16 * 1024;
/// The largest JSON text that a step can save for its next attempts. Nodes have the same limit.
pub(crate) const SAVED_BYTES_MAX: usize = 16 * 1024;
/// The largest JSON text of the input of a schedule. Nodes have the same limit.
pub(crate) const SCHEDULE_INPUT_BYTES_MAX: usize = 16 * 1024;

/// A value as JSON, with its digests.
#[derive(Debug, Clone)]
pub(crate) struct Encoded {
    pub(crate) json: Bytes,
    /// The digest of canonical JSON, in which keys are sorted.
    pub(crate) digest: u64,
    /// The digest of JSON with its keys in the order in which the value writes them. A released worker recorded this
    /// one if a library of its program had enabled `serde_json/preserve_order`.
    pub(crate) digest_in_written_order: u64,
    /// The digest of the meaning of the value, which is the same in all languages: see
    /// `holdfast_proto::json::exact_digest`.
    pub(crate) exact: Option<u64>,
    /// See `Text::loss`.
    pub(crate) loss: Option<String>,
    /// The value contains JSON as text, which has to stay as it is.
    has_raw_json: bool,
}

impl Encoded {
    /// The JSON with sorted keys. So a signal or an answer has the same bytes if the program sends it again, even if it
    /// is a `HashMap`. Numbers stay as they are: a decimal type may write more digits than an `f64` has.
    pub(crate) fn into_sorted_json(self) -> Bytes {
        if self.has_raw_json {
            return self.json;
        }
        let keep_number: WriteNumber = |number, text| {
            text.push_str(number);
            Ok(())
        };
        sorted(&self.json, keep_number).map_or(self.json, Bytes::from)
    }
}

/// A value as JSON.
#[derive(Debug, Clone)]
pub(crate) struct Text {
    pub(crate) json: Bytes,
    /// Why a reader would not get the same value, for people: a float that JSON cannot represent, or too many levels of
    /// nesting.
    pub(crate) loss: Option<String>,
}

pub(crate) fn text<T: Serialize>(value: &T) -> Result<Text, serde_json::Error> {
    write(value).map(|(text, _)| text)
}

/// Encodes a value and computes all of its digests.
pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Encoded, serde_json::Error> {
    let mut encoded = encode_argument(value)?;
    encoded.exact = json::exact_digest(&encoded.json);
    Ok(encoded)
}

/// Encodes a value that is only compared in replays, which need no exact digest.
pub(crate) fn encode_argument<T: Serialize>(value: &T) -> Result<Encoded, serde_json::Error> {
    let (Text { json, loss }, notes) = write(value)?;
    let written = if notes.has_f32 {
        widened(value)?
    } else {
        json.clone()
    };
    let digest_in_written_order = XxHash3_64::oneshot(&written);
    let digest = if notes.has_raw_json {
        digest_of_raw_json(value, &json)
    } else if notes.has_keys || notes.has_number_text {
        XxHash3_64::oneshot(canonical(&written)?.as_bytes())
    } else {
        digest_in_written_order
    };
    Ok(Encoded {
        json,
        digest,
        digest_in_written_order,
        exact: None,
        loss,
        has_raw_json: notes.has_raw_json,
    })
}

/// The JSON of a value with the numbers from which its digests are computed.
pub(crate) fn widened<T: Serialize>(value: &T) -> Result<Bytes, serde_json::Error> {
    let mut json = Vec::with_capacity(128);
    value.serialize(&mut serde_json::Serializer::with_formatter(
        &mut json, Widened,
    ))?;
    Ok(json.into())
}

/// The JSON over which released workers compute their digests. They write a `Value`, which has sorted keys, and numbers
/// with a fraction as an `f64` writes them. A `Value` itself would not do here: what it writes depends on the features
/// of `serde_json` that the dependencies of the program enable, such as `preserve_order` and `arbitrary_precision`.
fn canonical(json: &[u8]) -> Result<String, serde_json::Error> {
    sorted(json, |number, text| {
        match number.parse::<f64>() {
            Ok(float) if number.contains(['.', 'e', 'E']) && float.is_finite() => {
                text.push_str(&serde_json::to_string(&float)?);
            }
            _ => text.push_str(number),
        }
        Ok(())
    })
}

/// Appends a number to a text.
type WriteNumber = fn(&str, &mut String) -> Result<(), serde_json::Error>;

/// The same JSON with sorted keys and without spaces.
fn sorted(json: &[u8], write_number: WriteNumber) -> Result<String, serde_json::Error> {
    let mut text = String::with_capacity(json.len());
    write_sorted(serde_json::from_slice(json)?, &mut text, write_number)?;
    Ok(text)
}

fn write_sorted(
    value: &RawValue,
    text: &mut String,
    write_number: WriteNumber,
) -> Result<(), serde_json::Error> {
    let json = value.get();
    match json.as_bytes() {
        [b'{', ..] => {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json)?;
            let mut separator = '{';
            for (name, value) in fields {
                text.push(separator);
                text.push_str(&serde_json::to_string(&name)?);
                text.push(':');
                write_sorted(value, text, write_number)?;
                separator = ',';
            }
            text.push_str(if separator == '{' { "{}" } else { "}" });
        }
        [b'[', ..] => {
            let items: Vec<&RawValue> = serde_json::from_str(json)?;
            let mut separator = '[';
            for item in items {
                text.push(separator);
                write_sorted(item, text, write_number)?;
                separator = ',';
            }
            text.push_str(if separator == '[' { "[]" } else { "]" });
        }
        [b'-' | b'0'..=b'9', ..] => write_number(json, text)?,
        _ => text.push_str(json),
    }
    Ok(())
}

/// The digest of a value that contains JSON as text, which a `Value` brings into its own form. It can hold neither
/// integers beyond 64 bits nor half a surrogate pair. No released worker recorded a digest for those, so the exact one is
/// used.
fn digest_of_raw_json<T: Serialize>(value: &T, json: &[u8]) -> u64 {
    let value = serde_json::to_value(value);
    let sorted = value.and_then(|value| serde_json::to_vec(&Sorted(&value)));
    sorted.map_or_else(
        |_| json::exact_digest(json).unwrap_or_default(),
        |sorted| XxHash3_64::oneshot(&sorted),
    )
}

/// Writes keys in sorted order. The order of `serde_json::Map` itself depends on the features of the program.
struct Sorted<'a>(&'a Value);

impl Serialize for Sorted<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Object(map) => {
                let mut fields: Vec<(&String, &Value)> = map.iter().collect();
                fields.sort_by(|one, other| one.0.cmp(other.0));
                let fields = fields.into_iter();
                serializer.collect_map(fields.map(|(name, value)| (name, Sorted(value))))
            }
            Value::Array(items) => serializer.collect_seq(items.iter().map(Sorted)),
            plain => plain.serialize(serializer),
        }
    }
}

fn write<T: Serialize>(value: &T) -> Result<(Text, Notes), serde_json::Error> {
    let (mut json, mut notes) = (Vec::with_capacity(128), Notes::default());
    let formatter = NotingFormatter(&mut notes);
    value.serialize(&mut serde_json::Serializer::with_formatter(
        &mut json, formatter,
    ))?;
    let loss = find_loss(value, &notes);
    let json = json.into();
    Ok((Text { json, loss }, notes))
}

/// Searches for floats only if the text has a `null`, since a lost float becomes one. Most values are therefore read
/// only once.
fn find_loss<T: Serialize>(value: &T, notes: &Notes) -> Option<String> {
    if notes.deepest > json::DEPTH_MAX {
        let (deepest, max) = (notes.deepest, json::DEPTH_MAX);
        return Some(format!(
            "its arrays and objects are nested {deepest} levels deep, and at most {max} levels can be recorded"
        ));
    }
    let float = notes.has_null.then(|| floats::find_lost(value)).flatten()?;
    Some(format!("{float}, which JSON cannot represent"))
}

/// What the formatter saw while it wrote a value.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact of its own about the text"
)]
struct Notes {
    has_null: bool,
    has_f32: bool,
    /// The text has objects, whose keys may not be sorted.
    has_keys: bool,
    /// The text has numbers that were kept as text, as a `Value` does if `arbitrary_precision` is enabled.
    has_number_text: bool,
    /// The text has JSON that was kept as text.
    has_raw_json: bool,
    depth: usize,
    deepest: usize,
}

impl Notes {
    fn enter(&mut self) {
        self.depth += 1;
        self.deepest = self.deepest.max(self.depth);
    }
}

/// Writes the same text as `serde_json` does by default, and takes notes.
struct NotingFormatter<'a>(&'a mut Notes);

impl Formatter for NotingFormatter<'_> {
    fn write_null<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0.has_null = true;
        CompactFormatter.write_null(writer)
    }
    fn write_f32<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f32) -> io::Result<()> {
        self.0.has_f32 = true;
        CompactFormatter.write_f32(writer, value)
    }
    fn write_number_str<W: ?Sized + io::Write>(
        &mut self,
        writer: &mut W,
        number: &str,
    ) -> io::Result<()> {
        self.0.has_number_text = true;
        CompactFormatter.write_number_str(writer, number)
    }
    fn begin_array<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0.enter();
        CompactFormatter.begin_array(writer)
    }
    fn end_array<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0.depth -= 1;
        CompactFormatter.end_array(writer)
    }
    fn begin_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0.has_keys = true;
        self.0.enter();
        CompactFormatter.begin_object(writer)
    }
    fn end_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0.depth -= 1;
        CompactFormatter.end_object(writer)
    }
    fn write_raw_fragment<W: ?Sized + io::Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        self.0.has_raw_json = true;
        let deepest = self.0.depth + json::depth(fragment.as_bytes());
        self.0.deepest = self.0.deepest.max(deepest);
        CompactFormatter.write_raw_fragment(writer, fragment)
    }
}

/// Writes an `f32` with the digits of the equal `f64`. A `Value` does the same, and released workers compute their
/// digests from one.
struct Widened;

impl Formatter for Widened {
    fn write_f32<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f32) -> io::Result<()> {
        CompactFormatter.write_f64(writer, f64::from(value))
    }
}

/// Explains why a value cannot be recorded, before it is sent.
pub(crate) fn check_recordable(what: impl Display, value: &Encoded) -> Result<(), String> {
    check_recordable_below(what, value, VALUE_BYTES_MAX)
}

pub(crate) fn check_recordable_below(
    what: impl Display,
    value: &Encoded,
    max: usize,
) -> Result<(), String> {
    check_size_below(&what, &value.json, max)?;
    match &value.loss {
        None => Ok(()),
        Some(loss) => Err(format!("{what} cannot be recorded: {loss}")),
    }
}

/// Explains which value is too large, and what to do, before it is sent.
pub(crate) fn check_size_below(what: impl Display, json: &[u8], max: usize) -> Result<(), String> {
    let size = json.len();
    if size <= max {
        return Ok(());
    }
    Err(format!(
        "{what} has {size} bytes as JSON, and at most {max} can be recorded; make it smaller, or keep it elsewhere and \
         record where it is"
    ))
}

#[cfg(test)]
mod tests;
