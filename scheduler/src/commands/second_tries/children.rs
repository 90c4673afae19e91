//! Children of a second try, and the further attempts of a child with a retry policy.

use std::sync::Arc;

use bytes::Bytes;

use super::{Numbered, Tried, collect::EndedTry, for_second_try, standing};
use crate::{
    apply_context::ApplyContext,
    commands::restarts::earlier_generation,
    commands::{runs::change_run::delete::status_of_deleted, steps::named_keys},
    entry::{ChildSpec, Operation, OperationKind},
    ids::{Generation, RunId},
    levels,
    reply::{End, Outcome},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{
        child::ParentRun,
        child_id,
        ended_operations::EffectState,
        leftover::{Inheritance, Leftover, SecondTry, SignatureKind},
        run::{FinishedRun, Run},
        warning::Warning,
    },
    views::{self, AnyRun},
};

/// How a child goes on that an earlier try has started.
pub enum Continued {
    Takes(Outcome),
    /// It has completed, and its parent gets its output and its undos.
    Adopted,
    Begins(Generation),
}

fn is_child_of(link: Option<&ParentRun>, parent: &Run) -> bool {
    link.is_some_and(|link| link.run == parent.id)
}

fn link_of(run: &AnyRun) -> Option<&ParentRun> {
    match run {
        AnyRun::Live(run) => run.parent_run.as_ref(),
        AnyRun::Final(run) => run.parent_run.as_ref(),
    }
}

/// Whether the start of this child is going to be refused, for example because a person has restarted it and it is still open.
pub(super) fn cannot_start(
    rows: &impl ReadRows,
    operation: &Operation,
    leftover: &Leftover,
) -> Result<bool, Fault> {
    let (OperationKind::Child(spec), Some(id)) = (&operation.kind, leftover.child()) else {
        return Ok(false);
    };
    Ok(spec.refusal.is_some()
        || (!spec.detached && leftover.outcome.is_none() && rows.run(id)?.is_some()))
}

/// Gives a child the ID of its leftover, or else one that no other child of these tries has.
pub(super) fn choose_id<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &Run,
    tried: &Tried,
    spec: &mut ChildSpec,
    others: &[Numbered],
    claimed: &mut Option<Leftover>,
) -> Result<(), Fault> {
    let inherited = claimed
        .as_ref()
        .filter(|leftover| leftover.second_try != SecondTry::Afresh);
    if let Some((leftover, id)) = inherited.and_then(|leftover| Some((leftover, leftover.child()?)))
    {
        if leftover.outcome.is_some() || status_of_deleted(context, id)?.is_none() {
            spec.run = id.clone();
            return Ok(());
        }
        spec.run = free_id(context, id)?;
        return Ok(());
    }
    let holder = others
        .iter()
        .find(|(_, other)| other.child() == Some(&spec.run));
    let chosen = child_id::chosen(&parent.id, spec);
    let is_chosen = chosen.is_some();
    let Some((number, holder)) = holder else {
        // The leftover of a child with a retry policy has only the ID of its last attempt.
        let is_of_attempt = child_id::of_attempt_before(&spec.run).is_some()
            || others.iter().any(|(_, other)| other.call.target == chosen);
        if (!is_chosen || is_of_attempt) && is_used_in_this_generation(context, parent, &spec.run)?
        {
            spec.run = free_id(context, &spec.run)?;
        }
        return Ok(());
    };
    // A restart may have corrected the input of that child, so its key names count. But it may also still request it.
    let afresh = Leftover {
        outcome: None,
        second_try: SecondTry::Afresh,
        ..Leftover::clone(holder)
    };
    let is_needed = holder.second_try.asks() || standing::stands_in_child(context, &spec.run)?;
    if is_needed && !is_chosen {
        spec.run = free_id(context, &spec.run)?;
        *claimed = (!holder.second_try.asks()).then_some(afresh);
    } else {
        if !is_needed {
            context.delete(tried.key(&holder.call.name, *number));
        }
        *claimed = Some(afresh);
    }
    Ok(())
}

/// An entity handles all tries of a request in one generation.
fn is_used_in_this_generation(
    rows: &impl ReadRows,
    parent: &Run,
    id: &RunId,
) -> Result<bool, Fault> {
    let child = views::run(rows, id)?;
    let link = child.as_ref().and_then(link_of);
    Ok(is_child_of(link, parent)
        && (parent.entity.is_some()
            || link.is_some_and(|link| link.generation == parent.generation)))
}

fn free_id<R: Rows>(context: &ApplyContext<'_, R>, taken: &RunId) -> Result<RunId, Fault> {
    for number in 2.. {
        let id = child_id::again(taken, number);
        if views::run(context, &id)?.is_none() && status_of_deleted(context, &id)?.is_none() {
            return Ok(id);
        }
    }
    unreachable!("each try takes one ID at most")
}

/// `None` if the child starts as any other.
pub fn continued<R: ReadRows + ?Sized>(
    rows: &R,
    parent: &Run,
    spec: &ChildSpec,
    leftover: &Leftover,
) -> Result<Option<Continued>, Fault> {
    if leftover.child() != Some(&spec.run) || spec.refusal.is_some() {
        return Ok(None);
    }
    let finished = rows.finished(&spec.run)?;
    let own = finished.filter(|child| is_child_of(child.parent_run.as_ref(), parent));
    let begins_again =
        |child: Arc<FinishedRun>| Continued::Begins(Generation(child.generation.0 + 1));
    if leftover.second_try == SecondTry::Afresh {
        return Ok(own.map(begins_again));
    }
    let has_output = own
        .as_ref()
        .is_some_and(|child| matches!(child.end, End::Completed(_)) && !child.forgotten);
    Ok(match &leftover.outcome {
        _ if spec.detached => Some(Continued::Takes(Outcome::Done(Bytes::new()))),
        Some(outcome) if !(has_output && outcome.is_done()) => {
            Some(Continued::Takes(outcome.clone()))
        }
        _ if has_output => Some(Continued::Adopted),
        _ => own.map(begins_again),
    })
}

