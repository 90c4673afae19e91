//! Rules for starts that overlap, and the settings for trouble, with a real node and a real worker.

use std::time::Duration;

use holdfast::{Client, Codec, Cx, Fail, TroubleNotice, Worker, Workflow};
use holdfast_local::cluster::Process;

use crate::{
    backup::{back_up, form_restored, start_restored},
    support::{TIMEOUT, TestCluster, worker_client, worker_kind},
};

const EXPORT: Workflow<Vec<String>, Vec<String>> = Workflow::new("export");
const FAILS: Workflow<u32, ()> = Workflow::new("fails");
const REPORT: Workflow<Vec<TroubleNotice>, ()> = Workflow::new("report");

struct Inverted;

impl Codec for Inverted {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        payload.iter().map(|byte| !byte).collect()
    }

    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.encode(encoded))
    }
}

async fn client_with_codec(endpoint: &str) -> Client {
    let builder = Client::builder().endpoints(&[endpoint]);
    builder.codec(Inverted).connect().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = match worker_kind().as_str() {
        "codec" => client_with_codec(&std::env::var("TEST_ENDPOINTS").unwrap()).await,
        _ => worker_client().await,
    };
    let worker = Worker::new(&client, "events")
        .workflow(EXPORT, async |_: Cx, rows: Vec<String>| Ok(rows))
        .workflow(FAILS, async |_: Cx, _: u32| {
            Err(Fail::new("DECLINED", "no funds"))
        })
        .workflow(REPORT, async |_: Cx, _: Vec<TroubleNotice>| Ok(()));
    worker.run().await.unwrap();
}

async fn cluster_with_worker(kind: &str) -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = test.worker(kind);
    test.wait_served("export", 1).await;
    (test, worker)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_names_the_run_that_has_taken_a_start() {
    let (test, worker) = cluster_with_worker("plain").await;
    let rule = "--serial-key k --overlap collect --max-items 3 --max-wait 1h";
    let collect = |rest: &str| test.call(&format!("run start export {rest} {rule}"));
    collect("a --id k~1").exits_with(0, &[]);
    let merged = collect("b --id k~2 -o id");
    assert_eq!(merged.exits_with(0, &[]).stdout, "k~1\n");
    collect("x --id k~2").exits_with(8, &[]);
    collect("7 --id k~3").exits_with(2, &["one item of the list"]);
    test.call("run show k~1")
        .exits_with(0, &["collect up to 3 items, at most 1h", "2 starts"]);
    test.call("run show k~2")
        .exits_with(3, &["run k~1 has taken"]);
    let result = collect("c --id k~3 --wait");
    assert_eq!(
        result.exits_with(0, &[]).json(),
        serde_json::json!(["a", "b", "c"])
    );
    for (rule, expected) in [
        ("debounce --quiet-time 2s", "debounce needs --quiet-time"),
        ("collect --max-wait 5s", "collect needs --max-items"),
        ("skip --max-items 5", "only debounce and collect have"),
    ] {
        let start = format!("run start fails 1 --serial-key k --overlap {rule}");
        test.call(&start).exits_with(2, &[expected]);
    }

    worker.stop(TIMEOUT).await.unwrap();
    for rule in [
        "skip",
        "latest",
        "cancel",
        "debounce --quiet-time 1h --max-wait 2h",
    ] {
        let name = rule.split(' ').next().unwrap();
        let start = format!("run start fails 1 --serial-key {name} --overlap {rule} --id {name}");
        test.call(&format!("{start}~1")).exits_with(0, &[]);
        test.call(&format!("{start}~2"))
            .exits_with(0, &[&format!("run {name}~1 has taken this start")]);
        let run = test.call(&format!("run show {name}~1 -o json")).json();
        assert_eq!(run["overlap"]["rule"], name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_with_a_codec_gets_small_and_large_lists_of_plain_and_encoded_items() {
    let (test, _worker) = cluster_with_worker("codec").await;
    let encoding = client_with_codec(&test.endpoints()[0]).await;
    for length in [1, 30_000] {
        let rows = ["secret", "public", "hidden"].map(|word| word.repeat(length));
        let add = async |client: &Client, index: usize| {
            let (id, row) = (format!("k~{length}-{index}"), rows[index].clone());
            let start = client.collect(EXPORT, id, row, 3, Duration::from_hours(1));
            start.serial_key("k").await.unwrap()
        };
        let run = add(&encoding, 0).await;
        let without_codec = add(&test.client, 1).await;
        let so_far = run.describe_with_input().await.unwrap().input;
        assert!(so_far == serde_json::to_vec(&rows[..2]).unwrap());
        for _ in 0..2 {
            assert_eq!(add(&encoding, 2).await.id(), run.id());
        }
        assert_eq!(run.result_within(TIMEOUT).await.unwrap(), rows);
        let stored = without_codec.describe_with_input().await.unwrap().input;
        let stored = String::from_utf8_lossy(&stored);
        assert!(stored.contains("public") && !stored.contains("secret"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_for_trouble_are_checked_and_still_apply_after_a_restore() {
    let (old, worker) = cluster_with_worker("plain").await;
    let set = |rest: &str| old.call(&format!("cluster set trouble.workflow{rest}"));
    set("=reprot").exits_with(3, &["no worker has registered workflow reprot"]);
    set("=export").exits_with(2, &["has to be a list of notices"]);
    set(".report=report").exits_with(2, &["its own trouble"]);
    set("=report").exits_with(0, &["report starts when"]);
    set(".export=None").exits_with(0, &["runs of export are not reported"]);
    set(".exprot=none").exits_with(0, &["warning: no worker has registered"]);
    let unset = || old.call("cluster unset trouble.workflow.exprot");
    unset().exits_with(0, &["no longer set"]);
    unset().exits_with(3, &["is not set"]);
    worker.stop(TIMEOUT).await.unwrap();
    let place = old.folder().join("backups");
    back_up(&old, &place);

    let (_folder, new) = start_restored(1, &place, &[]).await;
    form_restored(&new).await;
    new.call("cluster settings")
        .exits_with(0, &["trouble.workflow.export"]);
    let _worker = new.worker("plain");
    let run = new.client.start(FAILS, "fails-1", 1).await.unwrap();
    run.result_within(TIMEOUT).await.unwrap_err();
    new.call("run list --workflow report -o id")
        .exits_with(0, &["trouble-fails-"]);
}
