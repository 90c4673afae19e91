//! `DeadLetter`: a request that an entity has refused, and keeps until it is retried or discarded.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    bounds,
    ids::{BatchPlace, Name, RequestId, RunId, SessionId, Version},
    time::Timestamp,
    values::{cause::Cause, outgoing::OutgoingRequest},
};

/// The codes of the refusals that Holdfast makes itself, because a program is wrong.
const MISTAKES: [&str; 8] = [
    "HANDLER_BUG",
    "INPUT_TYPE",
    "NO_HANDLER",
    "REPLY_TOO_LARGE",
    "REPLY_TYPE",
    "SENDS_TOO_LARGE",
    "STATE_TOO_LARGE",
    "STATE_TYPE",
];

pub fn is_mistake(code: &str) -> bool {
    MISTAKES.contains(&code)
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetter {
    pub id: RequestId,
    pub name: Name,
    pub input: Bytes,
    pub arrived: Timestamp,
    /// `None` for a client.
    pub sender: Option<RunId>,
    pub class: LetterClass,
    pub workflow: Name,
    pub version: Version,
    pub code: String,
    pub message: String,
    pub traceback: String,
    pub refused: Timestamp,
    /// On the steady clock.
    pub expires: Option<Timestamp>,
    /// The session of the worker that has refused it. `None` if only a person may retry it.
    pub refused_by: Option<SessionId>,
    /// What its handler has done, and no undo has taken back.
    pub lasting_steps: Vec<String>,
    /// Set if the entity has not refused this request but sent it, and no run has taken it.
    pub outgoing: Option<Arc<OutgoingRequest>>,
}

impl DeadLetter {
    pub fn cause(&self) -> Cause {
        Cause::of_loss(&self.workflow, Some(&self.name), &self.code)
    }

    /// The size that counts towards the bound of its class.
    pub fn bytes(&self) -> u64 {
        (self.input.len() + self.message.len() + self.traceback.len()) as u64
    }

    /// The code that has to change before the request is retried without a person.
    pub fn refusing_code(&self) -> Option<WorkerCode> {
        let (version, session) = (self.version, self.refused_by?);
        Some(WorkerCode { version, session })
    }
}

/// Each class has bounds of its own, so that none takes the room of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LetterClass {
    ClientMistake,
    /// These never expire, and are never dropped.
    SendMistake,
    /// The handler or a person has refused a send, or its entity was terminated.
    SendDecision,
    /// The same for the retry of a `ClientMistake`, for whose outcome no client waits any more.
    ClientDecision,
}

impl LetterClass {
    pub fn is_mistake(self) -> bool {
        matches!(self, Self::ClientMistake | Self::SendMistake)
    }

    /// The number and the bytes of the dead letters of one workflow in one partition.
    pub fn bounds(self) -> (u64, u64) {
        match self {
            Self::ClientMistake | Self::ClientDecision => {
                (bounds::CLIENT_LETTERS_MAX, bounds::CLIENT_LETTER_BYTES_MAX)
            }
            Self::SendMistake | Self::SendDecision => {
                (bounds::SENT_LETTERS_MAX, bounds::SENT_LETTER_BYTES_MAX)
            }
        }
    }
}

/// The code that one worker has for one version. It has changed once the entity has another version, or the worker is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkerCode {
    pub version: Version,
    pub session: SessionId,
}

/// What an entity knows of a run whose sends are among its dead letters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LetterSender {
    pub letters: u64,
    /// The place of its newest request that has got a reply. Earlier letters could overwrite what that has done.
    pub last_handled: BatchPlace,
}

/// What an entity has while some of its dead letters wait for other code.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Retries {
    pub refused_by: Vec<WorkerCode>,
    /// Earlier letters were sent to a state that has been deleted since, or are not retried for another reason.
    pub first: BatchPlace,
    /// Set while the entity goes through its letters: the place at which it continues.
    pub next: Option<BatchPlace>,
}

/// How far the entities with dead letters have been checked since some code has changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RetrySweep {
    pub after: Option<RunId>,
    pub advanced: Timestamp,
}
