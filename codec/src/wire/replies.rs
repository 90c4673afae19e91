//! Turns the core's values into messages for clients and workers.

use bytes::Bytes;

use holdfast_scheduler::{
    commands::restarts::restart_run::plan::RestartPreview,
    entry::{
        Certainty, ChildSpec, Commit, HandledRequest, LimitSpec, MapSpec, Operation, OperationKind,
        RequestReply, StepSpec, TimerSpec,
    },
    ids::{Generation, LimitName, Name, OperationNo, ParentSpan, RequestId, RunId, Token},
    reply::{AdvanceOutcome, ItemOutcomes, JournalRow, Outcome, Status, StepGrant},
    values::{attribute::Attribute, ended_operations::EffectState, run::KeySource},
};

use holdfast_proto::{trace::SpanContext, v1};

use super::{KeyPurpose, idempotency_key};
use crate::rows::status_number;

/// Returns the `traceparent` of the span that started a run, or an empty text.
pub fn traceparent(parent: Option<ParentSpan>) -> String {
    parent.map_or_else(String::new, |parent| {
        SpanContext::from_bytes(parent.0).to_string()
    })
}

pub fn attribute_to_wire((name, value): (&Name, &Attribute)) -> v1::Attribute {
    use v1::attribute::Value;
    let value = match value {
        Attribute::Flag(flag) => Value::Flag(*flag),
        Attribute::Number(number) => Value::Number(*number),
        Attribute::Text(text) => Value::Text(text.to_string()),
    };
    v1::Attribute {
        name: name.to_string(),
        value: Some(value),
    }
}

pub fn limit_spec_to_wire(spec: &LimitSpec) -> v1::LimitSpec {
    v1::LimitSpec {
        rate_count: spec.rate.map_or(0, |(count, _)| count),
        rate_per_ms: spec.rate.map_or(0, |(_, per)| per.0),
        burst: spec.burst,
        concurrency: spec.concurrency.unwrap_or_default(),
        whole_cluster: spec.share.is_some(),
    }
}

pub fn grant_to_wire(
    namespace: &str,
    run: &RunId,
    generation: Generation,
    grant: &StepGrant,
) -> v1::Grant {
    let operation = grant.operation;
    let source = grant.key_source.clone();
    let source = source.unwrap_or(KeySource::numbered(generation, operation));
    v1::Grant {
        entry: operation.0,
        fence: grant.fence.number(),
        attempt: grant.attempt,
        idempotency_key: idempotency_key(namespace, run, &source, KeyPurpose::Step),
        timeout_ms: grant.timeout.map_or(0, |timeout| timeout.0),
        progress: grant.progress.clone().unwrap_or_default(),
        saved: grant.saved.clone().unwrap_or_default(),
    }
}

pub(super) fn advance_outcome_to_wire(outcome: &AdvanceOutcome) -> v1::AdvanceOutcome {
    match outcome {
        AdvanceOutcome::GoesOn => v1::AdvanceOutcome::GoesOn,
        AdvanceOutcome::Suspended => v1::AdvanceOutcome::Suspended,
        AdvanceOutcome::Finished => v1::AdvanceOutcome::Finished,
        AdvanceOutcome::DeliveriesWait => v1::AdvanceOutcome::Deliveries,
        AdvanceOutcome::Interrupted => v1::AdvanceOutcome::Interrupted,
        AdvanceOutcome::Superseded => v1::AdvanceOutcome::StaleFence,
    }
}

/// The caller adds the position.
pub(super) fn effect_state_to_wire(state: EffectState) -> v1::EffectState {
    match state {
        EffectState::Done => v1::EffectState::Done,
        EffectState::Unclear => v1::EffectState::Unclear,
        EffectState::Failed => v1::EffectState::Failed,
        EffectState::Undone => v1::EffectState::Undone,
    }
}

pub fn restart_preview_to_wire(preview: RestartPreview) -> v1::RestartPreview {
    let repeated = preview.repeated.into_iter();
    let repeated = repeated.map(|effect| v1::RepeatedEffect {
        name: effect.name.to_string(),
        state: effect_state_to_wire(effect.state).into(),
        entry: effect.first.0,
        count: effect.count,
        child_run: effect.child.map_or_else(String::new, |run| run.to_string()),
        failed_items: effect.failed_items,
    });
    let (kept, open) = (preview.kept_children.iter(), preview.open_children.iter());
    v1::RestartPreview {
        kept_child_runs: kept.map(ToString::to_string).collect(),
        open_child_runs: open.map(ToString::to_string).collect(),
        position: None,
        repeated: repeated.collect(),
        leftovers: super::leftovers::describe(&preview.leftovers, false),
        incomplete: preview.is_incomplete,
        earlier_version: preview.earlier_version.0,
        version: preview.version.0,
    }
}

