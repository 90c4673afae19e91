//! Delivers the outcomes that an Advance causes at once.
//!
//! Signals and requests that have waited come as they would have come to open waits: the oldest first, and each in a row
//! of its own. So the oldest wins a race.

use super::Changes;
use crate::{
    apply_context::ApplyContext,
    commands::steps::attempt_outcome::record_output_seq,
    ids::{OperationNo, Ticket},
    journal::Delivery,
    large_payload, levels,
    reply::Outcome,
    rows::{Fault, Rows, TypedRows},
    values::run::Run,
};

type Outcomes = Vec<(OperationNo, Outcome)>;

pub(super) fn deliver<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    changes: &mut Changes,
) -> Result<(), Fault> {
    let outcomes = std::mem::take(&mut changes.undelivered_outcomes);
    if outcomes.is_empty() {
        return Ok(());
    }
    let rows = if context.level >= levels::ORDER_OF_ARRIVAL {
        let rows = by_arrival(context, run, outcomes, changes)?.into_iter();
        rows.flat_map(large_payload::split_outcomes).collect()
    } else if context.level >= levels::LARGE_PAYLOADS {
        large_payload::split_outcomes(outcomes)
    } else {
        vec![outcomes]
    };
    for outcomes in rows {
        let signal_ticket = outcomes
            .iter()
            .find_map(|(wait, _)| changes.signal_tickets.get(wait).copied());
        // Only a step that takes the output of an earlier try has both an undo and an outcome at once.
        for (operation, _) in outcomes.iter().filter(|(_, outcome)| outcome.is_done()) {
            record_output_seq(run, *operation);
        }
        let delivery = Delivery {
            signal_ticket,
            ..Delivery::outcomes(outcomes)
        };
        context.deliver(run, delivery);
    }
    Ok(())
}

/// Sorts the signals and requests, and begins a row for each but the first. All other outcomes keep their positions.
fn by_arrival<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    mut outcomes: Outcomes,
    changes: &Changes,
) -> Result<Vec<Outcomes>, Fault> {
    if outcomes.len() == 1 {
        return Ok(vec![outcomes]);
    }
    let (mut positions, mut messages) = (Vec::new(), Vec::new());
    for (position, (operation, outcome)) in outcomes.iter().enumerate() {
        let of_signal = changes.signal_tickets.get(operation).copied();
        if let Some(arrival) = of_signal.or(arrival_of_request(context, run, outcome)?) {
            positions.push(position);
            messages.push((arrival, (*operation, outcome.clone())));
        }
    }
    messages.sort_by_key(|(arrival, _)| *arrival);
    for (position, (_, message)) in positions.iter().zip(messages) {
        outcomes[*position] = message;
    }
    let starts = positions.iter().skip(1).rev();
    let mut rows: Vec<Outcomes> = starts.map(|start| outcomes.split_off(*start)).collect();
    rows.push(outcomes);
    rows.reverse();
    Ok(rows)
}

/// A request and a signal in the same log entry were sent at the same time, so they may come in either order.
fn arrival_of_request<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    outcome: &Outcome,
) -> Result<Option<Ticket>, Fault> {
    let Outcome::Request { id, .. } = outcome else {
        return Ok(None);
    };
    let record = context.request(&run.id, id)?;
    Ok(record.map(|record| record.place.as_ticket()))
}
