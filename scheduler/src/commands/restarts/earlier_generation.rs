//! Keeps the generation that a restart replaces, so that people can still read how it went.
//!
//! A run has at most one of them. It goes with the next generation of the run, or with the data of the run. If a new start has
//! left its folded state behind, a restart can still continue it.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    apply_context::ApplyContext,
    commands::{
        calls::store_part,
        runs::{collect_expired_runs::delete_generation, fold_journal::delete_payloads},
        steps::failed_attempts,
    },
    entry::Warning,
    ids::{Generation, PayloadId, RunId, Seq},
    large_payload, levels,
    reply::End,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::run::{EarlierGeneration, FinishedRun, Run},
};

/// The generation before this one, if it is kept.
pub fn before<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    generation: Generation,
) -> Result<Option<EarlierGeneration>, Fault> {
    if generation == Generation(1) {
        return Ok(None);
    }
    let earlier = rows.earlier_generation(id)?;
    Ok(earlier.filter(|earlier| earlier.run.generation < generation))
}

/// The kept generation, if the later ones have begun without the state that it had folded.
pub fn left_behind<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    generation: Generation,
) -> Result<Option<Arc<FinishedRun>>, Fault> {
    let earlier = before(rows, id, generation)?.map(|earlier| earlier.run);
    Ok(earlier.filter(|run| run.last_fold().is_some()))
}

pub fn warn_if_left_behind(rows: &impl ReadRows, run: &mut Run) -> Result<(), Fault> {
    if let Some(earlier) = left_behind(rows, &run.id, run.generation)? {
        let state = format!("state of generation {}", earlier.generation);
        let reason = "the run has begun again without it; to go back to it, stop the callers, and use `holdfast run terminate` and then `holdfast run restart --earlier`";
        run.add_warnings(&[Warning::new(&state, reason)]);
    }
    Ok(())
}

/// Whether a start under the ID of a finished run tries its work again, perhaps with a corrected input. Otherwise it only
/// reuses the ID.
pub fn is_tried_again(run: &Run, ended: &FinishedRun) -> bool {
    let has_completed = matches!(ended.end, End::Completed(_));
    run.workflow == ended.workflow && !has_completed && !ended.forgotten
}

/// Deletes the generation that was kept so far, and keeps the one that `run` follows if this is a restart. All rows of
/// `run` that refer to large payloads have to be written before.
pub fn replace<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    ended: &FinishedRun,
    is_restart: bool,
) -> Result<(), Fault> {
    if context.level < levels::EARLIER_GENERATION_KEPT {
        return Ok(());
    }
    let older = before(context, &ended.id, ended.generation)?;
    let begins_empty = run.inherited.kept.is_empty();
    let has_state = older
        .as_ref()
        .is_some_and(|older| older.run.last_fold().is_some());
    let is_discarded = matches!(ended.end, End::Terminated { .. }) && ended.last_fold().is_none();
    if is_restart && begins_empty && has_state && is_discarded {
        // A start has come between the termination and the restart with which a person goes back to that state.
        failed_attempts::delete(context, ended);
        delete_generation(context, &ended.id, ended.generation, |_| false)?;
        return Ok(());
    }
    if let Some(older) = &older {
        forget(context, older);
        let generation = older.run.generation;
        // A wait that a restart has kept has the same token in both journals.
        let is_kept = |wait| {
            ended.generation_of(wait) <= generation
                || (has_state && run.generation_of(wait) <= generation)
        };
        delete_generation(context, &ended.id, generation, is_kept)?;
    }
    if !is_restart {
        // Its journal and all large payloads go when `run` ends.
        failed_attempts::delete(context, ended);
        return Ok(());
    }
    let earlier = EarlierGeneration {
        payloads: payloads_of(context, ended)?,
        run: Arc::new(FinishedRun {
            last_advance: None,
            reports: Vec::new(),
            restart: ended
                .restart
                .clone()
                .filter(|data| begins_empty && data.fold.is_some()),
            ..ended.clone()
        }),
    };
    let key = Key::EarlierGeneration(ended.id.clone());
    context.put(key, Row::EarlierGeneration(earlier));
    match older.filter(|older| !older.payloads.is_empty()) {
        Some(older) => delete_payloads(context, run, &older.payloads.into_iter().collect()),
        None => Ok(()),
    }
}

/// Deletes a kept generation, except for its journal and its input.
pub fn forget<R: Rows>(context: &mut ApplyContext<'_, R>, earlier: &EarlierGeneration) {
    context.delete(Key::EarlierGeneration(earlier.run.id.clone()));
    failed_attempts::delete(context, &earlier.run);
}

/// The large payloads that the rows of a generation refer to.
fn payloads_of<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<Vec<PayloadId>, Fault> {
    let mut stored = store_part::payloads_of(context, &run.id)?;
    if stored.is_empty() {
        return Ok(stored);
    }
    let input = context.input(&run.id, run.generation)?;
    let mut used = BTreeSet::new();
    used.extend(input.and_then(|input| PayloadId::parse(&input)));
    let first = Key::Journal(run.id.clone(), run.generation, Seq(0));
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    context.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        used.extend(large_payload::referred_to_by(&row));
        true
    })?;
    stored.retain(|payload| used.contains(payload));
    Ok(stored)
}
