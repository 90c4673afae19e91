//! Finds the tag of an enum with `#[serde(tag = …)]`, and the words that it allows.
//!
//! The type names the field when it gets an object without it, and lists the words when it gets an unknown one.

use std::{any::type_name, iter};

use holdfast_proto::shape::Tag;
use serde::de::{Expected, Visitor, value::MapDeserializer};

use super::sample::{Reason, Refusal, SampleNode};

/// A name that no variant has.
pub(super) const UNKNOWN_WORD: &str = "no such variant";
/// An object without a tag, one with an unknown word, and [`WHOLE_VALUE`].
pub(super) const SAMPLES: usize = 3;
/// The sample that is meant to fit. Only an enum with a field for its content gets one, because the others read their
/// fields from a copy, and not from the samples.
pub(super) const WHOLE_VALUE: usize = 2;

/// Whether derived code reads an enum whose tag is among the fields of its variant, judged by the name of its visitor.
pub(super) fn is_internal<V>() -> bool {
    let name = type_name::<V>();
    name.starts_with("serde::") && name.contains("::TaggedContentVisitor<")
}

/// Whether derived code reads an enum with one field for the tag and one for the content.
pub(super) fn is_adjacent<'de, V: Visitor<'de>>(visitor: &V) -> bool {
    let expected: &dyn Expected = visitor;
    type_name::<V>().contains("__Visitor")
        && expected.to_string().starts_with("adjacently tagged enum ")
}

/// Offers an object without a tag, or with an unknown word once the field is known, and notes what the refusal says.
pub(super) fn offer<'de, V: Visitor<'de>>(
    place: &mut SampleNode,
    visitor: V,
) -> Result<V::Value, Refusal> {
    let Some(tag) = &mut place.tag else {
        let read = visitor.visit_map(MapDeserializer::new(iter::empty::<(&str, &str)>()));
        return read.inspect_err(|refusal: &Refusal| {
            if let Reason::MissingField(field) = refusal.reason {
                let (field, words) = (field.to_owned(), Vec::new());
                place.tag = Some(Tag { field, words });
            }
        });
    };
    let field = (tag.field.clone(), UNKNOWN_WORD);
    let read = visitor.visit_map(MapDeserializer::new(iter::once(field)));
    read.inspect_err(|refusal: &Refusal| {
        if let Reason::UnknownVariant(known) = refusal.reason {
            tag.words = known.iter().map(|&word| word.to_owned()).collect();
        }
    })
}
