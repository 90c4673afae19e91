//! `OpenStream`: the connection of a work stream, with its heartbeats and its credit.

use std::{
    collections::VecDeque,
    mem,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use holdfast_proto::{
    parts::{PartReceiver, PartSender},
    v1::{self, from_worker::Message as FromWorker, to_worker::Message as ToWorker},
};
use tokio::{
    sync::mpsc,
    time::{Instant, Interval, MissedTickBehavior, timeout},
};
use tonic::Streaming;

use super::in_flight::InFlight;
use crate::worker::stream_message::StreamMessage;

/// The number of heartbeats that are remembered until they are echoed.
const HEARTBEATS_MAX: usize = 64;
/// The least time that a worker waits for a node behind a proxy, or for the leader behind another node.
pub(super) const PATIENCE_MIN: Duration = Duration::from_millis(500);
/// On a slow line, it waits for this many round trips.
const PATIENCE_ROUND_TRIPS: u32 = 3;

/// The connection is lost.
pub(super) struct Disconnected;

#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact of its own about the stream"
)]
pub(super) struct OpenStream {
    out: mpsc::Sender<StreamMessage>,
    /// Messages behind a large one that is being sent, or behind too many that are not answered.
    waiting: VecDeque<StreamMessage>,
    pub(super) in_flight: InFlight,
    /// Whether the stream is about to end, and waits for nothing any more.
    is_flushing: bool,
    /// `None`: the node accepts only whole messages.
    parts: Option<PartSender>,
    received_parts: PartReceiver,
    must_confirm_part: bool,
    pub(super) replies: Streaming<v1::ToWorker>,
    /// Whether the connection ends at the leader, so that its keep-alives show whether that is alive.
    pub(super) is_direct: bool,
    pub(super) forwarded_by: Option<u64>,
    pub(super) opened_at: Instant,
    /// When the last message has arrived.
    pub(super) heard_at: Instant,
    /// How long the last echo has taken.
    round_trip: Duration,
    /// The least patience during the first lease term of this stream.
    pub(super) first_patience: Duration,
    /// Without heartbeats.
    pub(super) sent_bytes: usize,
    /// How long leases last after a heartbeat.
    pub(super) term: Duration,
    /// How long before the end of its lease a step has to be over.
    pub(super) margin: Duration,
    pub(super) heartbeats: Interval,
    /// Heartbeats that were not echoed, with the time at which they were sent.
    unanswered: VecDeque<(u64, Instant)>,
    /// The number of heartbeats on this stream.
    pub(super) heartbeat: u64,
    /// The number of heartbeats on earlier streams. The leader echoes a late one on this stream, so no number is used twice.
    pub(super) earlier_heartbeats: u64,
    /// When the last echoed heartbeat was sent.
    pub(super) echoed_at: Instant,
    /// The number of runs and steps that the node may assign on this stream, counted from its start.
    pub(super) credit: v1::Credit,
    pub(super) is_credit_due: bool,
    /// Whether `Intake` decides the credit for runs. Otherwise each run that ends makes room for the next one.
    pub(super) is_gradual: bool,
    /// Whether the node knows that this worker shuts down.
    pub(super) is_leaving: bool,
    /// Answers with the outcome `UNKNOWN`, and when the message that each of them answers is sent again.
    pub(super) to_resend: VecDeque<(Instant, ToWorker)>,
}

