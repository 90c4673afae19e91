//! Lets another `holdfast` offer a load, with its own client and its own worker.

use std::{path::Path, time::Duration};

use serde::Deserialize;
use tokio::process::Command;

use super::{super::local::Local, load::Outcome};
use crate::output::Failure;

/// What `bench latency` prints.
#[derive(Deserialize)]
struct Printed {
    runs_per_s: f64,
    errors: u64,
}

/// Starts runs with one step at a fixed rate. The program gives none of them up, so this lasts until all have ended.
pub(crate) async fn offer(
    program: &Path,
    local: &Local,
    per_second: f64,
    duration: Duration,
) -> Result<Outcome, Failure> {
    let mut command = Command::new(program);
    command
        .args(["--endpoints", &local.cluster.endpoints().join(",")])
        .args(["bench", "latency", "--warm-up", "0", "--json"])
        .args(["--rate", &format!("{per_second:.0}")])
        .args(["--secs", &duration.as_secs().to_string()]);
    let output = command.kill_on_drop(true).output().await;
    let failure = |why| Failure::error(format!("{} has offered no load: {why}", program.display()));
    let output = output.map_err(|error| failure(error.to_string()))?;
    let printed: Printed = serde_json::from_slice(&output.stdout)
        .map_err(|_| failure(String::from_utf8_lossy(&output.stderr).trim().to_owned()))?;
    Ok(Outcome {
        completed_per_s: printed.runs_per_s,
        errors: printed.errors,
    })
}
