//! `ChangeRun`: what each `RunAction` does, of which a repeated call changes nothing.

pub mod delete;

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::second_tries,
    commands::{
        calls::{
            idempotency::{CallIdentity, CallLookup},
            run_status,
        },
        entities,
        leases::lost_lease::{lose_driver_lease, lose_local_step_leases},
        limits::{
            limit_queue::{check_limits_again, schedule_step},
            limit_turns,
            stopping_attempts::{keep_place_of_undo, keep_places},
        },
        requests::outgoing,
        runs::{
            completed_children,
            ending::{
                begin_ending, cancel_function, close_step, finish, note_unreported, store_or_finish,
            },
        },
        steps::named_keys,
    },
    effect::Effect,
    entry::{ChangeRun, RunAction},
    ids::{OperationNo, RequestId, RunId},
    journal::Delivery,
    levels,
    reply::{End, Rejected, Reply},
    rows::{Fault, Rows, TypedRows},
    values::{
        note::Note,
        run::{Mode, Run},
        step::{Attempts, PendingUndo, truncated},
    },
};

type Apply<R> = fn(&mut ApplyContext<'_, R>, &ChangeRun, CallIdentity) -> Result<Reply, Fault>;

pub fn of<R: Rows>(action: RunAction) -> Apply<R> {
    match action {
        RunAction::Cancel => cancel,
        RunAction::Terminate => terminate,
        RunAction::Pause => pause,
        RunAction::Resume => resume,
        RunAction::Delete => |context, command, _| delete::apply(context, &command.run),
    }
}

/// Changes an open run, unless the same call did so before.
pub fn change_once<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    call: CallIdentity,
    change: impl FnOnce(&mut ApplyContext<'_, R>, Run) -> Result<Reply, Fault>,
) -> Result<Reply, Fault> {
    let run_remembers_calls = context.level < levels::CALLS_IN_OWN_ROWS;
    match call.look_up(context)? {
        CallLookup::New => {}
        CallLookup::Repeat(_) => return run_status::current(context, call.run()),
        CallLookup::Rejected(rejected) => return Ok(rejected.into()),
    }
    let Some(run) = context.run(call.run())? else {
        return run_status::not_open(context, call.run());
    };
    let mut run = Arc::unwrap_or_clone(run);
    if let Some(request) = call.request() {
        if run.recent.changes.contains(request) {
            return Ok(Reply::Changed(run.status()));
        }
        if run_remembers_calls {
            run.recent.add_change(request);
        }
    }
    let generation = (run.generation, run.version);
    let reply = change(context, run)?;
    if !run_remembers_calls && !matches!(reply, Reply::Rejected(_)) {
        call.remember(context, generation)?;
    }
    Ok(reply)
}

/// Stores the run and replies with its status.
pub fn store<R: Rows>(context: &mut ApplyContext<'_, R>, run: Run) -> Result<Reply, Fault> {
    let id = run.id.clone();
    store_or_finish(context, run)?;
    run_status::current(context, &id)
}

pub fn cancel<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ChangeRun,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    change_once(context, call, |context, run| {
        cancel_open(context, run, truncated(&command.reason))
    })
}

/// Cancels a run because a newer one overlaps with it. That is refused if it is stuck while it undoes its steps. The newer
/// one waits for its end in any case.
pub fn cancel_replaced<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: RunId,
    newer: &RunId,
) -> Result<(), Fault> {
    let change = ChangeRun {
        run,
        reason: format!("replaced by {newer}"),
        request: RequestId::from_stored(newer.as_str()),
        choice: None,
    };
    let call = CallIdentity::of(&RunAction::Cancel.command(change.clone()), &change.run);
    cancel(context, &change, call).map(drop)
}

/// Of an entity, this cancels only the request in progress.
pub fn cancel_open<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
    reason: String,
) -> Result<Reply, Fault> {
    run.lift_pause_for_stops();
    if run.is_between_requests() {
        let why = "it is an entity without a request in progress; stop it with `holdfast run pause`, or end it with `holdfast run terminate`";
        return Ok(entities::repair::not_now(&run, why));
    }
    if run.is_ending() {
        return if run.is_paused_or_quarantined() && context.level >= levels::HELD_END_REFUSES_CANCEL
        {
            Ok(already_ending(&run).into())
        } else {
            store(context, run) // the end that came first counts
        };
    }
    let id = run.id.clone();
    cancel_run(context, run, reason)?;
    run_status::current(context, &id)
}

/// Cancels a run that is not ending yet.
pub fn cancel_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
    reason: String,
) -> Result<(), Fault> {
    let delivery = Delivery {
        cancel: Some(reason.clone()),
        ..Delivery::default()
    };
    cancel_function(context, &mut run, delivery, "the run was cancelled");
    begin_ending(context, &mut run, End::Cancelled(reason))?;
    store_or_finish(context, run)
}

/// Refuses to cancel a run that is ending and is paused on the way. Says how it can continue.
fn already_ending(run: &Run) -> Rejected {
    let is_stuck = |undo: &&PendingUndo| undo.attempts.as_ref().is_some_and(Attempts::is_held);
    let why = match run.undos.iter().find(is_stuck) {
        Some(undo) => format!(
            "its steps are already being undone, and {} is stuck; retry it with `holdfast run retry`, or mark it as completed with `holdfast step complete`",
            undo.undo
        ),
        None => {
            "its steps are already being undone; continue with `holdfast run resume`".to_owned()
        }
    };
    Rejected::NotNow {
        run: run.id.clone(),
        status: run.status(),
        why,
    }
}

