//! Records the load of the benchmark `engine`, in which each log entry has the commands of 64 runs.

#[path = "../../scheduler/benches/fleet/mod.rs"]
#[allow(clippy::unwrap_used, clippy::wildcard_imports, reason = "a benchmark")]
mod fleet;

use anyhow::{Result, ensure};
use bytes::Bytes;
use holdfast_codec::log;
use holdfast_scheduler::{
    entry::{Body, Command, Entry},
    ids::{Epoch, LogIndex},
    levels,
    time::Timestamp,
};

use crate::{recording::Recording, rows::Core};
use fleet::{ENTRIES, Fleet, STEPS};

const RUNS: u32 = 64;
const STEPS_OF_ROUND: u32 = RUNS * STEPS;

pub fn record(steps: u32) -> Result<Recording> {
    ensure!(
        steps.is_multiple_of(STEPS_OF_ROUND),
        "the size has to be a multiple of {STEPS_OF_ROUND}"
    );
    let mut core = Core::default();
    let mut fleet = Fleet::new(RUNS as usize);
    let attach = encode(core.next_index(), vec![Fleet::attach_command()]);
    fleet.handle_attached(&core.apply(&attach)?.replies[0]);
    let mut load = Vec::new();
    for _ in 0..steps / STEPS_OF_ROUND * ENTRIES {
        let index = core.next_index();
        let entry = encode(index, fleet.next_entry(index));
        fleet.handle_replies(&core.apply(&entry)?.replies);
        load.push(entry);
    }
    let warm_up = vec![attach];
    Ok(Recording { warm_up, load })
}

fn encode(index: LogIndex, commands: Vec<Command>) -> Bytes {
    log::encode(&Entry {
        level: levels::NEWEST,
        body: Body::Batch {
            epoch: Epoch(0),
            proposed_at: Timestamp(index.0),
            commands,
        },
    })
}
