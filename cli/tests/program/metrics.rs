//! `docs/reference/metrics.md` lists exactly the metrics that nodes and workers export; dashboard and alerts use no others.

mod capacity;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    process::{Command, Stdio},
    time::Duration,
};

use holdfast::{Cx, Fail, Signal, Status, Step, StepCx, StepError, Worker, Workflow};
use holdfast_local::cluster::{Process, ProcessSpec, free_port};
use holdfast_node::metrics::catalogue::SECTIONS;
use serde_json::Value;

use crate::{
    http_client,
    support::{
        ClusterOptions, STEADY_LEADERS, TIMEOUT, TestCluster, root, worker_client, worker_kind,
    },
};

const ORDER: Workflow<u32, u32> = Workflow::new("order");
const SHIPMENT: Workflow<u32, ()> = Workflow::new("shipment");
const PAY: Step<u32, u32> = Step::new("pay");
const APPROVAL: Signal<bool> = Signal::new("approval");

/// The order whose first payment is throttled.
const THROTTLED: u32 = 3;

async fn pay(cx: StepCx, n: u32) -> Result<u32, StepError> {
    if n == THROTTLED && cx.attempt() == 1 {
        return Err(StepError::Throttled {
            limit: "payments:eu".to_owned(),
            after: Duration::from_millis(50),
            message: "429".to_owned(),
        });
    }
    Ok(n)
}

/// Order 0 waits for approval. No worker has registered the workflow of its shipment.
async fn order(cx: Cx, n: u32) -> Result<u32, Fail> {
    let pay = cx.step(PAY, n);
    let pay = if n == THROTTLED {
        pay.limit("payments:eu")
    } else {
        pay
    };
    let paid = pay.await?;
    cx.sleep(Duration::from_millis(10)).await?;
    if n == 0 {
        cx.child(SHIPMENT, n).detached().await?;
        cx.wait(APPROVAL).await?;
    }
    Ok(paid)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = match worker_kind().as_str() {
        "orders" => Worker::new(&client, "orders")
            .workflow(ORDER, order)
            .step(PAY, pay),
        _ => capacity::worker(&client),
    };
    worker.run().await.unwrap();
}

// ---- docs/reference/metrics.md

/// Metrics by name, with their kinds.
type Metrics = BTreeMap<String, String>;

struct DocumentedMetrics {
    nodes: Metrics,
    workers: Metrics,
}

impl DocumentedMetrics {
    fn read() -> Self {
        let page = std::fs::read_to_string(root().join("docs/reference/metrics.md")).unwrap();
        let (nodes, workers) = page.split_once("## In your workers").unwrap();
        let rows = |text: &str| {
            let rows = text.lines().filter_map(|line| {
                let mut cells = line.strip_prefix("| `")?.split('|');
                let name = cells.next()?.trim().trim_end_matches('`').to_owned();
                Some((name, cells.next()?.trim().to_owned()))
            });
            rows.collect()
        };
        Self {
            nodes: rows(nodes),
            workers: rows(workers),
        }
    }
}

#[test]
fn docs_metrics_md_has_the_descriptions_of_the_code() {
    let path = root().join("docs/reference/metrics.md");
    let committed = std::fs::read_to_string(&path).unwrap();
    let mut page = committed.clone();
    for (title, metrics) in &SECTIONS {
        let rows = metrics.iter().map(|metric| {
            let kind = format!("{:?}", metric.kind).to_lowercase();
            format!("| `{}` | {kind} | {} |\n", metric.name, metric.about)
        });
        let rows: String = rows.collect();
        let separator = "|---|---|---|\n";
        let section = page.find(&format!("## {title}\n")).unwrap();
        let start = section + page[section..].find(separator).unwrap() + separator.len();
        let end = start + page[start..].find("\n\n").unwrap() + 1;
        page.replace_range(start..end, &rows);
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &page).unwrap();
    } else {
        assert_eq!(
            committed, page,
            "to write it: UPDATE=1 cargo test -p holdfast-cli --test program metrics::"
        );
    }
}

// ---- what nodes export

/// The metrics on a metrics page.
fn exported(page: &str) -> Metrics {
    let lines = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let metrics = lines.map(|line| {
        let (name, kind) = line.split_once(' ').unwrap();
        (name.to_owned(), kind.to_owned())
    });
    metrics.collect()
}

async fn exported_by_nodes(test: &TestCluster) -> Metrics {
    let mut metrics = Metrics::new();
    for id in test.cluster.ids() {
        let page = test.cluster.text(id, "/metrics").await.unwrap();
        metrics.extend(exported(&page));
    }
    metrics
}

