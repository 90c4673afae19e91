//! `Repair`: wakes a run that nothing else would move, which only a bug of Holdfast makes necessary.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::runs::ending::store_or_finish,
    ids::RunId,
    journal::Delivery,
    reply::Reply,
    rows::{Fault, Rows, TypedRows},
    values::note::Note,
};

pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    let run = context.run(id)?;
    let Some(run) = run.filter(|run| run.wake_source().is_none()) else {
        return Ok(Reply::NothingToDo);
    };
    let mut run = Arc::unwrap_or_clone(run);
    context.deliver(&mut run, Delivery::note(Note::WokenByAudit));
    run.wake(context.now);
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}
