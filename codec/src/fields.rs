//! Declares the fields of stored messages, from which reading and writing follow.
//!
//! A declaration gives each field its number in `proto/stored`, in the order of the numbers:
//!
//! ```text
//! message! {
//!     BecomeLeader { 1 => node, 2 => incarnation, 3 => boot, (4, 5) => levels, 6 => anchor }
//! }
//! ```
//!
//! | Field | How it is stored |
//! |---|---|
//! | `1 => node` | as the type of `node` says (`Value`), and so are the defaults of missing fields |
//! | `(4, 5) => levels` | a pair whose two values have a field each |
//! | `_ => kind` | in several fields, which the type of `kind` declares (`Part`) |
//!
//! `one_of!` declares the variants of an enum with data, `numbered!` those of an enum without data, and `map!` the
//! entries of a map. What does not fit is written by hand, with `read_fields!` and `Writer::field`.

pub(crate) use crate::{
    reader::{Field, Reader},
    writer::Writer,
};

use crate::{DecodeError, required};

/// A value that one field can hold.
pub(crate) trait Value: Sized {
    fn read(field: Field<'_>) -> Result<Self, DecodeError>;

    /// Reads a field that may occur several times. Lists keep all of its values, and others the last one.
    #[inline]
    fn read_into(value: &mut Option<Self>, field: Field<'_>) -> Result<(), DecodeError> {
        *value = Some(Self::read(field)?);
        Ok(())
    }

    /// Writes the field also if it has its default value.
    fn write(&self, number: u32, out: &mut Writer);

    /// Writes a field that is `optional`.
    #[inline]
    fn write_optional(&self, number: u32, out: &mut Writer) {
        self.write(number, out);
    }

    /// The value of a missing field. `None` if the field is required.
    #[inline]
    fn if_missing() -> Option<Self> {
        None
    }

    /// Whether messages leave the field out, because this is its value if it is missing.
    #[inline]
    fn is_left_out(&self) -> bool {
        false
    }
}

/// A value with fields of its own.
pub(crate) trait Message: Sized {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError>;
    fn write_fields(&self, out: &mut Writer);
}

impl<M: Message> Value for M {
    #[inline]
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        Self::read_fields(field.message()?)
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.message(number, |out| self.write_fields(out));
    }
}

/// A value that is stored in several fields of the message that contains it, such as a `oneof`.
pub(crate) trait Part: Sized {
    /// Reads the field if it belongs to the value.
    fn read(part: &mut Option<Self>, number: u32, field: Field<'_>) -> Result<(), DecodeError>;
    fn write(&self, out: &mut Writer);

    /// The value if all fields are missing. `None` if one is required.
    fn if_missing() -> Option<Self> {
        None
    }
}

impl<P: Part> Part for Option<P> {
    fn read(part: &mut Option<Self>, number: u32, field: Field<'_>) -> Result<(), DecodeError> {
        P::read(part.get_or_insert_default(), number, field)
    }

    fn write(&self, out: &mut Writer) {
        if let Some(part) = self {
            part.write(out);
        }
    }

    fn if_missing() -> Option<Self> {
        Some(None)
    }
}

impl<P: Part> Part for Box<P> {
    fn read(part: &mut Option<Self>, number: u32, field: Field<'_>) -> Result<(), DecodeError> {
        let mut read = None;
        P::read(&mut read, number, field)?;
        *part = read.map(Self::new).or(part.take());
        Ok(())
    }

