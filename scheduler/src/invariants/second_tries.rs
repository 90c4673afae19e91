//! Checks that leftovers belong to a run or a request that knows of them.

use std::{collections::BTreeSet, sync::Arc};

use super::requests::{has_data, rows_from};
use crate::{
    ids::RunId,
    rows::{Fault, Key, ReadRows, Row, TypedRows},
    values::{leftover::Leftover, run::Run},
};

pub(super) fn check<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    for run in runs {
        if run.tries.unmatched.is_some() && !run.is_paused_or_quarantined() {
            violations.push(format!("run {} asks about a call, but is not held", run.id));
        }
    }
    let (run, request) = (RunId::from_stored(""), Leftover::no_request());
    let mut owners = BTreeSet::new();
    for stored in rows_from(rows, Key::Leftover(run, request, Leftover::any_name(), 0))? {
        if let (Key::Leftover(run, request, name, number), Row::Leftover(leftover)) = stored {
            if leftover.call.name != name {
                violations.push(format!(
                    "leftover {number} of run {run} is stored under another name"
                ));
            }
            owners.insert((run, request));
        }
    }
    for (run, request) in owners {
        if !has_data(rows, &run)? {
            violations.push(format!("run {run} has leftovers, but no data"));
        } else if request == Leftover::no_request() {
            if rows.run(&run)?.is_some_and(|open| !open.tries.is_second) {
                violations.push(format!("run {run} has leftovers, but is no second try"));
            }
        } else if !rows
            .request(&run, &request)?
            .is_some_and(|record| record.has_leftovers)
        {
            violations.push(format!(
                "request {request} of run {run} does not know of its leftovers"
            ));
        }
    }
    Ok(())
}
