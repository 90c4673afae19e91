//! A schedule starts a run every second while other faults strike, and is then deleted.
//!
//! No run may start before its time. Half of the schedules must not leave out a second. In the other half, runs wait
//! for each other, and must not overlap. The runs are recorded like those of the load, and judged together with them.

use std::sync::Arc;
use std::time::Duration;

use holdfast::wire as v1;
use jiff::Timestamp;

use super::leader_call::call_leader;
use crate::clock::monotonic_ns;
use crate::load::{Action, CALL_TIMEOUT, Clients, Program, TIMED, first_serial, with_timeout};
use crate::records::Call;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed};
use crate::run::{Injection, ListOrder, Testbed};

const FAULT: &str = "schedule";
/// How long the schedule exists.
const TIME: Duration = Duration::from_secs(12);
/// Each run lasts longer than the time between two of them.
const SLEEP_MS: u64 = 1_500;
/// More than the runs of several schedules.
const PAGE_SIZE: u32 = 500;

pub(super) async fn run_every_second(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    clients: &Arc<Clients>,
) {
    let client = clients.new_client();
    let (name, serial) = (format!("second-{client}"), first_serial(client));
    let overlap = overlap_of(client);
    let t = monotonic_ns();
    let created = create(testbed, &name, serial, overlap).await;
    if let Err(error) = &created {
        fault.record_at(t, &[], Indeterminate, error);
    } else {
        fault.record_at(t, &[], Installed, &name);
        testbed.sleep_in_fault_phase(TIME).await;
    }
    // Without an answer, the schedule may exist, and it would continue to start runs.
    let ended = match delete(testbed, &name).await {
        Ok(()) => list_runs(testbed, &name).await,
        Err(error) => Err(error),
    };
    let runs = match ended {
        Ok(runs) => runs,
        Err(error) => return fault.record(&[], Indeterminate, &error),
    };
    for run in &runs {
        let call = Call::Start {
            run: run.run_id.clone(),
            workflow: TIMED.name().to_owned(),
            serial,
        };
        let now = monotonic_ns();
        clients.record_call(client, call, (now, now), None);
    }
    if let Some(problem) = find_problem(&name, overlap, &runs) {
        testbed.report_violation(&format!("{FAULT} {name}: {problem}"));
    }
    if created.is_ok() {
        let note = format!("{name} has started {} runs", runs.len());
        fault.record(&[], Healed, &note);
    }
}

async fn create(
    testbed: &Testbed,
    name: &str,
    serial: u64,
    overlap: v1::Overlap,
) -> Result<(), String> {
    let actions = vec![Action::Sleep { ms: SLEEP_MS }];
    let input = serde_json::to_vec(&Program { serial, actions }).unwrap_or_default();
    let start = v1::StartRequest {
        workflow: TIMED.name().to_owned(),
        input: input.into(),
        ..Default::default()
    };
    let request = v1::CreateScheduleRequest {
        name: name.to_owned(),
        start: Some(start),
        every_ms: 1_000,
        overlap: overlap.into(),
        ..Default::default()
    };
    let created = call_leader(testbed, request, |leader, request| async move {
        with_timeout(CALL_TIMEOUT, leader.schedules().create(request)).await
    });
    created.await.map(drop)
}

async fn delete(testbed: &Testbed, name: &str) -> Result<(), String> {
    let request = v1::DeleteScheduleRequest {
        name: name.to_owned(),
        request_id: format!("delete-{name}"),
    };
    let deleted = call_leader(testbed, request, |leader, request| async move {
        match with_timeout(CALL_TIMEOUT, leader.schedules().delete(request)).await {
            // It was never created. The reply to a repeated attempt is that of the first one.
            Err(status) if status.code() == tonic::Code::NotFound => Ok(()),
            deleted => deleted.map(drop),
        }
    });
    deleted.await
}

