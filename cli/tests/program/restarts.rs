//! Restarts of failed runs that repeat only what has failed.

use std::collections::BTreeSet;

use holdfast::{Cx, Fail, GiveUp, Retry, Status, Step, StepCx, StepError, Undo, Worker, Workflow};
use holdfast_local::cluster::Process;

use crate::support::{Records, TestCluster, is_first, record, worker_client};

/// Sends its mails with a map, or in parallel.
const NEWSLETTER: Workflow<bool, usize> = Workflow::new("newsletter");
const MAIL: Step<u32, ()> = Step::new("mail");
const ORDER: Workflow<(), ()> = Workflow::new("order");
const CHARGE: Step<(), ()> = Step::new("charge");
const REFUND: Step<Undo<(), ()>, ()> = Step::new("refund");
const SHIP: Step<(), ()> = Step::new("ship");

async fn newsletter(cx: Cx, is_map: bool) -> Result<usize, Fail> {
    let readers = 1..=40;
    let sent = if is_map {
        cx.map(MAIL, readers).await?
    } else {
        cx.join_all(readers.map(|reader| cx.step(MAIL, reader)))
            .await?
    };
    Ok(sent.len())
}

async fn order(cx: Cx, (): ()) -> Result<(), Fail> {
    cx.step(CHARGE, ()).undo(REFUND).await?;
    let once = Retry::default().max_attempts(1).then(GiveUp::Fail);
    cx.step(SHIP, ()).retry(once).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "shop")
        .workflow(NEWSLETTER, newsletter)
        .workflow(ORDER, order)
        .step(MAIL, async |cx: StepCx, reader: u32| {
            if reader == 18 && is_first(cx.run_id()) {
                record(&cx, "refused");
                return Err(StepError::terminal("NO_SUCH_ADDRESS", "550"));
            }
            record(&cx, &format!("mail to {reader}"));
            Ok(())
        })
        .step(CHARGE, async |cx: StepCx, (): ()| {
            record(&cx, "charge");
            Ok(())
        })
        .step(REFUND, async |cx: StepCx, _: Undo<(), ()>| {
            record(&cx, "refund");
            Ok(())
        })
        .step(SHIP, async |cx: StepCx, (): ()| {
            record(&cx, "ship");
            if is_first(cx.run_id()) {
                return Err(StepError::retryable("no answer"));
            }
            Ok(())
        });
    worker.run().await.unwrap();
}

async fn cluster_with_worker() -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = test.worker("shop");
    test.wait_served("order", 1).await;
    (test, worker)
}

