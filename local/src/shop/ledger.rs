//! The lines of the shop's ledger: each call with its verdict.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::receiver::read_complete_lines;

/// What a caller asks the shop to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum Action {
    Charge {
        cents: u64,
    },
    /// Returns the money charged under a key, even if the response to that charge was lost or the charge never arrived.
    Refund {
        /// The idempotency key of the charge.
        charge: String,
    },
    /// Looks up whether a charge was made under a key.
    FindCharge {
        /// The idempotency key of the charge.
        charge: String,
    },
    Reserve {
        sku: String,
        qty: u64,
    },
    Release {
        /// The idempotency key of the reservation.
        reservation: String,
    },
    Mail {
        to: String,
        text: String,
    },
}

/// How the shop decided a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Done, for the first time under this key.
    Acted,
    /// Already done under this key; the first response is returned again.
    Repeated,
    /// A refund or release of something that never happened. Its key is closed, so that a late charge or reservation is
    /// refused.
    Nothing,
    /// The charge that was looked up exists.
    Found,
    /// The charge that was looked up does not exist.
    Absent,
    /// A newer fence was already seen for this step of this run.
    StaleFence,
    /// The same key was used with other arguments.
    Conflict,
    Throttled,
    /// The bank declines the charge.
    Declined,
    OutOfStock,
    /// A charge or reservation that was undone before it arrived.
    Closed,
}

/// One call, as recorded in the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallLine {
    /// Increases by one from line to line.
    pub seq: u64,
    /// `CLOCK_MONOTONIC` in microseconds, comparable between processes of one machine.
    pub t_us: u64,
    pub order: String,
    pub key: String,
    /// The run that made the call; empty if the caller did not name it.
    pub run: String,
    pub step: String,
    /// The fence of the caller's lease.
    pub fence: u64,
    pub attempt: u32,
    /// The process that made the call.
    pub worker: String,
    #[serde(rename = "deed")]
    pub action: Action,
    pub verdict: Verdict,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "line", rename_all = "kebab-case")]
pub enum Line {
    /// The shop opened for the first time.
    Opened {
        /// Units by article.
        stock: BTreeMap<String, u64>,
    },
    Call(CallLine),
}

/// Reads a ledger. An incomplete last line is left out, since its caller was never answered.
pub fn read_ledger(path: impl AsRef<Path>) -> io::Result<Vec<Line>> {
    Ok(read_complete_lines(path.as_ref())?.0)
}
