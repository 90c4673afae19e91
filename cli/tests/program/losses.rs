//! What a restore or a recovery that loses log entries means for idempotency keys, and for the positions of readers.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use holdfast::{
    ClientError, Cx, Entity, Fail, Handler, Request, Run, Signal, Status, Step, StepCx, StepResult,
    Stream, Worker, Workflow, wire,
};
use holdfast_local::http;
use tokio::sync::{Mutex, oneshot};

use crate::{
    backup::{back_up, call, form_restored, restore, start_restored},
    recover::kill_all,
    support::{ClusterOptions, TIMEOUT, TestCluster},
};

const LOOP: Workflow<(), ()> = Workflow::new("loop");
const SEQUENCE: Workflow<(), ()> = Workflow::new("sequence");
const UNTRIED: Workflow<(), ()> = Workflow::new("untried");
const BRANCHES: Workflow<(), ()> = Workflow::new("branches");
const NAMED_LOOP: Workflow<(), ()> = Workflow::new("named-loop");
const NAMED_BRANCHES: Workflow<(), ()> = Workflow::new("named-branches");
const ACCOUNT: Entity<Account> = Entity::new("account");
const PAY_BILL: Handler<Account, String, ()> = ACCOUNT.handler("pay");
const PAY_ALL: Handler<Account, Vec<String>, ()> = ACCOUNT.handler("pay-all");
const GYM: Signal<()> = Signal::new("gym");
const TAX: Signal<()> = Signal::new("tax");
const PAY: Request<String, ()> = Request::new("pay");
const GO: Signal<()> = Signal::new("go");
const PAID: Stream<String> = Stream::new("paid");
const TRANSFER: Step<String, ()> = Step::new("transfer");

/// Pays one bill for each idempotency key.
#[derive(Clone, Default)]
struct Bank(Arc<Mutex<BTreeMap<String, String>>>);

impl Bank {
    async fn paid(&self) -> Vec<String> {
        let mut bills: Vec<String> = self.0.lock().await.values().cloned().collect();
        bills.sort();
        bills
    }
}

async fn transfer(cx: StepCx, bill: String) -> StepResult<()> {
    let mut paid = cx.app::<Bank>().0.lock().await;
    paid.entry(cx.idempotency_key().to_owned()).or_insert(bill);
    Ok(())
}

async fn request_loop(cx: Cx, (): ()) -> Result<(), Fail> {
    loop {
        let bill = cx.receive(PAY).await?;
        cx.step(TRANSFER, bill.input.clone()).await?;
        cx.emit(PAID, bill.input.clone());
        bill.reply(());
    }
}

async fn sequence(cx: Cx, (): ()) -> Result<(), Fail> {
    cx.wait(GO).await?;
    cx.map(TRANSFER, ["gym", "tax"].map(str::to_owned)).await?;
    Ok(cx.step(TRANSFER, "rent".to_owned()).await?)
}

/// Until the signal comes, its journal looks like that of a sequence.
async fn branches(cx: Cx, (): ()) -> Result<(), Fail> {
    cx.wait(GO).await?;
    cx.join_all(["gym", "tax"].map(|bill| cx.step(TRANSFER, bill.to_owned())))
        .await?;
    Ok(())
}

async fn named_loop(cx: Cx, (): ()) -> Result<(), Fail> {
    loop {
        let bill = cx.receive(PAY).await?;
        cx.step(TRANSFER, bill.input.clone())
            .key_name(&bill.input)
            .await?;
        bill.reply(());
    }
}

