//! The Debian package and the image fit the program, and a node works with what supervises it.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use holdfast_local::cluster::{Process, ProcessSpec, WITHOUT_DISK_MARKS, free_port};
use tokio::net::UnixDatagram;

use crate::support::{CommandOutput, TIMEOUT, TestCluster, call_args, root};

const PROGRAM: &str = env!("CARGO_BIN_EXE_holdfast");

/// Waits until a node reports this state to its supervisor, and returns the whole message.
async fn await_state(supervisor: &UnixDatagram, node: &Process, state: &str) -> String {
    let reported = async {
        loop {
            let mut bytes = [0; 1024];
            let length = supervisor.recv(&mut bytes).await.unwrap();
            let message = String::from_utf8_lossy(&bytes[..length]).into_owned();
            if message.lines().any(|line| line == state) {
                return message;
            }
        }
    };
    let reported = tokio::time::timeout(TIMEOUT, reported).await;
    reported.unwrap_or_else(|_| panic!("no {state}; the node says: {}", node.log_tail(10)))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reports_to_systemd_when_it_serves_and_when_it_stops() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let supervisor = UnixDatagram::bind(path("notify")).unwrap();
    let addresses = ["--api", "--peer", "--admin"].map(|flag| format!("{flag}=127.0.0.1:0"));
    let node = ProcessSpec::new("node", PROGRAM, path("log"))
        .args(["serve", "--node-id", "1", "--data", &path("data")])
        .args(addresses)
        .env("NOTIFY_SOCKET", path("notify"));
    let node = Process::start(node).unwrap();
    let ready = await_state(&supervisor, &node, "READY=1").await;
    let (_, api) = ready.rsplit_once(' ').unwrap();
    call_args(&["doctor", "healthcheck", "--endpoints", api]).exits_with(0, &[]);
    node.terminate().unwrap();
    await_state(&supervisor, &node, "STOPPING=1").await;
    assert!(node.wait_exit(TIMEOUT).await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_transferred_only_from_the_node_that_stops() {
    let test = TestCluster::new().await;
    let transfer_from = |node: &str, address: &str| {
        let transfer = ["cluster", "transfer-leader", "--from", node];
        call_args(&[&transfer[..], &["--endpoints", address]].concat())
    };
    let endpoints = test.endpoints();
    transfer_from("9", &endpoints[0]).exits_with(0, &["Node 9 leads nothing"]);
    // Another node may have become leader before the command arrives. Then nothing is transferred either.
    test.wait_until("a leader hands over", async |test| {
        let leader = test.cluster.wait_leader(TIMEOUT).await.ok()?;
        let address = format!("127.0.0.1:{}", test.cluster.ports(leader).api);
        let transferred = transfer_from("0", &address);
        let is_transferred = transferred.stderr.contains("another node is now leader");
        is_transferred.then_some(())
    })
    .await;
}

/// Docker kills a container after ten seconds.
const STOPS_WITHIN: Duration = Duration::from_secs(8);

/// The program as the first process of a namespace, as in a container. Linux passes it only the signals that it
/// handles.
fn first_process(folder: &Path, name: &str, args: &[&str]) -> ProcessSpec {
    let log = folder.join(format!("{name}.log"));
    ProcessSpec::new(name, "unshare", log)
        .args(["--pid", "--fork", "--kill-child", "--mount-proc"])
        .arg(PROGRAM)
        .args(args)
}

const ANY_PORTS: [&str; 3] = [
    "--api=127.0.0.1:0",
    "--peer=127.0.0.1:0",
    "--admin=127.0.0.1:0",
];

async fn await_true(what: &str, is_true: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_true() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and namespaces: make test-namespaces"]
async fn every_first_process_of_a_container_ends_before_docker_kills_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let start = |name: &str, args: &[&str]| first_process(folder.path(), name, args);
    let supervisor = UnixDatagram::bind(path("notify")).unwrap();
    let node = start("node", &["serve", "--node-id=1", "--data", &path("data")])
        .args(ANY_PORTS)
        .envs(WITHOUT_DISK_MARKS)
        .env("NOTIFY_SOCKET", path("notify"));
    let node = Process::start(node).unwrap();
    let ready = await_state(&supervisor, &node, "READY=1").await;
    let (_, api) = ready.rsplit_once(' ').unwrap();
    call_args(&["cluster", "init", "--endpoints", api]).exits_with(0, &[]);

    let shop_address = format!("127.0.0.1:{}", free_port().unwrap());
    let ledger = path("ledger.jsonl");
    let shop = [
        "demo",
        "shop",
        "--listen",
        &shop_address,
        "--ledger",
        &ledger,
    ];
    let shop = Process::start(start("shop", &shop)).unwrap();
    await_true("the shop has opened its ledger", || {
        Path::new(&ledger).exists()
    })
    .await;
    let worker = [
        "demo",
        "worker",
        "--endpoints",
        api,
        "--shop",
        &shop_address,
    ];
    let worker = Process::start(start("worker", &worker)).unwrap();
    await_true("the worker is connected", || {
        worker.log_tail(20).contains("connected to ")
    })
    .await;

    // The shop has nothing to finish, and ends like a program outside of a container.
    for (process, code) in [(&worker, 0), (&shop, 143), (&node, 0)] {
        let status = process.stop(STOPS_WITHIN).await.unwrap();
        assert_eq!(status.code(), Some(code), "{}", process.log_tail(20));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and namespaces: make test-namespaces"]
async fn a_node_that_is_the_first_process_of_a_container_ends_during_a_long_start() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let supervisor = UnixDatagram::bind(path("notify")).unwrap();
    let data = path("data");
    let serve = ["serve", "--node-id=1", "--data", &data];
    let node = ProcessSpec::new("node", PROGRAM, path("first.log"))
        .args(serve)
        .args(ANY_PORTS)
        .envs(WITHOUT_DISK_MARKS)
        .env("NOTIFY_SOCKET", path("notify"));
    let node = Process::start(node).unwrap();
    let ready = await_state(&supervisor, &node, "READY=1").await;
    let (_, api) = ready.rsplit_once(' ').unwrap();
    call_args(&["cluster", "init", "--endpoints", api]).exits_with(0, &[]);
    for limit in ["crm", "erp", "mail"] {
        let set = ["limit", "set", limit, "--concurrency=2", "--endpoints", api];
        call_args(&set).exits_with(0, &[]);
    }
    node.kill9().unwrap();

    // The next start has to apply the log again, which now takes a minute for each entry.
    let node = first_process(folder.path(), "node", &serve)
        .args(ANY_PORTS)
        .env("NOTIFY_SOCKET", path("notify"))
        .env("HOLDFAST_FAILPOINTS", "apply::before=sleep(60000)");
    let node = Process::start(node).unwrap();
    let applying = "STATUS=Applying the log entries that were not in the state on disk";
    await_state(&supervisor, &node, applying).await;
    let status = node.stop(STOPS_WITHIN).await.unwrap();
    let log = node.log_tail(20);
    assert!(status.success(), "{status}: {log}");
    for event in ["still starting; applying", "stopped while starting"] {
        assert!(log.contains(event), "{event} is not in: {log}");
    }
}

/// The extracted Debian package of this program.
struct Package(tempfile::TempDir);

impl Package {
    fn build() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut script = Command::new(root().join("scripts/pack/debian"));
        script.arg(PROGRAM).arg(folder.path());
        script.env("DPKG_DEB_COMPRESSOR_TYPE", "none"); // saves most of the time
        let built = CommandOutput::of(&script.output().unwrap());
        let package = built.exits_with(0, &[]).stdout.trim();
        let mut extract = Command::new("dpkg-deb");
        extract.args(["--raw-extract", package]);
        let extracted = extract.arg(folder.path().join("files")).output();
        CommandOutput::of(&extracted.unwrap()).exits_with(0, &[]);
        Self(folder)
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join("files").join(file)
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path(file)).unwrap_or_else(|cause| panic!("{file}: {cause}"))
    }
}

/// The value of a setting in a systemd unit.
fn unit_setting<'a>(unit: &'a str, name: &str) -> &'a str {
    let mut settings = unit.lines().filter_map(|line| line.split_once('='));
    let found = settings.find(|(setting, _)| *setting == name);
    found.unwrap_or_else(|| panic!("the unit has no {name}")).1
}