impl OpenStream {
    /// `hello_sent_at` counts as the first heartbeat.
    pub(super) fn new(
        welcome: &v1::Welcome,
        (out, replies): (mpsc::Sender<StreamMessage>, Streaming<v1::ToWorker>),
        hello_sent_at: Instant,
        credit: v1::Credit,
    ) -> Self {
        let mut heartbeats = tokio::time::interval(Duration::from_millis(welcome.beat_ms.max(10)));
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            out,
            waiting: VecDeque::new(),
            in_flight: InFlight::default(),
            is_flushing: false,
            parts: welcome.accepts_parts.then(PartSender::default),
            received_parts: PartReceiver::default(),
            must_confirm_part: false,
            replies,
            is_direct: welcome.forwarded_by.is_none(),
            forwarded_by: welcome.forwarded_by,
            opened_at: Instant::now(),
            heard_at: Instant::now(),
            round_trip: hello_sent_at.elapsed(),
            first_patience: Duration::ZERO,
            sent_bytes: 0,
            term: Duration::from_millis(welcome.term_ms),
            margin: Duration::from_millis(welcome.stop_margin_ms),
            heartbeats,
            unanswered: VecDeque::new(),
            heartbeat: 0,
            earlier_heartbeats: 0,
            echoed_at: hello_sent_at,
            credit,
            is_credit_due: true,
            is_gradual: false,
            is_leaving: false,
            to_resend: VecDeque::new(),
        }
    }

    /// Sends a message behind all others. It may have to wait for a large one before it.
    pub(super) async fn send(
        &mut self,
        message: impl Into<StreamMessage>,
    ) -> Result<(), Disconnected> {
        self.waiting.push_back(message.into());
        self.send_waiting().await
    }

    /// Sends what is waiting. If the node has to confirm a part first, the rest follows after that.
    pub(super) async fn send_waiting(&mut self) -> Result<(), Disconnected> {
        while let Some(message) = self.next_message() {
            self.send_now(message).await?;
        }
        Ok(())
    }

    fn next_message(&mut self) -> Option<StreamMessage> {
        if mem::take(&mut self.must_confirm_part) {
            return Some(FromWorker::PartReceived(v1::PartReceived {}).into());
        }
        let Some(parts) = &mut self.parts else {
            return self.waiting.pop_front();
        };
        if !parts.is_sending() {
            if self.in_flight.is_full() && !self.is_flushing {
                return None;
            }
            let message = self.waiting.pop_front()?;
            let bytes = message.encoded_len();
            self.in_flight.note_sent(&message, bytes);
            if !parts.must_split(bytes) {
                self.sent_bytes += bytes;
                return Some(message);
            }
            parts.start(message.encoded());
        }
        let part = parts.next_part(Instant::now().into_std())?;
        self.sent_bytes += part.data.len();
        Some(FromWorker::Part(part).into())
    }

    /// Sends a message before those that are waiting.
    async fn send_now(&mut self, message: StreamMessage) -> Result<(), Disconnected> {
        let sent = if self.is_direct {
            self.out.send(message).await
        } else {
            // A proxy keeps the connection alive, also if its node never reads again.
            timeout(self.term, self.out.send(message))
                .await
                .map_err(|_| Disconnected)?
        };
        sent.map_err(|_| Disconnected)
    }

    /// The node has received the last part of a large message.
    pub(super) fn confirm_part(&mut self) {
        if let Some(parts) = &mut self.parts {
            parts.confirm(Instant::now().into_std());
        }
    }

    /// Adds a part of a large message of the node. Returns the message once it is complete.
    pub(super) fn add_part(&mut self, part: &v1::Part) -> Result<Option<ToWorker>, String> {
        self.must_confirm_part = true;
        let message = self.received_parts.add::<v1::ToWorker>(part)?;
        Ok(message.and_then(|message| message.message))
    }

    /// Sends what is waiting without further confirmations, because the stream is about to end.
    pub(super) async fn flush(&mut self) -> Result<(), Disconnected> {
        if let Some(parts) = &mut self.parts {
            parts.stop_splitting();
        }
        self.is_flushing = true;
        self.send_waiting().await
    }

    pub(super) async fn send_heartbeat(
        &mut self,
        is_stalled: &AtomicBool,
    ) -> Result<(), Disconnected> {
        self.in_flight.forget_older_than(2 * self.term);
        self.heartbeat += 1;
        let number = self.earlier_heartbeats + self.heartbeat;
        self.unanswered.push_back((number, Instant::now()));
        if self.unanswered.len() > HEARTBEATS_MAX {
            self.unanswered.pop_front();
        }
        let heartbeat = FromWorker::Beat(v1::Beat {
            number,
            delayed: !self.waiting.is_empty()
                || self.parts.as_ref().is_some_and(PartSender::is_sending),
            stalled: is_stalled.load(Ordering::Relaxed),
        });
        self.send_now(heartbeat.into()).await
    }

    pub(super) fn has_unanswered_heartbeat(&self) -> bool {
        !self.unanswered.is_empty()
    }

    pub(super) fn patience(&self) -> Duration {
        self.round_trips().max(PATIENCE_MIN)
    }

    /// The time that a healthy node needs for a sign of life on a new connection, with a reserve.
    pub(super) fn round_trips(&self) -> Duration {
        self.round_trip * PATIENCE_ROUND_TRIPS
    }

    /// When the worker looks for another way to the leader, unless a message arrives. `None` while no echo is missing.
    pub(super) fn silent_at(&self) -> Option<Instant> {
        let (_, sent_at) = self.unanswered.front()?;
        Some(self.heard_at.max(*sent_at) + self.tolerated_silence())
    }

    pub(super) fn tolerated_silence(&self) -> Duration {
        if self.heard_at < self.opened_at + self.term {
            self.patience().max(self.first_patience)
        } else {
            self.patience()
        }
    }

    /// Whether no heartbeat was echoed for a whole term. The node then considers this worker dead.
    pub(super) fn has_expired(&self) -> bool {
        self.echoed_at.elapsed() >= self.term
    }

    /// Notes the echo of a heartbeat. The term counts from the time at which that heartbeat was sent.
    pub(super) fn take_echo(&mut self, number: u64) {
        if number <= self.earlier_heartbeats {
            return;
        }
        while let Some((heartbeat, sent_at)) = self.unanswered.pop_front() {
            if heartbeat == number {
                self.echoed_at = sent_at;
                self.round_trip = sent_at.elapsed();
                return;
            }
        }
    }

    /// Tells the node once that it must assign no more runs and steps.
    pub(super) async fn leave(&mut self) -> Result<(), Disconnected> {
        if std::mem::replace(&mut self.is_leaving, true) {
            return Ok(());
        }
        let credit = v1::Credit {
            leaving: true,
            ..v1::Credit::default()
        };
        self.send(FromWorker::Credit(credit)).await
    }

    /// Allows the node to assign one more step.
    pub(super) fn add_step_credit(&mut self) {
        self.credit.steps += 1;
        self.is_credit_due = true;
    }
}
