//! The receives of a guest, which continue if it cannot read the input of a request.

use std::{future::poll_fn, rc::Rc};

use holdfast_proto::v1;
use serde::Deserialize;

use super::{
    Open, Unread,
    messages::{Failure, Outcome},
};
use crate::{
    codec,
    cx::{WorkflowState, operation::Readable, receive::OpenReceive},
    host::values::{Ms, Payload, With},
};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ReceiveRequest {
    names: Vec<String>,
    timeout_ms: Option<Ms>,
}

impl ReceiveRequest {
    pub(super) fn open(self, state: &Rc<WorkflowState>) -> Open {
        let receive = OpenReceive::new(Rc::clone(state), self.names);
        open(receive.with_ms(self.timeout_ms, OpenReceive::timeout))
    }
}

pub(super) fn continue_without_request(mut receive: OpenReceive, why: String) -> Open {
    receive.operation.ignore_payload(why);
    open(receive)
}

fn open(mut receive: OpenReceive) -> Open {
    Box::pin(async move {
        let outcome = match poll_fn(|cx| receive.poll(cx.waker(), read)).await {
            Ok(Some(request)) => request,
            Ok(None) => timed_out(),
            Err(cancelled) => Outcome::Failed(cancelled.into()),
        };
        (outcome, Some(Unread::Request(receive)))
    })
}

pub(super) fn read(request: v1::ReceivedRequest) -> Readable<Outcome> {
    let input = serde_json::from_slice(&request.input);
    Ok(Outcome::Request {
        input: Payload(input.map_err(|cause| codec::explain(&request.input, &cause))?),
        name: request.name,
        id: request.request_id,
    })
}

pub(super) fn timed_out() -> Outcome {
    let message = "no request has come in time".to_owned();
    Outcome::Failed(Failure::new("TIMED_OUT".to_owned(), message))
}
