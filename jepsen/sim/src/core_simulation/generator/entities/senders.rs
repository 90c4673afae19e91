//! What workflows and handlers do in the part with entities: they send requests, give steps key names, and lose races.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{OperationKind, RequestSpec, StepSpec, Withdrawal},
    ids::{OperationNo, RunId},
    time::Millis,
    values::{outgoing::RequestTry, run::Run},
};

use super::{Generator, accounts, name, payload};

/// The same name means the same effect, so the key name of a request is its amount.
const KEY_NAMES: [&str; 3] = ["10", "10", "20"];

impl Generator {
    pub(in crate::core_simulation) fn operations_with_entities(
        &mut self,
        run: &Run,
    ) -> Vec<OperationKind> {
        if let Some(operations) = self.operations_of_try(run) {
            return operations;
        }
        if run.entity.is_some() {
            return self.operations_of_account(run);
        }
        let mut operations = Vec::new();
        if !run.open_requests.list.is_empty() {
            operations = self.operations_on_requests(run);
        }
        operations = self.with_more_operations(run, operations);
        operations.extend(self.operations(0));
        operations
    }

    pub(super) fn with_more_operations(
        &mut self,
        run: &Run,
        mut operations: Vec<OperationKind>,
    ) -> Vec<OperationKind> {
        operations.extend(self.withdrawal_or_undo(run));
        let count = self.dice.below(2) + u64::from(run.awaits_nothing());
        for _ in 0..count {
            let before = u32::try_from(operations.len()).expect("an Advance has few operations");
            let place = (
                run.id.clone(),
                OperationNo(run.journal.next_operation.0 + before),
            );
            let step = match self.entities.steps.get(&place) {
                Some(earlier) if self.dice.chance(80) => earlier.clone(),
                _ => self.new_step(run),
            };
            self.entities.steps.insert(place, step.clone());
            operations.push(OperationKind::Step(step));
        }
        if self.dice.chance(15) {
            operations.push(self.operation());
        }
        operations
    }

    fn withdrawal_or_undo(&mut self, run: &Run) -> Option<OperationKind> {
        // A handler knows only the operations after its own beginning.
        let first = run
            .entity
            .as_ref()
            .map_or(0, |entity| entity.first_operation.0 + 1);
        let recent = run
            .journal
            .next_operation
            .0
            .checked_sub(1 + self.dice.below_u32(3));
        let recent = OperationNo(recent.filter(|recent| *recent >= first)?);
        match self.dice.below(10) {
            0..2 => Some(OperationKind::Withdraw(Withdrawal {
                operations: vec![recent],
                waits: Vec::new(),
                children: Vec::new(),
            })),
            2 => Some(OperationKind::UndoTo(recent)),
            _ => None,
        }
    }

    pub(super) fn new_step(&mut self, run: &Run) -> StepSpec {
        let mut earlier = self.entities.steps.iter();
        let named = earlier.rfind(|((id, _), step)| *id == run.id && step.key_name.is_some());
        if let Some((_, step)) = named.filter(|_| self.dice.chance(25)) {
            return step.clone();
        }
        match self.dice.below(10) {
            0..3 => StepSpec {
                key_name: self.key_name(70),
                ..self.step_spec()
            },
            // The sends of a handler are part of its commit.
            3..5 if run.entity.is_none() => self.send(),
            5 if run.entity.is_none() => self.request_to_function(),
            _ => self.awaited_request(run),
        }
    }

    /// `cx.send`, for now or for later.
    pub(super) fn send(&mut self) -> StepSpec {
        let spec = RequestSpec {
            send_after: Some(Millis(*self.dice.pick(&[0, 0, 500, 5_000]))),
            ..self.spec_for_account()
        };
        self.step_of(spec)
    }

    /// `cx.request` to an account. In a handler it always has a timeout.
    fn awaited_request(&mut self, run: &Run) -> StepSpec {
        let spec = self.spec_for_account();
        let undo = if spec.name.as_str() == "withdraw" {
            "deposit"
        } else {
            "withdraw"
        };
        let has_timeout = run.entity.is_some() || self.dice.chance(40);
        StepSpec {
            timeout: has_timeout.then(|| Millis(*self.dice.pick(&[300, 3_000, 60_000]))),
            undo: self.dice.chance(70).then(|| name(undo)),
            ..self.step_of(spec)
        }
    }

    /// `cx.request` to a workflow function, whose run may have ended or may not exist.
    fn request_to_function(&mut self) -> StepSpec {
        let spec = spec_without_start(self.random_run());
        StepSpec {
            timeout: Some(Millis(3_000)),
            ..self.step_of(spec)
        }
    }

    fn spec_for_account(&mut self) -> RequestSpec {
        RequestSpec {
            workflow: Some(name(accounts::WORKFLOW)),
            name: self.random_handler(),
            ..spec_without_start(self.random_account())
        }
    }

    fn step_of(&mut self, spec: RequestSpec) -> StepSpec {
        let key_name = self.key_name(40);
        let cents = self.dice.between(1, 99).to_string();
        let input = payload(key_name.as_ref().unwrap_or(&cents));
        let step = name(&format!("request.{}", spec.name));
        StepSpec {
            key_name,
            request: Some(Arc::new(spec)),
            ..StepSpec::new(step, input)
        }
    }

    pub(super) fn key_name(&mut self, percent: u64) -> Option<String> {
        let has_name = self.dice.chance(percent);
        has_name.then(|| self.dice.pick_text(&KEY_NAMES).to_owned())
    }
}

fn spec_without_start(run: RunId) -> RequestSpec {
    RequestSpec {
        run,
        workflow: None,
        name: name("add"),
        send_after: None,
        permitted: Vec::new(),
        only_starts: false,
        this_try: RequestTry::default(),
    }
}
