//! The leader's end of the stream that carries entries to one follower, and its replies back in order.
//!
//! When the requests end, the sending half closes. When the replies are dropped, the requests are dropped with them at
//! once: openraft holds a lock inside a stream of requests that waits.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use tokio::time::Instant;

/// How many requests can be without a reply. The follower queues up to 64, so that a slow
/// disk there does not fill this node's memory.
pub(crate) const IN_FLIGHT_MAX: usize = 32;

/// The stream fails if a request has no reply after this time.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the age of the oldest request is checked.
const CHECK_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug, thiserror::Error)]
pub(crate) enum StreamError {
    #[error(transparent)]
    Call(#[from] Box<tonic::Status>),
    #[error("no reply to a request for {0:?}")]
    NoReply(Duration),
    #[error("a reply without a request")]
    UnexpectedReply,
}

struct Shared<S> {
    requests: Option<S>,
    /// When each request without a reply was sent, in order.
    sent: VecDeque<Instant>,
    waker: Option<Waker>,
}

/// Yields requests while fewer than [`IN_FLIGHT_MAX`] are without a reply.
pub(crate) struct Requests<S> {
    shared: Arc<Mutex<Shared<S>>>,
}

/// Counts the requests without a reply. Dropping it ends and drops the requests.
pub(crate) struct InFlight<S> {
    shared: Arc<Mutex<Shared<S>>>,
}

pub(crate) fn in_flight<S>(requests: S) -> (Requests<S>, InFlight<S>) {
    let shared = Shared {
        requests: Some(requests),
        sent: VecDeque::new(),
        waker: None,
    };
    let shared = Arc::new(Mutex::new(shared));
    (
        Requests {
            shared: Arc::clone(&shared),
        },
        InFlight { shared },
    )
}

impl<S: Stream + Unpin> Stream for Requests<S> {
    type Item = S::Item;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut shared = self.shared.lock();
        shared.waker = Some(cx.waker().clone());
        if shared.sent.len() >= IN_FLIGHT_MAX {
            return Poll::Pending;
        }
        let Some(requests) = shared.requests.as_mut() else {
            return Poll::Ready(None);
        };
        match requests.poll_next_unpin(cx) {
            Poll::Pending => Poll::Pending,
            Poll::Ready(None) => {
                shared.requests = None;
                Poll::Ready(None)
            }
            Poll::Ready(Some(request)) => {
                shared.sent.push_back(Instant::now());
                Poll::Ready(Some(request))
            }
        }
    }
}

