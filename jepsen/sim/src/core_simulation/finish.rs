//! Lets every run end: workers complete their work, leaders do theirs, and people resume held runs.

use std::{collections::BTreeMap, sync::Arc};

use holdfast_scheduler::{
    effect::Needs,
    entry::{
        AdmitWaiters, Advance, AttemptOutcome, ChangeRun, ClientCommand, Command, GrantLease,
        LeaderCommand, OperationKind, PauseWorkflow, Report, ReturnLeases, RunAction, Signal,
        StepResult, Work,
    },
    ids::{Fence, Name, OperationNo, Protocol, RequestId, SessionId, Version},
    large_payload,
    reply::{Rejected, Reply},
    time::Millis,
    values::run::{Mode, Run},
};

use super::{
    Event, Violation,
    coverage::Milestone,
    generator::{
        Generator, LATE_WORKFLOW, attach, name, payload,
        worker_commands::{next_advance, next_operations},
    },
    node_events::proposal_result,
};

/// Every run has to end within this many rounds.
const ROUNDS_MAX: u32 = 400;
/// New workers connect after this many rounds, in case the last ones have left.
const ROUNDS_PER_WORKER: u32 = 25;
/// The queues on which steps and undos wait.
const QUEUES: [&str; 2] = ["q", "elsewhere"];

impl Generator {
    fn resume_workflows(&mut self) -> Result<(), Violation> {
        let registry = &self.group().indexes().registry;
        for workflow in registry.paused_workflows().clone() {
            self.apply_client_command(ClientCommand::PauseWorkflow(PauseWorkflow {
                workflow,
                is_paused: false,
                request: None,
            }))?;
        }
        Ok(())
    }

    /// Continues the history without faults until every run has ended, and every request has its outcome.
    pub fn finish_all_runs(&mut self) -> Result<(), Violation> {
        (
            self.swarm.panics_per_mille,
            self.swarm.wrong_epochs_per_mille,
        ) = (0, 0);
        self.heal_nodes()?;
        self.delete_schedules()?;
        self.resume_workflows()?;
        let mut sessions = BTreeMap::new();
        for round in 0..ROUNDS_MAX + self.rounds_to_catch_up() {
            if self.open_runs().iter().all(|run| is_idle_entity(run)) && self.outgoing().is_empty()
            {
                self.reach(Milestone::AllRunsFinished);
                return Ok(());
            }
            if round % ROUNDS_PER_WORKER == 0 {
                for queue in QUEUES {
                    sessions.insert(name(queue), self.attach_last_worker(queue, round)?);
                }
            }
            self.pass_time(Millis(30_000))?;
            if self.has_entities() {
                self.relay_without_faults()?;
                self.free_stuck_senders(round)?;
            }
            self.resume_held_runs(round)?;
            self.confirm_stops()?;
            if self.has_leaders() {
                self.apply_proposals()?;
            } else {
                self.do_leader_work(&sessions)?;
            }
            for run in self.open_runs() {
                self.complete_work(&run)?;
            }
        }
        let describe = |run: &Arc<Run>| {
            let (id, status, source) = (&run.id, run.status(), run.wake_source());
            let (ready, leases) = (run.ready_work(), run.leases());
            format!(
                "{id} is {status:?}, wake source {source:?}, ready {ready:?}, leased {leases:?}"
            )
        };
        let open: Vec<String> = self.open_runs().iter().map(describe).collect();
        let description = format!("these runs did not end: {}", open.join("; "));
        Err(Violation::new("L2", description))
    }

    /// A real leader moves its own clock together with the group clock. The simulated ones do not follow random jumps, so
    /// nothing is due for them until their clocks have caught up, by 10 s or more in each round.
    fn rounds_to_catch_up(&self) -> u32 {
        if !self.has_leaders() {
            return 0;
        }
        let behind = self.now.since(self.history.nodes.now());
        u32::try_from(behind.0 / 10_000).expect("a history has few jumps")
    }

    fn attach_last_worker(&mut self, queue: &str, round: u32) -> Result<SessionId, Violation> {
        let mut worker = attach(&format!("last{round}-{queue}"), None);
        worker.queue = name(queue);
        let late = [1, 2].map(|version| (name(LATE_WORKFLOW), Version(version)));
        worker.workflows.extend(late);
        worker.protocol = large_payload::PROTOCOL;
        let worker = self.with_accounts(self.with_event_workflows(worker));
        match self.apply_client_command(ClientCommand::Attach(worker))? {
            Reply::Attached { session, .. } => Ok(session),
            other => {
                let description = format!("a new worker got the reply {other:?}");
                Err(Violation::new("L2", description))
            }
        }
    }

    fn resume_held_runs(&mut self, round: u32) -> Result<(), Violation> {
        let is_held =
            |run: &&Arc<Run>| matches!(run.mode, Mode::Paused { .. } | Mode::Quarantined { .. });
        for run in self.open_runs().iter().filter(is_held) {
            self.apply_client_command(RunAction::Resume.command(ChangeRun {
                run: run.id.clone(),
                reason: String::new(),
                request: RequestId::from_stored(&format!("end{round}")),
                choice: None,
            }))?;
        }
        Ok(())
    }

