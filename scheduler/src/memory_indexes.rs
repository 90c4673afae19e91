//! Indexes in the memory of every replica: ready work, leases, queues, deadlines, suspects.
//!
//! `update` follows each change of a run's row in the order of the log. The result always equals a
//! `rebuild` from the rows. A replica that stores the `IndexedRun` of each run can `build` the same
//! without reading the runs that only wait.

mod deadlines;
mod limit_queue;
mod limited_steps;
mod ready;
mod registry;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    ops::RangeBounds,
};

use crate::{
    effect::{Effect, Needs},
    entry::Work,
    ids::{Fence, LimitName, Name, ProcessId, RunId, SerialKey, SessionId, Ticket},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    time::Timestamp,
    values::{
        capacity::Capacity,
        ready_work::ReadyWork,
        request::RequestSource,
        run::{LeaseTarget, LiveLease, Run},
        run_order::QueuePlace,
        step::{AttemptState, Attempts, Step},
    },
};

pub use deadlines::Deadlines;
pub use limit_queue::LimitQueue;
pub use limited_steps::LimitedSteps;
pub use ready::{ClassCounts, ReadyIndex};
pub use registry::Registry;

/// Positions in queues are counted no further than this, because nothing is applied meanwhile.
const POSITIONS_COUNTED_MAX: usize = 10_000;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemoryIndexes {
    /// Work that waits for a worker.
    pub ready: ReadyIndex,
    /// The live leases of each session, the oldest first.
    pub leases: BTreeMap<SessionId, BTreeMap<Fence, (Work, LiveLease)>>,
    /// The places that these leases take at each worker.
    pub places: BTreeMap<SessionId, UsedSlots>,
    /// The steps that wait for each limit. The leader finds those that may pass without reading their runs, each of
    /// which may have a thousand other steps.
    pub limit_queues: BTreeMap<LimitName, LimitQueue>,
    /// The open runs of each serial key. Only the first one gets a worker.
    pub serial_queues: BTreeMap<SerialKey, BTreeMap<Ticket, RunId>>,
    /// The same places by workflow, because the runs of other workflows can fill a queue.
    pub serial_places: BTreeSet<(SerialKey, Name, Ticket)>,
    /// The runs that have undelivered notices about each workflow, the oldest first.
    pub notice_runs: BTreeMap<Name, BTreeSet<(Timestamp, RunId)>>,
    /// The next time at which something falls due in each run.
    pub deadlines: Deadlines,
    /// The runs that each dead worker process had (`Run::suspects`).
    pub suspects: BTreeMap<ProcessId, BTreeSet<RunId>>,
    /// The runs that wait for a worker whose code fits their journal (`Run::refused_by`), by what that worker has to serve.
    pub diverged: BTreeMap<Needs, BTreeSet<RunId>>,
    pub limited_steps: LimitedSteps,
    /// The dead letters that are queued again at entities which have a worker, or wait for one.
    pub retried_letters: usize,
    pub registry: Registry,
}

/// What counts against the capacity of a worker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UsedSlots {
    pub attempts: u32,
    /// Each keeps a place for the step that its function may request (`Run::idle_driver`).
    pub idle_drivers: u32,
}

impl UsedSlots {
    /// The places in use, as operators see them. A worker without a capacity keeps none for its drivers.
    pub fn in_use(self, capacity: Option<Capacity>) -> u32 {
        self.attempts + capacity.map_or(0, |capacity| self.idle_drivers + capacity.stopping)
    }
}

/// What the indexes have of an open run, for a replica that stores it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct IndexedRun {
    /// When something in the run falls due next.
    pub due: Option<Timestamp>,
    /// Whether the run may be in any other index. Most runs only wait, and are not.
    pub is_active: bool,
}

impl IndexedRun {
    pub fn of(run: &Run) -> Self {
        let is_active = |attempts: &Attempts| match attempts.state {
            AttemptState::WaitingForLimit { .. }
            | AttemptState::Scheduled { .. }
            | AttemptState::Leased(_) => true,
            AttemptState::Backoff { .. } | AttemptState::Held | AttemptState::Sent(_) => false,
        };
        let mut undos = run.undos.iter().filter_map(|undo| undo.attempts.as_ref());
        Self {
            due: run.next_due(),
            is_active: run.driver.lease.is_some()
                || run.driver.ready_since.is_some()
                || !run.worker_failures.suspects.is_empty()
                || run.waits_for_other_code()
                || run.serial_place.is_some()
                || run.open_input.is_some()
                || run.steps().any(|(_, step)| is_active(&step.attempts))
                || undos.any(is_active),
        }
    }
}

