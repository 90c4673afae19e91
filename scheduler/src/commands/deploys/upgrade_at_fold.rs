//! Lets a run take another version of its workflow at a fold, where nothing but its state has to fit the new code.

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    commands::{deploys::move_run::pin, entities, starts::start::version_for},
    entry::{Advance, Warning},
    levels,
    rows::{Fault, Rows, TypedRows},
    values::{note::Note, run::Run},
};

/// Changes the version of a run that has just folded, if an operator or its function has asked for that. The choice of
/// the operator comes first.
pub fn upgrade<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
    state: &Bytes,
) -> Result<(), Fault> {
    if context.level < levels::UPGRADE_AT_FOLD {
        return Ok(());
    }
    let version = match run.journal.take_planned_move() {
        Some(number) => {
            let version = context.version(&run.workflow, number)?;
            if version.is_none() {
                let reason = "this version was retired before the run has folded";
                run.add_warnings(&[Warning::new(&format!("move to v{number}"), reason)]);
            }
            version
        }
        None if advance.upgrades => version_for(context, &run.workflow, &run.id)?,
        None => None,
    };
    let Some(version) = version.filter(|version| version.version != run.version) else {
        return Ok(());
    };
    if version.entity.is_some() && run.children.open > 0 {
        // The end of the first request would cancel them.
        let reason = "the run becomes an entity at its first fold without open child runs";
        run.add_warnings(&[Warning::new(
            &format!("move to v{}", version.version),
            reason,
        )]);
        run.journal.plan_move(Some(version.version));
        return Ok(());
    }
    let (from, to) = (run.version, version.version);
    let note = Note::MovedAtFold { from, to };
    pin(context, run, &version, note);
    run.journal.guard_state();
    entities::versions::hand_over(context, run, &version, state)
}
