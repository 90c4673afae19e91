//! Gives the queued requests of a run to its function, and gives open requests their outcomes.
//!
//! Each open request gets exactly one outcome: from the function, from its caller, at a fold, or at the end of the run.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::second_tries::{self, Tried, handlers},
    commands::{
        entities::lasting::HandlerPast,
        requests::{
            dead_letters::{self, Refusal, retries},
            settled_requests,
        },
    },
    entry::RequestReply,
    ids::{Name, OperationNo, RequestId, RunId},
    journal::Delivery,
    levels, losses,
    reply::{Outcome, Status},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::leftover::SecondTry,
    values::{
        dead_letter::WorkerCode,
        request::{
            OpenRequest, RequestInput, RequestOutcome, RequestRecord, RequestSource, SenderCall,
            WhichTry,
        },
        run::{OpenKind, Run},
        step::truncated,
        warning::Warning,
    },
};

/// Stores a request as the last one of the queue.
pub fn add<'r, R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &'r mut Run,
    request: RequestInput,
    record: RequestRecord,
) -> &'r mut OpenRequest {
    let name = record.name.clone().expect("the request has arrived");
    let open = run.open_requests.push(name, &request.input);
    if request.sender.is_some() {
        open.source = RequestSource::Run;
    }
    if record.has_leftovers {
        open.which_try = WhichTry::Second;
    }
    let record = RequestRecord {
        number: open.number,
        is_mistake: false,
        ..record
    };
    context.put(
        Key::Request(run.id.clone(), request.id.clone()),
        Row::Request(Arc::new(record)),
    );
    context.put(
        Key::OpenRequest(run.id.clone(), open.number),
        Row::OpenRequest(request),
    );
    open
}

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
    if receives.is_empty() || context.level < levels::RECEIVES_FOLLOW_CODE {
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
    run.worker_failures.forget_all(); // an entity may have no steps
    settle(context, run, record.number, outcome_of(reply))
}

fn outcome_of(reply: &RequestReply) -> RequestOutcome {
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
    losses::add_dropped(
        context,
        (&*run).into(),
        Some(&request.name),
        "INPUT_TYPE",
        why,
    )?;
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
        if let Some(refusal) = refusal_at_end(context, run, &request, status)? {
            refuse(context, run, request.number, refusal)?;
            continue;
        }
        if !request.was_received() {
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
        let leftovers = handlers::leftovers(context, run, &request, None, SecondTry::Retry)?;
        let input = input_of(context, &run.id, request.number)?;
        settle(
            context,
            run,
            request.number,
            RequestOutcome::Unanswered(status),
        )?;
        handlers::keep(context, run, &request, &input, leftovers)?;
    }
    Ok(())
}

/// A stopped entity keeps the requests for which no caller waits: sends, and dead letters that were being retried.
fn refusal_at_end<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    open: &OpenRequest,
    status: Status,
) -> Result<Option<Refusal>, Fault> {
    let mut refusal = match open.source {
        RequestSource::DeadLetter => Refusal {
            is_mistake: true,
            ..Refusal::of_stopped_entity(status)
        },
        RequestSource::Run if is_send(&input_of(context, &run.id, open.number)?) => {
            Refusal::of_stopped_entity(status)
        }
        RequestSource::Run | RequestSource::Client => return Ok(None),
    };
    if !open.is_queued() {
        refusal.lasting_steps = HandlerPast::read(context, run)?.lasting_steps();
    }
    Ok(Some(refusal))
}

fn is_send(request: &RequestInput) -> bool {
    request
        .sender
        .as_ref()
        .is_some_and(|sender| sender.call == SenderCall::Send)
}

/// Refuses the open request of an entity with this number, which may become a dead letter.
pub fn refuse<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
    mut refusal: Refusal,
) -> Result<(), Fault> {
    if context.level < levels::DEAD_LETTERS {
        return settle(context, run, number, refusal.outcome());
    }
    let open = run
        .open_requests
        .get(number)
        .expect("the request is open")
        .clone();
    let leftovers =
        handlers::leftovers(context, run, &open, Some(&refusal.code), SecondTry::Retry)?;
    let (request, record) = remove(context, run, number)?;
    refusal.is_retry =
        open.source == RequestSource::DeadLetter && context.level >= levels::REFUSED_RETRIES_KEPT;
    refusal
        .refused_by
        .take_if(|_| open.is_overtaken || !is_send(&request));
    if let Some(session) = refusal.refused_by {
        let version = run.version;
        retries::wait_for_change(run, WorkerCode { version, session }, record.place);
    }
    dead_letters::store_refusal(context, (&*run).into(), request.clone(), record, &refusal)?;
    handlers::keep(context, run, &open, &request, leftovers)
}

/// Gives the open request with this number its outcome.
pub fn settle<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
    outcome: RequestOutcome,
) -> Result<(), Fault> {
    let is_handled = matches!(outcome, RequestOutcome::Replied(_));
    if is_handled {
        retries::note_handled(context, run, number)?;
    }
    let (request, mut record) = remove(context, run, number)?;
    if is_handled && std::mem::take(&mut record.has_leftovers) {
        let tried = Tried::request(&run.id, &request.id);
        second_tries::finish(context, run, &tried, record.name.as_ref())?;
    }
    settled_requests::store(context, (&run.id, &request.id), record, outcome)
}

fn remove<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
) -> Result<(RequestInput, RequestRecord), Fault> {
    let request = input_of(context, &run.id, number)?;
    let record = record_of(context, &run.id, &request.id)?;
    run.open_requests.remove(number, &request.input);
    context.delete(Key::OpenRequest(run.id.clone(), number));
    if let Some(entity) = &run.entity {
        settled_requests::remember_for(context, &run.id, entity.remember_ids)?;
    }
    Ok((request, record))
}

pub fn record_of<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &RunId,
    id: &RequestId,
) -> Result<RequestRecord, Fault> {
    let record = context.request(run, id)?.map(Arc::unwrap_or_clone);
    record.ok_or_else(|| Fault(format!("run {run} lacks its request {id}")))
}

pub fn input_of<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &RunId,
    number: u64,
) -> Result<RequestInput, Fault> {
    let input = context.open_request(run, number)?;
    input.ok_or_else(|| Fault(format!("run {run} lacks its open request number {number}")))
}
