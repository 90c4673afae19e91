//! Says how the core's values are stored in a field: numbers, texts and bytes, and options and lists of them.

use std::{cell::RefCell, sync::Arc};

use bytes::Bytes;

use holdfast_scheduler::{
    entry::{KeyHash, NodeSecret},
    ids::{
        AdvanceNo, BatchPlace, DeliveryNo, Digest, Epoch, FeatureLevel, Fence, Generation,
        LimitName, LogIndex, Name, NodeId, OperationNo, ParentSpan, PayloadId, Priority, ProcessId,
        Protocol, RequestId, RunId, Seq, SerialKey, SessionId, Tenant, Token, Version,
    },
    time::{Millis, Timestamp},
    values::named_key::KeyName,
};

use crate::{
    DecodeError,
    fields::{Field, Message, Reader, Value, Writer},
    reader::error,
};

impl<T: Value> Value for Option<T> {
    #[inline]
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        T::read(field).map(Some)
    }

    #[inline]
    fn write(&self, number: u32, out: &mut Writer) {
        if let Some(value) = self {
            value.write_optional(number, out);
        }
    }

    #[inline]
    fn if_missing() -> Option<Self> {
        Some(None)
    }
}

impl<T: Value> Value for Vec<T> {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        Ok(vec![T::read(field)?]) // most lists have one value, and `push` makes room for four
    }

    #[inline]
    fn read_into(values: &mut Option<Self>, field: Field<'_>) -> Result<(), DecodeError> {
        match values {
            Some(values) => values.push(T::read(field)?),
            None => *values = Some(Self::read(field)?),
        }
        Ok(())
    }

    #[inline]
    fn write(&self, number: u32, out: &mut Writer) {
        for value in self {
            value.write(number, out);
        }
    }

    #[inline]
    fn if_missing() -> Option<Self> {
        Some(Self::new())
    }
}

macro_rules! pointers {
    ($($pointer:ident),*) => { $(
        impl<M: Message> Message for $pointer<M> {
            fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
                M::read_fields(reader).map(Self::new)
            }

            fn write_fields(&self, out: &mut Writer) {
                (**self).write_fields(out);
            }
        }
    )* };
}
pointers!(Arc, Box);

macro_rules! numbers {
    ($($type:ty: |$stored:ident| $read:expr, |$value:ident| $write:expr;)*) => { $(
        impl Value for $type {
            #[inline]
            fn read(field: Field<'_>) -> Result<Self, DecodeError> {
                let $stored = field.number()?;
                $read
            }

            #[inline]
            fn write(&self, number: u32, out: &mut Writer) {
                let $value = *self;
                out.uint(number, $write);
            }

            #[inline]
            fn if_missing() -> Option<Self> {
                Some(Self::default())
            }

            #[inline]
            fn is_left_out(&self) -> bool {
                *self == Self::default()
            }
        }
    )* };
}
numbers! {
    bool: |stored| Ok(stored != 0), |value| value;
    u8: |stored| in_range(stored), |value| value;
    u32: |stored| in_range(stored), |value| value;
    u64: |stored| Ok(stored), |value| value;
    i32: |stored| in_range(stored.cast_signed()), |value| i64::from(value).cast_unsigned();
    Fence: |stored| Ok(Self::from_wire(stored)), |value| value.number();
}

#[inline]
fn in_range<T: TryFrom<N>, N>(number: N) -> Result<T, DecodeError> {
    T::try_from(number).map_err(|_| error("its number is out of range"))
}

impl<const N: usize> Value for [u8; N] {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        let bytes = field.message()?.rest().try_into();
        bytes.map_err(|_| error(&format!("it must have {N} bytes")))
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.bytes(number, self);
    }
}

