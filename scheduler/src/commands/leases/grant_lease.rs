//! `GrantLease`, and every other place where a lease is granted.
//!
//! `leader::matching` chooses the session. Here the choice is checked against the rows, because
//! they may have changed since.
//!
//! A lease exists as long as the row of its run has it: in `Run::drive` for the driver, and in
//! `AttemptState::Leased` for a step, a probe or an undo. A result removes it there, for example, or
//! `expire_leases` if the worker is lost. From then on, nothing under its fence changes the run.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        deploys::pause_workflow,
        entities,
        leases::{
            lost_lease::lose_driver_lease,
            room::{self, Room},
        },
        limits::{limit_calls::admit_for_lease, limit_queue::check_limits_again, limited_undos},
        starts::{open_input, start::version_for},
    },
    effect::Effect,
    entry::{GrantLease, Work},
    ids::{FeatureLevel, Fence, OperationNo, SessionId, Version},
    levels,
    reply::{Reply, StepGrant},
    rows::{Fault, Rows, TypedRows},
    values::{
        limit_waiter::UndoLimits,
        reason::Reason,
        run::{KeySource, Run},
        step::{PendingUndo, Phase, Step},
    },
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &GrantLease,
) -> Result<Reply, Fault> {
    let Some(mut row) = context.run(command.work.run())? else {
        return Ok(Reply::NothingToDo);
    };
    let Some(session) = context.session(command.session)? else {
        return Ok(Reply::NothingToDo);
    };
    if pause_workflow::holds_back(context, &row, &command.work) {
        if row.steps().any(|(_, step)| step.has_unused_place()) {
            pause_workflow::free_places(context, Arc::make_mut(&mut row))?;
            context.store_run(row);
        }
        return Ok(Reply::NothingToDo);
    }
    let has_changed = choose_version(context, &mut row)?;
    let ready_work = row.ready_work();
    let ready = ready_work.iter().find(|(work, _)| *work == command.work);
    let can_take = ready.is_some_and(|(_, ready)| session.can_take(&ready.class.needs));
    if !can_take || !room::has_room(context.indexes(), &session) {
        if has_changed {
            context.store_run(row); // for a worker of this version
        }
        return Ok(Reply::NothingToDo);
    }
    let run = Arc::make_mut(&mut row);
    match &command.work {
        Work::Run(_) => {
            if run.driver.newest_fence.is_none() {
                run.journal.note_first_driver(session.protocol);
            }
            if run.queue != session.queue && context.level >= levels::QUEUE_OF_LAST_DRIVER {
                run.queue = session.queue.clone();
                check_limits_again(context, run); // its workers may execute other steps
            }
            open_input::close(context, run)?;
            grant_driver_lease(context, run, command)?;
        }
        Work::Step(_, operation) => {
            let is_local = run.step(*operation).is_some_and(Step::is_local);
            if !admit_for_lease(context, run, *operation)? {
                if is_local && !run.has_local_work() {
                    // The driver has nothing to report, so it would keep its place.
                    lose_driver_lease(context, run, "its steps wait for a limit")?;
                }
                context.store_run(row);
                return Ok(Reply::NothingToDo); // the leader returns the credit
            }
            let driver = run
                .driver
                .lease
                .filter(|_| is_local)
                .map(|drive| drive.fence);
            let grant = grant_step_lease(context, run, *operation, command.session);
            announce(context, command, grant, driver);
        }
        Work::Undo(_, operation) => {
            if !limited_undos::admit_for_lease(context, run)? {
                context.store_run(row);
                return Ok(Reply::NothingToDo); // the leader returns the credit
            }
            let grant = grant_undo_lease(context, run, *operation, command.session);
            announce(context, command, grant, None);
        }
    }
    context.store_run(row);
    Ok(Reply::Done)
}

/// Gives the current version to an entity, and to a child run whose workflow no worker had registered when it began. Returns
/// whether the run has changed.
fn choose_version<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Arc<Run>,
) -> Result<bool, Fault> {
    if run.is_between_requests() {
        let before = (run.version, run.open_requests.next);
        entities::prepare_next(context, Arc::make_mut(run))?;
        return Ok((run.version, run.open_requests.next) != before); // it may have queued dead letters
    }
    if run.version != Version::PENDING {
        return Ok(false);
    }
    let Some(version) = version_for(context, &run.workflow, &run.id)? else {
        return Ok(false);
    };
    let run = Arc::make_mut(run);
    if version.entity.is_some() && run.collects_notices() {
        let workflow = run.workflow.clone();
        run.pause_by_system(Reason::EntityGetsNotices { workflow });
        return Ok(true);
    }
    run.version = version.version;
    run.queue = version.queue.clone();
    run.become_entity(&version, context.now);
    Ok(true)
}

