//! A `Deserializer` that offers sample values to a type, and notes which types it requests.

use std::{any::type_name, cell::Cell, iter::once};

use serde::{
    de::{
        DeserializeSeed, Deserializer, EnumAccess, Expected, MapAccess, SeqAccess, VariantAccess,
        Visitor, value::MapDeserializer,
    },
    forward_to_deserialize_any,
};

use super::{
    sample::{LENGTHS, NUMBERS, Phase, Reason, Refusal, Requested, SampleNode, TEXTS},
    tag,
};

/// The depth of nested types below which nothing is described.
const DEPTH_MAX: usize = 64;

/// The types that enclose a place, and what all places share.
pub(super) struct Context<'a> {
    phase: Phase,
    /// The number of requests so far, of all places.
    requests: &'a Cell<usize>,
    requests_max: usize,
    type_name: &'static str,
    /// The names of the fields or variants of the type.
    names: &'static [&'static str],
    depth: usize,
    outer: Option<&'a Context<'a>>,
}

impl<'a> Context<'a> {
    pub(super) fn new(requests: &'a Cell<usize>, requests_max: usize, phase: Phase) -> Self {
        Self {
            phase,
            requests,
            requests_max,
            type_name: "",
            names: &[],
            depth: 0,
            outer: None,
        }
    }

    /// Enters a nested type. Lists, options and maps have no name. A type that contains itself is refused.
    fn enter(
        &self,
        type_name: &'static str,
        names: &'static [&'static str],
    ) -> Result<Context<'_>, Refusal> {
        let mut outer: Option<&Context<'_>> = Some(self);
        while let Some(context) = outer {
            if !type_name.is_empty() && context.type_name == type_name && context.names == names {
                return Err(Reason::Other.into());
            }
            outer = context.outer;
        }
        if self.depth >= DEPTH_MAX {
            return Err(Reason::Other.into());
        }
        Ok(Context {
            phase: self.phase,
            requests: self.requests,
            requests_max: self.requests_max,
            type_name,
            names,
            depth: self.depth + 1,
            outer: Some(self),
        })
    }
}

/// Offers a sample value for one place.
pub(super) struct Offer<'a> {
    pub(super) place: &'a mut SampleNode,
    pub(super) context: &'a Context<'a>,
}

impl Offer<'_> {
    /// Notes that the type requests this here.
    fn note(&mut self, requested: Requested) -> Result<(), Refusal> {
        let requests = self.context.requests;
        requests.set(requests.get() + 1);
        if requests.get() > self.context.requests_max {
            return Err(Reason::Other.into());
        }
        let before = self.place.requested.replace(requested);
        self.place.accepts_anything |= before.is_some_and(|before| before != requested);
        // The wrong value for an integer is a float, which only readers of integers refuse. The caller offers it.
        if self.place.offers_wrong_value && !matches!(requested, Requested::Integer(_)) {
            return Err(Reason::WrongValue.into());
        }
        Ok(())
    }

    fn number(&self) -> u32 {
        NUMBERS.get(self.place.sample).copied().unwrap_or_default()
    }
}

macro_rules! integers {
    ($($method:ident)*) => { $(
        fn $method<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
            self.note(Requested::Integer(range(&visitor)))?;
            if self.place.offers_wrong_value {
                return visitor.visit_f64(1.0);
            }
            visitor.visit_u64(self.number().into())
        }
    )* };
}

macro_rules! texts {
    ($($method:ident)*) => { $(
        fn $method<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
            self.note(Requested::Text)?;
            let sample = TEXTS.get(self.place.sample).copied();
            visitor.visit_str(self.place.offered_text.or(sample).unwrap_or_default())
        }
    )* };
}

