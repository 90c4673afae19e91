//! Fills the store of a local cluster with many runs, without a worker that executes each of them.
//!
//! A worker executes one run of each kind. The others are copies of these runs, which are added to a backup of the
//! cluster. Another cluster then begins with this data.

use std::{
    fs, io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use holdfast::Client;

use super::local::{self, Local};
use super::workload::{
    Serving, finish_run, finished_run, sleeper, start_sleeper, wait_until_asleep, with_worker,
};
use super::{Copies, Storage};
use crate::commands::backup::create;
use crate::output::{Failure, Format};
use crate::progress::Progress;

/// The runs of a full store.
#[derive(Debug, Clone, Copy)]
pub struct Runs {
    pub finished: u64,
    pub waiting: u64,
    /// The size of the input of each finished run.
    pub bytes: usize,
}

/// Starts another cluster in place of this one, with its data and these runs.
pub(crate) async fn fill(
    local: Local,
    storage: Storage,
    runs: Runs,
    output: Format,
) -> Result<Local, Failure> {
    let folder = local::new_folder()?;
    let backups = folder.path().join("backups");
    let cluster = local.globals(output);
    let client = Client::connect(&cluster.endpoints).await?;
    let preparing = with_worker(&client, &cluster, Serving::Workflows, async |_| {
        prepare(&client, runs, &backups).await
    });
    preparing.await?;
    let nodes = local.cluster.ids().max().unwrap_or(1);
    drop(local);

    let spec = local::spec(folder.path(), nodes)?;
    let data = spec.data(1);
    restore(storage, &backups, &data).await?;
    fs::remove_dir_all(&backups)?;
    let filled = data.clone();
    let adding = move || (storage.add_copies)(&filled, copies(runs));
    let added = tokio::task::spawn_blocking(adding).await;
    added.map_err(Failure::error)??;
    for node in 2..=nodes {
        copy_data(&data, &spec.data(node))?;
    }
    Local::start_restored(folder, spec).await
}

/// Executes the first run of each kind, and makes a backup.
async fn prepare(client: &Client, runs: Runs, backups: &Path) -> Result<(), Failure> {
    if runs.finished > 0 {
        finish_run(client, 0, runs.bytes).await?;
    }
    if runs.waiting > 0 {
        start_sleeper(client, 0).await?;
        wait_until_asleep(client, 0).await?;
    }
    create(client, backups.display().to_string(), 0).await?;
    Ok(())
}

/// Returns how long it took to restore the newest backup.
pub(crate) async fn restore(
    storage: Storage,
    from: &Path,
    data: &Path,
) -> Result<Duration, Failure> {
    let line = Progress::spinner("restoring");
    let started = Instant::now();
    (storage.restore)(from, data).await?;
    drop(line);
    Ok(started.elapsed())
}

/// All runs except the first one of each kind.
fn copies(runs: Runs) -> Vec<Copies> {
    let progress = Arc::new(Progress::bar("runs", runs.finished + runs.waiting));
    let counter = Arc::clone(&progress);
    let finished = Copies {
        original: finished_run(0, 0).id,
        numbers: 1..runs.finished,
        run: Box::new(move |number| {
            counter.advance();
            finished_run(number, runs.bytes)
        }),
    };
    let waiting = Copies {
        original: sleeper(0).id,
        numbers: 1..runs.waiting,
        run: Box::new(move |number| {
            progress.advance();
            sleeper(number)
        }),
    };
    let all = [finished, waiting].into_iter();
    all.filter(|copies| !copies.numbers.is_empty()).collect()
}

/// Copies the data of a node. Tables and blob files never change, so that both nodes can have the same files.
fn copy_data(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            copy_data(&from, &to)?;
        } else if from
            .extension()
            .is_some_and(|ending| ending == "sst" || ending == "blob")
        {
            fs::hard_link(from, to)?;
        } else {
            fs::copy(from, to)?;
        }
    }
    Ok(())
}
