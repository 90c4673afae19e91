//! Programs: the input of each run of the load, which says what its workflow does.
//!
//! A program always ends by itself: waits have timeouts, timers are short, and the number of failing attempts is fixed.
//! Each step has a serial of its own.

use serde::{Deserialize, Serialize};

use super::workload::ProgramShape;
use crate::dice::Dice;

/// The names of the signals that programs wait for.
pub const SIGNALS: [&str; 3] = ["s0", "s1", "s2"];
/// The limit that limited steps use.
pub(crate) const LIMIT: &str = "api";
/// How deeply parallel actions may be nested.
const DEPTH_MAX: u32 = 2;
/// At most this many attempts of a step fail and are retried.
const FAILURES_MAX: usize = 3;
/// The greatest number of items of a map.
const ITEMS_MAX: u64 = 400;
/// One of this many child runs is detached.
const CHILDREN_PER_DETACHED: u64 = 4;
/// The sizes of large outputs. A payload above 256 KiB is stored in parts.
const LARGE_BYTES: [u64; 3] = [1_000, 300_000, 1_200_000];

/// The input of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// The serial of the run, which its result repeats.
    pub serial: u64,
    /// These actions run one after the other.
    pub actions: Vec<Action>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum Action {
    Step(StepAction),
    /// Waits for a signal, which is an index into [`SIGNALS`].
    Wait {
        signal: usize,
        timeout_ms: u64,
    },
    /// Waits for an answer from a person. Generated programs never do, because an answer needs the question's token.
    Ask {
        signal: usize,
        timeout_ms: u64,
    },
    Sleep {
        ms: u64,
    },
    /// Runs all actions at the same time.
    Parallel {
        actions: Vec<Action>,
    },
    /// Starts a child run, and waits for its result unless the child is detached.
    Child {
        program: Program,
        #[serde(default)]
        detached: bool,
    },
    /// Executes all steps as the items of one map.
    Map {
        steps: Vec<StepAction>,
    },
    /// Awaits the first of these actions, and withdraws the others. The step at its position comes next, so that a
    /// replay with another winner does not fit the journal.
    Race {
        actions: Vec<Action>,
        next: Vec<StepAction>,
    },
    /// Runs all actions at the same time, and continues even if some of them fail.
    Settle {
        actions: Vec<Action>,
    },
    /// Runs these actions, and then undoes their steps while the workflow continues. Not within parallel actions, whose
    /// steps would be undone as well.
    Undo {
        actions: Vec<Action>,
    },
    /// Passes an output of this size from one step to the next, and through a child run if it is large.
    Large {
        step: StepAction,
        bytes: u64,
    },
    /// The workflow begins again after this action. Only between the actions of a program, not within parallel ones.
    Fold,
    /// The workflow fails here, so its steps are undone.
    Fail,
}

/// What happens to a step whose attempt was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Certainty {
    AtLeastOnce,
    AtMostOnce,
    Reconcile,
}

/// What one attempt of a step does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Attempt {
    Succeed,
    FailBeforeEffect,
    FailAfterEffect,
    /// Fails before its effect, and is not retried.
    FailTerminally,
}

#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent choices of the generator"
)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepAction {
    /// The serial that the sink records.
    pub serial: u64,
    /// The time before the effect.
    pub duration_ms: u64,
    /// What the first attempts do. All later ones succeed.
    pub attempts: Vec<Attempt>,
    pub has_undo: bool,
    pub certainty: Certainty,
    /// Whether the step uses the limit [`LIMIT`].
    pub is_limited: bool,
    /// How many calls the sink throttles before it accepts one.
    pub throttled_calls: u32,
    /// Whether the workflow continues if the step fails.
    pub may_fail: bool,
    /// Whether the first attempt saves a value, which all later ones have to get.
    pub saves: bool,
    /// Whether the step waits for any worker with a free slot, instead of running on the one that drives its run.
    pub is_queued: bool,
    /// Whether another worker may execute it if that of its run has no room.
    #[serde(default)]
    pub is_movable: bool,
}

impl StepAction {
    /// A step without options, whose first attempt succeeds.
    pub(crate) fn plain(serial: u64, duration_ms: u64) -> Self {
        Self {
            serial,
            duration_ms,
            attempts: Vec::new(),
            has_undo: false,
            certainty: Certainty::AtLeastOnce,
            is_limited: false,
            throttled_calls: 0,
            may_fail: false,
            saves: false,
            is_queued: false,
            is_movable: false,
        }
    }
}

/// Generates a program. Its serials begin with `first_serial`.
pub(super) fn generate_program(
    dice: &mut Dice,
    shape: &ProgramShape,
    first_serial: u64,
) -> Program {
    let mut generator = ActionGenerator {
        shape,
        next_serial: first_serial,
    };
    let serial = generator.serial();
    let count = dice.between(1, shape.actions_max);
    let mut actions: Vec<Action> = (0..count).map(|_| generator.action(dice, 0)).collect();
    if shape.has_folds {
        let folded = actions
            .into_iter()
            .flat_map(|action| [action, Action::Fold]);
        actions = folded.collect();
    }
    // A failure at the end makes the run undo its steps.
    if shape.undo > 0 && dice.chance(shape.failure) {
        actions.push(Action::Fail);
    }
    Program { serial, actions }
}

