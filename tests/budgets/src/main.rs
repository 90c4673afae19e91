//! Records the log of a load, or applies it again, and prints counts as JSON for `scripts/test/budgets`.
//!
//! Each command is a process of its own, so that no thread of another one allocates while it counts.

mod batches;
mod crowd;
mod loads;
mod recording;
mod replica;
mod rows;

use std::alloc::System;

use anyhow::{Result, bail};
use serde_json::json;
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

use recording::Recording;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let counts = match arguments[..] {
        [
            "record",
            folder,
            load @ ("batched_step" | "crowded_step"),
            size,
        ] => {
            batches::record(size.parse()?, load == "crowded_step")?.write(folder)?;
            json!({})
        }
        ["record", folder, load, size] => {
            let (recording, counts) = loads::record(load.parse()?, size.parse()?).await?;
            recording.write(folder)?;
            counts
        }
        ["rows", folder] => rows::count(&Recording::read(folder)?)?,
        ["memory", folder, runs] => rows::weigh_backlog(&Recording::read(folder)?, runs.parse()?)?,
        ["replica", folder] => replica::count(Recording::read(folder)?).await?,
        _ => bail!(
            "usage: budgets record FOLDER LOAD SIZE | rows FOLDER | memory FOLDER RUNS | replica FOLDER"
        ),
    };
    println!("{counts}");
    Ok(())
}
