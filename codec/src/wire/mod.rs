//! Translates between messages of `holdfast.v1` and the core's types.
//!
//! Requests become commands, and every field of them is checked. Whether a command may be applied
//! is decided by the core.

mod answers;
pub mod dead_letters;
pub mod describe;
pub mod durations;
pub mod entities;
pub mod history;
pub mod large;
pub mod leftovers;
pub mod lists;
pub mod offers;
pub mod payloads;
pub mod relay;
mod replies;
mod requests;
pub mod run_details;
pub mod run_requests;
mod schedules;
pub mod spellings;
pub mod steps;
pub mod stored_values;
pub mod streams;
pub mod trouble;
pub mod views;
pub mod waits;

use std::fmt::Write as _;

use sha2::{Digest, Sha256};

use holdfast_scheduler::{
    bounds::RUN_ID_BYTES_MAX, ids::RunId, reply::Rejected, values::named_key::KeyName,
    values::run::KeySource,
};

use holdfast_proto::codes::{self, Code};

pub use answers::{
    answer_to_advance, answer_to_save, failed_attempts, next_tries, refusal, report_outcome,
    split_answer,
};
pub use replies::{
    attribute_to_wire, grant_to_wire, journal_row_for_users, journal_row_to_wire,
    limit_spec_to_wire, restart_preview_to_wire, status_to_wire, traceparent,
};
pub use requests::{
    advance, answer_wait, attach, attributes, change, complete_step, deploy, limit_name, name,
    optional_request_id, pause_workflow, progress, queue, ramp, report, restart, restart_point,
    retire, retry, return_leases, run_id, save, set_limit, share, signal, start, token, version,
};
pub use schedules::{overlap_to_wire, schedule, schedule_changes_digest, updated_schedule};

/// A request that is refused before any command is proposed. The message names the field.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadRequest {
    #[error("{field}: {why}")]
    Invalid { field: &'static str, why: String },
    #[error(
        "{field} has {size} bytes, but at most {max} are allowed; store it elsewhere and pass a reference"
    )]
    TooLarge {
        field: &'static str,
        size: usize,
        max: usize,
    },
}

impl BadRequest {
    pub fn code(&self) -> Code {
        match self {
            Self::Invalid { .. } => codes::INVALID_INPUT,
            Self::TooLarge { .. } => codes::TOO_LARGE,
        }
    }
}

/// Returns the error code with which clients see a command that the core rejected.
pub fn error_code(rejected: &Rejected) -> Code {
    match rejected {
        Rejected::UnknownWorkflow { .. }
        | Rejected::UnknownVersion { .. }
        | Rejected::NoSuchRun(_)
        | Rejected::NoSuchToken
        | Rejected::NoSuchKey(_)
        | Rejected::NoSuchSchedule(_) => codes::NOT_FOUND,
        Rejected::ScheduleExists(_) => codes::SCHEDULE_CONFLICT,
        Rejected::IdConflict(_) => codes::ID_CONFLICT,
        Rejected::KeyReused { .. } => codes::KEY_REUSED,
        Rejected::TooManyCalls { .. } | Rejected::PayloadMissing(_) => codes::OVERLOADED,
        Rejected::RunEnded { .. }
        | Rejected::RunDeleted(_)
        | Rejected::NotNow { .. }
        | Rejected::VersionInUse { .. } => codes::RUN_ENDED,
        Rejected::StaleFence(_) => codes::STALE_FENCE,
        Rejected::SessionEnded(_) => codes::SESSION_ENDED,
        Rejected::SignalOverflow { .. } | Rejected::RequestOverflow { .. } => {
            codes::SIGNAL_OVERFLOW
        }
        Rejected::TokenSpent { .. } => codes::TOKEN_SPENT,
        Rejected::TooLarge { .. } => codes::TOO_LARGE,
        Rejected::Invalid(_) => codes::INVALID_INPUT,
    }
}

/// The function that gets an idempotency key: the step itself, its probe or its undo.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyPurpose {
    Step,
    Probe,
    Undo,
}

