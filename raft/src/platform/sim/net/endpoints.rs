//! What nodes use of the simulated network: listeners, connections and connectors.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::{Stream, future::BoxFuture};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::oneshot,
};
use tonic::{
    codegen::Service,
    transport::{Uri, server::Connected},
};

use super::{Event, ListenQueue, NET, Packet, Pipe, wake, with_net};
use crate::platform::sim::now_ms;

/// A writer waits while this many bytes are unread in its direction of the connection.
const WINDOW_BYTES: usize = 1 << 20;

/// Yields connections as they arrive.
pub struct Listener(Arc<ListenQueue>);

impl Listener {
    pub fn bind(address: &str, node: u64) -> Self {
        let queue = Arc::new(ListenQueue {
            node,
            queue: Mutex::default(),
            waker: Mutex::default(),
            closed: Mutex::default(),
        });
        with_net(|net| {
            net.hosts.insert(address.to_owned(), node);
            net.listeners.insert(address.to_owned(), Arc::clone(&queue));
        });
        Self(queue)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        *self.0.closed.lock() = true;
    }
}

impl Stream for Listener {
    type Item = io::Result<Connection>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(connection) = self.0.queue.lock().pop_front() {
            return Poll::Ready(Some(Ok(connection)));
        }
        *self.0.waker.lock() = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// Connects to `address`. A cut link never answers.
pub(crate) async fn connect(from: u64, address: &str) -> io::Result<Connection> {
    let (answer, answered) = oneshot::channel();
    let address = address.to_owned();
    with_net(|net| {
        let to = net.hosts.get(&address).copied();
        let arrival = to.and_then(|to| net.arrival(from, to));
        let attempt = Event::Connect {
            from,
            address,
            answer,
        };
        // A cut link holds the attempt for longer than any caller waits.
        let at = arrival.unwrap_or_else(|| now_ms() + 3_600_000);
        net.schedule(at, attempt);
    });
    answered
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// One end of a connection.
pub struct Connection {
    pub(super) out: Arc<Mutex<Pipe>>,
    pub(super) into: Arc<Mutex<Pipe>>,
}

impl Connection {
    fn write(&self, bytes: Bytes) {
        self.out.lock().bytes += bytes.len();
        with_net(|net| net.send(&self.out, Packet::Data(bytes)));
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut pipe = self.into.lock();
        if pipe.reset {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let Some(mut bytes) = pipe.arrived.pop_front() else {
            if pipe.ended {
                return Poll::Ready(Ok(()));
            }
            pipe.reader = Some(cx.waker().clone());
            return Poll::Pending;
        };
        let taken = bytes.split_to(bytes.len().min(buf.remaining()));
        buf.put_slice(&taken);
        if !bytes.is_empty() {
            pipe.arrived.push_front(bytes);
        }
        pipe.bytes = pipe.bytes.saturating_sub(taken.len());
        let writer = pipe.writer.take();
        drop(pipe);
        wake(writer);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        {
            let mut pipe = self.out.lock();
            if pipe.reset {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            }
            if pipe.bytes >= WINDOW_BYTES {
                pipe.writer = Some(cx.waker().clone());
                return Poll::Pending;
            }
        }
        self.write(Bytes::copy_from_slice(bytes));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        with_net(|net| net.send(&self.out, Packet::End));
        Poll::Ready(Ok(()))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.into.lock().closed = true;
        // The network is locked here only while `reset` drops it, and missing only at the end of the
        // thread.
        let _ended = NET.try_with(|net| {
            if let Some(mut net) = net.try_lock() {
                net.send(&self.out, Packet::End);
            }
        });
    }
}

impl Connected for Connection {
    type ConnectInfo = ();
    fn connect_info(&self) {}
}

/// Opens connections from this node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Connector(pub(crate) u64);

impl Service<Uri> for Connector {
    type Response = TokioIo<Connection>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<TokioIo<Connection>>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let from = self.0;
        Box::pin(async move {
            let address = to
                .authority()
                .map_or("", |authority| authority.as_str())
                .to_owned();
            connect(from, &address).await.map(TokioIo::new)
        })
    }
}
