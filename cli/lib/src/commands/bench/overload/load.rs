//! `Load`: one kind of work, which is executed as fast as a few callers can, or offered at a rate.
//!
//! An execution counts once its work is complete, and not when the cluster has accepted it.

use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use clap::ValueEnum;
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use holdfast::{Client, Worker, Workflow};
use holdfast_local::http;
use serde_json::json;
use tokio::{task::JoinSet, time::Instant};

use super::super::{
    cost::as_float,
    local::Local,
    requests::{self, ADD, COUNTER},
    streams,
    workload::{self, Workload},
};
use crate::output::Failure;

const COUNTERS: usize = 100;
const SEARCHED_RUNS: u64 = 5_000;
const CLIENTS_IN_FLEET: usize = 32;
const HTTP_WITHIN: Duration = Duration::from_secs(30);
const GREET: Workflow<(), ()> = Workflow::new("bench-greets");

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// Runs with one step, from one client
    Starts,
    /// The same from 32 clients
    Fleet,
    /// The same over HTTP, without retries
    Http,
    /// Runs that get a signal
    Signals,
    /// Requests to 100 counters
    Requests,
    /// Runs that send ten requests
    Sends,
    /// Runs with ten children
    Children,
    /// Searches in 5,000 runs
    Lists,
    /// Waits for the results of runs that sleep for a second
    Results,
    /// Runs whose step returns 200 kB
    Large,
    /// Runs whose streams are read
    Readers,
    /// Workers that connect for one run
    Workers,
}

impl Kind {
    /// Enough to keep confined nodes busy, and too few to overload them.
    fn callers(self) -> usize {
        match self {
            Self::Results => 512,
            Self::Lists | Self::Large | Self::Workers => 8,
            _ => 32,
        }
    }

