//! Gives steps the idempotency keys that follow from a name or from a request, and counts how often a name was undone.
//!
//! Outside services store these keys, so the way in which they are computed must never change.

use crate::{
    apply_context::ApplyContext,
    commands::requests::open_requests,
    entry::StepSpec,
    ids::{OperationNo, RequestId, RunId},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{
        leftover::ItemKeys,
        named_key::{KeyName, NamedKey},
        run::{KeySource, Run},
    },
    views::{self, AnyRun},
};

/// Tells the calls of one step in a handler apart.
#[derive(Clone, Copy)]
pub enum Occurrence {
    Step(u32),
    /// No step has this key. Its round is that of all items.
    Map(u32),
    Item {
        map: u32,
        position: u32,
    },
    Send(u32),
}

/// The key of a step that begins now. `None` if it follows from the number of the operation.
pub fn of_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    spec: &StepSpec,
    occurrence: Occurrence,
) -> Result<Option<NamedKey>, Fault> {
    let request = request_of(context, run)?;
    of_call(context, run, request.as_ref(), spec, occurrence)
}

fn request_of<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
) -> Result<Option<RequestId>, Fault> {
    let open = run.request_in_progress();
    let request = open.map(|open| open_requests::input_of(context, &run.id, open.number));
    Ok(request.transpose()?.map(|request| request.id))
}

/// The same for a call in the handler of this request, or outside of handlers.
pub fn of_call<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    request: Option<&RequestId>,
    spec: &StepSpec,
    occurrence: Occurrence,
) -> Result<Option<NamedKey>, Fault> {
    let Some(name) = name_of(spec, request, occurrence) else {
        return Ok(None);
    };
    if spec.key_name.is_some() {
        // An undo that is certain to come would otherwise take back the effect of this step, too.
        for undo in run
            .undos
            .iter()
            .filter(|undo| undo.withdrawn || undo.requested)
        {
            retire(context, run, undo.key.filter(|key| key.name == name))?;
        }
    }
    // A request that was undone is handled again if it is repeated after its outcome is forgotten.
    current(context, &run.id, name).map(Some)
}

/// The key that an item inherits from a map of an earlier try.
pub fn of_inherited_item<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    spec: &StepSpec,
    keys: &ItemKeys,
    position: u32,
) -> Result<KeySource, Fault> {
    let occurrence = Occurrence::Item {
        map: keys.call,
        position,
    };
    let name = name_of(spec, request_of(context, run)?.as_ref(), occurrence);
    let item = OperationNo(keys.source.operation.0 + 1 + position);
    Ok(KeySource {
        named: keys
            .source
            .named
            .zip(name)
            .map(|(map, name)| NamedKey { name, ..map }),
        ..KeySource::numbered(keys.source.generation, item)
    })
}

pub fn name_of(
    spec: &StepSpec,
    request: Option<&RequestId>,
    occurrence: Occurrence,
) -> Option<KeyName> {
    if let Some(text) = &spec.key_name {
        // Requests to two runs are two effects, and the undo of one must not change the key of the other.
        let target = spec.request.as_ref().map_or("", |to| to.run.as_str());
        let parts = ["name", spec.step.as_str(), target, text];
        return Some(KeyName::of(&parts.map(str::as_bytes)));
    }
    let request = request?;
    let occurrence = match occurrence {
        Occurrence::Step(call) => format!("step {call}"),
        Occurrence::Map(call) => format!("map {call}"),
        Occurrence::Item { map, position } => format!("map {map} item {position}"),
        Occurrence::Send(call) => format!("send {call}"),
    };
    let parts = [request.as_str(), spec.step.as_str(), &occurrence];
    Some(KeyName::of(&parts.map(str::as_bytes)))
}

pub fn current<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    name: KeyName,
) -> Result<NamedKey, Fault> {
    let round = rows.key_round(run, name)?.unwrap_or(0);
    Ok(NamedKey { name, round })
}

/// Lets the next step with the name of this key have another one.
pub fn retire<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    key: Option<NamedKey>,
) -> Result<(), Fault> {
    retire_at(context, &run.id, run.tries.key_owner.as_ref(), key)
}

/// The same for a run that may have ended. A later generation of the `owner` of its keys has to know it, too.
pub fn retire_at<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    owner: Option<&RunId>,
    key: Option<NamedKey>,
) -> Result<(), Fault> {
    let Some(NamedKey { name, round }) = key else {
        return Ok(());
    };
    raise_round(context, run, name, round + 1)?;
    if let Some(owner) = owner
        && views::run(context, owner)?
            .is_some_and(|owner| !matches!(owner, AnyRun::Final(ended) if ended.forgotten))
    {
        raise_round(context, owner, name, round + 1)?;
    }
    Ok(())
}

fn raise_round<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    name: KeyName,
    round: u32,
) -> Result<(), Fault> {
    if context.key_round(run, name)? < Some(round) {
        context.put(Key::KeyRound(run.clone(), name), Row::Count(round));
    }
    Ok(())
}

/// Retires the key of a step whose undo is done.
pub fn retire_undone<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    retire(context, run, run.undo(operation).and_then(|undo| undo.key))
}

fn rounds_of(run: &RunId) -> KeyRange {
    let first = Key::KeyRound(run.clone(), KeyName([0; 16]));
    KeyRange::starting_at(first, PrefixDepth::One)
}

/// Tells the next attempt of a child which names were undone.
pub fn copy_rounds<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    from: &RunId,
    to: &RunId,
) -> Result<(), Fault> {
    let mut rounds = Vec::new();
    context.scan(&rounds_of(from), &mut |key, row| {
        if let (Key::KeyRound(_, name), Row::Count(round)) = (key, row) {
            rounds.push((name, round));
        }
        true
    })?;
    let mut rounds = rounds.into_iter();
    rounds.try_for_each(|(name, round)| raise_round(context, to, name, round))
}

pub fn delete_all<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId) -> Result<(), Fault> {
    context.delete_range(&rounds_of(run))
}
