//! Describes what second tries inherit.

use bytes::Bytes;
use holdfast_proto::v1;
use holdfast_scheduler::{
    commands::second_tries::Numbered,
    values::leftover::{Continuation, Signature},
};

use super::replies::effect_state_to_wire;

pub fn describe(leftovers: &[Numbered], has_payloads: bool) -> Vec<v1::Leftover> {
    let described = leftovers.iter().map(|(number, leftover)| v1::Leftover {
        number: *number,
        operation: leftover.describe(),
        state: effect_state_to_wire(leftover.state).into(),
        inheritance: match leftover.continuation() {
            Continuation::TakesResult => v1::Inheritance::Result,
            Continuation::KeepsKey => v1::Inheritance::SameKey,
            Continuation::IsTriedAgain => v1::Inheritance::SecondTry,
            Continuation::Pauses => v1::Inheritance::Pause,
        }
        .into(),
        input: if has_payloads {
            leftover.call.input.clone()
        } else {
            Bytes::new()
        },
    });
    described.collect()
}

pub fn unmatched(call: &Signature) -> v1::UnmatchedCall {
    v1::UnmatchedCall {
        operation: call.describe(),
        input: call.input.clone(),
    }
}
