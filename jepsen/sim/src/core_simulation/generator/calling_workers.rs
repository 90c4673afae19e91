//! The last part of some histories, with a worker that makes single calls, and the code that answers them in a node.
//!
//! It comes after the first part, so that a seed still finds there what it has found before.

use std::collections::BTreeSet;

use holdfast_codec::wire::steps;
use holdfast_proto::v1;
use holdfast_scheduler::{
    effect::Needs,
    entry::{Attach, Certainty, ClientCommand, GrantLease, LeaderCommand, ReturnLeases, Work},
    ids::{Fence, OperationNo, RunId, SessionId},
    leader::{Claims, HeartbeatCall},
    reply::Reply,
    rows::{Fault, TypedRows},
    time::Millis,
};

use super::{
    super::{
        coverage::Milestone,
        swarm::Action,
        violation::{Violation, require},
    },
    Generator, attach,
};

const ROUNDS: u32 = 80;
const TERM: Millis = Millis(1_000);

/// A worker, and what the leader knows of it.
#[derive(Debug, Default)]
struct CallingWorker {
    session: SessionId,
    /// The leases that it has got in replies, and not dropped.
    received: BTreeSet<Fence>,
    /// Those that it has ever named. It begins a step as soon as it has the answer.
    named: BTreeSet<Fence>,
    claims: Claims,
}

impl Generator {
    pub fn add_part_with_calling_worker(&mut self) -> Result<(), Violation> {
        (self.swarm.queued_percent, self.swarm.uncertain_percent) = (70, 50);
        self.swarm.panics_per_mille = 0;
        let mut worker = CallingWorker::default();
        for _ in 0..ROUNDS {
            self.keep_session(&mut worker)?;
            match self.dice.weighted(&[10, 35, 20, 25, 6, 4]) {
                0 => self.add_entry()?,
                1 => self.make_steps(worker.session)?,
                2 => self.ask_for_steps(&mut worker)?,
                3 => self.send_heartbeat(&mut worker)?,
                4 => self.leave(&mut worker)?,
                _ => {
                    self.change_leader()?;
                    worker.claims = Claims::default();
                }
            }
        }
        Ok(())
    }

    fn keep_session(&mut self, worker: &mut CallingWorker) -> Result<(), Violation> {
        let session = self.group().rows().session(worker.session);
        // A random entry may have attached it again with workflows, which a worker that makes calls never has.
        if matches!(session, Ok(Some(session)) if !session.leaving && session.workflows.is_empty())
        {
            return Ok(());
        }
        worker.claims.forget(worker.session);
        worker.received.clear();
        let process = format!("calls{}", self.group().next_index());
        let attach = Attach {
            workflows: Vec::new(),
            ..attach(&process, None)
        };
        let reply = self.apply_client_command(ClientCommand::Attach(attach))?;
        if let Reply::Attached { session, .. } = reply {
            worker.session = session;
        }
        Ok(())
    }

    /// Lets other workers drive runs, and grants the steps that are ready to this one.
    fn make_steps(&mut self, session: SessionId) -> Result<(), Violation> {
        let start = self.client_command(Action::Start);
        self.apply_client_command(start)?;
        if let Some(grant) = self.grant() {
            self.apply_leader_command(grant)?;
        }
        if let Some(advance) = self.advance() {
            self.check_held_results(&advance.run)?;
            self.apply_client_command(ClientCommand::Advance(advance))?;
        }
        let ready = self.group().indexes().ready.work().iter();
        let steps = ready.filter(|(_, ready)| matches!(ready.class.needs, Needs::Step { .. }));
        let steps: Vec<Work> = steps.map(|(work, _)| work).take(3).collect();
        for work in steps {
            let grant = GrantLease {
                work,
                session,
                free_slots: 0,
            };
            self.apply_leader_command(LeaderCommand::GrantLease(grant))?;
        }
        Ok(())
    }

    /// The Advance of a run that is far ahead may be held back for any time.
    fn check_held_results(&self, id: &RunId) -> Result<(), Violation> {
        let Some(run) = self.group().rows().run(id).map_err(fault)? else {
            return Ok(());
        };
        for (number, step) in run.steps() {
            let has_deadline = step.timeout.is_some() || step.heartbeat.is_some();
            require!(
                !(has_deadline && step.attempts.lease().is_some() && run.can_wait_for_results()),
                "claims",
                "the result of step {number} of run {id} may be held back until its lease ends"
            );
        }
        Ok(())
    }

