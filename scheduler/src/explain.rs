//! Explains in one sentence why a run does not move, with details as evidence.

mod for_log;
mod for_reader;
mod limits;
mod losses;
mod pause;
mod requests;
mod room;
mod second_tries;
mod sent;
mod signals;
mod starts;
mod undoing;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    commands::leases::room::places_of,
    effect::Needs,
    entry::Work,
    ids::{LimitName, Name, OperationNo, RunId, SerialKey, SessionId, Ticket, Version},
    memory_indexes::{MemoryIndexes, UsedSlots},
    reply::End,
    rows::{Fault, ReadRows, TypedRows},
    time::{Millis, Timestamp, format_span},
    values::{
        run::{FinishedRun, Mode, OpenKind, OpenOperation, Run},
        run_order::QueuePlace,
        step::{AttemptState, Attempts, Phase, Step},
    },
    views::{self, AnyRun, OpenView, Reader},
};

pub use self::{for_log::for_log, pause::pause_reason};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    pub sentence: String,
    /// The facts behind the sentence, a line each.
    pub evidence: Vec<String>,
}

/// The queues of this replica. The methods are those of `MemoryIndexes`.
pub trait Queues {
    fn queue_position(&self, limit: &LimitName, place: QueuePlace) -> Option<usize>;
    fn serial_position(&self, key: &SerialKey, ticket: Ticket) -> Option<usize>;
    fn first_of_key(&self, key: &SerialKey) -> Option<RunId>;
    fn places(&self, session: SessionId) -> UsedSlots;
    /// The steps and undos that a session has executed for the longest time.
    fn oldest_attempts(&self, session: SessionId, max: usize) -> Vec<Work>;

    /// Visits the other partitions, with which this one shares its workers.
    fn visit_other_partitions(&self, _visit: &mut VisitPartition<'_>) -> Result<(), Fault> {
        Ok(())
    }

    /// `views::awaited_runs` of a run that another partition has, if the reader may see it.
    fn awaited_in_other_partition(&self, _run: &RunId) -> Vec<RunId> {
        Vec::new()
    }
}

pub type VisitPartition<'a> = dyn FnMut(&dyn ReadRows, &dyn Queues) -> Result<(), Fault> + 'a;

impl Queues for MemoryIndexes {
    fn queue_position(&self, limit: &LimitName, place: QueuePlace) -> Option<usize> {
        self.queue_position(limit, place)
    }
    fn serial_position(&self, key: &SerialKey, ticket: Ticket) -> Option<usize> {
        self.serial_position(key, ticket)
    }
    fn first_of_key(&self, key: &SerialKey) -> Option<RunId> {
        self.first_of_key(key)
    }
    fn places(&self, session: SessionId) -> UsedSlots {
        places_of(self, session)
    }
    fn oldest_attempts(&self, session: SessionId, max: usize) -> Vec<Work> {
        let leases = self.leases.get(&session).into_iter().flatten();
        let work = leases.map(|(_, (work, _))| work);
        let attempts = work.filter(|work| !matches!(work, Work::Run(_)));
        attempts.take(max).cloned().collect()
    }
}

/// Explains a run to a reader who may see all workflows.
pub fn run<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &AnyRun,
    now: Timestamp,
) -> Result<Explanation, Fault> {
    run_for(&Reader::default(), rows, queues, run, now)
}

/// Explains a run, and names nothing that belongs to workflows which the reader may not see.
pub fn run_for<R: ReadRows + ?Sized>(
    reader: &Reader,
    rows: &R,
    queues: &dyn Queues,
    run: &AnyRun,
    now: Timestamp,
) -> Result<Explanation, Fault> {
    let sentence = sentence_for(reader, rows, queues, run, now)?;
    let (id, mut evidence) = match run {
        AnyRun::Final(run) => (&run.id, Vec::new()),
        AnyRun::Live(run) => {
            let mut evidence = evidence(run, now);
            evidence.extend(pause::advice_on_policy(run));
            evidence.extend(second_tries::evidence(rows, run)?);
            evidence.extend(signals::ignored(run));
            evidence.extend(signals::unread(rows, run)?);
            evidence.extend(requests::open(run));
            evidence.extend(requests::full_queue(run));
            let next_version = run.journal.folded.next_version;
            evidence.extend(next_version.map(|next| format!("moves to v{next} at its next fold")));
            evidence.extend(unserved_steps(reader, rows, run)?);
            evidence.extend(room::evidence(reader, rows, queues, run, now)?);
            (&run.id, evidence)
        }
    };
    evidence.extend(losses::lost(rows, id, reader, now)?);
    evidence.extend(sent::backlog(rows, queues, id, now)?);
    evidence.extend(losses::delayed(rows, queues, id, now)?);
    Ok(Explanation { sentence, evidence })
}

