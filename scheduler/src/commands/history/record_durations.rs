//! `RecordDurations`: adds what the leader has measured in some seconds to the last hour, day and week.
//!
//! Steps do not write these rows themselves, so they cost the same however many steps there are.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    entry::RecordDurations,
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::durations::{Span, WorkflowDurations},
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RecordDurations,
) -> Result<Reply, Fault> {
    for (workflow, measured) in &command.measured {
        for span in Span::ALL {
            let (from, slot) = (span.interval_of(measured.from), span.slot_of(measured.from));
            let mut sum = match context.durations(workflow, span, slot)? {
                Some(stored) if stored.from > from => continue, // the slot has come round again
                Some(stored) if stored.from == from => Arc::unwrap_or_clone(stored),
                Some(_) | None => WorkflowDurations::starting_at(from),
            };
            sum.add(measured);
            let key = Key::Durations(workflow.clone(), span, slot);
            context.put(key, Row::Durations(Arc::new(sum)));
        }
    }
    context.put(Key::DurationsUpTo, Row::DurationsUpTo(command.up_to));
    Ok(Reply::Done)
}
