//! Looks at the payloads of the operations that a workflow function requests.

use holdfast_proto::{HIDDEN_TOKEN, v1};

/// Whether a payload contains the token of a wait that an exported journal does not have.
pub(super) fn has_hidden_token(kind: &v1::intent::Kind) -> bool {
    use v1::intent::Kind;
    let (Kind::Step(v1::StepIntent { input: payload, .. })
    | Kind::Child(v1::ChildIntent { input: payload, .. })
    | Kind::Map(v1::MapIntent {
        step: Some(v1::StepIntent { input: payload, .. }),
        ..
    })
    | Kind::Publish(v1::PublishIntent { value: payload, .. })) = kind
    else {
        return false;
    };
    let mut parts = payload.windows(HIDDEN_TOKEN.len());
    parts.any(|part| part == HIDDEN_TOKEN.as_bytes())
}

/// The size of the payloads of an operation, and of lists that may be long.
pub(super) fn payload_bytes(kind: &v1::intent::Kind) -> usize {
    use v1::intent::Kind;
    match kind {
        Kind::Step(step) => step.input.len(),
        Kind::Child(child) => child.input.len(),
        Kind::Map(map) => map.step.as_ref().map_or(0, |step| step.input.len()),
        Kind::Record(value) | Kind::Complete(value) | Kind::Fold(value) => value.len(),
        Kind::Publish(view) => view.value.len(),
        Kind::Emit(emit) => emit.pieces.len(),
        Kind::Reply(reply) => match &reply.kind {
            Some(v1::reply_intent::Kind::Value(value)) => value.len(),
            Some(v1::reply_intent::Kind::Refusal(_)) | None => 0,
        },
        Kind::Withdraw(lost) => {
            let ids = lost.child_runs.iter().map(String::len);
            5 * (lost.operations.len() + lost.waits.len()) + ids.sum::<usize>()
        }
        Kind::Timer(_)
        | Kind::Wait(_)
        | Kind::Receive(_)
        | Kind::SetAttribute(_)
        | Kind::UndoTo(_)
        | Kind::Handle(_)
        | Kind::Commit(_)
        | Kind::Fail(_) => 0,
    }
}