/// Only the sentence of `run_for`, which reads much less than the evidence.
pub fn sentence_for<R: ReadRows + ?Sized>(
    reader: &Reader,
    rows: &R,
    queues: &dyn Queues,
    run: &AnyRun,
    now: Timestamp,
) -> Result<String, Fault> {
    let sentence = match run {
        AnyRun::Final(run) => explain_end(run, now),
        AnyRun::Live(run) => for_reader::sentence(reader, rows, queues, run, now)?,
    };
    Ok(starts::with_count(sentence, run))
}

/// Whether no connected worker serves the function of a run, or a step that it waits for.
pub fn lacks_worker<R: ReadRows + ?Sized>(rows: &R, run: &AnyRun) -> Result<bool, Fault> {
    let AnyRun::Live(run) = run else {
        return Ok(false);
    };
    let is_scheduled = |step: &Step| matches!(step.attempts.state, AttemptState::Scheduled { .. });
    let steps = run.steps().filter(|(_, step)| is_scheduled(step));
    let driver = run.driver.ready_since.map(|_| run.driver_needs());
    let needs = steps.map(|(_, step)| run.step_needs(step)).chain(driver);
    for needs in needs {
        if !is_served(rows, &needs)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn explain_end(run: &FinishedRun, now: Timestamp) -> String {
    let ago = format_span(now.since(run.ended));
    match &run.end {
        End::Completed(_) => format!("completed {ago} ago"),
        End::Failed { code, message } => with_reason(format!("failed {ago} ago [{code}]"), message),
        End::Cancelled(reason) => with_reason(format!("cancelled {ago} ago"), reason),
        End::Terminated { reason, not_undone } => {
            let terminated = with_reason(format!("terminated {ago} ago"), reason);
            match not_undone.join(", ").as_str() {
                "" => terminated,
                steps => format!("{terminated}; not undone: {steps}"),
            }
        }
        End::TimedOut(activity) if activity.is_empty() => format!("timed out {ago} ago"),
        End::TimedOut(activity) => format!("timed out {activity}"),
    }
}

fn explain_open_run<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    now: Timestamp,
) -> Result<String, Fault> {
    let is_overdue = |step: &&Step| step.times_out_at().is_some_and(|at| at < now);
    if matches!(run.mode, Mode::Live)
        && let Some(step) = run.steps().map(|(_, step)| step).find(is_overdue)
    {
        return explain_step(rows, queues, run, step, now);
    }
    if let Some(sentence) = pause::of_workflow(rows, run, now)? {
        return Ok(sentence);
    }
    Ok(match &run.mode {
        Mode::Paused {
            by_system: true, ..
        } => with_reason("paused by the system".to_owned(), &pause_reason(run)),
        Mode::Paused { reason, .. } => {
            with_reason("paused by a person".to_owned(), &reason.to_string())
        }
        Mode::Quarantined { evidence, .. } => {
            with_reason("quarantined".to_owned(), &evidence.facts().for_people())
        }
        Mode::Scheduled { .. } | Mode::Undoing { .. } | Mode::Live if run.waits_for_turn() => {
            explain_turn(rows, queues, run, now)?
        }
        Mode::Scheduled { at } => starts::explain_scheduled(run, *at, now),
        Mode::Undoing { end } => match run.sent_requests().next() {
            Some((_, key)) => format!("undoing: {}", sent::explain(rows, queues, run, key, now)?),
            None => undoing::explain_ending(rows, queues, run, end, now)?,
        },
        Mode::Live => match (&run.driver.lease, run.driver.ready_since) {
            (None, Some(since)) => explain_missing_driver(rows, run, since, now)?,
            (None, None) => explain_waiting(rows, queues, run, now)?,
            (Some(drive), _) if run.local_steps_in_flight() > 0 => {
                // One drive can last for many steps.
                let leases = run.steps().filter_map(|(_, step)| step.attempts.lease());
                let oldest = leases.map(|lease| lease.since).min();
                format!(
                    "running {} on {} for {}",
                    steps_in_progress(run).join(", "),
                    describe_worker(rows, drive.session)?,
                    format_span(now.since(oldest.unwrap_or(drive.since)))
                )
            }
            (Some(drive), _) => room::explain_driver(rows, run, drive.session, now)?,
        },
    })
}

/// Says which run has to end first, and why that has not happened yet.
fn explain_turn<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    now: Timestamp,
) -> Result<String, Fault> {
    let (Some(key), Some(place)) = (&run.order.serial_key, run.serial_place) else {
        return Ok("waiting for its turn".to_owned());
    };
    let position = queues.serial_position(key, place.ticket);
    let place = position.map_or(String::new(), |position| format!(", place {position}"));
    let text = format!("waiting for its turn with serial key {key}{place}");
    let first = match queues.first_of_key(key) {
        Some(first) => rows.run(&first)?,
        None => None,
    };
    // The queue may be newer than the rows.
    Ok(match first.filter(|first| !first.waits_for_turn()) {
        Some(first) => {
            let why = explain_open_run(rows, queues, &first, now)?;
            format!("{text}, after run {}: {why}", first.id)
        }
        None => text,
    })
}

