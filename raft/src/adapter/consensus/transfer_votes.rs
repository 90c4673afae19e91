//! Decides whether a voter ignores the lease of its leader, because the candidate was asked to take over.
//!
//! openraft does so only if the request names exactly the vote of the voter. But candidates of release 0.3.0 name no vote,
//! and the second election of a takeover names that of the first, which some voters have refused.

use openraft::raft::VoteRequest;

use super::Consensus;
use crate::adapter::types::{CoreVote, Types};

impl Consensus {
    /// Names the vote of this node in the request of a transfer, unless the transfer is late. If that vote changes before
    /// openraft reads the request, the lease counts.
    pub(crate) async fn authorize_transfer(&self, request: &mut VoteRequest<Types>) {
        // This fails only if openraft has ended, and then nothing is granted.
        let own = self.raft.with_raft_state(|state| *state.vote_ref()).await;
        request.leadership_transfer_from = own.ok().filter(|own| !is_late(request, *own));
    }
}

/// Whether the vote `own` is newer than the one under which the candidate was asked.
fn is_late(request: &VoteRequest<Types>, own: CoreVote) -> bool {
    if let Some(asking) = request.leadership_transfer_from {
        return own > asking;
    }
    // The leader that has asked has a lower term than the candidate. If the candidate has an entry of that term, it is from
    // that leader. A term can have several leaders, which are ordered by their ids.
    let leader = own.leader_id;
    let author = request.last_log_id.map(|last| last.leader_id);
    let is_later_in_term =
        author.is_some_and(|author| author.term == leader.term && author < leader);
    own.committed && (leader.term >= request.vote.leader_id.term || is_later_in_term)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::types::CoreLogId;

    #[test]
    fn a_transfer_that_names_no_vote_is_late_only_for_those_who_follow_a_newer_leader() {
        let asking = CoreVote::new_committed(7, 1);
        let last = CoreLogId::new(asking.leader_id, 900);
        let request = VoteRequest::new(CoreVote::new(8, 3), Some(last));
        assert!(!is_late(&request, asking));
        assert!(!is_late(&request, CoreVote::new_committed(6, 2)));
        assert!(!is_late(&request, CoreVote::new(8, 2)));
        assert!(is_late(&request, CoreVote::new_committed(7, 2)));
        assert!(is_late(&request, CoreVote::new_committed(8, 2)));
    }

    #[test]
    fn the_second_election_of_a_takeover_is_late_only_if_the_first_has_succeeded() {
        let request = VoteRequest {
            leadership_transfer_from: Some(CoreVote::new(8, 2)),
            ..VoteRequest::new(CoreVote::new(9, 3), None)
        };
        assert!(!is_late(&request, CoreVote::new_committed(7, 1)));
        assert!(is_late(&request, CoreVote::new_committed(8, 2)));
    }
}