/// Returns a journal row without tokens, which would let its readers answer waits. `payloads`
/// includes inputs and outputs. Without them, the completed items of a map are only counted.
pub fn journal_row_for_users(group: u32, row: &JournalRow, payloads: bool) -> v1::JournalRow {
    use v1::outcome::Kind;
    let mut row = journal_row_to_wire(group, row, payloads);
    if let (false, Some(items)) = (payloads, &mut row.items) {
        let all = items.outcomes.len();
        let is_done = |outcome: &v1::Outcome| matches!(outcome.kind, Some(Kind::Done(_)));
        items.outcomes.retain(|outcome| !is_done(outcome));
        items.done = u32::try_from(all - items.outcomes.len()).unwrap_or(u32::MAX);
    }
    for operation in &mut row.intents {
        if !payloads {
            operation.digest = 0; // a short input could be guessed from it
        }
        if let Some(v1::intent::Kind::Wait(wait)) = &mut operation.kind {
            wait.token.clear();
        }
    }
    row
}

/// Returns a journal row for the run's driver. `payloads` includes inputs and outputs.
pub fn journal_row_to_wire(group: u32, row: &JournalRow, payloads: bool) -> v1::JournalRow {
    v1::JournalRow {
        seq: row.seq.0,
        at_unix_ms: row.at.0,
        position: Some(v1::Position {
            group,
            index: row.position.0,
            slot: row.position.1,
        }),
        delivery: row.delivery.map_or(0, |delivery| delivery.0),
        seen: row.seen.map(|seen| seen.0),
        outcomes: row
            .outcomes
            .iter()
            .map(|outcome| outcome_to_wire(outcome, payloads))
            .collect(),
        intents: row
            .operations
            .iter()
            .map(|operation| operation_to_wire(operation, payloads))
            .collect(),
        note: row.note.as_ref().map_or_default(ToString::to_string),
        cancel: row.cancel.as_ref().map(|reason| v1::Failure {
            code: "CANCELLED".to_owned(),
            message: reason.clone(),
        }),
        items: row
            .items
            .as_ref()
            .map(|items| items_to_wire(items, payloads)),
    }
}

fn items_to_wire(items: &ItemOutcomes, payloads: bool) -> v1::ItemOutcomes {
    let outcomes = items.outcomes.iter();
    v1::ItemOutcomes {
        entry: items.map.0,
        outcomes: outcomes
            .map(|outcome| outcome_to_wire(outcome, payloads))
            .collect(),
        done: 0,
    }
}

fn payload_if(is_included: bool, bytes: &Bytes) -> Bytes {
    if is_included {
        bytes.clone()
    } else {
        Bytes::new()
    }
}

fn outcome_to_wire((operation, outcome): &(OperationNo, Outcome), payloads: bool) -> v1::Outcome {
    use v1::outcome::Kind;
    let kind = match outcome {
        Outcome::Done(output) => Kind::Done(payload_if(payloads, output)),
        Outcome::Request { name, id, input } => Kind::Request(v1::ReceivedRequest {
            name: name.to_string(),
            request_id: id.to_string(),
            input: payload_if(payloads, input),
            traceparent: String::new(),
        }),
        Outcome::Failed {
            code,
            message,
            attempts,
            ..
        } => Kind::Failed(v1::StepFailed {
            code: code.clone(),
            message: message.clone(),
            attempts: *attempts,
        }),
        Outcome::Fired => Kind::Fired(v1::Empty {}),
        Outcome::TimedOut => Kind::TimedOut(v1::Empty {}),
        Outcome::Cancelled(reason) => Kind::Cancelled(v1::Failure {
            code: "CANCELLED".to_owned(),
            message: reason.clone(),
        }),
    };
    v1::Outcome {
        entry: operation.0,
        kind: Some(kind),
    }
}

fn operation_to_wire(operation: &Operation, payloads: bool) -> v1::Intent {
    let key = v1::StepKey {
        scope: operation.key.scope.to_string(),
        name: operation.key.name.to_string(),
        occurrence: operation.key.occurrence,
    };
    v1::Intent {
        entry: operation.number.0,
        key: Some(key),
        digest: operation.digest.0,
        kind: Some(kind_to_wire(&operation.kind, payloads)),
    }
}

