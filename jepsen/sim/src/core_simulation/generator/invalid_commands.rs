//! Random commands that the core has to refuse: too large, unknown or contradictory.

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    entry::{
        Advance, AttemptOutcome, ChangeRun, ClientCommand, Deploy, LimitSpec, OperationKind,
        Progress, RunAction, SaveValue, SetLimit, Signal, Start, StepResult, Work,
    },
    ids::{AdvanceNo, DeliveryNo, LimitName, OperationNo, Protocol, Version},
    time::Millis,
};

use super::{
    Generator, LARGE_PAYLOAD, attach, limit_name, name, payload, run_id,
    worker_commands::{next_advance, next_operations},
};

fn large_payload() -> Bytes {
    Bytes::from_static(&LARGE_PAYLOAD)
}

impl Generator {
    pub(super) fn invalid_command(&mut self) -> ClientCommand {
        if self.swarm.floods_signals && self.dice.chance(90) {
            return ClientCommand::Signal(self.largest_signal());
        }
        match self.dice.below(16) {
            0 => ClientCommand::Start(Start {
                input: large_payload(),
                ..self.start()
            }),
            1 => ClientCommand::Start(Start {
                workflow: name("unknown"),
                ..self.start()
            }),
            2 => ClientCommand::Signal(Signal {
                payload: large_payload(),
                ..self.signal()
            }),
            3..6 => ClientCommand::Signal(self.largest_signal()),
            6 => RunAction::Terminate.command(ChangeRun {
                reason: " ".to_owned(),
                ..self.change()
            }),
            7 => ClientCommand::Deploy(Deploy {
                workflow: name(self.dice.pick_text(&["order", "unknown"])),
                version: Version(99),
                request: self.request(),
            }),
            8 => ClientCommand::SetLimit(SetLimit {
                name: limit_name("api"),
                spec: LimitSpec {
                    rate: Some((0, Millis(1_000))),
                    burst: 1,
                    concurrency: None,
                    share: None,
                },
                request: self.request(),
            }),
            9 => self.invalid_attach(),
            10 => self.large_progress(),
            _ => match self.invalid_advance() {
                Some(advance) => ClientCommand::Advance(advance),
                None => ClientCommand::Noop(Bytes::new()),
            },
        }
    }

    /// A signal that is as large as possible. A few of them fill the buffer of a run.
    fn largest_signal(&mut self) -> Signal {
        Signal {
            run: run_id(0),
            payload: large_payload().slice(..bounds::INLINE_PAYLOAD_BYTES_MAX),
            ..self.signal()
        }
    }

    fn invalid_attach(&mut self) -> ClientCommand {
        let mut worker = attach("p-odd", None);
        if self.dice.chance(50) {
            let steps = 0..=bounds::REGISTRATIONS_PER_SESSION_MAX;
            worker.steps = steps.map(|_| name("s")).collect();
        } else {
            let spec = LimitSpec {
                rate: None,
                burst: 1,
                concurrency: Some(0),
                share: None,
            };
            worker.limits.push((limit_name("erp"), spec));
        }
        ClientCommand::Attach(worker)
    }

    fn large_progress(&mut self) -> ClientCommand {
        let Some((Work::Step(run, operation), fence)) = self.random_lease() else {
            return ClientCommand::Noop(Bytes::new());
        };
        if self.group().next_index().0.is_multiple_of(2) {
            return ClientCommand::SaveValue(SaveValue {
                run,
                operation,
                fence,
                number: 1,
                value: large_payload(),
            });
        }
        ClientCommand::Progress(Progress {
            run,
            operation,
            fence,
            progress: large_payload(),
        })
    }

    /// An Advance of a run that has a driver, with one mistake.
    fn invalid_advance(&mut self) -> Option<Advance> {
        let runs = self.open_runs();
        let driven: Vec<_> = runs
            .iter()
            .filter(|run| run.driver.lease.is_some())
            .collect();
        let run = self.dice.choose(&driven)?;
        let drive = run.driver.lease?;
        let mut advance = Advance {
            run: run.id.clone(),
            fence: drive.fence,
            number: next_advance(run)?,
            seen: drive.delivery,
            results: Vec::new(),
            operations: Vec::new(),
            free_slots: 1,
            failure: None,
            protocol: Protocol::FIRST,
            unreadable: Vec::new(),
            warnings: Vec::new(),
            more: false,
            receives: Vec::new(),
            upgrades: false,
            has_had_effect: false,
        };
        let mut operations = Vec::new();
        match self.dice.below(8) {
            0 => {
                let count = bounds::OPERATIONS_PER_ADVANCE_MAX + 1;
                operations = vec![OperationKind::Record(payload("1")); count];
            }
            1 => operations.push(OperationKind::Record(large_payload())),
            2 => operations.push(OperationKind::Complete(large_payload())),
            3 if run.journal.next_seq.0.is_multiple_of(2) => {
                operations.push(OperationKind::UndoTo(run.journal.next_operation)); // names itself
            }
            3 => {
                operations.push(if self.swarm.has_folds() {
                    OperationKind::Fold(payload("1"))
                } else {
                    OperationKind::Complete(payload("1"))
                });
                operations.push(OperationKind::Record(payload("1")));
            }
            4 => advance.number = AdvanceNo(advance.number.0 + 1),
            5 => advance.seen = DeliveryNo(advance.seen.0 + 1),
            6 => advance.results.push(StepResult {
                operation: OperationNo(0),
                fence: drive.fence,
                outcome: AttemptOutcome::Done(large_payload()),
                traceback: String::new(),
                has_read_key: false,
            }),
            _ if self.swarm.has_maps() => operations.push(self.invalid_map()),
            _ => {
                let mut spec = self.step_spec();
                let limits = 0..=bounds::LIMITS_PER_STEP_MAX;
                spec.limits = limits
                    .map(|number| LimitName::from_stored(&format!("l{number}")))
                    .collect();
                operations.push(OperationKind::Step(spec));
            }
        }
        advance.operations = next_operations(run, operations);
        if self.dice.chance(20)
            && let Some(first) = advance.operations.first_mut()
        {
            first.number = OperationNo(first.number.0 + 1);
        }
        Some(advance)
    }
}
