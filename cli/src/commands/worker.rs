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
    /// List workers with their slots and status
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
        #[arg(long, value_parser = forms::duration_or_seconds)]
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
                list(globals.output, &sessions);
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
        (false, true) => terminal::marked(Mark::Done, "connected"),
        (false, false) => terminal::marked(Mark::NeedsAttention, "unresponsive"),
    }
}

fn list(format: Format, sessions: &[WorkerInfo]) {
    let header = [
        "WORKER",
        "QUEUE",
        "STATUS",
        "SLOTS",
        "IN USE",
        "LAST HEARTBEAT",
        "PARTITION",
    ];
    output::print_rows_as(format, &header, sessions, to_json, |session| {
        vec![
            session.name.clone(),
            session.queue.clone(),
            status(session),
            session.slots.to_string(),
            session.holding.to_string(),
            time::display_or_dash(session.last_beat_unix_ms),
            session.partition.to_string(),
        ]
    });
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
        "{}  queue {}  {} slots",
        worker.name, worker.queue, worker.slots
    ));
    output::print(format!("process  {}", worker.process));
    output::print(format!("workflows  {}", workflows.join(" ")));
    output::print(format!("steps  {}", worker.steps.join(" ")));
    for session in sessions {
        print_leases(session);
    }
}

fn print_leases(session: &WorkerInfo) {
    output::print(format!(
        "partition {}  {}  last heartbeat {}  {}",
        session.partition,
        status(session),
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
