//! The operations `Handle` and `Commit`, with which the driver of an entity begins and ends requests.

use std::collections::{BTreeMap, BTreeSet};

use super::{begin_idle_time, entity_of, lasting::HandlerPast, versions};
use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        requests::{dead_letters::Refusal, open_requests, outgoing},
        steps::named_keys::{self, Occurrence},
    },
    entry::{Advance, Commit, HandledRequest, Operation, OperationKind, RequestReply, StateChange},
    ids::{Digest, Name, OperationNo, RequestId, StepKey},
    levels, losses,
    reply::{End, Rejected},
    rows::{Fault, Rows, TypedRows},
    time::Millis,
    values::{
        dead_letter::is_mistake,
        loss::Loss,
        request::{RequestInput, RequestOutcome, RequestSource, WhichTry},
        run::{KeySource, Run},
        step::truncated,
        warning::Warning,
    },
};

/// The shortest time after which a postponed request is offered again.
const POSTPONED_MIN: Millis = Millis::from_secs(1);
/// A request that waits longer for its handler is reported, because a deploy may have renamed that.
const REPORTED_AFTER: Millis = Millis::from_secs(10);
const UNKNOWN_HANDLER: &str = "UNKNOWN_HANDLER";

/// Refuses operations that do not fit the kind of the run, or their place in the Advance.
pub fn check(run: &Run, advance: &Advance) -> Result<(), Rejected> {
    let mut in_progress = !run.is_between_requests();
    let mut handle = run.request_in_progress().and_then(|open| open.received_by);
    let last = advance.operations.last();
    let commits = last.is_some_and(|last| matches!(last.kind, OperationKind::Commit(_)));
    for operation in &advance.operations {
        let fits = match (&operation.kind, &run.entity) {
            (OperationKind::Handle(_) | OperationKind::Commit(_), None)
            | (
                OperationKind::Receive { .. }
                | OperationKind::Reply { .. }
                | OperationKind::Fold(_)
                | OperationKind::Complete(_),
                Some(_),
            ) => false,
            (OperationKind::Handle(_), Some(_)) => {
                handle = Some(operation.number);
                !std::mem::replace(&mut in_progress, true)
            }
            // It would queue the request again, as if a receive had lost a race.
            (OperationKind::Withdraw(withdrawal), Some(_))
                if withdrawal.all().any(|number| Some(number) == handle) =>
            {
                false
            }
            (OperationKind::Commit(commit), Some(entity)) => {
                let is_last = last.is_some_and(|last| last.number == operation.number);
                let is_patch = matches!(commit.state, Some(StateChange::Patch(_)));
                let has_room = (1..bounds::STATE_PARTS_MAX).contains(&entity.state.parts);
                let is_alone = matches!(&commit.requests[..], [only] if only.reply.is_some());
                is_last && (has_room || !is_patch) && (is_alone || !in_progress)
            }
            (OperationKind::Fail { .. }, _) => in_progress && !commits,
            _ => in_progress || (commits && !operation.opens()),
        };
        if !fits {
            let kind = if run.entity.is_some() {
                "an entity"
            } else {
                "no entity"
            };
            return Err(Rejected::Invalid(format!(
                "run {} is {kind}, and cannot take intent {} here",
                run.id, operation.number
            )));
        }
    }
    Ok(())
}

/// Whether the driver has handled a request that was withdrawn or refused in the meantime. Nothing that it has computed counts
/// then.
pub fn is_outdated<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    advance: &Advance,
) -> Result<bool, Fault> {
    let mut in_progress = run.request_in_progress().map(|request| request.number);
    for operation in &advance.operations {
        let requests = match &operation.kind {
            OperationKind::Handle(request) => std::slice::from_ref(&**request),
            OperationKind::Commit(commit) => &commit.requests,
            _ => continue,
        };
        let mut numbers = BTreeSet::new();
        for request in requests {
            let Some(number) = open_number(context, run, &request.id)? else {
                return Ok(true);
            };
            if !numbers.insert(number) || in_progress.is_some_and(|own| own != number) {
                return Ok(true);
            }
        }
        in_progress = numbers.first().copied();
    }
    Ok(false)
}

