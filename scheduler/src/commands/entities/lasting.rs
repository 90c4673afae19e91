//! Finds what the handler in progress has done that no undo takes back, and holds its entity if it then makes a mistake.
//!
//! A refusal would keep these effects, and lose the state that records them.

use std::collections::BTreeMap;

use crate::{
    apply_context::ApplyContext,
    commands::{entities::commit::open_number, second_tries::standing},
    entry::{Certainty, Commit, Operation, OperationKind, RequestReply, StepResult, StepSpec},
    ids::{OperationNo, RunId, Seq},
    levels,
    reply::{End, Outcome},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{
        dead_letter::is_mistake,
        outgoing::{FailureOrigin, UNANSWERED},
        reason::Reason,
        request::WhichTry,
        run::{FinishedRun, Run},
        step::{Step, truncated},
    },
};

const NAMED_MAX: usize = 8;

enum Lasting {
    /// It may only have read something.
    Step(String),
    /// Its options say that it has an effect.
    Effect(String),
    Child(RunId),
    Detached(RunId),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    Own,
    /// That of the receiver of a request, or of a child.
    Passed,
}

/// What the journal says about the request in progress.
#[derive(Default)]
pub struct HandlerPast {
    lasting: BTreeMap<OperationNo, Lasting>,
    /// The codes with which its operations have failed.
    failures: Vec<(String, FailureOrigin)>,
}

impl HandlerPast {
    pub fn read<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Self, Fault> {
        let first = Key::Journal(run.id.clone(), run.generation, run.first_replayed_row());
        Self::read_from(rows, first)
    }

    fn read_from<R: ReadRows + ?Sized>(rows: &R, first: Key) -> Result<Self, Fault> {
        let (mut past, mut all_or_nothing) = (Self::default(), Vec::new());
        rows.scan(
            &KeyRange::starting_at(first, PrefixDepth::Two),
            &mut |_, row| {
                let Row::Journal(row) = row else { return false };
                past.add(&row.operations);
                all_or_nothing.extend(
                    row.operations
                        .iter()
                        .filter(|one| is_all_or_nothing(one))
                        .map(|one| one.number),
                );
                for (operation, outcome) in &row.outcomes {
                    if let Outcome::Failed { code, origin, .. } = outcome {
                        past.failures.push((code.clone(), *origin));
                        if all_or_nothing.contains(operation) && code != UNANSWERED {
                            past.lasting.remove(operation);
                        }
                    }
                }
                true
            },
        )?;
        Ok(past)
    }

    fn add(&mut self, operations: &[Operation]) {
        for operation in operations {
            let lasting = match &operation.kind {
                OperationKind::Step(step) => of_step(step),
                OperationKind::Map(map) => of_step(&map.step),
                OperationKind::Child(child) if child.detached => {
                    Some(Lasting::Detached(child.run.clone()))
                }
                OperationKind::Child(child) => Some(Lasting::Child(child.run.clone())),
                _ => None,
            };
            self.lasting
                .extend(lasting.map(|lasting| (operation.number, lasting)));
        }
    }

    /// Whose mistake it is if the function fails with this code. A decision that it passes on is none, whatever the code is.
    pub fn mistake(&self, code: &str) -> Option<Mistake> {
        let passed = self.failures.iter().rfind(|(failure, _)| failure == code);
        match passed.map(|(_, origin)| origin) {
            None => is_mistake(code).then_some(Mistake::Own),
            Some(FailureOrigin::Mistake) => Some(Mistake::Passed),
            Some(FailureOrigin::Decision | FailureOrigin::NotReceived) => None,
        }
    }

