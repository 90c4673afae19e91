//! Which crates may depend on which, and which versions and features they must have.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

use serde_json::Value;

use super::{Source, assert_none, files::misplaced_paths, read, root};

/// A dependency of one of our crates.
#[derive(Debug, Clone)]
struct Dependency {
    from: String,
    to: String,
    is_dev: bool,
    is_optional: bool,
    /// The features of `from` that enable it.
    features: BTreeSet<String>,
}

/// The dependencies between our crates that ARCHITECTURE.md allows. Some are allowed only under a
/// feature.
const ALLOWED_DEPENDENCIES: &[(&str, &str, Option<&str>)] = &[
    ("holdfast-scheduler", "holdfast-formats", None),
    ("holdfast-proto", "holdfast-formats", None),
    ("holdfast-codec", "holdfast-scheduler", None),
    ("holdfast-codec", "holdfast-proto", None),
    ("holdfast-raft", "holdfast-proto", None),
    ("holdfast-node", "holdfast-raft", None),
    ("holdfast-node", "holdfast-scheduler", None),
    ("holdfast-node", "holdfast-proto", None),
    ("holdfast-node", "holdfast-codec", None),
    ("holdfast", "holdfast-proto", None),
    ("holdfast", "holdfast-scheduler", Some("testing")),
    ("holdfast", "holdfast-codec", Some("testing")),
    ("holdfast-cli-lib", "holdfast", None),
    ("holdfast-cli-lib", "holdfast-proto", None),
    ("holdfast-cli-lib", "holdfast-local", Some("server")),
    ("holdfast-cli", "holdfast", None),
    ("holdfast-cli", "holdfast-cli-lib", None),
    ("holdfast-cli", "holdfast-proto", None),
    ("holdfast-cli", "holdfast-node", Some("server")),
    ("holdfast-cli", "holdfast-local", Some("server")),
    ("holdfast-jepsen", "holdfast", None),
    ("holdfast-jepsen", "holdfast-local", None),
    ("holdfast-jepsen", "holdfast-proto", None),
    ("holdfast-judge", "holdfast", None),
    ("holdfast-sim", "holdfast-codec", None),
    ("holdfast-sim", "holdfast-node", None),
    ("holdfast-sim", "holdfast-proto", None),
    ("holdfast-sim", "holdfast-raft", None),
    ("holdfast-sim", "holdfast-scheduler", None),
    ("holdfast-released", "holdfast", Some(TESTS_ONLY)),
    ("holdfast-benches", "holdfast-codec", Some(TESTS_ONLY)),
    ("holdfast-benches", "holdfast-node", Some(TESTS_ONLY)),
    ("holdfast-benches", "holdfast-raft", Some(TESTS_ONLY)),
    ("holdfast-benches", "holdfast-scheduler", Some(TESTS_ONLY)),
    ("holdfast-budgets", "holdfast", None),
    ("holdfast-budgets", "holdfast-codec", None),
    ("holdfast-budgets", "holdfast-node", None),
    ("holdfast-budgets", "holdfast-raft", None),
    ("holdfast-budgets", "holdfast-scheduler", None),
    ("holdfast-fuzz", "holdfast", None),
    ("holdfast-fuzz", "holdfast-codec", None),
    ("holdfast-fuzz", "holdfast-proto", None),
    ("holdfast-fuzz", "holdfast-scheduler", None),
    ("holdfast-fuzz", "holdfast-raft", Some("server")),
    ("holdfast-fuzz", "holdfast-node", Some("server")),
];

/// No feature has this name, so such a dependency is allowed in tests alone.
const TESTS_ONLY: &str = "tests only";

/// The crates whose code `apply` executes.
const CORE_CRATES: &[&str] = &["holdfast-scheduler", "holdfast-formats"];

/// The only external crates that the core may use. None of them has clocks, randomness, I/O or
/// threads.
const CORE_DEPENDENCIES: &[&str] = &[
    "bytes",
    "litemap",
    "sha2",
    "strsim",
    "thiserror",
    "twox-hash",
];

fn forbidden_dependencies(dependencies: &[Dependency]) -> Vec<String> {
    let our_crates: BTreeSet<&str> = ALLOWED_DEPENDENCIES
        .iter()
        .flat_map(|(from, to, _)| [*from, *to])
        .collect();
    let mut found = Vec::new();
    for dependency in dependencies {
        let Dependency { from, to, .. } = dependency;
        if !our_crates.contains(to.as_str()) {
            continue;
        }
        let rule = ALLOWED_DEPENDENCIES
            .iter()
            .find(|(allowed_from, allowed_to, _)| allowed_from == from && allowed_to == to);
        match rule {
            None => found.push(format!(
                "{from} depends on {to}, which ARCHITECTURE.md does not allow"
            )),
            // Tests may use crates that otherwise need a feature.
            Some((_, _, Some(feature))) if !dependency.is_dev => {
                let allowed = BTreeSet::from([(*feature).to_string()]);
                if !dependency.is_optional || !dependency.features.is_subset(&allowed) {
                    found.push(format!(
                        "{from} may depend on {to} only under the feature {feature}"
                    ));
                }
            }
            Some(_) => {}
        }
    }
    found
}

