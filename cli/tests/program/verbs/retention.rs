//! Deleting the data of runs: by the retention of their workflow, and by hand.

use super::cluster_with_worker;

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_has_a_retention_of_its_own_until_it_is_removed() {
    let (test, _worker) = cluster_with_worker().await;
    test.wait_newest_level().await;
    let set = |setting: &str| test.call(&format!("cluster set {setting}"));
    set("retention.failed.ordre=365d").exits_with(
        0,
        &[
            "365 days",
            "no worker has registered workflow ordre",
            "order",
        ],
    );
    set("retention.failed.order=soon").exits_with(2, &["not a duration"]);
    set("retention.failed.=1h").exits_with(2, &["retention.failed.:"]);
    set("retention.completed.order=365d").exits_with(0, &["365 days"]);
    test.call("cluster settings")
        .exits_with(0, &["retention.completed.order", "365d"]);
    test.call("run start order x --id kept --wait")
        .exits_with(0, &[]);
    test.call("run start order waits --id expires")
        .exits_with(0, &[]);
    test.call("run terminate expires --reason test --yes")
        .exits_with(0, &[]);

    set("retention.completed=1s --yes").exits_with(0, &[]);
    set("retention.failed.order=1s").exits_with(2, &["of order; confirm with --yes"]);
    set("retention.failed.order=1s --yes").exits_with(0, &[]);
    let wait_for_list = async |expected: &str| {
        test.wait_until("runs have expired", async |test| {
            (test.call("run list -o id").stdout == expected).then_some(())
        })
        .await;
    };
    wait_for_list("kept\n").await;
    let unset = || test.call("cluster unset retention.completed.order");
    unset().exits_with(0, &["retention.completed applies to order"]);
    unset().exits_with(3, &["is not set"]);
    wait_for_list("").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_run_is_deleted_with_its_child_and_does_not_start_again() {
    let (test, _worker) = cluster_with_worker().await;
    test.wait_newest_level().await;
    let start = "run start order ships --id ada";
    test.call(start).exits_with(0, &[]);
    test.wait_until("the child has started", async |test| {
        (test.call("run list -o id").stdout.lines().count() == 2).then_some(())
    })
    .await;
    test.call("run delete ada --yes")
        .exits_with(8, &["have ended"]);
    test.call("run cancel ada").exits_with(0, &[]);
    test.wait_status("ada", holdfast::Status::Cancelled).await;
    test.call("run delete ada")
        .exits_with(2, &["confirm with --yes"]);
    test.call("run delete ada --yes")
        .exits_with(0, &["Deleted ada"]);
    assert_eq!(test.call("run list -o id").stdout, "");
    test.call("run show ada").exits_with(3, &["no run ada"]);
    test.call(start)
        .exits_with(8, &["has ended and was deleted"]);
    test.call("run delete eve --yes")
        .exits_with(3, &["no run eve"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_deletes_the_finished_runs_of_a_customer_and_names_the_open_ones() {
    let (test, _worker) = cluster_with_worker().await;
    test.wait_newest_level().await;
    for (id, customer) in [("o-1", "ada"), ("o-2", "ada"), ("o-3", "eve")] {
        let start =
            format!("run start order ships --id {id} --attr customer={customer} --at 2099-01-01");
        test.call(&start).exits_with(0, &[]);
    }
    for id in ["o-1", "o-3"] {
        test.call(&format!("run cancel {id}")).exits_with(0, &[]);
        test.wait_status(id, holdfast::Status::Cancelled).await;
    }
    let batch = test.call("batch delete --attr customer=ada --yes");
    assert!((batch.stdout + &batch.stderr).contains("o-2"));
    let left = test.call("run list -o id").stdout;
    assert_eq!(left.lines().collect::<Vec<_>>(), ["o-3", "o-2"]);
}
