//! `Start`: starts a run, or attaches to the run that has this id and the same input.
//!
//! The idempotency key of a start recognizes a repeat, even if the run has ended or was started again since.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::second_tries,
    commands::{
        calls::{
            idempotency::{self, CallIdentity, CallLookup},
            store_part,
        },
        entities,
        restarts::{earlier_failures, earlier_generation},
        runs::{change_run::delete::status_of_deleted, completed_children::refuse_if_undoable},
        starts::{merged_starts, start_overlap},
        steps::emit,
        waits::{answer_wait::delete_folded_tokens, received_signals, signal},
    },
    entry::{IfEnded, Signal, Start},
    ids::{Digest, FeatureLevel, Generation, Name, Priority, RequestId, RunId, Seq},
    index_rows, large_payload, levels,
    reply::{End, Rejected, Reply},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    serial_queue,
    values::leftover::SecondTry,
    values::{
        attribute::Attributes,
        run::{FinishedRun, Mode, Run, TimeLimit, VersionRow},
        run_order::RunOrder,
    },
    views::{self, AnyRun},
};

/// The reply to a repeated start has the generation and the version of the first one. Any other start takes
/// effect in `start_or_attach_to`.
pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, command: &Start) -> Result<Reply, Fault> {
    if command.order.overlap.is_some() && context.level < levels::START_OVERLAPS {
        // Members with an earlier release do not see the rule.
        let mut plain = command.clone();
        plain.order.overlap = None;
        return apply(context, &plain);
    }
    let returns_run = matches!(command.if_ended, IfEnded::ReturnResult);
    let request = command.request.as_ref();
    let Some(request) = request.filter(|_| context.level >= levels::STARTS_REMEMBERED) else {
        let run = views::run(context, &command.run)?;
        return start_or_attach_to(context, command, run);
    };
    let digest = digest_of(command, &order_of(command, context.level));
    let identity = CallIdentity::of_start(&command.run, request, digest);
    let Some(run) = views::run(context, &command.run)? else {
        // A run that does not exist remembers no calls, so there is nothing to look up.
        let reply = start_or_attach_to(context, command, None)?;
        if let Reply::Started {
            generation,
            version,
            ..
        } = reply
        {
            identity.remember_without_number(context, (generation, version));
        }
        return Ok(reply);
    };
    match identity.look_up(context)? {
        CallLookup::New => {}
        CallLookup::Repeat(first) => {
            return Ok(Reply::Started {
                generation: first.generation,
                version: first.version,
                created: false,
            });
        }
        // The key may be the id as well. Then another input is a conflict of the id, or a correction.
        CallLookup::Rejected(Rejected::KeyReused { .. })
            if returns_run && command.signal.is_none() && has_other_input(command, &run) => {}
        // The run exists, and this start only returns it.
        CallLookup::Rejected(Rejected::TooManyCalls { .. }) if returns_run => {}
        CallLookup::Rejected(rejected) => return Ok(rejected.into()),
    }
    let reply = start_or_attach_to(context, command, Some(run))?;
    if let Reply::Started {
        generation,
        version,
        created,
    } = reply
        && (created || !returns_run)
    {
        identity.remember(context, (generation, version))?;
    }
    Ok(reply)
}

/// Whether the run was started with another input, or belongs to another workflow.
fn has_other_input(command: &Start, run: &AnyRun) -> bool {
    let digests = match run {
        AnyRun::Live(run) => (run.digest, run.value_digest),
        AnyRun::Final(run) => (run.digest, run.value_digest),
    };
    *run.workflow() != command.workflow || !is_same_input(command, digests)
}

