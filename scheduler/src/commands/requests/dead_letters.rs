//! Keeps the requests that entities refuse, if no caller can be relied on to repeat them.
//!
//! A request is open, a dead letter, or settled, and never two of these. So it is handled at most once, however often it is
//! retried.

pub mod by_hand;
pub mod retries;
pub mod undelivered;

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::requests::{open_requests, settled_requests},
    commands::runs::collect_expired_runs::ROWS_MAX,
    commands::second_tries::Tried,
    effect::Effect,
    ids::{BatchPlace, RequestId, RunId, SessionId},
    levels,
    losses::{self, Owner},
    reply::Status,
    rows::{Fault, Key, ReadRows, Row, Rows, TypedRows},
    values::outgoing::RequestTry,
    values::{
        dead_letter::{DeadLetter, LetterClass, LetterSender},
        request::{
            OpenRequest, RequestInput, RequestOutcome, RequestRecord, RequestSource, Sender,
            SenderCall,
        },
        run::Run,
        step::truncated,
    },
    views,
};

const ENTITY_STOPPED: &str = "ENTITY_STOPPED";

/// Why an entity has not handled a request.
#[derive(Clone, Default)]
pub struct Refusal {
    pub code: String,
    pub message: String,
    /// Whether a program is wrong. Otherwise a handler or a person has decided it.
    pub is_mistake: bool,
    /// Whether the request is a dead letter that was retried.
    pub is_retry: bool,
    /// As in `DeadLetter`, like the next two fields.
    pub traceback: String,
    pub refused_by: Option<SessionId>,
    pub lasting_steps: Vec<String>,
}

impl Refusal {
    pub fn decided(code: &str, message: &str) -> Self {
        Self {
            code: truncated(code),
            message: truncated(message),
            ..Self::default()
        }
    }

    pub fn of_stopped_entity(status: Status) -> Self {
        Self::decided(ENTITY_STOPPED, &format!("the entity has ended as {status}"))
    }

    pub fn outcome(&self) -> RequestOutcome {
        RequestOutcome::Refused {
            code: self.code.clone(),
            message: self.message.clone(),
        }
    }

    /// `None` if the sender acts on the refusal.
    fn class(&self, sender: Option<&Sender>) -> Option<LetterClass> {
        match sender.map(|sender| sender.call) {
            None if self.is_mistake => Some(LetterClass::ClientMistake),
            None => self.is_retry.then_some(LetterClass::ClientDecision),
            Some(SenderCall::Send) if self.is_mistake => Some(LetterClass::SendMistake),
            Some(SenderCall::Send) => Some(LetterClass::SendDecision),
            Some(SenderCall::Request | SenderCall::Start) => None,
        }
    }

    fn report(&self) -> String {
        match self.lasting_steps.join(", ").as_str() {
            "" => self.message.clone(),
            steps => format!("not undone: {steps}; {}", self.message),
        }
    }
}

/// Stores the refusal of a request that is not in the queue, as a dead letter or as an ordinary outcome.
pub fn store_refusal<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    owner: Owner<'_>,
    request: RequestInput,
    record: RequestRecord,
    refusal: &Refusal,
) -> Result<(), Fault> {
    let class = refusal.class(request.sender.as_ref());
    let record = RequestRecord {
        is_mistake: refusal.is_mistake && context.level >= levels::MISTAKES_PASS,
        ..record
    };
    if let Some(class) = class {
        let is_lasting = class == LetterClass::SendMistake;
        let letter = DeadLetter {
            id: request.id.clone(),
            name: record.name.clone().expect("the request has arrived"),
            input: request.input,
            arrived: request.arrived,
            sender: request.sender.map(|sender| sender.run),
            class,
            workflow: owner.workflow.clone(),
            version: owner.version,
            code: refusal.code.clone(),
            message: refusal.message.clone(),
            traceback: refusal.traceback.clone(),
            refused: context.now,
            expires: (!is_lasting).then(|| context.steady_now.after(bounds::LETTER_KEPT_FOR)),
            refused_by: refusal.refused_by,
            lasting_steps: refusal.lasting_steps.clone(),
            outgoing: None,
        };
        if is_lasting || losses::has_room_for(context, owner.id, &letter)? {
            let outcome = Some(refusal.outcome());
            return store(
                context,
                owner,
                letter,
                RequestRecord {
                    outcome,
                    number: 0,
                    is_dead_letter: true,
                    ..record
                },
            );
        }
    }
    if class.is_some() || refusal.is_mistake {
        losses::add_dropped(
            context,
            owner,
            record.name.as_ref(),
            &refusal.code,
            &refusal.report(),
        )?;
    }
    settled_requests::store(context, (owner.id, &request.id), record, refusal.outcome())
}

