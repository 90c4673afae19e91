//! The owner of a log: which node it belongs to, and whether it still has everything that the node has synced.

use std::io;
use std::path::Path;

use uuid::Uuid;

use super::watermark::WatermarkFile;
use super::{Ident, records};
use crate::checksum::{FORMAT, verified, with_checksum};
use crate::error::StorageFault;
use crate::platform::{self, rocksdb::DB};
use crate::types::NodeId;

/// The record under `records::IDENT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OwnerRecord {
    pub(super) ident: Ident,
    pub(super) reservation: Option<Vec<u8>>,
}

impl OwnerRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![FORMAT];
        bytes.extend_from_slice(&self.ident.node.0.to_be_bytes());
        bytes.extend_from_slice(self.ident.incarnation.as_bytes());
        bytes.push(u8::from(self.reservation.is_some()));
        bytes.extend_from_slice(self.reservation.as_deref().unwrap_or_default());
        with_checksum(bytes)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, StorageFault> {
        let body = verified("the node's identity", bytes, 26..)?;
        let node = u64::from_be_bytes(body[1..9].try_into().expect("eight bytes"));
        let incarnation = Uuid::from_slice(&body[9..25]).expect("sixteen bytes");
        let reservation = (body[25] == 1).then(|| body[26..].to_vec());
        Ok(Self {
            ident: Ident {
                node: NodeId(node),
                incarnation,
            },
            reservation,
        })
    }

    /// Returns once the identity is durable.
    pub(super) fn store(&self, db: &DB) -> Result<(), StorageFault> {
        let stored = db
            .put(records::IDENT, self.encode())
            .and_then(|()| db.flush_wal(true));
        stored.map_err(|cause| StorageFault::io("writing the node's identity", cause))
    }
}

/// A log that `node` may use.
pub(super) struct VerifiedLog {
    pub(super) owner: OwnerRecord,
    pub(super) watermark: WatermarkFile,
    /// How many batches with votes the log contains.
    pub(super) votes: u64,
    pub(super) recovery: Recovery,
}

/// How much of the log was there when it was opened, in sequence numbers of RocksDB.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recovery {
    /// What the watermark promises.
    pub(crate) synced: u64,
    /// What was recovered, which is at least as much.
    pub(crate) recovered: u64,
}

/// What the caller does with the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

/// Checks that the log belongs to `node` and is complete. An empty log in a new folder becomes that node's. `None`
/// accepts the log of any node, and no empty one.
pub(super) fn verify(
    db: &DB,
    folder: &Path,
    node: Option<NodeId>,
    access: Access,
) -> Result<VerifiedLog, StorageFault> {
    let found = db
        .get(records::IDENT)
        .map_err(|cause| StorageFault::io("reading the node's identity", cause))?;
    match (found, node) {
        (Some(bytes), node) => {
            verify_existing(db, folder, node, OwnerRecord::decode(&bytes)?, access)
        }
        (None, Some(node)) => create(db, folder, node),
        (None, None) => {
            let cause = "it is empty".to_owned();
            Err(StorageFault::LostLog { cause })
        }
    }
}

fn create(db: &DB, folder: &Path, node: NodeId) -> Result<VerifiedLog, StorageFault> {
    let path = folder.join("WATERMARK");
    let failed = |what: &str, cause: io::Error| {
        StorageFault::io(format!("{what} {}", path.display()), cause)
    };
    // If anything was ever synced here, the log is not new: its beginning is lost.
    if WatermarkFile::was_synced(&path).map_err(|cause| failed("reading", cause))? {
        let cause = "it was synced before, and is empty now".to_owned();
        return Err(StorageFault::LostLog { cause });
    }
    let ident = Ident {
        node,
        incarnation: platform::uuid(),
    };
    let owner = OwnerRecord {
        ident,
        reservation: None,
    };
    // Each step is durable before the next, since a log without its watermark is refused.
    let watermark = WatermarkFile::create(&path, ident.incarnation)
        .map_err(|cause| failed("creating", cause))?;
    sync_names(folder)?;
    owner.store(db)?;
    Ok(VerifiedLog {
        owner,
        watermark,
        votes: 0,
        recovery: Recovery {
            synced: 0,
            recovered: db.latest_sequence_number(),
        },
    })
}

fn verify_existing(
    db: &DB,
    folder: &Path,
    node: Option<NodeId>,
    owner: OwnerRecord,
    access: Access,
) -> Result<VerifiedLog, StorageFault> {
    if let Some(node) = node {
        verify_node(&owner, folder, node)?;
    }
    let path = folder.join("WATERMARK");
    let opened = match access {
        Access::Read => WatermarkFile::open_read_only(&path, owner.ident.incarnation),
        Access::Write => WatermarkFile::open(&path, owner.ident.incarnation),
    };
    let (watermark, mark) = opened.map_err(|cause| match cause.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::NotFound => {
            StorageFault::corrupt(path.display().to_string(), cause)
        }
        // A file that belongs to another user, for example, is no reason to replace the node.
        _ => StorageFault::opening(&path, cause.to_string()),
    })?;
    let (synced, recovered) = (mark.sequence, db.latest_sequence_number());
    if recovered < synced {
        let cause = format!("it was synced up to record {synced} and recovered up to {recovered}");
        return Err(StorageFault::LostLog { cause });
    }
    let votes = read_count(db, records::VOTES, "the number of votes")?;
    if votes < mark.votes {
        let synced = mark.votes;
        let cause = format!("{synced} writes of votes were synced and {votes} recovered");
        return Err(StorageFault::LostLog { cause });
    }
    Ok(VerifiedLog {
        owner,
        watermark,
        votes,
        recovery: Recovery { synced, recovered },
    })
}

/// Checks that the log belongs to `node`.
pub(super) fn verify_node(
    owner: &OwnerRecord,
    folder: &Path,
    node: NodeId,
) -> Result<(), StorageFault> {
    if owner.ident.node == node {
        return Ok(());
    }
    let cause = format!(
        "{} belongs to node {}, this process was started as node {}; start it with its own folder",
        folder.display(),
        owner.ident.node.0,
        node.0
    );
    Err(StorageFault::NotOurs { cause })
}

pub(super) fn read_count(db: &DB, key: &[u8], what: &str) -> Result<u64, StorageFault> {
    let found = db
        .get(key)
        .map_err(|cause| StorageFault::io(format!("reading {what}"), cause))?;
    found.map_or(Ok(0), |bytes| records::decode_count(what, &bytes))
}

/// 0 if an earlier release wrote the log.
pub(super) fn read_starts(db: &DB) -> Result<u64, StorageFault> {
    read_count(db, records::STARTS, "the number of starts")
}

/// Returns once the number is durable.
pub(super) fn store_starts(db: &DB, starts: u64) -> Result<(), StorageFault> {
    let stored = db
        .put(records::STARTS, records::encode_count(starts))
        .and_then(|()| db.flush_wal(true));
    stored.map_err(|cause| StorageFault::io("writing the number of starts", cause))
}

/// Makes the names in the data folder durable: a log whose name is lost is lost.
pub(super) fn sync_names(folder: &Path) -> Result<(), StorageFault> {
    crate::folder::sync(folder).map_err(|cause| {
        StorageFault::io(
            format!("syncing the data folder {}", folder.display()),
            cause,
        )
    })
}
