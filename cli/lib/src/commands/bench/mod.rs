//! `holdfast bench`: benchmarks a cluster through its public interfaces.

mod backlog;
mod backup;
mod bad_deploy;
mod cost;
mod events;
mod failover;
mod fill;
mod idle;
mod large;
mod load;
mod local;
mod overload;
mod raft;
mod requests;
mod results;
mod scale;
mod sleepers;
mod storage;
mod streams;
mod table;
mod workload;

use std::path::PathBuf;
use std::time::Duration;

use holdfast::Client;
use holdfast_local::cluster::Process;

use crate::{
    output::{self, Failure},
    overview::overview_of,
    progress::Progress,
    runtime::block_on,
    settings::Globals,
};
use cost::with_cost;
use failover::How;
use load::Pace;
use local::Local;
use requests::Counters;
use results::Measurement;
use sleepers::Sleepers;
pub use storage::{Copies, NewRun, Storage};
use streams::Streams;
use workload::{Serving, Workload};

#[derive(clap::Args)]
#[command(
    help_template = overview_of::<Benchmark>(&["soak", "idle", "scale", "large", "backup"]),
    after_long_help = "Examples:\n  holdfast bench raft --conc 256 --local 3\n  holdfast bench steps --steps 10 --conc 64 --local 3 --repeats 3\n  holdfast bench latency --rate 500 --local 3\n  holdfast bench requests --entities 1000 --conc 256 --local 3\n  holdfast bench streams --local 3\n\nWith --local, the processor time, the disk writes and the stages of a commit are printed as well."
)]
pub struct Bench {
    #[command(subcommand)]
    benchmark: Benchmark,
    /// Start this many nodes on this machine, and stop them afterwards
    #[arg(long, global = true)]
    local: Option<u16>,
    /// Number of partitions of the cluster that is started
    #[arg(
        long,
        global = true,
        hide_short_help = true,
        default_value_t = 1,
        requires = "local"
    )]
    partitions: u32,
    /// Duration of the measurement in seconds
    #[arg(long, global = true, default_value_t = 10)]
    secs: u64,
    /// Duration of the load before the measurement in seconds
    #[arg(long, global = true, hide_short_help = true, default_value_t = 2)]
    warm_up: u64,
    /// Number of measurements; their medians are printed as well
    #[arg(long, global = true, hide_short_help = true, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    repeats: u32,
    /// Print JSON
    #[arg(long, global = true, hide_short_help = true)]
    json: bool,
}

