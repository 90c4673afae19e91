//! Records the load of the benchmark `engine`, in which each log entry has the commands of 64 runs.

#[path = "../../benches/benches/fleet/mod.rs"]
#[allow(clippy::unwrap_used, clippy::wildcard_imports, reason = "a benchmark")]
pub(crate) mod fleet;

use anyhow::{Result, ensure};
use bytes::Bytes;
use holdfast_codec::log;
use holdfast_scheduler::{
    entry::{Body, Command, Entry},
    ids::{Epoch, LogIndex},
    levels,
    time::Timestamp,
};

use crate::{crowd, recording::Recording, rows::Core};
use fleet::{ENTRIES, Fleet, STEPS};

const RUNS: u32 = 64;
const STEPS_OF_ROUND: u32 = RUNS * STEPS;

/// With `is_crowded`, the steps have a limit, and the cluster has many idle workers and schedules.
pub fn record(steps: u32, is_crowded: bool) -> Result<Recording> {
    ensure!(
        steps.is_multiple_of(STEPS_OF_ROUND),
        "the size has to be a multiple of {STEPS_OF_ROUND}"
    );
    let mut core = Core::default();
    let mut fleet = Fleet::new(RUNS as usize);
    let attach = encode(core.next_index(), vec![Fleet::attach_command()]);
    fleet.handle_attached(&core.apply(&attach)?.replies[0]);
    let (mut warm_up, mut load) = (vec![attach], Vec::new());
    for commands in is_crowded.then(crowd::entries).into_iter().flatten() {
        let entry = encode(core.next_index(), commands);
        core.apply(&entry)?;
        warm_up.push(entry);
    }
    for _ in 0..steps / STEPS_OF_ROUND * ENTRIES {
        let index = core.next_index();
        let mut commands = fleet.next_entry(index);
        if is_crowded {
            commands.iter_mut().for_each(crowd::limit_steps);
        }
        let entry = encode(index, commands);
        fleet.handle_replies(&core.apply(&entry)?.replies);
        load.push(entry);
    }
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
