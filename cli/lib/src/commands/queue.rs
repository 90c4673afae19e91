//! `holdfast queue`: lists queues with the work that waits in them.

use std::{cmp::Reverse, collections::BTreeMap};

use holdfast::wire;
use holdfast_proto::resources::workers;

use crate::{
    output::{self, Failure, Format},
    settings::Globals,
    terminal::{self, Mark},
    time, words,
};

#[derive(clap::Subcommand)]
pub enum Queue {
    /// List queues with their depth, oldest entry, workers and capacity
    #[command(after_help = "Examples:\n  holdfast queue list\n  holdfast queue list -o json")]
    List,
}

impl Queue {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let Self::List = self;
        let reply = client.list_queues(wire::ListQueuesRequest {}).await?;
        let to_json = |queue: &wire::QueueInfo| workers::Queue::from(queue.clone());
        let mut queues = reply.queues;
        if matches!(globals.output, Format::Table | Format::Id) {
            queues = join_partitions(queues);
        }
        let header = [
            "QUEUE",
            "DEPTH",
            "LOCAL STEPS",
            "OLDEST",
            "AT LIMITS",
            "WORKERS",
            "IN USE",
            "CAPACITY",
        ];
        output::print_rows_as(globals.output, &header, &queues, to_json, cells);
        if globals.output == Format::Table {
            queues
                .iter()
                .filter_map(largest_tenants)
                .for_each(output::eprint);
        }
        Ok(())
    }
}

/// Adds up the work of all partitions. They have the same workers, which count once.
fn join_partitions(parts: Vec<wire::QueueInfo>) -> Vec<wire::QueueInfo> {
    let mut queues: BTreeMap<String, wire::QueueInfo> = BTreeMap::new();
    for part in parts {
        let join = |queue: &mut wire::QueueInfo| {
            queue.depth += part.depth;
            queue
                .largest_tenants
                .extend_from_slice(&part.largest_tenants);
            queue.local_steps += part.local_steps;
            queue.steps_at_limits += part.steps_at_limits;
            queue.places_in_use = Some(queue.places_in_use() + part.places_in_use());
            let times = [queue.oldest_ready_unix_ms, part.oldest_ready_unix_ms];
            let times = times.into_iter().filter(|since| *since > 0);
            queue.oldest_ready_unix_ms = times.min().unwrap_or(0);
            if part.workers > queue.workers {
                queue.workers = part.workers;
                queue.workers_without_capacity = part.workers_without_capacity;
                queue.capacity = part.capacity;
            }
        };
        queues
            .entry(part.name.clone())
            .and_modify(join)
            .or_insert(part);
    }
    queues.into_values().collect()
}

fn largest_tenants(queue: &wire::QueueInfo) -> Option<String> {
    let mut depths: BTreeMap<&str, u64> = BTreeMap::new();
    for part in &queue.largest_tenants {
        *depths.entry(&part.tenant).or_default() += part.depth;
    }
    let mut depths = Vec::from_iter(depths);
    depths.sort_by_key(|(_, depth)| Reverse(*depth));
    let shown = depths
        .iter()
        .take(5)
        .map(|(tenant, depth)| format!("{tenant} ({depth})"));
    let shown = shown.collect::<Vec<_>>().join(", ");
    (!shown.is_empty())
        .then(|| output::one_line(format!("Largest tenants in {}: {shown}", queue.name)))
}

fn capacity(queue: &wire::QueueInfo) -> String {
    match (queue.capacity, queue.workers_without_capacity) {
        (0, _) if queue.workers > 0 => "not set".to_owned(),
        (capacity, 0) => capacity.to_string(),
        (capacity, others) => format!(
            "{capacity}, and {} without",
            words::count(others as usize, "worker")
        ),
    }
}

fn cells(queue: &wire::QueueInfo) -> Vec<String> {
    let workers = match queue.workers {
        0 => terminal::marked(Mark::NeedsAttention, "none"),
        workers => workers.to_string(),
    };
    vec![
        queue.name.clone(),
        queue.depth.to_string(),
        queue.local_steps.to_string(),
        time::display_or_dash(queue.oldest_ready_unix_ms),
        queue.steps_at_limits.to_string(),
        workers,
        queue.places_in_use().to_string(),
        capacity(queue),
    ]
}
