//! Explains at which workers a run waits for room, and what takes their places.

use std::{cmp::Reverse, sync::Arc};

use super::{Queues, describe_worker};
use crate::{
    effect::Needs,
    entry::Work,
    ids::SessionId,
    rows::{Fault, ReadRows, TypedRows},
    time::{Millis, Timestamp, format_span},
    values::run::{Run, Session},
    views::{self, Reader},
};

const WORKERS_NAMED_MAX: usize = 3;
/// For each worker.
const ATTEMPTS_NAMED_MAX: usize = 3;
/// Shorter attempts are not named, because they have most likely ended before someone looks at them.
const LONG_ATTEMPT: Millis = Millis::from_secs(5);

/// Whether the workers for such work have a capacity. If they differ, the oldest one decides the wording.
pub(super) fn has_capacity<R: ReadRows + ?Sized>(rows: &R, needs: &Needs) -> Result<bool, Fault> {
    let first = views::first_session_for(rows, needs)?;
    Ok(first.is_some_and(|session| session.capacity.is_some()))
}

/// What a step or an undo waits for. `None` if no worker serves it.
pub(super) fn awaited<R: ReadRows + ?Sized>(
    rows: &R,
    needs: &Needs,
) -> Result<Option<&'static str>, Fault> {
    let first = views::first_session_for(rows, needs)?;
    Ok(first.map(|session| match session.capacity {
        Some(_) => "room at a worker",
        None => "a free worker",
    }))
}

/// For a run whose driver executes none of its steps.
pub(super) fn explain_driver<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    driver: SessionId,
    now: Timestamp,
) -> Result<String, Fault> {
    let worker = describe_worker(rows, driver)?;
    let mut local = run.steps().filter(|(_, step)| step.is_local());
    let waiting = local.find_map(|(_, step)| Some((step.handler_name(), step.scheduled_since()?)));
    if let Some((name, since)) = waiting
        && has_capacity(rows, &Needs::Session(driver))?
    {
        let waited = format_span(now.since(since));
        return Ok(format!(
            "step {name} is waiting for room at {worker} for {waited}"
        ));
    }
    Ok(format!("running workflow code on {worker}"))
}

/// Describes the workers for the work of a run that has waited longest, and says what helps.
pub(super) fn evidence<R: ReadRows + ?Sized>(
    reader: &Reader,
    rows: &R,
    queues: &dyn Queues,
    run: &Run,
    now: Timestamp,
) -> Result<Vec<String>, Fault> {
    let waiting = run.work_to_grant().into_iter().map(|(_, ready)| ready);
    // Other work waits for a special worker, and the sentence says so.
    let waiting =
        waiting.filter(|ready| !ready.class.exclusive && ready.class.refused_by.is_empty());
    let Some(oldest) = waiting.min_by_key(|ready| ready.since) else {
        return Ok(Vec::new());
    };
    let needs = &oldest.class.needs;
    let all = views::sessions(rows)?;
    let able: Vec<&Session> = all
        .iter()
        .map(Arc::as_ref)
        .filter(|session| session.can_take(needs))
        .collect();
    let Some(advice) = advice(needs, &able) else {
        return Ok(Vec::new());
    };

    let visible = able
        .iter()
        .copied()
        .filter(|session| is_visible(reader, session));
    let mut workers = Workers {
        reader,
        now,
        named: visible.take(WORKERS_NAMED_MAX).map(Usage::new).collect(),
    };
    workers.add_partition(rows, queues, &all)?;
    queues.visit_other_partitions(&mut |rows, queues| {
        workers.add_partition(rows, queues, &views::sessions(rows)?)
    })?;

    let named = workers.named;
    let mut lines: Vec<String> = named.iter().map(|usage| usage.describe(needs)).collect();
    if !named.is_empty() && named.len() < able.len() {
        let (some, all) = (named.len(), able.len());
        lines.push(format!(
            "these are {some} of {all} workers; see: holdfast worker list"
        ));
    }
    if named.iter().any(Usage::is_full_with_long_attempts) {
        lines.push("a step keeps its place while it waits for another run; if these steps do, wait in the workflow function instead".to_owned());
    }
    lines.push(advice.to_owned());
    Ok(lines)
}

