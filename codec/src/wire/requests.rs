//! Checks requests of clients and messages of workers, and turns them into commands.

mod attributes;
mod children;
mod operations;
mod outcomes;
mod run_order;
mod sizes;
mod start_overlap;

use std::{borrow::Cow, fmt::Display};

use bytes::Bytes;
use twox_hash::XxHash3_64;

use holdfast_scheduler::{
    bounds,
    entry::EntitySpec,
    entry::{
        Advance, AnswerKind, AnswerWait, Attach, ChangeRun, Choice, CompleteStep, Deploy, IfEnded,
        LimitSpec, Operation, PauseWorkflow, Progress, RampVersion, RestartPoint, RestartRun,
        RetireVersion, RetryNow, ReturnLeases, SaveValue, SetLimit, Signal, Start, StatedOutcome,
        StepSelector, Warning, WorkflowFailure,
    },
    ids::{
        AdvanceNo, DeliveryNo, Digest, Fence, LimitName, Name, OperationNo, ParentSpan, ProcessId,
        Protocol, RequestId, RunId, SessionId, Token, Version,
    },
    time::{Millis, Timestamp},
    values::capacity::{Capacity, Share},
    values::step::truncated,
    values::step::truncated_to,
};

use holdfast_proto::{json, names, trace::SpanContext, v1};

use super::BadRequest;
pub use attributes::attributes;
use attributes::labels;
use operations::{operation, step_key};
pub use outcomes::report;
use outcomes::step_result;
use run_order::run_order;
pub(super) use sizes::{check_size, given_payload, payload};

pub(super) type Checked<T> = Result<T, BadRequest>;

pub(super) fn invalid(field: &'static str, why: impl ToString) -> BadRequest {
    BadRequest::Invalid {
        field,
        why: why.to_string(),
    }
}

/// The message has the text, because a worker registers many names at once.
fn valid<'a, T, E: Display>(
    field: &'static str,
    text: &'a str,
    parse: impl Fn(&'a str) -> Result<T, E>,
) -> Checked<T> {
    parse(text).map_err(|bad| match truncated_to(text, bounds::NAME_BYTES_MAX) {
        empty if empty.is_empty() => invalid(field, bad),
        text => invalid(field, format!("{bad}: {text:?}")),
    })
}

/// The normal form of a name that may come from data.
pub(super) fn name_from_data<'a>(
    field: &'static str,
    what: &str,
    text: &'a str,
) -> Checked<Cow<'a, str>> {
    valid(field, text, |text| names::parse(what, text))
}

fn required<T>(field: &'static str, value: Option<T>) -> Checked<T> {
    value.ok_or_else(|| invalid(field, "a value is required"))
}

/// Messages use 0 for a time span that was not given.
fn optional_span(ms: u64) -> Option<Millis> {
    (ms != 0).then_some(Millis(ms))
}

pub(super) fn request_id(text: &str) -> Checked<RequestId> {
    valid("request_id", text, RequestId::new)
}

/// The idempotency key, if the caller has sent one.
pub fn optional_request_id(text: &str) -> Checked<Option<RequestId>> {
    (!text.is_empty()).then(|| request_id(text)).transpose()
}

/// Accepts `~`, which marks the children of a run. Only [`start`] refuses it.
pub fn run_id(text: &str) -> Checked<RunId> {
    name_from_data("run_id", "a run id", text).map(|id| RunId::from_stored(&id))
}

pub fn name(field: &'static str, text: &str) -> Checked<Name> {
    valid(field, text, Name::new)
}

pub fn queue(field: &'static str, text: &str) -> Checked<Name> {
    name_from_data(field, "the name of a queue", text).map(|name| Name::from_stored(&name))
}

/// Whether an ID is free of the `~` of a child run. One `~` may end a serial key, or the name of a schedule.
fn may_be_started(request: &v1::StartRequest) -> bool {
    let Some((root, rest)) = request.run_id.split_once('~') else {
        return true;
    };
    let key = request.serial_key.as_deref();
    let is_key = key.is_some_and(|key| key.split('~').next() == Some(root));
    (is_key || rest.starts_with('/')) && !rest.contains('~')
}

