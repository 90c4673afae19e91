//! Stores the settings that a folder keeps: all of them in its file, and its retention in the cluster as well.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use holdfast_proto::folder::{PRODUCTION_MARK, REGULAR_MARK};
use holdfast_scheduler::{
    entry::{ClientCommand, SetSetting},
    ids::{Name, RequestId},
    rows::Fault,
};
use tokio::sync::watch;

use super::{Node, ServeError};
use crate::{
    machine::SnapshotRows,
    partitions::{Partition, Partitions},
    settings::{
        Settings,
        at_start::Values,
        cluster,
        kept::{self, Changes},
    },
    stop::continues_after,
    storage::data_folder::KeptOwner,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const ABOUT_FILE: &str =
    "Each node on this folder starts with these settings. Programs add those of their environment.";
const ABOUT_MARK: &str =
    "The retention of `holdfast serve`, for the next node that a program starts.";
const ABOUT_PRODUCTION: &str =
    "This folder belongs to `holdfast serve`, so programs start no node on it.";

/// Adds the given settings to the file of their data folder. Returns what the user should know.
pub fn keep_settings(given: &Settings, changes: Changes) -> Result<Vec<String>, ServeError> {
    let file = given.data.join(kept::FILE);
    let failed = |cause| not_kept(&file, cause);
    // Several programs may start at once.
    let lock = File::open(&given.data).map_err(failed)?;
    lock.lock().map_err(failed)?;
    let before = kept::read(&file).map_err(|errors| not_kept(&file, errors))?;
    let mut values = before.clone();
    let notes = given.add_to(&mut values, changes);
    if values != before {
        // Values that do not fit together would prevent the next start.
        let merged = given.with_kept(kept::FILE, changes);
        merged.map_err(|errors| not_kept(&file, errors))?;
        let _owner = KeptOwner::of_node(&given.data);
        write(&given.data, kept::FILE, ABOUT_FILE, &values)?;
    }
    Ok(notes)
}

/// Makes clients wait for this node while it is down: without a limit if it is set up for production.
pub(super) fn mark_as_regular(settings: &Settings) -> Result<(), ServeError> {
    let mark = settings.data.join(REGULAR_MARK);
    let mut retention = settings.given();
    retention.retain(|name, _| kept::is_retention(name));
    if !mark.exists() || !kept::read(&mark).is_ok_and(|marked| marked == retention) {
        write(&settings.data, REGULAR_MARK, ABOUT_MARK, &retention)?;
    }
    let is_production = settings.tls.is_some() || !settings.listen.api.ip().is_loopback();
    if is_production && !settings.data.join(PRODUCTION_MARK).exists() {
        write(
            &settings.data,
            PRODUCTION_MARK,
            ABOUT_PRODUCTION,
            &Values::new(),
        )?;
    }
    Ok(())
}

/// If this fails, a client may start a node during a restart. That node makes way again.
pub(super) fn touch_mark(folder: &Path) {
    let mark = File::open(folder.join(REGULAR_MARK));
    drop(mark.and_then(|mark| mark.set_modified(SystemTime::now())));
}

fn remove_marks(folder: &Path) -> Result<(), ServeError> {
    for mark in [PRODUCTION_MARK, REGULAR_MARK].map(|name| folder.join(name)) {
        if mark.exists() {
            fs::remove_file(&mark).map_err(|cause| not_kept(&mark, cause))?;
        }
    }
    Ok(())
}

impl Node {
    pub(super) fn keep_touching_mark(&self, folder: PathBuf) {
        let mut stop = self.stop.subscribe();
        touch_mark(&folder);
        self.spawn(async move {
            while continues_after(CHECK_INTERVAL, &mut stop).await {
                touch_mark(&folder);
            }
        });
    }

    /// As [`keep_settings`], for the node itself. The cluster has the retention of the folder from now on, and the
    /// folder no longer belongs to `holdfast serve`.
    pub async fn keep_settings(&self, given: &Settings) -> Result<Vec<String>, ServeError> {
        self.restore_file(&given.data)?;
        let notes = keep_settings(given, Changes::All)?;
        remove_marks(&given.data)?;
        self.share_retention(&given.data).await?;
        Ok(notes)
    }

    /// A folder that was restored from a backup has its retention only in the cluster.
    fn restore_file(&self, folder: &Path) -> Result<(), ServeError> {
        let file = folder.join(kept::FILE);
        let first = self.partitions.all().into_iter().next();
        let Some(first) = first.filter(|_| !file.exists()) else {
            return Ok(());
        };
        let values = copies_in(&first).map_err(|fault| not_kept(&file, fault))?;
        if values.is_empty() {
            return Ok(());
        }
        write(folder, kept::FILE, ABOUT_FILE, &values)
    }

    /// Copies the retention of the folder to the cluster, now and whenever a program that joins makes it longer.
    pub(super) async fn share_retention(&self, folder: &Path) -> Result<(), ServeError> {
        let file = folder.join(kept::FILE);
        let (partitions, stop) = (Arc::clone(&self.partitions), self.stop.subscribe());
        self.spawn(follow(partitions, file.clone(), stop));
        copy_retention(&self.partitions, &file, Changes::All).await
    }
}

async fn follow(partitions: Arc<Partitions>, file: PathBuf, mut stop: watch::Receiver<bool>) {
    let mut has_failed = false;
    while continues_after(CHECK_INTERVAL, &mut stop).await {
        // An editor may have written only a part of the file.
        let copied = copy_retention(&partitions, &file, Changes::Longer).await;
        if let (Err(error), false) = (&copied, has_failed) {
            tracing::warn!("{error}");
        }
        has_failed = copied.is_err();
    }
}

async fn copy_retention(
    partitions: &Partitions,
    file: &Path,
    changes: Changes,
) -> Result<(), ServeError> {
    if !file.exists() {
        return Ok(());
    }
    let values = kept::read(file).map_err(|errors| not_kept(file, errors))?;
    for partition in partitions.all() {
        partition.end_of_claim().await;
        if !partition.is_led_here() {
            continue;
        }
        let copies = copies_in(&partition).map_err(|fault| not_kept(file, fault))?;
        for name in cluster::names() {
            let [value, copy] =
                [&values, &copies].map(|all| all.get(name).map_or("", String::as_str));
            let is_shorter = value.is_empty() || kept::shortens(name, copy, value);
            if value == copy || (is_shorter && changes == Changes::Longer) {
                continue;
            }
            let command = ClientCommand::SetSetting(SetSetting {
                name: Name::from_stored(&kept::name_in_cluster(name)),
                value: value.to_owned(),
                request: RequestId::new(&uuid::Uuid::new_v4().to_string())
                    .expect("a UUID is a valid ID"),
                partitions: 0,
            });
            let proposed = partition.replica.propose(command.into()).await;
            proposed.map_err(|error| not_kept(file, error))?;
        }
    }
    Ok(())
}

fn copies_in(partition: &Partition) -> Result<Values, Fault> {
    let replica = &partition.replica;
    replica.look(|rows| kept::in_cluster(&SnapshotRows(rows)))
}

/// Replaces a file at once, so that neither a reader nor a start after a power failure finds a part of it.
fn write(folder: &Path, name: &str, about: &str, values: &Values) -> Result<(), ServeError> {
    let (path, new) = (folder.join(name), folder.join(format!("{name}.new")));
    let replace = || -> io::Result<()> {
        let mut file = File::create(&new)?;
        writeln!(file, "# {about}")?;
        for (name, value) in values {
            writeln!(file, "{name} = {}", toml::Value::from(value.as_str()))?;
        }
        file.sync_all()?;
        fs::rename(&new, &path)?;
        File::open(folder)?.sync_all()
    };
    replace().map_err(|cause| not_kept(&path, cause))
}

fn not_kept(file: &Path, cause: impl std::fmt::Display) -> ServeError {
    let file = file.display();
    ServeError::NotKept(format!("the settings cannot be kept in {file}: {cause}"))
}
