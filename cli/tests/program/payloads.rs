//! JSON payloads arrive exactly as they were sent, and numbers of equal value count as the same input.
//!
//! The payloads are generated with a fixed seed, so a failure repeats. It is reported with the smallest payload that
//! causes it.

use std::{cell::Cell, fmt::Debug, path::Path};

use holdfast::{Client, Codec, Cx, Fail, Signal, Step, Worker, Workflow};
use holdfast_proto::json;
use proptest::{
    collection::vec,
    prelude::*,
    sample::select,
    test_runner::{RngSeed, TestRunner},
};
use serde::Deserialize;
use serde_json::{Value, value::RawValue};
use tokio::runtime::Runtime;

use crate::{
    http_client,
    support::{ClusterOptions, TIMEOUT, TestCluster, worker_client},
};

const SEED: u64 = 4711;
/// The number of cases for each property. The first one executes several commands for each case.
const CASES: u32 = 32;

/// A JSON value that is kept as text and never parsed by this test.
type Json = Box<RawValue>;

const ECHO: Workflow<Json, Json> = Workflow::new("echo");
const KEEP: Step<Json, Json> = Step::new("keep");

async fn echo(cx: Cx, input: Json) -> Result<Json, Fail> {
    let kept = cx.step(KEEP, input).await?;
    Ok(kept)
}

#[test]
#[ignore = "a worker process of the other test"]
fn worker_process() {
    let runtime = Runtime::new().unwrap();
    runtime.block_on(async {
        let client = worker_client().await;
        let worker = Worker::new(&client, "echo")
            .workflow(ECHO, echo)
            .step(KEEP, async |_, input: Json| Ok(input));
        worker.run().await.unwrap();
    });
}

#[test]
fn json_arrives_as_it_was_sent_and_equal_numbers_are_equal_input() {
    let runtime = Runtime::new().unwrap();
    let (test, _worker) = runtime.block_on(async {
        let options = ClusterOptions {
            nodes: 1,
            ..ClusterOptions::default()
        };
        let test = TestCluster::start(options).await;
        let worker = test.worker("echo");
        test.wait_served("echo", 1).await;
        (test, worker)
    });
    let payloads = (sender(), json_text());
    check("payload", payloads, |id, (sender, text)| {
        runtime.block_on(arrives_unchanged(&test, id, sender, &text));
    });
    check("equal", two_spellings(), |id, (one, other)| {
        runtime.block_on(are_the_same_input(&test, id, &one, &other));
    });
    check("different", two_neighbours(), |id, (one, other)| {
        runtime.block_on(are_different_inputs(&test, id, &one, &other));
    });
    runtime.block_on(a_codec_hides_payloads_from_nodes(&test));
    runtime.block_on(a_mebibyte_arrives_as_it_was_sent(&test));
}

