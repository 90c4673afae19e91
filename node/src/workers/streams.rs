//! The open work streams of a partition, by session, each with a bounded queue of messages to its worker.
//!
//! At most one stream belongs to a session. Messages of one stream arrive in the order in which they were sent. A
//! worker that does not read its stream loses it, and never delays a replica. Then nothing follows the first message
//! that was lost, and the worker attaches again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio_util::sync::CancellationToken;

use holdfast_codec::wire::{
    offers::{HeldLeases, Offer},
    payloads::StepOutputs,
};
use holdfast_proto::{shape::Shape, v1};
use holdfast_raft::{Position, ProposeError};
use holdfast_scheduler::{
    ids::{Fence, Generation, Name, RunId, SessionId},
    reply::Reply,
};

/// Messages queued for one worker: more than its credit and its requests in flight can cause. A stream whose queue is
/// full ends, and its worker attaches again.
pub const QUEUED_MAX: usize = 16_384;

/// A message to a worker. Answers are encoded by the task of the stream, so that the thread that applies entries need
/// not do it.
pub enum Outgoing {
    Message(v1::to_worker::Message),
    /// Gives a run to its driver. The stream remembers the generation, which is a part of idempotency keys.
    DriverLease(Generation, Box<v1::Drive>),
    /// News for a driver. Without deliveries and grants it is not sent, and only the generation is remembered.
    News(Generation, v1::News),
    Advanced(AdvanceResult),
    /// Answers a report. What follows a failed attempt is read from the rows when the answer is encoded.
    Reported(v1::Reported),
    /// The worker has received the last part of a large message. The next one can follow.
    PartConfirmed,
    /// Ends the stream after this message.
    End(Option<v1::to_worker::Message>),
}

impl From<Offer> for Outgoing {
    fn from(offer: Offer) -> Self {
        match offer {
            Offer::Drive(generation, drive) => Self::DriverLease(generation, drive),
            Offer::News(generation, news) => Self::News(generation, news),
            Offer::Message(message) => Self::Message(message),
            Offer::Last(message) => Self::End(Some(message)),
        }
    }
}

/// The result of the Advance `number` under `fence`, before it is encoded.
pub struct AdvanceResult {
    pub run: RunId,
    pub fence: Fence,
    pub number: u32,
    pub result: Result<(Reply, Position), ProposeError>,
    /// The failed attempts that were recorded, without their texts.
    pub failed: Vec<v1::NextTry>,
}

/// What a worker reported about itself when it attached.
#[derive(Debug, Default)]
pub struct AttachedWorker {
    pub sdk: String,
    pub queue: String,
    /// The workflow versions that it drives, such as `order@v1`.
    pub workflows: BTreeSet<String>,
    /// The workflows to which its API key is limited. `None` if it permits all.
    pub limited_to: Option<BTreeSet<Name>>,
    /// Whether the worker has no stream, and asks for steps with single calls. Each call names the steps that it has.
    pub polls: bool,
    /// The node that forwards its stream.
    pub forwarded_by: Option<u64>,
    pub leases: HeldLeases,
    pub outputs: StepOutputs,
}

/// The sending side of an open stream. It is copied for each command of the worker.
#[derive(Clone)]
pub struct Stream(Arc<OpenStream>);

struct OpenStream {
    id: u64,
    queue: mpsc::Sender<Outgoing>,
    broken: CancellationToken,
    /// Set once the leader task sends the worker what it lacks.
    serves_drivers: AtomicBool,
    worker: AttachedWorker,
}

impl Stream {
    pub fn open(worker: AttachedWorker) -> (Self, mpsc::Receiver<Outgoing>) {
        static NEXT_ID: AtomicU64 = AtomicU64::new(1);
        let (sender, queue) = mpsc::channel(QUEUED_MAX);
        let stream = OpenStream {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            queue: sender,
            broken: CancellationToken::new(),
            serves_drivers: AtomicBool::new(false),
            worker,
        };
        (Self(Arc::new(stream)), queue)
    }

    /// The number of this stream, which is unique in this process.
    pub fn id(&self) -> u64 {
        self.0.id
    }

    pub fn worker(&self) -> &AttachedWorker {
        &self.0.worker
    }

