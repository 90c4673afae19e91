//! The project in TypeScript.
//!
//! The program is `cli/templates/typescript`, which `scripts/try/npm` tests. Holdfast is not in the registry of npm,
//! where its name may belong to another project, so the project gets a copy of the tarball.

use std::path::PathBuf;

use super::{NAME_BYTES_MAX, Project, is_plain_name, tarball};
use crate::output::Failure;

const SOURCES: [(&str, &str); 3] = [
    (
        "workflows.ts",
        include_str!("../../../../templates/typescript/workflows.ts"),
    ),
    (
        "workflows.test.ts",
        include_str!("../../../../templates/typescript/workflows.test.ts"),
    ),
    (
        "main.ts",
        include_str!("../../../../templates/typescript/main.ts"),
    ),
];
const MANIFEST: &str = include_str!("../../../../templates/typescript/package.json.txt");
const SETTINGS: &str = include_str!("../../../../templates/typescript/tsconfig.json.txt");
const IGNORED: &str = "node_modules/\n";
const TAKEN_NAMES: [&str; 2] = ["holdfast", "node_modules"];

pub fn project(name: &str, tarball: Option<PathBuf>) -> Result<Project, Failure> {
    let package = package_name(name)?;
    let tarball = tarball.map_or_else(tarball::of_this_binary, |path| tarball::named(&path))?;
    let copy = format!("vendor/holdfast-{}.tgz", tarball.version);
    // As in Rust, the names of the workflow and the queue begin with that of the project.
    let rename = |text: &str| text.replace("greeter-", &format!("{name}-"));
    let mut files = Vec::from(SOURCES.map(|(file, text)| (file.into(), rename(text))));
    files.extend([
        ("package.json".into(), manifest(&package, &copy)),
        ("tsconfig.json".into(), SETTINGS.to_owned()),
        (".gitignore".into(), IGNORED.to_owned()),
    ]);
    Ok(Project {
        files,
        dependency: format!("which depends on {name}/{copy}"),
        copies: vec![(copy.into(), tarball.path)],
        warning: None,
        next_steps: next_steps(name),
    })
}

fn manifest(package: &str, tarball: &str) -> String {
    MANIFEST
        .replace("@NAME@", package)
        .replace("@TARBALL@", tarball)
}

/// No command changes the folder, so each works in any terminal. None uses `npx`, which asks the registry for a
/// program that it does not find.
fn next_steps(name: &str) -> Vec<(String, &'static str)> {
    let npm = |command: &str| format!("npm --prefix {name} {command}");
    vec![
        (npm("install"), "install Holdfast and TypeScript"),
        (npm("test"), "test workflows, in memory"),
        (npm("run check"), "check the types"),
        (
            npm("start"),
            "execute a run, and print the address of the console",
        ),
        super::start_a_run(&format!("{name}/node_modules/.bin/holdfast"), name),
    ]
}

/// The project `My-Shop` is the package `my-shop`.
fn package_name(project: &str) -> Result<String, Failure> {
    if !is_plain_name(project) {
        return Err(Failure::usage(format!(
            "invalid project name {project:?}; use up to {NAME_BYTES_MAX} letters, digits, - and _, beginning with a letter"
        )));
    }
    let package = project.to_ascii_lowercase();
    if TAKEN_NAMES.contains(&package.as_str()) {
        return Err(Failure::usage(format!(
            "invalid project name {project:?}, because the project already uses the name {package}; choose another one, such as my-{project}"
        )));
    }
    Ok(package)
}
