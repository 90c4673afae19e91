//! Checks the operations that workflow functions request, and turns them into operations.

use holdfast_proto::v1;
use holdfast_scheduler::{
    bounds,
    entry::{
        Certainty, Fallible, GiveUp, MapSpec, Operation, OperationKind, RequestReply, RetryPolicy,
        StepSpec, TimerSpec, Withdrawal,
    },
    entry::{Commit, HandledRequest, RequestSpec, StateChange},
    ids::{Digest, Name, OperationNo, StepKey},
    time::{Millis, Timestamp},
    values::outgoing::RequestTry,
    values::step::{truncated, truncated_to},
};

use super::{
    Checked,
    attributes::attribute,
    children::child_spec,
    invalid, limit_name, name, optional_span, queue, request_id, required, run_id,
    sizes::{large_payload, payload},
    token,
};

pub(super) fn step_key(key: v1::StepKey) -> StepKey {
    StepKey {
        scope: key.scope.into(),
        name: key.name.into(),
        occurrence: key.occurrence,
    }
}

pub(super) fn operation(operation: v1::Intent) -> Checked<Operation> {
    use v1::intent::Kind;
    let kind = match required("intent", operation.kind)? {
        Kind::Step(step) => OperationKind::Step(step_spec(step)?),
        Kind::Child(child) => OperationKind::Child(child_spec(child)?),
        Kind::Map(map) => OperationKind::Map(Box::new(map_spec(map)?)),
        Kind::Timer(timer) if timer.at_unix_ms != 0 => {
            OperationKind::Timer(TimerSpec::At(Timestamp(timer.at_unix_ms)))
        }
        Kind::Timer(timer) => OperationKind::Timer(TimerSpec::After(Millis(timer.delay_ms))),
        Kind::Wait(wait) => OperationKind::Wait {
            signal: name("wait.signal", &wait.signal)?,
            timeout: optional_span(wait.timeout_ms),
            ask: (!wait.ask.is_empty()).then(|| question(&wait.ask)),
            token: (!wait.token.is_empty())
                .then(|| token("wait.token", &wait.token))
                .transpose()?,
            yes_or_no: wait.yes_or_no,
            shape: (!wait.shape.is_empty()).then(|| wait.shape.into()),
            fallible: wait.fallible.then(|| Fallible {
                heartbeat: optional_span(wait.heartbeat_ms),
            }),
        },
        Kind::Receive(receive) => receive_operation(&receive)?,
        Kind::Reply(reply) => reply_operation(reply)?,
        Kind::Emit(emit) => OperationKind::Emit {
            stream: name("emit.stream", &emit.stream)?,
            pieces: payload("a batch of a stream", emit.pieces)?,
        },
        Kind::Record(value) => OperationKind::Record(payload("a recorded value", value)?),
        Kind::Publish(publish) => OperationKind::Publish {
            view: name("publish.view", &publish.view)?,
            value: payload("a view's value", publish.value)?,
        },
        Kind::SetAttribute(change) => {
            let (name, value) = attribute(change)?;
            OperationKind::SetAttribute { name, value }
        }
        Kind::Withdraw(withdrawal) => {
            let children = withdrawal.child_runs.iter().map(|id| run_id(id));
            OperationKind::Withdraw(Withdrawal {
                operations: withdrawal.operations.into_iter().map(OperationNo).collect(),
                waits: withdrawal.waits.into_iter().map(OperationNo).collect(),
                children: children.collect::<Checked<_>>()?,
            })
        }
        Kind::UndoTo(mark) => OperationKind::UndoTo(OperationNo(mark)),
        Kind::Fold(state) => OperationKind::Fold(large_payload("the state of a fold", state)?),
        Kind::Handle(request) => OperationKind::Handle(Box::new(handled_request(request)?)),
        Kind::Commit(intent) => OperationKind::Commit(Box::new(commit(intent)?)),
        Kind::Complete(output) => {
            OperationKind::Complete(large_payload("the run's output", output)?)
        }
        Kind::Fail(failure) => OperationKind::Fail {
            code: failure.code,
            message: failure.message,
        },
    };
    Ok(Operation {
        number: OperationNo(operation.entry),
        key: step_key(required("intent.key", operation.key)?),
        digest: Digest(operation.digest),
        kind,
    })
}

