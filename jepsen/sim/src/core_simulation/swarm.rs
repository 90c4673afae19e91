//! The configuration of a seed: which actions and faults it has, and how large things are.
//!
//! Each seed leaves out some actions and makes others frequent, so that rare combinations occur
//! more often than in a single mixture ("swarm testing").

use super::generator::COMMANDS_MAX;
use crate::dice::Dice;

/// What the generator may do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    GrantLease,
    Advance,
    Report,
    Fire,
    AdmitWaiters,
    Repair,
    CollectExpiredRuns,
    ExpireLease,
    ExpireSession,
    Start,
    Signal,
    AnswerWait,
    Cancel,
    Terminate,
    Pause,
    Resume,
    RetryNow,
    Attach,
    ReturnLeases,
    Detach,
    Deploy,
    SetLimit,
    Progress,
    Noop,
    /// Repeats an earlier command.
    Repeat,
    /// Sends a command with a fence that may have ended.
    OldFence,
    /// Sends a command that is too large, unknown or contradictory.
    Invalid,
}

/// Each action with its usual weight, and whether a seed may leave it out.
const ACTIONS: [(Action, u64, bool); 27] = [
    (Action::GrantLease, 330, false),
    (Action::Advance, 280, false),
    (Action::Report, 90, false),
    (Action::Fire, 50, true),
    (Action::AdmitWaiters, 40, false),
    (Action::Repair, 5, true),
    (Action::CollectExpiredRuns, 8, true),
    (Action::ExpireLease, 14, true),
    (Action::ExpireSession, 10, true),
    (Action::Start, 50, false),
    (Action::Signal, 30, true),
    (Action::AnswerWait, 25, true),
    (Action::Cancel, 10, true),
    (Action::Terminate, 5, true),
    (Action::Pause, 15, true),
    (Action::Resume, 30, false),
    (Action::RetryNow, 14, true),
    (Action::Attach, 12, false),
    (Action::ReturnLeases, 6, true),
    (Action::Detach, 5, true),
    (Action::Deploy, 5, true),
    (Action::SetLimit, 8, true),
    (Action::Progress, 8, true),
    (Action::Noop, 2, true),
    (Action::Repeat, 25, true),
    (Action::OldFence, 14, true),
    (Action::Invalid, 12, true),
];

#[derive(Debug, Clone)]
pub struct Swarm {
    /// The number of entries in the history, not counting its second part and those that let all runs end.
    pub entries: u32,
    /// The maximum number of commands in an entry.
    pub commands_max: u32,
    /// The number of different run ids.
    pub run_ids: u64,
    /// The number of operations in an Advance is smaller than this.
    pub operations: u64,
    /// The most by which the group clock usually moves between two entries.
    pub clock_step_ms: u64,
    /// The percentage of steps that run on a queue.
    pub queued_percent: u64,
    /// For each limit, the percentage of steps that need it.
    pub limited_percent: u64,
    /// The percentage of steps with an undo.
    pub undo_percent: u64,
    /// The percentage of steps that must not simply be repeated after a lost lease.
    pub uncertain_percent: u64,
    /// The percentage of Advances that end their run.
    pub ending_percent: u64,
    /// How many of a thousand entries are a change of leader.
    pub leader_changes_per_mille: u64,
    /// How many of a thousand entries are proposed in another epoch.
    pub wrong_epochs_per_mille: u64,
    /// How many of a thousand entries come after a restart of the process.
    pub restarts_per_mille: u64,
    /// How many of a thousand entries panic in the middle of their command.
    pub panics_per_mille: u64,
    /// The number of entries between two runs of the core's own consistency check.
    pub full_check_every: u32,
    /// The number of entries between two that are encoded and decoded, together with their rows.
    pub encode_every: u32,
    /// Whether the scheduling code of leaders proposes the leader's commands.
    pub has_leaders: bool,
    /// The number of entries between two restarts of a replica that repeats the log at the end; 0
    /// if there is no such replica.
    pub replay_every: usize,
    /// Whether every run has to end at the end of the history.
    pub finishes_all_runs: bool,
    /// Whether clients send more signals than a run may store.
    pub floods_signals: bool,
    pub actions: Vec<Action>,
    /// How often each of the actions is drawn.
    pub weights: Vec<u64>,
}

