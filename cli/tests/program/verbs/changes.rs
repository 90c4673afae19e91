//! Changing runs, one at a time and in batches.

use holdfast::Status;

use super::{cluster_with_worker, start_waiting};
use crate::support::{CommandOutput, TestCluster};

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_run_is_not_found_and_similar_ids_are_suggested_but_never_used() {
    let (test, _worker) = cluster_with_worker().await;
    for command in [
        "show", "export", "explain", "watch", "result", "cancel", "pause", "resume", "retry",
    ] {
        test.call(&format!("run {command} ghost"))
            .fails_with(3, "not found: no run ghost");
    }
    test.call("run signal ghost approval")
        .fails_with(3, "not found: no run ghost");
    start_waiting(&test, "order-17").await;
    for line in [
        "run cancel order-1",
        "run pause order-1",
        "run resume order-1",
        "run retry order-1",
        "run restart order-1",
        "run signal order-1 approval true",
        "run terminate order-1 --reason x --yes",
        "step complete order-1 pay",
    ] {
        test.call(line)
            .fails_with(3, "not found: no run order-1; did you mean order-17?");
    }
    test.call("run cancel ORDER-17")
        .fails_with(3, "not found: no run ORDER-17; did you mean order-17?");
    test.call("deploy move order-1 order@v1")
        .fails_with(3, "1 run did not move; did you mean order-17?");
    test.wait_status("order-17", Status::Waiting).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_can_be_paused_resumed_cancelled_and_terminated() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "one").await;
    start_waiting(&test, "two").await;
    test.call_args(&["run", "pause", "one", "--reason", "ERP is down"])
        .exits_with(0, &["Paused one. Resume with: holdfast run resume one"]);
    let explanation = |run: &str| test.call(&format!("run explain {run}")).lines();
    assert_eq!(explanation("one")[0], "paused by a person: ERP is down");
    test.call("run resume one").exits_with(0, &["Resumed one"]);
    test.wait_status("one", Status::Waiting).await;
    test.call("run resume one").fails_with(
        8,
        "[HF2002] run one is waiting: only a paused or quarantined run can be resumed",
    );
    test.call("run pause two").exits_with(0, &[]);
    assert_eq!(explanation("two")[0], "paused by a person");
    test.call("run pause two --reason lunch")
        .fails_with(8, "run two was not changed: paused by a person");
    test.call("run cancel one --reason sold")
        .exits_with(0, &["Cancelled one"]);
    test.call("run result one")
        .fails_with(5, "run one: cancelled SPAN ago: sold");
    let watched = test.call("run watch one");
    watched.exits_with(5, &[]);
    assert_eq!(watched.lines(), ["cancelled SPAN ago: sold"]);
    let terminate = "run terminate two --reason mistake";
    test.call(terminate).fails_with(
        2,
        "terminate does not undo anything and cannot be reverted; confirm with --yes",
    );
    test.call(&format!("{terminate} --yes"))
        .exits_with(0, &["Terminated two"]);
    test.call("run result two")
        .fails_with(5, "run two: terminated SPAN ago: mistake");
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_a_run_that_has_ended_are_refused_with_how_it_ended() {
    let (test, _worker) = cluster_with_worker().await;
    test.call("run start order plain --id done --wait")
        .exits_with(0, &[]);
    for line in [
        "run signal done approval true",
        "run cancel done",
        "run retry done",
        "run pause done",
    ] {
        test.call(line)
            .fails_with(8, "[HF2002] run done has ended as completed");
    }
    test.call("run result done").exits_with(0, &["paid plain"]);
}

