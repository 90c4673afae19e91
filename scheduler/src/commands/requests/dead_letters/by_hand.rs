//! `ChangeDeadLetters`: an operator retries or discards dead letters.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;

use super::{ENTITY_STOPPED, discard, find, queue_again, undelivered};
use crate::{
    apply_context::ApplyContext,
    commands::{entities, requests::request, runs::ending::store_or_finish, starts::start},
    entry::{ChangeDeadLetters, IfEnded, LetterAction, Start},
    ids::{RequestId, RunId},
    reply::{Rejected, Reply},
    rows::{Fault, Rows, TypedRows},
    values::{dead_letter::DeadLetter, run::FinishedRun},
    views::{self, AnyRun},
};

/// The reply counts the letters that were changed.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ChangeDeadLetters,
) -> Result<Reply, Fault> {
    let id = &command.run;
    let Some(run) = views::run(context, id)? else {
        return Ok(Rejected::NoSuchRun(id.clone()).into());
    };
    let (mut letters, mut seen) = (Vec::new(), BTreeSet::new());
    for request in command.ids.iter().filter(|request| seen.insert(*request)) {
        if context.request(id, request)?.is_none() {
            return Ok(
                Rejected::Invalid(format!("run {id} has no request with the ID {request}")).into(),
            );
        }
        letters.extend(find(context, id, request)?);
    }
    if command.action == LetterAction::Discard || letters.is_empty() {
        for letter in &letters {
            discard(context, id, letter)?;
        }
        return Ok(processed(&letters));
    }
    let all = processed(&letters);
    let (sent, letters): (Vec<_>, Vec<_>) = letters
        .into_iter()
        .partition(|letter| letter.outgoing.is_some());
    if !letters.is_empty()
        && let refused @ Reply::Rejected(_) = queue(context, &run, &letters)?
    {
        return Ok(refused);
    }
    for letter in &sent {
        undelivered::send_again(context, id, letter)?;
    }
    Ok(all)
}

fn queue<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &AnyRun,
    letters: &[Arc<DeadLetter>],
) -> Result<Reply, Fault> {
    let id = run.id();
    if let Some(other) = letters
        .iter()
        .find(|letter| letter.workflow != *run.workflow())
    {
        return Ok(request::other_entity(id, run.workflow(), &other.workflow).into());
    }
    if let AnyRun::Final(ended) = run
        && let refused @ Reply::Rejected(_) = begin_again(context, ended)?
    {
        return Ok(refused);
    }
    let mut run = Arc::unwrap_or_clone(
        context
            .run(id)?
            .expect("the entity is open, or has begun again"),
    );
    if !run.open_requests.has_room_for(&letters[0].input) {
        return Ok(request::overflow(&run).into());
    }
    for letter in letters {
        queue_again(context, &mut run, letter)?.is_overtaken = true;
    }
    entities::prepare_next(context, &mut run)?;
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}

/// A workflow repeats a send under its key name. If only a termination has refused it, the restarted entity takes it.
pub fn send_again<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    id: &RequestId,
) -> Result<Reply, Fault> {
    if find(context, run, id)?.is_none_or(|letter| letter.code != ENTITY_STOPPED) {
        return Ok(Reply::Done);
    }
    let retry = ChangeDeadLetters {
        run: run.clone(),
        action: LetterAction::Retry,
        ids: vec![id.clone()],
        reason: String::new(),
    };
    Ok(match apply(context, &retry)? {
        full @ Reply::Rejected(Rejected::RequestOverflow { .. }) => full,
        _ => Reply::Done, // an entity that is still stopped keeps the letter
    })
}

fn processed(letters: &[Arc<DeadLetter>]) -> Reply {
    Reply::Processed {
        count: u32::try_from(letters.len()).unwrap_or(u32::MAX),
        has_more: false,
    }
}

/// As for any other request.
fn begin_again<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    ended: &FinishedRun,
) -> Result<Reply, Fault> {
    if let Some(rejected) = entities::refuse_if_stopped(ended) {
        return Ok(rejected.into());
    }
    let mut order = ended.order.clone();
    order.overlap = None;
    let start = Start {
        run: ended.id.clone(),
        workflow: ended.workflow.clone(),
        input: Bytes::from_static(b"null"),
        digest: ended.digest,
        value_digest: ended.value_digest,
        at: None,
        timeout: None,
        if_ended: IfEnded::NewGeneration,
        signal: None,
        attributes: Vec::new(),
        warnings: Vec::new(),
        parent: None,
        request: None,
        order,
    };
    start::start_or_attach(context, &start)
}
