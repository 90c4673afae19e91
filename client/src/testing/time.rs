//! Moves the clock of a test cluster to the next event once nothing else can move.

use std::time::Duration;

use holdfast_scheduler::{
    entry::Work,
    ids::Fence,
    leader::{Input, LeaderView},
    rows::TypedRows,
    schedules,
    time::Timestamp,
    values::step::Step,
    views::{self, AnyRun},
};

use super::state::{LEASE_TIMES, ProcessState, READABLE, State};

/// Work that no worker has taken after this time has no worker. Until then, a worker may be about to ask for it.
const TAKEN_WITHIN: Duration = Duration::from_millis(50);
/// The beginning of the year 9999. Later timers are meant to be infinite, and not every language has dates for them.
const NEVER: Timestamp = Timestamp(253_370_764_800_000);
/// The number of runs that an explanation names.
const EXPLAINED_MAX: usize = 5;

impl State {
    /// Whether nothing happens before time moves, or before the test does something.
    pub(super) fn is_at_rest(&self) -> bool {
        // A driver whose steps wait may still be about to request more.
        let may_take_work = self.leader.view().ready_count() > 0 || self.leases().next().is_some();
        let has_untaken_work = may_take_work && self.last_change.elapsed() < TAKEN_WITHIN;
        !(self.is_any_worker_busy() || has_untaken_work)
    }

    pub(super) fn is_any_worker_busy(&self) -> bool {
        self.is_worker_starting()
            || self.is_function_stopping()
            || self
                .leases()
                .any(|(fence, work)| !self.waits(fence, work) && !self.has_lost_its_driver(work))
    }

    /// A quarantine stops the driver with its local steps. Their leases stay until a person acts.
    fn has_lost_its_driver(&self, work: &Work) -> bool {
        let Work::Step(id, operation) = work else {
            return false;
        };
        let run = self.rows.run(id).expect(READABLE);
        run.is_some_and(|run| {
            run.driver.lease.is_none() && run.step(*operation).is_some_and(Step::is_local)
        })
    }

    fn is_function_stopping(&self) -> bool {
        let mut links = self.links.values();
        links.any(|link| !link.stopping_functions.is_empty())
    }

    /// The leases of the workers that are alive.
    pub(super) fn leases(&self) -> impl Iterator<Item = (Fence, &Work)> {
        let sessions = self.indexes.leases.iter();
        let alive = sessions.filter(|(session, _)| !self.silent.contains_key(session));
        let leases = alive.flat_map(|(_, leases)| leases);
        leases.map(|(fence, (work, _))| (*fence, work))
    }

    /// Whether a worker holds a lease only because a step waits for another run.
    fn waits(&self, fence: Fence, work: &Work) -> bool {
        if self.waiting_steps.is_empty() {
            return false;
        }
        let Work::Run(id) = work else {
            let mut waiting = self.waiting_steps.iter();
            return waiting.any(|(attempt, is_ready)| *attempt == fence && !is_ready(self));
        };
        let run = self.rows.run(id).expect(READABLE);
        let Some((run, drive)) = run.as_ref().and_then(|run| Some((run, run.driver.lease?))) else {
            return false;
        };
        // A driver keeps its lease while its steps run or wait for room. Running steps have leases of their own.
        run.has_local_work() && drive.seen == drive.delivery
    }

    fn is_worker_starting(&self) -> bool {
        let mut processes = self.processes.values();
        processes.any(|state| matches!(state, ProcessState::Starting))
    }

    /// When a timer fires next, or the leases of a dead worker end.
    pub(super) fn next_event(&self) -> Option<Timestamp> {
        // The leader keeps the times of withdrawn timers until they pass. The index has only those that fire.
        let of_runs = self.indexes.deadlines.times().find(|at| *at > self.now);
        let due = of_runs
            .into_iter()
            .chain(self.leader.next_due_outside_runs())
            .chain(self.outgoing_times());
        let events = due.chain(self.silent.values().copied());
        events.filter(|at| *at > self.now && *at < NEVER).min()
    }

    fn jump_to(&mut self, at: Timestamp) {
        self.note_change();
        self.now = at;
        if self.silent.values().any(|ends| *ends <= at) {
            self.end_silent_sessions();
        }
        self.lead(Input::Tick);
    }

    /// Lets the leader notice which workers have been silent for a whole lease term.
    fn end_silent_sessions(&mut self) {
        let now = self.now;
        self.mono_ms += LEASE_TIMES.term_ms + 1;
        let mut sessions = views::sessions(&self.rows).expect(READABLE);
        let schedules = schedules::all_due(&self.rows).expect(READABLE);
        let view = LeaderView::rebuild(&self.indexes, &sessions, schedules);
        let view = Box::new(view);
        // The leader renews the sessions that are in this list.
        sessions.retain(|session| self.silent.get(&session.id).is_none_or(|ends| *ends > now));
        self.silent.retain(|_, ends| *ends > now);
        self.lead(Input::Rebuild { view, sessions });
    }

    /// Moves time to the next event if nothing else can move.
    pub(super) fn skip_to_next_event(&mut self) {
        self.skip_to_event_until(Timestamp(u64::MAX));
    }

    /// Moves time to the next event if nothing else can move, unless the event comes after `latest`.
    pub(super) fn skip_to_event_until(&mut self, latest: Timestamp) {
        if self.is_at_rest()
            && let Some(at) = self.next_event().filter(|at| *at <= latest)
        {
            self.jump_to(at);
        }
    }

    /// Moves time toward `end`, from event to event. Returns whether it is there, and nothing else can move.
    pub(super) fn advance_to(&mut self, end: Timestamp) -> bool {
        while self.is_at_rest() {
            if !self.jump_toward(end) {
                return true;
            }
        }
        false
    }

    /// Moves time to the next event, or else to `end`. Returns whether it has moved.
    pub(super) fn jump_toward(&mut self, end: Timestamp) -> bool {
        let next = self.next_event().map_or(end, |at| at.min(end));
        let moves = next > self.now;
        if moves {
            self.jump_to(next);
        }
        moves
    }

    /// Says what the cluster waits for.
    pub(super) fn explain_waits(&self) -> String {
        let mut waits = Vec::new();
        if self.is_worker_starting() {
            waits.push("a worker has not connected".to_owned());
        }
        if self.is_function_stopping() {
            waits.push("a workflow function has not ended after its run was stopped".to_owned());
        }
        let runs = views::open_runs(&self.rows).expect(READABLE);
        for run in runs.into_iter().take(EXPLAINED_MAX) {
            let id = run.id.clone();
            let why = self
                .explain_run(&AnyRun::Live(run.clone()))
                .expect(READABLE);
            waits.push(format!("run {id}: {}", why.sentence));
            let warnings = run.warnings.iter();
            waits.extend(
                warnings.map(|warning| format!("{}: {}", warning.left_out, warning.reason)),
            );
        }
        if waits.is_empty() {
            waits.push("no run is open".to_owned());
        }
        waits.join("; ")
    }
}
