//! The requests that were in flight when their sender was terminated.
//!
//! Their outcomes matter to its restart.

use std::sync::Arc;

use super::{retire_if_withdrawn, store};
use crate::{
    apply_context::ApplyContext,
    entry::{Operation, OperationKind, RequestReply, SettleOutgoing},
    ids::{Generation, OperationNo, Seq},
    levels, losses,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        outgoing::{OutgoingKey, OutgoingRequest, TIMED_OUT, UNANSWERED},
        run::{FinishedRun, KeySource, Run},
        step::PendingUndo,
        warning::Warning,
    },
    views::{self, AnyRun},
};

/// A restart counts an undo that has begun as done. But one that the other run has refused has changed nothing.
pub fn forget_refused_undos(run: &mut Run) {
    let unanswered = format!("[{UNANSWERED}]");
    for undo in run.undos.iter_mut().filter(|undo| undo.is_request) {
        undo.attempts.take_if(|attempts| {
            attempts.is_held() && !attempts.last_error.starts_with(&unanswered)
        });
    }
}

/// Whether a restart could send the undo of a request that may still be refused.
pub fn has_undecided_undo<R: ReadRows>(rows: &R, run: &FinishedRun) -> Result<bool, Fault> {
    let mut undos = run.restart.iter().flat_map(|data| &data.undos);
    let mut is_open = false;
    if undos.any(|undo| undo.is_request && (undo.withdrawn || undo.requested)) {
        views::scan_outgoing(rows, OutgoingKey::default(), |key, request| {
            is_open = request.sender == run.id && request.spec.send_after.is_none();
            !is_open && key.due <= run.ended
        })?;
    }
    Ok(is_open)
}

/// Takes an outcome that no step waits for. A restart keeps the undo of a request that has lost a race, so this undo is
/// removed if the request was not handled.
pub(super) fn settle<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &OutgoingRequest,
    command: &SettleOutgoing,
) -> Result<(), Fault> {
    if request.undo_attempt.is_some() {
        return Ok(());
    }
    if matches!(command.reply, RequestReply::Value(_)) {
        return report_unseen_reply(context, request);
    }
    let is_needless = |undo: &PendingUndo, numbered: KeySource| {
        let source = undo.inherited_key.as_deref().unwrap_or(&numbered);
        let is_same = (source.generation, source.operation)
            == (request.source.generation, request.source.operation);
        is_same && (undo.withdrawn || undo.requested) && undo.attempts.is_none()
    };
    if let Some(mut run) = context.run(&request.sender)?.map(Arc::unwrap_or_clone) {
        let source = |operation| {
            KeySource::find(
                run.generation,
                &run.inherited.kept,
                &run.inherited.unanswered,
                operation,
            )
        };
        // A second try of the request has the same ID, and gets its own outcome.
        let has_second_tries = context.level >= levels::SECOND_TRIES;
        let is_tried_again = |undo: &PendingUndo| has_second_tries && undo.inherited_key.is_some();
        run.undos
            .retain(|undo| is_tried_again(undo) || !is_needless(undo, source(undo.operation)));
        let is_restarted = run.tries.is_second;
        context.store_run(run);
        if is_restarted {
            return Ok(());
        }
    } else if let Some(run) = context
        .finished(&request.sender)?
        .filter(|run| !run.forgotten)
    {
        let mut run = Arc::unwrap_or_clone(run);
        if let Some(data) = &mut run.restart {
            let source = |operation| {
                KeySource::find(run.generation, &data.kept, &data.unanswered, operation)
            };
            data.undos
                .retain(|undo| !is_needless(undo, source(undo.operation)));
        }
        context.put(Key::Finished(run.id.clone()), Row::Finished(Arc::new(run)));
    } else {
        return Ok(()); // it was deleted
    }
    retire_if_withdrawn(context, request, command)
}

/// The restart of a workflow requests it again, unless it had lost a race. An entity may have committed the handler that
/// has sent it.
fn report_unseen_reply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &OutgoingRequest,
) -> Result<(), Fault> {
    if context.level < levels::REPLIES_OF_LOSERS_REPORTED {
        return Ok(());
    }
    let Some(sender) = views::run(context, &request.sender)? else {
        return Ok(());
    };
    let (owner, generation) = match &sender {
        AnyRun::Live(run) => ((&**run).into(), run.generation),
        AnyRun::Final(run) if !run.forgotten => ((&**run).into(), run.generation),
        AnyRun::Final(_) => return Ok(()),
    };
    if !sender.is_entity() && !has_lost_race(context, request, generation)? {
        return Ok(());
    }
    let warning = Warning::of_unseen_reply(&request.spec.run, &request.spec.name);
    losses::add_warnings(context, owner, &[], &[warning])
}

fn has_lost_race(
    rows: &impl ReadRows,
    request: &OutgoingRequest,
    generation: Generation,
) -> Result<bool, Fault> {
    let names_it = |operation: &Operation| matches!(&operation.kind, OperationKind::Withdraw(losers) if losers.operations.contains(&request.source.operation));
    let first = Key::Journal(request.sender.clone(), generation, Seq(0));
    let mut has_lost = false;
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::Two),
        &mut |_, row| {
            has_lost = matches!(row, Row::Journal(row) if row.operations.iter().any(names_it));
            !has_lost
        },
    )?;
    Ok(has_lost)
}

/// Whether a restart has repeated a request under its old ID, only to learn that the termination had withdrawn it.
pub(super) fn has_withdrawn(
    run: &Run,
    operation: OperationNo,
    request: &OutgoingRequest,
    reply: &RequestReply,
    now: Timestamp,
) -> bool {
    matches!(reply, RequestReply::Refusal { code, .. } if code == TIMED_OUT)
        && request.withdraw_at.is_none_or(|at| at > now)
        && run
            .inherited
            .unanswered
            .iter()
            .any(|step| step.again == Some(operation))
}

/// Sends such a request under a new ID.
pub(super) fn send_again<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    request: &OutgoingRequest,
) -> Result<(), Fault> {
    run.inherited.drop_key(operation);
    let mut named = request.source.named;
    if let Some(named) = &mut named {
        named.round = context.key_round(&run.id, named.name)?.unwrap_or(0);
    }
    let key = OutgoingKey {
        due: context.now,
        ticket: context.next_ticket(),
    };
    if let Some(step) = run.step_mut(operation) {
        step.key = named;
        step.attempts.send(key);
    }
    if let Some(undo) = run.undo_mut(operation) {
        undo.key = named;
    }
    let source = run.key_source(operation);
    store(
        context,
        key,
        OutgoingRequest {
            source,
            ..request.clone()
        },
    );
    Ok(())
}
