//! Retries the sends that have met a mistake, once the code that has refused them is gone.
//!
//! An entity goes through its dead letters in their order, and queues the next ones when it has handled the last. A sweep
//! wakes the entities that have no requests, as fast as workers take them.
//!
//! A letter is retried only if it has begun no operation, no later request of its sender has got a reply, and the entity has
//! not ended since. So the result is that of a send that was delayed.

use super::{change_sender, queue_again};
use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{entities, requests::open_requests, runs::ending::store_or_finish},
    effect::Effect,
    ids::{BatchPlace, Name, RunId},
    reply::Reply,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Millis,
    values::{
        dead_letter::{DeadLetter, LetterClass, Retries, RetrySweep, WorkerCode},
        request::RequestSource,
        run::Run,
    },
    views,
};

/// The sweep pauses while this much work waits for workers, so that new requests do not queue behind all of its entities.
const READY_MAX: usize = 128;
/// It also pauses while this many retries are unfinished, because a few entities can have thousands.
const UNFINISHED_MAX: usize = 256;
const PAUSE: Millis = Millis(25);
/// It continues after this time in any case, because the backlog may be that of other workers.
const PAUSES_MAX: Millis = Millis(1_000);

fn retries_of(run: &Run) -> Option<&Retries> {
    run.entity.as_ref()?.retries.as_ref()
}

fn set_retries(run: &mut Run, retries: Option<Retries>) {
    if let Some(entity) = &mut run.entity {
        entity.retries = retries;
    }
}

/// Lets an entity wait for other code than that which has refused the send at this place.
pub fn wait_for_change(run: &mut Run, code: WorkerCode, place: BatchPlace) {
    let mut retries = retries_of(run).cloned().unwrap_or(Retries {
        first: place,
        ..Retries::default()
    });
    if !retries.refused_by.contains(&code) {
        retries.refused_by.push(code);
    }
    set_retries(run, Some(retries));
}

/// Leaves the retries of all requests so far to a person, because the state for which they were meant is deleted.
pub fn end_all(run: &mut Run, now: BatchPlace) {
    // Retries that are queued already stay ahead of the requests from runs.
    let is_retrying = retries_of(run).is_some_and(|retries| retries.next.is_some());
    set_retries(
        run,
        is_retrying.then(|| Retries {
            refused_by: Vec::new(),
            first: now,
            next: Some(now),
        }),
    );
    for open in &mut run.open_requests.list {
        open.is_overtaken |= open.source != RequestSource::Client;
    }
}

/// Notes that an open request gets a reply. It overtakes the dead letters of its sender, and all postponed requests.
pub fn note_handled<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
) -> Result<(), Fault> {
    let source = run
        .open_requests
        .get(number)
        .map_or_default(|open| open.source);
    if source == RequestSource::Client {
        return Ok(());
    }
    let request = open_requests::input_of(context, &run.id, number)?;
    let Some(sender) = &request.sender else {
        return Ok(());
    };
    let place = open_requests::record_of(context, &run.id, &request.id)?.place;
    for open in run
        .open_requests
        .list
        .iter_mut()
        .take_while(|open| open.number < number)
    {
        open.is_overtaken |= source == RequestSource::Run;
    }
    change_sender(context, &run.id, &sender.run, |sender| {
        sender.last_handled = sender.last_handled.max(place);
    })
}

/// Whether other code gets this letter without a person.
pub fn is_automatic<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    place: BatchPlace,
    letter: &DeadLetter,
) -> Result<bool, Fault> {
    let (Some(sender), Some(_), Some(retries)) =
        (&letter.sender, letter.refused_by, retries_of(run))
    else {
        return Ok(false);
    };
    let sender = rows.letter_sender(&run.id, sender)?.unwrap_or_default();
    Ok(place >= retries.first && place > sender.last_handled)
}

fn has_changed(rows: &impl ReadRows, run: &Run, code: WorkerCode) -> Result<bool, Fault> {
    Ok(code.version != run.version || rows.session(code.session)?.is_none())
}

