//! `bench events`: what a debounced or collected event costs, compared with a plain start.
//!
//! No worker is connected. So the cost of a plain start leaves out its run, and the other events find a run that waits.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use holdfast::{Client, Cx, StartOverlap, Worker, Workflow};
use serde_json::json;

use super::{Bench, backlog::wait_for_worker, cost::as_float, local::Local, results::Range};
use crate::{
    output::{self, Failure},
    progress::Progress,
};

const EVENTS: Workflow<Vec<u64>, ()> = Workflow::new("bench-events");
/// Longer than the benchmark.
const WAIT: Duration = Duration::from_hours(24);
const ITEMS_MAX: u32 = 10_000;

#[derive(clap::Args)]
pub struct Events {
    /// Serial keys of the loads with many keys
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(2..))]
    keys: u64,
    /// Concurrent events
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..))]
    conc: u32,
}

#[derive(Clone, Copy)]
enum Rule {
    Wait,
    Debounce,
    Collect,
}

impl Rule {
    fn name(self) -> &'static str {
        match self {
            Self::Wait => "start",
            Self::Debounce => "debounce",
            Self::Collect => "collect",
        }
    }
}

#[derive(Clone, Copy)]
enum Until {
    EachKeyHasRun,
    Time(Instant),
}

/// Events of one kind. The keys get them in turn.
struct Load {
    client: Client,
    rule: Rule,
    /// 0 for starts without a serial key.
    keys: u64,
    next: AtomicU64,
}

#[derive(Default)]
struct Sample {
    events: u64,
    /// The events that a waiting run has taken.
    merged: u64,
    secs: f64,
    nodes_cpu_secs: f64,
}

impl Events {
    pub async fn measure(
        &self,
        bench: &Bench,
        local: &Local,
        client: &Client,
    ) -> Result<(), Failure> {
        register(client).await?;
        let mut loads = vec![(Load::new(client, Rule::Wait, 0), Vec::new())];
        for keys in [1, self.keys] {
            for rule in [Rule::Wait, Rule::Debounce, Rule::Collect] {
                let load = Load::new(client, rule, keys);
                let first = self.sample(local, &load, Until::EachKeyHasRun).await?;
                if keys > 1 {
                    print(&format!("{}, first of a key", rule.name()), &[first], bench);
                }
                loads.push((load, Vec::new()));
            }
        }
        let progress = Progress::spinner("warming up");
        for (load, _) in &loads {
            let end = Instant::now() + Duration::from_secs(bench.warm_up);
            self.sample(local, load, Until::Time(end)).await?;
        }
        // The loads take turns, because the store grows and the speed of a machine changes.
        for round in 1..=bench.repeats {
            progress.set_message(format!("measuring, {round} of {}", bench.repeats));
            for (load, samples) in &mut loads {
                let end = Instant::now() + bench.duration();
                samples.push(self.sample(local, load, Until::Time(end)).await?);
            }
        }
        drop(progress);
        for (load, samples) in &loads {
            print(&load.name(), samples, bench);
        }
        Ok(())
    }

    async fn sample(
        &self,
        local: &Local,
        load: &Arc<Load>,
        until: Until,
    ) -> Result<Sample, Failure> {
        let cpu_secs = || local.usage().iter().map(|node| node.cpu_secs).sum::<f64>();
        let (cpu_before, began) = (cpu_secs(), Instant::now());
        let callers = (0..self.conc).map(|_| tokio::spawn(Arc::clone(load).send_until(until)));
        let callers = futures::future::try_join_all(callers).await;
        let mut total = Sample {
            secs: began.elapsed().as_secs_f64(),
            nodes_cpu_secs: cpu_secs() - cpu_before,
            ..Sample::default()
        };
        for sent in callers.map_err(Failure::error)? {
            let sent = sent?;
            total.events += sent.events;
            total.merged += sent.merged;
        }
        Ok(total)
    }
}

impl Load {
    fn new(client: &Client, rule: Rule, keys: u64) -> Arc<Self> {
        Arc::new(Self {
            client: client.clone(),
            rule,
            keys,
            next: AtomicU64::new(0),
        })
    }

    fn name(&self) -> String {
        let rule = self.rule.name();
        match self.keys {
            0 => format!("{rule}, no key"),
            1 => format!("{rule}, 1 key"),
            keys => format!("{rule}, {keys} keys"),
        }
    }

    async fn send_until(self: Arc<Self>, until: Until) -> Result<Sample, Failure> {
        let mut sent = Sample::default();
        loop {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let is_over = match until {
                Until::EachKeyHasRun => number >= self.keys,
                Until::Time(end) => sent.events > 0 && Instant::now() >= end,
            };
            if is_over {
                return Ok(sent);
            }
            let (_, reply) = self.event(number).send().await?;
            sent.events += 1;
            sent.merged += u64::from(!reply.created);
        }
    }

    fn event(&self, number: u64) -> holdfast::Start<()> {
        let Some(key) = number.checked_rem(self.keys) else {
            return self
                .client
                .start(EVENTS, format!("plain-{number:09}"), vec![number]);
        };
        let key = format!("{}-{}-{key}", self.rule.name(), self.keys);
        let id = format!("{key}~{number:09}");
        let debounce = StartOverlap::Debounce {
            quiet: WAIT,
            max_wait: 2 * WAIT,
        };
        let start = match self.rule {
            Rule::Wait => self.client.start(EVENTS, id, vec![number]),
            Rule::Debounce => self
                .client
                .start(EVENTS, id, vec![number])
                .overlap(debounce),
            Rule::Collect => self.client.collect(EVENTS, id, number, ITEMS_MAX, WAIT),
        };
        start.serial_key(key)
    }
}

/// Connects a worker until the cluster knows its workflow.
async fn register(client: &Client) -> Result<(), Failure> {
    let worker =
        Worker::new(client, "bench-events").workflow(EVENTS, async |_: Cx, _: Vec<u64>| Ok(()));
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let working = tokio::spawn(worker.run_until(async { stopped.await.unwrap_or(()) }));
    wait_for_worker(client).await?;
    drop(stop);
    Ok(working.await.map_err(Failure::error)??)
}

/// Prints the medians of the samples.
fn print(name: &str, samples: &[Sample], bench: &Bench) {
    let range = |get: fn(&Sample) -> f64| Range::of(samples.iter().map(get).collect());
    let rate = range(|s| as_float(s.events) / s.secs);
    let cpu_us = range(|s| s.nodes_cpu_secs * 1e6 / as_float(s.events));
    let merged = range(|s| 100.0 * as_float(s.merged) / as_float(s.events)).median;
    if bench.json {
        output::print(json!({
            "bench": name, "events_per_s": rate.median, "nodes_cpu_us": cpu_us.median, "merged_percent": merged,
        }));
    } else {
        output::print(format!(
            "{name:26} {} events/s   cpu of all nodes {} µs per event   {merged:.0} % merged",
            rate.text(),
            cpu_us.text()
        ));
    }
}
