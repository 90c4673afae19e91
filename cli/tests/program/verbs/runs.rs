//! Starting, listing and showing runs, in every format.

use std::{
    process::Stdio,
    time::{Duration, SystemTime},
};

use futures::future::join_all;
use holdfast::Status;
use serde_json::Value;

use super::{ORDER, cluster_with_worker, start_waiting, table};
use crate::support::{CommandOutput, TestCluster, without_spans};

#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_started_once_with_an_id_and_invalid_arguments_are_refused() {
    let (test, _worker) = cluster_with_worker().await;
    let start = "run start order waits --id one";
    let first = test.call(start);
    first.exits_with(0, &["order@v1 started"]);
    assert_eq!(first.stdout, "one\n", "only data is printed to stdout");
    test.call(start)
        .exits_with(0, &["already exists with the same input"]);
    let late = "run start order x --id late --at 2020-01-01";
    test.call(late)
        .exits_with(0, &["order@v1 started, because its time was "]);
    test.call(late)
        .exits_with(0, &["already exists with the same input"]);
    let later = "run start order x --id later --timeout 1d --at";
    test.call(&format!("{later} 2h"))
        .exits_with(0, &["order@v1 scheduled, starts in 2 h, at 2"]);
    let unchanged = "; a repeated start does not change --at, --timeout";
    test.call(&format!("{later} 9h"))
        .exits_with(0, &["input: scheduled, starts in 1 h ", unchanged]);
    let json = test.call(&format!("{start} -o json")).json();
    assert_eq!(json["id"], "one");
    assert_eq!(json["created"], false);
    test.call("run start order other --id one").fails_with(
        8,
        "run one already exists with a different input or workflow; if this start repeats it, use that run, because another id would do its work twice",
    );
    test.call("run start ordre x").fails_with(
        3,
        "not found: no worker has registered workflow ordre; registered workflows: order",
    );
    test.call("run start order @/no/such/file")
        .fails_with(2, "/no/such/file: No such file or directory (os error 2)");
    test.call_args(&["run", "start", "order", "x", "--id", "a\tb"])
        .fails_with(
            2,
            "[HF3002] run_id: a run id may have only printable characters, but has U+0009; remove it: \"a\\tb\"",
        );
    let no_json = "{id:1001}: it is not JSON: key must be a string at line 1 column 2; put the whole value in single quotes";
    test.call("run start order {id:1001}")
        .exits_with(2, &[no_json]);
    let no_duration = "\"soon\" is not a duration; use a form like 250ms, 30s, 1.5h, 1d12h or PT5M";
    test.call("run start order x --wait soon")
        .exits_with(2, &[no_duration]);
    // The timeout 0 is none, so the run is still open after a while.
    let no_result = test.call("run start order waits --timeout 0 --wait=100ms");
    let (id, _) = no_result.stderr.split_once(": order@v1 started\n").unwrap();
    no_result.exits_with(6, &[&format!("gave up waiting for run {id}: ")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_run_is_explained_and_listed_in_every_format() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "one").await;
    let waiting = "waiting for approval for SPAN";
    let explanation = test.call("run explain one").lines();
    assert_eq!(explanation, [waiting, "  approval: waiting"]);
    let json = test.call("run explain one -o json").json();
    let sentence = json["sentence"].as_str().unwrap();
    assert_eq!(without_spans(sentence), waiting);
    test.call("run view one stage").exits_with(0, &["waiting"]);
    test.call("run view one nothing")
        .fails_with(3, "run one has not published a view \"nothing\"");
    test.call("run result one --within 100ms")
        .fails_with(6, &format!("gave up waiting for run one: {waiting}"));

    let list = test.call("run list --status waiting");
    let rows = table(&list);
    assert_eq!(rows[0], ["RUN", "WORKFLOW", "STATUS", "STARTED"]);
    assert_eq!(rows[1][..3], ["one", "order@v1", "waiting"]);
    assert_eq!(test.call("run list -o id").stdout, "one\n");
    let json = test.call("run list --workflow order -o json").json();
    assert_eq!(json[0]["id"], "one");
    let lines = test.call("run list -o jsonl").stdout;
    let first: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!(first["status"], "waiting");
    let none = test.call("run list --workflow order@v1 -o id");
    let hint = "No worker has registered workflow order@v1; did you mean order? --workflow selects";
    assert_eq!(none.exits_with(0, &[hint]).stdout, "");
    test.call("batch cancel --workflow Order")
        .exits_with(0, &["workflow Order; did you mean order?"]);
    let unknown = "unknown status \"sleepy\"; expected one of scheduled, ready, running, waiting, paused, quarantined, undoing, \
                   completed, failed, cancelled, terminated, timed_out";
    test.call("run list --status sleepy")
        .exits_with(2, &[unknown]);
}

