//! `jepsen doctor`: which faults this machine supports.

use std::path::Path;
use std::process::Command;

use holdfast_jepsen::nemesis::{FAULTS, FaultKind};
use holdfast_jepsen::network;
use holdfast_local::cluster::claim_ports;

use super::{UNKNOWN, VALID, print_line};
use crate::cli::run::holdfast_beside;

/// Show which faults this machine supports, and whether it can make test runs
#[derive(clap::Args)]
pub struct Doctor {}

impl Doctor {
    /// Prints what is available. The exit code says whether test runs can be made at all.
    pub fn run(self) -> u8 {
        let version = version_of(&holdfast_beside());
        let missing = "not found; build `holdfast` or set --bin";
        print_row("binary", version.as_deref().unwrap_or(missing));

        let is_root = rustix::process::geteuid().is_root();
        print_row("root", yes_or(is_root, "no; disk-full is unavailable"));
        let has_proc = Path::new("/proc/net/tcp").exists();
        print_row(
            "/proc",
            yes_or(has_proc, "no; network faults are unavailable"),
        );
        print_row(
            "strace",
            yes_or(
                succeeds("strace", "-V"),
                "no; fsync-error, slow-disk and the hangs are unavailable",
            ),
        );
        print_support("netns", network::missing_for_namespaces(), "--net netns");
        print_support("cpu group", FaultKind::Cpu.missing_requirement(), "cpu");
        print_support("mem group", FaultKind::Oom.missing_requirement(), "oom");
        let has_ports = claim_ports(20_000, 3).is_ok();
        print_row(
            "ports",
            if has_ports {
                "free from 20000 on"
            } else {
                "none free from 20000 on"
            },
        );
        print_row("unavailable", &unavailable_faults());
        if version.is_some() && has_ports {
            VALID
        } else {
            UNKNOWN
        }
    }
}

fn version_of(program: &Path) -> Option<String> {
    let output = Command::new(program).arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    output.status.success().then(|| text.trim().to_string())
}

fn unavailable_faults() -> String {
    let unavailable: Vec<&str> = FAULTS
        .iter()
        .filter(|(kind, _, _)| kind.missing_requirement().is_some())
        .map(|(_, name, _)| *name)
        .collect();
    if unavailable.is_empty() {
        return "none".to_string();
    }
    unavailable.join(" ")
}

fn succeeds(program: &str, arg: &str) -> bool {
    Command::new(program)
        .arg(arg)
        .output()
        .is_ok_and(|output| output.status.success())
}

fn yes_or(is_available: bool, otherwise: &str) -> &str {
    if is_available { "yes" } else { otherwise }
}

/// Prints whether something is supported, and otherwise what it needs and which feature depends on it.
fn print_support(name: &str, missing: Option<&str>, feature: &str) {
    match missing {
        None => print_row(name, "yes"),
        Some(requirement) => print_row(
            name,
            &format!("no, it {requirement}; {feature} is unavailable"),
        ),
    }
}

fn print_row(name: &str, value: &str) {
    print_line(&format!("{name:<11} {value}"));
}
