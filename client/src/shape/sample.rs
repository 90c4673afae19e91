//! A place in the sample value that is offered to a type, and what the type's answers tell about it.

use std::fmt::{self, Display};

use holdfast_proto::shape::{Format, Kind, Shape, Tag};
use serde::de::{self, Expected, Unexpected};

use super::tag;

pub(super) const NUMBERS: [u32; 5] = [1, 0, 12, 100, 2026];
/// Types that are written as texts, such as dates and addresses, refuse most of these.
pub(super) const TEXTS: [&str; 14] = [
    "",
    "a",
    "1",
    "2026-01-01T00:00:00Z",
    "2026-01-01",
    "2026-01-01T00:00:00",
    "00:00:00",
    "00000000-0000-0000-0000-000000000000",
    "127.0.0.1",
    "127.0.0.1:80",
    "::1",
    "https://example.com/",
    "ada@example.com",
    "EUR",
];
/// Lengths of lists. Lists with several items come first, because they show whether all items have the same type.
pub(super) const LENGTHS: [usize; 4] = [3, 0, 1, 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Samples are offered until the type reads a whole value.
    Learning,
    /// One place is offered a wrong value.
    Testing,
}

/// Why a type did not read what it was offered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    MissingField(&'static str),
    DuplicateField(&'static str),
    /// The value was wrong on purpose.
    WrongValue,
    WrongType,
    /// With the names of the known ones.
    UnknownVariant(&'static [&'static str]),
    /// The type has accepted the name of a variant, which has no value.
    UnitVariant,
    VariantWithValue,
    Other,
}

#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) reason: Reason,
    /// Another sample is offered if the type reads again.
    pub(super) has_new_sample: bool,
}

impl Refusal {
    pub(super) fn with_new_sample() -> Self {
        let (reason, has_new_sample) = (Reason::Other, true);
        Self {
            reason,
            has_new_sample,
        }
    }
}

impl From<Reason> for Refusal {
    fn from(reason: Reason) -> Self {
        let has_new_sample = false;
        Self {
            reason,
            has_new_sample,
        }
    }
}

impl Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the sample value does not fit")
    }
}

impl std::error::Error for Refusal {}

impl de::Error for Refusal {
    fn custom<T: Display>(_: T) -> Self {
        Reason::Other.into()
    }
    fn invalid_type(_: Unexpected<'_>, _: &dyn Expected) -> Self {
        Reason::WrongType.into()
    }
    fn unknown_variant(_: &str, known: &'static [&'static str]) -> Self {
        Reason::UnknownVariant(known).into()
    }
    fn missing_field(field: &'static str) -> Self {
        Reason::MissingField(field).into()
    }
    fn duplicate_field(field: &'static str) -> Self {
        Reason::DuplicateField(field).into()
    }
}

/// The type that a `Deserialize` implementation requests from its `Deserializer`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Requested {
    Anything,
    Boolean,
    /// With the smallest and the largest one, if they are known.
    Integer(Option<(i64, u64)>),
    Number,
    Text,
    Bytes,
    Null,
    Option,
    /// A plain list is read by `serde` itself. Other code may read another type for each item.
    List {
        is_plain: bool,
    },
    Tuple,
    Map,
    /// A struct with derived code. The meaning of a missing field is known.
    DerivedStruct,
    /// A struct with a hand-written implementation.
    CustomStruct,
    /// An enum with this number of variants.
    Enum(usize),
    /// An enum whose variant is named by a field of an object. `tag` has its samples.
    TaggedEnum,
}

#[derive(Debug, Default)]
pub(super) struct SampleNode {
    pub(super) requested: Option<Requested>,
    /// The index of the sample that is offered.
    pub(super) sample: usize,
    /// Nothing is known: the type requests several types here, or it ignores what it reads.
    pub(super) accepts_anything: bool,
    pub(super) offers_wrong_value: bool,
    /// All fields of the struct are among the parts, also the optional ones.
    has_all_fields: bool,
    pub(super) parts: Vec<Part>,
    /// The names of the variants, if derived code reads an enum here.
    pub(super) names: &'static [&'static str],
    /// The name of a variant that is offered instead of the sample.
    pub(super) offered_name: Option<&'static str>,
    /// The text that is offered instead of the sample.
    pub(super) offered_text: Option<&'static str>,
    pub(super) formats: Vec<Format>,
    /// What the type has answered to each of `names`. Empty if it also accepts other names.
    pub(super) answers: Vec<Reason>,
    /// What is known of the field that names the variant, if the type reads a tagged enum here.
    pub(super) tag: Option<Tag>,
    /// What is known of the items of a list or the value of an option, if no sample fits them.
    tags_of_items: Shape,
}

