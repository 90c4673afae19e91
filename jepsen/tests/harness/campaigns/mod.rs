//! Whole test runs of the harness, with the program `holdfast` of this build.

mod prove;
mod run;
mod testbed;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use holdfast_jepsen::run::{ChildCommand, ChildRole};

/// With the default times, a leader on a busy machine can seem to be dead, and the next one waits for each lost worker
/// for another term.
const RAFT_TIMES: [(&str, &str); 4] = [
    ("HOLDFAST_RAFT__PROFILE", "custom"),
    ("HOLDFAST_RAFT__HEARTBEAT", "150ms"),
    ("HOLDFAST_RAFT__ELECTION_MIN", "600ms"),
    ("HOLDFAST_RAFT__ELECTION_MAX", "1s"),
];

#[test]
#[ignore = "a child process of the other tests"]
fn child_process() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let role = ChildRole::from_env().unwrap();
    runtime.block_on(role.run()).unwrap();
}

/// Starts this test binary as a child process.
fn child_command() -> ChildCommand {
    let test = "campaigns::child_process";
    let args = ["--ignored", "--exact", test, "--nocapture"];
    ChildCommand {
        program: std::env::current_exe().unwrap(),
        args: args.map(OsString::from).to_vec(),
    }
}

fn node_env(settings: &[(&str, &str)]) -> Vec<(String, String)> {
    let settings = settings.iter();
    settings
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

fn holdfast_program() -> PathBuf {
    let program = Path::new(env!("CARGO_BIN_EXE_jepsen")).with_file_name("holdfast");
    assert!(
        program.exists(),
        "holdfast is not built; run: make test-long"
    );
    program
}