fn kind_to_wire(kind: &OperationKind, payloads: bool) -> v1::intent::Kind {
    use v1::intent::Kind;
    match kind {
        OperationKind::Step(spec) => Kind::Step(step_spec_to_wire(spec, payloads)),
        OperationKind::Child(spec) => Kind::Child(child_spec_to_wire(spec, payloads)),
        OperationKind::Map(spec) => Kind::Map(map_spec_to_wire(spec, payloads)),
        OperationKind::Timer(TimerSpec::After(span)) => Kind::Timer(v1::TimerIntent {
            delay_ms: span.0,
            at_unix_ms: 0,
        }),
        OperationKind::Timer(TimerSpec::At(at)) => Kind::Timer(v1::TimerIntent {
            delay_ms: 0,
            at_unix_ms: at.0,
        }),
        OperationKind::Wait {
            signal,
            timeout,
            ask,
            token,
            yes_or_no,
            fallible,
            shape: _, // the worker knows it from the workflow's code
        } => Kind::Wait(v1::WaitIntent {
            signal: signal.to_string(),
            timeout_ms: timeout.map_or(0, |timeout| timeout.0),
            ask: ask.clone().unwrap_or_default(),
            token: token.as_ref().map_or_default(Token::to_string),
            yes_or_no: *yes_or_no,
            shape: String::new(),
            fallible: fallible.is_some(),
            heartbeat_ms: fallible
                .and_then(|wait| wait.heartbeat)
                .map_or(0, |span| span.0),
        }),
        OperationKind::Receive { names, timeout } => Kind::Receive(v1::ReceiveIntent {
            names: names.iter().map(Name::to_string).collect(),
            timeout_ms: timeout.map_or(0, |timeout| timeout.0),
        }),
        OperationKind::Reply { id, reply } => Kind::Reply(reply_to_wire(id, reply, payloads)),
        OperationKind::Emit { stream, pieces } => Kind::Emit(v1::EmitIntent {
            stream: stream.to_string(),
            pieces: payload_if(payloads, pieces),
        }),
        OperationKind::Record(value) => Kind::Record(payload_if(payloads, value)),
        OperationKind::Publish { view, value } => Kind::Publish(v1::PublishIntent {
            view: view.to_string(),
            value: payload_if(payloads, value),
        }),
        OperationKind::SetAttribute { name, value } => {
            Kind::SetAttribute(attribute_to_wire((name, value)))
        }
        OperationKind::Withdraw(withdrawal) => Kind::Withdraw(v1::WithdrawIntent {
            operations: withdrawal.operations.iter().map(|n| n.0).collect(),
            waits: withdrawal.waits.iter().map(|n| n.0).collect(),
            child_runs: withdrawal.children.iter().map(RunId::to_string).collect(),
        }),
        OperationKind::UndoTo(mark) => Kind::UndoTo(mark.0),
        OperationKind::Fold(state) => Kind::Fold(payload_if(payloads, state)),
        OperationKind::Handle(request) => Kind::Handle(handled_to_wire(request, payloads)),
        OperationKind::Commit(commit) => Kind::Commit(commit_to_wire(commit, payloads)),
        OperationKind::Complete(output) => Kind::Complete(payload_if(payloads, output)),
        OperationKind::Fail { code, message } => Kind::Fail(v1::Failure {
            code: code.clone(),
            message: message.clone(),
        }),
    }
}

fn commit_to_wire(commit: &Commit, payloads: bool) -> v1::CommitIntent {
    let requests = commit.requests.iter();
    v1::CommitIntent {
        layout: String::new(),
        requests: requests
            .map(|request| handled_to_wire(request, payloads))
            .collect(),
        state: None,
    }
}

fn handled_to_wire(request: &HandledRequest, payloads: bool) -> v1::HandledRequest {
    use v1::handled_request::Outcome;
    let outcome = request.reply.clone().map(|reply| match reply {
        RequestReply::Value(value) => Outcome::Reply(payload_if(payloads, &value)),
        RequestReply::Refusal { code, message } => Outcome::Refusal(v1::Failure { code, message }),
    });
    let sends = request.sends.iter();
    v1::HandledRequest {
        request_id: request.id.to_string(),
        name: request.name.to_string(),
        outcome,
        input: payload_if(payloads, &request.input),
        arrived_unix_ms: request.arrived.0,
        sends: sends
            .map(|step| step_spec_to_wire(step, payloads))
            .collect(),
        traceback: if payloads {
            request.traceback.clone()
        } else {
            String::new()
        },
    }
}

fn reply_to_wire(id: &RequestId, reply: &RequestReply, payloads: bool) -> v1::ReplyIntent {
    use v1::reply_intent::Kind;
    let kind = match reply {
        RequestReply::Value(value) => Kind::Value(payload_if(payloads, value)),
        RequestReply::Refusal { code, message } => Kind::Refusal(v1::Failure {
            code: code.clone(),
            message: message.clone(),
        }),
    };
    v1::ReplyIntent {
        request_id: id.to_string(),
        kind: Some(kind),
    }
}

