//! Converts consensus messages to protobuf messages and back.
//!
//! Every field has to be converted. Without `leadership_transfer`, for example, everything would work except the
//! takeover from a dead leader. The tests therefore give no field its default value.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_proto::peer as wire;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};

use crate::adapter::types::{
    CoreEntry, CoreLogId, CoreMembership, CoreSnapshotMeta, CoreStoredMembership, CoreVote,
    LeaderId, Types, core_entry, stored_entry,
};
use crate::peer::identity::Member;
use crate::types::{EntryKind, LogId, NodeId, StoredEntry};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a peer message has an invalid {field}, or none; the two nodes run incompatible builds")]
pub(crate) struct Malformed {
    field: &'static str,
}

fn invalid(field: &'static str) -> Malformed {
    Malformed { field }
}

pub(crate) fn log_id_to_wire(id: &CoreLogId) -> wire::LogId {
    wire::LogId {
        term: id.leader_id.term,
        node: id.leader_id.node_id,
        index: id.index,
    }
}

pub(crate) fn log_id_from_wire(id: wire::LogId) -> CoreLogId {
    openraft::LogId::new(
        LeaderId {
            term: id.term,
            node_id: id.node,
        },
        id.index,
    )
}

pub(crate) fn vote_to_wire(vote: &CoreVote) -> wire::Vote {
    wire::Vote {
        term: vote.leader_id.term,
        node: vote.leader_id.node_id,
        committed: vote.committed,
    }
}

pub(crate) fn vote_from_wire(vote: Option<wire::Vote>) -> Result<CoreVote, Malformed> {
    let vote = vote.ok_or_else(|| invalid("vote"))?;
    Ok(CoreVote {
        leader_id: LeaderId {
            term: vote.term,
            node_id: vote.node,
        },
        committed: vote.committed,
    })
}

fn entry_to_wire(entry: CoreEntry) -> wire::Entry {
    let StoredEntry { id, kind, payload } = stored_entry(entry);
    wire::Entry {
        id: Some(wire::LogId {
            term: id.term,
            node: id.node.0,
            index: id.index,
        }),
        kind: kind as u32,
        payload,
    }
}

fn entry_from_wire(entry: wire::Entry) -> Result<CoreEntry, Malformed> {
    let id = entry.id.ok_or_else(|| invalid("entry id"))?;
    let kind = match entry.kind {
        0 => EntryKind::Blank,
        1 => EntryKind::Normal,
        2 => EntryKind::Membership,
        _ => return Err(invalid("entry kind")),
    };
    let id = LogId {
        term: id.term,
        node: NodeId(id.node),
        index: id.index,
    };
    core_entry(StoredEntry {
        id,
        kind,
        payload: entry.payload,
    })
    .map_err(|_| invalid("membership"))
}

pub(crate) fn append_to_wire(
    request: AppendEntriesRequest<Types>,
    pulse: wire::Pulse,
) -> wire::AppendRequest {
    wire::AppendRequest {
        vote: Some(vote_to_wire(&request.vote)),
        prev: request.prev_log_id.as_ref().map(log_id_to_wire),
        entries: request.entries.into_iter().map(entry_to_wire).collect(),
        leader_commit: request.leader_commit.as_ref().map(log_id_to_wire),
        pulse: Some(pulse),
    }
}

pub(crate) fn append_from_wire(
    frame: wire::AppendRequest,
) -> Result<AppendEntriesRequest<Types>, Malformed> {
    let vote = vote_from_wire(frame.vote)?;
    let prev_log_id = frame.prev.map(log_id_from_wire);
    let entries = frame.entries.into_iter().map(entry_from_wire);
    let entries: Vec<CoreEntry> = entries.collect::<Result<_, _>>()?;
    // openraft checks this only in debug builds.
    let first_index = prev_log_id.map_or(0, |prev| prev.index + 1);
    let indexes = entries.iter().map(|entry| entry.log_id.index);
    if !indexes.eq(first_index..first_index + entries.len() as u64) {
        return Err(invalid("order of entries"));
    }
    let commit = frame.leader_commit.map(log_id_from_wire);
    Ok(AppendEntriesRequest {
        vote,
        prev_log_id,
        entries,
        leader_commit: commit_known_to(&vote, commit),
    })
}

