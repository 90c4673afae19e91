//! Checks a recorded test run against everything that Holdfast promises.
//!
//! Each invariant gets a verdict. The checkers read the files of a test run and never ask the
//! cluster. An invariant that the files cannot decide is never called valid. Each violation comes
//! with the recorded lines that show it.

mod attempts;
mod capacity;
pub(crate) mod clock_rates;
mod consistency;
mod effects;
mod events;
pub mod evidence;
mod excuses;
pub mod failover;
mod failover_limit;
pub mod fault_windows;
mod final_states;
pub mod findings;
mod health;
pub mod impact;
mod journal;
mod leases;
mod limits;
pub mod linearize;
mod liveness;
pub mod log;
pub mod model;
mod priorities;
pub mod proof;
pub mod recorded;
mod repeated_steps;
mod replays;
mod replicas;
mod requests;
mod restores;
mod room;
mod saved_values;
mod sessions;
mod signals;
pub mod spans;
mod starts;
pub mod status;
mod streams;
pub mod test_run;
mod timers;
mod turns;
mod undo;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::records::{Call, FaultStatus, Op, Outcome, SinkResponse, Verdict};

use self::failover::{Distribution, Failover};
use self::recorded::Records;
use self::test_run::TestRun;

/// The file with the verdicts, in the folder of the test run.
pub const RESULTS: &str = "results.json";
/// Each node has to answer this many operations after the faults ended, or nothing is known about
/// it.
pub(crate) const OPS_PER_NODE_MIN: usize = 20;

/// The name under which all liveness checks can be required.
pub const LIVENESS: &str = "liveness";
/// The invariants that this name stands for.
pub const LIVENESS_CHECKS: [&str; 6] = ["L1", "L2", "L3", "L4", "L5", "L6"];