pub fn start(request: &v1::StartRequest) -> Checked<Start> {
    if !may_be_started(request) {
        start_overlap::start_overlap(request)?; // a rule without a serial key is the likelier mistake
        return Err(invalid(
            "run_id",
            "the character ~ is reserved for child runs, except after the serial key of the run",
        ));
    }
    // Runs of the first release have the digest of their input as it was sent.
    let digest = match request.digest {
        0 => XxHash3_64::oneshot(&request.input),
        given => given,
    };
    let input = given_payload("input", request.input.clone())?;
    let value_digest = match request.exact_digest {
        0 => json::exact_digest(&input),
        given => Some(given),
    };
    let if_ended = match v1::IfEnded::try_from(request.if_ended) {
        Ok(v1::IfEnded::Unspecified | v1::IfEnded::ReturnResult) => IfEnded::ReturnResult,
        Ok(v1::IfEnded::Reject) => IfEnded::Reject,
        Ok(v1::IfEnded::NewGeneration) => IfEnded::NewGeneration,
        Ok(v1::IfEnded::RetryFailed) => IfEnded::RetryFailed,
        Err(_) => {
            return Err(invalid(
                "if_ended",
                format!("unknown value {}", request.if_ended),
            ));
        }
    };
    if request.wait_ms > 0 && if_ended != IfEnded::ReturnResult {
        return Err(invalid(
            "wait_ms",
            "this if_ended does not allow waiting; start the run first, then request its result",
        ));
    }
    let signal = request.signal.as_ref().map(|signal| -> Checked<_> {
        let id = valid("signal.signal_id", &signal.signal_id, RequestId::new)?;
        Ok((
            name("signal.name", &signal.name)?,
            id,
            given_payload("signal.payload", signal.payload.clone())?,
        ))
    });
    let mut warnings: Vec<Warning> = request.warnings.iter().map(warning).collect();
    Ok(Start {
        run: run_id(&request.run_id)?,
        workflow: name("workflow", &request.workflow)?,
        input,
        digest: Digest(digest),
        value_digest: value_digest.map(Digest),
        at: (request.at_unix_ms != 0).then_some(Timestamp(request.at_unix_ms)),
        timeout: optional_span(request.timeout_ms),
        if_ended,
        signal: signal.transpose()?,
        attributes: labels(request.attributes.clone(), &mut warnings)?,
        warnings,
        parent: SpanContext::parse(&request.traceparent)
            .map(|parent| ParentSpan(parent.to_bytes())),
        request: optional_request_id(&request.request_id)?,
        order: run_order(request)?,
    })
}

fn warning(warning: &v1::Warning) -> Warning {
    Warning::new(&warning.left_out, &warning.reason)
}

pub fn signal(request: v1::SignalRequest) -> Checked<Signal> {
    Ok(Signal {
        run: run_id(&request.run_id)?,
        name: name("name", &request.name)?,
        id: valid("signal_id", &request.signal_id, RequestId::new)?,
        payload: given_payload("payload", request.payload)?,
    })
}

pub fn token(field: &'static str, text: &str) -> Checked<Token> {
    let why = "a token has 32 hexadecimal digits; `holdfast wait list` shows the open ones";
    Token::parse(text).ok_or_else(|| invalid(field, why))
}

/// `request` has an answer that `FoundQuestion::interpret` has returned.
pub fn answer_wait(run: RunId, token: Token, request: v1::ResolveRequest) -> Checked<AnswerWait> {
    use v1::resolve_request::Answer;
    let by = request.by;
    check_size("by", by.len(), bounds::ANSWERED_BY_BYTES_MAX)?;
    let (payload, kind) = match required("answer", request.answer)? {
        Answer::Payload(payload) => (given_payload("the answer", payload)?, None),
        Answer::Verdict(_) => return Err(invalid("verdict", "it belongs to no wait")),
        Answer::Heartbeat(_) => (Bytes::new(), Some(AnswerKind::Heartbeat)),
        Answer::Failure(v1::Failure { code, .. }) if code.trim().is_empty() => {
            return Err(invalid(
                "code",
                "a failure needs a code, such as OUT_OF_STOCK",
            ));
        }
        Answer::Failure(v1::Failure { code, message }) => {
            let (code, message) = (truncated(&code), truncated(&message));
            (Bytes::new(), Some(AnswerKind::Failure { code, message }))
        }
    };
    Ok(AnswerWait {
        run,
        token,
        by,
        payload,
        kind,
    })
}

