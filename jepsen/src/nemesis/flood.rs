//! The faults `flood` and `overload`: one tenant starts runs as fast as it can, and each of them has to complete.
//!
//! In `overload` the callers are many more than the nodes can serve.
//! The starts are recorded like those of the load, so all invariants apply to these runs.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use super::{fault_client::FaultClient, throttle};
use crate::checker::log::is_final;
use crate::clock::monotonic_ns;
use crate::load::{Action, ApiClient, Clients, FLOOD, PLAY, StepAction};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed};
use crate::run::{Injection, Testbed};

const SENDERS: usize = 100;
const RUNS_PER_SENDER: usize = 4;
const SENDERS_OF_OVERLOAD: usize = 800;
const OVERLOADED_FOR: Duration = Duration::from_secs(8);
const STEP_MS: u64 = 40;
/// The flood is over after this time. Runs that are still open then have to end as all others do (L2).
const DRAIN_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) async fn flood(testbed: &Testbed, fault: &Injection, clients: &Arc<Clients>) {
    send(testbed, fault, clients, SENDERS, RUNS_PER_SENDER).await;
}

pub(super) async fn overload(testbed: &Arc<Testbed>, fault: &Injection, clients: &Arc<Clients>) {
    tokio::join!(
        throttle::throttle_nodes(testbed, OVERLOADED_FOR),
        send(testbed, fault, clients, SENDERS_OF_OVERLOAD, 1)
    );
}

async fn send(
    testbed: &Testbed,
    fault: &Injection,
    clients: &Arc<Clients>,
    senders: usize,
    runs_per_sender: usize,
) {
    let members = testbed.members();
    let nodes: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    let api = Arc::new(ApiClient::default());
    let (t, began) = (monotonic_ns(), Instant::now());
    let senders = (0..senders).map(|_| start_runs(testbed, clients, &api, runs_per_sender));
    let runs: Vec<FaultClient> = join_all(senders).await.into_iter().flatten().collect();
    let started = runs.len();
    let status = if started >= SENDERS {
        Installed
    } else {
        Indeterminate
    };
    let note = format!("{started} runs started in {:.1?}", began.elapsed());
    fault.record_at(t, &nodes, status, &note);

    let deadline = Instant::now() + DRAIN_TIMEOUT;
    let completed = count_completed(testbed, runs, deadline).await;
    let note = format!(
        "{completed} of {started} runs completed in {:.1?}",
        began.elapsed()
    );
    fault.record(&nodes, Healed, &note);
}

/// Returns the clients whose starts were acknowledged.
async fn start_runs(
    testbed: &Testbed,
    clients: &Arc<Clients>,
    api: &Arc<ApiClient>,
    count: usize,
) -> Vec<FaultClient> {
    let mut started = Vec::new();
    for _ in (0..count).take_while(|_| testbed.is_fault_phase()) {
        let mut client = FaultClient::new(clients, api, FLOOD);
        let steps = [1, 2].map(|nth| Action::Step(StepAction::plain(client.serial + nth, STEP_MS)));
        if client.start_program(PLAY.name(), steps.to_vec()).await {
            started.push(client);
        }
    }
    started
}

async fn count_completed(
    testbed: &Testbed,
    mut runs: Vec<FaultClient>,
    deadline: Instant,
) -> usize {
    let mut completed = 0;
    for chunk in runs.chunks_mut(SENDERS) {
        let ends = chunk
            .iter_mut()
            .map(|client| timeout_at(deadline, client.wait_for_end(DRAIN_TIMEOUT)));
        let statuses = join_all(ends).await;
        for (client, status) in chunk.iter().zip(statuses) {
            match status.ok().flatten().as_deref() {
                Some("COMPLETED") => completed += 1,
                Some(status) if is_final(status) => {
                    testbed.report_violation(&format!("{} has ended as {status}", client.run));
                }
                Some(_) | None => {}
            }
        }
    }
    completed
}
