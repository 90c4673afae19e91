//! What a run waits for: its live leases, its ready work, its limits and its deadlines.

use std::sync::Arc;

use super::{Mode, OpenKind, OpenOperation, Run};
use crate::{
    effect::Needs,
    entry::Work,
    ids::{Fence, LimitName, OperationNo, RunId, SessionId},
    reply::AdvanceOutcome,
    time::{Millis, Timestamp},
    values::{
        limit_waiter::{Arrival, LimitWaiter, WorkerPool},
        ready_work::{ReadyWork, Stage, WorkClass},
        run_order::{Lane, QueuePlace},
        step::{AttemptState, Attempts, PendingUndo, Step, StepLease},
    },
};

/// A live lease on a run or on a part of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LiveLease {
    pub session: SessionId,
    pub fence: Fence,
    pub timeout: Option<Millis>,
    pub heartbeat: Option<Millis>,
}

/// The part of a run that a lease is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeaseTarget {
    /// Driving the run.
    Run,
    /// A step or its probe.
    Step(OperationNo),
    Undo(OperationNo),
}

impl LeaseTarget {
    pub fn work_of(self, run: &RunId) -> Work {
        match self {
            Self::Run => Work::Run(run.clone()),
            Self::Step(operation) => Work::Step(run.clone(), operation),
            Self::Undo(operation) => Work::Undo(run.clone(), operation),
        }
    }
}

/// What will move a run that has not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WakeSource {
    /// It waits for a worker.
    Ready,
    Lease,
    Deadline,
    /// A signal may arrive.
    Subscription,
    /// A request to another run gets its outcome.
    Reply,
    /// A child run ends.
    Child,
    /// A place at a limit becomes free.
    Limit,
    /// The earlier runs of its serial key end.
    SerialKey,
    /// A person resumes it.
    Held,
}

impl Run {
    pub fn leases(&self) -> Vec<(Work, LiveLease)> {
        let leases = self.leases_by_target();
        leases
            .map(|(target, lease)| (target.work_of(&self.id), lease))
            .collect()
    }

    /// All live leases, sorted by their targets.
    pub fn leases_by_target(&self) -> impl Iterator<Item = (LeaseTarget, LiveLease)> {
        let drive = self.driver.lease.iter().map(|drive| {
            let lease = LiveLease {
                session: drive.session,
                fence: drive.fence,
                timeout: None,
                heartbeat: None,
            };
            (LeaseTarget::Run, lease)
        });
        let steps = self.steps().filter_map(|(operation, step)| {
            let lease = live_lease(step.attempts.lease()?, step.timeout, step.heartbeat);
            Some((LeaseTarget::Step(operation), lease))
        });
        let undos = self.undos.iter().filter_map(|undo| {
            let lease = undo.attempts.as_ref().and_then(Attempts::lease)?;
            Some((
                LeaseTarget::Undo(undo.operation),
                live_lease(lease, None, None),
            ))
        });
        drive.chain(steps).chain(undos)
    }

    /// Whether a node may hold back an Advance with results. A step that has ended sends no heartbeats while its result
    /// waits, and its timeout goes on, so it could lose its lease.
    pub fn can_wait_for_results(&self) -> bool {
        let mut leases = self.leases_by_target();
        leases.all(|(_, lease)| lease.heartbeat.is_none() && lease.timeout.is_none())
    }

    /// Whether there is a live lease with this fence for this part of the run.
    pub fn has_lease(&self, target: LeaseTarget, fence: Fence) -> bool {
        let attempts = match target {
            LeaseTarget::Run => return self.driver.lease.is_some_and(|drive| drive.fence == fence),
            LeaseTarget::Step(operation) => self.step(operation).map(|step| &step.attempts),
            LeaseTarget::Undo(operation) => {
                self.undo(operation).and_then(|undo| undo.attempts.as_ref())
            }
        };
        let lease = attempts.and_then(Attempts::lease);
        lease.is_some_and(|lease| lease.fence == fence)
    }

    /// Which sessions can drive the run.
    pub fn driver_needs(&self) -> Needs {
        Needs::Workflow(self.workflow.clone(), self.version, self.journal.protocol)
    }

    /// Which sessions can execute a step of this run outside of a drive.
    pub fn step_needs(&self, step: &Step) -> Needs {
        Needs::Step {
            queue: step.queue.as_ref().unwrap_or(&self.queue).clone(),
            step: step.handler_name().clone(),
        }
    }

