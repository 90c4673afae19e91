//! A TCP proxy in front of one port, which can delay traffic, hold it back, and break connections.
//!
//! It never changes or reorders bytes. The tests of `raft` and `client` include this file by its path, so it uses
//! nothing but tokio.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

const CHUNK_BYTES: usize = 64 * 1024;
/// Chunks that may be on their way in one direction. Beyond them, the sender has to wait.
const CHUNKS_MAX: usize = 256;

/// The state of the link between the callers and the port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    Up,
    /// Connections stay open, as if a cable were cut. What is sent arrives when the link is up again.
    Cut,
    /// Requests arrive, but answers are lost. Connections break when this ends, because they lack these bytes.
    WithoutAnswers,
    /// Open connections are closed, and so is each new one.
    Down,
}

/// Dropping a proxy closes its port and its connections.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    route: Arc<Route>,
    task: JoinHandle<()>,
}

#[derive(Debug)]
struct Route {
    upstream: String,
    delay: Duration,
    link: watch::Sender<Link>,
    /// Each open connection has a receiver, and ends with the next change.
    breaks: watch::Sender<()>,
}

impl Proxy {
    /// Listens on a free port, and forwards to `upstream` (`host:port`) with this delay in each direction.
    pub async fn start(upstream: &str, delay: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let route = Arc::new(Route {
            upstream: upstream.to_owned(),
            delay,
            link: watch::Sender::new(Link::Up),
            breaks: watch::Sender::new(()),
        });
        Ok(Self {
            address: listener.local_addr()?,
            task: tokio::spawn(accept(listener, Arc::clone(&route))),
            route,
        })
    }

    pub fn address(&self) -> String {
        self.address.to_string()
    }

    pub fn set(&self, link: Link) {
        let before = self.route.link.send_replace(link);
        if link == Link::Down || (before == Link::WithoutAnswers && link != before) {
            self.break_connections();
        }
    }

    /// Closes every open connection at both ends, and returns how many there were.
    pub fn break_connections(&self) -> usize {
        let open = self.route.breaks.receiver_count();
        self.route.breaks.send_replace(());
        open
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, route: Arc<Route>) {
    let mut connections = JoinSet::new();
    while let Ok((caller, _)) = listener.accept().await {
        // It subscribes first, so that it cannot miss a link that goes down at this moment.
        let mut breaks = route.breaks.subscribe();
        if *route.link.borrow() == Link::Down {
            continue;
        }
        let route = Arc::clone(&route);
        connections.spawn(async move {
            tokio::select! {
                biased;
                _ = breaks.changed() => {}
                // After an error the caller's connection is closed, as it would be without the proxy.
                _ = route.forward(caller) => {}
            }
        });
        while connections.try_join_next().is_some() {}
    }
}

impl Route {
    /// Ends when both sides have sent everything, or when the connection breaks at either end.
    async fn forward(&self, mut caller: TcpStream) -> io::Result<()> {
        let mut server = TcpStream::connect(&self.upstream).await?;
        caller.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let (from_caller, to_caller) = caller.split();
        let (from_server, to_server) = server.split();
        let requests = self.copy(from_caller, to_server, || false);
        let are_answers_lost = || *self.link.borrow() == Link::WithoutAnswers;
        let answers = self.copy(from_server, to_caller, are_answers_lost);
        tokio::try_join!(requests, answers).map(drop)
    }

    /// Reads while earlier bytes are still on their way, so that the delay does not limit the rate.
    async fn copy(
        &self,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        is_lost: impl Fn() -> bool,
    ) -> io::Result<()> {
        let (queue, mut queued) = mpsc::channel(CHUNKS_MAX);
        let reading = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let count @ 1.. = from.read(&mut buffer).await? {
                let chunk = (Instant::now() + self.delay, buffer[..count].to_vec());
                queue.send(chunk).await.map_err(io::Error::other)?;
            }
            io::Result::Ok(())
        };
        let writing = async move {
            while let Some((due, bytes)) = queued.recv().await {
                // Even a sleep until now can take a millisecond.
                if !self.delay.is_zero() {
                    sleep_until(due).await;
                }
                self.wait_while_cut().await;
                if !is_lost() {
                    to.write_all(&bytes).await?;
                }
            }
            self.wait_while_cut().await;
            to.shutdown().await
        };
        tokio::try_join!(reading, writing).map(drop)
    }

    async fn wait_while_cut(&self) {
        let mut link = self.link.subscribe();
        drop(link.wait_for(|link| *link != Link::Cut).await); // cannot fail, because `self` has the sender
    }
}
