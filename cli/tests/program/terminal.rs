//! On a terminal, commands show marks, trees and progress, ask for confirmation, and complete run ids.

use std::{
    fs::File,
    io::{Read, Write},
    process::{Child, Command},
};

use holdfast::{Cx, Fail, Signal, Status, Step, Worker, Workflow};
use holdfast_local::cluster::Process;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

use crate::support::{CommandOutput, TIMEOUT, TestCluster, holdfast, worker_client};

const ORDER: Workflow<String, String> = Workflow::new("order");
const PAY: Step<String, String> = Step::new("pay");
const APPROVAL: Signal<bool> = Signal::new("approval");

async fn order(cx: Cx, input: String) -> Result<String, Fail> {
    let paid = cx.step(PAY, input).await?;
    cx.wait(APPROVAL).await?;
    Ok(paid)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "orders")
        .name("desk-1")
        .workflow(ORDER, order)
        .step(PAY, async |_, input: String| Ok(format!("paid {input}")));
    worker.run().await.unwrap();
}

/// Starts a cluster with a worker and three runs that wait for approval.
async fn cluster_with_waiting_runs() -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    let worker = test.worker("desk");
    test.wait_served("order", 1).await;
    for id in ["order-1001", "order-1002", "parcel-7"] {
        test.call(&format!("run start order x --id {id}"))
            .exits_with(0, &[]);
        test.wait_status(id, Status::Waiting).await;
    }
    (test, worker)
}

/// A command whose stdin, stdout and stderr are a terminal.
pub struct TerminalCommand {
    child: Child,
    screen: File,
    /// What has appeared on the screen, with colours.
    shown: Vec<u8>,
}

impl TerminalCommand {
    pub fn start(mut command: Command) -> Self {
        let screen = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&screen).unwrap();
        unlockpt(&screen).unwrap();
        let name = ptsname(&screen, Vec::new()).unwrap();
        let name = name.into_string().unwrap();
        let open = || File::options().read(true).write(true).open(&name).unwrap();
        command
            .stdin(open())
            .stdout(open())
            .stderr(open())
            .env("TERM", "xterm");
        let child = command.spawn().unwrap();
        // Closes the streams of this process; otherwise reading the screen would never end.
        drop(command);
        Self {
            child,
            screen: File::from(screen),
            shown: Vec::new(),
        }
    }

    /// Waits until this text is on the screen.
    pub fn wait_for(mut self, text: &str) -> Self {
        let mut bytes = [0; 4096];
        while !self.text().contains(text) {
            let count = self.screen.read(&mut bytes).unwrap();
            self.shown.extend_from_slice(&bytes[..count]);
        }
        self
    }

    /// Everything that has appeared on the screen, without colours.
    fn text(&self) -> String {
        let shown = String::from_utf8_lossy(&self.shown);
        console::strip_ansi_codes(&shown).replace('\r', "")
    }

    pub fn type_text(mut self, text: &str) -> Self {
        self.screen.write_all(text.as_bytes()).unwrap();
        self
    }

    /// Waits until the command exits. `stdout` is everything that appeared on the screen.
    pub fn finish(mut self) -> CommandOutput {
        // Reading fails once the command has closed its end of the terminal.
        let _ = self.screen.read_to_end(&mut self.shown);
        CommandOutput {
            code: self.child.wait().unwrap().code(),
            stdout: self.text(),
            stderr: String::new(),
        }
    }
}

