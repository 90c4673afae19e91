//! The steps that the SDK executes itself: they send a signal, or only carry an undo.

use std::rc::Rc;

use bytes::Bytes;
use futures::FutureExt;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{Call, StepBody, WorkflowState, encode_output};
use crate::{
    client::Client,
    error::{ClientError, StepError},
    names::Data,
};

pub(crate) const SIGNAL: &str = "cx.signal";
pub(crate) const ADD_UNDO: &str = "cx.add_undo";

/// The input of the step that sends a signal.
#[derive(Serialize, Deserialize)]
pub(super) struct Message<T> {
    pub(super) run: String,
    pub(super) signal: String,
    pub(super) value: T,
}

/// A step that does nothing. Its undo runs like that of any other step.
pub(super) fn add_undo<I: Data>(state: Rc<WorkflowState>, undo: &str, input: &I) -> Call<I, ()> {
    let call = Call::step(state, ADD_UNDO, input).with_closure(async |_| Ok(()));
    call.change(|step| undo.clone_into(&mut step.undo))
}

/// Only this worker may execute the step, because no worker registers it.
pub(super) fn signal<T: Data>(
    state: Rc<WorkflowState>,
    message: &Message<T>,
) -> Call<Message<T>, ()> {
    Call::step(state, SIGNAL, message).into_inline()
}

/// The id of the signal is the idempotency key of the step, so a repeated attempt delivers nothing.
pub(crate) fn signal_body(client: Client, input: Bytes) -> StepBody {
    StepBody::new(SIGNAL, move |cx| {
        let (client, input) = (client.clone(), input.clone());
        let attempt = async move {
            let message: Message<Box<RawValue>> = serde_json::from_slice(&input)?;
            let run = client.run_json(&message.run);
            let signal = run.signal_text(&message.signal, message.value.get());
            signal.id(cx.idempotency_key()).await.map_err(step_error)?;
            encode_output(&())
        };
        attempt.boxed()
    })
}

/// A full buffer, an expired key and a cluster that does not answer may change, so they are retried.
fn step_error(error: ClientError) -> StepError {
    let code = match &error {
        ClientError::NotFound(_) => "NOT_FOUND",
        ClientError::Refused { code, .. } if code == "HF2002" => "RUN_ENDED",
        ClientError::Refused { code, .. } if code == "HF3001" || code == "HF3002" => "REFUSED",
        ClientError::NotAllowed(cause) if cause.starts_with("[HF4007]") => "REFUSED",
        _ => return error.into(),
    };
    StepError::terminal(code, error.to_string())
}
