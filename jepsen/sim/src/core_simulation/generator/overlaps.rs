//! The last part of some histories, with rules for starts that overlap, and workflows for runs in trouble.
//!
//! It comes after the first part, so that a seed still finds there what it has found before.
//!
//! The invariants know the state of a run only before and after an entry. So an entry of this part begins with its events
//! and the grants between them, and a setting or a deletion is alone in its entry.

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    entry::{
        Attach, ChangeRun, ClientCommand, Command, GrantLease, IfEnded, LeaderCommand,
        RestartPoint, RestartRun, RunAction, RunOrder, SetSetting, Start, StartOverlap, StorePart,
        Work,
    },
    ids::{Digest, PayloadId, Priority, Protocol, RunId, SerialKey, Version},
    time::Millis,
};

use super::{
    super::violation::Violation, Generator, LARGE_PAYLOAD, attach, name, payload,
    payloads::large_payload, sessions,
};

const ROUNDS: u32 = 70;
const ROUNDS_PER_WORKER: u32 = 20;
/// The workflows besides `order`.
const WORKFLOWS: [&str; 3] = ["export", "alarm", "page"];
const COLLECT: StartOverlap = StartOverlap::Collect {
    max_items: 4,
    max_wait: Millis(2_000),
};
const RULES: [StartOverlap; 6] = [
    StartOverlap::Skip,
    StartOverlap::Latest,
    StartOverlap::Cancel,
    StartOverlap::Debounce {
        quiet: Millis(500),
        max_wait: Millis(2_000),
    },
    COLLECT,
    COLLECT,
];

/// The state of this part.
#[derive(Debug, Default)]
pub(super) struct Events {
    /// The serial keys, each with the rule that most of its events have. Empty before this part.
    keys: Vec<(&'static str, StartOverlap)>,
    sent: Vec<Start>,
}

impl Generator {
    pub fn add_part_with_overlaps(&mut self) -> Result<(), Violation> {
        // Runs without a rule use the key `k` as well.
        let keys = ["a", "b", "k"].map(|key| (key, *self.dice.pick(&RULES)));
        self.events.keys = keys.to_vec();
        self.set_trouble_workflow("trouble.workflow", "alarm")?;
        for round in 0..ROUNDS {
            if round % ROUNDS_PER_WORKER == 0 {
                let worker = self.with_event_workflows(attach(&format!("events{round}"), None));
                self.apply_client_command(ClientCommand::Attach(worker))?;
            }
            self.sometimes_intervene()?;
            self.add_entry()?;
        }
        if self.dice.chance(10) {
            self.finish_all_runs()?;
        }
        Ok(())
    }

    pub(super) fn sends_events(&self) -> bool {
        !self.events.keys.is_empty()
    }

    /// In this part, the worker also serves the further workflows, and runs with lists.
    pub(in crate::core_simulation) fn with_event_workflows(&self, mut worker: Attach) -> Attach {
        if self.sends_events() {
            worker
                .workflows
                .extend(WORKFLOWS.map(|workflow| (name(workflow), Version(1))));
            worker.protocol = Protocol::COLLECTED_ITEMS;
        }
        worker
    }

    pub(super) fn commands_with_events(&mut self) -> Vec<Command> {
        let mut commands = Vec::new();
        for _ in 0..self.dice.below(3) {
            if self.dice.chance(40) {
                commands.extend(self.grant_to_newest_worker());
            } else {
                let start = self.event();
                commands.extend(parts_of(&start).map(Command::Client));
                commands.push(Command::Client(ClientCommand::Start(start)));
            }
        }
        if commands.is_empty() || self.dice.chance(70) {
            commands.push(self.next_remembered_command());
        }
        commands
    }

    fn grant_to_newest_worker(&mut self) -> Option<Command> {
        let ready = self.group().indexes().ready.work().keys();
        let runs: Vec<Work> = ready.filter(|work| matches!(work, Work::Run(_))).collect();
        Some(Command::Leader(LeaderCommand::GrantLease(GrantLease {
            work: self.dice.choose(&runs)?.clone(),
            session: sessions(self.group()).last()?.0,
            free_slots: 2,
        })))
    }

    /// A new event, or an earlier one: the same again, without its rule, or with another input.
    fn event(&mut self) -> Start {
        let earlier = self.dice.choose(&self.events.sent).cloned();
        let Some(mut start) = earlier.filter(|_| self.dice.chance(25)) else {
            let start = self.new_event();
            self.events.sent.push(start.clone());
            return start;
        };
        match self.dice.below(6) {
            0 => (start.order.overlap, start.request) = (None, None),
            1 => (start.input, start.digest) = (payload("0"), Digest(0)),
            _ => {}
        }
        start
    }