fn impure_dependencies(dependencies: &[Dependency]) -> Vec<String> {
    dependencies
        .iter()
        .filter(|dependency| CORE_CRATES.contains(&dependency.from.as_str()) && !dependency.is_dev)
        .filter(|dependency| !CORE_CRATES.contains(&dependency.to.as_str()))
        .filter(|dependency| !CORE_DEPENDENCIES.contains(&dependency.to.as_str()))
        .map(|dependency| {
            let name = &dependency.to;
            format!("the core depends on {name}; only {CORE_DEPENDENCIES:?} are allowed")
        })
        .collect()
}

/// Only `raft` may depend on openraft and rocksdb. Tests of other crates may, because they damage
/// disks.
fn storage_dependencies(dependencies: &[Dependency]) -> Vec<String> {
    dependencies
        .iter()
        .filter(|dependency| dependency.to.starts_with("openraft") || dependency.to == "rocksdb")
        .filter(|dependency| dependency.from != "holdfast-raft" && !dependency.is_dev)
        .map(|dependency| {
            let Dependency { from, to, .. } = dependency;
            format!("{from} depends on {to}; only holdfast-raft may")
        })
        .collect()
}

/// `scripts/rocksdb` builds RocksDB ahead of cargo. It must take the version from `Cargo.lock` and
/// have the same features.
fn rocksdb_drift(script: &str, manifest: &str) -> Vec<String> {
    let mut found = Vec::new();
    for crate_name in ["rocksdb", "librocksdb-sys"] {
        if !script.contains(&format!("locked {crate_name}")) {
            found.push(format!(
                "scripts/rocksdb does not take {crate_name}'s version from Cargo.lock"
            ));
        }
    }
    let wanted = manifest
        .lines()
        .find(|line| line.starts_with("rocksdb = "))
        .and_then(|line| line.split_once("features = [")?.1.split_once(']'))
        .map(|(features, _)| features.trim().to_string());
    let built = script
        .lines()
        .find_map(|line| line.strip_prefix("features='"))
        .and_then(|rest| Some(rest.split_once('\'')?.0.to_string()));
    if wanted.is_none() || wanted != built {
        found.push(format!(
            "rocksdb features: Cargo.toml has {wanted:?}, scripts/rocksdb {built:?}"
        ));
    }
    found
}

/// Patch releases of openraft change behaviour that the adapter relies on. Only an exact version keeps `cargo update`, and
/// `cargo install` without `--locked`, from taking one.
#[test]
fn openraft_is_pinned_to_one_version() {
    let manifest = read("Cargo.toml");
    assert!(manifest.contains("\nopenraft = { version = \"="));
}

#[test]
fn crates_have_only_the_dependencies_that_the_architecture_allows() {
    let dependencies = dependencies(&metadata());
    assert!(
        dependencies.len() > 20,
        "cargo metadata was not understood: {dependencies:?}"
    );
    assert_none(&forbidden_dependencies(&dependencies));
    assert_none(&impure_dependencies(&dependencies));
    assert_none(&storage_dependencies(&dependencies));
}

#[test]
fn the_prebuilt_rocksdb_is_the_one_that_cargo_wants() {
    assert_none(&rocksdb_drift(
        &read("scripts/rocksdb"),
        &read("Cargo.toml"),
    ));
}

fn dependency(from: &str, to: &str) -> Dependency {
    Dependency {
        from: from.to_string(),
        to: to.to_string(),
        is_dev: false,
        is_optional: false,
        features: BTreeSet::new(),
    }
}

fn dev_dependency(from: &str, to: &str) -> Dependency {
    Dependency {
        is_dev: true,
        ..dependency(from, to)
    }
}

fn optional_dependency(feature: &str, from: &str, to: &str) -> Dependency {
    Dependency {
        is_optional: true,
        features: BTreeSet::from([feature.to_string()]),
        ..dependency(from, to)
    }
}