/// The steps that workers execute. A map has one name for all of its items.
fn steps_in_progress(run: &Run) -> Vec<String> {
    let is_leased = |(_, step): &(OperationNo, &Step)| step.attempts.lease().is_some();
    let steps = run.steps().filter(is_leased);
    let steps = steps.filter(|(operation, _)| !run.is_item(*operation));
    let mut names: Vec<String> = steps
        .map(|(_, step)| step.handler_name().to_string())
        .collect();
    for map in &run.maps {
        if run.items_of(map).any(|item| is_leased(&item)) {
            let (step, ended, all) = (&map.spec.step.step, map.done + map.failed, map.spec.items);
            names.push(format!("{step} ({ended} of {all} items done)"));
        }
    }
    names
}

fn describe_worker<R: ReadRows + ?Sized>(rows: &R, session: SessionId) -> Result<String, Fault> {
    Ok(match rows.session(session)? {
        Some(session) => format!("worker {}", session.worker),
        None => format!("a worker that is no longer connected (session {session})"),
    })
}

fn explain_missing_driver<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    since: Timestamp,
    now: Timestamp,
) -> Result<String, Fault> {
    let (name, queue) = (&run.workflow, &run.queue);
    let waited = format_span(now.since(since));
    if let Some(why) = explain_missing_workflow(rows, run)? {
        return Ok(format!("waiting for {waited}: {why}"));
    }
    let version = match rows.workflow(name)? {
        Some(workflow) if run.version == Version::PENDING => workflow.version_for(&run.id),
        Some(_) | None => run.version,
    };
    let needs = Needs::Workflow(name.clone(), version, run.journal.protocol);
    Ok(if !is_served(rows, &needs)? {
        let advice = versions::advise_rollout(rows, run, version)?;
        format!(
            "no worker serves {name}@v{version} on queue {queue} (waiting for {waited}){advice}"
        )
    } else if !run.worker_failures.refused_by.is_empty() {
        format!(
            "waiting for {waited} for another worker of {name}@v{version}: the code of the last one does not fit the journal"
        )
    } else if run.worker_failures.is_exclusive() {
        format!("waiting for {waited} for an idle worker: workers were lost while running it")
    } else if room::has_capacity(rows, &run.driver_needs())? {
        format!("waiting for {waited} for room at a worker of {name}@v{version}")
    } else {
        format!("waiting for {waited} for a free worker: all workers of {name}@v{version} are busy")
    })
}

/// Why a child run cannot begin on any worker: most often its worker is not deployed yet, or the name is misspelt.
fn explain_missing_workflow<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
) -> Result<Option<String>, Fault> {
    if run.version != Version::PENDING || rows.workflow(&run.workflow)?.is_some() {
        return Ok(None);
    }
    Ok(Some(
        views::unknown_workflow(rows, &run.workflow)?.to_string(),
    ))
}

fn is_served<R: ReadRows + ?Sized>(rows: &R, needs: &Needs) -> Result<bool, Fault> {
    Ok(views::first_session_for(rows, needs)?.is_some())
}