/// Queues the next dead letters of an entity between two requests, if their code has changed.
pub fn queue_next<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    // A driver may have got later requests already.
    let Some(mut retries) = retries_of(run)
        .filter(|_| run.driver.lease.is_none())
        .cloned()
    else {
        return Ok(());
    };
    for code in std::mem::take(&mut retries.refused_by) {
        if has_changed(context, run, code)? {
            retries.next = Some(retries.first);
        } else {
            retries.refused_by.push(code);
        }
    }
    let has_queued = run
        .open_requests
        .list
        .iter()
        .any(|open| open.source == RequestSource::DeadLetter);
    if let Some(next) = retries.next.filter(|_| !has_queued) {
        retries.next = queue_page(context, run, next)?;
    }
    let is_needed = retries.next.is_some() || !retries.refused_by.is_empty();
    set_retries(run, is_needed.then_some(retries));
    Ok(())
}

/// Returns where the next page begins. `None` if this one is empty.
fn queue_page<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    first: BatchPlace,
) -> Result<Option<BatchPlace>, Fault> {
    let page = views::dead_letters_of(context, &run.id, first)?;
    for (place, letter) in &page {
        if is_automatic(context, run, *place, letter)?
            && let Some(code) = letter.refusing_code()
            && has_changed(context, run, code)?
        {
            queue_again(context, run, letter)?;
        }
    }
    Ok(page.last().map(|(place, _)| BatchPlace(place.0 + 1)))
}

/// Begins a sweep if this workflow, whose code may have changed, has sends that wait for that.
pub fn begin_sweep<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    workflow: &Name,
) -> Result<(), Fault> {
    let counts = context.loss_counts(workflow)?.unwrap_or_default();
    if counts.of_class(LetterClass::SendMistake).next().is_some() {
        context.put(Key::RetrySweep, Row::RetrySweep(RetrySweep::default()));
        context.emit(Effect::Due(context.now));
    }
    Ok(())
}

/// Continues the sweep. Each run has a savepoint of its own. Returns whether the next command should follow at once.
pub fn sweep<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<bool, Fault> {
    let mut entities = Vec::new();
    context.with_savepoint(|context| {
        entities = advance_sweep(context)?;
        Ok(Reply::Done)
    })?;
    for id in &entities {
        context.with_run_savepoint(id, |context| wake(context, id))?;
    }
    Ok(!entities.is_empty())
}

/// Returns the entities for one command. There are none while the sweep pauses, and at its end.
fn advance_sweep<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<Vec<RunId>, Fault> {
    let (mut entities, mut letters) = (Vec::new(), 0);
    let Some(mut sweep) = context.retry_sweep()? else {
        return Ok(entities);
    };
    let indexes = context.indexes();
    let is_busy =
        indexes.ready.work().len() >= READY_MAX || indexes.retried_letters >= UNFINISHED_MAX;
    if is_busy && context.now < sweep.advanced.after(PAUSES_MAX) {
        context.emit(Effect::Due(context.now.after(PAUSE)));
        return Ok(entities);
    }
    while entities.len() < bounds::RUNS_PER_COMMAND_MAX
        && letters < bounds::LETTERS_PER_COMMAND_MAX as u64
    {
        sweep.after = next_entity(context, sweep.after)?;
        let Some(id) = &sweep.after else {
            context.delete(Key::RetrySweep);
            return Ok(entities);
        };
        letters += super::count(context, id)?;
        entities.push(id.clone());
    }
    sweep.advanced = context.now;
    context.put(Key::RetrySweep, Row::RetrySweep(sweep));
    Ok(entities)
}

fn next_entity(rows: &impl ReadRows, after: Option<RunId>) -> Result<Option<RunId>, Fault> {
    let last = Key::DeadLetter(
        after.unwrap_or_else(|| RunId::from_stored("")),
        BatchPlace(u64::MAX),
    );
    let mut next = None;
    rows.scan(&KeyRange::after(last, PrefixDepth::Kind), &mut |key, _| {
        if let Key::DeadLetter(run, _) = key {
            next = Some(run);
        }
        false
    })?;
    Ok(next)
}

fn wake<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    if let Some(before) = context.run(id)?.filter(|run| retries_of(run).is_some()) {
        let mut run = Run::clone(&before);
        entities::prepare_next(context, &mut run)?;
        if run != *before {
            store_or_finish(context, run)?;
        }
    }
    Ok(Reply::Done)
}
