//! The workloads: how often each kind of call is made, and what the programs of the runs consist of.

const MIX: &str = "mix";
/// The workload with the most counters and stories.
const ENTITIES: &str = "entities";
/// The workload whose starts are collected and debounced.
const EVENTS: &str = "events";
/// The workload whose runs have serial keys and priorities.
pub(super) const TURNS: &str = "turns";
/// The workload whose runs have priorities, and more steps than the workers can execute at once.
pub(super) const PRIORITIES: &str = "priorities";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Workload {
    pub name: &'static str,
    /// What the workload tests, for `jepsen list`.
    pub description: &'static str,
    pub(super) calls: CallWeights,
    pub(super) programs: ProgramShape,
}

/// The relative frequency of each kind of call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CallWeights {
    pub start: u64,
    /// The same start again, which returns the existing run.
    pub repeated_start: u64,
    /// A start with the id of an existing run and another input, which must be refused.
    pub conflicting_start: u64,
    pub signal: u64,
    pub cancel: u64,
    pub terminate: u64,
    pub get: u64,
    pub result: u64,
    pub set_current: u64,
    pub get_current: u64,
    pub set_limit: u64,
}

const CALLS: CallWeights = CallWeights {
    start: 40,
    repeated_start: 4,
    conflicting_start: 2,
    signal: 0,
    cancel: 0,
    terminate: 0,
    get: 12,
    result: 12,
    set_current: 0,
    get_current: 0,
    set_limit: 0,
};

/// What programs consist of. Where nothing else is said, a number is a probability in percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProgramShape {
    /// The greatest number of actions that run one after the other.
    pub actions_max: u64,
    pub wait: u64,
    pub timer: u64,
    pub parallel: u64,
    /// The greatest number of actions that run at the same time.
    pub parallel_max: u64,
    /// A child run with actions of its own.
    pub child: u64,
    /// A map over hundreds of items.
    pub map: u64,
    /// Several actions, of which only the first one counts.
    pub race: u64,
    /// Several actions, of which some may fail.
    pub settle: u64,
    /// Actions whose steps are undone while the run continues.
    pub undo_to: u64,
    /// A large output that one step passes to a child run and to the next step.
    pub large: u64,
    /// Whether runs fold their journals after each action.
    pub has_folds: bool,
    pub undo: u64,
    /// Failure of an attempt of a step, and of a program that has undos.
    pub failure: u64,
    pub limit: u64,
    /// A step with a certainty that is chosen at random, instead of at least once.
    pub certainty: u64,
    /// A step that saves a value for its next attempts.
    pub save: u64,
    /// Whether steps wait for any worker with a free slot, instead of running on the one that drives their run.
    pub has_queued_steps: bool,
    /// A step that may move to another worker.
    pub movable: u64,
    /// The longest duration of a step in milliseconds.
    pub step_ms_max: u64,
}

const PROGRAMS: ProgramShape = ProgramShape {
    actions_max: 4,
    wait: 0,
    timer: 0,
    parallel: 0,
    parallel_max: 3,
    child: 0,
    map: 0,
    race: 0,
    settle: 0,
    undo_to: 0,
    large: 0,
    has_folds: false,
    undo: 0,
    failure: 5,
    limit: 0,
    certainty: 0,
    save: 0,
    has_queued_steps: false,
    movable: 0,
    step_ms_max: 20,
};

impl ProgramShape {
    pub(super) fn without_waits(self) -> Self {
        Self {
            wait: 0,
            timer: 0,
            ..self
        }
    }
}

