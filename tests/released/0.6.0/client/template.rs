//! A workflow, a step and a worker, which `cargo run` starts.
use std::{error::Error, time::Duration};

use holdfast::{Client, Cx, Fail, Step, Worker, Workflow};

const HELLO: Workflow<String, String> = Workflow::new("greeter-hello");
const GREET: Step<String, String> = Step::new("greet");

/// Decides what happens. It may be replayed at any time, but the steps that it awaits are not repeated.
async fn hello(cx: Cx, name: String) -> Result<String, Fail> {
    let greeting = cx.step(GREET, name).await?;
    cx.sleep(Duration::from_secs(1)).await?; // needs no worker
    Ok(format!("{greeting}, a second later"))
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "greeter-greetings")
        .capacity(32) // steps at the same time
        .workflow(HELLO, hello)
        .step(GREET, async |_, name: String| Ok(format!("hello, {name}"))) // I/O belongs in steps
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    Ok(worker(&Client::from_env().await?).run().await?)
}