fn call_on_terminal(test: &TestCluster, line: &str) -> CommandOutput {
    let args: Vec<&str> = line.split(' ').collect();
    TerminalCommand::start(test.holdfast(&args)).finish()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_beginning_of_a_run_id_is_enough_on_a_terminal_to_read_but_not_to_change() {
    let (test, _worker) = cluster_with_waiting_runs().await;
    call_on_terminal(&test, "run show par")
        .exits_with(0, &["Using run parcel-7", "parcel-7  order@v1  ⧖ waiting"]);
    let ambiguous = "order-1 is ambiguous: order-1002, order-1001; type more of the id";
    call_on_terminal(&test, "run show order-1").exits_with(2, &[ambiguous]);
    call_on_terminal(&test, "run show ghost").exits_with(3, &["ghost"]);
    for change in ["cancel par", "restart par", "signal par approval true"] {
        call_on_terminal(&test, &format!("run {change}"))
            .exits_with(3, &["did you mean parcel-7?"]);
    }
    test.wait_status("parcel-7", Status::Waiting).await;
    test.call("run show par").exits_with(3, &["par"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shell_completes_run_ids() {
    let (test, _worker) = cluster_with_waiting_runs().await;
    let complete = |typed: &str| {
        let mut command = test.holdfast(&["--", "holdfast", "run", "show", typed]);
        command.env("HOLDFAST_COMPLETE", "fish");
        let completions = CommandOutput::of(&command.output().unwrap());
        completions.exits_with(0, &[]);
        completions.stdout
    };
    assert_eq!(complete("order-"), "order-1002\norder-1001\n");
    assert_eq!(complete("ghost"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn statuses_are_words_everywhere_and_have_marks_on_a_terminal() {
    let (test, _worker) = cluster_with_waiting_runs().await;
    call_on_terminal(&test, "run list").exits_with(0, &["parcel-7", "⧖ waiting"]);
    assert!(!test.call("run list").stdout.contains('⧖'));
    test.call("run list --color always")
        .exits_with(0, &["⧖ waiting"]);
    test.call("run list --time iso").exits_with(0, &["T", "Z"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_and_queues_are_listed() {
    let (test, _worker) = cluster_with_waiting_runs().await;
    let workers = test.call("worker list -o json").json();
    assert_eq!(workers[0]["name"], "desk-1");
    assert_eq!(workers[0]["connected"], true);
    test.call("worker list")
        .exits_with(0, &["desk-1", "orders", "connected"]);
    let none = test.call("worker list --queue ghosts -o id");
    assert_eq!(none.exits_with(0, &[]).stdout, "");
    test.call("worker show desk-1")
        .exits_with(0, &["workflows  order@v1", "steps  pay"]);
    test.call("worker show ghost")
        .exits_with(3, &["no worker ghost"]);
    test.call("queue list").exits_with(0, &["orders"]);
    assert_eq!(test.call("queue list -o json").json()[0]["workers"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_draws_a_run_as_a_tree() {
    let (test, _worker) = cluster_with_waiting_runs().await;
    let watch = TerminalCommand::start(test.holdfast(&["run", "watch", "parcel-7"]));
    let watch = watch.wait_for("└ ⧖ approval");
    test.call("run signal parcel-7 approval true")
        .exits_with(0, &[]);
    watch.finish().exits_with(
        0,
        &["├ ✓ pay", "└ ⧖ approval", "└ ✓ approval", "✓ completed"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_ask_before_they_terminate_a_run_or_change_several() {
    let (test, _worker) = cluster_with_waiting_runs().await;
    test.wait_newest_level().await;
    test.call("schedule create rare --workflow order --input x --every 100d")
        .exits_with(0, &[]);
    let backfill = "schedule backfill rare --from 2020-01-01T12:00Z --to 2020-07-01";
    for (command, change) in [
        ("batch cancel --all", "cancel 3 runs"),
        (backfill, "start 2 runs"),
        ("deploy move order-1001 order-1002 order@v1", "move 2 runs"),
    ] {
        let line = format!("{command} -o json");
        let args: Vec<&str> = line.split(' ').collect();
        let declined = TerminalCommand::start(test.holdfast(&args)).type_text("n\n");
        let question = format!("This will {change}. Continue? [y/N]");
        let texts = [question.as_str(), "Nothing was changed", "[]"];
        declined.finish().exits_with(0, &texts);
    }
    let terminate = || {
        let args = ["run", "terminate", "order-1001", "--reason", "x"];
        TerminalCommand::start(test.holdfast(&args))
    };
    terminate()
        .type_text("n\n")
        .finish()
        .exits_with(0, &["No undos are pending", "[y/N]", "Nothing was changed"]);
    test.wait_status("order-1001", Status::Waiting).await;
    terminate()
        .type_text("Yes\n")
        .finish()
        .exits_with(0, &["Terminated order-1001"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn run_list_filters_stuck_and_recent_runs() {
    let (test, _worker) = cluster_with_waiting_runs().await;
    let list = |filter: &str| {
        let list = test.call(&format!("run list {filter} -o id"));
        list.exits_with(0, &[]);
        list.stdout
    };
    assert_eq!(list("--stuck"), "");
    test.call("run pause order-1002")
        .exits_with(0, &["Resume with: holdfast run resume order-1002"]);
    assert_eq!(list("--stuck"), "order-1002\n");
    assert_eq!(list("--since 1h").lines().count(), 3);
    assert_eq!(list("--since 1ms"), "");
    test.call("run start order y --id later --at 2h")
        .exits_with(0, &["order@v1 scheduled, starts in 2 h, at 2"]);
    test.wait_status("later", Status::Scheduled).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_commands_show_progress_on_a_terminal_only() {
    let (mut test, _worker) = cluster_with_waiting_runs().await;
    let batch = "batch signal news --workflow order --yes";
    call_on_terminal(&test, batch)
        .exits_with(0, &["signal: 3 runs match", "of 3,", "left", "3 changed"]);
    let piped = test.call(batch);
    piped.exits_with(0, &[]);
    assert!(!piped.stderr.contains("of 3,"), "{piped:?}");
    let node = test.cluster.start_another().unwrap();
    test.cluster.wait_live(TIMEOUT).await.unwrap();
    let peer = &test.cluster.peers()[usize::from(node) - 1];
    call_on_terminal(&test, &format!("cluster add --peer {peer}"))
        .exits_with(0, &["changing members", "is now a voting member"]);
}

#[test]
fn a_command_whose_output_is_no_longer_read_exits_without_an_error() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast"));
    let command = command.args(["config", "explain"]).env_clear();
    let output = command.stdout(writer).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    assert!(output.status.success(), "{}", output.status);
}

#[test]
fn a_command_whose_output_is_no_longer_read_still_exits_with_its_error() {
    let folder = tempfile::tempdir().unwrap();
    let backups = folder.path().join("backups");
    std::fs::create_dir(&backups).unwrap();
    std::fs::write(backups.join("20261220T150000Z-1a2b3c4d.json"), "{}").unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let place = folder.path().display().to_string();
    let mut list = holdfast(&["backup", "list", "--from", &place]);
    let output = list.stdout(writer).output().unwrap();
    CommandOutput::of(&output).exits_with(1, &["is damaged"]);
}