/// The names of metrics that occur in a text. A series of a histogram counts as the histogram.
fn mentioned(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let names = words.filter(|word| word.starts_with("holdfast_") && !word.ends_with('_'));
    let names = names.map(|name| {
        let mut suffixes = ["_bucket", "_sum", "_count"].iter();
        let histogram = suffixes.find_map(|suffix| name.strip_suffix(suffix));
        histogram.unwrap_or(name).to_owned()
    });
    names.collect()
}

/// The sum of a metric over all nodes and all samples with this label, rounded down.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "counts and seconds in a text format of floats"
)]
async fn sum(test: &TestCluster, name: &str, label: &str) -> u64 {
    let mut sum = 0.0;
    for id in test.cluster.ids() {
        let page = test.cluster.text(id, "/metrics").await.unwrap();
        let samples = page
            .lines()
            .filter(|line| line.starts_with(name) && line.contains(label));
        let values = samples.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap());
        sum += values.sum::<f64>();
    }
    sum as u64
}

/// Waits until each metric has this sum over its samples with the given label.
async fn wait_sums(test: &TestCluster, expected: &[(&str, &str, u64)]) {
    for (name, label, expected) in expected {
        test.wait_until(&format!("{name} {label} is {expected}"), async |test| {
            (sum(test, name, label).await == *expected).then_some(())
        })
        .await;
    }
}

/// Creates runs that complete, one that is paused, and one without a worker, and checks the metrics about them.
async fn run_orders(test: &TestCluster) {
    let worker = test.worker("orders");
    test.wait_served("order", 1).await;
    for n in 0..8 {
        let run = test.client.start(ORDER, format!("order-{n}"), n);
        let run = run.await.unwrap();
        if n > 0 {
            run.result_within(TIMEOUT).await.unwrap();
        }
    }
    test.wait_status("order-0", Status::Waiting).await;
    let completed = [
        ("holdfast_runs_finished_total", "completed", 7),
        ("holdfast_runs_open", "waiting", 1),
        (
            "holdfast_run_duration_seconds_count",
            "workflow=\"order\"",
            7,
        ),
        ("holdfast_journal_entries_count", "", 7),
        ("holdfast_step_attempts_total", "step=\"pay\"", 9),
        ("holdfast_step_attempts_total", "returned", 1),
        ("holdfast_step_duration_seconds_count", "step=\"pay\"", 9),
        ("holdfast_timer_lateness_seconds_count", "", 8),
        ("holdfast_limit_throttled_total", "payments", 1),
    ];
    wait_sums(test, &completed).await;
    let run = test.client.run(ORDER, "order-0");
    run.pause("lunch").await.unwrap();
    worker.stop(TIMEOUT).await.unwrap();
    test.client.start(ORDER, "stranded", 1).await.unwrap();
    let queue = "queue=\"orders\"";
    let without_worker = [
        ("holdfast_runs_paused", "person", 1),
        ("holdfast_runs_stranded", "version=\"1\"", 2),
        ("holdfast_runs_without_workflow", "workflow=\"shipment\"", 1),
        ("holdfast_queue_depth", queue, 1),
        ("holdfast_workers_connected", queue, 0),
    ];
    wait_sums(test, &without_worker).await;
    test.wait_until("the queue has an age", async |test| {
        let age = sum(test, "holdfast_oldest_ready_age_seconds", queue).await;
        (age >= 1).then_some(())
    })
    .await;
}

