//! `holdfast run view`: prints the value of a view, its next one, or all of them until the run ends.

use std::time::Duration;

use holdfast::Client;
use holdfast_proto::forms;

use super::print_payload;
use crate::{
    commands::run_id::{AnyRun, RunIdOrPrefix},
    json,
    output::{self, Exit, Failure, Format},
    terminal::Outage,
};

#[derive(clap::Args)]
pub struct View {
    #[command(flatten)]
    run: RunIdOrPrefix,
    /// Name of the view
    name: String,
    /// Wait until the view has another value, and print that
    #[arg(long)]
    next: bool,
    /// Maximum time to wait for the next value
    #[arg(long, default_value = "30s", requires = "next", value_parser = forms::duration)]
    within: Duration,
    /// Print the value and then each new one, one in a line, until the run ends
    #[arg(long, conflicts_with_all = ["next", "within"])]
    follow: bool,
}

impl View {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let (run, name) = (self.run.find(client).await?, &self.name);
        if self.follow {
            return follow(&run, name).await;
        }
        let current = run.view_bytes(name).await?;
        let current = current.map(|value| json::payload_text(&value));
        let value = if self.next {
            let next = tokio::time::timeout(self.within, next(&run, name, current)).await;
            let message = format!(
                "gave up waiting for another value of view {name:?} of run {}",
                run.id()
            );
            next.map_err(|_| Failure::new(Exit::GaveUp, message))??
        } else {
            current.ok_or_else(|| not_published(&run, name))?
        };
        print_payload(&value, format);
        Ok(())
    }
}

fn not_published(run: &AnyRun, name: &str) -> Failure {
    let message = format!("run {} has not published a view {name:?}", run.id());
    Failure::new(Exit::NotFound, message)
}

/// A watch begins with the current value, unless the view has changed since that was read.
async fn next(run: &AnyRun, name: &str, current: Option<String>) -> Result<String, Failure> {
    let mut watch = run.watch_text(name);
    while let Some(value) = watch.next().await? {
        let value = json::without_white_space(value.get());
        if current.as_ref() != Some(&value) {
            return Ok(value);
        }
    }
    if current.is_none() {
        return Err(not_published(run, name));
    }
    let message = format!(
        "run {} has ended, so view {name:?} keeps its value",
        run.id()
    );
    Err(Failure::new(Exit::Conflict, message))
}

/// Once a value was printed, this waits while the cluster does not answer.
async fn follow(run: &AnyRun, name: &str) -> Result<(), Failure> {
    let mut watch = run.watch_text(name);
    let mut value = watch
        .next()
        .await?
        .ok_or_else(|| not_published(run, name))?;
    loop {
        output::print(json::without_white_space(value.get()));
        let mut outage = Outage::default();
        value = loop {
            match watch.next().await {
                Ok(Some(value)) => break value,
                Ok(None) => return Ok(()),
                Err(error) => {
                    outage
                        .wait(error.into(), |text| output::eprint(text))
                        .await?;
                }
            }
        };
    }
}
