//! Backups under load, restores into new clusters, and what is refused, as a user types it.

use std::{
    fs,
    os::unix::fs::{FileExt, PermissionsExt},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use holdfast::{Cx, Fail, Signal, Status, Step, StepCx, StepError, Worker, Workflow, wire};
use holdfast_local::cluster::{NodePorts, Process, WITHOUT_DISK_MARKS, claim_ports};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    clocks::accept_clocks,
    support::{
        ClusterOptions, CommandOutput, TIMEOUT, TestCluster, call_args,
        chains::{self, Load},
        holdfast, record, root, worker_client, worker_kind,
    },
    terminal::TerminalCommand,
};

const ORDER: Workflow<u32, String> = Workflow::new("order");
const CHARGE: Step<u32, u32> = Step::new("charge");
const APPROVAL: Signal<bool> = Signal::new("approval");

async fn order(cx: Cx, n: u32) -> Result<String, Fail> {
    cx.step(CHARGE, n).await?;
    let is_approved = cx.wait(APPROVAL).ask("Ship it?").await?;
    Ok(format!("approved: {is_approved}"))
}

async fn charge(cx: StepCx, n: u32) -> Result<u32, StepError> {
    record(&cx, "charge");
    if n == 99 {
        std::future::pending::<()>().await; // in progress until its worker is lost
    }
    Ok(n)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = match worker_kind().as_str() {
        "chain" => chains::worker(&client, Duration::from_millis(20)),
        _ => Worker::new(&client, "orders")
            .workflow(ORDER, order)
            .step(CHARGE, charge),
    };
    worker.run().await.unwrap();
}

/// Calls the program while other tasks continue.
pub fn call(test: &TestCluster, line: &str) -> CommandOutput {
    tokio::task::block_in_place(|| test.call(line))
}

pub fn back_up(test: &TestCluster, to: &Path) -> Value {
    let made = call(
        test,
        &format!("backup create --to {} -o json", to.display()),
    );
    made.exits_with(0, &[]).json()
}

pub fn restore(from: &Path, data: &Path, more: &[&str]) -> CommandOutput {
    let (from, data) = (from.display().to_string(), data.display().to_string());
    let args = ["restore", "--from", &from, "--data", &data];
    tokio::task::block_in_place(|| call_args(&[&args[..], more].concat()))
}

/// Starts nodes with restored data. They form no cluster yet.
pub async fn start_restored(nodes: u16, from: &Path, more: &[&str]) -> (TempDir, TestCluster) {
    let folder = tempfile::tempdir().unwrap();
    for id in 1..=nodes {
        let data = folder.path().join(format!("n{id}"));
        restore(from, &data, more).exits_with(0, &["Restored backup", "--from-restore"]);
    }
    let test = TestCluster::start(ClusterOptions {
        nodes,
        folder: Some(folder.path()),
        is_formed: false,
        ..ClusterOptions::default()
    });
    let test = test.await;
    (folder, test)
}

pub async fn form_restored(test: &TestCluster) {
    let peers = test.cluster.peers().join(",");
    let init = format!("cluster init --from-restore --peers {peers}");
    call(test, &init).exits_with(2, &["--yes"]);
    let reminder = "makes no backups yet: set a new place with `holdfast cluster set backup.to=";
    call(test, &format!("{init} --yes")).exits_with(0, &["Formed cluster", reminder]);
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
}

