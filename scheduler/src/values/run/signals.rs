//! Signals that are buffered or remembered for a week, and the tokens with which people answer waits.

use bytes::Bytes;

use super::{Answer, part};
use crate::{
    ids::{Generation, OperationNo, RequestId, RunId},
    time::Timestamp,
};

part!(SignalCounts(SignalCountsFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SignalCountsFields {
    /// The signals that no wait has taken yet.
    pub buffered: u32,
    pub buffered_bytes: u64,
    /// How many signals have a row under `Key::ReceivedSignal`. Those from before level `OLD_SIGNALS_FORGOTTEN` do not count.
    pub lasting: u32,
}

impl SignalCounts {
    pub fn add_buffered(&mut self, payload: &[u8]) {
        self.0.buffered += 1;
        self.0.buffered_bytes += payload.len() as u64;
    }

    pub fn remove_buffered(&mut self, payload: &[u8]) {
        self.0.buffered -= 1;
        self.0.buffered_bytes -= payload.len() as u64;
        debug_assert!(
            self.buffered > 0 || self.buffered_bytes == 0,
            "bytes are left without a signal"
        );
    }

    pub fn forget_buffered(&mut self) {
        self.0.buffered = 0;
        self.0.buffered_bytes = 0;
    }

    pub fn add_lasting(&mut self) {
        self.0.lasting += 1;
    }
}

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

/// The numbers of the recent signals of a run, in the order of their arrival and across its generations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SignalNumbers {
    pub oldest: u64,
    /// The number of the next signal.
    pub next: u64,
}

/// Leads from a number to the row under `Key::RecentSignal`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberedSignal {
    /// When the signal arrived, on the steady clock.
    pub at: Timestamp,
    pub generation: Generation,
    pub identity: RequestId,
}
