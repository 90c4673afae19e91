//! Builds the messages that give leases to workers (`Drive`, `Execute`, `News`) from stored rows.
//!
//! No message is built for a lease that the rows no longer contain. A `Drive` contains every
//! delivery made under its fence so far, so a worker may drop `News` that arrived before it.
//! `scheduler::leader` decides which worker gets which lease.

mod held_leases;

use std::sync::Arc;

use bytes::Bytes;

use holdfast_proto::v1::{self, to_worker::Message as ToWorker};
use holdfast_scheduler::{
    commands::{advance::step_input, starts::open_input},
    entry::{Certainty, RetryPolicy, Work},
    ids::{DeliveryNo, Fence, Generation, Name, OperationNo, RunId, Seq, SessionId, Version},
    leader::Output,
    reply::{AdvanceOutcome, JournalRow, Outcome, StepGrant},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    time::Timestamp,
    values::{
        run::{LastAdvance, Run},
        step::{Attempts, PendingUndo, Phase, Step},
    },
};

pub use self::held_leases::{HeldLease, HeldLeases};

use crate::wire::{self, KeyPurpose, large};

/// Bytes of journal rows in one message. A message may have at most 4 MiB.
pub const ROWS_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Up to this number of journal rows, reading each by its key is faster than a scan.
const SINGLE_READS_MAX: u32 = 4;
/// The state of an entity that has had a request within this time is most likely in memory.
const RECENT_MS: u64 = 10_000;

/// A message to the worker of a session.
pub enum Offer {
    /// Gives a run to its driver. The generation is a part of idempotency keys.
    Drive(Generation, Box<v1::Drive>),
    /// News for a driver. Without deliveries and grants it need not be sent.
    News(Generation, v1::News),
    Message(ToWorker),
    /// The last message of a work stream.
    Last(ToWorker),
}

/// Whether a driver has ended its lease itself, with its last Advance.
fn has_ended_drive(last: Option<&LastAdvance>, fence: Fence) -> bool {
    let last = last.filter(|last| last.fence == fence);
    last.is_some_and(|last| match last.reply.outcome {
        AdvanceOutcome::Suspended | AdvanceOutcome::Finished | AdvanceOutcome::Superseded => true,
        AdvanceOutcome::GoesOn | AdvanceOutcome::DeliveriesWait | AdvanceOutcome::Interrupted => {
            false
        }
    })
}

/// The first row of the journal that the driver of a run needs. Without `held` it needs all of them.
fn first_row(run: &Run, held: Option<&HeldLeases>) -> Seq {
    match run.driver.lease {
        Some(drive) if held.is_some_and(|held| held.may_remember(run)) => drive.shown_from,
        Some(_) | None => Seq(0),
    }
}

/// Whether a `Drive` for this run needs only rows that were most likely written a moment ago: those of a
/// new run, or the few that have woken a run whose function the worker has in memory.
pub fn is_recent_drive(run: &Run, held: Option<&HeldLeases>) -> bool {
    if let Some((entity, drive)) = run.entity.as_ref().zip(run.driver.lease)
        && run.is_between_requests()
    {
        return entity.state.parts <= SINGLE_READS_MAX
            && drive.since.since(entity.idle_since).0 <= RECENT_MS;
    }
    let first = first_row(run, held);
    let is_continued = first > Seq(0);
    let rows = run.journal.next_seq.0.saturating_sub(first.0);
    run.journal.next_seq == Seq(0) || (is_continued && rows <= SINGLE_READS_MAX)
}

/// The number on the wire of the journal entry that this work belongs to. It is 0 for a drive,
/// which its fence identifies.
fn entry_of(work: &Work) -> u32 {
    match work {
        Work::Run(_) => 0,
        Work::Step(_, operation) | Work::Undo(_, operation) => operation.0,
    }
}

fn stop(work: &Work, fence: Fence, why: &str) -> Offer {
    stop_entry(work.run(), entry_of(work), fence, why)
}

fn stop_entry(run: &RunId, entry: u32, fence: Fence, why: &str) -> Offer {
    Offer::Message(ToWorker::Stop(v1::Stop {
        run: run.to_string(),
        entry,
        fence: fence.number(),
        why: why.to_owned(),
    }))
}

