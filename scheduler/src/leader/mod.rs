//! What the leader of a partition does next: grant leases, expire them, fire timers, admit steps.
//!
//! `LeaderCore` is a state machine without IO. The node feeds it with inputs and performs its
//! outputs. `matching` decides which session gets which work. Nothing here is authoritative:
//! `apply` checks every proposed command against the rows.
//!
//! `mono` is the monotonic clock of this process in milliseconds, without the times in which the leader was stalled.
//! `now` is the group clock.

mod abilities;
mod claims;
pub mod clock_rate;
mod demand;
mod effects;
mod heartbeats;
mod leader_view;
mod lease_watch;
mod limit_watch;
mod matching;
mod messages;
mod new_leader;
mod overview;
mod reservations;
mod schedule_watch;
mod sessions;
mod waiting_work;
mod worker_health;
mod worker_load;

use std::collections::{BTreeMap, BTreeSet};

pub use claims::{Claims, HeartbeatCall, Unclaimed};
pub use demand::Demand;
pub use leader_view::LeaderView;
pub use messages::{CommandOutcome, Input, Output};
pub use overview::{Overview, QueueOverview, WorkerTrouble};
pub use sessions::Sessions;

use leader_view::AT_ONCE;
use sessions::UsedCredit;

use crate::{
    bounds,
    entry::{
        AdmitWaiters, CollectExpiredRuns, ExpireLeases, GrantLease, LeaderCommand, RunSchedule,
        Work,
    },
    ids::{Epoch, Fence, LimitName, Name, SessionId},
    time::Timestamp,
};

/// Proposed commands without an outcome. Enough to fill entries of 512 commands, and few enough
/// that a new leader has little to repeat.
const PROPOSALS_MAX: usize = 1_024;
/// How many `FireDue` commands are in progress while more runs are due than one of them fires. They
/// share log entries, so that a burst of timers does not wait for a commit after each of them. More
/// would delay the other commands of their entry.
const FIRING_MAX: usize = 16;
/// The pause after a command has failed, usually because there is no leader.
const RETRY_AFTER_MS: u64 = 50;

/// All nodes use the same times.
#[derive(Debug, Clone, Copy)]
pub struct LeaseTimes {
    /// A session expires after this time without a heartbeat.
    pub term_ms: u64,
    /// Heartbeats are echoed only if a quorum acknowledged the leader within this time.
    pub election_lease_ms: u64,
}

/// What a proposed command is for.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Proposal {
    Grant(Work, UsedCredit),
    Admit(LimitName),
    ExpireSession(SessionId),
    ExpireLease(Fence),
    FireDue,
    RunSchedule(Name),
    Collect(CollectExpiredRuns),
}

/// Every replica has one. It acts only between `Input::BecameLeader` and `Input::LostLeadership`.
#[derive(Debug)]
pub struct LeaderCore {
    times: LeaseTimes,
    view: LeaderView,
    sessions: Sessions,
    /// Set while this node is the leader.
    epoch: Option<Epoch>,
    /// Commands that have no outcome yet.
    proposals: BTreeMap<u64, Proposal>,
    /// Sessions whose expiry has failed and has to be proposed again.
    failed_expiries: BTreeSet<SessionId>,
    next_id: u64,
    /// The number of `FireDue` commands in progress.
    firing: usize,
    /// Whether the last one has left runs that were due.
    is_behind: bool,
    is_collecting: bool,
    /// No command is proposed before this time, because the last one has failed.
    paused_until: u64,
    /// Whether anything has happened since the workers have got the demand.
    is_demand_outdated: bool,
    demand_paused_until: u64,
    outputs: Vec<Output>,
}

impl LeaderCore {
    /// The first input has to be `Input::Rebuild`, with the state of the partition.
    pub fn new(times: LeaseTimes) -> Self {
        Self {
            times,
            view: LeaderView::default(),
            sessions: Sessions::default(),
            epoch: None,
            proposals: BTreeMap::new(),
            failed_expiries: BTreeSet::new(),
            next_id: 1,
            firing: 0,
            is_behind: false,
            is_collecting: false,
            paused_until: 0,
            is_demand_outdated: false,
            demand_paused_until: 0,
            outputs: Vec::new(),
        }
    }

    pub fn view(&self) -> &LeaderView {
        &self.view
    }

    /// The workers that have a stream to this node.
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// The epoch in which this node is the leader.
    pub fn epoch(&self) -> Option<Epoch> {
        self.epoch
    }

    /// Sets the smallest lease term that some worker may rely on. Call it before
    /// `Input::BecameLeader`: expiries that were proposed with a shorter term would still count.
    pub fn set_min_term(&mut self, term_ms: u64) {
        self.times.term_ms = self.times.term_ms.max(term_ms);
    }

