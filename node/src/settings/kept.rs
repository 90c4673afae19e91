//! The settings that a folder keeps, so that they do not depend on the program that happens to start its node.
//!
//! Invariant: a retention in the file of a folder only gets shorter if a person edits that file, or if a program
//! starts the node with a shorter one. A default never replaces it.

use std::path::Path;

use holdfast_proto::{forms::duration, shell};
use holdfast_scheduler::rows::{Fault, ReadRows};

use super::{Settings, SettingsError, Source, at_start::Values, cluster, reader};
use crate::diagnostics::redact;

pub const FILE: &str = "kept-settings.toml";

const CREDENTIALS: &str = "backup.credentials";
/// How the names of the kept settings begin. The others belong to one process, are for tests, or grant access.
const KEPT: [&str; 10] = [
    "retention.",
    "lease.",
    "raft.",
    "disk.compact_after",
    "listen.idle",
    "listen.hosts",
    "console.decoder",
    "backup.endpoint",
    "backup.region",
    CREDENTIALS,
];

/// Which new values replace a kept retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Changes {
    All,
    Longer,
}

impl Changes {
    fn excludes(self, name: &str, kept: &str, value: &str) -> bool {
        self == Self::Longer && shortens(name, kept, value)
    }
}

fn is_kept(name: &str) -> bool {
    KEPT.iter().any(|start| name.starts_with(start))
}

pub fn is_retention(name: &str) -> bool {
    cluster::names().contains(&name)
}

/// Whether a value would delete runs that the kept one keeps. An unclear one deletes nothing, and has to be corrected.
pub fn shortens(name: &str, kept: &str, value: &str) -> bool {
    let both = (duration(kept), duration(value));
    is_retention(name) && matches!(both, (Ok(kept), Ok(value)) if value < kept)
}

/// A file that is missing has no values.
pub fn read(file: &Path) -> Result<Values, SettingsError> {
    let values = read_sources(file)?.into_iter();
    let values = values.map(|(name, (value, _))| (name.to_owned(), value));
    Ok(values.collect())
}

fn read_sources(file: &Path) -> Result<super::Sources, SettingsError> {
    if !file.exists() {
        return Ok(super::Sources::new());
    }
    let values = reader::values_in(file)?;
    match values.keys().find(|name| !is_kept(name)) {
        Some(name) => Err(SettingsError(vec![format!(
            "a folder cannot keep {name}; remove it from {}",
            file.display()
        )])),
        None => Ok(values),
    }
}

/// The name under which the cluster has a copy of a kept retention, for its other nodes and its backups.
pub fn name_in_cluster(name: &str) -> String {
    format!("folder.{name}")
}

/// Reads these copies, by the names of their settings.
pub fn in_cluster<R: ReadRows + ?Sized>(rows: &R) -> Result<Values, Fault> {
    let mut values = Values::new();
    for name in cluster::names() {
        let value = cluster::stored_value(rows, &name_in_cluster(name))?;
        values.extend(value.map(|value| (name.to_owned(), value)));
    }
    Ok(values)
}

fn is_given(value: &str, source: &Source) -> bool {
    *source != Source::Default && !value.is_empty()
}

impl Settings {
    /// Adds the values in this file of the data folder. They replace defaults, and values that `changes` excludes.
    pub fn with_kept(&self, file: &str, changes: Changes) -> Result<Self, SettingsError> {
        let file = self.data.join(file);
        let mut sources = self.sources.clone();
        for (name, (kept, _)) in read_sources(&file)? {
            let (own, source) = &sources[name];
            if !is_given(own, source) || changes.excludes(name, &kept, own) {
                sources.insert(name, (kept, Source::Kept(file.clone())));
            }
        }
        reader::apply_cluster_values(sources, &Values::new()).map_err(|mut errors| {
            let remedy = format!("correct the settings that are kept in {}", file.display());
            errors.0.push(remedy);
            errors
        })
    }

    /// The values that are set explicitly, of the settings that a folder keeps.
    pub fn given(&self) -> Values {
        let sources = self.sources.iter();
        let given =
            sources.filter(|(name, (value, source))| is_kept(name) && is_given(value, source));
        let given = given.map(|(name, (value, _))| ((*name).to_owned(), value.clone()));
        given.collect()
    }

    /// Describes the given values that have no effect, because the folder keeps a longer retention.
    pub fn overruled_by(&self, kept: &Values) -> Vec<String> {
        let overruled = self.given().into_iter().filter_map(|(name, value)| {
            let kept = kept.get(&name).filter(|kept| shortens(&name, kept, &value))?;
            let (folder, setting) = (self.data.display(), shell::word(&format!("{name}={value}")));
            Some(format!(
                "{name} = {value} has no effect, because the folder {folder} keeps {kept}; to delete runs earlier, run `holdfast cluster set {setting}`"
            ))
        });
        overruled.collect()
    }

    /// Adds the given values to those that the folder keeps. Describes each change, and each value that is left out.
    pub fn add_to(&self, kept: &mut Values, changes: Changes) -> Vec<String> {
        let mut notes = match changes {
            Changes::All => Vec::new(),
            Changes::Longer => self.overruled_by(kept),
        };
        let file = self.data.join(FILE);
        for (name, value) in self.given() {
            let Some(value) = self.without_secret(&name, value) else {
                notes.push(format!(
                    "the folder does not keep {name}, because its value may contain a secret; set it for each program"
                ));
                continue;
            };
            let replaced = match kept.get(&name) {
                Some(old) if *old == value || changes.excludes(&name, old, &value) => continue,
                Some(old) => format!(" instead of {old}"),
                None => String::new(),
            };
            let file = file.display();
            notes.push(format!("{file} now keeps {name} = {value}{replaced}"));
            kept.insert(name, value);
        }
        notes
    }

    /// The value in a form that means the same in each process. `None` if it must not be stored.
    fn without_secret(&self, name: &str, value: String) -> Option<String> {
        if name != CREDENTIALS {
            return (redact::text(&value) == value).then_some(value);
        }
        // Anything but the path of a file may be the key itself by mistake.
        let path = std::path::absolute(self.backup.credentials.as_ref()?).ok()?;
        path.is_file().then(|| path.display().to_string())
    }
}