impl Swarm {
    pub fn draw(dice: &mut Dice) -> Self {
        let (mut actions, mut weights) = (Vec::new(), Vec::new());
        for (action, usual_weight, is_optional) in ACTIONS {
            actions.push(action);
            weights.push(draw_weight(dice, usual_weight, is_optional));
        }
        let floods_signals = dice.chance_per_mille(10);
        if floods_signals {
            actions.push(Action::Invalid);
            weights.push(400);
        }
        let has_large_entries = dice.chance_per_mille(15);
        let sometimes = |dice: &mut Dice, percent: u64, per_mille: [u64; 3]| {
            if dice.chance(percent) {
                *dice.pick(&per_mille)
            } else {
                0
            }
        };
        let has_leaders = dice.chance(20);
        Self {
            entries: if has_large_entries {
                12
            } else {
                20 + dice.below_u32(110)
            },
            commands_max: if has_large_entries {
                COMMANDS_MAX
            } else {
                *dice.pick(&[1, 1, 2, 3, 3, 6, 12])
            },
            run_ids: *dice.pick(&[1, 2, 3, 5, 5, 8]),
            operations: *dice.pick(&[2, 4, 4, 6]),
            clock_step_ms: *dice.pick(&[100, 700, 700, 3_000]),
            queued_percent: *dice.pick(&[0, 30, 30, 70]),
            limited_percent: *dice.pick(&[0, 25, 25, 60]),
            undo_percent: *dice.pick(&[0, 40, 40, 80]),
            uncertain_percent: *dice.pick(&[0, 40, 40, 90]),
            ending_percent: *dice.pick(&[4, 12, 12, 30]),
            leader_changes_per_mille: sometimes(dice, 60, [10, 20, 60]),
            wrong_epochs_per_mille: sometimes(dice, 50, [10, 20, 80]),
            restarts_per_mille: sometimes(dice, 50, [20, 50, 200]),
            panics_per_mille: sometimes(dice, 30, [20, 40, 100]),
            full_check_every: *dice.pick(&[1, 8, 16, 32]),
            encode_every: if dice.chance(6) { 1 } else { 64 },
            has_leaders,
            replay_every: if dice.chance(20) {
                *dice.pick(&[1, 2, 7, 64])
            } else {
                0
            },
            finishes_all_runs: dice.chance(if has_leaders { 30 } else { 10 }),
            floods_signals,
            actions,
            weights,
        }
    }

    /// Whether there are schedules. The dice do not decide this, so that other seeds keep their
    /// meaning.
    pub fn has_schedules(&self) -> bool {
        self.entries % 4 == 1
    }

    /// Whether runs start others, also with large payloads. The dice do not decide this either.
    pub fn has_children(&self) -> bool {
        self.entries % 4 == 3 || self.entries % 8 == 4
    }

    /// Whether there are maps. As with schedules, the dice do not decide this.
    pub fn has_maps(&self) -> bool {
        self.entries % 4 == 3
    }

    /// Whether runs fold their journals, also those with maps and children. As with schedules, the dice do
    /// not decide this.
    pub fn has_folds(&self) -> bool {
        self.entries % 4 >= 2
    }

    /// Whether limits have keys. As with schedules, the dice do not decide this.
    pub fn has_limit_families(&self) -> bool {
        self.entries % 4 == 2
    }

    /// Whether there are large payloads. As with schedules, the dice do not decide this.
    pub fn has_large_payloads(&self) -> bool {
        self.entries.is_multiple_of(4)
    }

    /// Whether people delete runs, and a workflow has a retention of its own. As with schedules, the dice do not decide
    /// this.
    pub fn has_deletions(&self) -> bool {
        self.entries % 11 == 2
    }

    /// Whether people pause workflows. As with schedules, the dice do not decide this.
    pub fn has_paused_workflows(&self) -> bool {
        self.entries % 13 == 6
    }

    /// Whether durations are recorded, and causes marked. As with schedules, the dice do not decide this.
    pub fn looks_back(&self) -> bool {
        self.entries % 13 == 9
    }

    /// Whether the history has a second part, with requests and streams. As with schedules, the dice do not decide this.
    pub fn has_requests_and_streams(&self) -> bool {
        self.entries % 5 == 1
    }

    /// Whether the history continues with workers that have capacities. As with schedules, the dice do not decide this.
    pub fn has_capacities(&self) -> bool {
        self.entries % 5 == 3 || (self.has_leaders && self.entries % 5 == 4)
    }

    /// Whether the history continues with starts that overlap, and with notices of trouble. As with schedules, the dice do
    /// not decide this.
    pub fn has_overlaps(&self) -> bool {
        self.entries.is_multiple_of(5)
    }

    /// Whether the history continues with entities, the requests that workflows send, and named keys. As with schedules,
    /// the dice do not decide this.
    pub fn has_entities(&self) -> bool {
        self.entries % 5 == 2
    }

    /// Whether the history continues with a worker that makes single calls. As with schedules, the dice do not decide this.
    pub fn has_calling_worker(&self) -> bool {
        self.entries % 5 == 4 && !self.has_leaders
    }

    pub fn next_action(&self, dice: &mut Dice) -> Action {
        self.actions[dice.weighted(&self.weights)]
    }
}

fn draw_weight(dice: &mut Dice, usual_weight: u64, is_optional: bool) -> u64 {
    match dice.below(20) {
        0..5 if is_optional => 0,
        5..8 => usual_weight * 4,
        _ => usual_weight,
    }
}