    /// The first names of what stays done after a refusal.
    pub fn lasting_steps(&self) -> Vec<String> {
        let mut names = Vec::new();
        for lasting in self.lasting.values() {
            let name = match lasting {
                Lasting::Step(name) | Lasting::Effect(name) => name.clone(),
                Lasting::Child(child) => format!("child run {child}"),
                Lasting::Detached(child) => format!("detached run {child}"),
            };
            if names.len() < NAMED_MAX && !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    pub fn detached(&self) -> impl Iterator<Item = &RunId> {
        self.lasting.values().filter_map(|lasting| match lasting {
            Lasting::Detached(child) => Some(child),
            Lasting::Step(_) | Lasting::Effect(_) | Lasting::Child(_) => None,
        })
    }
}

fn of_step(step: &StepSpec) -> Option<Lasting> {
    let has_effect = step.request.is_some()
        || step.key_name.is_some()
        || step.certainty != Certainty::AtLeastOnce;
    let lasting = if has_effect {
        Lasting::Effect
    } else {
        Lasting::Step
    };
    step.undo.is_none().then(|| lasting(step.step.to_string()))
}

/// Whether a failure of this operation means that nothing has happened.
fn is_all_or_nothing(operation: &Operation) -> bool {
    matches!(&operation.kind, OperationKind::Step(step) if step.request.is_some())
        || matches!(&operation.kind, OperationKind::Child(child) if child.detached)
}

/// Whether a child has failed because a program is wrong.
pub fn is_failed_by_mistake<R: Rows>(
    context: &ApplyContext<'_, R>,
    child: &FinishedRun,
) -> Result<bool, Fault> {
    match &child.end {
        End::Failed { code, .. } if is_mistake(code) && context.level >= levels::MISTAKES_PASS => {
            let first = Key::Journal(child.id.clone(), child.generation, Seq(0));
            Ok(HandlerPast::read_from(context, first)?
                .mistake(code)
                .is_some())
        }
        _ => Ok(false),
    }
}

fn has_failed_cleanly(rows: &impl ReadRows, child: &RunId) -> Result<bool, Fault> {
    let has_failed = rows
        .finished(child)?
        .is_some_and(|child| matches!(child.end, End::Failed { .. }));
    Ok(has_failed && !standing::stands_in_child(rows, child)?)
}

/// Call it before the attempt is finished.
pub fn note_result<R: Rows>(context: &ApplyContext<'_, R>, run: &mut Run, result: &StepResult) {
    if !result.has_read_key {
        return;
    }
    if context.level >= levels::SECOND_TRIES {
        run.note_keyed_step(result.operation);
    }
    if context.level >= levels::MISTAKE_AFTER_EFFECT_HELD
        && run.undo(result.operation).is_none()
        && let Some(entity) = &mut run.entity
    {
        entity.has_used_key = true;
    }
}

/// Why the entity has to be quarantined instead of accepting this operation. `unwritten` are those before it that the journal
/// does not have yet.
pub fn reason_to_hold<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
    unwritten: &[Operation],
) -> Result<Option<Reason>, Fault> {
    if let OperationKind::Commit(commit) = &operation.kind {
        return reason_to_hold_again(context, run, commit);
    }
    let (OperationKind::Fail { code, message }, Some(entity)) = (&operation.kind, &run.entity)
    else {
        return Ok(None);
    };
    if context.level < levels::MISTAKE_AFTER_EFFECT_HELD || !is_mistake(code) {
        return Ok(None);
    }
    let mut past = HandlerPast::read(context, run)?;
    past.add(unwritten);
    // A caller can make something too large, and must not block the entity with a query.
    let may_read_key = |step: &Step| step.undo.is_none() && step.attempts.lease().is_some();
    let counts_all_steps = !code.ends_with("_TOO_LARGE")
        || entity.has_used_key
        || !run.tries.keyed_steps.is_empty()
        || context.level >= levels::SECOND_TRIES && run.steps().any(|(_, step)| may_read_key(step));
    let mistake = past.mistake(code);
    // What the entity was held for still stands, also if this try has not got that far.
    let request = run.request_in_progress();
    let mut has_effect = request.is_some_and(|request| request.which_try == WhichTry::Resumed);
    for lasting in past.lasting.values() {
        has_effect |= match lasting {
            Lasting::Step(_) => counts_all_steps,
            // The child that has passed the mistake on may have done nothing else.
            Lasting::Child(id) if mistake == Some(Mistake::Passed) => {
                !has_failed_cleanly(context, id)?
            }
            Lasting::Effect(_) | Lasting::Child(_) | Lasting::Detached(_) => true,
        };
    }
    let Some(mistake) = mistake.filter(|_| has_effect) else {
        return Ok(None);
    };
    if mistake == Mistake::Passed {
        let (code, message) = (code.clone(), truncated(message));
        run.tries.hold_for(End::Failed { code, message });
    }
    Ok(Some(reason(mistake, code, message)))
}

/// A handler that begins again after a quarantine may make a mistake before its first operation. Its refusal is then a part of
/// a commit, and what the entity was held for still stands.
fn reason_to_hold_again<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    commit: &Commit,
) -> Result<Option<Reason>, Fault> {
    let mut open = run.open_requests.list.iter();
    let Some(resumed) = open.find(|request| request.which_try == WhichTry::Resumed) else {
        return Ok(None);
    };
    for request in &commit.requests {
        if let Some(RequestReply::Refusal { code, message }) = &request.reply
            && is_mistake(code)
            && open_number(context, run, &request.id)? == Some(resumed.number)
        {
            return Ok(Some(reason(Mistake::Own, code, message)));
        }
    }
    Ok(None)
}

fn reason(mistake: Mistake, code: &str, message: &str) -> Reason {
    Reason::Mistake {
        is_own: mistake == Mistake::Own,
        code: truncated(code),
        message: truncated(message),
    }
}
