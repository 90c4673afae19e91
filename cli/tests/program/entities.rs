//! Entities on real nodes.
//!
//! This file has their worker and what the tests share.

mod access;
mod commands;
mod dead_letters;
mod http;
mod relay;

use std::time::Duration;

use holdfast::{
    Cx, Entity, Fail, Handler, Signal, Step, StepCx, StepError, Undo, Worker, Workflow,
};
use holdfast_local::cluster::Process;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::support::{
    ClusterOptions, CommandOutput, TestCluster, record, worker_client, worker_kind,
};

#[derive(Default, Serialize, Deserialize)]
struct Account {
    deposits: Vec<u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct Renamed {
    #[serde(default)]
    amounts: Vec<u64>,
}

const ACCOUNT: Entity<Account> = Entity::new("account");
const DEPOSIT: Handler<Account, u64, u64> = ACCOUNT.handler("deposit");
/// Reserves an amount, and waits for the signal `go`.
const HOLD: Handler<Account, u64, ()> = ACCOUNT.handler("hold");
/// After the signal `go`, deposits 1 in another account.
const FORWARD: Handler<Account, String, u64> = ACCOUNT.handler("forward");
const RENAMED: Entity<Renamed> = Entity::new("account").version(2);
/// The same code under the name of another team.
const VAULT: Entity<Account> = Entity::new("vault");
const RESERVE: Step<u64, ()> = Step::new("reserve");
const RELEASE: Step<Undo<u64, ()>, ()> = Step::new("release");
const GO: Signal<()> = Signal::new("go");
/// Deposits 5 in an account, with a timeout in milliseconds.
const PAY: Workflow<(String, u64), u64> = Workflow::new("pay");
/// Sends the deposits 1 to `SENDS` to an account, after one of 100 that is delayed by these milliseconds.
const SPREAD: Workflow<(String, u64), ()> = Workflow::new("spread");
const SENDS: u64 = 30;

impl Account {
    #[expect(clippy::unused_async, reason = "handlers are async")]
    async fn deposit(&mut self, _: Cx, cents: u64) -> Result<u64, Fail> {
        assert!(worker_kind() != "bug", "no rate for \"secret\"");
        if cents == 0 {
            return Err(Fail::new("EMPTY", "nothing for \"secret\""));
        }
        self.deposits.push(cents);
        Ok(self.deposits.iter().sum())
    }

    async fn hold(&mut self, cx: Cx, cents: u64) -> Result<(), Fail> {
        self.deposits.clear();
        let cents = cents + u64::from(worker_kind() == "fee");
        cx.step(RESERVE, cents)
            .key_name("secret-bill")
            .undo(RELEASE)
            .await?;
        cx.wait(GO).await?;
        Ok(())
    }

    async fn forward(&mut self, cx: Cx, to: String) -> Result<u64, Fail> {
        cx.wait(GO).await?;
        if to.starts_with("vault") {
            return Ok(cx
                .request(&to, VAULT.handler::<u64, u64>("deposit"), 1)
                .await?);
        }
        Ok(cx.request(&to, DEPOSIT, 1).await?)
    }
}

async fn pay(cx: Cx, (to, timeout_ms): (String, u64)) -> Result<u64, Fail> {
    let request = cx.request(&to, DEPOSIT, 5).key_name("secret-bill");
    Ok(request.timeout(Duration::from_millis(timeout_ms)).await?)
}

async fn spread(cx: Cx, (to, delay_ms): (String, u64)) -> Result<(), Fail> {
    cx.request(&to, DEPOSIT, 100)
        .send_after(Duration::from_millis(delay_ms));
    for cents in 1..=SENDS {
        cx.request(&to, DEPOSIT, cents).send();
    }
    Ok(())
}

async fn reserve(_: StepCx, _: u64) -> Result<(), StepError> {
    Ok(())
}

async fn release(cx: StepCx, _: Undo<u64, ()>) -> Result<(), StepError> {
    record(&cx, "release");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let worker = Worker::new(&worker_client().await, "bank")
        .step(RESERVE, reserve)
        .step(RELEASE, release);
    let worker = match worker_kind().as_str() {
        "payer" => worker.workflow(PAY, pay).workflow(SPREAD, spread),
        "function" => worker.workflow(Workflow::new("account").version(2), spread),
        "texts" => {
            let deposit = async |_: &mut Account, _: Cx, _: String| Ok(());
            worker.entity(ACCOUNT.version(2).on(ACCOUNT.handler("deposit"), deposit))
        }
        "renamed" => {
            let count = async |state: &mut Renamed, _: Cx, (): ()| Ok(state.amounts.len());
            worker.entity(RENAMED.on(RENAMED.handler("count"), count))
        }
        _ => worker
            .entity(
                ACCOUNT
                    .on(DEPOSIT, Account::deposit)
                    .on(HOLD, Account::hold)
                    .on(FORWARD, Account::forward),
            )
            .entity(
                VAULT
                    .on(VAULT.handler("deposit"), Account::deposit)
                    .on(VAULT.handler("forward"), Account::forward),
            ),
    };
    worker.run().await.unwrap();
}

/// A cluster with two partitions, in which the account `ada` has one deposit of 10.
struct Bank {
    test: TestCluster,
    workers: Vec<Process>,
}

impl Bank {
    async fn open(nodes: u16) -> Self {
        let options = ClusterOptions {
            nodes,
            partitions: 2,
            taps: true,
            ..ClusterOptions::default()
        };
        let test = TestCluster::start(options).await;
        test.wait_newest_level().await;
        let workers = vec![test.worker("accounts")];
        test.wait_served("account", 1).await;
        let bank = Self { test, workers };
        bank.call("run request ada deposit 10 --start account --request-id first");
        bank
    }

