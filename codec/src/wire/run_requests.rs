//! Turns the requests that callers send to runs into commands, and describes their states.

use twox_hash::XxHash3_64;

use holdfast_proto::{json, trace::SpanContext, v1};
use holdfast_scheduler::{
    entry::{SendRequest, Start, WithdrawRequest},
    ids::{Digest, ParentSpan, RequestId, RunId},
    rows::{Fault, ReadRows, TypedRows},
    values::{
        dead_letter::is_mistake,
        leftover::SecondTry,
        outgoing::RequestTry,
        request::{RequestOutcome, Sender, SenderCall},
        run::Run,
    },
    views::{self, RequestView},
};

use super::{
    name,
    requests::{Checked, given_payload, invalid, payload, request_id},
    run_id, start, status_to_wire,
};

pub fn send(request: &v1::SendRequest) -> Checked<SendRequest> {
    let input = given_payload("input", payload("input", request.input.clone())?)?;
    // Programs in two languages write the same value in different ways.
    let digest = json::exact_digest(&input).unwrap_or_else(|| XxHash3_64::oneshot(&input));
    let start = request.start.as_ref();
    let parent = SpanContext::parse(&request.traceparent)
        .or_else(|| SpanContext::parse(&start?.traceparent));
    Ok(SendRequest {
        run: run_id(&request.run_id)?,
        name: name("name", &request.name)?,
        id: request_id(&request.request_id)?,
        input,
        digest: Digest(digest),
        parent: parent.map(|parent| ParentSpan(parent.to_bytes())),
        start: start.map(|start| start_of(request, start)).transpose()?,
        sender: request.sender.as_ref().map(sender).transpose()?,
        entity: (!request.entity.is_empty())
            .then(|| name("entity", &request.entity))
            .transpose()?,
    })
}

fn sender(sender: &v1::RequestSender) -> Checked<Sender> {
    let call = match (sender.only_starts, sender.waits) {
        (true, _) => SenderCall::Start,
        (false, true) => SenderCall::Request,
        (false, false) => SenderCall::Send,
    };
    Ok(Sender {
        run: run_id(&sender.run_id)?,
        call,
        this_try: RequestTry {
            number: sender.try_number,
            second_try: if sender.in_restart {
                SecondTry::BelowRestart
            } else {
                SecondTry::Retry
            },
            was_received: sender.was_received,
        },
    })
}

fn start_of(request: &v1::SendRequest, given: &v1::StartRequest) -> Checked<Box<Start>> {
    if given.signal.is_some() {
        let why = "a start has either a signal or a request";
        return Err(invalid("start.signal", why));
    }
    if given.overlap.is_some() {
        let why =
            "a request goes to the run with its ID, so its start cannot have a rule for overlaps";
        return Err(invalid("start.overlap", why));
    }
    payload("start.input", given.input.clone())?;
    let given = v1::StartRequest {
        run_id: request.run_id.clone(),
        request_id: String::new(),
        wait_ms: 0,
        ..given.clone()
    };
    start(&given).map(Box::new)
}

pub fn withdraw(request: &v1::WithdrawRequest) -> Checked<WithdrawRequest> {
    let (run, id) = identity(&request.run_id, &request.request_id)?;
    let try_number = request.try_number;
    Ok(WithdrawRequest {
        run,
        id,
        try_number,
    })
}

/// The run and the ID of a request.
pub fn identity(run: &str, id: &str) -> Checked<(RunId, RequestId)> {
    Ok((run_id(run)?, request_id(id)?))
}

/// The caller adds the position and the explanation.
pub fn status(run: &RunId, id: &RequestId, request: &RequestView) -> v1::RequestStatus {
    use v1::RequestState as State;
    let record = &request.record;
    let mut status = v1::RequestStatus {
        run_id: run.to_string(),
        request_id: id.to_string(),
        name: record.name.as_ref().map_or_default(ToString::to_string),
        generation: record.generation.0,
        stream_position: record.stream_position().to_string(),
        ..v1::RequestStatus::default()
    };
    let state = match &record.outcome {
        None if request.is_queued => State::Queued,
        None => State::Received,
        Some(RequestOutcome::Replied(reply)) => {
            status.reply = reply.clone();
            State::Replied
        }
        Some(RequestOutcome::Refused { code, message }) => {
            let (code, mut message) = (code.clone(), message.clone());
            status.dead_letter = record.is_dead_letter;
            status.mistake = record.is_mistake;
            if record.is_dead_letter && is_mistake(code.as_str()) {
                message.push_str("; the request is kept as a dead letter");
            }
            status.refusal = Some(v1::Failure { code, message });
            State::Refused
        }
        Some(RequestOutcome::Withdrawn) => State::Withdrawn,
        Some(RequestOutcome::NotReceived(end)) => {
            status.set_run_status(status_to_wire(*end));
            State::NotReceived
        }
        Some(RequestOutcome::Unanswered(end)) => {
            status.set_run_status(status_to_wire(*end));
            State::Unanswered
        }
        Some(RequestOutcome::UnansweredAtFold) => State::Unanswered,
    };
    status.set_state(state);
    status
}

/// The requests of a run that have no outcome, in the order of their arrival.
pub fn pending<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
) -> Result<Vec<v1::PendingRequest>, Fault> {
    let (mut pending, is_receiving) = (Vec::new(), run.is_receiving());
    for open in &run.open_requests.list {
        let (id, number) = (&run.id, open.number);
        let Some(stored) = rows.open_request(id, number)? else {
            return Err(Fault(format!("run {id} lacks its request number {number}")));
        };
        let state = if open.is_queued() {
            v1::RequestState::Queued
        } else {
            v1::RequestState::Received
        };
        pending.push(v1::PendingRequest {
            request_id: stored.id.to_string(),
            name: open.name.to_string(),
            state: state.into(),
            ignored: is_receiving && open.is_queued(),
            input_bytes: u32::try_from(stored.input.len()).unwrap_or(u32::MAX),
        });
    }
    Ok(pending)
}

pub(super) fn open_requests(run: &Run) -> Vec<v1::OpenRequests> {
    let by_name = views::request_counts(run).into_iter();
    let open = by_name.map(|(name, counts)| v1::OpenRequests {
        name: name.to_string(),
        queued: counts.queued,
        received: counts.received,
    });
    open.collect()
}
