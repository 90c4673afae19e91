//! Records what runs drop without failing, so that people find it without knowing the run.
//!
//! Lists, explanations, metrics and notices of trouble all follow from the two rows that this file writes: the losses of a
//! run, and the counts of its workflow.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    ids::{Name, RunId, Version},
    levels,
    rows::{Fault, Key, NewestFirst, ReadRows, Row, Rows, StatusClass, TypedRows},
    time::{Millis, Timestamp},
    values::{
        dead_letter::DeadLetter,
        loss::{Loss, LossCounts, Losses},
        run::{FinishedRun, Run},
        step::truncated_to,
        warning::Warning,
    },
};

const MESSAGE_BYTES_MAX: usize = 400;
/// A run that keeps losing something for one cause gets another notice after this time without a loss.
const NOTICE_AGAIN_AFTER: Millis = Millis::from_secs(3_600);

/// The open or finished run that has lost something.
#[derive(Clone, Copy)]
pub struct Owner<'a> {
    pub id: &'a RunId,
    pub workflow: &'a Name,
    pub version: Version,
    pub started: Timestamp,
}

impl<'a> From<&'a Run> for Owner<'a> {
    fn from(run: &'a Run) -> Self {
        Self {
            id: &run.id,
            workflow: &run.workflow,
            version: run.version,
            started: run.started,
        }
    }
}

impl<'a> From<&'a FinishedRun> for Owner<'a> {
    fn from(run: &'a FinishedRun) -> Self {
        Self {
            id: &run.id,
            workflow: &run.workflow,
            version: run.version,
            started: run.started,
        }
    }
}

/// Records something that is not kept.
pub fn add_dropped<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    owner: Owner<'_>,
    request: Option<&Name>,
    code: &str,
    message: &str,
) -> Result<(), Fault> {
    if context.level < levels::LOSSES {
        return Ok(());
    }
    let now = context.now;
    change_counts(context, owner.workflow, |counts| {
        counts.add_dropped(owner.version, now);
    })?;
    let loss = Loss {
        workflow: owner.workflow.clone(),
        version: owner.version,
        request: request.cloned(),
        code: code.to_owned(),
        message: truncated_to(message, MESSAGE_BYTES_MAX),
        first: now,
        last: now,
        dead_letters: 0,
        dropped: 1,
    };
    add(context, owner, loss)
}

/// Counts something that belongs to no run any more.
pub fn count_dropped<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    workflow: &Name,
) -> Result<(), Fault> {
    let now = context.now;
    match context
        .workflow(workflow)?
        .filter(|_| context.level >= levels::LOSSES)
    {
        Some(row) => change_counts(context, workflow, |counts| {
            counts.add_dropped(row.current, now);
        }),
        None => Ok(()),
    }
}

/// Records the warnings that a run has got since it had `known`.
pub fn add_warnings<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    owner: Owner<'_>,
    known: &[Warning],
    warnings: &[Warning],
) -> Result<(), Fault> {
    for warning in warnings.iter().filter(|warning| !known.contains(warning)) {
        if let Some(code) = warning.loss_code() {
            let message = format!("{}: {}", warning.left_out, warning.reason);
            add_dropped(context, owner, None, code, &message)?;
        }
    }
    Ok(())
}

fn of_letter(letter: &DeadLetter) -> Loss {
    Loss {
        workflow: letter.workflow.clone(),
        version: letter.version,
        request: Some(letter.name.clone()),
        code: letter.code.clone(),
        message: truncated_to(&letter.message, MESSAGE_BYTES_MAX),
        first: letter.refused,
        last: letter.refused,
        dead_letters: 1,
        dropped: 0,
    }
}

/// Whether one more dead letter stays within the bounds of its workflow and of its run.
pub fn has_room_for(rows: &impl ReadRows, run: &RunId, letter: &DeadLetter) -> Result<bool, Fault> {
    let (losses, new) = (rows.losses(run)?.unwrap_or_default(), of_letter(letter));
    let others = losses
        .list
        .iter()
        .filter(|loss| loss.dead_letters > 0 && !loss.has_same_cause(&new));
    let counts = rows.loss_counts(&letter.workflow)?.unwrap_or_default();
    Ok(others.count() < bounds::LOSSES_PER_RUN_MAX && !counts.is_full(letter.class))
}

