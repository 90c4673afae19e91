//! Declares the stored messages of second tries.

use holdfast_scheduler::{
    entry::Choice,
    values::{
        ended_operations::EffectState,
        leftover::{Inheritance, ItemKeys, Leftover, SecondTry, Signature, SignatureKind},
        outgoing::{FailureOrigin, RequestTry},
        request::WhichTry,
        run::PassedMistake,
    },
};

use crate::{
    DecodeError,
    fields::{Field, Value, Writer},
};

message! {
    Leftover { 1 => call, _ => outcome, _ => inheritance, 20 => state, 21 => has_effect, 22 => second_try }
    Signature {
        1 => kind,
        2 => name,
        3 => target,
        4 => key_name,
        5 => position,
        6 => digest,
        7 => input_digest,
        8 => input,
        9 => is_at_most_once,
        10 => occurrence,
    }
    PassedMistake { _ => end }
    ItemKeys { 1 => first, 2 => end, 3 => state, 4 => source, 5 => call }
}

one_of! {
    Inheritance {
        10 => Key(key),
        11 => Items({ 1 => ranges }),
        12 => Request { 1 => key, 2 => last },
        13 => Child(run),
        14 => Nothing {},
        15 => Unknown {},
    }
    Choice { 4 => SameAs(leftover), 5 => New {} }
}

numbered! {
    SecondTry { 0 => Retry, 1 => Resume, 2 => Restart, 3 => BelowRestart, 4 => Afresh }
    SignatureKind { 1 => Step, 2 => Map, 3 => Request, 4 => Send, 5 => Child, 6 => Detached }
    EffectState { 1 => Done, 2 => Unclear, 3 => Failed, 4 => Undone }
    FailureOrigin { 0 => Decision, 1 => Mistake, 2 => NotReceived }
    WhichTry { 0 => First, 1 => Second, 2 => Resumed }
}

/// Left out for a first try, whose messages then have the bytes that earlier releases write.
impl Value for RequestTry {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        read_fields!(field.message()?, "try of a request", { 1 => number, 2 => second_try, 3 => was_received });
        Ok(Self {
            number,
            second_try,
            was_received,
        })
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.message(number, |out| {
            out.field(1, &self.number);
            out.field(2, &self.second_try);
            out.field(3, &self.was_received);
        });
    }

    fn if_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn is_left_out(&self) -> bool {
        *self == Self::default()
    }
}
