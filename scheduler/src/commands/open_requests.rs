//! Gives the queued requests of a run to its function, and gives open requests their outcomes.
//!
//! Each open request gets exactly one outcome: from the function, from its caller, at a fold, or at the end of the run.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::settled_requests,
    entry::RequestReply,
    ids::{Name, OperationNo, RequestId, RunId},
    journal::Delivery,
    levels,
    reply::{Outcome, Status},
    rows::{Fault, Key, Rows, TypedRows},
    values::{
        request::{RequestInput, RequestOutcome},
        run::{OpenKind, Run},
        step::truncated,
        warning::Warning,
    },
};

/// Gives an operation the oldest queued request with one of these names.
pub fn receive<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    names: &[Name],
) -> Result<Option<Outcome>, Fault> {
    let Some(request) = run.open_requests.receive(names, operation) else {
        return Ok(None);
    };
    let name = request.name.clone();
    let RequestInput { id, input, .. } = input_of(context, &run.id, request.number)?;
    Ok(Some(Outcome::Request { name, id, input }))
}

/// Lets the open operations that wait for requests take queued ones. Returns their outcomes.
pub fn serve_receives<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<Vec<(OperationNo, Outcome)>, Fault> {
    let receives = run.receives();
    let receives: Vec<_> = receives.map(|(at, names)| (at, names.to_vec())).collect();
    let mut outcomes = Vec::new();
    for (operation, names) in receives {
        if let Some(outcome) = receive(context, run, operation, &names)? {
            run.open.remove(&operation);
            outcomes.push((operation, outcome));
        }
    }
    Ok(outcomes)
}

/// Gives open receives the names that they have in the code of the driver, which may be newer than the journal.
pub fn rename_receives<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    receives: &[(OperationNo, Vec<Name>)],
) -> Result<(), Fault> {
    if receives.is_empty() || context.level < levels::RELEASE_0_4_0 {
        return Ok(());
    }
    for (operation, new_names) in receives {
        if let Some(open) = run.open.get_mut(operation)
            && let OpenKind::Receive { names, .. } = &mut open.kind
        {
            names.clone_from(new_names);
        }
    }
    let outcomes = serve_receives(context, run)?;
    if !outcomes.is_empty() {
        context.deliver(run, Delivery::outcomes(outcomes));
    }
    Ok(())
}

/// Does nothing if the request has an outcome. So a second reply is ignored, and so is one after a restart.
pub fn reply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    id: &RequestId,
    reply: &RequestReply,
) -> Result<(), Fault> {
    let record = context.request(&run.id, id)?;
    let Some(record) = record.filter(|record| record.outcome.is_none()) else {
        return Ok(());
    };
    run.forget_failures_of_workers(); // an entity may have no steps
    settle(context, run, record.number, outcome_of(reply))
}

pub fn outcome_of(reply: &RequestReply) -> RequestOutcome {
    match reply {
        RequestReply::Value(value) => RequestOutcome::Replied(value.clone()),
        RequestReply::Refusal { code, message } => RequestOutcome::Refused {
            code: truncated(code),
            message: truncated(message),
        },
    }
}

/// Refuses the request that this operation has received, because the function cannot read its input.
pub fn refuse_unreadable<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    why: &str,
) -> Result<(), Fault> {
    let Some(request) = run.open_requests.received_by(operation).cloned() else {
        return Ok(());
    };
    run.add_warnings(&[Warning::of_unreadable_request(&request.name, why)]);
    let outcome = RequestOutcome::Refused {
        code: "INPUT_TYPE".to_owned(),
        message: truncated(why),
    };
    settle(context, run, request.number, outcome)
}

/// The function that begins after a fold does not know the requests that were received before. Queued ones stay.
pub fn settle_at_fold<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    let open = run.open_requests.list.iter();
    let received: Vec<_> = open.filter(|open| !open.is_queued()).cloned().collect();
    for request in received {
        run.add_warnings(&[Warning::of_missing_reply(&request.name, "has folded")]);
        let outcome = RequestOutcome::UnansweredAtFold;
        settle(context, run, request.number, outcome)?;
    }
    Ok(())
}

pub fn settle_at_end<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    status: Status,
) -> Result<(), Fault> {
    for request in run.open_requests.list.clone() {
        if request.is_queued() {
            settle(
                context,
                run,
                request.number,
                RequestOutcome::NotReceived(status),
            )?;
            continue;
        }
        if status == Status::Completed {
            run.add_warnings(&[Warning::of_missing_reply(&request.name, "has returned")]);
        }
        settle(
            context,
            run,
            request.number,
            RequestOutcome::Unanswered(status),
        )?;
    }
    Ok(())
}

/// Gives the open request with this number its outcome.
pub fn settle<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
    outcome: RequestOutcome,
) -> Result<(), Fault> {
    let RequestInput { id, input, .. } = input_of(context, &run.id, number)?;
    let Some(record) = context.request(&run.id, &id)? else {
        return Err(Fault(format!("run {} lacks its request {id}", run.id)));
    };
    run.open_requests.remove(number, &input);
    context.delete(Key::OpenRequest(run.id.clone(), number));
    if let Some(entity) = &run.entity {
        settled_requests::remember_for(context, &run.id, entity.remember_ids)?;
    }
    let record = Arc::unwrap_or_clone(record);
    settled_requests::store(context, (&run.id, &id), record, outcome)
}

pub fn input_of<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &RunId,
    number: u64,
) -> Result<RequestInput, Fault> {
    let input = context.open_request(run, number)?;
    input.ok_or_else(|| Fault(format!("run {run} lacks its open request number {number}")))
}
