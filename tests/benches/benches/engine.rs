//! Measures how fast a replica applies log entries, from their bytes to the rows in its database.
//!
//! The entries drive runs of ten steps, one run or 64 runs at a time. The throughput is in steps.

#![allow(clippy::unwrap_used, clippy::wildcard_imports, reason = "a benchmark")]

mod fleet;

use std::sync::mpsc::channel;

use bytes::Bytes;
use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use fleet::{ENTRIES, Fleet, STEPS};
use futures::executor::block_on;
use holdfast_node::{
    events::Events,
    machine::{Engine, Proposal},
};
use holdfast_raft::{
    Encoded, EntryStamp, Machine,
    state::{GroupState, StateDb, ToApply},
    types::{EntryKind, GroupId, LogId, NodeId, StoredEntry},
};
use holdfast_scheduler::{entry::Command, ids::LogIndex, reply::Reply};
use uuid::Uuid;

/// The allocator of the released binary.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

struct Replica {
    state: GroupState<Engine>,
    /// The index of the next entry, which is also its time.
    next: u64,
}

impl Replica {
    fn apply(&mut self, commands: Vec<Command>) -> Vec<Reply> {
        let item = |command| match Engine::encode(&Proposal::Command(command)) {
            Encoded::Item(item) | Encoded::Entry(item) => item,
        };
        let items: Vec<Bytes> = commands.into_iter().map(item).collect();
        let stamped = EntryStamp {
            epoch: 0,
            at_ms: self.next,
            level: Engine::LEVEL_MAX,
        };
        let entry = StoredEntry {
            id: LogId {
                term: 1,
                node: NodeId(1),
                index: self.next,
            },
            kind: EntryKind::Normal,
            payload: Engine::entry(stamped, &items),
        };
        self.next += 1;
        let (sender, replies) = channel();
        let done = Some(Box::new(move |replies| drop(sender.send(replies))) as _);
        block_on(self.state.apply(vec![ToApply { entry, done }])).unwrap();
        replies.recv().unwrap()
    }
}

fn benches(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("engine");
    for width in [1, 64] {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(folder.path(), NodeId(1), Uuid::from_u128(7)).unwrap();
        let engine = Engine::new(
            Events::default().ring(1),
            <_>::default(),
            <_>::default(),
            None,
        );
        let state = GroupState::open(&db, GroupId(1), engine).unwrap();
        let mut effects = state.effects();
        let mut replica = Replica { state, next: 1 };
        let mut fleet = Fleet::new(width);
        fleet.handle_attached(&replica.apply(vec![Fleet::attach_command()])[0]);
        group.throughput(Throughput::Elements(width as u64 * u64::from(STEPS)));
        group.bench_function(format!("{width} runs of {STEPS} steps"), |b| {
            b.iter(|| {
                for _ in 0..ENTRIES {
                    let replies = replica.apply(fleet.next_entry(LogIndex(replica.next)));
                    fleet.handle_replies(&replies);
                    while effects.try_next().is_some() {}
                }
            });
        });
        replica.state.close();
    }
    group.finish();
}

criterion_group!(all, benches);
criterion_main!(all);
