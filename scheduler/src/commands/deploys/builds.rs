//! Remembers when each build has come and gone, on which one a function has failed, and when each version was rolled out.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    ids::{Name, Version},
    levels,
    memory_indexes::Registry,
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::{
        build::{Build, FailedBuild, Rollout},
        run::{Run, Session},
    },
};

/// Follows a session that begins.
pub fn arrive<R: Rows>(context: &mut ApplyContext<'_, R>, session: &Session) {
    let Some(name) = &session.build else { return };
    let registry = &context.indexes().registry;
    let continued = continued_build(registry, &session.queue, name);
    let mut build = continued.cloned().unwrap_or_else(|| Build {
        name: name.clone(),
        queue: session.queue.clone(),
        workflows: Vec::new(),
        arrived: context.now,
        left: None,
    });
    build.left = None;
    let registered = session.workflows.iter().map(|(name, _)| name.clone());
    build.workflows.extend(registered);
    build.workflows.sort();
    build.workflows.dedup();
    build
        .workflows
        .truncate(bounds::REGISTRATIONS_PER_SESSION_MAX);
    if continued == Some(&build) {
        return;
    }
    if continued.is_none() && registry.builds().len() >= bounds::BUILDS_MAX {
        let oldest = registry.builds().min_by_key(|build| build.left.is_none());
        if let Some(key) = oldest.map(Build::key) {
            context.delete(key);
        }
    }
    context.put(build.key(), Row::Build(Arc::new(build)));
}

/// A build that has not left, or that only restarts, is no new deploy. One that returns after another build is.
fn continued_build<'a>(registry: &'a Registry, queue: &Name, name: &Name) -> Option<&'a Build> {
    let of_queue = registry
        .builds()
        .rev()
        .filter(|build| build.queue == *queue);
    let (newer, build) = of_queue
        .enumerate()
        .find(|(_, build)| build.name == *name)?;
    (build.left.is_none() || newer == 0).then_some(build)
}

/// Follows a session that ends.
pub fn leave<R: Rows>(context: &mut ApplyContext<'_, R>, session: &Session) {
    let Some(name) = &session.build else { return };
    let registry = &context.indexes().registry;
    let has_same_build = |other: &Arc<Session>| {
        other.id != session.id && other.queue == session.queue && other.build == session.build
    };
    if registry.sessions().any(has_same_build) {
        return;
    }
    if let Some(present) = continued_build(registry, &session.queue, name) {
        let build = Build {
            left: Some(context.now),
            ..present.clone()
        };
        context.put(build.key(), Row::Build(Arc::new(build)));
    }
}

/// Remembers the build of the driver, whose workflow function has just failed.
pub fn record_failed_function<R: Rows>(context: &ApplyContext<'_, R>, run: &mut Run) {
    let registry = &context.indexes().registry;
    let driver = run
        .driver
        .lease
        .and_then(|lease| registry.session(lease.session));
    let build = driver.and_then(|driver| driver.build.clone());
    let at = context.now;
    run.step_failures
        .set_function(build.map(|name| FailedBuild { name, at }));
}

pub fn record_rollout<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    workflow: &Name,
    version: Version,
    percent: u32,
) -> Result<(), Fault> {
    if context.level < levels::BUILDS {
        return Ok(());
    }
    let mut rollouts = context.rollouts(workflow)?.unwrap_or_default();
    if rollouts.last().map(|last| (last.version, last.percent)) == Some((version, percent)) {
        return Ok(());
    }
    if rollouts.len() >= bounds::ROLLOUTS_MAX {
        rollouts.remove(0);
    }
    rollouts.push(Rollout {
        at: context.now,
        version,
        percent,
    });
    context.put(Key::Rollouts(workflow.clone()), Row::Rollouts(rollouts));
    Ok(())
}
