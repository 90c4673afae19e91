//! A value means the same on the command line, over HTTP, in settings, in the SDK and in the Python worker.

use std::{future::pending, path::Path, time::Duration};

use holdfast::{Cx, Fail, LimitSpec, Retry, Status, Step, StepCx, StepError, Worker, Workflow};
use holdfast_node::settings::{Overrides, Settings};
use holdfast_proto::{address, forms, path};
use proptest::{prelude::*, sample::select, strategy::ValueTree, test_runner::TestRunner};
use serde_json::{Value, json};

use super::cluster_with_worker;
use crate::{
    conformance::python,
    http_client,
    support::{CommandOutput, TestCluster, holdfast},
};

/// As a Mac may write it, and in its normal form.
const TYPED: &str = " Mu\u{308}ller & o'neil+1 ";
const NORMAL: &str = "M\u{fc}ller & o'neil+1";

const MAIL: Workflow<String, String> = Workflow::new("mail");
const SEND: Step<String, String> = Step::new("send");
const RECEIPT: Workflow<String, String> = Workflow::new("receipt");

/// Makes every kind of name from its input, and returns the idempotency key of its step.
async fn mail(cx: Cx, to: String) -> Result<String, Fail> {
    cx.set_attribute(&to, to.clone());
    let send = cx
        .step(SEND, to.clone())
        .limit(format!("mail:{}", to.trim()));
    let key = send.queue(&to).retry(Retry::never()).await?;
    let receipt = cx.child(RECEIPT, to.clone()).id(format!("receipt{to}"));
    let _refused = receipt.await;
    Ok(key)
}

async fn send(cx: StepCx, _: String) -> Result<String, StepError> {
    Ok(cx.idempotency_key().to_owned())
}

async fn receipt(_: Cx, to: String) -> Result<String, Fail> {
    Err(Fail::new(
        "NO_MAILBOX",
        format!("nobody reads the mails of {to}"),
    ))
}

fn mail_worker(test: &TestCluster, queue: &str) -> Worker {
    Worker::new(&test.client, queue)
        .limit("mail:*", LimitSpec::with_concurrency(2))
        .workflow(MAIL, mail)
        .workflow(RECEIPT, receipt)
        .step(SEND, send)
}

/// The same values in every run of a test.
fn samples<S: Strategy>(strategy: S, count: usize) -> Vec<S::Value> {
    let mut runner = TestRunner::deterministic();
    let sample = |_| strategy.new_tree(&mut runner).unwrap().current();
    (0..count).map(sample).collect()
}

async fn http(test: &TestCluster, path: &str, body: Option<Value>) -> Value {
    let address = address::without_scheme(&test.endpoints()[0]).to_owned();
    let (client, url) = (http_client(), format!("http://{address}/api/v1{path}"));
    let request = match body {
        Some(body) => client.post(url).json(&body),
        None => client.get(url),
    };
    request.send().await.unwrap().json().await.unwrap()
}