#[test]
fn the_unit_and_the_settings_of_the_debian_package_fit_the_program() {
    let package = Package::build();
    let control = package.read("DEBIAN/control");
    for field in ["Package: holdfast\n", "Version: ", "Depends: libc"] {
        assert!(control.contains(field), "{field}: {control}");
    }
    assert!(
        package
            .path("usr/share/man/man1/holdfast-serve.1.gz")
            .exists()
    );
    assert!(
        !package.path("etc/holdfast/holdfast.toml").exists(),
        "an upgrade would replace the settings, or ask about them"
    );

    let unit = package.read("usr/lib/systemd/system/holdfast.service");
    assert_eq!(unit_setting(&unit, "Type"), "notify");
    assert_eq!(unit_setting(&unit, "LimitNOFILE"), "65536");
    let after = unit_setting(&unit, "After");
    assert!(after.contains("time-sync.target"), "{after}");
    let user = format!("u {} ", unit_setting(&unit, "User"));
    assert!(
        package
            .read("usr/lib/sysusers.d/holdfast.conf")
            .starts_with(&user)
    );

    let settings = package.path("usr/share/holdfast/holdfast.toml");
    let command = unit_setting(&unit, "ExecStart");
    let command = command.replace("/etc/holdfast/holdfast.toml", settings.to_str().unwrap());
    let mut words = command.split(' ');
    assert_eq!(words.next(), Some("/usr/bin/holdfast"));
    let args: Vec<&str> = words.chain(["--dump-config"]).collect();
    // systemd creates the folder in which the node keeps its data by default.
    let data = format!(
        "data = \"/var/lib/{}\"",
        unit_setting(&unit, "StateDirectory")
    );
    call_args(&args).exits_with(0, &[&data]);
}