/// `None` if room is not what such work waits for.
fn advice(needs: &Needs, workers: &[&Session]) -> Option<&'static str> {
    let has_capacity = workers.iter().any(|worker| worker.capacity.is_some());
    match needs {
        Needs::Session(_) if has_capacity => Some(
            "steps wait for room at the worker of their run, so more workers do not help; raise its capacity, or make the steps movable",
        ),
        Needs::Workflow(..) | Needs::Step { .. } if has_capacity => {
            Some("to make room, add workers or raise their capacity")
        }
        Needs::Workflow(..) if !workers.is_empty() => {
            Some("workers without a capacity take runs gradually; add workers, or set a capacity")
        }
        Needs::Workflow(..) | Needs::Step { .. } | Needs::Session(_) => None,
    }
}

fn is_visible(reader: &Reader, session: &Session) -> bool {
    let mut workflows = session.workflows.iter();
    reader.workflows.is_none() || workflows.any(|(workflow, _)| reader.sees(workflow))
}

/// Adds up what some workers execute in all partitions.
struct Workers<'a> {
    reader: &'a Reader,
    now: Timestamp,
    named: Vec<Usage<'a>>,
}

impl Workers<'_> {
    fn add_partition<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        queues: &dyn Queues,
        sessions: &[Arc<Session>],
    ) -> Result<(), Fault> {
        for usage in &mut self.named {
            let worker = usage.worker;
            for session in sessions
                .iter()
                .filter(|session| session.process == worker.process)
            {
                usage.in_use += queues.places(session.id).in_use(session.capacity);
                for work in queues.oldest_attempts(session.id, ATTEMPTS_NAMED_MAX) {
                    let run = rows.run(work.run())?;
                    let attempt =
                        run.and_then(|run| Attempt::of(&work, &run, self.reader, self.now));
                    usage
                        .long_attempts
                        .extend(attempt.filter(|attempt| attempt.age >= LONG_ATTEMPT));
                }
            }
            usage
                .long_attempts
                .sort_by_key(|attempt| Reverse(attempt.age));
            usage.long_attempts.truncate(ATTEMPTS_NAMED_MAX);
        }
        Ok(())
    }
}

struct Usage<'a> {
    worker: &'a Session,
    in_use: u32,
    long_attempts: Vec<Attempt>,
}

impl<'a> Usage<'a> {
    fn new(worker: &'a Session) -> Self {
        Self {
            worker,
            in_use: 0,
            long_attempts: Vec::new(),
        }
    }

    fn is_full_with_long_attempts(&self) -> bool {
        let capacity = self.worker.capacity;
        capacity.is_some_and(|capacity| self.in_use >= capacity.total)
            && !self.long_attempts.is_empty()
    }

    fn describe(&self, needs: &Needs) -> String {
        let (name, slots, in_use) = (&self.worker.worker, self.worker.slots, self.in_use);
        let Some(total) = self.worker.capacity.map(|capacity| capacity.total) else {
            let attempts = if in_use == 1 { "attempt" } else { "attempts" };
            return format!("worker {name}: {in_use} {attempts} in progress, no capacity set");
        };
        let places = if total == 1 { "place" } else { "places" };
        let mut parts = vec![format!(
            "worker {name}: {in_use} of {total} {places} in use"
        )];
        if matches!(needs, Needs::Step { .. }) && slots < total {
            parts.push(format!("its slots allow {slots} for steps from the queue"));
        }
        if self.is_full_with_long_attempts() {
            let attempts = self.long_attempts.iter();
            let attempts: Vec<String> = attempts
                .map(|attempt| format!("{} for {}", attempt.name, format_span(attempt.age)))
                .collect();
            parts.push(format!("running longest: {}", attempts.join(", ")));
        }
        parts.join("; ")
    }
}

struct Attempt {
    name: String,
    age: Millis,
}

impl Attempt {
    /// `None` if the row has no such attempt. The indexes may be newer than the rows.
    fn of(work: &Work, run: &Run, reader: &Reader, now: Timestamp) -> Option<Self> {
        let (function, attempts) = match work {
            Work::Run(_) => return None,
            Work::Step(_, operation) => {
                let step = run.step(*operation)?;
                (step.handler_name(), &step.attempts)
            }
            Work::Undo(_, operation) => {
                let undo = run.undo(*operation)?;
                (&undo.undo, undo.attempts.as_ref()?)
            }
        };
        let name = if reader.sees(&run.workflow) {
            format!("{function} of run {}", run.id)
        } else {
            "a step of another workflow".to_owned()
        };
        let age = now.since(attempts.lease()?.since);
        Some(Self { name, age })
    }
}
