//! `jepsen prove` with the example shop, with a worker that makes a mistake, and with commands that cannot work.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use holdfast::{Client, Cx, Fail, Step, StepCx, StepResult, Worker, Workflow};
use holdfast_jepsen::checker::proof::{Proof, judge};
use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::checker::{Overall, check};
use holdfast_jepsen::load::PROVE;
use holdfast_jepsen::run::{Options, ProofOptions, SetupError, prove};
use holdfast_local::http;
use holdfast_local::shop::{Audit, Shop, ShopOptions, read_ledger};
use tokio::sync::watch;

use super::{RAFT_TIMES, child_command, holdfast_program, node_env};

const PAY: Workflow<String, ()> = Workflow::new("pay");
const CHARGE: Step<String, ()> = Step::new("charge");
/// The effect that the worker reports with a wrong key.
const WRONG_KEY: &str = "mail";

#[test]
#[ignore = "a user's own worker, as a child process of the other tests"]
fn own_worker() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let client = Client::from_env().await.unwrap();
        let worker = Worker::new(&client, "payments").workflow(PAY, pay);
        worker.step(CHARGE, charge).run().await.unwrap();
    });
}

async fn pay(cx: Cx, order: String) -> Result<(), Fail> {
    Ok(cx.step(CHARGE, order).await?)
}

/// Reports two effects: one with the same key in each attempt, as it should be, and one with a key of its process.
async fn charge(cx: StepCx, _: String) -> StepResult<()> {
    let sink: SocketAddr = std::env::var("JEPSEN_SINK")?.parse()?;
    let of_process = format!("{}-{}", cx.run_id(), std::process::id());
    for (name, key) in [
        ("charge", cx.idempotency_key()),
        (WRONG_KEY, of_process.as_str()),
    ] {
        let effect = serde_json::json!({
            "run": cx.run_id(), "effect": name, "key": key, "fence": cx.fence(),
        });
        let (body, timeout) = (effect.to_string(), Duration::from_secs(10));
        http::request(sink, "POST", "/effects", body.as_bytes(), timeout).await?;
    }
    Ok(())
}

fn own_worker_command() -> String {
    let program = std::env::current_exe().unwrap();
    let test = "campaigns::prove::own_worker";
    format!("{} --ignored --exact {test} --nocapture", program.display())
}

fn shop_worker_command(shop: SocketAddr) -> String {
    let program = holdfast_program().display().to_string();
    format!("{program} demo worker --endpoints $HOLDFAST_ENDPOINTS --shop {shop}")
}

/// Makes a proof. An error says why there is nothing to judge.
async fn records_of(
    store: &Path,
    worker: String,
    (workflow, input): (&str, &str),
    change: impl FnOnce(&mut ProofOptions),
) -> Result<Records, SetupError> {
    let mut test = Options::new(holdfast_program(), child_command(), PROVE);
    test.store = store.to_owned();
    test.workers = 4;
    test.node_env = node_env(&RAFT_TIMES);
    test.worker_command = Some(worker);
    test.user_workflow = Some((workflow.to_owned(), input.to_owned()));
    let mut options = ProofOptions {
        test,
        kills: 8,
        signals: Vec::new(),
        expected: "COMPLETED".to_owned(),
        run_timeout: Duration::from_secs(60),
        on_progress: std::sync::Arc::new(|_| {}),
    };
    change(&mut options);
    let (_sender, interrupted) = watch::channel(false);
    let finished = prove(options, interrupted).await?;
    Ok(Records::read(finished.store.folder()))
}

fn proof_of(records: &Records) -> Proof {
    judge(records, &check(records))
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_of_the_example_shop_survive_kills_at_every_commit() {
    let folder = tempfile::tempdir().unwrap();
    let ledger = folder.path().join("ledger.jsonl");
    let options = ShopOptions::new("127.0.0.1:0".parse().unwrap(), &ledger);
    let shop = Shop::open(options.stock("widget", 10_000)).await.unwrap();
    let worker = shop_worker_command(shop.addr());
    let records = records_of(folder.path(), worker, ("order", "\"{run}\""), |options| {
        let approval = r#"{"by":"the sales desk","approved":true}"#;
        options.signals = vec![("approval".to_owned(), approval.to_owned())];
        options.kills = 20;
    });
    let proof = proof_of(&records.await.unwrap());
    assert_eq!(proof.verdict, Overall::Valid, "{proof:#?}");
    assert_eq!((proof.lost, proof.doubled), (0, 0));
    assert!(proof.kills >= 20 && proof.leaders > 0, "{proof:#?}");
    assert!(proof.commits > 5 && proof.moments > 5, "{proof:#?}");
    shop.stop().await;
    let audit = Audit::of(&read_ledger(&ledger).unwrap());
    assert_eq!(audit.faults(), Vec::<String>::new());
    assert_eq!(audit.orders.len(), proof.runs);
    assert!(
        audit
            .orders
            .values()
            .all(|order| order.charged_cents == 4_200)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_effect_happens_once_with_an_idempotency_key_and_is_found_if_it_happens_twice() {
    let store = tempfile::tempdir().unwrap();
    let worker = own_worker_command();
    let records = records_of(store.path(), worker, ("pay", "\"{run}\""), |_| {});
    let mut records = records.await.unwrap();
    let proof = proof_of(&records);
    assert_eq!(proof.verdict, Overall::Violated, "{proof:#?}");
    assert!(proof.doubled > 0 && proof.lost == 0, "{proof:#?}");
    let found = format!("the effect {WRONG_KEY} of prove-");
    assert!(proof.problems[0].contains(&found), "{proof:#?}");

    records.effects.retain(|effect| effect.step != WRONG_KEY);
    let proof = proof_of(&records);
    assert_eq!(proof.verdict, Overall::Valid, "{proof:#?}");
    assert_eq!(proof.judged.effects, proof.runs);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_does_not_start_is_refused_with_its_log() {
    let store = tempfile::tempdir().unwrap();
    let worker = "sh -c 'echo the licence has expired; exit 1'".to_owned();
    let refused = records_of(store.path(), worker, ("order", "1"), |_| {}).await;
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("the licence has expired"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_that_no_worker_registers_is_refused_with_the_known_ones() {
    let store = tempfile::tempdir().unwrap();
    let refused = records_of(store.path(), own_worker_command(), ("paay", "1"), |_| {});
    let error = refused.await.unwrap_err().to_string();
    let expected = "no worker registers the workflow paay; use one of these: pay";
    assert_eq!(error, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_that_does_not_end_even_without_kills_is_refused_with_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    let ledger = folder.path().join("ledger.jsonl");
    let options = ShopOptions::new("127.0.0.1:0".parse().unwrap(), &ledger);
    let shop = Shop::open(options.stock("widget", 10)).await.unwrap();
    let worker = shop_worker_command(shop.addr());
    let refused = records_of(folder.path(), worker, ("order", "\"{run}\""), |options| {
        options.run_timeout = Duration::from_secs(8);
    });
    let error = refused.await.unwrap_err().to_string();
    assert!(
        error.contains("WAITING") && error.contains("approval"),
        "{error}"
    );
}