    /// In how many milliseconds `Input::Tick` may have an effect. `None` if only other inputs can.
    pub fn next_tick_in(&self, mono: u64, now: Timestamp) -> Option<u64> {
        self.epoch?;
        let has_failed = self.paused_until > mono || !self.failed_expiries.is_empty();
        let expiries = [
            self.sessions.next_expiry(self.times.term_ms),
            self.view.next_expiry(),
            has_failed.then_some(mono),
            self.demand_due(),
            self.view.next_trial(),
        ];
        let expiries = expiries.into_iter().flatten();
        let expiry = expiries.min().map(|at| at.saturating_sub(mono));
        let due = self.next_due().map(|at| at.0.saturating_sub(now.0));
        let next = expiry.into_iter().chain(due).min()?;
        Some(next.max(self.paused_until.saturating_sub(mono)))
    }

    /// When something falls due next, on the group clock.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.view.next_due(self.firing >= self.firing_max())
    }

    /// When a limit or a schedule falls due next. `next_due` also has the deadlines that runs have given up.
    pub fn next_due_outside_runs(&self) -> Option<Timestamp> {
        self.view.next_due(true)
    }

    /// Handles one input, and returns what the node has to do. This is a step of the state machine,
    /// not of a workflow.
    pub fn handle_input(&mut self, input: Input, mono: u64, now: Timestamp) -> Vec<Output> {
        self.take_input(input, mono);
        if self.epoch.is_some() && mono >= self.paused_until {
            self.propose_due_commands(mono, now);
            self.send_demand(mono);
        }
        std::mem::take(&mut self.outputs)
    }

    /// Handles a sign of life of a worker, and leaves what is due to the next input. So nothing expires while other
    /// heartbeats wait behind this one.
    pub fn handle_sign_of_life(&mut self, input: Input, mono: u64) -> Vec<Output> {
        self.take_input(input, mono);
        std::mem::take(&mut self.outputs)
    }

    fn take_input(&mut self, input: Input, mono: u64) {
        self.is_demand_outdated |= !matches!(input, Input::Tick);
        match input {
            Input::Rebuild { view, sessions } => self.rebuild(*view, &sessions, mono),
            Input::ReloadRun(id, run) => self.view.reload_run(&id, run.as_deref(), mono),
            Input::Effects(effects) => {
                for effect in effects {
                    self.handle_effect(effect, mono);
                }
            }
            Input::BecameLeader(epoch) => self.begin_epoch(epoch, mono),
            Input::LostLeadership => self.end_epoch(),
            Input::Tick => {}
            Input::StreamOpened(session) => {
                self.sessions.open(session, mono);
                self.reoffer(session);
                self.view.match_queues_of(session);
            }
            Input::KeyLimited { session, workflows } => {
                self.sessions.limit_to(session, workflows);
            }
            Input::StreamClosed(session) => self.sessions.close(session),
            Input::Draining(session) => self.sessions.drain(session),
            Input::Heartbeat {
                session,
                number,
                ack_age_ms,
            } => self.handle_heartbeat(session, number, ack_age_ms, mono),
            Input::Credit {
                session,
                drives,
                steps,
            } => {
                self.sessions.grant_credit(session, drives, steps);
                self.view.match_queues_of(session);
            }
            Input::UnusedDrives(session, unused) => self.set_unused_drives(session, unused),
            Input::Polled {
                session,
                held,
                steps,
            } => self.handle_poll(session, &held, steps, mono),
            Input::AttemptAlive(fence) => self.view.record_heartbeat(fence, mono),
            Input::AttemptGivenUp(session, fence) => {
                self.view.give_up_attempt(session, fence, mono);
            }
            Input::Stalled {
                session,
                is_stalled,
            } => self.view.set_stalled(session, is_stalled),
            Input::Delayed(session) => self.handle_delay(session, mono),
            Input::RunStarting { run, workflow } => {
                self.grant_early(|view, sessions| {
                    view.match_starting_run(sessions, &run, &workflow)
                });
            }
            Input::RunWaking(run) => {
                self.grant_early(|view, sessions| view.match_waking_run(sessions, &run));
            }
            Input::ExpiredRuns(runs) => self.collect(runs),
            Input::CommandDone { id, outcome } => self.handle_outcome(id, outcome, mono),
        }
    }

    fn set_unused_drives(&mut self, session: SessionId, unused: u64) {
        // The worker cannot know of the grants that are not committed yet.
        let proposed = self.proposals.values().filter(|proposal| {
            matches!(proposal, Proposal::Grant(_, credit) if credit.is_drive_of(session))
        });
        let free = unused.saturating_sub(proposed.count() as u64);
        self.sessions.set_free_drives(session, free);
        self.view.match_queues_of(session);
    }

    fn handle_outcome(&mut self, id: u64, outcome: CommandOutcome, mono: u64) {
        let Some(proposal) = self.proposals.remove(&id) else {
            return;
        };
        let has_failed = outcome.has_failed();
        if has_failed {
            self.paused_until = mono + RETRY_AFTER_MS;
        }
        match proposal {
            Proposal::Grant(work, credit) => {
                if matches!(
                    outcome,
                    CommandOutcome::NothingToDo | CommandOutcome::Refused
                ) {
                    self.sessions.return_credit(credit);
                }
                self.view.release(&work);
            }
            Proposal::Admit(limit) => {
                let limits = &mut self.view.limits;
                limits.finish_check(&limit, outcome.leaves_work());
            }
            Proposal::ExpireSession(session) => {
                if has_failed {
                    // Proposed again after a pause. Without a leader it would fail again at once.
                    self.failed_expiries.insert(session);
                } else if outcome == CommandOutcome::More {
                    self.expire_session(session);
                }
            }
            Proposal::ExpireLease(fence) => {
                if has_failed {
                    self.view.record_heartbeat(fence, mono); // it expires again later
                }
            }
            Proposal::FireDue => {
                self.firing = self.firing.saturating_sub(1);
                self.is_behind = outcome == CommandOutcome::More;
                if outcome.leaves_work() {
                    self.view.add_deadline(AT_ONCE);
                }
            }
            Proposal::RunSchedule(schedule) => {
                self.view.schedules.finish();
                if has_failed {
                    self.view.schedules.retry(schedule);
                }
            }
            Proposal::Collect(runs) => {
                self.is_collecting = false;
                if outcome == CommandOutcome::More {
                    self.collect(runs);
                }
            }
        }
    }

    /// Proposes everything that the clocks and the changes so far call for.
    fn propose_due_commands(&mut self, mono: u64, now: Timestamp) {
        self.view.reconsider_avoided_workers(mono);
        for session in std::mem::take(&mut self.failed_expiries) {
            self.expire_session(session);
        }
        for session in self.sessions.take_expired(mono, self.times.term_ms) {
            if self.view.has_session(session) {
                self.expire_session(session);
            } else {
                self.sessions.remove(session);
            }
        }
        for (work, fence) in self.view.take_expired_leases(mono) {
            let command = match work {
                Work::Run(run) => ExpireLeases::Drive { run, fence },
                Work::Step(..) | Work::Undo(..) => ExpireLeases::Attempt { work, fence },
            };
            let command = LeaderCommand::ExpireLeases(command);
            self.propose(Proposal::ExpireLease(fence), command);
        }
        self.fire_due(now);
        for limit in self.view.limits.take_due(now) {
            let command = LeaderCommand::AdmitWaiters(AdmitWaiters {
                limit: limit.clone(),
                waiters: Vec::new(), // the node adds them, because it can read the rows
            });
            self.propose(Proposal::Admit(limit), command);
        }
        for schedule in self.view.schedules.take_due(now) {
            let command = LeaderCommand::RunSchedule(RunSchedule {
                schedule: schedule.clone(),
                passed: None, // the node adds it, because it knows the time zones
            });
            self.propose(Proposal::RunSchedule(schedule), command);
        }
        let max_grants = PROPOSALS_MAX.saturating_sub(self.proposals.len());
        let grants = self
            .view
            .match_ready_work(&mut self.sessions, max_grants, now);
        for (grant, credit) in grants {
            self.grant_lease(grant, credit);
        }
    }

    fn firing_max(&self) -> usize {
        if self.is_behind { FIRING_MAX } else { 1 }
    }

    fn fire_due(&mut self, now: Timestamp) {
        if self.firing >= self.firing_max() || !self.view.take_passed_deadlines(now) {
            return;
        }
        while self.firing < self.firing_max() {
            self.firing += 1;
            let command = LeaderCommand::FireDue {
                up_to: now,
                max_runs: max_runs_per_command(),
            };
            self.propose(Proposal::FireDue, command);
        }
    }

    /// Proposes a lease right behind the command that starts or wakes its run, which saves the run one commit. If
    /// the run is not ready after that command, the grant has no effect.
    fn grant_early(
        &mut self,
        choose: impl FnOnce(&mut LeaderView, &mut Sessions) -> Option<(GrantLease, UsedCredit)>,
    ) {
        if self.epoch.is_some()
            && self.proposals.len() < PROPOSALS_MAX
            && let Some((grant, credit)) = choose(&mut self.view, &mut self.sessions)
        {
            self.grant_lease(grant, credit);
        }
    }

    fn grant_lease(&mut self, grant: GrantLease, credit: UsedCredit) {
        let proposal = Proposal::Grant(grant.work.clone(), credit);
        self.propose(proposal, LeaderCommand::GrantLease(grant));
    }

    fn expire_departed_sessions(&mut self) {
        for session in self.view.departed_sessions() {
            self.expire_session(session);
        }
    }

    fn expire_session(&mut self, session: SessionId) {
        let command = LeaderCommand::ExpireLeases(ExpireLeases::Session {
            session,
            max_runs: max_runs_per_command(),
        });
        self.propose(Proposal::ExpireSession(session), command);
    }

    /// Has one such command in progress at a time, because nothing waits for it.
    fn collect(&mut self, runs: CollectExpiredRuns) {
        if self.epoch.is_some() && !self.is_collecting {
            self.is_collecting = true;
            let command = LeaderCommand::CollectExpiredRuns(runs.clone());
            self.propose(Proposal::Collect(runs), command);
        }
    }

    fn propose(&mut self, proposal: Proposal, command: LeaderCommand) {
        let id = self.next_id;
        self.next_id += 1;
        self.proposals.insert(id, proposal);
        self.outputs.push(Output::Propose { id, command });
    }
}

fn max_runs_per_command() -> u32 {
    u32::try_from(bounds::RUNS_PER_COMMAND_MAX).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
