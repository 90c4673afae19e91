//! Lists dead letters, and the requests that were sent for later.

use std::sync::Arc;

use super::Reader;
use crate::{
    bounds,
    commands::requests::dead_letters::retries,
    commands::second_tries::{Numbered, Tried},
    ids::{BatchPlace, Name, RunId},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    values::{
        cause::Cause,
        dead_letter::DeadLetter,
        outgoing::{OutgoingKey, OutgoingRequest},
    },
};

/// No further letter joins a page with this size.
const PAGE_BYTES_MAX: u64 = 1024 * 1024;
/// The letters that are checked for one page.
const CHECKED_MAX: usize = 5_000;

#[derive(Debug, Clone, Default)]
pub struct LetterFilter {
    pub run: Option<RunId>,
    pub workflow: Option<Name>,
    pub cause: Option<Cause>,
    pub reader: Reader,
}

impl LetterFilter {
    fn matches(&self, letter: &DeadLetter) -> bool {
        self.reader.sees(&letter.workflow)
            && self
                .workflow
                .as_ref()
                .is_none_or(|workflow| *workflow == letter.workflow)
            && self.cause.is_none_or(|cause| cause.matches(letter.cause()))
    }
}

#[derive(Debug, Clone)]
pub struct LetterView {
    pub run: RunId,
    pub place: BatchPlace,
    pub letter: Arc<DeadLetter>,
    /// Whether other code gets it without a person.
    pub is_automatic: bool,
    /// The first operations that a retry inherits.
    pub leftovers: Vec<Numbered>,
}

/// A page of dead letters begins after this one.
pub type LetterStart = Option<(RunId, BatchPlace)>;

/// A page of dead letters by entity and arrival, and the start of the next page. A short page need not be the last.
pub fn dead_letters<R: ReadRows + ?Sized>(
    rows: &R,
    filter: &LetterFilter,
    start: LetterStart,
    limit: usize,
) -> Result<(Vec<LetterView>, LetterStart), Fault> {
    let (run, place) = start.unwrap_or_else(|| (RunId::from_stored(""), BatchPlace(0)));
    let range = match &filter.run {
        Some(only) => KeyRange::after(Key::DeadLetter(only.clone(), place), PrefixDepth::One),
        None => KeyRange::after(Key::DeadLetter(run, place), PrefixDepth::Kind),
    };
    let (mut found, mut next) = (Vec::new(), None);
    let (mut checked, mut bytes) = (0, 0);
    rows.scan(&range, &mut |key, row| {
        let (Key::DeadLetter(run, place), Row::DeadLetter(letter)) = (key, row) else {
            return false;
        };
        checked += 1;
        if filter.matches(&letter) {
            bytes += letter.bytes();
            found.push((run.clone(), place, letter));
        }
        let is_full = found.len() >= limit || checked >= CHECKED_MAX || bytes >= PAGE_BYTES_MAX;
        next = is_full.then_some((run, place));
        !is_full
    })?;
    let mut page = Vec::new();
    for (run, place, letter) in found {
        let is_automatic = match rows.run(&run)? {
            Some(entity) => retries::is_automatic(rows, &entity, place, &letter)?,
            None => false,
        };
        page.push(LetterView {
            leftovers: Tried::request(&run, &letter.id).shown(rows)?,
            run,
            place,
            letter,
            is_automatic,
        });
    }
    Ok((page, next))
}

/// As many dead letters of one entity as a command may change.
pub fn dead_letters_of(
    rows: &impl ReadRows,
    run: &RunId,
    first: BatchPlace,
) -> Result<Vec<(BatchPlace, Arc<DeadLetter>)>, Fault> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    let range = KeyRange::starting_at(Key::DeadLetter(run.clone(), first), PrefixDepth::One);
    rows.scan(&range, &mut |key, row| {
        let (Key::DeadLetter(_, place), Row::DeadLetter(letter)) = (key, row) else {
            return false;
        };
        bytes += letter.bytes();
        page.push((place, letter));
        page.len() < bounds::LETTERS_PER_COMMAND_MAX && bytes < PAGE_BYTES_MAX
    })?;
    Ok(page)
}

/// The next requests for later in this partition that a run has sent, or will get.
pub fn delayed_requests<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    limit: usize,
) -> Result<Vec<(OutgoingKey, Arc<OutgoingRequest>)>, Fault> {
    let mut keys = Vec::new();
    let first = Key::Delayed(run.clone(), OutgoingKey::default());
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::One),
        &mut |key, _| {
            let Key::Delayed(_, key) = key else {
                return false;
            };
            keys.push(key);
            keys.len() < limit
        },
    )?;
    let mut requests = Vec::new();
    for key in keys {
        requests.extend(rows.outgoing(key)?.map(|request| (key, request)));
    }
    Ok(requests)
}