impl MemoryIndexes {
    /// Whether a session has a lease with this fence.
    pub fn is_live(&self, session: SessionId, fence: Fence) -> bool {
        let leases = self.leases.get(&session);
        leases.is_some_and(|leases| leases.contains_key(&fence))
    }

    /// The indexes of everything but the runs, which `update` adds.
    pub fn without_runs<R: ReadRows + ?Sized>(rows: &R) -> Result<Self, Fault> {
        Ok(Self {
            registry: Registry::read(rows)?,
            ..Self::default()
        })
    }

    /// Builds the indexes from the deadlines of all open runs and the ids of the active ones.
    pub fn build<R: ReadRows + ?Sized>(
        rows: &R,
        deadlines: impl IntoIterator<Item = (Timestamp, RunId)>,
        active: &[RunId],
    ) -> Result<Self, Fault> {
        let mut indexes = Self {
            deadlines: deadlines.into_iter().collect(),
            ..Self::without_runs(rows)?
        };
        let mut ignored_effects = Vec::new();
        for id in active {
            let run = rows.run(id)?;
            indexes.update(None, run.as_deref(), &mut ignored_effects);
            ignored_effects.clear();
        }
        Ok(indexes)
    }

    pub fn rebuild<R: ReadRows + ?Sized>(rows: &R) -> Result<Self, Fault> {
        let mut indexes = Self::without_runs(rows)?;
        let mut ignored_effects = Vec::new();
        let first = Key::Run(RunId::from_stored(""));
        rows.scan(
            &KeyRange::starting_at(first, PrefixDepth::Kind),
            &mut |_, row| {
                let Row::Run(run) = row else { return false };
                indexes.update(None, Some(&run), &mut ignored_effects);
                ignored_effects.clear();
                true
            },
        )?;
        Ok(indexes)
    }

    /// Follows a change of a run's row, and adds the effects of the change.
    pub fn update(&mut self, old: Option<&Run>, new: Option<&Run>, effects: &mut Vec<Effect>) {
        effects.extend(old.and_then(|old| stop_waiting_driver(old, new)));
        self.update_leases(old, new, effects);
        self.update_idle_drivers(old, new);
        self.update_ready(old, new, effects);
        self.update_limit_queues(old, new);
        self.update_serial_queues(old, new);
        self.update_notice_runs(old, new);
        self.update_deadlines(old, new, effects);
        self.update_suspects(old, new);
        self.update_diverged(old, new);
        self.limited_steps.update(old, new);
        self.retried_letters += new.map_or(0, retried_letters);
        self.retried_letters -= old.map_or(0, retried_letters);
    }

    /// The position of a step or an undo in the queue of a limit, from 1. `None` if it does not wait there, or
    /// is too far back to be counted.
    pub fn queue_position(&self, limit: &LimitName, place: QueuePlace) -> Option<usize> {
        let queue = self.limit_queues.get(limit)?;
        queue.waiters().get(&place)?;
        let in_lane = position_in(queue.waiters(), QueuePlace::start_of(place.lane)..=place)?;
        // The lanes take turns, and either may be next.
        Some(in_lane + queue.len_of(place.lane.other()).min(in_lane))
    }

    /// The position of a run among those of its serial key, from 1. `None` if it is too far back to be
    /// counted.
    pub fn serial_position(&self, key: &SerialKey, ticket: Ticket) -> Option<usize> {
        position_in(self.serial_queues.get(key)?, ..=ticket)
    }

    /// The first run in the queue of a serial key, which is the only one that gets a worker.
    pub fn first_of_key(&self, key: &SerialKey) -> Option<RunId> {
        let queue = self.serial_queues.get(key)?;
        queue.first_key_value().map(|(_, run)| run.clone())
    }

