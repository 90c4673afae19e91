//! Converts runs, steps, workflows and limits to their wire form for replies.

use std::collections::BTreeMap;

use bytes::Bytes;

use holdfast_proto::v1;
use holdfast_scheduler::{
    bounds,
    commands::{restarts::earlier_generation, starts::open_input},
    entry::StartOverlap,
    explain,
    ids::{LimitName, Name, PayloadId, RunId, Token},
    reply::{End, Status},
    rows::{Fault, ReadRows, TypedRows},
    steps::StepView,
    time::Timestamp,
    values::{
        limit::Scope,
        run::{Answer, FinishedRun, Mode, Run},
        run_order::RunOrder,
        step::Attempts,
        warning::Warning,
    },
    views::{
        self, AnyRun, LimitView, MissingWorkflow, OpenView, QuestionView, Summary, WorkflowView,
    },
};

use crate::wire::{self, large};

/// The saved values that the description of one run shows. With all of them it might not fit into a
/// message.
const SAVED_BYTES_SHOWN_MAX: usize = 1024 * 1024;

pub fn summary(run: &Summary) -> v1::RunSummary {
    v1::RunSummary {
        run_id: run.id.to_string(),
        generation: run.generation.0,
        workflow: run.workflow.to_string(),
        version: run.version.0,
        status: wire::status_to_wire(run.status).into(),
        started_unix_ms: run.started.0,
        ended_unix_ms: run.ended.map_or(0, |ended| ended.0),
        attributes: run.attributes.iter().map(wire::attribute_to_wire).collect(),
        parent_run_id: optional_text(run.parent.as_ref(), |parent| parent.run.to_string()),
        parent_entry: run.parent.as_ref().map_or(0, |parent| parent.operation.0),
        retrying: run.is_retrying,
        diverged: run.has_diverged,
        queue_full: run.has_full_queue,
        error: run.error.as_ref().map(wire::lists::run_error),
        serial_key: serial_key(&run.order),
        priority: run.order.priority.0,
        tenant: tenant(&run.order),
        overlap: run.order.overlap.map(overlap),
        merged_starts: run.merged_starts,
        starts_unix_ms: run.starts.map_or(0, |starts| starts.0),
    }
}

fn overlap(rule: StartOverlap) -> v1::StartOverlap {
    let plain = |rule: v1::StartRule| v1::StartOverlap {
        rule: rule.into(),
        ..Default::default()
    };
    match rule {
        StartOverlap::Skip => plain(v1::StartRule::Skip),
        StartOverlap::Latest => plain(v1::StartRule::Latest),
        StartOverlap::Cancel => plain(v1::StartRule::Cancel),
        StartOverlap::Debounce { quiet, max_wait } => v1::StartOverlap {
            quiet_ms: quiet.0,
            max_wait_ms: max_wait.0,
            ..plain(v1::StartRule::Debounce)
        },
        StartOverlap::Collect {
            max_items,
            max_wait,
        } => v1::StartOverlap {
            max_items,
            max_wait_ms: max_wait.0,
            ..plain(v1::StartRule::Collect)
        },
    }
}

/// Empty if the run has none.
pub fn tenant(order: &RunOrder) -> String {
    optional_text(order.tenant.as_ref(), ToString::to_string)
}

/// Empty if the run has none.
pub fn serial_key(order: &RunOrder) -> String {
    let key = order.serial_key.as_ref();
    key.map_or_default(ToString::to_string)
}

pub fn run<R: ReadRows + ?Sized>(rows: &R, run: &AnyRun) -> Result<v1::RunDescription, Fault> {
    let description = match run {
        AnyRun::Live(run) => live_run(rows, run)?,
        AnyRun::Final(run) => finished_run(run),
    };
    let entity = wire::entities::describe(rows, run)?;
    let run = run.summary();
    let earlier = earlier_generation::before(rows, &run.id, run.generation)?;
    Ok(v1::RunDescription {
        summary: Some(summary(&run)),
        entity,
        earlier_generation: earlier.map_or(0, |earlier| earlier.run.generation.0),
        ..description
    })
}

