//! API keys on the command line: they are created, sent, listed and revoked, and changes name the key or certificate.

use std::{fs::File, path::Path, process::Command};

use holdfast::{Client, ClientError, Cx, Fail, Step, StepCx, StepError, Worker, Workflow, wire};
use holdfast_proto::{
    tls::{ClientTls, Identity},
    v1::limits_client::LimitsClient,
};
use serde_json::Value;
use tokio::time::timeout;
use tonic::{Request, transport::Endpoint};

use crate::{
    http_client,
    support::{
        ClusterOptions, CommandOutput, TIMEOUT, TestCluster, holdfast, is_first, record,
        worker_client,
    },
};

const JOB: Workflow<u32, u32> = Workflow::new("job");
const WORK: Step<u32, u32> = Step::new("work");

async fn job(cx: Cx, n: u32) -> Result<u32, Fail> {
    Ok(cx.step(WORK, n).await?)
}

/// The first attempt never ends by itself.
async fn work(cx: StepCx, n: u32) -> Result<u32, StepError> {
    record(&cx, "work");
    if is_first("work") {
        std::future::pending::<()>().await;
    }
    Ok(n)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "jobs").workflow(JOB, job);
    worker.step(WORK, work).run().await.unwrap();
}

/// Creates a key and returns its text.
pub fn create(test: &TestCluster, with: &str, what: &str) -> String {
    let created = test.call_with(with, &format!("key create {what}"));
    created.exits_with(0, &["not shown again"]);
    let key = created.stdout.trim_end();
    assert!(key.starts_with("hf_") && key.len() == 67, "{key}");
    key.to_owned()
}

/// Waits until a command is refused with this code, which takes up to a second after a change of the keys.
async fn wait_refused(test: &TestCluster, key: &str, code: &str) -> CommandOutput {
    let refused = test
        .wait_until("the command is refused", async |test| {
            let output = test.call_with(key, "limit list");
            (output.code != Some(0)).then_some(output)
        })
        .await;
    refused.exits_with(9, &[code]);
    refused
}

