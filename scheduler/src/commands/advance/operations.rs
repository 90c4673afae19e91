//! Accepts the operations of an Advance: opens steps, maps, timers and waits, and records the others.

use std::sync::Arc;

use super::{
    Changes,
    withdraw::{close_waits, withdraw},
};
use crate::{
    apply_context::ApplyContext,
    commands::second_tries::{self, claim, standing::report_caught_failures},
    commands::{
        entities,
        leases::grant_lease::remember_undo,
        limits::limit_queue::schedule_step,
        requests::{open_requests, outgoing},
        runs::children::start_child,
        steps::{
            emit,
            named_keys::{self, Occurrence},
            undos,
        },
        waits::{answer_wait::register_token, reopen_waits::take_waiting},
    },
    effect::Effect,
    entry::{Advance, Certainty, Operation, OperationKind, StepSpec, TimerSpec},
    ids::FeatureLevel,
    levels,
    reply::{End, Outcome},
    rows::{Fault, Key, Row, Rows},
    values::leftover::Leftover,
    values::{
        map::Map,
        run::{OpenKind, Run},
        step::{Phase, Step, truncated},
    },
};

/// While the driver has unseen deliveries, the run cannot end: the workflow may react to them.
pub(super) fn accept<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    advance: &Advance,
    has_unseen_deliveries: bool,
    changes: &mut Changes,
) -> Result<(), Fault> {
    if context.level >= levels::RUN_WARNINGS {
        run.add_warnings(&advance.warnings);
    }
    let accepted = &mut changes.accepted_operations;
    accepted.reserve_exact(advance.operations.len());
    for operation in &advance.operations {
        let must_wait = match operation.kind {
            OperationKind::Fold(_) => has_unseen_deliveries || run.has_unfinished_steps(),
            _ => operation.is_ending() && has_unseen_deliveries,
        };
        if !run.is_live() || must_wait {
            break;
        }
        let unwritten = &changes.accepted_operations;
        if let Some(reason) = entities::lasting::reason_to_hold(context, run, operation, unwritten)?
        {
            changes.quarantine = Some(Box::new(reason));
            break;
        }
        if !run.tries.is_second {
            record(context, run, operation, None, changes)?;
            continue;
        }
        let Some(claim) = claim::claim(context, run, operation)? else {
            break;
        };
        record(
            context,
            run,
            &claim.operation,
            claim.leftover.as_ref(),
            changes,
        )?;
        if claim.needs_replay {
            changes.is_superseded = true;
            break;
        }
    }
    Ok(())
}

fn record<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
    leftover: Option<&Leftover>,
    changes: &mut Changes,
) -> Result<(), Fault> {
    run.journal.accept(operation);
    let recorded = recorded(operation.clone(), context.level);
    changes.accepted_operations.push(recorded);
    let outcome = accept_one(context, run, operation, leftover, changes)?;
    let outcome = outcome.map(|outcome| (operation.number, outcome));
    changes.undelivered_outcomes.extend(outcome);
    Ok(())
}

/// Returns the outcome of the operation, if it has one at once.
fn accept_one<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
    leftover: Option<&Leftover>,
    changes: &mut Changes,
) -> Result<Option<Outcome>, Fault> {
    match &operation.kind {
        OperationKind::Step(spec) => return open_step(context, run, operation, spec, leftover),
        OperationKind::Child(spec) => return start_child(context, run, operation, spec, leftover),
        OperationKind::Map(spec) => {
            let map = Map::new(operation.number, operation.key.clone(), (**spec).clone());
            run.maps.push(map);
        }
        OperationKind::Timer(spec) => return Ok(open_timer(context, run, operation, *spec)),
        OperationKind::Wait { .. } | OperationKind::Receive { .. } => {
            return open_wait(context, run, operation, changes);
        }
        OperationKind::Reply { id, reply } => open_requests::reply(context, run, id, reply)?,
        OperationKind::Emit { stream, pieces } => {
            emit::from_function(context, run, stream, pieces)?;
        }
        OperationKind::Record(_) => {}
        OperationKind::Publish { view, value } => {
            let key = Key::View(run.id.clone(), view.clone());
            context.put(key, Row::Bytes(value.clone()));
            context.emit(Effect::Published(run.id.clone()));
        }
        OperationKind::SetAttribute { name, value } => run.set_attribute(name, value),
        OperationKind::Withdraw(withdrawal) => withdraw(context, run, withdrawal, changes)?,
        OperationKind::UndoTo(mark) => undos::undo_to(context, run, operation, *mark)?,
        OperationKind::Fold(state) => {
            close_waits(context, run, changes)?;
            report_caught_failures(context, run)?;
            second_tries::finish_round(context, run)?;
            run.tries.forget_keyed_steps();
            changes.folded = Some(state.clone());
        }
        OperationKind::Handle(request) => {
            changes.record_as(entities::commit::begin(
                context,
                run,
                operation.number,
                request,
            )?);
        }
        OperationKind::Commit(commit) => {
            report_caught_failures(context, run)?;
            changes.record_as(entities::commit::apply(context, run, commit)?);
            changes.state.clone_from(&commit.state);
            changes.end = Some(entities::completed());
        }
        OperationKind::Complete(output) => {
            report_caught_failures(context, run)?;
            changes.end = Some(End::Completed(output.clone()));
        }
        OperationKind::Fail { code, message } => {
            let (code, message) = (code.clone(), truncated(message));
            changes.end = Some(End::Failed { code, message });
        }
    }
    Ok(None)
}

