//! `holdfast run follow` prints each piece of a stream once, also if a leader is killed and a worker freezes.

use std::{fs::File, path::PathBuf, process::Child, time::Duration};

use holdfast::{Cx, Fail, Request, Step, StepCx, StepError, Stream, Worker, Workflow};
use holdfast_local::cluster::Process;
use serde_json::{Value, json};

use crate::{
    http_client,
    support::{
        CommandOutput, TIMEOUT, TestCluster, record, wait_for_mark, worker_client, worker_name,
    },
    terminal::TerminalCommand,
};

const CHAT: Workflow<(), ()> = Workflow::new("chat");
const ASK: Request<String, ()> = Request::new("ask");
const ANSWER: Step<String, ()> = Step::new("answer");
const TOKENS: Stream<String> = Stream::new("tokens");
const EVENTS: Stream<Value> = Stream::new("events");

const DICTATION: Workflow<(), usize> = Workflow::new("dictation");
const DICTATE: Step<(), usize> = Step::new("dictate");
/// The name of a worker, the fence of its attempt, and the number of the piece in that attempt.
const NUMBERS: Stream<(String, u64, usize)> = Stream::new("numbers");

async fn chat(cx: Cx, (): ()) -> Result<(), Fail> {
    loop {
        let (question, replier) = cx.receive(ASK).await?.split();
        match question.as_str() {
            "event" => cx.emit(EVENTS, json!({ "secret": 1 })),
            "bye" => {
                replier.reply(());
                return Ok(());
            }
            _ => cx.step(ANSWER, question).await?,
        }
        replier.reply(());
    }
}

async fn answer(cx: StepCx, question: String) -> Result<(), StepError> {
    if question == "flood" {
        // More than the 16 MiB that a run keeps.
        for _ in 0..70 {
            cx.emit(TOKENS, "x".repeat(250_000)).await?;
        }
        return Ok(());
    }
    for piece in ["You said ", &question, ". "] {
        cx.emit(TOKENS, piece.to_owned()).await?;
    }
    Ok(())
}

/// Records the end of an attempt, however it ends.
struct EndRecorder(StepCx);

impl Drop for EndRecorder {
    fn drop(&mut self) {
        record(&self.0, "ended");
    }
}