#[derive(clap::Subcommand)]
enum Benchmark {
    /// Commit no-op commands of 200 bytes to the log: the upper bound
    Raft {
        /// Commands in flight
        #[arg(long, default_value_t = 256)]
        conc: usize,
    },
    /// Runs with no-op steps
    Steps {
        /// Steps per run
        #[arg(long, default_value_t = 10)]
        steps: u32,
        /// Concurrent runs
        #[arg(long, default_value_t = 64)]
        conc: usize,
        /// Shell command of another worker for the workflow bench-steps, such as one in Python
        #[arg(long, value_name = "COMMAND")]
        worker: Option<String>,
    },
    /// Runs with one step
    Submit {
        /// Concurrent runs
        #[arg(long, default_value_t = 256)]
        conc: usize,
    },
    /// Runs that start at a fixed rate, however long the others take
    Latency {
        /// Runs per second
        #[arg(long, default_value_t = 200)]
        rate: u32,
        /// Steps per run
        #[arg(long, default_value_t = 1)]
        steps: u32,
    },
    /// Time from a signal to the end of the run that waits for it
    Signals {
        /// Concurrent runs
        #[arg(long, default_value_t = 64)]
        conc: usize,
        /// Time from the start of a run to its signal in milliseconds
        #[arg(long, default_value_t = 0)]
        pause_ms: u64,
    },
    /// Requests to counters: the time to a reply, and requests per second
    Requests {
        /// Counters, which get the requests in turn
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
        entities: u32,
        /// Concurrent requests
        #[arg(long, default_value_t = 64)]
        conc: usize,
        /// Use entities with handlers in place of loops that receive requests
        #[arg(long)]
        handlers: bool,
    },
    /// Sent requests per second with right code, with a bug, and after the rollback; needs --local
    BadDeploy(bad_deploy::BadDeploy),
    /// Time from a piece of a stream to its reader, and the bytes that are stored
    Streams {
        /// Streams, each with a run and a reader
        #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
        streams: u32,
        /// Pieces per second of each stream
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
        rate: u32,
    },
    /// Cost of debounced and collected events, compared with plain starts
    Events(events::Events),
    /// Delay of runs that sleep
    Timers {
        /// Concurrent runs
        #[arg(long, default_value_t = 1024)]
        conc: usize,
        /// Duration of the sleep in milliseconds
        #[arg(long, default_value_t = 500)]
        sleep_ms: u64,
    },
    /// Runs with steps that return large results
    Payload {
        /// Concurrent runs
        #[arg(long, default_value_t = 16)]
        conc: usize,
        /// Size of the result in bytes
        #[arg(long, default_value_t = 64 * 1024)]
        bytes: u32,
        /// Steps per run
        #[arg(long, default_value_t = 1)]
        steps: u32,
    },
    /// Long runs, one at a time
    Long {
        /// Steps per run
        #[arg(long, default_value_t = 5_000)]
        steps: u32,
        /// Fold the journal each time it has this many steps
        #[arg(long, value_name = "STEPS", value_parser = clap::value_parser!(u32).range(1..))]
        fold: Option<u32>,
    },
    /// Runs that start all their steps at once
    Fanout {
        /// Concurrent runs
        #[arg(long, default_value_t = 4)]
        conc: usize,
        /// Steps per run
        #[arg(long, default_value_t = 100)]
        steps: u32,
    },
    /// One run at a time that executes a step for many items
    Map {
        /// Items per run
        #[arg(long, default_value_t = 100_000)]
        items: u32,
        /// Items in progress at the same time
        #[arg(long, default_value_t = 200)]
        in_flight: u32,
    },
    /// One run at a time that starts child runs and gets their results
    Children {
        /// Child runs per run
        #[arg(long, default_value_t = 1_000)]
        children: u32,
    },
    /// Time from the loss of the leader until a step completes, under load
    Failover {
        /// Number of failures
        #[arg(long, default_value_t = 20)]
        kills: u32,
        /// Concurrent runs of ten steps
        #[arg(long, default_value_t = 32)]
        conc: usize,
        /// How the leader fails
        #[arg(long, value_enum, ignore_case = true, default_value = "kill")]
        how: How,
    },
    /// Throughput, and the latencies of a bystander, under more load than a cluster can do; needs --local
    Overload(overload::Overload),
    /// A fixed rate for a long time, with memory and disk space at intervals
    Soak {
        /// Runs of ten steps per second
        #[arg(long, default_value_t = 100)]
        rate: u32,
        /// Interval in seconds
        #[arg(long, default_value_t = 10)]
        every: u64,
    },
    /// Processor time of idle nodes
    Idle,
    /// Memory and disk space of nodes with waiting runs, and delays of timers that are due at once
    Sleepers {
        /// Number of runs
        #[arg(long, default_value_t = 10_000)]
        runs: u32,
        /// Number of further runs, whose timers are all due at one instant
        #[arg(long, default_value_t = 0)]
        due: u32,
    },
    /// How a backlog spreads over workers and tenants, and what its size costs
    Backlog(backlog::Backlog),
    /// Throughput and sizes while the number of stored runs grows
    Scale {
        /// Number of finished runs
        #[arg(long, default_value_t = 5_000_000)]
        finished: u64,
        /// Number of waiting runs
        #[arg(long, default_value_t = 1_000_000)]
        waiting: u64,
        /// Number of parts in which the runs are added, with a measurement after each
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
        parts: u64,
    },
    /// Latencies, restart and replacement of a node while the store is large
    Large(large::Large),
    /// Time and size of a backup, its effect on latencies, and the time to restore it
    Backup {
        /// Number of finished runs
        #[arg(long, default_value_t = 100_000)]
        runs: u64,
    },
    /// All benchmarks one after the other, as the table in docs/operate/performance.md
    Table {
        /// Program that measures another system: `PROGRAM steps10x256` prints `steps_per_s=… runs_per_s=… p50_ms=… p99_ms=…`
        #[arg(long)]
        peer: Option<PathBuf>,
        /// Leave out the benchmarks that the other system does not have
        #[arg(long, requires = "peer")]
        only_compared: bool,
        /// Run only the rows of this benchmark, e.g. requests
        #[arg(long, value_name = "BENCHMARK")]
        only: Option<String>,
    },
    /// Run the worker of the benchmarks
    #[command(hide = true)]
    Worker {
        /// Serve the entity in place of the workflows
        #[arg(long)]
        handlers: bool,
    },
}

