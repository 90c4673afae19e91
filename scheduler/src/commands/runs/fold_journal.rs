//! Drops the journal of a run whose workflow function begins again with a smaller state.

use std::collections::BTreeSet;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        calls::store_part, entities, restarts::earlier_generation,
        runs::children::withdraw_next_children, waits::signal,
    },
    entry::Operation,
    ids::{PayloadId, Seq, Token},
    large_payload,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{
        reason::Reason,
        run::{OpenKind, Run},
    },
};

/// Timers and waits end with the workflow function that opened them. Steps that it had withdrawn stay
/// open until their workers have stopped. Child runs and requested undos continue.
pub fn fold_journal<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    fold_row: Seq,
) -> Result<(), Fault> {
    while run.children.to_end.is_some() {
        withdraw_next_children(context, run)?; // the next function does not know the mark any more
    }
    let first = run.journal.folded.first_row;
    let inputs: Vec<Seq> = run.steps().map(|(_, step)| step.input_seq).collect();
    let dropped = run.journal.begin_fold(fold_row, &run.undos, inputs);
    let mut payloads = BTreeSet::new();
    for seq in &dropped {
        if let Some(row) = context.journal_row(&run.id, run.generation, *seq)? {
            payloads.extend(large_payload::referred_to_by(&row));
        }
    }
    let key_of = |seq| Key::Journal(run.id.clone(), run.generation, seq);
    let mut keys: Vec<Key> = dropped.into_iter().map(key_of).collect();
    let journal = KeyRange::starting_at(key_of(first), PrefixDepth::Two);
    let (mut fold_bytes, mut has_awaited) = (0, first == fold_row);
    let mut tokens = Vec::new();
    context.scan(&journal, &mut |key, row| {
        let Row::Journal(row) = row else { return false };
        // The function had the outcomes in the first row before it folded there.
        has_awaited |= row.seq > first && !row.outcomes.is_empty();
        if row.seq >= fold_row {
            fold_bytes = large_payload::replayed_bytes(&row);
            return false;
        }
        payloads.extend(large_payload::referred_to_by(&row));
        tokens.extend(row.operations.iter().filter_map(Operation::token));
        if !run.journal.folded.keeps(row.seq) {
            keys.push(key);
        }
        true
    })?;
    for token in tokens {
        if !keep_answered(context, run, token)? {
            keys.push(Key::Token(token));
        }
    }
    for key in keys {
        context.delete(key);
    }
    run.open
        .retain(|_, open| matches!(open.kind, OpenKind::Step(_)));
    run.driver.forget_cached();
    run.journal.end_fold(fold_bytes, has_awaited);
    quarantine_idle_loop(run);
    delete_payloads(context, run, &payloads)
}

/// Keeps the token of an answer that the row of the run still has, because a client that got no reply repeats it.
/// Returns whether there is such an answer.
fn keep_answered<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    token: Token,
) -> Result<bool, Fault> {
    if run.recent.answers.is_empty() {
        return Ok(false);
    }
    let question = context.question(token)?;
    let given = question.and_then(|question| question.answer.clone());
    Ok(given.is_some_and(|given| run.recent.keep_token(&given, token)))
}

/// Stops a workflow function that only folds. Each fold begins it again, so it would never end. A few such
/// folds are no mistake: the state may have nothing to do for some rounds.
fn quarantine_idle_loop(run: &mut Run) {
    let folds = run.journal.folded.idle_folds;
    if folds >= bounds::IDLE_FOLDS_MAX {
        run.quarantine(Reason::IdleFolds { folds });
    }
}

/// Deletes the large payloads to which no remaining row of this generation or of the kept earlier one refers. Those that
/// are not in `dropped` may belong to a signal that is still being sent.
pub fn delete_payloads<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    dropped: &BTreeSet<PayloadId>,
) -> Result<(), Fault> {
    let payloads = store_part::payloads_of(context, &run.id)?;
    if payloads.is_empty() {
        return Ok(());
    }
    let input = context.input(&run.id, run.generation)?;
    let mut used = signal::large_payloads(context, run)?;
    used.extend(entities::state::large_payload(context, run)?);
    used.extend(input.and_then(|input| PayloadId::parse(&input)));
    if let Some(earlier) = earlier_generation::before(context, &run.id, run.generation)? {
        used.extend(earlier.payloads);
    }
    for seq in &run.journal.folded.kept_rows {
        if let Some(row) = context.journal_row(&run.id, run.generation, *seq)? {
            used.extend(large_payload::referred_to_by(&row));
        }
    }
    let first = Key::Journal(run.id.clone(), run.generation, run.journal.folded.first_row);
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    context.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        used.extend(large_payload::referred_to_by(&row));
        true
    })?;
    let mut unused = payloads;
    unused.retain(|payload| !used.contains(payload));
    let is_dropped = |payload: &PayloadId| dropped.contains(payload);
    if !unused.iter().all(is_dropped) && store_part::awaits_command(context, &run.id)? {
        unused.retain(is_dropped);
    }
    for payload in unused {
        store_part::delete(context, &run.id, payload);
    }
    Ok(())
}
