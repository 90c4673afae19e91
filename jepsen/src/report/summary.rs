//! The summary of a test run: a screen of text with the verdicts and every violation.

use std::fmt::Write as _;

use super::timeline::{describe_latencies, gaps, longest_ms};
use crate::checker::failover::Failover;
use crate::checker::recorded::Records;
use crate::checker::test_run::{MS, TestRun};
use crate::checker::{LIVENESS_CHECKS, Report};
use crate::records::{FaultStatus, Verdict};

/// Faults that the summary lists.
const FAULTS_MAX: usize = 40;

pub fn summary(recorded: &Records, report: &Report) -> String {
    let test = TestRun::new(recorded);
    let mut text = String::new();
    write_setup(&test, &mut text);
    write_faults(&test, report, &mut text);
    write_totals(&test, report, &mut text);
    write_overload(&test, &mut text);
    write_cases(report, &mut text);
    write_verdicts(report, &mut text);
    text
}

fn write_setup(test: &TestRun<'_>, text: &mut String) {
    let setup = &test.recorded.setup;
    let faults = if setup.nemeses.is_empty() {
        "no faults".to_owned()
    } else {
        setup.nemeses.join(",")
    };
    let seconds = setup.phases[2].saturating_sub(setup.phases[0]) / (1000 * MS);
    let _ = writeln!(
        text,
        "seed {} · {} nodes · {} partitions · {} workers · {} clients · workload {} · {faults} · {seconds} s · {} sink",
        setup.seed,
        setup.nodes,
        setup.partitions,
        setup.workers,
        setup.clients,
        setup.workload,
        setup.sink
    );
}

fn write_faults(test: &TestRun<'_>, report: &Report, text: &mut String) {
    let faults = test.recorded.faults.iter();
    let active: Vec<_> = faults
        .filter(|fault| fault.status == FaultStatus::Installed)
        .collect();
    for fault in active.iter().take(FAULTS_MAX) {
        let mut failovers = report.failovers.iter();
        let failover = failovers.find(|failover| failover.t == fault.t);
        let failover = failover.map_or(String::new(), describe_failover);
        let what = format!("{} {}", fault.fault, fault.targets.join(","));
        let _ = writeln!(text, "{:>10}  {what:<36} {failover}", test.time(fault.t));
    }
    if active.len() > FAULTS_MAX {
        let more = active.len() - FAULTS_MAX;
        let _ = writeln!(text, "            … and {more} more faults");
    }
}

fn describe_failover(failover: &Failover) -> String {
    let next = &failover.next;
    match failover.first_step_us {
        Some(us) => format!("{next} completed a step after {}", seconds(us)),
        None => format!(
            "{next} became leader after {}, but completed no step",
            seconds(failover.leader_us)
        ),
    }
}

fn seconds(us: u64) -> String {
    format!("{}.{:02} s", us / 1_000_000, us % 1_000_000 / 10_000)
}

fn write_totals(test: &TestRun<'_>, report: &Report, text: &mut String) {
    let totals = &report.totals;
    let _ = writeln!(
        text,
        "OPERATIONS {} · {} ok · {} refused · {} unknown",
        totals.ops, totals.ok, totals.fail, totals.info
    );
    let _ = writeln!(
        text,
        "RUNS {} submitted · {} ended · {} still open",
        totals.submitted, totals.finished, totals.stuck
    );
    let _ = writeln!(
        text,
        "EFFECTS {} · {} duplicates · {} refused because of an old fence · {} log entries",
        totals.effects, totals.duplicates, totals.stale_refused, totals.entries
    );
    let faults = totals.faults.iter();
    let faults = faults.map(|(name, (active, skipped))| match skipped {
        0 => format!("{name} {active}"),
        skipped => format!("{name} {active} ({skipped} skipped)"),
    });
    let faults: Vec<String> = faults.collect();
    let faults = if faults.is_empty() {
        "none".to_owned()
    } else {
        faults.join(" · ")
    };
    let _ = writeln!(text, "FAULTS {faults}");
    let failover = report.failover.as_ref();
    let failover = failover.map_or("none".to_owned(), |times| times.describe(seconds));
    let _ = writeln!(text, "FAILOVER {failover}");
    let latencies = describe_latencies(test.recorded.history.iter());
    let gap_ms = longest_ms(gaps(test).iter()).unwrap_or(0);
    let _ = writeln!(
        text,
        "LATENCY {latencies} · longest time without an answer {gap_ms} ms"
    );
}

/// Helps to tell a slow cluster from an overloaded machine.
fn write_overload(test: &TestRun<'_>, text: &mut String) {
    let setup = &test.recorded.setup;
    if setup.worker_exits > 0 {
        let exits = setup.worker_exits;
        let _ = writeln!(text, "RESTARTS {exits} of workers that ended by themselves");
    }
    if !setup.starvation.is_empty() {
        let starved_ns: u64 = setup.starvation.iter().map(|(from, to)| to - from).sum();
        let all_ns = setup.phases[3].saturating_sub(setup.phases[0]);
        let [starved, all] = [starved_ns, all_ns].map(|ns| ns / (1000 * MS));
        let _ = writeln!(
            text,
            "OVERLOAD a healthy node waited long for a processor in {starved} of {all} s"
        );
    }
}

/// The numbers of cases of each liveness check, and of each other invariant that has excused some.
fn write_cases(report: &Report, text: &mut String) {
    text.push_str("CASES\n");
    for invariant in &report.invariants {
        if let Some(cases) = invariant.verdict.cases()
            && (cases.excused > 0 || LIVENESS_CHECKS.contains(&invariant.id.as_str()))
        {
            let _ = writeln!(text, "  {:<4} {cases}", invariant.id);
        }
    }
}

fn write_verdicts(report: &Report, text: &mut String) {
    let ids = |is_wanted: fn(&Verdict) -> bool| -> Vec<&str> {
        let invariants = report.invariants.iter();
        let matching = invariants.filter(|invariant| is_wanted(&invariant.verdict));
        matching.map(|invariant| invariant.id.as_str()).collect()
    };
    let valid = ids(|verdict| matches!(verdict, Verdict::Valid { .. }));
    if !valid.is_empty() {
        let _ = writeln!(text, "valid: {}", valid.join(" "));
    }
    let not_judged = ids(|verdict| matches!(verdict, Verdict::NotJudged { .. }));
    if !not_judged.is_empty() {
        let _ = writeln!(
            text,
            "not judged, all cases excused: {}",
            not_judged.join(" ")
        );
    }
    let not_exercised = ids(|verdict| matches!(verdict, Verdict::NotExercised));
    if !not_exercised.is_empty() {
        let _ = writeln!(text, "not exercised: {}", not_exercised.join(" "));
    }
    for reason in &report.reasons {
        let _ = writeln!(text, "unknown: {reason}");
    }
    for invariant in &report.invariants {
        if let Verdict::Violated { descriptions } = &invariant.verdict {
            let _ = writeln!(text, "\n{} VIOLATED: {}", invariant.id, invariant.meaning);
            for description in descriptions {
                let _ = writeln!(text, "{description}");
            }
        }
    }
    let _ = writeln!(text, "{}", report.overall.name().to_uppercase());
}