impl Benchmark {
    /// The name, workload and pace of benchmarks that execute one workload repeatedly.
    fn repeated(&self) -> Option<(String, Workload, Pace)> {
        let callers = |conc: &usize| Pace::Callers(*conc);
        Some(match self {
            Self::Steps { steps, conc, .. } => {
                let name = format!("steps {steps} conc {conc}");
                (name, Workload::Steps(*steps), callers(conc))
            }
            Self::Submit { conc } => {
                let name = format!("submit conc {conc}");
                (name, Workload::Steps(1), callers(conc))
            }
            Self::Latency { rate, steps } => {
                let name = format!("latency {steps} at {rate}/s");
                (name, Workload::Steps(*steps), Pace::Rate(*rate))
            }
            Self::Signals { conc, pause_ms } => {
                let name = format!("signals conc {conc}");
                let pause = Duration::from_millis(*pause_ms);
                (name, Workload::Signal(pause), callers(conc))
            }
            Self::Timers { conc, sleep_ms } => {
                let name = format!("timers {sleep_ms} ms conc {conc}");
                let sleep = Duration::from_millis(*sleep_ms);
                (name, Workload::Timer(sleep), callers(conc))
            }
            &Self::Payload { conc, bytes, steps } => {
                let name = format!("payload {bytes} conc {conc}");
                (name, Workload::Payload { steps, bytes }, callers(&conc))
            }
            Self::Long { steps, fold: None } => {
                let name = format!("long {steps}");
                (name, Workload::Steps(*steps), Pace::Callers(1))
            }
            Self::Long {
                steps,
                fold: Some(every),
            } => {
                let name = format!("long {steps} fold {every}");
                (name, Workload::Folds(*steps, *every), Pace::Callers(1))
            }
            Self::Fanout { conc, steps } => {
                let name = format!("fanout {steps} conc {conc}");
                (name, Workload::FanOut(*steps), callers(conc))
            }
            &Self::Map { items, in_flight } => {
                let name = format!("map {items} in flight {in_flight}");
                (name, Workload::Map { items, in_flight }, Pace::Callers(1))
            }
            Self::Children { children } => {
                let name = format!("children {children}");
                (name, Workload::Children(*children), Pace::Callers(1))
            }
            Self::Raft { .. }
            | Self::Requests { .. }
            | Self::Streams { .. }
            | Self::Failover { .. }
            | Self::Soak { .. }
            | Self::Idle
            | Self::Sleepers { .. }
            | Self::Scale { .. }
            | Self::BadDeploy(_)
            | Self::Backlog(_)
            | Self::Overload(_)
            | Self::Events(_)
            | Self::Large(_)
            | Self::Backup { .. }
            | Self::Table { .. }
            | Self::Worker { .. } => return None,
        })
    }
}

impl Bench {
    pub fn call(self, globals: &Globals, storage: Storage) -> Result<(), Failure> {
        if cfg!(debug_assertions) && !matches!(self.benchmark, Benchmark::Worker { .. }) {
            output::eprint(
                "This build is not optimized. Measure with the program that scripts/dist builds.",
            );
        }
        block_on(self.measure(globals, storage))
    }

