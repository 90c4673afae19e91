//! The errors of this crate: one variant for each thing that the caller can do next.

use std::path::Path;
use std::time::Duration;

use crate::types::{GroupId, NodeId};

/// Why a command was not answered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command was not appended.
    #[error("this node does not lead partition {}; {}", group.0, where_to_send(*leader))]
    NotLeader {
        group: GroupId,
        /// The leader, if this node knows it.
        leader: Option<NodeId>,
    },
    /// The command was not appended: the queue is full.
    #[error("{queued_bytes} bytes are queued for partition {}; retry in {retry_after:?}", group.0)]
    Overloaded {
        group: GroupId,
        queued_bytes: usize,
        retry_after: Duration,
    },
    /// The command was not appended, and a retry fails too.
    #[error(
        "the command has {bytes} bytes, the limit is {bytes_max}; split it into several commands"
    )]
    TooLarge { bytes: usize, bytes_max: usize },
    /// The command was applied, will be applied, or is lost.
    #[error("the command may or may not have been applied; repeat it with the same ids")]
    Unknown,
    /// The command was not appended.
    #[error("this node is shutting down; send the command to another one")]
    Stopped,
}

/// Tells a caller where to send its command instead.
pub(crate) fn where_to_send(leader: Option<NodeId>) -> String {
    match leader {
        Some(node) => format!("send the command to node {}", node.0),
        None => "no leader is known, retry in a moment".to_owned(),
    }
}

/// Why a read was not answered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("the disk of this node is too slow; read from another node")]
    Unfit,
    #[error("no leader of partition {} confirmed the read; retry in a moment, or allow a stale read", group.0)]
    NoLeader { group: GroupId },
    #[error(
        "this replica has applied entry {applied}, the read needs entry {wanted}; retry, or read on another node"
    )]
    Behind { applied: u64, wanted: u64 },
    #[error("this node is shutting down; read on another one")]
    Stopped,
    #[error("the rows of this replica cannot be read")]
    Storage(#[source] StorageFault),
}

/// The disk of this node, or the data on it, cannot be trusted. The node stops; the cluster continues without it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StorageFault {
    #[error("{what}: {cause}")]
    Io {
        /// The operation, with its file or key.
        what: String,
        cause: String,
    },
    #[error(
        "{what} is damaged: {cause}; replace this node under a new id with `holdfast cluster replace`"
    )]
    Corrupt { what: String, cause: String },
    #[error(
        "this release does not know the format of {what}, because a newer release wrote it; start the newer release again"
    )]
    NewerFormat { what: String },
    #[error("HF6001: this replica lost acknowledged log: {cause}; replace it under a new node id")]
    LostLog { cause: String },
    #[error(
        "HF6003: the data folder of this node is an older copy of it: {cause}; replace it under a new node id with `holdfast cluster replace`"
    )]
    OldCopy { cause: String },
    #[error(
        "HF6004: node {} leads partition {} without committed entries that this replica has (up to entry {committed}), so this replica has stopped; do not replace this node: to get the entries back, stop all nodes and let this one continue with `holdfast recover`", leader.0, group.0
    )]
    MajorityIsOlder {
        group: GroupId,
        leader: NodeId,
        /// The last entry that this node knows to be committed.
        committed: u64,
    },
    #[error(
        "HF6005: this node was recovered with `holdfast recover` although the other nodes worked, and node {} continues the cluster with them, so this replica has stopped; replace this node under a new id with `holdfast cluster replace`", by.0
    )]
    MajorityWorked {
        /// A node of the side that continues.
        by: NodeId,
    },
    #[error(
        "HF6002: the rows of this replica of group {} differ from those of a majority, first seen at entry {index}; replace this node under a new id with `holdfast cluster replace`", group.0
    )]
    Diverged { group: GroupId, index: u64 },
    /// The data folder belongs to another node, another process uses it, or only a newer release can read it.
    #[error("this node cannot use the data folder: {cause}")]
    NotOurs { cause: String },
    /// The state machine returned a `Fault`. Only this replica stops.
    #[error("entry {index} of group {} cannot be applied: {cause}", group.0)]
    Apply {
        group: GroupId,
        index: u64,
        cause: String,
    },
}

