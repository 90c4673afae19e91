//! Second tries inherit from the feature level of release 0.6.0 on, and earlier failures keep their keys.

use std::{collections::BTreeSet, path::Path, time::Duration};

use holdfast::{
    Cx, Entity, Fail, GiveUp, Handler, Retry, Status, Step, StepCx, StepError, Worker, Workflow,
};

use crate::{
    support::{ClusterOptions, TestCluster, is_first, record, worker_client},
    upgrade::{build_released, check_replicas_agree, make_leader, replace_program},
};

const ACCOUNT: Entity<u64> = Entity::new("account");
/// Wires at most once, and is then refused the first time. The input of it and of all workflows is the name of a case.
const PAY: Handler<u64, String, ()> = ACCOUNT.handler("pay");
/// Sends `PAY`, which becomes a dead letter.
const SEND: Workflow<String, ()> = Workflow::new("send");
/// Waits for `PAY`, under a key name.
const ASK: Workflow<String, ()> = Workflow::new("ask");
/// Fails the first time, because the response to its step is lost.
const REMIT: Workflow<String, ()> = Workflow::new("remit");
/// Retries `SHIP`.
const ORDER: Workflow<String, ()> = Workflow::new("order");
/// Wires under a key name, and then fails the first time.
const SHIP: Workflow<String, ()> = Workflow::new("ship");
const WIRE: Step<String, ()> = Step::new("wire");
const WIRE_WITHOUT_RESPONSE: Step<String, ()> = Step::new("wire-without-response");
const CHECK: Step<String, ()> = Step::new("check");

async fn pay(_: &mut u64, cx: Cx, case: String) -> Result<(), Fail> {
    cx.step(WIRE, case.clone()).at_most_once().await?;
    Ok(cx.step(CHECK, case).await?)
}

async fn ship(cx: Cx, case: String) -> Result<(), Fail> {
    cx.step(WIRE, case.clone()).key_name("postage").await?;
    Ok(cx.step(CHECK, case).await?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    Worker::new(&worker_client().await, "bank")
        .entity(ACCOUNT.on(PAY, pay))
        .workflow(SHIP, ship)
        .workflow(SEND, async |cx: Cx, case: String| {
            cx.request(&account_of(&case), PAY, case).send();
            Ok(())
        })
        .workflow(ASK, async |cx: Cx, case: String| {
            let request = cx.request(&account_of(&case), PAY, case);
            Ok(request.key_name("bill").await?)
        })
        .workflow(REMIT, async |cx: Cx, case: String| {
            let step = cx.step(WIRE_WITHOUT_RESPONSE, case);
            Ok(step.retry(Retry::never().then(GiveUp::Fail)).await?)
        })
        .workflow(ORDER, async |cx: Cx, case: String| {
            let policy = Retry::fixed(Duration::from_millis(1)).max_attempts(2);
            Ok(cx.child(SHIP, case).retry(policy).await?)
        })
        .step(WIRE, async |cx: StepCx, case: String| {
            record(&cx, &case);
            Ok(())
        })
        .step(WIRE_WITHOUT_RESPONSE, async |cx: StepCx, case: String| {
            record(&cx, &case);
            if is_first(&case) {
                return Err(StepError::retryable("the response is lost"));
            }
            Ok(())
        })
        .step(CHECK, async |_: StepCx, case: String| {
            if is_first(&case) {
                return Err(StepError::terminal("NO_FUNDS", "the balance is too low"));
            }
            Ok(())
        })
        .run()
        .await
        .unwrap();
}

fn account_of(case: &str) -> String {
    format!("account-of-{case}")
}

/// How often a case has wired, and with how many different keys.
#[derive(Debug, PartialEq)]
struct Wired {
    times: usize,
    keys: usize,
}

const ONCE: Wired = Wired { times: 1, keys: 1 };
const TWICE_WITH_ONE_KEY: Wired = Wired { times: 2, keys: 1 };
const TWICE_WITH_TWO_KEYS: Wired = Wired { times: 2, keys: 2 };

fn wired(test: &TestCluster, case: &str) -> Wired {
    let records = test.records().0;
    let of_case = records.iter().filter(|record| record.what == case);
    let keys: Vec<&str> = of_case.map(|record| record.key.as_str()).collect();
    Wired {
        times: keys.len(),
        keys: BTreeSet::from_iter(keys).len(),
    }
}

/// Starts a run whose ID is the name of its case, such as `send-old`, and waits for this status.
async fn play(test: &TestCluster, workflow: Workflow<String, ()>, round: &str, status: Status) {
    let case = format!("{}-{round}", workflow.name());
    let start = test.client.start(workflow, &case, case.clone());
    start.await.unwrap();
    test.wait_status(&case, status).await;
}

/// Leaves a dead letter and two failed runs behind, and retries a child.
async fn fail(test: &TestCluster, round: &str) {
    tokio::join!(
        play(test, SEND, round, Status::Completed),
        play(test, ASK, round, Status::Failed),
        play(test, REMIT, round, Status::Failed),
        play(test, ORDER, round, Status::Completed),
    );
}

/// Retries the dead letter, and restarts the runs.
async fn repair(test: &TestCluster, round: &str) {
    let account = account_of(&format!("send-{round}"));
    let entity = test.client.entity(ACCOUNT, &account).run();
    let letter = test
        .wait_until("the send is a dead letter", async |_| {
            entity.dead_letters().await.ok()?.pop()
        })
        .await;
    entity.retry_dead_letters(&[&letter.id]).await.unwrap();
    test.printed(&format!("run reply {account} {}", letter.id));
    for workflow in ["ask", "remit"] {
        test.printed(&format!("run restart {workflow}-{round} --yes"));
    }
    test.wait_status(&format!("remit-{round}"), Status::Completed)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: make test-releases"]
async fn a_mixed_cluster_tries_again_as_release_0_5_0_does_and_inherits_after_its_upgrade() {
    let test = TestCluster::start(ClusterOptions {
        program: &build_released(&["0.5.0"]),
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let _worker = test.worker("bank");
    test.wait_served("account", 1).await;
    let all_wired = |round: &str| {
        ["send", "ask", "remit", "order"].map(|case| wired(&test, &format!("{case}-{round}")))
    };
    let as_released = [
        TWICE_WITH_ONE_KEY,
        ONCE,
        TWICE_WITH_ONE_KEY,
        TWICE_WITH_TWO_KEYS,
    ];

    let current = Path::new(env!("CARGO_BIN_EXE_holdfast"));
    replace_program(&test, 1, current).await;
    for leader in [1, 2] {
        make_leader(&test, leader).await;
        let round = format!("under-{leader}");
        fail(&test, &round).await;
        repair(&test, &round).await;
        test.wait_status(&format!("ask-{round}"), Status::Failed)
            .await;
        assert_eq!(all_wired(&round), as_released, "{round}");
    }
    fail(&test, "old").await;
    check_replicas_agree(&test).await;

    for node in [2, 3] {
        replace_program(&test, node, current).await;
    }
    test.wait_newest_level().await;
    fail(&test, "new").await;
    repair(&test, "new").await;
    test.wait_status("ask-new", Status::Completed).await;
    assert_eq!(
        all_wired("new"),
        [ONCE, ONCE, TWICE_WITH_ONE_KEY, TWICE_WITH_ONE_KEY]
    );

    repair(&test, "old").await;
    // Nothing says what the handler of the old request has done, so a person decides before it wires again.
    test.wait_status(&account_of("ask-old"), Status::Paused)
        .await;
    assert_eq!(all_wired("old"), as_released);
    check_replicas_agree(&test).await;
}
