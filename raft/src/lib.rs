//! Replication and storage of Holdfast: groups of replicas that agree on a log and apply it to their state.
//!
//! Start with [`Groups`], which opens a node, and [`Replica`], through which `node` uses one group. A [`Machine`] gives
//! the bytes a meaning. Nothing is acknowledged before it is durable on a quorum. Only `adapter` names openraft; only
//! `log`, `state`, `platform`, `inspect` and `recovery` name RocksDB.

#[cfg(any(holdfast_sim, test, feature = "testing"))]
pub mod dice;
mod divergence;
mod environment;
pub mod error;
pub mod failpoints;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzzing;
pub mod groups;
pub mod inspect;
pub mod log;
pub mod machine;
pub mod peer;
pub mod platform;
pub mod replica;
mod restored;
pub mod state;
#[cfg(feature = "testing")]
pub mod testing;
pub mod types;

mod adapter;
mod checksum;
mod fitness;
mod folder;
mod proposer;
mod recovery;

pub use adapter::settings::{Profile, SettingsError, Timings};
pub use divergence::Verdict;
pub use environment::{Clock, Entropy, EntryStamp, Environment, StampSource};
pub use error::{ProposeError, ReadError, StorageFault};
pub use fitness::{meter::Meter, probes::ApiProbe, verdict::Slowness};
#[cfg(not(holdfast_sim))]
pub use groups::AppliedEntries;
pub use groups::{
    AddedMember, CATCH_UP_MAX, CHANGE_MAX, DiskUsage, FormError, Formed, Groups, HeldLog,
    InitMember, JoiningNode, LogRetention, MakeMachine, MemberError, NewMember, OpenError,
    Settings, Successor,
};
pub use holdfast_proto::peer::DiskSpace;
pub use machine::{Applied, Encoded, Fault, IndexChanges, Machine};
pub use peer::clocks::ClockReading;
pub use peer::identity::{Member, NodeRef, Recovery, Reservation};
pub use recovery::{StoppedGroup, StoppedNode, skipped_indexes};
pub use replica::{ChangeError, Freshness, LeaderHint, Replica, StateCopy, Status};
pub use restored::Restored;
pub use state::{DbStats, Effects, Overlay, Progress, RowSnapshot};
pub use types::{EntryKind, GroupId, LogId, NodeId, Position, StoredEntry, Vote};
