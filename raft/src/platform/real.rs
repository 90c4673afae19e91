//! The real machine: RocksDB, the file system, threads and TCP.

mod accept;
mod file_sizes;
mod heap;
mod record_files;
mod replaced_files;
mod same_user;

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;

use futures::StreamExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Channel, Endpoint};
use uuid::Uuid;

use holdfast_proto::tls::NodeTls;

pub(crate) use std::fs;
pub(crate) use std::os::unix::fs::FileExt;
pub(crate) use std::sync::mpsc::{Sender, SyncSender};

pub(crate) use ::rocksdb;
pub(crate) use file_sizes::{allocated_bytes, data_bytes};
pub(crate) use heap::{return_large_blocks, trim_heap};
pub(crate) use record_files::verify_records;
pub(crate) use replaced_files::delete_replaced_files;
pub use same_user::is_from_this_user;

use self::record_files::TornManifest;
use super::{Users, Worker};
use crate::error::StorageFault;

/// The socket for connections from peers.
pub type Listener = std::net::TcpListener;
pub(crate) type JobQueue<T> = mpsc::Receiver<T>;

pub fn listener(socket: std::net::TcpListener) -> Listener {
    socket
}

pub(crate) fn uuid() -> Uuid {
    Uuid::new_v4()
}

pub(crate) fn abort() -> ! {
    holdfast_proto::stderr::flush();
    std::process::abort()
}

/// Opens a database, or creates it. Removes a write to its manifest that a power cut has torn.
pub(crate) fn open(options: &rocksdb::Options, path: &Path) -> Result<rocksdb::DB, rocksdb::Error> {
    let error = match rocksdb::DB::open(options, path) {
        Err(error) if error.kind() == rocksdb::ErrorKind::Corruption => error,
        other => return other,
    };
    let Some(torn) = TornManifest::find(path) else {
        return Err(error);
    };
    let file = torn.path.display();
    if let Err(cause) = torn.cut() {
        tracing::error!("the torn end of {file} cannot be removed: {cause}");
        return Err(error);
    }
    tracing::warn!("the end of {file} was torn, as by a power cut, and is removed");
    rocksdb::DB::open(options, path)
}

/// Says so if a database that was refused for reading needs only the repair of `open`.
pub(crate) fn needs_repair(path: &Path) -> Option<StorageFault> {
    let torn = TornManifest::find(path)?;
    let cause = "its end is torn, as by a power cut; start the node once, which removes it, and check again";
    Some(StorageFault::io(torn.path.display().to_string(), cause))
}

/// Opens an existing database that no process uses, and changes none of its files.
pub(crate) fn open_read_only(
    options: &rocksdb::Options,
    path: &Path,
) -> Result<rocksdb::DB, rocksdb::Error> {
    // With its column family named, RocksDB uses its ordinary reader, and not the limited one for compacted databases.
    let families = [("default", options.clone())];
    rocksdb::DB::open_cf_with_opts_for_read_only(options, path, families, false)
}

/// Runs `call` on a thread that may wait for the disk.
pub(crate) fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    tokio::task::spawn_blocking(call)
}

/// How many nodes may connect at the same time. A connection counts until its TLS handshake is over.
const HANDSHAKES_MAX: usize = 32;
/// A connection that has sent nothing is closed when this many newer ones have arrived. Otherwise idle connections
/// could use all files, or all places of `HANDSHAKES_MAX`.
const NEWER_MAX: usize = 16;

pub(crate) fn incoming(
    listener: Listener,
    tls: Option<Arc<NodeTls>>,
    users: Users,
) -> io::Result<impl futures::Stream<Item = io::Result<accept::Accepted>> + Send> {
    listener.set_nonblocking(true)?;
    let listener = TcpListener::from_std(listener)?;
    let mut newest = VecDeque::new();
    let accepted = TcpListenerStream::new(listener)
        .map(move |accepted| {
            let (sender, displaced) = oneshot::channel();
            newest.push_back(sender);
            if newest.len() > NEWER_MAX {
                newest.pop_front(); // Without its sender, `displaced` completes.
            }
            accept::accept(accepted, tls.clone(), users, displaced)
        })
        .buffer_unordered(HANDSHAKES_MAX);
    Ok(accepted.filter_map(std::future::ready))
}

