//! The records of those who call counters and read streams.

use serde::{Deserialize, Serialize};

/// One call about a request to a counter. A caller repeats it until the request has an outcome, and sometimes after that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestCall {
    pub run: String,
    /// The ID of the request.
    pub request: String,
    pub action: RequestAction,
    pub node: String,
    pub t_inv: u64,
    pub t_ret: u64,
    pub answer: RequestAnswer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequestAction {
    /// Sends a request that takes the next number.
    Count,
    /// Sends a request that takes the last number, and ends the counter. All others have their outcome by then.
    Close,
    Withdraw,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequestAnswer {
    Replied(u64),
    Withdrawn,
    /// Another outcome, such as `UNANSWERED`, or a reply that is no number. No counter gives a reason for these.
    Unexpected(String),
    /// The request is stored, and has no outcome yet.
    Pending,
    /// The call has failed with this error, and may have had an effect.
    Failed(String),
}

impl RequestAnswer {
    pub fn is_outcome(&self) -> bool {
        match self {
            Self::Replied(_) | Self::Withdrawn | Self::Unexpected(_) => true,
            Self::Pending | Self::Failed(_) => false,
        }
    }
}

/// One call of a reader, which continues where its last one has stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamRead {
    pub run: String,
    /// The readers of a run are numbered from 0.
    pub reader: u32,
    pub node: String,
    /// When the call returned.
    pub t: u64,
    pub batches: Vec<ReadBatch>,
    pub result: ReadResult,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadBatch {
    pub position: String,
    /// Whether it is marked as the first one of another attempt.
    pub retry: bool,
    pub pieces: Vec<Piece>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadResult {
    Continues,
    Ended,
    /// Batches are deleted or cannot be decoded. The reader gives up.
    Lost(String),
    /// The call has failed with this error, and the reader repeats it.
    Failed(String),
}

/// What a story emits. Its steps tell one chapter after the other, and number them from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "piece", rename_all = "kebab-case")]
pub enum Piece {
    /// The attempt with this fence has emitted it. Each attempt numbers its words from 0.
    Word {
        chapter: u32,
        fence: u64,
        number: u32,
    },
    /// The workflow function has got the result of the attempt with this fence, which has emitted this many words.
    Told {
        chapter: u32,
        fence: u64,
        words: u32,
    },
    /// The workflow function returns.
    End,
}
