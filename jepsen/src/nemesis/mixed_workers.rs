//! A worker of the release and one of the current version serve the same runs, while they are killed in turn.
//!
//! Both run the same workflow, the order of the demo, so each continues runs that the other has begun.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use holdfast::wire as v1;
use tokio::time::Instant;

use super::fault_client::FaultClient;
use super::released;
use crate::checker::log::is_final;
use crate::clock::monotonic_ns;
use crate::load::{ApiClient, CALL_TIMEOUT, Clients, with_timeout};
use crate::records::Call;
use crate::records::FaultStatus::{Indeterminate, Installed, Skipped};
use crate::run::{Injection, Testbed};
use holdfast_local::cluster::{Process, ProcessSpec, free_port};

const FAULT: &str = "mixed-workers";
const ORDERS: u32 = 24;
const ORDER_INTERVAL: Duration = Duration::from_millis(150);
/// How often a worker is killed while the other one continues.
const KILLS: usize = 4;
const DOWN_TIME: Duration = Duration::from_millis(400);
const UP_TIME: Duration = Duration::from_millis(600);
/// The steps of a killed worker continue only when its session has expired.
const ORDER_TIMEOUT: Duration = Duration::from_secs(40);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn serve_together(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    clients: &Arc<Clients>,
) {
    let Some(released) = released::program() else {
        fault.record(&[], Skipped, "the released program is missing");
        return;
    };
    let t = monotonic_ns();
    let (shop, workers) = match start_processes(testbed, released) {
        Ok(processes) => processes,
        Err(error) => {
            fault.record(&[], Indeterminate, &error);
            return;
        }
    };
    if wait_until_connected(testbed, workers.len()).await {
        let note = format!(
            "workers of {} and of the current version serve the same runs",
            released::newest()
        );
        fault.record_at(t, &[], Installed, &note);
        let (open_orders, ()) = tokio::join!(process_orders(clients), kill_in_turn(&workers));
        if open_orders > 0 {
            testbed.report_violation(&format!(
                "{FAULT}: {open_orders} orders had not ended after {ORDER_TIMEOUT:?}"
            ));
        }
    } else {
        let log = workers[0].log_tail(2);
        let error = format!("the workers did not connect: {log}");
        fault.record_at(t, &[], Indeterminate, &error);
    }
    for process in workers.iter().chain([&shop]) {
        // Nothing depends on how they end.
        let _ = process.stop(STOP_TIMEOUT).await;
    }
}

/// Starts the shop that the steps call, and the two workers.
fn start_processes(
    testbed: &Testbed,
    released: PathBuf,
) -> Result<(Process, [Process; 2]), String> {
    let current = testbed.options.holdfast.clone();
    let port = free_port().map_err(|cause| cause.to_string())?;
    let shop_address = SocketAddr::new(testbed.network.harness_address(), port).to_string();
    let ledger = testbed.store.path(&format!("shop-{port}.jsonl"));
    let ledger = ledger.display().to_string();
    let nodes = testbed.members();
    let endpoints: Vec<String> = nodes.iter().map(|node| node.api()).collect();
    let endpoints = endpoints.join(",");
    let spec = |name: &str, program: PathBuf, args: &[&str]| {
        let log = testbed.store.path(&format!("{name}.log"));
        ProcessSpec::new(name, program, log).args(args)
    };
    let start = |spec| Process::start(spec).map_err(|cause| cause.to_string());

    let args = [
        "demo",
        "shop",
        "--listen",
        &shop_address,
        "--ledger",
        &ledger,
    ];
    let shop = start(spec("shop", current.clone(), &args))?;
    let start_worker = |name: &str, program| {
        let space = testbed.network.add_process(name);
        let space = space.map_err(|cause| cause.to_string())?;
        let args = [
            "demo",
            "worker",
            "--endpoints",
            &endpoints,
            "--shop",
            &shop_address,
        ];
        start(spec(name, program, &args).network_namespace(space))
    };
    let workers = [
        start_worker("released", released)?,
        start_worker("today", current)?,
    ];
    Ok((shop, workers))
}

/// Waits until this many workers are connected to the orders' queue. Returns false if that takes too long.
async fn wait_until_connected(testbed: &Testbed, count: usize) -> bool {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    while Instant::now() < deadline {
        if connected_workers(testbed).await.unwrap_or(0) >= count {
            return true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    false
}

async fn connected_workers(testbed: &Testbed) -> Option<usize> {
    let leader = testbed.leader(1).await?;
    let mut client = leader.member.client.workers();
    let reply = with_timeout(CALL_TIMEOUT, client.list(v1::ListWorkersRequest {}));
    let workers = reply.await.ok()?.workers;
    let is_ours = |worker: &&v1::WorkerInfo| {
        worker.queue == "orders" && worker.partition == 1 && worker.connected
    };
    Some(workers.iter().filter(is_ours).count())
}

async fn kill_in_turn(workers: &[Process; 2]) {
    for worker in workers.iter().cycle().take(KILLS) {
        tokio::time::sleep(UP_TIME).await;
        let _ = worker.kill9(); // it is restarted even if it has ended by itself
        tokio::time::sleep(DOWN_TIME).await;
        let _ = worker.restart();
    }
}

/// Places and approves all orders. Returns how many of them did not end.
async fn process_orders(clients: &Arc<Clients>) -> usize {
    let api = Arc::new(ApiClient::default());
    let orders = (0..ORDERS).map(|number| {
        let client = FaultClient::new(clients, &api, "order");
        async move {
            tokio::time::sleep(ORDER_INTERVAL * number).await;
            process_order(client).await
        }
    });
    let has_ended = join_all(orders).await;
    has_ended.into_iter().filter(|has_ended| !has_ended).count()
}

/// Places and approves an order. Returns false if the workers did not complete it.
async fn process_order(mut client: FaultClient) -> bool {
    let id = format!("\"{}\"", client.run);
    let start = client.start_call("order");
    let started = client.call_until_answered(&start, Some(&id)).await;
    let approval = Call::Signal {
        run: client.run.clone(),
        name: "approval".to_owned(),
        signal_id: format!("approve-{}", client.run),
        serial: client.serial + 1,
    };
    let payload = "{\"by\":\"sales desk\",\"approved\":true}";
    let approved = client.call_until_answered(&approval, Some(payload)).await;
    let status = client.wait_for_end(ORDER_TIMEOUT).await;
    if status.is_some_and(|status| is_final(&status) || status == "NONE") {
        return true;
    }
    // No worker will serve the run when this fault is over, so it must not stay open.
    let terminate = Call::Terminate {
        run: client.run.clone(),
        request: format!("give-up-{}", client.run),
    };
    client.call_until_answered(&terminate, None).await;
    // If the cluster did not answer, the workers could not complete the order.
    started.is_none() || approved.is_none()
}