/// Describes a run with its input, if the request asks for it. The description has references to large payloads, unless
/// it is requested without them.
pub fn requested_run<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    found: &AnyRun,
    request: &v1::GetRequest,
) -> Result<v1::RunDescription, Fault> {
    let mut description = run(rows, found)?;
    if request.input {
        let input = match found {
            AnyRun::Live(run) => open_input::current(rows, run)?,
            AnyRun::Final(run) => rows.input(id, run.generation)?.unwrap_or_default(),
        };
        description.input_bytes = size_of_payload(&input);
        description.input = input;
    }
    for payload in [&mut description.input, &mut description.output] {
        let is_large =
            PayloadId::parse(payload).is_some() || payload.len() > bounds::INLINE_PAYLOAD_BYTES_MAX;
        if request.without_large && is_large {
            payload.clear();
        }
    }
    if request.without_output {
        description.output.clear();
    }
    Ok(description)
}

fn live_run<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<v1::RunDescription, Fault> {
    let session = match run.driver.lease {
        Some(drive) => rows.session(drive.session)?,
        None => None,
    };
    let worker = session.map(|session| session.worker.to_string());
    let reason = match &run.mode {
        Mode::Quarantined { evidence, .. } => evidence.facts().for_people(),
        Mode::Paused { .. } => explain::pause_reason(run),
        Mode::Undoing {
            end: End::Cancelled(reason),
        } => reason.clone(),
        Mode::Undoing { .. } | Mode::Live | Mode::Scheduled { .. } => String::new(),
    };
    let unread_signals = views::unread_signals(rows, run)?;
    let failure = match &run.mode {
        Mode::Undoing {
            end: End::Failed { code, message },
        } => Some(v1::Failure {
            code: code.clone(),
            message: message.clone(),
        }),
        Mode::Undoing { .. }
        | Mode::Live
        | Mode::Scheduled { .. }
        | Mode::Paused { .. }
        | Mode::Quarantined { .. } => None,
    };
    let mut description = v1::RunDescription {
        reason,
        failure,
        open: views::open_operations(run).iter().map(open_step).collect(),
        undos: undos(run),
        worker: worker.unwrap_or_default(),
        driver_fence: run.driver.lease.map_or(0, |drive| drive.fence.number()),
        journal_rows: run.journal.next_seq.0,
        has_failed_attempts: run.step_failures.rows > 0,
        crashes: u32::try_from(run.worker_failures.suspects.len()).unwrap_or(u32::MAX),
        signals_buffered: run.signals.buffered,
        unread_signals: unread_signals.iter().map(Name::to_string).collect(),
        open_requests: wire::run_requests::open_requests(run),
        answers: run.recent.answers.iter().map(answer).collect(),
        warnings: run.warnings.iter().map(warning).collect(),
        timeout_ms: run.time_limit.timeout.unwrap_or_default().0,
        ..v1::RunDescription::default()
    };
    add_targets(rows, run, &mut description)?;
    limit_saved_values(&mut description);
    Ok(description)
}

/// Names the runs whose replies the steps and undos wait for.
fn add_targets<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    description: &mut v1::RunDescription,
) -> Result<(), Fault> {
    for (operation, key) in run.sent_requests() {
        let Some(request) = rows.outgoing(key)? else {
            continue;
        };
        let target = request.spec.run.to_string();
        if let Some(step) = description
            .open
            .iter_mut()
            .find(|step| step.entry == operation.0)
        {
            step.target_run_id = target;
        } else if let Some(undo) = description
            .undos
            .iter_mut()
            .find(|undo| undo.entry == operation.0)
        {
            undo.target_run_id = target;
        }
    }
    Ok(())
}

fn limit_saved_values(run: &mut v1::RunDescription) {
    let of_steps = run.open.iter_mut().map(|step| &mut step.saved);
    let of_undos = run.undos.iter_mut().map(|undo| &mut undo.saved);
    let mut bytes = 0;
    for saved in of_steps.chain(of_undos) {
        bytes += saved.len();
        if bytes > SAVED_BYTES_SHOWN_MAX {
            saved.clear();
        }
    }
}

