//! The workflow function of every entity, in all languages: it calls handlers, and ends with a commit.
//!
//! One drive either handles a batch of requests whose handlers await nothing, or one request with a journal. If a later handler
//! of a batch awaits something, it is dropped, and is the first one of the next drive. Nothing of it has left the worker by then.

mod batch;

use std::{
    future::{pending, poll_fn},
    panic::{AssertUnwindSafe, resume_unwind},
    rc::Rc,
    sync::Arc,
    task::Poll,
};

use bytes::Bytes;
use futures::{FutureExt, future::LocalBoxFuture};
use holdfast_proto::v1;

use self::batch::{Batch, Ended};
use super::WorkflowState;
use crate::{Fail, codec, error, notice, worker::CallWorkflow};

/// Calls the handler of a request with a stored state, or with the initial one. Without a request, it only reads the state.
pub(crate) type CallHandler = Arc<
    dyn Fn(
            Rc<WorkflowState>,
            Option<Bytes>,
            Option<v1::ReceivedRequest>,
        ) -> LocalBoxFuture<'static, HandlerEnd>
        + Send
        + Sync,
>;

/// How a handler has ended, unless it has panicked.
pub(crate) enum HandlerEnd {
    Handled {
        reply: Bytes,
        state: Bytes,
    },
    Refused(Fail),
    /// The handler has not begun, for this reason.
    UnreadableState(String),
}

struct Function {
    state: Rc<WorkflowState>,
    call: CallHandler,
    handlers: Arc<[String]>,
    /// Whether operations of the request may be in the journal.
    is_in_progress: bool,
}

pub(crate) fn workflow(registration: &v1::EntityRegistration, call: CallHandler) -> CallWorkflow {
    let handlers: Arc<[String]> = registration.handlers.as_slice().into();
    Arc::new(move |state, _| {
        state.use_handlers();
        let (call, handlers) = (Arc::clone(&call), Arc::clone(&handlers));
        Box::pin(
            Function {
                state,
                call,
                handlers,
                is_in_progress: false,
            }
            .run(),
        )
    })
}

impl Function {
    async fn run(mut self) -> Result<Bytes, Fail> {
        let drive = self.state.take_entity_drive();
        let drive = drive.expect("the driver has checked that the run is an entity");
        self.is_in_progress = self.state.inner.borrow().journal.is_replaying();
        let mut batch = self.state.convert(|| Batch::new(&drive));
        if drive.requests.is_empty() {
            let checked = (self.call)(Rc::clone(&self.state), batch.state(), None).await;
            if let HandlerEnd::UnreadableState(why) = checked {
                self.wait_for_other_code(why).await;
            }
        }
        for request in drive.requests {
            if !self.is_in_progress {
                self.state.forget_request(drive.first_entry);
            }
            let Some(ended) = self.handle(&batch, request).await else {
                break;
            };
            if self.is_in_progress || (batch.is_empty() && !batch.has_room_for(&self.state, &ended))
            {
                return batch.commit_alone(&self.state, ended);
            }
            if !batch.has_room_for(&self.state, &ended) {
                break;
            }
            batch.add(&self.state, ended);
            if batch.is_closed() {
                break;
            }
        }
        batch.commit(&self.state);
        Ok(Bytes::new())
    }

    /// `None` if the request has to be the first one of a drive.
    async fn handle(&mut self, batch: &Batch, request: v1::ReceivedRequest) -> Option<Ended> {
        let state = Rc::clone(&self.state);
        if !self.handlers.contains(&request.name) {
            if self.is_in_progress {
                self.wait_for_other_code(format!("it has no handler {}", request.name))
                    .await;
            }
            state.note_input_problem(Fail::new(
                "NO_HANDLER",
                format!("there is no handler {}", request.name),
            ));
            return Some(Ended::without_handler(&request));
        }
        if codec::is_encoded(&request.input) {
            // A worker with the right codec can read it, so it must not be refused.
            assert!(
                !batch.is_empty(),
                "request {} was encoded by a codec that this worker does not have",
                request.request_id
            );
            return None;
        }
        state.begin_request(&request);
        let handler = (self.call)(Rc::clone(&state), batch.state(), Some(request.clone()));
        let mut handler = AssertUnwindSafe(handler).catch_unwind();
        let end = poll_fn(|cx| {
            let polled = handler.poll_unpin(cx);
            if polled.is_pending() && !state.waits_for_guest() {
                if !batch.is_empty() {
                    return Poll::Ready(None);
                }
                self.is_in_progress = true;
            }
            polled.map(Some)
        });
        let ended = match end.await? {
            Ok(HandlerEnd::Handled { reply, state: new }) => {
                Ended::handled(&state, &request, reply, new)
            }
            Ok(HandlerEnd::Refused(refusal)) => Ended::refused(&request, refusal),
            Ok(HandlerEnd::UnreadableState(why)) => {
                if batch.is_empty() {
                    self.wait_for_other_code(why).await;
                }
                return None;
            }
            Err(panic) if self.is_in_progress || state.checks_value() => resume_unwind(panic),
            Err(panic) => self.refuse_for_bug(&request, error::panic_text(&*panic)),
        };
        state.announce_hidden_cause();
        Some(ended)
    }

    fn refuse_for_bug(&self, request: &v1::ReceivedRequest, bug: String) -> Ended {
        let (run, name) = (&self.state.run, &request.name);
        notice::warning(&format!(
            "entity {run} refuses a request, because its handler {name} has a bug: {bug}"
        ));
        let guest = self.state.inner.borrow_mut().guest.take();
        let traceback = guest.map_or_default(|guest| guest.traceback);
        Ended::refused(request, Fail::new("HANDLER_BUG", bug)).with_traceback(traceback)
    }

    /// Never returns. The driver reports a divergence, and drops this function.
    async fn wait_for_other_code(&self, why: String) {
        let why = self
            .state
            .hide_cause(format_args!("the stored state does not fit"), why);
        self.state
            .misfit("a stored state", "a state of another type", why);
        pending::<()>().await;
    }
}
