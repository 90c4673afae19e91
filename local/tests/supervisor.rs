//! Tests of process supervision with small shell commands as processes.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use holdfast_local::cluster::{
    Cluster, ClusterError, ClusterSpec, Process, ProcessError, ProcessSpec,
};
use holdfast_local::procfs::Stat;

const TIMEOUT: Duration = Duration::from_secs(10);

fn shell(folder: &Path, script: &str) -> Process {
    Process::start(ProcessSpec::new("sh", "sh", folder.join("sh.log")).args(["-c", script]))
        .unwrap()
}

/// The state letter in `/proc/PID/stat`; `None` if there is no such process.
fn state(pid: u32) -> Option<char> {
    Stat::of(pid).map(|stat| stat.state)
}

fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "not within {TIMEOUT:?}: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
fn a_killed_process_has_exited_when_the_call_returns_and_can_be_restarted() {
    let folder = tempfile::tempdir().unwrap();
    let process = shell(folder.path(), "echo up $WHO; exec sleep 600");
    let first = process.pid().unwrap();
    assert!(
        matches!(process.restart(), Err(ProcessError::StillRunning { pid, .. }) if pid == first)
    );
    process.kill9().unwrap();
    assert_eq!(state(first), None);
    assert!(!process.is_running() && !process.exited_unexpectedly());
    assert!(matches!(
        process.kill9(),
        Err(ProcessError::NotRunning { .. })
    ));
    process.set_env("WHO", Some("again"));
    process.restart().unwrap();
    assert_ne!(process.pid(), Some(first));
    wait_until("both starts in one log", || {
        process.log_tail(2).ends_with("up again")
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
fn a_process_is_paused_and_resumed() {
    let folder = tempfile::tempdir().unwrap();
    let process = shell(folder.path(), "exec sleep 600");
    let pid = process.pid().unwrap();
    process.pause().unwrap();
    wait_until("stopped", || state(pid) == Some('T'));
    assert!(process.is_running());
    process.resume().unwrap();
    wait_until("goes on", || state(pid) == Some('S'));
}

#[tokio::test]
async fn stop_lets_even_a_paused_process_handle_sigterm() {
    let folder = tempfile::tempdir().unwrap();
    let process = shell(
        folder.path(),
        "trap 'echo bye; exit 3' TERM; echo up; while :; do sleep 0.01; done",
    );
    wait_until("up", || process.log_tail(1) == "up");
    process.pause().unwrap();
    assert_eq!(process.stop(TIMEOUT).await.unwrap().code(), Some(3));
    assert_eq!(process.log_tail(1), "bye");
}

#[tokio::test]
async fn a_process_that_ignores_sigterm_is_killed_and_reported() {
    let folder = tempfile::tempdir().unwrap();
    let process = shell(
        folder.path(),
        "trap '' TERM; echo up; while :; do sleep 0.01; done",
    );
    wait_until("up", || process.log_tail(1) == "up");
    let outcome = process.stop(Duration::from_millis(100)).await;
    assert!(
        matches!(outcome, Err(ProcessError::DidNotEnd { .. })),
        "{outcome:?}"
    );
    assert!(!process.is_running());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
fn a_dropped_process_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    let process = shell(folder.path(), "exec sleep 600");
    let pid = process.pid().unwrap();
    drop(process);
    assert_eq!(state(pid), None);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
fn a_killed_script_takes_its_programs_with_it() {
    let folder = tempfile::tempdir().unwrap();
    let script = shell(folder.path(), "sleep 600 & echo $!; wait");
    wait_until("the pid of the program", || !script.log_tail(1).is_empty());
    let program: u32 = script.log_tail(1).parse().unwrap();
    assert!(state(program).is_some());
    script.kill9().unwrap();
    // In a container, init may leave a zombie.
    wait_until("the program is gone", || {
        matches!(state(program), None | Some('Z'))
    });
}

#[test]
fn a_process_survives_the_thread_that_started_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_path_buf();
    let process = std::thread::spawn(move || shell(&path, "exec sleep 600"))
        .join()
        .unwrap();
    std::thread::sleep(Duration::from_millis(100)); // The death signal of a thread would come at once.
    assert!(process.is_running());
}

/// Not a test of its own: the next test runs it as a separate process, which it kills.
#[test]
#[ignore = "run by children_die_with_a_killed_parent"]
fn helper_parent() {
    let folder = std::env::var("HELPER_FOLDER").unwrap();
    let process = shell(Path::new(&folder), "exec sleep 600");
    std::fs::write(
        format!("{folder}/pid.part"),
        process.pid().unwrap().to_string(),
    )
    .unwrap();
    std::fs::rename(format!("{folder}/pid.part"), format!("{folder}/pid")).unwrap();
    std::thread::sleep(Duration::from_mins(1));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
fn children_die_with_a_killed_parent() {
    let folder = tempfile::tempdir().unwrap();
    let mut parent = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "helper_parent", "--ignored"])
        .env("HELPER_FOLDER", folder.path())
        .spawn()
        .unwrap();
    let pid_file = folder.path().join("pid");
    wait_until("the child's pid", || pid_file.exists());
    let child: u32 = std::fs::read_to_string(pid_file).unwrap().parse().unwrap();
    assert!(state(child).is_some());
    parent.kill().unwrap();
    parent.wait().unwrap();
    // In a container, init may leave a zombie.
    wait_until("the child is gone", || {
        matches!(state(child), None | Some('Z'))
    });
}

#[test]
fn a_missing_program_is_named_in_the_error() {
    let folder = tempfile::tempdir().unwrap();
    let spec = ProcessSpec::new("n1", "/nowhere/holdfast", folder.path().join("n1.log"));
    let error = Process::start(spec).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("cannot start n1 (/nowhere/holdfast)"),
        "{error}"
    );
}

#[tokio::test]
async fn a_node_that_exits_at_its_start_is_reported_at_once_with_its_log() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("refuses");
    std::fs::write(
        &program,
        "#!/bin/sh\necho \"no: $1 $HOLDFAST_NODE__ID\"; exit 1\n",
    )
    .unwrap();
    Command::new("chmod")
        .arg("+x")
        .arg(&program)
        .status()
        .unwrap();
    let spec = ClusterSpec::new(&program, folder.path().join("data")).nodes(2);
    let cluster = Cluster::start(spec).unwrap();
    let began = Instant::now();
    let error = cluster.wait_live(TIMEOUT).await.unwrap_err();
    assert!(
        matches!(&error, ClusterError::Exited { node, tail, .. } if node == "n1" && tail == "no: serve 1"),
        "{error}"
    );
    assert!(began.elapsed() < TIMEOUT);
    assert_eq!(cluster.endpoints().len(), 2);
}
