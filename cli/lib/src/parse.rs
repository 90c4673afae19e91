//! Parses arguments, mostly in the formats that all surfaces share (`holdfast_proto::forms`).

mod attributes;
mod times;
mod values;

use std::{any::TypeId, env, ffi::OsStr, path::PathBuf};

use clap::{
    Command,
    builder::{PathBufValueParser, TypedValueParser},
};
use holdfast::Status;
use holdfast_proto::{
    address::{self, AddressError},
    forms, path,
};

pub use self::{
    attributes::{NamedAttribute, attribute, attribute_of_new_run},
    times::{Since, end_time, passed_for, past_time, past_time_in, since, time, time_limit},
    values::{json, optional_json, with_quotes_hint},
};

/// Lets all arguments that are paths follow [`path::parse`]. A shell leaves the `~` in `--data=~/holdfast` as it is.
pub fn with_paths(command: Command) -> Command {
    let command = command.mut_args(|argument| {
        if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            argument.value_parser(PathBufValueParser::new().try_map(path::parse))
        } else {
            argument
        }
    });
    command.mut_subcommands(with_paths)
}

/// Lets the options of a command read only those variables whose values are not ignored.
pub fn without_variables(command: Command, is_ignored: fn(&OsStr) -> bool) -> Command {
    command.mut_args(|argument| {
        let value = argument.get_env().and_then(env::var_os);
        if value.is_some_and(|value| is_ignored(&value)) {
            argument.env(None::<&'static str>)
        } else {
            argument
        }
    })
}

pub fn status(text: &str) -> Result<Status, String> {
    forms::status(text).map(Status::of)
}

/// Parses a version of a workflow, such as `order@v3` or `order@3`. The name may have an `@`, too.
pub fn version(text: &str) -> Result<(String, u32), String> {
    let invalid = || format!("invalid version {text:?}; expected e.g. order@v3");
    let (name, version) = text.rsplit_once('@').ok_or_else(invalid)?;
    let version = version_number(version).map_err(|_| invalid())?;
    Ok((name.to_owned(), version))
}

/// Parses the version of a workflow, such as `v3` or `3`.
pub fn version_number(text: &str) -> Result<u32, String> {
    let number = text.strip_prefix(['v', 'V']).unwrap_or(text).parse();
    number.map_err(|_| format!("invalid version {text:?}; expected e.g. v3"))
}

/// An id that the caller has chosen for a request or a batch. Nodes would refuse a wrong one once for each run.
pub fn id(text: String) -> Result<String, String> {
    match text.chars().find(|c| !c.is_ascii_graphic()) {
        None => Ok(text),
        Some(found) => Err(format!(
            "an id may have letters without accents, digits and signs such as . _ - : @ / +, but no {found:?} (U+{:04X})",
            u32::from(found)
        )),
    }
}

/// The name of a step in several runs. A number such as `#3` is the position of an operation in one journal: another run of
/// the same workflow may have taken another branch, and has another step there.
pub fn step_name(text: String) -> Result<String, String> {
    if text.contains('#') {
        return Err(
            "the numbers of steps differ from run to run; use the name of the step, e.g. charge-payment"
                .to_owned(),
        );
    }
    Ok(text)
}

/// A share of new runs, such as `10%`.
pub fn percent(text: &str) -> Result<u32, String> {
    let number = text.strip_suffix('%').unwrap_or(text).trim_end().parse();
    match number {
        Ok(percent @ 1..=99) => Ok(percent),
        Ok(0) => Err(
            "expected 1% to 99%; to end a ramp, set the default version again, without --ramp"
                .to_owned(),
        ),
        _ => Err("expected 1% to 99%; without --ramp, all new runs use the version".to_owned()),
    }
}

/// The address at which other nodes reach a node, such as `10.0.0.1:7101`.
pub fn peer_address(text: &str) -> Result<String, AddressError> {
    address::parse(text, address::PEER_PORT)
}

/// The address at which clients reach a node, or an empty text if the node reports it.
pub fn api_address(text: &str) -> Result<String, AddressError> {
    if text.is_empty() {
        return Ok(String::new());
    }
    address::parse(text, address::API_PORT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_has_a_workflow_and_a_number() {
        for typed in ["order@v3", "order@V3", "order@3"] {
            assert_eq!(version(typed), Ok(("order".to_owned(), 3)), "{typed}");
        }
        let name = "team@vienna".to_owned();
        assert_eq!(version("team@vienna@v3"), Ok((name, 3)));
        for invalid in ["order", "order@", "order@latest"] {
            assert!(version(invalid).is_err(), "{invalid}");
        }
        assert_eq!((version_number("v3"), version_number("3")), (Ok(3), Ok(3)));
        assert!(version_number("order@v3").is_err());
    }

    #[test]
    fn a_share_has_1_to_99_percent() {
        assert_eq!((percent("10%"), percent("5")), (Ok(10), Ok(5)));
        for invalid in ["0%", "100%", "0.5%", "ten"] {
            assert!(percent(invalid).is_err(), "{invalid}");
        }
        let zero = percent("0%").unwrap_err();
        assert!(zero.contains("to end a ramp"), "{zero}");
    }

    #[test]
    fn each_address_of_a_node_has_its_own_default_port_and_that_for_clients_may_be_empty() {
        assert_eq!(peer_address("n1").as_deref(), Ok("n1:7101"));
        assert_eq!(api_address("n1").as_deref(), Ok("n1:7100"));
        assert_eq!(api_address("").as_deref(), Ok(""));
        assert!(peer_address("").is_err());
    }
}
