//! `RampVersion`: lets a share of the new runs of a workflow take another version than the current one.

use crate::{
    apply_context::ApplyContext,
    commands::{
        deploys::{builds, deploy::registered_workflow},
        entities,
    },
    entry::RampVersion,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows},
    values::run::{Ramp, Workflow},
};

/// `Deploy` ends the ramp, with either version.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RampVersion,
) -> Result<Reply, Fault> {
    let (name, version, percent) = (&command.workflow, command.version, command.percent);
    if !(1..100).contains(&percent) {
        let why = format!(
            "a ramp has 1 to 99 percent of the new runs, not {percent}; for none or all of them, set the current version"
        );
        return Ok(Rejected::Invalid(why).into());
    }
    let workflow = match registered_workflow(context, name, version)? {
        Ok(workflow) => workflow,
        Err(rejected) => return Ok(rejected.into()),
    };
    if workflow.current == version {
        let why =
            format!("new runs of {name} take v{version} already; name the version to change to");
        return Ok(Rejected::Invalid(why).into());
    }
    let current = workflow.current;
    let row = Workflow {
        ramp: Some(Ramp { version, percent }),
        ..workflow
    };
    context.put(Key::Workflow(name.clone()), Row::Workflow(row));
    builds::record_rollout(context, name, version, percent)?;
    entities::versions::begin_sweep(context, &command.workflow, command.version)?;
    Ok(Reply::Deployed {
        previous: Some(current),
    })
}
