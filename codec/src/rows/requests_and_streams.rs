//! Declares the messages of `stored/rows.proto` that store requests and streams.

use holdfast_scheduler::values::{
    request::{
        OpenRequest, OpenRequests, RequestInput, RequestNumbers, RequestOutcome, RequestRecord,
        SettledRequest,
    },
    streams::{Batch, Stream, Streams, Writer as StreamWriter},
};

use crate::{
    DecodeError,
    fields::{Field, Value, Writer},
};

message! {
    OpenRequest { 1 => number, 2 => name, 3 => received_by, 100 => postponed_until, 101 => source, 102 => is_overtaken, 103 => parent, 190 => which_try }
    RequestRecord {
        1 => name,
        2 => digest,
        3 => generation,
        4 => place,
        5 => has_started_run,
        6 => number,
        _ => outcome,
        13 => is_dead_letter,
        14 => try_number,
        15 => is_mistake,
        16 => has_leftovers,
        17 => knows_leftovers,
    }
    RequestInput { 1 => id, 2 => input, 100 => arrived, 101 => sender }
    RequestNumbers { 1 => oldest, 2 => next, 100 => remembered_for }
    SettledRequest { 1 => at, 2 => id }

    Streams { 1 => list, 2 => writers, 3 => forgotten }
    Stream { 1 => generation, 2 => name, 3 => batches, 4 => bytes, 5 => deleted_up_to, 6 => last }
    StreamWriter { 1 => operation, 2 => is_undo, 3 => stream, 4 => fence, 5 => number }
    Batch { 1 => at, 2 => operation, 3 => step, 4 => is_retry, 5 => pieces }
}

one_of! {
    RequestOutcome {
        7 => Replied(value),
        8 => Refused { 1 => code, 2 => message },
        9 => Withdrawn {},
        10 => NotReceived(status),
        11 => Unanswered(status),
        12 => UnansweredAtFold {},
    }
}

/// Left out of a run that has never had a request, whose row then has the bytes that earlier releases write.
impl Value for OpenRequests {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        read_fields!(field.message()?, "open requests", { 1 => list, 2 => next, 3 => bytes });
        Ok(Self { list, next, bytes })
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.message(number, |out| {
            out.field(1, &self.list);
            out.field(2, &self.next);
            out.field(3, &self.bytes);
        });
    }

    fn if_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn is_left_out(&self) -> bool {
        *self == Self::default()
    }
}