    /// Further executions are left out, because this program has only so many files and threads.
    fn in_progress_max(self) -> usize {
        match self {
            Self::Workers => 100,
            Self::Http => 800,
            _ => 20_000,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

pub struct Outcome {
    pub completed_per_s: f64,
    pub errors: u64,
}

#[derive(Clone)]
pub struct Load(Arc<Senders>);

struct Senders {
    kind: Kind,
    endpoints: Vec<String>,
    addresses: Vec<SocketAddr>,
    clients: Vec<Client>,
    executions: AtomicUsize,
}

impl Load {
    /// Creates the runs that the executions need.
    pub async fn prepare(kind: Kind, local: &Local) -> Result<Self, Failure> {
        let (cluster, endpoints) = (&local.cluster, local.cluster.endpoints());
        let count = if kind == Kind::Fleet {
            CLIENTS_IN_FLEET
        } else {
            1
        };
        let clients = try_join_all((0..count).map(|_| Client::connect(&endpoints))).await?;
        let client = &clients[0];
        if kind == Kind::Lists {
            let runs = (0..SEARCHED_RUNS).map(|number| workload::finish_run(client, number, 10));
            stream::iter(runs)
                .buffer_unordered(64)
                .try_collect::<()>()
                .await?;
        }
        if matches!(kind, Kind::Requests | Kind::Sends) {
            for number in 0..COUNTERS {
                client
                    .start(COUNTER, counter_id(number), number as u64)
                    .await?;
            }
        }
        let address = |id| SocketAddr::from((Ipv4Addr::LOCALHOST, cluster.ports(id).api));
        Ok(Self(Arc::new(Senders {
            kind,
            addresses: cluster.ids().map(address).collect(),
            endpoints,
            clients,
            executions: AtomicUsize::new(0),
        })))
    }

    /// The executions per second of callers that each wait for one before they begin the next.
    pub async fn best_rate(&self, warm_up: Duration, duration: Duration) -> Result<f64, Failure> {
        let callers = self.0.kind.callers();
        let outcome = self.execute_for(warm_up, duration, |_, in_progress| in_progress < callers);
        match outcome.await {
            outcome if outcome.completed_per_s > 0.0 => Ok(outcome.completed_per_s),
            _ => Err(Failure::error(format!(
                "no execution of {} has completed; measure longer, or give the nodes more with --cpu",
                self.0.kind
            ))),
        }
    }

    /// Begins executions at a fixed rate, however long the others take.
    pub async fn offer(&self, per_second: f64, duration: Duration) -> Outcome {
        let (began, in_progress_max) = (Instant::now(), self.0.kind.in_progress_max());
        let is_due = |begun, in_progress| {
            as_float(begun) < per_second * began.elapsed().as_secs_f64()
                && in_progress < in_progress_max
        };
        self.execute_for(Duration::ZERO, duration, is_due).await
    }

    /// `is_due` gets the numbers of executions that have begun and that are in progress. The last ones are given up.
    async fn execute_for(
        &self,
        warm_up: Duration,
        duration: Duration,
        is_due: impl Fn(u64, usize) -> bool,
    ) -> Outcome {
        let counts_from = Instant::now() + warm_up;
        let end = counts_from + duration;
        let (mut in_progress, mut begun, mut completed, mut errors) = (JoinSet::new(), 0, 0, 0);
        while Instant::now() < end {
            while is_due(begun, in_progress.len()) {
                let senders = Arc::clone(&self.0);
                in_progress.spawn(async move { Box::pin(senders.execute()).await });
                begun += 1;
            }
            tokio::select! {
                Some(ended) = in_progress.join_next() => match ended {
                    Ok(Ok(())) => completed += u64::from(Instant::now() >= counts_from),
                    Ok(Err(_)) | Err(_) => errors += 1,
                },
                () = tokio::time::sleep(Duration::from_millis(2)) => {}
            }
        }
        if self.0.kind == Kind::Workers {
            in_progress.join_all().await; // a worker that is given up loses its leases
        }
        Outcome {
            completed_per_s: as_float(completed) / duration.as_secs_f64(),
            errors,
        }
    }
}

impl Senders {
    async fn execute(&self) -> Result<(), Failure> {
        let number = self.executions.fetch_add(1, Ordering::Relaxed);
        let client = &self.clients[number % self.clients.len()];
        let (id, counter) = (format!("load-{number}"), counter_id(number % COUNTERS));
        let execute = async |workload: Workload| workload.execute(client).await.map(drop);
        match self.kind {
            Kind::Starts | Kind::Fleet => execute(Workload::Steps(1)).await?,
            Kind::Signals => execute(Workload::Signal(Duration::ZERO)).await?,
            Kind::Children => execute(Workload::Children(10)).await?,
            Kind::Results => execute(Workload::Timer(Duration::from_secs(1))).await?,
            Kind::Large => {
                let (steps, bytes) = (1, 200_000);
                execute(Workload::Payload { steps, bytes }).await?;
            }
            Kind::Requests => _ = client.run(COUNTER, &counter).request(ADD, 1).await?,
            Kind::Sends => client.start(requests::SENDER, id, counter).result().await?,
            Kind::Lists => _ = client.runs().text("no such run").page().await?,
            Kind::Readers => streams::read_short_stream(client.clone()).await?,
            Kind::Workers => self.connect_for_one_run(id).await?,
            Kind::Http => {
                self.start_over_http(number, &id).await?;
                client.run_json(&id).result().await?;
            }
        }
        Ok(())
    }

    async fn start_over_http(&self, number: usize, id: &str) -> Result<(), Failure> {
        let node = self.addresses[number % self.addresses.len()];
        let start = json!({ "workflow": workload::STEPS.name(), "id": id, "input": 1 }).to_string();
        let response = http::request(node, "POST", "/api/v1/runs", start.as_bytes(), HTTP_WITHIN);
        match response.await?.status {
            200..300 => Ok(()),
            status => Err(Failure::error(format!("a start has the status {status}"))),
        }
    }

    async fn connect_for_one_run(&self, id: String) -> Result<(), Failure> {
        let client = Client::connect(&self.endpoints).await?;
        let worker = Worker::new(&client, "bench-visitors").workflow(GREET, async |_, ()| Ok(()));
        let mut greeted = Ok(());
        let greet = async { greeted = client.start(GREET, id, ()).result().await };
        worker.run_until(greet).await?;
        Ok(greeted?)
    }
}

fn counter_id(number: usize) -> String {
    format!("counter-{number}")
}