    /// Which sessions can execute a step, whether in a drive or outside of one.
    pub fn worker_needs(&self, step: &Step) -> Needs {
        if step.is_local() {
            self.driver_needs()
        } else {
            self.step_needs(step)
        }
    }

    pub fn worker_pool(&self, step: &Step) -> WorkerPool {
        let drive = self.driver.lease.filter(|_| step.is_local());
        WorkerPool {
            needs: self.worker_needs(step),
            driver: drive.map(|drive| drive.session),
            workflow: self.workflow.clone(),
            exclusive: self.worker_failures.is_exclusive(),
            refused_by: self.worker_failures.refused_by.clone(),
            lane: Lane::Steps,
        }
    }

    pub fn pool_of_undo(&self, undo: &PendingUndo) -> WorkerPool {
        WorkerPool {
            needs: undo.needs(),
            driver: None,
            workflow: self.workflow.clone(),
            exclusive: false,
            refused_by: Vec::new(),
            lane: Lane::Undos,
        }
    }

    /// Everything in the run that waits for a worker, sorted by the work.
    pub fn ready_work(&self) -> Vec<(Work, ReadyWork)> {
        let mut work = Vec::new();
        if self.waits_for_turn() {
            return work;
        }
        if let (Mode::Live, None, Some(since)) =
            (&self.mode, &self.driver.lease, self.driver.ready_since)
        {
            // It does not wait behind its own steps, which its function may be about to withdraw.
            let steps = self.steps().filter_map(|(_, step)| step.scheduled_since());
            let ready = self.driver_class().ready_since(steps.fold(since, Ord::min));
            work.push((Work::Run(self.id.clone()), ready));
        }
        if self.is_live() {
            self.add_ready_steps(&mut work);
        }
        work.extend(self.ready_undo());
        work
    }

    /// The class of the run itself, while it waits for a driver.
    pub fn driver_class(&self) -> WorkClass {
        let is_queued = |step: &Step| !step.is_local() && step.scheduled_since().is_some();
        WorkClass {
            has_queued_steps: self.steps().any(|(_, step)| is_queued(step)),
            preferred_session: self.driver.cached.map(|cached| cached.session),
            exclusive: self.worker_failures.is_exclusive(),
            refused_by: self.worker_failures.refused_by.clone(),
            has_place: self
                .steps()
                .any(|(_, step)| step.is_local() && step.has_unused_place()),
            ..self.class_with(self.driver_needs())
        }
    }

    fn class_with(&self, needs: Needs) -> WorkClass {
        let stage = if self.driver.newest_fence.is_some() || self.entity.is_some() {
            Stage::Begun
        } else if self.parent_run.is_some() {
            Stage::NewChild
        } else {
            Stage::New
        };
        WorkClass {
            priority: self.order.priority,
            tenant: self.order.tenant.clone(),
            stage,
            ..WorkClass::new(self.workflow.clone(), needs)
        }
    }

    /// The ready work for which the leader looks for workers. An interrupted driver would return further steps at once,
    /// so they wait for the next one.
    pub fn work_to_grant(&self) -> Vec<(Work, ReadyWork)> {
        let mut work = self.ready_work();
        if self.is_drive_interrupted() {
            work.retain(|(_, ready)| !matches!(ready.class.needs, Needs::Session(_)));
        }
        work
    }

    /// Whether the driver stays only until it has reported the steps that it executes. All other local steps wait for
    /// the next one.
    pub fn is_drive_interrupted(&self) -> bool {
        let Some((drive, last)) = self.driver.lease.zip(self.driver.last_advance.as_ref()) else {
            return false;
        };
        last.fence == drive.fence
            && last.reply.outcome == AdvanceOutcome::Interrupted
            && self.local_steps_in_flight() > 0
    }

    fn add_ready_steps(&self, work: &mut Vec<(Work, ReadyWork)>) {
        for (operation, step) in self.steps() {
            let Some(since) = step.scheduled_since() else {
                continue;
            };
            let (needs, exclusive) = match (step.is_local(), &self.driver.lease) {
                (true, Some(drive)) => (Needs::Session(drive.session), false),
                (true, None) => continue, // granted together with the run
                (false, _) => (self.step_needs(step), self.worker_failures.is_exclusive()),
            };
            let has_place = !step.is_local() && step.has_unused_place();
            let is_alike = |class: &WorkClass| class.needs == needs && class.has_place == has_place;
            let class = match work.last() {
                Some((_, last)) if is_alike(&last.class) => Arc::clone(&last.class),
                Some(_) | None => Arc::new(WorkClass {
                    exclusive,
                    has_place,
                    ..self.class_with(needs)
                }),
            };
            work.push((
                Work::Step(self.id.clone(), operation),
                ReadyWork { since, class },
            ));
        }
    }

