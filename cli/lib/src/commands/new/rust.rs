//! The project in Rust.
//!
//! The program is the example `template` of the SDK, so that it is compiled and tested together with it. The SDK is not on
//! crates.io yet, so the project depends on Holdfast's source, by default the one that this binary was built from.

use std::path::PathBuf;

use super::{Project, is_plain_name, sdk::Sdk};
use crate::output::Failure;

const MAIN: &str = include_str!("../../../../templates/rust/main.rs");
const TESTS: &str = include_str!("../../../../templates/rust/tests.rs");
/// The workflow and the queue of the template are those of a project with this name.
const TEMPLATE_NAME: &str = "greeter";
const MANIFEST: &str = include_str!("../../../../templates/rust/Cargo.toml.txt");
const ENDPOINTS: &str = include_str!("../../../../templates/rust/config.toml.txt");
const LINTS: &str = include_str!("../../../../templates/rust/clippy.toml.txt");
/// The SDK is built and tested with this toolchain.
const TOOLCHAIN: &str = include_str!("../../../../../rust-toolchain.toml");
/// Names of dependencies, of built-in crates and of cargo's build folders, which cargo does not accept.
const RESERVED_NAMES: [&str; 10] = [
    "holdfast",
    "tokio",
    "test",
    "core",
    "std",
    "alloc",
    "build",
    "deps",
    "examples",
    "incremental",
];

pub fn project(name: &str, git: Option<String>, sdk: Option<PathBuf>) -> Result<Project, Failure> {
    if !is_package_name(name) {
        return Err(Failure::usage(format!(
            "invalid project name {name:?}; use letters, digits, - and _, beginning with a letter, and not the name of a dependency or of a build folder"
        )));
    }
    let sdk = match (git, sdk) {
        (Some(url), _) => Sdk::in_repository(url)?,
        (None, Some(folder)) => Sdk::in_folder(&folder)?,
        (None, None) => Sdk::of_this_binary()?,
    };
    let manifest = MANIFEST
        .replace("@NAME@", name)
        .replace("@SDK@", &sdk.manifest_fields());
    Ok(Project {
        files: vec![
            ("src/main.rs".into(), program_for(name)),
            ("src/tests.rs".into(), TESTS.to_owned()),
            ("Cargo.toml".into(), manifest),
            ("clippy.toml".into(), LINTS.to_owned()),
            ("rust-toolchain.toml".into(), TOOLCHAIN.to_owned()),
            (".cargo/config.toml".into(), ENDPOINTS.replace("@NAME@", name)),
        ],
        copies: Vec::new(),
        warning: matches!(sdk, Sdk::Folder(_)).then(|| {
            format!(
                "{sdk} exists only on this machine; before others build the project, replace `path` in {name}/Cargo.toml with `git`, as --git URL does"
            )
        }),
        dependency: format!("built with the SDK in {sdk}"),
        next_steps: next_steps(name),
    })
}

/// The program with a workflow and a queue of this project. Workers of several programs often run side by side, and would
/// get each other's runs if their workflows had the same name. The names keep their endings, so that a project `hello` or
/// `orders` shares none with the examples of Holdfast.
fn program_for(project: &str) -> String {
    MAIN.replace(TEMPLATE_NAME, project)
}

fn next_steps(project: &str) -> Vec<(String, &'static str)> {
    vec![
        (
            format!("cd {project} && cargo run"),
            "start the worker, and print the address of the console",
        ),
        super::start_a_run("holdfast", project),
        (
            format!("cd {project} && cargo test"),
            "test workflows, in memory",
        ),
    ]
}

fn is_package_name(name: &str) -> bool {
    is_plain_name(name) && !RESERVED_NAMES.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_fits_26_lines() {
        let program = MAIN.strip_suffix("\n#[cfg(test)]\nmod tests;\n");
        assert!(program.unwrap().lines().count() <= 26);
    }

    #[test]
    fn a_project_has_a_workflow_and_a_queue_of_its_own() {
        for name in ["my-shop", "hello"] {
            let program = program_for(name);
            let (workflow, queue) = (format!("\"{name}-hello\""), format!("\"{name}-greetings\""));
            assert!(program.contains(&format!("Workflow::new({workflow})")));
            assert!(program.contains(&format!("Worker::new(client, {queue})")));
            assert!(!program.contains(TEMPLATE_NAME));
        }
    }

    #[test]
    fn a_project_has_a_name_that_cargo_accepts() {
        assert!(is_package_name("order-desk_2"));
        for invalid in ["", "2nd", "a b", "../up", "holdfast", &"x".repeat(65)] {
            assert!(!is_package_name(invalid), "{invalid}");
        }
        for build_folder in ["build", "deps", "examples", "incremental"] {
            assert!(!is_package_name(build_folder), "{build_folder}");
        }
    }
}