/// For each queue whose workers do not serve a step, lists the steps that they have registered. Most
/// often the name is misspelt. A queue with workflows that the reader may not see has their steps, too.
fn unserved_steps<R: ReadRows + ?Sized>(
    reader: &Reader,
    rows: &R,
    run: &Run,
) -> Result<Vec<String>, Fault> {
    let mut scheduled: BTreeMap<&Name, BTreeSet<&Name>> = BTreeMap::new();
    for (_, step) in run.steps() {
        if let AttemptState::Scheduled { .. } = &step.attempts.state {
            let queue = step.queue.as_ref().unwrap_or(&run.queue);
            let steps = scheduled.entry(queue).or_default();
            steps.insert(step.handler_name());
        }
    }
    if scheduled.is_empty() {
        return Ok(Vec::new());
    }
    let sessions = views::sessions(rows)?;
    let mut lines = Vec::new();
    for (queue, steps) in scheduled {
        let of_queue = || sessions.iter().filter(|session| session.queue == *queue);
        let registered: BTreeSet<&Name> = of_queue().flat_map(|session| &session.steps).collect();
        let is_shared = of_queue().any(|session| {
            let mut workflows = session.workflows.iter();
            workflows.any(|(workflow, _)| !reader.sees(workflow))
        });
        if steps.is_subset(&registered) || is_shared {
            continue;
        }
        let registered: Vec<&str> = registered.iter().map(|step| step.as_str()).collect();
        lines.push(if registered.is_empty() {
            format!("no worker of queue {queue} has registered a step")
        } else {
            let registered = registered.join(", ");
            format!("steps that the workers of queue {queue} have registered: {registered}")
        });
    }
    Ok(lines)
}

/// For a run without a driver that is not ready: names an undo or a step that it waits for, or else
/// what is due first.
fn explain_waiting<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    now: Timestamp,
) -> Result<String, Fault> {
    if run.is_between_requests() {
        return requests::idle_entity(rows, run, now);
    }
    if let Some((_, key)) = run.sent_requests().next() {
        return sent::explain(rows, queues, run, key, now);
    }
    let is_undo_to = |open: &OpenOperation| matches!(open.kind, OpenKind::UndoTo(_));
    if run.open.values().any(is_undo_to) {
        return undoing::explain_requested(rows, queues, run, now);
    }
    if let Some((_, step)) = run.steps().next() {
        return explain_step(rows, queues, run, step, now);
    }
    if run.children.open > 0 {
        return Ok(format!("waiting for {}", describe_children(rows, run)?));
    }
    let first = run.open.values().min_by_key(|open| {
        let due = open.next_due();
        (due.is_none(), due)
    });
    let expiry = |due: &Option<Timestamp>| {
        due.map_or(String::new(), |due| {
            format!(" · expires in {}", format_span(due.since(now)))
        })
    };
    Ok(match first.map(|open| &open.kind) {
        Some(OpenKind::Timer { due }) => {
            format!("sleeping, wakes in {}", format_span(due.since(now)))
        }
        Some(
            wait @ OpenKind::Wait {
                signal,
                due,
                ask,
                since,
                ..
            },
        ) => {
            let awaited = match ask {
                _ if signal.as_str() == "approval" => "approval".to_owned(),
                Some(_) => format!("an answer to {signal}"),
                None => format!("signal {signal}"),
            };
            let waited = format_span(now.since(*since));
            let expiry = expiry(due);
            let heartbeat = wait.heartbeat_due().map_or(String::new(), |due| {
                format!(
                    " · needs a heartbeat within {}",
                    format_span(due.since(now))
                )
            });
            format!("waiting for {awaited} for {waited}{expiry}{heartbeat}")
        }
        Some(OpenKind::Receive { names, due, since }) => {
            let (names, waited) = (requests::any_of(names), format_span(now.since(*since)));
            format!("waiting for request {names} for {waited}{}", expiry(due))
        }
        Some(OpenKind::Step(_) | OpenKind::UndoTo(_)) | None => {
            "nothing will wake this run, which is a bug in Holdfast; please report it".to_owned()
        }
    })
}

/// Names an open child with its status, and says how many others there are.
fn describe_children<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<String, Fault> {
    let count = run.children.open;
    let Some(child) = views::newest_open_child(rows, run)? else {
        return Ok(format!("{count} child runs"));
    };
    let id = &child.id;
    let status = format!("{:?}", child.status()).to_lowercase();
    let status = with_reason(
        status,
        &explain_missing_workflow(rows, &child)?.unwrap_or_default(),
    );
    Ok(match count {
        0 | 1 => format!("child run {id}, which is {status}"),
        _ => format!("{count} child runs, such as {id}, which is {status}"),
    })
}

