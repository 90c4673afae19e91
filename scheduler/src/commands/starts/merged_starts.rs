//! Remembers the starts that another run has taken, so that a repeat gets the same run and changes nothing.
//!
//! Their IDs stay as long as the ID of that run, however long it has waited. So do their audit records.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    audit_log, bounds,
    commands::{runs::collect_expired_runs::ROWS_MAX, starts::start::is_same_input},
    entry::{IfEnded, Start},
    ids::RunId,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::{
        run::{FinishedRun, Run},
        start_overlap::MergedStart,
    },
    views,
};

pub const ROWS_PER_START: u64 = 2;

/// The reply to a start whose ID belongs to a merged start. The repeat needs no rule, because a deploy may have removed it.
pub fn reply_to_repeat<R: Rows>(
    context: &ApplyContext<'_, R>,
    command: &Start,
) -> Result<Option<Reply>, Fault> {
    let Some(first) = context.merged_start(&command.run)? else {
        return Ok(None);
    };
    let is_repeat = is_same_input(command, (first.digest, first.value_digest))
        && command.signal.is_none()
        && command.if_ended == IfEnded::ReturnResult;
    let run = views::run(context, &first.run)?.map(|run| run.summary());
    Ok(Some(
        match run.filter(|run| is_repeat && run.workflow == command.workflow) {
            Some(run) => Reply::Merged {
                run: run.id,
                generation: run.generation,
                version: run.version,
                status: run.status,
            },
            None => Rejected::IdConflict(command.run.clone()).into(),
        },
    ))
}

pub fn remember<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    command: &Start,
) -> Result<(), Fault> {
    let number = run.merged_starts;
    if let Some(oldest) = number.checked_sub(bounds::MERGED_STARTS_REMEMBERED_MAX) {
        forget(context, &run.id, oldest)?;
    }
    let start = MergedStart {
        run: run.id.clone(),
        digest: command.digest,
        value_digest: command.value_digest,
    };
    context.put(
        Key::MergedStart(command.run.clone()),
        Row::MergedStart(start),
    );
    context.put(
        Key::NumberedStart(run.id.clone(), number),
        Row::NumberedStart(command.run.clone()),
    );
    run.merged_starts += 1;
    Ok(())
}

pub struct Forgotten {
    pub ids: Vec<RunId>,
    /// Whether the next command has to continue.
    pub has_more: bool,
}

/// Forgets as many of the starts of a run as one command may, the newest first. The row of the run counts the others.
pub fn forget_some<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<Forgotten, Fault> {
    let mut left = run.merged_starts.saturating_sub(ROWS_MAX / ROWS_PER_START);
    let mut ids = Vec::new();
    for number in (left..run.merged_starts).rev() {
        let Some(id) = forget(context, &run.id, number)? else {
            left = 0; // the older ones have made room for newer ones
            break;
        };
        ids.push(id);
    }
    if left != run.merged_starts {
        let rest = FinishedRun {
            merged_starts: left,
            ..run.clone()
        };
        context.put(Key::Finished(run.id.clone()), Row::Finished(Arc::new(rest)));
    }
    Ok(Forgotten {
        ids,
        has_more: left > 0,
    })
}

fn forget<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    number: u64,
) -> Result<Option<RunId>, Fault> {
    let id = context.numbered_start(run, number)?;
    if let Some(id) = &id {
        context.delete(Key::MergedStart(id.clone()));
        context.delete(Key::NumberedStart(run.clone(), number));
        // A child run may have got the same ID.
        if views::run(context, id)?.is_none() {
            audit_log::delete_records_of(context, id)?;
        }
    }
    Ok(id)
}
