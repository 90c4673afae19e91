//! `holdfast dev` and `holdfast doctor`, which need no cluster.

use std::{
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use holdfast_local::cluster::WITHOUT_DISK_MARKS;

use crate::{
    http_client,
    support::{CommandOutput, DevNode, TIMEOUT, call_args},
};

#[tokio::test(flavor = "multi_thread")]
async fn dev_without_a_folder_says_first_that_data_is_temporary_and_deletes_it_on_exit() {
    let dev = DevNode::new(28_000);
    let node = dev.start(&[]).await;
    call_args(&["--endpoints", &dev.api(), "cluster", "status"]).exits_with(0, &["cluster dev"]);
    call_args(&["--endpoints", &dev.api(), "doctor", "healthcheck"]).exits_with(0, &[]);
    assert_eq!(entries(Path::new(&dev.path("tmp"))), 1, "the data");
    let port = dev.api().replace("127.0.0.1:", "");
    let is_busy = format!(
        "port {port} is in use, perhaps by another `holdfast dev` or by `holdfast demo`; stop that one, or choose another port with --port"
    );
    call_args(&["dev", "--port", &port]).fails_with(1, &is_busy);
    let first_line = node.stop();
    assert!(
        first_line.contains("temporary data, deleted on exit"),
        "{first_line}"
    );
    assert_eq!(entries(Path::new(&dev.path("tmp"))), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_with_a_folder_keeps_its_data() {
    let dev = DevNode::new(29_000);
    let data = dev.path("data");
    let count_limits = || {
        let list = call_args(&["--endpoints", &dev.api(), "limit", "list", "-o", "id"]);
        list.exits_with(0, &[]).stdout.lines().count()
    };
    let node = dev.start(&["--data", &data]).await;
    assert_eq!(count_limits(), 0);
    let set = ["limit", "set", "bank", "--concurrency", "1"];
    call_args(&[&set[..], &["--endpoints", &dev.api()]].concat())
        .exits_with(0, &["Saved limit bank: 1 at a time"]);
    node.stop();
    let node = dev.start(&["--data", &data]).await;
    assert_eq!(count_limits(), 1);
    let first_line = node.stop();
    assert!(
        first_line.contains(&format!("data in {data}")),
        "{first_line}"
    );
    assert!(!first_line.contains("temporary"), "{first_line}");
    assert_eq!(entries(Path::new(&dev.path("tmp"))), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_of_a_folder_refuses_another_store_at_the_same_path_and_port() {
    let dev = DevNode::new(29_500);
    let data = dev.path("data");
    let node = dev.start(&["--data", &data]).await;
    let endpoints = [format!("file:{data}")];
    let client = holdfast::Client::connect(&endpoints).await.unwrap();
    node.stop();
    std::fs::rename(&data, dev.path("moved")).unwrap();
    let _other = dev.start(&["--data", &data]).await;
    let refused = client.topology().await.unwrap_err().to_string();
    assert!(refused.contains("it was moved or deleted"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_opens_the_console_with_the_flag_open() {
    let dev = DevNode::new(29_200);
    let bin = dev.path("bin");
    create_tools(Path::new(&bin), &[("xdg-open", "$1 >$0.opened")]);
    let node = dev.start(&["--open"]).await;
    let opened = format!("{bin}/xdg-open.opened");
    let console = format!("http://{}\n", dev.api());
    let deadline = Instant::now() + TIMEOUT;
    while !std::fs::read_to_string(&opened).is_ok_and(|url| url == console) {
        assert!(Instant::now() < deadline, "the console was not opened");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    node.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_setting_of_the_cluster_can_be_set_listed_and_removed() {
    let dev = DevNode::new(27_000);
    let node = dev.start(&[]).await;
    let api = dev.api();
    let call = |args: &[&str]| {
        let cluster = ["--endpoints", &api, "cluster"];
        call_args(&[&cluster[..], args].concat())
    };
    call(&["set", "retention.complete=3d"]).exits_with(2, &["did you mean retention.completed?"]);
    call(&["set", "retention.completed=long"]).exits_with(2, &["duration"]);
    call(&["settings"]).exits_with(0, &["retention.completed   7d", "nodes"]);
    let deadline = Instant::now() + TIMEOUT;
    // The cluster accepts settings as soon as it knows that every node supports them.
    while call(&["set", "retention.completed=3d"]).code != Some(0) {
        assert!(Instant::now() < deadline, "the setting is refused");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    call(&["settings"]).exits_with(0, &["retention.completed   3d", "cluster"]);
    call(&["set", "raft.snapshot_rate=20MB"]).exits_with(0, &["raft.snapshot_rate"]);
    call(&["settings"]).exits_with(0, &["raft.snapshot_rate", "20MB"]);
    let without_value = call(&["set", "retention.completed="]);
    without_value.exits_with(2, &["holdfast cluster unset retention.completed"]);
    call(&["settings"]).exits_with(0, &["retention.completed   3d", "cluster"]);
    let short = ["set", "retention.completed=7s"];
    call(&short).exits_with(
        2,
        &["completed more than 7 seconds ago; confirm with --yes"],
    );
    call(&[&short[..], &["--yes"]].concat()).exits_with(0, &["7 seconds on all nodes"]);
    call(&["unset", "retention.completed"]).exits_with(0, &["retention.completed"]);
    call(&["settings"]).exits_with(0, &["retention.completed   7d"]);
    call(&["unset", "retention.completed"]).exits_with(3, &["is not set in the cluster"]);
    node.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_few_open_files_still_responds_with_300_idle_connections_to_any_port() {
    let dev = DevNode::new(26_000);
    let (ready, port) = (dev.path("ready"), dev.api().replace("127.0.0.1:", ""));
    let log = dev.path("log");
    let script =
        "ulimit -Sn 128; ulimit -Hn 256; exec \"$0\" dev --port \"$1\" --ready-file \"$2\"";
    let mut command = Command::new("/bin/sh");
    command
        .args(["-c", script, env!("CARGO_BIN_EXE_holdfast"), &port, &ready])
        .env("TMPDIR", dev.path("tmp"))
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).unwrap());
    let mut node = command.spawn().unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while !Path::new(&ready).exists() {
        assert!(Instant::now() < deadline, "not ready");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let api: u16 = port.parse().unwrap();
    let (peer, admin) = (api + 1, api + 2);
    let mut responses = Vec::new();
    for port in [api, peer, admin] {
        let connect = |_| std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        let idle: Vec<_> = (0..300).map(connect).collect();
        let status = call_args(&["--endpoints", &dev.api(), "cluster", "status"]);
        let health = http_client().get(format!("http://127.0.0.1:{admin}/livez"));
        responses.push((status, health.timeout(TIMEOUT).send().await));
        drop(idle);
    }
    assert_eq!(node.try_wait().unwrap(), None, "the node has exited");
    node.kill().unwrap();
    node.wait().unwrap();
    for (status, health) in responses {
        status.exits_with(0, &["1 of 1 nodes up"]);
        assert!(health.unwrap().status().is_success());
    }
    let log = std::fs::read_to_string(log).unwrap();
    let notice =
        format!("closing idle connections to port {port}, because the limit of open files");
    assert!(log.contains(&notice), "{log}");
}

fn entries(folder: &Path) -> usize {
    std::fs::read_dir(folder).unwrap().count()
}

/// Creates programs that each print one line: name and output.
fn create_tools(folder: &Path, tools: &[(&str, &str)]) {
    for (name, output) in tools {
        let path = folder.join(name);
        std::fs::write(&path, format!("#!/bin/sh\necho {output}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
}

/// The environment in which `holdfast doctor` is tested: its programs, libraries, working folder and ports.
struct DoctorSetup {
    folder: tempfile::TempDir,
    port: u16,
}

impl DoctorSetup {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        for name in ["bin", "lib", "source"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
        }
        let claim = holdfast_local::cluster::claim_ports(29_500, 1).unwrap();
        Self {
            folder,
            port: claim.base,
        }
    }

    fn add_tools(&self, tools: &[(&str, &str)]) {
        create_tools(&self.folder.path().join("bin"), tools);
    }

    fn add_file(&self, name: &str) {
        std::fs::write(self.folder.path().join(name), "").unwrap();
    }

    fn run(&self, open_files: u32) -> CommandOutput {
        // A memory file system syncs quickly, however busy this machine is.
        let has_memory_disk = Path::new("/dev/shm").is_dir();
        let data = if has_memory_disk { "/dev/shm" } else { "/tmp" };
        let port = self.port;
        // The node creates the folder at its first start.
        let script = format!(
            "ulimit -n {open_files}; exec \"$0\" doctor --port {port} --data {data}/new-node"
        );
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", &script, env!("CARGO_BIN_EXE_holdfast")])
            .env("PATH", self.folder.path().join("bin"))
            .env("LIBCLANG_PATH", self.folder.path().join("lib"))
            .envs(WITHOUT_DISK_MARKS)
            .current_dir(self.folder.path().join("source"));
        CommandOutput::of(&command.output().unwrap())
    }
}

#[test]
fn doctor_prints_nothing_without_problems_and_one_line_per_problem() {
    let setup = DoctorSetup::new();
    setup.add_tools(&[("timedatectl", "yes")]);
    let healthy = setup.run(4096);
    assert_eq!(
        (
            healthy.code,
            healthy.stdout.as_str(),
            healthy.stderr.as_str()
        ),
        (Some(0), "", ""),
        "the tools of a build do not matter outside of a Cargo project"
    );
    setup.add_file("source/Cargo.toml");
    let no_tools = setup.run(4096);
    no_tools.exits_with(1, &["no C++ compiler", "no libclang", "scripts/setup"]);
    assert_eq!(no_tools.stdout.lines().count(), 2);
    setup.add_tools(&[("g++", "")]);
    setup.add_file("lib/libclang-19.so.1");
    let healthy = setup.run(4096);
    assert_eq!((healthy.code, healthy.stdout.as_str()), (Some(0), ""));
    setup.add_tools(&[("timedatectl", "no")]);
    let busy_port = setup.port + 1;
    let _listener = std::net::TcpListener::bind(("127.0.0.1", busy_port)).unwrap();
    let problems = setup.run(512);
    problems.exits_with(
        1,
        &[
            "the limit of open files is 512",
            "ulimit -n 65536",
            "the clock is not synchronized",
            &format!("port {busy_port} is in use by"),
        ],
    );
    assert_eq!(problems.stdout.lines().count(), 3, "{problems:?}");
}

#[test]
fn doctor_reports_a_folder_that_is_not_writable_and_a_node_that_does_not_respond() {
    call_args(&["doctor", "--data", "/no/such/folder", "--port", "29900"])
        .exits_with(1, &["cannot write to /no/such/folder", "--data"]);
    call_args(&["--endpoints", "127.0.0.1:1", "doctor", "healthcheck"])
        .exits_with(7, &["127.0.0.1:1"]);
}
