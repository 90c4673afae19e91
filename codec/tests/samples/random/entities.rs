//! Random commands, operations and rows of entities, of the requests that workflows send, and of named keys.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    values::{
        entity::{Entity, StoredState, Sweep},
        named_key::{KeyName, NamedKey},
        outgoing::{OutgoingKey, OutgoingRequest},
    },
};

use super::Choices;

impl Choices {
    pub(super) fn entity_spec(&mut self) -> EntitySpec {
        EntitySpec {
            handlers: self.list(Self::name),
            idle_timeout: self.maybe(Self::span),
            remember_ids: self.maybe(Self::span),
        }
    }

    pub(super) fn entity_operation(&mut self) -> OperationKind {
        if self.flag() {
            return OperationKind::Handle(Box::new(self.handled_request()));
        }
        OperationKind::Commit(Box::new(Commit {
            requests: self.list(Self::handled_request),
            state: self.maybe(|choices| match choices.below(3) {
                0 => StateChange::Whole(choices.bytes()),
                1 => StateChange::Patch(choices.bytes()),
                _ => StateChange::Delete,
            }),
            layout: self.text(),
        }))
    }

    fn handled_request(&mut self) -> HandledRequest {
        HandledRequest {
            id: self.request(),
            name: self.name(),
            reply: self.maybe(Self::request_reply),
            input: self.bytes(),
            arrived: self.time(),
            sends: self.list(Self::step_spec),
            traceback: self.text(),
        }
    }

    fn request_reply(&mut self) -> RequestReply {
        if self.flag() {
            return RequestReply::Value(self.bytes());
        }
        RequestReply::Refusal {
            code: self.text(),
            message: self.text(),
        }
    }

    pub(super) fn repair_entity(&mut self) -> RepairEntity {
        RepairEntity {
            run: self.run_id(),
            repair: match self.maybe(Self::request) {
                Some(id) => EntityRepair::RefuseRequest(id),
                None => EntityRepair::ReplaceState {
                    state: self.bytes(),
                    revision: self.n64(),
                },
            },
            reason: self.text(),
            request: self.request(),
        }
    }

    pub(super) fn entity(&mut self) -> Entity {
        Entity {
            state: self.stored_state(),
            first_row: Seq(self.n32()),
            first_operation: self.operation_no(),
            idle_since: self.time(),
            jumped: self.span(),
            idle_timeout: self.maybe(Self::span),
            remember_ids: self.span(),
            last_batch: self.n32(),
            is_ending: self.flag(),
            next_cut: Seq(self.n32()),
            requests_since_cut: self.n32(),
            has_used_key: self.flag(),
            retries: self.maybe(Self::retries),
            layout: self.text(),
        }
    }

    pub(super) fn stored_state(&mut self) -> StoredState {
        StoredState {
            revision: self.n64(),
            parts: self.n32(),
        }
    }

    pub(super) fn sweep(&mut self) -> Sweep {
        Sweep {
            workflow: self.name(),
            version: Version(self.n32()),
            after: self.maybe(|choices| (choices.time(), choices.run_id())),
        }
    }

    pub(super) fn request_spec(&mut self) -> Arc<RequestSpec> {
        Arc::new(RequestSpec {
            run: self.run_id(),
            workflow: self.maybe(Self::name),
            name: self.name(),
            send_after: self.maybe(Self::span),
            permitted: self.list(Self::name),
            only_starts: self.flag(),
            this_try: self.request_try(),
        })
    }

    pub(super) fn outgoing_key(&mut self) -> OutgoingKey {
        OutgoingKey {
            due: self.time(),
            ticket: (self.n64(), self.n32()),
        }
    }

    pub(super) fn outgoing(&mut self) -> OutgoingRequest {
        OutgoingRequest {
            sender: self.run_id(),
            spec: self.request_spec(),
            input: self.bytes(),
            source: self.key_source(),
            undo_attempt: self.maybe(Self::n32),
            withdraw_at: self.maybe(Self::time),
            tenant: self.order().tenant,
            parent: self.maybe(Self::parent),
        }
    }

    pub(super) fn settle_outgoing(&mut self) -> SettleOutgoing {
        SettleOutgoing {
            sender: self.run_id(),
            key: self.outgoing_key(),
            reply: self.request_reply(),
            is_dead_letter: self.flag(),
            origin: self.failure_origin(),
        }
    }

    pub(super) fn key_name(&mut self) -> KeyName {
        KeyName(self.token().bits().to_be_bytes())
    }

    pub(super) fn named_key(&mut self) -> NamedKey {
        NamedKey {
            name: self.key_name(),
            round: self.n32(),
        }
    }
}