/// Runs a worker that must not work with this key, and returns its error.
async fn refusal_of_worker(test: &TestCluster, key: &str) -> ClientError {
    let client = Client::builder().endpoints(&test.endpoints()).api_key(key);
    let worker = Worker::new(&client.connect().await.unwrap(), "orders");
    let ended = timeout(TIMEOUT, worker.run_until(std::future::pending())).await;
    ended.expect("the worker ends").unwrap_err()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_whose_key_does_not_permit_its_work_ends_with_the_reason() {
    let test = TestCluster::one_node().await;
    let admin = create(&test, "", "ada --role admin");
    wait_refused(&test, "", "HF4001").await;
    let viewer = create(&test, &admin, "eve --role viewer");
    let of_other_queue = create(&test, &admin, "bank --role worker --queue bank");
    let unknown = format!("hf_{}", "0".repeat(64));
    for (key, code) in [
        (viewer, "HF4006"),
        (of_other_queue, "HF4007"),
        (unknown, "HF4003"),
    ] {
        let refusal = refusal_of_worker(&test, &key).await;
        let is_expected = matches!(&refusal, ClientError::NotAllowed(why) if why.contains(code));
        assert!(is_expected, "{refusal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_continues_on_another_worker_after_the_key_of_its_worker_is_revoked() {
    let test = TestCluster::one_node().await;
    let admin = create(&test, "", "ada --role admin --grace 1h");
    let start_worker = |name: &str| {
        let key = create(&test, &admin, &format!("{name} --role worker"));
        test.worker_with_env("job", name, &[("HOLDFAST_KEY", &key)])
    };
    let first = start_worker("first");
    test.wait_served("job", 1).await;
    let run = test.client.start(JOB, "job-1", 7).await.unwrap();
    test.wait_recorded("job-1", "work").await;
    let _second = start_worker("second");
    test.call_with(&admin, "key revoke first")
        .exits_with(0, &["Revoked key first"]);
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), 7);
    test.wait_until("the first worker says what to do", async |_| {
        let log = first.log_tail(20);
        let is_explained = log.contains("[HF4005]") && log.contains("`holdfast key create`");
        is_explained.then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_worker_is_named_and_continues_when_its_key_is_replaced_in_the_file() {
    let test = TestCluster::one_node().await;
    let admin = create(&test, "", "ada --role admin --grace 1h");
    let file = test.folder().join("worker.key");
    let write_key = |name: &str| {
        let key = create(&test, &admin, &format!("{name} --role worker"));
        std::fs::write(&file, key).unwrap();
    };
    write_key("old");
    let env = [("HOLDFAST_KEY_FILE", file.to_str().unwrap())];
    let _worker = test.worker_with_env("job", "shop", &env);
    test.wait_served("job", 1).await;
    test.call_with(&admin, "key revoke old")
        .exits_with(0, &["Revoked key old"]);
    test.client.start(JOB, "job-1", 7).await.unwrap();
    test.wait_until("the refused worker is named", async |test| {
        let explained = test.call("run explain job-1").stdout;
        let is_named = explained.contains("no worker serves job@v1")
            && explained.contains("a client at 127.0.0.1, which may be a worker, was refused")
            && explained.contains("the API key old was revoked");
        is_named.then_some(())
    })
    .await;
    write_key("new");
    test.wait_recorded("job-1", "work").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn from_the_first_key_on_every_command_needs_one() {
    let test = TestCluster::one_node().await;
    test.call("limit set erp --concurrency 2")
        .exits_with(0, &[]);
    test.call("key create ci --role operator")
        .exits_with(2, &["the first key must be an admin key"]);
    let admin = create(&test, "", "ada --role admin");
    wait_refused(&test, "", "HF4001")
        .await
        .exits_with(9, &["HOLDFAST_KEY"]);
    test.call_with("", "doctor healthcheck").exits_with(0, &[]);
    test.call_with(&admin, "limit set erp --concurrency 3")
        .exits_with(0, &[]);
    let audit = test.call_with(&admin, "audit -o json").json();
    let change = &audit[0];
    assert_eq!(
        (&change["by"], &change["action"], &change["subject"]),
        (&"ada".into(), &"set-limit".into(), &"erp".into())
    );
    assert!(change["from"].as_str().unwrap().starts_with("127.0.0.1:"));

    let viewer = create(&test, &admin, "eve --role viewer");
    test.call_with(&viewer, "limit list")
        .exits_with(0, &["erp"]);
    test.call_with(&viewer, "limit set erp --concurrency 4")
        .exits_with(9, &["HF4006", "eve has the role viewer"]);
    test.call_with(&admin, "key revoke eve")
        .exits_with(0, &["Revoked key eve"]);
    wait_refused(&test, &viewer, "HF4005").await;
    let listed = test.call_with(&admin, "key list");
    listed.exits_with(0, &["ada", "revoked"]);
    assert!(!listed.stdout.contains("hf_"), "{listed:?}");
    test.call_with(&admin, "key create max --role viewer --grace 1h")
        .exits_with(2, &["only the first key can have a grace time"]);
    create_in_file(&test, &admin);
    create_on_a_full_disk(&test, &admin);
    create_with_recovery_key(&test).await;
}

/// A key in a file is not printed, and neither another key nor a refused command changes the file.
fn create_in_file(test: &TestCluster, admin: &str) {
    let path = |name: &str| test.folder().join(name).display().to_string();
    let (lee, kim) = (path("lee.key"), path("kim.key"));
    let create = |what: &str| test.call_with(admin, &format!("key create {what}"));
    let created = create(&format!("lee --role viewer --to {lee}"));
    created.exits_with(0, &["HOLDFAST_KEY_FILE"]);
    assert_eq!(created.stdout, "");
    create(&format!("kim --role viewer --to {lee}")).exits_with(1, &["File exists", "--to"]);
    let key = std::fs::read_to_string(&lee).unwrap();
    test.call_with(key.trim(), "limit list")
        .exits_with(0, &["erp"]);
    create(&format!("ada --role admin --to {kim}")).exits_with(2, &["there is a key ada already"]);
    assert!(!Path::new(&kim).exists());
}

/// The cluster cannot show the key again, so it must not be lost with the output.
fn create_on_a_full_disk(test: &TestCluster, admin: &str) {
    let full = File::options().write(true).open("/dev/full").unwrap();
    let mut command = test.holdfast(&["key", "create", "max", "--role", "viewer"]);
    command.env("HOLDFAST_KEY", admin).stdout(full);
    CommandOutput::of(&command.output().unwrap())
        .exits_with(1, &["No space left", "keep the key from here", "hf_"]);
}

/// Computes the hash of a key as `docs/operate/security.md` shows it.
fn hash_of_file(test: &TestCluster, key: &str) -> String {
    let file = test.folder().join("recovery.key");
    std::fs::write(&file, format!("{key}\n")).unwrap();
    let printed = Command::new("sha256sum").arg(file).output();
    let printed = CommandOutput::of(&printed.unwrap());
    let hash = printed.stdout.split(' ').next().unwrap();
    hash.to_owned()
}

/// Restarts the node with a recovery key, as if all admin keys were lost, and creates another one with it.
async fn create_with_recovery_key(test: &TestCluster) {
    let recovery = format!("hf_{}", "7a".repeat(32));
    let (node, hash) = (test.cluster.node(1), hash_of_file(test, &recovery));
    node.stop(TIMEOUT).await.unwrap();
    node.set_env("HOLDFAST_ACCESS__RECOVERY_KEY", Some(&hash));
    node.restart().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    test.wait_logged(1, "access.recovery_key is set").await;
    let next = create(test, &recovery, "mia --role admin");
    test.call_with(&next, "key revoke ada")
        .exits_with(0, &["Revoked key ada"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_key_is_printed_although_the_leader_dies_before_it_replies() {
    let folder = tempfile::tempdir().unwrap();
    let failpoints = folder.path().join("failpoints");
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        env: &[("HOLDFAST_FAILPOINTS_FILE", failpoints.to_str().unwrap())],
        ..ClusterOptions::default()
    })
    .await;
    // The leader raises the feature level with a command of its own, at which it must not die.
    test.wait_newest_level().await;
    std::fs::write(&failpoints, "reply::before=kill").unwrap();
    let node = test.cluster.node(1);
    test.wait_until("the failpoint is armed", async |_| {
        let log = node.log_tail(20);
        log.contains("failpoints changed").then_some(())
    })
    .await;
    let mut command = test.holdfast(&["key", "create", "ada", "--role", "admin"]);
    let created = tokio::task::spawn_blocking(move || command.output());
    node.wait_exit(TIMEOUT).await.unwrap();
    std::fs::remove_file(&failpoints).unwrap();
    node.restart().unwrap();
    let created = CommandOutput::of(&created.await.unwrap().unwrap());
    let key = created.exits_with(0, &["not shown again"]).stdout.trim();
    test.call_with(key, "key list").exits_with(0, &["ada"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_a_key_shows_the_state_of_the_cluster_and_collects_a_bundle() {
    let test = TestCluster::new().await;
    let admin = create(&test, "", "ada --role admin");
    for id in test.cluster.ids() {
        test.wait_until("the node needs a key", async |test| {
            let url = format!("{}/api/v1/runs", test.endpoints()[usize::from(id) - 1]);
            let response = http_client().get(url).send().await.ok()?;
            (response.status() == 401).then_some(())
        })
        .await;
    }
    for id in [2, 3] {
        test.cluster.node(id).kill9().unwrap();
    }
    test.wait_until("the node has lost its quorum", async |test| {
        let status = test.call_with(&admin, "cluster status");
        (status.code == Some(7)).then_some(())
    })
    .await;
    let file = test.folder().join("bundle.tar.gz").display().to_string();
    let bundle = format!("debug bundle --to {file}");
    test.call_with(&admin, &bundle)
        .exits_with(0, &["node 2 is missing", "node 3 is missing"]);
    let unknown = format!("hf_{}", "0".repeat(64));
    test.call_with(&unknown, "cluster status")
        .exits_with(9, &["HF4003"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn json_output_of_keys_and_changes_equals_the_response_of_the_http_api() {
    let test = TestCluster::one_node().await;
    let admin = create(&test, "", "ada --role admin");
    wait_refused(&test, "", "HF4001").await; // from then on, changes are recorded
    test.call_with(&admin, "limit set erp --rate 10/s")
        .exits_with(0, &[]);
    create(
        &test,
        &admin,
        "ci --role operator --workflow order,refund --expires 90d",
    );
    for (line, list) in [("key list", "keys"), ("audit", "records")] {
        let path = line.split(' ').next().unwrap().replace("key", "keys");
        let url = format!("{}/api/v1/{path}", test.endpoints()[0]);
        let request = http_client().get(url).bearer_auth(&admin);
        let response = request.send().await.unwrap().text().await.unwrap();
        let response: Value = serde_json::from_str(&response).unwrap();
        let printed = test.call_with(&admin, &format!("{line} -o json")).json();
        assert_eq!(printed, response[list], "{line}");
        assert_eq!(printed.as_array().unwrap().len(), 2, "{line}");
    }
}

#[test]
fn a_key_is_taken_from_a_flag_before_the_environment_and_never_shown() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("key");
    let file = file.to_str().unwrap();
    let secret = "hf_5ec4e7";
    std::fs::write(file, secret).unwrap();
    let call = |line: &str| {
        let mut command = holdfast(&line.split(' ').collect::<Vec<_>>());
        command
            .env("XDG_CONFIG_HOME", folder.path())
            .env("HOLDFAST_KEY", secret);
        CommandOutput::of(&command.output().unwrap())
    };
    let typed = format!("--key {secret}");
    let in_file = format!("--key-file {file}");
    for (flag, source) in [
        ("--time iso", "environment HOLDFAST_KEY"),
        (typed.as_str(), "flag --key"),
        (in_file.as_str(), "flag --key-file"),
    ] {
        let explained = call(&format!("config explain {flag}"));
        explained.exits_with(0, &[source]);
        assert!(!explained.stdout.contains(secret), "{explained:?}");
    }
    let damaged = call(&format!("limit list {in_file}"));
    damaged.exits_with(2, &["flag --key-file", "an API key begins with hf_"]);
    assert!(!damaged.stderr.contains(secret), "{damaged:?}");
    let missing = call("limit list --key-file /nowhere/key");
    missing.exits_with(2, &["/nowhere/key", "No such file"]);
    let key = format!("hf_{}", "5ec4e7".repeat(11));
    let mistaken = call(&format!("limit list --key-file {key}"));
    mistaken.exits_with(2, &["flag --key-file (hf_…)", "No such file"]);
    assert!(!mistaken.stderr.contains("5ec4e7"), "{mistaken:?}");
}

fn new_limit(name: &str) -> Request<wire::SetLimitRequest> {
    Request::new(wire::SetLimitRequest {
        name: name.to_owned(),
        spec: Some(wire::LimitSpec {
            concurrency: 2,
            ..Default::default()
        }),
        request_id: name.to_owned(),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_without_a_key_is_recorded_with_the_certificate_whichever_node_receives_it() {
    let test = TestCluster::start(ClusterOptions {
        tls: Some("require"),
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let certificates = test.cluster.certificates().unwrap();
    let identity = Identity::read(&certificates.client(), None).unwrap();
    let tls = ClientTls::new(Some(&certificates.ca()), Some(&identity)).unwrap();
    for id in test.cluster.ids() {
        let address = format!("http://127.0.0.1:{}", test.cluster.ports(id).api);
        let endpoint = Endpoint::from_shared(address).unwrap();
        let connecting = endpoint.connect_with_connector(tls.connector(drop));
        let mut limits = LimitsClient::new(connecting.await.unwrap());
        limits.set(new_limit(&format!("erp-{id}"))).await.unwrap();
        let mut forged = new_limit("forged");
        let claims = [
            ("holdfast-forwarded", "1"),
            ("holdfast-certificate", "Q049ZXZl"), // CN=eve
        ];
        for (name, claim) in claims {
            forged.metadata_mut().insert(name, claim.parse().unwrap());
        }
        drop(limits.set(forged).await); // Only the leader does not refuse it.
    }
    let records = test.call("audit -o json").exits_with(0, &[]).json();
    let mut subjects = Vec::new();
    for record in records.as_array().unwrap() {
        assert_eq!(record["by"], "CN=client", "{record}");
        subjects.push(record["subject"].as_str().unwrap());
    }
    subjects.sort_unstable();
    assert_eq!(subjects, ["erp-1", "erp-2", "erp-3", "forged"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_of_a_group_is_granted_replaced_listed_and_revoked() {
    let test = TestCluster::one_node().await;
    let admin = create(&test, "", "ada --role admin");
    wait_refused(&test, "", "HF4001").await;
    let call = |line: &str| test.call_with(&admin, line);
    call("people grant CN=ops,DC=example --role admin").exits_with(0, &["all workflows"]);
    call("people grant CN=ops,DC=example --role viewer --payloads --workflow job,order")
        .exits_with(0, &[]);
    let groups = call("people groups").stdout;
    assert!(
        groups.contains("viewer with payloads")
            && groups.contains("job, order")
            && !groups.contains("admin"),
        "{groups}"
    );
    call("people revoke CN=ops,DC=example").exits_with(0, &["no role any more"]);
    assert!(!call("people groups").stdout.contains("ops"));
    assert!(call("audit").stdout.contains("revoke-role"));
    assert!(
        call("people sign-out mia")
            .stderr
            .contains("mia is not signed in")
    );
    call("people sign-out --all").exits_with(0, &[]);
}