fn finished_run(run: &FinishedRun) -> v1::RunDescription {
    let mut description = v1::RunDescription {
        journal_rows: run.journal_rows.0,
        has_failed_attempts: run.failure_rows > 0,
        answers: run.answers.iter().map(answer).collect(),
        warnings: run.warnings.iter().map(warning).collect(),
        timeout_ms: run.timeout.unwrap_or_default().0,
        ..v1::RunDescription::default()
    };
    match &run.end {
        End::Completed(output) => {
            description.output_bytes = size_of_payload(output);
            description.output = output.clone();
        }
        End::Failed { code, message } => {
            description.failure = Some(v1::Failure {
                code: code.clone(),
                message: message.clone(),
            });
        }
        End::Cancelled(reason) => description.reason.clone_from(reason),
        End::Terminated { reason, not_undone } => {
            description.reason.clone_from(reason);
            description.not_undone.clone_from(not_undone);
        }
        // The first release did not record what the run was doing.
        End::TimedOut(activity) if activity.is_empty() => {
            "timed out (run timeout)".clone_into(&mut description.reason);
        }
        End::TimedOut(activity) => description.reason = format!("timed out {activity}"),
    }
    description
}

/// The size of a payload that the rows may have in parts.
fn size_of_payload(payload: &Bytes) -> u32 {
    u32::try_from(large::restored_size_of_payload(payload)).unwrap_or(u32::MAX)
}

fn answer(answer: &Answer) -> v1::Answer {
    v1::Answer {
        signal: answer.signal.to_string(),
        by: answer.by.clone(),
        at_unix_ms: answer.at.0,
    }
}

fn warning(warning: &Warning) -> v1::Warning {
    v1::Warning {
        left_out: warning.left_out.clone(),
        reason: warning.reason.clone(),
    }
}

/// A wait that people can answer.
pub fn question(wait: QuestionView) -> v1::OpenWait {
    v1::OpenWait {
        token: optional_text(wait.token.as_ref(), Token::to_string),
        run_id: wait.run.to_string(),
        workflow: wait.workflow.to_string(),
        signal: wait.signal.to_string(),
        question: wait.ask,
        since_unix_ms: wait.since.0,
        due_unix_ms: wait.due.map_or(0, |due| due.0),
        yes_or_no: wait.yes_or_no,
        fallible: wait.fallible,
        shape: wait.shape.as_deref().unwrap_or_default().to_owned(),
    }
}

fn open_step(open: &OpenView) -> v1::OpenStep {
    let (session, fence) = open
        .lease
        .map_or((0, 0), |(session, fence)| (session.0, fence.number()));
    let limits: Vec<&str> = open.limits.iter().map(LimitName::as_str).collect();
    v1::OpenStep {
        entry: open.operation.0,
        name: open.name.clone(),
        state: open.state.to_owned(),
        attempt: open.attempt,
        target_run_id: String::new(),
        due_unix_ms: open.due.map_or(0, |due| due.0),
        last_error: open.last_error.clone(),
        limit: limits.join(", "),
        queue: optional_text(open.queue.as_ref(), Name::to_string),
        fence,
        session,
        shape: open.shape.as_deref().unwrap_or_default().to_owned(),
        saved_bytes: size_of(open.saved.as_ref()),
        saved: open.saved.clone().unwrap_or_default(),
        items: open.items.map(|items| v1::ItemCounts {
            all: items.all,
            done: items.done,
            failed: items.failed,
            in_flight: items.in_flight,
            stuck_entry: items.stuck.map_or(0, |item| item.0),
        }),
    }
}