macro_rules! newtypes {
    ($($name:ident),* $(,)?) => { $(
        impl Value for $name {
            #[inline]
            fn read(field: Field<'_>) -> Result<Self, DecodeError> {
                Value::read(field).map(Self)
            }

            #[inline]
            fn write(&self, number: u32, out: &mut Writer) {
                self.0.write(number, out);
            }

            #[inline]
            fn if_missing() -> Option<Self> {
                Value::if_missing().map(Self)
            }

            #[inline]
            fn is_left_out(&self) -> bool {
                self.0.is_left_out()
            }
        }
    )* };
}
newtypes!(
    AdvanceNo,
    BatchPlace,
    DeliveryNo,
    Epoch,
    FeatureLevel,
    Generation,
    OperationNo,
    KeyHash,
    KeyName,
    LogIndex,
    Millis,
    NodeId,
    NodeSecret,
    ParentSpan,
    Priority,
    Seq,
    SessionId,
    Timestamp,
    Version,
);

/// The first protocol is left out, because releases that knew no other wrote no such field.
impl Value for Protocol {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        Value::read(field).map(Self)
    }

    fn write(&self, number: u32, out: &mut Writer) {
        self.0.write(number, out);
    }

    fn if_missing() -> Option<Self> {
        Some(Self::FIRST)
    }

    fn is_left_out(&self) -> bool {
        *self == Self::FIRST
    }
}

/// Digests are stored as `fixed64`, but optional ones as `uint64`.
impl Value for Digest {
    #[inline]
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        field.number().map(Self)
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.fixed(number, self.0);
    }

    fn write_optional(&self, number: u32, out: &mut Writer) {
        out.uint(number, self.0);
    }

    fn if_missing() -> Option<Self> {
        Some(Self(0))
    }

    fn is_left_out(&self) -> bool {
        self.0 == 0
    }
}

impl Value for Token {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        <[u8; 16]>::read(field).map(|bytes| Self::new(u128::from_be_bytes(bytes)))
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.bytes(number, &self.bits().to_be_bytes());
    }
}

impl Value for PayloadId {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        <[u8; 20]>::read(field).map(Self::from_bytes)
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.bytes(number, &self.to_bytes());
    }
}

impl Value for Bytes {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        field.message().map(Reader::shared)
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.bytes(number, self);
    }

    fn if_missing() -> Option<Self> {
        Some(Self::new())
    }

    fn is_left_out(&self) -> bool {
        self.is_empty()
    }
}

macro_rules! texts {
    ($($type:ty: $allocate:expr),*) => { $(
        impl Value for $type {
            fn read(field: Field<'_>) -> Result<Self, DecodeError> {
                field.text().map($allocate)
            }

            fn write(&self, number: u32, out: &mut Writer) {
                out.bytes(number, self.as_bytes());
            }

            fn if_missing() -> Option<Self> {
                Some($allocate(""))
            }

            fn is_left_out(&self) -> bool {
                self.is_empty()
            }
        }
    )* };
}
texts!(String: str::to_owned, Arc<str>: interned);

macro_rules! names {
    ($($name:ident: $allocate:expr),*) => { $(
        impl Value for $name {
            fn read(field: Field<'_>) -> Result<Self, DecodeError> {
                let text = field.text()?;
                if text.is_empty() {
                    return Err(error("its name is empty"));
                }
                Ok(Self::from_shared($allocate(text)))
            }

            fn write(&self, number: u32, out: &mut Writer) {
                out.bytes(number, self.as_str().as_bytes());
            }
        }
    )* };
}
names!(
    LimitName: interned, Name: interned, ProcessId: Arc::from, RequestId: Arc::from, RunId: Arc::from,
    SerialKey: Arc::from,
    Tenant: Arc::from
);

const INTERNED_NAMES: usize = 1 << 10;

thread_local! {
    /// The names read last, each at the place that its hash gives.
    static NAMES: RefCell<Vec<Arc<str>>> = RefCell::new(vec![Arc::from(""); INTERNED_NAMES]);
}

/// Returns the text without allocating if the same text was read recently. The names of workflows
/// and steps usually were.
fn interned(text: &str) -> Arc<str> {
    // FNV-1a, which is the fastest hash for a few bytes.
    let add = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let hash = text.bytes().fold(0x811c_9dc5, add);
    NAMES.with_borrow_mut(|names| {
        let name = &mut names[hash as usize % INTERNED_NAMES];
        if **name != *text {
            *name = text.into();
        }
        Arc::clone(name)
    })
}
