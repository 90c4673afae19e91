//! The project in Python.
//!
//! The program is `cli/templates/python`, which is tested together with the package. Holdfast is not on PyPI, where
//! its name may belong to another project, so the project gets copies of the wheels.

use std::path::{Path, PathBuf};

use holdfast_proto::shell;

use super::{
    NAME_BYTES_MAX, Project, is_plain_name,
    wheels::{self, Environment, Wheel},
};
use crate::output::Failure;

const PROGRAM: &str = include_str!("../../../../templates/python/greeter.py");
const TESTS: &str = include_str!("../../../../templates/python/test_greeter.py");
const MANIFEST: &str = include_str!("../../../../templates/python/pyproject.toml.txt");
const IGNORED: &str = ".venv/\n__pycache__/\n";
const TAKEN_MODULES: &str = include_str!("taken-modules.txt");
const WHEELS: &str = "wheels";

pub fn project(name: &str, wheel: Option<PathBuf>) -> Result<Project, Failure> {
    let module = module_name(name)?;
    let (wheels, next_steps) = match (wheel, Environment::of_this_binary()) {
        (None, Some(Environment { programs, wheels })) => {
            (wheels, steps_in_environment(&programs, name, &module))
        }
        (None, None) => (wheels::built()?, steps_to_install(name, &module)),
        (Some(wheel), _) => (wheels::named(&wheel)?, steps_to_install(name, &module)),
    };
    let dependencies: Vec<String> = wheels.iter().map(dependency).collect();
    let manifest = MANIFEST
        .replace("@NAME@", name)
        .replace("@MODULE@", &module)
        .replace("@WHEELS@", &dependencies.concat());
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
        copies: wheels.iter().filter_map(copy).collect(),
        dependency: format!("which depends on the wheels in {name}/{WHEELS}"),
        warning: explain_missing(&wheels, name),
        next_steps,
    })
}

/// A line of the manifest. Its backend replaces `{root:uri}` with the folder of the project, wherever that is.
fn dependency(wheel: &Wheel) -> String {
    let Wheel {
        package, file_name, ..
    } = wheel;
    format!("    \"{package} @ {{root:uri}}/{WHEELS}/{file_name}\",\n")
}

fn copy(wheel: &Wheel) -> Option<(PathBuf, PathBuf)> {
    let in_project = Path::new(WHEELS).join(&wheel.file_name);
    Some((in_project, wheel.path.clone()?))
}

fn explain_missing(wheels: &[Wheel], name: &str) -> Option<String> {
    let missing = wheels.iter().filter(|wheel| wheel.path.is_none());
    let missing: Vec<&str> = missing.map(|wheel| wheel.file_name.as_str()).collect();
    (!missing.is_empty()).then(|| {
        format!(
            "the project runs in this environment, but can be installed in another one only after you have copied {} to {name}/{WHEELS}",
            missing.join(" and ")
        )
    })
}

/// No command changes the folder or the shell, so each works in any terminal.
fn steps_in_environment(programs: &Path, name: &str, module: &str) -> Vec<(String, &'static str)> {
    let here = std::env::current_dir().unwrap_or_default();
    let programs = programs.strip_prefix(here).unwrap_or(programs);
    let [python, holdfast] = ["python3", "holdfast"].map(|program| {
        let path = Path::new(".").join(programs).join(program);
        shell::word(&path.to_string_lossy())
    });
    let mut steps = steps_to_run(&python, &holdfast, name, module);
    steps.extend([
        (format!("{python} -m pip install pytest"), "install pytest"),
        (
            format!("{python} -m pytest {name}"),
            "test workflows, in memory",
        ),
    ]);
    steps
}

fn steps_to_install(name: &str, module: &str) -> Vec<(String, &'static str)> {
    let bin = format!("{name}/.venv/bin");
    let mut steps = vec![
        (
            format!("python3 -m venv {name}/.venv"),
            "create an environment, with Python 3.11 or newer",
        ),
        (
            format!("{bin}/pip install -e './{name}[test]'"),
            "install the wheels and pytest",
        ),
        (format!("{bin}/pytest {name}"), "test workflows, in memory"),
    ];
    steps.extend(steps_to_run(
        &format!("{bin}/python"),
        "holdfast",
        name,
        module,
    ));
    steps
}

fn steps_to_run(
    python: &str,
    holdfast: &str,
    name: &str,
    module: &str,
) -> Vec<(String, &'static str)> {
    vec![
        (
            format!("{python} {name}/{module}.py"),
            "execute a run, and print the address of the console",
        ),
        super::start_a_run(holdfast, name),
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
}
