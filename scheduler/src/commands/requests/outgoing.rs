//! The requests that workflows send: their rows, and `SettleOutgoing`, which brings their outcomes back.
//!
//! To its run, a request is a step in the state `Sent`. Only its real outcome ends it, so that a run never goes on, or ends,
//! without knowing whether the request was handled.

pub mod delayed;
mod terminated;

use std::sync::Arc;

use bytes::Bytes;

pub use self::terminated::{forget_refused_undos, has_undecided_undo};
use crate::{
    apply_context::ApplyContext,
    commands::requests::dead_letters::undelivered,
    commands::{
        leases::grant_lease::remember_undo,
        runs::ending::store_or_finish,
        steps::{attempt_outcome::finish_attempt, named_keys, undos::finish_undo_attempt},
    },
    effect::Effect,
    entry::{AttemptOutcome, OperationKind, RequestReply, RequestSpec, SettleOutgoing, StepSpec},
    ids::{Generation, OperationNo, ParentSpan},
    journal::Delivery,
    levels,
    losses::{self, Owner},
    reply::{Outcome, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::step::truncated,
    values::{
        outgoing::{FailureOrigin, OutgoingKey, OutgoingRequest, RUN_ENDED, RequestTry, TIMED_OUT},
        run::{KeySource, Run},
        warning::{Warning, add_warnings},
    },
};

/// Sends the request of a step that has just been opened. Returns the outcome of the step, if it has one at once.
pub fn send_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    spec: &StepSpec,
) -> Result<Option<Outcome>, Fault> {
    let Some(request) = &spec.request else {
        return Ok(None);
    };
    let is_awaited = request.send_after.is_none();
    if spec.awaits_request_to(&run.id) {
        run.open.remove(&operation);
        let why = "a run cannot wait for a request to itself; send it without waiting";
        return Ok(Some(Outcome::failed("REFUSED", why, 0)));
    }
    let key = send(
        context,
        run,
        spec,
        run.key_source(operation),
        run.caller_span(),
    )?;
    if !is_awaited {
        run.open.remove(&operation);
        return Ok(Some(Outcome::Done(Bytes::from_static(b"null"))));
    }
    if let (Some(key), Some(step)) = (key, run.step_mut(operation)) {
        step.attempts.send(key);
        remember_undo(run, operation, context.level);
    }
    Ok(None)
}

/// Stores the request that a step describes. `None` if it is another kind of step.
pub fn send<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    step: &StepSpec,
    source: KeySource,
    parent: Option<ParentSpan>,
) -> Result<Option<OutgoingKey>, Fault> {
    let Some(spec) = step.request.clone() else {
        return Ok(None);
    };
    report_unknown_workflow(context, run, &spec)?;
    let due = context.now.after(spec.send_after.unwrap_or_default());
    let request = OutgoingRequest {
        sender: run.id.clone(),
        spec,
        input: step.input.clone(),
        source,
        undo_attempt: None,
        withdraw_at: step.timeout.map(|timeout| due.after(timeout)),
        // A request that sends itself again each month would stay in one trace for years.
        parent: parent.filter(|_| due == context.now && context.level >= levels::REQUEST_SPANS),
        tenant: run.order.tenant.clone(),
    };
    let ticket = context.next_ticket();
    let key = OutgoingKey { due, ticket };
    delayed::add(context, key, &request);
    store(context, key, request);
    Ok(Some(key))
}

/// Sends a request that nothing waits for once more.
pub fn send_now<R: Rows>(context: &mut ApplyContext<'_, R>, request: OutgoingRequest) {
    let key = OutgoingKey {
        due: context.now,
        ticket: context.next_ticket(),
    };
    store(context, key, request);
}

/// Such a send waits for a deploy. If the name is misspelt, nothing else would show that.
fn report_unknown_workflow<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    spec: &RequestSpec,
) -> Result<(), Fault> {
    if let (Some(workflow), Some(_)) = (&spec.workflow, spec.send_after)
        && *workflow != run.workflow
        && context.workflow(workflow)?.is_none()
    {
        let message = format!(
            "what it has sent to {} waits until a worker registers {workflow}",
            spec.run
        );
        losses::add_dropped(
            context,
            run.into(),
            Some(&spec.name),
            "UNKNOWN_WORKFLOW",
            &message,
        )?;
    }
    Ok(())
}