impl StorageFault {
    pub fn io(what: impl Into<String>, cause: impl std::fmt::Display) -> Self {
        Self::Io {
            what: what.into(),
            cause: cause.to_string(),
        }
    }

    pub fn corrupt(what: impl Into<String>, cause: impl std::fmt::Display) -> Self {
        Self::Corrupt {
            what: what.into(),
            cause: cause.to_string(),
        }
    }

    /// Why a replica has stopped, for other nodes and for clients. Not every client may see IDs of runs, which the cause
    /// of [`StorageFault::Apply`] can contain.
    pub(crate) fn without_run_ids(&self) -> String {
        if let Self::Apply { group, index, .. } = self {
            return format!(
                "entry {index} of partition {} cannot be applied, and the log of this node says why; upgrade this node, or replace it under a new id with `holdfast cluster replace`",
                group.0
            );
        }
        self.to_string()
    }

    pub(crate) fn newer_format(what: impl Into<String>) -> Self {
        Self::NewerFormat { what: what.into() }
    }

    /// A read of RocksDB that has failed. It opens some files only when it first needs them.
    pub(crate) fn reading(what: &str, cause: impl std::fmt::Display) -> Self {
        if shows_damage(&cause.to_string()) {
            return Self::corrupt(what, cause);
        }
        Self::io(format!("reading {what}"), cause)
    }

    /// A database that RocksDB cannot open.
    pub(crate) fn opening(path: &Path, cause: String) -> Self {
        if shows_damage(&cause) {
            return Self::corrupt(path.display().to_string(), cause);
        }
        // Some files belong to root if the node was once started as root.
        let remedy = if cause.contains("Permission denied") {
            "; change the owner of all files there to the user of the node, with chown -R"
        } else if cause.contains("No space left on device") {
            "; the disk is full: free space there, or choose a folder on another disk"
        } else {
            ""
        };
        Self::io(
            format!("opening {}", path.display()),
            format!("{cause}{remedy}"),
        )
    }
}

fn shows_damage(cause: &str) -> bool {
    cause.starts_with("Corruption") || cause.contains("No such file")
}

impl From<StorageFault> for std::io::Error {
    fn from(fault: StorageFault) -> Self {
        Self::other(fault)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::consensus::ChangeError;

    #[test]
    fn a_change_of_members_that_another_node_leads_names_that_node_if_it_is_known() {
        let refused = |leader| {
            let group = GroupId(1);
            ChangeError::NotLeader { group, leader }.to_string()
        };
        assert!(refused(Some(NodeId(2))).ends_with("send the command to node 2"));
        assert!(refused(None).ends_with("no leader is known, retry in a moment"));
    }

    #[test]
    fn other_nodes_learn_why_a_replica_has_stopped_but_no_ids_of_runs() {
        let group = GroupId(1);
        let apply = StorageFault::Apply {
            group,
            index: 7,
            cause: "run order-1 is damaged".to_owned(),
        };
        let reason = apply.without_run_ids();
        assert!(reason.starts_with("entry 7 of partition 1"), "{reason}");
        assert!(!reason.contains("order-1"), "{reason}");
        let diverged = StorageFault::Diverged { group, index: 7 };
        assert_eq!(diverged.without_run_ids(), diverged.to_string());
    }

    #[test]
    fn a_database_that_cannot_be_opened_is_reported_with_what_to_do() {
        for (cause, remedy) in [
            ("IO error: Permission denied: x", "chown -R"),
            ("IO error: No space left on device: x", "free space"),
            ("Corruption: x", "under a new id"),
        ] {
            let fault = StorageFault::opening(Path::new("/data/log"), cause.to_owned());
            assert!(fault.to_string().contains(remedy), "{fault}");
        }
    }
}
