//! Applies a recording as a node does, from the bytes of its entries to RocksDB, and counts the allocations.

use anyhow::Result;
use bytes::Bytes;
use holdfast_node::{events::Events, machine::Engine};
use holdfast_raft::{
    state::{GroupState, StateDb, ToApply},
    types::{EntryKind, GroupId, LogId, NodeId, StoredEntry},
};
use serde_json::{Value, json};
use stats_alloc::Region;
use uuid::Uuid;

use crate::{ALLOCATOR, recording::Recording};

const NODE: NodeId = NodeId(1);

pub(crate) async fn count(recording: Recording) -> Result<Value> {
    let folder = tempfile::tempdir()?;
    let db = StateDb::open(folder.path(), NODE, Uuid::from_u128(7))?;
    let events = Events::default().ring(1);
    let engine = Engine::new(events, <_>::default(), <_>::default(), None);
    let state = GroupState::open(&db, GroupId(1), engine)?;
    apply(&state, recording.warm_up).await?;
    let region = Region::new(ALLOCATOR);
    apply(&state, recording.load).await?;
    let counted = region.change();
    state.close();
    Ok(json!({
        "allocations": counted.allocations + counted.reallocations,
        "allocated_bytes": counted.bytes_allocated,
    }))
}

/// Applies all entries in one call. Between two calls, a timer would decide when the rows go to the database.
async fn apply(state: &GroupState<Engine>, payloads: Vec<Bytes>) -> Result<()> {
    let (applied, _) = state.digest();
    let entries = payloads
        .into_iter()
        .zip(applied + 1..)
        .map(|(payload, index)| {
            let entry = StoredEntry {
                id: LogId {
                    term: 1,
                    node: NODE,
                    index,
                },
                kind: EntryKind::Normal,
                payload,
            };
            ToApply { entry, done: None }
        });
    state.apply(entries.collect()).await?;
    state.snapshot().await?; // it writes the rows
    Ok(())
}