/// The digest of everything that the caller has chosen, so that no signal of another call is taken for a
/// repeat. Only the start time may differ: callers may give it relative to the time of the call.
pub fn digest_of(command: &Start, order: &RunOrder) -> Digest {
    let input = command.value_digest.unwrap_or(command.digest);
    let input = input.0.to_be_bytes();
    let timeout = command.timeout.unwrap_or_default().0.to_be_bytes();
    let priority = order.priority.0.to_be_bytes();
    let if_ended: &[u8] = match command.if_ended {
        IfEnded::ReturnResult => b"return-result",
        IfEnded::Reject => b"reject",
        IfEnded::NewGeneration => b"new-generation",
        IfEnded::RetryFailed => b"retry-failed",
    };
    // Sorted, because a program that repeats the call may list them in another order.
    let attributes: Attributes = command.attributes.iter().cloned().collect();
    let attributes: Vec<String> = attributes
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    // A node may not have replaced a large payload yet.
    let signal = command.signal.as_ref();
    let signal = signal.map(|(name, id, payload)| (name, id, large_payload::stored_form(payload)));
    let mut arguments = vec![
        command.workflow.as_str().as_bytes(),
        &input[..],
        &timeout[..],
        if_ended,
    ];
    if let Some((name, id, payload)) = &signal {
        arguments.extend([
            name.as_str().as_bytes(),
            id.as_str().as_bytes(),
            &payload[..],
        ]);
    }
    arguments.extend(attributes.iter().map(String::as_bytes));
    // Left out unless they were chosen, so that earlier starts keep their digest.
    if let Some(key) = &order.serial_key {
        arguments.extend([&b"serial key"[..], key.as_str().as_bytes()]);
    }
    if order.priority != Priority::default() {
        arguments.extend([&b"priority"[..], &priority[..]]);
    }
    if let Some(tenant) = &order.tenant {
        arguments.extend([&b"tenant"[..], tenant.as_str().as_bytes()]);
    }
    if let Some(rule) = order.overlap {
        arguments.extend([&b"overlap"[..], rule.name().as_bytes()]);
    }
    idempotency::digest(&arguments)
}

/// The order that a start asks for. Earlier releases do not know it.
fn order_of(command: &Start, level: FeatureLevel) -> RunOrder {
    if level >= levels::TENANTS {
        command.order.clone()
    } else if level >= levels::SERIAL_KEYS_AND_PRIORITIES {
        RunOrder {
            tenant: None,
            overlap: None,
            ..command.order.clone()
        }
    } else {
        RunOrder::default()
    }
}

/// For schedules and requests, which need the run with this very ID.
pub fn start_or_attach<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Start,
) -> Result<Reply, Fault> {
    let run = views::run(context, &command.run)?;
    Ok(match start_or_attach_to(context, command, run)? {
        Reply::Merged { .. } => Rejected::IdConflict(command.run.clone()).into(),
        reply => reply,
    })
}

/// `run` is the one that has the id, if there is one.
fn start_or_attach_to<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Start,
    run: Option<AnyRun>,
) -> Result<Reply, Fault> {
    if let Some(rejected) = check_sizes(command) {
        return Ok(rejected.into());
    }
    let earlier = match run {
        Some(AnyRun::Live(run)) => return attach_to_open_run(context, command, &run),
        Some(AnyRun::Final(run)) => Some(run),
        None if status_of_deleted(context, &command.run)?.is_some() => {
            return Ok(Rejected::RunDeleted(command.run.clone()).into());
        }
        None => match merged_starts::reply_to_repeat(context, command)? {
            Some(reply) => return Ok(reply),
            None => None,
        },
    };
    let reply = earlier
        .as_ref()
        .and_then(|run| reply_for_finished_run(command, run, context.level));
    match reply {
        None => {}
        Some(reply @ Reply::Started { .. }) => return send_signal(context, command, reply),
        Some(refused) => return Ok(refused),
    }
    if let Some(earlier) = &earlier
        && let Some(rejected) = refuse_if_undoable(context, earlier)?
    {
        return Ok(rejected.into());
    }
    let Some(version) = version_for(context, &command.workflow, &command.ramp_id())? else {
        return Ok(views::unknown_workflow(context, &command.workflow)?.into());
    };
    if let Some(earlier) = &earlier
        && earlier.entity_state.is_some_and(|state| state.parts > 0)
        && (version.entity.is_none() || earlier.workflow != command.workflow)
    {
        let why = "it is an entity, whose state this start would lose; restart it with its handlers, or use another ID";
        let (run, status, why) = (earlier.id.clone(), earlier.end.status(), why.to_owned());
        return Ok(Rejected::NotNow { run, status, why }.into());
    }
    let payloads = large_payload::started_with(command);
    if let Some(rejected) = store_part::find_incomplete(context, &command.run, payloads)? {
        return Ok(rejected.into());
    }
    if let Some(rule) = command.order.overlap
        && let Some(reply) = start_overlap::merge(context, command, rule, &version)?
    {
        return Ok(reply);
    }
    let generation = earlier.as_ref().map_or(1, |run| run.generation.0 + 1);
    let generation = Generation(generation);
    if let Some(earlier) = &earlier {
        delete_earlier_generation(context, earlier)?;
    }
    start_run(context, command, generation, &version, earlier.as_deref())?;
    Ok(Reply::Started {
        generation,
        version: version.version,
        created: true,
    })
}