/// The commit of a request, unless only a later leader can know it.
///
/// A deposed leader learns what its successor has committed. If it still sent a request with that commit beside
/// the old vote, a follower that has not seen the new leader yet would apply entries of the old one that were never
/// committed.
fn commit_known_to(vote: &CoreVote, commit: Option<CoreLogId>) -> Option<CoreLogId> {
    commit.filter(|commit| commit.leader_id <= vote.leader_id)
}

pub(crate) fn appended_to_wire(
    result: &AppendResult<Types>,
    pulse: wire::Pulse,
) -> wire::AppendReply {
    use wire::append_reply::Result as Outcome;
    let mut conflict_hint = None;
    let outcome = match result {
        Ok(matching) => Outcome::Matching(wire::Matching {
            id: matching.as_ref().map(log_id_to_wire),
        }),
        Err(AppendError::Conflict { log_id, hint }) => {
            conflict_hint = hint.as_ref().map(hint_to_wire);
            Outcome::Conflict(log_id_to_wire(log_id))
        }
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_wire(vote)),
    };
    wire::AppendReply {
        result: Some(outcome),
        conflict_hint,
        pulse: Some(pulse),
    }
}

pub(crate) fn appended_from_wire(
    reply: wire::AppendReply,
) -> Result<AppendResult<Types>, Malformed> {
    use wire::append_reply::Result as Outcome;
    let outcome = reply.result.ok_or_else(|| invalid("append result"))?;
    Ok(match outcome {
        Outcome::Matching(matching) => Ok(matching.id.map(log_id_from_wire)),
        Outcome::Conflict(at) => Err(AppendError::Conflict {
            log_id: log_id_from_wire(at),
            hint: reply.conflict_hint.map(hint_from_wire),
        }),
        Outcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_wire(Some(vote))?)),
    })
}

fn hint_to_wire(hint: &ConflictHint<Types>) -> wire::ConflictHint {
    let ids = hint.log_ids.iter().map(log_id_to_wire).collect();
    wire::ConflictHint { ids }
}

fn hint_from_wire(hint: wire::ConflictHint) -> ConflictHint<Types> {
    ConflictHint::new(hint.ids.into_iter().map(log_id_from_wire).collect())
}

pub(crate) fn vote_request_to_wire(
    request: &VoteRequest<Types>,
    pulse: wire::Pulse,
) -> wire::VoteRequest {
    wire::VoteRequest {
        vote: Some(vote_to_wire(&request.vote)),
        last: request.last_log_id.as_ref().map(log_id_to_wire),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        transfer_from: request.leadership_transfer_from.as_ref().map(vote_to_wire),
        pulse: Some(pulse),
    }
}

pub(crate) fn vote_request_from_wire(
    request: wire::VoteRequest,
) -> Result<VoteRequest<Types>, Malformed> {
    let asking = request.transfer_from.map(|vote| vote_from_wire(Some(vote)));
    Ok(VoteRequest {
        vote: vote_from_wire(request.vote)?,
        last_log_id: request.last.map(log_id_from_wire),
        leadership_transfer_from: asking.transpose()?,
    })
}

pub(crate) fn vote_reply_to_wire(
    reply: &VoteResponse<Types>,
    pulse: wire::Pulse,
) -> wire::VoteReply {
    wire::VoteReply {
        vote: Some(vote_to_wire(&reply.vote)),
        granted: reply.vote_granted,
        last: reply.last_log_id.as_ref().map(log_id_to_wire),
        pulse: Some(pulse),
    }
}