/// Splits journal rows into parts that each fit into one message. There is always at least one
/// part, which may be empty.
pub fn split_rows(rows: impl IntoIterator<Item = v1::JournalRow>) -> Vec<Vec<v1::JournalRow>> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), Vec::new(), 0);
    for row in rows {
        let size = large::restored_size(&row);
        if bytes + size > ROWS_BYTES_MAX && bytes > 0 {
            parts.push(std::mem::take(&mut part));
            bytes = 0;
        }
        bytes += size;
        part.push(row);
    }
    parts.push(part);
    parts
}

/// Builds messages for the workers of one partition.
pub struct Offers<'a, R: ?Sized> {
    pub rows: &'a R,
    pub group: u32,
    /// The prefix of idempotency keys.
    pub namespace: &'a str,
    /// The time of the group clock.
    pub now: Timestamp,
}

impl<R: ReadRows + ?Sized> Offers<'_, R> {
    /// Builds what a worker gets for an output of the leader. `held` is what the worker had when it
    /// attached.
    pub fn of_output(&self, output: &Output, held: &HeldLeases) -> Result<Vec<Offer>, Fault> {
        match output {
            Output::Propose { .. } => Ok(Vec::new()), // no worker is involved
            Output::Echo { number, .. } => {
                let beat = v1::Beat {
                    number: *number,
                    ..v1::Beat::default()
                };
                Ok(vec![Offer::Message(ToWorker::Beat(beat))])
            }
            Output::Drive { run, fence, .. } => self.drive(run, *fence, Some(held)),
            Output::Execute { work, fence, .. } => {
                Ok(self.execute(work, *fence)?.into_iter().collect())
            }
            Output::News {
                run,
                fence,
                rows,
                grants,
                ..
            } => self.news(run, *fence, rows, grants),
            Output::Reoffer { leases, .. } => {
                let mut offers = Vec::new();
                for (work, fence) in leases {
                    offers.extend(self.reoffer(held, work, *fence)?);
                }
                Ok(offers)
            }
            Output::Stop {
                work, fence, why, ..
            } => Ok(vec![stop(work, *fence, why)]),
            Output::ConfirmStop { fence, .. } => {
                let fence = fence.number();
                let request = ToWorker::ConfirmStop(v1::ConfirmStop { fence });
                Ok(vec![Offer::Message(request)])
            }
            Output::Demand { demand, .. } => {
                let demand = v1::Demand {
                    share: demand.share,
                    used: demand.used,
                    waiting: demand.waiting,
                };
                Ok(vec![Offer::Message(ToWorker::Demand(demand))])
            }
            Output::SessionEnded(session) => {
                let ended = v1::SessionEnded {
                    session: session.0,
                    why: "no heartbeat arrived for a whole lease term".to_owned(),
                };
                Ok(vec![Offer::Last(ToWorker::SessionEnded(ended))])
            }
        }
    }

    /// Builds the `Drive` messages of a run, or none if the lease has ended.
    ///
    /// A worker that has the function in memory gets only the rows that are new to it. Without `held`
    /// it gets all of them, because it has asked for the journal.
    pub fn drive(
        &self,
        id: &RunId,
        fence: Fence,
        held: Option<&HeldLeases>,
    ) -> Result<Vec<Offer>, Fault> {
        let Some((run, session)) = self.driven_run(id, fence)? else {
            return Ok(Vec::new());
        };
        let first_seq = first_row(&run, held);
        let (input, entity) = match first_seq {
            Seq(0) if run.entity.is_some() => (
                Bytes::new(),
                wire::entities::drive(self.rows, &run, run.offered_requests())?,
            ),
            Seq(0) => (
                self.rows.input(id, run.generation)?.unwrap_or_default(),
                None,
            ),
            Seq(_) => (Bytes::new(), None),
        };
        let last_advance = run
            .driver
            .last_advance
            .as_ref()
            .filter(|last| last.fence == fence);
        let first = v1::Drive {
            run: id.to_string(),
            fence: fence.number(),
            workflow: run.workflow.to_string(),
            version: run.version.0,
            generation: run.generation.0,
            input,
            entity,
            first_seq: first_seq.0,
            grants: self.local_grants(&run, session),
            advance: last_advance.map_or(0, |last| last.number.0),
            delivery: run.driver.lease.map_or(0, |drive| drive.delivery.0),
            now_unix_ms: self.now.0,
            started_unix_ms: run.started.0,
            traceparent: wire::traceparent(run.parent_span),
            withdraws_dropped: run.journal.withdraws_dropped,
            schedule_zone: self.schedule_zone(id)?,
            guards_state: run.journal.folded.guards_state,
            outcomes_accepted_below: run.journal.folded.outcomes_accepted_below.0,
            ..v1::Drive::default()
        };
        let rows = self.journal(&run, first_seq)?;
        let parts = self.split_drive(first, rows).into_iter();
        let messages = parts.map(|part| Offer::Drive(run.generation, Box::new(part)));
        Ok(messages.collect())
    }

    /// The id of a scheduled run is the name of its schedule and a time, which has only an offset.
    fn schedule_zone(&self, id: &RunId) -> Result<String, Fault> {
        let parts = id.as_str().rsplit_once('/');
        let parts = parts.filter(|(_, time)| time.contains(':'));
        let Some(name) = parts.and_then(|(name, _)| Name::new(name.trim_end_matches('~')).ok())
        else {
            return Ok(String::new());
        };
        let schedule = self.rows.schedule(&name)?;
        let zone = schedule.map(|schedule| schedule.spec.timing.zone().to_owned());
        Ok(zone.unwrap_or_default())
    }

    /// Builds what a worker needs to replay a run with this version. It gets no lease.
    pub fn replay(&self, run: &Run, version: Version) -> Result<Vec<v1::Drive>, Fault> {
        let first = v1::Drive {
            run: run.id.to_string(),
            workflow: run.workflow.to_string(),
            version: version.0,
            generation: run.generation.0,
            input: open_input::current(self.rows, run)?,
            entity: wire::entities::drive(self.rows, run, std::iter::empty())?,
            now_unix_ms: self.now.0,
            started_unix_ms: run.started.0,
            outcomes_accepted_below: if version == run.version {
                run.journal.folded.outcomes_accepted_below.0
            } else {
                0
            },
            ..v1::Drive::default()
        };
        Ok(self.split_drive(first, self.journal(run, Seq(0))?))
    }

    /// Splits the rows of a drive over messages. The first one has the input and the grants. All
    /// but the last have `more` set.
    fn split_drive(&self, first: v1::Drive, rows: Vec<JournalRow>) -> Vec<v1::Drive> {
        let mut parts = vec![first];
        let mut bytes = large::restored_size_of_payload(&parts[0].input);
        for row in rows {
            let row = wire::journal_row_to_wire(self.group, &row, true);
            let row_bytes = large::restored_size(&row);
            let last = parts.len() - 1;
            if bytes + row_bytes > ROWS_BYTES_MAX && bytes > 0 {
                parts[last].more = true;
                let part = v1::Drive {
                    run: parts[0].run.clone(),
                    fence: parts[0].fence,
                    workflow: parts[0].workflow.clone(),
                    version: parts[0].version,
                    generation: parts[0].generation,
                    first_seq: row.seq,
                    advance: parts[0].advance,
                    delivery: parts[0].delivery,
                    now_unix_ms: parts[0].now_unix_ms,
                    ..v1::Drive::default()
                };
                parts.push(part);
                bytes = 0;
            }
            bytes += row_bytes;
            let last = parts.len() - 1;
            parts[last].rows.push(row);
        }
        parts
    }

    /// The run and the session that drives it, if the drive still has this fence.
    fn driven_run(&self, id: &RunId, fence: Fence) -> Result<Option<(Arc<Run>, SessionId)>, Fault> {
        let Some(run) = self.rows.run(id)? else {
            return Ok(None);
        };
        let drive = run.driver.lease.filter(|drive| drive.fence == fence);
        Ok(drive.map(|drive| (run, drive.session)))
    }

    /// A receive that has got a request and is open again has refused it as unreadable. A replay does not get this request,
    /// because other code may be able to read it, and would carry it out.
    fn journal(&self, run: &Run, first: Seq) -> Result<Vec<JournalRow>, Fault> {
        let mut rows = self.stored_journal(run, first)?;
        for row in &mut rows {
            row.outcomes.retain(|(operation, outcome)| {
                !(matches!(outcome, Outcome::Request { .. }) && run.open.contains_key(operation))
            });
        }
        Ok(rows)
    }

    fn stored_journal(&self, run: &Run, first: Seq) -> Result<Vec<JournalRow>, Fault> {
        let mut rows = Vec::new();
        let first = first.max(run.first_replayed_row());
        if run.journal.next_seq.0.saturating_sub(first.0) <= SINGLE_READS_MAX {
            for seq in (first.0..run.journal.next_seq.0).map(Seq) {
                let row = self.rows.journal_row(&run.id, run.generation, seq)?;
                rows.extend(row.map(Arc::unwrap_or_clone));
            }
            return Ok(rows);
        }
        let from = Key::Journal(run.id.clone(), run.generation, first);
        self.rows.scan(
            &KeyRange::starting_at(from, PrefixDepth::Two),
            &mut |_, row| {
                let Row::Journal(row) = row else { return false };
                rows.push(Arc::unwrap_or_clone(row));
                true
            },
        )?;
        Ok(rows)
    }

    /// Grants for the run's local steps that this session holds leases for.
    fn local_grants(&self, run: &Run, session: SessionId) -> Vec<v1::Grant> {
        let local = run.steps().filter(|(_, step)| step.is_local());
        let leased = local.filter_map(|(operation, step)| {
            let lease = step.attempts.lease()?;
            (lease.session == session).then(|| grant_of(run, operation, lease.fence, step))
        });
        leased
            .map(|grant| wire::grant_to_wire(self.namespace, &run.id, run.generation, &grant))
            .collect()
    }

    /// Builds the `News` messages that bring deliveries and grants to a run's driver, or none if
    /// the lease has ended.
    fn news(
        &self,
        id: &RunId,
        fence: Fence,
        rows: &[JournalRow],
        grants: &[StepGrant],
    ) -> Result<Vec<Offer>, Fault> {
        let Some((run, _)) = self.driven_run(id, fence)? else {
            return Ok(Vec::new());
        };
        let grants = grants
            .iter()
            .map(|grant| wire::grant_to_wire(self.namespace, id, run.generation, grant))
            .collect();
        Ok(self.news_parts(&run, fence, rows, grants))
    }

    fn news_parts(
        &self,
        run: &Run,
        fence: Fence,
        rows: &[JournalRow],
        grants: Vec<v1::Grant>,
    ) -> Vec<Offer> {
        let rows = rows
            .iter()
            .map(|row| wire::journal_row_to_wire(self.group, row, true));
        let mut grants = Some(grants); // the first part takes them
        let parts = split_rows(rows).into_iter().map(|deliveries| {
            let news = v1::News {
                run: run.id.to_string(),
                fence: fence.number(),
                deliveries,
                grants: grants.take().unwrap_or_default(),
            };
            Offer::News(run.generation, news)
        });
        parts.collect()
    }

    /// Builds what a worker lacks of a lease after it has attached again.
    /// `held` is what the worker still has.
    fn reoffer(&self, held: &HeldLeases, work: &Work, fence: Fence) -> Result<Vec<Offer>, Fault> {
        match work {
            Work::Run(id) => match held.runs.get(id) {
                Some((held_fence, last_seen)) if *held_fence == fence => {
                    self.missed_news(id, fence, *last_seen)
                }
                Some(_) | None => self.drive(id, fence, Some(held)),
            },
            Work::Step(id, operation) | Work::Undo(id, operation) => {
                let is_held = held.steps.get(&(id.clone(), operation.0)) == Some(&fence);
                let execute = if is_held {
                    None
                } else {
                    self.execute(work, fence)?
                };
                let stop = self.stop_withdrawn(work, fence)?;
                Ok(execute.into_iter().chain(stop).collect())
            }
        }
    }

    /// Builds the `Stop` message of a step whose result is not needed any more. The first one may have
    /// been lost, and the run would wait until the step ends by itself.
    fn stop_withdrawn(&self, work: &Work, fence: Fence) -> Result<Option<Offer>, Fault> {
        let Work::Step(id, operation) = work else {
            return Ok(None); // an undo is always needed
        };
        let Some(run) = self.rows.run(id)? else {
            return Ok(None);
        };
        let step = run.step(*operation);
        let is_leased = step.is_some_and(|step| step.attempts.is_leased_under(fence));
        let must_stop = is_leased && run.is_withdrawn(*operation);
        Ok(must_stop.then(|| stop(work, fence, "its result is not needed any more")))
    }

    /// Builds the `Stop` message for a lease that has ended, which its worker may not know. The first one
    /// may have been lost, and the worker would execute the steps to their ends.
    pub fn stop_ended(&self, lease: &HeldLease) -> Result<Option<Offer>, Fault> {
        let why = "its lease has ended";
        let (id, fence) = match lease {
            HeldLease::Drive(id, fence) => (id, *fence),
            HeldLease::Attempt(id, entry, fence) => {
                return Ok(Some(stop_entry(id, *entry, *fence, why)));
            }
        };
        // A driver that has ended its lease itself sends its last Advance again, and gets the reply.
        let is_known = match self.rows.run(id)? {
            Some(run) => has_ended_drive(run.driver.last_advance.as_ref(), fence),
            None => {
                let finished = self.rows.finished(id)?;
                finished.is_some_and(|run| has_ended_drive(run.last_advance.as_ref(), fence))
            }
        };
        Ok((!is_known).then(|| stop(&Work::Run(id.clone()), fence, why)))
    }

    /// Builds what a driver missed while its stream was closed: deliveries, and grants whose
    /// message may have been lost.
    fn missed_news(
        &self,
        id: &RunId,
        fence: Fence,
        last_seen: DeliveryNo,
    ) -> Result<Vec<Offer>, Fault> {
        let Some((run, session)) = self.driven_run(id, fence)? else {
            return Ok(Vec::new());
        };
        let from = run
            .driver
            .lease
            .map_or(run.journal.next_seq, |drive| drive.unseen_from);
        let mut rows = self.journal(&run, from)?;
        rows.retain(|row| row.delivery.is_some_and(|number| number > last_seen));
        Ok(self.news_parts(&run, fence, &rows, self.local_grants(&run, session)))
    }

    /// Builds the `Execute` message of a remote step, a probe or an undo.
    ///
    /// Returns `None` if the lease has ended, and for local steps, which the run's driver gets with
    /// `Drive` or `News`.
    fn execute(&self, work: &Work, fence: Fence) -> Result<Option<Offer>, Fault> {
        let Some(run) = self.rows.run(work.run())? else {
            return Ok(None);
        };
        let execute = match work {
            Work::Run(_) => None,
            Work::Step(_, operation) => match run.step(*operation) {
                Some(step) if !step.is_local() && step.attempts.is_leased_under(fence) => {
                    Some(self.execute_step(&run, *operation, step, fence)?)
                }
                Some(_) | None => None,
            },
            Work::Undo(_, operation) => {
                let undo = run.undos.iter().find(|undo| undo.operation == *operation);
                let begun = undo.and_then(|undo| Some((undo, undo.attempts.as_ref()?)));
                match begun.filter(|(_, attempts)| attempts.is_leased_under(fence)) {
                    Some((undo, attempts)) => Some(self.execute_undo(&run, undo, attempts, fence)?),
                    None => None,
                }
            }
        };
        Ok(execute.map(|execute| Offer::Message(ToWorker::Execute(execute))))
    }

    fn execute_step(
        &self,
        run: &Run,
        operation: OperationNo,
        step: &Step,
        fence: Fence,
    ) -> Result<v1::Execute, Fault> {
        let source = run.key_source(operation);
        let key = |of| wire::idempotency_key(self.namespace, &run.id, &source, of);
        let (purpose, key_of, key_asked) = match step.phase {
            Phase::Body => (v1::Purpose::Step, KeyPurpose::Step, String::new()),
            Phase::Probe => (v1::Purpose::Probe, KeyPurpose::Probe, key(KeyPurpose::Step)),
        };
        Ok(v1::Execute {
            run: run.id.to_string(),
            entry: operation.0,
            step: step.handler_name().to_string(),
            fence: fence.number(),
            attempt: step.attempts.count,
            idempotency_key: key(key_of),
            purpose: purpose.into(),
            input: self.step_input(run, step.input_seq, operation)?,
            key_asked,
            timeout_ms: step.timeout.map_or(0, |timeout| timeout.0),
            options: Some(v1::OptionsOfCall {
                retry: step.retry != RetryPolicy::default(),
                timeout: step.timeout.is_some(),
                heartbeat: step.heartbeat.is_some(),
                limit: !step.limits.is_empty(),
                certainty: step.certainty != Certainty::AtLeastOnce,
            }),
            limits: step.limits.iter().map(ToString::to_string).collect(),
            pause_if_unanswered: step.certainty == Certainty::AtMostOnce
                && !step.retry.decides_on_retries(),
            progress: step.attempts.progress.clone().unwrap_or_default(),
            saved: step.attempts.saved_value().cloned().unwrap_or_default(),
            generation: run.generation.0,
            traceparent: wire::traceparent(run.caller_span()),
            in_handler: run.entity.is_some(),
            ..v1::Execute::default()
        })
    }

    fn execute_undo(
        &self,
        run: &Run,
        undo: &PendingUndo,
        attempts: &Attempts,
        fence: Fence,
    ) -> Result<v1::Execute, Fault> {
        let source = run.key_source(undo.operation);
        let key = |of| wire::idempotency_key(self.namespace, &run.id, &source, of);
        let output = match undo.output_seq {
            Some(seq) => self.step_output(run, seq, undo.operation)?,
            None => None,
        };
        Ok(v1::Execute {
            run: run.id.to_string(),
            entry: undo.operation.0,
            step: undo.undo.to_string(),
            fence: fence.number(),
            attempt: attempts.count,
            idempotency_key: key(KeyPurpose::Undo),
            purpose: v1::Purpose::Undo.into(),
            input: self.step_input(run, undo.input_seq, undo.operation)?,
            has_output: output.is_some(),
            output: output.unwrap_or_default(),
            key_asked: key(KeyPurpose::Step),
            progress: attempts.progress.clone().unwrap_or_default(),
            saved: attempts.saved_value().cloned().unwrap_or_default(),
            limits: undo.limit_names().iter().map(ToString::to_string).collect(),
            step_asked: undo.step.to_string(),
            saved_by_step: undo.saved_by_step.clone().unwrap_or_default(),
            options: Some(v1::OptionsOfCall {
                limit: undo.limits.is_some(),
                ..v1::OptionsOfCall::default()
            }),
            generation: run.generation.0,
            traceparent: wire::traceparent(run.caller_span()),
            in_handler: run.entity.is_some(),
            ..v1::Execute::default()
        })
    }

    fn step_input(&self, run: &Run, seq: Seq, operation: OperationNo) -> Result<Bytes, Fault> {
        let row = self.rows.journal_row(&run.id, run.generation, seq)?;
        let input = row.as_ref().and_then(|row| step_input(row, operation));
        let id = &run.id;
        input.ok_or_else(|| {
            Fault(format!(
                "journal row {seq} of run {id} has no intent {operation}"
            ))
        })
    }

    fn step_output(
        &self,
        run: &Run,
        seq: Seq,
        operation: OperationNo,
    ) -> Result<Option<Bytes>, Fault> {
        let Some(row) = self.rows.journal_row(&run.id, run.generation, seq)? else {
            return Ok(None);
        };
        let outcomes = Arc::unwrap_or_clone(row).outcomes.into_iter();
        let mut outcomes = outcomes.filter(|(of, _)| *of == operation);
        Ok(outcomes.find_map(|(_, outcome)| match outcome {
            Outcome::Done(output) => Some(output),
            Outcome::Request { .. }
            | Outcome::Failed { .. }
            | Outcome::Fired
            | Outcome::TimedOut
            | Outcome::Cancelled(_) => None,
        }))
    }
}

fn grant_of(run: &Run, operation: OperationNo, fence: Fence, step: &Step) -> StepGrant {
    StepGrant {
        operation,
        fence,
        attempt: step.attempts.count,
        timeout: step.timeout,
        progress: step.attempts.progress.clone(),
        saved: step.attempts.saved_value().cloned(),
        key_source: Some(run.key_source(operation)),
    }
}

#[cfg(test)]
mod tests;
