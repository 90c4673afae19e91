//! The type parameters of openraft, and lossless conversions between its types and those of this crate.
//!
//! The prefix `core` marks types of openraft, as in `CoreLogId`, and `our` marks those of this crate.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Bytes;
use openraft::EntryPayload;
use parking_lot::Mutex;
use prost::Message;

use holdfast_proto::peer as wire;

use crate::adapter::codec;
use crate::peer::identity::Member;
use crate::types::{EntryKind, LogId, NodeId, StoredEntry, Vote};

/// The payload of an entry. The proposer encodes it once, and openraft never reads it.
#[derive(Clone, PartialEq, Eq)]
pub struct BatchBytes(pub(crate) Bytes);

impl fmt::Debug for BatchBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} bytes, crc32 {:08x}",
            self.0.len(),
            crc32fast::hash(&self.0)
        )
    }
}

impl fmt::Display for BatchBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The replies to an entry. Only the proposer and the state machine know their type.
///
/// openraft requires `Sync`, although it only moves them. The mutex is never locked.
pub struct Replies(Mutex<Box<dyn std::any::Any + Send>>);

impl Replies {
    pub(crate) fn new(replies: Box<dyn std::any::Any + Send>) -> Self {
        Self(Mutex::new(replies))
    }

    pub(crate) fn into_any(self) -> Box<dyn std::any::Any + Send> {
        self.0.into_inner()
    }
}

impl fmt::Debug for Replies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Replies")
    }
}

#[cfg(not(holdfast_sim))]
type Runtime = openraft::TokioRuntime;
#[cfg(holdfast_sim)]
type Runtime = crate::adapter::runtime::Runtime;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Types;

impl openraft::RaftTypeConfig for Types {
    type D = BatchBytes;
    type R = Replies;
    type NodeId = u64;
    type Node = Member;
    type Term = u64;
    type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;
    type Vote = openraft::impls::Vote<Self::LeaderId>;
    type Membership = CoreMembership;
    type MembershipEdit = openraft::ChangeMembers<u64, Member>;
    type Payload = EntryPayload<BatchBytes, CoreMembership>;
    type Entry = openraft::Entry<LeaderId, Self::Payload>;
    type AsyncRuntime = Runtime;
    type Responder<T>
        = BoxedResponder<T>
    where
        T: openraft::OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: openraft::OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

pub(crate) type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;
pub(crate) type CoreLogId = openraft::LogId<LeaderId>;
pub(crate) type CoreVote = openraft::impls::Vote<LeaderId>;
pub(crate) type CoreEntry = <Types as openraft::RaftTypeConfig>::Entry;
pub(crate) type CoreMembership = openraft::Membership<u64, Member>;
pub(crate) type CoreStoredMembership = openraft::StoredMembership<LeaderId, CoreMembership>;
pub(crate) type CoreSnapshot =
    openraft::Snapshot<LeaderId, CoreMembership, crate::state::SnapshotData>;
pub(crate) type CoreSnapshotMeta = openraft::SnapshotMeta<LeaderId, CoreMembership>;

/// Answers one proposal. Dropping it unused answers too, so that every proposal gets an answer.
pub struct BoxedResponder<T> {
    done: Option<Box<dyn FnOnce(Option<T>) + Send>>,
}

impl<T> BoxedResponder<T> {
    /// `done` is called exactly once, with `None` if the proposal was dropped.
    pub(crate) fn new(done: impl FnOnce(Option<T>) + Send + 'static) -> Self {
        Self {
            done: Some(Box::new(done)),
        }
    }
}

impl<T> Drop for BoxedResponder<T> {
    fn drop(&mut self) {
        if let Some(done) = self.done.take() {
            done(None);
        }
    }
}

impl<T: openraft::OptionalSend + 'static> openraft::raft::responder::Responder<Types, T>
    for BoxedResponder<T>
{
    fn on_complete(mut self, result: T) {
        if let Some(done) = self.done.take() {
            done(Some(result));
        }
    }
}

pub(crate) fn core_log_id(id: LogId) -> CoreLogId {
    openraft::LogId::new(
        LeaderId {
            term: id.term,
            node_id: id.node.0,
        },
        id.index,
    )
}

pub(crate) fn our_log_id(id: &CoreLogId) -> LogId {
    LogId {
        term: id.leader_id.term,
        node: NodeId(id.leader_id.node_id),
        index: id.index,
    }
}

pub(crate) fn core_vote(vote: Vote) -> CoreVote {
    CoreVote {
        leader_id: LeaderId {
            term: vote.term,
            node_id: vote.node.0,
        },
        committed: vote.committed,
    }
}

pub(crate) fn our_vote(vote: &CoreVote) -> Vote {
    Vote {
        term: vote.leader_id.term,
        node: NodeId(vote.leader_id.node_id),
        committed: vote.committed,
    }
}

/// Encodes a membership as log and state store it.
pub(crate) fn membership_bytes(membership: &CoreMembership) -> Bytes {
    Bytes::from(codec::membership_to_wire(membership).encode_to_vec())
}

pub(crate) fn membership_from_bytes(bytes: &[u8]) -> Result<CoreMembership, std::io::Error> {
    let wire = wire::Membership::decode(bytes).map_err(std::io::Error::other)?;
    codec::membership_from_wire(wire).map_err(std::io::Error::other)
}

/// The stored form of a membership with one node.
pub(crate) fn sole_membership(node: NodeId, member: Member) -> Result<Bytes, std::io::Error> {
    let (voters, nodes) = (BTreeSet::from([node.0]), BTreeMap::from([(node.0, member)]));
    let membership = CoreMembership::new(vec![voters], nodes);
    let membership = membership.map_err(|_| std::io::Error::other("the membership is invalid"))?;
    Ok(membership_bytes(&membership))
}

/// All members, and the sets of voters among them.
pub(crate) type MembersAndVoters = (BTreeMap<NodeId, Member>, Vec<BTreeSet<NodeId>>);

pub(crate) fn members_and_voters(bytes: &[u8]) -> Result<MembersAndVoters, std::io::Error> {
    let membership = membership_from_bytes(bytes)?;
    let members = membership.nodes();
    let members = members.map(|(id, member)| (NodeId(*id), member.clone()));
    let voters = membership.get_joint_config().iter();
    let voters = voters.map(|set| set.iter().copied().map(NodeId).collect());
    Ok((members.collect(), voters.collect()))
}

pub(crate) fn stored_entry(entry: CoreEntry) -> StoredEntry {
    let id = our_log_id(&entry.log_id);
    let (kind, payload) = match entry.payload {
        EntryPayload::Blank => (EntryKind::Blank, Bytes::new()),
        EntryPayload::Normal(batch) => (EntryKind::Normal, batch.0),
        EntryPayload::Membership(members) => (EntryKind::Membership, membership_bytes(&members)),
    };
    StoredEntry { id, kind, payload }
}

pub(crate) fn core_entry(entry: StoredEntry) -> Result<CoreEntry, std::io::Error> {
    let payload = match entry.kind {
        EntryKind::Blank => EntryPayload::Blank,
        EntryKind::Normal => EntryPayload::Normal(BatchBytes(entry.payload)),
        EntryKind::Membership => EntryPayload::Membership(membership_from_bytes(&entry.payload)?),
    };
    Ok(openraft::Entry {
        log_id: core_log_id(entry.id),
        payload,
    })
}
