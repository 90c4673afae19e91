//! `LeaderView`: ready work, sessions, leases and deadlines, in the form in which the leader needs them.
//!
//! Every replica maintains it from effects, so that a new leader can act at once. `MemoryIndexes`
//! has much of the same information, but belongs to `apply`: there it has to be exact, and here it
//! may be outdated.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    effect::{Effect, Needs},
    entry::Work,
    ids::{Fence, Name, OperationNo, Protocol, RunId, SessionId},
    memory_indexes::MemoryIndexes,
    packed_work::ReadyMap,
    time::Timestamp,
    values::{
        capacity::Capacity,
        ready_work::ReadyWork,
        run::{LiveLease, Run, Session},
    },
};

use super::{
    abilities::Abilities,
    lease_watch::{LeaseWatch, Leases},
    limit_watch::LimitWatch,
    reservations::Reservations,
    schedule_watch::ScheduleWatch,
    waiting_work::WaitingWork,
    worker_health::WorkerHealth,
    worker_load::WorkerLoad,
};

/// The time at which work is due that has to be done at once. It lies in the past on every clock.
pub(super) const AT_ONCE: Timestamp = Timestamp(0);

#[derive(Debug, Default, PartialEq, Eq)]
pub struct LeaderView {
    pub(super) ready: ReadyMap,
    pub(super) sessions: BTreeMap<SessionId, Abilities>,
    /// The sessions that can take work with these needs.
    pub(super) servers: BTreeMap<Needs, BTreeSet<SessionId>>,
    leases: Leases,
    deadlines: BTreeSet<Timestamp>,
    pub(super) limits: LimitWatch,
    pub(super) schedules: ScheduleWatch,
    pub(super) paused_workflows: BTreeSet<Name>,
    pub(super) transient: Transient,
}

/// What the leader has in progress. It has no counterpart in the rows and is never compared.
#[derive(Debug, Default)]
pub(super) struct Transient {
    /// `None` on a follower.
    lease_watch: Option<LeaseWatch>,
    /// All ready work except for the reserved.
    pub(super) waiting: WaitingWork,
    pub(super) reserved: Reservations,
    /// Queues to match again.
    pub(super) changed_queues: BTreeSet<Needs>,
    /// The queues that got the last of the possible grants. They come last, so that a long one does not delay the others.
    pub(super) cut_off: BTreeSet<Needs>,
    pub(super) has_granted_undo_last: bool,
    /// Where the search for a worker begins, among more of them than are compared.
    pub(super) next_session: SessionId,
    /// The sessions that have a capacity.
    pub(super) loads: BTreeMap<SessionId, WorkerLoad>,
    pub(super) health: WorkerHealth,
    /// The latest deadline for which `FireDue` was proposed.
    fired_up_to: Timestamp,
}

impl Transient {
    /// Adds work that waits for a session, and matches its queue again.
    fn add_waiting(&mut self, work: Work, ready: &ReadyWork) {
        self.waiting.add(work, ready);
        self.changed_queues.insert(ready.class.needs.clone());
    }
}

impl PartialEq for Transient {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
impl Eq for Transient {}

impl LeaderView {
    /// `schedules` are those of `schedules::all_due`.
    pub fn rebuild(
        indexes: &MemoryIndexes,
        sessions: &[Arc<Session>],
        schedules: Vec<(Name, Timestamp)>,
    ) -> Self {
        let mut view = Self {
            leases: indexes.leases.clone(),
            ..Self::default()
        };
        for session in sessions.iter().filter(|session| !session.leaving) {
            let abilities = Abilities::new(
                session.id,
                &session.queue,
                &session.workflows,
                &session.steps,
                session.slots,
                session.protocol,
            );
            view.add_session(session.id, abilities);
            if let Some(capacity) = session.capacity {
                view.set_capacity(session.id, capacity);
            }
        }
        for (work, ready) in indexes.ready.work().iter() {
            view.queue_ready(&work, ready);
        }
        view.ready = indexes.ready.work().clone();
        view.deadlines = indexes.deadlines.times().collect();
        view.limits = LimitWatch::new(indexes.limit_queues.keys().cloned());
        view.paused_workflows
            .clone_from(indexes.registry.paused_workflows());
        view.with_schedules(schedules)
    }

