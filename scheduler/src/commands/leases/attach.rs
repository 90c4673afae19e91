//! `Attach`: a worker process connects for the first time or again, and registers what it can execute.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        deploys::{builds, diverged_runs},
        entities,
        limits::{declarations, set_limit},
    },
    effect::Effect,
    entry::{Attach, EntitySpec, LimitSpec},
    ids::{FeatureLevel, LimitName, Name, ProcessId, Protocol, SessionId, Version},
    levels, limit_families,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    shell,
    time::Timestamp,
    values::run::{Session, VersionRow, Workflow},
};

pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, command: &Attach) -> Result<Reply, Fault> {
    let reply = context.with_savepoint(|context| attach(context, command))?;
    diverged_runs::quarantine_refused_runs(context)?; // the worker may serve other versions than before
    Ok(reply)
}

/// A session that has ended is refused: the worker must drop its leases before it opens a new one.
fn attach<R: Rows>(context: &mut ApplyContext<'_, R>, command: &Attach) -> Result<Reply, Fault> {
    if let Some(rejected) = check(command) {
        return Ok(rejected.into());
    }
    let (id, since) = match command.session {
        None => (SessionId(context.next_fence().number()), context.now),
        Some(id) => match context.session(id)? {
            Some(known) if known.process == command.process && !known.leaving => (id, known.since),
            Some(_) | None => return Ok(Rejected::SessionEnded(id).into()),
        },
    };
    let known = context.session(id)?;
    let session = Arc::new(session_of(
        command,
        (id, since),
        known.as_deref(),
        context.level,
    ));
    if known
        .as_ref()
        .is_none_or(|known| known.build != session.build)
    {
        builds::arrive(context, &session);
    }
    let has_changed = known.as_ref() != Some(&session);
    context.put(Key::Session(id), Row::Session(Arc::clone(&session)));
    let mut warnings = register_versions(context, command)?;
    warnings.extend(register_workflows(context, command)?);
    warnings.extend(register_limits(
        context,
        command,
        known.as_deref(),
        &session,
    )?);
    clear_suspicion(context, &command.process)?;
    diverged_runs::resume_for(context, id)?;
    entities::versions::remind_leader(context)?;
    for limit in limits_to_check(context, command, has_changed) {
        let at = context.now;
        context.emit(Effect::LimitWaits { limit, at });
    }
    context.emit(Effect::SessionAttached {
        session: id,
        queue: command.queue.clone(),
        workflows: command.workflows.clone(),
        steps: command.steps.clone(),
        slots: command.slots,
        protocol: session.protocol,
    });
    if let Some(capacity) = session.capacity {
        context.emit(Effect::CapacityChanged(id, capacity));
    }
    Ok(Reply::Attached {
        session: id,
        warnings,
    })
}

/// `known` is the same session before this attach.
fn session_of(
    command: &Attach,
    (id, since): (SessionId, Timestamp),
    known: Option<&Session>,
    level: FeatureLevel,
) -> Session {
    let protocol = if level >= levels::PROTOCOLS_RECORDED {
        command.protocol
    } else {
        Protocol::FIRST
    };
    let capacity = command.capacity.map(|new| {
        let known = known.and_then(|known| known.capacity);
        known.map_or(new, |known| known.with_newest(new.share))
    });
    let stores_limits = level >= levels::LIMITS_FOLLOW_WORKERS;
    let limits = declared_limits(command).filter(|_| stores_limits);
    Session {
        id,
        process: command.process.clone(),
        worker: command.worker.clone(),
        queue: command.queue.clone(),
        workflows: command.workflows.clone(),
        steps: command.steps.clone(),
        slots: command.slots,
        capacity,
        since,
        leaving: false,
        protocol,
        limits: limits.cloned().collect(),
        build: command.build.clone().filter(|_| level >= levels::BUILDS),
    }
}

/// A spec that restricts nothing would remove the declaration of the limit.
fn declared_limits(command: &Attach) -> impl Iterator<Item = &(LimitName, LimitSpec)> {
    command
        .limits
        .iter()
        .filter(|(_, spec)| spec.is_restrictive())
}

/// Returns warnings for the worker. `earlier` is the same session before this attach.
fn register_limits<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Attach,
    earlier: Option<&Session>,
    session: &Session,
) -> Result<Vec<String>, Fault> {
    if context.level < levels::LIMITS_FOLLOW_WORKERS {
        for (name, spec) in declared_limits(command) {
            limit_families::declare_for_worker(context, name, *spec)?;
        }
        return Ok(Vec::new());
    }
    // After a failover, all workers attach again with the same limits.
    if earlier.is_none_or(|earlier| earlier.limits != session.limits) {
        for changed in earlier.into_iter().chain([session]) {
            declarations::follow(context, changed)?;
        }
    }
    declarations::warnings(context, session)
}

/// The limits whose waiting steps may pass now. A worker that executes other steps than before may change that
/// for each limit, and there can be one for each customer.
fn limits_to_check<R: Rows>(
    context: &ApplyContext<'_, R>,
    command: &Attach,
    has_changed: bool,
) -> Vec<LimitName> {
    let queues = &context.indexes().limit_queues;
    if has_changed {
        return queues.keys().cloned().collect();
    }
    let declared = command.limits.iter().map(|(name, _)| name);
    let waited_for = declared.filter(|name| queues.contains_key(*name));
    waited_for.cloned().collect()
}

