//! The last part of some histories, with entities, the requests that workflows send, and named keys.
//!
//! It comes after the first part, so that a seed still finds there what it has found before.
//!
//! The invariants know the state of a run only before and after an entry. So an entry of this part has only one command
//! before the proposals of the leader, or only requests of callers.

mod bad_deploys;
mod handlers;
mod operators;
mod ordered_relay;
mod relay;
pub(super) mod second_tries;
mod senders;

use std::collections::BTreeMap;

use holdfast_scheduler::{
    bounds,
    effect::Needs,
    entry::{
        Attach, ClientCommand, Command, EntitySpec, GrantLease, IfEnded, LeaderCommand,
        RepairEntity, RunOrder, SendRequest, Start, StepSpec, WithdrawRequest, Work,
    },
    ids::{Name, OperationNo, Protocol, RunId, SessionId, Version},
    reply::Reply,
    rows::TypedRows,
};

use super::{
    super::{accounts, violation::Violation},
    Generator, attach, name, payload, remember,
};

const ROUNDS: u32 = 150;
/// Only version 2 has the last one.
const HANDLERS: [&str; 4] = ["deposit", "withdraw", "close", "bonus"];

/// The state of this part.
#[derive(Debug, Default)]
pub(super) struct Entities {
    has_begun: bool,
    /// How many of the requests meet a mistake of the code.
    mistakes_percent: u64,
    /// The worker that gets most of the work.
    worker: SessionId,
    /// What the last driver of each entity has got with its lease.
    offers: BTreeMap<RunId, handlers::Offer>,
    /// The steps that runs have requested. After a restart they mostly request the same again.
    steps: BTreeMap<(RunId, OperationNo), StepSpec>,
    /// The next or the last correction of a state.
    correction: Option<RepairEntity>,
    relay: relay::Relay,
    /// `None` before the part with second tries.
    programs: Option<second_tries::Programs>,
}

impl Generator {
    pub fn add_part_with_entities(&mut self) -> Result<(), Violation> {
        self.entities.has_begun = true;
        self.delete_schedules()?;
        let operators = *self.dice.pick(&[2, 8, 16]);
        for _ in 0..ROUNDS {
            self.keep_worker()?;
            match self.dice.weighted(&[25, 35, 25, 10, operators]) {
                0 => self.add_entry()?,
                1 => self.work()?,
                2 => self.relay_with_faults()?,
                3 => self.call()?,
                _ => self.operate()?,
            }
        }
        if self.dice.chance(8) {
            self.flood_account()?;
        }
        if self.dice.chance(20) {
            self.finish_all_runs()?;
        }
        if self.dice.chance(40) {
            self.add_bad_deploys()?;
        }
        if self.dice.chance(60) {
            self.add_second_tries()?;
        } else {
            self.add_ordered_deliveries()?;
        }
        Ok(())
    }

    pub(in crate::core_simulation) fn has_entities(&self) -> bool {
        self.entities.has_begun
    }

    /// In this part, a worker also serves both versions of the accounts.
    pub(in crate::core_simulation) fn with_accounts(&self, mut worker: Attach) -> Attach {
        if !self.has_entities() {
            return worker;
        }
        worker.protocol = Protocol::ENTITIES;
        for (version, idle_timeout) in [(1, None), (2, Some(accounts::IDLE_TIMEOUT))] {
            let (workflow, version) = (name(accounts::WORKFLOW), Version(version));
            let spec = EntitySpec {
                handlers: handlers_of(version),
                idle_timeout,
                remember_ids: None,
            };
            worker.workflows.push((workflow.clone(), version));
            worker.entities.push((workflow, version, spec));
        }
        worker
    }

    fn keep_worker(&mut self) -> Result<(), Violation> {
        let session = self.group().rows().session(self.entities.worker);
        if matches!(session, Ok(Some(session)) if !session.leaving) {
            return Ok(());
        }
        let process = format!("bank{}", self.group().next_index());
        let attach = ClientCommand::Attach(self.with_accounts(attach(&process, None)));
        if let Reply::Attached { session, .. } = self.apply_client_command(attach)? {
            self.entities.worker = session;
        }
        Ok(())
    }

