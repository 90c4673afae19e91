//! Samples the processes and groups once a second, and records when the harness itself did not run.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use holdfast_local::procfs::Stat;
use holdfast_proto::v1::ClusterStatusReply;
use tokio::io::AsyncWriteExt as _;

use super::{Member, Testbed};
use crate::clock::monotonic_ns;
use crate::records::{HEALTH, HealthSample};

const INTERVAL: Duration = Duration::from_secs(1);
const STATUS_TIMEOUT: Duration = Duration::from_millis(800);
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const STALL_MIN: Duration = Duration::from_millis(100);
/// The unit of sizes in `/proc/PID/statm`.
const PAGE_KIB: u64 = 4;

/// Writes samples until the task is aborted. On a system without `/proc` the files stay empty.
pub(super) async fn sample(testbed: Arc<Testbed>) -> io::Result<()> {
    let create = |name: &str| tokio::fs::File::create(testbed.store.path(name));
    let mut cpu_file = create("cpu.csv").await?;
    let mut memory_file = create("rss.csv").await?;
    let mut groups_file = create("groups.csv").await?;
    let mut health_file = create(HEALTH).await?;
    cpu_file.write_all(b"t,process,cpu_ms\n").await?;
    memory_file.write_all(b"t,process,rss_kib\n").await?;
    groups_file
        .write_all(b"t,node,group,leader,term,committed,applied,open_runs,without_wake_source\n")
        .await?;
    let mut interval = tokio::time::interval(INTERVAL);
    loop {
        interval.tick().await;
        let (cpu, memory) = process_rows(&testbed);
        cpu_file.write_all(cpu.as_bytes()).await?;
        memory_file.write_all(memory.as_bytes()).await?;
        let answers = join_all(testbed.members().iter().map(|member| ask(member))).await;
        groups_file
            .write_all(group_rows(&testbed, &answers).as_bytes())
            .await?;
        for answer in &answers {
            let line = serde_json::to_string(&answer.health())? + "\n";
            health_file.write_all(line.as_bytes()).await?;
        }
    }
}

/// Records when a timer of this process fires late, until the task is aborted. Then the timeouts of clients are late as
/// well.
pub(super) async fn record_stalls(testbed: Arc<Testbed>) -> io::Result<()> {
    loop {
        let due = monotonic_ns() + nanoseconds(STALL_CHECK_INTERVAL);
        tokio::time::sleep(STALL_CHECK_INTERVAL).await;
        let now = monotonic_ns();
        if now > due + nanoseconds(STALL_MIN) {
            testbed.stalls.lock().push((due, now));
        }
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn process_rows(testbed: &Testbed) -> (String, String) {
    let members = testbed.members().into_iter();
    let members = members.map(|member| (member.name.clone(), member.process.pid()));
    let workers = testbed.workers().into_iter();
    let workers = workers.map(|worker| (worker.name().to_string(), worker.pid()));
    let (t, mut cpu, mut memory) = (monotonic_ns(), String::new(), String::new());
    for (name, pid) in members.chain(workers) {
        if let Some((cpu_ms, memory_kib)) = pid.and_then(usage_of) {
            // Writing to a string cannot fail.
            let _ = writeln!(cpu, "{t},{name},{cpu_ms}");
            let _ = writeln!(memory, "{t},{name},{memory_kib}");
        }
    }
    (cpu, memory)
}

/// CPU time in milliseconds and resident memory in KiB.
fn usage_of(pid: u32) -> Option<(u128, u64)> {
    let statm = fs::read_to_string(format!("/proc/{pid}/statm")).ok()?;
    let pages: u64 = statm.split(' ').nth(1)?.parse().ok()?;
    Some((Stat::of(pid)?.cpu_time.as_millis(), pages * PAGE_KIB))
}

struct Answer {
    node: String,
    is_ready: bool,
    status: Option<ClusterStatusReply>,
}

async fn ask(member: &Member) -> Answer {
    let readiness = tokio::time::timeout(STATUS_TIMEOUT, member.answers_ok("/readyz"));
    let (readiness, status) = tokio::join!(readiness, member.client.status(STATUS_TIMEOUT));
    Answer {
        node: member.name.clone(),
        is_ready: readiness == Ok(true),
        status: status.into_iter().next(),
    }
}

impl Answer {
    fn health(&self) -> HealthSample {
        let nodes = self.status.iter().flat_map(|status| &status.nodes);
        let slow = nodes
            .filter(|node| node.slowness.is_some())
            .map(|node| node.node);
        let groups = self.status.iter().flat_map(|status| &status.groups);
        let down = groups
            .flat_map(|group| &group.replicas)
            .filter(|replica| replica.up == Some(false));
        HealthSample {
            t: monotonic_ns(),
            node: self.node.clone(),
            is_ready: self.is_ready,
            may_fail: self.status.as_ref().map(|status| status.may_fail),
            troubled: slow.chain(down.map(|replica| replica.node)).collect(),
        }
    }
}

fn group_rows(testbed: &Testbed, answers: &[Answer]) -> String {
    let (t, mut rows) = (monotonic_ns(), String::new());
    for Answer { node, status, .. } in answers {
        // A node that is down or paused has no row.
        for state in status.iter().flat_map(|status| &status.groups) {
            let without_wake_source = state.runs_without_wake_source;
            let _ = writeln!(
                rows,
                "{t},{node},{},{},{},{},{},{},{without_wake_source}",
                state.group,
                state.leader,
                state.term,
                state.committed,
                state.applied,
                state.open_runs
            );
            if without_wake_source > 0 {
                testbed.report_violation(&format!(
                    "W1: {node} has {without_wake_source} runs in group {} that nothing will wake",
                    state.group
                ));
            }
        }
    }
    rows
}