/// Grants the lease on a run, together with the leases on its open local steps.
fn grant_driver_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    command: &GrantLease,
) -> Result<(), Fault> {
    let fence = context.next_fence();
    run.driver
        .grant(command.session, fence, context.now, run.journal.next_seq);
    let grants = grant_local_step_leases(context, run, command.session, command.free_slots)?;
    emit_granted(context, command, fence, grants, None);
    Ok(())
}

/// Grants the driver's session leases on scheduled local steps, as many as it has room for.
pub fn grant_local_step_leases<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    session: SessionId,
    free_slots: u32,
) -> Result<Vec<StepGrant>, Fault> {
    if !run.has_local_work() {
        return Ok(Vec::new());
    }
    let mut room = room::for_driver(context, run, session, free_slots)?;
    let mut scheduled = Vec::new();
    let steps = run.steps();
    let waiting = steps.filter(|(_, step)| step.is_local() && step.scheduled_since().is_some());
    let waiting: Vec<OperationNo> = waiting.map(|(operation, _)| operation).collect();
    for operation in waiting {
        if scheduled.len() == bounds::GRANTS_PER_COMMAND_MAX {
            break;
        }
        let room_left = match room {
            Room::Slots(_) if run.is_item(operation) => room,
            Room::Slots(0) => continue,
            Room::UsedSlots(0) => break,
            Room::Slots(free) => Room::Slots(free - 1),
            Room::UsedSlots(free) => Room::UsedSlots(free - 1),
        };
        if admit_for_lease(context, run, operation)? {
            room = room_left;
            scheduled.push(operation);
        }
    }
    let mut grants = Vec::with_capacity(scheduled.len());
    for operation in scheduled {
        grants.extend(grant_step_lease(context, run, operation, session));
    }
    Ok(grants)
}

/// Grants the lease for one attempt at a step. From its first lease on, the step may have happened,
/// so its undo is remembered.
fn grant_step_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    session: SessionId,
) -> Option<StepGrant> {
    let fence = context.next_fence();
    let (generation, source) = (run.generation, run.key_source(operation));
    let step = run.step_mut(operation)?;
    step.attempts.grant_lease(session, fence, context.now);
    let grant = StepGrant {
        operation,
        fence,
        attempt: step.attempts.count,
        timeout: step.timeout,
        progress: step.attempts.progress.clone(),
        saved: step.attempts.saved_value().cloned(),
        key_source: Some(source)
            .filter(|source| *source != KeySource::numbered(generation, operation)),
    };
    remember_undo(run, operation, context.level);
    Some(grant)
}

/// Remembers the undo of an open step that may have happened.
pub fn remember_undo(run: &mut Run, operation: OperationNo, level: FeatureLevel) {
    if let Some(undo) = new_undo(run, operation, level) {
        run.undos.push(undo);
        run.undos.sort_by_key(|undo| undo.operation);
    }
}

/// The undo of a step, unless the run has it already.
fn new_undo(run: &Run, operation: OperationNo, level: FeatureLevel) -> Option<PendingUndo> {
    let step = run
        .step(operation)
        .filter(|step| step.phase == Phase::Body)?;
    let undo = step.undo.as_ref()?;
    if run.undo(operation).is_some() {
        return None;
    }
    let is_request = step.attempts.sent().is_some();
    let is_limited = !step.limits.is_empty() && !is_request && level >= levels::UNDOS_PASS_LIMITS;
    Some(PendingUndo {
        operation,
        step: step.step.clone(),
        undo: undo.clone(),
        queue: step.queue.as_ref().unwrap_or(&run.queue).clone(),
        input_seq: step.input_seq,
        output_seq: None,
        withdrawn: false,
        requested: false,
        attempts: None,
        saved_by_step: None,
        key: step.key,
        inherited_key: step.inherited_key.clone(),
        is_unclear: false,
        is_request,
        limits: is_limited.then(|| {
            Box::new(UndoLimits {
                names: step.limits.clone(),
                ..UndoLimits::default()
            })
        }),
    })
}

fn grant_undo_lease<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    session: SessionId,
) -> Option<StepGrant> {
    let fence = context.next_fence();
    let attempts = run.undo_mut(operation)?.attempts.as_mut()?;
    attempts.grant_lease(session, fence, context.now);
    Some(StepGrant {
        operation,
        fence,
        attempt: attempts.count,
        timeout: None,
        progress: attempts.progress.clone(),
        saved: attempts.saved_value().cloned(),
        key_source: None, // an undo gets its key from `Run::key_source`
    })
}

/// Tells the leader to send a granted step or undo to its worker.
fn announce<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &GrantLease,
    grant: Option<StepGrant>,
    driver: Option<Fence>,
) {
    if let Some(grant) = grant {
        emit_granted(context, command, grant.fence, vec![grant], driver);
    }
}

fn emit_granted<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &GrantLease,
    fence: Fence,
    grants: Vec<StepGrant>,
    driver: Option<Fence>,
) {
    context.emit(Effect::Granted {
        work: command.work.clone(),
        session: command.session,
        fence,
        grants,
        driver,
    });
}
