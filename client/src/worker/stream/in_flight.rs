//! `InFlight`: the bytes of the results that a stream has sent, and that its node has not answered.
//!
//! While they are many, further messages wait in the worker, where heartbeats pass them. On the connection nothing can.

use std::{collections::VecDeque, time::Duration};

use holdfast_proto::v1::{from_worker::Message as FromWorker, to_worker::Message as ToWorker};
use tokio::time::Instant;

use crate::worker::stream_message::StreamMessage;

const BYTES_MAX: usize = 2 << 20;
/// A larger message goes in parts, between which there is room for heartbeats.
const COUNTED_PER_MESSAGE_MAX: usize = BYTES_MAX / 4;

#[derive(Default)]
pub(super) struct InFlight {
    /// When each message was sent, and its size. Answers come in nearly this order.
    sent: VecDeque<(Instant, usize)>,
    bytes: usize,
}

impl InFlight {
    pub(super) fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX
    }

    pub(super) fn note_sent(&mut self, message: &StreamMessage, bytes: usize) {
        let gets_answer = match message {
            StreamMessage::Advance(_) => true,
            StreamMessage::Other(other) => matches!(
                other.message,
                Some(FromWorker::Report(_) | FromWorker::Save(_) | FromWorker::Emit(_))
            ),
        };
        if gets_answer {
            let counted = bytes.min(COUNTED_PER_MESSAGE_MAX);
            self.sent.push_back((Instant::now(), counted));
            self.bytes += counted;
        }
    }

    pub(super) fn note_received(&mut self, message: &ToWorker) {
        if matches!(
            message,
            ToWorker::Advanced(_)
                | ToWorker::Reported(_)
                | ToWorker::Saved(_)
                | ToWorker::Emitted(_)
        ) {
            self.remove_oldest();
        }
    }

    /// Forgets the messages that were sent this long ago, so that a missing answer never blocks the stream.
    pub(super) fn forget_older_than(&mut self, age: Duration) {
        while self.sent.front().is_some_and(|(at, _)| at.elapsed() > age) {
            self.remove_oldest();
        }
    }

    fn remove_oldest(&mut self) {
        if let Some((_, bytes)) = self.sent.pop_front() {
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_proto::v1;

    use super::*;

    fn fill(in_flight: &mut InFlight) -> usize {
        let result = StreamMessage::Advance(v1::Advance::default().into());
        let mut sent = 0;
        while !in_flight.is_full() {
            in_flight.note_sent(&result, 200_000);
            sent += 1;
        }
        sent
    }

    #[tokio::test(start_paused = true)]
    async fn each_answer_makes_room_for_another_result_and_a_missing_one_does_so_later() {
        let mut in_flight = InFlight::default();
        assert_eq!(fill(&mut in_flight), 11);
        in_flight.note_received(&ToWorker::Beat(v1::Beat::default()));
        assert_eq!(fill(&mut in_flight), 0);
        in_flight.note_received(&ToWorker::Advanced(v1::Advanced::default()));
        assert_eq!(fill(&mut in_flight), 1);
        tokio::time::advance(Duration::from_secs(6)).await;
        in_flight.forget_older_than(Duration::from_secs(5));
        assert_eq!(fill(&mut in_flight), 11);
    }
}
