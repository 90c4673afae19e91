//! Random commands and rows of dead letters and losses.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    values::{
        dead_letter::*,
        loss::*,
        request::{RequestSource, Sender, SenderCall},
    },
};

use super::Choices;

impl Choices {
    pub(super) fn sender(&mut self) -> Sender {
        Sender {
            run: self.run_id(),
            call: self.one_of(&[SenderCall::Request, SenderCall::Send, SenderCall::Start]),
            this_try: self.request_try(),
        }
    }

    pub(super) fn request_source(&mut self) -> RequestSource {
        self.one_of(&[
            RequestSource::Client,
            RequestSource::Run,
            RequestSource::DeadLetter,
        ])
    }

    fn letter_class(&mut self) -> LetterClass {
        self.one_of(&[
            LetterClass::ClientMistake,
            LetterClass::SendMistake,
            LetterClass::SendDecision,
            LetterClass::ClientDecision,
        ])
    }

    pub(super) fn change_dead_letters(&mut self) -> ChangeDeadLetters {
        ChangeDeadLetters {
            run: self.run_id(),
            action: self.one_of(&[LetterAction::Retry, LetterAction::Discard]),
            ids: self.list(Self::request),
            reason: self.text(),
        }
    }

    pub(super) fn dead_letter(&mut self) -> DeadLetter {
        DeadLetter {
            id: self.request(),
            name: self.name(),
            input: self.bytes(),
            arrived: self.time(),
            sender: self.maybe(Self::run_id),
            class: self.letter_class(),
            workflow: self.name(),
            version: Version(self.n32()),
            code: self.text(),
            message: self.text(),
            traceback: self.text(),
            refused: self.time(),
            expires: self.maybe(Self::time),
            refused_by: self.maybe(Self::n64).map(SessionId),
            lasting_steps: self.list(Self::text),
            outgoing: self.maybe(Self::outgoing).map(Arc::new),
        }
    }

    pub(super) fn letter_sender(&mut self) -> LetterSender {
        LetterSender {
            letters: self.n64(),
            last_handled: BatchPlace(self.n64()),
        }
    }

    pub(super) fn retries(&mut self) -> Retries {
        Retries {
            refused_by: self.list(|choices| WorkerCode {
                version: Version(choices.n32()),
                session: SessionId(choices.n64()),
            }),
            first: BatchPlace(self.n64()),
            next: self.maybe(Self::n64).map(BatchPlace),
        }
    }

    pub(super) fn retry_sweep(&mut self) -> RetrySweep {
        RetrySweep {
            after: self.maybe(Self::run_id),
            advanced: self.time(),
        }
    }

    pub(super) fn losses(&mut self) -> Losses {
        Losses {
            list: self.list(Self::loss),
            started: self.time(),
            expires: self.maybe(Self::time),
        }
    }

    fn loss(&mut self) -> Loss {
        Loss {
            workflow: self.name(),
            version: Version(self.n32()),
            request: self.maybe(Self::name),
            code: self.text(),
            message: self.text(),
            first: self.time(),
            last: self.time(),
            dead_letters: self.n64(),
            dropped: self.n64(),
        }
    }

    pub(super) fn loss_counts(&mut self) -> LossCounts {
        LossCounts {
            letters: self.list(|choices| LetterCount {
                version: Version(choices.n32()),
                class: choices.letter_class(),
                count: choices.n64(),
                bytes: choices.n64(),
            }),
            dropped: self.list(|choices| DropCount {
                version: Version(choices.n32()),
                count: choices.n64(),
                last: choices.time(),
            }),
        }
    }
}