#[tokio::test(flavor = "multi_thread")]
async fn run_list_filters_by_attributes_and_reports_more_results_than_the_limit() {
    let (test, _worker) = cluster_with_worker().await;
    let start = "run start order plain --id found --attr customer=ada --attr cents=4200";
    test.call(start).exits_with(0, &[]);
    let found = test.call("run list --attr cents=4200 --attr customer=ada -o json");
    assert_eq!(found.json()[0]["attributes"]["customer"], "ada");
    test.call("run show found")
        .exits_with(0, &["attribute  cents=4200", "attribute  customer=ada"]);
    let other = test.call("run list --attr customer=eve -o id");
    assert_eq!(other.exits_with(0, &[]).stdout, "");
    let no_attribute = |typed: &str| {
        format!(
            "{typed:?} is not an attribute; use a form like customer=ada, cents=4200 or sku=\"4711\""
        )
    };
    test.call("run list --attr customer")
        .exits_with(2, &[&no_attribute("customer")]);
    // The value is a text that looks like a number.
    test.call("run start order plain --id text --attr sku=\"4711\"")
        .exits_with(0, &[]);
    let text = test.call("run list --attr sku=4711 -o id");
    assert_eq!(text.stdout, "text\n");
    let no_workflow = "a value is required for '--workflow <WORKFLOW>' but none was supplied";
    let no_sku = no_attribute("sku=");
    let no_status = "unknown status \"\"; expected one of scheduled, ready, ";
    for (filter, value, error) in [
        ("--workflow", "", no_workflow),
        ("--attr", "sku=", no_sku.as_str()),
        ("--status", "", no_status),
    ] {
        test.call_args(&["run", "list", filter, value])
            .exits_with(2, &[error]);
    }

    let all = test.call("run list -o id");
    assert_eq!((all.stdout.lines().count(), all.stderr.as_str()), (2, ""));
    let first = test.call("run list -o id --limit 1");
    assert_eq!(first.stdout.lines().count(), 1);
    first.exits_with(0, &["Showing the first result; use --limit"]);
    assert!(test.call("run list -o json --limit 1").json().is_array());

    test.call("run start order plain --id number --attr sku=4711")
        .exits_with(0, &[]);
    let number = test.call("run list --attr sku=4711 -o id");
    number.exits_with(0, &["they match --attr 'sku=\"4711\"'"]);
    assert_eq!(number.stdout, "number\n");

    start_scheduled(&test, 121).await;
    let scheduled = test.call("run list --status scheduled -o id");
    assert_eq!(scheduled.stdout.lines().count(), 121, "no limit in a pipe");
}