/// Returns the key with which a step makes its call to an external system idempotent.
///
/// All attempts have the same key, whichever worker makes them, even after a change of leader or a
/// restore. Two steps share one only if they have the same name for it.
/// `namespace` is fixed when the cluster is formed.
///
/// Keys travel in headers, so they have only printable ASCII. An id with other characters is encoded. A `u` before the
/// generation marks this, because another run may have the encoded text as its id.
pub fn idempotency_key(
    namespace: &str,
    run: &RunId,
    source: &KeySource,
    purpose: KeyPurpose,
) -> String {
    let KeySource {
        generation,
        operation,
        named,
        owner,
    } = source;
    let suffix = match purpose {
        KeyPurpose::Step => "",
        KeyPurpose::Probe => ":probe",
        KeyPurpose::Undo => ":undo",
    };
    if let Some(named) = named {
        let round = named.round.to_be_bytes();
        let parts = [
            namespace.as_bytes(),
            owner.as_ref().unwrap_or(run).as_str().as_bytes(),
            &named.name.0,
            &round,
        ];
        return format!("{namespace}:{}{suffix}", hex_digest(&parts));
    }
    if !run.as_str().bytes().all(|byte| byte.is_ascii_graphic()) {
        let run = encoded_id(run.as_str());
        return format!("{namespace}:{run}:u{generation}:{operation}{suffix}");
    }
    // With enough room at once, the text is not copied while it grows.
    let mut key = String::with_capacity(namespace.len() + run.as_str().len() + 24);
    write!(key, "{namespace}:{run}:{generation}:{operation}{suffix}").expect("a text can grow");
    key
}

fn hex_digest(parts: &[&[u8]]) -> String {
    format!("{:032x}", u128::from_be_bytes(KeyName::of(parts).0))
}

/// Percent-encodes an id. If it becomes longer than ids may be, its SHA-256 stands for it, because receivers limit the size
/// of keys.
fn encoded_id(id: &str) -> String {
    let mut encoded = String::new();
    for byte in id.bytes() {
        if byte.is_ascii_graphic() && byte != b'%' {
            encoded.push(char::from(byte));
        } else {
            write!(encoded, "%{byte:02X}").expect("a text can grow");
        }
    }
    if encoded.len() > RUN_ID_BYTES_MAX {
        encoded.clear();
        for byte in Sha256::digest(id) {
            write!(encoded, "{byte:02x}").expect("a text can grow");
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::ids::{Generation, OperationNo};

    use super::*;

    #[test]
    fn two_steps_never_share_an_idempotency_key() {
        let run = RunId::new("order-1").unwrap();
        let key = |operation, purpose| {
            let (generation, operation) = (Generation(1), OperationNo(operation));
            idempotency_key(
                "ns",
                &run,
                &KeySource {
                    generation,
                    operation,
                    named: None,
                    owner: None,
                },
                purpose,
            )
        };
        assert_eq!(key(3, KeyPurpose::Step), "ns:order-1:1:3");
        assert_ne!(key(3, KeyPurpose::Step), key(3, KeyPurpose::Undo));
        assert_ne!(key(3, KeyPurpose::Step), key(4, KeyPurpose::Step));
    }

    #[test]
    fn the_keys_of_any_run_are_its_own_and_fit_into_a_header() {
        let key = |id: &str| {
            let source = KeySource {
                generation: Generation(1),
                operation: OperationNo(3),
                named: None,
                owner: None,
            };
            idempotency_key("ns", &RunId::new(id).unwrap(), &source, KeyPurpose::Step)
        };
        assert_eq!(key("a%20b"), "ns:a%20b:1:3");
        assert_eq!(key("a b"), "ns:a%20b:u1:3");
        assert_eq!(key("a%20b ü"), "ns:a%2520b%20%C3%BC:u1:3");
        let long = ["a", "b"].map(|end| key(&format!("{}{end}", "東".repeat(66))));
        assert_ne!(long[0], long[1]);
        assert!(long.iter().all(|key| key.is_ascii() && key.len() < 100));
    }
}