pub const WORKLOADS: &[Workload] = &[
    Workload {
        name: MIX,
        description: "all kinds of calls and programs together",
        calls: CallWeights {
            signal: 14,
            cancel: 4,
            terminate: 1,
            set_current: 3,
            get_current: 5,
            set_limit: 1,
            ..CALLS
        },
        programs: ProgramShape {
            wait: 15,
            timer: 12,
            parallel: 12,
            undo: 15,
            failure: 12,
            limit: 8,
            ..PROGRAMS
        },
    },
    Workload {
        name: "submit",
        description: "starts: none is lost, duplicated or joined with another",
        calls: CallWeights {
            start: 60,
            repeated_start: 15,
            conflicting_start: 5,
            ..CALLS
        },
        programs: ProgramShape {
            actions_max: 2,
            ..PROGRAMS
        },
    },
    Workload {
        name: "signals",
        description: "signals: each is received once, or reported as unread",
        calls: CallWeights {
            signal: 60,
            ..CALLS
        },
        programs: ProgramShape {
            wait: 70,
            ..PROGRAMS
        },
    },
    Workload {
        name: "timers",
        description: "timers: each fires once, and never early",
        calls: CALLS,
        programs: ProgramShape {
            timer: 70,
            ..PROGRAMS
        },
    },
    Workload {
        name: "cancel",
        description: "cancellations that race with the end of runs",
        calls: CallWeights {
            cancel: 30,
            terminate: 10,
            ..CALLS
        },
        programs: ProgramShape {
            timer: 20,
            undo: 40,
            step_ms_max: 200,
            ..PROGRAMS
        },
    },
    Workload {
        name: "register",
        description: "reads of runs and of current workflow versions are linearizable",
        calls: CallWeights {
            start: 25,
            get: 30,
            set_current: 15,
            get_current: 25,
            ..CALLS
        },
        programs: ProgramShape {
            actions_max: 2,
            ..PROGRAMS
        },
    },
    Workload {
        name: "fanout",
        description: "runs with many parallel steps: each counts once",
        calls: CallWeights { start: 20, ..CALLS },
        programs: ProgramShape {
            parallel: 80,
            parallel_max: 16,
            ..PROGRAMS
        },
    },
    Workload {
        name: "children",
        description: "child runs: each starts once, and ends before its parent unless it is detached",
        calls: CallWeights {
            cancel: 12,
            ..CALLS
        },
        programs: ProgramShape {
            child: 50,
            timer: 10,
            parallel: 20,
            undo: 25,
            ..PROGRAMS
        },
    },
    Workload {
        name: "maps",
        description: "maps over hundreds of items: each item counts once",
        calls: CallWeights {
            start: 10,
            cancel: 2,
            ..CALLS
        },
        programs: ProgramShape {
            actions_max: 2,
            map: 80,
            ..PROGRAMS
        },
    },
    Workload {
        name: "folds",
        description: "runs that fold their journals after each action: no step is lost, and undos stay",
        calls: CallWeights {
            start: 10,
            cancel: 2,
            ..CALLS
        },
        programs: ProgramShape {
            actions_max: 12,
            timer: 10,
            parallel: 10,
            undo: 15,
            has_folds: true,
            ..PROGRAMS
        },
    },
    Workload {
        name: "races",
        description: "races and undos of runs that continue: each replay has the same winner, and every loser is undone",
        calls: CallWeights {
            start: 20,
            signal: 15,
            cancel: 4,
            ..CALLS
        },
        programs: ProgramShape {
            actions_max: 3,
            race: 35,
            settle: 10,
            undo_to: 25,
            wait: 15,
            timer: 15,
            child: 8,
            undo: 40,
            step_ms_max: 60,
            ..PROGRAMS
        },
    },
    Workload {
        name: "jobs",
        description: "steps that save a value, and large payloads: the next attempt gets the value, and steps and child runs the payloads",
        calls: CallWeights {
            start: 15,
            cancel: 2,
            ..CALLS
        },
        programs: ProgramShape {
            large: 4, // each costs every node up to four megabytes
            save: 70,
            failure: 25,
            step_ms_max: 150,
            ..PROGRAMS
        },
    },
    Workload {
        name: TURNS,
        description: "runs with serial keys and priorities: those of one key never overlap, and begin in the order of their starts",
        calls: CallWeights {
            start: 20,
            cancel: 8,
            terminate: 2,
            ..CALLS
        },
        programs: ProgramShape {
            actions_max: 2,
            timer: 3,
            undo: 25,
            limit: 10,
            ..PROGRAMS
        },
    },
    Workload {
        name: PRIORITIES,
        description: "more steps than workers can execute at once: those of runs with a higher priority come first",
        calls: CallWeights {
            start: 20,
            cancel: 4,
            ..CALLS
        },
        programs: ProgramShape {
            actions_max: 2,
            undo: 15,
            has_queued_steps: true,
            // Two workers are busy all the time, and catch up as soon as clients wait for results.
            step_ms_max: 300,
            ..PROGRAMS
        },
    },
    Workload {
        name: "ratelimit",
        description: "limits hold, and a throttled step closes its limit for all runs",
        calls: CallWeights {
            set_limit: 4,
            ..CALLS
        },
        programs: ProgramShape {
            limit: 80,
            ..PROGRAMS
        },
    },
    Workload {
        name: "undo",
        description: "undos complete before their run ends, in reverse order",
        calls: CallWeights { cancel: 6, ..CALLS },
        programs: ProgramShape {
            undo: 70,
            failure: 50,
            parallel: 15,
            ..PROGRAMS
        },
    },
    Workload {
        name: "modes",
        description: "steps whose attempt was lost: retried, never retried, or probed first",
        calls: CALLS,
        programs: ProgramShape {
            certainty: 90,
            step_ms_max: 150,
            ..PROGRAMS
        },
    },
    Workload {
        name: ENTITIES,
        description: "requests and streams: counters reply with each number once, and readers get each piece once",
        calls: CallWeights { start: 10, ..CALLS },
        programs: ProgramShape {
            actions_max: 2,
            ..PROGRAMS
        },
    },
    Workload {
        name: EVENTS,
        description: "starts that overlap: each event is in one collected list, and the last debounced input runs",
        calls: CallWeights { start: 10, ..CALLS },
        programs: ProgramShape {
            actions_max: 2,
            ..PROGRAMS
        },
    },
];

/// The workload of `jepsen prove`, which makes all calls itself.
pub const PROVE: &Workload = &Workload {
    name: "prove",
    description: "a user's own workflow, whose workers are killed at every commit",
    calls: CALLS,
    programs: PROGRAMS,
};

/// The workload of `jepsen bank`, which makes all calls itself.
pub const BANK: &Workload = &Workload {
    name: "bank",
    description: "accounts that pay each other and an outside bank",
    calls: CALLS,
    programs: PROGRAMS,
};

impl Workload {
    pub fn by_name(name: &str) -> Option<&'static Self> {
        WORKLOADS.iter().find(|workload| workload.name == name)
    }

    /// How many counters get requests at the same time. As many stories are read.
    pub fn entities(&self) -> u32 {
        match self.name {
            MIX => 1,
            ENTITIES => 4,
            _ => 0,
        }
    }

    /// How many serial keys collect events. As many debounce them.
    pub fn event_keys(&self) -> u32 {
        if self.name == EVENTS { 3 } else { 0 }
    }

    /// How many steps each worker executes at the same time.
    pub(crate) fn worker_slots(&self) -> usize {
        if self.name == PRIORITIES { 1 } else { 64 }
    }
}