/// Sends the request that undoes the one of this operation.
pub fn send_undo<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    let (sender, generation) = (run.id.clone(), run.generation);
    let source = run.key_source(operation);
    let undo = run
        .undo_mut(operation)
        .expect("the caller has found the undo");
    let row = context.journal_row(&sender, generation, undo.input_seq)?;
    let mut operations = row.iter().flat_map(|row| &row.operations);
    let undone = operations.find(|found| found.number == operation);
    let Some(OperationKind::Step(StepSpec {
        request: Some(spec),
        input,
        ..
    })) = undone.map(|undone| &undone.kind)
    else {
        return Err(Fault(format!("run {sender} lacks its request {operation}")));
    };
    let key = OutgoingKey {
        due: context.now,
        ticket: context.next_ticket(),
    };
    let attempts = undo.attempts.as_mut().expect("the undo has begun");
    attempts.send(key);
    let request = OutgoingRequest {
        sender,
        spec: Arc::new(RequestSpec {
            name: undo.undo.clone(),
            this_try: RequestTry::default(),
            ..RequestSpec::clone(spec)
        }),
        input: input.clone(),
        source,
        undo_attempt: Some(attempts.count),
        withdraw_at: None,
        parent: run
            .caller_span()
            .filter(|_| context.level >= levels::REQUEST_SPANS),
        tenant: run.order.tenant.clone(),
    };
    store(context, key, request);
    Ok(())
}

/// Lets a node withdraw the request of a step. Returns whether the step is a request.
pub fn withdraw<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    operation: OperationNo,
) -> Result<bool, Fault> {
    let Some(key) = run.step(operation).and_then(|step| step.attempts.sent()) else {
        return Ok(false);
    };
    if let Some(request) = context.outgoing(key)? {
        let withdrawn = OutgoingRequest {
            withdraw_at: Some(key.due),
            ..Arc::unwrap_or_clone(request)
        };
        store(context, key, withdrawn);
    }
    Ok(true)
}

fn store<R: Rows>(context: &mut ApplyContext<'_, R>, key: OutgoingKey, request: OutgoingRequest) {
    context.put(Key::Outgoing(key), Row::Outgoing(Arc::new(request)));
    context.emit(Effect::Outgoing(key));
}

/// A repeat finds no row, and changes nothing.
pub fn settle<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &SettleOutgoing,
) -> Result<Reply, Fault> {
    let Some(request) = context.outgoing(command.key)? else {
        return Ok(Reply::Done);
    };
    context.delete(Key::Outgoing(command.key));
    if request.spec.send_after.is_some() {
        delayed::remove(context, command.key, &request);
        settle_send(context, &request, command)?;
        return Ok(Reply::Done);
    }
    let awaiting = context.run(&request.sender)?.and_then(|run| {
        let (operation, _) = run.sent_requests().find(|(_, key)| *key == command.key)?;
        Some((Arc::unwrap_or_clone(run), operation))
    });
    let Some((mut run, operation)) = awaiting else {
        terminated::settle(context, &request, command)?;
        return Ok(Reply::Done);
    };
    let outcome = match command.reply.clone() {
        RequestReply::Value(reply) => AttemptOutcome::Done(reply),
        RequestReply::Refusal { code, message } => AttemptOutcome::Terminal { code, message },
    };
    if request.undo_attempt.is_some() {
        finish_undo_attempt(context, &mut run, operation, &outcome)?;
    } else {
        retire_if_withdrawn(context, &request, command)?;
        if terminated::has_withdrawn(&run, operation, &request, &command.reply, context.now) {
            terminated::send_again(context, &mut run, operation, &request)?;
        } else {
            warn_if_unseen(context, &mut run, operation, &request, &command.reply);
            settle_step(
                context,
                &mut run,
                (operation, &request),
                &outcome,
                command.origin,
            )?;
        }
    }
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}

