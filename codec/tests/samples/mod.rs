//! Samples of all stored data: fixed ones for golden bytes, and random ones for round trips.

mod access;
mod builds;
mod capacity;
mod children;
mod cluster_calls;
mod commands;
mod dead_letters;
mod deploys;
mod entities;
mod failing_steps;
mod history;
mod limit_families;
mod limit_sources;
mod log_names;
mod maps;
mod outside;
mod partitions;
mod payloads;
mod races;
mod random;
mod reasons;
mod requests_and_streams;
mod row_names;
mod rows;
mod run_order;
mod runs;
mod saved_values;
mod schedules;
mod second_tries;
mod stops_and_signals;
mod triggers;
mod warnings;

use bytes::Bytes;
use holdfast_scheduler::{entry::*, ids::*, time::Millis, values::attribute::Attribute};

pub use commands::entries;
pub use log_names::{LOG_NAMES, log_names};
pub use random::Choices;
pub use reasons::{notes, reasons};
pub use row_names::{ROW_NAMES, row_names};
pub use rows::rows;

/// Defines a function that returns the name of a variant, and the list of all names.
///
/// A new variant breaks the build until it has a name, and a name without a sample breaks a test.
macro_rules! named {
    ($names:ident, $name_of:ident($type:ty), $($pattern:pat => $name:literal,)*) => {
        pub const $names: &[&str] = &[$($name),*];
        pub fn $name_of(value: &$type) -> &'static str {
            match value { $($pattern => $name,)* }
        }
    };
}
pub(crate) use named;

pub fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub fn run() -> RunId {
    RunId::new("order-1").unwrap()
}

pub fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn request() -> RequestId {
    RequestId::new("ask-1").unwrap()
}

pub fn limit(text: &str) -> LimitName {
    LimitName::new(text).unwrap()
}

pub fn fence(number: u64) -> Fence {
    Fence::from_wire(number)
}

pub fn step_key() -> StepKey {
    StepKey {
        scope: "0/left".into(),
        name: "charge".into(),
        occurrence: 2,
    }
}

pub fn limit_spec() -> LimitSpec {
    LimitSpec {
        rate: Some((10, Millis(1_000))),
        burst: 20,
        concurrency: Some(5),
        share: None,
    }
}

pub fn retry_policy(give_up: GiveUp) -> RetryPolicy {
    RetryPolicy {
        initial: Millis(200),
        factor_percent: 150,
        cap: Millis(60_000),
        max_attempts: Some(7),
        give_up_after: Millis(86_400_000),
        give_up,
        without_jitter: false,
    }
}

/// Returns the span under which a run was started.
fn parent() -> ParentSpan {
    ParentSpan(*b"a trace's 16 ids span's8\x01")
}

pub fn token() -> Token {
    Token::new(0x0f1e_2d3c_4b5a_6978_8796_a5b4_c3d2_e1f0)
}

pub fn attributes() -> Vec<(Name, Attribute)> {
    vec![
        (name("customer"), Attribute::text("ada & söhne").unwrap()),
        (name("cents"), Attribute::Number(-4_200)),
        (name("express"), Attribute::Flag(true)),
        (name("gift"), Attribute::Flag(false)),
    ]
}
