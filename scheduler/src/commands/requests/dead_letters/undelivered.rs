//! Keeps what a handler has sent or started if no run takes it, for example because another workflow has the ID.
//!
//! The request of the handler is committed by then, and the history of its entity is soon deleted. So nothing else has the input.

use std::sync::Arc;

use super::{discard, store};
use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::requests::outgoing,
    ids::{Generation, RequestId, RunId},
    losses::{self, Owner},
    rows::{Fault, Rows, TypedRows},
    time::Millis,
    values::{
        dead_letter::{DeadLetter, LetterClass},
        outgoing::OutgoingRequest,
        request::{RequestOutcome, RequestRecord},
        step::truncated,
    },
};

/// Returns whether the sender has room for another dead letter.
pub fn keep<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    (sender, generation): (Owner<'_>, Generation),
    request: &Arc<OutgoingRequest>,
    (code, message): (&str, &str),
) -> Result<bool, Fault> {
    let place = context.next_place();
    let mut id = format!("sent-{generation}-{}", place.0);
    while context
        .request(sender.id, &RequestId::from_stored(&id))?
        .is_some()
    {
        id.push('+'); // a client may choose any ID
    }
    let letter = DeadLetter {
        id: RequestId::from_stored(&id),
        name: request.spec.name.clone(),
        input: request.input.clone(),
        arrived: context.now,
        sender: Some(sender.id.clone()),
        class: LetterClass::SendDecision,
        workflow: sender.workflow.clone(),
        version: sender.version,
        code: truncated(code),
        message: truncated(message),
        traceback: String::new(),
        refused: context.now,
        expires: Some(context.steady_now.after(bounds::LETTER_KEPT_FOR)),
        refused_by: None,
        lasting_steps: Vec::new(),
        outgoing: Some(Arc::new(OutgoingRequest {
            input: bytes::Bytes::new(), // the letter has it
            ..OutgoingRequest::clone(request)
        })),
    };
    if !losses::has_room_for(context, sender.id, &letter)? {
        return Ok(false);
    }
    let (code, message) = (letter.code.clone(), letter.message.clone());
    let record = RequestRecord {
        name: Some(letter.name.clone()),
        outcome: Some(RequestOutcome::Refused { code, message }),
        is_dead_letter: true,
        ..RequestRecord::new(generation, place)
    };
    store(context, sender, letter, record)?;
    Ok(true)
}

/// If no run takes it this time either, it becomes a new dead letter.
pub(super) fn send_again<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    letter: &DeadLetter,
) -> Result<(), Fault> {
    let Some(sent) = &letter.outgoing else {
        return Ok(());
    };
    discard(context, run, letter)?;
    let mut request = OutgoingRequest {
        input: letter.input.clone(),
        parent: None,
        ..OutgoingRequest::clone(sent)
    };
    let spec = Arc::make_mut(&mut request.spec);
    spec.send_after = Some(Millis(0));
    spec.this_try.number += 1;
    outgoing::send_now(context, request);
    Ok(())
}
