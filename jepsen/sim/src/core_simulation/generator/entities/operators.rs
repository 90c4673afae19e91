//! What people do with accounts, and with the runs that send requests to them.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{
        ClientCommand, CompleteStep, Deploy, EntityRepair, RepairEntity, RestartPoint, RestartRun,
        RunAction, StatedOutcome, StepSelector,
    },
    ids::{RunId, Version},
    rows::TypedRows,
    values::{run::Run, step::Attempts},
    views,
};

use super::{Generator, Violation, accounts, name, payload};

impl Generator {
    pub(super) fn operate(&mut self) -> Result<(), Violation> {
        let (open, account) = (self.open_runs(), self.random_account());
        let Some(run) = self.dice.choose(&open) else {
            return self.restart(account, RestartPoint::Beginning);
        };
        match self.dice.below(20) {
            0..2 => self.change_run(RunAction::Cancel, run.id.clone()),
            2 => self.change_run(RunAction::Pause, account),
            3 => self.change_run(RunAction::Delete, account),
            4 => self.restart(account, RestartPoint::Beginning),
            5 => self.terminate_and_restart(run),
            6..8 => {
                let sender = open
                    .iter()
                    .rfind(|run| run.sent_requests().next().is_some());
                self.terminate_and_restart(sender.unwrap_or(run))
            }
            8..11 => self.correct_state(account),
            11..13 => self.refuse_request(account),
            13..15 => {
                let deploy = Deploy {
                    workflow: name(accounts::WORKFLOW),
                    version: Version(1 + self.dice.below_u32(2)),
                    request: self.unique_request(),
                };
                self.apply_client_command(ClientCommand::Deploy(deploy))
                    .map(drop)
            }
            15 => open
                .iter()
                .try_for_each(|run| self.complete_stuck_undo(run)),
            _ => {
                let mut held = open.iter().filter(|run| run.is_paused_or_quarantined());
                held.try_for_each(|run| self.change_run(RunAction::Resume, run.id.clone()))
            }
        }
    }

    fn terminate_and_restart(&mut self, run: &Run) -> Result<(), Violation> {
        self.change_run(RunAction::Terminate, run.id.clone())?;
        if self.dice.chance(60) {
            self.relay_without_faults()?;
        }
        match self.dice.below(10) {
            0 => Ok(()),
            1..8 if run.entity.is_none() => self.restart(run.id.clone(), RestartPoint::Failure),
            _ => self.restart(run.id.clone(), RestartPoint::Beginning),
        }
    }

    pub(super) fn restart(&mut self, run: RunId, from: RestartPoint) -> Result<(), Violation> {
        let request = self.unique_request();
        self.apply_client_command(ClientCommand::RestartRun(RestartRun { run, from, request }))
            .map(drop)
    }

    /// Reads a state, writes a correction, or does both. So some corrections are outdated or repeated.
    fn correct_state(&mut self, account: RunId) -> Result<(), Violation> {
        if self.dice.chance(65)
            && let Ok(Some(run)) = self.group().rows().run(&account)
            && let Some(entity) = &run.entity
        {
            let balance = accounts::balance(&accounts::stored_state(self.group().rows(), &account));
            let replace = EntityRepair::ReplaceState {
                state: payload(&(balance + accounts::CORRECTION_CENTS).to_string()),
                revision: entity.state.revision,
            };
            self.entities.correction = Some(self.repair(account, replace));
        }
        if let Some(correction) = self.entities.correction.clone()
            && self.dice.chance(65)
        {
            self.apply_client_command(ClientCommand::RepairEntity(correction))?;
        }
        Ok(())
    }

    fn refuse_request(&mut self, account: RunId) -> Result<(), Violation> {
        if let Ok(Some(run)) = self.group().rows().run(&account)
            && let Some(open) = self.dice.choose(&run.open_requests.list)
            && let Ok(Some(request)) = self.group().rows().open_request(&account, open.number)
        {
            let repair = self.repair(account, EntityRepair::RefuseRequest(request.id));
            self.apply_client_command(ClientCommand::RepairEntity(repair))?;
        }
        Ok(())
    }

    fn repair(&mut self, run: RunId, repair: EntityRepair) -> RepairEntity {
        RepairEntity {
            run,
            repair,
            reason: "by hand".to_owned(),
            request: self.unique_request(),
        }
    }

    /// Does what only a person can: completes refused undos, and ends runs that still wait for each other long after
    /// all timeouts. An undo has no timeout, and neither has a request that was received.
    pub(in crate::core_simulation) fn free_stuck_senders(
        &mut self,
        round: u32,
    ) -> Result<(), Violation> {
        for run in self.open_runs() {
            self.complete_stuck_undo(&run)?;
            if round % 20 == 19 && self.waits_for_itself(&run.id) {
                self.change_run(RunAction::Terminate, run.id.clone())?;
            }
        }
        Ok(())
    }

    fn waits_for_itself(&self, id: &RunId) -> bool {
        let open = self.open_runs();
        let (mut seen, mut left) = (BTreeSet::new(), vec![id.clone()]);
        while let Some(waiting) = left.pop() {
            let mut awaited = Vec::new();
            for run in &open {
                let parent = run.parent_run.as_ref();
                if run.id == waiting {
                    let receivers = views::awaited_runs(self.group().rows(), run);
                    awaited.extend(receivers.expect("memory can be read"));
                } else if parent.is_some_and(|parent| parent.run == waiting && !parent.detached) {
                    awaited.push(run.id.clone());
                }
            }
            left.extend(awaited.into_iter().filter(|run| seen.insert(run.clone())));
        }
        seen.contains(id)
    }

    fn complete_stuck_undo(&mut self, run: &Run) -> Result<(), Violation> {
        let mut undos = run.undos.iter();
        let Some(stuck) = undos.find(|undo| undo.attempts.as_ref().is_some_and(Attempts::is_held))
        else {
            return Ok(());
        };
        let complete = CompleteStep {
            run: run.id.clone(),
            step: StepSelector::Entry(stuck.operation),
            outcome: StatedOutcome::Done(Bytes::new()),
            by: "ada".to_owned(),
            reason: String::new(),
            request: self.unique_request(),
        };
        self.apply_client_command(ClientCommand::CompleteStep(complete))
            .map(drop)
    }
}
