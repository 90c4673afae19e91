//! Finds the leftover that an operation of a second try repeats, and gives the operation what it inherits.

use std::sync::Arc;

use super::{Numbered, Tried, children};
use crate::{
    apply_context::ApplyContext,
    commands::{
        leases::grant_lease::remember_undo,
        steps::{
            attempt_outcome::hold_step,
            named_keys::{self, Occurrence},
        },
    },
    entry::{Certainty, MapSpec, Operation, OperationKind, StepSpec},
    ids::{OperationNo, RequestId},
    reply::Outcome,
    rows::{Fault, ReadRows, Rows},
    values::{
        child_id,
        ended_operations::EffectState,
        leftover::{Inheritance, ItemKeys, Leftover, SecondTry, Signature, SignatureKind},
        named_key::NamedKey,
        outgoing::RequestTry,
        reason::Reason,
        run::{KeySource, Run},
        step::Phase,
        warning::Warning,
    },
};

/// An operation as the journal of a second try records it.
pub struct Claim {
    pub operation: Operation,
    pub leftover: Option<Leftover>,
    /// Whether a child has another ID than the driver thinks, which learns it only in a replay.
    pub needs_replay: bool,
}

/// The leftovers with the name of a call.
struct Search {
    repeated: Option<Numbered>,
    /// All others, unless the call needs no key or ID of its own.
    others: Vec<Numbered>,
}

/// Returns `None` if a person has to decide first. The run is then paused, and requests the operation again when it is resumed.
pub fn claim<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
) -> Result<Option<Claim>, Fault> {
    let mut claim = Claim {
        operation: operation.clone(),
        leftover: None,
        needs_replay: false,
    };
    let Some(call) = Signature::of(operation, &run.id) else {
        return Ok(Some(claim));
    };
    let tried = Tried::by(context, run)?;
    let follows_attempt =
        call.is_child() && child_id::key_of_attempt_before(&operation.key).is_some();
    let search = search(context, &tried, &call, |earlier| {
        !follows_attempt && is_repeated(&call, earlier)
    })?;
    if search.repeated.is_none()
        && !follows_attempt
        && is_held_back(context, &tried, &call, &search)?
    {
        pause(run, call);
        return Ok(None);
    }
    warn_of_positions(context, run, &tried, &call)?;
    if search.repeated.is_none() && !follows_attempt {
        warn_of_other_child(run, &call, &search.others);
    }
    if let Some((number, leftover)) = search.repeated {
        debug_assert_eq!(
            leftover.call.name, call.name,
            "a call inherits from another step"
        );
        claim.leftover = if children::cannot_start(context, operation, &leftover)? {
            Some(Arc::unwrap_or_clone(leftover)) // it stays for the next try
        } else {
            take(context, run, &tried, number, Arc::unwrap_or_clone(leftover))
        };
    }
    let request = run.entity.as_ref().map(|_| &tried.request);
    let position = Position {
        request,
        call: operation.key.occurrence,
        others: &search.others,
    };
    match &mut claim.operation.kind {
        OperationKind::Step(spec) => {
            inherit_key(context, run, spec, &position, &mut claim.leftover)?;
        }
        OperationKind::Map(spec) => {
            inherit_items(context, run, spec, &position, claim.leftover.as_ref())?;
        }
        OperationKind::Child(spec) => {
            let requested = spec.run.clone();
            children::choose_id(
                context,
                run,
                &tried,
                spec,
                &search.others,
                &mut claim.leftover,
            )?;
            claim.needs_replay = spec.run != requested;
        }
        _ => {}
    }
    Ok(Some(claim))
}

fn is_repeated(call: &Signature, earlier: &Leftover) -> bool {
    // The IDs of the children of a retried child begin with its own, which differs.
    if earlier.second_try == SecondTry::Afresh && call.is_child() {
        call.kind == earlier.call.kind && call.has_input_of(&earlier.call)
    } else {
        call.repeats(&earlier.call)
    }
}

fn search(
    rows: &impl ReadRows,
    tried: &Tried,
    call: &Signature,
    is_repeated: impl Fn(&Leftover) -> bool,
) -> Result<Search, Fault> {
    let (mut repeated, mut others) = (None, Vec::new());
    tried.scan(rows, &call.name, |number, leftover| {
        if repeated.is_some() || !is_repeated(&leftover) {
            others.push((number, leftover));
            return true;
        }
        let needs_own_key =
            leftover.inheritance == Inheritance::Nothing || call.kind == SignatureKind::Map;
        repeated = Some((number, leftover));
        needs_own_key
    })?;
    Ok(Search { repeated, others })
}

