//! What the generator and the invariants both know about the simulated entities, which are accounts.
//!
//! A whole state is a balance, and a patch is added to it. A reply says by how much its request has changed the balance.

use bytes::Bytes;
use holdfast_scheduler::{
    ids::RunId,
    rows::{Key, MemRows, Row},
    time::Millis,
};

pub const WORKFLOW: &str = "account";
pub const IDS: [&str; 3] = ["ada", "bob", "eve"];
/// The code of the mistake that handlers make after they have awaited something.
pub const LATE_MISTAKE: &str = "STATE_TYPE";
pub const NAMESPACE: &str = "default";
/// What an operator adds to the balance that they have read.
pub const CORRECTION_CENTS: i64 = 100;
/// Only version 2 has it.
pub const IDLE_TIMEOUT: Millis = Millis::from_secs(20);

pub fn cents(payload: &Bytes) -> i64 {
    serde_json::from_slice(payload).expect("the payloads of accounts are numbers")
}

pub fn balance(state: &[Bytes]) -> i64 {
    state.iter().map(cents).sum()
}

/// The whole state and its patches.
pub fn stored_state(rows: &MemRows, account: &RunId) -> Vec<Bytes> {
    let first = Key::State(account.clone(), 0);
    let parts = rows.iter_from(&first).map_while(|row| match row {
        (Key::State(id, _), Row::Bytes(part)) if id == account => Some(part.clone()),
        _ => None,
    });
    parts.collect()
}
