//! `ExpireLeases` and `Detach`: end the leases of workers that are lost, too slow, or have left.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        deploys::{builds, diverged_runs},
        leases::{
            lost_lease::{
                end_step_lease, lose_driver_lease, lose_step_lease, lose_undo_lease,
                record_lost_worker,
            },
            room,
        },
        limits::{declarations, stopping_attempts},
        requests::dead_letters::retries,
        runs::ending::store_or_finish,
        steps::{
            attempt_outcome::{finish_attempt, work_under_fence},
            failed_attempts::{self, TIMED_OUT},
            undos::finish_undo_attempt,
        },
    },
    effect::Effect,
    entry::{AttemptOutcome, ExpireLeases, Work},
    ids::{Fence, ProcessId, RunId, SessionId},
    journal::Delivery,
    levels,
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::{
        run::{Run, Session},
        step::{AfterLostLease, Phase},
    },
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ExpireLeases,
) -> Result<Reply, Fault> {
    match command {
        ExpireLeases::Session { session, max_runs } => end_session(context, *session, *max_runs),
        ExpireLeases::Attempt { work, fence } => {
            context.with_run_savepoint(work.run(), |context| expire_attempt(context, work, *fence))
        }
        ExpireLeases::Drive { run, fence } => {
            context.with_run_savepoint(run, |context| expire_drive(context, run, *fence))
        }
    }
}

/// Ends the session of a worker that leaves. Its runs are not suspected of having killed it.
///
/// If it has leases on many runs, the leader ends the rest. `Session::leaving` distinguishes the
/// session from one whose worker died.
pub fn detach<R: Rows>(context: &mut ApplyContext<'_, R>, id: SessionId) -> Result<Reply, Fault> {
    let Some(session) = context.session(id)? else {
        return Ok(Reply::NothingToDo);
    };
    if !session.leaving {
        context.with_savepoint(|context| {
            let session = Session {
                leaving: true,
                ..Arc::unwrap_or_clone(session)
            };
            context.put(Key::Session(id), Row::Session(Arc::new(session)));
            context.emit(Effect::SessionEnded(id));
            Ok(Reply::Done)
        })?;
    }
    end_session(context, id, u32::MAX)
}

/// Ends the leases of a session on some of its runs. The session itself ends with the last of them.
fn end_session<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: SessionId,
    max_runs: u32,
) -> Result<Reply, Fault> {
    let Some(session) = context.session(id)? else {
        return Ok(Reply::NothingToDo);
    };
    let max_runs = usize::try_from(max_runs)
        .unwrap_or(usize::MAX)
        .min(bounds::RUNS_PER_COMMAND_MAX);
    let mut runs = leased_runs(context, id);
    let has_more = runs.len() > max_runs;
    runs.truncate(max_runs);
    let count = u32::try_from(runs.len()).unwrap_or(u32::MAX);
    let end = if session.leaving {
        SessionEnd::Other("its worker has left")
    } else {
        SessionEnd::Died(&session.process)
    };
    for run in &runs {
        context.with_run_savepoint(run, |context| end_session_leases(context, run, id, end))?;
    }
    if !has_more {
        delete_session(context, id)?;
    }
    diverged_runs::quarantine_refused_runs(context)?; // they may have waited for this worker
    Ok(Reply::Processed { count, has_more })
}

/// Ends a session with all of its leases, however many there are. `why` is stored with the steps.
pub fn end_session_at_once<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: SessionId,
    why: &'static str,
) -> Result<(), Fault> {
    for run in &leased_runs(context, id) {
        let end = SessionEnd::Other(why);
        context.with_run_savepoint(run, |context| end_session_leases(context, run, id, end))?;
    }
    delete_session(context, id)
}

fn delete_session<R: Rows>(context: &mut ApplyContext<'_, R>, id: SessionId) -> Result<(), Fault> {
    context.with_savepoint(|context| {
        stopping_attempts::end_all_of(context, id)?;
        let session = context.session(id)?;
        for (workflow, _) in session.iter().flat_map(|session| &session.workflows) {
            retries::begin_sweep(context, workflow)?;
        }
        context.delete(Key::Session(id));
        if let Some(session) = &session {
            declarations::follow(context, session)?;
            builds::leave(context, session);
        }
        context.emit(Effect::SessionEnded(id));
        Ok(Reply::Done)
    })?;
    Ok(())
}

/// The runs on which a session has leases.
fn leased_runs<R: Rows>(context: &ApplyContext<'_, R>, id: SessionId) -> Vec<RunId> {
    let leases = context.indexes().leases.get(&id);
    let leases = leases.into_iter().flat_map(BTreeMap::values);
    let mut runs: Vec<RunId> = leases.map(|(work, _)| work.run().clone()).collect();
    runs.sort();
    runs.dedup();
    runs
}

