//! `holdfast worker`: lists workers with the work they hold, and drains them.

use std::{collections::BTreeMap, time::Duration};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{
    Client,
    wire::{self, HeldKind, WorkerInfo},
};
use holdfast_proto::{forms, resources::workers};

use crate::{
    output::{self, Exit, Failure, Format},
    settings::Globals,
    terminal::{self, Mark},
    time, words,
};

#[derive(clap::Subcommand)]
pub enum Worker {
    /// List workers with their status, attempts in progress and capacity
    #[command(
        after_help = "Examples:\n  holdfast worker list\n  holdfast worker list --queue orders -o json"
    )]
    List {
        /// Only workers of this queue
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        queue: Option<String>,
    },
    /// Show what a worker serves, and what it is running
    #[command(
        after_help = "Examples:\n  holdfast worker show orders-web1-4711\n  holdfast worker show orders-web1-4711 -o json"
    )]
    Show {
        /// Name from `worker list`, or process from `worker show`
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
    },
    /// Stop a worker after it has finished its running steps
    #[command(
        after_help = "Examples:\n  holdfast worker drain orders-web1-4711\n  holdfast worker drain orders-web1-4711 --grace 5m"
    )]
    Drain {
        /// Name from `worker list`, or process from `worker show`
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
        /// Requeue steps that take longer than this, e.g. 5m [default: wait for all]
        #[arg(long, value_parser = forms::duration)]
        grace: Option<Duration>,
    },
}

impl Worker {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        match self {
            Self::List { queue } => {
                let mut sessions = sessions(&client).await?;
                if let Some(queue) = queue {
                    sessions.retain(|session| session.queue == queue);
                }
                list(globals.output, sessions);
                Ok(())
            }
            Self::Show { id } => {
                let mut sessions = sessions(&client).await?;
                sessions.retain(|session| session.name == id || session.process == id);
                show(globals.output, &id, &sessions)
            }
            Self::Drain { id: worker, grace } => {
                let request = wire::DrainWorkerRequest {
                    worker,
                    // 0 would wait for all steps.
                    grace_ms: grace.map_or(0, |grace| time::to_ms(grace).max(1)),
                    request_id: Client::request_id(),
                };
                let processes = client.drain_worker(request).await?.processes;
                output::eprint(format!("Draining process {}", processes.join(", ")));
                Ok(())
            }
        }
    }
}

async fn sessions(client: &Client) -> Result<Vec<WorkerInfo>, Failure> {
    let reply = client.list_workers(wire::ListWorkersRequest {}).await?;
    Ok(reply.workers)
}

fn status(session: &WorkerInfo) -> String {
    match (session.leaving, session.connected) {
        (true, _) => terminal::marked(Mark::Paused, "draining"),
        (false, true) if session.stalled => terminal::marked(Mark::NeedsAttention, "stalled"),
        (false, true) if session.failing => terminal::marked(Mark::NeedsAttention, "failing"),
        (false, true) if !session.failing_steps.is_empty() => {
            let steps = session.failing_steps.join(", ");
            terminal::marked(Mark::NeedsAttention, &format!("failing at {steps}"))
        }
        (false, true) => terminal::marked(Mark::Done, "connected"),
        (false, false) => terminal::marked(Mark::NeedsAttention, "unresponsive"),
    }
}

/// A table has a row for each process, because all partitions share its capacity. JSON has its sessions, as in the HTTP API.
fn list(format: Format, mut workers: Vec<WorkerInfo>) {
    if matches!(format, Format::Table | Format::Id) {
        workers = join_partitions(workers);
    }
    let header = [
        "WORKER",
        "QUEUE",
        "STATUS",
        "RUNS",
        "ATTEMPTS",
        "CAPACITY",
        "LAST HEARTBEAT",
        "FAILURES",
        "BUILD",
    ];
    let count = |count: Option<u32>| count.map_or("unknown".to_owned(), |count| count.to_string());
    output::print_rows_as(format, &header, &workers, to_json, |worker| {
        vec![
            worker.name.clone(),
            worker.queue.clone(),
            status(worker),
            count(worker.runs),
            count(worker.attempts),
            capacity(worker),
            time::display_or_dash(worker.last_beat_unix_ms),
            worker
                .failed_attempts
                .map_or("unknown".to_owned(), |count| count.to_string()),
            words::or_dash(&worker.build),
        ]
    });
}