    /// The last run of a workflow in the queue of a serial key.
    pub fn last_of_workflow(&self, key: &SerialKey, workflow: &Name) -> Option<&RunId> {
        let queue = self.serial_queues.get(key)?;
        let place = |ticket| (key.clone(), workflow.clone(), ticket);
        let mut places = self
            .serial_places
            .range(place((0, 0))..place((u64::MAX, 0)));
        let (.., ticket) = places.next_back()?;
        queue.get(ticket)
    }

    fn update_leases(&mut self, old: Option<&Run>, new: Option<&Run>, effects: &mut Vec<Effect>) {
        let has_lease = |run: Option<&Run>, target, lease: &LiveLease| {
            run.is_some_and(|run| run.has_lease(target, lease.fence))
        };
        if let Some(run) = old {
            for (target, lease) in run.leases_by_target() {
                if !has_lease(new, target, &lease) {
                    self.remove_lease(run, target, lease, effects);
                }
            }
        }
        if let Some(run) = new {
            for (target, lease) in run.leases_by_target() {
                if !has_lease(old, target, &lease) {
                    self.add_lease(target.work_of(&run.id), lease, effects);
                }
            }
        }
    }

    fn remove_lease(
        &mut self,
        run: &Run,
        target: LeaseTarget,
        lease: LiveLease,
        effects: &mut Vec<Effect>,
    ) {
        let work = target.work_of(&run.id);
        let step = match target {
            LeaseTarget::Run => None,
            LeaseTarget::Step(operation) => run.step(operation).map(Step::handler_name),
            LeaseTarget::Undo(operation) => run.undo(operation).map(|undo| &undo.undo),
        };
        let LiveLease { session, fence, .. } = lease;
        if let Some(held) = self.leases.get_mut(&session) {
            held.remove(&fence);
            if held.is_empty() {
                self.leases.remove(&session);
            }
        }
        if !matches!(work, Work::Run(_)) {
            self.change_slots(session, |places| places.attempts -= 1);
        }
        effects.push(Effect::LeaseEnded {
            work,
            session,
            fence,
            step: step.cloned(),
        });
    }

    fn add_lease(&mut self, work: Work, lease: LiveLease, effects: &mut Vec<Effect>) {
        if !matches!(work, Work::Run(_)) {
            self.change_slots(lease.session, |places| places.attempts += 1);
        }
        effects.push(Effect::LeaseBegan {
            work: work.clone(),
            session: lease.session,
            fence: lease.fence,
            timeout: lease.timeout,
            heartbeat: lease.heartbeat,
        });
        let held = self.leases.entry(lease.session).or_default();
        held.insert(lease.fence, (work, lease));
    }

    fn update_idle_drivers(&mut self, old: Option<&Run>, new: Option<&Run>) {
        if let Some(session) = old.and_then(Run::idle_driver) {
            self.change_slots(session, |places| places.idle_drivers -= 1);
        }
        if let Some(session) = new.and_then(Run::idle_driver) {
            self.change_slots(session, |places| places.idle_drivers += 1);
        }
    }

    fn change_slots(&mut self, session: SessionId, change: impl FnOnce(&mut UsedSlots)) {
        let places = self.places.entry(session).or_default();
        change(places);
        if *places == UsedSlots::default() {
            self.places.remove(&session);
        }
    }

    fn update_ready(&mut self, old: Option<&Run>, new: Option<&Run>, effects: &mut Vec<Effect>) {
        let before = old.map_or_default(Run::work_to_grant);
        let after = new.map_or_default(Run::work_to_grant);
        for (work, _) in &before {
            if find_ready(&after, work).is_none() {
                self.ready.remove(work);
                effects.push(Effect::NotReady(work.clone()));
            }
        }
        for (work, ready) in after {
            if find_ready(&before, &work) != Some(&ready) {
                let ready = self.ready.insert(&work, ready);
                effects.push(Effect::Ready(work, ready));
            }
        }
    }