/// Gives a child that begins what it inherits: from its earlier generation, and from the attempt before it.
pub fn begin<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    (parent, operation): (&mut Run, &Operation),
    child: &mut Run,
    earlier: Option<&FinishedRun>,
    leftover: Option<&Leftover>,
) -> Result<(), Fault> {
    if context.level < levels::SECOND_TRIES {
        return Ok(());
    }
    let afresh = leftover.filter(|leftover| leftover.second_try == SecondTry::Afresh);
    let second_try = match leftover {
        Some(leftover) if afresh.is_none() => leftover.second_try.below(),
        Some(_) | None => SecondTry::Afresh,
    };
    let mut leftovers = match earlier {
        Some(earlier) if leftover.is_some() || is_tried_again(context, parent, child, earlier)? => {
            super::of_generation(context, earlier, second_try)?
        }
        None if second_try.asks() => vec![Leftover::unknown()],
        Some(_) | None => Vec::new(),
    };
    let before = match afresh.and_then(Leftover::child) {
        Some(id) if *id != child.id => Some(id.clone()),
        Some(_) | None => attempt_before(context, parent, operation, &child.id)?,
    };
    if let Some(before) = before
        .map(|id| context.finished(&id))
        .transpose()?
        .flatten()
    {
        leftovers.extend(follow_attempt(context, parent, child, &before)?);
    }
    if earlier.is_some() || !leftovers.is_empty() {
        super::begin_generation(context, child, earlier, leftovers)?;
    }
    Ok(())
}

/// Otherwise the child only has the ID again, as its parent has.
fn is_tried_again(
    rows: &impl ReadRows,
    parent: &Run,
    child: &Run,
    earlier: &FinishedRun,
) -> Result<bool, Fault> {
    let is_restarted = earlier_generation::before(rows, &parent.id, parent.generation)?.is_some();
    Ok(earlier_generation::is_tried_again(child, earlier)
        || (is_restarted && child.workflow == earlier.workflow))
}

/// The ID of the attempt that a child follows, if it has a retry policy and is not the first.
fn attempt_before(
    rows: &impl ReadRows,
    parent: &Run,
    operation: &Operation,
    id: &RunId,
) -> Result<Option<RunId>, Fault> {
    let Some(key) = child_id::key_of_attempt_before(&operation.key) else {
        return Ok(None);
    };
    // Only a second try changes IDs. Reading the journal would be too slow for a run with thousands of children.
    if let Some(before) = child_id::of_attempt_before(id).filter(|_| !parent.tries.is_second) {
        return Ok(Some(before));
    }
    let mut before = None;
    let first = Key::Journal(
        parent.id.clone(),
        parent.generation,
        parent.first_replayed_row(),
    );
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::Two),
        &mut |_, row| {
            let Row::Journal(row) = row else { return false };
            let found = row.operations.iter().find(|operation| operation.key == key);
            if let Some(OperationKind::Child(spec)) = found.map(|operation| &operation.kind) {
                before = Some(spec.run.clone());
            }
            before.is_none()
        },
    )?;
    Ok(before)
}

/// Lets a run with another ID have the named keys of this one. Returns its leftovers.
fn follow_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    parent: &mut Run,
    child: &mut Run,
    before: &FinishedRun,
) -> Result<Vec<Leftover>, Fault> {
    let owner = before.key_owner.as_ref().unwrap_or(&before.id);
    child.tries.set_key_owner(Some(owner.clone()));
    named_keys::copy_rounds(context, &before.id, &child.id)?;
    let all = EndedTry::of_run(before).leftovers(context, SecondTry::Afresh, |_| true)?;
    let is_failed_step = |leftover: &&Leftover| {
        leftover.call.kind == SignatureKind::Step && leftover.state == EffectState::Failed
    };
    for failed in all.iter().filter(is_failed_step) {
        let stands = |other: &Leftover| {
            other.may_stand()
                && other.key().map(|key| key.named) == failed.key().map(|key| key.named)
        };
        if !all.iter().any(stands) {
            named_keys::retire(context, child, failed.key().and_then(|key| key.named))?;
        }
    }
    let is_attached = |leftover: &Leftover| leftover.call.kind == SignatureKind::Child;
    let is_repeated = |leftover: &&Leftover| {
        leftover.may_stand() && leftover.call.key_name.is_none() && !is_attached(leftover)
    };
    if let Some(repeated) = all.iter().find(is_repeated) {
        parent.add_warnings(&[Warning::of_retried_child(&before.id, &repeated.describe())]);
    } else if before.last_fold().is_some() {
        parent.add_warnings(&[Warning::of_retried_child(
            &before.id,
            "a step before its last fold",
        )]);
    }
    let (children, others): (Vec<Leftover>, _) = all.into_iter().partition(is_attached);
    let children = children.into_iter().map(|child| Leftover {
        outcome: None,
        second_try: SecondTry::Afresh,
        ..child
    });
    let mut leftovers = for_second_try(others, SecondTry::Afresh);
    leftovers.extend(children.filter(|child| matches!(child.inheritance, Inheritance::Child(_))));
    Ok(leftovers)
}