struct ActionGenerator<'a> {
    shape: &'a ProgramShape,
    next_serial: u64,
}

impl ActionGenerator<'_> {
    fn serial(&mut self) -> u64 {
        let serial = self.next_serial;
        self.next_serial += 1;
        serial
    }

    fn actions(&mut self, dice: &mut Dice, depth: u32, count: u64) -> Vec<Action> {
        (0..count).map(|_| self.action(dice, depth)).collect()
    }

    fn action(&mut self, dice: &mut Dice, depth: u32) -> Action {
        let shape = self.shape;
        if let Some(action) = self.rare_action(dice, depth) {
            return action;
        }
        if dice.chance(shape.wait) {
            return Action::Wait {
                signal: usize::try_from(dice.below(SIGNALS.len() as u64)).unwrap_or_default(),
                timeout_ms: dice.between(200, 4000),
            };
        }
        if dice.chance(shape.timer) {
            return Action::Sleep {
                ms: dice.between(1, 2500),
            };
        }
        // Other workloads do not roll for this, so that their seeds keep their meaning.
        if depth < DEPTH_MAX && shape.child > 0 && dice.chance(shape.child) {
            let serial = self.serial();
            let count = dice.between(1, 2);
            let actions = self.actions(dice, depth + 1, count);
            return Action::Child {
                program: Program { serial, actions },
                detached: serial.is_multiple_of(CHILDREN_PER_DETACHED),
            };
        }
        if shape.map > 0 && dice.chance(shape.map) {
            let count = dice.between(0, ITEMS_MAX);
            let steps = (0..count).map(|_| self.item(dice)).collect();
            return Action::Map { steps };
        }
        if depth < DEPTH_MAX && dice.chance(shape.parallel) {
            let count = dice.between(2, shape.parallel_max);
            let actions = self.actions(dice, depth + 1, count);
            return Action::Parallel { actions };
        }
        Action::Step(self.step(dice))
    }

    /// Actions that few workloads have. The others do not roll for them, so that their seeds keep their meaning.
    fn rare_action(&mut self, dice: &mut Dice, depth: u32) -> Option<Action> {
        let shape = self.shape;
        let rolls = |dice: &mut Dice, percent: u64| percent > 0 && dice.chance(percent);
        if depth < DEPTH_MAX && rolls(dice, shape.race) {
            let count = dice.between(2, shape.parallel_max);
            let actions = self.actions(dice, depth + 1, count);
            let next = actions.iter().map(|_| self.step(dice)).collect();
            return Some(Action::Race { actions, next });
        }
        if depth < DEPTH_MAX && rolls(dice, shape.settle) {
            let count = dice.between(2, shape.parallel_max);
            let actions = self.actions(dice, depth + 1, count);
            return Some(Action::Settle { actions });
        }
        if depth == 0 && rolls(dice, shape.undo_to) {
            let count = dice.between(1, 2);
            let actions = self.actions(dice, depth + 1, count);
            return Some(Action::Undo { actions });
        }
        if rolls(dice, shape.large) {
            let step = self.item(dice);
            let bytes = *dice.pick(&LARGE_BYTES);
            return Some(Action::Large { step, bytes });
        }
        None
    }

    /// A step without an undo, a limit or a certainty of its own. All items of a map have the same options.
    fn item(&mut self, dice: &mut Dice) -> StepAction {
        StepAction {
            has_undo: false,
            certainty: Certainty::AtLeastOnce,
            is_limited: false,
            throttled_calls: 0,
            ..self.step(dice)
        }
    }

    fn step(&mut self, dice: &mut Dice) -> StepAction {
        let shape = self.shape;
        let mut attempts = Vec::new();
        while attempts.len() < FAILURES_MAX && dice.chance(shape.failure) {
            let before = Attempt::FailBeforeEffect;
            attempts.push(*dice.pick(&[before, before, Attempt::FailAfterEffect]));
        }
        if dice.chance(shape.failure / 4) {
            attempts.push(Attempt::FailTerminally);
        }
        let certainty = if dice.chance(shape.certainty) {
            *dice.pick(&[
                Certainty::AtLeastOnce,
                Certainty::AtMostOnce,
                Certainty::Reconcile,
            ])
        } else {
            Certainty::AtLeastOnce
        };
        if certainty == Certainty::AtMostOnce {
            attempts.clear(); // after a failure such a step would wait for a person
        }
        let is_limited = dice.chance(shape.limit);
        StepAction {
            serial: self.serial(),
            duration_ms: dice.between(0, shape.step_ms_max),
            attempts,
            has_undo: dice.chance(shape.undo),
            certainty,
            is_limited,
            throttled_calls: u32::from(is_limited && dice.chance(10)),
            may_fail: dice.chance(30),
            saves: shape.save > 0 && dice.chance(shape.save),
            is_queued: shape.has_queued_steps,
            is_movable: shape.movable > 0 && dice.chance(shape.movable),
        }
    }
}
