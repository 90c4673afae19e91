//! What every receiver of effects needs: a ledger with one JSON line per call, and a port.
//!
//! Calls are decided and queued for the disk under one lock, so the ledger has them in the order of the decisions. A
//! line is synced before its caller is answered. Only the last line can be incomplete, after a crash of the receiver.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

/// Lines that may wait for the disk. Callers beyond this number wait before their call is decided.
const PENDING_LINES_MAX: usize = 1024;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("cannot use the ledger {path}; it must be a writable file")]
    Ledger {
        path: PathBuf,
        #[source]
        cause: io::Error,
    },
    #[error("cannot listen on {address}; choose another address")]
    Listen {
        address: SocketAddr,
        #[source]
        cause: io::Error,
    },
}

/// A port that a receiver listens on.
#[derive(Debug)]
pub struct Port {
    pub listener: TcpListener,
    pub address: SocketAddr,
}

impl Port {
    /// Port 0 stands for any free port.
    pub async fn open(address: SocketAddr) -> Result<Self, OpenError> {
        let failed = |cause| OpenError::Listen { address, cause };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address })
    }
}

/// The state `S` that decides calls, and the file with a line `L` for each of them.
#[derive(Debug)]
pub struct Ledger<S, L> {
    state: Mutex<S>,
    /// Each line comes with the channel that reports that it is on disk.
    queue: mpsc::Sender<(L, oneshot::Sender<()>)>,
}

impl<S, L: Serialize + DeserializeOwned + Send + 'static> Ledger<S, L> {
    /// Opens or creates the file, and lets `replay` make the state from its lines.
    ///
    /// The first write that fails calls `on_error`. Nothing is recorded after it, because the content of the file is
    /// unknown after a failed sync.
    pub fn open(
        path: &Path,
        replay: impl FnOnce(&[L]) -> S,
        on_error: impl FnOnce(io::Error) + Send + 'static,
    ) -> Result<Self, OpenError> {
        let open = || {
            let (file, lines) = open_file(path)?;
            let (queue, pending) = mpsc::channel(PENDING_LINES_MAX);
            std::thread::Builder::new()
                .name("ledger".to_owned())
                .spawn(move || write_lines(file, pending).unwrap_or_else(on_error))?;
            let state = Mutex::new(replay(&lines));
            Ok(Self { state, queue })
        };
        let path = path.to_owned();
        open().map_err(|cause| OpenError::Ledger { path, cause })
    }

    /// Decides a call. `decide` returns a line and an answer, and the answer is returned once the line is on disk.
    pub async fn record<T>(&self, decide: impl FnOnce(&mut S) -> (L, T)) -> io::Result<T> {
        let failed = || io::Error::other("the ledger cannot be written");
        // Space in the queue is reserved first, because the lock must not be held while waiting for it.
        let space = self.queue.reserve().await.map_err(|_| failed())?;
        let (synced, on_disk) = oneshot::channel();
        let answer = {
            let mut state = self.state.lock();
            let (line, answer) = decide(&mut state);
            space.send((line, synced));
            answer
        };
        on_disk.await.map_err(|_| failed())?;
        Ok(answer)
    }
}

/// Opens or creates the file, cuts off an incomplete last line, and returns the other lines.
fn open_file<L: DeserializeOwned>(path: &Path) -> io::Result<(File, Vec<L>)> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    let file = File::options().create(true).append(true).open(path)?;
    let (lines, length) = read_complete_lines(path)?;
    file.set_len(length)?;
    file.sync_all()?;
    Ok((file, lines))
}

/// Writes and syncs all waiting lines together, until the queue is closed.
fn write_lines<L: Serialize>(
    mut file: File,
    mut queue: mpsc::Receiver<(L, oneshot::Sender<()>)>,
) -> io::Result<()> {
    let mut pending = Vec::new();
    while queue.blocking_recv_many(&mut pending, PENDING_LINES_MAX) > 0 {
        let mut bytes = Vec::new();
        for (line, _) in &pending {
            serde_json::to_writer(&mut bytes, line)?;
            bytes.push(b'\n');
        }
        file.write_all(&bytes)?;
        file.sync_data()?;
        for (_, synced) in pending.drain(..) {
            // The caller may have died in the meantime. The effect has happened all the same.
            let _ = synced.send(());
        }
    }
    Ok(())
}

/// The complete lines, and how many bytes they take.
pub(crate) fn read_complete_lines<L: DeserializeOwned>(path: &Path) -> io::Result<(Vec<L>, u64)> {
    let bytes = fs::read(path)?;
    let end = bytes
        .iter()
        .rposition(|byte| *byte == b'\n')
        .map_or(0, |last| last + 1);
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(bytes[..end].split(|byte| *byte == b'\n')) {
        if line.is_empty() {
            continue;
        }
        lines.push(serde_json::from_slice(line).map_err(|cause| {
            let message = format!("{} line {number}: {cause}", path.display());
            io::Error::new(io::ErrorKind::InvalidData, message)
        })?);
    }
    Ok((lines, end as u64))
}
