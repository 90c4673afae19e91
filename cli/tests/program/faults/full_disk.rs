//! A full disk refuses starts, and then all changes, until space is freed.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::Command,
};

use holdfast::{ClientError, Status};

use super::{GO, SHOP, start};
use crate::support::{ClusterOptions, CommandOutput, TIMEOUT, TestCluster};

/// A small file system in memory, unmounted on drop.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    /// Returns `None` if this user may not mount file systems.
    fn mount(megabytes: u32) -> Option<Self> {
        let folder = tempfile::tempdir().unwrap();
        let size = format!("size={megabytes}m");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &size, "none"])
            .arg(folder.path())
            .output();
        let is_mounted = mount.is_ok_and(|output| output.status.success());
        is_mounted.then_some(Self(folder))
    }

    /// Writes to a file until only this share of the disk is free.
    fn fill(&self, free_percent: u64) {
        let disk = rustix::fs::statvfs(self.0.path()).unwrap();
        let size = disk.f_blocks * disk.f_frsize;
        let free = disk.f_bavail * disk.f_frsize;
        let mut left = free.saturating_sub(size * free_percent / 100);
        let mut file = std::fs::OpenOptions::new()
            .append(true)
            .create(true)
            .open(self.filler())
            .unwrap();
        while left > 0 {
            let part = left.min(1 << 20);
            let zeros = vec![0; usize::try_from(part).unwrap()];
            file.write_all(&zeros).unwrap();
            left -= part;
        }
    }

    fn filler(&self) -> PathBuf {
        self.0.path().join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).output(); // The folder is deleted in any case.
    }
}

/// Runs a test again as root of a new namespace, who may mount file systems. Skips it with a message if the system
/// forbids that.
#[expect(clippy::print_stderr, reason = "a skipped test has to be noticed")]
fn run_in_namespace(test: &str) {
    const IN_NAMESPACE: &str = "TEST_IN_NAMESPACE";
    assert!(
        std::env::var_os(IN_NAMESPACE).is_none(),
        "root of the namespace may not mount either"
    );
    let in_namespace = |program: &Path| {
        let mut command = Command::new("unshare");
        command
            .args(["--user", "--map-root-user", "--mount"])
            .arg(program)
            .env(IN_NAMESPACE, "1");
        command
    };
    let is_allowed = in_namespace(Path::new("true")).output();
    if !is_allowed.is_ok_and(|output| output.status.success()) {
        eprintln!("SKIPPED: {test}: this user may not mount file systems; run it as root");
        return;
    }
    let program = std::env::current_exe().unwrap();
    let output = in_namespace(&program)
        .args(["--exact", test, "--nocapture"])
        .output();
    let output = CommandOutput::of(&output.unwrap());
    assert!(output.stdout.contains("1 passed"), "{output:#?}");
}

/// Asserts that a message names a free space of less than this threshold, and what is refused.
fn assert_low_space(message: &str, threshold: u8, refused: &str) {
    let (free, rest) = message.split_once(" % ").unwrap();
    assert!(free.parse::<u8>().unwrap() < threshold, "{message}");
    let expected = format!(
        "of the disk is free, less than the threshold of {threshold} %: {refused} refused; free space on the nodes"
    );
    assert!(rest.starts_with(&expected), "{message}");
}

/// The message, if the request was refused because the disk is full.
fn disk_is_full<T>(result: Result<T, ClientError>) -> Option<String> {
    match result {
        Err(ClientError::Refused { code, message }) if code == "HF1004" => Some(message),
        Ok(_) | Err(ClientError::Refused { .. }) => None,
        Err(other) => panic!("{other}"),
    }
}

fn assert_only_open_runs_take_requests(test: &TestCluster) {
    let request = |id| format!("run request {id} ping --start shop --start-input \"x\" --no-wait");
    test.call(&request("waits")).exits_with(0, &[]);
    test.call(&request("new")).exits_with(1, &["HF1004"]);
}

/// Asserts that `cluster status` names the node, the mark and what to do. The cluster still has a quorum.
fn assert_status_names(test: &TestCluster, mark: &str) {
    let mark = format!("is below the {mark} mark (disk.{mark})");
    let disk = "the disk of node 1 is nearly full";
    test.call("cluster status")
        .exits_with(0, &[disk, &mark, "free space there"]);
}

