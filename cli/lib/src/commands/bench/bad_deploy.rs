//! `bench bad-deploy`: workflows send requests to counters, first to right code and then to a bug, which is rolled back.
//!
//! Meanwhile a client calls another counter. The worker is a part of this process.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use futures::{StreamExt, TryStreamExt, stream};
use holdfast::{Client, Cx, Entity, Fail, Handler, Worker, Workflow, wire};
use serde_json::json;

use super::{
    results::{histogram, micros_since, to_ms},
    workload::SLOTS,
};
use crate::output::{self, Failure};

const NAME: &str = "bench-account";
const COUNTER: Entity<u32> = Entity::new(NAME);
const ADD: Handler<u32, u32, ()> = COUNTER.handler("add");
const READ: Handler<u32, (), u32> = COUNTER.handler("read");
/// Sends a number of requests to one counter.
const SENDER: Workflow<(String, u32), ()> = Workflow::new("bench-sender");
const CALLS_AT_ONCE: usize = 16;
/// The senders wait after about this many requests. All of them at once would measure an overload, and not the normal rate.
const WAVE: u32 = 2_000;
const POLL: Duration = Duration::from_millis(20);
const PHASE_MAX: Duration = Duration::from_secs(3600);

#[derive(Clone, clap::Args)]
pub struct BadDeploy {
    /// Entities that get requests
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    entities: u32,
    /// Requests for each entity
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    sends: u32,
}

fn worker(client: &Client) -> Worker {
    let read = async |count: &mut u32, _: Cx, ()| Ok::<_, Fail>(*count);
    let right = COUNTER.on(READ, read).on(ADD, async |count, _, amount| {
        *count += amount;
        Ok(())
    });
    // It expects another input.
    let broken = COUNTER
        .version(2)
        .on(READ, read)
        .on(COUNTER.handler("add"), async |_, _, _: String| Ok(()));
    let worker = Worker::new(client, "bench-accounts").slots(SLOTS);
    worker
        .entity(right)
        .entity(broken)
        .workflow(SENDER, async |cx, (to, sends)| {
            (0..sends).for_each(|_| cx.request(&to, ADD, 1).send());
            Ok(())
        })
}

impl BadDeploy {
    pub async fn measure(&self, client: &Client, json: bool) -> Result<(), Failure> {
        tokio::select! {
            stopped = worker(client).run() => Ok(stopped?),
            measured = Box::pin(self.measure_phases(client, json)) => measured,
        }
    }

    async fn measure_phases(&self, client: &Client, json: bool) -> Result<(), Failure> {
        while dead_letters(client).await?.is_none() {
            tokio::time::sleep(POLL).await;
        }
        deploy(client, 1).await?;
        let right = async {
            for wave in self.waves() {
                self.send(client, wave.clone(), "first").await?;
                wait_for_counts(client, wave, self.sends).await?;
            }
            Ok(())
        };
        self.measure_phase(client, "right code", right, json)
            .await?;
        deploy(client, 2).await?;
        let broken = async {
            for wave in self.waves() {
                self.send(client, wave.clone(), "second").await?;
                while dead_letters(client).await? < Some((wave.end * self.sends).into()) {
                    tokio::time::sleep(POLL).await;
                }
            }
            Ok(())
        };
        self.measure_phase(client, "bug", broken, json).await?;
        let rollback = async {
            deploy(client, 1).await?;
            wait_for_counts(client, 0..self.entities, 2 * self.sends).await
        };
        self.measure_phase(client, "rollback", rollback, json)
            .await?;
        // A request that is handled twice may come late.
        wait_for_counts(client, 0..self.entities, 2 * self.sends).await
    }

    fn total(&self) -> u32 {
        self.entities * self.sends
    }

    fn waves(&self) -> impl Iterator<Item = Range<u32>> {
        let size = WAVE / self.sends;
        (0..self.entities)
            .step_by(size as usize)
            .map(move |first| first..self.entities.min(first + size))
    }

    async fn send(
        &self,
        client: &Client,
        entities: Range<u32>,
        round: &str,
    ) -> Result<(), Failure> {
        for_each_id(entities, async |id| {
            client
                .start(SENDER, format!("{round}-{id}"), (id, self.sends))
                .await?;
            Ok(())
        })
        .await
    }

    async fn measure_phase(
        &self,
        client: &Client,
        name: &str,
        work: impl Future<Output = Result<(), Failure>>,
        json: bool,
    ) -> Result<(), Failure> {
        let (started, mut latency) = (Instant::now(), histogram());
        let other_requests = async {
            while started.elapsed() < PHASE_MAX {
                let sent = Instant::now();
                client.entity(COUNTER, "other").request(READ, ()).await?;
                latency.saturating_record(micros_since(sent));
                tokio::time::sleep(POLL).await;
            }
            Err(Failure::error(format!(
                "the phase {name:?} has not ended within an hour"
            )))
        };
        tokio::select! {
            done = work => done?,
            failed = other_requests => failed?,
        }
        let per_second = f64::from(self.total()) / started.elapsed().as_secs_f64();
        let [p50, max] = [latency.value_at_quantile(0.5), latency.max()].map(to_ms);
        if json {
            output::print(json!({ "bench": name, "requests_per_s": per_second, "other_p50_ms": p50, "other_max_ms": max }).to_string());
        } else {
            output::print(format!(
                "{name}: {per_second:.0} sent requests/s; other requests: p50 {p50:.1} ms, max {max:.1} ms"
            ));
        }
        Ok(())
    }
}

async fn wait_for_counts(
    client: &Client,
    entities: Range<u32>,
    expected: u32,
) -> Result<(), Failure> {
    for_each_id(entities, async |id| {
        loop {
            match client.entity(COUNTER, &id).state().await? {
                count if count < expected => tokio::time::sleep(10 * POLL).await,
                count if count == expected => return Ok(()),
                count => {
                    return Err(Failure::error(format!(
                        "{id} has counted {count} of {expected} requests"
                    )));
                }
            }
        }
    })
    .await
}

async fn for_each_id(
    entities: Range<u32>,
    call: impl AsyncFn(String) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let calls = stream::iter(entities).map(|number| call(format!("counter-{number:07}")));
    calls.buffer_unordered(CALLS_AT_ONCE).try_collect().await
}

async fn deploy(client: &Client, version: u32) -> Result<(), Failure> {
    let (name, request_id) = (NAME.to_owned(), Client::request_id());
    client
        .set_current(wire::SetCurrentRequest {
            name,
            version,
            request_id,
        })
        .await?;
    Ok(())
}

/// `None` until the worker has registered the entity.
async fn dead_letters(client: &Client) -> Result<Option<u64>, Failure> {
    let listed = client.list_workflows(wire::ListWorkflowsRequest {}).await?;
    let own = listed
        .workflows
        .iter()
        .filter(|workflow| workflow.name == NAME);
    let counts = own
        .flat_map(|workflow| &workflow.versions)
        .map(|version| version.dead_letters);
    Ok(counts.reduce(|sum, count| sum + count))
}
