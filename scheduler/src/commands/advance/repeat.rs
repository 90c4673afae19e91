//! Repeats the reply to an Advance that was accepted before.

use crate::{
    apply_context::ApplyContext,
    entry::Advance,
    ids::{DeliveryNo, FeatureLevel, Generation},
    levels,
    reply::{Advanced, Reply},
    rows::{Fault, Rows},
    values::run::{LastAdvance, Run},
};

use super::deliveries::read_deliveries;

/// What the row of the run keeps of a reply. Every command on the run writes the row again, and
/// thousands of children may end before the next Advance. So the row only says where the journal has
/// the deliveries.
pub(super) fn remember(advance: &Advance, reply: &Advanced, level: FeatureLevel) -> LastAdvance {
    let rows = reply.deliveries.first().zip(reply.deliveries.last());
    let rows = rows.filter(|_| level >= levels::DELIVERIES_ONLY_IN_JOURNAL);
    let delivered = rows.map(|(first, last)| (first.seq, last.seq));
    let deliveries = match delivered {
        Some(_) => Vec::new(),
        None => reply.deliveries.clone(),
    };
    LastAdvance {
        fence: advance.fence,
        number: advance.number,
        reply: Advanced {
            number: reply.number,
            outcome: reply.outcome.clone(),
            grants: reply.grants.clone(),
            deliveries,
        },
        delivered,
    }
}

/// The reply to an Advance that was accepted before. `None` if this one was not.
pub(super) fn repeat_reply<R: Rows>(
    context: &ApplyContext<'_, R>,
    advance: &Advance,
    generation: Generation,
    last: Option<&LastAdvance>,
    run: Option<&Run>,
) -> Result<Option<Reply>, Fault> {
    let Some(mut reply) = reply_to_repeat(last, advance, run) else {
        return Ok(None);
    };
    if let Some((first, last)) = last.and_then(|last| last.delivered) {
        let journal = (&advance.run, generation);
        reply.deliveries = read_deliveries(context, journal, first.0..=last.0, DeliveryNo(0))?;
    }
    Ok(Some(Reply::Advanced(reply)))
}

/// Repeats the first reply, without the grants whose leases have ended since.
fn reply_to_repeat(
    last: Option<&LastAdvance>,
    advance: &Advance,
    run: Option<&Run>,
) -> Option<Advanced> {
    let last = last.filter(|last| (last.fence, last.number) == (advance.fence, advance.number))?;
    let mut reply = last.reply.clone();
    reply.grants.retain(|grant| {
        let step = run.and_then(|run| run.step(grant.operation));
        step.is_some_and(|step| step.attempts.is_leased_under(grant.fence))
    });
    Some(reply)
}