fn step_spec_to_wire(spec: &StepSpec, payloads: bool) -> v1::StepIntent {
    let (certainty, probe) = match &spec.certainty {
        Certainty::AtLeastOnce => (v1::Certainty::AtLeastOnce, String::new()),
        Certainty::AtMostOnce => (v1::Certainty::AtMostOnce, String::new()),
        Certainty::Reconcile(probe) => (v1::Certainty::Reconcile, probe.to_string()),
    };
    v1::StepIntent {
        step: spec.step.to_string(),
        queue: spec.queue.as_ref().map_or_default(Name::to_string),
        input: payload_if(payloads, &spec.input),
        retry: None,
        timeout_ms: spec.timeout.map_or(0, |timeout| timeout.0),
        heartbeat_ms: spec.heartbeat.map_or(0, |heartbeat| heartbeat.0),
        limits: spec.limits.iter().map(LimitName::to_string).collect(),
        certainty: certainty.into(),
        probe,
        undo: spec.undo.as_ref().map_or_default(Name::to_string),
        inline: spec.inline,
        movable: spec.movable,
        key_name: spec.key_name.clone().unwrap_or_default(),
        request: spec.request.as_ref().map(|request| v1::RequestTarget {
            run_id: request.run.to_string(),
            workflow: request.workflow.as_ref().map_or_default(Name::to_string),
            name: request.name.to_string(),
            send_after_ms: request.send_after.map(|delay| delay.0),
            only_starts: request.only_starts,
        }),
        output_shape: String::new(), // the worker knows it from the workflow's code
    }
}

fn child_spec_to_wire(spec: &ChildSpec, payloads: bool) -> v1::ChildIntent {
    v1::ChildIntent {
        run_id: spec.run.to_string(),
        workflow: spec.workflow.to_string(),
        input: payload_if(payloads, &spec.input),
        detached: spec.detached,
        traceparent: String::new(), // only the child needs it
        timeout_ms: spec.timeout.map_or(0, |timeout| timeout.0),
    }
}

fn map_spec_to_wire(spec: &MapSpec, payloads: bool) -> v1::MapIntent {
    v1::MapIntent {
        step: Some(step_spec_to_wire(&spec.step, payloads)),
        items: spec.items,
        max_in_flight: spec.in_flight_max,
        settle: spec.settle,
        enough: spec.enough,
        tolerated: spec.tolerated,
    }
}

pub fn status_to_wire(status: Status) -> v1::RunStatus {
    let number = i32::try_from(status_number(status)).unwrap_or_default();
    v1::RunStatus::try_from(number).unwrap_or(v1::RunStatus::Unspecified)
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::values::outgoing::FailureOrigin;
    use holdfast_scheduler::{ids::Seq, time::Timestamp};

    use super::*;

    #[test]
    fn users_who_want_no_payloads_see_only_the_failed_items_of_a_map() {
        let failed = Outcome::Failed {
            code: "NO".to_owned(),
            message: "too dark".to_owned(),
            attempts: 1,
            origin: FailureOrigin::Decision,
        };
        let done = |item| (OperationNo(item), Outcome::Done(Bytes::from_static(b"1")));
        let row = JournalRow {
            seq: Seq(1),
            at: Timestamp(1),
            position: (1, 0),
            signal_ticket: (0, 0),
            delivery: None,
            seen: None,
            outcomes: Vec::new(),
            items: Some(ItemOutcomes {
                map: OperationNo(0),
                outcomes: vec![done(2), (OperationNo(1), failed), done(3)],
            }),
            operations: Vec::new(),
            cancel: None,
            note: None,
        };
        let items = |payloads| journal_row_for_users(1, &row, payloads).items.unwrap();
        let (shown, complete) = (items(false), items(true));
        assert_eq!((shown.done, shown.outcomes.len()), (2, 1));
        assert_eq!(shown.outcomes[0].entry, 1);
        assert_eq!((complete.done, complete.outcomes.len()), (0, 3));
    }

    #[test]
    fn statuses_have_the_same_numbers_in_rows_and_in_messages() {
        assert_eq!(status_to_wire(Status::Scheduled), v1::RunStatus::Scheduled);
        assert_eq!(status_to_wire(Status::Undoing), v1::RunStatus::Undoing);
        assert_eq!(status_to_wire(Status::TimedOut), v1::RunStatus::TimedOut);
    }
}
