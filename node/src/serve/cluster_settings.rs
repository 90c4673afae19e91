//! Follows what the cluster decides: applies some settings at once, and saves the others and the feature level.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use tokio::sync::watch;

use holdfast_raft::{Freshness, Groups};
use holdfast_scheduler::{
    ids::FeatureLevel,
    rows::{Fault, TypedRows},
};

use crate::{
    diagnostics::logs,
    machine::{Engine, SnapshotRows},
    partitions::Partitions,
    settings::{
        Settings,
        at_start::{self, Values},
        cluster, snapshot_rate,
    },
    stop::continues_after,
    storage::release,
};

/// The file is only a copy. It is written again when it differs from the cluster.
const FILE: &str = "cluster.toml";
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Adds the values that the cluster had set when the node ran last.
pub fn apply(settings: Settings) -> Settings {
    let values = read(&settings.data);
    if values.is_empty() {
        return settings;
    }
    match settings.with_cluster_values(&values) {
        Ok(merged) => merged,
        Err(errors) => {
            tracing::error!(%errors, "this node starts without the settings of the cluster, because it does not understand them; upgrade it");
            settings
        }
    }
}

/// Keeps the files up to date until `stop` is set, and logs which settings need a restart of this node. `effective` are
/// the values with which it was started.
pub(crate) async fn follow(
    partitions: Arc<Partitions>,
    folder: PathBuf,
    effective: Values,
    mut stop: watch::Receiver<bool>,
) {
    let (mut saved, mut saved_level) = (read(&folder), FeatureLevel(0));
    while continues_after(CHECK_INTERVAL, &mut stop).await {
        let Some(first) = partitions.all().into_iter().next() else {
            continue;
        };
        let read = first.replica.read(Freshness::Stale, |rows| {
            let rows = SnapshotRows(rows);
            let level = rows.partition()?.unwrap_or_default().level;
            Ok::<_, Fault>((at_start::stored(&rows)?, level))
        });
        let Ok((Ok((values, level)), _)) = read.await else {
            continue; // The leader task needs the same rows, and logs the error.
        };
        if level > saved_level {
            match release::record(&folder, level) {
                Ok(()) => saved_level = level,
                Err(cause) => {
                    tracing::warn!(%cause, "cannot save which release can read the data folder");
                }
            }
        }
        if values == saved {
            continue;
        }
        if let Err(cause) = write(&folder, &values) {
            tracing::warn!(%cause, "cannot save the settings of the cluster for the next start");
            continue;
        }
        for difference in differences(&values, &effective) {
            tracing::warn!("{difference}");
        }
        saved = values;
    }
}

/// Applies the speed of snapshots that the cluster has set, or that of this node, until `stop` is set.
pub(crate) async fn follow_snapshot_rate(
    groups: Arc<Groups<Engine>>,
    partitions: Arc<Partitions>,
    own: u64,
    mut stop: watch::Receiver<bool>,
) {
    let mut current = own;
    groups.limit_snapshots(current);
    while continues_after(CHECK_INTERVAL, &mut stop).await {
        let Some(first) = partitions.all().into_iter().next() else {
            continue;
        };
        let stored = first
            .replica
            .look(|rows| cluster::stored_value(&SnapshotRows(rows), cluster::SNAPSHOT_RATE));
        let Ok(stored) = stored else {
            continue; // The leader task needs the same rows, and logs the error.
        };
        // A value that only a newer release can read does not count.
        let stored = stored.and_then(|value| snapshot_rate(&value).ok());
        let rate = stored.unwrap_or(own);
        if rate != current {
            tracing::info!(
                bytes_per_second = rate,
                "the speed of snapshots has changed"
            );
            groups.limit_snapshots(rate);
            current = rate;
        }
    }
}

/// Applies the log filter that the cluster has set, or that of this node, until `stop` is set.
pub(crate) async fn follow_log_filter(
    partitions: Arc<Partitions>,
    own: String,
    mut stop: watch::Receiver<bool>,
) {
    let mut current = own.clone();
    while continues_after(CHECK_INTERVAL, &mut stop).await {
        let Some(first) = partitions.all().into_iter().next() else {
            continue;
        };
        let stored = first
            .replica
            .look(|rows| cluster::stored_log_filter(&SnapshotRows(rows)));
        let Ok(stored) = stored else {
            continue; // The leader task needs the same rows, and logs the error.
        };
        let filter = stored.unwrap_or_else(|| own.clone());
        if filter == current {
            continue;
        }
        match logs::set_log_filter(&filter) {
            Ok(()) => tracing::warn!(filter, "the log filter has changed"),
            Err(error) => tracing::error!(%error, "this node keeps its log filter"),
        }
        current = filter;
    }
}

/// Describes the settings of the cluster that this node does not use before it restarts.
fn differences(cluster: &Values, effective: &Values) -> Vec<String> {
    let differences = cluster.iter().filter_map(|(name, value)| {
        let own = effective.get(name)?;
        let needs_restart =
            !at_start::is_same(own, value) && !at_start::takes_effect_now(name, own, value);
        needs_restart.then(|| {
            format!("{name} is {value} in the cluster, but {own} on this node until it restarts")
        })
    });
    differences.collect()
}

/// A file that is missing or damaged counts as empty, and is written again.
fn read(folder: &Path) -> Values {
    let text = fs::read_to_string(folder.join(FILE)).unwrap_or_default();
    toml::from_str(&text).unwrap_or_default()
}

/// Replaces the file at once, so that a reader never finds a part of it.
fn write(folder: &Path, values: &Values) -> io::Result<()> {
    let text = toml::to_string(values).map_err(io::Error::other)?;
    let new = folder.join("cluster.toml.new");
    fs::write(&new, text)?;
    fs::rename(new, folder.join(FILE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Overrides;

    #[test]
    fn settings_of_the_cluster_apply_from_the_next_start_on() {
        let folder = tempfile::tempdir().unwrap();
        let overrides = Overrides::default()
            .set("node.id", 1)
            .set("node.data", folder.path().display())
            .set("lease.term", "6s");
        let own = Settings::load(&overrides).unwrap();
        assert_eq!(apply(own.clone()), own);

        let values = Values::from([("lease.term".to_owned(), "9s".to_owned())]);
        write(folder.path(), &values).unwrap();
        assert_eq!(apply(own.clone()).lease.term, Duration::from_secs(9));
        let longer = at_start::effective_values(&apply(own.clone()));
        assert!(differences(&values, &longer).is_empty());
        assert!(differences(&values, &at_start::effective_values(&own)).is_empty());
        let shorter = Values::from([("lease.term".to_owned(), "6s".to_owned())]);
        assert_eq!(
            differences(&shorter, &longer),
            ["lease.term is 6s in the cluster, but 9s on this node until it restarts"]
        );

        write(folder.path(), &Values::new()).unwrap();
        assert_eq!(apply(own.clone()), own);
        fs::write(folder.path().join(FILE), "no [toml").unwrap();
        assert_eq!(apply(own.clone()), own);
    }
}