pub(super) fn open_number<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    id: &RequestId,
) -> Result<Option<u64>, Fault> {
    let record = context.request(&run.id, id)?;
    let open = record.filter(|record| record.outcome.is_none());
    Ok(open.map(|record| record.number))
}

/// Returns the number of an open request, and the request as the journal has it.
fn look_up<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    request: &HandledRequest,
) -> Result<(u64, HandledRequest), Fault> {
    let number = open_number(context, run, &request.id)?.expect("the Advance is not outdated");
    let RequestInput { input, arrived, .. } = open_requests::input_of(context, &run.id, number)?;
    let recorded = HandledRequest {
        input,
        arrived,
        ..request.clone()
    };
    Ok((number, recorded))
}

/// From now on the request cannot be withdrawn, and keeps its version. Returns the operation for the journal.
pub fn begin<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    request: &HandledRequest,
) -> Result<OperationKind, Fault> {
    let (number, recorded) = look_up(context, run, request)?;
    if let Some(open) = run.open_requests.get_mut(number) {
        open.received_by = Some(operation);
        run.tries.set_second(open.which_try != WhichTry::First);
    }
    Ok(OperationKind::Handle(Box::new(recorded)))
}

/// Gives requests their outcomes, sends what their handlers have sent, and discards their undos. The caller stores the state.
/// Returns the operation for the journal.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    commit: &Commit,
) -> Result<OperationKind, Fault> {
    let mut requests = Vec::with_capacity(commit.requests.len());
    for request in &commit.requests {
        let (number, mut request) = look_up(context, run, request)?;
        if request.reply.is_none() {
            request.reply = refuse_or_postpone(context, run, number, &request)?;
        }
        if request.reply.is_some() {
            settle(context, run, number, &request)?;
            requests.push(request);
        }
    }
    if commit.state.is_some() && context.level >= levels::STATE_LAYOUTS {
        entity_of(run).layout.clone_from(&commit.layout);
    }
    let open = &run.open;
    run.undos
        .retain(|undo| undo.withdrawn || undo.requested || open.contains_key(&undo.operation));
    entity_of(run).last_batch = u32::try_from(commit.requests.len()).unwrap_or(u32::MAX);
    Ok(OperationKind::Commit(Box::new(Commit {
        requests,
        ..Commit::default()
    })))
}

/// Decides about a request for which the driver has no handler. Returns its refusal.
fn refuse_or_postpone<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
    request: &HandledRequest,
) -> Result<Option<RequestReply>, Fault> {
    let (now, name) = (context.now, &request.name);
    let latest = request.arrived.after(bounds::POSTPONED_MAX);
    let is_retry = run
        .open_requests
        .get(number)
        .is_some_and(|open| open.source == RequestSource::DeadLetter);
    if now < latest && !is_retry && versions::may_get_handler(context, run, name)? {
        let delay = Millis(now.since(request.arrived).0 / 4).max(POSTPONED_MIN);
        if let Some(open) = run.open_requests.get_mut(number) {
            open.postponed_until = Some(now.after(delay).min(latest));
        }
        if now.since(request.arrived) >= REPORTED_AFTER {
            report_postponed(context, run, name)?;
        }
        return Ok(None);
    }
    Ok(Some(RequestReply::Refusal {
        code: "NO_HANDLER".to_owned(),
        message: format!("{}@v{} has no handler {name}", run.workflow, run.version),
    }))
}

