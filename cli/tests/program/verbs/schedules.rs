//! Schedules: creating, updating, showing, pausing and deleting them, and starting their runs by hand.

use std::time::Duration;

use holdfast::{Cx, Status, Worker, Workflow, wire::TimeOutcome};

use super::{cluster_with_worker, table};
use crate::support::{CommandOutput, TIMEOUT, TestCluster};

/// Creates a schedule that starts no run by itself during the test.
fn create(test: &TestCluster, cron: &str, zone: &str) -> CommandOutput {
    let create = "schedule create leap --workflow order --input plain --timeout 1h";
    let mut words: Vec<&str> = create.split(' ').collect();
    words.extend(["--cron", cron, "--zone", zone]);
    test.call_args(&words)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_is_shown_with_its_next_times_and_paused() {
    let (test, _worker) = cluster_with_worker().await;
    let every_leap_day = "0 9 29 2 *";
    for _ in 0..2 {
        let created = create(&test, every_leap_day, "Europe/Berlin");
        created.exits_with(0, &["Schedule leap is active. Its next time is 20"]);
    }
    let shown = test.call("schedule show leap");
    shown.exits_with(
        0,
        &[
            "leap  order  active",
            "times  0 9 29 2 * in Europe/Berlin",
            "rules  overlap skip, catch-up 10m, timeout 1h",
            "input  \"plain\"",
        ],
    );
    let next = shown.stdout.lines();
    let next = next.filter(|line| line.ends_with("-02-29T09:00:00+01:00"));
    assert_eq!(next.count(), 10, "{shown:?}");

    let leap = test.client.schedule("leap").under("click-7");
    leap.pause("lunch").await.unwrap();
    test.call("schedule resume leap").exits_with(0, &[]);
    leap.pause("lunch").await.unwrap();
    let after_late_repeat = test.call("schedule show leap");
    after_late_repeat.exits_with(0, &["leap  order  active"]);
    test.call("schedule pause leap --reason holidays")
        .exits_with(0, &["Resume it with: holdfast schedule resume leap"]);
    test.call("schedule show leap")
        .exits_with(0, &["leap  order  paused", "reason  holidays"]);
    let list = test.call("schedule list");
    let rows = table(&list);
    assert_eq!(rows[0][0], "SCHEDULE");
    assert!(rows[1].ends_with(&["paused", "-"]), "{rows:?}");
    assert_eq!(test.call("schedule list -o id").stdout, "leap\n");
    test.call("schedule resume leap")
        .exits_with(0, &["Resumed schedule leap"]);
    let json = test.call("schedule show leap -o json").json();
    assert_eq!(json["next"].as_array().unwrap().len(), 10);

    test.call("schedule rm leap")
        .exits_with(0, &["Deleted schedule leap"]);
    test.call("schedule show leap").fails_with(
        3,
        "not found: there is no schedule leap; `holdfast schedule list` lists them",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_of_a_schedule_are_started_by_hand() {
    let (test, _worker) = cluster_with_worker().await;
    create(&test, "0 9 29 2 *", "Europe/Berlin").exits_with(0, &[]);
    let nothing = "schedule backfill leap --from 2020-01-01 --to 2020-02-01";
    let no_time = "[HF3002] to: the schedule has no time in this range; choose a longer one";
    test.call(nothing).fails_with(2, no_time);
    let on_its_clock = "--from 2020-02-29T09:00 --to 2020-02-29T09:00 --dry-run";
    let on_its_clock = test.call(&format!("schedule backfill leap {on_its_clock}"));
    on_its_clock.exits_with(0, &["leap/2020-02-29T09:00:00+01:00"]);
    let run = test.call("schedule trigger leap").stdout;
    let run = run.trim_end();
    assert!(run.starts_with("leap/20"), "{run}");
    test.call(&format!("run result {run}"))
        .exits_with(0, &["paid plain"]);

    let [first, second] = [(), ()].map(|()| test.call("schedule trigger leap").stdout);
    assert_ne!(first, second, "each call starts a run");

    let repeated = "schedule trigger leap --at 2020-03-01T09:30:00.123Z";
    let first = test.call(repeated).stdout;
    assert!(first.starts_with("leap/2020-03-01T10:30:00.123"), "{first}");
    test.wait_status(first.trim_end(), Status::Completed).await;
    let second = test.call(repeated);
    second.exits_with(0, &["Not started again: 1 existing run"]);
    assert_eq!(second.stdout, first);
    let on_its_clock = test.call("schedule trigger leap --at 2020-03-01T10:30:00.123");
    assert_eq!(on_its_clock.stdout, first);

    let backfill = "schedule backfill leap --from 2020-01-01T00:00Z --to 2024-12-31";
    let runs = "leap/2020-02-29T09:00:00+01:00\nleap/2024-02-29T09:00:00+01:00\n";
    let times = "2 runs, from leap/2020-02-29T09:00:00+01:00 to leap/2024-02-29T09:00:00+01:00\n";
    let refused = test.call(backfill);
    refused.exits_with(2, &[times, "this would start 2 runs", "--yes"]);
    assert_eq!(test.call(&format!("{backfill} --dry-run")).stdout, runs);
    let requested = test.call(&format!("{backfill} --yes"));
    requested.exits_with(0, &[times]);
    assert_eq!(requested.stdout, runs);
    for run in runs.lines() {
        test.wait_status(run, Status::Completed).await;
    }
    test.call("schedule show leap")
        .exits_with(0, &["run  leap/2020-02-29T09:00:00+01:00  completed"]);
    test.call(backfill)
        .exits_with(0, &["Not started again: 2 existing runs"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_schedule_is_refused_with_what_to_do() {
    let (test, _worker) = cluster_with_worker().await;
    create(&test, "0 9 30 2 *", "UTC").fails_with(
        2,
        "[HF3002] cron: no date ever matches this; check its day and its month",
    );
    create(&test, "0 9 */2 * MON", "UTC")
        .exits_with(2, &["`0 9 */2 * +MON`", "`0 9 1-31/2 * MON`"]);
    create(&test, "0 9 * * *", "Europe/Berlim").fails_with(
        2,
        "[HF3002] zone: there is no time zone `Europe/Berlim`; is it `Europe/Berlin`?",
    );
    test.call("schedule create leap --workflow order")
        .fails_with(2, "a schedule needs --cron or --every");
    let large = "x".repeat(20_000);
    let create_large = "schedule create leap --workflow order --every 1d --input";
    test.call(&format!("{create_large} {large}")).exits_with(
        2,
        &["[HF3001] the input has 20002 bytes as JSON, and at most 16384"],
    );
    // A run with the name of the schedule does not hide that the input is wrong.
    test.call("run start order plain --id leap --wait")
        .exits_with(0, &[]);
    test.call("schedule create leap --workflow order --every 1d --input 17")
        .fails_with(
            2,
            "[HF3002] input: expected a text in quotes, found a whole number; the shell removes quotes, so type '\"17\"' for a text",
        );
    create(&test, "0 9 29 2 *", "UTC").exits_with(0, &[]);
    create(&test, "0 10 29 2 *", "UTC").fails_with(
        8,
        "[HF2100] there is a schedule leap with another definition; update it, or choose another name",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_changes_the_options_that_are_typed_and_keeps_the_rest() {
    let (test, _worker) = cluster_with_worker().await;
    create(&test, "0 9 29 2 *", "Europe/Berlin").exits_with(0, &[]);
    test.call("schedule pause leap --reason holidays")
        .exits_with(0, &[]);
    test.call("schedule update leap --priority 7 --serial-key shop --attr shop=7")
        .exits_with(0, &["Schedule leap is paused"]);
    let kept = [
        "0 9 29 2 * in Europe/Berlin",
        "timeout 1h",
        "reason  holidays",
        "input  \"plain\"",
        "shop=7",
    ];
    test.call("schedule show leap").exits_with(0, &kept);

    test.call("schedule resume leap").exits_with(0, &[]);
    test.call("schedule update leap --every 2w --from 2127-01-10T09:00 --timeout 0 --unset attr --unset serial-key")
        .exits_with(0, &["Its next time is 2127-01-10T09:00:00+01:00"]);
    let json = test.call("schedule show leap -o json").json();
    assert_eq!(json["next"][9], "2127-05-16T09:00:00+02:00");
    assert_eq!(json["priority"], 7);
    assert!(
        json["timeout"].is_null()
            && json["serial_key"].is_null()
            && json["attributes"]["shop"].is_null()
    );

    test.call("schedule update leap --input 17")
        .exits_with(2, &["input: expected a text"]);
    test.call("schedule update leap")
        .exits_with(2, &["name what to change"]);
    test.call("schedule update missing --priority 1")
        .exits_with(3, &["there is no schedule missing"]);
    let replace = "schedule create leap --workflow order --input plain --every 100000d";
    test.call(replace).exits_with(8, &["HF2100"]);
    test.call(&format!("{replace} --or-update"))
        .exits_with(0, &[]);
    let replaced = test.call("schedule show leap -o json").json();
    assert_eq!(
        (&replaced["created"], &replaced["priority"]),
        (&json["created"], &0.into())
    );
}

const REPORT: Workflow<String, String> = Workflow::new("report");

/// Runs a worker whose reports say what they know of their times.
async fn serve_reports(test: &TestCluster) {
    test.wait_newest_level().await;
    let worker =
        Worker::new(&test.client, "reports").workflow(REPORT, async |cx: Cx, input: String| {
            let date = cx.scheduled_for().map(|time| time.date().to_owned());
            Ok(format!("{input} {}", date.unwrap_or_default()))
        });
    tokio::spawn(worker.run());
    test.wait_served("report", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_run_of_a_backfill_knows_its_month() {
    let test = TestCluster::one_node().await;
    serve_reports(&test).await;
    let create = "schedule create monthly --workflow report --cron @monthly --zone Asia/Calcutta --input-template";
    test.call(&format!("{create} \"{{{{moth}}}}\""))
        .exits_with(2, &["unknown placeholder"]);
    test.call(&format!("{create} \"{{{{month}}}}\""))
        .exits_with(0, &[]);
    let backfill = test.call("schedule backfill monthly --from 2024-01-01 --to 2024-02-01 --yes");
    let mut reports = Vec::new();
    for run in backfill.stdout.lines() {
        test.wait_status(run, Status::Completed).await;
        reports.push(test.client.run(REPORT, run).result().await.unwrap());
    }
    assert_eq!(reports, ["2024-01 2024-01-01", "2024-02 2024-02-01"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_an_outage_skip_runs_the_newest_time_and_queue_runs_all() {
    let test = TestCluster::one_node().await;
    serve_reports(&test).await;
    for overlap in ["skip", "queue"] {
        let create = format!(
            "schedule create {overlap} --workflow report --input x --every 1s --overlap {overlap}"
        );
        test.call(&create).exits_with(0, &[]);
    }
    test.cluster.node(1).kill9().unwrap();
    let killed = jiff::Timestamp::now().as_second();
    tokio::time::sleep(Duration::from_secs(4)).await; // so that several times pass
    test.cluster.node(1).restart().unwrap();
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let superseded = test.wait_until("times are superseded", async |test| {
        let recent = test.client.schedule("skip").describe().await.ok()?.recent;
        recent.into_iter().find(|past| past.superseded)
    });
    let superseded = superseded.await;
    assert_eq!(superseded.outcome(), TimeOutcome::Missed);
    assert!(superseded.last_missed.is_some(), "{superseded:?}");
    for second in killed + 1..=killed + 3 {
        let run = format!("queue/{}", jiff::Timestamp::from_second(second).unwrap());
        test.wait_status(&run.replace('Z', "+00:00"), Status::Completed)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_names_the_open_run_that_holds_it_back() {
    let (test, _worker) = cluster_with_worker().await;
    test.call("schedule create tick --workflow order --input waits --every 1s")
        .exits_with(0, &[]);
    let blocking = test.wait_until("the schedule is overdue", async |test| {
        let list = test.call("schedule list -o json").json();
        list.to_string().split_once(r#""blocking_run":""#).map(drop)
    });
    blocking.await;
    let shown = test.call("schedule show tick");
    shown.exits_with(
        0,
        &["because the last run is open. To see why: holdfast run explain tick/20"],
    );
}
