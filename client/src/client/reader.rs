//! `Reader`: follows a stream of a run to its end, and the other calls about streams.
//!
//! Invariant: a reader needs nothing but its position, which changes only when a whole page has arrived. So it can
//! continue at any node, and its futures can be dropped at any time.

mod feed;

use std::{
    collections::VecDeque,
    marker::PhantomData,
    time::{Duration, SystemTime},
};

use futures::future::BoxFuture;
use holdfast_proto::v1::{self, streams_client::StreamsClient};
use serde_json::value::RawValue;
use tokio::time::Instant;
use tonic::transport::Channel;

use self::feed::{Feed, FeedSource};
use super::{
    long_poll::{POLL_WAIT, pause_after},
    payload::refused,
    run::Run,
};
use crate::{
    call::{Caller, TRY_WITHIN},
    codec::explain,
    debug::show_fields,
    error::ClientError,
    names::{Data, Stream},
    time::{from_unix_ms, millis},
};

/// A reader that has got the newest batch, and asks for the next one within this time, gets a feed.
const KEEPS_UP_WITHIN: Duration = Duration::from_secs(1);

impl<R> Run<R> {
    /// Reads a stream of the run from its beginning, and follows it until the run has ended. This makes no call yet.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run, Stream};
    /// # const TOKENS: Stream<String> = Stream::new("tokens");
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// let (mut tokens, mut text) = (run.read(TOKENS), String::new());
    /// while let Some(batch) = tokens.next().await? {
    ///     if batch.is_retry {
    ///         text.clear(); // another attempt begins
    ///     }
    ///     text.extend(batch.pieces);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn read<T: Data>(&self, stream: Stream<T>) -> Reader<T> {
        Reader::new(self, stream.name())
    }

    /// Reads a stream by its name, with JSON text as pieces. Use this in tools that do not know the type.
    pub fn read_text(&self, stream: &str) -> Reader<Box<RawValue>> {
        Reader::new(self, stream)
    }

    /// Lists the streams to which the run has emitted, sorted by name.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run, and `Unavailable` if no node answers.
    pub async fn streams(&self) -> Result<Vec<v1::StreamInfo>, ClientError> {
        Ok(list(&self.caller, &self.id).await?.streams)
    }

    /// Creates a token with which a web page can read this stream over HTTP, and nothing else. It ends after this time,
    /// or with the API key of this client. `Duration::ZERO` means one hour.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use holdfast::{ClientError, Run, Stream};
    /// # const TOKENS: Stream<String> = Stream::new("tokens");
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// let token = run.stream_token(TOKENS, Duration::from_secs(600)).await?.token;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns the errors of [`streams`](Run::streams).
    pub async fn stream_token<T>(
        &self,
        stream: Stream<T>,
        valid_for: Duration,
    ) -> Result<v1::StreamToken, ClientError> {
        self.stream_token_by_name(stream.name(), valid_for).await
    }

    /// Creates a [token](Run::stream_token) for the stream with this name. Use this in tools.
    ///
    /// # Errors
    /// Returns the errors of [`streams`](Run::streams).
    pub async fn stream_token_by_name(
        &self,
        stream: &str,
        valid_for: Duration,
    ) -> Result<v1::StreamToken, ClientError> {
        let request = v1::CreateStreamTokenRequest {
            run_id: self.id.clone(),
            stream: stream.to_owned(),
            valid_for_ms: millis(valid_for),
        };
        create_token(&self.caller, request).await
    }
}

fn list<'a>(
    caller: &'a Caller,
    run: &'a str,
) -> BoxFuture<'a, Result<v1::ListStreamsReply, ClientError>> {
    let run_id = run.to_owned();
    let send = |channel, request| async move { StreamsClient::new(channel).list(request).await };
    Box::pin(caller.call(Some(run), v1::ListStreamsRequest { run_id }, send))
}

fn create_token(
    caller: &Caller,
    request: v1::CreateStreamTokenRequest,
) -> BoxFuture<'_, Result<v1::StreamToken, ClientError>> {
    Box::pin(async move {
        let run = request.run_id.clone();
        let send = |channel, request| async move {
            StreamsClient::new(channel).create_token(request).await
        };
        caller.call(Some(&run), request, send).await
    })
}

