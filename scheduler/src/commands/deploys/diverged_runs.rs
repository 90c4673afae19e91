//! Runs whose journals do not fit the code of a worker: they go to another worker, or are quarantined until one connects.
//!
//! From level `REFUSED_RUNS_QUARANTINED` on, no run is ready if all workers that serve it have refused it, because nothing would move it
//! and nothing would show that. This is checked whenever such a run is stored, and whenever a session ends or changes.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    apply_context::ApplyContext,
    commands::runs::{change_run::resume_run, ending::store_or_finish},
    effect::Needs,
    ids::{RunId, SessionId},
    levels,
    reply::{Reply, Status},
    rows::{Fault, Rows, TypedRows},
    values::{
        note::Note,
        ready_work::WorkClass,
        reason::{Divergence, Reason},
        run::{REFUSALS_MAX, Run},
    },
};

/// Records that the code of the driver does not fit the journal. The run is quarantined unless another worker is connected
/// that has not tried it yet, for example because the others were upgraded already.
pub fn record_refusal<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    difference: Divergence,
) -> Result<(), Fault> {
    let row = context.append_note(run, Note::Diverged(difference.clone()));
    if context.level >= levels::REFUSED_RUNS_QUARANTINED {
        run.worker_failures.note_divergence(row.seq);
    }
    if let Some(drive) = run
        .driver
        .lease
        .filter(|_| context.level >= levels::DIVERGED_RUNS_MOVE)
    {
        run.worker_failures.add_refusal(drive.session);
        let refused_by = &run.worker_failures.refused_by;
        if refused_by.len() < REFUSALS_MAX
            && has_other_worker(context, &run.driver_needs(), refused_by)
        {
            return Ok(());
        }
    }
    quarantine(run, difference);
    Ok(())
}

/// Quarantines a run that is ready although no connected worker will take it. Returns whether it did.
pub fn quarantine_if_refused<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<bool, Fault> {
    let refused_by = &run.worker_failures.refused_by;
    let was_refused = !refused_by.is_empty() && run.status() == Status::Ready;
    if !was_refused
        || context.level < levels::REFUSED_RUNS_QUARANTINED
        || !is_refused_by_all(context, &run.driver_needs(), refused_by)
    {
        return Ok(false);
    }
    let row = match run.worker_failures.diverged_at {
        Some(seq) => context.journal_row(&run.id, run.generation, seq)?,
        None => None,
    };
    let note = row.as_ref().and_then(|row| row.note.as_ref());
    match note.map(|note| note.facts().into_owned()) {
        Some(Note::Diverged(difference)) => quarantine(run, difference),
        _ => quarantine(run, Divergence::Forgotten),
    }
    Ok(true)
}

/// Checks all ready runs after the workers have changed. Each run has a savepoint of its own.
pub fn quarantine_refused_runs<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<(), Fault> {
    if context.level < levels::REFUSED_RUNS_QUARANTINED {
        return Ok(());
    }
    let ready = &context.indexes().ready;
    let is_stuck = |class: &WorkClass| {
        !class.refused_by.is_empty() && is_refused_by_all(context, &class.needs, &class.refused_by)
    };
    let mut classes = ready.classes().values().flatten();
    if !classes.any(|(class, _)| is_stuck(class)) {
        return Ok(()); // without a look at each run of a backlog
    }
    let refused = ready
        .work()
        .iter()
        .filter(|(_, ready)| is_stuck(&ready.class));
    let refused: Vec<RunId> = refused.map(|(work, _)| work.run().clone()).collect();
    for id in &refused {
        context.with_run_savepoint(id, |context| {
            let Some(mut run) = context.run(id)?.map(Arc::unwrap_or_clone) else {
                return Ok(Reply::NothingToDo);
            };
            if quarantine_if_refused(context, &mut run)? {
                store_or_finish(context, run)?;
            }
            Ok(Reply::Done)
        })?;
    }
    Ok(())
}

/// Lets runs continue whose journals no worker could replay so far. The code of this one may fit them.
pub fn resume_for<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    session: SessionId,
) -> Result<(), Fault> {
    let Some(session) = context.session(session)? else {
        return Ok(());
    };
    let diverged = context.indexes().diverged.iter();
    let served = diverged.filter(|(needs, _)| session.can_take(needs));
    let served: BTreeSet<RunId> = served.flat_map(|(_, runs)| runs).cloned().collect();
    for id in served {
        let Some(run) = context.run(&id)? else {
            continue;
        };
        if !run.worker_failures.refused_by.contains(&session.id) {
            let mut run = Arc::unwrap_or_clone(run);
            let mut failures = run.worker_failures.clone();
            failures.forget_panics();
            if context.level < levels::SUSPECTS_OUTLAST_NEW_CODE {
                failures.forget_suspects();
            }
            resume_run(context, &mut run, Note::ResumedForNewWorker)?;
            run.worker_failures = failures; // otherwise the run could kill one fitting worker after the other
            store_or_finish(context, run)?;
        }
    }
    Ok(())
}

/// The run keeps its refusals, so that it resumes by itself for another worker.
fn quarantine(run: &mut Run, difference: Divergence) {
    let failures = run.worker_failures.clone();
    run.quarantine(Reason::Diverged(difference));
    run.worker_failures = failures;
}

/// Without any worker, a run waits for one like all others of its version.
fn is_refused_by_all<R: Rows>(
    context: &ApplyContext<'_, R>,
    needs: &Needs,
    refused_by: &[SessionId],
) -> bool {
    context.has_worker_for(needs) && !has_other_worker(context, needs, refused_by)
}

fn has_other_worker<R: Rows>(
    context: &ApplyContext<'_, R>,
    needs: &Needs,
    refused_by: &[SessionId],
) -> bool {
    let mut sessions = context.sessions_for(needs);
    sessions.any(|session| !refused_by.contains(&session.id))
}
