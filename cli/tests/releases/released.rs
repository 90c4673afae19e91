//! Programs, workers and data of all releases work with the current build; `make test-releases` runs these tests.

use std::{
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use crate::support::{CommandOutput, DevNode, TIMEOUT, call_args};

const HOLDFAST: &str = env!("CARGO_BIN_EXE_holdfast");
/// Programs that end by themselves, and what they print. `encryption` is only compiled, because that of 0.1.1 fails if it
/// starts its run before its own worker is registered.
const COMPLETE: [[&str; 2]; 4] = [
    ["everyday", ""],
    ["outside", "the original file"],
    ["recipes", "all recipes worked"],
    ["trip", "the first price"],
];
/// Workers: the program, one of its workflows, an input, and a part of the output. Releases have different workflows.
const WORKERS: [[&str; 4]; 9] = [
    ["template", "hello", "world", "hello, world"],
    ["template", "greeter-hello", "world", "hello, world"],
    ["hello", "hello", "world", "hello, world, ten seconds later"],
    ["fenced_receiver", "payout", "100", "300"],
    ["fenced_receiver", "fenced-payout", "100", "300"],
    ["gallery", "gallery", "30", "85000"],
    ["transcript", "transcript", "60", "540000"],
    ["payments", "pay", "order-7", "order-7 is paid"],
    [
        "types",
        "purchase",
        r#"{"item":"chair","currency":"USD"}"#,
        "chair paid in USD",
    ],
];

/// The numbers of all releases, oldest first.
fn releases() -> impl Iterator<Item = &'static str> {
    let list = include_str!("../../../released/list").lines();
    list.filter_map(|line| line.split(' ').next())
}

/// A file or folder in `released/`.
fn released_path(path: &str) -> PathBuf {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../released");
    released.join(path)
}

/// Runs `scripts/released`, which returns a program of a release. The first call on a machine builds it.
pub fn build_released(args: &[&str]) -> PathBuf {
    path_from_script("released", args)
}

/// Runs a script that prints a path.
fn path_from_script(script: &str, args: &[&str]) -> PathBuf {
    let build = Command::new(released_path("../scripts").join(script))
        .args(args)
        .stderr(Stdio::inherit())
        .output();
    let output = CommandOutput::of(&build.unwrap());
    PathBuf::from(output.exits_with(0, &[]).stdout.trim())
}

fn code_of(release: &str, name: &str) -> Option<String> {
    std::fs::read_to_string(released_path(&format!("{release}/client/{name}.rs"))).ok()
}

/// The first release with this code for a program. Only its copy is compiled.
fn first_with(name: &str, code: &str) -> &'static str {
    let has_code = |release: &&str| code_of(release, name).is_some_and(|other| other == code);
    releases().find(has_code).unwrap()
}

/// The code of a program, if the release has it and no earlier one has the same.
fn new_code_of(release: &str, name: &str) -> Option<String> {
    code_of(release, name).filter(|code| first_with(name, code) == release)
}

/// A program that was written for a release, built with the current client as an example of the crate `holdfast`.
fn example(release: &str, name: &str) -> PathBuf {
    let first = first_with(name, &code_of(release, name).unwrap());
    let examples = Path::new(HOLDFAST).with_file_name("examples");
    examples.join(format!("released-{}-{name}", first.replace('.', "_")))
}

/// Executes a program until it ends by itself.
fn complete(program: &Path, args: &[&str], api: &str, printed: &str) {
    let mut command = Command::new(program);
    let output = command.args(args).env("HOLDFAST_ENDPOINTS", api).output();
    let output = output.unwrap();
    CommandOutput::of(&output).exits_with(0, &[printed]);
}

/// The process of a worker, killed on drop.
struct Worker(Child);

impl Worker {
    /// Starts the worker and waits until it has registered `workflow`.
    async fn start(program: &Path, api: &str, workflow: &str) -> Self {
        let mut command = Command::new(program);
        let worker = Self(command.env("HOLDFAST_ENDPOINTS", api).spawn().unwrap());
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let list = call_args(&["worker", "list", "--endpoints", api, "-o", "json"]);
            if list.stdout.contains(workflow) {
                return worker;
            }
            assert!(
                Instant::now() < deadline,
                "{} has not registered {workflow}",
                program.display()
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Places an order with one process of this program, while another one is the worker.
async fn complete_order(program: &Path, api: &str) {
    let _worker = Worker::start(program, api, "order").await;
    complete(program, &["submit", "1001"], api, "Shipped");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-releases"]
async fn programs_written_for_a_release_compile_and_run_unchanged() {
    for release in releases() {
        let dev = DevNode::new(33_000);
        let node = dev.start(&[]).await;
        let api = dev.api();
        for [name, printed] in COMPLETE {
            if new_code_of(release, name).is_some() {
                complete(&example(release, name), &[], &api, printed);
            }
        }
        complete_order(&example(release, "order"), &api).await;
        for [name, workflow, input, output] in WORKERS {
            let code = new_code_of(release, name).unwrap_or_default();
            if !code.contains(&format!("Workflow::new(\"{workflow}\")")) {
                continue;
            }
            let _worker = Worker::start(&example(release, name), &api, workflow).await;
            let start = ["run", "start", workflow, input, "--wait"];
            let run = call_args(&[&start[..], &["--endpoints", &api]].concat());
            run.exits_with(0, &[output]);
        }
        node.stop();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-releases"]
async fn workers_and_clients_of_a_release_work_with_current_nodes() {
    for release in releases() {
        let program = build_released(&[release, "order"]);
        let dev = DevNode::new(33_000);
        let node = dev.start(&[]).await;
        complete_order(&program, &dev.api()).await;
        node.stop();
    }
}

/// Opens the data of a release with the current nodes, and continues its runs with this worker in Rust, and with this
/// Python package and the current host.
fn open_data(release: &str, office: Option<PathBuf>, package: Option<PathBuf>) {
    let mut command = Command::new(released_path("open-data"));
    command
        .arg(released_path(release))
        .arg(HOLDFAST)
        .args(office);
    if let Some(package) = package {
        let python = path_from_script("venv", &["lint-python"]).join("bin/python");
        let host = Path::new(HOLDFAST).with_file_name("holdfast-host");
        command
            .env("PYTHON", python)
            .env("PYTHONPATH", package)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("HOLDFAST_HOST", host);
    }
    CommandOutput::of(&command.output().unwrap())
        .exits_with(0, &["open as they were", "continue to their ends"]);
}

fn has_python(release: &str) -> bool {
    released_path(release).join("python").exists()
}

#[test]
#[ignore = "make test-releases"]
fn data_of_a_release_opens_completely_and_its_runs_continue_with_the_current_sdks() {
    for release in releases() {
        // The worker for the data of the first release is part of the current program.
        let office = code_of(release, "office").map(|_| example(release, "office"));
        let package = has_python(release).then(|| released_path("../python"));
        open_data(release, office, package);
    }
}

#[test]
#[ignore = "make test-releases"]
fn runs_in_the_data_of_a_release_continue_with_its_own_sdks() {
    for release in releases().filter(|release| code_of(release, "office").is_some()) {
        let office = build_released(&[release, "office"]);
        let package = has_python(release).then(|| build_released(&[release, "python"]));
        open_data(release, Some(office), package);
    }
}
