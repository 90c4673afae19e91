//! `NewIntents`: the operations that a workflow function has started, until its driver takes them for the journal.

use holdfast_proto::v1;

use crate::cx::payloads::payload_bytes;

/// The number of operations that a function may start without waiting for any.
const UNSENT_MAX: usize = 100_000;
/// The size of the payloads of those operations.
const UNSENT_BYTES_MAX: usize = 512 * 1024 * 1024;

/// Explains why a function with so many operations that wait to be sent must not start another one.
pub(super) fn check_room(count: usize, bytes: usize) -> Result<(), String> {
    if count >= UNSENT_MAX || bytes > UNSENT_BYTES_MAX {
        return Err(format!(
            "the function has started {count} operations with {bytes} bytes without awaiting any; await one in each round of its loop"
        ));
    }
    Ok(())
}

#[derive(Default)]
pub(crate) struct NewIntents {
    intents: Vec<v1::Intent>,
    payload_bytes: usize,
}

impl NewIntents {
    /// Explains why the function must not start this operation too.
    pub(super) fn check_room(&self, kind: &v1::intent::Kind) -> Result<(), String> {
        check_room(self.intents.len(), self.payload_bytes + payload_bytes(kind))
    }

    pub(in crate::cx) fn push(&mut self, intent: v1::Intent) {
        self.payload_bytes += intent.kind.as_ref().map_or(0, payload_bytes);
        self.intents.push(intent);
    }

    pub(in crate::cx) fn drain(&mut self) -> impl Iterator<Item = v1::Intent> {
        self.payload_bytes = 0;
        self.intents.drain(..)
    }

    pub(crate) fn as_slice(&self) -> &[v1::Intent] {
        &self.intents
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.intents.is_empty()
    }
}
