//! Plays a load with the Rust SDK in a test cluster.
//!
//! `tests/budgets/check/loads.py` and `typescript/test/budgets/loads.ts` have the same loads.

use std::{str::FromStr, sync::Arc, time::Duration};

use anyhow::{Result, bail, ensure};
use holdfast::{
    Client, Cx, Entity, Fail, Handler, Run, StartOverlap, Step, Worker, Workflow,
    testing::TestCluster,
};
use serde_json::Value;
use tokio::sync::Barrier;

use crate::recording::Recording;

const STEPS: Workflow<u32, u32> = Workflow::new("steps");
const ECHO: Step<u32, u32> = Step::new("echo");
const BLOCKER: Workflow<(), ()> = Workflow::new("blocker");
const BLOCK: Step<(), ()> = Step::new("block");
const COUNTER: Entity<u32> = Entity::new("counter");
const ADD: Handler<u32, u32, u32> = COUNTER.handler("add");
const DEBOUNCE: StartOverlap = StartOverlap::Debounce {
    quiet: Duration::from_hours(1),
    max_wait: Duration::from_hours(2),
};

#[derive(Clone, Copy)]
pub enum Load {
    Step,
    Request,
    Event,
    Backlog,
}

impl FromStr for Load {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> Result<Self> {
        Ok(match name {
            "step" => Self::Step,
            "request" => Self::Request,
            "event" => Self::Event,
            "backlog" => Self::Backlog,
            _ => bail!("there is no load {name}"),
        })
    }
}

/// Returns the log of a load, and the counts of its traffic.
pub(crate) async fn record(load: Load, size: u32) -> Result<(Recording, Value)> {
    let cluster = TestCluster::new();
    let mut warm_up = cluster.take_traffic().log;
    let client = cluster.client();
    // The step `block` meets this task there twice: when it has begun, and before it ends.
    let gate = Arc::new(Barrier::new(2));
    cluster.spawn(worker(&client, Arc::clone(&gate))).await;
    client.entity(COUNTER, "counter").request(ADD, 0).await?;
    send_event(&client, 0).await?;
    cluster.advance(Duration::ZERO).await;
    warm_up.extend(cluster.take_traffic().log);

    let last_run = play(&client, &gate, load, size).await?;
    cluster.advance(Duration::ZERO).await;
    let traffic = cluster.take_traffic();
    if let Some(run) = last_run {
        run.result().await?;
    }
    let counts = serde_json::to_value(&traffic)?;
    let load = traffic.log;
    Ok((Recording { warm_up, load }, counts))
}

/// Returns the last run that has to complete.
async fn play(client: &Client, gate: &Barrier, load: Load, size: u32) -> Result<Option<Run<u32>>> {
    let mut last_run = None;
    match load {
        Load::Step => last_run = Some(client.start(STEPS, "run", size).await?),
        Load::Request => {
            for number in 1..=size {
                ensure!(client.entity(COUNTER, "counter").request(ADD, 1).await? == number);
            }
        }
        Load::Event => {
            for number in 1..=size {
                send_event(client, number).await?;
            }
        }
        Load::Backlog => {
            client.start(BLOCKER, "blocker", ()).await?;
            gate.wait().await;
            for number in 1..=size {
                last_run = Some(client.start(STEPS, format!("run-{number:04}"), 1).await?);
            }
            gate.wait().await;
        }
    }
    Ok(last_run)
}

async fn send_event(client: &Client, number: u32) -> Result<()> {
    let start = client.start(STEPS, format!("key~{number:04}"), 1);
    let run = start.serial_key("key").overlap(DEBOUNCE).await?;
    ensure!(run.id() == "key~0000", "event {number} was not merged");
    Ok(())
}

/// With a capacity of 1, a backlog is drained in the same order each time.
fn worker(client: &Client, gate: Arc<Barrier>) -> Worker {
    let add = async |count: &mut u32, _: Cx, amount: u32| {
        *count += amount;
        Ok(*count)
    };
    Worker::new(client, "test")
        .name("worker")
        .capacity(1)
        .workflow(STEPS, steps)
        .workflow(BLOCKER, async |cx: Cx, ()| Ok(cx.step(BLOCK, ()).await?))
        .entity(COUNTER.on(ADD, add))
        .step(ECHO, async |_, number: u32| Ok(number))
        .step(BLOCK, move |_, ()| {
            let gate = Arc::clone(&gate);
            async move {
                gate.wait().await;
                gate.wait().await;
                Ok(())
            }
        })
}

async fn steps(cx: Cx, count: u32) -> Result<u32, Fail> {
    let mut total = 0;
    for _ in 0..count {
        total += cx.step(ECHO, 1).await?;
    }
    Ok(total)
}