async fn start_scheduled(test: &TestCluster, count: u32) {
    let in_an_hour = SystemTime::now() + Duration::from_secs(3_600);
    let starts = (0..count).map(|number| {
        let id = format!("scheduled-{number}");
        let start = test.client.start(ORDER, id, "plain".to_owned());
        start.at(in_an_hour).into_future()
    });
    for started in join_all(starts).await {
        started.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attribute_that_cannot_be_stored_is_a_warning_on_the_run() {
    let (test, _worker) = cluster_with_worker().await;
    let start = "run start order plain --id one --wait";
    test.call(&format!(
        "{start} --attr gift\u{200b}wrap=true --attr coupon= --attr express=true"
    ))
    .exits_with(0, &["run one starts without attribute gift"]);
    let warnings = [
        "wrap was left out: its name may have only printable characters, but has U+200B",
        "warning  attribute coupon was left out: its text must not be empty",
    ];
    let show = test.call("run show one");
    show.exits_with(0, &["attribute  express=true"]);
    show.exits_with(0, &warnings);
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_with_a_serial_key_wait_for_each_other_and_keep_it_when_they_are_restarted() {
    let (test, _worker) = cluster_with_worker().await;
    test.call("run start order waits --id first --serial-key ada")
        .exits_with(0, &[]);
    test.call("run start order plain --id second --serial-key ada --priority -5")
        .exits_with(0, &[]);
    let waiting = "waiting for its turn with serial key ada, place 2, after run first: ";
    test.call("run explain second").exits_with(0, &[waiting]);
    test.call("run show second")
        .exits_with(0, &["serial key  ada", "priority  -5"]);
    test.call("run signal first approval true --signal-id s1")
        .exits_with(0, &[]);
    test.wait_status("second", Status::Completed).await;
    test.call("run restart second").exits_with(0, &[]);
    let restarted = test.call("run show second -o json").json();
    assert_eq!(restarted["serial_key"], "ada");
    assert_eq!(restarted["priority"], -5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_run_sets_the_exit_code_and_can_be_started_again() {
    let (test, _worker) = cluster_with_worker().await;
    test.call("run start order waits-fails --id watched")
        .exits_with(0, &[]);
    test.wait_status("watched", Status::Waiting).await;
    let mut watch = test.holdfast(&["run", "watch", "watched"]);
    watch.stdout(Stdio::piped()).stderr(Stdio::piped());
    let watch = watch.spawn().unwrap();
    test.call("run signal watched approval true --signal-id s1")
        .exits_with(0, &["Sent approval to watched"]);
    let watched = CommandOutput::of(&watch.wait_with_output().unwrap());
    watched.exits_with(4, &[]);
    let last = watched.lines().pop();
    assert_eq!(last.unwrap(), "failed SPAN ago [REJECTED]: by the desk");

    let start = "run start order fails --id three";
    let wait = format!("{start} --wait");
    for line in [wait.as_str(), "run result three"] {
        test.call(line)
            .fails_with(4, "failed [REJECTED]: by the desk");
    }
    let again = test.call(start);
    assert_eq!(again.stdout, "three\n");
    again.fails_with(
        4,
        "run three was not started: failed SPAN ago [REJECTED]: by the desk; to start it again, add --if-ended retry-failed",
    );
    let again = test.call(&format!("{start} --if-ended retry-failed -o json"));
    let again = again.exits_with(0, &[]).json();
    assert_eq!(again["created"], true);
    assert_eq!(again["generation"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_with_an_invalid_payload_is_refused_and_the_run_keeps_waiting() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "one").await;
    test.call("run signal one approval maybe").fails_with(
        2,
        "[HF3002] payload: expected true or false or an object, found a text in quotes",
    );
    let no_json = "{approved:true}: it is not JSON: key must be a string at line 1 column 2; ";
    test.call("run signal one approval {approved:true}")
        .exits_with(2, &[no_json]);
    test.call_args(&["run", "signal", "one", "approval", ""])
        .exits_with(2, &["the value is empty"]);
    test.call("run signal one note -5")
        .exits_with(0, &["Sent note to one"]);
    for misspelt in ["Approval", "aproval"] {
        let sent = format!("Sent {misspelt} to one, which is waiting for approval");
        test.call(&format!("run signal one {misspelt} true"))
            .exits_with(0, &[&sent]);
    }
    test.call("run signal one approval true")
        .exits_with(0, &["Sent approval to one"]);
    test.call("run result one").exits_with(0, &["paid waits"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_result_and_the_journal_of_a_run_are_shown_in_every_format() {
    let (test, _worker) = cluster_with_worker().await;
    start_waiting(&test, "two").await;
    test.call("run signal two approval true").exits_with(0, &[]);
    let result = test.call("run result two");
    assert_eq!(result.exits_with(0, &[]).stdout, "\"paid waits\"\n");
    test.call("run show two --journal --payloads").exits_with(
        0,
        &[
            "two  order@v1  completed",
            "input  \"waits\"",
            "output  \"paid waits\"",
            "pay started",
            "pay completed: \"paid waits\"",
            "waiting for approval",
            "approval received: true",
            "workflow completed",
        ],
    );
    let json = test.call("run show two -o json").json();
    assert_eq!(json["status"], "completed");
    assert_eq!(json["output"], "paid waits");
    assert_eq!(test.call("run show two -o id").stdout, "two\n");
    let lines = test.call("run show two -o jsonl").stdout;
    assert_eq!(lines.lines().count(), 1);
    test.call("run watch two").exits_with(0, &["completed"]);
    let export = test.call("run export two").json();
    assert_eq!(export["run"]["input"], "waits");
    assert_eq!(export["journal"][0]["intents"][1]["input"], "waits");
    let redacted = test.call("run export two --redact");
    assert!(!redacted.stdout.contains("\"waits\""), "{redacted:?}");
    assert_eq!(redacted.json()["journal"][0]["intents"][1]["step"], "pay");
    // An input is stored as it was typed.
    test.call(r#"run start order "pl\u0061in" --id typed --wait"#)
        .exits_with(0, &["paid plain"]);
    for format in ["table", "json"] {
        test.call(&format!("run show typed --payloads -o {format}"))
            .exits_with(0, &[r#""pl\u0061in""#]);
    }
    test.call("run start order \"plain\" --wait=20s")
        .exits_with(0, &["\"paid plain\""]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_run_can_be_restarted_with_the_same_input_attributes_and_timeout() {
    let (test, _worker) = cluster_with_worker().await;
    let no_text = |typed: u32| {
        format!(
            "[HF3002] input: expected a text in quotes, found a whole number; the shell removes quotes, so type '\"{typed}\"' for a text"
        )
    };
    test.call("run start order 1001 --id done")
        .fails_with(2, &no_text(1001));
    // The refused start has not used the id.
    test.call("run start order plain --id done --attr customer=ada --timeout 1h --wait")
        .exits_with(0, &[]);
    test.call("run restart done")
        .exits_with(0, &["Restarted done (generation 2)"]);
    test.call("run result done").exits_with(0, &["paid plain"]);
    let run = test.call("run show done -o json").json();
    assert_eq!(run["generation"], 2);
    assert_eq!(run["attributes"]["customer"], "ada");
    let done = test.client.run_json("done");
    assert_eq!(done.describe().await.unwrap().timeout_ms, 3_600_000);
    test.call("run restart done --input 17")
        .fails_with(2, &no_text(17));
    test.call("run restart done --input other")
        .exits_with(0, &["Restarted done (generation 3)"]);
    test.call("run result done").exits_with(0, &["paid other"]);
    test.call("run restart done --timeout 0").exits_with(0, &[]);
    assert_eq!(done.describe().await.unwrap().timeout_ms, 0);
    test.call("run start order waits --id late --timeout 1ms")
        .exits_with(0, &[]);
    test.call("run result late")
        .exits_with(5, &["run late: timed out after "]);
    start_waiting(&test, "open").await;
    test.call("run restart open").fails_with(
        8,
        "[HF2002] run open is waiting: only a finished run can be restarted",
    );
    test.call("run restart ghost")
        .fails_with(3, "not found: no run ghost");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_that_is_repeated_with_its_id_restarts_the_run_once() {
    let (test, _worker) = cluster_with_worker().await;
    test.wait_newest_level().await;
    test.call("run start order plain --id done --wait")
        .exits_with(0, &[]);
    for (options, generation) in [("--request-id r1", 2), ("--request-id r2 --timeout 1h", 3)] {
        let restarted = format!("Restarted done (generation {generation})");
        for _ in 0..2 {
            test.call(&format!("run restart done {options}"))
                .exits_with(0, &[&restarted]);
            test.wait_status("done", Status::Completed).await;
        }
    }
    let waits = |id: &str| test.call(&format!("run restart done --input waits --request-id {id}"));
    for _ in 0..2 {
        waits("r3").exits_with(0, &["Restarted done (generation 4)"]);
        test.wait_status("done", Status::Waiting).await;
    }
    waits("r4").exits_with(8, &["only a finished run can be restarted"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_shown_with_its_children_as_a_tree() {
    let (test, _worker) = cluster_with_worker().await;
    test.call("run start order ships --id one")
        .exits_with(0, &[]);
    test.wait_until("the child waits", async |test| {
        let waiting = test.call("run list --parent one --status waiting -o id");
        (waiting.stdout == "one~order\n").then_some(())
    })
    .await;
    let shown = test.call("run show one").lines();
    let tree = ["children", "└ one~order  order@v1  waiting"];
    assert!(shown.windows(2).any(|lines| lines == tree), "{shown:?}");
    test.call("run explain one")
        .exits_with(0, &["waiting for child run one~order, which is waiting"]);
    test.call("run show one~order")
        .exits_with(0, &["parent  one"]);
    let json = test.call("run show one~order -o json").json();
    assert_eq!(json["parent"], "one");
    test.call("run cancel one --reason late").exits_with(0, &[]);
    test.wait_status("one~order", Status::Cancelled).await;
    test.call("run restart one~order --input other")
        .exits_with(8, &["run one~order is a child run"]);
    test.call("run restart one~order").exits_with(
        0,
        &["Restarted one~order from what had failed with v1 (generation 2)"],
    );
}
