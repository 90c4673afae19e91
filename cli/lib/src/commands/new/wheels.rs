//! Finds the wheels of Holdfast for a new project in Python.

use std::{
    fs,
    path::{Path, PathBuf},
};

use holdfast_proto::folder;

use super::package_folders;
use crate::output::Failure;

/// The two packages, as the names of their wheels begin.
const PACKAGE: &str = "holdfast";
const SERVER: &str = "holdfast_server";
/// Ends the version of the server's wheel. `python/wheels/version.py` says why.
const LOCAL_LABEL: &str = "+local";

/// The version of this program as Python spells it.
fn own_version() -> String {
    env!("CARGO_PKG_VERSION").replace("-dev", ".dev0")
}

/// How the names of a wheel of this version and of its record in an environment begin.
fn stem(package: &str) -> String {
    let label = if package == SERVER { LOCAL_LABEL } else { "" };
    format!("{package}-{}{label}", own_version())
}

#[derive(Debug, PartialEq, Eq)]
pub struct Wheel {
    pub package: &'static str,
    pub file_name: String,
    /// `None` if the wheel is installed, and it is unknown where its file is.
    pub path: Option<PathBuf>,
}

impl Wheel {
    fn at(package: &'static str, path: PathBuf) -> Option<Self> {
        Some(Self {
            package,
            file_name: path.file_name()?.to_str()?.to_owned(),
            path: Some(path),
        })
    }
}

/// The environment of Python in which both this program and the package are installed.
pub struct Environment {
    /// The folder with `python` and `holdfast`.
    pub programs: PathBuf,
    pub wheels: Vec<Wheel>,
}

impl Environment {
    pub fn of_this_binary() -> Option<Self> {
        Self::with_programs(std::env::current_exe().ok()?.parent()?)
    }

    fn with_programs(programs: &Path) -> Option<Self> {
        let versions = entries(&programs.with_file_name("lib"));
        let mut folders = versions.map(|python| python.join("site-packages"));
        let wheels = folders.find_map(|packages| {
            let installed = [PACKAGE, SERVER].map(|package| installed_in(&packages, package));
            installed.into_iter().collect()
        })?;
        Some(Self {
            programs: programs.to_owned(),
            wheels,
        })
    }
}

/// Installers record the tags of a wheel, and its URL if they were given its file.
fn installed_in(packages: &Path, package: &'static str) -> Option<Wheel> {
    let stem = stem(package);
    let record = packages.join(format!("{stem}.dist-info"));
    let about = fs::read_to_string(record.join("WHEEL")).ok()?;
    let tags = about.lines();
    let platforms: Vec<&str> = tags
        .filter_map(|line| line.strip_prefix("Tag: py3-none-"))
        .collect();
    let file_name = format!("{stem}-py3-none-{}.whl", platforms.join("."));
    let path = installed_from(&record).filter(|path| path.is_file());
    Some(Wheel {
        package,
        file_name,
        path,
    })
}

fn installed_from(record: &Path) -> Option<PathBuf> {
    let origin = fs::read(record.join("direct_url.json")).ok()?;
    let origin: serde_json::Value = serde_json::from_slice(&origin).ok()?;
    folder::in_endpoints(&[origin["url"].as_str()?]).ok()?
}

/// The wheel that the user has named, and that of the server if it is in the same folder.
pub fn named(typed: &Path) -> Result<Vec<Wheel>, Failure> {
    let path = typed.canonicalize();
    let path = path.map_err(|cause| Failure::usage(format!("{}: {cause}", typed.display())))?;
    let version = version_of(PACKAGE, &path).filter(|_| path.is_file());
    let Some((version, folder)) = version.zip(path.parent()) else {
        return Err(Failure::usage(format!(
            "{} is not a wheel of Holdfast; pass the file holdfast-….whl that `make wheel` builds, without renaming it",
            typed.display()
        )));
    };
    let server = find(folder, SERVER, version);
    Ok(Wheel::at(PACKAGE, path).into_iter().chain(server).collect())
}

/// The wheels that `make wheel` has built.
pub fn built() -> Result<Vec<Wheel>, Failure> {
    let version = own_version();
    let wheel = package_folders().find_map(|folder| find(&folder, PACKAGE, &version)?.path);
    named(&wheel.ok_or_else(|| {
        Failure::usage(format!(
            "found no wheel of Holdfast {version}, which is not on PyPI; build it with `make wheel` in a clone of Holdfast's repository, and pass the printed path with --wheel FILE"
        ))
    })?)
}

fn find(folder: &Path, package: &'static str, version: &str) -> Option<Wheel> {
    let path = entries(folder).find(|path| version_of(package, path) == Some(version))?;
    Wheel::at(package, path)
}

/// A folder that cannot be read has none.
fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}

/// Reads a name such as `holdfast-0.2.0-py3-none-PLATFORM.whl`.
fn version_of<'a>(package: &str, path: &'a Path) -> Option<&'a str> {
    let name = path.file_name()?.to_str()?.strip_suffix(".whl")?;
    let (version, _) = name
        .strip_prefix(package)?
        .strip_prefix('-')?
        .split_once('-')?;
    Some(version.trim_end_matches(LOCAL_LABEL))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wheel_of_this_package_and_version_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let create = |package: &str, version: &str| {
            let name = format!("{package}-{version}-py3-none-any.whl");
            fs::write(folder.path().join(&name), "").unwrap();
            name
        };
        let found = || find(folder.path(), PACKAGE, "0.4.0").map(|wheel| wheel.file_name);
        create(PACKAGE, "0.0.1");
        create(SERVER, "0.4.0");
        assert_eq!(found(), None);
        let name = create(PACKAGE, "0.4.0");
        assert_eq!(found(), Some(name));
    }

    #[test]
    fn an_installed_wheel_has_its_name_even_if_its_file_is_gone() {
        let root = tempfile::tempdir().unwrap();
        let install = |package: &str, file: &str| {
            let record = format!("lib/python3.11/site-packages/{}.dist-info", stem(package));
            let record = root.path().join(record);
            fs::create_dir_all(&record).unwrap();
            fs::write(record.join("WHEEL"), "Tag: py3-none-a\nTag: py3-none-b\n").unwrap();
            let origin = format!(r#"{{"url": "file://{}/{file}"}}"#, root.path().display());
            fs::write(record.join("direct_url.json"), origin).unwrap();
        };
        let environment = || Environment::with_programs(&root.path().join("bin"));
        fs::write(root.path().join("my.whl"), "").unwrap();
        install(SERVER, "gone.whl");
        assert!(environment().is_none(), "the package is not installed");
        install(PACKAGE, "my.whl");
        let [package, server] = environment().unwrap().wheels.try_into().unwrap();
        assert_eq!(package.path, Some(root.path().join("my.whl")));
        assert_eq!(server.path, None);
        assert_eq!(
            server.file_name,
            format!("{SERVER}-{}+local-py3-none-a.b.whl", own_version())
        );
    }
}
