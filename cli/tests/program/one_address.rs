//! Workers, clients and commands that reach only a load balancer.

mod balancer;

use std::time::Duration;

use holdfast::{Client, Cx, Fail, Step, StepCx, StepError, Worker, Workflow, wire};
use holdfast_local::{
    cluster::Process,
    proxy::{Link, Proxy},
};

use crate::support::{
    ClusterOptions, CommandOutput, STEADY_LEADERS, TIMEOUT, TestCluster, record, wait_for_mark,
    worker_client, worker_name,
};
use balancer::Balancer;

const ECHO: Workflow<String, String> = Workflow::new("echo");
const REPEAT: Step<String, String> = Step::new("repeat");
/// With this input, the step lasts until the test sets the mark of this name.
const HELD: &str = "held";
/// Workers soon notice a silent node, and a starved machine does not end their leases.
const LONG_LEASES: [(&str, &str); 2] = [
    ("HOLDFAST_LEASE__BEAT", "200ms"),
    ("HOLDFAST_LEASE__TERM", "15s"),
];

async fn echo(cx: Cx, text: String) -> Result<String, Fail> {
    Ok(cx.step(REPEAT, text).await?)
}

async fn repeat(cx: StepCx, text: String) -> Result<String, StepError> {
    record(&cx, "began");
    if text != HELD {
        return Ok(text);
    }
    tokio::select! {
        () = wait_for_mark(HELD) => Ok(worker_name()),
        () = cx.cancelled() => {
            record(&cx, "stopped");
            Err(StepError::Stopped)
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let worker = Worker::new(&worker_client().await, "echo");
    worker
        .workflow(ECHO, echo)
        .step(REPEAT, repeat)
        .run()
        .await
        .unwrap();
}

fn address(test: &TestCluster, id: u16) -> String {
    format!("127.0.0.1:{}", test.cluster.ports(id).api)
}

/// The network of workers and clients.
struct Outside {
    balancer: Balancer,
    /// What is at the address of each node. At first, they drop everything.
    gates: Vec<Proxy>,
}

impl Outside {
    async fn of(test: &TestCluster) -> Self {
        Self::leading_to(test, |id| address(test, id)).await
    }

    /// `target` says where the address of a node leads once its gate is open.
    async fn leading_to(test: &TestCluster, target: impl Fn(u16) -> String) -> Self {
        let mut gates = Vec::new();
        for id in test.cluster.ids() {
            let gate = Proxy::start(&target(id), Duration::ZERO).await.unwrap();
            gate.set(Link::Cut);
            gates.push(gate);
        }
        let nodes = test.cluster.ids().map(|id| address(test, id));
        let balancer =
            Balancer::start(nodes.collect(), gates.iter().map(Proxy::address).collect()).await;
        Self { balancer, gates }
    }

    fn set_gates(&self, link: Link) {
        for gate in &self.gates {
            gate.set(link);
        }
    }

    fn worker(&self, test: &TestCluster) -> Process {
        test.worker_with_env(
            "echo",
            "outside",
            &[("TEST_ENDPOINTS", &self.balancer.address)],
        )
    }

    fn call(&self, test: &TestCluster, line: &str) -> CommandOutput {
        test.call(&format!("--endpoints {} {line}", self.balancer.address))
    }

    /// Runs each input with a client outside.
    async fn complete_runs(&self, inputs: impl Iterator<Item = String>) {
        let client = Client::connect(&[&self.balancer.address]).await.unwrap();
        for (number, input) in inputs.enumerate() {
            let run = client
                .start(ECHO, format!("echo-{number}"), input.clone())
                .await
                .unwrap();
            assert_eq!(run.result_within(TIMEOUT).await.unwrap(), input);
        }
    }
}

async fn followers(test: &TestCluster) -> Vec<u16> {
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    test.cluster.ids().filter(|id| *id != leader).collect()
}

/// Waits until the leader of the first partition says this about the only worker.
async fn wait_for_worker(
    test: &TestCluster,
    what: &str,
    holds: impl Fn(&wire::WorkerInfo) -> bool,
) -> wire::WorkerInfo {
    test.wait_until(what, async |test| {
        let listed = test.client.list_workers(wire::ListWorkersRequest {}).await;
        listed.ok()?.workers.into_iter().next().filter(&holds)
    })
    .await
}

/// Lets the balancer use only a follower, and returns it once it forwards the stream of a new worker with a held step.
async fn begin_held_step(test: &TestCluster, outside: &Outside) -> (Process, u16) {
    let follower = followers(test).await[0];
    outside.balancer.use_nodes(&[follower]);
    let worker = outside.worker(test);
    test.wait_served("echo", 1).await;
    test.client
        .start(ECHO, HELD, HELD.to_owned())
        .await
        .unwrap();
    test.wait_recorded(HELD, "began").await;
    (worker, follower)
}

async fn finish_held_step_in_its_first_attempt(test: &TestCluster) {
    test.set_mark(HELD);
    assert_eq!(test.result(HELD).await.unwrap(), "outside");
    assert_eq!(test.records().0.len(), 1, "{:?}", test.records());
}

#[tokio::test(flavor = "multi_thread")]
async fn one_address_is_enough_for_workers_clients_and_commands_with_three_partitions() {
    let options = ClusterOptions {
        partitions: 3,
        env: &[&LONG_LEASES[..], &STEADY_LEADERS].concat(),
        ..ClusterOptions::default()
    };
    let test = TestCluster::start(options).await;
    test.wait_newest_level().await;
    let outside = Outside::of(&test).await;
    let leader = test.client.topology().await.unwrap().leaders[0].node;
    let follower = u16::try_from(leader % 3 + 1).unwrap();
    outside.balancer.use_nodes(&[follower]);
    let worker = outside.worker(&test);
    test.wait_served("echo", 1).await;
    let small = (0..15).map(|number| number.to_string());
    outside
        .complete_runs(small.chain(["x".repeat(1_200_000)]))
        .await;
    for line in [
        "run list",
        "run show echo-1",
        "run explain echo-2",
        "worker list",
        "queue list",
        "cluster status",
    ] {
        outside.call(&test, line).exits_with(0, &[]);
    }
    let listed = wait_for_worker(&test, "a node forwards", |worker| {
        worker.forwarded_by.is_some()
    })
    .await;
    let shown = outside.call(&test, &format!("worker show {}", listed.process));
    shown.exits_with(0, &[&format!("connected through node {follower}")]);
    assert!(
        worker
            .log_tail(50)
            .contains(&format!("(node {follower} forwards to the leader)"))
    );
    let forwards_none = async || {
        let metrics = test.cluster.text(follower, "/metrics").await.unwrap();
        metrics
            .lines()
            .any(|line| line.starts_with("holdfast_forwarded_work_streams") && line.ends_with(" 0"))
    };
    assert!(!forwards_none().await);
    worker.kill9().unwrap();
    wait_for_worker(
        &test,
        "the death is noticed before the session ends",
        |worker| !worker.connected,
    )
    .await;
    test.wait_until("the streams have ended", async |_| {
        forwards_none().await.then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_continues_while_the_forwarding_node_freezes_and_dies_and_the_leader_dies() {
    let test = TestCluster::with_env(&LONG_LEASES).await;
    let outside = Outside::of(&test).await;
    let (_worker, first) = begin_held_step(&test, &outside).await;
    let second = followers(&test)
        .await
        .into_iter()
        .find(|id| *id != first)
        .unwrap();
    let avoids = |node: u16| {
        move |worker: &wire::WorkerInfo| {
            worker.connected && worker.forwarded_by != Some(node.into())
        }
    };
    outside.balancer.use_nodes(&[first, second]);
    test.cluster.node(first).pause().unwrap();
    wait_for_worker(&test, "it leaves the frozen node", avoids(first)).await;
    test.cluster.node(first).resume().unwrap();
    test.cluster.node(second).kill9().unwrap();
    wait_for_worker(&test, "it leaves the dead node", avoids(second)).await;
    test.cluster.node(second).restart().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    test.cluster.node(leader).kill9().unwrap();
    finish_held_step_in_its_first_attempt(&test).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_goes_to_the_leader_while_it_reaches_it_and_keeps_its_step() {
    let test = TestCluster::with_env(&LONG_LEASES).await;
    let outside = Outside::of(&test).await;
    let (_worker, _) = begin_held_step(&test, &outside).await;
    outside.set_gates(Link::Up);
    wait_for_worker(&test, "it goes to the leader", |worker| {
        worker.connected && worker.forwarded_by.is_none()
    })
    .await;
    outside.balancer.use_nodes(&followers(&test).await);
    outside.set_gates(Link::Cut);
    finish_held_step_in_its_first_attempt(&test).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_stops_before_another_worker_gets_it_if_the_only_node_in_reach_freezes() {
    let test = TestCluster::new().await;
    let outside = Outside::of(&test).await;
    let (_worker, follower) = begin_held_step(&test, &outside).await;
    let _other = test.worker_named("echo", "inside");
    test.cluster.node(follower).pause().unwrap();
    test.wait_until("the step begins again", async |test| {
        (test.records().count(HELD, "began") > 1).then_some(())
    })
    .await;
    let records = test.records().0.into_iter().take(3);
    let records: Vec<String> = records
        .map(|record| format!("{} {}", record.worker, record.what))
        .collect();
    assert_eq!(
        records,
        ["outside began", "outside stopped", "inside began"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn another_cluster_at_the_advertised_address_gets_neither_runs_nor_workers() {
    let (test, other) = tokio::join!(TestCluster::one_node(), TestCluster::one_node());
    let outside = Outside::leading_to(&test, |_| address(&other, 1)).await;
    outside.set_gates(Link::Up);
    let _worker = outside.worker(&test);
    test.wait_served("echo", 1).await;
    outside
        .complete_runs((0..8).map(|number| number.to_string()))
        .await;
    outside.call(&test, "run show echo-1").exits_with(0, &[]);
    let workers = other.client.list_workers(wire::ListWorkersRequest {}).await;
    assert_eq!(workers.unwrap().workers, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_is_cut_again_and_again_is_reported_with_its_cause() {
    let options = ClusterOptions {
        nodes: 1,
        env: &LONG_LEASES,
        behind_proxies: true,
        ..ClusterOptions::default()
    };
    let test = TestCluster::start(options).await;
    let worker = test.worker("echo");
    let log = test
        .wait_until("the cuts are reported twice", async |test| {
            wait_for_worker(test, "it has connected", |worker| worker.connected).await;
            test.proxies[0].break_connections();
            Some(worker.log_tail(100)).filter(|log| log.contains("was cut 6 times in a row"))
        })
        .await;
    assert_eq!(log.matches("connected to").count(), 3, "{log}");
    assert_eq!(log.matches("client_max_body_size 0").count(), 2, "{log}");
}
