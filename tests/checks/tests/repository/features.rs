//! Which features of crates the SDK and the packaged programs turn on.

use std::process::Command;

use super::{assert_none, root};

/// Cargo gives an application all features that any of its dependencies asks for. Features that begin like these add
/// nothing, but change what the code of the application does.
const CHANGE_APPLICATIONS: &[&str] = &[
    "log/max_level_",
    "log/release_max_level_",
    "parking_lot/deadlock_detection",
    "serde_json/arbitrary_precision",
    "serde_json/float_roundtrip",
    "serde_json/preserve_order",
    "toml/preserve_order",
    "tracing/log",
    "tracing/max_level_",
    "tracing/release_max_level_",
];

const FOR_TESTS: &[&str] = &[
    "holdfast/fuzzing",
    "holdfast/testing",
    "holdfast-node/chaos",
    "holdfast-raft/chaos",
    "holdfast-raft/fuzzing",
    "holdfast-raft/testing",
    "tokio/test-util",
];

/// The features that are on with these options of cargo, and that begin with one of `prefixes`.
fn enabled(options: &str, prefixes: &[&str]) -> Vec<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--edges=normal,no-proc-macro"])
        .args(["--prefix=none", "--format={f} {p}"])
        .args(options.split(' '))
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let mut found = Vec::new();
    for line in String::from_utf8(output.stdout).unwrap().lines() {
        if let [features, name, ..] = line.split(' ').collect::<Vec<_>>()[..] {
            found.extend(features.split(',').map(|f| format!("{name}/{f}")));
        }
    }
    found.retain(|feature| prefixes.iter().any(|prefix| feature.starts_with(prefix)));
    found.sort();
    found.dedup();
    found
}

#[test]
fn the_sdk_changes_neither_the_logs_nor_the_json_of_an_application() {
    let sdk = "--package holdfast --all-features";
    assert_none(&enabled(sdk, CHANGE_APPLICATIONS));
}

#[test]
fn the_server_keeps_all_log_levels() {
    let limits = ["tracing/max_level_", "tracing/release_max_level_"];
    assert_none(&enabled("--package holdfast-cli", &limits));
}

#[test]
fn the_server_has_no_features_for_tests() {
    assert_none(&enabled("--package holdfast-cli", FOR_TESTS));
}

#[test]
fn the_features_for_tests_are_found_in_the_whole_workspace() {
    let found = enabled("--workspace --all-features --edges=dev", FOR_TESTS);
    assert_eq!(found.len(), FOR_TESTS.len(), "{found:?}");
}
