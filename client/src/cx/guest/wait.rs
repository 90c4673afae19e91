//! The waits of a guest, which continue if it cannot read a payload.

use std::{future::poll_fn, rc::Rc};

use holdfast_proto::{
    shape::{Kind, Shape},
    v1::{self, intent},
};
use serde::Deserialize;

use super::{
    Open, Unread,
    messages::{Failure, Outcome},
    operations::raw,
};
use crate::{
    cx::{
        WorkflowState,
        operation::Operation,
        wait::{VERDICT, accept_verdicts, new_token, read_payload, read_signal_or_failure},
    },
    host::values::{Ms, Raw},
};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct WaitRequest {
    signal: String,
    /// What the function can read.
    #[serde(default)]
    #[cfg_attr(test, schema(value_type = Value))]
    payload: Shape,
    ask: Option<String>,
    /// The token that the function has got.
    token: Option<String>,
    timeout_ms: Option<Ms>,
    heartbeat_ms: Option<Ms>,
    #[serde(default)]
    fallible: bool,
}

pub(super) struct GuestWait {
    operation: Operation,
    /// The function reads no objects but flags, so it gets a verdict as a flag.
    reads_flag: bool,
}

impl WaitRequest {
    pub(super) fn open(self, state: &Rc<WorkflowState>) -> Open {
        let mut shape = self.payload;
        let reads = |kind| shape.kinds.contains(&kind);
        let reads_flag = reads(Kind::Boolean) && !reads(Kind::Object);
        if reads_flag {
            accept_verdicts(&mut shape);
        } else if self.ask.is_some() && shape.kinds.is_empty() {
            shape.kinds = Kind::ALL.to_vec(); // nodes would accept only yes or no
        }
        state.note_signal_shape(&self.signal, || shape.text());
        let has_token = self.token.is_some();
        let token = self.token.or_else(|| self.ask.is_some().then(new_token));
        let wait = v1::WaitIntent {
            signal: self.signal.clone(),
            yes_or_no: self.ask.is_some() && shape.check(VERDICT).is_ok(),
            shape: shape.text(),
            ask: self.ask.unwrap_or_default(),
            token: token.unwrap_or_default(),
            timeout_ms: self.timeout_ms.map_or(0, |time| time.0.max(1)),
            heartbeat_ms: self.heartbeat_ms.map_or(0, |time| time.0.max(1)),
            fallible: self.fallible,
        };
        let operation = Operation::new(Rc::clone(state), &self.signal, intent::Kind::Wait(wait));
        if has_token {
            state.recorded_token(&operation.key); // it notices if the journal has none
        }
        let wait = GuestWait {
            operation,
            reads_flag,
        };
        wait.open()
    }
}

impl GuestWait {
    pub(super) fn continue_without_payload(mut self, why: String) -> Open {
        self.operation.ignore_payload(why);
        self.open()
    }

    fn open(mut self) -> Open {
        Box::pin(async move {
            let read = read_signal_or_failure::<Raw>;
            let outcome = match poll_fn(|cx| self.operation.poll_readable(cx.waker(), read)).await {
                Ok(payload) if self.reads_flag => {
                    let flag = read_payload::<bool>(payload.get().as_bytes());
                    flag.map_or(payload, raw).into()
                }
                Ok(payload) => payload.into(),
                Err(failed) => Outcome::Failed(Failure::new(failed.code, failed.message)),
            };
            (outcome, Some(Unread::Signal(self)))
        })
    }
}
