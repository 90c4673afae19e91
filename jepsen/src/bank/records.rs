//! What the callers and the outside bank record.
//!
//! Times are nanoseconds of the machine's monotonic clock.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::broken_deploys::DeployRecords;
use super::sites::SiteRecords;

/// The file with the [`Books`] of a test run.
pub const BOOKS: &str = "bank.json";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum PaymentKind {
    /// The caller pays cash into an account
    Deposit,
    /// The caller takes cash out of an account
    Withdraw,
    /// A handler pays the outside bank in a step with an undo
    Pay,
    /// The same, with a handler that only the newest version has
    Express,
    /// A handler pays another account, and waits for its reply
    Call,
    /// A handler pays another account without waiting
    Send,
    /// A workflow debits one account and credits another, with undos
    Transfer,
    /// A workflow debits an account, and pays the outside bank in two parallel branches with named keys
    Payout,
    /// A handler pays the outside bank in its last step, which has no undo; only for broken deploys
    Remit,
}

/// The input of every handler and workflow.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Payment {
    /// It is also the ID of the request or of the run.
    pub id: String,
    pub kind: PaymentKind,
    pub account: String,
    /// Only payments between accounts use it.
    pub payee: String,
    /// An even number, because a payout has two halves.
    pub cents: i64,
    /// Whether its last step fails, after the money has moved. Cash payments have no steps.
    pub declined: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Accepted { fee: i64 },
    Refused { code: String },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Call {
    pub began: u64,
    pub ended: u64,
    /// The error says why the caller has got no outcome.
    pub answer: Result<Outcome, String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct PaymentRecord {
    pub payment: Payment,
    /// The calls of one payment do not overlap, and the oldest is the first.
    pub calls: Vec<Call>,
    /// When the harness saw the money of a send in the account of the payee. No loss includes this time.
    pub credit_seen_at: Option<u64>,
}

impl PaymentRecord {
    pub fn new(payment: Payment) -> Self {
        Self {
            payment,
            calls: Vec::new(),
            credit_seen_at: None,
        }
    }

    /// The calls with an outcome that the cluster cannot have lost.
    pub fn binding_calls<'a>(&'a self, losses: &'a [Loss]) -> impl Iterator<Item = &'a Call> {
        let is_kept = |call: &Call| !losses.iter().any(|l| l.overlaps(call.began, call.ended));
        let calls = self.calls.iter();
        calls.filter(move |call| call.answer.is_ok() && is_kept(call))
    }

    pub fn outcome<'a>(&'a self, losses: &'a [Loss]) -> Option<&'a Outcome> {
        self.binding_calls(losses).next()?.answer.as_ref().ok()
    }

    pub fn is_accepted(&self, losses: &[Loss]) -> bool {
        matches!(self.outcome(losses), Some(Outcome::Accepted { .. }))
    }
}

/// The time whose log entries a restore or a recovery may have lost.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Loss {
    pub from: u64,
    pub until: u64,
}

impl Loss {
    pub fn overlaps(self, began: u64, ended: u64) -> bool {
        began <= self.until && ended >= self.from
    }
}

/// A payment to the outside bank, or one part of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Wire {
    pub payment: String,
    pub part: u32,
    pub cents: i64,
}

/// What a step sends to the outside bank.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Order {
    pub wire: Wire,
    pub key: String,
    /// An undo names the key of the order that it takes back.
    pub recalls: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ReceivedOrder {
    pub t: u64,
    pub order: Order,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Booking {
    pub payment: String,
    pub cents: i64,
}

/// What an account says about itself at the end.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Statement {
    pub cents: i64,
    pub bookings: Vec<Booking>,
}

/// Everything that the audit knows about a test run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Books {
    pub(super) partitions: u32,
    pub(super) payments: Vec<PaymentRecord>,
    pub(super) orders: Vec<ReceivedOrder>,
    pub(super) losses: Vec<Loss>,
    #[serde(default)]
    pub(super) sites: SiteRecords,
    #[serde(default)]
    pub(super) broken: DeployRecords,
    /// They are missing unless all accounts have answered.
    pub(super) statements: Option<BTreeMap<String, Statement>>,
    /// What the harness itself saw a node do that no node may do.
    pub(super) observed_violations: Vec<String>,
    pub(super) harness_errors: Vec<String>,
}

impl Books {
    /// The indexes of the payments that have no outcome, or whose outcome may be lost.
    pub(super) fn open_payments(&self) -> impl Iterator<Item = usize> {
        let indexes = 0..self.payments.len();
        indexes.filter(|index| self.payments[*index].outcome(&self.losses).is_none())
    }

    pub(super) fn accepted(&self, kind: PaymentKind) -> impl Iterator<Item = &PaymentRecord> {
        let records = self.payments.iter();
        records.filter(move |r| r.payment.kind == kind && r.is_accepted(&self.losses))
    }
}