#[test]
fn a_forbidden_dependency_is_found() {
    let found = |dependency| forbidden_dependencies(&[dependency]).len();
    assert_eq!(found(dependency("holdfast-raft", "holdfast-scheduler")), 1);
    assert_eq!(found(dependency("holdfast", "holdfast-raft")), 1);
    let in_tests = dev_dependency("holdfast-scheduler", "holdfast-node");
    assert_eq!(found(in_tests), 1);
    assert_eq!(found(dependency("holdfast-node", "holdfast-raft")), 0);
    assert_eq!(found(dependency("holdfast", "tonic")), 0);
}

#[test]
fn the_harness_may_use_neither_the_inside_of_the_cluster_nor_the_simulations() {
    for name in ["scheduler", "codec", "raft", "node", "sim"] {
        let (from, to) = ("holdfast-jepsen", format!("holdfast-{name}"));
        let dependencies = [dependency(from, &to), dev_dependency(from, &to)];
        assert_eq!(forbidden_dependencies(&dependencies).len(), 2, "{to}");
    }
}

#[test]
fn the_library_of_the_command_line_may_not_wait_for_the_server_to_compile() {
    let node = optional_dependency("server", "holdfast-cli-lib", "holdfast-node");
    assert_eq!(forbidden_dependencies(&[node]).len(), 1);
}

#[test]
fn a_dependency_without_its_feature_is_found() {
    let (from, to) = ("holdfast-cli", "holdfast-node");
    let found = |dependency| forbidden_dependencies(&[dependency]).len();
    assert_eq!(found(dependency(from, to)), 1);
    assert_eq!(found(optional_dependency("default", from, to)), 1);
    assert_eq!(found(optional_dependency("server", from, to)), 0);
}

#[test]
fn an_impure_dependency_of_the_core_is_found() {
    let found = |dependency| impure_dependencies(&[dependency]).len();
    assert_eq!(found(dependency("holdfast-scheduler", "tokio")), 1);
    assert_eq!(found(dependency("holdfast-formats", "tokio")), 1);
    assert_eq!(found(dependency("holdfast-scheduler", "bytes")), 0);
    assert_eq!(found(dependency("holdfast-node", "tokio")), 0);
    let in_tests = dev_dependency("holdfast-scheduler", "proptest");
    assert_eq!(found(in_tests), 0);
}

#[test]
fn openraft_and_rocksdb_are_found_outside_of_raft() {
    let found = |dependency| storage_dependencies(&[dependency]).len();
    assert_eq!(found(dependency("holdfast-node", "rocksdb")), 1);
    assert_eq!(found(dev_dependency("holdfast-node", "rocksdb")), 0);

    let text = "//! x\nuse openraft::Raft;\nuse rocksdb::DB;\n// rocksdb::DB in words\nlet x = our_rocksdb::open();\n";
    let found = |path| misplaced_paths(&Source::new(path, text)).len();
    assert_eq!(found("raft/src/log/rocks.rs"), 1);
    assert_eq!(found("node/src/api.rs"), 2);
    assert_eq!(found("raft/src/adapter/log.rs"), 0);
}

#[test]
fn a_prebuilt_rocksdb_with_another_version_or_other_features_is_found() {
    let manifest = "rocksdb = { version = \"0.25\", features = [\"lz4\"] }\n";
    let good = "features='\"lz4\"' # x\ncrate=$(locked rocksdb) sys=$(locked librocksdb-sys)\n";
    assert!(rocksdb_drift(good, manifest).is_empty());
    let bad = "features='\"snappy\"'\ncrate=0.24\n";
    assert_eq!(rocksdb_drift(bad, manifest).len(), 3);
}

fn metadata() -> Value {
    let output = Command::new(env!("CARGO"))
        .args([
            "metadata",
            "--format-version",
            "1",
            "--no-deps",
            "--offline",
        ])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Returns the dependencies of all packages in the output of `cargo metadata`.
fn dependencies(metadata: &Value) -> Vec<Dependency> {
    let mut dependencies = Vec::new();
    for package in metadata["packages"].as_array().unwrap() {
        let from = package["name"].as_str().unwrap();
        let features: BTreeMap<String, Vec<String>> =
            serde_json::from_value(package["features"].clone()).unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            let to = dependency["name"].as_str().unwrap();
            let (feature, prefix) = (format!("dep:{to}"), format!("{to}/"));
            let enabling = features.iter().filter(|(_, parts)| {
                parts
                    .iter()
                    .any(|part| *part == feature || part.starts_with(&prefix))
            });
            dependencies.push(Dependency {
                from: from.to_string(),
                to: to.to_string(),
                is_dev: dependency["kind"] == "dev",
                is_optional: dependency["optional"] == true,
                features: enabling.map(|(name, _)| name.clone()).collect(),
            });
        }
    }
    dependencies
}
