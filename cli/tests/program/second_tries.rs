//! What the command line and the HTTP API say about second tries, and how a person decides about them.

use std::collections::BTreeMap;

use holdfast::{
    Cx, Entity, Fail, GiveUp, Handler, Retry, Status, Step, StepCx, StepError, Worker, Workflow,
};
use holdfast_local::cluster::Process;
use serde_json::{Value, json};

use crate::{
    http_client,
    support::{TestCluster, is_first, record, worker_client, worker_kind},
};

const ACCOUNT: Entity<u64> = Entity::new("account");
/// Wires an amount, which the worker `fee` raises by 1. With the worker `bug`, the handler fails afterwards.
const PAY: Handler<u64, u64, ()> = ACCOUNT.handler("pay");
/// Only the worker `bug` has this handler wrong. All others refuse its requests.
const CLOSE: Handler<u64, (), ()> = ACCOUNT.handler("close");
/// Sends a payment of `CENTS` to this ID.
const PASS_ON: Handler<u64, String, ()> = ACCOUNT.handler("pass-on");
const CENTS: u64 = 987_654_320;
const PAYOUT: Workflow<(), ()> = Workflow::new("payout");
const WIRE: Step<u64, ()> = Step::new("wire");
const MAIL: Step<(), ()> = Step::new("mail");
const NOTIFY: Step<(), ()> = Step::new("notify");

fn once() -> Retry {
    Retry::default().max_attempts(1).then(GiveUp::Fail)
}

async fn pay(paid: &mut u64, cx: Cx, cents: u64) -> Result<(), Fail> {
    let cents = cents + u64::from(worker_kind() == "fee");
    cx.step(WIRE, cents).at_most_once().retry(once()).await?;
    if worker_kind() == "bug" {
        return Err(Fail::new("NO_RATE", "no rate"));
    }
    *paid += cents;
    Ok(())
}

async fn payout(cx: Cx, (): ()) -> Result<(), Fail> {
    let wire = cx.step(WIRE, 60).at_most_once().retry(once());
    wire.key_name("bill-7").await?;
    cx.step(MAIL, ()).await?;
    cx.step(NOTIFY, ()).at_most_once().retry(once()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let close = async |_: &mut u64, _: Cx, (): ()| {
        assert!(worker_kind() != "bug", "no rate");
        Err(Fail::new("NOT_EMPTY", "it has a balance"))
    };
    let pass_on = async |_: &mut u64, cx: Cx, to: String| {
        cx.request(&to, PAY, CENTS).send();
        Ok(())
    };
    let worker = Worker::new(&worker_client().await, "bank")
        .entity(ACCOUNT.on(PAY, pay).on(CLOSE, close).on(PASS_ON, pass_on))
        .workflow(PAYOUT, payout)
        .step(WIRE, async |cx: StepCx, _: u64| {
            record(&cx, "wire");
            Ok(())
        })
        .step(MAIL, async |_: StepCx, (): ()| Ok(()))
        .step(NOTIFY, async |cx: StepCx, (): ()| {
            if is_first(cx.run_id()) {
                return Err(StepError::retryable("no answer"));
            }
            Ok(())
        });
    worker.run().await.unwrap();
}

async fn cluster_with_worker(kind: &str) -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = test.worker(kind);
    test.wait_served("account", 1).await;
    (test, worker)
}

async fn wait_shown(test: &TestCluster, line: &str, text: &str) {
    let is_shown = async |test: &TestCluster| test.call(line).stdout.contains(text).then_some(());
    test.wait_until(&format!("`{line}` shows {text}"), is_shown)
        .await;
}

/// Leaves a dead letter at this account, whose handler has wired `CENTS` and has failed afterwards. Returns its ID.
async fn leave_letter(test: &TestCluster, account: &str) -> String {
    pass_on(test, account);
    let list = format!("dead-letter list {account}");
    wait_shown(test, &list, "NO_RATE").await;
    let listed = test.call(&format!("{list} -o id"));
    listed.stdout.trim().to_owned()
}

