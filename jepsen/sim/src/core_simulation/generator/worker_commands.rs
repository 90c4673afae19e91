//! Random Advances and reports of workers that have a lease.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{
        Advance, AttemptOutcome, Certainty, ChildRefusal, ChildSpec, Fallible, GiveUp, Operation,
        OperationKind, Report, RetryPolicy, StepResult, StepSpec, TimerSpec, Warning, Withdrawal,
        WorkflowFailure,
    },
    ids::{AdvanceNo, Digest, Fence, OperationNo, Protocol, StepKey, Token},
    time::Millis,
    values::{
        run::{OpenKind, Run},
        step::Attempts,
    },
};

use super::{Generator, LATE_WORKFLOW, LIMITS, entities::second_tries, name, payload, step_key};
use crate::dice::Dice;

impl Generator {
    pub(super) fn advance(&mut self) -> Option<Advance> {
        if self.dice.chance(8) && self.last_advance.is_some() {
            return self.last_advance.clone();
        }
        let runs = self.open_runs();
        let driven: Vec<_> = runs
            .iter()
            .filter(|run| run.driver.lease.is_some())
            .collect();
        let run = self.dice.choose(&driven)?;
        let advance = self.advance_of(run, &runs)?;
        self.last_advance = Some(advance.clone());
        Some(advance)
    }

    pub(super) fn advance_of(&mut self, run: &Run, runs: &[Arc<Run>]) -> Option<Advance> {
        let drive = run.driver.lease?;
        let number = next_advance(run)?;
        let seen = if self.dice.chance(80) {
            drive.delivery
        } else {
            drive.seen
        };
        let mut results = Vec::new();
        for (operation, step) in run.steps().filter(|(_, step)| step.is_local()) {
            if let Some(lease) = step.attempts.lease()
                && self.dice.chance(60)
            {
                results.push(StepResult {
                    operation,
                    fence: lease.fence,
                    outcome: if run.is_item(operation) {
                        self.outcome_of_item()
                    } else {
                        self.random_outcome()
                    },
                    traceback: String::new(),
                    has_read_key: self.reads_key(),
                });
            }
        }
        let count = self.dice.below(self.swarm.operations);
        let (mut operations, mut unreadable) = (Vec::new(), Vec::new());
        if self.is_in_second_part {
            operations = self.operations_on_requests(run);
            unreadable = self.unreadable_requests(run);
        }
        if self.has_entities() {
            operations = self.operations_with_entities(run);
        } else {
            operations.extend(withdrawals_and_undos(run, runs));
            // Other folds mostly have to wait for a step, but an entity folds directly after it has handled requests.
            if self.is_in_second_part && !run.has_unfinished_steps() && self.dice.chance(25) {
                operations.push(OperationKind::Fold(payload("9")));
            } else {
                operations.extend(self.operations(count));
            }
        }
        let trouble = self.dice.chance(2).then(|| self.trouble());
        // Sometimes the journal gets something that old workers cannot replay.
        let protocol = if self.has_entities() {
            Protocol::ENTITIES
        } else {
            Protocol(1 + u32::from(number.0 % 8 == 7))
        };
        Some(Advance {
            run: run.id.clone(),
            fence: drive.fence,
            number,
            seen,
            results,
            operations: next_operations(run, operations),
            free_slots: self.dice.below_u32(4),
            failure: trouble,
            protocol,
            unreadable,
            warnings: warnings(run, number),
            more: number.0 % 16 == 5,
            receives: Vec::new(),
            upgrades: false,
            has_had_effect: false,
        })
    }

    fn trouble(&mut self) -> WorkflowFailure {
        if self.dice.chance(80) {
            return WorkflowFailure::Panicked("oh".into());
        }
        WorkflowFailure::Diverged {
            key: step_key(0),
            expected: "a".to_owned(),
            got: "b".to_owned(),
        }
    }

    /// This many operations, and sometimes an end or a fold after them.
    pub(super) fn operations(&mut self, count: u64) -> Vec<OperationKind> {
        let mut operations: Vec<_> = (0..count).map(|_| self.operation()).collect();
        if self.dice.chance(self.swarm.ending_percent) {
            operations.push(self.end());
        } else if self.swarm.has_folds() && self.dice.chance(20) {
            operations.push(OperationKind::Fold(payload("9")));
        }
        operations
    }

    pub(super) fn operation(&mut self) -> OperationKind {
        if self.is_in_second_part && self.dice.chance(20) {
            return self.emit_of_function();
        }
        if self.swarm.has_children() && self.dice.chance(25) {
            return OperationKind::Child(self.child_spec());
        }
        match self.dice.below(20) {
            0..12 => self.step_or_map(),
            12..14 => OperationKind::Timer(TimerSpec::After(Millis(self.dice.below(2_000)))),
            14 => {
                let delay = Millis(self.dice.below(2_000));
                OperationKind::Timer(TimerSpec::At(self.now.after(delay)))
            }
            15..18 => self.wait(),
            18 if self.dice.chance(50) => {
                let (name, value) = self.attribute();
                OperationKind::SetAttribute { name, value }
            }
            18 => OperationKind::Record(payload("7")),
            _ => OperationKind::Publish {
                view: name("v"),
                value: payload("8"),
            },
        }
    }