fn store<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    owner: Owner<'_>,
    letter: DeadLetter,
    record: RequestRecord,
) -> Result<(), Fault> {
    let (run, id, place) = (owner.id.clone(), letter.id.clone(), record.place);
    losses::add_letter(context, owner, &letter)?;
    if let Some(sender) = &letter.sender {
        change_sender(context, &run, sender, |sender| sender.letters += 1)?;
    }
    if let Some(at) = letter.expires {
        context.put(Key::LetterExpiry(at, run.clone(), place), Row::Mark);
    }
    context.put(
        Key::DeadLetter(run.clone(), place),
        Row::DeadLetter(Arc::new(letter)),
    );
    context.put(
        Key::Request(run.clone(), id.clone()),
        Row::Request(Arc::new(record)),
    );
    context.emit(Effect::RequestSettled { run, id });
    Ok(())
}

/// Deletes a dead letter. The caller stores the record that is returned.
fn take<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    letter: &DeadLetter,
) -> Result<RequestRecord, Fault> {
    let record = open_requests::record_of(context, run, &letter.id)?;
    losses::remove_letter(context, run, letter)?;
    if let Some(sender) = &letter.sender {
        change_sender(context, run, sender, |sender| sender.letters -= 1)?;
    }
    if let Some(at) = letter.expires {
        context.delete(Key::LetterExpiry(at, run.clone(), record.place));
    }
    context.delete(Key::DeadLetter(run.clone(), record.place));
    Ok(RequestRecord {
        is_dead_letter: false,
        ..record
    })
}

/// Makes a dead letter the last open request. It keeps its ID, from which the keys of its steps follow.
fn queue_again<'r, R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &'r mut Run,
    letter: &DeadLetter,
) -> Result<&'r mut OpenRequest, Fault> {
    let record = RequestRecord {
        outcome: None,
        generation: run.generation,
        ..take(context, &run.id, letter)?
    };
    let request = RequestInput {
        id: letter.id.clone(),
        input: letter.input.clone(),
        arrived: letter.arrived,
        sender: letter.sender.clone().map(|run| Sender {
            run,
            call: SenderCall::Send,
            this_try: RequestTry::default(),
        }),
    };
    let open = open_requests::add(context, run, request, record);
    open.source = RequestSource::DeadLetter;
    Ok(open)
}

/// Makes the refusal final.
fn discard<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    letter: &DeadLetter,
) -> Result<(), Fault> {
    let record = take(context, run, letter)?;
    let outcome = record.outcome.clone().expect("a dead letter was refused");
    settled_requests::store(context, (run, &letter.id), record, outcome)
}

pub fn expire<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    place: BatchPlace,
) -> Result<(), Fault> {
    let (Some(letter), Some(losses)) = (context.dead_letter(run, place)?, context.losses(run)?)
    else {
        return Ok(());
    };
    discard(context, run, &letter)?;
    let owner = Owner {
        id: run,
        workflow: &letter.workflow,
        version: letter.version,
        started: losses.started,
    };
    let message = format!(
        "a dead letter has expired: [{}] {}",
        letter.code, letter.message
    );
    losses::add_dropped(context, owner, Some(&letter.name), "EXPIRED", &message)
}

/// Deletes as many dead letters of a run whose data is deleted as one command may. Returns whether some may be left.
pub fn delete_some<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId) -> Result<bool, Fault> {
    if count(context, run)? == 0 {
        return Ok(false);
    }
    let mut leftovers = 0;
    for (_, letter) in views::dead_letters_of(context, run, BatchPlace(0))? {
        if leftovers >= ROWS_MAX {
            break;
        }
        if take(context, run, &letter)?.has_leftovers {
            leftovers += Tried::request(run, &letter.id).delete(context)?;
        }
        context.delete(Key::Request(run.clone(), letter.id.clone()));
    }
    Ok(count(context, run)? > 0)
}

pub fn count<R: ReadRows + ?Sized>(rows: &R, run: &RunId) -> Result<u64, Fault> {
    Ok(rows.losses(run)?.map_or(0, |losses| losses.dead_letters()))
}

fn find(
    rows: &impl ReadRows,
    run: &RunId,
    id: &RequestId,
) -> Result<Option<Arc<DeadLetter>>, Fault> {
    match rows
        .request(run, id)?
        .filter(|record| record.is_dead_letter)
    {
        Some(record) => rows.dead_letter(run, record.place),
        None => Ok(None),
    }
}

/// Whether the further sends of a run have to wait, because its earlier ones have helped to reach the bound.
pub fn holds_back(rows: &impl ReadRows, run: &Run, sender: &Sender) -> Result<bool, Fault> {
    Ok(sender.call == SenderCall::Send
        && rows.letter_sender(&run.id, &sender.run)?.is_some()
        && rows
            .loss_counts(&run.workflow)?
            .is_some_and(|counts| counts.is_full(LetterClass::SendMistake)))
}

/// A sender has a row only while it has dead letters.
fn change_sender<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    sender: &RunId,
    change: impl FnOnce(&mut LetterSender),
) -> Result<(), Fault> {
    let stored = context.letter_sender(run, sender)?;
    let mut changed = stored.unwrap_or_default();
    change(&mut changed);
    let key = Key::LetterSender(run.clone(), sender.clone());
    if changed.letters > 0 {
        context.put(key, Row::LetterSender(changed));
    } else if stored.is_some() {
        context.delete(key);
    }
    Ok(())
}