fn pass_on(test: &TestCluster, to: &str) {
    test.call(&format!(
        r#"run request boss pass-on "{to}" --start account"#
    ))
    .exits_with(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_says_what_it_takes_over_and_how_each_request_has_ended() {
    let (test, bug) = cluster_with_worker("bug").await;
    let payment = leave_letter(&test, "ada").await;
    test.call("run request ada close --request-id bye --within 60s")
        .exits_with(4, &["HANDLER_BUG"]);
    let refused = test.call("run reply ada bye -o json").json();
    assert_eq!(refused["mistake"], true);
    let takes = "step wire: completed; it takes that result, and does not run again";
    test.call("dead-letter list")
        .exits_with(0, &[takes, "a retry runs the whole handler again"]);
    drop(bug);

    test.call("dead-letter retry ada bye --within 0")
        .exits_with(
            0,
            &["Retried 1", "to wait for it: holdfast run reply ada bye"],
        );
    let _fixed = test.worker("fixed");
    let refused = test.call("run reply ada bye --within 60s -o json").json();
    assert_eq!(refused["mistake"], false);
    let kept = "refused, and kept as a dead letter: [NOT_EMPTY] it has a balance";
    test.call("dead-letter retry ada bye --within 60s")
        .exits_with(0, &["Retried 1", kept]);

    let retry = &format!("dead-letter retry ada {payment} bye --within 60s -o json");
    let outcomes = test.call(retry).exits_with(0, &["Retried 2"]).json();
    assert_eq!(outcomes[0]["outcome"], "handled");
    assert_eq!(outcomes[1]["outcome"], "refused");
    assert_eq!(outcomes[1]["request"]["refusal"]["code"], "NOT_EMPTY");
    assert_eq!(test.call(retry).json()[0]["outcome"], "not_retried");
    assert_eq!(test.records().count("ada", "wire"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_compares_both_inputs_and_says_whether_a_call_is_new() {
    let (test, bug) = cluster_with_worker("bug").await;
    let mut letters = BTreeMap::new();
    for id in ["ada", "bob", "eve"] {
        letters.insert(id, leave_letter(&test, id).await);
    }
    drop(bug);
    let _worker = test.worker("fee");
    for (id, letter) in &letters {
        let paused = format!("its entity is paused; to see why: holdfast run explain {id}");
        test.call(&format!("dead-letter retry {id} {letter} --within 60s"))
            .exits_with(0, &[&paused]);
    }
    let choices = [
        "holdfast run resume ada --same-as 1",
        "holdfast run resume ada --as-new",
    ];
    let shown = test.call("run show ada");
    shown.exits_with(0, &["unmatched  step wire", "leftover  1 step wire"]);
    assert!(!shown.exits_with(0, &choices).stdout.contains("98765432"));
    test.call("run show ada --payloads")
        .exits_with(0, &["input  987654320", "input  987654321"]);
    let explained = test.call("run explain ada");
    assert!(
        !explained
            .exits_with(0, &choices)
            .stdout
            .contains("to continue it")
    );

    let url = format!("{}/api/v1/runs/eve", test.endpoints()[0]);
    let run: Value = http_client()
        .get(&url)
        .send()
        .await
        .unwrap()
        .json()
        .await
        .unwrap();
    let leftover = json!({
        "number": 1, "operation": "step wire", "state": "done", "inheritance": "result", "input": CENTS,
    });
    assert_eq!(run["leftovers"], json!([leftover]));
    let call = json!({ "operation": "step wire", "input": CENTS + 1 });
    assert_eq!(run["unmatched"], call);

    test.call("run resume ada --same-as 2")
        .exits_with(8, &["cannot repeat leftover 2"]);
    test.call("run resume ada --same-as 1").exits_with(0, &[]);
    test.call("run resume bob --as-new").exits_with(0, &[]);
    let resume = http_client().post(format!("{url}/resume"));
    let resumed = resume.json(&json!({ "same_as": 1 })).send().await.unwrap();
    assert_eq!(resumed.status(), 200);
    for (id, wires) in [("ada", 1), ("bob", 2), ("eve", 1)] {
        test.call(&format!("run reply {id} {} --within 60s", letters[id]))
            .exits_with(0, &[]);
        assert_eq!(test.records().count(id, "wire"), wires, "{id}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_may_not_see_payloads_gets_no_inputs_of_leftovers() {
    let (test, bug) = cluster_with_worker("bug").await;
    let letter = leave_letter(&test, "ada").await;
    leave_letter(&test, "bob").await;
    drop(bug);
    let _worker = test.worker("fee");
    test.call(&format!("dead-letter retry ada {letter} --within 60s"))
        .exits_with(0, &["paused"]);
    let admin = test.call("key create root --role admin --grace 1h").stdout;
    let viewer = test.call_with(admin.trim(), "key create eve --role viewer");
    for (line, leftover) in [
        ("run show ada --payloads -o json", "/leftovers/0/input"),
        (
            "dead-letter list --payloads -o json",
            "/0/leftovers/0/input",
        ),
    ] {
        let all = test.call_with(admin.trim(), line).json();
        assert_eq!(all.pointer(leftover), Some(&json!(CENTS)));
        let seen = test.call_with(viewer.stdout.trim(), line);
        seen.exits_with(0, &["step wire"]);
        assert!(!seen.stdout.contains("98765432"), "{seen:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_send_that_no_run_has_taken_is_listed_with_its_target_and_sent_again() {
    let (test, _worker) = cluster_with_worker("fixed").await;
    test.call("run start payout null --id bob")
        .exits_with(0, &[]);
    test.wait_status("bob", Status::Failed).await;
    pass_on(&test, "bob");
    wait_shown(&test, "dead-letter list", "sent to bob").await;
    let letter = &test.call("dead-letter list -o json").json()[0];
    assert_eq!(letter["target_run_id"], "bob");
    let [id, cause] = ["id", "cause"].map(|field| letter[field].as_str().unwrap());
    let retry = format!("dead-letter retry --cause {cause}");
    test.call("dead-letter list")
        .exits_with(0, &["has sent pay, and no run has taken it", &retry]);
    test.call(&format!("dead-letter retry boss {id}"))
        .exits_with(0, &["sent to bob again"]);
    wait_shown(&test, "dead-letter list", "sent to bob").await;
    let outcomes = "stay dead letters: holdfast dead-letter list";
    test.call(&retry).exits_with(0, &["Retried 1", outcomes]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_preview_of_a_restart_does_not_call_repeated_what_it_takes_over() {
    let (test, _worker) = cluster_with_worker("fixed").await;
    for id in ["one", "two"] {
        test.call(&format!("run start payout null --id {id}"))
            .exits_with(0, &[]);
        test.wait_status(id, Status::Failed).await;
    }
    let takes = "step wire: completed; it takes that result, and does not run again";
    let batch = test.call("batch restart --workflow payout --from-beginning --dry-run");
    batch.exits_with(0, &["mail runs again for 2 runs", takes]);
    let printed = format!("{}{}", batch.stdout, batch.stderr);
    assert!(!printed.contains("wire runs again"), "{printed}");

    let whole = test.call("run restart one --from-beginning");
    let twice = "mail (#1): completed, so its effect happens a second time";
    whole.exits_with(0, &[twice, takes]);
    assert!(!whole.stderr.contains("wire (#0)"), "{whole:?}");
    test.wait_status("one", Status::Completed).await;
    assert_eq!(test.records().count("one", "wire"), 1);

    let expected = [
        "No effect happens again.",
        "step notify: may have happened; it pauses the run",
        "gets a new key, although the old effect may stand",
    ];
    test.call("run restart two").exits_with(0, &expected);
    test.wait_status("two", Status::Paused).await;
}
