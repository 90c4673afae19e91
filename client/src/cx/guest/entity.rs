//! The handlers of a guest, each call of which is a function of its own, and the requests that its functions send.

use std::{rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use holdfast_proto::v1;
use serde::{Deserialize, Serialize};

use super::{End, Function, Open, break_with, messages::Event, operations, unless_broken};
use crate::{
    cx::{
        RequestCall, WorkflowState,
        entity::{CallHandler, HandlerEnd},
        state::GuestState,
    },
    host::{
        Host,
        values::{Ms, Payload, Raw, With},
    },
};

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct EntityStart {
    #[cfg_attr(test, schema(required))]
    state: Option<Payload>,
    #[cfg_attr(test, schema(required))]
    request: Option<RequestName>,
    #[serde(skip_serializing_if = "String::is_empty")]
    layout: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct RequestName {
    name: String,
    id: String,
}

/// Lets the guest execute the handlers of an entity that its worker with this number has registered.
pub(crate) fn handlers(host: &Arc<Host>, worker: u64, name: &str, version: u32) -> CallHandler {
    let (host, name) = (Arc::clone(host), name.to_owned());
    Arc::new(move |state, stored, request| {
        state.inner.borrow_mut().guest = Some(GuestState::default());
        let (host, workflow) = (Arc::clone(&host), name.clone());
        Box::pin(async move {
            let (entity, input) = match state.convert(|| arguments(&state, stored, request)) {
                Ok(arguments) => arguments,
                Err(end) => return end,
            };
            let start = Event::Start {
                worker,
                workflow,
                version,
                run: state.run.clone(),
                input,
                folded: None,
                is_check: state.wake_driver.is_none(),
                checks_input: state.checks_value(),
                schedule_zone: None,
                entity: Some(Box::new(entity)),
            };
            let function = Function::new(Rc::clone(&state), &host, None);
            match unless_broken(&state, function.run(start)).await {
                Ok(End::Handler(end)) => end,
                Ok(End::Returned(Err(refusal))) => HandlerEnd::Refused(refusal),
                Ok(End::Returned(Ok(_)) | End::Folded) | Err(_) => {
                    break_with("a handler ends with `handled`".to_owned())
                }
            }
        })
    })
}

fn arguments(
    state: &WorkflowState,
    stored: Option<Bytes>,
    request: Option<v1::ReceivedRequest>,
) -> Result<(EntityStart, Payload), HandlerEnd> {
    let read = |json: &[u8]| {
        serde_json::from_slice(json)
            .map(Payload)
            .map_err(|cause| cause.to_string())
    };
    let stored = stored
        .as_deref()
        .map(read)
        .transpose()
        .map_err(HandlerEnd::UnreadableState)?;
    let input = read(request.as_ref().map_or(b"null", |request| &request.input));
    let input = input.map_err(|cause| HandlerEnd::Refused(state.refuse_input(cause)))?;
    let request = request.map(|request| RequestName {
        name: request.name,
        id: request.request_id,
    });
    Ok((
        EntityStart {
            state: stored,
            layout: state.layout.borrow().clone(),
            request,
        },
        input,
    ))
}

pub(super) fn handled(reply: Payload, state: Payload) -> End {
    let [reply, state] =
        [reply, state].map(|json| Bytes::from(Box::<str>::from(json.0).into_string()));
    End::Handler(HandlerEnd::Handled { reply, state })
}

/// The fields of the actions `request` and `send`.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct RunRequest {
    run: String,
    workflow: Option<String>,
    name: String,
    input: Payload,
    timeout_ms: Option<Ms>,
    delay_ms: Option<Ms>,
    undo: Option<String>,
    key_name: Option<String>,
}

impl RunRequest {
    pub(super) fn open(self, state: &Rc<WorkflowState>) -> Open {
        operations::open(self.call(state))
    }

    pub(super) fn send(mut self, state: &Rc<WorkflowState>) {
        let delay = self.delay_ms.take().map_or(Duration::ZERO, Duration::from);
        self.call(state).send_after(delay);
    }

    fn call(self, state: &Rc<WorkflowState>) -> RequestCall<(), Raw, Raw> {
        let target = v1::RequestTarget {
            run_id: self.run,
            workflow: self.workflow.unwrap_or_default(),
            name: self.name,
            send_after_ms: None,
            only_starts: false,
        };
        RequestCall::new(Rc::clone(state), target, &self.input.0)
            .with_ms(self.timeout_ms, RequestCall::timeout)
            .with(self.key_name, RequestCall::key_name)
            .change(|step| step.undo = self.undo.unwrap_or_default())
    }
}
