//! The project in Python.
//!
//! The program is `python/examples/template`, which is tested together with the package. Holdfast is not on PyPI, where
//! its name may belong to another project, so the project depends on the file of a wheel.

use std::{
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
};

use super::{NAME_BYTES_MAX, Project, is_plain_name};
use crate::output::Failure;

const PROGRAM: &str = include_str!("../../../../python/examples/template/greeter.py");
const TESTS: &str = include_str!("../../../../python/examples/template/test_greeter.py");
const MANIFEST: &str = include_str!("pyproject.toml.txt");
const IGNORED: &str = ".venv/\n__pycache__/\n*.egg-info/\n";
const TAKEN_MODULES: &str = include_str!("taken-modules.txt");
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Where `make wheel` writes in the source that this binary was built from.
const PACKAGES_OF_SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/package");

pub fn project(name: &str, wheel: Option<PathBuf>) -> Result<Project, Failure> {
    let module = module_name(name)?;
    let wheel = wheel.map_or_else(wheel_of_this_binary, Ok)?;
    let wheel = absolute_wheel(&wheel)?;
    let manifest = MANIFEST
        .replace("@NAME@", name)
        .replace("@MODULE@", &module)
        .replace("@WHEEL@", &file_url(&wheel));
    // As in Rust, the names of the workflow and the queue begin with that of the project.
    let program = PROGRAM
        .replace("greeter.py", &format!("{module}.py"))
        .replace("greeter-", &format!("{name}-"));
    let tests = TESTS.replace("greeter", &module);
    Ok(Project {
        files: vec![
            (format!("{module}.py").into(), program),
            (format!("test_{module}.py").into(), tests),
            ("pyproject.toml".into(), manifest),
            (".gitignore".into(), IGNORED.to_owned()),
        ],
        dependency: format!("which depends on {}", wheel.display()),
        next_steps: next_steps(name, &module),
    })
}

/// No command changes the folder or the shell, so each works in any terminal.
fn next_steps(name: &str, module: &str) -> Vec<(String, &'static str)> {
    let bin = format!("{name}/.venv/bin");
    vec![
        (
            format!("python3 -m venv {name}/.venv"),
            "create an environment, with Python 3.11 or newer",
        ),
        (
            format!("{bin}/pip install -e './{name}[test]'"),
            "install the wheel and pytest",
        ),
        (
            format!("{bin}/pytest {name}"),
            "test workflows, without a node",
        ),
        (
            "holdfast dev".to_owned(),
            "start a node in its own terminal, unless one is running",
        ),
        (
            format!("{bin}/python {name}/{module}.py"),
            "start the worker, in another terminal",
        ),
        (
            format!("holdfast run start {name}-hello world --wait"),
            "start a run, in a third terminal",
        ),
    ]
}

/// The project `My-Shop` has the module `my_shop`.
fn module_name(project: &str) -> Result<String, Failure> {
    if !is_plain_name(project) || project.ends_with(['-', '_']) {
        return Err(Failure::usage(format!(
            "invalid project name {project:?}; use up to {NAME_BYTES_MAX} letters, digits, - and _, beginning with a letter and ending with a letter or a digit"
        )));
    }
    let module = project.to_ascii_lowercase().replace('-', "_");
    let lines = TAKEN_MODULES.lines().filter(|line| !line.starts_with('#'));
    if lines
        .flat_map(str::split_whitespace)
        .any(|taken| taken == module)
    {
        return Err(Failure::usage(format!(
            "invalid project name {project:?}, because Python or a tool of the project already uses the name {module}; choose another one, such as my-{project}"
        )));
    }
    Ok(module)
}

/// Looks in the target folder that contains this binary, and then in that of its source.
fn wheel_of_this_binary() -> Result<PathBuf, Failure> {
    let binary = std::env::current_exe().ok();
    let beside = binary.and_then(|binary| Some(binary.parent()?.with_file_name("package")));
    find_wheel(beside.into_iter().chain([PACKAGES_OF_SOURCE.into()]))
}

fn find_wheel(folders: impl IntoIterator<Item = PathBuf>) -> Result<PathBuf, Failure> {
    let files = folders.into_iter().flat_map(std::fs::read_dir).flatten();
    let mut paths = files.flatten().map(|file| file.path());
    let wheel = paths.find(|path| wheel_version(path) == Some(VERSION));
    wheel.ok_or_else(|| {
        Failure::usage(format!(
            "found no wheel of Holdfast {VERSION}, which is not on PyPI; build it with `make wheel` in a clone of Holdfast's repository, and pass the printed path with --wheel FILE"
        ))
    })
}

fn absolute_wheel(path: &Path) -> Result<PathBuf, Failure> {
    let wheel = path.canonicalize();
    let wheel = wheel.map_err(|cause| Failure::usage(format!("{}: {cause}", path.display())))?;
    if !wheel.is_file() || wheel_version(&wheel).is_none() {
        return Err(Failure::usage(format!(
            "{} is not a wheel of Holdfast; pass the file holdfast-{VERSION}-….whl that `make wheel` builds, without renaming it",
            path.display()
        )));
    }
    Ok(wheel)
}

/// Reads a name such as `holdfast-0.2.0-py3-none-PLATFORM.whl`.
fn wheel_version(path: &Path) -> Option<&str> {
    let name = path.file_name()?.to_str()?.strip_suffix(".whl")?;
    Some(name.strip_prefix("holdfast-")?.split_once('-')?.0)
}

fn file_url(path: &Path) -> String {
    let escaped = path.as_os_str().as_bytes().iter().map(|&byte| {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    });
    format!("file://{}", escaped.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_can_be_imported_and_hides_no_other_one() {
        assert_eq!(module_name("My-Shop2").ok().unwrap(), "my_shop2");
        assert!(module_name("library").is_ok(), "a word of a comment");
        let malformed = ["", "2nd", "a b", "a.b", "../up", "shop-", &"x".repeat(65)];
        let taken = ["Holdfast", "json", "class", "setup", "typing-extensions"];
        for invalid in malformed.iter().chain(&taken) {
            assert!(module_name(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn only_a_wheel_of_this_version_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let find = || find_wheel([folder.path().join("missing"), folder.path().into()]).ok();
        let wheel = |version| {
            folder
                .path()
                .join(format!("holdfast-{version}-py3-none-any.whl"))
        };
        std::fs::write(wheel("0.0.1"), "").unwrap();
        assert_eq!(find(), None);
        std::fs::write(wheel(VERSION), "").unwrap();
        assert_eq!(find(), Some(wheel(VERSION)));
    }
}