    /// A child run whose id may be in use.
    fn child_spec(&mut self) -> ChildSpec {
        let refusal = ChildRefusal::new("CHILD_NOT_ALLOWED", "");
        ChildSpec {
            run: self.random_run(),
            workflow: name(
                self.dice
                    .pick_text(&["order", "order", "order", LATE_WORKFLOW]),
            ),
            input: self.run_payload("1"),
            detached: self.dice.chance(25),
            parent: None,
            refusal: self.dice.chance(5).then_some(refusal),
            timeout: self.dice.chance(10).then_some(Millis(5_000)),
        }
    }

    /// Half of the waits have a token. Few tokens are used twice.
    fn wait(&mut self) -> OperationKind {
        let has_token = self.dice.chance(50);
        let token = has_token.then(|| {
            self.tokens += u128::from(!self.dice.chance(2));
            Token::new(self.tokens)
        });
        OperationKind::Wait {
            signal: self.signal_name(),
            timeout: self.dice.chance(50).then_some(Millis(1_000)),
            ask: has_token.then(|| "?".to_owned()),
            token,
            yes_or_no: has_token,
            shape: None,
            fallible: self.dice.chance(30).then(|| Fallible {
                heartbeat: self.dice.chance(50).then_some(Millis(700)),
            }),
        }
    }

    fn end(&mut self) -> OperationKind {
        if self.dice.chance(60) {
            let output = format!("done {}", self.group().next_index());
            return OperationKind::Complete(self.run_payload(&output));
        }
        OperationKind::Fail {
            code: "NO".to_owned(),
            message: "no".to_owned(),
        }
    }

    pub(super) fn step_spec(&mut self) -> StepSpec {
        let retry = RetryPolicy {
            max_attempts: self.dice.chance(40).then_some(2),
            give_up: *self
                .dice
                .pick(&[GiveUp::Pause, GiveUp::Fail, GiveUp::Compensate]),
            give_up_after: Millis(if self.dice.chance(20) {
                1_000
            } else {
                86_400_000
            }),
            ..RetryPolicy::default()
        };
        let mut limits = Vec::new();
        for limit in LIMITS {
            if self.dice.chance(self.swarm.limited_percent) {
                limits.push(self.used_limit(limit));
            }
        }
        let certainty = if !self.dice.chance(self.swarm.uncertain_percent) {
            Certainty::AtLeastOnce
        } else if self.dice.chance(50) {
            Certainty::AtMostOnce
        } else {
            Certainty::Reconcile(name("find"))
        };
        let (queued, with_undo) = (self.swarm.queued_percent, self.swarm.undo_percent);
        StepSpec {
            step: name("charge"),
            queue: self.dice.chance(queued).then(|| name("q")),
            input: self.step_payload("{}"),
            retry,
            timeout: self.dice.chance(20).then_some(Millis(3_000)),
            heartbeat: self.dice.chance(10).then_some(Millis(1_000)),
            limits,
            certainty,
            undo: self.dice.chance(with_undo).then(|| name("refund")),
            inline: false,
            output_shape: None,
            key_name: None,
            movable: self.has_capacities && self.dice.chance(30),
            request: None,
            inherited_key: None,
        }
    }

    pub(super) fn random_outcome(&mut self) -> AttemptOutcome {
        let message = "oh".to_owned();
        match self.dice.below(20) {
            0..11 => {
                let output = format!("ok {}", self.group().next_index());
                AttemptOutcome::Done(self.step_payload(&output))
            }
            11..14 => AttemptOutcome::Retryable {
                message,
                after: self.dice.chance(50).then_some(Millis(50)),
                not_yet: self.dice.chance(15),
            },
            14 => AttemptOutcome::Terminal {
                code: "NO".into(),
                message,
            },
            15 => AttemptOutcome::Throttled {
                limit: {
                    let limit = self.dice.pick_text(&LIMITS);
                    self.used_limit(limit)
                },
                after: Millis(300),
                message,
            },
            16 => AttemptOutcome::Panicked(message),
            17 => AttemptOutcome::Stopped,
            18 => AttemptOutcome::Absent,
            _ => AttemptOutcome::Unsure(message),
        }
    }