/// The idempotency keys under which a run has done this.
fn keys(records: &Records, run: &str, what: &str) -> BTreeSet<String> {
    let done = records.of(run, what);
    done.map(|record| record.key.clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn of_40_mails_only_the_refused_one_is_sent_again() {
    let (test, _worker) = cluster_with_worker().await;
    for (run, is_map) in [("map", true), ("join", false)] {
        test.call(&format!("run start newsletter {is_map} --id {run}"))
            .exits_with(0, &[]);
        test.wait_status(run, Status::Failed).await;
        let restarted = format!("Restarted {run} from what had failed with v1 (generation 2)");
        let failed = if is_map {
            "(#0), item 17: failed"
        } else {
            "(#17): failed"
        };
        let expected = ["These steps run again:", failed, &restarted];
        test.call(&format!("run restart {run}"))
            .exits_with(0, &expected);
        test.wait_status(run, Status::Completed).await;
        let records = test.records();
        for reader in 1..=40 {
            let keys = keys(&records, run, &format!("mail to {reader}"));
            assert_eq!(keys.len(), 1, "reader {reader} of {run}");
        }
        let [refused, sent] = ["refused", "mail to 18"].map(|what| keys(&records, run, what));
        assert!(refused.is_disjoint(&sent), "{refused:?} {sent:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refunded_charge_is_made_again_and_a_parcel_without_an_answer_keeps_its_key() {
    let (test, _worker) = cluster_with_worker().await;
    test.call("run start order null --id one")
        .exits_with(0, &[]);
    test.wait_status("one", Status::Failed).await;
    let again = [
        "  charge (#0): undone",
        "  ship (#1): without a clear answer, so it may have happened",
    ];
    test.call("run restart one --request-id r1")
        .exits_with(0, &again);
    test.wait_status("one", Status::Completed).await;
    let records = test.records();
    assert_eq!(keys(&records, "one", "charge").len(), 2);
    assert_eq!(records.count("one", "ship"), 2);
    assert_eq!(keys(&records, "one", "ship").len(), 1);
    // The run has completed since, but this is the same restart.
    test.call("run restart one --request-id r1")
        .exits_with(0, &["(generation 2)"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_says_what_takes_effect_again_and_restarts_the_failed_runs_of_a_customer() {
    let (test, _worker) = cluster_with_worker().await;
    for (run, customer) in [("o1", "ada"), ("o2", "ada"), ("o3", "eve")] {
        test.call(&format!(
            "run start order null --id {run} --attr customer={customer}"
        ))
        .exits_with(0, &[]);
        test.wait_status(run, Status::Failed).await;
    }
    test.call("run list --step ship --code GAVE_UP --ended-after 1h")
        .exits_with(0, &["ERROR", "o3", "ship: [GAVE_UP] no answer"]);
    let batch = "batch restart --attr customer=ada";
    let effects = [
        "restart: 2 runs match --attr customer=ada: o2, o1",
        "charge runs again for 2 runs\n",
        "ship runs again for 2 runs; in 2 it had no clear answer",
    ];
    test.call(&format!("{batch} --dry-run"))
        .exits_with(0, &effects);
    test.call(batch).exits_with(2, &effects);
    assert_eq!(test.records().of("o1", "ship").count(), 1);
    test.call(&format!("{batch} --from-failure --yes"))
        .exits_with(0, &["restart: 2 changed, 0 not changed"]);
    for run in ["o1", "o2"] {
        test.wait_status(run, Status::Completed).await;
        assert_eq!(
            keys(&test.records(), run, "ship").len(),
            1,
            "it restarts from the failure"
        );
    }
    test.call(&format!("{batch} --yes"))
        .exits_with(0, &["restart: no runs match"]);
    assert_eq!(test.call("run list --status failed -o id").stdout, "o3\n");
    let twice = "charge runs again for 2 runs; in 2 it had completed";
    test.call(&format!(
        "{batch} --status completed --from-beginning --dry-run"
    ))
    .exits_with(0, &[twice]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_run_leads_to_the_errors_of_its_earlier_generation() {
    let (test, _worker) = cluster_with_worker().await;
    test.call("run start order null --id one")
        .exits_with(0, &[]);
    test.wait_status("one", Status::Failed).await;
    test.call("run restart one").exits_with(0, &[]);
    test.wait_status("one", Status::Completed).await;
    test.call("run show one")
        .exits_with(0, &["`holdfast run show --generation 1 one`"]);
    let earlier = ["[GAVE_UP]", "`holdfast step attempts --generation 1 one`"];
    test.call("run show --generation 1 one")
        .exits_with(0, &earlier);
    test.call("step attempts --generation 1 one ship")
        .exits_with(0, &["#1", "RETRYABLE", "no answer"]);
    test.call("step attempts --generation 1 one shp")
        .exits_with(0, &["only attempts of ship"]);
    let attempts = test
        .call("step attempts one #1 --generation 1 -o json")
        .json();
    assert_eq!(attempts[0]["message"], "no answer");
    assert_eq!(
        test.call("step attempts one -o json").json(),
        serde_json::json!([])
    );
    let all = test
        .call("run show one --generation 1 --journal -o json")
        .json();
    let newest = test
        .call("run show one --generation 1 --tail 2 -o json")
        .json();
    let [all, newest] = [&all, &newest].map(|run| run["journal"].as_array().unwrap());
    assert!(
        all.len() > 2 && all[all.len() - 2..] == newest[..],
        "{newest:?}"
    );
    test.call("run show one --generation 3")
        .exits_with(3, &["only generations 1 and 2 can be read"]);
}