/// Ends the run at once. Nothing is undone, and the end lists the steps that could have been.
fn terminate<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ChangeRun,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    if command.reason.trim().is_empty() {
        return Ok(Rejected::Invalid("terminate needs a reason".to_owned()).into());
    }
    change_once(context, call, |context, run| {
        let id = run.id.clone();
        terminate_run(context, run, truncated(&command.reason))?;
        run_status::current(context, &id)
    })
}

/// A run with attached children stays open until they have ended, too.
pub fn terminate_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
    reason: String,
) -> Result<(), Fault> {
    for (work, lease) in run.leases() {
        context.emit(Effect::Stop {
            work,
            session: lease.session,
            fence: lease.fence,
            why: "the run was terminated",
        });
    }
    let steps = run.undos.iter();
    let steps =
        steps.map(|undo| format!("{} (entry {}, by {})", undo.step, undo.operation, undo.undo));
    let mut not_undone: Vec<String> = steps.collect();
    not_undone.extend(completed_children::describe(context, &run)?);
    outgoing::forget_refused_undos(&mut run);
    // An undo in flight still takes effect, so a restart must not use the key of its step again.
    named_keys::retire(context, &run, run.running_undo().and_then(|undo| undo.key))?;
    let open: Vec<OperationNo> = run.open.keys().copied().collect();
    for operation in open {
        outgoing::withdraw(context, &run, operation)?;
        note_unreported(context, &mut run, operation);
        keep_places(context, &mut run, operation)?;
        close_step(context, &mut run, operation)?;
    }
    keep_place_of_undo(context, &mut run)?;
    run.driver.end_lease();
    let end = match run.planned_end() {
        Some(first @ End::Terminated { .. }) => first.clone(),
        _ => End::Terminated { reason, not_undone },
    };
    if run.children.open == 0 {
        return finish(context, run, end);
    }
    let undos = run.undos.iter_mut();
    for attempts in undos.filter_map(|undo| undo.attempts.as_mut()) {
        attempts.schedule(context.now); // none of them continues, but a restart has to know that they had begun
    }
    run.mode = Mode::Undoing { end };
    run.driver.stop_waiting();
    run.children.end_all(context.now);
    context.store_run(run);
    Ok(())
}

/// Steps that a worker executes continue, and their results count.
fn pause<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ChangeRun,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    change_once(context, call, |context, mut run| {
        run.lift_pause_for_stops();
        if run.is_paused_or_quarantined() {
            return store(context, run);
        }
        let reason = truncated(&command.reason);
        let note = Note::Paused {
            reason: reason.clone(),
        };
        context.deliver(&mut run, Delivery::note(note));
        run.pause_by_person(reason);
        if run.local_steps_in_flight() == 0 {
            lose_driver_lease(context, &mut run, "the run was paused")?;
        }
        store(context, run)
    })
}

fn resume<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ChangeRun,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    change_once(context, call, |context, mut run| {
        if !run.is_paused_or_quarantined() {
            return Ok(Rejected::NotNow {
                run: run.id.clone(),
                status: run.status(),
                why: "only a paused or quarantined run can be resumed".to_owned(),
            }
            .into());
        }
        if let Some(choice) = command
            .choice
            .filter(|_| context.level >= levels::SECOND_TRIES)
        {
            match second_tries::choice::apply(context, &run, choice)? {
                Ok(note) => context.deliver(&mut run, Delivery::note(note)),
                Err(why) => return Ok(entities::repair::not_now(&run, &why)),
            }
        }
        resume_run(context, &mut run, Note::resumed(&command.reason))?;
        store(context, run)
    })
}

/// Continues a run and retries everything in it that waited for a person, with a fresh retry
/// policy.
pub fn resume_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    note: Note,
) -> Result<(), Fault> {
    context.deliver(run, Delivery::note(note));
    run.resume(context.now);
    run.tries.forget_unmatched(); // it pauses again if the call still has no match
    entities::restart_idle_time(context, run);
    limit_turns::assign_again(context, run)?;
    // Collected first: the lost leases below may hold further steps, and no person has decided
    // about those yet.
    let held: Vec<OperationNo> = run
        .steps()
        .filter(|(_, step)| step.attempts.is_held())
        .map(|(operation, _)| operation)
        .collect();
    lose_local_step_leases(context, run, "its drive ended")?;
    check_limits_again(context, run); // the leader does not admit steps of a paused run
    for operation in held {
        if let Some(step) = run.step_mut(operation) {
            step.attempts.reset_retries();
        }
        schedule_step(context, run, operation)?;
    }
    let undos = run.undos.iter_mut();
    for attempts in undos.filter_map(|undo| undo.attempts.as_mut()) {
        if attempts.is_held() {
            attempts.reset_retries();
            attempts.schedule(context.now);
        }
    }
    // A replay would only meet the recorded mistake again. So this try ends, and the request gets a second one.
    match run.tries.passed_mistake.clone() {
        Some(mistake) if !run.is_ending() => begin_ending(context, run, mistake.end),
        Some(_) | None => Ok(()),
    }
}