/// Emits until the test lets it finish, and returns how many pieces that were.
async fn dictate(cx: StepCx, (): ()) -> Result<usize, StepError> {
    let attempt = EndRecorder(cx);
    let mut number = 0;
    loop {
        let piece = (worker_name(), attempt.0.fence(), number);
        attempt.0.emit(NUMBERS, piece).await?;
        number += 1;
        let finish = tokio::time::timeout(Duration::from_millis(30), wait_for_mark("finish"));
        if finish.await.is_ok() {
            return Ok(number);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let worker = Worker::new(&worker_client().await, "chats")
        .workflow(CHAT, chat)
        .workflow(DICTATION, async |cx: Cx, ()| {
            Ok(cx.step(DICTATE, ()).await?)
        })
        .step(ANSWER, answer)
        .step(DICTATE, dictate);
    worker.run().await.unwrap();
}

async fn cluster_with_chat() -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = test.worker("chats");
    test.wait_served("chat", 1).await;
    test.client.start(CHAT, "chat-7", ()).await.unwrap();
    (test, worker)
}

/// Returns the position after which the answer is in the streams.
async fn ask(test: &TestCluster, question: &str) -> String {
    let request = test
        .client
        .run(CHAT, "chat-7")
        .request(ASK, question.to_owned());
    let request = request.send().await.unwrap();
    request.reply().await.unwrap();
    request.stream_position().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_is_printed_while_it_is_emitted_and_cannot_control_the_terminal() {
    let (test, _worker) = cluster_with_chat().await;
    test.call("run follow chat-7 --no-wait")
        .fails_with(3, "run chat-7 has not emitted to any stream");
    let following = TerminalCommand::start(test.holdfast(&["run", "follow", "chat-7"]));
    ask(&test, "hi").await;
    let following = following.wait_for("You said hi. ");
    let second = ask(&test, "\u{1b}[2J").await;
    let rest = format!("run follow chat-7 --after {second} --no-wait");
    assert_eq!(test.printed(&rest), "You said \u{1b}[2J. ");
    ask(&test, "bye").await;
    let shown = following.finish();
    assert_eq!(
        shown.exits_with(0, &[]).stdout,
        "You said hi. You said \\u{1b}[2J. \n"
    );
    assert_eq!(
        test.printed("run follow chat-7"),
        "You said hi. You said \u{1b}[2J. "
    );

    let (reader, closed) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = test.holdfast(&["run", "follow", "chat-7"]);
    let unread = CommandOutput::of(&command.stdout(closed).output().unwrap());
    assert_eq!(unread.exits_with(0, &[]).stderr, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_streams_of_a_run_are_listed_shown_exported_and_read_with_a_token() {
    let (test, _worker) = cluster_with_chat().await;
    ask(&test, "hi").await;
    ask(&test, "event").await;
    test.call("run follow chat-7")
        .exits_with(2, &["has several streams: events, tokens"]);
    test.call("run follow chat-7 tokns --no-wait").fails_with(
        3,
        "run chat-7 has not emitted to stream tokns, but to events, tokens",
    );
    test.call("run follow chat-7 tokens --after 7")
        .exits_with(2, &["no position"]);
    test.call("run follow ghost tokens")
        .exits_with(3, &["ghost"]);
    let batch = test.call("run follow chat-7 events --no-wait -o json");
    assert_eq!(batch.stdout.lines().count(), 1, "{batch:?}");
    assert_eq!(batch.json()["pieces"], json!([{ "secret": 1 }]));
    let streams = test.call("run streams chat-7 -o json").json();
    assert_eq!(streams[0]["last"], batch.json()["position"]);
    assert_eq!(test.printed("run streams chat-7 -o id"), "events\ntokens\n");
    let shown = [
        "stream  events: 1 batch, 1 kB",
        r#"emitted to events: [{"secret":1}]"#,
    ];
    test.call("run show chat-7 --journal --payloads")
        .exits_with(0, &shown);
    let redacted = test.printed("run export chat-7 --redact");
    assert!(
        redacted.contains(r#""stream": "events""#) && !redacted.contains("secret"),
        "{redacted}"
    );

    test.call("run terminate chat-7 --reason spam --yes")
        .exits_with(0, &[]);
    let ended = test.call("run follow chat-7 events");
    assert_eq!(
        ended.exits_with(5, &["terminated"]).stdout,
        "{\"secret\":1}\n"
    );

    test.call("run token chat-7 events")
        .exits_with(9, &["holdfast key create"]);
    let key = test.printed("key create ada --role admin");
    let token = test.call_with(key.trim(), "run token chat-7 events --valid-for 1m");
    let token = token
        .exits_with(0, &["can read stream events"])
        .stdout
        .trim();
    let read = async |stream: &str| {
        let api = &test.endpoints()[0];
        let url = format!("{api}/api/v1/runs/chat-7/streams/{stream}?token={token}");
        http_client()
            .get(url)
            .send()
            .await
            .unwrap()
            .status()
            .is_success()
    };
    assert_eq!([read("events").await, read("tokens").await], [true, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_beginning_is_reported_and_a_position_in_it_is_refused() {
    let (test, _worker) = cluster_with_chat().await;
    let position = ask(&test, "flood").await;
    test.call("run follow chat-7 --no-wait -o id")
        .exits_with(0, &["The beginning of stream tokens is deleted"]);
    test.call(&format!("run follow chat-7 --after {position}"))
        .exits_with(3, &["read it without a position"]);
    test.call("run streams chat-7").exits_with(0, &["deleted"]);
}

/// `run follow -o json` in the background. It is killed if the test fails.
struct Follower {
    process: Child,
    stdout: PathBuf,
    stderr: PathBuf,
}

impl Follower {
    fn start(test: &TestCluster, run: &str) -> Self {
        let [stdout, stderr] =
            ["batches.jsonl", "notices.txt"].map(|name| test.folder().join(name));
        let mut command = test.holdfast(&["run", "follow", run, "numbers", "-o", "json"]);
        command.stdout(File::create(&stdout).unwrap());
        command.stderr(File::create(&stderr).unwrap());
        Self {
            process: command.spawn().unwrap(),
            stdout,
            stderr,
        }
    }

    fn batches(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(&self.stdout).unwrap();
        let lines = text
            .split_inclusive('\n')
            .filter(|line| line.ends_with('\n'));
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    async fn wait_for_more_batches(&self, test: &TestCluster) {
        let count = self.batches().len() + 5;
        let has_more = async |_: &_| (self.batches().len() >= count).then_some(());
        test.wait_until("more batches are printed", has_more).await;
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

/// What a reader has got of one attempt.
#[derive(Debug)]
struct Attempt {
    worker: String,
    fence: u64,
    pieces: usize,
}

/// Splits batches at each retry. Asserts that each part has the pieces of one fence, in order and each once.
fn attempts(batches: &[Value]) -> Vec<Attempt> {
    let parts = batches.chunk_by(|_, next| next["retry"] == false);
    let attempts = parts.map(|batches| {
        let pieces = batches.iter().flat_map(|batch| {
            serde_json::from_value::<Vec<(String, u64, usize)>>(batch["pieces"].clone()).unwrap()
        });
        let pieces: Vec<_> = pieces.collect();
        let (worker, fence, _) = pieces[0].clone();
        let expected = (0..pieces.len()).map(|number| (worker.clone(), fence, number));
        assert!(expected.eq(pieces.iter().cloned()), "{pieces:?}");
        Attempt {
            worker,
            fence,
            pieces: pieces.len(),
        }
    });
    attempts.collect()
}

/// How often a worker has stopped its steps because the machine was too busy to confirm its lease in time.
fn lapses(worker: &Process) -> usize {
    worker
        .log_tail(1_000)
        .matches("no node echoes the heartbeats")
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_leader_and_a_frozen_worker_give_one_retry_no_gap_and_no_repeat() {
    let test = TestCluster::new().await;
    test.wait_newest_level().await;
    let frozen = test.worker_named("chats", "frozen");
    test.wait_served("dictation", 1).await;
    let run = test.client.start(DICTATION, "letter", ()).await.unwrap();
    let mut follower = Follower::start(&test, "letter");
    follower.wait_for_more_batches(&test).await;

    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    test.cluster.node(leader).kill9().unwrap();
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
    follower.wait_for_more_batches(&test).await;

    frozen.pause().unwrap();
    let earlier_lapses = lapses(&frozen);
    let other = test.worker_named("chats", "other");
    let lost = test
        .wait_until("the other worker emits", async |_| {
            let mut attempts = attempts(&follower.batches());
            attempts.pop_if(|last| last.worker == "other")?;
            attempts.pop()
        })
        .await;
    frozen.resume().unwrap();
    test.wait_until("the attempt of the frozen worker ends", async |test| {
        let records = test.records();
        let mut ended = records.of("letter", "ended");
        ended.any(|record| record.fence == lost.fence).then_some(())
    })
    .await;
    follower.wait_for_more_batches(&test).await;
    test.set_mark("finish");
    let emitted = run.result_within(TIMEOUT).await.unwrap();
    let ended = async |_: &_| follower.process.try_wait().unwrap();
    assert!(test.wait_until("the reader ends", ended).await.success());

    let attempts = attempts(&follower.batches());
    let retries = attempts.len() - 1;
    assert!(
        retries <= 1 + earlier_lapses + lapses(&other),
        "{attempts:?}"
    );
    assert!(
        attempts.is_sorted_by(|one, next| one.fence < next.fence),
        "{attempts:?}"
    );
    assert_eq!(attempts[retries].pieces, emitted);
    let notices = std::fs::read_to_string(&follower.stderr).unwrap();
    assert_eq!(
        notices.matches("Step dictate begins again").count(),
        retries,
        "{notices}"
    );
    let again = test.call("run follow letter -o json");
    assert_eq!(
        again.stdout,
        std::fs::read_to_string(&follower.stdout).unwrap()
    );
}