impl<'de> Deserializer<'de> for Offer<'_> {
    type Error = Refusal;

    integers!(
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    );
    texts!(deserialize_char deserialize_str deserialize_string deserialize_identifier);

    fn deserialize_any<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        if tag::is_internal::<V>() {
            self.note(Requested::TaggedEnum)?;
            return tag::offer(self.place, visitor);
        }
        self.note(Requested::Anything)?;
        if let Some(text) = self.place.offered_text {
            return visitor.visit_str(text);
        }
        match self.place.sample {
            0 => visitor.visit_unit(),
            1 => visitor.visit_str(""),
            2 => visitor.visit_u64(1),
            _ => visitor.visit_bool(true),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        self.deserialize_any(visitor)
    }

    fn deserialize_bool<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        self.note(Requested::Boolean)?;
        visitor.visit_bool(self.place.sample == 0)
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        self.note(Requested::Number)?;
        visitor.visit_f64(self.number().into())
    }

    fn deserialize_bytes<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        self.note(Requested::Bytes)?;
        visitor.visit_bytes(&[])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_unit<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        self.note(Requested::Null)?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        self.note(Requested::Option)?;
        if self.place.sample > 0 {
            return visitor.visit_none();
        }
        let context = self.context.enter("", &[])?;
        let place = &mut self.place.part(0).place;
        let inner = Offer {
            place,
            context: &context,
        };
        let read = visitor.visit_some(inner);
        read.map_err(|refusal| {
            self.place
                .part(0)
                .place
                .try_next_sample(refusal, context.phase)
        })
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        // This is how `serde_json` requests the text of a `RawValue`.
        if name.starts_with("$serde_json::") {
            self.note(Requested::Anything)?;
            let text = MapDeserializer::<_, Refusal>::new(once((name, "null")));
            return visitor.visit_map(text);
        }
        let context = self.context.enter(name, &[])?;
        visitor.visit_newtype_struct(Offer {
            place: self.place,
            context: &context,
        })
    }

    fn deserialize_seq<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        let is_plain = type_name::<V>().contains("::de::impls::");
        self.note(Requested::List { is_plain })?;
        let left = LENGTHS.get(self.place.sample).copied().unwrap_or_default();
        let context = self.context.enter("", &[])?;
        visitor.visit_seq(Items {
            place: self.place,
            context: &context,
            next: 0,
            left,
            has_equal_items: true,
        })
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        self.deserialize_tuple_struct("", len, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        let context = self.context.enter(name, &[])?;
        self.note(Requested::Tuple)?;
        visitor.visit_seq(Items {
            place: self.place,
            context: &context,
            next: 0,
            left: len,
            has_equal_items: false,
        })
    }

    fn deserialize_map<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Refusal> {
        self.note(Requested::Map)?;
        let context = self.context.enter("", &[])?;
        offer_fields(self.place, &context, &[], visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        let context = self.context.enter(name, fields)?;
        if is_derived(&visitor) {
            self.note(Requested::DerivedStruct)?;
        } else if tag::is_adjacent(&visitor) {
            self.note(Requested::TaggedEnum)?;
            if self.place.sample < tag::WHOLE_VALUE {
                return tag::offer(self.place, visitor);
            }
        } else {
            self.note(Requested::CustomStruct)?;
        }
        offer_fields(self.place, &context, fields, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        let context = self.context.enter(name, variants)?;
        self.note(Requested::Enum(variants.len()))?;
        if is_derived_enum(&visitor) {
            self.place.names = variants;
        }
        let sample = variants.get(self.place.sample).copied();
        let Some(name) = self.place.offered_name.or(sample) else {
            return Err(Reason::Other.into());
        };
        visitor.visit_enum(Variant {
            name,
            place: self.place,
            context: &context,
        })
    }
}

/// Whether derived code reads a struct, judged by the name that `serde` gives its visitors. If that name changes one
/// day, shapes say less about structs. An enum with separate fields for tag and content is read in a similar way, but
/// not all of its variants need both fields.
fn is_derived<'de, V: Visitor<'de>>(visitor: &V) -> bool {
    let expected: &dyn Expected = visitor;
    type_name::<V>().contains("__Visitor") && expected.to_string().starts_with("struct ")
}

/// Whether derived code reads an enum, or that of `serde` for `Result`. Other code may accept any spelling of a name.
fn is_derived_enum<'de, V: Visitor<'de>>(visitor: &V) -> bool {
    let (expected, name): (&dyn Expected, _) = (visitor, type_name::<V>());
    let is_of_serde = name.contains("__Visitor") || name.contains("::de::impls::");
    is_of_serde && expected.to_string().starts_with("enum ")
}

/// The range of an integer of at most 64 bits, judged by the text with which `serde` describes its own visitors, such as
/// `u64` or `a nonzero u64`. Other visitors may read more than they request.
fn range<'de, V: Visitor<'de>>(visitor: &V) -> Option<(i64, u64)> {
    if !type_name::<V>().contains("::de::impls::") {
        return None;
    }
    let expected: &dyn Expected = visitor;
    let expected = expected.to_string();
    let name = expected.rsplit(' ').next()?;
    let (is_signed, bits) = match name.strip_prefix('i') {
        Some(bits) => (true, bits),
        None => (false, name.strip_prefix('u')?),
    };
    let bits = match bits {
        "size" => usize::BITS,
        bits => bits.parse().ok()?,
    };
    let unused = u64::BITS.checked_sub(bits)?;
    let max = u64::MAX >> unused;
    Some(if is_signed {
        (i64::MIN >> unused, max >> 1)
    } else {
        (0, max)
    })
}

/// Offers the fields that are known to be required, and then all fields.
fn offer_fields<'de, V: Visitor<'de>>(
    place: &mut SampleNode,
    context: &Context<'_>,
    names: &'static [&'static str],
    visitor: V,
) -> Result<V::Value, Refusal> {
    let mut fields = Fields {
        place,
        context,
        next: 0,
    };
    let read = visitor.visit_map(&mut fields);
    let Fields { place, next, .. } = fields;
    match read {
        Err(refusal) if !refusal.has_new_sample && context.phase == Phase::Learning => {
            Err(place.adjust_fields(refusal, next, names))
        }
        Ok(_) if context.phase == Phase::Learning && place.add_optional_fields(names) => {
            Err(Refusal::with_new_sample())
        }
        read => read,
    }
}