/// A field, an item of a list, or the value of an option or an enum variant.
#[derive(Debug, Default)]
pub(super) struct Part {
    pub(super) name: &'static str,
    pub(super) place: SampleNode,
    is_required: bool,
    /// The part is not offered: no sample fits, or it is another name of a field that is.
    pub(super) is_skipped: bool,
    alias_of: Option<&'static str>,
}

impl Part {
    fn shape(&self) -> Shape {
        if self.is_skipped {
            self.place.shape_of_tags()
        } else {
            self.place.shape()
        }
    }

    /// Code above a part may ignore its refusals. It does not if they have changed the sample of the part.
    fn shape_of_tags(&self) -> Shape {
        if self.is_skipped || self.place.sample > 0 {
            self.place.shape_of_tags()
        } else {
            Shape::default()
        }
    }
}

impl SampleNode {
    fn sample_count(&self) -> usize {
        match self.requested {
            Some(Requested::Anything) => 4,
            Some(Requested::Boolean | Requested::Option) => 2,
            Some(Requested::Integer(_) | Requested::Number) => NUMBERS.len(),
            Some(Requested::Text) => TEXTS.len(),
            Some(Requested::List { .. }) => LENGTHS.len(),
            Some(Requested::Enum(variants)) => variants,
            Some(Requested::TaggedEnum) => tag::SAMPLES,
            None
            | Some(
                Requested::Bytes
                | Requested::Null
                | Requested::Tuple
                | Requested::Map
                | Requested::DerivedStruct
                | Requested::CustomStruct,
            ) => 1,
        }
    }

    /// Chooses the next sample after a refusal, if there is one.
    pub(super) fn try_next_sample(&mut self, refusal: Refusal, phase: Phase) -> Refusal {
        let has_another = self.sample + 1 < self.sample_count();
        if refusal.has_new_sample || phase == Phase::Testing || !has_another {
            return refusal;
        }
        let has_equal_items = matches!(
            self.requested,
            Some(Requested::Option | Requested::List { is_plain: true })
        );
        let is_about_tag = matches!(
            refusal.reason,
            Reason::MissingField(_) | Reason::UnknownVariant(_)
        );
        if has_equal_items
            && is_about_tag
            && self.sample == 0
            && let Some(item) = self.parts.first()
        {
            self.tags_of_items = item.place.shape_of_tags();
        }
        self.sample += 1;
        self.parts.clear();
        Refusal::with_new_sample()
    }

