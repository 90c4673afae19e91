//! `RetireVersion`: removes a version that no run uses and no new run would take.
//!
//! If a worker registers the version later, it exists again.

use crate::{
    apply_context::ApplyContext,
    commands::deploys::deploy::registered_workflow,
    entry::RetireVersion,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Rows, TypedRows},
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RetireVersion,
) -> Result<Reply, Fault> {
    let (name, version) = (&command.workflow, command.version);
    let workflow = match registered_workflow(context, name, version)? {
        Ok(workflow) => workflow,
        Err(rejected) => return Ok(rejected.into()),
    };
    let row = context.version(name, version)?;
    let open_runs: u64 = row.map_or(0, |row| row.open.values().sum());
    let is_ramp = workflow.ramp.is_some_and(|ramp| ramp.version == version);
    let why = if workflow.current == version || is_ramp {
        "new runs take it; set another version with `holdfast deploy set` first".to_owned()
    } else if open_runs > 0 {
        let runs = if open_runs == 1 { "run" } else { "runs" };
        format!(
            "it has {open_runs} open {runs}; wait for them, or move them with `holdfast deploy move`"
        )
    } else {
        context.delete(Key::Version(name.clone(), version));
        return Ok(Reply::Done);
    };
    Ok(Rejected::VersionInUse {
        name: name.clone(),
        version,
        why,
    }
    .into())
}
