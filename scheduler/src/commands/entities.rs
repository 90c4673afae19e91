//! The life of an entity: how a request begins and ends, and what happens between two requests.
//!
//! Each request is like a short run. It ends as a run does, by `begin_ending`: its steps stop, its children end, and after a
//! failure its undos follow. Where a run would then become final, the entity turns to its next request.

pub mod commit;
pub mod lasting;
pub mod repair;
pub mod state;
pub mod versions;

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::second_tries::handlers,
    commands::{
        requests::dead_letters::retries,
        runs::{completed_children, ending::begin_ending, fold_journal::fold_journal},
    },
    entry::StateChange,
    ids::Seq,
    levels,
    reply::{End, Rejected},
    rows::{Fault, Rows},
    time::Millis,
    values::{
        entity::Entity,
        run::{FinishedRun, Mode, Run, Tries},
    },
};

/// A busy entity reaches this number of rows or operations within months. It then counts from 0 again.
const NUMBERS_MAX: u32 = 1 << 31;

fn entity_of(run: &mut Run) -> &mut Entity {
    run.entity.as_mut().expect("the run is an entity")
}

/// How a request ends that has been committed, and an entity that has deleted its state.
pub fn completed() -> End {
    End::Completed(Bytes::from_static(b"null"))
}

/// An entity that has ended itself begins again with its next request. One that was stopped waits for a person.
pub fn refuse_if_stopped(run: &FinishedRun) -> Option<Rejected> {
    if matches!(run.end, End::Completed(_)) {
        return None;
    }
    let why = if run.forgotten {
        "the retention period of the entity is over, and its state is deleted; use another ID, or start it as a new generation"
    } else {
        "the entity takes no requests until `holdfast run restart` continues it with its state"
    };
    let (run, status, why) = (run.id.clone(), run.end.status(), why.to_owned());
    Some(Rejected::NotNow { run, status, why })
}

fn begin_idle_time<R: Rows>(context: &ApplyContext<'_, R>, entity: &mut Entity) {
    entity.idle_since = context.now;
    entity.jumped = context.now.since(context.steady_now);
}

/// Gives an entity its whole idle timeout again, so that a deploy or a resume deletes no state at once.
pub fn restart_idle_time<R: Rows>(context: &ApplyContext<'_, R>, run: &mut Run) {
    if let Some(entity) = run
        .entity
        .as_mut()
        .filter(|_| context.level >= levels::IDLE_TIME_RESTARTS)
    {
        begin_idle_time(context, entity);
    }
}

/// Whether this end is only that of a request.
pub fn goes_on(run: &Run, end: &End) -> bool {
    let Some(entity) = &run.entity else {
        return false;
    };
    match end {
        End::Completed(_) => !entity.is_ending || !run.open_requests.list.is_empty(),
        End::Failed { .. } => true,
        // A parent waits for the end of a child that it has cancelled.
        End::Cancelled(_) => run.parent_run.as_ref().is_none_or(|link| link.detached),
        End::Terminated { .. } | End::TimedOut(_) => false,
    }
}

/// Forgets a request whose steps, children and undos are over, and refuses it unless it was committed.
pub fn end_request<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    end: &End,
) -> Result<(), Fault> {
    if handlers::is_resumed(run, end) {
        handlers::begin_again(context, run, end)?;
    } else if let Some(number) = run.request_in_progress().map(|request| request.number) {
        commit::refuse(context, run, number, end)?;
    }
    if run.children.has_undoable {
        run.children.set_undoable(false);
        while completed_children::release(context, &run.id)? {}
    }
    run.mode = Mode::Live;
    run.maps.clear();
    run.undos.clear();
    run.tries = Tries::default();
    run.step_failures.forget_steps();
    run.children.take_to_end();
    run.worker_failures.forget_all();
    entity_of(run).is_ending = false;
    entity_of(run).has_used_key = false;
    begin_journal(context, run)?;
    run.driver.stop_waiting();
    prepare_next(context, run)
}

/// Makes the rows so far history, and deletes the older half of the history if it is long enough.
fn begin_journal<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    let Entity {
        next_cut,
        requests_since_cut,
        ..
    } = *entity_of(run);
    if run.journal.next_seq.0.max(run.journal.next_operation.0) >= NUMBERS_MAX {
        cut_history(context, run, run.journal.next_seq)?;
        run.journal.renumber();
        entity_of(run).next_cut = Seq(0);
    } else if requests_since_cut >= bounds::HISTORY_REQUESTS_MIN
        || run.journal.bytes >= bounds::HISTORY_BYTES
        || run.journal.next_seq.0 - next_cut.0 >= bounds::HISTORY_ROWS
    {
        cut_history(context, run, next_cut)?;
    }
    run.driver.forget_cached();
    run.journal.begin_request();
    entity_of(run).first_row = run.journal.next_seq;
    entity_of(run).first_operation = run.journal.next_operation;
    Ok(())
}

fn cut_history<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    first_kept: Seq,
) -> Result<(), Fault> {
    fold_journal(context, run, first_kept)?;
    run.journal.note_cut();
    entity_of(run).next_cut = run.journal.next_seq;
    entity_of(run).requests_since_cut = 0;
    Ok(())
}

/// Gives an entity between two requests the current version, and makes it ready if a request waits.
pub fn prepare_next<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    if !run.is_between_requests() {
        return Ok(());
    }
    versions::take_current(context, run)?;
    retries::queue_next(context, run)?;
    for request in &mut run.open_requests.list {
        request
            .postponed_until
            .take_if(|until| *until <= context.now);
    }
    if run.offered_requests().next().is_some() {
        run.wake(context.now);
    }
    Ok(())
}

/// Tries postponed requests again, or ends an entity that has been idle for too long.
pub fn fire<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    // A clock that jumps deletes nothing, so jumps do not count as idle time.
    if let Some(entity) = &mut run.entity {
        let jumped = context.now.since(context.steady_now);
        let skipped = Millis(jumped.0.saturating_sub(entity.jumped.0));
        entity.idle_since = entity.idle_since.after(skipped).min(context.now);
        entity.jumped = jumped;
    }
    prepare_next(context, run)?; // the code may have another idle timeout by now
    let is_due = run.entity_due().is_some_and(|due| due <= context.now);
    if is_due && !entity_of(run).is_retrying_letters() {
        state::change(context, run, &StateChange::Delete)?;
        begin_ending(context, run, completed())?;
    }
    Ok(())
}