fn size_of(saved: Option<&Bytes>) -> u32 {
    let bytes = saved.map_or(0, Bytes::len);
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// A step or an undo that has not ended, for a list.
pub fn step(step: StepView) -> v1::StepInfo {
    let open = v1::OpenStep {
        saved: Bytes::new(),
        ..open_step(&step.open)
    };
    v1::StepInfo {
        step: Some(open),
        run_id: step.run.to_string(),
        workflow: step.workflow.to_string(),
        version: step.version.0,
        undoes: optional_text(step.undoes.as_ref(), Name::to_string),
        since_unix_ms: step.since.map_or(0, |since| since.0),
        worker: optional_text(step.worker.as_ref(), Name::to_string),
        build: optional_text(step.build.as_ref(), Name::to_string),
        item: step.item,
    }
}

/// The wire form of an optional text: empty if there is none.
fn optional_text<T>(value: Option<&T>, to_string: impl FnOnce(&T) -> String) -> String {
    value.map_or_default(to_string)
}

fn undos(run: &Run) -> Vec<v1::OwedUndo> {
    let undos = run.undos.iter().map(|undo| {
        let attempts = undo.attempts.as_ref();
        let saved = attempts.and_then(Attempts::saved_value);
        let saved = saved.or(undo.saved_by_step.as_ref());
        v1::OwedUndo {
            entry: undo.operation.0,
            step: undo.step.to_string(),
            undo: undo.undo.to_string(),
            target_run_id: String::new(),
            state: views::undo_state(run, undo).to_owned(),
            attempt: attempts.map_or(0, |attempts| attempts.count),
            last_error: attempts.map_or_else(String::new, |attempts| attempts.last_error.clone()),
            saved_bytes: size_of(saved),
            saved: saved.cloned().unwrap_or_default(),
        }
    });
    undos.collect()
}

/// A workflow as one partition knows it.
pub fn workflow(partition: u32, workflow: &WorkflowView, now: Timestamp) -> v1::WorkflowInfo {
    let versions = workflow.versions.iter().map(|(row, is_served)| {
        let open_runs = WorkflowView::open_runs(row);
        v1::VersionInfo {
            version: row.version.0,
            queue: row.queue.to_string(),
            open_runs,
            served: *is_served,
            entity: row.entity.is_some(),
            dead_letters: workflow.losses.dead_letters(row.version),
            dropped: workflow.losses.recently_dropped(row.version, now),
            stranded: open_runs > 0 && !is_served,
            by_state: by_state(&row.open),
            input_shape: row.shape.to_string(),
        }
    });
    v1::WorkflowInfo {
        partition,
        name: workflow.name.to_string(),
        current: workflow.current.0,
        versions: versions.collect(),
        ramp_version: workflow.ramp.map_or(0, |ramp| ramp.version.0),
        ramp_percent: workflow.ramp.map_or(0, |ramp| ramp.percent),
        failures_in_a_row: workflow.failures_in_a_row(now),
        paused_since_unix_ms: workflow.paused_since.map_or(0, |since| since.0),
    }
}

/// A workflow that child runs of one partition wait for.
pub fn missing_workflow(partition: u32, missing: &MissingWorkflow) -> v1::MissingWorkflow {
    v1::MissingWorkflow {
        partition,
        name: missing.name.to_string(),
        by_state: by_state(&missing.open),
        nearest: missing.nearest.clone().unwrap_or_default(),
    }
}

fn by_state<M: FromIterator<(String, u64)>>(open: &BTreeMap<Status, u64>) -> M {
    let name = |status: Status| wire::status_to_wire(status).as_str_name().to_owned();
    let counts = open.iter().map(|(status, count)| (name(*status), *count));
    counts.collect()
}

/// A limit as one partition keeps it. `now` is the time of the group clock.
pub fn limit(partition: u32, view: &LimitView, now: Timestamp) -> v1::LimitInfo {
    let limit = &view.limit;
    let closed_until = limit.closed_until.filter(|until| *until > now);
    let family = view.name.family();
    let family = family.filter(|_| limit.scope == Scope::Member);
    v1::LimitInfo {
        partition,
        name: view.name.to_string(),
        declared: limit.spec.is_some(),
        spec: limit.spec.as_ref().map(wire::limit_spec_to_wire),
        available_milli: limit.available_milli(now),
        held: limit.held,
        waiting: view.waiting,
        oldest_wait_ms: view.oldest.map_or(0, |since| now.since(since).0),
        closed_until_unix_ms: closed_until.map_or(0, |until| until.0),
        reopening_percent: limit.open_percent(now),
        next_admission_unix_ms: limit.next_admission(now).map_or(0, |at| at.0),
        family: optional_text(family.as_ref(), LimitName::to_string),
        for_each_key: limit.scope == Scope::Family,
        declared_by: optional_text(limit.declared_by.as_ref(), ToString::to_string),
    }
}
