//! Records what a node does to its disk, with `strace`.
//!
//! A small cluster has a small load, and one of its nodes is killed and restarted. Each
//! acknowledgement is written down with its time, so a disk that is cut later has to contain it.
//! The traced process is the direct child (`strace -D`): signals reach the node, and `strace` ends
//! with it.

use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::future::LocalBoxFuture;
use holdfast::{Client, Cx, Fail, Step, Worker, Workflow, wire};
use serde::{Deserialize, Serialize};

use holdfast_local::cluster::{Cluster, ClusterError, ClusterSpec};

const NOTE: Workflow<u32, u32> = Workflow::new("images-note");
const WRITE: Step<u32, u32> = Step::new("images-write");
/// The node that is traced.
pub const TRACED: u16 = 1;
/// All calls that change a disk or wait for it.
const CALLS: &str = "openat,write,pwrite64,writev,pwritev,fsync,fdatasync,sync_file_range,rename,renameat,renameat2,\
                     ftruncate,truncate,fallocate,unlink,unlinkat,link,linkat,mkdir,mkdirat,rmdir";
/// Runs that are started at the same time.
const CONCURRENT_RUNS: usize = 4;
/// A node flushes its state and purges its log at this interval.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(5_500);
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Clone)]
pub struct Plan {
    /// The `holdfast` binary.
    pub program: PathBuf,
    pub folder: PathBuf,
    pub nodes: u16,
    /// How often the traced node is started.
    pub lives: u32,
    /// How many runs are started in each life of the node.
    pub runs: u32,
}

/// The acknowledgement of a start.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Ack {
    /// When it arrived, in seconds of the wall clock.
    pub at: f64,
    pub group: u32,
    pub index: u64,
    pub run: String,
}

/// Describes the traces and acknowledgements in a folder.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Recording {
    /// The id of the traced node.
    pub node: u64,
    /// The absolute path of the traced node's data folder.
    pub data: PathBuf,
    /// The number of nodes. Only with a single node must its disk have everything that was
    /// acknowledged.
    pub nodes: u16,
}

#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("cannot trace on this machine: {0}")]
    NoTracer(String),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("the load failed: {0}")]
    Load(String),
    #[error("cannot write the recording: {0}")]
    Io(#[from] io::Error),
}

fn load_error(cause: impl std::fmt::Display) -> RecordError {
    RecordError::Load(cause.to_string())
}

/// Checks that `strace` is installed and may trace.
pub fn can_trace() -> Result<(), RecordError> {
    let output = Command::new("strace")
        .args(["-f", "-DD", "-o", "/dev/null", "true"])
        .output()
        .map_err(|cause| {
            RecordError::NoTracer(format!("strace does not start ({cause}); is it installed?"))
        })?;
    if output.status.success() {
        return Ok(());
    }
    let problem = String::from_utf8_lossy(&output.stderr);
    Err(RecordError::NoTracer(format!(
        "strace may not trace ({})",
        problem.trim()
    )))
}

/// Records what one node of a small cluster does to its disk.
///
/// The future is boxed, because the unit tests would compile a public async function with everything that it calls.
pub fn record(plan: &Plan) -> LocalBoxFuture<'_, Result<Recording, RecordError>> {
    Box::pin(trace_cluster(plan))
}

async fn trace_cluster(plan: &Plan) -> Result<Recording, RecordError> {
    can_trace()?;
    std::fs::create_dir_all(&plan.folder)?;
    let folder = plan.folder.canonicalize()?;
    let program = write_wrapper(&plan.program.canonicalize()?, &folder)?;
    let spec = ClusterSpec::new(program, &folder)
        .nodes(plan.nodes)
        // Small numbers, so that even a short trace shows a flush of the state and a purge of the
        // log.
        .env("HOLDFAST_RAFT__SNAPSHOT_ENTRIES", "40")
        .env("HOLDFAST_RAFT__KEEP_ENTRIES", "20");
    let cluster = Cluster::start(spec)?;
    cluster.wait_live(TIMEOUT).await?;
    let client = form_cluster(&cluster).await?;
    let worker = tokio::spawn(
        Worker::new(&client, "images")
            .workflow(NOTE, note)
            .step(WRITE, async |_, number: u32| Ok(number + 1))
            .run(),
    );
    wait_for_worker(&client).await?;
    let mut acks = std::fs::File::create(folder.join("acks.jsonl"))?;
    for life in 0..plan.lives {
        if life > 0 {
            cluster.node(TRACED).restart().map_err(ClusterError::from)?;
            cluster.wait_ready(TIMEOUT).await?;
        }
        let half = plan.runs / 2;
        start_runs(&client, life, 0..half, &mut acks).await?;
        if !life.is_multiple_of(2) {
            // The node flushes its state in the first interval and purges its log in the second.
            tokio::time::sleep(UPKEEP_INTERVAL * 2).await;
        }
        start_runs(&client, life, half..plan.runs, &mut acks).await?;
        stop_traced_node(&cluster, life).await?;
        wait_for_trace(&folder, life).await?;
    }
    worker.abort();
    drop(worker.await); // always an error, because the task was aborted
    let recording = Recording {
        node: u64::from(TRACED),
        data: cluster.data(TRACED),
        nodes: plan.nodes,
    };
    cluster.stop(TIMEOUT).await?;
    let text = serde_json::to_string(&recording).map_err(io::Error::other)?;
    std::fs::write(folder.join("recording.json"), text)?;
    Ok(recording)
}

