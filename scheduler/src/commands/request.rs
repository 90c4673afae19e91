//! `SendRequest` and `WithdrawRequest`: what callers do with requests to a run.
//!
//! The replies say only that the command was accepted. The caller reads the outcome from the row under `Key::Request`.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::entities,
    commands::{
        ending::store_or_finish, idempotency::key_reused, open_requests, run_status,
        settled_requests, start,
    },
    entry::{IfEnded, SendRequest, Start, WithdrawRequest},
    ids::{BatchPlace, Digest, Generation},
    journal::Delivery,
    levels,
    reply::End,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        cluster_call::CallTarget,
        request::{RequestInput, RequestOutcome, RequestRecord},
        run::{FinishedRun, Run},
    },
    views::{self, AnyRun},
};

/// The reply is `Started` if the request has started its run, and otherwise `Done`.
pub fn send<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
) -> Result<Reply, Fault> {
    if let Some(rejected) = check(context, request) {
        return Ok(rejected.into());
    }
    let run = views::run(context, &request.run)?;
    let start = request.start.as_deref();
    if let (Some(start), Some(AnyRun::Live(run))) = (start, &run)
        && run.workflow != start.workflow
    {
        return Ok(Rejected::IdConflict(request.run.clone()).into());
    }
    let first = settled_requests::remembered(context, &request.run, &request.id)?;
    if let Some(first) = &first {
        let is_same = |name| (name, first.digest) == (&request.name, request.digest);
        if !first.name.as_ref().is_none_or(is_same) {
            let target = CallTarget::Run(request.run.clone());
            return Ok(key_reused(target, &request.id).into());
        }
        if start.is_none() || !first.can_be_sent_again() {
            return Ok(Reply::Done);
        }
    }
    let begins = |start, run| start::begins_generation(start, run, context.level);
    match (&run, start) {
        (Some(AnyRun::Live(run)), _) => send_to_open_run(context, request, run),
        (None, None) => Ok(Rejected::NoSuchRun(request.run.clone()).into()),
        (None, Some(start)) => start_and_send(context, request, start),
        (Some(AnyRun::Final(run)), Some(start)) if run.entity_state.is_some() => {
            send_to_ended_entity(context, request, start, run)
        }
        (Some(AnyRun::Final(run)), Some(start)) if begins(start, run) => {
            start_and_send(context, request, start)
        }
        (Some(AnyRun::Final(_)), _) if first.is_some() => Ok(Reply::Done),
        (Some(AnyRun::Final(run)), _) => send_to_ended_run(context, request, run),
    }
}

fn check<R: Rows>(context: &ApplyContext<'_, R>, request: &SendRequest) -> Option<Rejected> {
    if context.level < levels::RELEASE_0_3_0 {
        return Some(Rejected::needs_requests_and_streams());
    }
    let bytes = request.input.len();
    if bytes > bounds::INLINE_PAYLOAD_BYTES_MAX {
        return Some(Rejected::payload_too_large("the request's input", bytes));
    }
    let start = request.start.as_ref()?;
    let why = "the start of a request has the same run, and no signal";
    (start.run != request.run || start.signal.is_some()).then(|| Rejected::Invalid(why.to_owned()))
}

fn send_to_open_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    run: &Run,
) -> Result<Reply, Fault> {
    let open = &run.open_requests;
    let is_awaited = || {
        context.level >= levels::RELEASE_0_4_0
            && run.admits_past_queue(&request.name, &request.input)
    };
    if !open.has_room_for(&request.input) && !is_awaited() {
        let overflow = Rejected::RequestOverflow {
            run: run.id.clone(),
            requests: u32::try_from(open.list.len()).unwrap_or(u32::MAX),
            bytes: open.bytes,
        };
        return Ok(overflow.into());
    }
    let record = new_record(context, request, run.generation);
    queue(context, request, run.clone(), record)?;
    Ok(Reply::Done)
}

/// The row of the request recognizes a repeat, so the start does not count towards `CALLS_PER_RUN_MAX`.
fn start_and_send<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    start: &Start,
) -> Result<Reply, Fault> {
    let reply = start::start_or_attach(context, start)?;
    if let Some(run) = context.run(&request.run)? {
        let record = RequestRecord {
            has_started_run: true,
            ..new_record(context, request, run.generation)
        };
        queue(context, request, Arc::unwrap_or_clone(run), record)?;
    }
    Ok(reply)
}