/// Starts a run with this option on the command line and over HTTP. Returns for each the field of the run, or the refusal.
async fn start_in_both_ways(
    test: &TestCluster,
    id: &str,
    option: &str,
    text: &str,
    field: &str,
) -> [Result<Value, String>; 2] {
    let read = async |id: &str| http(test, &format!("/runs/{id}"), None).await[field].clone();
    let typed = format!("--{option}={text}");
    let mut start = test.holdfast(&["run", "start", "order", "waits", "--id", id, &typed]);
    let started = start.env("TZ", "UTC").output().unwrap();
    let typed = if started.status.success() {
        Ok(read(id).await)
    } else {
        Err(CommandOutput::of(&started).stderr)
    };
    let id = format!("{id}-sent");
    let body = json!({ "workflow": "order", "id": id, "input": "waits", option: text });
    let sent = match http(test, "/runs", Some(body)).await["detail"].as_str() {
        None => Ok(read(&id).await),
        Some(detail) => Err(detail.to_owned()),
    };
    [typed, sent]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_duration_means_the_same_on_every_way_in_or_is_refused_by_name() {
    let (test, _worker) = cluster_with_worker().await;
    let units = [
        ("", 0),
        ("M", 0),
        ("mo", 0),
        ("s", 1),
        ("m", 60),
        ("MIN", 60),
        ("H", 3_600),
        ("d", 86_400),
    ];
    let durations = (2..500_u64, select(vec!["", " "]), select(units.to_vec()));
    for (case, (number, space, (unit, seconds))) in samples(durations, 24).into_iter().enumerate() {
        let text = format!("{number}{space}{unit}");
        let meant = (seconds > 0).then(|| Duration::from_secs(number * seconds));
        let id = format!("d{case}");
        let [typed, sent] = start_in_both_ways(&test, &id, "timeout", &text, "timeout").await;
        let set = test.call_args(&["cluster", "set", &format!("backup.every={text}")]);
        let overrides = Overrides::default().set("node.id", 1);
        let in_file = Settings::load(&overrides.set("retention.completed", &text));
        let Some(meant) = meant else {
            assert!(typed.unwrap_err().contains("--timeout"), "{text}");
            assert!(sent.unwrap_err().starts_with("timeout: "), "{text}");
            set.exits_with(2, &["backup.every: "]);
            let named = in_file.map_or_else(|errors| errors.0, |settings| settings.unclear);
            assert!(named[0].starts_with("retention.completed"), "{text}");
            continue;
        };
        let shown = forms::format_duration(meant);
        assert_eq!(
            [typed, sent],
            [Ok(json!(shown)), Ok(json!(shown))],
            "{text}"
        );
        set.exits_with(0, &[&format!("backup.every is {shown}")]);
        assert_eq!(in_file.unwrap().retention.completed, meant, "{text}");
    }
    test.call("limit set mails --rate 1000/M")
        .exits_with(2, &["--rate", "minutes or months"]);
    test.call("serve --node-id 1 --set retention.completed=3M --check-config")
        .exits_with(2, &["retention.completed", "\"3M\" could mean"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_means_the_same_on_every_way_in_and_other_numbers_are_refused_by_name() {
    let (test, _worker) = cluster_with_worker().await;
    let times = (4_000_000_000..5_000_000_000_i64, 0..4_usize);
    for (case, (unix, form)) in samples(times, 8).into_iter().enumerate() {
        let time = jiff::Timestamp::from_second(unix).unwrap();
        let in_india = time.display_with_offset(jiff::tz::Offset::from_seconds(19_800).unwrap());
        let forms = [
            unix.to_string(),
            format!("{unix}000"),
            in_india.to_string(),
            time.strftime("%F %T").to_string(),
        ];
        let text = &forms[form];
        for starts in start_in_both_ways(&test, &format!("t{case}"), "at", text, "starts").await {
            assert_eq!(
                starts.unwrap().as_str().unwrap().parse().ok(),
                Some(time),
                "{text}"
            );
        }
    }
    for text in ["9.30", "24122026", "2130", "0", "3M"] {
        for refused in start_in_both_ways(&test, "never", "at", text, "starts").await {
            assert!(refused.unwrap_err().contains("is not a time"), "{text}");
        }
        test.call(&format!("run list --since {text}"))
            .exits_with(2, &["--since", "is not a time"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attribute_is_found_however_it_was_written_or_the_reply_names_it() {
    let (test, _worker) = cluster_with_worker().await;
    let attributes = json!({ "kg": 12.5, "Straße": "Bonn ", "Kunde Nr": 7, "name": TYPED, "tags": ["a"], "a=b": 1 });
    let body =
        json!({ "workflow": "order", "id": "sent", "input": "waits", "attributes": attributes });
    let started = http(&test, "/runs", Some(body)).await;
    let warnings = started["warnings"].as_array().unwrap().iter();
    let left_out: Vec<&Value> = warnings.map(|warning| &warning["left_out"]).collect();
    assert_eq!(left_out, ["attribute tags", "attribute a=b"]);
    let (normal, typed) = (format!("name={NORMAL}"), format!("name={TYPED}"));
    let filters = ["kg=12.5", "Straße=Bonn", "Kunde Nr=7", &normal, &typed];
    let mut start = vec!["run", "start", "order", "waits", "--id", "typed"];
    start.extend(filters.iter().flat_map(|filter| ["--attr", filter]));
    test.call_args(&start).exits_with(0, &[]);
    for filter in filters {
        let mut found = test
            .call_args(&["run", "list", "-o", "id", "--attr", filter])
            .lines();
        found.sort();
        assert_eq!(found, ["sent", "typed"], "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_printable_text_is_a_name_and_a_redacted_export_has_none_of_it() {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = tokio::spawn(mail_worker(&test, NORMAL).run_until(pending()));
    test.wait_served("mail", 1).await;
    let start = test.client.start(MAIL, TYPED, TYPED.to_owned());
    let run = start.serial_key(TYPED).await.unwrap();
    assert_eq!(run.id(), NORMAL);
    test.wait_status(NORMAL, Status::Completed).await;
    let key = run.result().await.unwrap();
    assert!(key.ends_with(":M%C3%BCller%20&%20o'neil+1:u1:1"), "{key}");
    let over_http = http(&test, "/runs/Mu%CC%88ller%20&%20o'neil+1", None).await;
    assert_eq!(over_http["serial_key"], NORMAL);
    assert_eq!(over_http["attributes"], json!({ NORMAL: NORMAL }));

    let child = format!("receipt {NORMAL}");
    for id in [TYPED, &child] {
        assert!(
            test.call_args(&["run", "export", id])
                .stdout
                .contains("neil")
        );
        let redacted = test.call_args(&["run", "export", id, "--redact"]);
        redacted.exits_with(0, &["NO_MAILBOX"]);
        assert!(!redacted.stdout.contains("neil"), "{}", redacted.stdout);
    }
    let exported = test.call_args(&["run", "export", NORMAL]).json();
    let step = &exported["journal"][0]["intents"][1];
    assert_eq!(step["limits"], json!([format!("mail:{NORMAL}")]));
    worker.abort();
}

#[test]
fn a_path_is_expanded_as_in_a_shell_unless_it_exists_as_it_is() {
    let (home, here) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let call = |args: &[&str]| {
        let mut command = holdfast(args);
        command.env("HOME", home.path()).current_dir(here.path());
        CommandOutput::of(&command.output().unwrap())
    };
    for (typed, folder) in [("~/a", "a"), ("$HOME/b\t", "b")] {
        call(&["man", typed]).exits_with(0, &[]);
        assert!(
            home.path().join(folder).join("holdfast.1").exists(),
            "{typed}"
        );
    }
    assert_eq!(here.path().read_dir().unwrap().count(), 0);

    let home_of_tests = std::env::var_os("HOME").unwrap();
    let overrides = Overrides::default().set("node.id", 1);
    let settings = Settings::load(&overrides.set("node.data", "~/holdfast\t"));
    assert_eq!(
        settings.unwrap().data,
        Path::new(&home_of_tests).join("holdfast")
    );
    let check = |data: &str| call(&["serve", "--node-id", "1", "--check-config", "--set", data]);
    check("node.data=$NOT_SET/x").exits_with(2, &["node.data", "NOT_SET, which is not set"]);
    check("node.data=~/old").exits_with(0, &["Settings are valid"]);
    std::fs::create_dir_all(here.path().join("~/old")).unwrap();
    check("node.data=~/old").exits_with(2, &["/~/old\" exists under exactly this name"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_worker_has_the_same_names_and_idempotency_keys() {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = tokio::spawn(mail_worker(&test, "mails").run_until(pending()));
    test.wait_served("mail", 1).await;
    let run = test
        .client
        .start(MAIL, TYPED, NORMAL.to_owned())
        .await
        .unwrap();
    let one_step = r#"
import os, signal, holdfast_worker
signal.alarm(60)
def send(attempt):
    print(attempt.idempotency_key.encode("ascii").decode(), flush=True)
    os._exit(0)
holdfast_worker.Worker(os.environ["QUEUE"], {"send": send}).run()"#;
    let endpoints = test.endpoints().join(",");
    let env = [
        ("HOLDFAST_ENDPOINTS", endpoints.as_str()),
        ("QUEUE", TYPED),
        ("PYTHONUTF8", "1"),
    ];
    python(one_step, &env).exits_with(0, &[":M%C3%BCller%20&%20o'neil+1:u1:1"]);
    assert_eq!(run.id(), NORMAL);
    worker.abort();
}

#[test]
fn the_python_worker_reads_an_address_as_all_other_programs_do() {
    let hosts = select(vec![
        "n1",
        "node-2.example.com",
        "10.0.0.1",
        "[::1]",
        "localhost",
    ]);
    let addresses = (select(vec!["", " "]), hosts, select(vec!["", ":7200"]));
    let typed = samples(addresses, 30).into_iter();
    let typed: Vec<String> = typed
        .map(|(space, host, port)| format!("{space}{host}{port}{space}"))
        .collect();
    let list = typed.join(",");
    let parse = |typed| {
        format!(
            "http://{}",
            address::parse(typed, address::API_PORT).unwrap()
        )
    };
    let expected: Vec<String> = address::split_list(&list).map(parse).collect();
    let print = "import holdfast_worker; print(*holdfast_worker.addresses(), sep='\\n')";
    assert_eq!(
        python(print, &[("HOLDFAST_ENDPOINTS", &list)]).lines(),
        expected
    );
}

#[test]
fn the_python_worker_reads_the_same_file_as_all_other_programs_or_none() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path().to_str().unwrap();
    let folders = select(
        [home, "~", "$HOME", "${HOME}", "~ada", "$NOT_SET"]
            .map(str::to_owned)
            .to_vec(),
    );
    let paths = (folders, select(vec!["key", "$1"]), select(vec!["", "\t"]));
    let read = "import holdfast_worker; print(holdfast_worker._read_key())";
    for (case, (folder, file, end)) in samples(paths, 16).into_iter().enumerate() {
        let typed = format!("{folder}/{case}{file}{end}");
        let meant = path::expand(&typed, |name| (name == "HOME").then(|| home.into()));
        let key = format!("hf_{case:064}");
        if let Ok(meant) = &meant {
            std::fs::write(meant, &key).unwrap();
        }
        let env = [("HOME", home), ("HOLDFAST_KEY_FILE", &typed)];
        let found = python(read, &env).lines();
        let is_refused = found.is_empty() && !path::is_literal(&typed);
        assert!(is_refused || (meant.is_ok() && found == [key]), "{typed:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_is_any_printable_text_or_an_integer_and_stays_after_a_restart() {
    let (test, _worker) = cluster_with_worker().await;
    for tenant in start_in_both_ways(&test, "text", "tenant", TYPED, "tenant").await {
        assert_eq!(tenant, Ok(json!(NORMAL)));
    }
    for tenant in start_in_both_ways(&test, "blank", "tenant", " ", "tenant").await {
        assert!(tenant.unwrap_err().contains("a tenant must not be empty"));
    }
    let start = |tenant: Value| json!({ "workflow": "order", "id": "number", "input": "plain", "tenant": tenant });
    let refused = http(&test, "/runs", Some(start(json!(1.5))))
        .await
        .to_string();
    assert!(
        refused.contains("tenant") && refused.contains("a string or an integer"),
        "{refused}"
    );
    http(&test, "/runs", Some(start(json!(42)))).await;
    test.wait_status("number", Status::Completed).await;
    test.call("run restart number").exits_with(0, &[]);
    test.call("run show number").exits_with(0, &["tenant  42"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_runs_of_a_schedule_have_its_current_tenant() {
    let (test, _worker) = cluster_with_worker().await;
    let tenant_of_next_run = || {
        let id = test.call("schedule trigger rare").stdout;
        test.call(&format!("run show {} -o json", id.trim_end()))
            .json()["tenant"]
            .clone()
    };
    let update = async |body| http(&test, "/schedules/rare/update", Some(body)).await;
    test.call("schedule create rare --workflow order --input plain --every 100000d --overlap allow --tenant acme").exits_with(0, &[]);
    assert_eq!(update(json!({ "priority": 1 })).await["tenant"], "acme");
    assert_eq!(tenant_of_next_run(), "acme");
    assert_eq!(
        update(json!({ "tenant": null })).await.get("tenant"),
        Some(&Value::Null)
    );
    update(json!({ "tenant": 42 })).await;
    test.call("schedule show rare")
        .exits_with(0, &["tenant  42"]);
    test.call("schedule update rare --unset tenant")
        .exits_with(0, &[]);
    assert_eq!(tenant_of_next_run(), Value::Null);
}