    fn update_limit_queues(&mut self, old: Option<&Run>, new: Option<&Run>) {
        for (operation, step, _) in old.into_iter().flat_map(Run::steps_at_limits) {
            let place_in = |run: &Run, limit| run.queue_place(run.step(operation)?, limit);
            for limit in &step.limits {
                let after = new
                    .filter(|run| run.is_live())
                    .and_then(|run| place_in(run, limit));
                if let Some(place) = old.and_then(|run| place_in(run, limit))
                    && after != Some(place)
                {
                    self.leave_limit_queue(limit, place);
                }
            }
        }
        if let Some((undo, place, _)) = old.and_then(Run::undo_at_limits) {
            for limit in undo.limit_names() {
                self.leave_limit_queue(limit, place);
            }
        }
        for (limit, place, waiter) in new.map_or_default(Run::limit_waiters) {
            self.limit_queues
                .entry(limit)
                .or_default()
                .insert(place, waiter);
        }
    }

    fn leave_limit_queue(&mut self, limit: &LimitName, place: QueuePlace) {
        if let Some(queue) = self.limit_queues.get_mut(limit) {
            queue.remove(place);
            if queue.waiters().is_empty() {
                self.limit_queues.remove(limit);
            }
        }
    }

    fn update_serial_queues(&mut self, old: Option<&Run>, new: Option<&Run>) {
        let (before, after) = (old.and_then(queued_run), new.and_then(queued_run));
        if before == after {
            return;
        }
        if let Some(((key, ticket, _), run)) = before.zip(old) {
            self.serial_places
                .remove(&(key.clone(), run.workflow.clone(), ticket));
        }
        if let Some(((key, ticket, _), run)) = after.zip(new) {
            self.serial_places
                .insert((key.clone(), run.workflow.clone(), ticket));
        }
        if let Some((key, ticket, _)) = before
            && let Some(queue) = self.serial_queues.get_mut(key)
        {
            queue.remove(&ticket);
            if queue.is_empty() {
                self.serial_queues.remove(key);
            }
        }
        if let Some((key, ticket, run)) = after {
            self.serial_queues
                .entry(key.clone())
                .or_default()
                .insert(ticket, run.clone());
        }
    }

    fn update_notice_runs(&mut self, old: Option<&Run>, new: Option<&Run>) {
        let entry = |run: &Run| {
            let workflow = run.open_input.as_ref()?.notices_of.clone()?;
            Some((workflow, (run.started, run.id.clone())))
        };
        if let Some((workflow, run)) = old.and_then(entry)
            && let Some(runs) = self.notice_runs.get_mut(&workflow)
        {
            runs.remove(&run);
            if runs.is_empty() {
                self.notice_runs.remove(&workflow);
            }
        }
        if let Some((workflow, run)) = new.and_then(entry) {
            self.notice_runs.entry(workflow).or_default().insert(run);
        }
    }

    fn update_deadlines(
        &mut self,
        old: Option<&Run>,
        new: Option<&Run>,
        effects: &mut Vec<Effect>,
    ) {
        let before = old.and_then(Run::next_due);
        let after = new.and_then(Run::next_due);
        if before == after {
            return;
        }
        if let (Some(run), Some(due)) = (old, before) {
            self.deadlines.remove(due, &run.id);
        }
        if let (Some(run), Some(due)) = (new, after) {
            self.deadlines.insert(due, &run.id);
            effects.push(Effect::Due(due));
        }
    }

    fn update_diverged(&mut self, old: Option<&Run>, new: Option<&Run>) {
        if let Some(run) = old.filter(|run| run.waits_for_other_code())
            && let Entry::Occupied(mut runs) = self.diverged.entry(run.driver_needs())
        {
            runs.get_mut().remove(&run.id);
            if runs.get().is_empty() {
                runs.remove();
            }
        }
        if let Some(run) = new.filter(|run| run.waits_for_other_code()) {
            let runs = self.diverged.entry(run.driver_needs()).or_default();
            runs.insert(run.id.clone());
        }
    }

    fn update_suspects(&mut self, old: Option<&Run>, new: Option<&Run>) {
        let before = old.map_or_default(|run| run.worker_failures.suspects.as_slice());
        let after = new.map_or_default(|run| run.worker_failures.suspects.as_slice());
        if before == after {
            return;
        }
        let Some(id) = old.or(new).map(|run| run.id.clone()) else {
            return;
        };
        for process in before.iter().filter(|process| !after.contains(process)) {
            if let Some(runs) = self.suspects.get_mut(process) {
                runs.remove(&id);
                if runs.is_empty() {
                    self.suspects.remove(process);
                }
            }
        }
        for process in after {
            self.suspects
                .entry(process.clone())
                .or_default()
                .insert(id.clone());
        }
    }
}

