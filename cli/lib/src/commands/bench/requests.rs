//! `bench requests`: callers add 1 to counters, and wait for the replies.
//!
//! A counter is a loop or an entity.

use std::{
    cell::RefCell,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use futures::{StreamExt, TryStreamExt, stream};
use holdfast::{Client, Cx, Entity, Fail, Handler, Request, Worker, Workflow};

use super::results::{Measurement, histogram, micros_since};
use super::workload::SLOTS;
use crate::output::Failure;

/// The input moves the folds, so that loops which get their requests in turn do not all fold at once.
pub const COUNTER: Workflow<u64, ()> = Workflow::new("bench-counts");
/// Its input is the ID of a counter.
pub const SENDER: Workflow<String, ()> = Workflow::new("bench-sends");
pub const ADD: Request<u64, u64> = Request::new("bench-add");
const FOLD_EVERY: u64 = 100;
const ENTITY: Entity<u64> = Entity::new("bench-counter");
const INCREASE: Handler<u64, u64, u64> = ENTITY.handler("add");
/// Entities that are started or terminated at the same time.
const CHANGES_AT_ONCE: usize = 64;

pub(crate) async fn counter(cx: Cx, offset: u64) -> Result<(), Fail> {
    let mut count: u64 = cx.folded().unwrap_or(0);
    loop {
        let request = cx.receive(ADD).await?;
        count += request.input;
        request.reply(count);
        if (count + offset).is_multiple_of(FOLD_EVERY) {
            return cx.fold(count).await;
        }
    }
}

/// Sends ten requests. They are handled in order, so it awaits only the last one.
pub(crate) async fn sender(cx: Cx, counter: String) -> Result<(), Fail> {
    for _ in 0..9 {
        cx.request(&counter, ADD, 1).send();
    }
    cx.request(&counter, ADD, 1).await?;
    Ok(())
}

pub fn entity_worker(client: &Client) -> Worker {
    let increase = async |count: &mut u64, _: Cx, amount: u64| {
        *count += amount;
        Ok(*count)
    };
    let worker = Worker::new(client, "bench-entities").slots(SLOTS);
    worker.entity(ENTITY.on(INCREASE, increase))
}

/// The entities of one benchmark, with all replies that they have given.
pub struct Counters {
    addresses: Arc<Addresses>,
    replies: RefCell<Vec<Vec<u64>>>,
}

struct Addresses {
    client: Client,
    ids: Vec<String>,
    has_handlers: bool,
    /// The number of the next request. The entities get their requests in turn.
    next: AtomicUsize,
}

struct Reply {
    entity: usize,
    count: u64,
    micros: u64,
}

impl Addresses {
    /// Each request has a start, as with an entity of which the caller does not know whether it exists.
    async fn add_to_next(&self) -> Result<Reply, Failure> {
        let entity = self.next.fetch_add(1, Ordering::Relaxed) % self.ids.len();
        let sent = Instant::now();
        let id = &self.ids[entity];
        let count = if self.has_handlers {
            self.client.entity(ENTITY, id).request(INCREASE, 1).await?
        } else {
            let start = self.client.start(COUNTER, id, entity as u64);
            start.request(ADD, 1).await?
        };
        Ok(Reply {
            entity,
            count,
            micros: micros_since(sent),
        })
    }

    async fn add_until(self: Arc<Self>, end: Instant) -> Result<Vec<Reply>, Failure> {
        let mut replies = Vec::new();
        while Instant::now() < end {
            replies.push(self.add_to_next().await?);
        }
        Ok(replies)
    }
}

impl Counters {
    /// Starts each entity with a first request.
    pub async fn start(
        client: &Client,
        entities: u32,
        has_handlers: bool,
    ) -> Result<Self, Failure> {
        let series = uuid::Uuid::now_v7();
        let ids = (0..entities).map(|number| format!("counter-{series}-{number}"));
        let addresses = Arc::new(Addresses {
            client: client.clone(),
            ids: ids.collect(),
            has_handlers,
            next: AtomicUsize::new(0),
        });
        let first = stream::iter(0..entities).map(|_| addresses.add_to_next());
        let first: Vec<Reply> = first
            .buffer_unordered(CHANGES_AT_ONCE)
            .try_collect()
            .await?;
        let mut replies = vec![Vec::new(); first.len()];
        for reply in first {
            replies[reply.entity].push(reply.count);
        }
        Ok(Self {
            addresses,
            replies: RefCell::new(replies),
        })
    }

    /// A closed loop. A request that fails ends the benchmark, because the replies could not be checked any more.
    pub async fn measure(
        &self,
        callers: usize,
        duration: Duration,
    ) -> Result<Measurement, Failure> {
        let started = Instant::now();
        let name = format!("requests {} conc {callers}", self.addresses.ids.len());
        let caller = |_| tokio::spawn(self.addresses.clone().add_until(started + duration));
        let callers = futures::future::try_join_all((0..callers).map(caller)).await;
        let duration = started.elapsed();
        let (mut latency, mut replies) = (histogram(), self.replies.borrow_mut());
        for caller in callers.map_err(Failure::error)? {
            for reply in caller? {
                latency.saturating_record(reply.micros);
                replies[reply.entity].push(reply.count);
            }
        }
        for (id, counts) in self.addresses.ids.iter().zip(replies.iter_mut()) {
            verify_counts(id, counts)?;
        }
        Ok(Measurement {
            name,
            unit: "request",
            runs: latency.len(),
            steps: 0,
            duration,
            latency,
            errors: 0,
            cost: None,
        })
    }

    /// Entities never end by themselves, and the cluster may be one that stays.
    pub async fn terminate(&self) -> Result<(), Failure> {
        let Addresses { client, ids, .. } = &*self.addresses;
        let terminate = async |id: &String| {
            let run = client.run(COUNTER, id);
            run.terminate("the benchmark has ended").await.map(drop)
        };
        let ending = stream::iter(ids).map(terminate);
        Ok(ending
            .buffer_unordered(CHANGES_AT_ONCE)
            .try_collect()
            .await?)
    }
}

/// If each request was handled once, the replies of an entity are 1 to n.
fn verify_counts(id: &str, counts: &mut [u64]) -> Result<(), Failure> {
    counts.sort_unstable();
    let mut pairs = (1..).zip(counts.iter());
    match pairs.find(|(expected, count)| expected != *count) {
        None => Ok(()),
        Some((expected, count)) => Err(Failure::error(format!(
            "the replies of {id} are not 1 to {}: there is {count} in place of {expected}",
            counts.len()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_was_lost_or_handled_twice_fails_the_benchmark() {
        assert!(verify_counts("c", &mut [3, 1, 2]).is_ok());
        assert!(verify_counts("c", &mut [1, 2, 2]).is_err());
        assert!(verify_counts("c", &mut [1, 2, 4]).is_err());
    }
}