    async fn measure(self, globals: &Globals, storage: Storage) -> Result<(), Failure> {
        if let Benchmark::Worker { handlers } = self.benchmark {
            let client = super::client(globals).await?;
            let worker = if handlers {
                requests::entity_worker(&client)
            } else {
                workload::worker(&client)
            };
            return Ok(worker.run().await?);
        }
        if let Benchmark::Table {
            peer,
            only_compared,
            only,
        } = &self.benchmark
        {
            let table = table::Table {
                nodes: self.local.unwrap_or(3),
                secs: self.secs,
                repeats: self.repeats,
                peer: peer.clone(),
                only_compared: *only_compared,
                only: only.clone(),
            };
            return table.print().await;
        }
        if let Benchmark::Large(large) = &self.benchmark {
            return large.measure(&self, storage, globals.output).await;
        }
        if let Benchmark::Overload(overload) = &self.benchmark {
            return Box::pin(overload.measure(&self, globals.output)).await;
        }
        if let Benchmark::Backup { runs } = &self.benchmark {
            return backup::measure(&self, storage, *runs, globals.output).await;
        }
        let local = match self.local {
            Some(nodes) => Some(Local::start(nodes, self.partitions).await?),
            None => None,
        };
        let cluster = match &local {
            Some(local) => local.globals(globals.output),
            None if globals.endpoints.is_empty() => {
                return Err(Failure::usage(
                    "name a cluster with --endpoints, or start one with --local 3",
                ));
            }
            None if globals.ca.is_some() && matches!(self.benchmark, Benchmark::Raft { .. }) => {
                return Err(Failure::usage(
                    "bench raft measures without TLS; leave out the CA certificate, for a cluster with tls.mode = off or accept",
                ));
            }
            None => globals.clone(),
        };
        let client = super::client(&cluster).await?;
        self.run(local.as_ref(), &client, &cluster).await?;
        match local {
            Some(local) => local.stop().await,
            None => Ok(()),
        }
    }

    async fn run(
        &self,
        local: Option<&Local>,
        client: &Client,
        cluster: &Globals,
    ) -> Result<(), Failure> {
        match &self.benchmark {
            Benchmark::Raft { conc } => {
                let key = cluster.api_key()?;
                let measure = |duration| raft::measure(client, key.clone(), *conc, duration);
                self.repeat(local, None, measure).await
            }
            Benchmark::Backlog(backlog) => {
                let (local, duration) = (required(local)?, self.duration());
                backlog.measure(local, client, duration, self.json).await
            }
            Benchmark::BadDeploy(deploy) => {
                required(local)?;
                deploy.measure(client, self.json).await
            }
            Benchmark::Events(events) => events.measure(self, required(local)?, client).await,
            Benchmark::Idle => {
                idle::measure(required(local)?, self.duration(), self.json).await;
                Ok(())
            }
            _ => {
                let serving = match &self.benchmark {
                    Benchmark::Steps {
                        worker: Some(command),
                        ..
                    } => Serving::Command(command),
                    Benchmark::Requests { handlers: true, .. } => Serving::Entity,
                    _ => Serving::Workflows,
                };
                let measuring = workload::with_worker(client, cluster, serving, async |worker| {
                    self.run_with_worker(local, client, worker).await
                });
                measuring.await
            }
        }
    }

