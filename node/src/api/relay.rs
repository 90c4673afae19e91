//! Delivers the requests that workflows have sent, from the partitions that this node leads.
//!
//! This task finds the rows that are due, and starts a delivery for each in its turn. It keeps nothing that the next leader
//! needs.

mod delivery;
mod lanes;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use holdfast_raft::Freshness;
use holdfast_scheduler::{rows::TypedRows, time::Timestamp, values::outgoing::OutgoingKey, views};
use tokio::{
    sync::{Semaphore, mpsc, oneshot, watch},
    task::JoinSet,
    time::sleep,
};

use self::{
    delivery::Delivery,
    lanes::{Lane, Lanes, Queued, Turn},
};
use super::Api;
use crate::{partitions::Partition, stop::stopped};

/// How often the task looks whether this node leads, and whether a request for later is due.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const ROWS_PER_READ: usize = 1_000;
/// The calls of one partition at the same time, so that a backlog leaves room in the log for clients.
const CALLS_MAX: usize = 512;

pub async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    let all = async {
        while api.partitions.all().is_empty() {
            sleep(CHECK_INTERVAL).await;
        }
        let partitions = api.partitions.all().into_iter();
        join_all(partitions.map(|partition| follow_partition(&api, partition))).await
    };
    tokio::select! {
        _ = all => {}
        () = stopped(&mut stop) => {}
    }
}

async fn follow_partition(api: &Arc<Api>, partition: Arc<Partition>) {
    loop {
        if partition.is_led_here() {
            Relay::new(api, &partition).run().await;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// A request that is due.
struct Due {
    key: OutgoingKey,
    lane: Lane,
    /// Whether it may have to be withdrawn before its turn.
    can_be_given_up: bool,
}

struct Relay {
    api: Arc<Api>,
    partition: Arc<Partition>,
    calls: Arc<Semaphore>,
    /// All rows before this key are in their lanes, and no new row can come before it.
    first_unread: OutgoingKey,
    /// The rows from `first_unread` on that are in their lanes, too.
    read_ahead: BTreeSet<OutgoingKey>,
    /// When the rows have to be read again, even if no request is sent.
    next_due: Option<Timestamp>,
    lanes: Lanes,
    /// Has each lane at most once.
    ended_turns: mpsc::UnboundedReceiver<Lane>,
    deliveries: JoinSet<()>,
}

impl Relay {
    fn new(api: &Arc<Api>, partition: &Arc<Partition>) -> Self {
        let (lanes, ended_turns) = Lanes::new();
        Self {
            api: Arc::clone(api),
            partition: Arc::clone(partition),
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            first_unread: OutgoingKey::default(),
            read_ahead: BTreeSet::new(),
            next_due: Some(Timestamp(0)),
            lanes,
            ended_turns,
            deliveries: JoinSet::new(),
        }
    }

    /// Returns when this node does not lead any more, or a delivery has panicked. All deliveries end then.
    async fn run(mut self) {
        let partition = Arc::clone(&self.partition);
        while partition.is_led_here() {
            if self
                .next_due
                .is_some_and(|due| due <= partition.approximate_now())
            {
                self.start_due().await;
            }
            while let Ok(lane) = self.ended_turns.try_recv() {
                self.end_turn(&lane);
            }
            if let Some(senders) = self.lanes.take_senders_ahead() {
                partition.pace.set_senders_ahead(senders);
            }
            tokio::select! {
                () = partition.outgoing_sent.notified() => self.next_due = Some(Timestamp(0)),
                Some(lane) = self.ended_turns.recv() => self.end_turn(&lane),
                Some(ended) = self.deliveries.join_next() => if ended.is_err() { break },
                () = sleep(CHECK_INTERVAL) => {}
            }
        }
        partition.pace.set_senders_ahead(BTreeSet::new());
    }

    async fn start_due(&mut self) {
        let (first, now) = (self.first_unread, self.partition.approximate_now());
        let read = self
            .api
            .read(&self.partition, Freshness::Stale, move |rows| {
                let clock = rows.partition()?.unwrap_or_default().clock;
                let (mut due, mut next_due) = (Vec::new(), None);
                views::scan_outgoing(rows, first, |key, request| {
                    // Rows after the clock of the log are read again, so they must not fill the page for ever.
                    if key.due > now.max(clock) || (due.len() >= ROWS_PER_READ && key.due <= clock)
                    {
                        next_due = Some(key.due);
                        return false;
                    }
                    let (sender, target) = (request.sender.clone(), request.spec.run.clone());
                    due.push(Due {
                        key,
                        lane: Lane { sender, target },
                        can_be_given_up: request.spec.send_after.is_none()
                            || request.withdraw_at.is_some(),
                    });
                    true
                })?;
                Ok((due, next_due, clock))
            });
        let Ok(((due, next_due, clock), _)) = read.await else {
            return; // `read` has logged it, and the next check tries again
        };
        self.next_due = next_due;
        for due in due {
            // New rows have at least the time of the log, and larger tickets.
            if due.key.due <= clock {
                self.first_unread = due.key;
            }
            if self.read_ahead.insert(due.key) {
                self.queue(due);
            }
        }
        self.read_ahead = self.read_ahead.split_off(&self.first_unread);
    }

    /// A plain send stays in its row until its turn. Other requests need a task that watches their time.
    fn queue(&mut self, due: Due) {
        let queued = if due.can_be_given_up {
            let (give_turn, turn) = oneshot::channel();
            let delivery = self.delivery(due.key);
            self.deliveries.spawn(delivery.run_unless_given_up(turn));
            Queued::Watched(give_turn)
        } else {
            Queued::Send(due.key)
        };
        let first = self.lanes.push(due.lane, queued);
        self.begin(first);
    }

    fn end_turn(&mut self, lane: &Lane) {
        let next = self.lanes.next(lane);
        self.begin(next);
    }

    fn begin(&mut self, next: Option<(Queued, Turn)>) {
        match next {
            Some((Queued::Send(key), turn)) => {
                let delivery = self.delivery(key);
                self.deliveries.spawn(delivery.run(turn));
            }
            // If it was given up, the turn ends here.
            Some((Queued::Watched(give_turn), turn)) => drop(give_turn.send(turn)),
            None => {}
        }
    }

    fn delivery(&self, key: OutgoingKey) -> Delivery {
        Delivery {
            api: Arc::clone(&self.api),
            partition: Arc::clone(&self.partition),
            calls: Arc::clone(&self.calls),
            key,
        }
    }
}