/// The runs that the schedule has started.
async fn list_runs(testbed: &Testbed, name: &str) -> Result<Vec<v1::RunSummary>, String> {
    let request = v1::ListRequest {
        workflow: TIMED.name().to_owned(),
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let listed = call_leader(testbed, request, |leader, request| async move {
        with_timeout(CALL_TIMEOUT, leader.runs().list(request)).await
    });
    // The newest runs come first, so those of this schedule are on the first page.
    let mut runs = listed.await?.runs;
    ListOrder::default().verify(testbed, &runs);
    runs.retain(|run| time_of(name, &run.run_id).is_some());
    Ok(runs)
}

/// The time in the id of a run, such as `second-7/2026-12-21T09:00:00Z`. With several partitions, a `~` follows the name.
fn time_of(name: &str, run: &str) -> Option<Timestamp> {
    let time = run.strip_prefix(name)?;
    let time = time.strip_prefix("~/").or(time.strip_prefix('/'))?;
    time.parse().ok()
}

/// Every other schedule lets its runs wait for each other.
fn overlap_of(client: u32) -> v1::Overlap {
    if client.is_multiple_of(2) {
        v1::Overlap::Allow
    } else {
        v1::Overlap::Queue
    }
}

fn find_problem(name: &str, overlap: v1::Overlap, runs: &[v1::RunSummary]) -> Option<String> {
    let mut runs: Vec<(Timestamp, &v1::RunSummary)> = runs
        .iter()
        .filter_map(|run| Some((time_of(name, &run.run_id)?, run)))
        .collect();
    runs.sort_unstable_by_key(|(time, _)| *time);
    for (time, run) in &runs {
        let started = i64::try_from(run.started_unix_ms).unwrap_or(i64::MAX);
        if started < time.as_millisecond() {
            return Some(format!("{} has started before its time", run.run_id));
        }
    }
    runs.windows(2).find_map(|pair| {
        let ((time, run), (next_time, next)) = (pair[0], pair[1]);
        if overlap == v1::Overlap::Queue {
            let was_open = run.ended_unix_ms == 0 || run.ended_unix_ms > next.started_unix_ms;
            let (run, next) = (&run.run_id, &next.run_id);
            return was_open.then(|| format!("{next} has started while {run} was open"));
        }
        let missing = next_time.as_second() - time.as_second() - 1;
        (missing > 0).then(|| format!("{missing} times after {time} have started no run"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(times: &[(&str, u64)]) -> Vec<v1::RunSummary> {
        let run = |(time, started_unix_ms): &(&str, u64)| v1::RunSummary {
            run_id: format!("s/1970-01-01T00:00:{time}+00:00"),
            started_unix_ms: *started_unix_ms,
            ..Default::default()
        };
        times.iter().map(run).collect()
    }

    #[test]
    fn a_time_that_was_left_out_and_a_run_before_its_time_are_found() {
        let problem = |times: &[(&str, u64)]| find_problem("s", v1::Overlap::Allow, &runs(times));
        assert_eq!(
            problem(&[("03", 3_900), ("01", 1_000), ("02", 2_001)]),
            None
        );
        let missing = problem(&[("01", 1_000), ("04", 4_000)]).unwrap();
        assert!(
            missing.starts_with("2 times after 1970-01-01T00:00:01Z"),
            "{missing}"
        );
        let early = problem(&[("01", 999)]).unwrap();
        assert!(early.contains("before its time"), "{early}");
    }

    #[test]
    fn the_time_of_a_run_is_read_with_one_partition_and_with_several() {
        for run in [
            "s/1970-01-01T00:00:07+00:00",
            "s~/1970-01-01T00:00:07+00:00",
        ] {
            assert_eq!(time_of("s", run).map(Timestamp::as_second), Some(7));
        }
    }

    #[test]
    fn a_run_that_does_not_wait_for_the_end_of_the_earlier_one_is_found() {
        let problem = |ended_unix_ms| {
            let mut runs = runs(&[("01", 1_000), ("04", 4_000)]);
            runs[0].ended_unix_ms = ended_unix_ms;
            find_problem("s", v1::Overlap::Queue, &runs)
        };
        assert_eq!(problem(4_000), None);
        for overlapping in [4_001, 0] {
            let problem = problem(overlapping).unwrap();
            assert!(problem.contains(":04+00:00 has started while"), "{problem}");
        }
    }
}