type Checker = fn(&TestRun<'_>) -> Verdict;

/// Stands for invariants that no file of a test run can decide.
fn not_recorded(_: &TestRun<'_>) -> Verdict {
    Verdict::NotExercised
}

/// Violations that the harness itself observed while the test ran.
fn observed_by_harness(test: &TestRun<'_>) -> Verdict {
    let observed = &test.recorded.setup.observed_violations;
    if observed.is_empty() {
        return Verdict::NotExercised;
    }
    Verdict::Violated {
        descriptions: observed.clone(),
    }
}

/// Every invariant with its meaning and its checker.
const INVARIANTS: &[(&str, &str, Checker)] = &[
    ("S1", "acknowledged starts are never lost", starts::s1),
    (
        "S2",
        "a run reaches exactly one final state and keeps it",
        final_states::s2,
    ),
    ("S3", "one run id is one run", starts::s3),
    (
        "S4",
        "nothing happens that no client requested, and refused requests have no effect",
        starts::s4,
    ),
    (
        "S5a",
        "a step that was recorded as completed is never granted again",
        leases::s5a,
    ),
    (
        "S5b",
        "a completed step has no further effect at a sink that checks fences or keys",
        effects::s5b,
    ),
    (
        "S5c",
        "a completed step has no further effect at any sink, and its attempts never overlap",
        attempts::s5c,
    ),
    (
        "S6",
        "work has at most one live lease, and a session expires only after a silent lease term",
        leases::s6,
    ),
    ("S7", "fences grow", leases::s7),
    ("S8", "each step takes effect once", effects::s8),
    ("S9", "no work runs without a grant", effects::s9),
    (
        "S10",
        "every client and node sees the same result of a run",
        final_states::s10,
    ),
    (
        "S11",
        "reads of runs and of workflow versions are linearizable",
        consistency::s11,
    ),
    (
        "S12",
        "signals are delivered once and in order",
        signals::s12,
    ),
    (
        "S13",
        "timers fire once, never early, and at most slightly late",
        timers::s13,
    ),
    ("S14", "limits are never exceeded", limits::s14),
    ("S15", "replicas hold the same state", replicas::s15),
    ("S16", "journals are append-only", journal::s16),
    (
        "S17",
        "a cancelled or terminated run gets no new work",
        final_states::s17,
    ),
    (
        "S18",
        "event streams have no gaps and no duplicates",
        not_recorded,
    ),
    (
        "S19",
        "an epoch has one leader, a log index has one entry, and a leader's commands count only in its epoch",
        replicas::s19,
    ),
    (
        "S20",
        "a snapshot and the entries after it give the complete state",
        replicas::s20,
    ),
    ("S21", "damaged data is never served", not_recorded),
    (
        "S22",
        "nodes of different releases hold the same state",
        not_recorded,
    ),
    ("S23", "every undo that is due runs, in order", undo::s23),
    (
        "S24",
        "deliveries to a driver are numbered without gaps",
        journal::s24,
    ),
    ("S25", "idempotency keys are never reused", journal::s25),
    (
        "S26",
        "the group clock never goes back and never stops",
        replicas::s26,
    ),
    (
        "S27",
        "a restored cluster has every run that was acknowledged before its backup",
        restores::s27,
    ),
    (
        "S28",
        "each attempt at a step gets the value that an earlier one has saved",
        saved_values::s28,
    ),
    (
        "S29",
        "before a restored cluster continues, it lists exactly the steps that may run again",
        repeated_steps::s29,
    ),
    (
        "S31",
        "a workflow gets the results of its own operations, and each replay repeats it",
        replays::s31,
    ),
    (
        "turns",
        "runs with the same serial key run one after the other, in the order of their starts",
        turns::turns,
    ),
    (
        "priorities",
        "work of a higher priority gets workers before other work that waits for the same ones",
        priorities::priorities,
    ),
    (
        "capacity",
        "no worker executes or gets more attempts than its capacity",
        capacity::capacity,
    ),
    (
        "room",
        "no work waits long while a worker that could do it has room",
        room::room,
    ),
    (
        "requests",
        "each request is handled once, and its caller always gets the same, true outcome",
        requests::requests,
    ),
    (
        "streams",
        "readers get each piece once and in order, a mark before each new attempt, and the end last",
        streams::streams,
    ),
    (
        "collected",
        "each acknowledged event is in the list of exactly one run, in order",
        events::collected,
    ),
    (
        "debounced",
        "the last debounced input always runs",
        events::debounced,
    ),
    (
        "H1",
        "no node does anything that the harness knows to be forbidden",
        observed_by_harness,
    ),
    (
        "W1",
        "every open run has something that will wake it",
        status::w1,
    ),
    (
        "L1",
        "a lost leader is replaced within the time limit",
        failover_limit::l1,
    ),
    ("L2", "every run ends after the faults end", liveness::l2),
    ("L3", "every node keeps applying the log", liveness::l3),
    (
        "L4",
        "a fault on a follower does not affect clients of other nodes",
        liveness::l4,
    ),
    (
        "L5",
        "every node serves requests again after the faults end",
        liveness::l5,
    ),
    ("L6", "no operation exceeds its deadline", liveness::l6),
    ("L7", "memory and queues stay bounded", not_recorded),
    (
        "L8",
        "a step that hangs does not block its run",
        not_recorded,
    ),
    (
        "L9",
        "readiness and status say what clients experience",
        health::l9,
    ),
];

/// The invariants that a name in a requirement stands for; none if it is the name of something else.
pub fn invariants_named(name: &str) -> Vec<&'static str> {
    if name == LIVENESS {
        return LIVENESS_CHECKS.to_vec();
    }
    let ids = INVARIANTS.iter().map(|(id, ..)| *id);
    ids.filter(|id| *id == name).collect()
}

/// The verdict on a whole test run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Overall {
    /// Every invariant that was checked held, and enough happened to judge.
    Valid,
    Violated,
    /// The records do not allow a verdict.
    Unknown,
}