/// Checks a property with generated values. Each case gets its own run id.
fn check<V: Debug>(name: &str, values: impl Strategy<Value = V>, property: impl Fn(&str, V)) {
    let config = ProptestConfig {
        cases: CASES,
        max_shrink_iters: 100,
        rng_seed: RngSeed::Fixed(SEED),
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let cases = Cell::new(0_u32);
    let result = TestRunner::new(config).run(&values, |value| {
        cases.set(cases.get() + 1);
        property(&format!("{name}-{}", cases.get()), value);
        Ok(())
    });
    if let Err(failure) = result {
        panic!("{name}: {failure}");
    }
}

// ---- properties

/// The interface through which a run is started.
#[derive(Debug, Clone, Copy)]
enum Sender {
    Client,
    Http,
    CommandLine,
}

/// The payloads of a run in the HTTP API and in `-o json`.
#[derive(Deserialize)]
struct Payloads {
    input: Json,
    output: Json,
}

async fn arrives_unchanged(test: &TestCluster, id: &str, sender: Sender, text: &str) {
    match sender {
        Sender::Client => {
            let start = test.client.start_text(ECHO.name(), id, text);
            assert_eq!(start.await.unwrap().id(), id);
        }
        Sender::Http => {
            let (status, body) = post(test, id, text).await;
            assert_eq!(status, 201, "{body}");
        }
        Sender::CommandLine => {
            let file = test.folder().join("input.json");
            std::fs::write(&file, text).unwrap();
            let file = format!("@{}", file.display());
            test.call_args(&["run", "start", ECHO.name(), &file, "--id", id])
                .exits_with(0, &[]);
        }
    }
    let result = test.client.run_json(id).result_text(Some(TIMEOUT)).await;
    assert_eq!(result.unwrap(), text, "the result in the client");

    let url = format!("{}/api/v1/runs/{id}?input=true", test.endpoints()[0]);
    let http = http_client()
        .get(url)
        .send()
        .await
        .unwrap()
        .text()
        .await
        .unwrap();
    let show = test.call_args(&["run", "show", id, "--payloads", "-o", "json"]);
    let show = &show.exits_with(0, &[]).stdout;
    for (interface, body) in [("HTTP", &http), ("run show", show)] {
        let payloads: Payloads = serde_json::from_str(body).unwrap();
        assert_eq!(payloads.input.get(), text, "the input in {interface}");
        assert_eq!(payloads.output.get(), text, "the output in {interface}");
    }
    // This command formats the JSON, which changes the spaces between its parts.
    let printed = test.call_args(&["run", "result", id]);
    let printed = without_spaces(&printed.exits_with(0, &[]).stdout);
    assert_eq!(printed, without_spaces(text), "run result");
}

/// This is more than a row of the store has. The maximum is known before anything is sent.
async fn a_mebibyte_arrives_as_it_was_sent(test: &TestCluster) {
    test.wait_newest_level().await;
    let text = |bytes: usize| format!("\"{}\"", "x".repeat(bytes - 2));
    for (id, sender) in [
        ("large-1", Sender::Client),
        ("large-2", Sender::Http),
        ("large-3", Sender::CommandLine),
    ] {
        arrives_unchanged(test, id, sender, &text(1_200_000)).await;
    }
    let start = test
        .client
        .start_text(ECHO.name(), "large-4", &text(33 << 20));
    let refused = start.await.err().unwrap().to_string();
    assert!(refused.contains("at most 33554432"), "{refused}");
}

async fn are_the_same_input(test: &TestCluster, id: &str, one: &str, other: &str) {
    let (status, first) = post(test, id, &format!(r#"{{"cents":{one}}}"#)).await;
    assert_eq!((status, &first["created"]), (201, &true.into()), "{first}");
    let (status, again) = post(test, id, &format!(r#"{{"cents":{other}}}"#)).await;
    assert_eq!((status, &again["created"]), (200, &false.into()), "{again}");
}

async fn are_different_inputs(test: &TestCluster, id: &str, one: &str, other: &str) {
    let float = |text: &str| text.parse::<f64>().unwrap().to_bits();
    assert_eq!(float(one), float(other), "equal as floats");
    let (status, first) = post(test, id, one).await;
    assert_eq!(status, 201, "{first}");
    let (status, error) = post(test, id, other).await;
    let code = &error["code"];
    assert_eq!((status, code), (409, &"HF2001".into()), "{error}");
}

/// Starts a run over HTTP with the exact text of the input in the body.
async fn post(test: &TestCluster, id: &str, input: &str) -> (u16, Value) {
    let workflow = ECHO.name();
    let body = format!(r#"{{"workflow":"{workflow}","id":"{id}","input":{input}}}"#);
    post_to(test, "runs", body).await
}

async fn post_to(test: &TestCluster, path: &str, body: String) -> (u16, Value) {
    let request = http_client()
        .post(format!("{}/api/v1/{path}", test.endpoints()[0]))
        .header("content-type", "application/json")
        .body(body);
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

/// Removes the spaces outside of strings.
fn without_spaces(json: &str) -> String {
    let (mut is_string, mut is_escaped) = (false, false);
    let mut kept = String::with_capacity(json.len());
    for c in json.chars() {
        if is_string || !c.is_ascii_whitespace() {
            kept.push(c);
        }
        is_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
    }
    kept
}

// ---- payloads with a codec

/// Hides texts, as an encryption does.
struct Inverted;

impl Codec for Inverted {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        payload.iter().map(|byte| !byte).collect()
    }

    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.encode(encoded))
    }
}

const PAY: Workflow<String, String> = Workflow::new("pay");
const CHARGE: Step<String, String> = Step::new("charge");
const ANSWER: Signal<String> = Signal::new("answer");

async fn pay(cx: Cx, card: String) -> Result<String, Fail> {
    let receipt = cx.step(CHARGE, card).await?;
    let answer = cx.wait(ANSWER).await?;
    Ok(format!("{receipt}, {answer}"))
}

/// A node executes runs whose payloads it cannot read, and neither stores nor logs any of them in plain text.
async fn a_codec_hides_payloads_from_nodes(test: &TestCluster) {
    let client = Client::builder().endpoints(&test.endpoints());
    let client = client.codec(Inverted).connect().await.unwrap();
    let worker = Worker::new(&client, "payments")
        .workflow(PAY, pay)
        .step(CHARGE, async |_, card: String| {
            Ok(format!("paid with {card}"))
        });
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let running = tokio::spawn(worker.run_until(async { drop(stopped.await) }));
    test.wait_served("pay", 1).await;
    let run = client.start(PAY, "pay-1", "card-4111".to_owned());
    let run = run.await.unwrap();
    run.signal(ANSWER, "word-5ec4e7".to_owned()).await.unwrap();
    let output = run.result_within(TIMEOUT).await.unwrap();
    assert_eq!(output, "paid with card-4111, word-5ec4e7");

    // The input stays in the cluster, so a program without the codec can restart the run.
    test.wait_newest_level().await;
    test.call("run restart pay-1")
        .exits_with(0, &["Restarted pay-1 (generation 2)"]);
    let again = "again".repeat(250_000);
    run.signal(ANSWER, again.clone()).await.unwrap();
    let output = run.result_within(TIMEOUT).await.unwrap();
    assert_eq!(output, format!("paid with card-4111, {again}"));
    // A client without the codec sends its signal in plain text.
    let plain = client.start(PAY, "pay-2", "cash".to_owned()).await.unwrap();
    let signal = format!(r#"{{"payload":"{again}"}}"#);
    let (status, reply) = post_to(test, "runs/pay-2/signals/answer", signal).await;
    assert_eq!(status, 200, "{reply}");
    let output = plain.result_within(TIMEOUT).await.unwrap();
    assert_eq!(output, format!("paid with cash, {again}"));
    drop(stop);
    running.await.unwrap().unwrap();

    let plain = test
        .client
        .start_text(ECHO.name(), "plain", "\"card-5500\"");
    plain.await.unwrap();
    let mut stored = std::fs::read(test.cluster.node(1).log_path()).unwrap();
    read_all(&test.cluster.data(1), &mut stored);
    let stored = String::from_utf8_lossy(&stored);
    assert!(stored.contains("card-5500"), "it finds payloads");
    for secret in ["card-4111", "word-5ec4e7"] {
        assert!(!stored.contains(secret), "the node has stored {secret}");
    }
}

/// Appends the content of all files in a folder.
fn read_all(folder: &Path, content: &mut Vec<u8>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read_all(&path, content);
        } else if let Ok(file) = std::fs::read(&path) {
            content.extend(file); // The node may have deleted it in the meantime.
        }
    }
}

// ---- generated values

const SPACES: &str = "[ \t\r\n]{0,2}";
/// Includes numbers that fit neither a float nor an integer of 64 bits.
const NUMBER: &str = r"-?(0|[1-9][0-9]{0,40})(\.[0-9]{1,40})?([eE][+-]?[0-9]{1,3})?";
/// Any characters and any escapes, including half a surrogate pair, which JavaScript writes.
const TEXT: &str = r#""([ -!#-Za-z]|[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4}){0,12}""#;
const WORDS: &[&str] = &["null", "true", "{}", "[ ]", "\"\"", "-0.0", "1E400"];
/// Few enough to repeat within an object. Some of them have a special meaning in libraries that handle the payload.
const NAMES: &[&str] = &[
    r#""a""#,
    r#""\u0061""#,
    r#""""#,
    r#""$base64""#,
    r#""__proto__""#,
    r#""$serde_json::private::RawValue""#,
    r#""$serde_json::private::Number""#,
];

fn sender() -> impl Strategy<Value = Sender> {
    select(vec![Sender::Client, Sender::Http, Sender::CommandLine])
}

/// Any JSON text. One in eight has the maximum depth of a payload.
fn json_text() -> impl Strategy<Value = String> {
    let name = prop_oneof![4 => select(NAMES).prop_map(str::to_owned), 1 => TEXT].boxed();
    let scalar = prop_oneof![select(WORDS).prop_map(str::to_owned), NUMBER, TEXT];
    let nested = scalar.prop_recursive(5, 40, 5, move |inner| {
        let field = (with_spaces(name.clone()), with_spaces(inner.clone()));
        let field = field.prop_map(|(name, value)| format!("{name}:{value}"));
        prop_oneof![
            vec(with_spaces(inner), 0..5).prop_map(|items| format!("[{}]", items.join(","))),
            vec(field, 0..5).prop_map(|fields| format!("{{{}}}", fields.join(","))),
        ]
    });
    let nested = nested.boxed();
    prop_oneof![7 => nested.clone(), 1 => nested.prop_map(|text| nest_to_limit(&text))]
}

fn with_spaces(part: impl Strategy<Value = String>) -> impl Strategy<Value = String> {
    (SPACES, part, SPACES).prop_map(|(before, part, after)| format!("{before}{part}{after}"))
}

/// Wraps a JSON text into arrays up to the maximum depth.
fn nest_to_limit(text: &str) -> String {
    let levels = json::DEPTH_MAX - json::depth(text.as_bytes());
    format!("{}{text}{}", "[".repeat(levels), "]".repeat(levels))
}

/// One of the ways to write a number.
#[derive(Debug, Clone, Copy)]
struct Spelling {
    /// Zeros appended to the digits; the exponent compensates for them.
    zeros: u8,
    /// Digits after the decimal point; the exponent compensates for them.
    fraction: u8,
    /// Zeros appended to the fraction, which do not change the value.
    trailing_zeros: u8,
    is_uppercase: bool,
}

impl Spelling {
    /// Writes `digits` × 10^`power`.
    fn write(self, digits: &str, power: i32) -> String {
        let digits = format!("{digits}{}", "0".repeat(self.zeros.into()));
        let places = usize::from(self.fraction);
        let digits = format!("{digits:0>width$}", width = places + 1);
        let (whole, fraction) = digits.split_at(digits.len() - places);
        let fraction = format!("{fraction}{}", "0".repeat(self.trailing_zeros.into()));
        let point = if fraction.is_empty() { "" } else { "." };
        let exponent = match power - i32::from(self.zeros) + i32::from(self.fraction) {
            0 => String::new(),
            power if self.is_uppercase => format!("E{power:+}"),
            power => format!("e{power}"),
        };
        format!("{whole}{point}{fraction}{exponent}")
    }
}

fn spelling() -> impl Strategy<Value = Spelling> {
    let parts = (0..4_u8, 0..4_u8, 0..3_u8, any::<bool>());
    parts.prop_map(|(zeros, fraction, trailing_zeros, is_uppercase)| Spelling {
        zeros,
        fraction,
        trailing_zeros,
        is_uppercase,
    })
}

/// One number written in two ways, for example `4200` and `4.2e3`.
fn two_spellings() -> impl Strategy<Value = (String, String)> {
    let number = ("-?", "[1-9][0-9]{0,24}", 0..4_i32);
    let both = (number, spelling(), spelling());
    both.prop_map(|((sign, digits, power), one, other)| {
        let write = |spelling: Spelling| format!("{sign}{}", spelling.write(&digits, power));
        (write(one), write(other))
    })
}

/// Two numbers that are equal as floats. They differ in their 22nd digit.
fn two_neighbours() -> impl Strategy<Value = (String, String)> {
    prop::num::f64::NORMAL.prop_map(|float| {
        let one = format!("{float:e}");
        let (mantissa, exponent) = one.split_once('e').unwrap();
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let other = format!("{whole}.{fraction:0<20}1e{exponent}");
        (one, other)
    })
}

#[test]
fn the_generator_writes_a_number_in_several_ways() {
    let spelling = |zeros, fraction, trailing_zeros| Spelling {
        zeros,
        fraction,
        trailing_zeros,
        is_uppercase: false,
    };
    let spellings = [
        spelling(2, 0, 0),
        spelling(2, 0, 1),
        spelling(0, 1, 0),
        spelling(0, 3, 0),
    ];
    let written = spellings.map(|spelling| spelling.write("42", 2));
    assert_eq!(written, ["4200", "4200.0", "4.2e3", "0.042e5"]);
}