    /// A request needs many commands in the right order, which the random entries alone seldom have.
    fn work(&mut self) -> Result<(), Violation> {
        let ready = self.group().indexes().ready.work();
        let ready: Vec<Work> = ready.keys().collect();
        if let Some(work) = self.dice.choose(&ready) {
            self.grant_if_ready(work.clone())?;
        }
        if self.dice.chance(80)
            && let Some(advance) = self.advance()
        {
            self.apply_client_command(ClientCommand::Advance(advance))?;
        }
        if let Some(report) = self.report().filter(|_| self.dice.chance(60)) {
            self.apply_client_command(ClientCommand::Report(report))?;
        }
        Ok(())
    }

    fn grant_if_ready(&mut self, work: Work) -> Result<(), Violation> {
        let Some(ready) = self.group().indexes().ready.work().get(&work) else {
            return Ok(());
        };
        let session = match ready.class.needs {
            Needs::Session(session) => session,
            Needs::Workflow(..) | Needs::Step { .. } => self.entities.worker,
        };
        let grant = GrantLease {
            work,
            session,
            free_slots: 4,
        };
        self.apply_leader_command(LeaderCommand::GrantLease(grant))
            .map(drop)
    }

    /// A client starts a run, or sends, repeats or withdraws a request to an account.
    fn call(&mut self) -> Result<(), Violation> {
        let earlier = self.dice.choose(&self.sent_requests).cloned();
        let command = match (self.dice.below(10), earlier) {
            (0..3, _) => ClientCommand::Start(Start {
                if_ended: IfEnded::NewGeneration,
                ..self.start()
            }),
            (3, Some(earlier)) => ClientCommand::SendRequest(earlier),
            (4..6, Some(SendRequest { run, id, .. })) => {
                ClientCommand::WithdrawRequest(WithdrawRequest {
                    run,
                    id,
                    try_number: 0,
                })
            }
            _ => {
                let (account, handler) = (self.random_account(), self.random_handler());
                let request = self.request_to_account(&account, handler);
                remember(&mut self.sent_requests, request.clone());
                ClientCommand::SendRequest(request)
            }
        };
        self.apply_client_command(command).map(drop)
    }

    /// Lets an account handle so many requests that it deletes a part of its history.
    fn flood_account(&mut self) -> Result<(), Violation> {
        let account = self.random_account();
        for _ in 0..2 {
            let requests = (0..bounds::HISTORY_REQUESTS_MIN).map(|_| {
                let request = self.request_to_account(&account, name("deposit"));
                Command::Client(ClientCommand::SendRequest(request))
            });
            let requests = requests.collect();
            self.apply_commands(requests)?;
            for _ in 0..4 {
                self.grant_if_ready(Work::Run(account.clone()))?;
                if let Ok(Some(run)) = self.group().rows().run(&account) {
                    self.complete_work(&run)?;
                }
            }
        }
        Ok(())
    }

    fn request_to_account(&mut self, account: &RunId, handler: Name) -> SendRequest {
        let start = Start {
            run: account.clone(),
            workflow: name(accounts::WORKFLOW),
            input: payload("null"),
            signal: None,
            request: None,
            timeout: None,
            // An entity would keep a serial key forever.
            order: RunOrder::default(),
            ..self.start()
        };
        SendRequest {
            input: payload(&self.dice.between(1, 99).to_string()),
            start: Some(Box::new(start)),
            ..self.request_to(account, handler)
        }
    }

    fn random_account(&mut self) -> RunId {
        RunId::from_stored(accounts::IDS[self.dice.weighted(&[4, 3, 1])])
    }

    fn random_handler(&mut self) -> Name {
        if self.dice.chance(3) {
            return name("unknown");
        }
        name(HANDLERS[self.dice.weighted(&[12, 5, 1, 2])])
    }
}

fn handlers_of(version: Version) -> Vec<Name> {
    let count = HANDLERS.len() - usize::from(version == Version(1));
    HANDLERS[..count].iter().copied().map(name).collect()
}
