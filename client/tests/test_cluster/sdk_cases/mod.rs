//! Checks the test cases in the folder `sdk-cases`, whose README describes their format.

mod programs;

use std::{
    collections::BTreeMap,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures::FutureExt;
use holdfast::{
    Client, Request, RequestError, Run, RunError, SentRequest, Signal, Step, Stream,
    testing::{TestCluster, crash_everywhere},
    wire::{intent, outcome::Kind},
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::logs;
use programs::World;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    #[serde(rename = "list")]
    _list: Option<String>,
    program: String,
    input: Value,
    #[serde(default)]
    outside: Vec<(u64, Action)>,
    kill_worker_after: Option<String>,
    fail_after: Option<String>,
    #[serde(default)]
    crash_everywhere: bool,
    expect: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Answer(String, Value),
    Reject(String, String),
    Heartbeat(String),
    Request(String, Value),
    Signal(String, Value),
    Cancel,
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/sdk-cases")
}

/// Creates a test for each file of test cases.
macro_rules! files {
    ($($file:ident),+) => {
        const FILES: &[&str] = &[$(stringify!($file)),+];
        $(
            #[tokio::test]
            async fn $file() {
                check_file(stringify!($file)).await;
            }
        )+
    };
}

files!(
    branches,
    calls,
    children,
    entities,
    failures,
    logs_and_spans,
    maps,
    polling,
    races,
    requests,
    steps,
    streams,
    timers,
    types,
    waits
);

#[test]
fn every_file_of_cases_has_a_test() {
    for entry in std::fs::read_dir(folder()).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        if let Some(name) = file.strip_suffix(".json") {
            assert!(FILES.contains(&name), "add {name} to `files!`");
        }
    }
}

#[expect(clippy::print_stdout, reason = "it reports each test case by name")]
async fn check_file(file: &str) {
    logs::capture();
    let text = std::fs::read_to_string(folder().join(format!("{file}.json"))).unwrap();
    let cases: BTreeMap<String, Case> = serde_json::from_str(&text).unwrap();
    let (mut unmet, mut journals) = (Vec::new(), String::new());
    for (name, case) in &cases {
        let checked = AssertUnwindSafe(check(name, case)).catch_unwind().await;
        println!("{} {name}", if checked.is_ok() { "met" } else { "UNMET" });
        match checked {
            Ok(journal) => journals.extend(["# ", name, "\n", &journal, "\n"]),
            Err(_) => unmet.push(name),
        }
    }
    assert!(unmet.is_empty(), "failed test cases: {unmet:#?}");
    let path = folder().join(format!("journals/{file}.txt"));
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &journals).unwrap();
    }
    let expected = std::fs::read_to_string(path).unwrap();
    for (journal, expected) in journals.split("\n\n").zip(expected.split("\n\n")) {
        assert_eq!(journal, expected, "UPDATE=1 writes the journals");
    }
    assert_eq!(journals.len(), expected.len(), "UPDATE=1 writes them");
}

/// Returns the journal of the run.
async fn check(name: &str, case: &Case) -> String {
    let observed = play(&TestCluster::new(), name, case).await;
    for (what, expected) in &case.expect {
        assert_eq!(observed.get(what), Some(expected), "{name}: {what}");
    }
    if case.crash_everywhere {
        crash_everywhere(async |cluster| {
            let crashed = play(&cluster, name, case).await;
            for what in [
                "output", "fails", "details", "children", "executed", "replies",
            ] {
                assert_eq!(crashed.get(what), observed.get(what), "{name}: {what}");
            }
        })
        .await;
    }
    observed["journal"].as_str().unwrap().to_owned()
}

/// Runs the program of a test case, and returns everything that a test case can expect.
async fn play(cluster: &TestCluster, id: &str, case: &Case) -> Value {
    let (client, world) = (cluster.client(), Arc::new(World::default()));
    for worker in programs::workers(&client, &world) {
        cluster.spawn(worker).await;
    }
    if let Some(step) = &case.kill_worker_after {
        cluster.crash_worker_after(Step::<(), ()>::new(programs::name(step)));
    }
    if let Some(step) = &case.fail_after {
        cluster.fail_after(Step::<(), ()>::new(programs::name(step)));
    }
    let begin = cluster.now();
    let elapsed = || cluster.now().duration_since(begin).unwrap();
    let run = client.start_json(&case.program, id, &case.input);
    let run = run.await.unwrap();
    let mut requests = Vec::new();
    for (second, action) in &case.outside {
        let left = Duration::from_secs(*second).saturating_sub(elapsed());
        cluster.advance(left).await;
        requests.extend(act(&client, &run, &world, action).await);
    }
    let (end, result, details) = match run.result().await {
        Ok(output) => ("output", output, None),
        Err(RunError::Failed(fail)) => {
            let details: Option<Value> = fail.details().unwrap();
            ("fails", fail.code.into(), details)
        }
        Err(RunError::Cancelled) => ("cancelled", true.into(), None),
        Err(other) => panic!("{id}: {other}"),
    };
    let executions = world.executions.lock().clone();
    let mut executed = executions.clone();
    executed.sort();
    executed.dedup();
    let mut log = logs::lines_of(id);
    log.retain(|line| !line.ends_with(" stopped")); // a worker that is killed may or may not get that far
    json!({
        end: result,
        "details": details,
        "executions": executions,
        "executed": executed,
        "seconds": elapsed().as_secs(),
        "children": statuses_of_children(&client, id).await,
        "recorded": recorded(&run).await,
        "replies": replies(&requests).await,
        "streams": pieces_by_stream(&run).await,
        "log": log,
        "journal": without_tokens(&cluster.journal(id)),
    })
}