impl<S> InFlight<S> {
    /// The oldest request has got its reply.
    fn complete_oldest(&self) -> Result<(), StreamError> {
        let mut shared = self.shared.lock();
        let was_full = shared.sent.len() >= IN_FLIGHT_MAX;
        shared
            .sent
            .pop_front()
            .ok_or(StreamError::UnexpectedReply)?;
        let waker = if was_full { shared.waker.take() } else { None };
        drop(shared);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    fn oldest_age(&self) -> Option<Duration> {
        self.shared.lock().sent.front().map(Instant::elapsed)
    }
}

impl<S> Drop for InFlight<S> {
    fn drop(&mut self) {
        let (requests, waker) = {
            let mut shared = self.shared.lock();
            (shared.requests.take(), shared.waker.take())
        };
        drop(requests);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// Yields the replies in the order of their requests. Ends with the replies, or after the first error.
/// `extra_time` extends [`REPLY_TIMEOUT`].
pub(crate) fn pair_in_order<S, R, T>(
    in_flight: InFlight<S>,
    replies: R,
    extra_time: impl Fn() -> Duration + Send + 'static,
) -> impl Stream<Item = Result<T, StreamError>> + Send
where
    S: Send + 'static,
    R: Stream<Item = Result<T, tonic::Status>> + Send + Unpin + 'static,
    T: Send + 'static,
{
    futures::stream::unfold(Some((in_flight, replies, extra_time)), |state| async move {
        let (in_flight, mut replies, extra_time) = state?;
        loop {
            match tokio::time::timeout(CHECK_EVERY, replies.next()).await {
                Ok(None) => return None,
                Ok(Some(Err(status))) => return Some((Err(Box::new(status).into()), None)),
                Ok(Some(Ok(reply))) => {
                    let item = in_flight.complete_oldest().map(|()| reply);
                    let state = item.is_ok().then_some((in_flight, replies, extra_time));
                    return Some((item, state));
                }
                Err(_) => {
                    if let Some(age) = in_flight.oldest_age()
                        && age >= REPLY_TIMEOUT + extra_time()
                    {
                        return Some((Err(StreamError::NoReply(age)), None));
                    }
                }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::channel::mpsc;

    struct SetOnDrop(Arc<Mutex<bool>>);
    impl Drop for SetOnDrop {
        fn drop(&mut self) {
            *self.0.lock() = true;
        }
    }

    #[tokio::test]
    async fn dropping_the_replies_drops_the_requests_at_once() {
        let is_dropped = Arc::new(Mutex::new(false));
        let guard = SetOnDrop(Arc::clone(&is_dropped));
        let endless = Box::pin(futures::stream::pending::<u8>().map(move |request| {
            let _owned = &guard;
            request
        }));
        let (mut requests, in_flight) = in_flight(endless);
        let waiting = tokio::spawn(async move { requests.next().await });
        tokio::task::yield_now().await;
        let (_keep, replies) = mpsc::unbounded::<Result<u8, tonic::Status>>();
        let replies = pair_in_order(in_flight, replies, Duration::default);
        drop(replies);
        assert!(*is_dropped.lock());
        assert_eq!(waiting.await.unwrap(), None, "the sending half closes");
    }

    #[tokio::test]
    async fn the_stream_ends_with_the_replies() {
        let (requests, in_flight) = in_flight(futures::stream::iter([1_u8, 2]).boxed());
        assert_eq!(requests.collect::<Vec<_>>().await, vec![1, 2]);
        let replies = futures::stream::iter([Ok::<_, tonic::Status>(10_u8), Ok(20)]);
        let results: Vec<_> = pair_in_order(in_flight, replies, Duration::default)
            .collect()
            .await;
        assert_eq!(
            results.into_iter().map(Result::unwrap).collect::<Vec<_>>(),
            vec![10, 20]
        );
    }

    #[tokio::test]
    async fn an_error_is_the_last_item_and_no_reply_is_skipped() {
        let (requests, in_flight) = in_flight(futures::stream::iter([1_u8, 2, 3]).boxed());
        assert_eq!(requests.collect::<Vec<_>>().await.len(), 3);
        let error = Err(tonic::Status::unavailable("reset"));
        let replies = futures::stream::iter([Ok(10_u8), error, Ok(30)]);
        let results: Vec<_> = pair_in_order(in_flight, replies, Duration::default)
            .collect()
            .await;
        assert_eq!(results.len(), 2);
        assert!(results[0].is_ok() && results[1].is_err());
    }

    #[tokio::test]
    async fn the_number_of_requests_in_flight_is_bounded() {
        let (mut requests, in_flight) = in_flight(futures::stream::iter(0_u8..200).boxed());
        for _ in 0..IN_FLIGHT_MAX {
            requests.next().await.unwrap();
        }
        assert!(futures::poll!(requests.next()).is_pending());
        in_flight.complete_oldest().unwrap();
        assert!(futures::poll!(requests.next()).is_ready());
    }

    #[tokio::test]
    async fn a_missing_reply_is_an_error_and_an_idle_stream_is_not() {
        let (mut requests, in_flight) = in_flight(futures::stream::iter([1_u8]).boxed());
        let (_keep, replies) = mpsc::unbounded::<Result<u8, tonic::Status>>();
        let mut replies = Box::pin(pair_in_order(in_flight, replies, Duration::default));
        let idle = tokio::time::timeout(CHECK_EVERY * 3, replies.next()).await;
        assert!(idle.is_err(), "an idle stream stays open");
        requests.next().await.unwrap();
        let shared = Arc::clone(&requests.shared);
        let long_ago = Instant::now()
            .checked_sub(REPLY_TIMEOUT)
            .expect("the machine has been up for longer");
        shared.lock().sent[0] = long_ago;
        assert!(matches!(
            replies.next().await,
            Some(Err(StreamError::NoReply(_)))
        ));
    }
}
