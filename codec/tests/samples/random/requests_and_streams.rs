//! Random commands, operations and rows of requests and streams.

use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::Status,
    values::{
        request::*,
        streams::{Batch, Stream, Streams, Writer},
    },
};

use super::Choices;

impl Choices {
    pub(super) fn send_request(&mut self) -> SendRequest {
        SendRequest {
            run: self.run_id(),
            name: self.name(),
            id: self.request(),
            input: self.bytes(),
            digest: Digest(self.n64()),
            start: self.maybe(Self::start).map(Box::new),
            entity: self.maybe(Self::name),
            sender: self.maybe(Self::sender),
            parent: self.maybe(Self::parent),
        }
    }

    pub(super) fn emit(&mut self) -> Emit {
        Emit {
            run: self.run_id(),
            operation: self.operation_no(),
            fence: self.fence(),
            number: self.n32(),
            stream: self.name(),
            pieces: self.bytes(),
        }
    }

    pub(super) fn request_or_stream_operation(&mut self) -> OperationKind {
        match self.below(4) {
            0 => OperationKind::Receive {
                names: self.list(Self::name),
                timeout: self.maybe(Self::span),
            },
            1 => OperationKind::Reply {
                id: self.request(),
                reply: RequestReply::Value(self.bytes()),
            },
            2 => OperationKind::Reply {
                id: self.request(),
                reply: RequestReply::Refusal {
                    code: self.text(),
                    message: self.text(),
                },
            },
            _ => OperationKind::Emit {
                stream: self.name(),
                pieces: self.bytes(),
            },
        }
    }

    pub(super) fn open_requests(&mut self) -> OpenRequests {
        OpenRequests {
            list: self.list(|choices| OpenRequest {
                number: choices.n64(),
                name: choices.name(),
                received_by: choices.maybe(Self::operation_no),
                postponed_until: choices.maybe(Self::time),
                is_overtaken: choices.flag(),
                source: choices.request_source(),
                parent: choices.maybe(Self::parent),
                which_try: choices.which_try(),
            }),
            next: self.n64(),
            bytes: self.n64(),
        }
    }

    pub(super) fn request_record(&mut self) -> RequestRecord {
        RequestRecord {
            name: self.maybe(Self::name),
            digest: Digest(self.n64()),
            generation: Generation(self.n32()),
            place: BatchPlace(self.n64()),
            has_started_run: self.flag(),
            number: self.n64(),
            outcome: self.maybe(Self::request_outcome),
            is_dead_letter: self.flag(),
            has_leftovers: self.flag(),
            knows_leftovers: self.flag(),
            is_mistake: self.flag(),
            try_number: self.n32(),
        }
    }

    fn request_outcome(&mut self) -> RequestOutcome {
        let status = self.one_of(&[Status::Completed, Status::Cancelled]);
        match self.below(6) {
            0 => RequestOutcome::Replied(self.bytes()),
            1 => RequestOutcome::Refused {
                code: self.text(),
                message: self.text(),
            },
            2 => RequestOutcome::Withdrawn,
            3 => RequestOutcome::NotReceived(status),
            4 => RequestOutcome::Unanswered(status),
            _ => RequestOutcome::UnansweredAtFold,
        }
    }

    pub(super) fn streams(&mut self) -> Streams {
        Streams {
            list: self.list(|choices| Stream {
                generation: Generation(choices.n32()),
                name: choices.name(),
                batches: choices.n32(),
                bytes: choices.n64(),
                deleted_up_to: BatchPlace(choices.n64()),
                last: BatchPlace(choices.n64()),
            }),
            writers: self.list(|choices| Writer {
                operation: choices.operation_no(),
                is_undo: choices.flag(),
                stream: choices.name(),
                fence: choices.fence(),
                number: choices.n32(),
            }),
            forgotten: Generation(self.n32()),
        }
    }

    pub(super) fn batch(&mut self) -> Batch {
        Batch {
            at: self.time(),
            operation: self.maybe(Self::operation_no),
            step: self.maybe(Self::name),
            is_retry: self.flag(),
            pieces: self.bytes(),
        }
    }
}