/// Pieces that were emitted together. See [`Run::read`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamBatch<T> {
    /// A reader continues [after](Reader::after) this position. The positions of a run sort as strings.
    pub position: String,
    /// When the batch was stored.
    pub at: SystemTime,
    /// The number of the step in the journal, which tells calls of the same step apart. `None` if the workflow function
    /// has emitted the batch.
    pub entry: Option<u32>,
    /// The name of that step, or of its undo.
    pub step: Option<String>,
    /// Another attempt at the step begins with this batch, so its earlier batches in this stream are void.
    pub is_retry: bool,
    /// The pieces, in the order in which they were emitted.
    pub pieces: Vec<T>,
}

/// Follows a stream, also over the failure of a node, without a gap and without a repeat. See [`Run::read`].
#[must_use = "nothing is read until `next` is awaited"]
pub struct Reader<T> {
    cursor: Cursor,
    /// The batches that have arrived, and that `next` has not returned yet.
    unread: VecDeque<v1::Batch>,
    /// The position of the last batch that `next` has returned, or the one at which the reader has begun.
    position: String,
    pieces: PhantomData<fn() -> T>,
}

show_fields!(Reader<T>, |reader| run: reader.cursor.run, stream: reader.cursor.stream, position: reader.position);

impl<T> Reader<T> {
    fn new<R>(run: &Run<R>, stream: &str) -> Self {
        Self {
            cursor: Cursor {
                caller: run.caller.at_any_node(),
                run: run.id.clone(),
                stream: stream.to_owned(),
                after: String::new(),
                has_ended: false,
                is_truncated: false,
                source: Source::Calls,
            },
            unread: VecDeque::new(),
            position: String::new(),
            pieces: PhantomData,
        }
    }

    /// Begins after a position: that of a [batch](StreamBatch::position) or of a
    /// [request](crate::SentRequest::stream_position). An empty one stands for the beginning.
    ///
    /// A position belongs to one generation of the run, and the stream ends with that generation.
    pub fn after(mut self, position: impl Into<String>) -> Self {
        self.position = position.into().to_ascii_lowercase();
        self.cursor.after.clone_from(&self.position);
        self.cursor.has_ended = false;
        self.cursor.source = Source::Calls;
        self.unread.clear();
        self
    }

    /// The position [after](Self::after) which another reader gets what this one has not returned yet.
    pub fn position(&self) -> &str {
        if self.unread.is_empty() {
            return &self.cursor.after;
        }
        &self.position
    }

    /// Whether the reader has begun without a position, and the first batches of the stream were deleted before. A run
    /// keeps 4,096 batches and 16 MiB. This is known once [`next`](Self::next) has returned.
    pub fn is_truncated(&self) -> bool {
        self.cursor.is_truncated
    }

    /// Makes one call, and returns the raw batches after the position of the reader. If there are none, the node waits
    /// for this long, and at most 20 seconds. Use this in tools, instead of [`next`](Self::next).
    ///
    /// # Errors
    /// Returns the errors of [`next`](Self::next).
    pub async fn raw_page(&mut self, wait: Duration) -> Result<v1::ReadStreamReply, ClientError> {
        self.cursor.page(wait.min(POLL_WAIT)).await
    }

    /// Waits until there are batches, or until the stream has ended.
    #[cfg(feature = "host")]
    pub(crate) async fn next_page(&mut self) -> Result<v1::ReadStreamReply, ClientError> {
        self.cursor.next_page().await
    }
}

impl<T: Data> Reader<T> {
    /// Waits for the next batch. Returns `None` once the run has ended and all batches are read.
    ///
    /// No batch is lost if the future is dropped, for example by a timeout.
    ///
    /// # Errors
    /// Returns `PositionGone` if the batches after the position are deleted, and `NotFound` if there is no such run.
    /// Returns `Refused` if a batch has pieces of another type, and `Unavailable` if no node answers for a while: after
    /// these two, the next call continues.
    pub async fn next(&mut self) -> Result<Option<StreamBatch<T>>, ClientError> {
        if self.unread.is_empty() && !self.cursor.has_ended {
            self.unread = self.cursor.next_page().await?.batches.into();
        }
        let Some(batch) = self.unread.pop_front() else {
            return Ok(None);
        };
        self.position.clone_from(&batch.position);
        read_batch(&self.cursor.stream, batch).map(Some)
    }
}

