//! Opens the second channel to a guest, for a thread that goes on while the one with the pipe is blocked.
//!
//! A thread of Node.js cannot take over a pipe, so it connects to a Unix socket. Other users can find that socket on
//! Linux. The host therefore accepts only a connection that begins with a secret from the pipe, and then stops listening.

use std::{io, process::exit, sync::Arc};

use futures::{StreamExt, stream::FuturesUnordered};
use serde::Serialize;
use tokio::{
    io::AsyncReadExt,
    net::{UnixListener, UnixStream},
};

use super::{
    Feature, Host,
    error::{Answer, CallError, Kind, answer},
    pipe::Channel,
};

const SECRET_BYTES: usize = 32;

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct WatchdogChannel {
    /// The path of a Unix socket. An abstract one begins with a zero.
    address: String,
    /// What the watchdog writes before its first frame.
    secret: String,
}

struct Listener {
    socket: UnixListener,
    channel: WatchdogChannel,
}

impl Listener {
    fn bind(address: String) -> io::Result<Self> {
        Ok(Self {
            socket: UnixListener::bind(&address)?,
            channel: WatchdogChannel {
                address,
                secret: format!("{:0SECRET_BYTES$x}", rand::random::<u128>()),
            },
        })
    }

    /// A connection that stays silent does not hold up the others.
    async fn accept(self) -> io::Result<UnixStream> {
        let mut candidates = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = self.socket.accept() => candidates.push(self.admit(accepted?.0)),
                Some(admitted) = candidates.next() => {
                    if let Some(stream) = admitted {
                        return Ok(stream);
                    }
                }
            }
        }
    }

    async fn admit(&self, mut stream: UnixStream) -> Option<UnixStream> {
        let mut secret = [0; SECRET_BYTES];
        stream.read_exact(&mut secret).await.ok()?;
        (secret == self.channel.secret.as_bytes()).then_some(stream)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if !self.channel.address.starts_with('\0') {
            drop(std::fs::remove_file(&self.channel.address)); // a file that stays does no harm
        }
    }
}

/// An abstract socket needs no writable folder. macOS has none of them, but gives each user a temporary folder.
fn new_address() -> String {
    let name = format!("holdfast-{:016x}", rand::random::<u64>());
    if cfg!(target_os = "linux") {
        format!("\0{name}")
    } else {
        std::env::temp_dir().join(name).display().to_string()
    }
}

impl Host {
    /// Answers at once, and serves the watchdog when it has connected.
    pub(super) fn open_watchdog_channel(self: &Arc<Self>) -> Answer {
        if !self.has_feature(Feature::Watchdog) || self.client.get().is_some() {
            let why = "the call `watchdog` needs its feature, and comes before `connect`";
            return Err(CallError::malformed(why));
        }
        let address = new_address();
        let listener = Listener::bind(address.clone()).map_err(|cause| {
            let why = format!("the host cannot listen on the Unix socket {address:?}: {cause}");
            CallError::new(Kind::Refused, why)
        })?;
        let channel = answer(&listener.channel);
        tokio::spawn(Arc::clone(self).end_with_watchdog(listener));
        channel
    }

    /// Without its watchdog, a guest could not stop an attempt whose lease has ended.
    #[expect(clippy::print_stderr, reason = "the guest may not read its pipe")]
    async fn end_with_watchdog(self: Arc<Self>, listener: Listener) {
        let served = self.serve_watchdog(listener).await;
        if let Err(cause) = &served {
            eprintln!("holdfast-host: the channel of the watchdog has failed: {cause}");
        }
        exit(served.map_or(2, |()| 0));
    }

    async fn serve_watchdog(self: &Arc<Self>, listener: Listener) -> io::Result<()> {
        let stream = listener.accept().await?;
        self.pipe.add_watchdog(&stream)?;
        self.read_calls(stream, Channel::Watchdog).await
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn only_the_first_connection_with_the_secret_becomes_the_channel() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("socket");
        for address in [new_address(), file.display().to_string()] {
            let listener = Listener::bind(address.clone()).unwrap();
            let greeting = format!("{}!", listener.channel.secret);
            let accepted = tokio::spawn(listener.accept());

            let mut silent = UnixStream::connect(&address).await.unwrap();
            let mut wrong = UnixStream::connect(&address).await.unwrap();
            wrong.write_all(&[b'x'; SECRET_BYTES]).await.unwrap();
            assert!(wrong.read_u8().await.is_err());
            let mut right = UnixStream::connect(&address).await.unwrap();
            right.write_all(greeting.as_bytes()).await.unwrap();

            let mut channel = accepted.await.unwrap().unwrap();
            assert_eq!(channel.read_u8().await.unwrap(), b'!');
            assert!(silent.read_u8().await.is_err());
        }
        assert!(!file.exists());
    }
}