fn explain_step<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    step: &Step,
    now: Timestamp,
) -> Result<String, Fault> {
    let what = match step.phase {
        Phase::Body => format!("step {}", step.step),
        Phase::Probe => format!("probe {} of step {}", step.handler_name(), step.step),
    };
    let attempt = step.attempts.count;
    let error = &step.attempts.last_error;
    let waited = step.attempts.state.since();
    let waited = format_span(waited.map_or(Millis(0), |since| now.since(since)));
    Ok(match &step.attempts.state {
        AttemptState::Backoff { until, .. } if step.attempts.is_polling() => {
            let next = format_span(until.since(now));
            format!("{what} is polling: not yet at attempt {attempt}, the next one in {next}")
        }
        AttemptState::Backoff { until, .. } => {
            let retry = format_span(until.since(now));
            let failed = format!("attempt {attempt} failed {waited} ago, retrying in {retry}");
            with_reason(format!("{what}: {failed}"), error)
        }
        AttemptState::WaitingForLimit { since, .. } => {
            let place_at = |limit: &LimitName| run.queue_place(step, limit);
            let wait = limits::explain_wait(rows, queues, &step.limits, place_at, *since, now)?;
            format!("{what} is {wait}")
        }
        AttemptState::Scheduled { .. } => {
            let queue = step.queue.as_ref().unwrap_or(&run.queue);
            if let Some(awaited) = room::awaited(rows, &run.step_needs(step))? {
                format!("{what} is waiting for {awaited} on queue {queue} for {waited}")
            } else {
                format!("no worker serves {what} on queue {queue} (waiting for {waited})")
            }
        }
        AttemptState::Leased(lease) => {
            let worker = describe_worker(rows, lease.session)?;
            let running = format!("running {what} on {worker} for {waited} (attempt {attempt})");
            match overdue_for(step.times_out_at(), now) {
                Some(late) => format!(
                    "{running}, overdue for {late}: it has not stopped at its timeout, and no retry begins beside it"
                ),
                None => running,
            }
        }
        AttemptState::Sent(key) => sent::explain(rows, queues, run, *key, now)?,
        AttemptState::Held => with_reason(format!("{what} is stuck"), error),
    })
}

fn evidence(run: &Run, now: Timestamp) -> Vec<String> {
    let mut lines = Vec::new();
    let operations = views::open_operations(run);
    let names = repeated(operations.iter().map(|open| open.name.as_str()));
    for open in &operations {
        let mut state = describe_state(open, now);
        if open.saved.is_some() {
            state.push_str(", with a saved value");
        }
        let state = with_reason(state, &open.last_error);
        let number = number_if(names.contains(open.name.as_str()), open.operation);
        lines.push(format!("{}{number}: {state}", open.name));
    }
    let steps = repeated(run.undos.iter().map(|undo| undo.step.as_str()));
    for undo in &run.undos {
        let state = name_of_state(views::undo_state(run, undo));
        let number = number_if(steps.contains(undo.step.as_str()), undo.operation);
        lines.push(format!(
            "undo {} of {}{number}: {state}",
            undo.undo, undo.step
        ));
    }
    match run.worker_failures.suspects.len() {
        0 => {}
        1 => lines.push("1 worker was lost while running it".to_owned()),
        lost => lines.push(format!("{lost} workers were lost while running it")),
    }
    lines
}

/// The names that occur several times. Their operations are told apart by their numbers.
fn repeated<'n>(names: impl Iterator<Item = &'n str>) -> BTreeSet<&'n str> {
    let mut seen = BTreeSet::new();
    names.filter(|name| !seen.insert(*name)).collect()
}

fn number_if(needed: bool, operation: OperationNo) -> String {
    if needed {
        format!(" (#{operation})")
    } else {
        String::new()
    }
}

fn describe_state(open: &OpenView, now: Timestamp) -> String {
    if let Some(items) = open.items {
        let (all, done, in_flight) = (items.all, items.done, items.in_flight);
        let failed = match items.failed {
            0 => String::new(),
            failed => format!(", {failed} failed"),
        };
        return format!("{done} of {all} items done{failed}, {in_flight} in progress");
    }
    let due = open.due.map(|due| format_span(due.since(now)));
    match (open.state, due) {
        ("backoff", Some(due)) => format!("attempt {} failed, retrying in {due}", open.attempt),
        ("polling", Some(due)) => format!("polling, the next attempt in {due}"),
        ("leased", _) => match overdue_for(open.due, now) {
            Some(late) => format!("attempt {} overdue for {late}", open.attempt),
            None => format!("attempt {} running", open.attempt),
        },
        ("timer", Some(due)) => format!("wakes in {due}"),
        ("wait", Some(due)) => format!("waiting, expires in {due}"),
        ("wait", None) => "waiting".to_owned(),
        (state, _) => name_of_state(state).to_owned(),
    }
}

