//! Implements `Cluster.Noop`, which measures the throughput of the log with commands that change nothing.
//!
//! Each message stands for many commands.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use holdfast_proto::v1;
use holdfast_scheduler::{entry::ClientCommand, ids::PartitionId};

use crate::{
    api::{Api, position, status},
    machine::Proposal,
    partitions::Partition,
};

/// The reply to one message.
pub type Reply = Result<v1::NoopReply, Status>;

/// Messages in flight on one stream.
const MESSAGES_IN_FLIGHT_MAX: usize = 1_024;
/// Commands that one message may stand for.
const COUNT_MAX: u32 = 4_096;

/// Proposes the commands of each message, and replies once all of them have been applied.
pub(crate) async fn run(
    api: Arc<Api>,
    mut inbound: Streaming<v1::NoopRequest>,
    replies: mpsc::Sender<Reply>,
) {
    let permits = Arc::new(Semaphore::new(MESSAGES_IN_FLIGHT_MAX));
    loop {
        let message = tokio::select! {
            message = inbound.message() => message,
            () = replies.closed() => return,
        };
        let Ok(Some(request)) = message else { return };
        let Some(partition) = api.partitions.get(PartitionId(request.partition.max(1))) else {
            drop(replies.send(Err(status::not_formed())).await); // the client may be gone
            return;
        };
        if request.count == 0 || request.count > COUNT_MAX {
            let problem = format!("must be between 1 and {COUNT_MAX}");
            drop(replies.send(Err(status::invalid("count", problem))).await);
            return;
        }
        let permit = Arc::clone(&permits).acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        let replies = replies.clone();
        propose(&partition, &request, move |reply| {
            // The channel has room for all messages in flight.
            drop(replies.try_send(Ok(reply)));
            drop(permit);
        });
    }
}

/// The commands of one message that have not been applied yet.
struct Pending<F> {
    left: AtomicU32,
    reply: Mutex<v1::NoopReply>,
    done: Mutex<Option<F>>,
}

/// Proposes the commands of a message. Calls `done` after the last one.
fn propose(
    partition: &Partition,
    request: &v1::NoopRequest,
    done: impl FnOnce(v1::NoopReply) + Send + 'static,
) {
    let pending = Arc::new(Pending {
        left: AtomicU32::new(request.count),
        reply: Mutex::new(v1::NoopReply {
            first: request.first,
            count: request.count,
            ..v1::NoopReply::default()
        }),
        done: Mutex::new(Some(done)),
    });
    for _ in 0..request.count {
        let pending = Arc::clone(&pending);
        let payload: Bytes = request.payload.clone();
        let command = Proposal::from(ClientCommand::Noop(payload));
        partition.replica.propose_with(command, move |result| {
            match result {
                Ok((_, at)) => pending.reply.lock().position = Some(position(at)),
                Err(error) => pending.reply.lock().error = error.to_string(),
            }
            if pending.left.fetch_sub(1, Ordering::AcqRel) == 1
                && let Some(done) = pending.done.lock().take()
            {
                done(std::mem::take(&mut *pending.reply.lock()));
            }
        });
    }
}

/// Creates the channel for the replies of one stream.
pub fn replies() -> (mpsc::Sender<Reply>, ReceiverStream<Reply>) {
    let (sender, receiver) = mpsc::channel(MESSAGES_IN_FLIGHT_MAX + 1);
    (sender, ReceiverStream::new(receiver))
}