pub(crate) fn vote_reply_from_wire(
    reply: wire::VoteReply,
) -> Result<VoteResponse<Types>, Malformed> {
    Ok(VoteResponse {
        vote: vote_from_wire(reply.vote)?,
        vote_granted: reply.granted,
        last_log_id: reply.last.map(log_id_from_wire),
    })
}

pub(crate) fn transfer_to_wire(request: &TransferLeaderRequest<Types>) -> wire::TransferRequest {
    wire::TransferRequest {
        from_leader: Some(vote_to_wire(request.from_leader())),
        to: *request.to_node_id(),
        last: request.last_log_id().map(log_id_to_wire),
    }
}

pub(crate) fn transfer_from_wire(
    request: wire::TransferRequest,
) -> Result<TransferLeaderRequest<Types>, Malformed> {
    let from = vote_from_wire(request.from_leader)?;
    Ok(TransferLeaderRequest::new(
        from,
        request.to,
        request.last.map(log_id_from_wire),
    ))
}

pub(crate) fn transfer_reply_to_wire(reply: &TransferLeaderResponse<Types>) -> wire::TransferReply {
    use wire::transfer_reply::{self, Result as Outcome};
    let result = match reply {
        Ok(()) => Outcome::Accepted(transfer_reply::Accepted {}),
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            Outcome::VoteChanged(transfer_reply::VoteChanged {
                expected: Some(vote_to_wire(expected)),
                actual: Some(vote_to_wire(actual)),
            })
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            Outcome::NotFlushed(transfer_reply::NotFlushed {
                expected: expected.as_ref().map(log_id_to_wire),
                actual: actual.as_ref().map(log_id_to_wire),
            })
        }
    };
    wire::TransferReply {
        result: Some(result),
    }
}

pub(crate) fn transfer_reply_from_wire(
    reply: wire::TransferReply,
) -> Result<TransferLeaderResponse<Types>, Malformed> {
    use wire::transfer_reply::{self, Result as Outcome};
    let outcome = reply.result.ok_or_else(|| invalid("transfer result"))?;
    Ok(match outcome {
        Outcome::Accepted(transfer_reply::Accepted {}) => Ok(()),
        Outcome::VoteChanged(votes) => Err(TransferLeaderError::VoteChanged {
            expected: vote_from_wire(votes.expected)?,
            actual: vote_from_wire(votes.actual)?,
        }),
        Outcome::NotFlushed(ids) => Err(TransferLeaderError::LogNotFlushed {
            expected: ids.expected.map(log_id_from_wire),
            actual: ids.actual.map(log_id_from_wire),
        }),
    })
}

pub(crate) fn membership_to_wire(membership: &CoreMembership) -> wire::Membership {
    let voters = |ids: &BTreeSet<u64>| wire::membership::Voters {
        ids: ids.iter().copied().collect(),
    };
    wire::Membership {
        configs: membership.get_joint_config().iter().map(voters).collect(),
        nodes: membership
            .nodes()
            .map(|(id, member)| member.to_wire(NodeId(*id)))
            .collect(),
    }
}

pub(crate) fn membership_from_wire(
    membership: wire::Membership,
) -> Result<CoreMembership, Malformed> {
    let configs: Vec<BTreeSet<u64>> = membership
        .configs
        .into_iter()
        .map(|voters| voters.ids.into_iter().collect())
        .collect();
    let nodes = membership
        .nodes
        .into_iter()
        .map(|node| Member::from_wire(node).map(|(id, member)| (id.0, member)))
        .collect::<Result<BTreeMap<_, _>, _>>()
        .map_err(|_| invalid("member"))?;
    CoreMembership::new(configs, nodes).map_err(|_| invalid("membership"))
}

pub(crate) fn meta_to_wire(meta: &CoreSnapshotMeta) -> wire::SnapshotMeta {
    wire::SnapshotMeta {
        last: meta.last_log_id.as_ref().map(log_id_to_wire),
        membership_at: meta.last_membership.log_id().as_ref().map(log_id_to_wire),
        membership: Some(membership_to_wire(meta.last_membership.membership())),
    }
}

