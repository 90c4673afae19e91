//! Delivers the requests that workflows have sent, from the partitions that this node leads.
//!
//! `scheduler::relay` decides which request is delivered when, and says why that is safe. This task starts the deliveries.

mod delivery;
mod turns;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    relay::{Cursor, Due, Lane, Lanes, Page},
    values::outgoing::OutgoingKey,
};
use tokio::{
    sync::{Semaphore, mpsc, oneshot, watch},
    task::JoinSet,
    time::sleep,
};

use self::{
    delivery::Delivery,
    turns::{Turn, Turns},
};
use super::Api;
use crate::{
    partitions::{Partition, pace::BACKLOG_MIN},
    stop::stopped,
};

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

/// A request that waits for its turn.
enum Queued {
    Send(OutgoingKey),
    /// It has a task, which gets the turn through this channel.
    Watched(oneshot::Sender<Turn>),
}

struct Relay {
    api: Arc<Api>,
    partition: Arc<Partition>,
    calls: Arc<Semaphore>,
    cursor: Cursor,
    lanes: Lanes<Queued>,
    turns: Turns,
    /// Has each lane at most once.
    ended_turns: mpsc::UnboundedReceiver<Lane>,
    deliveries: JoinSet<()>,
}

impl Relay {
    fn new(api: &Arc<Api>, partition: &Arc<Partition>) -> Self {
        let (turns, ended_turns) = Turns::new();
        Self {
            api: Arc::clone(api),
            partition: Arc::clone(partition),
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            cursor: Cursor::default(),
            lanes: Lanes::new(BACKLOG_MIN),
            turns,
            ended_turns,
            deliveries: JoinSet::new(),
        }
    }

    /// Returns when this node does not lead any more, or a delivery has panicked. All deliveries end then.
    async fn run(mut self) {
        let partition = Arc::clone(&self.partition);
        while partition.is_led_here() {
            self.start_due().await;
            while let Ok(lane) = self.ended_turns.try_recv() {
                self.end_turn(lane);
            }
            if let Some(senders) = self.lanes.take_senders_ahead() {
                partition.pace.set_senders_ahead(senders);
            }
            tokio::select! {
                () = partition.outgoing_sent.notified() => self.cursor.note_sent(),
                Some(lane) = self.ended_turns.recv() => self.end_turn(lane),
                Some(ended) = self.deliveries.join_next() => if ended.is_err() { break },
                () = sleep(CHECK_INTERVAL) => {}
            }
        }
        partition.pace.set_senders_ahead(BTreeSet::new());
    }

    async fn start_due(&mut self) {
        let now = self.partition.approximate_now();
        let Some(first) = self.cursor.next_read(now) else {
            return;
        };
        let read = self
            .api
            .read(&self.partition, Freshness::Stale, move |rows| {
                Page::read(rows, first, now, ROWS_PER_READ)
            });
        let Ok((page, _)) = read.await else {
            return; // `read` has logged it, and the next check tries again
        };
        for due in self.cursor.advance(page) {
            self.queue(due);
        }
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
        if let Some(first) = self.lanes.push(&due.lane, queued) {
            self.begin(due.lane, first);
        }
    }

    fn end_turn(&mut self, lane: Lane) {
        if let Some(next) = self.lanes.end_turn(&lane) {
            self.begin(lane, next);
        } else if !self.lanes.has_requests_to(&lane.target) {
            self.turns.forget(&lane.target);
        }
    }

    fn begin(&mut self, lane: Lane, request: Queued) {
        let turn = self.turns.begin(lane);
        match request {
            Queued::Send(key) => {
                let delivery = self.delivery(key);
                self.deliveries.spawn(delivery.run(turn));
            }
            // If it was given up, the turn ends here.
            Queued::Watched(give_turn) => drop(give_turn.send(turn)),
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
