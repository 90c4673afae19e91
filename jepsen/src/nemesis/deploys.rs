//! Open runs move between two versions, and then restart from a step, while other faults strike.
//!
//! The second version has a change (`cx.patched`). Its code fits all runs, and that of the first version only those
//! without the change. A run has to keep the version to which it has moved, and to end. However often a restart is
//! requested, it begins one generation.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use holdfast::wire as v1;
use tonic::Code;

use super::fault_client::FaultClient;
use super::leader_call::call_leader;
use crate::clock::monotonic_ns;
use crate::load::{Action, CALL_TIMEOUT, Clients, MOVED, StepAction, UNUSED, with_timeout};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed};
use crate::run::{Injection, Testbed};

const FAULT: &str = "deploy";
const RUNS: usize = 12;
/// The version with the change. The workers register both versions at once, so new runs take this one by default.
const CHANGED: u32 = 2;
const UNCHANGED: u32 = 1;
/// Between two steps, each run waits this long for a signal that never comes.
const WAIT_MS: u64 = 7_000;
/// The step after the wait.
const SECOND_STEP: &str = "pack";
/// The size of its output.
const PARCEL_BYTES: u64 = 1_000;
/// How often all runs move.
const MOVES: usize = 4;
const MOVE_INTERVAL: Duration = Duration::from_millis(1_500);
const RUN_TIMEOUT: Duration = Duration::from_secs(40);
/// A worker first has to replay all runs.
const MOVE_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn move_runs(testbed: &Arc<Testbed>, fault: &Injection, clients: &Arc<Clients>) {
    let t = monotonic_ns();
    if let Err(error) = share_new_runs(testbed).await {
        fault.record_at(t, &[], Indeterminate, &error);
        return;
    }
    let mut run_clients = FaultClient::start_programs(clients, MOVED.name(), RUNS, actions).await;
    retire_versions(testbed).await;
    let runs: Vec<String> = run_clients
        .iter()
        .map(|client| client.run.clone())
        .collect();
    let (mut moved, mut last_error) = (0, String::new());
    for number in 0..MOVES {
        let version = [UNCHANGED, CHANGED][number % 2];
        match move_to(testbed, version, &runs).await {
            Ok(count) => moved += count,
            Err(error) => last_error = error,
        }
        tokio::time::sleep(MOVE_INTERVAL).await;
    }
    let (status, note) = match moved {
        0 => (Indeterminate, format!("no run has moved: {last_error}")),
        moved => (Installed, format!("{moved} moves of {RUNS} runs")),
    };
    fault.record_at(t, &[], status, &note);
    if let Err(error) = deploy_change(testbed, t).await {
        fault.record(&[], Healed, &format!("no run restarted: {error}"));
        return;
    }
    let restarts = run_clients
        .iter_mut()
        .map(|client| restart_once(testbed, client));
    let restarted = join_all(restarts).await;
    let count = restarted.into_iter().filter(|restarted| *restarted).count();
    fault.record(&[], Healed, &format!("{count} runs restarted"));
}

/// Waits for the end of a run, and repeats it from its second step. Returns whether a new generation began.
async fn restart_once(testbed: &Testbed, client: &mut FaultClient) -> bool {
    client.wait_for_end(RUN_TIMEOUT).await;
    let run = client.run.clone();
    let request = v1::RestartRequest {
        run_id: run.clone(),
        from: Some(SECOND_STEP.to_owned()),
        request_id: format!("restart-{run}"),
        from_failure: false,
        earlier: false,
    };
    let restarted = call_leader(testbed, request, |leader, request| async move {
        match with_timeout(CALL_TIMEOUT, leader.runs().restart(request)).await {
            // The run has not ended in time, or has failed before this step.
            Err(status) if status.code() == Code::FailedPrecondition => Ok(None),
            restarted => restarted.map(Some),
        }
    });
    let Ok(Some(reply)) = restarted.await else {
        return false;
    };
    if reply.generation != 2 {
        let generation = reply.generation;
        testbed.report_violation(&format!(
            "{FAULT}: one restart of {run} has begun generation {generation}"
        ));
    }
    client.wait_for_end(RUN_TIMEOUT).await;
    true
}

fn actions(run_serial: u64) -> Vec<Action> {
    let step = |serial| StepAction::plain(serial, 50);
    let wait = Action::Wait {
        signal: 0,
        timeout_ms: WAIT_MS,
    };
    let large = Action::Large {
        step: step(run_serial + 2),
        bytes: PARCEL_BYTES,
    };
    vec![Action::Step(step(run_serial + 1)), wait, large]
}