/// An ID stays withdrawn, so another call with the same key name needs another one. A second try keeps its ID, because the
/// receiver has what the first has left.
fn retire_if_withdrawn<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &OutgoingRequest,
    command: &SettleOutgoing,
) -> Result<(), Fault> {
    let has_code = matches!(&command.reply, RequestReply::Refusal { code, .. } if code == TIMED_OUT || code == RUN_ENDED);
    // A handler can pass on these codes from a request of its own.
    let is_own =
        command.origin == FailureOrigin::NotReceived || context.level < levels::SECOND_TRIES;
    if has_code && is_own && request.spec.this_try.number == 0 {
        let source = &request.source;
        named_keys::retire_at(
            context,
            &request.sender,
            source.owner.as_ref(),
            source.named,
        )?;
    }
    Ok(())
}

fn warn_if_unseen<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    request: &OutgoingRequest,
    reply: &RequestReply,
) {
    let is_unseen = run.is_ending() || run.step(operation).is_some_and(|step| step.withdrawn);
    let stays_done = matches!(reply, RequestReply::Value(_)) && run.undo(operation).is_none();
    if is_unseen && stays_done && context.level >= levels::UNSEEN_REPLY_WARNING {
        run.add_warnings(&[Warning::of_unseen_reply(
            &request.spec.run,
            &request.spec.name,
        )]);
    }
}

fn settle_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    (operation, request): (OperationNo, &OutgoingRequest),
    outcome: &AttemptOutcome,
    origin: FailureOrigin,
) -> Result<(), Fault> {
    if matches!(outcome, AttemptOutcome::Terminal { .. }) {
        run.remove_undo(operation);
    }
    // A restart has to know also of a withdrawn request whether it was handled.
    let mut seen = finish_attempt(context, run, operation, outcome)?;
    if let AttemptOutcome::Terminal { code, message } = outcome
        && context.level >= levels::SECOND_TRIES
    {
        // It also has to know of a refusal, after which something may stand at the receiver.
        let may_have_left =
            origin != FailureOrigin::NotReceived || request.spec.this_try.number > 0;
        let unseen = may_have_left.then(|| Outcome::failed(code, truncated(message), 1));
        seen = seen.or(unseen).map(|failure| failure.with_origin(origin));
    }
    if let Some(seen) = seen {
        context.deliver(run, Delivery::outcomes(vec![(operation, seen)]));
    }
    Ok(())
}

/// Nothing waits for the outcome, so a refusal becomes a warning, and a dead letter of an entity.
fn settle_send<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    request: &Arc<OutgoingRequest>,
    command: &SettleOutgoing,
) -> Result<(), Fault> {
    let RequestReply::Refusal { code, message } = &command.reply else {
        return Ok(());
    };
    let sent = format!("sent request {} to {}", request.spec.name, request.spec.run);
    let warnings = [Warning::new(&sent, &format!("[{code}] {message}"))];
    let report =
        |context: &mut ApplyContext<'_, R>, sender: Owner<'_>, entity: Option<Generation>| {
            if command.is_dead_letter {
                return Ok(());
            }
            if let Some(generation) = entity.filter(|_| context.level >= levels::REFUSED_SENDS_KEPT)
                && undelivered::keep(
                    context,
                    (sender, generation),
                    request,
                    (code, &format!("{sent}: {message}")),
                )?
            {
                return Ok(());
            }
            losses::add_dropped(
                context,
                sender,
                Some(&request.spec.name),
                code,
                &format!("{sent}: {message}"),
            )
        };
    if let Some(mut run) = context.run(&request.sender)? {
        report(
            context,
            (&*run).into(),
            run.entity.as_ref().map(|_| run.generation),
        )?;
        Arc::make_mut(&mut run).add_warnings(&warnings);
        context.store_run(run);
    } else if let Some(mut run) = context
        .finished(&request.sender)?
        .filter(|run| !run.forgotten)
    {
        report(
            context,
            (&*run).into(),
            run.entity_state.map(|_| run.generation),
        )?;
        add_warnings(&mut Arc::make_mut(&mut run).warnings, &warnings);
        context.put(Key::Finished(run.id.clone()), Row::Finished(run));
    } else {
        // The sender was deleted, so only the workflow of the target can count this.
        return match request
            .spec
            .workflow
            .as_ref()
            .filter(|_| !command.is_dead_letter)
        {
            Some(workflow) => losses::count_dropped(context, workflow),
            None => Ok(()),
        };
    }
    retire_if_withdrawn(context, request, command)
}