pub fn change(request: v1::ChangeRequest) -> Checked<ChangeRun> {
    check_size("reason", request.reason.len(), bounds::ERROR_TEXT_BYTES_MAX)?;
    let choice = match (request.same_as, request.as_new) {
        (0, false) => None,
        (0, true) => Some(Choice::New),
        (leftover, false) => Some(Choice::SameAs(leftover)),
        (_, true) => {
            return Err(invalid(
                "as_new",
                "a call is either new or the same as a leftover",
            ));
        }
    };
    Ok(ChangeRun {
        choice,
        run: run_id(&request.run_id)?,
        reason: request.reason,
        request: request_id(&request.request_id)?,
    })
}

pub fn retry(request: v1::RetryRequest) -> Checked<RetryNow> {
    let step = (!request.step.is_empty())
        .then(|| name("step", &request.step))
        .transpose()?;
    Ok(RetryNow {
        run: run_id(&request.run_id)?,
        step,
        request: request_id(&request.request_id)?,
    })
}

pub fn restart(request: v1::RestartRequest) -> Checked<RestartRun> {
    Ok(RestartRun {
        run: run_id(&request.run_id)?,
        from: restart_point(&request)?,
        request: request_id(&request.request_id)?,
    })
}

pub fn restart_point(request: &v1::RestartRequest) -> Checked<RestartPoint> {
    match (&request.from, request.from_failure) {
        (None, true) if request.earlier => Ok(RestartPoint::EarlierFailure),
        (_, false) if request.earlier => Err(invalid("earlier", "it needs `from_failure`")),
        (None, false) => Ok(RestartPoint::Beginning),
        (None, true) => Ok(RestartPoint::Failure),
        (Some(step), false) => Ok(RestartPoint::Step(step_selector("from", step)?)),
        (Some(_), true) => {
            let why = "name a step or restart from the failure, not both";
            Err(invalid("from", why))
        }
    }
}

fn step_selector(field: &'static str, text: &str) -> Checked<StepSelector> {
    Ok(match text.strip_prefix('#').map(str::parse) {
        Some(Ok(entry)) => StepSelector::Entry(OperationNo(entry)),
        Some(Err(_)) => {
            let why = "a number must follow #, as in #3 for entry 3 of the run";
            return Err(invalid(field, why));
        }
        // A divergence names the second call of a step `charge#1`.
        None if text.contains('#') => {
            let why = "use the name alone, or the number of its entry in the journal, as in #3";
            return Err(invalid(field, why));
        }
        None => StepSelector::Name(name(field, text)?),
    })
}

pub fn complete_step(request: v1::SettleStepRequest) -> Checked<CompleteStep> {
    use v1::settle_step_request::Outcome;
    for (field, text) in [("by", &request.by), ("reason", &request.reason)] {
        check_size(field, text.len(), bounds::ERROR_TEXT_BYTES_MAX)?;
    }
    let step = step_selector("step", &request.step)?;
    let outcome = match required("outcome", request.outcome)? {
        // The number of a step selects its undo only if there is no output, not even `null`.
        Outcome::Output(output) if output.is_empty() => StatedOutcome::Done(output),
        Outcome::Output(output) => StatedOutcome::Done(given_payload("output", output)?),
        Outcome::Failure(failure) if failure.code.is_empty() => {
            return Err(invalid("failure.code", "a value is required"));
        }
        Outcome::Failure(failure) => StatedOutcome::Failed {
            code: failure.code,
            message: failure.message,
        },
    };
    Ok(CompleteStep {
        run: run_id(&request.run_id)?,
        step,
        outcome,
        by: request.by,
        reason: request.reason,
        request: request_id(&request.request_id)?,
    })
}

pub fn deploy(request: v1::SetCurrentRequest) -> Checked<Deploy> {
    Ok(Deploy {
        workflow: name("name", &request.name)?,
        version: version(request.version)?,
        request: request_id(&request.request_id)?,
    })
}