impl Overall {
    pub fn name(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Violated => "violated",
            Self::Unknown => "unknown",
        }
    }

    pub fn exit_code(self) -> u8 {
        match self {
            Self::Valid => 0,
            Self::Violated => 1,
            Self::Unknown => 2,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvariantResult {
    /// `S8`, for example.
    pub id: String,
    #[serde(rename = "says")]
    pub meaning: String,
    pub verdict: Verdict,
}

impl InvariantResult {
    /// The first line of the evidence, if the invariant is violated.
    pub fn first_evidence(&self) -> Option<&str> {
        let Verdict::Violated { descriptions } = &self.verdict else {
            return None;
        };
        let line = descriptions.first()?.lines().next()?;
        let rest = line.strip_prefix(self.id.as_str());
        Some(
            rest.and_then(|rest| rest.strip_prefix(": "))
                .unwrap_or(line),
        )
    }
}

/// How much happened in a test run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    pub ops: usize,
    pub ok: usize,
    pub fail: usize,
    /// Operations with an unknown outcome.
    pub info: usize,
    /// Runs that clients tried to start.
    pub submitted: usize,
    /// Runs that had ended when the test run was over.
    pub finished: usize,
    /// Runs that had not ended by then.
    pub stuck: usize,
    /// Effects that the sink performed.
    pub effects: usize,
    /// Effects that the sink performed again for the same step.
    pub duplicates: usize,
    /// Calls that the sink refused because of an old fence.
    pub stale_refused: usize,
    pub entries: usize,
    /// How often each fault was active, and how often it was skipped.
    pub faults: BTreeMap<String, (usize, usize)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub overall: Overall,
    /// Why the records do not allow a verdict; empty if they do.
    pub reasons: Vec<String>,
    pub invariants: Vec<InvariantResult>,
    pub totals: Totals,
    pub failovers: Vec<Failover>,
    /// The time from the loss of a leader to the first step completed under the next one.
    pub failover: Option<Distribution>,
}

pub fn check_folder(folder: &Path) -> Report {
    check(&Records::read(folder))
}

pub fn check(recorded: &Records) -> Report {
    let test = TestRun::new(recorded);
    let invariants: Vec<InvariantResult> = INVARIANTS
        .iter()
        .map(|(id, meaning, check)| InvariantResult {
            id: (*id).to_owned(),
            meaning: (*meaning).to_owned(),
            verdict: check(&test),
        })
        .collect();
    let mut reasons = recorded.unreadable.clone();
    let errors = recorded.setup.harness_errors.iter();
    reasons.extend(errors.map(|error| format!("harness: {error}")));
    let has_gaps = !reasons.is_empty();
    reasons.extend(missing_coverage(&test));
    reasons.extend(too_few_judged(recorded, &invariants));
    for invariant in &invariants {
        if let Verdict::Unknown { why } = &invariant.verdict {
            reasons.push(format!("{}: {why}", invariant.id));
        }
    }
    let is_violated =
        |invariant: &InvariantResult| matches!(invariant.verdict, Verdict::Violated { .. });
    let overall = if has_gaps {
        // What looks like a violation may only be a missing record.
        Overall::Unknown
    } else if invariants.iter().any(is_violated) {
        Overall::Violated
    } else if reasons.is_empty() {
        Overall::Valid
    } else {
        Overall::Unknown
    };
    let failovers = failover::failovers(&test);
    let times = failovers
        .iter()
        .filter_map(|failover| failover.first_step_us);
    Report {
        overall,
        reasons,
        invariants,
        totals: totals(&test),
        failover: Distribution::of(times.collect()),
        failovers,
    }
}

/// The required invariants of which too few cases were judged.
fn too_few_judged(recorded: &Records, invariants: &[InvariantResult]) -> Vec<String> {
    let mut reasons = Vec::new();
    for (name, required) in &recorded.setup.require {
        let ids = invariants_named(name);
        for invariant in invariants.iter().filter(|i| ids.contains(&i.id.as_str())) {
            if let Some(cases) = invariant.verdict.cases()
                && cases.judged < u64::from(*required)
            {
                reasons.push(format!(
                    "{} was judged in {} cases and excused in {}, but {required} judged cases are required",
                    invariant.id, cases.judged, cases.excused
                ));
            }
        }
    }
    reasons
}

/// Why too little happened for a verdict.
pub fn missing_coverage(test: &TestRun<'_>) -> Vec<String> {
    let recorded = test.recorded;
    let mut reasons = Vec::new();
    let load = || recorded.operations_of_load();
    let ops = load().count();
    let served = load().filter(|op| liveness::is_served(op)).count();
    if served * 2 < ops || ops == 0 {
        reasons.push(format!("only {served} of {ops} operations were answered"));
    }
    let requirements = recorded.setup.require.iter();
    for (name, required) in requirements.filter(|(name, _)| invariants_named(name).is_empty()) {
        let faults = recorded.faults.iter().filter(|fault| fault.fault == *name);
        let active = faults.filter(|fault| fault.status == FaultStatus::Installed);
        let active = active.count();
        if active < *required as usize {
            reasons.push(format!(
                "fault {name} was active {active} times, but {required} times are required"
            ));
        }
    }
    reasons.extend(test.log.first_gap());
    reasons.extend(silent_nodes(test));
    reasons
}

/// Nodes that answered too few operations after the faults ended.
fn silent_nodes(test: &TestRun<'_>) -> Vec<String> {
    let history = test.recorded.history.iter();
    let last_ops: Vec<&Op> = history.filter(|op| op.t_inv >= test.healed_at()).collect();
    let answered = last_ops.iter().filter(|op| op.outcome == Outcome::Ok);
    let answered: Vec<_> = answered.collect();
    let too_few = |count: usize, who: &str| {
        (count < OPS_PER_NODE_MIN).then(|| {
            format!(
                "{who} answered only {count} operations after the faults ended, but {OPS_PER_NODE_MIN} are required"
            )
        })
    };
    // The client library does not say which node it used.
    let names_nodes = last_ops.iter().any(|op| !op.node.is_empty());
    if !names_nodes {
        return too_few(answered.len(), "the cluster").into_iter().collect();
    }
    // A node without journals was not a member at the end.
    let mut members: Vec<String> = test.recorded.journals.keys().cloned().collect();
    if members.is_empty() {
        members.extend((1..=test.recorded.setup.nodes).map(|number| format!("n{number}")));
    }
    let reasons = members.iter().filter_map(|node| {
        let of_node = answered.iter().filter(|op| op.node == *node);
        too_few(of_node.count(), node)
    });
    reasons.collect()
}

fn totals(test: &TestRun<'_>) -> Totals {
    let recorded = test.recorded;
    let with_outcome = |outcome| {
        let ops = recorded.history.iter().filter(|op| op.outcome == outcome);
        ops.count()
    };
    let with_response = |response| {
        let effects = recorded.effects.iter();
        effects.filter(|effect| effect.response == response).count()
    };
    let submitted: BTreeSet<&str> = recorded
        .history
        .iter()
        .filter_map(|op| match &op.call {
            Call::Start { run, .. } => Some(run.as_str()),
            _ => None,
        })
        .collect();
    let runs = test.runs();
    let finished = runs.values().filter(|run| log::is_final(&run.status));
    let finished = finished.count();
    let steps_with_effect: BTreeSet<_> = recorded
        .effects
        .iter()
        .filter(|effect| effect.response == SinkResponse::Acted)
        .map(|effect| (&effect.run, effect.generation, &effect.step, effect.undo))
        .collect();
    let mut faults: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    for fault in &recorded.faults {
        let (active, skipped) = faults.entry(fault.fault.clone()).or_default();
        match fault.status {
            FaultStatus::Installed => *active += 1,
            FaultStatus::Skipped => *skipped += 1,
            FaultStatus::Healed | FaultStatus::Unrepaired | FaultStatus::Indeterminate => {}
        }
    }
    Totals {
        ops: recorded.history.len(),
        ok: with_outcome(Outcome::Ok),
        fail: with_outcome(Outcome::Fail),
        info: with_outcome(Outcome::Info),
        submitted: submitted.len(),
        finished,
        stuck: runs.len() - finished,
        effects: with_response(SinkResponse::Acted),
        duplicates: with_response(SinkResponse::Acted) - steps_with_effect.len(),
        stale_refused: with_response(SinkResponse::Stale),
        entries: test.log.entries().count(),
        faults,
    }
}