/// Replaces each word of 32 hexadecimal digits, since tokens are random.
fn without_tokens(journal: &str) -> String {
    let is_token = |word: &&str| word.len() == 32 && word.bytes().all(|c| c.is_ascii_hexdigit());
    let words = journal.split(|c: char| !c.is_ascii_hexdigit());
    let tokens = words.filter(is_token);
    tokens.fold(journal.to_owned(), |text, token| {
        text.replace(token, "TOKEN")
    })
}

/// Returns the request, if the action sends one.
async fn act(
    client: &Client,
    run: &Run<Value>,
    world: &World,
    action: &Action,
) -> Option<SentRequest<Value>> {
    match action {
        Action::Answer(wait, answer) => {
            let token = token_of(client, world, wait).await;
            client.resolve_json(&token, answer).await.unwrap();
        }
        Action::Reject(wait, code) => {
            let token = token_of(client, world, wait).await;
            client.reject_with_code(&token, code, "no").await.unwrap();
        }
        Action::Heartbeat(wait) => {
            let token = token_of(client, world, wait).await;
            client.heartbeat(&token).await.unwrap();
        }
        Action::Request(name, input) => {
            let request = run.request(Request::new(programs::name(name)), input.clone());
            return Some(request.send().await.unwrap());
        }
        Action::Signal(name, value) => {
            let signal = Signal::new(programs::name(name));
            run.signal(signal, value.clone()).await.unwrap();
        }
        Action::Cancel => {
            run.cancel("not needed").await.unwrap();
        }
    }
    None
}

async fn replies(requests: &[SentRequest<Value>]) -> Vec<Value> {
    let mut replies = Vec::new();
    for request in requests {
        replies.push(match request.reply().await {
            Ok(reply) => reply,
            Err(ref refusal @ RequestError::Refused { ref code, .. }) => {
                match refusal.details::<Option<Value>>().unwrap() {
                    Some(details) => json!({ "refused": code, "details": details }),
                    None => json!({ "refused": code }),
                }
            }
            Err(RequestError::NotReceived { .. }) => "not received".into(),
            Err(RequestError::Unanswered { .. }) => "unanswered".into(),
            Err(other) => panic!("{other}"),
        });
    }
    replies
}

/// The pieces of each stream, with `retry` before the first one of another attempt.
async fn pieces_by_stream(run: &Run<Value>) -> BTreeMap<String, Vec<Value>> {
    let mut streams = BTreeMap::new();
    for stream in run.streams().await.unwrap() {
        let mut reader = run.read(Stream::<Value>::new(programs::name(&stream.name)));
        let pieces: &mut Vec<Value> = streams.entry(stream.name).or_default();
        while let Some(batch) = reader.next().await.unwrap() {
            pieces.extend(batch.is_retry.then(|| "retry".into()));
            pieces.extend(batch.pieces);
        }
    }
    streams
}

/// The token that a step has sent, or else the one that the cluster lists.
async fn token_of(client: &Client, world: &World, wait: &str) -> String {
    if let Some(sent) = world.tokens.lock().get(wait) {
        return sent.clone();
    }
    let open = client.waits().page().await.unwrap().unwrap_or_default();
    let found = open.into_iter().find(|open| open.signal == wait);
    found.expect("the wait is open").token
}

/// The status of each child, in the order of their ids.
async fn statuses_of_children(client: &Client, parent: &str) -> Vec<String> {
    let page = client.runs().parent(parent).page().await.unwrap();
    let mut children = page.unwrap_or_default();
    children.sort_by(|one, other| one.id.cmp(&other.id));
    let statuses = children.iter().map(|child| child.status.to_string());
    statuses.collect()
}

/// The outputs of steps, items and children, and the answers to waits, as the journal has them.
async fn recorded(run: &Run<Value>) -> Vec<Value> {
    let rows = run.journal(true).await.unwrap();
    let operations = rows.iter().flat_map(|row| &row.intents);
    let maps = operations.filter(|operation| matches!(operation.kind, Some(intent::Kind::Map(_))));
    let maps: Vec<u32> = maps.map(|map| map.entry).collect();
    let outcomes = rows.iter().flat_map(|row| {
        let items = row.items.iter().flat_map(|items| &items.outcomes);
        let others = row.outcomes.iter();
        items.chain(others.filter(|outcome| !maps.contains(&outcome.entry)))
    });
    let outputs = outcomes.filter_map(|outcome| match &outcome.kind {
        Some(Kind::Done(output)) => serde_json::from_slice(output).ok(),
        _ => None,
    });
    outputs.filter(|output: &Value| !output.is_null()).collect()
}