    fn confirm_stops(&mut self) -> Result<(), Violation> {
        let stopped = self.stopping_attempts();
        if !stopped.is_empty() {
            self.apply_client_command(ClientCommand::ReturnLeases(ReturnLeases {
                stopped,
                ..ReturnLeases::default()
            }))?;
        }
        Ok(())
    }

    /// Applies what the scheduling code of the leader proposes.
    fn apply_proposals(&mut self) -> Result<(), Violation> {
        for _ in 0..6 {
            let proposals = self.proposals()?;
            if proposals.is_empty() {
                return Ok(());
            }
            let (ids, commands): (Vec<_>, Vec<_>) = proposals.into_iter().unzip();
            let commands = commands.into_iter().map(Command::Leader).collect();
            let replies = self.apply_commands(commands)?;
            for (id, reply) in ids.into_iter().zip(&replies) {
                let event = proposal_result(id, Some(reply));
                self.history.play(Event::Node(event))?;
            }
        }
        Ok(())
    }

    /// Does what a leader would do, and gives all work of a queue to one session.
    fn do_leader_work(&mut self, sessions: &BTreeMap<Name, SessionId>) -> Result<(), Violation> {
        let up_to = self.now;
        let at_most = 100;
        self.apply_leader_command(LeaderCommand::FireDue {
            up_to,
            max_runs: at_most,
        })?;
        let due = self.next_admissions.iter().filter(|(_, at)| **at <= up_to);
        let due: Vec<_> = due.map(|(limit, _)| limit.clone()).collect();
        for limit in due {
            self.next_admissions.remove(&limit);
            let waiters = Vec::new();
            self.apply_leader_command(LeaderCommand::AdmitWaiters(AdmitWaiters {
                limit,
                waiters,
            }))?;
        }
        let all_ready = self.group().indexes().ready.work().clone();
        for (work, ready) in all_ready.iter() {
            let session = match &ready.class.needs {
                Needs::Session(session) => *session,
                Needs::Step { queue, .. } => sessions[queue],
                Needs::Workflow(..) => sessions[&name(QUEUES[0])],
            };
            self.apply_leader_command(LeaderCommand::GrantLease(GrantLease {
                work,
                session,
                free_slots: 10,
            }))?;
        }
        Ok(())
    }

    /// Completes all leased work of a run, and its workflow function once no step is open.
    pub(super) fn complete_work(&mut self, run: &Run) -> Result<(), Violation> {
        if let (Some(drive), Some(number)) = (run.driver.lease, next_advance(run)) {
            let local = run.steps().filter(|(_, step)| step.is_local());
            let results = local.filter_map(|(operation, step)| {
                Some(done(operation, step.attempts.lease()?.fence))
            });
            let is_last = run.steps().next().is_none() && run.is_live();
            let end = match run.entity {
                _ if !is_last => None,
                Some(_) => self.end_requests(run),
                None => Some(OperationKind::Complete(payload("done"))),
            };
            self.apply_client_command(ClientCommand::Advance(Advance {
                run: run.id.clone(),
                fence: drive.fence,
                number,
                seen: drive.delivery,
                results: results.collect(),
                operations: next_operations(run, end.into_iter().collect()),
                free_slots: 10,
                failure: None,
                protocol: Protocol::FIRST,
                unreadable: Vec::new(),
                warnings: Vec::new(),
                more: false,
                receives: Vec::new(),
                upgrades: false,
                has_had_effect: false,
            }))?;
        }
        for (work, lease) in run.leases() {
            if let Work::Step(run, operation) | Work::Undo(run, operation) = work {
                let result = done(operation, lease.fence);
                self.apply_client_command(ClientCommand::Report(Report { run, result }))?;
            }
        }
        // The workflow function may be waiting for a signal or a request.
        let open = self.open_runs().into_iter().find(|open| open.id == run.id);
        if let Some(open) = open.filter(|open| open.is_live() && !open.is_between_requests()) {
            for signal in ["go", "stop"] {
                let id = self.unique_request();
                let payload = payload(id.as_str());
                self.apply_client_command(ClientCommand::Signal(Signal {
                    run: run.id.clone(),
                    name: name(signal),
                    id,
                    payload,
                }))?;
            }
            self.send_awaited_request(&open)?;
        }
        Ok(())
    }

    /// A run that is full of requests which it does not receive can only be cancelled.
    fn send_awaited_request(&mut self, run: &Run) -> Result<(), Violation> {
        let Some((_, names)) = run.receives().next() else {
            return Ok(());
        };
        let request = self.request_to(&run.id, names[0].clone());
        let reply = self.apply_client_command(ClientCommand::SendRequest(request))?;
        if matches!(reply, Reply::Rejected(Rejected::RequestOverflow { .. })) {
            let request = self.unique_request();
            self.apply_client_command(RunAction::Cancel.command(ChangeRun {
                run: run.id.clone(),
                reason: "it is full".to_owned(),
                request,
                choice: None,
            }))?;
        }
        Ok(())
    }
}

fn is_idle_entity(run: &Run) -> bool {
    run.is_between_requests() && run.open_requests.list.is_empty()
}

fn done(operation: OperationNo, fence: Fence) -> StepResult {
    StepResult {
        operation,
        fence,
        outcome: AttemptOutcome::Done(payload("ok")),
        traceback: String::new(),
        has_read_key: false,
    }
}
