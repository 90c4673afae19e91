//! What the state of a function has besides while it is the handler of an entity.

use bytes::Bytes;
use holdfast_proto::{trace::SpanContext, v1};

use super::{Inner, WorkflowState};
use crate::{
    Fail,
    digest::{self, VALUE_BYTES_MAX},
    journal::{Digests, Divergence},
};

/// No codec makes a smaller value too large.
const CHECKED_WITH_CODEC_MIN: usize = VALUE_BYTES_MAX / 8;

#[derive(Default)]
pub(crate) struct HandlerState {
    pub(crate) request_id: String,
    pub(crate) caller_span: Option<SpanContext>,
    /// They leave with the commit, and are not in the journal before.
    pub(crate) sends: Vec<v1::StepIntent>,
    pub(crate) ends_entity: bool,
}

impl WorkflowState {
    /// Takes what the first drive of a function says about an entity, and notices code of the other kind.
    pub(crate) fn set_entity(&self, entity: Option<v1::EntityDrive>) {
        let has_handlers = self.inner.borrow().has_handlers;
        match entity {
            Some(entity) if has_handlers => {
                let mut inner = self.inner.borrow_mut();
                inner.journal.next_entry = entity.first_entry;
                self.layout.replace(entity.layout.clone());
                inner.entity = Some(entity);
            }
            Some(_) => self.misfit(
                "an entity",
                "a workflow function",
                "deploy a version with handlers".to_owned(),
            ),
            None if has_handlers => {
                let advice = "give the entity a version of its own, and hand the run over with `holdfast deploy move --at-fold`";
                self.misfit("a workflow function", "an entity", advice.to_owned());
            }
            None => {}
        }
    }

    /// Lets the run wait for other code.
    pub(crate) fn misfit(&self, expected: &str, got: &str, cause: String) {
        let key = self.next_key("state");
        self.inner.borrow_mut().divergence = Some(Divergence {
            key,
            expected: expected.to_owned(),
            got: got.to_owned(),
            cause: Some(cause),
        });
    }

    /// Forgets all that a handler has done, except for its warnings. None of it may have been sent.
    pub(crate) fn forget_request(&self, next_entry: u32) {
        let mut fresh = Inner {
            has_handlers: true,
            warnings: std::mem::take(&mut self.inner.borrow_mut().warnings),
            withdraws_dropped: true,
            ..Inner::default()
        };
        fresh.journal.next_entry = next_entry;
        self.inner.replace(fresh);
    }

    pub(crate) fn begin_request(&self, request: &v1::ReceivedRequest) {
        self.note_event();
        let (request_id, name) = (request.request_id.clone(), request.name.clone());
        {
            let mut inner = self.inner.borrow_mut();
            inner.withdraws_dropped = true;
            inner.journal.request = Some(request_id.clone());
            inner.handler = Some(HandlerState {
                request_id: request_id.clone(),
                caller_span: SpanContext::parse(&request.traceparent),
                ..HandlerState::default()
            });
        }
        let handle = v1::HandledRequest {
            request_id,
            name,
            ..Default::default()
        };
        self.entry_of(
            &self.next_key("cx.handle"),
            Digests::default(),
            v1::intent::Kind::Handle(handle),
        );
    }

    /// # Panics
    /// The function is no handler.
    pub(crate) fn with_handler<T>(
        &self,
        method: &str,
        change: impl FnOnce(&mut HandlerState) -> T,
    ) -> T {
        let changed = self.inner.borrow_mut().handler.as_mut().map(change);
        changed.unwrap_or_else(|| panic!("only the handler of an entity can use cx.{method}"))
    }

    /// # Panics
    /// The function is a handler.
    pub(crate) fn verify_no_handler(&self, method: &str) {
        let has_handlers = self.inner.borrow().has_handlers;
        assert!(
            !has_handlers,
            "a handler cannot use cx.{method}: its entity receives the requests, and stores the state"
        );
    }

    pub(crate) fn refuse_input(&self, cause: String) -> Fail {
        let what = format_args!("the input of the request is of another type");
        self.note_input_problem(Fail::new(
            "INPUT_TYPE",
            format!("{what}: {}", self.hide_cause(what, cause)),
        ))
    }

    /// Explains why a reply or the input of a request is too large, before or after the codec.
    pub(crate) fn check_inline(&self, what: &str, value: &Bytes) -> Result<(), String> {
        digest::check_size_below(what, value, VALUE_BYTES_MAX)?;
        if value.len() >= CHECKED_WITH_CODEC_MIN {
            self.payloads.encode_below(what, value, VALUE_BYTES_MAX)?;
        }
        Ok(())
    }
}
