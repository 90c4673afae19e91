//! Checks that dead letters, losses, their counts and their indexes fit together.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    compare,
    requests::{has_data, rows_from},
};
use crate::{
    ids::{BatchPlace, Name, RunId},
    losses,
    rows::{Fault, Key, ReadRows, Row, TypedRows},
    time::Timestamp,
    values::outgoing::OutgoingKey,
};

pub(super) fn check<R: ReadRows + ?Sized>(
    rows: &R,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let first = || RunId::from_stored("");
    let mut counted: BTreeMap<Key, u64> = BTreeMap::new();
    let mut expiring = BTreeSet::new();
    for (key, row) in rows_from(rows, Key::DeadLetter(first(), BatchPlace(0)))? {
        let (Key::DeadLetter(run, place), Row::DeadLetter(letter)) = (key, row) else {
            continue;
        };
        if !rows
            .request(&run, &letter.id)?
            .is_some_and(|record| record.is_dead_letter && record.place == place)
        {
            violations.push(format!(
                "dead letter {} of run {run} is open or settled as well",
                letter.id
            ));
        }
        expiring.extend(
            letter
                .expires
                .map(|at| Key::LetterExpiry(at, run.clone(), place)),
        );
        let sender = letter
            .sender
            .clone()
            .map(|sender| Key::LetterSender(run.clone(), sender));
        for counter in sender
            .into_iter()
            .chain([Key::Losses(run), Key::LossCounts(letter.workflow.clone())])
        {
            *counted.entry(counter).or_default() += 1;
        }
    }
    let indexed = rows_from(
        rows,
        Key::LetterExpiry(Timestamp(0), first(), BatchPlace(0)),
    )?;
    compare(
        "the dead letters that expire",
        &indexed.into_iter().map(|(key, _)| key).collect(),
        &expiring,
        violations,
    );

    for kind in [
        Key::LetterSender(first(), first()),
        Key::Losses(first()),
        Key::LossCounts(Name::from_stored("")),
    ] {
        for (key, row) in rows_from(rows, kind)? {
            if counted.remove(&key).unwrap_or(0) != letters_in(&row) {
                violations.push(format!("{key} miscounts its dead letters"));
            }
            if let Key::Losses(run) = key
                && !has_data(rows, &run)?
            {
                violations.push(format!("run {run} has losses, but no data"));
            }
        }
    }
    violations.extend(counted.keys().map(|key| format!("{key} is missing")));
    for (key, _) in rows_from(rows, Key::Delayed(first(), OutgoingKey::default()))? {
        if let Key::Delayed(run, request) = key
            && rows.outgoing(request)?.is_none()
        {
            violations.push(format!("run {run} lists a request for later that is gone"));
        }
    }
    Ok(())
}

fn letters_in(row: &Row) -> u64 {
    match row {
        Row::LetterSender(sender) => sender.letters,
        Row::Losses(losses) => losses.dead_letters(),
        Row::LossCounts(counts) => counts.letters.iter().map(|letters| letters.count).sum(),
        _ => 0,
    }
}

/// The keys that the runs with losses have in the indexes.
pub(super) fn index_keys<R: ReadRows + ?Sized>(rows: &R) -> Result<BTreeSet<Key>, Fault> {
    let mut keys = BTreeSet::new();
    for stored in rows_from(rows, Key::Losses(RunId::from_stored("")))? {
        if let (Key::Losses(run), Row::Losses(losses)) = stored {
            keys.extend(losses::index_keys(&run, &losses));
        }
    }
    Ok(keys)
}