/// Other drivers learn of the end of their lease from the reply to their next Advance. One that waits for room sends none.
fn stop_waiting_driver(old: &Run, new: Option<&Run>) -> Option<Effect> {
    let drive = old.driver.lease?;
    let is_taken_away = new.is_none_or(|new| {
        new.driver.lease.is_none() && new.driver.last_advance == old.driver.last_advance
    });
    (is_taken_away && old.driver_waits_for_grant()).then(|| Effect::Stop {
        work: Work::Run(old.id.clone()),
        session: drive.session,
        fence: drive.fence,
        why: "the run was changed while it waited for room",
    })
}

fn retried_letters(run: &Run) -> usize {
    let has_retries = run
        .entity
        .as_ref()
        .is_some_and(|entity| entity.retries.is_some());
    if !has_retries || (run.driver.lease.is_none() && run.driver.ready_since.is_none()) {
        return 0;
    }
    let open = run.open_requests.list.iter();
    open.filter(|request| request.source == RequestSource::DeadLetter)
        .count()
}

/// A run may have a thousand steps that wait for room.
fn find_ready<'a>(sorted: &'a [(Work, ReadyWork)], work: &Work) -> Option<&'a ReadyWork> {
    let position = sorted.binary_search_by(|(other, _)| other.cmp(work)).ok()?;
    let (_, ready) = &sorted[position];
    Some(ready)
}

fn position_in<K: Ord, V>(
    queue: &BTreeMap<K, V>,
    up_to_place: impl RangeBounds<K>,
) -> Option<usize> {
    let position = queue.range(up_to_place).take(POSITIONS_COUNTED_MAX).count();
    (position < POSITIONS_COUNTED_MAX).then_some(position)
}

/// A run with its place in the queue of its serial key.
fn queued_run(run: &Run) -> Option<(&SerialKey, Ticket, &RunId)> {
    let ticket = run.serial_place?.ticket;
    Some((run.order.serial_key.as_ref()?, ticket, &run.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ids::Priority, values::limit_waiter::LimitWaiter};

    fn place(log_index: u64) -> QueuePlace {
        QueuePlace::new(Priority::default(), 0, (log_index, 0))
    }

    fn queue(log_indexes: impl IntoIterator<Item = u64>) -> LimitQueue {
        let waiter = LimitWaiter {
            work: Work::Run(RunId::from_stored("a")),
            tenant: None,
            since: Timestamp(0),
            called_at: None,
            pool: None,
            other_limits: Vec::new(),
        };
        let mut queue = LimitQueue::default();
        for index in log_indexes {
            queue.insert(place(index), waiter.clone());
        }
        queue
    }

    #[test]
    fn queue_positions_are_counted_up_to_a_maximum() {
        let limit = LimitName::from_stored("erp");
        let last = POSITIONS_COUNTED_MAX as u64;
        let indexes = MemoryIndexes {
            limit_queues: [(limit.clone(), queue(1..=last))].into(),
            ..MemoryIndexes::default()
        };
        let position = |index| indexes.queue_position(&limit, place(index));
        assert_eq!(position(1), Some(1));
        assert_eq!(position(last - 1), Some(POSITIONS_COUNTED_MAX - 1));
        assert_eq!((position(last), position(last + 1)), (None, None));
    }

    #[test]
    fn only_a_step_that_waits_for_a_limit_has_a_position_there() {
        let limit = LimitName::from_stored("erp");
        let queue = queue([7]);
        let indexes = MemoryIndexes {
            limit_queues: [(limit.clone(), queue)].into(),
            ..MemoryIndexes::default()
        };
        let other = LimitName::from_stored("bank");
        assert_eq!(indexes.queue_position(&limit, place(7)), Some(1));
        assert_eq!(indexes.queue_position(&limit, place(9)), None);
        assert_eq!(indexes.queue_position(&other, place(7)), None);
    }
}