pub(crate) fn meta_from_wire(
    meta: Option<wire::SnapshotMeta>,
) -> Result<CoreSnapshotMeta, Malformed> {
    let meta = meta.ok_or_else(|| invalid("snapshot meta"))?;
    let membership = membership_from_wire(meta.membership.unwrap_or_default())?;
    Ok(CoreSnapshotMeta {
        last_log_id: meta.last.map(log_id_from_wire),
        last_membership: CoreStoredMembership::new(
            meta.membership_at.map(log_id_from_wire),
            membership,
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::types::BatchBytes;
    use openraft::EntryPayload;
    use uuid::Uuid;

    fn id(term: u64, node: u64, index: u64) -> CoreLogId {
        openraft::LogId::new(
            LeaderId {
                term,
                node_id: node,
            },
            index,
        )
    }

    fn vote() -> CoreVote {
        CoreVote {
            leader_id: LeaderId {
                term: 7,
                node_id: 3,
            },
            committed: true,
        }
    }

    fn pulse() -> wire::Pulse {
        wire::Pulse {
            wall_ms: 1,
            applied: 2,
            digest: bytes::Bytes::from_static(b"digest"),
            reports: Vec::new(),
            group_clock_ms: 3,
        }
    }

    fn membership() -> CoreMembership {
        let member = |port| Member {
            incarnation: Uuid::from_u128(u128::from(port) + 5),
            peer_address: format!("127.0.0.1:{port}"),
            api_address: format!("127.0.0.1:{}", port + 1),
        };
        let nodes: BTreeMap<u64, Member> = [
            (1, member(10_u16)),
            (2, member(20)),
            (3, member(30)),
            (4, member(40)),
        ]
        .into();
        let configs = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2, 4])];
        CoreMembership::new(configs, nodes).unwrap()
    }

    #[test]
    fn an_append_keeps_every_field() {
        let entries = vec![
            openraft::Entry {
                log_id: id(7, 3, 10),
                payload: EntryPayload::Blank,
            },
            openraft::Entry {
                log_id: id(7, 3, 11),
                payload: EntryPayload::Normal(BatchBytes(bytes::Bytes::from_static(b"batch"))),
            },
            openraft::Entry {
                log_id: id(7, 3, 12),
                payload: EntryPayload::Membership(membership()),
            },
        ];
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(id(6, 2, 9)),
            entries,
            leader_commit: Some(id(6, 2, 8)),
        };
        let frame = append_to_wire(request.clone(), pulse());
        assert_eq!(frame.pulse, Some(pulse()));
        assert_eq!(
            format!("{:?}", append_from_wire(frame).unwrap()),
            format!("{request:?}")
        );
    }

    fn append(prev: Option<CoreLogId>, indexes: &[u64]) -> AppendEntriesRequest<Types> {
        let entries = indexes.iter().map(|index| openraft::Entry {
            log_id: id(7, 3, *index),
            payload: EntryPayload::Blank,
        });
        AppendEntriesRequest {
            vote: vote(),
            prev_log_id: prev,
            entries: entries.collect(),
            leader_commit: None,
        }
    }

    #[test]
    fn a_batch_that_does_not_follow_its_predecessor_without_a_gap_is_refused() {
        let before = Some(id(6, 2, 9));
        let is_accepted = |prev, indexes: &[u64]| {
            append_from_wire(append_to_wire(append(prev, indexes), pulse())).is_ok()
        };
        for (prev, indexes) in [(before, &[10, 11][..]), (before, &[]), (None, &[0, 1])] {
            assert!(is_accepted(prev, indexes), "{indexes:?} after {prev:?}");
        }
        for (prev, indexes) in [
            (before, &[11][..]),
            (before, &[9]),
            (before, &[10, 12]),
            (before, &[10, 10]),
            (None, &[1]),
        ] {
            assert!(!is_accepted(prev, indexes), "{indexes:?} after {prev:?}");
        }
    }

    #[test]
    fn a_commit_that_only_a_later_leader_knows_is_not_accepted_beside_an_older_vote() {
        for (commit, is_known) in [
            (id(7, 3, 8), true),
            (id(6, 9, 8), true),
            (id(8, 1, 13), false),
        ] {
            let request = AppendEntriesRequest {
                leader_commit: Some(commit),
                ..append(Some(id(6, 2, 9)), &[])
            };
            let frame = append_to_wire(request, pulse());
            let received = append_from_wire(frame).unwrap().leader_commit;
            assert_eq!(received.is_some(), is_known);
        }
    }

    #[test]
    fn every_append_result_is_converted_without_loss() {
        let conflict = |hint| AppendError::Conflict {
            log_id: id(6, 2, 9),
            hint,
        };
        let all: [AppendResult<Types>; 6] = [
            Ok(None),
            Ok(Some(id(7, 3, 12))),
            Err(conflict(None)),
            Err(conflict(Some(ConflictHint::new(Vec::new())))),
            Err(conflict(Some(ConflictHint::new(vec![
                id(4, 1, 3),
                id(5, 2, 7),
            ])))),
            Err(AppendError::HigherVote(vote())),
        ];
        for result in all {
            let reply = appended_to_wire(&result, pulse());
            assert_eq!(appended_from_wire(reply).unwrap(), result);
        }
    }

    #[test]
    fn a_vote_keeps_every_field_and_the_transfer_flag_above_all() {
        let request = VoteRequest::<Types> {
            vote: vote(),
            last_log_id: Some(id(6, 2, 9)),
            leadership_transfer_from: Some(CoreVote::new_committed(6, 2)),
        };
        assert_eq!(
            vote_request_from_wire(vote_request_to_wire(&request, pulse())).unwrap(),
            request
        );
        let reply = VoteResponse::<Types> {
            vote: vote(),
            vote_granted: true,
            last_log_id: Some(id(6, 2, 9)),
        };
        assert_eq!(
            vote_reply_from_wire(vote_reply_to_wire(&reply, pulse())).unwrap(),
            reply
        );
    }

    #[test]
    fn only_the_candidate_of_a_transfer_sets_the_flag_that_release_0_6_0_reads() {
        let mut request = VoteRequest::new(CoreVote::new(8, 1), None);
        assert!(!vote_request_to_wire(&request, pulse()).leadership_transfer);
        request.leadership_transfer_from = Some(vote());
        assert!(vote_request_to_wire(&request, pulse()).leadership_transfer);
    }

    #[test]
    fn a_transfer_keeps_every_field() {
        let request = TransferLeaderRequest::<Types>::new(vote(), 4, Some(id(6, 2, 9)));
        assert_eq!(
            transfer_from_wire(transfer_to_wire(&request)).unwrap(),
            request
        );
        let other = CoreVote {
            leader_id: LeaderId {
                term: 8,
                node_id: 4,
            },
            committed: false,
        };
        let all: [TransferLeaderResponse<Types>; 3] = [
            Ok(()),
            Err(TransferLeaderError::VoteChanged {
                expected: vote(),
                actual: other,
            }),
            Err(TransferLeaderError::LogNotFlushed {
                expected: Some(id(6, 2, 9)),
                actual: Some(id(6, 2, 8)),
            }),
        ];
        for reply in all {
            let back = transfer_reply_from_wire(transfer_reply_to_wire(&reply)).unwrap();
            assert_eq!(back, reply);
        }
    }

    #[test]
    fn a_snapshot_meta_keeps_every_field() {
        let meta = CoreSnapshotMeta {
            last_log_id: Some(id(6, 2, 9)),
            last_membership: CoreStoredMembership::new(Some(id(5, 1, 4)), membership()),
        };
        assert_eq!(meta_from_wire(Some(meta_to_wire(&meta))).unwrap(), meta);
    }
}
