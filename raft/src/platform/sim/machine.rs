//! The simulated counterparts of `platform::real`, under the same names.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, TryStreamExt};
use tokio::sync::mpsc;
use tonic::transport::{Channel, Endpoint};
use uuid::Uuid;

use holdfast_proto::tls::NodeTls;

pub(crate) use super::disk as fs;
pub(crate) use super::disk::FileExt;
pub(crate) use super::rocksdb;

use super::{Platform, Work, current, net, wait_while_hanging};
use crate::error::StorageFault;
use crate::peer::credentials::Credentials;
use crate::platform::Worker;

/// The socket for connections from peers.
pub type Listener = net::Listener;
pub(crate) type JobQueue<T> = mpsc::UnboundedReceiver<T>;
pub(crate) type Sender<T> = mpsc::UnboundedSender<T>;
pub(crate) type SyncSender<T> = mpsc::UnboundedSender<T>;

/// The simulation has no real sockets. It listens with [`Listener::bind`].
///
/// # Panics
/// Always: this build cannot run as a server.
pub fn listener(socket: std::net::TcpListener) -> Listener {
    panic!("this build is for simulations and cannot listen on {socket:?}")
}

pub(crate) fn uuid() -> Uuid {
    let platform = current();
    uuid::Builder::from_random_bytes(
        (u128::from(platform.draw()) << 64 | u128::from(platform.draw())).to_be_bytes(),
    )
    .into_uuid()
}

pub(crate) fn return_large_blocks() {}

/// The simulated database has no buffers.
pub(crate) fn trim_heap() -> std::future::Ready<()> {
    std::future::ready(())
}

/// The simulated database has no files.
pub(crate) fn allocated_bytes(_: &Path) -> u64 {
    0
}

pub(crate) fn abort() -> ! {
    super::end("it gave up")
}

/// The simulated database has no files with records.
#[expect(clippy::unnecessary_wraps, reason = "real files may be damaged")]
pub(crate) fn verify_records(_: &Path) -> Result<(), StorageFault> {
    Ok(())
}

pub(crate) fn open(options: &rocksdb::Options, path: &Path) -> Result<rocksdb::DB, rocksdb::Error> {
    rocksdb::DB::open(options, path)
}

/// The simulated database has no manifest that could be torn.
pub(crate) fn needs_repair(_: &Path) -> Option<StorageFault> {
    None
}

/// The simulated database changes nothing when it is opened.
pub(crate) fn open_read_only(
    options: &rocksdb::Options,
    path: &Path,
) -> Result<rocksdb::DB, rocksdb::Error> {
    rocksdb::DB::open(options, path)
}

pub(crate) fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    tokio::spawn(async move {
        pause(current().below(2)).await;
        call()
    })
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "the real machine may have no socket left"
)]
pub(crate) fn incoming(
    listener: Listener,
    _: Option<Arc<NodeTls>>,
    _: crate::platform::Users,
) -> io::Result<impl Stream<Item = io::Result<(net::Connection, Credentials)>> + Send> {
    Ok(listener.map_ok(|connection| (connection, Credentials::NotRequired)))
}

/// Connections in memory need no TLS.
pub(crate) fn connect_lazy(endpoint: &Endpoint, _: Option<&Arc<NodeTls>>) -> Channel {
    endpoint.connect_with_connector_lazy(net::Connector(current().node))
}

pub(crate) async fn connect(address: &str) -> io::Result<()> {
    net::connect(current().node, address).await.map(drop)
}

pub(crate) fn unbounded<T>() -> (Sender<T>, JobQueue<T>) {
    mpsc::unbounded_channel()
}

/// Has no limit: there is one thread, so a sender that waited would wait for itself.
pub(crate) fn bounded<T>(_max: usize) -> (SyncSender<T>, JobQueue<T>) {
    mpsc::unbounded_channel()
}

pub(crate) struct WorkerThread;

impl WorkerThread {
    /// Does not wait, since there is one thread. The worker ends by itself once its senders are
    /// dropped.
    pub(crate) fn join(self) {}
}

/// Runs the worker as a task that waits for the simulated disk before each job. Jobs that
/// are queued when the process ends are lost.
#[expect(
    clippy::unnecessary_wraps,
    reason = "the real machine may have no thread left"
)]
pub(crate) fn start_worker<W: Worker>(
    name: String,
    mut worker: W,
    mut queue: JobQueue<W::Job>,
) -> io::Result<WorkerThread> {
    let is_log = name.starts_with("log");
    tokio::spawn(async move {
        loop {
            let next = match worker.idle_after() {
                Some(timeout) => match tokio::time::timeout(timeout, queue.recv()).await {
                    Ok(job) => job.map(Some),
                    Err(_) => Some(None),
                },
                None => queue.recv().await.map(Some),
            };
            worker.meter().begin();
            let continues = match next {
                Some(Some(job)) => {
                    pause(disk_time_ms(&current(), is_log)).await;
                    wait_while_hanging(if is_log {
                        Work::WritingLog
                    } else {
                        Work::Applying
                    })
                    .await;
                    worker.run(job, &mut queue)
                }
                Some(None) => worker.on_idle(),
                None => false,
            };
            worker.meter().end();
            if !continues {
                break;
            }
        }
        worker.end();
    });
    Ok(WorkerThread)
}

fn disk_time_ms(platform: &Platform, is_log: bool) -> u64 {
    let disk = platform.disk();
    if !is_log {
        return platform.below(disk.apply_ms_max + 1);
    }
    if platform.happens(disk.stall_permille * 1_000) {
        return platform.below(disk.stall_ms_max + 1);
    }
    disk.sync_extra_ms + platform.below(disk.sync_ms_max + 1)
}

async fn pause(ms: u64) {
    if ms > 0 {
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }
}
