//! `SendRequest` and `WithdrawRequest`: what callers do with requests to a run.
//!
//! The replies say only that the command was accepted. The caller reads the outcome from the row under `Key::Request`.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        calls::{idempotency::key_reused, run_status},
        entities,
        leases::lost_lease::lose_driver_lease,
        requests::{
            dead_letters::{self, Refusal},
            open_requests, settled_requests,
        },
        runs::ending::store_or_finish,
        second_tries::handlers,
        starts::start,
    },
    entry::{IfEnded, SendRequest, Start, WithdrawRequest},
    ids::{BatchPlace, Generation, Name, RequestId, RunId},
    journal::Delivery,
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        cluster_call::CallTarget,
        outgoing::RequestTry,
        request::{OpenRequest, RequestInput, RequestOutcome, RequestRecord, Sender, SenderCall},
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
    let start = request.start.as_deref();
    if let Some(start) = start.filter(|_| is_from(context, request, SenderCall::Start)) {
        return start::apply(context, start);
    }
    let run = views::run(context, &request.run)?;
    if let Some(AnyRun::Live(run)) = &run
        && let Some(rejected) = check_workflow(context, request, run)
    {
        return Ok(rejected.into());
    }
    let stored = context.request(&request.run, &request.id)?;
    let stored = stored.as_deref();
    let mut first = settled_requests::remembered(context, &request.run, stored)?;
    let try_number = try_of(context, request).number;
    if let Some(earlier) = first.filter(|first| first.try_number < try_number) {
        if !earlier.can_be_tried_again(run.as_ref().is_some_and(AnyRun::is_entity)) {
            note_try(context, (&request.run, &request.id), earlier, try_number);
            return Ok(Reply::Done);
        }
        first = None;
    }
    if let Some(first) = first {
        // A person may have said that a second try with another input is the same request.
        let has_same_input = first.digest == request.digest || first.try_number > 0;
        let is_same = |name| name == &request.name && has_same_input;
        if !first.name.as_ref().is_none_or(is_same) {
            let target = CallTarget::Run(request.run.clone());
            return Ok(key_reused(target, &request.id).into());
        }
        if first.is_dead_letter && is_from(context, request, SenderCall::Send) {
            return dead_letters::by_hand::send_again(context, &request.run, &request.id);
        }
        if start.is_none() || !first.can_be_sent_again() {
            return Ok(Reply::Done);
        }
    }
    let begins = |start, run| start::begins_generation(start, run, context.level);
    match (&run, start) {
        (Some(AnyRun::Live(run)), _) => send_to_open_run(context, request, stored, run),
        (None, None) => Ok(Rejected::NoSuchRun(request.run.clone()).into()),
        (None, Some(start)) => start_and_send(context, request, stored, start),
        (Some(AnyRun::Final(run)), _) if keeps_send(context, request, run) => {
            let input = input_of(context, request);
            let record = new_record(context, request, stored, run.generation);
            let refusal = Refusal::of_stopped_entity(run.end.status());
            dead_letters::store_refusal(context, (&**run).into(), input, record, &refusal)?;
            Ok(Reply::Done)
        }
        (Some(AnyRun::Final(run)), Some(start)) if run.entity_state.is_some() => {
            send_to_ended_entity(context, request, stored, start, run)
        }
        (Some(AnyRun::Final(run)), Some(start)) if begins(start, run) => {
            start_and_send(context, request, stored, start)
        }
        (Some(AnyRun::Final(_)), _) if first.is_some() => Ok(Reply::Done),
        (Some(AnyRun::Final(run)), _) => send_to_ended_run(context, request, stored, run),
    }
}

fn check<R: Rows>(context: &ApplyContext<'_, R>, request: &SendRequest) -> Option<Rejected> {
    if context.level < levels::REQUESTS_AND_STREAMS {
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

fn sender_of<'r, R: Rows>(
    context: &ApplyContext<'_, R>,
    request: &'r SendRequest,
) -> Option<&'r Sender> {
    request
        .sender
        .as_ref()
        .filter(|_| context.level >= levels::DEAD_LETTERS)
}

fn try_of<R: Rows>(context: &ApplyContext<'_, R>, request: &SendRequest) -> RequestTry {
    let sender = request
        .sender
        .as_ref()
        .filter(|_| context.level >= levels::SECOND_TRIES);
    sender.map_or_default(|sender| sender.this_try)
}