struct Fields<'a> {
    place: &'a mut SampleNode,
    context: &'a Context<'a>,
    /// The index after the field that was offered last.
    next: usize,
}

impl<'de> MapAccess<'de> for Fields<'_> {
    type Error = Refusal;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Refusal> {
        while let Some(part) = self.place.parts.get(self.next) {
            self.next += 1;
            if !part.is_skipped {
                return seed.deserialize(Name(part.name)).map(Some);
            }
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Refusal> {
        let last = self.next.checked_sub(1);
        let Some(part) = last.and_then(|last| self.place.parts.get_mut(last)) else {
            return Err(Reason::Other.into());
        };
        let offer = Offer {
            place: &mut part.place,
            context: self.context,
        };
        seed.deserialize(offer).map_err(|refusal| {
            let refusal = part.place.try_next_sample(refusal, self.context.phase);
            if refusal.has_new_sample || self.context.phase == Phase::Testing {
                return refusal;
            }
            part.is_skipped = true;
            Refusal::with_new_sample()
        })
    }
}

struct Items<'a> {
    place: &'a mut SampleNode,
    context: &'a Context<'a>,
    next: usize,
    left: usize,
    /// All items have the same type, and share one place.
    has_equal_items: bool,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Refusal;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Refusal> {
        if self.left == 0 {
            return Ok(None);
        }
        let place = &mut self.place.part(self.next).place;
        self.left -= 1;
        if !self.has_equal_items {
            self.next += 1;
        }
        let offer = Offer {
            place,
            context: self.context,
        };
        let read = seed.deserialize(offer).map(Some);
        read.map_err(|refusal| place.try_next_sample(refusal, self.context.phase))
    }
}

struct Variant<'a> {
    name: &'static str,
    place: &'a mut SampleNode,
    context: &'a Context<'a>,
}

impl<'a> Variant<'a> {
    /// Ends the reading if only the name was offered.
    fn answer(&self, reason: Reason) -> Result<(), Refusal> {
        self.place
            .offered_name
            .map_or(Ok(()), |_| Err(reason.into()))
    }

    fn items(self, left: usize) -> Items<'a> {
        Items {
            place: self.place,
            context: self.context,
            next: 0,
            left,
            has_equal_items: false,
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_> {
    type Error = Refusal;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Refusal> {
        let name = seed.deserialize(Name(self.name))?;
        Ok((name, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_> {
    type Error = Refusal;

    fn unit_variant(self) -> Result<(), Refusal> {
        self.answer(Reason::UnitVariant)
    }
    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Refusal> {
        self.answer(Reason::VariantWithValue)?;
        let value = self.items(1).next_element_seed(seed)?;
        value.ok_or_else(|| Reason::Other.into())
    }
    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Refusal> {
        self.answer(Reason::VariantWithValue)?;
        visitor.visit_seq(self.items(len))
    }
    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        self.answer(Reason::VariantWithValue)?;
        let place = &mut self.place.part(0).place;
        offer_fields(place, self.context, fields, visitor)
    }
}

/// The name of a field or a variant.
struct Name(&'static str);

impl<'de> Deserializer<'de> for Name {
    type Error = Refusal;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        visitor.visit_str(self.0)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
