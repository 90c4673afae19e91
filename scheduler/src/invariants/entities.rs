//! Checks that the rows of states and of outgoing requests fit the rows of their runs.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    compare,
    requests::{has_data, rows_from},
};
use crate::{
    ids::RunId,
    rows::{Fault, Key, ReadRows, TypedRows},
    values::{entity::StoredState, named_key::KeyName, run::Run},
};

pub(super) fn check<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut listed = BTreeSet::new();
    let mut list = |id: &RunId, state: StoredState| {
        listed.extend((0..state.parts).map(|part| Key::State(id.clone(), part)));
    };
    for run in runs {
        check_run(rows, run, violations)?;
        if let Some(entity) = &run.entity {
            list(&run.id, entity.state);
        }
    }
    let first_run = RunId::from_stored("");
    let mut stored = BTreeSet::new();
    for (key, _) in rows_from(rows, Key::State(first_run.clone(), 0))? {
        if let Key::State(id, 0) = &key
            && let Some(ended) = rows.finished(id)?
        {
            list(id, ended.entity_state.unwrap_or_default());
        }
        stored.insert(key);
    }
    compare("the states", &stored, &listed, violations);
    for (key, _) in rows_from(rows, Key::KeyRound(first_run, KeyName([0; 16])))? {
        if let Key::KeyRound(run, _) = key
            && !has_data(rows, &run)?
        {
            violations.push(format!("run {run} has named keys, but no data"));
        }
    }
    Ok(())
}

fn check_run<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let id = &run.id;
    for (operation, key) in run.sent_requests() {
        if rows.outgoing(key)?.is_none_or(|sent| sent.sender != *id) {
            violations.push(format!("request {operation} of run {id} has no row"));
        }
    }
    let received = run
        .open_requests
        .list
        .iter()
        .filter(|open| !open.is_queued());
    if run.entity.is_some() && received.count() > 1 {
        violations.push(format!("entity {id} has several requests in progress"));
    }
    if run.is_between_requests() && !(run.awaits_nothing() && run.undos.is_empty()) {
        violations.push(format!(
            "entity {id} has operations or undos of a finished request"
        ));
    }
    Ok(())
}
