//! Finds the tarball of the npm package for a new project in TypeScript.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::package_folders;
use crate::output::Failure;

const VERSION: &str = env!("CARGO_PKG_VERSION");

pub struct Tarball {
    pub path: PathBuf,
    pub version: String,
}

impl Tarball {
    /// Reads a name such as `holdfast-0.3.0.tgz`.
    fn at(path: PathBuf) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let version = name.strip_prefix("holdfast-")?.strip_suffix(".tgz")?;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-+".contains(c);
        let is_version =
            version.starts_with(|c: char| c.is_ascii_digit()) && version.chars().all(is_allowed);
        let version = version.to_owned();
        (is_version && path.is_file()).then_some(Self { path, version })
    }
}

pub fn named(typed: &Path) -> Result<Tarball, Failure> {
    let shown = typed.display();
    fs::metadata(typed).map_err(|cause| Failure::usage(format!("{shown}: {cause}")))?;
    Tarball::at(typed.to_owned()).ok_or_else(|| {
        Failure::usage(format!(
            "{shown} is not the tarball of Holdfast; pass the file holdfast-{VERSION}.tgz that `make npm` builds, without renaming it"
        ))
    })
}

/// The tarball from which this binary was installed, or else the one that `make npm` has built.
pub fn of_this_binary() -> Result<Tarball, Failure> {
    let binary = std::env::current_exe().unwrap_or_default();
    let folders = binary.ancestors();
    let installed = folders.filter(|folder| folder.ends_with("node_modules"));
    let origins = installed.filter_map(|folder| dependency_of(folder.parent()?));
    let built = package_folders().map(|folder| folder.join(format!("holdfast-{VERSION}.tgz")));
    origins.chain(built).find_map(Tarball::at).ok_or_else(|| {
        Failure::usage(format!(
            "found no tarball of Holdfast {VERSION}, which is not in the registry of npm; pass its path with --tarball FILE (`make npm` builds it in a clone of Holdfast's repository)"
        ))
    })
}

/// Installers record the path of a tarball in the manifest of the project. `npx` has such a project in its cache.
fn dependency_of(project: &Path) -> Option<PathBuf> {
    let manifest = fs::read(project.join("package.json")).ok()?;
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).ok()?;
    let mut lists = ["dependencies", "devDependencies"].into_iter();
    let origin = lists.find_map(|list| manifest[list]["holdfast"].as_str())?;
    Some(project.join(origin.strip_prefix("file:").unwrap_or(origin)))
}