fn check(command: &Attach) -> Option<Rejected> {
    let registered = command.workflows.len() + command.steps.len();
    if registered > bounds::REGISTRATIONS_PER_SESSION_MAX {
        return Some(Rejected::TooLarge {
            what: "workflows and steps of one worker".to_owned(),
            size: registered as u64,
            max: bounds::REGISTRATIONS_PER_SESSION_MAX as u64,
            advice: "register fewer workflows and steps in one worker".to_owned(),
        });
    }
    let mut limits = command.limits.iter();
    let limit = limits.find(|(_, spec)| !set_limit::is_valid(spec));
    limit.map(|(name, _)| set_limit::invalid_limit(name))
}

/// Stores new workflow versions and changed descriptions of their inputs. Returns warnings for the
/// worker.
///
/// Workers of all queues drive the runs of a version, so the newest description counts, whichever queue it comes
/// from.
fn register_versions<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Attach,
) -> Result<Vec<String>, Fault> {
    let mut warnings = Vec::new();
    let shapes = command.shapes.iter().map(String::as_str);
    let shapes = shapes.chain(std::iter::repeat(""));
    for ((name, version), shape) in command.workflows.iter().zip(shapes) {
        let shape = if context.level >= levels::INPUT_SHAPES {
            shape
        } else {
            ""
        };
        let known = context.version(name, *version)?;
        let mut entities = command.entities.iter();
        let entity = entities.find(|(entity, of, _)| (entity, of) == (name, version));
        let entity = entity.map(|(.., spec)| with_earlier_handlers(spec, known.as_deref()));
        let row = match known {
            // From level `QUEUE_OF_LAST_DRIVER` on, a run waits on the queue of its driver.
            Some(known)
                if known.queue != command.queue && context.level < levels::QUEUE_OF_LAST_DRIVER =>
            {
                warnings.push(format!(
                    "{name}@v{version} is served on queue {}, its runs do not wait on {}",
                    known.queue, command.queue
                ));
                continue;
            }
            Some(known) if *known.shape == *shape && known.entity == entity => continue,
            Some(known) => VersionRow {
                shape: shape.into(),
                entity,
                ..Arc::unwrap_or_clone(known)
            },
            None => VersionRow {
                name: name.clone(),
                version: *version,
                queue: command.queue.clone(),
                open: BTreeMap::new(),
                shape: shape.into(),
                entity,
            },
        };
        let key = Key::Version(name.clone(), *version);
        context.put(key, Row::Version(Arc::new(row)));
    }
    Ok(warnings)
}

/// During a rolling deploy, workers with the old code of a version may attach after those with a new handler.
fn with_earlier_handlers(spec: &EntitySpec, known: Option<&VersionRow>) -> Arc<EntitySpec> {
    let mut merged = spec.clone();
    if let Some(earlier) = known.and_then(|known| known.entity.as_ref()) {
        let others = earlier
            .handlers
            .iter()
            .filter(|name| !spec.handlers.contains(name));
        merged.handlers.extend(others.cloned());
    }
    merged
        .handlers
        .truncate(bounds::REGISTRATIONS_PER_SESSION_MAX);
    merged.handlers.sort();
    Arc::new(merged)
}

/// Makes the highest version of each new workflow its current one. Returns warnings for the worker.
fn register_workflows<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Attach,
) -> Result<Vec<String>, Fault> {
    let mut highest: BTreeMap<&Name, Version> = BTreeMap::new();
    for (name, version) in &command.workflows {
        let entry = highest.entry(name).or_insert(*version);
        *entry = (*entry).max(*version);
    }
    let mut warnings = Vec::new();
    for (name, version) in highest {
        match context.workflow(name)? {
            None => {
                let row = Workflow {
                    name: name.clone(),
                    current: version,
                    ramp: None,
                    failures: None,
                    rolled_back_from: None,
                    paused_since: None,
                };
                context.put(Key::Workflow(name.clone()), Row::Workflow(row));
                builds::record_rollout(context, name, version, 100)?;
            }
            Some(known) if known.current < version && known.rolled_back_from >= Some(version) => {
                warnings.push(format!(
                    "{name}@v{version} was rolled back, so new runs take v{}",
                    known.current
                ));
            }
            Some(known)
                if known.current < version
                    && context.level >= levels::MISSING_ROLLOUT_WARNING
                    && !command.workflows.contains(&(name.clone(), known.current)) =>
            {
                let target = shell::operand(&format!("{name}@v{version}"));
                warnings.push(format!(
                    "{name}@v{version} is not rolled out: new runs take {name}@v{}, which this worker lacks, so they wait unless another one has it; `holdfast deploy set {target}` rolls it out",
                    known.current
                ));
            }
            Some(known) if known.current < version => warnings.push(format!(
                "new runs take {name}@v{}; `holdfast deploy set {name}@v{version}` moves them",
                known.current
            )),
            Some(_) => {}
        }
    }
    Ok(warnings)
}

/// A process that attaches again has not died, so no run is suspected of having killed it.
fn clear_suspicion<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    process: &ProcessId,
) -> Result<(), Fault> {
    let Some(runs) = context.indexes().suspects.get(process).cloned() else {
        return Ok(());
    };
    for id in runs {
        if let Some(run) = context.run(&id)? {
            let mut run = Arc::unwrap_or_clone(run);
            run.worker_failures.forget_suspect(process);
            context.store_run(run);
        }
    }
    Ok(())
}
