//! The end of a test run: repairs everything, queries every node, and waits until all workflow runs have ended.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use holdfast::wire as v1;

use super::conduct::generator;
use super::testbed::{START_TIMEOUT, Testbed};
use crate::checker::OPS_PER_NODE_MIN;
use crate::load::{ApiClient, CALL_TIMEOUT, Clients, NodeClient, PlannedCall, with_timeout};
use crate::nemesis::{complete_upgrade, restore_settings};
use crate::records::Call;

/// All workflow runs must end within this time (invariant L2). It leaves room for a debug build on a busy machine.
/// Workers with a capacity may have a longer backlog, so for them it begins again whenever fewer runs are open than before.
const FINAL_TIMEOUT: Duration = Duration::from_secs(60);
/// Runs that only a person can continue are resumed this often, and cancelled if they still wait later. A run may stop
/// only when the lease of a killed worker ends, which is some time after the repair.
const RESUME_INTERVAL: Duration = Duration::from_secs(3);
const CANCEL_AFTER: Duration = Duration::from_secs(25);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Some calls may fail because of an election, so there are more attempts than necessary.
const ATTEMPTS_PER_NODE: usize = 3 * OPS_PER_NODE_MIN;

/// Removes all faults, starts what is not running, and waits until every node is ready. Returns what went wrong.
pub(crate) async fn repair_everything(testbed: &Arc<Testbed>) -> Vec<String> {
    let mut errors = Vec::new();
    if let Err(cause) = testbed.network.clear_all().await {
        errors.push(format!("the network could not be repaired: {cause}"));
    }
    for worker in testbed.workers() {
        if worker.resume().is_err()
            && let Err(cause) = worker.restart()
// The supervisor may have been faster.
&& !worker.is_running()
        {
            errors.push(cause.to_string());
        }
    }
    for member in testbed.members() {
        restore_settings(testbed, &member);
        for result in [member.set_failpoints(""), member.set_clock("")] {
            if let Err(cause) = result {
                errors.push(format!("{}: {cause}", member.name));
            }
        }
        if member.process.resume().is_err()
            && let Err(cause) = testbed.restart_member(&member).await
        {
            errors.push(cause.to_string());
        }
    }
    for member in testbed.members() {
        let ready = testbed.wait_until_ok(&member, "/readyz", START_TIMEOUT);
        if let Err(cause) = ready.await {
            errors.push(cause.to_string());
        }
    }
    complete_upgrade(testbed).await;
    errors
}

/// Reads and writes on every node until each has answered often enough. As many clients as there are nodes share the
/// work.
pub(super) async fn query_every_node(testbed: &Arc<Testbed>, clients: &Arc<Clients>) {
    let nodes = testbed.members().len();
    let queries = (0..nodes).map(|first| query_nodes(testbed, clients, nodes, first));
    join_all(queries).await;
}

/// One client's share: it queries the nodes one after the other, beginning with `first`.
async fn query_nodes(testbed: &Testbed, clients: &Clients, nodes: usize, first: usize) {
    let answers_min = OPS_PER_NODE_MIN.div_ceil(nodes);
    let api = ApiClient::default();
    let client = clients.new_client();
    let generator = generator(&testbed.options, client, client + 1); // it is an additional client
    let mut generator = generator.with_short_programs();
    let mut seen = BTreeMap::new();
    for node in first..first + nodes {
        let mut answers = 0;
        for _ in 0..ATTEMPTS_PER_NODE {
            if answers >= answers_min {
                break;
            }
            let call = generator.next_call();
            // Waiting for the result of a run would only take time.
            if matches!(call.call, Call::Result { .. }) {
                continue;
            }
            let call = PlannedCall { node, ..call };
            let result = clients.call(&api, client, call, &mut seen).await;
            answers += usize::from(result.error.is_none());
        }
    }
}

