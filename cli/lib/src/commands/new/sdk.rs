//! Finds the SDK for a new project: a git repository, or a folder with Holdfast's source.

use std::{fmt, path::Path};

use toml_edit::DocumentMut;

use crate::output::Failure;

/// The folder `client` of the source that this binary was built from.
const DEFAULT_FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../client");

/// A source of the crate `holdfast`, which is not on crates.io yet.
#[derive(Debug, PartialEq, Eq)]
pub enum Sdk {
    Folder(String),
    Repository {
        url: String,
        revision: Option<String>,
    },
}

impl Sdk {
    pub fn in_repository(url: String) -> Result<Self, Failure> {
        if url.is_empty() || !is_literal(&url) {
            return Err(Failure::usage(format!(
                "{url:?} cannot be the URL of a git repository"
            )));
        }
        Ok(Self::Repository {
            url,
            revision: None,
        })
    }

    pub fn in_folder(folder: &Path) -> Result<Self, Failure> {
        let manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default();
        let path = folder.canonicalize().ok();
        let path = path.as_deref().and_then(Path::to_str);
        match path {
            Some(path) if manifest.contains("name = \"holdfast\"") && is_literal(path) => {
                Ok(Self::Folder(path.to_owned()))
            }
            _ => Err(Failure::usage(format!(
                "the SDK is not in {}; it is not on crates.io yet, so pass the URL of Holdfast's repository with --git URL, or the folder \
                 `client` of its source with --sdk DIR",
                folder.display()
            ))),
        }
    }

    /// The source that this binary was built from.
    pub fn of_this_binary() -> Result<Self, Failure> {
        installed_from().map_or_else(|| Self::in_folder(Path::new(DEFAULT_FOLDER)), Ok)
    }

    /// The fields of the dependency in `Cargo.toml`.
    pub fn manifest_fields(&self) -> String {
        match self {
            Self::Folder(path) => format!("path = '{path}'"),
            Self::Repository {
                url,
                revision: None,
            } => format!("git = '{url}'"),
            Self::Repository {
                url,
                revision: Some(revision),
            } => format!("git = '{url}', rev = '{revision}'"),
        }
    }
}

impl fmt::Display for Sdk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Folder(place) | Self::Repository { url: place, .. }) = self;
        f.write_str(place)
    }
}

/// Whether a text can stand in single quotes in TOML, which allow no escapes.
fn is_literal(text: &str) -> bool {
    !text.contains(|c: char| c == '\'' || c.is_control())
}

/// The repository, if `cargo install --git` has built this binary. Cargo records this beside the folder of its
/// binaries. Its copy of the source is not a permanent place, because Cargo deletes it when it is old.
fn installed_from() -> Option<Sdk> {
    let binary = std::env::current_exe().ok()?;
    let record = binary.parent()?.with_file_name(".crates.toml");
    repository_in(&std::fs::read_to_string(record).ok()?)
}

/// Reads a line such as `"holdfast-cli 0.1.0 (git+URL?branch=BRANCH#REVISION)" = ["holdfast"]`.
fn repository_in(record: &str) -> Option<Sdk> {
    let record: DocumentMut = record.parse().ok()?;
    let mut packages = record.get("v1")?.as_table()?.iter();
    let (package, _) = packages.find(|(package, _)| package.starts_with("holdfast-cli "))?;
    let source = package.split_once("(git+")?.1.strip_suffix(')')?;
    let (url, revision) = source.rsplit_once('#')?;
    let references = ["branch=", "tag=", "rev="];
    let url = match url.rsplit_once('?') {
        Some((url, query)) if references.iter().any(|name| query.starts_with(name)) => url,
        _ => url,
    };
    (is_literal(url) && is_literal(revision)).then(|| Sdk::Repository {
        url: url.to_owned(),
        revision: Some(revision.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_that_cargo_installed_from_a_repository_names_it_with_its_revision() {
        let record = |source: &str| {
            let line = format!("\"holdfast-cli 0.1.0 ({source})\" = [\"holdfast\"]");
            let text = format!("[v1]\n\"bat 1.0.0 (git+https://x/bat#1)\" = [\"bat\"]\n{line}\n");
            repository_in(&text).map(|sdk| sdk.manifest_fields())
        };
        let expected = Some("git = 'https://x/holdfast.git', rev = '8f12'".to_owned());
        assert_eq!(record("git+https://x/holdfast.git#8f12"), expected);
        assert_eq!(record("git+https://x/holdfast.git?branch=a#8f12"), expected);
        assert_eq!(record("path+file:///home/ada/holdfast/cli"), None);
        assert_eq!(repository_in("[v1]\n"), None);
    }

    #[test]
    fn a_url_that_cannot_stand_in_a_manifest_is_refused() {
        assert!(Sdk::in_repository("https://x/holdfast.git".to_owned()).is_ok());
        for invalid in ["", "https://x/'", "https://x\n"] {
            assert!(Sdk::in_repository(invalid.to_owned()).is_err(), "{invalid}");
        }
    }
}
