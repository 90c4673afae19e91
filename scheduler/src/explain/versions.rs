//! Explains that workers have a newer version than a run waits for.

use crate::{
    ids::Version,
    rows::{Fault, ReadRows, TypedRows},
    shell,
    values::run::Run,
    views,
};

/// What to do for a run whose version no worker serves. Empty if no worker has a newer one.
pub(super) fn advise_rollout<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    awaited: Version,
) -> Result<String, Fault> {
    let name = &run.workflow;
    let sessions = views::sessions(rows)?;
    let served = sessions.iter().filter(|session| !session.leaving);
    let served = served.flat_map(|session| &session.workflows);
    let served = served.filter_map(|(workflow, version)| (workflow == name).then_some(*version));
    let newest = served.max().filter(|newest| *newest > awaited);
    let Some((newest, workflow)) = newest.zip(rows.workflow(name)?) else {
        return Ok(String::new());
    };
    if workflow.current < newest && workflow.rolled_back_from >= Some(newest) {
        return Ok(format!("; workers have v{newest}, which was rolled back"));
    }
    let id = shell::operand(run.id.as_str());
    let target = shell::operand(&format!("{name}@v{newest}"));
    let move_run = format!("`holdfast deploy move {id} {target}` moves this run");
    Ok(if workflow.current < newest {
        format!(
            "; workers have v{newest}, which is not rolled out: `holdfast deploy set {target}` gives it the new runs, and {move_run}"
        )
    } else {
        format!("; workers have v{newest}: {move_run}")
    })
}
