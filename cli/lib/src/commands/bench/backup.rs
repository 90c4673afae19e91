//! `bench backup`: time and size of a backup, its effect on latencies, and the time to restore it.

use std::path::Path;
use std::time::{Duration, Instant};

use holdfast::{Client, wire};
use holdfast_local::cluster::Process;
use serde_json::json;

use super::cost::with_cost;
use super::fill::{Runs, fill, restore};
use super::load::{self, Pace};
use super::local::Local;
use super::results::{self, Measurement};
use super::scale;
use super::workload::{Serving, Workload, with_worker};
use super::{Bench, Storage};
use crate::commands::backup::create;
use crate::output::{self, Failure, Format};
use crate::words;

const WORKLOAD: Workload = Workload::Steps(10);
/// Far below what a cluster can do, so that latencies do not come from queues.
const PACE: Pace = Pace::Rate(50);

struct MeasuredBackup {
    reply: wire::CreateBackupReply,
    took: Duration,
}

/// Measures on its own cluster, of three nodes unless `bench` names another number, with this many finished runs.
pub(crate) async fn measure(
    bench: &Bench,
    storage: Storage,
    finished: u64,
    output: Format,
) -> Result<(), Failure> {
    let empty = Local::start(bench.local.unwrap_or(3), bench.partitions).await?;
    let runs = Runs {
        finished,
        waiting: 0,
        bytes: 0,
    };
    let local = fill(empty, storage, runs, output).await?;
    scale::wait_compacted(&local, scale::COMPACTION_TIMEOUT, bench.duration()).await?;
    let cluster = local.globals(output);
    let client = Client::connect(&cluster.endpoints).await?;
    let measuring = with_worker(&client, &cluster, Serving::Workflows, async |worker| {
        measure_backups(bench, storage, &local, &client, worker, finished).await
    });
    measuring.await
}

/// Measures the same load without and with a backup, and the time to restore it.
async fn measure_backups(
    bench: &Bench,
    storage: Storage,
    local: &Local,
    client: &Client,
    worker: &Process,
    runs: u64,
) -> Result<(), Failure> {
    let (duration, as_json) = (bench.duration(), bench.json);
    let data = local.cluster.data(1);
    let folder = data.parent().unwrap_or(&data).to_owned();
    let to = folder.join("backups");

    let load = load::run(client, WORKLOAD, PACE, duration);
    let before = with_cost(Some(local), Some(worker), load).await?;
    let load = load::run(client, WORKLOAD, PACE, duration);
    let load = with_cost(Some(local), Some(worker), load);
    let (during, first) = tokio::try_join!(load, make(client, &to))?;
    let second = make(client, &to).await?;
    let restored = restore(storage, &to, &folder.join("restored")).await?;

    let named = |name: &str, measurement: Measurement| Measurement {
        name: name.to_owned(),
        ..measurement
    };
    results::print(&[named("without a backup", before)], as_json);
    results::print(&[named("during a backup", during)], as_json);
    print(runs, &first, &second, restored, as_json);
    Ok(())
}

async fn make(client: &Client, to: &Path) -> Result<MeasuredBackup, Failure> {
    let started = Instant::now();
    let reply = create(client, to.display().to_string(), 0).await?;
    Ok(MeasuredBackup {
        reply,
        took: started.elapsed(),
    })
}

fn print(
    runs: u64,
    first: &MeasuredBackup,
    second: &MeasuredBackup,
    restored: Duration,
    as_json: bool,
) {
    let (made, next) = (first.took.as_secs_f64(), second.took.as_secs_f64());
    let (total, new) = (first.reply.total_bytes, second.reply.new_bytes);
    let restored = restored.as_secs_f64();
    if as_json {
        output::print(json!({
            "bench": "backup", "runs": runs, "backup_s": made, "bytes": total,
            "next_backup_s": next, "next_new_bytes": new, "restore_s": restored,
        }));
        return;
    }
    output::print(format!(
        "backup of {runs} runs: {made:.1} s, {}; the next one: {next:.1} s, {}; restore: {restored:.1} s",
        words::size(total),
        words::size(new)
    ));
}