    fn ready_undo(&self) -> Option<(Work, ReadyWork)> {
        let undo = self
            .due_undo()
            .filter(|undo| !undo.is_request && undo.has_had_turn())?;
        let AttemptState::Scheduled { since } = undo.attempts.as_ref()?.state else {
            return None;
        };
        let class = WorkClass {
            is_undo: true,
            ..self.class_with(undo.needs())
        };
        Some((
            Work::Undo(self.id.clone(), undo.operation),
            class.ready_since(since),
        ))
    }

    /// Whether the driver has steps to execute, and a lease on none of them.
    pub fn driver_waits_for_grant(&self) -> bool {
        self.driver.lease.is_some() && self.local_steps_in_flight() == 0 && self.has_local_work()
    }

    /// The session of a driver that has no step to execute, because the function is about to request something.
    pub fn idle_driver(&self) -> Option<SessionId> {
        let drive = self.driver.lease.filter(|_| !self.has_local_work())?;
        Some(drive.session)
    }

    /// The steps in the queues of limits, including the called ones.
    pub fn steps_at_limits(&self) -> impl Iterator<Item = (OperationNo, &Step, Arrival)> {
        let steps = self.steps().filter(move |_| self.is_live());
        steps.filter_map(|(operation, step)| Some((operation, step, step.arrival()?)))
    }

    /// The undo in the queues of limits, also if it is called. It has the same place in all of them.
    pub fn undo_at_limits(&self) -> Option<(&PendingUndo, QueuePlace, Timestamp)> {
        let undo = self.due_undo()?;
        let Arrival { since, ticket } = undo.arrival()?;
        Some((
            undo,
            QueuePlace::of_undo(self.order.priority, ticket),
            since,
        ))
    }

    /// `None` if the step does not wait for this limit.
    pub fn queue_place(&self, step: &Step, limit: &LimitName) -> Option<QueuePlace> {
        let mut places = self.queue_places(step, step.arrival()?);
        places.find_map(|(name, place)| (name == limit).then_some(place))
    }