/// Adds up the sessions of each process. It gets the worst status and the oldest heartbeat.
fn join_partitions(sessions: Vec<WorkerInfo>) -> Vec<WorkerInfo> {
    let add = |left: Option<u32>, right: Option<u32>| Some(left? + right?);
    let mut workers: BTreeMap<(String, String), WorkerInfo> = BTreeMap::new();
    for session in sessions {
        let join = |worker: &mut WorkerInfo| {
            worker.runs = add(worker.runs, session.runs);
            worker.attempts = add(worker.attempts, session.attempts);
            worker.connected &= session.connected;
            let failures = worker.failed_attempts.zip(session.failed_attempts);
            worker.failed_attempts = failures.map(|(left, right)| left + right);
            worker.failing |= session.failing;
            worker
                .failing_steps
                .extend_from_slice(&session.failing_steps);
            worker.failing_steps.sort();
            worker.failing_steps.dedup();
            worker.stalled |= session.stalled;
            worker.leaving |= session.leaving;
            worker.last_beat_unix_ms = worker.last_beat_unix_ms.min(session.last_beat_unix_ms);
        };
        let key = (session.name.clone(), session.process.clone());
        workers.entry(key).and_modify(join).or_insert(session);
    }
    workers.into_values().collect()
}

/// Slots bound all attempts of a worker only if it has no runs of its own.
fn capacity(worker: &WorkerInfo) -> String {
    match worker.capacity {
        Some(capacity) => capacity.to_string(),
        None if worker.workflows.is_empty() => words::count(worker.slots as usize, "slot"),
        None => "not set".to_owned(),
    }
}

fn to_json(session: &WorkerInfo) -> workers::Worker {
    session.clone().into()
}

/// Prints a worker, or several if they have the same name.
fn show(format: Format, id: &str, sessions: &[WorkerInfo]) -> Result<(), Failure> {
    let Some(first) = sessions.first() else {
        let message = format!("no worker {id}; see: holdfast worker list");
        return Err(Failure::new(Exit::NotFound, message));
    };
    if format != Format::Table {
        let sessions: Vec<workers::Worker> = sessions.iter().map(to_json).collect();
        output::print_item(format, &first.name, &sessions);
        return Ok(());
    }
    let mut by_process: BTreeMap<&str, Vec<&WorkerInfo>> = BTreeMap::new();
    for session in sessions {
        by_process
            .entry(&session.process)
            .or_default()
            .push(session);
    }
    for sessions in by_process.values() {
        print_process(sessions);
    }
    Ok(())
}

/// The sessions of one process differ in the partition and the leases only.
fn print_process(sessions: &[&WorkerInfo]) {
    let Some(worker) = sessions.first() else {
        return;
    };
    let workflows = worker.workflows.iter();
    let workflows: Vec<String> = workflows
        .map(|workflow| format!("{}@v{}", workflow.name, workflow.version))
        .collect();
    output::print(format!(
        "{}  queue {}  capacity {}",
        worker.name,
        worker.queue,
        capacity(worker)
    ));
    if !worker.build.is_empty() {
        output::print(format!("build  {}", output::escaped(&worker.build)));
    }
    output::print(format!("slots  {} for steps from the queue", worker.slots));
    output::print(format!("process  {}", worker.process));
    output::print(format!("workflows  {}", workflows.join(" ")));
    output::print(format!("steps  {}", worker.steps.join(" ")));
    for session in sessions {
        print_leases(session);
    }
}

fn print_leases(session: &WorkerInfo) {
    let forwarded = session
        .forwarded_by
        .map(|node| format!(" through node {node}"));
    output::print(format!(
        "partition {}  {}{}  last heartbeat {}  {}",
        session.partition,
        status(session),
        forwarded.unwrap_or_default(),
        time::display_or_dash(session.last_beat_unix_ms),
        words::count(session.holding as usize, "lease")
    ));
    let mut by_run: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for lease in &session.holds {
        let lease_text = match lease.kind() {
            HeldKind::Run | HeldKind::Unspecified => "run".to_owned(),
            HeldKind::Step => format!("step #{}", lease.entry),
            HeldKind::Undo => format!("undo #{}", lease.entry),
        };
        by_run.entry(&lease.run_id).or_default().push(lease_text);
    }
    for (run, leases) in by_run {
        output::print(format!("  {run}  {}", leases.join(", ")));
    }
    let listed = session.holds.len();
    let others = (session.holding as usize).saturating_sub(listed);
    if listed > 0 && others > 0 {
        output::print(format!("  and {}", words::count(others, "more lease")));
    }
}
