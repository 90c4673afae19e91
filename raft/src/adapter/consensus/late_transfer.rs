//! Keeps the candidate of an old transfer from deposing a newer leader.
//!
//! A voter ignores the lease of its leader if a candidate says that it was asked to take over. openraft believes this
//! whichever leader has asked. See `docs/internals/decisions/0075-faults-of-openraft.md`.

use openraft::raft::VoteRequest;

use super::Consensus;
use crate::adapter::types::{CoreVote, Types};

impl Consensus {
    /// Makes an ordinary request of one that comes from the transfer of an earlier leader.
    pub(crate) async fn without_late_transfer(
        &self,
        mut request: VoteRequest<Types>,
    ) -> VoteRequest<Types> {
        if request.leadership_transfer {
            // This fails only if openraft has ended, and then nothing is granted.
            let own = self.raft.with_raft_state(|state| *state.vote_ref()).await;
            request.leadership_transfer = own.is_ok_and(|own| !is_late(&request, own));
        }
        request
    }
}

/// Whether a voter with the vote `own` follows a newer leader than the one that has asked the candidate.
///
/// The request does not name that leader. But its term is lower than that of the candidate, and if the candidate has an
/// entry of that term, it is from that leader. A term can have several leaders, which are ordered by their ids.
fn is_late(request: &VoteRequest<Types>, own: CoreVote) -> bool {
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
    fn a_transfer_is_late_only_for_those_who_follow_a_newer_leader() {
        let asking = CoreVote::new_committed(7, 1);
        let last = CoreLogId::new(asking.leader_id, 900);
        let request = VoteRequest::new(CoreVote::new(8, 3), Some(last));
        assert!(!is_late(&request, asking));
        assert!(!is_late(&request, CoreVote::new_committed(6, 2)));
        assert!(!is_late(&request, CoreVote::new(8, 2)));
        assert!(is_late(&request, CoreVote::new_committed(7, 2)));
        assert!(is_late(&request, CoreVote::new_committed(8, 2)));
    }
}