#[test]
fn a_missing_tool_for_packages_is_named_before_the_program_is_built() {
    let tools = tempfile::tempdir().unwrap();
    let dirname = tools.path().join("dirname");
    std::os::unix::fs::symlink("/usr/bin/dirname", dirname).unwrap();
    let mut script = Command::new("/bin/bash");
    let script = script.arg(root().join("scripts/pack/debian"));
    let refused = script.env("PATH", tools.path()).output();
    CommandOutput::of(&refused.unwrap()).exits_with(1, &["dpkg-deb is missing", "apt-get install"]);
}

#[test]
fn the_image_runs_a_node_without_root_and_checks_its_health() {
    let dockerfile = std::fs::read_to_string(root().join("docker/Dockerfile")).unwrap();
    let (_, image) = dockerfile.rsplit_once("\nFROM ").unwrap();
    let instruction = |name: &str| {
        let found = image.lines().filter_map(|line| line.strip_prefix(name));
        let found: Vec<&str> = found.map(str::trim).collect();
        assert_eq!(found.len(), 1, "{name}: {found:?}");
        found[0].to_owned()
    };
    assert_eq!(instruction("USER "), "65532:65532");
    assert_eq!(instruction("VOLUME "), "/data");
    assert_eq!(instruction("STOPSIGNAL "), "SIGTERM");
    let health_check = instruction("HEALTHCHECK ");
    let long_start = "--start-period=30m";
    assert!(health_check.contains(long_start), "{health_check}");
    let (_, command) = health_check.split_once("CMD ").unwrap();
    let command: Vec<&str> = serde_json::from_str(command).unwrap();
    assert_eq!(command[0], "/holdfast");
    // With --help the program only checks the words before it.
    call_args(&[&command[1..], &["--help"]].concat()).exits_with(0, &[]);
}

/// The arguments with which the timer in this file verifies backups.
fn arguments_of_timer(file: &str) -> Vec<String> {
    let text = std::fs::read_to_string(root().join(file)).unwrap();
    let is_command = |line: &&str| line.replace(',', "").contains("backup verify ");
    let line = text.lines().find(is_command).unwrap();
    let (_, arguments) = line.split_once('[').or(line.split_once(' ')).unwrap();
    let arguments = arguments.split([' ', ',', ']', '"']);
    let arguments = arguments.filter(|argument| !argument.is_empty());
    arguments.map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timer_of_each_package_verifies_the_newest_backup() {
    let test = TestCluster::one_node().await;
    let path = |name: &str| test.folder().join(name).display().to_string();
    let (backups, copy, address) = (path("backups"), path("copy"), &test.endpoints()[0]);
    std::fs::create_dir(&copy).unwrap();
    test.call(&format!("cluster set backup.to={backups}"))
        .exits_with(0, &[]);
    // With `--every`, a program repeats its work by itself.
    for (file, times) in [
        ("docker/compose.yaml", 2),
        ("deploy/debian/holdfast-verify.service", 1),
        ("deploy/kubernetes/verify.yaml", 1),
    ] {
        let arguments = arguments_of_timer(file);
        let arguments = arguments.iter().map(|argument| match argument.as_str() {
            "/backups" => &backups,
            "/copy" | "/var/cache/holdfast" => &copy,
            "holdfast:7100" => address,
            "1d" => "200ms",
            other => other,
        });
        let timer = ProcessSpec::new("timer", PROGRAM, path(&file.replace('/', "-")))
            .args(arguments)
            .env("HOLDFAST_ENDPOINTS", address);
        let timer = Process::start(timer).unwrap();
        test.wait_until(&format!("{file} has verified a backup"), async |_| {
            (timer.log_tail(200).matches("is intact").count() >= times).then_some(())
        })
        .await;
        if times == 1 {
            assert!(timer.wait_exit(TIMEOUT).await.unwrap().success());
        }
    }
    assert_eq!(std::fs::read_dir(&copy).unwrap().count(), 0);
}