/// The preview and the command say the same about a listed run that does not exist.
fn assert_unknown_run_is_named(test: &TestCluster, left: &std::path::Path) {
    std::fs::write(left, "no-run\nada-1\n").unwrap();
    let cancel = format!("batch cancel --runs {}", left.display());
    let plan = [
        "cancel: 1 run matches",
        "no-run does not match: there is no such run",
    ];
    test.call(&format!("{cancel} --dry-run"))
        .exits_with(0, &plan);
    test.call(&cancel)
        .exits_with(2, &plan)
        .exits_with(2, &["this would cancel 1 run;"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_counts_the_matching_runs_and_changes_each_once() {
    let (test, _worker) = cluster_with_worker().await;
    for id in ["ada-1", "ada-2", "eve-1"] {
        let (customer, _) = id.split_once('-').unwrap();
        let start = format!("run start order waits --id {id} --attr customer={customer}");
        test.call(&start).exits_with(0, &[]);
        test.wait_status(id, Status::Waiting).await;
    }
    let of_ada = "--attr customer=ada --workflow order";
    let matches = "cancel: 2 runs match --workflow order --attr customer=ada: ada-2, ada-1";
    test.call(&format!("batch cancel {of_ada} --dry-run"))
        .exits_with(0, &[matches]);
    let newest = ["customer=ada: ada-2\n", "More runs match; --limit selects"];
    test.call(&format!("batch cancel {of_ada} --dry-run --limit 1"))
        .exits_with(0, &newest);
    test.call(&format!("batch cancel {of_ada}")).fails_with(
        2,
        "this would cancel 2 runs; check them with --dry-run, then confirm with --yes",
    );
    let journal_rows = async |test: &TestCluster| {
        let rows = test.client.run_json("ada-1").journal(false).await.unwrap();
        rows.len()
    };
    let before = journal_rows(&test).await;
    // With the same batch id, each run gets the signal once.
    for _ in 0..2 {
        test.call(&format!("batch signal note 7 {of_ada} --yes --id b1"))
            .exits_with(0, &["signal: 2 changed, 0 not changed"]);
    }
    // An interrupted batch continues with the runs that it has saved in a file.
    test.call_args(&["batch", "signal", "note", "7", "--all", "--id", "b 1"])
        .exits_with(2, &["an id may have letters"]);
    let left = test.folder().join("left.txt");
    assert_unknown_run_is_named(&test, &left);
    std::fs::write(&left, "ada-1\n").unwrap();
    let left = format!("--runs {}", left.display());
    test.call(&format!("batch signal note 7 {left} --yes --id b1"))
        .exits_with(
            0,
            &[&format!("signal: 1 run matches {left}: ada-1"), "1 changed"],
        );
    let run = test.client.run_json("ada-1").describe().await.unwrap();
    assert_eq!(run.signals_buffered, 1);
    assert_eq!(journal_rows(&test).await, before);
    let resume = test.call("batch resume --status waiting --yes -o json");
    resume.exits_with(0, &["resume: not possible for runs that are waiting"]);
    assert_eq!(resume.stdout, "[]\n");
    let retry = test.call("batch retry --status waiting --yes");
    retry.exits_with(8, &["retry: 0 changed, 3 not changed"]);
    for id in ["ada-1", "ada-2", "eve-1"] {
        let refusal = format!(
            "{id}: not changed: [HF2002] run {id} is waiting: it has no failed step to retry"
        );
        retry.exits_with(8, &[&refusal]);
    }
    test.call("run pause eve-1").exits_with(0, &[]);
    test.call("batch resume --yes").fails_with(
        2,
        "batch resume needs a filter, such as --workflow, --status, --attr or --parent; or --all for every run",
    );
    let no_workflow = "a value is required for '--workflow <WORKFLOW>' but none was supplied";
    test.call_args(&["batch", "resume", "--workflow", "", "--yes"])
        .exits_with(2, &[no_workflow]);
    test.call("batch resume --all --yes")
        .exits_with(0, &["resume: 1 run matches --all: eve-1", "1 changed"]);
    test.call(&format!("batch cancel {of_ada} --yes"))
        .exits_with(0, &["cancel: 2 changed"]);
    test.call("run result ada-2")
        .fails_with(5, "run ada-2: cancelled SPAN ago");
    test.call(&format!("batch cancel {of_ada} --yes"))
        .exits_with(0, &["no runs match --workflow order"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_retries_a_misspelled_step_says_that_no_run_was_changed() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "order-1").await;
    test.call("batch retry --status waiting --step misspelled --yes")
        .exits_with(8, &["retry: no run was changed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_pauses_the_runs_that_match() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "Ada-1").await;
    start_waiting(&test, "eve-1").await;
    let pause = "batch pause --text ada --started-after 1h --reason lunch --yes";
    test.call(pause).exits_with(
        0,
        &[
            "pause: 1 run matches --text ada --started-after 1h: Ada-1",
            "1 changed",
        ],
    );
    test.call(pause).exits_with(0, &["pause: no runs match"]);
    test.call("run explain Ada-1").exits_with(0, &["lunch"]);
    let listed = |filter: &str| test.call(&format!("run list {filter} -o id")).stdout;
    assert_eq!(listed("--status paused,failed"), "Ada-1\n");
    assert_eq!(listed("--status paused --status waiting"), "eve-1\nAda-1\n");
    for filter in [
        "--activity retrying",
        "--started-before 1h",
        "--ended-after 1h",
        "--workflow order --version 9",
    ] {
        assert_eq!(listed(filter), "", "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_continues_if_its_output_is_no_longer_read() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "one").await;
    start_waiting(&test, "two").await;
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut batch = test.holdfast(&["batch", "signal", "note", "8", "--all", "--yes"]);
    let output = batch.stdout(writer).output().unwrap();
    CommandOutput::of(&output).exits_with(0, &["signal: 2 changed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_was_cut_off_can_be_repeated_without_changing_a_run_twice() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "one").await;
    let batch = "batch signal note 9 --all --yes";
    let first = test.call(batch);
    first.exits_with(0, &["signal: 1 changed"]);
    let (_, id) = first.stderr.split_once("repeat it with --id ").unwrap();
    let (id, _) = id.split_once(':').unwrap();
    test.call(&format!("{batch} --id {id}"))
        .exits_with(0, &["signal: 1 changed"]);
    let run = test.client.run_json("one").describe().await.unwrap();
    assert_eq!(run.signals_buffered, 1);
}