fn map_spec(map: v1::MapIntent) -> Checked<MapSpec> {
    Ok(MapSpec {
        step: step_spec(required("map.step", map.step)?)?,
        items: map.items,
        in_flight_max: map.max_in_flight,
        settle: map.settle,
        enough: map.enough,
        tolerated: map.tolerated,
        inherited_keys: Vec::new(),
    })
}

fn receive_operation(receive: &v1::ReceiveIntent) -> Checked<OperationKind> {
    let names = receive.names.iter().map(|text| name("receive.names", text));
    Ok(OperationKind::Receive {
        names: names.collect::<Checked<_>>()?,
        timeout: optional_span(receive.timeout_ms),
    })
}

fn reply_operation(intent: v1::ReplyIntent) -> Checked<OperationKind> {
    use v1::reply_intent::Kind;
    let reply = match required("reply", intent.kind)? {
        Kind::Value(value) => RequestReply::Value(payload("a reply", value)?),
        Kind::Refusal(refusal) => RequestReply::Refusal {
            code: truncated(&refusal.code),
            message: truncated(&refusal.message),
        },
    };
    let id = request_id(&intent.request_id)?;
    Ok(OperationKind::Reply { id, reply })
}

fn commit(commit: v1::CommitIntent) -> Checked<Commit> {
    use v1::commit_intent::State;
    let state = match commit.state {
        None => None,
        Some(State::Whole(state)) => Some(StateChange::Whole(large_payload("the state", state)?)),
        Some(State::Patch(patch)) => {
            Some(StateChange::Patch(payload("a patch of the state", patch)?))
        }
        Some(State::Delete(_)) => Some(StateChange::Delete),
    };
    if commit.layout.len() > bounds::LAYOUT_BYTES_MAX {
        return Err(invalid("commit.layout", "it has more than 4 KiB"));
    }
    let requests = commit.requests.into_iter().map(handled_request);
    Ok(Commit {
        requests: requests.collect::<Checked<_>>()?,
        state,
        layout: commit.layout,
    })
}

fn handled_request(request: v1::HandledRequest) -> Checked<HandledRequest> {
    use v1::handled_request::Outcome;
    let reply = match request.outcome {
        None => None,
        Some(Outcome::Reply(value)) => Some(RequestReply::Value(payload("a reply", value)?)),
        Some(Outcome::Refusal(refusal)) => Some(RequestReply::Refusal {
            code: truncated(&refusal.code),
            message: truncated(&refusal.message),
        }),
    };
    let is_send = |step: &v1::StepIntent| {
        step.request
            .as_ref()
            .is_some_and(|to| to.send_after_ms.is_some())
    };
    if !request.sends.iter().all(is_send) {
        return Err(invalid(
            "sends",
            "each needs a request with `send_after_ms`",
        ));
    }
    Ok(HandledRequest {
        id: request_id(&request.request_id)?,
        name: name("name", &request.name)?,
        reply,
        input: bytes::Bytes::new(),
        arrived: Timestamp(0),
        sends: request
            .sends
            .into_iter()
            .map(step_spec)
            .collect::<Checked<_>>()?,
        traceback: truncated_to(&request.traceback, bounds::TRACEBACK_BYTES_MAX),
    })
}

fn request_spec(step: &v1::StepIntent) -> Checked<Option<RequestSpec>> {
    let Some(target) = &step.request else {
        return Ok(None);
    };
    if !step.limits.is_empty() || !step.queue.is_empty() || !step.probe.is_empty() {
        return Err(invalid(
            "step.request",
            "a request has no limits, queue or probe",
        ));
    }
    if target.only_starts && (target.workflow.is_empty() || target.send_after_ms.is_none()) {
        return Err(invalid(
            "step.request",
            "a start has a workflow, and is not awaited",
        ));
    }
    payload("the input of a request", step.input.clone())?;
    Ok(Some(RequestSpec {
        run: run_id(&target.run_id)?,
        workflow: (!target.workflow.is_empty())
            .then(|| name("request.workflow", &target.workflow))
            .transpose()?,
        name: name("request.name", &target.name)?,
        send_after: target.send_after_ms.map(Millis),
        permitted: Vec::new(),
        only_starts: target.only_starts,
        this_try: RequestTry::default(),
    }))
}