    /// Queues a message without waiting. Any thread may call this.
    pub fn send(&self, message: Outgoing) {
        // A message before this one was lost, so the worker has to attach again.
        if self.0.broken.is_cancelled() && !matches!(message, Outgoing::End(_)) {
            return;
        }
        match self.0.queue.try_send(message) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => {
                if !self.0.broken.is_cancelled() {
                    tracing::warn!(
                        stream = self.id(),
                        "closing a work stream, because its worker does not read it"
                    );
                }
                self.0.broken.cancel();
            }
            Err(TrySendError::Closed(_)) => self.0.broken.cancel(),
        }
    }

    pub fn end(&self, last: v1::to_worker::Message) {
        self.send(Outgoing::End(Some(last)));
    }

    /// Waits until the worker has closed the stream, or reads it too slowly.
    pub async fn broken(&self) {
        tokio::select! {
            () = self.0.broken.cancelled() => {}
            () = self.0.queue.closed() => {}
        }
    }
}

#[derive(Default)]
pub struct Streams {
    open: Mutex<BTreeMap<SessionId, Stream>>,
    /// The outputs of steps as the last worker with each step has described them.
    last_outputs: Mutex<StepOutputs>,
}

impl Streams {
    /// Makes this the stream of the session, and ends an older one.
    pub fn insert(&self, session: SessionId, stream: Stream) {
        self.last_outputs.lock().update(&stream.worker().outputs);
        let older = self.open.lock().insert(session, stream);
        if let Some(older) = older {
            older.send(Outgoing::End(None));
        }
    }

    /// Removes a closed stream. Returns whether it was still the stream of the session.
    pub fn remove(&self, session: SessionId, id: u64) -> bool {
        let mut streams = self.open.lock();
        let is_current = streams
            .get(&session)
            .is_some_and(|stream| stream.id() == id);
        if is_current {
            streams.remove(&session);
        }
        is_current
    }

    pub fn of(&self, session: SessionId) -> Option<Stream> {
        self.open.lock().get(&session).cloned()
    }

    /// The output of a step as each connected worker that has registered the step describes it. People
    /// often decide about a step right after its worker has died. So if no such worker is connected,
    /// the description of the last one counts.
    pub fn outputs_of(&self, step: &Name) -> Vec<Shape> {
        let streams = self.open.lock();
        let workers = streams.values().map(Stream::worker);
        let described: Vec<Shape> = workers
            .filter_map(|worker| worker.outputs.shape(step))
            .collect();
        drop(streams);
        if described.is_empty() {
            return self.last_outputs.lock().shape(step).into_iter().collect();
        }
        described
    }

    /// The workflow versions of a worker that connected workers of other queues have as well, each with one of these
    /// queues.
    pub fn versions_on_other_queues(&self, worker: &AttachedWorker) -> Vec<(String, String)> {
        let streams = self.open.lock();
        let others = streams.values().map(Stream::worker);
        let others: Vec<_> = others.filter(|one| one.queue != worker.queue).collect();
        let versions = worker.workflows.iter().filter_map(|version| {
            let other = others.iter().find(|one| one.workflows.contains(version))?;
            Some((version.clone(), other.queue.clone()))
        });
        versions.collect()
    }

    /// Forgets the descriptions of workers that are not connected any more. Another leader has newer ones.
    pub fn forget_outputs(&self) {
        *self.last_outputs.lock() = StepOutputs::default();
    }

    /// Lets messages to drivers through to a new stream. Call this right before its worker is sent what it lacks.
    pub fn serve_drivers(&self, session: SessionId) {
        if let Some(stream) = self.of(session) {
            stream.0.serves_drivers.store(true, Ordering::Relaxed);
        }
    }

    /// Sends a message to the worker of a session, if its stream is open.
    ///
    /// Messages to drivers from before `serve_drivers` are dropped. They could overtake deliveries that were lost with
    /// the last stream, and the worker gets their contents then.
    pub fn send(&self, session: SessionId, message: Outgoing) {
        let Some(stream) = self.of(session) else {
            return;
        };
        let is_for_driver = matches!(message, Outgoing::DriverLease(..) | Outgoing::News(..));
        if !is_for_driver || stream.0.serves_drivers.load(Ordering::Relaxed) {
            stream.send(message);
        }
    }

    /// Ends all streams with this message.
    pub fn end_all(&self, last: &v1::to_worker::Message) {
        let streams = std::mem::take(&mut *self.open.lock());
        for stream in streams.into_values() {
            stream.end(last.clone());
        }
    }

    /// Ends all streams whose workers attach again, and then get what they lack. A worker without a stream gets it at
    /// its next call.
    pub fn end_incomplete(&self, last: &v1::to_worker::Message) {
        let streams = self.open.lock();
        for stream in streams.values().filter(|stream| !stream.worker().polls) {
            stream.end(last.clone());
        }
    }