    fn queue_places<'s>(
        &self,
        step: &'s Step,
        arrival: Arrival,
    ) -> impl Iterator<Item = (&'s LimitName, QueuePlace)> {
        step.limits.iter().enumerate().map(move |(nth, limit)| {
            let turn = step.turns.get(nth).copied().unwrap_or(0);
            (
                limit,
                QueuePlace::new(self.order.priority, turn, arrival.ticket),
            )
        })
    }

    /// The steps in the queue of one limit.
    pub fn places_at(&self, limit: &LimitName) -> impl Iterator<Item = (QueuePlace, &Step)> {
        let steps = self.steps_at_limits();
        steps.filter_map(move |(_, step, _)| Some((self.queue_place(step, limit)?, step)))
    }

    /// The limits for which steps and undos wait, with the place of each, and since when it waits.
    pub fn limit_waits(&self) -> impl Iterator<Item = (&LimitName, QueuePlace, Timestamp)> {
        let steps = self.steps_at_limits().flat_map(|(_, step, arrival)| {
            let places = self.queue_places(step, arrival);
            places.map(move |(limit, place)| (limit, place, arrival.since))
        });
        let undo = self.undo_at_limits().into_iter();
        steps.chain(undo.flat_map(|(undo, place, since)| {
            let limits = undo.limit_names().iter();
            limits.map(move |limit| (limit, place, since))
        }))
    }

    /// The steps and undos that wait for limits, as the queue of each limit has them.
    pub fn limit_waiters(&self) -> Vec<(LimitName, QueuePlace, LimitWaiter)> {
        let mut waiters = Vec::new();
        let is_interrupted = self.is_drive_interrupted();
        for (operation, step, arrival) in self.steps_at_limits() {
            let must_wait = is_interrupted && step.is_local();
            for (limit, place) in self.queue_places(step, arrival) {
                let other_limits = step.limits.iter().filter(|other| *other != limit);
                let waiter = LimitWaiter {
                    work: Work::Step(self.id.clone(), operation),
                    tenant: self.order.tenant.clone(),
                    since: arrival.since,
                    called_at: step.scheduled_since(),
                    pool: (!must_wait).then(|| Arc::new(self.worker_pool(step))),
                    other_limits: other_limits.cloned().collect(),
                };
                waiters.push((limit.clone(), place, waiter));
            }
        }
        if let Some((undo, place, since)) = self.undo_at_limits() {
            let attempts = undo.attempts.as_ref().filter(|_| undo.is_called());
            for limit in undo.limit_names() {
                let other_limits = undo.limit_names().iter().filter(|other| *other != limit);
                let waiter = LimitWaiter {
                    work: Work::Undo(self.id.clone(), undo.operation),
                    tenant: None,
                    since,
                    called_at: attempts.and_then(|attempts| attempts.state.since()),
                    pool: Some(Arc::new(self.pool_of_undo(undo))),
                    other_limits: other_limits.cloned().collect(),
                };
                waiters.push((limit.clone(), place, waiter));
            }
        }
        waiters
    }

    /// The next time at which something in the run falls due.
    pub fn next_due(&self) -> Option<Timestamp> {
        if let Some(since) = self.withdrawn_since() {
            return Some(since);
        }
        let children = self.children.to_end.as_ref();
        let children = children.map(|children| children.since);
        match &self.mode {
            Mode::Scheduled { at } => Some(*at),
            Mode::Live => {
                let open = self.open.values().filter_map(OpenOperation::next_due);
                let other = [
                    self.time_limit.due,
                    children,
                    self.next_undo_retry(),
                    self.entity_due(),
                ];
                open.chain(other.into_iter().flatten()).min()
            }
            Mode::Undoing { .. } => children
                .or_else(|| self.next_undo_retry())
                .or_else(|| self.pause_due()),
            Mode::Paused { .. } | Mode::Quarantined { .. } => None,
        }
    }

    /// The time since which its parent does not need the run any more. `None` if the run is ending
    /// anyway.
    pub fn withdrawn_since(&self) -> Option<Timestamp> {
        let parent = self.parent_run.as_ref()?;
        parent.withdrawn.filter(|_| !self.is_ending())
    }

    fn next_undo_retry(&self) -> Option<Timestamp> {
        self.next_undo()?.attempts.as_ref()?.retry_at()
    }

    /// What will move the run. `None` is a bug of Holdfast, because the run would never end.
    pub fn wake_source(&self) -> Option<WakeSource> {
        if self.is_paused_or_quarantined() {
            return Some(WakeSource::Held);
        }
        if !self.ready_work().is_empty() {
            return Some(WakeSource::Ready);
        }
        if self.leases_by_target().next().is_some() {
            return Some(WakeSource::Lease);
        }
        if self.waits_for_turn() {
            return Some(WakeSource::SerialKey);
        }
        if self.next_due().is_some() {
            return Some(WakeSource::Deadline);
        }
        if self.limit_waits().next().is_some() {
            return Some(WakeSource::Limit);
        }
        if self.children.open > 0 {
            return Some(WakeSource::Child);
        }
        if self.sent_requests().next().is_some() {
            return Some(WakeSource::Reply);
        }
        let is_idle_entity = self.is_between_requests() && self.offered_requests().next().is_none();
        let waits = self.is_live()
            && (is_idle_entity || self.open.values().any(|open| open.kind.is_wait()));
        waits.then_some(WakeSource::Subscription)
    }
}

impl OpenOperation {
    pub fn next_due(&self) -> Option<Timestamp> {
        match &self.kind {
            OpenKind::Timer { due } => Some(*due),
            OpenKind::Wait { due, .. } | OpenKind::Receive { due, .. } => {
                due.iter().copied().chain(self.kind.heartbeat_due()).min()
            }
            OpenKind::Step(step) => step.attempts.retry_at(),
            OpenKind::UndoTo(_) => None, // the undos have times of their own
        }
    }
}

fn live_lease(lease: &StepLease, timeout: Option<Millis>, heartbeat: Option<Millis>) -> LiveLease {
    LiveLease {
        session: lease.session,
        fence: lease.fence,
        timeout,
        heartbeat,
    }
}
