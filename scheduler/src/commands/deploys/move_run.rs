//! `MoveRun`: pins an open run to another version of its workflow, whose code has replayed the journal.

use crate::{
    apply_context::ApplyContext,
    commands::{
        calls::idempotency::CallIdentity, deploys::deploy::unknown_version,
        leases::lost_lease::lose_driver_lease, limits::limit_queue::check_limits_again,
        runs::change_run::change_once,
    },
    entry::{MoveOption, MoveRun},
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Rows, TypedRows},
    values::{
        note::Note,
        run::{Run, VersionRow},
    },
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &MoveRun,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    change_once(context, call, |context, run| {
        move_run(context, run, command)
    })
}

fn move_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
    command: &MoveRun,
) -> Result<Reply, Fault> {
    let option = command
        .option
        .filter(|_| context.level >= levels::MOVE_OPTIONS);
    if run.version == command.version && option.is_none() {
        return Ok(Reply::Changed(run.status()));
    }
    let Some(version) = context.version(&run.workflow, command.version)? else {
        return Ok(unknown_version(context, &run.workflow, command.version)?.into());
    };
    if let Some(why) = why_not_now(&run, &version, command, option) {
        let (run, status) = (run.id.clone(), run.status());
        let why = why.to_owned();
        return Ok(Rejected::NotNow { run, status, why }.into());
    }
    if option == Some(MoveOption::AtFold) {
        let next = Some(version.version).filter(|next| *next != run.version);
        run.journal.plan_move(next);
    } else {
        move_now(context, &mut run, &version, option)?;
    }
    let status = run.status();
    context.store_run(run);
    Ok(Reply::Changed(status))
}

fn move_now<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    version: &VersionRow,
    option: Option<MoveOption>,
) -> Result<(), Fault> {
    if run.driver.lease.is_some() {
        lose_driver_lease(context, run, "the run moves to another version")?;
    }
    if run.version != version.version {
        run.journal.leave_version();
    }
    if option == Some(MoveOption::AcceptOutcomes) {
        run.journal.accept_other_outcomes();
    }
    run.journal.note_checked_state(); // the replay has checked it
    let (from, to) = (run.version, version.version);
    let note = Note::Moved { from, to, option };
    pin(context, run, version, note);
    if context.level >= levels::RECEIVES_FOLLOW_CODE && run.is_live() && run.is_receiving() {
        run.wake(context.now); // the new code may receive other requests
    }
    Ok(())
}

/// Gives a run another version, with a note in its journal.
pub fn pin<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    version: &VersionRow,
    note: Note,
) {
    run.version = version.version;
    run.queue = version.queue.clone();
    run.driver.forget_cached(); // the worker that keeps the function in memory has the old code
    if context.level >= levels::MOVE_FORGETS_REFUSALS {
        run.worker_failures.forget_refusals(); // the same workers may have other code for this version
    }
    context.append_note(run, note);
    check_limits_again(context, run); // the other version may have the workers that its steps lacked
}

/// The other version has replayed exactly the rows that the command names. A step that the driver
/// executes has to be reported first, because the next driver would execute it again.
fn why_not_now(
    run: &Run,
    version: &VersionRow,
    command: &MoveRun,
    option: Option<MoveOption>,
) -> Option<&'static str> {
    if run.is_ending() {
        return Some("its function has ended, so it stays at its version");
    }
    if run.entity.is_some() && version.entity.is_none() {
        return Some("it is an entity, and that version has no handlers");
    }
    if option == Some(MoveOption::AtFold) {
        return None;
    }
    if run.entity.is_none() && version.entity.is_some() {
        return Some("it can become an entity only at a fold; move it with `--at-fold`");
    }
    if (run.generation, run.journal.next_seq) != (command.generation, command.journal_rows) {
        return Some("it has continued since its journal was replayed; repeat the move");
    }
    let is_busy = run.driver.lease.is_some() && run.local_steps_in_flight() > 0;
    is_busy.then_some("a worker is running its steps; repeat the move when they are done")
}