    /// Changes the fields that are offered after a struct has refused them. `next` is the index after the last offered
    /// field.
    pub(super) fn adjust_fields(
        &mut self,
        refusal: Refusal,
        next: usize,
        names: &'static [&'static str],
    ) -> Refusal {
        match refusal.reason {
            Reason::MissingField(name) if self.parts.iter().all(|part| part.name != name) => {
                self.parts.push(Part {
                    name,
                    is_required: true,
                    ..Part::default()
                });
                Refusal::with_new_sample()
            }
            Reason::MissingField(_) if self.add_optional_fields(names) => {
                Refusal::with_new_sample()
            }
            Reason::DuplicateField(name) if next > 0 => {
                let part = &mut self.parts[next - 1];
                (part.is_skipped, part.alias_of) = (true, Some(name));
                Refusal::with_new_sample()
            }
            _ => refusal,
        }
    }

    /// Adds the fields that may be missing. Returns whether there were any to add.
    pub(super) fn add_optional_fields(&mut self, names: &'static [&'static str]) -> bool {
        if self.requested != Some(Requested::DerivedStruct)
            || std::mem::replace(&mut self.has_all_fields, true)
        {
            return false;
        }
        let count = self.parts.len();
        for &name in names {
            if self.parts.iter().all(|part| part.name != name) {
                self.parts.push(Part {
                    name,
                    ..Part::default()
                });
            }
        }
        self.parts.len() > count
    }

    pub(super) fn part(&mut self, nth: usize) -> &mut Part {
        if self.parts.len() <= nth {
            self.parts.resize_with(nth + 1, Part::default);
        }
        &mut self.parts[nth]
    }

    /// Whether the shape of this place says something about its parts.
    fn describes_parts(&self) -> bool {
        match self.requested {
            Some(Requested::DerivedStruct) => !self.accepts_anything,
            Some(Requested::Option | Requested::List { .. }) => {
                !self.accepts_anything && self.sample == 0
            }
            _ => false,
        }
    }

    /// The nth place, in depth-first order, that the shape describes.
    pub(super) fn nth(&mut self, mut nth: usize) -> Option<&mut Self> {
        self.seek(&mut nth)
    }

    fn seek(&mut self, left: &mut usize) -> Option<&mut Self> {
        if *left == 0 {
            return Some(self);
        }
        *left -= 1;
        let describes_parts = self.describes_parts();
        let parts = self.parts.iter_mut();
        parts
            .filter(|part| describes_parts && !part.is_skipped)
            .find_map(|part| part.place.seek(left))
    }

    pub(super) fn shape(&self) -> Shape {
        let Some(requested) = self.requested.filter(|_| !self.accepts_anything) else {
            return Shape::default();
        };
        match requested {
            Requested::Anything => Shape {
                formats: self.formats.clone(),
                ..Shape::default()
            },
            Requested::Boolean => Shape::of([Kind::Boolean]),
            Requested::Integer(range) => Shape {
                minimum: range.map(|(min, _)| min),
                maximum: range.map(|(_, max)| max),
                ..Shape::of([Kind::Integer])
            },
            Requested::Number => Shape::of([Kind::Number]),
            Requested::Text => Shape {
                formats: self.formats.clone(),
                ..Shape::of([Kind::String])
            },
            Requested::Bytes => Shape::of([Kind::String, Kind::Array]),
            Requested::Null => Shape::of([Kind::Null]),
            Requested::Option => {
                let mut shape = self.shape_of_first_part();
                if !shape.kinds.is_empty() && !shape.kinds.contains(&Kind::Null) {
                    shape.kinds.push(Kind::Null);
                }
                shape
            }
            Requested::List { .. } => {
                let items =
                    Some(self.shape_of_first_part()).filter(|items| *items != Shape::default());
                Shape {
                    items: items.map(Box::new),
                    ..Shape::of([Kind::Array])
                }
            }
            Requested::Tuple => Shape::of([Kind::Array]),
            Requested::Map => Shape::of([Kind::Object]),
            Requested::DerivedStruct => self.shape_with(Part::shape),
            // `serde` also reads a struct from an array of its fields.
            Requested::CustomStruct => Shape::of([Kind::Object, Kind::Array]),
            Requested::Enum(_) => Shape {
                words: self.names_with(Reason::UnitVariant),
                variants: self.names_with(Reason::VariantWithValue),
                ..Shape::of([Kind::String, Kind::Object])
            },
            Requested::TaggedEnum => Shape {
                tag: self.tag.clone().map(Box::new),
                ..Shape::of([Kind::Object, Kind::Array])
            },
        }
    }

    /// The shape of a place that no sample fits. It is not offered wrong values, so only its tagged enums are known:
    /// their refusals have reached this place.
    pub(super) fn shape_of_tags(&self) -> Shape {
        match self.requested {
            Some(Requested::TaggedEnum) => self.shape(),
            Some(Requested::Option | Requested::List { .. })
                if self.tags_of_items != Shape::default() =>
            {
                self.shape()
            }
            Some(Requested::DerivedStruct) if !self.accepts_anything => {
                let shape = self.shape_with(Part::shape_of_tags);
                if shape.properties.is_empty() {
                    return Shape::default();
                }
                shape
            }
            _ => Shape::default(),
        }
    }

    fn names_with(&self, answer: Reason) -> Vec<String> {
        let names = self.names.iter().zip(&self.answers);
        let names = names.filter(|(_, given)| **given == answer);
        names.map(|(&name, _)| name.to_owned()).collect()
    }

    fn shape_of_first_part(&self) -> Shape {
        let part = self.parts.first().filter(|_| self.describes_parts());
        part.map_or_else(|| self.tags_of_items.clone(), Part::shape)
    }

    /// The shape of a struct, with these shapes of its fields.
    fn shape_with(&self, shape_of: fn(&Part) -> Shape) -> Shape {
        let required = self.parts.iter().filter(|part| part.is_required);
        let required: Vec<&str> = required.map(|part| part.name).collect();
        let properties = self.parts.iter();
        let properties = properties.map(|part| (part.name.to_owned(), shape_of(part)));
        // A name that no sample fits may be an alias of a required field that no sample fits either.
        let is_alias = |part: &&Part| match part.alias_of {
            Some(name) => required.contains(&name),
            None => part.is_skipped && !part.is_required,
        };
        let aliases = self.parts.iter().filter(is_alias);
        Shape {
            properties: properties
                .filter(|(_, shape)| *shape != Shape::default())
                .collect(),
            aliases: aliases.map(|part| part.name.to_owned()).collect(),
            required: required.iter().map(|&name| name.to_owned()).collect(),
            ..Shape::of([Kind::Object, Kind::Array])
        }
    }
}
