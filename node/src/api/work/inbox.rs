//! Reads what a worker sends in its order, and its heartbeats before their turn.

use std::{collections::VecDeque, future::pending};

use futures::{Stream, StreamExt, stream::Fuse};
use prost::Message;
use tonic::Status;

use holdfast_proto::v1::{self, from_worker::Message as FromWorker};

/// When messages of this size wait for their turn, no others are read.
const WAITING_BYTES_MAX: usize = 1 << 20;

pub struct Inbox<S> {
    stream: Fuse<S>,
    /// What was sent before a heartbeat that was read early, with its size.
    waiting: VecDeque<(usize, FromWorker)>,
    waiting_bytes: usize,
}

impl<S: Stream<Item = Result<v1::FromWorker, Status>> + Unpin> Inbox<S> {
    pub fn new(stream: S) -> Self {
        Self {
            stream: stream.fuse(),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
        }
    }

    /// Waits for the next message. `None` if the worker has disconnected.
    pub async fn next(&mut self) -> Option<FromWorker> {
        if let Some((bytes, message)) = self.waiting.pop_front() {
            self.waiting_bytes -= bytes;
            return Some(message);
        }
        loop {
            let next = self.stream.next().await?.ok()?;
            if next.message.is_some() {
                return next.message;
            }
            // This is a message of a newer protocol.
        }
    }

    /// Waits for the next heartbeat, and keeps what was sent before it.
    pub async fn next_beat(&mut self) -> v1::Beat {
        while self.waiting_bytes < WAITING_BYTES_MAX
            && let Some(Ok(next)) = self.stream.next().await
        {
            let bytes = next.encoded_len();
            match next.message {
                Some(FromWorker::Beat(beat)) => return beat,
                Some(message) => {
                    self.waiting.push_back((bytes, message));
                    self.waiting_bytes += bytes;
                }
                None => {}
            }
        }
        pending().await
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, stream};

    use super::*;

    fn report(fence: u64, output_bytes: usize) -> FromWorker {
        let output = vec![b'1'; output_bytes];
        let kind = v1::attempt_outcome::Kind::Done(output.into());
        FromWorker::Report(v1::Report {
            fence,
            outcome: Some(v1::AttemptOutcome {
                kind: Some(kind),
                traceback: String::new(),
                read_key: false,
            }),
            ..v1::Report::default()
        })
    }

    fn beat(number: u64) -> FromWorker {
        FromWorker::Beat(v1::Beat {
            number,
            ..v1::Beat::default()
        })
    }

    #[test]
    fn a_heartbeat_does_not_wait_for_the_messages_before_it_unless_they_are_large() {
        let small = [report(1, 1), report(2, 1), beat(7), report(3, 1)];
        let sent = small.into_iter().chain([report(4, 2 << 20), beat(8)]);
        let sent = sent.map(|message| {
            let message = Some(message);
            Ok(v1::FromWorker { message })
        });
        let mut inbox = Inbox::new(stream::iter(sent));
        let next_is = |next: Option<FromWorker>, fence: u64| match next {
            Some(FromWorker::Report(report)) => report.fence == fence,
            _ => false,
        };
        let first = inbox.next().now_or_never().unwrap();
        assert!(next_is(first, 1));
        let early = inbox.next_beat().now_or_never().unwrap();
        assert_eq!(early.number, 7);
        assert!(inbox.next_beat().now_or_never().is_none());
        for fence in 2..=4 {
            let next = inbox.next().now_or_never().unwrap();
            assert!(next_is(next, fence), "report {fence} comes next");
        }
        let last = inbox.next_beat().now_or_never().unwrap();
        assert_eq!(last.number, 8);
        assert!(inbox.next().now_or_never().unwrap().is_none());
    }
}