/// An entity that has ended itself begins again, whatever the start says. One that was stopped waits for a person.
fn send_to_ended_entity<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    start: &Start,
    run: &FinishedRun,
) -> Result<Reply, Fault> {
    if !matches!(run.end, End::Completed(_)) {
        let why = if run.forgotten {
            "the retention period of the entity is over, and its state is deleted; use another ID, or start it as a new generation"
        } else {
            "the entity takes no requests until `holdfast run restart` continues it with its state"
        };
        let (run, status, why) = (run.id.clone(), run.end.status(), why.to_owned());
        return Ok(Rejected::NotNow { run, status, why }.into());
    }
    let start = Start {
        if_ended: IfEnded::NewGeneration,
        ..start.clone()
    };
    start_and_send(context, request, &start)
}

/// The outcome is stored, so that a late repeat does not reach the next generation after the caller has given up.
fn send_to_ended_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    run: &FinishedRun,
) -> Result<Reply, Fault> {
    let start = request.start.as_ref();
    if run.forgotten || start.is_some_and(|start| start.if_ended == IfEnded::Reject) {
        return run_status::not_open(context, &run.id);
    }
    if start.is_some_and(|start| start.workflow != run.workflow) {
        return Ok(Rejected::IdConflict(run.id.clone()).into());
    }
    let record = new_record(context, request, run.generation);
    let outcome = RequestOutcome::NotReceived(run.end.status());
    settled_requests::store(context, (&run.id, &request.id), record, outcome)?;
    Ok(Reply::Done)
}

fn new_record<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    generation: Generation,
) -> RequestRecord {
    RequestRecord {
        name: Some(request.name.clone()),
        digest: request.digest,
        generation,
        place: context.next_place(),
        has_started_run: false,
        number: 0,
        outcome: None,
    }
}

fn queue<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    mut run: Run,
    record: RequestRecord,
) -> Result<(), Fault> {
    let number = run.open_requests.push(request.name.clone(), &request.input);
    let input = RequestInput {
        id: request.id.clone(),
        input: request.input.clone(),
        arrived: if context.level >= levels::RELEASE_0_4_0 {
            context.now
        } else {
            Timestamp(0)
        },
    };
    let key = Key::OpenRequest(run.id.clone(), number);
    context.put(key, Row::OpenRequest(input));
    let key = Key::Request(run.id.clone(), request.id.clone());
    let record = RequestRecord { number, ..record };
    context.put(key, Row::Request(Arc::new(record)));
    let outcomes = open_requests::serve_receives(context, &mut run)?;
    if !outcomes.is_empty() {
        context.deliver(&mut run, Delivery::outcomes(outcomes));
    } else if may_have_new_names(context, &run)? {
        run.wake(context.now);
    }
    entities::prepare_next(context, &mut run)?;
    store_or_finish(context, run)
}

/// Whether the worker that has opened the receives of a run is gone. The code of the next one may receive more.
fn may_have_new_names<R: Rows>(context: &ApplyContext<'_, R>, run: &Run) -> Result<bool, Fault> {
    if context.level < levels::RELEASE_0_4_0 || !run.is_live() || !run.is_receiving() {
        return Ok(false);
    }
    let Some(cached) = run.cached else {
        return Ok(true);
    };
    Ok(context
        .session(cached.session)?
        .is_none_or(|session| session.leaving))
}

/// A request that has not arrived yet is remembered as withdrawn, because it may still be on its way.
pub fn withdraw<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &WithdrawRequest,
) -> Result<Reply, Fault> {
    if context.level < levels::RELEASE_0_3_0 {
        return Ok(Rejected::needs_requests_and_streams().into());
    }
    let run = match views::run(context, &request.run)? {
        Some(AnyRun::Final(run)) if run.forgotten => None,
        run => run,
    };
    let Some(run) = run else {
        return run_status::not_open(context, &request.run);
    };
    let (key, withdrawn) = ((&request.run, &request.id), RequestOutcome::Withdrawn);
    match (context.request(&request.run, &request.id)?, run) {
        (None, run) => {
            let record = RequestRecord {
                name: None,
                digest: Digest(0),
                generation: run.generation(),
                place: BatchPlace(0),
                has_started_run: false,
                number: 0,
                outcome: None,
            };
            settled_requests::store(context, key, record, withdrawn)?;
        }
        (Some(record), _) if record.can_be_sent_again() => {
            settled_requests::store(context, key, Arc::unwrap_or_clone(record), withdrawn)?;
        }
        (Some(record), AnyRun::Live(run))
            if record.outcome.is_none() && run.open_requests.is_queued(record.number) =>
        {
            let mut run = Arc::unwrap_or_clone(run);
            open_requests::settle(context, &mut run, record.number, withdrawn)?;
            context.store_run(run);
        }
        (Some(_), _) => {}
    }
    Ok(Reply::Done)
}