impl Changes {
    /// Replaces what the journal gets of the last operation.
    fn record_as(&mut self, kind: OperationKind) {
        if let Some(operation) = self.accepted_operations.last_mut() {
            operation.kind = kind;
        }
    }
}

/// The operation as the journal has it. Earlier releases do not know which payloads are expected.
fn recorded(mut operation: Operation, level: FeatureLevel) -> Operation {
    if level < levels::SHAPES_IN_JOURNAL {
        match &mut operation.kind {
            OperationKind::Wait { shape, .. } => *shape = None,
            OperationKind::Step(spec) => spec.output_shape = None,
            _ => {}
        }
    }
    operation
}

fn open_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
    spec: &StepSpec,
    leftover: Option<&Leftover>,
) -> Result<Option<Outcome>, Fault> {
    let input_seq = run.journal.next_seq; // the journal row of this Advance
    let occurrence = Occurrence::Step(operation.key.occurrence);
    let step = Step {
        key: match &spec.inherited_key {
            Some(inherited) => inherited.named,
            None => named_keys::of_step(context, run, spec, occurrence)?,
        },
        ..Step::new(spec, input_seq, context.now)
    };
    let kind = OpenKind::Step(Arc::new(step));
    run.add_open_operation(operation.number, operation.key.clone(), kind);
    if run.inherited.keep_key(operation) && matches!(spec.certainty, Certainty::Reconcile(_)) {
        // It may have happened before the restart.
        remember_undo(run, operation.number, context.level);
        if let Some(step) = run.step_mut(operation.number) {
            step.phase = Phase::Probe;
        }
    }
    let taken = leftover
        .and_then(|leftover| claim::continue_step(context, run, operation.number, spec, leftover));
    if taken.is_some() {
        return Ok(taken);
    }
    let is_held = || {
        run.step(operation.number)
            .is_some_and(|step| step.attempts.is_held())
    };
    if !spec.limits.is_empty() && !is_held() {
        schedule_step(context, run, operation.number)?;
    }
    outgoing::send_step(context, run, operation.number, spec)
}

/// Returns the outcome of a timer that is due already.
fn open_timer<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
    spec: TimerSpec,
) -> Option<Outcome> {
    let due = match spec {
        TimerSpec::After(span) => context.now.after(span),
        TimerSpec::At(at) => at,
    };
    if due <= context.now {
        return Some(Outcome::Fired);
    }
    run.add_open_operation(
        operation.number,
        operation.key.clone(),
        OpenKind::Timer { due },
    );
    None
}

/// Returns the outcome of a wait whose signal or request has arrived before.
fn open_wait<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: &Operation,
    changes: &mut Changes,
) -> Result<Option<Outcome>, Fault> {
    if let Some(token) = operation.token() {
        register_token(context, run, operation.number, token);
    }
    if let (Some(outcome), ticket) = take_waiting(context, run, operation)? {
        let ticket = ticket.map(|ticket| (operation.number, ticket));
        changes.signal_tickets.extend(ticket);
        return Ok(Some(outcome));
    }
    let recorded = recorded(operation.clone(), context.level);
    if let Some(wait) = OpenKind::wait(&recorded.kind, context.now) {
        run.add_open_operation(operation.number, recorded.key, wait);
    }
    Ok(None)
}