/// Why the leases of a session end.
#[derive(Clone, Copy)]
enum SessionEnd<'a> {
    /// Its runs may have killed this worker process.
    Died(&'a ProcessId),
    Other(&'static str),
}

/// Ends all leases of a session on one run.
fn end_session_leases<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    session: SessionId,
    end: SessionEnd<'_>,
) -> Result<Reply, Fault> {
    let Some(run) = context.run(id)? else {
        return Ok(Reply::NothingToDo);
    };
    let mut run = Arc::unwrap_or_clone(run);
    let why = match end {
        SessionEnd::Died(_) => "its worker was lost",
        SessionEnd::Other(why) => why,
    };
    let leases = run.leases().into_iter();
    for (work, lease) in leases.filter(|(_, lease)| lease.session == session) {
        let operation = match work {
            Work::Run(_) => {
                lose_driver_lease(context, &mut run, why)?;
                continue;
            }
            Work::Step(_, operation) | Work::Undo(_, operation) => operation,
        };
        // The leases on local steps have ended with the driver's lease.
        match work_under_fence(&run, operation, lease.fence) {
            Some(Work::Step(..)) => lose_step_lease(context, &mut run, operation, why)?,
            Some(Work::Undo(..)) => lose_undo_lease(context, &mut run, operation, why)?,
            Some(Work::Run(_)) | None => {}
        }
    }
    if let SessionEnd::Died(process) = end {
        record_lost_worker(context, &mut run, process);
    }
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}

/// Ends an attempt that exceeded its timeout or sent no heartbeat. That counts as a failure, unless
/// the step must not be repeated.
fn expire_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    work: &Work,
    fence: Fence,
) -> Result<Reply, Fault> {
    let Some(run) = context.run(work.run())? else {
        return Ok(Reply::NothingToDo);
    };
    let mut leases = run.leases().into_iter();
    let Some((_, lease)) = leases.find(|(w, lease)| w == work && lease.fence == fence) else {
        return Ok(Reply::NothingToDo);
    };
    let mut run = Arc::unwrap_or_clone(run);
    let why = "the attempt outlived its time";
    context.emit(Effect::Stop {
        work: work.clone(),
        session: lease.session,
        fence,
        why,
    });
    let timed_out = AttemptOutcome::Retryable {
        message: why.to_owned(),
        after: None,
        not_yet: false,
    };
    let failure = failed_attempts::describe(context, &run, work, (TIMED_OUT, why))?;
    if context.level >= levels::LATE_REPORTS {
        remember_failed_lease(&mut run, work);
    }
    match work {
        Work::Run(_) => return Ok(Reply::NothingToDo),
        Work::Undo(_, operation) => finish_undo_attempt(context, &mut run, *operation, &timed_out)?,
        Work::Step(_, operation) => {
            if room::has_capacity(context, lease.session)? {
                stopping_attempts::keep_places(context, &mut run, *operation)?;
            }
            let step = run.step(*operation);
            if step.is_some_and(|step| step.after_lost_lease() == AfterLostLease::Retry) {
                let outcome = finish_attempt(context, &mut run, *operation, &timed_out)?;
                if let Some(outcome) = outcome {
                    context.deliver(&mut run, Delivery::outcomes(vec![(*operation, outcome)]));
                }
            } else {
                end_step_lease(context, &mut run, *operation, why)?;
            }
        }
    }
    failed_attempts::store(context, &mut run, failure);
    emit_drive_advanced(context, &run);
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}

/// Remembers a lease whose loss counts as a failed attempt.
fn remember_failed_lease(run: &mut Run, work: &Work) {
    let phase = match work {
        Work::Step(_, operation) => run.step(*operation).map(|step| step.phase),
        Work::Run(_) | Work::Undo(..) => None,
    };
    if let Some(attempts) = run.attempts_mut(work) {
        attempts.lose_lease(phase.unwrap_or(Phase::Body), true);
    }
}

/// The driver may have no local step left, and the leader has to watch it again.
fn emit_drive_advanced<R: Rows>(context: &mut ApplyContext<'_, R>, run: &Run) {
    if let Some(drive) = run.driver.lease {
        context.emit(Effect::DriveAdvanced {
            run: run.id.clone(),
            fence: drive.fence,
            in_flight: run.local_steps_in_flight(),
        });
    }
}

/// Ends the lease of a driver that does nothing, so that another worker gets the run.
fn expire_drive<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    fence: Fence,
) -> Result<Reply, Fault> {
    let Some(run) = context.run(id)? else {
        return Ok(Reply::NothingToDo);
    };
    let Some(drive) = run.driver.lease.filter(|drive| drive.fence == fence) else {
        return Ok(Reply::NothingToDo);
    };
    if run.local_steps_in_flight() > 0 {
        return Ok(Reply::NothingToDo);
    }
    if room::waits_for_room(context, &run)? {
        emit_drive_advanced(context, &run);
        return Ok(Reply::NothingToDo);
    }
    let mut run = Arc::unwrap_or_clone(run);
    let why = "the drive did nothing for too long";
    context.emit(Effect::Stop {
        work: Work::Run(id.clone()),
        session: drive.session,
        fence,
        why,
    });
    lose_driver_lease(context, &mut run, why)?;
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}
