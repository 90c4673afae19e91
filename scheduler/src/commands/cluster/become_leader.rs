//! `BecomeLeader`: a node becomes the leader, and a new epoch begins.
//!
//! The sessions and leases of workers stay as they are. `leader/new_leader.rs` continues with them.

use crate::{
    apply::Applied,
    effect::Effect,
    entry::BecomeLeader,
    ids::LogIndex,
    levels,
    reply::Reply,
    rows::{Key, Row, Rows},
    time::Timestamp,
    values::run::PartitionRow,
};

pub fn apply<R: Rows>(
    rows: &mut R,
    partition: PartitionRow,
    log_index: LogIndex,
    command: &BecomeLeader,
) -> Applied {
    // The machines may be wrong. So later leaders go on with the time that they have measured, and jump by a command.
    let is_first = partition.boot.is_none();
    let has_no_jumps = partition.level < levels::CLOCK_JUMPS;
    let partition = if has_no_jumps || partition.clock == Timestamp::default() {
        PartitionRow {
            clock: partition.clock.max(command.anchor),
            ..partition
        }
    } else if is_first {
        partition.after_jump(command.anchor) // a restored or recovered cluster, whose rows are old
    } else {
        partition
    };
    let mut partition = PartitionRow {
        epoch: log_index.0,
        boot: Some(command.boot.clone()),
        ..partition
    };
    for lost in &mut partition.lost {
        lost.next_epoch.get_or_insert(log_index.0);
    }
    rows.put(Key::Partition, Row::Partition(partition));
    Applied {
        replies: vec![Reply::Done],
        effects: vec![Effect::EpochStarted {
            epoch: log_index.0,
            boot: command.boot.clone(),
        }],
    }
}