    fn write(&self, out: &mut Writer) {
        P::write(self, out);
    }
}

#[inline]
pub(crate) fn value_or_default<T: Value>(
    value: Option<T>,
    message: &'static str,
) -> Result<T, DecodeError> {
    required(value.or_else(T::if_missing), message)
}

#[inline]
pub(crate) fn part_or_default<P: Part>(
    part: Option<P>,
    message: &'static str,
) -> Result<P, DecodeError> {
    let unknown = || DecodeError::new(message, "unknown kind; a newer release wrote it");
    part.or_else(P::if_missing).ok_or_else(unknown)
}

/// Reads the fields of a message into new variables with their names.
macro_rules! read_fields {
    ($reader:expr, $message:expr, {}) => {
        $reader.for_each_field(|_, _| Ok(()))?;
    };
    ($reader:expr, $message:expr, { $(
        $($number:literal => $field:ident)?
        $(($first:literal, $second:literal) => $pair:ident)?
        $(_ => $part:ident)?
    ),* }) => {
        $(
            $( let mut $field = None; )?
            $( let mut $pair = (None, None); )?
            $( let mut $part = None; )?
        )*
        $reader.for_each_field(|number, field| {
            match number {
                $(
                    $( $number => $crate::fields::Value::read_into(&mut $field, field)?, )?
                    $(
                        $first => $crate::fields::Value::read_into(&mut $pair.0, field)?,
                        $second => $crate::fields::Value::read_into(&mut $pair.1, field)?,
                    )?
                )*
                _ => { $( $( $crate::fields::Part::read(&mut $part, number, field)?; )? )* }
            }
            Ok(())
        })?;
        $(
            $( let $field = $crate::fields::value_or_default($field, $message)?; )?
            $(
                let $pair = (
                    $crate::fields::value_or_default($pair.0, $message)?,
                    $crate::fields::value_or_default($pair.1, $message)?,
                );
            )?
            $( let $part = $crate::fields::part_or_default($part, $message)?; )?
        )*
    };
}

macro_rules! write_field {
    ($out:ident, $number:literal => $field:ident) => {
        $out.field($number, $field)
    };
    ($out:ident, ($first:literal, $second:literal) => $pair:ident) => {
        $out.field($first, &$pair.0);
        $out.field($second, &$pair.1)
    };
    ($out:ident, _ => $part:ident) => {
        $crate::fields::Part::write($part, $out)
    };
}

/// Declares the fields of structs, or those of tuples:
///
/// ```text
/// message! {
///     (Name, Version) as (name, version) { 1 => name, 2 => version }
/// }
/// ```
macro_rules! message {
    ($($type:ident { $($numbers:tt => $field:ident),* $(,)? })*) => { $(
        impl $crate::fields::Message for $type {
            fn read_fields(reader: $crate::fields::Reader<'_>) -> Result<Self, $crate::DecodeError> {
                read_fields!(reader, stringify!($type), { $($numbers => $field),* });
                Ok(Self { $($field),* })
            }

            fn write_fields(&self, out: &mut $crate::fields::Writer) {
                let Self { $($field),* } = self;
                $( write_field!(out, $numbers => $field); )*
            }
        }
    )* };
    ($($type:ty as $tuple:tt { $($numbers:tt => $field:ident),* $(,)? })*) => { $(
        impl $crate::fields::Message for $type {
            fn read_fields(reader: $crate::fields::Reader<'_>) -> Result<Self, $crate::DecodeError> {
                read_fields!(reader, stringify!($type), { $($numbers => $field),* });
                Ok($tuple)
            }

            fn write_fields(&self, out: &mut $crate::fields::Writer) {
                let $tuple = self;
                $( write_field!(out, $numbers => $field); )*
            }
        }
    )* };
}

/// Declares a flat message whose type keeps some of the fields in parts (`RunPart`). After the numbers, it says where each
/// field belongs.
macro_rules! message_with_parts {
    (
        $type:ident { $($numbers:tt => $field:ident,)* }
        own { $($own:ident,)* }
        parts { $($part:ident: $fields:ident $names:tt,)* }
    ) => {
        impl $crate::fields::Message for $type {
            fn read_fields(reader: $crate::fields::Reader<'_>) -> Result<Self, $crate::DecodeError> {
                use holdfast_scheduler::values::run::RunPart;
                read_fields!(reader, stringify!($type), { $($numbers => $field),* });
                Ok(Self { $($own,)* $($part: RunPart::from_stored($fields $names),)* })
            }

            fn write_fields(&self, out: &mut $crate::fields::Writer) {
                let Self { $($own,)* $($part,)* } = self;
                $( let $fields $names = &**$part; )*
                $( write_field!(out, $numbers => $field); )*
            }
        }
    };
}

/// Declares maps, whose entries are messages.
macro_rules! map {
    ($($type:ty as $entry:tt { $($numbers:tt => $field:ident),* })*) => { $(
        impl $crate::fields::Value for $type {
            fn read(field: $crate::fields::Field<'_>) -> Result<Self, $crate::DecodeError> {
                let mut map = None;
                Self::read_into(&mut map, field)?;
                Ok(map.unwrap_or_else(Self::new))
            }

            fn read_into(
                map: &mut Option<Self>,
                field: $crate::fields::Field<'_>,
            ) -> Result<(), $crate::DecodeError> {
                read_fields!(field.message()?, stringify!($type), { $($numbers => $field),* });
                let (key, value) = $entry;
                map.get_or_insert_with(Self::new).insert(key, value);
                Ok(())
            }

            fn write(&self, number: u32, out: &mut $crate::fields::Writer) {
                for $entry in self {
                    out.message(number, |out| { $( write_field!(out, $numbers => $field); )* });
                }
            }

            fn if_missing() -> Option<Self> {
                Some(Self::new())
            }
        }
    )* };
}

/// Declares the variants of enums with data, as a `oneof` has them:
///
/// | Variant | Its field |
/// |---|---|
/// | `1 => Done(output)` | the value |
/// | `2 => Timer.due` | the value, which has a name |
/// | `3 => Publish { 1 => view, 2 => value }` | a message with these fields |
/// | `4 => TimedOut({ 1 => activity })` | a message with this field |
/// | `5 => Fired {}` | an empty message |
/// | `6 => ChangeRun[RunAction::Pause](change)` | the second value of the variant; the number stands for the first one |
/// | `_ => Timer(timer)` | one of several fields, which the type of `timer` declares |
macro_rules! one_of {
    ($($type:ident { $(
        $(
            $number:literal => $variant:ident
            $(($value:ident))?
            $([$first:path]($second:ident))?
            $(.$named:ident)?
            $({ $($numbers:tt => $field:ident),* $(,)? })?
            $(({ $only_number:literal => $only:ident }))?
        )?
        $(_ => $outer:ident($inner:ident))?
    ),* })*) => { $(
        impl $crate::fields::Part for $type {
            #[allow(unused_variables, reason = "some variants have no fields")]
            fn read(
                part: &mut Option<Self>,
                number: u32,
                field: $crate::fields::Field<'_>,
            ) -> Result<(), $crate::DecodeError> {
                *part = Some(match number {
                    $( $( $number => {
                        $( let $value = $crate::fields::Value::read(field)?; )?
                        $( let $second = $crate::fields::Value::read(field)?; )?
                        $( let $named = $crate::fields::Value::read(field)?; )?
                        $( read_fields!(field.message()?, stringify!($variant), { $($numbers => $field),* }); )?
                        $( read_fields!(field.message()?, stringify!($variant), { $only_number => $only }); )?
                        Self::$variant $(($value))? $(($first, $second))? $({ $named })? $({ $($field),* })? $(($only))?
                    } )? )*
                    _ => {
                        $( $(
                            let mut $inner = None;
                            $crate::fields::Part::read(&mut $inner, number, field)?;
                            if let Some($inner) = $inner {
                                *part = Some(Self::$outer($inner));
                            }
                        )? )*
                        return Ok(());
                    }
                });
                Ok(())
            }

            #[allow(unused_variables, reason = "some variants have no fields")]
            fn write(&self, out: &mut $crate::fields::Writer) {
                match self {
                    $(
                        $( Self::$variant $(($value))? $(($first, $second))? $({ $named })? $({ $($field),* })? $(($only))? => {
                            $( $crate::fields::Value::write($value, $number, out); )?
                            $( $crate::fields::Value::write($second, $number, out); )?
                            $( $crate::fields::Value::write($named, $number, out); )?
                            $( out.message($number, |out| { $( write_field!(out, $numbers => $field); )* }); )?
                            $( out.message($number, |out| out.field($only_number, $only)); )?
                        } )?
                        $( Self::$outer($inner) => $crate::fields::Part::write($inner, out), )?
                    )*
                }
            }
        }

        // Some fields are messages that have nothing but the variant.
        impl $crate::fields::Message for $type {
            fn read_fields(reader: $crate::fields::Reader<'_>) -> Result<Self, $crate::DecodeError> {
                read_fields!(reader, stringify!($type), { _ => value });
                Ok(value)
            }

            fn write_fields(&self, out: &mut $crate::fields::Writer) {
                $crate::fields::Part::write(self, out);
            }
        }
    )* };
}

/// An enum without data. Each variant has a number in stored data.
pub(crate) trait Numbered: Sized {
    fn from_number(number: u32) -> Result<Self, DecodeError>;
    fn number(&self) -> u32;
}

/// Declares the numbers of the variants. If one has the number 0, the field may be missing.
macro_rules! numbered {
    ($($type:ident { $($number:literal => $variant:ident),* $(,)? })*) => { $(
        impl $crate::fields::Numbered for $type {
            fn from_number(number: u32) -> Result<Self, $crate::DecodeError> {
                Ok(match number {
                    $( $number => Self::$variant, )*
                    other => {
                        let reason = format!("unknown number {other}");
                        return Err($crate::DecodeError::new(stringify!($type), reason));
                    }
                })
            }

            fn number(&self) -> u32 {
                match self {
                    $( Self::$variant => $number, )*
                }
            }
        }

        impl $crate::fields::Value for $type {
            fn read(field: $crate::fields::Field<'_>) -> Result<Self, $crate::DecodeError> {
                $crate::fields::Numbered::from_number($crate::fields::Value::read(field)?)
            }

            fn write(&self, number: u32, out: &mut $crate::fields::Writer) {
                out.uint(number, $crate::fields::Numbered::number(self));
            }

            fn if_missing() -> Option<Self> {
                $crate::fields::Numbered::from_number(0).ok()
            }

            fn is_left_out(&self) -> bool {
                $crate::fields::Numbered::number(self) == 0
            }
        }
    )* };
}
