//! Delays or fails the system calls of a running node with strace, so that a part of it hangs while the rest works.
//!
//! This works with every build of the server. It needs Linux, and the right to trace the process.

use std::time::{Duration, Instant};
use std::{fs, io};

use super::process::{Process, ProcessSpec};

const ATTACH_TIMEOUT: Duration = Duration::from_secs(5);
const DETACH_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A hang ends when strace detaches, and at the latest after ten minutes.
const HANG: &str = "delay_enter=600000000";
const SYNCS: &str = "fsync,fdatasync";

/// What happens to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hindrance {
    /// All syncs but the first of each thread fail.
    FailingSyncs,
    SlowSyncs(Duration),
    /// The sync of the log does not return.
    HangingDisk,
    /// The threads that apply entries stop at their next read or write.
    HangingState,
    /// The threads of the API stop at their next use of a socket.
    HangingApi,
    /// Standard error takes no more lines.
    HangingStderr,
}

impl Hindrance {
    /// How the names of the affected threads begin. `None` stands for all, including those that start later.
    fn threads(self) -> Option<&'static str> {
        match self {
            Self::FailingSyncs | Self::SlowSyncs(_) => None,
            Self::HangingDisk => Some("log-io"),
            Self::HangingState => Some("state-"),
            Self::HangingApi => Some("holdfast-api"),
            Self::HangingStderr => Some("stderr"),
        }
    }

    /// The system calls, and what strace does to them.
    fn injection(self) -> (&'static str, String) {
        match self {
            Self::FailingSyncs => (SYNCS, "error=EIO:when=2+".to_owned()),
            Self::SlowSyncs(delay) => (SYNCS, format!("delay_enter={}", delay.as_micros())),
            Self::HangingDisk => (SYNCS, HANG.to_owned()),
            Self::HangingState => ("pread64,write", HANG.to_owned()),
            Self::HangingApi => ("accept4,recvfrom,sendto,writev", HANG.to_owned()),
            Self::HangingStderr => ("write", HANG.to_owned()),
        }
    }
}

/// A hindrance that is in effect.
pub struct Strace {
    process: Process,
    node: u32,
}

impl Strace {
    pub async fn attach(node: &Process, hindrance: Hindrance) -> io::Result<Self> {
        let pid = node
            .pid()
            .ok_or_else(|| io::Error::other("the process has ended"))?;
        let (calls, action) = hindrance.injection();
        let mut threads = threads_of(pid);
        threads.retain(|thread| {
            thread_status(thread, "Name:")
                .is_some_and(|name| name.starts_with(hindrance.threads().unwrap_or("")))
        });
        let targets = match hindrance.threads() {
            Some(name) if threads.is_empty() => {
                return Err(io::Error::other(format!("the node has no thread {name}")));
            }
            Some(_) => ["-p".to_owned(), threads.join(",")],
            None => ["-fp".to_owned(), pid.to_string()],
        };
        let spec = ProcessSpec::new("strace", "strace", node.log_path().with_extension("strace"))
            .args(["-qq", "-o", "/dev/null"])
            .args(targets)
            .args([
                "-e",
                &format!("trace={calls}"),
                "-e",
                &format!("inject={calls}:{action}"),
            ]);
        let process = Process::start(spec).map_err(io::Error::other)?;
        let deadline = Instant::now() + ATTACH_TIMEOUT;
        while threads
            .iter()
            .any(|thread| is_traced(thread) == Some(false))
        {
            if Instant::now() > deadline || !process.is_running() {
                return Err(io::Error::other(format!(
                    "strace did not attach: {}",
                    process.log_tail(2)
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(Self { process, node: pid })
    }

    /// Ends the hindrance. If strace has to be killed, the kernel releases the node.
    pub async fn detach(self) -> io::Result<()> {
        drop(self.process.stop(DETACH_TIMEOUT).await); // Only the state of the node counts.
        if threads_of(self.node)
            .iter()
            .any(|thread| is_traced(thread) == Some(true))
        {
            return Err(io::Error::other("the node is still traced"));
        }
        Ok(())
    }
}

fn threads_of(pid: u32) -> Vec<String> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten();
    threads
        .filter_map(|thread| thread.ok()?.file_name().into_string().ok())
        .collect()
}

/// `None` if the thread has ended.
fn is_traced(thread: &str) -> Option<bool> {
    thread_status(thread, "TracerPid:").map(|tracer| tracer != "0")
}

fn thread_status(thread: &str, field: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(value.trim().to_owned())
}
