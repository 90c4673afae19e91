//! Judges a proof of a user's own workflow: which runs were lost, and what happened twice.
//!
//! It reads the same files as the other checkers. Steps are judged by the log: a worker runs only what
//! the log grants. Effects are judged only if the worker reports them to the sink.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::checker::final_states::final_status;
use crate::checker::leases::{RepeatedWork, repeated_work};
use crate::checker::liveness::waits_for_person;
use crate::checker::recorded::Records;
use crate::checker::test_run::{MS, TestRun};
use crate::checker::{Overall, Report};
use crate::records::{Call, FaultStatus, ProofPlan, SinkResponse};

/// Invariants that a cluster keeps with any workflow and on any machine, however busy it is.
const OTHER_INVARIANTS: [&str; 13] = [
    "S2", "S3", "S6", "S7", "S15", "S16", "S19", "S20", "S23", "S24", "S25", "H1", "W1",
];

/// The result of a proof. Programs read it as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Proof {
    pub verdict: Overall,
    /// Processes that were killed.
    pub kills: usize,
    /// Those of them that led the cluster.
    pub leaders: usize,
    /// Those that were the host of a worker in another language.
    pub hosts: usize,
    /// Those that were the guest of such a host.
    pub guests: usize,
    /// Log entries that record something of a run.
    pub commits: usize,
    /// Moments right before and right after these entries.
    pub moments: usize,
    /// Moments at which a process was killed.
    pub moments_hit: usize,
    pub runs: usize,
    /// Runs that did not end as they do without any kill.
    pub lost: usize,
    /// Runs that wait for a person, because one of their steps must not simply be repeated.
    pub held: usize,
    /// Steps that ran again after they had been recorded, and effects that happened twice.
    pub doubled: usize,
    pub slowest: Option<SlowestRun>,
    pub judged: Judged,
    /// How often a worker ended by itself.
    pub worker_exits: u32,
    /// A line for everything that was lost or doubled, and for other violations.
    pub problems: Vec<String>,
    /// Why nothing can be concluded.
    pub unknown: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SlowestRun {
    pub run: String,
    pub ms: u64,
}

/// How much the verdict is based on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Judged {
    pub steps: usize,
    /// Effects at the sink; 0 if the worker reports none.
    pub effects: usize,
}

/// What was judged, and a line for each case that is wrong.
#[derive(Default)]
struct Findings {
    judged: usize,
    problems: Vec<String>,
}

/// `report` has the verdicts on the same records.
pub fn judge(recorded: &Records, report: &Report) -> Proof {
    let plan = recorded.proof.clone().unwrap_or_default();
    let test = TestRun::new(recorded);
    let (runs, held) = judge_runs(&test, &plan);
    let (steps, effects) = (judge_steps(&test), judge_effects(recorded));
    let kills_of = |name: &str| {
        let faults = recorded.faults.iter();
        let killed = faults.filter(|f| f.status == FaultStatus::Installed && f.fault == name);
        killed.count()
    };
    let leaders = kills_of("kill-leader");
    let (hosts, guests) = (kills_of("kill-host"), kills_of("kill-guest"));
    let kills = kills_of("kill-worker") + hosts + guests + leaders;
    let (lost, doubled) = (
        runs.problems.len(),
        steps.problems.len() + effects.problems.len(),
    );
    let mut problems = [runs.problems, steps.problems, effects.problems].concat();
    problems.extend(other_violations(report));
    let (unknown, has_gaps) = unknown_parts(&test, kills, &plan);
    let verdict = if has_gaps {
        // What looks like a violation may only be a missing record.
        Overall::Unknown
    } else if !problems.is_empty() {
        Overall::Violated
    } else if unknown.is_empty() {
        Overall::Valid
    } else {
        Overall::Unknown
    };
    Proof {
        verdict,
        kills,
        leaders,
        hosts,
        guests,
        commits: plan.commits,
        moments: plan.moments.len(),
        moments_hit: plan.moments.iter().filter(|kills| **kills > 0).count(),
        runs: runs.judged,
        lost,
        held,
        doubled,
        slowest: slowest_run(&test),
        judged: Judged {
            steps: steps.judged,
            effects: effects.judged,
        },
        worker_exits: plan.worker_exits,
        problems,
        unknown,
    }
}