/// No worker is connected, so runs time out, and the first one of a schedule stays open.
async fn let_a_schedule_and_a_workflow_fail(test: &TestCluster) {
    test.wait_newest_level().await;
    let api = format!("{}/api/v1/overview", test.cluster.endpoints()[0]);
    for (count, is_failing) in [(1, false), (2, false), (3, true)] {
        let run = test.client.start(ORDER, format!("late-{count}"), 1);
        run.timeout(Duration::from_millis(1)).await.unwrap();
        wait_sums(
            test,
            &[("holdfast_workflow_failures_in_a_row", "\"order\"", count)],
        )
        .await;
        let overview = http_client()
            .get(&api)
            .send()
            .await
            .unwrap()
            .text()
            .await
            .unwrap();
        assert_eq!(
            overview.contains(r#""failing_workflows":{"order":3}"#),
            is_failing,
            "{overview}"
        );
    }
    let tick = test.client.create_schedule(ORDER, "tick", 1);
    tick.every(Duration::from_secs(1)).await.unwrap();
    test.wait_until("the schedule is overdue", async |test| {
        let overdue = sum(test, "holdfast_schedule_overdue_seconds", "\"tick\"").await;
        (overdue >= 1).then_some(())
    })
    .await;
}

/// Makes a request over HTTP, and opens and closes a stream of events.
async fn use_http_api(test: &TestCluster) {
    let api = &test.cluster.endpoints()[0];
    for path in ["events", "runs"] {
        let response = http_client()
            .get(format!("{api}/api/v1/{path}"))
            .send()
            .await;
        assert!(response.unwrap().status().is_success(), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn docs_metrics_md_lists_exactly_what_nodes_export_and_nothing_else_is_used() {
    let small_log = [
        ("HOLDFAST_RAFT__SNAPSHOT_ENTRIES", "20"),
        ("HOLDFAST_RAFT__KEEP_ENTRIES", "10"),
    ];
    let test = TestCluster::start(ClusterOptions {
        env: &[&small_log[..], &STEADY_LEADERS].concat(),
        tls: Some("accept"),
        ..ClusterOptions::default()
    })
    .await;
    run_orders(&test).await;
    use_http_api(&test).await;
    let_a_schedule_and_a_workflow_fail(&test).await;
    let documented = DocumentedMetrics::read();
    assert!(documented.nodes.len() > 60, "{:?}", documented.nodes);
    let exported = test
        .wait_until("a snapshot", async |test| {
            let metrics = exported_by_nodes(test).await;
            let snapshot = "holdfast_raft_snapshot_duration_seconds";
            metrics.contains_key(snapshot).then_some(metrics)
        })
        .await;
    for (name, kind) in &documented.nodes {
        assert_eq!(exported.get(name), Some(kind), "{name} is not exported");
    }
    for name in exported.keys() {
        let is_documented = documented.nodes.contains_key(name);
        assert!(
            is_documented,
            "docs/reference/metrics.md does not list {name}"
        );
    }
    let mut used = BTreeSet::new();
    for path in [
        "deploy/monitoring/grafana/holdfast-overview.json",
        "deploy/monitoring/alerts.yml",
        "docs/operate/autoscale.md",
        "docs/operate/monitor.md",
        "README.md",
    ] {
        let text = std::fs::read_to_string(root().join(path)).unwrap();
        used.extend(mentioned(&text));
    }
    assert!(used.len() > 30, "{used:?}");
    for name in &used {
        let exists = exported.contains_key(name) || documented.workers.contains_key(name);
        assert!(exists, "nothing exports {name}");
    }
    each_run_is_counted_once_after_an_election(&test).await;
}

/// Only the leader exports the counts of runs, so a new leader has to take them over.
async fn each_run_is_counted_once_after_an_election(test: &TestCluster) {
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let next = leader % 3 + 1;
    test.call(&format!("cluster transfer-leader --to {next}"))
        .exits_with(0, &[&format!("node {next} is now leader")]);
    test.wait_until("the next node is the leader", async |test| {
        let probe = test.cluster.responds_ok(next, "/readyz?leader=true");
        probe.await.then_some(())
    })
    .await;
    wait_sums(test, &[("holdfast_runs_open", "paused", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_metric_has_a_help_text_and_only_counters_end_with_total() {
    let test = TestCluster::new().await;
    let page = test.cluster.text(1, "/metrics").await.unwrap();
    for (name, kind) in exported(&page) {
        let help = format!("# HELP {name} ");
        assert!(page.contains(&help), "{name} has no help text");
        assert_eq!(name.ends_with("_total"), kind == "counter", "{name}");
    }
    assert!(sum(&test, "process_open_fds", "").await > 30);
    assert!(page.contains("holdfast_node_clock_offset_seconds{node=\"3\"}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn docs_metrics_md_lists_exactly_what_workers_export() {
    let recorder = holdfast_node::metrics::recorder::handle().unwrap(); // any recorder of `metrics`
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        ..ClusterOptions::default()
    })
    .await;
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let worker = Worker::new(&test.client, "orders")
        .workflow(ORDER, order)
        .step(PAY, pay)
        .run_until(async { drop(stopped.await) });
    let execute_order = async {
        test.wait_served("order", 1).await;
        let run = test.client.start(ORDER, "order-1", 1).await.unwrap();
        run.result_within(TIMEOUT).await.unwrap();
        drop(stop);
    };
    let (stopped, ()) = tokio::join!(worker, execute_order);
    stopped.unwrap();
    let mut exported = exported(&recorder.render());
    exported.retain(|name, _| name.starts_with("holdfast_worker_"));
    assert_eq!(exported, DocumentedMetrics::read().workers);
}

// ---- quorum, readiness and logs

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_the_status_the_probe_and_the_metrics_say_so() {
    let test = TestCluster::new().await;
    test.wait_until("all nodes are up", async |test| {
        let status = test.call("cluster status").stdout;
        let all_up = "3 of 3 nodes up, 1 more may fail";
        status.contains(all_up).then_some(())
    })
    .await;
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let follower = leader % 3 + 1;
    kill_others(&test, follower);
    assert_reports_no_quorum(&test, follower).await;
    for id in test.cluster.ids().filter(|id| *id != follower) {
        test.cluster.node(id).restart().unwrap();
    }
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    kill_others(&test, leader);
    assert_reports_no_quorum(&test, leader).await;
}

fn kill_others(test: &TestCluster, survivor: u16) {
    for id in test.cluster.ids().filter(|id| *id != survivor) {
        test.cluster.node(id).kill9().unwrap();
    }
}

async fn assert_reports_no_quorum(test: &TestCluster, survivor: u16) {
    test.wait_until("the node is not ready", async |test| {
        let is_ready = test.cluster.responds_ok(survivor, "/readyz").await;
        (!is_ready).then_some(())
    })
    .await;
    let metrics = test.cluster.text(survivor, "/metrics").await.unwrap();
    for name in ["holdfast_raft_has_quorum", "holdfast_raft_has_leader"] {
        let line = format!("{name}{{group=\"1\"}} 0\n");
        assert!(metrics.contains(&line), "{metrics}");
    }
    let endpoint = &test.cluster.endpoints()[usize::from(survivor) - 1];
    let status = test.call(&format!("--endpoints {endpoint} cluster status"));
    status.fails_with(
        7,
        "no quorum: nothing can be changed until a majority of the nodes is up; start the missing nodes, or check the network \
         between them; if they are up, their logs say whether one refuses the calls of another, and why",
    );
    status.exits_with(7, &["\nno quorum: 1 of 3 nodes up\n", "  leader none  "]);
    status.exits_with(7, &[&format!("node {survivor}  voter  up, started ")]);
    for other in test.cluster.ids().filter(|id| *id != survivor) {
        status.exits_with(7, &[&format!("node {other} down")]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_normal_shutdown_leaves_no_error_in_the_logs() {
    let test = TestCluster::new().await;
    test.cluster.stop(TIMEOUT).await.unwrap();
    for id in test.cluster.ids() {
        let log = std::fs::read_to_string(test.cluster.node(id).log_path()).unwrap();
        let errors = log.lines().filter(|line| line.contains("ERROR"));
        let errors: Vec<&str> = errors.collect();
        assert!(errors.is_empty(), "node {id}: {errors:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_node_is_not_ready_and_logs_why() {
    let test = TestCluster::new().await;
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let removed = leader % 3 + 1;
    test.call(&format!("cluster remove {removed}")).exits_with(
        0,
        &[&format!("node {removed} is no longer a member; stop it")],
    );
    // The log is JSON.
    let logged = format!(
        r#"node {removed} is no longer a member of cluster \"test\": stop it; to use this machine again, start it with an empty data folder under a new ID, then run `holdfast cluster add`"#
    );
    test.wait_until("the node logs that it was removed", async |test| {
        let log = std::fs::read_to_string(test.cluster.node(removed).log_path()).unwrap();
        let is_ready = test.cluster.responds_ok(removed, "/readyz").await;
        (!is_ready && log.contains(&logged)).then_some(())
    })
    .await;
}

// ---- Prometheus

#[test]
fn every_alert_has_a_test_and_a_row_that_says_what_to_do() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).unwrap();
    let (alerts, tests) = (
        read("deploy/monitoring/alerts.yml"),
        read("deploy/monitoring/alerts.test.yml"),
    );
    let page = read("docs/operate/monitor.md");
    let names = alerts.lines().map(str::trim);
    let names: Vec<&str> = names
        .filter_map(|line| line.strip_prefix("- alert: "))
        .collect();
    assert!(names.len() > 10, "{names:?}");
    for name in names {
        let is_tested = tests.contains(&format!("alertname=\"{name}\""));
        let is_explained = page.contains(&format!("| `{name}` |"));
        assert!(is_tested && is_explained, "{name}");
    }
}

/// The titles and queries of all panels, without variables of Grafana.
fn dashboard_queries(dashboard: &Value) -> Vec<(String, String)> {
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let queries = panels.flat_map(|panel| {
        let title = panel["title"].as_str().unwrap();
        let targets = panel["targets"].as_array().into_iter().flatten();
        targets.map(move |target| {
            let query = target["expr"].as_str().unwrap();
            (title.to_owned(), query.replace("$__rate_interval", "1m"))
        })
    });
    queries.collect()
}

struct Prometheus {
    url: String,
    _process: Process,
}

impl Prometheus {
    /// Starts a Prometheus that scrapes the nodes every second, with the alerts of the repository.
    fn start(test: &TestCluster) -> Self {
        let folder = test.folder().join("prometheus");
        std::fs::create_dir_all(&folder).unwrap();
        let targets = test.cluster.ids();
        let targets: Vec<String> = targets
            .map(|id| format!("\"127.0.0.1:{}\"", test.cluster.ports(id).admin))
            .collect();
        let alerts = root()
            .join("deploy/monitoring/alerts.yml")
            .canonicalize()
            .unwrap();
        let config =
            std::fs::read_to_string(root().join("deploy/monitoring/prometheus.yml")).unwrap();
        let config = config
            .replace("5s", "1s")
            .replace("alerts.yml", &alerts.display().to_string())
            .replace("\"n1:7102\", \"n2:7102\", \"n3:7102\"", &targets.join(", "));
        std::fs::write(folder.join("prometheus.yml"), config).unwrap();
        let address = format!("127.0.0.1:{}", free_port().unwrap());
        let spec = ProcessSpec::new("prometheus", "prometheus", folder.join("prometheus.log"));
        let spec = spec.args([
            format!("--config.file={}", folder.join("prometheus.yml").display()),
            format!("--storage.tsdb.path={}", folder.join("data").display()),
            format!("--web.listen-address={address}"),
        ]);
        Self {
            url: format!("http://{address}/api/v1"),
            _process: Process::start(spec).unwrap(),
        }
    }

    /// The response of its API; `None` while it does not respond.
    async fn get(&self, path: &str, query: &[(&str, &str)]) -> Option<Value> {
        let url = reqwest::Url::parse_with_params(&format!("{}/{path}", self.url), query);
        let response = http_client().get(url.unwrap()).send().await.ok()?;
        response.json().await.ok()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a Prometheus: make test-monitoring"]
async fn prometheus_has_data_for_the_whole_dashboard_and_raises_the_expected_alerts() {
    let test = TestCluster::new().await;
    let prometheus = Prometheus::start(&test);
    test.wait_until("all nodes are scraped", async |_| {
        let query = [("query", "sum(up) == 3")];
        let up = prometheus.get("query", &query).await?;
        (up["data"]["result"].as_array()?.len() == 1).then_some(())
    })
    .await;
    run_orders(&test).await;
    use_http_api(&test).await;
    let dashboard = root().join("deploy/monitoring/grafana/holdfast-overview.json");
    let dashboard = std::fs::read_to_string(dashboard).unwrap();
    let queries = dashboard_queries(&serde_json::from_str(&dashboard).unwrap());
    assert!(queries.len() > 40, "{queries:?}");
    // Panels about failures that this test does not cause.
    let may_be_empty = ["gRPC calls that failed", "Replication lag in log entries"];
    for (title, query) in &queries {
        test.wait_until(&format!("{title}: {query}"), async |_| {
            let response = prometheus.get("query", &[("query", query)]).await?;
            assert_eq!(
                response["status"], "success",
                "{title}: {query}: {response}"
            );
            let has_data = !response["data"]["result"].as_array()?.is_empty();
            (has_data || may_be_empty.contains(&title.as_str())).then_some(())
        })
        .await;
    }
    // The worker of an open run has stopped, no worker registers `shipment`, and the cluster makes no backups.
    test.wait_until("the alerts", async |_| {
        let response = prometheus.get("rules", &[]).await?;
        let groups = response["data"]["groups"].as_array()?.iter();
        let rules = groups.flat_map(|group| group["rules"].as_array().unwrap());
        let rules: Vec<&Value> = rules.collect();
        let invalid: Vec<_> = rules.iter().filter(|r| r["health"] == "err").collect();
        assert!(invalid.is_empty(), "{invalid:?}");
        let raised = rules.iter().filter(|rule| rule["state"] != "inactive");
        let raised: BTreeSet<_> = raised.filter_map(|rule| rule["name"].as_str()).collect();
        let expected = BTreeSet::from([
            "HoldfastNoBackup",
            "HoldfastQueueWithoutWorker",
            "HoldfastRunsStranded",
            "HoldfastWorkflowMissing",
        ]);
        (raised == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a Prometheus: make test-monitoring"]
async fn prometheus_finds_no_mistake_in_the_metrics() {
    let test = TestCluster::new().await;
    run_orders(&test).await;
    use_http_api(&test).await;
    let page = test.cluster.text(1, "/metrics").await.unwrap();
    let mut promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = promtool.stdin.take().unwrap();
    input.write_all(page.as_bytes()).unwrap();
    drop(input); // promtool reads to the end
    let output = promtool.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