/// Lets about half of the new runs use each version.
async fn share_new_runs(testbed: &Testbed) -> Result<(), String> {
    let request = v1::SetRampRequest {
        name: MOVED.name().to_owned(),
        version: UNCHANGED,
        percent: 50,
        request_id: String::new(),
    };
    let shared = call_leader(testbed, request, |leader, request| async move {
        with_timeout(CALL_TIMEOUT, leader.workflows().set_ramp(request)).await
    });
    shared.await.map(drop)
}

/// Retires a version that no run takes, and requests the same for one that new runs take, which must be refused.
async fn retire_versions(testbed: &Testbed) {
    let (used, unused) = (MOVED.name(), UNUSED.name());
    if retire(testbed, used).await == Ok(true) {
        testbed.report_violation(&format!(
            "{FAULT}: {used}@v{UNCHANGED} was retired although new runs take it"
        ));
    }
    if retire(testbed, unused).await == Ok(false) {
        testbed.report_violation(&format!(
            "{FAULT}: {unused}@v{UNCHANGED} was not retired although no run takes it"
        ));
    }
}

/// Requests to retire the first version of a workflow. Returns whether it is retired now.
async fn retire(testbed: &Testbed, workflow: &str) -> Result<bool, String> {
    let request = v1::RetireVersionRequest {
        name: workflow.to_owned(),
        version: UNCHANGED,
        request_id: String::new(),
    };
    call_leader(testbed, request, |leader, request| async move {
        match with_timeout(CALL_TIMEOUT, leader.workflows().retire(request)).await {
            Err(status) if status.code() == Code::FailedPrecondition => Ok(false),
            // An earlier request has retired it, and no worker has registered it since.
            Err(status) if status.code() == Code::NotFound => Ok(true),
            retired => retired.map(|_| true),
        }
    })
    .await
}

/// Lets all new runs use the version with the change, also those that begin with steps of an earlier generation.
async fn deploy_change(testbed: &Testbed, t: u64) -> Result<(), String> {
    let request = v1::SetCurrentRequest {
        name: MOVED.name().to_owned(),
        version: CHANGED,
        request_id: format!("{FAULT}-{t}"),
    };
    let deployed = call_leader(testbed, request, |leader, request| async move {
        with_timeout(CALL_TIMEOUT, leader.workflows().set_current(request)).await
    });
    deployed.await.map(drop)
}

/// Replays all open runs with the code of a version, and returns those that it does not fit.
async fn check(testbed: &Testbed, version: u32) -> Result<Vec<String>, String> {
    let request = v1::CheckVersionRequest {
        name: MOVED.name().to_owned(),
        version,
        ..Default::default()
    };
    let reply = call_leader(testbed, request, |leader, request| async move {
        with_timeout(MOVE_TIMEOUT, leader.workflows().check(request)).await
    });
    let mut diverging = reply.await?.diverging;
    // The others could not be replayed, for example because the worker was too slow.
    diverging.retain(|run| {
        run.reason
            .as_ref()
            .is_some_and(|why| why.diverged.is_some())
    });
    let diverging: Vec<String> = diverging.into_iter().map(|run| run.run_id).collect();
    if version == CHANGED && !diverging.is_empty() {
        testbed.report_violation(&format!(
            "{FAULT}: version {version} does not fit {diverging:?}, although its change is marked"
        ));
    }
    Ok(diverging)
}

/// Moves all runs that do not continue at this moment, and that the version fits. Returns how many have moved.
async fn move_to(testbed: &Testbed, version: u32, runs: &[String]) -> Result<usize, String> {
    let diverging = check(testbed, version).await?;
    let request = v1::MoveRunsRequest {
        name: MOVED.name().to_owned(),
        version,
        run_ids: runs.to_vec(),
        request_id: String::new(),
        accept: None,
        at_fold: false,
    };
    let reply = call_leader(testbed, request, |leader, request| async move {
        with_timeout(MOVE_TIMEOUT, leader.workflows().move_runs(request)).await
    });
    let replied = reply.await?.runs.into_iter();
    let moved: Vec<String> = replied
        .filter(|run| run.code.is_empty())
        .map(|run| run.run_id)
        .collect();
    for run in &moved {
        if diverging.contains(run) {
            testbed.report_violation(&format!(
                "{FAULT}: {run} has moved to version {version}, which does not fit it"
            ));
        }
        let current = version_of(testbed, run).await?;
        if current != version {
            testbed.report_violation(&format!(
                "{FAULT}: {run} has moved to version {version}, but uses version {current}"
            ));
        }
    }
    Ok(moved.len())
}

async fn version_of(testbed: &Testbed, run: &str) -> Result<u32, String> {
    let request = v1::GetRequest {
        run_id: run.to_owned(),
        ..Default::default()
    };
    let reply = call_leader(testbed, request, |leader, request| async move {
        with_timeout(CALL_TIMEOUT, leader.runs().get(request)).await
    });
    let summary = reply.await?.run.and_then(|run| run.summary);
    Ok(summary.map_or(0, |summary| summary.version))
}