fn is_held_back(
    rows: &impl ReadRows,
    tried: &Tried,
    call: &Signature,
    search: &Search,
) -> Result<bool, Fault> {
    let mut is_held_back = search
        .others
        .iter()
        .any(|(_, other)| other.holds_back(call));
    tried.scan(rows, &Leftover::any_name(), |_, unknown| {
        is_held_back |= unknown.holds_back(call);
        false
    })?;
    Ok(is_held_back)
}

/// The leftovers that a call without a match may repeat all the same.
pub fn candidates<R: ReadRows + ?Sized>(
    rows: &R,
    tried: &Tried,
    call: &Signature,
) -> Result<Vec<Numbered>, Fault> {
    let mut candidates = Vec::new();
    for name in [&call.name, &Leftover::any_name()] {
        tried.scan(rows, name, |number, leftover| {
            if leftover.holds_back(call) {
                candidates.push((number, leftover));
            }
            true
        })?;
    }
    Ok(candidates)
}

fn pause(run: &mut Run, call: Signature) {
    run.pause_by_system(Reason::Unmatched(call.call_name()));
    run.tries.ask_about(call);
}

fn may_need_warning(run: &Run, call: &Signature) -> bool {
    call.position.is_some()
        && call.key_name.is_none()
        && !run
            .warnings
            .contains(&Warning::of_key_by_position(&call.name))
}

/// Warns if only their order tells two calls of an inline step apart.
fn warn_of_positions<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    tried: &Tried,
    call: &Signature,
) -> Result<(), Fault> {
    if !may_need_warning(run, call) {
        return Ok(());
    }
    let mut is_repeated = false;
    tried.scan(context, &call.name, |_, leftover| {
        let earlier = &leftover.call;
        is_repeated = (leftover.has_effect || leftover.is_claimed())
            && earlier.position != call.position
            && earlier.input_digest == call.input_digest;
        !is_repeated
    })?;
    if is_repeated {
        run.add_warnings(&[Warning::of_key_by_position(&call.name)]);
    }
    Ok(())
}

/// Warns if the attempt before this one has started a child that this call may repeat with another input.
fn warn_of_other_child(run: &mut Run, call: &Signature, others: &[Numbered]) {
    let mut earlier = others
        .iter()
        .filter(|(_, other)| other.second_try == SecondTry::Afresh);
    if let Some(child) = earlier
        .find_map(|(_, other)| other.child())
        .filter(|_| call.is_child())
    {
        run.add_warnings(&[Warning::of_child_with_other_input(child)]);
    }
}

/// Removes a leftover from the rows. Returns it, unless there is nothing to inherit.
fn take<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    tried: &Tried,
    number: u32,
    leftover: Leftover,
) -> Option<Leftover> {
    let call = &leftover.call;
    if leftover.has_effect && may_need_warning(run, call) {
        tried.put(context, number, Leftover::claimed(call.clone()));
    } else {
        context.delete(tried.key(&call.name, number));
    }
    if leftover.has_effect
        && matches!(
            leftover.inheritance,
            Inheritance::Key(_) | Inheritance::Items(_)
        )
    {
        run.tries.add_keyed_step(&call.name);
    }
    Some(leftover).filter(|leftover| leftover.inheritance != Inheritance::Nothing)
}

/// The place of a call in a handler, from which its own key would follow.
struct Position<'a> {
    request: Option<&'a RequestId>,
    call: u32,
    others: &'a [Numbered],
}

/// The keys that follow from positions in a handler, and that a leftover has.
fn keys_of(leftover: &Leftover) -> Vec<NamedKey> {
    match &leftover.inheritance {
        Inheritance::Items(ranges) => ranges
            .iter()
            .filter_map(|range| range.source.named)
            .collect(),
        _ => leftover
            .key()
            .and_then(|key| key.named)
            .into_iter()
            .collect(),
    }
}

impl Position<'_> {
    /// The key of this place, which no leftover has any more afterwards.
    fn free_key<R: Rows>(
        &self,
        context: &mut ApplyContext<'_, R>,
        run: &Run,
        spec: &StepSpec,
        occurrence: Occurrence,
    ) -> Result<Option<NamedKey>, Fault> {
        let Some(name) = named_keys::name_of(spec, self.request, occurrence) else {
            return Ok(None);
        };
        let key = named_keys::current(context, &run.id, name)?;
        let mut others = self.others.iter();
        if spec.key_name.is_none() && others.any(|(_, other)| keys_of(other).contains(&key)) {
            named_keys::retire(context, run, Some(key))?;
        }
        named_keys::current(context, &run.id, name).map(Some)
    }
}

