//! `holdfast conformance` with the Python worker of the documentation, and with workers that are wrong.

use std::process::Command;

use holdfast_proto::forms;

use crate::support::{CommandOutput, RAFT_TIMES, call_args, holdfast};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../python/http_worker");

/// Judges a worker that Python starts with these arguments, in the folder of the example.
fn judge(arguments: &str) -> CommandOutput {
    let worker = format!("cd '{EXAMPLE}' && exec python3 -B {arguments}");
    let mut conformance = holdfast(&["conformance", "--worker", &worker]);
    conformance.envs(RAFT_TIMES); // which the nodes inherit
    CommandOutput::of(&conformance.output().unwrap())
}

/// Executes Python code with these environment variables, in the folder of the example.
pub fn python(code: &str, env: &[(&str, &str)]) -> CommandOutput {
    let mut python = Command::new("python3");
    python.args(["-B", "-c", code]).current_dir(EXAMPLE);
    let output = python.envs(env.iter().copied()).output();
    CommandOutput::of(&output.unwrap())
}

#[test]
fn the_python_worker_follows_all_rules() {
    let judged = judge("worker.py conformance");
    judged.exits_with(0, &["The worker follows all 10 rules"]);
    assert_eq!(judged.stdout.matches("ok  ").count(), 10, "{judged:#?}");
}

#[test]
fn the_python_worker_executes_steps_only_while_it_has_their_leases_and_reports_each() {
    let mut tests = Command::new("python3");
    tests.args(["-B", "-m", "unittest", "discover", "--pattern", "*_test.py"]);
    let tested = tests.current_dir(EXAMPLE).output().unwrap();
    let printed = String::from_utf8_lossy(&tested.stderr);
    assert!(tested.status.success(), "{printed}");
}

#[test]
fn the_python_worker_finds_nodes_as_people_write_them_and_says_if_none_answers() {
    let addresses = "import holdfast_worker; print(*holdfast_worker.addresses())";
    let found = |endpoints: &str, ca: &str| {
        let env = [("HOLDFAST_ENDPOINTS", endpoints), ("HOLDFAST_CA", ca)];
        python(addresses, &env).stdout
    };
    assert_eq!(found("", ""), "http://127.0.0.1:7100\n");
    assert_eq!(
        found(" http://n1:7200/, localhost, ::1,", ""),
        "http://n1:7200 http://localhost:7100 http://[::1]:7100\n"
    );
    assert_eq!(
        found("http://n1:7100, [::1]:7200, n2", "ca.pem"),
        "http://n1:7100 https://[::1]:7200 https://n2:7100\n",
        "with certificates, only http:// stands for a connection without TLS"
    );
    assert_eq!(
        found("https://n1:7100, n2", ""),
        "https://n1:7100 https://n2:7100\n",
        "all nodes of a cluster use TLS"
    );
    let without_nodes = r#"
import time, holdfast_worker
def refuse(*_): raise ConnectionRefusedError("refused")
holdfast_worker.Worker._send = refuse
time.sleep = exit
holdfast_worker.Worker("images", {}).run()"#;
    let silent = python(without_nodes, &[("HOLDFAST_ENDPOINTS", "n1")]);
    silent.exits_with(1, &["no answer from http://n1:7100, trying again: refused"]);
}

#[test]
fn a_duration_that_the_python_worker_accepts_means_the_same_on_the_command_line() {
    let numbers = [
        "0", "1", "90", "1.5", "007", ".5", "1.", "-1", "1,5", "1 0", "٣",
    ];
    let units = ["ms", "s", " m", "h ", "d", "w", "M", "MS", "mo", "y", "m 5"];
    let parts = numbers.map(|number| units.map(|unit| format!("{number}{unit}")));
    let parts = parts.as_flattened();
    let pairs = parts.iter().map(|part| format!("2h{part}"));
    let texts: Vec<String> = parts.iter().cloned().chain(pairs).collect();
    let read = r#"
import os, holdfast_worker
for text in os.environ["TEXTS"].splitlines():
    report = holdfast_worker.Retry("busy", text).report
    print(report["after_ms"] if report["message"] == "busy" else "refused")"#;
    let read = python(read, &[("TEXTS", &texts.join("\n"))]);
    let lines = read.exits_with(0, &[]).stdout.lines();
    let accepted = texts.iter().zip(lines).filter(|(_, ms)| *ms != "refused");
    let accepted: Vec<_> = accepted.collect();
    for (text, ms) in &accepted {
        // A report over HTTP has no room for a longer wait, and Python may round half a millisecond up.
        let in_rust = forms::duration(text).unwrap().as_millis();
        let difference = in_rust.min(u32::MAX.into()).abs_diff(ms.parse().unwrap());
        assert!(difference <= 1, "{text}: {ms} and {in_rust}");
    }
    // Five of the numbers and six of the units are valid, alone and after the hours.
    assert_eq!(accepted.len(), 5 * 6 * 2, "{accepted:?}");
}

#[test]
fn a_worker_that_retries_final_failures_breaks_one_rule() {
    let wrong = r#"-c '
import holdfast_worker, worker
worker.Fail = lambda code, message: holdfast_worker.Retry(message)
holdfast_worker.Worker("conformance", {"conformance": worker.conformance}).run()'"#;
    let judged = judge(wrong);
    judged.exits_with(1, &["BROKEN  terminal", "breaks 1 of 10 rules"]);
}

#[test]
fn a_command_that_starts_no_worker_is_named_as_the_cause() {
    let ended = call_args(&["conformance", "--worker", "echo nothing here"]);
    ended.exits_with(1, &["ended before it registered", "nothing here"]);
    let idle = ["conformance", "--worker", "sleep 60", "--within", "1s"];
    call_args(&idle).exits_with(6, &["HOLDFAST_ENDPOINTS"]);
}