fn settle<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
    request: &HandledRequest,
) -> Result<(), Fault> {
    let parent = run.open_requests.get(number).and_then(|open| open.parent);
    match request.reply.as_ref().expect("the request has an outcome") {
        RequestReply::Value(reply) => {
            open_requests::settle(context, run, number, RequestOutcome::Replied(reply.clone()))?;
        }
        RequestReply::Refusal { code, message } => {
            let mut refusal = Refusal {
                traceback: truncated(&request.traceback),
                ..Refusal::decided(code, message)
            };
            judge(context, run, number, &mut refusal)?;
            open_requests::refuse(context, run, number, refusal)?;
        }
    }
    run.add_warnings(Warning::of_refusal(request).as_slice());
    let mut calls = BTreeMap::new();
    for step in &request.sends {
        let call = calls.entry(&step.step).or_insert(0);
        let named = named_keys::of_call(
            context,
            run,
            Some(&request.id),
            step,
            Occurrence::Send(*call),
        )?;
        *call += 1;
        let source = KeySource {
            named,
            ..KeySource::numbered(run.generation, run.journal.next_operation)
        };
        outgoing::send(context, run, step, source, parent)?;
    }
    let entity = entity_of(run);
    begin_idle_time(context, entity);
    entity.requests_since_cut += 1;
    Ok(())
}

/// One report stands for all tries in the time that a request may wait.
fn report_postponed<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    name: &Name,
) -> Result<(), Fault> {
    let is_report = |loss: &Loss| {
        loss.code == UNKNOWN_HANDLER && context.now.since(loss.last) < bounds::POSTPONED_MAX
    };
    if context
        .losses(&run.id)?
        .is_some_and(|losses| losses.list.iter().any(is_report))
    {
        return Ok(());
    }
    let message = "it waits for a worker that has its handler";
    losses::add_dropped(context, run.into(), Some(name), UNKNOWN_HANDLER, message)
}

/// Decides whether a refusal is a mistake, and finds what it leaves behind.
fn judge<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
    refusal: &mut Refusal,
) -> Result<(), Fault> {
    if run.open_requests.is_queued(number) {
        refusal.is_mistake = is_mistake(&refusal.code);
        refusal.refused_by = run
            .driver
            .lease
            .map(|drive| drive.session)
            .filter(|_| refusal.is_mistake);
    } else if context.level >= levels::DEAD_LETTERS {
        let past = HandlerPast::read(context, run)?;
        refusal.is_mistake = past.mistake(&refusal.code).is_some();
        refusal.lasting_steps = past.lasting_steps();
        run.add_warnings(
            &past
                .detached()
                .map(Warning::of_lasting_child)
                .collect::<Vec<_>>(),
        );
    }
    Ok(())
}

/// Refuses an open request that has failed or was cancelled. The history gets the same row as from a driver.
pub(super) fn refuse<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    number: u64,
    end: &End,
) -> Result<(), Fault> {
    let RequestInput {
        id, input, arrived, ..
    } = open_requests::input_of(context, &run.id, number)?;
    let open = run
        .open_requests
        .get_mut(number)
        .expect("the request is open");
    let request = HandledRequest {
        id,
        name: open.name.clone(),
        reply: Some(refusal_of(end)),
        input,
        arrived,
        sends: Vec::new(),
        traceback: String::new(),
    };
    settle(context, run, number, &request)?;
    let operation = Operation {
        number: run.journal.next_operation,
        key: StepKey {
            scope: "".into(),
            name: "end".into(),
            occurrence: 0,
        },
        digest: Digest(0),
        kind: OperationKind::Commit(Box::new(Commit {
            requests: vec![request],
            ..Commit::default()
        })),
    };
    run.journal.accept(&operation);
    context.append_journal(run, |row| row.operations = vec![operation]);
    Ok(())
}

fn refusal_of(end: &End) -> RequestReply {
    let (code, message) = match end {
        End::Failed { code, message } => (code.clone(), message.clone()),
        End::Cancelled(reason) => ("CANCELLED".to_owned(), reason.clone()),
        End::Completed(_) | End::Terminated { .. } | End::TimedOut(_) => {
            unreachable!("these ends leave no request to refuse")
        }
    };
    RequestReply::Refusal { code, message }
}
