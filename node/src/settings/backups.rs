//! Settings that the cluster decides about its backups: where they go, how often they are made, and how long they are kept.

use std::{
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use holdfast_proto::{forms::duration, path};
use holdfast_scheduler::rows::{Fault, ReadRows};

use super::{
    cluster::{lifetime_in_words, stored_value},
    lifetime_in_cluster,
};

const TO: &str = "backup.to";
const EVERY: &str = "backup.every";
const KEEP: &str = "backup.keep";
/// Written by the node that has made a backup.
pub const LAST: &str = "backup.last";
/// The node that makes backups while the one of the last backup is down, or before there is any.
pub const SUBSTITUTE: &str = "backup.substitute";

pub const NAMES: [&str; 3] = [TO, EVERY, KEEP];
/// Only nodes set these.
pub const OF_NODES: [&str; 2] = [LAST, SUBSTITUTE];
/// A restored cluster has no use for these. Two clusters must not write backups to the same place.
pub const OF_ONE_CLUSTER: [&str; 3] = [TO, LAST, SUBSTITUTE];

const S3_SCHEME: &str = "s3://";
const EVERY_DEFAULT: Duration = Duration::from_hours(1);
const EVERY_MIN: Duration = Duration::from_secs(1);
/// The value of `backup.keep` that deletes no backup, as if there were none.
const FOREVER: &str = "forever";

/// How S3 is reached. Empty values come from the variables that other tools for S3 use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct S3Settings {
    /// The address of storage other than that of AWS, such as `https://minio.example.com`.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// A file like `~/.aws/credentials`. The environment is ignored then.
    pub credentials: Option<PathBuf>,
}

/// Where backups are kept: a folder, or a part of an S3 bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupLocation {
    Folder(PathBuf),
    S3 {
        bucket: String,
        /// Empty for the whole bucket.
        prefix: String,
    },
}

impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => path.display().fmt(f),
            Self::S3 { bucket, prefix } if prefix.is_empty() => write!(f, "{S3_SCHEME}{bucket}"),
            Self::S3 { bucket, prefix } => write!(f, "{S3_SCHEME}{bucket}/{prefix}"),
        }
    }
}

impl FromStr for BackupLocation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(rest) = text.strip_prefix(S3_SCHEME) {
            let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
            if bucket.is_empty() {
                return Err(format!(
                    "{text:?} has no bucket; expected s3://BUCKET/PREFIX"
                ));
            }
            return Ok(Self::S3 {
                bucket: bucket.to_owned(),
                prefix: prefix.trim_matches('/').to_owned(),
            });
        }
        if text.contains("://") {
            return Err(format!(
                "{text:?} is neither a folder nor s3://BUCKET/PREFIX"
            ));
        }
        if !Path::new(text).is_absolute() {
            return Err(format!(
                "{text:?} is not an absolute path, so nodes would understand it differently"
            ));
        }
        Ok(Self::Folder(text.into()))
    }
}

/// The backups that the cluster makes by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSchedule {
    pub to: BackupLocation,
    pub every: Duration,
    /// Without it, all backups are kept.
    pub keep: Option<Duration>,
}

/// Describes a setting, and says what applies if it is not set.
pub fn describe(name: &str) -> (&'static str, &'static str) {
    match name {
        TO => (
            "where the cluster makes backups by itself: a folder that all nodes share, or s3://BUCKET/PREFIX",
            "none",
        ),
        EVERY => (
            "time between two backups; the log between them is archived every few seconds",
            "1h",
        ),
        KEEP => (
            "how long backups are kept; the newest one always is, and without a value all are",
            FOREVER,
        ),
        _ => ("", ""),
    }
}

/// Checks a value that is not empty.
pub(super) fn verify(name: &str, value: &str) -> Result<(), String> {
    match name {
        TO if !path::is_literal(value) => Err(format!(
            "{value:?} has a ~, a variable or a space at an end, so nodes would understand it differently; write the whole path"
        )),
        TO => value.parse::<BackupLocation>().map(drop),
        KEEP if value.eq_ignore_ascii_case(FOREVER) => Ok(()),
        KEEP => lifetime_in_cluster(value).map(drop),
        _ if duration(value)? < EVERY_MIN => Err(format!("expected at least {EVERY_MIN:?}")),
        _ => Ok(()),
    }
}

/// The place that a change of this setting names.
pub fn place_in(name: &str, value: &str) -> Option<BackupLocation> {
    (name == TO).then(|| value.parse().ok())?
}

/// Describes the effect of a change, for the operator who made it.
pub(super) fn describe_change(name: &str, value: &str) -> String {
    match (name, value) {
        (TO, "") => "the cluster makes no backups by itself any more".to_owned(),
        (TO, to) => format!("the cluster makes backups in {to}; see `holdfast backup list`"),
        (KEEP, "") => "all backups are kept".to_owned(),
        (KEEP, value) => format!("{KEEP} is {}", lifetime_in_words(value)),
        (LAST, value) => format!("a backup was made: {value}"),
        (SUBSTITUTE, node) => format!("node {node} has begun to make the backups"),
        (name, "") => format!("{name} has its default value, {}", describe(name).1),
        (name, value) => format!("{name} is {value}"),
    }
}

/// The values that are set in the cluster, in the order of [`NAMES`].
pub fn stored<R: ReadRows + ?Sized>(rows: &R) -> Result<[Option<String>; 3], Fault> {
    Ok([
        stored_value(rows, TO)?,
        stored_value(rows, EVERY)?,
        stored_value(rows, KEEP)?,
    ])
}

/// The schedule in force. `None` if the cluster makes no backups by itself, or if only a newer release understands the
/// place.
pub fn schedule<R: ReadRows + ?Sized>(rows: &R) -> Result<Option<BackupSchedule>, Fault> {
    let [to, every, keep] = stored(rows)?;
    let time = |text: Option<String>| text.and_then(|text| duration(&text).ok());
    let to = to.and_then(|to| to.parse().ok());
    Ok(to.map(|to| BackupSchedule {
        to,
        every: time(every).unwrap_or(EVERY_DEFAULT),
        keep: time(keep),
    }))
}

/// The node that has begun to make backups in the place of another one.
pub fn substitute<R: ReadRows + ?Sized>(rows: &R) -> Result<Option<u64>, Fault> {
    let node = stored_value(rows, SUBSTITUTE)?;
    Ok(node.and_then(|node| node.parse().ok()))
}

/// The last backup, as described by the node that made it.
pub fn last<R: ReadRows + ?Sized>(rows: &R) -> Result<Option<String>, Fault> {
    stored_value(rows, LAST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_an_absolute_folder_or_a_part_of_a_bucket() {
        for text in ["/mnt/backups", "s3://backups", "s3://backups/a/b"] {
            assert_eq!(text.parse::<BackupLocation>().unwrap().to_string(), text);
        }
        for text in ["backups", "s3://", "https://example.com/backups"] {
            assert!(text.parse::<BackupLocation>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_setting_of_backups_is_checked_before_it_is_stored() {
        assert_eq!(verify(TO, "s3://backups/orders"), Ok(()));
        assert_eq!(verify(EVERY, "15m"), Ok(()));
        assert_eq!(verify(KEEP, "Forever"), Ok(()));
        for to in ["backups", "/mnt/$USER", "/mnt/backups\t"] {
            assert!(verify(TO, to).is_err(), "{to}");
        }
        assert!(verify(EVERY, "0s").is_err());
        assert!(verify(KEEP, "long").is_err());
    }
}