/// The sender takes the outcome that the request has or gets. So a late call of this try must not begin another one.
fn note_try<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    (run, id): (&RunId, &RequestId),
    record: &RequestRecord,
    try_number: u32,
) {
    let record = RequestRecord {
        try_number,
        ..record.clone()
    };
    context.put(
        Key::Request(run.clone(), id.clone()),
        Row::Request(Arc::new(record)),
    );
}

fn is_from<R: Rows>(
    context: &ApplyContext<'_, R>,
    request: &SendRequest,
    call: SenderCall,
) -> bool {
    sender_of(context, request).is_some_and(|sender| sender.call == call)
}

/// Refuses a request that is meant for another workflow than that of the run.
fn check_workflow<R: Rows>(
    context: &ApplyContext<'_, R>,
    request: &SendRequest,
    run: &Run,
) -> Option<Rejected> {
    if request
        .start
        .as_ref()
        .is_some_and(|start| start.workflow != run.workflow)
    {
        return Some(Rejected::IdConflict(run.id.clone()));
    }
    let meant = request
        .entity
        .as_ref()
        .filter(|meant| **meant != run.workflow)?;
    (run.entity.is_some() && context.level >= levels::ENTITY_KIND_CHECKED)
        .then(|| other_entity(&run.id, &run.workflow, meant))
}

pub fn other_entity(run: &RunId, actual: &Name, meant: &Name) -> Rejected {
    Rejected::Invalid(format!(
        "run {run} belongs to {actual}, not to {meant}; put the kind of an entity into its ID, as in {meant}-{run}"
    ))
}

pub fn overflow(run: &Run) -> Rejected {
    let open = &run.open_requests;
    Rejected::RequestOverflow {
        run: run.id.clone(),
        requests: u32::try_from(open.list.len()).unwrap_or(u32::MAX),
        bytes: open.bytes,
    }
}

fn send_to_open_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    stored: Option<&RequestRecord>,
    run: &Run,
) -> Result<Reply, Fault> {
    let open = &run.open_requests;
    let is_awaited = || {
        context.level >= levels::FULL_QUEUE_ADMITS_AWAITED
            && run.admits_past_queue(&request.name, &request.input)
    };
    let is_held_back = match sender_of(context, request) {
        Some(sender) => dead_letters::holds_back(context, run, sender)?,
        None => false,
    };
    if is_held_back || !open.has_room_for(&request.input) && !is_awaited() {
        return Ok(overflow(run).into());
    }
    let record = new_record(context, request, stored, run.generation);
    queue(context, request, run.clone(), record)?;
    Ok(Reply::Done)
}

/// The row of the request recognizes a repeat, so the start does not count towards `CALLS_PER_RUN_MAX`.
fn start_and_send<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    stored: Option<&RequestRecord>,
    start: &Start,
) -> Result<Reply, Fault> {
    let reply = start::start_or_attach(context, start)?;
    if let Some(run) = context.run(&request.run)? {
        let record = RequestRecord {
            has_started_run: true,
            ..new_record(context, request, stored, run.generation)
        };
        queue(context, request, Arc::unwrap_or_clone(run), record)?;
    }
    Ok(reply)
}

/// Whether this is a send to a stopped entity, which a person may restart.
fn keeps_send<R: Rows>(
    context: &ApplyContext<'_, R>,
    request: &SendRequest,
    run: &FinishedRun,
) -> bool {
    is_from(context, request, SenderCall::Send)
        && run.entity_state.is_some()
        && !run.forgotten
        && entities::refuse_if_stopped(run).is_some()
        && request
            .start
            .as_ref()
            .is_none_or(|start| start.workflow == run.workflow)
}

/// An entity that has ended itself begins again, whatever the start says. One that was stopped waits for a person.
fn send_to_ended_entity<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    stored: Option<&RequestRecord>,
    start: &Start,
    run: &FinishedRun,
) -> Result<Reply, Fault> {
    if let Some(rejected) = entities::refuse_if_stopped(run) {
        return Ok(rejected.into());
    }
    let start = Start {
        if_ended: IfEnded::NewGeneration,
        ..start.clone()
    };
    start_and_send(context, request, stored, &start)
}

