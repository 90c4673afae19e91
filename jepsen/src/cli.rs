//! The commands of `jepsen`, one file each, and what they share: exit codes, output and the form of times.

mod bank;
pub mod check;
mod doctor;
pub mod fuzz;
pub mod images;
mod list;
mod part;
mod player;
mod profiles;
mod prove;
mod run;
pub mod selftest;
mod sim;
mod summary;
mod verdict;

pub use self::bank::{Bank, BankWorker};
pub use self::doctor::Doctor;
pub use self::list::List;
pub use self::part::{PartArgs, SinkArgs};
pub use self::prove::Prove;
pub use self::run::Run;
pub use self::sim::Sim;

use holdfast_jepsen::terminal::{print_progress, print_results};
// Times have the same forms as on the command line of Holdfast.
use holdfast_proto::forms::duration as parse_time;

/// All invariants held.
pub const VALID: u8 = 0;
/// The cluster violated an invariant.
pub const VIOLATED: u8 = 1;
/// The run cannot be judged.
pub const UNKNOWN: u8 = 2;
pub const BAD_ARGUMENTS: u8 = 254;
/// The harness itself failed.
pub const HARNESS_FAILED: u8 = 255;

/// Prints a line of results.
pub fn print_line(text: &str) {
    print_results(&format!("{text}\n"));
}

pub fn print_error(text: &str) {
    print_progress(&format!("{text}\n"));
}

/// Reads the name of a workflow or a signal, and its payload, from `order={"id":"1"}`.
fn parse_named_json(text: &str) -> Result<(String, String), String> {
    let expected =
        r#"expected NAME=JSON in single quotes, for example 'order={"id":"1"}' or 'hello="world"'"#;
    let (name, json) = text.split_once('=').ok_or(expected)?;
    if name.is_empty() {
        return Err(expected.to_string());
    }
    let payload: serde_json::Value =
        serde_json::from_str(json).map_err(|cause| format!("{expected}: {cause}"))?;
    Ok((name.to_string(), payload.to_string()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_workflow_is_given_with_its_input_as_json() {
        let order = parse_named_json(r#"order={"id": "a=b"}"#);
        let expected = ("order".to_string(), r#"{"id":"a=b"}"#.to_string());
        assert_eq!(order, Ok(expected));
        for invalid in ["order", "order=", "order=one", "=1"] {
            let error = parse_named_json(invalid).unwrap_err();
            assert!(error.starts_with("expected NAME=JSON"), "{error}");
        }
    }

    #[test]
    fn times_have_the_forms_of_the_command_line_of_holdfast() {
        for (typed, seconds) in [("60s", 60), ("1m30s", 90), ("PT2M", 120)] {
            assert_eq!(parse_time(typed), Ok(Duration::from_secs(seconds)));
        }
        for invalid in ["60", "s", "soon", ""] {
            assert!(parse_time(invalid).is_err(), "{invalid}");
        }
    }
}
