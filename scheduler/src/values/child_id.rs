//! What the ID of a child run says: whether its function has chosen it, and which attempt it is.
//!
//! SDKs make these IDs in `client/src/cx/child.rs`.

use crate::{
    bounds::RUN_ID_BYTES_MAX,
    entry::ChildSpec,
    ids::{RunId, StepKey},
    values::{named_key::KeyName, step::truncated_to},
};

const ATTEMPT: &str = "+try";
const AGAIN: &str = "+again";

/// The ID that the function has chosen. `None` if it follows from the position of the call.
pub fn chosen(parent: &RunId, spec: &ChildSpec) -> Option<RunId> {
    let default = format!("{parent}~{}", spec.workflow);
    let rest = spec.run.as_str().strip_prefix(&default);
    if rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('+')) {
        return None;
    }
    let mut id = spec.run.as_str();
    while let Some(shorter) = without_number(id, ATTEMPT).or_else(|| without_number(id, AGAIN)) {
        id = shorter;
    }
    Some(RunId::from_stored(id))
}

fn without_number<'a>(id: &'a str, mark: &str) -> Option<&'a str> {
    let (start, number) = id.rsplit_once(mark)?;
    number.parse::<u32>().is_ok().then_some(start)
}

/// The key of the attempt before this one, if this is a further attempt of a child with a retry policy.
pub fn key_of_attempt_before(key: &StepKey) -> Option<StepKey> {
    let (first_name, first_occurrence) = key.name.rsplit_once('#')?;
    let first_occurrence = first_occurrence.parse().ok()?;
    Some(match key.occurrence.checked_sub(1) {
        Some(occurrence) => StepKey {
            occurrence,
            ..key.clone()
        },
        None => StepKey {
            scope: key.scope.clone(),
            name: first_name.into(),
            occurrence: first_occurrence,
        },
    })
}

/// The ID of the attempt before this one. `None` if the ID was too long to say it.
pub fn of_attempt_before(id: &RunId) -> Option<RunId> {
    let (first, attempt) = id.as_str().rsplit_once(ATTEMPT)?;
    Some(RunId::from_stored(&match attempt.parse::<u32>().ok()? {
        ..=2 => first.to_owned(),
        attempt => format!("{first}{ATTEMPT}{}", attempt - 1),
    }))
}

/// Another ID for a child of a second try, whose own one belongs to a child of an earlier try.
pub fn again(id: &RunId, number: u32) -> RunId {
    let whole = format!("{id}{AGAIN}{number}");
    if whole.len() <= RUN_ID_BYTES_MAX {
        return RunId::from_stored(&whole);
    }
    let digest = u128::from_be_bytes(KeyName::of(&[whole.as_bytes()]).0);
    let end = format!("-{:016x}", digest >> 64);
    RunId::from_stored(&(truncated_to(&whole, RUN_ID_BYTES_MAX - end.len()) + &end))
}