    /// Replaces the times of all schedules.
    #[must_use]
    pub fn with_schedules(mut self, schedules: Vec<(Name, Timestamp)>) -> Self {
        self.schedules = ScheduleWatch::new(schedules);
        self
    }

    /// The amount of work that waits for a worker.
    pub fn ready_count(&self) -> usize {
        self.ready.len()
    }

    pub fn lease_count(&self) -> usize {
        self.leases.values().map(BTreeMap::len).sum()
    }

    /// All sessions, with or without a stream to this node.
    pub fn session_ids(&self) -> impl Iterator<Item = SessionId> + '_ {
        self.sessions.keys().copied()
    }

    pub fn has_session(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    pub(super) fn has_leases(&self, session: SessionId) -> bool {
        self.leases.contains_key(&session)
    }

    /// Sessions whose worker has left, and that still have leases.
    pub(super) fn departed_sessions(&self) -> Vec<SessionId> {
        let sessions = self.leases.keys().copied();
        sessions.filter(|s| !self.has_session(*s)).collect()
    }

    /// When each schedule has to run, in the order of their names.
    pub fn schedule_times(&self) -> Vec<(Name, Timestamp)> {
        self.schedules.times()
    }

    /// The number of deadlines, and of times at which limits have to be checked. On a follower they
    /// stay here when they have passed.
    pub fn time_count(&self) -> usize {
        self.deadlines.len() + self.limits.len()
    }

    pub(super) fn apply_effect(&mut self, effect: Effect, mono: u64) {
        match effect {
            Effect::Ready(work, ready) => self.add_ready(work, ready),
            Effect::NotReady(work) => self.remove_ready(&work),
            Effect::LeaseBegan {
                work,
                session,
                fence,
                timeout,
                heartbeat,
            } => {
                let lease = LiveLease {
                    session,
                    fence,
                    timeout,
                    heartbeat,
                };
                self.transient.health.note_lease(&work);
                self.add_lease(work, lease, mono);
            }
            Effect::LeaseEnded {
                session,
                fence,
                step,
                ..
            } => self.end_lease(session, fence, step.as_ref()),
            Effect::AttemptFailed(failed) => self.transient.health.note_failure(failed),
            Effect::Progressed { fence, .. } => self.record_heartbeat(fence, mono),
            Effect::DriveAdvanced {
                fence, in_flight, ..
            } => {
                if let Some(watch) = &mut self.transient.lease_watch {
                    watch.set_busy(fence, in_flight > 0, mono);
                }
            }
            Effect::Due(due) => self.add_deadline(due),
            Effect::LimitWaits { limit, at } => self.limits.check_at(limit, at),
            Effect::ScheduleDue { schedule, at } => self.schedules.set(schedule, at),
            Effect::WorkflowPaused {
                workflow,
                is_paused,
            } => self.set_paused(workflow, is_paused),
            Effect::SessionAttached {
                session,
                queue,
                workflows,
                steps,
                slots,
                protocol,
            } => {
                self.remove_session(session);
                let abilities =
                    Abilities::new(session, &queue, &workflows, &steps, slots, protocol);
                self.add_session(session, abilities);
            }
            Effect::CapacityChanged(session, capacity) => self.set_capacity(session, capacity),
            Effect::SessionEnded(session) => self.remove_session(session),
            Effect::EpochStarted { .. }
            | Effect::Granted { .. }
            | Effect::JournalGrew { .. }
            | Effect::Stop { .. }
            | Effect::ConfirmStop { .. }
            | Effect::MissedCancel(_)
            | Effect::RequestSettled { .. }
            | Effect::Emitted(_)
            | Effect::Outgoing(_)
            | Effect::Published(_)
            | Effect::RunChanged { .. } => {}
        }
    }

    fn set_paused(&mut self, workflow: Name, is_paused: bool) {
        if is_paused {
            self.paused_workflows.insert(workflow);
            return;
        }
        self.paused_workflows.remove(&workflow);
        let transient = &mut self.transient;
        transient
            .changed_queues
            .extend(transient.waiting.needs().cloned());
    }

    fn end_lease(&mut self, session: SessionId, fence: Fence, step: Option<&Name>) {
        self.remove_lease(session, fence);
        if let Some(step) = step
            && self
                .transient
                .health
                .note_end_of_attempt(session, fence, step)
        {
            self.match_queues_of(session);
        }
    }

    /// Replaces everything that is known of a run by what its row says.
    pub(super) fn reload_run(&mut self, id: &RunId, run: Option<&Run>, mono: u64) {
        for work in self.ready_work_of(id) {
            self.remove_ready(&work);
        }
        let leases = self.leases.values().flat_map(BTreeMap::values);
        let leases = leases.filter(|(work, _)| work.run() == id);
        let leases: Vec<LiveLease> = leases.map(|(_, lease)| *lease).collect();
        for lease in leases {
            self.remove_lease(lease.session, lease.fence);
        }
        let Some(run) = run else { return };
        for (work, ready) in run.work_to_grant() {
            self.add_ready(work, ready);
        }
        for (work, lease) in run.leases() {
            self.add_lease(work, lease, mono);
        }
        if let Some(due) = run.next_due() {
            self.add_deadline(due);
        }
        for (limit, _, _) in run.limit_waits() {
            self.limits.check_at(limit.clone(), AT_ONCE);
        }
    }

    /// Uses ranges of keys, because many runs may be reloaded while there is much other work.
    fn ready_work_of(&self, id: &RunId) -> Vec<Work> {
        let between = |work: fn(RunId, OperationNo) -> Work| {
            let first = work(id.clone(), OperationNo(0));
            let last = work(id.clone(), OperationNo(u32::MAX));
            self.ready.keys_between(first, last)
        };
        let run = Work::Run(id.clone());
        let run = self.ready.contains_key(&run).then_some(run);
        run.into_iter()
            .chain(between(Work::Step))
            .chain(between(Work::Undo))
            .collect()
    }

    /// Replaces what was known of this work.
    fn add_ready(&mut self, work: Work, ready: ReadyWork) {
        if let Some(replaced) = self.ready.insert(&work, ready.clone()) {
            self.dequeue_ready(&work, &replaced);
        }
        self.queue_ready(&work, &ready);
    }

    fn queue_ready(&mut self, work: &Work, ready: &ReadyWork) {
        if !self.transient.reserved.contains(work) {
            self.transient.add_waiting(work.clone(), ready);
        }
        if let Needs::Session(driver) = ready.class.needs {
            self.change_load(driver, |load| load.add_waiting_step(work));
        }
    }

    fn remove_ready(&mut self, work: &Work) {
        if let Some(ready) = self.ready.remove(work) {
            self.dequeue_ready(work, &ready);
        }
    }

    fn dequeue_ready(&mut self, work: &Work, ready: &ReadyWork) {
        if !self.transient.reserved.contains(work) {
            self.transient.waiting.remove(work, ready);
        }
        if let Needs::Session(driver) = ready.class.needs {
            self.change_load(driver, |load| load.remove_waiting_step(work));
        }
    }

    fn add_lease(&mut self, work: Work, lease: LiveLease, mono: u64) {
        if let Some(watch) = &mut self.transient.lease_watch {
            watch.add(&work, lease, mono);
        }
        let leases = self.leases.entry(lease.session).or_default();
        if leases.insert(lease.fence, (work.clone(), lease)).is_none() {
            self.change_load(lease.session, |load| load.add_lease(&work));
        }
    }

    fn remove_lease(&mut self, session: SessionId, fence: Fence) {
        let Some(leases) = self.leases.get_mut(&session) else {
            return;
        };
        let Some((work, lease)) = leases.remove(&fence) else {
            return;
        };
        if leases.is_empty() {
            self.leases.remove(&session);
        }
        if let Some(watch) = &mut self.transient.lease_watch {
            watch.remove(&work, &lease);
        }
        self.change_load(session, |load| load.remove_lease(&work));
        self.match_queues_of(session);
    }

    /// Does nothing if the session has no capacity.
    pub(super) fn change_load(&mut self, session: SessionId, change: impl FnOnce(&mut WorkerLoad)) {
        let Some(load) = self.transient.loads.get_mut(&session) else {
            return;
        };
        change(load);
        self.match_if_free(session);
    }

    /// Matches the queues of a session with a capacity again, if it has a place left.
    pub(super) fn match_if_free(&mut self, session: SessionId) {
        if self.free_places(session).is_some_and(|free| free > 0) {
            self.match_queues_of(session);
        }
    }

    /// `None` for a session without a capacity.
    pub(super) fn free_places(&self, session: SessionId) -> Option<u32> {
        let load = self.transient.loads.get(&session)?;
        Some(load.free(self.transient.reserved.count(session)))
    }

    fn set_capacity(&mut self, session: SessionId, capacity: Capacity) {
        if self.has_session(session) && !self.transient.loads.contains_key(&session) {
            let load = self.count_load(session, capacity);
            self.transient.loads.insert(session, load);
        }
        self.change_load(session, |load| load.capacity = capacity);
    }

    fn count_load(&self, session: SessionId, capacity: Capacity) -> WorkerLoad {
        let mut load = WorkerLoad::new(capacity);
        for (work, _) in self.leases_of(session) {
            load.add_lease(&work);
            let Work::Run(run) = work else { continue };
            for step in self.ready_work_of(&run) {
                let ready = self.ready.get(&step);
                if ready.is_some_and(|ready| ready.class.needs == Needs::Session(session)) {
                    load.add_waiting_step(&step);
                }
            }
        }
        load
    }

    /// An attempt is alive. That does not extend its timeout.
    pub(super) fn record_heartbeat(&mut self, fence: Fence, mono: u64) {
        if let Some(watch) = &mut self.transient.lease_watch {
            watch.record_heartbeat(fence, mono);
        }
    }

    /// These last milliseconds do not count for the leases of a session.
    pub(super) fn extend_leases(&mut self, session: SessionId, ms: u64, mono: u64) {
        let (Some(watch), Some(leases)) =
            (&mut self.transient.lease_watch, self.leases.get(&session))
        else {
            return;
        };
        for fence in leases.keys() {
            watch.extend(*fence, ms, mono);
        }
    }

    /// Returns the leases that have expired. Each is returned once.
    pub(super) fn take_expired_leases(&mut self, mono: u64) -> Vec<(Work, Fence)> {
        let keeps_overdue = |session| {
            let abilities = self.sessions.get(&session);
            abilities.is_some_and(|worker| worker.protocol >= Protocol::KEEPS_OVERDUE_LEASES)
        };
        let watch = self.transient.lease_watch.as_mut();
        watch.map_or_else(Vec::new, |watch| watch.take_expired(mono, keeps_overdue))
    }

    pub(super) fn give_up_attempt(&mut self, session: SessionId, fence: Fence, mono: u64) {
        if let Some(watch) = &mut self.transient.lease_watch {
            watch.give_up(session, fence, mono);
        }
    }

    pub(super) fn next_expiry(&self) -> Option<u64> {
        self.transient.lease_watch.as_ref()?.next_expiry()
    }

    /// The next time at which a limit has to be checked, or something falls due in a run or a
    /// schedule. Deadlines of runs do not count while `is_firing`, because enough commands fire them.
    pub(super) fn next_due(&self, is_firing: bool) -> Option<Timestamp> {
        let deadline = self.deadlines.first().filter(|_| !is_firing);
        let due = [
            deadline.copied(),
            self.limits.next_due(),
            self.schedules.next_due(),
        ];
        due.into_iter().flatten().min()
    }

    /// Lets leases expire from now on. Each of them gets its whole time.
    pub(super) fn watch_leases(&mut self, mono: u64) {
        self.transient.lease_watch = Some(LeaseWatch::new(&self.leases, mono));
    }

    /// Prepares for a new epoch: every lease gets its whole time again, and all work is matched
    /// again.
    pub(super) fn begin_epoch(&mut self, mono: u64) {
        self.watch_leases(mono);
        // Followers keep the order of the waiting work, so a backlog does not prolong a failover.
        let reserved = self.transient.reserved.iter();
        let reserved: Vec<Work> = reserved.map(|(work, _)| work.clone()).collect();
        for work in &reserved {
            self.release(work);
        }
        self.transient.changed_queues = self.transient.waiting.needs().cloned().collect();
        // Commands of the earlier epoch may have changed nothing, and its clock may have been
        // ahead.
        let fired_up_to = std::mem::take(&mut self.transient.fired_up_to);
        self.deadlines.extend([AT_ONCE, fired_up_to]);
        self.limits.check_all();
        self.schedules.retry_all();
    }

    pub(super) fn end_epoch(&mut self) {
        self.transient.lease_watch = None;
    }

    pub(super) fn leases_of(&self, session: SessionId) -> Vec<(Work, Fence)> {
        let leases = self.leases.get(&session).into_iter().flatten();
        leases
            .map(|(fence, (work, _))| (work.clone(), *fence))
            .collect()
    }

    /// The number of leases that are proposed for a session, and not granted yet.
    pub(super) fn proposed_leases_of(&self, session: SessionId) -> usize {
        let reserved = self.transient.reserved.iter();
        // Work is not ready any more once its lease is granted.
        let proposed =
            reserved.filter(|(work, other)| **other == session && self.ready.contains_key(work));
        proposed.count()
    }

    fn add_session(&mut self, session: SessionId, abilities: Abilities) {
        for needs in &abilities.serves {
            self.add_server(needs.clone(), session);
        }
        self.sessions.insert(session, abilities);
        self.match_queues_of(session);
    }

    fn add_server(&mut self, needs: Needs, session: SessionId) {
        self.servers.entry(needs).or_default().insert(session);
    }

    fn remove_session(&mut self, session: SessionId) {
        let Some(abilities) = self.sessions.remove(&session) else {
            return;
        };
        self.transient.loads.remove(&session);
        for needs in abilities.serves {
            if let Some(servers) = self.servers.get_mut(&needs) {
                servers.remove(&session);
                if servers.is_empty() {
                    self.servers.remove(&needs);
                }
            }
        }
    }

    /// Matches the queues that a session serves again, because it may be able to take work now.
    pub(super) fn match_queues_of(&mut self, session: SessionId) {
        let served: Vec<Needs> = self.waiting_needs_of(session).cloned().collect();
        self.transient.changed_queues.extend(served);
    }

    /// The needs that a session serves, and for which work waits. Usually nothing waits, while a worker may serve hundreds
    /// of needs.
    pub(super) fn waiting_needs_of(&self, session: SessionId) -> impl Iterator<Item = &Needs> {
        let abilities = self.sessions.get(&session);
        let needs = self.transient.waiting.needs();
        needs.filter(move |needs| {
            abilities.is_some_and(|abilities| abilities.serves.contains(needs))
        })
    }

    /// Ends the reservation of a proposed lease. If the work is still ready, it is matched again.
    pub(super) fn release(&mut self, work: &Work) {
        let session = self.transient.reserved.remove(work);
        if let Some(ready) = self.ready.get(work) {
            self.transient.add_waiting(work.clone(), ready);
        }
        if let Some(session) = session {
            self.match_queues_of(session); // it may have its credit again, or be idle enough for exclusive work
        }
    }

    /// Whether a session has no lease, and none was proposed for it.
    pub(super) fn is_idle(&self, session: SessionId) -> bool {
        !self.has_leases(session) && self.transient.reserved.count(session) == 0
    }

    /// The number of leases that a session has, or that were proposed for it.
    pub(super) fn amount_of_work(&self, session: SessionId) -> usize {
        let proposed = self.transient.reserved.count(session);
        self.leases.get(&session).map_or(0, BTreeMap::len) + proposed as usize
    }

    /// Whether a run has a driver or waits for one. Call this on the leader, because followers do not know the drivers.
    pub(super) fn has_run(&self, run: &RunId) -> bool {
        let watch = self.transient.lease_watch.as_ref();
        watch.is_some_and(|watch| watch.has_driver(run))
            || self.ready.contains_key(&Work::Run(run.clone()))
    }

    pub(super) fn add_deadline(&mut self, due: Timestamp) {
        self.deadlines.insert(due);
    }

    /// Removes the deadlines that have passed. Returns whether there were any.
    pub(super) fn take_passed_deadlines(&mut self, now: Timestamp) -> bool {
        let mut found = false;
        while let Some(due) = self.deadlines.first().copied().filter(|due| *due <= now) {
            self.deadlines.pop_first();
            self.transient.fired_up_to = self.transient.fired_up_to.max(due);
            found = true;
        }
        found
    }
}
