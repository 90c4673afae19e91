//! What the state of a function has besides while it is the handler of an entity.

use bytes::Bytes;
use holdfast_proto::{
    trace::{SpanContext, TraceOrigin},
    v1,
};

use super::{Inner, WorkflowState};
use crate::{
    Fail,
    digest::{self, VALUE_BYTES_MAX},
    journal::{Digests, Divergence},
};

/// No codec makes a smaller value too large.
const CHECKED_WITH_CODEC_MIN: usize = VALUE_BYTES_MAX / 8;

#[derive(Default)]
pub(super) struct EntityState {
    /// The stored state and the requests, until the function has taken them.
    drive: Option<v1::EntityDrive>,
    handler: Option<HandlerState>,
    /// What the function has ended with.
    commit: Option<v1::CommitIntent>,
}

#[derive(Default)]
pub(crate) struct HandlerState {
    pub(crate) request_id: String,
    caller_span: Option<SpanContext>,
    /// They leave with the commit, and are not in the journal before.
    pub(crate) sends: Vec<v1::StepIntent>,
    pub(crate) ends_entity: bool,
}

impl WorkflowState {
    /// Notes that the code is that of an entity.
    pub(in crate::cx) fn use_handlers(&self) {
        self.inner.borrow_mut().entity = Some(EntityState::default());
    }

    pub(crate) fn has_handlers(&self) -> bool {
        self.inner.borrow().entity.is_some()
    }

    pub(in crate::cx) fn take_entity_drive(&self) -> Option<v1::EntityDrive> {
        self.inner.borrow_mut().entity.as_mut()?.drive.take()
    }

    pub(in crate::cx) fn take_handler(&self) -> Option<HandlerState> {
        self.inner.borrow_mut().entity.as_mut()?.handler.take()
    }

    pub(in crate::cx) fn set_commit(&self, commit: v1::CommitIntent) {
        self.inner.borrow_mut().entity_mut().commit = Some(commit);
    }

    pub(crate) fn take_commit(&self) -> Option<v1::CommitIntent> {
        self.inner.borrow_mut().entity.as_mut()?.commit.take()
    }

    /// What a handler starts belongs to the trace of its caller. Returns `None` outside of handlers.
    pub(crate) fn origin_in_handler(&self, of_run: TraceOrigin) -> Option<TraceOrigin> {
        let inner = self.inner.borrow();
        let handler = inner.entity.as_ref()?.handler.as_ref()?;
        Some(TraceOrigin {
            parent: handler.caller_span,
            is_in_handler: true,
            ..of_run
        })
    }

    /// Takes what the first drive of a function says about an entity, and notices code of the other kind.
    pub(crate) fn set_entity(&self, entity: Option<v1::EntityDrive>) {
        match entity {
            Some(entity) if self.has_handlers() => {
                let mut inner = self.inner.borrow_mut();
                inner.journal.next_entry = entity.first_entry;
                self.layout.replace(entity.layout.clone());
                inner.entity_mut().drive = Some(entity);
            }
            Some(_) => self.misfit(
                "an entity",
                "a workflow function",
                "deploy a version with handlers".to_owned(),
            ),
            None if self.has_handlers() => {
                let advice = "give the entity a version of its own, and hand the run over with `holdfast deploy move --at-fold`";
                self.misfit("a workflow function", "an entity", advice.to_owned());
            }
            None => {}
        }
    }

    /// Lets the run wait for other code.
    pub(crate) fn misfit(&self, expected: &str, got: &str, cause: String) {
        let key = self.next_key("state");
        let findings = &mut self.inner.borrow_mut().findings;
        findings.replace_divergence(Divergence {
            key,
            expected: expected.to_owned(),
            got: got.to_owned(),
            cause: Some(cause),
        });
    }

    /// Forgets all that a handler has done, except for its warnings. None of it may have been sent.
    pub(crate) fn forget_request(&self, next_entry: u32) {
        let mut fresh = Inner {
            entity: Some(EntityState::default()),
            findings: self.inner.take().findings.only_warnings(),
            ..Inner::default()
        };
        fresh.settings.withdraws_dropped = true;
        fresh.journal.next_entry = next_entry;
        self.inner.replace(fresh);
    }

    pub(crate) fn begin_request(&self, request: &v1::ReceivedRequest) {
        self.note_event();
        let (request_id, name) = (request.request_id.clone(), request.name.clone());
        {
            let mut inner = self.inner.borrow_mut();
            inner.settings.withdraws_dropped = true;
            inner.journal.request = Some(request_id.clone());
            inner.entity_mut().handler = Some(HandlerState {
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
        let mut inner = self.inner.borrow_mut();
        let entity = inner.entity.as_mut();
        let changed = entity.and_then(|entity| entity.handler.as_mut().map(change));
        drop(inner);
        changed.unwrap_or_else(|| panic!("only the handler of an entity can use cx.{method}"))
    }

    /// # Panics
    /// The function is a handler.
    pub(crate) fn verify_no_handler(&self, method: &str) {
        assert!(
            !self.has_handlers(),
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

impl Inner {
    fn entity_mut(&mut self) -> &mut EntityState {
        self.entity.as_mut().expect("the code is that of an entity")
    }
}