    fn new_event(&mut self) -> Start {
        let number = self.events.sent.len() as u64 + 1;
        let (key, mut rule) = self.events.keys[self.dice.weighted(&[6, 3, 1])];
        if self.dice.chance(8) {
            rule = *self.dice.pick(&RULES);
        }
        let input = if !(self.swarm.has_large_payloads() && self.dice.chance(15)) {
            payload(&number.to_string())
        } else if rule == COLLECT {
            Bytes::from_static(&LARGE_PAYLOAD[..bounds::INLINE_PAYLOAD_BYTES_MAX])
        } else {
            let digest = *self.dice.pick(&[7, 8]);
            PayloadId {
                digest,
                ..large_payload()
            }
            .reference()
        };
        Start {
            run: RunId::from_stored(&format!("e{number}")),
            workflow: name(if self.dice.chance(88) {
                "order"
            } else {
                "export"
            }),
            input,
            digest: Digest(number),
            at: None,
            timeout: (key == "b").then_some(Millis(5_000)),
            if_ended: IfEnded::ReturnResult,
            signal: None,
            order: RunOrder {
                serial_key: Some(SerialKey::from_stored(key)),
                priority: Priority(if self.dice.chance(5) { 5 } else { 0 }),
                overlap: Some(rule),
                ..RunOrder::default()
            },
            ..self.start()
        }
    }

    /// The other commands of people never choose the runs of events and notices, and random workers complete too few.
    fn sometimes_intervene(&mut self) -> Result<(), Violation> {
        let mut open = self.open_runs();
        match self.dice.below(30) {
            0 => {
                let setting = self
                    .dice
                    .pick_text(&["trouble.workflow", "trouble.workflow.order"]);
                let handler = self
                    .dice
                    .pick_text(&["alarm", "page", "export", "none", ""]);
                self.set_trouble_workflow(setting, handler)
            }
            1..4 => {
                use RunAction::{Cancel, Pause, Resume, Terminate};
                let action = *self.dice.pick(&[Cancel, Terminate, Pause, Resume, Resume]);
                if action == Resume {
                    open.retain(|run| run.is_paused_or_quarantined());
                }
                let run = self.dice.choose(&open);
                run.map_or(Ok(()), |run| self.change_run(action, run.id.clone()))
            }
            4..7 => self.delete_or_restart(),
            7..13 => {
                open.retain(|run| !run.leases().is_empty());
                let run = self.dice.choose(&open);
                run.map_or(Ok(()), |run| self.complete_work(run))
            }
            13..17 => {
                let fire = self.fire_due();
                self.apply_leader_command(fire).map(drop)
            }
            _ => Ok(()),
        }
    }

    fn delete_or_restart(&mut self) -> Result<(), Violation> {
        let Some(start) = self.dice.choose(&self.events.sent) else {
            return Ok(());
        };
        let run = start.run.clone();
        if self.dice.chance(70) {
            return self.change_run(RunAction::Delete, run);
        }
        let restart = RestartRun {
            run,
            from: RestartPoint::Beginning,
            request: self.unique_request(),
        };
        self.apply_client_command(ClientCommand::RestartRun(restart))
            .map(drop)
    }

    pub(super) fn change_run(&mut self, action: RunAction, run: RunId) -> Result<(), Violation> {
        let change = ChangeRun {
            run,
            ..self.change()
        };
        self.apply_client_command(action.command(change)).map(drop)
    }

    fn set_trouble_workflow(&mut self, setting: &str, handler: &str) -> Result<(), Violation> {
        let set = SetSetting {
            name: name(setting),
            value: handler.to_owned(),
            request: self.unique_request(),
            partitions: 1,
        };
        self.apply_client_command(ClientCommand::SetSetting(set))
            .map(drop)
    }
}

/// The commands that store a large input before its start.
fn parts_of(start: &Start) -> impl Iterator<Item = ClientCommand> {
    PayloadId::parse(&start.input)
        .into_iter()
        .flat_map(move |large| {
            (0..large.parts()).map(move |number| {
                ClientCommand::StorePart(StorePart {
                    run: start.run.clone(),
                    payload: large,
                    number,
                    bytes: payload("part"),
                    of_client: true,
                })
            })
        })
}
