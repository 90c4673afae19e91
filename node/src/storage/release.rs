//! The name of this release, and files in the data folder that say which releases can read the data.
//!
//! Once all members of a cluster run a newer release, the feature level of their data rises, and older releases cannot
//! read it any more. One file says which release the operator has to start. Another one holds the level.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use holdfast_scheduler::{ids::FeatureLevel, levels};

const FILE: &str = "release.toml";
/// Exists while the level is held.
const HOLD_FILE: &str = "hold-level";

/// The version of this release, with the revision if the build has one, as in `0.1.0+8f12164`.
pub fn name() -> String {
    let version = env!("CARGO_PKG_VERSION");
    match option_env!("HOLDFAST_REVISION") {
        Some(revision) if !revision.is_empty() => format!("{version}+{revision}"),
        _ => version.to_owned(),
    }
}

/// The release that first wrote data of this level in a folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Writer {
    feature_level: u32,
    release: String,
}

/// This release cannot read the data in a folder.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the data in {} has feature level {level}, which release {writer} has written; this release, {}, knows only levels up to {}: start \
     release {writer} or a newer one", folder.display(), name(), levels::NEWEST
)]
pub struct NewerData {
    folder: PathBuf,
    level: u32,
    /// The name of a release that can read the data.
    writer: String,
}

/// Refuses a data folder that only newer releases can read. A folder without the file is accepted: it is new, or an
/// older release wrote it.
pub fn verify(folder: &Path) -> Result<(), NewerData> {
    match read(folder) {
        Some(Writer {
            feature_level: level,
            release: writer,
        }) if level > levels::NEWEST.0 => Err(NewerData {
            folder: folder.to_owned(),
            level,
            writer,
        }),
        Some(_) | None => Ok(()),
    }
}

/// Names this release in the folder, unless an earlier one has written data of this level there.
pub fn record(folder: &Path, level: FeatureLevel) -> io::Result<()> {
    if read(folder).is_some_and(|writer| writer.feature_level >= level.0) {
        return Ok(());
    }
    let writer = Writer {
        feature_level: level.0,
        release: name(),
    };
    let text = toml::to_string(&writer).map_err(io::Error::other)?;
    // Replaced at once, so that a reader never finds a part of it.
    let new = folder.join("release.toml.new");
    fs::write(&new, text)?;
    fs::rename(new, folder.join(FILE))
}

/// Remembers that an operator holds the feature level on this node, so that the cluster can return to the older
/// release.
///
/// This is not in the log: while the level is held, older releases have to read the log.
pub struct LevelHold {
    /// The data folder of the node.
    data: PathBuf,
}

impl LevelHold {
    pub fn in_folder(data: &Path) -> Self {
        let data = data.to_owned();
        Self { data }
    }

    pub fn is_set(&self) -> bool {
        self.data.join(HOLD_FILE).exists()
    }

    pub fn set(&self, is_held: bool) -> io::Result<()> {
        let file = self.data.join(HOLD_FILE);
        let changed = if is_held {
            fs::write(&file, "")
        } else {
            fs::remove_file(&file)
        };
        match changed {
            Err(cause) if !is_held && cause.kind() == io::ErrorKind::NotFound => {}
            changed => changed?,
        }
        // A loss of power must not let the level rise, because it never falls again.
        fs::File::open(&self.data)?.sync_all()
    }
}

/// A damaged file counts as missing. The data itself has the level too.
fn read(folder: &Path) -> Option<Writer> {
    let text = fs::read_to_string(folder.join(FILE)).ok()?;
    toml::from_str(&text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_of_a_newer_release_is_refused_with_the_name_of_that_release() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        assert_eq!(verify(folder), Ok(()));
        record(folder, levels::NEWEST).unwrap();
        assert_eq!(verify(folder), Ok(()));
        let newer = "feature_level = 99\nrelease = \"7.1.0\"\n";
        fs::write(folder.join(FILE), newer).unwrap();
        let refused = verify(folder).unwrap_err().to_string();
        assert!(refused.ends_with("start release 7.1.0 or a newer one"));
        let this = format!(
            "feature level 99, which release 7.1.0 has written; this release, {}, knows",
            name()
        );
        assert!(refused.contains(&this), "{refused}");
        fs::write(folder.join(FILE), "feature_level = ").unwrap();
        assert_eq!(verify(folder), Ok(()));
    }

    #[test]
    fn a_held_level_is_remembered_until_it_is_released() {
        let folder = tempfile::tempdir().unwrap();
        let hold = || LevelHold::in_folder(folder.path());
        for is_held in [false, true, true, false] {
            hold().set(is_held).unwrap();
            assert_eq!(hold().is_set(), is_held);
        }
    }

    #[test]
    fn the_first_release_that_wrote_a_level_stays_named() {
        let folder = tempfile::tempdir().unwrap();
        let earlier = "feature_level = 2\nrelease = \"0.0.9\"\n";
        fs::write(folder.path().join(FILE), earlier).unwrap();
        record(folder.path(), FeatureLevel(2)).unwrap();
        assert_eq!(read(folder.path()).unwrap().release, "0.0.9");
        record(folder.path(), FeatureLevel(3)).unwrap();
        let writer = read(folder.path()).unwrap();
        assert_eq!((writer.feature_level, writer.release), (3, name()));
    }
}