    pub(super) fn report(&mut self) -> Option<Report> {
        let mut leased = Vec::new();
        for run in self.open_runs() {
            for (operation, step) in run.steps().filter(|(_, step)| !step.is_local()) {
                let fence = last_fence(&step.attempts);
                leased.extend(fence.map(|fence| (run.id.clone(), operation, fence)));
            }
            for undo in &run.undos {
                let fence = undo.attempts.as_ref().and_then(last_fence);
                leased.extend(fence.map(|fence| (run.id.clone(), undo.operation, fence)));
            }
        }
        let (run, operation, fence) = self.dice.choose(&leased).cloned()?;
        Some(Report {
            run,
            result: StepResult {
                operation,
                fence,
                outcome: self.random_outcome(),
                traceback: String::new(),
                has_read_key: self.reads_key(),
            },
        })
    }
}

/// The fence of the last attempt, if its worker has it or was lost with it.
fn last_fence(attempts: &Attempts) -> Option<Fence> {
    let lost = attempts.lost.map(|lost| lost.fence);
    attempts.lease().map(|lease| lease.fence).or(lost)
}

/// Many runs leave out more views than they can have warnings, and some of them twice.
fn warnings(run: &Run, number: AdvanceNo) -> Vec<Warning> {
    let view = run.journal.next_operation.0 / 2;
    let has_warning = number.0 % 4 == 2;
    let warning = has_warning.then(|| Warning::new(&format!("view v{view}"), "it is too large"));
    warning.into_iter().collect()
}

/// What a workflow function does not await any more, or undoes. The dice do not decide this, so that
/// they choose the other commands as before.
fn withdrawals_and_undos(run: &Run, runs: &[Arc<Run>]) -> Vec<OperationKind> {
    let (next, seq) = (run.journal.next_operation.0, run.journal.next_seq.0);
    let kind_of = |operation: &OperationNo| run.open.get(operation).map(|open| &open.kind);
    match seq % 9 {
        _ if next == 0 => Vec::new(),
        3 => {
            let recent = (next.saturating_sub(12)..next).filter(|number| number % 3 == seq % 2);
            let recent: Vec<OperationNo> = recent.map(OperationNo).collect();
            let is_open_wait =
                |operation: &&OperationNo| kind_of(operation).is_some_and(OpenKind::is_wait);
            let may_be_wait =
                |operation: &&OperationNo| is_open_wait(operation) || kind_of(operation).is_none();
            // Some belong to an earlier generation, or are detached.
            let children = runs.iter().filter(|child| {
                let parent = child.parent_run.as_ref();
                parent
                    .is_some_and(|parent| parent.run == run.id && parent.operation.0 % 3 == seq % 2)
            });
            vec![OperationKind::Withdraw(Withdrawal {
                children: children.map(|child| child.id.clone()).collect(),
                operations: recent
                    .iter()
                    .filter(|n| !is_open_wait(n))
                    .copied()
                    .collect(),
                waits: recent.iter().filter(may_be_wait).copied().collect(),
            })]
        }
        7 => vec![OperationKind::UndoTo(OperationNo(next.saturating_sub(6)))],
        _ => Vec::new(),
    }
}

/// The number of the next Advance in the current drive.
pub(in crate::core_simulation) fn next_advance(run: &Run) -> Option<AdvanceNo> {
    let fence = run.driver.lease?.fence;
    let last = run
        .driver
        .last_advance
        .as_ref()
        .filter(|last| last.fence == fence);
    Some(AdvanceNo(last.map_or(1, |last| last.number.0 + 1)))
}

/// After a restart, only the same request may get the ID of an earlier one.
fn digest_of(kind: &OperationKind) -> Digest {
    let text = match kind {
        OperationKind::Step(StepSpec {
            request: Some(spec),
            input,
            key_name,
            ..
        }) => {
            format!("{} {} {input:?} {key_name:?}", spec.run, spec.name)
        }
        OperationKind::Step(spec) if spec.step.as_str() == second_tries::STEP => {
            format!("{:?}", spec.input)
        }
        OperationKind::Child(spec) if key_of_child(kind).is_some() => format!("{:?}", spec.input),
        _ => return Digest(0),
    };
    Digest(Dice::new(0).stream(&text).next_u64())
}

fn key_of_child(kind: &OperationKind) -> Option<StepKey> {
    let OperationKind::Child(spec) = kind else {
        return None;
    };
    second_tries::key_of_child(&spec.run)
}

/// Numbers operations as the next ones of the run.
pub(in crate::core_simulation) fn next_operations(
    run: &Run,
    kinds: Vec<OperationKind>,
) -> Vec<Operation> {
    let mut next = run.journal.next_operation;
    let operations = kinds.into_iter().map(|kind| {
        // The keys of a handler follow from the occurrence, so each of its calls has another one.
        let occurrence = run
            .entity
            .as_ref()
            .map_or(0, |entity| next.0 - entity.first_operation.0);
        let operation = Operation {
            number: next,
            key: key_of_child(&kind).unwrap_or_else(|| StepKey {
                occurrence,
                ..step_key(next.0)
            }),
            digest: digest_of(&kind),
            kind,
        };
        next = operation.next_number();
        operation
    });
    operations.collect()
}