async fn orders(test: &TestCluster) -> Process {
    let worker = test.worker("order");
    test.wait_served("order", 1).await;
    worker
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_under_load_has_every_run_that_was_acknowledged_before_it() {
    let old = TestCluster::new().await;
    let _chains = old.worker("chain");
    old.wait_served("chain", 1).await;
    let _orders = orders(&old).await;
    let load = Load::start(&old);
    let runs: Vec<String> = (0..10).map(|n| format!("order-{n}")).collect();
    for (n, run) in (0..).zip(&runs) {
        old.client.start(ORDER, run, n).await.unwrap();
    }
    for run in &runs {
        old.wait_status(run, Status::Waiting).await;
    }
    old.client.start(ORDER, "in-progress", 99).await.unwrap();
    old.wait_recorded("in-progress", "charge").await;
    let waits = call(&old, "wait list -o json").json();
    let mut waits = waits.as_array().unwrap().iter();
    let wait = waits.find(|wait| wait["run_id"] == "order-0").unwrap();
    let token = wait["token"].as_str().unwrap();
    let to = old.folder().join("backups");
    let first = back_up(&old, &to);
    let second = back_up(&old, &to);
    assert!(
        second["new_bytes"].as_u64() < first["bytes"].as_u64(),
        "{first} {second}"
    );
    load.stop_and_check(&old).await;

    let (_folder, new) = start_restored(3, &to, &[]).await;
    let peers = new.cluster.peers().join(",");
    call(&new, &format!("cluster init --peers {peers}")).exits_with(2, &["--from-restore"]);
    let shown = call(&new, "cluster init --from-restore");
    shown.exits_with(2, &["in-progress", "charge"]);
    assert!(!shown.stdout.contains("order-1"), "{shown:#?}");
    form_restored(&new).await;
    for run in &runs {
        let status = new.client.run_json(run).status().await.unwrap();
        assert_eq!(status, Status::Waiting, "{run}");
    }
    // The same id and input still mean the same run, and tokens that were sent out are still valid.
    let again = new.client.start(ORDER, "order-0", 0).await.unwrap();
    call(&new, &format!("wait resolve {token} --by ada")).exits_with(0, &["Run order-0"]);
    let _worker = orders(&new).await;
    let output = again.result_within(TIMEOUT).await.unwrap();
    assert_eq!(output, "approved: true");
    new.wait_recorded("in-progress", "charge").await;
    let records = new.records();
    assert_eq!(records.count("order-0", "charge"), 0, "it was recorded");
    let attempt = |test: &TestCluster| {
        let records = test.records();
        let attempt = records.of("in-progress", "charge").next().unwrap();
        (attempt.key.clone(), attempt.fence)
    };
    let ((old_key, old_fence), (key, fence)) = (attempt(&old), attempt(&new));
    assert_eq!(key, old_key, "receivers recognize the repeated step");
    assert!(fence > old_fence, "old fences are void");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_steps_that_may_run_again_are_exactly_those_that_were_open() {
    let old = TestCluster::one_node().await;
    let _worker = orders(&old).await;
    for (run, n) in [("ends", 1), ("waits", 2), ("charges", 99)] {
        old.client.start(ORDER, run, n).await.unwrap();
    }
    old.wait_status("ends", Status::Waiting).await;
    old.wait_status("waits", Status::Waiting).await;
    old.client.run(ORDER, "ends").cancel("").await.unwrap();
    old.wait_status("ends", Status::Cancelled).await;
    old.wait_recorded("charges", "charge").await;
    let to = old.folder().join("backups");
    back_up(&old, &to);

    let (_folder, new) = start_restored(1, &to, &[]).await;
    let restored = new.client.restored(wire::RestoredRequest {}).await.unwrap();
    assert_eq!((restored.open_runs, restored.steps_total), (2, 1));
    let step = &restored.steps[0];
    let name = step.step.as_ref().map(|step| step.name.as_str());
    assert_eq!((step.run_id.as_str(), name), ("charges", Some("charge")));
    let answer = |typed: &str| {
        let init = new.holdfast(&["cluster", "init", "--from-restore"]);
        TerminalCommand::start(init).type_text(typed).finish()
    };
    let question = "Is the old cluster stopped, and may 2 runs continue? [y/N]";
    answer("n\n").exits_with(6, &["charges", question, "Nothing was changed"]);
    answer("y\n").exits_with(0, &["Formed cluster"]);

    let drill = documented_drill(&to, &old.folder().join("drill"));
    let typed = tokio::task::block_in_place(|| type_in_shell(&drill));
    typed.exits_with(0, &["is intact", "Formed cluster", "charges", "waits"]);
    assert!(!old.folder().join("drill").exists(), "{typed:#?}");
}

/// The commands in the section of `docs/operate/backup.md` about practising a restore, for this place, folder and free ports.
fn documented_drill(place: &Path, data: &Path) -> String {
    let path = root().join("docs/operate/backup.md");
    let page = fs::read_to_string(path).unwrap();
    let (_, section) = page.split_once("## Practise a restore\n").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();
    let commands = section.lines().filter_map(|line| line.strip_prefix("$ "));
    let commands: Vec<&str> = commands.collect();
    let NodePorts { api, peer, admin } = claim_ports(0, 1).unwrap().nodes[0];
    commands
        .join("\n")
        .replace("s3://backups/orders", &place.display().to_string())
        .replace("/tmp/drill", &data.display().to_string())
        .replace(":7200", &format!(":{api}"))
        .replace(":7201", &format!(":{peer}"))
        .replace(":7202", &format!(":{admin}"))
}

/// Executes commands one after the other, until one fails. Processes in the background end with the shell.
fn type_in_shell(commands: &str) -> CommandOutput {
    let program = Path::new(env!("CARGO_BIN_EXE_holdfast")).parent().unwrap();
    let path = format!("{}:{}", program.display(), std::env::var("PATH").unwrap());
    let script = format!("trap 'kill %1 2>/dev/null || true' EXIT\nset -e\n{commands}");
    let mut shell = Command::new("bash");
    shell.args(["-c", &script]).env("PATH", path);
    shell.envs(WITHOUT_DISK_MARKS);
    CommandOutput::of(&shell.output().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_is_restored_twice_grants_larger_fences_the_second_time() {
    let old = TestCluster::one_node().await;
    let _worker = orders(&old).await;
    old.client.start(ORDER, "in-progress", 99).await.unwrap();
    old.wait_recorded("in-progress", "charge").await;
    call(&old, "key create ada --role admin --grace 1h").exits_with(0, &[]);
    let to = old.folder().join("backups");
    back_up(&old, &to);
    let mut fences = Vec::new();
    for _ in 0..2 {
        let (_folder, new) = start_restored(1, &to, &[]).await;
        form_restored(&new).await;
        call(&new, "key list").exits_with(0, &["ada"]);
        let _worker = orders(&new).await;
        let attempt = new.wait_recorded("in-progress", "charge").await;
        fences.push(attempt.fence);
    }
    assert!(fences[0] < fences[1], "{fences:?}");
}

/// The last entry of each part of the archived log of the first partition.
fn archived_parts(place: &Path) -> Vec<u64> {
    let Ok(clusters) = fs::read_dir(place.join("log")) else {
        return Vec::new();
    };
    let folders = clusters.map(|cluster| cluster.unwrap().path().join("1"));
    let segments = folders.flat_map(|folder| fs::read_dir(folder).into_iter().flatten());
    let last = segments.filter_map(|segment| {
        let name = segment.unwrap().file_name().into_string().unwrap();
        name.split('-').nth(1)?.parse().ok()
    });
    last.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_cluster_makes_backups_on_time_and_archives_its_log_in_few_parts() {
    let test = TestCluster::new().await;
    let _chains = test.worker("chain");
    test.wait_served("chain", 1).await;
    let load = Load::start(&test);
    let to = test.folder().join("backups");
    call(&test, "cluster set backup.every=1s").exits_with(0, &[]);
    call(&test, &format!("cluster set backup.to={}", to.display())).exits_with(0, &[]);
    test.wait_until("the second backup is made", async |_| {
        let backups = fs::read_dir(to.join("backups")).ok()?;
        (backups.count() >= 2).then_some(())
    })
    .await;
    let parts = archived_parts(&to).len();
    assert!(parts < 10, "{parts} parts");
    load.stop_and_check(&test).await;
}

/// Waits until the cluster knows of its first backup.
async fn wait_backed_up(test: &TestCluster) {
    test.wait_until("the first backup is made", async |test| {
        let page = test.cluster.text(1, "/metrics").await.ok()?;
        let mut lines = page.lines();
        let age = lines.find_map(|line| line.strip_prefix("holdfast_backup_age_seconds "))?;
        age.parse::<f64>().ok().filter(|age| age.is_finite())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schedule_archives_the_log_so_that_a_restore_reaches_any_later_time() {
    // The time that a leader needs to take over must not be missing in the times of log entries.
    let slow_leader = ("HOLDFAST_FAILPOINTS", "lead::after-claim=sleep(500)");
    let old = TestCluster::with_env(&[slow_leader]).await;
    let _orders = orders(&old).await;
    let to = old.folder().join("backups");
    call(&old, &format!("cluster set backup.to={}", to.display()))
        .exits_with(0, &["makes backups in"]);
    wait_backed_up(&old).await;
    call(&old, "backup list").exits_with(0, &["test"]);
    old.client.start(ORDER, "before", 1).await.unwrap();
    old.wait_status("before", Status::Waiting).await;
    tokio::time::sleep(Duration::from_millis(50)).await; // clocks of nodes on one machine are that near
    let at = jiff::Timestamp::now().to_string();
    tokio::time::sleep(Duration::from_millis(50)).await;
    old.client.start(ORDER, "after", 2).await.unwrap();
    let status = old
        .client
        .cluster_status(wire::ClusterStatusRequest::default());
    let applied = status.await.unwrap().groups[0].applied;
    old.wait_until("the log is archived", async |_| {
        let last = archived_parts(&to).into_iter().max();
        (last >= Some(applied)).then_some(())
    })
    .await;

    let (_folder, everything) = start_restored(1, &to, &[]).await;
    form_restored(&everything).await;
    for run in ["before", "after"] {
        everything.client.run_json(run).status().await.unwrap();
    }
    let (_folder, earlier) = start_restored(1, &to, &["--at", &at]).await;
    form_restored(&earlier).await;
    earlier.client.run_json("before").status().await.unwrap();
    call(&earlier, "run show after").exits_with(3, &[]);
    let too_early = tempfile::tempdir().unwrap();
    restore(&to, too_early.path(), &["--at", "2020-01-01T00:00:00Z"])
        .exits_with(1, &["old enough", "--at"]);
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
async fn a_node_that_has_a_folder_of_its_own_instead_of_the_shared_one_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let [shared, own, started_in, program] =
        ["shared", "own", "started-in", "node"].map(|name| folder.path().join(name));
    for node in [&shared, &own] {
        fs::create_dir_all(node.join("backups")).unwrap();
        fs::create_dir_all(node.join("other")).unwrap();
    }
    // Below /proc/self/cwd, each node sees the folder in which it was started.
    let script = format!(
        "#!/bin/sh\ncd \"$(cat {})\" && exec {} \"$@\"\n",
        started_in.display(),
        env!("CARGO_BIN_EXE_holdfast")
    );
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(&started_in, shared.display().to_string()).unwrap();
    let options = ClusterOptions {
        program: &program,
        ..ClusterOptions::default()
    };
    let test = TestCluster::start(options).await;
    call(&test, "cluster set backup.to=/proc/self/cwd/backups").exits_with(0, &[]);
    wait_backed_up(&test).await;

    fs::write(&started_in, own.display().to_string()).unwrap();
    test.cluster.node(1).kill9().unwrap();
    test.cluster.node(1).restart().unwrap();
    test.wait_until("the node reports that it lacks the backup", async |test| {
        let metrics = test.cluster.text(1, "/metrics").await.ok()?;
        let log = test.cluster.node(1).log_tail(200);
        let is_reported = metrics.contains("\nholdfast_backup_place_failed 1");
        (is_reported && log.contains("a folder of its own there")).then_some(())
    })
    .await;
    call(&test, "cluster set backup.to=/proc/self/cwd/other")
        .exits_with(2, &["backup.to: node ", "a folder of its own there"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_place_is_tried_before_it_is_set_and_a_schedule_that_loses_it_counts_its_failures() {
    let test = TestCluster::one_node().await;
    let (file, to) = (test.folder().join("file"), test.folder().join("backups"));
    fs::write(&file, "").unwrap();
    let set = |to: &Path| call(&test, &format!("cluster set backup.to={}", to.display()));
    let inside_file = file.join("backups");
    set(&inside_file).exits_with(2, &["backup.to: creating the folder", "file/backups"]);
    let settings = call(&test, "cluster settings");
    settings.exits_with(0, &["backup.to"]);
    assert!(!settings.stdout.contains("file/backups"), "{settings:?}");

    let inside_data = test.cluster.data(1).join("backups");
    set(&inside_data).exits_with(2, &["backup.to: ", "inside the data folder of this node"]);
    let create = format!("backup create --to {}", inside_data.display());
    call(&test, &create).exits_with(2, &["inside the data folder of this node"]);
    assert!(!inside_data.exists());

    set(&to).exits_with(0, &["makes backups in"]);
    fs::rename(&to, test.folder().join("unmounted")).unwrap();
    // Otherwise the backup would be on the disk below, and hidden once the right one is mounted.
    call(&test, "backup create").exits_with(2, &["has no folder", "mount the folder"]);
    assert!(!to.exists());
    fs::write(&to, "").unwrap();
    test.wait_until("a failure is counted", async |test| {
        let page = test.cluster.text(1, "/metrics").await.ok()?;
        let mut lines = page.lines();
        let name = "holdfast_backup_failures_total ";
        let failures = lines.find_map(|line| line.strip_prefix(name))?;
        (failures.parse::<u64>().ok()? > 0).then_some(())
    })
    .await;
    let warning = "node 1 cannot make backups: this node has no folder";
    call(&test, "cluster status").exits_with(0, &[warning]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_warns_if_an_empty_folder_takes_the_place_of_the_backups() {
    let test = TestCluster::one_node().await;
    let to = test.folder().join("backups");
    call(&test, &format!("cluster set backup.to={}", to.display())).exits_with(0, &[]);
    wait_backed_up(&test).await;
    let warns = |test: &TestCluster| {
        call(test, "cluster status -o json")
            .stdout
            .contains("backup_failing")
    };
    assert!(!warns(&test));
    fs::rename(&to, test.folder().join("unmounted")).unwrap();
    fs::create_dir_all(&to).unwrap();
    test.wait_until("the status warns", async |test| warns(test).then_some(()))
        .await;
    call(&test, "cluster status").exits_with(0, &["mount the folder"]);
}

/// The files of the newest backup with their names in the database.
fn stored_files(place: &Path) -> Vec<(String, PathBuf)> {
    let manifests = fs::read_dir(place.join("backups")).unwrap();
    let manifest = manifests.map(|file| file.unwrap().path()).max().unwrap();
    let text = fs::read_to_string(&manifest).unwrap();
    let (_, body) = text.split_once('\n').unwrap();
    let body: Value = serde_json::from_str(body).unwrap();
    let files = body["files"].as_array().unwrap().iter();
    let mut files: Vec<(String, PathBuf)> = files
        .map(|file| {
            let object = file["sha256"].as_str().unwrap();
            let name = file["name"].as_str().unwrap().to_owned();
            (name, place.join("files").join(object))
        })
        .collect();
    files.push(("manifest".to_owned(), manifest));
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn one_changed_byte_in_any_kind_of_file_is_found_and_nothing_is_restored_from_it() {
    let test = TestCluster::one_node().await;
    let _orders = orders(&test).await;
    test.client.start(ORDER, "order-1", 1).await.unwrap();
    let to = test.folder().join("backups");
    back_up(&test, &to);
    let verify = format!("backup verify --from {}", to.display());
    call(&test, &verify).exits_with(0, &["is intact"]);
    let files = stored_files(&to);
    for kind in [".sst", "CURRENT", "MANIFEST", "OPTIONS", "manifest"] {
        let file = files.iter().find(|(name, _)| name.contains(kind));
        let (_, path) = file.unwrap_or_else(|| panic!("no {kind} in {files:?}"));
        let intact = fs::read(path).unwrap();
        let mut damaged = intact.clone();
        let middle = damaged.len() / 2;
        damaged[middle] ^= 1;
        fs::write(path, damaged).unwrap();
        let is_listed = kind != "manifest";
        let remedy = if is_listed {
            "`holdfast backup create` stores this file again"
        } else {
            "holdfast backup list"
        };
        call(&test, &verify).exits_with(1, &["damaged", remedy]);
        let list = call(&test, &format!("backup list --from {}", to.display()));
        assert_eq!(list.code == Some(0), is_listed, "{list:#?}");
        let data = tempfile::tempdir().unwrap();
        restore(&to, data.path(), &[]).exits_with(1, &["damaged"]);
        assert!(!data.path().join("state").exists(), "{kind}");
        fs::write(path, intact).unwrap();
    }
    call(&test, &verify).exits_with(0, &["is intact"]);
    // The next backup stores a missing file again.
    let shared = files.iter().find(|(name, _)| name.contains(".sst"));
    fs::remove_file(&shared.unwrap().1).unwrap();
    let next = back_up(&test, &to);
    let id = next["id"].as_str().unwrap();
    call(&test, &format!("{verify} --backup {id}")).exits_with(0, &["is intact"]);
}

/// Flips a bit in the rows of a table, and returns its content before.
fn damage_table(table: &Path) -> Vec<u8> {
    let intact = fs::read(table).unwrap();
    let mut damaged = intact.clone();
    damaged[0] ^= 1;
    fs::write(table, damaged).unwrap();
    intact
}

/// A table of the only backup in this place.
fn stored_table(place: &Path) -> PathBuf {
    let mut files = stored_files(place).into_iter();
    files.find(|(name, _)| name.contains(".sst")).unwrap().1
}

#[tokio::test(flavor = "multi_thread")]
async fn a_requested_backup_can_be_restored_although_a_file_that_it_shares_was_damaged() {
    let test = TestCluster::one_node().await;
    let to = test.folder().join("backups");
    let first = back_up(&test, &to);
    damage_table(&stored_table(&to));
    let second = back_up(&test, &to);
    for backup in [second, first] {
        let (id, data) = (backup["id"].as_str().unwrap(), tempfile::tempdir().unwrap());
        restore(&to, data.path(), &["--backup", id]).exits_with(0, &["Restored backup"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_damaged_table_refuses_a_requested_backup() {
    let test = TestCluster::one_node().await;
    let _orders = orders(&test).await;
    // The rows of these runs fill many blocks, and a backup needs only the first and the last to describe itself.
    for number in 0..200 {
        let id = format!("order-{number}");
        test.client.start(ORDER, id.as_str(), 1).await.unwrap();
    }
    back_up(&test, &test.folder().join("first")); // writes the rows to a table
    let files = fs::read_dir(test.cluster.data(1).join("state")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    let tables = files.filter(|path| path.extension().is_some_and(|end| end == "sst"));
    let table = tables
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap();
    let file = fs::File::options().write(true).open(&table).unwrap();
    file.write_all_at(b"damage", file.metadata().unwrap().len() / 3)
        .unwrap();
    let create = format!(
        "backup create --to {}",
        test.folder().join("second").display()
    );
    call(&test, &create).exits_with(1, &["the state of this node is damaged"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn scheduled_backups_write_a_damaged_file_that_they_share_again_within_a_day() {
    let folder = tempfile::tempdir().unwrap();
    let (clocks, to) = (folder.path().join("clocks"), folder.path().join("backups"));
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        env: &[
            ("HOLDFAST_CHAOS_CLOCK", clocks.to_str().unwrap()),
            ("HOLDFAST_RAFT__KEEP_AGE", "7d"), // or a compaction replaces the shared file
        ],
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let first = back_up(&test, &to);
    let shared = stored_table(&to);
    let intact = damage_table(&shared);
    call(&test, &format!("cluster set backup.to={}", to.display())).exits_with(0, &[]);

    fs::write(&clocks, "wall_offset_ms=90000000").unwrap(); // 25 hours
    accept_clocks(&test).await;
    test.wait_until("the file is written again", async |_| {
        (fs::read(&shared).unwrap() == intact).then_some(())
    })
    .await;
    let id = first["id"].as_str().unwrap();
    let verify = format!("backup verify --from {} --backup {id}", to.display());
    call(&test, &verify).exits_with(0, &["is intact"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_makes_backups_and_one_that_is_down_leaves_none() {
    let test = TestCluster::new().await;
    let to = test.folder().join("backups");
    let create = |node: u16| format!("backup create --to {} --node {node}", to.display());
    for node in test.cluster.ids() {
        let made = call(&test, &format!("{} -o json", create(node)));
        assert_eq!(made.exits_with(0, &[]).json()["node"], node);
    }
    call(&test, &create(9)).exits_with(2, &["no node 9", "holdfast cluster status"]);
    test.cluster.node(2).kill9().unwrap();
    call(&test, &create(2)).exits_with(7, &["node 2 is down", "start it, or choose another node"]);
    let listed = call(
        &test,
        &format!("backup list --from {} -o json", to.display()),
    );
    let listed = listed.exits_with(0, &[]).json();
    assert_eq!(listed.as_array().unwrap().len(), 3, "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_refusal_names_the_reason_and_the_next_step() {
    let test = TestCluster::new().await;
    let to = test.folder().join("backups");
    back_up(&test, &to);
    let create = |to: &Path| format!("backup create --to {}", to.display());

    let used = test.cluster.data(1);
    restore(&to, &used, &[]).exits_with(1, &["is not empty", "empty folder"]);
    restore(&to, &used, &["--if-empty"]).exits_with(0, &["Nothing was restored"]);
    let other = TestCluster::one_node().await;
    call(&other, &create(&to)).exits_with(2, &["another cluster", "folder of its own"]);
    call(&test, &create(test.folder())).exits_with(2, &["other files", "empty folder"]);
    let nothing = tempfile::tempdir().unwrap();
    let verify = format!("backup verify --from {}", nothing.path().display());
    call(&test, &verify).exits_with(1, &["no backup", "backup create"]);

    let (_, manifest) = stored_files(&to).pop().unwrap();
    let text = fs::read_to_string(&manifest).unwrap();
    let newer = text.replacen("holdfast-backup 1 ", "holdfast-backup 9 ", 1);
    fs::write(&manifest, newer).unwrap();
    restore(&to, nothing.path(), &[]).exits_with(1, &["format 9", "use the release"]);
    fs::write(&manifest, text).unwrap();

    let mut without_keys = holdfast(&["backup", "list", "--from", "s3://backups/orders"]);
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        without_keys.env_remove(name);
    }
    CommandOutput::of(&without_keys.output().unwrap()).exits_with(
        1,
        &["AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are missing"],
    );
    let file = nothing.path().join("credentials");
    without_keys.env("HOLDFAST_BACKUP__CREDENTIALS", file);
    CommandOutput::of(&without_keys.output().unwrap())
        .exits_with(1, &["reading the credentials file", "check the path"]);

    for id in [2, 3] {
        test.cluster.node(id).kill9().unwrap();
    }
    let alone = format!("{} --node 1", create(&to));
    call(&test, &alone).exits_with(7, &["no quorum", "cluster status"]);
}