/// Every run whose start was acknowledged has to end as expected. Also counts those that wait for a person.
fn judge_runs(test: &TestRun<'_>, plan: &ProofPlan) -> (Findings, usize) {
    let runs = test.runs();
    let started: BTreeSet<&str> = test
        .successful_ops()
        .filter_map(|op| match &op.call {
            Call::Start { run, .. } => Some(run.as_str()),
            _ => None,
        })
        .collect();
    let mut findings = Findings {
        judged: started.len(),
        ..Findings::default()
    };
    let mut held = 0;
    for id in started {
        let Some(run) = runs.get(&(id, 1)) else {
            let problem = format!("{id} was started, but no node has it");
            findings.problems.push(problem);
            continue;
        };
        if waits_for_person(test, run) {
            held += 1;
        } else if run.status != plan.expected {
            let reason = plan.reasons.get(id).map(|reason| format!(": {reason}"));
            findings.problems.push(format!(
                "{id} is {} and not {}{}",
                run.status,
                plan.expected,
                reason.unwrap_or_default()
            ));
        }
    }
    (findings, held)
}

/// No step may be granted or completed again once its result is recorded.
fn judge_steps(test: &TestRun<'_>) -> Findings {
    let mut findings = Findings::default();
    for timeline in test.timelines.values() {
        let (completions, repeated) = repeated_work(timeline);
        findings.judged += completions;
        let mut seen = BTreeSet::new();
        let first = repeated
            .iter()
            .filter(|repeated| seen.insert(repeated.work));
        findings.problems.extend(first.map(RepeatedWork::describe));
    }
    findings
}

/// Each effect that a run names may happen once, under whatever key.
fn judge_effects(recorded: &Records) -> Findings {
    let mut keys: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for effect in &recorded.effects {
        if effect.response == SinkResponse::Acted {
            let of_effect = keys.entry((&effect.run, &effect.step)).or_default();
            of_effect.push(&effect.key);
        }
    }
    let repeated = keys.iter().filter(|(_, keys)| keys.len() > 1);
    let problems = repeated.map(|((run, effect), keys)| {
        format!(
            "the effect {effect} of {run} happened {} times, under the keys {}",
            keys.len(),
            keys.join(", ")
        )
    });
    Findings {
        judged: keys.len(),
        problems: problems.collect(),
    }
}

fn other_violations(report: &Report) -> Vec<String> {
    let invariants = report.invariants.iter();
    let judged = invariants.filter(|result| OTHER_INVARIANTS.contains(&result.id.as_str()));
    let violated = judged.filter_map(|result| {
        let evidence = result.first_evidence()?;
        Some(format!("{} ({}): {evidence}", result.id, result.meaning))
    });
    violated.collect()
}

/// Why the proof shows less than it should, and whether records are missing.
fn unknown_parts(test: &TestRun<'_>, kills: usize, plan: &ProofPlan) -> (Vec<String>, bool) {
    let mut unknown = test.recorded.unreadable.clone();
    unknown.extend(test.recorded.setup.harness_errors.iter().cloned());
    unknown.extend(test.log.first_gap());
    let has_gaps = !unknown.is_empty();
    if kills < plan.kills {
        let unexpected = plan.reasons.first_key_value();
        let unexpected = unexpected.map(|(run, reason)| format!("; {run} had not ended: {reason}"));
        unknown.push(format!(
            "only {kills} of {} processes were killed{}",
            plan.kills,
            unexpected.unwrap_or_default()
        ));
    }
    (unknown, has_gaps)
}

/// The run that took the longest from its start to its end.
fn slowest_run(test: &TestRun<'_>) -> Option<SlowestRun> {
    let ended = test.timelines.iter().filter_map(|((run, _), timeline)| {
        let started_at = timeline.events.first()?.entry.applied_at;
        let (_, index) = final_status(timeline)?;
        let entry = test.log.groups.get(&timeline.group)?.get(&index)?;
        Some((entry.applied_at.saturating_sub(started_at) / MS, run))
    });
    let (ms, run) = ended.max()?;
    let run = run.clone();
    Some(SlowestRun { run, ms })
}