pub(crate) fn read_batch<T: Data>(
    stream: &str,
    batch: v1::Batch,
) -> Result<StreamBatch<T>, ClientError> {
    if batch.pieces.is_empty() {
        let why =
            format!("this API key may not see payloads, such as the pieces of stream {stream}");
        return Err(ClientError::NotAllowed(why));
    }
    let pieces = serde_json::from_slice(&batch.pieces).map_err(|cause| {
        let (position, cause) = (&batch.position, explain(&batch.pieces, &cause));
        let message = format!("the batch at {position} of stream {stream} cannot be read: {cause}");
        refused("HF3002", message)
    })?;
    Ok(StreamBatch {
        position: batch.position,
        at: from_unix_ms(batch.at_unix_ms),
        entry: batch.entry,
        step: Some(batch.step).filter(|step| !step.is_empty()),
        is_retry: batch.retry,
        pieces,
    })
}

/// The part of a reader that does not depend on the type of the pieces.
struct Cursor {
    caller: Caller,
    run: String,
    stream: String,
    /// Where the next call continues.
    after: String,
    has_ended: bool,
    is_truncated: bool,
    source: Source,
}

/// Where the next page comes from.
enum Source {
    Calls,
    /// This node has sent its newest batch, and offers a feed.
    Offer {
        node: FeedSource,
        at: Instant,
    },
    Feed(Feed),
}

impl Cursor {
    async fn next_page(&mut self) -> Result<v1::ReadStreamReply, ClientError> {
        if let Some(page) = self.page_from_feed().await {
            return Ok(page);
        }
        loop {
            let began = Instant::now();
            let page = self.page(POLL_WAIT).await?;
            if has_news(&page) {
                return Ok(page);
            }
            pause_after(began).await;
        }
    }

    async fn page_from_feed(&mut self) -> Option<v1::ReadStreamReply> {
        if let Source::Offer { node, at } = &self.source
            && at.elapsed() < KEEPS_UP_WITHIN
        {
            let request = self.caller.request(self.request(POLL_WAIT));
            self.source = Source::Feed(Feed::open(node.clone(), request));
        }
        while let Source::Feed(feed) = &mut self.source {
            let mut page = feed.next().await?;
            self.accept(&mut page);
            if has_news(&page) {
                return Some(page);
            }
        }
        None
    }

    fn page(&mut self, wait: Duration) -> BoxFuture<'_, Result<v1::ReadStreamReply, ClientError>> {
        Box::pin(async move {
            self.source = Source::Calls;
            let request = self.request(wait);
            let caller = self.caller.waiting(request.wait_ms);
            let send = |channel: Channel, mut request: tonic::Request<v1::ReadStreamRequest>| {
                caller.shorten_wait(&mut request.get_mut().wait_ms);
                let node = FeedSource {
                    channel: channel.clone(),
                    _slot: request.extensions_mut().remove(),
                };
                async move {
                    let reply = StreamsClient::new(channel).read(request).await;
                    reply.map(|reply| reply.map(|page| (page, node)))
                }
            };
            let call = caller.call_within(Some(&self.run), request, TRY_WITHIN + wait, send);
            let (mut page, node): (v1::ReadStreamReply, FeedSource) = call.await?;
            self.accept(&mut page);
            if page.can_follow && page.up_to_date {
                let at = Instant::now();
                self.source = Source::Offer { node, at };
            }
            Ok(page)
        })
    }

    fn request(&self, wait: Duration) -> v1::ReadStreamRequest {
        v1::ReadStreamRequest {
            run_id: self.run.clone(),
            stream: self.stream.clone(),
            after: self.after.clone(),
            wait_ms: millis(wait),
        }
    }

    /// Moves past a page, and leaves only its new batches in it, decoded.
    fn accept(&mut self, page: &mut v1::ReadStreamReply) {
        page.batches.retain(|batch| batch.position > self.after);
        for batch in &mut page.batches {
            self.caller.payloads().decode(&mut batch.pieces);
        }
        if page.next > self.after {
            self.after.clone_from(&page.next);
        }
        page.next.clone_from(&self.after);
        self.has_ended = page.ended;
        self.is_truncated |= page.truncated;
    }
}

fn has_news(page: &v1::ReadStreamReply) -> bool {
    page.ended || !page.batches.is_empty()
}
