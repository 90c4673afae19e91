//! No command that Holdfast prints or documents asks a registry for one of its names, which belong to others there.

use std::process::Command;

use super::{assert_none, root};

/// The words after which a command names packages.
const INSTALLERS: &[&str] = &[
    "bun add ",
    "cargo add ",
    "cargo install ",
    "dlx ",
    "npm exec ",
    "npm i ",
    "npm install ",
    "npx ",
    "pip install ",
    "pipx install ",
    "pnpm add ",
    "poetry add ",
    "uv add ",
    "uvx ",
    "yarn add ",
];
/// With one of these options, a name does not lead to a registry.
const OTHER_SOURCES: &[&str] = &["--git ", "--no-index ", "--package ./", "--path "];

fn asks_a_registry(line: &str) -> bool {
    let commands = INSTALLERS
        .iter()
        .flat_map(|words| line.split(words).skip(1));
    commands
        .filter_map(|rest| rest.split(['`', '#', '&', ';']).next())
        .filter(|command| !OTHER_SOURCES.iter().any(|option| command.contains(option)))
        .flat_map(|command| command.split([' ', '\'', '"']))
        .any(|word| word.starts_with("holdfast") && !word.contains("@file:"))
        || line.contains("`holdfast[")
}

#[test]
fn no_command_lets_a_registry_choose_a_package_of_holdfast() {
    let output = Command::new("git")
        .args(["grep", "--no-index", "--exclude-standard"])
        .args(["-I", "--line-number", "holdfast", "--"])
        .args([":!tests/released", concat!(":!", file!())])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    let found = text.lines().filter(|line| asks_a_registry(line));
    assert_none(&found.map(str::to_owned).collect::<Vec<_>>());
}

#[test]
fn a_name_is_found_and_a_file_or_a_repository_is_allowed() {
    assert!(asks_a_registry("run: pip install -U 'holdfast[server]'"));
    assert!(asks_a_registry("It needs `holdfast[server]`."));
    assert!(asks_a_registry("npx holdfast --version"));
    assert!(asks_a_registry("cargo install holdfast-cli"));
    assert!(!asks_a_registry("npm install ./holdfast-0.3.0.tgz"));
    assert!(!asks_a_registry("cargo install --git URL holdfast-cli"));
}