/// Cuts a question that contains, for example, a whole document.
fn question(text: &str) -> String {
    let mut question = truncated_to(text, bounds::QUESTION_BYTES_MAX);
    if question.len() < text.len() {
        question.push('…');
    }
    question
}

fn step_spec(step: v1::StepIntent) -> Checked<StepSpec> {
    let certainty = match v1::Certainty::try_from(step.certainty) {
        Ok(v1::Certainty::Unspecified | v1::Certainty::AtLeastOnce) => Certainty::AtLeastOnce,
        Ok(v1::Certainty::AtMostOnce) => Certainty::AtMostOnce,
        Ok(v1::Certainty::Reconcile) => Certainty::Reconcile(name("step.probe", &step.probe)?),
        Err(_) => {
            return Err(invalid(
                "step.certainty",
                format!("unknown value {}", step.certainty),
            ));
        }
    };
    let optional = |field, text: &str| -> Checked<Option<Name>> {
        (!text.is_empty()).then(|| name(field, text)).transpose()
    };
    if step.inline && !step.queue.is_empty() {
        let why = "an inline step has no queue; the worker that drives the run executes it";
        return Err(invalid("step.queue", why));
    }
    if step.key_name.len() > bounds::KEY_NAME_BYTES_MAX {
        let why = format!("it has more than {} bytes", bounds::KEY_NAME_BYTES_MAX);
        return Err(invalid("step.key_name", why));
    }
    Ok(StepSpec {
        request: request_spec(&step)?.map(Into::into),
        movable: step.movable,
        key_name: Some(step.key_name).filter(|name| !name.is_empty()),
        step: name("step.step", &step.step)?,
        queue: (!step.queue.is_empty())
            .then(|| queue("step.queue", &step.queue))
            .transpose()?,
        input: large_payload("a step's input", step.input)?,
        retry: retry_policy(step.retry.unwrap_or_default())?,
        timeout: optional_span(step.timeout_ms),
        heartbeat: optional_span(step.heartbeat_ms),
        limits: step
            .limits
            .iter()
            .map(|limit| limit_name("step.limits", limit))
            .collect::<Checked<_>>()?,
        certainty,
        undo: optional("step.undo", &step.undo)?,
        inline: step.inline,
        output_shape: (!step.output_shape.is_empty()).then(|| step.output_shape.into()),
        inherited_key: None,
    })
}

/// Replaces zeros by the defaults.
pub(super) fn retry_policy(policy: v1::RetryPolicy) -> Checked<RetryPolicy> {
    let default = RetryPolicy::default();
    let ms_or = |ms: u64, default: Millis| if ms == 0 { default } else { Millis(ms) };
    let give_up = match v1::GiveUp::try_from(policy.give_up) {
        Ok(v1::GiveUp::Unspecified | v1::GiveUp::Pause) => GiveUp::Pause,
        Ok(v1::GiveUp::Fail) => GiveUp::Fail,
        Ok(v1::GiveUp::Compensate) => GiveUp::Compensate,
        Err(_) => {
            return Err(invalid(
                "retry.give_up",
                format!("unknown value {}", policy.give_up),
            ));
        }
    };
    let max_attempts = if policy.never {
        Some(1)
    } else {
        Some(policy.max_attempts).filter(|n| *n != 0)
    };
    let initial = ms_or(policy.initial_ms, default.initial);
    Ok(RetryPolicy {
        initial,
        factor_percent: if policy.factor_percent == 0 {
            default.factor_percent
        } else {
            policy.factor_percent
        },
        // Without a limit of its own, a policy that begins with ten minutes must not become one of a minute.
        cap: ms_or(policy.cap_ms, default.cap.max(initial)),
        max_attempts,
        // If the caller limits the number of attempts, no default time limit may end them earlier.
        give_up_after: match max_attempts {
            Some(_) => ms_or(policy.give_up_after_ms, Millis(u64::MAX)),
            None => ms_or(policy.give_up_after_ms, default.give_up_after),
        },
        give_up,
        without_jitter: policy.without_jitter,
    })
}