pub fn add_letter<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    owner: Owner<'_>,
    letter: &DeadLetter,
) -> Result<(), Fault> {
    change_counts(context, &letter.workflow, |counts| {
        let letters = counts.letters_mut(letter.version, letter.class);
        letters.count += 1;
        letters.bytes += letter.bytes();
    })?;
    add(context, owner, of_letter(letter))
}

pub fn remove_letter<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    letter: &DeadLetter,
) -> Result<(), Fault> {
    change_counts(context, &letter.workflow, |counts| {
        let letters = counts.letters_mut(letter.version, letter.class);
        letters.count -= 1;
        letters.bytes -= letter.bytes();
        counts.letters.retain(|letters| letters.count > 0);
    })?;
    let removed = of_letter(letter);
    change(context, run, |losses| {
        let loss = losses
            .list
            .iter_mut()
            .find(|loss| loss.has_same_cause(&removed));
        loss.expect("each dead letter is counted").dead_letters -= 1;
    })
}

/// Stops reporting what a run has dropped. Its dead letters stay.
pub fn forget_dropped<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
) -> Result<(), Fault> {
    change(context, run, |losses| {
        losses.expires = None;
        losses.list.iter_mut().for_each(|loss| loss.dropped = 0);
    })
}

/// Keeps the losses of earlier generations at the place that a run has in lists.
pub fn follow_generation<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
) -> Result<(), Fault> {
    change(context, &run.id, |losses| losses.started = run.started)
}

fn add<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    owner: Owner<'_>,
    new: Loss,
) -> Result<(), Fault> {
    let expires = (new.dropped > 0).then(|| context.steady_now.after(bounds::LOSS_REPORTED_FOR));
    let mut is_news = true;
    change(context, owner.id, |losses| {
        let mut merged = new.clone();
        if let Some(position) = losses
            .list
            .iter()
            .position(|loss| loss.has_same_cause(&new))
        {
            let known = losses.list.remove(position);
            is_news = new.last.since(known.last) >= NOTICE_AGAIN_AFTER
                || new.dead_letters > known.dead_letters;
            merged.first = known.first;
            merged.dead_letters += known.dead_letters;
            merged.dropped += known.dropped;
        } else if losses.list.len() >= bounds::LOSSES_PER_RUN_MAX
            && let Some(oldest) = losses.list.iter().position(|loss| loss.dead_letters == 0)
        {
            losses.list.remove(oldest);
        }
        losses.list.push(merged);
        losses.started = owner.started;
        losses.expires = expires.or(losses.expires);
    })?;
    if is_news {
        context.new_losses.push((owner.id.clone(), new));
    }
    Ok(())
}

fn change<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    change: impl FnOnce(&mut Losses),
) -> Result<(), Fault> {
    let mut losses = context.losses(run)?.unwrap_or_default();
    let old_keys = index_keys(run, &losses);
    let changed = Arc::make_mut(&mut losses);
    change(changed);
    changed
        .list
        .retain(|loss| loss.dead_letters + loss.dropped > 0);
    let new_keys = index_keys(run, &losses);
    for key in old_keys.iter().filter(|key| !new_keys.contains(key)) {
        context.delete(key.clone());
    }
    for key in new_keys.into_iter().filter(|key| !old_keys.contains(key)) {
        context.put(key, Row::Mark);
    }
    if !losses.list.is_empty() {
        context.put(Key::Losses(run.clone()), Row::Losses(losses));
    } else if !old_keys.is_empty() {
        context.delete(Key::Losses(run.clone()));
    }
    Ok(())
}

/// Dead letters have an index of their own, so that many runs with small losses do not hide them.
pub fn index_keys(run: &RunId, losses: &Losses) -> Vec<Key> {
    if losses.list.is_empty() {
        return Vec::new();
    }
    let class = if losses.dead_letters() > 0 {
        StatusClass::DeadLetters
    } else {
        StatusClass::Losses
    };
    let mut keys = vec![Key::ByClass(
        class,
        NewestFirst::from_time(losses.started),
        run.clone(),
    )];
    keys.extend(losses.expires.map(|at| Key::LossExpiry(at, run.clone())));
    keys
}

fn change_counts<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    workflow: &Name,
    change: impl FnOnce(&mut LossCounts),
) -> Result<(), Fault> {
    let mut counts = context.loss_counts(workflow)?.unwrap_or_default();
    change(Arc::make_mut(&mut counts));
    context.put(Key::LossCounts(workflow.clone()), Row::LossCounts(counts));
    Ok(())
}