    async fn run_with_worker(
        &self,
        local: Option<&Local>,
        client: &Client,
        worker: &Process,
    ) -> Result<(), Failure> {
        match &self.benchmark {
            Benchmark::Requests {
                entities,
                conc,
                handlers,
            } => {
                let counters = Counters::start(client, *entities, *handlers).await?;
                let measure = |duration| counters.measure(*conc, duration);
                let measured = self.repeat(local, Some(worker), measure).await;
                measured.and(counters.terminate().await)
            }
            &Benchmark::Streams { streams, rate } => {
                let streams = Streams {
                    streams,
                    per_second: rate,
                };
                self.streams(required(local)?, client, worker, streams)
                    .await
            }
            Benchmark::Failover { kills, conc, how } => {
                let local = required(local)?;
                failover::measure(local, client, *how, *kills, *conc, self.json).await
            }
            Benchmark::Soak { rate, every } => {
                let every_secs = (*every).max(1);
                self.soak(local, client, worker, *rate, every_secs).await
            }
            Benchmark::Sleepers { runs, due } => {
                let sleepers = Sleepers {
                    runs: *runs,
                    due: *due,
                    settled_after: 2 * self.duration(),
                };
                sleepers.measure(required(local)?, client, self.json).await
            }
            Benchmark::Scale {
                finished,
                waiting,
                parts,
            } => {
                let growth = scale::Growth {
                    finished: *finished,
                    waiting: *waiting,
                    parts: *parts,
                };
                let (local, duration) = (required(local)?, self.duration());
                scale::measure(local, client, worker, growth, duration, self.json).await
            }
            other => {
                let Some((name, workload, pace)) = other.repeated() else {
                    return Ok(()); // It was measured without a worker.
                };
                let measure = async |duration| {
                    let measurement = load::run(client, workload, pace, duration).await?;
                    let name = name.clone();
                    Ok(Measurement {
                        name,
                        ..measurement
                    })
                };
                self.repeat(local, Some(worker), measure).await
            }
        }
    }

    /// Warms up, measures as often as requested, and prints the results.
    async fn repeat(
        &self,
        local: Option<&Local>,
        worker: Option<&Process>,
        measure: impl AsyncFn(Duration) -> Result<Measurement, Failure>,
    ) -> Result<(), Failure> {
        let measurements = self.measure_repeatedly(local, worker, measure).await?;
        results::print(&measurements, self.json);
        Ok(())
    }

    async fn measure_repeatedly(
        &self,
        local: Option<&Local>,
        worker: Option<&Process>,
        measure: impl AsyncFn(Duration) -> Result<Measurement, Failure>,
    ) -> Result<Vec<Measurement>, Failure> {
        let progress = Progress::spinner("warming up");
        if self.warm_up > 0 {
            measure(Duration::from_secs(self.warm_up)).await?;
        }
        let mut measurements = Vec::new();
        for number in 1..=self.repeats {
            progress.set_message(format!("measuring, {number} of {}", self.repeats));
            let measuring = measure(self.duration());
            measurements.push(with_cost(local, worker, measuring).await?);
        }
        drop(progress);
        Ok(measurements)
    }

    fn duration(&self) -> Duration {
        Duration::from_secs(self.secs)
    }

    async fn streams(
        &self,
        local: &Local,
        client: &Client,
        worker: &Process,
        streams: Streams,
    ) -> Result<(), Failure> {
        if self.warm_up > 0 {
            streams
                .warm_up(client, Duration::from_secs(self.warm_up))
                .await?;
        }
        let mut measurements = Vec::new();
        for _ in 0..self.repeats {
            let measuring = streams.measure(local, client, worker, self.duration(), self.json);
            measurements.push(measuring.await?);
        }
        results::print_medians(&measurements, self.json);
        Ok(())
    }

    /// Measures and prints once in every interval.
    async fn soak(
        &self,
        local: Option<&Local>,
        client: &Client,
        worker: &Process,
        rate: u32,
        every_secs: u64,
    ) -> Result<(), Failure> {
        let interval = Duration::from_secs(every_secs);
        for number in 0..self.secs.div_ceil(every_secs) {
            let load = load::run(client, Workload::Steps(10), Pace::Rate(rate), interval);
            let measurement = with_cost(local, Some(worker), load).await?;
            let name = format!("soak {} s", number * every_secs);
            let measurement = Measurement {
                name,
                ..measurement
            };
            results::print(&[measurement], self.json);
            for (node, size) in (1..).zip(local.map_or_default(Local::sizes)) {
                if self.json {
                    let mut value = size.json();
                    value["node"] = node.into();
                    output::print(value);
                } else {
                    output::print(format!("    n{node}  {}", size.text()));
                }
            }
        }
        Ok(())
    }
}

fn required<T>(local: Option<T>) -> Result<T, Failure> {
    local.ok_or_else(|| Failure::usage("this benchmark needs its own nodes: add --local 3"))
}
