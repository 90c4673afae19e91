//! Delivers the requests that workflows have sent, from the partitions that this node leads.
//!
//! This task finds the rows that are due, and starts a delivery for each. It keeps nothing that the next leader needs.

mod delivery;

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::RunId, rows::TypedRows, time::Timestamp, values::outgoing::OutgoingKey, views,
};
use tokio::{
    sync::{Semaphore, oneshot, watch},
    task::JoinSet,
    time::sleep,
};

use self::delivery::{Delivery, Turn};
use super::Api;
use crate::{partitions::Partition, stop::stopped};

/// How often the task looks whether this node leads, and whether a request for later is due.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const ROWS_PER_READ: usize = 1_000;
/// The requests that try to get into the queue of one run at the same time. If it is full, only these repeat their calls.
const SENDING_PER_TARGET: usize = 64;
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
#[derive(Clone)]
struct Due {
    key: OutgoingKey,
    sender: RunId,
    target: RunId,
}

/// The deliveries to one run.
struct Target {
    sending: Arc<Semaphore>,
    keys: HashSet<OutgoingKey>,
    /// The newest request of each sender. The channel closes once it is stored.
    newest: HashMap<RunId, (OutgoingKey, oneshot::Receiver<()>)>,
}

struct Relay {
    api: Arc<Api>,
    partition: Arc<Partition>,
    calls: Arc<Semaphore>,
    /// All rows before this key have a delivery, and no new row can come before it.
    first_unread: OutgoingKey,
    /// When the rows have to be read again, even if no request is sent.
    next_due: Option<Timestamp>,
    targets: HashMap<RunId, Target>,
    deliveries: JoinSet<Due>,
}

impl Relay {
    fn new(api: &Arc<Api>, partition: &Arc<Partition>) -> Self {
        Self {
            api: Arc::clone(api),
            partition: Arc::clone(partition),
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            first_unread: OutgoingKey::default(),
            next_due: Some(Timestamp(0)),
            targets: HashMap::new(),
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
            tokio::select! {
                () = partition.outgoing_sent.notified() => self.next_due = Some(Timestamp(0)),
                Some(ended) = self.deliveries.join_next() => {
                    let Ok(due) = ended else { return };
                    self.forget(&due);
                }
                () = sleep(CHECK_INTERVAL) => {}
            }
        }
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
                        sender,
                        target,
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
            self.start(due);
        }
    }

    fn start(&mut self, due: Due) {
        let target = self
            .targets
            .entry(due.target.clone())
            .or_insert_with(|| Target {
                sending: Arc::new(Semaphore::new(SENDING_PER_TARGET)),
                keys: HashSet::new(),
                newest: HashMap::new(),
            });
        if !target.keys.insert(due.key) {
            return;
        }
        let (stored, is_stored) = oneshot::channel();
        let earlier = target
            .newest
            .insert(due.sender.clone(), (due.key, is_stored));
        let turn = Turn {
            earlier: earlier.map(|(_, is_stored)| is_stored),
            sending: Arc::clone(&target.sending),
            _stored: stored,
        };
        let delivery = Delivery {
            api: Arc::clone(&self.api),
            partition: Arc::clone(&self.partition),
            calls: Arc::clone(&self.calls),
            key: due.key,
        };
        self.deliveries.spawn(async move {
            delivery.run(turn).await;
            due
        });
    }

    fn forget(&mut self, due: &Due) {
        let Some(target) = self.targets.get_mut(&due.target) else {
            return;
        };
        target.keys.remove(&due.key);
        if target.keys.is_empty() {
            self.targets.remove(&due.target);
        } else if target
            .newest
            .get(&due.sender)
            .is_some_and(|(key, _)| *key == due.key)
        {
            target.newest.remove(&due.sender);
        }
    }
}
