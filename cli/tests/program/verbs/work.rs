//! Questions, steps and workers: answering, retrying and draining.

use holdfast::Status;

use super::{cluster_with_worker, table};
use crate::support::{CommandOutput, TestCluster};

#[tokio::test(flavor = "multi_thread")]
async fn questions_are_listed_and_answered_once() {
    let (test, _worker) = cluster_with_worker().await;
    for id in ["yes", "no", "word"] {
        test.call(&format!("run start order asks --id {id}"))
            .exits_with(0, &[]);
        test.wait_status(id, Status::Waiting).await;
    }
    let list = test.call("wait list");
    let rows = table(&list);
    assert_eq!(rows[0], ["TOKEN", "RUN", "ASKED", "QUESTION"]);
    assert_eq!((rows[1][1], rows[2][1]), ("yes", "no"), "oldest first");
    assert!(list.stdout.contains("Ship it?"));
    let tokens = test.call("wait list -o id").stdout;
    let tokens: Vec<&str> = tokens.lines().collect();
    let of_one_run = test.call("wait list --run no -o id");
    assert_eq!(of_one_run.stdout.trim(), tokens[1]);
    for yes in ["", " yes", " true"] {
        test.call(&format!("wait resolve {}{yes} --by ada", tokens[0]))
            .exits_with(0, &["Answered. Run yes is"]);
    }
    test.call(&format!("wait reject {} --by eve", tokens[0]))
        .fails_with(
            8,
            "[HF2006] run yes already has an answer by ada; `holdfast run explain yes` shows its state",
        );
    test.call("run result yes").exits_with(0, &["paid asks"]);
    test.call("run show yes --journal")
        .exits_with(0, &["answer  approval by ada", "answered by ada"]);
    test.call(&format!("wait reject {} --reason sold", tokens[1]))
        .exits_with(0, &["Answered. Run no is"]);
    let rejected = "failed [REJECTED]: by a person";
    test.call("run result no").fails_with(4, rejected);
    // "no" rejects, also from a file with Windows line ends. Where no user is logged in, the name of the machine is stored.
    for no in ["No\r", "false"] {
        let mut answer = test.holdfast(&["wait", "resolve", tokens[2], no]);
        let answer = answer.env_remove("USER").env_remove("LOGNAME");
        CommandOutput::of(&answer.output().unwrap()).exits_with(0, &["Run word is"]);
    }
    test.call("run result word").fails_with(4, rejected);
    let show = test.call("run show word");
    assert!(!show.stdout.contains("a token holder"), "{show:?}");
    assert_eq!(test.call("wait list -o id").stdout, "");
    test.call(&format!("wait resolve {}", "f".repeat(32)))
        .fails_with(
            3,
            "not found: no approval or question has this token; `holdfast wait list` shows the open ones",
        );
    test.call("wait resolve no yes").fails_with(
        2,
        "[HF3002] token: a token has 32 hexadecimal digits; `holdfast wait list` shows the open ones",
    );
    // This question takes a text, so "yes" is one. The second call repeats the first.
    test.call("run start order names --id text")
        .exits_with(0, &[]);
    test.wait_status("text", Status::Waiting).await;
    let token = test.call("wait list -o id").stdout;
    for _ in 0..2 {
        test.call(&format!("wait resolve {} yes", token.trim()))
            .exits_with(0, &["Answered. Run text is"]);
    }
    test.call("run result text").exits_with(0, &["\"yes\""]);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_system_is_polled_or_sends_heartbeats_and_a_failure() {
    let (test, _worker) = cluster_with_worker().await;
    for kind in ["polls", "renders"] {
        test.call(&format!("run start order {kind} --id {kind}"))
            .exits_with(0, &[]);
        test.wait_status(kind, Status::Waiting).await;
    }
    test.call("run explain polls")
        .exits_with(0, &["step pay is polling: not yet at attempt 1"]);
    test.call("step list").exits_with(0, &["polling"]);
    test.call("run retry polls").exits_with(0, &[]);
    test.call("run result polls").exits_with(0, &["paid polls"]);
    test.call("run explain renders")
        .exits_with(0, &["needs a heartbeat within"]);
    let token = test.call("wait list -o id").stdout;
    let heartbeat = format!("wait heartbeat {}", token.trim());
    test.call(&heartbeat)
        .exits_with(0, &["Run renders keeps waiting"]);
    test.call(&format!(
        "wait reject {} --code BAD_CODEC --reason AV1",
        token.trim()
    ))
    .exits_with(0, &["Answered"]);
    test.call("run result renders")
        .fails_with(4, "failed [BAD_CODEC]: wait for name: AV1");
    test.call(&heartbeat)
        .exits_with(8, &["already has an answer"]);
}

/// Starts a run whose first attempt to pay fails.
async fn start_retrying(test: &TestCluster, id: &str) {
    test.call(&format!("run start order retries --id {id}"))
        .exits_with(0, &[]);
    test.wait_until("the first attempt has failed", async |test| {
        let steps = test.call("step list --retrying -o id").stdout;
        steps.lines().any(|run| run == id).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_step_is_listed_and_can_be_retried_or_marked_as_completed_or_failed() {
    let (test, _worker) = cluster_with_worker().await;
    start_retrying(&test, "retries").await;
    assert_eq!(
        test.call("run explain retries").lines(),
        [
            "step pay: attempt 1 failed SPAN ago, retrying in SPAN: the bank is closed",
            "  pay: attempt 1 failed, retrying in SPAN: the bank is closed",
        ]
    );
    let list = test.call("step list --retrying");
    let rows = table(&list);
    assert_eq!(rows[0][..4], ["RUN", "STEP", "NUMBER", "STATE"]);
    assert_eq!(rows[1][..5], ["retries", "pay", "#1", "retry", "backoff"]);
    assert!(list.stdout.contains("the bank is closed"), "{list:?}");
    assert_eq!(test.call("step list -o id").stdout, "retries\n");
    for filter in ["--running", "--overdue"] {
        let none = test.call(&format!("step list {filter} -o id"));
        assert_eq!(none.exits_with(0, &[]).stdout, "", "{filter}");
    }
    test.call("run retry retries --step ship").fails_with(
        8,
        "[HF2002] run retries is waiting: it has no failed step ship to retry",
    );
    test.call("run retry retries --step #99").fails_with(
        8,
        "run retries was not changed: it has no failed step #99 to retry",
    );
    let run = test.client.run_json("retries").describe().await.unwrap();
    test.call(&format!("run retry retries --step #{}", run.open[0].entry))
        .exits_with(0, &["Retrying pay of retries"]);
    test.call("run result retries")
        .exits_with(0, &["paid retries"]);

    start_retrying(&test, "done").await;
    let no_json = "{paid:1}: it is not JSON: key must be a string at line 1 column 2; ";
    test.call("step complete done pay {paid:1}")
        .exits_with(2, &[no_json]);
    // The workflow could not read these outputs. It would fail, and undo the payment.
    let quoted = "a whole number; the shell removes quotes, so type '\"17\"' for a text";
    for (output, found) in [("", "null"), (" 17", quoted)] {
        let refusal = format!("[HF3002] output: expected a text in quotes, found {found}");
        test.call(&format!("step complete done pay{output}"))
            .fails_with(2, &refusal);
    }
    test.call_args(&["step", "complete", "done", "pay", "by hand", "--by", "ada"])
        .exits_with(0, &["Marked pay as completed. Run done is"]);
    test.call("run result done").exits_with(0, &["\"by hand\""]);
    test.call("run show done --journal")
        .exits_with(0, &["pay marked as completed by ada"]);

    start_retrying(&test, "lost").await;
    test.call("step fail lost pay NOT_PAID --message never --reason asked")
        .exits_with(0, &["Marked pay as failed. Run lost is"]);
    test.call("run result lost")
        .fails_with(4, "failed [NOT_PAID]: pay: never");
    test.call("run show lost --journal")
        .exits_with(0, &["pay marked as failed with NOT_PAID by ", ": asked\n"]);
    test.call("step fail lost pay NOT_PAID")
        .fails_with(8, "[HF2002] run lost has ended as failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_worker_finishes_its_step_and_exits() {
    let (test, worker) = cluster_with_worker().await;
    test.call("worker drain ghost")
        .fails_with(3, "not found: no worker ghost is connected");
    test.call("run start order slow --id slow")
        .exits_with(0, &[]);
    test.wait_until("the step is running", async |test| {
        let steps = test.call("step list --running -o id").stdout;
        (steps == "slow\n").then_some(())
    })
    .await;
    let name = test.call("worker list -o id").stdout;
    test.call(&format!("worker drain {} --grace 5m", name.trim()))
        .exits_with(0, &["Draining process"]);
    test.set_mark("drained");
    test.wait_until("the worker has exited", async |_| {
        (!worker.is_running()).then_some(())
    })
    .await;
    test.call("run show slow --journal --payloads")
        .exits_with(0, &["#1 pay completed: \"paid slow\""]);
    let _next = test.worker_named("v1", "next");
    test.call("run result slow").exits_with(0, &["paid slow"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_is_drained_without_a_grace_leaves_its_step_to_another_one() {
    let (test, worker) = cluster_with_worker().await;
    test.call("run start order hangs --id hangs")
        .exits_with(0, &[]);
    test.wait_recorded("hangs", "pay").await;
    let name = test.call("worker list -o id").stdout;
    test.call(&format!("worker drain {} --grace 0", name.trim()))
        .exits_with(0, &["Draining process"]);
    test.wait_until("the worker has exited", async |_| {
        (!worker.is_running()).then_some(())
    })
    .await;
    let _next = test.worker_named("v1", "next");
    test.call("run result hangs").exits_with(0, &["paid hangs"]);
}