    pub fn len(&self) -> usize {
        self.open.lock().len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use holdfast_proto::shape::Kind;

    use super::*;

    #[test]
    fn a_newer_stream_of_a_session_ends_the_older_one() {
        let streams = Streams::default();
        let (older, mut older_queue) = Stream::open(AttachedWorker::default());
        let (newer, _newer_queue) = Stream::open(AttachedWorker::default());
        streams.insert(SessionId(7), older.clone());
        streams.insert(SessionId(7), newer.clone());
        assert!(matches!(older_queue.try_recv(), Ok(Outgoing::End(None))));
        assert!(!streams.remove(SessionId(7), older.id()));
        assert!(streams.remove(SessionId(7), newer.id()));
        assert!(streams.is_empty());
    }

    #[test]
    fn the_output_of_a_step_is_known_after_its_last_worker_has_died() {
        let worker_with_output = |kind: Kind| {
            let hello = v1::Hello {
                steps: vec!["pay".to_owned()],
                step_outputs: vec![Shape::of([kind]).text()],
                ..v1::Hello::default()
            };
            let (stream, _queue) = Stream::open(AttachedWorker {
                outputs: StepOutputs::of(&hello),
                ..AttachedWorker::default()
            });
            stream
        };
        let (streams, pay) = (Streams::default(), Name::new("pay").unwrap());
        let outputs = || streams.outputs_of(&pay);
        assert!(outputs().is_empty());
        let (older, newer) = (
            worker_with_output(Kind::Integer),
            worker_with_output(Kind::String),
        );
        streams.insert(SessionId(7), older.clone());
        streams.insert(SessionId(8), newer.clone());
        streams.remove(SessionId(8), newer.id());
        assert_eq!(outputs(), [Shape::of([Kind::Integer])], "it is connected");
        streams.remove(SessionId(7), older.id());
        assert_eq!(outputs(), [Shape::of([Kind::String])]);
        streams.forget_outputs();
        assert!(outputs().is_empty());
    }

    #[tokio::test]
    async fn a_worker_that_does_not_read_loses_its_stream() {
        let (stream, _queue) = Stream::open(AttachedWorker::default());
        for _ in 0..=QUEUED_MAX {
            let beat = v1::to_worker::Message::Beat(v1::Beat::default());
            stream.send(Outgoing::Message(beat));
        }
        stream.broken().await;
    }

    #[test]
    fn nothing_but_the_end_follows_a_message_that_was_lost() {
        let (stream, mut queue) = Stream::open(AttachedWorker::default());
        let beat = || Outgoing::Message(v1::to_worker::Message::Beat(v1::Beat::default()));
        for _ in 0..=QUEUED_MAX {
            stream.send(beat()); // the last one is lost
        }
        let read = std::iter::from_fn(|| queue.try_recv().ok()).take(2);
        assert_eq!(read.count(), 2, "there is room again");
        stream.send(beat());
        stream.send(Outgoing::End(None));
        let rest: Vec<Outgoing> = std::iter::from_fn(|| queue.try_recv().ok()).collect();
        assert_eq!(rest.len(), QUEUED_MAX - 2 + 1);
        assert!(matches!(rest.last(), Some(Outgoing::End(None))));
    }

    #[test]
    fn a_driver_gets_no_news_before_the_leader_sends_what_it_has_missed() {
        let streams = Streams::default();
        let (stream, mut queue) = Stream::open(AttachedWorker::default());
        streams.insert(SessionId(7), stream);
        let news = || Outgoing::News(Generation(1), v1::News::default());
        streams.send(SessionId(7), news());
        assert!(queue.try_recv().is_err());
        streams.serve_drivers(SessionId(7));
        streams.send(SessionId(7), news());
        assert!(matches!(queue.try_recv(), Ok(Outgoing::News(..))));
    }

    #[test]
    fn workers_with_a_stream_attach_again_if_messages_may_be_missing() {
        let streams = Streams::default();
        let caller = AttachedWorker {
            polls: true,
            ..AttachedWorker::default()
        };
        let (attached, mut queue) = Stream::open(AttachedWorker::default());
        let (calling, mut queue_of_call) = Stream::open(caller);
        streams.insert(SessionId(7), attached);
        streams.insert(SessionId(8), calling);
        let moved = v1::to_worker::Message::Moved(v1::Moved::default());
        streams.end_incomplete(&moved);
        assert!(matches!(queue.try_recv(), Ok(Outgoing::End(Some(last))) if last == moved));
        assert!(queue_of_call.try_recv().is_err());
    }
}
