//! Gives steps the idempotency keys that follow from a name or from a request, and counts how often a name was undone.
//!
//! Outside services store these keys, so the way in which they are computed must never change.

use crate::{
    apply_context::ApplyContext,
    commands::requests::open_requests,
    entry::StepSpec,
    ids::{OperationNo, RequestId, RunId},
    rows::{Fault, Key, KeyRange, PrefixDepth, Row, Rows, TypedRows},
    values::{
        named_key::{KeyName, NamedKey},
        run::Run,
    },
};

/// Tells the calls of one step in a handler apart.
#[derive(Clone, Copy)]
pub enum Occurrence {
    Step(u32),
    Item { map: u32, position: u32 },
    Send(u32),
}

/// The key of a step that begins now. `None` if it follows from the number of the operation.
pub fn of_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    spec: &StepSpec,
    occurrence: Occurrence,
) -> Result<Option<NamedKey>, Fault> {
    let Some(request) = run.request_in_progress() else {
        return chosen(context, run, spec);
    };
    let request = open_requests::input_of(context, &run.id, request.number)?;
    of_handler(context, run, &request.id, spec, occurrence).map(Some)
}

pub fn of_handler<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    request: &RequestId,
    spec: &StepSpec,
    occurrence: Occurrence,
) -> Result<NamedKey, Fault> {
    if let Some(chosen) = chosen(context, run, spec)? {
        return Ok(chosen);
    }
    let occurrence = match occurrence {
        Occurrence::Step(call) => format!("step {call}"),
        Occurrence::Item { map, position } => format!("map {map} item {position}"),
        Occurrence::Send(call) => format!("send {call}"),
    };
    let parts = [request.as_str(), spec.step.as_str(), &occurrence];
    let name = KeyName::of(&parts.map(str::as_bytes));
    // A request that was undone is handled again if it is repeated after its outcome is forgotten.
    let round = context.key_round(&run.id, name)?.unwrap_or(0);
    Ok(NamedKey { name, round })
}

fn chosen<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    spec: &StepSpec,
) -> Result<Option<NamedKey>, Fault> {
    let Some(text) = &spec.key_name else {
        return Ok(None);
    };
    // Requests to two runs are two effects, and the undo of one must not change the key of the other.
    let target = spec.request.as_ref().map_or("", |to| to.run.as_str());
    let parts = ["name", spec.step.as_str(), target, text];
    let name = KeyName::of(&parts.map(str::as_bytes));
    // An undo that is certain to come would otherwise take back the effect of this step, too.
    for undo in run
        .undos
        .iter()
        .filter(|undo| undo.withdrawn || undo.requested)
    {
        retire(context, &run.id, undo.key.filter(|key| key.name == name))?;
    }
    let round = context.key_round(&run.id, name)?.unwrap_or(0);
    Ok(Some(NamedKey { name, round }))
}

/// Lets the next step with the name of this key have another one.
pub fn retire<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    key: Option<NamedKey>,
) -> Result<(), Fault> {
    if let Some(NamedKey { name, round }) = key
        && context.key_round(run, name)? <= Some(round)
    {
        context.put(Key::KeyRound(run.clone(), name), Row::Count(round + 1));
    }
    Ok(())
}

/// Retires the key of a step whose undo is done.
pub fn retire_undone<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    retire(
        context,
        &run.id,
        run.undo(operation).and_then(|undo| undo.key),
    )
}

pub fn delete_all<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId) -> Result<(), Fault> {
    let first = Key::KeyRound(run.clone(), KeyName([0; 16]));
    context.delete_range(&KeyRange::starting_at(first, PrefixDepth::One))
}