    /// Starts a worker for the workflows that send requests. `key` may be empty.
    async fn add_payer(&mut self, key: &str) {
        self.start_worker("payer", key);
        self.test.wait_served("pay", 1).await;
    }

    fn start_worker(&mut self, kind: &str, key: &str) {
        self.workers.push(
            self.test
                .worker_with_env(kind, kind, &[("HOLDFAST_KEY", key)]),
        );
    }

    /// Lets node 1 lead the partition of `ada`, and node 2 the other one.
    fn separate_leaders(&self) {
        let own = partition_of("ada");
        for (node, partition) in [(1, own), (2, 3 - own)] {
            self.call(&format!(
                "cluster transfer-leader --to {node} --partition {partition}"
            ));
        }
    }

    async fn add_version_2(&mut self, kind: &str) {
        self.workers.push(self.test.worker(kind));
        self.test.wait_served("account", 2).await;
    }

    /// Executes a command that has to succeed, and returns its output.
    fn call(&self, line: &str) -> String {
        self.test
            .call(line)
            .exits_with(0, &[])
            .stdout
            .trim()
            .to_owned()
    }

    fn call_with(&self, key: &str, line: &str) -> CommandOutput {
        self.test.call_with(key, line)
    }

    fn shows(&self, line: &str, texts: &[&str]) {
        self.test.call(line).exits_with(0, texts);
    }

    async fn wait_shown(&self, line: &str, text: &str) {
        let is_shown =
            async |test: &TestCluster| test.call(line).stdout.contains(text).then_some(());
        self.test
            .wait_until(&format!("`{line}` shows {text}"), is_shown)
            .await;
    }

    async fn deposits(&self) -> Vec<u64> {
        self.test
            .client
            .entity(ACCOUNT, "ada")
            .state()
            .await
            .unwrap()
            .deposits
    }

    fn revision(&self) -> String {
        let state: Value = self.test.call("run state ada -o json").json();
        state["revision"].as_str().unwrap().to_owned()
    }

    /// Leaves a request in progress at `ada`, with a completed step.
    async fn hold(&self, id: &str) {
        self.call(&format!(
            "run request ada hold 7 --no-wait --request-id {id}"
        ));
        self.wait_shown("run show ada", "go: waiting").await;
    }

    /// Lets `ada` and a vault in the other partition wait for each other. Returns the ID of the vault.
    async fn deadlock(&self) -> String {
        let vault = far_from_ada("vault");
        self.call(&format!("run request ada forward {vault} --no-wait"));
        self.call(&format!(
            "run request {vault} forward ada --no-wait --start vault"
        ));
        for id in ["ada", &vault] {
            self.call(&format!("run signal {id} go"));
        }
        let cycle = format!("ada → {vault} → ada");
        self.wait_shown("run explain ada", &cycle).await;
        vault
    }
}

fn partition_of(id: &str) -> u32 {
    holdfast_proto::partition::of_run(id, 2)
}

/// A run ID in the partition that does not have `ada`.
fn far_from_ada(prefix: &str) -> String {
    let mut ids = (0..64).map(|number| format!("{prefix}-{number}"));
    ids.find(|id| partition_of(id) != partition_of("ada"))
        .unwrap()
}
