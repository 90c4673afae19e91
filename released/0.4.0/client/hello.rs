//! The smallest complete program: a workflow, a step and a worker, as docs/start/quickstart.md explains them.

#![expect(clippy::print_stdout, reason = "an example prints its progress")]

use std::{error::Error, time::Duration};

use holdfast::{Client, Cx, Fail, Step, Worker, Workflow};

const HELLO: Workflow<String, String> = Workflow::new("hello");
const GREET: Step<String, String> = Step::new("greet");

async fn hello(cx: Cx, name: String) -> Result<String, Fail> {
    let greeting = cx.step(GREET, name).await?; // recorded, and never repeated
    cx.sleep(Duration::from_secs(10)).await?; // needs no worker
    Ok(format!("{greeting}, ten seconds later"))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?;
    let worker = Worker::new(&client, "greetings").workflow(HELLO, hello);
    let worker = worker.step(GREET, async |_, name: String| {
        println!("greeting {name}");
        Ok(format!("hello, {name}"))
    });
    Ok(worker.run().await?)
}
