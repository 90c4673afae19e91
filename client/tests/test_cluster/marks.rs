//! Values with the marks of Python, for Rust types that refuse unknown fields.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::*;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Strict {
    cents: u32,
}

fn marked(cents: u32) -> Value {
    json!({"cents": cents, "$unset": ["cents"]})
}

#[tokio::test]
async fn a_strict_struct_reads_inputs_and_outputs_without_their_marks_and_gets_one_warning() {
    // Each sender writes marks, and each receiver is strict.
    const CALLED: Step<Value, Strict> = Step::new("add");
    const SERVED: Step<Strict, Value> = Step::new("add");
    const STARTED: Workflow<Value, Strict> = Workflow::new("relay");
    const RELAY: Workflow<Strict, Value> = Workflow::new("relay");
    let relay =
        async |cx: Cx, input: Strict| Ok(marked(cx.step(CALLED, marked(input.cents)).await?.cents));
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "strict")
        .workflow(RELAY, relay)
        .step(SERVED, async |_, input: Strict| Ok(marked(input.cents + 1)));
    cluster.spawn(worker).await;

    let run = client.start(STARTED, "marked", marked(5));
    assert_eq!(run.result_unless_held().await.unwrap().cents, 6);
    let mut warnings = logs::lines_of("");
    warnings.retain(|line| line.contains("Strict cannot read the marks"));
    assert_eq!(warnings.len(), 1, "{warnings:?}");

    let misspelt = json!({"cents": 5, "cnets": 6, "$unset": []});
    let run = client.start(STARTED, "misspelt", misspelt);
    let error = run.result_unless_held().await.err().unwrap().to_string();
    assert!(error.contains("unknown field `cnets`"), "{error}");
}
