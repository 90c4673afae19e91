//! Explains a run for the log of a node, without errors and reasons, which may repeat payloads.

use std::sync::Arc;

use super::{Queues, explain_open_run};
use crate::{
    ids::{OperationNo, RunId},
    rows::{Fault, Key, KeyRange, ReadRows, Row, TypedRows},
    time::Timestamp,
    values::{
        reason::Reason,
        run::{Mode, Run},
    },
};

/// The sentence that [`super::run`] returns, as far as a log may contain it. `None` if the run is not open.
pub fn for_log<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    id: &RunId,
    now: Timestamp,
) -> Result<Option<String>, Fault> {
    let rows = WithoutTexts(rows);
    match rows.run(id)? {
        Some(run) => explain_open_run(&rows, queues, &run, now).map(Some),
        None => Ok(None),
    }
}

/// Rows in which no open run has a text of a user. The sentence may also describe other runs than the one that it
/// explains.
struct WithoutTexts<'r, R: ?Sized>(&'r R);

impl<R: ReadRows + ?Sized> ReadRows for WithoutTexts<'_, R> {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        Ok(self.0.get(key)?.map(without_texts))
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.0
            .scan(range, &mut |key, row| each(key, without_texts(row)))
    }
}

fn without_texts(mut row: Row) -> Row {
    if let Row::Run(run) = &mut row {
        remove_texts(Arc::make_mut(run));
    }
    row
}

fn remove_texts(run: &mut Run) {
    match &mut run.mode {
        Mode::Paused { reason, .. }
        | Mode::Quarantined {
            evidence: reason, ..
        } => {
            **reason = Reason::Text(String::new());
        }
        Mode::Scheduled { .. } | Mode::Live | Mode::Undoing { .. } => {}
    }
    let open: Vec<OperationNo> = run.open.keys().copied().collect();
    for operation in open {
        if let Some(step) = run.step_mut(operation) {
            step.attempts.last_error.clear();
        }
    }
    let undos = run.undos.iter_mut();
    for attempts in undos.filter_map(|undo| undo.attempts.as_mut()) {
        attempts.last_error.clear();
    }
}