pub fn ramp(request: v1::SetRampRequest) -> Checked<RampVersion> {
    Ok(RampVersion {
        workflow: name("name", &request.name)?,
        version: version(request.version)?,
        percent: request.percent,
        request: optional_request_id(&request.request_id)?,
    })
}

pub fn pause_workflow(request: v1::SetPausedRequest) -> Checked<PauseWorkflow> {
    Ok(PauseWorkflow {
        workflow: name("name", &request.name)?,
        is_paused: request.paused,
        request: optional_request_id(&request.request_id)?,
    })
}

pub fn retire(request: v1::RetireVersionRequest) -> Checked<RetireVersion> {
    Ok(RetireVersion {
        workflow: name("name", &request.name)?,
        version: version(request.version)?,
        request: optional_request_id(&request.request_id)?,
    })
}

pub fn set_limit(request: v1::SetLimitRequest) -> Checked<SetLimit> {
    Ok(SetLimit {
        name: limit_name("name", &request.name)?,
        spec: limit_spec(&required("spec", request.spec)?)?,
        request: request_id(&request.request_id)?,
    })
}

pub fn version(number: u32) -> Checked<Version> {
    if number == 0 {
        Err(invalid("version", "the first version is 1"))
    } else {
        Ok(Version(number))
    }
}

pub fn limit_name(field: &'static str, text: &str) -> Checked<LimitName> {
    name_from_data(field, "the name of a limit", text).map(|name| LimitName::from_stored(&name))
}

fn limit_spec(spec: &v1::LimitSpec) -> Checked<LimitSpec> {
    if spec.rate_count != 0 && spec.rate_per_ms == 0 {
        return Err(invalid(
            "spec.rate_per_ms",
            "a value is required together with rate_count",
        ));
    }
    let rate = (spec.rate_count != 0).then_some((spec.rate_count, Millis(spec.rate_per_ms)));
    let concurrency = (spec.concurrency != 0).then_some(spec.concurrency);
    Ok(LimitSpec {
        rate,
        burst: spec.burst.max(1),
        concurrency,
        share: None,
    })
}

pub fn attach(hello: &v1::Hello, protocol: Protocol) -> Checked<Attach> {
    let mut workflows = Vec::with_capacity(hello.workflows.len());
    let mut entities = Vec::new();
    for workflow in &hello.workflows {
        let (name, version) = (
            name("workflows.name", &workflow.name)?,
            version(workflow.version)?,
        );
        if let Some(entity) = &workflow.entity {
            entities.push((name.clone(), version, entity_spec(entity)?));
        }
        workflows.push((name, version));
    }
    let mut limits = Vec::with_capacity(hello.limits.len());
    for limit in &hello.limits {
        let spec = required("limits.spec", limit.spec)?;
        limits.push((limit_name("limits.name", &limit.name)?, limit_spec(&spec)?));
    }
    let steps = hello
        .steps
        .iter()
        .map(|step| name("steps", step))
        .collect::<Checked<_>>()?;
    let shapes = hello
        .workflows
        .iter()
        .map(|workflow| workflow.input_shape.clone());
    Ok(Attach {
        shapes: shapes.collect(),
        entities,
        session: (hello.session != 0).then_some(SessionId(hello.session)),
        process: valid("process", &hello.process, ProcessId::new)?,
        worker: name("name", &hello.name)?,
        queue: queue("queue", &hello.queue)?,
        workflows,
        steps,
        limits,
        slots: hello.slots,
        capacity: capacity(hello),
        build: build(&hello.build)?,
        protocol,
    })
}

/// Builds are named like tags and images, which have more kinds of characters than other names.
fn build(text: &str) -> Checked<Option<Name>> {
    if text.is_empty() {
        return Ok(None);
    }
    let build = name_from_data("build", "a build", text)?;
    Ok(Some(Name::from_stored(&build)))
}

fn capacity(hello: &v1::Hello) -> Option<Capacity> {
    let share = share(hello.share.unwrap_or_default());
    (hello.capacity > 0).then(|| Capacity::undivided(hello.capacity).with_newest(share))
}

pub fn share(share: v1::Share) -> Share {
    Share {
        places: share.places,
        number: share.number,
    }
}

