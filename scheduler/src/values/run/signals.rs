//! Signals that no wait has taken yet, and the tokens with which people answer waits.

use bytes::Bytes;

use super::Answer;
use crate::ids::{Generation, OperationNo, RequestId, RunId};

/// Leads from a token to its wait. Kept as long as the journal, so that a late answer gets a
/// helpful reply. After a fold, it is kept as long as the row of the run has the answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    pub run: RunId,
    pub generation: Generation,
    pub operation: OperationNo,
    /// The first answer is the one that counts.
    pub answer: Option<Answer>,
}

/// A signal that no wait has taken yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BufferedSignal {
    pub id: RequestId,
    pub payload: Bytes,
}