pub(crate) fn connect_lazy(endpoint: &Endpoint, tls: Option<&Arc<NodeTls>>) -> Channel {
    match tls {
        Some(tls) => endpoint.connect_with_connector_lazy(tls.connector()),
        None => endpoint.connect_lazy(),
    }
}

/// Connects to `address` and closes the connection, to see whether a process listens there.
pub(crate) async fn connect(address: &str) -> io::Result<()> {
    TcpStream::connect(address).await.map(drop)
}

/// A job queue without a limit. The senders have to limit what they queue.
pub(crate) fn unbounded<T>() -> (Sender<T>, JobQueue<T>) {
    mpsc::channel()
}

/// A job queue whose sender waits while it holds `max` jobs.
pub(crate) fn bounded<T>(max: usize) -> (SyncSender<T>, JobQueue<T>) {
    mpsc::sync_channel(max)
}

pub(crate) struct WorkerThread(JoinHandle<()>);

impl WorkerThread {
    /// Waits until the worker has ended. Blocking, except on the worker's own thread, where it returns at once.
    pub(crate) fn join(self) {
        if self.0.thread().id() != std::thread::current().id() {
            drop(self.0.join()); // the worker has reported its errors itself
        }
    }
}

pub(crate) fn start_worker<W: Worker>(
    name: String,
    mut worker: W,
    mut queue: JobQueue<W::Job>,
) -> io::Result<WorkerThread> {
    let run = move || {
        loop {
            let next = match worker.idle_after() {
                Some(timeout) => queue.recv_timeout(timeout),
                None => queue.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            worker.meter().begin();
            let continues = match next {
                Ok(job) => worker.run(job, &mut queue),
                Err(RecvTimeoutError::Timeout) => worker.on_idle(),
                Err(RecvTimeoutError::Disconnected) => false,
            };
            worker.meter().end();
            if !continues {
                break;
            }
        }
        worker.end();
    };
    std::thread::Builder::new()
        .name(name)
        .spawn(run)
        .map(WorkerThread)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::pin::pin;
    use std::time::Duration;

    use tokio::io::AsyncReadExt;

    use super::*;

    /// Less than it takes until all silent connections have reached their timeout.
    const PATIENCE: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn a_node_can_connect_at_once_while_many_connections_send_nothing() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let mut incoming = pin!(incoming(listener, None, Users::All).unwrap());
        let open = || std::net::TcpStream::connect(address).unwrap();
        let silent: Vec<_> = (0..3 * HANDSHAKES_MAX).map(|_| open()).collect();
        let mut node = open();
        node.write_all(b"PRI").unwrap();
        let first_bytes = async {
            let (mut stream, _) = incoming.next().await.unwrap().unwrap();
            let mut bytes = [0; 3];
            stream.read_exact(&mut bytes).await.unwrap();
            bytes
        };
        let first_bytes = tokio::time::timeout(PATIENCE, first_bytes).await;
        assert_eq!(first_bytes.as_ref(), Ok(b"PRI"));
        drop(silent);
    }

    #[tokio::test]
    async fn nodes_that_connect_at_the_same_time_do_not_displace_each_other() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let connect = |_| {
            let mut node = std::net::TcpStream::connect(address).unwrap();
            node.write_all(b"PRI").unwrap();
            node
        };
        let nodes: Vec<_> = (0..2 * NEWER_MAX).map(connect).collect();
        let accepted = incoming(listener, None, Users::All)
            .unwrap()
            .take(nodes.len());
        let accepted = tokio::time::timeout(PATIENCE, accepted.count()).await;
        assert_eq!(accepted, Ok(nodes.len()));
    }
}
