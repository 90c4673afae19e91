//! Replies that contain the status of a run.

use crate::{
    apply_context::ApplyContext,
    ids::RunId,
    reply::{Rejected, Reply, Status},
    rows::{Fault, Rows, TypedRows},
};

/// The reply to a repeated call: the status of the run now.
pub fn current<R: Rows>(context: &ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    if let Some(run) = context.run(id)? {
        return Ok(Reply::Changed(run.status()));
    }
    Ok(match final_status(context, id)? {
        Some(status) => Reply::Changed(status),
        None => Rejected::NoSuchRun(id.clone()).into(),
    })
}

/// The refusal of a call that needs an open run.
pub fn not_open<R: Rows>(context: &ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    let run = id.clone();
    Ok(match final_status(context, id)? {
        Some(status) => Rejected::RunEnded { run, status }.into(),
        None => Rejected::NoSuchRun(run).into(),
    })
}

fn final_status<R: Rows>(
    context: &ApplyContext<'_, R>,
    id: &RunId,
) -> Result<Option<Status>, Fault> {
    let finished = context.finished(id)?;
    Ok(finished.map(|run| run.end.status()))
}
