//! The tries of a request: an entity keeps their leftovers as long as the ID of the request.

use std::sync::Arc;

use super::{Tried, collect::EndedTry, for_second_try, standing};
use crate::{
    apply_context::ApplyContext,
    commands::{requests::open_requests, steps::named_keys},
    entry::OperationKind,
    ids::{RequestId, RunId},
    levels, losses,
    reply::End,
    rows::{Fault, Key, ReadRows, Row, Rows, TypedRows},
    values::{
        ended_operations::EffectState,
        leftover::{Inheritance, Leftover, SecondTry, SignatureKind},
        note::Note,
        outgoing::RequestTry,
        request::{OpenRequest, RequestInput, RequestRecord, WhichTry},
        run::Run,
        step::PendingUndo,
    },
};

pub fn request_in_progress<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
) -> Result<Option<RequestId>, Fault> {
    let Some(open) = run.request_in_progress() else {
        return Ok(None);
    };
    let input = rows.open_request(&run.id, open.number)?;
    Ok(input.map(|input| input.id))
}

/// What the tries of an open request leave if it now ends without a reply. `code` is that of its refusal.
pub fn leftovers<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    open: &OpenRequest,
    code: Option<&str>,
    second_try: SecondTry,
) -> Result<Vec<Leftover>, Fault> {
    let has_none = open.is_queued() && open.which_try == WhichTry::First;
    if has_none || run.entity.is_none() || context.level < levels::SECOND_TRIES {
        return Ok(Vec::new());
    }
    let id = open_requests::input_of(context, &run.id, open.number)?.id;
    if open.is_queued() {
        let unclaimed = Tried::request(&run.id, &id).unclaimed_list(context)?;
        return Ok(for_second_try(unclaimed, second_try));
    }
    // A termination has interrupted these undos. They count as done, as in a restart, where a key name keeps its key unless
    // its undo is still running.
    for undo in run.undos.iter().filter(|undo| undo.attempts.is_some()) {
        if !has_key_name(context, run, undo)? {
            named_keys::retire(context, run, undo.key)?;
        }
    }
    let leftovers =
        EndedTry::of_handler(run, &id, code).leftovers(context, second_try, |_| true)?;
    Ok(for_second_try(leftovers, second_try))
}

fn has_key_name<R: ReadRows>(rows: &R, run: &Run, undo: &PendingUndo) -> Result<bool, Fault> {
    let row = rows.journal_row(&run.id, run.generation, undo.input_seq)?;
    let mut operations = row.iter().flat_map(|row| &row.operations);
    let step = operations.find(|operation| operation.number == undo.operation);
    Ok(step.is_some_and(
        |step| matches!(&step.kind, OperationKind::Step(spec) if spec.key_name.is_some()),
    ))
}

/// Stores the leftovers of a request that has just got its outcome, if it can have another try. Reports them unless a dead
/// letter shows them.
pub fn keep<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    open: &OpenRequest,
    request: &RequestInput,
    mut leftovers: Vec<Leftover>,
) -> Result<(), Fault> {
    if leftovers.is_empty() && open.which_try == WhichTry::First {
        return Ok(());
    }
    let id = &request.id;
    let record = open_requests::record_of(context, &run.id, id)?;
    let tried = Tried::request(&run.id, id);
    if !record.is_dead_letter {
        // A detached run has a warning of its own.
        let is_reported = |leftover: &&Leftover| leftover.call.kind != SignatureKind::Detached;
        let reported: Vec<Leftover> = leftovers.iter().filter(is_reported).cloned().collect();
        if let Some(names) = standing::names(context, &reported)? {
            let message = format!(
                "request {id} has ended without a reply, and this may stand without its change of the state: {names}"
            );
            losses::add_dropped(
                context,
                run.into(),
                record.name.as_ref(),
                standing::NOT_UNDONE,
                &message,
            )?;
        }
        if request.sender.is_none() {
            leftovers.clear(); // a client that repeats its request gets the first outcome
        }
    }
    let has_leftovers = tried.replace(context, leftovers)?;
    note_leftovers(context, (&run.id, id), record, has_leftovers);
    Ok(())
}

fn note_leftovers<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    (run, id): (&RunId, &RequestId),
    record: RequestRecord,
    has_leftovers: bool,
) {
    if record.has_leftovers != has_leftovers {
        let record = RequestRecord {
            has_leftovers,
            ..record
        };
        context.put(
            Key::Request(run.clone(), id.clone()),
            Row::Request(Arc::new(record)),
        );
    }
}

/// Prepares the leftovers of a request that its sender tries again. Returns whether there are any.
pub fn prepare<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    id: &RequestId,
    this_try: RequestTry,
) -> Result<bool, Fault> {
    let tried = Tried::request(&run.id, id);
    let mut leftovers = tried.unclaimed_list(context)?;
    // A restart may come after any time, so it does not ask about a request that is forgotten.
    let is_unknown = match context.request(&run.id, id)? {
        Some(record) => !record.knows_leftovers,
        None => this_try.second_try.asks(),
    };
    if !this_try.second_try.asks() {
        for leftover in leftovers
            .iter()
            .filter(|leftover| leftover.call.key_name.is_none())
        {
            retire_failed(context, run, leftover)?;
        }
    }
    leftovers = for_second_try(leftovers, this_try.second_try);
    if this_try.was_received && is_unknown {
        leftovers.push(Leftover::unknown());
    }
    tried.replace(context, leftovers)
}

/// A restart gives new keys to what has failed terminally, but those of a handler follow from its request.
fn retire_failed<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    leftover: &Leftover,
) -> Result<(), Fault> {
    match &leftover.inheritance {
        Inheritance::Key(key) if leftover.state == EffectState::Failed => {
            named_keys::retire(context, run, key.named)
        }
        Inheritance::Items(ranges) => {
            let mut failed = ranges
                .iter()
                .filter(|range| range.state == EffectState::Failed);
            failed.try_for_each(|range| named_keys::retire(context, run, range.source.named))
        }
        _ => Ok(()),
    }
}

/// Whether this is the end of a try that a person has resumed after the mistake of another run.
pub fn is_resumed(run: &Run, end: &End) -> bool {
    run.tries
        .passed_mistake
        .as_ref()
        .is_some_and(|mistake| mistake.end == *end)
}

/// Lets the request in progress begin again, in its place in the queue. Its caller still waits for the outcome.
pub fn begin_again<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    end: &End,
) -> Result<(), Fault> {
    let (Some(open), End::Failed { code, .. }) = (run.request_in_progress().cloned(), end) else {
        return Ok(());
    };
    let leftovers = leftovers(context, run, &open, Some(code), SecondTry::Resume)?;
    let id = open_requests::input_of(context, &run.id, open.number)?.id;
    let has_leftovers = Tried::request(&run.id, &id).replace(context, leftovers)?;
    let record = open_requests::record_of(context, &run.id, &id)?;
    note_leftovers(context, (&run.id, &id), record, has_leftovers);
    if let Some(open) = run.open_requests.get_mut(open.number) {
        open.received_by = None;
        open.is_overtaken = true;
        open.which_try = WhichTry::Resumed;
    }
    context.append_note(run, Note::RequestBeginsAgain { request: id });
    Ok(())
}
