//! What a second try inherits from earlier tries.

use serde::Serialize;
use utoipa::ToSchema;

use super::{payload::Payload, restarts::EffectState};
use crate::v1;

/// An operation of an earlier try, which a second try recognizes by its key name, or by its name and its input.
#[derive(Debug, Serialize, ToSchema)]
pub struct Leftover {
    /// Names it in `same_as` when a run is resumed.
    number: u32,
    /// Such as `step wire`, `request pay to account-ada` or `child run order-1~shipment`.
    operation: String,
    state: EffectState,
    inheritance: Inheritance,
    /// Its input, or the first item of a map. `null` if it has more than 4 KiB, in the preview of a restart, and in a list of dead letters without `payloads=true`.
    #[schema(value_type = Value)]
    input: Payload,
}

/// What happens when a second try requests a leftover again.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Inheritance {
    /// It gets the earlier result or refusal, and nothing runs.
    Result,
    /// It runs again with the same idempotency key, after its probe if it has one.
    SameKey,
    /// The request or the child run gets a second try, which inherits in turn.
    SecondTry,
    /// It must not be repeated and may have happened, so the run pauses until a person decides.
    Pause,
}

/// A call of a second try that has the name of a leftover, but another input.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnmatchedCall {
    /// Such as `step wire`.
    operation: String,
    /// Its input, or the first item of a map. `null` if it has more than 4 KiB.
    #[schema(value_type = Value)]
    input: Payload,
}

impl From<v1::Leftover> for Leftover {
    fn from(leftover: v1::Leftover) -> Self {
        Self {
            state: leftover.state().into(),
            inheritance: leftover.inheritance().into(),
            number: leftover.number,
            operation: leftover.operation,
            input: Payload::from_stored(&leftover.input),
        }
    }
}

impl From<v1::Inheritance> for Inheritance {
    fn from(inheritance: v1::Inheritance) -> Self {
        match inheritance {
            v1::Inheritance::Result => Self::Result,
            v1::Inheritance::SameKey => Self::SameKey,
            v1::Inheritance::SecondTry => Self::SecondTry,
            v1::Inheritance::Pause | v1::Inheritance::Unspecified => Self::Pause,
        }
    }
}

impl From<v1::UnmatchedCall> for UnmatchedCall {
    fn from(call: v1::UnmatchedCall) -> Self {
        Self {
            operation: call.operation,
            input: Payload::from_stored(&call.input),
        }
    }
}