    fn ask_for_steps(&mut self, worker: &mut CallingWorker) -> Result<(), Violation> {
        let leases = self.leases_of(worker.session);
        let new: Vec<Fence> = leases.difference(&worker.received).copied().collect();
        let free_slots = 1 + self.dice.index(3);
        // The leader offers a lease again at each poll.
        let offered = new
            .iter()
            .flat_map(|fence| [fence; 2])
            .map(|fence| v1::Execute {
                fence: fence.number(),
                ..v1::Execute::default()
            });
        let reply = steps::lease_reply(offered, free_slots as u64);
        let given = reply.assignments.iter();
        let given: Vec<Fence> = given.map(|step| Fence::from_wire(step.fence)).collect();
        require!(
            given == new[..free_slots.min(new.len())],
            "claims",
            "a worker with {free_slots} free slots gets {given:?} of the leases {new:?}"
        );
        // Some replies are lost.
        if self.dice.chance(70) {
            worker.received.extend(given);
        }
        Ok(())
    }

    fn send_heartbeat(&mut self, worker: &mut CallingWorker) -> Result<(), Violation> {
        let time = Millis(self.dice.below(2 * TERM.0));
        self.pass_time(time)?;
        // It drops a step whose report it takes for delivered.
        worker.received.retain(|_| self.dice.chance(85));
        let named: Vec<Fence> = worker.received.iter().copied().collect();
        worker.named.extend(&named);
        let call = self.heartbeat_call(worker.session, &named);
        let unclaimed = worker.claims.note_heartbeat(call, TERM, self.now);
        let Some(returned) = unclaimed.into_command(self.group().rows()).map_err(fault)? else {
            return Ok(());
        };
        self.reach(Milestone::UnclaimedReturned);
        for (run, operation, fence) in &returned.steps {
            require!(
                !named.contains(fence) && !self.is_at_most_once(run, *operation)?,
                "claims",
                "step {operation} of run {run} is taken from a worker that is alive"
            );
        }
        self.give_back(worker, returned)
    }

    /// It stops some of its steps without a report, and still names the others.
    fn leave(&mut self, worker: &mut CallingWorker) -> Result<(), Violation> {
        let stays = self.dice.chance(40);
        worker.received.retain(|_| stays && self.dice.chance(50));
        let named: Vec<Fence> = worker.received.iter().copied().collect();
        worker.named.extend(&named);
        let before = self.leases_of(worker.session);
        let call = self.heartbeat_call(worker.session, &named);
        for returned in worker.claims.note_leaving(call) {
            for (run, operation, fence) in returned.steps.iter().filter(|_| !returned.unbegun) {
                require!(
                    worker.named.contains(fence) || fence.log_index().0 < self.epoch.0,
                    "claims",
                    "step {operation} of run {run} counts as begun, but was never claimed"
                );
            }
            self.give_back(worker, returned)?;
        }
        let after = self.leases_of(worker.session);
        let kept: Vec<_> = before.intersection(&after).collect();
        require!(
            kept.iter().all(|fence| named.contains(fence)),
            "claims",
            "a leaving worker names {named:?}, but keeps {kept:?}"
        );
        Ok(())
    }

    fn give_back(
        &mut self,
        worker: &CallingWorker,
        returned: ReturnLeases,
    ) -> Result<(), Violation> {
        if returned.unbegun {
            let mut fences: BTreeSet<Fence> = returned.steps.iter().map(|step| step.2).collect();
            fences.extend(
                returned
                    .rest_of
                    .iter()
                    .flat_map(|rest| self.leases_of(*rest)),
            );
            let begun: Vec<_> = fences.intersection(&worker.named).collect();
            require!(
                begun.is_empty(),
                "claims",
                "the steps with the leases {begun:?} may have begun, and are returned as unbegun"
            );
            if !fences.is_empty() {
                self.reach(Milestone::UnbegunReturned);
            }
        }
        let command = ClientCommand::ReturnLeases(returned);
        self.apply_client_command(command).map(drop)
    }

    fn heartbeat_call<'a>(&'a self, session: SessionId, named: &'a [Fence]) -> HeartbeatCall<'a> {
        HeartbeatCall {
            session,
            named,
            epoch: Some(self.epoch),
            indexes: self.group().indexes(),
        }
    }

    fn leases_of(&self, session: SessionId) -> BTreeSet<Fence> {
        let leases = self.group().indexes().leases.get(&session);
        leases
            .into_iter()
            .flatten()
            .map(|(fence, _)| *fence)
            .collect()
    }

    fn is_at_most_once(&self, run: &RunId, operation: OperationNo) -> Result<bool, Violation> {
        let run = self.group().rows().run(run).map_err(fault)?;
        let step = run.as_ref().and_then(|run| run.step(operation));
        Ok(step.is_some_and(|step| step.certainty == Certainty::AtMostOnce))
    }
}

fn fault(Fault(text): Fault) -> Violation {
    Violation::new("fault", text)
}