fn entity_spec(entity: &v1::EntityRegistration) -> Checked<EntitySpec> {
    let handlers = entity
        .handlers
        .iter()
        .map(|handler| name("handlers", handler));
    Ok(EntitySpec {
        handlers: handlers.collect::<Checked<_>>()?,
        idle_timeout: optional_span(entity.idle_timeout_ms),
        remember_ids: optional_span(entity.remember_ids_ms),
    })
}

pub fn advance(advance: v1::Advance) -> Checked<Advance> {
    let failure = match (advance.diverged, advance.panicked) {
        (Some(diverged), _) => Some(WorkflowFailure::Diverged {
            key: step_key(required("diverged.key", diverged.key)?),
            expected: diverged.expected,
            got: diverged.got,
        }),
        (None, Some(panicked)) => Some(WorkflowFailure::Panicked(panicked.message)),
        (None, None) => None,
    };
    let operations = advance.intents.into_iter().map(operation);
    let operations = operations.collect::<Checked<Vec<Operation>>>()?;
    let needed = operations.iter().map(Operation::protocol).max();
    Ok(Advance {
        run: run_id(&advance.run)?,
        fence: Fence::from_wire(advance.fence),
        number: AdvanceNo(advance.number),
        seen: DeliveryNo(advance.delivery),
        results: advance
            .results
            .into_iter()
            .map(step_result)
            .collect::<Checked<_>>()?,
        operations,
        free_slots: advance.free_slots,
        failure,
        has_had_effect: advance.has_had_effect,
        // A node refuses what is newer than the protocol of the stream, whatever the message says.
        protocol: Protocol(advance.protocol).max(needed.unwrap_or(Protocol::FIRST)),
        unreadable: advance
            .unreadable
            .into_iter()
            .map(|answer| (OperationNo(answer.entry), answer.why))
            .collect(),
        warnings: advance.warnings.iter().map(warning).collect(),
        more: advance.more,
        receives: advance
            .receives
            .iter()
            .map(replayed_receive)
            .collect::<Checked<_>>()?,
        upgrades: advance.upgrades,
    })
}

fn replayed_receive(receive: &v1::ReplayedReceive) -> Checked<(OperationNo, Vec<Name>)> {
    let names = receive.names.iter().map(|text| name("names", text));
    Ok((OperationNo(receive.entry), names.collect::<Checked<_>>()?))
}

pub fn progress(progress: v1::Progress) -> Checked<Progress> {
    check_size(
        "progress",
        progress.progress.len(),
        bounds::PROGRESS_BYTES_MAX,
    )?;
    Ok(Progress {
        run: run_id(&progress.run)?,
        operation: OperationNo(progress.entry),
        fence: Fence::from_wire(progress.fence),
        progress: progress.progress,
    })
}

pub fn save(save: v1::Save) -> Checked<SaveValue> {
    check_size("the saved value", save.value.len(), bounds::SAVED_BYTES_MAX)?;
    if save.value.is_empty() {
        return Err(invalid("value", "must not be empty")); // in a grant it means that there is none
    }
    json::check_depth(&save.value).map_err(|why| invalid("value", why))?;
    Ok(SaveValue {
        run: run_id(&save.run)?,
        operation: OperationNo(save.entry),
        fence: Fence::from_wire(save.fence),
        number: save.number,
        value: save.value,
    })
}

/// `session` is that of the worker.
pub fn return_leases(returned: v1::Return, session: SessionId) -> Checked<ReturnLeases> {
    let run = |run: &v1::HeldRun| Ok((run_id(&run.run)?, Fence::from_wire(run.fence)));
    let step = |step: &v1::HeldStep| {
        Ok((
            run_id(&step.run)?,
            OperationNo(step.entry),
            Fence::from_wire(step.fence),
        ))
    };
    Ok(ReturnLeases {
        runs: returned.runs.iter().map(run).collect::<Checked<_>>()?,
        steps: returned.steps.iter().map(step).collect::<Checked<_>>()?,
        unbegun: returned.unbegun,
        rest_of: returned.rest.then_some(session),
        stopped: returned.stopped.into_iter().map(Fence::from_wire).collect(),
    })
}

#[cfg(test)]
mod tests;