/// The version that a new generation of a run takes. `None` if no worker has registered the workflow.
pub fn version_for<R: ReadRows>(
    rows: &R,
    workflow: &Name,
    run: &RunId,
) -> Result<Option<Arc<VersionRow>>, Fault> {
    let Some(row) = rows.workflow(workflow)? else {
        return Ok(None);
    };
    let number = row.version_for(run);
    let Some(version) = rows.version(workflow, number)? else {
        return Err(Fault(format!("{workflow}@v{number} has no row")));
    };
    Ok(Some(version))
}

pub(super) fn check_sizes(command: &Start) -> Option<Rejected> {
    let max = bounds::INLINE_PAYLOAD_BYTES_MAX;
    if command.input.len() > max {
        return Some(Rejected::payload_too_large(
            "the input",
            command.input.len(),
        ));
    }
    if let Some((_, _, payload)) = &command.signal
        && payload.len() > max
    {
        return Some(Rejected::payload_too_large(
            "the signal's payload",
            payload.len(),
        ));
    }
    let names: BTreeSet<&Name> = command.attributes.iter().map(|(name, _)| name).collect();
    let has_too_many = names.len() > bounds::ATTRIBUTES_PER_RUN_MAX;
    has_too_many.then(|| Rejected::too_many_attributes(names.len()))
}

/// The same id with another input is refused. If the start carries a signal, the input is not
/// compared: the signal is for the run, no matter which call started it.
fn attach_to_open_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Start,
    run: &Run,
) -> Result<Reply, Fault> {
    let same_input = is_same_input(command, (run.digest, run.value_digest));
    let sends_signal = command.signal.is_some() && context.level >= levels::SIGNAL_WITH_OTHER_INPUT;
    if run.workflow != command.workflow || !(same_input || sends_signal) {
        return Ok(Rejected::IdConflict(command.run.clone()).into());
    }
    let reply = Reply::Started {
        generation: run.generation,
        version: run.version,
        created: false,
    };
    send_signal(context, command, reply)
}

fn signal_of(command: &Start) -> Option<Signal> {
    let (name, id, payload) = command.signal.clone()?;
    Some(Signal {
        run: command.run.clone(),
        name,
        id,
        payload,
    })
}

/// Sends the start's signal to a run that existed before. If the signal is refused, so is the
/// start.
fn send_signal<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Start,
    started: Reply,
) -> Result<Reply, Fault> {
    let Some(signal) = signal_of(command) else {
        return Ok(started);
    };
    let reply = signal::apply(context, &signal)?;
    let is_refused = matches!(reply, Reply::Rejected(_));
    Ok(if is_refused { reply } else { started })
}

/// If both runs have a digest of the value, it alone decides.
pub(super) fn is_same_input(
    command: &Start,
    (digest, value_digest): (Digest, Option<Digest>),
) -> bool {
    match (command.value_digest, value_digest) {
        (Some(one), Some(other)) => one == other,
        _ => command.digest == digest,
    }
}

/// Whether a start begins a new generation of this run.
pub fn begins_generation(command: &Start, run: &FinishedRun, level: FeatureLevel) -> bool {
    reply_for_finished_run(command, run, level).is_none()
}

/// The reply if the id belongs to a run that has ended. `None` begins a new generation.
///
/// As for an open run, the input is not compared if the start carries a signal. So a webhook that is
/// delivered again gets the first reply, and a new signal is refused because the run has ended.
fn reply_for_finished_run(
    command: &Start,
    run: &FinishedRun,
    level: FeatureLevel,
) -> Option<Reply> {
    let same_input = is_same_input(command, (run.digest, run.value_digest));
    let is_same = same_input && run.workflow == command.workflow;
    let has_failed = matches!(run.end, End::Failed { .. } | End::TimedOut(_));
    // The run ended before its first operation, usually because its input was wrong or because no
    // worker served it. The one row of its journal says how it ended. Its id is free for the
    // corrected input. A cancelled or terminated run keeps its id: a person has decided that it must not
    // run, and a program that still sends its start must not overrule that.
    // With a rule for overlaps, the id names an event, and the run may have the inputs of other events.
    let has_rule = command.order.overlap.or(run.order.overlap).is_some() || run.merged_starts > 0;
    if !is_same
        && has_failed
        && !has_rule
        && run.journal_rows.0 <= 1
        && level >= levels::UNUSED_RUN_REPLACED
    {
        return None;
    }
    let sends_signal = command.signal.is_some() && level >= levels::SIGNAL_WITH_OTHER_INPUT;
    let wants_retry = command.if_ended == IfEnded::RetryFailed && has_failed;
    let is_only_signal = sends_signal && !wants_retry && run.workflow == command.workflow;
    match command.if_ended {
        IfEnded::NewGeneration => None,
        IfEnded::RetryFailed if is_same && has_failed => None,
        IfEnded::Reject => Some(
            Rejected::RunEnded {
                run: command.run.clone(),
                status: run.end.status(),
            }
            .into(),
        ),
        IfEnded::ReturnResult | IfEnded::RetryFailed if !(is_same || is_only_signal) => {
            Some(Rejected::IdConflict(command.run.clone()).into())
        }
        IfEnded::ReturnResult | IfEnded::RetryFailed => Some(Reply::Started {
            generation: run.generation,
            version: run.version,
            created: false,
        }),
    }
}

