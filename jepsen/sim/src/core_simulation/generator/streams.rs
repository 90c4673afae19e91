//! Random batches that attempts and workflow functions emit to streams.

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    entry::{ClientCommand, Emit, OperationKind, Work},
    ids::{Fence, Name},
};

use super::{COMMANDS_MAX, Generator, LARGE_PAYLOAD, name, payload, remember};

const STREAMS: [&str; 3] = ["tokens", "tokens", "events"];

impl Generator {
    /// A new batch of an attempt, whose lease may have ended, or an earlier batch again.
    pub(super) fn emit(&mut self) -> Option<Emit> {
        let (work, fence) = match self.dice.below(10) {
            0..2 => return self.dice.choose(&self.sent_batches).cloned(),
            2 => self.dice.choose(&self.old_leases).cloned()?,
            _ => self.random_attempt()?,
        };
        let mut emit = self.next_batch(&work, fence)?;
        if self.dice.chance(3) {
            emit.pieces = Bytes::from_static(&LARGE_PAYLOAD);
        }
        remember(&mut self.sent_batches, emit.clone());
        Some(emit)
    }

    pub(super) fn emit_of_function(&mut self) -> OperationKind {
        self.batches += 1;
        OperationKind::Emit {
            stream: self.stream_name(),
            pieces: payload(&format!("[{}]", self.batches)),
        }
    }

    /// The commands of entries with more streams, more bytes or more batches than a run may keep.
    pub(super) fn flood_of_batches(&mut self) -> Option<Vec<Vec<ClientCommand>>> {
        let (work, fence) = self.random_attempt()?;
        let kind = self.dice.below(8);
        let (entries, count) = if kind == 0 {
            (bounds::BATCHES_PER_RUN_MAX / COMMANDS_MAX + 1, COMMANDS_MAX)
        } else {
            (2, 36)
        };
        let mut batch = || {
            let mut emit = self.next_batch(&work, fence)?;
            match kind {
                0 => {}
                1..3 => emit.stream = name(&format!("s{}", emit.number)),
                _ => {
                    let largest = &LARGE_PAYLOAD[..bounds::INLINE_PAYLOAD_BYTES_MAX];
                    emit.pieces = Bytes::from_static(largest);
                }
            }
            Some(ClientCommand::Emit(emit))
        };
        let entry = |_| (0..count).map(|_| batch()).collect();
        (0..entries).map(entry).collect()
    }

    fn random_attempt(&mut self) -> Option<(Work, Fence)> {
        let runs = self.open_runs();
        let leases = runs.iter().flat_map(|run| run.leases());
        let attempts = leases.filter(|(work, _)| !matches!(work, Work::Run(_)));
        let attempts: Vec<_> = attempts.map(|(work, lease)| (work, lease.fence)).collect();
        self.dice.choose(&attempts).cloned()
    }

    /// Each attempt numbers its batches from 1, as workers do.
    fn next_batch(&mut self, work: &Work, fence: Fence) -> Option<Emit> {
        let (Work::Step(run, operation) | Work::Undo(run, operation)) = work else {
            return None;
        };
        self.batches += 1;
        let number = self.batches_of_attempts.entry(fence).or_default();
        *number += 1;
        Some(Emit {
            run: run.clone(),
            operation: *operation,
            fence,
            number: *number,
            stream: self.stream_name(),
            pieces: payload(&format!("[{}]", self.batches)),
        })
    }

    fn stream_name(&mut self) -> Name {
        name(self.dice.pick_text(&STREAMS))
    }
}
