//! Checks the operations that workflow functions request, and turns them into operations.

use holdfast_proto::v1;
use holdfast_scheduler::{
    bounds,
    entry::{
        Certainty, Fallible, GiveUp, MapSpec, Operation, OperationKind, RequestReply, RetryPolicy,
        StepSpec, TimerSpec, Withdrawal,
    },
    ids::{Digest, Name, OperationNo, StepKey},
    time::{Millis, Timestamp},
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
        Kind::Map(map) => OperationKind::Map(MapSpec {
            step: step_spec(required("map.step", map.step)?)?,
            items: map.items,
            in_flight_max: map.max_in_flight,
            settle: map.settle,
            enough: map.enough,
            tolerated: map.tolerated,
        }),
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
    Ok(StepSpec {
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
