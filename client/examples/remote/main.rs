//! A workflow with a step that a Python program executes.
//!
//! Start `holdfast dev` in one terminal, `cargo run --example remote` in another, `python3 python/http_worker/worker.py` in a
//! third, and a run in a fourth: `holdfast run start analysis '[4, 8, 15, 16, 23, 42]' --id analysis-1 --wait`.

use holdfast::{Client, ClientError, Cx, Fail, Step, Worker, Workflow};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Summary {
    mean: f64,
    deviation: f64,
}

const ANALYSIS: Workflow<Vec<f64>, String> = Workflow::new("analysis");
const SUMMARIZE: Step<Vec<f64>, Summary> = Step::new("summarize");

async fn analysis(cx: Cx, numbers: Vec<f64>) -> Result<String, Fail> {
    let summary = cx.step(SUMMARIZE, numbers).queue("statistics").await?;
    Ok(format!("{:.1} ± {:.1}", summary.mean, summary.deviation))
}

#[tokio::main]
async fn main() -> Result<(), ClientError> {
    let client = Client::from_env().await?;
    let worker = Worker::new(&client, "analyses").workflow(ANALYSIS, analysis);
    worker.run().await
}