/// Deletes what the new generation must not inherit. The journal and the input stay until the new
/// generation has ended, too, or longer if `earlier_generation::replace` keeps them.
pub fn delete_earlier_generation<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<(), Fault> {
    index_rows::remove_finished_run(context, run);
    delete_folded_tokens(context, &run.answers);
    emit::remember_as_deleted(context, run);
    context.delete(Key::Finished(run.id.clone()));
    for first in [
        Key::ReceivedSignal(run.id.clone(), RequestId::from_stored("")),
        Key::View(run.id.clone(), Name::from_stored("")),
    ] {
        context.delete_range(&KeyRange::starting_at(first, PrefixDepth::One))?;
    }
    Ok(())
}

fn start_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Start,
    generation: Generation,
    version: &VersionRow,
    earlier: Option<&FinishedRun>,
) -> Result<(), Fault> {
    let now = context.now;
    let starts_at = command.at.filter(|at| *at > now);
    let begins = starts_at.unwrap_or(now);
    let value_digest = command.value_digest;
    let mut run = Run {
        digest: command.digest,
        value_digest: value_digest.filter(|_| context.level >= levels::INPUTS_COMPARED_BY_VALUE),
        time_limit: TimeLimit::at_level(command.timeout, begins, context.level),
        mode: starts_at.map_or(Mode::Live, |at| Mode::Scheduled { at }),
        attributes: command.attributes.iter().cloned().collect(),
        parent_span: command.parent,
        order: order_of(command, context.level),
        merged_starts: earlier.map_or(0, |earlier| earlier.merged_starts),
        ..Run::new(command.run.clone(), generation, version, now)
    };
    if starts_at.is_some() {
        run.driver.stop_waiting();
    }
    if context.level >= levels::RUN_WARNINGS {
        run.add_warnings(&command.warnings);
    }
    let has_same_input = earlier
        .is_some_and(|earlier| is_same_input(command, (earlier.digest, earlier.value_digest)));
    // A start that corrects an input is no restart, and its id has to stay free for the next correction.
    if let Some(earlier) = earlier.filter(|earlier| earlier.journal_rows.0 > 1 || has_same_input) {
        earlier_failures::note(context, &mut run, earlier, Seq(0))?;
    }
    let input = Key::Input(command.run.clone(), generation);
    context.put(input, Row::Bytes(command.input.clone()));
    store_part::require_protocol(&mut run, &command.input, context.level);
    if let Some(signal) = signal_of(command) {
        store_part::require_protocol(&mut run, &signal.payload, context.level);
        received_signals::remember(context, &mut run, &signal)?;
        signal::buffer(context, &mut run, &signal);
    }
    if let Some(earlier) = earlier {
        entities::state::inherit(context, &mut run, earlier);
        let is_restart = earlier_generation::is_tried_again(&run, earlier);
        let leftovers = if is_restart {
            second_tries::of_generation(context, earlier, SecondTry::Afresh)?
        } else {
            Vec::new()
        };
        second_tries::begin_generation(context, &mut run, Some(earlier), leftovers)?;
        earlier_generation::replace(context, &run, earlier, is_restart)?;
        earlier_generation::warn_if_left_behind(context, &mut run)?;
    }
    if run.is_live() {
        start_overlap::prepare(context, &mut run, command)?;
        serial_queue::join(context, &mut run)?;
    }
    context.store_run(run);
    Ok(())
}