fn inherit_key<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    spec: &mut StepSpec,
    position: &Position<'_>,
    claimed: &mut Option<Leftover>,
) -> Result<(), Fault> {
    // A call that repeats one with a key name is the effect of that name, also for undos and for further tries.
    if let (None, Some(leftover)) = (&spec.key_name, &claimed) {
        spec.key_name.clone_from(&leftover.call.key_name);
    }
    let occurrence = Occurrence::Step(position.call);
    let own = position.free_key(context, run, spec, occurrence)?;
    // An undo under this key name has taken back the effect since.
    claimed.take_if(|leftover| {
        let keys = leftover.key().and_then(|key| key.named).zip(own);
        spec.key_name.is_some()
            && keys.is_some_and(|(old, own)| old.name == own.name && old.round < own.round)
    });
    let Some((leftover, key)) = claimed
        .as_ref()
        .and_then(|leftover| Some((leftover, leftover.key()?)))
    else {
        return Ok(());
    };
    if key.named.is_none() || key.named != own {
        if leftover.call.key_name.is_none() {
            named_keys::retire(context, run, key.named)?; // another call may come to its old position
        }
        spec.inherited_key = Some(Arc::new(key.clone()));
    }
    if let (Inheritance::Request { last, .. }, Some(request)) =
        (&leftover.inheritance, &mut spec.request)
    {
        // No person has corrected anything between the attempts of a child, so a call that differs must not pay again.
        let follows_attempt =
            leftover.second_try == SecondTry::Afresh && run.tries.key_owner.is_some();
        Arc::make_mut(request).this_try = RequestTry {
            number: last.number + 1,
            second_try: if follows_attempt {
                SecondTry::Retry
            } else {
                leftover.second_try.below()
            },
            ..*last
        };
    }
    Ok(())
}

fn inherit_items<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    spec: &mut MapSpec,
    position: &Position<'_>,
    claimed: Option<&Leftover>,
) -> Result<(), Fault> {
    if let Some(
        leftover @ Leftover {
            inheritance: Inheritance::Items(ranges),
            ..
        },
    ) = claimed
    {
        spec.inherited_keys.clone_from(ranges);
        for key in keys_of(leftover) {
            named_keys::retire(context, run, Some(key))?; // for the other items, and for other maps
        }
    }
    let own = position.free_key(context, run, &spec.step, Occurrence::Map(position.call))?;
    if own.is_some() {
        spec.inherited_keys.push(ItemKeys {
            first: 0,
            end: spec.items,
            state: EffectState::Unclear,
            source: KeySource {
                named: own,
                ..KeySource::numbered(run.generation, run.journal.next_operation)
            },
            call: position.call,
        });
    }
    Ok(())
}

/// Lets a step that has just been opened go on where its leftover has stopped. Returns the outcome that it takes.
pub fn continue_step<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    spec: &StepSpec,
    leftover: &Leftover,
) -> Option<Outcome> {
    let may_have_happened = leftover.state.may_have_happened();
    // As in the first try, an unanswered request gets no undo, because that could take back what has never happened.
    let stays_unanswered =
        spec.request.is_some() && matches!(leftover.outcome, Some(Outcome::Failed { .. }));
    if may_have_happened && !stays_unanswered {
        remember_undo(run, operation, context.level);
        if let Some(undo) = run.undo_mut(operation) {
            undo.is_request = spec.request.is_some();
        }
    }
    if leftover.outcome.is_some() {
        run.open.remove(&operation);
        return leftover.outcome.clone();
    }
    match (&spec.certainty, run.step_mut(operation)) {
        (Certainty::Reconcile(_), Some(step)) if may_have_happened => step.phase = Phase::Probe,
        (Certainty::AtMostOnce, _) if leftover.state == EffectState::Done => {
            hold_step(
                context,
                run,
                operation,
                "it has completed in an earlier try, whose output is not kept",
            );
        }
        (Certainty::AtMostOnce, _) if may_have_happened => {
            hold_step(
                context,
                run,
                operation,
                "it may have happened in an earlier try",
            );
        }
        _ => {}
    }
    None
}
