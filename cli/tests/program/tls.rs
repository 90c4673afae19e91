//! Clusters with TLS: the change of a running cluster, changed files, each refusal, and the documented commands.

use std::{
    net::TcpListener,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use holdfast::{Client, wire};
use holdfast_local::cluster::{NodePorts, Process, ProcessSpec, WITHOUT_DISK_MARKS, claim_ports};

use crate::{
    conformance::python,
    support::{
        ClusterOptions, CommandOutput, TIMEOUT, TestCluster, call_args,
        chains::{self, Load},
        holdfast, restart_with, root, worker_client,
    },
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = chains::worker(&client, Duration::from_millis(20));
    worker.run().await.unwrap();
}

// ---- the change of a running cluster

/// Restarts one node after the other with this `tls.mode`.
async fn change_mode(test: &TestCluster, mode: &str) {
    for id in test.cluster.ids() {
        let node = test.cluster.node(id);
        node.stop(TIMEOUT).await.unwrap();
        node.set_env("HOLDFAST_TLS__MODE", Some(mode));
        node.restart().unwrap();
        test.cluster.wait_ready(TIMEOUT).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_changes_to_tls_node_by_node_without_a_failed_call() {
    let mut test = TestCluster::start(ClusterOptions {
        tls: Some("off"),
        ..ClusterOptions::default()
    })
    .await;
    let plain_worker = test.worker_named("chain", "plain");
    test.wait_served("chain", 1).await;
    let plain = Load::start_named(&test, "plain");
    change_mode(&test, "accept").await;

    // Without a scheme, programs that know the CA use TLS.
    let addresses = test.endpoints().join(",").replace("http://", "");
    let env = [("TEST_ENDPOINTS", addresses.as_str())];
    let _encrypted_worker = test.worker_with_env("chain", "encrypted", &env);
    test.wait_until("both workers are connected", async |test| {
        let request = wire::ListWorkersRequest::default();
        let workers = test.client.list_workers(request).await.ok()?.workers;
        (workers.len() == 2).then_some(())
    })
    .await;
    plain.stop_and_check(&test).await;
    plain_worker.stop(TIMEOUT).await.unwrap();
    let ca = test.cluster.certificates().unwrap().ca();
    let addresses: Vec<&str> = addresses.split(',').collect();
    let client = Client::builder().endpoints(&addresses).ca_certificate(ca);
    test.client = client.connect().await.unwrap();
    let encrypted = Load::start_named(&test, "encrypted");
    change_mode(&test, "require").await;
    encrypted.stop_and_check(&test).await;

    let plain = test.call("doctor healthcheck");
    plain.exits_with(9, &["HF4100", "accepts only encrypted connections", "--ca"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_worker_of_the_demo_uses_the_ca_and_the_key_that_its_options_name() {
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        tls: Some("require"),
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let path = |name: &str| test.folder().join(name).display().to_string();
    let key = path("ada.key");
    test.call_args(&["key", "create", "ada", "--role", "admin", "--to", &key])
        .exits_with(0, &[]);
    let ca = test.cluster.certificates().unwrap().ca();
    let (ca, endpoints) = (ca.display().to_string(), test.endpoints().join(","));
    let shop = TcpListener::bind("127.0.0.1:0").unwrap();
    let shop = shop.local_addr().unwrap().to_string();
    let program = env!("CARGO_BIN_EXE_holdfast");
    let worker = ProcessSpec::new("worker", program, test.folder().join("worker.log"))
        .args(["demo", "worker", "--shop", &shop, "--endpoints", &endpoints])
        .args(["--ca", &ca, "--key-file", &key]);
    let _worker = Process::start(worker).unwrap();
    test.wait_until("the worker is connected", async |test| {
        let listed = test.call_args(&["--key-file", &key, "worker", "list", "-o", "id"]);
        (!listed.stdout.is_empty()).then_some(())
    })
    .await;
}

// ---- changed files

/// Creates a CA and a certificate for the nodes of a test cluster in another folder.
fn another_site(test: &TestCluster, days: &str) -> PathBuf {
    let folder = test.folder().join(format!("site-{days}"));
    let dir = folder.display().to_string();
    call_args(&["cert", "ca", "--dir", &dir]).exits_with(0, &[]);
    let issue = ["cert", "issue", "127.0.0.1", "--dir", &dir, "--days", days];
    call_args(&issue).exits_with(0, &[]);
    folder
}

fn healthcheck(test: &TestCluster, ca: &Path) -> CommandOutput {
    let ca = ca.display().to_string();
    test.call_args(&["--ca", &ca, "doctor", "healthcheck"])
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_certificates_are_used_without_a_restart_and_broken_ones_are_not() {
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        tls: Some("require"),
        ..ClusterOptions::default()
    })
    .await;
    let certificates = test.cluster.certificates().unwrap();
    healthcheck(&test, &certificates.ca()).exits_with(0, &[]);
    let client = Client::builder().endpoints(&test.endpoints());
    let client = client.ca_certificate(certificates.ca());
    let client = client.connect().await.unwrap();
    client.topology().await.unwrap();
    let next = another_site(&test, "10");
    let node = certificates.node();
    let old_ca = test.folder().join("old-ca.pem");
    std::fs::copy(certificates.ca(), &old_ca).unwrap();
    for (from, to) in [
        ("ca.pem", certificates.ca()),
        ("127.0.0.1.key", node.with_extension("key")),
        ("127.0.0.1.pem", node.clone()),
    ] {
        std::fs::copy(next.join(from), to).unwrap();
    }
    test.wait_until("the node uses the changed files", async |test| {
        let check = healthcheck(test, &next.join("ca.pem"));
        (check.code == Some(0)).then_some(())
    })
    .await;
    healthcheck(&test, &old_ca).exits_with(9, &["is not from the CA in"]);
    test.wait_until("the metric has the next date", async |test| {
        let page = test.cluster.text(1, "/metrics").await.ok()?;
        let name = "holdfast_certificate_expiry_seconds ";
        let seconds = page.lines().find_map(|line| line.strip_prefix(name))?;
        let days = seconds.parse::<f64>().ok()? / 86_400.0;
        (8.0..=10.0).contains(&days).then_some(())
    })
    .await;
    test.cluster.node(1).stop(TIMEOUT).await.unwrap();
    test.cluster.node(1).restart().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    // This call asks only once, and a busy machine may need too long for the handshake.
    test.wait_until("a program that runs trusts the next CA, too", async |_| {
        client.topology().await.ok()
    })
    .await;
    std::fs::write(&node, "broken").unwrap();
    test.wait_until("the node logs why it keeps its certificate", async |test| {
        let log = test.cluster.node(1).log_tail(50);
        let is_explained = log.contains("keeps the certificate") && log.contains("BEGIN CERT");
        is_explained.then_some(())
    })
    .await;
    healthcheck(&test, &next.join("ca.pem")).exits_with(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_stays_connected_is_named_once_its_certificate_is_about_to_expire() {
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        tls: Some("accept"),
        ..ClusterOptions::default()
    })
    .await;
    let certificates = test.cluster.certificates().unwrap();
    let ca = certificates.ca();
    let dir = ca.parent().unwrap().to_str().unwrap();
    let issue = [
        "cert", "issue", "--client", "shop", "--days", "2", "--dir", dir,
    ];
    call_args(&issue).exits_with(0, &[]);
    // It is valid for three whole days, so the notice begins 18 hours before a midnight.
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs();
    let until_notice = 2 * 86_400 - now % 86_400 - 18 * 3_600;
    let ahead = format!("{}s", until_notice - 4);
    restart_with(&test.cluster, 1, "HOLDFAST_TESTING__CLOCK_AHEAD", &ahead);
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    let address = test.endpoints()[0].replace("http://", "");
    let connect = async |certificate: PathBuf| {
        let client = Client::builder().endpoints(&[&address]).ca_certificate(&ca);
        client
            .client_certificate(certificate)
            .connect()
            .await
            .unwrap()
    };
    let clients = [
        connect(certificates.client()).await,
        connect(ca.with_file_name("shop.pem")).await,
    ];
    test.wait_until("the metric counts the client", async |test| {
        for client in &clients {
            client.topology().await.ok()?; // it tries once, and gives the handshake only 500 ms
        }
        let page = test.cluster.text(1, "/metrics").await.ok()?;
        let name = "holdfast_client_certificates_expiring_total ";
        let count = page.lines().find_map(|line| line.strip_prefix(name));
        (count.unwrap() != "0").then_some(())
    })
    .await;
    test.wait_logged(1, "expires within").await;
    let log = test.cluster.node(1).log_tail(200);
    let named = log.lines().filter(|line| line.contains("expires within"));
    let named: Vec<&str> = named.collect();
    assert!(!named.is_empty(), "{log}");
    assert!(named.iter().all(|line| line.contains("CN=shop")), "{log}");
    test.call("cluster status")
        .exits_with(0, &["warning: the certificate of a client expires soon"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_and_the_log_warn_a_day_before_the_certificate_of_a_node_expires() {
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        tls: Some("accept"),
        ..ClusterOptions::default()
    })
    .await;
    assert!(!test.call("cluster status").stdout.contains("certificate"));
    let page = test.cluster.text(1, "/metrics").await.unwrap();
    let left = page
        .lines()
        .find_map(|line| line.strip_prefix("holdfast_certificate_expiry_seconds "));
    let ahead = format!("{}s", left.unwrap().parse::<u64>().unwrap() - 86_400);
    restart_with(&test.cluster, 1, "HOLDFAST_TESTING__CLOCK_AHEAD", &ahead);
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    test.call("cluster status").exits_with(
        0,
        &["warning: the certificate of node 1, or its CA, is valid only until"],
    );
    test.wait_logged(1, "is valid only until").await;
}

// ---- refusals

fn register_python_worker(address: &str, ca: &str, certificate: &str) -> CommandOutput {
    let register = r#"
import holdfast_worker
request = {"queue": "images", "steps": ["resize"], "slots": 1}
holdfast_worker.Worker("images", {})._send("register", request, 10)"#;
    let env = [
        ("HOLDFAST_ENDPOINTS", address),
        ("HOLDFAST_CA", ca),
        ("HOLDFAST_CERTIFICATE", certificate),
    ];
    python(register, &env)
}

/// A node that belongs to no cluster yet.
async fn start_node(tls: Option<&'static str>, env: &[(&str, &str)]) -> TestCluster {
    TestCluster::start(ClusterOptions {
        nodes: 1,
        tls,
        env,
        is_formed: false,
        ..ClusterOptions::default()
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_fit_a_node_is_told_the_cause_and_the_next_step() {
    let plain = start_node(None, &[]).await;
    let clients = [("HOLDFAST_TLS__CLIENTS", "certificate")];
    let strict = start_node(Some("require"), &clients).await;
    let certificates = strict.cluster.certificates().unwrap();
    let ca = certificates.ca().display().to_string();

    let address = plain.endpoints()[0].replace("http://", "");
    let arguments = [
        "--endpoints",
        &address,
        "--ca",
        &ca,
        "doctor",
        "healthcheck",
    ];
    plain
        .call_args(&arguments)
        .exits_with(9, &["HF4100", "does not use TLS", "http://127.0.0.1"]);
    let address = strict.endpoints()[0].replace("https://", "http://");
    strict
        .call_args(&["--endpoints", &address, "doctor", "healthcheck"])
        .exits_with(9, &["accepts only encrypted connections", "--ca"]);
    strict
        .call("doctor healthcheck")
        .exits_with(9, &["only clients with a certificate", "--certificate"]);
    let certificate = certificates.client().display().to_string();
    strict
        .call_args(&["--certificate", &certificate, "doctor", "healthcheck"])
        .exits_with(0, &[]);
    let foreign = another_site(&strict, "0");
    let expired = foreign.join("127.0.0.1.pem").display().to_string();
    strict
        .call_args(&["--certificate", &expired, "doctor", "healthcheck"])
        .exits_with(9, &["does not accept the certificate of this program"]);
    let missing = ["--ca", "/missing/ca.pem", "doctor", "healthcheck"];
    strict
        .call_args(&missing)
        .exits_with(9, &["/missing/ca.pem does not exist"]);

    let address = &strict.endpoints()[0];
    let python_worker =
        |ca: &str, certificate: &str| register_python_worker(address, ca, certificate);
    python_worker(&ca, &certificate).exits_with(1, &["this node belongs to no cluster yet"]);
    python_worker(&ca, "").exits_with(1, &["only clients with a certificate"]);
    python_worker("", "").exits_with(1, &["certificate verify failed"]);
    python_worker("/missing/ca.pem", "").exits_with(1, &["HOLDFAST_CA (/missing/ca.pem)"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_the_certificate_of_another_one_is_refused_by_its_peers() {
    let test = TestCluster::start(ClusterOptions {
        tls: Some("require"),
        ..ClusterOptions::default()
    })
    .await;
    let folder = test.cluster.certificates().unwrap().ca();
    let folder = folder.parent().unwrap().display().to_string();
    call_args(&["cert", "issue", "localhost", "--dir", &folder]).exits_with(0, &[]);
    // The members know node 3 as 127.0.0.1, and its certificate is only for the name that it announces itself.
    let (node, ports) = (test.cluster.node(3), test.cluster.ports(3));
    node.stop(TIMEOUT).await.unwrap();
    let certificate = format!("{folder}/localhost.pem");
    node.set_env("HOLDFAST_TLS__CERTIFICATE", Some(&certificate));
    for (setting, port) in [("API", ports.api), ("PEER", ports.peer)] {
        let address = format!("localhost:{port}");
        node.set_env(&format!("HOLDFAST_ADVERTISE__{setting}"), Some(&address));
    }
    node.restart().unwrap();
    test.wait_until("another node refuses node 3", async |test| {
        let logs = [1, 2].map(|id| test.cluster.node(id).log_tail(200));
        let expected = "valid for localhost, but not for 127.0.0.1";
        let is_refused = logs.iter().any(|log| log.contains(expected));
        is_refused.then_some(())
    })
    .await;
    test.wait_until("node 3 logs why, too", async |test| {
        let log = test.cluster.node(3).log_tail(200);
        let is_explained = log.contains("refuses the calls of this node; its answer: ");
        is_explained.then_some(())
    })
    .await;
    test.wait_until("the others continue without it", async |test| {
        let status = test.call("cluster status");
        status.stdout.contains("2 of 3 nodes up").then_some(())
    })
    .await;
}

// ---- holdfast cert

#[test]
fn keys_are_private_and_no_file_is_ever_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().display().to_string();
    let cert = |args: &[&str]| call_args(&[&["cert"][..], args, &["--dir", &dir]].concat());
    cert(&["issue", "n1"]).exits_with(3, &["create a CA with `holdfast cert ca`"]);
    cert(&["ca"]).exits_with(0, &[]);
    cert(&["issue", "n1,10.0.0.1", "--client", "ada"]).exits_with(0, &["n1.pem", "ada.key"]);
    for name in ["ca.key", "n1.key", "ada.key"] {
        let mode = folder.path().join(name).metadata().unwrap().permissions();
        assert_eq!(mode.mode() & 0o777, 0o600, "{name}");
    }
    let key = std::fs::read(folder.path().join("n1.key")).unwrap();
    cert(&["ca"]).exits_with(8, &["ca.pem already exists", "in another folder"]);
    let again = cert(&["issue", "n2", "n1"]);
    again.exits_with(8, &["n1.pem already exists", "move it"]);
    assert_eq!(std::fs::read(folder.path().join("n1.key")).unwrap(), key);
    assert!(!folder.path().join("n2.pem").exists(), "all or nothing");
    cert(&["issue", "../n3"]).exits_with(2, &["invalid name"]);
    for with_port in ["10.0.0.1:7101", "n3,n3:7101"] {
        cert(&["issue", with_port]).exits_with(2, &["invalid name", "without a port"]);
    }
    // Two nodes on one machine share a certificate.
    cert(&["issue", "n4", "n4"]).exits_with(2, &["n4 is named twice"]);
    assert!(!folder.path().join("n4.key").exists());
    cert(&["issue", "fd00::1"]).exits_with(0, &["fd00::1.pem"]);
}

// ---- docs/operate/configure.md

/// The commands and the settings in the section about starting a cluster.
fn documented_start() -> (Vec<String>, String) {
    let path = root().join("docs/operate/configure.md");
    let page = std::fs::read_to_string(path).unwrap();
    let (_, section) = page.split_once("## Start a cluster\n").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();
    let commands = section.lines().filter_map(|line| line.strip_prefix("$ "));
    let (_, settings) = section.split_once("```toml\n").unwrap();
    let (settings, _) = settings.split_once("```").unwrap();
    (commands.map(str::to_owned).collect(), settings.to_owned())
}

/// The addresses of three machines, as addresses of this one.
struct Site {
    folder: tempfile::TempDir,
    ports: NodePorts,
}

impl Site {
    fn localize(&self, text: &str) -> String {
        let NodePorts { api, peer, admin } = self.ports;
        let text = text.replace("10.0.0.", "127.0.0.");
        let text = text.replace("/etc/holdfast", &self.folder.path().display().to_string());
        [("7100", api), ("7101", peer), ("7102", admin)]
            .iter()
            .fold(text, |text, (shown, port)| {
                text.replace(shown, &port.to_string())
            })
    }

    /// Types a command on the machine with this number.
    fn shell(&self, command: &str, node: usize) -> ProcessSpec {
        let program = Path::new(env!("CARGO_BIN_EXE_holdfast")).parent().unwrap();
        let path = format!("{}:{}", program.display(), std::env::var("PATH").unwrap());
        let folder = self.folder.path().join(format!("n{node}"));
        let script = format!(
            "cd '{}' && exec {}",
            folder.display(),
            self.localize(command)
        );
        ProcessSpec::new(&format!("n{node}"), "/bin/sh", folder.join("log"))
            .args(["-c", &script])
            .env("PATH", path)
            .env(
                "HOLDFAST_NODE__DATA",
                folder.join("data").display().to_string(),
            )
            .envs(WITHOUT_DISK_MARKS)
    }

    /// Repeats a command until it succeeds, because a user types more slowly than this test.
    async fn execute(&self, command: &str) {
        for _ in 0..60 {
            let process = Process::start(self.shell(command, 0)).unwrap();
            if process.wait_exit(TIMEOUT).await.unwrap().success() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        let log = std::fs::read_to_string(self.folder.path().join("n0/log")).unwrap();
        panic!("{command} does not succeed:\n{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn six_documented_commands_start_a_secure_cluster() {
    let (commands, settings) = documented_start();
    assert!(settings.contains("10.0.0.1:7100"), "{settings}");
    let folder = tempfile::tempdir().unwrap();
    let ports = claim_ports(0, 1).unwrap().nodes[0];
    let site = Site { folder, ports };
    for node in 0..=3 {
        let folder = site.folder.path().join(format!("n{node}"));
        std::fs::create_dir(&folder).unwrap();
        let settings = settings.replace("10.0.0.1", &format!("10.0.0.{node}"));
        let settings = settings.replace("id = 1", &format!("id = {node}"));
        std::fs::write(folder.join("node.toml"), site.localize(&settings)).unwrap();
    }
    let (mut typed, mut nodes) = (0, Vec::new());
    for command in &commands {
        if command.starts_with("holdfast serve") {
            for node in 1..=3 {
                nodes.push(Process::start(site.shell(command, node)).unwrap());
                typed += 1;
            }
            continue;
        }
        site.execute(command).await;
        typed += 1;
        // The documentation says to copy the certificates to the nodes.
        for file in std::fs::read_dir(site.folder.path().join("n0")).unwrap() {
            let file = file.unwrap();
            if file.path().extension().is_some() {
                std::fs::copy(file.path(), site.folder.path().join(file.file_name())).unwrap();
            }
        }
    }
    assert!(typed <= 6, "{typed} commands: {commands:?}");
    let status = |arguments: &[&str]| {
        let mut command = holdfast(&[arguments, &["cluster", "status"]].concat());
        command.current_dir(site.folder.path().join("n0"));
        command.env("HOLDFAST_ENDPOINTS", format!("127.0.0.2:{}", ports.api));
        CommandOutput::of(&command.output().unwrap())
    };
    let trusted = ["--ca", "ca.pem", "--certificate", "admin.pem"];
    let deadline = std::time::Instant::now() + TIMEOUT;
    while !status(&trusted).stdout.contains("3 of 3 nodes up") {
        assert!(
            std::time::Instant::now() < deadline,
            "{:?}",
            status(&trusted)
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    status(&trusted[..2]).exits_with(9, &["only clients with a certificate"]);
    status(&[]).exits_with(9, &["accepts only encrypted connections"]);
}