fn overdue_for(timeout: Option<Timestamp>, now: Timestamp) -> Option<String> {
    let passed = timeout.filter(|timeout| *timeout < now)?;
    Some(format_span(now.since(passed)))
}

/// Says what follows a failed attempt at a step, a probe or an undo. `run` has recorded the failure.
/// `None` if it has ended.
pub fn next_try(run: Option<&Run>, operation: OperationNo) -> String {
    let Some(run) = run else {
        return "no more tries: the run has ended".to_owned();
    };
    if run.is_paused_or_quarantined() {
        let status = run.status();
        return format!("no more tries: the run is {status} until a person decides");
    }
    // An undo has the number of its step, and may begin as soon as the step has failed.
    let has_failed = |undo: &&Attempts| undo.failures > 0;
    let undo = || run.undo(operation)?.attempts.as_ref().filter(has_failed);
    let attempts = run.step(operation).map(|step| &step.attempts).or_else(undo);
    match attempts.map(|attempts| &attempts.state) {
        Some(AttemptState::Backoff { until, since }) => {
            format!("next try in {}", format_span(until.since(*since)))
        }
        // The delay is over already.
        Some(
            AttemptState::Scheduled { .. }
            | AttemptState::WaitingForLimit { .. }
            | AttemptState::Leased(_)
            | AttemptState::Sent(_)
            | AttemptState::Held,
        ) => "next try now".to_owned(),
        None if run.is_ending() => "no more tries: the run is ending".to_owned(),
        None => "no more tries: the step has failed".to_owned(),
    }
}

/// A state as users know it. The API has names of its own. The command line, which does not depend on this crate, has
/// the same words in `cli/lib/src/words.rs`.
fn name_of_state(state: &str) -> &str {
    match state {
        "scheduled" => "queued",
        "leased" => "running",
        "backoff" => "retry backoff",
        "waits-for-limit" => "waiting for a limit",
        "waits-for-step" => "waiting for its step to end",
        "owed" => "will run on failure",
        "withdrawn" => "will run when the run ends",
        "held" => "stuck",
        "sent" => "waiting for the reply",
        other => other,
    }
}

fn with_reason(text: String, reason: &str) -> String {
    if reason.trim().is_empty() {
        text
    } else {
        format!("{text}: {}", crate::details::for_people(reason))
    }
}

/// How long a run took and what it was doing when it timed out: "after 8 s in step charge-payment,
/// attempt 7: connection refused".
///
/// `apply` stores this text, so another wording needs a new feature level.
pub fn activity_at_timeout(run: &Run, now: Timestamp) -> String {
    // A scheduled run was created before it began. Runs of the first release have no `timeout`.
    let began = match (run.time_limit.due, run.time_limit.timeout) {
        (Some(due), Some(timeout)) => Timestamp(due.0.saturating_sub(timeout.0)),
        _ => run.started,
    };
    let after = format!("after {}", format_span(now.since(began)));
    if let Some((_, step)) = run.steps().max_by_key(|(_, step)| step.attempts.count) {
        let (name, attempts) = (step.handler_name(), &step.attempts);
        let attempt = match attempts.count {
            0 => String::new(),
            count => format!(", attempt {count}"),
        };
        return with_reason(
            format!("{after} in step {name}{attempt}"),
            &attempts.last_error,
        );
    }
    if run.children.open > 0 {
        return format!("{after}, waiting for child runs");
    }
    let awaited = run.open.values().find_map(|open| match &open.kind {
        OpenKind::Wait { signal, .. } => Some(format!("signal {signal}")),
        OpenKind::Receive { names, .. } => Some(format!("request {}", requests::any_of(names))),
        OpenKind::Step(_) | OpenKind::Timer { .. } | OpenKind::UndoTo(_) => None,
    });
    match awaited {
        Some(awaited) => format!("{after}, waiting for {awaited}"),
        None if run.waits_for_turn() => format!("{after}, waiting for its turn"),
        None if run.driver.lease.is_none() && run.driver.ready_since.is_some() => {
            format!("{after}, waiting for a worker")
        }
        None => after,
    }
}
