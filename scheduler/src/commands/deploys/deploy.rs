//! `Deploy`: sets the version that new runs of a workflow take; existing runs keep theirs.

use crate::{
    apply_context::ApplyContext,
    commands::{deploys::builds, entities},
    entry::Deploy,
    ids::{Name, Version},
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::run::Workflow,
};

/// Also ends the ramp of the workflow.
pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, command: &Deploy) -> Result<Reply, Fault> {
    let (name, version) = (&command.workflow, command.version);
    let workflow = match registered_workflow(context, name, version)? {
        Ok(workflow) => workflow,
        Err(rejected) => return Ok(rejected.into()),
    };
    let ramped = workflow.ramp.map(|ramp| ramp.version);
    let highest = workflow
        .rolled_back_from
        .max(ramped)
        .max(Some(workflow.current));
    let row = Workflow {
        paused_since: workflow.paused_since,
        rolled_back_from: highest
            .filter(|highest| *highest > version && context.level >= levels::ROLLBACK_REMEMBERED),
        name: name.clone(),
        current: version,
        ramp: None,
        failures: workflow.failures,
    };
    context.put(Key::Workflow(name.clone()), Row::Workflow(row));
    if workflow.current != version || workflow.ramp.is_some() {
        builds::record_rollout(context, name, version, 100)?;
    }
    entities::versions::begin_sweep(context, name, version)?;
    Ok(Reply::Deployed {
        previous: Some(workflow.current),
    })
}

/// The workflow, if a worker has ever registered this version of it.
pub fn registered_workflow<R: Rows>(
    context: &ApplyContext<'_, R>,
    name: &Name,
    version: Version,
) -> Result<Result<Workflow, Rejected>, Fault> {
    let Some(workflow) = context.workflow(name)? else {
        return Ok(Err(Rejected::UnknownWorkflow {
            name: name.clone(),
            registered: Vec::new(),
        }));
    };
    if context.version(name, version)?.is_none() {
        return Ok(Err(unknown_version(context, name, version)?));
    }
    Ok(Ok(workflow))
}

/// Refuses a version that no worker has registered, and lists the others.
pub fn unknown_version<R: Rows>(
    context: &ApplyContext<'_, R>,
    name: &Name,
    version: Version,
) -> Result<Rejected, Fault> {
    let mut registered = Vec::new();
    let first = Key::Version(name.clone(), Version(1)); // no worker registers `Version::PENDING`
    let versions = KeyRange::starting_at(first, PrefixDepth::One);
    context.scan(&versions, &mut |key, _| {
        if let Key::Version(_, version) = key {
            registered.push(format!("v{version}"));
        }
        true
    })?;
    // Each worker registers its versions when it connects.
    let wanted = (name.clone(), version);
    let mut sessions = context.sessions().into_iter();
    let was_retired = sessions.any(|session| session.workflows.contains(&wanted));
    let (name, version) = wanted;
    Ok(Rejected::UnknownVersion {
        name,
        version,
        registered,
        was_retired,
    })
}