/// Waits for the end of the load. Its last callers and readers may wait for runs that killed workers have left in quarantine.
pub(super) async fn wait_for_load<T>(testbed: &Testbed, load: impl Future<Output = T>) -> T {
    let mut load = pin!(load);
    let mut round = 0;
    loop {
        if let Ok(result) = tokio::time::timeout(RESUME_INTERVAL, &mut load).await {
            return result;
        }
        round += 1;
        resume_waiting_runs(testbed, &format!("load-{round}")).await;
    }
}

/// Waits until all workflow runs have ended, and continues those that wait for a person. Returns how many are still
/// open.
pub(super) async fn wait_for_open_runs(testbed: &Arc<Testbed>, clients: &Arc<Clients>) -> u64 {
    let began = Instant::now();
    let mut resumed_at = Duration::ZERO;
    let mut were_cancelled = false;
    let mut deadline = began + FINAL_TIMEOUT;
    let mut fewest_open = u64::MAX;
    loop {
        let open = open_runs(testbed).await.unwrap_or(u64::MAX);
        if testbed.options.capacity.is_some() && open < fewest_open {
            fewest_open = open;
            deadline = Instant::now() + FINAL_TIMEOUT;
        }
        if open == 0 || Instant::now() > deadline {
            return open;
        }
        let waited = began.elapsed();
        if waited > resumed_at + RESUME_INTERVAL {
            resumed_at = waited;
            resume_waiting_runs(testbed, &waited.as_secs().to_string()).await;
        }
        if waited > CANCEL_AFTER && !were_cancelled {
            were_cancelled = true;
            cancel_waiting_runs(testbed, clients).await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The number of open runs in all groups, as their leaders count them.
async fn open_runs(testbed: &Testbed) -> Option<u64> {
    let mut open = 0;
    for group in 1..=testbed.options.partitions {
        let leader = testbed.leader(group).await?;
        let status = leader.member.client.status(CALL_TIMEOUT).await.ok()?;
        let state = status.groups.iter().find(|state| state.group == group)?;
        open += state.open_runs;
    }
    Some(open)
}

/// Runs that only a person can continue, and the client of a leader.
async fn runs_waiting_for_person(testbed: &Testbed) -> Option<(Vec<String>, NodeClient)> {
    let leader = testbed.leader(1).await?.member.client.clone();
    let mut runs = Vec::new();
    for status in [v1::RunStatus::Paused, v1::RunStatus::Quarantined] {
        let request = v1::ListRequest {
            status: status.into(),
            page_size: 500,
            ..Default::default()
        };
        if let Ok(page) = with_timeout(CALL_TIMEOUT, leader.runs().list(request)).await {
            runs.extend(page.runs.into_iter().map(|run| run.run_id));
        }
    }
    (!runs.is_empty()).then_some((runs, leader))
}

/// `round` distinguishes the requests from those that were made before for the same runs.
pub(crate) async fn resume_waiting_runs(testbed: &Testbed, round: &str) {
    let Some((runs, leader)) = runs_waiting_for_person(testbed).await else {
        return;
    };
    for run in &runs {
        let request = v1::ChangeRequest {
            run_id: run.clone(),
            reason: "resumed after all faults were repaired".to_string(),
            request_id: format!("heal-{round}-{run}"),
            as_new: false,
            same_as: 0,
        };
        // The run may have moved on in the meantime.
        let _ = with_timeout(CALL_TIMEOUT, leader.runs().resume(request)).await;
    }
    testbed.log(&format!(
        "resumed {} runs that waited for a person",
        runs.len()
    ));
}

async fn cancel_waiting_runs(testbed: &Testbed, clients: &Clients) {
    let Some((runs, _)) = runs_waiting_for_person(testbed).await else {
        return;
    };
    let api = ApiClient::default();
    let client = clients.new_client();
    for run in &runs {
        let call = PlannedCall {
            node: 0,
            call: Call::Cancel {
                run: run.clone(),
                request: format!("heal-cancel-{run}"),
            },
            input: None,
            needs_fresh_read: false,
        };
        let mut seen = BTreeMap::new();
        clients.call(&api, client, call, &mut seen).await;
    }
    testbed.log(&format!(
        "cancelled {} runs that still waited for a person",
        runs.len()
    ));
}
