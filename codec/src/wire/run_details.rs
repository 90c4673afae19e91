//! Adds to the description of a run what only a person needs, and what would slow down each wait for a result.

use holdfast_proto::v1;
use holdfast_scheduler::{
    commands::{entities::lasting::HandlerPast, second_tries},
    ids::RunId,
    rows::{Fault, ReadRows, TypedRows},
    views::{self, AnyRun, Reader},
};

use super::{leftovers, lists::run_error};

const DELAYED_MAX: usize = 20;

pub fn add<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    run: &AnyRun,
    reader: &Reader,
    description: &mut v1::RunDescription,
) -> Result<(), Fault> {
    description.losses = views::losses(rows, id, reader)?
        .iter()
        .map(run_error)
        .collect();
    description.current_version = rows
        .workflow(run.workflow())?
        .map_or(0, |workflow| workflow.version_for(id).0);
    if let (AnyRun::Live(run), Some(entity)) = (run, &mut description.entity)
        && run.request_in_progress().is_some()
    {
        entity.lasting_steps = HandlerPast::read(rows, run)?.lasting_steps();
    }
    if let AnyRun::Live(run) = run {
        description.leftovers = leftovers::describe(&second_tries::shown_of(rows, run)?, true);
        description.unmatched = run.tries.unmatched.as_deref().map(leftovers::unmatched);
    }
    add_delayed(rows, id, description)
}

/// Adds the requests for later that one partition has.
pub fn add_delayed<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    description: &mut v1::RunDescription,
) -> Result<(), Fault> {
    let listed = &mut description.delayed_requests;
    for (key, request) in views::delayed_requests(rows, id, DELAYED_MAX)? {
        listed.push(v1::DelayedRequest {
            name: request.spec.name.to_string(),
            sender_run_id: request.sender.to_string(),
            target_run_id: request.spec.run.to_string(),
            due_unix_ms: key.due.0,
        });
    }
    listed.sort_by_key(|request| request.due_unix_ms);
    listed.truncate(DELAYED_MAX);
    Ok(())
}
