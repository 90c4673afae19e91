//! Measures how many steps a second `apply` completes over rows in memory, with one run and with 64 runs at a time.

#![allow(clippy::unwrap_used, clippy::wildcard_imports, reason = "a benchmark")]

mod fleet;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use fleet::{ENTRIES, Fleet, STEPS};
use holdfast_scheduler::{
    apply::apply, entry::*, ids::*, levels, memory_indexes::MemoryIndexes, reply::Reply,
    rows::MemRows, time::Timestamp,
};

/// A replica whose state is in memory.
struct Replica {
    rows: MemRows,
    indexes: MemoryIndexes,
    next_index: u64,
}

impl Replica {
    fn apply(&mut self, commands: Vec<Command>) -> Vec<Reply> {
        let body = Body::Batch {
            epoch: Epoch(0),
            proposed_at: Timestamp(self.next_index),
            commands,
        };
        let level = levels::NEWEST;
        let entry = Entry { level, body };
        let index = LogIndex(self.next_index);
        self.next_index += 1;
        let applied = apply(&mut self.rows, &mut self.indexes, index, &entry);
        applied.unwrap().replies
    }
}

fn benches(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("apply");
    for width in [1, 64] {
        let mut replica = Replica {
            rows: MemRows::default(),
            indexes: MemoryIndexes::default(),
            next_index: 1,
        };
        let mut fleet = Fleet::new(width);
        fleet.handle_attached(&replica.apply(vec![Fleet::attach_command()])[0]);
        let rows_without_runs = replica.rows.clone();
        group.throughput(Throughput::Elements(width as u64 * u64::from(STEPS)));
        group.bench_function(format!("{width} runs of {STEPS} steps"), |b| {
            b.iter(|| {
                for _ in 0..ENTRIES {
                    let commands = fleet.next_entry(LogIndex(replica.next_index));
                    fleet.handle_replies(&replica.apply(commands));
                }
                // Finished runs would slow down the later rounds.
                if replica.next_index % 1_000 < u64::from(ENTRIES) {
                    replica.rows = rows_without_runs.clone();
                }
            });
        });
    }
    group.finish();
}

criterion_group!(all, benches);
criterion_main!(all);