/// The outcome is stored, so that a late repeat does not reach the next generation after the caller has given up.
fn send_to_ended_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    stored: Option<&RequestRecord>,
    run: &FinishedRun,
) -> Result<Reply, Fault> {
    let start = request.start.as_ref();
    if run.forgotten || start.is_some_and(|start| start.if_ended == IfEnded::Reject) {
        return run_status::not_open(context, &run.id);
    }
    if start.is_some_and(|start| start.workflow != run.workflow) {
        return Ok(Rejected::IdConflict(run.id.clone()).into());
    }
    let record = new_record(context, request, stored, run.generation);
    let outcome = RequestOutcome::NotReceived(run.end.status());
    settled_requests::store(context, (&run.id, &request.id), record, outcome)?;
    Ok(Reply::Done)
}

fn new_record<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    stored: Option<&RequestRecord>,
    generation: Generation,
) -> RequestRecord {
    RequestRecord {
        knows_leftovers: stored.is_some_and(|stored| stored.knows_leftovers),
        name: Some(request.name.clone()),
        digest: request.digest,
        try_number: try_of(context, request).number,
        has_leftovers: stored.is_some_and(|stored| stored.has_leftovers),
        ..RequestRecord::new(generation, context.next_place())
    }
}

fn input_of<R: Rows>(context: &ApplyContext<'_, R>, request: &SendRequest) -> RequestInput {
    RequestInput {
        id: request.id.clone(),
        input: request.input.clone(),
        arrived: if context.level >= levels::ORDER_OF_ARRIVAL {
            context.now
        } else {
            Timestamp(0)
        },
        sender: sender_of(context, request).map(|sender| Sender {
            this_try: RequestTry::default(), // the record has what is needed of it
            ..sender.clone()
        }),
    }
}

fn queue<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &SendRequest,
    mut run: Run,
    mut record: RequestRecord,
) -> Result<(), Fault> {
    if record.try_number > 0 && run.entity.is_some() {
        record.has_leftovers =
            handlers::prepare(context, &run, &request.id, try_of(context, request))?;
        record.knows_leftovers = true;
        // The driver may still work on the try that was withdrawn, and its commit names only the ID.
        if run.is_between_requests() && run.driver.lease.is_some() {
            lose_driver_lease(context, &mut run, "a request was tried again")?;
        }
    }
    let mut input = input_of(context, request);
    input.sender.take_if(|_| run.entity.is_none());
    let is_traced = run.entity.is_some() && context.level >= levels::REQUEST_SPANS;
    open_requests::add(context, &mut run, input, record).parent =
        request.parent.filter(|_| is_traced);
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
    if context.level < levels::RECEIVES_FOLLOW_CODE || !run.is_live() || !run.is_receiving() {
        return Ok(false);
    }
    let Some(cached) = run.driver.cached else {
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
    if context.level < levels::REQUESTS_AND_STREAMS {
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
    let try_number = if context.level >= levels::SECOND_TRIES {
        request.try_number
    } else {
        0
    };
    let mut record = context.request(&request.run, &request.id)?;
    if let Some(earlier) = record
        .as_mut()
        .filter(|record| record.try_number < try_number)
    {
        Arc::make_mut(earlier).try_number = try_number;
        if earlier.can_be_tried_again(run.is_entity()) {
            settled_requests::store(context, key, RequestRecord::clone(earlier), withdrawn)?;
            return Ok(Reply::Done);
        }
        note_try(context, key, earlier, try_number);
    }
    match (record, run) {
        (None, run) => {
            let record = RequestRecord {
                try_number,
                ..RequestRecord::new(run.generation(), BatchPlace(0))
            };
            settled_requests::store(context, key, record, withdrawn)?;
        }
        (Some(record), _) if record.try_number > try_number => {}
        (Some(record), _) if record.can_be_sent_again() => {
            settled_requests::store(context, key, Arc::unwrap_or_clone(record), withdrawn)?;
        }
        (Some(record), AnyRun::Live(run))
            if record.outcome.is_none()
                && run
                    .open_requests
                    .get(record.number)
                    .is_some_and(OpenRequest::can_be_withdrawn) =>
        {
            let mut run = Arc::unwrap_or_clone(run);
            open_requests::settle(context, &mut run, record.number, withdrawn)?;
            context.store_run(run);
        }
        (Some(_), _) => {}
    }
    Ok(Reply::Done)
}