async fn named_branches(cx: Cx, (): ()) -> Result<(), Fail> {
    let branch = async |due: Signal<()>| {
        cx.wait(due).await?;
        Ok::<_, Fail>(
            cx.step(TRANSFER, due.name().to_owned())
                .key_name(due.name())
                .await?,
        )
    };
    cx.join_all([branch(GYM), branch(TAX)]).await?;
    Ok(())
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Account {
    paid: Vec<String>,
}

impl Account {
    async fn pay(&mut self, cx: Cx, bill: String) -> Result<(), Fail> {
        self.paid.push(bill.clone());
        Ok(cx.step(TRANSFER, bill).await?)
    }

    async fn pay_all(&mut self, cx: Cx, bills: Vec<String>) -> Result<(), Fail> {
        self.paid.extend(bills.clone());
        cx.join_all(bills.into_iter().map(|bill| cx.step(TRANSFER, bill)))
            .await?;
        Ok(())
    }
}

/// The worker ends when the returned value is dropped.
async fn serve(test: &TestCluster, bank: &Bank) -> oneshot::Sender<()> {
    test.wait_newest_level().await;
    let worker = Worker::new(&test.client, "bills")
        .app(bank.clone())
        .workflow(LOOP, request_loop)
        .workflow(SEQUENCE, sequence)
        .workflow(UNTRIED, sequence)
        .workflow(BRANCHES, branches)
        .workflow(NAMED_LOOP, named_loop)
        .workflow(NAMED_BRANCHES, named_branches)
        .entity(
            ACCOUNT
                .on(PAY_BILL, Account::pay)
                .on(PAY_ALL, Account::pay_all),
        )
        .step(TRANSFER, transfer);
    let (stop, stopped) = oneshot::channel();
    tokio::spawn(worker.run_until(async { _ = stopped.await }));
    test.wait_served("loop", 1).await;
    stop
}

async fn pay(run: &Run<()>, bill: &str) {
    run.request(PAY, bill.to_owned()).id(bill).await.unwrap();
}

fn backup_of(test: &TestCluster) -> PathBuf {
    let place = test.folder().join("backups");
    back_up(test, &place);
    place
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_lists_and_pauses_all_open_runs_except_those_of_a_known_sequence() {
    let old = TestCluster::one_node().await;
    let _worker = serve(&old, &Bank::default()).await;
    for workflow in [SEQUENCE, BRANCHES] {
        let start = old
            .client
            .start(workflow, format!("ended-{}", workflow.name()), ());
        start.with_signal(GO, ()).result().await.unwrap();
    }
    for workflow in [LOOP, SEQUENCE, UNTRIED, BRANCHES] {
        old.client
            .start(workflow, workflow.name(), ())
            .await
            .unwrap();
        old.wait_status(workflow.name(), Status::Waiting).await;
    }
    let place = backup_of(&old);
    let warned = ["keys can move", "1 open run of loop@v1", "are not paused"];
    restore(&place, &old.folder().join("a"), &[]).exits_with(0, &warned);
    let report = restore(&place, &old.folder().join("b"), &["-o", "json"]).json();
    let runs = report["at_risk"].as_array().unwrap();
    let risks = runs
        .iter()
        .map(|run| ["run_id", "risk"].map(|field| run[field].as_str().unwrap()));
    assert_eq!(
        risks.collect::<Vec<_>>(),
        [
            ["branches", "parallel"],
            ["loop", "loop"],
            ["untried", "unknown"]
        ]
    );
    assert!(runs.iter().all(|run| run["paused"] == false), "{report}");
    let for_other_nodes = "Z --pause-at-risk";
    restore(&place, &old.folder().join("c"), &["--pause-at-risk"])
        .exits_with(0, &[for_other_nodes]);

    let (_folder, new) = start_restored(3, &place, &["--pause-at-risk"]).await;
    form_restored(&new).await;
    for run in ["branches", "loop", "untried"] {
        call(&new, &format!("run explain {run}")).exits_with(0, &["other idempotency keys"]);
        new.wait_status(run, Status::Paused).await;
    }
    new.wait_status("sequence", Status::Waiting).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_loop_pays_each_bill_once_if_it_is_reconciled_as_the_manual_says() {
    let (old, bank) = (TestCluster::one_node().await, Bank::default());
    let _worker = serve(&old, &bank).await;
    let ada = old.client.start(LOOP, "ada", ()).await.unwrap();
    pay(&ada, "rent").await;
    let place = backup_of(&old);
    pay(&ada, "gym").await;

    let (_folder, new) = start_restored(1, &place, &["--pause-at-risk"]).await;
    form_restored(&new).await;
    let _worker = serve(&new, &bank).await;
    let ada = new.client.run(LOOP, "ada");
    ada.request(PAY, "gym".to_owned())
        .id("gym")
        .send()
        .await
        .unwrap();
    call(&new, "run resume ada").exits_with(0, &[]);
    pay(&ada, "tax").await;
    assert_eq!(bank.paid().await, ["gym", "rent", "tax"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_prints_the_time_of_each_partition() {
    let old = TestCluster::start(ClusterOptions {
        nodes: 1,
        partitions: 2,
        ..ClusterOptions::default()
    })
    .await;
    let place = backup_of(&old);
    let report = restore(&place, &old.folder().join("a"), &["-o", "json"]).json();
    let times = [0, 1].map(|index| report["partitions"][index]["until"].as_str().unwrap());
    assert!(times.contains(&report["until"].as_str().unwrap()));
    let lines = [1, 2].map(|number| {
        format!(
            "partition {number}: kept everything up to {}",
            times[number - 1]
        )
    });
    restore(&place, &old.folder().join("b"), &[]).exits_with(0, &[&lines[0], &lines[1]]);
}

/// Loses the payment of the gym, and repeats it after that of the tax. Returns what the bank has paid.
async fn paid_across_a_restore(
    flags: &[&str],
    pay: impl AsyncFn(&TestCluster, &str),
) -> Vec<String> {
    let (old, bank) = (TestCluster::one_node().await, Bank::default());
    let _worker = serve(&old, &bank).await;
    pay(&old, "rent").await;
    let place = backup_of(&old);
    pay(&old, "gym").await;
    let (_folder, new) = start_restored(1, &place, flags).await;
    form_restored(&new).await;
    let _worker = serve(&new, &bank).await;
    pay(&new, "tax").await;
    pay(&new, "gym").await;
    bank.paid().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entity_is_not_paused_and_pays_each_bill_once_in_any_order() {
    let paid = paid_across_a_restore(&["--pause-at-risk"], async |test, bill| {
        let ada = test.client.entity(ACCOUNT, "ada");
        ada.request(PAY_BILL, bill.to_owned())
            .id(bill)
            .await
            .unwrap();
    });
    assert_eq!(paid.await, ["gym", "rent", "tax"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_pays_each_bill_once_in_any_order_only_with_key_names() {
    for (workflow, expected) in [
        (NAMED_LOOP, ["gym", "rent", "tax"]),
        (LOOP, ["gym", "gym", "rent"]),
    ] {
        let paid = paid_across_a_restore(&[], async |test, bill| {
            pay(&test.client.start(workflow, "ada", ()).await.unwrap(), bill).await;
        });
        assert_eq!(paid.await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn parallel_branches_with_key_names_pay_each_bill_once_in_any_order() {
    let paid = paid_across_a_restore(&[], async |test, bill| {
        let ada = test.client.start(NAMED_BRANCHES, "ada", ()).await.unwrap();
        if let Some(due) = [GYM, TAX].into_iter().find(|due| due.name() == bill) {
            ada.signal(due, ()).await.unwrap();
        }
        test.wait_until("the branch has paid", async |_| {
            matches!(ada.status().await, Ok(Status::Waiting | Status::Completed)).then_some(())
        })
        .await;
    });
    assert_eq!(paid.await, ["gym", "tax"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entity_is_listed_only_if_a_handler_has_parallel_operations() {
    let old = TestCluster::one_node().await;
    let _worker = serve(&old, &Bank::default()).await;
    let ada = old.client.entity(ACCOUNT, "ada");
    let at_risk = |folder| {
        restore(
            &backup_of(&old),
            &old.folder().join(folder),
            &["-o", "json"],
        )
        .json()["at_risk"]
            .clone()
    };
    // So many requests that the oldest ones leave the journal.
    for bill in 0..120 {
        ada.request(PAY_BILL, bill.to_string()).await.unwrap();
    }
    assert_eq!(at_risk("a"), serde_json::json!([]));
    ada.request(PAY_ALL, vec!["gym".to_owned(), "tax".to_owned()])
        .await
        .unwrap();
    assert_eq!(at_risk("b")[0]["risk"], "parallel");
}

/// Where a reader is in the log and in the stream.
struct Positions {
    log: u64,
    stream: String,
}

async fn positions_after(test: &TestCluster, bill: &str) -> Positions {
    let ada = test.client.run(LOOP, "ada");
    pay(&ada, bill).await;
    let mut reader = ada.read(PAID);
    loop {
        let batch = reader.next().await.unwrap().unwrap();
        if batch.pieces == [bill] {
            let log = get_at_least(test, 0).await.unwrap().position.unwrap().index;
            return Positions {
                log,
                stream: batch.position,
            };
        }
    }
}

async fn leader_address(test: &TestCluster) -> String {
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    format!("127.0.0.1:{}", test.cluster.ports(leader).api)
}

async fn get_at_least(test: &TestCluster, index: u64) -> Result<wire::GetReply, String> {
    let endpoint = format!("http://{}", leader_address(test).await);
    let mut runs = wire::runs_client::RunsClient::connect(endpoint)
        .await
        .unwrap();
    let request = wire::GetRequest {
        run_id: "ada".to_owned(),
        at_least: Some(wire::Position {
            group: 1,
            index,
            slot: 0,
        }),
        ..wire::GetRequest::default()
    };
    let reply = runs
        .get(request)
        .await
        .map_err(|status| status.message().to_owned())?;
    Ok(reply.into_inner())
}

async fn http_status_at_least(test: &TestCluster, index: u64) -> u16 {
    let path = format!("/api/v1/runs?at_least=1:{index}.0");
    let address = leader_address(test).await.parse().unwrap();
    http::request(address, "GET", &path, b"", TIMEOUT)
        .await
        .unwrap()
        .status
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_that_a_restore_has_lost_are_gone_and_all_others_stay_valid() {
    let (old, bank) = (TestCluster::one_node().await, Bank::default());
    let _worker = serve(&old, &bank).await;
    old.client.start(LOOP, "ada", ()).await.unwrap();
    let kept = positions_after(&old, "rent").await;
    let place = backup_of(&old);
    let mut lost = positions_after(&old, "gym").await;
    // The second restore of the backup loses what has happened after the first one.
    for _ in 0..2 {
        let (_folder, new) = start_restored(1, &place, &[]).await;
        form_restored(&new).await;
        let _worker = serve(&new, &bank).await;
        let later = positions_after(&new, "tax").await;
        let ada = new.client.run(LOOP, "ada");
        pay(&ada, "fee").await;
        for (valid, next) in [(&kept, "tax"), (&later, "fee")] {
            let batch = ada.read(PAID).after(&valid.stream).next().await;
            assert_eq!(batch.unwrap().unwrap().pieces, [next]);
            assert_eq!(http_status_at_least(&new, valid.log).await, 200);
        }
        let gone = ada.read(PAID).after(&lost.stream).next().await;
        assert!(matches!(gone, Err(ClientError::PositionGone(_))));
        assert_eq!(http_status_at_least(&new, lost.log).await, 410);
        let gone = get_at_least(&new, lost.log).await.unwrap_err();
        assert!(gone.contains("has lost entry"), "{gone}");
        lost = later;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_pauses_loops_and_refuses_positions_that_only_the_lost_nodes_can_have_had() {
    let test = TestCluster::new().await;
    let _worker = serve(&test, &Bank::default()).await;
    test.client.start(LOOP, "ada", ()).await.unwrap();
    let kept = positions_after(&test, "rent").await;
    let (survivor, _) = kill_all(&test).await;
    let data = test.cluster.data(survivor);
    let recover = format!(
        "recover --data {} --accept-loss --pause-at-risk",
        data.display()
    );
    call(&test, &recover).exits_with(0, &["keys can move", "  ada", "are paused"]);
    test.cluster.node(survivor).restart().unwrap();
    test.wait_status("ada", Status::Paused).await;
    assert_eq!(http_status_at_least(&test, kept.log).await, 200);
    assert_eq!(http_status_at_least(&test, kept.log + 1_000).await, 410);
}