/// The command that the error in the log advises, without the name of the program.
async fn advice_in_log(test: &TestCluster) -> String {
    let line = test
        .wait_until("the full disk is in the log", async |test| {
            let log = std::fs::read_to_string(test.cluster.node(1).log_path()).unwrap();
            let line = log
                .lines()
                .find(|line| line.contains("the disk is nearly full"))?;
            serde_json::from_str::<serde_json::Value>(line).ok()
        })
        .await;
    assert_eq!([&line["level"], &line["mark"]], ["ERROR", "soft"]);
    let (_, command) = line["message"]
        .as_str()
        .unwrap()
        .split_once("`holdfast ")
        .unwrap();
    command.trim_end_matches('`').to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_refuses_starts_and_then_changes_until_space_is_freed() {
    let Some(disk) = SmallDisk::mount(512) else {
        return run_in_namespace(
            "faults::full_disk::a_full_disk_refuses_starts_and_then_changes_until_space_is_freed",
        );
    };
    let folder = disk.0.path().join("cluster");
    let options = ClusterOptions {
        nodes: 1,
        folder: Some(&folder),
        env: &[
            ("HOLDFAST_DISK__SOFT", "15%"),
            ("HOLDFAST_DISK__HARD", "5%"),
        ],
        ..ClusterOptions::default()
    };
    let test = TestCluster::start(options).await;
    let _worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    let waits = start(&test, "waits").await;
    test.wait_status("waits", Status::Waiting).await;

    disk.fill(10);
    let mut started = Vec::new();
    let message = test
        .wait_until("starts are refused", async |test| {
            let id = format!("soft-{}", started.len());
            let run = test.client.start(SHOP, &id, id.clone()).await;
            if run.is_ok() {
                started.push(id);
            }
            disk_is_full(run)
        })
        .await;
    assert_low_space(&message, 15, "new starts are");
    assert_status_names(&test, "soft");
    assert_only_open_runs_take_requests(&test);
    waits.signal(GO, true).id("go").await.unwrap();
    assert_eq!(waits.result_within(TIMEOUT).await.unwrap(), "shop");
    for id in started {
        assert_eq!(test.result(&id).await.unwrap(), "shop", "{id}");
    }

    disk.fill(2);
    // Until the node notices that the disk is full, the change is refused because the run has ended.
    let message = test
        .wait_until("changes are refused", async |_| {
            disk_is_full(waits.resume().await)
        })
        .await;
    assert_low_space(&message, 5, "changes are");
    assert_status_names(&test, "hard");
    let doctor = format!("doctor --port 29900 --data {}", folder.display());
    test.call(&doctor)
        .exits_with(1, &["less than the threshold of 5 %: changes are refused"]);
    test.call(&advice_in_log(&test).await.replace("=1d", "=1s --yes"))
        .exits_with(0, &["retention"]);
    test.wait_until("the finished run is deleted", async |test| {
        let shown = test.call("run show waits");
        shown
            .stderr
            .contains("its result was deleted")
            .then_some(())
    })
    .await;
    assert!(test.cluster.node(1).is_running());

    std::fs::remove_file(disk.filler()).unwrap();
    let after = test
        .wait_until("starts are accepted again", async |test| {
            let start = test.client.start(SHOP, "after", "after".to_owned());
            start.await.ok()
        })
        .await;
    assert_eq!(after.result_within(TIMEOUT).await.unwrap(), "shop");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_to_a_full_disk_is_refused_and_earlier_ones_stay_intact() {
    let Some(disk) = SmallDisk::mount(1) else {
        return run_in_namespace(
            "faults::full_disk::a_backup_to_a_full_disk_is_refused_and_earlier_ones_stay_intact",
        );
    };
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        ..ClusterOptions::default()
    })
    .await;
    let place = disk.0.path().join("backups").display().to_string();
    let create = format!("backup create --to {place}");
    test.call(&create).exits_with(0, &[]);

    disk.fill(0);
    let refused = test.call(&create);
    refused.exits_with(1, &["is full; free space", "earlier backups are intact"]);
    let data = disk.0.path().join("data").display().to_string();
    test.call(&format!("restore --from {place} --data {data}"))
        .exits_with(1, &["of free space", "another disk"]);
    test.call(&format!("backup verify --from {place}"))
        .exits_with(0, &["is intact"]);

    std::fs::remove_file(disk.filler()).unwrap();
    test.call(&create).exits_with(0, &[]);
}