/// Writes a script that starts `holdfast`, with `strace` if it is the traced node.
///
/// With `-DD`, the tracer has a process group of its own. So it survives the kill of the node's group, and writes the end.
fn write_wrapper(program: &Path, folder: &Path) -> io::Result<PathBuf> {
    let (program, here) = (program.display(), folder.display());
    let script = format!(
        "#!/bin/sh\n\
         [ \"$HOLDFAST_NODE__ID\" = {TRACED} ] || exec '{program}' \"$@\"\n\
         life=$(ls '{here}' | grep -c '^trace[.]')\n\
         exec strace -DD -f -ttt -T -y -xx -s 4194304 --seccomp-bpf -e trace={CALLS} -o '{here}/trace.'$life '{program}' \"$@\"\n"
    );
    let path = folder.join("traced");
    std::fs::write(&path, script)?;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755))?;
    Ok(path)
}

async fn form_cluster(cluster: &Cluster) -> Result<Client, RecordError> {
    let client = Client::connect(&cluster.endpoints())
        .await
        .map_err(load_error)?;
    let members = cluster.peers().into_iter().map(|peer| wire::InitMember {
        peer,
        ..Default::default()
    });
    let request = wire::InitRequest {
        name: "images".to_owned(),
        partitions: 1,
        members: members.collect(),
        abandon: false,
    };
    client.cluster_init(request).await.map_err(load_error)?;
    cluster.wait_ready(TIMEOUT).await?;
    Ok(client)
}

async fn note(cx: Cx, number: u32) -> Result<u32, Fail> {
    let first = cx.step(WRITE, number).await?;
    Ok(cx.step(WRITE, first).await?)
}

async fn wait_for_worker(client: &Client) -> Result<(), RecordError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let response = client.list_workflows(wire::ListWorkflowsRequest {}).await;
        if response.is_ok_and(|response| !response.workflows.is_empty()) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(load_error("the worker did not attach in time"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Starts runs, a few at a time, and waits for their results. The log position of each start is an
/// acknowledgement.
async fn start_runs(
    client: &Client,
    life: u32,
    runs: Range<u32>,
    acks: &mut std::fs::File,
) -> Result<(), RecordError> {
    for first in runs.clone().step_by(CONCURRENT_RUNS) {
        let mut starts = tokio::task::JoinSet::new();
        for number in (first..runs.end).take(CONCURRENT_RUNS) {
            let client = client.clone();
            starts.spawn(async move {
                let id = format!("note-{life}-{number}");
                let (run, reply) = client.start(NOTE, &id, number).send().await?;
                Ok::<_, holdfast::ClientError>((run, reply.position, wall_clock()))
            });
        }
        let mut last = None;
        while let Some(started) = starts.join_next().await {
            let (run, position, at) = started.map_err(load_error)?.map_err(load_error)?;
            let position = position.ok_or_else(|| load_error("a reply has no log position"))?;
            let ack = Ack {
                at,
                group: position.group,
                index: position.index,
                run: run.id().to_owned(),
            };
            let line = serde_json::to_string(&ack).map_err(io::Error::other)?;
            writeln!(acks, "{line}")?;
            last = Some(run);
        }
        if let Some(run) = last {
            run.result_within(TIMEOUT).await.map_err(load_error)?;
        }
    }
    Ok(())
}

/// Seconds since 1970.
fn wall_clock() -> f64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
    elapsed.map_or(0.0, |elapsed| elapsed.as_secs_f64())
}

/// Kills the node every other time. In between it stops in an orderly way, which flushes its state.
async fn stop_traced_node(cluster: &Cluster, life: u32) -> Result<(), RecordError> {
    let node = cluster.node(TRACED);
    if life.is_multiple_of(2) {
        node.kill9().map_err(ClusterError::from)?;
    } else {
        node.stop(TIMEOUT).await.map_err(ClusterError::from)?;
    }
    Ok(())
}

/// Waits until `strace` has written the end of the process.
async fn wait_for_trace(folder: &Path, life: u32) -> Result<(), RecordError> {
    let path = folder.join(format!("trace.{life}"));
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let text = std::fs::read(&path)?;
        let last_line = text.trim_ascii_end().rsplit(|byte| *byte == b'\n').next();
        let first_pid = text.split(|byte| *byte == b' ').next();
        if let (Some(last_line), Some(pid)) = (last_line, first_pid)
            && last_line.starts_with(pid)
            && last_line.ends_with(b"+++")
        {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let path = path.display();
            return Err(load_error(format!("the trace {path} has no end")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Recording {
    /// Reads the description that [`record`] left in a folder.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let text = std::fs::read_to_string(folder.join("recording.json"))?;
        serde_json::from_str(&text).map_err(io::Error::other)
    }

    /// Reads the acknowledgements in time order.
    pub fn acks(folder: &Path) -> io::Result<Vec<Ack>> {
        let text = std::fs::read_to_string(folder.join("acks.jsonl"))?;
        let parsed = text.lines().map(serde_json::from_str::<Ack>);
        let mut acks: Vec<Ack> = parsed.collect::<Result<_, _>>().map_err(io::Error::other)?;
        acks.sort_by(|one, other| one.at.total_cmp(&other.at));
        Ok(acks)
    }

    /// Reads the trace of each start of the node, in order.
    pub fn traces(folder: &Path) -> io::Result<Vec<String>> {
        let mut traces = Vec::new();
        loop {
            let path = folder.join(format!("trace.{}", traces.len()));
            if !path.exists() && !traces.is_empty() {
                return Ok(traces);
            }
            traces.push(std::fs::read_to_string(path)?);
        }
    }
}
